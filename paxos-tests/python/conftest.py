"""Each test gets a cluster of one node, in its own process."""

import faulthandler
import gc
import os
import signal
import subprocess
import sys
from pathlib import Path
from textwrap import dedent

import paxos
import pytest
from machines import LONG, configure
from ports import draw_ports

# The example `table` needs Python 3.11.
collect_ignore = ["test_table.py"] if sys.version_info < (3, 11) else []


def pytest_ignore_collect(collection_path, config):
    return True if collection_path.name == "test_interpreters.py" and not config.getoption("python") else None


def pytest_addoption(parser):
    parser.addoption("--sequences", type=int, default=40, help="how many the stateful test runs")
    parser.addoption("--pairs", type=int, default=2, help="how many pairs of releases are deployed")
    parser.addoption("--faults", type=int, default=1, help="how many the locks and queues suffer")
    parser.addoption("--models", type=int, default=25, help="how many are compared with Pydantic")
    parser.addoption("--writers", type=int, default=12, help="how many services have random commands")
    parser.addoption("--python", action="append", help="an interpreter for the mixed cluster; give two")
    parser.addoption("--values", type=int, default=300, help="how many arguments that cluster gets")
    parser.addoption("--seed", type=int, default=1, help="chooses the sequences, pairs, models and writers")


def pytest_configure(config):
    # During a test, pytest sends stderr to a file that a sudden exit would take along.
    config.real_stderr = os.dup(2)
    config.addinivalue_line("markers", "computes: the test runs the simulator, and waits for nothing")


def pytest_collection_finish():
    # A garbage collection follows every test. It need not visit the modules and the tests themselves.
    gc.collect()
    gc.freeze()


@pytest.fixture(autouse=True)
def end_a_hang(pytestconfig, request):
    """Ends the run with all stacks. That needs no GIL, which a deadlock may hold.

    A test whose length an option sets calls the result whenever it has made progress.
    For a test that only computes, the limit is processor time, since a busy machine is no sign of a hang.
    """

    def begin():
        if request.node.get_closest_marker("computes"):
            faulthandler.register(signal.SIGPROF, file=pytestconfig.real_stderr, chain=True)
            signal.setitimer(signal.ITIMER_PROF, 4 * LONG)
        else:
            faulthandler.dump_traceback_later(4 * LONG, exit=True, file=pytestconfig.real_stderr)

    begin()
    yield begin
    gc.collect()
    faulthandler.cancel_dump_traceback_later()
    signal.setitimer(signal.ITIMER_PROF, 0)
    faulthandler.unregister(signal.SIGPROF)


@pytest.fixture
def port(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    return draw_ports()


@pytest.fixture
def silent(port):
    """The configuration of a cluster that does not run. It is in paxos.conf, too."""
    config = configure(port)
    Path("paxos.conf").write_text(str(config))
    return config


@pytest.fixture
def node(silent):
    with paxos.Node(silent, 1, "node") as node:
        yield node


@pytest.fixture
def config(silent, node):
    return silent


@pytest.fixture
def program(silent, monkeypatch):
    """Starts Python code in a process of its own, which has the machines and `conf`."""
    monkeypatch.setenv("PYTHONPATH", str(Path(__file__).parent), prepend=os.pathsep)
    started = []

    def start(code):
        head = "import os, sys, threading, time, paxos\nfrom machines import *\nconf = 'paxos.conf'\n"
        command = [sys.executable, "-u", "-X", "faulthandler", "-c", head + dedent(code)]
        started.append(subprocess.Popen(command, stdout=subprocess.PIPE, stderr=subprocess.PIPE, text=True))
        return started[-1]

    yield start
    for process in started:
        with process:  # It closes the pipes. Reading them would wait for a forked child that hangs.
            process.kill()
