"""The parts "loads", "sizes", "threads" and "tail" of the comparison: equal loads on several systems, in interleaved rounds.

In each round all systems start on empty data, and get each load one right after the other, in an order that rotates. The
speed of a virtual machine drifts within seconds, so the runs that a ratio compares must be close together."""

import collections
import contextlib
import os
import tempfile
from collections.abc import Callable, Iterator
from functools import partial
from typing import Any, NamedTuple

import ledger
import report
import systems
from cluster import HOST, ROOT
from meters import build_etcdbench, cpu_us, file_system, json_of, load, main_thread_us, say

KEYS = 100000
ATTEMPTS = 3  # of a run during which the leader changes
FLOOR = os.path.join(ROOT, "build", "tests", "bench", "floor")
SET, HSET, ZINCRBY = "SET {key} {value}", "HSET hash {key} {value}", "ZINCRBY board 1 {key}"


class Load(NamedTuple):
    name: str
    commands: list[str]
    connections: int = 50
    depth: int = 16
    fill: str = SET  # is sent once for each key before the first load that needs it
    size: int = 64  # of {value}
    keys: int = KEYS
    distribution: str = "uniform"


class Contender(NamedTuple):
    make: Callable[[str], systems.System]  # in a directory
    loads: list[Load]
    forwarded: list[Load] = []  # those that are also sent to a follower, under the name NAME-follower
    warms_up: bool = False  # each run follows one that does not count, in which idle I/O threads take up their work


Results = dict[str, dict[str, list[dict[str, float]]]]  # load -> system -> the figures of each round

PLAIN_GET, PLAIN_SET = Load(report.GET, ["GET {key}"], depth=1), Load(report.SET, [SET], depth=1)
MANY_GET, MANY_SET = (each._replace(name=each.name + ", 500 connections", connections=500)
                      for each in (PLAIN_GET, PLAIN_SET))
SETS = [Load("SET, one connection", [SET], 1, 1), PLAIN_SET, Load("SET, pipelined", [SET])]
STRINGS = [PLAIN_GET, Load("GET, pipelined", ["GET {key}"]), *SETS]
TYPES = [Load("HGET", ["HGET hash {key}"], fill=HSET), Load("HSET", [HSET], fill=HSET),
         Load("ZINCRBY", [ZINCRBY], fill=ZINCRBY), Load("RPUSH, LPOP", ["RPUSH list {value}", "LPOP list"]),
         Load("XADD", ["XADD stream MAXLEN ~ 1000 * field {value}"]),
         Load("EVAL of SET and GET", ["EVAL redis.call('SET',KEYS[1],ARGV[1])return(redis.call('GET',KEYS[1])) "
                                      "1 {key} {value}"])]
TRANSFER = Load("LEDGER.TRANSFER", [ledger.RANDOM], fill="LEDGER.OPEN", keys=ledger.ACCOUNTS)
LOADS = [*STRINGS, *TYPES, TRANSFER]
SIZES = [Load(f"{command.split()[0]} of {kilobytes} KB" + ", pipelined" * (depth > 1), [command], depth=depth,
              size=kilobytes * 1000, keys=16000 // kilobytes)
         for kilobytes, depth in ((1, 16), (16, 1), (100, 1)) for command in ("GET {key}", SET)]
# The large values alone are more than twice the limit, so the cache is full from the start.
CACHE_FLAGS = ["--maxmemory", "64mb", "--maxmemory-policy", "allkeys-lru"]
CACHE = Load("cache mix", [*["GET s{key}"] * 8, f"SET s{{key}} {'s' * 100} EX 1", *["GET m{key}"] * 3,
                           f"SET m{{key}} {'m' * 1000} EX 60", *["GET {key}"] * 2, SET + " EX 600"],
             depth=1, fill=SET + " EX 600", size=16000, keys=10000, distribution="zipf")
ALL_LOADS = [*LOADS, MANY_GET, MANY_SET, *SIZES, CACHE]


# --- One run ----------------------------------------------------------------------------------------------------------


def send(args: Any, system: Any, port: int, each: Load, seed: int, connected: Callable[[], Any]) -> Any:
    seconds = args.time / 2 if each in (*TYPES, TRANSFER) else args.time
    if isinstance(system, systems.Etcd):
        return json_of([args.etcdbench, "-endpoints", system.endpoints, "-clients", each.connections, "-keys", KEYS,
                        "-time", seconds, "-warmup", seconds / 4])
    return load(args, f"{HOST}:{port}", "-c", each.connections, "-P", each.depth, "--time", seconds, "--seed", seed,
                "--keys", each.keys, "--size", each.size, "--dist", each.distribution,
                *(["--wait", system.wait] if system.wait else []),
                *(word for command in each.commands for word in ("--command", command)),
                env=system.client_environment(), connected=connected)


def cpu_times(system: Any, process: Any) -> dict[str, float]:
    """In us: of the process to which the clients connect, of its main thread, and of all servers."""
    return {"cpu": cpu_us(process), "cpu_main": main_thread_us(process), "cpu_all": sum(map(cpu_us, system.processes))}


def run_load(args: Any, system: Any, each: Load, follower: bool) -> dict[str, float]:
    """CPU times are per command, and without the handshakes."""
    for attempt in range(1, ATTEMPTS + 1):
        reign = system.settle()
        port, process = system.server(follower)
        before: dict[str, float] = {}  # stays empty for etcd, whose leader is not known
        result = send(args, system, port, each, attempt, lambda: before.update(cpu_times(system, process)))
        stable = system.settle() == reign
        after = cpu_times(system, process)
        if stable and result["requests"] and not result["errors"]:
            figures = {"rate": result["throughput"], "p50": result["latency_us"]["p50"], "p99": result["latency_us"]["p99"]}
            figures |= {meter: (after[meter] - start) / result["requests"] for meter, start in before.items()}
            return {name: float(f"{value:.4g}") for name, value in figures.items()} | {"attempts": attempt}
        why = (result["first_error"] or "no reply arrived") if stable else "the leader has changed"
        say(f"{each.name} at {os.path.basename(system.dir)}: attempt {attempt} of {ATTEMPTS} is void: {why}")
    raise RuntimeError(f"{each.name} could not be measured: {why}")


def fill(args: Any, system: Any, each: Load) -> None:
    if each is TRANSFER:
        ledger.open_accounts(system.cluster.leader())
    elif not isinstance(system, systems.Etcd | systems.Floor):
        result = load(args, f"{HOST}:{system.server()[0]}", "-c", 4, "-P", max(1, 16384 // each.size), "--size", each.size,
                      "--dist", "sequential", "--keys", each.keys, "--requests", each.keys, "--command", each.fill,
                      env=system.client_environment())
        if result["errors"]:
            raise RuntimeError(f"filling for {each.name}: {result['first_error']}")
    system.settle()


# --- Rounds -----------------------------------------------------------------------------------------------------------


def run_round(args: Any, chosen: dict[str, Contender], directory: str, number: int) -> Iterator[tuple[str, str, Any]]:
    with contextlib.ExitStack() as stack:
        started = {name: stack.enter_context(each.make(os.path.join(directory, name))) for name, each in chosen.items()}
        filled = set()
        for each in (each for each in ALL_LOADS if args.only in each.name):
            targets = []
            for name in (name for name, contender in chosen.items() if each in contender.loads):
                targets += [name, name + "-follower"] if each in chosen[name].forwarded else [name]
                if (name, each.fill, each.size) not in filled:
                    filled.add((name, each.fill, each.size))
                    fill(args, started[name], each)
            for i in range(len(targets)):
                target = targets[(i + number) % len(targets)]
                name = target.removesuffix("-follower")
                if chosen[name].warms_up:
                    send(args, started[name], started[name].server(name != target)[0], each, 0, lambda: None)
                yield each.name, target, run_load(args, started[name], each, follower=name != target)


def run_rounds(args: Any, known: dict[str, Any], directory: str) -> Results:
    """`known`: the contenders by name, with a false value for those that are not installed."""
    chosen = {name: contender for name, contender in known.items()
              if contender and (not args.systems or name.removesuffix("-threads").removesuffix("-forced")
                                in args.systems.split(","))
              and any(args.only in each.name for each in contender.loads)}
    runs: Any = {each.name: collections.defaultdict(list) for each in ALL_LOADS}
    for number in range(args.rounds):
        for title, target, figures in run_round(args, chosen, directory, number):
            runs[title][target].append(figures)
            say(f"round {number + 1} of {args.rounds}  {title:<20} {target:<20} {figures['rate']:9.0f}/s")
    return {title: by_system for title, by_system in runs.items() if by_system}


# --- The parts --------------------------------------------------------------------------------------------------------


def measure_loads(args: Any) -> Results:
    tls = systems.Certificates(args.lockstep, os.path.join(args.dir, "certificates"))
    lockstep = partial(systems.Lockstep, flags=args.flag)
    valkey, redis = (partial(systems.Redis, binary=path, durable=True) for path in (args.valkey, args.redis))
    floor = partial(systems.Floor, binary=FLOOR)
    args.etcdbench = "etcd" in (args.systems or "etcd") and build_etcdbench()
    return run_rounds(args, {
        "floor": Contender(floor, [PLAIN_GET]),
        "baseline": args.baseline and Contender(partial(lockstep, binary=args.baseline), LOADS, STRINGS),
        "lockstep": Contender(lockstep, LOADS, STRINGS),
        "valkey": args.valkey and Contender(valkey, STRINGS + TYPES),
        "redis": args.redis and Contender(redis, STRINGS + TYPES),
        "valkey-volatile": args.valkey and Contender(partial(valkey, durable=False), SETS),
        "valkey-replicated": args.valkey and Contender(partial(valkey, replicas=2), SETS),
        "etcd": args.etcdbench and Contender(systems.Etcd, [each for each in SETS if each.depth == 1]),
        "valkey-tls": args.valkey and Contender(partial(valkey, certificates=tls), STRINGS),
        "lockstep-tls": Contender(partial(lockstep, certificates=tls), STRINGS),
        "floor-tls": Contender(partial(floor, certificates=tls), [PLAIN_GET]),
    }, args.dir)


def measure_sizes(args: Any) -> Results:
    def rounds(loads: list[Load], flags: list[str]) -> Results:
        peers = {name: path and Contender(partial(systems.Redis, binary=path, durable=True, flags=flags), loads)
                 for name, path in (("valkey", args.valkey), ("redis", args.redis))}
        return run_rounds(args, {"lockstep": Contender(partial(systems.Lockstep, flags=args.flag + flags), loads), **peers},
                          args.dir)

    return rounds(SIZES, []) | rounds([CACHE], CACHE_FLAGS)


def measure_threads(args: Any) -> Results:
    """Each system with one thread, and under the name NAME-threads with I/O threads."""
    tls = systems.Certificates(args.lockstep, os.path.join(args.dir, "certificates"))
    makers = {"lockstep": (systems.Lockstep, args.flag)}
    if args.valkey:
        makers["valkey"] = (partial(systems.Redis, binary=args.valkey, durable=True), [])
    loads, threads = [PLAIN_GET, PLAIN_SET, MANY_GET, MANY_SET], ["--io-threads", report.IO_THREADS]
    known = {name + secured + threaded: Contender(partial(make, flags=[*flags, *more], certificates=keys),
                                                  loads if keys is None else loads[:2], warms_up=bool(threaded))
             for name, (make, flags) in makers.items() for secured, keys in (("", None), ("-tls", tls))
             for threaded, more in (("", ["--io-threads", 1]), ("-threads", threads))}
    forced = [*args.flag, *threads, "--io-threads-always-active", "yes"]
    known["lockstep-forced-threads"] = Contender(partial(systems.Lockstep, flags=forced), loads)
    return run_rounds(args, known, args.dir)


def measure_tail(args: Any) -> Results:
    """With the logs in memory, latency shows the servers, and not a disk that three nodes share."""
    if file_system(args.memory_dir) not in ("tmpfs", "ramfs"):
        raise RuntimeError(f"{args.memory_dir} is not in memory: choose a --memory-dir on tmpfs")
    peers = {name: path and Contender(partial(systems.Redis, binary=path, durable=True), [PLAIN_SET])
             for name, path in (("valkey", args.valkey), ("redis", args.redis))}
    with tempfile.TemporaryDirectory(prefix="lockstep-bench-", dir=args.memory_dir) as directory:
        return run_rounds(args, {"lockstep": Contender(partial(systems.Lockstep, flags=args.flag), [PLAIN_SET], [PLAIN_SET]),
                                 **peers}, directory)
