"""docs/examples/table.py, and the recipe for SQLite in docs/program/bytes.md."""

import contextlib
import json
import re
import runpy
import signal
import sqlite3
import subprocess
import sys
from pathlib import Path

import paxos
import pytest
from machines import LONG, until

TABLE = Path(__file__).resolve().parents[2] / "docs/examples/table.py"


def table(id, *statements, pragma=None):
    """`pragma` runs on the example's connection, where it stands in for trouble on that host."""
    code = f"""if True:
        import runpy, sqlite3
        def connect(*arguments, connect=sqlite3.connect, **options):
            connection = connect(*arguments, timeout=0.05, **options)
            connection.execute({pragma or ""!r})
            return connection
        sqlite3.connect = connect
        runpy.run_path({str(TABLE)!r}, run_name="__main__")
    """
    command = [sys.executable, "-c", code, str(id), "paxos.conf", *statements]
    return subprocess.run(command, capture_output=True, text=True, timeout=LONG, check=False)


@pytest.mark.parametrize("key", ["", "AUTOINCREMENT"])
def test_a_locked_or_full_database_skips_no_statement(config, key):
    assert table(2, f"CREATE TABLE t (x, id INTEGER PRIMARY KEY {key})").returncode == 0
    assert table(3, "INSERT INTO t (x) VALUES (zeroblob(100000))").returncode == 0
    holder = sqlite3.connect("table-2.db")
    holder.execute("BEGIN IMMEDIATE")
    assert "database is locked" in table(2, "SELECT 1").stderr
    holder.close()
    assert "disk is full" in table(2, "SELECT 1", pragma="PRAGMA max_page_count = 5").stderr
    assert table(2, "SELECT length(x) FROM t").stdout == "[[100000]]\n"


def test_a_wrong_statement_gets_an_error_and_changes_nothing(config):
    wrong = ["nonsense", "COMMIT", "DROP TABLE position", "SELECT 1; SELECT 2", "SELECT random()", "SELECT ?"]
    wrong += ["INSERT OR ROLLBACK INTO t VALUES (2), (1)", "INSERT OR FAIL INTO t VALUES (2), (1)"]
    setup = "CREATE TABLE t (x UNIQUE)", "INSERT INTO t VALUES (1)"
    lines = table(2, *setup, *wrong, "SELECT x, x'ff' FROM t").stdout.splitlines()
    assert [line[0] for line in lines[2:-1]] == ['"'] * len(wrong)
    assert lines[-1] == '[[1, "ff"]]'


def test_a_statement_that_is_not_deterministic_is_refused(config):
    setup = "CREATE TABLE t (x, at DEFAULT CURRENT_TIMESTAMP)", "INSERT INTO t VALUES ('NOW', 1)"
    values = ["last_insert_rowid()", "total_changes()", "date()", "date(x)", "time(0, 'localtime')"]
    wrong = ["INSERT INTO t (x) VALUES (1)", *(f"SELECT {one} FROM t" for one in values)]
    right = "ALTER TABLE t RENAME TO u", "SELECT date('2000-02-28', '+1 day'), count(*) FROM u"
    lines = table(2, *setup, *wrong, "CREATE TEMP TABLE mine (x)", *right).stdout.splitlines()
    assert ["would differ between replicas" in line for line in lines[2:-3]] == [True] * len(wrong)
    assert lines[-3:] == ['"not authorized"', "[]", '[["2000-02-29", 1]]']


def test_a_new_replica_gets_a_snapshot_and_a_changed_row_is_noticed(config, monkeypatch):
    monkeypatch.setattr(sys, "argv", ["table.py", "2", "paxos.conf", "CREATE TABLE t AS SELECT 1 AS x"])
    database = runpy.run_path(str(TABLE), run_name="__main__")["Database"]
    first, second = database("table-2.db"), database("table-3.db")
    second.restore(first.snapshot())
    assert (second.position(), second.digest()) == (first.position(), first.digest())
    second.sqlite.execute("UPDATE t SET x = 2")
    older = paxos.Replica(config, 2, "table-2", first)
    with older, paxos.Replica(config, 3, "table-3", second) as wrong:
        assert older.call(b"SELECT x FROM t", LONG) == b"[[1]]"
        until(lambda: wrong.status().agreement is paxos.Agreement.DISPUTED)


@pytest.mark.parametrize("modes", [("WAL", "DELETE"), ("WAL", "WAL"), ("DELETE", "WAL")])
def test_a_snapshot_fits_each_journal_mode(tmp_path, modes):
    first, second = (runpy.run_path(str(TABLE))["Database"](tmp_path / name) for name in "ab")
    for database, mode in zip((first, second), modes, strict=True):
        database.sqlite.execute(f"PRAGMA journal_mode = {mode}")
    first.run(b"CREATE TABLE t AS SELECT 1 AS x")
    second.restore(first.snapshot())
    assert second.digest() == first.digest()
    assert second.sqlite.execute("PRAGMA journal_mode").fetchone() == (modes[1].lower(),)


@pytest.mark.parametrize("key", ["", "AUTOINCREMENT"])
def test_the_largest_rowid_is_refused_and_ends_no_replica(config, key):
    largest = 2**63 - 1
    right = [
        f"CREATE TABLE t (x INTEGER PRIMARY KEY {key})",
        "INSERT INTO t VALUES (NULL)",
        "CREATE TABLE keyed (x PRIMARY KEY) WITHOUT ROWID",
        f"INSERT INTO keyed VALUES ({largest})",
        "CREATE VIEW v AS SELECT x FROM t",
        "CREATE TRIGGER passes INSTEAD OF INSERT ON v BEGIN INSERT INTO t VALUES (new.x); END",
        "INSERT INTO v VALUES (2)",
    ]
    wrong = [f"INSERT INTO {name} VALUES ({largest})" for name in "tv"]
    wrong += [f"UPDATE t SET x = {largest} WHERE x = 1", f"INSERT INTO t VALUES ({largest}), (NULL)"]
    last = [f"INSERT INTO t VALUES ({largest - 1})", "INSERT INTO t VALUES (NULL)"]
    with paxos.Replica(config, 2, "table-2", runpy.run_path(str(TABLE))["Database"]("t.db")) as replica:
        replies = replica.call_many([one.encode() for one in (*right, *wrong, *last)], LONG)
    assert [reply == b"[]" for reply in replies] == [True] * len(right) + [False] * len(wrong) + [True, False]
    assert committed("t.db") == [1, 2, largest - 1]


def committed(path):
    """The rows of `t` that another connection sees."""
    with contextlib.closing(sqlite3.connect(path, timeout=LONG)) as sqlite:
        return [x for (x,) in sqlite.execute("SELECT x FROM t ORDER BY rowid")]


def test_a_wrong_statement_leaves_the_rest_of_its_batch(config):
    wrong = [b"INSERT OR %s INTO t VALUES (9), (0)" % how for how in (b"ROLLBACK", b"FAIL", b"ABORT")]
    wrong += [b"RELEASE statement", wrong[0]]
    statements = [one for x, bad in enumerate(wrong) for one in (b"INSERT INTO t VALUES (%d)" % x, bad)]
    with paxos.Replica(config, 2, "table-2", runpy.run_path(str(TABLE))["Database"]("t.db")) as replica:
        replica.call(b"CREATE TABLE t (x UNIQUE)", LONG)
        replies = replica.call_many(statements, LONG)
        assert [reply == b"[]" for reply in replies] == [True, False] * len(wrong)
        assert committed("t.db") == list(range(len(wrong)))


@pytest.mark.parametrize("statement", ["BEGIN", "INSERT INTO t", "INSERT INTO position", "COMMIT", "done"])
def test_a_kill_applies_no_statement_twice_and_loses_none(config, statement):
    """Each run dies just before such a statement, or right after a commit."""
    code = f"""if True:
        import os, runpy, sys, paxos
        left = int(sys.argv[1])
        def trace(sql):
            global left
            left -= sql.startswith({statement!r})
            if left == 0:
                os.kill(os.getpid(), 9)
        class Mortal(runpy.run_path({str(TABLE)!r})["Database"]):
            def on_batch_end(self):
                super().on_batch_end()
                trace("done")
        database = Mortal("table-2.db")
        database.sqlite.set_trace_callback(trace)
        with paxos.Replica("paxos.conf", 2, "table-2", database) as replica:
            for first in range(100 * int(sys.argv[1]), 10**6, 5):
                replica.call_many([b"INSERT INTO t VALUES (%d)" % (first + x) for x in range(5)], {LONG})
                print(*range(first, first + 5), flush=True)
    """
    assert table(2, "CREATE TABLE t (x)").returncode == 0
    answered = set()
    for count in "3", "8", "14":
        run = subprocess.run(
            [sys.executable, "-c", code, count], capture_output=True, timeout=LONG, check=False
        )
        assert run.returncode == -signal.SIGKILL, run.stderr
        answered |= {int(x) for x in run.stdout.split()}
        assert answered <= set(committed("table-2.db"))
    rows = json.loads(table(2, "SELECT x FROM t").stdout)
    with paxos.Learner(config, 9) as learner:
        log = []
        while b"SELECT" not in (value := learner.receive(LONG).bytes):
            log += [value] if value.startswith(b"INSERT") else []
    assert answered
    assert [b"INSERT INTO t VALUES (%d)" % x for (x,) in rows] == log


def test_text_that_is_no_utf_8_has_a_digest():
    database = runpy.run_path(str(TABLE))["Database"](":memory:")
    database.run(b"CREATE TABLE t AS SELECT cast(x'ff' AS TEXT) AS x")
    first = database.digest()
    database.run(b"UPDATE t SET x = cast(x'fe' AS TEXT)")
    assert database.digest() != first


@pytest.mark.parametrize("has_savepoint", [False, True])
@pytest.mark.parametrize("statement", ["INSERT", "UPDATE", "COMMIT"])
def test_the_recipe_of_the_manual_applies_each_command_once(config, statement, has_savepoint):
    """The first run dies just before this statement of its second command."""
    page = (TABLE.parents[1] / "program/bytes.md").read_text()
    recipe = re.search(r"^class Notes.*?(?=^```)", page, re.M | re.S)[0]
    if has_savepoint:
        guarded = r'\1self.db.execute("SAVEPOINT note")\n\g<0>\1self.db.execute("RELEASE note")\n'
        recipe, count = re.subn(r"^( +).*INSERT INTO.*\n", guarded, recipe, flags=re.M)
        assert count == 1
    code = f"""if True:
        import os, sqlite3, paxos
        exec({recipe!r})
        notes = Notes("notes.db")
        replica = paxos.Replica("paxos.conf", 2, "notes", notes)
        replica.call(b"first", {LONG})
        def trace(sql):
            if sql.startswith({statement!r}):
                os.kill(os.getpid(), 9)
        replica.read(lambda notes: notes.db.set_trace_callback(trace), {LONG})
        replica.call(b"second", {LONG})
    """
    run = subprocess.run([sys.executable, "-c", code], capture_output=True, timeout=LONG, check=False)
    assert run.returncode == -signal.SIGKILL, run.stderr
    exec(recipe, names := {"paxos": paxos, "sqlite3": sqlite3})
    with paxos.Replica(config, 2, "notes", names["Notes"]("notes.db")) as replica:
        rows = replica.read(lambda notes: notes.db.execute("SELECT text FROM notes").fetchall(), LONG)
    assert rows == [(b"first",), (b"second",)]


def test_on_batch_end_without_a_position_gets_a_warning_and_no_call(node, caplog):
    class Older(paxos.StateMachine):
        def apply(self, command):
            return b"done"

        def on_batch_end(self):
            raise AssertionError

    with node.replica(Older()) as replica:
        assert replica.call(b"x", LONG) == b"done"
    assert "will not call on_batch_end()" in caplog.text
