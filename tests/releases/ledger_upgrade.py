"""A ledger's archive that a release has written is read and continued by both programs, through the cluster's upgrade."""

import os
from unittest import mock

import test_ledger_tools
from cluster import Cluster, lockstep_path, lockstepd_path
from harness import expect_equal
from test_ledger_tools import Books, read_lines, uuid7, write_lines
from test_releases import history_of
from test_releases import upgrade as raise_level

RELEASE = "0.4.0"  # the last one without hash chains


def upgrade(old: str) -> str:
    released, times = os.path.join(old, "lockstep"), []

    def use(program: str, *options: str) -> None:
        times.append(books.pay())
        with mock.patch.object(test_ledger_tools, "lockstep_path", lambda: program):
            books.archive(*options)
            books.wait_trimmed()
            books.audit()
        books.audit()
        for i, ms in enumerate(times):
            statement = books.json("statement", "ann", "--from", ms, "--to", ms, "--archive", books.place)
            expect_equal(statement["closing"], str(10 * i + 10), "a closing balance")

    with Cluster(1, binary=os.path.join(old, "lockstepd")) as cluster:
        books, hold = Books(cluster).open("KEEP", 0, "TIMEDIDS"), uuid7()
        books.call("TRANSFER", hold.upper(), "bank", "bob", 5, "PENDING", 3600)
        for program in (released, lockstep_path(), released):
            use(program)
        cluster.nodes[0].stop()
        cluster.binary = lockstepd_path()
        raise_level(cluster.start())
        history_of(cluster.nodes[0])
        for program in (released, released, lockstep_path(), released, lockstep_path()):
            use(program)
        books.call("POST", hold)
        books.audit("--from", times[-1], says="from the checkpoint")
        use(lockstep_path(), "--reindex")
        header, entry = read_lines(books.files()[1])
        write_lines(books.files()[1], [header, entry | {"data": "forged"}])
        books.run("statement", "ann", "--from", times[1], "--to", times[1], "--archive", books.place, code=1, says="edited")
    return f"{len(times)} files"
