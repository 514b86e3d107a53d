"""Any node knows the health of all shards and regions: warnings, CLUSTER INFO, metrics and the console."""

import json
import shlex

import browser
from cluster import HOST, free_ports, release_ports, wait_for
from harness import Skip, expect, expect_equal, test
from shards import SLOTS, ShardedCluster
from test_advice import succeed
from test_console import headline, photograph
from test_health import metrics, page
from test_shard_recover import recover
from test_spares import Spare


def overview(node):
    return json.loads(node.call("LOCKSTEP", "OVERVIEW"))


def wait_health(node, health):
    wait_for(lambda: overview(node)["health"] == health, what="%r to say %s" % (node, health))


def wait_warning(node, code, saying):
    def find():
        warnings = json.loads(node.call("LOCKSTEP", "WARNINGS"))
        return next((each for each in warnings if each["code"] == code and saying in json.dumps(each)), None)

    return wait_for(find, what="%r to warn of %s: %s" % (node, code, saying))


def cluster_info(client, *names):
    fields = dict(line.split(":") for line in client.call("CLUSTER", "INFO").decode().split())
    return [fields["cluster_" + name] for name in names]


@test
def a_shard_dies_node_by_node():
    """The dying shard is the first one. A node of another shard sees each stage, and is ready again once it is confirmed."""
    ports = free_ports(1)
    with ShardedCluster([3]) as cluster:
        blue = cluster.new_shard("blue", flags=["--health-port", str(ports[0])])
        with blue.nodes[0].client() as client:
            expect_equal(client.pipeline([("GET", "k")] * 100)[0].code, "CLUSTERDOWN", "a read before the shard is added")
        cluster.admit(blue)
        cluster.move("0-99", blue)
        watcher, leader, (victim, survivor) = blue.nodes[0], cluster.first.leader(), cluster.first.followers()
        wait_health(watcher, "ok")

        victim.kill()
        for node in cluster.live():
            warning = wait_warning(node, "node-down", "If another node fails, writes of shard first stop.")
            expect_equal((warning["shard"], warning["node_name"]), ("first", "%d.first" % victim.id), "the dead node")
            wait_for(lambda node=node: cluster_info(node, "state", "nodes_fail") == ["ok", "1"], what="CLUSTER INFO")
            expect_equal(node.call("CLUSTER", "NODES").count(b",fail"), 1, "failed nodes at %r" % node)
        expect_equal(metrics(ports[0])['lockstep_warnings{severity="warning"}'], 1, "the metric")

        failed = wait_for(lambda: overview(watcher)["nodes"][0]["history"]["failed"], what="the first point of the chart")
        expect(sum(filter(None, failed)) < 100, "errors from before the shard was added count: %r", failed)

        leader.kill()
        wait_warning(watcher, "no-leader", "Node %d.first reaches 1 of 3" % survivor.id)
        survivor.kill()
        watcher.restart()
        wait_warning(watcher, "shard-unconfirmed", "lockstep shard confirm")
        watcher.call("LOCKSTEP", "SHARD", "CONFIRM")
        wait_warning(watcher, "shard-down", "reaches 0 of its 3 nodes")
        expect_equal(cluster_info(watcher, "state", "slots_fail", "shards_unchecked"), ["fail", str(SLOTS - 100), "1"],
                     "CLUSTER INFO")
        with watcher.redirect_client() as client:
            expect_equal(cluster_info(client, "state"), ["ok"], "what cluster clients are told")
        wait_for(lambda: page(ports[0], "/ready") == (200, "ready\n"), what="the node to be ready on its own")

        for node in cluster.first.nodes:
            node.start()
        wait_health(watcher, "ok")
    release_ports(ports)


@test
def a_shard_that_hangs_is_not_called_healthy():
    with ShardedCluster([1, 1]) as cluster:
        watcher, other = cluster.nodes
        wait_health(watcher, "ok")
        other.pause()
        warnings = wait_for(lambda: overview(watcher)["warnings"], what="a warning")
        expect(warnings[0]["shard"] == "s1" and overview(watcher)["health"] != "ok", "the warnings: %r", warnings)
        other.resume()
        wait_health(watcher, "ok")


@test
def a_recovering_shard_serves_no_slots():
    """It has a leader, and waits for a shard without slots."""
    with ShardedCluster([1, 1]) as cluster:
        watcher, lost, empty = cluster.first.nodes[0], cluster.shards[1], cluster.add_shard()
        lost.kill_all()
        empty.kill_all()
        recover(cluster, lost, "--empty")
        wait_warning(watcher, "shard-recovering", "s1")
        wait_for(lambda: ("shard-down", "s1") not in [(w["code"], w["shard"]) for w in overview(watcher)["warnings"]])
        expect_equal(cluster_info(watcher, "state", "slots_fail"), ["fail", str(SLOTS // 2)], "at another shard")
        expect_equal(cluster_info(lost.nodes[0], "state"), ["fail"], "at the shard itself")
        empty.nodes[0].start()
        for node in cluster.live():
            wait_for(lambda node=node: cluster_info(node, "state", "slots_fail") == ["ok", "0"], what="CLUSTER INFO")


@test
def a_lost_region_of_another_shard():
    with ShardedCluster([3, 3], regions=("eu", "us", "ap")) as cluster:
        watcher = cluster.first.nodes[0]
        wait_for(lambda: [each["code"] for each in overview(watcher)["warnings"]] == ["one-voter"] * 6,
                 what="no warning but that each group has one voter")
        cluster.shards[1].nodes[1].kill()
        wait_warning(watcher, "shard-down", "Shard s1 has had no leader of the group us")
        wait_warning(watcher, "no-leader", "node 2.s1")
        wait_for(lambda: cluster_info(watcher, "slots_fail", "nodes_fail") == [str(SLOTS // 2), "1"], what="CLUSTER INFO")


@test
def advice_replaces_a_node_of_another_shard():
    with ShardedCluster([1, 3], divide=False) as cluster:
        watcher, other = cluster.first.nodes[0], cluster.shards[1]
        victim = other.followers()[0]

        def shown(name):
            return overview(watcher)["other_shards"][0]["view"][name]

        with Spare(other, 4, other.leader(), after=3600) as spare:
            wait_for(lambda: [each["port"] for each in shown("spares")] == [spare.port], what="the spare to be shown")
            victim.kill()
            succeed(*shlex.split(wait_warning(watcher, "node-down", "A spare is waiting")["steps"][-1]["command"])[1:])
            wanted = {"kind": "replaced", "node": victim.id, "to": 4}
            wait_for(lambda: any(wanted.items() <= event.items() for event in shown("events")), what="the event")
            wait_health(watcher, "ok")


@test
def the_page_shows_a_dead_node_of_another_shard():
    if browser.missing():
        raise Skip("%s is not installed: ./dev deps browser" % browser.missing())
    ports = free_ports(1)
    with ShardedCluster([3]) as cluster, browser.Browser() as window:
        cluster.add_shard("blue", flags=["--health-port", str(ports[0])])
        window.open("http://%s:%d/" % (HOST, ports[0]))
        wait_for(lambda: headline(window) == "Clients are served. All is well.", what="a healthy cluster")
        victim = cluster.first.followers()[0]
        victim.kill()
        texts = ("Clients are served. Node %d.first does not answer." % victim.id, "3 of 4 nodes in 2 shards answer.",
                 "Node %d.first stopped answering" % victim.id, "Node 1.blue leads", "3 min", "Version")
        wait_for(lambda: all(text in window.text() for text in texts), what="the dead node on the page")
        photograph(window, "other-shard")
        expect_equal(window.complaints(), [], "errors in the browser")
    release_ports(ports)
