"""Nodes whose data or snapshots would take more than their memory. The limits are real, so the system ends a node that
passes its own."""

import concurrent.futures
import contextlib
import itertools
import os
import random
import threading
from collections.abc import Callable, Iterator, Sequence

from cgroups import memory_cgroups
from cluster import Cluster, Node, RespError, wait_for
from harness import expect, expect_equal, expect_same_content, test
from test_backup import addr, run
from test_memory import MIB
from test_memory_account import TIMEOUT_S, Command, account, limited
from test_memory_outgrown import need_killing_limits
from test_memory_swap import warnings
from test_spares import wait_log

LIMIT_MIB = 128
OVERCOMMIT = ["--maxmemory", "4gb"]
VALUE = os.urandom(20000)


@contextlib.contextmanager
def small_cluster(size: int, flags: Sequence[str], ulimit: str | None = None,
                  regions: Sequence[str] = ()) -> Iterator[Cluster]:
    need_killing_limits()
    with memory_cgroups([LIMIT_MIB] * size) as wrapper:
        cluster = Cluster(size, flags=["--election-timeout-ms", "3000", *flags], regions=regions)
        with limited(cluster, wrapper if ulimit is None else f"ulimit {ulimit}; exec"):
            yield cluster


def strings(n: int) -> Command:
    return "SETRANGE", n, 300000, "x"


def sorted_sets(n: int) -> Command:
    """They take much more memory than `maxmemory` counts. Strings come first, since they are written faster."""
    return strings(n) if n < 250 else ("ZADD", n, *itertools.chain.from_iterable((i, i) for i in range(20000)))


def fill(node: Node, command_of: Callable[[int], Command]) -> int:
    """Returns the number of the first command that gets -OOM."""
    with node.client(TIMEOUT_S) as client:
        for n in range(10000):
            reply, = client.pipeline([command_of(n)])
            if isinstance(reply, RespError):
                expect_equal(reply.code, "OOM", "the error")
                return n
    raise AssertionError("no write was refused")


def expect_refusals_before_the_end(cluster: Cluster, command_of: Callable[[int], Command]) -> None:
    def takes_write() -> bool:
        with cluster.leader().client() as client:
            return not isinstance(client.pipeline([command_of(0)])[0], RespError)

    leader = cluster.leader()
    n_keys = fill(leader, command_of)
    wait_for(lambda: account(leader, "data") > 1.2 * int(leader.info("memory")["mem_safe"]), what="more than is safe")
    wait_for(lambda: "memory" in warnings(leader), what="the warning")
    cluster.wait_converged()
    for node in cluster.nodes:
        node.stop()
    for node in cluster.nodes:
        node.start()
    expect_equal(cluster.leader().call("DEL", *range(n_keys // 4)), n_keys // 4, "the deleted keys")
    wait_for(takes_write, what="a write to fit again", check=cluster.check_crashes)
    expect_same_content(cluster)


@test
def a_maxmemory_above_the_memory_refuses_strings_before_the_nodes_end() -> None:
    with small_cluster(3, OVERCOMMIT) as cluster:
        expect_refusals_before_the_end(cluster, strings)


@test
def a_maxmemory_above_the_memory_refuses_sorted_sets_before_the_node_ends() -> None:
    with small_cluster(1, OVERCOMMIT) as cluster:
        expect_refusals_before_the_end(cluster, sorted_sets)


@test
def a_maxmemory_above_a_ulimit_refuses_writes_before_the_node_ends() -> None:
    with small_cluster(1, OVERCOMMIT, ulimit=f"-d {200 * 1024}") as cluster:
        expect_refusals_before_the_end(cluster, strings)


@test
def overbooked_groups_together_stay_within_the_memory() -> None:
    with small_cluster(1, ["--maxmemory", "60mb"], regions=["eu"]) as cluster:
        for group in "ab":
            run("group", "add", group, "eu", "--addr", addr(cluster))
            run("prefix", "give", group + ":", group, "--addr", addr(cluster))
        node = cluster.nodes[0]
        n_keys = [fill(node, lambda n, group=group: ("SETRANGE", f"{group}:{n}", 300000, "x")) for group in "abz"]
        expect(n_keys[0] * 300000 > 55 * MIB and n_keys[1] * 300000 > 20 * MIB, "the groups hold %r keys", n_keys)
        expect_equal(node.call("DBSIZE"), sum(n_keys), "the keys")


@test
def an_overcommitted_cache_takes_snapshots_while_its_keys_are_evicted() -> None:
    """The writes evict the whole data several times before a snapshot at this rate could end."""
    def write(seed: int) -> None:
        keys = random.Random(seed)
        with node.client(TIMEOUT_S) as client:
            while not done.is_set():
                replies = client.pipeline([("SET", keys.randrange(1 << 30), VALUE) for _ in range(50)])
                expect_equal(set(replies), {"OK"}, "the replies")

    def takes_snapshot() -> bool:
        with node.client(TIMEOUT_S) as client:
            return not isinstance(client.pipeline([("LOCKSTEP", "SNAPSHOT", "TAKE")])[0], RespError)

    done = threading.Event()
    with (small_cluster(1, [*OVERCOMMIT, "--maxmemory-policy", "allkeys-lru", "--snapshot-rate", "2mb"]) as cluster,
          concurrent.futures.ThreadPoolExecutor(2) as pool):
        node = cluster.nodes[0]
        loads = [pool.submit(write, seed) for seed in range(2)]
        try:
            wait_for(lambda: int(node.info("stats")["evicted_keys"]) > 0, timeout=TIMEOUT_S, what="a full cache",
                     check=node.check_alive)
            for _ in range(2):
                wait_for(takes_snapshot, timeout=TIMEOUT_S, what="a snapshot", check=node.check_alive)
        finally:
            done.set()
        for load in loads:
            load.result()


def expect_the_snapshot_to_give_way(command_of: Callable[[int], Command], changes_of: Callable[[int], list[Command]]) -> None:
    """One transaction changes all data in place, so the snapshot would need a copy of it."""
    with small_cluster(1, ["--snapshot-rate", "1mb", "--maxmemory", "80mb"]) as cluster, cluster.nodes[0].client(TIMEOUT_S) as client:
        node = cluster.nodes[0]
        n_keys = fill(node, command_of)
        client.call("DEL", *range(n_keys * 19 // 20, n_keys))
        changes = [change for key in range(n_keys * 19 // 20) for change in changes_of(key)]
        client.pipeline([("MULTI",), *changes])
        node.call("BGSAVE")
        wait_for(lambda: node.info("persistence")["rdb_bgsave_in_progress"] == "1", what="the snapshot")
        expect_equal(client.call("EXEC").count(0), len(changes), "the replies")
        wait_log(node, "faster than it could be written")


@test
def a_transaction_that_changes_all_strings_ends_a_snapshot_and_not_the_node() -> None:
    expect_the_snapshot_to_give_way(strings, lambda key: [("SETBIT", key, 0, 1)])


@test
def a_transaction_that_changes_all_hashes_ends_a_snapshot_and_not_the_node() -> None:
    def hashes(key: int) -> Command:
        return "HSET", key, *itertools.chain.from_iterable((field, VALUE[:200]) for field in range(2000))

    every_third = [word for field in range(0, 2000, 3) for word in (field, "x")]
    expect_the_snapshot_to_give_way(hashes, lambda key: [("HSET", key, *every_third)])
