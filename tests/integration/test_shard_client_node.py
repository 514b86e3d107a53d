"""What the node of a plain client counts and shows, wherever the commands run."""

from cluster import RespError, wait_for
from harness import expect, expect_equal, expect_error
from shards import sharded_test

SCRIPT = "return redis.call('strlen', KEYS[1])"


def counted(node):
    rows = {name[len("cmdstat_"):]: dict(pair.split("=") for pair in text.split(","))
            for name, text in node.info("commandstats").items()}
    return {name: (int(row["calls"]), int(row["failed_calls"])) for name, row in rows.items()
            if name in ("set", "get", "lpush", "incr", "eval", "strlen", "blpop", "xread")}


def check_commandstats(cluster, node, client, near, far):
    for each in cluster.nodes:
        each.once("CONFIG", "RESETSTAT")
    for _ in range(50):
        client.pipeline([("SET", far, 1), ("GET", far)])
    expect_error(client, "WRONGTYPE", "LPUSH", far, "x")
    client.once("EVAL", SCRIPT, 1, far)
    for keys in (far, far), (near, far):
        client.pipeline([("MULTI",), *(("INCR", key) for key in keys), ("EXEC",)])
    client.once("BLPOP", "{%s}none" % far, 0.01)
    for key in near, far:
        client.once("XREAD", "BLOCK", 1, "STREAMS", "{%s}none" % key, "$")
    wanted = dict(set=(50, 0), get=(50, 0), lpush=(1, 1), eval=(1, 0), strlen=(1, 0), incr=(4, 0), blpop=(1, 0),
                  xread=(2, 0))
    for each in cluster.nodes:
        expect_equal(counted(each), wanted if each is node else {}, "the calls at %r" % each)


def check_slowlog_and_monitor(cluster, node, client, near, far):
    client.pipeline([("CLIENT", "SETNAME", "me"), ("CONFIG", "SET", "slowlog-log-slower-than", 0)])
    for command in [b"set", far.encode(), b"v"], [b"get", far.encode()]:
        client.once(*command)
        entry = client.once("SLOWLOG", "GET", 1)[0]
        expect_equal((entry[3], entry[5]), (command, b"me"), "the newest slow command")
    with node.client() as monitor:
        monitor.once("MONITOR")
        client.once("EVAL", SCRIPT, 1, far)
        line = [monitor.read(), monitor.read()][1]
        expect(line.endswith('lua] "strlen" "%s"' % far), "MONITOR shows %r", line)


def check_tracking_table(cluster, node, client, near, far):
    def tracked():
        return [int(each.info()["tracking_total_keys"]) for each in sorted(cluster.nodes, key=lambda n: n is not node)][:2]

    client.hello(3)
    client.pipeline([("CLIENT", "TRACKING", "ON"), ("GET", far)])
    node.once("SET", far, 1)
    expect_equal([list(client.read()), tracked()], [[b"invalidate", [far.encode()]], [0, 0]], "after a write")
    for key in far, near:
        client.once("GET", key)
    expect_equal(tracked(), [2, 0], "tracked keys")
    node.once("CONFIG", "SET", "tracking-table-max-keys", 1)
    expect_equal(list(client.read()), [b"invalidate", [far.encode()]], "the evicted key")


def check_blocked(cluster, node, client, near, far):
    """A client is not blocked before its shard has seen the command."""
    others = [each for each in cluster.nodes if each.cluster is not node.cluster]
    client.once("DEL", far)
    for each in others:
        each.pause()
    client.send("BLPOP", far, 0)
    wait_for(lambda: b"cmd=blpop" in node.once("CLIENT", "LIST"), what="the command to arrive")
    blocked = int(node.info("clients")["blocked_clients"])
    for each in others:
        each.resume()
    expect_equal(blocked, 0, "blocked clients")
    wait_for(lambda: int(node.info("clients")["blocked_clients"]) == 1, what="the client to block")
    node.call("RPUSH", far, "x")
    expect_equal(client.read(), [far.encode(), b"x"], "BLPOP")


def check_memory(cluster, node, client, near, far):
    client.once("SET", near, "x" * 20000)
    client.once("CONFIG", "SET", "maxmemory", 10000)
    replies = client.pipeline([("MULTI",), ("SET", far, 1), ("APPEND", near, 1), ("SET", far, "x" * 20000), ("EXEC",)])
    client.once("CONFIG", "SET", "maxmemory", 0)
    expect_equal([reply.code if isinstance(reply, RespError) else reply for reply in replies],
                 ["OK", "QUEUED", "OOM", "OOM", "EXECABORT"], "the replies")


def check_restart(cluster, near, far):
    """Without a quorum the node applies nothing, so it takes the requests before it knows which slots have moved."""
    node, other = cluster.first.nodes
    cluster.first.kill_all()
    node.start()
    wait_for(node.status, what="the node to start")
    commands = [("SET", far, 1), ("SET", near, 2), ("INCR", far), ("MGET", near, far), ("SELECT", 1), ("GET", far)]
    with node.client() as client, node.client() as watcher:
        watcher.send("WATCH", far)
        for command in commands:
            client.send(*command)
        other.start()
        expect_equal([client.read() for _ in commands], ["OK", "OK", 2, [b"2", b"2"], "OK", None], "the replies")
        expect_equal(watcher.read(), "OK", "WATCH")


@sharded_test((2, 1), flags=("--repeat-writes", "yes"))
def the_node_of_a_client_answers_for_all_shards(cluster):
    first, second = (cluster.key_in(shard) for shard in cluster.shards)
    for node, near, far in (cluster.first.leader(), first, second), (cluster.shards[1].leader(), second, first):
        node.call("MSET", near, 0, far, 0)
        for check in check_commandstats, check_slowlog_and_monitor, check_tracking_table, check_memory:
            with node.client() as client:
                check(cluster, node, client, near, far)
    with node.client() as client:
        check_blocked(cluster, node, client, near, far)
    check_restart(cluster, first, second)
