"""What tools have stored of one history is never continued, replaced or pruned by another. Restores begin a new one."""

import json
import shutil
import subprocess
from pathlib import Path

from cleanup import cleaned_up
from cluster import Cluster, RespError, group_folder, wait_for
from harness import expect, expect_equal, expect_refuses_start, test
from shards import sharded_test
from sites import Site
from test_autobackup import Service, keys_at, once, points_of
from test_backup import LOCKSTEP, RestoredCluster, addr, restore_revision, run, run_json
from test_feed import FEED, begin
from test_ledger_tools import Books
from test_releases import each_stored, history_of, stored, upgrade
from test_shard_backup import address, restored
from test_shard_recover import expect_whole, recover

DROPS_LOG = ["--log-keep", 0, "--wal-segment-size", "1mb"]


def set_up_anew(cluster):
    """With several nodes it gets the same uuid again."""
    cluster.kill_all()
    for node in cluster.nodes:
        shutil.rmtree(node.dir)
    cluster.start()
    wait_histories(cluster)


def wait_histories(cluster):
    for node in cluster.nodes:
        history_of(node)


def drop_log(cluster):
    """Until no node has the entries that exist now."""
    def is_dropped():
        with cluster.leader().client() as client:
            client.write_all([("SET", "large", "x" * 50000)] * 10)
        for node in cluster.nodes:
            node.call("LOCKSTEP", "SNAPSHOT", "TAKE")
        return not any(path.exists() for path in segments)

    segments = [path for node in cluster.nodes for path in Path(group_folder(node.dir)).glob("wal-*")]
    wait_for(is_dropped, what="the nodes to drop their logs")


def files_of(directory):
    return {path: path.read_bytes() for path in Path(directory).rglob("*") if path.is_file() and path.name != "lock"}


# --- Backups ------------------------------------------------------------------------------------------------------------

@test
def a_new_cluster_without_the_old_entries_displaces_no_backup():
    """Neither in a repository, whose service runs on or starts again, nor in an archive."""
    with Cluster(2, flags=DROPS_LOG) as cluster:
        wait_histories(cluster)
        archive = ("archive", Path(cluster.dir, "archive"), "--once", "--addr", addr(cluster))
        cluster.leader().call("SET", "lost", "v")
        run(*archive)
        service = Service(cluster, "--every", "300ms", "--keep", 1, "--adopt")
        service.wait_point()
        set_up_anew(cluster)
        service.wait_status(lambda status: "set up anew" in str(status["problems"]), "the refusal")
        service.stop()
        drop_log(cluster)
        before = files_of(Path(service.repository, "logs")) | files_of(archive[1])
        expect("set up anew" in once(cluster, "--every", "10ms", "--keep", 1, "--adopt", "--timeout-ms", 300, code=1),
               "the reason")
        expect("set up anew" in run("autobackup", service.repository, "--status", code=3), "the status")
        for words in (["--adopt"], ["--base"]):
            expect("set up anew" in run(*archive, *words, code=1), "the reason of archive %s", words)
        expect(files_of(Path(service.repository, "logs")) | files_of(archive[1]) == before, "files have changed")
        expect_equal(keys_at(service.repository, points_of(service.repository)[-1]), ["lost"], "keys of the newest point")


@test
def a_new_cluster_completes_no_backup_of_the_old_one():
    with Cluster(2, regions=("eu", "us")) as cluster:
        path = Path(cluster.dir, "backup")
        run("backup", path, "--addr", addr(cluster))
        (path / "backup-groups").rename(path / "backup-groups.part")  # as if it had been interrupted
        before = files_of(path)
        set_up_anew(cluster)
        expect("set up anew" in run("backup", path, "--addr", addr(cluster), code=1), "the reason")
        expect(files_of(path) == before, "files have changed")


@sharded_test()
def a_backup_replaces_no_file_that_it_cannot_compare(cluster):
    def backup(to):
        return run("backup", to, "--addr", addr(cluster.first), code=1)

    def expect_refused(reason):
        before = files_of(path)
        expect(reason in backup(path) and files_of(path) == before, "not refused with %r", reason)

    path = Path(cluster.first.dir, "backup")
    run("backup", path, "--addr", addr(cluster.first))
    (path / "backup-groups").rename(path / "backup-groups.part")
    whole = (path / "shard-1.snap").read_bytes()
    (path / "shard-1.snap").write_bytes(b"x" + whole[1:])
    expect_refused("it can't be read")
    (path / "shard-1.snap").write_bytes(whole)
    cluster.shard("s1").kill_all()
    expect_refused("no node of its group answers")
    (path / "shard-1.snap").unlink()
    expect("lacks shard s1" in backup(path), "the rest is not saved")


@test
def a_repository_without_history_ids_is_adopted_once():
    """It is begun at the last feature level without history ids. The second one has missed entries that are dropped."""
    for folder, _ in each_stored("ledger", "0.4.0"):
        cluster = Cluster(1, flags=[*stored.SMALL_FILES, "--log-keep", 0])
        with cleaned_up(cluster):
            shutil.move(folder / "data", cluster.nodes[0].dir)
            node = cluster.start()
            repository = once(cluster)
            late = shutil.copytree(repository, repository.with_name("late"))
            back_up = ("--once", "--addr", addr(cluster), "--timeout-ms", 500)
            run("archive", folder / "log", *back_up)
            node.call("SET", "new", "v")
            expect("no history id" in run("autobackup", repository, *back_up), "no word before the upgrade")
            expect("no history id" in run("autobackup", repository, "--status"), "no word in the status")
            upgrade(node)
            expect(history_of(node) in run("autobackup", repository, *back_up), "no word of the adoption")
            drop_log(cluster)
            expect("history" not in run("autobackup", repository, *back_up), "it is adopted twice")

            before = files_of(late / "logs")
            for words in (("autobackup", late, *back_up), ("archive", folder / "log", "--base", *back_up)):
                expect("--adopt" in run(*words, code=1), "the advice of %s", words[0])
                expect(words[0] == "archive" or files_of(late / "logs") == before, "files have changed")
                run(*words, "--adopt")
                expect("history" not in run(*words), "%s asks twice", words[0])
            expect("new" in keys_at(late, points_of(late)[-1]), "the newest point lacks a key")


@test
def a_repository_without_history_ids_refuses_another_log():
    """Its last entry is in a base backup, or in a file of entries."""
    with Cluster(2) as cluster:
        wait_histories(cluster)
        cluster.leader().call("SET", "lost", "v")
        repository = once(cluster)
        idle = shutil.copytree(repository, repository.with_name("idle"))
        cluster.leader().call("SET", "lost", "w")
        once(cluster)
        index = cluster.leader().status()["commit"]
        set_up_anew(cluster)
        for _ in range(index):
            cluster.leader().call("INCR", "new")
        for place in (repository, idle):
            label, = place.glob("logs/*/log.json")
            name = json.loads(label.read_text())
            del name["history"], name["checksum"]
            label.write_text(json.dumps(name))
            said = run("autobackup", place, "--once", "--adopt", "--timeout-ms", 300, "--addr", addr(cluster), code=1)
            expect("does not continue" in said and "history" not in label.read_text(), "%s: %s", place, said)


# --- Consumers ----------------------------------------------------------------------------------------------------------

def feed(cluster, code=0):
    return run("feed", "--addr", addr(cluster), "--position", Path(cluster.dir, "position"), "--once", code=code)


@test
def a_feed_position_is_refused_by_a_new_cluster():
    """A position of an older release has no history id, and gets one."""
    with Cluster(2, flags=FEED) as cluster:
        wait_histories(cluster)
        position = Path(cluster.dir, "position")
        position.write_bytes(b"%d\r\n" % begin(cluster))
        cluster.leader().call("SET", "first", "v")
        said = feed(cluster)
        expect("first" in said and history_of(cluster.leader()) in said, "the adoption: %s", said)
        expect_equal(feed(cluster), "", "the second run")
        before = position.read_text()
        set_up_anew(cluster)
        begin(cluster)
        with cluster.leader().client() as client:
            client.write_all([("SET", "later:%d" % i, i) for i in range(50)])
        said = feed(cluster, code=3)
        expect("set up anew" in said and "later:" not in said and position.read_text() == before, "it said: %s", said)


@test
def an_idle_feed_position_is_adopted_at_once():
    with Cluster(2, flags=FEED) as cluster:
        wait_histories(cluster)
        position, history = Path(cluster.dir, "position"), history_of(cluster.leader())
        begin(cluster)
        cluster.leader().call("SET", "k", "v")
        position.write_text("%d\n" % cluster.leader().status()["revision"])
        expect(history in feed(cluster), "no word of the adoption")
        expect(history in position.read_text(), "the adoption is not stored")
        expect_equal(feed(cluster), "", "the second run")


@test
def a_ledger_archive_that_has_lost_its_files_does_not_begin_again():
    with Cluster(1) as cluster:
        books = Books(cluster).open("KEEP", 0)
        books.pay()
        books.archive()
        books.wait_trimmed()
        late = Books(cluster, place=books.dir / "late")
        for _ in range(2):  # it begins after what is trimmed, and has no file yet
            late.archive("--consumer", "late")
        shutil.move(books.place / "000000", books.dir / "copy")
        books.pay()
        books.archive(code=1, says="restore lost files")
        expect_equal(books.files(), [], "the files")
        shutil.move(books.dir / "copy", books.place / "000000")
        books.archive()
        late.archive()
        books.expect_archived()


@test
def a_copy_of_a_ledger_takes_over_its_archive_only_with_adopt():
    with Cluster(1) as cluster:
        history, books = history_of(cluster.leader()), Books(cluster).open("KEEP", 3600)
        books.archive()
        run("backup", books.dir / "backup", "--addr", addr(cluster))
        with RestoredCluster(1, books.dir / "backup") as new:
            history_of(new.leader())
            moved = Books(new, place=books.place)
            moved.archive(code=1, says=history + ", from which the cluster was restored")
            moved.archive("--adopt")
            books.pay()
            books.archive(code=1, says="is of another cluster")
            moved.pay()
            moved.archive()
            moved.audit()


@test
def a_payment_that_a_restore_has_lost_is_not_found_in_the_old_archive():
    """Also when the journal is trimmed beyond the archive's last entry."""
    with Cluster(1) as cluster:
        wait_histories(cluster)
        books = Books(cluster).open("KEEP", 0)
        run("backup", books.dir / "backup", "--addr", addr(cluster))
        books.call("TRANSFER", "lost", "bank", "ann", 7)
        books.archive()
        with RestoredCluster(1, books.dir / "backup") as new:
            wait_histories(new)
            later = Books(new)
            later.pay(3)
            later.archive()
            later.wait_trimmed()
            later.run("find", "lost", "--archive", books.place, code=1, says="was restored")
            later.run("find", "lost", "--archive", books.place, "--offline")


# --- Restores -----------------------------------------------------------------------------------------------------------

def histories(node):
    """By the names of the groups."""
    def drawn():
        status = node.status()
        groups = {group["name"]: group.get("history") for group in status.get("groups") or [status | {"name": ""}]}
        return all(groups.values()) and groups

    return wait_for(drawn, what="all history ids")


@test
def each_restored_group_names_its_own_parent():
    """A group that begins without data has none."""
    with Cluster(2, regions=("eu", "us")) as cluster:
        old, path = histories(cluster.nodes[0]), Path(cluster.dir, "backup")
        saved = {file["group"]: file for file in run_json("backup", path, "--addr", addr(cluster))["groups"]}
        expect_equal({name: file["history"] for name, file in saved.items()}, {name: old[name]["id"] for name in old}, "ids")
        with restored(path, [1, 1], ("eu",)) as shards:
            for name, new in (each for shard in shards for each in histories(shard.nodes[0]).items()):
                expect_equal((new["parent"], new["index"]), (old[name]["id"], saved[name]["index"]), "the fork of " + name)
                expect(new["id"] != old[name]["id"], "%s has its old id", name)
        with Site(1) as site:
            host, = site.nodes
            run("restore", f"eu={path}/eu.snap", "us=", "--to", host.dir, "--id", 1, "--nodes", f"1={host.full_address}/eu")
            new = histories(host.start().wait_up())
            expect_equal((new["eu"]["parent"], new["us"]["parent"]), (old["eu"]["id"], ""), "the parents")


@test
def recovered_groups_name_their_parents():
    """After `region recover`, and then after `recover`."""
    with Cluster(3, regions=("eu", "us", "asia")) as cluster, Site(1) as site:
        (eu, us, _), (host,) = cluster.nodes, site.nodes
        old = histories(eu)
        us.kill()
        run("region", "recover", "--yes", "--addr", addr(cluster))
        new = wait_for(lambda: (now := histories(eu))["us"] != old["us"] and now, what="the new group")
        expect_equal((new["us"]["parent"], new["eu"]), (old["us"]["id"], old["eu"]), "the histories")
        revision = revision_of(eu, "us:k")
        cluster.stop()
        run("recover", eu.dir, "--to", host.dir, "--id", 1, "--nodes", f"1={host.full_address}/eu", "--accept-data-loss")
        expect_equal({name: history["parent"] for name, history in histories(host.start().wait_up()).items()},
                     {name: history["id"] for name, history in new.items()}, "the parents")
        expect(revision_of(host, "us:k") > revision, "the revision has fallen")


@sharded_test((2,))
def a_shard_is_not_recovered_from_an_earlier_cluster_with_its_uuid(cluster):
    path = Path(cluster.dir, "backup")
    wait_histories(cluster.first)
    run("backup", path, "--addr", addr(cluster.first))
    set_up_anew(cluster.first)
    shard = cluster.add_shard()
    cluster.move("0-7999", shard)
    shard.kill_all()
    said = run("shard", "recover", shard.name, "--from", path, "--dry-run", "--addr", addr(cluster.first), code=1)
    expect("set up anew" in said, "it said: %s", said)


def revision_of(node, key):
    node.call("SET", key, "v")
    return node.call("OBJECT", "REVISION", key)


@sharded_test((1, 1))
def revisions_rise_over_any_sequence_of_recoveries_and_restores(cluster):
    """Each restore of the first backup knows nothing of the ones before it."""
    shard, path = cluster.shards[1], Path(cluster.dir, "backup")
    key, old = cluster.key_in(shard), history_of(shard.leader())
    saved = run_json("backup", path, "--addr", addr(cluster))["shards"][1]
    revisions = []
    for _ in range(2):
        shard.kill_all()
        recover(cluster, shard, "--from", path)
        expect_whole(cluster, {})
        revisions.append(revision_of(shard.leader(), key))
        fork = histories(shard.leader())[""]
        expect_equal((fork["parent"], fork["index"]), (old, saved["index"]), "the fork of the recovered shard")
    for source, sizes in ((path, [1, 1]), (path.with_name("second"), [1]), (path, [1])):
        with restored(source, sizes) as shards:
            revisions.append(revision_of(shards[0].leader(), key))
            if len(sizes) == 2:
                run("backup", path.with_name("second"), "--addr", address(shards[0].leader()))
    expect_equal(revisions, sorted(set(revisions)), "the revisions")


@test
def revisions_rise_if_restored_data_is_restored_before_any_write():
    """From a backup, and from a data directory. The first backup is older than any skew of clocks."""
    def made(command, source, name):
        said = run(command, source, "--to", root / name, "--id", 1, "--nodes", "1=127.0.0.1:21399", "--json",
                   *["--accept-data-loss"] * (command == "recover"))
        return json.JSONDecoder().raw_decode(said)[0]["new_revision"]  # standard error follows

    with Cluster(1) as cluster:
        root = Path(cluster.dir)
        cluster.leader().call("SET", "k", "v")
        written_ms = run_json("backup", root / "first", "--addr", addr(cluster))["time_ms"]
        wait_for(lambda: int(cluster.leader().call("TIME")[0]) * 1000 > written_ms + 1000, what="the backup to age")
        with RestoredCluster(1, root / "first") as new:
            history_of(new.leader())
            run("backup", root / "second", "--addr", addr(new))
            new.kill_all()
            revisions = [new.made[0]["new_revision"], made("restore", root / "second", "a"),
                         made("restore", root / "second", "b"), made("recover", new.nodes[0].dir, "c"),
                         made("restore", root / "first", "d")]
        expect_equal(revisions, sorted(set(revisions)), "the revisions")


@test
def a_former_spare_starts_on_a_restored_directory():
    """Its configuration has no id, or that of the node that it once was. Another node's id is still refused."""
    with Cluster(1) as cluster, Site(1) as site:
        host, = site.nodes
        cluster.leader().call("SET", "k", "v")
        run("backup", cluster.dir + "/backup", "--addr", addr(cluster))
        run("restore", cluster.dir + "/backup", "--to", host.dir, "--id", 4, "--nodes", "4=" + host.full_address)
        cluster.kill_all()
        for options in (("--spare", host.full_address, "--join", address(cluster.nodes[0])), (),
                        ("--spare", host.full_address, "--id", 3, "--member", "3 " + host.full_address)):
            host.configure(*options).start().wait_value("k", b"v")
            expect_equal(host.status()["id"], 4, "the id with %r" % (options,))
            host.halt()
        expect_refuses_start(host.configure("--id", 3).start(), "node 4")


@test
def a_restore_keeps_the_password_or_warns():
    def expect_safe(name, password, kept):
        path = Path(cluster.dir, name)
        subprocess.run([LOCKSTEP, "backup", path, "--addr", addr(cluster), "--quiet"], check=True,
                       env={"LOCKSTEP_PASSWORD": password} if password else {}, stdout=subprocess.DEVNULL)
        warns = "has no password" in restore_revision(path, path.with_suffix(".text"))
        with Site(1) as site:
            host, = site.nodes
            made = run_json("restore", path, "--to", host.dir, "--id", 1, "--nodes", "1=" + host.full_address)
            host.start()
            is_locked = wait_for(lambda: answer_of(host)) == "NOAUTH"
        expect_equal((not warns, made["password"]), (is_locked, is_locked), "what the restore of %s says" % name)
        expect(is_locked in kept, "%s needs a password: %s", name, is_locked)

    with Cluster(1) as cluster:
        node = cluster.leader()
        expect_safe("open", "", [False])
        node.restart(["--requirepass", "file"])
        wait_for(lambda: answer_of(node) == "NOAUTH")
        expect_safe("file", "file", [False, True])  # the leader may not have recorded it yet
        with node.client() as client:
            client.call("AUTH", "file")
            client.call("CONFIG", "SET", "requirepass", "stored")
            expect_safe("stored", "stored", [True])
            client.call("CONFIG", "SET", "requirepass", "")
            expect_safe("removed", "", [False])


def answer_of(node):
    """None while it starts."""
    try:
        return str(node.once("DBSIZE"))
    except RespError as error:
        return error.code if error.code == "NOAUTH" else None
