"""Runs ruff, mypy, shellcheck, actionlint, gofmt and go vet on the files that scripts/lint_exempt.txt does not name.

lint.py calls it. mypy leaves out the tests. go vet compiles, which can take a minute, so it runs only if this file is run
as a program.
"""

import os
import re
import subprocess
import sys
from pathlib import Path

ROOT = Path(__file__).resolve().parent.parent
DEPS = Path(os.environ.get("LOCKSTEP_DEPS", Path.home() / ".cache/lockstep"))
RUFF, MYPY, ACTIONLINT = DEPS / "python-lint/bin/ruff", DEPS / "python-lint/bin/mypy", DEPS / "actionlint/actionlint"


def new_files() -> list[str]:
    listed = subprocess.run(["git", "ls-files", "-z", "--cached", "--others", "--exclude-standard"], cwd=ROOT,
                            capture_output=True, text=True, check=True).stdout.split("\0")
    exempt = (ROOT / "scripts/lint_exempt.txt").read_text(encoding="utf-8").splitlines()
    return sorted(path for path in set(listed) - set(exempt) if (ROOT / path).is_file())


def is_shell(path: str) -> bool:
    with open(ROOT / path, "rb") as file:
        return path.endswith(".sh") or re.match(rb"#!.*\b(ba)?sh\b", file.readline(100)) is not None


def run(command: list[str], paths: list[str], directory: Path = ROOT) -> bool:
    """Runs a tool on the paths, if there are any, and prints its findings. True if it exits with 0 and prints nothing."""
    if not paths:
        return True
    try:
        done = subprocess.run(command + paths, cwd=directory, stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True,
                              check=False)
    except FileNotFoundError:
        print(f"error: {command[0]} is not installed: run ./dev deps test lint")
        return False
    if done.returncode == 0 and (not done.stdout or command[0] == "go"):  # go reports its downloads
        return True
    for line in done.stdout.splitlines() or [f"exit code {done.returncode}"]:  # CI's summary repeats lines with "error:"
        print(f"error: {Path(command[0]).name}: {line}")
    return False


def quick_checks() -> bool:
    """True if all files are clean."""
    files = new_files()
    python = [path for path in files if path.endswith(".py")]
    shell = [path for path in files if is_shell(path)]
    sourced = [path for path in shell if not os.access(ROOT / path, os.X_OK)]  # by ./dev: these name no shell
    shellcheck = ["shellcheck", "--format=gcc", "--external-sources"]
    mypy = [str(MYPY), "--strict", "--follow-imports=silent", "--no-error-summary", "--cache-dir=build/lint/mypy"]
    return all([
        run([str(RUFF), "check", "--quiet", "--no-cache", "--output-format=concise"], python),
        run(mypy, [path for path in python if not path.startswith("tests/")]),
        run(shellcheck, [path for path in shell if path not in sourced]),
        run(shellcheck + ["--shell=bash"], sourced),
        run([str(ACTIONLINT), "-oneline"], [path for path in files if path.startswith(".github/workflows/")]),
        run(["gofmt", "-d"], [path for path in files if path.endswith(".go")]),
    ])


def go_vet() -> bool:
    """True if the packages with new files are clean. The operator takes long, and has a check of its own."""
    files = [path for path in new_files() if path.endswith(".go") and not path.startswith("deploy/operator/")]
    packages = sorted({(ROOT / path).parent for path in files})
    return all([run(["go", "vet"], ["."], package) for package in packages])


if __name__ == "__main__":
    sys.exit(0 if go_vet() else 1)
