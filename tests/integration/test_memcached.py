"""memcached-port on real nodes: what only a cluster can show. tests/conformance compares the replies with Memcached's."""

import contextlib
import hashlib
import os
import re
import signal
import socket
import struct

from cluster import HOST, PATIENCE, Cluster, free_ports, release_ports, wait_for
from harness import expect, expect_equal, expect_error, expect_refuses_start, expect_same_content, test
from secured import PASSWORD, secure
from shards import ShardedCluster, key_slot
from test_audit import lines_of, path_of
from test_backup import RestoredCluster, addr, run
from test_tls import Authority

STEADY = ["--election-timeout-ms", "2000"]
HEADER = struct.Struct(">BBHBBHIIQ")
GET, SET, SASL_AUTH = 0x00, 0x01, 0x21


class Memcached:
    def __init__(self, node, tls=None):
        self.socket = socket.create_connection((HOST, node.memcached_port), 2 * PATIENCE)
        if tls:
            self.socket = tls.wrap_socket(self.socket, server_hostname=HOST)
        self.file = self.socket.makefile("rb")

    def __enter__(self):
        return self

    def __exit__(self, *unused):
        self.file.close()
        self.socket.close()

    def line(self):
        return self.file.readline().decode().removesuffix("\r\n")

    def say(self, *lines):
        """Returns the first line of the reply; it is empty if the connection closes."""
        self.socket.sendall(b"".join((line.encode() if isinstance(line, str) else line) + b"\r\n" for line in lines))
        return self.line()

    def set(self, key, value, flags=0):
        return self.say(f"set {key} {flags} 0 {len(value)}", value)

    def get(self, *keys):
        """{key: (flags, value)}"""
        items, line = {}, self.say("get " + " ".join(keys))
        while line != "END":
            expect(line.startswith("VALUE "), "get replied %r", line)
            _, key, flags, size = line.split()
            items[key] = int(flags), self.file.read(int(size) + 2)[:-2]
            line = self.line()
        return items

    def stats(self, group=""):
        stats, line = {}, self.say(f"stats {group}")
        while line != "END":
            expect(line.startswith("STAT "), "stats replied %r", line)
            _, name, stats[name] = line.split()
            line = self.line()
        return stats

    def binary(self, opcode, key, value=b"", extras=b""):
        """Returns the status."""
        body = extras + key + value
        self.socket.sendall(HEADER.pack(0x80, opcode, len(key), len(extras), 0, 0, len(body), 0, 0) + body)
        fields = HEADER.unpack(self.file.read(HEADER.size))
        self.file.read(fields[6])
        return fields[5]


def say(node, *lines):
    with Memcached(node) as client:
        return client.say(*lines)


def is_closed(node):
    with socket.socket() as probe:
        return probe.connect_ex((HOST, node.memcached_port)) != 0


@contextlib.contextmanager
def with_port(nodes):
    """Before the nodes start."""
    ports = free_ports(len(nodes))
    for node, port in zip(nodes, ports):
        node.memcached_port = port
        node.argv = lambda flags=(), argv=node.argv, port=port: argv(["--memcached-port", port, *flags])
    try:
        yield
    finally:
        release_ports(ports)


@contextlib.contextmanager
def running(size, flags=(), prepare=None):
    cluster = Cluster(size, flags=flags)
    with with_port(cluster.nodes):
        if prepare:
            prepare(cluster)
        with cluster:
            yield cluster


def sample_items():
    """Short, compressible and random values; the longest move in ranges."""
    values = [b"", b"short", b"text " * 400, b"text " * 100000, *(hashlib.shake_128().digest(n) for n in (3000, 600000))]
    return {f"item:{i}": (2**32 - 1 - i if i % 5 else 0, values[i % len(values)]) for i in range(30)}


def store(node, items):
    with Memcached(node) as client:
        for key, (flags, value) in items.items():
            expect_equal(client.set(key, value, flags), "STORED", key)


def expect_items(node, items):
    with Memcached(node) as client:
        found = client.get(*items)
    expect(found == items, "%r has other items: %r", node, [key for key in items if found.get(key) != items[key]])


@test
def flags_survive_compression_tiering_snapshots_and_a_restore():
    items = sample_items()

    def tier(cluster):
        cluster.flags += ["--tier-dir", os.path.join(cluster.dir, "tier"), "--tier-size", "256mb", "--tier-spill-all", "yes"]

    with running(3, [*STEADY, "--compress-strings", "yes", "--memcached-database", "3"], tier) as cluster:
        follower = cluster.followers()[0]
        store(follower, items)
        wait_for(lambda: int(follower.info()["tier_cold_keys"]) >= 20, what="cold items")
        expect_equal(int(follower.info()["compressed_strings"]), 10, "compressed items")
        expect_items(follower, items)
        cas = say(follower, "mg item:4 c")
        expect_equal(say(follower, "touch item:4 1000"), "TOUCHED", "the touch of a cold item")
        with follower.client() as client:
            client.call("SELECT", 3)
            expect(client.call("MGET", *items) == [value for _, value in items.values()], "Redis clients see other values")
            expect_equal(f"HD c{client.call('OBJECT', 'REVISION', 'item:4')}", cas, "the revision")
        follower.call("SAVE")
        backup = os.path.join(cluster.dir, "backup")
        run("backup", backup, "--addr", addr(cluster))
        cluster.kill_all()
        cluster.start()
        expect_items(follower, items)
        expect_equal(say(follower, "mg item:4 c"), cas, "the CAS value after a restart")
        expect_same_content(cluster)
        restored = RestoredCluster(1, backup)
        with with_port(restored.nodes), contextlib.closing(restored):
            restored.start(flags=["--memcached-database", "3"])
            expect_items(restored.nodes[0], items)


@test
def items_cross_shards_and_a_get_needs_no_transaction():
    items = sample_items()
    cluster = ShardedCluster([1, 1], flags=[*STEADY, "--compress-strings", "yes", "--redirect", "yes"])
    node = cluster.first.nodes[0]
    with with_port([node]), cluster:
        store(node, items)
        before = node.info()
        expect_items(node, items)
        for field in "coordinator_requests", "cross_shard_reads", "shard_pipeline_wait_us":
            expect_equal(node.info()[field], before[field], field)
        here, there = (cluster.key_in(shard) for shard in cluster.shards)
        for key in "item:1", "item:2":
            node.call("COPY", key, here, "REPLACE")
            node.call("RENAME", here, there)
            expect_items(node, {there: items[key]})
        cas = say(node, f"mg {there} c").removeprefix("HD c")
        expect_equal(say(node, f"set {there} 1 0 1", "x"), "STORED", "another client's write")
        cluster.move(f"{min(8192, key_slot(there))}-16383", cluster.first)
        expect_items(node, items)
        expect_equal(say(node, f"cas {there} 0 0 1 {cas}", "y"), "EXISTS", "a CAS value from before the move")
        cluster.move("0-8191", cluster.shards[1])
        expect_equal(say(node, "flush_all"), "OK", "flush_all")
        expect_equal(node.call("DBSIZE"), 0, "the keys of all shards")


@test
def a_write_waits_for_earlier_reads_in_all_shards():
    cluster = ShardedCluster([1, 1], flags=STEADY)
    node = cluster.first.nodes[0]
    with with_port([node]), cluster, Memcached(node) as client:
        here, there = (cluster.key_in(shard) for shard in cluster.shards)
        client.get(there)
        cluster.shards[1].nodes[0].pause()
        client.socket.sendall(f"get {there} {here}\r\nset {here} 0 0 1\r\nx\r\n".encode())
        wait_for(lambda: node.info()["keyspace_misses"] != "0", what="the read that may overtake")
        node.call("SET", "{%s}later" % here, 1)
        expect_equal(node.call("GET", here), None, "the key, while the first read waits")
        cluster.shards[1].nodes[0].resume()
        expect_equal([client.line(), client.line()], ["END", "STORED"], "the replies")


@test
def a_follower_serves_memcached_clients_despite_redirect():
    with running(3, [*STEADY, "--redirect", "yes"]) as cluster:
        store(cluster.followers()[0], {"k": (1, b"v")})
        expect_items(cluster.followers()[1], {"k": (1, b"v")})


@test
def a_write_of_unknown_outcome_is_never_reported_as_not_stored():
    with running(3, ["--election-timeout-ms", "100"]) as cluster:
        node = cluster.leader()
        with Memcached(node) as text, Memcached(node) as meta, Memcached(node) as quiet, Memcached(node) as binary:
            for other in cluster.nodes:
                if other is not node:
                    other.kill()
            text.socket.sendall(b"add a 0 0 1\r\nx\r\n")
            meta.socket.sendall(b"ms b 1 q\r\nx\r\nmn\r\n")
            quiet.socket.sendall(b"delete c noreply\r\nversion\r\n")
            expect_equal(binary.binary(SET, b"d", b"x", bytes(8)), 0x84, "the binary status")
            expect_equal(text.line().split()[0], "SERVER_ERROR", "text")
            expect_equal([text.say("get a b c", "mn").split()[0], text.line()], ["SERVER_ERROR", "MN"], "a get that fails")
            expect_equal([meta.line().split()[0] for _ in range(2)], ["SERVER_ERROR", "MN"], "meta")
            expect_equal(quiet.file.read(), b"", "what follows a failure under noreply")


@test
def memcached_port_is_closed_while_its_node_cannot_serve():
    """And it opens again, even if another program has taken it for a while."""
    with running(3, ["--election-timeout-ms", "1000"]) as cluster:
        node, other = cluster.followers()
        with Memcached(node) as text, Memcached(node) as binary:
            expect_equal([text.set("k", b"v"), binary.binary(GET, b"k")], ["STORED", 0], "the replies")
            for stopped in cluster.leader(), other:
                stopped.kill()
            expect_equal([text.file.read(), binary.file.read()], [b"", b""], "what idle clients get")
        expect(is_closed(node), "the port is open without a majority")
        with socket.create_server((HOST, node.memcached_port)):
            other.start()
            wait_for(lambda: "can't be opened" in node.log_text(), what="the failure to bind")
        wait_for(lambda: not is_closed(node), what="the port to open")
        expect_items(node, {"k": (0, b"v")})


@test
def memcached_port_opens_when_a_restarted_node_serves():
    with running(3, ["--election-timeout-ms", "500"]) as cluster:
        node = cluster.nodes[0]
        store(node, {"k": (0, b"v")})
        cluster.kill_all()
        node.start()
        wait_for(node.info, what="the start")
        expect(is_closed(node), "the port is open before the node has a leader")
        cluster.start()
        expect_items(node, {"k": (0, b"v")})


@test
def memcached_connections_outlast_an_election():
    with running(3, ["--election-timeout-ms", "1000"]) as cluster:
        leader, node = cluster.leader(), cluster.followers()[0]
        wait_for(lambda: node.status()["health"] == "good", what="the node to serve")  # or its outage begins at its start
        with Memcached(node) as client:
            leader.pause()
            cluster.wait_leader(other_than=leader)
            expect_equal(client.set("k", b"v"), "STORED", "a write after the election")
        leader.resume()
        expect("is closed" not in node.log_text(), "the port has closed")


@test
def memcached_clients_of_a_stopping_node_get_no_errors():
    with running(3, STEADY) as cluster:
        for node in cluster.followers()[0], cluster.leader():
            with Memcached(node) as client, contextlib.suppress(ConnectionError):
                expect_equal(client.set("k", b"v"), "STORED", "a write")
                node.process.signal(signal.SIGTERM)
                while reply := client.set("k", b"v"):
                    expect_equal(reply, "STORED", "a write while the node stops")
            node.process.wait()
            cluster.start()


def expect_refused_sets_to_delete(node):
    big, oom = b"x" * 200000, "SERVER_ERROR out of memory storing object"
    with Memcached(node) as client, Memcached(node) as binary:
        old = {key: (0, b"old") for key in ("text", "quiet", "meta", "binary", "large", "session", "kept")}
        store(node, old)
        expect(any(client.set(f"filler:{i}", big) == oom for i in range(100)), "the cluster does not get full")
        expect_equal(client.set("text", big), oom, "set")
        expect_equal(client.say(f"ms meta {len(big)} q", big), oom, "ms")
        expect_equal(binary.binary(SET, b"binary", big, bytes(8)), 0x82, "the binary status")
        expect(client.set("large", big * 10).startswith("SERVER_ERROR"), "an item above the limit was stored")
        cas = client.say("mg kept c").removeprefix("HD c")
        for line in "add kept 0 0 %d", "replace kept 0 0 %d", "append kept 0 0 %d", f"cas kept 0 0 %d {cas}":
            expect_equal(client.say(line % len(big), big), oom, line)
        reply = client.say(f"set quiet 0 0 {len(big)} noreply", big, "flush_all 10 noreply", "delete session noreply",
                           "mg quiet")
        expect_equal(reply, "EN", "a read in the pipeline of the refused set")
        expect_equal(list(client.get(*old)), ["kept"], "the items that are left")


@test
def a_full_cluster_keeps_memcached_connections_and_drops_old_values():
    with running(3, [*STEADY, "--maxmemory", "8mb"]) as cluster:
        expect_refused_sets_to_delete(cluster.followers()[0])
        expect_same_content(cluster)


@test
def a_full_database_keeps_memcached_connections_and_drops_old_values():
    with running(3, [*STEADY, "--memcached-database", 1]) as cluster:
        cluster.leader().call("CONFIG", "SET", "database-limits", "1=2mb")
        expect_refused_sets_to_delete(cluster.leader())
        expect_same_content(cluster)


@test
def memcached_stats_have_what_the_exporter_needs():
    with running(3, STEADY) as cluster, Memcached(cluster.followers()[0]) as client:
        client.set("k", b"1")
        cas = client.say("mg k c").removeprefix("HD c")
        for lines in ([f"cas k 0 0 1 {cas}", "2"], [f"cas k 0 0 1 {cas}", "3"], [f"ms k 1 C{cas}", "4"],
                      ["cas none 0 0 1 1", "5"], ["incr k 1"], ["decr none 1"], ["touch k 0"], ["md k"], ["delete k"]):
            client.say(*lines)
        wanted = {"cmd_set": 5, "cas_hits": 1, "cas_badval": 2, "cas_misses": 1, "incr_hits": 1, "incr_misses": 0,
                  "decr_hits": 0, "decr_misses": 1, "touch_hits": 1, "touch_misses": 0, "delete_hits": 1,
                  "delete_misses": 1}
        stats = client.stats()
        expect_equal({name: int(stats[name]) for name in wanted}, wanted, "the counts")
        expect(re.fullmatch(r"\d+\.\d{6}", stats["rusage_user"]), "rusage_user is %r", stats["rusage_user"])
        expect(client.stats("settings")["maxconns"].isdigit(), "maxconns is no number")
        expect_equal([client.stats("slabs"), client.stats("items")], [{}, {}], "the slabs")
        expect_equal(client.say("stats cachedump 1 0"), "ERROR", "cachedump")
        expect_equal([client.say("stats reset"), client.stats()["cas_hits"]], ["RESET", "0"], "a reset")


@test
def requests_above_the_limits_leave_the_connection_in_step():
    with running(1, ["--memcached-max-item-size", "2mb"]) as cluster, Memcached(cluster.nodes[0]) as client:
        smuggled, large = b"flush_all\r\n", b"flush_all\r\n" * 200000
        expect_equal([client.set(key, b"x" * 2000000) for key in ("kept", "old")], ["STORED"] * 2, "large items")
        for lines, error in (([f"set old 0 0 {len(large)}", large], "SERVER_ERROR object too large for cache"),
                             ([f"ms kept {len(large)} ME", large], "SERVER_ERROR object too large for cache"),
                             (["append kept 0 0 100000", "x" * 100000], "NOT_STORED"),
                             ([f"set {'k' * 251} 0 0 11", smuggled], "CLIENT_ERROR bad command line format"),
                             (["set k 0 0 11 and more", smuggled], "ERROR"),
                             (["ms k 11 I", smuggled], "CLIENT_ERROR flag I is not supported"),
                             (["get kept " + "k" * 251], "CLIENT_ERROR bad command line format"),
                             (["delete " + "k" * 300000], "CLIENT_ERROR line too long"),
                             (["get" + " kept" * 4000000], "CLIENT_ERROR line too long"),
                             (["flush_all 10"], "CLIENT_ERROR flush_all with a delay is not supported")):
            expect_equal(client.say(*lines), error, lines[0][:40])
            expect_equal(client.say("mn"), "MN", "the next reply")
        expect_equal(list(client.get("old", *map(str, range(100000)), "kept")), ["kept"], "the items")
        expect_equal(say(cluster.nodes[0], "POST / HTTP/1.1", "", "flush_all"), "", "the reply to a browser")
        expect_equal(cluster.nodes[0].call("DBSIZE"), 1, "keys")


@test
def a_client_that_reads_late_gets_a_reply_above_the_output_limit():
    value = b"x" * 1000000
    with running(1) as cluster, Memcached(cluster.nodes[0]) as client:
        client.set("k", value)
        client.socket.sendall(b"get" + b" k" * 300 + b"\r\n")
        wait_for(lambda: int(cluster.nodes[0].info()["keyspace_hits"]) > 1, what="the first keys")
        expect(int(cluster.nodes[0].info()["mem_clients_normal"]) < 20000000, "the node holds the whole reply")
        for _ in range(300):
            expect_equal(client.line(), "VALUE k 0 1000000", "an item")
            client.file.read(len(value) + 2)
        expect_equal(client.line(), "END", "the end")


@test
def limits_of_the_node_hold_on_memcached_port():
    flags = ["--memcached-max-item-size", "8mb", "--max-entry-size", "2mb", "--maxclients", 4, "--memcached-database", 1]
    with running(1, flags) as cluster, cluster.nodes[0].client() as admin, Memcached(cluster.nodes[0]) as client:
        expect_equal(client.set("k", b"x" * 2090000), "STORED", "an item that fits an entry")
        expect_equal(client.set("k", b"x" * (2 << 20)), "SERVER_ERROR object too large for cache", "a larger one")
        expect_equal(client.get("k"), {}, "the old value")
        expect_error(admin, "ERR", "ACL", "SETUSER", "app", "-memcached.set")
        replies = admin.pipeline([["MULTI"], ["memcached.get", "k"], ["EXEC"]])
        expect_equal(replies[2].code, "EXECABORT", "a transaction with a hidden command")
        admin.call("CONFIG", "SET", "databases", 1)
        wait_for(lambda: "memcached-database" in client.say("mg k"), what="the refusal of the database")
        with contextlib.ExitStack() as stack:
            others = [stack.enter_context(Memcached(cluster.nodes[0])) for _ in range(30)]
            lines = {other.line() for other in others[4:]}
            expect(all(line.startswith(("ERROR ", "SERVER_ERROR ")) for line in lines), "above maxclients: %r", lines)


def protected(cluster):
    node = secure(cluster.nodes[0], PASSWORD)
    cluster.flags += ["--requirepass", PASSWORD, "--audit-log", path_of(node)]


@test
def memcached_port_needs_a_login_and_obeys_acls():
    with running(1, prepare=protected) as cluster:
        node = cluster.nodes[0]
        node.call("ACL", "SETUSER", "app", "on", ">two words", "~app:*", "+get", "+set")
        with Memcached(node) as client:
            for lines in ["get app:k"], ["stats"], ["flush_all"], ["ms app:k 3", "a b"], ["add app:k 0 0 3", "a b"]:
                expect_equal(client.say(*lines), "CLIENT_ERROR unauthenticated", lines[0])
            expect_equal(client.set("auth", b"app wrong"), "CLIENT_ERROR authentication failure", "a wrong password")
            expect_equal(client.set("auth", b"app two words"), "STORED", "the login")
            expect_equal(client.set("app:k", b"v", 3), "STORED", "a permitted write")
            expect_equal(client.get("app:k"), {"app:k": (3, b"v")}, "a permitted read")
            for line in "get other", "delete app:k", "incr app:k 1", "gat 1 app:k", "touch app:k 1", "flush_all", "stats":
                expect(client.say(line).startswith("CLIENT_ERROR NOPERM"), "%r was permitted", line)
            expect("too large" in client.set("app:big", b"x" * 2000000), "a large item needs another permission")
            expect_equal(client.say("delete app:k noreply", "mn"), "MN", "what follows a refusal under noreply")
        reply = say(node, "set app:k 0 0 13 noreply", "private value", "mn")
        expect_equal(reply, "CLIENT_ERROR unauthenticated", "what follows noreply without a login")
        with Memcached(node) as client:
            expect_equal(client.binary(GET, b"app:k"), 0x20, "a binary request without a login")
        with Memcached(node) as client:
            expect_equal(client.binary(SASL_AUTH, b"PLAIN", b"\0app\0wrong"), 0x20, "a wrong password")
            expect_equal(client.binary(SASL_AUTH, b"PLAIN", b"\0app\0two words"), 0, "the login")
            expect_equal([client.binary(GET, key) for key in (b"app:k", b"other")], [0, 0x20], "binary reads")
        expect_equal(node.call("DBSIZE"), 1, "keys")
        wait_for(lambda: sum(line["user"] == "app" for line in lines_of(path_of(node))) >= 10, what="the audit log")
        with open(path_of(node), encoding="utf-8") as file:
            expect(not re.search("two words|private", file.read()), "the audit log has a password or a value")


@test
def a_value_that_is_taken_for_a_login_is_not_logged():
    with running(1, ["--slowlog-log-slower-than", 0], protected) as cluster, Memcached(cluster.nodes[0]) as client:
        node = cluster.nodes[0]
        for value in b"private value", b"default private":
            expect_equal(client.set("k", value), "CLIENT_ERROR authentication failure", "a set without a login")
        with Memcached(node) as binary:
            expect_equal(binary.binary(SASL_AUTH, b"PLAIN", b"\0private\0value"), 0x20, "a binary login")

        def failures():
            return [line["user"] for line in lines_of(path_of(node)) if line["event"] == "login-failed"]

        wait_for(lambda: len(failures()) == 3, what="the audit log")
        expect_equal(failures(), ["(unknown)", "default", "(unknown)"], "the users")
        expect("private" not in str([node.call("ACL", "LOG"), node.call("SLOWLOG", "GET", 100)]), "a log has the value")


@test
def memcached_user_serves_without_a_login():
    for prepare in protected, None:
        with running(1, ["--memcached-user", "web"], prepare) as cluster, Memcached(cluster.nodes[0]) as client:
            node = cluster.nodes[0]
            expect_equal(client.say("get k"), "CLIENT_ERROR unauthenticated", "a read before the user exists")
            node.call("ACL", "SETUSER", "web", "off", ">unused", "~k", "+@read", "+@write", "-@dangerous")
            expect_equal(client.say("get k"), "CLIENT_ERROR unauthenticated", "a read of a disabled user")
            node.call("ACL", "SETUSER", "web", "on")
            expect_equal(client.set("k", b"v"), "STORED", "a write")
            expect(client.say("flush_all").startswith("CLIENT_ERROR NOPERM"), "flush_all was permitted")
            expect(b"user=web" in node.call("CLIENT", "LIST"), "CLIENT LIST lacks the user")
            node.call("ACL", "DELUSER", "web")
            expect_equal(client.file.read(), b"", "what a removed user gets")


@test
def memcached_port_needs_tls_if_all_clients_do():
    authorities = []

    def encrypted(cluster):
        authorities.append(Authority(os.path.join(cluster.dir, "certificates")))
        secure(cluster.nodes[0], authority=authorities[0])

    with running(1, prepare=encrypted) as cluster:
        node = cluster.nodes[0]
        expect("TLS" in say(node, "set plain 0 0 1", "x"), "a client without TLS was not told")
        with contextlib.suppress(OSError), Memcached(node, authorities[0].context(None)) as client:
            client.set("anonymous", b"x")
        with Memcached(node, authorities[0].context()) as client:
            expect_equal(client.set("k", b"x" * 100000, 1), "STORED", "a write over TLS")
            expect(client.get("plain", "anonymous", "k") == {"k": (1, b"x" * 100000)}, "there are other items")


@test
def wrong_memcached_options_are_refused():
    with contextlib.closing(Cluster(1)) as cluster:
        node = cluster.nodes[0]
        for flags, words in (([node.port], "another port of this node"), ([node.port + 2000], "redirect-port"),
                             ([1, "--memcached-database", 2, "--databases", 2], "not below databases")):
            node.start(["--memcached-port", *flags])
            expect_refuses_start(node, words)
