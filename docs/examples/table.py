"""An SQLite database that is the same everywhere: python3 table.py ID paxos.conf STATEMENT...

The position of the last statement is stored in the statement's own transaction. So after a crash the
database resumes exactly where it stopped, without snapshots. The library's records are stored there too,
so a retry with a request id is safe. Statements must be deterministic, so they must not use the clock. It
needs Python 3.11.
"""

import json
import sqlite3
import sys

import paxos

# Only these mean that the statement is wrong, which every replica finds alike. Any other error, such as a
# locked or full database, is local. It ends this replica, and the next start applies the statement again.
WRONG_STATEMENT = {
    sqlite3.SQLITE_AUTH,
    sqlite3.SQLITE_CONSTRAINT,
    sqlite3.SQLITE_ERROR,
    sqlite3.SQLITE_MISMATCH,
    sqlite3.SQLITE_TOOBIG,
}


def authorize(action: int, first: str | None, second: str | None, *_: str | None) -> int:
    """Keeps a statement from touching the transaction, the position or other files, and from rolling dice."""
    actions = (sqlite3.SQLITE_TRANSACTION, sqlite3.SQLITE_ATTACH, sqlite3.SQLITE_PRAGMA)
    is_random = action == sqlite3.SQLITE_FUNCTION and second in ("random", "randomblob")
    is_column = action in (sqlite3.SQLITE_READ, sqlite3.SQLITE_UPDATE)
    is_position = first == "position" or (second == "position" and not is_column)
    return sqlite3.SQLITE_DENY if action in actions or is_random or is_position else sqlite3.SQLITE_OK


class Database(paxos.StateMachine):
    def __init__(self, path: str) -> None:
        self.sqlite = sqlite3.connect(path, isolation_level=None, check_same_thread=False)
        self.sqlite.execute("CREATE TABLE IF NOT EXISTS position (at TEXT, record BLOB)")

    def position(self) -> paxos.Position | None:
        row = self.sqlite.execute("SELECT at FROM position ORDER BY rowid DESC").fetchone()
        return paxos.Position.parse(row[0]) if row else None

    def load_records(self) -> bytes:
        return b"".join(row[0] for row in self.sqlite.execute("SELECT record FROM position ORDER BY rowid"))

    def store_record(self, position: paxos.Position, record: bytes, replaces: bool) -> None:
        with self.sqlite:  # commits, or rolls back after an exception
            if not self.sqlite.in_transaction:
                self.sqlite.execute("BEGIN IMMEDIATE")
            if replaces:
                self.sqlite.execute("DELETE FROM position")
            self.sqlite.execute("INSERT INTO position VALUES (?, ?)", (str(position), record))

    def apply(self, command: paxos.Value) -> bytes:
        self.sqlite.execute("BEGIN IMMEDIATE")
        try:
            result: object = self.run(command.bytes)
        except (sqlite3.Error, ValueError) as error:
            self.sqlite.rollback()
            # Errors without a code come from Python's own checks of the text.
            if getattr(error, "sqlite_errorcode", sqlite3.SQLITE_ERROR) & 0xFF not in WRONG_STATEMENT:
                raise
            result = str(error)
        return json.dumps(result, default=bytes.hex).encode()

    def run(self, statement: bytes) -> list[object]:
        self.sqlite.set_authorizer(authorize)
        try:
            return self.sqlite.execute(statement.decode()).fetchall()
        finally:
            self.sqlite.set_authorizer(None)


id, conf, *statements = sys.argv[1:]
with paxos.Replica(conf, int(id), f"table-{id}", Database(f"table-{id}.db")) as database:
    for statement in statements:
        print(database.call(statement.encode(), request_id=paxos.request_id()).decode(), flush=True)
