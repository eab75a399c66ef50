"""site_pages.py RUSTDOC DIR: the part of site.sh that writes the pages and links them with each other.

RUSTDOC holds the output of `cargo doc`. The book takes its order from docs/README.md.
"""

import ast
import importlib
import inspect
import os
import re
import shutil
import subprocess
import sys
import tempfile
from pathlib import Path
from types import ModuleType

import manual
from manual import DOCS, ROOT

PACKAGE = ROOT / "src/python/paxos"
PARTS = {"Manual": "index.html", "Python API": "python/paxos.html", "Rust API": "rust/paxos/index.html"}
# Matches a relative link, with its path and its text. The scripts of rustdoc escape the quotes.
RELATIVE_LINK = re.compile(r'(<a href=\\?"(?!https?:)([^"#?\\]+)[^>]*>(.*?)</a>)')

# Pages that the packages' manual lacks. Their own names would clash, or lie outside the book.
MORE_PAGES = {
    "docs/README.md": "contents.md",
    "docs/containers/README.md": "operate/containers.md",
    "docs/examples/kv/README.md": "program/kv.md",
    "docs/examples/shop/README.md": "program/shop.md",
    "paxos-tests/README.md": "internals/tests.md",
    "paxos-tests/runs.md": "start/runs.md",
    "paxos-tests/search/planted/README.md": "internals/planted.md",
    "src/bibliography.md": "internals/bibliography.md",
}

BOOK = """
[book]
title = "paxos"

[output.html]
input-404 = ""             # its links would work only at the root of a server
no-section-label = true
playground.runnable = false
print.enable = false
search.use-boolean-and = true
smart-punctuation = false  # it would make a dash of an option's two hyphens
"""


def summary(files: dict[Path, Path], source: Path) -> str:
    """The book's contents: the pages of docs/README.md under its headings, and then all others."""
    waiting = {file for file in files if file.suffix == ".md"}

    def entry(page: Path) -> str:
        waiting.remove(page)
        title = re.findall(r"(?m)^# (.*)", page.read_text(encoding="utf-8"))[0]
        return f"[{title}]({files[page].relative_to(source)})"

    lines = ["# Summary", entry(ROOT / "README.md"), entry(DOCS / "README.md")]
    for section in (DOCS / "README.md").read_text(encoding="utf-8").split("\n## ")[1:]:
        lines.append(f"# {section.splitlines()[0]}")
        pages = ((DOCS / path).resolve() for _, path, _ in manual.LINK.findall(section))
        lines += [f"- {entry(page)}" for page in pages if page in waiting]
    lines += ["# Appendix", *(f"- {entry(page)}" for page in sorted(waiting))]
    return "\n\n".join(lines) + "\n"


def write_book(site: Path) -> None:
    with tempfile.TemporaryDirectory() as book:
        source = Path(book, "src")
        files = manual.places(source, source)
        files |= {ROOT / file: source / place for file, place in MORE_PAGES.items()}
        files |= {licence: source / f"{licence.name}.txt" for licence in ROOT.glob("LICENSE-[AM]*")}
        files[ROOT / "README.md"] = source / "index.md"
        manual.copy(files)
        (source / "SUMMARY.md").write_text(summary(files, source), encoding="utf-8")
        Path(book, "book.toml").write_text(BOOK, encoding="utf-8")
        subprocess.run(["mdbook", "build", book, "--dest-dir", site], check=True)


def adopt_hidden_members(modules: list[ModuleType]) -> None:
    """Gives each public class what it inherits from private ones, because pdoc would leave that out."""
    items = (getattr(module, name) for module in modules for name in module.__all__)
    public = {item for item in items if isinstance(item, type)}
    for heir in public:
        hidden = {base for base in heir.__mro__ if base.__module__.startswith("paxos.")} - public
        for name in (name for base in hidden for name in vars(base) if not name.startswith("_")):
            setattr(heir, name, inspect.getattr_static(heir, name))
        if bases := vars(heir).get("__orig_bases__"):  # pdoc looks there before it looks at a generic class
            type.__setattr__(heir, "__orig_bases__", tuple(base for base in bases if base not in hidden))


def write_python_reference(folder: Path) -> None:
    import pdoc  # type: ignore[import-not-found,unused-ignore]

    # The extension module has no public name, so a stand-in saves its build.
    native = sys.modules["paxos._native"] = ModuleType("paxos._native")
    stub = (PACKAGE / "_native.pyi").read_text(encoding="utf-8")
    for name in re.findall(r"(?m)^(?:class|def) (\w+)", stub):
        setattr(native, name, type(name, (), {"__module__": native.__name__}))
    sys.path.insert(0, str(PACKAGE.parent))
    package = importlib.import_module("paxos")
    # The package claims its classes for its tracebacks. pdoc needs their real modules for their annotations.
    for statement in ast.parse((PACKAGE / "__init__.py").read_text(encoding="utf-8")).body:
        if isinstance(statement, ast.ImportFrom):
            for alias in statement.names:
                if isinstance(item := getattr(package, alias.name), type) and item.__module__ == "paxos":
                    item.__module__ = f"paxos.{statement.module}"

    modules = [f"paxos.{file.stem}" for file in sorted(PACKAGE.glob("[!_]*.py"))]
    adopt_hidden_members([package, *map(importlib.import_module, modules)])
    pdoc.render.configure(docformat="markdown", show_source=False)
    pdoc.pdoc("paxos", *modules, output_directory=folder)

    # pdoc names the private modules of base classes, and links inherited members that it does not show.
    for page in folder.rglob("*.html"):
        text = re.sub(r"paxos\._[a-z_.]+\.(?=[A-Z])", "", page.read_text(encoding="utf-8"))
        for element, anchor, name in re.findall(r'(<a href="#(\w+\.\w+)">([\w.()]+)</a>)', text):
            if f'id="{anchor}"' not in text:
                text = text.replace(element, name)
        page.write_text(text, encoding="utf-8")


def write_rust_reference(rustdoc: Path, folder: Path) -> None:
    """Copies the output of rustdoc, without the dead links that it writes for items of other crates."""
    shutil.copytree(rustdoc, folder, ignore=shutil.ignore_patterns(".*"))
    (folder / "index.html").write_text('<meta http-equiv="refresh" content="0; url=paxos/index.html">\n')
    for file in [*folder.glob("paxos/**/*.html"), *folder.glob("type.impl/**/*.js")]:
        text = file.read_text(encoding="utf-8")
        for script, path in re.findall(r'(<script src="([^"]*)"[^>]*></script>)', text):
            if not (file.parent / path).exists():
                text = text.replace(script, "")
        if not file.with_name("all.html").exists():
            text = text.replace('href="all.html"', 'href="../all.html"')
        base = file.parent if file.suffix == ".html" else folder
        for element, path, name in RELATIVE_LINK.findall(text):
            if not (base / path).exists():
                text = text.replace(element, name)
        file.write_text(text, encoding="utf-8")


def link(page: Path, site: Path, opening: str) -> None:
    """Puts links to all parts of the site after this opening tag, and links the chapters that it names."""
    top = Path(os.path.relpath(site, page.parent))

    def chapter(name: re.Match[str]) -> str:
        path = f"{name[1]}.html"
        return f'<a href="{top / path}">{name[0]}</a>' if (site / path).exists() else name[0]

    links = " · ".join(f'<a href="{top / path}">{name}</a>' for name, path in PARTS.items())
    bar = f'<p id="site-parts" style="text-align: right">{links}</p>'
    head, *rest = re.split(f"({opening})", page.read_text(encoding="utf-8"), maxsplit=1)
    if rest:  # a redirection has no such tag
        tag, body = rest
        body = re.sub(r"(?<![\w/])docs/([\w/-]+)\.md", chapter, body)
        page.write_text(head + tag + bar + body, encoding="utf-8")


def main() -> None:
    if len(sys.argv) != 3:
        sys.exit(__doc__)
    rustdoc, site = (Path(argument).resolve() for argument in sys.argv[1:])
    write_book(site)
    chapters = list(site.rglob("*.html"))
    write_python_reference(site / "python")
    write_rust_reference(rustdoc, site / "rust")
    for page in [*chapters, *site.glob("python/**/*.html")]:
        link(page, site, "<main[^>]*>")
    for page in site.glob("rust/**/*.html"):
        link(page, site, '<section id="main-content"[^>]*>')


if __name__ == "__main__":
    main()
