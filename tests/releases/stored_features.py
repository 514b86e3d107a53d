"""Makes the stored data that releases have from 0.5.0 on. ANSWERS are as in stored.py; each folder has an answers.json.

    compressed/data, backup, archive   compressed strings in a snapshot and in the log after it, as in stored.py;
                                       {"backup": ANSWERS, "end": ANSWERS, "compressed": {"backup": COUNT, "end": COUNT}}
    job/1, job/2, job/3                three nodes, killed while `group add` waits for a voter and another one is queued;
                                       {"end": ANSWERS, "jobs": the rows of `lockstep job list`}
    encrypted/repository, keys         a repository with two restore points, which needs both keys; {TIME_MS: ANSWERS}
    chain/data, chain/archive          a ledger with a hash chain, whose trimmed entries are in an indexed archive;
                                       {"end": ANSWERS, "head": N:HASH, "statement": the output of STATEMENT}
"""

import contextlib
import json
import re
from collections.abc import Iterator
from pathlib import Path
from typing import Any

import stored
from cleanup import cleaned_up
from cluster import Cluster, Node, Process, reserved_ports, wait_for
from offers import run
from stored_clusters import MERGE_PORTS, SHARD_PORTS, Reads, addr, answers_of, keep, save_answers, tell
from stored_histories import STATEMENT, ledger, single_node

JOB_PORTS = (*SHARD_PORTS, *MERGE_PORTS[:2])
JOB_REGION, JOB_GROUPS = "eu", ("orders", "carts")


def known_commands(node: Node) -> set[str]:
    return {row[0].decode() for row in node.call("COMMAND")}


def compressed_strings(node: Node) -> int:
    return int(node.info()["compressed_strings"])


def write_compressible(node: Node, prefix: str) -> Reads:
    """Short and long values, by a command, a script and a transaction. One value is edited afterwards."""
    short, long = ("".join(f"<li>{prefix}{i * i}</li>" for i in range(rows)) for rows in (20, 2000))
    keys = [prefix + name for name in ("short", "long", "script", "transaction", "edited")]
    node.call("SET", keys[0], short, "PXAT", stored.YEAR_2200_MS)
    node.call("SET", keys[1], long)
    node.call("EVAL", "return redis.call('SET', KEYS[1], ARGV[1])", 1, keys[2], short)
    with node.client() as client:
        client.pipeline([("MULTI",), ("SET", keys[3], short), ("SET", keys[4], short), ("EXEC",)])
    node.call("APPEND", keys[4], "end")
    return [(0, "MGET " + " ".join(keys)), (0, "PEXPIRETIME " + keys[0])]


def make_compressed(programs: str, to: Path) -> None:
    with single_node(programs) as node:
        node.call("CONFIG", "SET", "compress-strings", "yes")
        reads, answers, counts = [(0, "DBSIZE")], {}, {}
        for moment in ("backup", "end"):
            reads += write_compressible(node, moment + ":")
            run(programs, "lockstep", "archive", to / "archive", "--once", *addr(node))
            if moment == "backup":
                run(programs, "lockstep", "backup", to / "backup", *addr(node))
            answers[moment], counts[moment] = answers_of(node, reads), compressed_strings(node)
        assert 0 < counts["backup"] < counts["end"], f"compressed strings: {counts}"
        save_answers(to, compressed=counts, **answers)
        keep({"data": node}, to)


@contextlib.contextmanager
def job_cluster(programs: str) -> Iterator[Cluster]:
    """The nodes are not started."""
    with reserved_ports(JOB_PORTS):
        cluster = Cluster(3, binary=str(Path(programs, "lockstepd")), ports=JOB_PORTS, regions=[JOB_REGION],
                          flags=stored.SMALL_FILES)
        with cleaned_up(cluster):
            yield cluster


def jobs(programs: str, node: Node) -> list[dict[str, Any]]:
    return json.loads(run(programs, "lockstep", "job", "list", "--json", *addr(node)).stdout)["jobs"]


def make_job(programs: str, to: Path) -> None:
    with job_cluster(programs) as cluster:
        node = cluster.start()
        end = answers_of(node, [(0, "DBSIZE"), *stored.write(node, known_commands(node), [""])])
        cluster.followers()[0].kill()
        for group, reasons in zip(JOB_GROUPS, (["quorum"], ["quorum", "job"]), strict=True):
            command = Process([Path(programs, "lockstep"), "group", "add", group, JOB_REGION, *addr(node)],
                              Path(cluster.dir, "command.log"))
            wait_for(lambda reasons=reasons: [job["reason"] for job in jobs(programs, node)] == reasons,
                     what="the jobs to wait")
            command.kill()
        save_answers(to, end=end, jobs=jobs(programs, node))
        keep({str(each.id): each for each in cluster.nodes}, to)


def make_encrypted(programs: str, to: Path) -> None:
    with single_node(programs) as node:
        reads, answers = [(0, "DBSIZE")], {}
        autobackup = ("autobackup", to / "repository", "--json", "--encryption-key-file", to / "keys")
        for moment in ("early:", "late:"):  # the second point has a log after the backup, with another key
            run(programs, "lockstep", "key", "new", to / "keys")
            reads += stored.write(node, known_commands(node), [moment])
            run(programs, "lockstep", *autobackup, "--once", *addr(node))
            status = json.loads(run(programs, "lockstep", *autobackup, "--status").stdout)
            answers[str(status["newest_point_ms"])] = answers_of(node, reads)
        save_answers(to, **answers)


def audited_head(programs: str, node: Node, *words: Any) -> str:
    return re.findall(r"^head: (\d+:[0-9a-f]{64})$", ledger(programs, node, "audit", "books", *words), re.MULTILINE)[0]


def make_chain(programs: str, to: Path) -> None:
    with single_node(programs) as node:
        archive = ("--archive", to / "archive")
        tell(node, ["LEDGER.OPEN books bank UNIT EUR NOFLOOR", "LEDGER.OPEN books ann UNIT EUR",
                    "LEDGER.CONFIG books KEEP 1"])
        for batch in range(3):
            tell(node, [f"LEDGER.TRANSFER books t{batch}-{i} bank ann {i + 1} DATA text" for i in range(100)])
            tell(node, [f"LEDGER.TRANSFER books held{batch} ann bank 30 PENDING 3600", f"LEDGER.POST books held{batch} 28"])
            ledger(programs, node, "archive", "books", to / "archive", "--once")
        wait_for(lambda: node.call("XLEN", "books") < 200, what="the journal to be trimmed")
        node.call("LEDGER.TRANSFER", "books", "unarchived", "bank", "ann", 7)
        save_answers(to, end=answers_of(node, [(0, "LEDGER.BALANCE books bank ann")]),
                     head=audited_head(programs, node, *archive), statement=ledger(programs, node, *STATEMENT, *archive))
        keep({"data": node}, to)


def make(programs: str, to: str) -> None:
    for kind, maker in (("compressed", make_compressed), ("job", make_job), ("encrypted", make_encrypted),
                        ("chain", make_chain)):
        Path(to, kind).mkdir()
        maker(programs, Path(to, kind))
