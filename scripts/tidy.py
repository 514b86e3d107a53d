#!/usr/bin/env python3
"""Runs clang-tidy on the given C files, or on all. The release build must be configured.

usage: tidy.py [FILE...]

The static analyser takes seconds for each file, so clean results are cached in ~/.cache/lockstep/tidy. A file is checked
again when it, a header that it includes, its compiler options, clang-tidy or its configuration has changed.
"""

import hashlib
import json
import os
import shlex
import shutil
import subprocess
import sys
from collections import Counter
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

ROOT = Path(__file__).resolve().parent.parent
DATABASE = ROOT / "build/lint/compile_commands.json"
CACHE = Path(os.environ.get("LOCKSTEP_DEPS", Path.home() / ".cache/lockstep")) / "tidy"
# Each trades memory for about a seventh of the static analyser's time.
HUGE_PAGES = {"GLIBC_TUNABLES": "glibc.malloc.hugetlb=1"}
NO_RECYCLING = [f"--extra-arg={word}" for word in ("-Xclang", "-analyzer-config", "-Xclang", "graph-trim-interval=0")]
Command = dict[str, str]


def write_database() -> dict[Path, Command]:
    """Keeps one command for each file, if possible without planted bugs: clang-tidy would run all of them."""
    commands = json.loads((ROOT / "build/compile_commands.json").read_text(encoding="utf-8"))
    once: dict[Path, Command] = {}
    for command in sorted(commands, key=lambda command: "LOCKSTEP_PLANT" in command["command"]):
        once.setdefault(Path(command["file"]).resolve(), command)
    DATABASE.parent.mkdir(exist_ok=True)
    DATABASE.write_text(json.dumps(list(once.values()), indent=0), encoding="utf-8")
    return once


def inputs_of(source: Path, command: Command) -> list[Path]:
    """The files that the result depends on; none if the compiler can't tell."""
    words = shlex.split(command["command"])
    words[words.index("-o") + 1] = "-"
    rule = subprocess.run([*words, "-M"], cwd=command["directory"], capture_output=True, text=True, check=False)
    included = [Path(command["directory"], name) for name in shlex.split(rule.stdout.replace("\\\n", " "))[1:]]
    if rule.returncode != 0 or not included:
        return []
    settings = [folder / ".clang-tidy" for folder in source.parents]
    return [*included, *filter(Path.exists, settings), Path(__file__).resolve()]


def cache_entry(tool: str, command: Command, inputs: list[Path]) -> Path:
    """Its name does not depend on the place of the checkout, so that clones share results."""
    program = os.stat(tool)
    facts = [f"{program.st_size} {program.st_mtime_ns}", command["command"],
             *(f"{path} {hashlib.blake2b(path.read_bytes()).hexdigest()}" for path in inputs)]
    return CACHE / hashlib.sha256("\n".join(facts).replace(str(ROOT), "").encode()).hexdigest()


def check(tool: str, source: Path, command: Command) -> str:
    """Prints the findings. Returns "clean", "cached" or "failed"."""
    inputs = inputs_of(source, command) if command else []
    entry = cache_entry(tool, command, inputs) if inputs else None
    if entry and entry.exists():
        return "cached"
    done = subprocess.run([tool, "--quiet", *NO_RECYCLING, "-p", DATABASE.parent, source], capture_output=True, text=True,
                          env=os.environ | HUGE_PAGES, check=False)
    if done.returncode != 0:
        print(done.stdout or f"{source}: error: clang-tidy failed\n{done.stderr}", end="", flush=True)
        return "failed"
    if entry and entry == cache_entry(tool, command, inputs):  # nothing was edited meanwhile
        entry.touch()
    return "clean"


def main() -> int:
    tool = shutil.which("clang-tidy-22") or sys.exit("error: clang-tidy-22 is not installed: run ./dev deps lint")
    if not (ROOT / "build/compile_commands.json").exists():
        sys.exit("error: there is no build/compile_commands.json: run ./dev build")
    sources = [Path(name).resolve() for name in sys.argv[1:]] or [
        ROOT / name for name in subprocess.check_output(["git", "ls-files", "*.c"], cwd=ROOT, text=True).splitlines()]
    commands = write_database()
    CACHE.mkdir(parents=True, exist_ok=True)
    with ThreadPoolExecutor(len(os.sched_getaffinity(0))) as pool:
        results = Counter(pool.map(lambda source: check(tool, source, commands.get(source, {})), sources))
    print(f"clang-tidy: {results['clean']} clean, {results['cached']} clean and unchanged, {results['failed']} failed")
    return 1 if results["failed"] else 0


if __name__ == "__main__":
    sys.exit(main())
