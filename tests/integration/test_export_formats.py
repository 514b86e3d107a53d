"""`lockstep export --format`: the TTLs of hash fields reach Redis 7.4 and later, and Valkey 9."""

import os

from cluster import Cluster, wait_for
from harness import Skip, expect, expect_equal
from shards import sharded_test
from test_backup import addr, run
from test_import import Redis
from test_shard_tools import LIBRARY, address

YEAR_2100_MS = 4102444800000
REDIS_DEADLINE_MS_MAX = (1 << 46) - 1
# Around the sizes at which the servers change their encodings. The keys spread over both shards.
HASHES = {"h:%d:%d" % (n, size): (n, size) for n in (1, 3, 128, 129, 513, 3000) for size in (1, 70)}


def fill(node):
    """Two of three fields have a TTL."""
    with node.client() as client:
        client.call("FUNCTION", "LOAD", LIBRARY)
        for key, (n, size) in HASHES.items():
            client.call("HSET", key, *(word for i in range(n) for word in (i, str(i % 10) * size)))
            client.pipeline([("HPEXPIREAT", key, YEAR_2100_MS + (i * 7919 % 1000) ** 3, "FIELDS", 1, i)
                             for i in range(n) if i % 3 != 1])
        client.call("PEXPIREAT", "h:3:1", YEAR_2100_MS + 5)
        client.call("HSET", "plain", "a", 1, "gone", 2)
        client.call("HPEXPIRE", "plain", 1, "FIELDS", 1, "gone")
        client.call("HSETEX", "far", "PXAT", 1 << 50, "FIELDS", 1, "a", 1)
        client.call("XADD", "stream", "1-1", "a", 1)
        wait_for(lambda: client.call("HLEN", "plain") == 1, what="the field to expire")


def contents(server):
    with server.client() as client:
        found = {"keys": client.call("DBSIZE"), "stream": client.call("XRANGE", "stream", "-", "+"),
                 "function": client.call("FCALL", "one", 0), "far": client.call("HPEXPIRETIME", "far", "FIELDS", 1, "a")}
        for key in [*HASHES, "plain"]:
            fields = sorted(client.call("HKEYS", key))
            found[key] = (client.call("PEXPIRETIME", key), fields, client.call("HMGET", key, *fields),
                          client.call("HPEXPIRETIME", key, "FIELDS", len(fields), *fields))
        return found


def export(cluster, name):
    """Returns the file, and what it should hold."""
    path = os.path.join(cluster.dir, name + ".rdb")
    run("export", path, "--format", name, "--addr", address(cluster.first))
    return path, contents(cluster.first.nodes[0]) | ({"far": [REDIS_DEADLINE_MS_MAX]} if name == "redis-7.4" else {})


def expect_contents(server, wanted, what):
    expect_equal([key for key, value in contents(server).items() if value != wanted[key]], [], "differences in " + what)


@sharded_test((1, 1))
def exported_field_ttls_are_imported_again(cluster):
    fill(cluster.first.nodes[0])
    words = ["export", os.path.join(cluster.dir, "default.rdb"), "--addr", address(cluster.first)]
    expect("valkey-9" in run(*words, "--format", "redis-8", code=2), "the formats are not listed")
    expect("give --format redis-7.4" in run(*words, code=3), "the option is not advised")
    for name in ("redis-7.4", "valkey-9"):
        path, wanted = export(cluster, name)
        with Cluster(1) as other:
            run("import", path, "--addr", addr(other))
            expect_contents(other.nodes[0], wanted, name)


@sharded_test((1, 1))
def exported_field_ttls_load_in_redis_and_valkey(cluster):
    peers = os.path.join(os.environ.get("LOCKSTEP_DEPS") or os.path.expanduser("~/.cache/lockstep"), "peers")
    if not os.path.exists(peers):
        raise Skip("there are no newer releases of Redis and Valkey: ./dev deps peers installs them, and needs micromamba")
    fill(cluster.first.nodes[0])
    for name, servers in {"redis-7.4": ("redis-7.4", "redis-8"), "valkey-9": ("valkey-9",)}.items():
        path, wanted = export(cluster, name)
        for server in servers:
            with Redis(cluster, "--dir", cluster.dir, "--dbfilename", os.path.basename(path),
                       "--sanitize-dump-payload", "yes", program=f"{peers}/{server}/bin/redis-server") as loaded:
                expect_contents(loaded, wanted, server)
