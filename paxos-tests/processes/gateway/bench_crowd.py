"""Many producers and readers use one gateway under a cap on its memory, and it restarts in between."""

import asyncio
import re
import resource
import signal
import time
import uuid
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import closing, contextmanager, suppress
from pathlib import Path

from gateways import LONG, Cluster, is_ready, memory, remote, request, until

CAP = 256 << 20
GATEWAY = 9
POSITION = re.compile(rb'"position":"([^"]+)"')


@contextmanager
def memory_cap() -> Iterator[Path]:
    """Yields the file that takes the ids of the processes under the cap."""
    root, name = Path("/sys/fs/cgroup"), f"paxos-gateway-{uuid.uuid4()}"
    if own := re.search(r":memory:/(.*)", Path("/proc/self/cgroup").read_text()):
        parent = root / "memory" / own[1]  # A container sees its own group as the root.
        group, limit = (parent if parent.exists() else root / "memory") / name, "memory.limit_in_bytes"
    else:
        group, limit = root / name, "memory.max"
    group.mkdir()
    try:
        (group / limit).write_text(str(CAP))
        yield group / "cgroup.procs"
    finally:
        group.rmdir()


class Reader:
    def __init__(self, after: str) -> None:
        self.last, self.positions = after.encode(), bytearray()
        self.count = self.refusals = 0

    async def follow(self, port: int) -> None:
        while True:
            with suppress(OSError, asyncio.IncompleteReadError):
                stream, writer = await asyncio.open_connection("127.0.0.1", port)
                with closing(writer):
                    writer.write(b"GET /v1/values?after=%s HTTP/1.0\r\n\r\n" % self.last)  # without chunks
                    self.refusals += b" 429 " in await stream.readuntil(b"\r\n\r\n")
                    rest = b""
                    while piece := await stream.read(1 << 16):
                        lines, _, rest = (rest + piece).rpartition(b"\n")
                        if found := POSITION.findall(lines):
                            self.positions += b"".join(found)
                            self.last, self.count = found[-1], self.count + len(found)
            await asyncio.sleep(0.5)


def drive(cluster: Cluster, cap: Path, producers: int, readers: list[Reader]) -> None:
    """Each producer posts once before the restart and once after it. One value comes in between."""
    port, expected = cluster.port(GATEWAY), 0
    gateway = remote.Remote(f"http://127.0.0.1:{port}", timeout=2 * LONG)

    def report(what: str, begun: float) -> None:
        until(what, lambda: all(reader.count >= expected for reader in readers), 2 * LONG)
        print(f"  {what} after {time.monotonic() - begun:.1f} s", flush=True)

    for life, title in enumerate(["first start", "restart"]):
        print(title)
        remote.Remote(cluster.urls()).submit("while the gateway is down")
        begun, expected = time.monotonic(), expected + 1
        cluster.gateway(GATEWAY)
        cap.write_text(str(cluster.processes[GATEWAY].pid))
        report(f"{len(readers)} readers have resumed", begun)
        until("the gateway is ready", lambda: is_ready(port))
        request(port, "/v1/values?last=1000000&limit=1")  # This waits until the recent values are full.
        begun, expected = time.monotonic(), expected + producers
        with ThreadPoolExecutor(producers) as pool:
            posts = [pool.submit(gateway.producer(100 + at, life).submit, "v") for at in range(producers)]
        assert len({post.result()[0] for post in posts}) == producers
        report(f"all have the values of {producers} producers", begun)
        print(f"  the gateway took {memory(cluster.processes[GATEWAY], 'VmHWM') >> 20} MiB")
        assert cluster.kill(GATEWAY, signal.SIGTERM) == 0


def run(producers: int = 500, reader_count: int = 3000) -> None:
    most = resource.getrlimit(resource.RLIMIT_NOFILE)[1]
    resource.setrlimit(resource.RLIMIT_NOFILE, (most, most))
    with memory_cap() as cap, closing(Cluster(1)) as cluster:
        cluster.run("client", "8", "paxos.conf", input=(b"v" * 9999 + b"\n") * 4000)
        node = remote.Remote(cluster.urls())
        start = node.submit("start")
        readers = [Reader(start) for _ in range(reader_count)]

        async def main() -> None:
            tasks = [asyncio.create_task(reader.follow(cluster.port(GATEWAY))) for reader in readers]
            await asyncio.to_thread(drive, cluster, cap, producers, readers)
            assert not any(task.done() for task in tasks)

        asyncio.run(main())
        order = [value.position for value in node.values(start, until_now=True)]
    assert len(order) == 2 * (producers + 1)
    assert {reader.positions.decode() for reader in readers} == {"".join(order)}
    print(f"each reader has each value once; {sum(reader.refusals for reader in readers)} requests got 429")
