"""Merge groups whose region is lost, removed or added, and those of a restored cluster."""

import contextlib
import itertools
import json
import os
import signal
import subprocess
import time
from pathlib import Path

from cluster import HOST, PATIENCE, Node, Process, RespError, lockstep_path, wait_for
from harness import expect, expect_equal, expect_error, test
from merge import Merged


class BareNode(Node):
    """Starts without member lines: it is restored, or joins."""

    def argv(self, flags=()):
        return [self.cluster.binary, "--id", self.id, "--dir", self.dir, "--bind", HOST, "--port", self.port,
                "--peer-port", self.peer_port, *flags]


def offline(*words, code=0):
    run = subprocess.run([lockstep_path(), *map(str, words)], capture_output=True, text=True, timeout=PATIENCE)
    expect_equal(run.returncode, code, "exit code of lockstep %s: %s" % (words, run.stdout + run.stderr))
    return run.stdout if code == 0 else run.stderr


def merge_groups(node):
    """name -> uuid"""
    groups = json.loads(node.call("LOCKSTEP", "STATUS"))["groups"]
    return {group["name"]: group["cluster"] for group in groups if group["name"].endswith("+")}


def origins(cluster, group):
    """origin -> state, by a backup of the group."""
    path = os.path.join(cluster.dir, "origins.snap")
    cluster.run("backup", path, "--group", group)
    lines = [json.loads(line) for line in offline("dump", "--keys", "--json", path).splitlines()]
    os.remove(path)
    return {line["origin"]: line["state"] for line in lines if "origin" in line}


def wait_sealed(cluster, uuids):
    for group in merge_groups(cluster.live()[0]):
        wait_for(lambda group=group: all(state == "sealed" for state in map(origins(cluster, group).get,
                                                                            (uuid[24:] for uuid in uuids))),
                 what="%s to seal the origins of %s" % (group, uuids), interval=0.2)


def count_everywhere(cluster, total):
    """Adds 1 to m:n in each live region. It was `total` before; returns what it is now."""
    for node in cluster.live():
        node.call("INCR", "m:n")
    total += len(cluster.live())
    cluster.wait_merged("m:")
    cluster.wait_value(b"%d" % total, "GET", "m:n")
    return total


@contextlib.contextmanager
def restored(regions, *sources, command="restore"):
    """A new cluster with one node in each region, or with one node if there are none."""
    cluster = Merged(regions=regions or ("",))
    cluster.nodes = [BareNode(cluster, node.id, node.port, node.peer_port) for node in cluster.nodes]
    nodes = ",".join("%d=%s:%d:%d%s" % (node.id, HOST, node.port, node.peer_port, "/" + regions[node.id - 1] if regions
                                        else "") for node in cluster.nodes)
    same = []
    for node in cluster.nodes:
        made = json.loads(offline(command, *sources, "--to", node.dir, "--id", node.id, "--nodes", nodes, "--json", *same))
        same = ["--uuid", made["uuid"], "--data", made["data"]]
    with cluster:
        yield cluster


def forbid_jobs(nodes):
    """From now on the command line does the work itself, as it does for an older cluster."""
    nodes[0].call("ACL", "SETUSER", "default", "-lockstep|job")
    for node in nodes:
        wait_for(lambda node=node: b"-lockstep|job" in node.call("ACL", "LIST")[0], what="the new rules")


def run_in_pieces(cluster, seeds, *words):
    """Kills the command whenever it reports a step that it has not reported before, and runs it again. Returns the exit
    code and the messages of the last run."""
    seen = set()
    argv = [lockstep_path(), *words, "--addr", ",".join("%s:%d" % (HOST, node.port) for node in seeds)]
    while True:
        with subprocess.Popen(argv, stdout=subprocess.DEVNULL, stderr=subprocess.PIPE, text=True) as run:
            said = ""
            for line in run.stderr:
                said += line
                if line not in seen and not any(word in line for word in ("lockstep", "note:", "catches up", "not answer")):
                    seen.add(line)
                    run.kill()
                    break
        for node in cluster.nodes:
            node._drop_status_client()  # it may have restarted
        if run.returncode >= 0:
            expect(len(seen) >= 3, "too few interruptions: %r", seen)
            for node in seeds:
                node.wait_up()  # the run before may have restarted the last one
            return run.returncode, said


@test
def a_lost_region_ends_its_merge_group_and_may_return():
    with Merged("m:") as cluster:
        eu, us, asia = cluster.nodes
        us.call("SET", "m:deleted", 1)
        total = count_everywhere(cluster, 0)
        old = merge_groups(eu)["us+"]
        cluster.cut("eu")
        us.call("SET", "m:only-asia", 1)
        total += 10
        us.call("INCRBY", "m:n", 10)
        cluster.wait_value(b"%d" % total, "GET", "m:n", nodes=[asia])
        cluster.cut("us")
        us.call("SET", "m:lost", 1)
        us.call("INCRBY", "m:n", 1000)
        expect_equal(eu.call("DEL", "m:deleted"), 1, "keys deleted")
        us.kill()
        cluster.heal()

        said = cluster.run("region", "recover", "--yes")
        expect("us+ has ended" in said and "eu+ is lost" not in said and "asia+ is lost" not in said, said)
        for node in (eu, asia):
            expect_equal(sorted(merge_groups(node)), ["asia+", "eu+"], "merge groups of %r" % node)
        total = count_everywhere(cluster, total)
        wait_sealed(cluster, [old])
        cluster.wait_value([b"1", None, None], "MGET", "m:only-asia", "m:deleted", "m:lost")
        expect("Nothing to recover" in cluster.run("region", "recover", "--yes"), "a second recovery")

        us.start()
        wait_for(lambda: "us+" not in merge_groups(us), what="the node that returns to drop its merge group")
        wait_for(lambda: us.once("GET", "home") is None, what="the node to serve")
        with us.client() as client:
            expect("prefix merge" in expect_error(client, "CLUSTERDOWN", "GET", "m:lost"), "advice without a merge group")
        cluster.run("prefix", "merge", "m:")
        new = merge_groups(eu)["us+"]
        expect(new != old and new[:24] == old[:24], "the uuid %s after %s" % (new, old))
        total = count_everywhere(cluster, total)
        cluster.wait_value([b"1", None, None], "MGET", "m:only-asia", "m:deleted", "m:lost")


@test
def merge_keys_outlive_the_first_region():
    with Merged("m:") as cluster:
        eu, us, _ = cluster.nodes
        total = count_everywhere(cluster, 0)
        old = merge_groups(eu)["eu+"]
        eu.kill()
        cluster.run("region", "recover", "--yes")
        cluster.run("region", "remove", "eu")
        count_everywhere(cluster, total)
        wait_sealed(cluster, [old])
        cluster.run("prefix", "merge", "later:")
        us.call("SET", "later:1", "x")
        cluster.wait_value(b"x", "GET", "later:1")


@test
def a_merge_group_with_damaged_files_is_repaired_or_replaced():
    def damage(node, group):
        node.stop()
        with open(os.path.join(node.dir, "groups")) as names:
            number = next(line.split()[0] for line in names if line.split()[-1] == group)
        with open(os.path.join(node.dir, "group-" + number, "state"), "r+b") as file:
            file.write(b"damaged" * (os.path.getsize(file.name) // 7))
        node.start().wait_up()

    with Merged("m:") as cluster:
        eu, us, asia = cluster.nodes
        us.call("SADD", "m:set", "a", "b")
        total = count_everywhere(cluster, 0)
        old = merge_groups(eu)
        damage(asia, "eu+")
        cluster.run("group", "repair", "eu+", asia.id)
        total = count_everywhere(cluster, total)

        damage(us, "us+")
        eu.call("SREM", "m:set", "a")
        expect("the home of us+ is us now" in cluster.run("region", "recover", "--yes"), "no successor at home")
        new = merge_groups(us)
        expect(new["us+"] != old["us+"] and new["us+"][:24] == old["us+"][:24], "the uuids %s after %s" % (new, old))
        expect_equal({**new, "us+": ""}, {**old, "us+": ""}, "the other merge groups")
        count_everywhere(cluster, total)
        wait_sealed(cluster, [old["us+"]])
        cluster.wait_value([b"b"], "SMEMBERS", "m:set", view=list)


@test
def a_removed_region_loses_no_write_and_an_added_one_catches_up():
    with Merged("m:") as cluster:
        eu, us, asia = cluster.nodes
        total = count_everywhere(cluster, 0)
        old = merge_groups(eu)["us+"]
        cluster.run("region", "move", "us", "eu")
        seeds = "%s:%d,%s:%d" % (HOST, eu.port, HOST, asia.port)
        removal = Process([lockstep_path(), "region", "remove", "us", "--addr", seeds], os.path.join(cluster.dir, "remove"))
        acknowledged, names = [], itertools.count()

        def has_ended():
            name = b"%d" % next(names)
            with contextlib.suppress(RespError, OSError, EOFError), us.client(timeout=1) as client:
                client.once("SADD", "m:last", name)
                acknowledged.append(name)
            return not removal.alive()

        wait_for(has_ended, 2 * PATIENCE, "region remove to end, while us writes", interval=0.005)
        expect_equal(removal.wait(), 0, "exit code of region remove: " + removal.log_text())
        if us.alive():
            us.kill()
        expect(acknowledged, "no write during the removal")
        for node in (eu, asia):
            expect_equal(set(acknowledged) - set(node.call("SMEMBERS", "m:last")), set(), "writes that %r lacks" % node)
            expect_equal(sorted(merge_groups(node)), ["asia+", "eu+"], "merge groups of %r" % node)
        total = count_everywhere(cluster, total)
        wait_sealed(cluster, [old])

        late = BareNode(cluster, 5, us.port, us.peer_port)  # its id makes it a node of us
        cluster.nodes[1] = late.start(["--join", "%s:%d" % (HOST, eu.port)])
        cluster.run("member", "add", late.id, "%s:%d:%d" % (HOST, late.port, late.peer_port), "us")
        late.wait_up()
        cluster.run("prefix", "merge", "m:")
        count_everywhere(cluster, total)
        expect_equal(set(late.call("SMEMBERS", "m:last")), set(eu.call("SMEMBERS", "m:last")), "the new region's set")

        cluster.run("region", "move", "asia", "eu")
        cluster.run("region", "remove", "asia")  # the node that has joined drops a group that it was told of
        asia.kill()
        expect_equal(sorted(merge_groups(late)), ["eu+", "us+"], "merge groups of the node that has joined")
        cluster.wait_merged()


@test
def a_removal_is_interrupted_at_each_step():
    """The shares of bounded counters get their heir all the same."""
    with Merged("m:", "stock: bounded") as cluster:
        eu, us, asia = cluster.nodes
        total = count_everywhere(cluster, 0)
        us.call("INCRBY", "stock:k", 300)
        cluster.run("region", "move", "us", "eu")
        expect("region remove" in cluster.run("member", "remove", us.id, code=1), "advice for the last node of a region")
        us.call("LOCKSTEP", "GROUP", "us+", "HOME", "eu")  # the first step
        wait_for(lambda: "region remove us" in cluster.run("region", "status", code=3), what="a warning")

        forbid_jobs(cluster.nodes)
        code, said = run_in_pieces(cluster, (eu, asia), "region", "remove", "us")
        expect(code == 0 or 'there is no region "us"' in said, said)  # the run before has done the last step
        if us.alive():
            us.kill()
        for node in (eu, asia):
            expect_equal(sorted(merge_groups(node)), ["asia+", "eu+"], "merge groups of %r" % node)
        count_everywhere(cluster, total)
        cluster.wait_value([], "LOCKSTEP", "FROZEN", "LIST")
        expect_equal(asia.call("DECRBY", "stock:k", 300), 0, "the counter after selling what us had")


@test
def a_removal_that_is_half_done_waits_for_a_slow_restart():
    """The run before has ended the merge group, and restarted a node. The next one must not advise a recovery at once."""
    with Merged("m:") as cluster:
        eu, us, asia = cluster.nodes
        cluster.run("region", "move", "us", "eu")
        lost = merge_groups(eu)["us+"]
        tombstone = b"ends".rjust(12, b"\0").hex() + lost[-8:]
        us.call("LOCKSTEP", "GROUP", "us+", "HOME", "eu")
        wait_for(lambda: [member["id"] for member in eu.group("us+")["members"] if member["voter"]] == [eu.id],
                 what="the move")
        cluster.run("member", "remove", us.id)
        wait_for(lambda: all(len(group["members"]) == 2 for node in (eu, asia) for group in node.status()["groups"]),
                 what="all groups to remove the node")
        for node, group in ((eu, "eu"), (eu, "us"), (eu, "eu+"), (asia, "asia"), (asia, "asia+")):
            node.call("LOCKSTEP", "RECOVER", "CLOSE", lost, tombstone, "us", "GROUP", group)
        wait_for(lambda: asia.group("us+").get("successor"), what="the end of us+")
        eu.stop()
        argv = [lockstep_path(), "region", "remove", "us", "--addr", "%s:%d" % (HOST, asia.port)]
        with subprocess.Popen(argv, stdout=subprocess.DEVNULL, stderr=subprocess.PIPE, text=True) as run:
            said = next(line for line in run.stderr if "has no leader" in line)
            eu.start()
            said += run.stderr.read()
        expect_equal(run.returncode, 0, "the exit code after " + said)


@test
def a_recovery_is_interrupted_at_each_step():
    """The shares of bounded counters get no heir."""
    with Merged("m:", "stock: bounded") as cluster:
        eu, us, asia = cluster.nodes
        eu.call("INCRBY", "stock:k", 300)
        total = count_everywhere(cluster, 0)
        old = merge_groups(us)["eu+"]
        forbid_jobs(cluster.nodes)
        eu.kill()
        code, said = run_in_pieces(cluster, (us, asia), "region", "recover", "--yes")
        expect_equal(code, 0, "the exit code after " + said)
        for node in (us, asia):
            expect_equal(sorted(merge_groups(node)), ["asia+", "us+"], "merge groups of %r" % node)
        count_everywhere(cluster, total)
        wait_sealed(cluster, [old])
        expect("frozen" in cluster.run("region", "thaw").splitlines()[1], "the state of the lost shares")


@test
def a_repeated_recovery_spares_the_node_that_it_restarted_last() -> None:
    """No other node has a trace of the recovery any more. The restart hangs while it opens its log file, a FIFO."""
    with Merged("m:") as cluster:
        eu, us, asia = cluster.nodes
        log = Path(cluster.dir, "log")
        asia.restart(["--logfile", log]).wait_up()
        cluster.run("region", "move", "us", "eu")  # so that each node restarts only once
        log.unlink()
        os.mkfifo(log)
        forbid_jobs(cluster.nodes)
        us.kill()
        recover = ("region", "recover", "--yes", "--addr", "%s:%d" % (HOST, eu.port))

        def restarting() -> list[int]:
            return [member["id"] for member in eu.group("eu")["members"] if member.get("restarting")]

        first = Process([lockstep_path(), *recover], os.path.join(cluster.dir, "recover.log"))
        wait_for(lambda: "node 3 does not answer" in first.log_text() and restarting() == [3], what="the last restart")
        first.kill()
        wait_for(lambda: eu.group("asia")["leader"] == eu.group("asia+")["leader"] == 0, what="the node to be missed")
        said = offline(*recover, "--wait", 0, code=1)
        expect("node 3 has begun a restart" in said, "%s", said)
        with open(log, "rb"):
            asia.wait_up()
        wait_for(lambda: not restarting(), what="the end of the restart")
        expect("Nothing to recover" in offline(*recover), "a group was closed")


@test
def a_voter_that_has_missed_the_end_and_the_return_of_a_region():
    """What it says of the earlier merge group is not taken for the new one."""
    with Merged("m:", regions=("eu", "us", "eu", "eu")) as cluster:
        eu, us, _, late = cluster.nodes
        cluster.run("region", "move", "us", "eu")
        wait_for(lambda: sum(member["voter"] for member in late.group("eu+")["members"]) == 3, what="three voters")
        late.stop()
        us.kill()
        expect("region thaw" in cluster.run("region", "recover", "--yes"), "no word of frozen shares")
        us.start()
        wait_for(lambda: "us+" not in merge_groups(us), what="the node that returns to drop its merge group")
        wait_for(lambda: "Clients in us can't" in cluster.run("region", "status", code=3), what="a warning")
        cluster.run("prefix", "merge", "m:", "--without", str(late.id))
        new = merge_groups(us)["us+"]

        late.start()
        wait_for(lambda: "Node 4 still has an earlier us+" in cluster.run("region", "status", code=3), what="a warning")
        said = cluster.run("region", "remove", "us", code=1)
        expect("nothing was changed" in said and "prefix merge" in said, said)
        cluster.run("prefix", "merge", "m:")
        expect_equal(merge_groups(late).get("us+"), new, "the merge group at %r" % late)
        count_everywhere(cluster, 0)


@test
def no_merge_group_is_added_beyond_the_limit():
    """It would acknowledge writes that nobody merges."""
    with Merged("m:", regions=("eu",)) as cluster:
        cluster.nodes[0].call("SET", "m:k", "v")
        sources = [os.path.join(cluster.dir, "backup")]
        cluster.run("backup", *sources)
        for step, n in enumerate([7] * 8 + [6]):  # with the first and the last one, 64 merge groups
            nodes = ",".join("%d=%s:%d/r%d" % (i, HOST, i, i) for i in range(1, n + 1))
            to = Path(cluster.dir, str(step))
            offline("restore", *sources, "--to", to, "--id", 1, "--nodes", nodes)
            groups = [line.split() for line in (to / "groups").read_text().splitlines() if line[0].isdigit() and " " in line]
            sources = ["%s=%s" % (name, next(to.glob("group-%s/snapshot-*" % number))) for number, name in groups]
        with restored(("eu",), *sources) as full:
            full.join("asia").wait_up()
            expect("64 merge groups" in full.run("prefix", "merge", "m:", code=1), "the reason")
            expect_equal(full.nodes[0].call("GET", "m:k"), b"v", "a key")


@test
def backups_of_different_instants_converge_in_any_regions():
    def expect_all(new):
        new.wait_value([None, b"eu", b"us", b"asia"], "MGET", "m:deleted", "m:eu", "m:us", "m:asia")
        count_everywhere(new, 33)
        uuids = merge_groups(new.nodes[0])
        expect_equal(sorted(uuids), sorted(region + "+" for region in new.regions), "merge groups")
        expect_equal({uuid[:24] for uuid in uuids.values()}, {old[0][:24]}, "the beginning of their uuids")
        wait_sealed(new, old)
        new.run("check", "--wait", 30)  # the nodes made equal copies, and the regions have equal keys

    with Merged("m:") as cluster:
        cluster.nodes[0].call("MSET", "m:deleted", 1)
        cluster.nodes[0].call("SET", "home", 1)
        count_everywhere(cluster, 0)
        old = list(merge_groups(cluster.nodes[0]).values())
        for region in cluster.regions:
            cluster.cut(region)
        for node in cluster.nodes:
            node.call("INCRBY", "m:n", 10)
            node.call("SET", "m:" + node.region, node.region)
        cluster.at("asia").call("DEL", "m:deleted")
        sources = []
        for group in (*cluster.regions, *(region + "+" for region in cluster.regions)):
            path = os.path.join(cluster.dir, group + ".snap")
            offline("backup", path, "--group", group, "--exactly", "--addr",
                    "%s:%d" % (HOST, cluster.at(group.rstrip("+")).port))
            sources.append("%s=%s" % (group, path))
        cluster.kill_all()

        never = ["--to", os.path.join(cluster.dir, "never"), "--id", 1, "--nodes", "1=%s:1/eu" % HOST]
        expect("asia+=FILE" in offline("restore", *sources[:-1], *never, code=1), "a missing merge group is not named")
        swapped = sources[1].split("=")[0] + "=" + sources[4].split("=")[1]
        expect("merge group" in offline("restore", sources[0], swapped, *never, code=1), "a merge group as another one")

        with restored(cluster.regions, *sources) as new:
            expect_all(new)
        with restored(("eu", "africa"), *sources) as new:
            expect_all(new)
            expect_equal(new.nodes[1].call("GET", "home"), b"1", "a key with a home")
            whole = os.path.join(cluster.dir, "whole")
            new.run("backup", whole)
            offline("verify", whole)
        with restored(("us",), whole) as new:
            expect_equal(new.nodes[0].call("INCR", "m:n"), 36, "the counter after two restores")
        with restored((), sources[4].split("=")[1]) as new:
            node = new.nodes[0]
            expect_equal(node.call("MGET", "m:n", "m:us", "m:eu"), [b"13", b"us", None], "the keys of us+ alone")
            wait_for(lambda: node.once("RPUSH", "m:list", "x"), what="an ordinary key under the old prefix")


@test
def merge_groups_come_back_from_archives_and_from_one_node():
    with Merged("m:", regions=("eu", "us")) as cluster:
        eu, us = cluster.nodes
        groups = ("eu", "us", "eu+", "us+")
        paths = {group: os.path.join(cluster.dir, "archive-" + group) for group in groups}
        archives = [Process([lockstep_path(), "archive", path, "--group", group, "--addr", "%s:%d" % (HOST, eu.port)],
                            path + ".log") for group, path in paths.items()]
        for path in paths.values():
            wait_for(lambda path=path: any(name.startswith("snapshot-") and "." not in name for name in os.listdir(path)),
                     what="a base backup in " + path)
        total = count_everywhere(cluster, 0)
        moment = int(time.time() * 1000) + 1
        wait_for(lambda: time.time() * 1000 > moment + 1, what="the next millisecond")
        eu.call("SET", "after", "late")
        us.call("SET", "us:after", "late")
        for node in cluster.nodes:
            node.call("SET", "m:after", "late")
        later = count_everywhere(cluster, total)
        for path in paths.values():
            wait_for(lambda path=path: '"late"' in offline("dump", path), what="the last write in " + path)
        for archive in archives:
            archive.signal(signal.SIGTERM)
            archive.wait()
        cluster.stop()

        with restored(cluster.regions, *("%s=%s" % pair for pair in paths.items()), "--to-time", moment) as new:
            count_everywhere(new, total)
            new.wait_value(None, "GET", "m:after")
        with restored(("us",), us.dir, "--accept-data-loss", command="recover") as new:
            count_everywhere(new, later)


@test
def merge_keys_are_imported_followed_and_exported():
    with Merged("m:", regions=("eu", "us"), flags=["--feed", "yes"]) as cluster:
        eu, us = cluster.nodes
        for command in (("SET", "x:s", "v", "EX", 5000), ("HSET", "x:h", "f", 1), ("SADD", "x:set", "a"),
                        ("ZADD", "x:z", 1.5, "a"), ("RPUSH", "x:list", "a")):
            eu.call(*command)
        path = os.path.join(cluster.dir, "home.rdb")
        cluster.run("export", path, "--group", "eu")
        eu.call("FLUSHALL")
        cluster.run("prefix", "merge", "x:")
        feed = ["feed", "--prefix", "x:", "--json", "--once", "--position", os.path.join(cluster.dir, "position")]
        expect("--region" in cluster.run(*feed, code=1), "a feed of no certain region")
        expect_equal(cluster.run(*feed, "--region", "us"), "", "changes before the beginning")

        said = cluster.run("import", path, code=3)
        expect("x:list" in said and "NOMERGE" in said and "copied 4 keys" in said, said)
        cluster.wait_merged()
        expect_equal([us.call("HGET", "x:h", "f"), us.call("ZSCORE", "x:z", "a"), us.call("TTL", "x:s") > 0],
                     [b"1", b"1.5", True], "imported keys in the other region")
        keys = {json.loads(line)["key"] for line in cluster.run(*feed, "--region", "us").splitlines()}
        expect_equal(keys, {"x:s", "x:h", "x:set", "x:z"}, "the keys in the feed")
        expect_equal(cluster.run(*feed, "--region", "us"), "", "changes that come twice")
        exported = json.loads(cluster.run("export", path + ".merged", "--group", "us+", "--json", "--quiet"))
        expect_equal(exported["keys"], 4 + 2, "exported keys, with those of wait_merged")
