"""TLS: clients, nodes and tools with certificates, good ones and bad ones."""

import http.client
import json
import os
import re
import signal
import socket
import ssl
import subprocess
import sys
import tempfile

from cluster import HOST, ROOT, Client, Cluster, Node, free_ports, lockstep_path, release_ports, wait_for
from harness import Load, expect, expect_equal, expect_error, expect_refuses_start, test
from test_health import page
from test_members import Joiner

sys.path.append(os.path.join(ROOT, "tests", "soak"))

import strangers  # noqa: E402

LOCKSTEP = lockstep_path()


def cert(*words, days=None):
    done = subprocess.run([LOCKSTEP, "cert", *map(str, words)] + (["--days", str(days)] if days else []),
                          capture_output=True, text=True, check=False)
    expect_equal(done.returncode, 0, "lockstep cert: " + done.stderr)


class Authority:
    """Certificates for nodes 1 to `size`, and for the client `app`."""

    def __init__(self, directory, size=1):
        self.dir = directory
        self.ca = self.path("ca.crt")
        cert("init", directory)
        cert("client", directory, "app")
        for node_id in range(1, size + 1):
            cert("add", directory, node_id, HOST)

    def path(self, name):
        return os.path.join(self.dir, name)

    def pair(self, name):
        return self.path(name + ".crt"), self.path(name + ".key")

    def expired(self, name):
        """A client's certificate that has expired. Only `openssl ca` takes such dates in all versions of OpenSSL 3."""
        pair, request = self.pair(name), self.path(name + ".csr")
        config, database = self.path(name + ".cnf"), self.path(name + ".index")
        with open(config, "w", encoding="utf-8") as file, open(database, "wb"):
            file.write(f"[own]\ndatabase = {database}\nserial = {database}.serial\ncopy_extensions = copy\n"
                       "[any]\ncommonName = supplied\n")
        for words in (["req", "-newkey", "ec", "-pkeyopt", "ec_paramgen_curve:prime256v1", "-nodes", "-subj", "/CN=" + name,
                       "-addext", "extendedKeyUsage=clientAuth", "-keyout", pair[1], "-out", request],
                      ["ca", "-batch", "-config", config, "-name", "own", "-policy", "any", "-md", "sha256",
                       "-cert", self.ca, "-keyfile", self.path("ca.key"), "-outdir", self.dir, "-notext", "-create_serial",
                       "-startdate", "200101000000Z", "-enddate", "200102000000Z", "-in", request, "-out", pair[0]]):
            subprocess.run(["openssl"] + words, check=True, capture_output=True)
        return pair

    def context(self, name="app"):
        """For Python's clients. name None: without a certificate."""
        context = ssl.create_default_context(cafile=self.ca)
        if name is not None:
            context.load_cert_chain(*self.pair(name))
        return context

    def flags(self, name):
        """Of lockstepd."""
        return ["--tls-cert-file", self.path(name + ".crt"), "--tls-key-file", self.path(name + ".key"),
                "--tls-ca-cert-file", self.ca]

    def environment(self, name="app"):
        """Of lockstep."""
        pair = self.pair(name)
        return dict(os.environ, LOCKSTEP_TLS="yes", LOCKSTEP_CACERT=self.ca, LOCKSTEP_CERT=pair[0], LOCKSTEP_KEY=pair[1])


class TlsClient(Client):
    def __init__(self, port, context, timeout=30.0, name=HOST):
        super().__init__(port, timeout=timeout)
        self.reader.close()
        self.socket = context.wrap_socket(self.socket, server_hostname=name)
        self.reader = self.socket.makefile("rb", buffering=65536)


class TlsNode(Node):
    """Its port for clients speaks TLS."""

    def argv(self, flags=()):
        argv = super().argv(flags)
        argv[argv.index("--port")] = "--tls-port"
        return argv + self.cluster.authority.flags("node-%d" % self.id)

    def client(self, timeout=30.0):
        return TlsClient(self.port, self.cluster.authority.context(), timeout=timeout)


class TlsCluster(Cluster):
    def __init__(self, size, **options):
        super().__init__(size, **options)
        self.authority = Authority(os.path.join(self.dir, "certificates"), size)
        self.nodes = [TlsNode(self, node.id, node.port, node.peer_port) for node in self.nodes]


def serial(connection):
    """Of the certificate that the server showed."""
    return re.search(r"Serial Number:\s+([0-9a-f:]+)", subprocess.run(
        ["openssl", "x509", "-inform", "der", "-text", "-noout"], input=connection.getpeercert(binary_form=True),
        capture_output=True, check=True).stdout.decode())[1]


def lockstep(cluster, *words, environment=None):
    node = cluster.live()[0]
    return subprocess.run([LOCKSTEP, words[0], "--addr", "%s:%d" % (HOST, node.port), *words[1:]], capture_output=True,
                          text=True, check=False, env=environment or cluster.authority.environment(), timeout=60)


def refused(connect):
    """Why the client got no answer: TLS 1.3 tells it with the first read."""
    try:
        with connect() as client:
            client.once("PING")
    except (OSError, EOFError, ssl.SSLError) as error:
        return str(error)
    raise AssertionError("a client was served that must not be")


@test
def tls_errors_are_clear():
    """Clients with bad certificates, with none, without TLS, or with TLS where there is none: both sides hear why."""
    with TlsCluster(1) as cluster:
        node, authority = cluster.nodes[0], cluster.authority
        other = Authority(os.path.join(cluster.dir, "other"))
        with node.client() as client:
            expect_equal(client.once("PING"), "PONG", "PING")
            expect_equal(client.once("CONFIG", "GET", "tls-port"), [b"tls-port", b"%d" % node.port], "CONFIG GET")

        why = refused(lambda: TlsClient(node.port, authority.context(None)))
        expect("certificate required" in why.lower(), "no certificate: %s", why)
        wait_for(lambda: "gave no certificate" in node.log_text(), what="the log to name the missing certificate")

        stranger = authority.context(None)
        stranger.load_cert_chain(*other.pair("app"))
        why = refused(lambda: TlsClient(node.port, stranger))
        expect("unknown ca" in why.lower(), "another authority: %s", why)
        wait_for(lambda: "certificate is refused" in node.log_text(), what="the log to name the refused certificate")

        authority.expired("late")
        why = refused(lambda: TlsClient(node.port, authority.context("late")))
        expect("certificate expired" in why.lower(), "an expired certificate: %s", why)
        wait_for(lambda: "certificate has expired" in node.log_text(), what="the log to name the expired certificate")

        why = refused(lambda: TlsClient(node.port, authority.context(), name="localhost"))
        expect("not valid for 'localhost'" in why, "a name that the node's certificate lacks: %s", why)
        wait_for(lambda: "refuses this certificate" in node.log_text(), what="the log to name the client's refusal")

        why = refused(lambda: TlsClient(node.port, other.context()))
        expect("certificate verify failed" in why.lower(), "the client trusts another authority: %s", why)
        wait_for(lambda: "does not trust the CA" in node.log_text(), what="the log to name the client's alert")

        with Client(node.port) as plain:
            plain.send("PING")
            expect("this port speaks TLS" in str(plain.read()), "a client without TLS")
        run = lockstep(cluster, "cli", "PING", environment=dict(os.environ))
        expect("this port speaks TLS" in run.stderr, run.stderr)
        run = lockstep(cluster, "cli", "PING")
        expect_equal(run.stdout, "PONG\n", run.stderr)


@test
def tls_client_at_a_plain_port():
    with Cluster(1) as cluster:
        node = cluster.nodes[0]
        context = ssl.create_default_context()
        why = refused(lambda: TlsClient(node.port, context))
        expect("wrong version number" in why.lower() or "record layer failure" in why.lower(), why)
        wait_for(lambda: "it connected to a port without TLS" in node.log_text(), what="the log to name the mistake")
        run = lockstep(cluster, "cli", "PING", environment=dict(os.environ, LOCKSTEP_TLS="yes"))
        expect("does not speak TLS" in run.stderr, run.stderr)


@test
def tls_bench_measures_only_after_its_handshakes():
    with TlsCluster(1) as cluster:
        words = ("bench", "--mix", "ping", "-c", "3", "--requests", "30", "--progress", "--json")
        run = lockstep(cluster, *words)
        expect(run.stderr.startswith("connected\n"), run.stderr)
        expect_equal(json.loads(run.stdout)["requests"], 30, "requests")
        other = Authority(os.path.join(cluster.dir, "other"))
        run = lockstep(cluster, *words, environment=other.environment())
        expect(run.returncode == 1 and run.stderr.startswith("lockstep: TLS failed"), run.stderr)


@test
def tls_cluster_through_kills():
    """All connections are encrypted. The leader is killed under load, and nothing acknowledged is lost."""
    with TlsCluster(3) as cluster:
        with Load(cluster) as load:
            for _ in range(3):
                load.wait_acks(200)
                leader = cluster.wait_leader()
                leader.kill()
                cluster.wait_leader(other_than=leader)
                load.wait_acks(200)
                leader.start()
                leader.wait_up()
        run = lockstep(cluster, "status")
        expect_equal(run.returncode, 0, run.stdout + run.stderr)
        return load.verify(cluster.leader())


@test
def cert_add_names_a_missing_key_of_the_ca():
    with tempfile.TemporaryDirectory() as directory:
        os.remove(Authority(directory).path("ca.key"))
        done = subprocess.run([LOCKSTEP, "cert", "add", directory, "2", HOST], capture_output=True, text=True, check=False)
        expect(done.returncode == 1 and "ca.key can't be read" in done.stderr, done.stderr)


@test
def tls_certificates_change_under_load():
    """New connections get the new certificate, old ones stay. A broken file changes nothing."""
    with TlsCluster(3) as cluster, Load(cluster) as load:
        node, authority = cluster.nodes[0], cluster.authority
        with node.client() as old:
            before = serial(old.socket)
            cert("add", authority.dir, 1, HOST)
            node.process.signal(signal.SIGHUP)

            def renewed():
                with node.client() as client:
                    return serial(client.socket) != before

            wait_for(renewed, what="the new certificate")
            with open(authority.path("node-1.crt"), "w", encoding="ascii") as file:
                file.write("broken\n")
            node.process.signal(signal.SIGHUP)
            wait_for(lambda: "the old one stays in use" in node.log_text(), what="the broken file to be refused")
            expect(renewed(), "the last good certificate is gone")
            load.wait_acks(200)
            expect_equal(old.once("PING"), "PONG", "a connection from before")
        return load.verify(cluster.leader())


@test
def tls_options_change_without_a_restart():
    """CONFIG SET takes other files for new connections. What can't work is refused as a whole, and nothing changes."""
    with TlsCluster(1) as cluster:
        node, authority = cluster.nodes[0], cluster.authority
        cert("add", authority.dir, 2, HOST)
        cert_file, key_file = authority.pair("node-2")
        with node.client() as old:
            before = serial(old.socket)
            for words, error in [(["tls-cert-file", cert_file], "private key"),  # of the old certificate
                                 (["tls-cert-file", "/nonexistent", "tls-key-file", key_file], "/nonexistent"),
                                 (["tls-key-file", ""], "give both"), (["tls-protocols", "SSLv3"], "TLSv1.2"),
                                 (["timeout", 7, "tls-ca-cert-file", key_file], "authorities")]:
                expect(error in str(expect_error(old, "ERR", "CONFIG", "SET", *words)), "%s: %s", words, error)
            expect_equal(old.once("CONFIG", "GET", "timeout"), [b"timeout", b"0"], "an option beside a refused one")
            expect_equal(old.once("CONFIG", "GET", "tls-cert-file")[1], authority.pair("node-1")[0].encode(), "the file")
            old.once("CONFIG", "SET", "tls-cert-file", cert_file, "tls-key-file", key_file, "tls-auth-clients", "no")
            expect_equal(old.once("PING"), "PONG", "a connection from before")
        with TlsClient(node.port, authority.context(None)) as client:
            expect(serial(client.socket) != before, "the old certificate")
            client.once("CONFIG", "SET", "tls-auth-clients", "yes")
        refused(lambda: TlsClient(node.port, authority.context(None)))
        node.process.signal(signal.SIGHUP)  # reads the new files
        wait_for(lambda: node.log_text().count("was read from %s" % cert_file) == 3, what="the new files to be read again")
    with Cluster(1) as cluster:
        expect("started without a certificate" in expect_error(cluster.nodes[0].client(), "ERR", "CONFIG", "SET",
                                                               "tls-cert-file", "x"), "a node without TLS")


@test
def tls_strangers_at_the_port_for_nodes():
    """Only nodes with their own certificate get in, and the log says why others don't."""
    with TlsCluster(3) as cluster:
        node, authority = cluster.nodes[0], cluster.authority
        other = Authority(os.path.join(cluster.dir, "other"))
        stranger = authority.context(None)
        stranger.load_cert_chain(*other.pair("node-1"))
        why = refused(lambda: TlsClient(node.peer_port, stranger))
        expect("unknown ca" in why.lower(), why)
        wait_for(lambda: re.search("refused: the other side's certificate", node.log_text()), what="the refusal in the log")
        with socket.create_connection((HOST, node.peer_port)) as plain:
            plain.sendall(b"x" * 64)
            expect(b"wants a certificate" in plain.recv(4096), "a connection without TLS")

        # Node 3 comes back with the certificate of a client, and then with its own one.
        impostor = cluster.nodes[2]
        impostor.kill()
        for end in (".crt", ".key"):
            os.rename(authority.path("node-3" + end), authority.path("good" + end))
            os.rename(authority.path("app" + end), authority.path("node-3" + end))
        impostor.start()
        wait_for(lambda: "its certificate is for no host, and not for node-3 or 127.0.0.1" in node.log_text(),
                 what="node 1 to refuse the wrong certificate")
        impostor.kill()
        for end in (".crt", ".key"):
            os.rename(authority.path("node-3" + end), authority.path("app" + end))
            os.rename(authority.path("good" + end), authority.path("node-3" + end))
        impostor.start()
        impostor.wait_up()


@test
def tls_certificate_of_another_host_makes_no_node():
    """What a stranger says of its own host proves nothing, unless the node knows no other yet."""
    with TlsCluster(2) as cluster:
        node, authority = cluster.nodes[0], cluster.authority
        uuid = bytes.fromhex(node.status()["cluster"])
        cert("add", authority.dir, 9, "127.0.0.2")
        hello = strangers.hello(uuid, 999, 1, 9).replace(b"127.0.0.1", b"127.0.0.2", 1)
        for name, kind in (("node-9", strangers.REFUSAL), ("node-1", strangers.HELLO)):
            with TlsClient(node.peer_port, authority.context(name)) as client:
                client.socket.sendall(strangers.frame(strangers.HELLO, hello))
                expect_equal(strangers.read_frame(client.socket)[0], kind, "the answer to %s" % name)


@test
def tls_is_introduced_without_a_pause():
    """A cluster without certificates gets them, node by node, first with peer-auth optional. A node joins it."""
    ports = free_ports(2)
    with Cluster(3) as cluster:
        cluster.authority = authority = Authority(os.path.join(cluster.dir, "certificates"), 4)
        with Load(cluster) as load:
            for auth in ("optional", "yes"):
                for node in cluster.nodes:
                    load.wait_acks(50)
                    node.restart(authority.flags("node-%d" % node.id) + ["--peer-auth", auth])
                    node.wait_up()
                    cluster.wait_leader(everywhere=True)
            load.wait_acks(50)
        joiner = Joiner(cluster, 4, ports)
        joiner.seed = cluster.nodes[0]
        joiner.start(authority.flags("node-4"))
        run = subprocess.run([LOCKSTEP, "member", "add", "4", "%s:%d:%d" % (HOST, *ports), "--addr",
                              "%s:%d" % (HOST, cluster.nodes[0].port)], capture_output=True, text=True, check=False)
        expect_equal(run.returncode, 0, run.stdout + run.stderr + joiner.log_text())
        joiner.wait_up()
        joiner.kill()
        release_ports(ports)
        return load.verify(cluster.leader())


@test
def tls_nodes_join_through_the_tls_port():
    ports = free_ports(2)
    with TlsCluster(1) as cluster:
        cert("add", cluster.authority.dir, 2, HOST)
        joiner = Joiner(cluster, 2, ports)
        joiner.seed = cluster.nodes[0]
        argv = ["--tls-port" if word == "--port" else word for word in joiner.argv()]
        joiner.argv = lambda flags: argv + flags
        joiner.start(["--port", 0] + cluster.authority.flags("node-2"))
        joiner.client = lambda timeout: TlsClient(joiner.port, cluster.authority.context(), timeout)
        run = lockstep(cluster, "member", "add", "2", "%s:%d:%d" % (HOST, *ports))
        expect_equal(run.returncode, 0, run.stdout + run.stderr + joiner.log_text())
        joiner.wait_up()
        joiner.kill()
        release_ports(ports)


@test
def tls_sessions_are_resumed():
    """A client that comes back needs no second full handshake. Both versions of TLS work."""
    with TlsCluster(1) as cluster:
        node = cluster.nodes[0]
        for version in (ssl.TLSVersion.TLSv1_2, ssl.TLSVersion.TLSv1_3):
            context = cluster.authority.context()
            context.minimum_version = context.maximum_version = version
            with TlsClient(node.port, context) as client:
                expect_equal(client.once("PING"), "PONG", "PING")
                session = client.socket.session
            with socket.create_connection((HOST, node.port)) as connection:
                with context.wrap_socket(connection, server_hostname=HOST, session=session) as again:
                    again.sendall(b"PING\r\n")
                    expect_equal(again.recv(100), b"+PONG\r\n", "PING")
                    expect(again.session_reused, "%s: the session was not resumed", version)


@test
def tls_health_port_speaks_https():
    """With the node's certificate, also with a new one. Clients need none there."""
    port = free_ports(1)[0]
    with TlsCluster(1, flags=["--health-port", port]) as cluster:
        node, authority = cluster.nodes[0], cluster.authority
        context = authority.context(None)

        def live():
            connection = http.client.HTTPSConnection(HOST, port, timeout=30, context=context)
            connection.request("GET", "/live")
            expect_equal(connection.getresponse().read(), b"alive\n", "/live")
            number = serial(connection.sock)
            connection.close()
            return number

        before = live()
        cert("add", authority.dir, 1, HOST)
        node.process.signal(signal.SIGHUP)
        wait_for(lambda: live() != before, what="the new certificate")
        node.restart(["--health-tls", "no"])
        node.wait_up()
        expect_equal(page(port, "/live"), (200, "alive\n"), "/live without TLS")
    release_ports([port])


@test
def tls_options_must_fit_together():
    """A node does not start with half of the options, and says what is missing."""
    with Cluster(1) as cluster:
        node = cluster.nodes[0]
        node.stop()
        authority = Authority(os.path.join(cluster.dir, "certificates"))
        flags = authority.flags("node-1")
        for wrong, *words in ((["--tls-port", "1"], "tls-cert-file"), (flags[:2], "tls-key-file"),
                              (flags[:4], "tls-ca-cert-file"), (flags[:5] + ["/nonexistent"], "/nonexistent"),
                              (flags + ["--tls-protocols", "SSLv3"], "TLSv1.2"),
                              (flags[:3] + [authority.path("app.key")] + flags[4:], "app.key", "mismatch")):
            node.start(wrong)
            expect_refuses_start(node, *words)
