"""The life of a cluster with TLS and a password, by edits of its resource. A client writes all the time, and the operator
is killed in every step. LOCKSTEP_WALK=grow_volumes,lose_a_volume runs only these steps, on a new cluster."""

import json
import os
import ssl
import time
from datetime import UTC, datetime

from cluster import RespError
from harness import expect, expect_equal
from on_kubernetes import kubernetes_test
from operator_driver import IMAGE, Authority, Resource, install, put_secret
from writer import checked_writes

PODS = {"lockstep": 5, "lockstep-shard-1": 3, "lockstep-shard-2": 3}
SECRETS = {"password": {"secretName": "password-1"}, "tls": {"secretName": "tls-1"}}


class Walk(Resource):
    def __init__(self, kube):
        self.authority, self.shards, self.writer = Authority(kube, "ca-1"), 1, None
        super().__init__(kube, "lockstep", "first password", self.authority.context())
        self.authority.issue("tls-1", PODS)
        put_secret(kube, "password-1", {"password": self.password})

    def change(self, kill_at, **spec):
        self.edit(**spec)
        self.kill_operator_at(*kill_at)
        self.shards = spec.get("shards", self.shards)
        self.settle(self.shards, spec.get("voters", 3))

    def expect_refused(self, text, **login):
        for pod in self.pods():
            try:
                answer = self.call("PING", pod=pod, **login)
            except (RespError, ssl.SSLError, ConnectionError) as error:
                answer = error
            expect(answer != "PONG" and text in str(answer), "%s answers %r to old credentials", pod.name, answer)


def adopt_and_upgrade(c):
    volumes = {name: claim["metadata"]["uid"] for name, claim in c.claims().items()}
    c.create(image="lockstep:0.4.0", adopt=True, **SECRETS)
    c.kill_operator_at("creating the user", "restarting")
    c.kube.kubectl("delete", "secret", "--selector", "owner=helm,name=lockstep")
    c.settle()
    expect_equal(c.status()["version"], "0.4.0", "the adopted version")
    c.change(["restarting"], image=IMAGE)
    expect_equal((c.status()["version"], c.status()["featureLevel"]), ("0.7.0", 9), "version and level")
    c.change(["raising"], featureLevel=12)
    expect_equal(json.loads(c.call("LOCKSTEP", "STATUS"))["feature_level"], 12, "the level")
    expect_equal(c.call("CONFIG", "GET", "maxclients")[1], b"777", "the release's option")
    expect_equal({name: claim["metadata"]["uid"] for name, claim in c.claims().items()}, volumes, "claims")


def five_voters_and_back(c):
    c.change(["adding lockstep-3"], voters=5)
    c.change(["removing the member lockstep-4", "stopping lockstep-3"], voters=3)


def three_shards_then_two(c):
    for shards, kill_at in (3, ["founding shard shard-1", "adding shard shard-2"]), (2, ["draining", "stopping shard"]):
        c.change(kill_at, shards=shards)
        slots = [row["slots"] for row in json.loads(c.call("LOCKSTEP", "SHARD", "STATUS"))["shards"]]
        expect(len(slots) == shards and sum(slots) == 16384 and min(slots) > 3000, "slots: %s", slots)


def grow_volumes(c):
    pods = c.pod_uids()
    c.change(["recreating the StatefulSet"], storage={"size": "20Gi"})
    expect_equal({claim["status"]["capacity"]["storage"] for claim in c.claims().values()}, {"20Gi"}, "capacities")
    expect_equal(c.status()["storageSize"], "20Gi", "the size of new volumes")
    expect_equal(c.pod_uids(), pods, "pods")


def change_the_password(c):
    pods, old, new = c.pod_uids(), c.password, 'a "second" $(one)\\'
    put_secret(c.kube, "password-2", {"password": new + "\n"})
    c.edit(password={"secretName": "password-2"})
    c.kill_operator_at("changing the password")
    c.await_step("the old password is valid until")
    for pod in c.pods():
        for password in old, new:
            expect_equal(c.call("PING", pod=pod, password=password), "PONG", "a login during the overlap")
    c.password = new
    c.change([], password={"overlapSeconds": 0})
    c.expect_refused("WRONGPASS", password=old)
    expect_equal(c.pod_uids(), pods, "pods")


def rotate_certificates(c):
    def expect_served(certificate):
        for pod in c.pods():
            with c.connect(pod) as client:
                expect(client.socket.getpeercert(binary_form=True) == certificate, "%s has an old certificate", pod.name)

    pods, old = c.pod_uids(), c.authority
    c.mark_log()
    renewed = old.issue("tls-1", PODS)  # in place, as cert-manager does it
    c.kill_operator_at("renewing")
    c.settle(c.shards)
    expect_served(renewed)

    c.authority = Authority(c.kube, "ca-2")
    c.context, replaced = old.context(c.authority), c.authority.issue("tls-2", PODS)
    c.edit(tls={"secretName": "tls-2"})
    c.kill_operator_at("adding the new CA")
    c.await_step("the old CA is trusted until")
    expect_served(replaced)
    c.context = c.authority.context()
    c.change([], tls={"overlapSeconds": 0})
    c.expect_refused("", context=old.context(c.authority))
    expect_equal(c.pod_uids(), pods, "pods")


def lose_a_volume(c):
    for shard in c.status()["shards"]:
        name = shard["leader"]
        old_id = json.loads(c.call("LOCKSTEP", "STATUS", pod=c.kube.pod(name)))["id"]
        c.kube.hold(name)
        c.wait(lambda: c.status()["health"] == "Degraded", "the report")
        table = c.kube.kubectl("get", "lockstepclusters").stdout
        expect("Degraded" in table and f"waiting: {name}: " in table, "kubectl get shows %s", table)
        c.kube.lose_volume(name)
        c.kill_operator_at("waiting: " + name)
        c.settle(c.shards)
        expect(json.loads(c.call("LOCKSTEP", "STATUS", pod=c.kube.pod(name)))["id"] > old_id, "%s has its old id", name)


def await_restore_point(c):
    """Until one is later than now."""
    now = datetime.now(UTC)
    c.wait(lambda: datetime.fromisoformat(c.status().get("lastRestorePoint", now.isoformat())) > now, "a restore point")


def back_up_and_restore(c):
    c.kube.apply({"apiVersion": "v1", "kind": "PersistentVolumeClaim", "metadata": {"name": "backups"},
                  "spec": {"accessModes": ["ReadWriteMany"], "resources": {"requests": {"storage": "1Gi"}}}})
    c.change(["waiting: the Deployment"],
             backup={"claimName": "backups", "options": {"every": "20s", "keep": "100", "upload-every": "1s"}})

    def last_backup():
        printed, _ = c.kube.pods("lockstep-backup")[0].run("lockstep", "autobackup", "/backup/repository", "--status")
        return next(line for line in printed.splitlines() if line.startswith("last backup"))

    first, before = last_backup(), list(c.writer.acknowledged)
    await_restore_point(c)
    moment = datetime.now(UTC).isoformat(timespec="milliseconds")
    c.writer.wait_for_more()
    c.call("SET", "mistake", 1)
    await_restore_point(c)
    c.wait(lambda: last_backup() != first, "the next scheduled backup")

    copy = Resource(c.kube, "copy", c.password)
    put_secret(c.kube, "copy", {"password": c.password})
    copy.create(shards=2, password={"secretName": "copy"}, restoreFrom={"claimName": "backups", "time": moment},
                options={"maxmemory-policy": "volatile-lru"})
    copy.kill_operator_at("restored copy-0", "replacing the restore pod")
    copy.settle(shards=2)
    expect(copy.call("MGET", *before) == [key.encode() for key in before], "the copy lacks acknowledged writes")
    expect_equal(copy.call("GET", "mistake"), None, "a write after the restore point")
    expect_equal(copy.call("CONFIG", "GET", "maxmemory-policy")[1], b"volatile-lru", "the copy's option")
    expect_equal(copy.call("SET", "new", 1), "OK", "a write to the copy")


STEPS = {step.__name__: step for step in (adopt_and_upgrade, five_voters_and_back, three_shards_then_two, grow_volumes,
                                          change_the_password, rotate_certificates, lose_a_volume, back_up_and_restore)}


@kubernetes_test(operator=True)
def operator_loses_no_write_in_any_change(kube):
    steps = [STEPS[name] for name in os.environ.get("LOCKSTEP_WALK", ",".join(STEPS)).split(",")]
    install(kube)
    c = Walk(kube)
    if adopt_and_upgrade in steps:
        kube.helm("install", "lockstep", kube.old_chart(), "--wait", "--set",
                  "password.secretName=password-1,tls.enabled=true,tls.secretName=tls-1,options.maxclients=777")
    else:
        c.create(**SECRETS)
        c.settle()
    with checked_writes(c.connect) as c.writer:
        for step in steps:
            start = time.monotonic()
            step(c)
            c.writer.wait_for_more()
            print(f"  {step.__name__}: {time.monotonic() - start:.0f} s; so far {c.writer}", flush=True)
            expect(c.writer.longest_pause_s < 15, "an outage in %s: %s", step.__name__, c.writer)
    expect("forbidden" not in c.operator().log(), "the operator lacks a permission")
    return f"{c.writer}; the operator was killed {c.operator().restarts} times"
