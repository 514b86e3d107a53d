"""Selects checks and runs them in the order of the table: two at a time, of which at least one only computes."""

import argparse
import dataclasses
import os
import shutil
import signal
import sys
import time
from pathlib import Path

from . import results
from .inputs import Snapshot
from .job import Job
from .records import Records
from .results import Result
from .row import Check, lacking

LOGS = Path("build/check-logs")
POLL_S = 0.05


class Run:
    def __init__(self, records: Records, prints_logs: bool) -> None:
        self.records, self.prints_logs = records, prints_logs
        self.results: dict[str, Result] = {}
        self.waiting: list[Check] = []
        self.jobs: list[Job] = []
        self.signal = 0

    def plan(self, table: list[Check], selected: list[Check], again: bool) -> None:
        due = set()
        for check in selected:
            earlier = None if again else self.records.find(check)
            if lacking(check):
                self.results[check.name] = Result(notes=[f"skipped: needs {lacking(check)}"], remark="skipped")
            elif earlier and not earlier.failed:
                self.results[check.name] = dataclasses.replace(earlier, remark="in an earlier run")
            else:
                due |= {check.name, check.after}
        self.waiting = [check for check in table if check.name in due]
        self.results = {name: result for name, result in self.results.items() if name not in due}

    def start_next(self, computes: bool) -> None:
        running = [job.check for job in self.jobs]
        only_computing_is_left = all(check.computes for check in running + self.waiting)
        if sum(check.computes == computes for check in running) > only_computing_is_left:
            return
        for check in [check for check in self.waiting if check.computes == computes]:
            build = self.results.get(check.after) if check.after else Result()
            if build is None:
                continue
            self.waiting.remove(check)
            if build.failed:
                self.results[check.name] = Result(failed=1, reasons=[f"{check.after} has failed"], remark="not run")
                continue
            print(f"==> {time.strftime('%T')} {check.name}: {check.command}", flush=True)
            self.jobs.append(Job(check, LOGS / f"{check.name}.log"))
            return

    def finish(self, job: Job) -> None:
        check = job.check
        self.jobs.remove(job)
        output, status, seconds = job.close()
        result = self.results[check.name] = results.read(output, status, seconds)
        earlier = self.records.find(check)
        if result.failed:  # the next run overwrites the log itself
            result.reasons.append(f"log: {shutil.copy(job.log, LOGS / f'{check.name}.failed.log')}")
        elif earlier and earlier.failed:
            result.notes.append("retried: 1 x the whole check, which had failed on the same inputs")
        if changed := self.records.snapshot.changed(check.inputs):
            result.remark = f"not recorded: {changed[0]} has changed meanwhile"
        else:
            self.records.save(check, result)
        if self.prints_logs:
            print(f"--- the output of {check.name}\n{output}")
        print(f"<== {time.strftime('%T')} {check.name}: {' '.join(str(result).split())}", *result.reasons[-1:], flush=True)

    def note_signal(self, number: int, _frame: object) -> None:
        self.signal = number

    def run(self) -> None:
        for number in (signal.SIGINT, signal.SIGTERM):
            signal.signal(number, self.note_signal)
        while (self.waiting or self.jobs) and not self.signal:
            self.start_next(computes=False)
            self.start_next(computes=True)
            time.sleep(POLL_S)
            for job in [job for job in self.jobs if job.has_ended() and not self.signal]:
                self.finish(job)
        for job in self.jobs:
            job.interrupt()
        for job in self.jobs:  # whatever their exit status, they have not passed
            output, _, seconds = job.close()
            print(f"<== {job.check.name}: interrupted after {seconds} s", *output.splitlines()[-10:], sep="\n    ")


def select(table: list[Check], names: list[str]) -> list[Check]:
    """A name stands for the check with that name, or else for all whose names begin with it."""
    wanted = set()
    for name in names or [""]:
        found = [check for check in table if check.name == name] or [one for one in table if one.name.startswith(name)]
        if not found:
            sys.exit(f"error: no check's name begins with '{name}'; ./dev check --list names them")
        wanted |= set(found)
    return [check for check in table if check in wanted]


def print_list(checks: list[Check], records: Records) -> None:
    for check in checks:
        earlier = records.find(check)
        state = "skipped" if lacking(check) else "due" if not earlier else "failed" if earlier.failed else "passed"
        seconds = f"{earlier.seconds} s" if earlier else ""
        reason = f"  (needs {lacking(check)})" if lacking(check) else ""
        print(f"{check.name:28} {'gate' if check.gate else '':4} {state:7} {seconds:>6}  {check.command}{reason}")


def main(table: list[Check], root: Path) -> int:
    parser = argparse.ArgumentParser(prog="./dev check", add_help=False, allow_abbrev=False)
    for flag in ("--list", "--gate", "--again"):
        parser.add_argument(flag, action="store_true")
    parser.add_argument("--packages-s", type=int, default=0, help=argparse.SUPPRESS)  # what their installation took
    parser.add_argument("names", nargs="*", metavar="NAME")
    args = parser.parse_intermixed_args()
    began = time.monotonic() - args.packages_s
    os.chdir(root)
    if args.gate:
        table = [dataclasses.replace(check, needs=check.needs + check.gate_needs) for check in table]
    selected = select([check for check in table if check.gate or not args.gate], args.names)
    records = Records(Path(os.environ["DEPS_ROOT"], "checks"), Snapshot(root))
    if args.list:
        print_list(selected, records)
        return 0
    run = Run(records, prints_logs=args.gate)
    run.plan(table, selected, again=args.again or args.gate)
    print(f"==> {len(run.waiting)} checks to run; their logs are in {LOGS}/", flush=True)
    run.run()
    left = len(run.waiting) + len(run.jobs)
    ending = f"{time.monotonic() - began:.0f} s in all, {args.packages_s} s of them for packages"
    if left:
        ending += f"\ninterrupted with {left} checks left: ./dev check continues"
    results.print_summary({check.name: run.results[check.name] for check in table if check.name in run.results}, ending)
    return 1 if any(result.failed for result in run.results.values()) else 128 + run.signal if left else 0
