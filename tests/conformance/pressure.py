#!/usr/bin/env python3
"""The random command streams of differential.py at maxmemory, with each policy, through a follower. Half of the commands
are in scripts.

    pressure.py --commands 20000 --seed 1 [--policy allkeys-lru]

With noeviction a large key puts both servers above their limit during every other burst. With the other
policies Lockstep is kept at its limit by small keys in a database of their own, and must reply as a redis-server without a
limit does: two servers never evict the same keys. If a key of the stream is evicted, both servers begin anew.
"""
import argparse
import os
import shutil
import sys

sys.path.insert(0, os.path.join(os.path.dirname(os.path.dirname(os.path.abspath(__file__))), "integration"))

from cluster import HOST, Cluster
from command_stream import Stream
from differential import BURST, Difference, Pair, RedisServer, parting, show_step
from resp_client import Connection

POLICIES = ["noeviction", "volatile-lru", "volatile-lfu", "volatile-random", "volatile-ttl", "allkeys-lru", "allkeys-lfu",
            "allkeys-random"]
LIMIT = 16 << 20
BALLAST_DATABASE = 14  # which streams don't use
STREAM_DATABASES = (15, 2, 1, 0)
WITH_STORE = {b"SORT", b"GEORADIUS", b"GEORADIUSBYMEMBER"}


class PressedStream(Stream):
    """Above the limit Lockstep refuses less than Redis: it serves SORT and GEORADIUS without STORE, and queues the
    commands of a transaction that add no data. Those are not sent then."""

    is_full = False

    def __init__(self, seed, adding):
        """adding: the names of the commands that Redis refuses above its limit."""
        super().__init__(seed, scripted_share=0.5)
        self.adding = adding

    def command(self):
        """Without SORT that stores what GET finds: it reserves 16 MiB, which is more than LIMIT leaves."""
        while True:
            command = super().command()
            if not {b"SORT", b"GET", b"STORE"} <= {word.upper() for word in command}:
                return command

    def add(self, args, connection=0):
        name = args[0].upper()
        if self.is_full and name in WITH_STORE and not any(word.upper().startswith(b"STORE") for word in args[2:-1]):
            args = [name + b"_RO", *args[1:]]
        super().add(args, connection)

    def transaction(self):
        if not self.is_full:
            super().transaction()
            return
        self.add([b"MULTI"])
        while (command := self.command())[0].upper() not in self.adding - WITH_STORE:
            pass
        self.add(command)
        self.add([b"EXEC"])

    def watch_and_expire(self):
        if not self.is_full:
            super().watch_and_expire()


def ask(connection, *args):
    reply = connection.ask(*args)
    assert reply[0] != "-", (args[:2], reply)
    return reply[1]


class Ballast:
    """Keeps the servers at their limits."""

    def __init__(self, addresses, policy):
        self.redis, self.lockstep = self.both = [Connection(address) for address in addresses]
        self.policy, self.serial, self.is_full = policy, 0, False
        for connection in self.both:
            ask(connection, "FLUSHALL")
            ask(connection, "SELECT", BALLAST_DATABASE)
        ask(self.redis, "CONFIG", "SET", "maxmemory", 0, "maxmemory-policy", policy)
        ask(self.lockstep, "CONFIG", "SET", "maxmemory", LIMIT, "maxmemory-policy", policy, "notify-keyspace-events", "Ee")
        self.events = Connection(addresses[1])
        ask(self.events, "PSUBSCRIBE", "__keyevent@*__:evicted")
        self.evicted = 0
        while policy != "noeviction" and self.evicted == 0:
            self.add_keys(1000)
            self.stream_key_was_evicted()

    def close(self):
        for connection in [*self.both, self.events]:
            connection.close()

    def add_keys(self, n):
        self.lockstep.send([[b"SET", b"%d" % (self.serial + i), b"x" * 1000, b"EX", b"600"] for i in range(n)])
        self.serial += n
        for _ in range(n):
            assert (reply := self.lockstep.read()) == ("+", b"OK"), reply

    def before_burst(self):
        if self.policy != "noeviction":
            self.add_keys(30)
            return
        self.is_full = not self.is_full
        for connection in self.both:
            ask(connection, "CONFIG", "SET", "maxmemory", 4 * LIMIT)
            ask(connection, *(["SETRANGE", "large", LIMIT, "x"] if self.is_full else ["DEL", "large"]))
            if self.is_full:
                ask(connection, "CONFIG", "SET", "maxmemory", LIMIT)
        ask(self.lockstep, "DBSIZE")  # the follower judges queued commands by its own copy

    def stream_key_was_evicted(self):
        """Since the last call."""
        ask(self.lockstep, "DBSIZE")  # so the follower has applied all evictions so far
        self.events.send([[b"PING"]])
        found = False
        while (event := self.events.read()[1])[0][1] != b"pong":
            self.evicted += 1
            found = found or not event[2][1].startswith(b"__keyevent@%d_" % BALLAST_DATABASE)
        return found


def begin_anew(addresses, stream):
    pair = Pair(*addresses)
    for connection in pair.connections[0]:
        for database in STREAM_DATABASES:
            ask(connection, "SELECT", database)
            ask(connection, "FLUSHDB")
    stream.epoch()
    return pair


def spare_ballast(step):
    """The ballast must stay. The limits differ, and so do the counters of LFU, which are random."""
    if step[0] != "command":
        return step
    others = {b"FLUSHALL": b"FLUSHDB", b"MAXMEMORY": b"nosuch", b"FREQ": b"IDLETIME"}
    return (*step[:2], [others.get(word.upper(), word) for word in step[2]])


def run_policy(addresses, policy, options):
    ballast = Ballast(addresses, policy)
    adding = {row[0][1].upper() for _, row in ask(ballast.redis, "COMMAND") if ("+", b"denyoom") in row[2][1]}
    stream = PressedStream(options.seed, adding)
    pair = begin_anew(addresses, stream)
    done, restarts, history = 0, 0, []
    while done < options.commands:
        ballast.before_burst()
        stream.is_full = ballast.is_full
        steps = [spare_ballast(step) for step in stream.burst(BURST)]
        difference = None
        try:
            pair.run(steps)
        except Difference as found:
            difference, steps = found, steps[:found.at + 1]
        history += steps
        done += len(steps)
        is_excused = ballast.stream_key_was_evicted()
        if difference is not None and policy != "noeviction" and "OOM" in repr(difference.lockstep):
            is_excused = False
        if difference is not None and not is_excused and parting(history, difference) is None:
            print(f"DIFFERENCE ({policy}, seed {options.seed}) at: {difference.what:.500}")
            print(f"  redis-server: {difference.redis!r:.2000}\n  lockstep:     {difference.lockstep!r:.2000}")
            print("The last steps were:", *(show_step(step) for step in history[-5:]), sep="\n  ")
            break
        if difference is not None or is_excused:
            pair.close()
            pair, restarts, history = begin_anew(addresses, stream), restarts + 1, []
    else:
        print(f"{policy}: {done} commands, seed {options.seed}: equal replies; {ballast.evicted} keys evicted, "
              f"begun anew {restarts} times", flush=True)
        difference = None
    pair.close()
    ballast.close()
    return difference is None


def main():
    parser = argparse.ArgumentParser(description=__doc__.split("\n\n")[0])
    parser.add_argument("--commands", type=int, default=20_000, metavar="N", help="for each policy")
    parser.add_argument("--seed", type=int, default=1, metavar="S")
    parser.add_argument("--policy", choices=POLICIES, action="append", help="may be repeated; default: all")
    parser.add_argument("--redis-server", metavar="PATH", default=shutil.which("redis-server"))
    options = parser.parse_args()
    if not options.redis_server:
        parser.error("no redis-server found: install the package redis-server or give --redis-server")
    redis = RedisServer(options.redis_server)
    try:
        with Cluster(3, flags=["--election-timeout-ms", "5000", "--heartbeat-ms", "20"]) as cluster:
            addresses = (redis.address, (HOST, cluster.followers()[0].port))
            results = [run_policy(addresses, policy, options) for policy in options.policy or POLICIES]
    finally:
        redis.close()
    return 0 if all(results) else 1


if __name__ == "__main__":
    sys.exit(main())
