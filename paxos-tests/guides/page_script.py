"""page_script.py PAGE: prints the shell blocks of a page as a script.

An `sh` block appears as it is. Each command of a `console` block becomes `shows COMMAND PATTERN`, where
PATTERN is an extended regular expression for the output that the page shows. A `python` block whose first
line is `# NAME.py` is written to that file.
"""

import re
import shlex
import sys
from pathlib import Path


def pattern(output: str) -> str:
    """`…` matches any part of a line, or any lines if it stands alone."""
    lines = []
    for line in output.splitlines():
        literal = re.sub(r"[][\\.*+?^$(){}|]", r"\\\g<0>", line)
        lines.append(".*" if line == "…" else literal.replace("…", "[^\n]*"))
    return "\n".join(lines)


def one_line(text: str) -> str:
    """Quotes for Bash, so that a caller can add lines between the commands."""
    return shlex.quote(text).replace("\n", r"'$'\n''")


def main() -> None:
    page = Path(sys.argv[1]).read_text(encoding="utf-8")
    for kind, block in re.findall(r"(?ms)^```(sh|console|python)\n(.*?)^```$", page):
        if kind == "sh":
            print(block, end="")
        elif kind == "console":
            for exchange in re.split(r"(?m)^\$ ", block)[1:]:
                command, _, output = exchange.partition("\n")
                print("shows", one_line(command), one_line(pattern(output)))
        elif file := re.match(r"# (\w+\.py)\n", block):
            print(f"cat >{file[1]} <<'END'\n{block}END")


if __name__ == "__main__":
    main()
