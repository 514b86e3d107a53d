"""Part "misses" of compare.py: replays traces against a full cache, and counts the misses of each eviction policy.

A client reads keys through a follower, 100 at a time, and writes 1,000 bytes to each key that it has missed. Each
server gets the maxmemory that it needs for a tenth of the trace's keys. The misses are those of the second half of up
to 300,000 requests. S3-FIFO and exact LRU are simulated. Valkey's LRU counts in seconds and its LFU decays in minutes,
so its figures depend on the speed of the replay.

The Zipf traces are generated, with an exponent of 0.9. In one, every fifth key is never used again; in the other, all
keys change four times. Name other traces as in `--trace web07.trace.xz:4`, with the bytes per key. A full --report
without --trace leaves this part out. LFU's constants were chosen with the Zipf traces and these of Caffeine's simulator
(https://github.com/ben-manes/caffeine), among others: web07, web12, orm-busy and orm-night, a web shop's pages and
database objects by headissue GmbH, Jens Wilke (CC BY 4.0; 4 bytes per key); w106, disk blocks by CloudPhysics (4); and
scarab-recs, recommendations by Scarab Research (8).
"""

import contextlib
import itertools
import lzma
import os
import random
from collections.abc import Hashable, Iterable
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path
from typing import Any

import cache_models
import systems
from cluster import Client, RespError, wait_for
from meters import say

REQUESTS = 300000
PIPELINE = 100
READ = Client.encode("STRLEN", "KEY_NAME").replace(b"KEY_NAME", b"%08d")
WRITE = Client.encode("SET", "KEY_NAME", "v" * 1000).replace(b"KEY_NAME", b"%08d")
FLAGS = ["--election-timeout-ms", 3000]


def numbered(keys: Iterable[Hashable]) -> list[int]:
    numbers: dict[Hashable, int] = {}
    return [numbers.setdefault(key, len(numbers)) for key in keys]


def synthetic_traces(length: int) -> dict[str, list[int]]:
    rng, ranks = random.Random(1), range(1, length // 3)
    zipf = list(enumerate(rng.choices(ranks, [rank ** -0.9 for rank in ranks], k=length)))
    return {"Zipf with one-time keys": numbered(key if at % 5 else -at for at, key in zipf),
            "Zipf with changing keys": numbered((at * 5 // length, key) for at, key in zipf)}


def read_trace(argument: str, length: int) -> tuple[str, list[int]]:
    """The name and the first requests of FILE:KEY_BYTES."""
    path, _, digits = argument.rpartition(":")
    width = int(digits) if digits.isdecimal() else 0
    if not path or width == 0:
        raise RuntimeError(f"--trace takes FILE:KEY_BYTES, such as web07.trace.xz:4, not {argument}")
    with lzma.open(path) if path.endswith(".xz") else open(path, "rb") as file:
        data = file.read(length * width)
    trace = numbered(data[at:at + width] for at in range(0, len(data), width))
    if len(set(trace)) < 10 * PIPELINE:
        raise RuntimeError(f"{path} has fewer than {10 * PIPELINE} different keys")
    return Path(path).name.split(".")[0], trace


def send(client: Client, commands: list[bytes]) -> list[Any]:
    client.socket.sendall(b"".join(commands))
    replies = [client.read() for _ in commands]
    for reply in replies:
        if isinstance(reply, RespError):
            raise reply
    return replies


def replay(client: Client, trace: list[int]) -> float:
    """Writes each key that a read misses, and returns the percentage of misses. A key that occurs again in a pipeline
    is read again only after those writes."""
    misses = 0
    for at in range(0, len(trace), PIPELINE):
        first: dict[int, None] = {}
        again = []
        for key in trace[at:at + PIPELINE]:
            if key in first:
                again.append(READ % key)
            first[key] = None
        lengths = send(client, [READ % key for key in first])
        writes = [WRITE % key for key, length in zip(first, lengths) if length == 0]
        misses += len(writes) + send(client, writes + again).count(0)
    return round(100 * misses / len(trace), 2)


def info(client: Client) -> dict[str, str]:
    return dict(line.split(":", 1) for line in client.call("INFO").decode().splitlines() if ":" in line)


def forecast(client: Client) -> dict[str, str]:
    return {name: value for name, value in info(client).items() if name.startswith("expected_hit")}


def serve(system: systems.System, policy: str, room: int, trace: list[int]) -> tuple[float, dict[str, str]]:
    """The misses in the second half of the trace, and the forecast. The servers count memory differently, so each gets
    the limit that it needs for `room` keys."""
    with system, contextlib.ExitStack() as stack:
        port, _ = system.server(follower=len(system.processes) > 1)
        ports = [node.port for node in system.cluster.nodes] if isinstance(system, systems.Lockstep) else [port]
        clients = [stack.enter_context(Client(each, timeout=60)) for each in ports]
        client = clients[ports.index(port)]
        replay(client, list(range(room)))
        full = info(client)
        client.call("FLUSHALL", "SYNC")
        client.call("CONFIG", "SET", "maxmemory", full.get("mem_logical", full["used_memory"]),
                    "maxmemory-policy", "allkeys-" + policy)
        replay(client, trace[:len(trace) // 2])
        for each in clients:
            each.call("CONFIG", "RESETSTAT")
        misses = replay(client, trace[len(trace) // 2:])
        wait_for(lambda: all(forecast(each) == forecast(client) for each in clients), what="the nodes' forecasts to agree")
        return misses, forecast(client)


def measure_trace(args: Any, trace: list[int]) -> dict[str, float]:
    """The runs mostly wait for round trips, so they run side by side."""
    room, half, place = len(set(trace)) // 10, len(trace) // 2, os.path.join(args.dir, "misses-")
    plans = {"lockstep-lfu": ("lfu", room), "half": ("lfu", room // 2), "double": ("lfu", room * 2)}
    if args.valkey:
        plans |= {"valkey-lfu": ("lfu", room), "valkey-lru": ("lru", room)}

    def run(name: str) -> tuple[float, dict[str, str]]:
        system = (systems.Redis(place + name, args.valkey) if name.startswith("valkey")
                  else systems.Lockstep(place + name, flags=FLAGS + args.flag, nodes=3 if name == "lockstep-lfu" else 1))
        return serve(system, *plans[name], trace)

    with ThreadPoolExecutor(len(plans)) as pool:
        runs = dict(zip(plans, pool.map(run, plans)))
    result: dict[str, float] = {"keys": room, **{name: misses for name, (misses, _) in runs.items()}}
    for size in ("half", "double"):
        result[size + "-expected"] = round(100 - float(runs["lockstep-lfu"][1][f"expected_hit_percent_{size}_memory"]), 2)
    for name, model in (("s3-fifo", cache_models.s3_fifo), ("lru", cache_models.lru)):
        result[name] = round(100 * sum(itertools.islice(model(trace, room), half, None)) / (len(trace) - half), 2)
    return result


def measure(args: Any) -> dict[str, dict[str, float]]:
    """trace -> system and policy, or size -> percentage of misses"""
    length = REQUESTS // 10 if args.quick else REQUESTS
    result = {}
    for name, trace in (dict(read_trace(each, length) for each in args.trace) | synthetic_traces(length)).items():
        if args.only in name:
            result[name] = measure_trace(args, trace)
            say(f"misses  {name}: {result[name]}")
    return result
