"""`lockstep ledger replay`: the way back from a restore."""

import random

from cluster import wait_for
from harness import cluster_test, expect, expect_equal
from test_backup import RestoredCluster
from test_ledger_audit import head_of
from test_ledger_tools import ODD, Books, as_map, read_lines, uuid7, write_lines


def trade(books, rng, holds):
    """Gives the payments that were made, with their replies."""
    commands, names = [], ["bank", "ann", "bob", ODD]
    for _ in range(150):
        legs = [word for _ in range(rng.choice([1, 1, 2, 16])) for word in ("AND", "bank", rng.choice(names[1:]), 9)][1:]
        new, old, name = uuid7(), rng.choice(holds[-9:]), rng.choice(names[1:])
        commands.append(rng.choice([
            ("TRANSFER", new, *legs, "DATA", ODD), ("TRANSFER", new.upper(), *rng.sample(names, 2), rng.randrange(1, 400)),
            ("TRANSFER", new, *legs, "PENDING", 3600), ("TRANSFER", new, *legs, "PENDING", 7200, "DATA", "x"),
            ("POST", old), ("POST", old, 4), ("POST", old, "AMOUNTS", 2, 0, 9), ("VOID", old),
            ("OPEN", new, "UNIT", " a b"), ("OPEN", name, "FLOOR", -rng.randrange(99)),
            ("STATE", name, rng.choice(["ACTIVE", "NODEBIT"])), ("LIMIT", name, 86400, "COUNT", rng.randrange(9))]))
        holds += [new] if "PENDING" in commands[-1] else []
    commands = [("LEDGER." + name, books.key, *words) for name, *words in commands]
    with books.cluster.leader().client() as client:
        return [pair for pair in zip(commands, client.pipeline(commands)) if isinstance(pair[1], bytes) and b"-" in pair[1]]


def state_of(books):
    return books.json("accounts"), books.call("ACCOUNT", "ann"), books.info()["hash"], books.call("HOLDS", 0, "COUNT", 9999)


@cluster_test(1)
def ledger_replay_restores_the_last_archived_entry(cluster):
    books, rng, holds = Books(cluster).open("KEEP", 0, "TIMEDIDS"), random.Random(1), [uuid7()]
    books.call("OPEN", ODD)
    paid = trade(books, rng, holds)
    books.archive()
    passed = head_of(books)
    paid += trade(books, rng, holds)
    books.lockstep("backup", books.dir / "backup")
    for _ in range(3):
        paid += trade(books, rng, holds)
        books.archive()
    head = head_of(books)
    with RestoredCluster(1, books.dir / "backup") as new:
        restored = Books(new, place=books.place)
        restored.archive("--adopt", code=1, says="ledger replay")
        restored.run("replay", books.place, "--head", head[:-64] + "0" * 64, code=1, says="--head")
        restored.run("replay", books.place, "--head", head, says="other keys are not replayed")
        expect_equal(restored.json("replay", books.place, "--head", passed)["replayed"], "0", "changes of a second replay")
        expect(len(paid) > 200, "only %d payments", len(paid))
        expect_equal(restored.pipeline([command for command, _ in paid]), [reply for _, reply in paid], "the retries")
        expect_equal(state_of(restored), state_of(books), "accounts, limits and hash")
        restored.pay()
        restored.archive("--adopt")
        restored.audit("--head", head)


def lose(books):
    """Goes back to before a capture, a payment and a payout. The hold then times out."""
    books.open("KEEP", 3600).call("TRANSFER", "hold", "bank", "bob", 30, "PENDING", 3600)
    books.pay()
    books.archive()
    books.run("export", books.dir / "old")
    books.call("POST", "hold")
    books.call("TRANSFER", "paid", "bank", "bob", 5)
    books.call("TRANSFER", "retried", "bank", "bob", 2)
    books.call("TRANSFER", "payout", "ann", "bank", 10)
    books.archive()
    books.call("DROP", "FORCE")
    write_lines(books.dir / "old", [record | ({"deadline": "1"} if "deadline" in record else {})
                                    for record in read_lines(books.dir / "old")])
    books.run("import", books.dir / "old")
    wait_for(lambda: as_map(books.call("GET", "hold"))["state"] == b"timeout")


@cluster_test(1)
def ledger_replay_captures_a_hold_that_has_timed_out_since(cluster):
    books = Books(cluster)
    lose(books)
    saved = books.files()[1].read_bytes()
    books.files()[1].write_bytes(saved[:-9])
    books.run("replay", books.place, code=1, says="damaged")
    books.files()[1].write_bytes(saved)
    books.run("replay", books.place, says="4 changes replayed")
    expect_equal(books.call("BALANCE", "bob"), [[37, 0]], "the balance")
    books.archive()
    books.audit()


@cluster_test(1)
def ledger_replay_names_what_later_payments_prevent(cluster):
    books = Books(cluster)
    lose(books)
    books.call("TRANSFER", "retried", "bank", "bob", 2)
    books.call("TRANSFER", "new", "ann", "bank", 1)
    for replayed, present in (("1", "1"), ("0", "2")):
        report = books.json("replay", books.place, code=3)
        expect_equal([(row["id"], row["error"].split()[0]) for row in report["entries"]],
                     [("hold", "NOTPENDING"), ("payout", "NOFUNDS")], "what is not restored")
        expect_equal((report["replayed"], report["present"], books.call("BALANCE", "bob")), (replayed, present, [[7, 0]]),
                     "what is")
    books.archive(code=1, says="move the files after 000000/000000001.jsonl")
    books.files()[1].unlink()
    books.archive()
    books.audit()


@cluster_test(1)
def ledger_replay_undoes_no_newer_setting_and_hides_no_payment(cluster):
    books, twice = Books(cluster).open("KEEP", 3600), uuid7()
    books.run("export", books.dir / "old")
    for words in (("STATE", "ann", "FROZEN"), ("STATE", "ann", "ACTIVE"), ("OPEN", "eve"), ("OPEN", "eve", "FLOOR", -9),
                  ("TRANSFER", twice, "eve", "bob", 1), ("TRANSFER", twice.replace("-", ""), "eve", "bob", 1)):
        books.call(*words)
    books.archive()
    books.call("DROP", "FORCE")
    books.run("import", books.dir / "old")
    books.call("STATE", "ann", "FROZEN")
    for replayed in ("3", "0"):
        report = books.json("replay", books.place, code=3)
        expect_equal((report["replayed"], [row["n"] for row in report["entries"]]), (replayed, [5, 9]), "the report")
        expect_equal(as_map(books.call("ACCOUNT", "ann"))["state"], b"frozen", "the state")


@cluster_test(1)
def ledger_replay_appends_the_rest_after_an_interruption(cluster):
    books = Books(cluster).open("KEEP", 3600)
    books.run("export", books.dir / "old")
    books.call("OPEN", "eve")
    books.call("STATE", "ann", "FROZEN")
    books.archive()
    for words in (("STATE", "ann", "ACTIVE"), ("OPEN", "eve", "FLOOR", -9), ("TRANSFER", "t", "eve", "ann", 9)):
        books.call(*words)
    books.archive()
    books.call("DROP", "FORCE")
    books.run("import", books.dir / "old")
    books.call("OPEN", "eve")
    rest = books.files()[1]
    rest.rename(books.dir / "rest")
    books.run("replay", books.place)
    (books.dir / "rest").rename(rest)
    books.run("replay", books.place)
    expect_equal(books.call("BALANCE", "ann"), [[9, 0]], "the balance")


@cluster_test(1)
def ledger_replay_takes_no_header_for_its_head(cluster):
    """The forged file says that the chain starts after its entries, with the noted hash."""
    books = Books(cluster).open("KEEP", 3600)
    books.run("export", books.dir / "old")
    books.pay()
    books.archive()
    head, (header, *opened, paid) = head_of(books), read_lines(books.files()[0])
    write_lines(books.files()[0], [header | {"chain-start": paid["n"], "hash": head[-64:]}, *opened, paid | {"to": "bob"}])
    books.call("DROP", "FORCE")
    books.run("import", books.dir / "old")
    books.run("replay", books.place, "--head", head, code=1, says="does not cover")
    expect_equal(books.call("BALANCE", "bob"), [[0, 0]], "the forger's balance")


@cluster_test(1)
def ledger_replay_fills_an_empty_ledger_but_no_other(cluster):
    books = Books(cluster).open("KEEP", 3600)
    books.pay(2)
    books.archive()
    books.call("DROP", "FORCE")
    books.open("KEEP", 3600).run("replay", books.place, code=1, says="another ledger")
    books.call("DROP")
    books.call("CONFIG", "KEEP", 3600)
    books.run("replay", books.place, says="another id")
    expect_equal(books.call("BALANCE", "ann"), [[20, 0]], "the balance")
