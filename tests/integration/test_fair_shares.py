"""The leader shares its time among users and connections. No test measures time: the leader is stopped while all clients
send, and the replies show in which order it has executed their requests."""

import contextlib
import socket
import struct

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


def send_and_close(node, commands):
    """Returns when the node has read the end of the input."""
    with node.client() as gone:
        send_through(node, gone, commands)
        gone.socket.shutdown(socket.SHUT_WR)
        node.call("PING")


@cluster_test(3, flags=CALM)
def only_writes_to_other_keys_pass_those_of_closed_connections(cluster):
    leader, follower = cluster.leader(), cluster.followers()[0]
    add_users(leader)
    peek = ("EVAL", "redis.call('SET', KEYS[1], 1) return tonumber(redis.call('GET', '{a}done') or 0)", 1, "{a}other")
    with login(follower, "modest") as same_key, login(follower, "modest") as other_key:
        with stopped(leader):
            for _ in range(DEPTH):
                send_and_close(follower, [COSTLY])
            send_through(follower, same_key, [PROBE])
            send_through(follower, other_key, [peek])
        expect_equal(same_key.read(), DEPTH, "the scripts before a write to their key")
        position = other_key.read()
    expect(position < DEPTH / 2, "a write to another key waited for %d scripts", position)


@cluster_test(3, flags=CALM)
def closed_connections_keep_their_order_among_themselves_and_before_a_flush(cluster):
    leader, follower = cluster.leader(), cluster.followers()[0]
    with follower.client() as later:
        with stopped(leader):
            send_and_close(follower, [COSTLY] * DEPTH + [("RPUSH", "order", "first")])
            send_and_close(follower, [("RPUSH", "order", "second")])
            send_through(follower, later, [("LPOP", "order", 2)])
        expect_equal(later.read(), [b"first", b"second"], "the order of the writes")
        with stopped(leader):
            send_and_close(follower, [COSTLY] * DEPTH)
            send_through(follower, later, [("FLUSHDB",), PROBE])
        expect_equal([later.read(), later.read()], ["OK", 0], "the replies")
        expect_equal(later.call(*PROBE), 0, "the scripts after the flush")


@cluster_test(3, flags=CALM)
def closed_connections_hold_up_no_other_database(cluster):
    leader, follower = cluster.leader(), cluster.followers()[0]
    for last, first in ((("FLUSHDB",), ("SET", "k", 1)), (("SCRIPT", "LOAD", "return 1"), ("SET", "k", 1)),
                        (COSTLY, ("FLUSHDB",)), (COSTLY, ("SCRIPT", "LOAD", "return 2"))):
        leader.call("SET", "{a}done", 0)
        with follower.client() as other:
            other.call("SELECT", 1)
            with stopped(leader):
                send_and_close(follower, [COSTLY] * 3 * DEPTH + [last])
                send_through(follower, other, [first])
            other.read()
            done = other.pipeline([("SELECT", 0), ("GET", "{a}done")])[1]
        expect(done is not None and int(done) < 2 * DEPTH, "%s waited for %s scripts before %s", first[0], done, last[0])
        expect_equal(follower.call(*PROBE), {"FLUSHDB": 0, "SCRIPT": 3 * DEPTH}.get(last[0], 3 * DEPTH + 1), "the scripts")


@cluster_test(3, flags=CALM)
def closed_connections_keep_their_order_across_databases_and_with_functions(cluster):
    leader, follower = cluster.leader(), cluster.followers()[0]
    library = "#!lua name=shop\nredis.register_function('seven', function() return 7 end)"
    for last, later, reply in ((("MOVE", "k", 1), ("DEL", "k"), 1),
                               (("FUNCTION", "LOAD", library), ("FCALL", "seven", 0), 7),
                               (("FLUSHDB",), ("COPY", "kept", "copy", "DB", 0), 1)):
        leader.call("SET", "k", 1)
        with follower.client() as other:
            other.pipeline([("SELECT", 1), ("SET", "kept", 1)])
            with stopped(leader):
                send_and_close(follower, [COSTLY] * DEPTH + [last])
                send_through(follower, other, [later])
            expect_equal(other.read(), reply, f"{later[0]} after {last[0]}")
        follower.call(*PROBE)
    expect_equal(leader.call("GET", "copy"), b"1", "the copy")


@cluster_test(3, flags=[*CALM, "--inflight-limit", "1mb"])
def closed_connections_do_not_escape_the_budget(cluster):
    follower, count = cluster.followers()[0], 2000
    clients = [follower.client() for _ in range(DEPTH)]
    before = int(follower.info()["forwarded_out"])
    with stopped(cluster.leader()):
        for client in clients:
            send(client, [("INCR", "n")] * count)
            client.socket.shutdown(socket.SHUT_WR)
        for _ in range(100):  # each is a loop iteration
            follower.call("PING")
        forwarded = int(follower.info()["forwarded_out"]) - before
    expect(forwarded < DEPTH * count / 4, "%d commands are in flight", forwarded)
    expect_equal(max(client.read() for client in clients for _ in range(count)), DEPTH * count, "the last reply")


def expect_none_comes_back(node, leader, tag, padding):
    """Each connection sends a script and a SET, and closes. Then another deletes the keys."""
    keys, done = [f"{tag}{n}" for n in range(2 * DEPTH)], tag + "done"
    clients = [node.client() for _ in keys]
    with node.client() as later:
        for client in *clients, later:  # opens the tunnels, and shows the leader what the script costs
            client.call("EVAL", SPIN, 1, done, COSTLY[-1])
        with stopped(leader):
            for client, key in zip(clients, keys):
                send(client, [("EVAL", SPIN, 1, done, COSTLY[-1], "x" * padding), ("SET", key, 1)])
                client.socket.shutdown(socket.SHUT_WR)
            for _ in range(5):  # each is a loop iteration
                node.call("PING")
            send(later, [("DEL", key) for key in reversed(keys)])
        expect_equal(sum(later.read() for _ in keys), len(keys), "the keys that DEL has found")
    for client in clients:
        client.close()


@cluster_test(3, flags=[*CALM, "--inflight-limit", "1mb"])
def closed_connections_keep_their_order_above_the_budget(cluster):
    for tag, padding in ("small", 3000), ("large", 12000):
        expect_none_comes_back(cluster.followers()[0], cluster.leader(), tag, padding)


@sharded_test((1, 1), flags=CALM)
def closed_connections_keep_their_order_in_another_shard(cluster):
    owner = cluster.shards[1]
    expect_none_comes_back(cluster.first.leader(), owner.leader(), "{%s}" % cluster.key_in(owner), 1)


def send_and_reset(node, commands):
    """The node finds the requests and the end of the input at once, and its first reply gets a reset."""
    with node.client() as gone:
        gone.call("PING")
        with stopped(node):
            send(gone, commands)
            gone.close()


def expect_closed_pipelines_run_first(node, prefixes):
    """Each pipeline alternates between two places, so most of it waits at the node when its first reply is refused."""
    with node.client() as later:
        for n in range(50):
            keys = [f"{prefixes[i % 2]}{n}:{i}" for i in range(8)]
            reads = [("GET", key) for key in keys] if n % 3 == 1 else []
            last = [("MULTI",), ("SET", keys[-1], 1), ("EXEC",)] if n % 3 == 2 else [("SET", keys[-1], 1)]
            send_and_reset(node, [*reads, *(("SET", key, 1) for key in keys[:-1]), *last])
            for _ in range(3):  # loop iterations for the requests, the end of the input, and what had waited
                later.call("PING")
            expect_equal(later.call("DEL", keys[-1]), 1, f"the last key of pipeline {n}")
            expect_equal([later.call("EXISTS", key) for key in keys[:-1]], [1] * 7, f"the other keys of pipeline {n}")


@sharded_test((1, 1), flags=CALM)
def a_closed_pipeline_across_shards_runs_whole_and_first(cluster):
    tags = ["{%s}" % cluster.key_in(shard) for shard in cluster.shards]
    expect_closed_pipelines_run_first(cluster.first.leader(), tags)


@cluster_test(3, regions=("eu", "us", "asia"), flags=CALM)
def a_closed_pipeline_across_regions_runs_whole_and_first(cluster):
    expect_closed_pipelines_run_first(cluster.nodes[0], ["eu:", "us:"])


@cluster_test(3, regions=("eu", "us", "asia"), flags=CALM)
def a_reset_during_a_large_reply_leaves_the_pipeline_in_order(cluster):
    node = cluster.nodes[0]
    node.call("SET", "eu:large", "x" * 300000)
    for n in range(10):
        pushes = [("RPUSH", f"eu:list{n}", i) for i in range(3)]
        send_and_reset(node, [("INCR", "eu:count"), ("DBSIZE",), ("GET", "eu:large"), *pushes])
        wait_for(lambda n=n: node.call("LLEN", f"eu:list{n}") == 3, what="the rest of the pipeline")
        expect_equal(node.call("LRANGE", f"eu:list{n}", 0, -1), [b"0", b"1", b"2"], "the list")


@sharded_test((1, 1), flags=CALM)
def closed_writes_to_one_key_do_not_wait_for_each_others_replies(cluster):
    node, owner = cluster.first.leader(), cluster.shards[1]
    key = cluster.key_in(owner)
    before = int(owner.leader().info()["master_repl_offset"])
    with stopped(owner.leader()):
        for _ in range(DEPTH):
            send_and_reset(node, [("INCR", key)])
            node.call("PING")
    expect_equal(node.call("INCR", key), DEPTH + 1, "a later write")
    entries = int(owner.leader().info()["master_repl_offset"]) - before
    expect(entries < DEPTH / 2, "%d writes took %d log entries", DEPTH, entries)


@sharded_test((1, 1), flags=CALM)
def closed_pipelines_on_one_key_cost_no_more_than_on_many(cluster):
    node, owner = cluster.first.leader(), cluster.shards[1]
    near, far = cluster.key_in(cluster.first), cluster.key_in(owner)

    def cpu_seconds(n_keys):
        before, keys = float(node.info()["used_cpu_user"]), [f"{{{near}}}{n_keys}:{i % n_keys}" for i in range(4000)]
        with contextlib.ExitStack() as stack:
            with stopped(owner.leader()):
                for gone in (stack.enter_context(node.client()) for _ in range(16)):
                    send(gone, [("SET", far, 1), *(("INCR", key) for key in keys)])
                    gone.socket.shutdown(socket.SHUT_WR)
                    node.call("PING")
            wait_for(lambda: node.call("GET", keys[-1]) == b"%d" % (64000 // n_keys), what="all writes")
        return float(node.info()["used_cpu_user"]) - before

    many, one = cpu_seconds(4000), cpu_seconds(1)
    expect(one < 10 * many, "%.2f s of CPU time for one key, %.2f s for many", one, many)


@cluster_test(3, flags=[*CALM, "--maxclients", "20"])
def clients_that_have_gone_leave_their_places_to_others(cluster):
    leader, follower = cluster.leader(), cluster.followers()[0]
    with stopped(leader):
        for _ in range(DEPTH):
            send_and_close(follower, [COSTLY])
    expect_equal(follower.call(*PROBE), DEPTH, "the scripts that have run")


@cluster_test(3, flags=[*CALM, "--inflight-limit", "1mb"])
def what_gone_clients_have_left_holds_up_only_their_own_user(cluster):
    leader, follower = cluster.leader(), cluster.followers()[0]
    add_users(leader)
    with login(follower, "modest") as modest:
        with stopped(leader):
            before = int(follower.info()["forwarded_out"])
            for _ in range(600):  # each counts with 2 kB
                with follower.client() as gone:
                    send(gone, [("PING",), ("INCR", "left")])
                    gone.read()
                    gone.socket.setsockopt(socket.SOL_SOCKET, socket.SO_LINGER, struct.pack("ii", 1, 0))
            taken = int(follower.info()["forwarded_out"]) - before
            expect(400 < taken < 550, "%d writes of gone clients were taken", taken)
            late = follower.client()
            send(late, [("INCR", "left")])
            send_through(follower, modest, [("SET", "k", "v")])
        with late:
            expect(modest.read() == "OK" and late.read() > taken, "the late write has passed those that were taken")


@cluster_test(3, flags=[*CALM, "--inflight-limit", "1mb"])
def many_large_writes_wait_and_get_no_error(cluster):
    value = b"x" * 200000
    for node in (cluster.leader(), cluster.followers()[0]):
        clients = [node.client() for _ in range(100)]
        with contextlib.ExitStack() as stack:
            for other in cluster.nodes:
                if other is not node:
                    stack.enter_context(stopped(other))
            for n, client in enumerate(clients):
                send(client, [("SET", n, value)])
        expect_equal({str(client.read()) for client in clients}, {"OK"}, f"the replies at {node}")
        for client in clients:
            client.close()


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
        wait_for(lambda: leader.call("GET", "{a}done") == b"%d" % (2 * DEPTH), what="all abandoned scripts to run")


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
    """The user is above its budget until half of the 1.2 MB that wait have been executed."""
    node, padding, count = cluster.leader(), "x" * 2000, 600
    with node.client() as greedy, node.client() as modest:
        greedy.socket.settimeout(None)
        send(greedy, [(*COSTLY, padding)] * count)
        greedy.read()
        positions = [modest.call("EVAL", SPIN, 1, "{a}done", 0, "x" * 20000) for _ in range(3)]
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
