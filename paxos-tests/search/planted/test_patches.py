"""Patches survive edits nearby, and a stale one does not block the others."""

import os
import subprocess
import tempfile
import unittest
from pathlib import Path
from unittest import mock

from build import VARIABLE, OuterCopy, SimulatorCopy
from named_tests import read_tests
from patches import PatchSet, StaleError
from scenarios import parse


class Scenarios(unittest.TestCase):
    def test_a_scenario_runs_once_for_each_bug_that_it_names(self):
        text = "# (`intro`)\n\n# A (`a-1`), `keep`,\n# B (`b`).\nseed 4: x;\n    y\n\n# C.\nseed 1: z\n"
        self.assertEqual(list(parse(text)), [("a-1", "4", "x; y"), ("b", "4", "x; y")])


class Patches(unittest.TestCase):
    def setUp(self):
        directory = tempfile.TemporaryDirectory()
        self.addCleanup(directory.cleanup)
        self.root = Path(directory.name)
        self.patches = PatchSet(self.root, lambda bug, _: bug)

    def write(self, name, text):
        (self.root / name).parent.mkdir(parents=True, exist_ok=True)
        (self.root / name).write_text(text)

    def test_line_breaks_and_comments_do_not_matter(self):
        self.write("a.rs", "f(\n    a,\n    b, // why\n);")
        self.patches.add("one", "@@ a.rs\n-f(a, b);\n+f(a, b + 1);")
        self.assertEqual(self.patches.apply(), {"a.rs": "f(\n    a,\n    b + 1);"})

    def test_two_patches_share_a_line(self):
        self.write("a.rs", "f(a, b);")
        self.patches.add("one", "@@ a.rs\n-f(a, b);\n+f(x, b);")
        self.patches.add("two", "@@ a.rs\n-f(a, b);\n+f(a, y);")
        self.assertEqual(self.patches.apply(), {"a.rs": "f(x, y);"})

    def test_a_patch_with_one_bad_hunk_changes_nothing(self):
        self.write("a.rs", "f(a); f(b);")
        self.patches.add("one", "@@ a.rs\n-a\n+x")
        for old, reason in [("g", "0 matches"), ("f", "2 matches"), ("a", "same code as one")]:
            with self.assertRaisesRegex(StaleError, reason):
                self.patches.add("two", f"@@ a.rs\n-b\n+y\n@@ a.rs\n-{old}\n+z")
        self.assertEqual(self.patches.apply(), {"a.rs": "f(x); f(b);"})

    def test_the_environment_switches_a_bug_in_python(self):
        self.write("a.py", "def f(a):\n    a //= 2  # why\n    return a\n")
        self.write("outer/one.patch", "@@ a.py\n     a //= 2\n+    if BUG:\n+        a += 1\n     return")
        self.write("outer/broken.patch", "@@ a.py\n-return a\n+return a if BUG")
        copy, names = OuterCopy(self.root, self.root), {}
        self.assertRegex(copy.stale["broken"], "breaks the syntax")
        exec(copy.patches.apply()["a.py"], names)
        for bugs, result in ("", 4), ("none", 4), ("one", 5), ("other one", 5):
            with mock.patch.dict(os.environ, {VARIABLE: bugs}):
                self.assertEqual(names["f"](8), result)

    def test_a_patch_is_stale_unless_ci_runs_the_test_that_it_names(self):
        python = "class A:\n    pass\n\nclass B:\n    def test_b(self): ...\n\ndef test_c(): ..."
        self.write("test_x.py", python)
        self.write("long_x.py", python)
        self.write("x.rs", "#[test]\nfn quick() {}\n#[test]\n#[ignore]\nfn slow() {}\nfn helper() {}")
        self.write("a.rs", "f();")
        fitting = ["x.rs quick", "test_x.py B.test_b", "test_x.py test_c"]
        stale = ["x.rs slow", "x.rs helper", "gone.rs quick", "test_x.py A.test_b", "long_x.py test_c", ""]
        for test in fitting + stale:
            self.write("outer/bug.patch", f"Test: {test}\n\n@@ a.rs\n-f\n+g")
            copy = OuterCopy(self.root, self.root)
            tests = read_tests(copy, self.root / "outer")
            self.assertEqual(("bug" in tests, "bug" in copy.stale), (test in fitting, test in stale), test)

    def test_the_build_leaves_out_what_does_not_apply_or_compile(self):
        subprocess.run(["git", "init", "-q", self.root], check=True)
        self.write(".gitignore", "target")
        package = '[package]\nname = "a"\nedition = "2024"\n'
        self.write("Cargo.toml", package + '[lib]\npath = "wire/codec/lib.rs"\n[workspace]')
        self.write("wire/codec/lib.rs", "// µs\npub fn f() -> [bool; 3] { [1 < 2, 3 < 4, 5 < 6] }")
        hunk = "@@ wire/codec/lib.rs\n"
        self.write("switch.patch", hunk + "+extern crate self as wire; mod planted;\n pub fn f")
        self.write("bugs/good.patch", hunk + " 3 < 4\n+|| BUG")
        self.write("bugs/renamed.patch", hunk + " 1 < 2\n+|| BUG && gone()")
        self.write("bugs/retyped.patch", hunk + " 5 < 6\n+|| BUG && 7")
        self.write("bugs/removed.patch", hunk + " 7 < 8\n+|| BUG")
        copy = SimulatorCopy(self.root, self.root)
        copy.compile("check")
        self.assertEqual(copy.bugs, ["good"])
        self.assertEqual(sorted(copy.stale), ["removed", "renamed", "retyped"])
