"""Data comes back from a backup, and from the last volume that is left."""

import json
import re
import time
from datetime import datetime

from cluster import lockstep_path
from harness import expect_equal
from helm_release import SINGLE, Release
from on_kubernetes import kubernetes_test


def wait_for_restore_point(kube):
    """Returns the time of one that has all writes so far."""
    now = time.time()

    def newest():
        for pod in kube.pods("lockstep-backup"):
            printed = pod.run("lockstep", "autobackup", "/backup/repository", "--status")[0]
            if (point := re.search(r"newest restore point +(\d\S+)", printed)):
                return datetime.fromisoformat(point[1]).timestamp() > now and point[1]
        return None

    return kube.wait(newest, "a restore point")


@kubernetes_test()
def chart_restores_to_a_point_in_time(kube):
    """An encrypted repository becomes two shards of a new release. A volume that is lost later is not restored again."""
    kube.apply({"apiVersion": "v1", "kind": "PersistentVolumeClaim", "metadata": {"name": "backups"},
                "spec": {"accessModes": ["ReadWriteMany"], "resources": {"requests": {"storage": "1Gi"}}}})
    kube.run(lockstep_path(), "key", "new", kube.dir + "/backup.keys")
    kube.kubectl("create", "secret", "generic", "keys", f"--from-file={kube.dir}/backup.keys")
    old = Release(kube, *SINGLE, "backup.claimName=backups,backup.encryptionSecretName=keys", "serviceAccount.create=true")
    with old.writes() as writer:
        writer.wait_for_more(100)
    moment = wait_for_restore_point(kube)
    old.lockstep("cli", "FLUSHALL")
    wait_for_restore_point(kube)
    source = ("replicas=0", "restore.claimName=backups", "restore.encryptionSecretName=keys", "restore.time=" + moment)
    old.expect_refused("never replaces data", *source, "restore.from=repository")

    new = Release(kube, *source, "restore.from=misspelled", "shards=2", name="lockstep-new", wait=False)
    kube.wait(lambda: kube.get("job", "lockstep-new-restore-1")["status"].get("failed"), "the restore to fail")
    new.expect_refused("has not succeeded", "restore.from=", "replicas=3")
    new.change("restore.from=repository")
    new.change("restore.from=", "replicas=3")
    expect_equal([len(new.voters(pod)) for pod in (0, "shard-1-0")], [3, 3], "voters")
    writer.verify(new.client())
    with new.writes():
        new.expect_rejoin(0)
    new.expect_refused("restore a backup", rollback=2)


@kubernetes_test()
def manual_rescues_the_last_volume(kube):
    """The block of docs/reference/failures.md runs as it stands, under restricted Pod Security."""
    release = Release(kube)
    with release.writes() as writer:
        writer.wait_for_more()
    writer.verify(kube.client(release.pod(2).address, release.password))
    for name in ("lockstep-0", "lockstep-1"):
        kube.hold(name)
    for name in ("lockstep-0", "lockstep-1"):
        kube.lose_volume(name)
    release.type_block("docs/reference/failures.md", "When most volumes are lost")
    release.settle()
    expect_equal(sorted(release.voters().values()), [3, 4, 5], "voters")
    writer.verify(release.client())


@kubernetes_test()
def manual_recovers_a_shard(kube):
    release = Release(kube, "shards=2")
    kube.wait(lambda: all(row["slots"] == 8192 for row in json.loads(
        release.client().call("LOCKSTEP", "SHARD", "STATUS"))["shards"]), "the rebalance")
    with release.writes() as writer:
        writer.wait_for_more(50)
    writer.verify(kube.client(release.pod("shard-1-2").address, release.password))
    for action in (kube.hold, kube.lose_volume):
        for name in ("lockstep-shard-1-0", "lockstep-shard-1-1"):
            action(name)
    others = [release.pod(number) for number in range(3)]
    release.type_block("docs/reference/failures.md", "When a shard has lost its majority")
    release.settle()
    expect_equal(sorted(release.voters("shard-1-0").values()), [3, 4, 5], "voters")
    writer.verify(release.client())
    expect_equal([release.pod(number) for number in range(3)], others, "the pods of the other shard")
