"""The last release without self-repair shares a data directory with today's program, at its own feature level.

Today's program adds checkpoints, mirrors, and a table of checksums in the last blocks of a reused segment. The release
ignores them, writes records over the tables, and lets checkpoints and mirrors become stale. None of that is damage. Only a
vote floor must keep the release out (docs/internals/FORMATS.md)."""

import itertools
import os
import struct
from collections.abc import Callable
from pathlib import Path
from typing import NamedTuple

from cluster import Cluster, Node, lockstepd_path, wait_for
from harness import expect, expect_equal

RELEASE, LEVEL = "0.5.0", 10
SEGMENT, TABLE, HEADER = 1 << 20, 3 * 4096, 64
RECORD = struct.Struct("<QQ40xI4xI4x")
FLAGS = ["--wal-segment-size", SEGMENT, "--max-entry-size", "256kb", "--snapshot-log-size", "2mb", "--log-keep", "0"]
# The scrubber begins after 30 election timeouts.
SCRUB_SOON = ["--scrub-rate", "1gb", "--election-timeout-ms", 50]
KEYS, VALUE_BYTES, BATCH, BATCHES_MAX = 500, 1000, 50, 5000


class Segment(NamedTuple):
    generation: int
    end: int  # of its records
    has_tail: bool  # the place of the table is not empty


def current_segment(node: Node) -> Segment:
    """The last one that has a record."""
    for path in sorted(Path(node.files).glob("wal-????????"), reverse=True):
        try:
            data = path.read_bytes()
        except FileNotFoundError:
            continue  # a spare was removed
        generation, end, chain = int(path.name[4:], 16), HEADER, None
        while end + RECORD.size <= len(data):
            check, previous, written_in, length = RECORD.unpack_from(data, end)
            if written_in != generation or chain not in (None, previous):
                break
            end, chain = end + RECORD.size + (length + 7) // 8 * 8, check
        if end > HEADER:
            return Segment(generation, end, any(data[SEGMENT - TABLE:]))
    raise AssertionError(f"{node} has no log")


def is_reused(segment: Segment) -> bool:
    """A new segment has zeros after its records. A reused one has today's table there, or the release's old records."""
    return segment.has_tail and segment.end < SEGMENT // 2


def run_program(cluster: Cluster, node: Node, binary: str) -> None:
    cluster.binary = binary
    node.start()


class Writer:
    """Remembers what was acknowledged."""

    def __init__(self) -> None:
        self.values: dict[str, bytes] = {}
        self.users = [b"default"]
        self.numbers = itertools.count()

    def write(self, node: Node, count: int = BATCH) -> None:
        batch = {f"key:{next(self.numbers) % KEYS}": os.urandom(VALUE_BYTES) for _ in range(count)}
        with node.client() as client:
            client.write_all([("SET", *pair) for pair in batch.items()])
        self.values.update(batch)

    def write_until(self, node: Node, holds: Callable[[Segment], bool], what: str) -> None:
        """It slows down near the end of a segment, so that it can stop anywhere there."""
        for _ in range(BATCHES_MAX):
            segment = current_segment(node)
            if holds(segment):
                return
            self.write(node, BATCH if segment.end < SEGMENT - 2 * BATCH * VALUE_BYTES else 1)
        raise AssertionError(f"the log never got to {what}")

    def add_user(self, node: Node) -> None:
        """That changes the file `users`, which has a mirror."""
        self.users.append(b"user%d" % len(self.users))
        node.call("ACL", "SETUSER", self.users[-1], "on", ">secret", "+get", "~*")
        wait_for(lambda: self.users[-1] in Path(node.dir, "users").read_bytes(), what="the file `users` to change")

    def verify(self, node: Node) -> None:
        expect_equal(node.status()["feature_level"], LEVEL, "the feature level")
        expect(node.call("MGET", *self.values) == list(self.values.values()), "acknowledged writes differ on %r", node)
        expect_equal(sorted(node.call("ACL", "USERS")), sorted(self.users), "the users")


def write_little(writer: Writer, node: Node) -> None:
    writer.write(node, 1)


def write_over_table(writer: Writer, node: Node) -> None:
    """The log then ends where today's program would write no record."""
    writer.write_until(node, lambda segment: segment.end > SEGMENT - TABLE + VALUE_BYTES, "the place of a table")


def write_and_reuse(writer: Writer, node: Node) -> None:
    """It goes past all files that the other program has prepared."""
    prepared = int(max(Path(node.files).glob("wal-????????")).name[4:], 16)
    writer.write_until(node, lambda segment: segment.generation > prepared and is_reused(segment), "a reused segment")


def stop(node: Node) -> None:
    expect_equal(node.stop(), 0, "the exit status")


def kill(node: Node) -> None:
    """With writes in flight."""
    with node.client() as client:
        for number in range(BATCH):
            client.send("SET", f"unacknowledged:{number}", number)
        client.read()
        node.kill()


def expect_no_damage(node: Node) -> None:
    wait_for(lambda: node.info()["scrubs"] != "0", what="the scrubber to read all files", check=node.check_alive)
    info = node.info()
    expect_equal((info["damaged_files"], info["damage_last"], info["repair"]), ("0", "", "none"), "the damage")


def take_turns(released: str) -> int:
    """One node, so no peer can make up for a lost entry."""
    writer = Writer()
    turns = list(itertools.product((write_and_reuse, write_over_table, write_little), (stop, kill), (stop, kill)))
    with Cluster(1, binary=released, flags=FLAGS) as cluster:
        node = cluster.nodes[0]
        writer.write(node)
        writer.add_user(node)
        stop(node)

        def begin_turn(binary: str) -> None:
            cluster.binary = binary
            cluster.start(flags=[] if binary == released else SCRUB_SOON)
            writer.verify(node)

        for write, end_of_today, end_of_release in turns:
            begin_turn(lockstepd_path())
            expect_no_damage(node)
            write_and_reuse(writer, node)
            end_of_today(node)
            for path in (Path(node.files, "checkpoint-a"), Path(node.files, "checkpoint-b"), Path(node.dir, "mirror-users")):
                expect(path.exists(), "%s is missing", path)
            begin_turn(released)
            writer.add_user(node)
            write(writer, node)
            end_of_release(node)
        begin_turn(lockstepd_path())
        expect_no_damage(node)
    return len(turns)


def contents(node: Node) -> dict[Path, bytes]:
    return {path: path.read_bytes() for path in Path(node.files).iterdir()}


def refuse_floor(released: str) -> None:
    """A node of today loses its log, between two nodes of the release."""
    writer = Writer()
    with Cluster(3, binary=released, flags=FLAGS) as cluster:
        node, *others = cluster.nodes
        stop(node)
        run_program(cluster, node, lockstepd_path())
        writer.write(cluster.start())
        cluster.wait_converged()
        cluster.stop()
        for path in Path(node.files).glob("wal-*"):
            path.unlink()
        node.start()
        wait_for(lambda: node.info()["repair"] in ("fetching", "waiting"), what="a vote floor", check=node.check_alive)
        node.kill()

        before = contents(node)
        run_program(cluster, node, released)
        expect(node.process.wait() != 0, "the release has ended without an error")
        expect("newer" in node.log_text(), "the release gives another reason: %s", node.log_text())
        expect(contents(node) == before, "the release has changed the files")

        for other in others:
            run_program(cluster, other, released)
        run_program(cluster, node, lockstepd_path())
        cluster.start()
        wait_for(lambda: node.info()["repair"] == "none", what="the repair", check=node.check_alive)
        writer.verify(node)
        stop(node)
        run_program(cluster, node, released)
        cluster.start()
        cluster.wait_converged()
        writer.verify(node)


def run(old: str) -> str:
    released = os.path.join(old, "lockstepd")
    turns = take_turns(released)
    refuse_floor(released)
    return f"{turns} turns each without loss or damage; it refuses a vote floor, and its nodes repair a log"
