"""Scenario "compare": Lockstep beside Valkey, Redis and etcd, in parts that can run separately. This file runs the parts,
and measures memory and failover; report.py presents the results."""

import collections
import concurrent.futures
import contextlib
import copy
import importlib.util
import itertools
import json
import os
import shutil
import sys
import tempfile
import threading
import time
from collections.abc import Callable
from typing import Any

import cloud
import cpu_profile
import documents
import expiry
import loads
import memory_limit
import merge_cost
import misses
import move
import neighbours
import report
import scaling
import sync_cost
import systems
import transactions
import values
from cluster import Client, Node, RespError, lockstepd_path, wait_for
from meters import busy_share, file_system, machine, say
from sync import sync_path

# --- Memory -----------------------------------------------------------------------------------------------------------

DATASETS = {"strings: keys of 16 bytes, values of 64": values.strings, "hashes of 10 fields": values.small_hashes,
            "sorted sets of 10 members": values.small_zsets, "lists of 100 elements": values.lists,
            "one sorted set": values.big_zset}


def write_to_all(clients: list[Client], commands: Any) -> None:
    commands = iter(commands)
    while batch := [Client.encode(*command) for command in itertools.islice(commands, values.BATCH)]:
        for client in clients:
            client.socket.sendall(b"".join(batch))
        for client in clients:
            for _ in batch:
                if isinstance(reply := client.read(), RespError):
                    raise RuntimeError(f"filling a server: {reply}")


def steady_rss(servers: list[systems.System]) -> list[int]:
    readings: list[list[int]] = []

    def is_steady() -> bool:
        readings.append([server.processes[0].rss_bytes() for server in servers])
        return len(readings) >= 3 and all(max(last) - min(last) < 65536 for last in zip(*readings[-3:]))

    wait_for(is_steady, 60, "the memory to be steady", interval=0.3)
    return readings[-1]


def measure_memory(args: Any) -> dict[str, dict[str, float]]:
    """dataset -> system -> bytes of RSS per element. Buffers, which any load fills, are filled before."""
    result = {}
    for title, dataset in DATASETS.items():
        with contextlib.ExitStack() as stack:
            place = os.path.join(args.dir, "memory-")
            servers = {"lockstep": stack.enter_context(systems.Lockstep(place + "lockstep", flags=args.flag, nodes=1))}
            servers |= {name: stack.enter_context(systems.Redis(place + name, path)) for name, path in peers(args).items()}
            clients = [stack.enter_context(Client(server.server()[0])) for server in servers.values()]
            write_to_all(clients, [("SET", "warm-up", "x" * 1000)] * 40000 + [("DEL", "warm-up")])
            empty = steady_rss(list(servers.values()))
            write_to_all(clients, dataset(args.elements))
            full = steady_rss(list(servers.values()))
        result[title] = {name: round((end - start) / args.elements, 1) for name, start, end in zip(servers, empty, full)}
        say(f"memory  {title}: {result[title]}")
    return result


# --- Failover ---------------------------------------------------------------------------------------------------------


class Counter:
    """A client that sends one INCR after the other, never retries, and checks every reply."""

    def __init__(self) -> None:
        self.stop = threading.Event()
        self.replies = 0

    def run(self, node: Node) -> dict[str, int]:
        pause, errors, wrong, uncertain = 0.0, 0, 0, 0
        with node.client() as client:
            value, last = client.call("INCR", "counter"), time.monotonic()
            while not self.stop.is_set():
                try:
                    reply = client.once("INCR", "counter")
                except RespError as error:
                    errors += 1
                    uncertain += error.code == "UNKNOWN"
                    continue
                now = time.monotonic()
                wrong += not value < reply <= value + 1 + uncertain
                value, uncertain, pause, last = reply, 0, max(pause, now - last), now
                self.replies += 1
        return {"pause_ms": round(pause * 1000), "errors": errors, "wrong": wrong}


def under_writes(node: Node, fault: Callable[[], Any]) -> dict[str, int]:
    counter = Counter()
    with concurrent.futures.ThreadPoolExecutor(1) as pool:
        running = pool.submit(counter.run, node)

        def wait_for_replies() -> None:
            goal = counter.replies + 50
            wait_for(lambda: counter.replies >= goal, what="replies", check=lambda: running.done() and running.result())

        try:
            wait_for_replies()
            fault()
            wait_for_replies()
        finally:
            counter.stop.set()
        return running.result()


def measure_failover(args: Any) -> dict[str, list[dict[str, int]]]:
    """fault -> what the client of a follower saw each time"""
    result = collections.defaultdict(list)
    with systems.Lockstep(os.path.join(args.dir, "lockstep"), flags=args.flag) as system:
        cluster = system.cluster

        def hand_over(leader: Node) -> None:
            leader.call("LOCKSTEP", "TRANSFER", cluster.followers()[1].id)
            cluster.wait_leader(other_than=leader)

        faults = {report.KILL: Node.kill, "the leader hangs (`SIGSTOP`)": Node.pause, "leadership is transferred": hand_over}
        for _ in range(args.faults):
            for title, fault in faults.items():
                leader, _ = system.settle()
                result[title].append(under_writes(cluster.followers()[0], lambda: fault(leader)))
                say(f"failover  {title}: {result[title][-1]}")
                if leader.process.paused:
                    leader.resume()
                cluster.start()
    return result


# --- Scenarios that are parts, too ------------------------------------------------------------------------------------


def figures_of(scenario: Any, args: Any, **options: str) -> Any:
    """What a scenario writes with --json. Its own tables count as progress."""
    with tempfile.NamedTemporaryFile(dir=args.dir) as file, contextlib.redirect_stdout(sys.stderr):
        own = copy.copy(args)
        own.parts, own.baseline, own.json = "", None, file.name
        vars(own).update(options)
        scenario.run(own, say)
        return json.load(file, parse_float=lambda text: float(f"{float(text):.4g}"))


def measure_memory_limit(args: Any) -> dict[str, Any]:
    return figures_of(memory_limit, args) | {"limit_mb": args.memory_mb}


def measure_expiry(args: Any) -> dict[str, Any]:
    cases = figures_of(expiry, args, parts=args.expiry_parts, systems=args.expiry_systems or args.systems)
    return {"keys": args.expiry_keys, "cases": cases}


def measure_search(args: Any) -> dict[str, Any]:
    """The log is in memory, since queries go on while a write waits for the disk."""
    import search_scale
    with tempfile.TemporaryDirectory(prefix="lockstep-bench-", dir=args.memory_dir) as directory, \
            systems.Lockstep(os.path.join(directory, "search"), flags=args.flag, nodes=1) as system, \
            system.cluster.leader().client() as client:
        return search_scale.measure_texts(system.cluster.leader(), client, args.elements)


# --- All parts --------------------------------------------------------------------------------------------------------


def peers(args: Any) -> dict[str, str]:
    return {name: path for name, path in (("valkey", args.valkey), ("redis", args.redis)) if path}


MAIN_PARTS = {"loads": loads.measure_loads, "sizes": loads.measure_sizes, "threads": loads.measure_threads,
              "tail": loads.measure_tail, "memory": measure_memory, "failover": measure_failover}
PARTS = MAIN_PARTS | {"profile": cpu_profile.measure, "memory-limit": measure_memory_limit, "expiry": measure_expiry,
                      "shards": scaling.measure, "move": move.measure, "merge": merge_cost.measure,
                      "sync": sync_cost.measure, "cloud": cloud.measure, "misses": misses.measure,
                      "transactions": transactions.measure, "json": documents.measure,
                      "search": measure_search, "neighbours": neighbours.measure}  # these take minutes


def conditions(args: Any, part: str) -> dict[str, Any]:
    programs = {"lockstep": lockstepd_path(), "lockstep-sync": sync_path() if part == "sync" else None,
                "etcd": shutil.which("etcd"), **peers(args)}
    return {"machine": machine(args.dir), "build": systems.build_of(lockstepd_path()),
            "versions": {name: ".".join(map(str, systems.version_of(path)[1])) for name, path in programs.items() if path},
            "settings": {"rounds": args.rounds, "seconds": args.time, "keys": loads.KEYS, "elements": args.elements}}


def run(args: Any) -> int:
    named = args.parts.split(",") if args.parts else PARTS if args.report else MAIN_PARTS
    parts = [part for name in named for part in (MAIN_PARTS if name == "main" else [name])]
    if args.report and not args.parts and not args.trace:
        parts.remove("misses")  # keeps the published results of the public traces
    if not set(parts) <= set(PARTS):
        raise RuntimeError(f"--parts takes a list of: main, {', '.join(PARTS)}")
    if "search" in parts and not all(map(importlib.util.find_spec, ("numpy", "tantivy"))):
        raise RuntimeError("the part search needs two Python packages: activate a virtual environment, and run "
                           "pip install numpy tantivy")
    if not set(parts) <= {"merge", "sync", "search"}:  # which measure no other server
        args.valkey = systems.find_peer("valkey", args.valkey, required=args.report)
    if not set(parts) <= {"merge", "sync", "search", "cloud", "misses", "transactions", "json", "neighbours"}:
        args.redis = systems.find_peer("redis", args.redis, required=args.report)
    if file_system(args.dir) in ("tmpfs", "ramfs"):
        raise RuntimeError(f"{args.dir} is in memory, where syncing costs nothing: choose a --dir on a disk")
    data: dict[str, Any] = {"conditions": {}}
    for part in parts:
        began, before = time.monotonic(), conditions(args, part)
        results = PARTS[part](args)
        if not results:
            continue
        before["machine"]["busy"] = max(before["machine"]["busy"], round(busy_share(), 2))
        data[part], data["conditions"][part] = results, before
        say(f"{part}: measured in {time.monotonic() - began:.0f} s")
        report.save(data, args.json or os.path.join(args.dir, "results.json"))  # a later part may fail
        if args.report:
            report.publish(data)
    if not data["conditions"]:
        raise RuntimeError("--systems and --only leave nothing to measure: see ./dev bench --options")
    print(report.text(data))
    return int(any(fault["wrong"] for faults in data.get("failover", {}).values() for fault in faults))
