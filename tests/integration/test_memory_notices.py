"""With a maxmemory above the nodes' memory, groups whose leaders are on different nodes agree on who takes what is free.
The limits are real, so the system ends a node that passes its own."""

import concurrent.futures
import contextlib
import threading
from collections.abc import Callable, Iterator, Sequence
from typing import Any

from cluster import Cluster, RespError, wait_for
from harness import expect_equal, expect_same_content, test
from test_backup import addr, run
from test_memory import MIB
from test_memory_account import TIMEOUT_S, Command
from test_memory_overcommit import OVERCOMMIT, small_cluster

REGIONS = ("eu", "us", "asia")
LARGE = 120 * MIB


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


def leads(node: Any, region: str) -> bool:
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


def expect_one_winner(commands_of: Callable[[str], list[Command]]) -> None:
    with three_regions() as cluster:
        for _ in range(3):
            replies = {region: last for region, (*_, last) in at_once(cluster, commands_of).items()}
            winners = [region for region, reply in replies.items() if not isinstance(reply, RespError)]
            expect_equal(len(winners), 1, f"the writes that were taken of {replies}")
            expect_equal({"OOM" in str(replies[region]) for region in REGIONS if region not in winners}, {True}, "the errors")
            expect_same_content(cluster)
            expect_equal(cluster.nodes[0].call("DEL", winners[0] + ":large"), 1, "the deleted keys")
            expect_same_content(cluster)


@test
def one_of_three_large_writes_gets_the_free_memory() -> None:
    expect_one_winner(lambda prefix: [("SETRANGE", prefix + "large", LARGE, "x")])


@test
def one_of_three_large_transactions_gets_the_free_memory() -> None:
    expect_one_winner(lambda prefix: [("MULTI",), ("SETRANGE", prefix + "large", LARGE, "x"), ("INCR", prefix + "n"), ("EXEC",)])
