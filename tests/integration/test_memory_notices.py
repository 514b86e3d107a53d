"""With a maxmemory above the nodes' memory, groups whose leaders are on different nodes agree on who takes what is free.
The limits are real, so the system ends a node that passes its own."""

import concurrent.futures
import contextlib
import threading
from collections.abc import Callable, Iterator, Sequence
from typing import Any

from cgroups import memory_cgroups
from cluster import PATIENCE, Cluster, Node, RespError, wait_for
from harness import expect, expect_equal, test
from merge import REGIONS, Merged
from shards import ShardedCluster, key_in_slots
from test_backup import addr, run
from test_memory import MIB
from test_memory_account import TIMEOUT_S, Command, account, limited
from test_memory_outgrown import need_killing_limits
from test_memory_overcommit import OVERCOMMIT
from test_spares import wait_log

FLAGS = ["--election-timeout-ms", "3000", *OVERCOMMIT]
LARGE = 130 * MIB


@contextlib.contextmanager
def three_regions(flags: Sequence[str] = ()) -> Iterator[Merged]:
    """Each node has room for one large value, and leads the group of its region."""
    need_killing_limits()
    cluster = Merged(flags=[*FLAGS, *flags])
    with memory_cgroups([256] * len(REGIONS)) as wrapper, limited(cluster, wrapper):
        for region in REGIONS[1:]:
            cluster.run("group", "add", region, region)
            cluster.run("prefix", "give", region + ":", region)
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


def wait_applied(cluster: Cluster) -> None:
    """Waits until each node has applied all entries of all groups."""
    def is_applied() -> bool:
        of_groups = zip(*(node.status()["groups"] for node in cluster.nodes), strict=True)
        return all(min(copy["applied"] for copy in copies) == max(copy["last"] for copy in copies) for copies in of_groups)

    wait_for(is_applied, what="all nodes to apply all entries", check=lambda: [node.check_alive() for node in cluster.nodes])


def expect_one_winner(commands_of: Callable[[str], list[Command]]) -> None:
    with three_regions() as cluster:
        for _ in range(3):
            replies = {region: last for region, (*_, last) in at_once(cluster, commands_of).items()}
            errors = [str(reply) for reply in replies.values() if isinstance(reply, RespError)]
            expect(len(errors) == 2 and all("memory" in error for error in errors), "the replies are %r", replies)
            wait_applied(cluster)
            cluster.nodes[0].call("DEL", *cluster.nodes[0].call("KEYS", "*:large*"))
            wait_for(lambda: all(account(node, "used") < LARGE // 2 for node in cluster.nodes), what="free memory")


@test
def one_of_three_large_writes_gets_the_free_memory() -> None:
    expect_one_winner(lambda prefix: [("SETRANGE", prefix + "large", LARGE, "x")])


@test
def one_of_three_large_transactions_gets_the_free_memory() -> None:
    def transaction(prefix: str) -> list[Command]:
        return [("MULTI",), *(("SETRANGE", f"{prefix}large{n}", MIB, "x") for n in range(LARGE // MIB)), ("EXEC",)]

    expect_one_winner(transaction)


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
        wait_applied(cluster)


@test
def writes_in_the_queues_of_paused_groups_count_against_the_memory() -> None:
    def write(n: int, region: str) -> int:
        with cluster.nodes[n].client(TIMEOUT_S) as client:
            return int(client.pipeline([("SETRANGE", f"{region}:{i}", 60000, "x") for i in range(4000)]).count(60001))

    with three_regions() as cluster, concurrent.futures.ThreadPoolExecutor(len(REGIONS)) as pool:
        for node, region in zip(cluster.nodes[:2], REGIONS, strict=False):
            node.call("LOCKSTEP", "SNAPSHOT", "MARK", 2000, "GROUP", region)  # it proposes nothing for so many ms
        n_taken = sum(pool.map(write, range(len(REGIONS)), REGIONS))
        expect(180 * MIB < n_taken * 60000 < 240 * MIB, "%d writes of 60 KB were taken", n_taken)
        wait_applied(cluster)


@test
def a_large_write_does_not_wait_for_good_for_a_region_that_is_down() -> None:
    with three_regions() as cluster:
        cluster.nodes[2].kill()
        with cluster.nodes[1].client(TIMEOUT_S) as client:
            expect_equal(client.once("SETRANGE", "us:large", LARGE, "x"), LARGE + 1, "the length")


@test
def a_new_leader_asks_the_other_groups_before_it_takes_its_part() -> None:
    """Its node may lack their latest writes."""
    with three_regions() as cluster:
        _, us, asia = cluster.nodes
        us.kill()
        asia.call("SETRANGE", "asia:first", 10 * MIB, "x")
        wait_for(lambda: asia.group("asia")["applied"] == asia.group("asia")["last"], what="asia to apply its entries")
        before = asia.group("asia")["applied"]
        us.start()
        wait_for(lambda: leads(us, "us") and us.once("STRLEN", "asia:first") > 0, what="us to lead, and to hear asia")
        expect_equal(us.call("SETRANGE", "us:large", 40 * MIB, "x"), 40 * MIB + 1, "the length")
        expect(asia.group("asia")["applied"] > before, "asia has acknowledged nothing")


@test
def a_group_whose_log_stalls_during_its_turn_does_not_stop_the_others() -> None:
    def pause(node: Node, region: str, ms: int) -> None:
        node.call("LOCKSTEP", "SNAPSHOT", "MARK", ms, "GROUP", region)  # it proposes nothing for so long

    def write(node: Node, key: str, times: int = 1) -> list[Any]:
        with node.client(TIMEOUT_S) as client:
            return [client.pipeline([("SETRANGE", key, 85 * MIB, "x"), ("DEL", key)]) for _ in range(times)]

    def is_done_while_eu_stalls(future: concurrent.futures.Future[Any]) -> bool:
        pause(eu, "eu", 3000)
        return future.done()

    with concurrent.futures.ThreadPoolExecutor(2) as pool, three_regions() as cluster:
        eu, us, asia = cluster.nodes
        wait_applied(cluster)
        before = eu.group("eu")["applied"]
        pause(asia, "asia", 3000)
        stalled = pool.submit(write, eu, "eu:large")
        wait_for(lambda: eu.group("eu")["applied"] > before, what="the notice of eu")
        other = pool.submit(write, us, "us:large", 8)  # too many to wait for eu each time
        wait_for(lambda: is_done_while_eu_stalls(other), 2 * PATIENCE, what="the writes of us")
        expect_equal(other.result(), [[85 * MIB + 1, 1]] * 8, "the replies in us")
        expect(not stalled.done(), "eu has not stalled")
        pause(eu, "eu", 0)
        expect_equal(stalled.result(), [[85 * MIB + 1, 1]], "the replies in eu")


@test
def a_write_that_arrives_before_the_deletion_that_made_room_for_it_waits() -> None:
    with three_regions() as cluster:
        eu, us, asia = cluster.nodes
        eu.call("SETRANGE", "eu:large", LARGE, "x")
        wait_applied(cluster)
        cluster.cut("asia")
        eu.call("DEL", "eu:large")
        wait_for(lambda: account(us, "used") < LARGE // 2, what="free memory")
        us.call("SETRANGE", "us:large", LARGE, "x")
        eu.process.pause()  # only that node can send the deletion
        cluster.heal()
        wait_log(asia, "a write waits for memory")
        eu.process.resume()
        wait_applied(cluster)


@test
def without_overcommit_no_group_takes_more_than_an_equal_part() -> None:
    with three_regions(["--maxmemory-overcommit", "no"]) as cluster:
        for size, n_taken in ((LARGE, 0), (30 * MIB, 3)):
            replies = at_once(cluster, lambda prefix, size=size: [("SETRANGE", prefix + "large", size, "x")])
            expect_equal(list(replies.values()).count([size + 1]), n_taken, f"the writes that were taken of {replies}")


@test
def without_overcommit_both_sides_of_a_partition_together_stay_within_the_memory() -> None:
    with three_regions(["--maxmemory-overcommit", "no"]) as cluster:
        cluster.cut("us")
        for size in (30 * MIB, 4 * MIB):
            replies = at_once(cluster, lambda prefix, size=size: [("SETRANGE", f"{prefix}{size}:{n}", size, "x")
                                                                  for n in range(9)])
            expect(all(size + 1 in of_region for of_region in replies.values()), "the replies are %r", replies)
        cluster.heal()
        wait_applied(cluster)


@test
def a_large_value_is_merged_into_all_regions() -> None:
    """Each node holds it three times, and a merge copies it several times more."""
    with three_regions() as cluster:
        cluster.run("prefix", "merge", "m:")
        cluster.nodes[0].call("SETRANGE", "m:large", 50 * MIB, "x")
        cluster.wait_value(50 * MIB + 1, "STRLEN", "m:large")
        for node in cluster.nodes:
            wait_for(lambda node=node: account(node, "data") > 150 * MIB, what="three copies", check=node.check_alive)


@contextlib.contextmanager
def two_shards() -> Iterator[ShardedCluster]:
    need_killing_limits()
    cluster = ShardedCluster([3], regions=REGIONS, flags=FLAGS, starts=False)
    with memory_cgroups([256] * 3) as first, memory_cgroups([256] * 3, "second") as second, cluster:
        limited(cluster.first, first).start()
        shard = cluster.empty_shard(size=3)
        limited(shard, second).start()
        cluster.admit(shard)
        for region in REGIONS[1:]:
            run("group", "add", region, region, "--addr", addr(cluster.first))
        run("shard", "rebalance", "--addr", addr(cluster.first))
        yield cluster


@test
def requests_across_shards_take_more_than_an_equal_part_at_either_shard() -> None:
    size, script = 85 * MIB, "redis.call('SETRANGE', KEYS[1], ARGV[1], 'x') return redis.call('INCR', KEYS[2])"

    with two_shards() as cluster, cluster.nodes[0].client(TIMEOUT_S) as client:
        keys = [key_in_slots(slots) for slots in (range(4000), range(12000, 16384))]
        for large, counter in (keys, reversed(keys)):
            replies = client.pipeline([("MULTI",), ("SETRANGE", large, size, "x"), ("INCR", counter), ("EXEC",)])
            expect_equal(replies[-1], [size + 1, 1], "the transaction's reply")
            client.once("DEL", large)
            wait_for(lambda: all(account(node, "used") < size // 2 for node in cluster.nodes), what="free memory")
            expect_equal(client.once("EVAL", script, 2, large, counter, size), 2, "the script's reply")
            client.once("DEL", large, counter)
            wait_for(lambda: all(account(node, "used") < size // 2 for node in cluster.nodes), what="free memory")
