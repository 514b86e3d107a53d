"""Runs the checks of `./dev machine`, each in a new guest. scripts/dev_machine.sh makes the files that it is given."""

import argparse
import signal
import sys
import time
import traceback
from pathlib import Path

sys.path += [str(Path(__file__).resolve().parents[1] / folder) for folder in ("integration", "releases")]

from guides import compose, install, tarball, upgrade  # noqa: E402
from hosts import hosts  # noqa: E402
from power import power  # noqa: E402
from service import memory, service  # noqa: E402
from sockets import sockets  # noqa: E402

CHECKS = {check.__name__: check for check in (install, tarball, upgrade, hosts, service, memory, sockets, power, compose)}


def passes(name: str, options: argparse.Namespace) -> bool:
    began = time.monotonic()
    try:
        note = CHECKS[name](options)
    except Exception:
        print(f"FAIL {name}: see build/machine/{name}.log\n{traceback.format_exc()}", flush=True)
        return False
    print(f"ok   {name} ({time.monotonic() - began:.0f} s) {note}".rstrip(), flush=True)
    return True


def main() -> int:
    parser = argparse.ArgumentParser(prog="./dev machine")
    parser.add_argument("checks", nargs="*")
    parser.add_argument("--list", action="store_true")
    for name in ("package", "old-package", "tarball", "image", "compose"):
        parser.add_argument(f"--{name}", type=Path)
    options = parser.parse_args()
    signal.signal(signal.SIGTERM, lambda number, _: sys.exit(128 + number))  # removes the copy of the disk
    if options.list:
        print(*(f"{name:8} {check.__doc__}" for name, check in CHECKS.items()), sep="\n")
        return 0
    return 0 if all([passes(name, options) for name in options.checks]) else 1


if __name__ == "__main__":
    sys.exit(main())
