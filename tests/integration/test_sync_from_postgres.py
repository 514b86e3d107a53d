"""lockstep-sync from-postgres, between a real PostgreSQL and a node."""

import contextlib
import json
import subprocess

from cluster import Cluster, wait_for
from harness import expect, expect_equal, test
from postgres_server import PostgresServer
from sync import Connector, run_once
from test_sync_cache import open_ledger

SLOT = "lockstep_from_postgres"
USERS = "CREATE TABLE users (id int PRIMARY KEY, name text); INSERT INTO users VALUES (1, 'a'), (2, 'b');"
LARGE = "(SELECT string_agg(md5(i::text), '') FROM generate_series(1, 500) i)"  # is stored out of line
ANEW = "beginning anew"


class Rig:
    """The two servers, and the words of a connector between them."""

    def __init__(self, pg, cluster):
        self.pg, self.cluster, self.sql, self.call = pg, cluster, pg.sql, cluster.nodes[0].call
        self.follow("hash", "users=user:{id}")

    def follow(self, form, *tables, name="from_postgres", conninfo=""):
        self.words = ["from-postgres", "--postgres", self.pg.conninfo + " " + conninfo, "--as", form, "--name", name]
        self.words += [word for table in tables for word in ("--table", table)]

    def connector(self, *more):
        return Connector(self.cluster, *self.words, *more)

    def once(self, *more):
        run = run_once(self.cluster, *self.words, *more)
        expect(run.returncode == 0, "the connector has failed: %s%s", run.stdout, run.stderr)
        return run.stderr

    def stops(self, text, *more):
        run = run_once(self.cluster, *self.words, *more)
        expect(run.returncode == 1 and text in run.stdout + run.stderr, "expected a stop with %r, got %d: %s%s", text,
               run.returncode, run.stdout, run.stderr)
        return run.stdout

    def keys(self, prefix):
        return sorted(key.decode() for key in self.call("KEYS", prefix + "*"))

    def hashes(self, prefix="user:"):
        flat = {key: [word.decode() for word in self.call("HGETALL", key)] for key in self.keys(prefix)}
        return {key: dict(zip(words[::2], words[1::2])) for key, words in flat.items()}

    def rows(self):
        rows = self.sql("SELECT id, (SELECT json_object_agg(key, value) FROM json_each_text(to_json(u))"
                        " WHERE value IS NOT NULL) FROM users u")
        return {"user:" + key: json.loads(row) for key, row in rows}

    def after(self, sql, anew=False):
        """Runs the statements and the connector. Then the cache must have the rows of `users`."""
        self.sql(sql)
        log = self.once()
        expect_equal(self.hashes(), self.rows(), "the cache after " + sql)
        expect_equal(ANEW in log, anew, "copying again after " + sql)

    def live(self, connector, sql):
        self.sql(sql)
        rows = self.rows()
        wait_for(lambda: self.hashes() == rows, what="the cache after " + sql, check=connector.check_alive)

    def wait_streaming(self, connector):
        wait_for(lambda: self.sql("SELECT 1 FROM pg_stat_replication WHERE state = 'streaming'"), what="the stream",
                 check=connector.check_alive)

    def wait_confirmed(self, connector, column="confirmed_flush_lsn", meanwhile=""):
        (lsn,), = self.sql("SELECT pg_current_wal_flush_lsn()")
        wait_for(lambda: self.sql("%s SELECT 1 FROM pg_replication_slots WHERE %s >= '%s'" % (meanwhile, column, lsn)),
                 what="the slot's " + column, check=connector.check_alive, interval=0.1)


@contextlib.contextmanager
def rig(sql=USERS, **settings):
    with PostgresServer(**settings) as pg, Cluster(1) as cluster:
        pg.sql(sql)
        yield Rig(pg, cluster)


@test
def from_postgres_follows_rows():
    """Each kind of change, TOAST values that are not sent, and TRUNCATE inside a transaction."""
    with rig(USERS + "ALTER TABLE users ADD bio text;"
             "CREATE TABLE tags (id int PRIMARY KEY); INSERT INTO tags VALUES (1)") as r:
        r.follow("hash", "users=user:{id}", "tags=tag:{id}")
        r.call("SET", "user:9", "of no row")
        r.after("")
        r.after("INSERT INTO users VALUES (3, '', %s); UPDATE users SET name = NULL WHERE id = 1;"
                "UPDATE users SET id = 4 WHERE id = 2; INSERT INTO users VALUES (5); DELETE FROM users WHERE id = 5" % LARGE)
        r.after("UPDATE users SET name = NULL WHERE id = 3")
        expect_equal(r.keys("tag:"), ["tag:1"], "the other table")
        r.after("BEGIN; INSERT INTO users VALUES (6); TRUNCATE users, tags;"
                "INSERT INTO users VALUES (7, 'x', %s); COMMIT" % LARGE)
        expect_equal(r.keys("tag:"), [], "the other truncated table")
        r.sql("UPDATE users SET id = 8")
        expect("user:8 is not cached" in r.once() and r.keys("user:") == [], "a row that lacks a value must not be cached")
        r.after("ALTER TABLE users REPLICA IDENTITY FULL; UPDATE users SET id = 9")
        r.follow("json", "users=user:{id}")
        r.once("--reset")
        r.sql("ALTER TABLE users REPLICA IDENTITY DEFAULT; UPDATE users SET name = 'y'")
        expect("user:9 is not cached" in r.once() and r.keys("user:") == [], "JSON that lacks a value must not be cached")


@test
def from_postgres_copies_and_streams_the_same_values():
    """Whatever the server's formats and the names are. Over TLS, with a password."""
    table = '"a b"."T\'"";%s"'
    with rig('''CREATE SCHEMA "a b"; CREATE DOMAIN age AS int;
                CREATE TABLE %s ("i""d" int PRIMARY KEY, f float8, n numeric, b bool, j jsonb, t timestamptz,
                                 y bytea, a int[], d age, s text, g int GENERATED ALWAYS AS (d + 1) STORED);
                ALTER TABLE %s REPLICA IDENTITY FULL''' % (table, table),
             password="secret", tls=True, datestyle="German", timezone="Asia/Tokyo", extra_float_digits=-3) as r:
        insert = (" VALUES (%d, 0.1::float8 + 0.2, 'NaN', true, '{\"k\": [1]}', '2020-01-02 03:04Z',"
                  " 'x', '{1,2}', 7, E'\\u00e9\"\\n'), (%d, '-Infinity', -1.50, false, NULL, NULL, NULL, NULL, NULL, "
                  + LARGE + ");")
        r.follow("json", table + '=v:{i"d}')
        r.sql("INSERT INTO " + table + insert % (1, 2))
        r.once()
        r.sql("INSERT INTO " + table + insert % (3, 4) + "UPDATE " + table + " SET b = b WHERE NOT b AND \"i\"\"d\" = 4")
        r.once()
        values = [r.call("GET", "v:%d" % i).partition(b",")[2] for i in (1, 2, 3, 4)]
        expect_equal(values[2:], values[:2], "the streamed values")
        expect_equal(json.loads(r.call("GET", "v:1")),
                     {'i"d': 1, "f": 0.1 + 0.2, "n": "NaN", "b": True, "j": {"k": [1]}, "t": "2020-01-02 03:04:00+00",
                      "y": "\\x78", "a": "{1,2}", "d": 7, "s": 'é"\n', **({"g": 8} if r.pg.version >= 18 else {})},
                     "the first row")
        expect(values[1].startswith(b'"f":"-Infinity","n":-1.50,"b":false,"j":null'), "the second row: %.99r", values[1])
        r.follow("json", table + '=v:{i"d}', conninfo="password=wrong")
        r.stops("password authentication failed")
        r.follow("json", table + '=v:{i"d}', conninfo="password='wrong '")
        r.stops("the password has a blank")


@test
def from_postgres_check_prints_the_missing_sql():
    """That SQL is enough, and nothing is published before: that would make updates fail."""
    with rig('CREATE TABLE "Users" (id int PRIMARY KEY, mail text UNIQUE, age int); CREATE ROLE "the app" LOGIN;'
             "INSERT INTO \"Users\" VALUES (1, 'a'); CREATE UNLOGGED TABLE scratch (id int PRIMARY KEY)",
             wal_level="replica") as r:
        for table, text in (("nothing=u:{id}", "does not exist"), ("scratch=u:{id}", "not a logged table"),
                            ('"Users"=u:{x}', "names a column"), ('"Users"=u:{age}', "could share a key"),
                            ("a;b c=u:{id}", "the table a;b c" if r.pg.version >= 16 else "--table a;b c")):
            r.follow("hash", table)
            r.stops(text, "--check")
        r.follow("hash", '"a\nDROP TABLE b; --"=u:{id}')
        printed = r.stops("wal_level", "--check")
        expect("\nDROP" not in printed, "a name has left its comment: %s", printed)
        r.follow("hash", '"Users"=user:{mail}')
        r.stops("ALTER SYSTEM SET wal_level = logical;")
        expect_equal(r.sql("SELECT * FROM pg_publication"), [], "publications")
        r.follow("hash", '"Users"=user:{mail}', conninfo="user='the app'")
        printed = r.stops('ALTER ROLE "the app" REPLICATION;', "--check")
        r.sql(printed[printed.index("-- wal_level"):printed.rindex(";") + 1])
        r.pg.kill()
        del r.pg.settings["wal_level"]
        r.pg.start()
        r.once("--check")
        r.once()
        r.sql("UPDATE \"Users\" SET mail = 'b'")
        r.once()
        expect_equal(r.hashes(), {"user:b": {"id": "1", "mail": "b"}}, "the cache")


@test
def from_postgres_notices_ddl():
    """While it runs and while it does not, and although no change follows."""
    with rig() as r:
        r.after("")
        r.after("VACUUM FULL users; CREATE INDEX ON users (name); ANALYZE users; UPDATE users SET name = 'c'")
        r.after("ALTER TABLE users ADD age int DEFAULT 3", anew=True)
        r.after("ALTER PUBLICATION %s DROP TABLE users; DELETE FROM users WHERE id = 1;"
                "ALTER PUBLICATION %s ADD TABLE users" % (SLOT, SLOT), anew=True)
        with r.connector() as c:
            r.wait_streaming(c)
            r.live(c, "ALTER TABLE users ALTER age TYPE int USING age + 1")
            r.live(c, "ALTER TABLE users DROP age; INSERT INTO users VALUES (5, 'e')")
            r.live(c, "BEGIN; DROP TABLE users; %s COMMIT" % USERS)
            r.live(c, "DROP PUBLICATION %s; UPDATE users SET name = 'z'" % SLOT)
            r.sql("ALTER PUBLICATION %s SET TABLE users WHERE (id > 1)" % SLOT)
            expect(c.wait_exit() == 1 and "has a row filter" in c.log(), "a row filter must stop it")
        r.sql("ALTER PUBLICATION %s SET TABLE users; ALTER TABLE users RENAME TO people" % SLOT)
        r.stops("the table users does not exist")


@test
def from_postgres_notices_ddl_before_the_copy():
    """The slot waits for a transaction, which then drops a column that was to be copied."""
    with rig() as r, subprocess.Popen(r.pg.psql(), stdin=subprocess.PIPE, stdout=subprocess.DEVNULL, text=True) as migration:
        print("BEGIN; SELECT pg_current_xact_id();", file=migration.stdin, flush=True)
        wait_for(lambda: r.sql("SELECT 1 FROM pg_stat_activity WHERE backend_xid IS NOT NULL AND query LIKE '%xact_id();'"),
                 what="the open transaction")
        with r.connector() as c:
            c.wait_log("creating the slot")
            migration.communicate("ALTER TABLE users DROP name; COMMIT;")
            r.live(c, "")


@test
def from_postgres_notices_altered_types():
    """They change the text of rows, however deep they are in a column's type. Other types don't count."""
    with rig("CREATE TYPE mood AS ENUM ('sad'); CREATE TYPE other AS ENUM ('x'); CREATE TYPE size AS ENUM ('s');"
             "CREATE TYPE span AS RANGE (subtype = size); CREATE DOMAIN spans AS span_multirange;"
             "CREATE TYPE box AS (sizes spans[]); CREATE TABLE users (id int PRIMARY KEY, mood mood, box public.box);"
             "INSERT INTO users VALUES (1, 'sad', ROW(ARRAY['{[s,s]}'::spans]))") as r:
        r.rows = lambda: {"user:" + row[0]: dict(zip(("id", "mood", "box"), row)) for row in r.sql("SELECT * FROM users")}
        r.after("")
        r.after("ALTER TYPE other RENAME VALUE 'x' TO 'y'; ALTER TYPE mood RENAME TO temper")
        r.after("ALTER TYPE temper RENAME VALUE 'sad' TO 'brief'; UPDATE users SET id = 2;"
                "ALTER TYPE temper RENAME VALUE 'brief' TO 'sad'", anew=True)
        r.after("ALTER TYPE public.box ADD ATTRIBUTE weight int", anew=True)
        with r.connector() as c:
            c.wait_active()
            r.live(c, "ALTER TYPE size RENAME VALUE 's' TO 'small'")


@test
def from_postgres_invalidates_rows_of_a_former_partition():
    """No check of the catalog has seen the partition. Other tables of the publication change no key."""
    with rig("CREATE TABLE users (id int PRIMARY KEY, name text) PARTITION BY RANGE (id);"
             "CREATE TABLE other (id int PRIMARY KEY); CREATE PUBLICATION %s FOR TABLE users, other" % SLOT) as r:
        r.follow("invalidate", "users=user:{id}")
        r.once()
        r.sql("CREATE TABLE brief PARTITION OF users FOR VALUES FROM (0) TO (10); INSERT INTO users VALUES (1, 'a');"
              "CREATE TABLE guest (name text, id int PRIMARY KEY);"
              "ALTER TABLE users ATTACH PARTITION guest FOR VALUES FROM (10) TO (20); INSERT INTO users VALUES (11, 'b');"
              "INSERT INTO other VALUES (2); TRUNCATE other")
        r.call("MSET", "user:1", "a", "user:11", "b", "user:2", "stays")
        r.sql("DROP TABLE brief; ALTER TABLE users DETACH PARTITION guest")
        r.once()
        expect_equal(r.keys("user:"), ["user:2"], "the keys")


@test
def from_postgres_follows_partitions():
    with rig("CREATE TABLE users (id int PRIMARY KEY, name text) PARTITION BY RANGE (id);"
             "CREATE TABLE low (name text, id int NOT NULL);"
             "ALTER TABLE users ATTACH PARTITION low FOR VALUES FROM (0) TO (10);"
             "INSERT INTO users VALUES (1, 'a'), (2, 'b')") as r:
        r.after("")
        r.after("CREATE TABLE mid PARTITION OF users FOR VALUES FROM (10) TO (20);"
                "UPDATE users SET id = 11 WHERE id = 1; INSERT INTO users VALUES (3, 'c')")
        with r.connector() as c:
            r.wait_streaming(c)
            r.live(c, "CREATE TABLE high PARTITION OF users FOR VALUES FROM (20) TO (30);"
                      "INSERT INTO users VALUES (21, 'd')")
            expect(ANEW not in c.log(), "a new partition needs no copy")
            c.stop()
        r.after("TRUNCATE mid", anew=True)
        r.after("ALTER TABLE users DETACH PARTITION high", anew=True)
        r.after("ALTER TABLE users ATTACH PARTITION high FOR VALUES FROM (20) TO (30)", anew=True)
        r.after("BEGIN; CREATE TABLE loaded (LIKE users); INSERT INTO loaded VALUES (31, 'not in the stream');"
                "ALTER TABLE users ATTACH PARTITION loaded FOR VALUES FROM (30) TO (40); COMMIT", anew=True)


@test
def from_postgres_begins_anew_when_changes_are_lost():
    """A slot that is ahead, dropped or invalidated, but not another timeline. Another database system stops it."""
    with rig(max_slot_wal_keep_size="1MB") as r:
        r.after("")
        key, = (key for key in r.keys("lockstep-sync:") if key.endswith("position"))
        old = r.call("GET", key)
        with r.connector() as c:
            r.live(c, "DELETE FROM users WHERE id = 1")
            r.wait_confirmed(c)
            c.stop()
        r.call("SET", key, old)
        expect("ahead of the stored position" in r.once(), "the reason")
        wait_for(lambda: r.sql("SELECT 1 FROM pg_replication_slots WHERE NOT active"), what="a free slot")
        r.sql("UPDATE users SET name = name; SELECT pg_switch_wal(); CHECKPOINT;" * 3)
        expect_equal(r.sql("SELECT wal_status FROM pg_replication_slots"), [("lost",)], "the slot")
        r.after("UPDATE users SET name = 'lost'", anew=True)
        wait_for(lambda: r.sql("SELECT 1 FROM pg_replication_slots WHERE NOT active"), what="a free slot")
        r.after("DELETE FROM users; SELECT pg_drop_replication_slot('%s')" % SLOT, anew=True)
        r.pg.kill()
        r.pg.as_owner("touch", r.pg.data + "/standby.signal")
        r.pg.start()
        r.sql("SELECT pg_promote()")
        r.after("INSERT INTO users VALUES (3, 'c')")
        r.pg.kill()
        r.pg.create()
        r.pg.start()
        r.sql(USERS)
        r.stops("another database system")
        r.once("--reset")
        expect_equal(r.hashes(), r.rows(), "the cache")


@test
def from_postgres_survives_a_crash_and_a_paused_copy():
    """It repeats no change, and releases the WAL of other tables."""
    with rig() as r, r.connector() as first:
        r.wait_streaming(first)
        r.live(first, "INSERT INTO users VALUES (3, 'c')")
        r.call("HSET", "user:3", "name", "a repeated insert would undo this")
        r.pg.kill()
        r.pg.start()
        r.sql("INSERT INTO users VALUES (4, 'd')")
        wait_for(lambda: r.call("EXISTS", "user:4"), what="a change after the crash", check=first.check_alive)
        expect(r.call("HGET", "user:3", "name") != b"c", "the insert was repeated")
        first.pause()
        with r.connector("--lease-ms", 600000) as second:  # no stall gives it back to the first
            r.live(second, "UPDATE users SET name = 'e'")
            first.resume()
            wait_for(lambda: first.metrics()["lockstep_sync_standby"], what="a standby", check=first.check_alive)
            r.sql("CREATE TABLE other AS SELECT generate_series(1, 10000)")
            r.wait_confirmed(second, "restart_lsn", meanwhile="CHECKPOINT;")
            expect(ANEW not in first.log() + second.log(), "no copy was needed")
            first.kill()
            second.pause()
            r.call("DEL", "lockstep-sync:{from_postgres}:lease")
            r.sql("CREATE ROLE app LOGIN REPLICATION; GRANT SELECT ON users TO app")
            r.follow("hash", "users=user:{id}", conninfo="user=app")  # may not end a superuser's connection
            with r.connector() as third:
                third.wait_log("another connection holds the slot")
                second.kill()
                r.live(third, "UPDATE users SET name = 'f'")


@test
def from_postgres_invalidates_only_what_is_visible():
    """A commit that waits for a standby is decoded, but a client would still read the old row and cache it."""
    with rig(synchronous_standby_names="absent", synchronous_commit="local") as r:
        r.follow("invalidate", "users=user:{id}")
        r.once()
        r.call("MSET", "user:1", "a", "user:2", "b")
        with r.connector("--timeout-ms", "1000") as c:
            r.wait_streaming(c)
            update = "SET synchronous_commit = on; UPDATE users SET name = 'x' WHERE id = 1"
            with subprocess.Popen([*r.pg.psql(), "-c", update], stderr=subprocess.DEVNULL):
                try:
                    c.wait_log("not visible yet")
                    expect_equal(r.keys("user:"), ["user:1", "user:2"], "the keys before the commit is visible")
                finally:
                    r.sql("SELECT pg_cancel_backend(pid) FROM pg_stat_activity WHERE wait_event = 'SyncRep'")
            wait_for(lambda: r.keys("user:") == ["user:2"], what="the invalidation", check=c.check_alive)
        r.follow("invalidate", "users=user:{id}", conninfo="application_name=absent")
        r.stops("synchronous_standby_names matches the connector", "--check")


@test
def from_postgres_resumes_a_copy_and_a_large_transaction():
    """The copy begins again, the transaction goes on where it was, and small transactions are not split."""
    count = 40000
    with rig(USERS + "INSERT INTO users SELECT generate_series(3, %d), 'old';" % count +
             "CREATE TABLE last (id int UNIQUE); ALTER TABLE last REPLICA IDENTITY FULL;"
             "INSERT INTO last VALUES (1)") as r:
        r.follow("hash", "users=user:{id}", "last=last:{id}")

        def values(name):
            client = r.cluster.nodes[0].client()
            with client:
                found = 0
                for first in range(1, count + 1, 1000):
                    requests = (client.encode("HGET", "user:%d" % i, "name") for i in range(first, first + 1000))
                    client.socket.sendall(b"".join(requests))
                    found += sum(client.read() == name for _ in range(1000))
                return found

        open_ledger(r.cluster.nodes[0], "last:1")
        r.stops("INUSE")
        expect(r.call("EXISTS", "user:1"), "the copy was to be interrupted")
        r.call("LEDGER.TRANSFER", "last:1", "out", "ada", "bank", 1)
        r.sql("DELETE FROM last; DELETE FROM users WHERE id = 1")
        r.once()
        expect_equal((r.call("EXISTS", "user:1"), values(b"old")), (0, count - 2), "the cache after the copy")

        r.sql("UPDATE users SET name = 'new'")
        obstacle = "user:%d" % (count // 2)
        r.call("DEL", obstacle)
        open_ledger(r.cluster.nodes[0], obstacle)
        r.stops("INUSE")
        r.call("LEDGER.TRANSFER", obstacle, "out", "ada", "bank", 1)
        log = r.once()
        done = int(log.partition("resuming at ")[2].split()[0].rpartition(":")[2])
        expect(0 < done < count - 1, "the transaction was to be interrupted: %s", log)
        expect("done: %d changes written" % (count - 1 - done) in log, "exactly the rest must be written: %s", log)
        expect_equal(values(b"new"), count - 1, "the cache after the transaction")

        r.sql("".join("UPDATE users SET name = 'small' WHERE id BETWEEN %d AND %d;" % (i, i + 2999)
                      for i in range(2, 30000, 3000)))
        with r.connector() as c:
            wait_for(lambda: c.metrics()["lockstep_sync_changes_total"] == 30000, what="all changes", check=c.check_alive)
            metrics = c.metrics()
            expect(metrics["lockstep_sync_batches_total"] > 1, "the transactions were to fill several batches")
            expect_equal(metrics["lockstep_sync_split_transactions_total"], 0, "split transactions")
