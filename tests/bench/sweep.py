"""Scenario "sweep": the CPU time of each command on keys, at usual sizes, divided by that of Valkey.

Both are single servers that sync each write, and all their threads count. They take turns, and the commands are
pipelined, so that the sockets hide no difference. Collections have --elements elements. The exit code is 1 if a command
costs more than 1.5 times Valkey's, and has no reason."""

import os
import statistics
from collections.abc import Callable
from types import SimpleNamespace
from typing import Any

import cost
from cluster import Client
from meters import cpu_us_of_pid
from systems import Lockstep, Redis, find_peer

FACTOR = 1.5
ROUND_US = 8000
PIPELINE_MAX = 1000
# Beside the keys of cost.py: two dense HyperLogLogs, and two bitmaps of a million bits.
FILL = """for i = 1, 20000 do redis.call('PFADD', 'dense' .. i % 2, i) end
redis.call('SET', 'bits', string.rep('U', 125000))
redis.call('SETBIT', 'zeros', 999999, 1)"""
ROWS = """
PFADD dense0 x|PFCOUNT dense0|PFCOUNT dense0 dense1|PFMERGE tmp dense0 dense1|BITCOUNT bits|BITPOS zeros 1
BITOP AND tmp bits zeros|SETBIT bits 99 1; SETBIT bits 99 0|ZRANGE zset 0 99 WITHSCORES|LRANGE list 0 99
XRANGE stream - + COUNT 100|GEOSEARCH geo FROMLONLAT 50 0 BYRADIUS 200 km ASC WITHDIST
"""
# Why the rows that begin so may cost more.
REASONS: dict[tuple[str, ...], str] = {
    ("BL", "BR", "BZ"): "the connection's next command waits until the log shows that this one did not block",
    ("RENAME str",): "a string lies behind its name in one block, so RENAME copies it, and hashes it for the digest",
    ("GEO",): "sines are series in extended precision, so that all processors and C libraries agree",
    ("DUMP",): "each element is converted to Redis's format, in which Valkey has it already",
    ("KEYS",): "the walk finds each key from a cursor, so that it can pause for other clients",
    ("ZUNION",): "each member is inserted into the packed leaves of two trees, which save memory",
}


class Meter(cost.Meter):
    def cpu_us(self) -> float:
        return cpu_us_of_pid(self.pid)


def rows() -> list[str]:
    return cost.rows() + ROWS.strip().replace("\n", "|").split("|")


def meter_of(port: int, process: Any, elements: int) -> Meter:
    meter = Meter(SimpleNamespace(port=port, process=process))
    meter.fill(elements)
    meter.client.call("EVAL", FILL, 0)
    return meter


def prepare(meter: Meter, row: str) -> bytes:
    """Undoes what earlier rows left, and returns the request, which includes the row's setup."""
    meter.client.call("DEL", "tmp")
    meter.client.call("SET", "n", 1)
    return b"".join(Client.encode(*command) for command in cost.commands_of(row.replace("=>", "REPLACE;")))


def measure(meters: list[Meter], row: str, rounds: int) -> list[float] | None:
    """The median cost at each server. None: one refuses the row."""
    for meter in meters:
        request = prepare(meter, row)
    first = [spent for meter in meters if (spent := meter.spend(request, 100)) is not None]
    if len(first) < len(meters):
        return None
    times = max(20, min(PIPELINE_MAX, int(ROUND_US / min(first))))
    runs = [[meter.spend(request, times) or 0.0 for meter in meters] for _ in range(rounds)]
    return [statistics.median(costs) for costs in zip(*runs)]


def run(args: Any, say: Callable[[str], None]) -> int:
    valkey = find_peer("valkey", args.valkey, required=True)
    with (Lockstep(os.path.join(args.dir, "sweep"), nodes=1, flags=args.flag) as own,
          Redis(os.path.join(args.dir, "sweep-valkey"), valkey, durable=True) as peer):
        meters = [meter_of(*system.server(), args.elements) for system in (own, peer)]
        costs = {row: measure(meters, row, args.rounds) for row in rows() if args.only in row}
        for meter in meters:
            meter.close()
    ranked = sorted((pair[0] / pair[1], row, *pair) for row, pair in costs.items() if pair)
    if not ranked:
        raise RuntimeError(f"no row that both servers execute contains {args.only!r}")
    unexplained = 0
    say(f"{'CPU time in us':<72}{'Lockstep':>10}{'Valkey':>10}{'ratio':>7}")
    for ratio, row, own_us, peer_us in ranked:
        reason = next((why for names, why in REASONS.items() if row.startswith(names)), None)
        unexplained += ratio > FACTOR and reason is None
        say(f"{row:<72}{own_us:10.2f}{peer_us:10.2f}{ratio:7.2f}" + (f"  {reason or 'NO REASON'}" if ratio > FACTOR else ""))
    say(f"Refused by one of the servers: {', '.join(row for row in costs if not costs[row]) or 'none'}")
    say(f"{len(ranked)} rows, median ratio {statistics.median(row[0] for row in ranked):.2f}; "
        f"{sum(row[0] > FACTOR for row in ranked)} above {FACTOR}, {unexplained} of them without a reason")
    return 1 if unexplained else 0
