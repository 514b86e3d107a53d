"""Writes whose growth depends on the data, near the limits: what doesn't fit is refused whole, and what fits is executed."""
from cluster import Cluster, RespError, wait_for
from harness import cluster_test, expect, expect_equal, expect_error, test
from test_memory_account import limited, need_real_sizes
from test_tiering import LIMITS, tiered, value

MIB = 1 << 20


def small(size, *flags):
    """Each node has about 75 MB for data."""
    need_real_sizes()
    return limited(Cluster(size, flags=["--election-timeout-ms", "2000", *flags]), "ulimit -d 256000; exec")


def transaction(client, commands):
    return client.pipeline([("MULTI",), *commands, ("EXEC",)])[-1]


def is_oom(reply):
    return isinstance(reply, RespError) and "OOM " in str(reply)


def add_members(client, key, n):
    client.pipeline([("ZADD", key, *(word for i in range(at, at + 1000) for word in (i % 100, i)))
                     for at in range(0, n, 1000)])


@test
def small_writes_and_their_copies_are_refused_together():
    pushes = [("RPUSH", "list", "%0900d" % n) for n in range(5000)]
    copies = [("SORT", "list", "BY", "nosort", "STORE", n) for n in range(100)]
    with small(3) as cluster, cluster.followers()[0].client() as client:
        reply = transaction(client, pushes + copies)
        expect(is_oom(reply) and reply.code == "EXECABORT", "the reply is %.100r", reply)
        expect_equal(client.call("DBSIZE"), 0, "the keys after the refusal")
        expect_equal(transaction(client, pushes + copies[:10])[-10:], [5000] * 10, "fewer copies")


@test
def copies_of_a_sorted_set_still_fit_when_a_snapshot_is_loaded():
    """Until then they share their memory. Afterwards each takes far more than its logical size."""
    with small(1) as cluster:
        node = cluster.nodes[0]
        with node.client() as client:
            add_members(client, "z", 200000)
            replies = client.pipeline([("COPY", "z", n) for n in range(100)])
            expect(replies[:8] == [1] * 8 and is_oom(replies[-1]), "the replies are %.200r", replies)
        node.call("LOCKSTEP", "SNAPSHOT", "TAKE")
        node.restart()
        leader = cluster.wait_leader(timeout=180)  # it builds eight million members
        expect_equal(leader.call("DBSIZE"), 1 + replies.count(1), "the keys")


@test
def indexes_that_exhaust_the_memory_are_discarded_until_there_is_room():
    """Each takes a page of address space for each size of its blocks."""
    with small(1) as cluster, cluster.nodes[0].client() as client:
        for n in range(64):
            client.call("FT.CREATE", n, "SCHEMA", "t", "TAG")
            client.call("FT.SEARCH", n, "*")
        expect_equal(client.call("HSET", "document", "t", "x"), 1, "the reply")
        expect_equal({client.call("FT.SEARCH", n, "*", "LIMIT", 0, 0)[0] for n in range(64)}, {1}, "the small indexes")
        sizes = [int(16 * 1.04 ** n) for n in range(120)]
        expect_equal(len(transaction(client, [("HSET", "k" * size, "t", "y") for size in sizes])), 120, "the replies")
        replies = client.pipeline([("FT.SEARCH", n, "@t:{x}", "NOCONTENT") for n in range(64)])
        discarded = [n for n, reply in enumerate(replies) if is_oom(reply)]
        expect(0 < len(discarded) < 64, "%d indexes are discarded", len(discarded))
        client.pipeline([("FT.DROPINDEX", n) for n in range(64) if n != discarded[0]])
        wait_for(lambda: client.call("FT.SEARCH", discarded[0], "@t:{x}", "NOCONTENT") == [1, b"document"])


@test
def large_strings_that_fit_are_copied_combined_and_edited():
    with small(1) as cluster, cluster.nodes[0].client() as client:
        client.call("SETRANGE", "a", 25 * MIB, "x")
        expect_equal(client.call("COPY", "a", "b"), 1, "a copy that fills the memory")
        expect_error(client, "OOM", "COPY", "a", "c")
        expect_equal(client.pipeline([("SETBIT", "ab"[n % 2], 8 * 24 * MIB + n, 1) for n in range(20)]), [0] * 20, "edits")
        client.call("DEL", "b")
        expect_equal(client.call("BITOP", "NOT", "b", "a"), 25 * MIB + 1, "a result that is built aside")


@cluster_test(3, flags=["--maxmemory", "40mb", "--maxmemory-policy", "volatile-lru"])
def a_full_cache_evicts_for_a_copy_only_if_that_can_fit(cluster):
    with cluster.followers()[0].client() as client:
        client.call("SETRANGE", "large", 15 * MIB, "x")
        client.write_all([("SET", n, "v" * 100000, "EX", 3600) for n in range(250)])
        expect(is_oom(transaction(client, [("COPY", "large", name) for name in "abc"])), "three copies were made")
        expect_equal(client.call("DBSIZE"), 251, "the keys after the refusal")
        expect_equal(client.pipeline([("COPY", "large", "a"), ("APPEND", "a", "y")]), [1, 15 * MIB + 2], "one copy")
        expect(90 < client.call("DBSIZE") < 110, "%d keys are left", client.call("DBSIZE"))


@cluster_test(1, flags=["--database-limits", "0=16mb"])
def a_transaction_or_pipeline_stays_within_the_limit_of_its_database(cluster):
    bits = [("SETBIT", day, 88000000, 1) for day in range(12)]
    with cluster.nodes[0].client() as client:
        reply = transaction(client, bits)
        expect(is_oom(reply) and "database 0" in str(reply), "the reply is %.100r", reply)
        expect_equal(client.call("DBSIZE"), 0, "the keys after the transaction")
        expect_equal([is_oom(reply) for reply in client.pipeline(bits)], [False] + [True] * 11, "the refused commands")
        client.pipeline([("SELECT", 1), *(("SETRANGE", "k%d" % n, MIB, "x") for n in range(30))])
        expect(is_oom(transaction(client, [("MOVE", "k%d" % n, 0) for n in range(30)])), "the keys were moved")


@cluster_test(3)
def a_measured_transaction_replies_as_any_other(cluster):
    with cluster.followers()[0].client() as client:
        client.call("FT.CREATE", "i", "SCHEMA", "t", "TAG")
        client.call("WATCH", "a")
        replies = transaction(client, [("HSET", "a", "t", "x"), ("COPY", "a", "b"), ("OBJECT", "REVISION", "b"),
                                       ("FT.SEARCH", "i", "@t:{x}", "LIMIT", 0, 0)])
        expect_equal(replies, [1, 1, client.call("OBJECT", "REVISION", "b"), [2]], "the replies")
        client.call("WATCH", "a")
        cluster.leader().call("HSET", "a", "t", "y")
        expect_equal([transaction(client, [("COPY", "a", "c")]), client.call("EXISTS", "c")], [None, 0], "a conflict")
        wait_for(lambda: cluster.followers()[0].info("commandstats")["cmdstat_copy"].startswith("calls=1,"))


@cluster_test(3, flags=["--notify-keyspace-events", "Ez"])
def followers_store_a_small_result_of_much_work(cluster):
    follower = cluster.followers()[0]
    with follower.client() as client, follower.client() as listener:
        add_members(client, "a", 20000)
        client.pipeline([("COPY", "a", "b"), ("ZADD", "a", 1.5, "only"), ("SET", "to", 1, "EX", 1000)])
        listener.call("SUBSCRIBE", "__keyevent@0__:zdiffstore")
        cluster.wait_converged()  # the follower's own COPY looks a key up
        hits = follower.info("stats")["keyspace_hits"]
        expect_equal(client.call("ZDIFFSTORE", "to", 2, "a", "b"), 1, "the reply")
        expect_equal(listener.read()[2], b"to", "the event")
        expect_equal(follower.info("stats")["keyspace_hits"], hits, "the follower's lookups")
        expect_equal(client.pipeline([("ZRANGE", "to", 0, -1, "WITHSCORES"), ("TTL", "to")]), [[b"only", b"1.5"], -1],
                     "the key")


@test
def a_small_follower_outlives_writes_over_all_its_cold_values():
    with tiered(3, limits=LIMITS, only=[3]) as cluster:
        follower = cluster.nodes[2]
        if cluster.leader() is follower:
            follower.call("LOCKSTEP", "TRANSFER", 1)
        wait_for(lambda: cluster.leader() is not follower, what="a large node leads")
        with cluster.leader().client() as client:
            for n in range(200):
                client.call("SETBIT", n, 8000000 - n, 1)
            expect_equal(client.call("BITOP", "OR", "all", *range(200)), 1000001, "BITOP, which borrows its values")
            sets = ["s%d" % n for n in range(40000)]
            for at in range(0, len(sets), 500):
                client.pipeline([("SADD", name, value(0, 3900)) for name in sets[at:at + 500]])
            expect_error(client, "OOM", "SUNIONSTORE", "union", *sets)
            expect_error(client, "OOM", "IDMP", "test", 1, "SINTERCARD", len(sets), *sets)
            expect_equal(client.call("SUNIONSTORE", "union", *sets[:2000]), 1, "fewer sets")
        wait_for(lambda: "keys=40202," in follower.info("keyspace").get("db0", ""), what="the follower has all keys")


@test
def a_tiered_node_that_is_full_of_pinned_values_still_removes_data():
    """A value can't be spilled under a name of more than 1 KiB."""
    with tiered(1, limits=LIMITS) as cluster, cluster.nodes[0].client() as client:
        token = client.call("LOCK", "job", "PX", 600000)
        client.call("RPUSH", "queue", 1, 2)
        for at in range(0, 24000, 500):
            client.pipeline([("HSET", n, "data", value(0, 3500), "token", "t") for n in range(at, at + 500)])
        client.call("HEXPIRE", 23998, 3600, "FIELDS", 1, "token")
        replies = [transaction(client, [("RENAME", n, "%01025d" % n) for n in range(at, at + 500)])
                   for at in range(0, 23500, 500)]
        expect(not any(map(is_oom, replies[:12])) and is_oom(replies[-1]), "the refusals are %s", list(map(is_oom, replies)))
        removals = [("LPOP", "queue"), ("DELEX", "job", "IFEQ", token), ("HDEL", 23999, "data"),
                    ("HPERSIST", 23998, "FIELDS", 1, "token"), ("EVAL", "return redis.call('LPOP', 'queue')", 0)]
        expect_equal(client.pipeline(removals), [b"1", 1, 1, [1], b"2"], "the replies")


@cluster_test(1)
def a_logged_result_goes_to_the_key_that_was_named(cluster):
    with cluster.nodes[0].client() as client:
        client.pipeline([("SADD", "a", *range(20000)), ("SADD", "b", *range(19995, 40000)), ("SADD", "", *range(30000))])
        client.call("SREM", "", *range(19997), *range(20000, 30000))
        expect_equal(client.pipeline([("SINTERSTORE", "d", "a", "b"), ("SCARD", "d")]), [5, 5], "the result")
        replies = client.pipeline([("SINTERSTORE", "e", *[""] * 2000, "a"), ("SCARD", "e")])
        expect_equal(replies, [3, 3], "the result of a source with an empty name")


@test
def a_measured_transaction_may_name_more_cold_values_than_fit():
    copy, keys = ("COPY", "small", "copy", "REPLACE"), range(1000)
    with tiered(1, limits=LIMITS) as cluster, cluster.nodes[0].client() as client:
        client.call("SET", "small", 1)
        for n in keys:
            client.call("SETRANGE", n, 200000, "x")
        client.call("WATCH", *keys)
        expect_equal(transaction(client, [copy]), [1], "with watched keys")
        expect_equal(transaction(client, [*(("EXPIRE", n, 3600) for n in keys), copy, ("DBSIZE",)]),
                     [1] * 1001 + [1002], "with changed keys")
        swapped = [("SWAPDB", 0, 1), ("SELECT", 1), ("MGET", *keys), ("SELECT", 0)]
        expect(is_oom(transaction(client, swapped)), "a read of all values was executed")
        expect_equal(transaction(client, [("DEL", *keys), copy]), [1000, 1], "with deleted keys")


@test
def a_measured_transaction_may_change_all_its_cold_values_twice():
    copy, keys = ("COPY", "small", "copy", "REPLACE"), range(1000)
    with tiered(1, limits=LIMITS) as cluster, cluster.nodes[0].client() as client:
        client.call("SET", "small", 1)
        for n in keys:
            client.call("SETRANGE", n, 200000, "x")
        appends = [("APPEND", n, "y") for n in keys]
        expect_equal(transaction(client, [*appends, copy, *appends]), [200002] * 1000 + [1] + [200003] * 1000, "twice")
        pinned = [("SETRANGE", n, 2 * MIB, "z") for n in keys]
        for second_pass in pinned, [*pinned, *(("DEL", n) for n in keys)]:
            expect(is_oom(transaction(client, [*appends, copy, *second_pass])), "the values have outgrown the memory")
        renames = [("RENAME", n, "new:%d" % n) for n in keys]
        replies = transaction(client, [("IDMP", "test", 1), *appends, copy, *renames])
        expect_equal(replies[-2001:], [200004] * 1000 + [1] + ["OK"] * 1000, "then renamed")
        appends = [("APPEND", "new:%d" % n, "y") for n in keys]
        replies = transaction(client, [*appends, copy, ("DEL", *(append[1] for append in appends)), ("FLUSHALL",)])
        expect_equal(replies, [200005] * 1000 + [1, 1000, "OK"], "then deleted")


@test
def a_refused_transaction_evicts_nothing_from_a_small_node():
    with small(1, "--maxmemory-policy", "allkeys-lru") as cluster, cluster.nodes[0].client() as client:
        for n in range(40):
            client.call("SETRANGE", n, MIB, "x")
        expect(is_oom(transaction(client, [("COPY", 0, "copy:%d" % n) for n in range(300)])), "the copies were made")
        expect_equal(client.call("DBSIZE"), 40, "the keys")


@cluster_test(1, flags=["--maxmemory", "16mb", "--maxmemory-policy", "volatile-lru"])
def a_large_write_is_refused_if_too_few_keys_can_be_evicted(cluster):
    with cluster.nodes[0].client() as client:
        client.call("SETRANGE", "large", 10 * MIB, "x")
        client.write_all([("SET", n, "v" * 100, "EX", 3600) for n in range(20000)])
        expect_error(client, "OOM", "COPY", "large", "copy")
        expect_error(client, "OOM", "SET", "other", "v" * (8 * MIB))
        expect_equal(client.call("DBSIZE"), 20001, "the keys after the refusals")
        client.call("LOCKSTEP", "SNAPSHOT", "TAKE")
    cluster.nodes[0].restart()
    expect_equal(cluster.leader().call("SETRANGE", "other", 5 * MIB, "x"), 5 * MIB + 1, "a write that evictions make fit")


@cluster_test(1, flags=["--maxmemory", "16mb"])
def a_key_that_a_refused_del_leaves_is_measured(cluster):
    with cluster.nodes[0].client() as client:
        client.pipeline([("SETRANGE", "large", MIB, "x"), ("LEDGER.OPEN", "books", "a", "NOFLOOR"),
                         ("LEDGER.OPEN", "books", "b"), ("LEDGER.TRANSFER", "books", "t", "a", "b", 5)])
        reply = transaction(client, [("DEL", "large", "books"), *(("COPY", "large", n) for n in range(30))])
        expect(is_oom(reply), "the reply is %.100r", reply)


@cluster_test(1, flags=["--maxmemory", "8mb"])
def postings_count_after_a_deletion_and_for_a_renamed_key(cluster):
    text = " ".join("w%d" % n for n in range(4000))
    with cluster.nodes[0].client() as client:
        client.pipeline([("FT.CREATE", n, "PREFIX", 1, "doc:", "SCHEMA", "t", "TEXT") for n in range(4)])
        client.pipeline([("SETRANGE", "large", 6 * MIB, "x"), ("HSET", "text", "t", text)])
        copies = [("COPY", "text", "doc:%d" % n) for n in range(200)]
        expect(is_oom(transaction(client, [("DEL", "large"), *copies])), "the copies were made")
        client.call("DEL", "large")
        renames = [each for n in range(200) for each in (("COPY", "text", "new"), ("RENAME", "new", "doc:%d" % n))]
        expect(is_oom(transaction(client, renames)), "the keys were renamed")
        client.call("HSET", "doc:new", "t", "a")
        stage = ("COPY", "text", "doc:new", "REPLACE")
        renames = [each for n in range(200) for each in (stage, ("RENAME", "doc:new", "doc:%d" % n))]
        expect(is_oom(transaction(client, renames)), "the keys were renamed from an indexed name")
        rewrite = "for i = 1, 30 do redis.call('DEL', 'doc:0') redis.call('COPY', 'text', 'doc:0') end return 1"
        expect_equal(client.call("EVAL", rewrite, 0), 1, "one document that is replaced many times")
        back = transaction(client, [("RENAME", "doc:0", "away"), ("RENAME", "away", "doc:0")] * 30)
        expect_equal(back, ["OK"] * 60, "one document that leaves the index and returns")
        client.call("SETRANGE", "large", 3 * MIB, "x")
        expect_equal(client.pipeline([("RENAME", "large", "doc:s"), ("MOVE", "doc:s", 1)]), ["OK", 1], "a string")


def used_bytes(node):
    return int(node.info()["mem_logical"])


@cluster_test(1, flags=["--maxmemory", "32mb"])
def fields_outside_the_schema_need_no_postings(cluster):
    with cluster.nodes[0].client() as client:
        client.call("FT.CREATE", "i", "PREFIX", 1, "doc:", "SCHEMA", "t", "TEXT")
        client.pipeline([("HSET", "new:%d" % n, "t", "title", "blob", "b" * 8000) for n in range(700)])
        move = "for i = 0, 699 do redis.call('RENAME', 'new:' .. i, 'doc:' .. i) end return 1"
        expect_equal(client.call("EVAL", move, 0), 1, "the script")
        expect_equal(client.call("HSET", "doc:large", "blob", "b" * (8 * MIB)), 1, "a large field")


def words(n, separator=" "):
    """Those of different `n` differ."""
    return separator.join("%x" % (n * 2000 + i) for i in range(2000))


@cluster_test(1, flags=["--maxmemory", "8mb"])
def a_script_may_replace_all_words_of_a_large_index(cluster):
    replace = "for i = 1, #ARGV do redis.call('HSET', i, 't', ARGV[i]) redis.call('HINCRBY', i, 'n', 1) end"
    with cluster.nodes[0].client() as client:
        client.pipeline([("FT.CREATE", "i", "SCHEMA", "t", "TEXT", "n", "NUMERIC"), ("FT.SEARCH", "i", "*")])
        for first in 1000, 2000:
            client.call("EVAL", replace, 0, *map(words, range(first, first + 100)))
            expect(6 * MIB < used_bytes(cluster.nodes[0]) < 8 * MIB, "the data takes %d bytes", used_bytes(cluster.nodes[0]))


@cluster_test(1, flags=["--maxmemory", "8mb"])
def small_writes_that_bring_large_postings_are_refused(cluster):
    setups = {"HDEL from failed documents": (("SCHEMA", "t", "TEXT", "n", "NUMERIC"),
                                             "HSET", ("n", "n/a", "t"), ("HDEL", "n")),
              "one field under many names": (("SCHEMA", *(word for n in range(60) for word in ("t", "AS", n, "TEXT"))),
                                             "HSET", ("other",), ("HSET", "t", words(0)[:1000])),
              "a path by position": (("ON", "JSON", "SCHEMA", "$[0]", "AS", "t", "TEXT"),
                                     "JSON.SET", ("$",), ("JSON.DEL", "$[0]"))}
    with cluster.nodes[0].client() as client:
        for name, (schema, setter, fields, (command, *arguments)) in setups.items():
            client.pipeline([("FLUSHALL",), ("FT.CREATE", "i", *schema), ("FT.SEARCH", "i", "*")])
            for n in range(200):
                client.call(setter, n, *fields, words(n) if setter == "HSET" else '["a", "%s"]' % words(n))
            expect(is_oom(transaction(client, [(command, n, *arguments) for n in range(200)])), "%s: it was executed", name)
            expect(not is_oom(transaction(client, [(command, 0, *arguments)])), "%s: one document was refused", name)


@cluster_test(1, flags=["--maxmemory", "8mb"])
def an_index_that_outgrows_the_memory_in_its_first_transaction_stops_no_writes(cluster):
    with cluster.nodes[0].client() as client:
        transaction(client, [("FT.CREATE", "i", "SCHEMA", "t", "TEXT"), ("FT.SEARCH", "i", "*"),
                             *(("HSET", n, "t", words(n // 2)) for n in range(200))])
        expect_equal(client.call("SET", "k", "v"), "OK", "a later write")
        expect_error(client, "OOM", "FT.SEARCH", "i", "*")
        client.call("DEL", *range(20, 200))
        wait_for(lambda: client.call("FT.SEARCH", "i", "*", "LIMIT", 0, 0) == [20], what="the index")
        client.call("SETRANGE", "large", 5 * MIB, "x")
        client.call("CONFIG", "SET", "maxmemory", "1mb")
        for _ in range(50):
            client.call("EVAL", "redis.call('DEL', 0) redis.call('HSET', 0, 't', ARGV[1])", 0, words(0))
        expect_equal(client.call("FT.SEARCH", "i", "*", "LIMIT", 0, 0), [20], "after writes that add nothing")
        client.pipeline([("FLUSHALL",), ("CONFIG", "SET", "maxmemory", "8mb")])
        many = [each for n in range(60) for each in (("FT.CREATE", n, "PREFIX", 1, "%d:" % n, "SCHEMA", "t", "TEXT"),
                                                     ("FT.SEARCH", n, "*"))]
        transaction(client, [*many, *(("HSET", "%d:%d" % (n % 60, n), "t", words(1000 + n)) for n in range(340))])
        expect(used_bytes(cluster.nodes[0]) <= 14 * MIB, "many small indexes take %d bytes", used_bytes(cluster.nodes[0]))


@cluster_test(1, flags=["--maxmemory", "16mb"])
def postings_stay_within_maxmemory(cluster):
    """Each transaction would add 20 to 40 MB, and fits if it has a quarter of its commands."""
    node = cluster.nodes[0]
    kinds = {"unique tags": [("HSET", "a:%d" % n, "g", words(n, ",")) for n in range(400)],
             "words in two documents": [("HSET", "a:%d" % n, "t", words(n // 2, " ")) for n in range(240)],
             "text in place of a larger field": [each for n in range(100) for each in (
                 ("HSET", "a:%d" % n, "blob", "b" * 20000), ("DEL", "a:%d" % n),
                 ("HSET", "a:%d" % n, "t", words(n, " "), "g", words(n, ",")), ("COPY", "a:%d" % n, "a:c%d" % n))],
             "a rename into more indexes": [each for n in range(100) for each in (
                 ("HSET", "a:%d" % n, "g", words(n, ",")), ("RENAME", "a:%d" % n, "a:wide:%d" % n))]}
    with node.client() as client:
        for kind, commands in kinds.items():
            client.call("FLUSHALL")
            schema = ["g", "TAG", *(["t", "TEXT"] if kind != "unique tags" else [])]
            client.pipeline([("FT.CREATE", n, "PREFIX", 1, "a:wide:" if n else "a:", "SCHEMA", *schema)
                             for n in range(5)] + [("FT.SEARCH", n, "*") for n in range(5)])
            expect(is_oom(transaction(client, commands)), "%s: the data takes %d bytes", kind, used_bytes(node))
            expect(not is_oom(transaction(client, commands[:len(commands) // 4])), "%s: a quarter was refused", kind)


@cluster_test(1, flags=["--maxmemory", "16mb"])
def writes_after_a_dropped_index_are_measured_without_its_documents(cluster):
    create = ("FT.CREATE", "i", "PREFIX", 1, "doc:", "SCHEMA", "t", "TAG")
    drop, documents = ("FT.DROPINDEX", "i", "DD"), [("HSET", "doc:%d" % n, "t", "x") for n in range(30)]
    copies = [("COPY", "large", "doc:%d" % n) for n in range(30)]
    with cluster.nodes[0].client() as client:
        client.pipeline([("SETRANGE", "large", MIB, "x"), *documents])
        expect_equal(transaction(client, [drop, *copies])[1:], [0] * 30, "copies onto keys that no index has")
        expect(is_oom(transaction(client, [create, drop, *copies])), "copies after a new index was dropped")
        client.call(*create)
        for before in [], documents, [("FT.ALIASADD", "alias", "i"), ("FT.DROPINDEX", "alias", "DD")]:
            expect(is_oom(transaction(client, [*before, drop, *copies])), "copies after %.50r", before)
        swap = [("FT.DROPINDEX", "i"), ("SWAPDB", 0, 1), ("SELECT", 1)]
        expect(is_oom(transaction(client, [*swap, *(("COPY", "large", n) for n in range(30)), ("SELECT", 0)])), "SWAPDB")
        expect_equal(transaction(client, [drop, create, *copies[:3]]), ["OK", "OK", 1, 1, 1], "copies that fit")
        expect_equal(client.call("DBSIZE"), 4, "the keys")


@test
def working_memory_must_fit_beside_the_earlier_results_of_its_transaction():
    with small(1) as cluster, cluster.nodes[0].client() as client:
        client.pipeline([("RPUSH", "list", *[1] * 10000)] * 220)
        client.call("SETRANGE", "string", MIB, "x")
        sort = ("SORT", "list", "LIMIT", 0, 1, "STORE", "sorted")
        expect(is_oom(transaction(client, [*(("COPY", "string", n) for n in range(70)), sort])), "it was executed")
        expect_equal(client.call(*sort), 1, "SORT by itself")
