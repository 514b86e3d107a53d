"""Spares replace nodes, by themselves or on request, and nodes that have lost their disk rejoin."""

import json
import os
import shutil
import subprocess

from cluster import HOST, Node, free_ports, lockstepd_path, wait_for
from harness import Load, cluster_test, expect, expect_equal, test
from merge import Merged
from shards import REDIRECT_DISTANCE, sharded_test
from test_backup import addr, run
from test_members import member
from test_tls import TlsClient, TlsCluster, cert


def address_of(node, region=()):
    return " ".join(["%s:%d:%d" % (HOST, node.port, node.peer_port), *region])


class Spare(Node):
    """`node_id` is the one that it is expected to get. As a context manager it runs."""

    def __init__(self, cluster, node_id, seed, region=(), after=1, flags=()):
        ports = free_ports(1, REDIRECT_DISTANCE) + free_ports(1)
        cluster.ports += ports + [ports[0] + REDIRECT_DISTANCE]
        super().__init__(cluster, node_id, *ports)
        self.flags = ["--join", "%s:%d" % (HOST, seed.port), "--spare", address_of(self, region), "--spare-after", after,
                      *flags]

    def argv(self, flags=()):
        return [self.cluster.binary, "--dir", self.dir, *self.flags, *flags]

    def __enter__(self):
        return self.start()

    def __exit__(self, *unused):
        self.check_crash()
        self.kill()


def wait_log(node, text):
    wait_for(lambda: text in node.log_text(), what="%r to log %r" % (node, text), check=node.check_alive)


def wait_replaced(node, old, new):
    wanted = {"state": "done", "old": old, "new": new}
    wait_for(lambda: wanted.items() <= node.status().get("replacement", {}).items(), check=node.check_alive,
             what="node %d to replace node %d" % (new, old))


def voters(status):
    return {row["id"] for row in status["members"] if row["voter"]}


def lose_disk(node):
    node.kill()
    shutil.rmtree(node.dir)


def start_again(node):
    """With its member lines, as the chart starts it."""
    node.start(["--spare", address_of(node, node.cluster.region_of(node))])


@cluster_test(3)
def a_spare_replaces_a_dead_leader(cluster):
    """Although that is the only node that it was told of. The old node returns, and is refused."""
    old, others = cluster.leader(), cluster.followers()
    with Spare(cluster, 4, old) as spare:
        wait_log(spare, "waiting as a spare")
        wait_for(lambda: others[0].status().get("spares") == [{"address": "%s:%d" % (HOST, spare.port), "region": ""}])
        expect_equal(spare.stop(), 0, "exit code of a waiting spare")
        with Load(cluster, writers=2, readers=1) as load:
            load.wait_acks(50)
            old.kill()
            spare.start()
            wait_replaced(others[0], old.id, 4)
            wait_log(old.start(), "this node was removed")
            load.wait_acks(50)
        expect_equal(voters(others[0].status()), {1, 2, 3, 4} - {old.id}, "the voters")
        expect(any("node 4 has replaced node %d" % old.id in node.log_text() for node in others + [spare]), "no log says so")
        others[0].kill()
        return load.verify(spare.restart().wait_up())


@cluster_test(3)
def a_node_that_has_lost_its_disk_rejoins(cluster):
    """Also a second time, and when all founders are gone. But two of three neither replace anybody nor found a cluster."""
    cluster.nodes[0].call("SET", "k", "v")
    for number, old, new in ((0, 1, 4), (0, 4, 5), (1, 2, 6), (2, 3, 7)):
        node = cluster.nodes[number]
        lose_disk(node)
        start_again(node)
        wait_replaced(node, old, new)
        expect_equal(node.call("GET", "k"), b"v", "the key")
    for node in cluster.nodes[:2]:
        lose_disk(node)
    wait_for(lambda: cluster.nodes[2].status()["leader"] == 0)
    for node in cluster.nodes[:2]:
        start_again(node)
    for node in cluster.nodes[:2]:
        wait_log(node, "no node is replaced without a quorum")
    expect_equal(voters(cluster.nodes[2].status()), {5, 6, 7}, "the voters")


@cluster_test(3)
def member_replace_can_be_cancelled_and_repeated(cluster):
    old = cluster.leader()
    expect("not a member" in member(cluster, "replace", 9, code=1), "an unknown node")
    expect("stop it first" in member(cluster, "replace", old.id, address_of(old), code=1), "the address of a live node")
    spare = Spare(cluster, 5, old, after=3600)
    wait_for(lambda: "no spare waits" in member(cluster, "replace", old.id, code=1, wait=0))
    wait_for(lambda: "not connected" in member(cluster, "replace", old.id, address_of(spare), code=1, wait=0))
    member(cluster, "remove", 4)
    wait_for(lambda: old.status()["replacement"]["state"] == "cancelled")
    expect_equal(voters(old.status()), {1, 2, 3}, "the voters")
    with spare:
        wait_for(lambda: all(node.status().get("spares") for node in cluster.nodes))
        printed = member(cluster, "replace", old.id, "%s:%d" % (HOST, spare.port))
        expect("done: node 5 has replaced node %d" % old.id in printed, printed)
        expect_equal(json.loads(member(cluster, "replace", old.id, "--json"))["new_id"], 5, "a second run")
        expect_equal(voters(spare.status()), {1, 2, 3, 5} - {old.id}, "the voters")


@cluster_test(3)
def no_voter_may_stop_while_a_node_rejoins(cluster):
    """The old node is removed first, so all voters are up."""
    old = cluster.followers()[0]
    old.kill()
    wait_for(lambda: "not connected" in member(cluster, "replace", old.id, address_of(old), code=1, wait=0))
    run("status", "--may-stop", cluster.leader().id, "--addr", addr(cluster), code=3)
    expect("lacks a voter" in run("status", "--addr", addr(cluster), code=3), "status does not say why")


@cluster_test(3)
def a_dead_successor_keeps_no_node_from_rejoining(cluster):
    old, other = cluster.followers()
    absent = Spare(cluster, 4, other)
    lose_disk(old)
    wait_for(lambda: "not connected" in member(cluster, "replace", old.id, address_of(absent), code=1, wait=0))
    old.start(["--spare", address_of(old), "--spare-after", 1])
    wait_for(lambda: len(voters(other.status()) - {old.id}) == 3, what="the node to rejoin")


@cluster_test(3)
def member_replace_passes_over_a_spare_that_has_stopped(cluster):
    old = cluster.followers()[0]
    with Spare(cluster, 9, old, after=3600) as stopped:
        wait_log(stopped, "waiting as a spare")
    with Spare(cluster, 4, old, after=3600) as spare:
        wait_log(spare, "waiting as a spare")
        member(cluster, "replace", old.id)


@cluster_test(3)
def one_of_two_spares_replaces_a_node_that_hangs(cluster):
    """That node delays their offers by more than their spare-after."""
    old, other = cluster.followers()
    with Spare(cluster, 4, other) as one, Spare(cluster, 5, other) as two:
        for spare in (one, two):
            wait_log(spare, "waiting as a spare")
        old.pause()
        wait_replaced(other, old.id, 4)


@cluster_test(1)
def a_users_file_named_id_is_left_alone(cluster):
    node, = cluster.nodes
    lose_disk(node)
    os.mkdir(node.dir)
    with open(os.path.join(node.dir, "id"), "w", encoding="utf-8") as file:
        file.write("cache-1\n")
    node.start().wait_up().restart().wait_up()
    expect(os.path.exists(file.name), "the file is gone")


@cluster_test(1)
def the_only_node_is_replaced_and_a_spare_is_added(cluster):
    old, = cluster.nodes
    old.call("SET", "k", "v")
    with Spare(cluster, 2, old) as spare, Spare(cluster, 7, spare) as further:
        member(cluster, "replace", 1, address_of(spare))
        old.kill()
        cluster.nodes = [spare]
        member(cluster, "add", 7, address_of(further))
        member(cluster, "promote", 7)
        expect_equal((further.status()["id"], further.call("GET", "k")), (7, b"v"), "id and key")


@test
def a_spare_needs_a_certificate_but_no_password():
    with TlsCluster(3) as cluster:
        authority, seed = cluster.authority, cluster.nodes[0]
        cert("add", authority.dir, 99, HOST)
        spare = Spare(cluster, 4, seed)
        spare.flags += ["--tls-port", spare.port]
        with seed.client() as client:
            client.call("SET", "k", "v")
            client.call("CONFIG", "SET", "requirepass", "secret")
        cluster.nodes[2].kill()
        cluster.nodes.append(spare)
        cert("add", authority.dir, 98, "elsewhere.example")
        wait_log(spare.start(authority.flags("node-98")), "it needs a node's certificate")
        spare.restart(authority.flags("node-99"))
        wait_for(lambda: any("node 4 has replaced node 3" in node.log_text() for node in cluster.nodes))
        with TlsClient(spare.port, authority.context()) as client:
            client.call("AUTH", "secret")
            expect_equal(client.call("GET", "k"), b"v", "the key")


@test
def a_node_that_was_away_accepts_the_certificate_of_a_former_spare():
    """That leads, and its certificate names neither its id nor a host that the node knows."""
    with TlsCluster(3) as cluster:
        authority, leader, (away, old) = cluster.authority, cluster.leader(), cluster.followers()
        cert("add", authority.dir, 99, "localhost")
        away.kill()
        spare = Spare(cluster, 4, leader, after=3600)
        address = spare.flags[3] = address_of(spare).replace(HOST, "localhost")
        spare.flags += ["--bind", HOST, "--tls-port", spare.port, *authority.flags("node-99")]
        options = ["--cacert", authority.ca, "--cert", authority.path("app.crt"), "--key", authority.path("app.key"),
                   "--addr", "%s:%d" % (HOST, leader.port)]
        with spare:
            run("member", "replace", old.id, address, *options)
            if wait_for(lambda: leader.status()["leader"], what="a leader") != 4:  # a replaced leader hands over
                run("transfer", 4, *options)
            wait_replaced(away.start(), old.id, 4)


@sharded_test((3, 3))
def each_shard_repairs_itself(cluster):
    first, second = cluster.shards
    keys = [cluster.key_in(shard) for shard in cluster.shards]
    for key in keys:
        first.nodes[0].call("SET", key, "v")
    with Spare(first, 4, first.nodes[0]) as spare:
        wait_log(spare, "waiting as a spare")
        lose_disk(second.nodes[1])
        start_again(second.nodes[1])
        wait_replaced(second.nodes[1], 2, 4)
        first.nodes[0].kill()
        wait_replaced(spare, 1, 4)
        for node in (spare, second.nodes[1]):
            expect_equal([node.call("GET", key) for key in keys], [b"v", b"v"], "the keys at %r" % node)


@test
def a_spare_serves_its_region_while_that_has_a_quorum():
    """In all groups, merge groups too. The first group, which decides, has its home in the other region."""
    with Merged("cart:", regions=("eu", "us"), nodes=3) as cluster:
        eu, us = cluster.nodes[0::2], cluster.nodes[1::2]
        us[0].call("SET", "us:k", "v")
        us[0].call("SADD", "cart:1", "tea")
        with Spare(cluster, 9, eu[0]) as lost:
            wait_log(lost, "the cluster has regions")
        us[1].kill()
        us[2].kill()
        with Spare(cluster, 7, eu[0], ["us"]) as spare:
            wait_log(spare, "a group in which the node votes has no quorum")
            expect("replacement" not in eu[0].status(), "a replacement without a quorum")
            spare.stop()
            us[1].start().wait_up()
            wait_for(lambda: all(row["connected"] for node in eu for row in node.status()["members"] if row["id"] == 4))
            wait_replaced(spare.start(), 6, 7)
            lose_disk(eu[1])
            start_again(eu[1])
            wait_replaced(eu[1], 3, 8)
            wanted = {"eu": {1, 5, 8}, "eu+": {1, 5, 8}, "us": {2, 4, 7}, "us+": {2, 4, 7}}
            wait_for(lambda: {group["name"]: voters(group) for group in spare.status()["groups"]} == wanted)
            us[0].kill()
            wait_for(lambda: spare.once("SADD", "cart:1", "milk") >= 0)
            cluster.wait_value(b"v", "GET", "us:k", nodes=[spare])
            cluster.wait_value({b"tea", b"milk"}, "SMEMBERS", "cart:1", view=set, nodes=[eu[1]])


@test
def bad_options_of_a_spare_are_explained():
    for flags, text in ((["--spare", "yes", "--join", "127.0.0.1:1"], "write the address at which"),
                        (["--spare", "0.0.0.0:7379", "--join", "127.0.0.1:1"], "write the address at which"),
                        (["--spare", "127.0.0.1:7379"], "spare needs join"),
                        (["--spare", "127.0.0.1:7380", "--member", "1 127.0.0.1:7379"], "the line of member 1")):
        done = subprocess.run([lockstepd_path(), "--check-config", *flags], capture_output=True, text=True, check=False)
        expect(done.returncode == os.EX_CONFIG and text in done.stderr, "%s: %s", flags, done.stderr)
