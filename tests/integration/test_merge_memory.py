"""Merge prefixes at the memory limit: what linked and cut-off regions admit, and merges that don't fit."""

from concurrent.futures import ThreadPoolExecutor

from cluster import RespError, wait_for
from harness import expect, expect_equal, test
from merge import Merged

LIMIT = 2 << 20
VALUE = "v" * 20000


def fill(node, prefix):
    """Writes until -OOM, or twice the limit. Returns the keys."""
    keys = []
    with node.client() as client:
        try:
            while len(keys) * len(VALUE) < 2 * LIMIT:
                client.call("SET", "%s%d" % (prefix, len(keys)), VALUE)
                keys.append("%s%d" % (prefix, len(keys)))
        except RespError as error:
            expect_equal(error.code, "OOM", "the refusal")
    return keys


def missing_bytes(node):
    return sum(peer["missing_bytes"] for peer in node.status()["merge"]["from"])


def cut_all(cluster):
    cluster.wait_merged()
    cluster.cut("eu")
    cluster.cut("us")


@test
def linked_regions_fill_the_whole_limit_and_converge():
    with Merged("m:", flags=["--maxmemory", LIMIT]) as cluster:
        eu = cluster.nodes[0]
        wait_for(lambda: int(eu.info("merge")["merge_write_limit"]) == LIMIT, what="the regions to be linked")
        eu.call("SET", "m:large", "v" * (LIMIT * 2 // 5))
        eu.call("DEL", "m:large")
        cluster.wait_merged()
        with ThreadPoolExecutor() as pool:
            keys = sum(pool.map(lambda node: fill(node, "m:" + node.region), cluster.nodes), [])
        expect(len(keys) * len(VALUE) > 0.9 * LIMIT, "%d keys were admitted" % len(keys))
        cluster.wait_value(len(keys), "EXISTS", *keys)


@test
def what_cut_off_regions_admit_fits_after_the_heal():
    with Merged("m:", flags=["--maxmemory", LIMIT]) as cluster:
        cut_all(cluster)
        keys = [key for node in cluster.nodes for key in fill(node, "m:" + node.region)]
        expect(0.9 * LIMIT < len(keys) * len(VALUE) <= LIMIT, "%d keys were admitted" % len(keys))
        cluster.heal()
        cluster.wait_value(len(keys), "EXISTS", *keys)


@test
def a_merge_that_does_not_fit_waits_until_keys_are_deleted():
    with Merged("m:", regions=("eu", "us"), flags=["--maxmemory", LIMIT]) as cluster:
        eu, us = cluster.nodes
        old = []
        for turn in range(3):
            old += fill(eu, "m:old%d." % turn)
            eu.call("DEL", old.pop())
            cluster.wait_value(len(old), "EXISTS", *old)
        cut_all(cluster)
        for node in cluster.nodes:
            node.call("DEL", *old)
        kept, dropped = fill(eu, "m:eu"), fill(us, "m:us")
        cluster.heal()
        wait_for(lambda: missing_bytes(eu) > 0 and "waits for memory" in eu.log_text(), what="a warning")
        eu.restart()
        eu.wait_up()
        wait_for(lambda: missing_bytes(eu) > 0, what="the merge to wait after a restart")
        expect(eu.call("EXISTS", *kept, *dropped) * len(VALUE) < 1.25 * LIMIT, "the data is within its limit")
        expect_equal(us.call("DEL", *dropped), len(dropped), "deleted keys")
        cluster.wait_value(len(kept), "EXISTS", *kept)
        cluster.wait_value(0, "EXISTS", *dropped)
        wait_for(lambda: missing_bytes(eu) + missing_bytes(us) == 0, what="the end of the warning")


@test
def expired_keys_make_room_for_a_merge():
    """The heartbeats that let a region purge keys wait behind the merge, and so does the extension of one key."""
    with Merged("m:", regions=("eu", "us"), flags=["--maxmemory", LIMIT]) as cluster:
        eu, us = cluster.nodes
        keys = ["m:%d" % i for i in range(int(0.7 * LIMIT) // len(VALUE))]
        eu.call("SET", "m:extended", "kept")
        for key in keys:
            eu.call("SET", key, VALUE)
            wait_for(lambda: us.call("EXISTS", key) == 1, what="the key in us")
        cut_all(cluster)
        for node in cluster.nodes:
            for key in keys:
                node.call("SET", key, node.region + VALUE)
        us.call("EXPIRE", "m:extended", 3600)
        cluster.heal()
        wait_for(lambda: missing_bytes(eu) > 0 and missing_bytes(us) > 0, what="both merges to wait")
        expect_equal(eu.call("TTL", "m:extended"), -1, "the TTL before the extension is merged")
        eu.call("PEXPIRE", "m:extended", 1)  # during a long cut, a full node would evict it
        for node in cluster.nodes:
            for key in keys:
                node.call("PEXPIRE", key, 1)
        cluster.wait_value(b"kept", "GET", "m:extended")
        wait_for(lambda: missing_bytes(eu) + missing_bytes(us) == 0, what="the end of the warning")


@test
def full_caches_evict_to_merge():
    with Merged("m:", flags=["--maxmemory", LIMIT, "--maxmemory-policy", "allkeys-lru"]) as cluster:
        cut_all(cluster)
        keys = [key for node in cluster.nodes for key in fill(node, "m:" + node.region)]
        expect(len(keys) * len(VALUE) >= 6 * LIMIT, "no write is refused")
        cluster.heal()
        wait_for(lambda: len({tuple(node.call("MGET", *keys)) for node in cluster.nodes}) == 1, interval=0.2,
                 what="equal keys in all regions")


@test
def cells_count_when_many_elements_replace_a_large_one():
    with Merged("m:", regions=("eu", "us"), flags=["--maxmemory", 32 << 20]) as cluster:
        eu, keys = cluster.nodes[0], ["m:%d" % n for n in range(100)]
        eu.call("SADD", "m:set", *range(20000))
        for key in keys:
            eu.call("HSET", key, "f", "x" * 115000)
        with eu.client() as client:
            reply = client.pipeline([("MULTI",), *(("COPY", "m:set", key, "REPLACE") for key in keys), ("EXEC",)])[-1]
        expect(isinstance(reply, RespError) and "OOM " in str(reply), "the reply is %.100r", reply)
