"""A cluster with regions, for tests that kill whole regions. It may have shards, and each node has a Sentinel port and a
health port."""

import functools

from cluster import HOST, free_ports, release_ports, wait_for
from shards import ShardedCluster
from test_backup import run


def with_ports(node, flags=()):
    return type(node).argv(node, [*flags, "--sentinel-port", node.sentinel_port, "--health-port", node.health_port])


class Outage(ShardedCluster):
    """`regions` has one item for each node of a shard."""

    def __init__(self, regions, shards=1, **options):
        super().__init__([len(regions)] * shards, regions=regions, divide=False, **options)
        self.extra_ports = []

    def merge(self, *prefixes):
        """Each is the operands of `lockstep prefix merge`."""
        for words in prefixes:
            self.run("prefix", "merge", *words.split())
        if len(self.shards) > 1:
            self.run("shard", "rebalance")

    def start(self):
        super().start()
        for node in self.nodes:
            node.sentinel_port, node.health_port = ports = free_ports(2)
            self.extra_ports += ports
            node.argv = functools.partial(with_ports, node)
            node.kill()
        self.revive(self.nodes)
        self.wait_whole()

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
            wait_for(lambda node=node: node.once("DBSIZE") >= 0 and all(group["leader"] for group in node.status()["groups"]),
                     what="%r to reach all groups" % node, check=self.check_alive)
