"""The systems that the benchmark compares: how each is found, started, reached and stopped. One object per running
instance; each starts on empty data in a directory of its own."""

import json
import os
import re
import shutil
import subprocess
import urllib.request

from cluster import HOST, Client, Cluster, Process, free_ports, release_ports, wait_for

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


class System:
    """A system under test. `wait`: how many replicas must confirm each write with WAIT (0: the reply itself says so)."""

    wait = 0

    def __init__(self, directory):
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
        return self.ports[0], self.processes[0]

    def settle(self):
        """Waits until earlier writes cause no more work. Returns a value that changes when the leader does."""

    def check(self):
        for process in self.processes:
            if not process.alive():
                raise AssertionError("%s ended:\n%s" % (process.argv[0], process.log_text()[-2000:]))


class Lockstep(System):
    def __init__(self, directory, binary=None, flags=(), nodes=3):
        super().__init__(directory)
        self.cluster = Cluster(nodes, directory=self.dir, flags=flags, binary=binary)

    def start(self):
        self.cluster.start()
        self.processes = [node.process for node in self.cluster.nodes]

    def stop(self):
        self.cluster.close()
        super().stop()

    def server(self, follower=False):
        node = self.cluster.followers()[0] if follower else self.cluster.leader()
        return node.port, node.process

    def settle(self):
        self.cluster.wait_converged()
        return self.cluster.reign()


class Redis(System):
    """Redis or Valkey. If it is durable, it syncs its append-only file before each reply. In its favour, that file is never
    rewritten."""

    def __init__(self, directory, binary, durable=False, replicas=0):
        super().__init__(directory)
        self.binary, self.durable, self.wait = binary, durable, replicas

    def start(self):
        self.ports = free_ports(1 + self.wait)
        for i, port in enumerate(self.ports):
            self._start_one(port, self.ports[0] if i > 0 else None)
        wait_for(lambda: all(Client(port).call("PING") for port in self.ports), 20, "%s to answer" % self.binary,
                 check=self.check)
        if self.wait:
            wait_for(self._replicated, 60, "the replicas to be in step", interval=0.1, check=self.check)

    def _start_one(self, port, primary):
        directory = os.path.join(self.dir, str(port))
        os.makedirs(directory)
        argv = [self.binary, "--port", port, "--bind", HOST, "--dir", directory, "--save", "",
                "--appendonly", "yes" if self.durable else "no", "--appendfsync", "always",
                "--auto-aof-rewrite-percentage", "0", "--repl-diskless-sync", "yes", "--repl-diskless-sync-delay", "0"]
        if primary is not None:
            argv += ["--replicaof", HOST, primary]
        self.processes.append(Process(argv, os.path.join(directory, "log")))

    def _replicated(self):
        for i, port in enumerate(self.ports):
            with Client(port) as client:
                info = client.call("INFO", "everything").decode()
                if "aof_rewrite_in_progress:1" in info or "aof_rewrite_scheduled:1" in info:
                    return False
                if i == 0 and info.count("state=online") != self.wait:
                    return False
        with Client(self.ports[0]) as client:
            client.call("SET", "warm-up", "x")
            return client.call("WAIT", self.wait, 1000) == self.wait


class Etcd(System):
    def start(self):
        self.ports = free_ports(6)
        clients, peers = self.ports[:3], self.ports[3:]
        members = ",".join("n%d=http://%s:%d" % (i, HOST, port) for i, port in enumerate(peers))
        for i in range(3):
            argv = ["etcd", "--name", "n%d" % i, "--data-dir", os.path.join(self.dir, "n%d" % i),
                    "--listen-client-urls", "http://%s:%d" % (HOST, clients[i]),
                    "--advertise-client-urls", "http://%s:%d" % (HOST, clients[i]),
                    "--listen-peer-urls", "http://%s:%d" % (HOST, peers[i]),
                    "--initial-advertise-peer-urls", "http://%s:%d" % (HOST, peers[i]),
                    "--initial-cluster", members, "--initial-cluster-token", "bench", "--log-level", "error",
                    "--quota-backend-bytes", str(8 << 30)]
            self.processes.append(Process(argv, os.path.join(self.dir, "n%d.log" % i)))
        self.endpoints = ",".join("http://%s:%d" % (HOST, port) for port in clients)
        wait_for(self._healthy, 60, "etcd to be healthy", interval=0.1, check=self.check)

    def _healthy(self):
        for endpoint in self.endpoints.split(","):
            with urllib.request.urlopen(endpoint + "/health", timeout=2) as answer: # its errors are OSErrors: not yet
                if json.load(answer).get("health") != "true":
                    return False
        return True
