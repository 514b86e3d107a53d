"""A rolling upgrade from a release to today's programs, under writes and reads that are checked, in one topology."""

import contextlib
import itertools
import json
import os
import tempfile
import threading
from collections.abc import Callable
from concurrent.futures import ThreadPoolExecutor
from types import SimpleNamespace
from typing import Any
from pathlib import Path
from unittest import mock

from cluster import HOST, PATIENCE, Cluster, Node, lockstepd_path, wait_for
from expiring import Expiring
from harness import Load, expect, expect_equal
from merge import Merged
from offers import run
from pairs import Pairs
from shards import ShardedCluster, key_in_slots

WRITES_PER_STEP = 300
JUDGED_ROUNDS = 4  # before the feature level rises, and again afterwards
REGIONS = ("eu", "us")
LEVEL_OF_RESTARTS = 11
LEVEL_OF_TRANSACTIONS = 9
PAIR = [key_in_slots(slots, "pair") for slots in (range(4096), range(12288, 16384))]  # always in two shards


class Plain:
    """Each topology has a `cluster` that is yet to be started, and says what happens beside the restarts."""

    def __init__(self) -> None:
        self.cluster: Any = Cluster(3)

    def loads(self) -> list[Load]:
        return [Load(self.cluster)]

    def victim(self, restarted: Node) -> Node:
        return restarted.cluster.leader()

    def disturb(self) -> None:
        """Before a leader is killed."""

    def settle(self) -> None:
        """When all nodes run again."""

    def check_features(self) -> None:
        """In each mix of versions, and when the feature level has risen."""


class Regions(Plain):
    def __init__(self) -> None:
        self.cluster = Cluster(6, regions=REGIONS)


class Shards(Plain):
    """Half of the slots move to and fro, so between every mix of versions."""

    def __init__(self) -> None:
        self.cluster = ShardedCluster([3, 3])
        self.targets = itertools.cycle([0, 1])

    def loads(self) -> list[Load]:
        has_transactions = self.cluster.first.leader().status()["feature_level"] >= LEVEL_OF_TRANSACTIONS
        return [Load(self.cluster, writers=12), *[Pairs(self.cluster)] * has_transactions]

    def disturb(self) -> None:
        self.cluster.move("4096-12287", self.cluster.shards[next(self.targets)], wait=False)

    def settle(self) -> None:
        self.cluster.wait_idle()
        self.cluster.wait_up()

    def check_features(self) -> None:
        """Requests over several shards are refused without effects, and atomic from their feature level on."""
        if self.cluster.first.leader().status()["feature_level"] >= LEVEL_OF_TRANSACTIONS:
            self.check_atomic()
            return
        for node in self.cluster.nodes:
            with node.client() as client:
                replies = client.pipeline([("MSET", PAIR[0], 1, PAIR[1], 1), ("MGET", *PAIR), ("MULTI",),
                                           *(("INCR", key) for key in PAIR), ("EXEC",),
                                           ("EVAL", "return redis.call('INCR', ARGV[1])", 1, *PAIR)])
                expect_equal(["CROSSSLOT" in str(replies[i]) for i in (0, 1, 5, 6)], [True] * 4, f"{replies} at {node}")
                expect_equal([client.call("GET", key) for key in PAIR], [None, None], "the keys of refused requests")

    def check_atomic(self) -> None:
        def write_and_read(node: Node) -> None:
            with node.client() as client:
                for i in range(30):
                    client.call("MSET", *(word for key in PAIR for word in (key, f"{node.port}:{i}")))
                    expect_equal(*client.call("MGET", *PAIR), f"the two keys at {node}")

        for node in self.cluster.nodes:
            wait_for(lambda node=node: node.call("MGET", *PAIR), what=f"{node} to learn the levels of all shards")
        with ThreadPoolExecutor(len(self.cluster.nodes)) as pool:
            list(pool.map(write_and_read, self.cluster.nodes))


class Merging(Plain):
    """Each region has its own writers of merge keys. In each step, both also change the same keys while they are cut off."""

    def __init__(self) -> None:
        self.cluster = Merged("cart:", "stock: bounded", regions=REGIONS, nodes=3)
        self.rounds = 0

    def loads(self) -> list[Load]:
        return [Load(self.cluster, writers=2, readers=1),
                *(Load(SimpleNamespace(nodes=[node for node in self.cluster.nodes if node.region == region]), writers=3,
                       readers=1, prefix=f"cart:{region}:") for region in REGIONS)]

    def victim(self, restarted: Node) -> Node:
        return self.cluster.node(wait_for(lambda: restarted.group(restarted.region + "+")["leader"], what="a leader"))

    def disturb(self) -> None:
        self.cluster.cut(REGIONS[0])
        for region in REGIONS:
            self.rounds += 1
            for command in ("INCR cart:count", f"SADD cart:set {self.rounds}", "INCRBY stock:tea 100", "DECR stock:tea"):
                self.cluster.at(region).call(*command.split())
        self.cluster.heal()

    def settle(self) -> None:
        self.cluster.wait_merged()
        for node in self.cluster.nodes:
            found = [int(node.call(*read.split())) for read in ("GET cart:count", "SCARD cart:set", "GET stock:tea")]
            expect_equal(found, [self.rounds, self.rounds, 99 * self.rounds], f"the merged keys at {node}")


TOPOLOGIES: dict[str, Callable[[], Plain]] = {"plain": Plain, "regions": Regions, "shards": Shards, "merge": Merging}


def addr(cluster: Cluster) -> list[str]:
    return ["--addr", ",".join(f"{HOST}:{node.port}" for node in cluster.nodes)]


def wait_writes(loads: list[Load]) -> None:
    """Of all loads together; each must have a share."""
    total = sum(load.acks for load in loads) + WRITES_PER_STEP
    while sum(load.acks for load in loads) < total:
        for load in loads:
            load.wait_acks(10)


def is_upgraded(node: Node) -> bool:
    status = node.status()
    return status["feature_level"] == status["feature_level_max"]


def compare_digests(programs: str, nodes: list[Node]) -> None:
    """Of all replicas of each group, at one index. Regions with merge prefixes converge only when the writes end."""
    done = run(programs, "lockstep", "check", *addr(nodes[0].cluster), "--timeout-ms", 10000, "--json", check=False)
    found = json.loads(done.stdout or "{}")
    expect(found.get("equal") and all(group["complete"] for group in found.get("groups", [found])), "the digests: %r", done)


def upgrade(old: str, name: str, can_go_back: bool) -> str:
    """Every mix of versions loses a leader to kill -9, and one node goes back before the feature level is raised.
    `lockstep restart` runs before and after that."""
    new = os.path.dirname(lockstepd_path())
    with contextlib.ExitStack() as stack:
        installed = Path(stack.enter_context(tempfile.TemporaryDirectory()), "lockstepd")
        installed.symlink_to(Path(old, "lockstepd"))
        with mock.patch.dict(os.environ, LOCKSTEPD=str(installed), LOCKSTEP=os.path.join(old, "lockstep")):
            topology = TOPOLOGIES[name]()
            nodes = stack.enter_context(topology.cluster).nodes
        runs = dict.fromkeys(nodes, old)
        loads = [stack.enter_context(load) for load in topology.loads()]
        all_are_new = threading.Event()
        has_transactions = nodes[0].status()["feature_level"] >= LEVEL_OF_TRANSACTIONS
        expiring = [stack.enter_context(Expiring(nodes, all_are_new.is_set))] if has_transactions else []

        def finish_step(kind: str, rounds: int) -> None:
            for load in expiring:
                load.wait_rounds(kind, rounds)
            compare_digests(new, nodes)

        def start(node: Node) -> None:
            node.cluster.binary = os.path.join(runs[node], "lockstepd")
            node.start()
            wait_for(lambda: run(new, "lockstep", "status", *addr(node.cluster), check=False).returncode == 0,
                     what="all nodes to follow", interval=0.1, check=node.check_alive)
            node.call("SET", "restarted", node.port)  # the loads would get by with the other nodes
            wait_writes(loads)

        def restart_all() -> None:
            before = [wait_for(node.status)["process"] for node in nodes]
            run(new, "lockstep", "restart", *addr(nodes[0].cluster), timeout=len(nodes) * 2 * PATIENCE)
            expect(all(wait_for(node.status)["process"] != process for node, process in zip(nodes, before)),
                   "a node has not restarted")
            wait_writes(loads)
            topology.settle()

        wait_writes(loads)
        if nodes[0].status()["feature_level"] >= LEVEL_OF_RESTARTS:
            for programs in (new, old):  # one version begins the job, and the other finishes it
                topology.disturb()
                topology.settle()
                installed.unlink()
                installed.symlink_to(Path(programs, "lockstepd"))
                restart_all()
                expect_equal({node.status()["version"] for node in nodes},
                             {run(programs, "lockstepd", "--version").stdout.split()[1]}, "the versions")
        else:
            refused = run(new, "lockstep", "restart", *addr(nodes[0].cluster), check=False)
            expect(refused.returncode == 1 and "by hand" in refused.stderr, "a restart of old nodes: %r", refused)
        for node, programs in [(nodes[0], new), (nodes[0], old)] * can_go_back + [(node, new) for node in nodes]:
            expect_equal(node.stop(), 0, f"the exit code of {node}")
            runs[node] = programs
            start(node)
            topology.disturb()
            leader = topology.victim(node)
            leader.kill()
            wait_writes(loads)
            start(leader)
            topology.settle()
            topology.check_features()
            finish_step("rounds", 1)
        all_are_new.set()
        finish_step("judged", JUDGED_ROUNDS)
        restart_all()  # below LEVEL_OF_RESTARTS, the command line does the work
        run(new, "lockstep", "upgrade", *addr(nodes[0].cluster))
        wait_for(lambda: all(map(is_upgraded, nodes)), what="the highest feature level")
        topology.disturb()
        topology.check_features()
        wait_writes(loads)
        leader = topology.victim(nodes[-1])
        leader.kill()
        wait_writes(loads)
        start(leader)
        topology.settle()
        restart_all()  # a job
        finish_step("judged", JUDGED_ROUNDS)
        expired = [load.verify() for load in expiring]
        for load in loads:
            load.stop()
        topology.settle()
        for programs in (new, old):  # operators' scripts may still use the old command line
            run(programs, "lockstep", "check", *addr(nodes[0].cluster), *["--wait", 30] * (name == "merge"))
        notes = [[load.verify(node) for load in loads] for node in nodes]
        return "; ".join(notes[0] + expired)
