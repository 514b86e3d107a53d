"""The load of shards, and `shard-balance elastic`."""

import contextlib
import json
import os
import threading

from cluster import PATIENCE, Cluster, lockstepd_path, wait_for
from harness import Skip, expect, expect_equal, expect_error, test
from pool import Pool
from shards import ShardedCluster, key_in_slots, key_slot

QUICK = ["--election-timeout-ms", 100]  # `elastic` waits for 100 of them


def loads(cluster):
    return [row["load"] for row in cluster.status()["shards"]]


def store_sets(node, slots, count):
    """Commands that each intersect two large sets in one of these slots."""
    tags = [key_in_slots(slots, "t%d-" % i) for i in range(count)]
    for tag in tags:
        for half in "ab":
            node.call("SADD", "{%s}%s" % (tag, half), *range(10**6, 10**6 + 10000))
    return [("SINTERCARD", 2, "{%s}a" % tag, "{%s}b" % tag) for tag in tags]


@contextlib.contextmanager
def repeating(node, commands):
    stop = threading.Event()

    def run():
        with node.client() as client:
            while not stop.is_set():
                client.pipeline(commands)

    thread = threading.Thread(target=run)
    thread.start()
    try:
        yield
    finally:
        stop.set()
        thread.join()


@test
def load_is_execution_time_and_a_get_counts_one():
    with ShardedCluster() as cluster:
        first, second = (shard.nodes[0] for shard in cluster.shards)
        costly, key = store_sets(first, range(8192), 1), cluster.key_in(cluster.shards[1])
        with first.client() as heavy, second.client() as light:
            light.pipeline([("GET", key)] * 5000)
            heavy.pipeline(costly * 500)
        shown = wait_for(lambda: (now := loads(cluster))[0] > 5000 and now[1] > 0 and now, what="the load of both shards")
        expect(shown[1] < 2000, "5,000 GETs in 10 s have the load %d", shown[1])


@test
def elastic_relieves_a_shard_that_is_busy_with_few_costly_requests():
    with ShardedCluster(flags=QUICK) as cluster:
        node = cluster.first.nodes[0]
        costly = store_sets(node, range(8192), 8)
        for i in range(8):  # as much memory, so that `auto` would see no reason to move
            key = key_in_slots(range(8192, 16384), "cold%d-" % i)
            cluster.shards[1].nodes[0].call("SADD", key, *range(10**6, 10**6 + 20000))

        def kept():
            slots = cluster.slots_of(cluster.first)
            return sum(key_slot(command[2]) in slots for command in costly)

        with repeating(node, costly):
            node.call("CONFIG", "SET", "shard-balance", "elastic")
            wait_for(lambda: "goal of the balancer: auto load" in node.log_text(), 2 * PATIENCE, "a goal", interval=0.2)
            wait_for(lambda: kept() < 8, what="a move")
            cluster.wait_idle()
        expect(2 <= kept() <= 6, "the first shard has kept %d of 8 busy slots", kept())


@test
def elastic_divides_the_load_of_a_single_shard_when_it_gets_a_second():
    with ShardedCluster([1], flags=[*QUICK, "--shard-balance", "elastic"]) as cluster:
        node = cluster.first.nodes[0]
        costly = store_sets(node, range(8192, 16384), 8)
        with repeating(node, costly):
            added = cluster.add_shard()
            wait_for(lambda: cluster.slots_of(added), 2 * PATIENCE, "slots for the new shard", interval=0.2)
            cluster.wait_idle()
        slots = cluster.slots_of(added)
        moved = sum(key_slot(command[2]) in slots for command in costly)
        expect(2 <= moved <= 6, "the new shard has got %d of 8 busy slots", moved)


@test
def elastic_gives_a_new_shard_its_share_although_slots_have_just_moved():
    with ShardedCluster(flags=[*QUICK, "--shard-balance", "elastic"], divide=False) as cluster:
        def are_even():
            rows = cluster.status()["shards"]
            return all(abs(row["slots"] - 16384 / len(rows)) < 100 for row in rows)

        wait_for(are_even, what="two even shards")
        cluster.wait_idle()
        cluster.add_shard()
        wait_for(are_even, what="three even shards")


@test
def elastic_needs_a_shard_each_time_that_the_cluster_fills_up():
    with ShardedCluster([1], flags=[*QUICK, "--shard-balance", "elastic", "--maxmemory", "16mb"]) as cluster:
        node = cluster.first.nodes[0]
        for needs in 1, 2:
            for i in range(3500):  # 85 % of one shard
                node.call("SET", "k%d-%d" % (needs, i), os.urandom(4000))
            wait_for(lambda needs=needs: node.log_text().count("needs another one") >= needs, what="the need")
            added = cluster.add_shard()
            wait_for(lambda added=added: cluster.slots_of(added), what="slots for the new shard")
            cluster.wait_idle()


@test
def elastic_takes_a_shard_from_the_pool_when_the_cluster_fills_up():
    with Pool(3, 3, ["maxmemory 16mb"], election_timeout_ms=300) as pool:
        def slots():
            return {row["name"]: row["slots"] for row in json.loads(pool.call("LOCKSTEP", "SHARD", "STATUS"))["shards"]}

        pool.run("init", "--shards", 1)
        pool.call("CONFIG", "SET", "shard-balance", "elastic")
        values = {"k%d" % i: os.urandom(40000) for i in range(355)}  # 85 % of one shard
        for key, value in values.items():
            pool.call("SET", key, value)
        wait_for(lambda: slots().get("shard-2", 0) > 7000, 3 * PATIENCE, "slots for a new shard", interval=0.5)
        expect_equal(pool.counts("free"), {1: 1, 2: 1, 3: 1}, "the free nodes")
        expect(all(pool.call("GET", key) == value for key, value in values.items()), "a value is lost")


@test
def elastic_waits_for_feature_level_12():
    older = os.path.join(os.path.dirname(lockstepd_path()), "tests", "integration", "lockstepd_level_10")
    if not os.path.exists(older):
        raise Skip("no %s" % older)
    with Cluster(1, binary=older) as cluster, cluster.nodes[0].client() as client:
        expect("level 12" in expect_error(client, "ERR", "CONFIG", "SET", "shard-balance", "elastic"), "the error")
        expect_equal(client.call("CONFIG", "SET", "shard-balance", "auto"), "OK", "the older value")
