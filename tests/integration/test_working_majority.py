"""A majority that can write serves, and keeps what was committed: older copies of files, deleted folders, nodes that are
stopped together, and what `lockstep status` says of it. The simulator's scenarios `lasting-*` cover pairs of faults."""

import contextlib
import os
import re
import shutil
import subprocess
from pathlib import Path

from cluster import HOST, Cluster, Node, Process, RespError, free_ports, lockstep_path, release_ports, wait_for
from faults import FaultyDisks
from harness import expect, expect_equal, expect_error, test
from test_backup import RestoredCluster, addr, run
from test_cli import lockstep
from test_damage import status, wait_healthy, wait_warning
from test_disk import check_values, wait_repaired, write_values
from test_health import HealthCluster, page
from test_members import Joiner, add_node
from test_recover import REGIONS, group, in_region
from test_snapshots import SMALL_SEGMENTS, take

CALM = ["--election-timeout-ms", "1000"]


@test
def a_leader_is_elected_although_a_vote_takes_longer_than_the_timeout() -> None:
    with Cluster(3) as cluster:
        disks = FaultyDisks(cluster)
        slow = cluster.followers()[0]
        disks.restart(slow)
        leader = cluster.wait_leader(everywhere=True)
        leader = leader if leader is not slow else cluster.followers()[0]
        disks[slow].set("WRITE_DELAY_US", 400000)
        leader.kill()
        expect_equal(cluster.wait_leader(other_than=leader).call("SET", "k", "v"), "OK", "a write")


def copy_of(node: Node) -> str:
    node.pause()
    copy = shutil.copytree(node.dir, node.dir + ".copy")
    node.resume()
    return copy


def lose_writes_unnoticed(cluster: Cluster) -> Node:
    """Returns the stopped node that has the only copy of 50 acknowledged writes."""
    leader = cluster.wait_leader(everywhere=True)
    reverted, absent = cluster.followers()
    absent.stop()
    copy = copy_of(reverted)
    write_values(leader, 50)
    reverted.kill()
    leader.stop()
    shutil.rmtree(reverted.dir)
    os.rename(copy, reverted.dir)
    reverted.start()
    absent.start()
    expect_equal(cluster.wait_leader().call("SET", "other", "history"), "OK", "a write")
    return leader


def expect_kept(cluster: Cluster, keeper: Node) -> None:
    other = cluster.leader()
    for _ in range(2):
        keeper.start()
        expect_equal(wait_warning(other, "log-conflict")["node"], keeper.id, "the node of the warning")
        wait_for(lambda: "writes that the cluster has lost" in status(other, code=3), what="status to name the conflict")
        expect_equal(keeper.stop(), 0, "the exit status")
    with RestoredCluster(1, keeper.dir, "--accept-data-loss", command="recover") as new:
        check_values(new.nodes[0], 50)
        expect_equal(new.nodes[0].call("EXISTS", "other"), 0, "the keys of the other history")


@test
def the_last_copy_of_committed_writes_is_kept_and_can_be_recovered() -> None:
    with Cluster(3, flags=CALM) as cluster:
        expect_kept(cluster, lose_writes_unnoticed(cluster))


@test
def no_snapshot_replaces_the_last_copy_of_committed_writes() -> None:
    with Cluster(3, flags=[*CALM, *SMALL_SEGMENTS, "--log-keep", "0"]) as cluster:
        keeper = lose_writes_unnoticed(cluster)
        with cluster.leader().client() as client:
            for _ in range(3):
                for n in range(40):
                    client.call("SET", "filler:%d" % n, os.urandom(50000))
                for node in cluster.live():
                    take(node)
        wait_for(lambda: all(int(node.info()["log_start"]) > 70 for node in cluster.live()), what="the compaction")
        others = cluster.live()
        for node in others:
            node.kill()
        for node in others:
            node.start()
        cluster.wait_leader()
        expect_kept(cluster, keeper)


@test
def a_term_that_was_elected_twice_does_not_hide_lost_writes() -> None:
    with Cluster(3, flags=[*CALM, *SMALL_SEGMENTS, "--log-keep", "0"]) as cluster:
        cluster.wait_leader(everywhere=True)
        keeper = cluster.followers()[0]
        copies = {node: copy_of(node) for node in cluster.nodes if node is not keeper}
        write_values(cluster.leader(), 5)
        cluster.leader().call("LOCKSTEP", "TRANSFER", keeper.id)
        wait_for(lambda: cluster.leader() is keeper, what="the transfer")
        write_values(keeper, 50)
        for _ in range(3):
            for n in range(40):
                keeper.call("SET", "filler", os.urandom(50000 + n))
            take(keeper)
        wait_for(lambda: int(keeper.info()["log_start"]) > 70, what="the compaction")
        keeper.stop()
        term = max(int(term) for term in re.findall(r" term=(\d+) ", keeper.log_text()))
        for node, copy in copies.items():
            node.kill()
            shutil.rmtree(node.dir)
            os.rename(copy, node.dir)
        for node in copies:
            node.start()
        while cluster.reign()[1] < term:
            cluster.leader().call("LOCKSTEP", "TRANSFER", cluster.followers()[0].id)
        with cluster.wait_leader().client() as client:
            for n in range(300):  # so that the next leader's first append may match the keeper's last entry
                client.call("SET", "other", n)
        cluster.leader().call("LOCKSTEP", "TRANSFER", cluster.followers()[0].id)
        cluster.reign()
        expect_kept(cluster, keeper)


def put_back_majority(cluster: Cluster, transfers: int) -> Node:
    """Copies the directories of a stopped cluster, writes, and puts two of them back. Returns the third node."""
    keeper, *others = cluster.nodes
    cluster.wait_leader(everywhere=True).call("SET", "base", 1)
    cluster.wait_converged()
    for node in cluster.nodes:
        node.pause()
    for node in cluster.nodes:
        node.kill()
        shutil.copytree(node.dir, node.dir + ".copy")
    for node in cluster.nodes:
        node.start()
    for _ in range(transfers):
        leader, term = cluster.reign()
        leader.call("LOCKSTEP", "TRANSFER", cluster.followers()[0].id)
        wait_for(lambda t=term: cluster.reign()[1] > t, what="the transfer")
    write_values(cluster.wait_leader(), 50)
    cluster.wait_converged()
    for node in others:
        node.kill()
    keeper.stop()
    for node in others:
        shutil.rmtree(node.dir)
        os.rename(node.dir + ".copy", node.dir)
        node.start()
    expect_equal(cluster.wait_leader().call("SET", "other", "history"), "OK", "a write")
    cluster.wait_converged()
    return keeper


@test
def cold_copies_that_elect_the_same_term_again_do_not_hide_lost_writes() -> None:
    with Cluster(3, flags=CALM) as cluster:
        expect_kept(cluster, put_back_majority(cluster, 0))


@test
def a_leader_that_the_last_copy_does_not_know_does_not_hide_lost_writes() -> None:
    with Cluster(3, flags=CALM) as cluster:
        keeper = put_back_majority(cluster, 0)
        ports = free_ports(2)
        added = Joiner(cluster, 4, ports)
        add_node(cluster, added)
        release_ports(ports)

        def leads() -> bool:
            with contextlib.suppress(RespError):
                cluster.wait_leader().call("LOCKSTEP", "TRANSFER", added.id)
            return cluster.wait_leader() is added
        wait_for(leads, what="the new node to lead")
        cluster.nodes.remove(added)  # the founders' flags list only founders
        keeper.start()
        cluster.nodes.append(added)
        wait_for(lambda: "lacks writes that were committed" in keeper.log_text(), what="the conflict")
        wait_for(lambda: "writes that the cluster has lost" in status(added, code=3), what="status to name the conflict")


@test
def the_majority_serves_although_the_last_copy_has_a_later_term() -> None:
    with Cluster(3, flags=CALM) as cluster:
        keeper = put_back_majority(cluster, 4)
        first, second = cluster.live()
        for node in (first, second):
            node.stop()
        for node in (keeper, first):
            node.start()
        wait_for(lambda: "so it gets no vote" in first.log_text(), what="the refusal of a vote")
        second.start()
        expect_equal(wait_warning(first, "log-conflict")["node"], keeper.id, "the node of the warning")
        keeper.stop()
        expect_equal(cluster.wait_leader().call("GET", "other"), b"history", "the majority's write")
        expect_kept(cluster, keeper)


def open_files(node: Node) -> list[str]:
    return [os.path.realpath(path) for path in Path(f"/proc/{node.process.pid}/fd").iterdir()]


def small_files(node: Node) -> set[str]:
    names = {"groups", "nodes", "uuid", "history", "state", "lock"}
    return {str(path.relative_to(node.dir)) for path in Path(node.dir).rglob("*") if path.name in names}


@test
def deleted_data_directories_are_written_anew() -> None:
    with Cluster(3, regions=("eu", "eu", "us"), flags=[*CALM, "--scrub-rate", "0"]) as cluster:
        write_values(cluster.nodes[0], 20)
        wait_for(lambda: all(node.knows_histories() for node in cluster.nodes), what="the histories")
        before = [small_files(node) for node in cluster.nodes]
        for node in cluster.nodes:
            node.pause()
            shutil.rmtree(node.dir)
            node.resume()
        for node, files in zip(cluster.nodes, before, strict=True):
            wait_for(lambda node=node: node.log_text().count("REPAIRED") >= 2, what=f"{node} to write both groups",
                     check=node.check_alive)
            wait_repaired(node)
            wait_for(lambda node=node, files=files: small_files(node) >= files, what=f"{node} to write {files}")
        cluster.kill_all()
        cluster.start()
        for node in cluster.nodes:
            check_values(node, 20)


@test
def an_old_segment_or_snapshot_that_is_deleted_is_noticed() -> None:
    with Cluster(1, flags=[*SMALL_SEGMENTS, "--scrub-rate", "0"]) as cluster:
        node = cluster.nodes[0]
        write_values(node, 20)
        for n in range(40):
            node.call("SET", "filler", os.urandom(50000 + n))
        for repairs, pattern in enumerate(("wal-*", "snap*"), 1):
            min(Path(node.files).glob(pattern)).unlink()
            wait_for(lambda n=repairs: node.log_text().count("REPAIRED") >= n, what=f"the repair of {pattern}")
        node.kill()
        cluster.start()
        check_values(node, 20)


@test
def no_write_goes_to_a_spare_segment_that_was_deleted() -> None:
    with Cluster(1, flags=[*SMALL_SEGMENTS, "--scrub-rate", "0"]) as cluster:
        node = cluster.nodes[0]
        for n in range(30):
            node.call("SET", "filler", os.urandom(50000 + n))
        wait_for(lambda: len(list(Path(node.files).glob("wal-*"))) > 2, what="a spare segment")
        max(Path(node.files).glob("wal-*")).unlink()
        wait_for(lambda: not any("wal-" in name and "(deleted)" in name for name in open_files(node)),
                 what="the node to close the file")
        for n in range(30):
            node.call("SET", "filler", os.urandom(50000 + n))
        write_values(node, 20)
        node.kill()
        node.start()
        cluster.wait_leader()
        check_values(node, 20)


@test
def a_node_whose_folder_was_replaced_stays_readable() -> None:
    with Cluster(1) as cluster:
        node, folder = cluster.nodes[0], cluster.nodes[0].files
        write_values(node, 20)
        files = small_files(node)
        node.pause()
        shutil.rmtree(folder)
        os.makedirs(os.path.join(folder, "of somebody else"))
        node.resume()
        wait_for(lambda: "permission denied" in node.log_text() and node.status()["damage"]["repair"] == "healing",
                 what="a repair that can't go on", check=node.check_alive)
        check_values(node, 20)
        status(node, code=3)
        shutil.rmtree(folder)
        wait_repaired(node)
        wait_for(lambda: small_files(node) >= files, what=f"{files} to be written")
        cluster.kill_all()
        cluster.start()
        check_values(node, 20)


def may_stop(cluster: Cluster, node: Node, *words: str) -> bool:
    return lockstep("status", "--addr", addr(cluster), "--may-stop", node.id, *words).returncode == 0


def wait_dispensable(cluster: Cluster) -> None:
    wait_for(lambda: all(may_stop(cluster, node) for node in cluster.nodes), what="each node to be dispensable")


@test
def shutdown_safe_at_all_nodes_keeps_a_majority() -> None:
    with Cluster(3, flags=CALM) as cluster:
        wait_dispensable(cluster)

        def stopped_together() -> list[Node]:
            clients = {node: node.client() for node in cluster.nodes}
            stopped = []
            for client in clients.values():
                client.send("SHUTDOWN", "SAFE")
            for node, client in clients.items():
                try:
                    expect("no majority" in str(client.read()), "a refusal")
                except (OSError, EOFError):
                    stopped.append(node)
                client.close()
            return stopped

        stopped = wait_for(stopped_together, what="a node to know that the others have caught up")
        expect_equal(len(stopped), 1, "nodes that have stopped")
        expect_equal(stopped[0].process.wait(), 0, "its exit status")


@test
def only_as_many_nodes_get_a_permit_as_the_majority_can_spare() -> None:
    with Cluster(5, flags=CALM) as cluster:
        wait_dispensable(cluster)  # asking alone takes no permit
        fifth, fourth, third = cluster.nodes[:1:-1]
        for node in (fifth, fourth, fifth):
            wait_for(lambda node=node: may_stop(cluster, node, "--permit"), what=f"a permit for {node}")
        expect(not may_stop(cluster, third) and not may_stop(cluster, third, "--permit"), "a third node is needed")
        expect_error(third.client(), "ERR", "SHUTDOWN", "SAFE")
        fifth.restart()
        wait_for(lambda: may_stop(cluster, third, "--permit"), what="a permit once a holder is back")
        expect("needs --may-stop" in run("status", "--addr", addr(cluster), "--permit", code=2), "the usage")


@test
def a_permit_that_is_not_used_expires() -> None:
    with Cluster(3, flags=CALM) as cluster:
        first, second, _ = cluster.nodes
        wait_for(lambda: may_stop(cluster, first, "--permit"), what="a permit")
        try:
            second.once("LOCKSTEP", "STATUS", "PERMIT")
            expect(False, "two nodes have a permit")
        except RespError as error:
            expect("another node has the permit" in str(error), "the refusal is %s", error)
        wait_for(lambda: may_stop(cluster, second, "--permit"), timeout=90, interval=1, what="the permit to expire")


@test
def status_fails_as_long_as_a_node_is_not_ready() -> None:
    with HealthCluster(3, flags=CALM) as cluster:
        leader = cluster.wait_leader(everywhere=True)
        port = cluster.health_ports[leader.id]
        wait_healthy(leader)
        followers = cluster.followers()
        for node in followers:
            node.pause()
        wait_for(lambda: page(port)[0] == 503, what="the node not to be ready")
        for node in followers:
            node.resume()

        def is_ready() -> bool:
            code = lockstep("status", "--addr", addr(cluster)).returncode
            ready = page(port)[0] == 200
            expect(ready or code == 3, "status exits with %d while /ready fails", code)
            return ready

        wait_for(is_ready, what="the node to be ready", interval=0.2)
        wait_healthy(leader)


@test
def a_copy_of_a_running_node_is_refused_and_named() -> None:
    with Cluster(3, flags=CALM) as cluster:
        leader = cluster.wait_leader(everywhere=True)
        original = cluster.followers()[0]
        wait_healthy(leader)
        argv = original.argv()
        for name, value in zip(("--dir", "--port", "--peer-port"), (copy_of(original), *free_ports(2)), strict=True):
            argv[argv.index(name) + 1] = value
        copy = Process(argv, original.log_path + ".copy")
        try:
            named = f"node {original.id} has a duplicate"
            wait_for(lambda: named in " ".join(lockstep("status", "--addr", addr(cluster)).stdout.split()), interval=0.2,
                     what="status to name the duplicate", check=lambda: expect(copy.alive(), copy.log_text()))
            expect("answers at its address" in copy.log_text(), "the copy's log says why it is refused")
            expect("closed by the peer" not in original.log_text().split("ready")[-1], "the original keeps its links")
        finally:
            copy.kill()
        wait_healthy(leader)


@test
def a_new_copy_is_filled_although_its_repair_was_cancelled() -> None:
    with Cluster(6, regions=REGIONS) as cluster:
        eu, node = cluster.nodes[0], in_region(cluster, "us")[1]
        at = f"{HOST}:{eu.port}"
        expect_equal(eu.call("SET", "us:key", "value"), "OK", "a write")
        with subprocess.Popen([lockstep_path(), "group", "repair", "us", str(node.id), "--addr", at],
                              stdout=subprocess.DEVNULL, stderr=subprocess.DEVNULL):
            wait_for(lambda: " stopped" in node.log_text(), what="the node to restart", interval=0.002)
            node.pause()
            lockstep("job", "cancel", 1, "--force", "--addr", at)
            node.resume()
        wait_for(lambda: group(node, "us")["copy"] == 2 and group(node, "us")["members"], what="the copy to be filled")
        expect_equal(node.call("GET", "us:key"), b"value", "a read at that node")
