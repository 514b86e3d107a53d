"""The test bed behaves as Kubernetes does, where the other tests rely on it."""

from harness import expect, expect_equal
from on_kubernetes import kubernetes_test

SECURITY = {"runAsNonRoot": True, "allowPrivilegeEscalation": False, "readOnlyRootFilesystem": True,
            "capabilities": {"drop": ["ALL"]}, "seccompProfile": {"type": "RuntimeDefault"}}
LIST_PODS = ('cd /var/run/secrets/kubernetes.io/serviceaccount; curl -s -o /dev/null -w "%{http_code}" --cacert ca.crt '
             '-H "Authorization: Bearer $(cat token)" https://kubernetes.default.svc/api/v1/namespaces/default/pods')


def container(name, script, *volumes):
    return {"name": name, "image": "lockstep:new", "command": ["sh", "-ec", script], "securityContext": SECURITY,
            "volumeMounts": [{"name": volume, "mountPath": "/" + volume} for volume in volumes]}


@kubernetes_test()
def test_bed_runs_pods_as_kubernetes_does(kube):
    failing = {"restartPolicy": "Never", "containers": [container("main", "echo why >/dev/termination-log; exit 7")]}
    kube.apply({"apiVersion": "batch/v1", "kind": "CronJob", "metadata": {"name": "cron"}, "spec": {
        "schedule": "* * * * *", "jobTemplate": {"spec": {"backoffLimit": 0, "template": {"spec": failing}}}}})
    expect("violates PodSecurity" in kube.kubectl("run", "root", "--image=lockstep", check=False).stdout, "root may run")

    kube.kubectl("create", "secret", "generic", "secret", "--from-literal=key=old")
    kube.apply({"apiVersion": "v1", "kind": "Pod", "metadata": {"name": "pod"}, "spec": {
        "initContainers": [container("first", "cp /secret/key /shared", "secret", "shared")],
        "containers": [container("main", "sleep infinity", "secret", "shared")],
        "volumes": [{"name": "secret", "secret": {"secretName": "secret"}}, {"name": "shared", "emptyDir": {}}]}})
    (pod,) = kube.wait(lambda: [pod for pod in kube.pods("pod") if pod.ready], "the pod")
    expect_equal(pod.run("id", "-u"), ("7379\n", 0), "the user")
    expect("Read-only" in pod.run("touch", "/tmp/file")[0], "the root directory is writable")
    kube.api.call("PATCH", "/api/v1/namespaces/default/secrets/secret", {"stringData": {"key": "new"}})
    kube.wait(lambda: pod.run("cat", "/shared/key", "/secret/key") == ("oldnew", 0), "the file to follow the secret")
    pod.kill()
    kube.wait(lambda: pod.restarts == 1 and pod.running, "a restart")

    expect_equal(pod.run("sh", "-c", LIST_PODS), ("403", 0), "a request without permission")
    kube.kubectl("create", "rolebinding", "view", "--clusterrole=view", "--serviceaccount=default:default")
    kube.wait(lambda: pod.run("sh", "-c", LIST_PODS) == ("200", 0), "the permission")

    failed = kube.wait(lambda: [p for p in kube.pods("cron") if p.object["status"]["phase"] == "Failed"], "the CronJob")
    ended = failed[0].object["status"]["containerStatuses"][0]["state"]["terminated"]
    expect_equal((ended["exitCode"], ended["message"]), (7, "why\n"), "the Job's result")
