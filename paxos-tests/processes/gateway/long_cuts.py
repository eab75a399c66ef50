"""Gateways that lose the cluster in one direction, while their clients still reach them."""

import subprocess
import time
import unittest

from gateways import LONG, Cluster, is_ready, request, until


class Cuts(unittest.TestCase):
    def test_a_gateway_that_cannot_send_refuses_posts_and_recovers(self):
        cluster = Cluster(1)
        self.addCleanup(cluster.close)
        port = cluster.gateway(2)
        until("the gateway is ready", lambda: is_ready(port))
        self.addCleanup(subprocess.run, ["iptables", "-F", "INPUT"], check=True)
        for is_busy in False, True:
            self.assertEqual(request(port, "/v1/values", b"before").status, 200)
            cluster.drop_packets(2, "--sport")
            begun = time.monotonic()
            while request(port, "/v1/values?limit=0").status == 200:
                self.assertLess(time.monotonic() - begun, LONG)
                if is_busy:
                    request(cluster.port(1), "/v1/values", b"elsewhere")
                time.sleep(0.1)
            print(f"it noticed after {time.monotonic() - begun:.1f} s")
            self.assertEqual(request(port, "/v1/values", b"refused").refusal(), (503, "unavailable"))
            subprocess.run(["iptables", "-F", "INPUT"], check=True)
            until("it is back", lambda: is_ready(port))
        self.assertNotIn("refused", cluster.values())
