"""Gunicorn's workers post and Chromium reads, with the manual's nginx file and JavaScript, during deploys."""

import os
import select
import shutil
import signal
import socket
import subprocess
import threading
import time
import unittest
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

from gateways import PAXOS, ROOT, Cluster, is_ready, request, until

PROXY, SITE = 8080, 8000
GATEWAYS = [11, 12, 13]
APPLICATION = f"""
from remote import Remote
cluster = Remote("http://127.0.0.1:{PROXY}", timeout=50)
cluster.submit("before the fork")
def application(environ, start_response):
    value = environ["wsgi.input"].read()
    answer = cluster.submit(value) if value else "<title>site</title>"
    start_response("200 OK", [("Content-Type", "text/html")])
    return [answer.encode()]
"""


@unittest.skipUnless(shutil.which("nginx"), "nginx is missing")
class Repeats(unittest.TestCase):
    """Plain sockets stand for the gateways, because a real one meets these moments only by chance."""

    def setUp(self):
        cluster = Cluster(1)
        self.addCleanup(cluster.close)
        self.listeners = [self.enterContext(socket.create_server(("127.0.0.1", 0))) for _ in GATEWAYS]
        cluster.nginx(f"127.0.0.1:{PROXY}", [listener.getsockname()[1] for listener in self.listeners])
        until("nginx listens", (cluster.path / "nginx.pid").exists)
        self.post = self.enterContext(ThreadPoolExecutor(1)).submit(request, PROXY, "/v1/values", b"value")

    def answer(self, status, stops=False):
        listeners, _, _ = select.select(self.listeners, [], [], 10)
        self.assertTrue(listeners, "no gateway gets the post")
        connection, _ = listeners[0].accept()
        if stops:
            self.listeners.remove(listeners[0])
            listeners[0].close()
        with connection, connection.makefile("rb") as stream:
            while stream.readline().strip():
                pass
            self.assertEqual(stream.read(5), b"value")
            if status:
                connection.sendall(b"HTTP/1.1 %d X\r\nContent-Length: 0\r\n\r\n" % status)

    def test_a_post_moves_on_from_a_gateway_that_refuses_it_and_stops(self):
        self.answer(503, stops=True)
        self.answer(200)
        self.assertEqual(self.post.result().status, 200)

    def test_a_post_that_may_be_decided_is_not_repeated(self):
        self.answer(503)
        self.answer(None)
        self.assertEqual(self.post.result().status, 502)
        self.assertEqual(select.select(self.listeners, [], [], 0)[0], [])


@unittest.skipUnless(all(map(shutil.which, ["nginx", "chromium"])), "nginx or chromium is missing")
class Deploy(unittest.TestCase):
    def setUp(self):
        self.cluster = cluster = Cluster(1)
        self.addCleanup(cluster.close)
        self.acknowledged, self.must_stop = [], threading.Event()
        for id in GATEWAYS:
            self.start(id)
        cluster.nginx(f"127.0.0.1:{PROXY}", map(cluster.port, GATEWAYS))
        (cluster.path / "web.py").write_text(APPLICATION)
        shutil.copy(ROOT / "src/python/paxos/remote.py", cluster.path)
        options = f"--preload --workers 4 --timeout 60 --bind 127.0.0.1:{SITE} web"
        cluster.spawn("gunicorn", [Path(os.environ["GATEWAY_TOOLS"]) / "bin/gunicorn", *options.split()])
        self.addCleanup(cluster.kill, "gunicorn", signal.SIGINT)
        until("the site is there", lambda: is_ready(SITE))
        self.browser = browser = cluster.browser("127.0.0.1")
        self.addCleanup(browser.end)
        browser.attach()
        browser.ask("Page.navigate", url=f"http://127.0.0.1:{SITE}")
        until("the page is there", lambda: browser.evaluate("document.title") == "site")
        call = f"follow('http://127.0.0.1:{PROXY}/v1/values?last=0', (one) => seen.push(one.value))"
        script = (ROOT / "docs/program/follow.js").read_text()
        browser.evaluate(f"{script}; seen = []; {call}; 0")
        self.gateway_of_browser()

    def start(self, id):
        port = self.cluster.gateway(id, "--allow-origin", f"http://127.0.0.1:{SITE}")
        until("the gateway is ready", lambda: is_ready(port))

    def busy_gateway(self, is_busy):
        return until("a gateway has work", lambda: [id for id in GATEWAYS if is_busy(id)])[0]

    def counter(self, id, name):
        return request(self.cluster.port(id), "/v1/gateway").json()[name]

    def gateway_of_browser(self):
        return self.busy_gateway(lambda id: self.counter(id, "readers"))

    def gateway_of_workers(self):
        before = {id: self.counter(id, "posts_total") for id in GATEWAYS}
        return self.busy_gateway(lambda id: self.counter(id, "posts_total") > before[id] + 40)

    def post(self, name):
        for number in range(10_000):
            if self.must_stop.wait(0.1):
                return
            self.assertEqual(request(SITE, "/", f"{name} {number}".encode()).status, 200)
            self.acknowledged.append(f"{name} {number}")

    def wait_for_service(self):
        count = len(self.acknowledged) + 8
        until("new values reach the browser", lambda: self.browser.evaluate("seen.length") > count)

    def cut_off(self, id):
        # Its clients can still submit, so their values are decided without an answer.
        self.cluster.drop_packets(id, "--dport")
        begun = time.monotonic()
        self.wait_for_service()
        print(f"service returned {time.monotonic() - begun:.1f} s after the cut")
        until("it knows", lambda: request(self.cluster.port(id), "/v1/values?limit=0").status == 503)
        for number in range(10):  # Even a post that cannot be retried finds another gateway.
            self.assertEqual(request(PROXY, "/v1/values", f"plain {number}".encode()).status, 200)
            self.acknowledged.append(f"plain {number}")
            time.sleep(0.3)
        subprocess.run(["iptables", "-F", "INPUT"], check=True)
        until("it is back", lambda: is_ready(self.cluster.port(id)))

    def restart_gateways(self):
        for id in GATEWAYS:
            self.assertEqual(self.cluster.kill(id, signal.SIGTERM), 0)
            self.start(id)
            time.sleep(2)  # nginx avoids it for `fail_timeout`, which it counts in whole seconds.
            self.wait_for_service()

    def disturb(self):
        cluster = self.cluster
        self.cut_off(self.gateway_of_workers())
        with ThreadPoolExecutor(1) as pool:
            restarts = pool.submit(self.restart_gateways)
            while not restarts.done():  # Nobody retries these posts.
                value = f"during a restart {len(self.acknowledged)}"
                self.assertEqual(request(PROXY, "/v1/values", value.encode()).status, 200)
                self.acknowledged.append(value)
                time.sleep(0.05)
            restarts.result()
        cluster.processes["gunicorn"].send_signal(signal.SIGHUP)
        self.wait_for_service()
        for id in GATEWAYS:
            cluster.kill(id)
        time.sleep(2)  # The browser gets a 502.
        for id in GATEWAYS:
            self.start(id)
        self.wait_for_service()
        cluster.run("member", "add", "paxos.conf", f"127.0.0.1:{cluster.first + 2}")
        cluster.spawn(2, [PAXOS, "node", "2", "--join", f"127.0.0.1:{cluster.first}", "--key", "paxos.key"])
        cluster.run("ready", "2", "paxos.conf", "--wait", "50s")
        cluster.run("member", "remove", "paxos.conf", "1")
        self.wait_for_service()
        cluster.kill(1)
        cluster.kill(self.gateway_of_workers())  # The next one must open clients to the new node.
        self.wait_for_service()

    def test_no_request_fails_and_each_value_reaches_the_browser_once(self):
        with ThreadPoolExecutor(4) as pool:
            posters = [pool.submit(self.post, name) for name in "abcd"]
            try:
                self.disturb()
            finally:
                self.must_stop.set()
        for poster in posters:
            poster.result()
        self.assertNotIn("tickets expire", (self.cluster.path / "gunicorn.log").read_text())
        order = self.cluster.values()[1:]
        self.assertCountEqual(order, self.acknowledged)
        until("the browser has all", lambda: self.browser.evaluate("seen.length") >= len(order))
        self.assertEqual(self.browser.evaluate("seen"), order)
        print(f"{len(order)} values")
