"""Who can do what with each port and file, in the order of the tables in SECURITY.md."""

import contextlib
import json
import os
import re
import socket
import ssl
import subprocess
import tempfile
from pathlib import Path

from cluster import HOST, ROOT, Client, Cluster, free_ports, release_ports, wait_for
from harness import expect, expect_equal, expect_error, test
from shards import ShardedCluster
from test_backup import LOCKSTEP, addr, run
from test_console import ask
from test_health import HealthCluster, page
from test_tls import Authority, TlsClient, TlsCluster, cert, refused

PASSWORD = "open-sesame"
KEY, VALUE = "payroll:acme", "a-private-value"


@test
def every_row_of_the_security_tables_names_its_tests():
    sources = "".join(path.read_text() for pattern in ("integration/test_*.py", "unit/test_*.c", "package/*.py")
                      for path in Path(ROOT, "tests").glob(pattern))
    tables = re.findall(r"^\|.*\| tests? \|\n\|[-|]+\n((?:\|.*\n)+)", Path(ROOT, "SECURITY.md").read_text(), re.M)
    expect_equal(len(tables), 3, "tables")
    for row in "".join(tables).splitlines():
        names = re.findall(r"`(\w+)`", row.split(" | ")[-1])
        expect(names, "no test: %s", row)
        for name in names:
            expect("def %s(" % name in sources or "START_TEST(%s)" % name in sources, "there is no test %s", name)


# --- Ports --------------------------------------------------------------------------------------------------------------


def expect_needs_password(connect):
    with connect() as client:
        for command in (("GET", KEY), ("FLUSHALL",), ("INFO",), ("LOCKSTEP", "STATUS"), ("CLUSTER", "SLOTS")):
            expect_error(client, "NOAUTH", *command)
        client.once("AUTH", PASSWORD)
        expect_equal(client.call("DBSIZE"), 0, "DBSIZE after the login")


@test
def port_serves_anybody_until_there_is_a_password():
    """Also if the node has certificates."""
    tls_ports = free_ports(1)
    with Cluster(1) as cluster:
        node, authority = cluster.nodes[0], Authority(os.path.join(cluster.dir, "certificates"))
        expect_equal(node.call("FLUSHALL"), "OK", "FLUSHALL of a stranger")
        node.restart([*authority.flags("node-1"), "--tls-port", tls_ports[0]]).wait_up()
        expect_equal(node.call("FLUSHALL"), "OK", "FLUSHALL without a certificate")
        node.call("CONFIG", "SET", "requirepass", PASSWORD)
        expect_needs_password(node.client)
    release_ports(tls_ports)


@test
def tls_port_needs_a_certificate_and_the_password():
    with TlsCluster(1) as cluster:
        node, authority = cluster.nodes[0], cluster.authority
        with node.client() as operator:
            operator.call("CONFIG", "SET", "requirepass", PASSWORD)
            refused(lambda: TlsClient(node.port, authority.context(None)))
            expect_needs_password(node.client)
            operator.call("CONFIG", "SET", "tls-auth-clients", "no")
        expect_needs_password(lambda: TlsClient(node.port, authority.context(None)))


@test
def redirect_port_is_protected_like_the_client_ports():
    with ShardedCluster([1, 1]) as cluster:
        cluster.first.nodes[0].call("CONFIG", "SET", "requirepass", PASSWORD)
        for node in cluster.nodes:
            expect_needs_password(node.redirect_client)
    ports = free_ports(1)
    with TlsCluster(1, flags=["--redirect-port", ports[0]]) as cluster:
        with Client(ports[0]) as plain:
            expect("speaks TLS" in expect_error(plain, "ERR", "PING"), "a client without TLS")
        refused(lambda: TlsClient(ports[0], cluster.authority.context(None)))
        with TlsClient(ports[0], cluster.authority.context()) as client:
            expect_equal(client.once("PING"), "PONG", "PING with a certificate")
    release_ports(ports)


@test
def unix_socket_needs_the_password_but_no_certificate():
    with TlsCluster(1) as cluster:
        node, path = cluster.nodes[0], os.path.join(cluster.dir, "socket")
        node.restart(["--unixsocket", path, "--unixsocketperm", "600"]).wait_up()
        node.call("CONFIG", "SET", "requirepass", PASSWORD)
        expect_equal(mode(path), 0o600, "the permissions")
        with socket.socket(socket.AF_UNIX) as local, local.makefile("rb") as replies:
            local.connect(path)
            local.sendall(Client.encode("PING") + Client.encode("AUTH", PASSWORD) + Client.encode("PING"))
            expect_equal([replies.readline().split()[0] for _ in range(3)], [b"-NOAUTH", b"+OK", b"+PONG"], "the replies")


def add_ledger(node):
    """It has a warning."""
    node.call("LEDGER.CONFIG", KEY, "KEEP", 100)
    node.call("LEDGER.OPEN", KEY, "ann")
    wait_for(lambda: KEY.encode() in node.call("LOCKSTEP", "WARNINGS"), what="a warning that names the ledger")


@test
def health_pages_need_no_password_and_name_no_keys():
    with HealthCluster(1, flags=["--slowlog-log-slower-than", 0]) as cluster:
        node, port = cluster.nodes[0], cluster.health_ports[1]
        add_ledger(node)
        node.call("SET", "other:" + KEY, VALUE)
        node.call("CONFIG", "SET", "requirepass", PASSWORD)
        for path in ("/live", "/ready", "/metrics", "/"):
            status, text = page(port, path)
            expect_equal((status, [word for word in (KEY, VALUE, PASSWORD) if word in text]), (200, []), path)
        expect_equal(page(port, "/console.json")[0], 401, "the status of the console")


@test
def only_readers_of_all_keys_see_their_names_in_warnings():
    """In the console, in the commands and in `lockstep status`. The ledger is in another shard."""
    ports = free_ports(1)
    with ShardedCluster([1, 1], divide=False) as cluster:
        node = cluster.first.nodes[0].restart(["--health-port", ports[0]])
        cluster.wait_up()
        cluster.move("0-16383", cluster.shards[1])
        add_ledger(node)
        for name, keys, sees in (("none", [], False), ("some", ["~shop:*"], False), ("writer", ["%W~*"], False),
                                 ("reader", ["%R~*"], True)):
            node.call("ACL", "SETUSER", name, "on", ">p", "+lockstep|status", "+lockstep|warnings",
                      "+lockstep|overview", *keys)
            with node.client() as client:
                client.call("AUTH", name, "p")
                texts = [client.call("LOCKSTEP", what).decode() for what in ("WARNINGS", "OVERVIEW")]
            texts += [ask(ports[0], "/console.json", name, "p")[1], status_as(name, cluster.first)]
            expect_equal([("ledger-unarchived" in text, KEY in text) for text in texts], [(True, sees)] * 4,
                         "what %s sees" % name)
        node.call("ACL", "SETUSER", "none", "-lockstep|warnings")
        expect_equal({each["code"] for each in json.loads(status_as("none", cluster.first))["warnings"]}, {"not-permitted"},
                     "the warnings of a user who may not ask for them")
    release_ports(ports)


def status_as(user, cluster):
    return subprocess.run([LOCKSTEP, "status", "--json", "--timeout-ms", "30000", "--addr", addr(cluster)], text=True,
                          env={**os.environ, "LOCKSTEP_USER": user, "LOCKSTEP_PASSWORD": "p"}, capture_output=True,
                          check=False).stdout


# --- Files --------------------------------------------------------------------------------------------------------------


@contextlib.contextmanager
def no_umask():
    before = os.umask(0)
    try:
        yield
    finally:
        os.umask(before)


def mode(path):
    return os.stat(path).st_mode & 0o777


def files_in(path):
    return [path] if path.is_file() else [each for each in path.rglob("*") if each.is_file()]


def holds(path, text):
    return any(text.encode() in each.read_bytes() for each in files_in(path))


def expect_private(path, allowed=0o600):
    expect(files_in(path), "%s has no files", path)
    expect_equal([str(each) for each in files_in(path) if mode(each) & ~allowed], [], "files that others can use")


@test
def files_of_a_node_are_private():
    """The data is not encrypted. No file has the password, and the logs have no values."""
    with no_umask(), Cluster(1) as cluster:
        node, place = cluster.nodes[0], Path(cluster.dir)
        node.restart(["--logfile", place / "log", "--audit-log", place / "audit", "--audit-users", "default",
                      "--pidfile", place / "pid", "--feed", "yes"]).wait_up()
        node.call("SET", KEY, VALUE)
        node.call("LOCKSTEP", "SNAPSHOT", "TAKE")
        node.call("CONFIG", "SET", "requirepass", PASSWORD)
        expect_equal(((place / "pid").read_text(), mode(place / "pid")), ("%d\n" % node.process.pid, 0o666), "the pidfile")
        node.stop()
        data = Path(node.dir)
        for path, allowed, has in ((data, 0o600, [KEY, VALUE]), (place / "audit", 0o600, [KEY]), (place / "log", 0o640, [])):
            expect_private(path, allowed)
            expect_equal([word for word in (KEY, VALUE, PASSWORD) if holds(path, word)], has, "what %s holds" % path.name)
        expect_equal(mode(node.files), 0o700, "the permissions of the group's folder")


@test
def copies_of_the_data_are_private():
    """Also in directories that exist already, and that everybody can read."""
    with no_umask(), Cluster(1) as cluster:
        node, place, at = cluster.nodes[0], Path(cluster.dir), ("--addr", addr(cluster))
        for name in ("archive", "repository"):
            (place / name).mkdir()
        run("archive", place / "archive", "--once", *at)
        run("autobackup", place / "repository", "--once", *at)
        node.call("SET", KEY, VALUE)
        run("archive", place / "archive", "--once", *at)
        run("autobackup", place / "repository", "--once", *at)
        run("backup", place / "backup", *at)
        (place / "export.part").touch()
        run("export", place / "export", *at)
        run("restore", place / "backup", "--to", place / "restored", "--id", 1, "--nodes", "1=%s:1" % HOST)
        for name in ("archive", "repository", "backup", "export", "restored"):
            expect_private(place / name)
        expect(all(holds(place / name, VALUE) for name in ("archive", "repository", "export")), "a copy lacks the value")
        expect(all(VALUE in run("dump", "--keys", path) for path in (place / "backup", *place.glob("restored/*/snap*"))),
               "a snapshot lacks the value")


@test
def ledger_archives_are_for_owner_and_group():
    with no_umask(), Cluster(1) as cluster:
        place = Path(cluster.dir, "books")
        cluster.nodes[0].call("LEDGER.OPEN", KEY, "ann")
        run("ledger", "archive", KEY, place, "--once", "--addr", addr(cluster))
        expect_private(place, allowed=0o640)


@test
def a_certificate_takes_the_longest_host_names():
    hosts = [".".join([letter * 63] * 4)[:253] for letter in "abcdefghijklmnop"]
    with tempfile.TemporaryDirectory() as scratch:
        place = Authority(os.path.join(scratch, "ca")).dir
        cert("add", place, 2, *hosts)
        der = ssl.PEM_cert_to_DER_cert(Path(place, "node-2.crt").read_text())
        expect_equal([host for host in hosts if host.encode() not in der], [], "missing names")


@test
def keys_of_certificates_are_private():
    with no_umask(), tempfile.TemporaryDirectory() as scratch:
        place = Path(Authority(os.path.join(scratch, "ca")).dir)
        expect_equal({each.name: mode(each) for each in place.glob("*.key")},
                     {"ca.key": 0o600, "node-1.key": 0o600, "app.key": 0o600}, "the keys")
        expect_private(place, allowed=0o644)
