"""Fails if another program on this host uses a port that the fixtures or these tests name."""

import socket
import sys

UDP = [5000, 6000, *range(7000, 7500), 8000]
TCP = range(7000, 7500)

for kind, name, ports in (socket.SOCK_DGRAM, "UDP", UDP), (socket.SOCK_STREAM, "TCP", TCP):
    for port in ports:
        with socket.socket(type=kind) as probe:
            # Closed TCP connections linger for a minute, but do not hinder a server.
            probe.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEADDR, name == "TCP")
            try:
                probe.bind(("", port))
            except OSError:
                sys.exit(
                    f"Another program uses {name} port {port}, which the stored data of earlier releases"
                    " names. Stop that program, or run these tests where they can make a network namespace."
                )
