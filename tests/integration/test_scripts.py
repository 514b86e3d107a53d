"""Scripts on a cluster: on every node, and while leaders change."""

import hashlib
import threading
import time

from cluster import PATIENCE, Cluster, RespError, note_retry, wait_for
from harness import cluster_test, expect, expect_equal, expect_error, expect_same_content, test, undisturbed_test

INCREMENT = """
local n = redis.call('INCR', KEYS[1])
redis.call('SET', 'seen:' .. ARGV[1], n)
return n
"""
SHA = hashlib.sha1(INCREMENT.encode()).hexdigest()


@cluster_test(3)
def scripts_run_on_every_node(cluster):
    """EVAL, EVALSHA and SCRIPT at the leader and at followers, and in transactions."""
    expect_equal(cluster.followers()[0].call("SCRIPT", "LOAD", INCREMENT), SHA.encode(), "SCRIPT LOAD")
    for count, node in enumerate(cluster.nodes, 1):
        expect_equal(node.call("SCRIPT", "EXISTS", SHA, "no"), [1, 0], "SCRIPT EXISTS")
        expect_equal(node.call("EVALSHA", SHA, 1, "n", node.id), count, "EVALSHA")
        expect_equal(node.call("GET", "seen:%d" % node.id), b"%d" % count, "a key that was not declared")
        with node.client() as client:
            replies = client.pipeline([["MULTI"], ["SET", "m", 1], ["EVAL", "return redis.call('INCR', 'm')", 0],
                                       ["GET", "m"], ["EXEC"]])
        expect_equal(replies[-1], ["OK", 2, b"2"], "a transaction with a script")
    expect_same_content(cluster)


@cluster_test(1)
def scripts_reach_the_node(cluster):
    """Commands that the node answers reply in a script as outside. MONITOR and commandstats show a script's calls."""
    node = cluster.leader()
    relay = "redis.setresp(tonumber(ARGV[1])) return redis.pcall(unpack(ARGV, 2))"
    with node.client() as subscriber, node.client() as monitor:
        subscriber.call("SUBSCRIBE", "news")
        for line in ("INFO cluster", "PUBSUB NUMSUB news other", "PUBSUB CHANNELS", "PUBSUB HELP", "PUBLISH news a",
                     "COMMAND COUNT", "COMMAND INFO get nosuch", "COMMAND DOCS", "COMMAND"):
            expect_equal(node.call("EVAL", relay, 0, 2, *line.split()), node.call(*line.split()), line)
        expect_equal(node.call("EVAL", relay, 0, 3, "INFO", "cluster"), node.call("INFO", "cluster"), "INFO in RESP3")
        expect_equal(node.call("EVAL", "redis.setresp(3) return redis.call('COMMAND', 'DOCS').map.get.map.group", 0),
                     b"string", "a map in RESP3")
        expect(node.call("EVAL", relay, 0, 2, "LASTSAVE") > 0, "LASTSAVE")
        for line, error in (("CLIENT ID", "not allowed"), ("PUBSUB NUMPAT x", "Wrong number"), ("PUBSUB NO", "unknown")):
            reply = node.call("EVAL", "return redis.pcall(unpack(ARGV)).err", 0, *line.split())
            expect(error.encode() in reply, "%s gives %r" % (line, reply))
        monitor.call("MONITOR")
        node.call("EVAL", "redis.call('SELECT', 2) redis.call('SET', 'a', 'b') redis.pcall('INCR', 'a')", 0)
        lines = [monitor.read()]
        while '"INCR" "a"' not in lines[-1]:
            lines.append(monitor.read())
        expect(any(line.endswith(' [2 lua] "SET" "a" "b"') for line in lines), "MONITOR shows %r" % lines)
    stats = next(line for line in node.call("INFO", "commandstats").split() if line.startswith(b"cmdstat_incr:"))
    expect(stats.startswith(b"cmdstat_incr:calls=1,") and b"failed_calls=1" in stats, "INCR counts as %r" % stats)


@test
def scripts_are_kept():
    """After a snapshot and a failover."""
    with Cluster(3) as cluster:
        cluster.followers()[0].call("SCRIPT", "LOAD", INCREMENT)
        cluster.followers()[0].call("LOCKSTEP", "SNAPSHOT", "TAKE")
        expect_same_content(cluster)
        cluster.leader().kill()
        cluster.wait_leader()
        for node in cluster.live():
            expect_equal(node.call("SCRIPT", "EXISTS", SHA), [1], "SCRIPT EXISTS after a failover")


class Counter(threading.Thread):
    """Runs the script again and again, each time with a new token, until told to stop."""

    def __init__(self, cluster, number):
        super().__init__(daemon=True)
        self.cluster, self.number = cluster, number
        self.acked, self.unknown = {}, set()
        self.ended = False

    def run(self):
        at = self.number
        for i in range(1 << 30):
            if self.ended:
                return
            token = "%d-%d" % (self.number, i)
            try:
                with self.cluster.nodes[at % 3].client(timeout=PATIENCE) as client:
                    reply = client.pipeline([["EVALSHA", SHA, 1, "n", token]])[0]
            except (OSError, EOFError):
                reply = None
            if isinstance(reply, int):
                self.acked[token] = reply
            elif reply is None or str(reply).startswith("UNKNOWN"):
                self.unknown.add(token)
                at += 1
            else:
                time.sleep(0.01)  # not executed: don't flood the nodes that are left


@test
def a_script_is_executed_once(options):
    """The leader is killed while scripts run: no acknowledged increment is lost, and none is applied twice."""
    with Cluster(3) as cluster:
        cluster.leader().call("SCRIPT", "LOAD", INCREMENT)
        threads = [Counter(cluster, number) for number in range(6)]
        for thread in threads:
            thread.start()
        for _ in range(options.rounds_or(3)):
            before = sum(len(thread.acked) for thread in threads)
            leader = cluster.leader()
            while sum(len(thread.acked) for thread in threads) < before + 300:
                time.sleep(0.01)
            leader.kill()
            cluster.wait_leader()
            leader.start()
            leader.wait_up()
        for thread in threads:
            thread.ended = True
        for thread in threads:
            thread.join()
        cluster.wait_converged()
        acked = {token: n for thread in threads for token, n in thread.acked.items()}
        unknown = set().union(*[thread.unknown for thread in threads])
        node = cluster.leader()
        expect_equal(len(set(acked.values())), len(acked), "different results of acknowledged scripts")
        with node.client() as client:
            seen = {token: client.call("GET", "seen:" + token) for token in list(acked) + sorted(unknown)}
        for token, n in acked.items():
            expect(seen[token] == b"%d" % n, "script %s replied %d, and has left %r", token, n, seen[token])
        applied = sum(value is not None for value in seen.values())
        expect_equal(int(node.call("GET", "n")), applied, "increments")
        expect_same_content(cluster)
        return "%d acknowledged, %d of unknown outcome" % (len(acked), len(unknown))


ENDLESS = "redis.call('SET', 'k', 'changed') while true do end"


def reads_beside_a_script(cluster):
    """How many reads the leader answers in the 2 s before a script reaches its limit, and its processor time meanwhile."""
    leader = cluster.leader()
    cpu_before = leader.process.cpu_seconds()
    with cluster.followers()[0].client(timeout=PATIENCE) as client, leader.client() as reader:
        client.send("EVAL", ENDLESS, 0)
        begun = time.monotonic()
        reads = 0
        while time.monotonic() < begun + 2:
            expect_equal(reader.call("GET", "k"), b"v", "a read beside the script")
            reads += 1
        cpu = leader.process.cpu_seconds() - cpu_before
        expect("longer than" in str(client.read()), "the script went on, or its client was told something else")
    return reads, cpu


@undisturbed_test(3, flags=["--election-timeout-ms", "300"])
def an_endless_script_holds_up_nobody_else(cluster):
    """While it runs, reads go on and the leader stays; after its time it ends, and has changed nothing. It comes from a
    client of another node, which waits for the answer."""
    reign = cluster.reign()
    reign[0].call("SET", "k", "v")
    reads, cpu = reads_beside_a_script(cluster)
    for _ in range(4):
        if reads <= 40:  # a busy machine gives the leader little time in 2 s
            note_retry("too few reads beside the script")
            reads, cpu = map(sum, zip((reads, cpu), reads_beside_a_script(cluster)))
    expect(reads > max(40, 20 * cpu), "only %d reads in %.1f s of processor time", reads, cpu)
    expect_equal(cluster.reign(), reign, "the leader and its term")
    expect_equal(reign[0].call("GET", "k"), b"v", "what the script has left")
    with reign[0].client() as client:
        expect_error(client, "ERR", "EVAL", "return x", 0)


def answer_of(client, *words):
    client.send(*words)
    return str(client.read())


@undisturbed_test(3)
def a_threshold_makes_writes_busy(cluster):
    """With busy-reply-threshold, on the leader and on a follower. Reads go on, and so do clients of a node without it."""
    leader, (follower, other) = cluster.leader(), cluster.followers()
    leader.call("FUNCTION", "LOAD", "REPLACE", "#!lua name=l\nredis.register_function('f', function() %s end)" % ENDLESS)
    other.call("SET", "k", "v")
    for node, call, kill, wrong in ((leader, ["EVAL", ENDLESS, 0], "SCRIPT", "FUNCTION"),
                                    (follower, ["FCALL", "f", 0], "FUNCTION", "SCRIPT")):
        node.call("CONFIG", "SET", "busy-reply-threshold", 10)
        with node.client() as running, node.client() as client:
            running.send(*call)
            wait_for(lambda client=client: "BUSY" in answer_of(client, "PING"), what="PING to be refused")
            expect_error(client, "BUSY", "SET", "k", "w")
            expect_error(client, "BUSY", wrong, "KILL")
            client.call("MULTI")
            expect_error(client, "EXECABORT", "EXEC")
            expect_equal([client.call("GET", "k"), other.call("PING")], [b"v", "PONG"], "a read, and PING at another node")
            if kill == "FUNCTION":
                stats = client.call("FUNCTION", "STATS")
                expect_equal([stats[1][1], stats[3][1][3]], [b"f", 1], "the function that runs, and the number of functions")
            expect_equal(client.call(kill, "KILL"), "OK", "KILL")
            expect_equal(client.call("PING"), "PONG", "PING after KILL")
            expect("killed" in str(running.read()), "the script was not killed")


@test
def scripts_run_in_the_group_of_their_keys():
    """Each group has all scripts and functions. Keys of another group are refused, declared or not."""
    library = "#!lua name=lib\nredis.register_function('double', function(keys) return 2 * redis.call('GET', keys[1]) end)"
    with Cluster(3, regions=("eu", "us", "asia")) as cluster:
        node = cluster.nodes[2]
        node.call("SET", "us:n", 1)
        node.call("SCRIPT", "LOAD", INCREMENT.replace("'seen:'", "KEYS[1]"))
        sha = hashlib.sha1(INCREMENT.replace("'seen:'", "KEYS[1]").encode()).hexdigest()
        node.call("FUNCTION", "LOAD", library)
        for count, key in enumerate(("us:n", "eu:n", "asia:n")):
            expect_equal(node.call("EVALSHA", sha, 1, key, "x"), 2 if count == 0 else 1, "a script of group " + key)
            expect_equal(node.call("FCALL", "double", 1, key), 4 if count == 0 else 2, "a function of group " + key)
        expect_equal(cluster.nodes[0].call("SCRIPT", "EXISTS", sha), [1], "SCRIPT EXISTS")
        with node.client() as client:
            expect_error(client, "CROSSSLOT", "EVAL", "return redis.call('GET', 'eu:n')", 1, "us:n")
            expect_error(client, "CROSSSLOT", "EVAL", "return 1", 2, "us:n", "eu:n")
            for key in ("eu:n", "us:n"):
                client.send("EVAL", "while true do end", 1, key)
                wait_for(lambda: node.once("SCRIPT", "KILL"), what="an end of the script of " + key)
                expect(isinstance(client.read(), RespError), "the script was not ended")
