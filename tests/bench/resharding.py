"""Scenario "resharding": unmodified client libraries, while a cluster grows from 1 shard to 4 and shrinks to 2. Each shard
has three nodes, and there are no faults. No error may reach an application, and no write may be lost or doubled.

The part "libraries" runs each library in the ways of WAYS, all at once. Each client increments counters of its own, so every
reply shows whether an increment was lost or doubled. Between the steps, Redis's tools get the cluster. The part "bullmq" has
a cluster of its own, because its workers take all CPU time that they can get."""

import collections
import contextlib
import itertools
import os
import random
import re
import shutil
import subprocess
import threading
import time

import jobs
import systems
from cluster import HOST, Process, wait_for
from failover import Counter, Tally, install
from shards import SLOTS, ShardedCluster

PARTS = ("libraries", "bullmq")
CLIENTS = ("redis-py", "ioredis", "go-redis", "jedis", "lettuce", "valkey-glide", "rueidis")
PLAIN, PORT, REDIRECT_PORT, LATE, IDLE = WAYS = (
    "plain", "cluster, given port", "cluster, given redirect-port",  # these connect at 1 shard
    "cluster, connects at 2 shards", "cluster, connects at 4, idle until 2")
PIPELINES = ("redis-py", "ioredis", "go-redis", "lettuce")  # their relays send pipelines
ONE_SLOT = {("redis-py", "default"), ("ioredis", "default-cluster")}  # a transaction; a pipeline for one node
COUNTERS = 64      # of each client
PACE_S = 0.04      # between a reply and the next request
WATCH_S = 2.0      # of load after each step
STUCK_S = 20.0     # without a reply
BALLAST = 100000   # keys of 200 bytes, so that a step takes several moves
GOAL_S = 0.1
QUEUES = 8
NODES = 3


class Application(Counter):
    """A client with COUNTERS keys."""

    def __init__(self, client, way, port, log):
        mode = "default" if way == PLAIN else "default-cluster"
        super().__init__(client, mode, [port], log, key="%s:%d" % (client, WAYS.index(way)))
        self.way = way
        self.states = [(0, 0)] * COUNTERS  # value, uncertain
        self.tally = Tally()
        self.pauses = {}  # step -> its longest call, in seconds
        self.random = random.Random(self.name)

    def call(self, numbers):
        """Increments these counters in one pipeline."""
        print(*("INCR:%d" % number for number in numbers), file=self.process.stdin, flush=True)
        for number in numbers:
            self.value, self.uncertain = self.states[number]
            self._check("INCR", self.process.stdout.readline(), self.tally)
            self.states[number] = self.value, self.uncertain

    def work(self, stop, step):
        for size in itertools.cycle((1, 1, 1, 4) if self.client in PIPELINES else (1,)):
            numbers = self.random.choices(range(COUNTERS), k=size)
            began = time.monotonic()
            try:
                self.call(numbers[:1] * size if (self.client, self.mode) in ONE_SLOT else numbers)
            except (RuntimeError, OSError):
                self.tally.errors["-the client has ended, or got no reply for %d s" % STUCK_S] += 1
                return
            finally:
                self.pauses[step] = max(self.pauses.get(step, 0), time.monotonic() - began)
            if stop.wait(PACE_S):
                return

    def verify(self, node):
        """The last increment of a counter has no later reply that would show its fate."""
        with node.client() as client:
            for number, state in enumerate(self.states):
                self.value, self.uncertain = state
                self._check("GET", (client.call("GET", "%s:%d" % (self.name, number)) or b"0").decode(), self.tally)


@contextlib.contextmanager
def load(applications, step):
    stop = threading.Event()
    threads = {one: threading.Thread(target=one.work, args=(stop, step), daemon=True)
               for one in applications if one.process.poll() is None}
    for thread in threads.values():
        thread.start()
    try:
        yield
        time.sleep(WATCH_S)
    finally:
        stop.set()
    deadline = time.monotonic() + STUCK_S
    for one, thread in threads.items():
        thread.join(max(0, deadline - time.monotonic()))
        if thread.is_alive():
            one.close()
            thread.join()


def steps(cluster):
    """{title: action}. New nodes are started beforehand, as on machines of their own."""
    further = [cluster.new_shard(size=NODES) for _ in range(3)]
    leaving = [further[0], further[2]]  # one that late clients were told of when they connected, and one that came later

    def grow(shards):
        for shard in shards:
            cluster.admit(shard)
        cluster.rebalance()
        empty = [shard.name for shard in cluster.shards if not cluster.slots_of(shard)]
        if empty:
            raise RuntimeError("a rebalance has given no slots to " + ", ".join(empty))

    def shrink():
        cluster.admin("REMOVE", *(shard.name for shard in leaving))
        cluster.shards = [shard for shard in cluster.shards if shard not in leaving]
        cluster.wait_idle()

    def switch_off():
        for shard in leaving:
            for node in shard.nodes:
                node.stop()

    return {"1 shard": lambda: None, "1 to 2": lambda: grow(further[:1]), "2 to 4": lambda: grow(further[1:]),
            "4 to 2": shrink, "2 shards": lambda: None, "removed nodes stop": switch_off}


@contextlib.contextmanager
def one_shard(args):
    """Only its last node has redirect-port open from the start."""
    with ShardedCluster([NODES], flags=args.flag, starts=False) as cluster:
        last = cluster.first.nodes[-1]
        last.start(["--redirect-port", last.redirect_port])
        cluster.start()
        yield cluster


def add_ballast(node):
    with node.client() as client:
        for first in range(0, BALLAST, 1000):
            client.call("MSET", *(word for i in range(first, first + 1000) for word in ("ballast:%d" % i, "x" * 200)))


def run_tools(args, cluster):
    """Yields what went wrong."""
    port, count = cluster.first.nodes[0].redirect_port, len(cluster.shards)
    runs = (("redis-cli", ["--cluster", "check", "%s:%d" % (HOST, port)],
             ["All nodes agree", "All %d slots covered" % SLOTS, "keys in %d masters" % count]),
            ("redis-benchmark", ["--cluster", "-h", HOST, "-p", str(port), "-n", "1000", "-c", "8", "-r", "1000", "-q",
                                 "-t", "set,get,incr,lpush,hset,mset"],
             ["Cluster has %d master nodes" % count, r"MSET \(10 keys\): [\d.]+ requests per second"]))
    for tool, words, expected in runs:
        done = subprocess.run([os.path.join(os.path.dirname(args.redis), tool), *words], stdout=subprocess.PIPE,
                              stderr=subprocess.STDOUT, text=True, timeout=60, check=False)
        works = (done.returncode == 0 and all(re.search(text, done.stdout) for text in expected)
                 and not re.search(r"\[ERR\]|WARNING|Error", done.stdout))
        print("%s --cluster, %d shards: %s" % (tool, count, "works" if works else "FAILS"), flush=True)
        if not works:
            yield "%s has printed:\n%s" % (tool, done.stdout[-3000:])


def redirects(cluster):
    """How many -MOVED the running nodes have sent."""
    return sum(int(node.info("errorstats").get("errorstat_MOVED", "count=0").split("=")[1])
               for shard in cluster.started for node in shard.live())


def show(applications, titles):
    print("\n| client | way | increments | errors | lost | doubled | longest call, ms: %s |" % " | ".join(titles))
    print("|---" * (6 + len(titles)) + "|")
    for one in applications:
        cells = ["%.0f" % (1000 * one.pauses[title]) if title in one.pauses else "" for title in titles]
        print("| %s | %s | %d | %d | %d | %d | %s |" % (one.client, one.way, one.tally.increments, one.tally.errors.total(),
                                                        one.tally.lost, one.tally.doubled, " | ".join(cells)))
    print()


def misses(applications, titles):
    for one in applications:
        name = "%s (%s)" % (one.client, one.way)
        for error, count in collections.Counter(re.sub(r"\d+", "N", text) for text in one.tally.errors.elements()).items():
            yield "%s: %d times %s" % (name, count, error)
        if one.tally.lost or one.tally.doubled:
            yield "%s: %d lost, %d doubled" % (name, one.tally.lost, one.tally.doubled)
    slow = [one for one in applications if any(one.pauses.get(title, 0) > GOAL_S for title in titles)]
    if slow:
        yield "%d of %d clients have waited for more than %d ms" % (len(slow), len(applications), 1000 * GOAL_S)


def run_libraries(args, say):
    """Returns what went wrong."""
    applications, idle, failures = [], [], []
    with one_shard(args) as cluster, contextlib.ExitStack() as stack:
        log = stack.enter_context(open(os.path.join(args.dir, "resharding.log"), "w", encoding="utf-8"))
        say("the clients' messages are in " + log.name)

        def connect(way, port):
            new = [stack.enter_context(contextlib.closing(Application(client, way, port(client), log)))
                   for client in CLIENTS]
            for one, number in itertools.product(new, range(COUNTERS)):  # the time that a client takes to start is no pause
                one.call([number])
            with load(new, "start"):
                pass
            return new

        first = cluster.first
        add_ballast(first.leader())
        actions = steps(cluster)
        # GLIDE's plain client insists on a primary
        applications += connect(PLAIN, lambda client: (first.leader() if "glide" in client else first.followers()[0]).port)
        applications += connect(PORT, lambda client: first.nodes[0].port)
        applications += connect(REDIRECT_PORT, lambda client: first.nodes[-1].redirect_port)
        for title, action in actions.items():
            began, before = time.monotonic(), redirects(cluster)
            with load(applications, title):
                action()
                took = time.monotonic() - began
            moved = max(0, redirects(cluster) - before)
            say("%s: %.1f s, %d redirects" % (title, took, moved))
            if title == "1 to 2":
                applications += connect(LATE, lambda client: first.nodes[0].port)
            elif title == "2 to 4":
                idle = connect(IDLE, lambda client: first.nodes[0].redirect_port)
            elif title == "4 to 2":
                applications += idle
            if title in ("2 to 4", "2 shards"):
                failures += run_tools(args, cluster)
            if title in ("2 to 4", "4 to 2", "2 shards") and not moved:
                failures.append("%s: no client was redirected, so the step shows nothing" % title)
        for one in applications:
            one.verify(first.leader())
    show(applications, actions)
    return failures + list(misses(applications, actions))


class Bull:
    """BullMQ on ioredis's cluster client. Its queues have hash tags, and so move as a whole."""

    def __init__(self, args, cluster, stack):
        self.folder, self.stack = os.path.join(args.dir, "resharding-bullmq"), stack
        shutil.rmtree(self.folder, ignore_errors=True)
        os.makedirs(self.folder)
        libraries = os.path.join(args.dir, "libraries")
        self.program = jobs.install("bullmq", libraries)
        self.env = dict(os.environ, NOTES=self.folder, CLUSTER="yes",
                        ADDRESSES="%s:%d" % (HOST, cluster.first.nodes[0].port),
                        QUEUE=",".join("{jobs%d}" % i for i in range(QUEUES)),
                        NODE_PATH=os.path.join(libraries, "bullmq", "node_modules"))
        self.notes, self.processes = jobs.Notes(self.folder), []

    def start(self, *words):
        log = os.path.join(self.folder, "log-%d" % len(self.processes))
        self.processes.append(Process([self.program, "bullmq_jobs.js", *words], log, cwd=jobs.HERE, env=self.env))
        self.stack.callback(self.processes[-1].kill)

    def check_alive(self):
        for process in self.processes:
            if process.exit_status():
                raise RuntimeError("BullMQ has ended:\n" + process.log_text()[-3000:])

    def wait_ran(self, count):
        while (done := self.notes.follow()) < count:
            wait_for(lambda: self.notes.follow() > done, what="more than %d jobs to run" % done, interval=0.1,
                     check=self.check_alive)


def run_bullmq(args, say):
    """Each step has its share of the jobs, which are added while it is under way. Returns what went wrong."""
    with one_shard(args) as cluster, contextlib.ExitStack() as stack:
        actions, bull = steps(cluster), Bull(args, cluster, stack)
        began, added = time.monotonic(), 0
        bull.start("work")
        for number, (title, action) in enumerate(actions.items(), 1):
            first, added = added, args.jobs * number // len(actions)
            bull.start("add", added, first)
            bull.wait_ran(first + 1)
            since = time.monotonic()
            action()
            during = bull.notes.follow() - first
            bull.wait_ran(added)
            say("bullmq, %s: %d jobs in %.1f s, %d of them during the step" % (
                title, added - first, time.monotonic() - since, during))
            if title == "1 to 2":
                bull.start("work")  # it is told of redirect-ports from the start
        for queue in bull.env["QUEUE"].split(","):
            wait_for(lambda queue=queue: not cluster.first.leader().call("LLEN", "bull:%s:active" % queue),
                     what="the last jobs to be completed")
        bull.check_alive()
        bull.notes.follow()
        twice, errors = sum(len(runs) > 1 for runs in bull.notes.runs.values()), len(bull.notes.error_times())
        print("BullMQ: %d of %d jobs in %.0f s, %d ran twice, %d errors; %d redirects" % (
            len(bull.notes.runs), args.jobs, time.monotonic() - began, twice, errors, redirects(cluster)))
    return ["BullMQ: see the files in " + bull.folder] if twice or errors else []


def run(args, say):
    parts = args.parts.split(",") if args.parts else PARTS
    if set(parts) - set(PARTS):
        raise RuntimeError("the parts of this scenario are: " + " ".join(PARTS))
    os.environ["LOCKSTEP_TEST_DIR"] = args.dir
    failures = []
    if "libraries" in parts:
        args.redis = systems.find_peer("redis", args.redis, required=True)  # its tools lie beside it
        if not os.environ.get("SMOKE_INSTALLED"):
            install(CLIENTS, say)
        failures += run_libraries(args, say)
    if "bullmq" in parts:
        failures += run_bullmq(args, say)
    for failure in failures:
        print("MISSED: " + failure)
    return int(bool(failures))
