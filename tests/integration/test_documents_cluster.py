"""JSON documents, Bloom filters and indexes together with shards, regions, users and the tools."""

import json
import os
import threading

from cluster import Cluster, wait_for
from harness import cluster_test, expect, expect_equal, expect_error, test
from merge import Merged
from shards import sharded_test
from test_backup import run
from test_shard_backup import restored
from test_shard_tools import address

COUNT = 60


def create(name, *prefixes):
    return ["FT.CREATE", name, "ON", "JSON", "PREFIX", len(prefixes), *prefixes, "SCHEMA", "$.n", "AS", "n", "NUMERIC"]


def fill(client, *prefixes):
    """Returns the keys in the order of their numbers."""
    keys = [b"%s%d" % (prefixes[i % len(prefixes)].encode(), i) for i in range(COUNT)]
    for i, key in enumerate(keys):
        client.call("JSON.SET", key, "$", json.dumps({"n": i}))
    return keys


def expect_found(client, name, keys):
    expect_equal(client.call("FT.SEARCH", name, "@n:[0 +inf]", "NOCONTENT", "SORTBY", "n", "LIMIT", 5, 50),
                 [len(keys)] + keys[5:55], "the result")
    expect_equal(client.call("FT.AGGREGATE", name, "*", "GROUPBY", 0, "REDUCE", "SUM", 1, "@n", "AS", "sum"),
                 [1, [b"sum", b"%d" % sum(range(len(keys)))]], "the aggregation")


def expect_permissions(node, keys):
    """The index `docs` has these keys, under doc:."""
    node.call("ACL", "SETUSER", "reader", "on", ">secret", "%R~doc:*", "~own:*", "+@search", "+@transaction")
    node.call(*create("wide", "doc:", "secret:"))
    node.call("FT.ALIASADD", "hidden", "wide")
    with node.client() as client:
        client.call("AUTH", "reader", "secret")
        expect_found(client, "docs", keys)
        for words in (["FT.SEARCH", "wide", "*"], ["FT.INFO", "wide"], ["FT.DROPINDEX", "wide"], create("short", "doc"),
                      ["FT.AGGREGATE", "wide", "*"], ["FT.TAGVALS", "wide", "n"],
                      ["FT.SEARCH", "hidden", "*"], ["FT.DROPINDEX", "hidden"], ["FT.ALIASDEL", "hidden"],
                      ["FT.ALIASUPDATE", "hidden", "docs"], ["FT.ALIASADD", "mine", "wide"],
                      ["FT.ALTER", "wide", "SCHEMA", "ADD", "$.x", "TAG"],
                      ["FT.DROPINDEX", "docs", "DD"], ["JSON.GET", keys[0]], ["BF.ADD", "own:f", "a"]):
            expect_error(client, "NOPERM", *words)
        expect("unknown command" in expect_error(client, "ERR", "LOCKSTEP.SEARCH", "wide", "*"), "an internal command")
        expect_equal(client.pipeline([["MULTI"], ["FT.SEARCH", "wide", "*"], ["EXEC"]])[2].code, "EXECABORT", "EXEC")
        client.call(*create("own", "own:"))
        expect_equal(client.call("FT._LIST"), [b"docs", b"own"], "the user's indexes")
        client.call("FT.ALIASADD", "current", "own")
        client.call("FT.ALIASUPDATE", "current", "docs")
        expect_found(client, "current", keys)
        client.call("FT.DROPINDEX", "own", "DD")
    node.call("FT.DROPINDEX", "wide")


def query_during(node, keys, action):
    ended = threading.Event()

    def query():
        with node.redirect_client() as client:
            while not ended.is_set():
                expect_found(client, "docs", keys)

    thread = threading.Thread(target=query)
    thread.start()
    try:
        action()
    finally:
        ended.set()
        thread.join()


def reported(cluster, figure):
    return sum(row.get(figure) or 0 for row in cluster.status()["shards"])


@sharded_test()
def an_index_spans_all_shards(cluster):
    first, second = (shard.nodes[0] for shard in cluster.shards)
    with second.client() as client:
        keys = fill(client, "doc:")
        wait_for(lambda: reported(cluster, "keys") == COUNT, what="reports of all keys")
        unindexed = wait_for(lambda: reported(cluster, "bytes"), what="reports of their size")
        client.call(*create("docs", "doc:"))
        expect_equal(expect_error(client, "Index", *create("docs", "x")), "Index already exists", "a second FT.CREATE")
        expect_found(client, "docs", keys)
        info = client.call("FT.INFO", "docs")
        expect_equal(int(info[info.index("num_docs") + 1]), COUNT, "the documents of FT.INFO")
        expect(",usec=0," not in second.info()["cmdstat_ft.search"], "queries take no time")
        wait_for(lambda: reported(cluster, "bytes") > unindexed, what="the balancer to count postings")
        expect_equal(client.pipeline([["MULTI"], ["FT.SEARCH", "docs", "*"], ["EXEC"]])[1].code, "CROSSSLOT", "in MULTI")
        expect_error(client, "CROSSSLOT", "IDMP", "me", "1", "FT.DROPINDEX", "docs")
        expect_permissions(first, keys)
        for key in keys:
            client.call("JSON.SET", key, "$.last", json.dumps(key.decode()[-1]))
        client.call("FT.ALTER", "docs", "SCHEMA", "ADD", "$.last", "AS", "last", "TAG")
        expect_equal(client.call("FT.TAGVALS", "current", "last"), [b"%d" % i for i in range(10)], "the new field's tags")

        for key, capacity in (("{b}small", 100), ("{b}large", 100000)):  # in slot 3300
            client.call("BF.INSERT", key, "CAPACITY", capacity, "ITEMS", *keys)
        third = cluster.add_shard()
        query_during(second, keys, lambda: cluster.move("0-9999", third))
        expect_found(client, "docs", keys)
        client.call("RENAME", "{b}large", "{a}large")
        for key in ("{b}small", "{a}large"):
            expect_equal(client.call("BF.MEXISTS", key, *keys), [1] * COUNT, "the items of a moved filter")

        backup = os.path.join(cluster.dir, "backup")
        run("backup", backup, "--addr", address(cluster.first))
        with restored(backup, (1, 1)) as shards:
            expect_found(shards[1].nodes[0], "current", keys)
            expect_equal(shards[0].nodes[0].call("BF.MEXISTS", "{a}large", *keys), [1] * COUNT, "a restored filter")

        with second.redirect_client() as routed:
            routed.call("FLUSHALL")  # drops this shard's copy of the definition
        fill(client, "doc:")
        client.hello(3)
        expect_equal(client.call("FT.SEARCH", "docs", "*")["total_results"], COUNT, "the count in RESP3")
        client.call("FT.DROPINDEX", "docs", "DD")
        expect_equal(client.call("KEYS", "*"), [b"{b}small"], "the keys after DD")
        expect_equal(expect_error(client, "Unknown", "FT.INFO", "docs"), "Unknown index name", "a dropped index")

        client.call(*create("docs", "doc:"))
        expect_equal(client.call("FT.SEARCH", "docs", "*")["total_results"], 0, "the new index")
        client.call("FLUSHALL")  # the first shard has no slots now
        expect_error(client, "Unknown", "FT.SEARCH", "docs", "*")
        first.kill()
        for flush in ("FLUSHALL", "FLUSHDB"):
            expect_equal(client.call(flush), "OK", "a flush without indexes, and without the first shard")


@test
def an_index_spans_regions_but_no_merge_prefix():
    with Merged("m:", regions=("eu", "us")) as cluster, cluster.at("us").client() as client:
        client.call(*create("docs", "eu:", "us:", "later:"))
        keys = fill(client, "eu:", "us:")
        expect_found(cluster.at("eu"), "docs", keys)
        client.call("BF.ADD", "us:f", "a")
        for words in (create("other", ""), create("other", "m:x"), ["JSON.SET", "m:j", "$", 1], ["BF.ADD", "m:f", "a"],
                      *(["RESTORE", "m:r", 0, client.call("DUMP", key), "REPLACE"] for key in ("us:f", keys[0]))):
            expect_error(client, "NOMERGE", *words)
        for prefix in ("late", "later:part:"):
            expect("the index docs covers" in cluster.run("prefix", "merge", prefix, code=1), "the reason")
        expect_found(client, "docs", keys)
        client.call("FT.DROPINDEX", "docs")
        cluster.run("prefix", "merge", "later:")


@cluster_test(1)
def documents_are_exported_and_imported(cluster):
    node, path = cluster.nodes[0], os.path.join(cluster.dir, "dump.rdb")
    with node.client() as client, Cluster(1) as other, other.nodes[0].client() as target:
        keys = fill(client, "doc:")
        client.call(*create("docs", "doc:"), "SORTABLE", "$.t", "TAG", "$.w", "TEXT", "WEIGHT", 2, "NOSTEM",
                    "$.v", "VECTOR", "FLAT", 6, "TYPE", "FLOAT32", "DIM", 4, "DISTANCE_METRIC", "IP")
        expect_permissions(node, keys)
        client.call("JSON.SET", "large", "$", json.dumps({"rows": [{"text": "x" * 999, "n": None}] * 1200}))
        client.call("BF.MADD", "small", *keys)
        client.call("BF.INSERT", "sparse", "CAPACITY", 1000000, "ITEMS", *keys)

        expect('"docs" in database 0: left out the index' in run("export", path, "--addr", address(cluster), code=3),
               "export does not name the index")
        for source in ([path], ["--from", address(cluster)]):
            target.call("FLUSHALL")
            run("import", *source, "--addr", address(other))
            for key in ("large", "small", "sparse", keys[0]):
                expect(target.call("DUMP", key) == client.call("DUMP", key), "%s differs", key)
        expect_found(target, "docs", keys)
        expect_equal(target.call("FT.INFO", "docs")[:8], client.call("FT.INFO", "docs")[:8], "the imported definition")

        expect_equal(client.call("EVAL", "return redis.call('BF.MADD', KEYS[1], 'a', 'a')", 1, "f"), [1, 0], "a script")
        expect_equal([row[1] for row in client.call("MODULE", "LIST")], [b"ReJSON", b"bf", b"search"], "the modules")
        expect(b"module:name=search,ver=21005," in client.call("INFO", "modules"), "INFO lacks the modules")
        expect_equal(client.hello(3)[b"modules"], client.call("MODULE", "LIST"), "the modules of HELLO")
        for _ in range(2):
            expect(client.call("IDMP", "me", "1", "BF.ADD", "f", "b") is True, "the reply is no boolean")
        expect_equal(client.call("BF.INFO", "f", "ITEMS"), {"Number of items inserted": 2}, "one field in RESP3")
