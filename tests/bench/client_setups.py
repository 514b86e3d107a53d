"""The servers of the scenario "clients"."""

import os
import re
import shutil
import socket

from cluster import HOST, ROOT, Client, Cluster, Process, free_ports, release_ports, wait_for
from failover import hand_over

LEADER, OWN_NODE, FROZEN = "leader", "own node", "frozen"


class Setup:
    """`addresses` are the ports that clients get. Each of the `faults` prepares the clients with its argument, settle(), and
    returns the one of servers() that is to fail. restart() brings that server back."""

    def __init__(self, args):
        self.dir = os.path.abspath(os.path.join(args.dir, "clients"))
        shutil.rmtree(self.dir, ignore_errors=True)
        os.makedirs(self.dir)
        self.ports = free_ports(6)
        self.processes = []

    def close(self):
        for process in self.processes:
            process.kill()
        release_ports(self.ports)


class Lockstep(Setup):
    """Three nodes. Clients get the addresses of all."""

    def __init__(self, args):
        super().__init__(args)
        self.cluster = Cluster(3, directory=self.dir, flags=args.flag)
        self.addresses = [node.port for node in self.cluster.nodes]
        self.faults = {LEADER: self.leader, OWN_NODE: self.own_node, FROZEN: self.leader}

    def node_flags(self, node):
        return []

    def start(self):
        for node in self.cluster.nodes:
            if not node.alive():
                node.start(self.node_flags(node))
        self.cluster.start()

    restart = start

    def close(self):
        self.cluster.close(remove=False)
        super().close()
        self.cluster.check_crashes()

    def servers(self):
        return [node.process for node in self.cluster.nodes]

    def leader(self, settle):
        settle()
        return self.cluster.leader().process

    def own_node(self, settle):
        """Clients that ask for the primary are at the leader. It gives leadership away, and so dies as a follower."""
        settle()
        node = self.cluster.leader()
        hand_over(self.cluster, self.cluster.followers()[0])
        return node.process


class Sentinel(Lockstep):
    def __init__(self, args):
        super().__init__(args)
        self.addresses = self.ports[:3]

    def node_flags(self, node):
        return ["--sentinel-port", self.ports[node.id - 1]]


class Balancer(Lockstep):
    """HAProxy, configured as in its guide."""

    def __init__(self, args):
        super().__init__(args)
        self.addresses = self.ports[3:4]
        self.faults[FROZEN] = self.own_node
        self.socket = os.path.join(self.dir, "admin")

    def node_flags(self, node):
        return ["--standalone", "yes", "--health-port", self.ports[node.id - 1]]

    def configuration(self):
        with open(os.path.join(ROOT, "docs", "guides", "balance.md"), encoding="utf-8") as guide:
            text = re.search(r"haproxy\.cfg <<END\n(.*?)^END$", guide.read(), re.S | re.M)[1]
        text, binds = re.subn(r"bind \S+", "bind %s:%d" % (HOST, self.addresses[0]), text)
        lines = ["server host%d %s:%d port %d" % (node.id, HOST, node.port, self.ports[node.id - 1])
                 for node in self.cluster.nodes]
        text, servers = re.subn(r"server host(\d) \S+", lambda match: lines[int(match[1]) - 1], text)
        if (binds, servers) != (1, 3) or set(re.findall(r"\d+(?:\.\d+){3}", text)) != {HOST}:
            raise RuntimeError("the configuration in docs/guides/balance.md has changed: adapt " + __file__)
        return "global\n    stats socket %s level admin\n%s" % (self.socket, text)

    def start(self):
        super().start()
        path = os.path.join(self.dir, "haproxy.cfg")
        with open(path, "w", encoding="utf-8") as file:
            file.write(self.configuration())
        self.processes.append(Process(["haproxy", "-db", "-f", path], path + ".log"))
        self.restart()

    def restart(self):
        super().start()
        wait_for(lambda: len(re.findall(r",UP,.*,L7OK,", self.admin("show stat"))) == 3, what="HAProxy to use all nodes",
                 interval=0.1)

    def admin(self, command):
        with socket.socket(socket.AF_UNIX) as connection:
            connection.connect(self.socket)
            connection.sendall(command.encode() + b"\n")
            return connection.makefile(encoding="utf-8").read()

    def own_node(self, settle):
        """All clients are moved to one follower."""
        node = self.cluster.followers()[0]
        others = ["lockstep/host%d" % other.id for other in self.cluster.nodes if other is not node]
        for step in ("set server %s state drain", "shutdown sessions server %s"):
            self.admin(";".join(step % other for other in others))
        settle()
        self.admin(";".join("set server %s state ready" % other for other in others))
        return node.process


class RedisSentinel(Setup):
    """A primary, two replicas and three Sentinels, which take a primary for dead after 5 s."""

    def __init__(self, args):
        super().__init__(args)
        self.binary = args.redis
        self.addresses = self.ports[3:]
        self.faults = {LEADER: self.leader}

    def start_server(self, port, primary):
        argv = [self.binary, "--bind", HOST, "--port", port, "--dir", self.dir, "--dbfilename", "%d.rdb" % port,
                "--save", "", "--repl-diskless-sync-delay", 0] + ["--replicaof", HOST, primary] * (port != primary)
        return Process(argv, os.path.join(self.dir, "%d.log" % port))

    def start(self):
        self.processes = [self.start_server(port, self.ports[0]) for port in self.ports[:3]]
        for port in self.addresses:
            path = os.path.join(self.dir, "%d.conf" % port)
            with open(path, "w", encoding="utf-8") as file:
                file.write("bind %s\nport %d\nsentinel monitor mymaster %s %d 2\n" % (HOST, port, HOST, self.ports[0]))
                file.write("sentinel down-after-milliseconds mymaster 5000\nsentinel failover-timeout mymaster 10000\n")
            self.processes.append(Process([self.binary, path, "--sentinel"], path + ".log"))
        self.wait_ready()

    def ask(self, port, *words):
        with Client(port) as client:
            client.hello(3)
            return client.once("SENTINEL", *words, "mymaster")

    def primary(self):
        """Its port, once all Sentinels agree."""
        ports = {self.ask(port, "MASTER")[b"port"] for port in self.addresses}
        return len(ports) == 1 and int(ports.pop())

    def wait_ready(self):
        def ready(port):
            replicas = [(one[b"flags"], one.get(b"master-link-status")) for one in self.ask(port, "REPLICAS")]
            return (replicas == [(b"slave", b"ok")] * 2 and len(self.ask(port, "SENTINELS")) == 2
                    and self.ask(port, "MASTER")[b"flags"] == b"master")

        wait_for(lambda: all(map(ready, self.addresses)), what="the Sentinels to know all servers", interval=0.2)

    def servers(self):
        return self.processes[:3]

    def leader(self, settle):
        self.wait_ready()
        settle()
        return self.processes[self.ports.index(wait_for(self.primary))]

    def restart(self):
        dead = next(i for i, process in enumerate(self.servers()) if not process.alive())
        primary = wait_for(lambda: self.primary() != self.ports[dead] and self.primary(), what="a new primary", interval=0.2)
        self.processes[dead] = self.start_server(self.ports[dead], primary)
