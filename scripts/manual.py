"""manual.py DIR [FOLDER]: copies the README into DIR, and the manual into DIR or DIR/FOLDER.

The packages and the site use this copy. Its links follow the files, and a link to a file that the
copy lacks becomes that file's path in the source.
"""

import os
import re
import shutil
import sys
from pathlib import Path

ROOT = Path(__file__).resolve().parents[1]
DOCS = ROOT / "docs"
PATTERNS = ["*.md", "start/*", "program/*", "operate/*", "reference/*", "internals/*"]
LINK = re.compile(r"\[([^][]*)\]\(([^):#\s]+)(#[^)]*)?\)")


def places(top: Path, manual: Path) -> dict[Path, Path]:
    """The place of each copied file."""
    files = {file: manual / file.relative_to(DOCS) for pattern in PATTERNS for file in DOCS.glob(pattern)}
    files[ROOT / "README.md"] = top / "README.md"
    files[DOCS / "README.md"] = manual / "index.md"
    files[ROOT / "wire/codec/packets.md"] = manual / "reference/packets.md"
    files[ROOT / "wire/tool/json.md"] = manual / "reference/json.md"
    files[ROOT / "src/watch/json.md"] = manual / "reference/status-json.md"
    files[ROOT / "src/cli/doctor/json.md"] = manual / "reference/doctor-json.md"
    files[ROOT / "src/sim/check/exemptions.md"] = manual / "internals/exemptions.md"
    return files


def relinked(page: Path, files: dict[Path, Path]) -> str:
    """The text of a page, with links that work from its new place."""

    def relink(link: re.Match[str]) -> str:
        text, path, anchor = link.groups("")
        target = (page.parent / path).resolve()
        if target not in files:
            return f"{text} (`{target.relative_to(ROOT)}` in the source)"
        return f"[{text}]({os.path.relpath(files[target], files[page].parent)}{anchor})"

    return LINK.sub(relink, page.read_text(encoding="utf-8"))


def copy(files: dict[Path, Path]) -> None:
    """Writes each file to its place."""
    for file, place in files.items():
        place.parent.mkdir(parents=True, exist_ok=True)
        if file.suffix == ".md":
            place.write_text(relinked(file, files), encoding="utf-8")
        else:
            shutil.copyfile(file, place)


def main() -> None:
    if len(sys.argv) not in (2, 3):
        sys.exit(__doc__)
    copy(places(Path(sys.argv[1]), Path(*sys.argv[1:])))


if __name__ == "__main__":
    main()
