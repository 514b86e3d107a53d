#!/usr/bin/env python3
"""Unmodified clients of Memcached work at a follower of two shards, and keep their items when both leaders are killed.

usage: memcached_clients.py [CLIENT...]

Each client is a program in clients/. It stores items, prints "stored" and waits for a line. Then it checks the items, and
flushes them. The clients also run against a node with a password: with TLS, and with a login, if their library has these.
Ends with "N passed, N failed".
"""

import os
import subprocess
import sys

HERE = os.path.dirname(os.path.abspath(__file__))
sys.path.insert(0, os.path.join(os.path.dirname(HERE), "integration"))

from cluster import HOST, Cluster, free_ports  # noqa: E402
from shards import ShardedCluster, key_slot  # noqa: E402
from test_tls import TlsCluster  # noqa: E402

RUN = os.path.join(HERE, "clients", "run.sh")
CLIENTS = {"pymemcache": {"TLS", "login"}, "django": {"TLS"}, "php-memcached": {"login"}, "rails:dalli-3": {"TLS", "login"},
           "rails:dalli-5": {"TLS"}, "gomemcache": {"TLS"}}
USER, PASSWORD = "app", "s3cret"


def passes(name, how, port, environment=None, when_stored=lambda: None):
    with subprocess.Popen(["timeout", "120", RUN, "--memcached", name, HOST, str(port)], text=True, stdin=subprocess.PIPE,
                          stdout=subprocess.PIPE, env=os.environ | (environment or {})) as client:
        line = client.stdout.readline()
        if line == "stored\n":
            when_stored()
        output = line + client.communicate("\n")[0]
    is_right = client.returncode == 0 and output == "stored\n"
    print(f"ok   {name} {how}" if is_right else f"FAIL {name} {how}\n{output}", flush=True)
    return is_right


def through_failover(names):
    with ShardedCluster([3, 3], flags=["--election-timeout-ms", "3000"]) as cluster:  # a busy machine changes no leader
        ports = dict(zip(cluster.first.nodes, free_ports(3)))
        cluster.first.stop()

        def kill_leaders():
            slots = {key_slot(key) for key in follower.call("KEYS", "*")}
            assert all(slots & cluster.slots_of(shard) for shard in cluster.shards), "a shard has no item"
            for leader in [shard.leader() for shard in cluster.shards]:
                assert leader is not follower
                leader.kill()
            for shard in cluster.shards:
                shard.wait_leader(everywhere=True)
            cluster.wait_up()

        for name in names:
            for node, port in ports.items():
                if not node.alive():
                    node.start(["--memcached-port", port])
            for shard in cluster.shards:
                shard.start()
            cluster.wait_up()
            follower = cluster.first.followers()[0]
            follower.call("FLUSHALL")
            yield passes(name, "through a failover", ports[follower], when_stored=kill_leaders)


def with_password(names, how):
    """With TLS, the clients have a certificate and are served as memcached-user."""
    port, = free_ports(1)
    flags = ["--memcached-port", port] + ["--memcached-user", USER] * (how == "TLS")
    with (TlsCluster if how == "TLS" else Cluster)(1, flags=flags) as cluster, cluster.leader().client() as admin:
        admin.call("ACL", "SETUSER", USER, "on", ">" + PASSWORD, "~*", "+@all")
        admin.call("ACL", "SETUSER", "default", ">another")
        environment = {"SMOKE_USER": USER, "SMOKE_PASSWORD": PASSWORD}
        if how == "TLS":
            environment = dict(zip(("SMOKE_CERT", "SMOKE_KEY"), cluster.authority.pair("app")),
                               SMOKE_CACERT=cluster.authority.ca)
        for name in names:
            if how in CLIENTS[name]:
                admin.call("FLUSHALL")
                yield passes(name, "with " + how, port, environment)


def main():
    names = sys.argv[1:] or list(CLIENTS)
    if not set(names) <= set(CLIENTS):
        print(__doc__, "The clients:", *CLIENTS)
        return 64
    for folder in sorted({name.partition(":")[0] for name in names}):
        subprocess.run([RUN, "--install", folder], check=True)
    results = [*through_failover(names), *with_password(names, "TLS"), *with_password(names, "login")]
    print(f"{results.count(True)} passed, {results.count(False)} failed")
    return 0 if all(results) else 1


if __name__ == "__main__":
    sys.exit(main())
