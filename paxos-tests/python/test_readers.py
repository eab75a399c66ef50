"""Free ids and passive learners."""

import paxos
import pytest
from machines import LONG


def test_clients_and_learners_without_numbers_take_free_ids(config):
    with (
        paxos.Learner(config) as learner,
        paxos.Client(config) as first,
        paxos.Client(config, "auto") as second,
    ):
        for client in (first, second):
            client.wait(client.submit(b"value"), LONG)
        assert first.id != second.id
        with pytest.raises(paxos.WrongConfiguration, match="give this client a number"):
            first.resume_after(LONG)
        assert [learner.receive(LONG).client for _ in range(2)] == [first.id, second.id]


def test_a_passive_learner_that_was_not_read_catches_up(config):
    values = [b"%1000d" % number for number in range(2000)]
    with paxos.Learner(config, passive=True) as learner:
        with paxos.Client(config) as client:
            client.submit(values[0])
            assert learner.receive(LONG).bytes == values[0]
            for value in values[1:]:
                client.submit(value)
        assert [learner.receive(LONG).bytes for _ in values[1:]] == values[1:]


def test_a_second_client_with_one_id_ends_and_hears_of_auto(config):
    with paxos.Client(config, 7) as holder:
        holder.wait(holder.submit(b"first"), LONG)
        with pytest.raises(paxos.Ended, match="`auto`"), paxos.Client(config, 7) as newcomer:
            newcomer.wait(newcomer.submit(b"mistake"), LONG)
        holder.wait(holder.submit(b"second"), LONG)


def test_an_id_is_a_number_or_auto(silent):
    with pytest.raises(TypeError, match='"auto"'):
        paxos.Client(silent, "any")
