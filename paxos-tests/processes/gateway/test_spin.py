"""A gateway with `--spin`. It spins only while it has a processor to itself, so this module runs alone."""

import unittest
from concurrent.futures import ThreadPoolExecutor

from gateways import Cluster, is_ready, request, until


class Spin(unittest.TestCase):
    def test_a_busy_gateway_spins_in_its_client_and_its_learner(self):
        own = Cluster(1, "data none")
        self.addCleanup(own.close)
        port = own.gateway(2, "--spin", "250us")
        until("the gateway is ready", lambda: is_ready(port))

        def have_spun():
            with ThreadPoolExecutor(4) as pool:
                list(pool.map(lambda _: request(port, "/v1/values", b"x"), range(200)))
            return (own.path / "2.log").read_text().count("spins for up to 250us") >= 2

        until("both spin", have_spun)
