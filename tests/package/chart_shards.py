"""The Helm chart with several shards."""

import json
import re
import subprocess

import yaml
from harness import expect, expect_equal, test
from helm_release import SINGLE, Release
from on_kubernetes import CHART, HELM, kubernetes_test
from rendering import render


def objects_with(shards):
    return {(d["kind"], d["metadata"]["name"]): d for d in render(HELM, CHART, "shards=%d" % shards)[1]}


def selects(selector, labels):
    return (selector["matchLabels"].items() <= labels.items()
            and all(labels.get(rule["key"]) in rule["values"] for rule in selector.get("matchExpressions", [])))


@test
def a_later_shard_begins_in_all_regions():
    regions = [{"region": "eu", "namespace": "europe"}, {"region": "us", "namespace": "america"}]
    claimed, listed = [], []
    for own, join in zip(regions, ("", "europe")):
        values = {"shards": 2, "region": own["region"], "joinNamespace": join, "shardRegions": {"shard-1": regions}}
        text = subprocess.run([HELM, "template", "lockstep", CHART, "--namespace", own["namespace"], "--values", "-"],
                              input=json.dumps(values).encode(), stdout=subprocess.PIPE, check=True).stdout
        objects = {(d["kind"], d["metadata"]["name"]): d for d in yaml.safe_load_all(text) if d}
        container = objects["StatefulSet", "lockstep-shard-1"]["spec"]["template"]["spec"]["containers"][0]
        env = {each["name"]: each.get("value") for each in container["env"]}
        expect_equal(env["INITIAL_NODES"], "6", "the last id of a member line")
        listed.append(env["MEMBERS"].splitlines())
        for pod in ("lockstep-shard-1-%d" % i for i in range(3)):
            formula = re.search(r"echo \S+IDS_ABOVE[^>]*", container["command"][-1])[0]
            number = subprocess.check_output(["sh", "-c", formula], env={"IDS_ABOVE": "0", "POD_NAME": pod})
            claimed.append("%d %s" % (int(number), env["SPARE"].replace("$(POD_NAME)", pod)))
    expect_equal(listed, [sorted(claimed)] * 2, "the member lines of both regions")


@test
def a_further_region_joins_each_shard_as_spares():
    values = "shards=2,region=us,joinNamespace=europe,otherRegions={europe}"
    text = subprocess.run([HELM, "template", "lockstep", CHART, "--no-hooks", "--namespace", "america", "--set", values],
                          stdout=subprocess.PIPE, check=True).stdout
    objects = {(d["kind"], d["metadata"]["name"]): d for d in yaml.safe_load_all(text) if d}
    expect(all(kind != "Job" for kind, _ in objects), "only the first region admits shards")
    others = objects["NetworkPolicy", "lockstep"]["spec"]["ingress"][1]["from"][1]
    expect(selects(others["namespaceSelector"], {"kubernetes.io/metadata.name": "europe"}), "europe is shut out")
    for name in ("lockstep", "lockstep-shard-1"):
        pod = objects["StatefulSet", name]["spec"]["template"]
        env = {each["name"]: each.get("value") for each in pod["spec"]["containers"][0]["env"]}
        expect_equal((env["INITIAL_NODES"], env["JOIN"], env["SPARE"]),
                     ("0", f"{name}-nodes.europe.svc:7379", f"$(POD_NAME).{name}-nodes.america.svc:7379 us"), name)
        expect(selects(others["podSelector"], pod["metadata"]["labels"]), "%s is shut out", name)


@test
def chart_keeps_shards_apart():
    """Each StatefulSet, budget and Service of a shard selects only its own pods. The nodes of all reach each other."""
    objects = objects_with(3)
    pods = {name: d["spec"]["template"] for (kind, name), d in objects.items() if kind in ("StatefulSet", "Job")}
    shards = ["lockstep", "lockstep-shard-1", "lockstep-shard-2"]

    def selected(selector):
        return sorted(name for name, pod in pods.items() if selects(selector, pod["metadata"]["labels"]))

    for name in shards:
        for selector in (objects["StatefulSet", name]["spec"]["selector"],
                         objects["PodDisruptionBudget", name]["spec"]["selector"],
                         {"matchLabels": objects["Service", name]["spec"]["selector"]},
                         {"matchLabels": objects["Service", name + "-nodes"]["spec"]["selector"]}):
            expect_equal(selected(selector), [name], "the pods of %r" % selector)
        script = pods[name]["spec"]["containers"][0]["command"][-1]
        expect_equal("LOCKSTEPD_SHARD_OF" in script, name != "lockstep", "--shard-of")
    policy = objects["NetworkPolicy", "lockstep"]["spec"]
    for selector in (policy["podSelector"], policy["ingress"][1]["from"][0]["podSelector"],
                     {"matchLabels": objects["Service", "lockstep-shards"]["spec"]["selector"]}):
        expect_equal(selected(selector), shards, "the pods of %r" % selector)
    expect(not any("shard" in name for _, name in objects_with(1)), "one shard shows in the objects' names")


@kubernetes_test()
def an_upgrade_founds_only_what_the_installation_has_not(kube):
    Release(kube, *SINGLE, "image.tag=missing", name="lockstep-other", wait=False)
    release = Release(kube, *SINGLE, "image.tag=missing", wait=False)
    release.upgrade("image.tag=new")
    expect(kube.get("job", "lockstep-init-2"), "an installation that has failed can't be mended")
    release.settle()
    release.upgrade()
    expect(not kube.get("job", "lockstep-init-3"), "an upgrade would found a cluster")


@test
def chart_starts_no_node_with_an_empty_password():
    text = subprocess.check_output([HELM, "template", "lockstep", CHART, "--set", "password.secretName=s"])
    pod = next(d for d in yaml.safe_load_all(text) if d and d["kind"] == "StatefulSet")["spec"]["template"]["spec"]
    for password in ("", "\n", " \r\n"):
        ended = subprocess.run(pod["containers"][0]["command"], env={"LOCKSTEPD_REQUIREPASS": password}, text=True,
                               capture_output=True, check=False)
        expect(ended.returncode == 78 and "of the secret s is empty" in ended.stderr, "%r", ended)


def slots(release):
    """Of each shard, once none is moving."""

    def idle():
        status = json.loads(release.lockstep("cli", "--raw", "LOCKSTEP", "SHARD", "STATUS"))
        return status["state"] == "idle" and [shard["slots"] for shard in status["shards"]]

    return release.kube.wait(idle, "the slots to rest")


@kubernetes_test()
def chart_admits_shards_and_deletes_only_retired_ones(kube):
    release = Release(kube, *SINGLE)
    with release.writes() as writer:
        release.change("shards=3", "together={it's$$:}")
        expect(min(slots(release)) > 5400, "the slots are not divided")
        expect("it's$$:" in release.lockstep("shard", "status", "--json"), "the prefix has changed")
        release.lockstep("cli", "LOCKSTEP", "SHARD", "MOVE", "0-16383", "shard-2")
        expect_equal(slots(release), [0, 0, 16384], "the slots after a move")
        release.change()
        expect_equal(slots(release), [0, 0, 16384], "the slots after another upgrade")

        release.expect_refused("lockstep shard remove shard-1 shard-2", "shards=1")
        release.follow(release.expect_refused("lockstep shard remove shard-1 shard-2", rollback=1))
        release.lockstep("shard", "remove", "shard-2")
        release.expect_refused("lockstep shard remove shard-1\n", "shards=1")
        release.change("shards=2")
        release.expect_refused("data-lockstep-shard-2-0", "shards=3")
        release.lockstep("shard", "remove", "shard-1")
        kube.helm("rollback", "lockstep", 1)
        release.settle()
    return str(writer)


@kubernetes_test()
def chart_rebalances_after_an_interrupted_admission(kube):
    """That leaves the last shard without slots."""
    release = Release(kube, *SINGLE, "shards=2")
    slots(release)
    release.lockstep("cli", "LOCKSTEP", "SHARD", "MOVE", "0-16383", "first")
    expect_equal(slots(release), [16384, 0], "the slots after a move")
    release.change()
    expect_equal(slots(release), [8192, 8192], "the slots")


@kubernetes_test()
def chart_deletes_nothing_by_an_unconfirmed_status(kube):
    """But an upgrade that deletes nothing passes without a quorum."""
    release = Release(kube, "replicas=2", "initialNodes=2", "shards=2")
    kube.hold("lockstep-1")
    kube.wait(lambda: not release.pod(0).ready, "the quorum to be lost")
    # The node is to answer the guard, as it does until its readiness probe has failed.
    kube.api.call("PATCH", "/api/v1/namespaces/default/services/lockstep", {"spec": {"publishNotReadyAddresses": True}})
    release.expect_refused("no leader", "shards=1")
    release.expect_refused("does not confirm", "replicas=1")
    release.upgrade("resources.limits.memory=4Gi")
