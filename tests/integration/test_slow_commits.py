"""Scripts that run beside the entries in flight, and have to run again, leave no trace of their first run."""

import contextlib

from cluster import wait_for
from faults import ONLY_LOG, FaultyDisks
from harness import cluster_test, expect_equal

STEADY = ["--election-timeout-ms", "2000"]
TWO_KEYS = "redis.call('HINCRBY', KEYS[1], 'n', 1) return redis.call('GET', ARGV[1])"
LONG = "redis.call('HINCRBY', KEYS[1], 'n', 1) for i = 1, 4e7 do end return ARGV[1]"
LIBRARY = """#!lua name=counting
local calls = 0
redis.register_function('count', function(keys) calls = calls + 1 redis.call('GET', keys[1]) return calls end)"""


@contextlib.contextmanager
def slow_node(cluster):
    disks, node = FaultyDisks(cluster), cluster.nodes[0]
    cluster.kill_all()
    disks.start(node)
    cluster.wait_serving()
    disks[node].set("ONLY", ONLY_LOG)
    disks[node].set("WRITE_DELAY_US", 50_000)
    yield node
    disks[node].heal()


def until_conflict(node, run):
    """Calls run(n) after the nth INCR of `hot` is proposed, until an early trial is discarded. Returns the last n."""
    node.call("SET", "hot", 0)
    conflicts, n = node.info()["early_conflicts"], 0

    def attempt():
        nonlocal n
        n += 1
        batches = node.info()["batches"]
        writer.send("INCR", "hot")
        wait_for(lambda: node.info()["batches"] != batches, what="the write to be proposed", interval=0.001)
        run(n)
        expect_equal(writer.read(), n, "the write in flight")
        return node.info()["early_conflicts"] != conflicts

    with node.client() as writer:
        wait_for(attempt, what="an early trial to be discarded")
    return n


def expect_runs(node, n):
    expect_equal(node.call("HGET", "h", "n"), b"%d" % n, "the runs with effects")
    stats = node.info("commandstats")
    expect_equal([stats["cmdstat_" + name].split(",")[0] for name in ("eval", "hincrby")], ["calls=%d" % n] * 2, "counts")


@cluster_test(1, flags=STEADY)
def a_script_that_meets_a_write_in_flight_counts_once(cluster):
    with slow_node(cluster) as node:
        node.call("FUNCTION", "LOAD", LIBRARY)
        calls = until_conflict(node, lambda n: expect_equal(node.call("FCALL", "count", 1, "hot"), n, "the variable"))
        runs = until_conflict(node, lambda n: expect_equal(node.call("EVAL", TWO_KEYS, 1, "h", "hot"), b"%d" % n, "hot"))
        expect_runs(node, runs)
        expect_equal(node.call("FCALL", "count", 1, "hot"), calls + 1, "the variable after another script was discarded")


@cluster_test(1, flags=STEADY)
def a_long_script_makes_way_for_the_write_in_flight(cluster):
    with slow_node(cluster) as node:
        runs = until_conflict(node, lambda n: expect_equal(node.call("EVAL", LONG, 1, "h", n), b"%d" % n, "the reply"))
        expect_runs(node, runs)
