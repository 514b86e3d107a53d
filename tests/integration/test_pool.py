"""A cluster takes its nodes from a pool, and places them by itself."""

import json
import re
import shutil
import signal
import socket
import subprocess

import privileges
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
        expect_equal(shard_slots(pool), {"first": 8192, "shard-2": 8192}, "the slots")
        pool.expect_members({1: 2, 2: 2, 3: 2})
        expect("have failed" not in pool.run("status"), "the polls of init count as failed requests")
        pool.call("SET", "k", "v")
        expect("exists already" in pool.run("init", "--shards", 3, code=3), "a cluster in use is changed")
        expect("has this name" in pool.run("shard", "add", "first", code=1), "the first shard is added")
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
def init_returns_when_the_new_members_are_up():
    with Pool(3, 2) as pool:
        printed = pool.run("init", "--shards", 2)
        expect_equal(pool.counts("down"), {}, "members that are down")
        codes = {warning["code"] for warning in json.loads(pool.run("status", "--json"))["warnings"]}
        expect_equal(codes & {"refused", "broken-link"}, set(), "warnings from the start of the second shard")
        expect_equal(sorted(re.findall(r"[\d.]+:\d+", printed.partition("in cluster mode")[2])),
                     [f"{pool.address(host)}:{pool.ports[0] + 2000}" for host in (1, 2, 3)], "the addresses for clients")


@test
def shard_add_names_the_settings_that_a_shard_from_the_pool_lacks():
    pool = Pool(3, 2)
    pool.regions = {1: "eu", 2: "eu", 3: "us"}
    with pool:
        pool.run("init", "--shards", 1)
        pool.run("group", "set", "us", "reads", "everywhere")
        added = pool.run("shard", "add", "blue", "--yes")
        expect("lockstep group set us reads everywhere" in added, "nothing says that a setting differs: %s", added)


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
        wait_for(lambda: sorted(pool.counts("members").values()) == [2, 2, 2, 3], what="even hosts")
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
            said = pool.run("shard", "remove", "shard-2")
            expect("Nodes of a pool need nothing" in said, "shard remove says: %s", said)
            wait_for(lambda: sum(pool.counts("free").values()) == 5, what="all other nodes to be free")
            expect((pool.dir / "1" / "1" / "refused-1").is_dir(), "the old files are gone")
            pool.run("shard", "add", "again", "--yes")
            pool.run("shard", "rebalance")


@test
def a_refused_node_is_tried_again_soon():
    """Its disk is too small until the move has been cancelled."""
    privileges.require(privileges.MOUNT)
    with Pool(3, 1) as pool:
        pool.run("init", "--shards", 1)
        disk = pool.dir / "4"
        disk.mkdir()
        subprocess.run(["mount", "-t", "tmpfs", "-o", "size=32m", "lockstep-test", disk], check=True)
        try:
            pool.start(4)
            pool.run("host", "drain", pool.address(3), "--detach")
            wait_for(lambda: "its disk" in pool.counts("problem").get(4, "") and not pool.overview()["moves"], timeout=120,
                     what="the refusal")
            subprocess.run(["mount", "-o", "remount,size=1g", disk], check=True)
            pool.expect_members({1: 1, 2: 1, 4: 1})
        finally:
            subprocess.run(["umount", "--lazy", disk], check=True)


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
        with Pool(2, 1, own=lambda host: ["requirepass " + ("wrong", "secret")[host - 1]], joins=seeds) as pool:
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
    def members():
        hosts = json.loads(run("host", "list", "--json", "--addr", dev.address()))["hosts"]
        return {host["name"]: host["members"] for host in hosts}

    with Dev("--hosts", 3, "--nodes", 1) as dev:
        for before in None, b"v":
            dev.start_ready()
            with Client(dev.ports[0]) as client:
                expect_equal(client.call("SET", "k", "v", "GET"), before, "the key")
            wait_for(lambda: members() == {"host-1": 1, "host-2": 1, "host-3": 1}, what="all members to record their hosts")
            run("status", "--addr", dev.address())
            dev.process.signal(signal.SIGINT)
            expect_equal(dev.process.wait(), 0, "the exit status")


@test
def a_backup_is_restored_into_a_pool():
    with Pool(4, 2) as pool:
        pool.run("init", "--shards", 2)
        pool.call("MSET", "a", 1, "b", 2)
        pool.run("backup", pool.dir / "backup")
        for host in 1, 2, 3, 4:
            pool.kill(host)
        shutil.rmtree(pool.dir / "4")
        nodes = {f"{host}{shard}": (host, k) for k, shard in enumerate(("", ".shard-2")) for host in (1, 2, 3)}
        words = ["--nodes", ",".join(f"{name}={pool.address(host)}:{pool.ports[k]}" for name, (host, k) in nodes.items())]
        for name, (host, k) in nodes.items():
            text = run("restore", pool.dir / "backup", "--to", pool.dir / f"{host}/{k + 1}", "--set-aside", "--id", name,
                       *words)
            words += re.search(r"--uuid \S+( --data \S+)?", text)[0].split() if name == "1" else []
        for host in 1, 2, 3, 4:
            pool.start(host)
        wait_for(lambda: sorted(pool.counts("members").values()) == [1, 1, 2, 2], what="even hosts")
        expect_equal(pool.call("MGET", "a", "b"), [b"1", b"2"], "the keys")


@test
def two_inits_found_one_cluster():
    with Pool(7, 1) as pool:
        pool.run("init", "--shards", 9, code=1)  # waits for all nodes
        inits = [subprocess.Popen([lockstep_path(), "init", "--shards", "1", "--addr",
                                   ",".join(f"{pool.address(host)}:{pool.ports[0]}" for host in hosts)],
                                  stdout=subprocess.DEVNULL, stderr=subprocess.DEVNULL)
                 for hosts in ((1, 2, 3, 4, 5, 6, 7), (7, 6, 5, 4, 3, 2, 1))]
        expect(0 in [init.wait() for init in inits], "neither has founded the cluster")
        founders = [host for (host, _), node in pool.running.items() if "pool founds a shard" in node.log_text()]
        expect_equal(founders, [1, 2, 3], "the founders")


@test
def an_init_stops_beside_one_with_other_hosts():
    with Pool(4, 1) as pool:
        pool.run("init", "--shards", 9, code=1)
        others = ",".join(f"{pool.address(host)}:{pool.ports[0]}" for host in (2, 3, 4))
        run("init", "--shards", 1, "--addr", others, "--wait", 0, code=1)  # gives its orders, and no permission
        expect("another `lockstep init`" in pool.run("init", "--shards", 1, code=1), "the other one is not seen")


@test
def a_member_returns_to_the_pool_when_its_peers_have_moved():
    with Pool(3, 1) as pool:
        pool.run("init", "--shards", 1)
        for host, rest in (1, (2, 3, 4)), (2, (3, 4, 5)):
            pool.start(host + 3)
            wait_for(lambda new=host + 3: pool.counts("free") == {new: 1}, what="the new host")
            pool.kill(host)
            pool.expect_members(dict.fromkeys(rest, 1))
        pool.start(1)
        wait_for(lambda: pool.counts("free") == {1: 1}, timeout=120, what="the node to be free")


@test
def a_node_that_missed_the_removal_of_its_shard_is_named():
    """Its peers found a shard again, which has another uuid."""
    with Pool(3, 2) as pool:
        pool.run("init", "--shards", 2)
        before = (pool.dir / "3/2/group-1/state").read_bytes()[24:40]
        pool.kill(3, only=2)
        pool.run("shard", "remove", "shard-2")
        wait_for(lambda: pool.counts("free") == {1: 1, 2: 1}, timeout=120, what="free nodes")
        pool.start(3, only=2)
        wait_for(lambda: "empty its directory" in pool.counts("problem").get(3, ""), what="the advice")
        pool.kill(3, only=2)
        shutil.rmtree(pool.dir / "3/2")
        pool.start(3, only=2)
        wait_for(lambda: len(pool.counts("free")) == 3, what="a third free node")
        pool.run("shard", "add", "again", "--yes")
        expect(before != (pool.dir / "3/2/group-1/state").read_bytes()[24:40], "the uuid is used again")


@test
def a_host_is_not_empty_while_a_shard_is_silent():
    with Pool(7, 1) as pool:
        pool.run("init", "--shards", 2)
        wait_for(lambda: len(pool.counts("members")) == 6 and not pool.overview()["silent"], what="all members")
        second = [host for host in pool.counts("members") if host > 3]
        (free,) = pool.counts("free")
        for host in second:
            pool.kill(host)
        wait_for(lambda: "shard-2 has no leader" in pool.run("host", "list"), what="the silent shard")
        expect("are not known" in pool.run("host", "drain", pool.address(free), "--wait", 1, code=1), "it is called empty")


@test
def a_move_to_a_host_that_dies_is_cancelled():
    """The new node ends when it finds its client port taken. It has an id and no data, and is used once it is back."""
    with Pool(4, 1) as pool:
        pool.run("init", "--shards", 1)
        wait_for(lambda: pool.counts("free") == {4: 1}, what="the free node")
        with socket.socket() as holder:
            holder.bind((pool.address(4), pool.ports[0]))
            pool.call("LOCKSTEP", "SHARD", "DRAIN", pool.address(3))
            wait_for(lambda: not pool.running[4, 1].alive(), what="the new node's end")
        wait_for(lambda: pool.overview()["moves"], what="the move")
        pool.expect_members({1: 1, 2: 1, 3: 1})
        pool.start(4)
        pool.expect_members({1: 1, 2: 1, 4: 1})


@test
def a_cluster_that_is_founded_anew_leaves_old_members_their_data():
    """Both clusters have the same uuid, and have had a node 4."""
    def move(source, members):
        pool.call("LOCKSTEP", "SHARD", "DRAIN", pool.address(source))
        pool.expect_members(dict.fromkeys(members, 1))

    with Pool(4, 1) as pool:
        pool.run("init", "--shards", 1)
        move(1, (2, 3, 4))
        for host in 1, 2, 3, 4:
            pool.kill(host)
        for host in 1, 2, 3:
            shutil.rmtree(pool.dir / str(host))
            pool.start(host)
        pool.run("init", "--shards", 1)
        for source, members in (1, (2, 3, 5)), (5, (2, 3, 6)):
            pool.start(members[-1])
            move(source, members)
        pool.start(4)
        wait_for(lambda: "does not list" in pool.counts("problem").get(4, ""), what="the advice")
