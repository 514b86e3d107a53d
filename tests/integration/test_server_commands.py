"""Commands about the node and its clients that came after Redis 7.0, and SAVE."""

import json

from cluster import Cluster, wait_for
from harness import cluster_test, expect, expect_equal, expect_error, test, undisturbed_test

MB = 1024 * 1024


def names(client, *filters):
    lines = client.call("CLIENT", "LIST", *filters).decode().splitlines()
    return "".join(dict(field.split("=", 1) for field in line.split())["name"] for line in lines)


@cluster_test(1)
def filters_choose_clients(cluster):
    """CLIENT LIST and CLIENT KILL with each filter, and with its negation."""
    node = cluster.leader()
    with node.client() as a, node.client() as b, node.client() as c:
        for client, name in zip((a, b, c), "abc"):
            client.call("CLIENT", "SETNAME", name)
        ids = [client.call("CLIENT", "ID") for client in (a, b, c)]
        a.call("ACL", "SETUSER", "u", "on", "nopass", "+@all", "&*")
        for command in ("AUTH u x", "SELECT 2", "CLIENT SETINFO LIB-NAME lib", "CLIENT SETINFO LIB-VER 1", "READONLY",
                        "CLIENT CAPA unknown redirect", "CLIENT NO-EVICT on"):
            b.call(*command.split())
        address = b.call("CLIENT", "INFO").split()[1].removeprefix(b"addr=")
        b.call("SUBSCRIBE", "news")
        for kind, value in (("ID", ids[1]), ("TYPE", "pubsub"), ("USER", "u"), ("ADDR", address), ("NAME", "b"), ("DB", 2),
                            ("LIB-NAME", "lib"), ("LIB-VER", 1), ("FLAGS", "eP"), ("CAPA", "r")):
            expect_equal(names(a, kind, value), "b", kind)
            expect_equal(names(a, "NOT-" + kind, value), "ac", "NOT-" + kind)
        for filters, chosen in ((["ID", ids[2], ids[0], ids[2]], "ca"), (["NOT-ID", ids[0], "ID", *ids, "DB", 0], "c"),
                                (["IP", "127.0.0.1"], "abc"), (["IP", "127.0.0"], ""), (["NOT-IP", "127.0.0.1"], ""),
                                (["LADDR", "127.0.0.1:%d" % node.port], "abc"), (["SKIPME", "yes"], "bc"),
                                (["FLAGS", "ex"], ""), (["MAXAGE", 100000], ""), (["IDLE", 100000], "")):
            expect_equal(names(a, *filters), chosen, filters)
        for line, error in (("ID x", "Invalid client ID"), ("FLAGS Z", "Unknown flags"), ("DB 16", "between 0 and 15"),
                            ("MAXAGE 0", "greater than 0"), ("NOT-IDLE 1", "syntax"), ("NAME", "syntax")):
            expect(error in expect_error(a, "ERR", "CLIENT", "LIST", *line.split()), "%s: another error", line)
        wait_for(lambda: names(a, "IDLE", 1) == "bc", what="two clients to be idle")
        expect_equal(a.call("CLIENT", "KILL", "MAXAGE", 1, "ID", *ids, "NOT-TYPE", "pubsub"), 1, "clients killed")
        wait_for(lambda: names(a) == "ab", what="the client to go")


@undisturbed_test(3)
def commandlog_has_large_requests_and_replies(cluster):
    """The node that executes a command logs it, also if it pauses in the middle of the reply. So does the client's."""
    leader = cluster.leader()

    def logged(kind, node=leader):
        return [(entry[3][0].upper(), entry[2]) for entry in node.call("COMMANDLOG", "GET", -1, kind)]

    leader.call("SET", "small", "v")
    cluster.followers()[0].call("SET", "k", "v" * MB)
    expect_equal(logged("large-request"), [(b"SET", MB + 4)], "large requests")
    leader.call("GET", "k")
    expect_equal(logged("large-reply"), [(b"GET", MB + 12)], "large replies")
    leader.call("RPUSH", "l", *["element"] * 200000)
    cluster.followers()[0].call("LPOP", "l", 200000)
    expect_equal(logged("large-reply")[0], (b"LPOP", 9 + 13 * 200000), "the reply to a client of a follower")
    other = cluster.followers()[1]
    other.call("EVAL", "return ARGV[1]", 0, "v" * MB)
    expect_equal([[name for name, _ in logged(kind, other)] for kind in ("large-request", "large-reply")],
                 [[b"EVAL"]] * 2, "at the node of the client")
    expect_equal(leader.call("COMMANDLOG", "RESET", "large-reply"), "OK", "RESET")
    expect_equal([leader.call("COMMANDLOG", "LEN", kind) for kind in ("large-request", "large-reply")], [3, 0], "LEN")
    leader.call("CONFIG", "SET", "commandlog-request-larger-than", 0, "commandlog-large-request-max-len", 1,
                "commandlog-execution-slower-than", 0)
    with leader.client() as client:
        client.pipeline([["AUTH", "nobody", "secret"]])
        expect(b"secret" not in client.call("COMMANDLOG", "GET", 1, "large-request")[0][3], "a password is shown")
        expect(client.call("COMMANDLOG", "LEN", "slow") > 0, "the slow log is empty")
    expect_error(leader, "ERR", "COMMANDLOG", "LEN", "other")


@cluster_test(3)
def save_takes_a_snapshot(cluster):
    """On a follower too it has the client's writes. LASTSAVE moves on even if nothing has changed."""
    node = cluster.followers()[0]

    def newest():
        return max((snapshot[0] for snapshot in node.call("LOCKSTEP", "SNAPSHOT", "LIST")), default=0)

    with node.client() as client:
        for command, reply in (("SAVE", "OK"), ("BGSAVE", "Background saving started"),
                               ("BGREWRITEAOF", "Background append only file rewriting started")):
            before = cluster.leader().status()["commit"]
            client.call("SET", "k", command)
            expect_equal(client.call(command), reply, command)
            if command != "SAVE":
                wait_for(lambda: node.info()["rdb_bgsave_in_progress"] == "0", what="the end of the snapshot")
            expect(newest() > before, "%s has left no snapshot after entry %d", command, before)
        saved = client.call("LASTSAVE")
        wait_for(lambda: int(client.call("TIME")[0]) > saved, what="the next second")
        expect_equal(client.call("LASTSAVE"), saved, "LASTSAVE without a save")
        replies = client.pipeline([["MULTI"], ["BGSAVE", "SCHEDULE"], ["EXEC"]])
        expect_equal(replies[2], ["Background saving started"], "BGSAVE in a transaction")
        wait_for(lambda: client.call("LASTSAVE") > saved and node.info()["rdb_bgsave_in_progress"] == "0", what="LASTSAVE")
        info = node.info("persistence")
        expect_equal([info[name] for name in ("rdb_last_save_time", "rdb_last_bgsave_status", "aof_rewrite_in_progress")],
                     [str(client.call("LASTSAVE")), "ok", "0"], "INFO")


@undisturbed_test(3)
def waitaof_counts_disks(cluster):
    leader, (follower, other) = cluster.leader(), cluster.followers()
    with leader.client() as at_leader, follower.client() as at_follower:
        expect_equal(at_leader.pipeline([["SET", "k", 1], ["WAITAOF", 1, 2, 0]]), ["OK", [1, 2]], "at the leader")
        expect_equal(at_follower.pipeline([["SET", "k", 2], ["WAITAOF", 1, 1, 0]]), ["OK", [1, 1]], "at a follower")
        expect_error(at_leader, "ERR", "WAITAOF", 2, 0, 0)
        expect_error(at_leader, "ERR", "WAITAOF", 0, -1, 0)
        other.stop()
        at_leader.call("SET", "k", 3)
        expect_equal(at_leader.call("WAITAOF", 1, 2, 50)[1], 1, "replicas, with a node stopped")


@test
def shutdown_safe_keeps_a_majority():
    def ages(node):
        return [each.get("now", {}).get("age_ms") for each in json.loads(node.call("LOCKSTEP", "OVERVIEW"))["nodes"]]

    with Cluster(3) as cluster:
        leader, first = cluster.leader(), cluster.followers()[0]
        wait_for(lambda: leader.info("replication").get("connected_slaves") == "2", what="all links")
        first.stop()
        wait_for(lambda: leader.info("replication").get("connected_slaves", "0") != "2", what="the link to end")
        expect("no majority" in expect_error(leader, "ERR", "SHUTDOWN", "SAFE"), "another error")
        first.start()
        first.wait_up()
        cluster.wait_leader(everywhere=True)
        leader = cluster.leader()
        hung = cluster.followers()[0]
        wait_for(lambda: None not in ages(leader), what="all nodes to report")
        hung.pause()
        wait_for(lambda: None in ages(leader), what="the node to fall silent")
        expect("no majority" in expect_error(leader, "ERR", "SHUTDOWN", "SAFE"), "another error")
        hung.resume()
        wait_for(lambda: all(age is not None and age < 1000 for age in ages(leader)), what="all nodes to catch up")
        with leader.client() as client:
            client.send("SHUTDOWN", "SAFE", "FAILOVER")
            wait_for(lambda: not leader.alive(), what="the node to stop")
        expect_equal(cluster.wait_leader(other_than=leader).call("SET", "k", "v"), "OK", "a write at the others")


@cluster_test(1)
def the_version_is_the_same_everywhere(cluster):
    node = cluster.leader()
    sha = node.call("SCRIPT", "LOAD", "return server.REDIS_VERSION")
    expect_equal(node.call("SCRIPT", "SHOW", sha.upper()), b"return server.REDIS_VERSION", "SCRIPT SHOW")
    expect_error(node, "NOSCRIPT", "SCRIPT", "SHOW", "0" * 40)
    expect_equal([node.call("EVALSHA", sha, 0), node.call("HELLO")[3], node.info("server")["redis_version"].encode()],
                 [b"7.4.0"] * 3, "the version")
