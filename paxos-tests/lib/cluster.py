"""Starts the processes of a test's cluster, waits for them, and ends them.

Each suite derives its own cluster from BaseCluster, and adds the commands that its tests need.
"""

from __future__ import annotations

import contextlib
import os
import signal
import subprocess
import tempfile
import time
from collections.abc import Callable, Iterator, Sequence
from dataclasses import dataclass
from pathlib import Path
from typing import Any, TypeVar

Result = TypeVar("Result")
AnyCluster = TypeVar("AnyCluster", bound="BaseCluster")


@dataclass(frozen=True)
class Waiter:
    """Polls conditions, with the timeout of one suite."""

    timeout: float
    pause: float | None = None
    """The seconds between two polls. By default a costly condition, such as a program, gets longer pauses."""

    def __call__(self, what: str, condition: Callable[[], Result], timeout: float | None = None) -> Result:
        """Returns the first true result of the condition. `what` names the condition if it times out."""
        deadline = time.monotonic() + (timeout or self.timeout)
        while True:
            begin = time.monotonic()
            if result := condition():
                return result
            assert time.monotonic() < deadline, f"timed out waiting for this: {what}"
            time.sleep(self.pause or min(max(4 * (time.monotonic() - begin), 0.01), 0.2))


class Process(subprocess.Popen[bytes]):
    """A process of a cluster, which prints to the files `out` and `err`."""

    def __init__(self, cluster: BaseCluster, name: str | int, command: Sequence[Any], **options: Any) -> None:
        self.name, self._wait_for = name, cluster.wait_for
        endings, mode = (("log", "log"), "ab") if cluster.merges_output else (("out", "err"), "wb")
        self.out, self.err = (cluster.path / f"{name}.{ending}" for ending in endings)
        with self.out.open(mode) as out, self.err.open(mode) as err:
            options = {"stdin": subprocess.DEVNULL, "stdout": out, "stderr": err, **options}
            super().__init__([str(word) for word in command], cwd=cluster.path, **options)

    def runs(self) -> bool:
        return self.poll() is None

    def stop(self, how: int = signal.SIGTERM) -> int:
        """Sends the signal, and returns the exit status."""
        self.send_signal(how)
        return self.wait(self._wait_for.timeout)

    def logs(self, text: str, file: Path | None = None) -> None:
        """Waits until `err`, or the given file, contains the text."""

        def has_logged() -> bool:
            status = self.poll()
            found = text.encode() in (file or self.err).read_bytes()
            assert found or status is None, f"{self.name} exited with {status} before it said {text!r}"
            return found

        self._wait_for(f"{self.name} says {text!r}", has_logged)

    def prints(self, text: str) -> None:
        """Waits until `out` is as long as the text, and compares the two."""
        self._wait_for(f"{self.out.name} is complete", lambda: self.out.stat().st_size >= len(text))
        assert self.out.read_text() == text, f"{self.out.name} has other values"


class BaseCluster:
    """A temporary directory, and the processes that run in it. Closing it kills them."""

    merges_output = False
    """Whether NAME.log collects both streams of all runs. Otherwise each run begins NAME.out and NAME.err."""

    def __init__(self, suite: str, wait_for: Waiter) -> None:
        self._directory = tempfile.TemporaryDirectory(prefix=f"paxos-{suite}-")
        self.path, self.wait_for = Path(self._directory.name), wait_for
        self.processes: dict[str | int, Process] = {}

    def __enter__(self: AnyCluster) -> AnyCluster:
        return self

    def __exit__(self, failure: object, *_: object) -> None:
        self.stop(how=signal.SIGKILL)
        for log in sorted(self.path.glob("*.err")) if failure else []:
            print(f"--- {log.name}", *log.read_text().splitlines()[-6:], sep="\n")
        self.close()

    def close(self) -> None:
        self.stop(how=signal.SIGKILL)
        self._directory.cleanup()

    def spawn(self, name: str | int, command: Sequence[Any], **options: Any) -> Process:
        """Starts a process. The options are those of Popen."""
        self.processes[name] = Process(self, name, command, **options)
        return self.processes[name]

    def execute(self, command: Sequence[Any], status: int | None = 0, **options: Any) -> Any:
        """Runs a command to its end, and returns its CompletedProcess. With `status=None` it may fail."""
        pipe = subprocess.PIPE
        options = {"stdout": pipe, "stderr": pipe, "timeout": self.wait_for.timeout, **options}
        if "stdin" not in options:
            options.setdefault("input", b"")
        done = subprocess.run(command, cwd=self.path, check=False, **options)
        assert status in (None, done.returncode), f"{command}: {done.returncode}: {done.stderr[-2000:]}"
        return done

    def stop(self, *names: str | int, how: int = signal.SIGTERM) -> list[int]:
        """Stops these processes, or all, at the same time. Returns their exit statuses."""
        stopped = [self.processes.pop(name) for name in names or list(self.processes)]
        for process in stopped:
            process.send_signal(how)
        for process in stopped:
            process.wait(self.wait_for.timeout)
            if process.stdin:
                with contextlib.suppress(BrokenPipeError):
                    process.stdin.close()
        return [process.returncode for process in stopped]

    @contextlib.contextmanager
    def paused(self, name: str | int) -> Iterator[None]:
        process = self.processes[name]
        process.send_signal(signal.SIGSTOP)
        os.waitpid(process.pid, os.WUNTRACED)  # Its threads do not stop at once.
        try:
            yield
        finally:
            process.send_signal(signal.SIGCONT)
