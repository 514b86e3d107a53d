"""Commands that wait until there is something to take, from any node."""

import socket
import threading
import time

from cluster import Cluster, RespError, wait_for
from harness import cluster_test, expect, expect_equal, settled, test, undisturbed_test


def blocked(cluster):
    """Clients that wait, on all nodes."""
    return sum(int(node.info()["blocked_clients"]) for node in cluster.live())


def expect_blocked(cluster, n):
    wait_for(lambda: blocked(cluster) == n, what="%d clients to wait" % n)


def read_error(client):
    return str(client.read())


@cluster_test(3)
def who_came_first_is_served_first(cluster):
    """Several clients of a node wait for several keys, and others bring one element at a time."""
    clients = []
    for i in range(6):
        client = cluster.nodes[1].client()
        client.send("BLPOP", "a", "b", 0)
        clients.append(client)
        expect_blocked(cluster, i + 1)
    with cluster.nodes[2].client() as writer:
        writer.call("RPUSH", "b", "0")
        expect_equal(clients[0].read(), [b"b", b"0"], "the first client")
        writer.call("RPUSH", "a", "1", "2", "3")
        for i in (1, 2, 3):
            expect_equal(clients[i].read(), [b"a", b"%d" % i], "client %d" % i)
        writer.pipeline([("MULTI",), ("RPUSH", "a", "4"), ("RPUSH", "b", "5"), ("EXEC",)])
        expect_equal(clients[4].read(), [b"a", b"4"], "client 4")
        expect_equal(clients[5].read(), [b"b", b"5"], "client 5")
        expect_equal(writer.call("EXISTS", "a", "b"), 0, "keys that are left")
    expect_blocked(cluster, 0)


@undisturbed_test(3)
def one_line_for_the_whole_cluster(cluster):
    """Clients of all nodes wait in turns, also for a sorted set and a consumer group."""
    rows = [(("BLPOP", "l", 0), lambda i: ("RPUSH", "l", i), lambda i: [b"l", b"%d" % i]),
            (("BZPOPMIN", "z", 0), lambda i: ("ZADD", "z", 0, i), lambda i: [b"z", b"%d" % i, b"0"]),
            (("XREADGROUP", "GROUP", "g", "c", "COUNT", 1, "BLOCK", 0, "STREAMS", "s", ">"),
             lambda i: ("XADD", "s", "%d-1" % (i + 1), "f", "v"),
             lambda i: [[b"s", [[b"%d-1" % (i + 1), [b"f", b"v"]]]]])]
    with cluster.nodes[0].client() as writer:
        writer.call("XGROUP", "CREATE", "s", "g", "$", "MKSTREAM")
        for command, write, reply in rows:
            clients = []
            for i in range(9):
                clients.append(cluster.nodes[i % 3].client(timeout=20))
                clients[i].send(*command)
                expect_blocked(cluster, i + 1)
            for i, client in enumerate(clients):
                writer.call(*write(i))
                expect_equal(client.read(), reply(i), "%s, client %d" % (command[0], i))
                client.close()


@cluster_test(1)
def nobody_overtakes_who_waits(cluster):
    """An element and a new client come at the same moment, in either order."""
    node = cluster.nodes[0]
    for i in range(20):
        with node.client() as old, node.client() as new, node.client() as writer:
            new.call("PING")
            writer.call("DEL", "k", "to")
            old.send("BLMOVE", "k", "to", "LEFT", "RIGHT", 0)
            expect_blocked(cluster, 1)
            node.pause()
            requests = [(writer, ("RPUSH", "k", "first")), (new, ("BLMOVE", "k", "to", "LEFT", "RIGHT", 0))]
            for client, request in reversed(requests) if i % 2 else requests:
                client.send(*request)
            node.resume()
            expect_equal(old.read(), b"first", "round %d: who waited" % i)
            writer.read()
            writer.call("RPUSH", "k", "second")
            expect_equal(new.read(), b"second", "round %d: who came later" % i)


def leader_and_follower(cluster):
    leader = cluster.wait_leader()
    return leader, next(node for node in cluster.nodes if node is not leader)


def one_waits_at_each(cluster, key):
    """A client of a follower that waits for the key, and one of the leader that has come later."""
    leader, follower = leader_and_follower(cluster)
    clients = []
    for i, node in enumerate((follower, leader)):
        clients.append(node.client())
        clients[i].send("BLPOP", key, 0)
        expect_blocked(cluster, i + 1)
    return clients


@cluster_test(3)
def an_element_comes_while_another_is_taken(cluster):
    """Whoever was called for the first one does not take the second: the next client gets it."""
    with cluster.wait_leader().client() as writer, cluster.wait_leader().client() as other:
        for i in range(60):
            clients = one_waits_at_each(cluster, "k%d" % i)
            writer.call("RPUSH", "from", "a")
            writer.call("LMOVE", "from", "k%d" % i, "LEFT", "LEFT")
            other.call("RPUSH", "k%d" % i, "b")
            expect_equal(sorted(client.read()[1] for client in clients), [b"a", b"b"], "round %d" % i)
            for client in clients:
                client.close()


@cluster_test(3)
def a_client_comes_while_another_takes_the_first_element(cluster):
    """At some moment of that: each round, it comes a bit later."""
    leader, follower = leader_and_follower(cluster)
    with leader.client() as writer, follower.client() as first, leader.client() as second:
        for i in range(150):
            first.send("BLPOP", "k%d" % i, 0)
            expect_blocked(cluster, 1)
            writer.send("RPUSH", "k%d" % i, "a", "b")
            comes = time.perf_counter() + i * 0.00002
            while time.perf_counter() < comes:
                pass
            second.send("BLPOP", "k%d" % i, 0)
            writer.read()
            expect_equal(sorted(client.read()[1] for client in (first, second)), [b"a", b"b"], "round %d" % i)


@undisturbed_test(3)
def who_waits_for_deleted_entries_costs_nothing(cluster):
    """A consumer of a follower, whose group has not read an entry that is gone."""
    leader, follower = leader_and_follower(cluster)
    with leader.client() as writer, follower.client() as reader:
        writer.call("XGROUP", "CREATE", "s", "g", "0", "MKSTREAM")
        writer.call("XADD", "s", "1-1", "a", "b")
        writer.call("XDEL", "s", "1-1")
        reader.send("XREADGROUP", "GROUP", "g", "c", "BLOCK", 0, "STREAMS", "s", ">")
        expect_blocked(cluster, 1)
        before = int(leader.info()["batched_commands"])
        for i in range(100):
            writer.call("SET", "other", i)
        commands = int(leader.info()["batched_commands"]) - before
        expect(commands < 120, "%d commands for 100 writes" % commands)
        writer.call("XADD", "s", "2-1", "a", "b")
        expect_equal(reader.read(), [[b"s", [[b"2-1", [b"a", b"b"]]]]], "the next entry")


@cluster_test(3)
def a_revision_of_the_future_holds_nobody_up(cluster):
    leader, follower = leader_and_follower(cluster)
    with follower.client() as first, leader.client() as second, leader.client() as writer:
        first.call("READMODE", "session", 2**63 - 1)
        first.call("READMODE", "linearizable")
        for i, client in enumerate((first, second)):
            client.send("BLPOP", "k", 0)
            expect_blocked(cluster, i + 1)
        writer.call("RPUSH", "from", "a", "b")
        for _ in range(2):
            writer.call("LMOVE", "from", "k", "LEFT", "RIGHT")
        expect_equal(sorted([first.read(), second.read()]), [[b"k", b"a"], [b"k", b"b"]], "elements")


@undisturbed_test(3)
def clients_of_a_stopped_node_hold_nobody_up_for_long(cluster):
    """The leader calls one of them, and not one after the other."""
    leader, follower = leader_and_follower(cluster)
    waiting = [follower.client() for _ in range(40)]
    for client in waiting:
        client.send("BLPOP", "k", 0)
    expect_blocked(cluster, 40)
    with leader.client() as last, leader.client() as writer:
        last.send("BLPOP", "k", 0)
        expect_blocked(cluster, 41)
        follower.pause()
        began = time.monotonic()
        writer.call("RPUSH", "k", "x")
        expect_equal(last.read(), [b"k", b"x"], "an element")
        seconds = time.monotonic() - began
        follower.resume()
        expect(seconds < 5, "it took %.1f s", seconds)


@undisturbed_test(3)
def many_elements_for_many_clients_take_few_entries(cluster):
    """Also if the clients are at another node than the leader, and if the elements come in a transaction."""
    leader, follower = leader_and_follower(cluster)
    rows = [[("RPUSH", "k", *range(100))], [("MULTI",), ("RPUSH", "k", *range(100)), ("EXEC",)]]
    with leader.client() as writer:
        for node in (leader, follower):
            for commands in rows:
                clients = [node.client() for _ in range(100)]
                for i, client in enumerate(clients):  # bytes on different connections arrive in no certain order
                    client.send("BLPOP", "k", 0)
                    wait_for(lambda: int(node.info()["blocked_clients"]) > i, what="client %d to wait" % i, interval=0.001)
                before = int(leader.info()["batches"])
                writer.pipeline(commands)
                expect_equal([client.read() for client in clients], [[b"k", b"%d" % i] for i in range(100)], "elements")
                entries = int(leader.info()["batches"]) - before
                expect(entries <= 20, "%d entries for 100 elements of clients at %r" % (entries, node))
                for client in clients:
                    client.close()


@undisturbed_test(3)
def an_element_is_taken_in_the_entry_that_brings_it(cluster):
    """So a client of the leader gets it after one round through the log."""
    leader = cluster.wait_leader()
    with leader.client() as client, leader.client() as writer:
        before = int(leader.info()["batches"])
        for i in range(20):
            client.send("BLPOP", "k", 0)
            expect_blocked(cluster, 1)
            writer.call("RPUSH", "k", i)
            expect_equal(client.read(), [b"k", b"%d" % i], "an element")
        entries = int(leader.info()["batches"]) - before
        expect(entries < 30, "%d entries for 20 elements" % entries)


@cluster_test(3)
def each_command_waits(cluster):
    """Each on another node than the writer."""
    rows = [(("BRPOP", "l", 0), ("RPUSH", "l", "x"), [b"l", b"x"]),
            (("BLMOVE", "l", "to", "LEFT", "RIGHT", 0), ("RPUSH", "l", "x"), b"x"),
            (("BRPOPLPUSH", "l", "to", 0), ("RPUSH", "l", "y"), b"y"),
            (("BLMPOP", 0, 2, "k", "l", "LEFT", "COUNT", 2), ("RPUSH", "l", "x", "y", "z"), [b"l", [b"x", b"y"]]),
            (("BZPOPMIN", "z", 0), ("ZADD", "z", 1, "a", 2, "b"), [b"z", b"a", b"1"]),
            (("BZPOPMAX", "y", 0), ("ZADD", "y", 1, "a", 2, "b"), [b"y", b"b", b"2"]),
            (("BZMPOP", 0, 1, "w", "MIN"), ("ZADD", "w", 5, "a"), [b"w", [[b"a", b"5"]]]),
            (("BLPOP", "renamed", 0), ("RENAME", "to", "renamed"), [b"renamed", b"y"])]
    for number, (command, write, reply) in enumerate(rows):
        with cluster.nodes[number % 3].client() as client, cluster.nodes[(number + 1) % 3].client() as writer:
            client.send(*command)
            expect_blocked(cluster, 1)
            writer.call(*write)
            expect_equal(client.read(), reply, str(command))


@cluster_test(3)
def streams_are_read_as_they_grow(cluster):
    """XREAD serves everybody, XREADGROUP one consumer of each group. $ is the end when the command comes."""
    with cluster.nodes[0].client() as writer:
        writer.call("XADD", "s", "1-1", "n", "old")
        writer.call("XGROUP", "CREATE", "s", "g", "$")
        readers = [node.client() for node in cluster.nodes]
        for reader in readers:
            reader.send("XREAD", "BLOCK", 0, "STREAMS", "s", "none", "$", "$")
        consumer = cluster.nodes[2].client()
        consumer.send("XREADGROUP", "GROUP", "g", "c", "BLOCK", 0, "STREAMS", "s", ">")
        expect_blocked(cluster, 4)
        writer.call("XADD", "s", "2-1", "n", "new")
        for client in readers + [consumer]:
            expect_equal(client.read(), [[b"s", [[b"2-1", [b"n", b"new"]]]]], "what was added")
        readers[0].send("XREAD", "BLOCK", 0, "STREAMS", "s", "none", "$", "$")
        consumer.send("XREADGROUP", "GROUP", "g", "c", "BLOCK", 0, "STREAMS", "s", ">")
        expect_blocked(cluster, 2)
        writer.call("XADD", "none", "1-1", "n", "first")
        expect_equal(readers[0].read(), [[b"none", [[b"1-1", [b"n", b"first"]]]]], "a stream that did not exist")
        writer.call("DEL", "s")
        expect_equal(read_error(consumer), "UNBLOCKED the stream key no longer exists", "the stream of the group")
        expect_equal(writer.call("XREAD", "COUNT", 1, "STREAMS", "none", "0"), [[b"none", [[b"1-1", [b"n", b"first"]]]]],
                     "XREAD without BLOCK")


@cluster_test(3)
def a_key_may_become_another_type(cluster):
    """A client that waits for several keys still gets what the others have, as in Redis 7.0, also if it reads stale
    copies."""
    with cluster.nodes[0].client() as writer:
        rows = [(("BLPOP", "a", "l", "b", 0), ("RPUSH", "l", "x"), [b"l", b"x"]),
                (("BLMPOP", 0, 3, "a", "b", "l", "LEFT", "COUNT", 2), ("RPUSH", "l", "x", "y"), [b"l", [b"x", b"y"]]),
                (("BZPOPMIN", "a", "z", 0), ("ZADD", "z", 1, "m"), [b"z", b"m", b"1"]),
                (("BZMPOP", 0, 2, "a", "z", "MIN"), ("ZADD", "z", 1, "m"), [b"z", [[b"m", b"1"]]]),
                (("XREAD", "COUNT", 1, "BLOCK", 0, "STREAMS", "a", "s", "b", "0", "3", "0"),
                 ("XADD", "s", "4-1", "n", "v"), [[b"s", [[b"4-1", [b"n", b"v"]]]]])]
        for mode in ("linearizable", "stale"):
            for command, write, reply in rows:
                writer.call("DEL", "a", "b", "s")
                cluster.wait_converged()  # a stale copy may still have the stream of before
                with cluster.nodes[1].client() as client:
                    client.call("READMODE", mode)
                    client.send(*command)
                    expect_blocked(cluster, 1)
                    writer.call("SET", "a", "string")
                    writer.call("HSET", "b", "f", "v")
                    writer.call(*write)
                    expect_equal(client.read(), reply, "%s, %s" % (mode, command))
        with cluster.nodes[1].client() as client:
            client.send("BLPOP", "c", "d", 0)
            expect_blocked(cluster, 1)
            writer.pipeline([("SET", "c", "string"), ("DEL", "c"), ("RPUSH", "c", "x")])
            expect_equal(client.read(), [b"c", b"x"], "a key that is a list in the end")


@test
def mistakes_are_told_at_once():
    """Also when there is nothing to take."""
    with Cluster(1) as cluster, cluster.nodes[0].client() as client:
        client.call("SET", "string", "x")
        for command, error in ((("BLPOP", "k", "x"), "ERR timeout is not a float or out of range"),
                               (("BLPOP", "k", -1), "ERR timeout is negative"),
                               (("BLPOP", "string", 0), "WRONGTYPE Operation against a key holding the wrong kind of value"),
                               (("BLMOVE", "k", "l", "LEFT", "UP", 0), "ERR syntax error"),
                               (("BZMPOP", 0, 1, "k", "MID"), "ERR syntax error"),
                               (("XREAD", "BLOCK", 0, "STREAMS", "s", "x"),
                                "ERR Invalid stream ID specified as stream command argument")):
            client.send(*command)
            expect_equal(read_error(client), error, str(command))


@cluster_test(3)
def commands_without_keys_are_told_at_once(cluster):
    """A word is missing, or the number of keys is wrong. At each node, in a transaction, and from a script."""
    mistakes = (("XREAD", "BLOCK", 0, "STREAMS", "s"), ("XREAD", "BLOCK", 0, "COUNT", 1), ("XREAD", "BLOCK", 0, "STREAMS"),
                ("XREADGROUP", "GROUP", "g", "c", "BLOCK", 0, "STREAMS", "s"), ("BLMPOP", 0, 0, "k", "LEFT"),
                ("BLMPOP", 0, 9, "k", "LEFT"), ("BLMPOP", 0, "x", "k", "LEFT"), ("BZMPOP", 1, "a", "z", "MIN"))
    for node in cluster.nodes:
        with node.client() as client:
            for command in mistakes:
                script = ("EVAL", "return redis.call(unpack(ARGV))", 0) + command
                for commands in ([command], [("MULTI",), command, ("EXEC",)], [script]):
                    last = settled(lambda _, commands=commands: client.pipeline(commands))[-1]
                    error = last[0] if isinstance(last, list) else last
                    expect(isinstance(error, RespError) and error.code in ("ERR", "EXECABORT"),
                           "node %d, %s: %s" % (node.id, commands, last))


@cluster_test(3)
def waiting_ends(cluster):
    """By the time, by CLIENT UNBLOCK, and with the connection: then nothing is taken."""
    node = cluster.nodes[1]
    with node.client() as client, node.client() as other:
        began = time.monotonic()
        expect_equal(settled(lambda _: [client.once("BLPOP", "k", 0.3)]), [None], "the time is over")
        expect(time.monotonic() - began >= 0.3, "it ended too early")
        number = client.call("CLIENT", "ID")
        client.send("BLPOP", "k", 0)
        expect_blocked(cluster, 1)
        expect_equal(other.call("CLIENT", "UNBLOCK", number), 1, "CLIENT UNBLOCK")
        expect_equal(client.read(), None, "after CLIENT UNBLOCK")
        client.send("BLPOP", "k", 0)
        expect_blocked(cluster, 1)
        expect_equal(other.call("CLIENT", "UNBLOCK", number, "ERROR"), 1, "CLIENT UNBLOCK ERROR")
        expect_equal(read_error(client), "UNBLOCKED client unblocked via CLIENT UNBLOCK", "after CLIENT UNBLOCK ERROR")
        expect_equal(other.call("CLIENT", "UNBLOCK", number), 0, "nobody waits")
        client.send("BLPOP", "k", 30)
        expect_blocked(cluster, 1)
    expect_blocked(cluster, 0)
    with node.client() as client:
        client.call("RPUSH", "k", "kept")
        expect_equal(client.call("LLEN", "k"), 1, "the element")


@undisturbed_test(3)
def waiting_for_replicas_ends(cluster):
    """CLIENT UNBLOCK ends WAIT with the number of replicas, or with an error."""
    leader = cluster.wait_leader()
    with leader.client() as client, leader.client() as other:
        number = client.call("CLIENT", "ID")
        client.send("WAIT", 5, 0)
        expect_blocked(cluster, 1)
        expect_equal(other.call("CLIENT", "UNBLOCK", number), 1, "CLIENT UNBLOCK")
        expect(client.read() in (1, 2), "the number of replicas is wrong")
        client.send("WAIT", 5, 0)
        expect_blocked(cluster, 1)
        expect_equal(other.call("CLIENT", "UNBLOCK", number, "ERROR"), 1, "CLIENT UNBLOCK ERROR")
        expect_equal(read_error(client), "UNBLOCKED client unblocked via CLIENT UNBLOCK", "after CLIENT UNBLOCK ERROR")


@cluster_test(3)
def who_ends_without_an_element_leaves_it_to_the_next(cluster):
    """An error ends the turn of the first client, but the element is still there."""
    node = cluster.nodes[1]
    with node.client() as first, node.client() as second, node.client() as writer:
        writer.call("SET", "string", "x")
        first.send("BRPOPLPUSH", "l", "string", 0)
        expect_blocked(cluster, 1)
        second.send("BLPOP", "l", 0)
        expect_blocked(cluster, 2)
        writer.call("RPUSH", "l", "x")
        expect("WRONGTYPE" in read_error(first), "the target is no list")
        expect_equal(second.read(), [b"l", b"x"], "the second client")


@test
def a_string_ends_no_waiting():
    """A key that is no list says nothing to clients that wait for one."""
    with Cluster(1) as cluster, cluster.nodes[0].client() as client, cluster.nodes[0].client() as writer:
        client.send("BLPOP", "k", 0)
        expect_blocked(cluster, 1)
        writer.pipeline([("MULTI",), ("RPUSH", "k", "a"), ("DEL", "k"), ("SET", "k", "x"), ("EXEC",)])
        writer.call("DEL", "k")
        writer.call("RPUSH", "k", "b")
        expect_equal(client.read(), [b"k", b"b"], "after a string and a list")


@cluster_test(3)
def nothing_is_taken_for_clients_that_have_gone(cluster):
    """The end of the connection may come while an earlier command is on its way."""
    with cluster.nodes[1].client() as client:
        client.socket.sendall(client.encode("SET", "before", "x") + client.encode("BLPOP", "k", 0))
        client.socket.shutdown(socket.SHUT_WR)
        expect_equal(client.read(), "OK", "the earlier command")
        expect_equal(client.reader.read(1), b"", "what comes after it")
    with cluster.nodes[1].client() as client:
        client.send("BLPOP", "k", 0)
        expect_blocked(cluster, 1)
        client.socket.sendall(client.encode("SET", "behind", "x" * 70000))
    expect_blocked(cluster, 0)
    with cluster.nodes[0].client() as writer:
        writer.call("RPUSH", "k", "kept")
        expect_equal(writer.call("LLEN", "k"), 1, "the element")


@test
def everybody_gets_what_they_wait_for():
    """Clients wait for the same key as a sorted set, as a list and as a stream."""
    with Cluster(1) as cluster, cluster.nodes[0].client() as writer:
        commands = (("BZPOPMIN", "k", 0), ("BLPOP", "k", 0), ("XREAD", "BLOCK", 0, "STREAMS", "k", "0"))
        clients = [cluster.nodes[0].client() for _ in commands]
        for i, command in enumerate(commands):
            clients[i].send(*command)
            expect_blocked(cluster, i + 1)
        writer.call("XADD", "k", "1-1", "a", "b")
        expect_equal(clients[2].read(), [[b"k", [[b"1-1", [b"a", b"b"]]]]], "XREAD")
        writer.call("DEL", "k")
        writer.call("RPUSH", "k", "x")
        expect_equal(clients[1].read(), [b"k", b"x"], "BLPOP")
        writer.call("ZADD", "k", 1, "y")
        expect_equal(clients[0].read(), [b"k", b"y", b"1"], "BZPOPMIN")


@test
def consumers_take_turns():
    """New entries wake one consumer of each group: the others would only fill the log with commands that find nothing."""
    with Cluster(1) as cluster, cluster.nodes[0].client() as writer:
        for group in ("g", "h"):
            writer.call("XGROUP", "CREATE", "s", group, "$", "MKSTREAM")
        consumers = [(group, cluster.nodes[0].client()) for group in ("g", "h") for _ in range(20)]
        for i, (group, client) in enumerate(consumers):
            client.send("XREADGROUP", "GROUP", group, i, "COUNT", 1, "BLOCK", 0, "STREAMS", "s", ">")
            expect_blocked(cluster, i + 1)
        before = int(cluster.nodes[0].info()["commands_executed"])
        writer.call("XADD", "s", "1-1", "n", 1)
        expect_blocked(cluster, 38)
        executed = int(cluster.nodes[0].info()["commands_executed"]) - before
        expect(executed < 20, "%d commands were executed", executed)
        writer.pipeline([("MULTI",)] + [("XADD", "s", "1-%d" % i, "n", i) for i in range(2, 21)] + [("EXEC",)])
        for group in ("g", "h"):
            taken = [client.read()[0][1][0][0] for name, client in consumers if name == group]
            expect_equal(sorted(taken), sorted(b"1-%d" % i for i in range(1, 21)), "what the consumers of a group took")


@test
def a_key_may_be_named_often():
    """Each change of the key concerns a client once, however often the client has named the key."""
    with Cluster(1) as cluster, cluster.nodes[0].client() as writer:
        clients = [cluster.nodes[0].client() for _ in range(2)]
        for client in clients:
            client.send("BLPOP", *["k"] * 60000, 0)
        expect_blocked(cluster, 2)
        writer.pipeline([("MULTI",)] + [("RPUSH", "k", "x")] * 5000 + [("EXEC",)])
        for client in clients:
            expect_equal(client.read(), [b"k", b"x"], "an element")
        expect_equal(writer.call("LLEN", "k"), 4998, "elements that are left")


def was_deposed(node):
    """Did another node lead while this one, the former leader, still ran? Then its own clients may have got -UNKNOWN."""
    led = False
    with open(node.log_path, encoding="utf-8", errors="replace") as log:
        for line in log:
            if " serving clients " in line:
                led = False
            elif " leader of term " in line:
                led = True
            elif led and (" follower of term " in line or " candidate of term " in line):
                return True
    return False


def may_lose(node, error):
    """Does an error of a worker excuse that a job is lost?"""
    return not isinstance(error, RespError) or (error.code == "UNKNOWN" and was_deposed(node))


@test
def what_is_being_taken_survives_the_leader():
    """The leader dies while it takes an element for a client of another node. The client gets the element all the same."""
    with Cluster(3) as cluster:
        for i in range(8):
            leader = cluster.wait_leader(everywhere=True)
            node, other = (node for node in cluster.nodes if node is not leader)
            with node.client() as client, other.client() as writer:
                client.send("BLPOP", "jobs:%d" % i, 0)
                expect_blocked(cluster, 1)
                try:
                    writer.call("RPUSH", "jobs:%d" % i, "x")
                except RespError:
                    continue  # another node leads: the element may be lost before it is there
                leader.kill()
                reply = client.read()
                expect(reply == [b"jobs:%d" % i, b"x"] or (isinstance(reply, RespError) and may_lose(node, reply)),
                       "in round %d, the client got %s", i, reply)
            leader.start()
            cluster.wait_converged()


@test
def a_queue_survives_its_leaders():
    """Workers on all nodes take jobs while leaders are killed. No job is taken twice. One is lost only if the connection of
    its worker broke."""
    with Cluster(3) as cluster:
        jobs, taken, errors, lock = 600, [], [], threading.Lock()
        done = threading.Event()

        def work(node):
            while not done.is_set():
                try:
                    client = node.client(timeout=30)
                except OSError:  # the node is down, which costs no job
                    time.sleep(0.01)
                    continue
                with client:
                    take_jobs(node, client)

        def take_jobs(node, client):
            while not done.is_set():
                try:
                    reply = client.once("BLPOP", "jobs", 1)
                except (OSError, EOFError, RespError) as error:
                    with lock:
                        errors.append((node, error))
                    return
                if reply is not None:
                    with lock:
                        taken.append(int(reply[1]))

        workers = [threading.Thread(target=work, args=(node,)) for node in cluster.nodes for _ in range(4)]
        for worker in workers:
            worker.start()
        try:
            unsure = 0
            for job in range(jobs):
                if job in (200, 400):
                    leader = cluster.wait_leader()
                    leader.kill()
                    cluster.wait_leader()
                    leader.start()
                node = cluster.live()[job % len(cluster.live())]
                try:
                    node.call("RPUSH", "jobs", job)
                except (OSError, EOFError, RespError):
                    unsure += 1
            cluster.wait_serving()
            wait_for(lambda: cluster.nodes[0].call("LLEN", "jobs") == 0, what="the queue to be empty")
        finally:
            done.set()
            for worker in workers:
                worker.join()
        expect_equal(len(taken), len(set(taken)), "jobs that were taken, and different ones")
        lost = jobs - len(taken)
        excuses = sum(may_lose(node, error) for node, error in errors)
        expect(lost <= excuses + unsure, "%d jobs are lost, and only %d connections broke: %s" % (lost, excuses, errors))
        return "%d jobs lost, %d errors" % (lost, len(errors))


@cluster_test(3)
def streams_may_go_while_clients_wait(cluster):
    """Who reads for a group is told what has gone. Who reads from a stream waits for the next one of this name."""
    no_stream = "UNBLOCKED the stream key no longer exists"
    no_group = "NOGROUP the consumer group this client was blocked on no longer exists"
    with cluster.nodes[0].client() as writer:
        rows = [(no_stream, [("DEL", "s")]),
                (no_stream, [("SET", "s", "x")]),
                (no_stream, [("MULTI",), ("DEL", "s"), ("SADD", "s", "x"), ("EXEC",)]),
                (no_stream, [("FLUSHALL",)]),
                (no_group, [("XGROUP", "DESTROY", "s", "g")]),
                (no_group, [("XADD", "t", "1-1", "a", "b"), ("RENAME", "t", "s")])]
        for i, (error, commands) in enumerate(rows):
            writer.pipeline([("DEL", "s"), ("XGROUP", "CREATE", "s", "g", "$", "MKSTREAM")])
            with cluster.nodes[i % 3].client() as client:
                client.send("XREADGROUP", "GROUP", "g", "c", "BLOCK", 0, "STREAMS", "s", ">")
                expect_blocked(cluster, 1)
                writer.pipeline(commands)
                expect_equal(read_error(client), error, str(commands))
        expect("errorstat_UNBLOCKED:count=2" in cluster.nodes[0].call("INFO", "errorstats").decode(), "errors that count")
        writer.pipeline([("DEL", "s"), ("XADD", "s", "1-1", "a", "b")])
        with cluster.nodes[1].client() as client:
            client.send("XREAD", "BLOCK", 0, "STREAMS", "s", "$")
            expect_blocked(cluster, 1)
            writer.pipeline([("SET", "s", "x"), ("DEL", "s"), ("XADD", "s", "2-1", "c", "d")])
            expect_equal(client.read(), [[b"s", [[b"2-1", [b"c", b"d"]]]]], "XREAD")


@test
def the_first_try_comes_in_turn():
    """The node reads a command that waits, then one of another client. It executes them in this order."""
    with Cluster(1) as cluster, cluster.nodes[0].client() as reader, cluster.nodes[0].client() as writer:
        writer.call("PING")
        reader.call("XGROUP", "CREATE", "s", "g", "$", "MKSTREAM")  # who was served last may be looked at first
        cluster.nodes[0].pause()
        reader.send("XREADGROUP", "GROUP", "g", "c", "BLOCK", 0, "STREAMS", "s", ">")
        writer.send("DEL", "s")
        cluster.nodes[0].resume()
        expect_equal(writer.read(), 1, "DEL")
        expect_equal(read_error(reader), "UNBLOCKED the stream key no longer exists", "XREADGROUP")
