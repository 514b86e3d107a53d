"""`lockstep ledger replay` of ledgers that pay each other, and of ids that must not pay."""

import collections
import contextlib
import json
import os
import random
import shutil
import time
import uuid

from cluster import RespError, wait_for
from harness import cluster_test, expect, expect_equal, test
from shards import ShardedCluster, insist
from test_autobackup import Service, points_of
from test_ledger_audit import backdate
from test_ledger_tools import Books, as_map, read_lines, uuid7, write_lines
from test_shard_backup import restored

PEOPLE = ("ann", "bob")
SEEDS = [int(seed) for seed in os.environ.get("LOCKSTEP_REPLAY_SEEDS", "1 2 3").split()]


def old_id(seconds):
    return str(uuid.UUID(int=uuid.UUID(uuid7()).int - (seconds * 1000 << 80)))


def attempt(books, *command):
    """The reply, or the code of the error."""
    try:
        return books.pipeline([command])[0]
    except RespError as error:
        return error.code


class Ledgers:
    """Each has an archive, and a bank that may owe."""

    def __init__(self, cluster, keys, archives=None):
        self.archives = archives or Books(cluster).dir
        self.all = [Books(cluster, key, place=self.archives / key) for key in keys]
        self.first, self.keys = self.all[0], keys

    def open(self, *config):
        for books in self.all:
            books.open("KEEP", 3600, *config)
        return self

    def send(self, source, destination, amount, payer="bank", payee="ann"):
        command = ("LEDGER.SEND", source.key, destination.key, uuid7(), payer, payee, amount)
        self.first.pipeline([command])
        return command

    def archive(self, *which):
        for books in which or self.all:
            books.archive()

    def save(self):
        self.archive()
        for books in self.all:
            books.run("export", self.archives / (books.key + ".old"))

    def restore(self):
        for books in self.all:
            books.call("DROP", "FORCE")
            books.run("import", self.archives / (books.key + ".old"))

    def run(self, action, *words, **expected):
        return self.first.lockstep("ledger", action, *self.keys, *words, **expected)

    def replay(self, *words, **expected):
        return json.loads(self.run("replay", self.archives / "{key}", "--json", *words, **expected))

    def audit(self, **expected):
        return self.run("audit", "--archive", self.archives / "{key}", **expected)

    def balances(self, account="ann"):
        return [books.call("BALANCE", account)[0][0] for books in self.all]

    def continue_archives(self):
        """As the replay advises."""
        for books in self.all:
            acknowledged = as_map(books.info()["consumers"][0])["n"]
            for path in books.files():
                if int(json.loads(path.read_bytes().splitlines()[1])["n"]) > acknowledged:
                    path.unlink()
            books.archive("--adopt")


def left_out(report):
    return [(row["ledger"], row["id"]) for row in report["entries"] if row["id"]]


def tear(cluster):
    """East's archive lacks its payment to west. West has passed some of it on to north, where a hold then timed out."""
    ledgers = Ledgers(cluster, ["east", "west", "no:rth"]).open("TIMEDIDS")
    east, west, north = ledgers.all
    ledgers.save()
    whole, hold, local = ledgers.send(east, west, 1), uuid7(), uuid7()
    ledgers.send(west, north, 2)
    ledgers.archive(east)
    north.call("TRANSFER", hold, "bank", "bob", 5, "PENDING", 3600)
    torn = ledgers.send(east, west, 700)
    passed = ledgers.send(west, north, 300, payer="ann")
    north.call("TRANSFER", local, "bank", "ann", 10)
    north.pipeline([("LEDGER.REPLAY", 1, 0, 0, "TIMEOUT", north.key, hold)])
    ledgers.archive(west, north)
    ledgers.restore()
    return ledgers, {"whole": whole, "torn": torn, "passed": passed, "hold": hold, "local": local}


@cluster_test(1)
def ledgers_stop_before_a_payment_that_one_archive_lacks(cluster):
    ledgers, made = tear(cluster)
    lost = [("west", made["torn"][3]), ("west", made["passed"][3]), ("no:rth", made["passed"][3]), ("no:rth", made["local"])]
    for _ in range(2):
        report = ledgers.replay(code=3, says="move 000000/000000002.jsonl")
        expect_equal((left_out(report), report["mode"], report["torn"]), (lost, "exact", "0"), "the report")
        expect_equal(ledgers.balances(), [0, 1, 2], "the balances")
    expect_equal(attempt(ledgers.first, "LEDGER.POST", "no:rth", made["hold"]), "NOTPENDING", "a late capture")
    ledgers.continue_archives()
    ledgers.first.pipeline([made[name] for name in ("whole", "torn", "passed")])
    expect_equal(ledgers.balances(), [0, 401, 302], "the balances after the retries")
    ledgers.audit()


@cluster_test(1)
def ledgers_append_what_does_not_depend_on_a_torn_payment(cluster):
    for stops_first in (False, True):
        ledgers, made = tear(cluster)
        if stops_first:
            ledgers.run("replay", ledgers.archives / "{key}", "--csv", code=3, says="the archive of east lacks")
        for _ in range(2):
            report = ledgers.replay("--append", code=3)
            expect_equal([(row["ledger"], row["id"], row["error"].split()[0]) for row in report["entries"]],
                         [("west", made["torn"][3], "the"), ("west", made["passed"][3], "NOFUNDS"),
                          ("no:rth", made["passed"][3], "NOFUNDS")], "what is left out")
            expect_equal(ledgers.balances(), [0, 1, 12], "the balances")
        ledgers.continue_archives()
        ledgers.audit()
        for books in ledgers.all:
            books.call("DROP", "FORCE")
            shutil.rmtree(books.place)
            (ledgers.archives / (books.key + ".old")).unlink()


@cluster_test(1)
def ledgers_that_were_used_since_get_both_halves_or_neither(cluster):
    ledgers = Ledgers(cluster, ["east", "west"]).open()
    east, west = ledgers.all
    east.pay()
    ledgers.save()
    unfunded, frozen, retried = (ledgers.send(east, west, 10, payer="ann"), ledgers.send(east, west, 20, payee="bob"),
                                 ledgers.send(west, east, 40))
    ledgers.send(east, west, 80)
    ledgers.archive()
    ledgers.restore()
    east.call("TRANSFER", "spent", "ann", "bob", 10)
    west.call("STATE", "bob", "FROZEN")
    east.pipeline([retried])
    east.call("STATE", "ann", "NODEBIT")
    report = ledgers.replay(code=3)
    expect_equal(left_out(report), [(key, send[3]) for key in ledgers.keys for send in (unfunded, frozen)], "left out")
    expect_equal((ledgers.balances(), report["torn"]), ([40, 80], "0"), "the balances")
    ledgers.run("audit")


@cluster_test(1)
def a_replay_of_one_ledger_names_the_halves_that_it_leaves(cluster):
    """The two torn payments cancel in the sums."""
    ledgers = Ledgers(cluster, ["east", "west"]).open()
    east, west = ledgers.all
    ledgers.save()
    east.pipeline([("LEDGER.OPEN", "east", "clearing:visa", "NOFLOOR"),
                   ("LEDGER.TRANSFER", "east", "card", "clearing:visa", "bob", 3)])
    sends = [ledgers.send(east, west, 700), ledgers.send(west, east, 700)]
    ledgers.archive()
    ledgers.restore()
    expect_equal(east.json("replay", east.place, code=3, says=sends[0][3])["torn"], "2", "the halves")
    report = json.loads(ledgers.run("audit", "--json", code=3))["clearing"]
    expect_equal(sorted(message.split('"')[1] for message in report["messages"]), sorted(send[3] for send in sends),
                 "what the audit names")
    saved = west.files()[1].read_bytes()
    west.files()[1].unlink()
    expect_equal(ledgers.replay(code=3, says=sends[1][3])["torn"], "2", "the halves of the earlier run")
    west.files()[0].with_name("000000002.jsonl").write_bytes(saved)
    west.run("replay", west.place)
    ledgers.replay()
    ledgers.audit()


@cluster_test(1)
def a_replay_names_a_payment_to_a_ledger_that_is_lost(cluster):
    ledgers = Ledgers(cluster, ["east", "west"]).open()
    east, west = ledgers.all
    east.call("OPEN", "clearing:west", "FLOOR", -100)
    ledgers.save()
    send = ledgers.send(east, west, 700)
    ledgers.archive(east)
    ledgers.restore()
    west.call("DROP")
    cluster.leader().call("ACL", "SETUSER", "tenant", "on", ">secret", "~east", "+@all")
    tenant = Books(cluster, "east", env=dict(os.environ, LOCKSTEP_USER="tenant", LOCKSTEP_PASSWORD="secret"))
    tenant.run("replay", east.place, code=4, says="NOPERM")
    east.run("replay", east.place, code=3, says=send[3])
    (west.place / "archive.json").write_text("{")
    east.run("replay", east.place, code=4, says="is damaged")
    west.open("KEEP", 3600).call("OPEN", "clearing:east", "NOFLOOR")
    east.run("replay", east.place, code=3, says="add up to 700")
    west.pipeline([("LEDGER.REPLAY", 1, 0, 0, "TRANSFER", "west", send[3], "clearing:east", "ann", 700)])
    east.run("replay", east.place)
    ledgers.run("audit")


@cluster_test(1)
def ledgers_append_a_capture_and_take_no_other_transfer_for_a_half(cluster):
    ledgers = Ledgers(cluster, ["east", "west"]).open()
    east, west = ledgers.all
    east.call("TRANSFER", "hold", "bank", "bob", 50, "PENDING", 3600)
    ledgers.save()
    send = ledgers.send(east, west, 700)
    east.call("POST", "hold")
    ledgers.archive(east)
    ledgers.restore()
    east.pipeline([("LEDGER.REPLAY", 1, 0, 0, "TIMEOUT", "east", "hold")])
    west.call("OPEN", "clearing:east2", "NOFLOOR")
    west.call("TRANSFER", send[3], "clearing:east2", "ann", 700)
    expect_equal(left_out(ledgers.replay("--append", code=3)), [("east", send[3])], "what is left out")
    expect_equal(ledgers.balances("bob"), [50, 0], "the captured amount")


@cluster_test(1)
def a_half_finds_its_mate_with_other_legs_and_from_long_before(cluster):
    """East has forgotten its half by the time that west's is made by hand."""
    ledgers, payment, then_ms = Ledgers(cluster, ["east", "west"]), old_id(7200), time.time_ns() // 10 ** 6 - 7200000
    east, west = ledgers.all
    for books, other in ((east, west), (west, east)):
        books.call("CONFIG", "KEEP", 0, "TIMEDIDS")
        backdate(books, then_ms, *(("OPEN", name, "NOFLOOR") for name in ("bank", "ann", "bob", "clearing:" + other.key)))
    backdate(east, then_ms, ("TRANSFER", payment, "bank", "clearing:west", 700))
    for _ in range(2):
        ledgers.archive()
        east.wait_trimmed()
        east.pay()
    east.call("CONFIG", "DEDUP", 600)
    expect_equal(attempt(east, "LEDGER.GET", "east", payment), "IDEXPIRED", "what east remembers")
    ledgers.save()
    backdate(west, time.time_ns() // 10 ** 6, ("TRANSFER", payment, "clearing:east", "ann", 700))
    with_fee = uuid7()
    east.call("TRANSFER", with_fee, "bank", "clearing:west", 100)
    west.call("TRANSFER", with_fee, "clearing:east", "ann", 90, "AND", "clearing:east", "bob", 10)
    ledgers.archive(west)
    west.call("DROP", "FORCE")
    west.run("import", ledgers.archives / "west.old")
    ledgers.replay()
    expect_equal(ledgers.balances(), [20, 790], "the balances")
    west.run("replay", west.place)


@cluster_test(1)
def an_audit_of_a_part_calls_no_half_torn_that_may_be_older(cluster):
    ledgers = Ledgers(cluster, ["east", "west"]).open()
    east, west = ledgers.all
    east.call("OPEN", "clearing:west", "NOFLOOR")
    west.call("OPEN", "clearing:east", "NOFLOOR")
    ids, later_ms = ["plain", old_id(600)], time.time_ns() // 10 ** 6 + 600000
    east.pipeline([("LEDGER.TRANSFER", "east", name, "bank", "clearing:west", 7) for name in ids])
    west.pipeline([("LEDGER.REPLAY", later_ms, 0, 0, "TRANSFER", "west", name, "clearing:east", "ann", 7) for name in ids])
    east.call("CONFIG", "KEEP", 0, "NOARCHIVE")
    east.wait_trimmed()
    report = json.loads(ledgers.run("audit", "--json", code=4))["clearing"]
    expect_equal((report["faults"], {text.split('"')[1] for text in report["unmatched"]}), (0, set(ids)), "the report")


@cluster_test(1)
def refused_and_expired_ids_stay_so_after_a_replay(cluster):
    ledgers = Ledgers(cluster, ["timed", "plain"]).open()
    timed, plain = ledgers.all
    ledgers.save()
    timed.call("CONFIG", "TIMEDIDS")
    timed.pay()
    ledgers.archive()
    timed.call("REFUSE", time.time_ns() // 10 ** 6 - 3600000)
    queued, unarchived, expired = old_id(60), old_id(0), old_id(7200)
    refused = [("LEDGER.TRANSFER", books.key, uuid7(), "bob", "ann", 5) for books in ledgers.all for _ in range(300)]
    with cluster.leader().client() as client:
        errors = [str(reply) for reply in client.pipeline(refused)]
        ledgers.archive()
        files = sorted(ledgers.archives.glob("*/refusals/*/*"))
        ledgers.restore()
        saved = files[-1].read_bytes()
        files[-1].write_bytes(saved.replace(b"refusal", b"Refusal"))
        ledgers.replay(code=3, says="could pay again")
        files[-1].write_bytes(saved)
        ledgers.replay()
        timed.pay()
        timed.archive()
        files[-1].unlink()
        ledgers.replay(code=3, says="is missing")
        files[-1].write_bytes(saved)
        for books in ledgers.all:
            books.pay(to="bob")
        expect_equal([str(reply) for reply in client.pipeline(refused)], errors, "the retries")
    expect_equal(attempt(timed, "LEDGER.TRANSFER", "timed", expired, "bank", "ann", 1), "IDEXPIRED", "an expired id")
    timed.call("TRANSFER", queued, "bank", "ann", 1)
    ledgers.replay("--expire-ids", says="nothing without TIMEDIDS")
    expect_equal(attempt(timed, "LEDGER.TRANSFER", "timed", unarchived, "bank", "ann", 1), "IDEXPIRED", "an unknown id")
    expect_equal(ledgers.balances(), [21, 0], "the balances")


@cluster_test(1)
def the_archiver_stores_refusals_without_an_entry(cluster):
    books = Books(cluster).open("KEEP", 0)
    with books.archiver():
        books.wait_trimmed()
        attempt(books, "LEDGER.TRANSFER", books.key, "declined", "ann", "bob", 1)
        wait_for(lambda: any(b'"declined"' in path.read_bytes() for path in books.place.glob("refusals/*/*.jsonl")))
    cluster.leader().call("ACL", "SETUSER", "old", "on", ">secret", "~*", "+@all", "-ledger.refusals")
    books.pay()
    Books(cluster, env=dict(os.environ, LOCKSTEP_USER="old", LOCKSTEP_PASSWORD="secret")).archive(says="+ledger.refusals")
    books.expect_archived()


@cluster_test(1)
def ledger_find_sees_a_payment_that_was_replayed_below_the_watermark(cluster):
    books, late = Books(cluster).open("KEEP", 0, "TIMEDIDS"), old_id(600)
    books.call("REFUSE", time.time_ns() // 10 ** 6 - 60000)
    for _ in range(2):
        books.archive()
        books.pay()
    books.run("find", late, "--archive", books.place, code=3)
    books.pipeline([("LEDGER.REPLAY", 1, 0, 0, "TRANSFER", books.key, late, "bank", "bob", 7)])
    books.run("find", late, "--archive", books.place)
    books.archive()
    cluster.leader().call("ACL", "SETUSER", "reader", "on", ">secret", "~*", "+@all", "-ledger.get")
    reader = Books(cluster, env=dict(os.environ, LOCKSTEP_USER="reader", LOCKSTEP_PASSWORD="secret"))
    reader.run("find", late, "--archive", books.place)


@cluster_test(1)
def ledger_find_sees_a_payment_that_was_made_after_the_watermark_fell(cluster):
    """As after a replay of release 0.5.0."""
    books, late = Books(cluster).open("KEEP", 0, "TIMEDIDS"), old_id(600)
    books.call("REFUSE", time.time_ns() // 10 ** 6 - 60000)
    books.archive()
    books.run("export", books.dir / "old")
    books.call("DROP", "FORCE")
    write_lines(books.dir / "old", [{name: value for name, value in record.items() if name != "refusals-watermark"}
                                    for record in read_lines(books.dir / "old")])
    books.run("import", books.dir / "old")
    books.pay()
    books.call("TRANSFER", late, "bank", "bob", 7)
    books.archive()
    cluster.leader().call("ACL", "SETUSER", "reader", "on", ">secret", "~*", "+@all", "-ledger.get")
    reader = Books(cluster, env=dict(os.environ, LOCKSTEP_USER="reader", LOCKSTEP_PASSWORD="secret"))
    reader.run("find", late, "--archive", books.place)


class Trade:
    """Random payments, holds and retries. Remembers each command with its first reply."""

    def __init__(self, ledgers, rng):
        self.ledgers, self.rng, self.holds = ledgers, rng, []
        self.replies = {}  # in the order of the commands
        self.archived = collections.defaultdict(int)  # key: the commands before its archiver's last whole run

    def command(self):
        rng, (one, other) = self.rng, self.rng.sample(self.ledgers.keys, 2)
        payer, payee = rng.choice(["bank", *PEOPLE]), rng.choice(PEOPLE)
        new, amount = old_id(rng.choice([0, 0, 300])), rng.randrange(1, 200)
        local = ("LEDGER.TRANSFER", one, new, "bank" if payer == payee else payer, payee, amount)
        choices = [local, (*local, "PENDING", 3600)] + 3 * [("LEDGER.SEND", one, other, new, payer, payee, amount)]
        choices += [(rng.choice(["LEDGER.POST", "LEDGER.VOID"]), *rng.choice(self.holds[-5:]))] if self.holds else []
        choices += [rng.choice(list(self.replies))] if self.replies else []
        command = rng.choice(choices)
        self.holds += [command[1:3]] if "PENDING" in command else []
        return command

    def run(self, count):
        for command in (self.command() for _ in range(count)):
            self.replies.setdefault(command, attempt(self.ledgers.first, *command))


def journal_ids(books):
    """How often each id has moved money."""
    entries = [as_map(fields) for _, fields in books.pipeline([("XRANGE", books.key, "-", "+")])[0]]
    return collections.Counter(entry["id"].decode() for entry in entries if entry["kind"] in (b"transfer", b"post"))


def lose_cluster(cluster, rng):
    """Trades while the archivers are killed one after the other. Gives the trade, and the service's repository."""
    keys = [cluster.key_in(cluster.shards[i], name) for i, name in ((0, "a"), (1, "b"), (1, "c"))]
    ledgers = Ledgers(cluster, keys).open("TIMEDIDS")
    trade = Trade(ledgers, rng)
    ledgers.archive()
    service = Service(cluster)
    try:
        service.wait_point()
        last_runs, last_point = {books.key: rng.randrange(12) for books in ledgers.all}, rng.randrange(12)
        for turn in range(12):
            running = [books for books in ledgers.all if turn <= last_runs[books.key]]
            with rng.choice(running).archiver() if running else contextlib.nullcontext():
                trade.run(rng.randrange(30))
            for books in rng.sample(running, len(running)):
                trade.run(rng.randrange(10))
                books.archive()
                trade.archived[books.key] = len(trade.replies)
            if turn == last_point:
                until_ms = service.wait_point()
    finally:
        service.stop()
    return trade, service.repository, rng.choice([ms for ms in points_of(service.repository) if ms <= until_ms])


def check_replay(trade, ledgers, rng):
    """Gives the number of changes that were left out."""
    words = rng.choice([[], ["--append"]])
    code = ledgers.first.code("replay", *ledgers.keys[1:], ledgers.archives / "{key}", *words)
    report = ledgers.replay(*words, code=code)
    expect(code == (3 if report["entries"] else 0) and report["torn"] == "0", "exit code %d for %r", code, report)
    named = {row["id"] for row in report["entries"]}
    paid = {books.key: journal_ids(books) for books in ledgers.all}
    for position, (command, reply) in enumerate(trade.replies.items()):
        keys = command[1:3] if command[0] == "LEDGER.SEND" else command[1:2]
        moved = [paid[key][command[len(keys) + 1]] for key in keys]
        expect(len(set(moved)) == 1, "%r is torn", command)
        is_archived = all(position < trade.archived[key] for key in keys)
        if is_archived and isinstance(reply, bytes) and command[0] != "LEDGER.VOID" and "PENDING" not in command:
            expect(moved[0] == 1 or command[len(keys) + 1] in named, "%r is lost silently", command)
    ledgers.continue_archives()
    for books in ledgers.all:  # now each refused payment would find its money
        for name in PEOPLE:
            books.call("TRANSFER", uuid7(), "bank", name, 10 ** 6)
    for position, (command, reply) in enumerate(trade.replies.items()):
        again = attempt(ledgers.first, *command)
        if reply == "NOFUNDS" and position < trade.archived[command[1]]:
            expect_equal(again, reply, f"the retry of {command}")
        elif command[0] in ("LEDGER.SEND", "LEDGER.TRANSFER") and isinstance(reply, bytes):
            expect(isinstance(again, bytes), "the retry of %r gets %r", command, again)
    for books in ledgers.all:
        expect_equal(set(journal_ids(books).values()), {1}, "payments of an id")
    expect_equal(sum(sum(ledgers.balances(name)) for name in ("bank", *PEOPLE)), 0, "all money")
    ledgers.audit()
    return len(report["entries"])


@test
def three_ledgers_on_two_shards_come_back_together():
    n_left_out = n_refused = 0
    for seed in SEEDS:
        print("seed", seed)
        rng = random.Random(seed)
        with ShardedCluster([1, 1]) as cluster:
            trade, repository, point_ms = lose_cluster(cluster, rng)
            n_refused += list(trade.replies.values()).count("NOFUNDS")
            with restored(repository, [1, 1], options=["--to-time", point_ms]) as shards:
                ledgers = Ledgers(shards[0], trade.ledgers.keys, trade.ledgers.archives)
                for books in ledgers.all:
                    insist(books.info)
                n_left_out += check_replay(trade, ledgers, rng)
    expect(n_left_out > 0 and n_refused > 0, "%d changes were left out, and %d refused", n_left_out, n_refused)
