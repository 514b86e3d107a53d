"""Indexes in one group of real nodes."""

import concurrent.futures
import contextlib
import random
import re
import select
import signal
import socket
import struct
import threading

from cluster import PATIENCE, Cluster, wait_for
from harness import expect, expect_equal, expect_error, expect_rss, test
from shards import ShardedCluster, sharded_test
from test_memory import address_space, peak_bytes

DOCUMENTS = 5000


def count(client, query="*"):
    return client.call("FT.SEARCH", "i", query, "LIMIT", 0, 0)[0]


def check_backfill(cluster, client):
    client.write_all([("HMSET", "k%d" % i, "n", i, "t", "word w%d" % i) for i in range(DOCUMENTS)])
    before = int(cluster.nodes[0].info()["used_memory"])
    client.call("FT.CREATE", "i", "PREFIX", 1, "k", "SCHEMA", "n", "NUMERIC", "SORTABLE", "t", "TEXT")
    for node in cluster.nodes:
        expect_equal(count(node), DOCUMENTS, "the first query")
    wait_for(lambda: int(cluster.nodes[0].info()["used_memory"]) > before + 100 * DOCUMENTS, what="the postings to count")
    for i, node in enumerate(cluster.nodes * 5):
        client.call("HSET", "k%d" % i, "n", -1)
        expect_equal(count(node, "@n:[-1 -1]"), i + 1, "a query after a write")


def check_protocols(node):
    query = ("FT.SEARCH", "i", "w77", "RETURN", 1, "n")
    with node.client() as client:
        expect_equal(client.call(*query), [1, b"k77", [b"n", b"77"]], "RESP2")
        expect_equal(client.call("FT.INFO", "i")[7][0][5:], [b"NUMERIC", "SORTABLE"], "a field in RESP2")
        expect_equal(client.call("FT.INFO", "i")[44:48:2], ["offset_bits_per_record_avg", "hash_indexing_failures"],
                     "the items that node-redis 4 reads by position")
        client.hello(3)
        row = {"id": b"k77", "extra_attributes": {b"n": b"77"}, "values": []}
        reply = {"attributes": [], "format": "STRING", "results": [row], "total_results": 1, "warning": []}
        expect_equal(client.call(*query), reply, "RESP3")
        expect_equal(client.pipeline([("MULTI",), ("SET", "x", 1), query, ("EXEC",)])[-1], ["OK", reply], "a transaction")
        expect_equal(client.call("FT.INFO", "i")["attributes"][0]["flags"], ["SORTABLE"], "a field in RESP3")


def check_limits(client):
    expect_error(client, "ERR", "EVAL", "return redis.call('FT.SEARCH', 'i', '*')", 0)
    expect_error(client, "ERR", "EVAL", "return redis.call('SWAPDB', 0, 1)", 0)
    client.call("CONFIG", "SET", "search-budget", 100)
    expect("work budget" in str(client.pipeline([("MULTI",), ("FT.SEARCH", "i", "word"), ("EXEC",)])[-1]), "no refusal")
    expect_error(client, "ERR", "FT.SEARCH", "i", "|".join(f"%%%w{i}%%%" for i in range(1000, 1020)))
    client.call("CONFIG", "SET", "maxmemory", "4mb", "maxmemory-policy", "noeviction")
    words = " ".join("%x" % i for i in range(1000))  # the keys would fit, but not their postings
    expect_error(client, "OOM", "EVAL", "for i = 1, 700 do redis.call('HSET', 'k' .. i, 't', ARGV[1]) end", 0, words)
    client.call("CONFIG", "SET", "search-budget", 20000, "maxmemory", "1mb", "maxmemory-policy", "noeviction")
    expect_error(client, "OOM", "HSET", "k", "n", 1)  # the keys alone take a quarter of that
    client.call("DEL", "x")
    client.call("CONFIG", "SET", "maxmemory-policy", "allkeys-lru")
    wait_for(lambda: count(client, "word") == client.call("DBSIZE") < DOCUMENTS, what="evictions")
    expect(count(client) > DOCUMENTS / 2, "too many keys were evicted")


@test
def queries_see_every_write_at_every_node():
    """Through a backfill, a kill of the leader and evictions, in both protocols."""
    with Cluster(3) as cluster:
        with cluster.nodes[0].client() as client:
            check_backfill(cluster, client)
        check_protocols(cluster.followers()[0])
        leader = cluster.leader()
        leader.call("SAVE")
        leader.kill()
        leader.start()
        cluster.wait_serving()
        with leader.client() as client:
            expect_equal(count(client, "word"), DOCUMENTS, "after the restart")
            check_limits(client)
        cluster.wait_converged()


@test
def writes_pass_a_long_query_which_then_finds_them():
    slow = "|".join(f"%%%w{i}%%%" for i in range(1000, 1400))
    with Cluster(3) as cluster, cluster.leader().client() as writer:
        writer.write_all([("HMSET", f"k{i}", "t", f"w{i}") for i in range(DOCUMENTS)])
        writer.call("FT.CREATE", "i", "PREFIX", 1, "k", "SCHEMA", "t", "TEXT")
        for node in cluster.leader(), cluster.followers()[0]:
            for mode in "stale", "session":
                with node.client() as reader:
                    reader.call("READMODE", mode)
                    wait_for(lambda: count(reader))
                    queries = [("FT.SEARCH", "i", f"%%%w1000%%%|{mode}{i}", "LIMIT", 0, 0) for i in range(3)]
                    expect(all(isinstance(r, list) for r in reader.pipeline(queries)), "a %s query failed", mode)
            with node.client() as reader:
                before, written = count(reader), 0
                reader.send("FT.SEARCH", "i", f"{slow}|-absent{node.id}", "LIMIT", 0, 0)
                while not select.select([reader.socket], [], [], 0)[0]:
                    written += writer.call("HSET", f"k{before + written}", "t", "new")
                found = reader.read()[0] - before
                expect(2 < found <= written, "%d of %d concurrent writes were found", found, written)


def check_view(writer, reader):
    """Each transfer keeps the sum of n, and raises that of m."""
    def transfer():
        taker, giver = f"{{a}}{random.randrange(4 * DOCUMENTS)}", f"{{a}}{random.randrange(4 * DOCUMENTS)}"
        return writer.pipeline([("MULTI",), ("HINCRBY", giver, "n", -1), ("HINCRBY", taker, "n", 1),
                                ("HINCRBY", "{a}0", "m", 1), ("EXEC",)])[-1][-1]

    def sums():
        return [int(number) for number in reader.read()[1][1::2]]

    query = ["FT.AGGREGATE", "i", "*", *["APPLY", "@n" + "+0" * 20, "AS", "n"] * 6,
             *"GROUPBY 0 REDUCE SUM 1 n AS n REDUCE SUM 1 m AS m".split()]
    first = last = transfer()
    reader.send(*query)
    while not select.select([reader.socket], [], [], 0)[0]:
        last = transfer()
    n, m = sums()
    expect(n == 0 and first <= m <= last, "sums of %d and %d during the transfers %d to %d", n, m, first, last)
    reader.socket.sendall(reader.encode(*query) + reader.encode("HINCRBY", "{a}0", "m", 1) + reader.encode(*query))
    expect_equal([sums(), reader.read(), sums()], [[0, last], last + 1, [0, last + 1]], "a pipeline")
    return last - m


def check_views(holder, nodes):
    with holder.client() as writer:
        writer.call("FT.CREATE", "i", "SCHEMA", "n", "NUMERIC", "m", "NUMERIC")
        writer.write_all([("HMSET", f"{{a}}{i}", "n", 0) for i in range(4 * DOCUMENTS)])
        for node in nodes:
            with node.client() as reader:
                expect(max(check_view(writer, reader) for _ in range(2)) > 1, "no write has passed the aggregation")


@test
def writes_pass_an_aggregation_which_reads_one_moment():
    for leases in "yes", "no":
        with Cluster(3, flags=["--leases", leases]) as cluster:
            check_views(cluster.leader(), [cluster.leader(), cluster.followers()[0]])


@sharded_test((1, 1))
def an_aggregation_reads_one_moment_of_another_shard(cluster):
    check_views(cluster.nodes[1], cluster.nodes)


@test
def a_long_aggregation_passes_transactions_across_shards():
    """Together the aggregations run for longer than a request may wait for a lock."""
    def transfer():
        with first.client() as client:
            while not done.is_set():
                client.pipeline([("MULTI",), ("INCR", "{a}n"), ("DECR", "{b}n"), ("EXEC",)])

    def aggregate(i):
        with second.client(timeout=4 * PATIENCE) as client:  # all twelve share one thread, and end together
            return client.once("FT.AGGREGATE", "i", "*", *["APPLY", "@n" + f"+{i}-{i}" * 10, "AS", "n"] * 20,
                               *"GROUPBY 0 REDUCE SUM 1 n AS n".split())

    with ShardedCluster((1, 1)) as cluster, concurrent.futures.ThreadPoolExecutor(15) as pool:
        (first, second), done = cluster.nodes, threading.Event()
        with second.client() as client:
            client.call("FT.CREATE", "i", "SCHEMA", "n", "NUMERIC")
            client.write_all([("HMSET", f"{{a}}{i}", "n", 1) for i in range(4 * DOCUMENTS)])
        transfers = [pool.submit(transfer) for _ in range(3)]
        try:
            expect_equal(list(pool.map(aggregate, range(12))), [[1, [b"n", b"20000"]]] * 12, "the sums")
        finally:
            done.set()
        for each in transfers:
            each.result()


@sharded_test((1, 1))
def an_alias_waits_for_a_shard_of_unknown_level(cluster):
    first, second = cluster.nodes
    first.call("FT.CREATE", "i", "SCHEMA", "t", "TAG")
    second.kill()
    first.restart()
    wait_for(lambda: first.call("FT._LIST"))
    with first.client() as client:
        expect("feature level" in str(client.pipeline([("FT.ALIASADD", "a", "i")])), "the alias was not refused")
        second.start()
        client.call("FT.ALIASADD", "a", "i")


@test
def an_index_above_maxmemory_fails_by_name_and_writes_go_on():
    with Cluster(1, flags=["--maxmemory", "8mb", "--maxmemory-policy", "noeviction"]) as cluster:
        node = cluster.nodes[0]
        with node.client() as client:
            client.write_all([("HMSET", f"k{i}", "t", " ".join(f"w{i}x{j}" for j in range(100))) for i in range(3000)])
            client.call("FT.CREATE", "i", "SCHEMA", "t", "TEXT")
            wait_for(lambda: "the index i does not fit" in node.log_text(), what="the warning")
            expect_error(client, "OOM", "FT.SEARCH", "i", "*")
            client.once("SET", "other", 1)
            client.call("CONFIG", "SET", "maxmemory", "100mb")
            expect_equal(wait_for(lambda: count(client)), 3000, "documents, once there is room")


@test
def a_long_query_does_not_ride_on_a_write():
    with Cluster(1) as cluster, cluster.leader().client() as client:
        client.write_all([("HMSET", f"k{i}", "t", f"w{i}") for i in range(DOCUMENTS)])
        client.call("FT.CREATE", "i", "SCHEMA", "t", "TEXT")
        wait_for(lambda: count(client))
        for query, n_riders in ("w1", 1), ("%%%w1000%%%", 0):
            before = int(cluster.leader().info()["reads_riding"])
            client.pipeline([("SET", "a", 1), ("FT.SEARCH", "i", query), ("SET", "a", 2)])
            expect_equal(int(cluster.leader().info()["reads_riding"]) - before, n_riders, query)


@test
def writes_leave_room_for_an_index_after_a_restart():
    with Cluster(1, flags=["--maxmemory", "30mb", "--maxmemory-policy", "noeviction"]) as cluster:
        node, n = cluster.nodes[0], 0
        with node.client() as client:
            client.call("FT.CREATE", "i", "SCHEMA", "t", "TEXT")
            while client.pipeline([("HSET", n, "t", " ".join(f"w{n}x{j}" for j in range(500)))]) == [1]:
                n += 1
            client.call("SAVE")
        node.restart()
        cluster.wait_serving()
        with node.client() as client:
            client.pipeline([("SET", f"s{i}", "x" * 100000) for i in range(100)])
            expect_equal(wait_for(lambda: count(client)), n, "documents")


@contextlib.contextmanager
def aggregations(holder, asked, n):
    """Clients of `asked`: n have sent a large aggregation, and then one SET, GET and INFO. The node gets all at once.
    The aggregations differ, since equal ones would share their work."""
    with holder.client() as client:
        client.call("FT.CREATE", "i", "SCHEMA", "t", "TAG")
        client.write_all([("HMSET", f"{{a}}{i}", "t", i) for i in range(DOCUMENTS)])
    with contextlib.ExitStack() as stack:
        clients = [stack.enter_context(asked.client()) for _ in range(n + 1)]
        for client in clients:
            client.call("PING")
        asked.process.pause()
        for i, client in enumerate(clients[:n]):
            client.send("FT.AGGREGATE", "i", f"-@t:{{none{i}}}", "GROUPBY", 1, "@t", "LIMIT", 0, 1)
        clients[n].send("SET", "k", 1)
        clients[n].send("GET", "k")
        clients[n].send("WAIT", 0, 0)  # or INFO would run first
        clients[n].send("INFO", "commandstats")
        asked.process.resume()
        yield clients


@test
def a_read_passes_queued_aggregations():
    """Together they must take much longer than the SET's sync, for which the GET waits."""
    with Cluster(1) as cluster, aggregations(cluster.leader(), cluster.leader(), 300) as clients:
        expect_equal([clients[-1].read() for _ in range(3)], ["OK", b"1", 0], "the replies")
        earlier = sum(map(int, re.findall(rb"cmdstat_ft.aggregate:calls=(\d+)", clients[-1].read())))
        expect(earlier < 300, "GET has waited for %d aggregations", earlier)
        return f"{earlier} before it"


@sharded_test((1, 1))
def merges_of_aggregations_outlive_their_clients(cluster):
    asked, holder = cluster.nodes
    with aggregations(holder, asked, 12) as clients:
        for client in clients[:4]:
            expect_equal(client.read(), [DOCUMENTS, [b"t", b"0"]], "the groups")
        asked.call("CLIENT", "KILL", "TYPE", "normal")
    expect_equal(len(asked.call("FT.TAGVALS", "i", "t")), DOCUMENTS, "the tags")


@sharded_test((1, 1))
def a_small_merge_passes_long_ones(cluster):
    asked = cluster.nodes[0]
    steps = ["APPLY", "'%s'" % ("a" * 4000), "AS", "text", *["APPLY", "contains(@text,'b')", "AS", "n"] * 60]
    with asked.client() as client, contextlib.ExitStack() as stack:
        client.call("CONFIG", "SET", "search-budget", 10**7)
        client.call("FT.CREATE", "i", "SCHEMA", "t", "TAG")
        client.write_all([("HMSET", i, "t", i) for i in range(2000)])
        others = [stack.enter_context(asked.client()) for _ in range(20)]  # more than may run at a time
        for other in others:
            other.send("FT.AGGREGATE", "i", "*", "GROUPBY", 1, "@t", *steps, "GROUPBY", 0, "REDUCE", "COUNT", 0)
        for _ in range(200):
            expect_equal(client.call(*"FT.AGGREGATE i @t:{7} GROUPBY 0 REDUCE COUNT 0 AS n".split()), [1, [b"n", b"1"]],
                         "the small result")
        expect_equal(select.select([other.socket for other in others], [], [], 0)[0], [], "long merges that have ended")


@sharded_test((1, 1))
def merges_that_wait_hold_little_memory(cluster):
    """The parts are small, but each row grows to 1 MB in the merge."""
    def widen(source):
        return "format('%s',%s)" % ("%s" * 15, ",".join([source] * 15))

    asked = cluster.nodes[0]
    steps = ["APPLY", "'%s'" % ("a" * 4000), "AS", "a", "APPLY", widen("@a"), "AS", "b", "APPLY", widen("@b"), "AS", "c"]
    with asked.client() as client, contextlib.ExitStack() as stack:
        client.call("FT.CREATE", "i", "SCHEMA", "t", "TAG")
        client.write_all([("HMSET", i, "t", i) for i in range(4)])
        others = [stack.enter_context(asked.client()) for _ in range(800)]
        before = peak_bytes(asked)
        asked.process.signal(signal.SIGSTOP)
        for other in others:
            other.send("FT.AGGREGATE", "i", "*", "GROUPBY", 1, "@t", *steps, *"GROUPBY 0 REDUCE COUNT 0 AS n".split())
        asked.process.signal(signal.SIGCONT)
        for other in others:
            expect_equal(other.read(), [1, [b"n", b"4"]], "the result")
        grown = peak_bytes(asked) - before
        expect_rss(grown < 120 << 20, "the node has grown by %d MiB", grown >> 20)
        return f"{grown >> 20} MiB"


def check_hang_ups(asked, holder):
    def query(n_steps):
        return ("FT.AGGREGATE", "i", "*", "APPLY", "'%s'" % ("a" * 4000), "AS", "text",
                *["APPLY", "contains(@text,'b')", "AS", "n"] * n_steps, *"GROUPBY 0 REDUCE COUNT 0 AS n".split())

    def is_idle():
        before = holder.process.cpu_seconds()
        holder.call("BLPOP", "{a}absent", 0.3)
        return holder.process.cpu_seconds() - before < 0.03

    with asked.client() as client:
        client.call("CONFIG", "SET", "search-budget", 10**7)
        client.call("FT.CREATE", "i", "SCHEMA", "t", "TAG")
        client.write_all([("HMSET", f"{{a}}{i}", "t", i) for i in range(4 * DOCUMENTS)])
        client.send(*query(1))  # takes some times longer than the node waits before it looks at the socket
        client.socket.shutdown(socket.SHUT_WR)
        expect_equal(client.read(), [1, [b"n", b"%d" % (4 * DOCUMENTS)]], "the reply after a half-close")
    with asked.client() as client:
        client.call("PING")
        client.send(*query(1))
        client.socket.shutdown(socket.SHUT_WR)
        expect_equal(select.select([client.socket], [], [client.socket], PATIENCE)[2], [], "urgent data")
    for resets, option in (True, "no"), (False, "yes"):
        asked.call("CONFIG", "SET", "search-cancel-at-eof", option)
        with asked.client() as client:
            client.socket.setsockopt(socket.SOL_SOCKET, socket.SO_LINGER, struct.pack("ii", resets, 0))
            client.send(*query(60))  # would take half a minute or more
            wait_for(lambda: not is_idle(), what="the query to run")
        wait_for(is_idle, timeout=10, what="the query to end")


@test
def a_query_ends_when_its_client_has_gone():
    with Cluster(1) as cluster:
        check_hang_ups(cluster.leader(), cluster.leader())


@sharded_test((1, 1))
def a_query_of_another_shard_ends_when_its_client_has_gone(cluster):
    check_hang_ups(*cluster.nodes)


@test
def an_aggregation_beyond_the_memory_fails_and_harms_nobody():
    widen = ("APPLY", "format('%%s%s',@t)" % ("a" * 30000), "AS", "text")
    with address_space(600 << 20), Cluster(1) as cluster, cluster.leader().client() as client:
        client.call("FT.CREATE", "i", "SCHEMA", "t", "NUMERIC")
        client.write_all([("HMSET", f"k{i}", "t", i) for i in range(4 * DOCUMENTS)])
        for steps in ("GROUPBY 1 @text LIMIT 0 1", "GROUPBY 0 REDUCE COUNT_DISTINCT 1 @text", "WITHCURSOR COUNT 1"):
            expect_error(client, "OOM", "FT.AGGREGATE", "i", "*", *widen, *steps.split())
            client.once("SET", "other", "x" * 1000000)
        opened = client.pipeline([("FT.AGGREGATE", "i", "@t:[0 499]", *widen, "WITHCURSOR", "COUNT", 1)] * 40)  # 15 MB each
        expect(isinstance(opened[0], list) and opened[-1].code == "OOM", "the last cursor got %.99r", opened[-1])
        client.once("SET", "other", "y" * 1000000)
        expect_equal(client.call("FT.CURSOR", "READ", "i", opened[0][1])[0][1][:2], [b"t", b"1"], "an open cursor's row")
