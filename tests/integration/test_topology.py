"""What a node says of the cluster to clients that choose a mode by it: standalone, CLUSTER, and redis-cli's tools."""

import os
import subprocess
import time

from cluster import HOST, Client, Cluster, Process, free_ports, release_ports, wait_for
from harness import cluster_test, expect, expect_equal, expect_error, test
from shards import sharded_test
from test_sentinel import WAIT_S


def redis_cli(*words):
    return subprocess.run(["redis-cli", *map(str, words)], capture_output=True, text=True, check=False, timeout=120)


@cluster_test(3, flags=["--standalone", "yes"])
def every_standalone_node_looks_like_one_primary(cluster):
    for node in cluster.nodes:
        with node.client() as client:
            role = client.once("ROLE")
            expect_equal((role[0], role[2]), (b"master", []), "ROLE")
            lines = client.once("INFO").decode().split()
            expect({"role:master", "connected_slaves:0", "redis_mode:standalone", "cluster_enabled:0"} <= set(lines), "INFO")
            expect_equal(
                [line for line in lines if line.startswith(("slave", "master_host", "master_link"))], [], "of replicas"
            )
            for words in (("SLOTS",), ("SHARDS",), ("INFO",), ("KEYSLOT", "k")):
                expect_equal(
                    str(client.pipeline([("CLUSTER", *words)])[0]),
                    "ERR This instance has cluster support disabled",
                    "CLUSTER",
                )
            expect_equal(client.call("MGET", "a", "b"), [None, None], "keys of two slots")
            hello = client.hello(3)
            expect_equal([hello[b"server"], hello[b"mode"], hello[b"role"]], [b"redis", b"standalone", b"master"], "HELLO")
            expect_error(client, "ERR", "CONFIG", "SET", "redirect", "yes")
    cluster.nodes[0].call("CONFIG", "SET", "standalone", "no")
    expect_equal(len(cluster.nodes[0].call("CLUSTER", "SLOTS")), 1, "CLUSTER SLOTS without standalone")


@cluster_test(3, flags=["--redirect", "yes"])
def cluster_clients_are_never_sent_to_a_dead_leader(cluster):
    def check_passes():
        check = redis_cli("--cluster", "check", "%s:%d" % (HOST, cluster.nodes[0].port))
        return check.returncode == 0 and "[OK] All 16384 slots covered" in check.stdout and "[ERR]" not in check.stdout

    wait_for(check_passes, what="redis-cli --cluster check")
    old, _ = cluster.reign()
    survivor = next(node for node in cluster.nodes if node is not old)
    with survivor.client() as writer, survivor.client() as asker:
        old.kill()
        wait_for(lambda: "connected=0" in survivor.info()["peer_%d" % old.id], what="the broken link", interval=0.001)
        writer.send("SET", "k", "v")
        began = time.monotonic()
        slots = asker.once("CLUSTER", "SLOTS")
        expect(slots[0][2][1] != old.port or time.monotonic() - began > WAIT_S, "CLUSTER SLOTS did not wait: %r", slots)
        reply = writer.read()
        expect(str(old.port) not in str(reply), "SET got %r", reply)


@cluster_test(3)
def redis_cli_fetches_an_rdb_file_that_redis_loads(cluster):
    node, path = cluster.followers()[0], os.path.join(cluster.dir, "dump.rdb")
    with cluster.leader().client() as client:
        client.write_all([("SET", "k%d" % i, os.urandom(4000)) for i in range(2000)])  # more than sockets and pipes hold
        client.call("HSET", "h", "f", "v")
        client.call("SET", "last", "write", "EX", 1000)
        value = client.call("GET", "k1999")
    with node.client() as stalled, node.client() as client:
        expect_error(client, "ERR", "SYNC")  # as a Redis replica would send it
        stalled.once("REPLCONF", "rdb-only", 1)
        stalled.send("SYNC")
        expect(int(stalled.reader.readline()[1:]) > 8000000, "the length of the file")
        client.once("REPLCONF", "rdb-only", 1)
        client.call("SET", "meanwhile", "served")
    wait_for(
        lambda: redis_cli("-p", node.port, "--rdb", path).returncode == 0, what="redis-cli --rdb, after the other transfer"
    )

    ports = free_ports(1)
    redis = Process(["redis-server", "--port", ports[0], "--dir", cluster.dir, "--save", ""], path + ".log")
    try:
        with wait_for(lambda: Client(ports[0])) as client:
            expect_equal(wait_for(lambda: client.once("DBSIZE")), 2003, "keys in Redis")
            expect_equal(
                client.pipeline([("GET", "k1999"), ("HGET", "h", "f"), ("GET", "meanwhile")]),
                [value, b"v", b"served"],
                "values in Redis",
            )
            expect(0 < client.call("TTL", "last") <= 1000, "the deadline")
    finally:
        redis.kill()
        release_ports(ports)

    node.call("HEXPIRE", "h", 1000, "FIELDS", 1, "f")
    refused = redis_cli("-p", node.port, "--rdb", path)
    expect(refused.returncode != 0 and "lockstep export" in refused.stderr, "a file would lack something: %r", refused)


def expect_only_functions(port, path):
    with Client(port) as client:
        client.call("FUNCTION", "LOAD", "#!lua name=greetings\nredis.register_function('hello', function() return 1 end)")
        client.call("HSET", "some-key", "f", "v")
        client.call("HEXPIRE", "some-key", 1000, "FIELDS", 1, "f")  # a whole file has no place for these two
        client.call("FT.CREATE", "index", "SCHEMA", "f", "TAG")
        expect("Unsupported" in expect_error(client, "ERR", "REPLCONF", "rdb-filter-only", "keys"), "another filter")
    done = redis_cli("-p", port, "--functions-rdb", path)
    expect_equal(done.returncode, 0, done.stderr)
    with open(path, "rb") as file:
        content = file.read()
    expect(b"greetings" in content and b"some-key" not in content, "the file: %r", content)
    check = subprocess.run(["redis-check-rdb", path], capture_output=True, text=True)
    expect_equal(check.returncode, 0, check.stdout)


@cluster_test(3)
def redis_cli_fetches_the_functions_alone(cluster):
    expect_only_functions(cluster.followers()[0].port, os.path.join(cluster.dir, "functions.rdb"))


@sharded_test([1, 1])
def redis_cli_fetches_the_functions_of_any_shard(cluster):
    second = cluster.shards[1]
    expect_only_functions(second.nodes[0].port, os.path.join(second.dir, "functions.rdb"))


@test
def redis_cli_fetches_the_functions_in_any_region():
    with Cluster(2, regions=("eu", "us")) as cluster:
        expect_only_functions(cluster.nodes[1].port, os.path.join(cluster.dir, "functions.rdb"))
