"""Scenario "ledger": LEDGER.TRANSFER beside SET, on the same three nodes and in turns. Once between random accounts, and
once with 90 % of the transfers between the same two. PostgreSQL with a synchronous standby makes the same transfers, if it
is installed: with one request at a time, as its clients do. The part "accounts" compares a cluster that has ten million
accounts with one that has a thousand. The part "chain" compares a ledger with a hash chain and one without."""

import itertools
import os
import statistics

from cluster import Cluster
from postgres import Postgres
from postgres_server import programs

ACCOUNTS = 10000  # that give, and as many that take
CONNECTIONS = 50
RATIO_MIN = 0.7
FEW, MANY = 500, 5000000  # as ACCOUNTS
GROWTH_MAX = 2
PIPELINE = 10000
RANDOM = "LEDGER.TRANSFER books {id} {key} {counter} 1"
SAME = "LEDGER.TRANSFER books {id} key:000000000000 ctr:000000000000 1"
LOADS = [("SET", ["--mix", "set"]), ("transfers", ["--command", RANDOM]),
         ("transfers, 90 % on two accounts", ["--command", RANDOM] + 9 * ["--command", SAME])]
PEER_LOADS = [("transfers", 0), ("transfers, 90 % on two accounts", 0.9)]


def open_accounts(node, accounts=ACCOUNTS):
    with node.client() as client:
        for kind, first in itertools.product(("key", "ctr"), range(0, accounts, PIPELINE)):
            commands = [["LEDGER.OPEN", "books", "%s:%012d" % (kind, i), "NOFLOOR"]
                        for i in range(first, min(first + PIPELINE, accounts))]
            for command, reply in zip(commands, client.pipeline(commands)):
                if reply not in (0, 1):
                    client.call(*command)  # the leader was changing


def client_seconds():
    """Processor time of load generators that have ended."""
    times = os.times()
    return times.children_user + times.children_system


def processor_seconds(cluster):
    return sum(node.process.cpu_seconds() for node in cluster.nodes) + client_seconds()


def measure(args, load, cluster, options, depth, seed, accounts=ACCOUNTS):
    """Commands per second, and the processor time of one in us."""
    before = processor_seconds(cluster)
    figures = load(args, "127.0.0.1:%d" % cluster.leader().port, "-c", CONNECTIONS, "-P", depth, "--keys", accounts,
                   "--time", args.time, "--warmup", args.warmup, "--seed", seed, *options)
    assert figures["errors"] == 0, "%d errors: %s" % (figures["errors"], figures["first_error"])
    commands = figures["requests"] * (args.time + args.warmup) / args.time  # the warm-up takes processor time, too
    return figures["throughput"], (processor_seconds(cluster) - before) * 1e6 / commands


def beside_set(args, say, load, depth):
    """True: all transfers are fast enough."""
    runs = {name: [] for name, _ in LOADS}
    with Cluster(3, directory=os.path.join(args.dir, "ledger-%d" % depth)) as cluster:
        open_accounts(cluster.leader())
        for number in range(args.rounds):
            for i, (name, options) in enumerate(LOADS):
                runs[name].append(measure(args, load, cluster, options, depth, 1 + len(LOADS) * number + i))
    enough = True
    for name, _ in LOADS:
        ratio, time = (statistics.median(run[i] / base[i] for run, base in zip(runs[name], runs["SET"])) for i in (0, 1))
        enough = enough and ratio >= RATIO_MIN
        say("depth %2d  %-34s %9.0f/s  x %.2f  processor time x %.2f%s"
            % (depth, name, statistics.median(run[0] for run in runs[name]), ratio, time,
               "" if ratio >= RATIO_MIN else ": MISSED"))
    return enough


def with_many_accounts(args, say, load):
    """True: a transfer takes little more processor time."""
    with Cluster(3, directory=os.path.join(args.dir, "ledger-few")) as few, \
            Cluster(3, directory=os.path.join(args.dir, "ledger-many")) as many:
        sides = ((few, FEW), (many, MANY))
        for cluster, accounts in sides:
            open_accounts(cluster.leader(), accounts)
        enough = True
        for depth in (1, 16):
            rounds = [[measure(args, load, cluster, ["--command", RANDOM], depth, 100 * depth + number, accounts)[1]
                       for cluster, accounts in sides] for number in range(args.rounds)]
            ratio = statistics.median(large / small for small, large in rounds)
            enough = enough and ratio <= GROWTH_MAX
            say("depth %2d  a transfer takes %.1f us with %d accounts, and %.1f us with %d: x %.2f%s"
                % (depth, statistics.median(small for small, _ in rounds), 2 * FEW,
                   statistics.median(large for _, large in rounds), 2 * MANY, ratio,
                   "" if ratio <= GROWTH_MAX else ": MISSED"))
    return enough


def chain_seconds(args, load, cluster, depth, config):
    """The nodes' CPU time for a transfer in a new ledger."""
    cluster.leader().call("LEDGER.DROP", "books", "FORCE")
    cluster.leader().call("LEDGER.CONFIG", "books", *config)
    open_accounts(cluster.leader(), FEW)
    before = sum(node.process.cpu_seconds() for node in cluster.nodes)
    measure(args, load, cluster, ["--command", RANDOM], depth, 1, FEW)
    n = cluster.leader().call("XLEN", "books") - (2 * FEW if "KEEP" in config else 0)
    return (sum(node.process.cpu_seconds() for node in cluster.nodes) - before) / n


def with_chain(args, say, load):
    """KEEP also adds a lookup of tombstones, so this is an upper bound."""
    with Cluster(3, directory=os.path.join(args.dir, "ledger-chain")) as cluster:
        for depth in (1, 16):
            rounds = [[chain_seconds(args, load, cluster, depth, (option, 3600)) for option in ("DEDUP", "KEEP")]
                      for _ in range(args.rounds)]
            say("depth %2d  a transfer takes three nodes %.1f us, and %.1f us with a hash chain: x %.2f"
                % (depth, *(1e6 * statistics.median(side) for side in zip(*rounds)),
                   statistics.median(chained / plain for plain, chained in rounds)))


def measure_peer(args, peer, same):
    """As `measure`."""
    before = peer.processor_seconds() + client_seconds()
    rate, count = peer.transfers(CONNECTIONS, args.time, same)
    return rate, (peer.processor_seconds() + client_seconds() - before) * 1e6 / count


def beside_postgres(args, say, load):
    if programs() is None:
        say("PostgreSQL is not installed (apt-get install postgresql): it is left out")
        return
    options = dict(LOADS)
    with Cluster(3, directory=os.path.join(args.dir, "ledger-own")) as cluster, \
            Postgres(os.path.join(args.dir, "ledger-postgres"), ACCOUNTS) as peer:
        open_accounts(cluster.leader())
        for name, same in PEER_LOADS:
            own, other = [], []
            for number in range(args.rounds):
                own.append(measure(args, load, cluster, options[name], 1, 1000 + 100 * round(10 * same) + number))
                other.append(measure_peer(args, peer, same))
            say("depth  1  %-34s %9.0f/s, %.0f us; PostgreSQL %.0f/s, %.0f us of processor time: x %.1f, x %.2f"
                % (name, *(statistics.median(run[i] for run in runs) for runs in (own, other) for i in (0, 1)),
                   *(statistics.median(a[i] / b[i] for a, b in zip(own, other)) for i in (0, 1))))


def run(args, say, load):
    parts = (args.parts or "set,accounts,chain,postgres").split(",")
    enough = [beside_set(args, say, load, depth) for depth in (1, 16) if "set" in parts]
    if "accounts" in parts:
        enough.append(with_many_accounts(args, say, load))
    if "chain" in parts:
        with_chain(args, say, load)
    if "postgres" in parts:
        beside_postgres(args, say, load)
    return 0 if all(enough) else 1
