"""`lockstep import` from replication streams, Redis Clusters, Sentinels, append-only files and ACL files."""

import contextlib
import os
import shutil
import signal
import time

from cluster import HOST, Client, Cluster, Process, RespError, free_ports, release_ports, wait_for
from harness import expect, expect_equal, test
from test_backup import addr, run
from test_cli import lockstep
from test_import import LIBRARY, Redis, content, expect_same, follow, from_server

LONG_TIMEOUT = ("--timeout-ms", 60000)


def finish(job, code=0):
    job.signal(signal.SIGINT)
    expect_equal(job.wait(), code, "exit status; it printed:\n%s" % job.log_text())


def wait_replayed(client, node):
    """Until the cluster has all that the client has written so far."""
    client.call("SELECT", 0)
    mark = b"%d" % client.call("INCR", "mark")
    wait_for(lambda: node.call("GET", "mark") == mark, what="the replay")


def count(client, section, field):
    return int(client.call("INFO", section).split(field.encode())[1].split(b",")[0].split()[0])


@test
def import_replays_the_replication_stream():
    """Changes arrive while it follows, once each, also after a lost connection. No key is read again for that."""
    for diskless in ("yes", "no"):
        with Cluster(1) as cluster, Redis(cluster, "--repl-diskless-sync", diskless) as redis, redis.client() as client:
            node = cluster.nodes[0]
            client.pipeline([("XADD", "jobs", "%d-0" % i, "pay", i) for i in (1, 2, 3)] +
                            [("XGROUP", "CREATE", "jobs", "workers", 0), ("SELECT", 1), ("SET", "swapped", "v"),
                             ("SELECT", 4), ("SET", "flushed", "v"), ("SELECT", 0)])
            job = follow(cluster, redis, *LONG_TIMEOUT)
            client.pipeline([("CONFIG", "RESETSTAT"), ("XREADGROUP", "GROUP", "workers", "w", "STREAMS", "jobs", ">"),
                             ("XACK", "jobs", "workers", "1-0"),
                             ("XADD", "log", "MAXLEN", "~", 5, "LIMIT", 9, "*", "f", "v"),
                             ("FUNCTION", "LOAD", LIBRARY % ("lib", "f", 2)), ("SWAPDB", 1, 2), ("SELECT", 4), ("FLUSHDB",),
                             ("MULTI",), ("RPUSH", "list", "a"), ("SET", "timed", "v", "EX", 1000), ("EXEC",)])
            wait_replayed(client, node)
            client.pipeline([("SELECT", 4), ("CLIENT", "KILL", "TYPE", "replica"), ("RPUSH", "list", "b")])
            wait_replayed(client, node)
            expect_same(redis, node, (0, 1, 2, 4))
            expect_equal(node.call("FCALL", "f", 0), 2, "the function")
            expect_equal(count(client, "stats", "sync_partial_ok:"), 1, "partial resynchronizations")
            expect(b"cmdstat_dump" not in client.call("INFO", "commandstats"), "keys were read again")
            expect_equal(client.call("WAIT", 1, 1), 0, "replicas that WAIT counts")
            finish(job)
            expect("copied again" not in job.log_text(), "the replay was not exact: %s", job.log_text())


@test
def import_mends_what_the_replay_got_wrong():
    """Planted faults in both directions, and a FLUSHDB that must spare the cluster's own key. Meanwhile the server closes
    the idle connection."""
    with Cluster(1) as cluster, Redis(cluster) as redis:
        node = cluster.nodes[0]
        node.call("SET", "own", "key")
        with redis.client() as client:
            client.call("SET", "flushed", "v")
            job = follow(cluster, redis, "--replace")
            client.pipeline([("FLUSHDB",), ("MSET", "lost", 1, "changed", 1, "back", 1, "gone", 1), ("DEL", "back", "gone"),
                             ("SET", "timed", 1, "EX", 1000), ("XADD", "jobs", "1-0", "pay", 1)])
            wait_replayed(client, node)
            client.call("CONFIG", "SET", "timeout", 1)
        for planted in (("DEL", "lost"), ("INCR", "changed"), ("SET", "back", 1), ("PERSIST", "timed"),
                        ("XGROUP", "CREATE", "jobs", "strangers", 0)):
            node.call(*planted)

        def only_this_client():
            with redis.client() as witness:
                return count(witness, "clients", "connected_clients:") == 1 and witness.call("CONFIG", "SET", "timeout", 0)

        wait_for(only_this_client, interval=0.2)
        finish(job)
        expect("6 keys are copied again" in job.log_text(), "it says so: %s", job.log_text())
        expect_equal(node.call("DEL", "own"), 1, "the cluster's own key")
        expect_same(redis, node, [0])


@test
def import_compares_large_values_piece_by_piece():
    """One byte differs in a string that is too large for DUMP."""
    with Cluster(1) as cluster, Redis(cluster, "--rdbcompression", "no") as redis, redis.client() as client:
        node = cluster.nodes[0]
        client.call("SETRANGE", "large", 33 << 20, "x")
        job = follow(cluster, redis)
        node.call("SETRANGE", "large", 20 << 20, "y")
        finish(job)
        expect_equal(node.call("GETRANGE", "large", 20 << 20, 20 << 20), b"\0", "the byte")


@test
def import_takes_a_whole_redis_cluster():
    """From one address. FLUSHALL at one primary spares the keys of the other. A migrating slot makes it incomplete."""
    buses = free_ports(2)
    with Cluster(1) as cluster, contextlib.ExitStack() as stack:
        servers = [stack.enter_context(Redis(cluster, "--cluster-enabled", "yes", "--cluster-port", bus,
                                             "--cluster-node-timeout", 600000)) for bus in buses]
        low, high = (stack.enter_context(server.client()) for server in servers)
        low.call("CLUSTER", "ADDSLOTSRANGE", 0, 8191)
        high.call("CLUSTER", "ADDSLOTSRANGE", 8192, 16383)
        low.call("CLUSTER", "MEET", HOST, servers[1].port, buses[1])
        wait_for(lambda: all(b"cluster_state:ok" in client.call("CLUSTER", "INFO") for client in (low, high)))
        low.call("SET", "{b}flushed", 1)  # {b} is slot 3300, and {a} is 15495
        high.call("SET", "{a}kept", 1)
        job = follow(cluster, servers[0])
        low.pipeline([("FLUSHALL",), ("SET", "{b}new", 2)])
        high.call("INCR", "{a}kept")
        finish(job)
        with cluster.nodes[0].client() as client:
            expect_equal(content(client, 0), content(high, 0) + content(low, 0), "the keys")
        expect("copied 1 keys" in from_server(cluster, servers[1], "--replace", "--part", code=0), "--part")
        printed = run("import", servers[0].save(), "--addr", addr(cluster), "--replace", code=3)
        expect("nodes.conf" in printed, "one primary's file is the whole: %s", printed)
        low.call("CLUSTER", "SETSLOT", 1, "MIGRATING", high.call("CLUSTER", "MYID"))
        expect("being migrated" in from_server(cluster, servers[0], "--replace", code=3), "no word of the migration")
    release_ports(buses)


@test
def import_asks_a_sentinel_for_the_primary():
    """The primary has a password, and the Sentinel has none."""
    port, nobody = free_ports(2)
    with Cluster(1) as cluster, Redis(cluster) as redis:
        with redis.client() as client:
            client.pipeline([("SET", "k", "v"), ("CONFIG", "SET", "requirepass", "secret")])
        config = write(cluster, "sentinel.conf", b"port %d\nbind %s\n" % (port, HOST.encode()))
        sentinel = Process([shutil.which("redis-server"), config, "--sentinel"], config + ".log")
        try:
            with wait_for(lambda: Client(port), what="the Sentinel") as client:
                client.pipeline([("SENTINEL", "MONITOR", "shop", HOST, redis.port, 2),
                                 ("SENTINEL", "MONITOR", "other", HOST, nobody, 2)])
            for more, code, words in (([], 1, "Give --from-primary"), (["--from-primary", "shop"], 0, "1 keys are equal")):
                done = lockstep("import", "--from", "%s:%d" % (HOST, port), "--addr", addr(cluster), *more,
                                env={"REDISCLI_AUTH": "secret"})
                expect(done.returncode == code and words in done.stdout + done.stderr, "%s%s", done.stdout, done.stderr)
        finally:
            sentinel.kill()
        expect_equal(cluster.nodes[0].call("GET", "k"), b"v", "the key")
    release_ports([port, nobody])


def write(cluster, name, data):
    path = os.path.join(cluster.dir, name)
    with open(path, "wb") as file:
        file.write(data)
    return path


def commands(*lines):
    return b"".join(b"*%d\r\n" % len(line.split()) + b"".join(b"$%d\r\n%s\r\n" % (len(word), word.encode())
                                                              for word in line.split()) for line in lines)


@test
def import_replays_the_folder_of_an_append_only_file():
    """Its base in both formats, and the commands after it. A pending entry keeps the time of its delivery."""
    for preamble in ("yes", "no"):
        with Cluster(1) as cluster, Redis(cluster, "--aof-use-rdb-preamble", preamble, "--aof-timestamp-enabled", "yes",
                                          "--appendfsync", "no") as redis, redis.client() as client:
            node = cluster.nodes[0]
            client.pipeline([("RPUSH", "list", "a"), ("XADD", "jobs", "1-0", "pay", 1), ("SET", "timed", 1, "EX", 1000),
                             ("FUNCTION", "LOAD", LIBRARY % ("gone", "f", 1)), ("CONFIG", "SET", "appendonly", "yes")])
            wait_for(lambda: count(client, "persistence", "aof_rewrite_in_progress:") == 0, what="the base")
            client.pipeline([("RPUSH", "list", "b"), ("XGROUP", "CREATE", "jobs", "g", 0), ("FUNCTION", "DELETE", "gone"),
                             ("XREADGROUP", "GROUP", "g", "w", "STREAMS", "jobs", ">"),
                             ("FUNCTION", "LOAD", LIBRARY % ("new", "f", 2)), ("COPY", "timed", "copy", "DB", 3)])
            node.call("RPUSH", "list", "replaced")
            folder = os.path.join(redis.dir, "appendonlydir")
            run("import", folder, "--addr", addr(cluster), "--replace")
            expect_same(redis, node)
            expect_equal(node.call("FCALL", "f", 0), 2, "the function")
            expect(node.call("XPENDING", "jobs", "g", "-", "+", 1)[0][2] < 3600000, "the entry is idle for too long")
            os.remove(os.path.join(folder, next(name for name in os.listdir(folder) if ".incr." in name)))
            expect("No such file" in run("import", folder, "--addr", addr(cluster), "--replace", code=1), "no error")


@test
def import_replays_an_append_only_file_whole_or_not_at_all():
    """As Redis 6 writes it. Deadlines that have passed don't count before the end."""
    later = int(time.time() + 10000) * 1000
    head = b"REDIS0009\xfa\x0caof-preamble\x011\xfc" + (5000).to_bytes(8, "little") + b"\x00\x07session\x011\xff" + bytes(8)
    tail = commands("INCR session", "PEXPIREAT session %d" % later, "SET old 1 PXAT 5000", "INCR old", "SETEX short 10000 v",
                    "HSETEX h PXAT 5000 FIELDS 2 a 1 b 2", "HPEXPIREAT h %d FIELDS 1 a" % later)
    with Cluster(1) as cluster:
        node = cluster.nodes[0]
        for data, words in ((tail[:-1], "command is cut off"), (tail + commands("MULTI", "DEL h"), "transaction is cut off"),
                            (tail + b"\0" + tail, "damaged"), (tail + commands("TS.ADD k 1 1"), "TS.ADD"),
                            (tail + commands("RPUSH session x"), "WRONGTYPE")):
            printed = run("import", write(cluster, "appendonly.aof", head + data), "--addr", addr(cluster), code=1)
            expect(words in printed, "no word of %s: %s", words, printed)
        expect_equal(node.call("DBSIZE"), 0, "keys")
        run("import", write(cluster, "appendonly.aof", head + tail), "--addr", addr(cluster))
        with node.client() as client:
            expect_equal(client.pipeline([("MGET", "session", "old", "short"), ("PEXPIRETIME", "session"),
                                          ("HPEXPIRETIME", "h", "FIELDS", 2, "a", "b")]),
                         [[b"2", None, b"v"], later, [later, -2]], "the keys")
        part = write(cluster, "appendonly.aof.2.incr.aof", tail)
        expect("one of several" in run("import", part, "--addr", addr(cluster), "--replace", code=3), "a part is the whole")


@test
def import_replays_the_stream_commands_of_redis_8():
    """Redis logs XADD IDMP with the ID that it has chosen, and a retry with "*"."""
    first = b"%d-0" % (time.time() * 1000)
    data = commands("XADD s 1-0 a 1", "XADD s 2-0 b 2", "XADD s 3-0 c 3", "XCFGSET s IDMP-DURATION 86400",
                    "XADD s IDMPAUTO p KEEPREF %s d 4" % first.decode(), "XADD s IDMPAUTO p * d 4", "XGROUP CREATE s g 0",
                    "XCLAIM s g c 0 1-0 2-0 3-0 FORCE LASTID 3-0", "XNACK s g FAIL IDS 1 3-0", "XACKDEL s g ACKED IDS 1 1-0",
                    "XDELEX s DELREF IDS 1 2-0")
    with Cluster(1) as cluster:
        node = cluster.nodes[0]
        run("import", write(cluster, "appendonly.aof", data), "--addr", addr(cluster))
        expect_equal(node.call("XADD", "s", "IDMPAUTO", "p", "*", "d", 4), first, "the ID of a retry")
        expect_equal([entry[0] for entry in node.call("XRANGE", "s", "-", "+")], [b"3-0", first], "the entries")
        expect_equal(node.call("XPENDING", "s", "g", "-", "+", 9), [[b"3-0", b"", -1, 2]], "the pending entries")


def may(node, user, password, *command):
    with node.client() as client:
        try:
            client.call("AUTH", user, password)
            client.call(*command)
        except RespError:
            return False
    return True


@test
def import_copies_users():
    """From an ACL file and from a server. Rules about unknown commands are dropped, also in selectors."""
    shop = (b"# comment\r\nuser shop on >s ~shop:* alldbs +@all -replicaof -graph.query -@graph -del "
            b"(+graph.list ~log:* +get +module|list)\r\n")
    with Cluster(1) as cluster, Redis(cluster) as redis, redis.client() as client:
        node = cluster.nodes[0]
        for data, words in ((b"user bad on nonsense\n", "nonsense"), (b"requirepass x\n", "line 3"),
                            (b"user shop\n", "twice"), (b"user bad db=one\n", "db=one")):
            expect(words in run("import", write(cluster, "users.acl", shop + data), "--addr", addr(cluster), code=1), words)
        expect_equal(node.call("ACL", "USERS"), [b"default"], "users")
        path = write(cluster, "users.acl", shop + b"user some on >s DB=2,1 +@all (db=3 alldbs +get) (resetdbs)\n")
        printed = run("import", path, "--addr", addr(cluster))
        expect("rules: -graph.query -@graph +graph.list" in printed, printed)
        expect_equal(node.call("ACL", "LIST")[-1].split(b" ", 4)[4],
                     b"resetchannels db=1,2 +@all (resetchannels -@all +get) (resetchannels resetdbs -@all)", "databases")
        tried = ("SET shop:1 1", "DEL shop:1", "GET log:1", "GET k")
        expect_equal([may(node, "shop", "s", *command.split()) for command in tried],
                     [True, False, True, False], "permissions")
        expect("--replace" in run("import", path, "--addr", addr(cluster), code=1), "a user is replaced")

        client.call("ACL", "SETUSER", "reader", "on", ">r", "~*", "+get", "+psync")
        expect("only with --users" in from_server(cluster, redis, "--replace", code=0), "no word of the users")
        node.call("ACL", "SETUSER", "default", "-flushall")
        expect("copied 1 users" in from_server(cluster, redis, "--replace", "--users", code=0), "users")
        expect(may(node, "reader", "r", "GET", "k"), "the user can't read")
        expect(not may(node, "default", "", "FLUSHALL"), "the server's open default user was copied")
