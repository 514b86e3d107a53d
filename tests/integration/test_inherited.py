"""Nodes inherit the settings that their own configuration does not name. Each node has a host of its own, since ports
are inherited too."""

import contextlib
import hashlib
import json
import os
import re
import socket
import tempfile
from pathlib import Path

from cluster import ROOT, Client, Cluster, Process, free_ports, lockstepd_path, release_ports, wait_for
from harness import expect, expect_equal, test
from shards import sharded_test
from test_backup import RestoredCluster, addr, run

OLDER = os.path.join(os.path.dirname(lockstepd_path()), "tests", "integration", "lockstepd_level_10")
PORTS = ("health-port", "sentinel-port", "memcached-port", "redirect-port")
VALUES = {
    "sentinel-master-name": "shop", "sentinel-requirepass": "#" + hashlib.sha256(b"secret").hexdigest(),
    "sentinel-tls": "no", "sentinel-steps-aside": "yes",
    "health-tls": "no", "memcached-database": "3", "memcached-user": "default", "memcached-max-item-size": "2097152",
    "read-mode": "session", "prefix-read-modes": "feed:=stale 100", "redirect": "no",
    "standalone": "yes", "max-entry-size": "8388608", "maxclients": "300", "client-output-limit": "67108864",
    "client-query-buffer-limit": "67108864", "proto-max-bulk-len": "33554432", "tracking-table-max-keys": "77",
    "timeout": "900", "tcp-keepalive": "45", "search-cancel-at-eof": "yes", "busy-reply-threshold": "777",
    "slowlog-log-slower-than": "-1", "slowlog-max-len": "5", "commandlog-request-larger-than": "6",
    "commandlog-large-request-max-len": "7", "commandlog-reply-larger-than": "8", "commandlog-large-reply-max-len": "9",
    "latency-monitor-threshold": "10", "list-max-listpack-size": "11", "list-compress-depth": "1",
    "stream-node-max-bytes": "12", "stream-node-max-entries": "13", "hll-sparse-max-bytes": "14"}


class Hosts:
    """Node N listens on 127.0.0.N, and all have the same ports."""

    def __init__(self, folder, ports):
        self.folder, self.running = folder, {}
        self.port, self.peer_port, *more = ports
        self.ports = dict(zip(PORTS, map(str, more)))

    def address(self, n):
        return f"127.0.0.{n}:{self.port}:{self.peer_port}"

    def seeds(self):
        return ",".join(f"127.0.0.{n}:{self.port}" for n in self.running)

    def start(self, n, options, binary=None):
        """Nodes 1 to 3 are the founders."""
        self.stop(n)
        options = {"bind": f"127.0.0.{n}", "port": self.port, "peer-port": self.peer_port} | options
        argv = [binary or lockstepd_path(), "--id", n, "--dir", f"{self.folder}/{n}", "--election-timeout-ms", 1000]
        argv += [word for i in (1, 2, 3) for word in ("--member", f"{i} {self.address(i)}")] if n <= 3 else [
            "--join", f"127.0.0.{min(self.running)}:{self.port}"]
        self.running[n] = Process(argv + [word for name, value in options.items() for word in ("--" + name, value)],
                                  f"{self.folder}/{n}.log")

    def stop(self, n):
        if n in self.running:
            self.running.pop(n).stop()

    def call(self, n, *words, port=None):
        with Client(port or self.port, host=f"127.0.0.{n}") as client:
            return client.call(*words)

    def serve(self):
        for n in self.running:
            wait_for(lambda n=n: self.call(n, "SET", "k", n) == "OK", what=f"node {n} to serve")

    def get(self, n, name):
        return self.call(n, "CONFIG", "GET", name)[1].decode()

    def expect(self, n, name, value):
        wait_for(lambda: self.get(n, name) == value, what=f"{name} to be {value} at node {n}")

    def cache(self, n):
        return Path(self.folder, str(n), "group-1", "inherited").read_text(encoding="utf-8")

    def difference(self, n):
        warnings = json.loads(self.call(n, "LOCKSTEP", "WARNINGS"))
        return next((json.dumps(w) for w in warnings if w["code"] == "setting-differs"), "")

    def add(self, n, options):
        self.start(n, options)
        run("member", "--addr", self.seeds(), "--wait", "60", "add", str(n), self.address(n))
        run("member", "--addr", self.seeds(), "--wait", "60", "promote", str(n))


@contextlib.contextmanager
def hosts():
    ports = free_ports(2 + len(PORTS))
    with tempfile.TemporaryDirectory(dir=os.environ.get("LOCKSTEP_TEST_DIR")) as folder:
        made = Hosts(folder, ports)
        try:
            yield made
        finally:
            for process in made.running.values():
                process.kill()
            release_ports(ports)


def has_dropped(h, n, option):
    """By the node's record in the log of node 3."""
    pattern = re.compile(rb"options-of-node-%d.{0,40}-%s " % (n, option), re.DOTALL)
    return any(pattern.search(path.read_bytes()) for path in Path(h.folder, "3").rglob("*") if path.is_file())


def inherited_options():
    table = Path(ROOT, "docs", "reference", "options.md").read_text(encoding="utf-8")
    return set(re.findall(r"^\| `([a-z-]+)` \|[^|]*\|[^|]*\| inherited", table, re.MULTILINE))


def first_line(n, port, request):
    with socket.create_connection((f"127.0.0.{n}", int(port)), 10) as connection:
        connection.sendall(request)
        return connection.makefile("rb").readline().strip()


def expect_settings(h, n, options):
    for name in VALUES:
        if name != "sentinel-requirepass":
            h.expect(n, name, options[name])
    for name in PORTS:
        expect_equal(h.get(n, name), options[name], f"{name} at node {n}")
    expect(b" 200" in first_line(n, h.ports["health-port"], b"GET /live HTTP/1.0\r\n\r\n"), "node %d has no health port", n)
    wait_for(lambda: first_line(n, h.ports["sentinel-port"], b"AUTH secret\r\n") == b"+OK", what="Sentinel's password")
    expect(first_line(n, h.ports["sentinel-port"], b"SENTINEL MASTERS\r\n").startswith(b"-NOAUTH"), "Sentinel is open")
    wait_for(lambda: first_line(n, h.ports["memcached-port"], b"set item 0 0 1\r\nx\r\n") == b"STORED", what="Memcached")
    expect_equal(h.call(n, "EXISTS", "item"), 0, "the item in database 0")
    expect_equal(h.call(n, "PING", port=int(h.ports["redirect-port"])), "PONG", "the redirect port")
    expect_equal(h.call(n, "ROLE")[0], b"master", "the role")


@test
def all_settings_outlive_the_nodes_that_named_them():
    with hosts() as h:
        options = VALUES | h.ports
        expect_equal(set(options), inherited_options(), "the options that are tried")
        for n in 1, 2, 3:
            h.start(n, options)
        h.serve()
        wait_for(lambda: b"~standalone" in h.call(1, "LOCKSTEP", "JOIN", "SHARD"), what="the cluster to adopt the values")
        for n in 4, 5, 6:
            h.add(n, {})
            run("member", "--addr", h.seeds(), "--wait", "60", "remove", str(n - 3))
            h.stop(n - 3)
        h.start(5, {})
        h.serve()
        for n in h.running:
            expect_settings(h, n, options)
        expect(VALUES["sentinel-requirepass"].encode() not in h.call(4, "LOCKSTEP", "JOIN", "NODE"), "anybody gets the hash")


@test
def a_joiner_leaves_the_ports_to_a_stopped_member_on_its_host():
    with hosts() as h:
        options = {"health-port": h.ports["health-port"]}
        for n in 1, 2, 3:
            h.start(n, options)
        wait_for(lambda: b"~health-port" in h.call(2, "LOCKSTEP", "JOIN", "NODE"), what="the cluster to adopt the port")
        h.stop(1)
        port = int(h.ports["sentinel-port"])
        h.start(4, {"bind": "localhost", "port": port, "peer-port": h.ports["memcached-port"]})
        wait_for(lambda: h.call(1, "LOCKSTEP", "JOIN", port=port), what="the joiner to start")
        h.start(1, options)
        wait_for(lambda: h.call(1, "SET", "k", "v"), what="the member to serve")


@test
def a_node_keeps_the_value_that_it_names_and_status_says_so():
    with hosts() as h:
        for n, options in enumerate(({"memcached-database": 1}, {"memcached-database": 1}, {"standalone": "yes"}), 1):
            h.start(n, options)
        h.expect(3, "memcached-database", "1")
        wait_for(lambda: "standalone is yes at node 3, but no in the cluster" in h.difference(1), what="the warning")
        expect_equal([h.get(n, "standalone") for n in h.running], ["no", "no", "yes"], "standalone")
        h.start(3, {})
        wait_for(lambda: not h.difference(1), what="the warning to end")


@test
def the_default_returns_when_the_last_line_is_removed():
    with hosts() as h:
        for n in 1, 2, 3:
            h.start(n, {"timeout": 900, "maxclients": 300} if n > 1 else {})
        for n in 1, 2, 3:
            wait_for(lambda n=n: "~maxclients" in h.cache(n), what="the cache")
        for n in 1, 2:
            h.start(n, {})
            h.serve()
            expect_equal([h.get(n, "timeout"), h.get(n, "maxclients")], ["900", "300"], "the values")
        wait_for(lambda: "~" not in h.cache(3), what="the last namer to know")
        h.start(3, {})
        for n in h.running:
            h.expect(n, "timeout", "0")
        expect(h.get(3, "maxclients") != "300", "the last node has inherited its own line")
        wait_for(lambda: "maxclients is 300 at node 1" in h.difference(3), what="the warning")


@test
def a_setting_outlives_the_loss_of_the_last_node_that_names_it():
    with hosts() as h:
        for n in 1, 2, 3:
            h.start(n, {"memcached-database": 1})
        for n in 1, 2:
            wait_for(lambda n=n: "~memcached-database" in h.cache(n), what="the cache")
            h.start(n, {})
            h.serve()
        wait_for(lambda: "~" not in h.cache(3), what="the others to store their records")
        h.stop(3)
        run("member", "--addr", h.seeds(), "--wait", "60", "remove", "3")
        h.add(4, {})
        h.expect(4, "memcached-database", "1")
        expect_equal([h.get(n, "memcached-database") for n in h.running], ["1"] * 3, "the databases")


@test
def a_setting_outlives_the_demotion_of_a_voter():
    with hosts() as h:
        for n in 1, 2, 3:
            h.start(n, {"timeout": 900} if n < 3 else {})
        h.expect(3, "timeout", "900")
        wait_for(lambda: b"~timeout" in h.call(1, "LOCKSTEP", "JOIN", "SHARD"), what="the cluster's value")
        h.add(4, {})  # two of four voters are no majority
        for n in 1, 2:
            h.start(n, {})
            h.serve()
            wait_for(lambda n=n: has_dropped(h, n, b"timeout"), what="the node to record that it has dropped its line")
        run("member", "--addr", h.seeds(), "--wait", "60", "demote", "4")
        h.add(5, {})
        h.expect(5, "timeout", "900")
        expect_equal([h.get(n, "timeout") for n in h.running], ["900"] * 5, "the timeouts")


@test
def flush_all_waits_for_the_database_of_a_node_that_has_missed_it():
    with hosts() as h:
        port = {"memcached-port": h.ports["memcached-port"]}
        for n in 1, 2:
            h.start(n, {**port, "memcached-database": 1})
        h.serve()
        wait_for(lambda: b"~memcached-database" in h.call(1, "LOCKSTEP", "JOIN", "SHARD"),
                 what="the cluster's value")
        h.start(3, port)
        reply = wait_for(lambda: first_line(3, port["memcached-port"], b"flush_all\r\n"), what="the port", interval=0.001)
        expect_equal((reply.strip(), h.call(1, "EXISTS", "k")), (b"OK", 1), "the reply, and the key of database 0")


@test
def a_restored_cluster_inherits_the_settings_of_its_backup():
    with Cluster(1, flags=["--memcached-database", 1]) as cluster:
        node, backup = cluster.nodes[0], os.path.join(cluster.dir, "backup")
        wait_for(lambda: b"~memcached-database" in node.call("LOCKSTEP", "JOIN", "SHARD"), what="the cluster's value")
        run("backup", backup, "--addr", addr(cluster))
        with RestoredCluster(1, backup) as new:
            wait_for(lambda: new.nodes[0].call("CONFIG", "GET", "memcached-database")[1] == b"1", what="the setting")


@sharded_test([1])
def a_new_shard_inherits_from_the_first_one(cluster):
    first = cluster.first.nodes[0]
    first.restart(["--timeout", 900])
    wait_for(lambda: b"~timeout" in first.call("LOCKSTEP", "JOIN", "SHARD"), what="the cluster's value")
    node = cluster.add_shard().nodes[0]
    expect_equal(node.call("CONFIG", "GET", "timeout")[1], b"900", "the timeout")
    expect("timeout is 0 now" not in node.log_text(), "the new shard has had the default")
    first.restart(["--timeout", 800])
    wait_for(lambda: node.call("CONFIG", "GET", "timeout")[1] == b"800", what="the new value")


@test
def an_upgrade_changes_no_node_and_new_nodes_inherit():
    with hosts() as h:
        options = {1: {"timeout": 900}, 2: {"timeout": 900}, 3: {}}
        for binary in OLDER, lockstepd_path():
            for n, own in options.items():
                h.start(n, own, binary)
            h.serve()
        run("upgrade", "--addr", h.seeds())
        wait_for(lambda: "timeout is 0 at node 3, but 900 in the cluster" in h.difference(1), what="the warning")
        h.stop(3)
        os.remove(os.path.join(h.folder, "3", "group-1", "inherited"))
        h.start(3, {})
        h.add(4, {})
        h.expect(4, "timeout", "900")
        h.serve()
        expect_equal(h.get(3, "timeout"), "0", "the timeout of the old node")
