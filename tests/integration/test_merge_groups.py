"""Merge groups and their prefixes: `lockstep prefix merge`, routing, and what clients see of the copies of other regions."""

import json
import os
import shutil
import subprocess
import tarfile
from concurrent.futures import ThreadPoolExecutor

from cluster import HOST, Cluster, RespError, lockstep_path, wait_for
from harness import expect, expect_equal, expect_error, test
from merge import REGIONS, Merged
from test_releases import RELEASES, stored

LIBRARY = "#!lua name=%s\nredis.register_function('%s', function(keys) return redis.call('INCR', keys[1]) end)"


@test
def prefix_merge_adds_groups_and_is_repeatable():
    """Obstacles are found before any node restarts. Then a node restarts at most twice, also if the command is killed."""
    with Merged() as cluster:
        eu, us, asia = cluster.nodes
        eu.call("RPUSH", "used:1", "v")
        for words, reason in ((["used:"], "(list)"), (["us:"], "for good"), ([""], "for good"),
                              (["a:", "bounded", "delete-wins"], "rules")):
            expect(reason in cluster.run("prefix", "merge", *words, code=1), "the refusal of %r", words)
        expect("prefix merge" in cluster.run("group", "add", "eu+", "eu", code=1), "group add with such a name")
        expect_equal(len(eu.status()["groups"]), 3, "groups after the refusals")

        cluster.run("prefix", "give", "cart:us:", "us")
        with subprocess.Popen([lockstep_path(), "prefix", "merge", "cart:gone:", "regional", "delete-wins",
                               "--addr", "%s:%d" % (HOST, eu.port)], stderr=subprocess.PIPE, text=True) as first:
            expect(any("node 2" in line for line in first.stderr), "the second restart to be announced")
            first.kill()
        cluster.run("prefix", "merge", "cart:gone:", "regional", "delete-wins")
        cluster.run("prefix", "merge", "cart:")
        cluster.run("prefix", "merge", "cart:")
        for node in cluster.nodes:
            restarts = node.log_text().count("serving clients on") - 1
            expect(1 <= restarts <= 2, "%r has restarted %d times", node, restarts)
        uuids = [eu.group(region + "+")["cluster"] for region in REGIONS]
        expect_equal((len({uuid[:24] for uuid in uuids}), len(set(uuids))), (1, 3), "seeds and origins")
        rows = json.loads(cluster.run("prefix", "list", "--json"))["prefixes"]
        expect_equal({row["prefix"]: row.get("merge", row["group"]) for row in rows if "cart" in row["prefix"]},
                     {"cart:": [], "cart:gone:": ["delete-wins", "regional"], "cart:us:": "us"}, "rows")
        expect_equal([row["state"] for row in rows], ["open"] * 6, "states")
        expect("merge delete-wins regional" in cluster.run("prefix", "list"), "rules in the list")

        for words, reason in ((["prefix", "merge", "cart:", "bounded"], "other rules"),
                              (["prefix", "merge", "cart:1"], "can't be divided"),
                              (["prefix", "give", "cart:1", "us"], "can't be divided"),
                              (["prefix", "give", "new:", "us+"], "prefix merge"),
                              (["group", "set", "us+", "survives", "region"], "its own region"),
                              (["region", "move", "us+", "eu"], "its own region")):
            expect(reason in cluster.run(*words, code=1), "the refusal of %r", words)
        asia.call("SET", "cart:us:1", "at home")
        expect_equal(us.call("GET", "cart:us:1"), b"at home", "a longer prefix of another group")
        cluster.cut("asia")
        expect_equal(asia.call("INCR", "cart:n"), 1, "a write in a region that is cut off")


@test
def regions_that_would_share_a_merge_group_are_refused():
    """And so is a cluster without regions."""
    with Merged(regions=("europe-central-1", "europe-central-2")) as cluster:
        expect("first 15 characters" in cluster.run("prefix", "merge", "cart:", code=1), "the reason")
    with Cluster(1) as cluster, cluster.nodes[0].client() as client:
        expect("no regions" in expect_error(client, "ERR", "LOCKSTEP", "PREFIX", "MERGE", "cart:"), "the reason")


def of_a_release():
    """With the data directory of a release."""
    cluster = Merged(regions=stored.GROUPS[:1])
    with tarfile.open(RELEASES / "0.2.0" / "stored.tar.xz") as tar:
        tar.extractall(cluster.dir)
    node = cluster.nodes[0]
    shutil.move(os.path.join(cluster.dir, "groups", "data"), node.dir)
    return cluster, node


@test
def merge_prefixes_wait_for_the_upgrade():
    cluster, node = of_a_release()
    with cluster:
        expect("lockstep upgrade" in cluster.run("prefix", "merge", "cart:", code=1), "the advice")
        expect_equal(len(node.status()["groups"]), len(stored.GROUPS), "groups after the refusal")
        cluster.run("upgrade")
        cluster.run("prefix", "merge", "cart:")
        expect_equal(node.call("INCR", "cart:n"), 1, "a write")


@test
def prefix_merge_ignores_a_stranger_at_the_former_address_of_its_node():
    """Data of this release has no history that would tell the two apart."""
    cluster, node = of_a_release()
    with cluster, Merged(regions=stored.GROUPS[:1]) as other:
        stranger = other.nodes[0]
        cluster.run("member", "address", 1, f"{HOST}:{node.port}:{node.peer_port}")
        node.stop()
        stranger.stop()
        node.port, stranger.port = stranger.port, node.port
        for one in cluster, other:
            one.nodes[0].start()
            one.wait_serving()
        expect("lockstep upgrade" in cluster.run("prefix", "merge", "cart:", code=1), "the advice")
        expect_equal(stranger.call("LOCKSTEP", "JOB", "LIST"), [], "the stranger's jobs")


def scan(node):
    cursor, keys = b"0", []
    while True:
        cursor, more = node.call("SCAN", cursor)
        keys += more
        if cursor == b"0":
            return keys


@test
def clients_see_only_the_merge_group_of_their_region():
    """Keys and their events come once. Messages, functions and options reach all regions."""
    with Merged(flags=["--notify-keyspace-events", "K$", "--feed", "yes"]) as cluster:
        eu, us, asia = cluster.nodes
        eu.call("FUNCTION", "LOAD", LIBRARY % ("early", "early"))
        cluster.run("prefix", "merge", "cart:")
        eu.call("FUNCTION", "LOAD", LIBRARY % ("late", "late"))
        eu.call("CONFIG", "SET", "hash-max-listpack-entries", 1)
        with us.client() as listener, us.client() as client:
            listener.call("SUBSCRIBE", "cart:news")
            listener.call("SUBSCRIBE", "__keyspace@0__:cart:1")
            client.send("XREAD", "BLOCK", 0, "STREAMS", "__feed__:cart:", "$")
            wait_for(lambda: us.info("clients")["blocked_clients"] == "1", what="the reader of the feed to wait")
            eu.call("SET", "cart:1", "v")
            expect(b"cart:1" in client.read()[0][1][0][1], "the feed to have the write of another region")
            eu.call("PUBLISH", "cart:news", "from eu")
            cluster.wait_value(b"v", "GET", "cart:1")
            heard = sorted(listener.read()[2] for _ in range(2))
            us.call("PUBLISH", "cart:news", "from us")
            expect_equal(heard + [listener.read()[2]], [b"from eu", b"set", b"from us"], "messages")
            for node in cluster.nodes:
                expect_equal((node.call("DBSIZE"), node.call("KEYS", "*"), scan(node), node.call("RANDOMKEY")),
                             (1, [b"cart:1"], [b"cart:1"], b"cart:1"), "keys at %r" % node)
            expect_equal(us.info("keyspace")["db0"].split(",")[0], "keys=1", "INFO keyspace")
            expect_equal([client.call("FCALL", name, 1, "cart:n") for name in ("early", "late")], [1, 2], "functions")
            client.call("HSET", "cart:h", "a", 1, "b", 2)
            expect_equal(client.call("OBJECT", "ENCODING", "cart:h"), b"hashtable", "the encoding by the cluster's option")
            client.call("FLUSHALL")
            cluster.wait_value(0, "DBSIZE")


def serves_merge_keys(node, key):
    """Without a retry."""
    with node.client() as client:
        client.once("AUTH", "shop", "secret")
        client.once("HELLO", 3)
        client.once("SELECT", 2)
        script = "return redis.call('INCR', KEYS[1]) -- " + key
        sha = client.once("SCRIPT", "LOAD", script)
        expect_equal([client.once("SCRIPT", "EXISTS", sha), client.once("EVALSHA", sha, 1, key),
                      client.once("EVAL", script + ".", 1, key), client.once("INCR", key), client.once("GET", key)],
                     [[1], 1, 2, 3, b"3"], "scripts and commands")
        expect_equal(client.pipeline([["MULTI"], ["INCR", key], ["EXEC"]])[2], [4], "a transaction")
    with node.client() as client:
        expect_equal(client.once("PUBLISH", "cart:news", "m"), 0, "a message")


@test
def a_region_that_is_cut_off_serves_merge_keys():
    """Also at a follower, and after all its nodes have restarted, while the first group is out of reach."""
    with Merged("cart:", regions=("eu", "us", "us", "us")) as cluster:
        nodes = cluster.nodes[1:]
        wait_for(lambda: sum(member["voter"] for member in nodes[0].group("us+")["members"]) == 3, what="three voters")
        cluster.nodes[0].call("ACL", "SETUSER", "shop", "on", ">secret", "~cart:*", "&*", "+@all")
        nodes[0].call("CONFIG", "SET", "databases", 3)
        for node in nodes:
            wait_for(lambda node=node: node.once("ACL", "GETUSER", "shop"), what="the user at %r" % node)
        cluster.cut("us")
        for node in nodes:
            serves_merge_keys(node, "cart:before:%d" % node.id)
        for node in nodes:
            node.stop()
        for node in nodes:
            node.start()
        for node in nodes:
            wait_for(lambda node=node: node.once("INCR", "cart:up"), what="%r to serve" % node)
            serves_merge_keys(node, "cart:after:%d" % node.id)
            cluster.wait_value([b"databases", b"3"], "CONFIG", "GET", "databases", nodes=[node])


@test
def a_region_that_was_added_gets_its_merge_group():
    """Until then its clients are told what to do. They never use the merge group of another region."""
    with Merged("cart:", regions=("eu",)) as cluster:
        eu = cluster.nodes[0]
        expect_equal(eu.call("SET", "plain", "v"), "OK", "a write to a first group that has given no other prefix")
        eu.call("SET", "cart:1", "old")
        new = cluster.join("asia")

        def refusal():
            try:
                return new.once("GET", "cart:1")
            except RespError as error:
                return "prefix merge" in str(error) and error.code

        expect_equal(wait_for(refusal), "CLUSTERDOWN", "a read without a merge group")
        cluster.run("prefix", "merge", "cart:")
        expect_equal(new.group("asia+")["cluster"][:24], eu.group("eu+")["cluster"][:24], "the seed")
        new.call("SET", "cart:2", "new")
        cluster.wait_value([b"old", b"new"], "MGET", "cart:1", "cart:2")


@test
def commands_that_wait_or_are_queued_are_refused_at_once():
    """The store would refuse them too late, or never see them."""
    with Merged("cart:", "own: regional", "stock: bounded", regions=("eu", "us")) as cluster:
        with cluster.nodes[1].client() as client:
            for command in (["BLPOP", "cart:1", 0], ["BLMOVE", "own:1", "own:2", "LEFT", "LEFT", 0],
                            ["XREAD", "BLOCK", 0, "STREAMS", "cart:1", "$"], ["GETFILL", "cart:1", "PX", 1000],
                            ["XREADGROUP", "GROUP", "g", "c", "BLOCK", 0, "STREAMS", "own:1", ">"],
                            ["LOCK", "own:1", "PX", 1000, "BLOCK", 0], ["BZPOPMIN", "stock:1", 0]):
                expect_error(client, "NOMERGE", *command)
            expect_error(client, "REGIONAL", "BZPOPMIN", "cart:1", 0)
            expect_error(client, "REGIONAL", "WATCH", "own:1", "cart:1")
            expect_equal(client.call("WATCH", "own:1"), "OK", "WATCH with the option")
            for command, code in ((["LPUSH", "cart:1", "v"], "NOMERGE"), (["SET", "cart:1", "v", "NX"], "REGIONAL")):
                replies = client.pipeline([["MULTI"], ["SET", "cart:2", "v"], command, ["EXEC"]])
                expect_equal([getattr(reply, "code", reply) for reply in replies], ["OK", "QUEUED", code, "EXECABORT"],
                             "a transaction with %r" % command)
            client.send("BZPOPMIN", "own:z", 0)
            cluster.nodes[0].call("ZADD", "own:z", 1, "m")
            expect_equal(client.read(), [b"own:z", b"m", b"1"], "a pop that a write in another region has woken")
            client.send("BLPOP", "late:1", 0)
            wait_for(lambda: int(cluster.nodes[1].info("clients")["blocked_clients"]) > 0, what="BLPOP to block")
            with cluster.nodes[1].client() as other, ThreadPoolExecutor(1) as pool:
                merging = pool.submit(cluster.run, "prefix", "merge", "late:", "regional")
                while not merging.done():
                    expect_equal(other.pipeline([["MULTI"], ["SET", "late:2", 1, "NX"], ["DISCARD"]])[1], "QUEUED",
                                 "a command that is allowed before and after the change")
                merging.result()
            expect_equal(client.read().code, "NOMERGE", "the error of a client that was blocked already")
