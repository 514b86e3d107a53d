"""Channels of a cluster with several shards."""

import threading

from cluster import RespError, wait_for
from harness import expect, expect_equal, expect_error
from shards import key_slot, sharded_test
from test_shard_copies import change, expect_closed


def subscribe(client, *command):
    client.send(*command)
    for name in command[1:]:
        expect_equal(client.read()[:2], [command[0].lower().encode(), name.encode()], command[0])
    return client


def texts(client, count):
    return [client.read()[-1].decode() for _ in range(count)]


def bytes_read(node):
    with open("/proc/%d/io" % node.process.pid) as file:
        return int(file.readline().split()[1])


@sharded_test([1, 1])
def messages_reach_the_subscribers_of_all_shards(cluster):
    first, second = (shard.nodes[0] for shard in cluster.shards)
    publisher = first.client()
    with second.client() as client:
        for i in range(30):  # each message comes right after the acknowledgement
            subscribe(client, "SUBSCRIBE", "c%d" % i)
            expect_equal(publisher.call("PUBLISH", "c%d" % i, i), 1, "the receivers")
            expect_equal(client.read(), [b"message", b"c%d" % i, b"%d" % i], "the message")

        before = bytes_read(second)
        for _ in range(20):
            publisher.call("PUBLISH", "unheard", "x" * 100000)
        publisher.call("PUBLISH", "c0", "last")
        expect_equal(texts(client, 1), ["last"], "the message")
        expect(bytes_read(second) - before < 1000000, "a node gets messages for which it has no subscriber")

    near = subscribe(first.client(), "SUBSCRIBE", "news")
    far = subscribe(second.redirect_client(), "SUBSCRIBE", "news")
    pattern = subscribe(second.client(), "PSUBSCRIBE", "n*", "x" * 70000 + "*")  # too long for the census
    expect_equal(first.call("PUBSUB", "NUMSUB", "news"), [b"news", 2], "PUBSUB NUMSUB")
    expect_equal(first.call("PUBSUB", "NUMPAT"), 1, "PUBSUB NUMPAT")
    wait_for(lambda: first.call("PUBSUB", "CHANNELS") == [b"news"], what="the channels of a closed connection to go")
    expect_equal(publisher.call("PUBLISH", "news", "plain"), 3, "the receivers")
    publisher.call("EVAL", "return redis.call('PUBLISH', 'news', 'script')", 0)
    publisher.pipeline([["MULTI"], ["PUBLISH", "news", "one"], ["PUBLISH", "news", "two"], ["EXEC"]])
    for client in (near, far, pattern):
        expect_equal(texts(client, 4), ["plain", "script", "one", "two"], "the messages")
    publisher.call("PUBLISH", "x" * 70001, "long")
    expect_equal(texts(pattern, 1), ["long"], "the message to a long pattern")
    pattern.close()
    with first.client() as client:
        expect_equal(client.pipeline([["MULTI"], ["SUBSCRIBE", "other"], ["EXEC"]])[2][0].code, "CROSSSLOT", "in MULTI")

    change(first, "CONFIG", "SET", "notify-keyspace-events", "E$")
    keys = [cluster.key_in(shard) for shard in cluster.shards]
    plain = subscribe(second.client(), "SUBSCRIBE", "__keyevent@0__:set")
    routed = subscribe(second.redirect_client(), "SUBSCRIBE", "__keyevent@0__:set")
    for node, key in zip((first, second), keys):
        with node.redirect_client() as client:
            client.call("SET", key, "v")
        expect_equal(texts(plain, 1), [key], "the notification")
    expect_equal(texts(routed, 1), keys[1:], "the notifications of a cluster client")

    third = cluster.add_shard().nodes[0]
    third.call("PUBLISH", "news", "new shard")
    for client in (near, far):
        expect_equal(texts(client, 1), ["new shard"], "a subscriber who is older than the shard")


@sharded_test([1, 1])
def a_message_does_not_overtake_an_unacknowledged_subscription(cluster):
    first, second = (shard.nodes[0] for shard in cluster.shards)
    key = cluster.key_in(cluster.first)
    for commands in [("SUBSCRIBE", "news")], [("PSUBSCRIBE", "n*")], [("SUBSCRIBE", "other"), ("SUBSCRIBE", "news")]:
        with first.client() as client, first.client() as publisher:
            second.pause()
            client.socket.sendall(b"".join(client.encode(*command) for command in commands))
            wait_for(lambda: b"subscribe " in first.call("CLIENT", "LIST"), what="SUBSCRIBE to arrive")
            publisher.send("PUBLISH", "news", "early")
            wait_for(lambda: b"cmd=publish" in first.call("CLIENT", "LIST"), what="PUBLISH to arrive")
            first.call("SET", key, "a later entry")
            second.resume()
            for _ in commands:
                client.read()
            publisher.read()
            publisher.once("PUBLISH", "news", "late")
            expect_equal(texts(client, 1), ["early"], "the first message")
        wait_for(lambda: not any(word in first.call("CLIENT", "LIST") for word in (b"subscribe ", b"cmd=publish")),
                 what="both clients to go")


@sharded_test([1, 1])
def a_shard_channel_moves_with_its_slot(cluster):
    first, second = (shard.nodes[0] for shard in cluster.shards)
    channel = cluster.key_in(cluster.first)
    with second.redirect_client() as client:
        expect_error(client, "MOVED", "SSUBSCRIBE", channel)
        expect_error(client, "CROSSSLOT", "SSUBSCRIBE", "a", "b")
    routed = subscribe(first.redirect_client(), "SSUBSCRIBE", channel)
    plain = [subscribe(node.client(), "SSUBSCRIBE", channel) for node in (first, second)]
    with first.redirect_client() as client:
        expect_equal(client.call("SPUBLISH", channel, "before"), 3, "the receivers")
    for client in [routed] + plain:
        expect_equal(client.read(), [b"smessage", channel.encode(), b"before"], "the message")
    cluster.move(key_slot(channel), cluster.shards[1])
    expect_equal(routed.read(), [b"sunsubscribe", channel.encode(), 0], "when the slot has left")
    expect_equal(routed.call("PING"), "PONG", "the client's mode")
    first.call("SPUBLISH", channel, "after")  # forwarded to the new owner
    for client in plain:
        expect_equal(texts(client, 1), ["after"], "the message")


@sharded_test([1, 3], divide=False)
def no_message_is_lost_or_repeated_in_a_failover(cluster):
    near, far = cluster.first.nodes[0], cluster.shards[1]
    subscriber = subscribe(near.client(), "SUBSCRIBE", "c")
    acknowledged, stop = [], threading.Event()

    def publish(node, first):
        with node.client() as client:
            while not stop.is_set():
                numbers = range(first, first + 5)
                replies = client.pipeline([["PUBLISH", channel, i] for i in numbers for channel in ("c", "unheard")])
                acknowledged.extend(i for i, reply in zip(numbers, replies[::2]) if not isinstance(reply, RespError))
                first += 5

    def wait_acknowledged(more):
        count = len(acknowledged) + more
        wait_for(lambda: len(acknowledged) >= count, what="messages", check=cluster.check_alive)

    for first in (0, 10**6):
        victim = far.leader()
        node = next(node for node in far.nodes if node is not victim)
        witness = subscribe(node.client(), "SUBSCRIBE", "c")
        thread = threading.Thread(target=publish, args=(node, first))
        acknowledged.clear()
        stop.clear()
        thread.start()
        try:
            wait_acknowledged(50)
            victim.kill()
            wait_acknowledged(50)
            victim.start()
            victim.wait_up()
            wait_acknowledged(50)
        finally:
            stop.set()
            thread.join()
        node.call("PUBLISH", "c", "end")
        heard = list(iter(lambda: subscriber.read()[2], b"end"))
        expect_equal(heard, list(iter(lambda witness=witness: witness.read()[2], b"end")), "what another shard hears")
        expect(set(acknowledged) <= set(map(int, heard)), "acknowledged messages are missing")
        witness.close()
        far.wait_serving()
        far.wait_converged()  # or the next witness may still hear this "end"


@sharded_test([1, 1])
def a_subscriber_who_may_have_missed_a_message_is_disconnected(cluster):
    near, far = (shard.nodes[0] for shard in cluster.shards)
    subscriber = subscribe(near.client(), "SUBSCRIBE", "c")
    unaffected = subscribe(near.redirect_client(), "SSUBSCRIBE", "c")
    near.pause()
    far.restart()
    wait_for(lambda: far.call("LOCKSTEP", "SHARD", "CONFIRM"), what="the shard to wait for a confirmation")
    wait_for(lambda: far.call("PUBLISH", "c", "missed") == 0, what="the shard to serve")
    near.resume()
    expect_closed(subscriber, "a subscriber after a gap")
    cluster.wait_up()
    subscriber = subscribe(near.client(), "SUBSCRIBE", "c")
    far.call("PUBLISH", "c", "next")
    expect_equal(texts(subscriber, 1), ["next"], "the message")
    near.call("SPUBLISH", "c", "own")
    expect_equal(texts(unaffected, 1), ["own"], "a subscriber who takes nothing from other shards")


def copies_of_messages(subscriber, near, publisher):
    """How often the subscriber's node receives each message."""
    before = bytes_read(near)
    for i in range(100):
        text = str(i).ljust(10000)
        publisher.call("PUBLISH", "c", text)
        expect_equal(texts(subscriber, 1), [text], "the message")
    return round((bytes_read(near) - before) / 10**6)


@sharded_test([1, 3], divide=False)
def a_message_comes_from_one_replica_even_after_that_one_hangs(cluster):
    near, far = cluster.first.nodes[0], cluster.shards[1]
    subscriber = subscribe(near.client(), "SUBSCRIBE", "c")
    for victim in far.nodes:
        other = next(node for node in far.nodes if node is not victim)
        with other.client() as publisher:
            wait_for(lambda publisher=publisher: copies_of_messages(subscriber, near, publisher) == 1, what="a speaker")
        victim.pause()
        wait_for(lambda other=other: other.once("LOCKSTEP", "SHARD", "SELF"), what="the shard to have a leader")
        other.call("PUBLISH", "c", "during")
        expect_equal(texts(subscriber, 1), ["during"], "the message")
        victim.resume()
        far.wait_converged()
