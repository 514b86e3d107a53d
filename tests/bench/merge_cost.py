"""The part "merge" of the comparison: keys of a merge prefix beside keys with a home region, in one cluster and in
interleaved rounds. Measures latency, CPU time and memory.

There are three regions. Memory is measured with one node per region: a group's bytes are what maxmemory counts, and the
RSS is that of a node, which holds all three merge groups. Writes have three nodes per region, and round trips of 100
ms.
"""

import collections
import contextlib
import time
from collections.abc import Iterator
from statistics import median
from typing import Any

from cluster import HOST, Client, Timeout, wait_for
from merge_regions import PREFIX, RTT_MS, MergeRegions
from meters import cpu_us_of_pid, load, say
from regions import REGIONS, p99

ORIGIN, OTHER = "us", "asia"  # the first region's group has further duties
KINDS = {"home": (f"{ORIGIN}:", ORIGIN), "merge": (PREFIX, f"{ORIGIN}+")}  # the prefix and the group
VALUE = "x" * 64
WRITES, SEEN, PACE_S = 50, 15, 0.01  # for each region and round: timed writes of each kind; writes looked for elsewhere
KEYS = 20000
COMMANDS = {"SET": "SET %s{key} {value}", "INCR": "INCR %sn{key}", "HSET": "HSET %shash {key} {value}"}
BACKLOG_S = 900  # the longest wait for the regions to merge a load
MARKERS_S = 30   # after which markers count as left behind

Runs = dict[str, list[dict[str, float]]]  # kind -> the figures of each round


def in_turn(number: int) -> list[str]:
    return sorted(KINDS, reverse=number % 2 == 1)


# --- Latency ----------------------------------------------------------------------------------------------------------


def write_ms(writers: dict[str, tuple[Client, str]]) -> dict[str, float]:
    """kind -> the median. The kinds take turns with each write."""
    took = collections.defaultdict(list)
    for number in range(WRITES):
        for kind in in_turn(number):
            client, prefix = writers[kind]
            began = time.perf_counter()
            client.once("SET", f"{prefix}timed:{number}", VALUE)
            took[kind].append(1000 * (time.perf_counter() - began))
            time.sleep(PACE_S)
    return {kind: median(times) for kind, times in took.items()}


def visible_ms(writer: Client, readers: list[Client]) -> Iterator[float]:
    """From sending a write until a read at each of the readers has returned it."""
    value, waiting, began = b"%d" % time.monotonic_ns(), list(readers), time.perf_counter()
    writer.once("SET", PREFIX + "seen", value)
    while waiting:
        time.sleep(0.002)
        for reader in [reader for reader in waiting if reader.once("GET", PREFIX + "seen") == value]:
            waiting.remove(reader)
            yield 1000 * (time.perf_counter() - began)
        if time.perf_counter() > began + 60:
            raise RuntimeError("a write has not reached another region in a minute")


def measure_latency(args: Any, regions: MergeRegions) -> dict[str, Any]:
    """Ends with the links cut."""
    writes: dict[str, Runs] = collections.defaultdict(lambda: collections.defaultdict(list))
    with contextlib.ExitStack() as stack:
        def connect(port: int) -> Client:
            return stack.enter_context(Client(port))

        writers = {region: {"home": (connect(regions.leader_port(region)), f"{region}:"),
                            "merge": (connect(regions.leader_port(f"{region}+")), PREFIX)} for region in REGIONS}
        readers = {region: connect(regions.port(region) + 1) for region in REGIONS}
        visible = [ms for _ in range(args.rounds * SEEN) for region in REGIONS
                   for ms in visible_ms(writers[region]["merge"][0], [readers[to] for to in REGIONS if to != region])]
        for state in ("", ", cut off"):
            if state:
                regions.cut()
            for region in REGIONS * args.rounds:
                medians = write_ms(writers[region])
                say(f"merge  a write in {region}{state}: {medians['merge']:.2f} ms, of a home key {medians['home']:.2f} ms")
                for kind, ms in medians.items():
                    writes[region + state][kind].append({"ms": round(ms, 3)})
    return {"writes": writes,
            "visible": {"reads": len(visible), "median_ms": round(median(visible), 1), "p99_ms": round(p99(visible), 1)}}


# --- CPU time ---------------------------------------------------------------------------------------------------------


def send(args: Any, port: int, command: str, *options: Any) -> Any:
    result = load(args, f"{HOST}:{port}", "--command", command, *options)
    if result["errors"] or not result["requests"]:
        raise RuntimeError(f"{command}: {result['first_error'] or 'no reply arrived'}")
    return result


def send_each(args: Any, port: int, command: str, keys: int) -> None:
    send(args, port, command, "-c", 4, "-P", 128, "--dist", "sequential", "--keys", keys, "--requests", keys)


def cpu_times(regions: MergeRegions, leader: int) -> dict[str, float]:
    """In us: of the leader's process; of that without applying its copies of other groups; of all nodes."""
    times = [cpu_us_of_pid(regions.pid(number + 1)) for number in range(len(regions.ports))]
    followed = int(regions.info(regions.ports[leader - 1])["loop_followed_us"])
    return {"cpu": times[leader - 1], "cpu_own": times[leader - 1] - followed, "cpu_all": sum(times)}


def run_load(args: Any, regions: MergeRegions, kind: str, command: str, depth: int) -> dict[str, float]:
    """CPU times are per write, until all nodes have applied all that the writes cause."""
    prefix, group = KINDS[kind]
    leader = regions.leader(group)
    before = cpu_times(regions, leader)
    result = send(args, regions.ports[leader - 1], command % prefix, "-c", 50, "-P", depth, "--keys", KEYS,
                  "--time", args.time)
    regions.wait_quiet(BACKLOG_S)
    after = cpu_times(regions, leader)
    figures = {meter: (after[meter] - start) / result["requests"] for meter, start in before.items()}
    return ({name: float(f"{value:.4g}") for name, value in (figures | {"rate": result["throughput"]}).items()}
            | {"elected": regions.leader(group) != leader})


def measure_cpu(args: Any, regions: MergeRegions) -> dict[str, Runs]:
    for command in COMMANDS.values():
        for prefix, group in KINDS.values():
            send_each(args, regions.leader_port(group), command % prefix, KEYS)
    regions.wait_quiet(BACKLOG_S)
    runs: dict[str, Runs] = collections.defaultdict(lambda: collections.defaultdict(list))
    for number in range(args.rounds):
        for name, command in COMMANDS.items():
            for title, depth in ((name, 1), (name + ", pipelined", 16)):
                for kind in in_turn(number):
                    runs[title][kind].append(run_load(args, regions, kind, command, depth))
                    say(f"merge  round {number + 1} of {args.rounds}  {title:<16} {kind:<6} {runs[title][kind][-1]}")
    return runs


# --- Memory -----------------------------------------------------------------------------------------------------------

TEN = range(10)
# title -> the command that writes some elements, and how many
DATASETS = {"hashes of 10 fields": ("HSET %sh{key} " + " ".join(f"field{i} value-{i}" for i in TEN), 10),
            "sets of 10 members": ("SADD %ss{key} " + " ".join(f"member-{i}" for i in TEN), 10),
            "one sorted set": ("ZADD %sboard 1 {key}", 1)}
CHURN = {"strings of 64 bytes": ("SET %s{key} {value}", "DEL %s{key}"), "counters": ("INCR %sn{key}", "DEL %sn{key}")}


def sizes(regions: MergeRegions, group: str) -> dict[str, int]:
    """Bytes at the origin's node: of one group as maxmemory counts them, and of the whole process."""
    regions.wait_quiet(BACKLOG_S)
    port = regions.port(ORIGIN)
    return {"logical": regions.group_figures(port, "logical")[group], "rss": int(regions.info(port)["used_memory_rss"])}


def growth(args: Any, regions: MergeRegions, kind: str, command: str, keys: int, each: int = 1) -> dict[str, float]:
    prefix, group = KINDS[kind]
    before = sizes(regions, group)
    send_each(args, regions.port(ORIGIN), command % prefix, keys)
    return {meter: round((size - before[meter]) / keys / each, 1) for meter, size in sizes(regions, group).items()}


def left_behind(args: Any, regions: MergeRegions, kind: str, keys: int, empty: int) -> dict[str, int]:
    """Deletes the keys of CHURN. Another region deletes merge keys, since only that leaves reset markers."""
    prefix, group = KINDS[kind]
    for _, delete in CHURN.values():
        send_each(args, regions.port(OTHER if kind == "merge" else ORIGIN), delete % prefix, keys)
    regions.wait_quiet(BACKLOG_S)
    began = time.monotonic()
    with contextlib.suppress(Timeout):  # the table shows what is left
        wait_for(lambda: regions.total("merge_markers") == 0, MARKERS_S, interval=0.2)
    return {"seconds": round(time.monotonic() - began), "bytes": sizes(regions, group)["logical"] - empty,
            "markers": regions.total("merge_markers"), "hidden": regions.total("merge_hidden_keys")}


def measure_memory(args: Any) -> dict[str, Any]:
    """One node in each region is enough for this. All keys are written before any is deleted, or the RSS would not grow."""
    keys, grown = args.elements // len(CHURN), collections.defaultdict(dict)
    with MergeRegions(args, nodes=1, rtt_ms=0) as regions:
        for prefix, _ in KINDS.values():  # fills the buffers that any load fills
            send(args, regions.port(ORIGIN), f"SET {prefix}warm-up {{value}}", "-P", 4, "--size", 1000, "--requests", 20000)
        for title, (command, each) in DATASETS.items():
            for kind in KINDS:
                grown[title][kind] = [growth(args, regions, kind, command, max(args.elements // 5 // each, 1), each)]
        empty = {kind: sizes(regions, group)["logical"] for kind, (_, group) in KINDS.items()}
        for title, (command, _) in CHURN.items():
            for kind in KINDS:
                grown[title][kind] = [growth(args, regions, kind, command, keys)]
        say(f"merge  memory: {dict(grown)}")
        left = {kind: left_behind(args, regions, kind, keys, empty[kind]) for kind in KINDS}
    return {"memory": grown, "deleted": keys * len(CHURN), "left": left}


def measure(args: Any) -> dict[str, Any]:
    with MergeRegions(args) as regions:
        latency = measure_latency(args, regions)
        regions.heal()
        regions.wait_well()
        cpu = measure_cpu(args, regions)
    return {"rtt_ms": RTT_MS, **latency, "cpu": cpu, **measure_memory(args)}
