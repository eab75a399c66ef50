"""Every ordinary change of a service's code works, or is refused before it does harm."""

import contextlib
import dataclasses
import importlib
import json
import shutil
import uuid
from collections import Counter, OrderedDict, defaultdict
from pathlib import Path
from random import Random
from typing import Union

import paxos
import pydantic
import pytest
from machines import LONG, until
from ordinary import Line
from paxos._typed.state._state_shape import describe_start
from releases import CLEANUP, FIRST, HARMFUL, OTHER_START, SAFE, add, build
from test_services import prepared

IDS = (2, 3, 4)


def pytest_generate_tests(metafunc):
    if "seed" in metafunc.fixturenames:
        first = metafunc.config.getoption("seed")
        metafunc.parametrize("seed", range(first, first + metafunc.config.getoption("pairs")))


class Cluster:
    """Replicas of any releases, and the commands that they have confirmed."""

    def __init__(self, config, random):
        self.config, self.random, self.running, self.confirmed = config, random, {}, {}
        self.gifts = []

    def stop(self, id, loses_disk=False):
        if id in self.running:
            self.running.pop(id)[1].replica.close()
        if loses_disk:
            shutil.rmtree(f"replica-{id}")

    def start(self, id, release):
        self.stop(id)
        paxos.Replica(self.config, id, f"replica-{id}", service := release.SERVICE())
        self.running[id] = release, service
        return service

    def deploy(self, release, ids=IDS):
        for id in self.random.sample(ids, len(ids)):
            self.start(id, release)
            self.work()

    def work(self):
        for release, service in self.running.values():
            id, login = len(self.confirmed), self.random.choice(["ada", "bob"])
            size = self.random.choice([{}, {"size": self.random.randrange(9)}])
            put = service.put.using(timeout=LONG)
            self.confirmed[id] = login, put(id, release.Owner(login), release.Lane.SLOW, **size)
            # A caller without the classes leaves out defaults, and may use what only one release has.
            extra = self.random.choice([b"", b',"fee":3', b',"hint":"x"'])
            text = b'{"put":{"id":%d,"owner":{"login":"eve"},"lane":"fast"%s}}' % (id + 1, extra)
            if (reply := service.replica.call(text, LONG)).startswith(b'{"ok"'):
                self.confirmed[id + 1] = "eve", int(reply[6:-1])
            # Each release has its own idea of which gifts are valid, and of how to tidy them.
            note, count = " x" * self.random.randrange(1, 9), self.random.randrange(16)
            text = json.dumps({"give": {"gift": {"note": note}, "count": count}}).encode()
            if given := json.loads(service.replica.call(text, LONG)).get("ok"):
                self.gifts.append(tuple(given))
        total = sum(size for _, size in self.confirmed.values())
        services = [service for _, service in self.running.values()]
        assert [one.show.using(timeout=LONG)() for one in services] == [(total, self.confirmed)] * len(
            services
        )
        assert all(one.replica.read(lambda state: state.gifts == self.gifts, LONG) for one in services)
        assert len({one.replica.read(lambda state: state.digest(), LONG) for one in services}) == 1


@pytest.fixture
def cluster(config):
    yield (cluster := Cluster(config, Random(0)))
    for id in IDS:
        cluster.stop(id)


def test_a_pair_of_releases_loses_no_command(cluster, seed):
    # Two consecutive seeds split the safe changes between them.
    names = Random((seed + 1) // 2).sample(list(SAFE), len(SAFE))[seed % 2 :: 2]
    print("changes:", names)
    cluster.random.seed(seed)
    changes, one = [SAFE[name] for name in names], cluster.random.choice(IDS)
    old, new = build((1, 1)), build((1, 2), changes)
    cluster.deploy(old)

    for named, harm in HARMFUL:
        with pytest.raises(paxos.Error, match=named):
            cluster.start(one, build((1, cluster.random.choice([1, 2])), [*changes, harm]))
    cluster.deploy(new, [one])
    cluster.deploy(new, [id for id in IDS if id != one])
    cluster.deploy(old, cluster.random.sample(IDS, 2))
    cluster.stop(one, loses_disk=True)
    cluster.deploy(old, [one])

    shifted = build((1, 2), [*changes, OTHER_START])
    cluster.deploy(shifted, [one])
    assert cluster.running[one][1].spare == 4
    cluster.deploy(new)
    cluster.running[one][1].replica.upgrade(2, LONG)
    cluster.work()
    for id in IDS:  # The first to return replays the whole log, and the others take its state.
        cluster.stop(id, loses_disk=True)
    assert "initial value of `state.spare`" in str(cluster.start(one, shifted).replica.wait_failure(LONG))
    cluster.stop(one, loses_disk=True)
    cluster.deploy(new)
    cluster.deploy(build((2, 2), [*changes, *(CLEANUP.get(name, []) for name in names)]))


def test_a_service_takes_a_name_only_while_no_unnamed_replica_runs(cluster):
    old, named = build((1, 1)), build((1, 1), [[add("attributes", "service_name = 'queue'")]])
    cluster.deploy(old, [2, 3])
    with pytest.raises(paxos.Ended, match="name"):
        cluster.start(2, named).ping.using(timeout=LONG)()
    cluster.deploy(old, [2])
    for id in 2, 3:
        cluster.stop(id)
    first, second = (cluster.start(id, named) for id in (2, 3))
    first.put.using(timeout=LONG)(99, named.Owner("ada"), named.Lane.SLOW)
    assert second.show.using(timeout=LONG)()[1] == {**cluster.confirmed, 99: ("ada", 1)}


def test_a_call_that_needs_the_new_version_is_refused_until_the_upgrade(cluster):
    cluster.deploy(build((1, 1)), [2])
    queue = cluster.start(2, new := build((1, 2), SAFE.values()))
    calls = [
        queue.pong,
        lambda: queue.put(9, new.Owner("ada"), new.Lane.BULK),
        lambda: queue.put(9, new.Owner("ada"), new.Lane.SLOW, fee=3),
        lambda: queue.put(9, new.Owner("ada", teams=[]), new.Lane.SLOW),
    ]
    for call in calls:
        with pytest.raises(paxos.Malformed, match="upgrade"):
            call()
    cluster.work()
    queue.replica.upgrade(2, LONG)
    assert [call() for call in calls] == [None, 5, 5, 5]
    with pytest.raises(paxos.Malformed):
        queue.ping()


def test_a_release_that_does_not_wait_for_the_upgrade_is_noticed_during_its_deploy(cluster):
    cluster.deploy(old := build((1, 1)))
    queue = cluster.start(2, build((1, 2), [SAFE["new field"], [("if is_new: ", "")]]))
    queue.ping.using(timeout=LONG)()
    # A peer makes this call, because the canary may end before it has answered.
    cluster.running[3][1].put.using(timeout=LONG)(99, old.Owner("ada"), old.Lane.SLOW)
    assert queue.replica.wait_failure(LONG).kind is paxos.FailureKind.DIVERGED


def test_two_replicas_that_differ_in_a_new_attribute_refuse_the_upgrade(cluster):
    cluster.deploy(build((1, 1)), [2, 3])
    hasty = build((1, 2), [[add("attributes", "puts = 0"), add("put", "self.puts += 1")]])
    for id, older in (2, 3), (3, 2):  # Each counts from its own start.
        cluster.running[id][1].show.using(timeout=LONG)()
        queue = cluster.start(id, hasty)
        release, callee = cluster.running[older]
        callee.put.using(timeout=LONG)(90 + id, release.Owner("ada"), release.Lane.SLOW)
    until(lambda: queue.replica.status().agreement is paxos.Agreement.DISPUTED)
    with pytest.raises(paxos.Unsupported, match="`puts`"):
        queue.replica.upgrade(2, LONG)
    assert queue.replica.status().version == 1


@pytest.mark.parametrize(("name", "change"), [("puts", "self.puts = 0"), ("Job.rank", "job.rank = 1")])
def test_a_replica_refuses_the_upgrade_if_only_its_peer_has_changed_a_new_field(cluster, name, change):
    cluster.deploy(build((1, 1)), [2, 3])
    hasty = build((1, 2), [SAFE["new attribute"], SAFE["new field"], [add("put", change)]])
    first = cluster.start(2, hasty)
    old, former = cluster.running[3]  # Only the former release answers if the two differ.
    former.put.using(timeout=LONG)(99, old.Owner("ada"), old.Lane.SLOW)
    second = cluster.start(3, hasty)
    for queue in second, first:
        with pytest.raises(paxos.Unsupported, match=f"new `{name}`\\."):
            queue.replica.upgrade(2, LONG)
        assert queue.replica.status().version == 1


def test_a_dispute_about_an_old_attribute_does_not_hold_the_upgrade_back(cluster):
    faulty = [add("put", "self.spare = hash(self)")]
    old, new = build((1, 1), [faulty]), build((1, 2), [faulty, SAFE["new attribute"], SAFE["new field"]])
    older, younger = [cluster.start(id, old) for id in (2, 3)]
    younger.replica.wait_ready(LONG)
    older.put.using(timeout=LONG)(99, old.Owner("ada"), old.Lane.SLOW)
    until(lambda: younger.replica.status().agreement is paxos.Agreement.DISPUTED)
    for id in 2, 3:
        queue = cluster.start(id, new)
    until(lambda: queue.replica.status().agreement is paxos.Agreement.DISPUTED)
    queue.replica.upgrade(2, LONG)
    assert queue.replica.status().version == 2


def test_a_canary_that_has_diverged_does_not_hold_the_upgrade_back(cluster):
    cluster.deploy(old := build((1, 1)))
    hasty = build((1, 2), [SAFE["new field"], [("if is_new: ", "")]])
    canary = cluster.start(2, hasty)
    canary.ping.using(timeout=LONG)()
    cluster.running[3][1].put.using(timeout=LONG)(99, old.Owner("ada"), old.Lane.SLOW)
    assert canary.replica.wait_failure(LONG).kind is paxos.FailureKind.DIVERGED
    for id in 3, 4:
        cluster.running[id][1].show.using(timeout=LONG)()
        queue = cluster.start(id, hasty)
    until(lambda: queue.replica.status().agreement is paxos.Agreement.AGREED)
    queue.replica.upgrade(2, LONG)
    assert queue.replica.status().version == 2


def test_without_a_shape_the_log_tells_which_fields_are_new():
    old, new = (
        build((1, 1)),
        build((1, 2), [SAFE[f"new {one}"] for one in ("argument", "default of an argument", "field")]),
    )
    first, second = prepared(old.Queue()), prepared(new.Queue())
    command = old.Queue.put.encode(1, old.Owner("ada"), old.Lane.SLOW, 5)
    for queue in first, second:
        queue.apply(paxos.Value(command, paxos.Position(1, 1, 0), 1, 1, 1))
    second.restore(first.snapshot())
    assert b"rank" not in second.snapshot()


def test_an_initial_value_may_differ_between_runs_unless_the_log_is_replayed(node, monkeypatch):
    source = """if True:
        import dataclasses, time, paxos
        @dataclasses.dataclass
        class Note:
            at: float = time.time()
        def write(diary):
            diary.last = Note()
        class Diary(paxos.Service):
            imported = time.time()
            def __init__(self):
                self.opened = time.time()
                self.pages = 10
            @paxos.command
            def note(self) -> float:
                write(self)
                return self.opened
    """

    def run(name, text):
        Path(f"{name}.py").write_text(text)
        monkeypatch.syspath_prepend(Path.cwd())
        with (diary := node.service(importlib.import_module(name).Diary())).replica:
            return diary.note()

    assert run("diary_1", source) == run("diary_2", source)
    with pytest.raises(paxos.Error, match="`Note.at`"):
        run("diary_3", source.replace("at: float", "at: int"))
    shutil.rmtree("node/replica")
    with pytest.raises(paxos.Error, match=r"initial value of `state.imported` from \S*\d\S* to \S*\d"):
        run("diary_4", source)


def test_a_replay_ignores_the_order_of_an_initial_dict_and_lets_a_record_gain_a_field(node):
    def run(cities, *fields):
        depot = dataclasses.make_dataclass("Depot", [("free", dict), *fields])

        class Shop(paxos.Service):
            service_versions = (1, 1 + len(fields))
            state_types = (depot,)
            stock = depot(dict.fromkeys(cities, 5))

            @paxos.command
            def ship(self) -> str:
                return next(iter(self.stock.free))

        shutil.rmtree("node/replica", ignore_errors=True)
        with (shop := node.service(Shop())).replica:
            return shop.ship()

    assert run(["berlin", "paris"]) == run(["berlin", "paris"], ("fee", int, 3)) == "berlin"
    run(["paris", "berlin"])
    with pytest.raises(paxos.Error, match="initial value of `state.stock`"):
        run(["berlin", "rome"])


def test_an_initial_state_is_described_alike_in_any_order_and_as_in_release_0_6():
    def start(value):
        return json.loads(describe_start({"value": value}, {"Line": Line}))

    def index(keys):
        return [lines := {key: Line(key) for key in keys}, lines["a"]]

    for make in Counter, index, lambda keys: defaultdict(int, {(key,): 0 for key in keys}):
        assert start(make("ab")) == start(make("ba")) != start(make("ac"))
    assert start(OrderedDict.fromkeys("ab")) != start(OrderedDict.fromkeys("ba"))
    assert start(Line("tea", 0)) != start(Line("tea"))
    assert start([{"a": Line("tea", 0)}, {2, 1}])["value"] == "4835a22385aa4d4e"


@pytest.mark.parametrize(
    ("constant", "default", "is_refused"),
    [
        ("", "{}", True),
        ("TRIES = {}", "TRIES", True),
        ("TRIES = int(os.getenv('NO_TRIES', {}))", "TRIES", False),
        ("TRIES = 3\nif os.name: TRIES = {}", "TRIES", False),
        ("", "os.getpid() + {}", False),
    ],
)
def test_a_default_is_compared_only_if_the_source_spells_it_out(
    port, monkeypatch, constant, default, is_refused
):
    def keeper(number):
        source = f"import os\n{constant}\n" + FIRST.replace(
            "MOST, START, TRIES = 10, 4, 3", "MOST = START = 4"
        )
        source = source.replace("= TRIES", f"= {default}").replace("Job] = {}", "Job] = dict()")
        Path(f"{(name := f'release_{uuid.uuid4().hex}')}.py").write_text(source.replace("{}", str(number)))
        monkeypatch.syspath_prepend(Path.cwd())
        return prepared(importlib.import_module(name).Queue())._keeper_

    with (
        pytest.raises(ValueError, match="`Job.tries` from 3 to 4") if is_refused else contextlib.nullcontext()
    ):
        keeper(4).set_recorded(True, keeper(3).shape)


@pytest.mark.parametrize("is_model", [False, True])
@pytest.mark.parametrize("has_union", [False, True])
def test_equal_code_starts_and_agrees_whatever_its_hosts_make_of_a_default(config, is_model, has_union):
    def start(id, text=str):
        if is_model:
            Note = pydantic.create_model("Note", text=(text, ...), origin=(str, f"db{id}"))
        else:
            Note = dataclasses.make_dataclass("Note", [("text", text), ("origin", str, f"db{id}")])

        hint = Union[int, list[Union[str, Note]]] if has_union else list[Note]  # noqa: UP007 - Python 3.9

        class Notes(paxos.Service):
            notes = []

            @paxos.command
            def add(self, note: hint) -> str:
                self.notes += [one for one in note if isinstance(one, Note)]
                return note[0].origin

        stack.enter_context(paxos.Replica(config, id, f"replica-{id}", service := Notes()))
        assert service.add.using(timeout=LONG)([Note(text=text())]) == f"db{id}"
        return service.replica

    def states(look):
        return {one.read(look, LONG) for one in replicas}

    with contextlib.ExitStack() as stack:
        replicas, post = [start(2), start(3)], b'{"add":{"note":[{"text":"up"}]}}'
        assert all(one.call(post, LONG).startswith(b'{"ok"') for one in replicas)
        assert len(states(lambda state: state.snapshot())) == 1
        with paxos.Client(config, 9) as client:
            client.wait(client.submit(post), LONG)
        assert states(lambda state: (len(state.notes), state.notes[-1].origin)) == {(5, "db2")}
        with pytest.raises(paxos.Error, match="does not fit"):
            start(4, text=int)
