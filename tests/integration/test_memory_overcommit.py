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

OVERCOMMIT = ["--maxmemory", "4gb"]
VALUE = os.urandom(20000)


@contextlib.contextmanager
def small_cluster(size: int, flags: Sequence[str], ulimit: str | None = None,
                  regions: Sequence[str] = (), mib: int = 128) -> Iterator[Cluster]:
    need_killing_limits()
    with memory_cgroups([mib] * size) as wrapper:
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
def copies_that_share_their_memory_count_in_full() -> None:
    """They don't share it after a snapshot is loaded."""
    def copy(n: int) -> Command:
        node.call("CONFIG", "SET", "maxmemory", 4096 * MIB + n)  # the node measures its memory anew
        return "COPY", "source", n

    with small_cluster(1, OVERCOMMIT) as cluster:
        node = cluster.nodes[0]
        node.call("HSET", "source", *itertools.chain.from_iterable((i, VALUE[:1000]) for i in range(2000)))
        n_copies = fill(node, copy)
        expect(n_copies < 64, "there are %d copies of 2 MB", n_copies)
        node.call("LOCKSTEP", "SNAPSHOT", "TAKE")
        node.stop()
        node.start()
        expect_equal(cluster.leader().call("DBSIZE"), n_copies + 1, "the keys")


@test
def a_busy_cache_spares_a_small_group() -> None:
    with small_cluster(1, [*OVERCOMMIT, "--maxmemory-policy", "allkeys-lru"], regions=["eu"]) as cluster:
        add_groups(cluster, "a")
        idle = [f"a:{n}" for n in range(500)]
        with cluster.nodes[0].client(TIMEOUT_S) as client:
            client.pipeline([("SET", key, VALUE) for key in idle])
            for batch in range(300):
                client.pipeline([("SET", f"{batch}.{n}", VALUE[:(4000, 20000)[batch // 50 % 2]]) for n in range(100)])
            expect_equal(client.call("EXISTS", *idle), len(idle), "the keys of the small group")


@test
def a_maxmemory_above_a_ulimit_refuses_writes_before_the_node_ends() -> None:
    with small_cluster(1, OVERCOMMIT, ulimit=f"-d {200 * 1024}") as cluster:
        expect_refusals_before_the_end(cluster, strings)


@test
def a_maxmemory_above_two_ulimits_follows_the_one_that_leaves_less() -> None:
    with small_cluster(1, OVERCOMMIT, ulimit="-d 200000; ulimit -v 230000") as cluster:
        expect_refusals_before_the_end(cluster, strings)


@test
def a_maxmemory_above_a_cgroup_also_follows_a_ulimit() -> None:
    need_killing_limits()
    with memory_cgroups([128]) as wrapper, limited(Cluster(1, flags=OVERCOMMIT), f"ulimit -d 140000; {wrapper}") as cluster:
        expect_refusals_before_the_end(cluster, strings)


def add_groups(cluster: Cluster, names: str) -> None:
    for group in names:
        run("group", "add", group, "eu", "--addr", addr(cluster))
        run("prefix", "give", group + ":", group, "--addr", addr(cluster))


@test
def one_of_several_groups_may_take_most_of_the_free_memory_at_once() -> None:
    with small_cluster(1, OVERCOMMIT, regions=["eu"], mib=256) as cluster:
        add_groups(cluster, "ab")
        expect_equal(cluster.nodes[0].call("SETRANGE", "a:x", 150 * MIB, "x"), 150 * MIB + 1, "the length")


@test
def a_large_write_gets_the_memory_of_a_value_that_was_just_deleted() -> None:
    """The value was in the same group, or in another one."""
    with small_cluster(1, OVERCOMMIT, regions=["eu"], mib=256) as cluster:
        add_groups(cluster, "ab")
        with cluster.nodes[0].client(TIMEOUT_S) as client:
            for n, group in enumerate("aabbaba"):
                expect_equal(client.once("SETRANGE", group + ":x", 140 * MIB, "x"), 140 * MIB + 1, f"length {n}")
                client.once("DEL", group + ":x")


@test
def a_large_write_gets_the_memory_that_the_transaction_before_it_has_used() -> None:
    with small_cluster(1, OVERCOMMIT, regions=["eu"], mib=256) as cluster:
        add_groups(cluster, "ab")
        with cluster.nodes[0].client(TIMEOUT_S) as client:
            for n in range(10):
                replies = client.pipeline([("MULTI",), ("SETRANGE", "a:x", 140 * MIB, "x"), ("DEL", "a:x"), ("EXEC",)])
                expect_equal(replies[-1], [140 * MIB + 1, 1], f"the reply of transaction {n}")
                expect_equal(client.once("SETRANGE", "b:x", 140 * MIB, "x"), 140 * MIB + 1, f"length {n}")
                client.once("DEL", "b:x")


@test
def a_large_write_gets_the_memory_of_a_deleted_value_that_a_snapshot_keeps() -> None:
    """The snapshot is of the same group, or of another one."""
    def is_saving() -> bool:
        return bool(node.info("persistence")["rdb_bgsave_in_progress"] == "1")

    with small_cluster(1, [*OVERCOMMIT, "--snapshot-rate", "1mb"], regions=["eu"], mib=256) as cluster:
        node = cluster.nodes[0]
        add_groups(cluster, "a")
        with node.client(TIMEOUT_S) as client:
            for key in ("new", "a:new"):
                client.once("SETRANGE", "old", 140 * MIB, "x")
                wait_for(lambda: client.pipeline([("BGSAVE",)]) and is_saving(), what="the snapshot")
                client.once("DEL", "old")
                expect_equal(client.once("SETRANGE", key, 140 * MIB, "x"), 140 * MIB + 1, "the length of " + key)
                client.once("DEL", key)


def add_numbers(node: Node, key: str, n: int) -> None:
    for _ in range(n // 50000):
        node.call("RPUSH", key, *random.Random(1).choices(range(100), k=50000))


@test
def working_memory_is_free_again_for_the_next_command() -> None:
    with small_cluster(1, ["--snapshot-log-size", "0"], regions=["eu"], mib=256) as cluster:
        add_groups(cluster, "ab")
        add_numbers(cluster.nodes[0], "a:list", 2500000)
        for n in range(6):
            expect_equal(cluster.nodes[0].call("SORT", "a:list", "LIMIT", 0, 1, "STORE", "a:first"), 1, f"reply {n}")


@test
def groups_that_replay_their_logs_take_turns_with_working_memory() -> None:
    """Each SORT needs many times the memory of its list."""
    def is_replayed(group: str) -> bool:
        with node.client(TIMEOUT_S) as client:
            return bool(client.pipeline([("LLEN", group + ":sorted")]) == [1000000])

    with small_cluster(1, ["--snapshot-log-size", "0"], regions=["eu"], mib=256) as cluster:
        node, groups = cluster.nodes[0], "abcde"
        add_groups(cluster, groups)
        for group in groups:
            add_numbers(node, group + ":list", 1000000)
            expect_equal(node.call("SORT", group + ":list", "STORE", group + ":sorted"), 1000000, "the length")
        node.kill()
        node.start()
        wait_for(lambda: all(map(is_replayed, groups)), timeout=TIMEOUT_S, what="the replay", check=node.check_alive)


@test
def overbooked_groups_together_stay_within_the_memory() -> None:
    with small_cluster(1, ["--maxmemory", "60mb"], regions=["eu"]) as cluster:
        add_groups(cluster, "ab")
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


def expect_the_snapshot_to_give_way(command_of: Callable[[int], Command],
                                    changes_of: Callable[[int], list[Command]]) -> None:
    """One transaction changes all data in place, so the snapshot would need a copy of it."""
    with (small_cluster(1, ["--snapshot-rate", "1mb", "--maxmemory", "80mb"]) as cluster,
          cluster.nodes[0].client(TIMEOUT_S) as client):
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


def expect_refill(first: list[Command], second: list[Command], has_snapshot: bool) -> None:
    """The first commands and the second each fill more than half of the memory."""
    with (small_cluster(1, ["--snapshot-rate", "1mb", "--snapshot-log-size", "0"], mib=512) as cluster,
          cluster.nodes[0].client(TIMEOUT_S) as client):
        for command in first:
            client.call(*command)
        if has_snapshot:
            client.call("BGSAVE")
            wait_for(lambda: cluster.nodes[0].info("persistence")["rdb_bgsave_in_progress"] == "1", what="the snapshot")
        client.call("DEL", "old")
        client.pipeline([("MULTI",), *second])
        expect_equal(len(client.call("EXEC")), len(second), "the replies")


@test
def a_long_write_gets_the_memory_of_a_snapshot_that_it_has_ended() -> None:
    expect_refill([("SETRANGE", "old", 270 * MIB, "x")], [("SETRANGE", "new", 270 * MIB, "x")], has_snapshot=True)


@test
def a_long_write_gets_the_memory_of_a_deleted_list() -> None:
    expect_refill([("RPUSH", "old", *[VALUE[:1000]] * 1000)] * 270, [strings(n) for n in range(940)], has_snapshot=False)
