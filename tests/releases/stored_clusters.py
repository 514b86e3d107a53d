"""Makes the stored data of a release that takes more than one process. ANSWERS are as in stored.py.

    shards/first, shards/blue   data directories of two shards, killed while MOVING moves to blue
    shards/backup               of both shards
    merge/eu, merge/us          data directories of two regions, killed while each has writes that the other lacks
    merge/backup                from before those writes
    connector/data              a data directory with changes after the positions of two connectors to PostgreSQL, and with
                                the position of one from PostgreSQL
    connector/database.sql      the tables of the former, with their positions
    KIND/answers.json           {"backup": ANSWERS, "end": ANSWERS}

Nodes dial the addresses that they have stored, so these clusters have the same ports whenever they run.
"""

import contextlib
import json
import shutil
import subprocess
from collections.abc import Iterator
from pathlib import Path
from typing import Any

import stored
from cleanup import cleaned_up
from cluster import HOST, Cluster, Node, reserved_ports, wait_for
from merge import Merged
from offers import run
from postgres_server import PostgresServer
from shards import REDIRECT_DISTANCE, key_in_slots

Reads = list[tuple[int, str]]

SHARD_PORTS, MERGE_PORTS = (3591, 3592, 3593, 3594), (3595, 3596, 3597, 3598)
STAYING, MOVING, MOVED = range(4096), range(4096, 8192), range(8192, 16384)
REGIONS = ("eu", "us")
PREFIXES = ("cart:", "session: delete-wins", "stock: bounded", "once: regional")
# Each region writes these, with its name for @ and the number of the round for #.
MERGE_WRITES = ["SET cart:text @#", "INCRBY cart:count 5", "INCRBYFLOAT cart:float 0.25", "HSET cart:hash @ # both @",
                "HINCRBY cart:hash count 2", "SADD cart:set @# both", "ZINCRBY cart:zset 1.5 both", "ZADD cart:zset # @",
                f"SET cart:expires @ PXAT {stored.YEAR_2200_MS}", "HSET session:ann @ #", "INCRBY stock:tea 50",
                "DECRBY stock:tea 3", "SETNX once:key @"]
MERGE_DELETES = ["DEL session:ann", "SREM cart:set both eu1"]
MERGE_READS = [(0, command) for command in (
    "DBSIZE", "MGET cart:text cart:count cart:float", "HMGET cart:hash eu us both count", "SORT_RO cart:set ALPHA",
    "ZRANGE cart:zset 0 -1 WITHSCORES", "PEXPIRETIME cart:expires", "HMGET session:ann eu us", "GET stock:tea",
    "GET once:key")]
CONNECTORS = (["to-postgres", "--name", "keys", "--table", "carts", "--prefix", "cart:"],
              ["to-postgres", "--name", "journal", "--table", "journal", "--ledger", "books"])
FEED = [*stored.SMALL_FILES, "--feed", "yes"]


def addr(node: Node) -> list[str]:
    return ["--addr", f"{HOST}:{node.port}"]


def answers_of(node: Node, reads: Reads) -> list[tuple[int, str, str]]:
    return [(*read, stored.ask(node, *read)) for read in reads]


def save_answers(to: Path, **answers: Any) -> None:
    (to / "answers.json").write_text(json.dumps(answers), encoding="utf-8")


def tell(node: Node, commands: list[str]) -> None:
    for command in commands:
        node.call(*command.split())


def keep(nodes: dict[str, Node], to: Path) -> None:
    for node in nodes.values():
        node.kill()
    for name, node in nodes.items():
        shutil.copytree(node.dir, to / name)


@contextlib.contextmanager
def shard_nodes(programs: str) -> Iterator[dict[str, Node]]:
    """By the name of their shard. They are not started."""
    server = str(Path(programs, "lockstepd"))
    with reserved_ports([*SHARD_PORTS, *(port + REDIRECT_DISTANCE for port in SHARD_PORTS[::2])]):
        first = Cluster(1, binary=server, ports=SHARD_PORTS[:2], flags=stored.SMALL_FILES)
        blue = Cluster(1, binary=server, ports=SHARD_PORTS[2:],
                       flags=[*stored.SMALL_FILES, "--shard-of", f"{HOST}:{SHARD_PORTS[0]}"])
        with cleaned_up(first), cleaned_up(blue):
            yield {"first": first.nodes[0], "blue": blue.nodes[0]}


def shard_status(node: Node) -> dict[str, Any]:
    return json.loads(node.once("LOCKSTEP", "SHARD", "STATUS"))


@contextlib.contextmanager
def two_shards(programs: str) -> Iterator[dict[str, Node]]:
    """Running, and blue has the slots MOVED."""
    with shard_nodes(programs) as nodes:
        first, blue = nodes.values()
        first.cluster.start()
        blue.start().wait_up()
        run(programs, "lockstep", "shard", "add", "blue", addr(blue)[1], "--yes", *addr(first))
        run(programs, "lockstep", "shard", "move", f"{MOVED[0]}-{MOVED[-1]}", "blue", *addr(first))
        yield nodes


def make_shards(programs: str, to: Path) -> None:
    with two_shards(programs) as nodes:
        first = nodes["first"]
        known = {row[0].decode() for row in first.call("COMMAND")}
        tags = ["{" + key_in_slots(slots) + "}" for slots in (STAYING, MOVING, MOVED)]
        ballast = [f"{tags[1]}ballast:{i}" for i in range(100)]  # makes the move last
        tell(first, [f"SET {key} {key * 500}" for key in ballast])
        first.call("FUNCTION", "LOAD", stored.LIBRARY)
        reads = [(0, "DBSIZE"), (0, "FCALL answer 0"), (0, "MGET " + " ".join(ballast))]
        reads += stored.write(first, known, [tag + "early:" for tag in tags])
        run(programs, "lockstep", "backup", to / "backup", *addr(first))
        backup = answers_of(first, reads)
        first.call("CONFIG", "SET", "shard-move-rate", "4kb")
        first.call("LOCKSTEP", "SHARD", "MOVE", f"{MOVING[0]}-{MOVING[-1]}", "blue")
        wait_for(lambda: any(move["bytes_sent"] > 0 for move in shard_status(first)["moves"]), what="the move to send keys")
        reads += stored.write(first, known, [tag + "late:" for tag in tags])
        save_answers(to, backup=backup, end=answers_of(first, reads))
        assert shard_status(first)["moves"], "the move has ended too early"
        keep(nodes, to)


@contextlib.contextmanager
def regions(programs: str) -> Iterator[Merged]:
    """The nodes are not started."""
    with reserved_ports(MERGE_PORTS):
        cluster = Merged(regions=REGIONS, binary=str(Path(programs, "lockstepd")), ports=MERGE_PORTS,
                         flags=stored.SMALL_FILES)
        with cleaned_up(cluster):
            yield cluster


def make_merge(programs: str, to: Path) -> None:
    with regions(programs) as cluster:
        eu = cluster.nodes[0]

        def write(number: int) -> None:
            for node in cluster.nodes:
                tell(node, [command.replace("@", node.region).replace("#", str(number)) for command in MERGE_WRITES])

        cluster.start()
        for prefix in PREFIXES:
            run(programs, "lockstep", "prefix", "merge", *prefix.split(), *addr(eu))
        known = {row[0].decode() for row in eu.call("COMMAND")}
        reads = MERGE_READS + stored.write(eu, known, [region + ":" for region in REGIONS])
        write(1)
        cluster.wait_merged("cart:")
        run(programs, "lockstep", "backup", to / "backup", *addr(eu))
        backup = answers_of(eu, reads)
        cluster.cut("us")
        write(2)
        tell(eu, MERGE_DELETES)
        keep({node.region: node for node in cluster.nodes}, to)
        cluster.heal()
        cluster.start()
        cluster.wait_merged("cart:")
        save_answers(to, backup=backup, end=answers_of(eu, reads))


def connect(programs: str, node: Node, pg: PostgresServer, words: list[str]) -> None:
    run(programs, "lockstep-sync", *words, "--postgres", pg.conninfo, "--once", "--lease-ms", 30000, *addr(node))


def make_connector(programs: str, to: Path) -> None:
    with Cluster(1, binary=str(Path(programs, "lockstepd")), flags=FEED) as cluster, PostgresServer() as pg:
        node = cluster.nodes[0]
        tell(node, ["MSET cart:sent 1 cart:changed 1 cart:deleted 1", "LEDGER.OPEN books bank NOFLOOR",
                    "LEDGER.OPEN books ann", "LEDGER.TRANSFER books sent bank ann 10"])
        for words in CONNECTORS:
            connect(programs, node, pg, words)
        dump = subprocess.run([Path(pg.bin, "pg_dump"), "--inserts", "--no-owner", pg.conninfo], stdout=subprocess.PIPE,
                              text=True, check=True).stdout
        portable = [line for line in dump.splitlines(True) if not line.startswith(("\\", "--", "SET "))]
        (to / "database.sql").write_text("SET check_function_bodies = false;\n" + "".join(portable), encoding="utf-8")
        pg.sql("CREATE TABLE users (id int PRIMARY KEY, name text); INSERT INTO users VALUES (7, 'Ann')")
        connect(programs, node, pg, ["from-postgres", "--name", "users", "--table", "users=user:{id}", "--as", "hash"])
        tell(node, ["MSET cart:changed 2 cart:new 2", "DEL cart:deleted", "LEDGER.TRANSFER books new bank ann 20"])
        reads = [(0, "DBSIZE"), (0, "HGETALL user:7"), (0, "GET lockstep-sync:{users}:position")]
        save_answers(to, end=answers_of(node, reads))
        keep({"data": node}, to)


def make(programs: str, to: str) -> None:
    for kind, maker in (("shards", make_shards), ("merge", make_merge), ("connector", make_connector)):
        Path(to, kind).mkdir()
        maker(programs, Path(to, kind))
