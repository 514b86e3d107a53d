"""Scenario "neighbours", which is also a part of the comparison: the latency of one user's small writes at a fixed rate,
alone and while another user floods the same server with deep pipelines.

In each round every system starts on empty data. Only one system runs at a time."""

import os
import time
from collections.abc import Callable
from functools import partial
from statistics import median
from typing import Any, NamedTuple

import report
import systems
from cluster import HOST, Client
from meters import load, say

ROUNDS_MAX = 3
RATE = 1000  # writes per second
WARMUP_S, MEASURED_S = 0.5, 2.0
FLOOD_S = WARMUP_S + MEASURED_S + 0.2  # the flood begins before the small writes and ends after them
FLOOD_CONNECTIONS = 4
SET_MEMBERS = 2000
TIMED_CALLS = 21
PASSWORD = "bench"
SCRIPT = "local sum = 0 for i = 1, 100000 do sum = sum + i % 7 end return redis.call('SET', KEYS[1], sum)"


class Flood(NamedTuple):
    title: str
    command: str
    depth: int


def prepare(client: Client) -> list[Flood]:
    """Creates the users and the neighbour's data. The SETs come last, so that a snapshot of them delays no other run."""
    for user in ("writer", "neighbour"):
        client.call("ACL", "SETUSER", user, "on", ">" + PASSWORD, "~*", "+@all")
    for key in ("left", "right"):
        client.call("SADD", key, *(f"{key}:{i}" for i in range(SET_MEMBERS)))
    digest = client.call("SCRIPT", "LOAD", SCRIPT).decode()
    return [Flood("scripts", f"EVALSHA {digest} 1 sum", 64), Flood("set unions", "SUNIONSTORE union left right", 64),
            Flood("SETs", "SET flood:{key} {value}", 1024)]


def command_ms(client: Client, flood: Flood) -> float:
    """The median duration in SLOWLOG, on an idle server. Under load it would include waiting for a CPU core."""
    words, option = flood.command.split(), "slowlog-log-slower-than"
    threshold = client.call("CONFIG", "GET", option)[1]
    client.call("CONFIG", "SET", option, 0)
    client.call("SLOWLOG", "RESET")
    for _ in range(TIMED_CALLS):
        client.call(*words)
    entries = client.call("SLOWLOG", "GET", -1)
    client.call("CONFIG", "SET", option, threshold)
    return median(time_us for _, _, time_us, command, *_ in entries if command[0].decode().upper() == words[0]) / 1000


def send(args: Any, port: int, user: str, *options: Any, connected: Callable[[], Any] | None = None) -> Any:
    result = load(args, f"{HOST}:{port}", "--keys", 100000, *options, connected=connected,
                  env=os.environ | {"LOCKSTEP_USER": user, "LOCKSTEP_PASSWORD": PASSWORD})
    if result["errors"] or result["disconnects"]:
        raise RuntimeError(f"requests of the user {user} failed: {result['first_error'] or 'a connection was lost'}")
    return result


def small_writes(args: Any, port: int) -> dict[str, float]:
    """The depth lets each write be sent when it is due. With --requests, even the slowest reply is waited for."""
    latency_us = send(args, port, "writer", "--command", "SET {key} {value}", "--rate", RATE, "-c", 10, "-P", 1024,
                      "--warmup", WARMUP_S, "--requests", int(RATE * MEASURED_S))["latency_us"]
    return {"p50_ms": latency_us["p50"] / 1000, "p99_ms": latency_us["p99"] / 1000}


def beside(args: Any, port: int, flood: Flood) -> dict[str, float]:
    """The flood's rate includes its last pipelines and their time, since a server may answer a whole pipeline at once."""
    with Client(port) as client:
        figures = {"command_ms": command_ms(client, flood)}
    began = time.monotonic()
    result = send(args, port, "neighbour", "--command", flood.command, "-c", FLOOD_CONNECTIONS, "-P", flood.depth,
                  "--time", FLOOD_S, connected=lambda: figures.update(small_writes(args, port)))
    return figures | {"rate": result["latency_us"]["count"] / (time.monotonic() - began)}


def run_round(args: Any, system: systems.System) -> dict[str, dict[str, float]]:
    reign, port = system.settle(), system.server()[0]
    with Client(port) as client:
        floods = prepare(client)
    cases = {report.ALONE: small_writes(args, port)}
    for flood in floods:
        cases[flood.title] = beside(args, port, flood)
        if system.settle() != reign:
            raise RuntimeError(f"the leader changed during the flood of {flood.title}")
    return cases


def measure(args: Any) -> dict[str, report.Runs]:
    """flood -> system -> the figures of each round"""
    lockstep = partial(systems.Lockstep, flags=args.flag)
    makers = {"lockstep": lockstep, "baseline": args.baseline and partial(lockstep, binary=args.baseline),
              "valkey": args.valkey and partial(systems.Redis, binary=args.valkey, durable=True)}
    runs: dict[str, report.Runs] = {}
    for number in range(min(args.rounds, ROUNDS_MAX)):
        for name in filter(makers.get, makers):
            with makers[name](os.path.join(args.dir, "neighbours")) as system:
                for title, figures in run_round(args, system).items():
                    rounded = {field: float(f"{value:.4g}") for field, value in figures.items()}
                    runs.setdefault(title, {}).setdefault(name, []).append(rounded)
                    say(f"round {number + 1}  neighbours  {name:<8} {title:<10} {rounded}")
    return runs


def run(args: Any, _say: Callable[[str], None]) -> int:
    args.valkey = systems.find_peer("valkey", args.valkey, required=False)
    runs = measure(args)
    print(report.neighbours({"neighbours": runs, "conditions": {}}), end="")
    if args.json:
        report.save(runs, args.json)
    return 0
