"""Clients that find the shards by themselves, on redirect-port: -MOVED, CLUSTER, and slots that move under them."""

import json
import os
import socket
import sys
import threading

from cluster import HOST, PATIENCE, Client, RespError, free_ports, release_ports, wait_for
from harness import Skip, cluster_test, expect, expect_equal, expect_error, test
from shards import SLOTS, ShardedCluster, key_in_slots, key_slot, sharded_test
from test_sentinel import NAME
from test_tls import TlsClient, TlsCluster
from test_topology import redis_cli


def moved(key, shard):
    return "MOVED %d %s:%d" % (key_slot(key), HOST, shard.leader().redirect_port)


def texts(replies):
    return [str(reply) if isinstance(reply, RespError) else reply for reply in replies]


def ranges_at(node):
    """CLUSTER SLOTS as a list of (first, last, the primary's port, the sorted ports of the replicas)."""
    with node.redirect_client() as client:
        return [(first, last, primary[1], sorted(replica[1] for replica in replicas))
                for first, last, primary, *replicas in client.once("CLUSTER", "SLOTS")]


def range_of(first, last, shard):
    return first, last, shard.leader().redirect_port, sorted(node.redirect_port for node in shard.followers())


def wait_ranges(cluster, *ranges):
    for node in cluster.live():
        wait_for(lambda node=node: ranges_at(node) == [range_of(*each) for each in ranges], what="the map at %r" % node)


def check_topology(cluster, client):
    first, second = cluster.shards
    lines = [line.split() for line in client.once("CLUSTER", "NODES").decode().splitlines()]
    expect_equal(len({line[0] for line in lines}), len(cluster.nodes), "names of nodes")
    expect_equal(sorted(line[8:] for line in lines if "master" in line[2]),
                 [["0-6", "8-8191"], ["7", "8192-16383"]], "NODES")
    expect_equal([line[0] for line in lines if "myself" in line[2]], [client.once("CLUSTER", "MYID").decode()], "MYID")
    expect_equal([(shard[1], len(shard[3])) for shard in client.once("CLUSTER", "SHARDS")],
                 [([0, 6, 8, 8191], len(first.nodes)), ([7, 7, 8192, 16383], len(second.nodes))], "SHARDS")
    info = set(client.once("CLUSTER", "INFO").decode().split())
    expect({"cluster_state:ok", "cluster_size:2", "cluster_known_nodes:%d" % len(cluster.nodes)} <= info, "%r", info)
    ids = [{node.once("CLUSTER", "MYSHARDID") for node in shard.nodes} for shard in cluster.shards]
    expect(len(ids[0]) == len(ids[1]) == 1 and ids[0] != ids[1], "MYSHARDID: %r", ids)
    expect("cluster_enabled:1" in client.once("INFO", "cluster").decode(), "INFO on redirect-port")
    expect_equal(first.leader().info()["cluster_enabled"], "0", "INFO on port")


def check_refusals(cluster, client):
    second = cluster.shards[1]
    own, own2 = cluster.key_in(cluster.first), cluster.key_in(cluster.first, "other")
    far = cluster.key_in(second)
    for command in (("GET", far), ("SET", far, 1), ("WATCH", far), ("BLPOP", far, 0), ("GETFILL", far, "PX", 9),
                    ("SPUBLISH", far, "m"), ("XREAD", "BLOCK", 0, "STREAMS", far, "$"), ("EVAL", "return 1", 1, far),
                    ("IDMP", "p", 1, "INCR", far)):
        expect_equal(expect_error(client, "MOVED", *command), moved(far, second), command[0])
    for command in (("MGET", own, own2), ("MSET", own, 1, far, 2), ("BLPOP", own, own2, 0), ("WATCH", own, own2),
                    ("XREAD", "BLOCK", 0, "STREAMS", own, own2, "$", "$")):
        expect_error(client, "CROSSSLOT", *command)
    expect_equal(texts(client.pipeline([("INCR", own), ("INCR", far), ("INCR", own)])),
                 [1, moved(far, second), 2], "pipeline")
    replies = texts(client.pipeline([("MULTI",), ("INCR", own), ("INCR", far), ("MGET", own, own2), ("EXEC",)]))
    expect_equal([reply.split()[0] for reply in replies[2:]], ["MOVED", "CROSSSLOT", "EXECABORT"], "queueing")
    expect_equal(client.pipeline([("MULTI",), ("INCR", own), ("INCR", own2), ("EXEC",)])[3].code, "CROSSSLOT", "EXEC")
    expect_equal(client.call("GET", own), b"2", "after the refused transactions")


def check_keys_of_slots(client, tag):
    names = {("{%s}%d" % (tag, i)).encode() for i in range(1500)}
    client.call("MSET", *(word for name in names for word in (name, 1)))
    slot = key_slot(tag)
    wait_for(lambda: client.call("CLUSTER", "COUNTKEYSINSLOT", slot) == len(names), what="the count of a slot")
    expect_equal(sorted(client.call("CLUSTER", "GETKEYSINSLOT", slot, 2000)), sorted(names), "all keys of a slot")
    expect_equal(len(client.call("CLUSTER", "GETKEYSINSLOT", slot, 3)), 3, "some keys of a slot")
    expect_equal(client.call("CLUSTER", "GETKEYSINSLOT", SLOTS - 1, 3), [], "keys of another slot")
    expect_equal(client.call("CLUSTER", "COUNTKEYSINSLOT", SLOTS - 1), 0, "the count of another slot")
    expect_error(client, "ERR", "CLUSTER", "COUNTKEYSINSLOT", SLOTS)
    expect_error(client, "ERR", "CLUSTER", "GETKEYSINSLOT", 0, -1)


@sharded_test([3, 1])
def cluster_clients_are_told_of_all_shards(cluster):
    first, second = cluster.shards
    cluster.move(7, second)
    wait_ranges(cluster, (0, 6, first), (7, 7, second), (8, 8191, first), (8192, 16383, second))
    with first.followers()[0].redirect_client() as client:
        check_topology(cluster, client)
        check_refusals(cluster, client)
        check_keys_of_slots(client, cluster.key_in(first, "tag"))

    def check_passes():
        check = redis_cli("--cluster", "check", "%s:%d" % (HOST, second.leader().redirect_port))
        return check.returncode == 0 and "[OK] All 16384 slots covered" in check.stdout and "[ERR]" not in check.stdout

    wait_for(check_passes, what="redis-cli --cluster check")
    old, key = first.leader(), cluster.key_in(first)
    old.kill()
    first.wait_leader(other_than=old)
    with second.leader().redirect_client() as client:
        wait_for(lambda: expect_error(client, "MOVED", "GET", key) == moved(key, first), what="-MOVED to the new leader")


@test
def redirect_port_works_as_port_does_with_one_shard():
    ports = free_ports(1)
    try:
        with TlsCluster(1, flags=["--redirect-port", str(ports[0])]) as cluster:
            with TlsClient(ports[0], cluster.authority.context()) as client:
                client.call("MSET", "a", 1, "b", 2)
                expect_equal(client.once("CLUSTER", "SLOTS"), cluster.nodes[0].once("CLUSTER", "SLOTS"), "CLUSTER SLOTS")
                check_keys_of_slots(client, "tag")
    finally:
        release_ports(ports)


@cluster_test(1)
def the_check_counts_what_shards_would_refuse(cluster):
    node = cluster.nodes[0]

    def report():
        return json.loads(node.once("LOCKSTEP", "SHARD", "CHECK"))

    with node.client() as client:
        client.call("MGET", "a", "b")
        client.once("LOCKSTEP", "SHARD", "CHECK", "START", 600)
        for command in (("MSET", "a", "secret", "{a}2", 2, "b c", 3), ("MGET", "a", "b"), ("MGET", "c", "d"),
                        ("MGET", "a", "{a}2"), ("BLPOP", "x", "y", 0.01), ("SWAPDB", 0, 1), ("SORT", "l", "BY", "w*"),
                        ("SORT", "l", "BY", "nosort", "GET", "#"), ("WATCH", "a", "b"), ("MULTI",), ("GET", "a"), ("EXEC",)):
            client.call(*command)
        expect_equal([row["command"] for row in report()["commands"]], ["swapdb", "sort"], "the refused commands")
        expect_equal({row["command"]: (row["count"], row["example"])
                      for row in report()["commands"] + report()["slow_commands"]},
                     {"mset": (1, "a b?c"), "mget": (2, "a b"), "blpop": (1, "x y"), "swapdb": (1, ""), "sort": (1, "w*"),
                      "watch": (1, "a b"), "exec": (1, "a b")}, "the findings")
        client.once("LOCKSTEP", "SHARD", "CHECK", "START", 1)
        wait_for(lambda: not report()["running"], what="the check to end by itself")
        client.call("MGET", "a", "b")
        expect_equal(report()["requests"], 0, "requests after the end")


@sharded_test([1], flags=["--standalone", "yes"])
def plain_and_cluster_clients_each_get_their_port(cluster):
    ports = free_ports(1)
    try:
        node = cluster.add_shard(flags=["--sentinel-port", str(ports[0])]).leader()
        with Client(ports[0]) as sentinel, node.client() as plain, node.redirect_client() as routed:
            expect_equal(int(sentinel.once("SENTINEL", "get-master-addr-by-name", NAME)[1]), node.port, "Sentinel")
            expect_error(plain, "ERR", "CLUSTER", "SLOTS")
            expect_equal(routed.once("CLUSTER", "SLOTS")[0][2][1], cluster.first.leader().redirect_port, "CLUSTER SLOTS")
            expect_equal([client.hello(3)[b"mode"] for client in (plain, routed)], [b"standalone", b"cluster"], "HELLO")
    finally:
        release_ports(ports)


@sharded_test([1], divide=False)
def a_node_without_its_redirect_port_is_named_by_its_port(cluster):
    node = cluster.first.leader()
    with socket.create_server((HOST, node.redirect_port)):
        second = cluster.add_shard()
    expect("redirect-port %d" % node.redirect_port in node.log_text(), "the log does not name the port")
    with second.leader().redirect_client() as client:
        wait_for(lambda: expect_error(client, "MOVED", "GET", "k").endswith(":%d" % node.port), what="-MOVED to `port`")


@sharded_test([1, 1, 1])
def a_removed_shard_sends_cluster_clients_to_the_first(cluster):
    """Also the last one, after which the cluster has no list of shards."""
    for shard in cluster.shards[1:]:
        key, node = cluster.key_in(shard), shard.leader()
        with node.redirect_client() as client, node.client() as plain:
            cluster.remove_shard(shard)
            wait_for(lambda node=node: "this shard was removed" in node.log_text(), what="the node to learn of it")
            expect_equal(texts(client.pipeline([["INCR", key], ["WATCH", key]])), [moved(key, cluster.first)] * 2, "replies")
            for words in (["CLUSTER", "SLOTS"], ["CLUSTER", "SHARDS"], ["CLUSTER", "NODES"], ["DBSIZE"]):
                expect_error(client, "CLUSTERDOWN", *words)
            expect_error(plain, "CLUSTERDOWN", "INCR", key)


@sharded_test([1, 1])
def a_redirected_exec_ends_its_transaction(cluster):
    shard = cluster.shards[1]
    key, node = cluster.key_in(shard), shard.leader()
    with node.redirect_client() as client:
        expect_equal(client.pipeline([["MULTI"], ["INCR", key]]), ["OK", "QUEUED"], "replies")
        cluster.remove_shard(shard)
        wait_for(lambda: "this shard was removed" in node.log_text(), what="the node to learn of it")
        expect_equal(texts(client.pipeline([["EXEC", "FENCE", key, 1], ["PING"], ["MULTI"]])),
                     [moved(key, cluster.first), "PONG", "OK"], "replies")


def wait_blocked(node, count):
    wait_for(lambda: int(node.info()["blocked_clients"]) == count, what="%d blocked clients at %r" % (count, node))


@sharded_test([3, 1], divide=False)
def blocked_cluster_clients_are_redirected_when_their_slot_leaves(cluster):
    first, second = cluster.shards
    tag, stays = "{%s}" % key_in_slots(range(100)), key_in_slots(range(100, SLOTS))
    leader, follower = first.leader(), first.followers()[0]
    commands = [("BLPOP", tag + "a", tag + "b", 0), ("BZPOPMIN", tag + "z", 0), ("LOCK", tag + "lock", "PX", 9, "BLOCK", 0),
                ("XREAD", "BLOCK", 0, "STREAMS", tag + "s", "$"), ("GETFILL", tag + "fill", "PX", 9, "BLOCK", 0),
                ("XREADGROUP", "GROUP", "g", "c", "BLOCK", 0, "STREAMS", tag + "s", ">")]
    waiting = [(node.redirect_client(), command) for node in (leader, follower) for command in commands]
    with leader.redirect_client() as writer, leader.redirect_client() as staying, follower.redirect_client() as filler:
        writer.call("XGROUP", "CREATE", tag + "s", "g", "$", "MKSTREAM")
        writer.call("LOCK", tag + "lock", "PX", 600000)
        writer.call("GETFILL", tag + "fill", "PX", 600000)
        writer.call("GETFILL", "{%s}fill" % stays, "PX", 600000)
        staying.send("BLPOP", stays, 0)
        filler.send("GETFILL", "{%s}fill" % stays, "PX", 600000, "BLOCK", 0)
        for client, command in waiting:
            client.send(*command)
        for node in (leader, follower):
            wait_blocked(node, len(commands) + 1)
        cluster.move("0-99", second)
        for client, command in waiting:
            with client:
                expect_equal(str(client.read()), moved(tag, second), command[0])
        expect(filler.read()[1] > 0, "the move has ended all fills, and the client that waited got no token")
        writer.call("RPUSH", stays, "v")
        expect_equal(staying.read(), [stays.encode(), b"v"], "a client whose slot has stayed")


@sharded_test([1])
def a_plain_client_that_blocked_before_there_were_shards_follows_its_slot(cluster):
    node, key = cluster.first.leader(), key_in_slots(range(100))
    with node.client() as plain:
        plain.send("BLPOP", key, 0)
        wait_blocked(node, 1)
        second = cluster.add_shard()
        cluster.move("0-99", second)
        with second.leader().redirect_client() as client:
            client.call("RPUSH", key, "v")
        expect_equal(plain.read(), [key.encode(), b"v"], "BLPOP")


class RedirectedClient:
    """Stays at a node until that sends it elsewhere. Retries nothing else."""

    def __init__(self, port):
        self.first, self.ports, self.clients = port, {}, {}

    def execute_command(self, name, key):
        for _ in range(1000):
            port = self.ports.get(key, self.first)
            if port not in self.clients:
                self.clients[port] = Client(port)
            try:
                return self.clients[port].once(name, key)
            except RespError as error:
                if error.code != "MOVED":
                    raise
                self.ports[key] = int(str(error).rpartition(":")[2])
        raise AssertionError("%s is redirected for ever" % key)

    def close(self):
        for client in self.clients.values():
            client.close()


class Counter(threading.Thread):
    """Counts in keys of its own, of which some are in slots that move. So it knows each reply."""

    def __init__(self, client, number):
        super().__init__()
        self.client, self.rounds, self.stops = client, 0, False
        self.keys = [key_in_slots(range(first, first + 2048), "c%d:" % number) for first in range(0, SLOTS, 2048)]

    def run(self):
        try:
            while not self.stops:
                for key in self.keys:
                    expect_equal(self.client.execute_command("INCR", key), self.rounds + 1, "INCR " + key)
                    expect_equal(int(self.client.execute_command("GET", key)), self.rounds + 1, "GET " + key)
                self.rounds += 1
        except Exception as error:  # of any library
            raise AssertionError("a client got %r" % error) from error
        finally:
            self.client.close()

    def wait_round(self):
        rounds = self.rounds + 2
        wait_for(lambda: self.rounds >= rounds or not self.is_alive(), what="a client to go on")


def count_while_slots_move(connect):
    with ShardedCluster([3, 3]) as cluster:
        first, second = cluster.shards
        counters = [Counter(connect(node.redirect_port), i) for i, node in enumerate(cluster.nodes)]
        for counter in counters:
            counter.start()
        try:
            for slots, target in (("0-4095", second), ("12288-16383", first), ("0-4095", first), ("0-4095", second)):
                for counter in counters:
                    counter.wait_round()
                cluster.move(slots, target)
            for counter in counters:
                counter.wait_round()
        finally:
            for counter in counters:
                counter.stops = True
            for counter in counters:
                counter.join()


@test
def moves_lose_and_double_no_write_of_cluster_clients():
    count_while_slots_move(RedirectedClient)


@test
def redis_py_follows_slots_that_move():
    site = os.path.join(os.environ.get("LOCKSTEP_DEPS") or os.path.expanduser("~/.cache/lockstep"), "redis-py", "site")
    if not os.path.isdir(site):
        raise Skip("redis-py is not installed: ./dev deps test")
    sys.path.insert(0, site)
    from redis.cluster import RedisCluster

    count_while_slots_move(lambda port: RedisCluster(host=HOST, port=port, socket_timeout=PATIENCE))
