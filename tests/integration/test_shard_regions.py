"""Clusters with both shards and regions: two shards, each with one node in eu and one in us."""

import contextlib
import json
import os
import threading

from cluster import CALM, HOST, Client, RespError, wait_for
from harness import expect, expect_equal, test
from shards import SLOTS, insist, sharded_test
from test_backup import run, run_json
from test_cli import Dev, lockstep
from test_feed import FEED
from test_import import Redis, expect_same
from test_shard_backup import address, dumped_keys, restored

REGIONS = ("eu", "us")


def tool(cluster, *words, code=0):
    return run(*words, "--addr", address(cluster.first.nodes[0]), code=code)


def tool_json(cluster, *words, code=0):
    return run_json(*words, "--addr", address(cluster.first.nodes[0]), code=code)


def fill(node, prefixes, count=200):
    values = {b"%s%d" % (prefix.encode(), i): b"%d" % i for prefix in prefixes for i in range(count)}
    with node.client() as client:
        client.write_all([("SET", key, value) for key, value in values.items()])
    return values


def scan(node):
    keys, cursor = set(), 0
    with node.client() as client:
        while True:
            cursor, some = client.call("SCAN", cursor, "COUNT", 100)
            keys.update(some)
            if cursor == b"0":
                return keys


def expect_values(nodes, values):
    for node in nodes:
        expect_equal(node.call("DBSIZE"), len(values), "DBSIZE at %r" % node)
        expect_equal(scan(node), set(values), "SCAN at %r" % node)
        with node.client() as client:
            expect_equal(client.pipeline([("GET", key) for key in values]), list(values.values()), "values at %r" % node)


def groups_of(status):
    """(shard, group): its row."""
    return {(shard["name"], group["name"]): group for shard in status["shards"] for group in shard["groups"]}


class Counter(threading.Thread):
    """Increments keys of both regions in turn, and never sends a command twice."""

    def __init__(self, node):
        super().__init__(daemon=True)
        self.node, self.stops, self.rounds, self.error = node, False, 0, None
        self.keys = [b"%s:n:%d:%d" % (region.encode(), node.port, i) for i in range(8) for region in REGIONS]

    def run(self):
        try:
            with self.node.client() as client:
                while not self.stops:
                    for key in self.keys:
                        expect_equal(client.once("INCR", key), self.rounds + 1, "INCR %r" % key)
                    self.rounds += 1
        except (OSError, EOFError, RespError, AssertionError) as error:
            self.error = error

    def advance(self):
        goal = self.rounds + 2
        wait_for(lambda: self.rounds >= goal or self.error, what="more increments")
        expect_equal(self.error, None, "the error of a client at %r" % self.node)


@contextlib.contextmanager
def counting(nodes, values):
    """Increments go on during the block. Afterwards `values` has their keys."""
    counters = [Counter(node) for node in nodes]
    for counter in counters:
        counter.start()
    try:
        for counter in counters:
            counter.advance()
        yield
        for counter in counters:
            counter.advance()
    finally:
        for counter in counters:
            counter.stops = True
            counter.join()
    for counter in counters:
        expect_equal(counter.error, None, "the error of a client")
        values.update((key, b"%d" % counter.rounds) for key in counter.keys)


def expect_messages(subscriber, publishers):
    with subscriber.client() as client:
        client.call("SUBSCRIBE", "us:news")
        for node in publishers:
            node.call("PUBLISH", "us:news", node.port)
            expect_equal(client.read(), [b"message", b"us:news", b"%d" % node.port], "a message from %r" % node)


@sharded_test((2,), regions=REGIONS, flags=CALM)
def a_cluster_with_regions_grows_and_shrinks_under_writes(cluster):
    tool(cluster, "prefix", "give", "cart:", "us")
    tool(cluster, "group", "set", "us", "reads", "everywhere")
    values = fill(cluster.first.nodes[0], ("", "us:", "cart:"))
    with counting(cluster.first.nodes, values):
        blue = cluster.new_shard("blue", 2)
        added = tool(cluster, "shard", "add", "blue", address(blue.nodes[1]), "--yes")
        expect("group set us reads everywhere" in added, "nothing says that a setting differs: %s", added)
        cluster.shards.append(blue)
        expect("group us" in tool(cluster, "shard", "rebalance", "--dry-run"), "the plan names no group")
        table = tool(cluster, "shard", "rebalance")
        expect("\n  us " in table, "the table has no row for a group: %s", table)
    for name, group in groups_of(tool_json(cluster, "shard", "status")).items():
        expect(group["keys"] > 50 and group["slots"] > SLOTS // 3, "%r has no share: %r", name, group)
    expect_values(cluster.nodes, values)
    expect_messages(blue.nodes[1], cluster.nodes)

    checked = tool_json(cluster, "check", "--timeout-ms", 10000)
    expect_equal([(row["shard"], row["group"]) for row in checked["shards"]],
                 [(shard, group) for shard in ("first", "blue") for group in REGIONS], "what is checked")
    expect("shard blue: us: feature level" in tool(cluster, "upgrade"), "a group of a shard is not upgraded")
    expect_equal(run("prefix", "list", "--addr", address(blue.nodes[0])), tool(cluster, "prefix", "list"), "prefixes")

    with counting(blue.nodes, {}):
        tool(cluster, "shard", "move", "0-4999", "blue")
    blue.nodes[0].call("FLUSHALL")
    expect_values(cluster.nodes, {})
    values = fill(blue.nodes[1], ("", "us:", "cart:"))
    with counting(cluster.first.nodes, values):
        tool(cluster, "shard", "remove", "blue")
    blue.kill_all()
    expect_values(cluster.first.nodes, values)
    expect_equal(cluster.first.nodes[0].call("MGET", "us:1", "us:2"), [b"1", b"2"], "keys of two slots in one shard")
    tool(cluster, "prefix", "give", "late:", "us")


@sharded_test((2,), regions=REGIONS)
def a_group_that_has_not_joined_takes_no_writes(cluster):
    """The new shard's group us gets its prefixes late. Without a table of slots it would take any key."""
    blue = cluster.new_shard("blue", 2)
    wait_for(lambda: cluster.first.nodes[0].once("SET", "us:k", "first"), what="the group us to have its prefixes")
    words = insist(lambda: blue.nodes[0].once("LOCKSTEP", "SHARD", "SELF"))
    cluster.first.nodes[1].kill()
    insist(lambda: cluster.first.nodes[0].once("LOCKSTEP", "SHARD", "ADD", "blue", *words))

    def has_reported():
        row = groups_of(cluster.first.nodes[0].shard_status()).get(("blue", "eu"))
        return row and row["state"] != "down"

    def is_redirected():
        with blue.nodes[1].redirect_client() as client:
            client.send("SET", "us:k", "blue")
            reply = client.read()
        expect(isinstance(reply, RespError), "a shard without slots has answered a write with %r", reply)
        return reply.code == "MOVED"

    wait_for(has_reported, what="the new shard to answer the balancer")
    cluster.first.nodes[1].start()
    wait_for(is_redirected, what="the group to join")
    cluster.shards.append(blue)
    cluster.wait_up()
    expect_equal(blue.nodes[1].call("GET", "us:k"), b"first", "the value")


@sharded_test((2, 2), regions=REGIONS, flags=CALM)
def shards_with_regions_are_backed_up_and_restored(cluster):
    path = os.path.join(cluster.dir, "backup")
    cluster.first.nodes[0].call("ACL", "SETUSER", "reader", "on", ">secret", "+@read", "~*")
    values = fill(cluster.first.nodes[0], ("", "us:"))
    made = tool_json(cluster, "backup", path)
    expect_equal([(row["group"], row["shard"]) for row in made["groups"]],
                 [(group, shard) for group in REGIONS for shard in ("first", "s1")], "the files")
    run("verify", path)
    expect_equal(sorted(key.encode() for key in dumped_keys(path)), sorted(values), "the keys of the backup")
    os.rename(os.path.join(path, "backup-groups"), os.path.join(path, "backup-groups.part"))
    values.update(fill(cluster.first.nodes[1], ("late:", "us:late:"), 5))
    tool(cluster, "backup", path)  # as after an interruption
    for shard in cluster.shards:
        shard.kill_all()
    with restored(os.path.join(path, "us"), (1,)) as shards:
        expect_values(shards[0].nodes, {key: value for key, value in values.items() if key.startswith(b"us:")})
    alone = ["--to", path + "-alone", "--id", 1, "--nodes", "1=%s:21399/eu" % HOST, "--accept-data-loss"]
    expect("8192 of the 16384 slots" in run("recover", cluster.shards[1].nodes[0].dir, *alone), "no warning of missing keys")

    unequal = "1=%s:21397/eu,2=%s:21398/us,1.blue=%s:21399/eu" % (HOST, HOST, HOST)
    expect("same regions" in run("restore", path, "--to", path + "-never", "--id", 1, "--nodes", unequal, code=2), "regions")
    with restored(path, (2,), REGIONS) as shards:
        expect_values(shards[0].nodes, values)
        run("backup", path + "-of-one", "--addr", address(shards[0].nodes[0]))
    for source, sizes in ((path, (2, 2, 2)), (path + "-of-one", (2, 2))):
        with restored(source, sizes, REGIONS) as shards:
            seed = address(shards[0].nodes[0])
            wait_for(lambda seed=seed: lockstep("shard", "status", "--addr", seed).returncode == 0, what="all shards")
            expect_values(shards[-1].nodes, values)
            expect(b"reader" in shards[-1].nodes[1].call("ACL", "USERS"), "a user is lost")
            run("prefix", "give", "new:", "us", "--addr", seed)
            run("shard", "move", "0-4999", shards[1].name, "--addr", seed)
            expect_values(shards[0].nodes[:1], values)


@sharded_test((2, 2), regions=REGIONS, flags=[*CALM, *FEED])
def keys_of_shards_with_regions_are_imported_followed_and_exported(cluster):
    feed = ["feed", "--prefix", "us:n:", "--json", "--once", "--position", os.path.join(cluster.dir, "position")]
    expect_equal(tool(cluster, *feed), "", "changes before the beginning")
    values = {}
    with counting(cluster.shards[1].nodes[:1], values):
        cluster.move("0-4999", cluster.shards[1])
    changes = [json.loads(line) for line in tool(cluster, *feed).splitlines()]
    for key, last in values.items():
        expect_equal([int(change["value"]) for change in changes if change["key"] == key.decode()],
                     list(range(1, int(last) + 1)) if key.startswith(b"us:") else [], "changes of %r" % key)
    expect_equal({change["shard"] for change in changes}, {"first", "s1"}, "shards with changes")

    cluster.first.nodes[0].call("FLUSHALL")
    with Redis(cluster) as redis:
        with redis.client() as client:
            client.write_all([("SET", "%s:%d" % (region, i), i) for region in REGIONS for i in range(100)])
        tool(cluster, "import", redis.save())
        expect_same(redis, cluster.shards[1].nodes[1])
    file = os.path.join(cluster.dir, "us.rdb")
    expect("--group" in tool(cluster, "export", file, code=1), "one group is exported for all")
    expect_equal(tool_json(cluster, "export", file, "--group", "us")["keys"], 100, "exported keys")


def homes(cluster):
    status = tool_json(cluster, "region", "status", code=3)  # a group with one voter gets a warning
    return {(shard["shard"], group["group"]): group["home"] for shard in status["shards"] for group in shard["groups"]}


@sharded_test((2, 2), regions=REGIONS, flags=CALM)
def a_region_of_all_shards_is_moved_recovered_and_removed(cluster):
    values = fill(cluster.first.nodes[0], ("", "us:"))
    for home in ("eu", "us"):
        tool(cluster, "region", "move", "us", home)
        expect_equal([homes(cluster)[shard, "us"] for shard in ("first", "s1")], [home, home], "homes")
    expect("Move the group first" in tool(cluster, "region", "remove", "us", code=1), "a home is removed")
    both = ",".join(address(shard.nodes[0]) for shard in cluster.shards)
    expect("shards first and s1" in run("group", "repair", "eu", 2, "--addr", both, code=1), "an ambiguous node")

    expect_values([shard.nodes[0] for shard in cluster.shards], values)  # so the copies in eu are complete
    for shard in cluster.shards:
        shard.nodes[1].kill()
    tool(cluster, "region", "recover", "--yes")
    tool(cluster, "region", "remove", "us")
    expect_equal(set(homes(cluster).values()), {"eu"}, "homes after the recovery")
    cluster.wait_up()
    tool(cluster, "shard", "move", "0-4999", "s1")
    expect_values(cluster.live(), values)


@test
def dev_starts_shards_with_regions():
    with Dev("--shards", 2, "--regions", 2, "--nodes", 1, "--rtt", 10, ports=4) as dev:
        dev.start_ready()
        groups = groups_of(run_json("shard", "status", "--addr", dev.address(3)))
        expect_equal([group["slots"] for group in groups.values()], [SLOTS // 2] * 4, "slots of the groups")
        with Client(dev.ports[3]) as far, Client(dev.ports[0]) as near:
            for key in ("a", "b", "us:a", "us:b"):
                far.call("SET", key, key)
                expect_equal(near.call("GET", key), key.encode(), "a key")
