"""The chart on hosts that have only IPv6, that die, or whose volumes grow only offline."""

import json

from harness import expect, expect_equal
from helm_release import SINGLE, Release
from on_kubernetes import kubernetes_test
from pod_network import IPV6


@kubernetes_test(family=IPV6)
def chart_runs_with_ipv6(kube):
    """A second node joins. The connector's other system is absent, but the connector must pass its liveness probe."""
    release = Release(kube, *SINGLE, "options.feed=yes", "connectors[0].name=c",
                      "connectors[0].config=direction to-postgres\npostgres host=::1\ntable t\nprefix p:")
    with release.writes():
        release.change("replicas=2")
    expect_equal(len(release.voters()), 2, "voters")
    for bind in ("* -::*", "::*", "-fd00:bad::1 *"):
        printed, status = release.pod(0).run("env", "LOCKSTEPD_BIND=" + bind, "lockstep-alive")
        expect(status == 0, "the image's health check with bind %s: %s", bind, printed)
    (connector,) = kube.pods("lockstep-sync")
    kube.wait(lambda: kube.run("curl", "--fail", "--silent", f"http://[{connector.address}]:8479/metrics",
                               check=False).returncode == 0, "the connector's metrics", timeout=60)


@kubernetes_test()
def chart_names_hosts_and_zones(kube):
    """This control plane does not copy the zone from the node, so the test labels the pod."""
    release = Release(kube, *SINGLE, r"podLabels.topology\.kubernetes\.io/zone=eu-1a")
    pod = release.pod(0)

    def labels():
        (node,) = json.loads(pod.run("lockstep", "status", "--json")[0])["nodes"]
        return node["host"], node["zone"]

    kube.wait(lambda: labels() == (pod.host, "eu-1a"), "the labels")


@kubernetes_test()
def manual_replaces_a_dead_host(kube):
    release = Release(kube)
    dead = release.pod(1)
    with release.writes():
        kube.kubelet.lose_host(dead.host)
        kube.kubectl("delete", "pod", dead.name, "--wait=false")  # as Kubernetes does after five minutes
        kube.wait(lambda: not dead.running and dead.is_deleted(), "the pod to be terminating")
        release.type_block("docs/guides/kubernetes.md", "When a host dies", HOST=dead.host)
        kube.wait(lambda: not dead.exists, "the pod to be removed")
        kube.wait(lambda: release.pod(1) and release.pod(1).ready, "its successor")
    expect(release.pod(1).host != dead.host, "the pod is on the dead host")


@kubernetes_test()
def chart_warns_of_a_volume_that_grows_only_offline(kube):
    release = Release(kube, *SINGLE, "storage.className=offline")
    release.follow(release.expect_refused("kubectl patch pvc", "storage.size=20Gi"))
    notes = release.upgrade("storage.size=20Gi").stdout
    expect("data-lockstep-0 still has 10Gi" in notes, "no warning: %s", notes)
    kube.kubectl("rollout", "restart", "statefulset", "lockstep")
    kube.wait(lambda: kube.get("pvc", "data-lockstep-0")["status"]["capacity"]["storage"] == "20Gi", "the volume to grow")
    release.settle()
    expect("WARNING" not in release.upgrade().stdout, "the warning stays")
