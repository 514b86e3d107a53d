"""Links between nodes that take longer for a large write than an election timeout."""

import socket

from cluster import HOST, PATIENCE, Cluster, RespError, free_ports, note_retry, release_ports, wait_for
from harness import expect_equal, test
from test_install import Proxied, Proxy

MB = 1 << 20
RATE = 12 * MB  # as a network of 100 Mbit/s


class SlowLinks:
    """A cluster of three, whose nodes reach each other through slow proxies."""

    def __init__(self, flags=()):
        self.flags = list(flags)

    def __enter__(self):
        self.ports = free_ports(3)
        self.cluster = Cluster(3, flags=self.flags)
        self.proxies = []
        for i, port in enumerate(self.ports):
            node = self.cluster.nodes[i]
            self.proxies.append(Proxy(node.peer_port, port, RATE))
            self.cluster.nodes[i] = Proxied(node, port)
        return self.cluster.__enter__()

    def __exit__(self, *error):
        self.cluster.__exit__(*error)
        for proxy in self.proxies:
            proxy.close()
        release_ports(self.ports)


def is_taken(client, key, value):
    try:
        return client.once("SET", key, value) == "OK"
    except RespError as error:  # on a busy machine the leader may change all the same
        note_retry("a command was sent again after -%s" % error.code)
        return False


@test
def large_writes_over_slow_links():
    """A write of 15 MB takes more than a second to each node. Heartbeats and answers wait behind it, and yet the leader
    goes on leading. Clients of a follower can make such writes, too."""
    with SlowLinks() as cluster:
        leader = cluster.wait_leader(everywhere=True)
        follower = next(node for node in cluster.nodes if node is not leader)
        for node in (leader, follower):
            with node.client() as client:
                value = b"%d" % node.id * (15 * MB)
                wait_for(lambda: is_taken(client, "large", value), what="%r to take a large write" % node)
                expect_equal(client.call("STRLEN", "large"), len(value), "length")


@test
def broken_links_come_up_although_a_hello_takes_over_a_second():
    """Each node gets the other's hello while it waits for the answer to its own."""
    links = SlowLinks()
    with links as cluster:
        for proxy in links.proxies:
            proxy.greeting_delay = 1.2
        before = [node.log_text().count(") up") for node in cluster.nodes]
        for proxy in links.proxies:
            proxy.cut()
        wait_for(lambda: all(node.log_text().count(") up") >= n + 2 for node, n in zip(cluster.nodes, before)),
                 what="all links to come up again")
        expect_equal(cluster.wait_leader().call("SET", "k", "v"), "OK", "a write")


@test
def memcached_serves_behind_a_round_trip_of_over_a_second():
    links = SlowLinks(["--election-timeout-ms", "5000"])
    with links as cluster:
        cluster.wait_leader(everywhere=True)
        node, (port,) = cluster.followers()[0], free_ports(1)
        links.ports.append(port)
        node.stop()
        for proxy in links.proxies:
            proxy.latency = 0.55
        node.start(flags=["--memcached-port", port])
        with wait_for(lambda: socket.create_connection((HOST, port), PATIENCE), what="the port") as client:
            client.sendall(b"get a\r\n")
            expect_equal(client.recv(99), b"END\r\n", "the reply")
