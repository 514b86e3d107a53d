"""Hosts whose nodes are started as operators start them: always from the same options, whatever is on the disk."""

import contextlib
import os
import shutil

from cluster import HOST, Cluster, Node, RespError, wait_for
from test_backup import run


class Host(Node):
    options = ()

    @property
    def address(self):
        return "%s:%d" % (HOST, self.port)

    @property
    def full_address(self):
        return "%s:%d" % (self.address, self.peer_port)

    def argv(self, flags=()):
        return [self.cluster.binary, "--dir", self.dir, "--bind", HOST, "--port", self.port, "--peer-port", self.peer_port,
                *self.options, *flags]

    def configure(self, *options):
        self.options = options
        return self

    def halt(self):
        if self.alive():
            self.kill()

    def wipe(self):
        self.halt()
        shutil.rmtree(self.dir, ignore_errors=True)
        return self

    def keep_disk(self, name):
        """A copy of the stopped node's directory."""
        self.halt()
        return shutil.copytree(self.dir, os.path.join(self.cluster.dir, name))

    def put_disk(self, copy):
        shutil.copytree(copy, self.wipe().dir)
        return self

    def seen(self):
        """Its status; empty if it does not answer."""
        try:
            return self.status()
        except (OSError, EOFError, RespError):
            return {}

    def history(self):
        return self.seen().get("history", {}).get("id")

    def stage(self):
        return self.seen().get("founding", {}).get("stage")

    def wait_stage(self, *stages):
        wait_for(lambda: self.stage() in stages, what="%r to be %s" % (self, " or ".join(stages)), check=self.check_alive)

    def wait_log(self, text):
        wait_for(lambda: text in self.log_text(), what="%r to log %r" % (self, text))

    def wait_value(self, key, value):
        wait_for(lambda: self.once("GET", key) == value, what="%r to have %r" % (self, value), check=self.check_alive)


class Site(Cluster):
    """Starts no node by itself."""

    def __init__(self, size):
        super().__init__(size)
        self.nodes = [Host(self, node.id, node.port, node.peer_port) for node in self.nodes]

    def __enter__(self):
        return self


def configure_founders(hosts, *options, spare=False, regions=None):
    places = [" ".join([host.full_address, *([regions[i]] if regions else [])]) for i, host in enumerate(hosts)]
    members = [word for i, place in enumerate(places) for word in ("--member", "%d %s" % (i + 1, place))]
    for i, host in enumerate(hosts):
        host.configure("--id", i + 1, *members, *(["--spare", places[i]] if spare else []), *options)


def found(hosts, *options, **how):
    """Starts a cluster that has the key `balance`. Returns its history."""
    configure_founders(hosts, *options, **how)
    for host in hosts:
        host.start()
    if "--wait-for-init" in options:
        run("init", "--addr", hosts[0].address, "--wait", 120)
    wait_for(lambda: hosts[0].once("SET", "balance", 100), what="a leader")
    for host in hosts:
        host.wait_value("balance", b"100")
    return wait_for(hosts[0].history)


def grow(member, host, node_id, *options):
    host.configure("--id", node_id, "--join", member.address, *options).start()
    host.wait_log("not a member yet")
    run("member", "add", node_id, host.full_address, "--addr", member.address)
    run("member", "promote", node_id, "--addr", member.address)
    wait_for(host.history)


def replace(old, new, member):
    """By a spare. The old node is stopped, and keeps its disk."""
    new.configure("--join", member.address, "--spare", new.full_address).start()
    new.wait_log("waiting as a spare")
    run("member", "replace", old.status()["id"], new.full_address, "--addr", member.address)
    old.halt()
    wait_for(new.history)


def wait_met(hosts):
    """Until each node has stored which disks the others have."""
    for host in hosts:
        wait_for(lambda host=host: all(row["connected"] for row in host.status()["members"]), what="%r's links" % host)


@contextlib.contextmanager
def down(hosts):
    for host in hosts:
        host.halt()
    yield
    for host in hosts:
        host.start()
