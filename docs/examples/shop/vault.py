"""Keeps a key for each customer outside the cluster. Deleting it erases all that it has encrypted.

SQLite stands in for a database or a key service that all hosts reach.
"""

import contextlib
import sqlite3
from collections.abc import Iterator

from cryptography.exceptions import InvalidTag
from cryptography.hazmat.primitives.ciphers.aead import AESSIV


def encrypt(customer: int, text: str) -> bytes:
    """AES-SIV gives the same bytes for the same text. A retry needs that, or it would be another command."""
    with _keys() as keys:
        keys.execute("INSERT OR IGNORE INTO keys VALUES (?, ?)", (customer, AESSIV.generate_key(256)))
        (key,) = keys.execute("SELECT key FROM keys WHERE customer = ?", (customer,)).fetchone()
    return AESSIV(key).encrypt(text.encode(), None)


def decrypt(customer: int, data: bytes) -> str | None:
    """Returns None once the customer is erased, also if a later order has made a new key."""
    with _keys() as keys, contextlib.suppress(InvalidTag):
        for (key,) in keys.execute("SELECT key FROM keys WHERE customer = ?", (customer,)):
            return AESSIV(key).decrypt(data, None).decode()
    return None


def erase(customer: int) -> None:
    with _keys() as keys:
        keys.execute("DELETE FROM keys WHERE customer = ?", (customer,))


@contextlib.contextmanager
def _keys() -> Iterator[sqlite3.Connection]:
    with contextlib.closing(sqlite3.connect("keys.db")) as keys, keys:
        keys.execute("PRAGMA secure_delete = ON")  # which overwrites a deleted key
        keys.execute("CREATE TABLE IF NOT EXISTS keys (customer INTEGER PRIMARY KEY, key BLOB)")
        yield keys
