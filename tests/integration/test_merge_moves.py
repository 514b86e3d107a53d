"""Merged keys move between shards while two regions write them."""

import concurrent.futures
import threading

from cluster import CALM, wait_for
from harness import expect_equal, test
from shards import ShardedCluster
from test_shard_regions import REGIONS, tool

COUNTERS = ["cart:n%d" % i for i in range(8)]
LARGE, STOCK, FIELDS = "cart:{a}large", "stock:{a}", 3000  # slot 15495


def count_until(stop, node):
    """Returns the number of rounds. An error fails the test."""
    rounds = 0
    with node.client() as client:
        while not stop.wait(0.03):
            for key in COUNTERS:
                client.call("INCR", key)
            client.call("HINCRBY", LARGE, rounds % FIELDS, 1)
            rounds += 1
    return rounds


def move_and_return(cluster, eu, us):
    sale = ("IDMP", "till", 1, "DECRBY", STOCK, 30)
    expect_equal(us.call(*sale), 70, "a sale")
    further = cluster.add_shard(size=2)
    tool(cluster, "shard", "rebalance")
    for node in further.nodes:
        with node.redirect_client() as client:
            expect_equal(client.call("HLEN", LARGE), FIELDS, "fields in the new shard")
    expect_equal(us.call(*sale), 70, "the retry of the sale")
    expect_equal(eu.call("DECRBY", STOCK, 30), 40, "a sale in the other region")
    tool(cluster, "shard", "remove", "s1")


@test
def merged_keys_move_under_writes():
    with ShardedCluster((2,), regions=REGIONS, flags=CALM) as cluster, concurrent.futures.ThreadPoolExecutor() as pool:
        eu, us = cluster.first.nodes
        tool(cluster, "prefix", "merge", "cart:")
        tool(cluster, "prefix", "merge", "stock:", "bounded")
        eu.call("HSET", LARGE, *(word for field in range(FIELDS) for word in (field, 0)))
        us.call("INCRBY", STOCK, 100)
        wait_for(lambda: us.once("HLEN", LARGE) == FIELDS, what="the hash in us")
        stop = threading.Event()
        writers = [pool.submit(count_until, stop, node) for node in (eu, us)]
        try:
            move_and_return(cluster, eu, us)
        finally:
            stop.set()
        rounds = sum(writer.result() for writer in writers)
        tool(cluster, "check", "--wait", 30)
        for node in (eu, us):
            expect_equal(node.call("MGET", STOCK, *COUNTERS), [b"40"] + [b"%d" % rounds] * len(COUNTERS), "the counters")
            expect_equal(sum(map(int, node.call("HVALS", LARGE))), rounds, "increments of fields")
