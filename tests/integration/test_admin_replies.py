"""Administrative replies with and without a quorum (docs/reference/reads.md)."""

import json
import os
import socketserver
import threading

from cluster import HOST, free_ports, release_ports, wait_for
from harness import cluster_test, expect, expect_equal, expect_error
from shards import key_slot, sharded_test
from test_cli import lockstep
from test_shard_operate import shard


@cluster_test(3)
def admin_replies_of_a_follower_show_what_was_acknowledged(cluster):
    with cluster.leader().client() as writer, cluster.followers()[0].client() as reader:
        for i in range(20):
            writer.call("ACL", "SETUSER", "user%d" % i)
            expect(reader.call("ACL", "GETUSER", "user%d" % i), "the follower lacks user %d", i)


@cluster_test(2)
def admin_replies_without_a_quorum_are_local_or_marked(cluster):
    node, other = cluster.leader(), cluster.followers()[0]
    wait_for(lambda: node.once("LOCKSTEP", "PREFIX", "LIST") == [[b"", b"", b"open"]], what="confirmed prefixes")
    local = ("ACL LIST", "ACL USERS", "ACL GETUSER default", "ACL DRYRUN default PING", "LOCKSTEP SNAPSHOT SHARDS")
    confirmed = [node.call(*line.split()) for line in local]
    other.kill()
    wait_for(lambda: node.status()["role"] != "leader", what="the leader to step down")
    with node.client() as client:
        expect_equal([client.once(*line.split()) for line in local], confirmed, "the replies from the node's own copy")
        expect_error(client, "CLUSTERDOWN", "LOCKSTEP", "STATUS", "LINEARIZABLE")
        expect_equal([line.split()[-1] for line in client.once("LOCKSTEP", "MEMBER", "LIST")], [b"unconfirmed"] * 2,
                     "the ends of the members' lines")
        expect_equal(client.once("LOCKSTEP", "PREFIX", "LIST"), [[b"", b"", b"unknown"]], "the prefixes")
        expect_equal(client.once("CONFIG", "GET", "maxmemory-policy")[0], b"maxmemory-policy", "an option")
        client.once("READMODE", "stale")
        expect_equal(client.once("ACL", "USERS"), [b"default"], "the node's own copy of the users")
    run = lockstep("shard", "status", "--json", "--addr", "%s:%d" % (HOST, node.port))
    expect_equal((run.returncode, json.loads(run.stdout)["state"]), (0, "unknown"), "the status of the shards")


@cluster_test(2, regions=("eu", "us"))
def admin_replies_about_the_own_shard_need_only_the_first_group(cluster):
    node, other = cluster.nodes
    words = wait_for(lambda: node.once("LOCKSTEP", "SHARD", "SELF"), what="the groups to have leaders")
    other.kill()
    wait_for(lambda: not all(group["leader"] for group in node.status()["groups"]), what="a group to lose its leader")
    expect_equal(node.once("LOCKSTEP", "SHARD", "SELF"), words, "the reply without the second region")


@sharded_test([2, 1])
def admin_replies_before_the_replay_deny_no_shard(cluster):
    node, key = cluster.first.leader(), cluster.key_in(cluster.first)
    other = cluster.first.followers()[0]
    node.call("SET", key, 1)
    other.kill()
    wait_for(lambda: node.status()["leader"] == 0, what="the leader to step down")
    expect_equal(node.once("CLUSTER", "COUNTKEYSINSLOT", key_slot(key)), 1, "the keys of a slot without a quorum")
    node.kill()
    node.start()
    wait_for(node.status, what="the node to answer")
    run = lockstep("shard", "status", "--addr", "%s:%d" % (HOST, node.port))
    expect(run.returncode == 3 and "one shard" not in run.stdout, "without a quorum: %r", run)
    other.start()
    shard(node, 0, "remove", "s1", saying="delete their data")


@sharded_test([2])
def admin_replies_from_a_snapshot_alone_deny_no_shard(cluster):
    """The second shard is in the log after the snapshot, and a node without a quorum can't replay that."""
    node, other = cluster.first.leader(), cluster.first.followers()[0]
    node.call("LOCKSTEP", "SNAPSHOT", "TAKE")
    for i in range(64):
        node.call("SET", "k%d" % i, os.urandom(65536))
    node.call("CONFIG", "SET", "snapshot-rate", "64kb")  # the snapshot that a new shard causes does not end in time
    cluster.add_shard()
    other.kill()
    node.kill()
    node.start()
    wait_for(lambda: node.status()["applied"] > 0, what="the node to load its snapshot")
    with node.client() as client:
        expect_error(client, "CLUSTERDOWN", "LOCKSTEP", "SNAPSHOT", "SHARDS")
    run = lockstep("shard", "status", "--addr", "%s:%d" % (HOST, node.port))
    expect(run.returncode == 3 and "one shard" not in run.stdout, "without a quorum: %r", run)


@sharded_test([1, 1])
def admin_replies_of_the_first_shard_alone_are_no_reason_to_delete(cluster):
    """The seed calls the removal done at once, as a node of version 0.3.0 did before it had replayed its log."""
    status = cluster.status()

    class StaleNode(socketserver.StreamRequestHandler):
        def handle(self):
            while head := self.rfile.readline():
                words = [self.rfile.readline().strip() for _ in range(2 * int(head[1:]))]
                if b"REMOVE" in words:
                    status["shards"] = []
                text = json.dumps(status).encode()
                self.wfile.write(b"$%d\r\n%s\r\n" % (len(text), text) if b"STATUS" in words else b"+OK\r\n")

    class Server(socketserver.TCPServer):
        allow_reuse_address = True

    ports = free_ports(1)
    with Server((HOST, ports[0]), StaleNode) as server:
        threading.Thread(target=server.serve_forever, daemon=True).start()
        run = lockstep("shard", "remove", "s1", "--wait", 0, "--addr", "%s:%d" % (HOST, ports[0]))
        server.shutdown()
    release_ports(ports)
    expect(run.returncode == 1 and "keep their data" in run.stderr and "delete" not in run.stdout, "%r", run)
