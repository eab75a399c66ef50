"""Random sequences of open, call, cancel, close, drop, threads and fork.

Every value is unique. An observer reads the order, and each sequence ends by comparing with it all that the
handles have claimed: what was acknowledged or refused, each reply, and what the learner has delivered.
"""

import asyncio
import contextlib
import faulthandler
import gc
import itertools
import os
import sys
import threading
import warnings

import paxos
from hypothesis import HealthCheck, Phase, seed, settings
from hypothesis import strategies as st
from hypothesis.stateful import RuleBasedStateMachine, initialize, rule, run_state_machine_as_test
from machines import LONG, Counter, value

KINDS = ["client", "learner", "replica"]
kinds = st.sampled_from(KINDS)
turns = st.integers(0, 6)


class World:
    """What outlives a sequence."""

    def __init__(self, config, node):
        self.config, self.node = config, node
        self.observer, self.marker = paxos.Learner(config, 9), paxos.Client(config, 9)
        self.numbers = itertools.count()
        self.places = {}
        """The place of each value in the order, from 1."""
        self.last = None
        self.refused = set()
        self.sequences = 0

    def fresh(self):
        return b"%d" % next(self.numbers)

    def catch_up(self):
        """Returns the values since the last time."""
        mark, values = self.fresh(), []
        self.marker.submit(mark)
        while mark not in self.places:
            self.last = self.observer.receive(LONG)
            assert self.last.bytes not in self.places, "a value is in the order twice"
            self.places[self.last.bytes] = len(self.places) + 1
            values.append(self.last.bytes)
        return values


class Sequence(RuleBasedStateMachine):
    def __init__(self, world):
        super().__init__()
        gc.collect()
        gc.freeze()  # Hypothesis keeps every sequence, which would make each collection slower
        faulthandler.dump_traceback_later(2 * LONG, exit=True, file=sys.__stderr__)
        self.world, self.loop = world, asyncio.new_event_loop()
        self.handles, self.closed = {}, set()
        self.on_node = ()
        self.resume = world.last and world.last.position
        self.decided, self.refused, self.received, self.replies = [], [], [], {}

    @initialize(on_node=st.sampled_from([(), ("replica",), ("client", "learner")]))
    def choose_who_is_on_the_node(self, on_node):
        self.on_node = on_node

    def handle(self, kind):
        """Opens one if there is none. A closed one stays, so that it gets used."""
        if kind not in self.handles:
            config, node, is_on_node = self.world.config, self.world.node, kind in self.on_node
            if kind == "client":
                handle = node.client() if is_on_node else paxos.Client(config, 2)
            elif kind == "learner":
                after = (
                    max(self.received, key=lambda value: value.position).position
                    if self.received
                    else self.resume
                )
                handle = node.learner(after) if is_on_node else paxos.Learner(config, 2, after)
            else:
                handle = (
                    node.replica(Counter()) if is_on_node else paxos.Replica(config, 3, "replica", Counter())
                )
            self.handles[kind] = handle
        return self.handles[kind]

    @contextlib.contextmanager
    def attempt(self, kind, data=None, may_time_out=False):
        """Only a closed handle may end, and a command that was not submitted must never appear."""
        try:
            yield
        except paxos.Error as error:
            is_closed = kind in self.closed and error.kind is paxos.FailureKind.CLOSED
            if not is_closed and not (may_time_out and isinstance(error, paxos.TimedOut)):
                raise
            if error.outcome is paxos.Outcome.NOT_SUBMITTED:
                self.refused.append(data)

    def work(self, kind, handle):
        data = self.world.fresh()
        with self.attempt(kind, data, may_time_out=kind == "learner"):
            if kind == "client":
                handle.wait(handle.submit(data), LONG)
                self.decided.append(data)
            elif kind == "learner":
                self.received.append(handle.receive(0.002))
            else:
                self.replies[data] = handle.call(data, LONG)

    async def work_async(self, kind, handle):
        data = self.world.fresh()
        with self.attempt(kind, data):
            if kind == "client":
                await handle.decided(await handle.asubmit(data))
                self.decided.append(data)
            elif kind == "learner":
                self.received.append(await handle.areceive())
            else:
                self.replies[data] = await handle.acall(data)

    @rule(kind=kinds)
    def use(self, kind):
        self.work(kind, self.handle(kind))

    @rule()
    def read(self):
        with self.attempt("replica"):
            assert self.handle("replica").read(value, LONG) >= max(map(int, self.replies.values()), default=0)

    @rule(timeout=st.sampled_from([0, 0.0002, 0.001]))
    def call_in_a_hurry(self, timeout):
        data = self.world.fresh()
        with self.attempt("replica", data, may_time_out=True):
            self.replies[data] = self.handle("replica").call(data, timeout)

    @rule(cancelled=st.lists(st.booleans(), min_size=1, max_size=5))
    def start_calls(self, cancelled):
        replica = self.handle("replica")
        calls = [(data := self.world.fresh(), replica.start_call(data), cancel) for cancel in cancelled]
        for data, call, cancel in calls:
            if not cancel:
                with self.attempt("replica", data):
                    self.replies[data] = call.result(LONG)
            elif call.cancel():
                self.refused.append(data)

    @rule(tasks=st.lists(kinds, min_size=1, max_size=4), turns=turns)
    def cancel_tasks(self, tasks, turns):
        async def main():
            started = [asyncio.ensure_future(self.work_async(kind, self.handle(kind))) for kind in tasks]
            for turn in range(turns):
                await asyncio.sleep(0.001 if turn == 4 else 0)
            for task in started:
                task.cancel()
            for result in await asyncio.gather(*started, return_exceptions=True):
                if isinstance(result, Exception):
                    raise result

        self.loop.run_until_complete(main())

    @rule(
        kind=kinds,
        threads=st.integers(1, 3),
        meanwhile=st.sampled_from(["use", "close", "close twice", "fork"]),
    )
    def share(self, kind, threads, meanwhile):
        handle, errors = self.handle(kind), []

        def work():
            try:
                for _ in range(3):
                    self.work(kind, handle)
                if meanwhile == "close twice":
                    self.close(kind)
            except BaseException as error:
                errors.append(error)

        started = [threading.Thread(target=work) for _ in range(threads)]
        for thread in started:
            thread.start()
        if meanwhile == "fork":
            self.fork(opens_its_own=False)
        elif meanwhile == "use":
            self.use(kind)
        else:
            self.close(kind)
        for thread in started:
            thread.join()
        assert not errors

    @rule(kind=kinds)
    def close(self, kind):
        handle = self.handle(kind)
        self.closed.add(kind)
        handle.close()

    @rule()
    def finish(self):
        data, client = self.world.fresh(), self.handle("client")
        with self.attempt("client"), client:
            client.submit(data)
        if "client" not in self.closed:
            self.decided.append(data)
        self.closed.add("client")

    @rule(kind=kinds, in_a_cycle=st.booleans())
    def drop(self, kind, in_a_cycle):
        holder = [self.handles.pop(kind, None)]
        self.closed.discard(kind)
        if in_a_cycle:
            holder.append(holder)
        del holder
        gc.collect()

    @rule(opens_its_own=st.booleans())
    def fork(self, opens_its_own):
        inherited, own = self.world.fresh(), self.world.fresh()
        with warnings.catch_warnings():
            warnings.simplefilter("ignore", DeprecationWarning)
            child = os.fork()
        if child == 0:
            status = 1
            try:
                self.as_a_child(inherited, own if opens_its_own else None)
                status = 0
            finally:
                os._exit(status)
        assert os.waitpid(child, 0)[1] == 0
        self.refused.append(inherited)
        self.decided += [own] if opens_its_own else []

    def as_a_child(self, inherited, own):
        uses = {"client": "submit", "learner": "receive", "replica": "call"}
        for kind, handle in self.handles.items():
            try:
                getattr(handle, uses[kind])(0 if kind == "learner" else inherited)
                raise AssertionError("an inherited handle works")
            except paxos.Ended as error:
                assert error.kind is paxos.FailureKind.FORKED
            handle.close()
        self.handles.clear()
        if own is not None:
            with paxos.Client(self.world.config, 4) as client:
                client.submit(own)

    def teardown(self):
        for kind in KINDS:
            if kind in self.handles:
                self.handles.pop(kind).close()
        self.loop.close()
        order, places = self.world.catch_up(), self.world.places
        assert all(data in places for data in self.decided), "an acknowledged value is lost"
        assert all(places.get(data) == int(reply) for data, reply in self.replies.items())
        self.world.refused.update(self.refused)
        assert self.world.refused.isdisjoint(order), "a refused value is in the order"
        received = [value.bytes for value in sorted(self.received, key=lambda value: value.position)]
        assert received == order[: len(received)], "the learner has skipped or repeated a value"
        self.world.sequences += 1


def test_sequences(config, node, request):
    world, count = World(config, node), request.config.getoption("--sequences")
    try:
        run_state_machine_as_test(
            seed(request.config.getoption("--seed"))(lambda: Sequence(world)),
            settings=settings(
                max_examples=count,
                stateful_step_count=12,
                deadline=None,
                database=None,
                phases=[Phase.generate],  # timing decides too much for shrinking
                suppress_health_check=list(HealthCheck),
            ),
        )
    finally:
        gc.unfreeze()
    assert world.sequences >= count
    print(f"{world.sequences} sequences, {len(world.places)} values ordered, {len(world.refused)} refused")
