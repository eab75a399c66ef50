"""Uses what the Python package has gained in release 0.7.0. Never adapt it to a change.

It runs the only node of paxos.conf.
"""

import paxos

LONG = 120


class Database(paxos.StateMachine):
    """Counts its commands. Only `disk` outlives a replica."""

    def __init__(self, disk, is_full=False):
        self.disk, self.transaction, self.is_full = disk, dict(disk), is_full

    def apply(self, command):
        self.transaction.update(count=self.transaction["count"] + 1, last=command.position)
        return b"%d" % self.transaction["count"]

    def position(self):
        return self.transaction["last"]

    def on_batch_end(self):
        if self.is_full and self.transaction != self.disk:
            raise OSError("the disk is full")
        self.disk.update(self.transaction)


disk = {"count": 0, "last": None}
with paxos.Node("paxos.conf", 1, "data-1") as node:
    with node.replica(Database(disk)) as replica:
        assert replica.call(b"add", LONG) == b"1" and disk["count"] == 1
    try:
        with node.replica(Database(disk, is_full=True)) as replica:
            replica.call(b"add", LONG)
    except paxos.Ended:
        assert disk["count"] == 1
    else:
        raise AssertionError("a call has a reply without a commit")
    with node.replica(Database(disk)) as replica:
        assert replica.call(b"add", LONG) == b"3" and disk["count"] == 3
print("ok: Python")
