"""A node repairs the small files of its data directory, and a spare rejoins when its term and vote are lost."""

import os
import re
import shutil
from pathlib import Path

from cluster import Cluster, wait_for
from harness import cluster_test, expect, expect_equal, expect_refuses_start, test
from shards import ShardedCluster
from test_backup import run
from test_notices import note
from test_recover import repair
from test_spares import Spare, address_of, start_again, wait_log, wait_replaced

FEED = ["--feed", "yes"]
EXIT_DAMAGED = 70

# Every file that a node may store, by its path in the data directory.
MIRRORED = r"groups|users|password|repositories|renewal|spare|spare-id|group-\d+/(nodes|joined|uuid|history|lost)"
REWRITTEN = r"state|lock"
DISPENSABLE = r"group-\d+/(failures|feed-[0-9a-f]{16})"
OF_CONSENSUS = r"group-\d+/(state|checkpoint-[ab]|wal-.*|snapshot-.*)"


def flip(path):
    with path.open("r+b") as file:
        data = file.read()
        file.seek(len(data) // 2)
        file.write(bytes([data[len(data) // 2] ^ 1 if data else 1]))


def zero(path):
    with path.open("r+b") as file:
        file.write(bytes(min(path.stat().st_size, 4096)))


def cut(path):
    os.truncate(path, path.stat().st_size // 2)


WAYS = (flip, zero, cut, Path.unlink)


def mirror_of(path):
    return path.with_name("mirror-" + path.name)


def files(node, pattern):
    return sorted(path for path in Path(node.dir).rglob("*")
                  if re.fullmatch(pattern, str(path.relative_to(node.dir))) and path.is_file())


def content(path):
    return path.read_bytes() if path.exists() else None


def expect_known_files(node):
    """The node is stopped, so no file is being written."""
    known = files(node, "|".join((MIRRORED, REWRITTEN, DISPENSABLE, OF_CONSENSUS)))
    mirrors = [mirror_of(path) for path in files(node, MIRRORED)]
    expect_equal(set(files(node, ".*")) ^ {*known, *mirrors}, set(), "unknown files, or missing mirrors")


def damage(paths, ways):
    """Returns the former content of those that have changed: an empty file can't be cut."""
    before = {path: content(path) for path in paths}
    for path, way in zip(paths, ways, strict=True):
        way(path)
    return {path: data for path, data in before.items() if content(path) != data}


def wait_restored(node, before):
    for path, data in before.items():
        wait_for(lambda path=path, data=data: content(path) == data, what="%s to be restored" % path, check=node.check_alive)


def wait_reported(node, paths):
    for path in paths:
        wait_log(node, "%s was damaged or missing, and is restored" % path)


def wait_serving(node):
    wait_for(lambda: node.call("GET", "key") == b"value" and b"app" in node.call("ACL", "USERS"),
             what="%r to serve" % node, check=node.check_alive)


def fill(first, node, names):
    """Returns when `node` has stored files of these names, and knows all other nodes of its shard."""
    first.call("SET", "key", "value")
    first.call("ACL", "SETUSER", "app", "on", ">secret", "~*", "+get")
    note(first, 0)
    wait_serving(node)
    wait_for(lambda: names <= {path.name for path in files(node, MIRRORED)}, what="the files %s" % names)
    wait_for(lambda: b"app" in Path(node.dir, "users").read_bytes(), what="the user to be stored")
    node.restart()
    wait_serving(node)


def damage_while_stopped(node):
    for way in WAYS:
        for of_mirrors in (False, True):
            node.stop()
            expect_known_files(node)
            originals = files(node, MIRRORED)
            paths = [mirror_of(path) for path in originals] if of_mirrors else originals + files(node, "state")
            before = damage(paths, [way] * len(paths))
            for path in [] if of_mirrors else files(node, DISPENSABLE):
                way(path)
            wait_serving(node.start())
            wait_restored(node, before)
            if not (of_mirrors and way is Path.unlink):  # a crash during a write leaves a file without a mirror, too
                wait_reported(node, before)
        node.stop()
        way(Path(node.dir, "lock"))
        wait_serving(node.start())
    node.stop()
    wait_serving(node.start())
    expect("damaged" not in node.log_text(), "a sound directory is reported:\n%s", node.log_text())


def damage_while_running(node):
    """Each file gets each kind of damage, in four rounds of the scrubber."""
    originals = files(node, MIRRORED) + files(node, "state")
    for shift in range(len(WAYS)):
        node.restart()  # so that the log has this round only
        wait_serving(node)
        paths = originals + files(node, "lock")
        before = damage(paths, [WAYS[(i + shift) % len(WAYS)] for i in range(len(paths))])
        for path in files(node, DISPENSABLE):
            WAYS[shift](path)
        wait_reported(node, before)
        wait_restored(node, before)
        node.call("SET", "key", "value")


def in_one_group(check):
    with Cluster(3, flags=FEED) as cluster:
        old, first = cluster.followers()
        with Spare(cluster, 4, first, flags=FEED) as node:
            wait_log(node, "waiting as a spare")
            old.kill()
            wait_replaced(first, old.id, 4)
            fill(first, node, {"users", "password", "repositories", "spare-id", "nodes", "joined", "history"})
            check(node)


def with_shards(check):
    with ShardedCluster((1, 3), flags=FEED) as cluster:
        node = cluster.shard("s1").followers()[0]
        fill(cluster.first.leader(), node, {"users", "password", "nodes", "history"})
        check(node)


def with_regions(check):
    with Cluster(3, regions=("eu", "us", "us"), flags=FEED) as cluster:
        node = cluster.nodes[0]
        repair(cluster, "us", node)
        fill(node, node, {"groups", "users", "repositories", "nodes", "uuid", "history"})
        check(node)


@test
def small_files_are_restored_at_the_start():
    in_one_group(damage_while_stopped)


@test
def small_files_are_restored_at_the_start_with_shards():
    with_shards(damage_while_stopped)


@test
def small_files_are_restored_at_the_start_with_regions():
    with_regions(damage_while_stopped)


@test
def small_files_are_restored_on_a_running_node():
    in_one_group(damage_while_running)


@test
def small_files_are_restored_on_a_running_node_with_shards():
    with_shards(damage_while_running)


@test
def small_files_are_restored_on_a_running_node_with_regions():
    with_regions(damage_while_running)


@cluster_test(1)
def small_files_of_a_newer_format_are_not_called_damaged(cluster):
    node = cluster.nodes[0]
    node.stop()
    for name, kind in (("groups", "groups"), ("renewal", "renewal"), ("group-1/joined", "join"), ("group-1/nodes", "nodes")):
        path = Path(node.dir, name)
        path.write_text("lockstep-%s 9\n" % kind)
        log = expect_refuses_start(node.start(), "a newer version wrote", str(path))
        expect("damaged" not in log, "%s", log)
        path.unlink()


def lose_vote(node):
    node.kill()
    path = Path(node.files, "state")
    path.write_bytes(bytes(path.stat().st_size))


@cluster_test(3)
def a_spare_that_has_lost_its_vote_rejoins_once(cluster):
    node, aside = cluster.nodes[0], Path(cluster.nodes[0].dir, "damaged")
    node.call("SET", "key", "value")
    cluster.wait_converged()
    lose_vote(node)
    expect_refuses_start(node.start(), "could vote twice")
    expect_equal(node.process.wait(), EXIT_DAMAGED, "the exit code without the option spare")
    start_again(node)
    wait_replaced(node, 1, 4)
    expect_equal(node.call("GET", "key"), b"value", "the key")
    expect("value" in run("dump", aside, code=1), "the old log is gone")

    node.kill()
    Path(node.files, "state").unlink()
    start_again(node)
    expect_refuses_start(node, "for the second time")
    expect_equal(node.process.wait(), EXIT_DAMAGED, "the exit code")
    shutil.rmtree(aside)
    start_again(node)
    wait_replaced(node, 4, 5)


@cluster_test(3)
def spares_that_have_all_lost_their_votes_found_no_empty_cluster(cluster):
    for node in cluster.nodes:
        wait_for(Path(node.files, "nodes").exists, what="%r to meet another node" % node)
    for node in cluster.nodes:
        lose_vote(node)
    for node in cluster.nodes:
        start_again(node)
    for node in cluster.nodes:
        wait_log(node, "this spare can't be used now")
        expect(not files(node, OF_CONSENSUS), "%r has begun a group", node)


@cluster_test(1)
def a_lone_node_that_has_lost_its_vote_keeps_its_files_in_place(cluster):
    node = cluster.nodes[0]
    lose_vote(node)
    expect_refuses_start(node.start(["--spare", address_of(node)]), "could vote twice")
    expect_equal(node.process.wait(), EXIT_DAMAGED, "the exit code")


@test
def a_spare_that_has_lost_its_vote_rejoins_its_shard():
    with ShardedCluster((1, 3)) as cluster:
        shard = cluster.shard("s1")
        key, node = cluster.key_in(shard), shard.nodes[0]
        wait_for(lambda: node.call("SET", key, "value"))
        lose_vote(node)
        start_again(node)
        wait_replaced(node, 1, 4)
        wait_for(lambda: node.call("GET", key) == b"value", what="the key")
