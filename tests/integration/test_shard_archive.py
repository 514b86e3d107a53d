"""`lockstep archive` of a cluster that gets a second shard meanwhile: it must not pass for an archive of all keys."""

import json
import os

from cluster import HOST, Process, wait_for
from harness import expect, expect_equal, test
from shards import ShardedCluster
from test_backup import LOCKSTEP, addr, keys_of, run, run_json
from test_hostile_server import HostileServer, bulk


def start_archive(cluster, *options):
    return Process([LOCKSTEP, "archive", os.path.join(cluster.dir, "archive"), "--addr", addr(cluster.first), *options],
                   os.path.join(cluster.dir, "archive.log"))


def expect_refusal(archive):
    expect_equal(archive.wait(), 1, "exit code of the archive, which said %r" % archive.log_text())
    expect("the cluster is sharded" in archive.log_text(), "the archive said %r", archive.log_text())


@test
def a_running_archive_ends_when_a_second_shard_comes():
    with ShardedCluster([1]) as cluster:
        archive = start_archive(cluster)
        wait_for(lambda: "archiving from entry" in archive.log_text(), what="the archive to run")
        cluster.add_shard()
        expect_refusal(archive)


@test
def an_archive_with_once_notices_a_shard_after_its_start():
    """The shard comes during the base backup, which a low snapshot-rate holds up."""
    with ShardedCluster([1]) as cluster:
        node, second = cluster.first.nodes[0], cluster.new_shard()
        for i in range(64):
            node.call("SET", "k%d" % i, os.urandom(65536))
        node.call("CONFIG", "SET", "snapshot-rate", "64kb")
        archive = start_archive(cluster, "--once")
        wait_for(lambda: node.info("persistence")["rdb_bgsave_in_progress"] == "1", what="the base backup to begin")
        cluster.admit(second)
        node.call("CONFIG", "SET", "snapshot-rate", 0)
        expect_refusal(archive)


def archive_until_silence(cluster, code, before_entries=lambda: None):
    """What `archive --once` says if the only node stops answering after it has sent entries. A relay stands for the node."""
    node, has_sent = cluster.first.nodes[0], []

    def answer(words):
        if has_sent:
            raise EOFError("the connection breaks")
        if words[:2] == ["LOCKSTEP", "STATUS"]:
            status = node.status()
            status["members"][0]["address"] = "%s:%d" % (HOST, relay.port)
            return bulk(json.dumps(status))
        if words[:3] != ["LOCKSTEP", "LOG", "READ"]:
            return b"-ERR unknown\r\n"
        before_entries()
        node.wait_applied(node.status()["commit"])
        piece = node.call(*words)
        has_sent.append(True)
        return b"$%d\r\n%s\r\n" % (len(piece), piece)

    with HostileServer(answer) as relay:
        return archive_once(cluster, "%s:%d" % (HOST, relay.port), code)


def archive_once(cluster, address, code=0):
    return run("archive", os.path.join(cluster.dir, "archive"), "--once", "--timeout-ms", 120000, "--addr", address,
               code=code)


@test
def a_complete_archive_needs_no_answer_at_its_end():
    with ShardedCluster([1]) as cluster:
        archive_once(cluster, addr(cluster.first))
        cluster.first.nodes[0].call("SET", "late", "value")
        archive_until_silence(cluster, 0)
        to = os.path.join(cluster.dir, "restored")
        run("restore", os.path.join(cluster.dir, "archive"), "--to", to, "--id", 1, "--nodes", "1=127.0.0.1:21399")
        expect_equal(keys_of(to), {"late": "value"}, "the restored keys")


@test
def an_archive_with_once_takes_its_end_from_a_confirmed_leader():
    """A leader that was deposed, or has just been elected, reports an old commit index. A relay stands for the node."""
    with ShardedCluster([1]) as cluster:
        node, refusals = cluster.first.nodes[0], [b"-CLUSTERDOWN not confirmed\r\n"]
        archive_once(cluster, addr(cluster.first))
        old = node.status()
        for i in range(3):
            node.call("SET", "k%d" % i, "x" * 2**20)  # each needs a request of its own
        acknowledged = node.status()["commit"]

        def answer(words):
            if words[:2] != ["LOCKSTEP", "STATUS"]:
                piece = node.call(*words)
                return b"$%d\r\n%s\r\n" % (len(piece), piece)
            if words[2:] and refusals:
                return refusals.pop()
            status = node.status() if words[2:] else old
            status["members"][0]["address"] = "%s:%d" % (HOST, relay.port)
            return bulk(json.dumps(status))

        with HostileServer(answer) as relay:
            text = archive_once(cluster, "%s:%d" % (HOST, relay.port))
        index = int(text.split("archived up to entry")[1].split()[0])
        expect(index >= acknowledged, "entry %d was acknowledged, and the archive said %r", acknowledged, text)


@test
def the_entries_of_an_archive_show_a_second_shard():
    """It comes after the last status that the archive gets."""
    with ShardedCluster([1]) as cluster:
        second = cluster.new_shard()
        archive_once(cluster, addr(cluster.first))
        text = archive_until_silence(cluster, 1, lambda: cluster.admit(second))
        expect("the cluster is sharded" in text, "the archive said %r", text)


@test
def an_archive_continues_after_a_shard_has_come_and_gone():
    with ShardedCluster([1]) as cluster:
        archive_once(cluster, addr(cluster.first))
        cluster.remove_shard(cluster.add_shard())
        wait_for(lambda: "shard" not in cluster.first.nodes[0].status(), what="shards to be turned off")
        archive_once(cluster, addr(cluster.first))


@test
def an_archive_of_one_shard_says_so():
    """Its base backup is from before the second shard."""
    with ShardedCluster([1]) as cluster:
        archive_once(cluster, addr(cluster.first))
        cluster.move("0-99", cluster.add_shard())
        path, index = os.path.join(cluster.dir, "archive"), cluster.first.leader().status()["commit"]
        made = run_json("archive", path, "--once", "--one-shard", "--addr", addr(cluster.first))
        expect(made["one_shard"] and made["index"] >= index, "the archive said %r", made)
        expect("ONE SHARD ONLY" in run("verify", path), "verify takes one shard for the whole")
