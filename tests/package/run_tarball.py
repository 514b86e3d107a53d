"""Runs the tests of tarballs.py. `./dev package test-tarball` makes the tarballs, and installs what this needs.

usage: run_tarball.py DIRECTORY [WORD]...    only tests with a WORD in the name"""

import importlib
import os
import sys
import time
from pathlib import Path

sys.path.insert(0, str(Path(__file__).resolve().parents[1] / "integration"))
sys.path.append(str(Path(__file__).resolve().parents[1] / "conformance"))

from harness import TESTS, Options  # noqa: E402
from run import print_summary, run_one  # noqa: E402


def main():
    os.environ["LOCKSTEP_TARBALLS"] = os.path.abspath(sys.argv[1])
    importlib.import_module("tarballs")
    start = time.monotonic()
    results = [run_one(name, function, Options()) for name, function in TESTS
               if function.__module__ == "tarballs" and any(word in name for word in sys.argv[2:] or [""])]
    return print_summary(results, time.monotonic() - start)


if __name__ == "__main__":
    sys.exit(main())
