"""Moves that take long, while clients change the keys: large collections, many keys, and a low rate."""

import json
import random
import threading

from cluster import CALM, RespError, wait_for
from harness import expect, expect_equal, expect_same_content
from shards import key_slot, sharded_test

LONG = 3 * 1024 * 1024


def writes_of(i):
    return [("RPUSH", "{big}list", "%0200d" % i), ("ZADD", "{big}zset", -i, "%0100d" % (i % 5000)),
            ("HSETEX", "{big}hash", "PX", 10**9, "FIELDS", 1, i, "%0100d" % i),
            ("XADD", "{big}stream", "IDMP", "producer", i, "*", "field", "%0100d" % i),
            ("XREADGROUP", "GROUP", "group", "consumer", "COUNT", 1, "STREAMS", "{big}stream", ">"),
            ("LEDGER.TRANSFER", "{big}ledger", "t%d" % i, "from", "to", 1)]


def write(client, numbers):
    """All or nothing."""
    commands = [words for i in numbers for words in writes_of(i)]
    client.call("EVAL", "for _, words in ipairs(cjson.decode(ARGV[1])) do redis.call(unpack(words)) end", 1, "{big}list",
                json.dumps([[str(word) for word in words] for words in commands]))


def lift_rate(cluster):
    """A shard that is busy with the move may confirm it too late, which gives -INCOMPLETE."""
    wait_for(lambda: cluster.first.leader().call("CONFIG", "SET", "shard-move-rate", 0), what="all shards to confirm")


class Writer(threading.Thread):
    """Until its node sends it to another shard."""

    def __init__(self, node, first):
        super().__init__(daemon=True)
        self.node, self.next, self.end = node, first, None

    def run(self):
        try:
            with self.node.redirect_client() as client:
                while True:
                    write(client, [self.next])
                    self.next += 1
        except (OSError, EOFError, RespError) as error:
            self.end = error


@sharded_test((1, 2), divide=False)
def busy_collections_move_in_pieces(cluster):
    source, target = cluster.first.leader(), cluster.shards[1]
    with source.redirect_client() as client:
        client.call("RPUSH", "{big}list", b"x" * LONG)
        client.call("XGROUP", "CREATE", "{big}stream", "group", 0, "MKSTREAM")
        for account in ("from", "to"):
            client.call("LEDGER.OPEN", "{big}ledger", account, "NOFLOOR")
        for first in range(0, 10000, 500):
            write(client, range(first, first + 500))
    writer = Writer(source, 10000)
    writer.start()
    wait_for(lambda: writer.next > 10010 or writer.end, what="the writer to begin")
    before = writer.next
    cluster.move(key_slot("big"), target)
    writer.join()
    expect(isinstance(writer.end, RespError) and writer.end.code == "MOVED", "the writer has got %r", writer.end)
    expect(writer.next > before, "nothing was written during the move")
    with target.leader().redirect_client() as client:
        count = writer.next
        expect_equal(client.call("LLEN", "{big}list"), count + 1, "elements of the list")
        expect(client.call("LINDEX", "{big}list", 0) == b"x" * LONG, "the long element differs")
        member = "%0100d" % ((count - 1) % 5000)
        expect_equal(client.call("ZSCORE", "{big}zset", member), b"%d" % (1 - count), "the last score")
        expect(client.call("HPTTL", "{big}hash", "FIELDS", 1, count - 1)[0] > 0, "the last field has no deadline")
        expect_equal(client.call("XPENDING", "{big}stream", "group")[0], count, "pending entries")
        expect_equal(client.call("XLEN", "{big}ledger"), count, "transfers")
        client.call(*writes_of(count - 1)[3])
        client.call(*writes_of(5)[5])
        expect_equal([client.call("XLEN", key) for key in ("{big}stream", "{big}ledger")], [count] * 2, "after retries")


@sharded_test((1, 1))
def a_slow_move_keeps_up_with_writes(cluster):
    """shard-move-rate reaches all shards, also during a move, and lets no long backlog of changes build up."""
    source = cluster.shards[1].leader()
    tag = cluster.key_in(cluster.shards[1])
    keys = ["{%s}%d" % (tag, i) for i in range(20)]

    def sent():
        return int(source.info("all")["shard_move_bytes_sent"])

    cluster.first.leader().call("CONFIG", "SET", "shard-move-rate", 1)
    for key in keys:
        source.call("SET", key, b"a" * 10000)
    before = sent()
    cluster.move(key_slot(tag), cluster.first, wait=False)
    wait_for(lambda: sent() > before, what="the first batch")
    source.call("SET", keys[0], b"c")
    expect(sent() - before < 100000, "the move has ignored its rate")
    for key in keys:
        source.call("SET", key, b"b" * LONG)
    wait_for(lambda: sent() > before + LONG, what="the changes of the first batch's keys")
    lift_rate(cluster)
    cluster.wait_idle()
    expect(all(cluster.first.leader().call("GET", key) == b"b" * LONG for key in keys), "the values differ")


@sharded_test((3,), flags=CALM)
def the_first_shard_counts_its_keys_while_they_change(cluster):
    """The counters of slots come with the second shard. A move compares their checksums."""
    leader, count = cluster.first.leader(), 200000
    with leader.client() as client:
        for first in range(0, count, 1000):
            client.call("MSET", *(word for i in range(first, first + 1000) for word in ("k%d" % i, "v")))
    second, in_slot = cluster.new_shard(), sum(key_slot("k%d" % i) == 7 for i in range(count))
    leader.call("CONFIG", "SET", "shard-move-rate", 1)
    stop = threading.Event()

    def change():
        with leader.client() as client:
            while not stop.is_set():
                client.write_all([("SET", "k%d" % random.randrange(count), random.randrange(10)) for _ in range(50)])

    writer = threading.Thread(target=change)
    writer.start()
    try:
        cluster.admin("ADD", second.name, *second.leader().call("LOCKSTEP", "SHARD", "SELF"))
        cluster.shards.append(second)
        wait_for(lambda: cluster.admin("MOVE", "0-8191", second.name), what="the shards to be on")
        expect_equal(leader.call("CLUSTER", "COUNTKEYSINSLOT", 7), in_slot, "keys of a slot, right after the addition")
        planned = wait_for(lambda: cluster.status()["bytes_planned"], what="a plan")
        lift_rate(cluster)
        cluster.wait_idle()
    finally:
        stop.set()
        writer.join()
    rows = cluster.status()["shards"]
    expect_equal(sum(row["keys"] for row in rows), count, "keys of both shards")
    expect_equal(planned, rows[1]["bytes"], "bytes that were planned to move")
    expect_equal([node.info("all")["shard_moves_aborted"] for node in cluster.first.nodes], ["0"] * 3, "aborted moves")
    expect_same_content(cluster.first)
