#!/usr/bin/env python3
"""What the background work of a tiered node costs, at several sizes of its dataset.

    tests/bench/tiering_costs.py --dir /srv/ssd/bench 200 2000

For each size in MB, one new node with little memory and default options is filled with random values of 4,000 bytes.
Then it takes snapshots, restarts, and gets FLUSHALL. With --overwrites, a client first replaces random values, which shows
the steady state. The kernel counts the bytes. --dir needs eight times the largest size."""

import argparse
import contextlib
import os
import random
import re
import statistics
import sys
import threading
import time
from collections.abc import Iterator, Sequence
from pathlib import Path

sys.path.insert(0, str(Path(__file__).resolve().parents[1] / "integration"))
from cluster import Cluster, Node, wait_for  # noqa: E402

MB = 1_000_000
VALUE_BYTES, BATCH, SNAPSHOTS = 4000, 250, 3
TIMEOUT_S = 600

Figures = dict[str, float]


def io_bytes(node: Node, name: str) -> int:
    return int(re.findall(rf"^{name}: (\d+)", Path(f"/proc/{node.process.pid}/io").read_text(encoding="ascii"), re.M)[0])


def disk_bytes(directory: str) -> int:
    total = 0
    for path in Path(directory).rglob("*"):
        with contextlib.suppress(FileNotFoundError):
            total += path.stat().st_blocks * 512
    return total


@contextlib.contextmanager
def disk_samples(directory: str) -> Iterator[list[int]]:
    samples, done = [disk_bytes(directory)], threading.Event()

    def sample() -> None:
        while not done.wait(0.1):
            samples.append(disk_bytes(directory))

    thread = threading.Thread(target=sample)
    thread.start()
    try:
        yield samples
    finally:
        done.set()
        thread.join()


def await_quiet_disk(node: Node) -> None:
    totals = [-MB]

    def is_quiet() -> bool:
        totals.append(io_bytes(node, "write_bytes"))
        return totals[-1] - totals[-2] < MB

    wait_for(is_quiet, TIMEOUT_S, "the writes to the disk to end", interval=1, check=node.check_alive)


def write(node: Node, numbers: Sequence[int]) -> None:
    with node.client(TIMEOUT_S) as client:
        for first in range(0, len(numbers), BATCH):
            client.write_all([("SET", f"key:{n}", os.urandom(VALUE_BYTES)) for n in numbers[first:first + BATCH]])
    await_quiet_disk(node)


def snapshot_cpu_s(node: Node) -> float:
    with node.client(TIMEOUT_S) as client:
        client.call("INCR", "changes")
        before = node.process.cpu_seconds()
        client.call("LOCKSTEP", "SNAPSHOT", "TAKE")
        return float(node.process.cpu_seconds() - before)


def measure(args: argparse.Namespace, size: int) -> Figures:
    cluster = Cluster(1, directory=os.path.join(args.dir, f"tiering-costs-{os.getpid()}"))
    node, keys = cluster.nodes[0], range(size // VALUE_BYTES)
    figures: Figures = {}
    tier_dir, argv = os.path.join(cluster.dir, "tier"), node.argv
    tier = ["--tier-dir", tier_dir, "--tier-size", str(3 * size + 512 * MB)]
    limit = ["prlimit", f"--data={args.memory_mb << 20}"]
    node.argv = lambda flags=(): [*limit, *argv([*tier, *flags])]  # type: ignore[method-assign]
    with cluster:
        with disk_samples(cluster.dir) as samples:
            write(node, keys)
            figures["fill: bytes written per byte"] = io_bytes(node, "write_bytes") / size
            figures["  of these, to the scratch file"] = int(node.info()["tier_written_bytes"]) / size
            figures["fill: peak of the disk / values"] = max(samples) / size
            cpu_s = statistics.median(snapshot_cpu_s(node) for _ in range(args.snapshots))
            figures["snapshot: CPU time per GB, s"] = cpu_s * 1000 * MB / size
            figures["snapshot: peak of the disk / values"] = max(samples) / size
            if args.overwrites > 0:
                before = io_bytes(node, "write_bytes")
                write(node, random.choices(keys, k=args.overwrites * len(keys)))
                written = io_bytes(node, "write_bytes") - before
                figures["overwrite: bytes written per byte"] = written / (args.overwrites * size)
                figures["overwrite: peak of the disk / values"] = max(samples) / size
        node.stop(TIMEOUT_S)
        cluster.start(TIMEOUT_S)
        await_quiet_disk(node)
        figures["restart: bytes read per byte"] = io_bytes(node, "rchar") / size
        figures["restart: bytes written per byte"] = io_bytes(node, "write_bytes") / size
        figures["  of those, to the scratch file"] = int(node.info()["tier_written_bytes"]) / size
        node.call("FLUSHALL")
        time.sleep(2 + size / (100 * MB))  # the file gives back at most 128 MiB per second
        figures["FLUSHALL: scratch file, MB"] = disk_bytes(tier_dir) / MB
    return figures


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("sizes", nargs="*", type=int, default=[200, 2000], metavar="MB")
    parser.add_argument("--dir", required=True, help="a directory on a real disk")
    parser.add_argument("--memory-mb", type=int, default=256, help="the node's limit, as prlimit --data")
    parser.add_argument("--snapshots", type=int, default=SNAPSHOTS, help="report the median of so many snapshots")
    parser.add_argument("--overwrites", type=int, default=0, help="write so many times the dataset to random keys")
    args = parser.parse_args()
    columns = [measure(args, size * MB) for size in args.sizes]
    print(f"{'':40}" + "".join(f"{size:>7} MB" for size in args.sizes))
    for title in columns[0]:
        print(f"{title:40}" + "".join(f"{column[title]:10.2f}" for column in columns))


if __name__ == "__main__":
    main()
