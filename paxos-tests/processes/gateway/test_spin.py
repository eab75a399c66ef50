"""A gateway with `--spin`. It spins only while it has a processor to itself, so this module runs alone."""

import socket
import time
import unittest

from gateways import Cluster, is_ready, request, until


class Spin(unittest.TestCase):
    def test_a_busy_gateway_spins_in_its_client_and_its_learner(self):
        own = Cluster(1, "data none")
        self.addCleanup(own.close)
        port = own.gateway(2, "--spin", "250us")
        until("the gateway is ready", lambda: is_ready(port))
        self.assertEqual(request(port, "/v1/values", b"x").status, 200)
        sender = self.enterContext(socket.socket(type=socket.SOCK_DGRAM))

        # Any datagram ends a wait. On a slow host, requests do not reach the pace that counts as busy.
        def have_spun():
            for target in own.udp_ports(2):
                for _ in range(200):
                    sender.sendto(b"x", ("127.0.0.1", target))
                    time.sleep(0.0002)
            return (own.path / "2.log").read_text().count("spins for up to 250us") >= 2

        until("both spin", have_spun)
