#!/usr/bin/env python3
"""Large aggregations and replies on shards of one node each: their time, a bystander's longest wait, and peak memory.

usage: tests/bench/aggregate_scale.py DOCUMENTS SHARDS [FLAG...]    the flags are lockstepd's
"""

import contextlib
import multiprocessing
import os
import sys
import time

sys.path.insert(0, os.path.join(os.path.dirname(__file__), "..", "integration"))
from cluster import Cluster, RespError, wait_for
from shards import ShardedCluster

QUERIES = {
    "top ten groups": "FT.AGGREGATE i * GROUPBY 1 @t REDUCE COUNT 0 AS n SORTBY 2 @n DESC MAX 10",
    "COUNT_DISTINCT": "FT.AGGREGATE i * GROUPBY 0 REDUCE COUNT_DISTINCT 1 @t AS n",
    "COUNT_DISTINCTISH": "FT.AGGREGATE i * GROUPBY 0 REDUCE COUNT_DISTINCTISH 1 @t AS n",
    "a cursor over all keys": "FT.AGGREGATE i * LOAD 1 @__key WITHCURSOR COUNT 1 MAXIDLE 1",
    "100,000 rows": "FT.AGGREGATE i * LOAD 2 @__key @t LIMIT 0 100000",
    "FT.SEARCH of 100,000": "FT.SEARCH i * LIMIT 0 100000",
    "FT.TAGVALS": "FT.TAGVALS i t",
}


def bystander(nodes, command, done, longest):
    clients = [node.client() for node in nodes]
    while not done.wait(0.001):
        for client in clients:
            began = time.monotonic()
            client.once(*command)
            longest.value = max(longest.value, time.monotonic() - began)


def memory_mib(node, field):
    with open(f"/proc/{node.process.pid}/status") as status:
        return next(int(line.split()[1]) for line in status if line.startswith(field)) // 1024


def measure(nodes, name, query):
    done, waits = multiprocessing.Event(), [multiprocessing.Value("d") for _ in range(2)]
    bystanders = [multiprocessing.Process(target=bystander, args=(nodes, command, done, longest))
                  for command, longest in zip([("PING",), ("GET", "absent")], waits)]
    for node in nodes:
        with open(f"/proc/{node.process.pid}/clear_refs", "w") as file:
            file.write("5")  # resets the peak
    before = [memory_mib(node, "VmRSS") for node in nodes]
    for process in bystanders:
        process.start()
    with nodes[0].client() as client:
        began = time.monotonic()
        reply = client.pipeline([query.split()])[0]
        seconds = time.monotonic() - began
    done.set()
    for process in bystanders:
        process.join()
    growth = max(memory_mib(node, "VmHWM") - rss for node, rss in zip(nodes, before))
    shown = reply if isinstance(reply, RespError) else f"{len(reply)} items: {reply[:2]}"
    print(f"{name:24} {seconds:5.2f} s, longest PING {1000 * waits[0].value:4.0f} ms, GET {1000 * waits[1].value:4.0f} ms, "
          f"{max(before)} + {growth:3} MiB, {str(shown)[:70]}", flush=True)


def main(documents, shards, flags):
    with contextlib.ExitStack() as stack:
        cluster = stack.enter_context(Cluster(1, flags=flags) if shards == 1 else ShardedCluster((1,) * shards, flags))
        client = stack.enter_context(cluster.nodes[0].client())
        client.call("FT.CREATE", "i", "SCHEMA", "t", "TAG")
        for first in range(0, documents, 10000):
            numbers = range(first, min(first + 10000, documents))
            client.write_all([("HMSET", f"{{{i // 1000}}}:{i}", "t", f"visitor{i}") for i in numbers])
        wait_for(lambda: client.call("FT.SEARCH", "i", "*", "LIMIT", 0, 0) == [documents])
        for name, query in QUERIES.items():
            measure(cluster.nodes, name, query)


if __name__ == "__main__":
    main(int(sys.argv[1]), int(sys.argv[2]), sys.argv[3:])
