"""Scenario "encryption": the CPU time of a backup into a directory, with and without a key file.

Snapshots are compressed first, so data that can't be compressed costs most. `backup` encrypts what it receives;
`autobackup` takes a pass of its own, and also decrypts the previous backup to replay the log on it.
"""

import json
import os
import random
import resource
import statistics
import subprocess
import tempfile
from typing import Any

from cluster import HOST, Cluster
from meters import cpu_us

PIPELINE = 1000
ONCE = ("autobackup", "--once")
# The last command of each row is measured.
ROWS = {"`backup`": [("backup", "--quiet")], "`autobackup`, first": [ONCE],
        "`autobackup`, later": [ONCE, (*ONCE, "--every", "10ms")]}


def session(number: int) -> str:
    return json.dumps({"user": number, "token": random.randbytes(16).hex(), "roles": ["reader"], "locale": "en-US"})


def children_ms() -> float:
    usage = resource.getrusage(resource.RUSAGE_CHILDREN)
    return (usage.ru_utime + usage.ru_stime) * 1000


def measure(args: Any, node: Any, commands: list[Any], keys: str) -> tuple[float, float]:
    """The CPU time in ms of the command, and of the command and the node."""
    with tempfile.TemporaryDirectory(dir=args.dir) as directory:
        for command in commands:
            node.call("INCR", "round")  # so that the node takes a new snapshot
            command_ms, node_us = children_ms(), cpu_us(node.process)
            subprocess.run([args.lockstep, *command, directory + "/backup", "--addr", f"{HOST}:{node.port}"], check=True,
                           env=dict(os.environ, LOCKSTEP_ENCRYPTION_KEY_FILE=keys, TMPDIR=directory), capture_output=True)
        command_ms = children_ms() - command_ms
        return command_ms, command_ms + (cpu_us(node.process) - node_us) / 1000


def compare(args: Any, node: Any, commands: list[Any], keys: str) -> str:
    rounds = [[measure(args, node, commands, file) for file in ("", keys)] for _ in range(args.rounds)]
    cells = []
    for scope in (0, 1):
        plain, encrypted = (statistics.median(pair[i][scope] for pair in rounds) for i in (0, 1))
        cells.append(f"{plain:.0f} → {encrypted:.0f} ({100 * (encrypted / plain - 1):+.0f} %)")
    return " | ".join(cells)


def run(args: Any, say: Any) -> int:
    random.seed(1)
    print("| values | command | the command alone, ms | with the node, ms |\n|---|---|---|---|")
    for title, count, value_of in (("JSON texts of 100 bytes", args.elements, session),
                                   ("random strings of 2 KB", args.elements // 10, lambda _: random.randbytes(2000))):
        rows = {row: commands for row, commands in ROWS.items() if args.only in f"{title} {row}"}
        if not rows:
            continue
        with tempfile.TemporaryDirectory(dir=args.dir) as directory, Cluster(1, directory, flags=args.flag) as cluster:
            node, keys = cluster.leader(), directory + "/keys"
            subprocess.run([args.lockstep, "key", "new", keys], check=True, capture_output=True)
            say(f"writing {count:,} {title}")
            with node.client() as client:
                for first in range(0, count, PIPELINE):
                    client.write_all([("SET", f"key:{i}", value_of(i)) for i in range(first, min(first + PIPELINE, count))])
            for row, commands in rows.items():
                print(f"| {count:,} {title} | {row} | {compare(args, node, commands, keys)} |", flush=True)
    return 0
