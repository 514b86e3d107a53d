"""Links between shards close when they are idle, and open on demand."""

import os
from pathlib import Path

from cluster import SLOWDOWN, Client, wait_for
from harness import expect, expect_equal
from shards import SLOTS, sharded_test
from test_shard_links import owners, wait_logged

# Links close after 30 election timeouts, and no sooner than after 3 s.
QUICK = ["--election-timeout-ms", str(100 * SLOWDOWN)]
CLOSING_S = 60 * SLOWDOWN
# Two connections for each link: to the two other members, for Raft and for the shards, and to the first shard's node.
IDLE = 2 * (2 + 2 + 1)


def connections(node):
    """The node's established TCP connections, except those of clients."""
    files = set()
    for path in Path("/proc/%d/fd" % node.process.pid).iterdir():
        try:
            files.add(os.readlink(path))
        except FileNotFoundError:
            pass
    rows = [line.split() for line in Path("/proc/%d/net/tcp" % node.process.pid).read_text().splitlines()[1:]]
    return sum(row[3] == "01" and "socket:[%s]" % row[9] in files and not row[1].endswith(":%04X" % node.port)
               for row in rows)


def follower_of(shard):
    leader = shard.wait_leader()
    return next(node for node in shard.nodes if node is not leader)


def wait_idle(shard):
    wait_for(lambda: connections(follower_of(shard)) <= IDLE, timeout=CLOSING_S, interval=0.25, what="idle links to close")


@sharded_test([1, 3, 1], flags=QUICK)
def an_idle_follower_has_no_more_sockets_with_more_shards(cluster):
    _, three, other = cluster.shards
    key = cluster.key_in(other)
    wait_idle(three)
    for _ in range(3):
        cluster.add_shard()
    wait_idle(three)

    follower = follower_of(three)
    with Client(follower.port) as client:
        expect_equal(client.once("INCR", key), 1, "the first request after an idle time")
        expect_equal(client.once("SCRIPT", "FLUSH"), "OK", "a call to all shards")
        expect(connections(follower) > IDLE, "the requests have opened no links")
        wait_idle(three)
        expect_equal(client.once("INCR", key), 2, "a request after its tunnel has closed")
    expect_equal(owners(follower)[SLOTS * 2 // 3, SLOTS - 1], [other.nodes[0].redirect_port], "the other shard's node")

    last = cluster.shards[-1]
    last.kill_all()
    wait_logged(follower, "link to node 1 of shard %s down" % last.name)
