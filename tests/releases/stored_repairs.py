"""Makes the files by which nodes find and repair damage from 0.6.0 on. ANSWERS are as in stored.py.

    mirrors/data, repository    a restored node with a user and a rehearsed repository, whose small files have mirrors;
                                {"end": ANSWERS, "rehearsal_ms": TIME}
    reused/data                 a log with checkpoints, which ends in a reused segment with a table of old sectors;
                                {"end": ANSWERS}
    floor/1, floor/2, floor/3   node 1 has lost its log, and has a vote floor. Node 3 has missed the last writes, so only
                                node 2 has them; {"end": ANSWERS}
"""

import contextlib
import json
import shutil
from collections.abc import Iterator
from pathlib import Path

import damage_formats
import stored
from cleanup import cleaned_up
from cluster import HOST, Cluster, Node, reserved_ports, wait_for
from offers import run
from stored_clusters import addr, answers_of, keep, save_answers
from stored_features import JOB_PORTS, known_commands
from stored_histories import single_node

MIRRORED = ("users", "repositories", "restored", "group-1/joined", "group-1/history")
FIRST_READER = {"inherited": (0, 7, 0)}  # the versions that brought further files with mirrors; older ones ignore them
FLOOR = slice(120, 136)  # in the file `state`


def mirror_of(path: Path) -> Path:
    return path.with_name("mirror-" + path.name)


def mirrored_files(programs: str, data: Path) -> list[Path]:
    """The files with a mirror that the server of `programs` knows."""
    version = tuple(map(int, run(programs, "lockstepd", "--version").stdout.split()[1].split(".")))
    return [path for path in data.rglob("*") if mirror_of(path).exists() and FIRST_READER.get(path.name, ()) <= version]


def rehearsal_ms(programs: str, repository: Path) -> int:
    """The exit code is 3 when the newest point has become too old."""
    status = run(programs, "lockstep", "autobackup", repository, "--status", "--json", check=False)
    return json.loads(status.stdout)["rehearsal_ms"]


def make_mirrors(programs: str, to: Path) -> None:
    with single_node(programs) as node:
        backup = Path(node.cluster.dir, "backup")
        reads = stored.write(node, known_commands(node), [""])
        run(programs, "lockstep", "backup", backup, *addr(node))
        node.kill()
        shutil.rmtree(node.dir)
        run(programs, "lockstep", "restore", backup, "--to", node.dir, "--id", 1, "--nodes",
            f"1={HOST}:{node.port}:{node.peer_port}")
        node.cluster.start()
        run(programs, "lockstep", "autobackup", to / "repository", "--once", "--rehearse-every", "1d", *addr(node))
        wait_for(lambda: Path(node.dir, "repositories").read_bytes().startswith(b"lockstep-repositories 2"),
                 what="the rehearsal to be stored")
        for name in MIRRORED:
            wait_for(mirror_of(Path(node.dir, name)).exists, what=f"the mirror of {name}")
        save_answers(to, end=answers_of(node, reads), rehearsal_ms=rehearsal_ms(programs, to / "repository"))
        node.stop()  # a kill could fall between a file and its mirror
        keep({"data": node}, to)


def make_reused(programs: str, to: Path) -> None:
    with Cluster(1, binary=str(Path(programs, "lockstepd")), flags=damage_formats.FLAGS) as cluster:
        node = cluster.nodes[0]

        def has_reused_segment() -> bool:
            node.call("SET", "filler", "x" * 100000)
            node.call("INCR", "writes")
            return damage_formats.is_reused(damage_formats.current_segment(node))

        wait_for(has_reused_segment)
        wait_for(lambda: any(path.read_bytes().startswith(b"LSTPCKP1") for path in Path(node.files).glob("checkpoint-?")),
                 what="a checkpoint")
        save_answers(to, end=answers_of(node, [(0, "GET writes"), (0, "STRLEN filler")]))
        keep({"data": node}, to)


@contextlib.contextmanager
def floor_cluster(programs: str) -> Iterator[Cluster]:
    """The nodes are not started."""
    with reserved_ports(JOB_PORTS):
        cluster = Cluster(3, binary=str(Path(programs, "lockstepd")), ports=JOB_PORTS, flags=stored.SMALL_FILES)
        with cleaned_up(cluster):
            yield cluster


def has_floor(node: Node) -> bool:
    return any(Path(node.files, "state").read_bytes()[FLOOR])


def make_floor(programs: str, to: Path) -> None:
    with floor_cluster(programs) as cluster:
        damaged, _, lagging = cluster.nodes
        cluster.start().call("SET", "everywhere", "v")
        cluster.wait_converged()
        lagging.stop()
        leader = cluster.wait_leader(everywhere=True)
        save_answers(to, end=answers_of(leader, [(0, "DBSIZE"), *stored.write(leader, known_commands(leader), [""])]))
        cluster.wait_converged()
        cluster.stop()
        for path in Path(damaged.files).glob("wal-*"):
            path.unlink()
        damaged.start()
        wait_for(lambda: damaged.info()["repair"] != "none" and has_floor(damaged), what="a vote floor",
                 check=damaged.check_alive)
        keep({str(node.id): node for node in cluster.nodes}, to)


def make(programs: str, to: str) -> None:
    for kind, maker in (("mirrors", make_mirrors), ("reused", make_reused), ("floor", make_floor)):
        Path(to, kind).mkdir()
        maker(programs, Path(to, kind))
