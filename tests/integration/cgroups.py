"""Real memory cgroups for the nodes of a test: the system kills a node that passes its limit. They are children of the
test's own cgroup, and go with the test."""

import contextlib
import os
from collections.abc import Iterator
from pathlib import Path

from cluster import wait_for
from harness import Skip

MIB = 1 << 20


def own_cgroup() -> tuple[Path, str]:
    """Returns its directory, and the name of the file with the limit."""
    paths = dict(line.split(":", 2)[1:] for line in Path("/proc/self/cgroup").read_text().splitlines())
    if "memory" in paths:
        return Path("/sys/fs/cgroup/memory" + paths["memory"]), "memory.limit_in_bytes"
    return Path("/sys/fs/cgroup" + paths.get("", "")), "memory.max"


def cgroup_of(node_id: int, shard: str) -> Path:
    return own_cgroup()[0] / f"lockstep-test-{os.getpid()}-{shard}-{node_id}"


def resize(node_id: int, mib: int, shard: str = "first") -> None:
    with open(cgroup_of(node_id, shard) / own_cgroup()[1], "r+") as file:
        file.write(str(mib * MIB))


def is_removed(cgroup: Path) -> bool:
    with contextlib.suppress(OSError):
        cgroup.rmdir()
    return not cgroup.exists()


@contextlib.contextmanager
def memory_cgroups(mib: list[int], shard: str = "first") -> Iterator[str]:
    """Gives a wrapper for `limited` that puts each node under its limit, by the order of their ids."""
    cgroups = [cgroup_of(i + 1, shard) for i in range(len(mib))]
    try:
        try:
            for i, cgroup in enumerate(cgroups):
                cgroup.mkdir()
                resize(i + 1, mib[i], shard)
        except OSError as error:
            raise Skip(f"the system does not let this user make a memory cgroup ({error.strerror})") from error
        cases = "".join(f'*"/node-{i + 1} "*) echo $$ >"{cgroup}/cgroup.procs";; ' for i, cgroup in enumerate(cgroups))
        yield f'set -e; case " $* " in {cases}esac; exec'
    finally:
        for cgroup in cgroups:
            wait_for(lambda cgroup=cgroup: is_removed(cgroup), what=f"the processes of {cgroup} to end")
