"""`lockstep import --from` and search indexes."""

import signal

from cluster import Cluster
from harness import cluster_test, expect, expect_equal, expect_error
from test_backup import run
from test_hostile_server import HostileServer
from test_import import follow
from test_shard_tools import address


@cluster_test(1)
def import_creates_indexes_first_and_updates_them_last(cluster):
    with Cluster(1) as other:
        source, target = other.nodes[0], cluster.nodes[0]
        source.call("HSET", "k", "a", "x", "b", "y")
        for name in ("kept", "altered", "dropped"):
            source.call("FT.CREATE", name, "SCHEMA", "a", "TAG")
        source.call("FT.ALIASADD", "current", "altered")
        source.call("FT.ALIASADD", "former", "kept")
        job = follow(cluster, source)
        try:
            expect_equal(target.call("FT.TAGVALS", "current", "a"), [b"x"], "the tags while the import follows")
            target.call("FT.ALIASADD", "own", "altered")
            source.call("FT.ALIASDEL", "former")
            source.call("FT.ALTER", "altered", "SCHEMA", "ADD", "b", "TAG")
            source.call("FT.DROPINDEX", "dropped")
        finally:
            job.signal(signal.SIGINT)
        expect_equal(job.wait(), 0, "exit status; it printed:\n%s" % job.log_text())
        expect_equal(target.call("FT._LIST"), [b"altered", b"kept"], "the indexes")
        expect_equal(target.call("FT.TAGVALS", "current", "b"), [b"y"], "the tags of the added field")
        expect_equal(target.call("FT.TAGVALS", "own", "b"), [b"y"], "the tags by the cluster's own alias")
        expect("cmdstat_ft.dropindex:calls=2," in target.call("INFO", "commandstats").decode(), "`kept` was dropped")
        with target.client() as client:
            expect_error(client, "Unknown", "FT.TAGVALS", "former", "a")


def encoded(value):
    if isinstance(value, list):
        return b"*%d\r\n" % len(value) + b"".join(map(encoded, value))
    return value if isinstance(value, bytes) else b"$%d\r\n%s\r\n" % (len(value), value.encode())


def empty_redis_stack(kind="TAG", dialect="1", synonyms=()):
    replies = {"INFO": "redis_version:7.4.0\r\nredis_mode:standalone\r\nrole:master\r\n# Keyspace\r\n", "PING": b"+PONG\r\n",
               "SELECT": b"+OK\r\n", "SCAN": ["0", []], "DUMP": b"$-1\r\n", "PTTL": b":-2\r\n", "FT._LIST": ["i"],
               "FT.CONFIG": [["DEFAULT_DIALECT", dialect]], "FT.SYNDUMP": list(synonyms),
               "FT.INFO": ["index_name", "i", "index_definition", ["key_type", "HASH"],
                           "attributes", [["identifier", "a", "attribute", "a", "type", kind]]]}
    return HostileServer(lambda words: encoded(replies.get(words[0], b"-ERR unknown command\r\n")))


@cluster_test(1)
def import_names_what_it_leaves_out_of_search(cluster):
    for options, code, words in (({"kind": "GEOSHAPE"}, 3, "left out the index: ERR `GEOSHAPE`"),
                                 ({"dialect": "4"}, 3, "left out DEFAULT_DIALECT 4"),
                                 ({"synonyms": ["boy", ["1"]]}, 3, "left out the synonyms"), ({}, 0, "aliases"),
                                 ({"dialect": "2"}, 0, "set search-default-dialect to 2"), ({"dialect": "2"}, 0, "aliases"),
                                 ({}, 3, "left out DEFAULT_DIALECT 1")):
        with empty_redis_stack(**options) as source:
            output = run("import", "--from", "127.0.0.1:%d" % source.port, "--addr", address(cluster), code=code)
            expect(words in output, "no mention of %s in:\n%s", words, output)
    expect_equal(cluster.nodes[0].call("FT.CONFIG", "GET", "*"), [[b"DEFAULT_DIALECT", b"2"]], "the dialect")


@cluster_test(1)
def import_keeps_the_dialect_of_a_cluster_with_other_indexes(cluster):
    cluster.nodes[0].call("FT.CREATE", "own", "SCHEMA", "a", "TAG")
    with empty_redis_stack(dialect="2") as source:
        output = run("import", "--from", "127.0.0.1:%d" % source.port, "--addr", address(cluster), "--replace", code=3)
    expect("left out DEFAULT_DIALECT 2" in output, output)
    expect_equal(cluster.nodes[0].call("FT.CONFIG", "GET", "*"), [[b"DEFAULT_DIALECT", b"1"]], "the dialect")
