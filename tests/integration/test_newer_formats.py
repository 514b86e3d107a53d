"""A tool that meets a format of a later version says so, and never calls it damaged. The tests raise the version fields of
today's files, and make their checksums right again (docs/internals/FORMATS.md)."""

import ctypes
import functools
import hashlib
import json
import shutil
import struct
from pathlib import Path

from cluster import HOST, Cluster, Process, RespError, wait_for
from harness import cluster_test, expect, expect_equal, test
from places import Directory
from test_backup import LOCKSTEP, addr, finished, run
from test_fake_cluster import LEADER, fake_cluster
from test_hostile_server import HostileServer, bulk
from test_ledger_tools import Books

LATER = 99  # a version, a feature level or a type
UNCHECKED = 4  # the exit code of verify
COMMAND = 1  # the type of an entry


@functools.cache
def xxh3():
    function = ctypes.CDLL("libxxhash.so.0").XXH3_64bits_withSeed
    function.argtypes, function.restype = (ctypes.c_char_p, ctypes.c_size_t, ctypes.c_uint64), ctypes.c_uint64
    return function


def checksum(data, seed=0):
    return xxh3()(bytes(data), len(data), seed)


def put(data, offset, value, form="<Q"):
    struct.pack_into(form, data, offset, value)


def edit(path, change):
    data = bytearray(path.read_bytes())
    change(data)
    path.write_bytes(data)


def newer_snapshot(data):
    put(data, 8, LATER, "<I")
    put(data, 120, checksum(data[128:struct.unpack_from("<I", data, 12)[0]], checksum(data[:120])))


def newer_header(data):
    """Of a log segment, or of a file of an archive."""
    put(data, 8, LATER, "<I")
    put(data, 56, checksum(data[:56]))


def newer_encryption(data):
    put(data, 8, LATER)
    put(data, 56, checksum(data[8:56]))


def newer_state(data):
    for slot in (0, 4096):
        put(data, slot + 8, LATER)
        put(data, slot + 504, checksum(data[slot:slot + 504]))


def change_commands(data, change):
    """Calls change(data, offset) for each record of an archive's file that holds commands."""
    (seed,), at, previous, changed = struct.unpack_from("<Q", data, 56), 64, 0, 0
    while at < len(data):
        length, kind = struct.unpack_from("<IB", data, at + 40)
        if kind == COMMAND:
            change(data, at)
            changed += 1
        put(data, at + 8, previous)
        put(data, at + 16, checksum(data[at + 48:at + 48 + length]))
        previous = checksum(data[at + 8:at + 48], seed)
        put(data, at, previous)
        at += 48 + (length + 7) // 8 * 8
    expect(changed, "the file has no commands")


def newer_level(data):
    change_commands(data, lambda data, at: put(data, at + 48 + 2, LATER, "<H"))


def newer_type(data):
    change_commands(data, lambda data, at: put(data, at + 44, LATER, "B"))


def newer_marker(data):
    marker = {name: value for name, value in json.loads(data).items() if name != "checksum"} | {"version": LATER}
    sealed = marker | {"checksum": checksum(json.dumps(marker, separators=(",", ":"), sort_keys=True).encode()) >> 16}
    data[:] = json.dumps(sealed).encode()


def expect_newer(*words, code=1):
    said = run(*words, code=code)
    expect("newer version" in said and "damaged" not in said.lower(), "lockstep %s says: %s", words, said)


def changed_copy(folder, pattern, change):
    """A copy of the folder, in which all files of this pattern are changed."""
    copy = folder.with_name("copy")
    shutil.rmtree(copy, ignore_errors=True)
    files = sorted(shutil.copytree(folder, copy).glob(pattern))
    expect(files, "%s has no %s", folder, pattern)
    for file in files:
        edit(file, change)
    return copy, files[0]


def restoring(cluster):
    return "--to", Path(cluster.dir, "restored"), "--id", 1, "--nodes", f"1={HOST}:1"


def contents(folder):
    return {path.name: path.read_bytes() for path in folder.rglob("*") if path.name.startswith(("entries-", "snapshot-"))}


@cluster_test(1)
def newer_backups_are_not_called_damaged(cluster):
    backup, keys = Path(cluster.dir, "backup"), Path(cluster.dir, "keys")
    run("key", "new", keys)
    for options, change in (([], newer_snapshot), (["--encryption-key-file", keys], newer_encryption)):
        run("backup", backup, "--addr", addr(cluster), *options)
        edit(backup, change)
        expect_newer("verify", backup, *options, code=UNCHECKED)
        expect_newer("restore", backup, *restoring(cluster), *options)
        edit(backup, lambda data: put(data, 8, LATER + 1, "<I"))
        expect("damaged" in run("verify", backup, *options, code=1), "a wrong checksum passes for a newer version")
        backup.unlink()


@cluster_test(1, regions=("eu",))
def newer_lists_of_backups_are_not_called_damaged(cluster):
    backup = Path(cluster.dir, "backup")
    run("group", "add", "orders", "eu", "--addr", addr(cluster))
    cluster.wait_serving()
    run("backup", backup, "--addr", addr(cluster))
    (backup / "backup-groups").write_text(f"lockstep-backup {LATER} with other fields\n")
    expect_newer("verify", backup, code=UNCHECKED)
    expect_newer("dump", backup)
    (backup / "backup-groups").write_text("lockstep-backup 1 2\neu\n")
    said = run("verify", backup, code=1)
    expect("is damaged" in said and "newer" not in said, "of a list that was cut short: %s", said)


@test
def newer_data_directories_are_not_called_damaged():
    """The log begins after the snapshot, so a snapshot that can't be read must not make it look incomplete."""
    with Cluster(1, flags=["--wal-segment-size", "1mb", "--max-entry-size", "64kb", "--batch-size", "16kb"]) as cluster:
        node, restored = cluster.nodes[0], Path(cluster.dir, "restored")
        node.call("SET", "k", "v")
        run("backup", Path(cluster.dir, "backup"), "--addr", addr(cluster))
        node.stop()
        run("restore", Path(cluster.dir, "backup"), "--to", restored, "--id", 1, "--nodes",
            f"1={HOST}:{node.port}:{node.peer_port}")
        shutil.rmtree(node.dir)
        restored.rename(node.dir)
        cluster.start().call("SET", "k", "w")
        node.stop()
        for pattern, change in (("snapshot-*", newer_snapshot), ("wal-00000001", newer_header), ("state", newer_state)):
            for path in changed_copy(Path(node.dir), "group-1/" + pattern, change):
                expect_newer("verify", path, code=UNCHECKED)


@cluster_test(1)
def newer_archives_are_not_called_damaged(cluster):
    """The archiver neither cuts their entries off, nor advises to move them away."""
    archive = Path(cluster.dir, "archive")
    for value in range(2):
        cluster.nodes[0].call("SET", "k", value)
        run("archive", archive, "--once", "--addr", addr(cluster))
    for pattern, change in (("snapshot-*", newer_snapshot), ("entries-*", newer_header), ("entries-*", newer_level),
                            ("entries-*", newer_type)):
        copy, file = changed_copy(archive, pattern, change)
        for path in (copy, file):
            expect_newer("verify", path, code=UNCHECKED)
        expect_newer("restore", copy, *restoring(cluster))
        if change is not newer_level:  # such entries are archived unread
            before = contents(copy)
            said = run("archive", copy, "--once", "--addr", addr(cluster), code=1)
            expect("newer version" in said and "Move that file" not in said, "%s: %s", change.__name__, said)
            expect(contents(copy) == before, "%s: the archive was changed", change.__name__)


@cluster_test(1)
def newer_repositories_are_not_called_damaged(cluster):
    with Directory(cluster) as place:
        for value in range(2):
            cluster.nodes[0].call("SET", "k", value)
            place.once()
        for pattern, change in (("lockstep-repository.json", newer_marker), ("logs/*/snapshot-*", newer_snapshot),
                                *(("logs/*/entries-*", each) for each in (newer_header, newer_level, newer_type))):
            copy, _ = changed_copy(place.path, pattern, change)
            expect_newer("verify", copy, code=UNCHECKED)
            expect_newer("restore", copy, *restoring(cluster))
            if change is not newer_level:  # the check of a status applies no entries
                expect_newer("autobackup", copy, "--status", "--verify", code=1 if change is newer_marker else 3)


@cluster_test(1)
def newer_ledger_archives_are_not_called_damaged(cluster):
    """The audit exits with 1, for "could not run", and reports no fault."""
    books = Books(cluster).open("KEEP", 0)
    books.pay(2)
    books.archive()
    audit = ("ledger", "audit", books.key, "--archive", books.place, "--addr", addr(cluster))
    label = books.place / "archive.json"
    today = label.read_text()
    label.write_text(json.dumps({"format": str(LATER)}))
    expect_newer(*audit)
    label.write_text(today[:-9])
    said = run(*audit, code=1)
    expect("is damaged" in said and "newer" not in said, "of a label that was cut short: %s", said)
    label.write_text(today)
    node = b'{"type":"later"}\n'
    digest = hashlib.sha256(node).hexdigest()
    books.files()[0].with_name(f"000000001-{digest[:16]}.index").write_bytes(node)
    last = json.loads(books.files()[0].read_text().splitlines()[-2])
    books.call("ACK", "archive", last["n"], last["entry"], "SEAL", "1:" + digest)
    expect_newer(*audit)


def encoded(reply):
    if isinstance(reply, list):
        return b"*%d\r\n" % len(reply) + b"".join(map(encoded, reply))
    if isinstance(reply, bytes):
        return b"$%d\r\n%s\r\n" % (len(reply), reply)
    kind = "-" if isinstance(reply, RespError) else ":" if isinstance(reply, int) else "+"
    return b"$-1\r\n" if reply is None else f"{kind}{reply}\r\n".encode()


def relay(node, magic, change):
    """Stands in for the node, and changes the replies that begin with `magic`."""

    def answer(words):
        with node.client() as client:
            (reply,) = client.pipeline([words])
        if isinstance(reply, bytes) and reply.startswith(magic):
            change(data := bytearray(reply))
            reply = bytes(data)
        elif words[:2] == ["LOCKSTEP", "STATUS"]:
            reply = reply.replace(f'"{HOST}:{node.port}"'.encode(), f'"{HOST}:{server.port}"'.encode())
        return encoded(reply)

    server = HostileServer(answer)
    return server


def newer_piece(data):
    put(data, 8, LATER, "<I")
    put(data, len(data) - 8, checksum(data[:-8]))


@cluster_test(1)
def newer_nodes_are_not_said_to_send_damaged_data(cluster):
    node, keys, archive = cluster.nodes[0], Path(cluster.dir, "keys"), Path(cluster.dir, "archive")
    run("key", "new", keys)
    with relay(node, b"LSTPSNAP", newer_snapshot) as server:
        for options in ([], ["--encryption-key-file", keys]):
            expect_newer("backup", Path(cluster.dir, "backup"), "--addr", f"{HOST}:{server.port}", *options)
    with relay(node, b"LSTPLOGP", newer_piece) as server:
        archiver = Process([LOCKSTEP, "archive", archive, "--addr", f"{HOST}:{server.port}"], Path(cluster.dir, "log"))
        wait_for(lambda: "trying again" in archiver.log_text(), what="the archiver's complaint")
        archiver.kill()
        expect("newer version" in (said := archiver.log_text()) and "damaged" not in said, "it says: %s", said)


@test
def newer_jobs_are_not_left_out_silently():
    record = bulk(json.dumps({"id": 1, "kind": "of a later version", "token": "0" * 32, "state": "running"}))
    with fake_cluster(({"LOCKSTEP JOB LIST": b"*1\r\n" + record}, LEADER | {"process": 1})) as address:
        listed = finished("job", "list", "--json", "--addr", address, code=3)
        expect_equal(json.loads(listed.stdout), {"jobs": []}, "the jobs that are understood")
        expect("newer version" in listed.stderr, "job list says: %s", listed.stderr)
        expect_newer("job", "wait", 1, "--addr", address)
