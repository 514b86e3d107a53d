"""The connector's table has all that a replay needs, and completes an archive that ends before it."""

import contextlib
import os
import subprocess
import tempfile
import time
from collections.abc import Iterator

from cluster import PATIENCE, Cluster, lockstep_path
from harness import expect, expect_equal, test
from postgres_server import PostgresServer
from storage import FakeStorage, environment
from sync import Connector, run_once
from test_backup import RestoredCluster
from test_ledger_operate import consumers
from test_ledger_tools import ODD, Books
from test_sync_archive import NAME, archive, statements
from test_sync_to_postgres import stops, succeeds, wait_rows, words

OPTIONAL = ("unit", "reverses", "hold_seconds", "hold_deadline", "account_metadata")


@contextlib.contextmanager
def connected() -> Iterator[tuple[Cluster, PostgresServer, list[str]]]:
    with Cluster(1) as cluster, PostgresServer() as pg:
        yield cluster, pg, words(pg, "--ledger", "books", "--table", "journal")


def printed(cluster: Cluster, argv: list[str], first: int = 1) -> str:
    done = run_once(cluster, *argv, "--print-from", first)
    expect(done.returncode == 0, "--print-from: %s", done.stderr)
    return done.stdout


def extend(books: Books, text: str, code: int = 0, says: str = "") -> None:
    done = subprocess.run([lockstep_path(), "ledger", "extend", books.key, books.place], input=text, env=books.env,
                          capture_output=True, text=True, timeout=PATIENCE, check=False)
    expect(done.returncode == code and says in done.stdout + done.stderr, "wanted %d and %r, got %d: %s%s", code, says,
           done.returncode, done.stdout, done.stderr)


def entries(books: Books) -> list:
    return books.pipeline([("XRANGE", books.key, "-", "+", "WITHTERMS")])[0]


def recover_from_the_table(**location: object) -> None:
    with connected() as (cluster, pg, argv):
        books = Books(cluster, **location).open("KEEP", 3600)
        books.archive()
        succeeds(cluster, *argv)
        Books(cluster).lockstep("backup", books.dir / "backup")
        books.call("TRANSFER", "paid", "bank", "ann", 100)
        books.archive()
        books.call("OPEN", ODD, "META", ODD)
        books.call("OPEN", "\\x41", "META", "grün")
        books.call("OPEN", "\\x41", "META", "")
        books.call("TRANSFER", ODD, "ann", ODD, 3, "AND", "ann", "\\x41", 2, "DATA", ODD)
        books.call("TRANSFER", "hold", "ann", "bob", 5, "PENDING", 2592000)
        books.call("TRANSFER", "refund", "ann", "bank", 7, "REVERSES", "paid")
        books.pay(6000)
        succeeds(cluster, *argv)
        original, head = entries(books), books.info()["hash"].decode()
        with RestoredCluster(1, books.dir / "backup") as restored, restored.leader().client() as client:
            books = Books(restored, place=books.place, env=books.env)
            stops(restored, "lockstep ledger extend", *argv)
            extend(books, printed(restored, argv), says="up to entry %d" % len(original))
            extend(books, printed(restored, argv), says="nothing to add")
            books.run("replay", books.place, "--head", "%d:%s" % (len(original), head))
            expect(entries(books) == original, "the journal differs from the original")
            books.archive("--adopt")
            books.pay()
            succeeds(restored, *argv)
            expect(pg.sql("SELECT entry_id FROM journal ORDER BY n") == [(entry.decode(),) for entry, _ in entries(books)],
                   "the table differs from the journal")
            expect_equal(consumers(client)[NAME], len(original) + 1, "what the connector has acknowledged")
            books.archive()
            books.audit()


@test
def a_replay_brings_back_what_only_the_table_has() -> None:
    recover_from_the_table()


@test
def the_table_extends_an_encrypted_archive_in_an_object_storage() -> None:
    with FakeStorage() as storage, tempfile.TemporaryDirectory() as directory:
        keys = os.path.join(directory, "keys")
        subprocess.run([lockstep_path(), "key", "new", keys], check=True, capture_output=True)
        env = dict(environment(storage.port), LOCKSTEP_ENCRYPTION_KEY_FILE=keys)
        recover_from_the_table(place="s3://bucket/books", env=env)


@test
def an_archive_is_extended_only_by_whole_transfers_that_continue_it() -> None:
    with connected() as (cluster, pg, argv):
        books, other = Books(cluster).open("KEEP", 3600), Books(cluster, "other").open("KEEP", 3600)
        books.pay()
        books.archive()
        for i in range(3):  # the entries 5 to 10
            for ledger in (books, other):
                ledger.call("TRANSFER", i, "bank", "ann", 1, "AND", "bank", "bob", 2)
        foreign = words(pg, "--ledger", "other", "--table", "other", "--name", "other")
        succeeds(cluster, *argv)
        succeeds(cluster, *foreign)
        whole = printed(cluster, argv, 4)
        extend(books, printed(cluster, foreign), code=1, says="another ledger")
        extend(books, printed(cluster, argv, 5), code=1, says="lacks entry 4")
        extend(books, "".join(whole.splitlines(True)[:-1]), code=1, says="--print-from 4")
        extend(books, whole.replace('"amount":"2"', '"amount":"3"'), code=1, says="does not continue the balance")
        extend(books, whole.replace('"left":"1"', '"left":"x"'), code=1, says="invalid")
        extend(Books(cluster, place=books.dir / "absent"), whole, code=1, says="absent")
        expect_equal(len(books.files()), 1, "files after the refusals")
        pg.sql("DELETE FROM journal WHERE n = 8")
        extend(books, printed(cluster, argv), code=3, says="lacks entry 8, so its entries after 6")
        extend(books, whole, says="000000003.jsonl: up to entry 10")
        books.archive()
        books.audit()


@test
def sync_fills_the_optional_columns_that_a_table_has() -> None:
    with archive() as (cluster, pg, client, argv):
        def refund(name: str) -> str:
            client.call("LEDGER.TRANSFER", "books", name, "ann", "bank", 1, "REVERSES", "paid")
            return succeeds(cluster, *argv)

        client.call("LEDGER.TRANSFER", "books", "paid", "bank", "ann", 100)
        client.call("LEDGER.TRANSFER", "books", "hold", "ann", "bank", 1, "PENDING", 600)
        refund("r1")
        expect_equal(pg.sql("SELECT unit, reverses, hold_seconds, (hold_deadline - at) BETWEEN '599 s' AND '601 s'"
                            " FROM journal ORDER BY n"),
                     [("EUR", None, None, None), ("EUR", None, "600", "t"), ("EUR", "paid", None, None)], "a new table")

        pg.sql("ALTER TABLE journal %s, ADD account_metadata jsonb" % ", ".join("DROP " + name for name in OPTIONAL))
        client.call("LEDGER.TRANSFER", "books", "plain", "bank", "ann", 1)
        succeeds(cluster, *argv)
        client.call("LEDGER.TRANSFER", "books", "r2", "ann", "bank", 1, "REVERSES", "paid")
        stops(cluster, "no column for the payment that it reverses", *argv)
        expect("lacks optional columns" in run_once(cluster, *argv, "--print-from", 1).stderr, "no warning")
        alter, = statements(succeeds(cluster, *argv, "--check"))
        pg.sql(alter)
        refund("r3")
        client.call("ACL", "SETUSER", "old", "on", ">secret", "~*", "+@all", "-xrange")
        client.call("LEDGER.TRANSFER", "books", "r4", "ann", "bank", 1, "REVERSES", "paid")
        done = run_once(cluster, *argv, env={"LOCKSTEP_USER": "old", "LOCKSTEP_PASSWORD": "secret"})
        expect(done.returncode == 0 and "+xrange" in done.stderr, "without XRANGE: %s", done.stderr)
        expect_equal(pg.sql("SELECT unit, reverses FROM journal WHERE n > 3 ORDER BY n"),
                     [(None, None), ("EUR", "paid"), ("EUR", "paid"), (None, "paid")], "an altered table")


@test
def sync_skips_no_entry_that_has_replaced_the_one_at_its_position() -> None:
    """A replay takes back the timeouts of a restored ledger, which the connector may have sent."""
    with connected() as (cluster, pg, argv), cluster.leader().client() as client:
        books = Books(cluster).open("KEEP", 3600)
        books.call("TRANSFER", "hold", "bank", "ann", 5, "PENDING", 3600)
        books.archive()
        books.run("export", books.dir / "old")
        books.call("POST", "hold")
        books.archive()
        books.call("DROP", "FORCE")
        books.run("import", books.dir / "old")
        books.pipeline([("LEDGER.REPLAY", time.time_ns() // 10 ** 6, 0, 0, "TIMEOUT", "books", "hold")])
        client.call("ACL", "SETUSER", "reader", "on", ">secret", "~*", "+@all", "-ledger.ack")
        with Connector(cluster, *argv, env={"LOCKSTEP_USER": "reader", "LOCKSTEP_PASSWORD": "secret"}) as copy:
            wait_rows(pg, copy, 5)
            books.run("replay", books.place)
            books.pay()
            expect_equal(copy.wait_exit(), 1, "the exit code of the running connector")
        stops(cluster, "lacks entry 5", *argv)
        expect_equal((pg.sql("SELECT max(n) FROM journal"), consumers(client)[NAME]), ([("5",)], 0), "sent, acknowledged")


@test
def a_connector_that_is_ahead_lets_a_replay_trim() -> None:
    with connected() as (cluster, pg, argv):
        books = Books(cluster).open("KEEP", 3600)
        books.archive()
        succeeds(cluster, *argv)
        books.call("CONFIG", "KEEP", 0)
        books.lockstep("backup", books.dir / "backup")
        for step in range(15):
            books.pipeline([("LEDGER.TRANSFER", "books", f"{step}:{n}", "bank", "ann", 1, "DATA", "x" * 4000)
                            for n in range(100)])
            books.archive()
        succeeds(cluster, *argv)
        with RestoredCluster(1, books.dir / "backup") as restored:
            books = Books(restored, place=books.place)
            books.call("CONFIG", "SUSPEND")
            restored.leader().call("CONFIG", "SET", "maxmemory", "3mb")
            with Connector(restored, *argv) as copy:
                copy.wait_active()
                books.run("replay", books.place)
                restored.leader().call("CONFIG", "SET", "maxmemory", "20mb")
                books.pay()
                wait_rows(pg, copy, 1504)


@test
def a_connector_that_is_ahead_acknowledges_nothing_from_after_the_restore() -> None:
    with connected() as (cluster, pg, argv):
        books = Books(cluster).open("KEEP", 3600)
        succeeds(cluster, *argv)
        books.lockstep("backup", books.dir / "backup")
        books.pay(9)
        succeeds(cluster, *argv)
        with RestoredCluster(1, books.dir / "backup") as restored, restored.leader().client() as client:
            Books(restored).pay()
            Books(restored).call("CONFIG", "SUSPEND")
            with Connector(restored, *argv) as copy:
                copy.wait_active()
                expect_equal(consumers(client)[NAME], 3, "what the connector has acknowledged")
