"""Three nodes without a disk, `paxos client`, and a `paxos learner` for each subscriber."""

import fcntl
import os
import signal
import subprocess
import time
from pathlib import Path
from subprocess import DEVNULL, PIPE
from typing import IO

from lab import Host

from .load import NUMBER, Stage, Subscriber, System

_READ = 4
"""So many learners print into pipes, the last one among them. Reading all would take a core of its own, so
the others print into /dev/null, and the kernel counts their bytes."""
_GROUPS = (
    "clients 239.0.0.1 5000\nproposers 239.0.0.2 6000\nacceptors 239.0.0.3 7000\nlearners 239.0.0.4 8000\n"
)


class Ours(System):
    def __init__(self, stage: Stage, program: str, is_multicast: bool) -> None:
        self._stage, self._program, self._conf = stage, program, stage.cluster.path / "paxos.conf"
        self._spare: subprocess.Popen[bytes] | None = None
        groups = _GROUPS + "interface eth0\n" if is_multicast else _listed(stage.servers)
        self._conf.write_text(groups + "data none\nheartbeat 200ms\nsuspect 1s\n")
        for number, host in enumerate(stage.servers, 1):
            self._start(host, ["node", str(number)], DEVNULL, DEVNULL)
        step = max(len(stage.subscribers) // _READ, 1)
        self._learners = [
            self._start(host, ["learner", str(101 + at)], DEVNULL, PIPE if (at + 1) % step == 0 else DEVNULL)
            for at, host in enumerate(stage.subscribers)
        ]
        self.subscribers = [self._subscriber(one.stdout) for one in self._learners if one.stdout]
        stdin = self._start(stage.publisher, ["client", "auto"], PIPE, DEVNULL).stdin
        assert stdin is not None
        fcntl.fcntl(stdin, fcntl.F_SETPIPE_SZ, 1 << 20)
        self._stdin = stdin
        # The leader uses relays only if its peers are near, and a busy start makes them look far.
        time.sleep(0 if is_multicast else 3)

    def publish(self, values: list[bytes]) -> None:
        self._stdin.write(b"\n".join([*values, b""]))

    def progress(self) -> list[int]:
        written = (
            Path(f"/proc/{one.pid}/io").read_text().split()[3] for one in self._learners if not one.stdout
        )
        return super().progress() + [int(count) // (self._stage.size + 1) for count in written]

    def add_spare(self) -> None:
        self._spare = self._start(self._stage.spare, ["learner", "auto", "--passive"], DEVNULL, DEVNULL)

    def pause_spare(self) -> None:
        assert self._spare is not None
        self._spare.send_signal(signal.SIGSTOP)

    def _start(self, host: Host, words: list[str], stdin: int, stdout: int) -> subprocess.Popen[bytes]:
        command = [*host.enter, self._program, "-q", *words[:2], str(self._conf), *words[2:]]
        return self._stage.cluster.spawn(host.name, command, stdin=stdin, stdout=stdout, bufsize=0)

    def _subscriber(self, pipe: IO[bytes]) -> Subscriber:
        line, rest = self._stage.size + 1, b""

        def read() -> list[bytes]:
            nonlocal rest
            new = os.read(pipe.fileno(), 1 << 18)
            if not new:
                raise EOFError("a learner has ended")
            data = rest + new
            whole = len(data) // line * line
            rest = data[whole:]
            return [data[at : at + NUMBER] for at in range(0, whole, line)]

        return Subscriber(pipe.fileno(), read)


def _listed(servers: list[Host]) -> str:
    def members(port: int) -> str:
        return " ".join(f"{number}={host.v4}:{port}" for number, host in enumerate(servers, 1))

    return (
        f"clients unicast 5000\nproposers unicast {members(7001)}\n"
        f"acceptors unicast {members(7000)}\nlearners unicast 8000\n"
    )
