"""Every call on a node's files hangs (hung_disk.c): those of its data directory, its log file and its audit log. The node
goes on answering, and catches up when its disk is back."""

import contextlib
import mmap
import os
import signal
import subprocess

from cluster import HOST, RespError, lockstep_path, sanitizer, wait_for
from faults import BUILD
from harness import Skip, cluster_test, expect, expect_equal, expect_same_content

LIBRARY = os.path.join(BUILD, "lockstep_hung_disk.so")
CONTROL_BYTES = 256
MIB = 1 << 20


class Disk:
    def __init__(self, node):
        self.node, self.path = node, os.path.join(node.cluster.dir, "hung-disk")
        with open(self.path, "w+b") as file:
            file.truncate(CONTROL_BYTES)
            self.control = mmap.mmap(file.fileno(), CONTROL_BYTES)

    def start(self):
        """The node's log file is `node.dir` with a suffix, so it hangs too."""
        flags = ["--audit-log", os.path.join(self.node.dir, "audit.log")]
        self.node.start(flags, dict(os.environ, LD_PRELOAD=LIBRARY, HUNG_DISK_CONTROL=self.path,
                                    HUNG_DISK_DIR=os.path.realpath(self.node.dir)))

    def hang(self, hangs=True):
        self.control[0] = hangs

    def expect_loop_never_waited(self):
        expect_equal(self.control[1:].rstrip(b"\0").decode(), "", "the call in which the event loop waits")


def lead(cluster, node):
    wait_for(lambda: cluster.leader() is node or not cluster.leader().once("LOCKSTEP", "TRANSFER", node.id),
             what="%r to lead" % node)
    cluster.wait_leader(everywhere=True)


def restarted(cluster, leader):
    """The disk of node 1."""
    if not os.path.exists(LIBRARY) or sanitizer():
        raise Skip("needs %s, which can't be preloaded in front of a sanitizer" % LIBRARY)
    disk = Disk(cluster.nodes[0])
    disk.node.stop()
    disk.start()
    cluster.wait_serving()
    lead(cluster, leader)
    cluster.wait_converged()
    return disk


@contextlib.contextmanager
def hung(cluster, leader):
    """Node 1, with a disk that hangs until the end of the block."""
    disk = restarted(cluster, leader)
    disk.hang()
    try:
        yield disk.node
    finally:
        disk.expect_loop_never_waited()
    disk.hang(False)
    expect_same_content(cluster)
    lead(cluster, disk.node)
    expect_equal(disk.node.call("SET", "back", "yes"), "OK", "a write of the node that has caught up")


def expect_serves(node, other):
    """It answers by itself, and its clients see what those of the other node write, and the other way round."""
    expect_equal(node.once("PING"), "PONG", "PING")
    expect_equal(node.status()["id"], node.id, "the id in LOCKSTEP STATUS")
    expect("uptime_in_seconds" in node.info(), "INFO has its fields")
    with node.client() as here, other.client() as there:
        for _ in range(20):
            n = there.call("INCR", "n")
            expect_equal(here.call("GET", "n"), b"%d" % n, "a read at the node whose disk hangs")
            expect_equal(here.call("INCR", "n"), n + 1, "a write there")


@cluster_test(3)
def a_leader_whose_disk_hangs_hands_over_and_keeps_serving(cluster):
    with hung(cluster, cluster.nodes[0]) as node:
        def has_left():
            with contextlib.suppress(RespError):
                cluster.nodes[1].once("INCR", "load")
            return cluster.nodes[1].status()["leader"] not in (0, None, node.id)

        wait_for(has_left, 60, "another node to lead")
        cluster.wait_leader(everywhere=True)
        expect_serves(node, cluster.nodes[1])


@cluster_test(3)
def a_follower_whose_disk_hangs_keeps_serving_through_changes(cluster):
    _, second, third = cluster.nodes
    with hung(cluster, second) as node:
        expect_serves(node, second)
        second.call("ACL", "SETUSER", "reader", "on", ">secret", "~*", "+@read")
        wait_for(lambda: b"reader" in node.call("ACL", "USERS"), what="the user to arrive")
        subprocess.run([lockstep_path(), "group", "set", "election-timeout", "1500", "--addr", f"{HOST}:{second.port}"],
                       check=True, capture_output=True)
        node.call("CONFIG", "SET", "slowlog-max-len", 7)
        node.process.signal(signal.SIGHUP)
        expect_serves(node, second)
        lead(cluster, third)
        expect_serves(node, third)


@cluster_test(3)
def a_follower_whose_disk_hangs_takes_no_more_memory_and_no_grants(cluster):
    leader = cluster.nodes[1]
    with hung(cluster, leader) as node, leader.client() as client:
        def write(mib):
            for _ in range(mib * 4):
                client.call("SET", "large", b"x" * (MIB // 4))

        write(1)
        wait_for(lambda: node.call("GET", "none") is None and node.status()["local_reads"] != "yes",
                 what="the node to forward its reads")
        write(40)
        last = node.status()["last"]
        write(10)
        expect_equal(node.status()["last"], last, "the last entry in the node's memory")
        expect_serves(node, leader)


@cluster_test(3)
def sigterm_ends_a_node_whose_disk_hangs(cluster):
    disk = restarted(cluster, cluster.nodes[0])
    disk.hang()
    n = disk.node.call("INCR", "n")
    expect_equal(disk.node.stop(30), 74, "the exit code")
    cluster.start()
    expect_equal(disk.node.call("GET", "n"), b"%d" % n, "the write from before the stop")
