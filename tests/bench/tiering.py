"""Scenario "tiering": three nodes that keep cold values on disk, beside Memcached with extstore, and beside one Valkey that
has everything in memory. Each node may use --memory-mb. The values have 4,000 random bytes.

The part "reads" gives all three the same keys, and sends them the same GETs in interleaved rounds. In the part "growth", a
single node gets a fifth of those keys, and then ten times as many. In "cold-keys", a node spills every value, which
leaves the memory that the keys take. With the defaults, the run needs 10 GB of disk."""

import concurrent.futures
import contextlib
import json
import os
import re
import statistics
import time
from collections.abc import Callable
from pathlib import Path
from typing import Any, NamedTuple

import systems
from cluster import ROOT, Client, Node, wait_for
from extstore import Extstore
from meters import busy_share, cpu_us, file_system, json_of

GETS = os.path.join(ROOT, "build", "tests", "bench", "gets")
MB = 1 << 20
VALUE_BYTES, SMALL_VALUE_BYTES, BATCH, HOT_KEYS = 4000, 300, 250, 1000
TIMEOUT_S = 600

Figures = dict[str, float]


class Load(NamedTuple):
    distribution: str = "uniform"
    is_hot: bool = False  # it reads only the first HOT_KEYS
    connections: int = 16
    rate: int = 0  # GETs per second; 0: as many as the server answers


ZIPF, UNIFORM = Load("zipf"), Load()
HOT, COLD = Load(is_hot=True, connections=4, rate=4000), Load(rate=2000)


class LimitedMemory(systems.Hardware):
    def __init__(self, megabytes: int) -> None:
        self.megabytes = megabytes

    def disk(self, has_dsync: bool = False) -> list[Any]:
        return ["prlimit", f"--data={self.megabytes * MB}"]


def tiered(args: Any, nodes: int, keys: int, *flags: Any) -> systems.Lockstep:
    directory = os.path.join(args.dir, "tiering-lockstep")
    tier = ["--tier-dir", os.path.join(directory, "tier"), "--tier-size", 3 * keys * VALUE_BYTES + 512 * MB]
    system = systems.Lockstep(directory, flags=[*tier, "--election-timeout-ms", 3000, *flags, *args.flag], nodes=nodes)
    system.hardware = LimitedMemory(args.memory_mb)
    return system


def fill(system: Any, first: int, end: int, value_bytes: int = VALUE_BYTES) -> None:
    """Writes the lowest keys last, since they are the most popular ones."""
    batches = ({b"key:%012d" % number: os.urandom(value_bytes) for number in range(max(first, top - BATCH), top)}
               for top in range(end, first, -BATCH))
    if isinstance(system, Extstore):
        for batch in batches:
            system.store(batch)
    else:
        with Client(system.server()[0], timeout=TIMEOUT_S) as client:
            for batch in batches:
                client.write_all([("SET", *pair) for pair in batch.items()])
    system.settle()


def counter(process: Any, file: str, name: str) -> int:
    return int(re.findall(rf"^{name}:\s+(\d+)", Path(f"/proc/{process.pid}/{file}").read_text(encoding="ascii"), re.M)[0])


def await_quiet_disk(system: Any) -> None:
    """Until the snapshots and spills that the writes have caused are over."""
    totals = [-MB]

    def is_quiet() -> bool:
        totals.append(sum(counter(process, "io", "write_bytes") for process in system.processes))
        return totals[-1] - totals[-2] < MB

    wait_for(is_quiet, TIMEOUT_S, "the writes to the disk to end", interval=3, check=system.check)


def print_table(columns: list[str], rows: dict[str, list[Any]]) -> None:
    def text(figure: float | None) -> str:
        return "" if figure is None else f"{float(f'{figure:.3g}'):,.0f}" if figure >= 100 else f"{round(figure, 2):.3g}"

    print("\n| | " + " | ".join(columns) + " |\n|---" + "|---" * len(columns) + "|")
    for title, figures in rows.items():
        print(f"| {title} | " + " | ".join(map(text, figures)) + " |", flush=True)


# --- The part "reads" -------------------------------------------------------------------------------------------------


def send(args: Any, system: Any, port: int, load: Load, seed: int) -> Any:
    return json_of([GETS, "memcached" if isinstance(system, Extstore) else "resp", port, load.connections, args.time,
                    load.rate, load.distribution, HOT_KEYS if load.is_hot else args.elements, VALUE_BYTES, seed])


def costs(process: Any) -> Figures:
    return {"CPU time per GET, µs": cpu_us(process), "bytes read from disk per GET": counter(process, "io", "read_bytes"),
            "bytes written per GET": counter(process, "io", "write_bytes")}


def run_loads(args: Any, system: Any, loads: list[Load], seed: int) -> Figures:
    """Sends the loads at the same time. The latencies are those of the first."""
    port, process = system.server()
    with (system.uncached() if isinstance(system, Extstore) else contextlib.nullcontext(),
          concurrent.futures.ThreadPoolExecutor() as pool):
        before = costs(process)
        results = list(pool.map(lambda load: send(args, system, port, load, seed), loads))
        after = costs(process)
    requests = sum(result["requests"] for result in results)
    figures = {"median, µs": results[0]["p50_ns"] / 1000, "p99, µs": results[0]["p99_ns"] / 1000}
    if loads[0] is not HOT:
        figures["GETs per second"] = requests / args.time
        figures |= {title: (after[title] - before[title]) / requests for title in before}
    return figures


def measure_reads(args: Any, started: dict[str, Any], say: Callable[[str], None]) -> dict[str, dict[str, list[float]]]:
    """Returns the figures of each round, by row and system."""
    rows: dict[str, dict[str, list[float]]] = {}

    def note(name: str, figures: Figures, prefix: str = "") -> None:
        for title, figure in figures.items():
            rows.setdefault(prefix + title, {}).setdefault(name, []).append(figure)

    for name, system in started.items():
        say(f"filling {name}")
        fill(system, 0, args.elements)
        await_quiet_disk(system)
        written = statistics.mean(counter(process, "io", "write_bytes") for process in system.processes)
        note(name, {"bytes written per byte, by each server": written / (args.elements * VALUE_BYTES)})
    for group in {"Zipf": [ZIPF]}, {"uniform": [UNIFORM]}, {"hot alone": [HOT], "hot beside cold": [HOT, COLD]}:
        say("reading: " + ", ".join(group))
        for system in started.values():
            fill(system, 0, HOT_KEYS)  # extstore seldom brings back a value that is only read
        for number in range(args.rounds + 1):  # the first one warms up
            for name, system in started.items():
                for title, loads in group.items():
                    figures = run_loads(args, system, loads, seed=number + 100 * len(rows))
                    note(name, figures if number else {}, title + ": ")
    for name, system in started.items():
        for title, field in ("resident memory of all servers, MB", "VmRSS"), ("its peak, MB", "VmHWM"):
            note(name, {title: sum(counter(process, "status", field) for process in system.processes) / 1024})
        if isinstance(system, Extstore):
            note(name, {"bytes per cold key": system.bytes_per_cold_key()})
    return rows


def reads(args: Any, say: Callable[[str], None]) -> Any:
    makers: dict[str, Callable[[], Any]] = {
        "lockstep": lambda: tiered(args, 3, args.elements),
        # About as much memory as a node keeps resident.
        "memcached": lambda: Extstore(os.path.join(args.dir, "tiering-memcached"), args.memory_mb // 3,
                                      2 * args.elements * VALUE_BYTES // MB + 512),
        "valkey": lambda: systems.Redis(os.path.join(args.dir, "tiering-valkey"),
                                        systems.find_peer("valkey", args.valkey, True))}
    chosen = {name: make() for name, make in makers.items() if name in (args.systems or name).split(",")}
    with contextlib.ExitStack() as stack:
        rows = measure_reads(args, {name: stack.enter_context(system) for name, system in chosen.items()}, say)
    print_table(list(chosen), {title: [statistics.median(row[name]) if name in row else None for name in chosen]
                               for title, row in rows.items()})
    return rows


# --- The parts "growth" and "cold-keys" -------------------------------------------------------------------------------


def snapshot_figures(node: Node) -> Figures:
    def totals() -> Figures:
        return {"snapshot, s per GB": time.monotonic(), "its CPU time, s per GB": cpu_us(node.process) / 1e6,
                "bytes that it reads per byte": counter(node.process, "io", "read_bytes") / 1e9,
                "its read calls per MB": counter(node.process, "io", "syscr") / 1000}

    before = totals()
    with node.client(timeout=TIMEOUT_S) as client:
        client.call("LOCKSTEP", "SNAPSHOT", "TAKE")
    after, gigabytes = totals(), int(node.info()["snapshot_bytes"]) / 1e9
    return {title: (after[title] - before[title]) / gigabytes for title in before}


def grow(system: Any, few: int, value_bytes: int, measure: Callable[[Node], Figures]) -> Any:
    """Measures with few keys, and with ten times as many."""
    columns = {}
    for first, end in (0, few), (few, 10 * few):
        fill(system, first, end, value_bytes)
        await_quiet_disk(system)
        columns[f"{end:,} keys"] = measure(system.cluster.nodes[0])
    print_table(list(columns), {title: [each[title] for each in columns.values()] for title in columns[f"{few:,} keys"]})
    return columns


def memory(node: Node) -> Figures:
    return {"resident memory, MB": node.process.rss_bytes() / MB,
            "used_memory_dataset, MB": int(node.info()["used_memory_dataset"]) / MB}


def growth(args: Any, say: Callable[[str], None]) -> Any:
    say("filling one node")
    with tiered(args, 1, 2 * args.elements, "--snapshot-log-size", 0, "--snapshot-rate", 0) as system:
        return grow(system, args.elements // 5, VALUE_BYTES, lambda node: memory(node) | snapshot_figures(node))


def cold_keys(args: Any, say: Callable[[str], None]) -> Any:
    say("filling one node that spills every value")
    with tiered(args, 1, args.elements, "--snapshot-log-size", 0, "--tier-spill-all", "yes") as system:
        empty = memory(system.cluster.nodes[0])
        return grow(system, args.elements // 5, SMALL_VALUE_BYTES, lambda node: {
            title.replace("MB", "bytes per key"): (figure - empty[title]) * MB / node.call("DBSIZE")
            for title, figure in memory(node).items()})


def run(args: Any, say: Callable[[str], None]) -> int:
    parts = {"reads": reads, "growth": growth, "cold-keys": cold_keys}
    if unknown := set(filter(None, args.parts.split(","))) - set(parts):
        raise RuntimeError(f"tiering has no part {min(unknown)}: choose from {', '.join(parts)}")
    if file_system(args.dir) in ("tmpfs", "ramfs"):
        raise RuntimeError(f"{args.dir} is in memory: name a real disk with --dir")
    say(f"other programs use {busy_share():.0%} of the CPU time")
    results = {name: part(args, say) for name, part in parts.items() if name in (args.parts or name).split(",")}
    if args.json:
        Path(args.json).write_text(json.dumps(results, indent=1), encoding="utf-8")
    return 0
