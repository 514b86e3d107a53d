"""Part "cloud": the latency of writes at a fixed rate, with the disks and links of a cloud region. All systems get their
delays from the same two programs (slow_disk.c, slow_link.c), and their load from the same generator.

Each sync is delayed by 1 or 5 ms, a node gets at most 3,000 syncs per second, and a round trip between nodes takes 1
ms. Clients reach the leader without a delay. Concurrent syncs wait in parallel; on a disk that serializes them,
Lockstep's overlapping log writes gain nothing. A run fails if syncs or replication bypass the delays.

The load is an open loop of 1,000 writes per second with Poisson arrivals, in three rounds of 3.5 s. Latency counts from
the time at which a request was due. Valkey's replicas also sync each write, and each SET is pipelined with WAITAOF 1 1
0, so it is durable on a majority. Syncs per second are those of the busiest node. The delays come on top of the real
disk, so one stall of that disk decides the p99. The part takes about two minutes, and needs Linux 5.19.
"""

import contextlib
import os
import struct
from pathlib import Path
from typing import Any

import systems
from cluster import HOST, ROOT, Process, free_ports, release_ports
from meters import build_etcdbench, json_of, say

SYNC_MS, IOPS, ROUND_TRIP_MS = (1, 5), 3000, 1
RATE, CLIENTS, VALUE_BYTES = 1000, 128, 64
ROUNDS, SECONDS, WARMUP_SECONDS = 3, 3.5, 0.5
COOLDOWN_SECONDS = 0.2  # when the load stops, the last WAITAOF can take up to a second


class Delays(systems.Hardware):
    """The disks and links of one system."""

    def __init__(self, stack: contextlib.ExitStack, directory: str, sync_ms: int) -> None:
        self.stack, self.dir, self.sync_ms = stack, directory, sync_ms
        self.counters: list[Path] = []
        self.links: list[Process] = []

    def disk(self, has_dsync: bool = False) -> list[Any]:
        self.counters.append(Path(self.dir, f"syncs-{len(self.counters)}"))
        return [tool("slow_disk"), self.sync_ms * 1000, IOPS, self.counters[-1], "dsync" if has_dsync else "fsync"]

    def link(self, port: int) -> int:
        ports = free_ports(1)
        self.stack.callback(release_ports, ports)
        self.links.append(Process([tool("slow_link"), ROUND_TRIP_MS * 500, ports[0], port], f"{self.dir}/links.log"))
        self.stack.callback(self.links[-1].kill)
        return ports[0]

    def syncs(self) -> list[tuple[int, ...]]:
        """For each node, their number and their total delay in microseconds."""
        return [struct.unpack_from("QQ", path.read_bytes()) for path in self.counters]

    def relayed_bytes(self) -> int:
        return sum(int(Path(f"/proc/{link.pid}/io").read_bytes().partition(b"wchar:")[2].split()[0]) for link in self.links)


def tool(name: str) -> str:
    path = os.path.join(ROOT, "build", "tests", "bench", name)
    if not os.access(path, os.X_OK):
        raise RuntimeError(f"{path} is missing: ./dev build")
    return path


def target(system: systems.System) -> list[str]:
    if isinstance(system, systems.Etcd):
        return ["-endpoints", system.endpoints]
    return ["-resp", f"{HOST}:{system.server()[0]}", *["-waitaof"] * bool(system.wait)]


def run_once(generator: str, system: systems.System, seconds: float) -> dict[str, float]:
    """Fails unless the writes went through the delays."""
    delays, argv = system.hardware, [generator, *target(system)]
    before, relayed = delays.syncs(), delays.relayed_bytes()
    result = json_of([*argv, "-rate", RATE, "-clients", CLIENTS, "-size", VALUE_BYTES, "-time", seconds,
                      "-warmup", WARMUP_SECONDS, "-cooldown", COOLDOWN_SECONDS])
    took, latency, replicas = WARMUP_SECONDS + seconds + COOLDOWN_SECONDS, result["latency_us"], len(before) - 1
    syncs, delayed_us = zip(*((new[0] - old[0], new[1] - old[1]) for old, new in zip(before, delays.syncs())))
    relayed, least_ms = delays.relayed_bytes() - relayed, delays.sync_ms + ROUND_TRIP_MS * bool(replicas)
    system.check()
    faults = {f"errors, such as {result['first_error']}": result["errors"] > 0,
              "a node's syncs were not delayed": min(syncs) < seconds * 1e6 / max(2 * latency["max"], 1),
              "replication bypassed the links": relayed < replicas * result["requests"] * VALUE_BYTES,
              "a write was faster than its delays": latency["min"] < 1000 * least_ms}
    if any(faults.values()):
        raise RuntimeError(f"{os.path.basename(system.dir)}: " + "; ".join(text for text, holds in faults.items() if holds))
    return {"p50": round(latency["p50"]), "p99": round(latency["p99"]), "min": round(latency["min"]),
            "syncs_per_s": round(max(syncs) / took), "delay_us": round(sum(delayed_us) / sum(syncs))}


def measure_at(args: Any, generator: str, sync_ms: int) -> dict[str, list[dict[str, float]]]:
    makers = {"lockstep": lambda place: systems.Lockstep(place, flags=args.flag),
              "valkey": lambda place: systems.Redis(place, args.valkey, durable=True),
              "valkey-replicated": lambda place: systems.Redis(place, args.valkey, durable=True, replicas=2),
              "etcd": systems.Etcd}
    with contextlib.ExitStack() as stack:
        running = {name: make(os.path.join(args.dir, "cloud-" + name)) for name, make in makers.items()
                   if not args.systems or name in args.systems.split(",")}
        for system in running.values():
            system.hardware = Delays(stack, system.dir, sync_ms)
            stack.enter_context(system)
        runs: dict[str, list[dict[str, float]]] = {name: [] for name in running}
        for _ in range(min(args.rounds, ROUNDS)):
            for name, system in running.items():
                runs[name].append(run_once(generator, system, 1 if args.quick else SECONDS))
                say(f"cloud  {sync_ms} ms  {name}: {runs[name][-1]}")
    return runs


def measure(args: Any) -> dict[str, Any]:
    """ms per sync -> system -> the figures of each round"""
    generator = build_etcdbench()
    if generator is None or args.valkey is None:
        raise RuntimeError("the part cloud needs etcd and Go (./dev deps bench), and Valkey (--valkey PATH)")
    return {str(sync_ms): measure_at(args, generator, sync_ms) for sync_ms in SYNC_MS}
