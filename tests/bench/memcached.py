"""Scenario "memcached": Lockstep's Memcached port beside Memcached with one worker thread, in the text protocol.

The part "cpu" sends both the same requests in interleaved rounds; Lockstep has three nodes, and its leader gets them. The
part "memory" writes items into a new Memcached and into a new cluster of one node, for each kind of item."""

import json
import os
import socket
import statistics
from collections.abc import Callable, Sequence
from pathlib import Path
from typing import Any

import systems
from cluster import HOST, Process, free_ports
from compare import steady_rss
from meters import busy_share, cpu_us, json_of
from tiering import GETS, await_quiet_disk

KEYS, VALUE_BYTES, CONNECTIONS, BATCH, MEMORY_MB = 100000, 64, 50, 1000, 16384
LOADS = {"`get`": 1, "`get` of 100 keys": 100, "`set`": "set"}  # the last argument of gets.c
# Bytes of the value, flags, seconds to live.
ITEMS = [(64, 0, 0), (64, 0, 3600), (64, 1, 3600), (1000, 0, 3600), (1000, 1, 3600)]


class Lockstep(systems.Lockstep):
    def __init__(self, args: Any, nodes: int) -> None:
        flags = ["--election-timeout-ms", 3000, *args.flag]
        super().__init__(os.path.join(args.dir, "memcached-lockstep"), flags=flags, nodes=nodes)

    def start(self) -> None:
        self.ports = free_ports(len(self.cluster.nodes))
        for node, port in zip(self.cluster.nodes, self.ports):
            node.start(["--memcached-port", port])
        super().start()

    def server(self, follower: bool = False) -> tuple[int, Process]:
        node = self.cluster.followers()[0] if follower else self.cluster.leader()
        return self.ports[node.id - 1], node.process


def peer(args: Any) -> systems.Memcached:
    return systems.Memcached(os.path.join(args.dir, "memcached-peer"), MEMORY_MB)


def fill(system: Any, numbers: Sequence[int], value_bytes: int, flags: int = 0, seconds: int = 0) -> None:
    with socket.create_connection((HOST, system.server()[0]), 60) as connection, connection.makefile("rb") as lines:
        for first in range(0, len(numbers), BATCH):
            batch = [b"set key:%012d %d %d %d\r\n%s\r\n" % (number, flags, seconds, value_bytes, os.urandom(value_bytes))
                     for number in numbers[first:first + BATCH]]
            connection.sendall(b"".join(batch))
            if errors := {lines.readline() for _ in batch} - {b"STORED\r\n"}:
                raise RuntimeError(f"an item was not stored: {errors}")
    system.settle()


def cpu_per_request(args: Any, system: Any, load: int | str, seed: int) -> tuple[float, float]:
    """In µs: of the server that gets the requests, and of all servers."""
    reign, (port, server) = system.settle(), system.server()
    before = {process: cpu_us(process) for process in system.processes}
    result = json_of([GETS, "memcached", port, CONNECTIONS, args.time, 0, "uniform", KEYS, VALUE_BYTES, seed, load])
    if system.settle() != reign:
        raise RuntimeError("the leader changed during a run")
    used = {process: (cpu_us(process) - start) / result["requests"] for process, start in before.items()}
    return used[server], sum(used.values())


def cpu(args: Any) -> Any:
    rounds: dict[str, list[tuple[float, ...]]] = {title: [] for title in LOADS}
    with Lockstep(args, 3) as lockstep, peer(args) as memcached:
        for system in lockstep, memcached:
            fill(system, range(KEYS), VALUE_BYTES)
        await_quiet_disk(lockstep)
        for title, load in LOADS.items():  # the sets come last, so that their background work counts for no get
            for seed in range(args.rounds):
                order = (lockstep, memcached) if seed % 2 else (memcached, lockstep)
                used = {system: cpu_per_request(args, system, load, seed) for system in order}
                rounds[title].append((used[memcached][0], *used[lockstep]))
    print("\n| CPU time per request | leader ÷ Memcached | Memcached, µs | leader, µs | all three nodes, µs |")
    print("|---" * 5 + "|")
    for title, figures in rounds.items():
        ratios = [leader / theirs for theirs, leader, _ in figures]
        print(f"| {title} | {statistics.median(ratios):.2f} ({min(ratios):.2f}–{max(ratios):.2f}) | " +
              " | ".join(f"{statistics.median(column):.1f}" for column in zip(*figures)) + " |", flush=True)
    return rounds


def bytes_per_item(system: Any, count: int, item: tuple[int, int, int]) -> float:
    """Buffers, which any load fills, are filled before."""
    with system:
        fill(system, [0] * 40000, 1000)
        empty, = steady_rss([system])
        fill(system, range(count), *item)
        full, = steady_rss([system])
    return (full - empty) / count


def memory(args: Any) -> Any:
    rows = {}
    print("\n| value of an item | ÷ Memcached | Memcached, bytes | each node, bytes |\n" + "|---" * 4 + "|")
    for item in ITEMS:
        value_bytes, flags, seconds = item
        count = args.elements if value_bytes == VALUE_BYTES else args.elements // 4
        title = f"{value_bytes:,} bytes, flags {flags}, {'with a' if seconds else 'no'} TTL"
        theirs, ours = rows[title] = [bytes_per_item(system, count, item) for system in (peer(args), Lockstep(args, 1))]
        print(f"| {title} | {ours / theirs:.2f} | {theirs:,.0f} | {ours:,.0f} |", flush=True)
    return rows


def run(args: Any, say: Callable[[str], None]) -> int:
    parts = {"cpu": cpu, "memory": memory}
    if unknown := set(filter(None, args.parts.split(","))) - set(parts):
        raise RuntimeError(f"memcached has no part {min(unknown)}: choose from {', '.join(parts)}")
    say(f"other programs use {busy_share():.0%} of the CPU time")
    results = {name: part(args) for name, part in parts.items() if name in (args.parts or name).split(",")}
    if args.json:
        Path(args.json).write_text(json.dumps(results, indent=1), encoding="utf-8")
    return 0
