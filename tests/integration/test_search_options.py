"""The default dialect, and indexes near maxmemory."""

import random

from cluster import Cluster, wait_for
from harness import cluster_test, expect_equal, expect_error, test
from shards import sharded_test
from test_backup import run
from test_shard_tools import address

NOT_KEPT_OF_A = ("FT.SEARCH", "i", "-@status:{keep} @tenant:{a}", "NOCONTENT")


def check_default_dialect(nodes):
    with nodes[0].client() as client:
        client.call("FT.CREATE", "i", "SCHEMA", "status", "TAG", "tenant", "TAG")
        for status in "keep", "old":
            for tenant in "ab":
                client.call("HSET", f"{{{tenant}}}{status}", "status", status, "tenant", tenant)
        expect_equal(client.call(*NOT_KEPT_OF_A)[0], 3, "the matches in dialect 1")
        expect_error(client, "ERR", "FT.CONFIG", "SET", "DEFAULT_DIALECT", 4)
        expect_error(client, "ERR", "FT.CONFIG", "SET", "TIMEOUT", 2)
        expect_equal(client.call("FT.CONFIG", "SET", "default_dialect", 2), "OK", "the reply")
    for node in nodes:
        with node.client() as client:
            expect_equal(client.call(*NOT_KEPT_OF_A), [1, b"{a}old"], "the matches in the default dialect")
            expect_equal(client.call("FT.AGGREGATE", "i", NOT_KEPT_OF_A[2], "GROUPBY", 0, "REDUCE", "COUNT", 0, "AS", "n"),
                         [1, [b"n", b"1"]], "an aggregation")
            expect_equal(client.call(*NOT_KEPT_OF_A, "DIALECT", 1)[0], 3, "the matches of a query with a dialect")
            expect_equal(client.call("FT.CONFIG", "GET", "TIMEOUT"), [], "an unknown option")
            client.hello(3)
            expect_equal(client.call("FT.CONFIG", "GET", "*"), {b"DEFAULT_DIALECT": b"2"}, "the options")


@cluster_test(3)
def the_default_dialect_holds_at_every_node(cluster):
    check_default_dialect(cluster.nodes)


@sharded_test((1, 1))
def the_default_dialect_holds_in_every_shard(cluster):
    check_default_dialect(cluster.nodes)


@sharded_test((1, 1))
def no_query_mixes_the_default_dialects_of_shards(cluster):
    """Each shard has 2 matches in dialect 1, and 1 in dialect 2."""
    first, second = cluster.nodes
    with first.client() as client:
        client.call("FT.CREATE", "i", "SCHEMA", "status", "TAG", "tenant", "TAG")
        client.write_all([("HMSET", f"{{{slot}}}{tenant}", "status", "old", "tenant", tenant)
                          for slot in "ab" for tenant in "ab"])
        second.kill()
        expect_error(client, "INCOMPLETE", "FT.CONFIG", "SET", "DEFAULT_DIALECT", 2)
        second.start()
        expect_equal(wait_for(lambda: (n := client.call(*NOT_KEPT_OF_A)[0]) != 4 and n), 2, "the matches")


def check_alter(node):
    """Only the words of `large` don't fit. All keys have one slot."""
    words = random.Random(1)
    with node.client() as client:
        client.call("FT.CREATE", "i", "SCHEMA", "kind", "TAG")
        client.write_all([("HMSET", f"{{a}}{i}", "kind", "order", "small", "red shoe", "large",
                           " ".join("%06x" % words.getrandbits(24) for _ in range(100))) for i in range(5000)])
        client.call("CONFIG", "SET", "maxmemory", "16mb", "maxmemory-policy", "noeviction")
        wait_for(lambda: client.call("FT.SEARCH", "i", "@kind:{order}", "LIMIT", 0, 0) == [5000])
        expect_error(client, "OOM", "FT.ALTER", "i", "SCHEMA", "ADD", "large", "TEXT")
        replies = client.pipeline([("FT.ALTER", "i", "SCHEMA", "ADD", name, "TEXT") for name in ("small", "none", "large")])
        expect_equal([getattr(r, "code", r) for r in replies], ["OK", "OK", "OOM"], "while the index is built again")
        expect_equal(wait_for(lambda: client.call("FT.SEARCH", "i", "@kind:{order} shoe", "LIMIT", 0, 0)), [5000], "matches")
        client.call("CONFIG", "SET", "maxmemory-policy", "allkeys-lru")
        expect_equal(client.call("FT.ALTER", "i", "SCHEMA", "ADD", "large", "TEXT"), "OK", "if keys may be evicted")


@cluster_test(1)
def an_index_is_not_altered_beyond_maxmemory(cluster):
    check_alter(cluster.nodes[0])


@sharded_test((1, 1))
def an_index_is_not_altered_beyond_the_memory_of_another_shard(cluster):
    check_alter(cluster.nodes[0])


@cluster_test(1)
def an_index_that_is_built_again_keeps_its_memory_from_another(cluster):
    words = random.Random(1)
    with cluster.nodes[0].client() as client:
        client.call("FT.CREATE", "i", "SCHEMA", "t", "TEXT")
        client.call("FT.CREATE", "j", "SCHEMA", "kind", "TAG")
        client.write_all([("HMSET", i, "t", " ".join("%08x" % words.getrandbits(32) for _ in range(20)))
                          for i in range(20000)])  # each index of t takes 14 MB, and the rest 7 MB
        client.call("CONFIG", "SET", "maxmemory", "28mb", "maxmemory-policy", "noeviction")
        wait_for(lambda: client.call("FT.SEARCH", "i", "*", "LIMIT", 0, 0) == [20000])
        replies = client.pipeline([("FT.ALTER", "i", "SCHEMA", "ADD", "none", "TAG"),
                                   ("FT.ALTER", "j", "SCHEMA", "ADD", "t", "TEXT")])
        expect_equal([getattr(r, "code", r) for r in replies], ["OK", "OOM"], "the replies")


@cluster_test(1)
def a_rare_field_is_estimated_too(cluster):
    words = random.Random(1)
    with cluster.nodes[0].client() as client:
        client.write_all([("HMSET", i, "kind", "a") for i in range(40000)])
        client.write_all([("HMSET", i, "body", " ".join("%08x" % words.getrandbits(32) for _ in range(40000)))
                          for i in range(20)])
        client.call("CONFIG", "SET", "maxmemory", "24mb", "maxmemory-policy", "noeviction")
        client.call("FT.CREATE", "i", "SCHEMA", "kind", "TAG")
        expect_error(client, "OOM", "FT.ALTER", "i", "SCHEMA", "ADD", "body", "TEXT")
        expect_equal(wait_for(lambda: client.call("FT.SEARCH", "i", "*", "LIMIT", 0, 0)), [40000], "the documents")


@cluster_test(1)
def a_field_is_not_underestimated_while_its_index_is_built(cluster):
    vector = ("v", "VECTOR", "FLAT", 6, "TYPE", "FLOAT32", "DIM", 256, "DISTANCE_METRIC", "L2")
    with cluster.nodes[0].client() as client:
        client.write_all([("HMSET", i, "kind", "a", "v", bytes(1024)) for i in range(40000)])
        client.call("CONFIG", "SET", "maxmemory", "80mb", "maxmemory-policy", "noeviction")  # the vectors take 41 MB
        replies = client.pipeline([("FT.CREATE", "i", "SCHEMA", "kind", "TAG"), ("FT.ALTER", "i", "SCHEMA", "ADD", *vector)])
        expect_equal([getattr(r, "code", r) for r in replies], ["OK", "OOM"], "the replies")


@cluster_test(1)
def a_field_with_a_bounded_vocabulary_is_not_overestimated(cluster):
    """Of the first documents nearly every word is new. At that rate, the field would take more than 40 MB."""
    words = random.Random(1)
    with cluster.nodes[0].client() as client:
        client.call("FT.CREATE", "i", "SCHEMA", "kind", "TAG")
        client.write_all([("HMSET", i, "t", " ".join(f"w{words.randrange(50000)}" for _ in range(20)))
                          for i in range(50000)])
        client.call("CONFIG", "SET", "maxmemory", "40mb", "maxmemory-policy", "noeviction")
        expect_equal(client.call("FT.ALTER", "i", "SCHEMA", "ADD", "t", "TEXT"), "OK", "the reply")
        expect_equal(wait_for(lambda: client.call("FT.SEARCH", "i", "*", "LIMIT", 0, 0)), [50000], "the documents")


@test
def status_names_an_index_that_does_not_fit():
    def warns():
        return "search index does not fit" in run("status", "--addr", address(cluster))

    with Cluster(1, flags=["--maxmemory", "8mb", "--maxmemory-policy", "noeviction"]) as cluster:
        with cluster.nodes[0].client() as client:
            client.write_all([("HMSET", f"k{i}", "t", " ".join(f"w{i}x{j}" for j in range(100))) for i in range(3000)])
            client.call("FT.CREATE", "i", "SCHEMA", "t", "TEXT")
            wait_for(warns, what="the warning")
            client.call("FT.DROPINDEX", "i")
            wait_for(lambda: not warns(), what="the end of the warning")


def write_documents(client, expire=False):
    """They take 2 MB, and an index of their field `large` 7 MB."""
    words = random.Random(1)
    client.write_all([("HMSET", f"d:{i}", "kind", "order", "large",
                       " ".join("%07x" % words.getrandbits(28) for _ in range(100))) for i in range(2500)])
    if expire:
        client.pipeline([("EXPIRE", f"d:{i}", 10000) for i in range(2500)])
    client.call("FT.CREATE", "i", "PREFIX", 1, "d:", "SCHEMA", "kind", "TAG")


def write_cache(client, count):
    client.call("SELECT", 1)
    client.write_all([("SET", i, "x" * 500, "EX", 10000) for i in range(count)])
    client.call("SELECT", 0)


DOCUMENTS_STAY = (["--maxmemory-policy", "volatile-lru"], ["--maxmemory-policy", "allkeys-lru", "--evict-databases", "1"])


@test
def an_index_takes_no_memory_that_eviction_cannot_free():
    for flags in DOCUMENTS_STAY:
        with Cluster(1, flags=["--maxmemory", "6mb", *flags]) as cluster, cluster.leader().client() as client:
            write_documents(client)
            write_cache(client, 2000)
            expect_error(client, "OOM", "FT.ALTER", "i", "SCHEMA", "ADD", "large", "TEXT")
            client.call("FT.CREATE", "j", "SCHEMA", "large", "TEXT")
            wait_for(lambda: "the index j does not fit" in cluster.nodes[0].log_text(), what="the warning")
            client.once("SET", "other", 1)
            expect_equal(client.call("FT.SEARCH", "i", "*", "LIMIT", 0, 0), [2500], "the first index")
            client.call("CONFIG", "SET", "maxmemory", 0)
            expect_equal(wait_for(lambda: client.call("FT.SEARCH", "j", "*", "LIMIT", 0, 0)), [2500], "once there is room")


@test
def an_index_takes_the_memory_that_eviction_can_free():
    volatile, protected = DOCUMENTS_STAY
    for flags, limit_mb, expire in (volatile, 12, False), (protected, 12, False), (volatile, 4, True):
        with Cluster(1, flags=["--maxmemory", f"{limit_mb}mb", *flags]) as cluster, cluster.leader().client() as client:
            node = cluster.nodes[0]
            write_documents(client, expire)
            write_cache(client, 1 if expire else 16000)
            client.call("FT.ALTER", "i", "SCHEMA", "ADD", "large", "TEXT")
            wait_for(lambda: client.call("FT.SEARCH", "i", "*", "LIMIT", 0, 0))
            wait_for(lambda: int(node.info()["evicted_keys"]) > 0, what="evictions")
            client.call("SET", "other", 1)
            expect_equal(node.log_text().count("does not fit"), 0, "discarded indexes")
