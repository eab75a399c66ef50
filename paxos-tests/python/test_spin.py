"""A busy handle spins after set_spin()."""

import logging
import math

import paxos
import pytest
from machines import LONG, Counter, until


def keep_busy(step, caplog, threads):
    """Repeats the step until so many threads have logged that they spin."""
    caplog.set_level(logging.INFO, "paxos")

    def have_spun():
        for _ in range(200):
            step()
        return caplog.text.count("spins for up to 250us") == threads

    until(have_spun)


def test_a_node_spins(node, caplog):
    node.set_spin(250e-6)
    with node.replica(Counter()) as replica:
        keep_busy(lambda: replica.call(b"x", LONG), caplog, 1)


def test_a_separate_replica_spins_for_its_client_and_its_learner(config, caplog):
    with paxos.Replica(config, 2, "state", Counter()) as replica:
        replica.set_spin(250e-6)
        keep_busy(lambda: replica.call(b"x", LONG), caplog, 2)


def test_a_separate_client_spins(config, caplog):
    with paxos.Client(config) as client:
        client.set_spin(250e-6)
        keep_busy(lambda: client.wait(client.submit(b"x"), LONG), caplog, 1)


def test_a_bad_time_is_refused_with_a_remedy(node):
    for seconds in 300, -1, math.nan, math.inf:
        with pytest.raises(paxos.WrongConfiguration, match="; choose "):
            node.set_spin(seconds)
    node.set_spin(0.001)
    assert node.failure() is None
