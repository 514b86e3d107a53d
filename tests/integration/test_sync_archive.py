"""lockstep-sync as the archive of a ledger in PostgreSQL: it acknowledges what is durable, and nothing else."""

import contextlib

from cluster import Cluster, wait_for
from harness import expect, expect_equal, test
from postgres_server import PostgresServer
from sync import Connector, run_once
from test_ledger_operate import consumers, fill_memory, wait_warnings
from test_sync_to_postgres import JOURNAL, journal, open_books, stops, succeeds, transfer, wait_rows, words

NAME = "lockstep-sync:to_postgres"


@contextlib.contextmanager
def archive(flags=(), **settings):
    with Cluster(1, flags=flags) as cluster, PostgresServer(**settings) as pg, cluster.nodes[0].client() as client:
        open_books(client)
        yield cluster, pg, client, words(pg, "--ledger", "books", "--table", "journal")


def wait_acknowledged(client, copy, n):
    wait_for(lambda: consumers(client) == {NAME: n}, what="the acknowledgement of %d" % n, check=copy.check_alive)


def wait_trimmed(client):
    wait_for(lambda: client.call("XLEN", "books") == 0, what="an empty journal")


def statements(printed):
    return [line for line in printed.splitlines() if line.endswith(";")]


@test
def sync_archives_a_ledger_once_it_has_keep():
    """Before that it changes nothing. A user without the commands still sends the journal."""
    with archive() as (cluster, pg, client, argv):
        transfer(client, 0, 2)
        before = client.call("LEDGER.INFO", "books")
        with Connector(cluster, *argv) as copy:
            wait_rows(pg, copy, 4)
            expect_equal(client.call("LEDGER.INFO", "books"), before, "a ledger without KEEP")
            client.call("LEDGER.CONFIG", "books", "KEEP", 1)
            wait_acknowledged(client, copy, 4)
            expect("fsync = off" in copy.log() and "no synchronous standby" in copy.log(), "warnings of the server")
            copy.stop()
        wait_trimmed(client)

        for i, command in enumerate(("info", "ack")):
            client.call("ACL", "SETUSER", "old", "on", ">secret", "~*", "+@all", "-ledger." + command)
            transfer(client, 2 + i, 1)
            done = run_once(cluster, *argv, env={"LOCKSTEP_USER": "old", "LOCKSTEP_PASSWORD": "secret"})
            expect(done.returncode == 0 and "+ledger.ack" in done.stderr, "without %s: %s", command, done.stderr)
        expect_equal((pg.sql("SELECT count(*) FROM journal"), consumers(client)), ([("8",)], {NAME: 4}), "sent only")
        succeeds(cluster, *argv)
        wait_trimmed(client)

        late = words(pg, "--ledger", "books", "--table", "late", "--name", "late")
        stops(cluster, "entries 1 to 8", *late)
        expect_equal(consumers(client), {NAME: 8}, "consumers after a refused start")
        succeeds(cluster, *late, "--reset")
        transfer(client, 4, 1)
        succeeds(cluster, *late)
        expect_equal(consumers(client), {NAME: 8, "lockstep-sync:late": 10}, "a consumer for each connector")


@test
def sync_archive_gets_lost_rows_again():
    """With or without its position. A ledger with another history gets no acknowledgement."""
    with archive() as (cluster, pg, client, argv):
        client.call("LEDGER.CONFIG", "books", "KEEP", 3600)
        transfer(client, 0, 2)
        succeeds(cluster, *argv)
        (position,), = pg.sql("SELECT position FROM lockstep_sync")
        transfer(client, 2, 2)
        succeeds(cluster, *argv)
        pg.sql("DELETE FROM journal WHERE n > 4; UPDATE lockstep_sync SET position = '%s';"
               "ALTER TABLE journal SET UNLOGGED" % position)
        stops(cluster, "ALTER TABLE journal SET LOGGED", *argv)
        expect_equal(consumers(client), {NAME: 0}, "the consumer protects the lost entries again")
        pg.sql("ALTER TABLE journal SET LOGGED")
        succeeds(cluster, *argv)
        expect_equal((pg.sql(JOURNAL), consumers(client)), (journal(client), {NAME: 8}), "after a failover")

        pg.sql("DELETE FROM journal WHERE n IN (2, 8)")
        transfer(client, 4, 1)
        stops(cluster, "has lost some of the entries 8 to 10", *argv)
        expect_equal(consumers(client), {NAME: 8}, "acknowledged despite a gap")
        succeeds(cluster, *argv, "--reset")
        expect_equal((pg.sql(JOURNAL), consumers(client)), (journal(client), {NAME: 10}), "after --reset")

        client.call("LEDGER.CONSUMER", "DESTROY", "books", NAME)
        pg.sql("UPDATE lockstep_sync SET position = position || '7'")  # the same number, with a later id
        stops(cluster, "restored", *argv)
        expect_equal(consumers(client), {NAME: 0}, "acknowledged with another history's id")


@test
def sync_archive_refuses_another_journal_that_is_trimmed_up_to_its_position():
    """No entry is left to compare, but the id of the last trimmed one."""
    def fill(cluster, client, argv):
        client.call("LEDGER.CONFIG", "books", "KEEP", 0)
        transfer(client, 0, 2)
        succeeds(cluster, *argv)
        wait_trimmed(client)

    with archive() as (cluster, pg, client, argv), Cluster(1) as other, other.leader().client() as stranger:
        fill(cluster, client, argv)
        open_books(stranger)
        fill(other, stranger, words(pg, "--ledger", "books", "--table", "other", "--name", "other"))
        stranger.call("LEDGER.CONFIG", "books", "KEEP", 3600)
        transfer(stranger, 2, 1)
        stops(other, "lacks entry 4", *argv)
        expect_equal(pg.sql("SELECT count(*) FROM journal"), [("4",)], "the rows after the refusal")
        expect(NAME not in consumers(stranger), "the other ledger has got a consumer")
        transfer(client, 2, 1)
        succeeds(cluster, *argv)
        expect_equal(pg.sql("SELECT count(*) FROM journal"), [("6",)], "the rows of its own journal")


@test
def sync_archive_waits_for_the_synchronous_standby():
    """Also if the server's commits don't, and if the wait is cancelled, after which COMMIT succeeds."""
    with archive(synchronous_commit="local") as (cluster, pg, client, argv):
        pg.sql("ALTER SYSTEM SET synchronous_standby_names = 'absent'")
        pg.shut_down()
        pg.start()
        transfer(client, 0, 1)
        succeeds(cluster, *argv)
        client.call("LEDGER.CONFIG", "books", "KEEP", 1)
        with Connector(cluster, *argv, "--timeout-ms", 60000) as copy:
            wait_for(lambda: pg.sql("SELECT pg_cancel_backend(pid) FROM pg_stat_activity WHERE wait_event = 'SyncRep'"),
                     what="a commit that waits", check=copy.check_alive)
            copy.wait_log("has not reached the synchronous standby")
            expect_equal(consumers(client), {NAME: 0}, "acknowledged without the standby")
            pg.sql("ALTER SYSTEM RESET synchronous_standby_names; SELECT pg_reload_conf()")
            wait_acknowledged(client, copy, 2)


@test
def sync_archive_answers_queries():
    """All kinds of entries, wide amounts, odd names, and a table that is too large to index unasked."""
    with archive() as (cluster, pg, client, argv):
        client.call("LEDGER.CONFIG", "books", "KEEP", 3600)
        for command in ("OPEN books bob UNIT EUR", "TRANSFER books in bank ann 100", "LIMIT books ann 60 COUNT 9",
                        "TRANSFER books hold ann bob 30 AND ann o'fee 2 PENDING 600", "POST books hold AMOUNTS 2 20 0",
                        "OPEN books ann FLOOR -5", "STATE books ann FROZEN"):
            client.call(*("LEDGER." + command).split())
        succeeds(cluster, *argv)
        expect_equal(pg.sql(JOURNAL), journal(client), "the table")
        expect_equal(pg.sql("SELECT kind, amount FROM journal_transfer('hold')"),
                     [("pending", "30"), ("pending", "2"), ("post", "20"), ("post", "0")], "the lookup")
        statement = "SELECT counterparty, amount, balance FROM journal_statement('ann', '-infinity', 'infinity')"
        expect_equal(pg.sql(statement), [("bank", "100", "100"), ("bob", "-20", "80"), ("o'fee", "0", "80")], "statement")
        for entry, balance in pg.sql("SELECT entry_id, journal_balance_at('ann', at) FROM journal WHERE n > 1"):
            expect_equal([int(balance)], client.call("LEDGER.BALANCEAT", "books", entry.partition("-")[0], "ann"), entry)
        expect_equal(statements(succeeds(cluster, *argv, "--check")), [], "SQL that is left to run")

        client.call("LEDGER.CONFIG", "books", "WIDE")
        stops(cluster, "TYPE numeric(39)", *argv, "--check")
        client.call("LEDGER.TRANSFER", "books", "wide", "bank", "bob", 2**126 + 1)
        done = run_once(cluster, *argv)
        expect_equal(done.returncode, 1, "the exit code with narrow columns")
        pg.sql(done.stderr[done.stderr.index("ALTER TABLE"):])
        succeeds(cluster, *argv)
        odd = "\"a'$$%s\"\"; --"
        succeeds(cluster, *words(pg, "--ledger", "books", "--table", odd + '"', "--name", "odd"))
        expect_equal(pg.sql("SELECT journal_balance_at('bob', 'infinity'), %s_balance_at\"('bob', 'infinity')" % odd),
                     [(str(2**126 + 21),) * 2], "wide balances")

        pg.sql("DROP INDEX journal_transfer_id_idx; INSERT INTO journal SELECT -i, '', now(), 'transfer', i, 'ann', 'bob',"
               " 1, 1, 1, 0, repeat('x', 1500) FROM generate_series(1, 6000) i; ANALYZE journal")
        expect("lacks indexes" in succeeds(cluster, *argv), "no warning of the missing index")
        missing = statements(succeeds(cluster, *argv, "--check"))
        expect_equal(missing, ["  CREATE INDEX CONCURRENTLY ON public.journal (transfer_id);"], "SQL for a large table")
        plan = str(pg.sql("EXPLAIN %s LIMIT 10" % statement))
        expect("Merge Append" in plan and "Seq Scan" not in plan, "a page reads all rows: %s", plan)


@test
def sync_frees_a_full_node():
    """The connector comes when the limit is far below the data."""
    with archive(("--maxmemory", "4mb", "--repeat-writes", "yes")) as (cluster, pg, client, argv):
        client.call("LEDGER.CONFIG", "books", "KEEP", 1)
        count = fill_memory(client, "books")
        client.call("CONFIG", "SET", "maxmemory", "1mb")
        with Connector(cluster, *argv) as copy:
            wait_acknowledged(client, copy, count)
            wait_trimmed(client)
            wait_warnings(client, absent={"ledger-full", "ledger-unarchived"})
            transfer(client, 0, 1)
            wait_rows(pg, copy, count + 2)
