"""The warnings of writes that were refused for memory."""

import json
import shlex

from cluster import Cluster, RespError, wait_for
from harness import expect, expect_error, test
from shards import sharded_test
from test_backup import addr, run

VOLATILE = ["--maxmemory", "2mb", "--maxmemory-policy", "volatile-lru"]
OVERSIZED = ("SETRANGE", "k", 50000000, "x")


def refusal_warning(node, code="memory"):
    warnings = json.loads(node.call("LOCKSTEP", "WARNINGS"))
    return next((w for w in warnings if w["code"] == code and "refused" in w["title"]), None)


def fill(client):
    for n in range(100000):
        if isinstance(client.pipeline([("SET", "{a}%d" % n, "x" * 20000)])[0], RespError):
            return


def follow(warning, words):
    (command,) = [step["command"] for step in warning["steps"] if words in (step["command"] or "")]
    run(*shlex.split(command)[1:])


@test
def refused_writes_are_warned_of_until_the_advice_is_followed():
    with Cluster(3, flags=VOLATILE) as cluster:
        used, asked = cluster.followers()
        with used.client() as client:
            fill(client)
            follow(wait_for(lambda: refusal_warning(asked), what="the warning"), "maxmemory-policy")
            client.call("SET", "more", "x" * 100000)
        wait_for(lambda: not refusal_warning(asked), timeout=60, what="the warning's end")


@test
def refused_transactions_and_scripts_are_warned_of_and_change_no_exit_code():
    script = ("EVAL", "return redis.call('SETRANGE', KEYS[1], 50000000, 'x')", 1, "k")
    for flags, code in (VOLATILE, "memory"), (["--database-limits", "0=1mb"], "database-limit"):
        for commands in [("MULTI",), OVERSIZED, ("EXEC",)], [script]:
            with Cluster(1, flags=flags) as cluster, cluster.leader().client() as client:
                reply = client.pipeline(commands)[-1]
                expect("OOM" in str(reply), "the reply is %r", reply)
                warning = wait_for(lambda: refusal_warning(cluster.nodes[0], code), what="the warning")
                expect(warning["severity"] == "warning" and not warning["hurts"], "the warning is %r", warning)
                expect(warning["title"] in run("status", "--addr", addr(cluster)), "status lacks the warning")


@test
def refused_idmp_is_warned_of():
    with Cluster(1, flags=VOLATILE) as cluster, cluster.leader().client() as client:
        client.call("SET", "k", "x" * 1000)
        client.pipeline([("IDMP", "client", n, "EX", 10000, "GETSET", "k", "x" * 1000) for n in range(800)])
        expect_error(client, "OOM", "IDMP", "client", "last", "EX", 10000, "INCR", "n")
        warning = wait_for(lambda: refusal_warning(cluster.nodes[0]), what="the warning")
        follow(warning, "maxmemory 0")
        client.call("IDMP", "client", "last", "EX", 10000, "INCR", "n")


@sharded_test([1, 1], flags=VOLATILE)
def writes_refused_by_another_shard_are_warned_of(cluster):
    first, second = cluster.shards
    write = ("SETRANGE", cluster.key_in(second), 5000000, "x")
    with first.leader().client() as client:
        expect_error(client, "OOM", *write)
        warning = wait_for(lambda: refusal_warning(second.leader()), what="the warning")
        follow(warning, "shard status")
        follow(warning, "maxmemory 0")
        wait_for(lambda: client.pipeline([write]) == [5000001], what="the write")
