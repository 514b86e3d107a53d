"""What the table says about one check."""

import functools
import subprocess
from dataclasses import dataclass


@dataclass(frozen=True)
class Need:
    """Something that a machine may lack. Without it, a check is skipped."""

    what: str
    probe: str  # a shell command that succeeds if the machine has it


@dataclass(frozen=True)
class Check:
    name: str
    command: str  # for bash, in the root of the working tree
    inputs: tuple[str, ...]  # the files that can change its result: see inputs.select
    gate: bool = False  # .ci/run runs it, too
    gate_needs: tuple[Need, ...] = ()  # .ci/run skips it without these, too
    after: str = ""  # the build that it uses: an earlier check, which runs first even if it has passed before
    needs: tuple[Need, ...] = ()
    computes: bool = False  # it has no time limits, so it runs beside the other checks, at idle priority


@functools.cache
def is_met(need: Need) -> bool:
    return subprocess.run(["bash", "-c", need.probe], capture_output=True, check=False).returncode == 0


def lacking(check: Check) -> str:
    """What this machine lacks for the check; empty if nothing."""
    return " and ".join(need.what for need in check.needs if not is_met(need))
