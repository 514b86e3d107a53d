"""Scenario "compressed": memory and CPU time with compress-strings, beside Valkey.

The values are the JSON and HTML files of 2 to 50 KB in the directories of --corpus; JSON loses its indentation. Memory is
the growth of used_memory_dataset, and of Valkey's used_memory. CPU time is the leader's, for 50 connections without
pipelining, and values that are the first 4 KB of those files."""

import itertools
import json
import os
import random
import re
import statistics
from collections.abc import Callable, Iterator
from pathlib import Path
from typing import Any

from cluster import HOST, Client
from meters import cpu_us, load
from values import Own, Peer, fill, find_peer

FILES = 1000
KEYS = 10000
READ_BYTES = 4000


def documents(directory: str) -> Iterator[bytes]:
    paths = sorted(path for path in Path(directory).rglob("*") if path.suffix in (".json", ".html") and path.is_file())
    random.Random(1).shuffle(paths)
    for path in paths:
        text = path.read_bytes()
        if path.suffix == ".json":
            try:
                text = json.dumps(json.loads(text), separators=(",", ":"), ensure_ascii=False).encode()
            except ValueError:
                continue
        if 2000 <= len(text) <= 50000:
            yield text


def store(server: Any, values: list[bytes]) -> None:
    fill(server.port, (("SET", f"key:{i:08d}", values[i % len(values)]) for i in range(KEYS)))


def info_number(server: Any, field: str) -> int:
    with Client(server.port) as client:
        return int(re.findall(rf"^{field}:(\d+)", client.call("INFO").decode(), re.MULTILINE)[0])


def bytes_per_key(server: Any, field: str, values: list[bytes]) -> float:
    before = info_number(server, field)
    store(server, values)
    return (info_number(server, field) - before) / KEYS


def get_us(args: Any, server: Any) -> float:
    before = cpu_us(server.process)
    result = load(args, f"{HOST}:{server.port}", "-c", 50, "--requests", 30000, "--keys", KEYS, "--key-size", 12,
                  "--command", "GET {key}")
    spent = cpu_us(server.process) - before
    if result["errors"] or info_number(server, "keyspace_misses"):
        raise RuntimeError("not every GET has found its value")
    return float(spent / result["requests"])


def measure(args: Any, values: list[bytes]) -> str:
    directory = os.path.join(args.dir, "compression")
    with Own(directory, 3) as own, Peer(find_peer(args), directory + "-peer") as peer:
        own.cluster.leader().call("CONFIG", "SET", "compress-strings", "yes")
        ours, theirs = bytes_per_key(own, "used_memory_dataset", values), bytes_per_key(peer, "used_memory", values)
        for server in own, peer:
            store(server, [value[:READ_BYTES] for value in values if len(value) >= READ_BYTES])
        own.cluster.wait_converged()
        ratios = sorted(get_us(args, own) / get_us(args, peer) for _ in range(args.rounds))
    return (f"{ours:.0f} bytes per key, Valkey {theirs:.0f}, ratio {ours / theirs:.2f}; "
            f"CPU time of GET {statistics.median(ratios):.2f} ({ratios[0]:.2f} to {ratios[-1]:.2f})")


def run(args: Any, say: Callable[[str], None]) -> int:
    if not args.corpus:
        raise RuntimeError("name a directory with JSON or HTML files: --corpus DIR")
    for directory in args.corpus:
        values = list(itertools.islice(documents(directory), FILES))
        if not any(len(value) >= READ_BYTES for value in values):
            raise RuntimeError(f"{directory} has no JSON or HTML file of 4 to 50 KB")
        say(f"{directory}: {len(values)} files, {statistics.mean(map(len, values)):.0f} bytes each: {measure(args, values)}")
    return 0
