"""A release opens logs whose writes today's program has padded and overlapped, also after a power cut.

The cluster has one node, so no peer can make up for a lost entry. A power cut is a kill, after which sectors of the last
writes are zeroed again. A write counts as in flight unless a reply or a later record says that it was durable."""

import contextlib
import itertools
import os
import random
import re
import struct
import threading
from collections.abc import Iterator
from pathlib import Path
from typing import NamedTuple

from cluster import Cluster, Node, RespError, lockstepd_path, wait_for
from faults import Disk, FaultyDisks
from harness import expect, expect_equal

RELEASE, LEVEL = "0.4.0", 9  # the last one that never pads
SECTOR, HEADER, MARK, NONCE = 512, 64, 16, 8  # docs/internals/FORMATS.md, section WAL
RECORD = struct.Struct("<QQ8xQ16xQ8xII")
SYNC_US, CLIENTS, ATTEMPTS = 100000, 6, 20
LOSSES = {"nothing": [], "the earlier write": range(8), "its first sector": [0], "a sector of its padding": [7]}


class Record(NamedTuple):
    offset: int
    seq: int
    mark: int
    is_padding: bool
    keys: set[bytes]


def records(data: bytes) -> Iterator[Record]:
    offset, chain = HEADER, 0
    while True:
        check, previous, seq, mark, length, kind = RECORD.unpack_from(data, offset)
        if previous != chain or seq == 0:
            return
        end = offset + RECORD.size + (length + 7) // 8 * 8
        yield Record(offset, seq, mark, kind == MARK and length > NONCE, set(re.findall(rb"key:\d{8}", data[offset:end])))
        offset, chain = end, check


def writes_in_flight(log: Path, acknowledged: set[bytes]) -> list[Record]:
    """The first record of each that follows padding."""
    chain = list(records(log.read_bytes()))
    durable = max(record.seq if record.keys & acknowledged else record.mark for record in chain)
    return [record for before, record in itertools.pairwise(chain) if before.is_padding and record.seq > durable]


def write_and_kill(node: Node, disk: Disk, numbers: Iterator[int]) -> set[bytes]:
    """Returns the keys that were acknowledged before the power failed. It fails while the disk holds several writes; they
    then reach the file, so that the caller can choose which of them survive."""
    acknowledged: list[bytes] = []
    failed = threading.Event()

    def write() -> None:
        with contextlib.suppress(OSError, EOFError, RespError), node.client() as client:
            while not failed.wait(random.random() * SYNC_US / 1e6):
                key = b"key:%08d" % next(numbers)
                client.call("SET", key, key)
                acknowledged.append(key)

    threads = [threading.Thread(target=write, daemon=True) for _ in range(CLIENTS)]
    for thread in threads:
        thread.start()
    wait_for(lambda: len(acknowledged) >= 60 and disk.get("WRITING") >= 3, what="overlapping writes", check=node.check_alive)
    disk.set("STALL", 1)
    failed.set()
    before = set(acknowledged)
    wait_for(lambda: disk.get("WRITING") <= disk.get("N_STALLED"), what="the writes to end", interval=0.001)
    node.kill()
    for thread in threads:
        thread.join()
    return before


def expect_keys(node: Node, kept: set[bytes], cut: set[bytes]) -> None:
    expect_equal(node.status()["feature_level"], LEVEL, "the feature level")
    expect_equal(node.call("MGET", *sorted(kept)), sorted(kept), "acknowledged writes")
    expect(not cut or node.call("EXISTS", *cut) == 0, "a write after the cut is back")


def downgrade(old: str) -> str:
    released, numbers = os.path.join(old, "lockstepd"), itertools.count()
    kept: set[bytes] = set()
    cut: set[bytes] = set()
    with Cluster(1, binary=released, flags=["--election-timeout-ms", "2000"]) as cluster:
        node = cluster.nodes[0]
        log = Path(node.files, "wal-00000001")

        def crash_in_overlap() -> list[Record]:
            cluster.binary = lockstepd_path()
            for _ in range(ATTEMPTS):
                disks = FaultyDisks(cluster)
                disks[node].set("WRITE_DELAY_US", SYNC_US)
                disks.start(node)
                cluster.wait_serving()
                kept.update(write_and_kill(node, disks[node], numbers))
                writes = writes_in_flight(log, kept)
                if len(writes) >= 2 and writes[1].keys:
                    return writes
            raise AssertionError("no kill has hit overlapping writes")

        for loss, sectors in LOSSES.items():
            node.kill()
            earlier, *later = crash_in_overlap()
            with log.open("r+b") as file:
                for sector in sectors:
                    os.pwrite(file.fileno(), bytes(SECTOR), earlier.offset + sector * SECTOR)
            (cut if sectors else kept).update(*(write.keys for write in later))
            cluster.binary = released
            cluster.start()
            expect(not sectors or "cut a torn tail" in node.log_text(), "no torn tail after the loss of %s", loss)
            expect_keys(node, kept, cut)
        node.kill()
        cluster.binary = lockstepd_path()
        expect_keys(cluster.start(), kept, cut)
    return f"{len(LOSSES)} power cuts, {len(kept)} writes kept, {len(cut)} unacknowledged ones cut"
