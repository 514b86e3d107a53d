"""The connections and packets of an idle follower and its leader. Their shard has three nodes, and each other shard one.

usage: python3 tests/bench/idle_links.py SHARDS..."""

import re
import subprocess
import sys
import time
from pathlib import Path

sys.path.insert(0, str(Path(__file__).resolve().parents[1] / "integration"))

from cluster import Node  # noqa: E402
from shards import ShardedCluster  # noqa: E402

IDLE_S = 25
MEASURED_S = 10


def segments_sent(node: Node) -> dict[tuple[str, str], int]:
    """For each TCP connection of the node, except those of clients."""
    lines = subprocess.run(["ss", "-tinpHO", "state", "established"], capture_output=True, text=True, check=True).stdout
    sent = {}
    for line in lines.splitlines():
        local, remote = line.split()[2:4]
        if "pid=%d," % node.process.pid in line and not local.endswith(":%d" % node.port):
            sent[local, remote] = sum(map(int, re.findall(r" segs_out:(\d+)", line)))
    return sent


def measure(n_shards: int) -> None:
    with ShardedCluster([1, 3] + [1] * (n_shards - 2)) as cluster:
        leader = cluster.shards[1].wait_leader()
        nodes = {"follower": next(node for node in cluster.shards[1].nodes if node is not leader), "leader": leader}
        time.sleep(IDLE_S)
        before = {role: segments_sent(node) for role, node in nodes.items()}
        time.sleep(MEASURED_S)
        for role, node in nodes.items():
            after = segments_sent(node)
            packets = sum(n - before[role].get(connection, 0) for connection, n in after.items())
            print("%d shards, %s: %d connections, %.0f packets sent per second"
                  % (n_shards, role, len(after), packets / MEASURED_S))


if __name__ == "__main__":
    for argument in sys.argv[1:]:
        measure(int(argument))
