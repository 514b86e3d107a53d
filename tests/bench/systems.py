"""The systems that the benchmark compares: how each is found, started, reached and stopped. One object per running
instance; each starts on empty data in a directory of its own."""

import contextlib
import json
import os
import re
import shutil
import socket
import subprocess
import urllib.request
from collections.abc import Iterator
from pathlib import Path
from typing import Any

from cluster import HOST, Client, Cluster, Node, Process, free_ports, release_ports, wait_for

# name -> how its --version begins, the oldest version that a report accepts, conda-forge's package
PEERS = {"valkey": ("Valkey", (9, 1), "valkey-server=9.1"), "redis": ("Redis", (8, 8), "redis-server=8.8")}


def version_of(path):
    """Such as ("Valkey", (9, 1, 0))."""
    try:
        text = subprocess.run([path, "--version"], capture_output=True, text=True, check=False).stdout
    except OSError as error:
        raise RuntimeError("can't run %s: %s" % (path, error.strerror)) from None
    match = re.match(r"(\w+)\D+(\d+)\.(\d+)\.(\d+)", text)
    if match is None:
        raise RuntimeError("%s --version does not print a version" % path)
    return match[1], tuple(int(number) for number in match.groups()[1:])


def build_of(path: str) -> str:
    """How a lockstepd was optimised, according to its build directory."""
    cache = Path(path).resolve().with_name("CMakeCache.txt")
    settings = dict(re.findall(r"^(\w+):\w+=(.*)", cache.read_text(encoding="utf-8") if cache.exists() else "", re.M))
    return "PGO and LTO" if settings.get("LOCKSTEP_PGO") == "use" else settings.get("CMAKE_BUILD_TYPE", "unknown build")


def find_peer(name, path, required):
    """The server given by --valkey or --redis, by the environment, or by PATH. None if an optional one is absent."""
    title, oldest, package = PEERS[name]
    variable = "LOCKSTEP_BENCH_" + name.upper()
    path = path or os.environ.get(variable) or shutil.which(name + "-server")
    found, version = version_of(path) if path else (None, ())
    if found == title and (version >= oldest or not required):
        return path
    if path is None and not required:
        return None
    raise RuntimeError(
        "%s %d.%d or newer is needed, and %s.\nName its server with --%s PATH or in %s. Build it from its source, or run:\n"
        "  micromamba create -y -p ~/.cache/lockstep/%s -c conda-forge %s\n"
        "  export %s=~/.cache/lockstep/%s/bin/%s-server"
        % (title, *oldest, "%s is %s %d.%d.%d" % (path, found, *version) if path else "there is none in PATH", name,
           variable, name, package, variable, name, name))


class Certificates:
    """Of a CA, of a server on this machine, and of a client."""

    def __init__(self, lockstep, directory):
        shutil.rmtree(directory, ignore_errors=True)
        for words in (["init", directory], ["add", directory, "1", HOST], ["client", directory, "bench"]):
            subprocess.run([lockstep, "cert"] + words, check=True, stdout=subprocess.DEVNULL)
        authority, server, client = (os.path.join(directory, name) for name in ("ca", "node-1", "bench"))
        self.files = [server + ".crt", server + ".key"]
        self.flags = ["--tls-cert-file", server + ".crt", "--tls-key-file", server + ".key",
                      "--tls-ca-cert-file", authority + ".crt"]
        self.environment = {"LOCKSTEP_TLS": "yes", "LOCKSTEP_CACERT": authority + ".crt", "LOCKSTEP_CERT": client + ".crt",
                            "LOCKSTEP_KEY": client + ".key"}


class Hardware:
    """The disks and links that a system's nodes get. Here they are the machine's own; cloud.py delays them."""

    def disk(self, has_dsync: bool = False) -> list[Any]:
        """The words before a node's command line. `has_dsync`: it syncs by writing to files with O_DSYNC."""
        return []

    def link(self, port: int) -> int:
        """The port at which other nodes reach this one."""
        return port


class System:
    """A system under test. `wait`: how many replicas must confirm each write with WAIT (0: the reply itself says so).
    With `certificates`, the load uses TLS, and so do Lockstep's nodes among themselves."""

    wait = 0
    hardware = Hardware()

    def __init__(self, directory, certificates=None):
        self.certificates = certificates
        self.dir = directory
        shutil.rmtree(self.dir, ignore_errors=True)
        os.makedirs(self.dir)
        self.processes = []
        self.ports = []

    def __enter__(self):
        try:
            self.start()
        except BaseException:
            self.stop()
            raise
        return self

    def __exit__(self, *unused):
        self.stop()

    def start(self):
        raise NotImplementedError

    def stop(self):
        for process in self.processes:
            process.kill()
        release_ports(self.ports)
        shutil.rmtree(self.dir, ignore_errors=True)

    def server(self, follower=False):
        """The port and the process to which clients connect."""
        return self.ports[-1 if self.certificates else 0], self.processes[0]

    def client_environment(self):
        """For `lockstep bench`."""
        return os.environ | (self.certificates.environment if self.certificates else {})

    def settle(self):
        """Waits until earlier writes cause no more work. Returns a value that changes when the leader does."""

    def check(self):
        for process in self.processes:
            if not process.alive():
                raise AssertionError("%s ended:\n%s" % (process.argv[0], process.log_text()[-2000:]))


class PlacedNode(Node):
    """`peer_port` is that of its link, and it listens behind that."""

    def __init__(self, node: Node, hardware: Hardware) -> None:
        super().__init__(node.cluster, node.id, node.port, hardware.link(node.peer_port))
        self.prefix, self.listening_port = hardware.disk(has_dsync=True), node.peer_port

    def argv(self, flags: Any = ()) -> list[Any]:
        words = super().argv(flags)
        words[words.index("--peer-port") + 1] = self.listening_port
        return self.prefix + words


class Lockstep(System):
    def __init__(self, directory, binary=None, flags=(), nodes=3, certificates=None):
        super().__init__(directory, certificates)
        self.cluster = Cluster(nodes, directory=self.dir, flags=flags, binary=binary)

    def start(self):
        if self.hardware is not System.hardware:
            self.cluster.nodes = [PlacedNode(node, self.hardware) for node in self.cluster.nodes]
        if self.certificates:
            self.ports = free_ports(len(self.cluster.nodes))
            for node, port in zip(self.cluster.nodes, self.ports):
                node.start(["--tls-port", port] + self.certificates.flags)
        self.cluster.start()
        self.processes = [node.process for node in self.cluster.nodes]

    def stop(self):
        self.cluster.close()
        super().stop()

    def server(self, follower=False):
        node = self.cluster.followers()[0] if follower else self.cluster.leader()
        return self.ports[node.id - 1] if self.certificates else node.port, node.process

    def settle(self):
        self.cluster.wait_converged()
        return self.cluster.reign()


class Redis(System):
    """Redis or Valkey. If it is durable, it syncs its append-only file before each reply. In its favour, that file is never
    rewritten."""

    def __init__(self, directory, binary, durable=False, replicas=0, flags=(), certificates=None):
        super().__init__(directory, certificates)
        self.binary, self.durable, self.wait, self.flags = binary, durable, replicas, list(flags)

    def start(self):
        self.ports = free_ports(1 + self.wait + bool(self.certificates))
        self.plain_ports = self.ports[:1 + self.wait]
        self._start_one(self.ports[0], ["--tls-port", self.ports[-1]] + self.certificates.flags if self.certificates else [])
        for port in self.plain_ports[1:]:
            self._start_one(port, ["--replicaof", HOST, self.hardware.link(self.ports[0])])
        wait_for(lambda: all(Client(port).call("PING") for port in self.plain_ports), 20, "%s to answer" % self.binary,
                 check=self.check)
        if self.wait:
            wait_for(self._replicated, 60, "the replicas to be in step", interval=0.1, check=self.check)

    def _start_one(self, port, flags):
        directory = os.path.join(self.dir, str(port))
        os.makedirs(directory)
        argv = [self.binary, "--port", port, "--bind", HOST, "--dir", directory, "--save", "",
                "--appendonly", "yes" if self.durable else "no", "--appendfsync", "always",
                "--auto-aof-rewrite-percentage", "0", "--repl-diskless-sync", "yes", "--repl-diskless-sync-delay", "0"]
        self.processes.append(Process(self.hardware.disk() + argv + self.flags + flags, os.path.join(directory, "log")))

    def _replicated(self):
        for i, port in enumerate(self.plain_ports):
            with Client(port) as client:
                info = client.call("INFO", "everything").decode()
                if "aof_rewrite_in_progress:1" in info or "aof_rewrite_scheduled:1" in info:
                    return False
                if i == 0 and info.count("state=online") != self.wait:
                    return False
        with Client(self.ports[0]) as client:
            client.call("SET", "warm-up", "x")
            return client.call("WAIT", self.wait, 1000) == self.wait


class Memcached(System):
    """It has one worker thread, as the other servers have. It refuses a write for which it would have to evict."""

    def __init__(self, directory: str, memory_mb: int) -> None:
        super().__init__(directory)
        self.flags = ["-m", memory_mb, "-M", "-t", 1]

    def start(self) -> None:
        if shutil.which("memcached") is None:
            raise RuntimeError("memcached is missing: ./dev deps bench")
        self.ports = free_ports(1)
        argv = ["memcached", "-u", "root", "-l", HOST, "-p", self.ports[0], *self.flags]  # only root heeds -u
        self.processes.append(Process(argv, os.path.join(self.dir, "log")))
        wait_for(self.stats, 20, "memcached to answer", check=self.check)

    @contextlib.contextmanager
    def _send(self, request: bytes) -> Iterator[Iterator[bytes]]:
        with socket.create_connection((HOST, self.ports[0]), 60) as connection, connection.makefile("rb") as lines:
            connection.sendall(request + b"quit\r\n")
            yield lines

    def stats(self, group: str = "") -> dict[str, int]:
        with self._send(f"stats {group}\r\n".encode()) as lines:
            return {name: int(value) for name, value in re.findall(r"STAT (\S+) (\d+)\r", b"".join(lines).decode())}


class Floor(System):
    """The server that does nothing: floor.c."""

    def __init__(self, directory, binary, certificates=None):
        super().__init__(directory, certificates)
        self.binary = binary

    def start(self):
        if not os.access(self.binary, os.X_OK):
            raise RuntimeError("%s is missing: ./dev build" % self.binary)
        self.ports = free_ports(1)
        argv = [self.binary, self.ports[0]] + (self.certificates.files if self.certificates else [])
        self.processes.append(Process(argv, os.path.join(self.dir, "log")))
        wait_for(lambda: socket.create_connection((HOST, self.ports[0])).close() is None, 20, "floor to listen",
                 check=self.check)


class Etcd(System):
    def start(self):
        self.ports = free_ports(6)
        clients, peers = self.ports[:3], self.ports[3:]
        linked = [self.hardware.link(port) for port in peers]
        members = ",".join("n%d=http://%s:%d" % (i, HOST, port) for i, port in enumerate(linked))
        for i in range(3):
            argv = ["etcd", "--name", "n%d" % i, "--data-dir", os.path.join(self.dir, "n%d" % i),
                    "--listen-client-urls", "http://%s:%d" % (HOST, clients[i]),
                    "--advertise-client-urls", "http://%s:%d" % (HOST, clients[i]),
                    "--listen-peer-urls", "http://%s:%d" % (HOST, peers[i]),
                    "--initial-advertise-peer-urls", "http://%s:%d" % (HOST, linked[i]),
                    "--initial-cluster", members, "--initial-cluster-token", "bench", "--log-level", "error",
                    "--quota-backend-bytes", str(8 << 30)]
            self.processes.append(Process(self.hardware.disk() + argv, os.path.join(self.dir, "n%d.log" % i)))
        self.endpoints = ",".join("http://%s:%d" % (HOST, port) for port in clients)
        wait_for(self._healthy, 60, "etcd to be healthy", interval=0.1, check=self.check)

    def _healthy(self):
        for endpoint in self.endpoints.split(","):
            with urllib.request.urlopen(endpoint + "/health", timeout=2) as answer: # its errors are OSErrors: not yet
                if json.load(answer).get("health") != "true":
                    return False
        return True
