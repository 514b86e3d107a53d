"""Scenario "expiry": millions of keys expire together. Shown: the server's CPU time until all are gone, beside Valkey's and
Redis's; the longest wait of another client meanwhile; and the time of a restart after SIGKILL.

Parts: in "ttl" all keys have the same TTL, so they expire as fast as they were written. In "instant" they have the same
deadline, as after EXPIREAT, and their names are numbers that count up. "shuffled" is the same with random names, which is
Lockstep's worst case: keys of one deadline expire in the order of their names. Valkey and Redis know only hashes of names,
which have the same length in both parts, so they are measured once for both.
The other client's commands count in the CPU time of all systems, and Lockstep's snapshots in its own."""

import json
import os
import time
from collections.abc import Callable
from typing import Any

from cluster import HOST, Client, wait_for
from meters import cpu_us, load
from systems import Lockstep, Redis, System, find_peer

PARTS = ("ttl", "instant", "shuffled")
WAIT_MS_MAX = 20
RESTART_S_MAX = 2
PROBE_PAUSE_S = 0.005
EXPIRY_S_MAX = 1800
PEERS = ("valkey", "redis")
# The time from the first write to the first deadline, as a multiple of a trial with a tenth of the keys. Valkey's writes
# take about 11. Lockstep's take about 15, and the snapshot that they make due 5 more.
LEAD_LOCKSTEP, LEAD_PEER = 22, 15


def fill(args: Any, port: int, keys: int, part: str, *expiry: Any) -> float:
    """Writes the keys. Returns the seconds that this took."""
    began = time.monotonic()
    command = " ".join(str(word) for word in ("SET", "{key}" if part == "instant" else "{id}", "{value}", *expiry))
    figures = load(args, f"{HOST}:{port}", "-c", 8, "-P", 256, "--requests", keys, "--keys", keys,
                   "--dist", "sequential", "--command", command)
    if figures["errors"]:
        raise RuntimeError(f"the keys could not be written: {figures['first_error']}")
    return time.monotonic() - began


def prepare(args: Any, system: System, client: Client, part: str) -> float:
    """Writes the keys. Returns the time at which the first one expires."""
    port, lead = system.server()[0], LEAD_LOCKSTEP if isinstance(system, Lockstep) else LEAD_PEER
    ttl_ms = int(fill(args, port, args.expiry_keys // 10 + 1, part, "EX", 3600) * lead * 1000) + 1000
    client.call("FLUSHALL")
    first_ms = int(time.time() * 1000) + ttl_ms
    fill(args, port, args.expiry_keys, part, *(("PX", ttl_ms) if part == "ttl" else ("PXAT", first_ms)))
    if client.call("DBSIZE") != args.expiry_keys or time.time() * 1000 >= first_ms:
        raise RuntimeError("keys expired before all were written: run this again when the machine is less busy")
    if isinstance(system, Lockstep):
        hurry_snapshots(system, first_ms / 1000 - 0.5)
    return first_ms / 1000


def probe(client: Client) -> dict[str, float]:
    """Reads and writes in turn until only the key that it writes is left."""
    longest = {"read_ms": 0.0, "write_ms": 0.0}

    def timed(figure: str, *command: str) -> Any:
        began = time.monotonic()
        reply = client.call(*command)
        longest[figure] = max(longest[figure], (time.monotonic() - began) * 1000)
        return reply

    def is_reclaimed() -> bool:
        timed("write_ms", "SET", "probe", "x")
        timed("read_ms", "GET", "probe")
        return "db0:keys=1," in str(client.call("INFO", "keyspace"))  # unlike DBSIZE, it counts overdue keys

    wait_for(is_reclaimed, EXPIRY_S_MAX, "all keys to expire", interval=PROBE_PAUSE_S)
    return longest


def has_no_snapshot_due(system: Lockstep) -> bool:
    infos = [node.info("lockstep") for node in system.cluster.nodes * 2]  # twice: the next begins one iteration later
    return all(info["snapshot_in_progress"] == info["snapshot_put_off"] == "0" for info in infos)


def hurry_snapshots(system: Lockstep, until: float) -> None:
    """Those that the writes have made due would last into the expiry at their usual rate, and count as its cost."""
    rates = [(node, node.call("CONFIG", "GET", "snapshot-rate")[1]) for node in system.cluster.nodes]
    for node, _ in rates:
        node.call("CONFIG", "SET", "snapshot-rate", 0)
    wait_for(lambda: time.time() >= until or has_no_snapshot_due(system), EXPIRY_S_MAX, "snapshots to end")
    for node, rate in rates:
        node.call("CONFIG", "SET", "snapshot-rate", rate)


def snapshots_s(system: Lockstep) -> float:
    """Until the snapshots that the expiry has made due are written. A restart before that builds the old keys again."""
    began = time.monotonic()
    wait_for(lambda: has_no_snapshot_due(system), EXPIRY_S_MAX, "snapshots to end")
    return time.monotonic() - began


def restart_s(system: Lockstep) -> float:
    """From the start of the killed nodes until a read is answered."""
    system.cluster.kill_all()
    began = time.monotonic()
    system.cluster.start(timeout=EXPIRY_S_MAX)
    if system.cluster.leader().call("DBSIZE") != 1:
        raise RuntimeError("expired keys came back with the restart")
    return time.monotonic() - began


def measure(args: Any, system: System, part: str) -> dict[str, float]:
    port, process = system.server()
    with Client(port) as client:
        first = prepare(args, system, client, part)
        time.sleep(max(first - time.time() - 0.1, 0))
        client.call("CONFIG", "RESETSTAT")
        before_us = cpu_us(process)
        figures = probe(client)
        figures["took_s"] = time.time() - first
    if isinstance(system, Lockstep):
        figures["snapshot_s"] = snapshots_s(system)
    figures["cpu_s"] = (cpu_us(process) - before_us) / 1e6
    if isinstance(system, Lockstep):
        figures["turn_cpu_ms"] = float(system.cluster.leader().info()["loop_stall_max_cpu_us"]) / 1000
        figures["restart_s"] = restart_s(system)
    return figures


def systems_of(args: Any) -> dict[str, Callable[[], System]]:
    directory = os.path.join(args.dir, "expiry")
    valkey, redis = find_peer("valkey", args.valkey, False), find_peer("redis", args.redis, False)
    known: dict[str, tuple[Any, Callable[[], System]]] = {
        "lockstep": (True, lambda: Lockstep(directory, flags=args.flag, nodes=args.expiry_nodes)),
        "baseline": (args.baseline, lambda: Lockstep(directory, args.baseline, args.flag, args.expiry_nodes)),
        "valkey": (valkey, lambda: Redis(directory, valkey)),
        "redis": (redis, lambda: Redis(directory, redis)),
    }
    found = {name: make for name, (is_there, make) in known.items() if is_there}
    return {name: found[name] for name in chosen(args.systems, list(found), "--systems")}


def chosen(text: str, known: list[str], option: str) -> list[str]:
    names = text.split(",") if text else known
    if not set(names) <= set(known):
        raise RuntimeError(f"{option} must be a comma list of: {' '.join(known)}")
    return names


def misses_of(results: dict[str, dict[str, float]]) -> list[str]:
    ours, valkey = results.get("lockstep"), results.get("valkey")
    if ours is None:
        return []
    goals = [("more CPU time than Valkey", valkey is not None and ours["cpu_s"] > valkey["cpu_s"]),
             (f"a wait above {WAIT_MS_MAX} ms", max(ours["read_ms"], ours["write_ms"]) > WAIT_MS_MAX),
             (f"a restart above {RESTART_S_MAX} s", ours["restart_s"] > RESTART_S_MAX)]
    return [text for text, is_missed in goals if is_missed]


def run(args: Any, say: Callable[[str], None]) -> int:
    """Returns the exit code: 0 if all goals were met."""
    if args.expiry_keys <= 0 or args.expiry_nodes <= 0:
        raise RuntimeError("--expiry-keys and --expiry-nodes must be positive")
    columns = {"cpu_s": "CPU time, s", "took_s": "all gone, s", "read_ms": "longest read, ms",
               "write_ms": "longest write, ms", "turn_cpu_ms": "longest iteration, CPU ms",
               "snapshot_s": "then snapshots, s", "restart_s": "restart, s"}
    parts, systems = chosen(args.parts, list(PARTS), "--parts"), systems_of(args)
    if "valkey" not in systems:
        say("Valkey is left out, so the CPU time has no goal")
    results: dict[str, dict[str, dict[str, float]]] = {part: {} for part in parts}
    measured: dict[tuple[str, str], dict[str, float]] = {}
    print(f"{args.expiry_keys} keys".ljust(18), *columns.values(), sep="  ")
    for part in parts:
        for name, make in systems.items():
            case = name, "instant" if part == "shuffled" and name in PEERS else part
            if case not in measured:
                with make() as system:
                    measured[case] = measure(args, system, part)
            figures = results[part][name] = measured[case]
            cells = [(f"{figures[key]:.2f}" if key in figures else "").rjust(len(title)) for key, title in columns.items()]
            print(f"{part:8} {name:9}", *cells, sep="  ", flush=True)
    misses = [f"{part}: {text}" for part in parts for text in misses_of(results[part])]
    for miss in misses:
        print("FAILED", miss)
    if args.json:
        with open(args.json, "w") as out:
            json.dump(results, out, indent=1)
    return 1 if misses else 0
