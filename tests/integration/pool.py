"""Hosts of a pool on loopback: each has an address of its own, and one file for all of its nodes."""

import contextlib
import json
import os
import random
import tempfile
import threading
from pathlib import Path

from cluster import Client, Process, RespError, Timeout, free_ports_in_a_row, lockstepd_path, release_ports, wait_for
from harness import expect_equal
from test_backup import run


class Pool:
    """As a context manager, it starts hosts 1 to `hosts`. `lines` go into the file of each, and `own(host)` gives more."""

    def __init__(self, hosts, nodes, lines=(), own=lambda host: (), joins=None, election_timeout_ms=1000):
        self.n_hosts, self.nodes, self.lines, self.own, self.joins = hosts, nodes, list(lines), own, joins
        self.election_timeout_ms = election_timeout_ms
        self.network, self.running = f"127.{random.randrange(1, 255)}.{random.randrange(255)}", {}
        self.regions, self.binary = {}, lockstepd_path()

    def __enter__(self):
        self.ports = free_ports_in_a_row(self.nodes, offsets=(2000, 10000))
        self.folder = tempfile.TemporaryDirectory(dir=os.environ.get("LOCKSTEP_TEST_DIR"))
        self.dir = Path(self.folder.name)
        for host in range(1, self.n_hosts + 1):
            self.start(host)
        return self

    def __exit__(self, error, *_):
        for name, process in self.running.items():
            if error is not None:
                print(name, *[line for line in process.log_text().splitlines() if " link " not in line][-12:], sep="\n")
        for process in self.running.values():
            process.kill()
        self.folder.cleanup()
        release_ports(self.ports)

    def address(self, host):
        return f"{self.network}.{host}"

    def seeds(self):
        return ",".join(f"{self.address(host)}:{self.ports[0]}" for host in sorted({host for host, _ in self.running}))

    def start(self, host, only=None):
        seeds = self.joins or ",".join(f"{self.address(other)}:{self.ports[0]}" for other in (1, 2, 3))
        lines = [f"pool {self.address(host)}:{self.ports[0]} {self.regions.get(host, '')}", f"pool-nodes {self.nodes}",
                 f"pool-seeds {seeds}", f"bind {self.address(host)}", f"dir {self.dir}/{host}",
                 f"election-timeout-ms {self.election_timeout_ms}", "spare-after 3", *self.lines, *self.own(host)]
        (self.dir / f"{host}.conf").write_text("\n".join(lines) + "\n")
        for index in [only] if only else range(1, self.nodes + 1):
            self.running[host, index] = Process([self.binary, self.dir / f"{host}.conf", "--pool-index", index],
                                                self.dir / f"{host}.{index}.log")

    def kill(self, host, only=None):
        for index in [only] if only else range(1, self.nodes + 1):
            self.running.pop((host, index)).kill()

    def run(self, *words, **expected):
        return run(*words, "--addr", self.seeds(), **expected)

    def call(self, *words):
        """At any node that serves."""
        def attempt():
            for host, index in list(self.running):
                with contextlib.suppress(OSError, EOFError, RespError), Client(
                        self.ports[index - 1], host=self.address(host)) as client:
                    return [client.once(*words)]
            return None
        return wait_for(attempt, what=f"a reply to {words}")[0]

    def overview(self):
        return json.loads(self.call("LOCKSTEP", "SHARD", "HOSTS"))

    def counts(self, field):
        """By the number of the host, if that is not 0."""
        return {int(host["name"].rsplit(".", 1)[1]): host[field] for host in self.overview()["hosts"] if host[field]}

    def expect_members(self, wanted):
        """Waits until the hosts have so many members, and all of those are up."""
        try:
            wait_for(lambda: self.counts("members") == wanted and not self.counts("down") and not self.overview()["moves"],
                     what=f"the members {wanted}")
        except Timeout:
            print(self.overview())
            raise

    @contextlib.contextmanager
    def writing(self):
        """No write is lost that is acknowledged during the block."""
        done, written = threading.Event(), []

        def write():
            while not done.wait(0.02):
                self.call("SET", f"key{len(written)}", len(written))
                written.append(b"%d" % len(written))

        thread = threading.Thread(target=write)
        thread.start()
        try:
            yield
        finally:
            done.set()
            thread.join()
        expect_equal(self.call("MGET", *(f"key{n}" for n in range(len(written)))), written, "the writes")
