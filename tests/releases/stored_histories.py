"""Makes the stored data that releases have from 0.4.0 on. ANSWERS are as in stored.py; each folder has an answers.json.

    committed/first, committed/blue   two shards, killed when blue has prepared a transaction that first has committed
    aborted/first, aborted/blue       the same before the commit; {"end": ANSWERS}
    repository/repository             of two shards, with two restore points; {TIME_MS: ANSWERS}
    ledger/data, ledger/archive       a ledger with trimmed entries, which are archived, and with newer ones
    ledger/export.jsonl               {"end": ANSWERS, "statement": the output of STATEMENT}
    expiry/data, expiry/archive       a log of expiring.py; {"end": ANSWERS, "digests": {TIME_MS: [INDEX, DIGEST]}}
"""

import contextlib
import itertools
import json
import re
import shutil
import tempfile
import threading
import time
from collections.abc import Iterator
from pathlib import Path
from typing import Any

import expiring
import stored
from cluster import HOST, Cluster, Node, wait_for
from offers import run
from stored_clusters import addr, answers_of, keep, save_answers, tell, two_shards

TAGS = (expiring.TAGS[0], expiring.TAGS[-1])  # of first, and of blue
COUNTERS = [tag + "count" for tag in TAGS]
TRANSACTION_READS = [(0, command) for command in (
    "MGET " + " ".join(COUNTERS), f"JSON.GET {TAGS[1]}document", f"LEDGER.BALANCE {TAGS[1]}books bank ann")]
STATEMENT = ("statement", "books", "ann", "--json")


@contextlib.contextmanager
def single_node(programs: str) -> Iterator[Node]:
    with Cluster(1, binary=str(Path(programs, "lockstepd")), flags=stored.SMALL_FILES) as cluster:
        yield cluster.nodes[0]


def transact(node: Node) -> None:
    """Until the node is killed."""
    with contextlib.suppress(OSError, EOFError), node.client() as client:
        for i in itertools.count():
            client.pipeline([("MULTI",), *(("INCR", key) for key in COUNTERS),
                             ("JSON.SET", TAGS[1] + "document", "$", f'{{"n":{i}}}'),
                             ("LEDGER.TRANSFER", TAGS[1] + "books", f"transaction-{i}", "bank", "ann", 1), ("EXEC",)])


def locked_slots(node: Node) -> int:
    return int(node.status()["cross_shard"]["locked_slots"])


def stop_when_prepared(first: Node, blue: Node) -> bool:
    """True: `first` is paused, and `blue` has waited for its decision for a second."""
    first.pause()
    wait_for(lambda: locked_slots(blue) == 0 or blue.status()["cross_shard"]["locked_s"] > 0)
    if locked_slots(blue) == 0:
        first.resume()
        return False
    return True


def try_prepared(programs: str, to: Path) -> bool:
    """False: the transaction has not ended as the folder's name says."""
    with two_shards(programs) as nodes:
        first, blue = nodes.values()
        tell(first, [f"LEDGER.OPEN {TAGS[1]}books bank NOFLOOR", f"LEDGER.OPEN {TAGS[1]}books ann"])
        threading.Thread(target=transact, args=(first,), daemon=True).start()
        wait_for(lambda: first.call("GET", COUNTERS[0]), what="a transaction")
        wait_for(lambda: stop_when_prepared(first, blue), what="locked slots")
        keep(nodes, to)
        for node in nodes.values():
            node.start().wait_up()
        save_answers(to, end=answers_of(first, TRANSACTION_READS))
        is_committed = json.loads(first.call("JSON.GET", TAGS[1] + "document"))["n"] == last_prepared(programs, to / "blue")
        return is_committed == (to.name == "committed")


def last_prepared(programs: str, data: Path) -> int:
    """The number of the last transaction in this log."""
    return int(re.findall(r"transaction-(\d+)", run(programs, "lockstep", "dump", data).stdout)[-1])


def make_prepared(programs: str, to: Path) -> None:
    for _ in range(50):
        if try_prepared(programs, to):
            return
        shutil.rmtree(to)
        to.mkdir()
    raise AssertionError(f"no prepared transaction was {to.name}")


def make_repository(programs: str, to: Path) -> None:
    with two_shards(programs) as nodes:
        first, answers = nodes["first"], {}
        known = {row[0].decode() for row in first.call("COMMAND")}
        reads = [(0, "DBSIZE"), TRANSACTION_READS[0]]
        autobackup = ("autobackup", to / "repository", "--json")
        for moment in ("early:", "late:"):  # the second point has a log after the backup
            reads += stored.write(first, known, [tag + moment for tag in TAGS])
            first.call("MSET", COUNTERS[0], moment, COUNTERS[1], moment)
            run(programs, "lockstep", *autobackup, "--once", *addr(first))
            status = json.loads(run(programs, "lockstep", *autobackup, "--status").stdout)
            answers[str(status["newest_point_ms"])] = answers_of(first, reads)
        save_answers(to, **answers)


def ledger(programs: str, node: Node, *words: Any) -> str:
    return run(programs, "lockstep", "ledger", *words, *addr(node)).stdout


def make_ledger(programs: str, to: Path) -> None:
    with single_node(programs) as node:
        archive = ("archive", "books", to / "archive", "--once")
        tell(node, ["LEDGER.OPEN books bank UNIT EUR NOFLOOR", "LEDGER.OPEN books ann UNIT EUR META customer",
                    "LEDGER.TRANSFER books trimmed bank ann 1000 AND ann bank 1 DATA text"])
        ledger(programs, node, *archive)
        tell(node, ["LEDGER.CONFIG books KEEP 1", "LEDGER.TRANSFER books posted ann bank 300 PENDING 3600",
                    "LEDGER.POST books posted 280", *(f"LEDGER.TRANSFER books t{i} bank ann 1" for i in range(200))])
        ledger(programs, node, *archive)
        wait_for(lambda: node.call("XLEN", "books") < 200, what="the journal to be trimmed")
        node.call("LEDGER.TRANSFER", "books", "unarchived", "bank", "ann", 7)
        ledger(programs, node, "export", "books", to / "export.jsonl")
        save_answers(to, end=answers_of(node, [(0, "LEDGER.BALANCE books bank ann"), (0, "LEDGER.ACCOUNT books ann")]),
                     statement=ledger(programs, node, *STATEMENT, "--archive", to / "archive"))
        keep({"data": node}, to)


def replay(programs: str, archive: Path, time_ms: int | str) -> list[Any]:
    """The index and the digest at that time."""
    with tempfile.TemporaryDirectory() as scratch:
        made = json.loads(run(programs, "lockstep", "restore", archive, "--to-time", time_ms, "--to", scratch, "--id", 1,
                              "--nodes", f"1={HOST}:1", "--json").stdout)
    return [made["index"], made["digest"]]


def make_expiry(programs: str, to: Path) -> None:
    with single_node(programs) as node, node.client() as client:
        archive = ("archive", to / "archive", "--once", *addr(node))
        run(programs, "lockstep", *archive)
        reads, times, untrue = [], [], []
        for number, backlog in enumerate((0, 5000, 20000, 20000)):
            one = expiring.Round(client, number, TAGS[0], backlog)
            one.play()
            now_ms = int(time.time() * 1000)
            times += [(one.deadline_ms + now_ms) // 2, now_ms]
            untrue += one.untrue_replies()
            reads += [(0, " ".join(map(str, read))) for _, read, _ in one.claims] + [(0, f"XRANGE {one.books} - +")]
        wait_for(lambda: node.call("LEDGER.HOLDS", one.books, 0)[1] == [], what="the last holds to expire")
        node.call("SET", "end", 1)
        run(programs, "lockstep", *archive)
        save_answers(to, end=answers_of(node, reads), digests={at: replay(programs, to / "archive", at) for at in times})
        keep({"data": node}, to)
        print(f"the log of expiring data has {len(untrue)} untrue replies", *untrue, sep="\n  ")


def make(programs: str, to: str) -> None:
    for kind, maker in (("committed", make_prepared), ("aborted", make_prepared), ("repository", make_repository),
                        ("ledger", make_ledger), ("expiry", make_expiry)):
        Path(to, kind).mkdir()
        maker(programs, Path(to, kind))
