"""The configuration of a cluster."""

from __future__ import annotations

import os
from collections.abc import Mapping

from . import _native
from ._values import Path


class Config:
    """What all processes of a cluster share. str() makes a paxos.conf of it, for tools like `paxos status`.

    Every class that takes a Config also takes the path of such a file.
    """

    def __init__(self, nodes: Mapping[int, str], **settings: object) -> None:
        """Describes a cluster of nodes, each at "HOST" or "HOST:PORT". A node takes that UDP port (by default
        7000) and the next. Settings are keys of paxos.conf, as in cluster="orders" or keep="4GiB".

        A new cluster beyond loopback needs key=FILE, which `paxos keygen FILE` makes. With key=None it is
        open to its network.
        """
        if settings.get("key", "") is None:
            settings["key"] = "none"
        lines = [(key.replace("_", "-"), _word(value)) for key, value in settings.items()]
        self._inner = _native.Config.build(list(nodes.items()), lines)

    @staticmethod
    def load(path: Path) -> Config:
        """Reads a file. Relative paths in it start at its directory."""
        return Config._of(native_config(path))

    @staticmethod
    def parse(text: str) -> Config:
        """Parses the text of a file. Relative paths in it start at the working directory."""
        return Config._of(_native.Config.parse(text))

    @staticmethod
    def single_node() -> Config:
        """A cluster of only node 1, on the UDP ports 7000 and 7001 of 127.0.0.1."""
        return Config._of(_native.Config.single_node())

    @staticmethod
    def _of(native: _native.Config) -> Config:
        config = Config.__new__(Config)
        config._inner = native
        return config

    def __str__(self) -> str:
        return self._inner.text()


def native_config(conf: Config | Path) -> _native.Config:
    return conf._inner if isinstance(conf, Config) else _native.Config.load(os.fsdecode(conf))


def _word(value: object) -> str:
    if isinstance(value, bool):
        return "yes" if value else "no"
    return str(value)
