"""Eviction and memory limits per database: `evict-databases` and `database-limits`."""

import json
import os
import random

import browser
from cluster import HOST, Cluster, lockstepd_path, wait_for
from harness import Skip, cluster_test, expect, expect_equal, expect_error, expect_same_content, test
from shards import ShardedCluster, insist, sharded_test
from test_backup import RestoredCluster, addr, run
from test_console import codes, document
from test_health import HealthCluster, metrics
from test_upgrade import BUILD, all_connected, upgrade

MB = 1 << 20
VALUE = "v" * 4000
FULL = "OOM command not allowed when database %d is above its 'database-limits'."
DISCARDED = "EXECABORT Transaction discarded because of: "


def connect(node, database):
    client = node.client()
    client.call("SELECT", database)
    return client


def configure(node, *pairs):
    wait_for(lambda: node.once("CONFIG", "SET", *pairs), what="CONFIG SET %s" % (pairs,))


def option(node, name):
    return node.call("CONFIG", "GET", name)[1].decode()


def usage(node, database):
    line = node.info("databases").get("database_%d" % database, "bytes=0,evicted_keys=0")
    return {name: int(value) for name, value in (pair.split("=") for pair in line.split(","))}


def store(client, prefix, count, *options, step=50):
    for at in range(0, count, step):
        client.write_all([("SET", "%s%d" % (prefix, i), VALUE, *options) for i in range(at, min(count, at + step))])


def refusal(client, *command):
    return expect_error(client, "OOM", *command)


def transaction(client, *commands):
    return client.pipeline([("MULTI",), *commands, ("EXEC",)])[-1]


@cluster_test(1)
def invalid_database_rules_are_refused_and_change_nothing(cluster):
    node = cluster.nodes[0]
    expect_equal([option(node, "evict-databases"), option(node, "database-limits")], ["all", ""], "the defaults")
    configure(node, "evict-databases", "3,0", "database-limits", "2=512mb,1=4096MB")
    wrong = [("evict-databases", value, "from 0 to 15")
             for value in ("", "16", "-1", "0,", ",0", "0,,1", "all 0", "none", "0,all")]
    wrong += [("database-limits", value, "DATABASE=SIZE") for value in ("1", "=1mb", "1=1mb,", "a=1mb", "1:1mb")]
    wrong += [("database-limits", value, "a limit is a size") for value in ("1=", "1=0", "1=-1", "1=1xb", "1=1mb;2=1mb",
                                                                            "1=1048577gb", "1=" + "9" * 40)]
    wrong += [("database-limits", "16=1mb", "0 to 15"), ("database-limits", "1=1mb,1=2mb", "twice"),
              ("database-limits", "1=1mb\0", "NUL")]
    with node.client() as client:
        for name, value, reason in wrong:
            error = expect_error(client, "ERR", "CONFIG", "SET", "maxmemory-policy", "allkeys-lru", name, value)
            expect(reason in error and name in error, "%s %r: %s", name, value, error)
    expect_equal([option(node, name) for name in ("evict-databases", "database-limits", "maxmemory-policy")],
                 ["0,3", "1=4gb,2=512mb", "noeviction"], "the options")
    longest = ",".join("%d=%d" % (i, 2 ** 50 - 1) for i in range(16))
    configure(node, "evict-databases", ",".join(map(str, range(16))), "database-limits", longest)
    node.restart()
    cluster.wait_serving()
    expect_equal([option(node, "evict-databases"), option(node, "database-limits")], ["all", longest], "after a restart")


@cluster_test(3, flags=["--maxmemory-policy", "allkeys-lfu", "--evict-databases", "0", "--database-limits", "1=100kb"])
def a_full_database_refuses_what_adds_to_it_and_nothing_else(cluster):
    node = cluster.followers()[0]
    with connect(node, 1) as app, connect(node, 0) as other:
        app.call("LEDGER.OPEN", "books", "a", "NOFLOOR")
        app.call("LEDGER.OPEN", "books", "b")
        paid = app.call("LEDGER.TRANSFER", "books", "t1", "a", "b", 5)
        expect_equal(app.call("IDMP", "app", "1", "INCR", "n"), 1, "the first attempt")
        other.call("SET", "mine", "v")
        app.call("MSET", "half", "x" * 50000, "small", "v")
        app.call("SET", "large", "x" * 60000)
        add = "return redis.call('SET', KEYS[1], 1)"
        for client, *command in ((app, "SET", "k", "v"), (app, "RPUSH", "queue", "job"), (app, "COPY", "small", "k"),
                                 (app, "IDMP", "app", "2", "INCR", "n"),
                                 (app, "XGROUP", "CREATE", "s", "g", "$", "MKSTREAM"),
                                 (app, "LEDGER.TRANSFER", "books", "t2", "a", "b", 5), (app, "EVAL", add, 1, "k"),
                                 (other, "MOVE", "mine", 1), (other, "COPY", "mine", "k", "DB", 1),
                                 (other, "EVAL", "return redis.call('MOVE', KEYS[1], 1)", 1, "mine"),
                                 (other, "EVAL", "redis.call('SELECT', 1) " + add, 1, "k")):
            expect(refusal(client, *command).startswith(FULL % 1), "the error of %s", command)
        expect_equal(str(transaction(other, ("SET", "k", "v"), ("SELECT", 1), ("SET", "k", "v"), ("SELECT", 0))),
                     DISCARDED + FULL % 1, "a transaction")
        expect_equal([app.call("DBSIZE"), other.call("DBSIZE")], [5, 1], "the keys after the refusals")

        expect_equal(app.call("IDMP", "app", "1", "INCR", "n"), 1, "a retry")
        expect_equal(app.call("LEDGER.TRANSFER", "books", "t1", "a", "b", 5), paid, "a retried transfer")
        expect_equal(other.call("EVAL", add, 1, "k"), "OK", "a script in another database")
        expect_equal(app.call("EVAL", "#!lua flags=allow-oom\n" + add, 1, "k"), "OK", "a script with allow-oom")
        app.call("FUNCTION", "LOAD", "#!lua name=l\nredis.register_function('f', function() end)")
        app.call("LEDGER.CONFIG", "books", "KEEP", 1000000)
        expect_equal([app.call("COPY", "small", "copy", "DB", 2), app.call("MOVE", "large", 2)], [1, 1], "leaving it")
        expect_equal(app.call("SET", "k", "v"), "OK", "a write below the limit")


@cluster_test(3, flags=["--database-limits", "1=1mb"])
def a_script_that_has_begun_to_write_stops_at_the_grace(cluster):
    node = cluster.followers()[0]
    push = "redis.call('INCR', 'calls') redis.call('LPUSH', 'queue', ARGV[1])"
    with connect(node, 1) as app:
        for start in ("redis.call('DEL', 'none') ", "#!lua flags=allow-oom\n"):
            app.call("FLUSHDB")
            replies = app.pipeline([("EVAL", start + push, 0, VALUE)] * 700)
            replies += [app.pipeline([("EVAL", start + push, 0, VALUE)])[0] for _ in range(20)]
            expect(str(replies[-1]).startswith(FULL % 1), "the last reply: %s", replies[-1])
            expect_equal([int(app.call("GET", "calls")), app.call("LLEN", "queue")], [replies.count(None)] * 2, "the writes")
        app.call("FLUSHDB")
        while app.pipeline([("EVAL", start + push, 0, VALUE * 10)])[0] is None:
            expect(usage(node, 1)["bytes"] <= 2 * MB, "the database is beyond its grace")
        expect(usage(node, 1)["bytes"] > 1.9 * MB, "the script has not used the grace")
        configure(node, "database-limits", "1=100kb")
        app.call("EVAL", "redis.call('SET', 'job', redis.call('RPOP', 'queue'):sub(1, 1000))", 0)  # it shrinks the database


@cluster_test(1, flags=["--maxmemory", "8mb", "--maxmemory-policy", "allkeys-lru", "--evict-databases", "0",
                        "--database-limits", "0=4mb,1=1mb"])
def a_write_larger_than_the_limit_is_refused_and_evicts_nothing(cluster):
    node = cluster.nodes[0]
    with connect(node, 0) as cache, connect(node, 1) as app:
        store(cache, "page", 900)
        for client, database in ((cache, 0), (app, 1)):
            for command in (("SETBIT", "k", 48000000, 1), ("IDMP", "app", "1", "SETRANGE", "k", 6000000, "x"),
                            ("SET", "k", "x" * 4200000), ("EVAL", "redis.call('SETBIT', 'k', 48000000, 1)", 0)):
                expect_equal(refusal(client, *command), FULL % database, "the error of %s" % command[0])
            reply = transaction(client, ("SET", "a", 1), ("SETBIT", "k", 48000000, 1))
            expect(FULL % database in str(reply), "a transaction: %s", reply)
        app.call("SADD", "set", "x" * 300000)
        expect_equal(app.call("SUNIONSTORE", "union", *["set"] * 5), 1, "a write of which only the bound is too large")
        expect_equal([cache.call("DBSIZE"), app.call("DBSIZE")], [900, 2], "the keys")


@cluster_test(1, flags=["--database-limits", "1=100kb"])
def workers_drain_a_full_queue(cluster):
    with connect(cluster.nodes[0], 1) as app:
        app.pipeline([("EVAL", "redis.call('LPUSH', 'queue', ARGV[1])", 0, VALUE)] * 100)
        take = "local job = redis.call('RPOPLPUSH', 'queue', 'active') redis.call('SET', 'lock', 1) return job"
        for command in (("LMOVE", "queue", "active", "RIGHT", "LEFT"), ("BLMOVE", "queue", "active", "RIGHT", "LEFT", 1),
                        ("RPOPLPUSH", "queue", "active"), ("BRPOPLPUSH", "queue", "active", 1), ("EVAL", take, 0)):
            expect_equal(app.call(*command), VALUE.encode(), "the job of %s" % command[0])
        expect_equal(refusal(app, "LPUSH", "queue", "job"), FULL % 1, "the producer's error")


@cluster_test(1, flags=["--database-limits", "1=100kb"])
def payments_between_ledgers_stop_at_the_limit(cluster):
    with connect(cluster.nodes[0], 1) as app:
        app.call("LEDGER.OPEN", "east", "alice", "UNIT", "EUR", "NOFLOOR")
        app.call("LEDGER.OPEN", "west", "bob", "UNIT", "EUR")
        payment = ("alice", "bob", 1, "UNIT", "EUR", "DATA", "x" * 1000)
        replies = [app.pipeline([("LEDGER.SEND", "east", "west", n, *payment)])[0] for n in range(300)]
        expect(isinstance(replies[0], bytes | list), "the first payment: %r", replies[0])
        expect_equal(str(replies[-1]), FULL % 1, "the last payment")


@cluster_test(3)
def protected_and_evictable_databases_are_not_swapped(cluster):
    configure(cluster.leader(), "evict-databases", "0,3")
    with cluster.followers()[0].client() as client:
        client.call("SET", "k", "v")
        for command in (("SWAPDB", 0, 1), ("SWAPDB", 2, 3), ("EVAL", "return redis.call('SWAPDB', 0, 1)", 0)):
            expect("evict-databases" in expect_error(client, "ERR", *command), "the error of %s", command)
        expect("evict-databases" in str(transaction(client, ("SWAPDB", 1, 0))[0]), "the error in a transaction")
        expect_equal([client.call(*words) for words in (("SWAPDB", 1, 2), ("GET", "k"), ("SWAPDB", 0, 3), ("GET", "k"))],
                     ["OK", b"v", "OK", None], "databases of one kind")


@cluster_test(3, flags=["--database-limits", "1=1mb"])
def a_cache_above_its_limit_evicts_only_its_own_keys(cluster):
    node = cluster.followers()[0]
    with connect(node, 0) as other, connect(node, 1) as cache:
        store(other, "old", 100, "EX", 100)
        for policy in ("allkeys-lfu", "allkeys-random", "volatile-lru", "volatile-ttl"):
            configure(node, "maxmemory-policy", policy)
            store(cache, policy, 1000, "EX", 9999)
            cache.call("EVAL", "for i = 1, 200 do redis.call('SET', 's' .. i, ARGV[1], 'EX', 9999) end", 0, VALUE)
            wait_for(lambda: 0.98 * MB < usage(node, 1)["bytes"] <= MB, what="the cache to be at its limit under " + policy)
        configure(node, "database-limits", "1=100kb")
        wait_for(lambda: usage(node, 1)["bytes"] <= 102400, what="an idle cache to shrink to a lower limit")
        cache.call("SET", "persistent", "x" * 60000)
        cache.call("APPEND", "persistent", "x" * 50000)
        wait_for(lambda: cache.call("DBSIZE") == 1, what="the keys with a TTL to go")
        expect_equal(refusal(cache, "SET", "k", "v", "EX", 9), FULL % 1, "the error without evictable keys")
        cache.call("EXPIRE", "persistent", 999)
        wait_for(lambda: cache.once("SET", "k", "v"), what="the cache to take writes again")
        expect_equal([other.call("DBSIZE"), usage(node, 0)["evicted_keys"]], [100, 0], "the other database")


@cluster_test(1, flags=["--maxmemory", "2mb", "--maxmemory-policy", "allkeys-lru", "--evict-databases", "2"])
def a_burst_of_a_cache_is_not_refused_but_protected_data_stops_at_maxmemory(cluster):
    node = cluster.nodes[0]
    with connect(node, 0) as app, connect(node, 2) as cache:
        store(app, "state", 450)
        replies = cache.pipeline([("SET", i, VALUE) for i in range(3000)])
        expect_equal({str(reply) for reply in replies}, {"OK"}, "the replies to a pipeline larger than the cache")
        replies = [app.pipeline([("SET", i, VALUE)])[0] for i in range(200)]
        expect("'maxmemory'" in str(replies[-1]), "the last reply: %s", replies[-1])
        expect_equal(app.call("DBSIZE"), 450 + replies.count("OK"), "the protected keys")
        expect(int(node.info()["mem_logical"]) <= 2 * MB, "the data is above maxmemory")
        expect_equal([w["code"] for w in json.loads(node.call("LOCKSTEP", "WARNINGS"))], ["memory"], "the warnings")


@cluster_test(1, flags=["--maxmemory", "2mb", "--maxmemory-policy", "allkeys-lru", "--evict-databases", "2"])
def ledgers_do_not_count_on_the_memory_of_protected_keys(cluster):
    node = cluster.nodes[0]
    with node.client() as app:
        store(app, "state", 400)
        app.call("LEDGER.OPEN", "books", "a")
    info = wait_for(lambda: int((info := node.info("ledgers"))["ledgers"]) == 1 and info, what="the ledger to be counted")
    expect(int(info["ledger_room_bytes"]) < MB // 2, "ledgers expect %s more bytes", info["ledger_room_bytes"])


@sharded_test([1, 1])
def each_shard_has_the_limit_and_moves_ignore_it(cluster):
    first, second = cluster.shards
    here, there, large = cluster.key_in(first), cluster.key_in(second), cluster.key_in(second, "large")
    configure(second.leader(), "database-limits", "1=100kb")
    with connect(first.leader(), 1) as app, connect(first.leader(), 0) as other:
        app.call("SET", here, "v")
        other.call("SET", here, "v")
        retried = ("IDMP", "app", "1", "MSET", here, "v", there, "v")
        app.call(*retried)
        app.call("SET", large, "x" * 60000)
        app.call("APPEND", large, "x" * 50000)
        both = "redis.call('GET', KEYS[1]) return redis.call('SET', KEYS[2], 1)"
        for client, *command in ((app, "SET", there, 1), (app, "MSET", here, 1, there, 1), (app, "RENAME", here, there),
                                 (app, "IDMP", "app", "2", "MSET", here, 1, there, 1), (app, "EVAL", both, 2, here, there),
                                 (app, "EVAL", "redis.call('MSET', KEYS[1], 1, KEYS[2], 1)", 2, here, there),
                                 (other, "COPY", here, there, "DB", 1, "REPLACE")):
            expect(refusal(client, *command).startswith(FULL % 1), "the error of %s", command)
        expect_equal(str(transaction(app, ("SET", here, 1), ("SET", there, 1))), DISCARDED + FULL % 1, "a transaction")
        grow = ("redis.call('SET', KEYS[1], 1) for i = 1, 12 do redis.call('APPEND', KEYS[2], ARGV[1]) end",
                2, here, large, "x" * 10000)
        expect(refusal(app, "EVAL", *grow).startswith(FULL % 1), "a script that has begun to write in the other shard")
        expect_equal(app.call(*retried), "OK", "a retry")
        expect_equal(app.call("MGET", here, there), [b"v", b"v"], "the values after the refusals")
        expect_equal(other.call("MSET", here, 1, there, 1), "OK", "another database")
        expect_equal(app.call("RENAME", there, here), "OK", "leaving the full shard")
        expect_equal(app.call("EVAL", both, 2, there, here), "OK", "a script that writes in the other shard")
        expect("Database 1 of shard s1 is full" in wait_for(lambda: "full" in (text := status(first)) and text), "status")

        cluster.move("0-8191", second)
        expect_equal(app.call("EXISTS", here, large), 2, "the keys after a move into the full database")
        expect_equal(refusal(app, "SET", here, 1), FULL % 1, "the error after the move")


def status(cluster):
    return run("status", "--addr", addr(cluster), "--timeout-ms", 30000)


@cluster_test(1)
def a_restored_cluster_has_the_database_rules(cluster):
    node, path = cluster.nodes[0], os.path.join(cluster.dir, "backup")
    configure(node, "evict-databases", "0", "database-limits", "1=1kb", "maxmemory", "1mb",
              "maxmemory-policy", "allkeys-random")
    with connect(node, 1) as app:
        app.call("SET", "state", "x" * 600)
        app.call("APPEND", "state", "x" * 600)
    run("backup", path, "--addr", addr(cluster))
    with RestoredCluster(1, path) as restored, connect(restored.nodes[0], 1) as app, restored.nodes[0].client() as cache:
        store(cache, "page", 2000)
        expect_equal([app.call("EXISTS", "state"), refusal(app, "SET", "k", "v")], [1, FULL % 1], "the protected database")


@test
def database_rules_wait_for_feature_level_11():
    older = os.path.join(BUILD, "tests", "integration", "lockstepd_level_10")
    if not os.path.exists(older):
        raise Skip("no %s" % older)
    with Cluster(3, binary=older) as cluster:
        with cluster.followers()[0].client() as client:
            for pair in (("evict-databases", "0"), ("database-limits", "1=1mb")):
                expect("level 11" in expect_error(client, "ERR", "CONFIG", "SET", *pair), "the error of %s", pair)
        cluster.binary = lockstepd_path()
        expect("evict-databases" not in status(cluster), "a warning without the option")
        for node in [*cluster.followers(), cluster.leader()]:  # no leader stores its default, which would override this flag
            node.restart(["--evict-databases", "0"])
            cluster.wait_serving()
            wait_for(lambda: "evict-databases is set on this node, but" in node.log_text(), what="the warning in the log")
            wait_for(lambda: "evict-databases of node %d is not in force" % node.id in status(cluster), what="the warning")
        all_connected(cluster)
        wait_for(lambda: upgrade(cluster), what="the upgrade")
        with cluster.followers()[0].client() as client:
            wait_for(lambda: "evict-databases" in str(client.pipeline([("SWAPDB", 0, 1)])[0]), what="the stored option")
        configure(cluster.followers()[0], "database-limits", "1=1mb")
        cluster.wait_converged()
        expect("not in force" not in status(cluster), "a warning after the upgrade")


@test
def a_cache_overflows_a_hundred_times_and_no_protected_key_is_lost():
    """Through failovers, a restart of all nodes of a shard, a slot move, and all policies."""
    policies = ["allkeys-lfu", "allkeys-lru", "allkeys-random", "volatile-lfu", "volatile-lru", "volatile-random",
                "volatile-ttl"]
    room = 2 * MB // len(VALUE)  # values that fit into both shards
    with ShardedCluster([3, 1], flags=["--maxmemory", "1mb", "--maxmemory-policy", "allkeys-random"]) as cluster:
        first, second = cluster.shards
        node, state = second.nodes[0], []
        configure(node, "evict-databases", "2")
        with connect(node, 0) as app, connect(node, 2) as cache:
            for overflow in range(100):
                if overflow % 10 == 0:
                    configure(node, "maxmemory-policy", policies[overflow // 10 % len(policies)])
                if overflow % 20 == 5:
                    old = first.leader()
                    old.kill()
                    first.wait_leader(other_than=old)
                    old.start()
                elif overflow == 50:
                    first.kill_all()
                    first.start()
                elif overflow == 35:
                    cluster.move("0-2047", second, wait=False)
                keys = ["%d:%d" % (overflow, i) for i in range(10)]  # the cache has keys of these names, too
                app.write_all([("SET", key, key, *(("EX", 900) if i % 2 else ())) for i, key in enumerate(keys)])
                state += keys
                store(cache, "%d:" % overflow, room + 1, "EX", 9999)
            cluster.wait_idle()
            expect(0 in cluster.slots_of(second), "the slots have not moved")
            expect_equal(insist(lambda: app.call("MGET", *state)), [key.encode() for key in state], "the protected keys")
            expect(cache.call("DBSIZE") < room, "the cache has not overflowed")
        first.wait_serving()
        expect_same_content(first)


def percent_of_misses(n_protected):
    """LFU with room for a tenth of 20,000 keys, whose popularity follows Zipf's law with an exponent of 0.9."""
    n_keys, room, value = 20000, 2000, "v" * 100
    trace = random.Random(1).choices(range(n_keys), [(i + 1) ** -0.9 for i in range(n_keys)], k=120000)
    with Cluster(3, flags=["--maxmemory-policy", "allkeys-lfu", "--evict-databases", "0"]) as cluster:
        node, misses = cluster.followers()[0], 0
        with connect(node, 1) as app, connect(node, 0) as cache:
            for at in range(0, n_protected, 9000):
                app.call("EVAL", "for i = ARGV[1] + 1, ARGV[1] + 9000 do redis.call('SET', 'k' .. i, 1) end", 0, at)
            cache.write_all([("SET", "k%05d" % (n_keys + i), value) for i in range(room)])
            cluster.wait_converged()  # INFO shows only what the follower has applied
            limit = usage(node, 0)["bytes"] + usage(node, 1)["bytes"]
            # Eviction keeps 1/256 of maxmemory free: the cache must get the same room in both runs.
            configure(node, "maxmemory", limit * 256 // 255)
            for at in range(0, len(trace), 100):
                keys = ["k%05d" % key for key in trace[at:at + 100]]
                missed = [key for key, found in zip(keys, cache.call("MGET", *keys)) if found is None]
                cache.write_all([("SET", key, value) for key in dict.fromkeys(missed)])
                app.call("MGET", *("k%d" % (at + i) for i in range(100)))
                misses += len(missed) if at >= len(trace) // 2 else 0
            expect_equal(app.call("DBSIZE"), n_protected, "the protected keys")
    return 100 * misses / (len(trace) // 2)


@test
def protected_keys_cost_a_cache_no_hits():
    alone, beside = percent_of_misses(0), percent_of_misses(198000)
    note = "%.1f %% of misses alone, %.1f %% if 99 %% of the keys are protected" % (alone, beside)
    expect(abs(beside - alone) <= 1, "%s", note)
    return note


@test
def every_view_shows_the_databases_and_warns_of_a_limit():
    flags = ["--maxmemory-policy", "allkeys-lru", "--evict-databases", "0", "--database-limits", "0=100kb,5=100kb"]
    with HealthCluster(3, flags=flags) as cluster:
        node = cluster.followers()[0]
        port = cluster.health_ports[node.id]
        with connect(node, 0) as cache, connect(node, 5) as app:
            store(cache, "page", 100)
            app.call("SET", "a", "x" * 50000)
            expect(not any("is set on this node" in n.log_text() for n in cluster.nodes), "a dormant option is logged")
            wait_for(lambda: usage(node, 0)["bytes"] <= 102400, what="the cache to be at its limit")
            expect("database-limit" not in codes(port), "a warning of a cache at its limit")
            app.call("SET", "b", "x" * 45000)
            kept = cache.call("DBSIZE")
        cluster.wait_converged()
        expect("Database 5 is near its limit" in status(cluster), "status does not name the database")
        cached, state, values = usage(node, 0), usage(node, 5), metrics(port)
        expect_equal([cached["evicted_keys"], cached["evictable_keys"]], [100 - kept, kept], "INFO of the cache")
        expect_equal([state[name] for name in ("limit", "full_percent", "evictable_keys", "evicted_keys")],
                     [102400, 92, 0, 0], "INFO")
        expect_equal(cached["bytes"] + state["bytes"], int(node.info()["mem_logical"]), "the bytes")
        expect_equal([values[name] for name in ('lockstep_db_bytes{db="db5"}', 'lockstep_db_limit_bytes{db="db5"}',
                                                'lockstep_db_evicted_keys_total{db="db0"}',
                                                'lockstep_warnings_by_code{code="database-limit"}')],
                     [state["bytes"], 102400, 100 - kept, 1], "/metrics")
        expect_equal([(d["number"], d["bytes"], d["evicted_keys"]) for d in document(port)["groups"][0]["databases"]],
                     [(0, cached["bytes"], 100 - kept), (5, state["bytes"], 0)], "the console's document")
        top = ("top", "--interval", 0.1, "--timeout-ms", 30000, "--addr", addr(cluster))
        expect({"database": 5, "bytes": state["bytes"], "full_percent": 92, "evicted_per_s": 0}
               in json.loads(run(*top, "--json"))["databases"], "top --json lacks the database")
        expect(any(line.split()[:1] == ["5"] and "92%" in line for line in run(*top).splitlines()), "top lacks the database")
        node.call("CONFIG", "RESETSTAT")
        expect_equal(usage(node, 0)["evicted_keys"], 0, "the evictions after RESETSTAT")


@test
def the_console_shows_the_databases():
    if missing := browser.missing():
        raise Skip("%s is not installed: ./dev deps browser" % missing)
    with HealthCluster(1, flags=["--database-limits", "7=2mb"]) as cluster, browser.Browser() as window:
        window.open("http://%s:%d/" % (HOST, cluster.health_ports[1]))
        wait_for(lambda: "0 B of 2.0 MiB" in window.run("return document.body.textContent"), what="the database's row")
        expect_equal(window.complaints(), [], "errors in the browser")
