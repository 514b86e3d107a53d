#!/usr/bin/env python3
"""Prints which share of the lines has run, from the counters that gcov keeps below a directory.

usage: sim_coverage.py DIRECTORY [--lines]

With --lines, each file's row also names the lines that have not run.
"""

import json
import subprocess
import sys
from pathlib import Path

SERVER = "cmd/lockstepd/"
FOLDERS = ("executor/", "session/", "control/copies/")


def read_counts(directory: Path) -> dict[str, dict[int, int]]:
    """How often each line has run, by the name of the file below the server's folder."""
    notes = sorted(str(path) for path in directory.rglob("*.gcno"))
    output = subprocess.run(["gcov", "--json-format", "--stdout", *notes], capture_output=True, text=True, check=True)
    counts: dict[str, dict[int, int]] = {}
    for document in output.stdout.splitlines():
        for file in json.loads(document)["files"]:
            name = file["file"].partition(SERVER)[2]
            if name.startswith(FOLDERS) and Path(SERVER, name).exists():
                lines = counts.setdefault(name, {})
                for line in file["lines"]:
                    lines[line["line_number"]] = lines.get(line["line_number"], 0) + line["count"]
    return counts


def row(name: str, counts: list[int]) -> str:
    ran = sum(count > 0 for count in counts)
    return f"{name:42} {ran:5} of {len(counts):5} lines {100 * ran / max(len(counts), 1):6.1f} %"


def main() -> None:
    if len(sys.argv) < 2 or sys.argv[2:] not in ([], ["--lines"]):
        sys.exit(__doc__)
    counts = read_counts(Path(sys.argv[1]))
    for name, lines in sorted(counts.items()):
        missed = [str(number) for number, count in sorted(lines.items()) if count == 0]
        print(row(name, list(lines.values())), *(missed if "--lines" in sys.argv else []))
    for folders in (FOLDERS[:1], FOLDERS[1:], FOLDERS):
        among = [count for name, lines in counts.items() if name.startswith(folders) for count in lines.values()]
        print(row(" and ".join(folders), among))


if __name__ == "__main__":
    main()
