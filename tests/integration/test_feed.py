"""The change feed: XREAD of __feed__:PREFIX at any node."""

import glob
import json
import os
import random
import re
import subprocess
import sys
import threading

from cluster import Cluster, Process, RespError, wait_for
from harness import cluster_test, expect, expect_equal, expect_error, test
from test_backup import LOCKSTEP, RestoredCluster, addr, run, wait_settings
from test_import import Redis, content
from test_prefixes import FIRST, REGIONS, give, wait_prefixes
from test_snapshots import take

sys.path.append(os.path.join(os.path.dirname(os.path.abspath(__file__)), "..", "conformance"))
from command_stream import Stream  # noqa: E402

FEED = ("--feed", "yes")
NAME = b"__feed__:"


def fields(entry):
    return dict(zip(entry[1][::2], entry[1][1::2]))


def revision(entry):
    return int(entry[0].split(b"-")[0])


def figures(node):
    """The node has all changes behind the first revision, up to the second one."""
    info = node.info("lockstep")
    return int(info["feed_begin"]), int(info["feed_end"])


def begin(cluster):
    """As wait_feed, for a new cluster. The settings that its nodes store at their start are changes, too."""
    wait_settings(cluster)
    return wait_feed(cluster)


def wait_feed(cluster):
    """Wait until all nodes note changes. Gives a revision from which each of them can be followed."""
    wait_for(lambda: all(node.info("lockstep")["feed_on"] == "1" for node in cluster.nodes), what="the feed of all nodes")
    cluster.wait_converged()
    wait_for(lambda: all(is_followed(node, b"") for node in cluster.nodes), what="nodes that know that they are up to date")
    return max(figures(node)[0] for node in cluster.nodes)


def is_followed(node, prefix):
    try:
        node.once("XREAD", "STREAMS", NAME + prefix, "$")
        return True
    except RespError:
        return False


def read(client, prefix, position, *options):
    """The next entries; [] if there are none."""
    reply = client.once("XREAD", *options, "STREAMS", NAME + prefix, position)
    return reply[0][1] if reply else []


def read_to(node, end, position, prefix=b"", count=1000):
    """All entries behind `position` up to the revision `end`, without marks."""
    entries = []
    with node.client() as client:
        while int(str(position).split("-")[0]) < end:
            more = read(client, prefix, position, "COUNT", count, "BLOCK", 100)
            entries += [entry for entry in more if prefix == b"" or fields(entry)[b"op"] != b"mark"]
            position = more[-1][0].decode() if more else position
    return entries


def expect_whole(entries, position):
    """Entries of the whole feed: nothing is missing or twice, and transactions are whole."""
    left = 0
    for entry in entries:
        now, is_mark = revision(entry), fields(entry)[b"op"] == b"mark"
        expect(now == position + 1 or (is_mark and now > position) or (now == position and entry[0].endswith(b"-1")),
               "%r follows revision %d", entry, position)
        expect(left == 0 or int(fields(entry)[b"left"]) == left - 1, "%r: %d events were left before", entry, left)
        position, left = now, int(fields(entry)[b"left"])
    expect_equal(left, 0, "events that are missing in the last transaction")


# --- What the entries say -----------------------------------------------------------------------------------------------

class Copy:
    """Does to a Redis what the feed says."""

    def __init__(self, redis):
        self.client, self.database = redis.client(), 0

    def select(self, database):
        if database != self.database:
            self.client.call("SELECT", database)
            self.database = database

    def follow(self, entry):
        event = fields(entry)
        self.select(int(event.get(b"db", 0)))
        if b"value" in event:
            deadline = ("PXAT", event[b"at"]) if b"at" in event else ()
            self.client.once("SET", event[b"key"], event[b"value"], *deadline)
        elif b"cmd" in event:
            self.client.socket.sendall(event[b"cmd"])
            reply = self.client.read()
            expect(not isinstance(reply, RespError), "%r: %s", entry, reply)
        expect(b"omitted" not in event, "%r has no value", entry)


def data(client, database):
    """All keys with their values and deadlines, but not what was delivered to groups of a stream."""
    return {key: (value[0] if isinstance(value, tuple) else value, deadline)
            for key, value, deadline in content(client, database)}


def send(clients, steps):
    """Steps of a command stream, whatever the replies are."""
    commands = [step[1:] for step in steps if step[0] == "command"]
    for client, args in commands:
        clients[client].send(*args)
    for client, _ in commands:
        clients[client].read()


@test
def a_copy_that_follows_the_feed_is_equal():
    """Random commands of all kinds, also in transactions and scripts, and in several databases. A redis-server that does
    what the feed says has the same content at the end."""
    for seed in range(2):
        with Cluster(1, flags=FEED) as cluster, Redis(cluster) as redis:
            node = cluster.nodes[0]
            position = begin(cluster)
            stream = Stream(seed)
            stream.epoch()
            with node.client() as one, node.client() as other:
                for _ in range(60):
                    send((one, other), stream.burst(100))
            end = figures(node)[1]
            entries = read_to(node, end, position)
            expect_whole(entries, position)
            copy = Copy(redis)
            for entry in entries:
                copy.follow(entry)
            with redis.client() as one, node.client() as other:
                for database in range(16):
                    expect_equal(data(one, database), data(other, database), "database %d, seed %d" % (database, seed))


# --- Nothing is missing -------------------------------------------------------------------------------------------------

class Consumer(threading.Thread):
    """Follows the whole feed at one node after the other, also while nodes are killed."""

    def __init__(self, cluster, position, number):
        super().__init__(daemon=True)
        self.cluster, self.begin, self.chance = cluster, position, random.Random(number)
        self.entries, self.end, self.failure = [], None, None

    def run(self):
        position = "%d" % self.begin
        try:
            while self.end is None or int(position.split("-")[0]) < self.end:
                node = self.chance.choice(self.cluster.nodes)
                try:
                    with node.client(timeout=20) as client:
                        for _ in range(self.chance.choice([1, 5, 30])):
                            count = self.chance.choice([1, 3, 100])
                            more = read(client, b"", position, "COUNT", count, "BLOCK", 100)
                            self.entries += more
                            position = more[-1][0].decode() if more else position
                except (OSError, EOFError):
                    pass
                except RespError as error:
                    if error.code != "LOADING" and not (error.code == "COMPACTED" and self.may_lack_changes(node)):
                        raise
        except Exception as error:
            self.failure = error

    def may_lack_changes(self, node):
        """A node that was behind may have installed a snapshot. Then another one must have the changes."""
        def has_installed(each):
            with open(each.log_path, "rb") as log:
                return re.search(rb"installed the snapshot of index \d+ in place", log.read())

        return has_installed(node) and not all(map(has_installed, self.cluster.nodes))


def write_transfers(cluster, number, stop, acked):
    """Transactions of three keys with the same number."""
    i = 0
    while not stop.is_set():
        node = cluster.nodes[(number + i) % len(cluster.nodes)]
        try:
            with node.client(timeout=10) as client:
                for _ in range(200):
                    i += 1
                    value = b"%d.%d" % (number, i)
                    client.once("MULTI")
                    for key, more in ("x", b""), ("y", b"y" * 500), ("z", b"z" * 500):
                        client.once("SET", "%s:%d" % (key, number), value + more)
                    if client.once("EXEC"):
                        acked.append(value)
        except (OSError, EOFError, RespError):
            pass


@test
def nobody_misses_a_change():
    """Clients follow the feed at changing nodes, while nodes are killed and the log is compacted: each gets every change
    once, in order, and transactions as a whole."""
    flags = FEED + ("--snapshot-log-size", "1mb", "--log-keep", "0", "--wal-segment-size", "1mb", "--max-entry-size",
                    "512kb", "--snapshot-rate", "0")
    with Cluster(3, flags=flags) as cluster:
        position = begin(cluster)
        stop, acked = threading.Event(), []
        writers = [threading.Thread(target=write_transfers, args=(cluster, i, stop, acked)) for i in range(4)]
        consumers = [Consumer(cluster, position, i) for i in range(4)]
        for thread in writers + consumers:
            thread.start()
        for round_ in range(6):
            before = len(acked)
            wait_for(lambda: len(acked) > before + 500, what="further writes")
            take(cluster.nodes[round_ % 3])
            cluster.nodes[round_ % 3].restart() if round_ % 2 else cluster.nodes[round_ % 3].kill()
            cluster.start()
        stop.set()
        for thread in writers:
            thread.join()
        cluster.wait_converged()
        end = figures(cluster.nodes[0])[1]
        for consumer in consumers:
            consumer.end = end
        for consumer in consumers:
            consumer.join()
            if consumer.failure is not None:
                raise consumer.failure
            expect_whole(consumer.entries, position)
            seen = [event[b"value"] for event in map(fields, consumer.entries) if event.get(b"key", b"")[:2] == b"x:"]
            expect_equal(len(set(seen)), len(seen), "different changes of x")
            expect(set(seen) >= set(acked), "acknowledged changes are missing")
        expect(int(cluster.nodes[0].info("lockstep")["first"]) > 1, "the log was not compacted")


@test
def a_node_keeps_its_feed_over_restarts():
    """After a kill, also without a log that goes back so far, a node still has the changes of before."""
    with Cluster(1, flags=FEED + ("--log-keep", "0")) as cluster:
        node = cluster.nodes[0]
        position = begin(cluster)
        for i in range(5):
            with node.client() as client:
                client.pipeline([("SET", "k%d" % (i * 1000 + k), "v" * 50) for k in range(1000)])
            if i % 2 == 0:
                take(node)
            node.kill()
            node.start()
            node.wait_up()
            wait_for(lambda: is_followed(node, b""), what="the feed")
            expect(figures(node)[1] >= position + 1000 * (i + 1), "changes of before are missing")
            entries = read_to(node, figures(node)[1], position)
            expect_whole(entries, position)
            keys = [event[b"key"] for event in map(fields, entries) if b"key" in event]
            expect_equal(keys, [b"k%d" % k for k in range(1000 * (i + 1))], "the keys")


@test
def the_feed_takes_no_more_space_than_allowed():
    """The oldest changes go, and who needs them is told so. A damaged file costs old changes only."""
    with Cluster(1, flags=FEED + ("--feed-size", "2mb")) as cluster:
        node = cluster.nodes[0]
        position = begin(cluster)
        for part in range(10):
            with node.client() as client:
                client.pipeline([("SET", "k%d" % k, "%d" % part + "v" * 1000) for k in range(1000)])
            expect(int(node.info("lockstep")["feed_bytes"]) <= 2.2e6, "the feed is too large")
        with node.client() as client:
            text = expect_error(client, "COMPACTED", "XREAD", "STREAMS", NAME, position)
            gone, now = map(int, re.match(r"COMPACTED changes up to (\d+) are gone; read the keys, then follow from (\d+)$",
                                          text).groups())
            expect_equal((gone, now), figures(node), "what the error says")
            entries = read_to(node, now, gone)
            expect_whole(entries, gone)
            expect(len(entries) > 1000, "only %d changes are left", len(entries))
            expect_equal(read(client, b"", now), [], "changes behind the last one")
            client.once("CONFIG", "SET", "feed-size", "1mb")
            wait_for(lambda: figures(node)[0] > gone, what="a smaller feed")
            gone = figures(node)[0]
            wait_for(lambda: sum(map(os.path.getsize, files_of(node))) < 1.2e6, what="smaller files")
        take(node)  # then all blocks are in files
        node.kill()
        files = files_of(node)
        with open(files[len(files) // 2], "r+b") as file:
            file.seek(5000)
            file.write(b"damaged")
        node.start()
        node.wait_up()
        wait_for(lambda: is_followed(node, b""), what="the feed")
        expect(figures(node)[1] >= now, "changes of before are missing")
        with node.client() as client:
            wait_for(lambda: is_gone(client, gone), what="the damage to be found")
            gone = figures(node)[0]
            expect_whole(read_to(node, figures(node)[1], gone), gone)
            client.once("CONFIG", "SET", "feed", "no")
            expect_error(client, "ERR", "XREAD", "STREAMS", NAME, now)
        wait_for(lambda: not files_of(node), what="no files")


def files_of(node):
    return sorted(glob.glob(os.path.join(node.files, "feed-*")))


def is_gone(client, position):
    """Reads up to the end, or to where changes are missing."""
    try:
        while more := read(client, b"", position):
            position = more[-1][0]
        return False
    except RespError as error:
        expect_equal(error.code, "COMPACTED", "the error")
        return True


@test
def a_place_from_before_a_restore_is_refused():
    """However many changes the restored cluster has made since then."""
    with Cluster(1, flags=FEED) as cluster:
        begin(cluster)
        cluster.nodes[0].call("SET", "kept", 1)
        path = os.path.join(cluster.dir, "backup")
        run("backup", path, "--addr", addr(cluster))
        place = figures(cluster.nodes[0])[1]
        cluster.nodes[0].call("SET", "lost", 1)
        entry, = read_to(cluster.nodes[0], place + 1, place)
        with RestoredCluster(1, path) as restored:
            restored.wait_leader()
            wait_feed(restored)
            with restored.nodes[0].client() as client:
                for i in range(9):
                    client.call("SET", "new:%d" % i, i)
                text = expect_error(client, "COMPACTED", "XREAD", "STREAMS", NAME, entry[0])
                expect(int(re.search(r"follow from (\d+)$", text).group(1)) > revision(entry), "the new place: %s", text)


# --- The command --------------------------------------------------------------------------------------------------------

@cluster_test(3, flags=FEED)
def clients_wait_for_changes(cluster):
    """BLOCK, COUNT, $ and marks; CLIENT UNBLOCK; both versions of the protocol."""
    position = begin(cluster)
    with cluster.nodes[0].client() as writer, cluster.nodes[1].client() as client:
        client.send("XREAD", "BLOCK", 0, "STREAMS", NAME + b"a:", "$")
        wait_for(lambda: cluster.nodes[1].info("clients")["blocked_clients"] == "1", what="the client to wait")
        writer.call("MSET", "b:1", 1, "a:1", 1, "a:2", 2)
        (name, entries), = client.read()
        expect_equal(name, NAME + b"a:", "the name of the stream")
        expect_equal([entry[1] for entry in entries],
                     [[b"op", b"set", b"key", b"a:1", b"value", b"1", b"left", b"1"],
                      [b"op", b"set", b"key", b"a:2", b"value", b"2", b"left", b"0"]], "the entries")
        place = entries[-1][0]
        expect_equal(read(client, b"a:", place), [], "what follows")
        expect_equal(read(client, b"a:", entries[0][0]), entries[1:], "what follows the first event")
        expect_equal(read(client, b"a:", position, "COUNT", 1), entries, "a transaction is never split")
        writer.call("SET", "b:2", 2)
        mark, = wait_for(lambda: read(client, b"a:", place, "BLOCK", 50), what="a mark")
        expect_equal(mark[1], [b"op", b"mark", b"left", b"0"], "the mark")
        expect(revision(mark) > revision(entries[-1]), "the mark %r does not move on", mark)
        expect_equal(client.once("XREAD", "BLOCK", 50, "STREAMS", NAME + b"a:", 10 ** 6), None, "a later place")
        expect_error(client, "COMPACTED", "XREAD", "BLOCK", 50, "STREAMS", NAME + b"a:", 10 ** 12)
        client.hello(3)
        expect_equal(client.once("XREAD", "STREAMS", NAME + b"a:", position), {NAME + b"a:": entries}, "in RESP3")
        number = client.once("CLIENT", "ID")
        client.send("XREAD", "BLOCK", 0, "STREAMS", NAME + b"a:", "$")
        wait_for(lambda: cluster.nodes[1].info("clients")["blocked_clients"] == "1", what="the client to wait")
        cluster.nodes[1].call("CLIENT", "UNBLOCK", number, "ERROR")
        expect("UNBLOCKED" in str(client.read()), "the client was not told")
        for command in (("XREAD", "STREAMS", NAME, "x", "0", "0"), ("XREAD", "STREAMS", NAME, "-1"),
                        ("XREAD", "STREAMS", NAME, "1-"), ("XREAD", "STREAMS", NAME, "18446744073709551616"),
                        ("XREAD", "COUNT", "x", "STREAMS", NAME, "1"), ("XREAD", "BLOCK", "-1", "STREAMS", NAME, "1")):
            expect_error(client, "ERR", *command)
        client.once("MULTI")
        expect_error(client, "ERR", "XREAD", "STREAMS", NAME, 0)
        expect_error(client, "EXECABORT", "EXEC")


@test
def the_feed_shows_only_what_a_user_may_read():
    with Cluster(1, flags=FEED) as cluster:
        node = cluster.nodes[0]
        position = begin(cluster)
        node.call("SET", "a:1", 1)
        for name, rules, allowed, refused in (("one", ["~a:*"], [b"a:", b"a:1"], [b"a", b"", b"b:"]),
                                              ("two", ["%R~a*", "~b"], [b"a", b"a:"], [b"b", b""]),
                                              ("three", ["%W~a:*", "~a:[12]", "~c\\*"], [], [b"a:", b"a:1", b"c*", b""]),
                                              ("four", ["~*"], [b"", b"a:"], [])):
            node.once("ACL", "SETUSER", name, "on", "nopass", "+xread", *rules)
            with node.client() as client:
                client.once("AUTH", name, "x")
                for prefix in allowed:
                    expect_equal(len(read(client, prefix, position)[-1:]), 1, "entries for %s" % name)
                for prefix in refused:
                    expect_error(client, "NOPERM", "XREAD", "STREAMS", NAME + prefix, position)
        with node.client() as client:
            client.once("AUTH", "one", "x")
            client.send("XREAD", "BLOCK", 0, "STREAMS", NAME + b"a:", "$")
            wait_for(lambda: node.info("clients")["blocked_clients"] == "1", what="the client to wait")
            node.once("ACL", "SETUSER", "one", "resetkeys")
            node.call("SET", "a:1", "secret")
            expect("NOPERM" in str(client.read()), "the client got the change")


# --- lockstep feed ------------------------------------------------------------------------------------------------------

def lines_of(path):
    with open(path, encoding="utf-8") as file:
        return [json.loads(line) for line in file.read().split("\n")[:-1]]


@test
def the_command_goes_on_after_failures():
    """`lockstep feed` prints every change in order, while nodes are killed one after the other. When it is killed itself,
    it may repeat the last ones, but leaves none out."""
    with Cluster(3, flags=FEED) as cluster:
        position = begin(cluster)
        printed, place = os.path.join(cluster.dir, "printed"), os.path.join(cluster.dir, "position")
        command = [LOCKSTEP, "feed", "--addr", addr(cluster), "--prefix", "a:", "--from", str(position), "--position", place,
                   "--json"]
        written = 0
        for round_ in range(4):
            with open(printed, "a", encoding="utf-8") as out, subprocess.Popen(command, stdout=out) as job:
                for _ in range(3):
                    with cluster.leader().client() as client:
                        client.pipeline([("SET", key, written + i) for i in range(100) for key in ("a:%d" % i, "b")])
                    written += 100
                    cluster.nodes[round_ % 3].kill()
                    wait_for(lambda: lines_of(printed)[-1:] and lines_of(printed)[-1]["value"] == str(written - 1),
                             what="the last change")
                    cluster.start()
                job.kill() if round_ % 2 else job.terminate()
                expect_equal(job.wait(), -9 if round_ % 2 else 0, "exit code")
        changes = {change["id"]: change for change in lines_of(printed)}
        expect_equal([change["value"] for change in changes.values()], [str(i) for i in range(written)], "the changes")


@test
def the_command_leaves_a_removed_node():
    """It reads from a follower, which is removed and goes on running."""
    with Cluster(2, flags=FEED) as cluster:
        position, printed = begin(cluster), os.path.join(cluster.dir, "printed")
        command = [LOCKSTEP, "feed", "--addr", addr(cluster), "--from", str(position), "--json"]
        job = Process(command, printed)

        def has(value):
            with open(printed, encoding="utf-8") as file:
                return '"value":"%s"' % value in file.read()

        cluster.leader().call("SET", "a", "before")
        wait_for(lambda: has("before"), what="the first change")
        follower = cluster.followers()[0]
        run = subprocess.run([LOCKSTEP, "member", "remove", str(follower.id), "--addr", addr(cluster)], check=False)
        expect_equal(run.returncode, 0, "exit code of member remove")
        other = next(node for node in cluster.nodes if node is not follower)
        wait_for(lambda: other.once("SET", "a", "after") == "OK", what="a write")
        wait_for(lambda: has("after"), what="the change after that")
        expect_equal(job.stop(), 0, "exit code")


@test
def the_command_hands_changes_over():
    """With --exec, the place moves on only when the other program has succeeded."""
    with Cluster(1, flags=FEED) as cluster:
        position, node = begin(cluster), cluster.nodes[0]
        place, taken = os.path.join(cluster.dir, "position"), os.path.join(cluster.dir, "taken")

        def run(action, code):
            command = [LOCKSTEP, "feed", "--addr", addr(cluster), "--from", str(position), "--position", place,
                       "--prefix", "a", "--once", "--exec", action]
            done = subprocess.run(command, stderr=subprocess.PIPE, text=True, timeout=60)
            expect_equal(done.returncode, code, "exit code; it said: %s" % done.stderr)

        node.call("SET", "a", "one\x1b[2J")
        node.call("RPUSH", "a2", "x", "y z")
        run("cat >>%s; false" % taken, 1)
        run("cat >>%s" % taken, 0)
        run("cat >>%s" % taken, 0)
        with open(taken, encoding="utf-8") as file:
            lines = file.read().split("\n")
        expect_equal([line.split(" ", 1)[1] for line in lines[:-1]],
                     ['set key="a" value="one\\x1b[2J"', 'rpush key="a2" cmd="rpush" "a2" "x" "y z"'] * 2,
                     "what was handed over")
        with open(place, "w", encoding="utf-8") as file:
            file.write("x\n")
        run("true", 1)


@test
def the_command_finds_a_node_that_has_the_changes():
    """Some nodes may keep no changes. A program that ends early is reported."""
    with Cluster(3, flags=FEED) as cluster:
        position = begin(cluster)
        for i in range(10):
            cluster.nodes[0].call("SET", "a%d" % i, "x" * 50000)
        cluster.wait_converged()

        def run(code, *options):
            command = [LOCKSTEP, "feed", "--addr", addr(cluster), "--from", str(position), "--once", *options]
            done = subprocess.run(command, stdout=subprocess.PIPE, stderr=subprocess.PIPE, text=True, timeout=60)
            expect_equal(done.returncode, code, "exit code; it said: %s" % done.stderr)
            return done.stderr if code else done.stdout

        expect("has not read all changes" in run(1, "--exec", "exec true"), "the program has not read the changes")
        leader = cluster.leader()
        for node in [leader] + [node for node in cluster.nodes if node is not leader]:
            expect_equal(run(0).count(" set key="), 10, "changes")
            node.once("CONFIG", "SET", "feed-size", "0")
            wait_for(lambda: node.info("lockstep")["feed_on"] == "0", what="a node without changes")
        expect("keeps no changes" in run(1), "nobody has the changes")


@test
def fills_are_no_changes():
    """GETFILL, and SET and DEL that end it."""
    with Cluster(1, flags=FEED) as cluster:
        node, position = cluster.nodes[0], begin(cluster)
        with node.client() as client:
            for command in (("GETFILL", "a", "PX", 10000), ("SET", "a", 1), ("DEL", "a"), ("GETFILL", "a", "PX", 10000),
                            ("DEL", "a")):
                client.once(*command)
            entries = read_to(node, figures(node)[1], position, b"a")
            expect_equal([fields(entry)[b"op"] for entry in entries], [b"set", b"del"], "the changes")
        node.restart()
        node.wait_up()


@test
def each_region_has_a_feed():
    """A prefix is followed at any node, if one region has all its keys. A prefix that is given away can't be followed from
    before that."""
    with Cluster(3, flags=FEED, regions=REGIONS) as cluster:
        wait_prefixes(cluster, FIRST)
        for prefix in (b"eu:", b"us:", b"us:part:"):
            wait_for(lambda: all(is_followed(node, prefix) for node in cluster.nodes), what="the feed of %r" % prefix)
        with cluster.nodes[0].client() as client:
            expect_error(client, "CROSSSLOT", "XREAD", "STREAMS", NAME, "$")
            place = wait_for(lambda: read(client, b"us:part:", "$", "BLOCK", 1), what="a place")[-1][0]
            client.call("SET", "us:part:1", 1)
            for node in cluster.nodes:
                with node.client() as other:
                    entry, = wait_for(lambda: read(other, b"us:part:", place), what="the change")
                    expect_equal(fields(entry)[b"key"], b"us:part:1", "the key at node %d" % node.id)
            client.call("DEL", "us:part:1")
            give(cluster, "us:part:", "asia")
            wait_prefixes(cluster, dict(FIRST, **{"us:part:": "asia"}))
            text = expect_error(client, "COMPACTED", "XREAD", "STREAMS", NAME + b"us:part:", place)
            place = re.search(r"follow from (\d+)$", text).group(1)
            client.call("SET", "us:part:2", 2)
            entry, = [entry for entry in wait_for(lambda: read(client, b"us:part:", place), what="the change")]
            expect_equal(fields(entry)[b"key"], b"us:part:2", "the key")
