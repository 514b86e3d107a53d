"""A cluster without regions grows into several, and prefixes with keys become merge prefixes. tests/releases/walk.py
does the same in another order, beginning with a release."""

import json
import os
import shutil

from cluster import HOST, Client, wait_for
from growing import Growing, Shop, counting, expect_counted, expect_filled, fill
from harness import expect, expect_equal, expect_error, test
from shards import REDIRECT_DISTANCE, key_in_slots, key_slot, sharded_test
from test_autobackup import Service, keys_at
from test_shard_recover import LIBRARY, expect_whole, recover
from test_shard_regions import tool

RESTART = " stopped\n"  # in the log, once for each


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
        eu.call("FUNCTION", "LOAD", LIBRARY)
        eu.call("CONFIG", "SET", "feed", "yes")
        feed = ["feed", "--prefix", "log:", "--once", "--position", os.path.join(cluster.dir, "position")]
        cluster.run(*feed)
        eu.call("SET", "log:early", 1)
        cluster.run("region", "name", "eu")
        us.start()
        expect("us: stays where it is" in cluster.run("region", "add", "us", 1), "no note on the prefix")
        expect_equal(us.call("INCR", "us:old"), 2, "the old key")
        cluster.run("prefix", "merge", "us:", "--yes")
        asia.start()
        restarts = eu.log_text().count(RESTART)
        cluster.run("region", "add", "asia", 1)
        expect_equal(eu.log_text().count(RESTART) - restarts, 1, "restarts for the two groups of asia")
        expect_equal(asia.call("INCR", "us:old"), 3, "the merged key, as soon as the region is added")
        expect_equal(asia.call("FCALL", "answer", 1, "asia:key"), 42, "a function that is older than the group")
        expect("log:early" in cluster.run(*feed), "the feed has lost a change from before the regions")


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


@sharded_test()
def backups_outlast_the_growth_into_regions(cluster):
    node, further = cluster.first.nodes[0], cluster.shards[1]
    before, one_group = (os.path.join(cluster.dir, name) for name in ("before", "one-group"))
    old, new, merged = (cluster.key_in(further, prefix) for prefix in ("old", "new", "m:"))

    def plan_recovery(source, code=0):
        said = tool(cluster, "shard", "recover", further.name, "--from", source, "--to", before + "-new", "--id", 1,
                    "--dry-run", "--json", code=code)
        return said if code else [group["keys"] for group in json.JSONDecoder().raw_decode(said)[0]["groups"]]

    node.call("SET", old, 1)
    tool(cluster, "backup", before)
    service = Service(cluster.first)
    service.wait_point()
    tool(cluster, "region", "name", "eu")
    tool(cluster, "prefix", "merge", "m:")
    cluster.move("8192-16383", further)
    for key in (new, merged):
        node.call("SET", key, 1)
    point_ms = service.wait_point()
    service.stop()
    expect_equal({old, new, merged} - set(keys_at(service.repository, point_ms, "/eu")), set(), "keys that are not restored")

    tool(cluster, "backup", one_group, "--group", "eu")
    further.kill_all()
    wait_for(lambda: cluster.status()["shards"][1]["state"] == "down", what="the shard to be missed")
    expect_equal(plan_recovery(service.repository), [2, 1], "keys of eu and eu+ in the repository")
    expect("another cluster or group" in plan_recovery(one_group, code=1), "eu+ would lose its keys")
    recover(cluster, further, "--from", before)
    expect_whole(cluster, {old: b"1"})
    expect_equal(node.call("INCR", merged), 1, "a key of the group that is younger than the backup")
