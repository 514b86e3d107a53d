"""Reserved connections for administrators, and the option per-user-limits: connections and requests per second of a user."""

import contextlib
import os
import re
import socket
import time

from cluster import HOST, Cluster, RespError, wait_for
from harness import Skip, cluster_test, expect, expect_equal, expect_error, expect_refuses_start, test
from shards import sharded_test
from test_cli import lockstep
from test_tls import TlsCluster
from test_upgrade import BUILD

FULL = "ERR max number of clients reached"
MAXCLIENTS = 12
SMALL = ["--maxclients", str(MAXCLIENTS)]
MORE_THAN_RESERVED = 40


def add_users(nodes, *names):
    for name in names:
        nodes[0].call("ACL", "SETUSER", name, "on", ">secret", "~*", "&*", "+@all", "-@dangerous")
    for node in nodes:
        wait_for(lambda node=node: all(node.call("ACL", "GETUSER", name) for name in names), what="the users")


def set_limits(nodes, value):
    nodes[0].call("CONFIG", "SET", "per-user-limits", value)
    for node in nodes:
        wait_for(lambda node=node: node.call("CONFIG", "GET", "per-user-limits")[1] == value.encode(), what="the limits")


def log_in(stack, node, user):
    client = stack.enter_context(node.client())
    expect_equal(client.call("AUTH", user, "secret"), "OK", "the login of " + user)
    return client


def expect_turned_away(client, *commands):
    """The first reply is the error, and it is the last. redis-py recognises only this exact text."""
    client.socket.sendall(b"".join(client.encode(*command) for command in commands))
    reply = client.read()
    expect(isinstance(reply, RespError) and str(reply) == FULL, "%r gives %r", commands, reply)
    with contextlib.suppress(EOFError, OSError):
        expect(False, "the connection is open: %r", client.read())


def statistic(client, name):
    lines = client.call("INFO", "everything", "userstats").decode().split()
    return int(next(line for line in lines if line.startswith(name + ":")).split(":")[1])


def fill(stack, node, user=None):
    """Opens connections until the node has MAXCLIENTS. Returns an administrator's connection among them."""
    watcher = stack.enter_context(node.client())
    wait_for(lambda: watcher.call("CLIENT", "LIST").count(b"cmd=lockstep") + 1 == statistic(watcher, "connected_clients"),
             what="only the harness's connection for the status to be left")
    for _ in range(MAXCLIENTS - statistic(watcher, "connected_clients")):
        client = log_in(stack, node, user) if user else stack.enter_context(node.client())
        expect_equal(client.call("PING"), "PONG", "the reply below maxclients")
    return watcher


# --- Reserved connections ---


@cluster_test(3, flags=SMALL)
def an_administrator_reaches_a_full_node(cluster):
    """A user leaks connections at every node, far more than are reserved. `lockstep status` and CLIENT KILL work."""
    add_users(cluster.nodes, "batch")
    with contextlib.ExitStack() as stack:
        for node in cluster.nodes:
            fill(stack, node, "batch")
            for _ in range(MORE_THAN_RESERVED):
                expect_turned_away(stack.enter_context(node.client()), ("AUTH", "batch", "secret"))
        node = cluster.nodes[0]
        status = lockstep("status", "--addr", "%s:%d" % (HOST, node.port))
        expect(status.returncode == 0, "status: %s %s", status.stdout, status.stderr)
        expect(node.call("CLIENT", "KILL", "USER", "batch") >= MAXCLIENTS - 2, "too few were killed")
        expect_equal(log_in(stack, node, "batch").call("SET", "k", "v"), "OK", "a write afterwards")


@cluster_test(1, flags=SMALL)
def applications_get_no_reserved_connection(cluster):
    """Without ACL users every client may administer. Only those that do so are let in, and the others are counted."""
    node = cluster.nodes[0]
    with contextlib.ExitStack() as stack:
        watcher = fill(stack, node)
        accepted = statistic(watcher, "total_connections_received")
        firsts = [("PING",), ("SELECT", 1), ("SET", "k", "v"), ("NO-SUCH-COMMAND",), ("CLIENT",), ("MULTI",), ("EXEC",)]
        for first in firsts:
            expect_turned_away(stack.enter_context(node.client()), first, ("SET", "k", "v"))
        expect_equal(watcher.call("GET", "k"), None, "the key")

        operator = stack.enter_context(node.client())
        operator.call("CLIENT", "LIST")
        silent = stack.enter_context(node.client())
        expect_turned_away(silent)
        expect_equal(operator.call("PING"), "PONG", "the reply to an administrator after the deadline")
        expect_equal([statistic(watcher, name) for name in ("rejected_connections", "total_connections_received")],
                     [len(firsts) + 1, accepted + 1], "rejected and accepted connections")


def expect_handshakes_fail(stack, node):
    """A library that completed its handshake would reconnect without backoff. Some ignore errors of CLIENT SETINFO."""
    login, setinfo = ("AUTH", "default", "any"), ("CLIENT", "SETINFO", "LIB-NAME", "library")
    for handshake in ([("HELLO", 3)], [("HELLO", 3, *login)], [login, setinfo], [setinfo], [("INFO",)]):
        expect_turned_away(stack.enter_context(node.client()), *handshake)
    for second in (setinfo, ("CLIENT", "SETNAME", "library"), ("HELLO", 3), ("INFO",)):
        expect_turned_away(log_in(stack, node, "default"), second)

    expect_equal(log_in(stack, node, "default").call("CLIENT", "KILL", "ID", 999999), 0, "as redis-cli sends it")
    for words in (["cli", "CLIENT", "KILL", "ID", "999999"], ["cli", "INFO", "clients"], ["status"]):
        done = lockstep(words[0], "--addr", "%s:%d" % (HOST, node.port), *words[1:])
        expect(done.returncode == 0, "%s: %s %s", words, done.stdout, done.stderr)


@cluster_test(1, flags=SMALL)
def libraries_are_refused_in_their_handshake(cluster):
    """Also as an administrator, both above its limit of connections and at a full node. Operators' tools get in."""
    node = cluster.nodes[0]
    with contextlib.ExitStack() as stack:
        watcher = stack.enter_context(node.client())
        watcher.call("CONFIG", "SET", "per-user-limits", "default:connections=1")
        expect_handshakes_fail(stack, node)
        watcher.call("CONFIG", "SET", "per-user-limits", "")
    with contextlib.ExitStack() as stack:
        fill(stack, node)
        expect_handshakes_fail(stack, node)


@cluster_test(1, flags=SMALL)
def nobody_holds_the_reserved_connections(cluster):
    """Neither connections that stay silent or only log in, nor leaked ones of administrators."""
    node = cluster.nodes[0]
    with contextlib.ExitStack() as stack:
        watcher = fill(stack, node)
        for command in (("AUTH", "default", "any"), ("CONFIG", "GET", "maxclients")):
            leaked = []
            for _ in range(MORE_THAN_RESERVED):
                leaked.append(stack.enter_context(node.client()))
                leaked[-1].call(*command)
            expect_equal(node.call("CLIENT", "KILL", "ADDR", "%s:%d" % leaked[-1].socket.getsockname()), 1, "killed")
        expect(statistic(watcher, "connected_clients") <= MAXCLIENTS + 8, "the reserve has no bound")
        silent = [stack.enter_context(node.client()) for _ in range(MORE_THAN_RESERVED)]
        for client in silent:
            expect_turned_away(client)


@test
def reserved_connections_with_tls():
    """Connections that never begin their handshake don't hold the reserve. A client certificate alone gives no right."""
    with TlsCluster(1, flags=SMALL) as cluster, contextlib.ExitStack() as stack:
        node = cluster.nodes[0]
        fill(stack, node)
        for _ in range(MORE_THAN_RESERVED):
            stack.enter_context(socket.create_connection((HOST, node.port)))
        expect_turned_away(stack.enter_context(node.client()), ("GET", "k"))
        status = lockstep("status", "--addr", "%s:%d" % (HOST, node.port), env=cluster.authority.environment())
        expect(status.returncode == 0, "status: %s %s", status.stdout, status.stderr)


@test
def reserved_connections_need_the_password():
    with Cluster(1, flags=SMALL) as cluster, contextlib.ExitStack() as stack:
        node = cluster.nodes[0]
        fill(stack, node).call("CONFIG", "SET", "requirepass", "secret")
        expect_turned_away(stack.enter_context(node.client()), ("CLIENT", "LIST"))
        expect_error(stack.enter_context(node.client()), "WRONGPASS", "AUTH", "wrong")
        expect_turned_away(log_in(stack, node, "default"), ("GET", "k"))
        expect(b"user=default" in log_in(stack, node, "default").call("CLIENT", "LIST"), "no list of clients")


# --- Connections of a user ---


@cluster_test(3)
def a_user_has_so_many_connections_at_each_node(cluster):
    """A further connection is closed, so that its pipeline does not run as the user default."""
    add_users(cluster.nodes, "batch", "web")
    set_limits(cluster.nodes, "batch:connections=2")
    for node in cluster.nodes:
        with contextlib.ExitStack() as stack:
            first, second = log_in(stack, node, "batch"), log_in(stack, node, "batch")
            for login in (("AUTH", "batch", "secret"), ("HELLO", 3, "AUTH", "batch", "secret")):
                expect_turned_away(stack.enter_context(node.client()), login, ("SET", "k", "v"))
            expect_turned_away(log_in(stack, node, "web"), ("AUTH", "batch", "secret"), ("SET", "k", "v"))
            queued = stack.enter_context(node.client())
            expect_equal(queued.pipeline([("MULTI",), ("AUTH", "batch", "secret"), ("EXEC",)])[2], ["OK"], "EXEC")
            expect_turned_away(queued, ("SET", "k", "v"))
            expect_equal(first.call("AUTH", "batch", "secret"), "OK", "a second login of the same connection")
            expect_equal(first.call("GET", "k"), None, "the key")

            first.call("RESET")
            log_in(stack, node, "batch")
            node.call("CLIENT", "KILL", "ID", second.call("CLIENT", "ID"))
            wait_for(lambda node=node: log_in(stack, node, "batch"), what="the place of a closed connection")


@cluster_test(1)
def a_lower_limit_spares_open_connections(cluster):
    node = cluster.nodes[0]
    add_users([node], "batch")
    with contextlib.ExitStack() as stack:
        clients = [log_in(stack, node, "batch") for _ in range(3)]
        set_limits([node], "batch:connections=1")
        expect_turned_away(stack.enter_context(node.client()), ("AUTH", "batch", "secret"))
        expect_equal([client.call("PING") for client in clients], ["PONG"] * 3, "the open connections")
        set_limits([node], "")
        log_in(stack, node, "batch")


@cluster_test(1)
def an_operator_can_lift_his_own_limits(cluster):
    """The user default is at both limits. Other users still log in, and administrative commands don't wait."""
    node = cluster.nodes[0]
    add_users([node], "web")
    with contextlib.ExitStack() as stack:
        busy = stack.enter_context(node.client())
        busy.call("CONFIG", "SET", "per-user-limits", "default:connections=1,requests=1")
        busy.socket.sendall(busy.encode("INCR", "n") * 1000)
        expect_turned_away(stack.enter_context(node.client()), ("GET", "k"))
        expect_turned_away(stack.enter_context(node.client()))
        web = log_in(stack, node, "web")
        operator = stack.enter_context(node.client(timeout=10))
        replies = operator.pipeline([("INFO", "server"), ("LOCKSTEP", "STATUS"), ("CLIENT", "LIST")] * 20)
        expect(not any(isinstance(reply, RespError) for reply in replies), "replies: %.300r", replies)
        expect(int(web.call("GET", "n")) < 1000, "the user was not slowed")
        operator.call("CONFIG", "SET", "per-user-limits", "")
        expect_equal([busy.read() for _ in range(1000)], list(range(1, 1001)), "the replies to the slowed pipeline")


# --- Requests of a user ---


def expect_rate(send, count, rate):
    """A tenth of a second's requests may come at once. The upper bound only tells a stall from a slow machine."""
    began = time.monotonic()
    send()
    seconds = time.monotonic() - began
    expect((count - 1) / rate - 0.15 <= seconds < 10 * count / rate, "%d requests took %.2f s", count, seconds)


def count_up(client, keys, count):
    replies = client.pipeline([("INCR", keys[i % len(keys)]) for i in range(count)])
    expect_equal(replies, [i // len(keys) + 1 for i in range(count)], "the replies")


@cluster_test(3)
def a_user_above_its_rate_is_slowed(cluster):
    """At the leader and at followers, without an error and in order, whether it pipelines or reconnects."""
    add_users(cluster.nodes, "batch")
    set_limits(cluster.nodes, "web:requests=1 batch:requests=1000")
    with contextlib.ExitStack() as stack:
        for node in cluster.nodes:
            client = log_in(stack, node, "batch")
            expect_rate(lambda client=client, node=node: count_up(client, ["n%d" % node.id], 600), 600, 1000)
        transaction = [("MULTI",), ("SET", "k", "v"), ("GET", "k"), ("EXEC",), ("NO-SUCH-COMMAND",)]
        expect_equal(client.pipeline(transaction * 60)[3::5], [["OK", b"v"]] * 60, "the transactions")
        set_limits(cluster.nodes, "default:connections=100,requests=50")
        expect_rate(lambda: [cluster.nodes[0].call("PING") for _ in range(30)], 30, 50)


@cluster_test(1)
def connections_share_the_rate_of_their_user(cluster):
    """Three pipelines advance together. A client that sends one request at a time does not wait for them."""
    node = cluster.nodes[0]
    add_users([node], "batch")
    set_limits([node], "batch:requests=2000")
    with contextlib.ExitStack() as stack:
        modest, *greedy = [log_in(stack, node, "batch") for _ in range(4)]
        for number, client in enumerate(greedy):
            client.socket.sendall(client.encode("INCR", number) * 2000)

        def counts():
            return [int(count or 0) for count in modest.call("MGET", 0, 1, 2)]

        before = wait_for(lambda: min(now := counts()) > 0 and now, what="all to begin")
        after = wait_for(lambda: sum(now := counts()) > sum(before) + 1500 and now, what="progress")
        gains = [new - old for old, new in zip(before, after)]
        expect(max(after) < 2000 and max(gains) < 1.3 * min(gains), "from %r to %r", before, after)


@cluster_test(1)
def a_user_below_its_rate_is_no_longer_slowed(cluster):
    """After a burst, connections take turns at half the rate or less, so some request arrives in every round."""
    node = cluster.nodes[0]
    add_users([node], "batch")
    set_limits([node], "batch:requests=2000")
    with contextlib.ExitStack() as stack:
        watcher = stack.enter_context(node.client())
        clients = [log_in(stack, node, "batch") for _ in range(40)]

        def throttled_usec():
            return int(re.search(rb"batch.*throttled_usec=(\d+)", watcher.call("INFO", "userstats"))[1])

        clients[0].socket.sendall(clients[0].encode("PING") * 300)
        totals = [0]
        while len(totals) < 3 or totals[-1] != totals[-2]:
            expect(len(totals) < 12, "requests still wait; microseconds so far: %r", totals)
            for client in clients * 4:
                client.socket.sendall(client.encode("PING"))
                time.sleep(0.001)  # the pace of the load
            totals.append(throttled_usec())
        expect(totals[-1] > 0, "the burst was not slowed")


@cluster_test(1)
def a_slowed_client_is_not_read(cluster):
    """Its pipeline stays in the socket. It can be killed, and its user deleted, while it waits."""
    node = cluster.nodes[0]
    add_users([node], "batch")
    set_limits([node], "batch:requests=10")
    with contextlib.ExitStack() as stack:
        clients = [log_in(stack, node, "batch") for _ in range(2)]
        for client in clients:
            client.socket.settimeout(0.5)
            with contextlib.suppress(TimeoutError):
                client.socket.sendall(client.encode("SET", "k", "v" * 1000) * 100000)
                expect(False, "the node has read 100 MB")
        listed = [dict(field.split("=", 1) for field in line.split())
                  for line in node.call("CLIENT", "LIST").decode().splitlines() if " user=batch " in line]
        expect(len(listed) == 2 and all(int(one["qbuf"]) < 1 << 20 for one in listed), "the clients: %r", listed)
        expect_equal(node.call("CLIENT", "KILL", "ID", listed[0]["id"]), 1, "killed")
        expect_equal(node.call("ACL", "DELUSER", "batch"), 1, "deleted")
        wait_for(lambda: b"user=batch" not in node.call("CLIENT", "LIST"), what="the connections to close")


@sharded_test((1, 1))
def limits_count_only_at_the_node_of_the_client(cluster):
    """Requests that another shard forwards take neither a connection nor the rate of the user there."""
    nodes = [shard.nodes[0] for shard in cluster.shards]
    add_users(nodes, "batch")
    set_limits(nodes, "batch:connections=1,requests=500")
    with contextlib.ExitStack() as stack:
        clients = [log_in(stack, node, "batch") for node in nodes]
        for number, client in enumerate(clients):
            keys = [cluster.key_in(shard, "n%d-" % number) for shard in cluster.shards]
            expect_rate(lambda client=client, keys=keys: count_up(client, keys, 300), 300, 500)
            expect_equal(client.call("BLPOP", cluster.key_in(cluster.shards[1 - number]), 0.01), None, "BLPOP")
            expect_turned_away(stack.enter_context(nodes[number].client()), ("AUTH", "batch", "secret"))


# --- The option ---


@cluster_test(1)
def invalid_user_limits_change_nothing(cluster):
    node = cluster.nodes[0]
    valid = "a:b:connections=1,requests=2 " + " ".join("user-%d:requests=1000000000" % i for i in range(70))
    set_limits([node], valid)
    reasons = {"batch": "a user and a colon", ":requests=1": "a user and a colon", "batch:": "connections=N",
               "batch:rate=1": "connections=N", "batch:requests=1,": "connections=N",
               "batch:requests=1,requests=2": "at most once", "batch:requests=0": "from 1 to",
               "batch:requests=": "from 1 to", "batch:requests=-1": "from 1 to", "batch:requests=5k": "from 1 to",
               "batch:connections=1000000001": "from 1 to", "a:requests=1 b:requests=1 a:connections=1": "two entries",
               "a\n:requests=1": "control characters", "a" * 2040 + ":requests=1": "at most 2047 bytes"}
    with node.client() as client:
        for value, reason in reasons.items():
            error = expect_error(client, "ERR", "CONFIG", "SET", "per-user-limits", value)
            expect(reason in error, "%.50r gives %r", value, error)
    node.restart()
    cluster.wait_serving()
    expect_equal(node.call("CONFIG", "GET", "per-user-limits")[1], valid.encode(), "the limits after a restart")
    node.stop()
    node.start(["--per-user-limits", "batch:requests=0"])
    expect_refuses_start(node, "per-user-limits", "from 1 to")


@cluster_test(1, flags=["--per-user-limits", "batch:connections=1"])
def user_limits_of_the_configuration_hold(cluster):
    node = cluster.nodes[0]
    add_users([node], "batch")
    with contextlib.ExitStack() as stack:
        log_in(stack, node, "batch")
        expect_turned_away(stack.enter_context(node.client()), ("AUTH", "batch", "secret"))


@cluster_test(1, flags=["--per-user-limits", "batch:connections=1,wbe:connections=1"])
def status_names_a_limit_for_an_unknown_user(cluster):
    node = cluster.nodes[0]
    add_users([node], "batch")
    status = lockstep("status", "--addr", "%s:%d" % (HOST, node.port))
    expect(status.returncode == 0 and "names the user wbe," in " ".join(status.stdout.split()), "status: %r", status)
    add_users([node], "wbe")
    wait_for(lambda: b"unknown-user" not in node.call("LOCKSTEP", "WARNINGS"), what="the end of the warning")


@test
def user_limits_wait_for_feature_level_11():
    """Nodes of the release before would limit nobody."""
    older = os.path.join(BUILD, "tests", "integration", "lockstepd_level_10")
    if not os.path.exists(older):
        raise Skip("no %s" % older)
    with Cluster(1, binary=older) as cluster, cluster.nodes[0].client() as client:
        error = expect_error(client, "ERR", "CONFIG", "SET", "per-user-limits", "batch:connections=1")
        expect("level 11" in error, "the error: %s", error)
