"""With a maxmemory above the nodes' memory, groups whose leaders are on different nodes agree on who takes what is free.
The limits are real, so the system ends a node that passes its own."""

import concurrent.futures
import contextlib
import threading
from collections.abc import Callable, Iterator, Sequence
from typing import Any

from cluster import Cluster, Node, RespError, wait_for
from harness import expect, expect_equal, test
from test_backup import addr, run
from test_memory import MIB
from test_memory_account import TIMEOUT_S, Command, account
from test_memory_overcommit import OVERCOMMIT, small_cluster

REGIONS = ("eu", "us", "asia")
LARGE = 130 * MIB


@contextlib.contextmanager
def three_regions(flags: Sequence[str] = ()) -> Iterator[Cluster]:
    """Each node has room for one large value, and leads the group of its region."""
    with small_cluster(3, [*OVERCOMMIT, *flags], regions=REGIONS, mib=256) as cluster:
        for region in REGIONS[1:]:
            run("group", "add", region, region, "--addr", addr(cluster))
            run("prefix", "give", region + ":", region, "--addr", addr(cluster))
        for node, region in zip(cluster.nodes, REGIONS, strict=True):
            wait_for(lambda node=node, region=region: leads(node, region), what=f"{region} to lead its group")
            node.call("SET", region + ":small", 1)
        yield cluster


def leads(node: Node, region: str) -> bool:
    return any(group["home"] == region and group["role"] == "leader" for group in node.status()["groups"])


def at_once(cluster: Cluster, commands_of: Callable[[str], list[Command]]) -> dict[str, list[Any]]:
    """Sends each region's commands to its node at the same moment, and returns the replies."""
    def send(i: int) -> list[Any]:
        with cluster.nodes[i].client(TIMEOUT_S) as client:
            client.call("PING")
            start.wait()
            return list(client.pipeline(commands_of(REGIONS[i] + ":")))

    start = threading.Barrier(len(REGIONS))
    with concurrent.futures.ThreadPoolExecutor(len(REGIONS)) as pool:
        return dict(zip(REGIONS, pool.map(send, range(len(REGIONS))), strict=True))


def wait_keys(cluster: Cluster, n: int) -> None:
    for node in cluster.nodes:
        wait_for(lambda node=node: node.call("DBSIZE") == n, timeout=TIMEOUT_S, what=f"{n} keys", check=cluster.check_crashes)


def expect_one_winner(commands_of: Callable[[str], list[Command]], n_keys: int) -> None:
    """The commands make `n_keys` keys."""
    with three_regions() as cluster:
        for _ in range(3):
            replies = {region: last for region, (*_, last) in at_once(cluster, commands_of).items()}
            errors = [str(reply) for reply in replies.values() if isinstance(reply, RespError)]
            expect(len(errors) == 2 and all("memory" in error for error in errors), "the replies are %r", replies)
            wait_keys(cluster, len(REGIONS) + n_keys)
            cluster.nodes[0].call("DEL", *cluster.nodes[0].call("KEYS", "*:large*"))
            wait_for(lambda: all(account(node, "used") < LARGE // 2 for node in cluster.nodes), what="free memory")


@test
def one_of_three_large_writes_gets_the_free_memory() -> None:
    expect_one_winner(lambda prefix: [("SETRANGE", prefix + "large", LARGE, "x")], 1)


@test
def one_of_three_large_transactions_gets_the_free_memory() -> None:
    def transaction(prefix: str) -> list[Command]:
        return [("MULTI",), *(("SETRANGE", f"{prefix}large{n}", MIB, "x") for n in range(LARGE // MIB)), ("EXEC",)]

    expect_one_winner(transaction, LARGE // MIB)


@test
def a_script_that_waits_for_its_turn_is_executed_once_and_in_order() -> None:
    """Each script adds more than a third of the free memory, and all three fit only with the deletions after them."""
    script = "redis.call('SETRANGE', KEYS[1], ARGV[1], 'x') return redis.call('INCR', KEYS[2])"

    def commands(prefix: str) -> list[Command]:
        large, small = prefix + "large", prefix + "small"
        return [("INCR", small), ("EVAL", script, 2, large, small, 85 * MIB), ("INCR", small), ("DEL", large)]

    with three_regions() as cluster:
        replies = at_once(cluster, commands)
        expect([2, 3, 4, 1] in replies.values(), "the replies are %r", replies)
        for region, (before, result, after, n_deleted) in replies.items():
            expected = [2, 3, 0] if isinstance(result, RespError) else [2, 4, 1]
            expect_equal([before, after, n_deleted], expected, f"the replies around {result!r} in {region}")


@test
def pipelines_to_three_groups_together_stay_within_the_memory() -> None:
    with three_regions() as cluster:
        replies = at_once(cluster, lambda prefix: [("SETRANGE", f"{prefix}{n}", 6 * MIB, "x") for n in range(40)])
        n_taken = sum(not isinstance(reply, RespError) for of_region in replies.values() for reply in of_region)
        expect(30 <= n_taken <= 40, "%d writes of 6 MB were taken", n_taken)
        wait_keys(cluster, len(REGIONS) + n_taken)


@test
def a_large_write_does_not_wait_for_good_for_a_region_that_is_down() -> None:
    with three_regions() as cluster:
        cluster.nodes[2].kill()
        with cluster.nodes[1].client(TIMEOUT_S) as client:
            expect_equal(client.once("SETRANGE", "us:large", LARGE, "x"), LARGE + 1, "the length")


@test
def without_overcommit_no_group_takes_more_than_an_equal_part() -> None:
    with three_regions(["--maxmemory-overcommit", "no"]) as cluster:
        for size, n_taken in ((LARGE, 0), (30 * MIB, 3)):
            replies = at_once(cluster, lambda prefix, size=size: [("SETRANGE", prefix + "large", size, "x")])
            expect_equal(list(replies.values()).count([size + 1]), n_taken, f"the writes that were taken of {replies}")
