"""A restore into the same shards keeps their slots, and any restore warns of data that will not fit."""

import contextlib
import json
import os
import subprocess
from collections.abc import Iterator, Sequence

from cluster import CALM, Cluster, wait_for
from harness import expect, expect_equal, test
from places import Directory
from shards import Shard, ShardedCluster, parse_slots, sharded_test
from test_backup import LOCKSTEP, addr, finished, run, run_json
from test_continuity import wait_histories
from test_merge_shards import wait_values
from test_releases import each_stored
from test_shard_backup import give_without_opening, restored
from test_shard_regions import REGIONS, expect_values, fill, tool

ALONE = ("--id", "1", "--nodes", "1=127.0.0.1:1")


def slots_at(shard: Shard) -> dict[tuple[str, str], set[int]]:
    """By shard and group, as soon as all shards are up."""
    def rows() -> list[dict] | None:
        found = json.loads(shard.leader().once("LOCKSTEP", "SHARD", "STATUS"))["shards"]
        return found if all(row["state"] == "up" for row in found) else None

    return {(row["name"], group["name"] if group is not row else ""): parse_slots(group["ranges"])
            for row in wait_for(rows, what="all shards to be up") for group in row.get("groups", [row])}


@contextlib.contextmanager
def restored_with(slots: dict[tuple[str, str], set[int]], source: str, names: Sequence[str],
                  regions: Sequence[str] = ()) -> Iterator[list[Shard]]:
    with restored(source, [len(regions) or 1] * len(names), regions, names=names) as shards:
        wait_for(lambda: all(slots_at(shard) == slots for shard in shards), what="all shards to have the old slots")
        yield shards


def both_backups(cluster: ShardedCluster) -> list[str]:
    backup, repository = os.path.join(cluster.dir, "backup"), os.path.join(cluster.dir, "repository")
    wait_histories(cluster)
    tool(cluster, "backup", backup)
    tool(cluster, "autobackup", repository, "--once")
    return [backup, repository]


@sharded_test((1, 1, 1, 1), divide=False, flags=CALM)
def the_same_shards_keep_their_slots(cluster: ShardedCluster) -> None:
    """The old numbers have a gap, --nodes has another order, one shard has no slots, and a move is under way."""
    first, gone, second, third = cluster.shards
    cluster.remove_shard(gone)
    values = {b"k%d" % i: os.urandom(4000) for i in range(1000)}
    with first.leader().client() as client:
        client.write_all([("SET", *pair) for pair in values.items()])
    cluster.move("100-2999,9000", third)
    slots = slots_at(first)
    first.leader().call("CONFIG", "SET", "shard-move-rate", "4kb")
    cluster.move("10000-16383", second, wait=False)
    wait_for(lambda: any(move["bytes_sent"] > 0 for move in cluster.status()["moves"]), what="the move to begin")
    sources = both_backups(cluster)
    expect_equal(slots_at(first), slots, "the slots during the move")
    for source in sources:
        with restored_with(slots, source, ["first", third.name, second.name]) as shards:
            expect_values([shards[2].leader()], values)
    with restored(sources[0], [1, 1, 1], names=["first", second.name, "other"]) as shards:
        expect_equal(sorted(map(len, slots_at(shards[0]).values())), [5461, 5461, 5462], "the slots of other shards")


@test
def a_slot_that_is_given_and_not_opened_stays_with_its_target() -> None:
    with ShardedCluster((1, 1), flags=["--election-timeout-ms", 30000], divide=False) as cluster:
        give_without_opening(cluster)
        backup = os.path.join(cluster.dir, "backup")
        tool(cluster, "backup", backup)
        cluster.wait_idle()
        with restored_with(slots_at(cluster.first), backup, ["first", "s1"]) as shards:
            expect_equal(shards[0].leader().call("LLEN", "moving"), 3000, "the list that was moving")


@sharded_test((2, 2), regions=REGIONS, flags=CALM, divide=False)
def each_group_keeps_its_slots(cluster: ShardedCluster) -> None:
    """The first group's slots differ from those of the merge groups, which begin in the first shard."""
    node = cluster.first.nodes[0]
    cluster.move("0-999", cluster.shards[1])
    tool(cluster, "prefix", "merge", "cart:")
    plain, carts = fill(node, ["k"]), fill(node, ["cart:"])
    cluster.move("5000-7999", cluster.shards[1])
    wait_values(cluster.first.nodes, carts)
    slots = slots_at(cluster.first)
    expect(slots["s1", "eu"] != slots["s1", "eu+"], "the groups have the same slots")
    for source in both_backups(cluster):
        with restored_with(slots, source, ["first", "s1"], REGIONS) as shards:
            wait_values(shards[1].nodes, carts)
            wait_values(shards[1].nodes, plain)
            shards[0].nodes[0].call("MSET", *(word for key in carts for word in (key, "new")))
            wait_values(shards[1].nodes, dict.fromkeys(carts, b"new"))


@test
def backups_of_releases_keep_their_slots() -> None:
    for folder, _ in each_stored("shards"):
        lines = [line.split() for line in (folder / "backup" / "backup-groups").read_text().splitlines()[1:]]
        slots = {(name, ""): parse_slots(line[3].strip("+-")) for name, line in zip(("first", "blue"), lines, strict=True)}
        with restored_with(slots, folder / "backup", ["first", "blue"]):
            pass


@sharded_test((1, 1), flags=[*CALM, "--maxmemory", "3mb", "--database-limits", "0=3584kb"])
def a_restore_warns_of_a_shard_above_its_limits(cluster: ShardedCluster) -> None:
    with cluster.first.leader().client() as client:
        client.write_all([("SET", f"k{i}", os.urandom(4000)) for i in range(1000)])
    backup = os.path.join(cluster.dir, "backup")
    tool(cluster, "backup", backup)
    same = run_json("restore", backup, "--to", backup + "-same", "--id", 1, "--nodes", "1=127.0.0.1:1,1.s1=127.0.0.1:2")
    expect_equal(same["fit_warnings"], [], "warnings for the same shards")
    text = finished("restore", backup, "--to", backup + "-one", *ALONE).stderr
    expect("shard first will not fit" in text and "its database 0" in text and "3.5 MiB" in text, "%s", text)
    with restored(backup, [1]) as (shard,), shard.leader().client() as client:
        expect("OOM" in str(client.pipeline([("SET", "new", "v")])), "the warning was wrong")
        client.call(*text[text.index("CONFIG SET maxmemory"):].split()[:4])
        client.call("CONFIG", "SET", "database-limits", "0=8mb")
        wait_for(lambda: client.call("SET", "new", "v"), what="the advice to work")


@test
def a_rehearsal_warns_of_a_shard_above_its_limit() -> None:
    with Cluster(1) as cluster, Directory(cluster) as place:
        cluster.leader().call("SET", "k", os.urandom(2 << 20))
        expect("not fit" not in place.once("--rehearse-every", "10ms").stderr, "a warning without a limit")
        cluster.leader().call("CONFIG", "SET", "maxmemory", "1mb")
        done = place.once("--rehearse-every", "10ms")
        expect("shard first will not fit" in done.stderr, "%r", done)


@test
def a_restore_warns_of_a_host_that_is_too_small() -> None:
    with Cluster(1, flags=CALM) as cluster:
        with cluster.leader().client() as client:
            client.write_all([("SET", f"k{i}", os.urandom(50000)) for i in range(1300)])
        backup = os.path.join(cluster.dir, "backup")
        run("backup", backup, "--addr", addr(cluster))
        done = subprocess.run(["sh", "-c", 'ulimit -d 80000; exec "$@"', "sh", LOCKSTEP, "restore", backup, "--json",
                               "--to", backup + "-node", *ALONE], capture_output=True, text=True, check=True)
        expect("will not fit on this host" in json.loads(done.stdout)["fit_warnings"][0], "%r", done)
