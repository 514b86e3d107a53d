"""Clusters that begin without regions, as the installation guide makes them, and grow; and clients that write meanwhile."""

import contextlib
import itertools
import threading

from cluster import HOST, NOT_NOW, RespError, free_ports, release_ports, wait_for
from harness import expect, expect_equal
from merge import LinkedNode, Merged
from shards import REDIRECT_DISTANCE

GUIDE = ["--standalone", "yes"]


class SpareNode(LinkedNode):
    def argv(self, flags=()):
        return [self.cluster.binary, "--dir", self.dir, "--bind", HOST, "--port", self.port, "--peer-port", self.peer_port,
                "--join", f"{HOST}:{self.cluster.nodes[0].port}",
                "--spare", f"{HOST}:{self.port}:{self.peer_port} {self.region}",
                *self.cluster.flags, *flags, *super().argv()[-2:]]


class Growing(Merged):
    """One shard, with a node for each of `regions`. The first `founders` have member lines, which name regions only if
    they differ; the others wait as spares. `seed` is a node of the cluster that a further shard is for."""

    def __init__(self, regions, founders, seed=None, **options):
        ports = free_ports(len(regions), REDIRECT_DISTANCE) + free_ports(len(regions))
        super().__init__(regions=regions, ports=ports, flags=GUIDE, **options)
        self.founders = self.nodes[:founders]
        self.nodes[founders:] = [SpareNode(self, node.id, node.port, node.peer_port) for node in self.nodes[founders:]]
        self.shard_of = ["--shard-of", f"{HOST}:{seed.port}"] if seed else []

    def members(self):
        lines = super().members()[:len(self.founders)]
        return lines if len({node.region for node in self.founders}) > 1 else [line.rpartition(" ")[0] for line in lines]

    def start(self):
        for node in self.founders:
            node.start(self.shard_of)
        for node in self.founders:
            node.wait_up()

    def close(self, remove=True):
        super().close(remove)
        release_ports(self.ports + [node.port + REDIRECT_DISTANCE for node in self.nodes])

    def region(self, name):
        return [node for node in self.nodes if node.region == name]


class Shop(threading.Thread):
    """Sends one kind of write to these nodes, to the next one when a connection breaks. `write` gives the commands for a
    unique token. Any error that does not ask for a retry fails the test."""

    def __init__(self, name, nodes, write):
        super().__init__(name=name, daemon=True)
        self.nodes, self.write = nodes, write
        self.acked, self.unknown = set(), set()
        self.stopping = threading.Event()
        self.tokens = (f"{name} {i}".encode() for i in itertools.count())

    def __enter__(self):
        self.start()
        return self

    def __exit__(self, *unused):
        self.stopping.set()
        self.join()

    def run(self):
        for node in itertools.cycle(self.nodes):
            with contextlib.suppress(OSError, EOFError), node.client() as client:
                while not self.stopping.wait(0.02):
                    self._send(client, next(self.tokens))
            if self.stopping.wait(0.05):
                return

    def _send(self, client, token):
        self.unknown.add(token)
        errors = [reply for reply in client.pipeline(self.write(token)) if isinstance(reply, RespError)]
        if not errors:
            self.acked.add(token)
        elif errors[0].code == "UNKNOWN":
            return
        elif errors[0].code not in NOT_NOW:
            raise errors[0]
        self.unknown.remove(token)

    def wait_writes(self):
        goal = len(self.acked) + 3
        wait_for(lambda: len(self.acked) >= goal, what=f"writes of {self.name}",
                 check=lambda: expect(self.is_alive(), "%s has failed", self.name))


def counting(prefix):
    """A write for a Shop. The set says which increments were executed, so the counter can be checked exactly."""
    return lambda token: [("MULTI",), ("INCR", prefix + "count"), ("SADD", prefix + "tokens", token), ("EXEC",)]


def expect_counted(node, prefix, shops):
    acked, unknown = (set().union(*(getattr(shop, kind) for shop in shops)) for kind in ("acked", "unknown"))
    tokens = set(node.call("SMEMBERS", prefix + "tokens"))
    expect_equal(acked - tokens, set(), f"lost writes of {prefix} at {node}")
    expect_equal(tokens - acked - unknown, set(), f"refused writes of {prefix} at {node}")
    expect_equal(int(node.call("GET", prefix + "count")), len(tokens), f"{prefix}count at {node}")


YEAR_2200_MS = 7258118400000
KEYS = 300


def fill(node):
    """Keys of all types that merge, under cart:, in two databases."""
    commands = [("SET", f"cart:{i}", i) for i in range(KEYS)] + [
        ("SET", "cart:expires", b"\0\r\n", "PXAT", YEAR_2200_MS), ("HSET", "cart:hash", "tea", 2, "", ""),
        ("PEXPIREAT", "cart:hash", YEAR_2200_MS + 1), ("SADD", "cart:set", *range(500)),
        ("ZADD", "cart:zset", "-inf", "low", 0.1, "tenth"), ("RPUSH", "queue", "job"),
        ("SELECT", 3), ("SET", "cart:0", "three")]
    with node.client() as client:
        client.write_all(commands[:KEYS])
        for command in commands[KEYS:]:
            client.call(*command)


def expect_filled(node):
    reads = [("MGET", *(f"cart:{i}" for i in range(KEYS))), ("GET", "cart:expires"), ("PEXPIRETIME", "cart:expires"),
             ("HMGET", "cart:hash", "tea", ""), ("PEXPIRETIME", "cart:hash"), ("SCARD", "cart:set"), ("TTL", "cart:set"),
             ("ZCOUNT", "cart:zset", 0.1, 0.1), ("ZSCORE", "cart:zset", "low"), ("LLEN", "queue"), ("SELECT", 3),
             ("GET", "cart:0"), ("KEYS", "*")]
    with node.client() as client:
        expect_equal([client.call(*read) for read in reads],
                     [[b"%d" % i for i in range(KEYS)], b"\0\r\n", YEAR_2200_MS, [b"2", b""], YEAR_2200_MS + 1, 500, -1, 1,
                      b"-inf", 1, "OK", b"three", [b"cart:0"]], f"the old keys at {node}")
