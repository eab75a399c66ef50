"""Locks with leases. The owner renews a lease by acquiring it again, and gets a higher fencing token."""

import paxos


class Locks(paxos.Service):
    owners: dict[str, str] = {}
    token = 0

    @paxos.command
    def acquire(self, name: str, owner: str, seconds: float) -> int:
        if self.owners.setdefault(name, owner) != owner:
            raise paxos.Rejected(f"{self.owners[name]} holds {name}")
        self.timers.set(name, seconds)
        self.token += 1
        return self.token

    @paxos.command
    def release(self, name: str, owner: str) -> None:
        if self.owners.get(name) == owner:
            del self.owners[name]
            self.timers.cancel(name)

    def on_timer(self, name: str) -> None:
        del self.owners[name]
