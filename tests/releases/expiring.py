"""Scripts and transactions on hashes with expiring fields and ledgers with expiring holds, under an expiry backlog."""

import collections
import itertools
import random
import threading
import time
from collections.abc import Callable
from typing import Any

from cluster import Client, Node, RespError, wait_for
from harness import NOT_EXECUTED, expect, expect_equal
from shards import key_in_slots

Command = tuple[str | int, ...]

# With two shards, the first tag is in the first shard, the last in the other, and the middle one may move.
TAGS = ["{" + key_in_slots(slots) + "}" for slots in (range(4096), range(4096, 12288), range(12288, 16384))]
STEP_HOLDS, STEP_FIELDS = 16, 64  # what one step of expiry ends
HASHES = 12
HOLDS = (HASHES + 1) * STEP_HOLDS
LIFETIME_MS = 1000  # the shortest that a hold can have
REFUSALS = ("NOFUNDS", "ERR no such key", "NOTPENDING")
SCRIPT = "local reply = redis.pcall(unpack(ARGV)) redis.call('INCR', KEYS[2]) return reply"


class Interrupted(Exception):
    """A request was not executed, or its outcome is unknown."""


def send(client: Client, commands: list[Command]) -> list[Any]:
    replies = client.pipeline(commands)
    for reply in replies:
        if isinstance(reply, RespError) and reply.code in NOT_EXECUTED | {"UNKNOWN"}:
            raise Interrupted(reply)
    return replies


class Round:
    """Creates holds, refusals and fields that expire just after `backlog` other keys, and uses them around that moment."""

    def __init__(self, client: Client, number: int, tag: str, backlog: int) -> None:
        self.client, self.backlog = client, backlog
        self.prefix = f"{tag}expiring:{number}:"
        self.books, self.declined = self.prefix + "books", self.prefix + "declined"
        self.deadline_ms = 0  # of the backlog
        self.random = random.Random(number)
        self.claims: list[tuple[str, Command, Any]] = []  # a request with its reply, a read, and what that must give
        self.requests = 0

    def create(self) -> None:
        commands: list[Command] = [("LEDGER.OPEN", self.books, "shop"),
                                   ("LEDGER.OPEN", self.books, "ann", "FLOOR", -HOLDS)]
        commands += [("LEDGER.TRANSFER", self.books, f"hold{i}", "ann", "shop", 1, "PENDING", LIFETIME_MS // 1000)
                     for i in range(HOLDS)]
        first_entry = self.write([("MULTI",), *commands, ("EXEC",)])[-1][2]
        self.deadline_ms = deadline_ms = int(first_entry.split(b"-")[0]) + LIFETIME_MS - 1
        commands = []
        for i in range(HASHES):
            n = self.random.choice((1, STEP_FIELDS + 6))
            commands.append(("HSETEX", f"{self.prefix}hash{i}", "PXAT", deadline_ms + 1 + i, "FIELDS", n, *range(2 * n)))
        commands += [("MSETEX", 500, *(word for j in range(500) for word in (f"{self.prefix}{i + j}", 1)),
                      "PXAT", deadline_ms) for i in range(0, self.backlog, 500)]
        self.write(commands)

    def create_refusals(self) -> None:
        """Of payments that would succeed now. A refusal lasts ten minutes, so they are imported with an earlier deadline."""
        key = self.declined
        replies = send(self.client, [("LEDGER.OPEN", key, "ann"), ("LEDGER.OPEN", key, "shop"),
                                     *(("LEDGER.TRANSFER", key, f"pay{i:03}", "ann", "shop", 1) for i in range(HOLDS)),
                                     ("LEDGER.OPEN", key, "ann", "NOFLOOR"), ("LEDGER.EXPORT", key, 0, "COUNT", 1000)])
        words = []
        for record in replies[-1][1]:
            if b"deadline" in record:
                record[record.index(b"deadline") + 1] = self.deadline_ms + 1
            words += [len(record) // 2, *record]
        self.write([("LEDGER.DROP", key, "FORCE"), ("LEDGER.IMPORT", key, "BEGIN"), ("LEDGER.IMPORT", key, "ADD", 1, *words),
                    ("LEDGER.IMPORT", key, "COMMIT")])

    def write(self, commands: list[Command]) -> list[Any]:
        replies = send(self.client, commands)
        expect_equal([reply for reply in replies if isinstance(reply, RespError)], [], "errors")
        return replies

    def run(self, *command: str | int) -> Any:
        """In a script or a transaction, which also writes a key of any tag."""
        counter = self.random.choice(TAGS) + "expiring:count"
        self.requests += 1
        if self.random.random() < 0.6:
            reply = send(self.client, [("EVAL", SCRIPT, 2, command[1], counter, *command)])[0]
        else:
            replies = send(self.client, [("MULTI",), command, ("EVAL", "return 1", 0), ("INCR", counter), ("EXEC",)])
            expect(isinstance(replies[-1], list), "a transaction: %r", replies)
            reply = replies[-1][0]
        expect(not isinstance(reply, RespError) or str(reply).startswith(REFUSALS), "%r: %r", command, reply)
        return reply

    def use_hash(self, i: int) -> None:
        key = f"{self.prefix}hash{i}"
        if i % 3 == 0:
            reply = self.run("SET", key, "v", "XX")
            self.claims.append((f"SET XX: {reply!r}", ("MGET", key), [b"v" if reply == "OK" else None]))
        elif i % 3 == 1:
            send(self.client, [("SET", key + ":target", "old")])
            reply = self.run("RENAME", key, key + ":target")
            self.claims.append((f"RENAME: {reply!r}", ("MGET", key + ":target"), [None if reply == "OK" else b"old"]))
        else:
            reply = self.run("HPERSIST", key, "FIELDS", 1, 0)
            self.claims.append((f"HPERSIST: {reply!r}", ("HMGET", key, 0), [b"1" if reply == [1] else None]))

    def use_ledger(self, i: int) -> int:
        """Returns the amount that has moved, by the reply. A new payment needs what expired holds have released."""
        if self.random.random() < 0.5:
            amount, reply = 1, self.run("LEDGER.POST", self.books, f"hold{HOLDS - 1 - i * STEP_HOLDS}")
        else:
            amount = self.random.randint(1, 6) * STEP_HOLDS
            reply = self.run("LEDGER.TRANSFER", self.books, f"pay{i}", "ann", "shop", amount)
        return 0 if isinstance(reply, RespError) else amount

    def play(self) -> None:
        self.create()
        self.create_refusals()
        time.sleep(max(0.0, (self.deadline_ms + self.random.randint(-1, 3)) / 1000 - time.time()))
        paid = retried = 0
        for i in range(HASHES):
            retry = self.run("LEDGER.TRANSFER", self.declined, f"pay{HOLDS - 1 - i:03}", "ann", "shop", 1)
            retried += not isinstance(retry, RespError)
            paid += self.use_ledger(i)
            self.use_hash(i)
        for i in range(HASHES, 4 * HASHES):  # these expire in about the entry that uses them
            self.write([("HSETEX", f"{self.prefix}hash{i}", "PX", self.random.randint(1, 3), "FIELDS", 1, 0, 1)])
            time.sleep(self.random.random() * 0.002)
            self.use_hash(i)
        self.claims.append((f"{paid} were paid", ("LEDGER.BALANCE", self.books, "shop"), [[paid, 0]]))
        self.claims.append((f"{retried} retries paid", ("LEDGER.BALANCE", self.declined, "shop"), [[retried, 0]]))

    def untrue_replies(self) -> list[str]:
        found = send(self.client, [read for _, read, _ in self.claims])
        return [f"{said}, but {read} gives {reply!r}"
                for (said, read, expected), reply in zip(self.claims, found, strict=True) if reply != expected]


class Expiring:
    """As a context manager, plays rounds on each tag, at one node after the other. A leader of 0.4.0 may give untrue
    replies, so they fail only the rounds at whose start `is_judged` holds."""

    BACKLOG = 10000

    def __init__(self, nodes: list[Node], is_judged: Callable[[], bool]) -> None:
        self.nodes, self.is_judged = nodes, is_judged
        self.numbers = itertools.count()
        self.stopping = threading.Event()
        self.counts = {tag: collections.Counter[str]() for tag in TAGS}
        self.failures: list[Exception] = []
        self.threads = [threading.Thread(target=self.play, args=(tag,), daemon=True) for tag in TAGS]

    def __enter__(self) -> "Expiring":
        for thread in self.threads:
            thread.start()
        return self

    def __exit__(self, *unused: object) -> None:
        self.stop()

    def stop(self) -> None:
        self.stopping.set()
        for thread in self.threads:
            thread.join()

    def play(self, tag: str) -> None:
        nodes = itertools.cycle(self.nodes)
        while not self.stopping.wait(0.02):
            try:
                is_judged = self.is_judged()
                with next(nodes).client() as client:
                    one = Round(client, next(self.numbers), tag, self.BACKLOG)
                    one.play()
                    untrue = one.untrue_replies()
                expect(not (is_judged and untrue), "untrue replies: %s", untrue)
                self.counts[tag].update(requests=one.requests, rounds=1, judged=int(is_judged), untrue=len(untrue))
            except (Interrupted, OSError, EOFError):
                continue
            except Exception as error:
                self.failures.append(error)
                return

    def check(self) -> None:
        expect(not self.failures, "the expiring load: %r", self.failures)

    def wait_rounds(self, kind: str = "rounds", count: int = 1) -> None:
        """Until so many more have ended on each tag."""
        goals = {tag: self.counts[tag][kind] + count for tag in TAGS}
        wait_for(lambda: all(self.counts[tag][kind] >= goals[tag] for tag in TAGS), what="expiring rounds", check=self.check)

    def verify(self) -> str:
        self.stop()
        self.check()
        total = sum(self.counts.values(), collections.Counter[str]())
        return (f"{total['requests']} requests on expiring data in {total['rounds']} rounds, {total['judged']} judged, "
                f"{total['untrue']} untrue replies in the others")
