"""try_site.py CHROMIUM DIR: opens the site in DIR from the disk, and tries its links and its search.

The browser can reach no host, so links to other sites are not followed.
"""

import json
import re
import sys
import tempfile
import time
from collections.abc import Iterator
from pathlib import Path
from typing import Any
from urllib.parse import unquote, urlsplit

import flow_page

TIMEOUT = 30  # seconds for a page or a search
HOMES = ["index.html", "python/paxos.html", "rust/paxos/index.html"]

# For each part: the key that opens its search, the field, and the links of the results.
BOOK = ("s", "#mdbook-searchbar", "#mdbook-searchresults a")
PDOC = ("", "input[type=search]", ".search-result > a")
RUSTDOC = ("s", ".search-input", ".search-results a")
# The page on which a search begins, its words, and what must be among its first ten results.
SEARCHES = [
    (BOOK, "index.html", "atomic broadcast", "start/concepts.html#values-and-their-order"),
    (BOOK, "index.html", "compaction", "start/concepts.html#values-and-their-order"),
    (BOOK, "index.html", "keep", "operate/operations.html#how-much-to-keep"),
    (BOOK, "index.html", "Remote", "program/http.html#submit-from-web-workers"),
    (BOOK, "start/roles.html", "DuplicateId", "reference/errors.html#kinds-of-failure"),
    (PDOC, "python/paxos.html", "Remote", "python/paxos/remote.html#Remote"),
    (PDOC, "python/paxos.html", "reload_keys", "python/paxos.html#Replica.reload_keys"),
    (RUSTDOC, "rust/paxos/index.html", "FailureKind", "rust/paxos/enum.FailureKind.html"),
]

CONTENTS = """({
  anchors: [...document.querySelectorAll('[id], a[name]')].map(element => element.id || element.name),
  links: [...document.querySelectorAll('a[href], link[href], [src]')].map(link => link.href || link.src),
  parts: [...document.querySelectorAll('#site-parts a')].map(link => link.href),
})"""


def split(url: str) -> tuple[Path, str]:
    """The file and the anchor. In Rust's sources, a range of lines stands for its first one."""
    parts = urlsplit(url)
    return Path(unquote(parts.path)), re.sub(r"^(\d+)-\d+$", r"\1", unquote(parts.fragment))


def wait_for(browser: Any, expression: str) -> Any:
    """The value of the expression as soon as it is true, or else None."""
    deadline = time.monotonic() + TIMEOUT
    while time.monotonic() < deadline:
        if value := browser.evaluate(expression):
            return value
        time.sleep(0.05)
    return None


def visit(browser: Any, page: Path) -> None:
    browser.evaluate("window.isFormerPage = true")
    browser.ask("Page.navigate", url=page.as_uri())
    is_loaded = "document.readyState === 'complete' && !document.querySelector('meta[http-equiv=refresh]')"
    if not wait_for(browser, f"!window.isFormerPage && {is_loaded}"):
        sys.exit(f"{page} does not load")


def broken_links(browser: Any, site: Path) -> Iterator[str]:
    """Visits every page that a reader can reach, so that the links which scripts make count too."""
    homes = [(site / home).as_uri() for home in HOMES]
    anchors: dict[Path, set[str]] = {}
    links = {(site / HOMES[0], ""): site}  # each with one page that has it
    while waiting := {file for file, _ in links if file.suffix == ".html" and file.is_file()} - set(anchors):
        for page in sorted(waiting):
            visit(browser, page)
            contents = browser.evaluate(CONTENTS)
            anchors[page] = {"", *map(unquote, contents["anchors"])}
            links |= {split(url): page for url in contents["links"] if url.startswith("file:")}
            if contents["parts"] != homes:
                yield f"{page} lacks the links to the other parts"
    for (file, anchor), page in links.items():
        if not (file.is_file() and file.is_relative_to(site)) or anchor not in anchors.get(file, {anchor}):
            yield f"{page} has a broken link to {file}#{anchor}"
    print(f"tried {len(links)} links on {len(anchors)} pages")


def failed_searches(browser: Any, site: Path) -> Iterator[str]:
    for (key, field, results), start, words, wanted in SEARCHES:
        visit(browser, site / start)
        if key:
            browser.press(key)
        element = f"document.querySelector('{field}')"
        wait_for(browser, f"{element}?.focus(), {element} === document.activeElement")
        browser.ask("Input.insertText", text=words)
        browser.press("End")  # mdBook searches when a key is released
        links = f"[...document.querySelectorAll('{results}')].slice(0, 10).map(link => link.href)"
        pattern = json.dumps(f"{site.as_uri()}/{wanted}")
        if wait_for(browser, f"{links}.some(link => link.replace(/[?][^#]*/, '') === {pattern})"):
            print(f"a search for {words!r} finds {wanted}")
        else:
            yield f"a search for {words!r} misses {wanted}, and finds {browser.evaluate(links)}"


def main() -> None:
    if len(sys.argv) != 3:
        sys.exit(__doc__)
    site = Path(sys.argv[2]).resolve()
    with tempfile.TemporaryDirectory(ignore_cleanup_errors=True) as home:
        browser: Any = flow_page.Browser(sys.argv[1], home)  # type: ignore[no-untyped-call]
        try:
            browser.attach()
            faults = [*failed_searches(browser, site), *broken_links(browser, site)]
        finally:
            browser.end()
    sys.exit("\n".join(faults) or None)


if __name__ == "__main__":
    main()
