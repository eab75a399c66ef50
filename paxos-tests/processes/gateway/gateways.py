"""Nodes with gateways on loopback, and plain HTTP requests to them."""

import http.client
import importlib.util
import json
import os
import re
import shutil
import signal
import subprocess
import sys
from pathlib import Path

from cluster import BaseCluster, Waiter
from flow_page import Browser
from ports import draw_ports

PAXOS = os.environ["PAXOS_BIN"]
ROOT = Path(__file__).resolve().parents[3]
LONG = 60
until = Waiter(LONG, pause=0.05)

# The remote client must work without the rest of its package.
spec = importlib.util.spec_from_file_location("remote", ROOT / "src/python/paxos/remote.py")
remote = sys.modules["remote"] = importlib.util.module_from_spec(spec)
spec.loader.exec_module(remote)


class Response:
    def __init__(self, response):
        self.status, self.headers, self.body = response.status, response.headers, response.read()

    def json(self):
        return json.loads(self.body)

    def lines(self):
        return [json.loads(line) for line in self.body.split(b"\n") if line]

    def refusal(self):
        assert self.headers["Content-Type"] == "application/problem+json", self.body
        assert self.json()["status"] == self.status
        assert self.json()["type"].endswith("#" + self.json()["code"])
        return self.status, self.json()["code"]


def request(port, path, body=None, headers=(), method=None):
    connection = http.client.HTTPConnection("127.0.0.1", port, timeout=LONG)
    try:
        connection.request(method or ("GET" if body is None else "POST"), path, body, dict(headers))
        return Response(connection.getresponse())
    finally:
        connection.close()


def memory(process, field="VmRSS"):
    fields = dict(line.split(":") for line in Path(f"/proc/{process.pid}/status").read_text().splitlines())
    return int(fields[field].split()[0]) << 10


def is_ready(port):
    try:
        return request(port, "/v1/ready").status == 200
    except OSError:
        return False


class Cluster(BaseCluster):
    merges_output = True

    def __init__(self, nodes, settings="", options=(), program=PAXOS, status="200ms"):
        super().__init__("gateway", until)
        self.options, self.program = options, program
        self.first = draw_ports()
        self.run("init", *(f"127.0.0.1:{self.first + 2 * id}" for id in range(nodes)))
        conf = self.path / "paxos.conf"
        replaced = {line.split()[0] for line in settings.splitlines()} | {"status"}
        kept = [line for line in conf.read_text().splitlines() if (line.split() or [""])[0] not in replaced]
        conf.write_text("\n".join([*kept, f"status {status}", settings, ""]))
        self.ids = list(range(1, nodes + 1))
        for id in self.ids:
            self.start(id)
        for id in self.ids:
            until(f"node {id} is ready", lambda id=id: is_ready(self.port(id)))

    def port(self, id):
        return self.first + id

    def urls(self):
        return [f"http://127.0.0.1:{self.port(id)}" for id in self.ids]

    def start(self, id):
        address = f"127.0.0.1:{self.port(id)}"
        self.spawn(id, [self.program, "node", str(id), "paxos.conf", "--http", address, *self.options])

    def gateway(self, id, *options, host="127.0.0.1"):
        self.spawn(id, [self.program, "gateway", "paxos.conf", "--http", f"{host}:{self.port(id)}", *options])
        return self.port(id)

    def nginx(self, address, ports):
        """Runs the configuration of the manual, with these gateways."""
        text = (ROOT / "docs/operate/nginx.conf").read_text().replace("listen 80;", f"listen {address};")
        for number, port in enumerate(ports, 1):
            text = text.replace(f"db{number}:7080", f"127.0.0.1:{port}")
        for name in "client_body", "proxy", "fastcgi", "uwsgi", "scgi":
            text += f"{name}_temp_path .;"
        head = "daemon off; master_process off; pid nginx.pid; events {}"
        (self.path / "nginx.conf").write_text(f"{head} http {{ access_log off; {text} }}")
        self.spawn("nginx", ["nginx", "-p", ".", "-c", "nginx.conf", "-e", "stderr"])

    def udp_ports(self, name):
        sockets = subprocess.run(["ss", "-uanp"], check=True, capture_output=True, text=True).stdout
        return list(map(int, re.findall(rf":(\d+) .*pid={self.processes[name].pid},", sockets)))

    def drop_packets(self, name, direction):
        """Drops what the present sockets of a process receive (`--dport`) or send (`--sport`)."""
        rules = "".join(f"-A INPUT -p udp {direction} {port} -j DROP\n" for port in self.udp_ports(name))
        subprocess.run(["iptables-restore"], input=f"*filter\n{rules}COMMIT\n", check=True, text=True)

    def kill(self, name, how=signal.SIGKILL):
        return self.stop(name, how=how)[0]

    def run(self, *arguments, **options):
        return self.execute([self.program, *arguments], **options)

    def order(self):
        """What `paxos learner` prints."""
        return self.run("learner", "900", "paxos.conf", "--format", "json", "--until-now").stdout

    def values(self):
        return [json.loads(line).get("value") for line in self.order().split(b"\n")[:-1]]

    def leader(self):
        def ask():
            running = [id for id in self.ids if id in self.processes and is_ready(self.port(id))]
            return running and request(self.port(running[0]), "/v1/status").json()["leader"]

        return int(until("somebody leads", ask)[1:])

    def browser(self, host, within=()):
        (self.path / "browser").mkdir()
        return Browser("chromium", self.path / "browser", host, within)

    def close(self):
        self.stop(how=signal.SIGKILL)
        if results := os.environ.get("RESULTS"):
            kept = Path(results) / str(self.first)
            kept.mkdir(parents=True, exist_ok=True)
            for file in [*self.path.glob("*.log"), *self.path.glob("*.png")]:
                shutil.copy(file, kept)
        super().close()
