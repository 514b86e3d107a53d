"""Merge prefixes in a cluster with shards. Each shard has one node in eu and one in us."""

import json
import os

from cluster import CALM, wait_for
from harness import expect, expect_equal, expect_error, test
from shards import SLOTS, ShardedCluster, key_in_slots, key_slot
from test_backup import run
from test_cli import lockstep
from test_feed import FEED
from test_shard_backup import address, restored
from test_shard_recover import recover
from test_shard_regions import REGIONS, expect_values, fill, tool, tool_json

HALVES = (range(SLOTS // 2), range(SLOTS // 2, SLOTS))
SELL = "for _, key in ipairs(KEYS) do redis.call('DECRBY', key, ARGV[1]) end return 1"


def pair(prefix):
    """A key of each half of the slots."""
    return [key_in_slots(half, prefix) for half in HALVES]


def wait_reply(nodes, expected, *command):
    for node in nodes:
        wait_for(lambda node=node: node.once(*command) == expected, check=node.check_alive,
                 what="%r to reply %.200r to %.100r" % (node, expected, command))


def wait_values(nodes, values):
    wait_reply(nodes, list(values.values()), "MGET", *values)


def expect_one_origin_per_region(shards):
    uuids = [(group["name"], group["cluster"]) for shard in shards
             for group in json.loads(shard.live()[0].call("LOCKSTEP", "STATUS"))["groups"] if "+" in group["name"]]
    expect_equal(len({uuid for _, uuid in uuids}), len(uuids), "distinct uuids")
    expect_equal(len({uuid[:16] for _, uuid in uuids}), 1, "hash seeds")
    expect_equal(len({(name, uuid[24:]) for name, uuid in uuids}) * len(shards), len(uuids), "origins in %r" % uuids)


def check_commands(eu, us):
    (a, b), (s, t) = pair("cart:"), pair("cart:set")
    with eu.client() as client:
        client.call("MSET", a, 1, b, 2)
        expect_equal(client.pipeline([("MULTI",), ("INCR", a), ("INCR", b), ("EXEC",)])[-1], [2, 3], "a transaction")
        client.call("SADD", s, "tea")
        expect_equal(client.call("SUNIONSTORE", t, s), 1, "a result that is stored in another shard")
        for code, *words in (("NOMERGE", "RENAME"), ("REGIONAL", "COPY"), ("REGIONAL", "SMOVE", "tea")):
            expect_error(client, code, words[0], s, t, *words[1:])
            expect_error(client, code, "EVAL", "return redis.call(unpack(ARGV))", 2, s, t, words[0], s, t, *words[1:])
        expect_error(client, "CROSSSLOT", "MGET", a, "plain")
    wait_values([us], {a: b"2", b: b"3"})
    wait_reply([us], [b"tea"], "SINTER", s, t)
    expect_equal(us.call("DEL", a, b, s, t), 4, "deleted keys")
    wait_reply([eu], 0, "EXISTS", a, b, s, t)


def check_sales(eu, us):
    """A decrement waits for the units of the other region, in the node's own shard and in the other one."""
    keys, note = pair("stock:"), pair("cart:note")[1]
    for key in keys:
        eu.call("INCRBY", key, 100)
        wait_values([us], {key: b"100"})
        expect_equal(us.once("DECRBY", key, 90), 10, "a sale beyond the share")
    wait_values([eu], dict.fromkeys(keys, b"10"))
    with eu.client() as client:
        late = "redis.call('INCR', KEYS[2]) return redis.call('DECRBY', KEYS[1], 10)"
        expect("writes before" in expect_error(client, "ERR", "EVAL", late, 2, keys[0], note), "a retry is invited")
        sale = ("IDMP", "till", "1", "EVAL", late.replace("INCR", "GET"), 2, *reversed(keys))
        expect_equal([client.call(*sale), client.call(*sale)], [0, 0], "a sale that is retried until the units have come")
    eu.call("DEL", note, *keys)
    wait_reply([us], 0, "EXISTS", note, *keys)


def check_messages(nodes):
    """Each message and each notification arrives once, from whichever shard and region."""
    nodes[0].call("CONFIG", "SET", "notify-keyspace-events", "E$")
    for node in nodes:
        wait_for(lambda node=node: node.once("CONFIG", "GET", "notify-keyspace-events")[1], what="the option")
    with nodes[-1].client() as listener:
        listener.call("SUBSCRIBE", "cart:news")
        listener.call("SUBSCRIBE", "__keyevent@0__:set")
        for node in nodes:
            for key in pair("cart:heard%d:" % node.port):
                node.call("SET", key, 1)
                expect_equal(listener.read()[2], key.encode(), "a notification")
            node.call("PUBLISH", "cart:news", node.port)
            expect_equal(listener.read()[2], b"%d" % node.port, "a message")
    nodes[-1].call("FLUSHALL")
    wait_reply(nodes, 0, "DBSIZE")


def check_regions_alone(cluster):
    """Each region counts in both shards while the other one is stopped. Returns the values."""
    keys = pair("cart:n")
    for here, there in ((0, 1), (1, 0)):
        for shard in cluster.shards:
            shard.nodes[there].pause()
        for shard in cluster.shards:
            shard.nodes[here].call("EVAL", "redis.call('INCR', KEYS[1]) redis.call('INCR', KEYS[2])", 2, *keys)
            expect_equal([row[2][1] for row in shard.nodes[here].call("CLUSTER", "SLOTS")], [shard.nodes[here].port],
                         "the primary of cluster clients")
        for shard in cluster.shards:
            shard.nodes[there].resume()
    return {key.encode(): b"4" for key in keys}


def check_restore(cluster, values):
    path, stock = os.path.join(cluster.dir, "backup"), pair("stock:")
    for key in stock:
        cluster.first.nodes[1].call("INCRBY", key, 50)
    tool(cluster, "backup", path)
    run("verify", path)
    for shard in cluster.shards:
        shard.kill_all()
    with restored(path, (1, 1, 1), ("asia",)) as shards:
        node = shards[-1].nodes[0]
        wait_values([node], {**values, **dict.fromkeys(stock, b"50")})
        expect_one_origin_per_region(shards)
        frozen = json.loads(lockstep("region", "thaw", "--json", "--addr", address(node)).stdout)["frozen"]
        expect_equal(sum(row["units"] for row in frozen), 100, "frozen units of all shards")
        run("region", "thaw", "all", "--to", "asia", "--yes", "--addr", address(node))
        node.call("EVAL", SELL, 2, *stock, 50)
        expect_equal(node.call("MGET", *stock), [b"0", b"0"], "the stock")


@test
def shards_get_merge_prefixes():
    with ShardedCluster((2, 2), regions=REGIONS, flags=[*CALM, *FEED], divide=False) as cluster:
        further = cluster.shards[1]
        run("prefix", "merge", "cart:", "--addr", address(further.nodes[1]))
        expect_one_origin_per_region(cluster.shards)
        cluster.move("8192-16383", further)
        tool(cluster, "prefix", "merge", "stock:", "bounded")
        check_commands(further.nodes[0], cluster.first.nodes[1])
        check_sales(cluster.first.nodes[0], further.nodes[1])
        check_messages(cluster.nodes)

        feed = ["feed", "--prefix", "cart:", "--json", "--once", "--position", os.path.join(cluster.dir, "position")]
        expect("--region" in tool(cluster, *feed, code=1), "a feed without a region")
        tool(cluster, *feed, "--region", "us")
        values = {**fill(further.nodes[0], ["cart:"], 40), **check_regions_alone(cluster)}
        wait_values(cluster.nodes, values)
        expect_values(cluster.nodes, values)
        expect_equal(sum(row["keys"] for row in cluster.status()["shards"]), len(values), "keys in the status")
        changes = [json.loads(line) for line in tool(cluster, *feed, "--region", "us").splitlines()]
        expect_equal({change["key"].encode(): change["value"].encode() for change in changes}, values, "the feed")
        expect_equal({change["shard"] for change in changes}, {"first", "s1"}, "shards with changes")
        exported = tool_json(cluster, "export", os.path.join(cluster.dir, "us.rdb"), "--group", "us+")
        expect_equal(exported["keys"], len(values), "exported keys")
        compared = tool_json(cluster, "check", "--wait", 30)["shard_regions"]
        expect_equal(sum(shard["groups"][0]["keys"] for shard in compared), len(values), "keys that were compared")
        check_restore(cluster, values)


@test
def merge_prefixes_get_a_shard_which_is_recovered():
    with ShardedCluster((2,), regions=REGIONS) as cluster:
        tool(cluster, "prefix", "merge", "cart:")
        values = fill(cluster.first.nodes[1], ["cart:"], 40)
        further = cluster.add_shard(size=2)
        expect_one_origin_per_region(cluster.shards)
        cluster.move("8192-16383", further)
        values.update(fill(further.nodes[0], ["cart:later:"], 10))
        wait_values(cluster.nodes, values)

        further.kill_all()
        recover(cluster, further, "--from", further.nodes[0].dir)
        cluster.wait_up()
        wait_values(cluster.nodes, values)
        expect_one_origin_per_region(cluster.shards)
        cluster.move("4096-8191", further)
        values.update(fill(further.nodes[1], ["cart:last:"], 10))
        tool(cluster, "region", "move", "us", "eu")
        tool(cluster, "region", "remove", "us")
        said = cluster.first.nodes[0].log_text().partition("(region remove)")[2]  # the runner logs every step
        expect(said.rindex("removing node") < said.index("us+: the other groups record"), "us+ ends too early: %s", said)
        wait_values([shard.nodes[0] for shard in cluster.shards], values)
        with further.nodes[0].redirect_client() as client:
            expect_equal(client.call("DBSIZE"), sum(key_slot(key) >= 4096 for key in values), "keys of the further shard")
