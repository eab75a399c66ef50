"""Hosts on a bridge, each a network namespace behind a link of limited speed."""

from __future__ import annotations

import ctypes
import os
import signal
import socket
import subprocess
from collections.abc import Iterator
from contextlib import contextmanager
from dataclasses import dataclass
from pathlib import Path
from typing import IO

_CLONE_NEWNET = 0x40000000
_libc = ctypes.CDLL(None, use_errno=True)


def _check(result: int, what: str) -> None:
    if result != 0:
        raise OSError(ctypes.get_errno(), f"cannot {what} a network namespace")


def _present() -> int:
    return os.open("/proc/thread-self/ns/net", os.O_RDONLY)


def _run(*lines: str) -> None:
    subprocess.run(["sh", "-ec", "\n".join(lines)], check=True)


@dataclass
class Host:
    address: str
    port: str
    """The name of its port on the bridge."""
    namespace: int


class Lan:
    """It moves this process into a new network, so no packet reaches the machine's own."""

    def __init__(self, count: int, mbit: int) -> None:
        _check(_libc.unshare(_CLONE_NEWNET), "make")
        self._switch = _present()
        self._children: list[subprocess.Popen[bytes]] = []
        # The bucket holds one whole run of packets, and the queue is that of a small switch.
        self._shape = f"root tbf rate {mbit}mbit burst 72kb limit 1mb"
        _run("ip link add br0 type bridge mcast_snooping 0", "ip link set br0 up")
        self.hosts = [self._add(number) for number in range(1, count + 1)]
        # All namespaces share one table of neighbours, whose limit spares only permanent entries.
        for host in self.hosts:
            others = (other.address for other in self.hosts if other is not host)
            lines = "".join(f"neigh add {other} lladdr {_mac(other)} dev eth0\n" for other in others)
            with self.on(host):
                subprocess.run(["ip", "-batch", "-"], input=lines.encode(), check=True)

    def _add(self, number: int) -> Host:
        _check(_libc.unshare(_CLONE_NEWNET), "make")
        host = Host(f"10.9.0.{number}", f"port{number}", _present())
        switch = f"/proc/{os.getpid()}/fd/{self._switch}"
        _run(
            "echo 1 >/proc/sys/net/ipv6/conf/default/disable_ipv6 || true",
            f"ip link add eth0 address {_mac(host.address)} type veth peer name {host.port} netns {switch}",
            f"ip address add {host.address}/24 dev eth0",
            "ip link set lo up; ip link set eth0 up",
            f"tc qdisc add dev eth0 {self._shape}",
        )
        _check(_libc.setns(self._switch, _CLONE_NEWNET), "enter")
        _run(f"ip link set {host.port} master br0 up", f"tc qdisc add dev {host.port} {self._shape}")
        return host

    @contextmanager
    def on(self, host: Host) -> Iterator[None]:
        """Sockets and processes that are made meanwhile belong to this host."""
        _check(_libc.setns(host.namespace, _CLONE_NEWNET), "enter")
        try:
            yield
        finally:
            _check(_libc.setns(self._switch, _CLONE_NEWNET), "enter")

    def start(
        self, host: Host, command: list[str], log: IO[bytes], stdin: int, stdout: int
    ) -> subprocess.Popen[bytes]:
        with self.on(host):
            self._children.append(
                subprocess.Popen(command, stdin=stdin, stdout=stdout, stderr=log, bufsize=0)
            )
        return self._children[-1]

    def connect(self, host: Host, address: str, port: int) -> socket.socket:
        with self.on(host):
            connection = socket.create_connection((address, port), timeout=10)
        connection.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
        return connection

    def stop_all(self) -> None:
        for child in self._children:
            child.send_signal(signal.SIGKILL)
        while self._children:
            with self._children.pop():
                pass  # leaving the block closes its pipes, and waits for it

    def sent_bytes(self, hosts: list[Host]) -> int:
        """With all headers, once for each packet of a run."""
        total = 0
        for host in hosts:
            with self.on(host):
                words = subprocess.check_output(["tc", "-s", "qdisc", "show", "dev", "eth0"]).split()
            total += int(words[words.index(b"Sent") + 1])
        return total

    @contextmanager
    def losing(self, hosts: list[Host], share: float) -> Iterator[None]:
        """Each of these hosts loses this share of what it gets. A run of packets is lost as a whole."""
        rule = f"INPUT -i eth0 -m statistic --mode random --probability {share} -j DROP"
        for host in hosts:
            with self.on(host):
                _run(f"iptables -A {rule}")
        yield
        for host in hosts:
            with self.on(host):
                _run(f"iptables -D {rule}")


def _mac(address: str) -> str:
    return f"02:00:00:00:00:{int(address.rsplit('.', 1)[1]):02x}"


def busy_seconds() -> float:
    """The time for which the machine's processors have worked so far."""
    user, nice, system, _, _, irq, softirq = map(int, Path("/proc/stat").read_text().split()[1:8])
    return (user + nice + system + irq + softirq) / os.sysconf("SC_CLK_TCK")
