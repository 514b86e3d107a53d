"""A node with several groups can start again, although each group goes through its own peak while it does. The limits
are real, so the system ends a node that passes its own."""

import contextlib
import os
from collections.abc import Iterator, Sequence
from pathlib import Path

from cgroups import memory_cgroups
from cluster import Cluster, Node, RespError, wait_for
from faults import ONLY_SNAPSHOTS, FaultyDisks
from harness import expect, expect_equal, test
from test_backup import addr, run
from test_memory import MIB
from test_memory_account import TIMEOUT_S, account, limited
from test_memory_outgrown import need_killing_limits
from test_memory_overcommit import OVERCOMMIT
from test_memory_traffic import applied, await_catching_up, place_leaders
from test_spares import wait_log

VALUE_BYTES = 60000


@contextlib.contextmanager
def with_groups(n_nodes: int, names: str, flags: Sequence[str]) -> Iterator[Cluster]:
    """The first group is `eu`. The others have prefixes of their names. The first node leads all."""
    need_killing_limits()
    cluster = Cluster(n_nodes, regions=["eu"], flags=list(flags))
    with memory_cgroups([256] * n_nodes) as wrapper, limited(cluster, wrapper):
        for group in names:
            run("group", "add", group, "eu", "--addr", addr(cluster))
            run("prefix", "give", group + ":", group, "--addr", addr(cluster))
        place_leaders(cluster, [1] * (len(names) + 1))
        yield cluster


@contextlib.contextmanager
def two_groups(flags: Sequence[str] = ()) -> Iterator[Node]:
    with with_groups(1, "ab", flags) as cluster:
        yield cluster.nodes[0]


def add_noise(node: Node, group: str, mib: int) -> None:
    """Adds data that takes as much in a snapshot."""
    for n in range(mib):
        node.call("SET", f"{group}:noise{n}", os.urandom(MIB))


def fill(node: Node, group: str, mib: int) -> list[str]:
    """Adds so much data to the group. Returns the keys."""
    keys: list[str] = []

    def is_filled() -> bool:
        more = [f"{group}:{len(keys) + i}" for i in range(30)]
        replies = client.pipeline([("SETRANGE", key, VALUE_BYTES, "x") for key in more])
        keys.extend(key for key, reply in zip(more, replies, strict=True) if not isinstance(reply, RespError))
        return len(keys) * VALUE_BYTES >= mib * MIB

    with node.client(TIMEOUT_S) as client:
        wait_for(is_filled, interval=0, what=f"{mib} MiB in group {group}")
    return keys


def newest_snapshot(node: Node, group: str) -> int:
    return max((index for index, *_ in node.call("LOCKSTEP", "SNAPSHOT", "LIST", "GROUP", group)), default=0)


def crash_without_later_snapshots(node: Node, folder: str, index: int) -> None:
    """Leaves the files as if the node had crashed before the group finished a snapshot after that index."""
    node.kill()
    for path in Path(node.dir, folder).glob("snapshot-*"):
        if int(path.name.split("-")[1], 16) > index:
            os.remove(path)


def expect_restart(node: Node, peak_index: int) -> None:
    """The snapshot of group `a` at that index leads through its peak, and `b` has grown since."""
    node.call("LOCKSTEP", "SNAPSHOT", "TAKE", "GROUP", "b")
    wait_for(lambda: newest_snapshot(node, "a") > peak_index, what="a snapshot after the peak")
    n_keys = node.call("DBSIZE")
    for keeps_snapshot in (True, False):
        crash_without_later_snapshots(node, "group-2", 1 << 63 if keeps_snapshot else peak_index)
        node.start()
        wait_for(lambda: node.once("DBSIZE") == n_keys, what="all keys", check=node.check_alive)


@test
def a_node_starts_again_after_one_group_has_taken_the_memory_that_another_freed() -> None:
    with two_groups([*OVERCOMMIT, "--snapshot-rate", "0"]) as node:
        keys = fill(node, "a", 200)
        peak_index, *_ = node.call("LOCKSTEP", "SNAPSHOT", "TAKE", "GROUP", "a")
        node.call("DEL", *keys[len(keys) // 3:])
        fill(node, "b", 130)
        expect_restart(node, peak_index)


@test
def a_node_starts_again_after_one_group_has_taken_the_memory_that_a_transaction_of_another_needed() -> None:
    with two_groups([*OVERCOMMIT, "--snapshot-rate", "0"]) as node, node.client(TIMEOUT_S) as client:
        before = newest_snapshot(node, "a")
        replies = client.pipeline([("MULTI",), ("SETRANGE", "a:large", 150 * MIB, "x"), ("DEL", "a:large"), ("EXEC",)])
        expect_equal(replies[-1], [150 * MIB + 1, 1], "the transaction's reply")
        fill(node, "b", 150)
        expect_restart(node, before)


@test
def the_snapshot_after_a_peak_ignores_the_rate() -> None:
    with two_groups([*OVERCOMMIT, "--snapshot-rate", "1kb"]) as node:
        before = newest_snapshot(node, "a")
        keys = fill(node, "a", 200)
        node.call("DEL", *keys[len(keys) // 3:])
        wait_for(lambda: newest_snapshot(node, "a") > before, what="a snapshot after the peak")


@test
def a_group_whose_size_swings_takes_only_one_snapshot_for_that() -> None:
    def swing() -> None:
        node.call("SETRANGE", "a:large", 130 * MIB, "x")
        node.call("DEL", "a:large")
        wait_for(lambda: account(node, "used") < 100 * MIB, what="free memory")

    with two_groups([*OVERCOMMIT, "--snapshot-rate", "0"]) as node:
        before = newest_snapshot(node, "a")
        fill(node, "a", 60)
        swing()
        wait_for(lambda: newest_snapshot(node, "a") > before, what="a snapshot after the peak")
        for _ in range(3):
            swing()
        node.call("SET", "a:last", 1)
        node.call("LOCKSTEP", "SNAPSHOT", "TAKE", "GROUP", "a")  # it follows any that is being written
        wait_for(lambda: node.log_text().count("bytes of data in") >= 2, what="the log of the snapshots")
        expect_equal(node.log_text().count("bytes of data in"), 2, "the number of snapshots")


@contextlib.contextmanager
def returning_follower(eu_mib: int) -> Iterator[tuple[Node, list[str]]]:
    """Gives the leader and the keys of its group `eu`, which a follower has in its snapshot. That follower is down until
    the end, and must then catch up."""
    with with_groups(3, "b", [*OVERCOMMIT, "--snapshot-rate", "0"]) as cluster:
        leader, _, follower = cluster.nodes
        keys = fill(leader, "eu", eu_mib)
        await_catching_up(follower, leader)
        follower.call("SAVE")
        follower.kill()
        yield leader, keys
        follower.start()
        wait_for(lambda: applied(follower) == applied(leader), what="the follower to catch up", check=follower.check_alive)


@test
def a_follower_that_was_down_loads_its_snapshot_before_another_group_takes_that_memory() -> None:
    with returning_follower(190) as (leader, keys):
        leader.call("DEL", *keys[len(keys) // 3:])
        fill(leader, "b", 120)


@test
def a_follower_that_was_down_passes_the_peak_of_one_group_before_another_takes_that_memory() -> None:
    with returning_follower(1) as (leader, _):
        leader.call("ZADD", "eu:z", *(word for i in range(20000) for word in (i * 7919 % 20000, i)))
        for weight in range(40):  # so that `eu` takes longer to catch up than `b`
            leader.call("ZUNIONSTORE", "eu:union", 2, "eu:z", "eu:z", "WEIGHTS", weight, 1)
        leader.call("SETRANGE", "eu:large", 150 * MIB, "x")
        leader.call("DEL", "eu:large")
        fill(leader, "b", 150)


@test
def a_snapshot_that_does_not_fit_yet_waits_for_a_group_without_a_majority() -> None:
    with with_groups(3, "b", [*OVERCOMMIT, "--snapshot-rate", "0"]) as cluster:
        first, *others = cluster.nodes
        keys = fill(first, "eu", 190)
        peak_index, *_ = first.call("LOCKSTEP", "SNAPSHOT", "TAKE", "GROUP", "eu")
        first.call("DEL", *keys[len(keys) // 3:])
        fill(first, "b", 120)
        first.call("LOCKSTEP", "SNAPSHOT", "TAKE", "GROUP", "b")
        n_keys = first.call("DBSIZE")
        crash_without_later_snapshots(first, "group-1", peak_index)
        for node in others:
            node.kill()
        first.start()
        wait_log(first, "b: the snapshot does not fit until group eu has caught up")
        for node in others:
            node.start()
        wait_for(lambda: first.once("DBSIZE") == n_keys, what="all keys", check=first.check_alive)


@test
def no_snapshot_is_taken_that_would_not_fit_beside_the_peak_of_another_group() -> None:
    with with_groups(1, "ab", [*OVERCOMMIT, "--snapshot-rate", "0"]) as cluster:
        node, disks = cluster.nodes[0], FaultyDisks(cluster)
        disks.restart(node)
        wait_for(lambda: node.once("MGET", "a:none") and node.once("MGET", "b:none"), what="all groups")
        add_noise(node, "a", 50)
        before, *_ = node.call("LOCKSTEP", "SNAPSHOT", "TAKE", "GROUP", "a")
        disks[node].set("WRITE_DELAY_US", 10_000)
        with node.client(TIMEOUT_S) as client:
            replies = client.pipeline([("MULTI",), ("SETRANGE", "a:large", 130 * MIB, "x"), ("DEL", "a:large"), ("EXEC",)])
            expect_equal(replies[-1], [130 * MIB + 1, 1], "the transaction's reply")
            client.call("SETRANGE", "b:large", 130 * MIB, "x")
            client.call("LOCKSTEP", "SNAPSHOT", "TAKE", "GROUP", "b")
        expect(newest_snapshot(node, "a") > before, "a start would replay the peak of a beside the snapshot of b")


@test
def a_large_snapshot_also_waits_after_the_urgent_one_has_failed_but_a_small_one_does_not() -> None:
    with with_groups(1, "ab", [*OVERCOMMIT, "--snapshot-rate", "0"]) as cluster:
        node, disks = cluster.nodes[0], FaultyDisks(cluster)
        disks.restart(node)
        wait_for(lambda: node.once("MGET", "a:none") and node.once("MGET", "b:none"), what="all groups")
        before = newest_snapshot(node, "a")
        disks[node].set("ONLY", ONLY_SNAPSHOTS)
        disks[node].set("FAIL", 1)
        node.call("DEL", *fill(node, "a", 150))
        wait_log(node, "a: no snapshot was taken")
        disks[node].heal()
        fill(node, "b", 130)
        with node.client(TIMEOUT_S) as client:
            client.call("LOCKSTEP", "SNAPSHOT", "TAKE", "GROUP", "eu")
            expect_equal(newest_snapshot(node, "a"), before, "the snapshot of a after that of eu")
            client.call("LOCKSTEP", "SNAPSHOT", "TAKE", "GROUP", "b")
        expect(newest_snapshot(node, "a") > before, "a start would replay the peak of a beside the snapshot of b")


@test
def a_leader_hands_over_while_its_replay_waits_for_another_group() -> None:
    with with_groups(3, "b", ["--snapshot-rate", "0"]) as cluster:
        leader, _, late = cluster.nodes
        disks = FaultyDisks(cluster)
        add_noise(leader, "eu", 40)
        await_catching_up(late, leader)
        late.call("SAVE")
        fill(leader, "b", 60)
        await_catching_up(late, leader)
        late.stop()
        disks[late].set("ONLY", ONLY_SNAPSHOTS)
        disks[late].set("READ_DELAY_US", 500_000)
        disks.start(late)
        wait_for(lambda: leader.once("LOCKSTEP", "TRANSFER", late.id, "GROUP", "b"), what="the transfer")
        wait_for(lambda: leader.once("SET", "b:after", 1), what="a write")
        expect_equal(late.info("persistence")["loading"], "1", "whether eu still loads")
        disks[late].heal()


@test
def small_peaks_cause_no_snapshot() -> None:
    with two_groups() as node:
        before = newest_snapshot(node, "a")
        fill(node, "b", 60)
        for _ in range(3):
            keys = fill(node, "a", 12)
            node.call("DEL", *keys)
            wait_for(lambda: account(node, "data") < 70 * MIB, what="free memory")
        expect_equal(newest_snapshot(node, "a"), before, "the newest snapshot")
