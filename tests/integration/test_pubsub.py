"""Channels: messages reach the clients of all nodes, in one order."""

import itertools
import threading
import time

from cluster import Cluster, RespError, wait_for
from harness import cluster_test, expect, expect_equal, settled, test
from test_import import Redis


def subscribe(node, *command, proto=2):
    client = node.client(timeout=20)
    if proto == 3:
        client.hello(3)
    client.send(*command)
    for i in range(1, len(command)):
        expect_equal(client.read()[1:], [command[i].encode(), i], "SUBSCRIBE")
    return client


@cluster_test(3)
def everybody_hears_the_same(cluster):
    """Clients of all nodes publish at once. All subscribers see one order."""
    subscribers = [subscribe(node, "SUBSCRIBE", "a", "b") for node in cluster.nodes for _ in range(2)]
    writers = [node.client() for node in cluster.nodes]
    for i in range(100):
        for number, writer in enumerate(writers):
            writer.send("PUBLISH", "a" if i % 2 else "b", "%d-%d" % (number, i))
    for writer in writers:
        counts = {writer.read() for _ in range(100)}
        expect(counts <= {2, 3, 4, 5, 6}, "replies: %r", counts)  # a node may not have heard of all others yet
    heard = [[subscriber.read() for _ in range(300)] for subscriber in subscribers]
    for other in heard[1:]:
        expect_equal(other, heard[0], "the messages")
    for number in range(3):
        own = [message[2] for message in heard[0] if message[2].startswith(b"%d-" % number)]
        expect_equal(own, [b"%d-%d" % (number, i) for i in range(100)], "the order of a publisher")


@cluster_test(3)
def a_message_comes_after_the_writes_before_it(cluster):
    """On any node: a subscriber who reads finds what was written before."""
    with cluster.nodes[0].client() as writer:
        for i in range(50):
            node = cluster.nodes[i % 3]
            subscriber = subscribe(node, "SUBSCRIBE", "c%d" % i)
            writer.pipeline([("SET", "k", i), ("PUBLISH", "c%d" % i, i)])
            expect_equal(subscriber.read(), [b"message", b"c%d" % i, b"%d" % i], "the message")
            expect_equal(node.call("GET", "k"), b"%d" % i, "the write before it")
            subscriber.close()


class Announcer(threading.Thread):
    """Writes key after key at a node, and publishes the name of each one that is acknowledged."""

    def __init__(self, node):
        super().__init__(daemon=True)
        self.node, self.ended = node, False

    def run(self):
        numbers = itertools.count()
        while not self.ended:
            try:
                with self.node.client() as client:
                    while not self.ended:
                        name = "%d-%d" % (self.node.id, next(numbers))
                        client.once("SET", name, "written")
                        client.once("PUBLISH", "news", name)
            except (OSError, EOFError, RespError):
                time.sleep(0.01)  # the node is down, or has no leader


class Listener(threading.Thread):
    """Hears what is published, and looks for the key that each message names. Subscribes again when its node returns."""

    def __init__(self, node):
        super().__init__(daemon=True)
        self.node = node
        self.heard, self.missing = [], []

    def run(self):
        while b"end" not in self.heard:
            try:
                with self.node.client() as subscriber, self.node.client() as reader:
                    subscriber.once("SUBSCRIBE", "news")
                    while b"end" not in self.heard[-1:]:
                        name = subscriber.read()[2]
                        self.heard.append(name)
                        if name != b"end" and reader.call("GET", name) != b"written":
                            self.missing.append(name)
            except (OSError, EOFError, RespError):
                time.sleep(0.01)


@test
def messages_keep_their_promises_while_leaders_are_killed():
    """Nobody hears a message twice, all hear one order, and whoever hears a message finds the write before it."""
    with Cluster(3) as cluster:
        announcers = [Announcer(node) for node in cluster.nodes]
        listeners = [Listener(node) for node in cluster.nodes]
        for thread in announcers + listeners:
            thread.start()

        def wait_heard():
            before = [len(listener.heard) for listener in listeners]
            wait_for(lambda: all(len(listener.heard) > n + 100 for listener, n in zip(listeners, before)), what="messages")

        wait_heard()
        for _ in range(2):
            leader = cluster.wait_leader()
            leader.kill()
            cluster.wait_leader(other_than=leader)
            leader.start()
            wait_heard()
        for announcer in announcers:
            announcer.ended = True
            announcer.join()
        # A node that has just taken a snapshot may have skipped a message.
        wait_for(lambda: cluster.nodes[0].call("PUBLISH", "news", "end") is not None and
                 not any(listener.is_alive() for listener in listeners), what="the listeners to end")
        for listener in listeners:
            heard = listener.heard
            expect_equal(len(heard), len(set(heard)), "messages that %r told, and different ones" % listener.node)
            expect(not listener.missing, "%r lacks the writes before %r", listener.node, listener.missing[:5])
        for one, other in itertools.combinations(listeners, 2):
            both = set(one.heard) & set(other.heard)
            expect(len(both) > 100, "only %d messages were heard twice", len(both))
            expect([name for name in one.heard if name in both] == [name for name in other.heard if name in both],
                   "%r and %r tell different orders", one.node, other.node)
        return "%d, %d and %d messages" % tuple(len(listener.heard) for listener in listeners)


@cluster_test(3)
def patterns_shards_scripts_and_transactions(cluster):
    """Every way to publish, and to listen."""
    with cluster.nodes[1].client() as writer:
        pattern = subscribe(cluster.nodes[0], "PSUBSCRIBE", "news.*", proto=3)
        shard = subscribe(cluster.nodes[2], "SSUBSCRIBE", "news.x")
        writer.call("PUBLISH", "news.x", "1")
        writer.call("SPUBLISH", "news.x", "2")
        writer.pipeline([("MULTI",), ("SET", "k", "v"), ("PUBLISH", "news.y", "3"), ("EXEC",)])
        writer.call("EVAL", "return redis.call('PUBLISH', KEYS[1], ARGV[1])", 1, "news.z", "4")
        for name, message in (("x", "1"), ("y", "3"), ("z", "4")):
            expect_equal(pattern.read(), [b"pmessage", b"news.*", b"news." + name.encode(), message.encode()], name)
        expect_equal(shard.read(), [b"smessage", b"news.x", b"2"], "the shard channel")
        expect_equal(pattern.call("GET", "k"), b"v", "in RESP3 a subscriber may do anything")
        expect_equal(cluster.nodes[0].call("PUBSUB", "NUMPAT"), 1, "PUBSUB NUMPAT")


@test
def subscribers_of_all_nodes_are_counted():
    """At each node and in every way to ask. Those of a node that ends count no longer."""
    with Cluster(3) as cluster:
        subscribers = [subscribe(node, command, name) for node in cluster.nodes
                       for command, name in (("SUBSCRIBE", "a"), ("PSUBSCRIBE", "a*"), ("SSUBSCRIBE", "s%d" % node.id))]

        def counts(node):
            with node.client() as client:
                return [client.call("PUBSUB", "NUMSUB", "a")[1], client.call("PUBSUB", "NUMPAT"),
                        len(client.call("PUBSUB", "SHARDCHANNELS")), client.call("PUBLISH", "a", "x"),
                        client.call("SPUBLISH", "s1", "x"),
                        client.pipeline([("MULTI",), ("PUBLISH", "a", "x"), ("EXEC",)])[2],
                        client.call("EVAL", "return {redis.call('PUBLISH', 'a', 'x'), redis.call('PUBSUB', 'NUMPAT')}", 0)]

        for node in cluster.nodes:
            wait_for(lambda node=node: counts(node) == [3, 1, 3, 6, 1, [6], [6, 1]], what="the counts of %r" % node)
        cluster.nodes[0].kill()
        wait_for(lambda: counts(cluster.nodes[1]) == [2, 1, 2, 4, 0, [4], [4, 1]], what="those of node 1 to go")
        for subscriber in subscribers:
            subscriber.close()


@test
def subscribers_come_and_go():
    """What PUBSUB tells, and what a subscriber may do."""
    with Cluster(1) as cluster:
        node = cluster.nodes[0]
        one, two = subscribe(node, "SUBSCRIBE", "a", "b"), subscribe(node, "SUBSCRIBE", "a")
        expect_equal(sorted(node.call("PUBSUB", "CHANNELS")), [b"a", b"b"], "PUBSUB CHANNELS")
        expect_equal(node.call("PUBSUB", "NUMSUB", "a", "b", "c"), [b"a", 2, b"b", 1, b"c", 0], "PUBSUB NUMSUB")
        try:
            one.once("GET", "k")
            expect(False, "GET is allowed")
        except RespError as error:
            expect("Can't execute 'get'" in str(error), str(error))
        try:
            node.call("EVAL_RO", "return redis.call('PUBLISH', 'a', 'x')", 0)
            expect(False, "a script that only reads can publish")
        except RespError as error:
            expect("Write commands are not allowed" in str(error), str(error))
        expect_equal(one.once("PING", "x"), [b"pong", b"x"], "PING")
        one.send("UNSUBSCRIBE")
        expect_equal(sorted([one.read()[1:], one.read()[1:]], key=lambda reply: -reply[1]),
                     sorted([[b"a", 1], [b"b", 0]], key=lambda reply: -reply[1]), "UNSUBSCRIBE")
        expect_equal(one.call("GET", "k"), None, "GET after UNSUBSCRIBE")
        two.close()
        wait_for(lambda: node.call("PUBSUB", "CHANNELS") == [], what="the last channel to go")
        expect_equal(node.call("PUBLISH", "a", "x"), 0, "PUBLISH to nobody")


@test
def no_pattern_stops_a_node():
    """Comparing a long channel with a long pattern could take minutes, on every node with such a subscriber."""
    with Cluster(1) as cluster:
        node = cluster.nodes[0]
        subscriber = node.client()
        subscriber.call("PSUBSCRIBE", "*" + "a" * 400000 + "b")
        subscriber.call("PSUBSCRIBE", "a*")
        with node.client(timeout=10) as writer:
            expect_equal(writer.once("PUBLISH", "a" * 800000, "x"), 1, "subscribers")
        expect_equal(subscriber.read()[1], b"a*", "the pattern that fits")


@test
def subscribers_hear_without_replies():
    """After CLIENT REPLY OFF a client still gets messages, and hears of its subscriptions."""
    with Cluster(1) as cluster, cluster.nodes[0].client() as client:
        client.send("CLIENT", "REPLY", "OFF")
        client.send("SUBSCRIBE", "a")
        expect_equal(client.read(), [b"subscribe", b"a", 1], "SUBSCRIBE")
        expect_equal(cluster.nodes[0].call("PUBLISH", "a", "x"), 1, "PUBLISH")
        expect_equal(client.read(), [b"message", b"a", b"x"], "the message")
        client.send("UNSUBSCRIBE", "a")
        expect_equal(client.read(), [b"unsubscribe", b"a", 0], "UNSUBSCRIBE")


@test
def a_message_is_not_repeated_after_a_restart():
    """The node applies its log again when it starts. Who subscribes as soon as its port is open hears nothing of that."""
    for size in (1, 3):
        with Cluster(size) as cluster:
            node = cluster.nodes[0]
            with cluster.wait_leader().client() as writer:
                for _ in range(20):
                    writer.pipeline([("PUBLISH", "news", "old")] * 1000)
            cluster.wait_converged()
            node.kill()
            node.start()
            with wait_for(lambda: node.client(timeout=20), what="the port", interval=0.001) as subscriber:
                subscriber.call("SUBSCRIBE", "news")
                settled(lambda _, node=cluster.nodes[-1]: [node.once("PUBLISH", "news", "new")])
                expect_equal(subscriber.read(), [b"message", b"news", b"new"], "the first message, %d nodes" % size)


@cluster_test(3)
def changes_of_keys_are_published(cluster):
    """Keyspace notifications, also of a key that expires, on a node that took none of the commands."""
    with cluster.nodes[0].client() as writer:
        writer.call("CONFIG", "SET", "notify-keyspace-events", "KEA")
        expect_equal(writer.call("CONFIG", "GET", "notify-keyspace-events")[1], b"AKE", "the option")
        wait_for(lambda: all(node.call("CONFIG", "GET", "notify-keyspace-events")[1] for node in cluster.nodes),
                 what="all nodes to know the option")
        keys = subscribe(cluster.nodes[2], "PSUBSCRIBE", "__keyspace@0__:*")
        events = subscribe(cluster.nodes[1], "SUBSCRIBE", "__keyevent@0__:expired")
        writer.call("SET", "k", "v", "PX", 100)
        writer.call("RPUSH", "l", "x")
        writer.call("LPOP", "l")
        expect_equal(events.read(), [b"message", b"__keyevent@0__:expired", b"k"], "expired")
        heard = [tuple(keys.read()[2:]) for _ in range(6)]
        for key, expected in ((b"k", [b"set", b"expire", b"expired"]), (b"l", [b"rpush", b"lpop", b"del"])):
            expect_equal([event for name, event in heard if name == b"__keyspace@0__:" + key], expected, str(key))


NEW_KEYS = """
SET a 1
SET a 2
INCR n
INCR n
RPUSH l x y
LPOP l
HSET h f v
MSET a 1 b 2
SUNIONSTORE s nokey
SADD s x
SUNIONSTORE s2 s
SUNIONSTORE s2 s
RENAME b c
COPY a d
DEL a
SET a 3
""".strip().splitlines()


def new_keys(client_of):
    """The events `new`, and where they stand among others."""
    with client_of() as subscriber, client_of() as client:
        client.call("CONFIG", "SET", "notify-keyspace-events", "En$l")
        subscriber.once("PSUBSCRIBE", "*")
        for command in NEW_KEYS:
            client.call(*command.split())
        client.call("PUBLISH", "end", "")
        heard = []
        while (message := subscriber.read())[2] != b"end":
            heard.append(message[2:])
        return heard


@test
def new_keys_are_told_as_by_redis():
    with Cluster(1) as cluster, Redis(cluster) as redis:
        expect_equal(new_keys(cluster.nodes[0].client), new_keys(redis.client), "the events")


@test
def an_addition_that_trims_tells_both():
    with Cluster(1) as cluster:
        node = cluster.nodes[0]
        node.call("CONFIG", "SET", "notify-keyspace-events", "Kt")
        subscriber = subscribe(node, "PSUBSCRIBE", "*")
        for options in (("MAXLEN", 1), ("MAXLEN", 1), ("ACKED", "MAXLEN", 1), ()):
            node.call("XADD", "s", *options, "*", "a", "b")
        node.call("XGROUP", "CREATE", "s", "g", 0)
        node.call("XGROUP", "DESTROY", "s", "g")
        expect_equal([subscriber.read()[3] for _ in range(7)],
                     [b"xadd", b"xadd", b"xtrim", b"xadd", b"xtrim", b"xadd", b"xgroup-create"], "the events")


@test
def reading_for_a_group_is_no_event():
    """XREADGROUP, XCLAIM and XACK change the group of a stream. Redis tells only of new consumers."""
    with Cluster(1) as cluster:
        node = cluster.nodes[0]
        node.call("CONFIG", "SET", "notify-keyspace-events", "Kt")
        subscriber = subscribe(node, "PSUBSCRIBE", "*")
        for command in (("XGROUP", "CREATE", "s", "g", "$", "MKSTREAM"), ("XADD", "s", "1-1", "a", "b"),
                        ("XREADGROUP", "GROUP", "g", "c", "STREAMS", "s", ">"), ("XCLAIM", "s", "g", "d", 0, "1-1"),
                        ("XACK", "s", "g", "1-1"), ("XDEL", "s", "1-1")):
            node.call(*command)
        expect_equal([subscriber.read()[3] for _ in range(5)],
                     [b"xgroup-create", b"xadd", b"xgroup-createconsumer", b"xgroup-createconsumer", b"xdel"], "the events")
