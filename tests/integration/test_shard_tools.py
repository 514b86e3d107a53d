"""The subcommands of `lockstep` in sharded clusters: each covers all shards, or says that it doesn't."""

import contextlib
import json
import os
import subprocess
import threading

from cluster import CALM, HOST, Process, RespError, wait_for
from harness import expect, expect_equal, expect_error, test
from shards import ShardedCluster, parse_slots, sharded_test
from test_backup import LOCKSTEP, run, run_json
from test_feed import FEED, begin, lines_of
from test_import import Redis, expect_same, fill
from test_import_sources import finish

LIBRARY = "#!lua name=lib\nredis.register_function('one', function() return 1 end)"


def address(shard):
    return "%s:%d" % (HOST, shard.live()[0].port)


@sharded_test()
def status_of_all_shards_needs_no_permission_to_change_them(cluster):
    cluster.first.leader().call("ACL", "SETUSER", "monitor", "on", ">secret", "+lockstep|status")
    env = dict(os.environ, LOCKSTEP_USER="monitor", LOCKSTEP_PASSWORD="secret")
    for shard in cluster.shards:
        done = subprocess.run([LOCKSTEP, "status", "--addr", address(shard)], env=env, capture_output=True, text=True,
                              check=False)
        expect(done.returncode == 0 and "1.first" in done.stdout and "1.s1" in done.stdout, "%r", done)


@sharded_test((1, 3))
def commands_cover_all_shards_or_name_theirs(cluster):
    first, second = cluster.shards
    for shard in cluster.shards:
        first.nodes[0].call("SET", cluster.key_in(shard), "v")
    checked = run_json("check", "--addr", address(second), "--timeout-ms", 10000)
    expect_equal([(row["shard"], len(row["nodes"])) for row in checked["shards"]], [("first", 1), ("s1", 3)], "checked")
    expect_equal(checked["slots_owned_once"], True, "owners of slots")
    upgraded = run("upgrade", "--addr", address(first))
    expect("shard first: feature level" in upgraded and "shard s1: feature level" in upgraded, "upgrade: %s", upgraded)

    both = address(first) + "," + address(second)
    expect("only the shard s1" in run("member", "list", "--addr", address(second)), "member names no shard")
    for words in (["member", "remove", 1], ["transfer"], ["backup", os.path.join(cluster.dir, "one"), "--one-shard"]):
        expect("shards first and s1" in run(*words, "--addr", both, code=1), "%s takes nodes of two shards", words[0])
    archive = ["archive", os.path.join(cluster.dir, "archive"), "--once", "--addr", address(first)]
    expect("--one-shard" in run(*archive, code=1), "the archive of one shard passes for the whole")
    expect("only the shard first" in run(*archive, "--one-shard"), "archive names no shard")
    with first.nodes[0].client() as client:
        client.call("REPLCONF", "rdb-only", 1)
        expect_error(client, "ERR", "SYNC")

    status = ["status", "--addr", address(first), "--timeout-ms", 10000]
    expect("\n3.s1 " in run(*status), "status leaves a shard out")
    dead = next(node for node in second.nodes if node is not second.leader())
    dead.kill()
    nodes = run_json(*status, code=3)["sharding"]["shards"][1]["status"]["nodes"]
    expect_equal([node["id"] for node in nodes if node["role"] == "down"], [dead.id], "the nodes that are down")
    wait_for(lambda: b"Node %d.s1 does not answer" % dead.id in first.nodes[0].call("LOCKSTEP", "WARNINGS"),
             what="a warning of the other shard's node")
    expect(not run_json("check", "--addr", address(first), "--timeout-ms", 10000, code=3)["complete"],
           "a node of another shard is down, unnoticed")


@sharded_test((1, 1), flags=["--election-timeout-ms", 30000], divide=False)
def the_list_of_shards_is_awaited_only_for_the_timeout(cluster):
    """The nodes themselves would wait for the first shard for much longer."""
    cluster.first.nodes[0].pause()
    for words, code in ((["status"], 3), (["upgrade", "--wait", 0], 1)):
        said = run(*words, "--addr", address(cluster.shards[1]), "--timeout-ms", 1000, code=code)
        expect("can't get the list of shards" in said, "%s says: %s", words[0], said)


def expect_export(cluster, name, source, *options):
    directory = os.path.join(cluster.dir, name)
    os.mkdir(directory)
    run("export", os.path.join(directory, "dump.rdb"), *options)
    expect_equal(os.listdir(directory), ["dump.rdb"], "files")
    with Redis(cluster, "--dir", directory) as loaded, loaded.client() as client:
        expect_same(source, loaded)
        expect_equal(client.call("FCALL", "one", 0), 1, "the function")


@sharded_test((1, 1, 1))
def import_and_export_cover_all_shards(cluster):
    node, seed = cluster.shards[1].nodes[0], address(cluster.shards[1])
    with Redis(cluster) as redis:
        fill(redis, 1000)
        with redis.client() as client:
            client.call("FUNCTION", "LOAD", LIBRARY)
        file = redis.save()
        expect("`port`" in run("import", file, "--addr", "%s:%d" % (HOST, node.redirect_port), code=1), "redirect-port")
        foreign = cluster.key_in(cluster.shards[2])
        node.call("SET", foreign, "v")
        expect("holds 1 keys" in run("import", file, "--addr", seed, code=1), "a key of another shard was overlooked")
        summary = run_json("import", file, "--addr", seed, "--replace")
        expect_equal((summary["different"], summary["others"]), (0, 1), "keys that differ, and others")
        node.call("DEL", foreign)
        expect_same(redis, node)

        cluster.move("0-2000", cluster.shards[2])
        expect_export(cluster, "live", redis, "--addr", seed)
        backup = os.path.join(cluster.dir, "backup")
        run("backup", backup, "--addr", seed)
        expect_export(cluster, "saved", redis, "--backup", backup)
        said = run("export", os.path.join(cluster.dir, "part.rdb"), "--backup", os.path.join(backup, "shard-1.snap"), code=3)
        expect("ONE SHARD" in said, "the file of one shard passes for the whole: %s", said)


@sharded_test((1, 1))
def import_follows_commands_on_several_slots(cluster):
    node = cluster.first.nodes[0]
    a, b, c, d = (cluster.key_in(cluster.shards[i % 2], prefix) for i, prefix in enumerate("abcd"))
    with Redis(cluster) as redis, redis.client() as client:
        client.call("MSET", a, 1, b, 2)
        job = Process([LOCKSTEP, "import", "--from", "%s:%d" % (HOST, redis.port), "--follow", "--addr",
                       address(cluster.first)], os.path.join(cluster.dir, "import.log"))
        wait_for(lambda: "follows their changes" in job.log_text() or not job.alive(), what="the first copy")
        client.pipeline([("MULTI",), ("MSET", c, 3, d, 4), ("DEL", a, b), ("EXEC",)])
        # The replay keeps the order only within each slot, so no later key shows that it is complete.
        wait_for(lambda: [node.call("GET", key) for key in (a, b, c, d)] == [None, None, b"3", b"4"], what="the replay")
        client.call("RENAME", c, b)
        client.call("SWAPDB", 0, 3)
        finish(job)
        expect_same(redis, node)


class Counters(threading.Thread):
    """Increments keys of all slots in turn. So the feed must show 1, 2, 3, ... for each."""

    def __init__(self, node):
        super().__init__()
        self.node, self.stop, self.rounds = node, threading.Event(), 0
        self.values = {"n:%d" % i: 0 for i in range(24)}

    def run(self):
        with self.node.client() as client:
            while not self.stop.is_set():
                for key in self.values:
                    with contextlib.suppress(RespError):
                        self.values[key] = client.call("INCR", key)
                self.rounds += 1

    def write_more(self):
        goal = self.rounds + 2
        wait_for(lambda: self.rounds >= goal, what="more writes")

    def expect_in(self, changes):
        for key, last in self.values.items():
            expect_equal([change.get("value") for change in changes if change.get("key") == key],
                         [str(i + 1) for i in range(last)], "changes of " + key)
        expect_equal(len(changes), sum(self.values.values()), "changes in all")


def feed_words(cluster, name):
    return ["feed", "--addr", address(cluster.first), "--prefix", "n:", "--json", "--position",
            os.path.join(cluster.dir, name)]


def feed_once(cluster, name):
    done = subprocess.run([LOCKSTEP, *feed_words(cluster, name), "--once"], stdout=subprocess.PIPE, text=True, check=True,
                          timeout=120)
    return [json.loads(line) for line in done.stdout.splitlines()]


@test
def feed_follows_keys_across_shards():
    """One follower runs all the time, and one catches up twice with several moves. A shard restarts, and the number of
    another one is used twice."""
    with ShardedCluster((1,), flags=[*FEED, *CALM]) as cluster:
        printed = os.path.join(cluster.dir, "printed")
        begin(cluster.first)
        for name in ("live", "late"):
            feed_once(cluster, name)
        counters = Counters(cluster.first.nodes[0])
        with open(printed, "w", encoding="utf-8") as out, contextlib.ExitStack() as stack:
            job = stack.enter_context(subprocess.Popen([LOCKSTEP, *feed_words(cluster, "live")], stdout=out))
            stack.callback(job.terminate)
            counters.start()
            stack.callback(counters.stop.set)
            one, two = cluster.add_shard(), cluster.add_shard()
            for slots, target in (("0-9999", two), ("0-4999", one), ("3000-12000", cluster.first), ("0-2999", two)):
                cluster.move(slots, target)
                counters.write_more()
            counters.stop.set()
            counters.join()
            two.nodes[0].kill()
            two.start()
            cluster.wait_up()
            late = feed_once(cluster, "late")
            wait_for(lambda: len(lines_of(printed)) >= len(late), what="the follower to catch up")
            cluster.remove_shard(one)
            three = cluster.add_shard()
            cluster.move("0-16000", three)
            for key in counters.values:
                counters.values[key] = cluster.first.nodes[0].call("INCR", key)
            late += feed_once(cluster, "late")
            wait_for(lambda: len(lines_of(printed)) >= len(late), what="the follower to find the new shard")
        counters.expect_in(late)
        counters.expect_in(lines_of(printed))
        expect({"s1", "s2", "s3"} <= {change.get("shard") for change in late}, "changes don't name their shards")


@sharded_test((1, 1), flags=FEED)
def feed_begins_in_a_sharded_cluster(cluster):
    node, second = cluster.first.nodes[0], cluster.shards[1]
    keys = [cluster.key_in(shard, "n:") for shard in cluster.shards]
    node.call("SET", keys[1], "before")
    expect("--position" in run("feed", "--addr", address(second), "--from", 5, "--once", code=1), "--from is taken")
    expect_equal(feed_once(cluster, "position"), [], "changes before the beginning")
    for key in keys:
        node.call("SET", key, "v")
    with second.nodes[0].redirect_client() as client:
        client.call("FLUSHALL")
    changes = sorted(feed_once(cluster, "position"), key=lambda change: change["shard"])
    expect_equal([(change["shard"], change["op"], change.get("key"), change.get("cmd")) for change in changes],
                 [("first", "set", keys[0], None), ("s1", "set", keys[1], None), ("s1", "flush", None, None)], "changes")
    expect_equal(parse_slots(changes[2]["slots"]), cluster.slots_of(second), "slots of the flush")
    node.call("SET", keys[1], "missed")
    cluster.remove_shard(second)
    expect("was removed" in run(*feed_words(cluster, "position"), "--once", code=3), "a gap is not reported")


@sharded_test((1, 1), flags=FEED)
def feed_reports_the_gap_when_a_connected_shard_retires(cluster):
    node, second = cluster.first.nodes[0], cluster.shards[1]
    key = cluster.key_in(second, "n:")
    feed_once(cluster, "position")
    feed = Process([LOCKSTEP, *feed_words(cluster, "position")], os.path.join(cluster.dir, "feed.log"))
    node.call("SET", key, "printed")
    wait_for(lambda: "printed" in feed.log_text(), what="the first change")
    feed.pause()
    node.call("SET", key, "ends the pending read")
    cluster.remove_shard(second)
    wait_for(lambda: not second.nodes[0].status().get("shard"), what="the node to learn that it is retired")
    feed.resume()
    expect(feed.wait() == 3 and "was removed" in feed.log_text(), "the gap is not reported: %s", feed.log_text())
