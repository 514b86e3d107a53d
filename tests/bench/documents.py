"""The part "json" of the comparison: what JSON documents cost beside strings, in the leader's CPU time and in memory.

Memory is used_memory_dataset for 30 to 40 MB of documents. An order consists of records of 100 bytes.
"""

import contextlib
import itertools
import json
import os
from typing import Any

import loads
import systems
from meters import say
from values import fill

KEYS = 10000
# Enough to outweigh the 2 MB of pages that the allocator has only begun to fill.
DATASET_BYTES = 40 * 10 ** 6


def text_of(value: Any) -> str:
    return json.dumps(value, separators=(",", ":"))


def item(i: int) -> dict:
    return {"sku": "sku-%07d" % i, "title": "A-product-with-an-ordinary-name", "price": 19.99, "count": i % 9,
            "sale": i % 2 == 0}


def order(size: int) -> str:
    """A document of about `size` bytes."""
    return text_of({"id": 123456, "customer": {"name": "A-customer", "email": "customer@example.com"},
                    "tags": ["new", "gift"], "items": [item(i) for i in range(size // 100 - 1)]})


SHAPES = {
    "orders of 1 KB": lambda: order(1000),
    "orders of 10 KB": lambda: order(10 ** 4),
    "orders of 10 MB": lambda: order(10 ** 7),
    "embeddings of 768": lambda: text_of({"vector": [1 / (i + 3) for i in range(768)]}),
    "100,000 counters": lambda: text_of({"user%d" % i: i for i in range(100000)}),
    "100,000 integers": lambda: text_of(list(range(100000))),
}


# title -> the command, and the one with a string of the small document
COMMANDS = {"`JSON.SET` of 1 KB": ("JSON.SET j{key} $ " + order(1000), "SET {key} " + order(1000)),
            "`JSON.GET` of 1 KB": ("JSON.GET j{key} $", "GET {key}"),
            "`JSON.GET` of a path in 1 KB": ("JSON.GET j{key} $.customer.name", "GET {key}"),
            "`JSON.NUMINCRBY` in 1 KB": ("JSON.NUMINCRBY j{key} $.items[5].count 1", "SET {key} " + order(1000)),
            "`JSON.NUMINCRBY` in 10 MB": ("JSON.NUMINCRBY large $.items[54321].count 1", None)}


def measure_speed(args: Any) -> loads.Results:
    runs: Any = {}
    with contextlib.ExitStack() as stack:
        own = stack.enter_context(systems.Lockstep(os.path.join(args.dir, "json"), flags=args.flag))
        sides = [("lockstep", own, 0), ("string", own, 1)]
        if args.valkey:
            valkey = systems.Redis(os.path.join(args.dir, "json-valkey"), args.valkey, durable=True)
            sides.append(("valkey", stack.enter_context(valkey), 1))
        own.cluster.leader().call("JSON.SET", "large", "$", order(10 ** 7))
        for _, system, kind in sides:
            loads.fill(args, system, loads.Load("JSON", [], fill=COMMANDS["`JSON.SET` of 1 KB"][kind], keys=KEYS))
        for number, (title, commands) in itertools.product(range(args.rounds), COMMANDS.items()):
            for name, system, kind in sides[::-1] if number % 2 else sides:
                if commands[kind]:
                    figures = loads.run_load(args, system, loads.Load(title, [commands[kind]], keys=KEYS), False)
                    runs.setdefault(title, {}).setdefault(name, []).append(figures)
                    say(f"round {number + 1} of {args.rounds}  {title:<30} {name:<10} {figures['rate']:9.0f}/s")
    return runs


def memory_ratio(args: Any, text: str) -> float:
    n = DATASET_BYTES // len(text)
    with systems.Lockstep(os.path.join(args.dir, "json"), flags=args.flag, nodes=1) as own:
        fill(own.server()[0], (("JSON.SET", "j:%d" % i, "$", text) for i in range(n)))
        return round(int(own.cluster.leader().info()["used_memory_dataset"]) / (n * len(text)), 3)


def measure(args: Any) -> dict[str, Any]:
    return {"runs": measure_speed(args), "memory": {title: memory_ratio(args, make()) for title, make in SHAPES.items()}}
