"""A cluster with regions, for tests that kill whole regions. It may have shards, and each node has a Sentinel port and a
health port."""

import functools
import itertools
import os

from cluster import HOST, free_ports, release_ports, wait_for
from shards import Shard, ShardedCluster
from test_backup import run


def with_ports(node, flags=()):
    return type(node).argv(node, [*flags, "--sentinel-port", node.sentinel_port, "--health-port", node.health_port])


class Outage(ShardedCluster):
    """`regions` has one item for each node of a shard."""

    def __init__(self, regions, shards=1, **options):
        super().__init__([len(regions)] * shards, regions=regions, **options)
        self.extra_ports = []

    def merge(self, *prefixes):
        """Each is the operands of `lockstep prefix merge`."""
        for words in prefixes:
            self.run("prefix", "merge", *words.split())
        if len(self.shards) > 1:
            self.run("shard", "rebalance")

    def start(self):
        self._start_shard(self.first)
        for number, size in enumerate(self.sizes[1:], 1):
            name = "s%d" % number
            self.started.append(Shard(name, size, seed=self.first.leader(), flags=self.flags, regions=self.first.regions,
                                      directory=os.path.join(self.dir, name)))
            self._start_shard(self.started[-1])
            self.admit(self.started[-1])

    def _start_shard(self, shard):
        for node in shard.nodes:
            node.sentinel_port, node.health_port = ports = free_ports(2)
            self.extra_ports += ports
            node.argv = functools.partial(with_ports, node)
        shard.start()

    def close(self, remove=True):
        super().close(remove)
        release_ports(self.extra_ports)

    def run(self, *words, code=0):
        output = run(*words, "--addr", ",".join("%s:%d" % (HOST, node.port) for node in self.first.live()), code=code)
        for node in self.nodes:
            node._drop_status_client()  # it may have restarted
        return output

    def of(self, *regions):
        return [node for node in self.nodes if node.cluster.region_of(node)[0] in regions]

    @staticmethod
    def revive(nodes):
        for node in nodes:
            node.start()

    def wait_whole(self):
        for node in self.nodes:
            wait_for(lambda node=node: node.serves_reads() and all(one["leader"] for one in node.status()["groups"]),
                     what="%r to reach all groups" % node, check=self.check_alive)

    def wait_replicated(self):
        """Until each node has applied all that any has applied now."""
        def applied(node):
            return {group["name"]: group["applied"] for group in node.status()["groups"]}

        for shard in self.shards:
            for goal, node in itertools.product(map(applied, shard.nodes), shard.nodes):
                wait_for(lambda goal=goal, node=node: all(index >= goal[name] for name, index in applied(node).items()),
                         what="%r to catch up" % node, check=self.check_alive)
