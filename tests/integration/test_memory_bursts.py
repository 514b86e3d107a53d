"""Bursts of large writes at full caches on small nodes, with one group or many. As in test_memory_account.py, nothing
kills a node: it fails the test if its peak exceeds the limit."""

import collections
import concurrent.futures
import contextlib
import itertools
import re
from collections.abc import Callable, Iterator
from pathlib import Path

import privileges
from cluster import Cluster, Node, keeps_data_in_memory, wait_for
from harness import Skip, expect, expect_equal, test
from test_backup import addr, run
from test_memory import MIB, peak_bytes
from test_memory_account import CGROUP, TIMEOUT_S, Command, account, limited, need_real_sizes

KEY_BYTES = 85  # what maxmemory counts for one of the small keys
ADD_KEYS = "for i = 1000, 2999 do redis.call('SET', KEYS[1] .. i, ARGV[1]) end"


def need_plain_peaks() -> None:
    """A node's peak tells what it needed only if it has swapped nothing, as with a data directory in memory."""
    need_real_sizes()
    privileges.require(privileges.PRIVATE_MOUNT)
    if not keeps_data_in_memory():
        raise Skip("the tests' data is on a disk: set LOCKSTEP_TEST_DIR to a tmpfs")


@contextlib.contextmanager
def full_cache(mib: int, groups: str) -> Iterator[Node]:
    """Each letter of `groups` is a prefix. The first stays with the first group."""
    need_plain_peaks()
    flags = ["--maxmemory-policy", "allkeys-lru"]
    with limited(Cluster(1, regions=["eu"], flags=flags), CGROUP.format(mib * MIB)) as cluster:
        node, numbers = cluster.nodes[0], itertools.count()
        for group in groups[1:]:
            run("group", "add", group, "eu", "--addr", addr(cluster))
            run("prefix", "give", group + ":", group, "--addr", addr(cluster))
        with node.client(TIMEOUT_S) as client:
            while node.info("stats")["evicted_keys"] == "0":
                client.pipeline([("EVAL", ADD_KEYS, 1, f"{group}:{next(numbers)}.", "v" * 50) for group in groups])
        yield node


def burst(node: Node, groups: str, n: int, command: Callable[[str], Command]) -> collections.Counter[str]:
    """Sends `n` commands to each group, to all at once. Counts the first words of the replies."""
    def send(group: str) -> list[str]:
        with node.client(TIMEOUT_S) as client:
            return [str(reply).split()[0] for reply in client.pipeline([command(f"{group}:large{i}") for i in range(n)])]

    with concurrent.futures.ThreadPoolExecutor(len(groups)) as pool:
        return collections.Counter(itertools.chain(*pool.map(send, groups)))


def expect_peak_below(node: Node, mib: int) -> str:
    """The pages of the program's files don't count, since the system can drop them."""
    files = int(re.findall(r"RssFile:\s+(\d+)", Path(f"/proc/{node.process.pid}/status").read_text())[0]) * 1024
    peak = (peak_bytes(node) - files) // MIB
    expect(peak < mib, "the peak is %d MiB", peak)
    return f"peak {peak} MiB"


@test
def eight_groups_evict_for_bursts_within_a_small_cgroup() -> str:
    with full_cache(256, "zabcdefg") as node:
        expect_equal(burst(node, "zabcdefg", 24, lambda key: ("SETRANGE", key, 999999, "x")), {"1000000": 192}, "replies")
        return expect_peak_below(node, 256)


@test
def large_writes_of_all_groups_take_turns() -> str:
    value = b"v" * (10 * MIB)
    with full_cache(256, "zabcdefg") as node:
        replies = burst(node, "zabcdefg", 1, lambda key: ("SET", key, value))
        expect(replies["OK"] > 0 and set(replies) <= {"OK", "TRYAGAIN", "OOM"}, "replies: %r", replies)
        return expect_peak_below(node, 256)


@test
def a_write_whose_copies_would_end_the_node_is_refused() -> str:
    with full_cache(96, "z") as node:
        expect_equal(burst(node, "z", 1, lambda key: ("SET", key, b"v" * (12 * MIB))), {"TRYAGAIN": 1}, "replies")
        expect_equal(burst(node, "z", 1, lambda key: ("SET", key, b"v" * (2 * MIB))), {"OK": 1}, "replies")
        return expect_peak_below(node, 96)


@test
def a_group_keeps_what_it_has_evicted_for_a_waiting_write() -> None:
    with full_cache(256, "zabc") as node:
        before = node.call("DBSIZE")
        expect_equal(burst(node, "a", 1, lambda key: ("SETRANGE", key, 24 * MIB - 1, "x")), {str(24 * MIB): 1}, "replies")
        evicted = (before - node.call("DBSIZE")) * KEY_BYTES // MIB
        expect(evicted < 28, "%d MiB were evicted", evicted)


@test
def the_history_of_tiny_keys_takes_a_small_part_of_their_memory() -> str:
    need_real_sizes()
    with Cluster(1, flags=["--maxmemory-policy", "allkeys-lru"]) as cluster, cluster.nodes[0].client(TIMEOUT_S) as client:
        node = cluster.nodes[0]
        for first in range(0, 1100000, 2000):
            client.call("MSET", *(word for key in range(first, first + 2000) for word in (key, 1)))
        before = account(node, "used")
        client.call("CONFIG", "SET", "maxmemory-policy", "noeviction")
        client.call("SET", "key", 1)
        freed = wait_for(lambda: max(before - account(node, "used") - 2 * MIB, 0), what="the history to be freed") + 2 * MIB
        expect(freed < int(node.info("memory")["mem_logical"]) // 6, "it took %d bytes", freed)
        return f"{freed // MIB} MiB"
