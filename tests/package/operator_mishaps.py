"""What the operator does with wrong edits, a deleted resource, and lost pods."""

import json
import os
import re

from harness import expect, expect_equal
from on_kubernetes import CHART, kubernetes_test
from operator_driver import IMAGE, Resource, install, put_secret
from pod_network import IPV6
from writer import checked_writes


def expect_option(c, name, value):
    expect_equal({c.call("CONFIG", "GET", name, pod=pod)[1] for pod in c.pods()}, {value}, name)


@kubernetes_test(operator=True)
def wrong_edits_can_be_taken_back(kube):
    install(kube)
    c = Resource(kube, "cache")
    c.create(image="lockstep:missing", storage={"className": "fixed"})
    c.await_step("ImagePullBackOff")
    c.edit(image=IMAGE)
    c.settle()
    expect_equal(len({kube.get("node", pod.host)["metadata"]["labels"]["topology.kubernetes.io/zone"]
                      for pod in c.pods()}), 3, "zones")
    with checked_writes(c.connect) as writer:
        pods = c.pod_uids()
        c.edit(options={"maxmemroy": "1gb"})
        c.await_step("refused: .*maxmemroy")
        c.edit(options=None, storage={"size": "20Gi"})
        c.await_step("retrying: growing the claim .*resize")
        c.edit(options={"maxmemory-policy": "allkeys-lru", "timeout": "900"}, storage={"size": "10Gi"})
        c.settle()
        expect_option(c, "maxmemory-policy", b"allkeys-lru")
        expect_option(c, "timeout", b"900")
        expect_equal(c.pod_uids(), pods, "pods")

        c.edit(image="lockstep:missing")
        c.await_step("ImagePullBackOff")
        c.edit(image=IMAGE)
        c.settle()
        expect_equal(len(c.pod_uids().items() & pods.items()), 2, "pods that the wrong image has not reached")

        c.edit(voters=7)  # there are six hosts
        c.await_step("cache-6: Unschedulable")
        c.edit(voters=3)
        c.await_step("cache-4 is stopping")
        c.edit(voters=5)
        c.settle(voters=5)
    return str(writer)


@kubernetes_test(operator=True)
def todays_release_is_adopted_and_its_shard_can_leave_and_return(kube):
    install(kube)
    kube.helm("install", "shop", CHART, "--wait", "--wait-for-jobs", "--set", "shards=2")
    c = Resource(kube, "shop-lockstep")
    with checked_writes(c.connect) as writer:
        c.create()
        c.await_step("refused: .*set adopt")
        c.edit(adopt=True)
        c.await_step("refused: the release has 2 shards")
        c.edit(shards=2)
        c.settle(shards=2)
        for number in range(200):
            c.call("SET", number, os.urandom(10000))
        c.call("CONFIG", "SET", "shard-move-rate", "1kb")
        c.edit(shards=1)
        c.await_step("slots are left to move")
        pods = c.pod_uids()
        c.edit(shards=2)
        c.wait(lambda: "cancelling the removal" in c.operator().log(), "the end of the drain")
        c.call("CONFIG", "SET", "shard-move-rate", "0")
        c.settle(shards=2)
        expect_equal(c.pod_uids(), pods, "pods after a cancelled removal")
        kube.kubectl("scale", "lockstepcluster", c.name, "--replicas=1")
        c.settle()
        c.edit(shards=3, together=["bull:"])
        c.settle(shards=3)
        expect_equal(c.call("LOCKSTEP", "SHARD", "STATUS").count(b'"bull:"'), 1, "prefixes that stay together")
    return str(writer)


@kubernetes_test(operator=True)
def volumes_outlive_a_dead_pod_and_the_resource(kube):
    install(kube)
    c, password = Resource(kube, "cache", "first"), {"secretName": "password", "overlapSeconds": 0}
    put_secret(kube, "password", {"password": c.password})
    c.create(password=password)
    c.settle()
    with checked_writes(c.connect):
        c.password = "second"
        put_secret(kube, "password", {"password": c.password})
        c.kill_operator_at("dropping the old password")
        kube.lose_volume("cache-0")  # without TLS, the new password is its only credential
        c.edit(options={"timeout": "900"})
        c.settle()

        pods = c.pod_uids()
        kube.hold("cache-1")
        c.edit(podTemplate={"labels": {"team": "shop"}}, options={"maxclients": "500"})
        c.wait(lambda: c.pod_uids().get("cache-1", pods["cache-1"]) != pods["cache-1"], "a successor of the dead pod")
        c.await_step("waiting: cache-1: ContainerCreating")
        expect(not any(pod.is_deleted() for pod in c.pods()), "a pod was deleted while another one was down")
        kube.resume("cache-1")
        c.settle()
        expect_option(c, "maxclients", b"500")

        kube.kubectl("delete", "lockstepcluster", "cache")
        c.wait(lambda: not c.pods(), "the pods to stop")
        expect_equal([claim["metadata"].get("deletionTimestamp") for claim in c.claims().values()], [None] * 3, "claims")
        c.create()
        c.await_step("refused: password differs")
        kube.kubectl("delete", "lockstepcluster", "cache")
        c.create(password=password, options={"timeout": "900", "maxclients": "500"})
        c.settle()

    kube.kubectl("delete", "lockstepcluster", "cache")
    c.wait(lambda: not c.pods(), "the pods to stop")
    kube.kubectl("delete", "pvc,service,secret", "--selector", "app.kubernetes.io/instance=lockstep_cache")
    c.create(password=password)
    kube.kubectl("wait", "--for=condition=Ready", "lockstepcluster/cache", "--timeout=4m")
    expect_equal(c.call("DBSIZE", pod=c.pods()[0]), 0, "keys of a new cluster with the same name")


def recover_from(kube, name):
    """The rescue pod of the manual, for a pod with the ordinal 2."""
    spec = kube.get("statefulset", "cache")["spec"]["template"]["spec"]
    kube.apply({"apiVersion": "v1", "kind": "Pod", "metadata": {"name": "rescue"}, "spec": {
        "restartPolicy": "Never", "securityContext": spec["securityContext"],
        "volumes": [{"name": "data", "persistentVolumeClaim": {"claimName": "data-" + name}}],
        "containers": [{"name": "rescue", "image": IMAGE, "securityContext": spec["containers"][0]["securityContext"],
                        "volumeMounts": [{"name": "data", "mountPath": "/data"}],
                        "command": ["sh", "-ec", "lockstep recover /data/node --to /data/new --id 3 --accept-data-loss "
                                    f"--nodes 3={name}.cache-nodes.default.svc:7379\n"
                                    "mv /data/node /data/old; mv /data/new /data/node"]}]}})
    kube.kubectl("wait", "pod/rescue", "--for=jsonpath={.status.phase}=Succeeded", "--timeout=120s")
    kube.kubectl("delete", "pod", "rescue")


@kubernetes_test(operator=True)
def a_lost_majority_waits_for_a_person(kube):
    install(kube)
    c = Resource(kube, "cache")
    c.create()
    c.settle()
    c.call("SET", "greeting", "hello", pod=kube.pod("cache-2"))
    expect_equal(c.call("GET", "greeting", pod=kube.pod("cache-2")), b"hello", "the survivor's copy")
    survivor = kube.pod("cache-2")
    kube.hold("cache-1")
    kube.lose_volume("cache-0")
    kube.lose_volume("cache-1")
    c.wait(lambda: sum(pod.running for pod in c.pods()) == 3, "the empty pods")
    c.edit(podTemplate={"labels": {"team": "shop"}})
    c.await_step("waiting: no leader of shard first")
    expect_equal(c.status()["health"], "Unavailable", "health")
    expect(not survivor.is_deleted() and not any(pod.ready for pod in c.pods()[:2]), "the operator has acted")

    c.edit(paused=True)
    c.await_step("paused")
    kube.kubectl("scale", "statefulset", "cache", "--replicas=0")
    c.wait(lambda: not c.pods(), "the pods to stop")
    recover_from(kube, "cache-2")
    kube.kubectl("delete", "pvc", "data-cache-0", "data-cache-1")
    c.edit(paused=False)
    c.await_step("if you have recovered it")
    expect_equal(len(json.loads(c.call("LOCKSTEP", "STATUS", pod=kube.pod("cache-2")))["members"]), 1, "members")
    kube.kubectl("annotate", "lockstepcluster", "cache", re.search(r"lockstep/\S+", c.status()["step"])[0])
    c.settle()
    expect_equal(c.call("GET", "greeting"), b"hello", "the recovered key")


@kubernetes_test(operator=True, family=IPV6)
def a_dead_host_is_replaced_in_an_ipv6_cluster(kube):
    install(kube)
    c = Resource(kube, "cache")
    c.create()
    c.settle()
    dead = next(pod for pod in c.pods() if pod.host != c.operator().host)
    with checked_writes(c.connect):
        kube.kubelet.lose_host(dead.host)
        kube.kubectl("delete", "pod", dead.name, "--wait=false", "--grace-period=1")  # as Kubernetes does, but sooner
        c.await_step("stuck terminating")
        host, taint = re.search(r"the host (\S+) is off, taint it with (\S+)", c.status()["step"]).groups()
        kube.kubectl("taint", "node", host, taint)
        c.settle()
        c.replace_volume(dead.name)
        c.settle()
    expect(kube.pod(dead.name).host != dead.host, "the pod is on the dead host")
