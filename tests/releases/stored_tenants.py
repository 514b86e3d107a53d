"""Makes the stored data that releases have from 0.6.0 on. ANSWERS are as in stored.py; each folder has an answers.json.

    items/data, backup, archive     Memcached's items with flags, in a snapshot and in the log after it;
                                    {"backup": ITEMS, "end": ITEMS}, where ITEMS is {KEY: [FLAGS, CAS, VALUE]}
    tenants/data, backup, archive   users that are limited to databases, the settings of feature level 11, and indexes
                                    with vectors of 16 and 64 bits; {"backup": ANSWERS, "end": ANSWERS}
    refusals/backup, archive        a ledger's archive with transfers and a refusal that the backup lacks;
                                    {"end": ANSWERS, "refused": COMMAND}
"""

from collections.abc import Callable, Iterable
from pathlib import Path
from typing import Any

import stored
from cluster import Client, Cluster, Node, free_ports
from offers import run
from stored_clusters import addr, answers_of, keep, save_answers, tell
from stored_histories import ledger, single_node
from test_ledger_tools import uuid7

SETTINGS = {"backup": {"evict-databases": "1", "database-limits": "1=1mb", "per-user-limits": "backup:connections=5",
                       "search-default-dialect": "2"},
            "end": {"evict-databases": "1,2", "database-limits": "2=1mb", "per-user-limits": "end:requests=1000",
                    "search-default-dialect": "3"}}
DATABASE_OF_USER = {"backup": 1, "end": 2}  # each is named after the moment at which it was made
COMPONENT_BYTES = {"FLOAT16": 2, "BFLOAT16": 2, "FLOAT64": 8}


def store_in_all_forms(programs: str, node: Node, to: Path, write: Callable[[str], Any]) -> None:
    """`write` gets the moment, and returns its answers."""
    answers = {}
    for moment in ("backup", "end"):
        answers[moment] = write(moment)
        run(programs, "lockstep", "archive", to / "archive", "--once", *addr(node))
        if moment == "backup":
            run(programs, "lockstep", "backup", to / "backup", *addr(node))
    save_answers(to, **answers)
    keep({"data": node}, to)


def ask_memcached(client: Client, request: str) -> str:
    client.socket.sendall(request.encode() + b"\r\n")
    return client.reader.readline().decode().strip()


def read_items(port: int, keys: Iterable[str]) -> dict[str, list[Any]]:
    items = {}
    with Client(port) as client:
        for key in keys:
            reply = ask_memcached(client, f"mg {key} v f c")
            assert reply.startswith("VA "), f"{key}: {reply}"
            _, size, flags, cas = reply.split()
            items[key] = [int(flags[1:]), int(cas[1:]), client.reader.read(int(size) + 2)[:-2].decode()]
    return items


def write_items(node: Node, port: int, prefix: str) -> list[str]:
    """Returns the keys. The long values have their digests in chunks, and one of them is compressed."""
    values = {"plain": (0, "v"), "empty": (1, ""), "highest": (2 ** 32 - 1, "v"), "counter": (2, "40"), "joined": (3, "b"),
              "edited": (5, "v"), "long": (6, "abc" * 3000), "compressed": (7, "abc" * 3000)}
    with Client(port) as client:
        for name, (flags, value) in values.items():
            node.call("CONFIG", "SET", "compress-strings", "yes" if name == "compressed" else "no")
            assert ask_memcached(client, f"set {prefix}{name} {flags} 3600 {len(value)}\r\n{value}") == "STORED"
            assert ask_memcached(client, f"touch {prefix}{name} 0") == "TOUCHED"
        for request, reply in (("incr @counter 2", "42"), ("append @joined 0 0 1\r\nc", "STORED"),
                               ("prepend @joined 0 0 1\r\na", "STORED")):
            assert ask_memcached(client, request.replace("@", prefix)) == reply
    node.call("APPEND", prefix + "edited", "by a command of Redis, which clears the flags")
    return [prefix + name for name in values]


def make_items(programs: str, to: Path) -> None:
    (port,), keys = free_ports(1), []
    flags = [*stored.SMALL_FILES, "--memcached-port", port]
    with Cluster(1, binary=str(Path(programs, "lockstepd")), flags=flags) as cluster:
        node = cluster.nodes[0]

        def write(moment: str) -> Any:
            keys.extend(write_items(node, port, moment + ":"))
            assert node.info()["compressed_strings"] != "0"
            return read_items(port, keys)

        store_in_all_forms(programs, node, to, write)


def make_tenants(programs: str, to: Path) -> None:
    reads = [(0, "DBSIZE"), *((0, "CONFIG GET " + name) for name in SETTINGS["end"])]
    with single_node(programs) as node:

        def write(moment: str) -> Any:
            tell(node, [f"CONFIG SET {name} {value}" for name, value in SETTINGS[moment].items()])
            node.call("ACL", "SETUSER", moment, "on", ">secret", "~*", "+@all", f"db={DATABASE_OF_USER[moment]}",
                      "(db=5 ~* +select +get)")
            for kind, size in COMPONENT_BYTES.items():
                index = f"{moment}:{kind}"
                tell(node, [f"FT.CREATE {index} PREFIX 1 {index}: SCHEMA v VECTOR FLAT 6 TYPE {kind} DIM 2 "
                            "DISTANCE_METRIC L2",
                            *(f"HSET {index}:{byte} v {byte * 2 * size}" for byte in "AB")])
                reads.append((0, f"FT.SEARCH {index} *=>[KNN␣1␣@v␣$q] PARAMS 2 q {'B' * 2 * size} NOCONTENT"))
            return answers_of(node, reads)

        store_in_all_forms(programs, node, to, write)


def make_refusals(programs: str, to: Path) -> None:
    with single_node(programs) as node, node.client() as client:
        archive = ("archive", "books", to / "archive", "--once")
        tell(node, ["LEDGER.OPEN books bank NOFLOOR", "LEDGER.OPEN books ann", "LEDGER.CONFIG books TIMEDIDS",
                    f"LEDGER.TRANSFER books {uuid7()} bank ann 1"])
        ledger(programs, node, *archive)
        run(programs, "lockstep", "backup", to / "backup", *addr(node))
        refused = f"LEDGER.TRANSFER books {uuid7()} ann bank 5"
        assert client.pipeline([refused.split()])[0].code == "NOFUNDS"
        tell(node, [f"LEDGER.TRANSFER books {uuid7()} bank ann 100"])
        ledger(programs, node, *archive)
        assert any(to.glob("archive/refusals/*/*"))
        save_answers(to, end=answers_of(node, [(0, "LEDGER.BALANCE books bank ann")]), refused=refused)


def make(programs: str, to: str) -> None:
    for kind, maker in (("items", make_items), ("tenants", make_tenants), ("refusals", make_refusals)):
        Path(to, kind).mkdir()
        maker(programs, Path(to, kind))
