"""A rolling upgrade: nodes of two versions, the feature level, and the way back that is refused."""

import os
import shutil
import subprocess

from cluster import Cluster, lockstep_path, lockstepd_path, wait_for
from harness import Load, Skip, expect, expect_equal, expect_refuses_start, test, undisturbed
from test_disk_faults import STOPPED, acknowledged

BUILD = os.path.dirname(lockstepd_path())
LOCKSTEP = lockstep_path()
OLD_LEVEL, NEW_LEVEL = 12, 13  # of this version, and of the one that is built for this test (next_level.c)
NEXT = os.path.join(BUILD, "tests", "integration", "lockstepd_next_level")


def upgrade(cluster, *words, code=0):
    """Run `lockstep upgrade`; returns what it printed."""
    seeds = ",".join("127.0.0.1:%d" % node.port for node in cluster.live())
    done = subprocess.run([LOCKSTEP, "upgrade", "--addr", seeds] + [str(word) for word in words],
                          stdout=subprocess.PIPE, stderr=subprocess.STDOUT, timeout=120)
    text = done.stdout.decode()
    expect(done.returncode == code, "lockstep upgrade %s: status %d, not %d: %s", words, done.returncode, code, text)
    return text


def all_connected(cluster):
    """The leader has a link to every member: it knows their versions."""
    leader = cluster.wait_leader(everywhere=True)
    wait_for(lambda: all(member["connected"] for member in leader.status()["members"]), what="links to all members")


def level_is_refused(cluster, late):
    all_connected(cluster)
    text = upgrade(cluster, NEW_LEVEL, code=1)
    expect("node %d" % late.id in text and "understands feature level %d" % OLD_LEVEL in text, "the refusal says: %s", text)


def level_is_raised(cluster):
    all_connected(cluster)
    text = upgrade(cluster, NEW_LEVEL)
    expect("feature level %d, was %d" % (NEW_LEVEL, OLD_LEVEL) in text or
           "feature level %d already" % NEW_LEVEL in text, "it says: %s", text)  # by an earlier try
    expect(cluster.leader().status()["feature_level"] == NEW_LEVEL, "the level is raised")


@test
def rolling_upgrade_under_load():
    """The level is raised only when all nodes run the next version; then the old one refuses to start."""
    if not os.path.exists(NEXT):
        raise Skip("no %s" % NEXT)
    with Cluster(3) as cluster:
        old = cluster.binary
        with Load(cluster) as load:
            load.wait_acks(100)
            text = upgrade(cluster)
            expect("feature level %d already" % OLD_LEVEL in text, "there is nothing to raise: %s", text)
            late = cluster.followers()[0]
            cluster.binary = NEXT
            for node in [node for node in cluster.nodes if node is not late]:
                node.restart()
                node.wait_up()
                node.wait_applied(cluster.wait_leader().status()["commit"])
            undisturbed(cluster, lambda: level_is_refused(cluster, late))
            late.restart()
            late.wait_up()
            undisturbed(cluster, lambda: level_is_raised(cluster))
            wait_for(lambda: all(node.status()["feature_level"] == NEW_LEVEL for node in cluster.nodes),
                     what="the new level everywhere")
            load.wait_acks(100)
            back = cluster.followers()[0]
            back.stop()
            cluster.binary = old
            back.start()
            expect_refuses_start(back, "feature level %d" % NEW_LEVEL, "newer version")
            cluster.binary = NEXT
            back.start()
            back.wait_up()
            expect("never lowered" in upgrade(cluster, OLD_LEVEL, code=1), "a level is never lowered")
            load.wait_acks(100)
        cluster.wait_converged()
        return load.verify(cluster.nodes[0])


@test
def an_old_version_drops_no_group():
    """The snapshots of a node have a feature level that its version does not know. It refuses to start, however often it is
    tried, instead of taking its groups for damaged. With the right version it has them all."""
    if not os.path.exists(NEXT):
        raise Skip("no %s" % NEXT)
    with Cluster(2, regions=("eu", "us"), binary=NEXT) as cluster:
        victim = cluster.nodes[0]
        for region in ("eu", "us"):
            wait_for(lambda key=region + ":key": acknowledged(victim, "SET", key, "value"), what="a leader of " + region)
            wait_for(lambda name=region: acknowledged(victim, "LOCKSTEP", "SNAPSHOT", "TAKE", "GROUP", name),
                     what="a snapshot of " + region)
        victim.stop()
        cluster.binary = lockstepd_path()
        for _ in range(3):
            victim.start()
            expect_refuses_start(victim, "this version can't read", "run the version that wrote it")
            expect_equal(victim.process.wait(), STOPPED, "the status, with which systemd does not start it again")
        cluster.binary = NEXT
        victim.start()
        for region in ("eu", "us"):
            wait_for(lambda key=region + ":key": acknowledged(victim, "GET", key), what="%r to serve %s" % (victim, region))


def to_older_layout(node):
    """Versions without groups had all files in the data directory itself. An operator who goes back does the same."""
    for name in os.listdir(node.files):
        os.replace(os.path.join(node.files, name), os.path.join(node.dir, name))
    os.rmdir(node.files)


def verify(path, *options, code=0):
    done = subprocess.run([LOCKSTEP, "verify", path] + list(options), stdout=subprocess.PIPE, timeout=120, check=False)
    text = done.stdout.decode()
    expect(done.returncode == code, "lockstep verify %s: status %d, not %d: %s", path, done.returncode, code, text)
    return text


@test
def directories_without_groups_are_converted():
    """Nodes find their data in directories of an older version and say that the files moved; the tools read both."""
    with Cluster(3) as cluster:
        cluster.nodes[0].call("SET", "k", "v")
        cluster.nodes[0].call("LOCKSTEP", "SNAPSHOT", "TAKE")
        cluster.nodes[0].call("SET", "k", "after the snapshot")
        cluster.stop()
        for node in cluster.nodes:
            to_older_layout(node)
        first = cluster.nodes[0]
        expect("snapshot" in verify(first.dir), "the older layout is not read")
        cluster.start()
        for node in cluster.nodes:
            expect_equal(node.call("GET", "k"), b"after the snapshot", "the value at %r" % node)
            expect("the files of this node are now in " + node.files in node.log_text(), "nothing is said of the move")
        first.restart()
        first.wait_up()
        expect("are now in" not in first.log_text(), "the directory is converted again")
        first.stop()
        for path in (first.dir, first.files):
            expect("snapshot" in verify(path), "%s is not read", path)


@test
def tools_ask_for_one_of_several_groups():
    """A data directory with several groups: a tool lists them, and takes the one that is named."""
    with Cluster(1) as cluster:
        node = cluster.nodes[0]
        node.call("SET", "k", "v")
        node.stop()
        shutil.copytree(node.files, os.path.join(node.dir, "group-4"))
        expect("groups 1 4: choose one with --group" in verify(node.dir, code=4), "the groups are not listed")
        expect("group-4/state" in verify(node.dir, "--group", "4"), "the group that is named is not read")
        expect("groups 1 4" in verify(node.dir, "--group", "2", code=4), "a group that is not there")
        node.start()
        expect_refuses_start(node, "several groups", "the file `groups`")
