"""Damaged files: nodes repair them under their own ids, wait for the only intact copy, or say what is lost."""

import glob
import json
import os
import re
import shutil
from pathlib import Path
from typing import Any

from cluster import HOST, Cluster, Node, RespError, free_ports, wait_for
from harness import expect, expect_equal, expect_refuses_start, expect_same_content, test
from shards import ShardedCluster
from test_backup import RestoredCluster, run, run_json
from test_cli import lockstep
from test_disk import check_values, data_files, find_bytes, flip_byte, small_disks, wait_repaired, write_values
from test_health import HealthCluster, page
from test_members import Joiner, add_node, member
from test_recover import REGIONS, folder_of, group, region
from test_snapshots import MIB, SMALL_SEGMENTS, snapshots, take

BLOCK = 4096
STOPPED = 70
# The scrubber pauses for 30 election timeouts.
EAGER_SCRUBBER = ["--election-timeout-ms", "100", "--heartbeat-ms", "20"]


def address(node: Node) -> str:
    return f"{HOST}:{node.port}"


def status(node: Node, *words: object, code: int) -> str:
    """What `lockstep status` prints, in one line."""
    return " ".join(run("status", "--addr", address(node), *words, code=code).split())


def wait_healthy(node: Node) -> dict[str, Any]:
    def healthy_report() -> str:
        done = lockstep("status", "--addr", address(node), "--json")
        return done.stdout if done.returncode == 0 else ""

    return json.loads(wait_for(healthy_report, what="status to exit with 0"))


def wait_warning(node: Node, code: str) -> dict[str, Any]:
    """The warning with this code, once `lockstep status` shows it."""

    def found() -> dict[str, Any] | None:
        warnings = json.loads(lockstep("status", "--addr", address(node), "--json").stdout or "{}").get("warnings", [])
        return next((warning for warning in warnings if warning["code"] == code), None)

    return wait_for(found, what=f"the warning {code} at {node}", check=node.check_alive)


def flip_value(node: Node, number: int, prefix: str = "value") -> None:
    """Damages the log entry of a key of write_values."""
    flip_byte(*find_bytes(node, f"{prefix}-{number:06}-".encode()))


def lose_end(node: Node, needle: bytes) -> None:
    """The disk forgets the block with these bytes, and all later ones."""
    path, offset = find_bytes(node, needle)
    begin = offset // BLOCK * BLOCK
    with open(path, "r+b") as file:
        end = len(file.read().rstrip(b"\0"))
        file.seek(begin)
        file.write(bytes(end - begin))


def contents(node: Node) -> dict[str, bytes]:
    """The log, the snapshots, and term and vote."""
    names = ("wal-", "damaged-", "snapshot-", "checkpoint-", "state")
    return {path: Path(path).read_bytes() for path in data_files(node) if os.path.basename(path).startswith(names)}


@test
def a_lost_last_block_waits_for_the_intact_node() -> None:
    """Two nodes acknowledge writes. One loses their block, and the other is away: the cluster waits, and names it."""
    with HealthCluster(3) as cluster:
        intact = cluster.leader()
        damaged, lagging = cluster.followers()
        lagging.stop()
        write_values(intact, 10)
        cluster.wait_converged()
        cluster.stop()
        lose_end(damaged, b"value-000009-")
        expect("start the node" in run("verify", damaged.dir, code=1).lower(), "verify gives no advice")
        for node in (damaged, lagging):
            cluster.start_node(node)
        for node in (damaged, lagging):
            title = wait_warning(node, "repair-waits")["title"]
            expect(re.fullmatch(rf"Start node {intact.id}: it may have the only intact copy of entr.* \d+\.", title), title)
            told = status(node, code=3)
            expect(title in told and f"node {damaged.id} repairs damaged files: waiting" in told, told)
            expect(not re.search(r"lockstep (member|recover)|Nothing is lost", told), told)
        expect_equal(damaged.info()["repair"], "waiting", "INFO")
        metrics = page(cluster.health_ports[damaged.id], "/metrics")[1].splitlines()
        for line in ("lockstep_damaged_files_total 1", 'lockstep_repair_state{group=""} 3',
                     'lockstep_recent_repairs{group=""} 1', 'lockstep_warnings_by_code{code="repair-waits"} 1'):
            expect(line in metrics, "/metrics lacks %s", line)
        intact.start()
        wait_repaired(damaged)
        for node in cluster.nodes:
            check_values(node, 10)
        found = {node["id"]: node["damage"]["files"] for node in wait_healthy(intact)["nodes"]}
        expect_equal(found, {damaged.id: 1, intact.id: 0, lagging.id: 0}, "damaged files")
        expect(f"node {damaged.id} has found 1 damaged file" in status(intact, code=0), "the damage is not shown")


@test
def nodes_with_a_vote_floor_are_no_reserve() -> None:
    """Four of five voters run, but two of them repair their logs. So no other one may stop."""
    with Cluster(5) as cluster:
        intact = cluster.leader()
        followers = cluster.followers()
        damaged, lagging = followers[:2], followers[2:]
        for node in lagging:
            node.stop()
        write_values(intact, 10)
        cluster.wait_converged()
        cluster.stop()
        for node in damaged:
            flip_value(node, 5)
        for node in followers:
            node.start()
        wait_warning(lagging[0], "repair-waits")
        status(lagging[0], "--may-stop", lagging[0].id, code=3)
        intact.start()
        wait_for(lambda: lockstep("status", "--addr", address(intact), "--may-stop", lagging[0].id).returncode == 0,
                 what="the node to be dispensable")


@test
def one_bit_in_each_of_three_logs_is_repaired() -> None:
    """No log is whole, but each entry has an intact copy. Damage that repeats is blamed on the disk."""
    with Cluster(3) as cluster:
        write_values(cluster.leader(), 100)
        cluster.wait_converged()
        cluster.stop()
        for node in cluster.nodes:
            flip_value(node, 20 * node.id)
        cluster.start()
        for node in cluster.nodes:
            wait_repaired(node)
            check_values(node, 100)
        expect_same_content(cluster)
        again, other = cluster.nodes[:2]
        expect("disk-failing" not in [warning["code"] for warning in wait_healthy(other)["warnings"]], "after one repair")
        again.stop()
        flip_value(again, 90)
        wait_repaired(again.start())
        expect_equal(wait_warning(other, "disk-failing")["node"], again.id, "the node with the bad disk")
        wait_healthy(other)


@test
def members_find_each_other_behind_the_damage() -> None:
    """The intact part of each log names only a founder that was removed."""
    with Cluster(1) as cluster:
        founder = cluster.leader()
        write_values(founder, 20)
        for node_id in (2, 3, 4):
            add_node(cluster, Joiner(cluster, node_id, free_ports(2)))
        run("transfer", 2, "--addr", address(founder))
        member(cluster, "remove", 1)
        founder.stop()
        cluster.nodes.remove(founder)
        cluster.wait_converged()
        cluster.stop()
        for node in cluster.nodes:
            flip_value(node, 3 * node.id)
            node.start()
        for node in cluster.nodes:
            wait_repaired(node)
            check_values(node, 20)


def expect_recovers(node: Node, lost: str, count: int) -> None:
    """`lockstep recover` names the lost entries, and gets exactly `count` keys of write_values."""
    before = contents(node)
    expect(lost in run("verify", node.dir, code=1), "verify does not say %r", lost)
    told = run("recover", node.dir, "--to", node.dir + ".new", "--id", 1, "--nodes", f"1={address(node)}", code=1)
    expect(lost in told and "dry run" in told and "every acknowledged write" not in told, told)
    with RestoredCluster(1, node.dir, "--accept-data-loss", command="recover") as new:
        check_values(new.nodes[0], count)
        expect_equal(new.nodes[0].call("DBSIZE"), count, "keys")
    expect(contents(node) == before, "the tools have changed %s", node.dir)


@test
def an_entry_without_a_copy_is_named_and_recovered_up_to() -> None:
    """The cluster stays down. `recover` reads a directory before its node has begun the repair, and afterwards."""
    with Cluster(3) as cluster:
        leader = cluster.leader()
        write_values(leader, 60)
        last = cluster.wait_converged()
        cluster.stop()
        for node in cluster.nodes:
            flip_value(node, 40)
        dumped = run("dump", leader.dir, code=1)
        expect("value-000039-" in dumped and "value-000041-" not in dumped, "dump: %s", dumped[-1000:])
        first = int(re.search(r"entries (\d+) to \d+ are lost", run("verify", leader.dir, code=1))[1])
        expect(40 < first <= last - 19, "entry %d of %d", first, last)
        expect_recovers(leader, f"entries {first} to ", 40)
        for node in cluster.nodes:
            node.start()
        warning = wait_warning(leader, "entries-lost")
        expect_equal(warning["title"], f"No node has an intact copy of entry {first}.", "the title")
        expect("--accept-data-loss" in warning["steps"][0]["command"], "%r", warning)
        status(leader, code=3)
        expect_equal([node.status()["leader"] for node in cluster.nodes], [0, 0, 0], "leaders")
        cluster.stop()
        longest = cluster.node(warning["node"])
        expect(glob.glob(os.path.join(longest.files, "damaged-*")), "no file was set aside")
        expect_recovers(longest, f"entries {first} to ", 40)


def wait_healed(node: Node, found: int) -> None:
    def is_healed() -> bool:
        damage = node.status()["damage"]
        return damage["files"] >= found and damage["repair"] == "none"

    wait_for(is_healed, what=f"{node} to find and heal its damage", check=node.check_alive)


@test
def the_scrubber_finds_damage_and_running_nodes_heal() -> None:
    """All nodes have damage at once: a flipped bit, a deleted segment, a deleted snapshot. None of them restarts."""
    with Cluster(3, flags=SMALL_SEGMENTS + EAGER_SCRUBBER) as cluster:
        flipped, without_segment, without_snapshot = cluster.nodes
        write_values(flipped, 100)
        cluster.wait_converged()
        take(without_snapshot)
        flip_value(flipped, 50)
        os.unlink(find_bytes(without_segment, b"value-000050-")[0])
        os.unlink(snapshots(without_snapshot)[-1])
        for node in cluster.nodes:
            wait_healed(node, 1)
            passes = int(node.info()["scrubs"])
            wait_for(lambda node=node, passes=passes: int(node.info()["scrubs"]) > passes, what="another pass")
        for told in wait_healthy(flipped)["nodes"]:
            expect(told["damage"]["files"] == 1 and told["damage"]["scrub_age_s"] is not None, "%r", told)
        text = wait_for(lambda: (done := lockstep("status", "--addr", address(flipped))).returncode == 0 and done.stdout,
                        what="status to exit with 0")
        expect("oldest complete scrub: " in text, "the age of the scrub is not shown: %s", text)
        cluster.stop()
        run("verify", *(node.dir for node in cluster.nodes))
        cluster.start()
        for node in cluster.nodes:
            check_values(node, 100)
            expect_equal(node.status()["damage"]["files"], 0, "damage at the next start")


@test
def damage_in_many_segments_is_one_repair() -> None:
    with Cluster(1, flags=SMALL_SEGMENTS + EAGER_SCRUBBER) as cluster:
        node = cluster.leader()
        for i in range(80):
            node.call("SET", i, f"value-{i:06}-".encode() + os.urandom(MIB // 20))
        places = dict(find_bytes(node, b"value-%06d-" % i) for i in range(0, 80, 10))
        expect(len(places) >= 3, "the values are in %r", places)
        passes = int(node.info()["scrubs"])
        wait_for(lambda: int(node.info()["scrubs"]) > passes, what="the pause after a pass")
        for path, offset in places.items():
            flip_byte(path, offset)
        wait_for(lambda: not any(map(os.path.exists, places)), what="the damaged segments to go")
        expect_equal(node.status()["damage"]["recent_repairs"], 1, "repairs")
        expect_equal(node.restart().wait_up().call("DBSIZE"), 80, "keys")


@test
def a_shard_waits_for_its_intact_node() -> None:
    """Nodes of another shard name that node, too. If no copy is left, `shard recover` reads a damaged directory."""
    with ShardedCluster((1, 3)) as cluster:
        outside, shard = cluster.first.nodes[0], cluster.shards[1]
        keys = [cluster.key_in(shard, f"k{i}-") for i in range(20)]
        for i, key in enumerate(keys):
            outside.call("SET", key, f"value-{i:06}-")
        shard.wait_converged()
        shard.stop()
        for node in shard.nodes[:2]:
            flip_value(node, 10)
            node.start()
        title = wait_warning(outside, "repair-waits")["title"]
        expect(title.startswith(f"Start node 3.{shard.name}: it may have the only intact copy of entry "), title)
        expect("shard recover" not in status(outside, code=3), "the advice loses data")
        shard.nodes[2].start()
        for node in shard.nodes[:2]:
            wait_repaired(node)
        wait_healthy(outside)
        expect_equal([outside.call("GET", key) for key in keys], [b"value-%06d-" % i for i in range(20)], "values")

        shard.stop()
        for node in shard.nodes:
            flip_value(node, 15)
        new = shard.nodes[0].dir + ".new"
        told = run("shard", "recover", shard.name, "--from", shard.nodes[0].dir, "--to", new, "--id", 1, "--yes",
                   "--addr", address(outside))
        expect(re.search(r"entries \d+ to \d+ are lost", told) and "keep 15 keys" in told, told)


def write_regions(cluster: Cluster, names: tuple[str, ...]) -> None:
    """20 keys in each of these groups, which all nodes have stored afterwards."""
    for name in names:
        for i in range(20):
            cluster.nodes[0].call("SET", f"{name}:{i}", f"{name}-{i:06}-")
        wait_for(lambda name=name: len({group(node, name)["last"] for node in cluster.nodes}) == 1,
                 what=f"all nodes to store the writes of {name}")


@test
def groups_of_regions_repair_themselves() -> None:
    """Two groups of one node are damaged, and it is the only voter of one. Nobody runs `group repair`."""
    with Cluster(4, regions=("eu", "us", "us", "us")) as cluster:
        damaged, other = cluster.nodes[:2]
        write_regions(cluster, ("eu", "us"))
        damaged.stop()
        for name in ("eu", "us"):
            flip_value(damaged, 10, name)
        wait_repaired(damaged.start())
        wait_healthy(other)
        expect_equal(damaged.status()["damage"]["files"], 2, "damaged files")
        for name in ("eu", "us"):
            expect_equal([group(damaged, name)[field] for field in ("copy", "repair")], [1, "none"], name)
            expect_equal([damaged.call("GET", f"{name}:{i}") for i in range(20)],
                         [f"{name}-{i:06}-".encode() for i in range(20)], "values")
            expect_equal(damaged.call("SET", name + ":new", "value"), "OK", "a write")


@test
def a_lost_region_is_recovered_from_damaged_copies() -> None:
    """Its only intact copy is gone with it. `region recover` and `recover` keep the writes before the damage."""
    with Cluster(3, regions=REGIONS) as cluster:
        eu, us, asia = cluster.nodes
        write_regions(cluster, ("eu", "us"))
        cluster.stop()
        for node in (eu, asia):
            flip_value(node, 10, "us")
        told = run("recover", eu.dir, "--to", eu.dir + ".new", "--id", 1, "--nodes", f"1={address(eu)}/eu",
                   "--accept-data-loss")
        expect(re.search(r"^us: .*\nThe log is damaged: entries \d+ to \d+ are lost", told, re.MULTILINE), told)
        eu.start()
        asia.start()
        expect_equal(wait_warning(eu, "repair-waits")["node"], us.id, "the node that is waited for")
        region(cluster, "recover", "--yes")
        for name, count in (("eu", 20), ("us", 10)):
            values = [f"{name}-{i:06}-".encode() if i < count else None for i in range(20)]
            expect_equal([asia.call("GET", f"{name}:{i}") for i in range(20)], values, "values")


@test
def one_group_whose_repair_is_stuck_is_recovered_alone() -> None:
    """Its only voter crashes, and loses its log. Nobody can tell whether the learners have everything."""
    with Cluster(3, regions=REGIONS) as cluster:
        eu, us, asia = cluster.nodes
        write_regions(cluster, ("eu", "us"))
        cluster.wait_converged()
        us.kill()
        for path in glob.glob(os.path.join(folder_of(us, "us"), "wal-*")):
            os.unlink(path)
        asia.kill()
        us.start()
        wait_for(lambda: group(us, "us")["repair"] == "waiting", what="the voter to wait for the absent learner")
        expect(f"--without {asia.id}" in region(cluster, "recover", "--yes", "--wait", "1", code=1), "it is not awaited")
        asia.start()
        steps = wait_warning(eu, "entries-lost")["steps"]
        expect(steps[0]["command"].startswith("lockstep region recover --home us "), "%r", steps)
        told = region(cluster, "recover", "--home", "us", "--yes")
        expect("the home of us is us" in told, "the group is not recovered: %s", told)
        for name in ("eu", "us"):
            values = [f"{name}-{i:06}-".encode() for i in range(20)]
            expect_equal([us.call("GET", f"{name}:{i}") for i in range(20)], values, "values")
        wait_healthy(eu)


@test
def a_single_node_repairs_only_what_its_snapshot_covers() -> None:
    """Otherwise it refuses to start and changes nothing, and `recover` gets what precedes the damage."""
    with Cluster(1) as cluster:
        node = cluster.nodes[0]
        write_values(node, 30, "older")
        write_values(node, 30)
        take(node)
        write_values(node, 60)
        node.stop()
        flip_value(node, 10, "older")
        later = find_bytes(node, b"value-000050-")
        flip_byte(*later)
        before = contents(node)
        expect_refuses_start(node.start(), "wal-", "do not delete", "recover --accept-data-loss")
        expect_equal(node.process.wait(), STOPPED, "exit status")
        expect(contents(node) == before, "the refused start has changed files")
        expect("start the node" not in run("verify", node.dir, code=1).lower(), "verify expects a repair")
        expect_recovers(node, " are lost", 50)
        flip_byte(*later)
        expect("start the node" in run("verify", node.dir, code=1).lower(), "verify expects no repair")
        wait_repaired(node.start())
        check_values(node, 60)
        node.stop()
        run("verify", node.dir)


@test
def verify_checks_checkpoints_and_mirrors() -> None:
    """It finds what the next start mends."""
    with Cluster(3) as cluster:
        node = cluster.followers()[0]
        wait_for(lambda: os.path.exists(os.path.join(node.files, "mirror-nodes")), what="a mirror")
        node.stop()
        for name in ("checkpoint-a", "checkpoint-b", "mirror-nodes"):
            path = os.path.join(node.files, name)
            run("verify", node.dir, path)
            flip_byte(path, 20)
            for asked in (node.dir, path):
                damaged = [row["path"] for row in run_json("verify", asked, code=1)["files"] if row["result"] != "ok"]
                expect_equal(damaged, [path], "what is damaged")
            flip_byte(path, 20)


def segment_bytes(folder: str) -> int:
    return MIB * len(glob.glob(os.path.join(folder, "wal-*")))


@test
def spare_segments_give_way_to_the_snapshot_of_another_group() -> None:
    """One group keeps many segments for reuse. The other one's snapshot fits on the disk only without them."""
    flags = SMALL_SEGMENTS + ["--log-keep", "0", "--snapshot-log-size", "0", "--snapshot-age", "0", "--disk-reserve", "2mb"]
    cluster = Cluster(2, regions=("eu", "us"), flags=flags)
    node = cluster.nodes[0]
    with small_disks([node], 200), cluster, node.client() as client:

        def snapshot(name: str) -> bool:
            try:
                return bool(client.once("LOCKSTEP", "SNAPSHOT", "TAKE", "GROUP", name))
            except RespError:
                return False

        for i in range(200):
            client.call("SET", f"us:{i}", os.urandom(100000))
        for _ in range(400):
            client.call("SET", "eu:key", os.urandom(100000))
        eu = folder_of(node, "eu")
        first = sorted(glob.glob(os.path.join(eu, "wal-*")))[30]
        wait_for(lambda: snapshot("eu") and not os.path.exists(first), what="the log of eu to be dropped")
        expect(segment_bytes(eu) >= 30 * MIB, "eu keeps only %d bytes of segments", segment_bytes(eu))
        Path(node.dir, "ballast").write_bytes(bytes(shutil.disk_usage(node.dir).free - 12 * MIB))
        wait_for(lambda: snapshot("us"), what="a snapshot of us")
        size = max(os.path.getsize(path) for path in glob.glob(os.path.join(folder_of(node, "us"), "snapshot-*")))
        expect(size > 19 * MIB, "the snapshot has only %d bytes", size)
        expect_equal([client.call("SET", name + ":after", "x") for name in ("eu", "us")], ["OK", "OK"], "writes")
