"""An SQLite database that is the same everywhere: python3 table.py ID paxos.conf STATEMENT...

Each batch of statements is one transaction, which also stores the position of the last one. So after a crash
the database resumes exactly where it stopped. The library's records are stored there too, so a retry with a
request id is safe. Snapshots let a new replica join after the log is trimmed. A statement that would give
another result on each replica is refused. It needs Python 3.11.
"""

import contextlib
import functools
import hashlib
import json
import sqlite3
import sys
from typing import Any, NoReturn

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
# Lists the functions that SQLite does not mark as deterministic, such as random() and last_insert_rowid().
UNSTEADY = "SELECT DISTINCT name FROM pragma_function_list WHERE builtin AND type = 's' AND NOT flags & 2048"
# These are deterministic unless they are asked for the present, or for the host's time zone.
DATE_FUNCTIONS = ("date", "time", "datetime", "julianday", "unixepoch", "strftime", "timediff")
LARGEST_ROWID = 2**63 - 1


def authorize(action: int, first: str | None, second: str | None, database: str | None, _: str | None) -> int:
    """Keeps a statement from touching the transaction, the position, and what only this replica has."""
    is_transaction = action in (sqlite3.SQLITE_TRANSACTION, sqlite3.SQLITE_SAVEPOINT)
    is_control = is_transaction or action in (sqlite3.SQLITE_ATTACH, sqlite3.SQLITE_PRAGMA)
    is_temporary = action == sqlite3.SQLITE_INSERT and database == "temp"
    is_local = is_temporary or not {first, second}.isdisjoint(("dbstat", "sqlite_stmt"))
    is_column = action in (sqlite3.SQLITE_READ, sqlite3.SQLITE_UPDATE)
    is_position = first == "position" or (second == "position" and not is_column)
    return sqlite3.SQLITE_DENY if is_control or is_local or is_position else sqlite3.SQLITE_OK


def code_of(error: Exception) -> int:
    """Errors without a code come from Python's own checks of the text, or from this program's."""
    return getattr(error, "sqlite_errorcode", sqlite3.SQLITE_ERROR) & 0xFF


class Database(paxos.StateMachine):
    def __init__(self, path: str) -> None:
        self.sqlite = sqlite3.connect(path, isolation_level=None, check_same_thread=False)
        self.sqlite.execute("CREATE TABLE IF NOT EXISTS position (at TEXT, record BLOB)")
        self.sqlite.text_factory = lambda text: text.decode(errors="surrogateescape")  # It may be no UTF-8.
        self.calendar = sqlite3.connect(":memory:", check_same_thread=False)
        self.refusal = ""
        # These belong to the open batch.
        self.statements: list[bytes] = []
        self.records: list[tuple[paxos.Position, bytes, bool]] = []
        # The authorizer does not see the functions in a column's default, so they are replaced instead.
        for (name,) in self.sqlite.execute(UNSTEADY).fetchall():
            self.sqlite.create_function(name, -1, functools.partial(self.refuse, name))
        for name in DATE_FUNCTIONS:
            self.sqlite.create_function(name, -1, functools.partial(self.date, name), deterministic=True)

    def refuse(self, name: str, *_: object) -> NoReturn:
        self.refusal = f"{name}() would differ between replicas; put the value into the statement"
        raise ValueError(self.refusal)

    def date(self, name: str, *arguments: object) -> Any:
        times = arguments[1:] if name == "strftime" else arguments
        words = [(one.decode() if isinstance(one, bytes) else str(one)).lower() for one in times]
        if not words or words[0].startswith("subsec") or {"now", "localtime", "utc"} & set(words):
            self.refuse(name)
        return self.calendar.execute(
            f"SELECT {name}({','.join('?' * len(arguments))})", arguments
        ).fetchone()[0]

    def snapshot(self) -> bytes:
        return self.sqlite.serialize()

    def restore(self, state: bytes) -> None:
        """The copy has its own position and records, so it is safe that backup() commits."""
        with contextlib.closing(sqlite3.connect(":memory:")) as copy:
            # These two bytes mark the WAL mode, in which SQLite cannot open a database in memory.
            copy.deserialize(state[:18] + b"\1\1" + state[20:])
            copy.backup(self.sqlite)

    def digest(self) -> bytes:
        """Hashes the rows, because the same rows may lie in other pages."""
        digest = hashlib.sha256()
        schema = "SELECT name, type = 'table' AND rootpage, sql FROM sqlite_schema WHERE name != 'position'"
        for name, has_rows, sql in sorted(self.sqlite.execute(schema), key=repr):
            digest.update(ascii(sql).encode())
            quoted = name.replace('"', '""')
            for row in self.sqlite.execute(f'SELECT * FROM "{quoted}" NOT INDEXED') if has_rows else ():
                digest.update(ascii(row).encode())
        return digest.digest()

    def position(self) -> paxos.Position | None:
        row = self.sqlite.execute("SELECT at FROM position ORDER BY rowid DESC").fetchone()
        return paxos.Position.parse(row[0]) if row else None

    def load_records(self) -> bytes:
        return b"".join(row[0] for row in self.sqlite.execute("SELECT record FROM position ORDER BY rowid"))

    def store_record(self, position: paxos.Position, record: bytes, replaces: bool) -> None:
        self.records.append((position, record, replaces))

    def on_batch_end(self) -> None:
        with self.sqlite:  # commits, or rolls back after an exception
            self.begin()
            for position, record, replaces in self.records:
                if replaces:
                    self.sqlite.execute("DELETE FROM position")
                self.sqlite.execute("INSERT INTO position VALUES (?, ?)", (str(position), record))
        self.statements, self.records = [], []

    def apply(self, command: paxos.Value) -> bytes:
        self.begin()
        self.sqlite.execute("SAVEPOINT statement")
        try:
            result: object = self.run(command.bytes)
            self.statements.append(command.bytes)
        except (sqlite3.Error, ValueError) as error:
            is_full = code_of(error) == sqlite3.SQLITE_FULL
            if not (code_of(error) in WRONG_STATEMENT or (is_full and self.exhausts_rowids(command.bytes))):
                self.sqlite.rollback()
                raise
            if self.sqlite.in_transaction:
                self.sqlite.execute("ROLLBACK TO statement")
            result, self.refusal = self.refusal or str(error), ""
        if self.sqlite.in_transaction:
            self.sqlite.execute("RELEASE statement")
        return json.dumps(result, default=bytes.hex).encode()

    def begin(self) -> None:
        if not self.sqlite.in_transaction:
            self.sqlite.execute("BEGIN IMMEDIATE")
            # A failed `INSERT OR ROLLBACK` has taken the earlier statements of its batch back, too.
            for statement in self.statements:
                self.run(statement)

    def run(self, statement: bytes) -> list[object]:
        """Refuses to leave the largest rowid in a table. That misses a statement that adds such a row,
        then another, and removes the first again."""
        writes: list[tuple[int, str]] = []

        def note_and_authorize(action: int, table: Any, column: Any, database: Any, trigger: Any) -> int:
            if action in (sqlite3.SQLITE_INSERT, sqlite3.SQLITE_UPDATE):
                writes.append((action, table))
            return authorize(action, table, column, database, trigger)

        self.sqlite.set_authorizer(note_and_authorize)
        try:
            cursor = self.sqlite.execute(statement.decode())
            rows = cursor.fetchall()
        finally:
            self.sqlite.set_authorizer(None)
        is_one_insert = len(writes) == cursor.rowcount == 1 and writes[0][0] == sqlite3.SQLITE_INSERT
        if is_one_insert and cursor.lastrowid != LARGEST_ROWID:  # This spares the usual statement a query.
            return rows
        if any(map(self.has_largest_rowid, {table for _, table in writes})):
            raise ValueError(f"the rowid {LARGEST_ROWID} is refused, because SQLite would draw the next ones")
        return rows

    def has_largest_rowid(self, table: str) -> bool:
        quoted = table.replace('"', '""')
        try:
            found = self.sqlite.execute(f'SELECT 1 FROM "{quoted}" WHERE _rowid_ = {LARGEST_ROWID}')
            return bool(found.fetchall())
        except sqlite3.Error as error:
            if code_of(error) != sqlite3.SQLITE_ERROR:
                raise
            return False  # It has no rowids, or the statement has dropped it.

    def exhausts_rowids(self, statement: bytes) -> bool:
        """AUTOINCREMENT reports its end like a full disk. A trial in memory tells the two apart."""
        self.sqlite.rollback()
        statements = [*self.statements, statement]
        schema = self.sqlite.execute("SELECT sql FROM sqlite_schema").fetchall()
        if "AUTOINCREMENT" not in repr([schema, statements]).upper():
            return False
        trial = Database(":memory:")
        with contextlib.closing(trial.sqlite), contextlib.closing(trial.calendar):
            self.sqlite.backup(trial.sqlite)
            trial.sqlite.executescript("PRAGMA temp_store = MEMORY; PRAGMA max_page_count = 2147483646")
            try:
                for one in statements:
                    trial.run(one)
            except (sqlite3.Error, ValueError) as error:
                return code_of(error) == sqlite3.SQLITE_FULL
        return False


if __name__ == "__main__":
    id, conf, *statements = sys.argv[1:]
    with paxos.Replica(conf, int(id), f"table-{id}", Database(f"table-{id}.db")) as database:
        for statement in statements:
            print(database.call(statement.encode(), request_id=paxos.request_id()).decode(), flush=True)
