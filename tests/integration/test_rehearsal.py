"""The backup service rehearses restores."""

import contextlib
import os
import subprocess
import sys
import threading
from pathlib import Path

from cluster import PATIENCE, Cluster, RespError, wait_for
from harness import cluster_test, expect, expect_equal, expect_error, test
from places import Bucket, Directory
from shards import sharded_test
from test_autobackup import Writer
from test_backup import LOCKSTEP, addr
from test_continuity import set_up_anew, wait_histories
from test_merge_life import Merged
from test_repository import advance
from test_shard_regions import REGIONS

REHEARSES = ("--rehearse-every", "10ms")


def wait_rehearsals(service, n):
    time_ms = service.wait_point()
    for _ in range(n):
        time_ms = service.wait_status(lambda status, after=time_ms: (status["rehearsal_ms"] or 0) > after,
                                      "a rehearsal")["rehearsal_ms"]
    return time_ms


def rehearse_under_load(cluster, node, prefixes):
    with Directory(cluster) as place:
        writer = Writer(node, prefixes)
        service = place.service(*REHEARSES, "--every", "1s", "--keep", 1)
        time_ms = wait_rehearsals(service, 4)
        writer.stop()
        service.stop()
        expect("rehearsal of a restore has failed" not in service.process.log_text(), "%s", service.process.log_text())
        expect_equal([name for name in place.names() if "scratch" in name], ["lockstep-scratch/lock"], "scratch files")
        return time_ms


@test
def rehearsals_are_off_by_default_and_keep_their_schedule():
    with Cluster(1) as cluster, Directory(cluster) as place:
        advance(place, 1)
        expect_equal(place.status()["rehearsal_ms"], None, "the rehearsal without the option")
        place.env["LOCKSTEP_REHEARSE_EVERY"] = "1d"
        advance(place, 1, "--rehearse-every", "never")
        expect_equal(place.status()["rehearsal_ms"], None, "the rehearsal when the option overrides the variable")
        first_ms, _ = advance(place, 2)
        expect_equal(place.status()["rehearsal_ms"], first_ms, "the rehearsal of the day")
        expect_equal(int(cluster.leader().info()["rehearsal_time"]), first_ms // 1000, "what the cluster knows")
        expect("s ago)" in place.run("autobackup", "--status").stdout, "the status has no age")
        expect("LOCKSTEP_REHEARSE_EVERY" in place.once(env=dict(place.env, LOCKSTEP_REHEARSE_EVERY="1"), code=2).stderr,
               "the variable is not named")


@test
def a_rehearsal_has_the_digest_of_a_busy_log():
    with Cluster(3) as cluster:
        wait_histories(cluster)
        rehearse_under_load(cluster, cluster.leader(), ["k"])


@sharded_test((2, 2), regions=("eu", "us"))
def a_rehearsal_covers_all_shards_and_regions(cluster):
    wait_histories(cluster)
    time_ms = rehearse_under_load(cluster.first, cluster.first.nodes[0], ["k"])
    for node in cluster.nodes:
        wait_for(lambda node=node: int(node.info()["rehearsal_time"]) // 60 >= time_ms // 60000, what=f"{node} to know it")


@test
def a_rehearsal_covers_merge_groups():
    with Merged("m:", regions=REGIONS) as cluster:
        rehearse_under_load(cluster, cluster.nodes[0], ["m:", "k"])


@test
def a_rehearsal_finds_intact_files_with_other_data():
    """The base backup is of an earlier cluster with the same uuid, and ends with the same index."""
    def back_up(place, value):
        wait_histories(cluster)
        wait_for(lambda: cluster.leader().status()["revision"] >= 3, what="the nodes' own writes of their options")
        while cluster.leader().status()["last"] < 100:
            cluster.leader().call("SET", "k", value)
        place.once("--new")
        return place.files("snapshot-")[0]

    with Cluster(2) as cluster, Directory(cluster) as other, Directory(cluster) as place:
        wrong = other.read(back_up(other, "other"))
        set_up_anew(cluster)
        base = back_up(place, "own")
        own = place.read(base)
        place.write(base, wrong)
        expect_equal(place.restore(), {"k": "other"}, "the keys")
        place.once(*REHEARSES, code=1)
        expect("and the cluster had" in str(place.status("--quick", code=3)["problems"]), "the cause is not named")
        expect(b"rehearsal" in cluster.leader().call("LOCKSTEP", "WARNINGS"), "the cluster does not warn")
        place.write(base, own)
        place.once("--rehearse-every", "1d")
        expect(place.status()["rehearsal_ms"] and b"rehearsal" not in cluster.leader().call("LOCKSTEP", "WARNINGS"),
               "the failure stays")


@test
def a_rehearsal_that_finds_bit_rot_leads_to_a_new_base_backup():
    with Cluster(1) as cluster, Directory(cluster) as place:
        advance(place, 2)
        base = place.files("snapshot-")[0]
        before = os.stat(place.path / base)
        place.flip(base, 4200)
        os.utime(place.path / base, ns=(before.st_atime_ns, before.st_mtime_ns))
        place.status()
        service = place.service("--rehearse-every", "1d")
        service.wait_status(lambda status: status["ok"] and status["rehearsal_ms"], "a good rehearsal")
        expect(any("rehearsal of a restore has failed" in line and base in line
                   for line in service.process.log_text().splitlines()), "%s", service.process.log_text())


@test
def a_rehearsal_that_needs_an_older_base_backup_fails():
    with Cluster(1) as cluster, Directory(cluster) as place:
        advance(place, 2, "--every", "10ms")
        advance(place, 1)
        base = place.files("snapshot-")[-1]
        before = os.stat(place.path / base)
        place.flip(base, 4200)
        os.utime(place.path / base, ns=(before.st_atime_ns, before.st_mtime_ns))
        expect_equal(place.restore(), {"n": "3"}, "the keys from the older base backup")
        service = place.service("--rehearse-every", "1d")
        service.wait_status(lambda status: status["ok"] and status["rehearsal_ms"], "a good rehearsal")
        expect(base in service.process.log_text() and place.files("snapshot-")[-1] != base, "%s", service.process.log_text())


@test
def a_rehearsal_leaves_room_for_uploads():
    with Cluster(1) as cluster, Directory(cluster, is_small=True) as place:
        wait_histories(cluster)
        with cluster.leader().client() as client:
            client.write_all([("SET", f"k{i}", os.urandom(10000)) for i in range(1500)])
        place.once()
        # Of 32 MiB, the restored node would leave less than 3.
        problems = place.once(*REHEARSES, code=1).stderr
        expect(f"MiB that it may use in {place.path}" in problems and "No space" not in problems, "%s", problems)
        subprocess.run(["mount", "-o", "remount,size=64m", place.volume], check=True)
        place.once(*REHEARSES)


@sharded_test((1, 1))
def a_rehearsal_of_shards_needs_the_memory_of_one(cluster):
    def peak_kib(*options):
        """A small parent keeps the memory of this process out of the result."""
        measure = "import resource as r, subprocess as s, sys; s.run(sys.argv[1:], check=True, stdout=s.DEVNULL); " \
                  "print(r.getrusage(r.RUSAGE_CHILDREN).ru_maxrss)"
        return int(subprocess.check_output([sys.executable, "-c", measure, LOCKSTEP, "autobackup", place.name, "--once",
                                            "--every", "365d", "--addr", addr(cluster.first), *options], env=place.env))

    wait_histories(cluster)
    for shard in cluster.shards:
        with shard.leader().client() as client:
            for i in range(2000):
                with contextlib.suppress(RespError):  # the key is of the other shard
                    client.once("SETRANGE", f"k{i}", 50000, "x")
    with Directory(cluster.first) as place:
        backup, rehearsal = peak_kib(), peak_kib(*REHEARSES)
        expect(50000 < backup and rehearsal < 1.25 * backup, "a backup takes %d KiB, a rehearsal %d", backup, rehearsal)


@test
def a_slow_rehearsal_holds_up_no_upload_and_leaves_no_file():
    """Only a restore asks for a file of points with HEAD."""
    def hold(handler):
        if handler.command == "HEAD" and "/points/" in handler.name and not is_held.is_set():
            is_held.set()
            may_go_on.wait(10 * PATIENCE)

    is_held, may_go_on = threading.Event(), threading.Event()
    with Cluster(1) as cluster, Bucket(cluster) as place:
        wait_histories(cluster)
        place.storage.faults.append(hold)
        service = place.service(*REHEARSES)
        try:
            wait_for(is_held.is_set)
            cluster.leader().call("SET", "k", "v")
            service.wait_point()
            status = place.status()
            expect(status["rehearsing"] and not status["rehearsal_ms"], "the status: %r", status)
            expect_equal(place.restore(), {"k": "v"}, "the keys")
            service.stop()
        finally:
            may_go_on.set()
        expect_equal([path.name for path in Path(cluster.dir).glob("lockstep-*/**/*")], ["lock"], "temporary files")


@test
def a_service_that_died_in_a_rehearsal_stores_points_before_the_next_one():
    def hold(handler):
        if handler.command == "GET" and "/snapshot-" in handler.name and is_pinned.is_set():
            may_go_on.wait(10 * PATIENCE)
        if handler.command == "PUT" and "/pin-" in handler.name:
            is_pinned.set()

    is_pinned, may_go_on = threading.Event(), threading.Event()
    with Cluster(1) as cluster, Bucket(cluster) as place:
        advance(place, 1)
        place.storage.faults.append(hold)
        service = place.service("--rehearse-every", "1d")
        try:
            wait_for(lambda: is_pinned.is_set() and place.status("--quick", code=None)["rehearsing"], what="the rehearsal")
            service.process.kill()
        finally:
            may_go_on.set()
        service.start()
        service.wait_point()
        expect_equal([place.status()[name] for name in ("rehearsing", "rehearsal_ms")], [False, None], "the rehearsal")
        expect("died during a rehearsal" in service.process.log_text(), "%s", service.process.log_text())


@test
def a_service_that_dies_in_two_rehearsals_in_a_row_has_a_problem():
    def hold(handler):
        if handler.command == "PUT" and "/pin-" in handler.name:
            may_go_on.wait(10 * PATIENCE)

    def rehearses_after(deaths):
        status = place.status("--quick", code=None)
        return status["rehearsing"] and status["rehearsals_interrupted"] == deaths

    may_go_on = threading.Event()
    with Cluster(1) as cluster, Bucket(cluster) as place:
        advance(place, 1)
        place.storage.faults.append(hold)
        service = place.service(*REHEARSES)
        try:
            for deaths in range(3):
                wait_for(lambda deaths=deaths: rehearses_after(deaths), what="a rehearsal")
                problems = str(place.status("--quick", code=None)["problems"])
                expect_equal("died during" in problems, deaths == 2, f"a problem after {deaths} deaths")
                if deaths < 2:
                    service.process.kill()
                    service.start()
        finally:
            may_go_on.set()
        service.wait_status(lambda status: status["ok"] and status["rehearsals_interrupted"] == 0, "a good rehearsal")


@cluster_test(1)
def a_mark_has_the_digest_after_its_entry(cluster):
    node = cluster.leader()
    wait_histories(cluster)
    node.call("SET", "k", "v")
    with node.client() as client:
        for words in (("DIGEST",), (0, "DIGEST")):
            index, _, _, digest, formula = client.call("LOCKSTEP", "SNAPSHOT", "MARK", *words)
            expect_equal(client.call("LOCKSTEP", "DIGEST", index), [index, b"%016x" % (digest % 2**64), formula], "DIGEST")
        for words in ((1, 2), ("DIGEST", 1), ("DIGEST", "DIGEST"), (-1, "DIGEST")):
            expect_error(client, "ERR", "LOCKSTEP", "SNAPSHOT", "MARK", *words)
