"""Plain clients, on `port` of any node of a sharded cluster."""

import contextlib
import socket
import threading

from cluster import wait_for
from harness import expect, expect_equal, expect_error, expect_rss
from shards import key_in_slots, key_slot, sharded_test
from test_shard_channels import bytes_read

LOW, HIGH = range(8192), range(8192, 16384)  # the slots of the first shard of two, and of the second
HERE, THERE = key_in_slots(LOW), key_in_slots(HIGH)


def tagged(key, name):
    return "{%s}%s" % (key, name)


def blocked(node):
    return int(node.info("clients")["blocked_forwarded"])


def scan(client, *options, between=lambda: None):
    cursor, found = b"0", []
    while True:
        cursor, keys = client.once("SCAN", cursor, *options)
        found += keys
        if cursor == b"0":
            return found
        between()


def check_commands(cluster, client):
    keys = ["key:%d" % i for i in range(300)]
    for order in "connection", "slot":
        client.once("CLIENT", "PIPELINE-ORDER", order)
        commands = [command for key in keys for command in (("SET", key, 1), ("PING",), ("INCR", key), ("GET", key))]
        expect_equal(client.pipeline(commands), ["OK", "PONG", 2, b"2"] * len(keys), "a pipeline in %s order" % order)
    with cluster.shards[1].leader().redirect_client() as direct:
        expect_equal(direct.once("DBSIZE"), sum(key_slot(key) in HIGH for key in keys), "keys in the second shard")
    expect_equal(client.once("MGET", *keys), [b"2"] * len(keys), "MGET over both shards")
    expect_error(client, "ERR", "CLIENT", "PIPELINE-ORDER", "none")
    replies = client.pipeline([("SELECT", 3), ("SET", THERE, "three"), ("SELECT", 0), ("EXISTS", THERE), ("SELECT", 3),
                               ("GETDEL", THERE), ("SELECT", 0)])
    expect_equal(replies, ["OK", "OK", "OK", 0, "OK", b"three", "OK"], "databases")
    client.send("CLIENT", "REPLY", "SKIP")
    client.send("HSET", THERE, "f", "v")
    client.hello(3)
    expect_equal(client.once("HGETALL", THERE), {b"f": b"v"}, "RESP3 from another shard")
    client.hello(2)
    expect_equal(client.pipeline([("HGETALL", THERE), ("DEL", THERE)]), [[b"f", b"v"], 1], "RESP2 again")
    large = b"x" * 3_000_000
    expect_equal(client.pipeline([("SET", THERE, large)] + [("GET", THERE)] * 4), ["OK"] + [large] * 4, "large values")
    client.once("DEL", THERE)
    script = "redis.call('INCR', KEYS[1]) return redis.error_reply('MOVED 1 127.0.0.1:1')"
    expect_error(client, "MOVED", "EVAL", script, 1, THERE)
    expect_equal(client.once("GETDEL", THERE), b"1", "runs of a script that replies like a redirect")


def check_slow_reader(cluster, client):
    """Replies that the client does not take stay unread in the other shard's store."""
    value, count = b"x" * 500_000, 400
    client.once("SET", THERE, value)
    before = [node.process.rss_bytes() for node in cluster.nodes]
    with cluster.first.leader().client() as slow:
        slow.socket.sendall(slow.encode("GET", THERE) * count)
        for _ in range(300):
            expect_equal(client.once("STRLEN", THERE), len(value), "a read beside a slow client")
        grown = max(node.process.rss_bytes() - rss for node, rss in zip(cluster.nodes, before))
        expect_rss(grown < count * len(value) // 2, "a node has grown by %d bytes", grown)
        expect(all(slow.read() == value for _ in range(count)), "the slow client got other values")
    client.once("DEL", THERE)


def check_transactions(client, other):
    a, b = tagged(THERE, "a"), tagged(THERE, "b")
    replies = client.pipeline([("MULTI",), ("SET", a, 1), ("CLIENT", "SETNAME", "n"), ("INCR", b), ("EXEC",), ("GET", a)])
    expect_equal(replies[-2:], [["OK", "OK", 1], b"1"], "a transaction in another shard")
    replies = client.pipeline([("MULTI",), ("SET", a, 2), ("SET", HERE, 2), ("EXEC",), ("GET", a), ("DEL", HERE)])
    expect_equal(replies[-3:], [["OK", "OK"], b"2", 1], "a transaction over two shards")
    replies = client.pipeline([("MULTI",), ("DBSIZE",), ("EXEC",)])
    expect_equal(replies[-1], [client.once("DBSIZE")], "DBSIZE in a transaction")
    for disturbs, expected in (True, None), (False, [6]):
        client.once("WATCH", a)
        if disturbs:
            other.once("SET", a, 5)
        expect_equal(client.pipeline([("MULTI",), ("INCR", a), ("EXEC",)])[-1], expected, "EXEC after WATCH")
    client.once("DEL", a, b)


def check_all_keys(client):
    keys = sorted(b"key:%d" % i for i in range(300))
    expect_equal(client.once("DBSIZE"), len(keys), "DBSIZE")
    expect_equal(sorted(client.once("KEYS", "*")), keys, "KEYS")
    expect_equal(sorted(scan(client, "COUNT", 7)), keys, "SCAN, with each key once")
    expect_equal({key_slot(client.once("RANDOMKEY")) in LOW for _ in range(40)}, {True, False}, "shards of RANDOMKEY")
    expect_error(client, "ERR", "SCAN", "x")
    expect_error(client, "ERR", "IDMP", "p", "1", "FLUSHALL")
    replies = client.pipeline([("SWAPDB", 0, 1), ("IDMP", "p", "2", "SWAPDB", 0, 1), ("MULTI",), ("SWAPDB", 0, 1),
                               ("EXEC",)])
    expect_equal([reply.code for reply in replies if reply != "OK"], ["ERR", "ERR", "ERR", "EXECABORT"], "SWAPDB")
    expect_equal(client.pipeline([("FLUSHALL",), ("DBSIZE",), ("RANDOMKEY",)]), ["OK", 0, None], "FLUSHALL")


def check_users(node, admin):
    admin.once("ACL", "SETUSER", "ann", "on", ">secret", "+@all", "~" + tagged(THERE, "*"))
    with node.client() as client:
        client.once("AUTH", "ann", "secret")
        expect_equal(client.once("SET", tagged(THERE, "a"), 1), "OK", "a write that the user may make")
        error = client.pipeline([("EVAL", "return redis.call('GET', ARGV[1])", 1, tagged(THERE, "a"), THERE)])[0]
        expect("can't access" in str(error), "the script ran as another user: %r", error)


def check_order(node, far):
    """A write waits for an earlier one to a shard that hangs, unless order holds only per slot. Kills `far`."""
    with node.client() as ordered, node.client() as unordered, node.client() as flusher, node.client() as other:
        unordered.once("CLIENT", "PIPELINE-ORDER", "slot")
        for client in ordered, unordered, flusher:
            client.once("GET", THERE)
        far.pause()
        flusher.send("FLUSHALL")
        for client, name in (ordered, "ordered"), (unordered, "unordered"):
            client.socket.sendall(client.encode("SET", THERE, 1) + client.encode("SET", tagged(HERE, name), 1))
        wait_for(lambda: other.once("GET", tagged(HERE, "unordered")), what="a write to overtake one of another slot")
        far.kill()
        expect_equal([ordered.read().code, ordered.read().code, ordered.reader.read()], ["UNKNOWN", "SKIPPED", b""],
                     "the end of a connection whose write was lost")
        expect_equal(flusher.read().code, "UNKNOWN", "a flush that was lost with the reads around it")
        expect_equal([unordered.read().code, unordered.read()], ["UNKNOWN", "OK"], "the replies in slot order")
        expect_equal(other.once("GET", tagged(HERE, "ordered")), None, "a write after one whose outcome is unknown")


@sharded_test((1, 1))
def plain_clients_use_all_shards(cluster):
    """Commands, pipelines, transactions and commands over all keys work at a node that has half of the keys."""
    node = cluster.first.leader()
    with node.client() as client, node.client() as other:
        check_commands(cluster, client)
        check_slow_reader(cluster, client)
        check_transactions(client, other)
        check_all_keys(client)
        check_users(node, client)
        expect_equal(client.once("CLIENT", "LIST").count(b"name=n "), 1, "rows of the client in CLIENT LIST")
        expect(b"laddr= " not in client.once("CLIENT", "LIST"), "CLIENT LIST shows remote sessions")
        expect_error(client, "ERR", "XREAD", "STREAMS", "__feed__:", "0")
    check_order(node, cluster.shards[1].leader())


@sharded_test((1, 1), flags=["--client-output-limit", "16mb"])
def queued_requests_for_the_own_shard_wait_for_a_slow_reader(cluster):
    node, value, count = cluster.first.leader(), b"x" * 500_000, 80
    with node.client() as slow, node.client() as other:
        other.call("SET", HERE, value)
        slow.socket.sendall((slow.encode("GET", THERE) + slow.encode("GETEX", HERE, "PERSIST")) * count)
        other.pipeline([("GET", THERE), ("INCR", tagged(HERE, "n"))] * 2 * count)  # twice as many round trips
        expect(all([slow.read(), slow.read()] == [None, value] for _ in range(count)), "the replies differ")


@sharded_test((1, 1), divide=False)
def plain_clients_block_across_shards(cluster):
    """Blocked clients are served, unblocked, and follow their slot. One that goes takes nothing."""
    near, far = cluster.first.leader(), cluster.shards[1].leader()
    with near.client() as client, near.client() as other:
        client_id = client.once("CLIENT", "ID")
        client.send("BLPOP", THERE, 0)
        wait_for(lambda: blocked(near) > 0, what="the client to block")
        cluster.move("8192-16383", cluster.shards[1])
        wait_for(lambda: blocked(far) == 1, what="the client to follow its slot")
        other.once("RPUSH", THERE, "a")
        expect_equal(client.read(), [THERE.encode(), b"a"], "BLPOP after a move")
        expect_equal(client.pipeline([("BLPOP", THERE, 0.05), ("PING",)]), [None, "PONG"], "a timeout")

        client.send("BLPOP", THERE, 0)
        wait_for(lambda: other.once("CLIENT", "UNBLOCK", client_id, "ERROR") == 1, what="CLIENT UNBLOCK to find it")
        expect_equal(client.read().code, "UNBLOCKED", "the reply after CLIENT UNBLOCK")

        client.send("BLPOP", THERE, 0)
        wait_for(lambda: blocked(far) == 1, what="the client to block again")
        client.socket.shutdown(socket.SHUT_WR)
        expect_equal(client.reader.read(), b"", "what a client gets whose input has ended")
        wait_for(lambda: blocked(far) == 0, what="the remote session to end")
        expect_equal(other.pipeline([("RPUSH", THERE, "b"), ("LLEN", THERE)]), [1, 1], "the list after the client has gone")


def check_options_change(near, far, writer):
    """A repeated CLIENT TRACKING ON takes effect in all shards, and neither invalidates nor forgets a key."""
    old, new = "old{%s}" % THERE, "new{%s}" % THERE
    for first, second in ((), ()), (("BCAST", "PREFIX", "old"), ("BCAST", "PREFIX", "new")):
        with near.client() as client:
            client.hello(3)
            client.pipeline([("CLIENT", "TRACKING", "ON", *first), ("GET", old)])
            replies = client.pipeline([("CLIENT", "TRACKING", "ON", "NOLOOP", *second), ("GET", new), ("SET", new, 1),
                                       ("GET", new)])
            expect_equal(replies, ["OK", None, "OK", b"1"], "replies without invalidations")
            for command in ("SET", old, 1), ("DEL", new):
                writer.once(*command)
                expect_equal(client.read(), [b"invalidate", [command[1].encode()]], "the invalidation")
            expect_equal(far.info("clients")["tracking_clients"], "1", "the other node's own tracking clients")


@sharded_test((1, 1))
def turning_broadcasts_on_invalidates_nothing(cluster):
    """Often enough that some commands meet the timer that reopens lost tunnels."""
    with cluster.first.nodes[0].client() as client:
        client.hello(3)
        client.call("GET", THERE)
        for _ in range(40):
            replies = client.pipeline([("CLIENT", "TRACKING", "ON", "BCAST"), ("CLIENT", "TRACKING", "OFF")] * 100)
            expect_equal([reply for reply in replies if reply != "OK"], [], "other messages than OK")


@sharded_test((1, 1))
def plain_clients_track_keys_of_other_shards(cluster):
    """Invalidations are passed on, and a move or a lost link invalidates everything."""
    near, far = cluster.first.leader(), cluster.shards[1].leader()
    with near.client() as client, near.client() as bcast, near.client() as writer, \
            far.redirect_client() as direct, near.redirect_client() as target:
        for c in client, bcast, direct:
            c.hello(3)
        client.once("CLIENT", "TRACKING", "ON", "OPTIN")
        direct.once("CLIENT", "TRACKING", "ON")
        bcast.once("CLIENT", "TRACKING", "ON", "BCAST", "PREFIX", "k")
        client.once("GET", tagged(THERE, "untracked"))
        for key in THERE, HERE:
            client.pipeline([("CLIENT", "CACHING", "YES"), ("GET", key)])
            writer.pipeline([("SET", tagged(THERE, "untracked"), 1), ("SET", key, 1)])
            expect_equal(client.read(), [b"invalidate", [key.encode()]], "the invalidation of a key that was read")
            expect_equal(bcast.read(), [b"invalidate", [key.encode()]], "the invalidation with BCAST")
        check_options_change(near, far, writer)
        client.pipeline([("CLIENT", "CACHING", "YES"), ("GET", THERE)])
        direct.once("GET", THERE)
        target.hello(3)
        target.pipeline([("CLIENT", "TRACKING", "ON"), ("GET", HERE)])
        cluster.move(key_slot(THERE), cluster.first)
        expect_equal(target.once("PING"), "PONG", "the first thing that a client of the target gets after a move")
        for c in client, bcast, direct:
            expect_equal(c.read(), [b"invalidate", None], "the invalidation after a move")

    key = key_in_slots(cluster.slots_of(cluster.shards[1]))
    with near.client() as client:
        client.hello(3)
        client.pipeline([("CLIENT", "TRACKING", "ON"), ("GET", key)])
        far.kill()
        expect_equal(client.read(), [b"invalidate", None], "the invalidation after the loss of a node")
        expect_error(client, "CLUSTERDOWN", "GET", key)
        expect_equal(client.once("GET", THERE), b"1", "a key of the shard that is up")


class Counters:
    """Threads that increment their own keys in pipelines, and expect each reply exactly."""

    def __init__(self, nodes):
        self.stopped = threading.Event()
        self.rounds = [0] * 2 * len(nodes)
        self.threads = [threading.Thread(target=self.run, args=(i, nodes[i // 2])) for i in range(len(self.rounds))]

    def run(self, number, node):
        keys = ["count:%d:%d" % (number, i) for i in range(12)]
        with node.client() as client:
            client.once("CLIENT", "PIPELINE-ORDER", ("connection", "slot")[number % 2])
            while not self.stopped.is_set():
                n = 3 * self.rounds[number]
                commands = [command for key in keys for command in (("INCR", key), ("GET", key), ("INCR", key))]
                commands += [command for key in keys for command in (("MULTI",), ("INCR", key), ("EXEC",))]
                expected = [n + 1, b"%d" % (n + 1), n + 2] * len(keys) + ["OK", "QUEUED", [n + 3]] * len(keys)
                for command, reply, wanted in zip(commands, client.pipeline(commands), expected):
                    expect_equal(reply, wanted, "%r at %r" % (command, node))
                self.rounds[number] += 1

    def wait_progress(self):
        before = list(self.rounds)
        wait_for(lambda: all(now > then + 1 or not thread.is_alive()
                             for now, then, thread in zip(self.rounds, before, self.threads)), what="all clients to go on")

    def __enter__(self):
        for thread in self.threads:
            thread.start()
        self.wait_progress()
        return self

    def __exit__(self, *unused):
        self.stopped.set()
        for thread in self.threads:
            thread.join()


@sharded_test((1,))
def plain_clients_notice_no_move(cluster):
    """From one shard to two and back, with a node that stops: no error, and no write lost, doubled or out of order."""
    node = cluster.first.leader()
    with node.client() as client, node.client() as waiter:
        stable = sorted(b"stable:%d" % i for i in range(200))
        client.write_all([("SET", key, 1) for key in stable])
        waiter.send("BLPOP", THERE, 0)
        with Counters([node]) as counters:
            second = cluster.add_shard(size=3)
            for slots, target in ("4096-16383", second), ("4096-8191", cluster.first):
                cluster.move(slots, target, wait=False)
                while cluster.status()["state"] != "idle":
                    expect_equal(sorted(scan(client, "MATCH", "stable:*", "COUNT", 50)), stable, "SCAN during a move")
                    expect_equal(client.once("DBSIZE"), len(stable) + 24, "DBSIZE during a move")
                cluster.wait_idle()
                counters.wait_progress()
            for follower in second.followers():
                follower.stop()
                counters.wait_progress()
                follower.start()
                second.wait_serving()
                cluster.wait_up()
            cluster.remove_shard(second)
            counters.wait_progress()
        client.once("RPUSH", THERE, "a")
        expect_equal(waiter.read(), [THERE.encode(), b"a"], "a client that was blocked throughout")


@sharded_test((1, 3))
def plain_writes_execute_once_when_their_node_is_killed(cluster):
    """Pipelines of INCR get all their replies, although the nodes that serve them in the owning shard are killed."""
    near, second = cluster.first.leader(), cluster.shards[1]
    keys, depth = [tagged(THERE, i) for i in range(8)], 200
    with contextlib.ExitStack() as stack:
        clients = [stack.enter_context(near.client()) for _ in keys]
        for client, key in zip(clients, keys):
            client.once("SET", key, 0)
        for turn in range(3):
            leader = second.wait_leader()
            serving = [node for node in second.nodes if node is not leader][turn % 2]
            if turn == 1:
                serving.pause()  # so it has executed nothing
            for client, key in zip(clients, keys):
                client.socket.sendall(client.encode("INCR", key) * depth)
            if turn != 1:
                with leader.redirect_client() as direct:
                    wait_for(lambda: int(direct.once("GET", keys[0])) > turn * depth, what="the first writes")
            serving.kill()
            for client in clients:
                expect_equal([client.read() for _ in range(depth)], list(range(turn * depth + 1, (turn + 1) * depth + 1)),
                             "the replies")
            serving.start()
            second.wait_converged()
        expect_equal(clients[0].once("MGET", *keys), [b"%d" % (3 * depth)] * len(keys), "the counters")


@sharded_test((1, 3))
def plain_writes_get_the_replies_that_died_with_their_node(cluster):
    """The client reads nothing, so the replies to its executed writes are still at the serving node when that is killed."""
    second, key = cluster.shards[1], tagged(THERE, "jobs")
    leader, jobs = second.wait_leader(), [b"%03d" % i * 40000 for i in range(128)]  # more than sockets hold
    with leader.redirect_client() as direct, cluster.first.leader().client() as client:
        for job in [*jobs, b"last"]:
            direct.once("RPUSH", key, job)
        client.socket.sendall(client.encode("LPOP", key) * len(jobs))
        wait_for(lambda: direct.once("LLEN", key) == 1, what="all writes to be executed")
        max(second.nodes, key=lambda node: int(node.info()["forwarded_out"])).kill()
        for i, job in enumerate(jobs):
            expect_equal(client.read(), job, "reply %d" % i)
        expect_equal(direct.once("LRANGE", key, 0, -1), [b"last"], "the list")


@sharded_test((1, 3))
def plain_clients_survive_lost_nodes(cluster):
    """A lost leader costs no error, and blocked clients go on at another node."""
    near, second = cluster.first.leader(), cluster.shards[1]
    with Counters([near]) as counters:  # their remote sessions are at followers
        leader = second.leader()
        leader.kill()
        counters.wait_progress()
    leader.start()
    second.wait_converged()
    with second.leader().client() as client:
        expect_equal(client.pipeline([("SET", HERE, 1), ("WAIT", 2, 0), ("DEL", HERE)]), ["OK", 0, 1],
                     "replicas of a write in a shard of one node")
    with near.client() as reader, near.client() as writer:
        writer.once("SET", THERE, "v")
        reader.send("XREAD", "BLOCK", 0, "STREAMS", tagged(THERE, "s"), "0")
        serving = wait_for(lambda: next((node for node in second.nodes if blocked(node) == 1), None), what="XREAD to block")
        serving.kill()
        wait_for(lambda: any(blocked(node) == 1 for node in second.live()), what="XREAD to block at another node")
        second.wait_leader()
    serving.start()
    second.wait_converged()
    with near.client() as writer, near.client() as other:
        wait_for(lambda: not any(blocked(node) for node in second.nodes), what="the remote session to end")
        writer.socket.sendall(writer.encode("BLPOP", tagged(THERE, "l"), 0) + writer.encode("SET", HERE, "late"))
        serving = wait_for(lambda: next((node for node in second.nodes if blocked(node) == 1), None), what="BLPOP to block")
        serving.kill()
        wait_for(lambda: any(blocked(node) == 1 for node in second.live()), what="BLPOP to block at another node")
        expect_equal(other.pipeline([("GET", HERE), ("RPUSH", tagged(THERE, "l"), "a")]), [None, 1], "the keys meanwhile")
        expect_equal([writer.read(), writer.read()], [[tagged(THERE, "l").encode(), b"a"], "OK"], "the pipeline's replies")

        other.once("ACL", "SETUSER", "ann", "on", ">old", "+@all", "~*")
        second.wait_converged()
        second.wait_leader().kill()
        expect_error(other, "INCOMPLETE", "ACL", "SETUSER", "ann", "resetpass", ">new")
    with second.live()[0].client() as client:
        expect_equal(client.once("AUTH", "ann", "old"), "OK", "a login in a shard that lacks the new password")
        expect_error(client, "NOPERM", "GET", HERE)


@sharded_test([1, 1])
def commands_over_all_keys_exchange_digests_of_slots(cluster):
    near = cluster.first.nodes[0]
    with near.client() as client:
        for shard in cluster.shards:
            client.call("SET", cluster.key_in(shard), "v")

        def bytes_per_call():
            before = bytes_read(near)
            for _ in range(100):
                expect_equal(client.call("DBSIZE"), 2, "DBSIZE")
            return (bytes_read(near) - before) / 100

        wait_for(lambda: bytes_per_call() < 1000, what="replies without tables of slots, which take 2 KB each")
