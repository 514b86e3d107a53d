"""The user that docs/guides/backup.md makes for backups. The chart and the operator make the same."""

import os
import re
import subprocess
from pathlib import Path

from cluster import CALM, ROOT, Cluster, RespError, wait_for
from harness import expect, expect_equal, test
from shards import sharded_test
from test_autobackup import Service, keys_at
from test_backup import LOCKSTEP, addr
from test_shard_regions import REGIONS

LOGIN = dict(os.environ, LOCKSTEP_USER="backup", LOCKSTEP_PASSWORD="secret")


def rules_in(file):
    (line,) = [line for line in Path(ROOT, file).read_text(encoding="utf-8").splitlines() if "+lockstep|log" in line]
    return re.findall(r"\+[a-z@|]+", line)


def create_user(node):
    node.call("ACL", "SETUSER", "backup", "on", ">secret", *rules_in("docs/guides/backup.md"))


def as_user(*words):
    return subprocess.run([LOCKSTEP, *map(str, words)], env=LOGIN, capture_output=True, text=True, check=False)


def back_up(cluster, node, region=""):
    """Returns what `lockstep backup` has printed as errors."""
    create_user(node)
    node.call("SET", "k", "v")
    service = Service(cluster, "--rehearse-every", "1d", env=LOGIN)
    point_ms = service.wait_point()
    service.wait_status(lambda status: status["rehearsal_ms"] and not status["problems"], "a rehearsal")
    wait_for(lambda: node.call("LOCKSTEP", "SNAPSHOT", "REPOSITORIES"), what="the service's report")
    service.stop()
    expect_equal(keys_at(service.repository, point_ms, region), ["k"], "the restored keys")
    refused = [dict(zip(entry[::2], entry[1::2])) for one in cluster.nodes for entry in one.call("ACL", "LOG")]
    expect([(entry[b"object"], entry[b"count"]) for entry in refused] in ([], [(b"lockstep|shard", 1)]), "%s", refused)
    done = as_user("backup", cluster.dir + "/backup", "--addr", addr(cluster), "--quiet")
    expect_equal(done.returncode, 0, done.stderr)
    return done.stderr


@test
def backup_user_has_one_definition():
    for file in ("deploy/helm/lockstep/files/login.sh", "deploy/operator/internal/state/backup.go"):
        expect_equal(rules_in(file), rules_in("docs/guides/backup.md"), file)


@test
def backup_user_backs_up_and_changes_nothing():
    with Cluster(1) as cluster:
        expect_equal(back_up(cluster, cluster.leader()), "", "warnings")
        done = as_user("archive", cluster.dir + "/archive", "--once", "--addr", addr(cluster))
        expect_equal(done.returncode, 0, done.stderr)
        for command in ("SET k w", "DEL k", "FLUSHALL", "ACL SETUSER backup +@all", "CONFIG SET maxmemory 1", "SHUTDOWN",
                        "LOCKSTEP MEMBER REMOVE 1", "LOCKSTEP SHARD STOP", "LOCKSTEP PREFIX GIVE a b"):
            done = as_user("cli", "--addr", addr(cluster), *command.split())
            expect("NOPERM" in done.stdout + done.stderr, "%s: %s", command, done)


@sharded_test((2, 2), regions=REGIONS, flags=CALM)
def backup_user_backs_up_shards_and_regions(cluster):
    printed = back_up(cluster, cluster.first.nodes[0], "/eu")
    expect("may not list prefixes" in printed, "no warning: %s", printed)


@sharded_test((1, 1))
def backup_user_gets_no_backup_of_a_removed_shard(cluster):
    shard = cluster.shards[1]
    create_user(cluster.first.leader())
    cluster.remove_shard(shard)

    def is_outside():
        try:
            return not shard.leader().once("LOCKSTEP", "SHARD", "STATUS")
        except RespError as error:
            return "not part" in str(error)

    wait_for(is_outside, what="the shard to learn of its removal")
    done = as_user("backup", cluster.dir + "/backup", "--addr", addr(shard))
    expect(done.returncode == 1 and "not part of the cluster" in done.stderr, "%s", done)
