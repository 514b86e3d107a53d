"""Scenario "disk-writes": bytes that a node writes to its disk per byte of values, beside the last release or --baseline.

One node has a dataset of 100 MB, which a client overwrites with values that can't be compressed. The sizes of the log are
an eighth of the defaults, so this stands for a dataset of 800 MB. The kernel counts the bytes, over whole cycles from the
end of one snapshot to the end of another. The exit code is 1 if this build writes more than 2.2 bytes per byte."""

import itertools
import os
import re
import shutil
import time
from collections.abc import Callable, Iterator
from pathlib import Path
from typing import Any, NamedTuple

from cluster import Cluster, Node, lockstepd_path
from instructions import last_release

ALLOWED = 2.2
KEYS, VALUE_BYTES, PIPELINE = 10000, 10000, 50
FLAGS = ["--wal-segment-size", "2mb", "--max-entry-size", "2mb", "--snapshot-log-size", "32mb", "--log-keep", "8mb"]
# A client that outruns `snapshot-rate` makes snapshots rarer, which would flatter the result.
BYTES_PER_S = 20e6
WARM_CYCLES, CYCLES = 4, 5


class Written(NamedTuple):
    values: int
    disk: int
    log: int
    snapshots: int


def cycles(node: Node) -> Iterator[Written]:
    """Writes for ever, and yields the totals whenever a snapshot of the whole dataset has ended."""
    taken, snapshots, began = 0, 0, time.monotonic()
    with node.client() as client:
        for first in itertools.count(0, PIPELINE):
            client.write_all([("SET", f"key:{(first + i) % KEYS}", os.urandom(VALUE_BYTES)) for i in range(PIPELINE)])
            values, info = (first + PIPELINE) * VALUE_BYTES, node.info()
            if int(info["snapshots_taken"]) > taken and int(info["snapshot_bytes"]) >= KEYS * VALUE_BYTES:
                taken, snapshots = int(info["snapshots_taken"]), snapshots + int(info["snapshot_bytes"])
                counters = Path(f"/proc/{node.process.pid}/io").read_text(encoding="ascii")
                disk = int(re.findall(r"^write_bytes: (\d+)", counters, re.MULTILINE)[0])
                yield Written(values, disk, int(info["wal_bytes"]), snapshots)
            time.sleep(max(0.0, began + values / BYTES_PER_S - time.monotonic()))


def measure(server: str, folder: Path) -> Written:
    shutil.rmtree(folder, ignore_errors=True)
    with Cluster(1, directory=str(folder), flags=FLAGS, binary=server) as cluster:
        first, *_, last = itertools.islice(cycles(cluster.nodes[0]), WARM_CYCLES - 1, WARM_CYCLES + CYCLES)
    written = Written(*(after - before for before, after in zip(first, last)))
    if written.disk < written.values:
        raise RuntimeError(f"the kernel does not count the writes to {folder}: name a real disk with --dir")
    return written


def run(args: Any, say: Callable[[str], None]) -> int:
    servers = {"before": os.path.abspath(args.baseline or last_release()), "now": os.path.abspath(lockstepd_path())}
    say(f"{'bytes per byte of values':<26}{'log':>7}{'snapshots':>11}{'other':>7}{'total':>7}")
    for name, server in servers.items():
        values, disk, log, snapshots = measure(server, Path(args.dir, f"disk-writes-{name}"))
        say(f"{name:<26}{log / values:7.2f}{snapshots / values:11.2f}{(disk - log - snapshots) / values:7.2f}"
            f"{disk / values:7.2f}")
    return 1 if disk > ALLOWED * values else 0
