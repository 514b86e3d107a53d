#!/usr/bin/env python3
"""Measures Lockstep on this machine: beside Valkey, Redis and etcd, or in one of the other scenarios.

`./dev bench` calls this. Standard library only. Exit codes: 0 done, 1 failed, 2 wrong command line.
"""

import argparse
import os
import signal
import sys

HERE = os.path.dirname(os.path.abspath(__file__))
ROOT = os.path.dirname(os.path.dirname(HERE))
sys.path.insert(0, os.path.join(ROOT, "tests", "integration"))
sys.path.insert(0, HERE)

import clients  # noqa: E402
import compare  # noqa: E402
import compressed  # noqa: E402
import cost  # noqa: E402
import disk_writes  # noqa: E402
import encryption  # noqa: E402
import expiry  # noqa: E402
import failover  # noqa: E402
import gigabyte  # noqa: E402
import half_broken  # noqa: E402
import instructions  # noqa: E402
import jobs  # noqa: E402
import ledger  # noqa: E402
import ledger_archive  # noqa: E402
import long_cut  # noqa: E402
import memcached  # noqa: E402
import memory_limit  # noqa: E402
import merge_apps  # noqa: E402
import merge_outage  # noqa: E402
import messages  # noqa: E402
import neighbours  # noqa: E402
import regions  # noqa: E402
import repository_requests  # noqa: E402
import resharding  # noqa: E402
import stall  # noqa: E402
import sweep  # noqa: E402
import sync_cache  # noqa: E402
import sync_ledger  # noqa: E402
import systems  # noqa: E402
import tiering  # noqa: E402
import values  # noqa: E402
from cluster import RespError, lockstepd_path  # noqa: E402
from meters import load, say  # noqa: E402

SCENARIOS = {module.__name__.replace("_", "-"): module for module in (
    compare, stall, gigabyte, regions, values, ledger, jobs, messages, failover, clients, cost, expiry, memory_limit,
    resharding, long_cut, merge_apps, merge_outage, sync_cache, sync_ledger, ledger_archive, sweep, instructions,
    compressed, encryption, repository_requests, disk_writes, neighbours, half_broken, tiering, memcached)}


def arguments():
    parser = argparse.ArgumentParser(prog="./dev bench", description=__doc__.split("\n\n")[0],
                                     epilog="The data must be on a real disk: on tmpfs syncing costs nothing.")
    parser.add_argument("--scenario", default="compare",
                        choices=SCENARIOS,
                        help="compare: the systems side by side (default); "
                        "stall: a follower is stopped under load; gigabyte: snapshots, "
                        "a join, restarts and replacement of all nodes with 10 million keys; "
                        "regions: three regions with delayed links, kills and moves; "
                        "values: CPU time of all types; "
                        "compressed: memory and CPU time with compress-strings, for --corpus; "
                        "encryption: CPU time of backups with and without a key file; "
                        "repository-requests: those of autobackup to object storage, as its repository grows; "
                        "expiry: 10 million keys expire together, then a restart; "
                        "cost: how each command's cost grows with the data; "
                        "sweep: each command's CPU time beside Valkey's, with 1000 elements; "
                        "instructions: per command, beside the last release or --baseline; "
                        "disk-writes: bytes written per byte of values, beside the same; "
                        "memory-limit: a full node through a snapshot, an install, a restart and a mass delete; "
                        "tiering: cold values on disk, beside Memcached with extstore and Valkey; "
                        "memcached: CPU time and memory on the Memcached port, beside Memcached; "
                        "ledger: transfers beside SET and PostgreSQL; "
                        "ledger-archive: 5 million transfers through small nodes while leader and archiver are killed; "
                        "jobs: queues of Celery, RQ and BullMQ while the leader is killed again and again; "
                        "messages: blocked clients, and PUBLISH; "
                        "neighbours: latency of small writes while another user floods the server; "
                        "clients: ten libraries, Sidekiq and Celery find a living node; "
                        "resharding: seven libraries and BullMQ while the cluster goes from 1 to 4 to 2 shards; "
                        "long-cut: regions write merge keys while they are cut off, and converge; "
                        "merge-apps: Express, Django and Flask-Limiter in three regions, through a cut; "
                        "merge-outage: new clients while each region is dead in turn; "
                        "sync-cache: a cache of PostgreSQL stays fresh while the connector and the servers are killed; "
                        "sync-ledger: transfers reach a table and a topic once, under such kills; "
                        "half-broken: a disk, CPU or link is slow or hangs, beside etcd; "
                        "failover: errors and pauses of four client libraries when the leader is killed or changed")
    parser.add_argument("--report", action="store_true",
                        help="write the comparison into docs/BENCHMARKS.md, docs/benchmarks/ and README.md; "
                        "with --parts, only their tables")
    parser.add_argument("--valkey", metavar="PATH", help="valkey-server (default: LOCKSTEP_BENCH_VALKEY, or from PATH)")
    parser.add_argument("--redis", metavar="PATH", help="redis-server (default: LOCKSTEP_BENCH_REDIS, or from PATH)")
    parser.add_argument("--baseline", metavar="PATH",
                        help="another lockstepd to compare the loads with; that table is only printed")
    parser.add_argument("--rounds", type=int, help="interleaved rounds (default 5; 9 with --report and in memcached)")
    parser.add_argument("--time", type=float, help="seconds measured per run "
                        "(default 0.6 in compare, 1 with --report and in memcached, otherwise 5); "
                        "the length of the cut in long-cut (default 600) and merge-apps")
    parser.add_argument("--warmup", type=float, default=1.0, help="seconds of load before a run of ledger (default 1)")
    parser.add_argument("--quick", action="store_true", help="one round of short runs: a first look in about a minute")
    parser.add_argument("--only", default="", help="loads whose names contain this, such as GET, SET or pipelined")
    parser.add_argument("--systems", default="", help="for the loads, comma list of: lockstep baseline valkey redis "
                        "valkey-volatile valkey-replicated etcd floor lockstep-tls valkey-tls floor-tls; "
                        "in tiering, of: lockstep memcached valkey (default all)")
    parser.add_argument("--flag", action="append", default=[],
                        help="flag for lockstepd, as --flag=--loglevel --flag=debug; repeatable")
    parser.add_argument("--dir", default=os.path.join(ROOT, "build", "bench"), help="data directories (default build/bench)")
    parser.add_argument("--memory-dir", default="/dev/shm", help="a tmpfs, for the part tail (default /dev/shm)")
    parser.add_argument("--ports", help="range to take ports from (default 21300-21999)")
    parser.add_argument("--lockstep", default=os.path.join(ROOT, "build", "lockstep"), help="the load generator")
    parser.add_argument("--lockstepd", help="the server (default build/lockstepd; with --report build/pgo/lockstepd)")
    parser.add_argument("--json", metavar="FILE", help="keep all figures")
    parser.add_argument("--corpus", metavar="DIR", action="append", help="JSON or HTML files for compressed; repeatable")
    parser.add_argument("--stall-time", type=float, default=60.0, help="seconds the follower is stopped (default 60)")
    parser.add_argument("--gigabyte-keys", type=int, default=10000000, help="keys of that scenario (default 10000000)")
    parser.add_argument("--snapshot-seconds", type=float, default=15.0, help="its load beside a snapshot (default 15)")
    parser.add_argument("--expiry-keys", type=int, default=10000000, help="in the scenario expiry (default 10000000)")
    parser.add_argument("--expiry-nodes", type=int, default=1, help="nodes of Lockstep there (default 1)")
    parser.add_argument("--expiry-parts", default="", help="its --parts where it is a part of compare (default all)")
    parser.add_argument("--expiry-systems", default="", help="its --systems there, of: lockstep valkey redis (default all)")
    parser.add_argument("--memory-mb", type=int, help="a node's limit in memory-limit (default 2048) and tiering (256)")
    parser.add_argument("--cgroup", metavar="DIR", help="in memory-limit, a cgroup with that limit (default: ulimit -d)")
    parser.add_argument("--move-mb", type=int, help="data in the part move, which needs 7 times as much memory "
                        "(default 2000)")
    parser.add_argument("--trace", action="append", default=[], metavar="FILE:KEY_BYTES",
                        help="for the part misses: a file of keys of equal length, plain or .xz; repeatable")
    parser.add_argument("--parts", default="", help="comma list; of compare: "
                        "main (loads sizes threads tail memory failover) "
                        "profile memory-limit expiry shards move merge sync cloud misses transactions json search "
                        "neighbours (default main; with --report all); "
                        "of gigabyte: snapshots join restarts replace; of regions: "
                        "latency survives loaded kills moves killed-moves; of values: speed ranges "
                        "growth scripts; of ledger: set accounts postgres; of jobs: celery rq bullmq; "
                        "of expiry: ttl instant shuffled; of resharding: libraries bullmq; "
                        "of merge-apps: express django flask-limiter; of merge-outage: one-shard two-shards; "
                        "of half-broken: stopped follower-disk leader-disk slow-disk slow-links cpu broken-link; "
                        "of tiering: reads growth cold-keys; of memcached: cpu memory; "
                        "of messages: blocked publish; of clients: sentinel cluster balancer redis queues (default all)")
    parser.add_argument("--elements", type=int, help="in a dataset of compare, values, cost, memcached and long-cut; "
                        "transfers in sync-ledger "
                        "(default 1000000); keys in tiering (default 250000)")
    parser.add_argument("--commands", type=int, default=1000000, help="for each figure of values (default 1000000)")
    parser.add_argument("--jobs", type=int, default=100000, help="for each library in jobs and resharding (default 100000)")
    parser.add_argument("--workers", type=int, default=6, help="for each library there")
    parser.add_argument("--kill-every", type=float, default=10.0, help="seconds between kills there (default 10)")
    parser.add_argument("--kill-all", action="store_true", help="there, kill also the node that the workers use")
    parser.add_argument("--faults", type=int, help="of each kind in compare (default 10), regions, failover, "
                        "sync-cache and sync-ledger (default 20)")
    args = parser.parse_args()
    comparing = args.scenario == "compare"
    defaults = {"rounds": 5, "time": 0.6 if comparing else 5.0, "elements": 1000000, "faults": 10 if comparing else 20,
                "move_mb": 2000}
    if args.report:
        defaults.update(rounds=9, time=1.0)
    if args.quick:
        defaults = {"rounds": 1, "time": 0.3 if comparing else 2.0, "elements": 100000, "faults": 2, "move_mb": 100}
    if args.scenario == "long-cut":
        defaults["time"] = 20.0 if args.quick else 600.0
    if args.scenario == "ledger-archive":
        defaults.update(elements=500000 if args.quick else 5000000, faults=2 if args.quick else 5)
    if args.scenario == "sweep":
        defaults["elements"] = 1000
    if args.scenario == "memcached":
        defaults.update(rounds=1 if args.quick else 9, time=1.0)
    defaults["memory_mb"] = 2048
    if args.scenario == "tiering":
        defaults.update(elements=100000 if args.quick else 250000, time=1.0 if args.quick else 1.5, memory_mb=256)
    for name, default in defaults.items():
        if getattr(args, name) is None:
            setattr(args, name, default)
        elif getattr(args, name) <= 0:
            parser.error("--%s must be positive" % name.replace("_", "-"))
    if args.report and (not comparing or args.only or args.systems or args.flag or args.expiry_nodes != 1):
        parser.error("--report is the comparison with default options: leave out --scenario, --only, --systems, "
                     "--flag and --expiry-nodes")
    args.dir = os.path.abspath(args.dir)
    return args


def main():
    args = arguments()
    signal.signal(signal.SIGTERM, lambda *unused: sys.exit(143))  # so that everything started is ended
    os.makedirs(args.dir, exist_ok=True)
    if args.ports:
        os.environ["LOCKSTEP_TEST_PORTS"] = args.ports
    if args.lockstepd:
        os.environ["LOCKSTEPD"] = args.lockstepd
    for program in (args.lockstep, lockstepd_path()):
        if not os.access(program, os.X_OK):
            raise RuntimeError("%s is missing: ./dev build" % program)
    say("measuring %s (%s)" % (lockstepd_path(), systems.build_of(lockstepd_path())))
    if args.scenario in ("ledger", "messages"):
        return SCENARIOS[args.scenario].run(args, say, load)
    if args.scenario != "compare":
        return SCENARIOS[args.scenario].run(args, say)
    return compare.run(args)


if __name__ == "__main__":
    try:
        sys.exit(main())
    except KeyboardInterrupt:
        sys.exit("interrupted")
    except (RuntimeError, AssertionError, OSError, RespError) as error:
        sys.exit("bench: %s" % error)
