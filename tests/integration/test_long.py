"""Commands that keep a processor busy for longer than the election timeout. Nobody else loses anything by them."""

import threading
import time

from cluster import Cluster, RespError, sanitizer
from harness import (CALM_S, Pulse, Skip, attempts, cluster_test, expect, expect_equal, expect_rss,
                     expect_same_content, settled, test)

KEYS = 1500000
PAIRS = 50000  # of one MSET
MIB = 1 << 20
TRIES = 5
# CPU time that a node may take without looking at its connections. The longest steps are single passes over a million
# arguments, which take three to four times as long with AddressSanitizer.
BUSY_US_MAX = 400000 if sanitizer() == "asan" else 100000


def fill(node):
    with node.client(timeout=120) as client:
        for first in range(0, KEYS, PAIRS):
            names = [b"k%d" % i for i in range(first, first + PAIRS)]
            client.call("MSET", *[word for name in names for word in (name, b"v")])


def execute(node, command):
    with node.client() as client:
        return client.pipeline([command])[0]


def expect_stays(cluster, name, *command, restore=None):
    """The leader executes the command, and still leads in the same term. No node is busy for long at a time. On a busy
    machine either may fail for other reasons: then the command gets another chance, after `restore` has undone it. If all
    nodes got their processor time in any of these tries, the command is to blame for a lost leadership."""
    calm = stayed = False
    longest_us = []
    for number in attempts("a node stood still, or the leader changed", TRIES):
        if number > 0 and restore is not None:
            settled(lambda _: restore(cluster.leader()))
            cluster.wait_converged()
        before = cluster.reign()
        for node in cluster.nodes:
            node.call("CONFIG", "RESETSTAT")
        pulse, begin = Pulse(cluster.nodes), time.monotonic()
        reply = execute(before[0], command)
        cluster.wait_converged()
        pulse.stop()
        calm = calm or pulse.longest(begin, time.monotonic()) < CALM_S
        longest_us.append(max(int(node.info()["loop_stall_max_cpu_us"]) for node in cluster.nodes))
        stays = cluster.reign() == before
        if stays and longest_us[-1] < BUSY_US_MAX:
            return reply
        stayed = stayed or stays
    expect(min(longest_us) < BUSY_US_MAX, "%s keeps a node busy for %d ms, in the best of %d tries", name,
           min(longest_us) // 1000, TRIES)
    expect(stayed or not calm, "%s costs the leader its leadership, %d times in a row", name, TRIES)
    return settled(lambda _: [execute(cluster.leader(), command)])[0]


@test
def long_commands_keep_the_leader():
    """KEYS, SCAN, MSET and DEL with a million keys, and writes of large values, at an election timeout of 300 ms."""
    if sanitizer() == "tsan":
        raise Skip("it bounds the CPU time of a loop iteration, which ThreadSanitizer multiplies")
    with Cluster(3, flags=["--election-timeout-ms", "300", "--maxmemory", "2gb"]) as cluster:
        fill(cluster.leader())
        expect_equal(expect_stays(cluster, "KEYS", "KEYS", "nosuch*"), [], "KEYS")
        expect_equal(len(expect_stays(cluster, "SCAN", "SCAN", 0, "COUNT", 10 * KEYS)[1]), KEYS, "keys that SCAN gives")
        names = [b"m%d" % i for i in range(520000)]
        pairs = [word for name in names for word in (name, b"v")]
        expect_equal(expect_stays(cluster, "MSET", "MSET", *pairs, restore=lambda node: [execute(node, ["DEL", *names])]),
                     "OK", "MSET")
        expect_stays(cluster, "DEL", "DEL", *[b"k%d" % i for i in range(1000000)], restore=fill)
        expect_equal(cluster.leader().call("DBSIZE"), KEYS + 520000 - 1000000, "keys that are left")
        expect_equal(expect_stays(cluster, "SET", "SET", "big", b"x" * (15 * MIB)), "OK", "SET")
        write = ["SETRANGE", "huge", 400000000, "x"]
        expect_equal(expect_stays(cluster, "SETRANGE", *write, restore=lambda node: [execute(node, ["DEL", "huge"])]),
                     400000001, "SETRANGE")
        expect_stays(cluster, "APPEND", "APPEND", "huge", "y",
                     restore=lambda node: [execute(node, command) for command in (["DEL", "huge"], write)])
        expect_same_content(cluster)


class Pings(threading.Thread):
    """Asks a node for PING and INFO again and again, and remembers the longest time that it took to answer."""

    def __init__(self, node):
        super().__init__(daemon=True)
        self.client = node.client()
        self.longest = 0.0
        self.count = 0
        self.ended = False

    def run(self):
        while not self.ended:
            start = time.monotonic()
            self.client.pipeline([["PING"], ["INFO"]])
            self.longest = max(self.longest, time.monotonic() - start)
            self.count += 1


@test
def a_reply_that_no_client_takes_ends_early():
    """MGET of 17 GB: the client is disconnected at client-output-limit, before the reply has been built. Meanwhile the node
    answers others. The same in a transaction, and at a follower."""
    with Cluster(3, flags=["--client-output-limit", "64mb"]) as cluster:
        leader = cluster.leader()
        leader.call("SET", "big", b"x" * MIB)
        many = ["MGET"] + ["big"] * 17000
        for node in (leader, cluster.followers()[0]):
            for commands in ([many], [["MULTI"], ["SET", "done", node.id], many, ["EXEC"]]):
                pings = Pings(node)
                pings.start()
                with node.client() as client:
                    try:
                        expect(isinstance(client.pipeline(commands)[-1], RespError), "%r gave the whole reply", node)
                    except (EOFError, ConnectionError):
                        pass
                pings.ended = True
                pings.join()
                expect(pings.count > 1, "%r answered nobody else", node)
            expect_equal(node.call("GET", "done"), b"%d" % node.id, "what the transaction wrote")
        for node in cluster.nodes:
            node.check_alive()
            expect_rss(node.process.rss_bytes() < 400 * MIB, "%r takes %d MB", node, node.process.rss_bytes() // MIB)


@cluster_test(3)
def clients_may_leave_in_the_middle(cluster):
    """A client closes its connection, or is killed, while the node executes its command: in one piece, in a transaction
    that answers some commands by itself, and for a follower. The node goes on."""
    leader = cluster.leader()
    with leader.client() as client:
        names = [b"k%d" % i for i in range(200000)]
        client.call("MSET", *[word for name in names for word in (name, b"v")])
    long_read, long_write = ["KEYS", "*"], ["SETRANGE", "huge", 50000000, "x"]
    for node in (leader, cluster.followers()[0]):
        for round in range(10):
            client = node.client()
            commands = [["MULTI"], long_write, long_read, ["CLIENT", "ID"], ["EXEC"]] if round % 2 else [long_read]
            client.socket.sendall(b"".join(client.encode(*command) for command in commands))
            if round % 3 == 0:
                node.call("CLIENT", "KILL", "TYPE", "normal", "SKIPME", "yes")
            time.sleep(0.002 * round)
            client.close()
            node.call("SET", "after", round)
    for node in cluster.nodes:
        node.check_alive()
    expect_same_content(cluster)
