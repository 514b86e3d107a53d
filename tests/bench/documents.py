"""Scenario "documents": what JSON documents cost beside strings, in the leader's CPU time and in memory."""

import argparse
import json
import os
import statistics
import time
from typing import Any, Callable

from cluster import Client
from values import Own, cost_of, fill, line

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


def measure_speed(args: argparse.Namespace, say: Callable[[str], None]) -> None:
    small = order(1000)
    pairs = [("JSON.SET, SET of 1 KB", "JSON.SET j:__rand_int__ $ " + small, "SET s:__rand_int__ " + small, 2),
             ("JSON.GET, GET of 1 KB", "JSON.GET j:__rand_int__ $", "GET s:__rand_int__", 2),
             ("a path in 10 MB, in 10 KB", 'JSON.SET large $.items[54321].sku "__rand_int__"',
              'JSON.SET medium $.items[54].sku "__rand_int__"', 3)]
    with Own(os.path.join(args.dir, "documents"), 3) as own, Client(own.port, timeout=60) as client:
        fill(own.port, (("JSON.SET", "j:%012d" % i, "$", small) for i in range(KEYS)))
        fill(own.port, (("SET", "s:%012d" % i, small) for i in range(KEYS)))
        client.call("JSON.SET", "medium", "$", order(10 ** 4))
        large = order(10 ** 7)
        begin = time.monotonic()
        client.call("JSON.SET", "large", "$", large)
        say("JSON.SET of 10 MB: %.0f ms" % (1000 * (time.monotonic() - begin)))
        for title, first, second, most in pairs:
            costs = [[cost_of(own, command, args.commands // 5, KEYS) for command in (first, second)]
                     for _ in range(args.rounds)]
            say(line(title, "us", *[statistics.median(side) for side in zip(*costs)], most))


def measure_memory(args: argparse.Namespace, say: Callable[[str], None]) -> None:
    for title, make in SHAPES.items():
        text = make()
        n = DATASET_BYTES // len(text)
        with Own(os.path.join(args.dir, "documents"), 1) as own:
            fill(own.port, (("JSON.SET", "j:%d" % i, "$", text) for i in range(n)))
            used = int(own.cluster.leader().info()["used_memory_dataset"])
            say(line(title, "MB", used / 1e6, n * len(text) / 1e6, 1.5))


def run(args: argparse.Namespace, say: Callable[[str], None]) -> int:
    measure_speed(args, say)
    measure_memory(args, say)
    return 0
