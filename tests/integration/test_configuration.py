"""Configuration as operators of Redis and of containers write it: several addresses, a Unix socket, includes, a converted
redis.conf, and secrets in files."""

import contextlib
import os
import socket
import stat
import subprocess
import tempfile
from pathlib import Path

from cleanup import cleaned_up
from cluster import HOST, PATIENCE, ROOT, Client, Cluster, Process, free_ports, lockstep_path, lockstepd_path, wait_for
from harness import expect, expect_equal, expect_error, test

OTHER = "127.0.0.2"
ABSENT = "192.0.2.1"  # reserved for documentation: no machine has it


class UnixClient(Client):
    def __init__(self, path):
        self.socket = socket.socket(socket.AF_UNIX)
        self.socket.settimeout(PATIENCE)
        self.socket.connect(str(path))
        self.reader = self.socket.makefile("rb")


def run(*argv, env=None):
    done = subprocess.run([str(word) for word in argv], capture_output=True, text=True, timeout=PATIENCE, env=env,
                          check=False)
    return done.returncode, done.stdout, done.stderr


@contextlib.contextmanager
def scratch():
    """Its path is short enough for a Unix socket."""
    with tempfile.TemporaryDirectory() as folder:
        yield Path(folder)


@contextlib.contextmanager
def running(folder, *argv, env=None):
    process = Process([*argv, "--dir", folder / "data", "--wal-segment-size", "1mb", "--max-entry-size", "1mb"],
                      folder / "log", env=env)
    try:
        wait_for(lambda: " ready\n" in process.log_text(), what="the node to start",
                 check=lambda: expect(process.alive(), "the node ended: %s", process.log_text()))
        yield process
    finally:
        process.kill()


@test
def config_binds_several_addresses():
    """Clients, other nodes and probes reach a node at each address of bind."""
    cluster, health = Cluster(2), free_ports(2)
    with cleaned_up(cluster):
        for node, port in zip(cluster.nodes, health, strict=True):
            argv = [word for word in node.argv(["--health-port", port]) if word not in ("--bind", HOST)]
            node.process = Process([*argv, "--bind", f"-{ABSENT} {OTHER} localhost"], node.log_path)
        cluster.wait_serving()
        cluster.nodes[0].call("SET", "k", "v")
        with Client(cluster.nodes[1].port, host=OTHER) as client:
            expect_equal(client.call("GET", "k"), b"v", "the value")
        for host in (HOST, OTHER):
            for port in (health[0], cluster.nodes[0].peer_port):
                socket.create_connection((host, port), PATIENCE).close()


@test
def config_unixsocket_serves_clients():
    """The socket has its permissions, is replaced after kill -9, is not taken from a running node, and is removed."""
    with scratch() as folder:
        path, ports = folder / "socket", free_ports(2)
        argv = [lockstepd_path(), "--unixsocket", path, "--unixsocketperm", "660", "--protected-mode", "yes",
                "--peer-port", 1]
        with running(folder, *argv, "--port", ports[0]), UnixClient(path) as client:
            expect_equal(stat.S_IMODE(path.stat().st_mode), 0o660, "the permissions")
            client.call("SET", "k", "v")
            expect(f" addr={path}:0 laddr={path}:0 " in client.call("CLIENT", "INFO").decode(), "the client's address")
        with running(folder, *argv, "--port", ports[0]) as process:
            code, _, text = run(*argv, "--port", ports[1], "--dir", folder / "other")
            expect(code == 69 and "another process listens there" in text, "a second node: %d, %s", code, text)
            with UnixClient(path) as client:
                expect_equal(client.call("GET", "k"), b"v", "the value")
            expect_equal(process.stop(), 0, "the exit code")
            expect(not path.exists(), "the socket is left")


@test
def config_includes_are_read_in_order():
    """The last value counts, also after CONFIG REWRITE, and errors name the included file."""
    with scratch() as folder:
        main, (port,) = folder / "main.conf", free_ports(1)
        main.write_text(f"port {port}\npeer-port 1\ntimeout 1000\ninclude {folder}/part-*\ninclude {folder}/none-*\n")
        (folder / "part-a").write_text("timeout 2000\nmaxclients 77\n")
        (folder / "part-b").write_text("TIMEOUT 3000\r\n")
        for before, after in ((3000, 0), (0, 4000), (4000, 4000)):
            with running(folder, lockstepd_path(), main), Client(port) as client:
                expect_equal(client.call("CONFIG", "GET", "timeout")[1], b"%d" % before, "timeout")
                expect_equal(client.call("CONFIG", "GET", "maxclients")[1], b"77", "maxclients")
                client.call("CONFIG", "SET", "timeout", after)
                client.call("CONFIG", "REWRITE")
        for line, error in (("\nnonsense 1", "part-b:2: unknown option"), (f"include {main}", "does a file include itself?"),
                            (f"include {folder}/missing", "missing: No such file")):
            (folder / "part-b").write_text(line)
            code, _, text = run(lockstepd_path(), main, "--check-config")
            expect(code == 78 and error in text, "%s: %d, %s", line, code, text)


@test
def config_of_another_host_is_checked():
    """Without what depends on the host, and the check says so."""
    of_host = ["--dir", "/dev/null", "--tls-cert-file", "/no/crt", "--tls-key-file", "/no/key",
               "--tls-ca-cert-file", "/no/ca"]
    check = [lockstepd_path(), "--check-config", "--id", 1, *of_host]
    for flags in (["--bind", ABSENT], ["--bind", f"{HOST} {ABSENT}"], ["--bind", f"-{ABSENT}"],
                  ["--bind", "0.0.0.0", "--member", f"1 {ABSENT}:7379"]):
        code, text, note = run(*check, *flags)
        expect_equal((code, text), (0, "configuration is good\n"), f"{flags}: {note}")
        expect(f"{ABSENT} is not an address of this host" in note, "the note: %s", note)
    for flags, error in ((["--bind", ABSENT, "--member", f"2 {ABSENT}:7379"], "member"),
                         (["--bind", f"{HOST} -{ABSENT}"], "/no/"),
                         (["--bind", "0.0.0.0", "--member", f"1 {HOST}:7379"], "/no/")):
        code, _, text = run(*check, *flags)
        expect(code == 78 and error in text, "%s: %d, %s", flags, code, text)


REDIS_CONF = """bind 127.0.0.1 -::1
daemonize yes
dir /var/lib/redis
logfile /var/log/redis/redis-server.log
save 900 1
save 300 10
masterauth hidden
requirepass "two words"
maxmemory 1gb
maxmemory 2gb
zset-max-ziplist-entries 64
"""


@test
def config_of_redis_is_converted():
    """The new file starts a node with the same settings. What needs the operator's action gives exit code 3."""
    with scratch() as folder:
        old, new, (port,) = folder / "redis.conf", folder / "lockstep.conf", free_ports(1)
        old.write_text(REDIS_CONF)
        code, text, errors = run(lockstep_path(), "import", "--config", old)
        expect_equal((code, errors), (0, ""), "exit code and errors")
        expect("# save: snapshots follow" in text and "\nport 6379\n" in text, "the new file: %s", text)
        expect(not any(word in text for word in ("hidden", "two words", "/redis")), "a secret or a file of Redis: %s", text)
        new.write_text(text)
        with running(folder, lockstepd_path(), new, "--port", port, "--peer-port", 1), Client(port) as client:
            expect_error(client, "NOAUTH", "GET", "k")
            client.call("AUTH", "two words")
            expect_equal(client.call("CONFIG", "GET", "maxmemory")[1], b"%d" % (2 << 30), "maxmemory")
            expect_equal(client.call("CONFIG", "GET", "zset-max-listpack-entries")[1], b"64", "the option with an old name")
        for line in ("aclfile users.acl", "maxmemory-clients 5%", "nonsense 1", "port 0"):
            old.write_text(REDIS_CONF + line)
            code, text, errors = run(lockstep_path(), "import", "--config", old)
            expect(code == 3 and line.split()[0] in errors and "# ATTENTION" in text, "%s: %d, %s", line, code, errors)
        expect_equal(run(lockstep_path(), "import", "--config", folder / "missing")[:2], (1, ""), "without a file")


@test
def config_of_the_container_takes_secrets_from_files():
    """A secret that is missing or empty starts no node."""
    start = os.path.join(ROOT, "deploy", "image", "lockstep-start")
    with scratch() as folder:
        secret, (port,) = folder / "secret", free_ports(1)
        env = {"PATH": os.path.dirname(lockstepd_path()) + ":" + os.environ["PATH"], "TMPDIR": str(folder),
               "LOCKSTEPD_PORT": str(port), "LOCKSTEPD_PEER_PORT": "1", "LOCKSTEPD_MAXMEMORY": "1Gi",
               "LOCKSTEPD_REQUIREPASS_FILE": str(secret)}
        for error in ("cannot be read", "is empty"):
            code, _, text = run(start, "--check-config", env=env)
            expect(code == 78 and error in text, "%s: %d, %s", error, code, text)
            secret.touch()
        secret.write_text("\r\n", encoding="utf-8-sig")
        expect("is empty" in run(start, "--check-config", env=env)[2], "a byte order mark alone is a password")
        secret.write_text('a "b" \\ #c\r\n')
        expect("give either" in run(start, "--check-config", env=env | {"LOCKSTEPD_REQUIREPASS": "x"})[2], "both are taken")
        text = run(start, "--check-config", env=env | {"LOCKSTEPD_TLS_CRL_FILE": str(folder / "absent")})[2]
        expect("LOCKSTEPD_TLS_CRL_FILE" not in text, "the option tls-crl-file was taken for a secret: %s", text)
        with running(folder, start, env=env), Client(port) as client:
            expect_error(client, "NOAUTH", "GET", "k")
            client.call("AUTH", 'a "b" \\ #c')
            expect_equal(client.call("CONFIG", "GET", "maxmemory")[1], b"%d" % (1 << 30), "maxmemory")
            own, = folder.glob("lockstep-*.conf")  # those of the three earlier starts are gone
            run(start, "--check-config", env=env)
            expect(own.exists(), "another start has removed the running node's file")


@test
def compose_command_of_redis():
    """Harmless flags get one warning. But a new node does not start empty beside data that Redis would have loaded."""
    ports = free_ports(2)
    argv = [lockstepd_path(), "--port", ports[0], "--peer-port", ports[1]]
    flags = ["--appendonly", "yes", "--save", "60", "1"]
    with scratch() as folder:
        (folder / "data").mkdir()
        (folder / "data" / "dump.rdb").touch()
        code, _, text = run(*argv, *flags, "--dir", folder / "data")
        expect(code == 78 and "dump.rdb" in text and "lockstep import" in text, "with flags and data: %d, %s", code, text)
        with running(folder, *argv) as node:
            expect("warning: %s/data/dump.rdb" % folder in node.log_text(), "without flags: %s", node.log_text())
        node.wait()
        (folder / "log").unlink()
        with running(folder, *argv, *flags) as node:
            lines = [line for line in node.log_text().splitlines() if "Redis" in line]
            expect(len(lines) == 1 and " --appendonly --save. " in lines[0], "a node that has data: %s", lines)


@test
def container_takes_the_command_of_redis():
    """The name of Redis's server means lockstepd. Its configuration file is refused with advice."""
    start = os.path.join(ROOT, "deploy", "image", "lockstep-start")
    with scratch() as folder:
        env = {"PATH": os.path.dirname(lockstepd_path()) + ":" + os.environ["PATH"], "TMPDIR": str(folder),
               "LOCKSTEPD_DIR": str(folder / "data")}
        for name in ("redis-server", "valkey-server"):
            code, text, errors = run(start, name, "--cluster-config-file", "nodes.conf", "--check-config", env=env)
            expect(code == 0 and "is good" in text and "--cluster-config-file" in errors, "%s: %d, %s", name, code, errors)
            code, _, errors = run(start, name, folder / "redis.conf", env=env)
            expect(code == 64 and "--from-redis" in errors, "%s with a file: %d, %s", name, code, errors)


@test
def tarball_and_package_begin_with_the_same_options():
    """Each adds them to the example configuration at the first installation."""
    script = Path(ROOT, "deploy/debian/postinst").read_text()
    added = [block.partition("\nEND\n")[0] + "\n" for block in script.split("<<END\n")[1:]]
    expect_equal("".join(added), Path(ROOT, "deploy/tarball/first-options.conf").read_text(), "the options")
