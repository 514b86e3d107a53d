"""The part "transactions" of the comparison: a transfer between two keys in MULTI and EXEC, within and across shards.

`lockstep bench` sends no sequences of commands, so the load is made here. The balances are checked at the end."""

import contextlib
import itertools
import os
import random
import selectors
import statistics
import time
from collections.abc import Iterator
from typing import Any

import report
import sharded_systems
import systems
from cluster import Client
from meters import cpu_us, say

ACCOUNTS = [b"account:%d" % i for i in range(10000)]


def transfers(givers: list[bytes], takers: list[bytes]) -> Iterator[bytes]:
    draw = random.Random(1).choice
    return itertools.cycle([Client.encode("MULTI") + Client.encode("DECR", draw(givers))
                            + Client.encode("INCR", draw(takers)) + Client.encode("EXEC") for _ in ACCOUNTS])


def exchange(clients: list[Client], requests: Iterator[bytes], seconds: float) -> list[float]:
    """Each client has one transfer in flight. Returns their latencies in ms."""
    end, latencies, sent = time.monotonic() + seconds, [], {}
    with selectors.DefaultSelector() as selector:
        for client in clients:
            selector.register(client.socket, selectors.EVENT_READ, bytearray())
            sent[client.socket] = time.monotonic()
            client.socket.sendall(next(requests))
        while sent:
            ready = selector.select(30)
            if not ready:
                raise RuntimeError("a transfer got no reply")
            for (socket, _, _, reply), _ in ready:
                reply += socket.recv(4096) or b"\n-closed"
                if b"\n-" in reply:
                    raise RuntimeError(f"a transfer has failed: {reply.decode()}")
                if reply.count(b"\n") < 6:  # OK, QUEUED twice, and an array of two
                    continue
                reply.clear()
                now = time.monotonic()
                latencies.append(1000 * (now - sent.pop(socket)))
                if now < end:
                    sent[socket] = now
                    socket.sendall(next(requests))
    return latencies


def run(system: Any, port: int, requests: Iterator[bytes], connections: int, seconds: float) -> dict[str, float]:
    with contextlib.ExitStack() as stack:
        clients = [stack.enter_context(Client(port)) for _ in range(connections)]
        exchange(clients, requests, 0)  # opens the sessions at other shards
        before, began = list(map(cpu_us, system.processes)), time.monotonic()
        latencies = exchange(clients, requests, seconds)
        rate = len(latencies) / (time.monotonic() - began)
        used = [(cpu_us(process) - start) / len(latencies) for process, start in zip(system.processes, before)]
    system.settle()
    figures = {"rate": rate, "p50": statistics.median(latencies), "cpu": max(used), "cpu_all": sum(used)}
    return {name: float(f"{value:.4g}") for name, value in figures.items()}


def measure(args: Any) -> dict[str, Any]:
    """connections -> case -> the figures of each round"""
    runs: Any = {}
    with contextlib.ExitStack() as stack:
        place = os.path.join(args.dir, "transactions-")
        one = stack.enter_context(systems.Lockstep(place + "one", flags=args.flag))
        three = stack.enter_context(sharded_systems.Lockstep(place + "three", sharded_systems.even_slots(3),
                                                             flags=args.flag))
        keys = [[key for key in ACCOUNTS if three.shard_of(key) == shard] for shard in range(3)]
        second = three.cluster.shards[1].leader().port
        cases = {"group": (one, one.server()[0], transfers(keys[1], keys[2])),
                 "shard": (three, second, transfers(keys[1], keys[1])),
                 "across": (three, second, transfers(keys[1], keys[2])),
                 "contended": (three, second, transfers(keys[1][:1], keys[2][:1]))}
        if args.valkey:
            valkey = stack.enter_context(systems.Redis(place + "valkey", args.valkey, durable=True))
            cases["valkey"] = (valkey, valkey.server()[0], transfers(keys[1], keys[2]))
        for number, connections in itertools.product(range(args.rounds), report.TRANSACTION_CLIENTS):
            for name in sorted(cases, reverse=number % 2 == 1):
                figures = run(*cases[name], int(connections), args.time)
                runs.setdefault(connections, {}).setdefault(name, []).append(figures)
                say(f"round {number + 1} of {args.rounds}  transactions  {name:<10} {connections:>2}  {figures}")
        for name, (_, port, _) in cases.items():
            if sum(int(balance or 0) for balance in sharded_systems.ask(port, "MGET", *ACCOUNTS)) != 0:
                raise RuntimeError(f"the balances of the case {name} don't add up to 0")
    return runs
