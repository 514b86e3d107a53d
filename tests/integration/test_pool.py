"""A cluster takes its nodes from a pool, and places them by itself."""

import json
import shutil
import signal
import subprocess

from cluster import Client, lockstep_path, wait_for
from harness import expect, expect_equal, test
from pool import Pool
from test_admission import secured_cluster
from test_backup import run
from test_cli import Dev


def shard_slots(pool):
    return {shard["name"]: shard["slots"] for shard in json.loads(pool.call("LOCKSTEP", "SHARD", "STATUS"))["shards"]}


@test
def a_pool_founds_shards_only_on_command_and_only_once():
    with Pool(3, 3) as pool:
        expect("nodes for 3 shards" in pool.run("init", "--shards", 4, code=1), "too many shards are founded")
        pool.kill(3, only=2)
        expect("may have data" in pool.run("init", "--shards", 2, "--wait", 0, code=1), "a silent node is ignored")
        pool.start(3, only=2)
        pool.run("init", "--shards", 2)
        expect_equal((shard_slots(pool), pool.counts("members")), ({"first": 8192, "shard-2": 8192}, {1: 2, 2: 2, 3: 2}),
                     "slots and members")
        pool.call("SET", "k", "v")
        expect("exists already" in pool.run("init", "--shards", 3, code=3), "a cluster in use is changed")
        pool.run("shard", "add", "blue")
        expect("too few free nodes" in pool.run("shard", "add", "red", code=1), "a shard without nodes")
        for host in 1, 2, 3:
            pool.kill(host)
        for host in 1, 2, 3:
            pool.start(host)
        pool.expect_members({1: 3, 2: 3, 3: 3})
        expect_equal(pool.call("GET", "k"), b"v", "a key after a restart")
        pool.start(4)
        wait_for(lambda: pool.counts("members").get(4), what="the new host to get a member")
        run("init", "--shards", 1, "--addr", f"{pool.address(4)}:{pool.ports[0]}", code=3)


@test
def an_interrupted_init_of_a_pool_goes_on():
    for word in "this node of the pool founds", "founding the shard shard-2":
        with Pool(3, 3) as pool:
            with subprocess.Popen([lockstep_path(), "init", "--shards", "3", "--addr", pool.seeds()],
                                  stderr=subprocess.DEVNULL) as init:
                wait_for(lambda w=word: any(w in process.log_text() for process in pool.running.values()), what=word)
                init.kill()
            pool.run("init", "--shards", 3)
            expect_equal([abs(n - 5461) <= 1 for n in shard_slots(pool).values()], [True] * 3, "even slots")


@test
def the_pool_empties_dead_and_draining_hosts_and_fills_new_ones():
    with Pool(4, 3) as pool:
        pool.run("init", "--shards", 3)
        expect_equal(sorted(pool.counts("members").values()), [2, 2, 2, 3], "the members at first")
        with pool.writing():
            pool.kill(1)
            pool.expect_members({2: 3, 3: 3, 4: 3})
            pool.call("LOCKSTEP", "SHARD", "DRAIN", pool.address(2))
            wait_for(lambda: "Add a host" in pool.overview()["waits"], what="the reason why nothing moves")
            pool.start(5)
            pool.expect_members({3: 3, 4: 3, 5: 3})
        pool.run("status")


@test
def a_node_of_the_pool_replaces_its_lost_disk():
    with Pool(3, 2) as pool:
        pool.run("init", "--shards", 2)
        with pool.writing():
            pool.kill(2)
            shutil.rmtree(pool.dir / "2")
            pool.start(2)
            wait_for(lambda: all("joins the cluster as node 4" in pool.running[2, k].log_text() for k in (1, 2)),
                     what="both replacements")
            pool.expect_members({1: 2, 2: 2, 3: 2})
        pool.run("status")


@test
def removed_nodes_return_to_the_pool():
    """One leaves with its shard, and one while it is down."""
    with Pool(4, 2) as pool:
        pool.run("init", "--shards", 2)
        with pool.writing():
            pool.kill(1)
            pool.expect_members({2: 2, 3: 2, 4: 2})
            pool.start(1)
            pool.run("shard", "remove", "shard-2")
            wait_for(lambda: sum(pool.counts("free").values()) == 5, what="all other nodes to be free")
            expect((pool.dir / "1" / "1" / "refused-1").is_dir(), "the old files are gone")
            pool.run("shard", "add", "again", "--yes")
            pool.run("shard", "rebalance")


@test
def the_pool_spreads_a_shard_over_zones():
    with Pool(4, 1, own=lambda host: [f"availability-zone {'aabbc'[host - 1]}"]) as pool:
        pool.run("init", "--shards", 1)
        pool.start(5)
        wait_for(lambda: sorted(host["zone"] for host in pool.overview()["hosts"] if host["members"]) == ["a", "b", "c"],
                 what="a member in each zone")


@test
def a_pool_works_with_regions():
    pool = Pool(7, 2)
    pool.regions = {host: "eu" if host in (1, 2, 3, 7) else "us" for host in range(1, 8)}
    with pool:
        pool.run("init", "--shards", 2)
        with pool.writing():
            pool.kill(1)
            pool.expect_members(dict.fromkeys(range(2, 8), 2))
        wait_for(lambda: pool.run("region", "status"), what="healthy groups")


@test
def a_cluster_without_a_pool_takes_its_hosts():
    with secured_cluster(password="secret", flags=["--spare-after", "2"]) as cluster:
        seeds = ",".join(f"127.0.0.1:{node.port}:{node.peer_port}" for node in cluster.nodes)
        with Pool(2, 1, [f"pool-seeds {seeds}"], lambda host: ["requirepass " + ("wrong", "secret")[host - 1]]) as pool:
            def hosts():
                with cluster.leader().client() as client:
                    return {host["name"]: host for host in json.loads(client.call("LOCKSTEP", "SHARD", "HOSTS"))["hosts"]}

            wait_for(lambda: len(hosts()) == 3, what="the new hosts")
            wait_for(lambda: "password" in hosts()[pool.address(1)]["problem"] and hosts()[pool.address(2)]["free"])
            cluster.followers()[0].kill()
            wait_for(lambda: hosts()[pool.address(2)]["members"] and hosts()["127.0.0.1"]["members"] == 2, what="a move")
            expect_equal(hosts()[pool.address(1)]["members"], 0, "members without a credential")


@test
def dev_shows_a_pool_and_finds_it_again():
    with Dev("--hosts", 3, "--nodes", 1) as dev:
        for before in None, b"v":
            dev.start_ready()
            with Client(dev.ports[0]) as client:
                expect_equal(client.call("SET", "k", "v", "GET"), before, "the key")
            hosts = json.loads(run("host", "list", "--json", "--addr", dev.address()))["hosts"]
            expect_equal({host["name"]: host["members"] for host in hosts}, {"host-1": 1, "host-2": 1, "host-3": 1}, "hosts")
            run("status", "--addr", dev.address())
            dev.process.signal(signal.SIGINT)
            expect_equal(dev.process.wait(), 0, "the exit status")
