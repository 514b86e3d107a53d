#!/usr/bin/env python3
"""Sends the same random requests to memcached and to a follower's memcached-port, and compares the replies exactly.

    memcached.py --requests 100000 --seed 1       (for each protocol)
    memcached.py --shards 2 --compress
    memcached.py --memcached PATH                 (a newer release, which gets more kinds of requests)
    memcached.py --self-test                      (planted differences must be found)

Both servers are started here. The requests are pipelined, and cut into chunks at random. All differences that are allowed
are in memcached_differences.py. On any other, it prints the shortest list of requests that it finds to show it in an empty
cache, and exits with 1. The server is build/lockstepd (LOCKSTEPD names another); LOCKSTEP_TEST_FLAGS adds options.
"""

import argparse
import contextlib
import itertools
import os
import random
import re
import socket
import sys
import tempfile
import time

sys.path.insert(0, os.path.join(os.path.dirname(os.path.dirname(os.path.abspath(__file__))), "integration"))

from cluster import HOST, PATIENCE, Cluster, Process, free_ports, wait_for  # noqa: E402
from memcached_client import Client, Server  # noqa: E402
from memcached_differences import REFUSED, comparable  # noqa: E402
from memcached_streams import PROTOCOLS, Request  # noqa: E402
from shards import ShardedCluster  # noqa: E402

NEWER_VERSION = (1, 6, 45)  # Debian 13's 1.6.38 still has some of the old replies
EPISODE_BURSTS = 40  # then the caches are emptied, so that a difference has a short history
SHRINK_S = 30


def ask(port, request):
    with socket.create_connection((HOST, port), PATIENCE) as connection:
        connection.sendall(request + b"quit\r\n")
        return connection.makefile("rb").read()


@contextlib.contextmanager
def memcached(program):
    """Without threads that move items in the background: flush_all can miss such an item."""
    port, = free_ports(1)
    with tempfile.NamedTemporaryFile() as log:
        process = Process([program, "-u", "root", "-l", HOST, "-p", port, "-U", 0, "-t", 1, "-m", 256,
                           "-o", "no_lru_maintainer,no_lru_crawler"], log.name)
        try:
            version = wait_for(lambda: ask(port, b"version\r\n"), what="memcached to start")
            newer = tuple(map(int, re.findall(rb"\d+", version)[:3])) >= NEWER_VERSION
            yield Server(port, is_memcached=True, is_newer=newer)
        finally:
            process.kill()


@contextlib.contextmanager
def lockstep(shards, flags):
    """An election would give SERVER_ERROR. With this timeout there is none, even on a busy machine."""
    flags = ["--election-timeout-ms", "5000", *flags]
    with Cluster(3, flags=flags) if shards == 1 else ShardedCluster([3] + [1] * (shards - 1), flags=flags) as cluster:
        follower = (cluster if shards == 1 else cluster.first).followers()[0]
        port, = free_ports(1)
        follower.restart(["--memcached-port", port])
        wait_for(follower.serves_reads, check=follower.check_alive)
        yield Server(port)


def first_difference(clients, bursts):
    """The two replies, or None. `bursts` are pairs of requests and cuts; they begin with empty caches."""
    for client in clients:
        client.reset()
    for requests, cuts in [([Request(clients[0].stream.FIRST)], []), *bursts]:
        replies = [comparable(client.exchange(requests, cuts), requests, client.server) for client in clients]
        for expected, actual in itertools.zip_longest(*replies):
            if expected is None or actual is None or expected != actual:
                return expected, actual
    return None


def shrink(clients, bursts, difference, limit_s):
    """Leaves out ever shorter runs of requests, as long as a difference remains."""
    deadline = time.monotonic() + limit_s
    kept = [(i, j) for i, (requests, _) in enumerate(bursts) for j in range(len(requests))]

    def select(places):
        groups = itertools.groupby(places, lambda place: place[0])
        return [([bursts[i][0][j] for _, j in group], bursts[i][1]) for i, group in groups]

    length = len(kept)
    while length > 1:
        length = (length + 1) // 2
        for start in reversed(range(0, len(kept), length)):
            fewer = kept[:start] + kept[start + length:]
            if time.monotonic() < deadline and (found := first_difference(clients, select(fewer))):
                kept, difference = fewer, found
    return select(kept), difference


def abbreviate(value):
    return re.sub(r"(.)\1{29,}", lambda run: f"<{len(run[0])} times {run[1]}>", repr(value))[:400]


def compare(clients, count, seed, shrink_s=SHRINK_S):
    """A description of the first difference, or None."""
    cutter = random.Random(seed)
    while count > 0:
        bursts = [(clients[0].stream.burst(), [cutter.random() for _ in range(cutter.choice((0, 0, 1, 3, 12)))])
                  for _ in range(EPISODE_BURSTS)]
        count -= sum(len(requests) for requests, _ in bursts)
        if difference := first_difference(clients, bursts):
            bursts, (expected, actual) = shrink(clients, bursts, difference, shrink_s)
            lines = [f"{'then' if j == 0 else '':>9} {abbreviate(request.data + request.skipped)}"
                     for requests, _ in bursts for j, request in enumerate(requests)]
            return "\n".join([*lines, f"memcached {abbreviate(expected)}", f" Lockstep {abbreviate(actual)}"])
    return None


def check_refusals(server):
    wrong = [f"{request!r} gives {reply!r}" for request, name in REFUSED
             if not re.fullmatch(rb"(CLIENT_)?ERROR (flag )?%s .*not supported\r\nMN\r\n" % name,
                                 reply := ask(server.port, request + b"\r\nmn\r\n"))]
    return "\n".join(wrong) or None


def report(name, failure):
    print(f"FAIL {name}\n{failure}" if failure else f"ok   {name}", flush=True)
    return not failure


# For the self-test: a protocol, and a substitution in the requests that one of two memcached servers gets.
PLANTS = {
    "flags lose their top bit": ("text", rb"(set \S+) 4294967295 ", rb"\1 2147483647 "),
    "cas ignores its value": ("text", rb"cas (\S+ \d+ \d+ \d+) \d+", rb"replace \1"),
    "a negative time never expires": ("text", rb"(touch \S+) -1\b", rb"\1 0"),
    "noreply replies": ("text", rb"(delete \S+) noreply", rb"\1"),
    "a key of 251 bytes is accepted": ("text", rb"delete k{251}", b"delete " + b"k" * 249),
    "a lifetime is too long": ("meta", rb" T5000\b", b" T6000"),
    "a read changes the CAS value": ("meta", rb"(?m)^mg a ", b"append a 0 0 0 noreply\r\n\r\nmg a "),
    "a delta is off by one": ("binary", rb"(\x80\x05\x00\x01\x14.{19}\x00{7})\x09", rb"\1" + b"\x0a"),
}


class PlantedClient(Client):
    def __init__(self, server, stream, plant):
        super().__init__(server, stream)
        self.plant = plant

    def encode(self, request):
        return re.sub(*self.plant, super().encode(request), flags=re.DOTALL)


def self_test(program):
    passed = []
    with memcached(program) as one, memcached(program) as other:
        for name, (protocol, *plant) in PLANTS.items():
            stream = PROTOCOLS[protocol](1, one.is_newer)
            found = compare([Client(one, stream), PlantedClient(other, stream, plant)], 20000, 1, shrink_s=0.1)
            passed.append(report(name, None if found else "it was not found"))
        for protocol, kind in PROTOCOLS.items():
            stream = kind(1, one.is_newer)
            found = compare([Client(one, stream), Client(other, stream)], 1000, 1)
            passed.append(report(f"{protocol} without a plant", found))
    return passed


def against_lockstep(args):
    with memcached(args.memcached) as reference, lockstep(args.shards, args.compress) as server:
        passed = [report("refusals", check_refusals(server))]
        for protocol in args.protocol or PROTOCOLS:
            stream = PROTOCOLS[protocol](args.seed, reference.is_newer)
            failure = compare([Client(reference, stream), Client(server, stream)], args.requests, args.seed)
            passed.append(report(f"{protocol}: {args.requests} requests, seed {args.seed}, {args.shards} shard(s)", failure))
    return passed


def main():
    parser = argparse.ArgumentParser(description=__doc__.split("\n", maxsplit=1)[0])
    parser.add_argument("--requests", type=int, default=3000, help="for each protocol")
    parser.add_argument("--seed", type=int, default=1)
    parser.add_argument("--protocol", choices=PROTOCOLS, action="append")
    parser.add_argument("--shards", type=int, default=1)
    parser.add_argument("--compress", action="store_const", const=["--compress-strings", "yes"], default=[])
    parser.add_argument("--memcached", metavar="PATH", default="memcached")
    parser.add_argument("--self-test", action="store_true")
    args = parser.parse_args()
    passed = self_test(args.memcached) if args.self_test else against_lockstep(args)
    print(f"{passed.count(True)} passed, {passed.count(False)} failed")
    return 0 if all(passed) else 1


if __name__ == "__main__":
    sys.exit(main())
