"""Tiering on real nodes: wrong options, limits, and a scratch disk that hangs, is full or is damaged.
LOCKSTEP_TEST_FLAGS="--tier-dir DIR --tier-size 1gb --tier-spill-all yes" runs all other tests with cold values, too."""

import contextlib
import glob
import hashlib
import mmap
import os
import subprocess

from cluster import Cluster, RespError, lockstepd_path, sanitizer, wait_for
from harness import Skip, expect, expect_equal, expect_error, expect_same_content, test
from test_hung_disk import CONTROL_BYTES, LIBRARY, lead

MIB = 1 << 20
SPILL_ALL = ["--tier-spill-all", "yes"]


def value(n, size=4000):
    return hashlib.shake_128(b"%d" % n).digest(size)


def tier_dir(node):
    return node.dir + ".tier"


def scratch_files(node):
    return glob.glob(os.path.join(glob.escape(tier_dir(node)), "lockstep-tier-" + "?" * 16))


def tiered(size, flags=(), tier_size="1gb", limits=(), only=None):
    """A cluster that is not started yet. `limits`: options of prlimit. `only`: the ids of the nodes with tiering."""
    if limits and sanitizer():
        raise Skip("a sanitizer needs all address space")
    cluster = Cluster(size, flags=["--election-timeout-ms", "1000"])
    for node in cluster.nodes:
        if only is None or node.id in only:
            own = ["--tier-dir", tier_dir(node), "--tier-size", tier_size, *flags]
            before = ["prlimit", *limits] if limits else []
            node.argv = lambda flags=(), argv=node.argv, own=own, before=before: [*before, *argv([*own, *flags])]
    return cluster


def fill(node, numbers, size=4000):
    numbers = list(numbers)
    with node.client() as client:
        for at in range(0, len(numbers), 200):
            client.write_all([("SET", "v:%d" % n, value(n, size)) for n in numbers[at:at + 200]])


def fill_until_refused(node, command, count):
    """Returns how many of the writes command(0), command(1), ... were acknowledged before the first -OOM."""
    with node.client() as client:
        for at in range(0, count, 200):
            for i, reply in enumerate(client.pipeline([command(n) for n in range(at, at + 200)])):
                if isinstance(reply, RespError):
                    expect_equal(reply.code, "OOM", "the error")
                    return at + i
    raise AssertionError("%d writes were not refused" % count)


def expect_values(node, numbers, size=4000):
    with node.client() as client:
        client.call("READMODE", "session")
        client.call("SET", "barrier", 1)
        for n, reply in zip(numbers, client.pipeline([("GET", "v:%d" % n) for n in numbers])):
            expect(reply == value(n, size), "%r has for v:%d %.60r", node, n, reply)


@test
def a_wrong_tier_dir_is_refused_and_other_files_stay():
    with contextlib.closing(tiered(1)) as cluster:
        node = cluster.nodes[0]
        a_file = os.path.join(cluster.dir, "file")
        open(a_file, "w").close()
        for flags, code, words in ((["--tier-dir", a_file, "--tier-size", "1gb"], 73, "Not a directory"),
                                   (["--tier-dir", cluster.dir + "/no/such", "--tier-size", "1gb"], 73, "No such file"),
                                   (["--tier-dir", cluster.dir], 78, "needs tier-size"),
                                   (["--tier-dir", cluster.dir, "--tier-size", "1mb"], 78, "at least 64mb"),
                                   (["--tier-size", "1gb"], 78, "need tier-dir")):
            done = subprocess.run([lockstepd_path(), "--dir", node.dir + "2", "--port", str(node.port), "--peer-port",
                                   str(node.peer_port), *flags], capture_output=True, text=True, timeout=30)
            expect(done.returncode == code and words in done.stderr, "%s: %d %s", flags, done.returncode, done.stderr)
        os.mkdir(tier_dir(node))
        others = ["data", "lockstep-tier-notes", "lockstep-tier-0123456789abcdef.bak"]
        for name in others:
            open(os.path.join(tier_dir(node), name), "w").close()
        cluster.start()
        first = scratch_files(node)
        node.kill()
        cluster.start()
        expect(len(first) == 1 and len(scratch_files(node)) == 1 and scratch_files(node) != first, "the scratch files")
        node.stop()
        expect_equal(sorted(os.listdir(tier_dir(node))), sorted(others), "the files that are left")


@test
def a_damaged_scratch_file_gives_no_wrong_value():
    """The node starts again by itself, from its snapshot and log."""
    with tiered(1, SPILL_ALL) as cluster:
        node = cluster.nodes[0]
        fill(node, range(100))
        node.call("LOCKSTEP", "SNAPSHOT", "TAKE")
        fill(node, range(100, 200))
        (path,) = scratch_files(node)
        with open(path, "r+b") as file:
            file.write(b"x" * os.path.getsize(path))
        with contextlib.suppress(OSError, EOFError):
            expect_equal(node.once("GET", "v:150"), "no reply", "a damaged value")
        wait_for(lambda: node.log_text().count("serving clients on") == 2, what="the new start")
        cluster.wait_serving()
        expect("is damaged" in node.log_text(), node.log_text())
        expect_values(node, range(200))


@contextlib.contextmanager
def hung_scratch_disk(cluster, node):
    """Starts the cluster, and gives a function that makes the scratch disk of `node` hang, or work again."""
    if sanitizer():
        raise Skip("a sanitizer must be the first library")
    with open(os.path.join(cluster.dir, "control"), "w+b") as file:
        file.truncate(CONTROL_BYTES)
        control = mmap.mmap(file.fileno(), CONTROL_BYTES)
    env = dict(os.environ, LD_PRELOAD=LIBRARY, HUNG_DISK_CONTROL=file.name, HUNG_DISK_DIR=os.path.realpath(tier_dir(node)))
    node.start = lambda flags=(), start=node.start: start(flags, env)
    with cluster:
        yield lambda hangs: control.__setitem__(0, hangs)
        expect_equal(control[1:].rstrip(b"\0").decode(), "", "the call in which the event loop has waited")


LIMITS = ["--data=%d" % (200 * MIB)]  # leaves 59 MB for data
COLD = 15000  # values that don't fit into that


def cold_numbers(node, count):
    """A snapshot that is larger than memory is cold after a start."""
    node.call("LOCKSTEP", "SNAPSHOT", "TAKE")
    node.restart()
    return range(count)


@test
def a_cold_key_delays_only_its_own_connection():
    cluster = tiered(1, limits=LIMITS)
    node = cluster.nodes[0]
    with hung_scratch_disk(cluster, node) as hang:
        fill(node, range(COLD))
        cold_numbers(node, COLD)
        cluster.wait_serving()
        node.call("SET", "hot", "h")
        hang(True)
        waiting = [(node.client(), command, reply) for command, reply in (
            (("GET", "v:1"), value(1)), (("APPEND", "v:2", "x"), 4001), (("MGET", "hot", "v:3"), [b"h", value(3)]),
            (("EVAL", "return redis.call('GET', KEYS[1])", 1, "v:4"), value(4)),
            (("CHECK", "IFEQ", "v:5", "other", "SET", "hot", "no"), None))]
        for client, command, _ in waiting:
            client.send(*command)
            client.send("SET", "after:" + command[0], 1)
        with node.client() as client:
            for n in range(100, 200):
                expect_equal(client.pipeline([("GET", "hot"), ("INCR", "n"), ("EXISTS", "v:6"), ("DEL", "v:%d" % n)]),
                             [b"h", n - 99, 1, 1], "the replies beside cold keys")
            expect_equal(client.call("KEYS", "after:*"), [], "writes that have overtaken their connection")
        hang(False)
        for client, command, reply in waiting:
            expect_equal((client.read(), client.read()), (reply, "OK"), command[0])
            client.close()


@test
def a_leader_with_a_hung_scratch_disk_hands_over():
    cluster = tiered(3, limits=LIMITS, only=[1])
    node = cluster.nodes[0]
    with hung_scratch_disk(cluster, node) as hang:
        fill(node, range(COLD))
        cold_numbers(node, COLD)
        cluster.wait_serving()
        lead(cluster, node)
        hang(True)
        expect_equal(node.call("APPEND", "v:1", "x"), 4001, "a write of a cold key")
        expect_equal(node.call("GET", "v:2"), value(2), "a read of a cold key")
        expect(cluster.leader() is not node, "the node still leads")
        hang(False)
        expect_same_content(cluster)


@test
def a_small_voter_with_tiering_limits_only_what_it_cannot_spill():
    """The leader knows what the voter holds, also while that is down."""
    with tiered(3, limits=LIMITS, only=[3]) as cluster:
        small = cluster.node(3)
        lead(cluster, cluster.node(1))
        wait_for(lambda: int(cluster.node(1).info("memory")["mem_safe"]) < 100 * MIB, what="the small node's bound")
        small.kill()
        fill(cluster.node(1), range(2 * COLD))
        small.start()
        accepted = fill_until_refused(cluster.node(1), lambda n: ("SET", "small:%d" % n, "x" * 200), 1000000)
        expect(accepted > 50000, "only %d small values were accepted", accepted)
        expect_same_content(cluster)
        expect_values(small, range(0, 2 * COLD, 97))


@test
def writes_are_refused_before_the_scratch_disk_is_full():
    """By tier-size, and by a file that can't grow. Deletes make room."""
    for tier_size, limits in (("64mb", LIMITS), ("1gb", LIMITS + ["--fsize=%d" % (40 * MIB)])):
        with tiered(1, ["--snapshot-log-size", "0"], tier_size, limits) as cluster:
            node = cluster.nodes[0]
            accepted = fill_until_refused(node, lambda n: ("SET", "v:%d" % n, value(n)), 40000)
            expect(accepted > 10000, "only %d values were accepted", accepted)
            with node.client() as client:
                client.pipeline([("DEL", "v:%d" % n) for n in range(accepted + 200) if n % 10 != 0])
            wait_for(lambda: not isinstance(node.client().pipeline([("SET", "v:1", value(1))])[0], RespError), what="room")
            expect_values(node, range(0, accepted, 10))


@test
def a_limit_on_file_sizes_fails_a_write_of_the_event_loop_and_not_the_node():
    with tiered(1, [*SPILL_ALL, "--snapshot-log-size", "0"], limits=["--fsize=%d" % (40 * MIB)]) as cluster:
        fill(cluster.nodes[0], range(50), 1000000)
        expect_values(cluster.nodes[0], range(50), 1000000)


@test
def a_command_whose_cold_values_do_not_fit_is_refused():
    with tiered(1, limits=LIMITS) as cluster, cluster.nodes[0].client() as client:
        for n in range(300):
            client.call("SET", "v:%d" % n, value(0, 1000000))
        names = ["v:%d" % n for n in range(300)]
        expect_equal(client.call("BITOP", "OR", "all", *names), 1000000, "a command that borrows one at a time")
        expect("cold values" in expect_error(client, "OOM", "MGET", *names), "the error")
        renames = [("RENAME", name, "w" + name) for name in names]
        renamed = [*renames, ("BITOP", "OR", "all", *(name for _, _, name in renames))]
        reply = client.pipeline([("MULTI",), *renamed, ("EXEC",)])[-1]
        expect("OOM" in str(reply), "the reply to EXEC is %.100r", reply)
        expect_equal(client.call("BITOP", "OR", "all", *names[:3]), 1000000, "a smaller command")
        expect_equal(client.pipeline([("MULTI",), *(("APPEND", name, "x") for name in names), ("EXEC",)])[-1],
                     [1000001] * 300, "a transaction with all values")


@test
def values_that_shrink_do_not_fill_the_memory():
    """The lists fall below 256 bytes, and would then take twice the memory for data."""
    count = 400000
    with tiered(2, limits=LIMITS) as cluster:
        with cluster.leader().client() as client:
            for at in range(0, count, 1000):
                replies = client.pipeline([("RPUSH", "l:%d" % n, "x" * 230, "y" * 60) for n in range(at, at + 1000)])
                expect_equal(set(map(str, replies)), {"2"}, "the lengths of the lists")
            for at in range(0, count, 1000):
                replies = client.pipeline([("RPOP", "l:%d" % n) for n in range(at, at + 1000)])
                expect_equal(set(replies), {b"y" * 60}, "the popped elements")
            expect_error(client, "OOM", "SET", "more", 1)
            wait_for(lambda: b'"memory"' in client.call("LOCKSTEP", "WARNINGS"), what="the warning")
        cluster.nodes[0].call("LOCKSTEP", "SNAPSHOT", "TAKE")
        cluster.nodes[0].restart()
        cluster.wait_serving()
        with cluster.leader().client() as client:
            replies = client.pipeline([("RPOP", "l:%d" % n) for n in range(0, count, 1000)])
            expect_equal(set(replies), {b"x" * 230}, "the last elements")
        expect_same_content(cluster)


@test
def a_tier_size_that_is_too_small_for_the_data_is_named():
    with tiered(1, limits=LIMITS) as cluster:
        node = cluster.nodes[0]
        fill(node, range(40000))
        with node.client() as client:
            client.call("LOCKSTEP", "SNAPSHOT", "TAKE")
        node.stop()
        argv = [str(word) for word in node.argv()]

        def with_size(size):
            return [size if before == "--tier-size" else word for before, word in zip([None, *argv], argv)]

        ended = subprocess.run(with_size("64mb"), capture_output=True, text=True, timeout=120, check=False)
        expect(ended.returncode == 74 and "raise tier-size" in ended.stderr, "the start ends with %r", ended)
        node.argv = lambda flags=(): with_size("200mb")
        node.start()
        wait_for(node.serves_reads, what="the data")
        with node.client() as client:
            expect_equal(client.call("GET", "v:0"), value(0), "a cold value")


@test
def sort_takes_more_cold_weights_than_fit_into_memory():
    with tiered(1, limits=LIMITS) as cluster, cluster.nodes[0].client() as client:
        for n in range(240):
            client.call("SET", "v:%d" % n, value(n, 1000000))
        client.call("RPUSH", "list", *range(240))
        order = [b"%d" % n for n in sorted(range(240), key=lambda n: value(n, 16))]
        expect_equal(client.call("SORT", "list", "BY", "v:*", "ALPHA", "STORE", "sorted"), 240, "stored elements")
        script = "return redis.call('SORT', 'list', 'BY', 'v:*', 'ALPHA', 'STORE', 'sorted')"
        expect_equal(client.call("EVAL", script, 0), 240, "the same in a script")
        expect_equal(client.call("LRANGE", "sorted", 0, -1), order, "the order")
        reads = int(cluster.nodes[0].info("tiering")["tier_reads"])
        expect(reads <= 4 * 240, "%d reads for 240 weights in at most four runs", reads)
        alike = [b"x" * 500000 + value(n, 500000) for n in range(20)]  # no prefix tells these apart
        for n, weight in enumerate(alike):
            client.call("SET", "v:%d" % n, weight)
        for n in range(20, 80):  # makes the others cold
            client.call("SET", "v:%d" % n, value(n, 1000000))
        order = [b"%d" % n for n in sorted(range(240), key=lambda n: alike[n] if n < 20 else value(n, 16))]
        expect_equal(client.call("SORT", "list", "BY", "v:*", "ALPHA"), order, "the order of weights that begin alike")


@test
def sessions_histories_and_blobs_of_twice_the_memory_outlive_a_failover():
    def shapes(n):
        fields = [part for i in range(150) for part in ("f%d" % i, value(n + i, 500))]
        return [("HSET", "session:%d" % n, *fields), ("HPEXPIRE", "session:%d" % n, 3600000, "FIELDS", 1, "f0"),
                ("RPUSH", "history:%d" % n, *fields), ("SET", "blob:%d" % n, value(n, 3 * MIB))]

    with tiered(3, limits=LIMITS) as cluster:
        leader = cluster.wait_leader()
        with leader.client() as client:
            for n in range(50):
                expect_equal(client.pipeline(shapes(n)), [150, [1], 300, "OK"], "the replies to a set of values")
        leader.kill()
        with cluster.wait_leader(other_than=leader).client() as client:
            for n in range(0, 50, 7):
                expect_equal(client.call("HGET", "session:%d" % n, "f9"), value(n + 9, 500), "a field")
                expect_equal(client.call("LINDEX", "history:%d" % n, -1), value(n + 149, 500), "an element")
                expect(client.call("GET", "blob:%d" % n) == value(n, 3 * MIB), "a blob has changed")
        leader.start()
        expect_same_content(cluster)


@test
def a_transaction_that_would_make_cold_values_too_large_to_spill_is_refused():
    with tiered(1, limits=LIMITS) as cluster, cluster.nodes[0].client() as client:
        names = ["list:%d" % n for n in range(200)]
        for name in names:
            client.call("RPUSH", name, value(0, MIB - 500))
        pushes = [("RPUSH", name, value(1, 1000)) for name in names]
        renames = [("RENAME", name, name + "x") for name in names]
        renames += [("RPUSH", name + "x", value(1, 1000)) for name in names]
        for writes in ([("LMOVE", name, "all", "LEFT", "RIGHT") for name in names], pushes, renames,
                       [("SWAPDB", 0, 1), ("SELECT", 1), *pushes, ("SELECT", 0)]):
            reply = client.pipeline([("MULTI",), *writes, ("EXEC",)])[-1]
            expect("OOM" in str(reply), "the reply to EXEC is %.100r", reply)
            expect_equal(client.call("SET", "k", "v"), "OK", "a later write")
        for n, name in enumerate(names):
            client.call("DEL", name)
            client.call("SADD", name, value(0, MIB - 500))
            client.call("SADD", "source", value(n + 1, 1000))
        moves = [("SMOVE", "source", name, value(n + 1, 1000)) for n, name in enumerate(names)]
        expect("OOM" in str(client.pipeline([("MULTI",), *moves, ("EXEC",)])[-1]), "the moves are executed")


@test
def fields_of_more_indexed_cold_hashes_than_fit_expire_at_once():
    names = ["hash:%d" % n for n in range(600)]
    fields = [part for i in range(100) for part in ("f%d" % i, value(i, 3000))]
    with tiered(1, limits=LIMITS) as cluster, cluster.nodes[0].client() as client:
        client.call("FT.CREATE", "index", "SCHEMA", "tag", "TAG")
        for name in names:
            client.call("HSET", name, "tag", "t", *fields)
        at_ms = (int(client.call("TIME")[0]) + 6) * 1000
        for name in names:
            client.call("HPEXPIREAT", name, at_ms, "FIELDS", 1, "f1")
        wait_for(lambda: client.call("HLEN", names[-1]) == 100, what="the fields to expire", interval=0.2)
        expect_equal(client.call("FT.SEARCH", "index", "@tag:{t}", "LIMIT", 0, 0), [600], "the matches")


@test
def a_small_node_restarts_from_a_snapshot_of_the_longest_strings():
    with tiered(1, limits=LIMITS) as cluster:
        node = cluster.nodes[0]
        for n in range(14):
            node.call("SET", n, value(n, 15 * MIB))
        node.call("LOCKSTEP", "SNAPSHOT", "TAKE")
        node.restart()
        cluster.wait_serving()
        expect(node.call("GET", 3) == value(3, 15 * MIB), "a value has changed")
