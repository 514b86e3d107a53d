"""The largest entries meet at small, full nodes, which keep the copies that don't fit in files. The limits are real, so
the system ends a node that passes its own."""

import collections
import concurrent.futures
import contextlib
import json
import os
import socket
import subprocess
import tempfile
from collections.abc import Callable, Iterator
from pathlib import Path

import privileges
from cgroups import memory_cgroups
from cluster import HOST, Cluster, Node, keeps_data_in_memory, wait_for
from harness import Skip, expect, expect_equal, expect_same_content, test
from test_memory import MIB
from test_memory_account import TIMEOUT_S, VALUE_BYTES, Command, account, limited, need_real_sizes
from test_memory_bursts import burst
from test_memory_traffic import (FLAGS, GROUPS, SET_OFTEN, await_catching_up, expect_only_small_writes, filled,
                                 full_small_shard)
from test_spares import wait_log

LARGEST = b"v" * VALUE_BYTES
SET_GIVEN = "for i = 1, ARGV[1] do redis.call('SET', KEYS[1], ARGV[2]) end"


def need_swap() -> None:
    need_real_sizes()
    if keeps_data_in_memory():
        raise Skip("the tests' data is in memory: set LOCKSTEP_TEST_DIR to a disk")


@contextlib.contextmanager
def full_nodes(mib: list[int], groups: str, leaders: list[int] | None = None) -> Iterator[list[Node]]:
    need_swap()
    with memory_cgroups(mib) as wrapper:
        cluster = limited(Cluster(len(mib), regions=["eu"], flags=FLAGS), wrapper)
        with filled(cluster, min(mib), groups, leaders) as nodes:
            yield nodes


@contextlib.contextmanager
def follower_on_own_disk(mib: int, groups: str) -> Iterator[tuple[Node, Node, str]]:
    """Gives the leader, the small follower, and the mount point of its file system of 2 GiB."""
    need_real_sizes()
    privileges.require(privileges.FREEZE)
    with tempfile.TemporaryDirectory() as mount, contextlib.ExitStack() as stack:
        subprocess.run(["sh", "-ec", privileges.MOUNT_IMAGE, mount], check=True)
        stack.callback(subprocess.run, ["umount", mount], check=True)
        cluster = limited(Cluster(3, regions=["eu"], flags=FLAGS), stack.enter_context(memory_cgroups([2048, 2048, mib])))
        cluster.nodes[2].dir = mount + "/node-3"
        leader, _, small = stack.enter_context(filled(cluster, mib, groups))
        yield leader, small, mount


def at_each_leader(nodes: list[Node], groups: str, n: int, command: Callable[[str], Command]) -> collections.Counter[str]:
    with concurrent.futures.ThreadPoolExecutor(len(nodes)) as pool:
        return sum(pool.map(lambda node, group: burst(node, group, n, command), nodes, groups), collections.Counter())


def warnings(node: Node) -> dict[str, str]:
    """Returns their titles by their codes."""
    return {warning["code"]: warning["title"] for warning in json.loads(node.call("LOCKSTEP", "WARNINGS"))}


def expect_swapped(node: Node) -> None:
    expect(account(node, "swaps") > 0, "%r has swapped nothing", node)
    wait_for(lambda: account(node, "swapped") == 0, timeout=60, what=f"{node} to free its files")


def set_largest_at_each_leader(nodes: list[Node], rounds: int) -> None:
    for _ in range(rounds):
        expect_equal(at_each_leader(nodes, "zab", 1, lambda key: ("SET", key, LARGEST)), {"OK": 3}, "the replies")
    for node in nodes:
        expect_swapped(node)


@test
def several_leaders_take_the_largest_writes_at_once() -> None:
    with full_nodes([248] * 3, "zab", leaders=[1, 2, 3]) as nodes:
        set_largest_at_each_leader(nodes, 3)


@test
def several_leaders_take_the_largest_writes_under_a_ulimit() -> None:
    need_real_sizes()
    cluster = limited(Cluster(3, regions=["eu"], flags=FLAGS), f"ulimit -d {320 * 1024}; exec")
    with filled(cluster, 320, "zab", leaders=[1, 2, 3]) as nodes, contextlib.ExitStack() as stack:
        for node in nodes:  # beside these clients an entry is swapped even if it meets no other
            node.call("CONFIG", "SET", "maxmemory-clients", "200mb")
            while account(node, "limit") - account(node, "used") > 4 * VALUE_BYTES:
                stack.enter_context(node.client()).pipeline([("MULTI",), ("SET", "queued", LARGEST[:4 * MIB])])
        set_largest_at_each_leader(nodes, 1)  # the holes that it leaves may lower a group's share below the value


@test
def a_small_follower_collects_the_long_effects_of_many_groups() -> None:
    with full_nodes([2048, 2048, 256], GROUPS) as (leader, _, small):
        for is_up in True, False:
            replies = burst(leader, GROUPS, 1, lambda key: ("EVAL", SET_OFTEN, 1, key, 200))
            expect_equal(replies, {"None": len(GROUPS)}, "the replies")
            if not is_up:
                small.start().wait_up()
            await_catching_up(small, leader)
            expect_swapped(small)
            small.kill()


@test
def a_tiny_follower_takes_the_largest_write() -> None:
    with full_nodes([2048, 2048, 96], "z") as (leader, _, small):
        expect_equal(burst(leader, "z", 3, lambda _: ("SET", "large", LARGEST)), {"OK": 3}, "the replies")
        await_catching_up(small, leader)
        expect_swapped(small)


@test
def a_full_follower_whose_disk_hangs_passes_large_values_on() -> None:
    value = b"v" * (6 * MIB)
    with follower_on_own_disk(192, "zabc") as (leader, small, mount):
        subprocess.run(["fsfreeze", "--freeze", mount], check=True)
        try:
            with small.client(30) as client:
                expect_equal(client.call("SET", "large", value), "OK", "the reply")
                expect(client.call("GET", "large") == value, "the value differs")
        finally:
            subprocess.run(["fsfreeze", "--unfreeze", mount], check=True)
        await_catching_up(small, leader)


def fill_disk(mount: str, free_mib: int) -> None:
    stat = os.statvfs(mount)
    length = stat.f_bfree * stat.f_frsize - free_mib * MIB
    subprocess.run(["fallocate", "--length", str(length), mount + "/other"], check=True)


@test
def a_follower_that_returns_to_a_nearly_full_disk_waits_for_space() -> None:
    with follower_on_own_disk(96, "z") as (leader, small, mount):
        await_catching_up(small, leader)
        small.kill()
        expect_equal(burst(leader, "z", 2, lambda _: ("SET", "large", os.urandom(VALUE_BYTES))), {"OK": 2}, "the replies")
        fill_disk(mount, 56)
        small.start().wait_up()
        wait_log(small, "does not fit into memory, and this node can't swap it")
        wait_for(lambda: "entry-memory" in warnings(leader), what="the warning")
        os.remove(mount + "/other")
        await_catching_up(small, leader)


@test
def a_follower_that_returns_to_a_nearly_full_disk_does_not_join_long_effects() -> None:
    with follower_on_own_disk(96, "z") as (leader, small, mount):
        await_catching_up(small, leader)
        small.kill()
        leader.call("EVAL", SET_GIVEN, 1, "large", 450, os.urandom(100000))
        fill_disk(mount, 100)
        small.start().wait_up()
        wait_log(small, "does not fit into memory, and this node can't swap it")
        os.remove(mount + "/other")
        await_catching_up(small, leader)


def expect_snapshot_instead_of(write: Command, address_space_kib: int = 122000) -> None:
    """The follower misses the write, and returns under a limit that rules swapping out."""
    need_real_sizes()
    small_node = 'case " $* " in *"/node-3 "*) ulimit -d 92000; ulimit -v {};; esac; exec'
    cluster = limited(Cluster(3, regions=["eu"], flags=FLAGS), small_node.format(64 << 20))
    with filled(cluster, 90, "z") as (leader, _, small):
        await_catching_up(small, leader)
        small.kill()
        leader.call(*write)
        limited(cluster, small_node.format(address_space_kib))
        small.start().wait_up()
        wait_log(small, "this node can't swap it (ulimit -v")
        await_catching_up(small, leader)
        wait_log(small, "loading the snapshot")
        expect_same_content(cluster)


@test
def a_follower_that_can_no_longer_swap_gets_a_snapshot_instead_of_a_large_entry() -> None:
    expect_snapshot_instead_of(("SET", "large", os.urandom(VALUE_BYTES)))


@test
def a_follower_that_can_no_longer_swap_gets_a_snapshot_instead_of_long_effects() -> None:
    expect_snapshot_instead_of(("EVAL", SET_GIVEN, 1, "large", 400, os.urandom(100000)))


@test
def a_follower_drops_its_data_if_that_leaves_no_address_space_to_fetch_a_snapshot() -> None:
    expect_snapshot_instead_of(("EVAL", SET_GIVEN, 1, "large", 400, os.urandom(100000)), 111000)


@test
def a_follower_that_returns_smaller_stores_no_large_entry_before_its_data_is_back() -> None:
    need_real_sizes()
    with memory_cgroups([2048, 2048, 128]) as before, memory_cgroups([2048, 2048, 88], "smaller") as after:
        cluster = limited(Cluster(3, regions=["eu"], flags=FLAGS), before)
        with filled(cluster, 128, "z") as (leader, _, small):
            await_catching_up(small, leader)
            small.stop()
            leader.call("SET", "large", LARGEST[:15 * MIB])
            leader.call("DEL", "large")
            limited(cluster, f"ulimit -v {420 * 1024}; {after}")
            small.start().wait_up()
            await_catching_up(small, leader)
            wait_log(small, "this node can't swap it")


def expect_followers_make_room(no_evict: str) -> None:
    need_real_sizes()
    with memory_cgroups([128] * 3) as wrapper, contextlib.ExitStack() as stack:
        cluster = limited(Cluster(3, regions=["eu"], flags=FLAGS), f"ulimit -v {506 * 1024}; {wrapper}")
        leader, *followers = stack.enter_context(filled(cluster, 128, "z"))
        for follower in followers * 25:
            client = stack.enter_context(follower.client())
            with contextlib.suppress(ConnectionError):  # the last ones exceed what clients may have
                client.pipeline([("CLIENT", "NO-EVICT", no_evict), ("MULTI",), *[("SET", "queued", LARGEST[:100000])] * 10])
        expect_equal(burst(leader, "z", 1, lambda _: ("SET", "large", LARGEST[:12 * MIB])), {"OK": 1}, "the reply")
        expect(any(node.info("stats")["evicted_clients"] != "0" for node in followers), "no follower had to make room")
        expect_same_content(cluster)


@test
def followers_that_cannot_swap_disconnect_clients_to_make_room_for_an_entry() -> None:
    expect_followers_make_room("OFF")


@test
def clients_that_may_not_be_evicted_do_not_hold_up_a_commit() -> None:
    expect_followers_make_room("ON")


@test
def a_higher_limit_of_the_address_space_rules_swapping_out() -> None:
    need_real_sizes()
    wrapper = 'case " $* " in *"/node-3 "*) ulimit -d 92000; ulimit -v 122000;; esac; exec'
    with filled(limited(Cluster(3, regions=["eu"], flags=FLAGS), wrapper), 90, "z") as (leader, _, small):
        wait_log(small, "can't swap large entries (ulimit -v")
        expect_equal(burst(leader, "z", 1, lambda _: ("SET", "large", LARGEST)), {"TRYAGAIN": 1}, "the reply")
        wait_for(lambda: "for buffers" in warnings(leader).get("memory", ""), what="the warning")
        await_catching_up(small, leader)


@test
def a_follower_whose_disk_is_nearly_full_bounds_the_size_of_writes() -> None:
    with follower_on_own_disk(96, "z") as (leader, small, mount):
        fill_disk(mount, 200)
        wait_log(small, "can't swap large entries (its disk has too little free space)")
        wait_for(lambda: any(b"no-swap-at-node-3" in path.read_bytes() for path in Path(leader.files).glob("wal-*")),
                 what="node 3 to tell the others")
        wait_for(lambda: "TRYAGAIN" in burst(leader, "z", 1, lambda _: ("DEL", b"k" * (15 * MIB))), what="the bound")
        expect_only_small_writes(leader, "TRYAGAIN", lambda n: ("SET", "large", b"v" * n))
        os.remove(mount + "/other")
        wait_for(lambda: "OK" in burst(leader, "z", 1, lambda _: ("SET", "large", LARGEST)), what="the bound to go")
        await_catching_up(small, leader)


@test
def a_tiny_shard_takes_large_writes_across_shards() -> None:
    need_swap()
    with memory_cgroups([96]) as wrapper, full_small_shard(wrapper) as (coordinator, small, write):
        with contextlib.suppress(ConnectionError, EOFError):  # it may exceed maxmemory-clients while it is forwarded
            burst(small, "a", 1, lambda _: ("SET", write(0)[1], LARGEST))
        expect_equal(burst(coordinator, "abc", 1, lambda _: write(3 * MIB)), {"OK": 3}, "the replies")
        expect_equal(burst(coordinator, "a", 1, lambda _: write(VALUE_BYTES)), {"OK": 1}, "the reply")
        expect_equal(burst(coordinator, "a", 1, lambda _: write(1)), {"CROSSSLOT": 1}, "the reply without memory for a copy")
        expect_swapped(small)


@test
def clients_leave_a_node_alive_whatever_their_limit() -> None:
    """Each sends most of a large request, and then keeps still."""
    head = b"*3\r\n$3\r\nSET\r\n$1\r\nk\r\n$%d\r\n" % VALUE_BYTES
    with full_nodes([96], "z") as (node,), contextlib.ExitStack() as stack:
        node.call("CONFIG", "SET", "maxmemory-clients", "1gb")
        for _ in range(12):
            with contextlib.suppress(ConnectionError):
                stack.enter_context(socket.create_connection((HOST, node.port), TIMEOUT_S)).sendall(head + LARGEST[:8 * MIB])
        wait_for(lambda: node.info("stats")["evicted_clients"] != "0", what="clients to be closed", check=node.check_alive)
        expect_equal(node.call("SET", "small", 1), "OK", "the reply")
