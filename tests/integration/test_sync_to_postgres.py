"""lockstep-sync to-postgres: the keys of a prefix, or the journal of a ledger, reach a table."""

import json
import os
import subprocess
import time

from cluster import HOST, Cluster, wait_for
from harness import expect, expect_equal, test
from merge import Merged
from postgres_server import PostgresServer
from shards import ShardedCluster, insist
from sync import Connector, run_once
from test_backup import RestoredCluster, addr, run
from test_continuity import set_up_anew
from test_feed import begin, files_of, is_gone, wait_feed
from test_snapshots import take
from test_transfer import transfer as move_leadership

FEED = ("--feed", "yes")
JOURNAL = "SELECT n, entry_id, transfer_id, from_account, to_account, amount, legs_left FROM journal ORDER BY n"


def words(pg, *more, user="postgres"):
    return ["to-postgres", "--postgres", pg.conninfo + " user=" + user, *more]


def succeeds(cluster, *argv):
    done = run_once(cluster, *argv)
    expect(done.returncode == 0, "exit %d: %s%s", done.returncode, done.stdout, done.stderr)
    return done.stdout + done.stderr


def stops(cluster, advice, *argv):
    done = run_once(cluster, *argv)
    expect(done.returncode == 1 and advice in done.stdout + done.stderr, "exit %d without %r: %s%s", done.returncode, advice,
           done.stdout, done.stderr)
    return done.stdout


def as_bytes(text):
    return bytes.fromhex(text[2:]) if text.startswith("\\x") else text.encode()


def rows(pg, table="kv", where="gone IS NULL"):
    return {as_bytes(key): as_bytes(value) if fields is None else
            {as_bytes(name): as_bytes(text) for name, text in json.loads(fields).items()}
            for key, value, fields in pg.sql("SELECT key, value, fields FROM %s WHERE %s" % (table, where))}


def keys(client, pattern):
    def value(key):
        if client.call("TYPE", key) == "string":
            return client.call("GET", key)
        flat = client.call("HGETALL", key)
        return dict(zip(flat[::2], flat[1::2]))

    return {key: value(key) for key in client.call("KEYS", pattern)}


def open_books(client):
    client.call("LEDGER.OPEN", "books", "bank", "UNIT", "EUR", "NOFLOOR")
    for account in ("ann", "o'fee"):
        client.call("LEDGER.OPEN", "books", account, "UNIT", "EUR")


def transfer(client, first, count):
    replies = client.pipeline([("LEDGER.TRANSFER", "books", "t%d" % i, "bank", "ann", i + 1, "AND", "bank", "o'fee", 1)
                               for i in range(first, first + count)])
    expect(all(isinstance(reply, bytes) for reply in replies), "a transfer has failed: %.200r", replies)


def journal(client):
    return [tuple(text.decode() for text in (f[1], entry, f[5], f[7], f[9], f[11], f[17]))
            for entry, f in client.call("XRANGE", "books", "-", "+")]


def wait_rows(pg, copy, count):
    copy.wait_active()
    wait_for(lambda: int(pg.sql("SELECT count(*) FROM journal")[0][0]) >= count, what="%d rows" % count,
             check=copy.check_alive)


@test
def sync_table_mirrors_the_keys():
    """Each kind of change, alone in a batch and folded with the others; odd bytes and names; expiry, eviction, flushes."""
    table = '"k""v; --"'
    changes = [
        ("SET", "p*:s", "'); DROP TABLE kv; --"), ("APPEND", "p*:s", "é"), ("SET", b"p*:\xff\0", b"\xc0\x80"),
        ("SET", "p*:x", "\\x41"), ("SET", "p*:", ""),
        ("HSET", "p*:h", "a", 1, b"\0", b"\xed\xa0\x80", '"\\\n', "", "a", 2), ("HINCRBY", "p*:h", "n", 5),
        ("HDEL", "p*:h", "a"), ("HSET", "p*:old", "b", 2), ("HDEL", "p*:old", "a"), ("RENAME", "p*:old", "p*:new"),
        ("HSET", "p*:old", "c", 3), ("HSET", "other", "d", 4), ("RENAME", "other", "p*:0"), ("RENAME", "p*:1", "away"),
        ("SET", "p*:big", "b" * 1100000), ("SETRANGE", "p*:big", 7, "c"), ("DEL", "p*:2"), ("HSET", "p*:2", "e", 5),
        ("SET", "p*:new", "string"), ("HSET", "p*:last", "f", 6), ("HDEL", "p*:last", "f"), ("EXPIRE", "p*:h", 1000),
    ]
    with Cluster(1, flags=FEED) as cluster, PostgresServer() as pg, cluster.nodes[0].client() as client:
        argv = words(pg, "--prefix", "p*:", "--table", table, "--state", "p*:state:")

        def expect_mirror(*more):
            succeeds(cluster, *argv, *more)
            expect_equal(rows(pg, table), keys(client, "p\\*:*"), "the table")

        def wait_expiry(*names):
            wait_for(lambda: client.call("EXISTS", *names) == 0 and "keys=%d," % len(client.call("KEYS", "*"))
                     in cluster.nodes[0].info("keyspace")["db0"], what="expiry")

        for is_folded in (False, True):
            client.call("FLUSHALL")
            client.write_all([("SET", "p*:%d" % i, i) for i in range(300)] + [("SET", "px:1", 1)])
            client.call("HSET", "p*:old", "a", 1, "z", 9)
            expect_mirror()
            for i, change in enumerate(changes):
                client.call(*change)
                if not is_folded and i % 3 == 0:
                    expect_mirror()
            client.pipeline([("SELECT", 1), ("SET", "p*:db", 1), ("FLUSHDB",), ("SELECT", 0)])
            expect_mirror()

        client.call("PEXPIRE", "p*:2", 1)
        client.call("SET", "p*:brief", "kept", "PX", 1)
        wait_expiry("p*:2", "p*:brief")
        expect_mirror()
        expect_equal(rows(pg, table, "gone = 'expired'"), {b"p*:2": {b"e": b"5"}, b"p*:brief": b"kept"}, "expired rows")
        client.call("HSET", "p*:2", "g", 7)
        expect_mirror()

        # These keys are to be read again, but are gone by then.
        client.pipeline([("HSET", "p*:counter", "n", 1), ("SET", "p*:target", "old")])
        expect_mirror()
        lost = ("p*:counter", "p*:target", "p*:unseen")
        client.pipeline([("HINCRBY", key, "n", 1) for key in ("p*:counter", "p*:unseen", "p*:deleted", "other:hash")] +
                        [("RENAME", "other:hash", "p*:target"), ("DEL", "p*:deleted")] +
                        [("HSET", "p*:counter", "pad", "x" * 60000)] * 40 +  # into a later batch
                        [("HDEL", "p*:counter", "pad")] + [("PEXPIRE", key, 1) for key in lost])
        wait_expiry(*lost)
        expect_mirror()
        stale = "SELECT key, value, fields, gone FROM %s WHERE stale ORDER BY key" % table
        expect_equal(pg.sql(stale), [("p*:counter", None, '{"n": "1"}', "expired"), ("p*:target", "old", None, "expired"),
                                     ("p*:unseen", None, None, "expired")], "stale rows")
        client.pipeline([("HSET", "p*:counter", "m", 1), ("SET", "p*:target", 1), ("HINCRBY", "p*:unseen", "n", 1)])
        expect_mirror()
        expect_equal(pg.sql(stale), [], "stale rows after new writes")

        client.call("RPUSH", "p*:list", 1)
        stops(cluster, "p*:list is a list", *argv)
        client.call("DEL", "p*:list")
        expect_mirror()
        client.call("SWAPDB", 0, 1)
        stops(cluster, "SWAPDB", *argv)
        client.call("SWAPDB", 0, 1)
        stops(cluster, "has rows of this prefix", *argv, "--name", "second")
        pg.sql("INSERT INTO %s VALUES ('q', 'foreign')" % table)
        succeeds(cluster, *argv, "--reset")
        expect_equal(pg.sql("DELETE FROM %s WHERE key IN ('q', 'p*:brief') RETURNING key" % table), [("q",)],
                     "rows after --reset")

        client.call("SET", "p*:evicted", "e" * 3000000, "EX", 1000)
        client.call("PERSIST", "p*:h")
        expect_mirror()
        client.call("CONFIG", "SET", "maxmemory-policy", "volatile-ttl", "maxmemory", 2500000)
        wait_for(lambda: client.pipeline([("SET", "other", 1), ("EXISTS", "p*:evicted")])[1] == 0, what="eviction")
        client.call("CONFIG", "SET", "maxmemory", 0)
        expect_mirror()
        expect_equal(list(rows(pg, table, "gone = 'evicted' AND length(value) = 3000000")), [b"p*:evicted"], "evicted rows")

        client.call("CONFIG", "SET", "feed", "no")
        wait_for(lambda: cluster.nodes[0].info("lockstep")["feed_on"] == "0", what="the feed to end")
        stops(cluster, "CONFIG SET feed yes", *argv)
        client.call("SET", "p*:missed", 1)
        client.call("CONFIG", "SET", "feed", "yes")
        wait_for(lambda: cluster.nodes[0].info("lockstep")["feed_on"] == "1", what="the feed")
        stops(cluster, "--reset", *argv)
        expect_mirror("--reset")

        cluster.nodes[0].stop()
        done = run_once(cluster, *argv, "--check")
        expect(done.returncode == 1 and "lockstep feed:" not in done.stderr, "--check without a node: %s", done.stderr)


@test
def sync_journal_reaches_a_table():
    """The SQL of --check suffices. A position or a table that does not fit the journal stops the connector."""
    with Cluster(1) as cluster, PostgresServer() as pg, cluster.nodes[0].client() as client:
        argv = words(pg, "--ledger", "books", "--table", "journal", user="app")
        pg.sql("CREATE ROLE app LOGIN; REVOKE CREATE ON SCHEMA public FROM PUBLIC")
        open_books(client)
        transfer(client, 0, 2000)
        client.call("LEDGER.TRANSFER", "books", b"\xff", "bank", "ann", 2**53 + 1)
        stops(cluster, "--check", *argv)
        pg.sql("\n".join(line for line in stops(cluster, "GRANT", *argv, "--check").splitlines() if line.endswith(";")))
        succeeds(cluster, *argv, "--check")
        succeeds(cluster, *argv)
        expect_equal(pg.sql("SELECT transfer_id, amount FROM journal WHERE n = 4001"), [("\\xff", str(2**53 + 1))],
                     "the last row")
        expect_equal(pg.sql("SELECT sum(amount) FROM journal WHERE to_account = 'ann'"),
                     [(str(client.call("LEDGER.BALANCE", "books", "ann")[0][0]),)], "the sum")
        expect(abs(float(pg.sql("SELECT extract(epoch FROM max(at)) FROM journal")[0][0]) - time.time()) < 600, "the time")
        transfer(client, 2000, 1)
        succeeds(cluster, *argv, "--reset")
        expect_equal(pg.sql("SELECT count(*), max(n) FROM journal"), [("4003", "4003")], "rows after --reset")

        pg.sql("UPDATE lockstep_sync SET position = replace(position, '/4003@', '/3990@')")
        transfer(client, 2001, 1)
        stops(cluster, "entries 3991 to 4003", *argv)
        pg.sql("UPDATE lockstep_sync SET position = replace(position, '/3990@', '/4005@')")
        stops(cluster, "restored", *argv)
        pg.sql("UPDATE journal SET entry_id = '1-0' WHERE n = 1")
        stops(cluster, "another journal", *argv, "--reset")
        pg.sql("DROP TABLE journal")
        stops(cluster, "was dropped", *argv)
        client.call("SET", "text", 1)
        stops(cluster, "not a ledger", *words(pg, "--ledger", "text", "--table", "other", "--name", "other"))


@test
def sync_reset_excuses_no_later_loss():
    """A copy that was started with --reset, and runs on, stops like any other when its table is dropped."""
    with Cluster(1) as cluster, PostgresServer() as pg, cluster.nodes[0].client() as client:
        open_books(client)
        transfer(client, 0, 1)
        with Connector(cluster, *words(pg, "--ledger", "books", "--table", "journal", "--reset")) as copy:
            wait_rows(pg, copy, 2)
            pg.sql("BEGIN; UPDATE lockstep_sync SET epoch = 0; DROP TABLE journal; COMMIT")  # it must open again
            transfer(client, 1, 1)
            expect(copy.wait_exit() == 1 and "was dropped" in copy.log(), "a stop with advice")


@test
def sync_reads_keys_linearizably():
    """Whatever the nodes' read mode is: an older value would stay in the table. With this one a follower refuses reads."""
    with Cluster(2, flags=(*FEED, "--prefix-read-modes", "k:=stale 1")) as cluster, PostgresServer() as pg:
        begin(cluster)
        with cluster.wait_leader().client() as client:
            client.call("SET", "k:1", "a")
            client.call("LEDGER.OPEN", "k:books", "bank")
        more = ("--addr", "%s:%d" % (HOST, cluster.followers()[0].port))
        succeeds(cluster, *words(pg, "--prefix", "k:1", "--table", "kv", "--name", "kv", *more))
        expect_equal(rows(pg), {b"k:1": b"a"}, "the table")
        succeeds(cluster, *words(pg, "--ledger", "k:books", "--table", "journal", *more))


@test
def sync_paused_copy_does_not_hold_the_table():
    """A copy is paused in an open transaction. Another one takes over, and the first one writes nothing when it wakes."""
    with Cluster(1) as cluster, PostgresServer() as pg, cluster.nodes[0].client() as client:
        argv = words(pg, "--ledger", "books", "--table", "journal", "--timeout-ms", 600000)
        open_books(client)
        transfer(client, 0, 1)

        def wait_session(condition):
            wait_for(lambda: pg.sql("SELECT 1 FROM pg_stat_activity WHERE " + condition), what=condition)

        with Connector(cluster, *argv) as old:
            wait_rows(pg, old, 2)
            with subprocess.Popen(pg.psql(), stdin=subprocess.PIPE, text=True) as blocker:
                print("BEGIN; LOCK journal;", file=blocker.stdin, flush=True)
                wait_session("state = 'idle in transaction' AND query LIKE 'LOCK%'")
                transfer(client, 1, 1)
                wait_session("wait_event_type = 'Lock'")
                old.pause()
            wait_session("state = 'idle in transaction' AND application_name LIKE 'lockstep-sync%'")
            with Connector(cluster, *argv) as new:
                transfer(client, 2, 1)
                wait_rows(pg, new, 6)
                old.resume()
                old.wait_log("standby")
                old.kill()
                pg.sql("UPDATE lockstep_sync SET epoch = epoch + 1")
                transfer(client, 3, 1)
                new.wait_log("fenced")
                wait_rows(pg, new, 8)
        expect_equal(pg.sql(JOURNAL), journal(client), "the table")


@test
def sync_to_postgres_survives_kills():
    """The connectors, PostgreSQL and the leader are killed while changes flow."""
    with Cluster(3, flags=FEED) as cluster, PostgresServer(synchronous_commit="off") as pg:
        with cluster.leader().client() as client:
            open_books(client)
        with Connector(cluster, *words(pg, "--ledger", "books", "--table", "journal")) as entries, \
                Connector(cluster, *words(pg, "--prefix", "k:", "--table", "kv", "--name", "kv")) as mirror:
            for turn in range(6):
                entries.wait_active()
                mirror.wait_active()
                leader = cluster.wait_leader()
                with leader.client() as client:
                    client.pipeline([command for i in range(1000) for command in (
                        ("HINCRBY", "k:h%d" % (i % 200), "n", 1), ("HSET", "k:h%d" % (i % 200), "f%d" % turn, i),
                        ("SET", "k:%d" % i, turn), ("DEL", "k:%d" % (i * 7 % 1000)))])
                    transfer(client, 2000 * turn, 2000)
                for victim in ((entries, mirror), (pg,), (leader,))[turn % 3]:
                    victim.kill()
                    victim.start()
                cluster.wait_serving()
                expect_equal(pg.sql("SELECT count(*) % 2, count(*) - coalesce(max(n), 0) FROM journal"), [("0", "0")],
                             "half transfers, and gaps")
            with cluster.wait_leader().client() as client:
                wait_rows(pg, entries, 24000)
                expect_equal(pg.sql(JOURNAL), journal(client), "the journal")
                want = keys(client, "k:*")
                wait_for(lambda: rows(pg) == want, what="the mirror", check=mirror.check_alive)


@test
def sync_feed_with_regions_and_shards():
    """A region's prefix is followed, and its view of a merge prefix; what has no single order is refused."""
    with PostgresServer() as pg:
        with Merged("cart:", flags=FEED) as cluster, cluster.nodes[0].client() as client:
            for i in range(2):
                client.call("HINCRBY", "us:%d" % i, "n", 1)
                succeeds(cluster, *words(pg, "--prefix", "us:", "--table", "kv"))
                expect_equal(rows(pg), keys(client, "us:*"), "the table")
            stops(cluster, "several regions", *words(pg, "--prefix", "u", "--table", "other", "--name", "other"))
            carts = words(pg, "--prefix", "cart:", "--table", "kv", "--name", "carts")
            stops(cluster, "name one with --region", *carts)
            with cluster.nodes[1].client() as us:
                for i in range(2):
                    client.call("HINCRBY", "cart:%d" % i, "n", 1)
                    us.call("HINCRBY", "cart:%d" % i, "n", 2)
                    wait_for(lambda i=i: us.call("HGET", "cart:%d" % i, "n") == b"3", what="the merge")
                    succeeds(cluster, *carts, "--region", "us")
                    expect_equal(rows(pg), {**keys(us, "us:*"), **keys(us, "cart:*")}, "the table")
            stops(cluster, "--region", *carts, "--region", "eu")


@test
def sync_lag_does_not_trust_a_node_that_is_cut_off():
    with PostgresServer() as pg, Merged(regions=("eu", "us"), flags=FEED) as cluster:
        leader, follower = cluster.nodes
        with Connector(cluster, *words(pg, "--prefix", "k:", "--table", "kv", "--lease-ms", 600000)) as copy:
            def reads_from_follower():
                for line in leader.call("CLIENT", "LIST").splitlines():
                    if b"cmd=xread" in line:
                        leader.call("CLIENT", "KILL", "ID", line.split()[0].removeprefix(b"id="))
                return b"cmd=xread" in follower.call("CLIENT", "LIST")

            copy.wait_log("initial copy: done")
            wait_for(reads_from_follower, what="the connector to change nodes", check=copy.check_alive, interval=0.2)
            cluster.cut("us")
            leader.call("SET", "k:1", "a")
            written = time.time()
            wait_for(lambda: time.time() - copy.metrics()["lockstep_sync_lag_seconds"] > written + 0.01,
                     what="a lag that is less than the age of the write", check=copy.check_alive)
            expect_equal(rows(pg), {b"k:1": b"a"}, "the table")


@test
def sync_follows_shards_that_come_and_go():
    """Also when it begins or resumes among shards. The flush of a shard deletes only the rows of its slots."""
    with PostgresServer() as pg, ShardedCluster(sizes=(1,), flags=FEED) as cluster, cluster.nodes[0].client() as client:
        first = cluster.shards[0]
        late = words(pg, "--prefix", "k:", "--table", "late", "--name", "late")

        def change(field):
            for i in range(20):
                insist(lambda i=i: client.call("HSET", b"k:\xff%d" % i, field, i, "last", field))
            want = keys(client, "k:*")
            wait_for(lambda: rows(pg) == want, what="the table after " + field, check=copy.check_alive)

        def expect_late():
            succeeds(first, *late)
            expect_equal(rows(pg, "late"), keys(client, "k:*"), "the table of --once")

        with Connector(first, *words(pg, "--prefix", "k:", "--table", "kv")) as copy:
            copy.wait_active()
            change("one")
            second = cluster.add_shard()
            cluster.move("8192-16383", second)
            change("added")
            expect_late()
            client.call("FLUSHALL")
            change("flushed")
            expect_late()
            cluster.move("8192-16383", first)
            change("moved")
            expect_late()
            cluster.remove_shard(second)
            change("removed")
            expect_late()


@test
def sync_notices_a_cluster_that_was_set_up_anew():
    """It has the uuid of the lost one, and its feed has the stored position. That is of an older release, and gets its
    history id while no key changes."""
    with Cluster(2, flags=FEED) as cluster, PostgresServer() as pg:
        mirror = words(pg, "--prefix", "k:", "--table", "kv")
        begin(cluster)
        cluster.leader().call("SET", "k:lost", 1)
        succeeds(cluster, *mirror)
        pg.sql("UPDATE lockstep_sync SET position = regexp_replace(position, ';history[^@]*', '')")
        expect("no history id" in succeeds(cluster, *mirror), "no word of the adoption")
        expect("history" in pg.sql("SELECT position FROM lockstep_sync")[0][0], "the adoption is not stored")
        set_up_anew(cluster)
        begin(cluster)
        with cluster.leader().client() as client:
            client.write_all([("SET", "k:%d" % i, 2) for i in range(100)])
        stops(cluster, "set up anew", *mirror)
        expect_equal(rows(pg), {b"k:lost": b"1"}, "the table")


@test
def sync_notices_lost_history():
    """Changes that the leader lacks are read at another node. A restored or new cluster stops the connector."""
    with Cluster(2, flags=FEED) as cluster, PostgresServer() as pg:
        mirror = words(pg, "--prefix", "k:", "--table", "kv", "--name", "kv")
        entries = words(pg, "--ledger", "books", "--table", "journal")
        backup = os.path.join(cluster.dir, "backup")
        position = begin(cluster)
        succeeds(cluster, *mirror)
        with cluster.wait_leader().client() as client:
            open_books(client)
            client.call("SET", "k:1", 1)
        cluster.wait_converged()
        run("backup", backup, "--addr", addr(cluster))
        lacking = cluster.followers()[0]
        take(lacking)
        lacking.stop()
        for path in files_of(lacking):
            os.remove(path)
        lacking.start()
        cluster.wait_serving()
        wait_feed(cluster)
        if cluster.wait_leader() is not lacking:
            move_leadership(cluster)
        with lacking.client() as client:
            expect(is_gone(client, position), "the node has the changes")
            transfer(client, 0, 1)
        succeeds(cluster, *mirror)
        expect_equal(rows(pg), {b"k:1": b"1"}, "the table")
        succeeds(cluster, *entries)
        with RestoredCluster(1, backup) as restored, restored.wait_leader().client() as client:
            client.call("CONFIG", "SET", "feed", "yes")
            stops(restored, "--reset", *mirror)
            stops(restored, "restored", *entries)
            transfer(client, 1, 5)
            stops(restored, "restored", *entries)
        with Cluster(1, flags=FEED) as other, other.nodes[0].client() as client:
            begin(other)
            client.write_all([("SET", "k:%d" % i, 2) for i in range(100)])  # its feed has the stored position, too
            stops(other, "another cluster", *mirror)
            succeeds(other, *mirror, "--reset")
            expect_equal(rows(pg), keys(client, "k:*"), "the table")
