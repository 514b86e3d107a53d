"""Audits and replays tell settlements of clearing accounts from torn payments, and real partners from other accounts."""

import json
import os
import time
from collections.abc import Iterable

from cluster import Cluster
from harness import cluster_test, expect_equal
from test_ledger_replay_together import Ledgers, left_out
from test_ledger_tools import Books

EAST, WEST = 0, 1


def book(ledgers: Ledgers, side: int, name: str, amount: int, unit: str = "") -> None:
    """One transfer by which the ledger's clearing account grows."""
    books, suffix = ledgers.all[side], unit and ":" + unit
    accounts = ("bank" + unit, "clearing:" + ledgers.keys[1 - side] + suffix)
    books.call("TRANSFER", name, *accounts[::1 if amount > 0 else -1], abs(amount))


def names(texts: Iterable[str]) -> list[str]:
    return sorted(text.split('"')[1] for text in texts)


@cluster_test(1)
def an_audit_tells_settlements_from_torn_payments(cluster: Cluster) -> None:
    """A number is a payment from east to west. The ids that begin with "torn" are faults."""
    histories = [
        [700, (EAST, "e", -700), (WEST, "w", 700)],
        [-700, (WEST, "w", -700), (EAST, "e", 700)],
        [700, (EAST, "e1", -300), 50, (WEST, "w", 700), (EAST, "e2", -400), 20],
        [700, -900, (EAST, "e", -700), (WEST, "w", 700)],
        [700, -300, (EAST, "e1", -700), (EAST, "e2", 300), (WEST, "w", 400)],
        [700, (EAST, "both", -700), (WEST, "both", 300), (WEST, "w", 400)],
        [700, (EAST, "e", -700), (EAST, "torn", -5), (WEST, "w", 700)],
        [700, (EAST, "e1", -300), (EAST, "torn1", 9), (EAST, "torn2", -9), (EAST, "e2", -400), (WEST, "w", 700)],
        [700, (EAST, "torn1", 40), (WEST, "torn2", -40)],
        [700, (EAST, "torn1", -701), (WEST, "torn2", 701)],
    ]
    for number, (history, unit) in enumerate((history, unit) for history in histories for unit in ("", "EUR")):
        ledgers = Ledgers(cluster, [f"east{number}", f"west{number}"]).open()
        for books in ledgers.all:
            books.call("OPEN", "bankEUR", "UNIT", "EUR", "NOFLOOR")
        for i, step in enumerate(history):
            if isinstance(step, int):
                ledgers.first.pipeline([("LEDGER.SEND", *ledgers.keys[::1 if step > 0 else -1], f"pay{i}", "bank" + unit,
                                         "bank" + unit, abs(step), *(("UNIT", unit) if unit else ()))])
            else:
                book(ledgers, *step, unit)
        ids = {step[1] for step in history if not isinstance(step, int)}
        torn = {name for name in ids if name.startswith("torn")}
        report = json.loads(ledgers.run("audit", "--json", code=3 if torn else 0))["clearing"]
        expect_equal((names(text for text in report["messages"] if "add up" not in text), names(report["settlements"])),
                     (sorted(torn), sorted(ids - torn)), f"faults and settlements of {history}")
    Ledgers(cluster, ["east0", "west0"]).run("audit", says="note: counted as part of a settlement")


def go_on(ledgers: Ledgers, minutes: int) -> None:
    """Each ledger gets a later entry."""
    ms = time.time_ns() // 10 ** 6 + minutes * 60000
    ledgers.first.pipeline([("LEDGER.REPLAY", ms, 0, 0, "OPEN", key, f"later{minutes}") for key in ledgers.keys])


@cluster_test(1)
def a_replay_takes_no_torn_payment_for_the_rest_of_a_settlement(cluster: Cluster) -> None:
    ledgers = Ledgers(cluster, ["east", "west"]).open()
    east, west = ledgers.all
    ledgers.send(east, west, 1000)
    ledgers.save()
    book(ledgers, EAST, "e", -700)
    ledgers.archive(east)
    torn = ledgers.send(west, east, 700)
    ledgers.archive(west)
    ledgers.restore()
    expect_equal(left_out(ledgers.replay(code=3)), [("east", "e"), ("west", torn[3])], "left out")


@cluster_test(1)
def a_replay_brings_back_a_settlement_whole_or_not_at_all(cluster: Cluster) -> None:
    ledgers = Ledgers(cluster, ["east", "west"]).open()
    east, west = ledgers.all
    ledgers.send(east, west, 1000)
    ledgers.save()
    for step in ((EAST, "e1", -300), (WEST, "w", 700), (EAST, "e2", -400)):
        book(ledgers, *step)
    go_on(ledgers, 2)
    ledgers.archive()
    ledgers.restore()
    east.run("replay", east.place, code=3, says="TORN")
    west.run("replay", west.place, says="part of a settlement")
    ledgers.restore()
    ledgers.replay(says="part of a settlement")
    ledgers.audit()

    book(ledgers, WEST, "w3", 300)
    ledgers.archive(west)
    torn = ledgers.send(east, west, 5)
    book(ledgers, EAST, "e3", -300)
    ledgers.archive(east)
    ledgers.restore()
    report = ledgers.replay(code=3)
    expect_equal((left_out(report), report["torn"]), ([("east", torn[3]), ("east", "e3"), ("west", "w3")], "0"), "left out")


@cluster_test(1)
def a_tenant_replays_a_ledger_whose_account_only_looks_like_clearing(cluster: Cluster) -> None:
    ledgers = Ledgers(cluster, ["books"]).open()
    ledgers.first.call("OPEN", "clearing:visa", "NOFLOOR")
    ledgers.save()
    ledgers.first.call("TRANSFER", "card", "clearing:visa", "ann", 700)
    ledgers.archive()
    ledgers.restore()
    cluster.leader().call("ACL", "SETUSER", "tenant", "on", ">secret", "~books", "+@all")
    tenant = Books(cluster, env=dict(os.environ, LOCKSTEP_USER="tenant", LOCKSTEP_PASSWORD="secret"))
    tenant.run("replay", ledgers.first.place, says="count as ordinary ones")
    Ledgers(cluster, ["visa"]).open().archive()
    tenant.run("replay", ledgers.first.place, code=4, says="NOPERM")
