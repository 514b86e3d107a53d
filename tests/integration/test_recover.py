"""A region is lost for good: new groups take the places of those that had most of their voters there."""

import glob
import itertools
import json
import os
import re
import shutil
import subprocess

from cluster import HOST, Cluster, free_ports, lockstep_path, release_ports, wait_for
from harness import expect, expect_equal, test
from test_cli import lockstep
from test_groups import damage, refusal, start_without, voters
from test_hostile_server import HostileServer, bulk
from test_members import Joiner, member
from test_merge_life import run_in_pieces

REGIONS = ("eu", "us", "asia")
THREE_IN_EU = ("eu", "us", "asia", "eu", "eu")
THREE_IN_US = ("eu", "us", "us", "us", "asia")


def region(cluster, *words, code=0):
    """`lockstep region`, as an operator runs it."""
    addresses = ",".join("%s:%d" % (HOST, node.port) for node in cluster.live())
    run = lockstep("region", *words, "--addr", addresses)
    expect_equal(run.returncode, code, "exit code of region %s: %s%s" % (" ".join(words), run.stdout, run.stderr))
    return run.stdout + run.stderr


def expect_advice(cluster, text, *words):
    """`region recover` can't be completed, and says this. On a busy machine it may wait for something else at first."""
    wait_for(lambda: text in region(cluster, "recover", "--yes", "--wait", "3", *words, code=1), what="the advice: " + text)


def in_region(cluster, name):
    return [node for node in cluster.nodes if cluster.region_of(node) == [name]]


def group(node, name):
    """What the node says of a group. It may just have restarted, and not know the group yet."""

    def found():
        return next((group for group in node.status()["groups"] if group["name"] == name), None)

    return wait_for(found, what="%r to know the group %s" % (node, name))


def leader_of(cluster, name):
    """The node that leads the group. There may be none for a moment."""

    def found():
        return next((node for node in cluster.live() if group(node, name)["leader"] == node.id), None)

    return wait_for(found, what="a leader of %s" % name)


def tell(cluster, name, *words):
    """Sends a step of a recovery to the leader of a group, until one takes it."""
    wait_for(lambda: leader_of(cluster, name).call("LOCKSTEP", "RECOVER", *words),
             what="%s to take %s" % (name, " ".join(map(str, words))))


def lose(cluster, name):
    for node in in_region(cluster, name):
        node.kill()


@test
def a_lost_group_gets_a_new_home():
    """Its keys are there again, and can be written. All other keys stay, too."""
    with Cluster(6, regions=REGIONS) as cluster:
        eu = cluster.nodes[0]
        for name in REGIONS:
            eu.call("SET", name + ":key", name)
        expect("Nothing to recover" in region(cluster, "recover", "--yes"), "with all regions")
        lose(cluster, "us")
        wait_for(lambda: group(eu, "us")["leader"] == 0, what="the group us to have no leader")
        print(region(cluster, "recover", "--yes"))
        for node in cluster.live():
            for name in REGIONS:
                expect_equal(node.call("GET", name + ":key"), name.encode(), "%s:key at %r" % (name, node))
            expect_equal(node.call("SET", "us:key%d" % node.id, "new"), "OK", "a write to the new group")


@test
def a_region_returns_after_its_group_was_replaced():
    """What it writes meanwhile is lost. Then its nodes follow the new group."""
    with Cluster(6, regions=REGIONS) as cluster:
        eu, us = cluster.nodes[0], in_region(cluster, "us")
        eu.call("SET", "us:key", "old")
        lose(cluster, "us")
        region(cluster, "recover", "--yes")
        eu.call("SET", "us:key", "new")
        for node in us:
            node.start()
        for node in us:
            wait_for(lambda node=node: group(node, "us")["cluster"] == group(eu, "us")["cluster"],
                     what="%r to follow" % node)
            expect_equal(node.call("GET", "us:key"), b"new", "the key at %r" % node)


@test
def the_first_group_is_recovered():
    """It has the keys without a region's name, and says who the members are."""
    with Cluster(6, regions=REGIONS) as cluster:
        us = cluster.nodes[1]
        us.call("SET", "key", "value")
        lose(cluster, "eu")
        region(cluster, "recover", "--yes", "--home", "asia")
        for node in cluster.live():
            expect_equal(node.call("GET", "key"), b"value", "the key at %r" % node)
            expect_equal(node.call("SET", "key%d" % node.id, "new"), "OK", "a write to the new group")
            expect_equal(group(node, "eu")["home"], "asia", "the home at %r" % node)


@test
def the_only_voter_has_damaged_files():
    """Its node runs without the group. The group begins again with the copy of another node, and this node follows it."""
    with Cluster(3, regions=REGIONS) as cluster:
        eu, us = cluster.nodes[:2]
        eu.call("SET", "us:key", "value")
        wait_for(lambda: group(eu, "us")["applied"] == group(us, "us")["last"],
                 what="node 1 to have the key")
        us.kill()
        damage(os.path.join(us.dir, "group-2"))
        start_without(us, "us")
        text = region(cluster, "recover", "--yes")
        expect("most of its voters don't answer, or can't use their copies (node 2)" in " ".join(text.split()), "%s", text)
        for node in cluster.nodes:
            expect_equal(node.call("GET", "us:key"), b"value", "the key at %r" % node)


@test
def two_of_three_regions_are_lost():
    """One command recovers both of their groups."""
    with Cluster(6, regions=REGIONS) as cluster:
        asia = cluster.nodes[2]
        for name in REGIONS:
            asia.call("SET", name + ":key", name)
        lose(cluster, "eu")
        lose(cluster, "us")
        region(cluster, "recover", "--yes")
        for node in cluster.live():
            for name in REGIONS:
                expect_equal(node.call("GET", name + ":key"), name.encode(), "%s:key at %r" % (name, node))


@test
def a_recovery_that_is_interrupted_goes_on():
    """The command ends after each of its steps, and is run again."""
    with Cluster(6, regions=REGIONS) as cluster:
        eu = cluster.nodes[0]
        eu.call("SET", "us:key", "value")
        lose(cluster, "us")
        code, said = run_in_pieces(cluster, cluster.live(), "region", "recover", "--yes")
        expect_equal(code, 0, said)
        cluster.wait_serving()  # an earlier run may have told the last node to restart
        for node in cluster.live():
            expect_equal(node.call("GET", "us:key"), b"value", "the key at %r" % node)


ORDER = """lockstep-renewal 1
group us
uuid 000102030405060708090a0b0c0d0e0f
home eu
source yes
copy 1
away eu
away eu %s
end
"""


def keys_of(folder):
    """The names of all keys in the newest snapshot of a group's folder."""
    newest = max(name for name in os.listdir(folder) if name.startswith("snapshot-"))
    run = lockstep("dump", "--keys", "--json", os.path.join(folder, newest))
    expect_equal(run.returncode, 0, run.stderr)
    return {entry["key"] for entry in map(json.loads, run.stdout.splitlines()) if "key" in entry}


@test
def keys_that_another_group_has_are_dropped():
    """A copy does not know that us had given us:cart: to eu. The new group leaves these keys to eu."""
    with Cluster(3, regions=REGIONS) as cluster:
        node = cluster.nodes[0]
        for key in ("us:key", "us:cart:1", "us:cart:2"):
            node.call("SET", key, "value")
        wait_for(lambda: group(node, "us")["last"] == group(cluster.nodes[1], "us")["last"], what="node 1 to have the keys")
        cluster.stop()
        with open(os.path.join(node.dir, "renewal"), "w", encoding="ascii") as order:
            order.write(ORDER % b"us:cart:".hex())
        node.start()
        expect_equal(group(node, "us")["cluster"], "000102030405060708090a0b0c0d0e0f", "the new group")
        wait_for(lambda: group(node, "us")["leader"] == node.id, what="node 1 to lead the new group")
        node.stop()
        expect_equal(keys_of(os.path.join(node.dir, "group-4")), {"us:key"}, "keys of the new group")
        expect(os.path.isdir(os.path.join(node.dir, "group-2")), "the old copy is gone")


@test
def a_region_is_removed():
    """After its group has another home. If its nodes return, they serve nobody."""
    with Cluster(6, regions=REGIONS) as cluster:
        eu, us = cluster.nodes[0], in_region(cluster, "us")
        eu.call("SET", "us:key", "old")
        expect("Move the group first" in region(cluster, "remove", "us", code=1), "the home of a group")
        lose(cluster, "us")
        wait_for(lambda: group(eu, "us")["leader"] == 0, what="the group us to have no leader")
        expect("region recover" in region(cluster, "remove", "us", code=1), "a lost group")
        region(cluster, "recover", "--yes")
        region(cluster, "remove", "us")
        expect_equal({member["region"] for member in group(eu, "us")["members"]}, {"eu", "asia"}, "regions")
        eu.call("SET", "us:key", "new")
        for node in us:
            node.start()
        for node in us:
            wait_for(lambda node=node: group(node, "us")["role"] == "retired", what="%r to learn of it" % node)
            with node.client() as client:
                error = refusal(client, "SET", "us:key", "late")
            expect_equal(error and error.code, "CLUSTERDOWN", "a write to %r" % node)
        expect_equal(eu.call("GET", "us:key"), b"new", "the key")
        cluster.stop()
        for node in us:
            node.start()  # they hear only from each other now, and would have a majority
        for node in us:
            wait_for(lambda node=node: group(node, "us")["role"] == "retired", what="%r to remember it" % node)
        cluster.stop()
        for node in us:  # the disk can't tell whether the mark is there
            for mark in glob.glob(os.path.join(node.dir, "group-*", "lost")):
                os.remove(mark)
                os.symlink("lost", mark)
            node.start()
        for node in us:
            wait_for(lambda node=node: group(node, "us")["role"] == "retired", what="%r to stay out" % node)
            expect("Check the disk" in node.log_text(), "%r says why:\n%s", node, node.log_text()[-2000:])


@test
def a_region_that_is_needed_is_not_removed():
    """A group that survives the loss of a region needs three of them."""
    with Cluster(3, regions=REGIONS) as cluster:
        region(cluster, "move", "asia", "us")
        cluster.nodes[1].call("LOCKSTEP", "GROUP", "us", "SURVIVES", "REGION")
        expect("survives node" in region(cluster, "remove", "asia", code=1), "a region with voters")
        expect("no region" in region(cluster, "remove", "mars", code=1), "an unknown region")


@test
def the_removal_of_a_region_outlasts_a_silence_after_its_checks():
    """--addr is a relay for LOCKSTEP STATUS, which breaks all connections after the first."""
    with Cluster(3, regions=REGIONS) as cluster:
        eu, asked = cluster.nodes[0], itertools.count(1)

        def answer(_):
            if next(asked) > 1:
                raise EOFError("the connection breaks")
            return bulk(json.dumps(eu.status()))

        region(cluster, "move", "asia", "us")
        with HostileServer(answer) as relay:
            run = lockstep("region", "remove", "asia", "--timeout-ms", 10000, "--addr", "%s:%d" % (HOST, relay.port))
        expect_equal(run.returncode, 0, "exit code: %s%s" % (run.stdout, run.stderr))
        expect_equal({member["region"] for member in group(eu, "us")["members"]}, {"eu", "us"}, "regions")


@test
def a_damaged_copy_is_repaired():
    """The node gets an empty copy with the next number, catches up, and votes again. Its other groups stay as they are."""
    with Cluster(9, regions=REGIONS) as cluster:
        eu, bad = cluster.nodes[0], cluster.nodes[4]
        for number in range(100):
            eu.call("SET", "us:%d" % number, number)
        bad.kill()
        damage(os.path.join(bad.dir, "group-2"))
        bad.start()
        for copy in (2, 3):  # the second time it is sound
            repair(cluster, "us", bad)
            own = group(bad, "us")
            expect_equal(own["copy"], copy, "number of the copy")
            expect_equal([member["voter"] for member in own["members"] if member["id"] == bad.id], [True], "its vote")
        expect_equal(sorted(name for name in os.listdir(bad.dir) if name.startswith("group-")),
                     ["group-%d" % number for number in range(1, 6)], "folders")
        in_region(cluster, "us")[0].kill()  # now the repaired copy is needed for a majority
        expect_equal(eu.call("SET", "us:new", "value"), "OK", "a write")
        expect_equal([bad.call("GET", "us:%d" % n) for n in range(100)], [b"%d" % n for n in range(100)], "keys")


def repair(cluster, name, node):
    run = lockstep("group", "repair", name, node.id, "--addr", "%s:%d" % (HOST, cluster.nodes[0].port))
    expect_equal(run.returncode, 0, "%s%s" % (run.stdout, run.stderr))


def folder_of(node, name):
    """Where the node has its copy of a group."""
    with open(os.path.join(node.dir, "groups"), encoding="ascii") as file:
        return os.path.join(node.dir, "group-" + re.search(r"(\d+) %s\b" % name, file.read()).group(1))


@test
def a_copy_of_another_group_is_repaired_before_a_recovery():
    """A node of eu can't use its copy of the group asia, and us is lost. The recovery says what comes first, and then it is
    done."""
    with Cluster(6, regions=REGIONS) as cluster:
        eu, bad = cluster.nodes[0], cluster.nodes[3]
        for name in REGIONS:
            eu.call("SET", name + ":key", name)
        bad.kill()
        damage(folder_of(bad, "asia"))
        start_without(bad, "asia")
        lose(cluster, "us")
        wait_for(lambda: group(eu, "us")["leader"] == 0, what="the group us to have no leader")
        expect_advice(cluster, "first run `lockstep group repair asia %d`" % bad.id)
        repair(cluster, "asia", bad)
        region(cluster, "recover", "--yes")
        for node in cluster.live():
            for name in REGIONS:
                expect_equal(node.call("GET", name + ":key"), name.encode(), "%s:key at %r" % (name, node))


@test
def a_node_that_joins_later_does_not_meet_a_stand_in():
    """The new node has never met the damaged copy, so it would count what the stand-in acknowledges. When the new node
    leads, the other one can get a new copy all the same."""
    ports = free_ports(2)
    with Cluster(4, regions=("eu", "us", "us", "us")) as cluster:
        bad, new = cluster.nodes[3], Joiner(cluster, 5, ports)
        bad.call("SET", "us:key", "value")
        repair(cluster, "us", bad)
        bad.kill()
        damage(folder_of(bad, "us"))
        start_without(bad, "us")
        new.seed = cluster.nodes[0]
        new.start()
        member(cluster, "add", 5, "%s:%d:%d" % (HOST, new.port, new.peer_port), "us")
        cluster.nodes.append(new)
        wait_for(lambda: 5 in voters(new, "us"), what="node 5 to vote in the group us")
        wait_for(lambda: leader_of(cluster, "us") is new or
                 not leader_of(cluster, "us").call("LOCKSTEP", "TRANSFER", 5, "GROUP", "us"), what="node 5 to lead us")
        expect_equal([m["copy"] for m in group(new, "us")["members"] if m["id"] == 4], [0], "the copy that node 5 has met")
        repair(cluster, "us", bad)
        expect_equal(bad.call("GET", "us:key"), b"value", "the key")
    release_ports(ports)


@test
def the_node_with_the_chosen_copy_is_lost_too():
    """Another copy takes its place. When the node returns, it follows."""
    with Cluster(5, regions=THREE_IN_EU) as cluster:
        eu = cluster.nodes[0]
        eu.call("SET", "us:key", "value")
        lose(cluster, "us")
        chosen = cluster.nodes[3]
        # As far as `region recover` comes before it lets the chosen node make the new group.
        new_uuid = "0123456789abcdef" * 2
        record(cluster, "CLOSE", group(eu, "us")["cluster"], new_uuid, "asia")
        record(cluster, "SOURCE", new_uuid, chosen.id)
        chosen.kill()
        expect_advice(cluster, "--without %d" % chosen.id)
        region(cluster, "recover", "--yes", "--without", str(chosen.id))
        for node in cluster.live():
            expect_equal(node.call("GET", "us:key"), b"value", "the key at %r" % node)
        chosen.start()
        wait_for(lambda: group(chosen, "us")["role"] == "retired", what="the node to learn of it")
        region(cluster, "recover", "--yes")
        expect_equal(chosen.call("GET", "us:key"), b"value", "the key at %r" % chosen)


def record(cluster, *words):
    """Let the living groups record a step of the recovery of us."""
    for name in ("eu", "asia"):
        tell(cluster, name, *words, "GROUP", name)


@test
def a_group_is_added():
    """All nodes have it, and it owns the keys that it is given."""
    with Cluster(6, regions=REGIONS) as cluster:
        eu = cluster.nodes[0]
        for name in REGIONS:
            eu.call("SET", name + ":key", name)
        run = lockstep("group", "add", "orders", "us", "--addr", "%s:%d" % (HOST, eu.port))
        expect_equal(run.returncode, 0, "%s%s" % (run.stdout, run.stderr))
        run = lockstep("prefix", "give", "order:", "orders", "--addr", "%s:%d" % (HOST, eu.port))
        expect_equal(run.returncode, 0, "%s%s" % (run.stdout, run.stderr))
        wait_for(lambda: sum(member["voter"] for member in group(eu, "orders")["members"]) == 2, what="two voters")
        for node in cluster.nodes:
            expect_equal(node.call("SET", "order:%d" % node.id, "new"), "OK", "a write to the new group")
            for name in REGIONS:
                expect_equal(node.call("GET", name + ":key"), name.encode(), "%s:key at %r" % (name, node))
        expect_equal(group(eu, "orders")["home"], "us", "the home")
        cluster.stop()
        cluster.start()
        expect_equal(eu.call("GET", "order:2"), b"new", "a key after a restart")


@test
def the_newest_copy_is_not_overlooked():
    """Only one node outside the lost region has the last write, and it does not answer when the copy is chosen."""
    with Cluster(7, regions=REGIONS) as cluster:
        us, newest = in_region(cluster, "us"), cluster.nodes[6]
        others = [node for node in cluster.nodes if node not in us and node is not newest]
        us[0].call("SET", "us:key", "old")
        written = group(us[0], "us")["last"]
        for node in others:
            wait_for(lambda node=node: group(node, "us")["last"] >= written, what="%r to have the key" % node)
            node.pause()
        us[0].call("SET", "us:key", "new")
        wait_for(lambda: group(newest, "us")["last"] == group(us[0], "us")["last"], what="the copy")
        lose(cluster, "us")
        newest.pause()
        for node in others:
            node.resume()
        expect_advice(cluster, "--without %d" % newest.id)
        long_ids = ",".join(str(2**62 + i) for i in range(14))
        expect_advice(cluster, "--without %s,%d" % (long_ids, newest.id), "--without", long_ids)
        newest.resume()
        region(cluster, "recover", "--yes")
        for node in cluster.live():
            expect_equal(node.call("GET", "us:key"), b"new", "the key at %r" % node)


@test
def two_operators_recover_a_group():
    """Each of them has begun with another new group, and another group has recorded it."""
    with Cluster(6, regions=REGIONS) as cluster:
        eu = cluster.nodes[0]
        eu.call("SET", "us:key", "value")
        lost = group(eu, "us")["cluster"]
        lose(cluster, "us")
        wait_for(lambda: all(group(node, "us")["leader"] == 0 for node in cluster.live()), what="no leader of us")
        for number, name in enumerate(("eu", "asia"), 1):
            tell(cluster, name, "CLOSE", lost, "%032x" % number, "eu", "GROUP", name)
        region(cluster, "recover", "--yes")
        for node in cluster.live():
            expect_equal(node.call("GET", "us:key"), b"value", "the key at %r" % node)


@test
def the_new_group_is_lost_too():
    """Its first node fails when the other nodes have just begun to follow."""
    with Cluster(5, regions=THREE_IN_EU) as cluster:
        eu, last = cluster.nodes[0], cluster.nodes[4]
        eu.call("SET", "us:key", "value")
        lose(cluster, "us")
        address = "%s:%d" % (HOST, last.port)

        def followed():
            successor = group(last, "us").get("successor", {})
            return successor.get("source") if successor.get("runs") else None

        argv = [lockstep_path(), "region", "recover", "--yes", "--addr", address]
        with subprocess.Popen(argv, stdout=subprocess.DEVNULL, stderr=subprocess.DEVNULL) as command:
            source = wait_for(followed, what="the new group to run")  # shown until `last` restarts, after all others
            cluster.node(source).kill()
            command.kill()
        wait_for(lambda: all(group(node, "us")["leader"] != source for node in cluster.live()), what="it to be missed")
        region(cluster, "recover", "--yes", "--without", str(source))
        for node in cluster.live():
            expect_equal(node.call("GET", "us:key"), b"value", "the key at %r" % node)


@test
def a_group_does_not_take_its_own_place():
    """An operator's command that has seen both an old copy and the new group may ask for this."""
    with Cluster(3, regions=REGIONS) as cluster:
        lost = group(cluster.nodes[0], "us")["cluster"]
        lose(cluster, "us")
        wait_for(lambda: all(group(node, "us")["leader"] == 0 for node in cluster.live()), what="no leader of us")
        new = ["%032x" % number for number in (1, 2)]
        for old, newer in ((lost, new[0]), (new[0], new[1])):
            for name in ("eu", "asia"):
                tell(cluster, name, "CLOSE", old, newer, "eu", "GROUP", name)
        wait_for(lambda: all(group(node, "us").get("successor", {}).get("uuid") == new[1] for node in cluster.live()),
                 what="all to know the newest group")
        for old, newer in ((new[1], new[1]), (new[1], new[0]), (new[1], lost)):
            words = ("LOCKSTEP", "RECOVER", "CLOSE", old, newer, "eu", "GROUP", "eu")
            wait_for(lambda: "not newer" in str(refusal(leader_of(cluster, "eu"), *words)), what="the refusal")


def swap_folder(node, number, saved):
    """Put back a group's folder of an earlier time."""
    folder = os.path.join(node.dir, "group-%d" % number)
    shutil.rmtree(folder)
    shutil.copytree(saved, folder)


@test
def two_lost_groups_do_not_own_the_same_keys():
    """The group us gave a prefix to asia, and both are lost. The copy of us with which its new group begins is older than
    that. So the new group of us has the keys, and its clients use them."""
    with Cluster(3, regions=REGIONS) as cluster:
        node = cluster.nodes[0]
        node.call("SET", "us:key", "value")
        node.stop()
        old = {number: os.path.join(cluster.dir, "old-%d" % number) for number in (2, 3)}
        for number, saved in old.items():
            shutil.copytree(os.path.join(node.dir, "group-%d" % number), saved)
        node.start().wait_up()
        addr = ("--addr", "%s:%d" % (HOST, node.port))
        wait_for(lambda: lockstep("prefix", "give", "us:cart:", "asia", *addr).returncode == 0, what="the prefix")
        node.call("SET", "us:cart:1", "lost")
        wait_for(lambda: group(node, "asia")["last"] == group(cluster.nodes[2], "asia")["last"], what="the copy")
        cluster.stop()
        new = os.path.join(cluster.dir, "new-3")
        shutil.copytree(os.path.join(node.dir, "group-3"), new)
        for number, saved in old.items():
            swap_folder(node, number, saved)
        node.start()
        lost = group(node, "us")["cluster"]

        def replaced():
            lockstep("region", "recover", "--yes", "--wait", "0", *addr)
            return group(node, "us")["cluster"] != lost

        wait_for(replaced, what="a new group of us")
        expect_equal(wait_for(lambda: node.call("SET", "us:cart:2", "kept"), what="a write"), "OK", "a write")
        node.stop()
        swap_folder(node, 3, new)
        node.start().wait_up()
        region(cluster, "recover", "--yes")
        expect_equal(node.call("GET", "us:cart:2"), b"kept", "what the new group has acknowledged")


@test
def a_repair_does_not_stop_a_group():
    """The group us has two voters, and needs both. One gives its vote up before it gets a new copy."""
    with Cluster(6, regions=REGIONS) as cluster:
        eu, node = cluster.nodes[0], in_region(cluster, "us")[1]
        repair(cluster, "us", node)
        expect_equal(eu.call("SET", "us:key", "value"), "OK", "a write")
        expect_equal([member["copy"] for member in group(eu, "us")["members"] if member["id"] == node.id], [2], "copy")


@test
def a_repair_that_would_stop_a_group_is_refused():
    """One of three voters is down. The two others go on."""
    with Cluster(9, regions=REGIONS) as cluster:
        eu, us = cluster.nodes[0], in_region(cluster, "us")
        us[0].kill()
        wait_for(lambda: group(eu, "us")["leader"] not in (0, us[0].id), what="a leader of us")
        run = lockstep("group", "repair", "us", us[1].id, "--wait", "5", "--addr", "%s:%d" % (HOST, eu.port))
        expect_equal(run.returncode, 1, run.stdout)
        expect("too few of the voters would answer" in run.stderr, run.stderr)
        expect_equal(eu.call("SET", "us:key", "value"), "OK", "a write")


@test
def another_node_votes_for_a_repaired_one():
    """The group survives a region. So two of three nodes in a region vote, and the third one takes over."""
    with Cluster(9, regions=REGIONS) as cluster:
        run = lockstep("group", "set", "us", "survives", "region", "--addr", "%s:%d" % (HOST, cluster.nodes[0].port))
        expect_equal(run.returncode, 0, run.stderr)
        voters = {member["id"] for member in group(cluster.nodes[0], "us")["members"] if member["voter"]}
        repair(cluster, "us", next(node for node in in_region(cluster, "us") if node.id in voters))


def has_group(node, name):
    return any(group["name"] == name and group["leader"] for group in node.status()["groups"])


@test
def a_group_begins_on_another_node():
    """The node on which two groups were to begin is lost before others follow. It has begun one of them, and finds out
    when it returns."""
    with Cluster(5, regions=THREE_IN_US) as cluster:
        eu, lost = cluster.nodes[0], in_region(cluster, "us")[0]

        def begin(number, name):
            tell(cluster, "eu", "ADD", name, "%032x" % number, "us", lost.id)

        begin(1, "orders")
        wait_for(lambda: lost.call("LOCKSTEP", "RECOVER", "RENEW") == "OK this node restarts", what="a restart")
        wait_for(lambda: has_group(lost, "orders"), what="the new group")
        begin(2, "carts")
        lost.kill()
        wait_for(lambda: group(eu, "us")["leader"] not in (0, lost.id), what="a leader of us")
        for name in ("carts", "orders"):
            run = lockstep("group", "add", name, "us", "--without", lost.id, "--addr", "%s:%d" % (HOST, eu.port))
            expect_equal(run.returncode, 0, "%s%s" % (run.stdout, run.stderr))
        lost.start()
        wait_for(lambda: group(lost, "orders")["role"] == "retired", what="the node to learn of it")
        region(cluster, "recover", "--yes")
        expect_equal(group(lost, "orders")["cluster"], group(eu, "orders")["cluster"], "its new copy")


def begin_alone(cluster, name, number, home="us"):
    """A group is added, and runs on one node at home, which the others may follow from now on."""
    source, uuid = in_region(cluster, home)[0], "%032x" % number
    tell(cluster, "eu", "ADD", name, uuid, home, source.id)
    wait_for(lambda: source.call("LOCKSTEP", "RECOVER", "RENEW") == "OK this node restarts", what="a restart")
    wait_for(lambda: has_group(source, name), what="the new group")
    tell(cluster, "eu", "FOLLOW", uuid)
    return source


def add_group(cluster, name, *words, home="us", code=0):
    addresses = ",".join("%s:%d" % (HOST, node.port) for node in cluster.live())
    run = lockstep("group", "add", name, home, "--addr", addresses, *words)
    expect_equal(run.returncode, code, "exit code of group add %s: %s%s" % (name, run.stdout, run.stderr))
    return run.stdout + run.stderr


def give_prefix(cluster, prefix, name):
    run = lockstep("prefix", "give", prefix, name, "--addr", "%s:%d" % (HOST, cluster.live()[0].port))
    expect_equal(run.returncode, 0, "%s%s" % (run.stdout, run.stderr))


def lose_alone(cluster, source):
    """That node is lost before any other has a copy. Then the others restart in vain."""
    source.kill()
    wait_for(lambda: group(cluster.nodes[0], "us")["leader"] not in (0, source.id), what="a leader of us")


def awaits(node, name):
    """Has the node an empty copy of the group?"""
    return any(group["name"] == name and not group["members"] for group in node.status()["groups"])


def wait_in_vain(node, name):
    """The node restarts to follow a leaderless group. It is polled as by a job."""
    wait_for(lambda: node.call("LOCKSTEP", "RECOVER", "RENEW") != "OK this node restarts" and awaits(node, name),
             what="%r to wait for its copy" % node)
    wait_for(lambda: all(group["leader"] for group in node.status()["groups"] if group["name"] != name),
             what="%r to be back" % node)


@test
def a_leader_that_lacks_an_added_group_keeps_its_prefixes():
    """All nodes are in one region. One of them is down while a group is added, and leads the first group later."""
    with Cluster(3, regions=("eu",)) as cluster:
        others, away = cluster.nodes[:2], cluster.nodes[2]
        away.kill()
        add_group(cluster, "orders", "--without", str(away.id), home="eu")
        give_prefix(cluster, "order:", "orders")
        expect_equal(others[0].call("SET", "order:1", "one"), "OK", "a write to the new group")
        for node in others:
            node.kill()
        away.start()
        wait_for(lambda: away.once("PING"), what="the node to load its data")
        with away.client() as early:
            expect_equal(early.pipeline([("MULTI",), ("DBSIZE",)]), ["OK", "QUEUED"], "before it knows of the group")
            cluster.start()
            why = str(early.pipeline([("EXEC",)])[0])
            expect("belong to a group" in why, "a transaction leaves out the keys of orders: %s", why)

        def leads():
            leader = leader_of(cluster, "eu")
            return leader is away or leader.call("LOCKSTEP", "TRANSFER", away.id) is None

        wait_for(leads, what="the node without the group to lead")
        expect_equal(others[0].call("SET", "key", "two"), "OK", "a write to the first group")
        why = str(refusal(away, "LOCKSTEP", "PREFIX", "GIVE", "new:", "orders"))
        expect("does not have the group orders yet" in why, "the operator is told what is missing, not %s", why)
        away.wait_applied(others[0].status()["applied"])
        for command in (("KEYS", "*"), ("SCAN", 0), ("FLUSHALL",), ("DBSIZE",), ("SWAPDB", 0, 1), ("FUNCTION", "FLUSH"),
                        ("CLUSTER", "COUNTKEYSINSLOT", 1), ("CLUSTER", "GETKEYSINSLOT", 1, 1)):
            why = str(refusal(away, *command))
            expect("belong to a group" in why, "%s leaves out the keys of orders: %s", command[0], why)
        cluster.stop()
        cluster.start()
        for node in others:
            expect_equal(node.call("GET", "order:1"), b"one", "the key at %r" % node)
        add_group(cluster, "orders", home="eu")
        expect_equal(away.call("GET", "order:1"), b"one", "the key at the node that was away")


@test
def an_added_group_whose_only_copy_is_lost_begins_again():
    """The other nodes at its home wait for their copies."""
    with Cluster(5, regions=THREE_IN_US) as cluster:
        source = begin_alone(cluster, "orders", 1)
        lose_alone(cluster, source)
        for node in in_region(cluster, "us")[1:]:
            wait_in_vain(node, "orders")
        text = add_group(cluster, "carts", "--wait", "1", code=1)
        expect("waits for a copy of orders" in text, "it says what to do: %s", text)
        for name in ("orders", "carts"):
            add_group(cluster, name, "--without", str(source.id))
        give_prefix(cluster, "order:", "orders")
        expect_equal(cluster.nodes[0].call("SET", "order:1", "new"), "OK", "a write to the new group")
        source.start()
        wait_for(lambda: group(source, "orders")["role"] == "retired", what="the node to learn of it")
        region(cluster, "recover", "--yes")
        expect_equal(source.call("GET", "order:1"), b"new", "the key at the node that returned")


@test
def keys_of_an_added_group_are_not_given_up_in_passing():
    """A prefix belongs to the group. So the only node that has run it may have keys, and that node is lost."""
    with Cluster(5, regions=THREE_IN_US) as cluster:
        source = begin_alone(cluster, "orders", 1)
        lose_alone(cluster, source)
        for node in in_region(cluster, "eu"):
            wait_in_vain(node, "orders")
        give_prefix(cluster, "order:", "orders")
        text = add_group(cluster, "orders", code=1)
        expect("--without %d" % source.id in text, "it says what to do: %s", text)
        add_group(cluster, "orders", "--without", str(source.id))
        expect_equal(cluster.nodes[0].call("SET", "order:1", "new"), "OK", "a write to the new group")


def begin_again(cluster, *words):
    """Asks the first group for a group orders at another home. Returns the leader's refusal."""
    leader = leader_of(cluster, "eu")
    return str(refusal(leader, "LOCKSTEP", "RECOVER", "ADD", "orders", "%032x" % 2, "eu", leader.id, *words))


def give_from_home(cluster):
    """The prefix us:order: goes to the group orders, which only nodes of us have, and other nodes learn of it."""
    wait_for(lambda: leader_of(cluster, "us").call("LOCKSTEP", "PREFIX", "GIVE", "us:order:", "orders"), what="the prefix")
    wait_for(lambda: [b"us:order:", b"orders", b"unknown"] in leader_of(cluster, "eu").call("LOCKSTEP", "PREFIX", "LIST"),
             what="the leader of eu to learn of the prefix")


@test
def keys_of_an_added_group_that_nobody_follows_are_not_given_up():
    """`group add` was interrupted. The group runs on one node, and has a prefix already."""
    with Cluster(3, regions=REGIONS) as cluster:
        source = in_region(cluster, "us")[0]
        tell(cluster, "eu", "ADD", "orders", "%032x" % 1, "us", source.id)
        wait_for(lambda: source.call("LOCKSTEP", "RECOVER", "RENEW") == "OK this node restarts", what="a restart")
        wait_for(lambda: has_group(source, "orders"), what="the new group")
        give_from_home(cluster)
        expect_equal(source.call("SET", "us:order:1", "kept"), "OK", "a write to the new group")
        source.kill()
        wait_for(lambda: "--without %d" % source.id in begin_again(cluster), what="the refusal")


@test
def a_group_that_may_run_on_nodes_that_are_cut_off_is_not_replaced():
    """Both nodes at its home have the group. They are silent, and no other node has a copy."""
    with Cluster(6, regions=REGIONS) as cluster:
        source, other = begin_alone(cluster, "orders", 1), in_region(cluster, "us")[1]
        wait_for(lambda: other.call("LOCKSTEP", "RECOVER", "RENEW") == "OK this node restarts", what="a restart")
        wait_for(lambda: has_group(other, "orders"), what="the other node to follow")
        give_from_home(cluster)
        other.kill()
        source.kill()  # last: nothing speaks against giving it up while the other one is heard
        wait_for(lambda: "may still run on node %d" % other.id in begin_again(cluster, source.id), what="the refusal")
        run = lockstep("member", "remove", other.id, "--addr", "%s:%d" % (HOST, leader_of(cluster, "eu").port))
        expect_equal(run.returncode, 0, "%s%s" % (run.stdout, run.stderr))
        expect_equal(begin_again(cluster, source.id), "None", "the refusal after its removal")


@test
def a_cluster_has_at_most_16_groups():
    """Those that are recorded count, whether or not they run. Each of them can begin again."""
    with Cluster(3, regions=REGIONS) as cluster:
        node = in_region(cluster, "us")[0]
        for number in range(13):
            tell(cluster, "eu", "ADD", "g%d" % number, "%032x" % (number + 1), "us", node.id)

        def add(name):
            return str(refusal(leader_of(cluster, "eu"), "LOCKSTEP", "RECOVER", "ADD", name, "%032x" % 14, "us", node.id))

        names = ("g%d" % number for number in itertools.count(13))  # one may be taken before g12 is recorded
        wait_for(lambda: "at most 16 groups" in add(next(names)), what="the refusal")
        wait_for(lambda: add("g12") == "None", what="the last one to be taken again")


@test
def nodes_without_votes_restart_one_after_the_other():
    """Nobody votes in asia. Its nodes follow a new group by themselves, and one of them is always there."""
    with Cluster(6, regions=REGIONS) as cluster:
        eu, asia = cluster.nodes[0], in_region(cluster, "asia")
        region(cluster, "move", "asia", "eu")
        pids = {node.id: node.log_text().count("serving clients") for node in asia}
        uuid = "%032x" % 1
        tell(cluster, "eu", "ADD", "orders", uuid, "us", cluster.nodes[1].id)
        wait_for(lambda: cluster.nodes[1].call("LOCKSTEP", "RECOVER", "RENEW") == "OK this node restarts", what="a restart")
        wait_for(lambda: has_group(cluster.nodes[1], "orders"), what="the new group")
        tell(cluster, "eu", "FOLLOW", uuid)

        def away():
            """When each node was away: from its decision until it served clients again."""
            times = []
            for node in asia:
                lines = node.log_text().splitlines()
                begins = [line.split()[0] for line in lines if "restarting, since" in line]
                ends = [line.split()[0] for line in lines if "serving clients" in line][pids[node.id]:]
                times += zip(begins, ends)
            return sorted(times) if len(times) == len(asia) else None

        first, second = wait_for(away, what="both nodes to follow")
        expect(first[1] < second[0], "both nodes were away: %s and %s", first, second)


@test
def a_group_without_known_members_is_not_closed():
    """The only node that answers has an empty copy. So nobody knows whether the group is lost."""
    with Cluster(3, regions=REGIONS) as cluster:
        node = cluster.nodes[0]
        cluster.stop()
        with open(os.path.join(node.dir, "renewal"), "w", encoding="ascii") as order:
            order.write((ORDER % "").replace("source yes", "source no"))
        node.start().wait_up()
        expect_advice(cluster, "all copies of us that answer are empty")
        expect("successor" not in group(node, "us"), "the group was closed")


def wait_alone(node, name):
    """The node of asia has restarted, leads the group of its region, and has an empty copy of the group `name`."""
    wait_for(lambda: awaits(node, name), what="%r to wait for its copy" % node)
    wait_for(lambda: group(node, "asia")["leader"] == node.id and group(node, "eu")["members"], what="%r to be back" % node)


def begin_and_lose(cluster, home):
    """A region is lost on which a group has just begun. No other node has a copy of that group."""
    for name in REGIONS:
        cluster.nodes[0].call("SET", name + ":key", name)
    begin_alone(cluster, "orders", 1, home)
    waits, = in_region(cluster, "asia")
    wait_for(lambda: waits.call("LOCKSTEP", "RECOVER", "RENEW") == "OK this node restarts", what="a restart")
    waits.kill()
    lose(cluster, home)
    waits.start()
    wait_alone(waits, "orders")


def expect_whole(cluster):
    """All keys are there, and the added group takes some."""
    give_prefix(cluster, "order:", "orders")
    for node in cluster.live():
        for name in REGIONS:
            expect_equal(node.call("GET", name + ":key"), name.encode(), "%s:key at %r" % (name, node))
        expect_equal(node.call("SET", "order:%d" % node.id, "new"), "OK", "a write to the added group")


def expect_addition_first(cluster):
    expect_advice(cluster, "First run `lockstep group add orders")
    add_group(cluster, "orders", home="eu")
    region(cluster, "recover", "--yes")
    expect_whole(cluster)


@test
def a_region_is_lost_on_which_an_added_group_has_begun():
    """`region recover` says that the added group comes first, and `group add` does not wait for the lost region."""
    with Cluster(3, regions=REGIONS) as cluster:
        begin_and_lose(cluster, "us")
        expect_addition_first(cluster)


@test
def a_group_is_added_before_a_lost_one_is_replaced():
    """The added group was to begin in the lost region, and may have run there. No other node has an empty copy of it."""
    with Cluster(3, regions=REGIONS) as cluster:
        for name in REGIONS:
            cluster.nodes[0].call("SET", name + ":key", name)
        begin_alone(cluster, "orders", 1)
        lose(cluster, "us")
        expect_addition_first(cluster)


@test
def the_first_group_is_lost_with_an_added_one():
    """Only the first group can record that the added one begins again. So the first group is recovered before."""
    with Cluster(3, regions=REGIONS) as cluster:
        begin_and_lose(cluster, "eu")
        region(cluster, "recover", "--yes")
        add_group(cluster, "orders", home="us")
        expect_whole(cluster)


@test
def an_older_copy_is_put_back():
    """The node with the new copy of a group is lost, and the only other one had just begun to follow."""
    with Cluster(3, regions=REGIONS) as cluster:
        first, _, last = cluster.nodes
        first.call("SET", "us:key", "value")
        lose(cluster, "us")
        wait_for(lambda: group(last, "us")["leader"] == 0, what="the group us to have no leader")
        new_uuid = "0123456789abcdef" * 2
        record(cluster, "CLOSE", group(last, "us")["cluster"], new_uuid, "asia")
        record(cluster, "SOURCE", new_uuid, first.id)
        wait_for(lambda: first.call("LOCKSTEP", "RECOVER", "RENEW") == "OK this node restarts", what="a restart")
        wait_for(lambda: group(first, "us")["leader"] == first.id, what="the new group")
        record(cluster, "FOLLOW", new_uuid)
        wait_for(lambda: last.call("LOCKSTEP", "RECOVER", "RENEW") == "OK this node restarts", what="a restart")
        last.kill()
        first.kill()
        last.start()
        wait_alone(last, "us")
        region(cluster, "recover", "--yes", "--without", str(first.id))  # the first group
        expect_advice(cluster, "put back an older copy of us")
        last.stop()
        path = os.path.join(last.dir, "groups")
        with open(path, encoding="ascii") as file:
            lines = re.sub(r"(?m)^[0-9]+ us$", "2 us", file.read())
        with open(path, "w", encoding="ascii") as file:
            file.write(lines)
        last.start()
        wait_for(lambda: group(last, "us")["role"] == "retired" and group(last, "asia")["leader"], what="the older copy")
        region(cluster, "recover", "--yes", "--without", str(first.id))
        expect_equal(last.call("GET", "us:key"), b"value", "the key")
