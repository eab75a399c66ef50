"""Runs a node with the shop and a gateway: python3 node.py [ID paxos.conf]"""

import signal
import sys

import paxos
from shop import Shop

signal.signal(signal.SIGTERM, lambda *_: sys.exit())  # Leaving `with` saves the state.
id, conf = (int(sys.argv[1]), sys.argv[2]) if sys.argv[1:] else (1, paxos.Config.single_node())
with paxos.Node(conf, id, f"data-{id}") as node:
    shop = node.service(Shop())
    with paxos.serve(shop, f"127.0.0.1:{7080 + id}"):
        raise shop.replica.wait_failure()
