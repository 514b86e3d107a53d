"""Scenario "clients": libraries with the settings of docs/guides/clients.md lose their node. Prints that guide's table.

Each kill comes at the worst moment. The other servers are stopped while every client sends an INCR, so they will execute it,
and its reply will be lost. Clients with default settings are the control: they must count it twice.
At the end a node is frozen, once: as on a host without power, its connections stay open and silent."""

import collections
import concurrent.futures
import contextlib
import os
import threading
import time

import client_queues
import systems
from client_setups import FROZEN, Balancer, Lockstep, RedisSentinel, Sentinel
from cluster import wait_for
from failover import CLIENTS as WITH_DEFAULTS
from failover import Counter, Tally, install

CLIENTS = ("redis-py", "ioredis", "node-redis", "go-redis", "rueidis", "jedis", "lettuce", "valkey-glide", "redis-rs",
           "ruby")
SENTINEL = [(client, "sentinel") for client in CLIENTS if client != "valkey-glide"]
PARTS = {  # the setup, and its clients with their modes
    "sentinel": (Sentinel, [*SENTINEL, ("redis-py", "idmp")]),
    "cluster": (Lockstep, [(client, "cluster") for client in CLIENTS]),
    "balancer": (Balancer, [(client, "balancer") for client in CLIENTS] + [(client, "default") for client in WITH_DEFAULTS]),
    "redis": (RedisSentinel, SENTINEL),
}
TITLES = {"sentinel": "Sentinel", "cluster": "cluster mode", "balancer": "HAProxy", "redis": "Redis Sentinel"}
ROWS = {"idmp": "%s with `IDMP`", "default": "%s, default settings"}
PACE_S = 0.1   # between a reply and the next INCR
HOLD_S = 0.1   # for which the other servers stand still
WATCH_S = 3.0  # after a fault, at least: HAProxy notices it later than its clients
DEAD_S = 15.0  # after a fault, at most, until the server is started again
GOAL_S = 2.0


class Load:
    """Every counter is incremented, for as long as the `with` block lasts."""

    def __init__(self, counters, tallies):
        self.counters, self.tallies = counters, tallies
        self.in_a_row = dict.fromkeys(counters, 0)  # successes
        self.stop = threading.Event()
        self.pool = concurrent.futures.ThreadPoolExecutor(len(counters))

    def __enter__(self):
        self.runs = [self.pool.submit(self._run, counter, self.tallies[counter]) for counter in self.counters]
        return self

    def __exit__(self, failure, *unused):
        self.stop.set()
        self.pool.shutdown(wait=failure is None)  # after a failure, a thread may wait until its client is closed

    def _run(self, counter, tally):
        pause, last = 0.0, time.monotonic()
        while not self.stop.is_set():
            if counter.send(["INCR"], tally):
                pause, last = max(pause, time.monotonic() - last), time.monotonic()
                self.in_a_row[counter] += 1
            else:
                self.in_a_row[counter] = 0
            self.stop.wait(PACE_S)
        tally.pauses.append(pause)

    def unserved(self):
        for run in self.runs:
            if run.done():
                run.result()
        return [counter.name for counter, count in self.in_a_row.items() if count < 3]

    def wait_served(self):
        try:
            wait_for(lambda: not self.unserved(), what="replies")
        except AssertionError as error:
            raise RuntimeError("no service for " + ", ".join(self.unserved())) from error


def strike(setup, fault, victim, counters, tallies):
    stopped = [victim] if fault == FROZEN else [server for server in setup.servers() if server is not victim]
    for server in stopped:
        server.pause()
    with Load(counters, tallies) as load:
        deadline = time.monotonic() + DEAD_S
        if fault != FROZEN:
            time.sleep(HOLD_S)
            victim.kill()
            for server in stopped:
                server.resume()
        time.sleep(WATCH_S)
        wait_for(lambda: not load.unserved() or time.monotonic() > deadline)
        victim.kill()
        setup.restart()
        load.wait_served()


def measure(args, say, part):
    """Returns {fault: {counter: tally}}."""
    kind, clients = PARTS[part]
    with contextlib.closing(kind(args)) as setup, contextlib.ExitStack() as stack:
        setup.start()
        log = stack.enter_context(open(os.path.join(args.dir, "clients-%s.log" % part), "w", encoding="utf-8"))
        say("%s: the clients' messages are in %s" % (part, log.name))
        counters = [stack.enter_context(contextlib.closing(Counter(*client, setup.addresses, log))) for client in clients]
        results = {fault: collections.defaultdict(Tally) for fault in setup.faults}

        def settle():
            between = collections.defaultdict(Tally)
            with Load(counters, between) as load:
                load.wait_served()
            for counter, tally in between.items():  # errors are expected here, wrong counts are not
                results[fault][counter].lost += tally.lost
                results[fault][counter].doubled += tally.doubled

        kills = [fault for fault in setup.faults if fault != FROZEN]
        for fault in kills * args.rounds + [FROZEN] * (FROZEN in setup.faults):
            strike(setup, fault, setup.faults[fault](settle), counters, results[fault])
            say("%s, %s: %s" % (part, fault, " ".join("%s %.1f" % (counter.client, results[fault][counter].pauses[-1])
                                                      for counter in counters)))
    return results


def show(columns):
    """`columns` is {(part, fault): {counter: tally}}. Lost and doubled are sums over the columns of Lockstep."""
    rows = collections.defaultdict(dict)
    for column, tallies in columns.items():
        for counter, tally in tallies.items():
            rows[ROWS.get(counter.mode, "%s") % counter.client][column] = tally
    print("\n| client | %s | lost | doubled |" % " | ".join("%s: %s" % (TITLES[part], fault) for part, fault in columns))
    print("|---" * (len(columns) + 3) + "|")
    for name in sorted(rows, key=lambda name: (" " in name, "default" in name, CLIENTS.index(name.split()[0].strip(",")))):
        row = rows[name]
        cells = [cell(row[column]) if column in row else "" for column in columns]
        own = [tally for (part, _), tally in row.items() if part != "redis"]
        print("| %s | %s | %d | %d |" % (name, " | ".join(cells), sum(t.lost for t in own), sum(t.doubled for t in own)))
    print()
    for column, tallies in columns.items():
        sums = [sum(getattr(tally, name) for tally in tallies.values())
                for name in ("increments", "lost", "doubled", "unanswered")]
        print("%s, %s: %d increments, %d lost, %d doubled, %d executed in spite of an error" % (*column, *sums))


def cell(tally):
    longest = max(tally.pauses)
    return "%s (%d)" % ("%.1f" % longest if longest < DEAD_S else "over %d" % DEAD_S, tally.errors.total())


def misses(columns):
    """What the guide promises, and this run has not shown."""
    control = []
    for (part, fault), tallies in columns.items():
        for counter, tally in tallies.items():
            if part == "redis":
                continue
            if counter.mode == "default":
                control.append(tally.doubled)
            elif tally.lost or tally.doubled or (max(tally.pauses) > GOAL_S and fault != FROZEN):
                yield "%s, %s: %d lost, %d doubled, %.1f s without service; errors: %s" % (
                    counter.name, fault, tally.lost, tally.doubled, max(tally.pauses), dict(tally.errors))
    if control and not any(control):
        yield "no client with default settings has doubled an increment: the kills have missed their moment"


def run(args, say):
    parts = args.parts.split(",") if args.parts else [*PARTS, "queues"]
    if set(parts) - {*PARTS, "queues"}:
        raise RuntimeError("the parts of this scenario are: %s queues" % " ".join(PARTS))
    if "redis" in parts:
        args.redis = systems.find_peer("redis", args.redis, required=True)
    if not os.environ.get("SMOKE_INSTALLED"):
        install(CLIENTS * (parts != ["queues"]) + client_queues.QUEUES * ("queues" in parts), say)
    columns = {(part, fault): tallies for part in parts if part in PARTS
               for fault, tallies in measure(args, say, part).items()}
    if columns:
        show(columns)
    failures = list(misses(columns)) + (client_queues.run(args, say) if "queues" in parts else [])
    for failure in failures:
        print("MISSED: " + failure)
    return int(bool(failures))
