"""Commands that set a connection's state, in each state of a node. They succeed, or nothing that depends on them runs."""

import contextlib
import signal

from cluster import Cluster, RespError, free_ports, wait_for
from harness import cluster_test, expect, expect_equal, test
from shards import ShardedCluster
from test_members import Joiner, member

# Each command, and what CLIENT INFO shows after it.
SETTERS = [(("SELECT", 3), " db=3 "), (("HELLO", 3), " resp=3"), (("AUTH", "default", "any"), " user=default "),
           (("READMODE", "STALE"), ""), (("CLIENT", "TRACKING", "ON"), " flags=t "),
           (("CLIENT", "NO-TOUCH", "ON"), " flags=T "),
           (("CLIENT", "NO-EVICT", "ON"), " flags=e "), (("CLIENT", "PIPELINE-ORDER", "SLOT"), ""),
           (("CLIENT", "CAPA", "redirect"), ""), (("CLIENT", "REPLY", "ON"), ""), (("READONLY",), ""), (("READWRITE",), "")]
GUARDED = [("MULTI",), ("SET", "unguarded", 1), ("EXEC",)]


def codes(replies):
    return [reply.code if isinstance(reply, RespError) else "ok" for reply in replies]


def expect_state_is_set(node):
    for command, shown in SETTERS:
        with node.client() as client:
            reply, info = client.pipeline([command, ("CLIENT", "INFO")])
            expect(not isinstance(reply, RespError) and shown in str(info), "%r gives %r, and then %r", command, reply, info)
    with node.client() as client:
        expect_equal(codes(client.pipeline([("MULTI",), ("DISCARD",), ("UNWATCH",), ("RESET",)])), ["ok"] * 4, "replies")


def expect_closed(client, command):
    replies = client.pipeline([command])
    expect(codes(replies) == ["TRYAGAIN"] and "reconnect" in str(replies[0]), "%r gives %r", command, replies)
    with contextlib.suppress(EOFError, OSError):
        expect(False, "the connection is open: %r", client.once("PING"))


def expect_exec_needs_its_watch(client, key):
    """The client's WATCH of this key has failed, and the node serves again."""
    replies = client.pipeline([("WATCH", "{" + key + "}other"), *GUARDED])
    expect_equal(codes(replies), ["ok", "ok", "ok", "EXECABORT"], "the replies")
    expect_equal(client.call("EXISTS", "unguarded"), 0, "the transaction's key")
    expect_equal(codes(client.pipeline(GUARDED)), ["ok"] * 3, "the next transaction")
    client.call("DEL", "unguarded")


@cluster_test(3)
def a_restarted_node_without_a_quorum_sets_the_state_of_connections(cluster):
    """It does not know the cluster's feature level yet."""
    node, *others = cluster.nodes
    with node.client() as client:
        client.call("SELECT", 3)
        client.call("SET", "counter", 100)
    cluster.kill_all()
    wait_for(node.start().status, what="the node to answer")
    expect_state_is_set(node)
    with contextlib.ExitStack() as stack:
        selecting, watching, retrying, queuing = (stack.enter_context(node.client()) for _ in range(4))
        expect_equal(selecting.once("SELECT", 3), "OK", "the reply to SELECT")
        for client in (watching, retrying):
            client.send("WATCH", "k")
        expect_equal(codes([watching.read(), retrying.read()]), ["CLUSTERDOWN"] * 2, "WATCH without a leader")
        replies = queuing.pipeline([("MULTI",), ("SELECT", 3), ("GET", "k"), ("EXEC",)])
        expect_equal(codes(replies)[-1], "CLUSTERDOWN", "the reply to EXEC")
        for other in others:
            other.start()
        cluster.wait_serving()
        expect_closed(queuing, ("INCR", "counter"))
        expect_equal(selecting.call("INCR", "counter"), 101, "the counter of database 3")
        expect_exec_needs_its_watch(watching, "k")
        retrying.call("WATCH", "k")
        expect_equal(codes(retrying.pipeline(GUARDED)), ["ok"] * 3, "a transaction whose WATCH was repeated")


@test
def a_joining_node_sets_the_state_of_connections_or_closes_them():
    with Cluster(1) as cluster, contextlib.ExitStack() as stack:
        joiner = Joiner(cluster, 2, free_ports(2))
        joiner.seed = cluster.wait_leader()
        cluster.nodes.append(joiner.start())
        wait_for(joiner.status, what="the node to answer")
        commands = [command for command, _ in SETTERS]
        ignoring, retrying, waiting = ([stack.enter_context(joiner.client()) for _ in commands] for _ in range(3))
        watching = stack.enter_context(joiner.client())
        failing = [*zip(ignoring, commands, strict=True), *zip(retrying, commands, strict=True), (watching, ("WATCH", "k"))]
        for client, command in failing:
            client.send(*command)
        expect_equal(set(codes(client.read() for client, _ in failing)), {"LOADING"}, "the replies before the node is added")
        for client, command in zip(waiting, commands, strict=True):
            client.send(*command)
        member(cluster, "add", 2, f"127.0.0.1:{joiner.port}:{joiner.peer_port}")
        wait_for(lambda: joiner.call("SET", "joined", 1), what="the node to serve")
        for client, command in zip(waiting, commands, strict=True):  # on a slow machine their wait may be over
            if isinstance(client.read(), RespError):
                expect_closed(client, ("INCR", "n"))
            else:
                client.call("SET", "waited", command[0])
        for client in ignoring:
            expect_equal(client.once("PING"), "PONG", "a command that depends on nothing")
            expect_closed(client, ("INCR", "n"))
        expect_equal(joiner.call("EXISTS", "n"), 0, "the key of the clients that ignored their errors")
        for client, command in zip(retrying, commands, strict=True):
            client.call(*command)
            client.call("SET", "retried", 1)
        expect_exec_needs_its_watch(watching, "k")


@test
def no_other_command_makes_up_for_one_that_has_failed():
    with Cluster(1) as cluster, contextlib.ExitStack() as stack:
        cluster.nodes[0].call("ACL", "SETUSER", "ann", "on", ">secret", "~*", "+@all")
        cluster.nodes[0].call("ACL", "SETUSER", "default", "-select")
        joiner = Joiner(cluster, 2, free_ports(2))
        joiner.seed = cluster.wait_leader()
        cluster.nodes.append(joiner.start())
        wait_for(joiner.status, what="the node to answer")
        login, write = ("AUTH", "ann", "secret"), ("INCR", "n")
        stories = [(login, [("HELLO", 2)], write), (("HELLO", 3), [login], write), (login, [("SELECT", 3), login], write),
                   (login, [], ("WATCH", "n")), (login, [], ("CONFIG", "RESETSTAT")), (("HELLO", 3), [("HELLO",)], write)]
        *clients, whole = (stack.enter_context(joiner.client()) for _ in range(len(stories) + 1))
        for client, (first, _, _) in zip([*clients, whole], [*stories, stories[0]], strict=True):
            expect_equal(codes(client.pipeline([first])), ["LOADING"], "the reply before the node is added")
        queuing = stack.enter_context(joiner.client())
        expect_equal(codes(queuing.pipeline([("MULTI",), ("SELECT", 3), ("EXEC",)]))[1], "LOADING", "the reply to SELECT")
        member(cluster, "add", 2, f"127.0.0.1:{joiner.port}:{joiner.peer_port}")
        wait_for(lambda: joiner.call("SET", "joined", 1), what="the node to serve")
        expect_closed(queuing, write)
        for client, (_, later, last) in zip(clients, stories, strict=True):
            client.pipeline(later)
            expect_closed(client, last)
        whole.call("HELLO", 2, *login)
        expect_equal(whole.call(*write), 1, "the only write")


@test
def a_node_outside_the_cluster_sets_the_state_of_connections():
    with ShardedCluster([1]) as cluster:
        shard = cluster.new_shard()
        node = shard.nodes[0]
        expect_state_is_set(node)
        with node.client() as client:
            expect_equal(codes(client.pipeline([("WATCH", "k")])), ["CLUSTERDOWN"], "WATCH outside")
            cluster.admit(shard)
            wait_for(lambda: node.call("SET", "joined", 1), what="the node to serve")
            expect_exec_needs_its_watch(client, "k")
        with node.client() as client:
            expect_equal(codes(client.pipeline([("WATCH", *range(5000)), *GUARDED])), ["ERR", "ok", "ok", "EXECABORT"],
                         "a transaction after too many watched keys")


@cluster_test(1)
def only_errors_that_redis_gives_too_leave_the_connection_usable(cluster):
    """All of them begin with ERR."""
    node = cluster.nodes[0]
    mistakes = [("SELECT", 99), ("SELECT", "x"), ("SELECT", 1 << 40), ("AUTH", "no password is set"), ("AUTH", 1, 2, 3),
                ("HELLO", "x"), ("HELLO", 3, "x"), ("HELLO", 3, "SETNAME", "a b"), ("HELLO", 3, "READMODE", "x"),
                ("READMODE", "x"), ("CLIENT", "NO-EVICT"), ("CLIENT", "REPLY", "x"), ("CLIENT", "TRACKING", "x"),
                ("CLIENT", "TRACKING", "ON", "REDIRECT", 1), ("CLIENT", "TRACKING", "ON", "PREFIX", "a"),
                ("CLIENT", "TRACKING", "ON", "BCAST", "PREFIX", "a", "PREFIX", "ab"), ("WATCH",)]
    for command in mistakes:
        with node.client() as client:
            expect_equal(codes(client.pipeline([command, ("SET", "k", 1)])), ["ERR", "ok"], f"the replies to {command}")
    with node.client() as client:
        replies = client.pipeline([("SUBSCRIBE", "c"), ("SELECT", 1), ("UNSUBSCRIBE",), ("SET", "k", 1)])
        expect_equal(codes(replies), ["ok", "ERR", "ok", "ok"], "the replies to a subscriber")
    prefixes = [word for i in range(5000) for word in ("PREFIX", f"{i}:")]
    for command in (("HELLO", 3, "SETNAME", "n" * 5000), ("CLIENT", "TRACKING", "ON", "BCAST", *prefixes)):
        with node.client() as client:
            expect_equal(codes(client.pipeline([command])), ["ERR"], f"the reply to {command[:3]}")
            expect_closed(client, ("GET", "k"))


@cluster_test(1)
def a_paused_or_busy_node_sets_the_state_of_connections(cluster):
    node = cluster.nodes[0]
    node.call("CLIENT", "PAUSE", 600000, "WRITE")
    expect_state_is_set(node)
    with node.client() as client:
        node.call("CLIENT", "PAUSE", 600000, "ALL")
        client.send("SELECT", 3)
        node.call("CLIENT", "UNPAUSE")
        expect(client.read() == "OK" and b" db=3 " in client.call("CLIENT", "INFO"), "SELECT did not outlast the pause")
    node.call("CONFIG", "SET", "busy-reply-threshold", 10)
    with node.client() as running, node.client() as client:
        running.send("EVAL", "while true do end", 0)
        wait_for(lambda: codes(client.pipeline([("PING",)])) == ["BUSY"], what="the node to be busy")
        expect_state_is_set(node)
        client.call("SCRIPT", "KILL")


@test
def a_stopping_node_sets_the_state_of_connections_or_closes_them():
    """The leader can't hand over, so it stops slowly."""
    with Cluster(3) as cluster, contextlib.ExitStack() as stack:
        leader, followers = cluster.leader(), cluster.followers()
        clients = [stack.enter_context(leader.client()) for _ in SETTERS]
        for client in clients:
            client.call("PING")
        for node in followers:
            node.pause()
            stack.callback(node.resume)
        leader.process.signal(signal.SIGTERM)
        wait_for(lambda: "stopping" in leader.log_text(), what="the node to begin to stop")
        for client, (command, _) in zip(clients, SETTERS, strict=True):
            with contextlib.suppress(EOFError, OSError):
                expect_equal(codes(client.pipeline([command])), ["ok"], f"the reply to {command}")
        leader.process.wait()
