"""What operators and load balancers see of half-broken nodes, and where leadership goes. The simulator's scenarios
`half-broken` and `all-slow` cover many more faults."""

import json
from unittest import mock

from cluster import HOST, wait_for
from faults import FaultyDisks
from harness import Load, expect, expect_equal, test
from shards import Shard, ShardedCluster
from test_backup import addr, finished
from test_disk_faults import make_leader
from test_health import HealthCluster, page


def warnings_of(node):
    return [(warning["code"], warning["node"]) for warning in json.loads(node.call("LOCKSTEP", "WARNINGS"))]


@test
def a_follower_whose_disk_hangs_is_named_and_does_not_count():
    with HealthCluster(3) as cluster:
        disks = FaultyDisks(cluster)
        leader = cluster.wait_leader()
        sick, sound = (node for node in cluster.nodes if node is not leader)
        sick.stop()
        cluster.start_node(sick, env=disks[sick].environment())
        wait_for(lambda: page(cluster.health_ports[sick.id])[0] == 200, what="the node to be ready")
        disks[sick].set("STALL", 1)
        try:
            leader.call("SET", "k", "v")
            wait_for(lambda: ("hung-disk", sick.id) in warnings_of(sound), what="a warning")
            expect_equal(sick.info("lockstep")["node_health"], "hung-disk", "its health")
            finished("status", "--addr", addr(cluster), code=3)
            finished("status", "--addr", addr(cluster), "--may-stop", sound.id, code=3)
            finished("status", "--addr", addr(cluster), "--may-stop", sick.id)
            wait_for(lambda: page(cluster.health_ports[sick.id])[0] == 503, what="the node not to be ready")
            expect("disk hangs" in page(cluster.health_ports[sick.id])[1], "/ready gives the reason")
        finally:
            disks[sick].heal()
        wait_for(lambda: ("hung-disk", sick.id) not in warnings_of(sound), what="the warning to end")


def members_on_two_hosts(shard):
    """Hosts are compared by name."""
    return ["%d %s:%d:%d" % (node.id, "localhost" if node.id == 3 else HOST, node.port, node.peer_port)
            for node in shard.nodes]


@test
def the_leaders_of_shards_spread_over_the_hosts():
    with mock.patch.object(Shard, "members", members_on_two_hosts), ShardedCluster((3, 3)) as cluster:
        first, second = cluster.shards
        make_leader(first, first.nodes[0])
        make_leader(second, second.nodes[2])
        with Load(first):
            second.nodes[2].restart()  # it hands over to the host of the other leader
            second.nodes[2].wait_up()
            wait_for(lambda: (first.wait_leader().id == 3) != (second.wait_leader().id == 3), what="the leaders to spread")
        expect_equal([node.info("lockstep")["handovers"] for node in second.nodes], ["0"] * 3, "handovers that alert")
