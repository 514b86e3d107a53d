"""Clients at the bounds of a node: too many of them, requests that are too large, replies that nobody reads."""

import concurrent.futures
import os
import resource
import stat

from cleanup import cleaned_up
from cluster import CALM, SLOWDOWN, Client, Cluster, RespError, lockstepd_path, wait_for
from harness import expect, expect_equal, settled, test
from test_memory import start_small

OPEN_FILES = 360


def limited_binary(directory):
    """A program that starts lockstepd with few open files."""
    path = os.path.join(directory, "lockstepd-limited")
    with open(path, "w") as script:
        script.write('#!/bin/sh\nulimit -n %d\nexec "%s" "$@"\n' % (OPEN_FILES, os.path.abspath(lockstepd_path())))
    os.chmod(path, os.stat(path).st_mode | stat.S_IXUSR)
    return path


@test
def more_clients_than_open_files():
    """Idle connections fill every node up to its limit of open files. The log goes on to new files, and further clients
    are told why they are refused."""
    soft, hard = resource.getrlimit(resource.RLIMIT_NOFILE)
    resource.setrlimit(resource.RLIMIT_NOFILE, (hard, hard))
    cluster = Cluster(3, flags=["--wal-segment-size", "1mb", "--max-entry-size", "1mb"])
    cluster.binary = limited_binary(cluster.dir)
    idle = []
    try:
        with cluster:
            clients = [node.client() for node in cluster.nodes]
            for node in cluster.nodes:
                idle += [Client(node.port) for _ in range(OPEN_FILES + 40)]
            for i in range(60):
                clients[i % 3].call("SET", "k%d" % i, "v" * 300000)
            for node, client in zip(cluster.nodes, clients):
                node.check_alive()
                expect_equal(client.call("EXISTS", "k0", "k59"), 2, "keys at %r" % node)
                expect("maxclients is" in node.log_text(), "%r does not say that it takes fewer clients", node)
                expect(b"maxclients:10000" not in client.call("INFO", "clients"), "INFO has the configured maxclients")
            reply = idle[-1].read()
            expect(isinstance(reply, RespError) and "max number of clients" in str(reply), "refused with %r", reply)
            for client in clients + idle:
                client.close()
    finally:
        resource.setrlimit(resource.RLIMIT_NOFILE, (soft, hard))


@test
def a_whole_pipeline_before_the_first_reply():
    """Clients that send everything before they read get all replies, from leader and followers."""
    mib = 1 << 20
    pipelines = {
        "GET and SET of 12 MB": [("SET", "big", b"1" * 12 * mib), ("GET", "big"), ("SET", "big", b"2" * 12 * mib),
                                 ("GET", "big")],
        "40 GETSETs of 1 MB": [("GETSET", "k", b"%02d" % i + b"v" * mib) for i in range(40)],
        "100,000 GETs of long names": [("SET", "n" * 300, b"v" * 300)] + [("GET", "n" * 300)] * 100000,
    }
    with Cluster(3, flags=CALM if SLOWDOWN > 1 else []) as cluster:
        for node in cluster.nodes:
            for what, commands in pipelines.items():
                def send_all(unused, node=node, commands=commands):
                    with node.client(timeout=20 * SLOWDOWN) as client:
                        return client.pipeline(commands)
                replies = settled(send_all)
                expect_equal(len(replies), len(commands), "replies to %s at %r" % (what, node))
                expect(replies[-1] == replies[1] if "GETs" in what else len(replies[-1]) >= mib, "%s at %r", what, node)


@test
def clients_together_exceed_the_memory():
    """Each of 30 clients leaves 50 MB of replies lying, within its own limit. A node that may use 1.4 GB disconnects the
    largest, tells the log, and goes on. A client that wants to stay does."""
    cluster = Cluster(1)
    with cleaned_up(cluster):
        node = start_small(cluster)
        node.call("SET", "large", b"v" * (10 << 20))
        stays = node.client()
        stays.call("CLIENT", "NO-EVICT", "ON")
        lazy = [stays] + [node.client() for _ in range(30)]
        for client in lazy:
            client.send("MGET", *["large"] * 5)
            expect_equal(node.call("PING"), "PONG", "the reply to another client")
        expect_equal([len(value) for value in stays.read()], [10 << 20] * 5, "replies of the client that stays")
        wait_for(lambda: int(node.info("stats")["evicted_clients"]) >= 20, what="clients to be disconnected")
        expect("all clients together use more memory than maxmemory-clients" in node.log_text(), "the log says nothing")
        used = int(node.info("memory")["mem_clients_normal"])
        node.call("CONFIG", "SET", "maxmemory-clients", used // 2)
        node.call("GET", "large")
        expect(int(node.info("memory")["mem_clients_normal"]) <= used // 2, "CONFIG SET has no effect")


@test
def a_transaction_without_memory_is_refused_when_queued():
    """As in Redis: the command that needs memory gets -OOM at once, on any node, and EXEC then refuses the rest."""
    with Cluster(3, flags=["--maxmemory", "1mb"]) as cluster:
        for node in cluster.nodes:
            with node.client() as client:
                replies = client.pipeline([("MULTI",), ("GET", "k"), ("SET", "k", "v" * (2 << 20)), ("EXEC",)])
                expect_equal([getattr(reply, "code", reply) for reply in replies], ["OK", "QUEUED", "OOM", "EXECABORT"],
                             "replies of %r" % node)


@test
def a_request_with_too_many_arguments_is_answered():
    """The client still sends when the node refuses the request. It gets the error, and no reset connection."""
    with Cluster(1) as cluster, cluster.nodes[0].client() as client:
        client.send("EXISTS", *["k%d" % i for i in range(1 << 20)])
        reply = client.read()
        expect(isinstance(reply, RespError) and "invalid multibulk length" in str(reply), "answered with %r", reply)
        expect_equal(client.reader.read(), b"", "bytes after the error")


@test
def a_long_echo_is_whole_and_leaves_the_store_alone() -> None:
    """Copying it takes longer than a loop iteration may."""
    text = b"e" * (60 << 20)
    with Cluster(1) as cluster, cluster.nodes[0].client() as client:
        for command in ("ECHO", "PING"):
            expect(client.pipeline([(command, text), ("SET", "k", "v")]) == [text, "OK"], "wrong replies after %s", command)


@test
def a_slow_upload_does_not_hold_up_other_large_requests():
    """A stalled client holds the memory for input, so only the head of the queue is read."""
    with Cluster(1, flags=["--maxmemory-clients", "48mb"]) as cluster, concurrent.futures.ThreadPoolExecutor() as pool:
        node = cluster.leader()
        with node.client() as stalled, node.client() as slow:
            stalled.socket.sendall(b"*2\r\n$4\r\nECHO\r\n$26000000\r\n" + b"x" * 25900000)
            wait_for(lambda: int(node.info()["mem_clients_normal"]) > 25900000, what="the stalled client's input")
            slow.socket.sendall(b"*2\r\n$4\r\nECHO\r\n$10000000\r\n" + b"x" * 1000000)
            wait_for(lambda: int(node.info()["mem_clients_normal"]) > 26800000, what="the slow client's input")
            other = pool.submit(node.call, "SET", "k", "v" * 2000000)
            for _ in range(290):
                if concurrent.futures.wait([other], 0.1).done:
                    break
                slow.socket.sendall(b"x" * 30000)
            expect_equal(other.done() and other.result(), "OK", "the reply while the upload lasts")
