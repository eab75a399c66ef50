"""The ready services, paxos.locks and paxos.queues."""

import contextlib
import gc
import os
import shutil
import signal
import socket
import subprocess
import sys
import threading
import time
import uuid
import weakref
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

import paxos
import pytest
from machines import LONG, configure, until
from paxos.locks import LeaseLost, Lock, Locks
from paxos.queues import Queue, Queues, _timer_key
from paxos.remote import Remote
from paxos.testing import Fixture, simulate

IDS = (1, 2, 3)
SECONDS = 3
# A lease of SECONDS is lost in a pause of 1.5 s. This one outlasts 3.5 s.
STEADY = 6


def test_a_lease_ends_unless_it_is_renewed():
    fixture = Fixture(locks := Locks())
    first = locks.acquire("door", "ada", 30)
    fixture.advance(29)
    locks.renew("door", "ada", 30)
    fixture.advance(29)
    with pytest.raises(paxos.Rejected, match="ada holds door"):
        locks.acquire("door", "bob", 30)
    fixture.advance(1)
    second = locks.acquire("door", "bob", 30)
    assert second > first
    with pytest.raises(paxos.Rejected, match="ada does not hold door"):
        locks.release("door", "ada")
    assert locks.held() == {"door": ("bob", second)}
    assert [event.key for event in fixture.take_events()] == [
        "door/acquired",
        "door/released",
        "door/acquired",
    ]


@pytest.mark.computes
def test_no_job_is_lost_in_the_simulator():
    def command(random):
        queue, lease, id = random.choice("ab"), random.choice("xy"), random.randrange(9)
        take = Queues.take.encode(queue, lease, random.choice([0.1, 60]))
        ends = Queues.finish.encode(id, lease), Queues.release.encode(id, lease)
        return random.choice([Queues.put.encode(queue, id), take, Queues.renew.encode(id, lease, 1), *ends])

    def each_job_waits_or_has_a_timer(queues):
        leased = [id for id in queues.jobs if queues.timers.remaining(_timer_key(queues, id)) is not None]
        return sorted([*leased, *(id for ids in queues.waiting.values() for id in ids)]) == list(queues.jobs)

    simulate(Queues, command, invariants=[each_job_waits_or_has_a_timer], seeds=range(1, 2))


def test_a_lock_renews_itself_and_passes_to_a_waiter(node):
    lock = Lock(locks := node.service(Locks()), "door", seconds=STEADY)
    with ThreadPoolExecutor() as pool:
        with lock as held:
            waiter = pool.submit(lock.acquire, LONG)
            for timeout in 0, STEADY + 0.2:
                with pytest.raises(paxos.TimedOut):
                    lock.acquire(timeout)
        with pytest.raises(LeaseLost), waiter.result() as second:
            assert (held.is_valid, second.is_valid) == (False, True) and second.token > held.token
            locks.replica.close()
            assert second.lost.wait(LONG)


def test_a_job_returns_after_an_exception(node):
    queue = Queue(queues := node.service(Queues()), "mails")
    with pytest.raises(paxos.TimedOut):
        queue.take(0.05)
    assert [queue.put({"to": "ada"}, key="again") for _ in range(2)] == [1, 1]
    with pytest.raises(KeyError), queue.take(LONG) as job:
        job.payload["subject"]
    with queue.take(LONG) as second:
        assert (second.id, second.attempt, second.payload) == (1, 2, {"to": "ada"})
        with pytest.raises(LeaseLost):
            job.finish()
    assert queues.replica.read(lambda state: not state.jobs)


def test_a_queue_behaves_alike_through_a_gateway(node, port):
    queues = node.service(Queues())
    with paxos.serve(queues, f"127.0.1.1:{port}"):
        local, remote = (Queue(one, "mails") for one in (queues, Remote(f"http://127.0.1.1:{port}")))
        assert [one.put("é", LONG, key='"€"') for one in (local, remote)] == [1, 1]
        assert Queue(queues, "others").put("é", LONG, key='"€"') == 2
        with pytest.raises(paxos.Malformed):
            remote.put({1: "a", "1": "b"})
    with pytest.raises(ValueError, match="printable"):
        Queue(queues, "\udce9")


@pytest.mark.filterwarnings("ignore::pytest.PytestUnhandledThreadExceptionWarning")
def test_a_lease_ends_with_its_holder_but_not_with_a_thread_that_returns(node, config, caplog):
    locks, lost = node.service(Locks()), {}

    def hold(name, end):
        lost[name] = Lock(locks, name, seconds=STEADY).acquire().lost
        end()

    for name, end in ("returned", lambda: None), ("exited", sys.exit), ("died", lambda: 1 / 0):
        (thread := threading.Thread(target=hold, args=(name, end))).start()
        thread.join()
    with paxos.Replica(config, 11, "queues", queues := Queues()):
        queue = Queue(queues, "mails", seconds=SECONDS)
        queue.put("dropped")
        is_dropped = queue.take().lost
        with queue.take(LONG) as job:
            assert is_dropped.is_set() and job.attempt == 2
    with Lock(locks, "died").acquire(LONG):
        assert [name for name in lost if lost[name].is_set()] == ["died"]
    assert list(locks.held()) == ["returned", "exited"]
    assert caplog.text.count("the thread that acquired the lock returned has returned") == 1


@pytest.mark.parametrize("is_remote", [False, True])
def test_a_dropped_lease_needs_no_garbage_collection_after_a_wait(node, port, is_remote):
    def take():
        with contextlib.suppress(paxos.TimedOut):
            queue.take(0.05)
        queue.put("work", LONG)
        job = queue.take(LONG)
        return weakref.ref(job)

    with paxos.serve(queues := node.service(Queues()), f"127.0.1.1:{port}") as server:
        queue = Queue(Remote(server.url) if is_remote else queues, "mails")
        gc.disable()
        try:
            job = take()
            until(lambda: job() is None)
        finally:
            gc.enable()


def test_a_lease_runs_on_while_the_only_replica_is_closed(config):
    with paxos.Replica(config, 11, "locks", locks := Locks()):
        locks.acquire("door", "ada", 600)
    time.sleep(1)
    with paxos.Replica(config, 11, "locks", Locks()) as replica:
        assert replica.read(lambda locks: locks.timers.remaining("door")) < 599.5


def test_a_block_ends_in_any_thread(node):
    lock = Lock(locks := node.service(Locks()), "door")
    with ThreadPoolExecutor(1) as first, ThreadPoolExecutor(1) as second:
        held = first.submit(lock.__enter__).result()
        waiter = first.submit(lock.__enter__)
        second.submit(lock.__exit__, None, None, None).result()
        assert (held.is_valid, waiter.result(LONG).is_valid) == (False, True)
    lock.__exit__(None, None, None)
    assert locks.held() == {}


def test_a_forked_child_leaves_the_leases_of_its_parent_alone(node, port, program):
    with paxos.serve(node.service(Locks()), f"127.0.1.1:{port}"):
        parent = program(f"""
            from paxos.locks import Lock, Remote
            locks = Remote("http://127.0.1.1:{port}")
            with Lock(locks, "door"), Lock(locks, "gate").acquire():
                if os.fork() == 0:
                    sys.exit()
                print(os.wait()[1], *locks.query("held"))
        """)
        assert parent.stdout.readline() == "0 door gate\n"


def test_a_forked_child_does_not_finish_the_job_of_its_parent(node, port, program):
    with paxos.serve(queues := node.service(Queues()), f"127.0.1.1:{port}"):
        queues.put("mails", "work")
        parent = program(f"""
            from paxos.queues import Queue, Remote
            with Queue(Remote("http://127.0.1.1:{port}"), "mails").take() as job:
                if child := os.fork():
                    os.waitpid(child, 0)
                    job.release()
            os._exit(0)
        """)
        assert parent.wait(LONG) == 0 and queues.length("mails") == 1


def test_a_forked_child_renews_and_finishes_the_job_whose_block_it_enters(node, port, program):
    with paxos.serve(queues := node.service(Queues()), f"127.0.1.1:{port}"):
        queues.put("mails", "work")
        parent = program(f"""
            from paxos.queues import Queue, Remote
            job = Queue(Remote("http://127.0.1.1:{port}"), "mails").take()
            if os.fork() == 0:
                with job:
                    print(job.is_valid, [thread.name for thread in threading.enumerate()][1:])
                sys.exit()
            os.wait()
        """)
        assert parent.stdout.readline() == "True ['paxos lease']\n" and parent.wait(LONG) == 0
        assert queues.replica.read(lambda state: not state.jobs)


def test_a_timeout_is_the_longest_wait_and_a_long_one_warns(port, caplog, monkeypatch):
    lock, begun = Lock(Remote(f"http://127.0.1.1:{port}"), "door", seconds=600), time.monotonic()
    with pytest.raises(paxos.TimedOut, match="not submitted"):
        lock.acquire(1)
    assert time.monotonic() - begun < 5
    monkeypatch.setattr(paxos.leases, "_WARN_AFTER", 0.1)  # A pause must not skip the time for the warning.
    with pytest.raises(paxos.TimedOut):
        Queue(Remote(f"http://127.0.1.1:{port}"), "mails", seconds=SECONDS).put("lost", 4)
    assert "has not answered put()" in caplog.text


def test_a_lock_that_is_granted_after_the_timeout_is_given_back(node, port):
    locks = node.service(Locks())
    with socket.create_server(("127.0.1.1", port)), paxos.serve(locks, f"127.0.1.2:{port}"):
        events = locks.replica.events()
        with pytest.raises(paxos.TimedOut, match="may still take effect"):
            Lock(Remote(f"http://127.0.1.{host}:{port}" for host in (1, 2)), "door", seconds=600).acquire(1)
        assert [events.receive(LONG).key for _ in range(2)] == ["door/acquired", "door/released"]


def test_a_silent_gateway_leaves_time_for_the_next_one(port, monkeypatch):
    def command(_, *, key, timeout):
        timeouts.append(timeout)
        return 1

    remote, timeouts = Remote(f"http://127.0.1.{host}:{port}" for host in (1, 2)), []
    monkeypatch.setattr(remote, "command", command)
    Lock(remote, "door").acquire(5).release()
    assert timeouts[0] <= 2.5


def test_a_key_is_the_same_through_a_gateway_and_belongs_to_one_service(node, config, port):
    queues = node.service(Queues())
    with paxos.serve(queues, f"127.0.1.1:{port}"), paxos.Replica(config, 11, "locks", locks := Locks()):
        for id, key in enumerate([uuid.uuid4(), "é1", "заказ"], 1):
            put = {"put": {"queue": "mails", "payload": 0}}
            assert Remote(f"http://127.0.1.1:{port}").command(put, key=key) == id
            assert locks.acquire.using(request_id=key)(str(id), "ada", 30) == locks.held()[str(id)].token
            assert queues.put.using(request_id=key)("mails", 0) == id


class Hosts:
    """Three processes. Each has a node, a replica of both services, and a gateway for each."""

    def __init__(self, program, port):
        self.program, self.port = program, port
        Path("paxos.conf").write_text(str(configure(port, nodes=3, heartbeat="500ms", suspect="2s")))
        self.processes = {id: self.start(id) for id in IDS}

    def start(self, id):
        process = self.program(f"""
            import logging, paxos.locks, paxos.queues
            logging.basicConfig(filename="host-{id}.log", level="INFO")
            locks = paxos.Node(conf, {id}, "node-{id}").service(paxos.locks.Locks())
            paxos.Replica(conf, 1{id}, "queues-{id}", queues := paxos.queues.Queues())
            paxos.serve(locks, "127.0.1.{id}:{self.port}")
            paxos.serve(queues, "127.0.2.{id}:{self.port}")
            print("serving")
            sys.exit(locks.replica.wait_failure())
        """)
        assert process.stdout.readline(), process.stderr.read()
        return process

    def remotes(self, ids=IDS):
        return [Remote(f"http://127.0.{service}.{id}:{self.port}" for id in ids) for service in (1, 2)]

    @contextlib.contextmanager
    def kill(self, id):
        self.processes[id].kill()
        self.processes[id].wait()
        yield
        shutil.rmtree(f"queues-{id}")  # This replica needs a state transfer, and the other one a replay.
        self.processes[id] = self.start(id)

    @contextlib.contextmanager
    def pause(self, id):
        self.processes[id].send_signal(signal.SIGSTOP)
        yield
        self.processes[id].send_signal(signal.SIGCONT)

    @contextlib.contextmanager
    def cut_off(self, id):
        """Drops the host's packets. Its gateways stay reachable."""
        own = os.readlink("/proc/self/ns/net")
        assert os.environ.get("PAXOS_TESTS_OUTSIDE", own) != own, "this needs the private network of run.sh"
        sockets = subprocess.check_output(["ss", "-Huanp"], text=True).splitlines()
        ports = [
            one.split()[3].rpartition(":")[2] for one in sockets if f"pid={self.processes[id].pid}," in one
        ]
        rule = ["INPUT", "-p", "udp", "-m", "multiport", "--ports", ",".join(ports), "-j", "DROP"]
        subprocess.run(["iptables", "-A", *rule], check=True)
        try:
            yield
        finally:
            subprocess.run(["iptables", "-D", *rule], check=True)


def pytest_generate_tests(metafunc):
    if "number" in metafunc.fixturenames:
        metafunc.parametrize("number", range(metafunc.config.getoption("faults")))


def test_leases_and_events_outlast_the_fault_of_a_host(program, port, number):
    hosts, victim = Hosts(program, port), IDS[number // 3 % 3]
    for id in IDS:
        hosts.remotes([id])[0].query("held")
    # The first two reach only the victim. The others begin there, and fail over.
    near_locks, near_queues = hosts.remotes([victim])
    locks, queues = hosts.remotes(sorted(IDS, key=lambda id: id != victim))
    streams, holders, put, done = [locks.events(), queues.events()], [], [], []
    is_over, is_told = threading.Event(), threading.Event()
    queue = Queue(queues, "work", seconds=SECONDS)

    def contend():
        while not is_over.wait(0.3):
            with contextlib.suppress(LeaseLost), Lock(locks, "door", seconds=SECONDS).acquire(LONG) as held:
                earlier = list(holders)
                holders.append(held)
                is_alone = all(not one.is_valid and one.token < held.token for one in earlier)
                assert is_alone or not held.is_valid
                put.append(queue.put(held.token, LONG))

    def work():
        while not is_over.is_set() or set(put) - set(done):
            with contextlib.suppress(LeaseLost, paxos.TimedOut), queue.take(1) as job:
                done.append(job.id)

    put.append(queue.put("stranded", LONG))
    stranded = Queue(near_queues, "work", seconds=SECONDS).take(LONG)
    holders.append(Lock(near_locks, "door", seconds=SECONDS, on_lost=is_told.set).acquire(LONG))
    with ThreadPoolExecutor() as pool:
        tasks = [pool.submit(task) for task in (contend, contend, work)]
        try:
            with (hosts.kill, hosts.pause, hosts.cut_off)[number % 3](victim):
                until(lambda: len(holders) > 5 and stranded.id in done)
                assert is_told.wait(LONG) and not stranded.is_valid
                is_over.set()
            near_queues.query({"length": {"queue": "work"}})
            with pytest.raises(LeaseLost):
                stranded.finish()
        finally:
            is_over.set()
    for task in tasks:
        task.result()
    work()
    assert sorted(put) == sorted(set(done)) == list(range(1, len(put) + 1))

    for service, query in enumerate(["held", {"length": {"queue": "work"}}]):
        _, last = hosts.remotes()[service].query_with_event_id(query)
        seen = [streams[service].receive(LONG)]
        while seen[-1].id != last:
            seen.append(streams[service].receive(LONG))
        assert len({event.id for event in seen}) == len(seen) > 5
        for id in IDS:
            again = hosts.remotes([id])[service].events(after="start")
            assert [again.receive(LONG) for _ in seen] == seen
