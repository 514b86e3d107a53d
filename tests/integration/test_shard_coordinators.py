"""Transactions that shards other than the first coordinate."""

import contextlib
import os

from cluster import wait_for
from harness import expect, expect_equal
from pairs import Pairs
from shards import sharded_test
from test_backup import run
from test_cluster_health import wait_warning
from test_shard_backup import address, restored


def coordinated(shard):
    return sum(int(node.info()["coordinator_requests"]) for node in shard.live())


@sharded_test([1, 1, 1])
def two_shards_write_together_without_the_first(cluster):
    first, second, third = cluster.nodes
    b, c = (cluster.key_in(shard) for shard in cluster.shards[1:])
    wait_for(lambda: third.call("MSET", b, 0, c, 0) and coordinated(cluster.shards[1]), what="a further coordinator")
    first.kill()
    with third.client() as client:
        expect_equal(client.pipeline([("MSET", b, 1, c, 1), ("MULTI",), ("DECR", b), ("INCR", c), ("EXEC",),
                                      ("MSETNX", b, 5, c, 5), ("DEL", b, c)]),
                     ["OK", "OK", "QUEUED", "QUEUED", [0, 2], 0, 2], "the replies")
    expect_equal(second.call("MGET", b, c), [None, None], "the keys")


@sharded_test([3, 3, 3], flags=["--election-timeout-ms", 300])
def killed_coordinators_lose_and_tear_no_transaction(cluster):
    with Pairs(cluster) as load:
        for shard in cluster.shards * 2:
            load.wait_acks(200)
            expect(coordinated(cluster.shards[1]) > 0, "the second shard has coordinated nothing")
            leader = shard.wait_leader()
            leader.kill()
            load.wait_acks(50)
            leader.start()
            cluster.wait_up()
        return load.verify(cluster.nodes[0])


@sharded_test([1, 1, 1])
def backups_under_two_coordinators_have_whole_transactions(cluster):
    paths = [os.path.join(cluster.dir, "backup-%d" % i) for i in range(4)]
    acknowledged = []
    with Pairs(cluster) as load:
        for path in paths:
            load.wait_acks(100)
            acknowledged.append(load.acks)
            run("backup", path, "--addr", address(cluster.nodes[0]))
    for path, least in zip(paths, acknowledged, strict=True):
        with restored(path, (1,)) as shards, shards[0].leader().client() as client:
            expect(load.check_whole(client) >= least, "acknowledged transactions are missing")


@sharded_test([1, 1, 1, 1])
def locked_slots_name_their_coordinator(cluster):
    _, coordinator, silent, locked = cluster.nodes
    keys = [cluster.key_in(shard) for shard in cluster.shards[1:]]

    def locks(name):
        return locked.status()["cross_shard"][name]

    def is_locked_for_good():
        """The coordinator waits for the silent shard's vote, and is paused before it gives up."""
        coordinator.resume()
        clients.enter_context(coordinator.client()).send("MSET", *(word for key in keys for word in (key, 1)))
        wait_for(lambda: locks("locked_slots"), what="a prepared batch")
        coordinator.pause()
        wait_for(lambda: locks("locked_s") or not locks("locked_slots"), what="the lock to age or end")
        return locks("locked_s")

    wait_for(lambda: coordinator.call("DEL", *keys) == 0 and coordinated(cluster.shards[1]), what="a further coordinator")
    silent.pause()
    with contextlib.ExitStack() as clients:
        wait_for(is_locked_for_good, what="a lock to last")
    coordinator.kill()
    silent.resume()
    wait_warning(locked, "slots-locked", "leader of shard s1 reports")
    text = run("status", "--addr", address(locked), code=3)
    expect(" s for shard s1." in text, "%s", text)
    coordinator.start()
    expect_equal(locked.call("MGET", *keys), [None] * 3, "the keys of the aborted batch")
