"""paxos.serve, through the client paxos.remote."""

import http.server
import json
import os
import signal
import socket
import threading
from pathlib import Path
from urllib.error import HTTPError
from urllib.request import Request, urlopen

import paxos
import pytest
from machines import LONG, Counter, configure
from paxos.remote import OutcomeUnknown, Refused, Remote, Unavailable
from test_services import Locks


class NamedLocks(Locks):
    service_name = "locks"

    @paxos.query
    def owner(self, name: str) -> str:
        return self.owners[name]


def test_a_service_takes_commands_and_queries_as_json(node):
    def acquire(owner):
        return {"acquire": {"name": "door", "owner": owner, "seconds": 600}}

    locks = node.service(NamedLocks())
    locks.replica.wait_ready(LONG)
    with paxos.serve(locks, "127.0.0.1:0") as server:
        remote = Remote(server.url)
        assert [remote.command(acquire("ada"), key="a retry") for _ in range(2)] == [1, 1]
        assert remote.query({"owner": {"name": "door"}}) == locks.owner("door") == "ada"
        for send, request, code in [
            (remote.command, acquire("bob"), "rejected"),
            (remote.command, acquire(7), "malformed"),
            (remote.query, acquire("ada"), "malformed"),
            (remote.query, {"owner": {"name": "none"}}, "service-failed"),
        ]:
            with pytest.raises(Refused) as raised:
                send(request)
            assert raised.value.code == code
    with pytest.raises(Unavailable):
        Remote(server.url, timeout=0.1).command(acquire("ada"))
    assert locks.acquire("door", "ada", 600) == 2


def test_a_service_has_the_page_and_the_metrics(node):
    with paxos.serve(node.replica(Counter()), "127.0.0.1:0") as server:
        for path, text in ("/", b"page.js"), ("/metrics", b"paxos_healthy"), ("/v1/status", b"findings"):
            with urlopen(server.url + path, timeout=LONG) as response:
                assert text in response.read()


def test_a_served_replica_refuses_calls_while_it_is_cut_off(program, port):
    Path("paxos.conf").write_text(str(configure(port, suspect="200ms")))
    node = program("node = paxos.Node(conf, 1, 'node'); time.sleep(4 * LONG)")
    replica = paxos.Replica("paxos.conf", 2, "replica", Counter())
    with replica, paxos.serve(replica, "127.0.0.1:0") as server:
        remote = Remote(server.url, timeout=LONG)
        assert remote.command(b"before") == b"1"
        node.send_signal(signal.SIGSTOP)
        os.waitpid(node.pid, os.WUNTRACED)
        for headers, statuses in ({"Idempotency-Key": "in flight"}, (503, 504)), ({}, (503,)):
            with pytest.raises(HTTPError) as raised:
                urlopen(Request(f"{server.url}/v1/commands", b"x", headers), timeout=LONG)
            assert raised.value.code in statuses
        assert b"reaches no working cluster" in raised.value.read()
        node.send_signal(signal.SIGCONT)
        assert [remote.command(b"x", key="in flight"), remote.command(b"after")] == [b"2", b"3"]


def test_a_state_machine_takes_bytes_and_only_loopback_is_open(node):
    replica = node.replica(Counter())
    with paxos.serve(replica, "127.0.0.1:0") as server:
        assert Remote(server.url).command(b"x") == b"1"
    for address, advice in [("0.0.0.0:0", "tokens"), ("7080", "not an address")]:
        with pytest.raises(paxos.WrongConfiguration, match=advice):
            paxos.serve(replica, address)


def test_sighup_reloads_a_served_replica_and_sigterm_drains_it(program):
    old, new = "o" * 16, "n" * 16
    Path("tokens").write_text(f"write {old}")
    process = program("""
        import signal
        signal.signal(signal.SIGHUP, signal.SIG_DFL)  # Under nohup it is ignored, and serve respects that.
        replica = paxos.Node(conf, 1, "node").replica(Counter())
        replica.wait_ready(LONG)
        server = paxos.serve(replica, "127.0.0.1:0", tokens="tokens", allow_origins="*")
        reload, close = server.reload, server.close
        server.reload, server.close = lambda: (reload(), print()), lambda: (print(), close())
        print(server.url.split(":")[2])
        replica.wait_failure()
    """)
    port = int(process.stdout.readline())
    Path("tokens").write_text(f"write {new}")
    process.send_signal(signal.SIGHUP)
    process.stdout.readline()
    with socket.create_connection(("127.0.0.1", port), LONG) as post:
        head = f"Authorization: Bearer {new}\r\nContent-Length: 1\r\nExpect: 100-continue"
        post.sendall(f"POST /v1/commands HTTP/1.1\r\n{head}\r\n\r\n".encode())
        assert b"100 Continue" in post.recv(1000)
        process.terminate()
        process.stdout.readline()
        post.sendall(b"x")
        assert b"200 OK" in post.recv(1000)
    assert process.wait(LONG) == -signal.SIGTERM


@pytest.mark.parametrize("waiting", ["wait_failure()", "read_local(lambda _: time.sleep(1))"])
def test_sigterm_saves_so_that_the_next_release_applies_no_answered_command_again(node, program, waiting):
    source = """
        class Till(paxos.Service):
            total = 0

            @paxos.command
            def bill(self, net: int) -> int:
                self.total += net * (100 + {tax}) // 100
                return self.total

        replica = paxos.Replica(conf, 2, "replica", till := Till())
        paxos.serve(till, "127.0.0.1:0")
        print([till.bill(100) for _ in range(10)][-1])
        while True:
            replica.{waiting}
    """
    for tax, total in (19, 1190), (21, 1190 + 1210):
        process = program(source.format(tax=tax, waiting=waiting))
        assert process.stdout.readline() == f"{total}\n", process.communicate()
        process.terminate()
        assert process.wait(LONG) == -signal.SIGTERM


def test_sigterm_saves_no_state_that_nobody_could_compare_so_a_rollback_undoes_its_work(node, program):
    source = """
        class Sum(Counter):
            def apply(self, command):
                self.value += {step}
                return b"%d" % self.value

        replica = paxos.Replica(conf, 2, "replica", Sum())
        paxos.serve(replica, "127.0.0.1:0")
        print(int([replica.call(b"add", timeout=LONG) for _ in range(5)][-1]))
        {end}
    """
    for step, end, total in (1, "", 5), (-1, "replica.wait_failure()", 0), (1, "", 15):
        process = program(source.format(step=step, end=end))
        assert process.stdout.readline() == f"{total}\n", process.communicate()
        if end:
            process.terminate()
        process.wait(LONG)


def test_sigterm_closes_the_node_so_that_no_peer_takes_it_for_lost(program):
    process = program("""
        import logging, signal, sys
        logging.basicConfig(level=logging.INFO, stream=sys.stdout)
        replica = paxos.Node(conf, 1, "node").replica(Counter())
        replica.wait_ready(LONG)
        paxos.serve(replica, "127.0.0.1:0")
        signal.raise_signal(signal.SIGTERM)
    """)
    said, _ = process.communicate(timeout=LONG)
    assert process.returncode == -signal.SIGTERM and "proposer 1 stopped" in said, said


def test_a_refused_retry_leaves_the_first_try_in_doubt():
    unknown = (504, "outcome-unknown")
    problems = [unknown, (401, "unauthorized"), unknown, (410, "key-too-old"), unknown, (422, "rejected")]

    class Gateway(http.server.BaseHTTPRequestHandler):
        def do_POST(self):
            self.rfile.read(int(self.headers["Content-Length"]))
            status, code = problems.pop(0)
            self.send_response(status)
            self.send_header("Content-Type", "application/problem+json")
            self.end_headers()
            self.wfile.write(json.dumps({"code": code}).encode())

    with http.server.HTTPServer(("127.0.0.1", 0), Gateway) as server:
        threading.Thread(target=server.serve_forever, args=(0.01,), daemon=True).start()
        remote = Remote(f"http://127.0.0.1:{server.server_port}")
        producer = remote.producer(7, 0)
        try:
            with pytest.raises(OutcomeUnknown):
                producer.submit("first")
            with pytest.raises(ValueError, match="submit those again"):
                producer.submit("second")
            with pytest.raises(OutcomeUnknown):
                remote.command("count")
            with pytest.raises(Refused):
                remote.command("count")
        finally:
            server.shutdown()
