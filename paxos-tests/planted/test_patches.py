"""Patches survive edits nearby, and a stale one does not block the others."""

import subprocess
import tempfile
import unittest
from pathlib import Path

from build import PatchedCopy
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
        self.patches = PatchSet(self.root)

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
        copy = PatchedCopy(self.root, self.root)
        copy.compile("check")
        self.assertEqual(copy.bugs, ["good"])
        self.assertEqual(sorted(copy.stale), ["removed", "renamed", "retyped"])
