"""A region with merge prefixes serves new clients while other regions are dead, also after it has restarted."""

import itertools

from cluster import Client, wait_for
from harness import expect, expect_equal, expect_error, test
from outage import Outage
from test_health import page
from test_sentinel import named

LIBRARY = "#!lua name=shop\nredis.register_function('count', function(keys) return redis.call('INCR', keys[1]) end)"
TAGS = ("{a}", "{b}")  # one in each half of the slots
numbers = itertools.count()


def connect(node):
    client = node.client()
    client.call("HELLO", 3, "AUTH", "shop", "secret", "SETNAME", "site")
    client.once("SELECT", 1)
    return client


def scan(client, pattern):
    keys, cursor = [], 0
    while cursor != b"0":
        cursor, more = client.call("SCAN", cursor, "COUNT", 100, "MATCH", pattern)
        keys += more
    return sorted(keys)


def check_messages(node, other):
    channel = b"news:%d" % next(numbers)
    other.call("CONFIG", "SET", "notify-keyspace-events", "K$")
    with connect(other) as subscriber:
        subscriber.call("SUBSCRIBE", channel)
        for commands in ([("PUBLISH", channel, "hi")], [("MULTI",), ("PUBLISH", channel, "hi"), ("EXEC",)],
                         [("EVAL", "return redis.call('PUBLISH', ARGV[1], 'hi')", 0, channel)]):
            with connect(node) as publisher:
                for command in commands:
                    publisher.once(*command)
            expect_equal(subscriber.read(), [b"message", channel, b"hi"], "the message of %s" % commands[0][0])
        for tag in TAGS:
            key = b"m:" + tag.encode() + channel
            subscriber.call("SSUBSCRIBE", key)
            node.call("SPUBLISH", key, "hi")
            expect_equal(subscriber.read(), [b"smessage", key, b"hi"], "the message of SPUBLISH")
            subscriber.call("SUBSCRIBE", b"__keyspace@0__:" + key)
            node.call("SET", key, 1)
            expect_equal(subscriber.read()[2], b"set", "the keyspace notification")


def check_scripts_and_scans(node):
    prefix = "m:%d:" % next(numbers)
    keys = [(prefix + tag).encode() for tag in TAGS]
    with connect(node) as client:
        sha = client.call("SCRIPT", "LOAD", "return redis.call('INCR', KEYS[1]) -- " + prefix)
        expect_equal(client.call("FUNCTION", "LOAD", "REPLACE", LIBRARY), b"shop", "loading the same library")
        expect("already exists" in expect_error(client, "ERR", "FUNCTION", "LOAD", LIBRARY), "the same without REPLACE")
        expect_equal(len(client.call("FUNCTION", "LIST")), 1, "libraries")
        for key in keys:
            expect_equal([client.call("EVALSHA", sha, 1, key), client.call("FCALL", "count", 1, key)], [1, 2], "counts")
        expect_equal(client.pipeline([["MULTI"], *(["INCR", key] for key in keys), ["EXEC"]])[-1], [3, 3], "a transaction")
        expect_equal([scan(client, prefix + "*"), sorted(client.call("KEYS", prefix + "*"))], [keys] * 2, "SCAN and KEYS")


def check_region(nodes):
    for node in nodes:
        wait_for(lambda node=node: page(node.health_port)[0] == 200 and node.once("MGET", *("m:" + tag for tag in TAGS)),
                 what="%r to serve" % node, check=node.check_alive)
    for node, other in zip(nodes, reversed(nodes)):
        with Client(node.sentinel_port) as sentinel:
            primaries = {named(sentinel), node.once("CLUSTER", "SLOTS")[0][2][1]}
        expect(primaries <= {each.port for each in nodes}, "%r names the primaries %r", node, primaries)
        check_messages(node, other)
        check_scripts_and_scans(node)


def check_tracking(node):
    """Only a client that may cache keys of the dead regions loses its cache."""
    with connect(node) as narrow, connect(node) as wide:
        narrow.call("CLIENT", "TRACKING", "ON", "BCAST", "PREFIX", "m:cached:")
        wide.call("CLIENT", "TRACKING", "ON", "BCAST", "PREFIX", "m:")
        expect_equal(wide.read(), [b"invalidate", None], "the message for a prefix that includes m:home:")
        for tag in TAGS:
            node.call("SET", "m:cached:" + tag, 1)
            expect_equal(narrow.read(), [b"invalidate", [b"m:cached:" + tag.encode()]], "the message for merge keys")


def check_refusals(node):
    """A partial answer would be wrong, and a retry with IDMP would run twice."""
    with node.client() as client:
        for command in (["KEYS", "m:*"], ["SCAN", 0, "MATCH", "m:1*", "MATCH", "m?1*"], ["DBSIZE"],
                        ["CONFIG", "SET", "notify-keyspace-events", "KA"],
                        ["IDMP", "site", 1, "PUBLISH", "news", "hi"], ["FUNCTION", "LOAD", "REPLACE", LIBRARY + " "]):
            client.send(*command)
            reply = client.read()
            expect(getattr(reply, "code", None) in ("CLUSTERDOWN", "TRYAGAIN"), "%r gets %r", command, reply)


def kill(nodes):
    for node in nodes:
        node.kill()


def stop(nodes):
    for node in nodes:
        node.stop()


def prepare(cluster):
    cluster.run("prefix", "give", "m:home:", "us")
    cluster.merge("m:")
    first = cluster.nodes[0]
    first.call("CONFIG", "SET", "notify-keyspace-events", "K$")
    first.call("ACL", "SETUSER", "shop", "on", ">secret", "~*", "&*", "+@all", "-@admin")
    first.call("FUNCTION", "LOAD", LIBRARY)
    first.call("SET", "m:home:1", 1)
    cluster.wait_replicated()
    for node in cluster.nodes:
        expect_equal(node.call("KEYS", "m:*"), [b"m:home:1"], "a key with a home below a merge prefix")


def check_restart(cluster, nodes):
    cluster.revive(nodes)
    check_region(nodes)
    check_tracking(nodes[-1])
    check_refusals(nodes[-1])
    expect("us still serves merge prefixes" in cluster.run("status", code=3), "the status hides that us works")


@test
def a_region_serves_new_clients_while_others_are_dead():
    with Outage(("eu", "us", "asia")) as cluster:
        prepare(cluster)
        cluster.run("group", "set", "us", "survives", "region")  # so that us also loses the group whose home it is
        kill(cluster.of("asia"))
        check_region(cluster.of("eu"))
        kill(cluster.of("eu"))
        check_region(cluster.of("us"))
        stop(cluster.of("us"))
        check_restart(cluster, cluster.of("us"))


@test
def a_sharded_region_serves_new_clients_while_the_other_is_dead():
    with Outage(("eu", "us"), shards=2) as cluster:
        prepare(cluster)
        for node in cluster.of("us"):
            wait_for(lambda node=node: node.info()["snapshot_index"] != "0", what="a snapshot with the list of shards")
        stop(cluster.of("us"))
        check_region(cluster.of("eu"))
        kill(cluster.of("eu"))
        check_restart(cluster, cluster.of("us"))
