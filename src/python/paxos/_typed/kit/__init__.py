"""The checks that `paxos.testing` adds for a typed service."""
