"""JSON documents in a cluster with shards, and in the output of the tools."""

import json
import os

from cluster import CALM, Cluster
from harness import expect_equal, expect_error, test
from shards import ShardedCluster
from test_backup import addr, run
from test_feed import FEED, begin


def check_protocols(node, key):
    """The store doesn't know the client's protocol, and neither does an idempotency record."""
    node.call("JSON.SET", key, "$", '{"n":1,"t":true}')
    add = ("IDMP", "shop", key, "JSON.NUMINCRBY", key, "$.*", 1)
    script = "redis.setresp(tonumber(ARGV[1])); return redis.call('JSON.TYPE', KEYS[1], '$.t')"
    for proto, added, types, tree in ((2, b"[2,null]", [b"boolean"], [b"n", 2, b"t", 1]),
                                      (3, [2, None], [[b"boolean"]], {b"n": 2, b"t": True})):
        with node.client() as client:
            client.hello(proto)
            expect_equal(client.call(*add), added, "JSON.NUMINCRBY")
            expect_equal(client.call("JSON.TYPE", key, "$.t"), types, "JSON.TYPE")
            expect_equal(client.call("EVAL", script, 1, key, proto), types, "JSON.TYPE in a script")
            expect_equal(client.call("JSON.GET", key, "FORMAT", "EXPAND", "$"), [[tree]], "FORMAT EXPAND")


def check_across_shards(client, a, b):
    client.call("JSON.MSET", a, "$", "[1]", b, "$", "[2]")
    expect_error(client, "ERR", "JSON.MSET", a, "$[0]", 3, b, "$[1]", 4)
    expect_equal(client.call("JSON.MGET", b, "absent", a, "$[0]"), [b"[2]", None, b"[1]"], "JSON.MGET")
    client.hello(3)
    replies = client.pipeline([("MULTI",), ("JSON.NUMINCRBY", a, "$[0]", 5), ("JSON.NUMMULTBY", b, "$[0]", 5), ("EXEC",)])
    expect_equal(replies[-1], [[6], [10]], "a transaction")


def check_scripts(client, key):
    client.call("JSON.SET", key, "$", "[" * 128 + "]" * 128)
    expect_equal(client.call("EVAL", "return #redis.call('JSON.RESP', KEYS[1])", 1, key), 2, "the deepest reply")
    document = {"name%d" % i: [i] for i in range(20000)}
    client.call("JSON.SET", key, "$", json.dumps(document))
    script = "local k=KEYS[1] redis.call('JSON.MSET', k, 'new', '[0]', k, 'new[0]', 1); return redis.call('JSON.OBJLEN', k)"
    expect_equal(client.call("EVAL", script, 1, key), 20001, "a script's own writes")
    return dict(document, new=[1])


def check_notifications(node, key):
    node.call("CONFIG", "SET", "notify-keyspace-events", "Kd")
    with node.client() as listener:
        listener.call("SUBSCRIBE", "__keyspace@0__:" + key)
        for command in (("json.set", "$", "[]"), ("json.arrappend", "$", 1), ("json.del",)):
            node.call(command[0], key, *command[1:])
            expect_equal(listener.read()[2].decode(), command[0], "the event")


@test
def documents_work_at_any_node_and_survive_a_move():
    with ShardedCluster((1, 1), flags=CALM) as cluster:
        node = cluster.first.nodes[0]
        near, far = (cluster.key_in(shard) for shard in cluster.shards)
        check_protocols(node, near)
        check_protocols(node, far)
        check_notifications(node, near)
        with node.client() as client:
            check_across_shards(client, near, far)
            document = check_scripts(client, far)
            cluster.move(client.call("CLUSTER", "KEYSLOT", far), cluster.first)
        node.call("SAVE")
        node.restart()
        cluster.first.wait_serving()
        expect_equal(list(json.loads(node.call("JSON.GET", far)).items()), list(document.items()), "the document")
        expect_equal(node.call("JSON.GET", far, "name777"), b"[777]", "a member")


@test
def the_tools_print_any_document_as_valid_json():
    """The terminal's filter must not see these characters: its escapes are not those of JSON."""
    key = "\x7f\x9b\u202e\xe9"
    command = ["JSON.SET", key, "$", '"%s"' % key]
    with Cluster(1, flags=FEED) as cluster:
        position, backup = begin(cluster), os.path.join(cluster.dir, "backup")
        cluster.nodes[0].call(*(word.encode() for word in command))
        changes = run("feed", "--addr", addr(cluster), "--from", position, "--once", "--json")
        expect_equal([change["cmd"][1:] for change in map(json.loads, changes.splitlines()) if "key" in change],
                     [command[1:]], "the feed")
        run("backup", backup, "--addr", addr(cluster))
        rows = map(json.loads, run("dump", backup, "--keys", "--json").splitlines())
        expect_equal([row["key"] for row in rows if "key" in row], [key], "the keys of the backup")
