"""Hosts on one snooping switch, each with its own network and its own resolver files."""

import itertools
import os
import re
import signal
import subprocess
from pathlib import Path

from cluster import BaseCluster, Waiter

PAXOS = os.environ["PAXOS_BIN"]
TIMEOUT = 40
wait_for = Waiter(TIMEOUT, pause=0.01)
FAST = "heartbeat 200ms\nsuspect 1s\n"
SERIAL = itertools.count()

assert os.getpid() == 1, "start this through run.sh, which makes the namespaces"


def sh(script, prefix=()):
    subprocess.run([*prefix, "sh", "-ec", script], check=True)


def values(tag, count, width=200):
    return "".join(f"{tag} {n}".ljust(width - 1, ".") + "\n" for n in range(count))


class Host:
    def __init__(self, lab, number):
        self.lab, self.number, self.processes = lab, number, []
        self.v4, self.v6 = f"10.9.0.{number}", f"fd00::{number}"
        self.name, self.port = f"h{number}.test", f"port{next(SERIAL)}"
        hold = ["unshare", "--net", "--mount", "sh", "-c", "echo; exec sleep infinity"]
        self.holder = subprocess.Popen(hold, stdout=subprocess.PIPE)
        self.holder.stdout.readline()
        self.enter = ["nsenter", f"--target={self.holder.pid}", "--net", "--mount"]
        for name, text in {
            "hosts": "",
            "resolv.conf": "nameserver 127.0.0.1\n",
            "nsswitch.conf": "hosts: files dns\n",
        }.items():
            self.sh(f"mount --bind {self.etc(name, text)} /etc/{name}")
        self.sh("ip link set lo up")

    def sh(self, script):
        sh(script, self.enter)

    def etc(self, name, text):
        path = self.lab.path / f"h{self.number}-{name}"
        path.write_text(text)
        return path

    def plug(self, addresses=None, mtu=1500):
        sh(f"""ip link add {self.port} mtu {mtu} type veth peer name eth0 netns {self.holder.pid}
               ip link set {self.port} master {self.lab.bridge} up""")
        for address in addresses or [self.v4]:
            self.sh(f"ip address add dev eth0 {address}/{'64 nodad' if ':' in address else 24}")
        self.sh(f"ip link set eth0 mtu {mtu} addrgenmode none; ip link set eth0 up")
        return self

    def start(self, *words, stdin=subprocess.DEVNULL, program=PAXOS):
        name = f"{next(SERIAL):04}-h{self.number}-{words[0]}"
        process = self.lab.spawn(name, [*self.enter, program, *words], stdin=stdin)
        self.processes.append(process)
        return process

    def submit(self, conf, text, program=PAXOS):
        client = self.start("client", next(SERIAL), conf, stdin=subprocess.PIPE, program=program)
        client.communicate(text.encode(), TIMEOUT)
        assert client.returncode == 0, f"{client.err.name}: the client failed"
        return text

    def kill(self):
        for process in self.processes:
            process.stop(signal.SIGKILL)

    def power_off(self):
        sh(f"ip link set {self.port} down")
        self.kill()


class Lab(BaseCluster):
    def __init__(self):
        super().__init__("lab", wait_for)
        os.environ["RESOLV_MULTI"] = "on"  # all lines of a name in /etc/hosts count
        self.hosts, self.bridge = [], f"br{next(SERIAL)}"
        subprocess.run([Path(__file__).with_name("switch.sh"), self.bridge], check=True)

    def close(self):
        super().close()
        for host in self.hosts:
            host.holder.kill()
            host.holder.communicate()
        sh("; ".join(f"ip link delete {self.bridge}{part}" for part in ("-uplink", "-router", "")))

    def host(self):
        self.hosts.append(Host(self, len(self.hosts) + 1))
        return self.hosts[-1]

    def publish_names(self):
        for host in self.hosts:
            host.etc("hosts", "".join(f"{one.v4} {one.name}\n" for one in self.hosts))

    def conf(self, spellings, more=FAST):
        """A file with an acceptor on each of these hosts, and a proposer on the first two."""

        def listed(hosts, port):
            return " ".join(f"{n}={host}:{port}" for n, host in enumerate(hosts, 1))

        path = self.path / f"{next(SERIAL)}.conf"
        path.write_text(
            "clients unicast 5000\nlearners unicast 8000\n"
            f"proposers unicast {listed(spellings[:2], 6000)}\n"
            f"acceptors unicast {listed(spellings, 7000)}\n{more}"
        )
        return path


def start_member(host, n, conf, program=PAXOS):
    roles = ["acceptor", "proposer"] if n <= 2 else ["acceptor"]
    return [host.start(role, n, conf, program=program) for role in roles]


def start_cluster(hosts, conf, program=PAXOS):
    return [one for n, host in enumerate(hosts, 1) for one in start_member(host, n, conf, program)]


def await_members(processes):
    """Acceptors without disks that meet late may found two logs at once. The minority then changes over."""

    def logs():
        texts = (process.err.read_text() for process in processes if "acceptor" in process.err.name)
        return {(re.findall(r"member of log (\w+)", text) or [None])[-1] for text in texts}

    wait_for("all acceptors are members of one log", lambda: len(found := logs()) == 1 and None not in found)
