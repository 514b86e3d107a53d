"""A cluster of several regions: each region has a group of its own, which the others follow."""
import os
import signal

from cluster import Cluster, RespError, free_ports, release_ports, wait_for
from harness import test
from test_members import Joiner, member

REGIONS = ("eu", "us", "asia")


def leaders(cluster):
    """The newest leader of each group, by the logs: region -> node id."""
    found = {}
    for node in cluster.nodes:
        for line in node.log_text().splitlines():
            for region in REGIONS:
                if "%s: leader of term" % region in line:
                    found[region] = node.id
    return found


@test
def each_region_has_a_group():
    """Led by one of its nodes, also after a restart."""
    with Cluster(6, regions=REGIONS) as cluster:
        for start in range(2):
            wait_for(lambda: len(leaders(cluster)) == 3, what="a leader in each region")
            for region, leader in leaders(cluster).items():
                assert cluster.region_of(cluster.node(leader)) == [region], "node %d leads %s" % (leader, region)
            for node in cluster.nodes:
                names = sorted(name for name in os.listdir(node.dir) if name.startswith("group"))
                assert names == ["group-1", "group-2", "group-3", "groups"], names
            cluster.nodes[1].call("SET", "key%d" % start, "value")
            assert cluster.nodes[5].call("GET", "key0") == b"value"
            if start == 0:
                assert set(cluster.stop().values()) == {0}
                cluster.start()


def voters(node, region):
    """The ids of the voters of a region's group, as the node knows them. A node that joins does not know the group yet."""
    return [member["id"] for group in node.status()["groups"] if group["name"] == region for member in group["members"]
            if member["voter"]]


@test
def a_node_joins_and_leaves_all_groups():
    """A new node of a region votes in the region's group, and then takes the place of the old one."""
    ports = free_ports(2)
    with Cluster(3, regions=REGIONS) as cluster:
        old, new = cluster.nodes[1], Joiner(cluster, 4, ports)
        old.call("SET", "us:key", "value")
        new.seed = old
        new.start()
        member(cluster, "add", 4, "127.0.0.1:%d:%d" % (new.port, new.peer_port), "us")
        cluster.nodes.append(new)
        wait_for(lambda: voters(new, "us") == [2, 4], what="the new node to vote in the group us")
        refusal = member(cluster, "remove", 3, code=1)
        assert "it is the only voter of the group asia" in refusal, refusal
        member(cluster, "remove", 2)
        wait_for(lambda: voters(new, "us") == [4], what="the old node to leave the group us")
        old.stop()
        cluster.nodes.remove(old)
        assert new.call("GET", "us:key") == b"value"
        new.call("SET", "us:key", "other")
        assert cluster.nodes[0].call("GET", "us:key") == b"other"
    release_ports(ports)


@test
def a_region_keeps_its_last_voter():
    """Also if its nodes are removed so fast that their group has not followed yet."""
    with Cluster(4, regions=("eu", "us", "us", "us")) as cluster:
        wait_for(lambda: voters(cluster.nodes[0], "us") == [2, 3, 4], what="three nodes to vote in the group us")
        cluster.nodes[0].call("SET", "us:key", "value")
        refusal = member(cluster, "promote", 2, code=1)
        assert "the votes of the group eu follow its home" in refusal, refusal
        member(cluster, "remove", 2)
        member(cluster, "remove", 3)
        refusal = member(cluster, "remove", 4, code=1)
        assert "it is the only voter of the group us" in refusal, refusal
        refusal = member(cluster, "remove", 1, code=1)
        assert "it is the only voter of the group eu" in refusal, refusal
        cluster.nodes[0].call("SET", "us:key", "other")


def damage(folder):
    """Destroy both copies of term and vote. A node can't repair that under its id."""
    with open(os.path.join(folder, "state"), "r+b") as state:
        state.write(b"damaged" * (os.path.getsize(state.name) // 7))


def start_without(node, name):
    """Start a node with a damaged group as systemd does, until it goes on without the group. Returns how often it ended."""
    node.start()
    stops = []

    def goes_without():
        if not node.alive():
            stops.append(node.process.wait())
            assert stops[-1] == 74, "status %d; log:\n%s" % (stops[-1], node.log_text()[-2000:])
            node.start()
        return "%s: this node starts without this group" % name in node.log_text()

    wait_for(goes_without, what="%r to start without %s" % (node, name))
    return len(stops)


@test
def a_damaged_group_stops_no_other():
    """A node whose copy of one group is damaged serves the keys of the others, and says what to do."""
    with Cluster(6, regions=REGIONS) as cluster:
        bad, keys = cluster.nodes[0], ["%s:key" % region for region in REGIONS]
        for key in keys:
            bad.call("SET", key, "value")
        bad.kill()
        damage(os.path.join(bad.dir, "group-2"))
        bad.start()
        for key in ("eu:key", "asia:key"):
            wait_for(lambda key=key: bad.once("GET", key) == b"value", what="%r to serve %s" % (bad, key))
        with bad.client() as client:
            error = wait_for(lambda: refusal(client, "GET", "us:key"), what="an error for us:key")
        assert error.code == "CLUSTERDOWN", error
        assert "us: this node starts without this group" in bad.log_text()
        for node in cluster.nodes[1:]:
            assert node.call("GET", "us:key") == b"value"
        assert bad.stop() == 0

@test
def a_folder_in_the_way_is_named():
    """A damaged group can't be replaced because of a folder that is not empty: the node says so and ends."""
    with Cluster(3, regions=REGIONS) as cluster:
        bad = cluster.nodes[0]
        bad.call("SET", "key", "value")
        bad.kill()
        damage(os.path.join(bad.dir, "group-1"))
        os.makedirs(os.path.join(bad.dir, "group-1.stand-in", "folder"))
        bad.start()
        assert bad.process.wait(30) == 74, bad.process.exit_status()
        assert "group-1.stand-in: remove this folder" in bad.log_text(), bad.log_text()


def refusal(client, *command):
    """The error that a command gets; None if it gets none."""
    try:
        client.once(*command)
    except RespError as error:
        return error
    return None


@test
def a_stopping_node_does_not_lead():
    """The only voter at home stops while clients go on to send it commands: leadership comes back, and is handed on."""
    with Cluster(3, regions=REGIONS) as cluster:
        home = cluster.nodes[0]
        wait_for(lambda: leaders(cluster).get("eu") == home.id, what="the group eu to be led at home")
        home.call("LOCKSTEP", "GROUP", "eu", "SURVIVES", "REGION")
        wait_for(lambda: len(voters(home, "eu")) == 3, what="all nodes to vote in the group eu")
        with home.client() as client:
            home.process.signal(signal.SIGTERM)
            try:
                while True:
                    client.send("SET", "key", "value")
                    client.read()
            except (OSError, EOFError):
                pass
        assert home.process.wait() == 0
        roles = [line for line in home.log_text().splitlines() if " eu: " in line and " of term " in line]
        assert "eu: follower of term" in roles[-1], roles
