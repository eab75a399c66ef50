"""A client that nobody has closed waits for its values."""

import asyncio
import contextlib
import gc
import threading
import time
from pathlib import Path
from textwrap import dedent

import paxos
import pytest
from machines import LONG, Counter, until

LOSS = "a client has ended with undecided values"
SUBMIT = "[client.submit(b'%d' % number) for number in range(300)]"
ENDINGS = {
    "exit": f"client = paxos.Client(conf); {SUBMIT}",
    "drop": f"(lambda client: {SUBMIT})(paxos.Client(conf)); os._exit(0)",
    "exit in its block": f"with paxos.Client(conf) as client: {SUBMIT}; sys.exit()",
    "worker": f"""
        import multiprocessing, threading, time
        def work():
            global client
            client = paxos.Client(conf)
            threading.Thread(target=lambda: (time.sleep(0.1), {SUBMIT})).start()
        multiprocessing.get_context("fork").Process(target=work).start()
    """,
    "exit after a poll": f"""
        client = paxos.Client(conf)
        paxos._client.GRACE = LONG  # A busy machine may need more.
        try: client.wait({SUBMIT}[-1], 0)
        except paxos.TimedOut: pass
    """,
}
NODE_ENDINGS = {
    "exit": f"client = paxos.Node(conf, 1, 'node').client(); {SUBMIT}",
    "block": f"with paxos.Node(conf, 1, 'node') as node: client = node.client(); {SUBMIT}",
    "async block": f"""
        import asyncio
        async def main():
            async with paxos.Node(conf, 1, 'node') as node: client = node.client(); {SUBMIT}; sys.exit()
        asyncio.run(main())
    """,
}


def expect_all_values(process, config):
    assert LOSS not in process.communicate(timeout=LONG)[1] and process.returncode == 0
    with paxos.Learner(config, 2) as learner:
        assert [int(learner.receive(LONG).bytes) for _ in range(300)] == list(range(300))


@pytest.mark.parametrize("ending", ENDINGS)
def test_the_values_of_a_script_are_decided(config, program, ending):
    expect_all_values(program(ENDINGS[ending]), config)


@pytest.mark.parametrize("ending", NODE_ENDINGS)
def test_a_node_outlasts_the_values_of_its_client(silent, program, ending):
    Path("paxos.conf").write_text(str(silent).replace("data none", ""))
    (process := program(NODE_ENDINGS[ending])).wait(LONG)
    with paxos.Node("paxos.conf", 1, "node"):
        expect_all_values(process, "paxos.conf")


def test_a_client_that_a_callback_drops_flushes_in_another_thread(config, monkeypatch):
    class Dropper(Counter):
        def apply(self, command):
            clients.clear()

    flush, threads, clients = paxos.Client._flush, [], [paxos.Client(config)]
    monkeypatch.setattr(
        paxos.Client, "_flush", lambda self: (flush(self), threads.append(threading.current_thread().name))
    )
    with paxos.Replica(config, 3, "replica", Dropper()) as replica:
        replica.call(b"", LONG)
    until(lambda: threads == ["paxos flush"])


@pytest.fixture
def endless(monkeypatch):
    """A test hangs if a client waits for the whole time."""
    monkeypatch.setattr(paxos._lifetime, "FLUSH", 10 * LONG)
    monkeypatch.setattr(paxos._client, "GRACE", 0.05)


def test_a_client_logs_the_values_that_an_outage_leaves_undecided(silent, monkeypatch, caplog):
    monkeypatch.setattr(paxos._lifetime, "FLUSH", 0.1)
    begun = time.monotonic()
    paxos.Client(silent).submit(b"value")
    assert time.monotonic() - begun >= 0.1 and caplog.text.count(LOSS) == 1


def test_a_client_that_is_idle_or_closed_or_has_failed_to_open_ends_in_silence(silent, endless, caplog):
    paxos.Client(silent)
    with contextlib.closing(paxos.Client(silent)) as client:
        client.submit(b"value")
    with pytest.raises(KeyError), paxos.Client(silent) as client:
        client.submit(b"value")
        raise KeyError
    with pytest.raises(paxos.WrongConfiguration):
        paxos.Client("missing.conf")
    del client
    gc.collect()
    assert LOSS not in caplog.text


@pytest.mark.parametrize("way", ["timeout", "full", "cancel"])
def test_a_client_keeps_the_timeout_of_its_last_wait(silent, endless, caplog, way):
    def give_up(client):
        ticket = client.submit(b"value")
        with pytest.raises((paxos.TimedOut, asyncio.TimeoutError)):
            while way == "full":
                client.submit(bytes(1 << 20), 0.01)
            if way == "cancel":
                asyncio.run(asyncio.wait_for(client.decided(ticket), 0.01))
            client.wait(ticket, 0.01)

    give_up(paxos.Client(silent))
    gc.collect()
    assert caplog.text.count(LOSS) == 1


@pytest.mark.parametrize(
    ("ending", "status"), [("1 / 0", 1), ("os.fork() or sys.exit(); os._exit(os.wait()[1])", 0)]
)
def test_neither_a_crash_nor_a_forked_child_waits(program, ending, status):
    process = program(
        dedent("""
        paxos._lifetime.FLUSH = 10 * LONG
        client = paxos.Client(conf)
        client.submit(b"value")
        """)
        + ending
    )
    assert (LOSS in process.communicate(timeout=LONG)[1], process.returncode) == (status == 1, status)
