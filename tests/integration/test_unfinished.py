"""States that are half finished show in `lockstep status`, and its advice ends them."""

import json
import re
import shlex
import shutil
import socket
from pathlib import Path

from cluster import HOST, Cluster, wait_for
from harness import expect, expect_equal, expect_error, test
from merge import Merged
from shards import ShardedCluster, sharded_test
from test_backup import run
from test_cli import PATIENT_MS, lockstep
from test_fake_cluster import LEADER, fake_cluster
from test_jobs import begin
from test_shard_backup import address
from test_shard_recover import recover


def status(*nodes, env=None):
    return lockstep("status", "--addr", ",".join(map(address, nodes)), "--timeout-ms", PATIENT_MS, env=env)


def warnings(node, env=None):
    done = lockstep("status", "--json", "--addr", address(node), "--timeout-ms", PATIENT_MS, env=env)
    return {(warning["code"], warning["node"]) for warning in json.loads(done.stdout or "{}").get("warnings", ())}


@test
def a_node_that_refuses_keys_fails_status():
    """Its region has no merge group, as after a cancelled `region add`."""
    with Merged("cart:", regions=("eu",)) as cluster:
        eu, us = cluster.nodes[0], cluster.join("us")
        wait_for(lambda: ("keys-refused", us.id) in warnings(eu), what="the warning")
        expect_error(us.client(), "CLUSTERDOWN", "INCR", "cart:1")
        expect("node 2 refuses the keys" in cluster.run("status", code=3), "status does not name the node")
        cluster.run("prefix", "merge", "cart:")
        expect_equal(us.call("INCR", "cart:1"), 1, "a write")
        wait_for(lambda: status(eu).returncode == 0 and ("keys-refused", us.id) not in warnings(eu), what="its end")


@test
def a_node_that_lacks_a_group_is_named_with_advice():
    with Cluster(3, regions=("eu",)) as cluster:
        expect_equal(cluster.followers()[0].call("LOCKSTEP", "STATUS", "HOLD"), "OK", "a hold, which stalls the job")
        begin(cluster, "group", "add", "carts", "eu").kill()
        wait_for(lambda: "repeat its lockstep group add" in status(*cluster.nodes).stdout, what="the advice")


@test
def a_node_that_replays_its_log_fails_status():
    with fake_cluster(({}, LEADER), ({}, {"loading": True})) as addr:
        expect("node 2 replays its log" in run("status", "--addr", addr, code=3), "status does not name the node")


@test
def a_node_that_could_not_rejoin_is_named_until_its_file_has_the_password():
    old, new = {"LOCKSTEP_PASSWORD": "old"}, {"LOCKSTEP_PASSWORD": "new"}
    with Cluster(3) as cluster:
        plain, flagged, node = cluster.nodes
        file = Path(cluster.dir, "conf")
        file.write_text(f"requirepass old\nspare {address(node)}:{node.peer_port}\n")
        Path(cluster.dir, "empty").touch()
        for one, conf in (node, file), (flagged, Path(cluster.dir, "empty")):
            one.argv = lambda flags=(), argv=one.argv, conf=conf: [argv()[0], conf, *argv(flags)[1:]]
        cluster.kill_all()
        plain.start(["--requirepass", "old"])
        flagged.start(["--requirepass", "old", "--spare", f"{address(flagged)}:{flagged.peer_port}"])
        node.start()
        wait_for(lambda: status(plain, env=old).returncode == 0 and not warnings(plain, old), what="a sound cluster")
        lockstep("cli", "--addr", address(plain), "CONFIG", "SET", "requirepass", "new", env=old)
        wait_for(lambda: warnings(plain, new) == {("cannot-rejoin", 2), ("cannot-rejoin", 3)}, what="the warnings")
        for advice in re.findall("^ +lockstep (.*)", status(plain, env=new).stdout, re.MULTILINE):
            expect_equal(lockstep(*shlex.split(advice), env=new).stdout, "OK\n", advice)
        wait_for(lambda: warnings(plain, new) == {("cannot-rejoin", 2)}, what="a warning of the node with the flag only")
        node.kill()
        shutil.rmtree(node.dir)
        node.start()
        wait_for(lambda: "has replaced node 3" in status(plain, env=new).stdout, what="the node to rejoin")


@sharded_test((3, 1))
def the_survivor_of_a_shard_knows_the_others(cluster):
    """It is the last one in --addr, and the other shard is down."""
    *lost, survivor = cluster.first.nodes
    wait_for(lambda: survivor.status()["snapshot"]["index"] > 0, what="a snapshot")
    for node in cluster.nodes:
        node.kill()
    for node in lost:
        shutil.rmtree(node.dir)
    wait_for(survivor.start().status)
    for node in lost:
        node.start(["--wait-for-init", "yes"])
    wait_for(lambda: "come back without its data" in status(survivor).stdout, what="the warning")
    text = status(*lost, survivor).stdout
    expect("1.s1" in text and "lockstep shard recover" in text and "lockstep recover" not in text, "%s", text)
    survivor.kill()
    said = run("recover", survivor.dir, "--to", survivor.dir + "-new", "--id", 1, "--nodes", f"1={HOST}:1", code=1)
    expect("LACKS: s1" in said and "lockstep shard recover first" in said, "%s", said)


@sharded_test((1, 1))
def a_restart_takes_no_further_snapshot_for_the_shards(cluster):
    node = cluster.first.nodes[0]
    index = wait_for(lambda: node.status()["snapshot"]["index"], what="a snapshot")
    node.restart().wait_up()
    cluster.move(0, cluster.shards[1])
    expect_equal(node.status()["snapshot"]["index"], index, "the snapshot")


@test
def a_shard_is_recovered_from_a_node_that_lacks_a_new_group():
    with ShardedCluster([1, 1], regions=("eu",)) as cluster:
        first, blue = cluster.first.nodes[0], cluster.shards[1]
        keys = [cluster.key_in(blue)]
        run("group", "add", "carts", "eu", "--addr", address(first))
        first.call("SET", keys[0], "kept")
        blue.kill_all()
        shutil.copytree(blue.nodes[0].dir, copy := blue.nodes[0].dir + "-copy")
        blue.nodes[0].start()
        cluster.wait_up()
        run("group", "add", "orders", "eu", "--addr", address(first))
        blue.kill_all()
        recover(cluster, blue, "--from", copy)
        wait_for(lambda: first.once("GET", keys[0]) == b"kept" and status(first).returncode == 0, what="the shard")


@sharded_test((1, 1))
def shard_confirm_asks_all_addresses(cluster):
    first, blue = cluster.first.nodes[0], cluster.shards[1].nodes[0]
    outside = cluster.new_shard().nodes[0]
    said = run("shard", "confirm", "--addr", f"{address(first)},{address(outside)}", "--wait", 3600, code=1)
    expect("does not wait" in said and "nothing to confirm" in said, "%s", said)
    first.kill()
    blue.restart()
    wait_for(lambda: blue.status()["shard_unconfirmed"])
    with Cluster(1) as other:
        run("shard", "confirm", "--addr", f"{address(other.nodes[0])},{address(blue)}")
    expect(not blue.status()["shard_unconfirmed"], "the shard is not confirmed")


@test
def a_user_without_readmode_reads_ledgers_linearizably():
    with Cluster(1, flags=["--read-mode", "stale"]) as cluster:
        node = cluster.nodes[0]
        node.call("LEDGER.OPEN", "books", "bank", "UNIT", "EUR")
        node.call("ACL", "SETUSER", "auditor", "on", ">secret", "~*", "+@all", "-readmode")
        before = node.status()["reads"]["stale"]
        done = lockstep("ledger", "accounts", "books", "--addr", address(node),
                        env={"LOCKSTEP_USER": "auditor", "LOCKSTEP_PASSWORD": "secret"})
        expect(done.returncode == 0 and "bank" in done.stdout, "%s", done)
        expect_equal(node.status()["reads"]["stale"], before, "stale reads")


@test
def init_has_the_option_that_its_timeout_names():
    with socket.create_server((HOST, 0)) as silent:
        addr = f"{HOST}:{silent.getsockname()[1]}"
        expect("50 ms (--timeout-ms)" in run("init", "--addr", addr, "--wait", 0, "--timeout-ms", 50, code=1), "init")
