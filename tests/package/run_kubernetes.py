"""Runs the tests of chart_*.py, operator_*.py and terraform_*.py. `./dev kubernetes` installs what this needs, and explains
the options."""

import argparse
import importlib
import os
import sys
import time
from pathlib import Path

HERE = Path(__file__).resolve().parent
sys.path.insert(0, str(HERE.parent / "integration"))
sys.path.append(str(HERE.parent / "releases"))

from harness import TESTS, Options  # noqa: E402
from images import OLD_VERSION  # noqa: E402
from run import print_summary, run_one  # noqa: E402


def main():
    parser = argparse.ArgumentParser(prog="./dev kubernetes", allow_abbrev=False)
    parser.add_argument("-k", action="append", metavar="PATTERN")
    parser.add_argument("--list", action="store_true")
    parser.add_argument("--programs", type=os.path.abspath, metavar="DIR")
    parser.add_argument("--old-programs", type=os.path.abspath, metavar="DIR")
    args = parser.parse_args()
    for directory in filter(None, (args.programs, args.old_programs)):
        if not all(Path(directory, name).is_file() for name in ("lockstepd", "lockstep")):
            parser.error(f"{directory} lacks lockstepd or lockstep")
    if args.programs:
        os.environ.update(LOCKSTEPD=args.programs + "/lockstepd", LOCKSTEP=args.programs + "/lockstep")
    modules = sorted(path.stem for part in ("chart", "operator", "terraform") for path in HERE.glob(part + "_*.py"))
    for module in modules:
        importlib.import_module(module)
    tests = [(name, function) for name, function in TESTS if function.__module__ in modules
             and any(word in f"/{function.__module__}.{name}" for word in args.k or [""])]
    if not tests:
        parser.error("no test matches; --list names all")
    if args.list:
        print("\n".join(f"/{function.__module__}.{name}" for name, function in tests))
        return 0
    old = args.old_programs or importlib.import_module("release").programs_of({}, OLD_VERSION)
    os.environ["LOCKSTEP_OLD_PROGRAMS"] = old
    start = time.monotonic()
    results = [run_one(name, function, Options()) for name, function in tests]
    return print_summary(results, time.monotonic() - start)


if __name__ == "__main__":
    sys.exit(main())
