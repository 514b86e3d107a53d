"""Pods of a release come and go while a client writes."""

import base64
import os
import re
from pathlib import Path

from cluster import lockstep_path
from harness import expect, expect_equal
from helm_release import Release
from on_kubernetes import NODES, kubernetes_test

WRITES_WHILE_DOWN = 600  # they take 12 s or more, which is much longer than a pod needs to stop
PAUSE_S_MAX = 2  # an election takes less, also on a busy machine


def expect_no_outage(writer):
    expect(writer.longest_pause_s < PAUSE_S_MAX, "the writer: %s", writer)


def form(release):
    """Three pods on three hosts have become a cluster."""
    expect("Founded" in release.kube.pods("lockstep-init")[0].log(), "the Job has founded nothing")
    expect_equal(len({release.pod(number).host for number in range(3)}), 3, "hosts")


def update_with_a_pod_down(release):
    """Kubernetes deletes a healthy pod although another one is down. The deleted pod serves on until it can be spared."""
    release.kube.hold("lockstep-0")
    needed = release.pod(2)
    with release.writes() as writer:
        release.upgrade("image.tag=with-a-pod-down")
        release.kube.wait(needed.is_deleted, "the deletion of a pod")
        writer.wait_for_more(WRITES_WHILE_DOWN)
        release.kube.resume("lockstep-0")
        release.settle()
    expect_no_outage(writer)


def update_with_a_pod_behind(release):
    """The same with a pod that runs, but is still receiving a snapshot."""
    release.kube.hold("lockstep-0")
    with release.kube.client(release.pod(1).address, release.password) as client:
        for i in range(60):  # few log entries, and a snapshot that takes 30 s at the rate below
            client.call("SET", f"big{i}", base64.b64encode(os.urandom(90000)))
    for number in (1, 2):
        release.lockstep("cli", "CONFIG", "SET", "log-keep", 0, "snapshot-transfer-rate", "240kb", pod=number)
        release.lockstep("cli", "LOCKSTEP", "SNAPSHOT", "TAKE", pod=number)
    with release.writes() as writer:
        release.kube.resume("lockstep-0")
        release.kube.wait(lambda: re.search("snapshot_fetch_bytes:[1-9]", release.pod(0).run("lockstep", "cli", "INFO")[0]),
                          "the snapshot to be on its way")
        release.change("image.tag=with-a-pod-behind")
    expect_no_outage(writer)


def grow(release):
    """A fourth pod becomes a voter."""
    release.change("replicas=4")
    expect_equal(len(release.voters()), 4, "voters")


def evict(release):
    """While one pod is away, no other one may go."""
    evicted = release.pod(0)
    with release.writes() as writer:
        release.kube.wait(lambda: release.evict(0), "the budget to allow an eviction")
        expect(not release.evict(1), "two pods were evicted at the same time")
        release.kube.wait(lambda: release.pod(0) not in (evicted, None) and release.pod(0).ready, "its successor")
    expect_no_outage(writer)


def replace_all(release):
    """A new image: one pod after the other begins again, at a new address, and clients are served all the time."""
    with release.writes() as writer:
        release.change("image.tag=next")
    expect_no_outage(writer)
    images = {release.pod(number).object["spec"]["containers"][0]["image"] for number in range(4)}
    expect_equal(images, {"lockstep:next"}, "the images")


def change_the_password(release):
    """Pods that can't ask whether they may stop wait, until their copy of the secret has the new password."""
    release.password, pod, kube = "changed", release.pod(2), release.kube
    release.lockstep("cli", "CONFIG", "SET", "requirepass", release.password)
    kube.wait(lambda: pod.run("lockstep", "status")[1] != 0, "the old password to be refused")
    kube.kubectl("delete", "pod", pod.name, "--wait=false")
    with release.writes() as writer:
        writer.wait_for_more(WRITES_WHILE_DOWN)
    expect(pod.running, "the hook has ended without an answer")
    kube.api.call("PATCH", "/api/v1/namespaces/default/secrets/lockstep", {"stringData": {"password": release.password}})
    kube.wait(lambda: not pod.running, "the pod to stop")
    expect_equal(pod.containers[0].exit_code, 0, "the node's exit code")


@kubernetes_test()
def kubernetes_runs_the_chart(kube):
    """Three pods are updated with one down or lagging; then a fourth joins, one is evicted, and all are replaced."""
    release = Release(kube)
    for step in (form, update_with_a_pod_down, update_with_a_pod_behind, grow, evict, replace_all, change_the_password):
        step(release)


@kubernetes_test()
def chart_with_certificates(kube):
    """With tls.enabled, nodes and clients need a certificate."""
    ca = Path(kube.dir, "ca")
    kube.run(lockstep_path(), "cert", "init", ca)
    kube.run(lockstep_path(), "cert", "add", ca, 1, "lockstep.default.svc", *(f"lockstep-{i}.{NODES}" for i in range(4)))
    kube.kubectl("create", "secret", "generic", "lockstep-tls", f"--from-file={ca}/ca.crt",
                 f"--from-file=tls.crt={ca}/node-1.crt", f"--from-file=tls.key={ca}/node-1.key")
    release = Release(kube, "tls.enabled=true", password=None)
    printed, status = release.pod(0).run("env", "-u", "LOCKSTEP_CACERT", "-u", "LOCKSTEP_CERT", "-u", "LOCKSTEP_KEY",
                                         "lockstep", "cli", "GET", "k")
    expect(status != 0, "a client without TLS gets: %s", printed)
    release.expect_rejoin(1)
    grow(release)
