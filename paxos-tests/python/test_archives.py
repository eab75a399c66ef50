"""Replays and the history of a backup, and the limits of an archive. guides/run_undo.sh replays one."""

import json
import subprocess
import sys
import time
from datetime import datetime, timezone
from pathlib import Path

import paxos
import pytest
from machines import LONG, configure


class Tally(paxos.Service):
    FATAL = 0
    total = 0

    @paxos.command
    def add(self, amount: int) -> None:
        if amount == self.FATAL:
            raise OverflowError(amount)
        self.total += amount


def run(*arguments: str) -> str:
    return subprocess.check_output([sys.executable, "-m", "paxos", "-q", *arguments], text=True)


def test_a_cold_backup_takes_an_upgrade_that_release_0_8_has_saved_only_early(port: int) -> None:
    def release(lowest: int) -> Tally:
        return type("Tally", (Tally,), {"service_versions": (lowest, 2)})()

    config, snapshot = configure(port, data="data"), Path("data/replica/snapshot")
    Path("paxos.conf").write_text(str(config))
    with paxos.Node(config, 1, "data") as node:
        (tally := node.service(release(1))).add(1)
        tally.replica.save(LONG)
        former = snapshot.read_bytes()
        tally.replica.upgrade(2, LONG)
        tally.add(2)
    snapshot.with_suffix(".old").unlink()
    snapshot.rename(snapshot.with_suffix(".early"))
    snapshot.write_bytes(former)
    run("backup", "paxos.conf", "backup", "--data", "data")
    run("restore", "restored", "backup")
    with paxos.Node(config, 1, "restored") as node:
        assert node.service(release(2)).replica.read(lambda tally: tally.total, LONG) == 3


def test_a_replay_stops_at_a_point_a_condition_or_a_bug(
    node: paxos.Node, monkeypatch: pytest.MonkeyPatch
) -> None:
    tally = node.service(Tally())
    for amount in (1, 2, -3, 4):
        tally.add(amount)
    run("backup", "paxos.conf", "backup")
    node.close()
    positions = [paxos.Position.parse(line.split()[0]) for line in run("history", "backup").splitlines()]
    lines = run("history", "backup", "--format", "json", "--until", str(positions[1])).splitlines()
    assert json.loads(lines[-1])["position"] == str(positions[1])
    assert run("history", "backup", "--after", str(positions[3])) == ""
    log, instance, index = str(positions[3]).split(".", 2)
    other_history = f"{str(positions[3]).rpartition('.')[0]}.{'1' * 16}"
    backwards = [str(positions[2]), "--until", str(positions[1])]
    for mistake in ([f"{log}.{instance}000.{index}"], [other_history], backwards):
        with pytest.raises(subprocess.CalledProcessError, match="exit status 66"):
            run("history", "backup", "--after", *mistake)

    assert paxos.replay("backup", Tally()).state.total == 4
    assert [paxos.replay("backup", Tally(), until=at).state.total for at in positions] == [1, 3, 0, 4]
    assert [paxos.replay("backup", Tally(), before=at).state.total for at in positions] == [0, 1, 3, 0]
    found = paxos.replay("backup", Tally(), find=lambda tally: tally.total == 0)
    assert found is not None
    assert (found.position, found.command) == (positions[2], b'{"add":{"amount":-3}}')
    assert paxos.replay("backup", Tally(), after=positions[2], find=lambda tally: tally.total == 3) is None

    steps: list[object] = []

    def note(step: paxos.ReplayStep[Tally]) -> None:
        steps.append((step.position, step.reply, step.events, step.after.total))

    paxos.replay("backup", Tally(), after=positions[1], for_each=note)
    assert steps == [(positions[2], b'{"ok":null}', [], 0), (positions[3], b'{"ok":null}', [], 4)]
    with pytest.raises(ZeroDivisionError):
        paxos.replay("backup", Tally(), for_each=lambda step: 1 / step.after.total)

    with pytest.raises(paxos.Error, match="its cause lies earlier"):
        paxos.replay("backup", Tally(), find=lambda _: True)
    with pytest.raises(ZeroDivisionError):
        paxos.replay("backup", Tally(), find=lambda tally: 1 / tally.total)
    with pytest.raises(paxos.Error, match="cannot restore 2001-02-03T00:00"):
        paxos.replay("backup", Tally(), until=datetime(2001, 2, 3, tzinfo=timezone.utc))
    with pytest.raises(ValueError, match="ambiguous"):
        paxos.replay("backup", Tally(), until="yesterday")
    monkeypatch.setattr(Tally, "FATAL", 2)
    with pytest.raises(paxos.Ended) as failure:
        paxos.replay("backup", Tally(), after=positions[0])
    assert (failure.value.position, type(failure.value.__cause__)) == (positions[1], OverflowError)


def test_history_marks_a_retry_and_refuses_a_range_without_times(node: paxos.Node) -> None:
    tally = node.service(Tally())
    for request in ("one", "one", "other"):
        tally.add.using(request_id=request)(5)
    run("backup", "paxos.conf", "backup")
    first, retry, other = (line.split(" ", 2) for line in run("history", "backup").splitlines())
    assert first[2] == other[2] == '{"add":{"amount":5}}'
    assert retry[2] == f"(same request id as {first[0]}) {first[2]}"
    values = map(json.loads, run("history", "backup", "--format", "json").splitlines())
    ids = [value["request_id"] for value in values if "request_id" in value]
    assert ids[0] == ids[1] != ids[2]

    follow()
    with pytest.raises(subprocess.CalledProcessError, match="exit status 66") as failure:
        run("history", "archive", "--after", "2 days ago", "--before", "Yesterday 14:03 GMT")
    assert failure.value.output == ""


def follow(*options: str) -> str:
    """Runs an archiver until it has stored its limits and has a full backup. Returns its messages."""
    limits = Path("archive/limits")
    former = limits.stat().st_ino if limits.exists() else None
    command = [sys.executable, "-m", "paxos", "backup", "paxos.conf", "archive", "--follow", *options]
    with subprocess.Popen(command, stderr=subprocess.PIPE, text=True) as archiver:
        end = time.monotonic() + LONG
        while archiver.poll() is None and time.monotonic() < end:
            if limits.exists() and limits.stat().st_ino != former and any(limits.parent.glob("full-*")):
                break
            time.sleep(0.02)
        archiver.terminate()
        return archiver.communicate()[1]


def test_an_archive_remembers_its_limits(node: paxos.Node) -> None:
    node.service(Tally()).add(1)
    limits = "with --keep-for 30d and --keep-size 2"
    assert limits in follow("--keep-for", "30d", "--keep-size", "2GiB")
    assert "nothing was deleted. This archive is kept for 30d" in follow("--keep-for", "6m")
    assert limits in follow()
