"""`lockstep ledger`, and ledgers in `lockstep import`."""

import contextlib
import csv
import hashlib
import json
import os
import subprocess
import threading
import time
import uuid
from pathlib import Path

from cluster import HOST, PATIENCE, Cluster, Process, lockstep_path, wait_for
from harness import cluster_test, expect, expect_equal, test
from shards import ShardedCluster, insist, key_slot
from storage import FakeStorage, MinIO, environment, once
from test_tls import TlsCluster

ODD = b"\xff\x00\x1b[2J\n"
LARGE = 2 ** 127 - 1


def as_map(reply):
    return {name.decode(): value for name, value in zip(reply[::2], reply[1::2])}


def uuid7():
    return str(uuid.UUID(int=time.time_ns() // 10 ** 6 << 80 | 7 << 76 | 2 << 62 | uuid.uuid4().int % 2 ** 62))


def write_lines(path, records):
    """With a checksum that matches."""
    body = "".join(json.dumps(record, separators=(",", ":"), ensure_ascii=False) + "\n" for record in records).encode()
    path.write_bytes(body + b'{"type":"end","sha256":"%s"}\n' % hashlib.sha256(body).hexdigest().encode())


def read_lines(path):
    return [json.loads(line) for line in path.read_bytes().splitlines()[:-1]]


class Books:
    """A ledger, its archive, and the command line."""

    def __init__(self, cluster, key="books", db=0, place=None, env=None):
        self.cluster, self.key, self.db, self.env = cluster, key, db, env
        self.dir = Path(cluster.dir)
        self.place = place or self.dir / "archive"

    def pipeline(self, commands):
        def attempt():
            with self.cluster.live()[0].client() as client:
                replies = client.pipeline([("SELECT", self.db), *commands])
            for reply in replies:
                if isinstance(reply, Exception):
                    raise reply
            return replies[1:]
        return insist(attempt)

    def call(self, command, *words):
        return self.pipeline([("LEDGER." + command, self.key, *words)])[0]

    def open(self, *config):
        if config:
            self.call("CONFIG", *config)
        self.call("OPEN", "bank", "NOFLOOR")
        for name in ("ann", "bob"):
            self.call("OPEN", name)
        return self

    def pay(self, count=1, to="ann"):
        """Returns the time of the last transfer."""
        replies = self.pipeline([("LEDGER.TRANSFER", self.key, uuid7(), "bank", to, 10) for _ in range(count)])
        return int(replies[-1].split(b"-")[0])

    def info(self):
        return as_map(self.call("INFO"))

    def wait_trimmed(self):
        wait_for(lambda: self.info()["entries"] == 0, what="the journal to be trimmed")

    def argv(self, *words):
        return [lockstep_path(), *map(str, words), "--addr", ",".join(f"{HOST}:{node.port}" for node in self.cluster.nodes)]

    def lockstep(self, *words, code=0, says=""):
        done = subprocess.run(self.argv(*words), capture_output=True, text=True, env=self.env, timeout=4 * PATIENCE,
                              check=False)
        text = done.stdout + done.stderr
        expect(done.returncode == code and says in text, "%s: wanted %d and %r, got %d:\n%s", words, code, says,
               done.returncode, text[-2000:])
        return done.stdout

    def run(self, action, *words, **expected):
        return self.lockstep("ledger", action, self.key, "--db", self.db, *words, **expected)

    def code(self, action, *words):
        return subprocess.run(self.argv("ledger", action, self.key, "--db", self.db, *words), capture_output=True,
                              env=self.env, timeout=4 * PATIENCE, check=False).returncode

    def json(self, *words, **expected):
        return json.loads(self.run(*words, "--json", **expected))

    def archive(self, *words, **expected):
        self.run("archive", self.place, "--once", *words, **expected)

    def audit(self, *words, **expected):
        return self.run("audit", "--archive", self.place, *words, **expected)

    @contextlib.contextmanager
    def archiver(self):
        """Ends with SIGKILL."""
        process = Process(self.argv("ledger", "archive", self.key, self.place), self.dir / "archiver.log", env=self.env)
        try:
            yield process
        finally:
            status = process.exit_status()
            process.kill()
            expect(not status, "the archiver has ended: %s", process.log_text())

    def files(self):
        return sorted(self.place.glob("*/*.jsonl"))

    def expect_archived(self):
        self.wait_trimmed()
        numbers = [int(record["n"]) for path in self.files() for record in read_lines(path)[1:]]
        expect(numbers == list(range(1, self.info()["added"] + 1)), "the archive has a gap or a duplicate")
        self.audit()


@cluster_test(1)
def ledger_listings_keep_text_and_amounts(cluster):
    books = Books(cluster, db=3).open("WIDE")
    books.call("OPEN", ODD, "META", "grün\u202e")
    for i in range(3):
        books.call("TRANSFER", f"=in{i}", "bank", "ann", LARGE, "DATA", ODD)
        books.call("TRANSFER", f"out{i}", "ann", "bank", LARGE, "DATA", 'a,"b";@c')
    listed, = json.loads(books.lockstep("ledger", "list", "--json"))["ledgers"]
    expect_equal([listed[name] for name in ("db", "ledger", "accounts", "flags")], [3, "books", 4, "wide"], "the list")
    odd = books.json("accounts")["accounts"][-1]
    expect_equal((odd["account-hex"], odd["metadata"]), (ODD.hex(), "grün\u202e"), "the last account")
    expect_equal(books.run("accounts", says=r"\xff\x00\x1b[2J\x0a").count("\n"), 5, "lines of the table")
    expect_equal(len(books.json("accounts", "--match", "b*")["accounts"]), 2, "accounts that match")
    expect_equal(books.json("statement", "bank")["debits"], str(3 * LARGE), "a total above 128 bits")
    rows = list(csv.DictReader(books.run("statement", "bank", "--csv").splitlines()))
    expect_equal((rows[0]["id"], rows[0]["balance"], rows[1]["data"]), ("'=in0", str(-LARGE), 'a,"b";\'@c'), "cells")
    books.archive()
    books.audit()
    expect_equal(books.json("statement", "ann", "--archive", books.place, "--offline"), books.json("statement", "ann"),
                 "the statement from the archive")


@cluster_test(1)
def ledger_command_line_is_checked(cluster):
    books = Books(cluster).open()
    for text, first, last in [("2024-02", "2024-02-01T00:00:00.000Z", "2024-02-29T23:59:59.999Z"),
                              ("2024-02-05:00", "2024-02-01T05:00:00.000Z", "2024-03-01T04:59:59.999Z"),
                              ("2024-05:00", "2024-01-01T05:00:00.000Z", "2025-01-01T04:59:59.999Z"),
                              ("2024-03-31+02:00", "2024-03-30T22:00:00.000Z", "2024-03-31T21:59:59.999Z"),
                              ("2024-03-01T17:30:00,123456789+0530", "2024-03-01T12:00:00.123Z", "2024-03-01T12:00:00.123Z"),
                              ("2024-12-31 23:59-05:00", "2025-01-01T04:59:00.000Z", "2025-01-01T04:59:59.999Z")]:
        statement = books.json("statement", "ann", "--from", text, "--to", text)
        expect_equal((statement["from"], statement["to"]), (first, last), text)
    for text in ("2023-02-29", "01/02/2024", "20240201", "1700000000", "2024-01-01T24:00", "2024-01-01T10:00:61"):
        books.run("statement", "ann", "--from", text, code=2, says=text)
    books.run("statement", "ann", "--from", "today", "--to", "2024", code=2, says="later than")
    books.run("statement", code=2, says="KEY ACCOUNT")
    books.run("audit", "--to", "2024", code=2, says="no option --to")
    books.run("archive", books.place, "--adopt", code=2, says="need --once")
    books.run("statement", "nobody", code=1, says="no account")
    books.audit(code=1, says="archive.json")
    Books(cluster, "absent").run("accounts", code=1, says="NOLEDGER")


@cluster_test(1)
def ledger_statement_and_find_read_the_archive(cluster):
    """Trimming changes no statement."""
    books, hold, times = Books(cluster).open("KEEP", 3600, "TIMEDIDS"), uuid7(), []
    for count, to in ((1200, "ann"), (2, "bob"), (3, "ann"), (1, "ann")):
        times.append(books.pay(count, to))
        books.call("TRANSFER", hold, "ann", "bob", 7, "AND", "ann", "bank", 2, "PENDING", 3600)
        books.archive()
    periods = [(name, "--from", first, "--to", last) for name in ("ann", "bob")
               for first in (0, times[1], times[2]) for last in times if first <= last]
    before = [books.json("statement", *period) for period in periods]
    books.call("CONFIG", "KEEP", 1)
    books.wait_trimmed()
    books.audit()
    books.call("POST", hold, "AMOUNTS", 2, 5, 0)
    for period, statement in zip(periods, before):
        for more in ((), ("--offline",)):
            expect(books.json("statement", *period, "--archive", books.place, *more) == statement, "%s %s", period, more)
    expect_equal(books.json("statement", "ann", "--archive", books.place)["closing"], "12035", "with the journal")
    expect_equal(books.run("statement", "ann", code=1, says="give --archive"), "", "a partial statement")
    found = books.json("find", hold, "--archive", books.place)["entries"]
    expect_equal([entry["amount"] for entry in found], ["7", "2", "5", "0"], "the hold and its post")
    books.run("find", uuid7(), "--archive", books.place, code=3)
    books.run("find", uuid7(), code=4, says="MAY HAVE PAID")
    books.audit()
    books.run("audit", code=4, says="no --archive")


@cluster_test(1)
def ledger_audit_finds_damage(cluster):
    books = Books(cluster).open("KEEP", 3600)
    for i in range(3):
        books.call("TRANSFER", f"hold{i}", "bank", "bob", 4, "PENDING", 3600)
        books.pay(3)
        books.archive()
    first, middle, last = books.files()

    @contextlib.contextmanager
    def changed(path):
        saved, records = path.read_bytes(), read_lines(path)
        path.unlink()
        yield saved, records
        path.write_bytes(saved)

    with changed(last):
        books.audit(code=3, says="newest files are missing")
        books.archive(code=1, says="has acknowledged")
    books.call("CONFIG", "KEEP", 1)
    books.wait_trimmed()
    with changed(middle) as (saved, records):
        books.audit(code=3, says=middle.name + " is missing")
        books.run("statement", "ann", "--archive", books.place, code=1, says="is missing")
        for damaged in (b"", saved[:-30], saved.replace(b"hold1", b"hold9"), first.read_bytes()):
            middle.write_bytes(damaged)
            books.audit(code=3, says=middle.name + " is damaged")
        write_lines(middle, [*records[:-1], records[-1] | {"data": "forged"}])
        books.audit(code=3, says="checksum of the file before")
    with changed(last) as (_, (header, hold, one, two, three)):
        books.audit(code=3, says="missing from the archive")
        books.archive(code=1, says="neither in")
        richer = {"amount": "11", "from-balance": "-91", "to-balance": "91"}
        for forged, says in [([hold, one, three], "are missing"), ([hold, one, one, two, three], "repeats"),
                             ([hold, one | {"amount": "11"}, two, three], 'the balance of "ann"'),
                             ([hold | {"amount": "5"}, one, two, three], 'reserve of "bank" is 12'),
                             ([hold | {"to": "eve"}, one, two, three], "which the ledger lacks"),
                             ([hold, one, two, three | richer], 'ledger\'s balance of "ann" is 90')]:
            write_lines(last, [header, *forged])
            books.audit(code=3, says=says)
    with changed(first):
        books.audit(code=4, says="before the archive's first file")
        books.run("statement", "ann", "--archive", books.place, code=1, says="complete only from")
    books.audit()


@cluster_test(1)
def ledger_archive_continues_in_the_next_directory(cluster):
    """Also after a crash that left the directory with only a temporary file."""
    books = Books(cluster).open("KEEP", 3600)
    books.archive()
    path, = books.files()
    header, *entries = read_lines(path)
    write_lines(path.rename(path.with_name("000000999.jsonl")), [header | {"number": "999"}, *entries])
    (books.place / "000001").mkdir()
    (books.place / "000001/000001000.jsonl.part-abcdef").write_text("{")
    books.pay()
    books.archive("--reindex")
    expect_equal([name for name in os.listdir(books.place / "000001") if "jsonl" in name], ["000001000.jsonl"], "the files")
    books.audit(says="000001000.jsonl")


@cluster_test(1)
def ledger_archive_refuses_other_histories(cluster):
    books = Books(cluster).open("KEEP", 3600)
    books.archive()
    Books(cluster, "other").open().archive(code=1, says="each ledger needs its own")
    Books(cluster, db=1).open().archive(code=1, says="each ledger needs its own")
    Books(cluster, place=books.dir / "second").archive(code=1, says="another --consumer")
    Books(cluster, place=books.dir / "second").archive("--consumer", "second")
    books.pay(2)
    books.run("export", books.dir / "old")
    books.pay(2)
    books.archive()
    books.call("DROP", "FORCE")
    books.run("import", books.dir / "old")
    for _ in range(3):  # the journal is shorter than the archive, as long, and longer
        books.archive(code=1, says="move the files after 000000/000000001.jsonl")
        books.audit(code=1, says="restored from a backup")
        books.pay(2)
    books.files()[1].unlink()
    books.archive()
    books.audit()


@cluster_test(3, flags=["--read-mode", "stale"])
def ledger_archivers_survive_kills(cluster):
    """Two run at once. Audits of several pages of accounts agree while transfers and trimming go on."""
    books, stop = Books(cluster).open("KEEP", 1), threading.Event()
    books.pipeline([("LEDGER.OPEN", "books", f"a{i}") for i in range(2500)])
    books.archive()

    def pay():
        while not stop.wait(0.005):
            books.pay(10, f"a{time.time_ns() % 2500}")

    payer = threading.Thread(target=pay)
    with books.archiver() as survivor:
        payer.start()
        try:
            for kills_leader in (False, True, False):
                with books.archiver():
                    if kills_leader:
                        cluster.leader().kill()
                    count = len(books.files())
                    wait_for(lambda count=count: len(books.files()) > count, what="another file")
                    books.audit()
        finally:
            stop.set()
            payer.join()
        books.archive()
        books.expect_archived()
        expect_equal(survivor.stop(), 0, "the exit code after SIGTERM")


@cluster_test(1)
def ledger_archive_frees_a_full_node(cluster):
    books, node = Books(cluster).open("KEEP", 1), cluster.leader()
    books.pay(5000)
    node.call("CONFIG", "SET", "maxmemory", 1000)
    with node.client() as client:
        wait_for(lambda: "OOM" in str(client.pipeline([("LEDGER.TRANSFER", "books", uuid7(), "bank", "ann", 1)])))
    books.archive()
    books.expect_archived()


@cluster_test(1)
def ledger_archive_in_failing_storage(cluster):
    def is_segment(handler):
        return handler.command == "PUT" and handler.name.endswith(".jsonl")

    def lose_answer(handler):
        handler.server.objects[handler.name] = handler.body
        handler.drop()

    def ignore_condition(handler):
        del handler.headers["If-None-Match"]

    with FakeStorage(once(is_segment, lose_answer)) as storage:
        books = Books(cluster, place="s3://bucket/a&b ö/", env=environment(storage.port)).open("KEEP", 1)
        for _ in range(3):
            books.pay()
            books.archive()
        storage.faults = [lambda handler: is_segment(handler) and not handler.refuse(403, "AccessDenied")]
        books.pay(2)
        with books.archiver() as archiver:
            wait_for(lambda: "AccessDenied" in archiver.log_text(), what="the archiver to report the outage")
            expect_equal(as_map(books.info()["consumers"][0])["lag"], 2, "entries that are not acknowledged")
            storage.faults = []
            books.wait_trimmed()
        books.audit(says="000000004.jsonl")
        storage.faults = [ignore_condition]
        books.archive(code=1, says="ignores If-None-Match")


@cluster_test(1)
def ledger_archive_in_a_real_storage(cluster):
    with MinIO(cluster.dir) as storage:
        books = Books(cluster, place="s3://backups/a&b ö", env=environment(storage.port)).open("KEEP", 1)
        for _ in range(3):
            books.pay()
            books.archive()
        books.wait_trimmed()
        books.audit(says="000000003.jsonl")


@cluster_test(1)
def ledger_export_and_import(cluster):
    books, copy = Books(cluster).open("KEEP", 1, "WIDE"), Books(cluster, "copy", db=2)
    path, saved = books.dir / "books.jsonl", books.dir / "saved.jsonl"
    books.call("OPEN", ODD, "META", "grün")
    books.call("LIMIT", "ann", 86400, "COUNT", 5)
    paid = books.call("TRANSFER", "old", "bank", "ann", 2 ** 100)
    books.call("TRANSFER", "hold", "ann", ODD, 3, "PENDING", 3600, "DATA", ODD)
    books.archive()
    books.wait_trimmed()
    books.pay(3)
    books.lockstep("backup", books.dir / "backup")
    books.run("export", path, "--backup", books.dir / "backup")
    books.run("export", path, code=1, says="never replaces")
    copy.run("export", saved, code=1, says="no ledger")
    text = path.read_bytes()
    lines = text.splitlines(keepends=True)
    for damaged, says in [(b"", "no records"), (b"".join(lines[:-1]), "truncated"), (text[:-9], f"line {len(lines)}:"),
                          (text.replace("grün".encode(), b"blau"), "checksum does not match"),
                          (text + text, f"line {len(lines) + 1}:"), (text.decode().encode("utf-16"), "UTF-16"),
                          (b"".join([*lines[:2], b'{"type":"account","name":"x","balance":"1,5"}\n', *lines[2:]]),
                           "line 3:")]:
        saved.write_bytes(damaged)
        copy.run("import", saved, code=1, says=says)
        expect_equal(copy.pipeline([("DBSIZE",)]), [0], "keys after a refused import")
    with subprocess.Popen(copy.argv("ledger", "import", "copy", "-", "--db", 2), stdin=subprocess.PIPE) as interrupted:
        wait_for(lambda: "importing" in books.lockstep("ledger", "list"), what="the import to begin")
        interrupted.kill()
    saved.write_bytes("".join(json.dumps(json.loads(line)) + " \r\n\r\n" for line in lines).encode("utf-8-sig"))
    copy.run("import", saved)
    copy.run("import", path, says="imported before")
    expect_equal(copy.json("accounts"), books.json("accounts"), "the accounts")
    expect_equal(copy.call("TRANSFER", "old", "bank", "ann", 2 ** 100), paid, "a retry")
    copy.call("POST", "hold")
    copy.run("import", path, code=1, says="LEDGER.DROP")
    expect_equal(copy.call("BALANCE", ODD), [[b"3", b"0"]], "the balance after a refused import")


@cluster_test(1)
def ledger_import_of_opening_balances(cluster):
    books = Books(cluster)
    path = books.dir / "opening.jsonl"
    for balance, code in ((6, 1), (5, 0)):
        path.write_text('{"type": "ledger"}\n{"name": "bank", "balance": -5, "floor": "none", "type": "account"}\n'
                        '{"type": "account", "name": "ann", "unit": null, "balance": %d}' % balance)
        books.run("import", path, "--edited", code=code)
    books.pay()
    books.run("audit", code=4, says="no entry explains")


@test
def ledger_tools_with_shards_and_regions():
    with ShardedCluster([2, 2], regions=("eu", "us")) as cluster, Cluster(1) as target:
        books = Books(cluster, cluster.key_in(cluster.first, "us:"))
        books.lockstep("prefix", "give", "us:", "us")
        books.open("KEEP", 1)
        far = Books(cluster, cluster.key_in(cluster.shards[1]), db=5).open()
        far.pay()
        with books.archiver():
            books.pay(100)
            wait_for(books.files)
            cluster.move(str(key_slot(books.key)), cluster.shards[1])
            books.pay(100)
            books.expect_archived()
        expect_equal(books.lockstep("ledger", "list").count("\n"), 3, "lines of the list")
        books.lockstep("backup", books.dir / "backup")
        expect_equal(books.json("export", books.dir / "a", "--backup", books.dir / "backup")["records"],
                     books.json("export", books.dir / "b")["records"], "records in the backup and in the cluster")
        Books(target).lockstep("import", "--from", f"{HOST}:{cluster.nodes[0].port}", says="2 keys are equal")
        expect_equal(Books(target, far.key, db=5).json("accounts"), far.json("accounts"), "the accounts")
        Books(target, books.key, place=books.place).audit()


@test
def import_brings_ledgers_and_keeps_money():
    """The source has TLS and a password, the target neither."""
    with TlsCluster(1) as source, Cluster(1) as target:
        authority = source.authority
        books = Books(source, env=dict(authority.environment(), LOCKSTEP_PASSWORD="secret")).open()
        books.pay(3)
        books.pipeline([("SET", "plain", 1), ("CONFIG", "SET", "requirepass", "secret")])
        copy = Books(target, env=dict(os.environ, REDISCLI_AUTH="secret"))
        words = ("import", "--replace", "--from", f"{HOST}:{source.nodes[0].port}", "--from-cacert", authority.ca,
                 "--from-cert", authority.path("app.crt"), "--from-key", authority.path("app.key"))
        copy.pipeline([("SET", "books", "replaced")])
        for _ in range(2):
            copy.lockstep(*words, says="2 keys are equal")
        expect_equal(copy.json("statement", "ann"), books.json("statement", "ann"), "the statement")
        copy.pay()
        copy.lockstep(*words, code=3, says="LEDGER.DROP")
        expect_equal(copy.call("BALANCE", "ann"), [[40, 0]], "the target's money")
