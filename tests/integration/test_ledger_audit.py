"""A ledger's hash chain, and the index and checkpoints of its archive."""

import datetime
import hashlib
import json
import os
import random
import shutil
import time
import uuid

from cluster import PATIENCE, Cluster, wait_for
from faults import FaultyDisks
from harness import cluster_test, expect, expect_equal, test
from shards import ShardedCluster
from storage import FakeStorage, environment
from test_ledger_tools import Books, read_lines, uuid7, write_lines

KINDS = ["transfer", "pending", "post", "void", "timeout", None, "open", "floor", "state", "limit"]


def number(n):
    return bytes([n]) if n < 128 else bytes([n & 127 | 128]) + number(n >> 7)


def blake2b(data):
    return hashlib.blake2b(data, digest_size=32).hexdigest()


def link(previous, entry):
    """As docs/reference/ledger.md describes it."""
    amounts = [int(entry[name]) for name in ("amount", "from-balance", "to-balance")]
    texts = [entry.get(name, "").encode() for name in ("id", "from", "to", "data")]
    numbers = [KINDS.index(entry["kind"]), int(entry["left"]), int(entry["n"]), *map(int, entry["entry"].split("-")),
               *(2 * amount if amount >= 0 else -2 * amount - 1 for amount in amounts)]
    return blake2b(b"".join([bytes.fromhex(previous), *map(number, numbers), *(number(len(text)) + text for text in texts)]))


def head_of(books):
    return books.json("audit", "--archive", books.place)["head"]


def fill(books, n_files):
    for i in range(n_files):
        books.call("TRANSFER", f"hold{i}", "bank", "ann", 900, "AND", "bank", "bob", 1, "PENDING", 3600, "DATA", "ä" * 99)
        books.pay(2)
        books.call("POST" if i % 2 else "VOID", f"hold{i}")
        books.archive()


@cluster_test(1)
def ledger_hashes_are_as_the_reference_says(cluster):
    books = Books(cluster).open("KEEP", 0, "WIDE")
    books.call("TRANSFER", "wide", "bank", "ann", 2 ** 100)
    fill(books, 2)
    info = books.info()
    chain = blake2b(bytes.fromhex(info["id"].decode()) + number(0))
    for path in books.files():
        header, *entries = read_lines(path)
        expect_equal(header["hash"], chain, "the hash before " + path.name)
        for entry in entries:
            chain = link(chain, entry)
    expect_equal((info["hash"].decode(), head_of(books)), (chain, f"{info['added']}:{chain}"), "the head")


@cluster_test(1)
def ledger_head_shows_a_history_that_was_replaced_as_a_whole(cluster):
    books = Books(cluster).open("KEEP", 3600)
    books.archive()
    early = head_of(books)
    books.run("export", books.dir / "old")
    books.pay()
    books.archive()
    noted = head_of(books)
    books.audit("--offline", "--head", noted)
    books.audit("--offline", "--head", early, code=4, says="only a part")
    books.call("DROP", "FORCE")
    books.run("import", books.dir / "old")
    books.files()[1].unlink()
    books.audit("--head", noted, code=3, says="does not have entry")
    books.pay(2)
    books.archive()
    books.audit("--head", early)
    books.audit("--head", noted, code=3, says="is not that of --head")


def forge(rng, files, fork):
    """Changes the lists of records."""
    i, other = rng.sample(range(len(files)), 2)
    file = files[i]
    at, beside = rng.sample(range(1, len(file)), 2)
    kind = rng.choice(["edit", "edit", "edit", "drop", "swap", "drop file", "swap files", "fork"])
    if kind == "edit":
        file[at] |= rng.choice([{"id": "forged"}, {"data": "forged"}, {"amount": "7"}, {"entry": file[at]["entry"] + "9"},
                                {"to": "eve"}, {"note": "forged"}])
    elif kind == "drop":
        del file[at]
    elif kind == "swap":
        file[at], file[beside] = file[beside], file[at]
    elif kind == "drop file":
        del files[i]
    elif kind == "swap files":
        files[i], files[other] = files[other], files[i]
    else:
        files[i:] = fork[i:]
    return kind


def rewrite(books, files, start, renumbers):
    """With new checksums; given the first hash, also with a new chain."""
    previous, n = "", 0
    for path in books.files():
        path.unlink()
    for i, (header, *entries) in enumerate(files, 1):
        header |= {"number": str(i), "previous": previous} | ({"hash": start} if start else {})
        for entry in entries:
            n += 1
            entry |= {"n": str(n)} if renumbers else {}
            start = start and link(start, entry)
        path = books.place / f"000000/{i:09}.jsonl"
        write_lines(path, [header, *entries])
        previous = json.loads(path.read_bytes().splitlines()[-1])["sha256"]


@cluster_test(1)
def ledger_audit_passes_no_forgery(cluster):
    """With a seal; without one, so that only the chain is left; and offline with a noted head."""
    books, twin = Books(cluster).open("KEEP", 0), Books(cluster, "twin", place=Books(cluster).dir / "twin")
    books.run("export", books.dir / "export")
    twin.run("import", books.dir / "export")
    fill(twin, 5)
    fill(books, 5)
    books.wait_trimmed()
    head, start, kinds = head_of(books), books.info()["start-hash"].decode(), set()
    saved = json.dumps([[read_lines(path) for path in one.files()] for one in (books, twin)])
    for seed in range(120):
        if seed == 40:
            books.pipeline([("LEDGER.CONSUMER", "DESTROY", "books", "archive")])
            for path in books.place.glob("*/*.index"):
                path.unlink()
        rng, (files, fork) = random.Random(seed), json.loads(saved)
        options = ("--offline", "--head", head) if seed >= 80 else ()
        if seed % 40 == 0:
            rewrite(books, files, start, True)
            books.audit(*options)
        kinds.add(forge(rng, files, fork))
        rewrite(books, files, rng.choice([start, start, None]), rng.random() < 0.7)
        expect(books.code("audit", "--archive", books.place, *options) in (1, 3, 4), "seed %d: the audit", seed)
        for words in () if options else (("statement", "ann"), ("find", "forged")):
            expect(books.code(*words, "--archive", books.place) in (1, 4), "seed %d: %s", seed, words)
    expect_equal(len(kinds), 6, "kinds of forgeries")


@cluster_test(1)
def ledger_audit_does_not_rely_on_the_seal(cluster):
    books = Books(cluster).open("KEEP", 0)
    books.pay(2)
    books.archive()
    books.wait_trimmed()
    (path,), (*others, one, last) = books.files(), read_lines(books.files()[0])
    before = path.read_bytes()[-67:-3]
    write_lines(path, [*others, one | {"id": "forged"}, last])
    node, = (text.replace(before, path.read_bytes()[-67:-3]) for index in books.place.glob("*/*.index")
             if before in (text := index.read_bytes()))
    digest = hashlib.sha256(node).hexdigest()
    path.with_name(f"000000001-{digest[:16]}.index").write_bytes(node)
    books.call("ACK", "archive", last["n"], last["entry"], "SEAL", "1:" + digest)
    books.audit(code=3, says="don't have the ledger's hash")


@cluster_test(1)
def ledger_entries_from_before_the_chain_are_checked_by_journal_and_index(cluster):
    books = Books(cluster).open()
    books.pay(2)
    books.archive()
    path, = books.files()
    header, first, last = read_lines(path)
    write_lines(path, [header, first | {"id": "forged"}, last])
    books.audit(code=3, says="entry 1 differs")
    write_lines(path, [header, first, last])
    books.call("CONFIG", "KEEP", 0)
    books.archive()
    books.wait_trimmed()
    write_lines(path, [header, first | {"id": "forged"}, last])
    books.run("find", "forged", "--archive", books.place, code=1, says="edited")
    for index in books.place.glob("*/*.index"):
        index.unlink()
    books.run("find", "forged", "--archive", books.place, code=1, says="does not vouch")


@cluster_test(1)
def ledger_archiver_with_the_permissions_of_an_earlier_release(cluster):
    books = Books(cluster).open("KEEP", 0)
    cluster.leader().call("ACL", "SETUSER", "old", "on", ">secret", "~books", "+select", "+readmode", "+multi", "+exec",
                          "+xrange", "+ledger.info", "+ledger.consumer", "+ledger.ack")
    limited = Books(cluster, env=dict(os.environ, LOCKSTEP_USER="old", LOCKSTEP_PASSWORD="secret"))
    for says in ("+ledger.scan", "LOCKSTEP STATUS"):
        books.pay()
        limited.archive(says=says)
        books.archive("--reindex")
    books.expect_archived()


@cluster_test(1)
def ledger_archiver_seals_no_forged_file(cluster):
    books = Books(cluster).open("KEEP", 3600)
    books.archive()
    books.pay(3)
    books.run("export", books.dir / "unacknowledged")
    books.archive()
    header, first, *rest = read_lines(books.files()[1])
    write_lines(books.files()[1], [header, first | {"id": "forged"}, *rest])
    books.archive(code=1, says="edited")
    books.archive("--reindex", code=1, says="edited")
    books.call("DROP", "FORCE")
    books.run("import", books.dir / "unacknowledged")
    books.archive(code=1, says="edited")


@cluster_test(1)
def ledger_index_is_made_anew(cluster):
    books = Books(cluster).open("KEEP", 0)
    fill(books, 4)
    books.wait_trimmed()
    statement = books.json("statement", "ann", "--archive", books.place)
    for path in books.place.glob("*/*.index"):
        path.unlink()
    expect_equal(books.json("statement", "ann", "--archive", books.place), statement, "the statement without an index")
    books.audit(code=3, says="--reindex")
    books.archive(code=1, says="--reindex")
    books.archive("--reindex")
    books.audit()
    shutil.copytree(books.place, books.dir / "cold")
    for path in books.files()[:-1]:
        path.unlink()
    books.pay()
    books.archive()
    books.audit("--from", books.pay(), says="from the checkpoint")
    shutil.copytree(books.dir / "cold", books.place, dirs_exist_ok=True)
    books.audit()


def month_ms(i):
    return int(datetime.datetime(2000 + i // 12, i % 12 + 1, 1, tzinfo=datetime.timezone.utc).timestamp() * 1000)


def backdate(books, ms, *changes):
    books.pipeline([("LEDGER.REPLAY", ms, 0, 0, name, books.key, *words) for name, *words in changes])


def add_months(books, months):
    """Each has a hold that is captured in the next one."""
    for i in months:
        backdate(books, month_ms(i) + 1000, ("POST", f"hold{i - 1}"),
                 *(("TRANSFER", f"{i}-{k}", "bank", "ann", 1) for k in range(50)),
                 ("TRANSFER", f"hold{i}", "bank", "ann", 1, "AND", "bank", "shop", 5, "PENDING", 9999, "DATA", f"order{i}"))
    books.archive()
    books.wait_trimmed()


@cluster_test(1)
def ledger_statements_need_only_their_month(cluster):
    def serve(handler):
        if handler.command == "GET" and "/000000/" in handler.name:
            if int(handler.name.rpartition("/")[2][:9]) < warm_from:
                return not handler.refuse(403, "InvalidObjectState")
            sizes.append(len(handler.server.objects.get(handler.name, b"")))
        return False

    def statement(account, *options):
        sizes.clear()
        return books.json("statement", account, "--from", "2000-04", "--to", "2000-04", "--archive", books.place,
                          *options), sum(sizes)

    sizes, warm_from, accounts = [], 0, ("ann", "shop", "dormant", "late")
    with FakeStorage(serve) as storage:
        books = Books(cluster, place="s3://bucket/books", env=environment(storage.port))
        books.call("CONFIG", "KEEP", 0)
        backdate(books, month_ms(0), *(("OPEN", name, "NOFLOOR") for name in ("bank", *accounts[:3])),
                 ("TRANSFER", "savings", "bank", "dormant", 77), ("TRANSFER", "hold-1", "bank", "ann", 1, "PENDING", 9999))
        add_months(books, range(6))
        backdate(books, month_ms(6), ("OPEN", "late"), ("TRANSFER", "late", "bank", "late", 3))
        books.archive()
        books.wait_trimmed()
        before = [statement(name) for name in accounts]
        expect_equal([result["opening"] for result, _ in before], ["153", "10", "77", "0"], "the opening balances")
        expect_equal([row["data"] for row in before[1][0]["entries"]], ["order2", "order3"], "the shop's memos")
        warm_from = 4
        add_months(books, range(6, 61))
        after = [statement(name) for name in accounts]
        for name, (result, size), (later, later_size) in zip(accounts, before, after):
            expect(later == result and later_size <= 2 * size, "%s: %d bytes, then %d", name, size, later_size)
            expect_equal(statement(name, "--offline")[0], result, "the offline statement of " + name)
        books.run("find", "3-7", "--from", "2000-04", "--to", "2000-04", "--archive", books.place)
        books.audit("--from", "2000-04", says="from the checkpoint")
        books.audit(code=1, says="InvalidObjectState")
    return "bytes read: " + ", ".join(f"{one[1]} -> {other[1]}" for one, other in zip(before, after))


@cluster_test(1)
def ledger_checkpoint_of_many_accounts_has_parts(cluster):
    books, names = Books(cluster), [f"{i:0128}" for i in range(6500)]
    books.call("CONFIG", "KEEP", 0)
    backdate(books, month_ms(0), *(("OPEN", name, "NOFLOOR") for name in names), ("TRANSFER", "t", names[0], names[-1], 7))
    for i in (1, 2):
        backdate(books, month_ms(i), ("OPEN", f"new{i}"))
    books.call("TRANSFER", "later", names[0], names[-1], 1)
    books.archive()
    books.wait_trimmed()
    expect_equal(len(list(books.place.glob("*/000000003-*"))), 3, "a node and its parts")
    books.files()[3].unlink()
    expect_equal([books.json("statement", names[i], "--from", "2000-02", "--to", "2000-02", "--archive", books.place)
                  ["opening"] for i in (0, -1)], ["-7", "7"], "the balances")


@cluster_test(1)
def ledger_find_ends_where_its_id_had_expired(cluster):
    books = Books(cluster)
    paid, unused = (f"{month_ms(0):012x}{uuid7().replace('-', '')[12:]}" for _ in range(2))
    books.call("CONFIG", "KEEP", 0, "TIMEDIDS")
    backdate(books, month_ms(0), ("OPEN", "bank", "NOFLOOR"), ("OPEN", "ann"), ("TRANSFER", paid, "bank", "ann", 1))
    for i in range(4):
        books.archive()
        books.wait_trimmed()
        books.call("CONFIG", "DEDUP", 700 - i)
        books.pay()
    books.files()[3].unlink()
    books.run("find", paid, "--archive", books.place)
    books.run("find", unused, "--archive", books.place, code=3)


@cluster_test(1)
def ledger_statement_has_the_memos_of_legs_and_captures(cluster):
    books = Books(cluster).open("KEEP", 0)
    books.call("TRANSFER", "trimmed", "bank", "bob", 1, "PENDING", 3600, "DATA", "order-1")
    books.archive()
    books.wait_trimmed()
    trimmed_ms = int(books.info()["last-trimmed"].split(b"-")[0])
    wait_for(lambda: books.pay() > trimmed_ms)
    books.call("POST", "trimmed")
    books.call("TRANSFER", "legs", "bank", "ann", 1, "AND", "bank", "bob", 1, "DATA", "order-2")
    rows = books.json("statement", "bob", "--from", trimmed_ms + 1, "--archive", books.place)["entries"]
    expect_equal([row["data"] for row in rows], ["order-1", "order-2"], "the memos")
    books.run("statement", "bob", "--from", trimmed_ms + 1, says="give --archive")


@cluster_test(1)
def ledger_audit_reports_an_id_that_paid_twice(cluster):
    books, twice = Books(cluster).open("KEEP", 0), uuid7()
    for spelling in (twice.upper(), uuid.UUID(twice).hex):
        books.call("TRANSFER", spelling, "bank", "ann", 1)
    books.run("audit", code=3, says=f'"{twice}" has paid twice, at the entries 4 and 5')
    expect_equal(len(books.json("find", twice)["entries"]), 2, "entries of the id")


@cluster_test(1)
def ledger_audit_compares_the_balances_with_which_the_chain_started(cluster):
    books, path = Books(cluster), Books(cluster).dir / "opening"
    write_lines(path, [{"type": "ledger", "keep": "60"}, *({"type": "account", "name": f"a{i}", "balance": str(i),
                                                            "floor": "none"} for i in range(-9, 10))])
    books.run("import", path)
    books.run("audit", code=4, says="no entry explains")
    books.run("export", books.dir / "export")
    books.call("DROP", "FORCE")
    write_lines(path, [record | ({"balance": "0"} if record.get("name") in ("a5", "a-5") else {})
                       for record in read_lines(books.dir / "export")])
    books.run("import", path)
    books.run("audit", code=3, says="with which the hash chain started")


@test
def ledgers_of_two_shards_clear():
    with ShardedCluster([1, 1]) as cluster:
        keys = [cluster.key_in(shard) for shard in cluster.shards]
        east, west = (Books(cluster, key, place=Books(cluster).dir / key).open("KEEP", 0, "TIMEDIDS") for key in keys)
        sends = [("LEDGER.SEND", *keys[::1 if i % 3 else -1], uuid7(), "bank", "bob", i + 1) for i in range(30)]
        replies = east.pipeline(sends)
        for books in (east, west):
            books.archive()
            books.wait_trimmed()
        expect_equal(east.pipeline(sends), replies, "the retries")
        expect_equal(east.call("BALANCE", "bob")[0][0] + west.call("BALANCE", "bob")[0][0], 465, "what has arrived")
        both = ("audit", west.key, "--archive", east.dir / "{key}")
        east.run(*both, says="2 clearing accounts")
        east.run(*both, "--clearing", "bob", code=3, says="add up to 465")
        west.call("TRANSFER", uuid7(), "clearing:" + east.key, "ann", 7)
        east.run(*both, code=3, says="add up to -7")


@test
def timed_ids_pay_after_the_clocks_are_set_forward():
    cluster = Cluster(1)
    disks, node = FaultyDisks(cluster), cluster.nodes[0]
    disks[node].set("WALL_OFFSET_NS", -3600 * 10 ** 9)
    disks.start(node)
    with cluster, node.client() as client:
        def pay():
            return client.pipeline([("LEDGER.TRANSFER", "books", uuid7(), "bank", "ann", 1)])[0]

        Books(cluster).open("KEEP", 60, "TIMEDIDS")
        expect("ahead" in str(pay()), "an id from the future has paid")
        disks[node].set("WALL_OFFSET_NS", 0)
        wait_for(lambda: isinstance(pay(), bytes), what="a payment")
        disks[node].set("WALL_OFFSET_NS", -3600 * 10 ** 9)
        wait_for(lambda: "ahead" in str(pay()), what="ids from the future to be refused again")


@test
def no_half_of_a_send_is_lost_when_the_clocks_are_set_back():
    """The participant learns of the clock between its vote and its commit."""
    with ShardedCluster([1, 1]) as cluster:
        node, hour_ms = cluster.shards[1].nodes[0], 3600 * 1000
        disks = [FaultyDisks(shard) for shard in cluster.shards]
        for shard, disk in zip(cluster.shards, disks):
            disk.restart(shard.nodes[0])
        east, west = (Books(cluster, cluster.key_in(shard)).open("TIMEDIDS") for shard in cluster.shards)
        disks[0][cluster.first.nodes[0]].set("WALL_OFFSET_NS", hour_ms * 10 ** 6)
        with node.client() as client:
            for i in range(24):
                disks[1][node].set("WALL_OFFSET_NS", 0 if i % 2 else hour_ms * 10 ** 6)
                deadline, reply = time.monotonic() + PATIENCE, None
                while not ("ahead" in str(reply) if i % 2 else isinstance(reply, bytes)):
                    expect(time.monotonic() < deadline, "round %d ends with %r", i, reply)
                    ahead = uuid.UUID(int=uuid.UUID(uuid7()).int + (hour_ms << 80)).hex
                    reply, = client.pipeline([("LEDGER.SEND", east.key, west.key, ahead, "bank", "bob", 1)])
        east.run("audit", west.key)


@test
def ledger_archiver_needs_the_first_shard_only_to_start():
    with ShardedCluster([1, 1]) as cluster:
        books = Books(cluster.shards[1], cluster.key_in(cluster.shards[1])).open("KEEP", 0)
        with books.archiver():
            books.wait_trimmed()
            cluster.first.nodes[0].kill()
            books.pay()
            books.wait_trimmed()


@test
def ledger_clearing_is_audited_across_regions():
    with Cluster(2, regions=("eu", "us")) as cluster:
        Books(cluster).lockstep("prefix", "give", "us:", "us")
        east, west = Books(cluster).open(), Books(cluster, "us:books").open()
        west.pay()
        east.run("audit", west.key, "--clearing", "bank", code=3, says="add up to -10")
