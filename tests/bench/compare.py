"""Scenario "compare": Lockstep beside Valkey, Redis and etcd. This file measures; report.py presents the results.

In each round all systems start on empty data, and get each load one right after the other, in an order that rotates. The
speed of a virtual machine drifts within seconds, so the runs that a ratio compares must be close together."""

import collections
import concurrent.futures
import contextlib
import itertools
import os
import threading
import time
from collections.abc import Callable, Iterator
from functools import partial
from typing import Any, NamedTuple

import encrypted
import ledger
import report
import systems
import values
from cluster import HOST, Client, Node, RespError, lockstepd_path, wait_for
from meters import build_etcdbench, busy_share, cpu_us, json_of, load, machine, say

KEYS = 100000
ATTEMPTS = 3  # of a run during which the leader changes
PARTS = ("loads", "memory", "tls", "failover")
SET, HSET, ZINCRBY = "SET {key} {value}", "HSET hash {key} {value}", "ZINCRBY board 1 {key}"


class Load(NamedTuple):
    name: str
    commands: list[str]
    connections: int = 50
    depth: int = 16
    fill: str = SET  # is sent once for each key before the first load that needs it


GETS = [Load(report.GET, ["GET {key}"], depth=1), Load("GET, pipelined", ["GET {key}"])]
SETS = [Load("SET, one connection", [SET], 1, 1), Load(report.SET, [SET], depth=1), Load("SET, pipelined", [SET])]
TYPES = [Load("HGET", ["HGET hash {key}"], fill=HSET), Load("HSET", [HSET], fill=HSET),
         Load("ZINCRBY", [ZINCRBY], fill=ZINCRBY), Load("LPUSH, RPOP", ["LPUSH list {value}", "RPOP list"]),
         Load("XADD", ["XADD stream MAXLEN ~ 1000 * field {value}"]),
         Load("EVAL of SET and GET", ["EVAL redis.call('SET',KEYS[1],ARGV[1])return(redis.call('GET',KEYS[1])) "
                                      "1 {key} {value}"])]
TRANSFER = Load("LEDGER.TRANSFER", [ledger.RANDOM], fill="LEDGER.OPEN")
LOADS = GETS + SETS + TYPES + [TRANSFER]


def contenders(args: Any) -> dict[str, tuple[Callable[[str], systems.System], list[Load]]]:
    """By name: how to make the system in a directory, and its loads."""
    known = {
        "lockstep": (True, partial(systems.Lockstep, flags=args.flag), LOADS),
        "baseline": (args.baseline, partial(systems.Lockstep, binary=args.baseline, flags=args.flag), GETS + SETS),
        "valkey": (args.valkey, partial(systems.Redis, binary=args.valkey, durable=True), GETS + SETS + TYPES),
        "redis": (args.redis, partial(systems.Redis, binary=args.redis, durable=True), GETS + SETS + TYPES),
        "valkey-volatile": (args.valkey, partial(systems.Redis, binary=args.valkey), SETS),
        "valkey-replicated": (args.valkey, partial(systems.Redis, binary=args.valkey, durable=True, replicas=2), SETS),
        "etcd": (args.etcdbench, systems.Etcd, [each for each in SETS if each.depth == 1]),
    }
    return {name: (make, chosen) for name, (present, make, loads) in known.items()
            if present and (not args.systems or name in args.systems.split(","))
            and (chosen := [each for each in loads if args.only in each.name])}


def send(args: Any, system: Any, port: int, each: Load, seed: int) -> Any:
    seconds = args.time if each in GETS + SETS else args.time / 2
    if isinstance(system, systems.Etcd):
        return json_of([args.etcdbench, "-endpoints", system.endpoints, "-clients", each.connections, "-keys", KEYS,
                        "-time", seconds, "-warmup", seconds / 4])
    return load(args, f"{HOST}:{port}", "-c", each.connections, "-P", each.depth, "--time", seconds, "--seed", seed,
                "--keys", ledger.ACCOUNTS if each is TRANSFER else KEYS, *(["--wait", system.wait] if system.wait else []),
                *(word for command in each.commands for word in ("--command", command)))


def run_load(args: Any, system: Any, each: Load, follower: bool) -> dict[str, float]:
    """`cpu` is that of the process to which the clients connect, `cpu_all` that of all servers; in us per command."""
    for attempt in range(1, ATTEMPTS + 1):
        reign = system.settle()
        port, process = system.server(follower)
        before = {other: cpu_us(other) for other in system.processes}
        result = send(args, system, port, each, attempt)
        stable = system.settle() == reign
        spent = {other: cpu_us(other) - start for other, start in before.items()}
        if stable and result["requests"] and not result["errors"]:
            figures = {"rate": result["throughput"], "p50": result["latency_us"]["p50"], "p99": result["latency_us"]["p99"]}
            if not isinstance(system, systems.Etcd):  # its times include the warm-up, and its leader is not known
                figures.update(cpu=spent[process] / result["requests"], cpu_all=sum(spent.values()) / result["requests"])
            return {name: float(f"{value:.4g}") for name, value in figures.items()} | {"attempts": attempt}
        why = (result["first_error"] or "no reply arrived") if stable else "the leader has changed"
        say(f"{each.name}: attempt {attempt} of {ATTEMPTS} is void: {why}")
    raise RuntimeError(f"{each.name} could not be measured: {why}")


def fill(args: Any, system: Any, each: Load) -> None:
    if each is TRANSFER:
        ledger.open_accounts(system.cluster.leader())
    elif not isinstance(system, systems.Etcd):
        result = load(args, f"{HOST}:{system.server()[0]}", "-c", 4, "-P", 256, "--dist", "sequential", "--keys", KEYS,
                      "--requests", KEYS, "--command", each.fill)
        if result["errors"]:
            raise RuntimeError(f"filling for {each.name}: {result['first_error']}")
    system.settle()


def run_round(args: Any, chosen: dict[str, Any], number: int) -> Iterator[tuple[str, str, dict[str, float]]]:
    with contextlib.ExitStack() as stack:
        started = {name: stack.enter_context(make(os.path.join(args.dir, name))) for name, (make, _) in chosen.items()}
        filled = set()
        for each in LOADS:
            names = [name for name, (_, loads) in chosen.items() if each in loads]
            for name in names:
                if (name, each.fill) not in filled:
                    filled.add((name, each.fill))
                    fill(args, started[name], each)
            targets = names + [name + "-follower" for name in names
                               if isinstance(started[name], systems.Lockstep) and each in GETS + SETS]
            for i in range(len(targets)):
                target = targets[(i + number) % len(targets)]
                name = target.removesuffix("-follower")
                yield each.name, target, run_load(args, started[name], each, follower=name != target)


def measure_loads(args: Any) -> dict[str, dict[str, list[dict[str, float]]]]:
    """load -> system -> the figures of each round"""
    runs: Any = {each.name: collections.defaultdict(list) for each in LOADS}
    chosen = contenders(args)
    if not chosen:
        raise RuntimeError("--systems and --only leave nothing to measure: see ./dev bench --options")
    for number in range(args.rounds):
        for title, target, figures in run_round(args, chosen, number):
            runs[title][target].append(figures)
            say(f"round {number + 1} of {args.rounds}  {title:<20} {target:<18} {figures['rate']:9.0f}/s")
    return {title: by_system for title, by_system in runs.items() if by_system}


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


# --- All parts --------------------------------------------------------------------------------------------------------


def peers(args: Any) -> dict[str, str]:
    return {name: path for name, path in (("valkey", args.valkey), ("redis", args.redis)) if path}


def describe(args: Any) -> dict[str, Any]:
    programs = {"lockstep": lockstepd_path(), "baseline": args.baseline, "etcd": args.etcdbench and "etcd", **peers(args)}
    return {"machine": machine(args.dir),
            "versions": {name: ".".join(map(str, systems.version_of(path)[1])) for name, path in programs.items() if path},
            "settings": {"rounds": args.rounds, "seconds": args.time, "keys": KEYS, "elements": args.elements}}


def run(args: Any) -> int:
    parts = args.parts.split(",") if args.parts else PARTS
    if not set(parts) <= set(PARTS):
        raise RuntimeError(f"--parts takes a list of: {', '.join(PARTS)}")
    args.valkey = systems.find_peer("valkey", args.valkey, required=args.report)
    args.redis = systems.find_peer("redis", args.redis, required=args.report)
    args.etcdbench = build_etcdbench() if "loads" in parts and "etcd" in (args.systems or "etcd") else None
    data = describe(args)
    if data["machine"]["file_system"] in ("tmpfs", "ramfs"):
        raise RuntimeError(f"{args.dir} is in memory, where syncing costs nothing: choose a --dir on a disk")
    say(report.conditions(data))
    measures = {"loads": measure_loads, "memory": measure_memory, "failover": measure_failover,
                "tls": lambda args: encrypted.measure(args, peers(args))}
    kept = args.json or os.path.join(args.dir, "results.json")
    for part in parts:
        began = time.monotonic()
        data[part] = measures[part](args)
        say(f"{part}: measured in {time.monotonic() - began:.0f} s")
        report.save(data, kept)  # a later part may fail
    data["machine"]["busy"] = max(data["machine"]["busy"], round(busy_share(), 2))
    report.save(data, kept)
    print(report.text(data))
    if args.report:
        report.publish(data)
    return int(any(fault["wrong"] for faults in data.get("failover", {}).values() for fault in faults))
