"""The change feed of a merge prefix outlasts cuts, restarts and new shards."""

import json
import os

from cluster import Process, lockstep_path, wait_for
from harness import expect, expect_equal, test
from outage import Outage
from shards import sharded_test
from test_backup import addr
from test_feed import FEED
from test_shard_regions import tool

FOR_EVER_MS = 3600000


@test
def a_feed_of_shards_begins_while_the_first_region_is_silent():
    """Paused nodes refuse no connection, so the command would wait for ever if it asked one."""
    with Outage(("eu", "us"), shards=2, flags=FEED) as cluster:
        cluster.merge("m:")
        cluster.wait_replicated()
        for node in cluster.of("eu"):
            node.pause()
        for node in cluster.of("us"):
            wait_for(lambda node=node: not node.status()["leader"], what="%r to miss eu" % node)
        feed = ["feed", "--prefix", "m:", "--region", "us", "--once", "--json", "--timeout-ms", FOR_EVER_MS,
                "--position", os.path.join(cluster.dir, "position")]
        cluster.run(*feed)
        cluster.of("us")[0].call("MSET", "m:{a}", 1, "m:{b}", 1)
        changes = [json.loads(line) for line in cluster.run(*feed).splitlines() if line.startswith("{")]
        expect_equal({change["key"]: change["shard"] for change in changes}, {"m:{a}": "s1", "m:{b}": "first"}, "changes")


@test
def a_feed_waits_for_a_region_that_restarts_alone():
    """Until us+ has a quorum, its node knows nothing of the merge prefix."""
    with Outage(("eu", "us", "us"), flags=FEED) as cluster:
        cluster.merge("m:")
        one, other = cluster.of("us")
        wait_for(lambda: any(group["name"] == "us+" and group["move"] == "reached"
                             for node in (one, other) for group in node.status()["groups"]), what="the voters of us+")
        words = ["feed", "--prefix", "m:", "--region", "us", "--position", os.path.join(cluster.dir, "position")]
        cluster.run(*words, "--once")
        one.call("SET", "m:key", 1)
        cluster.first.kill_all()
        wait_for(one.start().status, what="the node to answer")
        feed = Process([lockstep_path(), *words, "--addr", addr(cluster.first)], os.path.join(cluster.dir, "feed.log"))

        def wait_output(text):
            wait_for(lambda: text in feed.log_text(), what="the feed to print %s" % text,
                     check=lambda: expect(feed.alive(), "the feed has ended: %s", feed.log_text()))

        wait_output("trying again")
        other.start()
        wait_output("m:key")
        feed.stop()


@sharded_test((1,), regions=("eu",))
def a_feed_of_a_merge_prefix_follows_into_a_new_shard(cluster):
    """That shard gets all prefixes again whenever one is added."""
    node = cluster.first.nodes[0]
    feed = ["feed", "--prefix", "m:", "--region", "eu", "--once", "--position", os.path.join(cluster.dir, "position")]
    node.call("CONFIG", "SET", "feed", "yes")
    tool(cluster, "prefix", "merge", "m:")
    tool(cluster, *feed)
    cluster.move("8192-16383", cluster.add_shard())
    for prefix in ("n:", "o:"):
        node.call("SET", "m:{a}" + prefix, 1)
        tool(cluster, "prefix", "merge", prefix)
        expect("m:{a}" + prefix in tool(cluster, *feed), "the feed lacks a change in the new shard")
