"""What the operator does with a mistyped size, and with a storage driver that has limits."""

from containers import timestamp
from control_plane import path_of
from harness import expect, expect_equal
from on_kubernetes import kubernetes_test
from operator_driver import Resource, install
from writer import checked_writes


def sizes(c):
    return {(claim["spec"]["resources"]["requests"]["storage"], claim["status"].get("capacity", {}).get("storage"))
            for claim in c.claims().values()}


@kubernetes_test(operator=True)
def a_mistyped_size_can_be_corrected(kube):
    install(kube)
    c, driver = Resource(kube, "cache"), kube.kubelet.volumes
    driver.update = lambda: None
    c.create(storage={"size": "10Ti"})
    c.await_step("Unschedulable")
    c.edit(storage={"size": "10Gi"})
    c.wait(lambda: len(c.claims()) == 3 and sizes(c) == {("10Gi", None)}, "new claims")
    del driver.update
    c.settle()

    driver.update = lambda: None
    c.edit(storage={"size": "100Ti"})
    c.await_step("has not grown yet")
    c.edit(storage={"size": "10Gi"})
    c.await_step("still asks for 100Ti")
    c.edit(storage={"size": "100Gi"})
    c.wait(lambda: sizes(c) == {("100Gi", "10Gi")}, "lower requests")
    del driver.update
    c.settle()
    expect_equal(sizes(c), {("100Gi", "100Gi")}, "sizes")
    refusal = kube.kubectl("patch", "lockstepcluster", "cache", "--type=merge",
                           "--patch", '{"spec":{"storage":{"size":"50Gi"}}}', check=False).stdout
    expect("volumes can't shrink" in refusal, "%s", refusal)


@kubernetes_test(operator=True)
def a_file_system_that_grows_only_at_a_mount_gets_one_restart(kube):
    def report(claim, **status):
        kube.api.call("PATCH", path_of("persistentvolumeclaims", claim) + "/status", {"status": status})

    def mount_and_check():
        pods = c.pods()
        expect(sum(pod.ready and not pod.is_deleted() for pod in pods) >= 2, "two pods are down")
        for pod in pods:
            if pod.uid != before[pod.name] and pod.name not in mounted:
                mounted[pod.name] = pod.uid
                report(c.claims()["data-" + pod.name], capacity={"storage": "20Gi"}, conditions=None)
        return len(mounted) == 3

    install(kube)
    c, mounted = Resource(kube, "cache"), {}
    c.create()
    c.settle()
    before, kube.kubelet.volumes.update = c.pod_uids(), lambda: None
    with checked_writes(c.connect):
        c.edit(storage={"size": "20Gi"})
        c.await_step("has not grown yet")
        for claim in c.claims().values():
            report(claim, conditions=[{"type": "FileSystemResizePending", "status": "True",
                                       "lastTransitionTime": timestamp()}])
        c.wait(mount_and_check, "the restarts")
        c.settle()
    expect_equal(c.pod_uids(), mounted, "pods")
