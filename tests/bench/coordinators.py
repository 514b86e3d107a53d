"""What requests across shards cost the nodes of several builds, side by side. Each has eight shards of one node, and
the clients are spread over all nodes. Prints the medians of the rounds.

usage: python3 tests/bench/coordinators.py DIRECTORY_OF_PROGRAMS..."""

import contextlib
import json
import os
import statistics
import subprocess
import sys
from pathlib import Path

sys.path.insert(0, str(Path(__file__).resolve().parents[1] / "integration"))

from cluster import HOST, ROOT  # noqa: E402
from meters import cpu_us  # noqa: E402
from shards import ShardedCluster  # noqa: E402

SHARDS = 8
ROUNDS = 3
SECONDS = 2
MSET = "MSET {key} {value} {key} {value}"
LOADS = {  # command, connections, depth
    "MSET, 1 client": (MSET, 1, 1),
    "MSET, 64 clients": (MSET, 64, 1),
    "MSET, 64 x 16": (MSET, 64, 16),
    "MSET with a hot key, 64": ("MSET {key} {value} hot {value}", 64, 1),
    "MSET of 10 keys, 64": ("MSET" + " {key} {value}" * 10, 64, 1),
    "GET, 64": ("GET {key}", 64, 1),
    "MGET of 10 keys, 64": ("MGET" + " {key}" * 10, 64, 1),
}


def run(cluster: ShardedCluster, command: str, connections: int, depth: int) -> list[float]:
    addresses = ",".join(f"{HOST}:{node.port}" for node in reversed(cluster.nodes))
    before = [cpu_us(node.process) for node in cluster.nodes]
    result = json.loads(subprocess.run(
        [os.path.join(ROOT, "build", "lockstep"), "bench", "--addr", addresses, "--command", command, "--json",
         "--connections", str(connections), "--depth", str(depth), "--time", str(SECONDS), "--keys", "100k"],
        stdout=subprocess.PIPE, check=True).stdout)
    used = [(cpu_us(node.process) - start) / result["requests"] for node, start in zip(cluster.nodes, before)]
    latency = result["latency_us"]
    return [result["requests"] / SECONDS, latency["p50"] / 1000, latency["p99"] / 1000, max(used), sum(used)]


def main(directories: list[str]) -> None:
    with contextlib.ExitStack() as stack:
        clusters = {}
        for directory in directories:
            os.environ["LOCKSTEPD"] = os.path.join(directory, "lockstepd")
            clusters[directory] = stack.enter_context(ShardedCluster([1] * SHARDS))
        print(f"{'':26}{'per second':>12}{'p50 ms':>12}{'p99 ms':>12}{'busiest µs':>12}{'all µs':>12}")
        for name, load in LOADS.items():
            rounds = [[run(cluster, *load) for cluster in clusters.values()] for _ in range(ROUNDS)]
            for directory, runs in zip(clusters, zip(*rounds)):
                print(f"{name:26}" + "".join(f"{statistics.median(figure):12.2f}" for figure in zip(*runs)), directory)


if __name__ == "__main__":
    main(sys.argv[1:])
