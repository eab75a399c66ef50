"""Coroutines in place of callbacks, and signal handlers within them."""

import paxos
import pytest
from machines import LONG, Counter


@pytest.mark.parametrize("name", ["apply", "snapshot", "restore", "restore_from", "position", "on_timer"])
def test_an_async_callback_is_refused(node, name):
    async def callback(*_): ...

    machine = type("Async", (Counter,), {name: callback, "timers": paxos.Timers()})()
    with pytest.raises(TypeError, match=rf"{name}\(\) must be a plain function"):
        node.replica(machine)


@pytest.mark.parametrize("base", [Counter, paxos.Service])
def test_an_async_on_upgrade_is_refused_before_the_upgrade(node, base):
    class Later(base):
        service_versions = (1, 2)

        async def on_upgrade(self, version): ...

    with pytest.raises(TypeError, match=r"on_upgrade\(\) must be a plain function"):
        node.replica(Later())


def test_a_coroutine_behind_a_wrapper_is_refused(node):
    async def restore(state): ...

    with node.replica(Counter()) as replica:
        replica.call(b"", LONG)
    machine = Counter()
    machine.restore = lambda state: restore(state)
    with pytest.raises(paxos.Ended) as raised:
        node.replica(machine)
    assert "restore() returned a coroutine" in str(raised.value.__cause__)


@pytest.mark.parametrize("timers", ["None", "paxos.Timers()"])
def test_a_signal_handler_closes_a_node_during_a_read(program, timers):
    process = program(f"""
        import signal
        Counter.timers = {timers}
        node = paxos.Node(conf, 1, "node")
        replica = node.replica(Counter())
        signal.signal(signal.SIGTERM, lambda *_: node.close())
        replica.call(b"")
        replica.read(lambda _: (os.kill(os.getpid(), signal.SIGTERM), time.sleep(0.05)))
        print(node.failure().kind.name, os.path.exists("node/replica/snapshot"))
    """)
    assert process.communicate(timeout=LONG)[0] == "CLOSED True\n"
