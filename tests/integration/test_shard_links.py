"""What holds shards together: their identity, their links, and the directory."""

import json
import os
import shutil
import signal
import tarfile
from pathlib import Path

from cluster import HOST, Client, Cluster, RespError, free_ports, release_ports, wait_for
from harness import expect, expect_equal, expect_error, expect_refuses_start, test
from shards import REDIRECT_DISTANCE, SLOTS, Shard, ShardedCluster, insist, key_in_slots, parse_slots, sharded_test
from test_cli import Dev, lockstep
from test_members import Joiner, member
from test_releases import RELEASES, stored
from test_tls import Authority, cert


def owners(node):
    """By the node's directory: {(first slot, last slot): the redirect-ports of the shard, its leader's first}."""
    with Client(node.port + REDIRECT_DISTANCE) as client:
        return {(row[0], row[1]): [entry[1] for entry in row[2:]] for row in client.once("CLUSTER", "SLOTS")}


def ports_of(shard):
    return {node.port + REDIRECT_DISTANCE for node in shard.nodes}


def wait_logged(node, text):
    wait_for(lambda: text in node.log_text(), what="%r to log %r" % (node, text), check=node.check_alive)


def self_of(shard):
    return insist(lambda: shard.leader().once("LOCKSTEP", "SHARD", "SELF"))


def expect_refused(cluster, words, text):
    try:
        cluster.admin(*words)
    except RespError as error:
        expect(text in str(error), "%s is refused with: %s", words[0], error)
    else:
        raise AssertionError("%r is accepted" % (words,))


@sharded_test([1, 3, 1])
def shards_live_without_the_first(cluster):
    """While the first shard is down, the others serve, elect, restart, and tell each other their leaders."""
    first, three, one = cluster.shards
    key_three, key_one = cluster.key_in(three), cluster.key_in(one)
    slots_three = (SLOTS // 3, SLOTS * 2 // 3 - 1)
    asked = one.nodes[0]
    asked.call("SET", key_three, "before")

    first.kill_all()
    old = three.leader()
    old.kill()
    three.wait_leader(other_than=old)
    wait_for(lambda: owners(asked)[slots_three][0] == three.leader().redirect_port, what="the new leader to be known")
    expect_equal(asked.call("GET", key_three), b"before", "a key of the shard that has elected")

    for shard in (three, one):
        shard.kill_all()
    for shard in (three, one):
        shard.start()
    wait_for(lambda: asked.call("LOCKSTEP", "SHARD", "CONFIRM"), what="a shard to wait for a confirmation")
    for node in three.nodes + one.nodes:
        wait_for(lambda node=node: node.once("SET", key_three, "after") and node.once("SET", key_one, "after"),
                 what="%r to serve both shards after the restart" % node)
    expect_equal(set(owners(asked)[slots_three]), ports_of(three), "the nodes of the other shard")

    first.start()
    cluster.wait_up()
    expect_equal(first.nodes[0].call("GET", key_one), b"after", "a key, at the first shard")


@sharded_test([1, 1])
def shards_follow_their_members(cluster):
    """A shard's only node is replaced while the first shard is down. That one still finds the shard when it is back."""
    first, further = cluster.shards
    key, old = cluster.key_in(further), further.nodes[0]
    old.call("SET", key, "v")
    first.kill_all()
    ports = free_ports(1, REDIRECT_DISTANCE) + free_ports(1)
    new = Joiner(further, 2, ports)
    new.seed = old
    new.start()
    member(further, "add", 2, "%s:%d:%d" % (HOST, new.port, new.peer_port))
    further.nodes.append(new)
    member(further, "promote", 2)
    member(further, "remove", 1)
    old.kill()
    further.nodes.remove(old)
    first.start()
    asked = first.nodes[0]
    wait_for(lambda: asked.once("GET", key) == b"v", what="the first shard to reach the new node")
    wait_for(lambda: owners(asked)[SLOTS // 2, SLOTS - 1] == [new.port + REDIRECT_DISTANCE], what="the new members")

    def is_stored():
        asked.call("SET", key_in_slots(range(SLOTS // 2)), "v")
        return any(b"2,%s,%d," % (HOST.encode(), new.port) in path.read_bytes()
                   for path in Path(asked.files).rglob("*") if path.is_file())

    wait_for(is_stored, what="the first shard to store the new members")
    new.kill()
    asked.restart()
    wait_for(lambda: owners(asked).get((SLOTS // 2, SLOTS - 1)) == [new.port + REDIRECT_DISTANCE],
             what="the stored members")
    release_ports(ports + [new.port + REDIRECT_DISTANCE])


@sharded_test([1], divide=False)
def shards_come_and_go(cluster):
    """New shards are outside until admitted. One that missed its retirement learns of it. Its number is used again."""
    node = cluster.first.nodes[0]
    node.call("SET", "k", "v")
    one, two = cluster.new_shard("one"), cluster.new_shard("two")
    uuids = [self_of(shard)[0] for shard in (cluster.first, one, two)]
    expect_equal((len(set(uuids)), len({uuid[:16] for uuid in uuids})), (3, 1), "different uuids, and their beginnings")
    with one.nodes[0].client() as client:
        expect_error(client, "CLUSTERDOWN", "SET", "k", "outside")
    one.nodes[0].restart()
    expect_equal(self_of(one)[0], uuids[1], "the uuid after a restart")

    cluster.admit(one)
    expect_equal(one.nodes[0].call("GET", "k"), b"v", "a key of the first shard")
    expect_refused(cluster, ["ADD", "again", *self_of(one)], "already")
    run = lockstep("group", "add", "eu", "eu", "--addr", "%s:%d" % (HOST, node.port))
    expect(run.returncode == 1 and "no regions" in run.stderr, "lockstep group add says: %s", run.stderr)
    cluster.admin("REMOVE", "one")
    wait_for(lambda: "is being retired" in cluster.status()["message"] or not cluster.status()["shards"], what="the end")
    one.kill_all()
    cluster.shards.remove(one)
    expect_equal(cluster.wait_idle()["shards"], [], "the shards")
    wait_for(lambda: node.once("MGET", "k", "other") == [b"v", None], what="keys of several slots to be allowed again")

    node.restart()
    one.nodes[0].start()
    wait_logged(one.nodes[0], "this shard was removed from the cluster")
    with one.nodes[0].client() as client:
        wait_for(lambda: "was removed" in str(client.pipeline([["LOCKSTEP", "SHARD", "SELF"]])), what="SELF to be refused")
        expect_error(client, "CLUSTERDOWN", "GET", "k")

    cluster.admit(two)
    expect_equal([row["number"] for row in cluster.status()["shards"]], [0, 1], "the numbers")
    cluster.move("0-%d" % (SLOTS - 1), two)
    expect_equal(node.call("GET", "k"), b"v", "a key that has moved")


@sharded_test([1, 1], divide=False)
def shards_refuse_other_clusters(cluster):
    """Neither by ADD nor at the address of one of its nodes does a cluster take nodes of another one."""
    with ShardedCluster([1], flags=["--cluster-name", "other"]) as other:
        foreign = other.new_shard("foreign")
        expect_refused(cluster, ["ADD", "foreign", *self_of(foreign)], "shard-of")
        expect_refused(cluster, ["ADD", "foreign", *self_of(other.first)], "shard-of")

        gone, stranger = cluster.shards[1].nodes[0], foreign.nodes[0]
        gone.kill()
        stranger.peer_port = gone.peer_port
        stranger.restart()
        wait_logged(cluster.first.nodes[0], "refuses us: it belongs to another cluster")
        with stranger.client() as client:
            expect_error(client, "CLUSTERDOWN", "GET", "k")

    with Cluster(1, regions=["eu"]) as regional:
        shard = Shard("regional", 1, seed=regional.nodes[0], directory=os.path.join(regional.dir, "shard"))
        try:
            expect_refuses_start(shard.nodes[0].start(), "all shards need the same regions")
        finally:
            shard.close()


@test
def shards_check_certificates():
    """Nodes of a further shard link with certificates for node-ID.SHARD alone, and not with those of another shard."""
    with ShardedCluster([1], starts=False) as cluster:
        authority = Authority(os.path.join(cluster.dir, "certificates"), 0)
        for name in ("1", "1.blue", "2.blue", "1.red"):
            cert("add", authority.dir, name, "unused.example")
        node = cluster.first.nodes[0]
        cluster.first.start(flags=authority.flags("node-1"))
        blue = Shard("blue", 2, seed=node, directory=os.path.join(cluster.dir, "blue"))
        cluster.started.append(blue)
        for member_of_blue in blue.nodes:
            member_of_blue.start(authority.flags("node-%d.blue" % member_of_blue.id))
        blue.wait_serving()
        cluster.admit(blue)
        cluster.move("0-99", blue)
        expect_equal(node.call("SET", cluster.key_in(blue), "v"), "OK", "a write to the other shard")

        blue.nodes[0].restart(authority.flags("node-1.red"))
        wait_logged(node, "its certificate is for node-1.red, unused.example, and not for node-1.blue")
        blue.nodes[0].restart(authority.flags("node-1"))
        wait_logged(node, "its certificate is for node-1, unused.example, and not for node-1.blue")


@test
def shards_begin_with_a_release():
    """The data directory of 0.2.0 becomes the first shard, once its feature level is raised, and keeps its keys."""
    with ShardedCluster([1], starts=False) as cluster:
        node, folder = cluster.first.nodes[0], Path(cluster.dir, "plain")
        with tarfile.open(RELEASES / "0.2.0" / "stored.tar.xz") as tar:
            tar.extractall(cluster.dir)
        shutil.move(folder / "data", node.dir)
        cluster.first.start(flags=stored.SMALL_FILES)
        member(cluster.first, "address", 1, "%s:%d:%d" % (HOST, node.port, node.peer_port))  # it had other ports then
        further = cluster.new_shard()
        expect_refused(cluster, ["ADD", further.name, *self_of(further)], "level")
        expect_equal(lockstep("upgrade", "--addr", "%s:%d" % (HOST, node.port)).returncode, 0, "exit code of the upgrade")
        cluster.admit(further)
        cluster.move("0-%d" % (SLOTS // 2 - 1), further)
        expect(all(row["keys"] > 0 for row in cluster.status()["shards"]), "a shard has no keys: %r", cluster.status())
        for database, command, reply in json.loads((folder / "answers.json").read_text(encoding="utf-8"))["end"]:
            expect_equal(stored.ask(node, database, command), reply, str(command))


@test
def dev_runs_shards():
    """The slots are divided evenly. The next start finds the data, and the slots where they were left."""
    with Dev("--shards", 3, "--nodes", 1) as dev:

        def ranges():
            with Client(dev.ports[0]) as client:
                return [row["ranges"] for row in json.loads(client.call("LOCKSTEP", "SHARD", "STATUS"))["shards"]]

        def stop():
            dev.process.signal(signal.SIGINT)
            expect_equal(dev.process.wait(), 0, "exit status")

        dev.start_ready()
        expect_equal(ranges(), ["0-5460", "5461-10921", "10922-16383"], "the slots")
        keys = [key_in_slots(parse_slots(text)) for text in ranges()]
        for port, key in zip(dev.ports, reversed(keys)):
            with Client(port) as client:
                client.call("SET", key, key)
        run = lockstep("shard", "move", "16383", "first", "--addr", dev.address())
        expect_equal(run.returncode, 0, "exit code of the move: " + run.stderr)
        stop()

        dev.start_ready()
        expect_equal(ranges(), ["0-5460,16383", "5461-10921", "10922-16382"], "the slots after the restart")
        with Client(dev.ports[1]) as client:
            expect_equal([client.call("GET", key).decode() for key in keys], keys, "the values")
        stop()

        dev.flags = ("--shards", 2, "--nodes", 1)
        expect_equal(dev.start().wait(), 1, "exit status with another number of shards")
        expect("give --shards 3" in dev.process.log_text(), "it says: %s", dev.process.log_text())


def restart_with(shard, directories):
    """Stop all nodes, and start them with these copies of their data directories; None: with an empty one."""
    shard.kill_all()
    for node, directory in zip(shard.nodes, directories):
        shutil.rmtree(node.dir)
        if directory:
            shutil.copytree(directory, node.dir)
    for node in shard.nodes:
        node.start()


def expect_outside(shard, key):
    for node in shard.nodes:
        wait_logged(node, "old or empty data directories")
        with node.client() as client:
            wait_for(lambda: getattr(client.pipeline([("GET", key)])[0], "code", "") == "CLUSTERDOWN", what="a refusal")


@sharded_test([1, 1])
def a_shard_with_old_data_serves_no_slot_that_it_gave_away(cluster):
    first, second = cluster.shards
    key = key_in_slots({SLOTS - 1})
    first.leader().call("SET", key, "old")
    second.kill_all()
    old = shutil.copytree(second.nodes[0].dir, os.path.join(cluster.dir, "old"))
    second.start()
    cluster.wait_up()
    cluster.move(SLOTS - 1, first)
    first.leader().call("SET", key, "new")
    restart_with(second, [old])
    expect_outside(second, key)
    expect_equal(first.leader().call("GET", key), b"new", "the key at its owner")


@sharded_test([3, 1])
def a_first_shard_without_its_data_serves_nothing(cluster):
    key = cluster.key_in(cluster.shards[1])
    restart_with(cluster.first, [None] * 3)
    expect_outside(cluster.first, key)
