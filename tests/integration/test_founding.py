"""A cluster exists once: `lockstep init`, empty nodes that yield to a running cluster, twins, and unconfirmed shards."""

import os
import shutil
import time

from cluster import PATIENCE, wait_for
from faults import FaultyDisks
from harness import expect, expect_equal, expect_error, test
from shards import sharded_test
from sites import Site, configure_founders, down, found, grow, replace, wait_met
from test_backup import run, run_json
from test_shard_backup import address
from test_shard_recover import recover
from test_snapshots import SMALL_SEGMENTS

WAITS = ("--wait-for-init", "yes")
EXIT_CONFIG = 78


def init(host, *words, code=0):
    return run("init", "--addr", host.address, *words, code=code)


def trouble(seed):
    """What `lockstep status` prints, without its line breaks."""
    return " ".join(run("status", "--addr", seed, code=3).split())


def wait_next_second(history):
    """Histories of the same second are equally old."""
    wait_for(lambda: time.time() >= int(history[:8], 16) + 1)


@test
def init_needs_every_founder_and_works_once():
    with Site(3) as site:
        first, second, third = hosts = site.nodes
        configure_founders(hosts, *WAITS)
        first.start(), second.start()
        first.wait_stage("incomplete")
        expect("no link to node 3" in init(first, "--wait", 0, code=1), "init without the third founder")
        expect_error(first.client(), "ERR", "LOCKSTEP", "INIT")
        third.start().wait_stage("ready")
        third.wipe().start().wait_stage("ready")  # nobody holds its first, empty disk against it
        expect("lockstep init" in trouble(first.address), "the advice of status")
        expect_error(first.client(), "CLUSTERDOWN", "SET", "k", "v")
        history = run_json("init", "--addr", second.address)["history"]
        expect_equal({host.history() for host in hosts}, {history}, "the histories")
        expect_equal(first.call("SET", "k", "v"), "OK", "a write")
        expect("exists already" in init(third, code=3) and "exists already" in init(third, "--if-new"), "a second init")
        wait_for(lambda: all(host.status()["role"] in ("leader", "follower") for host in hosts))
        expect("wait-for-init" not in run("status", "--addr", first.address), "advice that was followed")
        site.kill_all()
        wait_for(lambda: third.start().history() if not third.alive() else third.history())
        expect_equal(third.history(), history, "the history after a restart without a quorum")


@test
def with_wait_for_init_an_empty_majority_founds_nothing():
    """Whether the node with the data is down or up, and although an operator runs `lockstep init` again."""
    with Site(3) as site:
        *lost, last = hosts = site.nodes
        history = found(hosts, *WAITS)
        with down([last]):
            for host in lost:
                host.wipe().start()
            for host in lost:
                host.wait_stage("incomplete")
            expect("Nothing was changed" in init(lost[0], "--wait", 0, code=1), "init without the third founder")
        for host in lost:
            host.wait_stage("refused")
        init(lost[0], code=3)
        expect_equal([host.history() for host in hosts], [None, None, history], "the histories")


@test
def init_founds_every_region_and_a_single_node():
    """A group with one voter would lead at once."""
    with Site(3) as site:
        *regions, single = site.nodes
        configure_founders(regions, *WAITS, regions=["eu", "us"])
        single.configure(*WAITS)
        for host in site.nodes:
            host.start()
        for host in site.nodes:
            host.wait_stage("ready")
            expect_equal(host.status()["last"], 1, "the log of %r" % host)
        init(regions[1]), init(single)
        expect_equal(len({group["history"]["id"] for group in regions[0].status()["groups"]}), 2, "histories of groups")
        expect_equal([regions[0].call("SET", "us:k", 1), single.call("SET", "k", 1)], ["OK"] * 2, "writes")


@test
def the_only_founder_rejoins_the_cluster_that_has_grown_from_it():
    """Its member line names no other node. The second time, the cluster looks for another id at its address."""
    with Site(3) as site:
        first, *others = site.nodes
        history = found([first], spare=True)
        for host in others:
            grow(first, host, host.id)
        expect("wait-for-init yes" in run("status", "--addr", first.address), "the advice of status")
        for node_id in (4, 5):
            wait_met(site.nodes)
            first.wipe().start().wait_value("balance", b"100")
            expect_equal((first.status()["id"], first.history()), (node_id, history), "id and history")
            wait_for(lambda: first.status()["replacement"]["state"] == "done")


@test
def empty_founders_heed_members_that_were_added_later():
    with Site(4) as site:
        *founders, added = site.nodes
        found(founders, *WAITS)
        grow(founders[0], added, 4)
        wait_met(site.nodes)
        for host in founders:
            host.wipe()
        for host in founders:
            host.start()
        for host in founders:
            host.wait_stage("refused")
        expect("node 4" in init(founders[0], "--wait", 0, code=1), "init while the cluster runs")


@test
def replaced_founders_found_no_twin():
    """If the remaining founder is down meanwhile they do, and stop when it is back."""
    with Site(5) as site:
        first, *old = site.nodes[:3]
        history = found(site.nodes[:3])
        for host, new in zip(old, site.nodes[3:]):
            replace(host, new, first)
        for host in old:
            host.wipe().start()
        for host in old:
            host.wait_stage("refused")
            host.wipe()
        wait_next_second(history)
        with down([first]):
            for host in old:
                host.start()
            wait_for(lambda: old[0].once("SET", "balance", 5) and all(host.history() for host in old), what="a twin")
        for host in old:
            expect_equal(host.process.wait(), EXIT_CONFIG, "the exit code of a twin")
            expect("has founded a second cluster" in host.log_text(), "the reason")
        first.wait_value("balance", b"100")
        expect('"5"' in run("dump", old[0].dir), "the twin's data")
        expect_equal(old[0].start().process.wait(), EXIT_CONFIG, "the exit code of another start")
        first.halt()
        for host in old:
            os.remove(os.path.join(host.files, "twin"))
            host.start()
        old[0].wait_value("balance", b"5")


@test
def the_twin_of_a_single_founder_stops_but_no_other_cluster_does():
    """Another cluster of the same name, which is older, has the address of the twin's neighbour by mistake."""
    with Site(4) as site:
        first, second, third, neighbour = site.nodes
        history = found([first], spare=True)
        grow(first, second, 2), grow(first, third, 3)
        wait_met([first, second, third])
        wait_next_second(history)
        found([neighbour], spare=True)
        with down([second, third]):
            first.wipe().start()
            wait_for(lambda: first.once("SET", "balance", 5), what="a twin")
        expect_equal(first.process.wait(), EXIT_CONFIG, "the exit code of the twin")
        second.wait_value("balance", b"100")
        wait_for(lambda: (second if second.status()["role"] == "leader" else third).once(
            "LOCKSTEP", "MEMBER", "ADDRESS", 1, neighbour.full_address))
        neighbour.wait_log("refused: it belongs to another cluster")
        expect_equal(neighbour.call("INCR", "balance"), 101, "a write at the neighbour")
        expect(not os.path.exists(os.path.join(neighbour.files, "twin")), "the neighbour takes itself for a twin")


@test
def a_restore_forks_the_history():
    with Site(2) as site:
        old, new = site.nodes
        history = found([old], *WAITS)
        backup = os.path.join(site.dir, "backup")
        run("backup", backup, "--addr", old.address)
        run("restore", backup, "--to", new.dir, "--id", 1, "--nodes", "1=" + new.full_address)
        new.configure(*WAITS).start().wait_value("balance", b"100")
        expect(wait_for(new.history) != history, "the restored cluster has the old id")
        expect_equal(new.status()["history"]["parent"], history, "its parent")


@sharded_test((1, 2))
def a_restarted_shard_serves_only_once_it_is_confirmed(cluster):
    first, blue = cluster.first.nodes[0], cluster.shards[1]
    key = cluster.key_in(blue)
    first.call("SET", key, 100)
    first.kill()
    blue.nodes[0].restart()
    wait_for(lambda: blue.nodes[0].once("GET", key) == b"100", what="the node that ran to confirm the other")
    blue.kill_all()
    for node in blue.nodes:
        node.start()
    for node in blue.nodes:
        wait_for(lambda node=node: node.status()["shard_unconfirmed"])
        expect_error(node.client(), "CLUSTERDOWN", "INCR", key)
    expect("lockstep shard confirm" in trouble(address(node)), "the advice")
    run("shard", "confirm", "--addr", address(blue.nodes[0]))
    wait_for(lambda: blue.nodes[1].once("GET", key) == b"100", what="the confirmation to spread")
    run("shard", "confirm", "--addr", address(blue.nodes[1]), code=1)


@sharded_test((1, 1))
def the_old_node_of_a_recovered_shard_acknowledges_nothing(cluster):
    first, blue = cluster.first.nodes[0], cluster.shards[1]
    old, key = blue.nodes[0], cluster.key_in(blue)
    first.call("SET", key, 100)
    old.kill()
    recover(cluster, blue, "--from", old.dir)
    wait_for(lambda: first.once("SET", key, 0))
    blue.kill_all()
    first.pause()
    old.start()
    blue.nodes.append(old)
    wait_for(lambda: old.status()["shard_unconfirmed"])
    expect_error(old.client(), "CLUSTERDOWN", "DECR", key)
    first.resume()
    wait_for(lambda: not old.status()["shard_unconfirmed"], what="the old node to learn of its successor")
    expect_error(old.client(), "CLUSTERDOWN", "DECR", key)


@sharded_test((1, 1))
def a_lost_first_shard_is_recovered_after_the_others_have_restarted(cluster):
    first, blue = cluster.first.nodes[0], cluster.shards[1].nodes[0]
    keys = [cluster.key_in(shard) for shard in cluster.shards]
    first.call("MSET", keys[0], 1, keys[1], 2)
    first.kill()
    blue.restart()
    wait_for(lambda: blue.status()["shard_unconfirmed"])
    said = run("shard", "recover", "first", "--from", first.dir, "--to", first.dir + "-new", "--id", first.id, "--yes",
               "--addr", address(blue), code=1)
    expect("shard confirm" in " ".join(said.split()), "the advice: %s", said)
    run("shard", "confirm", "--addr", address(blue))
    recover(cluster, cluster.first, "--from", first.dir)
    wait_for(lambda: blue.once("MGET", *keys) == [b"1", b"2"], what="both shards to serve")


def grow_from_one_founder(site):
    first, second, third = site.nodes
    history = found([first])
    grow(first, second, 2), grow(first, third, 3)
    wait_met(site.nodes)
    wait_next_second(history)


@test
def a_single_founder_without_options_stops_as_a_twin():
    """The other nodes reach it only after it has begun a history."""
    with Site(3) as site:
        first, second, third = site.nodes
        grow_from_one_founder(site)
        second.pause(), third.pause()
        wait_for(first.wipe().start().history)
        second.resume(), third.resume()
        expect_equal(first.process.wait(PATIENCE), EXIT_CONFIG, "the exit code of the twin")
        second.wait_value("balance", b"100")


@test
def a_single_founder_stops_as_a_twin_after_a_restart():
    with Site(3) as site:
        first, second, third = site.nodes
        grow_from_one_founder(site)
        second.pause(), third.pause()
        wait_for(first.wipe().start().history)
        first.kill()
        second.resume(), third.resume()
        expect_equal(first.start().process.wait(PATIENCE), EXIT_CONFIG, "the exit code of the twin")


@test
def a_single_founder_that_is_claimed_in_time_stays_empty():
    """Its disk is slow, so the other nodes reach it before its first election. It goes on listening to them."""
    with Site(3) as site:
        first, second, _ = site.nodes
        disks = FaultyDisks(site)
        grow_from_one_founder(site)
        disks[first].set("WRITE_DELAY_US", 2500000)
        first.wipe().configure(*first.options, *SMALL_SEGMENTS)  # few writes before it opens its ports
        disks.start(first).wait_stage("refused")
        disks[first].heal()
        until = time.monotonic() + 12  # a claim that is not repeated lasts five seconds
        wait_for(lambda: first.stage() != "refused" or time.monotonic() >= until)
        expect_equal((first.stage(), first.history()), ("refused", None), "the stage and the history")
        second.wait_value("balance", b"100")


@test
def a_new_cluster_may_reuse_the_address_of_a_dead_node():
    """With another name, and with the same one. Its nodes must not become spares of the old cluster."""
    with Site(5) as site:
        *old, reused = site.nodes[:3]
        found(site.nodes[:3])
        wait_met(site.nodes[:3])
        new = [*site.nodes[3:], reused]
        for name in (("--cluster-name", "new"), ()):
            for host in new:
                host.wipe()
            configure_founders(new, *name, spare=True)
            reused.start().wait_log("belongs to another cluster")
            if not name:
                reused.wait_stage("refused")
            for host in new[:2]:
                host.start()
            wait_for(lambda name=name: new[0].once("SET", "balance", len(name)), what="the new cluster")
            reused.wait_value("balance", b"%d" % len(name))
        old[0].wait_value("balance", b"100")


@sharded_test((1, 1))
def init_founds_no_emptied_shard_that_others_know(cluster):
    first = cluster.first.nodes[0]
    first.kill()
    shutil.rmtree(first.dir)
    first.start(WAITS)
    wait_for(lambda: first.status()["founding"]["stage"] == "refused")
    expect("lost shard" in run("init", "--addr", address(first), "--wait", 0, code=1), "the advice")


@sharded_test((2, 2), regions=["eu", "us"])
def a_region_confirms_its_shards_while_the_first_one_is_lost(cluster):
    (first_eu, first_us), (blue_eu, blue_us) = (shard.nodes for shard in cluster.shards)
    keys = ["us:%d" % i for i in range(20)]
    for key in keys:
        blue_us.call("SET", key, 1)
    for node in (first_us, blue_us):
        node.call("SAVE")
    first_eu.kill(), blue_eu.kill(), blue_us.kill()
    first_us.restart()
    blue_us.start()
    wait_for(lambda: all(blue_us.once("SET", key, 2) for key in keys), what="both shards to serve the region")
