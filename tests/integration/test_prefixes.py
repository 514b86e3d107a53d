"""Prefixes of keys that belong to one of several groups, and that are given from one group to another."""

import glob
import json
import os
import random
import re
import threading
import time
from concurrent.futures import ThreadPoolExecutor

from cluster import HOST, UNSETTLED, Cluster, RespError, wait_for
from harness import expect, expect_equal, settled, test
from test_backup import RestoredCluster, RestoredNode, addr, run, run_json
from test_cli import lockstep
from test_recover import leader_of

REGIONS = ("eu", "us", "asia")
FIRST = {"": "eu", "us:": "us", "asia:": "asia"}


def prefixes(node):
    """{prefix: group} of those that are open."""
    return {row[0].decode(): row[1].decode() for row in node.call("LOCKSTEP", "PREFIX", "LIST") if row[2] == b"open"}


def wait_prefixes(cluster, want):
    for node in cluster.live():
        wait_for(lambda node=node: prefixes(node) == want, what="node %d to know %r" % (node.id, want))


def give(cluster, prefix, group, code=0):
    address = "127.0.0.1:%d" % cluster.live()[-1].port
    done = lockstep("prefix", "--addr", address, "give", prefix, group)
    expect(done.returncode == code, "give %s %s: %d, %s%s", prefix, group, done.returncode, done.stdout, done.stderr)
    return done.stdout + done.stderr


@test
def new_regions_have_prefixes():
    """Each region owns the keys that begin with its name; every node serves all of them."""
    with Cluster(3, regions=REGIONS) as cluster:
        wait_prefixes(cluster, FIRST)
        for node in cluster.nodes:
            for key in ("k", "eu:k", "us:k", "asia:k"):
                node.call("SET", key, str(node.id))
                for other in cluster.nodes:
                    expect_equal(other.call("GET", key), str(node.id).encode(), "%s at node %d" % (key, other.id))


class User(threading.Thread):
    """Uses keys under a prefix only within transactions, so that the prefix is always empty."""

    def __init__(self, node, prefix):
        super().__init__(daemon=True)
        self.node, self.prefix = node, prefix
        self.stopping = threading.Event()
        self.done, self.errors = 0, []

    def run(self):
        key = "%s%d" % (self.prefix, self.node.id)
        with self.node.client() as client:
            while not self.stopping.is_set() and not self.errors:
                replies = [client.pipeline([command]) for command in (
                    ("MULTI",), ("SET", key, 1), ("INCR", key), ("DEL", key), ("EXEC",))]
                if replies[-1] == [["OK", 2, 1]]:
                    self.done += 1
                else:
                    self.errors = [reply for reply, in replies]


@test
def a_prefix_is_given_while_clients_use_it():
    """No command fails, and none is lost or executed in two groups."""
    want = dict(FIRST)

    def attempt(number):
        prefix = "cart%d:" % number
        users = [User(node, prefix) for node in cluster.nodes]
        for user in users:
            user.start()
        for part, group in ((prefix, "us"), (prefix + "1", "asia"), (prefix[:-1], "asia")):
            give(cluster, part, group)
            want[part] = group
        wait_prefixes(cluster, want)
        before = [user.done for user in users]
        wait_for(lambda: all(user.errors or user.done > done for user, done in zip(users, before)), what="users to go on")
        for user in users:
            user.stopping.set()
            user.join()
        errors = [reply for user in users for reply in user.errors if isinstance(reply, RespError)]
        expect(errors or not any(user.errors for user in users), "%r", [user.errors for user in users])
        return errors or [sum(user.done for user in users)]

    with Cluster(3, regions=REGIONS) as cluster:
        wait_prefixes(cluster, FIRST)
        return "%d transactions" % settled(attempt)[0]


@test
def waiting_goes_on_in_another_group():
    """Clients wait for a key while its prefix is given away. What comes then is theirs."""
    with Cluster(3, regions=REGIONS) as cluster:
        wait_prefixes(cluster, FIRST)
        want = dict(FIRST)
        for number in range(4):
            prefix, clients = "jobs%d:" % number, [node.client() for node in cluster.nodes]
            for client in clients:
                client.send("BLPOP", prefix, 0)
            wait_for(lambda: all(int(node.info()["blocked_clients"]) == 1 for node in cluster.nodes), what="clients to wait")
            want[prefix] = REGIONS[1 + number % 2]
            give(cluster, prefix, want[prefix])
            wait_prefixes(cluster, want)
            for i in range(3):
                cluster.nodes[number % 3].call("RPUSH", prefix, i)
            expect_equal(sorted(client.read()[1] for client in clients), [b"0", b"1", b"2"], "what clients got")


@test
def order_holds_while_a_prefix_changes_hands():
    """A client pipelines a write under the prefix that is just being given away, and one elsewhere. Whoever reads the
    later one finds the earlier one."""
    rounds, given = 60, 0
    draw = random.Random(1)
    with Cluster(3, regions=REGIONS) as cluster:
        wait_prefixes(cluster, FIRST)
        giver, reader = cluster.nodes[0].client(), cluster.nodes[1].client()
        for i in range(1, rounds + 1):
            writer = cluster.nodes[i % 3].client()
            steps = [(giver, [("LOCKSTEP", "PREFIX", "GIVE", "p%d:" % i, draw.choice(("us", "asia")))]),
                     (writer, [("SET", "p%d:" % i, i), ("SET", "later", i)])]
            for client, commands in steps if draw.random() < 0.7 else reversed(steps):
                for command in commands:
                    client.send(*command)
                time.sleep(draw.uniform(0, 0.002))
            wait_for(lambda i=i: int(reader.call("GET", "later") or 0) == i, what="the later write")
            earlier, replies = reader.call("GET", "p%d:" % i), [writer.read(), writer.read()]
            refused = isinstance(replies[0], RespError) and replies[0].code in UNSETTLED  # on a busy machine
            expect(refused or earlier == str(i).encode(), "round %d: %r, and the replies are %r", i, earlier, replies)
            given += giver.read() == "OK"
            writer.close()
        expect(0 < given < rounds, "%d of %d prefixes were given away", given, rounds)
        return "%d of %d prefixes were given away" % (given, rounds)


@test
def a_prefix_is_given_while_leaders_die():
    """However far the leader has got, the prefix belongs to one group in the end, which can still give parts of it."""
    draw = random.Random(2)
    with Cluster(4, regions=("eu", "eu", "eu", "us")) as cluster:
        want = {"": "eu", "us:": "us"}
        wait_prefixes(cluster, want)
        for i in range(6):
            leader = cluster.leader()
            prefix = "p%d:" % i
            with leader.client() as client:
                client.send("LOCKSTEP", "PREFIX", "GIVE", prefix, "us")
                time.sleep(draw.uniform(0, 0.004))
                leader.kill()
            wait_for(lambda: cluster.leader() is not leader, what="another leader")
            for node in cluster.live():
                node.call("SET", prefix + "a", node.id)
            value = cluster.nodes[3].call("GET", prefix + "a")
            for node in cluster.live():
                expect_equal(node.call("GET", prefix + "a"), value, "%sa at node %d" % (prefix, node.id))
            cluster.nodes[3].call("DEL", prefix + "a")
            give(cluster, prefix, "us")
            want[prefix] = "us"
            leader.start()
        wait_prefixes(cluster, want)


@test
def only_an_empty_prefix_is_given():
    """Unless the operator asks for its keys to move. And only once, to a group that there is."""
    with Cluster(3, regions=REGIONS) as cluster:
        wait_prefixes(cluster, FIRST)
        cluster.nodes[1].call("SET", "cart:1", "full")
        expect("there are keys with this prefix" in give(cluster, "cart:", "us", 1), "it is refused")
        expect_equal(cluster.nodes[2].call("APPEND", "cart:1", "!"), 5, "the key is open again")
        cluster.nodes[2].call("DEL", "cart:1")
        give(cluster, "cart:", "us")
        expect("only once" in give(cluster, "cart:", "eu", 1), "it is given once")
        expect("no group of this name" in give(cluster, "cart:", "mars", 1), "there is no such group")
        cluster.nodes[0].call("RPUSH", "us:jobs:1", "a", "b")
        jobs = cluster.nodes[0].call("LRANGE", "us:jobs:1", 0, -1)
        expect("--with-keys" in give(cluster, "us:jobs:", "eu", 1), "the refusal names the option")
        with_keys = ("prefix", "give", "us:jobs:", "eu", "--with-keys", "--addr", addr(cluster))
        cluster.nodes[0].call("FT.CREATE", "mails", "PREFIX", 1, "us:jobs:mail:", "SCHEMA", "text", "TEXT")
        wait_for(lambda: all(node.call("FT._LIST") for node in cluster.nodes), what="the index")
        expect("the index mails would miss keys" in run(*with_keys, code=1), "the refusal names the index")
        cluster.nodes[0].call("FT.DROPINDEX", "mails")
        wait_for(lambda: not any(node.call("FT._LIST") for node in cluster.nodes), what="the end of the index")
        run(*with_keys)
        wait_prefixes(cluster, {**FIRST, "cart:": "us", "us:jobs:": "eu"})
        expect_equal(cluster.nodes[2].call("LRANGE", "us:jobs:1", 0, -1), jobs, "the list in its new group")


def expect_gift_is_followed(node):
    """Gives us:old: to eu, which SCAN reads first, while one client scans, one lists the keys and one watches."""
    keys = sorted(b"us:old:%d" % i for i in range(20))
    with node.client() as client, node.client() as watcher, ThreadPoolExecutor(1) as pool:
        client.write_all([("SET", key, 1) for key in keys])
        watcher.call("WATCH", keys[0])
        cursor, found = client.call("SCAN", 0, "COUNT", 10000)
        expect_equal(set(keys) & set(found), set(), "the keys that are in eu already")
        gift = pool.submit(run, "prefix", "give", "us:old:", "eu", "--with-keys", "--addr", "%s:%d" % (HOST, node.port))
        while not gift.done():
            expect_equal(sorted(client.call("KEYS", "us:old:*")), keys, "KEYS during the gift")
        gift.result()
        while cursor != b"0":
            cursor, more = client.call("SCAN", cursor)
            found += more
        expect_equal(set(keys) - set(found), set(), "the keys that SCAN has missed")
        client.call("SET", keys[0], 2)
        watcher.call("WATCH", keys[1])
        *queued, reply = watcher.pipeline([("MULTI",), ("SET", keys[0], 3), ("EXEC",)])
        expect_equal(queued, ["OK", "QUEUED"], "a transaction on watched keys that have moved")
        expect(reply is None or getattr(reply, "code", None) in UNSETTLED, "its EXEC: %r", reply)
        expect_equal(client.call("GET", keys[0]), b"2", "the watched key")


@test
def scans_and_watches_follow_keys_to_another_group():
    """No key is missed, and a transaction fails as it does after a conflict."""
    with Cluster(3, regions=REGIONS) as cluster:
        wait_prefixes(cluster, FIRST)
        expect_gift_is_followed(cluster.nodes[2])


@test
def a_list_shows_binary_prefixes():
    """A prefix that isn't UTF-8 stands in the JSON, too."""
    with Cluster(3, regions=REGIONS) as cluster:
        wait_prefixes(cluster, FIRST)
        give(cluster, os.fsdecode(b"\xffk"), "us")
        rows = run_json("prefix", "list", "--addr", addr(cluster))["prefixes"]
        expect_equal({row["prefix"]: row["group"] for row in rows}, dict(FIRST, **{"\xffk": "us"}), "the prefixes")


@test
def prefixes_survive_crashes():
    """All nodes are killed right after a prefix was given away, and before the other group has opened it."""
    with Cluster(3, regions=REGIONS) as cluster:
        wait_prefixes(cluster, FIRST)
        cluster.nodes[1].kill()
        expect("as soon as it has a leader" in give(cluster, "cart:", "us"), "the new owner is down")
        cluster.kill_all()
        cluster.start()
        wait_prefixes(cluster, dict(FIRST, **{"cart:": "us"}))
        for node in cluster.nodes:
            expect_equal(node.call("INCR", "cart:1"), node.id, "the counter")


@test
def a_group_is_restored_alone():
    """A cluster that is made from a backup of one group owns all keys."""
    with Cluster(3, regions=REGIONS) as cluster:
        wait_prefixes(cluster, FIRST)
        cluster.nodes[0].call("SET", "key", "value")
        path = os.path.join(cluster.dir, "backup")
        run("backup", path, "--group", "eu", "--addr", addr(cluster))
        with RestoredCluster(1, path) as restored:
            wait_for(lambda: prefixes(restored.nodes[0]) == {"": ""}, what="the only group to forget the others")
            expect_equal(restored.nodes[0].call("GET", "key"), b"value", "what was backed up")
            restored.nodes[0].call("SET", "us:key", "value")


class RestoredRegions(Cluster):
    """A cluster with regions that `lockstep restore` makes out of a backup of each group, or `lockstep recover` of the
    files of one node."""

    def __init__(self, size, words, regions=REGIONS):
        super().__init__(size, regions=regions)
        self.nodes = [RestoredNode(self, node.id, node.port, node.peer_port) for node in self.nodes]
        nodes = ",".join("%d=%s:%d:%d/%s" % (node.id, HOST, node.port, node.peer_port, self.region_of(node)[0])
                         for node in self.nodes)
        uuid = []
        for node in self.nodes:
            text = run(*words, "--to", node.dir, "--id", node.id, "--nodes", nodes, *uuid, "--json")
            made = json.loads(text[text.index("{"):text.rindex("}") + 1])
            uuid = ["--uuid", made["uuid"], "--data", made["data"]]
        self.printed = text


@test
def a_cluster_with_regions_is_restored():
    """From backups of different times: meanwhile us gave a prefix to asia, and asia gave one to eu."""
    with Cluster(3, regions=REGIONS) as cluster:
        wait_prefixes(cluster, FIRST)
        paths = {name: os.path.join(cluster.dir, name + ".snap") for name in REGIONS}
        for key in ("key", "us:key", "asia:key"):
            cluster.nodes[0].call("SET", key, "value")
        for name in ("us", "eu"):
            run("backup", paths[name], "--group", name, "--addr", addr(cluster))
        give(cluster, "us:cart:", "asia")
        give(cluster, "asia:cart:", "eu")
        cluster.nodes[0].call("SET", "us:cart:1", "value")
        run("backup", paths["asia"], "--group", "asia", "--addr", addr(cluster))
        cluster.stop()
        backups = ["%s=%s" % (name, paths[name]) for name in REGIONS]
        refused = lockstep("restore", *backups[:2], "--to", "/nowhere", "--id", 1, "--nodes", "1=127.0.0.1:1:2/eu")
        expect("add asia=FILE" in refused.stderr, "a backup is missing: %s", refused.stderr)
        with RestoredRegions(6, ["restore", *backups, "--election-timeout-ms", 400]) as restored:
            expect_equal(re.findall(r"warning: (\w+) has given the prefix (\S+) to (\w+)", restored.printed),
                         [("asia", "asia:cart:", "eu")], "the prefixes whose keys may be in no backup")
            wait_prefixes(restored, {**FIRST, "us:cart:": "asia", "asia:cart:": "eu"})
            for node in restored.nodes:
                for key in ("key", "us:key", "asia:key", "us:cart:1"):
                    expect_equal(node.call("GET", key), b"value", "%s at node %d" % (key, node.id))
                expect_equal(node.call("SET", "asia:cart:%d" % node.id, "new"), "OK", "a write")
                expect_equal({group["election_timeout_ms"] for group in node.status()["groups"]}, {400}, "timeouts")


def log_of(node):
    """The log of the first group."""
    logs = b""
    for path in glob.glob(os.path.join(node.dir, "group-1", "wal-*")):
        with open(path, "rb") as file:
            logs += file.read()
    return logs


@test
def a_cluster_with_regions_is_recovered_from_one_node():
    """All other nodes are lost, and with them the majority of each group. Each group keeps its election timeout."""
    with Cluster(6, regions=REGIONS) as cluster:
        left = cluster.nodes[0]
        timeouts = {group["name"]: group["election_timeout_ms"] for group in left.status()["groups"]}
        timeouts.update(us=700, orders=timeouts["eu"])
        run("group", "set", "us", "election-timeout", 700, "--addr", addr(cluster))
        for key in ("key", "us:key", "asia:key"):
            cluster.nodes[1].call("SET", key, "value")
        wait_for(lambda: len({(group["name"], group["last"]) for node in cluster.nodes
                              for group in node.status()["groups"]}) == len(REGIONS), what="equal copies")
        # `lockstep group add` was interrupted: no node has the group yet.
        wait_for(lambda: leader_of(cluster, "eu").call("LOCKSTEP", "RECOVER", "ADD", "orders", "%032x" % 1, "us", 2),
                 what="an added group")
        wait_for(lambda: b"group-orders" in log_of(left), what="the record of the group")
        cluster.stop()
        words = ["recover", left.dir]
        dry = lockstep(*words, "--to", "/nowhere", "--id", 1, "--nodes", "1=127.0.0.1:1:2/eu")
        expect("dry run" in dry.stderr and "us: entries up to" in dry.stdout, "%s%s", dry.stdout, dry.stderr)
        with RestoredRegions(3, words + ["--accept-data-loss"]) as restored:
            for node in restored.nodes:
                for key in ("key", "us:key", "asia:key"):
                    expect_equal(node.call("GET", key), b"value", "%s at node %d" % (key, node.id))
                expect_equal(node.call("SET", "us:%d" % node.id, "new"), "OK", "a write")
                expect_equal({group["name"]: group["election_timeout_ms"] for group in node.status()["groups"]}, timeouts,
                             "timeouts")
