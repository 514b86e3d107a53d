"""Backups of sharded clusters, and restoring them into other numbers of shards."""

import contextlib
import json
import os
import shutil
import threading

from cluster import HOST, Client, Cluster, RespError, wait_for
from harness import expect, expect_equal, test
from shards import REDIRECT_DISTANCE, SLOTS, Shard, ShardedCluster, key_slot, sharded_test
from storage import FakeStorage, environment
from test_backup import RestoredNode, keys_of, restore_revision, run, run_json
from test_object_storage import run as run_with

LIBRARY = "#!lua name=lib\nredis.register_function('answer', function() return 42 end)"


def address(node):
    return "%s:%d" % (HOST, node.port)


def names_of(count):
    return ["first"] + ["new-%d" % i for i in range(1, count)]


@contextlib.contextmanager
def restored(source, sizes, regions=(), options=(), names=None):
    """Runs shards of these sizes that `lockstep restore` has made out of `source`."""
    with contextlib.ExitStack() as stack:
        names = names or names_of(len(sizes))
        shards = [Shard(name, size, regions=regions) for name, size in zip(names, sizes, strict=True)]
        for shard in shards:
            shard.nodes = [RestoredNode(shard, node.id, node.port, node.peer_port) for node in shard.nodes]
            stack.push(shard)
        nodes = ",".join("%d.%s=%s:%d" % (node.id, shard.name, address(node), node.peer_port)
                         + "".join("/" + region for region in shard.region_of(node))
                         for shard in shards for node in shard.nodes)
        same = []
        for shard in shards:
            digests = set()
            for node in shard.nodes:
                text = run("restore", source, "--to", node.dir, "--shard", shard.name, "--id", node.id, "--nodes", nodes,
                           "--election-timeout-ms", 1000, *same, *options, "--json")
                made = json.loads(text[text.index("{"):text.rindex("}") + 1])
                same = ["--uuid", made["uuid"], "--data", made["data"]]
                digests.add(str(made["groups"]) if regions else made["new_digest"])
                node.start()
            expect_equal(len(digests), 1, "digests of the nodes of one shard")
        for shard in shards:
            shard.start()
        yield shards


def call(shards, key, *words):
    """At the shard that must own the key after a restore. It answers only if it does."""
    with client_of(shards, shards[key_slot(key) * len(shards) // SLOTS]) as client:
        return client.call(*words)


def port_of(shards, shard):
    return shard.leader().port + (REDIRECT_DISTANCE if len(shards) > 1 else 0)


def client_of(shards, shard):
    port = port_of(shards, shard)
    return wait_for(lambda: Client(port), what="%r to open its port" % shard)


def dumped_keys(path):
    lines = [json.loads(line) for line in run("dump", path, "--keys", "--json").splitlines()]
    return [line["key"] for line in lines if "key" in line]


class Follower(contextlib.ExitStack):
    """Sends a command to the first port, and then where -MOVED says."""

    def __init__(self, port, database=0):
        super().__init__()
        self.port, self.database, self.clients = port, database, {}

    def call(self, *words):
        port = self.port
        for _ in range(1000):
            if port not in self.clients:
                self.clients[port] = self.enter_context(Client(port))
                self.clients[port].call("SELECT", self.database)
            try:
                return self.clients[port].call(*words)
            except RespError as error:
                if error.code != "MOVED":
                    raise
                port = int(str(error).rpartition(":")[2])
        raise AssertionError("%r is redirected again and again" % (words[:2],))


class OrderedWriter(threading.Thread):
    """Sets the keys n0, n1, ..., each after the reply to the one before."""

    def __init__(self, node):
        super().__init__(daemon=True)
        self.node, self.count, self.stops, self.error = node, 0, False, None

    def run(self):
        try:
            with Follower(self.node.redirect_port) as client:
                while not self.stops:
                    client.call("SET", "n%d" % self.count, self.count, "PX", 10**9)
                    self.count += 1
        except (OSError, EOFError, RespError, AssertionError) as error:
            self.error = error

    def advance(self, more):
        goal = self.count + more
        wait_for(lambda: self.count >= goal or self.error, what="the writer to go on")
        expect_equal(self.error, None, "the writer's error")


def count_without_gap(keys):
    numbers = sorted(int(key[1:]) for key in keys if key[0] == "n")
    expect(numbers == list(range(len(numbers))), "the writes have a gap, or one stands twice: %r",
           [(i, n) for i, n in enumerate(numbers) if i != n][:5])
    return len(numbers)


def fill(port):
    """Returns a token."""
    with Follower(port, database=3) as client:
        client.call("SET", "other", "database")
    with Follower(port) as client:
        return fill_first_database(client)


def fill_first_database(client):
    client.call("RPUSH", "list", *range(3000))
    client.call("HSET", "hash", *range(2000))
    client.call("HPEXPIRE", "hash", 10**9, "FIELDS", 1, 0)
    client.call("IDMP", "producer", "id", "INCR", "counter")
    client.call("FUNCTION", "LOAD", LIBRARY)
    client.call("ACL", "SETUSER", "reader", "on", ">secret", "+@read", "~*")
    client.call("CONFIG", "SET", "maxmemory-policy", "allkeys-lfu")
    return client.call("LOCK", "lock", "PX", 10**6)


def check_filled(shards, token):
    expect_equal(call(shards, "list", "LRANGE", "list", 0, -1), [b"%d" % i for i in range(3000)], "a large list")
    expect(call(shards, "hash", "HPTTL", "hash", "FIELDS", 1, 0)[0] > 0, "a field has lost its deadline")
    expect_equal(call(shards, "counter", "IDMP", "producer", "id", "INCR", "counter"), 1, "a retry")
    expect_equal(call(shards, "lock", "LOCK", "lock", "PX", 1000), None, "a lock that is held")
    expect(call(shards, "lock2", "LOCK", "lock2", "PX", 1000) > token, "tokens have gone back")
    for shard in shards:
        with client_of(shards, shard) as client:
            expect_equal(len(client.call("FUNCTION", "LIST")), 1, "libraries")
            expect(b"reader" in client.call("ACL", "USERS"), "%r lacks a user", shard)
            expect_equal(client.call("CONFIG", "GET", "maxmemory-policy")[1], b"allkeys-lfu", "an option")
    with Follower(port_of(shards, shards[0]), database=3) as client:
        expect_equal(client.call("GET", "other"), b"database", "a key of another database")


def check_refusals(path, older):
    """`older` is another backup of the same cluster."""
    to = path + "-never"
    words = ["--to", to, "--id", 1, "--nodes", "1=127.0.0.1:21399"]
    expect("one instant" in run("restore", path, *words, "--to-time", 1, code=2), "a point in time is not refused")
    expect("no node" in run("restore", path, *words, "--shard", "absent", code=2), "an unknown shard is not refused")
    mixed = shutil.copytree(path, path + "-mixed")
    shutil.copy(os.path.join(older, "shard-1.snap"), mixed)
    for command in (["verify", mixed], ["restore", mixed, *words]):
        expect("not of this backup" in run(*command, code=1), "%s takes a file of another backup", command[0])
    with open(os.path.join(path, "backup-groups")) as file:
        lines = file.read().splitlines()
    with open(os.path.join(mixed, "backup-groups"), "w") as file:
        file.write("\n".join(lines[:-1] + [lines[-1].rpartition(" ")[0] + " -\n"]))
    expect("damaged" in run("restore", mixed, *words, code=1), "a list without some slots is taken")
    expect(not os.path.exists(to), "a refused restore has written something")


@sharded_test((1, 2, 1, 1))
def a_backup_of_four_busy_shards_shows_one_instant_in_three(cluster):
    seed = cluster.shards[2].leader()
    token = fill(cluster.first.leader().redirect_port)
    writer = OrderedWriter(cluster.first.leader())
    writer.start()
    paths = [os.path.join(cluster.dir, "backup-%d" % i) for i in range(4)]
    for i, path in enumerate(paths):
        writer.advance(30)
        if i == 1:
            cluster.move("0-999", cluster.shards[3], wait=False)
        before = writer.count
        made = run_json("backup", path, "--addr", address(seed))
        expect_equal([row["shard"] for row in made["shards"]], [shard.name for shard in cluster.shards], "shards")
        count = count_without_gap(dumped_keys(path))
        expect(before <= count <= writer.count + 1, "%d writes are there, not %d to %d", count, before, writer.count)
    writer.advance(30)
    writer.stops = True
    writer.join()
    run("verify", path)
    check_refusals(path, paths[0])

    highest = max(row["revision"] for row in made["shards"])
    with restored(path, (1, 2, 1)) as shards:
        keys = []
        for number, shard in enumerate(shards):
            with client_of(shards, shard) as client:
                own = [key.decode() for key in client.call("KEYS", "*")]
            expect(own and all(key_slot(key) * 3 // SLOTS == number for key in own), "%r has keys of others", shard)
            expect(shard.leader().status()["revision"] > highest, "%r gives revisions again", shard)
            keys += own
        expect_equal(count_without_gap(keys), count, "writes in the new cluster")
        check_filled(shards, token)
        first = shards[0].leader()
        wait_for(lambda: [row["name"] for row in json.loads(first.once("LOCKSTEP", "SHARD", "STATUS"))["shards"]
                          if row["state"] == "up"] == names_of(3), what="the new shards to find each other")
        target = names_of(3)[(key_slot("n0") * 3 // SLOTS + 1) % 3]
        wait_for(lambda: first.once("LOCKSTEP", "SHARD", "MOVE", key_slot("n0"), target),
                 what="a move in the new cluster to begin")
        wait_for(lambda: json.loads(first.once("LOCKSTEP", "SHARD", "STATUS"))["outcome"] == "done", what="the move to end")
        with client_of(shards, shards[names_of(3).index(target)]) as client:
            expect_equal(client.call("GET", "n0"), b"0", "a key that has moved")

    with restored(path, (1,)) as shards:
        client = shards[0].leader()
        expect_equal(count_without_gap(key.decode() for key in client.call("KEYS", "*")), count, "writes in one shard")
        expect_equal(client.call("MGET", "n0", "n1"), [b"0", b"1"], "keys of different slots")
        check_filled(shards, token)


@test
def the_backup_of_an_unsharded_cluster_is_divided():
    with Cluster(1) as cluster:
        token = fill(cluster.leader().port)
        path = os.path.join(cluster.dir, "backup")
        run("backup", path, "--addr", address(cluster.leader()))
        with restored(path, (1, 1)) as shards:
            check_filled(shards, token)


def snapshot_command(node, *words):
    return node.once("LOCKSTEP", "SNAPSHOT", *words)


def expect_no_cut(node, index, term):
    try:
        reply = snapshot_command(node, "CUT", index, term)
    except RespError as error:
        reply = error.code
    expect_equal(reply, "TRYAGAIN", "the reply to CUT")


@sharded_test((1, 1))
def a_hold_ends_by_itself_and_is_then_of_no_use(cluster):
    shard = cluster.shards[1]
    node, key = shard.leader(), cluster.key_in(shard)
    index, term, number = snapshot_command(node, "HOLD")
    expect_equal(number, 1, "the number of the shard")
    node.call("SET", key, "after the hold")
    expect_no_cut(node, index, term)

    path = os.path.join(cluster.dir, "one-shard")
    cluster.first.leader().call("SET", cluster.key_in(cluster.first), "elsewhere")
    expect("--one-shard" in run("backup", path, "--addr", address(node), "--exactly", code=1), "--exactly is taken")
    run("backup", path, "--addr", address(node), "--one-shard")
    expect("8192 of the 16384 slots" in run("verify", path), "verify takes one shard for the whole")
    expect("8192 of the 16384 slots" in restore_revision(path, path + "-dir"), "nothing says that keys are missing")
    with restored(path, (1,)) as shards:
        expect_equal(shards[0].leader().call("KEYS", "*"), [key.encode()], "the keys of one shard")


def give_without_opening(cluster):
    """Leaves both shards holding their writes. Returns the source."""
    source, target = (shard.leader() for shard in cluster.shards)
    source.call("RPUSH", "moving", *range(3000))
    source.call("SET", "staying", 1)
    slot = key_slot("moving")
    snapshot_command(target, "HOLD")
    cluster.move(slot, cluster.shards[1], wait=False)

    def is_given():
        """Only one of the two shards can commit at a time."""
        snapshot_command(source, "HOLD")
        snapshot_command(target, "RELEASE")
        snapshot_command(target, "HOLD")
        snapshot_command(source, "RELEASE")
        last = snapshot_command(source, "HOLD")[0]
        wait_for(lambda: source.status()["applied"] >= last, what="the source to apply its log")
        with source.redirect_client() as client:
            return client.once("CLUSTER", "COUNTKEYSINSLOT", slot) == 0

    wait_for(is_given, what="the source to give the slot")
    return source


@test
def a_slot_that_is_given_and_not_opened_is_in_the_backup_once():
    with ShardedCluster((1, 1), flags=["--election-timeout-ms", 30000], divide=False) as cluster:
        source = give_without_opening(cluster)
        path = os.path.join(cluster.dir, "backup")
        run("backup", path, "--addr", address(source))
        alone = [key for name in ("shard-0.snap", "shard-1.snap") for key in dumped_keys(os.path.join(path, name))]
        expect_equal(alone, ["staying"], "keys that the shards show")  # both shards hide the key
        expect_equal(sorted(dumped_keys(path)), ["moving", "staying"], "keys of the backup")
        cluster.wait_idle()
        with restored(path, (1,)) as shards:
            expect_equal(shards[0].leader().call("LLEN", "moving"), 3000, "the list that was moving")


@sharded_test((1, 1))
def a_backup_of_shards_goes_to_object_storage_and_back(cluster):
    keys = [cluster.key_in(shard) for shard in cluster.shards]
    for shard, key in zip(cluster.shards, keys, strict=True):
        shard.leader().call("SET", key, "value")
    to = os.path.join(cluster.dir, "restored")
    with FakeStorage() as storage:
        env = environment(storage.port, TMPDIR=cluster.dir)
        run_with(["backup", "s3://backups/all", "--addr", address(cluster.first.leader())], env)
        run_with(["verify", "s3://backups/all/"], env)
        run_with(["restore", "s3://backups/all/", "--to", to, "--id", 1, "--nodes", "1=127.0.0.1:21399"], env)
    expect_equal(sorted(keys_of(to)), sorted(keys), "the restored keys")
