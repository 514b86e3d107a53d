"""What operators of Redis look into a server with: SLOWLOG, LATENCY, INFO commandstats, HOTKEYS and CLIENT PAUSE."""

import re
import shutil

from cluster import Client, Cluster, RespError, wait_for
from harness import Skip, expect, expect_equal, expect_error, settled, test, undisturbed, undisturbed_test
from test_import import Redis

ADMINISTRATION = """client pause|client pause x|client pause -1|client pause 1 foo|client pause 0|client pause 1 write x
client unpause x|client kill type foo|client kill id 0|client kill id x|client kill id|client kill id 9999
client kill 1.2.3.4:5|client kill type normal skipme foo|client kill user nobody|client kill type pubsub
client kill type master|client kill skipme no id 9999|client kill foo bar
client kill addr 1.2.3.4:5 laddr 1.1.1.1:1 id 4|client list type foo|client list type pubsub|client list id
client list id x|client list id 7777|client list foo|client list type|client list type normal x|client reply foo
client reply on|client no-evict foo|client no-evict on|client getredir|latency history foo|latency reset foo
latency graph command|latency histogram foo|latency latest|latency history|latency latest x|slowlog foo
slowlog get 1 2|slowlog get -2|slowlog get x|slowlog get 0|slowlog len|slowlog len x|slowlog reset|slowlog get"""

CALLS = """set a 1|get a|get b|get|set a|incr a|lpush a 1|hset h a 1|object encoding a|config get port|config set foo
config set foo bar|nosuch|client list|multi|get a|set a 2|ping|exec|multi|get|exec|eval return(1) 0|eval x 0|auth a
auth a b|hello 3|hello 9|hello 2|blpop nolist 0.01|sort h|sort nolist|sort nolist store x|publish a b|subscribe|ping
ping a b|select 1|select 99|select 0|mget a b|setex a 0 b|getrange a 0 1"""


def commands(text):
    return [line.split() for line in re.split(r"[|\n]", text)]


def calls_of(client):
    """The lines of INFO commandstats, without times."""
    text = client.call("INFO", "commandstats").decode()
    return sorted(re.sub(r"usec=\d+,usec_per_call=[\d.]+,", "", line) for line in text.split("\r\n") if ":" in line)


def errors_of(client):
    return sorted(client.call("INFO", "errorstats").decode().split("\r\n"))


def answers(client, text):
    client.call("CONFIG", "RESETSTAT")
    replies = []
    for command in commands(text):
        client.send(*command)
        replies.append(str(client.read()))
    return replies


@test
def figures_are_those_of_redis():
    """The same commands, right and wrong ones, give the same replies and the same counts as at a redis-server."""
    if shutil.which("redis-server") is None:
        raise Skip("there is no redis-server")
    with Cluster(1) as cluster, Redis(cluster) as redis, cluster.nodes[0].client() as ours, redis.client() as theirs:
        for command, one, other in zip(commands(ADMINISTRATION), answers(ours, ADMINISTRATION),
                                       answers(theirs, ADMINISTRATION)):
            expect_equal(one, other, " ".join(command))
        answers(ours, CALLS)
        answers(theirs, CALLS)
        expect_equal(calls_of(ours), calls_of(theirs), "INFO commandstats")
        expect_equal(errors_of(ours), errors_of(theirs), "INFO errorstats")


@test
def a_follower_counts_the_commands_of_its_clients():
    """As a redis-server does, also those in transactions and scripts. The leader, which executes them, does not."""
    if shutil.which("redis-server") is None:
        raise Skip("there is no redis-server")
    calls = """set a 1|incr a|lpush a 1|set a|get a|sort nolist store x|rpush l a|blpop l 0|publish a b|eval x 0
multi|set a x|incr a|xgroup create s g 0 mkstream|exec|xgroup destroy s g
eval redis.call('set','a','x')redis.pcall('incr','a')redis.call('xgroup','create','s','h','0') 0"""
    with Cluster(3) as cluster, Redis(cluster) as redis, redis.client() as theirs:
        def attempt():
            leader, follower = cluster.wait_leader(everywhere=True), cluster.followers()[0]
            theirs.call("FLUSHALL")
            follower.once("FLUSHALL")
            leader.call("CONFIG", "RESETSTAT")
            with follower.client() as ours, follower.client() as monitor:
                answers(ours, calls)
                answers(theirs, calls)
                expect_equal(sorted(set(calls_of(ours)) ^ set(calls_of(theirs))), [], "differences in INFO commandstats")
                ours.pipeline([["EVAL", "return redis.call('INCR', 'n')", 0], ["DECR", "n"]] * 300)
                for name, n in ("eval", 302), ("decr", 300):  # most are not timed, so the leader does not report them
                    expect_equal(node_calls(ours, name).split(",")[0], "calls=%d" % n, name)
                expect(b"latency_percentiles_usec_set:" in ours.call("INFO", "latencystats"), "SET has no time")
                expect(b"cmdstat_set:" not in leader.call("INFO", "commandstats"), "the leader counts SET, too")
                monitor.call("MONITOR")
                ours.once("EVAL", "redis.call('SELECT', 2) redis.call('SET', 'a', 'b')", 0)
                lines = [monitor.read() for _ in range(3)]
                expect(lines[2].endswith(' [2 lua] "SET" "a" "b"'), "MONITOR shows %r", lines)
        undisturbed(cluster, attempt)


@undisturbed_test(3, flags=["--election-timeout-ms", "4000", "--heartbeat-ms", "200"])
def info_of_a_follower_shows_the_writes_of_its_client(cluster):
    with cluster.followers()[0].client() as client:
        client.once("FLUSHALL")
        for n in range(1, 21):
            client.once("SET", n, n)
            expect(b"db0:keys=%d," % n in client.call("INFO", "keyspace"), "INFO lacks key %d", n)


@test
def slow_commands_are_in_the_log_of_the_node_that_executes_them():
    """With the address of their client, or of the node that has sent them, which logs them too. Passwords are not shown."""
    with Cluster(3) as cluster:
        def attempt():
            leader, follower = cluster.wait_leader(everywhere=True), cluster.followers()[0]
            for node in leader, follower:
                node.call("CONFIG", "SET", "slowlog-log-slower-than", "0")
                node.call("SLOWLOG", "RESET")
            with follower.client() as client:
                client.call("CLIENT", "SETNAME", "far")
                client.once("SET", "a", "x" * 200)
                client.pipeline([["MULTI"], ["RPUSH", "l", "a", "b"], ["EXEC"]])
                found = {entry[3][0].lower(): entry for entry in client.call("SLOWLOG", "GET", "-1")}
            expect_equal(found[b"set"][5], b"far", "the name of the follower's client")
            expect_equal(found[b"rpush"][3][1:], [b"l", b"a", b"b"], "the arguments of a command in a transaction")
            with leader.client() as client:
                client.call("CLIENT", "SETNAME", "me")
                client.once("MSET", *range(80))
                client.send("AUTH", "somebody", "secret")
                client.read()
                entries = client.once("SLOWLOG", "GET", "-1")
            found = {entry[3][0].lower(): entry for entry in entries}
            expect_equal(found[b"set"][3][2], b"x" * 128 + b"... (72 more bytes)", "a long argument")
            expect_equal(found[b"set"][4], b"127.0.0.1:%d" % follower.port, "the node that has sent SET")
            expect_equal(found[b"mset"][3][31], b"... (50 more arguments)", "the last of many arguments")
            expect_equal(found[b"mset"][5], b"me", "the name of the client")
            expect_equal(found[b"auth"][3][1:], [b"(redacted)"] * 2, "the arguments of AUTH")
            calls = [node.info("commandstats").get("cmdstat_mset", "") for node in cluster.nodes]
            expect(sum(text.startswith("calls=1,") for text in calls) == 1, "MSET is counted as %r", calls)
        undisturbed(cluster, attempt)


@test
def refused_guards_are_measured():
    """IDMP and CHECK without a command that the store knows, while each command is noted."""
    with Cluster(1) as cluster, cluster.nodes[0].client() as client:
        client.call("CONFIG", "SET", "slowlog-log-slower-than", "0")
        client.call("HOTKEYS", "START", "METRICS", "1", "CPU")
        for words in (("IDMP", "p", "1"), ("IDMP", "p", "1", "nosuch"), ("IDMP", "p", "1", "CONFIG", "GET", "a"),
                      ("CHECK", "NX", "a")):
            expect_error(client, "ERR", *words)
        expect_equal(client.call("IDMP", "p", "1", "SET", "a", "1"), "OK", "IDMP")
        noted = [b" ".join(entry[3]) for entry in client.call("SLOWLOG", "GET", 10)]
        expect(b"IDMP p 1 SET a 1" in noted or b"idmp p 1 SET a 1" in noted, "SLOWLOG has %r", noted)


@test
def latency_tells_of_slow_events():
    """DEBUG SLEEP stops the event loop: as a slow command and as a long turn."""
    with Cluster(1, flags=["--enable-debug-command", "yes"]) as cluster, cluster.nodes[0].client() as client:
        expect(b"CONFIG SET" in client.call("LATENCY", "DOCTOR"), "DOCTOR does not say how to begin")
        client.call("CONFIG", "SET", "latency-monitor-threshold", "100")
        client.call("DEBUG", "SLEEP", "0.15")
        latest = {event: (last, most) for event, _, last, most in client.call("LATENCY", "LATEST")}
        expect(latest[b"command"][0] >= 150 and latest[b"turn"][1] >= 150, "LATENCY LATEST says %r", latest)
        expect(client.call("LATENCY", "HISTORY", "command")[0][1] >= 150, "HISTORY begins with something else")
        expect(client.call("LATENCY", "GRAPH", "command").startswith(b"command - high "), "GRAPH shows something else")
        expect(b"SLOWLOG GET" in client.call("LATENCY", "DOCTOR"), "DOCTOR gives no advice")
        expect(client.call("LATENCY", "RESET") >= 2, "fewer than two events were there")


def node_calls(client, name):
    """What INFO commandstats says of a command."""
    rows = dict(line.split(":", 1) for line in client.call("INFO", "commandstats").decode().split("\r\n") if ":" in line)
    return rows.get("cmdstat_" + name, "nothing")


@test
def hot_keys_are_found():
    with Cluster(1) as cluster, cluster.nodes[0].client() as client:
        expect_equal(client.call("HOTKEYS", "GET"), None, "HOTKEYS GET before START")
        client.call("HOTKEYS", "START", "METRICS", "2", "CPU", "NET", "COUNT", "2")
        client.pipeline([("SET", "big", "x" * 5000)] * 10 + [("GET", "hot")] * 1000 + [("MGET", "a", "b")] * 10)
        client.call("HOTKEYS", "STOP")
        reply, = client.call("HOTKEYS", "GET")
        found = dict(zip(reply[::2], reply[1::2]))
        expect_equal(found[b"tracking-active"], 0, "tracking-active after STOP")
        expect_equal(found[b"by-net-bytes"][::2], [b"big", b"hot"], "the keys with most bytes")
        expect(b"hot" in found[b"by-cpu-time-us"], "the hot key is not in %r", found)
        client.call("HOTKEYS", "RESET")
        client.call("CONFIG", "RESETSTAT")
        client.call("HOTKEYS", "START", "METRICS", "1", "NET")
        client.pipeline([("MULTI",), ("IDMP", "p", "1"), ("SET", "a", "x"), ("SET", "behind", "x" * 5000), ("EXEC",)])
        client.call("IDMP", "p", "2", "SET", "b", "x")
        client.call("HOTKEYS", "STOP")
        reply, = client.call("HOTKEYS", "GET")
        found = dict(zip(reply[::2], reply[1::2]))
        expect_equal(found[b"by-net-bytes"][0], b"behind", "the key with most bytes, in a transaction behind IDMP")
        expect(node_calls(client, "set").startswith("calls=3,"), "SET is counted as %s", node_calls(client, "set"))
        client.call("CHECK", "XX", "a", "GET", "a")
        client.call("IDMP", "p", "3", "EVAL", "return 1", "0")
        for name in "get", "eval":
            expect(node_calls(client, name).startswith("calls=1,"), "%s is counted as %s", name, node_calls(client, name))
        client.call("HOTKEYS", "RESET")
        expect_equal(client.call("HOTKEYS", "GET"), None, "HOTKEYS GET after RESET")


@test
def paused_clients_wait():
    """CLIENT PAUSE holds back what clients of this node send, in order, until UNPAUSE or the end of the time."""
    with Cluster(1) as cluster, cluster.nodes[0].client() as operator, cluster.nodes[0].client() as client:
        settled(lambda _: client.once("SET", "k", "1"))
        operator.call("CLIENT", "PAUSE", "100000", "WRITE")
        expect_equal(client.call("GET", "k"), b"1", "a read during a pause of writes")
        expect_equal(client.call("EVAL_RO", "return redis.call('GET', 'k')", "1", "k"), b"1", "a script that reads")
        library = ("#!lua name=l\n"
                   "redis.register_function{function_name='r', callback=function() return 7 end, flags={'no-writes'}}")
        reading = "#!lua flags=no-writes\nreturn 7"
        for call in (["EVAL", reading, 0], ["EVALSHA", client.call("SCRIPT", "LOAD", reading), 0]):
            expect_equal(client.call(*call), 7, "%s with no-writes" % call[0])
        expect_equal(client.pipeline([["MULTI"], ["EVAL", reading, 0], ["EXEC"]])[2], [7], "the same in a transaction")
        for call, reply in ((["FUNCTION", "LOAD", library], b"l"), (["EVAL", "return 7", 0], 7), (["PFCOUNT", "none"], 0)):
            client.send(*call)
            wait_for(lambda: b"flags=b" in operator.call("CLIENT", "LIST"), what="%s to wait" % call[0])
            operator.call("CLIENT", "UNPAUSE")
            expect_equal(client.read(), reply, "%s after the pause" % call[0])
            operator.call("CLIENT", "PAUSE", "100000", "WRITE")
        expect_equal(client.call("FCALL", "r", 0), 7, "a function with no-writes")
        client.socket.sendall(b"SET k 2\r\nGET k\r\nINCR k\r\n")
        wait_for(lambda: b"flags=b" in operator.call("CLIENT", "LIST"), what="SET to wait")
        expect_equal(operator.call("GET", "k"), b"1", "the value that a paused client wants to change")
        operator.call("CLIENT", "UNPAUSE")
        expect_equal([client.read() for _ in range(3)], ["OK", b"2", 3], "the replies after the pause")
        operator.call("CLIENT", "PAUSE", "300")
        with Client(cluster.nodes[0].port) as newcomer:
            expect_equal(newcomer.call("INCR", "k"), 4, "the reply after the time is over")
        operator.call("CLIENT", "PAUSE", "100000", "WRITE")
        client.send("SET", "k", "5")
        number = len(operator.call("CLIENT", "LIST").splitlines())
        client.close()
        wait_for(lambda: len(operator.call("CLIENT", "LIST").splitlines()) == number - 1, what="a paused client to go")
        operator.call("CLIENT", "UNPAUSE")
        operator.call("CONFIG", "SET", "requirepass", "pw")
        operator.call("CLIENT", "PAUSE", "100000")
        with Client(cluster.nodes[0].port) as newcomer:
            newcomer.call("AUTH", "pw")
            expect_equal(newcomer.call("CLIENT", "UNPAUSE"), "OK", "UNPAUSE of a new client with a password")
        try:
            operator.call("CLIENT", "PAUSE", "1", "SOME")
            expect(False, "an unknown mode was accepted")
        except RespError:
            pass
