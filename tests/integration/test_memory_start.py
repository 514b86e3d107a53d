"""A small, full node that can't swap starts again, although a segment of its log would not fit beside its data. The
limit is real, so the system ends a node that passes it."""

import contextlib
from collections.abc import Iterator

from cgroups import memory_cgroups
from cluster import Cluster, Node, keeps_data_in_memory
from harness import Skip, expect_equal, expect_same_content, test
from test_disk import check_values, find_bytes, flip_byte, wait_repaired, write_values
from test_memory_account import account, limited, need_real_sizes
from test_memory_traffic import FLAGS
from test_snapshots import take
from test_spares import wait_log

LIMIT_MIB, SEGMENT_MIB = 128, 64
KEYS, LOGGED = 125, 10


@contextlib.contextmanager
def killed_full_node(size: int) -> Iterator[tuple[Cluster, Node]]:
    """Gives the last node. Its snapshot fills its memory, and the keys of write_values follow in its log."""
    need_real_sizes()
    if keeps_data_in_memory():
        raise Skip("the log's files would count as the node's memory: set LOCKSTEP_TEST_DIR to a disk")
    cluster = Cluster(size, flags=[*FLAGS, "--max-entry-size", f"{SEGMENT_MIB}mb"])
    no_swap = f'case " $* " in *"/node-{size} "*) ulimit -v {2 * LIMIT_MIB * 1024};; esac; '
    with memory_cgroups([2048] * (size - 1) + [LIMIT_MIB]) as wrapper, limited(cluster, no_swap + wrapper):
        leader, small = cluster.leader(), cluster.nodes[-1]
        wait_log(small, "can't swap large entries (ulimit -v")
        for key in range(KEYS):
            leader.call("SETRANGE", key, 500000, "x")
        cluster.wait_converged()
        take(small)
        write_values(leader, LOGGED)
        cluster.wait_converged()
        small.kill()
        yield cluster, small


def expect_all_data(node: Node) -> None:
    check_values(node, LOGGED)
    expect_equal((node.call("DBSIZE"), account(node, "swaps")), (KEYS + LOGGED, 0), "the keys, and the swapped blocks")


@test
def a_full_node_that_cannot_swap_opens_a_log_of_large_segments() -> None:
    with killed_full_node(1) as (_, node):
        node.start().wait_up()
        expect_all_data(node)


@test
def a_full_node_that_cannot_swap_repairs_a_log_of_large_segments() -> None:
    with killed_full_node(3) as (cluster, node):
        flip_byte(*find_bytes(node, b"value-000005-"))
        node.start().wait_up()
        wait_repaired(node)
        expect_all_data(node)
        expect_same_content(cluster)
