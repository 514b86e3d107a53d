"""The option requirepass: a password for the clients of a node."""

import json
import os
import subprocess

from cluster import HOST, Cluster, RespError, free_ports, lockstep_path, wait_for
from harness import expect, expect_equal, test
from test_import import Redis
from test_members import Joiner
from test_settings import FileNode


def refusal(client, *command):
    """The error that the command gets; "" if there is none."""
    try:
        client.once(*command)
    except RespError as error:
        return str(error)
    return ""


def asks_for_password(node):
    """After a restart. Before, the node may refuse commands for other reasons, but it must not answer."""
    try:
        with node.client() as client:
            error = refusal(client, "GET", "k")
    except OSError:
        return False
    expect(error, "GET without the password")
    return error == "NOAUTH Authentication required."


def is_current(node):
    """Does the node have all that was acknowledged until a moment ago?"""
    with node.client() as client:
        client.once("READMODE", "stale", 200)
        return refusal(client, "GET", "k") == ""


def is_locked(node):
    with node.client() as client:
        return refusal(client, "GET", "k").startswith("NOAUTH")


def lockstep(node, password, *words, **environment):
    return subprocess.run([lockstep_path(), *words, "--addr", "%s:%d" % (HOST, node.port)], capture_output=True, text=True,
                          check=False, env=dict(os.environ, LOCKSTEP_PASSWORD=password, **environment))


@test
def every_node_asks_for_the_password():
    """Set at one node while all run. No node keeps the password itself."""
    with Cluster(3) as cluster:
        wait_for(lambda: is_current(cluster.nodes[2]), what="the node to know that there is no password")
        old = cluster.nodes[2].client()
        expect("without any password" in refusal(old, "AUTH", "x"), "AUTH without a password")
        cluster.nodes[0].call("CONFIG", "SET", "requirepass", "open sesame")
        expect(asks_for_password(cluster.nodes[0]), "the node asks right after OK")
        wait_for(lambda: all(is_locked(node) for node in cluster.nodes), what="all nodes to ask for the password")
        for node in cluster.nodes:
            with node.client() as client:
                expect_equal(refusal(client, "GET", "k"), "NOAUTH Authentication required.", "GET")
                expect(refusal(client, "HELLO", 3).startswith("NOAUTH HELLO must be called"), "HELLO")
                expect(refusal(client, "AUTH", "wrong").startswith("WRONGPASS"), "a wrong password")
                expect(refusal(client, "AUTH", "somebody", "open sesame").startswith("WRONGPASS"), "another user")
                expect_equal(client.once("AUTH", "open sesame"), "OK", "AUTH")
                expect_equal(refusal(client, "GET", "k"), "", "GET after AUTH")
                client.once("RESET")
                expect_equal(refusal(client, "GET", "k"), "NOAUTH Authentication required.", "GET after RESET")
                expect_equal(client.once("HELLO", 3, "AUTH", "default", "open sesame")[b"proto"], 3, "HELLO with AUTH")
                expect_equal(client.once("CONFIG", "GET", "requirepass")[b"requirepass"][:1], b"#", "a hash")
        expect_equal(old.call("SET", "k", "v"), "OK", "a client that came before")
        old.close()
        run = lockstep(cluster.nodes[1], "open sesame", "status")
        expect_equal(run.returncode, 0, run.stdout + run.stderr)
        run = lockstep(cluster.nodes[1], "wrong", "status")
        expect(run.returncode != 0 and "LOCKSTEP_PASSWORD is refused" in run.stdout + run.stderr, run.stdout + run.stderr)
        cluster.nodes[0].kill()
        cluster.nodes[0].start()
        wait_for(lambda: asks_for_password(cluster.nodes[0]), what="the restarted node to serve")
        for folder, _, names in os.walk(cluster.dir):
            for name in names:
                with open(os.path.join(folder, name), "rb") as file:
                    expect(b"open sesame" not in file.read(), "the password is in %s" % name)


@test
def bench_sends_at_a_fixed_rate_with_a_password():
    """Its connections log in, and then take requests."""
    with Cluster(1) as cluster:
        cluster.nodes[0].call("CONFIG", "SET", "requirepass", "open sesame")
        run = lockstep(cluster.nodes[0], "open sesame", "bench", "--rate", "100", "--time", "1", "--mix", "ping", "--json")
        expect(json.loads(run.stdout)["requests"] > 0, "no requests: %s%s", run.stdout, run.stderr)


@test
def a_node_may_have_its_own_password():
    """By the option in its configuration, as long as the cluster has none."""
    with Cluster(1) as cluster:
        node = cluster.nodes[0]
        node.kill()
        node.start(flags=("--requirepass", "open sesame"))
        wait_for(lambda: asks_for_password(node), what="the restarted node to serve")
        with node.client() as client:
            expect_equal(client.once("AUTH", "open sesame"), "OK", "AUTH")


@test
def the_file_keeps_the_password():
    """CONFIG REWRITE writes it as a hash, and the node starts with it."""
    with Cluster(1) as cluster:
        node = cluster.nodes[0]
        node.stop()
        cluster.nodes[0] = node = FileNode(cluster, node.id, node.port, node.peer_port)
        node.write_file("# mine\n")
        cluster.start()
        node.call("CONFIG", "SET", "requirepass", "open # sesame")
        with node.client() as client:
            client.once("AUTH", "open # sesame")
            expect_equal(client.once("CONFIG", "REWRITE"), "OK", "CONFIG REWRITE")
        node.kill()
        node.start()
        wait_for(lambda: asks_for_password(node), what="the restarted node to serve")
        with node.client() as client:
            expect_equal(client.once("AUTH", "open # sesame"), "OK", "AUTH")


@test
def strangers_get_nothing_but_a_refusal():
    """A long password is not hashed, and MONITOR does not show what was refused."""
    with Cluster(1) as cluster, cluster.nodes[0].client() as monitor, cluster.nodes[0].client() as client:
        node = cluster.nodes[0]
        expect_equal(monitor.once("MONITOR"), "OK", "MONITOR")
        expect("at most 511" in refusal(client, "CONFIG", "SET", "requirepass", "x" * 512), "a long password")
        node.call("CONFIG", "SET", "requirepass", "x" * 511)
        with node.client() as stranger:
            expect(refusal(stranger, "AUTH", "x" * 512).startswith("WRONGPASS"), "a longer password")
            expect(refusal(stranger, "GET", "misleading").startswith("NOAUTH"), "GET")
            expect(refusal(stranger, "LOCKSTEP", "STATUS").startswith("NOAUTH"), "LOCKSTEP")
            client.once("PING", "end")
            lines = [monitor.read()]
            while '"end"' not in lines[-1]:
                lines.append(monitor.read())
            expect(not any("misleading" in line for line in lines), "MONITOR shows: %s", lines)
            client.once("CONFIG", "SET", "requirepass", "")
            expect_equal(refusal(stranger, "GET", "k"), "", "GET once there is no password")


@test
def a_transaction_from_before_the_join_queues_nothing_without_the_password():
    with Cluster(1) as cluster:
        new = Joiner(cluster, 2, free_ports(2))
        new.seed = cluster.nodes[0]
        new.seed.call("CONFIG", "SET", "requirepass", "sesame")
        new.start()
        wait_for(new.status, what="the node to answer")
        with new.client() as client:
            client.once("MULTI")
            run = lockstep(new.seed, "sesame", "member", "add", "2", f"{HOST}:{new.port}:{new.peer_port}")
            expect_equal(run.returncode, 0, run.stdout + run.stderr)
            wait_for(lambda: asks_for_password(new), what="the new node to know the password", check=new.check_alive)
            expect_equal(refusal(client, "AUTH", "wrong"), "NOAUTH Authentication required.", "AUTH inside MULTI")
            expect_equal(client.pipeline([["DISCARD"], ["AUTH", "sesame"], ["PING"]]), ["OK", "OK", "PONG"], "replies")
        new.kill()


@test
def nodes_join_and_tools_work():
    """A cluster with a password grows. `lockstep bench` gives the password, and `lockstep import` gives the source its
    own one only."""
    with Cluster(1) as cluster, Redis(cluster) as redis, redis.client() as source:
        node = cluster.nodes[0]
        source.call("CONFIG", "SET", "requirepass", "other")
        node.call("CONFIG", "SET", "requirepass", "sesame")
        new = Joiner(cluster, 2, free_ports(2))
        new.seed = node
        new.start()
        wait_for(lambda: "can't log in: LOADING" in lockstep(new, "sesame", "status").stderr,
                 what="the new node to say that it knows no passwords yet", check=new.check_alive)
        run = lockstep(node, "sesame", "member", "add", "2", "%s:%d:%d" % (HOST, new.port, new.peer_port))
        expect_equal(run.returncode, 0, run.stdout + run.stderr + new.log_text())
        expect("--join" not in run.stderr, "advice to start a node that runs: %s", run.stderr)
        wait_for(lambda: asks_for_password(new), what="the new node to know the password", check=new.check_alive)
        new.kill()
        run = lockstep(node, "sesame", "bench", "--requests", "1000", "--connections", "2")
        expect(run.returncode == 0 and "NOAUTH" not in run.stdout + run.stderr, run.stdout + run.stderr)
        run = lockstep(node, "wrong", "bench", "--requests", "1000", "--connections", "2")
        expect(run.returncode != 0 and "is refused" in run.stdout + run.stderr, run.stdout + run.stderr)
        run = lockstep(node, "sesame", "import", "--replace", "--from", "%s:%d" % (HOST, redis.port),
                       REDISCLI_AUTH="other")
        expect_equal(run.returncode, 0, run.stdout + run.stderr)
