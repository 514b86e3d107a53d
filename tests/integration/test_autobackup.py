"""`lockstep autobackup`, and point-in-time recovery of whole clusters from its repository."""

import itertools
import json
import os
import shutil
import subprocess
import threading
import time
from pathlib import Path

from cluster import CALM, Cluster, Process, RespError, group_folder, wait_for
from harness import expect, expect_equal, test
from shards import ShardedCluster, sharded_test
from storage import FakeStorage, MinIO, environment
from test_backup import LOCKSTEP, addr, flip, keys_of, restore_revision, run, run_json
from test_merge_life import Merged
from test_merge_life import restored as restored_regions
from test_object_storage import run as run_with
from test_shard_backup import check_filled, dumped_keys, fill, give_without_opening, restored
from test_shard_recover import expect_whole, recover
from test_shard_regions import REGIONS, expect_values
from test_shard_regions import fill as fill_prefixes

EAGER = ["--point-every", "50ms", "--upload-every", "200ms", "--pause-percent", 50, "--timeout-ms", 30000]


def now_ms():
    return int(time.time() * 1000) + 1


class Service:
    def __init__(self, cluster, *options, repository=None, env=None):
        self.dir, self.env = cluster.dir, env
        self.repository = repository or os.path.join(cluster.dir, "repository")
        self.argv = [LOCKSTEP, "autobackup", self.repository, "--addr", addr(cluster), *EAGER, *options]
        self.start()

    def start(self):
        self.process = Process(self.argv, os.path.join(self.dir, "autobackup.log"), env=self.env)

    def stop(self):
        expect_equal(self.process.stop(), 0, "exit code of the service, which said %r" % self.process.log_text())
        expect("Sanitizer" not in self.process.log_text(), "a worker has failed: %s", self.process.log_text())

    def wait_status(self, condition, what):
        def status():
            done = subprocess.run([LOCKSTEP, "autobackup", self.repository, "--status", "--json"], env=self.env,
                                  capture_output=True, check=False)
            found = json.loads(done.stdout or "null")
            return found if found and condition(found) else None

        return wait_for(status, what=what, interval=0.1,
                        check=lambda: expect(self.process.alive(), "the service has ended: %s", self.process.log_text()))

    def wait_point(self):
        """The time of a point with all earlier writes. The first one with a later time may have begun before them."""
        time_ms = now_ms()
        for _ in range(2):
            time_ms = self.wait_status(lambda status, after=time_ms: (status["newest_point_ms"] or 0) > after,
                                       "a restore point")["newest_point_ms"]
        return time_ms


class Writer(threading.Thread):
    """Sets keys with the numbers 0, 1, ..., each after the reply to the one before."""

    def __init__(self, node, prefixes):
        super().__init__(daemon=True)
        self.node, self.prefixes, self.count, self.stops, self.error = node, prefixes, 0, False, None
        self.start()

    def run(self):
        try:
            with self.node.client() as client:
                while not self.stops:
                    client.call("SET", "%s#%d" % (self.prefixes[self.count % len(self.prefixes)], self.count), "v")
                    self.count += 1
        except (OSError, EOFError, RespError) as error:
            self.error = error

    def stop(self):
        self.stops = True
        self.join()
        expect_equal(self.error, None, "the writer's error")


def once(cluster, *options, code=0):
    repository = Path(cluster.dir, "repository")
    said = run("autobackup", repository, "--once", "--addr", addr(cluster), *EAGER, *options, code=code)
    return said if code else repository


def points_of(repository):
    return [point[0] for path in sorted(Path(repository, "points").glob("0*.json"))
            for point in json.loads(path.read_text())["points"]]


def keys_at(repository, time_ms, region=""):
    to = Path(repository).with_name("at")
    made = run_json("restore", repository, "--to-time", time_ms, "--to", to, "--id", 1, "--nodes", "1=127.0.0.1:1" + region)
    expect_equal(made["point_ms"], time_ms, "the restore point")
    keys = [key for path in to.glob("*/snapshot-*") for key in dumped_keys(path)]
    shutil.rmtree(to)
    return keys


def expect_instants(repository, until_ms, region=""):
    """Points across the whole history have a prefix of the writer's keys. Returns the length of the last one."""
    times = [time_ms for time_ms in points_of(repository) if time_ms < until_ms]
    counts = []
    for time_ms in [*times[::len(times) // 8 + 1], until_ms]:
        numbers = sorted(int(key.partition("#")[2]) for key in keys_at(repository, time_ms, region) if "#" in key)
        expect(numbers == list(range(len(numbers))), "the point %d is no instant: it ends with %r", time_ms, numbers[-5:])
        counts.append(len(numbers))
    expect(counts == sorted(counts) and counts[0] < counts[-1], "writes at the points: %r", counts)
    return counts[-1]


@test
def a_flush_of_three_shards_is_undone_after_a_rebalance():
    """The backup is older than all shards but the first, and one shard has come and gone since."""
    with ShardedCluster([1], flags=CALM) as cluster:
        node = cluster.first.leader()
        token = fill(node.port)
        service = Service(cluster)
        service.wait_point()
        writer = Writer(node, ["k"])
        passing = cluster.add_shard()
        cluster.add_shard()
        service.wait_point()
        cluster.rebalance()
        cluster.remove_shard(passing)
        passing.stop()
        cluster.add_shard()
        service.wait_point()
        cluster.rebalance()
        service.wait_point()
        writer.stop()
        expect(all(row["keys"] > 0 for row in cluster.status()["shards"]), "a shard has no keys")
        keys, last_ms = sorted(node.call("KEYS", "*")), service.wait_point()
        before_ms = now_ms()
        node.call("FLUSHALL")
        after_ms = service.wait_point()
        expect_equal(keys_at(service.repository, after_ms), [], "keys after the flush")
        with restored(service.repository, (1, 2, 1), options=["--to-time", before_ms - 1]) as shards:
            expect_equal(sorted(wait_for(lambda: shards[0].leader().call("KEYS", "*"))), keys, "the restored keys")
            check_filled(shards, token)
        service.stop()
        expect_equal(expect_instants(service.repository, last_ms), writer.count, "writes before the flush")
        run("verify", service.repository)


@sharded_test((2, 2), regions=REGIONS, flags=CALM)
def restore_points_are_instants_across_regions_and_shards(cluster):
    node = cluster.first.nodes[0]
    values = fill_prefixes(node, ["eu:", "us:"], 20)
    service = Service(cluster)
    early_ms = service.wait_point()
    writer = Writer(node, ["eu:", "us:"])
    cluster.move("0-999", cluster.shards[1])
    service.wait_point()
    writer.stop()
    last_ms = service.wait_point()
    service.stop()
    expect_equal(expect_instants(service.repository, last_ms, "/eu"), writer.count, "writes at the last point")
    with restored(service.repository, (2, 2), REGIONS, ["--to-time", early_ms]) as shards:
        wait_for(lambda: shards[0].nodes[0].call("DBSIZE"), what="the shards to find each other")
        expect_values(shards[0].nodes[:1], values)


@test
def restore_points_have_merge_prefixes():
    with Merged("m:", regions=REGIONS) as cluster:
        for node in cluster.nodes:
            node.call("INCR", "m:n")
        with restored_regions(REGIONS, once(cluster)) as new:
            wait_for(lambda: all(node.call("GET", "m:n") == b"2" for node in new.nodes), what="both increments")


@test
def a_restore_point_has_a_slot_that_is_given_and_not_opened():
    with ShardedCluster((1, 1), flags=["--election-timeout-ms", 30000], divide=False) as cluster:
        once(cluster)
        give_without_opening(cluster)
        repository = once(cluster)
        with cluster.shards[1].leader().redirect_client() as client:
            expect_equal(client.once("DBSIZE"), 0, "keys that the target shows")
        expect_equal(sorted(keys_at(repository, points_of(repository)[-1])), ["moving", "staying"], "keys of the point")


@test
def autobackup_survives_kills_leaders_and_a_failing_storage():
    def refuse(handler):
        return handler.command == "PUT" and "entries-" in handler.name and not handler.refuse(403, "AccessDenied")

    with Cluster(3) as cluster, FakeStorage() as storage:
        env, name, keys = environment(storage.port, TMPDIR=cluster.dir), "s3://backups/a b/", {}
        service = Service(cluster, "--keep", 1, repository=name, env=env)

        def write(key):
            keys[key] = "v"
            cluster.wait_leader().call("SET", key, "v")

        service.wait_point()
        expect("another lockstep autobackup" in run_with(service.argv[1:], env, code=1), "two services run")
        write("before the kill")
        service.process.kill()
        write("after the kill")
        service.start()
        service.wait_point()
        cluster.leader().kill()
        write("at another leader")
        storage.faults.append(refuse)
        write("while the storage fails")
        service.wait_status(lambda status: not status["ok"] and "AccessDenied" in str(status["problems"]), "the problem")
        storage.faults.clear()
        service.wait_point()
        service.wait_status(lambda status: status["ok"], "the problem to end")
        words = ["restore", name, "--id", 1, "--nodes", "1=127.0.0.1:1", "--json", "--to"]
        first = json.loads(run_with([*words, cluster.dir + "/one"], env))
        service.wait_point()
        run_with([*words, cluster.dir + "/two", "--uuid", first["uuid"], "--data", first["data"]], env)
        expect_equal(keys_of(cluster.dir + "/two"), keys, "the restored keys")
        service.stop()
        expect("was stopped" in run_with(["autobackup", name, "--status"], env, code=3), "a stopped service is healthy")
        run_with([*service.argv[1:], "--once", "--every", "10ms"], env)
        expect_equal(sum("snapshot-" in key for key in storage.objects), 1, "base backups after pruning")
        run_with(["verify", name], env)
        expect_equal([path.name for path in Path(cluster.dir).glob("lockstep-*/*")], ["lock"], "temporary files")


@sharded_test((1, 1))
def pruning_keeps_what_restore_points_need_and_foreign_files(cluster):
    node, tag, numbers = cluster.first.leader(), cluster.key_in(cluster.first), itertools.count()

    def back_up():
        node.call("SET", "{%s}%d" % (tag, next(numbers)), "v")
        return once(cluster, "--every", "10ms", "--keep", 2)

    repository = back_up()
    first, retired = (repository / "logs" / shard.leader().status()["cluster"] for shard in cluster.shards)
    foreign = [repository / "notes", repository / "points/1.json", first / "entries-1", retired / "snapshot-mine"]
    for path in foreign:
        path.write_text("mine")
    back_up()
    cluster.remove_shard(cluster.shards[1])
    for counts in ([2, 3], [3, 4]):
        back_up()
        expect_equal([len(keys_at(repository, time_ms)) for time_ms in points_of(repository)], counts, "keys of the points")
    bases = sorted(first.glob("snapshot-*"))
    expect_equal((len(bases), len(list(retired.glob("snapshot-0*")))), (2, 1), "base backups, also of the retired shard")
    expect(all(path.exists() for path in foreign), "a foreign file was deleted")
    run("verify", repository)

    flip(bases[1], 4200)
    expect(bases[1].name in run("autobackup", repository, "--status", code=3), "the status misses a damaged backup")
    back_up()
    expect(bases[0].exists(), "the backup before the damaged one was pruned")
    expect("damaged" in run("verify", repository, code=1), "verify misses a damaged backup")
    restore_revision(repository, repository.with_name("older"), "--to-time", points_of(repository)[0])
    expect_equal(len(keys_of(repository.with_name("older"))), 4, "keys from the backup before the damaged one")


@sharded_test((1, 1))
def autobackup_names_a_dead_shard_and_archives_the_others(cluster):
    node, other, key = cluster.first.leader(), cluster.shards[1].leader(), cluster.key_in(cluster.first)
    service = Service(cluster, "--every", "500ms", "--keep", 2)
    first_ms = service.wait_point()
    service.wait_status(lambda status: status["oldest_point_ms"] > first_ms, "backups on schedule, and pruning")
    other.kill()
    service.wait_status(lambda status: "shard s1 has no leader" in str(status["problems"]), "the problem")
    node.call("SET", key, "v")
    index = node.status()["commit"]
    service.wait_status(lambda status: status["logs"][0]["index"] >= index, "the first shard to be archived")
    other.start()
    service.wait_point()
    service.stop()
    expect_equal(keys_at(service.repository, points_of(service.repository)[-1]), [key], "the restored keys")


@test
def autobackup_bridges_a_gap_and_refuses_what_is_not_there():
    with Cluster(1, flags=["--log-keep", 0, "--wal-segment-size", "1mb"]) as cluster, Cluster(1) as stranger:
        node = cluster.leader()
        repository, never = once(cluster), Path(cluster.dir, "never")
        oldest = min(Path(group_folder(node.dir)).glob("wal-*"))

        def is_dropped():
            node.call("SET", "large", "x" * 500000)
            node.call("LOCKSTEP", "SNAPSHOT", "TAKE")
            return not oldest.exists()

        wait_for(is_dropped, what="the node to drop its log")
        expect("can't be archived" in run("autobackup", repository, "--once", "--addr", addr(cluster)), "no word of the gap")
        node.call("SET", "last", "v")
        times = points_of(once(cluster))
        expect_equal([len(keys_at(repository, time_ms)) for time_ms in times], [0, 1, 2], "keys around the gap")
        run("verify", repository)

        for time_ms, word in ((times[0] - 1, "oldest"), (times[-1] + 1, "newest")):
            expect(word in restore_revision(repository, never, "--to-time", time_ms, code=1), "a time outside is taken")
        for path in repository.glob("logs/*/snapshot-*"):
            path.unlink()
        expect("missing" in run("verify", repository, code=1), "verify misses lost files")
        batch = max(repository.glob("points/*"))
        batch.write_text(batch.read_text().replace("]]", "0]]"))
        expect("damaged" in restore_revision(repository, never, code=1) and not never.exists(), "a damaged point is taken")

        service = Service(stranger, repository=repository)
        service.wait_status(lambda status: "of another cluster" in str(status["problems"]), "the refusal")
        service.stop()
        (never / "logs").mkdir(parents=True)
        expect("empty directory" in run("autobackup", never, "--addr", addr(cluster), code=1), "foreign logs are taken")
        run("autobackup", never, "--every", 5, code=2)


@test
def autobackup_refuses_a_cluster_that_has_begun_anew():
    """It has the uuid of the lost one, and a longer log."""
    with Cluster(2) as cluster:
        once(cluster)
        cluster.leader().call("SET", "lost", "v")
        repository, index = once(cluster), cluster.leader().status()["commit"]
        cluster.kill_all()
        for node in cluster.nodes:
            shutil.rmtree(node.dir)
        cluster.start()
        for _ in range(index):
            cluster.leader().call("INCR", "new")
        service = Service(cluster, "--every", "10ms", "--keep", 1)
        service.wait_status(lambda status: "set up anew" in str(status["problems"]), "the refusal")
        service.stop()
        expect_equal(keys_at(repository, points_of(repository)[-1]), ["lost"], "keys of the newest point")


@sharded_test((1, 1))
def autobackup_follows_a_shard_that_is_recovered_from_it(cluster):
    """Twice: the second recovery must take the newer log."""
    shard, service, values = cluster.shards[1], Service(cluster), {}
    service.wait_point()
    for prefix in "ab":
        key = cluster.key_in(shard, prefix)
        values[key] = b"v"
        shard.leader().call("SET", key, "v")
        service.wait_point()
        shard.kill_all()
        recover(cluster, shard, "--from", service.repository)
        expect_whole(cluster, values)
    last_ms = service.wait_point()
    service.stop()
    expect_equal(sorted(keys_at(service.repository, last_ms)), list(values), "keys of the last point")


@test
def autobackup_prunes_and_restores_in_a_real_storage():
    with Cluster(1) as cluster, MinIO(cluster.dir) as storage:
        env, name = environment(storage.port, TMPDIR=cluster.dir), "s3://backups/a b/"
        for key, every in (("a", "10ms"), ("b", "10ms"), ("c", "365d")):
            cluster.leader().call("SET", key, "v")
            run_with(["autobackup", name, "--once", "--every", every, "--keep", 1, "--addr", addr(cluster)], env)
        expect_equal(run_with(["verify", name], env).count("base backup"), 1, "base backups")
        run_with(["restore", name, "--to", cluster.dir + "/new", "--id", 1, "--nodes", "1=127.0.0.1:1"], env)
        expect_equal(sorted(keys_of(cluster.dir + "/new")), ["a", "b", "c"], "the restored keys")
