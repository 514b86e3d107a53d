"""The guide's way back from a restore: afterwards the ledgers' whole business is as a model has it."""

import collections
import csv
import random

from cluster import CALM, Cluster, lockstepd_path, wait_for
from harness import cluster_test, expect, expect_equal, test
from shards import SLOTS, ShardedCluster, insist, key_slot
from test_inherited import OLDER
from test_ledger_replay_together import PEOPLE, SEEDS, Ledgers, attempt
from test_ledger_tools import ODD, Books, as_map, read_lines, uuid7, write_lines
from test_shard_backup import restored

MONTH_S = 30 * 86400
SHIP = ('if redis.call("LEDGER.ACK", KEYS[1], "shipping", ARGV[1], ARGV[2]) == 1 then '
        'redis.call("RPUSH", KEYS[2], ARGV[3]) end')


class Model:
    """One ledger. Each method makes a change, and gives its command and the error that it must get."""

    def __init__(self, key, rng):
        self.key, self.rng = key, rng
        self.balance, self.metadata = collections.Counter(), {}
        self.holds, self.paid, self.refunded = {}, {}, collections.Counter()

    def reserved(self, side, name):
        return sum(leg[2] for leg in self.holds.values() if leg[side] == name)

    def lacks(self, payer, amount):
        return "NOFUNDS" if payer != "bank" and self.balance[payer] - self.reserved(0, payer) < amount else None

    def move(self, name, payer, payee, amount):
        self.balance.update({payer: -amount, payee: amount})
        self.paid[name] = payer, payee, amount

    def new_leg(self):
        return uuid7(), (*self.rng.sample(["bank", *PEOPLE], 2), self.rng.randrange(1, 200))

    def transfer(self):
        name, leg = self.new_leg()
        if not (error := self.lacks(leg[0], leg[2])):
            self.move(name, *leg)
        return ("TRANSFER", name, *leg, "DATA", ODD), error

    def hold(self):
        name, leg = self.new_leg()
        if not (error := self.lacks(leg[0], leg[2])):
            self.holds[name] = leg
        return ("TRANSFER", name, *leg, "PENDING", self.rng.randrange(3600, MONTH_S)), error

    def end_hold(self):
        if not self.holds:
            return self.hold()
        name = self.rng.choice(list(self.holds))
        payer, payee, amount = self.holds.pop(name)
        if self.rng.random() < 0.3:
            return ("VOID", name), None
        self.move(name, payer, payee, amount := self.rng.randint(1, amount))
        return ("POST", name, amount), None

    def refund(self):
        if not self.paid:
            return self.transfer()
        name, payment = uuid7(), self.rng.choice(list(self.paid)[-6:])
        payee, payer, most = self.paid[payment]
        amount = self.rng.randint(1, most)
        if not (error := "OVERPAYMENT" if self.refunded[payment] + amount > most else self.lacks(payer, amount)):
            self.refunded[payment] += amount
            self.move(name, payer, payee, amount)
        return ("TRANSFER", name, payer, payee, amount, "REVERSES", payment), error

    def describe(self):
        name = self.rng.choice(PEOPLE)
        self.metadata[name] = self.rng.choice([b"", b"gold", ODD])
        return ("OPEN", name, "META", self.metadata[name]), None

    def trade(self, books, count):
        """Gives the commands that must be answered alike later, with their replies."""
        replies = {}
        for _ in range(count):
            (verb, *words), error = self.rng.choice([self.transfer, self.hold, self.end_hold, self.refund, self.describe])()
            command = ("LEDGER." + verb, self.key, *words)
            reply = attempt(books, *command)
            expect(reply == error if error else not isinstance(reply, str), "%r gets %r, not %r", command, reply, error)
            replies |= {command: reply} if verb != "OPEN" else {}
        return replies

    def expect_in(self, books):
        for name in PEOPLE:
            account = as_map(books.call("ACCOUNT", name))
            expect_equal((account["balance"], account["reserved"], books.call("INCOMING", name), account["metadata"] or b""),
                         (self.balance[name], self.reserved(0, name), self.reserved(1, name), self.metadata.get(name, b"")),
                         name)
        for name in self.paid:
            expect_equal(as_map(books.call("GET", name)).get("reversed", [0]), [self.refunded[name]], "what is refunded")


def add_consumer(books, name):
    books.pipeline([("LEDGER.CONSUMER", "CREATE", books.key, name)])


def wait_timeout(books, hold):
    wait_for(lambda: as_map(books.call("GET", hold))["state"] == b"timeout", what="the hold to time out")


def ship(books):
    """The guide's worker. Gives all that it has ever shipped."""
    position, = [as_map(one)["entry"] for one in books.info()["consumers"] if as_map(one)["name"] == b"shipping"]
    parcels, commands = "{%s}:parcels" % books.key, []
    for entry_id, fields in books.pipeline([("XRANGE", books.key, b"(" + (position or b"0-0"), "+")])[0]:
        entry = as_map(fields)
        pays = entry["kind"] in (b"transfer", b"post") and entry["to"] != b"filler"
        commands += [("EVAL", SHIP, 2, books.key, parcels, entry["n"], entry_id, entry["id"])] if pays else []
    return [name.decode() for name in books.pipeline([*commands, ("LRANGE", parcels, 0, -1)])[-1]]


def whole(books):
    """All records but the consumers' positions."""
    cursor, records = 0, []
    while cursor != b"0":
        cursor, page = books.call("EXPORT", cursor, "COUNT", 100000)
        records += [record for record in map(as_map, page) if record["type"] != b"consumer"]
    return records, sorted(as_map(one)["name"] for one in books.info()["consumers"])


def expect_alike(new, old):
    (records, consumers), (wanted, wanted_consumers) = whole(new), whole(old)
    for record, other in zip(records, wanted, strict=True):
        expect_equal(record, other, "a record")
    expect_equal(consumers, wanted_consumers, "the consumers")


def open_apart(cluster):
    """Two ledgers that don't fit into one shard, but would share one if the slots were divided anew."""
    keys = [key for key in (f"books{n}" for n in range(50)) if key_slot(key) < SLOTS // 2][:2]
    cluster.move(str(key_slot(keys[1])), cluster.shards[1])
    ledgers = Ledgers(cluster, keys).open("TIMEDIDS")
    for books in ledgers.all:
        add_consumer(books, "shipping")
        books.call("OPEN", "filler")
        for _ in range(6):
            books.pipeline([("LEDGER.TRANSFER", books.key, uuid7(), "bank", "filler", 1, "DATA", "x" * 4000)
                            for _ in range(100)])
    ledgers.archive()
    return ledgers


def drill(cluster, rng):
    old, replies, backup_turn, brief = open_apart(cluster), {}, rng.randrange(5), uuid7()
    models = [Model(key, rng) for key in old.keys]
    for turn in range(6):
        for model, books in zip(models, old.all, strict=True):
            replies |= model.trade(books, rng.randrange(10, 50))
            rng.choice([ship, Books.archive, Books.info])(books)
        if turn == backup_turn:
            old.first.call("TRANSFER", brief, "bank", "filler", 1, "PENDING", 1)
            old.first.lockstep("backup", old.archives / "backup")
    old.first.call("CONFIG", "KEEP", 7200, "DEDUP", 9000)
    add_consumer(old.first, "later")
    wait_timeout(old.first, brief)
    old.archive()
    with restored(old.archives / "backup", [1, 1], options=["--suspend-ledgers"], names=["first", "s1"]) as shards:
        new = Ledgers(shards[0], old.keys, old.archives)
        for books in new.all:
            insist(books.info)
        early = {attempt(new.first, *command) for command in rng.sample(list(replies), 30)}
        expect_equal(early, {"NOLEDGER"}, "what early clients get")
        report = new.replay()
        expect(report["mode"] == "exact" and int(report["replayed"]) > 0 and "changed" not in report, "%r", report)
        for model, books, original in zip(models, new.all, old.all, strict=True):
            books.archive("--adopt")
            expect_alike(books, original)
            model.expect_in(books)
        expect_equal({command: attempt(new.first, *command) for command in replies}, replies, "the retries")
        for model, books in zip(models, new.all, strict=True):
            model.trade(books, 30)
            model.expect_in(books)
            expect_equal(ship(books), list(model.paid), "the parcels")
        new.audit()
    return collections.Counter(replies.values())


@test
def a_ledgers_business_is_whole_after_a_restore():
    replies = collections.Counter()
    for seed in SEEDS:
        print("seed", seed)
        with ShardedCluster([1, 1], flags=[*CALM, "--maxmemory", "4mb"]) as cluster:
            replies += drill(cluster, random.Random(seed))
    expect(replies["OVERPAYMENT"] > 0 and replies["NOFUNDS"] > 0, "too few changes were refused")


@cluster_test(1)
def a_ledger_is_rebuilt_from_its_archive_alone(cluster):
    books, model = Books(cluster).open("KEEP", 3600, "DEDUP", 700, "TIMEDIDS"), Model("books", random.Random(1))
    add_consumer(books, ODD)
    books.call("LIMIT", "ann", 86400, "COUNT", 10 ** 6)
    model.trade(books, 200)
    books.archive()
    with ShardedCluster([1]) as other:
        rebuilt = Books(other.first, place=books.place)
        rebuilt.run("replay", books.place, says="rebuilt from the archive alone")
        expect_alike(rebuilt, books)
        model.expect_in(rebuilt)


@cluster_test(1)
def a_replay_names_the_ids_whose_outcome_it_changes(cluster):
    ledgers = Ledgers(cluster, ["books"]).open()
    books, order = ledgers.first, ("LEDGER.TRANSFER", "books", "order", "ann", "bob", 10)
    ledgers.save()
    books.pay()
    books.pipeline([order])
    ledgers.archive()
    ledgers.restore()
    expect_equal(attempt(books, *order), "NOFUNDS", "an early retry")
    expect_equal(books.json("replay", books.place, says='CHANGED: "order" had been refused')["changed"], "1", "the count")


@cluster_test(1)
def a_replay_names_the_consumer_that_is_in_its_way(cluster):
    ledgers = Ledgers(cluster, ["books"]).open("KEEP", 0)
    books = ledgers.first
    add_consumer(books, "shipping")
    ledgers.save()
    books.pipeline([("LEDGER.TRANSFER", "books", n, "bank", "ann", 1, "DATA", "x" * 4000) for n in range(1500)])
    ledgers.archive()
    ledgers.restore()
    cluster.leader().call("CONFIG", "SET", "maxmemory", "2mb")
    books.run("replay", books.place, code=1, says='The consumer "shipping"')
    cluster.leader().call("CONFIG", "SET", "maxmemory", "20mb")
    books.run("replay", books.place)
    expect_equal(ledgers.balances(), [1500], "the balance")


@cluster_test(1)
def a_suspended_ledger_trims_by_a_shorter_keep_during_its_replay(cluster):
    ledgers = Ledgers(cluster, ["books"]).open()
    books = ledgers.first
    ledgers.save()
    for step in range(15):
        books.pipeline([("LEDGER.TRANSFER", "books", f"{step}:{n}", "bank", "ann", 1, "DATA", "x" * 4000)
                        for n in range(100)])
        ledgers.archive()
    ledgers.restore()
    books.call("CONFIG", "KEEP", 0, "SUSPEND")
    cluster.leader().call("CONFIG", "SET", "maxmemory", "3mb")
    books.run("replay", books.place)
    expect_equal((ledgers.balances(), books.info()["keep"]), ([1500], 3600), "the balance and KEEP")


@cluster_test(1)
def a_replay_without_lost_entries_leaves_newer_settings(cluster):
    books = Books(cluster).open("KEEP", 60)
    books.archive()
    books.call("CONFIG", "KEEP", MONTH_S)
    books.lockstep("backup", books.dir / "backup")
    with restored(books.dir / "backup", [1]) as (shard,):
        books = Books(shard, place=books.place)
        books.run("replay", books.place, says="stay as they are")
        expect_equal(books.info()["keep"], MONTH_S, "KEEP")


@cluster_test(1)
def an_archive_without_terms_replays_with_the_default_deadline(cluster):
    ledgers = Ledgers(cluster, ["books"]).open()
    books = ledgers.first
    books.run("export", ledgers.archives / "books.old")
    books.call("TRANSFER", "hold", "bank", "ann", 5, "PENDING", MONTH_S)
    books.archive()
    write_lines(books.files()[0], [{name: value for name, value in record.items() if name not in ("seconds", "deadline")}
                                   for record in read_lines(books.files()[0])])
    for path in [*books.place.glob("settings-*"), *books.place.glob("*/*.index")]:
        path.unlink()
    ledgers.restore()
    books.run("replay", books.place, "--hold-seconds", 600, says="1 open holds have lost their deadlines")
    hold = as_map(books.call("GET", "hold"))
    expect(hold["deadline"] - int(hold["entry"].split(b"-")[0]) < 3600000, "%r", hold)
    expect_equal(books.call("TRANSFER", "hold", "bank", "ann", 5, "PENDING", MONTH_S), hold["entry"], "a retry")


@cluster_test(1)
def statements_and_exports_show_refunds_and_units(cluster):
    books = Books(cluster)
    books.call("OPEN", "bank", "UNIT", "EUR", "NOFLOOR")
    books.call("OPEN", "ann", "UNIT", "EUR")
    books.call("TRANSFER", "order", "bank", "ann", 9)
    expect("reverses" not in books.run("statement", "ann", "--csv"), "a statement without refunds has a new column")
    books.call("TRANSFER", "refund", "ann", "bank", 4, "REVERSES", "order")
    expect_equal(next(csv.DictReader(books.run("find", "refund", "--csv").splitlines()))["reverses"], "order", "the link")
    expect_equal([row.get("reverses") for row in books.json("statement", "ann")["entries"]], [None, "order"], "the links")
    books.run("export", books.dir / "export", "--units")
    expect_equal([record["unit"] for record in read_lines(books.dir / "export") if record["type"] == "entry"],
                 ["EUR", "EUR"], "the units")
    copy = Books(cluster, db=1)
    copy.run("import", books.dir / "export")
    expect_equal(attempt(copy, "LEDGER.TRANSFER", "books", "more", "ann", "bank", 6, "REVERSES", "order"), "OVERPAYMENT",
                 "a refund in the copy")


@cluster_test(1)
def a_hold_that_has_expired_since_the_archive_is_not_captured(cluster):
    ledgers = Ledgers(cluster, ["books"]).open()
    books = ledgers.first
    ledgers.save()
    books.call("TRANSFER", "hold", "bank", "ann", 5, "PENDING", 2)
    ledgers.archive()
    wait_timeout(books, "hold")
    ledgers.restore()
    ledgers.replay()
    expect_equal(attempt(books, "LEDGER.POST", "books", "hold"), "NOTPENDING", "a late capture")


@test
def the_tools_work_before_the_feature_level_is_raised():
    cluster = Cluster(3)
    cluster.binary = OLDER
    with cluster:
        ledgers = Ledgers(cluster, ["books"]).open()
        cluster.binary = lockstepd_path()
        for node in cluster.nodes:
            node.stop()
            node.start()
            cluster.wait_leader(everywhere=True)
        ledgers.save()
        for node in cluster.nodes * 2:
            cluster.nodes.append(cluster.nodes.pop(cluster.nodes.index(node)))  # the tools ask the first one
            ledgers.first.pay()
            ledgers.archive()
            ledgers.restore()
            ledgers.replay()
        ledgers.first.audit()


@cluster_test(1)
def a_refund_between_ledgers_is_not_torn_by_trimming(cluster):
    """Each command trims a step, and a LEDGER.SEND consists of several."""
    for payment in range(0, 300, 25):
        ledgers = Ledgers(cluster, [f"east{payment}", f"west{payment}"]).open("KEEP", 0)
        (east, west), books = ledgers.keys, ledgers.first
        books.pipeline([("LEDGER.SEND", east, west, n, "bank", "ann", 1) for n in range(400)])
        with cluster.leader().client() as client:
            refund = ("LEDGER.SEND", west, east, "refund", "ann", "bank", 1, "REVERSES", payment)
            replies = client.pipeline([("MULTI",), ("LEDGER.CONFIG", east, "NOARCHIVE"), refund, ("EXEC",)])[-1]
        expect_equal((replies[1].code, ledgers.balances()), ("TRIMMED", [0, 400]), f"the refund of {payment}")


@cluster_test(1)
def a_payment_between_ledgers_is_whole_right_after_a_resumption(cluster):
    """It needs the funds of holds that have become overdue meanwhile."""
    ledgers = Ledgers(cluster, ["east", "west"]).open()
    east = ledgers.first
    east.pay(10)
    holds = [("LEDGER.TRANSFER", "east", n, "ann", "bob", 1, "PENDING", 1) for n in range(100)]
    east.pipeline([("MULTI",), *holds, ("LEDGER.CONFIG", "east", "SUSPEND"), ("EXEC",)])
    ledgers.all[1].call("TRANSFER", "clock", "bank", "bob", 1, "PENDING", 1)
    wait_timeout(ledgers.all[1], "clock")
    east.pipeline([("MULTI",), ("LEDGER.CONFIG", "east", "RESUME"), ("LEDGER.SEND", "east", "west", "s", "ann", "ann", 100),
                   ("EXEC",)])
    expect_equal(ledgers.balances(), [0, 100], "the balances")


@cluster_test(1)
def a_payment_between_ledgers_is_whole_when_its_refusal_lapses_meanwhile(cluster):
    """The refusal is behind more overdue holds than one change releases."""
    ledgers = Ledgers(cluster, ["east", "west", "other"]).open()
    east, _, other = ledgers.all
    ledgers.send(east, ledgers.all[1], 1)
    with cluster.nodes[0].client() as client:
        client.pipeline([("LEDGER.TRANSFER", "other", "s", "bank", "clearing:west", 5)])  # no such account
    page = as_map(other.call("REFUSALS", 0))
    refusal = page["refusals"][0]
    refusal[2] = int(page["time"]) + 1500
    holds = [("LEDGER.TRANSFER", "east", n, "bank", "bob", 1, "PENDING", 1) for n in range(20)]
    east.pipeline([("MULTI",), *holds, ("LEDGER.REFUSE", "east", 0, *refusal), ("LEDGER.CONFIG", "east", "SUSPEND"),
                   ("EXEC",)])
    other.call("TRANSFER", "clock", "bank", "bob", 1, "PENDING", 2)
    wait_timeout(other, "clock")
    east.pipeline([("MULTI",), ("LEDGER.CONFIG", "east", "RESUME"), ("LEDGER.SEND", "east", "west", "s", "bank", "ann", 5),
                   ("EXEC",)])
    expect_equal(ledgers.balances()[:2], [0, 6], "the balances")
