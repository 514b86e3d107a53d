"""Hosts and zones: what is reported and warned of, and what is placed by them."""

import contextlib
import os
import subprocess

from cluster import HOST, PATIENCE, ROOT, Cluster, lockstepd_path, wait_for
from harness import Skip, cluster_test, expect, expect_equal, expect_error, test
from shards import ShardedCluster
from test_backup import addr, run, run_json
from test_members import member
from test_spares import Spare, wait_log, wait_replaced


def label(shard, hosts, zones):
    """Each is a letter for each node."""
    for node, host, zone in zip(shard.nodes, hosts, zones):
        node.start(["--host-name", host, "--availability-zone", zone])
    shard.start()
    for node in shard.nodes:
        wait_for(lambda node=node: [(row["host"], row["zone"]) for row in node.status()["members"]] == list(zip(hosts, zones)),
                 what="%r to know the labels" % node)
    return shard


@contextlib.contextmanager
def labelled(hosts, zones, flags=()):
    """A cluster with a shard for each word of `hosts` and `zones`."""
    hosts, zones = hosts.split(), zones.split()
    with ShardedCluster([len(hosts[0])], flags=flags, starts=False) as cluster:
        label(cluster.first, hosts[0], zones[0])
        for more in zip(hosts[1:], zones[1:]):
            cluster.admit(label(cluster.empty_shard(size=len(more[0])), *more))
        yield cluster


def codes(cluster, code=0):
    return {warning["code"] for warning in run_json("status", "--addr", addr(cluster), code=code)["warnings"]}


def pairs(reply):
    return dict(zip(reply[::2], reply[1::2]))


def calls(node, command):
    stats = node.info("commandstats").get("cmdstat_" + command, "calls=0")
    return int(stats.split(",")[0].removeprefix("calls="))


@test
def domains_warn_of_a_group_with_one_voter():
    with Cluster(3, regions=["a", "b", "c"]) as cluster:
        wait_for(lambda: "one-voter" in codes(cluster), what="the warning")


@cluster_test(3)
def domains_are_not_shown_without_labels(cluster):
    expect_equal(run("status", "--addr", addr(cluster)).split()[:3], ["node", "address", "role"], "the headings")
    expect(not codes(cluster) & {"host-majority", "host-memory", "one-voter"}, "a warning")
    node = cluster.nodes[0]
    expect_equal(node.info("server")["availability_zone"], "", "INFO")
    expect(b"availability_zone" not in node.call("HELLO"), "HELLO names a zone")
    expect_equal(node.call("CLUSTER", "SLOTS")[0][2][3], [], "CLUSTER SLOTS")
    with node.client() as client:
        expect_error(client, "ERR", "CONFIG", "SET", "availability-zone", "a,b")
    path = os.path.join(cluster.dir, "valkey.conf")
    with open(path, "w") as file:
        file.write("bind 127.0.0.1\navailability-zone eu-1a\n")
    converted = subprocess.run([lockstepd_path(), "--from-redis", path], capture_output=True, text=True, check=False).stdout
    expect("\navailability-zone eu-1a\n" in converted, "--from-redis: %s", converted)


@test
def domains_warn_of_majorities_and_memory():
    with labelled("aab", "xxy") as cluster:
        expect({"host-majority", "host-memory"} <= codes(cluster), "a warning is missing")
        expect_equal(run("status", "--addr", addr(cluster)).split()[:4], ["node", "address", "host", "zone"], "the headings")
        cluster.nodes[0].call("CONFIG", "SET", "maxmemory", "10mb")
        wait_for(lambda: "host-memory" not in codes(cluster), what="the nodes to fit")
    with labelled("abc def", "xxx yyy") as cluster:
        wait_for(lambda: "zone-majority" in codes(cluster), what="the warning, because of the other shard's zone")


@test
def domains_sum_up_a_host_that_is_down():
    with labelled("abc abc", "xyz xyz") as cluster:
        for shard in cluster.shards:
            shard.nodes[2].kill()
            shard.wait_leader(other_than=shard.nodes[2])
        wait_for(lambda: "node-down" in codes(cluster, 3), what="the warning in JSON")
        wait_for(lambda: len(run_json("status", "--addr", addr(cluster), code=3)["problems"]) == 1, what="one problem")
        text = run("status", "--addr", addr(cluster), code=3)
        expect("host c is down" in text and "does not answer" not in text, "%s", text)
        nodes = run_json("status", "--addr", addr(cluster), code=3)["all_nodes"]
        expect_equal([node["host"] + node["zone"] for node in nodes], ["ax", "by", "cz"] * 2, "the labels")


@test
def domains_are_reported_as_in_valkey():
    with labelled("abc abc", "xyz zyx") as cluster:
        cluster.move("0-99", cluster.shards[1])
        node = cluster.nodes[0]
        expect_equal(node.info("server")["availability_zone"], "x", "INFO")
        expect_equal(node.call("HELLO")[-2:], [b"availability_zone", b"x"], "HELLO")
        cluster.nodes[3].call("CONFIG", "SET", "availability-zone", "w")
        wanted = {each.redirect_port: zone.encode() for each, zone in zip(cluster.nodes, "xyzwyx")}
        with node.redirect_client() as client:
            wait_for(lambda: wanted == {pairs(row)[b"port"]: pairs(row).get(b"availability-zone")
                                        for shard in client.call("CLUSTER", "SHARDS") for row in pairs(shard)[b"nodes"]},
                     what="the zones in CLUSTER SHARDS")
            expect_equal({row[1]: pairs(row[3])[b"availability-zone"] for run_ in client.call("CLUSTER", "SLOTS") for row in run_[2:]},
                         wanted, "CLUSTER SLOTS")


@test
def domains_keep_forwarded_reads_in_their_zone():
    with labelled("abc def", "xyz xyz") as cluster:
        far = cluster.shards[1]
        cluster.move("0-8191", far)
        key = cluster.key_in(far)

        def readers(node):
            before = [int(each.info("stats")["keyspace_misses"]) for each in far.nodes]
            for _ in range(10):
                node.call("GET", key)  # each on a new connection
            return [each for each, old in zip(far.nodes, before) if int(each.info("stats")["keyspace_misses"]) > old]

        for node, near in zip(cluster.first.nodes, far.nodes):
            wait_for(lambda node=node, near=near: readers(node) == [near], what="%r to read at %r" % (node, near))


@test
def domains_spread_leaders_by_host_name():
    """All nodes have one address, and only the third node of the second shard is on another host."""
    with labelled("aaa aab", "xxx xxx") as cluster:
        far = cluster.shards[1]
        wait_for(lambda: far.nodes[2].status()["role"] == "leader", 3 * PATIENCE, "the leader to move")


@test
def domains_choose_the_spare():
    with labelled("abc", "xyz") as sharded:
        cluster = sharded.first
        first = cluster.nodes[0]

        def spare(number, host, zone, after):
            return Spare(cluster, number, first, after=after, flags=["--host-name", host, "--availability-zone", zone])

        with spare(5, "a", "x", 1) as crowded, spare(6, "d", "y", 3600), spare(4, "e", "z", 3600) as best:
            cluster.nodes[2].kill()
            wait_log(crowded, "its host would get a majority")
            wait_for(lambda: len(cluster.leader().status().get("spares", [])) == 3, what="all offers")
            member(cluster, "replace", 3)
            wait_replaced(first, 3, 4)
            expect_equal(first.status()["replacement"]["address"], "%s:%d" % (HOST, best.port), "the new node")


@test
def domains_let_glide_read_in_its_zone():
    folder = os.path.join(os.environ.get("LOCKSTEP_CLIENTS_BUILD", os.path.join(ROOT, "build", "clients")), "valkey-glide")
    if not os.path.isdir(os.path.join(folder, "site")):
        raise Skip("run tests/conformance/clients/run.sh --install valkey-glide")
    with labelled("abc abc", "xyz xyz") as cluster:
        cluster.move("0-8191", cluster.shards[1])
        for i, zone in enumerate("xyz"):
            before = [calls(node, "get") for node in cluster.nodes]
            subprocess.run(["python3", os.path.join(ROOT, "tests/conformance/clients/valkey-glide/zones.py"), zone,
                            "%s:%d" % (HOST, cluster.nodes[0].redirect_port)],
                           cwd=cluster.dir, env=dict(os.environ, PYTHONPATH=os.path.join(folder, "site")), check=True,
                           timeout=2 * PATIENCE)
            reads = [calls(node, "get") - old for node, old in zip(cluster.nodes, before)]
            expect(reads[i] > 0 and reads[i + 3] > 0 and reads[i] + reads[i + 3] == sum(reads) >= 100, "zone %s: %s", zone, reads)
