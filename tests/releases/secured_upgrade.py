"""A cluster of a release with shards, a password, certificates and spares is upgraded under writes, and replaces a node."""

import os
from unittest import mock

from cluster import lockstepd_path, wait_for
from harness import Load, expect, expect_equal, expect_error
from offers import run
from rolling import addr, compare_digests, is_upgraded, wait_writes
from secured import PASSWORD, operator, secure, stranger
from shards import ShardedCluster
from test_spares import Spare, voters, wait_log, wait_replaced
from test_tls import Authority

AFTER_S = 5  # longer than a restart takes


def start(cluster: ShardedCluster, authority: Authority) -> None:
    """The password is only in the configuration of the nodes."""
    for node in cluster.first.nodes:
        secure(node, PASSWORD, authority)
    cluster.first.start()
    blue = cluster.empty_shard("blue", 3)
    for node in blue.nodes:
        secure(node, PASSWORD, authority, f"{node.id}.blue")
    blue.start()
    cluster.move("8192-16383", cluster.admit(blue))


def upgrade(old: str) -> str:
    """The spare of the first shard is upgraded before all nodes, and that of the second after them. Neither has the
    password."""
    new, old_server = os.path.dirname(lockstepd_path()), os.path.join(old, "lockstepd")
    new_server = os.path.join(new, "lockstepd")
    with ShardedCluster([3], flags=["--requirepass", PASSWORD], starts=False) as cluster:
        authority, cluster.first.binary = Authority(os.path.join(cluster.dir, "ca"), 0), old_server
        with mock.patch.dict(os.environ, LOCKSTEPD=old_server):
            start(cluster, authority)
        first, blue = cluster.shards
        early, late = (secure(Spare(shard, 4, shard.nodes[0], after=3600), PASSWORD, authority, name)
                       for shard, name in ((first, 1000), (blue, "1000.blue")))
        with operator(PASSWORD, authority), early, late, Load(cluster, writers=4, readers=1) as load:
            for spare in (early, late):
                wait_log(spare, "waiting as a spare")
            first.binary = blue.binary = new_server
            wait_log(early.restart(), "waiting as a spare")
            for node in cluster.nodes:
                wait_writes([load])
                expect_equal(node.stop(), 0, f"the exit code of {node}")
                node.start()
                wait_for(lambda node=node: run(new, "lockstep", "status", *addr(node.cluster), check=False).returncode == 0,
                         what="all nodes to follow", interval=0.1, check=node.check_alive)
            wait_log(late, "upgrade it")
            expect("is not admitted" in run(new, "lockstep", "status", *addr(first)).stdout, "no warning of the old spare")
            run(new, "lockstep", "upgrade", *addr(first))
            wait_for(lambda: all(map(is_upgraded, cluster.nodes)), what="the highest feature level")
            wait_log(late.restart(["--spare-after", AFTER_S]), "waiting as a spare")
            removed, dead = first.followers()[0], blue.leader()
            run(new, "lockstep", "member", *addr(first), "replace", removed.id)
            removed.kill()
            dead.kill()
            wait_replaced(late, dead.id, 4)
            wait_writes([load])
            for shard, gone, spare in ((first, removed, early), (blue, dead, late)):
                expect_equal(voters(spare.status()), {1, 2, 3, 4} - {gone.id}, f"the voters of {shard}")
                shard.nodes[shard.nodes.index(gone)] = spare
                with stranger(spare, authority) as client:
                    expect_error(client, "NOAUTH", "GET", "k")
            load.stop()
            compare_digests(new, cluster.nodes)
            with secure(Spare(blue, 5, late), PASSWORD, authority, removed.id) as returned:
                wait_log(returned, "that of a removed node")
            return [load.verify(node) for node in cluster.nodes][0]
