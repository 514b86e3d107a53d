"""Scenario "values": CPU time of all types of values, beside Valkey (or redis-server) without an
append-only file. Processor time is that of the leader alone, divided by the commands: it says more than throughput on a
machine that the load and three nodes share.

Valkey is the binary that --valkey names, or else `valkey-server` or `redis-server` of the path. It runs with jemalloc."""

import os
import shutil
import statistics
import subprocess
import time

from cluster import HOST, Client, Cluster, Process, free_ports, release_ports, wait_for

JEMALLOC = "/usr/lib/x86_64-linux-gnu/libjemalloc.so.2"
BATCH = 500  # commands on their way

# --- What is compared -------------------------------------------------------------------------------------------------

# redis-benchmark writes __rand_int__ with 12 digits. Names are written in the same way, so that its commands find them.


def strings(n):
    return (("SET", "key:%012d" % i, "%064d" % i) for i in range(n))


def small_hashes(n):
    return (["HSET", "hash:%012d" % i] + [word for k in range(10) for word in ("field%d" % k, "value-%d" % (i + k))]
            for i in range(n // 10))


def small_zsets(n):
    return (["ZADD", "zset:%012d" % i] + [word for k in range(10) for word in (i % 1000 + k, "member-%d" % k)]
            for i in range(n // 10))


def lists(n):
    return (["RPUSH", "list:%d" % i] + ["element-%d-%d" % (i, k) for k in range(100)] for i in range(n // 100))


def one(command, key, member):
    """One collection of n elements."""
    def commands(n):
        return ([command, key] + [word for i in range(at, min(n, at + 50)) for word in member(i)]
                for at in range(0, n, 50))
    return commands


big_zset = one("ZADD", "big", lambda i: (i * 7 % 1000003, "member:%012d" % i))
big_hash = one("HSET", "big", lambda i: ("field:%012d" % i, "value:%d" % i))
big_list = one("RPUSH", "big", lambda i: ("element:%012d" % i,))
big_set = one("SADD", "big", lambda i: ("member:%012d" % i,))



def bitmap(n):
    """Of 100 million users."""
    del n
    return [["SETRANGE", "big", 12499999, "x"]]


SPEED = [  # title, content, command for redis-benchmark, most times the other's
    ("HGET of 10 fields", small_hashes, "HGET hash:__rand_int__ field5", 1.0),
    ("HSET of 10 fields", small_hashes, "HSET hash:__rand_int__ field5 x", 1.3),
    ("ZSCORE of 10 members", small_zsets, "ZSCORE zset:__rand_int__ member-5", 1.0),
    ("ZADD of 10 members", small_zsets, "ZADD zset:__rand_int__ 7 member-5", 1.3),
    ("HGET of a large hash", big_hash, "HGET big field:__rand_int__", 1.1),
    ("HSET of a large hash", big_hash, "HSET big field:__rand_int__ x", 1.3),
    ("ZADD of a large sorted set", big_zset, "ZADD big __rand_int__ member:__rand_int__", 0.6),
    ("ZRANGE 10 of a large one", big_zset, "ZRANGEBYSCORE big __rand_int__ +inf LIMIT 0 10", 0.8),
    ("SISMEMBER of a large set", big_set, "SISMEMBER big member:__rand_int__", 1.1),
    ("RPUSH to a large list", big_list, "RPUSH big element:__rand_int__", None),
    ("LPOP of a large list", big_list, "LPOP big", None),
    ("BITFIELD in 12.5 MB", bitmap, "BITFIELD big INCRBY u8 80000000 1", None),
    ("APPEND to 12.5 MB", bitmap, "APPEND big x", None),
    ("EVAL of two commands", small_hashes,
     "EVAL redis.call('HSET',KEYS[1],'f',1)return(redis.call('HGET',KEYS[1],'f')) 1 hash:__rand_int__", None)]

# --- Servers ----------------------------------------------------------------------------------------------------------


class Peer:
    """Valkey or Redis, which keeps nothing on disk."""

    def __init__(self, path, directory):
        shutil.rmtree(directory, ignore_errors=True)
        os.makedirs(directory)
        (self.port,) = free_ports(1)
        argv = [path, "--port", self.port, "--bind", HOST, "--dir", directory, "--save", "", "--appendonly", "no"]
        environment = dict(os.environ, LD_PRELOAD=JEMALLOC) if "valkey" in path else None
        self.process = Process(argv, os.path.join(directory, "log"), env=environment)
        wait_for(lambda: Client(self.port).call("PING"), 20, "%s to answer" % path)

    def __enter__(self):
        return self

    def __exit__(self, *unused):
        self.process.kill()
        release_ports([self.port])


class Own:
    """A cluster of Lockstep; its leader is measured."""

    def __init__(self, directory, nodes):
        shutil.rmtree(directory, ignore_errors=True)
        self.cluster = Cluster(nodes, directory=directory)

    def __enter__(self):
        leader = self.cluster.start()
        self.port, self.process = leader.port, leader.process
        return self

    def __exit__(self, *unused):
        self.cluster.close()


def find_peer(args):
    path = args.valkey or os.environ.get("LOCKSTEP_BENCH_VALKEY") or shutil.which("valkey-server")
    path = path or shutil.which("redis-server")
    if path is None:
        raise RuntimeError("no server to compare with: name one with --valkey, or install redis-server")
    if "valkey" in path and not os.path.exists(JEMALLOC):
        raise RuntimeError("%s is missing: install libjemalloc2" % JEMALLOC)
    return path


def fill(port, commands):
    with Client(port, timeout=60) as client:
        waiting = 0
        for command in commands:
            client.send(*command)
            waiting += 1
            while waiting >= BATCH:
                client.read()
                waiting -= 1
        for _ in range(waiting):
            client.read()


# --- Measuring --------------------------------------------------------------------------------------------------------


def cost_of(server, command, n, keys):
    """Microseconds of the processor for each command."""
    before = server.process.cpu_seconds()
    argv = ["redis-benchmark", "-p", str(server.port), "-c", "50", "-P", "16", "-n", str(n), "-r", str(keys), "-q"]
    subprocess.run(argv + command.split(" "), check=True, stdout=subprocess.DEVNULL)
    return 1e6 * (server.process.cpu_seconds() - before) / n


def line(title, unit, own, other, most):
    ratio = own / other
    verdict = "" if most is None else "  at most %.2f%s" % (most, "" if ratio <= most else ": MISSED")
    return "%-28s %9.2f %9.2f %s  x %.2f%s" % (title, own, other, unit, ratio, verdict)


def compare_speed(args, path, say):
    contents = list(dict.fromkeys(row[1] for row in SPEED))
    for content in contents:
        with Own(os.path.join(args.dir, "values"), 3) as own, Peer(path, os.path.join(args.dir, "peer")) as peer:
            fill(own.port, content(args.elements))
            fill(peer.port, content(args.elements))
            for title, _, command, most in [row for row in SPEED if row[1] is content]:
                keys = args.elements if "big" in command else args.elements // 10
                costs = [(cost_of(own, command, args.commands, keys), cost_of(peer, command, args.commands, keys))
                         for _ in range(args.rounds)]
                say(line(title, "us ", *[statistics.median(side) for side in zip(*costs)], most))


# --- Ranges -----------------------------------------------------------------------------------------------------------


RANGES = [  # one command on a list of n elements, every second of which is "common", or on a sorted set; %d: a part of n
    ("RPOP big", 1), ("LPOP big %d", 0.1), ("LTRIM big %d -1", 0.4), ("SORT big BY nosort STORE copy", 1),
    ("LREM big 0 common", 1), ("ZREMRANGEBYRANK ranks 0 %d", 0.4)]


def ranks(n):
    return (["ZADD", "ranks"] + [word for i in range(at, min(n, at + 1000)) for word in (i, "member:%d" % i)]
            for at in range(0, n, 1000))


def compare_ranges(args, path, say):
    """Milliseconds of the processor for one command on many elements."""
    n = args.elements
    push = ["RPUSH", "big"] + [word for i in range(n // 2) for word in ("common", "element:%d" % i)]
    with Own(os.path.join(args.dir, "values"), 3) as own, Peer(path, os.path.join(args.dir, "peer")) as peer:
        def compare(title, command):
            costs = []
            for server in (own, peer):
                before = server.process.cpu_seconds()
                fill(server.port, [command])
                costs.append(max(1e3 * (server.process.cpu_seconds() - before), 1))
            say(line(title, "ms ", *costs, None))

        compare("RPUSH of all", push)
        for server in (own, peer):
            fill(server.port, ranks(n))
        for command, part in RANGES:
            command = command % (part * n) if "%" in command else command
            compare(command, command.split(" "))


# --- Growth and scripts -----------------------------------------------------------------------------------------------


GROWTH = [  # title, content, command, most times what it costs in the smallest collection
    ("HGET", big_hash, "HGET big field:__rand_int__", 1.5), ("HSET", big_hash, "HSET big field:__rand_int__ x", 1.5),
    ("SISMEMBER", big_set, "SISMEMBER big member:__rand_int__", 1.5),
    ("ZSCORE", big_zset, "ZSCORE big member:__rand_int__", 2.5),
    ("ZADD", big_zset, "ZADD big __rand_int__ member:__rand_int__", 2.5)]


def costs_in(args, content, size):
    """What each command of GROWTH costs in one collection of this size."""
    with Own(os.path.join(args.dir, "values"), 1) as own:
        fill(own.port, content(size))
        return {title: statistics.median(cost_of(own, command, args.commands, size) for _ in range(args.rounds))
                for title, of, command, _ in GROWTH if of is content}


def compare_growth(args, path, say):
    """What a command costs in one collection of 10,000 elements, and in larger ones up to --elements. One node alone, since
    the work for other nodes would hide the growth."""
    del path
    sizes = [10**power for power in range(4, len(str(args.elements)))]
    costs = {title: [] for title, *_ in GROWTH}
    for content in dict.fromkeys(row[1] for row in GROWTH):
        for size in sizes:
            for title, cost in costs_in(args, content, size).items():
                costs[title].append(cost)
    say("%-12s %s" % ("elements", " ".join("%9d" % size for size in sizes)))
    for title, _, _, most in GROWTH:
        growth = max(costs[title]) / costs[title][0]
        say("%-12s %s us  x %.2f  at most %.1f%s" % (title, " ".join("%9.2f" % cost for cost in costs[title]), growth, most,
                                                     "" if growth <= most else ": MISSED"))


SCRIPT = "redis.call('HSET',KEYS[1],'f',1)return(redis.call('HGET',KEYS[1],'f'))"


def compare_scripts(args, path, say):
    """Scripts of two commands per second, from 50 connections at depth 16, with three nodes and with one, and how long
    another client waits meanwhile. On a busy machine the processor time tells more: of the leader, and of all nodes and
    the load together. So does the most processor time that one turn of the leader's event loop takes."""
    del path
    for n_nodes in (3, 1):
        with Own(os.path.join(args.dir, "values"), n_nodes) as own, Client(own.port, timeout=60) as other:
            fill(own.port, small_hashes(args.elements))
            nodes = [node.process for node in own.cluster.nodes]
            other.call("CONFIG", "RESETSTAT")
            argv = ["redis-benchmark", "-p", own.port, "-c", 50, "-P", 16, "-n", args.commands, "-r", args.elements // 10,
                    "-q", "EVAL", SCRIPT, 1, "hash:__rand_int__"]
            before = [process.cpu_seconds() for process in [own.process] + nodes] + [sum(os.times()[2:4])]
            waits = []
            began = time.monotonic()
            load = subprocess.Popen([str(arg) for arg in argv], stdout=subprocess.DEVNULL)
            while load.poll() is None:
                sent = time.monotonic()
                other.call("GET", "nothing")
                waits.append(time.monotonic() - sent)
                time.sleep(0.001)
            rate = args.commands / (time.monotonic() - began)
            after = [process.cpu_seconds() for process in [own.process] + nodes] + [sum(os.times()[2:4])]
            costs = [1e6 * (end - begin) / args.commands for begin, end in zip(before, after)]
            turn_ms = float(next(node for node in own.cluster.nodes if node.port == own.port)
                            .info()["loop_stall_max_cpu_us"]) / 1000
        waits.sort()
        say("EVAL of two commands, %d node%s: %.0f per second%s; %.1f us of the leader, %.1f us of all processes" % (
            n_nodes, "s" if n_nodes > 1 else "", rate, "" if rate >= 60000 else ": MISSED", costs[0], sum(costs[1:])))
        say("  a GET beside them: median %.2f ms, p99 %.2f ms, longest %.1f ms%s; most processor time in a turn %.1f ms" % (
            1e3 * statistics.median(waits), 1e3 * waits[len(waits) * 99 // 100], 1e3 * waits[-1],
            "" if waits[-1] <= 0.01 else ": MISSED", turn_ms))


def run(args, say):
    path = find_peer(args)
    parts = args.parts.split(",") if args.parts else ["speed", "ranges", "growth", "scripts"]
    say("%-28s %9s %9s" % ("%d elements" % args.elements, "Lockstep", os.path.basename(path)[:9]))
    if "speed" in parts:
        compare_speed(args, path, say)
    if "ranges" in parts:
        compare_ranges(args, path, say)
    if "growth" in parts:
        compare_growth(args, path, say)
    if "scripts" in parts:
        compare_scripts(args, path, say)
    return 0
