"""Clusters of several shards, for tests and benchmarks. Each shard is a Cluster (cluster.py). Knows nothing of what is
tested.

    with ShardedCluster([3, 1]) as cluster:      # the shards "first" and "s1", with half of the slots each
        cluster.first.nodes[0].call("SET", cluster.key_in(cluster.shards[1]), "v")
        with cluster.shards[1].leader().redirect_client() as client:
            ...
        third = cluster.add_shard()
        cluster.move("0-99", third)
        cluster.remove_shard(third)
"""

import binascii
import itertools
import json
import os

from cluster import HOST, PATIENCE, UNSETTLED, Client, Cluster, Node, RespError, free_ports, release_ports, wait_for
from harness import register_as

SLOTS = 16384
REDIRECT_DISTANCE = 2000  # of the default redirect-port from the port


def key_slot(key):
    key = key if isinstance(key, bytes) else key.encode()
    tag, brace, _ = key.partition(b"{")[2].partition(b"}")
    return binascii.crc_hqx(tag if tag and brace else key, 0) % SLOTS


def key_in_slots(slots, prefix="k"):
    """The first key of the form PREFIX0, PREFIX1, ... whose slot is in the collection."""
    return next(key for key in (prefix + str(i) for i in itertools.count()) if key_slot(key) in slots)


def parse_slots(text):
    """The set of slots in a text such as "0-99,512"."""
    ranges = [part.partition("-") for part in text.split(",") if part]
    return {slot for first, _, last in ranges for slot in range(int(first), int(last or first) + 1)}


def insist(attempt):
    """What attempt() gives, as soon as it is not refused for a passing reason. It must do no harm to repeat it."""

    def once():
        try:
            return [attempt()]
        except RespError as error:
            if error.code in UNSETTLED | {"NOTLEADER"}:
                raise
            return [error]

    reply, = wait_for(once, what="a command about shards to be accepted")
    if isinstance(reply, RespError):
        raise reply
    return reply


class ShardNode(Node):
    def __repr__(self):
        return "node %d of shard %s (127.0.0.1:%d)" % (self.id, self.cluster.name, self.port)

    @property
    def redirect_port(self):
        return self.port + REDIRECT_DISTANCE

    def redirect_client(self, timeout=2 * PATIENCE):
        """A new connection to redirect-port, the caller's to close."""
        return Client(self.redirect_port, timeout=timeout)

    def shard_status(self):
        """LOCKSTEP SHARD STATUS as a dict."""
        return json.loads(self.once("LOCKSTEP", "SHARD", "STATUS"))


class Shard(Cluster):
    """`seed` is a node of the cluster that a further shard is for. The other options are those of Cluster."""

    def __init__(self, name, size, seed=None, flags=(), **options):
        ports = free_ports(size, REDIRECT_DISTANCE)
        ports += free_ports(size)
        shard_of = ["--shard-of", "%s:%d" % (HOST, seed.port)] if seed else []
        super().__init__(size, ports=ports, flags=list(flags) + shard_of, **options)
        self.name = name
        self.is_further = seed is not None
        self.nodes = [ShardNode(self, node.id, node.port, node.peer_port) for node in self.nodes]

    def __repr__(self):
        return "shard " + self.name

    def wait_serving(self, timeout=PATIENCE):
        """A further shard may be outside, where it answers no reads: until its nodes have a current copy."""
        if not self.is_further:
            super().wait_serving(timeout)
            return
        for node in self.live():
            wait_for(lambda node=node: node.once("LOCKSTEP", "SHARD", "SELF"), timeout, "%r to follow a leader" % node,
                     check=node.check_alive)

    def close(self, remove=True):
        super().close(remove)
        release_ports(self.ports + [node.port + REDIRECT_DISTANCE for node in self.nodes])


class ShardedCluster:
    """As a context manager it starts shards of these sizes, adds them, and divides the slots evenly, in the order of the
    shards. With divide=False the first shard keeps all slots. `flags` are for all nodes. With starts=False the block
    starts the first shard, and adds others. `regions` are those of Cluster, for each shard."""

    def __init__(self, sizes=(1, 1), flags=(), divide=True, keep=False, starts=True, directory=None, regions=()):
        self.sizes, self.flags, self.divide, self.keep = list(sizes), list(flags), divide, keep
        self.starts = starts
        self.first = Shard("first", self.sizes[0], flags=self.flags, directory=directory, regions=regions)
        self.dir = self.first.dir
        self.shards = [self.first]  # that are part of the cluster
        self.started = [self.first]  # also those that are outside

    def __enter__(self):
        try:
            if self.starts:
                self.start()
        except BaseException:
            print("cluster data and logs kept in %s" % self.dir)
            self.close(remove=False)
            raise
        return self

    def __exit__(self, kind, value, traceback):
        failed = kind is not None or any(node.process and node.process.crashed()
                                         for shard in self.started for node in shard.nodes)
        if failed:
            print("cluster data and logs kept in %s" % self.dir)
        self.close(remove=not failed and not self.keep)
        for shard in self.started:
            shard.check_crashes()

    def start(self):
        self.first.start()
        for size in self.sizes[1:]:
            self.add_shard(size=size)
        count = len(self.shards)
        for i in range(1, count if self.divide else 0):
            self.move("%d-%d" % (SLOTS * i // count, SLOTS * (i + 1) // count - 1), self.shards[i])

    def close(self, remove=True):
        for shard in reversed(self.started):  # the first shard's directory holds the others
            shard.close(remove)

    @property
    def nodes(self):
        return [node for shard in self.shards for node in shard.nodes]

    def live(self):
        return [node for shard in self.shards for node in shard.live()]

    def shard(self, name):
        return next(shard for shard in self.started if shard.name == name)

    def admin(self, *words):
        """LOCKSTEP SHARD ... at the first shard's leader, repeated while that is changing."""
        return insist(lambda: self.first.leader().once("LOCKSTEP", "SHARD", *words))

    def status(self):
        return json.loads(self.admin("STATUS"))

    def slots_of(self, shard):
        return parse_slots(next(row for row in self.status()["shards"] if row["name"] == shard.name)["ranges"])

    def key_in(self, shard, prefix="k"):
        """A key that the shard owns now."""
        return key_in_slots(self.slots_of(shard), prefix)

    def empty_shard(self, name=None, size=1, flags=()):
        """The nodes of a further shard, which have not started."""
        name = name or "s%d" % len(self.started)
        shard = Shard(name, size, seed=self.first.leader(), flags=self.flags + list(flags), regions=self.first.regions,
                      directory=os.path.join(self.dir, "shard-%d-%s" % (len(self.started), name)))
        self.started.append(shard)
        return shard

    def new_shard(self, name=None, size=1, flags=()):
        """Start the nodes of a further shard. It is outside until admit()."""
        shard = self.empty_shard(name, size, flags)
        shard.start()
        return shard

    def admit(self, shard):
        """Returns when the shard has joined, without slots."""
        self.admin("ADD", shard.name, *insist(lambda: shard.leader().once("LOCKSTEP", "SHARD", "SELF")))
        self.shards.append(shard)
        self.wait_up()
        return shard

    def add_shard(self, name=None, size=1, flags=()):
        return self.admit(self.new_shard(name, size, flags))

    def wait_up(self, timeout=PATIENCE):
        """Until every live node reaches the first shard's leader, and that says that all shards with live nodes are up."""
        names = {shard.name for shard in self.shards if shard.live()}

        def up_at(node):
            return {row["name"] for row in node.shard_status()["shards"] if row["state"] == "up"}

        for node in self.live():
            wait_for(lambda node=node: names <= up_at(node), timeout, "%r to see all shards up" % node,
                     check=self.check_alive)

    def check_alive(self):
        for shard in self.started:
            shard.check_crashes()

    def wait_idle(self, timeout=PATIENCE):
        """Until the balancer has reached its goal; returns the status."""

        def idle():
            status = self.status()
            return status if status["state"] == "idle" else None

        status = wait_for(idle, timeout, "the balancer to end its work", check=self.check_alive)
        assert status["outcome"] == "done", "the balancer has not reached its goal: %r" % status
        return status

    def move(self, slots, target, wait=True):
        """`slots` is a text such as "0-99,512", or one slot."""
        self.admin("MOVE", slots, target.name)
        return self.wait_idle() if wait else None

    def rebalance(self, wait=True):
        self.admin("REBALANCE")
        return self.wait_idle() if wait else None

    def remove_shard(self, shard):
        """Empty and retire it. Its nodes go on running, outside."""
        self.admin("REMOVE", shard.name)
        self.shards.remove(shard)
        return self.wait_idle()


def sharded_test(sizes=(1, 1), **options):
    """Registers a test that takes a running ShardedCluster."""

    def register(function):
        def run():
            with ShardedCluster(sizes, **options) as cluster:
                return function(cluster)

        return register_as(function, run)

    return register
