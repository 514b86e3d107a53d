"""`lockstep import`: data comes from a redis-server."""

import contextlib
import itertools
import os
import random
import shutil
import signal
import socket
import subprocess
import sys
import tempfile
import threading

from cluster import HOST, Client, Cluster, Process, free_ports, release_ports, sanitizer, wait_for
from harness import expect, expect_equal, settled, test
from test_backup import LOCKSTEP, addr, made_json, run, run_json
from test_cli import lockstep

sys.path.append(os.path.join(os.path.dirname(os.path.abspath(__file__)), "..", "conformance"))
from dumps import READS, contents, streams  # noqa: E402


class Redis:
    """A redis-server with a directory of its own."""

    def __init__(self, cluster, *options, program="redis-server"):
        self.port, = free_ports(1)
        self.dir = tempfile.mkdtemp(prefix="redis-", dir=cluster.dir)  # an earlier server may have had the same port
        self.process = Process([shutil.which(program), "--port", self.port, "--bind", HOST, "--save", "", "--dir",
                                self.dir, "--repl-diskless-sync-delay", 0] + list(options), os.path.join(self.dir, "log"))
        wait_for(self.answers, what="redis-server to answer")

    def answers(self):
        try:
            with self.client() as client:
                return client.call("PING") == "PONG"
        except OSError:
            return False

    def client(self):
        return Client(self.port)

    def save(self):
        with self.client() as client:
            client.call("SAVE")
        return os.path.join(self.dir, "dump.rdb")

    def __enter__(self):
        return self

    def __exit__(self, *unused):
        self.process.kill()
        release_ports([self.port])


def fill(redis, n, seed=1):
    """`n` small keys in database 0, and keys of all types and sizes in database 3."""
    chance = random.Random(seed)
    with redis.client() as client:
        client.pipeline([("SET", "key:%d" % i, "value %d" % i, *(("EX", 10000 + i) if i % 3 == 0 else ()))
                         for i in range(n)])
        client.call("SELECT", 3)
        client.pipeline([[args[0], args[1] + b":%d" % i] + args[2:] for i, args in enumerate(contents(chance))])
        client.pipeline([("RPUSH", "long", *[chance.randbytes(400) for _ in range(1000)]) for _ in range(12)])
        for args in list(streams(chance))[-2]:
            client.call(*args)
        client.pipeline([("XADD", "log", "%d-0" % (i + 1), "data", chance.randbytes(500)) for i in range(10000)])
        client.pipeline([("XGROUP", "CREATE", "log", "readers", 0),
                         ("XREADGROUP", "GROUP", "readers", "ann", "COUNT", 5, "STREAMS", "log", ">"),
                         ("XREADGROUP", "GROUP", "readers", "bob", "COUNT", 3, "STREAMS", "log", ">"),
                         ("XGROUP", "CREATE", "log", "others", 0),
                         ("XREADGROUP", "GROUP", "others", "ann", "COUNT", 9, "STREAMS", "log", ">"),
                         ("XDEL", "log", "2-0", "7-0")])  # they stay pending
        n += client.call("DBSIZE")
        client.call("SET", "short-lived", "x", "PX", 1)
        return n


def read(client, commands):
    """What reads reply once no leader changes."""
    return settled(lambda _: client.pipeline(commands))


def content(client, database):
    """All keys with their values and deadlines."""
    client.call("SELECT", database)
    keys = sorted(client.call("KEYS", "*"))
    types = read(client, [("TYPE", key) for key in keys])
    values = read(client, [(READS[kind.encode()][0], key, *READS[kind.encode()][1:]) for key, kind in zip(keys, types)])
    for i, kind in enumerate(types):
        if kind == "set":
            values[i] = sorted(values[i])
        elif kind == "stream":
            values[i] = (values[i], client.call("XINFO", "STREAM", keys[i], "FULL", "COUNT", 3)[-3:-1],
                         [client.call("XPENDING", keys[i], group[1]) for group in client.call("XINFO", "GROUPS", keys[i])])
        elif kind == "zset":  # versions of Redis write the same score with different digits
            values[i][1::2] = map(float, values[i][1::2])
        elif kind == "hash":
            values[i] = sorted(zip(values[i][::2], values[i][1::2]))
    return list(zip(keys, values, read(client, [("PEXPIRETIME", key) for key in keys])))


def expect_same(redis, node, databases=(0, 3)):
    with redis.client() as one, node.client() as other:
        for database in databases:
            expected, found = content(one, database), content(other, database)
            expect_equal([row[0] for row in found], [row[0] for row in expected], "keys of database %d" % database)
            for row, other_row in zip(expected, found):
                expect(row == other_row, "%r differs", row[0])


@test
def import_brings_all_keys_of_a_file():
    """All types and databases, large values and deadlines; the leader is killed in the middle. A second import needs
    --replace."""
    with Cluster(3) as cluster, Redis(cluster) as redis:
        n = fill(redis, 30000)
        file = redis.save()
        leader = cluster.leader()
        job = subprocess.Popen([LOCKSTEP, "import", file, "--addr", addr(cluster), "--json"], stdout=subprocess.PIPE,
                               stderr=subprocess.STDOUT, text=True)
        wait_for(lambda: leader.call("DBSIZE") > 100, what="the first keys")
        leader.kill()
        printed = job.communicate(timeout=300)[0]
        expect_equal(job.returncode, 0, "exit code; it printed:\n%s" % printed)
        cluster.start()
        cluster.wait_converged()
        expect_same(redis, cluster.nodes[0])
        expect("--replace" in run("import", file, "--addr", addr(cluster), code=1), "no word of --replace")
        cluster.nodes[0].call("SET", "another", "key")
        result = run_json("import", file, "--addr", addr(cluster), "--replace")
        expect_equal([result[name] for name in ("keys", "equal", "different", "left_out", "others")], [n, n, 0, 0, 1],
                     "the result")


@test
def import_continues_after_an_interruption():
    """Killed, it goes on behind the keys that were copied; the file that says so is removed at the end."""
    with Cluster(1) as cluster, Redis(cluster) as redis:
        fill(redis, 300000)
        file = redis.save()
        job = Process([LOCKSTEP, "import", file, "--addr", addr(cluster)], os.path.join(cluster.dir, "import.log"))
        wait_for(lambda: os.path.exists(file + ".progress") or not job.alive(), what="FILE.progress")
        job.kill()
        if os.path.exists(file + ".progress"):
            expect("continuing after" in run("import", file, "--addr", addr(cluster)), "it began anew")
            expect(not os.path.exists(file + ".progress"), "FILE.progress is still there")

        expect_equal(cluster.nodes[0].call("DBSIZE"), 300000, "keys in database 0")
        expect_same(redis, cluster.nodes[0], [3])


def write_progress(file, *fields, at=9):
    """FILE.progress of an attempt that ended at that byte, by default before the first key."""
    with open(file, "rb") as data:
        content_ = data.read()
    with open(file + ".progress", "w", encoding="ascii") as progress:
        progress.write("%d %x %d 0 %s\n" % (len(content_), int.from_bytes(content_[-8:], "little"), at,
                                            " ".join(map(str, fields))))


@test
def import_remembers_what_was_left_out():
    """It continues in the same cluster only, and its result counts the keys that an earlier attempt had to leave out."""
    with Cluster(1) as cluster, Redis(cluster) as redis:
        with redis.client() as client:
            client.call("SET", "key", "value")
        file, node = redis.save(), cluster.nodes[0]
        write_progress(file, 5, 0, 1, 2, 0, node.status()["cluster"])
        result = made_json(run("import", file, "--addr", addr(cluster), "--json", "--no-check", code=3))
        expect_equal((result["keys"], result["left_out"]), (6, 3), "keys of both attempts")
        write_progress(file, 5, 0, 0, 0, 0, "f" * 32)
        expect("--replace" in run("import", file, "--addr", addr(cluster), code=1), "it continues in another cluster")


@test
def import_needs_to_see_whether_there_are_keys():
    """A user who may not run INFO can't replace keys by mistake."""
    with Cluster(1) as cluster, Redis(cluster) as redis:
        with redis.client() as client:
            client.call("SET", "key", "new")
        node = cluster.nodes[0]
        node.call("SET", "key", "old")
        node.call("ACL", "SETUSER", "mover", "on", ">secret", "~*", "+@all", "-info")
        env = {"LOCKSTEP_USER": "mover", "LOCKSTEP_PASSWORD": "secret"}
        done = lockstep("import", redis.save(), "--addr", addr(cluster), env=env)
        expect_equal(done.returncode, 1, "exit code: %s%s" % (done.stdout, done.stderr))
        expect("INFO says: NOPERM" in done.stderr, "it says why: %s", done.stderr)
        expect_equal(node.call("GET", "key"), b"old", "the key")


@contextlib.contextmanager
def lagging_info(node):
    """Gives the address of a proxy for a node with one key. INFO shows none, as at a follower that lags."""
    def copy(source, sink):
        with contextlib.suppress(OSError):
            while data := source.recv(65536):
                sink.sendall(data.replace(b":keys=1,", b":keys=0,"))
            sink.shutdown(socket.SHUT_WR)

    def relay(client):
        with client, socket.create_connection((HOST, node.port)) as server:
            requests = threading.Thread(target=copy, args=(client, server), daemon=True)
            requests.start()
            copy(server, client)
            requests.join()

    def accept():
        with contextlib.suppress(OSError):
            while True:
                threading.Thread(target=relay, args=(listener.accept()[0],), daemon=True).start()

    with socket.create_server((HOST, 0)) as listener:
        threading.Thread(target=accept, daemon=True).start()
        yield "%s:%d" % listener.getsockname()
        listener.shutdown(socket.SHUT_RDWR)


@test
def import_sees_keys_that_info_lacks():
    """Also with few databases, and as a user who may not run DBSIZE, or may use only one database."""
    with Cluster(1, flags=("--databases", "4")) as cluster, Redis(cluster) as redis:
        with redis.client() as client:
            client.call("SET", "key", "new")
        node, path = cluster.nodes[0], redis.save()
        with node.client() as client:
            client.write_all([("SELECT", 3), ("SET", "key", "old")])
        with lagging_info(node) as proxy:
            expect("holds 1 keys already" in run("import", path, "--addr", proxy, code=1), "the refusal")
        env = {"LOCKSTEP_USER": "mover", "LOCKSTEP_PASSWORD": "secret"}
        for rule, code in (("-dbsize", 1), ("db=0", 0)):
            node.call("ACL", "SETUSER", "mover", "on", ">secret", "~*", "+@all", rule)
            done = lockstep("import", path, "--addr", addr(cluster), env=env)
            expect(done.returncode == code and ("holds 1 keys" in done.stderr) == bool(code), "%s: %s", rule, done.stderr)
        expect_equal(node.call("GET", "key"), b"new", "the key")


@test
def import_refuses_files_that_are_no_good():
    """It says what is wrong, and nothing is written."""
    with Cluster(1) as cluster, Redis(cluster) as redis:
        with redis.client() as client:
            client.pipeline([("SET", "key:%d" % i, i) for i in range(1000)])
        with open(redis.save(), "rb") as file:
            data = file.read()
        for content_, words in ((data[:-100], "the end is missing"),
                                (data[:500] + b"?" + data[501:], "checksum is wrong"),
                                (b"something else", "no RDB file"), (b"", "no RDB file"),
                                (b"REDIS0099" + data[9:], "version")):
            path = os.path.join(cluster.dir, "bad.rdb")
            with open(path, "wb") as file:
                file.write(content_)
            expect(words in run("import", path, "--addr", addr(cluster), code=1), "no word of: %s", words)
        expect_equal(cluster.nodes[0].call("DBSIZE"), 0, "keys")


@test
def import_follows_a_server_under_load():
    """Keys are changed, removed and made while they are copied. When the clients have stopped, both hold the same."""
    with Cluster(3) as cluster, Redis(cluster) as redis:
        fill(redis, 3000)
        stop = threading.Event()
        load = threading.Thread(target=change_keys, args=(redis, stop))
        load.start()
        try:
            log = os.path.join(cluster.dir, "import.log")
            job = Process([LOCKSTEP, "import", "--from", "%s:%d" % (HOST, redis.port), "--follow", "--addr",
                           addr(cluster)], log)
            wait_for(lambda: "follows their changes" in job.log_text() or not job.alive(), what="the first copy")
        finally:
            stop.set()
            load.join()
        job.signal(signal.SIGINT)
        expect_equal(job.wait(), 0, "exit status; it printed:\n%s" % job.log_text())
        expect(" 0 differ" in job.log_text(), "keys differ:\n%s", job.log_text())
        cluster.wait_converged()
        expect_same(redis, cluster.nodes[0])


def follow(cluster, redis, *more):
    """An import that has copied everything, and follows."""
    job = Process([LOCKSTEP, "import", "--from", "%s:%d" % (HOST, redis.port), "--follow", "--addr", addr(cluster), *more],
                  os.path.join(cluster.dir, "import.log"))
    wait_for(lambda: "follows their changes" in job.log_text() or not job.alive(), what="the first copy")
    return job


@test
def import_says_that_it_has_not_compared_all_keys():
    """The second Ctrl-C stops the comparison."""
    with Cluster(1) as cluster, Redis(cluster) as redis:
        fill(redis, 30000)
        job, node = follow(cluster, redis), cluster.nodes[0]
        node.pause()  # so that the comparison waits
        job.signal(signal.SIGINT)
        wait_for(lambda: "changes were copied" in job.log_text(), what="the comparison")
        job.signal(signal.SIGINT)
        node.resume()
        expect_equal(job.wait(), 1, "exit status; it printed:\n%s" % job.log_text())
        expect("not all were compared" in job.log_text(), "it says so: %s", job.log_text())


@test
def import_begins_anew_after_flushall():
    """With tracking. Nobody is told to go on with --replace: the cluster would keep the keys that were removed."""
    with Cluster(1) as cluster, Redis(cluster) as redis:
        with redis.client() as client:
            client.call("SET", "key", "value")
            job = follow(cluster, redis, "--no-psync")
            client.call("FLUSHALL")
        expect_equal(job.wait(), 1, "exit status")
        expect("empty the cluster, and begin anew" in job.log_text(), "it says so: %s", job.log_text())
        expect("--replace" not in job.log_text(), "two orders: %s", job.log_text())


def change_keys(redis, stop):
    chance = random.Random(1)
    with redis.client() as client:
        for i in itertools.count():
            if stop.wait(0.02 if sanitizer() == "tsan" else 0):  # there, Redis would outrun the import by minutes
                return
            key = "key:%d" % chance.randrange(3000)
            client.pipeline([("INCR", "count:%d" % (i % 20)), ("SET", key, i), ("DEL", "key:%d" % chance.randrange(3000)),
                             ("RPUSH", "list:%d" % (i % 7), i), ("LPOP", "list:%d" % (i % 5)), ("SELECT", 3),
                             ("HINCRBY", "changing", i % 50, 1), ("SELECT", 0)])


@test
def export_writes_a_file_that_redis_loads():
    """All types, databases, deadlines and functions go to Lockstep and back. Deadlines of fields are left out, and
    named."""
    with Cluster(3) as cluster, Redis(cluster) as redis:
        fill(redis, 3000)
        with redis.client() as client:
            client.call("FUNCTION", "LOAD", "#!lua name=lib\nredis.register_function('one', function() return 1 end)")
        run("import", redis.save(), "--addr", addr(cluster))
        back = os.path.join(cluster.dir, "back")
        os.mkdir(back)
        run("export", os.path.join(back, "dump.rdb"), "--addr", addr(cluster))
        expect_equal(os.listdir(back), ["dump.rdb"], "files")
        with Redis(cluster, "--dir", back) as second, second.client() as client:
            expect_same(second, cluster.nodes[0])
            expect_equal(client.call("FCALL", "one", 0), 1, "the function")
        with cluster.nodes[0].client() as client:
            client.call("HSET", "timed", "a", 1, "b", 2)
            client.call("HEXPIRE", "timed", 1000, "FIELDS", 1, "a")
        file = os.path.join(cluster.dir, "timed.rdb")
        expect('"timed" in database 0: left out' in run("export", file, "--addr", addr(cluster), code=3), "nothing is named")
        expect("exists" in run("export", file, "--addr", addr(cluster), code=1), "the file was replaced")


@test
def import_names_what_it_leaves_out():
    """Keys of databases that Lockstep does not have are left out, from a file and from a server, and nothing else is."""
    with Cluster(1) as cluster, Redis(cluster, "--databases", 20) as redis:
        with redis.client() as client:
            client.pipeline([("SET", "k", "zero"), ("SELECT", 17), ("SET", "far", "seventeen"), ("SELECT", 2),
                             ("SET", "k", "two")])
        for source in ([redis.save()], ["--from", "%s:%d" % (HOST, redis.port), "--replace"]):
            printed = run("import", *source, "--addr", addr(cluster), code=3)
            expect('"far" in database 17: left out' in printed, "it printed: %s", printed)
            with cluster.nodes[0].client() as client:
                expect_equal(client.pipeline([("KEYS", "*"), ("GET", "k"), ("SELECT", 2), ("KEYS", "*"), ("GET", "k")]),
                             [[b"k"], b"zero", "OK", [b"k"], b"two"], "the keys")


@test
def import_says_what_the_source_refuses():
    """A user who may not select databases, or not list keys, gets no copy that lacks them."""
    with Cluster(1) as cluster, Redis(cluster) as redis, redis.client() as client:
        client.pipeline([("SET", "k", "zero"), ("SELECT", 2), ("SET", "k", "two"), ("SELECT", 0)])
        for command in ("SELECT", "SCAN"):
            client.call("ACL", "SETUSER", "default", "-" + command.lower())
            printed = run("import", "--from", "%s:%d" % (HOST, redis.port), "--replace", "--addr", addr(cluster), code=1)
            expect("%s: NOPERM" % command in printed, "it printed: %s", printed)
            client.call("ACL", "SETUSER", "default", "+" + command.lower())


@test
def import_from_a_server_with_tls_and_users():
    """As managed servers have it. The certificate of the server is checked, and bad credentials are told."""
    with Cluster(1) as cluster:
        certificates = os.path.join(cluster.dir, "certificates")
        for words in (["init", certificates], ["add", certificates, 1, HOST], ["client", certificates, "app"]):
            run("cert", *words)
        files = {name: os.path.join(certificates, name) for name in os.listdir(certificates)}
        tls_port, = free_ports(1)
        with Redis(cluster, "--tls-port", tls_port, "--tls-cert-file", files["node-1.crt"], "--tls-key-file",
                   files["node-1.key"], "--tls-ca-cert-file", files["ca.crt"]) as redis:
            with redis.client() as client:
                client.call("SET", "a", "1")
                client.call("ACL", "SETUSER", "copier", "on", ">secret", "~*", "&*", "+@all")
            words = ["import", "--from", "%s:%d" % (HOST, tls_port), "--addr", addr(cluster), "--from-user", "copier"]
            env = dict(os.environ, REDISCLI_AUTH="secret")
            with_ca = ["--from-cacert", files["ca.crt"]]
            own = ["--from-cert", files["app.crt"], "--from-key", files["app.key"]]

            def attempt(*more, **changes):
                done = subprocess.run([LOCKSTEP, *words, *more], capture_output=True, text=True, env=dict(env, **changes),
                                      timeout=60, check=False)
                return done.returncode, done.stdout + done.stderr

            for code, more, changes, text in [(1, [], {}, "connection lost"), (1, ["--from-tls", *own], {}, "TLS failed"),
                                              (1, with_ca, {}, "connection lost"), (2, own[:2], {}, "--from-key"),
                                              (1, with_ca + own, {"REDISCLI_AUTH": "wrong"}, "WRONGPASS"),
                                              (0, with_ca + own, {}, "1 keys are equal")]:
                status, printed = attempt(*more, **changes)
                expect(status == code and text in printed, "%s: status %d, printed:\n%s", more, status, printed)
        release_ports([tls_port])


# The value that Redis 8.8 saves after: XADD of 1-0, 2-0 and 3-0; XREADGROUP of them by w in the group g; XNACK of 3-0, then
# of 1-0; one XADD with IDMP.
STREAM_8_8 = ("011000000000000000010000000000000000c33b404211420000001900040100010101816602000102200a400c00042009000120"
              "09000260094015000360090af42fdae8afa20100000900200f020401ff0481000001a2afe8da3000010000000401016703000303"
              "000000000000000100000000000000000000000000000000010000000000000002000000000000000030dae8afa2010000010000"
              "000000000003000000000000000000000000000000000101017730dae8afa201000030dae8afa201000001000000000000000200"
              "00000000000000020000000000000003000000000000000000000000000000010000000000000000406440640101700101698100"
              "0001a2afe8da30000100")
LIBRARY = "#!lua name=%s\nredis.register_function('%s', function() return %d end)"


def from_server(cluster, redis, *more, code):
    return run("import", "--from", "%s:%d" % (HOST, redis.port), "--addr", addr(cluster), *more, code=code)


@test
def import_copies_what_the_server_does_not_announce():
    """Consumer groups, functions and SWAPDB change while it follows a server that forbids PSYNC. Keys that the cluster had
    before stay."""
    with Cluster(1) as cluster, Redis(cluster) as redis, redis.client() as client:
        node = cluster.nodes[0]
        client.pipeline([("XADD", "jobs", "1-0", "pay", 1), ("XADD", "jobs", "2-0", "pay", 2),
                         ("XGROUP", "CREATE", "jobs", "workers", 0), ("FUNCTION", "LOAD", LIBRARY % ("gone", "f", 1)),
                         ("SELECT", 1), ("SET", "swapped", "v"), ("SELECT", 0)])
        node.call("SET", "own", "key")
        client.call("ACL", "SETUSER", "default", "-psync")
        job = follow(cluster, redis, "--replace")
        expect("PSYNC: NOPERM" in job.log_text(), "it says why it tracks: %s", job.log_text())
        client.pipeline([("XREADGROUP", "GROUP", "workers", "w", "STREAMS", "jobs", ">"), ("XACK", "jobs", "workers", "1-0"),
                         ("FUNCTION", "DELETE", "gone"), ("FUNCTION", "LOAD", LIBRARY % ("new", "f", 2)), ("SWAPDB", 1, 2)])
        job.signal(signal.SIGINT)
        expect_equal(job.wait(), 0, "exit status; it printed:\n%s" % job.log_text())
        expect_equal(node.call("DEL", "own"), 1, "the cluster's own key")
        expect_same(redis, node, (0, 1, 2))
        expect_equal((node.call("FCALL", "f", 0), len(node.call("FUNCTION", "LIST"))), (2, 1), "the functions")


@test
def import_compares_consumer_groups_and_functions():
    """The cluster lacks them, since FILE.progress wrongly says that they were copied."""
    with Cluster(1) as cluster, Redis(cluster) as redis, redis.client() as client:
        node = cluster.nodes[0]
        for server in (client, node):
            server.call("XADD", "jobs", "1-0", "pay", 1)
            server.call("XGROUP", "CREATE", "jobs", "workers", 0)
            server.call("XREADGROUP", "GROUP", "workers", "w", "STREAMS", "jobs", ">")
        client.pipeline([("XACK", "jobs", "workers", "1-0"), ("FUNCTION", "LOAD", LIBRARY % ("lib", "f", 1))])
        file = redis.save()
        write_progress(file, 1, 1, 0, 0, 0, node.status()["cluster"], at=os.path.getsize(file) - 9)
        printed = run("import", file, "--addr", addr(cluster), code=3)
        expect('"jobs" in database 0: differs' in printed and '"lib" in database 0: differs' in printed, printed)


@test
def import_stops_without_deadlines_functions_or_changes():
    """The server refuses the commands that tell them."""
    with Cluster(1) as cluster, Redis(cluster) as redis, redis.client() as client:
        client.pipeline([("SET", "k", "v", "EX", 1000), ("FUNCTION", "LOAD", LIBRARY % ("lib", "f", 1))])
        for rules, more, words in ((["-client", "-psync"], ["--follow"], "CLIENT: NOPERM"),
                                   (["-function"], [], "FUNCTION: NOPERM"), (["-pexpiretime", "-pttl"], [], "PTTL: NOPERM")):
            client.call("ACL", "SETUSER", "default", "+@all", *rules)
            printed = from_server(cluster, redis, *more, code=1)
            expect(words in printed, "it printed: %s", printed)
            expect_equal(cluster.nodes[0].call("DBSIZE"), 0, "keys")


@test
def import_counts_a_refused_piece_of_a_value():
    """Also without the comparison."""
    with Cluster(1, flags=["--maxmemory", "3mb"]) as cluster, Redis(cluster) as redis, redis.client() as client:
        client.call("SET", "large", os.urandom(5 << 20))
        expect("1 keys were LEFT OUT" in from_server(cluster, redis, "--no-check", code=3), "nothing is left out")


@test
def import_takes_no_part_for_the_whole():
    """A node of a Redis Cluster, a replica without its primary, and the base of an append-only file."""
    with Cluster(1) as cluster:
        bus_port, nobody = free_ports(2)
        for options, words in ((["--cluster-enabled", "yes", "--cluster-port", bus_port], "one node of a Redis Cluster"),
                               (["--replicaof", HOST, nobody], "has lost its primary")):
            with Redis(cluster, *options) as redis:
                expect(words in from_server(cluster, redis, code=3), "no word of: %s", words)
                from_server(cluster, redis, "--part", code=0)
            shutil.rmtree(redis.dir)
        release_ports([bus_port, nobody])
        with Redis(cluster, "--appendonly", "yes") as redis:
            base = os.path.join(redis.dir, "appendonlydir", "appendonly.aof.1.base.rdb")
            expect("lacks all later writes" in run("import", base, "--addr", addr(cluster), code=3), "no word of that")


@test
def import_reads_streams_of_redis_8():
    """Released entries stay released. A type that can't be read is refused before any write."""
    with Cluster(1) as cluster:
        node, path = cluster.nodes[0], os.path.join(cluster.dir, "dump.rdb")
        head, end = b"REDIS0014\x00\x01k\x01v", b"\xff" + bytes(8)
        for value, code, words in ((b"\x1c\x01a\x00", 1, "RDB type 28"),
                                   (b"\x1b\x04jobs" + bytes.fromhex(STREAM_8_8), 0, "2 keys are equal")):
            expect_equal(node.call("DBSIZE"), 0, "keys")
            with open(path, "wb") as file:
                file.write(head + value + end)
            expect(words in run("import", path, "--addr", addr(cluster), code=code), "no word of: %s", words)
        expect_equal(node.call("XLEN", "jobs"), 4, "entries")
        expect_equal([row[:2] for row in node.call("XPENDING", "jobs", "g", "-", "+", 9)],
                     [[b"1-0", b""], [b"2-0", b"w"], [b"3-0", b""]], "pending entries")
        claimed = node.call("XREADGROUP", "GROUP", "g", "x", "CLAIM", 0, "COUNT", 2, "STREAMS", "jobs", ">")[0][1]
        expect_equal([entry[0] for entry in claimed], [b"3-0", b"1-0"], "the order of the released entries")


@test
def import_names_the_server_in_the_tls_handshake():
    """Managed services choose the database by that name (SNI)."""
    with socket.create_server((HOST, 0)) as listener:
        job = subprocess.Popen([LOCKSTEP, "import", "--from", "localhost:%d" % listener.getsockname()[1], "--from-tls"],
                               stderr=subprocess.DEVNULL)
        listener.settimeout(60)
        with listener.accept()[0] as connection, connection.makefile("rb") as reader:
            hello = reader.read(int.from_bytes(reader.read(5)[3:], "big"))
    job.wait()
    expect(b"localhost" in hello, "the name is not in the ClientHello")


@test
def import_says_that_clients_still_write():
    """A key changes after the last round of --follow, while the cluster keeps the import waiting."""
    with Cluster(1) as cluster, Redis(cluster) as redis, redis.client() as client:
        client.call("SET", "k", "early")
        job, node = follow(cluster, redis), cluster.nodes[0]
        node.pause()
        client.call("CONFIG", "RESETSTAT")
        job.signal(signal.SIGINT)
        wait_for(lambda: b"cmdstat_dump" in client.call("INFO", "commandstats"), what="the comparison")
        client.call("SET", "k", "late")
        node.resume()
        expect_equal(job.wait(), 3, "exit status; it printed:\n%s" % job.log_text())
        expect("INCOMPLETE: clients wrote" in job.log_text(), "it says so: %s", job.log_text())
        expect_equal(node.call("GET", "k"), b"late", "the key")
