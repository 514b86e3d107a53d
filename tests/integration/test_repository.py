"""The rules of a backup repository: status from the files, one writer, retention, pins, histories and lost places."""

import concurrent.futures
import json
import os
import shutil
import signal
import threading
from pathlib import Path

from cluster import PATIENCE, Cluster, wait_for
from harness import Skip, expect, expect_equal, test
from places import Bucket, Directory, signal_all
from shards import ShardedCluster
from storage import once
from test_backup import addr, run
from test_continuity import set_up_anew, wait_histories
from test_releases import each_stored, history_of
from test_shard_recover import recover

BACKS_UP = ("--every", "10ms")


def advance(place, times, *options):
    """Each time a write and a restore point. Returns the times of the points."""
    points = []
    wait_histories(place.cluster)
    for _ in range(times):
        place.cluster.leader().call("INCR", "n")
        place.once(*options)
        points.append(place.status()["newest_point_ms"])
    return points


def contents(place):
    return {name: place.read(name) for name in place.files()}


@test
def status_misses_each_file_that_is_lost_or_changed():
    for kind in (Directory, Bucket):
        with Cluster(1) as cluster, kind(cluster) as place:
            points = advance(place, 3)
            for name in [*place.files("snapshot-"), *place.files("entries-"), *place.files("points/"), "status.json",
                         "lockstep-repository.json"]:
                content = place.read(name)
                place.flip(name, 20)
                place.status(code=3)
                place.remove(name)
                place.status(code=3)
                expect("/" in name or place.restore() == {"n": "3"}, "no restore without %s", name)
                place.write(name, content)
            expect_equal(place.status()["restorable"], [{"from_ms": points[0], "to_ms": points[2]}], "with all files back")


@test
def status_opens_the_files_that_a_restore_reads():
    """Their listing is unchanged."""
    with Cluster(1) as cluster, Bucket(cluster) as place:
        advance(place, 4)
        for name in [*place.files("snapshot-"), *place.files("entries-")[-2:], place.files("points/")[-1]]:
            place.denied = {name: "InvalidObjectState"}
            expect(name in place.restore(), "restore does without %s", name)
            expect(name in str(place.status(code=3)["problems"]), "%s is not named", name)
        place.denied = {}
        place.storage.requests.clear()
        place.status()
        expect_equal({request.split()[0] for request in place.storage.requests} - {"GET", "HEAD"}, set(), "other requests")


@test
def status_opens_only_a_sample_of_a_long_log():
    with Cluster(1) as cluster, Bucket(cluster) as place:
        wait_histories(cluster)
        service = place.service("--point-every", "10ms", "--upload-every", "10ms")
        wait_for(lambda: cluster.leader().call("INCR", "n") and len(place.files("entries-")) > 150, what="a long log",
                 timeout=10 * PATIENCE)
        service.stop()
        advance(place, 1)
        place.storage.requests.clear()
        place.status()
        opened = sum("/entries-" in request for request in place.storage.requests)
        expect(64 <= opened <= 128, "%d files were opened", opened)
        place.denied = {place.files("entries-")[-1]: "AccessDenied"}
        place.status(code=3)


@test
def status_rests_on_the_service_for_files_that_its_user_may_not_open():
    with Cluster(1) as cluster, Bucket(cluster) as place:
        advance(place, 3)
        whole, data = place.status(), place.files("snapshot-") + place.files("entries-")
        expect_equal(whole["unchecked"], None, "what is unchecked with all permissions")
        for name in (data[0], data[-1]):
            place.denied = {name: "AccessDenied"}
            expect(name in str(place.status(code=3)["problems"]), "a user who can read the other files excuses %s", name)
        place.denied = dict.fromkeys([data[0], place.files("entries-")[0]], "AccessDenied")
        place.status(code=3)
        place.denied = dict.fromkeys(data, "AccessDenied")
        status = place.status()
        expect("AccessDenied" in status["unchecked"], "the status: %r", status)
        expect_equal(dict(status, unchecked=None), whole, "the rest of the status")
        expect("NOT CHECKED" in place.run("autobackup", "--status").stdout, "the text does not say it")
        place.denied = {**dict.fromkeys(data, "AccessDenied"), data[-1]: "InvalidObjectState"}
        expect(data[-1] in str(place.status(code=3)["problems"]), "a denial hides cold storage")
        place.denied = {data[0]: "AccessDenied"}
        place.once("--timeout-ms", 200, code=1)
        expect(data[0] in str(place.status(code=3)["problems"]), "the service's own denial is not named")


@test
def a_refused_writer_leaves_no_settings():
    """The small files are lost, and the service of another cluster follows the advice to give --new."""
    with Cluster(1) as cluster, Cluster(1) as other, Directory(cluster) as place:
        advance(place, 3, *BACKS_UP, "--keep", 30)
        wait_histories(other)
        bases = place.files("snapshot-")
        for name in ["lockstep-repository.json", "status.json", *place.files("log.json"), *place.files("run-")]:
            place.remove(name)
        place.run("autobackup", "--once", "--new", "--keep", 1, "--timeout-ms", 200, "--addr", addr(other), code=1)
        expect_equal(place.files("lockstep-repository.json"), [], "the settings")
        advance(place, 1, "--new")
        expect_equal(place.files("snapshot-"), bases, "the base backups")


@test
def a_writer_without_a_key_needs_proof_that_the_repository_is_plain():
    with Cluster(1) as cluster, Bucket(cluster) as place:
        keys, keyless = Path(cluster.dir, "keys"), dict(place.env)
        place.env["LOCKSTEP_ENCRYPTION_KEY_FILE"] = str(keys)
        run("key", "new", keys)
        advance(place, 1)
        for name in ["lockstep-repository.json", "status.json", *place.files("entries-")]:
            place.remove(name)
        place.denied = dict.fromkeys(place.files("snapshot-"), "InvalidObjectState")
        cluster.leader().call("INCR", "n")
        before = contents(place)
        done = place.once("--timeout-ms", 200, env=keyless, code=1)
        expect_equal(contents(place).keys(), before.keys(), "the files")
        expect("--encryption-key-file" in done.stderr, "the advice: %s", done.stderr)


@test
def status_misses_a_key_that_only_older_points_need():
    """The former key file has come back, and the service has gone on with it. Monitoring has no key."""
    with Cluster(1) as cluster, Directory(cluster) as place:
        keys, keyless = Path(cluster.dir, "keys"), dict(place.env)
        place.env["LOCKSTEP_ENCRYPTION_KEY_FILE"] = str(keys)
        run("key", "new", keys)
        former = keys.read_text()
        advance(place, 2)
        run("key", "new", keys)
        both = keys.read_text()
        lost_ms, = advance(place, 1)
        keys.write_text(former + both)
        advance(place, 1)
        keys.write_text(former)
        expect("add that key" in place.restore(), "the newest point needs only one key")
        expect("a restore would fail" in str(place.status(code=3)["problems"]), "the refusal is not shown")
        cluster.leader().call("INCR", "n")
        place.once("--timeout-ms", 1000, code=1)
        expect_equal(place.restore(), {"n": "5"}, "the keys, from a new base backup")
        status = json.loads(place.run("autobackup", "--status", "--json", env=keyless, code=3).stdout)
        expect(status["lost"][0]["from_ms"] == lost_ms and "add that key" in str(status["problems"]), "%r", status)
        keys.write_text(both)
        advance(place, 1)
        expect_equal(place.status()["lost"], [], "lost points with both keys")


@test
def the_small_files_that_are_written_once_may_expire():
    def expire():
        for name in small:
            place.remove(name)

    for kind in (Directory, Bucket):
        with Cluster(1) as cluster, kind(cluster) as place:
            keys, keyless = Path(cluster.dir, "keys"), dict(place.env)
            place.env["LOCKSTEP_ENCRYPTION_KEY_FILE"] = str(keys)
            run("key", "new", keys)
            advance(place, 2, "--keep", 5)
            small = ["lockstep-repository.json", *place.files("log.json"), *place.files("run-")]
            expire()
            expect_equal(place.restore(), {"n": "2"}, "the keys")
            place.status(code=3)
            place.once(env=keyless, code=1)
            service = place.service()
            for _ in range(2):
                service.wait_status(lambda status: status["ok"] and set(small) <= set(place.files()), "the files")
                expect_equal([place.status()[name] for name in ("keep", "encrypted")], [5, True], "the settings")
                service.process.pause()
                expire()
                os.kill(service.process.pid, signal.SIGCONT)
            service.stop()
            expire()
            place.remove("status.json")
            expect_equal(place.restore(), {"n": "2"}, "the keys without a status")
            expect("--new" in place.once(code=1).stderr, "the place may have been emptied")
            expect("key" in place.once("--new", env=keyless, code=1).stderr, "it goes on in plain")
            expect_equal(place.files("lockstep-repository.json"), [], "the settings of a refused writer")
            advance(place, 1, "--new")
            expect_equal(place.restore(), {"n": "3"}, "the keys after --new")


@test
def a_released_repository_is_restored_without_its_small_files():
    for folder, answers in each_stored("repository"):
        for pattern in ("lockstep-repository.json", "logs/*/log.json", "logs/*/run-*"):
            for path in (folder / "repository").glob(pattern):
                path.unlink()
        done = run("restore", folder / "repository", "--to", folder / "new", "--id", 1, "--nodes", "1=127.0.0.1:1", "--json")
        expect_equal(json.loads(done)["point_ms"], max(map(int, answers)), "the point")


@test
def a_lost_file_leads_to_a_new_base_backup():
    with Cluster(1) as cluster, Bucket(cluster) as place:
        points = advance(place, 3)
        service = place.service()
        service.wait_point()
        (_, index), = json.loads(place.read(place.files("points/")[1]))["points"]
        lost = max(name for name in place.files("entries-") if int(name[-16:], 16) <= index)
        content = place.read(lost)
        for name in (lost, "lockstep-repository.json", *place.files("log.json")):
            place.remove(name)
        status = service.wait_status(lambda status: status["ok"] and place.files("log.json"), "a new backup")
        expect_equal((status["restorable"][0]["to_ms"], status["lost"][0]["from_ms"]), tuple(points[:2]), "the lost points")
        expect(status["oldest_point_ms"] > points[1], "a lost point is offered: %r", status)
        expect_equal(place.restore("--to-time", status["oldest_point_ms"]), {"n": "3"}, "the keys")
        place.write(lost, content)
        service.wait_status(lambda status: status["oldest_point_ms"] == points[0], "the file that is back")


@test
def bit_rot_is_found_by_verify_and_before_pruning():
    with Cluster(1) as cluster, Directory(cluster) as place:
        advance(place, 2, *BACKS_UP)
        bases = place.files("snapshot-")
        before = os.stat(place.path / bases[1])
        place.flip(bases[1], 4200)
        os.utime(place.path / bases[1], ns=(before.st_atime_ns, before.st_mtime_ns))
        expect(bases[1] in str(place.status("--verify", code=3)["problems"]), "the file is not named")
        expect("--verify" in place.run("autobackup", "--prune", "--keep", 1, code=1).stderr, "no advice")
        place.run("autobackup", "--prune", "--keep", 1, "--verify")
        expect_equal((place.files("snapshot-"), place.restore()), (bases, {"n": "2"}), "the backups and the keys")


@test
def an_older_point_does_not_stand_for_a_missing_one():
    with Cluster(1) as cluster, Directory(cluster) as place:
        points = advance(place, 4)
        for name in place.files("points/")[1::2]:
            place.remove(name)
        expect("no restore point between" in place.restore("--to-time", points[1]), "a point in the middle")
        expect("is missing" in place.restore(), "the newest point")
        expect_equal(place.run("verify", code=1).stdout.count("are missing"), 2, "findings of verify")
        place.run("autobackup", "--prune")  # its audit records the loss
        expect("is missing" in place.restore(), "the newest point, once it is known to be lost")


@test
def lost_points_cost_no_backup():
    for record in (None, b"{}", b'{"bases":{}}'):  # intact, of release 0.4.0, damaged
        with Cluster(1) as cluster, Directory(cluster) as place:
            points = advance(place, 3, *BACKS_UP, "--keep", 3)
            for name in place.files("backups/") if record else ():
                place.write(name, record)
            lost = (place.path / "points").rename(place.volume / "lost")
            place.run("autobackup", "--forget", history_of(cluster.leader()), code=1)
            advance(place, 1, *BACKS_UP)
            shutil.copytree(lost, place.path / "points", dirs_exist_ok=True)
            expect_equal(place.restore("--to-time", points[1]), {"n": "2"}, "the oldest backup within the retention")


@test
def lost_and_misdated_records_cost_no_backup():
    with Cluster(1) as cluster, Directory(cluster) as place:
        advance(place, 3, *BACKS_UP)
        place.write("backups/099999999999999.json", b"{}")
        place.run("autobackup", "--prune", "--keep", 3)
        for name in place.files("backups/")[1:]:
            place.remove(name)
        place.run("autobackup", "--prune")
        expect_equal(len(place.files("snapshot-")), 3, "base backups")


@test
def a_returned_file_harms_no_point():
    """Its entries were fetched again, into a longer file that a base backup begins in."""
    with Cluster(1) as cluster, Directory(cluster) as place:
        advance(place, 3)
        short = place.files("entries-")[-1]
        content = place.read(short)
        advance(place, 1, *BACKS_UP)
        advance(place, 1)
        for name in [*place.files("entries-"), "status.json"]:
            place.remove(name)
        advance(place, 1)
        for name in [*place.files("snapshot-")[2:], "status.json"]:  # it may have taken another one meanwhile
            place.remove(name)
        expect(short not in place.files(), "the files have their old bounds")
        place.write(short, content)
        expect_equal(place.restore(), {"n": "6"}, "the keys")
        place.run("autobackup", "--prune", "--keep", 1)
        expect_equal(place.restore(), {"n": "6"}, "the keys after pruning")


@test
def root_leaves_the_files_to_the_services_user():
    with Cluster(1) as cluster, Directory(cluster) as place:
        advance(place, 1)
        try:
            for path in place.path.rglob("*"):
                os.chown(path, 1234, 1234)
        except OSError as error:
            raise Skip(f"this user can't give files away ({error.strerror})") from error
        shutil.rmtree(place.path / "lockstep-scratch")
        advance(place, 1, *BACKS_UP)
        place.run("autobackup", "--prune", "--keep", 1)
        expect_equal({path.stat().st_uid for path in place.path.rglob("*")}, {1234}, "the owners")


@test
def an_archive_that_has_lost_a_file_gets_a_base_backup():
    """Its lease lists no other files, however many there are."""
    with Cluster(1) as cluster, Bucket(cluster) as place:
        wait_histories(cluster)
        archive = ("archive", "--once", "--addr", addr(cluster))
        for _ in range(4):
            cluster.leader().call("INCR", "n")
            place.run(*archive)
        place.remove(place.files("entries-")[1])
        expect("missing" in place.run(*archive).stderr, "no warning")
        place.storage.requests.clear()
        expect("missing" not in place.run(*archive).stderr, "a second warning")
        expect_equal(sum(request.endswith("prefix=r%2F") for request in place.storage.requests), 1, "whole listings")
        expect_equal(place.restore(), {"n": "4"}, "the keys")


@test
def a_killed_archive_goes_on_with_a_key():
    with Cluster(1) as cluster, Directory(cluster) as place:
        keys, archive = Path(cluster.dir, "keys"), ("archive", "--once", "--addr", addr(cluster))
        for _ in range(2):
            cluster.leader().call("INCR", "n")
            place.run(*archive)
        last = place.files("entries-")[-1]
        place.write(last, place.read(last)[:-8])  # a part of its seal
        run("key", "new", keys)
        keys.write_text(keys.read_text() + "allow-plain\n")
        cluster.leader().call("INCR", "n")
        place.run(*archive, "--encryption-key-file", keys)
        expect_equal(place.restore("--encryption-key-file", keys), {"n": "3"}, "the keys")


@test
def the_repository_keeps_its_retention():
    with Cluster(1) as cluster, Bucket(cluster) as place:
        advance(place, 1, "--keep", 8)
        advance(place, 8, *BACKS_UP)
        expect_equal(len(place.files("backups/")), 8, "backups without --keep")
        place.write("lockstep-repository.json", b'{"version":1}')  # as release 0.4.0 wrote it
        expect("--keep" in place.once(*BACKS_UP).stderr, "no word of the unknown retention")
        expect_equal(len(place.files("backups/")), 9, "backups without a recorded retention")


@test
def a_lease_excludes_another_host_until_it_expires():
    with Cluster(1) as cluster, Bucket(cluster) as place:
        first = place.service("--keep", 5)
        first.wait_point()
        expect("another lockstep" in place.once("--keep", 1, env=place.other_host(), code=1).stderr, "the reason")
        signal_all(first.process, signal.SIGSTOP)
        place.once(env=place.other_host())
        before = contents(place)
        signal_all(first.process, signal.SIGCONT)
        expect_equal(first.process.wait(), 1, "exit code of the writer that was replaced")
        expect("taken it over" in first.process.log_text(), "it said: %s", first.process.log_text())
        expect(set(before) <= set(place.files()) and place.status(code=None)["keep"] == 5, "it has deleted files")


def prunes_when_full(kind):
    with Cluster(1) as cluster, kind(cluster, is_small=True) as place:
        cluster.leader().call("SET", "large", os.urandom(50000).hex())
        points = advance(place, 4, *BACKS_UP)
        place.fill()
        before, prune = contents(place), ("autobackup", "--prune", "--keep", 3, "--json")
        dry = json.loads(place.run(*prune, "--dry-run").stdout)
        expect(contents(place) == before and dry["oldest_point_ms"] == points[1], "the dry run: %r", dry)
        place.run(*prune)
        expect_equal(set(before) - set(place.files()), set(dry["files"]), "the deleted files")
        expect_equal(place.status()["keep"], 3, "the retention")
        place.fill()
        cluster.leader().call("INCR", "n")
        service = place.service("--keep", 1)
        service.wait_point()
        service.wait_status(lambda status: status["ok"] and status["keep"] == 1, "the new retention")
        expect_equal((len(place.files("snapshot-")), place.restore()["n"]), (1, "5"), "base backups, and the last write")


@test
def a_full_bucket_is_pruned():
    prunes_when_full(Bucket)


@test
def a_full_directory_is_pruned():
    prunes_when_full(Directory)


@test
def a_running_restore_keeps_its_files():
    def hold(handler):
        is_reading.set()
        may_read.wait(10 * PATIENCE)
        handler.serve()

    is_reading, may_read = threading.Event(), threading.Event()
    with Cluster(1) as cluster, Bucket(cluster) as place, concurrent.futures.ThreadPoolExecutor() as pool:
        points = advance(place, 3, *BACKS_UP)
        place.storage.faults.append(once(lambda handler: "snapshot-" in handler.name, hold))
        restore = pool.submit(place.restore, "--to-time", points[1])
        try:
            wait_for(is_reading.is_set)
            place.once("--keep", 1)
            expect_equal(place.status()["oldest_point_ms"], points[1], "the oldest point during the restore")
        finally:
            may_read.set()
        expect_equal(restore.result(), {"n": "2"}, "the restored keys")
        place.once()
        expect_equal(place.status()["oldest_point_ms"], points[2], "the oldest point afterwards")
        place.storage.faults.append(lambda handler: handler.command == "PUT" and not handler.refuse(403, "AccessDenied"))
        expect_equal(place.restore(), {"n": "3"}, "a restore that may only read")


@test
def an_emptied_place_is_an_error():
    for kind in (Directory, Bucket):
        with Cluster(1) as cluster, kind(cluster) as place:
            advance(place, 1)
            service = place.service()
            service.wait_point()
            place.empty()
            expect_equal(service.process.wait(), 1, "exit code of the service")
            expect("emptied" in service.process.log_text(), "it said: %s", service.process.log_text())
            expect("--new" in place.once(code=1).stderr, "the advice, with whatever the service has left")
            place.empty()
            expect("--new" in place.once(code=1).stderr and not place.names(), "the advice for an empty place")
            place.status(code=1)
            if kind is Directory:
                run("autobackup", f"{place.volume}//./repository/", "--once", "--addr", addr(cluster), code=1)
            place.once("--new")
            expect_equal(place.restore(), {"n": "1"}, "the keys")


def bring_back(cluster, shard):
    """With empty disks and its old configuration."""
    shard.kill_all()
    for node in shard.nodes:
        shutil.rmtree(node.dir)
    shard.start()
    cluster.admit(shard)


@test
def a_history_keeps_its_last_backup_until_it_is_forgotten():
    """The shard returns with the same uuid."""
    with ShardedCluster((1, 2), divide=False) as cluster, Directory(cluster.first) as place:
        shard = cluster.shards[1]
        wait_histories(shard)
        uuid, old = shard.leader().status()["cluster"], history_of(shard.leader())
        advance(place, 1, "--keep", 2)
        cluster.remove_shard(shard)
        bring_back(cluster, shard)
        wait_histories(shard)
        expect_equal(shard.leader().status()["cluster"], uuid, "the uuid")
        cluster.move("0-99", shard)
        key = cluster.key_in(shard)
        shard.leader().call("SET", key, "v")
        advance(place, 1, *BACKS_UP)
        expect("restore points need" in place.run("autobackup", "--forget", old, code=1).stderr, "the reason")
        advance(place, 2, *BACKS_UP)
        expect_equal([row["history"] for row in place.status()["histories"] if row["ended"]], [old], "ended histories")
        expect_equal(len(place.files(uuid + "/snapshot-")), 1, "base backups of the ended history")
        place.run("autobackup", "--forget", old)
        expect_equal((place.files(uuid + "/"), len(place.status()["histories"])), ([], 2), "its files, and the histories")
        (place.path / "logs" / uuid).mkdir()  # a bucket with versions goes on listing it
        expect_equal(len(place.status()["histories"]), 2, "the histories beside an empty folder")
        expect_equal(place.restore(), {"n": "4", key: "v"}, "the keys")
        place.run("verify")


@test
def an_emptied_shard_displaces_no_backup():
    """Meanwhile the other shard's base backups don't pile up."""
    with ShardedCluster((1, 2)) as cluster, Directory(cluster.first) as place:
        node, shard = cluster.first.leader(), cluster.shards[1]
        own, key = cluster.key_in(cluster.first), cluster.key_in(shard)
        wait_histories(cluster)
        place.once()
        node.call("SET", key, "v")
        place.once()
        set_up_anew(shard)
        cluster.wait_up()
        service, bases = place.service("--every", "200ms", "--keep", 1), set()
        service.wait_status(lambda status: "shard status" in str(status["problems"]), "the refusal")
        wait_for(lambda: node.call("INCR", own) and not bases.update(place.files("snapshot-")) and len(bases) > 5)
        wait_for(lambda: len(place.files("snapshot-")) == 3, what="surplus base backups to go")
        service.stop()
        expect_equal(place.restore(), {key: "v"}, "the keys of the newest point")
        for name in place.files("log.json"):
            place.remove(name)
        shard.kill_all()
        recover(cluster, shard, "--from", place.name)
        expect_equal(wait_for(lambda: node.call("GET", key)), b"v", "the recovered key")


@test
def a_shard_that_is_emptied_before_its_first_backup_gets_no_point():
    """A move that can't advance keeps the cluster from calling the slots lost."""
    with ShardedCluster([1]) as cluster, Directory(cluster.first) as place:
        point_ms, = advance(place, 1)
        shard = cluster.add_shard(size=2)
        cluster.move("8192-16383", shard)
        shard.kill_all()
        cluster.move("8192-16383", cluster.first, wait=False)
        set_up_anew(shard)
        status = place.service().wait_status(lambda status: "shard status" in str(status["problems"]), "the refusal")
        expect_equal(status["newest_point_ms"], point_ms, "the newest point")


@test
def the_status_of_a_released_repository_comes_from_its_files():
    for folder, answers in each_stored("repository"):
        def offered():
            done = run("autobackup", folder / "repository", "--status", "--json", code=3)
            return [json.loads(done)[end + "_point_ms"] for end in ("oldest", "newest")]

        report = folder / "repository/status.json"
        report.write_text(json.dumps(dict(json.loads(report.read_text()), stopped=True)))
        first, last = sorted(map(int, answers))
        expect_equal(offered(), [first, last], "the points")
        next(folder.glob("repository/logs/*/entries-*")).unlink()
        expect_equal(offered(), [first, first], "the points without a file")


@test
def repositories_and_archives_are_encrypted():
    """Both refuse to go on without their key, and follow a rotation."""
    for kind, command in ((Directory, "autobackup"), (Bucket, "autobackup"), (Directory, "archive"), (Bucket, "archive")):
        with Cluster(1) as cluster, kind(cluster) as place:
            wait_histories(cluster)
            keys, other = Path(cluster.dir, "keys"), Path(cluster.dir, "other")
            words = (command, "--once", "--addr", addr(cluster))
            for value in ("first secret", "second secret"):
                run("key", "new", keys)
                cluster.leader().call("SET", "k", value)
                place.run(*words, "--encryption-key-file", keys)
            before = {name: place.read(name) for name in place.names()}
            expect(not any(b"secret" in content for content in before.values()), "a value is stored in plain")
            expect(command == "archive" or place.status()["encrypted"], "the status, which needs no key")
            run("key", "new", other)
            for wrong in ((), ("--encryption-key-file", other)):
                expect("key" in place.run(*words, *wrong, code=1).stderr, "%s goes on with %r", command, wrong)
                expect("damaged" not in place.run("verify", *wrong, code=4).stdout, "a wrong key counts as damage")
            expect_equal(set(place.files()) - set(before) - {"lock"}, set(), "new files")
            expect_equal(place.restore("--encryption-key-file", keys), {"k": "second secret"}, "the keys")


@test
def the_cluster_learns_the_newest_restore_point():
    with Cluster(1) as cluster, Directory(cluster) as place:
        def noted():
            return max(number for row in cluster.leader().call("LOCKSTEP", "SNAPSHOT", "REPOSITORIES") for number in row
                       if isinstance(number, int))

        point_ms, = advance(place, 1)
        expect_equal(noted(), point_ms, "the point of --once")
        point_ms = place.service().wait_point()
        wait_for(lambda: noted() >= point_ms, what="a point of the service")
