"""The lines for PHP in the guide for clients, on the settings of a new installation."""

import contextlib
import os
import shutil
import subprocess

from cluster import HOST, ROOT, free_ports, release_ports, wait_for
from harness import Skip, expect_equal, test
from test_install import Proxy
from test_sentinel import NAME, SentinelCluster, fields, instances, wait_agreed

RUN = os.path.join(ROOT, "tests", "conformance", "clients")
HAS_BOTH = 'require "Predis/Autoloader.php"; new Redis();'


def expect_served(cluster, mode="sentinel"):
    """Both clients read first, which Predis does at a replica, and then write."""
    ports = cluster.sentinel_ports.values() if mode == "sentinel" else [cluster.followers()[0].port]
    for client in ("predis", "phpredis"):
        argv = ["php", os.path.join(RUN, client, "relay.php"), mode, "n", *("%s:%d" % (HOST, port) for port in ports)]
        count = int(cluster.leader().call("GET", "n") or 0)
        done = subprocess.run(argv, input="GET\nINCR\n" * 4, capture_output=True, text=True, timeout=120)
        expect_equal(done.stdout.split(), [str(count + (i + 1) // 2) for i in range(8)], client + done.stderr)


def wait_down(cluster, away):
    for node in cluster.nodes:
        if node is not away:
            with cluster.sentinel(node) as sentinel:
                wait_for(lambda s=sentinel: "s_down" in instances(s, "REPLICAS").get(away.port, ""), what="a replica down")


@test
def php_clients_outlive_restarts_and_a_cut_off_node():
    if not shutil.which("php") or subprocess.run(["php", "-r", HAS_BOTH], capture_output=True).returncode != 0:
        raise Skip("needs php-cli, php-predis and php-redis")
    *ports, closed = free_ports(4)
    cluster = SentinelCluster(3, flags=["--standalone", "yes"])
    first = cluster.nodes[0]
    proxies = [Proxy(port, node.peer_port) for port, node in zip(ports, cluster.nodes)]
    for node in cluster.nodes:  # only the links of the first node pass proxies
        others = cluster.nodes[1:] if node is first else [first]
        via = " ".join("%d=%s:%d" % (to.id, HOST, ports[to.id - 1]) for to in others)
        node.argv = lambda flags=(), argv=node.argv, via=via: argv(flags) + ["--peer-via", via]
    with cluster, contextlib.ExitStack() as stack:
        stack.callback(release_ports, [*ports, closed])
        for proxy in proxies:
            stack.callback(proxy.close)
        wait_agreed(cluster)
        expect_served(cluster, "balancer")
        for node in cluster.nodes:
            expect_served(cluster)
            node.kill()
            cluster.wait_leader(other_than=node)
            wait_down(cluster, node)
            expect_served(cluster)
            cluster.start()
            wait_agreed(cluster)
        for proxy in proxies:
            proxy.to_port = closed
            proxy.cut()
        with cluster.sentinel(first) as sentinel:
            wait_for(lambda: "s_down" in fields(sentinel.once("SENTINEL", "MASTER", NAME))["flags"], what="the cut")
        cluster.wait_leader(other_than=first)
        wait_down(cluster, first)
        expect_served(cluster)
