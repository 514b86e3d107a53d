#!/usr/bin/env python3
"""Conformance of a real cluster: random commands to redis-server and to a follower of three nodes, equal replies.

usage: run.py [--commands N] [--decisions N] [--seed S] [--node leader|follower] [--clients]
              [--redis-server PATH] [--resp3] [--family NAME ...] [--shards-only] [--compress]

A quarter as many commands go to a cluster of three shards, without hash tags. --shards-only sends all of them there.
A tenth as many go to memcached and to memcached-port, in each of its protocols (memcached.py).
--family sends only the commands of these modules of families/: with a newer Redis or Valkey as --redis-server, also those
that Redis 7.0 lacks.
--clients runs the smoke tests of unmodified Redis clients (clients/run.sh) against a follower as well, without and with TLS
(encrypted.py). Ends with "N passed, N failed". The server is build/lockstepd (LOCKSTEPD names another).
"""

import argparse
import os
import shutil
import subprocess
import sys

HERE = os.path.dirname(os.path.abspath(__file__))
sys.path.insert(0, os.path.join(os.path.dirname(HERE), "integration"))

from cluster import HOST, Cluster  # noqa: E402
from shards import ShardedCluster  # noqa: E402

# What commands mean is compared, not what a change of leaders does to them (UNKNOWN, CLUSTERDOWN): with this timeout
# there is none, even on a busy machine. Followers may learn only with a heartbeat that rights have changed.
FLAGS = ["--election-timeout-ms", "5000", "--heartbeat-ms", "20"]


def run_all(args, commands):
    """For each command, whether it has passed."""
    timeout_s = 1500 if args.clients else 240 + (args.commands + args.decisions) // 50
    passed = []
    for command in commands:
        limited = ["timeout", "--foreground", "--verbose", str(timeout_s), *command]
        status = subprocess.run(limited, check=False).returncode
        print("%s %s" % ("FAIL" if status else "ok  ", " ".join(os.path.relpath(word) if os.path.isabs(word) else word
                                                                 for word in command)), flush=True)
        passed.append(status == 0)
    return passed


def comparisons(args, address, count):
    differential = ["python3", os.path.join(HERE, "differential.py"), "--lockstep", address, "--commands", str(count),
                    "--seed", str(args.seed), "--redis-server",
                    shutil.which(args.redis_server) or args.redis_server] + ["--resp3"] * args.resp3
    return [differential + ["--family", name] for name in args.family] if args.family else [differential]


def on_one_shard(args):
    with Cluster(3, flags=FLAGS + args.compress) as cluster:
        node = cluster.leader() if args.node == "leader" else cluster.followers()[0]
        address = "%s:%d" % (HOST, node.port)
        commands = comparisons(args, address, args.commands)
        if not args.family:
            commands += [["python3", os.path.join(HERE, "command_table.py"), "--lockstep", address],
                         ["python3", os.path.join(HERE, "rights.py"), "--lockstep", address, "--decisions",
                          str(args.decisions), "--seed", str(args.seed)],
                         ["python3", os.path.join(HERE, "pressure.py"), "--commands", str(args.commands // 10), "--seed",
                          str(args.seed), "--policy", "noeviction", "--policy", "allkeys-lru"]]
        if args.clients:
            commands += [[os.path.join(HERE, "clients", "run.sh"), address], ["python3", os.path.join(HERE, "encrypted.py")]]
        return run_all(args, commands)


def on_three_shards(args):
    """The seed chooses the shard that the clients connect to."""
    with ShardedCluster([1, 1, 1], flags=FLAGS + args.compress) as cluster:
        address = "%s:%d" % (HOST, cluster.shards[args.seed % 3].leader().port)
        count = args.commands if args.shards_only else args.commands // 4
        return run_all(args, [command + ["--sharded"] for command in comparisons(args, address, count)])


def on_memcached_port(args):
    return run_all(args, [["python3", os.path.join(HERE, "memcached.py"), "--shards", "2", "--requests",
                           str(args.commands // 10), "--seed", str(args.seed)] + ["--compress"] * bool(args.compress)])


def main():
    parser = argparse.ArgumentParser(description=__doc__.split("\n", maxsplit=1)[0])
    parser.add_argument("--commands", type=int, default=20000)
    parser.add_argument("--decisions", type=int, default=2000, help="about users' rights: rights.py")
    parser.add_argument("--seed", type=int, default=1)
    parser.add_argument("--node", choices=("leader", "follower"), default="follower")
    parser.add_argument("--clients", action="store_true")
    parser.add_argument("--redis-server", metavar="PATH", default="redis-server")
    parser.add_argument("--resp3", action="store_true")
    parser.add_argument("--family", metavar="NAME", nargs="+")
    parser.add_argument("--shards-only", action="store_true")
    parser.add_argument("--compress", action="store_const", const=["--compress-strings", "yes"], default=[])
    args = parser.parse_args()
    passed = ([] if args.shards_only else on_one_shard(args)) + on_three_shards(args)
    passed += [] if args.family else on_memcached_port(args)
    print("%d passed, %d failed" % (passed.count(True), passed.count(False)))
    return 0 if all(passed) else 1


if __name__ == "__main__":
    sys.exit(main())
