"""The memory of deleted values is free for the next write, also if that comes at once: in the same transaction, in a
pipeline, or in a replay. The limits are real, so the system ends a node that passes its own."""

import contextlib
import itertools
from collections.abc import Iterator, Sequence

from cgroups import memory_cgroups
from cluster import Cluster, Node, RespError, wait_for
from harness import expect_equal, test
from shards import ShardedCluster
from test_memory import MIB
from test_memory_account import Command, limited
from test_memory_limit import exchange
from test_memory_outgrown import need_killing_limits

DELETE_HASHES = ("DEL", *(f"h{i}" for i in range(1, 15)))
DELETE_MOST = ("DEL", *(f"h{i}" for i in range(15) if i % 5))


@contextlib.contextmanager
def surviving_cluster(n_nodes: int, mib: int, ulimit: str = "", flags: Sequence[str] = ()) -> Iterator[Cluster]:
    """In the end, all nodes must have the leader's keys, and again after a start."""
    def has_keys() -> bool:
        return all(node.once("DBSIZE") == n_keys for node in cluster.nodes)

    def check_alive() -> None:
        for node in cluster.nodes:
            node.check_alive()

    need_killing_limits()
    with memory_cgroups([mib] * n_nodes) as wrapper, limited(Cluster(n_nodes, flags=flags), ulimit + wrapper) as cluster:
        cluster.leader().call("CONFIG", "SET", "snapshot-log-size", 0)
        yield cluster
        n_keys = cluster.leader().call("DBSIZE")
        wait_for(has_keys, what="all keys", check=check_alive)
        cluster.kill_all()
        cluster.start()
        wait_for(has_keys, what="all keys after the start", check=check_alive)


@contextlib.contextmanager
def surviving(n_nodes: int = 1, mib: int = 256, ulimit: str = "") -> Iterator[tuple[Node, int]]:
    """Gives the leader of such a cluster, and its maxmemory."""
    with surviving_cluster(n_nodes, mib, ulimit) as cluster:
        yield cluster.leader(), int(cluster.leader().info("memory")["maxmemory"])


def execute(node: Node, commands: list[Command]) -> None:
    replies = exchange(node, [list(command) for command in commands])
    expect_equal([(i, reply) for i, reply in enumerate(replies) if isinstance(reply, RespError)][:1], [], "the first error")


def holes(total: float, size: int, kept: int = 15) -> list[Command]:
    """Writes strings of this size, and deletes all but one in `kept`."""
    keys = [f"{size}:{i}" for i in range(int(total) // (size + 100))]
    return [*(("SETRANGE", key, size, "x") for key in keys), ("DEL", *(key for i, key in enumerate(keys) if i % kept))]


def transaction(commands: list[Command]) -> list[Command]:
    return [("MULTI",), *commands, ("EXEC",)]


def large(size: float) -> Command:
    return ("SETRANGE", "large", int(size), "x")


@test
def a_measured_transaction_gets_the_memory_of_the_keys_that_its_measurement_has_deleted() -> None:
    with surviving() as (leader, limit):
        execute(leader, transaction([large(limit - MIB), ("DEL", "large")]))


@test
def a_large_write_gets_the_memory_of_the_holes_that_a_pipeline_has_just_left() -> None:
    with surviving() as (leader, limit):
        execute(leader, [*holes(.88 * limit, 3900), *holes(.88 * limit, 3700), large(.83 * limit)])


@test
def a_transaction_gets_the_memory_of_its_own_holes_on_all_nodes() -> None:
    with surviving(n_nodes=3) as (leader, limit):
        execute(leader, transaction([*holes(.7 * limit, 3900), *holes(.7 * limit, 3500), large(.67 * limit)]))


@test
def a_transaction_gets_the_address_space_of_its_own_holes() -> None:
    with surviving(mib=512, ulimit="ulimit -v 409600; ") as (leader, limit):
        sizes = (9000, 12000, 16000, 20000, 30000)
        execute(leader, transaction([command for size in sizes for command in holes(.75 * limit, size, 20)]))


@test
def a_replay_does_not_add_up_the_holes_of_its_entries() -> None:
    with surviving() as (leader, limit):
        for size in range(3900, 2600, -200):
            execute(leader, transaction(holes(.48 * limit, size)))


def interleave_hashes(node: Node, total: float, prefix: str = "") -> None:
    """Fills fifteen hashes, so that each page has elements of all of them."""
    for first in itertools.count(step=900):
        execute(node, [("HSET", f"{prefix}h{i % 15}", *(word for f in range(6) for word in (6 * i + f, "v" * 500)))
                       for i in range(first, first + 900)])
        if int(node.info("memory")["used_memory"]) > total:
            return


@test
def a_large_write_gets_the_memory_of_deleted_collections_that_a_snapshot_keeps() -> None:
    """The first write fits, and brings the data back to its size when the snapshot began."""
    with surviving(mib=700) as (leader, limit):
        interleave_hashes(leader, .62 * limit)
        execute(leader, [("BGSAVE",), DELETE_HASHES, ("SETRANGE", "first", int(.58 * limit), "x"), large(.34 * limit)])


@test
def a_large_write_gets_the_holes_of_a_collection_that_a_snapshot_is_writing() -> None:
    with surviving(mib=512) as (leader, limit):
        interleave_hashes(leader, .93 * limit)
        execute(leader, [DELETE_HASHES, ("BGSAVE",), large(.8 * limit)])


def begin_snapshot(node: Node) -> None:
    node.call("BGSAVE")
    wait_for(lambda: node.info("persistence")["rdb_bgsave_in_progress"] == "1", what="the snapshot")


@test
def a_copy_gets_the_memory_of_deleted_collections_that_the_snapshot_of_a_follower_keeps() -> None:
    flags = ["--maxmemory", "4gb", "--snapshot-rate", "1mb", "--election-timeout-ms", "3000"]
    with surviving_cluster(3, 256, flags=flags) as cluster:
        leader, follower = cluster.leader(), cluster.followers()[0]
        leader.call("SETRANGE", "source", 70 * MIB, "x")
        interleave_hashes(leader, 190 * MIB)
        cluster.wait_converged()
        begin_snapshot(follower)
        follower.process.pause()
        leader.call(*DELETE_MOST)
        wait_for(lambda: leader.once("COPY", "source", "copy") == 1, what="the copy")
        follower.process.resume()
        cluster.wait_converged()


@test
def a_transaction_across_shards_gets_the_memory_that_the_snapshot_of_a_follower_keeps() -> None:
    need_killing_limits()
    cluster = ShardedCluster((3, 1), flags=["--maxmemory", "4gb", "--snapshot-rate", "1mb", "--election-timeout-ms", "3000"])
    with memory_cgroups([256] * 3) as wrapper:
        limited(cluster.first, wrapper)
        with cluster:
            leader, follower = cluster.first.leader(), cluster.first.followers()[0]
            tag, other = "{%s}" % cluster.key_in(cluster.first), cluster.key_in(cluster.shards[1])
            leader.call("CONFIG", "SET", "snapshot-log-size", 0)
            execute(leader, [("ZADD", tag + "s", *(word for i in range(n, n + 100) for word in (i, f"{i:01000}")))
                             for n in range(0, 47000, 100)])
            interleave_hashes(leader, 204 * MIB, tag)
            cluster.first.wait_converged()
            begin_snapshot(follower)
            follower.process.pause()
            leader.call("DEL", *(tag + key for key in DELETE_HASHES[1:]))
            union = transaction([("ZUNIONSTORE", tag + "d", 2, tag + "s", tag + "no", "WEIGHTS", 2, 1), ("SET", other, 1)])
            with leader.client() as client:
                wait_for(lambda: client.pipeline(union)[-1] == [47000, "OK"], what="the transaction")
            follower.process.resume()
            cluster.first.wait_converged()
            follower.check_alive()


@test
def a_snapshot_outlasts_a_small_result_of_a_large_collection() -> None:
    """A result as large as its source would not fit beside the snapshot."""
    with surviving_cluster(1, 256, flags=["--maxmemory", "4gb", "--snapshot-rate", "1mb"]) as cluster:
        node = cluster.leader()
        execute(node, [("SADD", "large", *(f"{n}:{i:0500}" for i in range(1000))) for n in range(120)])
        node.call("SADD", "small", f"0:{0:0500}")
        interleave_hashes(node, 120 * MIB)
        begin_snapshot(node)
        execute(node, [DELETE_HASHES, ("SINTERSTORE", "result", "large", "small")])
        node.call("CONFIG", "SET", "snapshot-rate", 0)
        wait_for(lambda: node.info("persistence")["rdb_bgsave_in_progress"] == "0", what="the end of the snapshot")
        expect_equal(node.info("persistence")["rdb_last_bgsave_status"], "ok", "the snapshot's result")
