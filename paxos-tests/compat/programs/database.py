"""database.py write|continue: a database with the records of release 0.4.0. Never adapt it to a change.

The records hold a version, request keys and timers. `continue` must run over an hour after `write`.
"""

import json
import pathlib
import sys

import paxos

LONG, HOUR, CENTURY = 120, 3600, 100 * 365 * 24 * 3600
FILE = pathlib.Path("database.json")


class Database(paxos.StateMachine):
    service_name, service_versions = "database", (1, 2)

    def __init__(self):
        empty = {"count": 0, "fired": [], "position": None, "records": ""}
        self.rows = json.loads(FILE.read_text()) if FILE.exists() else empty
        self.timers = paxos.Timers()

    def apply(self, command):
        self.timers.set(command.bytes, int(command.bytes))
        self.rows["count"] += 1
        return b"%d at version %d" % (self.rows["count"], self.service_version)

    def on_timer(self, key):
        self.rows["fired"].append(int(key))

    def position(self):
        return self.rows["position"] and paxos.Position.parse(self.rows["position"])

    def store_record(self, position, record, replaces):
        earlier = "" if replaces else self.rows["records"]
        self.rows.update(position=str(position), records=earlier + record.hex())
        FILE.write_text(json.dumps(self.rows))

    def load_records(self):
        return bytes.fromhex(self.rows["records"])


with paxos.Node("paxos.conf", 1, "data-1") as node, node.replica(Database()) as replica:

    def call(key, seconds):
        return replica.call(b"%d" % seconds, LONG, request_id=paxos.RequestId.from_key(key))

    assert call("first", HOUR) == b"1 at version 1"
    if sys.argv[1] == "write":
        replica.upgrade(2, LONG)
    assert call("second", CENTURY) == b"2 at version 2"
    if sys.argv[1] == "continue":
        replica.wait_until(lambda database: database.rows["fired"] == [HOUR], LONG)
        assert replica.read(lambda database: database.timers.count(), LONG) == 1
        assert call("third", HOUR) == b"3 at version 2"
    else:
        replica.wait_until(lambda database: database.timers.remaining(b"%d" % CENTURY) < CENTURY, LONG)
