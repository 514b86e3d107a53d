"""Reads a check's result from its log, and prints the summary of a run. scripts/steps.sh describes the lines of a log."""

import re
from dataclasses import dataclass, field

COUNTS = re.compile(r"^(\d+) passed, (\d+) failed$", re.M)
NOTE = re.compile(r"^(?:skipped: |retried: \d+ x ).*", re.M)
REASON = re.compile(r"^FAIL|^not ok|\*\*\*(Failed|Timeout|Exception)|:[FE]:|error:|Sanitizer|Assertion|FAILED"
                    r"|VIOLATION|NOT ALWAYS CAUGHT|^MISSED|replay: build/sim ")  # sim_planted replays what it has caught
REASON_LINES_MAX = 20


@dataclass
class Result:
    passed: int = 0
    failed: int = 0
    seconds: int = 0
    notes: list[str] = field(default_factory=list)  # skips and retries
    reasons: list[str] = field(default_factory=list)  # of a failure
    remark: str = ""

    def __str__(self) -> str:
        return f"{self.passed:5} passed, {self.failed:3} failed, {self.seconds:4} s  {self.remark}".rstrip()


def read(log: str, status: int, seconds: int) -> Result:
    counts = COUNTS.findall(log)
    passed, failed = map(int, counts[-1]) if counts else (int(status == 0), 0)
    if status != 0 or passed == 0:
        failed = max(failed, 1)
    lines = log.splitlines()
    found = [line for line in lines if REASON.search(line)] or [line for line in lines if "warning:" in line] or lines
    reasons = found[-REASON_LINES_MAX:] if failed else []
    return Result(passed, failed, seconds, list(dict.fromkeys(NOTE.findall(log))), [line[:300] for line in reasons])


def print_summary(results: dict[str, Result], ending: str) -> None:
    """What failed is said again at the end, where a long log is read first. The last line is "N passed, N failed"."""
    notes = sorted(f"{note} [{name}]" for name, result in results.items() for note in result.notes)
    retries = [int(note.split()[1]) for note in notes if note.startswith("retried: ")]
    print("", *notes, f"{len(notes) - len(retries)} skipped, {sum(retries)} retries\n", sep="\n")
    for name, result in results.items():
        print(f"  {name:28} {result}")
    if any(result.failed for result in results.values()):
        print("\nwhat failed:")
    for name, result in results.items():
        if result.failed:
            print(f"--- {name}", *result.reasons, sep="\n")
    print(ending)
    print(f"{sum(one.passed for one in results.values())} passed, {sum(one.failed for one in results.values())} failed")
