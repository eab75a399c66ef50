"""The manual agrees with itself, with the workspace and with the programs."""

import os
import re
import subprocess
import sys
import tempfile
import unittest
from functools import cache
from pathlib import Path

ROOT = Path(__file__).resolve().parents[2]


def output(*command):
    return subprocess.check_output(command, cwd=ROOT, text=True)


def files(*patterns):
    names = output("git", "ls-files", "--cached", "--others", "--exclude-standard", *patterns)
    return [ROOT / name for name in names.splitlines() if (ROOT / name).exists()]


def prose(page):
    return re.sub(r"(?ms)^```.*?^```", "", page.read_text())


def links(page):
    """The file and the anchor of each relative link."""
    for target in re.findall(r"\]\(([^):\s]+)\)", prose(page)):
        path, _, anchor = target.partition("#")
        yield (page.parent / path).resolve() if path else page, anchor


def anchors(page):
    headings = re.findall(r"(?m)^#+ (.*)", prose(page))
    slugs = [re.sub(r"[^\w -]", "", heading.lower()).replace(" ", "-") for heading in headings]
    return slugs + re.findall(r'<a (?:id|name)="([^"]+)"', prose(page))


def broken_links(pages):
    return [
        f"{os.path.relpath(page, ROOT)}: {os.path.relpath(path, ROOT)}#{anchor}"
        for page in pages
        for path, anchor in links(page)
        if not path.exists() or (anchor and anchor not in anchors(path))
    ]


def program_path(program):
    path = os.environ.get(f"{program.upper()}_BIN", ROOT / "target/release" / program)
    if not Path(path).exists():
        raise unittest.SkipTest(f"{path} is missing")
    return path


@cache
def help_text(program, *commands):
    return output(program_path(program), *commands, "--help")


def subcommands(*words):
    groups = "".join(re.findall(r"(?ms)^Commands[\w ]*:\n(.*?\n)\n", help_text(*words)))
    return set(re.findall(r"(?m)^  ([a-z-]+)", groups)) - {"help"}


def command_lines(page):
    """The calls of `paxos` and `wire` in code spans and indented blocks, as lists of words."""
    calls = re.findall(r"(?m)(?:`|^ {4,}(?:.*[|&;] )?)((?:paxos|wire) [a-z][^`|&;#\"\n]*)", prose(page))
    return [call.split() for call in calls]


def pasted_lines(page):
    """The lines that a reader may paste into a shell, without here-documents and quoted text."""
    lines = re.findall(r"(?m)^ {4,}(\S.*)", prose(page))
    for kind, block in re.findall(r"(?ms)^```(sh|console)\n(.*?)^```$", page.read_text()):
        commands = block if kind == "sh" else "\n".join(re.findall(r"(?m)^\$ (.*)", block))
        lines += re.sub(r"(?ms)(<<'?(\w+)[^\n]*)\n.*?^\2$", r"\1", commands).splitlines()
    return [re.sub(r"'[^']*'|\"[^\"!]*\"", "''", line) for line in lines]


class Docs(unittest.TestCase):
    maxDiff = None

    def test_links_lead_to_files_and_headings(self):
        self.assertFalse(broken_links(files("*.md")))

    def test_links_also_work_in_the_manual_of_the_packages(self):
        with tempfile.TemporaryDirectory() as copy:
            output(sys.executable, "scripts/manual.py", copy)
            self.assertIn((Path(copy, "start/install.md").resolve(), ""), links(Path(copy, "index.md")))
            self.assertFalse(broken_links(Path(copy).rglob("*.md")))

    def test_pages_that_the_code_names_exist(self):
        sources = ["*.rs", "*.sh", "*.py", "*.h", "*.yaml", "*.toml", "*.[15]", "scripts"]
        broken = [
            f"{file.relative_to(ROOT)}: {page}"
            for file in files(*sources, ":!paxos-tests/compat/fixtures")
            for page in re.findall(r"(?:docs|doc/paxos)/([\w/-]+\.md)", file.read_text())
            if not (ROOT / "docs" / page).exists()
        ]
        self.assertFalse(broken)

    def test_the_index_lists_every_page(self):
        index = ROOT / "docs/README.md"
        self.assertFalse(set(files("docs/*.md")) - {index} - {path for path, _ in links(index)})

    def test_the_first_pages_can_be_pasted_into_zsh(self):
        # At its prompt zsh knows no comments, `jobs -p` prints whole lines, and `?` in a URL must match
        # a file. It also takes the `!` of `($!)` and `"$!"` for a reference to its history.
        wrong = [
            f"{page.relative_to(ROOT)}: {line}"
            for page in files("README.md", "docs/start/*.md")
            for line in pasted_lines(page)
            if re.search(r'(^|\s)#|jobs -p|\w\?\w|\$![)"]', line)
        ]
        self.assertFalse(wrong)

    def test_the_dependency_picture_matches_cargo_tree(self):
        page = (ROOT / "docs/internals/architecture.md").read_text()
        rows = re.findall(r"(?m)^    ([\w-]+) +──► (.*)", page)
        drawn = {(crate, used) for crate, all_used in rows for used in all_used.split(", ")}
        options = ["--workspace", "--edges=normal", "--depth=1", "--prefix=depth", "--no-dedupe"]
        real = set()
        for depth, name in re.findall(r"(?m)^(\d)(\S+) \S+ \(/", output("cargo", "tree", *options)):
            if depth == "0":
                crate = name
            else:
                real.add((crate, name))
        self.assertTrue(real)
        self.assertEqual(drawn, real)

    def test_the_readme_shows_the_example_that_is_run(self):
        code = (ROOT / "docs/examples/readme.rs").read_text().partition("\n\n")[2]
        self.assertIn(f"```rust\n{code}```", (ROOT / "README.md").read_text())

    def test_both_crates_show_the_example_that_is_run(self):
        tested, copy = (
            (ROOT / name).read_text().split("```")[1] for name in ("src/api/lib.rs", "src/lib.rs")
        )
        self.assertEqual(tested.replace("//! # use paxos_broadcast as paxos;\n", ""), copy)

    def test_the_python_guide_shows_its_example_as_it_is(self):
        code = (ROOT / "docs/examples/counter.py").read_text()
        self.assertIn(f"```python\n{code}```", (ROOT / "docs/program/python.md").read_text())

    def test_the_tutorial_quotes_the_example_that_it_runs(self):
        quotes = re.findall(r"(?ms)^```python\n(.*?)^```", (ROOT / "docs/start/tutorial.md").read_text())
        self.assertTrue(quotes)
        for quote in quotes:
            self.assertIn(quote, (ROOT / "docs/examples/counter.py").read_text())

    def test_the_scenario_of_the_manual_succeeds(self):
        page = (ROOT / "docs/internals/simulator.md").read_text().replace("\\\n", "")
        [(seed, script)] = re.findall(r'paxos sim --seed (\d+) --script "([^"]+)"', page)
        output(program_path("paxos"), "-q", "sim", "--seed", seed, "--script", script)

    def test_the_reference_lists_every_command(self):
        listed = {words[1] for words in command_lines(ROOT / "docs/reference/commands.md")}
        self.assertFalse((subcommands("paxos") | subcommands("wire")) - listed)

    def test_documented_commands_and_options_exist(self):
        unknown = []
        # search/planted/ describes a patched build.
        for page in files("*.md", ":!paxos-tests/search/planted/README.md"):
            for words in command_lines(page):
                depth = 1
                while depth < len(words) and words[depth] in subcommands(*words[:depth]):
                    depth += 1
                known = re.findall(r"--[a-z-]+", help_text(*words[:depth]))
                if depth == 1 or set(re.findall(r"--[a-z-]+", " ".join(words))) - set(known):
                    unknown.append(f"{page.relative_to(ROOT)}: {' '.join(words)}")
        self.assertFalse(unknown)
