"""The operator recovers a shard that has lost its majority, when a person asks for it."""

import re
from pathlib import Path

from cluster import ROOT
from harness import expect, expect_equal
from on_kubernetes import kubernetes_test
from operator_driver import Authority, Resource, install, put_secret
from writer import checked_writes

KEYS = [f"key:{number}" for number in range(40)]


def fill(c, shards):
    for key in KEYS:
        c.call("SET", key, key)
    c.settle(shards)  # so that every pod has them


def annotate(c, change):
    c.kube.kubectl("annotate", "lockstepcluster", c.name, "--overwrite", "lockstep/recover-from" + change)


def request_recovery(c, pod, offered):
    """Follows the step until the recovery begins, since its token changes while pods start."""
    def has_begun():
        if f"from {pod}" in c.operator().log()[c.log_start:]:
            return True
        if offer := re.search(f"recover-from={offered}(@\\w+)$", c.status().get("step", "")):
            annotate(c, f"={pod}{offer[1]}")
        return False

    c.mark_log()
    c.wait(has_begun, "the recovery from " + pod)


def expect_recovered(c, shards):
    c.await_step("note: .*remove the annotation")
    annotate(c, "-")
    c.wait(lambda: "step" not in c.status(), "the note to go")
    with checked_writes(c.connect):
        c.settle(shards)
    expect_equal([c.call("GET", key) for key in KEYS], [key.encode() for key in KEYS], "values")


@kubernetes_test(operator=True)
def the_only_shard_is_recovered_after_a_wrong_choice(kube):
    install(kube)
    c = Resource(kube, "cache")
    c.create()
    c.settle()
    fill(c, 1)
    kube.hold("cache-1")  # it keeps its old data, and comes back after the recovery
    kube.lose_volume("cache-0")
    c.await_step("waiting: no leader of shard first")
    c.wait(lambda: not any(pod.ready for pod in c.pods()), "the outage")

    request_recovery(c, "cache-0", offered="cache-2")
    c.await_step("the recovery of shard first: cache-0: Error")
    request_recovery(c, "cache-2", offered="POD")
    c.kill_operator_at("giving up the old data")
    c.wait(lambda: c.status().get("voters") == "2/3", "two voters")
    kube.resume("cache-1")
    expect_recovered(c, 1)
    expect(list(kube.volume("data-cache-1").glob("old-*/group-1")), "the old data of cache-1 is gone")

    c.replace_volume("cache-2")  # this time it is an ordinary pod
    c.settle()


@kubernetes_test(operator=True)
def old_members_that_return_during_a_recovery_split_nothing(kube):
    install(kube)
    c = Resource(kube, "cache")
    c.create()
    c.settle()
    fill(c, 1)
    kube.hold("cache-0")
    kube.hold("cache-1")
    c.await_step("recover-from=cache-2@")
    verify = re.search("sh -c '(.*verify.*)'`", Path(ROOT, "docs/guides/operator.md").read_text())[1]
    printed, _ = kube.pod("cache-2").run("sh", "-c", verify)
    expect("term" in printed, "the guide's command prints no term: %s", printed)

    old, operator = c.pods(), c.operator().name
    request_recovery(c, "cache-2", offered="cache-2")
    c.wait(old[0].is_deleted, "cache-0 to be stopped")
    kube.hold(operator)
    kube.resume("cache-0")
    kube.resume("cache-1")
    c.wait(lambda: old[1].is_deleted() or old[1].ready and old[2].ready, "the old majority, unless it is stopped")
    kube.resume(operator)
    expect_recovered(c, 1)  # or cancelled: either way all pods must have one uuid
    return "cancelled" if old[2].exists else "recovered"


@kubernetes_test(operator=True)
def each_of_two_shards_is_recovered(kube):
    install(kube)
    name = "a" * 41  # the hosts of the second shard have the greatest length
    authority = Authority(kube, "ca")
    authority.issue("tls", {name: 3, name + "-shard-1": 3})
    c = Resource(kube, name, "secret", authority.context())
    put_secret(kube, "password", {"password": c.password})
    c.create(shards=11, password={"secretName": "password"})
    c.await_step("refused: the host name .* has 121 characters")
    kube.kubectl("delete", "lockstepcluster", name)
    c.create(shards=2, password={"secretName": "password"}, tls={"secretName": "tls"})
    c.settle(2)
    fill(c, 2)
    for shard in name + "-shard-1", name:
        others = {pod: uid for pod, uid in c.pod_uids().items() if pod[:-2] != shard}
        kube.hold(shard + "-2")
        kube.lose_volume(shard + "-0")
        kube.lose_volume(shard + "-2")
        c.await_step("waiting: no leader of shard")
        c.wait(lambda shard=shard: not kube.pod(shard + "-1").ready, "the outage")
        request_recovery(c, shard + "-1", offered=shard + "-1")
        expect_recovered(c, 2)
        expect(others.items() <= c.pod_uids().items(), "a pod of the other shard was restarted")
