"""A cluster without regions grows into several, and prefixes with keys become merge prefixes. tests/releases/walk.py
does the same in another order, beginning with a release."""

import shutil

from cluster import HOST, Client, wait_for
from growing import Growing, Shop, counting, expect_counted, expect_filled, fill
from harness import expect, expect_equal, expect_error, test
from shards import REDIRECT_DISTANCE, key_in_slots, key_slot


def expect_refused(cluster, text, *words, code=1):
    output = cluster.run(*words, code=code)
    expect(text in output, "lockstep %s: %s", words, output)
    return output


def expect_commands_of_one_group(node):
    """What worked before there were regions. The node is of the first shard."""
    tag = "{%s}" % key_in_slots(range(100))
    keys = [start + tag for start in ("", "us:", "cart:")]
    for key in keys:
        node.call("SADD", key, 1)
    with Client(node.port + REDIRECT_DISTANCE) as client:
        found = client.call("CLUSTER", "GETKEYSINSLOT", key_slot(tag), 9)
        expect_equal(client.call("CLUSTER", "COUNTKEYSINSLOT", key_slot(tag)), len(found), "the count of a slot")
    expect_equal([key.decode() for key in found if tag.encode() in key], keys, "the keys of a slot")
    for key in keys:
        node.call("SET", key + "1", "one")
        expect_equal(node.call("SORT", key, "GET", key + "*"), [b"one"], "SORT")
        script = "return redis.call('SORT', KEYS[1], 'GET', KEYS[1] .. '*')"
        expect_equal(node.call("EVAL", script, 1, key), [b"one"], "a script")
    with node.client() as client:
        for pattern in (keys[1] + "*", "{other}*", "x*" + tag):
            expect_error(client, "ERR", "SORT", tag, "GET", pattern)


@test
def a_cluster_with_shards_grows_into_regions_with_its_keys():
    prefix = "cart:{%s}" % key_in_slots(range(8192, 16384))
    with Growing(("eu", "us"), 1) as first, Growing(("eu", "us"), 1, seed=first.nodes[0]) as blue:
        eu, us = first.nodes
        fill(eu)
        first.run("shard", "add", "blue", f"{HOST}:{blue.nodes[0].port}", "--yes")
        first.run("shard", "move", "8192-16383", "blue")
        with Shop("eu", [eu], counting(prefix)) as shop:
            expect_refused(first, "lockstep region name", "region", "add", "us", 1)
            with Client(eu.port + REDIRECT_DISTANCE) as client:
                slots = client.call("CLUSTER", "SLOTS")
                first.run("region", "name", "eu")
                expect_equal(client.call("CLUSTER", "SLOTS"), slots, "what cluster clients are told")
            expect_refused(first, "0 of 1 new nodes wait", "region", "add", "us", 1, "--wait", 0)
            us.start()
            blue.nodes[1].start()
            first.run("region", "add", "us", 1)
            us.call("SET", "us:key", 1)
            expect([b"us:", b"us", b"open"] in us.call("LOCKSTEP", "PREFIX", "LIST"), "us lacks its prefix")

            us.call("RPUSH", prefix + "list", 1)
            output = expect_refused(first, f'"{prefix}list" (list)', "prefix", "merge", "cart:", "--yes")
            expect("restart" not in output, "nodes have restarted in vain: %s", output)
            us.call("DEL", prefix + "list")
            first.run("prefix", "merge", "cart:", "--yes")
            shop.wait_writes()
        first.run("check", "--wait", 60)
        for node in first.nodes + blue.nodes:
            expect_filled(node)
            expect_counted(node, prefix, [shop])
        wait_for(lambda: eu.call("DBSIZE") == len(eu.call("KEYS", "*")), what="the old copies to be dropped")
        expect_commands_of_one_group(us)


@test
def a_single_node_gains_regions_before_and_after_a_merge_prefix():
    with Growing(("eu", "us", "asia"), 1) as cluster:
        eu, us, asia = cluster.nodes
        eu.call("SET", "us:old", 1)
        cluster.run("region", "name", "eu")
        us.start()
        expect("us: stays where it is" in cluster.run("region", "add", "us", 1), "no note on the prefix")
        expect_equal(us.call("INCR", "us:old"), 2, "the old key")
        cluster.run("prefix", "merge", "us:", "--yes")
        asia.start()
        cluster.run("region", "add", "asia", 1)
        expect_equal(asia.call("INCR", "us:old"), 3, "the merged key, as soon as the region is added")


@test
def nodes_keep_their_configuration_when_the_region_is_named():
    """As the chart's pods: with member lines and `spare`, neither of which names a region."""
    with Growing(("eu",) * 3, 3) as cluster:
        node = cluster.nodes[2]
        spare = ["--spare", f"{HOST}:{node.port}:{node.peer_port}"]

        def lose_disk(new_id):
            node.kill()
            shutil.rmtree(node.dir)
            node.start(spare)
            wait_for(lambda: {"state": "done", "new": new_id}.items() <= node.status().get("replacement", {}).items(),
                     what="the node to rejoin", check=node.check_alive)

        fill(node)
        lose_disk(4)
        expect_refused(cluster, "lower-case", "region", "name", "EU", code=2)
        for _ in range(2):
            cluster.run("region", "name", "eu")
        expect_refused(cluster, "the first region is eu", "region", "name", "us")
        for each in (cluster.nodes[0], node):
            each.restart(spare if each is node else ()).wait_up()
            expect_equal(each.group("eu")["home"], "eu", f"the home at {each}")
        lose_disk(5)
        expect_filled(node)
