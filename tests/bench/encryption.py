"""Scenario "encryption": the CPU time of a backup into a directory, with and without a key file."""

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
COMMANDS = (("backup", "--quiet"), ("autobackup", "--once"))


def session(number: int) -> str:
    return json.dumps({"user": number, "token": random.randbytes(16).hex(), "roles": ["reader"], "locale": "en-US"})


def children_ms() -> float:
    usage = resource.getrusage(resource.RUSAGE_CHILDREN)
    return (usage.ru_utime + usage.ru_stime) * 1000


def measure(args: Any, node: Any, command: tuple[str, ...], keys: str) -> tuple[float, float]:
    """The CPU time in ms of the command, and of the command and the node."""
    node.call("INCR", "round")  # so that the node takes a new snapshot
    with tempfile.TemporaryDirectory(dir=args.dir) as directory:
        command_ms, node_us = children_ms(), cpu_us(node.process)
        subprocess.run([args.lockstep, *command, directory + "/backup", "--addr", f"{HOST}:{node.port}"], check=True,
                       env=dict(os.environ, LOCKSTEP_ENCRYPTION_KEY_FILE=keys, TMPDIR=directory), capture_output=True)
        command_ms = children_ms() - command_ms
        return command_ms, command_ms + (cpu_us(node.process) - node_us) / 1000


def compare(args: Any, node: Any, command: tuple[str, ...], keys: str) -> str:
    rounds = [[measure(args, node, command, file) for file in ("", keys)] for _ in range(args.rounds)]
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
        with tempfile.TemporaryDirectory(dir=args.dir) as directory, Cluster(1, directory, flags=args.flag) as cluster:
            node, keys = cluster.leader(), directory + "/keys"
            subprocess.run([args.lockstep, "key", "new", keys], check=True, capture_output=True)
            say(f"writing {count:,} {title}")
            with node.client() as client:
                for first in range(0, count, PIPELINE):
                    client.write_all([("SET", f"key:{i}", value_of(i)) for i in range(first, min(first + PIPELINE, count))])
            for command in COMMANDS:
                print(f"| {count:,} {title} | `{command[0]}` | {compare(args, node, command, keys)} |", flush=True)
    return 0
