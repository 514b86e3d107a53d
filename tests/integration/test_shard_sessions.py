"""Requests of plain clients over several slots: which way they take, and that the connection's settings hold."""

import threading

from cluster import wait_for
from harness import expect, expect_equal, expect_error
from shards import sharded_test

KEYS = ["key:%d" % i for i in range(200)]
TO_BOTH = "redis.call('INCR', KEYS[1]) return redis.call('INCR', ARGV[1])"


def ways(node, action):
    """The action's result, and how many of its requests were coordinated and validated."""
    def counts():
        info = node.info("cluster")
        return int(info["cross_shard_requests"]) - int(info["cross_shard_reads"]), int(info["cross_shard_reads"])

    before, result = counts(), action()
    return result, *(new - old for new, old in zip(counts(), before))


def transaction(client, *commands):
    return client.pipeline([("MULTI",), *commands, ("EXEC",)])[-1]


def check_ways(cluster, node, client):
    a, b, c = (cluster.key_in(shard) for shard in cluster.shards)
    c2 = cluster.key_in(cluster.shards[2], "other")
    for command, expected in ((("MSET", c, 1, c2, 2), ("OK", 0, 0)), (("MGET", c, c2), ([b"1", b"2"], 0, 0)),
                              (("MSET", a, 3, b, 4), ("OK", 1, 0)), (("EXISTS", a, "none", c, a), (3, 0, 1)),
                              (("MGET", c, a, "none", b, c2), ([b"1", b"3", None, b"4", b"2"], 0, 1)),
                              (("WATCH", a, b, c), ("OK", 0, 0)), (("UNWATCH",), ("OK", 0, 0)),
                              (("EVAL", TO_BOTH, 1, c, c2), (3, 0, 0)), (("EVAL", TO_BOTH, 1, c, b), (5, 1, 0)),
                              (("EVAL", TO_BOTH, 1, c, c2), (4, 0, 0)),
                              (("EVAL", "return #redis.call('KEYS', '*')", 0), (4, 1, 0))):
        expect_equal(ways(node, lambda command=command: client.once(*command)), expected, repr(command))
    expect_equal(ways(node, lambda: transaction(client, ("GET", b), ("MGET", a, c))), ([b"5", [b"3", b"4"]], 0, 1),
                 "a transaction that only reads")
    expect_equal(transaction(client, ("DBSIZE",), ("CLIENT", "SETNAME", "n"), ("FLUSHDB",), ("SET", c, 1), ("KEYS", "*")),
                 [4, "OK", "OK", "OK", [c.encode()]], "commands over all keys in a transaction")
    sha = client.once("SCRIPT", "LOAD", TO_BOTH + " -- loaded")
    expect_equal(client.pipeline([("EVALSHA", sha, 1, c, b), ("GET", c)] * 2), [1, b"2", 2, b"3"], "EVALSHA")
    client.pipeline([("FLUSHALL",), ("XADD", a, "1-1", "f", 1), ("XADD", c, "2-1", "f", 2)])
    rows = [[c.encode(), [[b"2-1", [b"f", b"2"]]]], [a.encode(), [[b"1-1", [b"f", b"1"]]]]]
    for protocol, expected in (3, dict(rows)), (2, rows):
        client.hello(protocol)
        expect_equal(ways(node, lambda: client.once("XREAD", "STREAMS", c, b, a, 0, 0, 0)), (expected, 0, 1), "XREAD")
        expect_equal(client.once("XREAD", "STREAMS", a, c, 5, 5), None, "XREAD of nothing")
    client.once("FLUSHALL")


def check_pipelines(node, client):
    client.once("CLIENT", "PIPELINE-ORDER", "batch")
    commands = [command for key in KEYS for command in (("SET", key, key), ("INCR", key), ("GET", key))]
    replies, coordinated, _ = ways(node, lambda: client.pipeline(commands))
    expect_equal([getattr(reply, "code", reply) for reply in replies],
                 [reply for key in KEYS for reply in ("OK", "ERR", key.encode())], "the replies of a batch")
    expect(coordinated > len(commands) // 2, "only %d commands were batched", coordinated)
    client.once("CLIENT", "PIPELINE-ORDER", "connection")
    replies, coordinated, validated = ways(node, lambda: client.pipeline([("GET", key) for key in KEYS]))
    expect_equal((replies, coordinated), ([key.encode() for key in KEYS], 0), "a pipeline of reads")
    expect(validated > len(KEYS) // 2, "only %d reads were validated", validated)
    expect_equal(client.pipeline([("MGET", *KEYS[:9]), ("SELECT", 2), ("MGET", *KEYS[:9]), ("PING",), ("SELECT", 0)]),
                 [replies[:9], "OK", [None] * 9, "PONG", "OK"], "reads in two databases")
    large = b"x" * 700_000
    client.pipeline([("SET", key, large) for key in KEYS[:12]])
    expect(client.pipeline([("GET", key) for key in KEYS[:12]] + [("MGET", *KEYS[:12])]) == [large] * 12 + [[large] * 12],
           "replies that are too large for one run")
    client.once("DEL", *KEYS[:12])
    for order in "connection", "batch":
        with node.client() as leaver:
            leaver.once("CLIENT", "PIPELINE-ORDER", order)
            leaver.socket.sendall(leaver.encode("MGET", *KEYS) + b"".join(leaver.encode("PERSIST", key) for key in KEYS))


def check_users(cluster, node, admin):
    own = [cluster.key_in(shard, "own") for shard in cluster.shards]
    admin.once("ACL", "SETUSER", "ann", "on", ">secret", "+mget", "+mset", "+eval", "+incr", "+readmode", "~own*")
    with node.client() as client:
        client.once("AUTH", "ann", "secret")
        client.once("READMODE", "session")
        expect_equal(client.pipeline([("MSET", own[1], 1, own[2], 2), ("MGET", *own)]), ["OK", [None, b"1", b"2"]],
                     "a user without WATCH")
        expect_error(client, "NOPERM", "MGET", own[0], KEYS[0])
        foreign = cluster.key_in(cluster.shards[2])
        error = client.pipeline([("EVAL", TO_BOTH, 2, own[0], own[1], foreign)])[0]
        expect("can't access" in str(error) and not admin.once("EXISTS", foreign), "a forbidden key was used: %r", error)


def check_memory(cluster, client, full):
    """Only the shard `full` reaches its limits."""
    here, there = "{%s}" % cluster.key_in(full), "{%s}" % cluster.key_in(cluster.shards[1])
    producer, position = full.name, here + "lockstep-sync:position"
    client.pipeline([("FLUSHALL",), ("SETRANGE", here + "large", 8_000_000, "x"), ("MSET", here, 1, there, 2),
                     ("SADD", there + "set", 1), ("IDMP", producer, "old", "MGET", here, there)])
    client.once("CONFIG", "SET", "maxmemory", "4mb")
    expect_error(client, "OOM", "RENAME", there, here + "new")
    expect_error(client, "OOM", "SMOVE", there + "set", here + "set", 1)
    expect_error(client, "OOM", "EVAL", "redis.call('INCR', KEYS[1]) redis.call('RENAME', unpack(KEYS))", 2,
                 there, here + "new")
    expect_error(client, "OOM", "IDMP", producer, "new", "DEL", here, there)
    expect_equal(client.once("MGET", here, there), [b"1", b"2"], "the keys after refusals")
    expect_equal(client.once("RENAME", here, there), "OK", "a key that leaves the full shard")
    expect_equal(transaction(client, ("IDMP", producer, "cure"), ("SET", position, 1), ("DEL", there)), ["OK", "OK", 1],
                 "a connector's position")
    expect_error(client, "OOM", "CHECK", "NX", there, "SET", position, "x" * 1_100_000)
    client.once("DEL", here + "large")
    client.once("SET", there, "x" * 60_000)
    client.pipeline([("IDMP", producer, i, "MGET", here, there) for i in range(20)])
    expect("quarter" in expect_error(client, "OOM", "IDMP", producer, "new", "DEL", here, there), "the limit of records")
    expect_equal(client.once("IDMP", producer, "old", "MGET", here, there), [b"1", b"2"], "a retry at that limit")
    client.once("CONFIG", "SET", "maxmemory", 0)


def check_retried_transfers(cluster, client):
    one, other = (cluster.key_in(shard, "books") for shard in cluster.shards[1:])

    def pay(name, *guards):
        return transaction(client, *guards, ("INCR", "{%s}paid" % one),
                           *(("LEDGER.TRANSFER", books, name, "bank", "ann", 1) for books in (one, other)))

    client.pipeline([("LEDGER.OPEN", books, name, "NOFLOOR") for books in (one, other) for name in ("bank", "ann")])
    expect_equal(pay("old")[0], 1, "the first run")
    client.once("SETRANGE", "{%s}large" % one, 8_000_000, "x")
    client.once("CONFIG", "SET", "maxmemory", "4mb")
    for guards in (), [("IDMP", "shop", 1)], [("IDMP", "shop", 2, "EX", 20)]:
        expect_equal([pay(name, *guards).code for name in ("old", "new")], ["TRANSFERDONE", "EXECABORT"],
                     "transfers without memory, after %r" % (guards,))
    expect_equal(client.pipeline([("XLEN", one), ("XLEN", other)]), [1, 1], "the ledgers' entries")


@sharded_test((1, 1, 1))
def requests_over_several_slots_take_the_cheapest_way(cluster):
    node = cluster.shards[1].leader()
    with node.client() as client:
        check_ways(cluster, node, client)
        check_pipelines(node, client)
        check_users(cluster, node, client)
        check_memory(cluster, client, cluster.first)
        check_memory(cluster, client, cluster.shards[2])
        check_retried_transfers(cluster, client)


class Rounds(threading.Thread):
    """Increments eight keys in each round, and reads them back. Any error ends it."""

    def __init__(self, node, name, commands):
        super().__init__(daemon=True)
        self.client, self.commands, self.keys = node.client(), commands, ["%s:%d" % (name, i) for i in range(8)]
        self.rounds, self.failure, self.stops = 0, None, False
        self.start()

    def run(self):
        with self.client:
            while not self.stops and self.failure is None:
                self.rounds += 1
                replies = self.client.pipeline([*self.commands(self.keys, self.rounds), ("MGET", *self.keys)])
                if replies[-1] != [b"%d" % self.rounds] * 8 or any(hasattr(reply, "code") for reply in replies):
                    self.failure = replies

    def advance(self):
        goal = self.rounds + 3
        wait_for(lambda: self.rounds >= goal or not self.is_alive(), what="more rounds")
        expect(self.is_alive(), "round %d of %s: %r", self.rounds, self.keys[0], self.failure)


WRITERS = {
    "mset": lambda keys, n: [("MSET", *(word for key in keys for word in (key, n)))],
    "multi": lambda keys, n: [("WATCH", *keys), ("UNWATCH",), ("MULTI",), *(("INCR", key) for key in keys), ("EXEC",)],
    "script": lambda keys, n: [("EVAL", TO_BOTH, 1, *keys[i:i + 2]) for i in range(0, 8, 2)],
    "batch": lambda keys, n: [("CLIENT", "PIPELINE-ORDER", "batch"), *(("INCR", key) for key in keys)],
}


@sharded_test((1,))
def requests_over_several_slots_outlast_changes_of_shards(cluster):
    writers = [Rounds(cluster.first.leader(), name, commands) for name, commands in WRITERS.items()]
    for change in (lambda: None, cluster.add_shard, lambda: cluster.move("0-16383", cluster.shards[1]),
                   lambda: cluster.move("0-8191", cluster.first), lambda: cluster.remove_shard(cluster.shards[1])):
        change()
        for writer in writers:
            writer.advance()
    for writer in writers:
        writer.stops = True
        writer.join()
