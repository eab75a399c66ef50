"""docs/examples/table.py."""

import sqlite3
import subprocess
import sys
from pathlib import Path

import pytest
from machines import LONG

pytestmark = pytest.mark.skipif(sys.version_info < (3, 11), reason="the example needs Python 3.11")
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
        runpy.run_path({str(TABLE)!r})
    """
    command = [sys.executable, "-c", code, str(id), "paxos.conf", *statements]
    return subprocess.run(command, capture_output=True, text=True, timeout=LONG, check=False)


def test_a_locked_or_full_database_skips_no_statement(config):
    assert table(2, "CREATE TABLE t (x)").returncode == 0
    assert table(3, "INSERT INTO t VALUES (zeroblob(100000))").returncode == 0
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
