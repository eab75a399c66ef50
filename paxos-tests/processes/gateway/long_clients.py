"""curl, Python, Node and Chromium use gateways through nginx and NAT, while nodes die, join and leave."""

import json
import os
import random
import shutil
import subprocess
import sys
import time
import unittest

from gateways import LONG, PAXOS, ROOT, Cluster, is_ready, request, until

PROXY = "10.77.1.1"
URL = f"http://{PROXY}:8080"
ROUNDS = 6

CURL_PRODUCER = f"""
    for ((n = 0; ; n++)); do
        [[ ! -e stop ]] || {{ echo $n >curl.count; exit; }}
        curl -fsS --retry 100 --retry-all-errors --retry-delay 1 \\
            '{URL}/v1/values?producer=71&sequence='$n -d "curl $n" || exit
    done"""
CURL_READER = f"""
    : >curl.values
    while :; do
        after=$(tail -n 1 curl.values | cut -d '"' -f 4)
        curl -fsN "{URL}/v1/values?${{after:+after=$after}}" |
            grep --line-buffered '"instance":[0-9]*}}$' >>curl.values
        sleep 0.1
    done"""
# An EventSource gives up after a proxy's 502 or 503, which a slow election causes at all gateways at once.
BROWSER = """
seen = [];
(function follow() {
    const after = seen.length ? JSON.parse(seen.at(-1)).position : "start";
    const source = new EventSource(`v1/values?after=${after}`);
    source.onmessage = (event) => seen.push(event.data);
    source.onerror = () => source.readyState === EventSource.CLOSED && setTimeout(follow, 500);
})()"""
PYTHON = f"""
import os, threading
from gateways import remote
gateway = remote.Remote("{URL}", timeout=120)
def read():
    with open("python.values", "w", buffering=1) as file:
        for value in gateway.values():
            print(value.position, value.bytes.hex(), file=file)
threading.Thread(target=read).start()
producer = gateway.producer(72)
while not os.path.exists("stop"):
    producer.submit(*(f"python {{producer.sequence + at}}" for at in range(3)))
open("python.count", "w").write(str(producer.sequence))
"""


@unittest.skipUnless(
    all(map(shutil.which, ["nginx", "node", "chromium"])), "nginx, node or chromium is missing"
)
class Clients(unittest.TestCase):
    def behind_nat(self, cluster):
        """Returns the command that runs a program on a host behind a masquerading router."""
        router, host = (
            cluster.spawn(name, ["unshare", "--net", "sleep", "3600"]).pid for name in ("router", "host")
        )
        own = os.readlink("/proc/self/ns/net")
        until(
            "they have left", lambda: all(os.readlink(f"/proc/{pid}/ns/net") != own for pid in (router, host))
        )
        at_router, at_host = (f"nsenter --net=/proc/{pid}/ns/net" for pid in (router, host))
        script = f"""
            ip link add proxy type veth peer name outer netns {router}
            ip address add {PROXY}/24 dev proxy; ip link set proxy up
            {at_router} ip link add inner type veth peer name uplink netns {host}
            {at_router} sh -ec 'ip address add 10.77.1.2/24 dev outer; ip address add 10.77.2.1/24 dev inner
                ip link set outer up; ip link set inner up; echo 1 >/proc/sys/net/ipv4/ip_forward
                iptables -t nat -A POSTROUTING -o outer -j MASQUERADE'
            {at_host} sh -ec 'ip link set lo up; ip address add 10.77.2.2/24 dev uplink; ip link set uplink up
                ip route add default via 10.77.2.1'"""
        subprocess.run(["sh", "-ec", script], check=True)
        return at_host.split()

    def test_every_reader_gets_the_order_and_every_retried_value_is_in_it_once(self):
        cluster = Cluster(3, options=["--allow-host", PROXY])
        self.addCleanup(cluster.close)
        outside = self.behind_nat(cluster)
        cluster.nginx(f"{PROXY}:8080", map(cluster.port, cluster.ids))
        browser = cluster.browser(PROXY, outside)
        self.addCleanup(browser.end)
        browser.attach()
        browser.ask("Page.navigate", url=URL)
        until("the page is there", lambda: browser.evaluate("document.title").startswith("paxos"))
        browser.evaluate(BROWSER)

        here, lib = ROOT / "paxos-tests/processes/gateway", ROOT / "paxos-tests/lib"
        cluster.spawn("curl-producer", [*outside, "bash", "-c", CURL_PRODUCER])
        cluster.spawn("curl-reader", [*outside, "bash", "-c", CURL_READER])
        cluster.spawn(
            "python", [*outside, "env", f"PYTHONPATH={here}:{lib}", sys.executable, "-B", "-c", PYTHON]
        )
        cluster.spawn("node", [*outside, "sh", "-c", f"exec node {here}/follow.mjs {URL} >node.values"])
        chance = random.Random(1)
        for round in range(ROUNDS):
            time.sleep(chance.uniform(0.5, 1.5))
            victim = cluster.leader() if round % 2 == 0 else chance.choice(cluster.ids)
            cluster.kill(victim)
            time.sleep(chance.uniform(0, 2))
            cluster.start(victim)
            until("it is back", lambda victim=victim: is_ready(cluster.port(victim)))
        cluster.run("member", "add", "paxos.conf", f"127.0.0.1:{cluster.first + 6}")
        cluster.spawn(4, [PAXOS, "node", "4", "--join", f"127.0.0.1:{cluster.first}", "--key", "paxos.key"])
        cluster.run("ready", "4", "paxos.conf", "--wait", "50s")
        cluster.run("member", "remove", "paxos.conf", "1")
        time.sleep(2)
        (cluster.path / "stop").touch()

        def read(name):
            return (cluster.path / name).read_text() if (cluster.path / name).exists() else ""

        counts = {
            name: int(until(f"{name} ends", lambda n=name: read(f"{n}.count"))) for name in ("curl", "python")
        }
        lines = cluster.order().decode().splitlines()
        order = [json.loads(line) for line in lines]
        for name, count in counts.items():
            self.assertGreater(count, ROUNDS)
            values = [one["value"] for one in order if one["value"].startswith(name)]
            self.assertEqual(values, [f"{name} {number}" for number in range(count)])
        in_python = [f"{one['position']} {one['value'].encode().hex()}" for one in order]
        for name, expected in ("curl", lines), ("node", lines), ("python", in_python):
            until(f"{name} has all", lambda n=name: read(f"{n}.values").count("\n") >= len(lines))
            self.assertEqual(read(f"{name}.values").splitlines(), expected, name)
        until("the browser has all", lambda: browser.evaluate("seen.length") >= len(lines), LONG)
        self.assertEqual(browser.evaluate("seen"), lines)
        print(f"{len(lines)} values, {counts}")

    def test_ten_windows_show_the_page_once_their_token_is_right(self):
        cluster = Cluster(1)
        self.addCleanup(cluster.close)
        (cluster.path / "tokens").write_text(f"read {'r' * 16}")
        port = cluster.gateway(2, "--tokens=tokens")
        until("the gateway is ready", lambda: is_ready(port))
        browser = cluster.browser("127.0.0.1")
        self.addCleanup(browser.end)

        def shows(text):
            until(text, lambda: text in browser.evaluate("document.body?.innerText ?? ''"))

        windows = []
        for token in "w" + "r" * 10:
            browser.session = None
            browser.attach()
            browser.ask("Emulation.setFocusEmulationEnabled", enabled=True)  # It stays visible.
            browser.ask("Page.navigate", url=f"http://127.0.0.1:{port}/#token={token * 16}")
            shows("working, no spare" if token == "r" else "does not know this token")
            windows.append(browser.session)
        request(cluster.port(1), "/v1/values", b"for all windows")
        for window in windows[1:]:
            browser.session = window
            shows("for all windows")
