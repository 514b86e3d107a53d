"""Encrypted backups and archives, `lockstep key`, and the readers and writers that share the storage layer."""

import contextlib
import ctypes
import json
import os
import shutil
import signal
import socket
import socketserver
import struct
import subprocess
import threading
from pathlib import Path

from cluster import HOST, PATIENCE, Process, free_ports, lockstep_path, release_ports, wait_for
from harness import cluster_test, expect, expect_equal
from shards import sharded_test
from storage import FakeStorage, environment
from test_backup import addr, flip, keys_of
from test_ledger_tools import Books
from test_shard_recover import expect_whole, fill, recover

OPTION, VARIABLE, MAGIC = "--encryption-key-file", "LOCKSTEP_ENCRYPTION_KEY_FILE", b"\x89LSTPENC"
SECRET = "Qz7-classified"
MIB = 1 << 20


class Operator:
    """Has a key file, a destination, and a TMPDIR."""

    def __init__(self, cluster, storage=None):
        self.cluster, self.dir = cluster, Path(cluster.dir)
        self.keys, self.place, self.tmp = self.dir / "keys", self.dir / "place", self.dir / "tmp"
        self.place.mkdir()
        self.tmp.mkdir()
        self.plain_env = dict(environment(storage.port) if storage else os.environ, TMPDIR=str(self.tmp))
        self.env = {**self.plain_env, VARIABLE: str(self.keys)}
        self.id = self.rotate()

    def run(self, *words, code=0, says="", has_key=True):
        done = subprocess.run([lockstep_path(), *map(str, words)], capture_output=True, text=True, check=False,
                              env=self.env if has_key else self.plain_env, timeout=4 * PATIENCE)
        text = done.stdout + done.stderr
        expect(done.returncode == code and says in text, "%s: wanted %d and %r, got %d:\n%s", words, code, says,
               done.returncode, text[-2000:])
        expect(str(self.tmp) not in text, "a temporary path is shown: %s", text)
        self.expect_no_copies()
        return done.stdout

    def expect_no_copies(self):
        expect_equal([path for path in self.tmp.rglob("*") if path.is_file() and path.stat().st_size], [], "temporary files")

    def rotate(self):
        return json.loads(self.run("key", "new", self.keys, "--json"))["id"]

    def allow_plain(self):
        self.keys.write_text(self.keys.read_text() + "allow-plain\n")

    def keep_first_key(self):
        self.keys.write_text(self.keys.read_text().splitlines()[0])

    def needs(self, place, **expected):
        rows = json.loads(self.run("key", "list", place, "--json", **expected))["keys"]
        return {row["id"]: row["files"] for row in rows if row["files"]}

    def backup(self, name, *words, **expected):
        return self.run("backup", name, "--addr", addr(self.cluster), *words, **expected)

    def restore(self, name, *words, **expected):
        """Returns the keys."""
        to = self.dir / "restored"
        shutil.rmtree(to, ignore_errors=True)
        self.run("restore", name, "--to", to, "--id", 1, "--nodes", "1=127.0.0.1:21399", *words, **expected)
        expect_equal(to.exists(), not expected.get("code"), "whether something was restored")
        return to.exists() and keys_of(to)

    def files(self):
        return {path: path.read_bytes() for path in self.place.rglob("*") if path.is_file()}


def expect_no_plaintext(files):
    expect(any(data.startswith(MAGIC) for data in files.values()), "nothing is encrypted: %s", list(files))
    for name, data in files.items():
        expect(not any(mark in data for mark in (SECRET.encode(), b"LSTPSNAP", b"LSTPARCH")), "%s has plain data", name)


@cluster_test(1)
def encrypted_backups_are_read_by_every_tool(cluster):
    books = Books(cluster).open()
    cluster.leader().call("SET", "k", SECRET)
    with FakeStorage() as storage:
        op = Operator(cluster, storage)
        (op.place / "b.part").write_text("LSTPSNAP of an attempt without the key")
        for number, name in enumerate([op.place / "b", "s3://backups/b"]):
            made = json.loads(op.backup(name, OPTION, op.keys, "--json", has_key=False))
            op.backup(name, code=1, says="never replaces")
            op.run("verify", name, OPTION, op.keys, says=f"{made['bytes']} bytes, digest {made['digest']}", has_key=False)
            op.run("dump", name, "--keys", OPTION, op.keys, says=SECRET, has_key=False)
            expect_equal(op.restore(name, OPTION, op.keys, has_key=False)["k"], SECRET, "the value")
            op.run("ledger", "export", books.key, op.dir / f"{number}.jsonl", "--backup", name, OPTION, op.keys,
                   has_key=False)
            op.run("export", op.dir / f"{number}.rdb", "--backup", name, OPTION, op.keys, code=3, has_key=False)
            expect(SECRET.encode() in (op.dir / f"{number}.rdb").read_bytes(), "the export lacks the value")
            expect_equal(op.needs(name, has_key=False), {op.id: 1}, "the keys")
        expect_no_plaintext(op.files() | storage.objects)
    op.run("restore", op.place / "b", "--to", op.dir / "two", "--id", 1, "--nodes", "1=127.0.0.1:1,2=127.0.0.1:2",
           "--e", 500, OPTION, op.keys, says=OPTION)
    op.run("ledger", "export", books.key, op.dir / "live.jsonl", "--addr", addr(cluster))
    op.run("verify", op.dir / "restored")
    op.run("key", "rewrap", op.dir / "restored", code=1, says="no backups")
    expect_equal(op.keys.stat().st_mode & 0o777, 0o600, "the mode of the key file")


@cluster_test(1)
def encrypted_backups_tell_a_wrong_key_from_damage(cluster):
    op = Operator(cluster)
    path = op.place / "b"
    op.backup(path)
    op.run("key", "new", op.dir / "other")
    for words in ([], [OPTION, op.dir / "other"]):
        op.run("verify", path, *words, code=4, says=op.id, has_key=False)
        op.restore(path, *words, code=1, says=op.id, has_key=False)
    good = path.read_bytes()
    for damage in (lambda: flip(path, 20), lambda: flip(path, 5000), lambda: path.write_bytes(good[:-1])):
        path.write_bytes(good)
        damage()
        op.run("verify", path, code=1, says="changed or cut")
        op.restore(path, code=1, says="changed or cut")
    path.unlink()
    op.backup(path, has_key=False)
    op.restore(path, code=1, says="allow-plain")
    op.backup(op.place / "c", OPTION, "", code=2, has_key=False)
    op.keys.unlink()
    op.backup(op.place / "c", code=1, says="key file")
    expect_equal(list(op.files()), [path], "the files")


@contextlib.contextmanager
def relay(node, act):
    """Gives an address of the node. Once, in the middle of a snapshot, `act` replaces bytes; None ends the connection."""
    acts = [act]

    class Handler(socketserver.BaseRequestHandler):
        def requests(self, server):
            with contextlib.suppress(OSError):
                while data := self.request.recv(MIB):
                    server.sendall(data)
                server.shutdown(socket.SHUT_RDWR)

        def handle(self):
            with contextlib.suppress(OSError), socket.create_connection((HOST, node.port)) as server:
                threading.Thread(target=self.requests, args=(server,), daemon=True).start()
                passed = 0
                while data := server.recv(4096):
                    passed += len(data)
                    if passed > 1.5 * MIB and acts and (data := acts.pop()(data)) is None:
                        return
                    self.request.sendall(data)

    class Server(socketserver.ThreadingTCPServer):
        allow_reuse_address = daemon_threads = True

    (port,) = free_ports(1)
    with Server((HOST, port), Handler) as server:
        threading.Thread(target=server.serve_forever, args=(0.02,), daemon=True).start()
        yield f"{HOST}:{port}"
        server.shutdown()
    release_ports([port])
    expect(not acts, "the snapshot has not passed the relay")


@cluster_test(1)
def encrypted_backups_are_never_plain_on_disk_and_survive_a_broken_connection(cluster):
    op, node, midway = Operator(cluster), cluster.leader(), {}
    for i in range(3):
        node.call("SET", SECRET + str(i), os.urandom(MIB))
    with relay(node, lambda data: bytes(byte ^ 1 for byte in data)) as address:
        op.run("backup", op.place / "b", "--exactly", "--addr", address, code=1, says="damaged")
    expect_equal(list(op.files()), [], "files of the failed backup")
    op.env["TMPDIR"] = str(op.place)
    with relay(node, lambda data: midway.update(op.files())) as address:
        op.run("backup", op.place / "b", "--exactly", "--addr", address)
    expect_no_plaintext(midway)
    op.env["TMPDIR"] = str(op.tmp)
    op.run("verify", op.place / "b", says="3 keys")
    for end in (lambda dump: dump.stdout.close(), lambda dump: dump.send_signal(signal.SIGTERM)):
        with subprocess.Popen([lockstep_path(), "dump", "--keys", op.place / "b"], stdout=subprocess.PIPE,
                              env=op.env) as dump:
            dump.stdout.read(1)
            end(dump)
            dump.wait(PATIENCE)
        op.expect_no_copies()


@sharded_test()
def encrypted_sets_are_never_completed_in_plain(cluster):
    values = fill(cluster.first.nodes[0], SECRET.encode())
    with FakeStorage() as storage:
        op = Operator(cluster, storage)
        path = op.place / "set"
        op.backup(path)
        (path / "backup-groups").rename(path / "backup-groups.part")  # as if it had been interrupted
        before = op.files()
        op.backup(path, code=1, says=op.id, has_key=False)
        expect(op.files() == before, "files have changed")
        for name in (path, "s3://backups/set/"):
            op.backup(name)
            op.run("verify", name)
            expect_equal(op.restore(name), dict.fromkeys(values, SECRET), "the keys")
        expect_no_plaintext(op.files() | storage.objects)
    cluster.shards[1].kill_all()
    recover(cluster, cluster.shards[1], "--from", path, OPTION, op.keys)
    expect_whole(cluster, values)


@cluster_test(1)
def encrypted_repositories_and_their_archives_outlive_their_first_key(cluster):
    with FakeStorage() as storage:
        op = Operator(cluster, storage)
        places = [f"{op.place}/repository/", "s3://backups/repository/"]

        def add(key, **how):
            cluster.leader().call("SET", key, SECRET)
            for place in places:
                op.run("autobackup", place, "--once", "--addr", addr(cluster), **how)

        add("a", has_key=False)
        (log,) = (op.place / "repository/logs").iterdir()
        archives = [f"{place}logs/{log.name}/" for place in places]
        for archive in archives:
            expect_equal(op.restore(archive, has_key=False), {"a": SECRET}, "the keys")
            op.restore(archive, code=1, says="allow-plain")
            expect_equal(set(op.needs(archive, code=3)), {"plain"}, "the keys in use")
        op.allow_plain()
        add("b")
        new = op.rotate()
        add("c")
        for place in places:
            expect_equal(set(op.needs(place)), {"plain", op.id, new}, "the keys in use")
            op.run("key", "rewrap", place)
            expect_equal(set(op.needs(place)), {new}, "the keys in use")
        op.keep_first_key()
        expect_no_plaintext(op.files() | storage.objects)
        (log / "lockstep-scratch").mkdir()
        (log / "lease-1").touch()
        for name in places + archives:
            op.run("verify", name)
            expect_equal(op.restore(name), dict.fromkeys("abc", SECRET), "the keys")
            op.restore(name, code=1, says=new, has_key=False)
        op.run("dump", archives[1], says=SECRET)
        last = max(log.glob("entries-*"))
        last.write_bytes(last.read_bytes()[:-1])
        op.restore(log, code=1, says=last.name)


@cluster_test(1)
def key_rewrap_spares_the_files_of_an_archiver_without_a_key(cluster):
    op = Operator(cluster)
    op.allow_plain()
    archiver = Process([lockstep_path(), "archive", str(op.place), "--addr", addr(cluster)], op.dir / "log",
                       env=op.plain_env)

    def add(key):
        cluster.leader().call("SET", key, SECRET + key)
        wait_for(lambda: any((SECRET + key).encode() in path.read_bytes() for path in op.place.glob("entries-*[0-9a-f]")),
                 what="the write to be archived")

    try:
        wait_for(lambda: "archiving" in archiver.log_text(), what="the base backup")
        add("a")
        op.run("key", "rewrap", op.place, code=1, says="restart it with the key file")
        add("b")
    finally:
        archiver.stop()
    op.run("archive", op.place, "--addr", addr(cluster), "--once")
    op.run("key", "rewrap", op.place)
    expect_no_plaintext(op.files())
    expect_equal(set(op.restore(op.place)), {"a", "b"}, "the keys")


def count_listings(directory, act):
    """By inotify, whose events for the directory itself have no name."""
    libc, in_access, header = ctypes.CDLL(None), 1, struct.Struct("12xI")
    with open(libc.inotify_init1(os.O_NONBLOCK), "rb", buffering=0) as watcher:
        libc.inotify_add_watch(watcher.fileno(), bytes(directory), in_access)
        act()
        events, count = watcher.read(MIB), 0
    while events:
        (name_bytes,) = header.unpack_from(events)
        events, count = events[header.size + name_bytes:], count + (name_bytes == 0)
    return count


@cluster_test(1)
def key_rewrap_removes_unfinished_copies_without_a_listing_for_each_file(cluster):
    op = Operator(cluster)
    op.backup(op.place / "b")
    for name in [*range(19), "b.part-123456"]:
        shutil.copy(op.place / "b", op.place / str(name))
    new = op.rotate()
    listings = count_listings(op.place, lambda: op.run("key", "rewrap", op.place))
    expect(listings < 10, "the directory was listed %d times", listings)
    expect_equal((op.needs(op.place), len(op.files())), ({new: 20}, 20), "the files")


@cluster_test(1)
def key_list_finds_backups_after_two_slashes(cluster):
    with FakeStorage() as storage:
        op = Operator(cluster, storage)
        for name in ("d/a", "d//b", "/c"):
            op.backup("s3://backups/" + name)
        storage.objects["/backups/e//"] = b""
        new = op.rotate()
        op.run("key", "rewrap", "s3://backups/")
        expect_equal(op.needs("s3://backups/"), {new: 3}, "the files")


@cluster_test(1)
def key_list_finds_backups_in_what_looks_like_a_data_directory(cluster):
    op = Operator(cluster)
    (op.place / "nightly/state").mkdir(parents=True)
    for name in ("a", "nightly/b", "nightly/state/c"):
        op.backup(op.place / name)
    expect_equal(op.needs(op.place), {op.id: 3}, "the files")


@cluster_test(1)
def key_new_keeps_a_link_to_a_missing_key_file(cluster):
    op = Operator(cluster)
    link = op.dir / "link"
    link.symlink_to("unmounted/keys")
    op.run("key", "new", link, code=1, says="No such file")
    expect(link.is_symlink(), "the link is gone")


@cluster_test(1)
def encrypted_ledger_archives_follow_a_rotation_and_never_turn_plain(cluster):
    op = Operator(cluster)
    books = Books(cluster, SECRET, place=op.place, env=op.env).open()
    forgetful = Books(cluster, SECRET, place=op.place)
    books.pay()
    forgetful.archive()
    books.archive(code=1, says="allow-plain")
    op.allow_plain()
    books.call("CONFIG", "KEEP", 1)
    with books.archiver():
        books.pay()
        wait_for(lambda: op.id in op.needs(op.place), what="a file with the first key")
        new = op.rotate()
        books.pay()
        books.wait_trimmed()
    expect_equal(set(op.needs(op.place)), {"plain", op.id, new}, "the keys in use")
    forgetful.run("archive", op.place, code=1, says=new)
    forgetful.audit(code=1, says=new)
    op.run("key", "rewrap", op.place)
    op.keep_first_key()
    expect_no_plaintext(op.files())
    expect_equal({path.stat().st_mode & 0o777 for path in op.files()}, {0o640}, "the modes")
    books.audit()
    books.run("statement", "ann", "--archive", op.place, "--offline", says="bank")
    flip(books.files()[1], 100)
    books.audit(code=3, says="changed or cut")


@cluster_test(1)
def the_ledger_archiver_waits_for_its_volume(cluster):
    books = Books(cluster).open()
    books.archive()
    books.call("CONFIG", "KEEP", 1)
    with books.archiver() as archiver:
        def wait_retries():
            before = archiver.log_text().count("retrying")
            wait_for(lambda: archiver.log_text().count("retrying") > before + 1, what="retries")

        books.pay()
        books.wait_trimmed()
        books.place.rename(books.dir / "unmounted")
        books.pay()
        wait_retries()
        books.place.mkdir()  # fails if the archiver has made it
        wait_retries()
        (books.dir / "unmounted").rename(books.place)  # fails if the archiver has written to the mount point
        books.expect_archived()


@cluster_test(1)
def the_ledger_archiver_ends_when_its_credentials_expire(cluster):
    with FakeStorage() as storage:
        op = Operator(cluster, storage)
        books = Books(cluster, SECRET, place="s3://backups/books", env=op.env).open()
        books.pay()
        archiver = Process(books.argv("ledger", "archive", SECRET, books.place, "--interval", 1), op.dir / "log", env=op.env)
        wait_for(lambda: "up to entry" in archiver.log_text(), what="the first file")
        books.audit()
        expect_no_plaintext(storage.objects)
        storage.faults.append(lambda handler: handler.refuse(400, "ExpiredToken") or True)
        books.pay()
        expect_equal(archiver.wait(), 1, "the exit code")
