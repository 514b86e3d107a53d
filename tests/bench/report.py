"""Presents the results of compare.py: as text, and in the pages that quote them. Uses nothing but these results.

usage: report.py [--check]

Rewrites the plots in docs/benchmarks/ from results.json there, and the parts of the pages that stand
between `<!-- measured: NAME -->` and `<!-- end -->`. --check changes nothing, and exits with 1 if a file differs.
The pages leave out results of versions before OLDEST_SHOWN. A table without such marks is only printed by its run.
"""

import json
import re
import sys
from collections.abc import Callable
from dataclasses import dataclass
from pathlib import Path
from statistics import median
from typing import Any

import plot

ROOT = Path(__file__).resolve().parents[2]
RESULTS = ROOT / "docs/benchmarks/results.json"
PAGES = ("README.md", "docs/BENCHMARKS.md", "docs/internals/CPU.md")
PART = re.compile(r"(<!-- measured: (\w+) -->\n).*?(<!-- end -->\n)", re.S)
GET, SET, KILL = "GET", "SET", "the leader is killed (`kill -9`)"  # what the README quotes
PEERS = ("valkey", "redis")
BUSY_MAX = 0.15
LOAD_PARTS = ("loads", "sizes", "threads", "tail")
OLDEST_SHOWN = (0, 7)  # raise it when a release has been measured

CPU_BESIDE = {"GET, pipelined": "valkey", GET: "floor", "SET, pipelined": "valkey", SET: "valkey",
              "SET, one connection": "valkey"}  # load -> the other system
IO_THREADS = 4
SHARD_CLIENTS = ("cluster", "plain-slot", "plain-connection", "valkey")
TRANSACTION_CLIENTS = ("1", "50")
ALONE = "nothing"  # what the neighbour sends

Data = dict[str, Any]
Runs = dict[str, list[dict[str, float]]]  # of one load: system -> the figures of each round


def of_parts(data: Data, topic: str) -> list[Data]:
    """The machine, versions or settings: each part has its own, because it may have run separately."""
    return [conditions[topic] for conditions in data["conditions"].values()]


def only(data: Data, parts: tuple[str, ...]) -> Data:
    """The results and conditions of these parts. What is made of them can't take a version from another run."""
    present = [part for part in parts if part in data["conditions"]]
    return {part: data[part] for part in present} | {"conditions": {part: data["conditions"][part] for part in present}}


def current(data: Data) -> Data:
    """Without the parts that were last measured with a version before OLDEST_SHOWN."""
    return only(data, tuple(part for part, each in data["conditions"].items()
                            if tuple(map(int, each["versions"]["lockstep"].split(".")[:2])) >= OLDEST_SHOWN))


def program_name(system: str) -> str:
    return system if system in ("etcd", "lockstep-sync") else system.capitalize()


def name_of(data: Data, system: str) -> str:
    """With its version in each of the parts that `data` has."""
    found = dict.fromkeys(each[system].rpartition(".")[0] for each in of_parts(data, "versions") if system in each)
    return f"{program_name(system)} {' or '.join(found)}".strip()


def number(value: float) -> str:
    """With three significant digits."""
    rounded = float(f"{value:.3g}")
    return f"{rounded:,.{0 if rounded >= 100 else 1 if rounded >= 10 else 2}f}"


def figure(runs: Runs, system: str, field: str, scale: float = 1) -> str:
    return number(median(run[field] for run in runs[system]) * scale) if system in runs else ""


def ratios(runs: Runs, ours: str, theirs: str, field: str) -> list[float]:
    """One for each round."""
    return [own[field] / other[field] for own, other in zip(runs.get(ours, []), runs.get(theirs, []))]


def spread(values: list[float]) -> str:
    return f" ({min(values):.2f}–{max(values):.2f})" if len(values) > 1 else ""


def cell(values: list[float], more_is_better: bool) -> str:
    """The median and the range of ratios; bold if Lockstep loses."""
    if not values:
        return ""
    middle = round(median(values), 2)
    shown = f"**{middle:.2f}**" if (middle < 1 if more_is_better else middle > 1) else f"{middle:.2f}"
    return shown + spread(values)


def ranged(values: list[float]) -> str:
    """The median and the range of figures that compare with no other system."""
    return f"{median(values):.2f}" + spread(values) if values else ""


def table(head: list[str], rows: list[list[str]]) -> str:
    """Markdown that is readable on a terminal, too. Rows and columns without figures are left out."""
    rows = [row for row in rows if any(row[1:])]
    columns = [[title, *cells] for title, *cells in zip(head, *rows) if any(cells)]
    padded = [[text.ljust(max(map(len, column))) for text in column] for column in columns]
    lines = ["| " + " | ".join(line) + " |\n" for line in zip(*padded)]
    return "".join([lines[0], "|" + "".join("-" * (len(column[0]) + 2) + "|" for column in padded) + "\n", *lines[1:]]
                   if rows else [])


def beside_peers(data: Data) -> list[str]:
    return ["÷ " + name_of(data, peer) for peer in PEERS]


def loads(data: Data) -> list[tuple[str, Runs]]:
    return list(data.get("loads", {}).items())


def shard_runs(data: Data) -> list[tuple[str, str, Runs]]:
    """The load, the kind of client, and its runs by the number of shards."""
    return [(load, kind, runs) for load, kinds in data.get("shards", {}).get("runs", {}).items()
            for kind, runs in kinds.items()]


# --- The parts of the pages -------------------------------------------------------------------------------------------


def busy_warning(data: Data) -> str:
    """Misses are counted, not timed."""
    busy = {part: each["machine"]["busy"] for part, each in data["conditions"].items()
            if part != "misses" and each["machine"]["busy"] > BUSY_MAX}
    if not busy:
        return ""
    return (f"\n**Other programs used {max(busy.values()) * 100:.0f} % of the CPUs, so these figures are unreliable: "
            f"{', '.join(busy)}.**\n")


def conditions(data: Data) -> str:
    """A line names its parts if it does not hold for all."""
    def lines(template: Callable[[Data], str], parts: list[str]) -> str:
        said: dict[str, list[str]] = {}
        for part in parts:
            said.setdefault(template(data["conditions"][part]), []).append(part)
        return "".join(f"- {line}" + f" ({', '.join(some)})" * (len(said) > 1) + ".\n" for line, some in said.items())

    def machine(each: Data) -> str:
        return "Machine: {cores} cores ({cpu}), Linux {kernel}, {file_system}".format(**each["machine"])

    def versions(each: Data) -> str:
        return "Versions: " + ", ".join(f"{program_name(name)} {version}"
                                        + f" ({each['build']})" * (name == "lockstep")
                                        for name, version in each["versions"].items())

    def rounds(each: Data) -> str:
        return ("Rounds: {rounds}, with {seconds:g} s for each GET and SET load and half that for the others, "
                "on {keys:,} keys".format(**each["settings"]))

    parts = list(data["conditions"])
    with_rounds = [part for part in parts if part in (*LOAD_PARTS, "shards")]
    timed = only(data, tuple(part for part in parts if part != "misses" or len(parts) == 1))
    sync_us = median(each["sync_us"] for each in of_parts(timed, "machine"))
    all_runs = [runs for part in LOAD_PARTS for runs in data.get(part, {}).values()]
    all_runs += [runs for *_, runs in shard_runs(data)] + list(data.get("json", {}).get("runs", {}).values())
    repeated = sum(run["attempts"] - 1 for runs in all_runs for each in runs.values() for run in each)
    return (lines(machine, parts) + lines(versions, parts) + lines(rounds, with_rounds)
            + f"- A synced write of 4 KiB takes {sync_us:.0f} µs.\n"
            + f"- Runs repeated after an election or an error: {repeated}.\n" * bool(repeated) + busy_warning(data))


def throughput(data: Data) -> str:
    return table(["load", *beside_peers(data), "commands/s", "through a follower"],
                 [[title, *(cell(ratios(runs, "lockstep", peer, "rate"), True) for peer in PEERS),
                   figure(runs, "lockstep", "rate"), figure(runs, "lockstep-follower", "rate")]
                  for title, runs in loads(data)])


def durability(data: Data) -> str:
    others = {"valkey-volatile": "Valkey without persistence", "valkey-replicated": "Valkey with two replicas",
              "etcd": name_of(data, "etcd") + ", three nodes"}
    return table(["load", *("÷ " + title for title in others.values())],
                 [[title, *(cell(ratios(runs, "lockstep", other, "rate"), True) for other in others)]
                  for title, runs in loads(data)])


def cpu(data: Data) -> str:
    return table(["load", *beside_peers(data), "leader, µs", "all nodes, µs", "all, through a follower"],
                 [[title, *(cell(ratios(runs, "lockstep", peer, "cpu"), False) for peer in PEERS),
                   figure(runs, "lockstep", "cpu"), figure(runs, "lockstep", "cpu_all"),
                   figure(runs, "lockstep-follower", "cpu_all")] for title, runs in loads(data)])


def cpu_paths(data: Data) -> str:
    rows = []
    for title, other in CPU_BESIDE.items():
        runs = data.get("loads", {}).get(title, {})
        cells = [cell(ratios(runs, ours, theirs, "cpu"), False) for ours, theirs in
                 (("lockstep", other), ("lockstep-follower", other), ("lockstep-tls", other + "-tls"))]
        if any(cells):
            rows.append([f"{title} ÷ {'the floor' if other == 'floor' else name_of(data, other)}", *cells,
                         figure(runs, "lockstep-tls", "cpu")])
    return table(["CPU time", "at the leader", "through a follower", "with TLS", "with TLS, µs"], rows)


def value_sizes(data: Data) -> str:
    return table(["load", *("CPU time " + peer for peer in beside_peers(data)), "leader, µs",
                  "throughput " + beside_peers(data)[0], "commands/s"],
                 [[title, *(cell(ratios(runs, "lockstep", peer, "cpu"), False) for peer in PEERS),
                   figure(runs, "lockstep", "cpu"), cell(ratios(runs, "lockstep", "valkey", "rate"), True),
                   figure(runs, "lockstep", "rate")] for title, runs in data.get("sizes", {}).items()])


def threads(data: Data) -> str:
    def row(title: str, runs: Runs, tls: str) -> list[str]:
        executing = [run["cpu_main"] for run in runs.get(f"lockstep{tls}-threads", [])]
        ours, theirs = (ratios(runs, f"{system}{tls}-threads", system + tls, "cpu") for system in ("lockstep", "valkey"))
        forced = ratios(runs, f"lockstep{tls}-forced-threads", "lockstep", "cpu")
        return [title + " with TLS" * bool(tls), ranged(executing),
                ranged(ours), figure(runs, f"lockstep{tls}-forced-threads", "cpu_main"),
                number(median(forced)) if forced else "", figure(runs, f"valkey{tls}-threads", "cpu_main"),
                number(median(theirs)) if theirs else ""]

    valkey = name_of(data, "valkey")
    return table([f"`io-threads {IO_THREADS}`", "executing thread, µs", "all threads ÷ one", "forced: executing, µs",
                  "forced: all ÷ one", valkey + ": executing, µs", valkey + ": all ÷ one"],
                 [row(title, runs, tls) for title, runs in data.get("threads", {}).items() for tls in ("", "-tls")
                  if "lockstep" + tls in runs])


def profile(data: Data) -> str:
    systems = {"lockstep": "Lockstep", "lockstep-threads": "its executing thread", "valkey": name_of(data, "valkey")}
    parts = {"sockets": "kernel: sockets", "disk": "disk", "kernel": "other",
             "store": "user space: store", "consensus": "consensus", "user": "other"}
    return table(["µs per command", *parts.values(), "total"],
                 [[f"{title}: {systems[system]}", *(number(us[part]) if part in us else "" for part in parts),
                   number(sum(us.values()))]
                  for title, by_system in data.get("profile", {}).items() for system, us in by_system.items()])


def latency(data: Data) -> str:
    def both(runs: Runs, system: str) -> str:
        return " / ".join(figure(runs, system, field, 0.001) for field in ("p50", "p99")) if system in runs else ""

    def row(title: str, runs: Runs, ratio: str) -> list[str]:
        return [title, ratio, *(both(runs, system) for system in ("lockstep", "lockstep-follower", *PEERS))]

    return table(["load", "p99 ÷ " + name_of(data, "valkey"), "Lockstep", "through a follower",
                  *(name_of(data, peer) for peer in PEERS)],
                 [row(title, runs, cell(ratios(runs, "lockstep", "valkey", "p99"), False))
                  for title, runs in loads(data) if "lockstep-follower" in runs]
                 + [row(title + ", logs in memory", runs, cell(ratios(runs, "lockstep", "valkey", "p99"), False))
                    for title, runs in data.get("tail", {}).items()])


def memory_ratio(sizes: dict[str, float], peer: str) -> list[float]:
    """Empty if the dataset was too small to show in the RSS."""
    return [sizes["lockstep"] / sizes[peer]] if sizes["lockstep"] > 0 and sizes.get(peer, 0) > 0 else []


def cloud(data: Data) -> str:
    valkey = name_of(data, "valkey")
    names = {"lockstep": "Lockstep, three nodes", "valkey": f"{valkey}, one server",
             "valkey-replicated": f"{valkey} with two replicas", "etcd": f"{name_of(data, 'etcd')}, three nodes"}

    def cells(runs: Runs, system: str, field: str) -> list[str]:
        return [figure(runs, system, field, 0.001),
                cell(ratios(runs, "lockstep", system, field), False) if system != "lockstep" else ""]

    return table(["sync", "system", "median, ms", "ratio", "p99, ms", "ratio", "syncs/s", "measured delay, ms"],
                 [[f"{sync_ms} ms", names[system], *cells(runs, system, "p50"), *cells(runs, system, "p99"),
                   figure(runs, system, "syncs_per_s"), figure(runs, system, "delay_us", 0.001)]
                  for sync_ms, runs in data.get("cloud", {}).items() for system in runs])


def memory(data: Data) -> str:
    if "memory" not in data:
        return ""
    elements = data["conditions"]["memory"]["settings"]["elements"]
    return table([f"{elements:,} elements in", *beside_peers(data), "bytes per element"],
                 [[title, *(cell(memory_ratio(sizes, peer), False) for peer in PEERS), number(sizes["lockstep"])]
                  for title, sizes in data["memory"].items()])


def misses(data: Data) -> str:
    valkey = name_of(data, "valkey")
    columns = {"lockstep-lfu": "Lockstep, LFU", "valkey-lfu": f"{valkey}, LFU",
               "valkey-lru": f"{valkey}, LRU", "s3-fifo": "S3-FIFO", "lru": "exact LRU"}
    return table(["trace", "keys that fit", *columns.values(), "LFU ÷ S3-FIFO", "LFU ÷ Valkey's better"],
                 [[trace, f"{run['keys']:,}", *(f"{run[name]:.1f}" if name in run else "" for name in columns),
                   *(cell([ratio] if ratio else [], False) for ratio in miss_ratios(run))]
                  for trace, run in data.get("misses", {}).items()])


def miss_ratios(run: dict[str, float]) -> list[float]:
    """Of LFU to S3-FIFO, and to Valkey's better policy; 0 if there is nothing to divide by."""
    others = (run["s3-fifo"], min(run.get("valkey-lfu", 0), run.get("valkey-lru", 0)))
    return [run["lockstep-lfu"] / other if other else 0 for other in others]


def expected_misses(data: Data) -> str:
    return table(["trace", "half the memory, expected", "measured", "twice the memory, expected", "measured"],
                 [[trace, *(f"{run[name]:.1f}" for name in ("half-expected", "half", "double-expected", "double"))]
                  for trace, run in data.get("misses", {}).items()])


def memory_limit(data: Data) -> str:
    if "memory-limit" not in data:
        return ""
    run = data["memory-limit"]
    return (f"The limit is {run['limit_mb']:,} MB, set by {run['limited_by']}. The default `maxmemory` is then "
            f"{run['maxmemory'] >> 20:,} MB.\n\n"
            + table(["after", "seconds", "data, MB", "RSS, MB", "peak RSS, MB"],
                    [[step["step"], f"{step['seconds']:.0f}", *(f"{step[size] >> 20:,}" for size in ("data", "rss", "peak"))]
                     for step in run["steps"]]))


def expiry(data: Data) -> str:
    if "expiry" not in data:
        return ""

    def row(case: str, by_system: Data) -> list[str]:
        ours = by_system["lockstep"]
        cpu_ratios = ([ours["cpu_s"] / by_system[peer]["cpu_s"]] if peer in by_system else [] for peer in PEERS)
        return [case, *(cell(ratio, False) for ratio in cpu_ratios),
                number(ours["cpu_s"]), number(max(ours["read_ms"], ours["write_ms"])), number(ours["restart_s"])]

    return table([f"{data['expiry']['keys']:,} keys", *beside_peers(data), "CPU time, s", "longest wait, ms", "restart, s"],
                 [row(case, by_system) for case, by_system in data["expiry"]["cases"].items() if "lockstep" in by_system])


def failover(data: Data) -> str:
    return table(["fault", "times", "median pause, ms", "longest, ms", "errors", "lost or doubled writes"],
                 [[title, str(len(runs)), f"{median(run['pause_ms'] for run in runs):.0f}",
                   str(max(run["pause_ms"] for run in runs)),
                   *(str(sum(run[field] for run in runs)) for field in ("errors", "wrong"))]
                  for title, runs in data.get("failover", {}).items()])


def shard_row(data: Data, load: str, kind: str) -> str:
    titles = ("cluster clients", "plain, order by slot", "plain, order by connection", name_of(data, "valkey"))
    return f"{load}, {titles[SHARD_CLIENTS.index(kind)]}"


def shards(data: Data) -> str:
    def row(load: str, kind: str, runs: Runs) -> list[str]:
        falls = [ratios(runs, fewer, more, "cpu") for fewer, more in ("12", "24", "48")]
        return [shard_row(data, load, kind), *(figure(runs, count, "cpu") for count in "1248"),
                *(cell(fall, True) for fall in falls)]

    return table(["busiest node, µs", "1 shard", "2", "4", "8", "1 ÷ 2", "2 ÷ 4", "4 ÷ 8"],
                 [row(*each) for each in shard_runs(data)])


def shard_totals(data: Data) -> str:
    def series(runs: Runs, field: str) -> str:
        return " / ".join(figure(runs, count, field) for count in "1248") if field in runs["1"][0] else ""

    return table(["with 1 / 2 / 4 / 8 shards", "all nodes, µs", "commands per log entry"],
                 [[shard_row(data, load, kind), series(runs, "cpu_all"), series(runs, "per_entry")]
                  for load, kind, runs in shard_runs(data)])


def shard_capacity(data: Data) -> str:
    if "shards" not in data:
        return ""
    return table([f"keys with `maxmemory {data['shards']['maxmemory']}`", "1 shard", "4 shards", "4 ÷ 1"],
                 [[name_of(data, system), f"{keys['1']:,}", f"{keys['4']:,}",
                   f"{keys['4'] / keys['1']:.2f}"] for system, keys in data["shards"]["keys"].items()])


def move(data: Data) -> str:
    if "move" not in data:
        return ""

    def row(system: str, runs: Data) -> list[str]:
        run, is_ours = runs[system], system == "lockstep"

        def p99(shard: str) -> str:
            quiet, moving = run[shard + "_quiet_p99"], run[shard + "_p99"]
            loses = "valkey" in runs and moving > runs["valkey"][shard + "_p99"]
            ratio = f"**{moving / quiet:.2f}**" if loses else f"{moving / quiet:.2f}"
            return f"{number(moving / 1000)} ÷ {number(quiet / 1000)} = {ratio}"

        slower = [run["seconds"] / runs["valkey"]["seconds"]] if is_ours and "valkey" in runs else []
        return [name_of(data, system) + ", with an election" * run["elected"],
                number(run["seconds"]), cell(slower, False), p99("source"), p99("target"),
                number(run["pause_ms"])]

    return table([f"{data['move']['megabytes']:,} MB in {data['move']['keys']:,} keys", "seconds",
                  "÷ " + name_of(data, "valkey"), "p99 at the source, ms", "p99 at the target, ms", "longest pause, ms"],
                 [row(system, data["move"]["runs"]) for system in data["move"]["runs"]])


def merge_latency(data: Data) -> str:
    if "merge" not in data:
        return ""
    visible = data["merge"]["visible"]
    return (table(["median SET in", "merge ÷ home", "merge key, ms", "home key, ms"],
                  [[title, cell(ratios(runs, "merge", "home", "ms"), False), figure(runs, "merge", "ms"),
                    figure(runs, "home", "ms")] for title, runs in data["merge"]["writes"].items()])
            + f"\nAnother region reads a write {visible['median_ms']:.0f} ms after it was sent (median), and "
            f"{visible['p99_ms']:.0f} ms at p99 of {visible['reads']} reads.\n")


def merge_cpu(data: Data) -> str:
    def both(runs: Runs, field: str) -> str:
        return f"{figure(runs, 'merge', field)} / {figure(runs, 'home', field)}"

    return table(["merge / home", "leader: ratio", "leader, µs", "without its copies, µs", "all nine nodes, µs", "writes/s"],
                 [[title + ", with an election" * any(run["elected"] for each in runs.values() for run in each),
                   cell(ratios(runs, "merge", "home", "cpu"), False),
                   *(both(runs, field) for field in ("cpu", "cpu_own", "cpu_all", "rate"))]
                  for title, runs in data.get("merge", {}).get("cpu", {}).items()])


def merge_memory(data: Data) -> str:
    if "merge" not in data:
        return ""
    left = data["merge"]["left"]["merge"]
    return (table(["bytes per key or element", "merge group", "home group", "RSS, merge", "RSS, home"],
                  [[title, *(figure(runs, kind, field) for field in ("logical", "rss") for kind in ("merge", "home"))]
                   for title, runs in data["merge"]["memory"].items()])
            + f"\nAfter another region has deleted the {data['merge']['deleted']:,} strings and counters, {left['bytes']:,} "
            f"bytes of them are left, with {left['markers']:,} reset markers and {left['hidden']:,} hidden keys.\n"
            f"Home keys leave {data['merge']['left']['home']['bytes']:,} bytes.\n")


def sync(data: Data) -> str:
    if "sync" not in data:
        return ""

    large = data["sync"]["transaction"]
    rows = [[f"invalidation, {run['rows']} row{'s' * (run['rows'] > 1)} per commit", number(run["rate"]),
             number(run["median_ms"]), number(run["p99_ms"]), "", ""]
            for run in data["sync"]["latency"]]
    rows += [[f"`{name}`, a backlog of {data['sync']['backlog']:,}", number(run["rate"]),
              "", "", number(run["peak_mb"]), number(run["down_mb"])] for name, run in data["sync"]["directions"].items()]
    rows.append([f"one transaction of {large['rows']:,} rows", number(large["rate"]), "", "", number(large["peak_mb"]), ""])
    return table(["load", "changes/s", "median, ms", "p99, ms", "peak RSS, MB", "destination down, MB"], rows)


def transactions(data: Data) -> str:
    one, many = (data.get("transactions", {}).get(clients, {}) for clients in TRANSACTION_CLIENTS)
    titles = {"valkey": "one " + name_of(data, "valkey"), "group": "without shards", "shard": "within a shard",
              "across": "across shards", "contended": "across shards, two accounts"}
    return table(["", "one client, median ms", "50 clients, transfers/s", "÷ " + name_of(data, "valkey"),
                  "busiest node, µs", "all nodes, µs"],
                 [[title, figure(one, name, "p50"), figure(many, name, "rate"),
                   cell(ratios(many, name, "valkey", "rate"), True) if name != "valkey" else "",
                   figure(many, name, "cpu"), figure(many, name, "cpu_all")] for name, title in titles.items()])


def neighbours(data: Data) -> str:
    floods = data.get("neighbours", {})

    def middle(flood: str, system: str, field: str) -> float:
        return median(run[field] for run in floods[flood][system])

    def row(flood: str, system: str) -> list[str]:
        runs = floods[flood]
        own = [name_of(data, system) if system in PEERS else program_name(system), flood,
               figure(runs, system, "p50_ms"), figure(runs, system, "p99_ms")]
        if flood == ALONE:
            return own + [""] * 4
        command_ms = middle(flood, system, "command_ms")
        bound_ms = 2 * middle(ALONE, system, "p99_ms") + 2 * command_ms
        return own + [figure(runs, system, "rate"), f"{command_ms:.3f}", number(bound_ms),
                      "yes" if middle(flood, system, "p99_ms") < bound_ms else "**no**" if system == "lockstep" else "no"]

    return table(["system", "neighbour sends", "median, ms", "p99, ms", "neighbour's commands/s", "its command, ms",
                  "bound, ms", "p99 < bound"], [row(flood, system) for system in floods.get(ALONE, {}) for flood in floods])


def json_cpu(data: Data) -> str:
    return table(["pipelined", "leader, µs", "÷ a string", "÷ a string in " + name_of(data, "valkey"), "commands/s"],
                 [[title, figure(runs, "lockstep", "cpu"), ranged(ratios(runs, "lockstep", "string", "cpu")),
                   cell(ratios(runs, "lockstep", "valkey", "cpu"), False), figure(runs, "lockstep", "rate")]
                  for title, runs in data.get("json", {}).get("runs", {}).items()])


def json_memory(data: Data) -> str:
    return table(["documents", "memory ÷ compact text"],
                 [[title, number(ratio)] for title, ratio in data.get("json", {}).get("memory", {}).items()])


def search(data: Data) -> str:
    if "search" not in data:
        return ""
    found = data["search"]
    return (table(["query", "matches", "CPU time, ms", "÷ Tantivy " + found["tantivy"],
                   "÷ FTS5 of SQLite " + found["sqlite"]],
                  [[title, f"{run['matches']:,}", number(run["lockstep"]),
                    *(cell([run["lockstep"] / run[peer]], False) if run.get(peer) else "" for peer in ("tantivy", "fts5"))]
                   for title, run in found["queries"].items()])
            + "\nWith {documents:,} documents the node takes {rss_mib} MiB, and {write_us} µs for a write. Between an "
            "unrelated `SET` and its reply, it spends\nat most {query_wait_ms:.1f} ms of CPU time beside queries for any of "
            "100 words, and {aggregation_wait_ms:.1f} ms beside the aggregation.\n".format(**found))


def headline(data: Data) -> str:
    def rate(runs: Runs, other: str) -> str:
        return cell([median(ratios(runs, "lockstep", other, "rate"))], True) if other in runs else ""

    if not {"loads", "failover", "memory"} <= data.keys():
        return ""
    others = {peer: "one " + name_of(data, peer) for peer in PEERS}
    others |= {"valkey-replicated": "Valkey with two replicas", "etcd": name_of(data, "etcd") + ", three nodes"}
    rows = [[title, figure(runs, "lockstep", "rate") + "/s", *(rate(runs, other) for other in others)]
            for title, runs in loads(data) if "lockstep-follower" in runs]
    strings = next(iter(data["memory"].values()))
    rows.append(["memory per string key", number(strings["lockstep"]) + " bytes",
                 *(cell(memory_ratio(strings, other), False) for other in others)])
    volatile = median(ratios(data["loads"][SET], "lockstep", "valkey-volatile", "rate"))
    pause = median(run["pause_ms"] for run in data["failover"][KILL])
    return (table(["", "Lockstep", *("÷ " + title for title in others.values())], rows)
            + f"\nSET runs at {volatile:.2f} times the rate of a Valkey without persistence. When the leader is killed, "
            f"writes pause for {pause:.0f} ms (median).\nThe nodes and the load generator shared "
            f"{data['conditions']['loads']['machine']['cores']} CPU cores.\n" + busy_warning(data))


def baseline(data: Data) -> str:
    """Beside another build of Lockstep. It is only printed."""
    meters = (("at the leader: leader", "", "cpu"), ("at the leader: all nodes", "", "cpu_all"),
              ("through a follower: follower", "-follower", "cpu"),
              ("through a follower: all nodes", "-follower", "cpu_all"))
    return table(["load", "CPU time ÷ baseline", "this build, µs", "baseline, µs",
                  "throughput ÷ baseline"],
                 [[f"{title} {where}", cell(ratios(runs, "lockstep" + via, "baseline" + via, field), False),
                   figure(runs, "lockstep" + via, field), figure(runs, "baseline" + via, field),
                   cell(ratios(runs, "lockstep" + via, "baseline" + via, "rate"), True) if field == "cpu" else ""]
                  for title, runs in loads(data) if "baseline" in runs for where, via, field in meters])


@dataclass(frozen=True)
class Section:
    make: Callable[[Data], str]
    parts: tuple[str, ...]  # whose results it shows
    title: str = ""  # on a terminal; without one it is only in a page


SECTIONS = (
    Section(headline, ("loads", "failover", "memory")),
    Section(throughput, ("loads",), "Throughput"),
    Section(durability, ("loads",), "Throughput beside other kinds of durability"),
    Section(cpu, ("loads",), "CPU time per command"),
    Section(cpu_paths, ("loads",), "CPU time through a follower, and with TLS"),
    Section(threads, ("threads",), "I/O threads"),
    Section(value_sizes, ("sizes",), "Larger values, and a cache"),
    Section(profile, ("profile",), "Where the CPU time goes"),
    Section(latency, ("loads", "tail"), "Latency in ms, median / p99"),
    Section(neighbours, ("neighbours",), "Small writes beside a busy neighbour"),
    Section(cloud, ("cloud",), "Writes with slow disks and links"),
    Section(memory, ("memory",), "Memory"),
    Section(misses, ("misses",), "Misses in percent"),
    Section(expected_misses, ("misses",), "Misses in percent with another maxmemory"),
    Section(memory_limit, ("memory-limit",), "A full node"),
    Section(expiry, ("expiry",), "Mass expiry"),
    Section(failover, ("failover",), "Failover"),
    Section(shards, ("shards",), "Shards: CPU time per command of the cluster"),
    Section(shard_totals, ("shards",), "Shards: all nodes together"),
    Section(shard_capacity, ("shards",), "Shards: capacity"),
    Section(move, ("move",), "A move"),
    Section(merge_latency, ("merge",), "Merge keys: latency"),
    Section(merge_cpu, ("merge",), "Merge keys: CPU time per write"),
    Section(merge_memory, ("merge",), "Merge keys: memory"),
    Section(sync, ("sync",), "The connector"),
    Section(transactions, ("transactions",), "Transactions"),
    Section(json_cpu, ("json",), "JSON: CPU time"),
    Section(json_memory, ("json",), "JSON: memory"),
    Section(search, ("search",), "Search"),
    Section(baseline, ("loads",), "Beside the baseline"),
)


def label(data: Data) -> str:
    """The builds that were measured, by the versions that they reported. Parts that differ from the first are named."""
    builds: dict[str, list[str]] = {}
    for part, each in data["conditions"].items():
        ours = " and ".join(f"{program_name(name)} {version}" for name, version in each["versions"].items()
                            if name.startswith("lockstep"))
        builds.setdefault(f"{ours} ({each['build']})", []).append(part)
    first, *others = builds
    return f"Measured with {first}" + "".join(f"; {', '.join(builds[build])} with {build}" for build in others) + ".\n"


def labelled(section: Section, data: Data) -> str:
    own = only(data, section.parts)
    made = section.make(own)
    if not made:
        return f"There are no current figures. `./dev bench --parts {','.join(section.parts)}` measures them.\n"
    return made + "\n" + label(own)


def text(data: Data) -> str:
    made = {"Conditions": conditions(data)}
    made |= {section.title: section.make(only(data, section.parts)) for section in SECTIONS if section.title}
    return "Ratios are Lockstep's figure divided by the other's, and **bold** where Lockstep loses.\n" + "".join(
        f"\n{title}\n\n{body}" for title, body in made.items() if body)


# --- Files ------------------------------------------------------------------------------------------------------------


def plots(data: Data) -> dict[str, str]:
    def of_loads(field: str) -> dict[str, list[float]]:
        return {title: [median(ratios(runs, "lockstep", peer, field)) for peer in PEERS]
                for title, runs in loads(data) if "valkey" in runs}

    series = beside_peers(data)
    return {"throughput.svg": plot.ratios("Throughput of three Lockstep nodes, relative to one server that syncs each write",
                                          ("Lockstep is slower", "Lockstep is faster"), series, of_loads("rate")),
            "cpu.svg": plot.ratios("CPU time of the leader per command, relative to one server that syncs each write",
                                   ("Lockstep needs less", "Lockstep needs more"), series, of_loads("cpu"))}


def files(data: Data) -> dict[Path, str]:
    """What the pages and plots must hold."""
    data = current(data)
    made = {section.make.__name__: labelled(section, data) for section in SECTIONS} | {"conditions": conditions(data)}
    pages = {ROOT / page: PART.sub(lambda match: match[1] + made[match[2]] + match[3],
                                   (ROOT / page).read_text(encoding="utf-8")) for page in PAGES}
    svgs = plots(only(data, ("loads",)))
    return pages | {RESULTS.parent / name: svg for name, svg in svgs.items()}


def save(data: Data, path: str | Path) -> None:
    """With one line for each run."""
    indented = json.dumps(data, indent=1)
    Path(path).write_text(re.sub(r"\{[^][{}]*\}", lambda flat: " ".join(flat[0].split()), indented) + "\n", encoding="utf-8")


def publish(data: Data) -> None:
    """Replaces the committed results of the parts that `data` has. The baseline is left out."""
    before = json.loads(RESULTS.read_text(encoding="utf-8"))
    data = before | data | {"conditions": before["conditions"] | data["conditions"]}
    for part in data.keys() & {"loads", "neighbours"}:
        data[part] = {title: {system: rounds for system, rounds in runs.items() if not system.startswith("baseline")}
                      for title, runs in data[part].items()}
    save(data, RESULTS)
    for path, content in files(data).items():
        if path.read_text(encoding="utf-8") != content:
            path.write_text(content, encoding="utf-8")
            print("written:", path.relative_to(ROOT), file=sys.stderr)


def main() -> int:
    if sys.argv[1:] not in ([], ["--check"]):
        sys.exit(__doc__)
    data = json.loads(RESULTS.read_text(encoding="utf-8"))
    if not sys.argv[1:]:
        publish(data)
    stale = [path for path, content in files(data).items() if path.read_text(encoding="utf-8") != content]
    for path in stale:
        print(f"{path.relative_to(ROOT)} differs from {RESULTS.relative_to(ROOT)}: run python3 tests/bench/report.py")
    return int(bool(stale))


if __name__ == "__main__":
    sys.exit(main())
