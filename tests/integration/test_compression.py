"""compress-strings in real clusters. tests/unit/test_compression.c compares the commands one by one."""

import json

from cluster import RespError, wait_for
from harness import cluster_test, expect, expect_equal
from shards import key_slot, sharded_test

STEADY = ["--election-timeout-ms", "2000"]
ON = ["--compress-strings", "yes"]
RENAME_ALL = "for i = 0, 59 do redis.call('RENAME', i, 'new' .. i) end"
SET_AND_GET = "redis.call('SET', KEYS[1], ARGV[1]) return redis.call('GET', KEYS[2])"


def document(rows):
    return json.dumps([{"id": i * i, "title": "an article of the shop", "available": True} for i in range(rows)]).encode()


def compressed(node):
    return int(node.info()["compressed_strings"])


@cluster_test(3, flags=STEADY)
def compressed_strings_survive_restarts_and_the_option(cluster):
    values = {"small": document(10), "lent": document(1000), "large": document(12000)}
    node = cluster.followers()[0]
    node.call("CONFIG", "SET", "compress-strings", "yes")
    wait_for(lambda: cluster.leader().call("CONFIG", "GET", "compress-strings")[1] == b"yes", what="the option")
    with node.client() as client:
        client.call("SET", "small", values["small"])
        client.pipeline([["WATCH", "small"], ["MULTI"], ["INCR", "n"], ["SET", "large", values["large"]], ["EXEC"]])
        cluster.leader().call("SAVE")
        expect(client.call("EVAL", SET_AND_GET, 2, "lent", "large", values["lent"]) == values["large"], "a script's read")
    node.call("CONFIG", "SET", "compress-strings", "no")
    cluster.kill_all()
    cluster.start()
    cluster.leader().call("SET", "plain", values["small"])
    cluster.wait_converged()
    for node in cluster.nodes:
        expect_equal(compressed(node), 3, "compressed strings")
        for key, value in values.items():
            expect(node.call("GET", key) == value, "%r has another %s", node, key)
            expect(node.call("MEMORY", "USAGE", key) < len(value) / 2, "%s has not shrunk", key)


@cluster_test(3, flags=ON + STEADY)
def followers_accept_compressed_strings_at_the_bounds(cluster):
    mib = 1 << 20
    for count, size, expected in (1, 256, 1), (1, mib, 1), (1, mib + 1, 0), (8, mib - 32, 8), (9, mib, 0):
        cluster.leader().call("MSET", *(word for i in range(count) for word in (i, b"x" * size)))
        cluster.wait_converged()
        for node in cluster.nodes:
            expect_equal(compressed(node), expected, f"compressed strings among {count} of {size} bytes")
            expect(node.call("GET", count - 1) == b"x" * size, "%r has another value", node)


@cluster_test(1, flags=[*ON, "--maxmemory", "8mb"])
def edits_of_compressed_strings_stay_within_maxmemory(cluster):
    with cluster.leader().client() as client:
        for i in range(60):
            client.call("SET", i, b"x" * 1000000)
        expect_equal(client.pipeline([["BITFIELD", i, "GET", "u8", 0] for i in range(60)]), [[ord("x")]] * 60, "reads")
        replies = client.pipeline([["EVAL", RENAME_ALL, 0]] + [["APPEND", f"new{i}", "y"] for i in range(60)])[1:]
        outcomes = {reply.code if isinstance(reply, RespError) else reply for reply in replies}
        expect_equal(outcomes, {1000001, "OOM"}, "replies")
        expect(sum(client.call("MEMORY", "USAGE", f"new{i}") for i in range(60)) <= 8 << 20, "the data is above maxmemory")


@sharded_test([1, 1], flags=ON + STEADY)
def compressed_strings_cross_shards(cluster):
    first, second = (shard.nodes[0] for shard in cluster.shards)
    here, there = (cluster.key_in(shard) for shard in cluster.shards)
    small, large = document(10), document(12000)
    second.call("MSET", here, small, there, large)
    wait_for(lambda: compressed(first) == compressed(second) == 1, what="a compressed string in each shard")
    expect(first.call("EVAL", SET_AND_GET, 2, here, there, small) == large, "a script's read")
    first.call("COPY", there, here, "REPLACE")
    cluster.move(str(key_slot(there)), cluster.first)
    expect(second.call("MGET", here, there) == [large, large], "the values have changed")
    expect(first.call("MEMORY", "USAGE", there) < len(large) / 2, "the move has expanded the string")
