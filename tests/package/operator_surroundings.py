"""What the operator does when people, other releases and the kubelet act beside it."""

import json

from cluster import RespError
from harness import expect, expect_equal
from on_kubernetes import CHART, kubernetes_test
from operator_driver import SOURCE, Authority, Resource, install, install_crd, put_secret
from operator_mishaps import expect_option
from operator_walk import await_restore_point
from writer import checked_writes

PASSWORD = {"secretName": "password"}


def start(kube, context=None, **spec):
    install(kube)
    c = Resource(kube, "cache", "first", context)
    put_secret(kube, "password", {"password": c.password})
    c.create(password=PASSWORD, **spec)
    c.settle()
    return c


@kubernetes_test(operator=True)
def clusters_outlive_the_operator(kube):
    objects = json.loads(kube.kubectl("apply", "--kustomize", SOURCE / "config", "--output=json").stdout)["items"]
    expect_equal([o["kind"] for o in objects if "namespace" not in o["metadata"]], [], "objects that namespaces share")
    kube.wait(lambda: any("the CRD is missing" in pod.log() for pod in kube.pods()), "the operator's advice")
    install_crd(kube)
    c = Resource(kube, "cache")
    c.create()
    c.settle()
    pods = c.pod_uids()
    with checked_writes(c.connect):
        kube.kubectl("delete", "--kustomize", SOURCE / "config")
        c.wait(lambda: not kube.pods("lockstep-operator"), "the operator to stop")
        install(kube)
        c.edit(options={"timeout": "900"})
        c.settle()
    expect_equal(c.pod_uids(), pods, "pods")


@kubernetes_test(operator=True)
def a_release_of_the_same_name_is_left_alone(kube):
    def served_by(service):
        slices = kube.get("endpointslices", "--selector", "kubernetes.io/service-name=" + service)["items"]
        return sorted(endpoint["targetRef"]["name"] for one in slices for endpoint in one["endpoints"])

    kube.helm("install", "cache", CHART, "--wait", "--set", "replicas=1,initialNodes=1")
    expect_equal(served_by("cache-lockstep"), ["cache-lockstep-0"], "the release's pods before")
    install(kube)
    c = Resource(kube, "cache")
    c.create()
    c.wait(lambda: sum(pod.ready for pod in c.pods()) == 3, "the cluster")
    expect_equal(served_by("cache-lockstep"), ["cache-lockstep-0"], "the release's pods")
    expect_equal(served_by("cache"), ["cache-0", "cache-1", "cache-2"], "the cluster's pods")


@kubernetes_test(operator=True)
def a_revoked_password_stays_revoked(kube):
    def accepts(password):
        try:
            return c.call("PING", password=password) == "PONG"
        except RespError as error:
            expect("WRONGPASS" in str(error), "%s", error)
            return False

    c = start(kube)
    c.call("CONFIG", "SET", "requirepass", "second")
    c.wait(lambda: not accepts("first"), "the revocation")
    put_secret(kube, "password", {"password": "second"})
    c.await_step("the old password is valid until")
    expect_equal((accepts("first"), accepts("second")), (False, True), "valid passwords")


@kubernetes_test(operator=True)
def an_edit_that_kubernetes_refuses_can_be_taken_back(kube):
    c = start(kube)
    kube.kubectl("create", "configmap", "cache-shard-1")
    c.edit(shards=2)
    c.await_step("retrying: .*belongs to something else")
    c.edit(shards=1)
    c.settle()
    expect(kube.get("configmap", "cache-shard-1"), "the operator has deleted another's object")
    c.edit(options={"sentinel-port": "9379"})
    c.await_step("retrying: .*Duplicate")
    c.edit(options=None)
    c.settle()


@kubernetes_test(operator=True)
def an_option_takes_effect_or_is_refused(kube):
    c = start(kube)
    c.edit(options={"election-timeout-ms": "900"})
    c.settle()
    expect_equal(json.loads(c.call("LOCKSTEP", "STATUS"))["election_timeout_next_ms"], 900, "the election timeout")
    refused = {"clock-rate-error-ppm": "20000", "heartbeat-ms": "20", "sentinel-port": "8379", "timeout": "--help"}
    for name, value in refused.items():
        c.edit(options={name: value})
        c.await_step("refused: .*" + name)
        c.edit(options={name: None})


@kubernetes_test(operator=True)
def options_for_connections_change_together_with_a_restart(kube):
    authority = Authority(kube, "ca")
    authority.issue("tls", {"cache": 3})
    c = start(kube, authority.context(), tls={"secretName": "tls"},
              options={"tls-auth-clients": "no", "tls-protocols": "TLSv1.2"})
    with checked_writes(c.connect):
        c.edit(options={"tls-auth-clients": None, "tls-protocols": "TLSv1.3"}, podTemplate={"labels": {"a": "b"}})
        c.settle()
        expect_option(c, "tls-auth-clients", b"yes")
        c.edit(options={"tls-auth-clients": "no", "peer-auth": "no"})
        c.settle()
        expect_option(c, "tls-auth-clients", b"no")
        expect_option(c, "peer-auth", b"no")
        c.edit(options={"peer-auth": None})
        c.settle()
        expect_option(c, "peer-auth", b"yes")


@kubernetes_test(operator=True)
def an_outdated_record_stops_no_voter(kube):
    c = start(kube)
    old = kube.get("secret", "cache-record")["data"]
    c.edit(voters=5)
    c.settle(voters=5)
    pods, current = c.pod_uids(), kube.get("secret", "cache-record")["data"]
    kube.api.call("PATCH", "/api/v1/namespaces/default/secrets/cache-record", {"data": old})
    c.await_step(".")
    expect_equal(kube.get("statefulset", "cache")["spec"]["replicas"], 5, "replicas")
    c.await_step("refused: the Secret cache-record is outdated")
    kube.api.call("PATCH", "/api/v1/namespaces/default/secrets/cache-record", {"data": current})
    kube.kubectl("scale", "statefulset", "cache", "--replicas=6")
    c.await_step("refused: the StatefulSet cache has 6 replicas")
    kube.kubectl("scale", "statefulset", "cache", "--replicas=5")
    kube.kubectl("delete", "pvc", "data-cache-5")
    c.settle(voters=5)
    expect_equal(c.pod_uids(), pods, "pods")


@kubernetes_test(operator=True)
def a_cluster_without_its_record_can_be_adopted(kube):
    c = start(kube)
    with checked_writes(c.connect):
        kube.kubectl("delete", "secret", "cache-record")
        c.await_step("refused: .*set adopt")
        c.edit(adopt=True)
        c.settle()  # which runs `lockstep` in a pod, as the operator's user

        kube.kubectl("delete", "lockstepcluster", "cache")
        c.wait(lambda: not c.pods(), "the pods to stop")
        kube.kubectl("delete", "secret", "cache-record")
        c.create(password=PASSWORD)
        c.await_step("refused: claims .*set adopt")
        c.edit(adopt=True, voters=5)
        c.await_step("refused: .*data-cache-3")
        c.edit(voters=3)
        c.settle()


@kubernetes_test(operator=True)
def a_new_ca_waits_for_a_late_kubelet_and_reaches_the_backups(kube):
    old, new = Authority(kube, "ca-1"), Authority(kube, "ca-2")
    old.issue("tls", {"cache": 3})
    kube.apply({"apiVersion": "v1", "kind": "PersistentVolumeClaim", "metadata": {"name": "backups"},
                "spec": {"accessModes": ["ReadWriteMany"], "resources": {"requests": {"storage": "1Gi"}}}})
    c = start(kube, old.context(), tls={"secretName": "tls", "overlapSeconds": 0},
              backup={"claimName": "backups", "options": {"upload-every": "1s"}})
    late, certificate = kube.pod("cache-1"), kube.get("secret", "tls")["data"]["tls.crt"]
    late.inputs.files = lambda *_: late.files["tls"]
    new.issue("tls", {"cache": 3})
    c.await_step("not all pods have the files yet: cache-1")
    expect_equal(kube.get("secret", "cache-mounted-tls")["data"]["tls.crt"], certificate, "the certificate")
    del late.inputs.files
    c.context = new.context()
    c.settle()
    for pod in c.pods():  # so that no connection is older than the CA
        pod.kill()
    c.wait(lambda: all(pod.restarts and pod.ready for pod in c.pods()), "the nodes")
    with checked_writes(c.connect):
        await_restore_point(c)
