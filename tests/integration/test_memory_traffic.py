"""Large entries on their way between nodes, some of which are small and full. Their data directories are in memory, so
they can't swap. As in test_memory_account.py, nothing kills a node: it fails the test if its peak exceeds the limit."""

import contextlib
import itertools
from collections.abc import Callable, Iterator
from pathlib import Path

from cluster import Client, Cluster, Node, wait_for
from harness import expect, expect_equal, test
from pool import Pool
from shards import ShardedCluster
from test_backup import addr, run
from test_memory import MIB
from test_memory_account import CGROUP, TIMEOUT_S, Command, limited
from test_memory_bursts import burst, expect_peak_below, need_plain_peaks

FLAGS = ["--maxmemory-policy", "allkeys-lru", "--election-timeout-ms", "1500"]
GROUPS = "zabcdefg"
SET_LARGE = "return redis.call('SET', KEYS[1], string.rep('v', ARGV[1]))"
SET_OFTEN = "local v = string.rep('v', 100000) for i = 1, ARGV[1] do redis.call('SET', KEYS[1], v) end"


def fill(node: Node, prefixes: list[str]) -> None:
    numbers = itertools.count()
    with node.client(TIMEOUT_S) as client:
        while node.info("stats")["evicted_keys"] == "0":
            client.pipeline([("SETRANGE", f"{prefix}{next(numbers)}", 20000, "x") for prefix in prefixes * 20])


def place_leaders(cluster: Cluster, ids: list[int]) -> None:
    def are_placed() -> bool:
        groups = cluster.nodes[0].status()["groups"]
        moves = [(group, to) for group, to in zip(groups, ids, strict=True) if group["leader"] != to]
        for group, to in moves:
            with cluster.node(group["leader"] or to).client() as client:
                client.pipeline([("LOCKSTEP", "TRANSFER", to, "GROUP", group["name"])])
        return not moves

    wait_for(are_placed, timeout=TIMEOUT_S, what=f"the leaders {ids}")


@contextlib.contextmanager
def filled(cluster: Cluster, least_mib: int, groups: str, leaders: list[int] | None = None) -> Iterator[list[Node]]:
    """By default the first node leads. Each letter of `groups` is a prefix. The first stays with the first group."""
    with cluster:
        for group in groups[1:]:
            run("group", "add", group, "eu", "--addr", addr(cluster))
            run("prefix", "give", group + ":", group, "--addr", addr(cluster))
        first = cluster.nodes[0]
        place_leaders(cluster, leaders or [1] * len(groups))
        wait_for(lambda: int(first.info("memory")["maxmemory"]) < least_mib * MIB, what="the smallest node's bound")
        fill(first, [group + ":" for group in groups])
        yield cluster.nodes


def full_nodes(mib: list[int], groups: str,
               leaders: list[int] | None = None) -> contextlib.AbstractContextManager[list[Node]]:
    need_plain_peaks()
    sizes = "".join(f'*"/node-{i + 1} "*) bytes={size * MIB};; ' for i, size in enumerate(mib))
    wrapper = f'case " $* " in {sizes}esac; export bytes; ' + CGROUP.format("$bytes")
    return filled(limited(Cluster(len(mib), regions=["eu"], flags=FLAGS), wrapper), min(mib), groups, leaders)


def write_to_all(leader: Node, n: int, mib: int) -> None:
    value = b"v" * (mib * MIB)
    replies = burst(leader, GROUPS, n, lambda key: ("SET", key, value))
    expect(replies["OK"] >= len(GROUPS) and set(replies) <= {"OK", "OOM"}, "replies: %r", replies)


def applied(node: Node) -> list[int]:
    return [group["applied"] for group in node.status()["groups"]]


def await_catching_up(node: Node, leader: Node) -> None:
    wanted = applied(leader)
    wait_for(lambda: all(map(int.__ge__, applied(node), wanted)), timeout=TIMEOUT_S, what="the follower to catch up")


@test
def a_small_follower_takes_the_large_writes_of_many_groups() -> str:
    with full_nodes([2048, 2048, 256], GROUPS) as (leader, _, small):
        write_to_all(leader, 8, 4)
        await_catching_up(small, leader)
        return expect_peak_below(small, 256)


@test
def a_small_follower_catches_up_and_replays_large_writes_of_many_groups() -> str:
    with full_nodes([2048, 2048, 256], GROUPS) as (leader, _, small):
        peaks = []
        for writes in True, False:
            small.kill()
            if writes:
                write_to_all(leader, 6, 4)
            small.start().wait_up()
            await_catching_up(small, leader)
            peaks.append(expect_peak_below(small, 256))
        return ", ".join(peaks)


@test
def without_swap_the_writes_of_all_groups_fit_at_once() -> str:
    with full_nodes([256] * 3, "zabcde", [1] * 6) as nodes:  # they may spread before a follower catches up
        expect_only_small_writes(nodes[0], "TRYAGAIN", lambda n: ("SET", "large", b"v" * n))
        replies = burst(nodes[0], "zabcde", 1, lambda key: ("EVAL", SET_OFTEN, 1, key, 170))
        expect_equal(replies, {"OOM": 6}, "replies to scripts whose effects fill several entries")
        return ", ".join(expect_peak_below(node, 256) for node in nodes)


@test
def keys_can_be_deleted_while_a_voter_is_too_small_for_the_data() -> None:
    names = [f"{i:0100}" for i in range(12000)]
    with full_nodes([2048, 2048, 256], "z") as (leader, _, small):
        leader.call("CONFIG", "SET", "maxmemory-policy", "noeviction")
        Path(f"/proc/{small.process.pid}/root/sys/fs/cgroup/memory.max").write_text(f"{100 * MIB}\n")
        wait_for(lambda: int(leader.info("memory")["maxmemory"]) < 100 * MIB, what="the smaller limit")
        with leader.client(TIMEOUT_S) as client:
            wait_for(lambda: str(client.pipeline([("DEL", b"k" * (8 * MIB))])[0]).startswith("TRYAGAIN"),
                     what="the new bound")
            expect_equal(client.pipeline([("DEL", *names)]), [0], "the reply")


def expect_only_small_writes(node: Node, error: str, command: Callable[[int], Command]) -> None:
    for mib, code in (15, error), (1, "OK"):
        with node.client(TIMEOUT_S) as client:
            (reply,) = client.pipeline([command(mib * MIB)])
        expect_equal(str(reply).split()[0], code, f"the reply to {mib} MiB")


@test
def a_write_whose_copies_would_end_a_follower_is_refused() -> str:
    with full_nodes([2048, 2048, 96], "z") as (leader, _, small):
        expect_only_small_writes(leader, "TRYAGAIN", lambda n: ("SET", "large", b"v" * n))
        expect_only_small_writes(leader, "OOM", lambda n: ("EVAL", SET_LARGE, 1, "large", n))
        await_catching_up(small, leader)
        return expect_peak_below(small, 96)


@contextlib.contextmanager
def full_small_shard(wrapper: str) -> Iterator[tuple[Node, Node, Callable[[int], Command]]]:
    """Gives a node of another shard, the small node, and a write of both shards with a value of a given size."""
    with ShardedCluster([1], flags=FLAGS) as cluster:
        second = limited(cluster.empty_shard(), wrapper)
        second.start()
        run("shard", "add", second.name, addr(second), "--yes", "--addr", addr(cluster.first))
        cluster.move("8192-16383", second)
        here, there, small = cluster.key_in(cluster.first), cluster.key_in(second), second.nodes[0]
        fill(small, ["{" + there + "}"])
        yield cluster.first.nodes[0], small, lambda n: ("MSET", here, "1", there, b"v" * n)


@test
def a_write_across_shards_whose_copies_would_end_a_node_is_refused() -> str:
    need_plain_peaks()
    with full_small_shard(CGROUP.format(96 * MIB)) as (coordinator, small, write):
        expect_only_small_writes(coordinator, "OOM", write)
        return expect_peak_below(small, 96)


@test
def large_writes_across_shards_do_not_add_up_at_a_small_shard() -> str:
    need_plain_peaks()
    with full_small_shard(CGROUP.format(96 * MIB)) as (coordinator, small, write):
        expect_equal(burst(coordinator, "abcdefgh", 3, lambda _: write(2 * MIB)), {"OK": 24}, "replies")
        return expect_peak_below(small, 80)


@test
def a_node_of_a_pool_refuses_a_write_whose_copies_pass_its_part() -> None:
    need_plain_peaks()
    with Pool(0, 2, ["maxmemory-policy allkeys-lru"], election_timeout_ms=2000) as pool:
        limited(pool, CGROUP.format(2 * 96 * MIB))
        for host in 1, 2, 3:
            pool.start(host)
        pool.run("init", "--shards", 1)
        for key in range(42):
            pool.call("SETRANGE", key, MIB, "x")
        (leader,) = pool.counts("leaders")
        with Client(pool.ports[0], host=pool.address(leader), timeout=TIMEOUT_S) as client:
            replies = [client.pipeline([("SET", "large", b"v" * (mib * MIB))])[0] for mib in (15, 1)]
        expect_equal([str(reply).split()[0] for reply in replies], ["TRYAGAIN", "OK"], "the replies")
