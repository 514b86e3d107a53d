"""The leader shares its time among users and connections. No test measures time: the leader is stopped while all clients
send, and the replies show in which order it has executed their requests."""

import contextlib
import socket

from cluster import Client, RespError, wait_for
from harness import cluster_test, expect, expect_equal
from shards import sharded_test

CALM = ["--election-timeout-ms", "5000"]
SPIN = "local n = 0 for i = 1, tonumber(ARGV[1]) do n = n + i % 7 end return redis.call('INCR', KEYS[1])"
COSTLY = ("EVAL", SPIN, 1, "{a}done", 300000)
PROBE = ("INCRBY", "{a}done", 0)
DEPTH = 40


def login(node, user):
    client = node.client()
    if user is not None:
        wait_for(lambda: client.pipeline([("AUTH", user, "secret")]) == ["OK"], what="the node to know the user")
    return client


def add_users(node):
    for user in ("greedy", "modest"):
        node.call("ACL", "SETUSER", user, "on", ">secret", "~*", "+@all")


def send(client, commands):
    client.socket.sendall(b"".join(Client.encode(*command) for command in commands))


def send_through(follower, client, commands):
    """Returns when the follower has forwarded the commands."""
    def forwarded():
        return int(follower.info()["forwarded_out"])

    before = forwarded()
    send(client, commands)
    wait_for(lambda: forwarded() >= before + len(commands), what="the follower to forward the commands")


@contextlib.contextmanager
def stopped(node):
    node.pause()
    try:
        yield
    finally:
        node.resume()


def probe_after(cluster, commands, users):
    """The probe's reply, and those of `commands`, which have arrived before it on the same link."""
    follower = cluster.followers()[0]
    with login(follower, users[0]) as greedy, login(follower, users[1]) as modest:
        with stopped(cluster.leader()):
            send_through(follower, greedy, commands)
            send_through(follower, modest, [PROBE])
        return modest.read(), [greedy.read() for _ in commands]


@cluster_test(3, flags=CALM)
def a_write_passes_a_pipeline_of_costly_scripts(cluster):
    """The scripts are new, so the leader can't know their cost. Without users, connections take turns."""
    add_users(cluster.leader())
    for users, command in ((("greedy", "modest"), COSTLY), ((None, None), ("EVAL", SPIN + " ", *COSTLY[2:]))):
        cluster.leader().call("DEL", "{a}done")
        position, replies = probe_after(cluster, [command] * DEPTH, users)
        expect(position < DEPTH / 2, "the write of %s waited for %d scripts", users[1], position)
        expect_equal(replies, list(range(1, DEPTH + 1)), "the replies of the pipeline")


@cluster_test(3, flags=CALM)
def a_script_passes_scripts_that_have_become_costly(cluster):
    leader, follower = cluster.leader(), cluster.followers()[0]
    with follower.client() as greedy, follower.client() as modest:
        greedy.pipeline([("EVAL", SPIN, 1, "warm", 1)] * 200)
        with stopped(leader):
            send_through(follower, greedy, [COSTLY] * DEPTH)
            send_through(follower, modest, [("EVAL", "return redis.call('INCRBY', KEYS[1], 0)", 1, "{a}done")])
        position = modest.read()
        expect(position < DEPTH / 2, "the script waited for %d others", position)
        expect_equal([greedy.read() for _ in range(DEPTH)], list(range(1, DEPTH + 1)), "the replies of the pipeline")


@cluster_test(3, flags=CALM)
def one_costly_call_does_not_hold_back_the_next_cheap_one(cluster):
    leader, follower = cluster.leader(), cluster.followers()[0]
    script = ("EVAL", SPIN + " -- of the modest user", 1, "{a}done")
    add_users(leader)
    with login(follower, "greedy") as greedy, login(follower, "modest") as modest:
        for _ in range(4):
            modest.call(*script, DEPTH * COSTLY[-1])
        leader.call("DEL", "{a}done")
        with stopped(leader):
            send_through(follower, greedy, [COSTLY] * DEPTH)
            send_through(follower, modest, [(*script, 1)])
        position = modest.read()
        expect(position < DEPTH / 2, "the cheap call waited for %d scripts", position - 1)


@cluster_test(3, flags=CALM)
def a_write_passes_a_pipeline_of_set_unions(cluster):
    leader = cluster.leader()
    add_users(leader)
    leader.call("SADD", "a", *range(20000))
    commands = [("SUNIONSTORE", "b", "a", "a"), ("INCR", "{a}done")] * DEPTH
    position, replies = probe_after(cluster, commands, ("greedy", "modest"))
    expect(position < DEPTH / 2, "the write waited for %d unions", position)
    expect_equal(replies[1::2], list(range(1, DEPTH + 1)), "the replies of the pipeline")


@cluster_test(3, flags=CALM)
def a_write_passes_costly_reads_before_a_write(cluster):
    """The reads must not become a part of the entry of the write that follows them."""
    leader = cluster.leader()
    leader.call("SADD", "a", *range(20000))
    commands = [("SET", "first", 1)] + [("SINTERCARD", 2, "a", "a")] * 5 * DEPTH + [("INCR", "{a}done")]
    position, replies = probe_after(cluster, commands, (None, None))
    expect_equal((position, replies[-1]), (0, 1), "the counter, before and after the pipeline's last write")


@cluster_test(1, flags=["--maxmemory", "32mb"])
def copies_of_what_a_script_has_built_stay_below_maxmemory(cluster):
    build = "for i = 1, 5000 do redis.call('RPUSH', KEYS[1], ARGV[1]) end"
    with cluster.leader().client() as client:
        client.pipeline([("COPY", "big", "warm")] * DEPTH)
        replies = client.pipeline([("EVAL", build, 1, "big", "x" * 800)] + [("COPY", "big", i) for i in range(DEPTH)])
    expect(0 < replies.count(1) < 8, "%d copies of 4 MB were made", replies.count(1))


@cluster_test(3, flags=CALM)
def writes_that_wait_for_scripts_hold_up_no_other_script(cluster):
    leader, follower = cluster.leader(), cluster.followers()[0]
    leader.call("ZADD", "z", 1, "m")
    pairs = [("EVAL", SPIN, 1, "{a}done", 1), ("ZUNIONSTORE", "y", 1, "z")] * 10 * DEPTH
    with follower.client() as greedy, follower.client() as modest:
        with stopped(leader):
            send_through(follower, greedy, pairs)
            send_through(follower, modest, [("EVAL", "return redis.call('INCRBY', KEYS[1], 0)", 1, "{a}done")])
        position = modest.read()
        expect(position < 5 * DEPTH, "the script waited for %d pairs", position)
        replies = [greedy.read() for _ in pairs]
        expect_equal(replies[::2], list(range(1, 10 * DEPTH + 1)), "the replies of the scripts")
        expect_equal(set(replies[1::2]), {1}, "the replies of the unions")


@cluster_test(3, flags=CALM)
def what_closed_connections_sent_is_executed_after_other_work(cluster):
    leader, follower = cluster.leader(), cluster.followers()[0]
    leader.call("EVAL", SPIN, 1, "warm", COSTLY[-1])
    with follower.client() as waiting:
        with stopped(leader):
            for _ in range(DEPTH):
                with follower.client() as gone:
                    send_through(follower, gone, [COSTLY] * 2)
                    gone.socket.shutdown(socket.SHUT_WR)
                    follower.call("PING")  # by now the follower has read the end of the input
            send_through(follower, waiting, [COSTLY])
        position = waiting.read()
    expect(position < DEPTH / 2, "the script waited for %d abandoned ones", position - 1)
    wait_for(lambda: leader.call(*PROBE) == 2 * DEPTH + 1, what="all abandoned scripts to run")


@cluster_test(3, flags=["--election-timeout-ms", "1000"])
def what_a_closed_connection_sent_outlives_a_change_of_its_user(cluster):
    leader = cluster.leader()
    add_users(leader)
    for node in (leader, cluster.followers()[0]):
        leader.call("DEL", "{a}done")
        with login(node, "greedy") as gone:
            send(gone, [COSTLY] * 2 * DEPTH)
            gone.read()
        leader.call("ACL", "SETUSER", "greedy", f">for node {node.id}")
        wait_for(lambda: leader.call(*PROBE) == 2 * DEPTH, what="all abandoned scripts to run")


@cluster_test(3, flags=["--election-timeout-ms", "300"])
def a_backlog_at_a_follower_outlives_changes_of_its_user(cluster):
    leader, count = cluster.leader(), 10 * DEPTH
    add_users(leader)
    with login(cluster.followers()[0], "greedy") as client:
        send(client, [COSTLY] * count)
        for n in range(1, count + 1):
            expect_equal(client.read(), n, "the reply of a script")
            if n in (1, count // 2):
                leader.call("ACL", "SETUSER", "greedy", f">after {n}")


@cluster_test(3, flags=["--election-timeout-ms", "200"])
def a_long_backlog_does_not_time_out_at_a_follower(cluster):
    """A forwarded request would be given up after two seconds without a sign from the leader."""
    follower = cluster.followers()[0]
    clients = [follower.client() for _ in range(2 * DEPTH)]
    for client in clients:
        send(client, [(*COSTLY[:-1], 2500000)])
    replies = [client.read() for client in clients]
    expect_equal([reply for reply in replies if isinstance(reply, RespError)], [], "errors")
    expect_equal(sorted(replies), list(range(1, 2 * DEPTH + 1)), "the replies")
    for client in clients:
        client.close()


@cluster_test(1, flags=["--inflight-limit", "1mb"])
def the_backlog_of_others_does_not_stop_a_client(cluster):
    """The node is congested until half of the 600 kB that wait have been executed."""
    node, padding, count = cluster.leader(), "x" * 1000, 600
    with node.client() as greedy, node.client() as modest:
        greedy.socket.settimeout(None)
        send(greedy, [(*COSTLY, padding)] * count)
        greedy.read()
        positions = [modest.call(*PROBE) for _ in range(3)]
        expect(positions[-1] - positions[0] < count / 4, "three writes were executed after %s scripts", positions)


@sharded_test((1, 1), flags=CALM)
def a_write_passes_costly_scripts_in_another_shard(cluster):
    owner = cluster.shards[1]
    key, entry = cluster.key_in(owner), cluster.first.leader()
    with entry.client() as greedy, entry.client() as modest:
        send(greedy, [("EVAL", SPIN, 1, key, COSTLY[-1])] * 5 * DEPTH)
        greedy.read()
        before = int(modest.call("GET", key))
        passed = modest.call("INCRBY", key, 0) - before
        expect(before + passed < 4 * DEPTH, "the write waited for %d scripts after %d", passed, before)
        expect_equal([greedy.read() for _ in range(5 * DEPTH - 1)][-1], 5 * DEPTH, "the last reply")
