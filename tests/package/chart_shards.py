"""The Helm chart with several shards. The scripts of its Jobs run against real nodes, but not in pods."""

import http.server
import json
import os
import re
import subprocess
import tempfile
import threading

import yaml
from cluster import HOST, PATIENCE, ROOT, lockstep_path, wait_for
from harness import expect, expect_equal, test
from shards import ShardedCluster

HELM = os.environ.get("HELM", "helm")
CHART = os.path.join(ROOT, "deploy", "helm", "lockstep")
KINDS = {"v1": ["ConfigMap", "Service"], "apps/v1": ["StatefulSet"], "batch/v1": ["Job"],
         "policy/v1": ["PodDisruptionBudget"], "networking.k8s.io/v1": ["NetworkPolicy"]}


def api_server(stateful_sets, jobs):
    """As much of Kubernetes as a dry run and its lookups need."""
    pages = {"/version": {"major": "1", "minor": "30", "gitVersion": "v1.30.0"}, "/api": {"versions": ["v1"]},
             "/apis": {"groups": [{"name": version[:-3], "versions": [{"groupVersion": version, "version": "v1"}]}
                                  for version in KINDS if version != "v1"]}}
    for version, kinds in KINDS.items():
        pages["/api/v1" if version == "v1" else "/apis/" + version] = {"groupVersion": version, "resources": [
            {"name": kind.lower() + "s", "kind": kind, "namespaced": True, "verbs": ["get"]} for kind in kinds]}
    pages["/apis/batch/v1/namespaces/default/jobs"] = {"apiVersion": "batch/v1", "kind": "JobList", "items": list(jobs)}
    for name in stateful_sets:
        pages["/apis/apps/v1/namespaces/default/statefulsets/" + name] = {
            "apiVersion": "apps/v1", "kind": "StatefulSet", "metadata": {"name": name}}

    class Handler(http.server.BaseHTTPRequestHandler):
        def do_GET(self):
            found = pages.get(self.path.partition("?")[0])
            self.send_response(200 if found else 404)
            self.send_header("Content-Type", "application/json")
            self.end_headers()
            self.wfile.write(json.dumps(found or {"kind": "Status", "apiVersion": "v1", "status": "Failure",
                                                  "reason": "NotFound", "code": 404}).encode())

        def log_message(self, *unused):
            pass

    return http.server.HTTPServer((HOST, 0), Handler)


def upgrade(before, after, jobs=()):
    """{(kind, name): object} of an upgrade from one number of shards to another."""
    names = ["lockstep"] + ["lockstep-shard-%d" % i for i in range(1, before)]
    with api_server(names, jobs) as server, tempfile.NamedTemporaryFile("w") as config:
        threading.Thread(target=server.serve_forever, daemon=True).start()
        json.dump({"clusters": [{"name": "c", "cluster": {"server": "http://%s:%d" % server.server_address}}],
                   "contexts": [{"name": "c", "context": {"cluster": "c"}}], "current-context": "c"}, config)
        config.flush()
        text = subprocess.run([HELM, "template", "lockstep", CHART, "--kubeconfig", config.name, "--dry-run=server",
                               "--disable-openapi-validation", "--is-upgrade", "--set", "shards=%d" % after],
                              stdout=subprocess.PIPE, check=True).stdout
        server.shutdown()
    return {(d["kind"], d["metadata"]["name"]): d for d in yaml.safe_load_all(text) if d}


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
    text = subprocess.run([HELM, "template", "lockstep", CHART, "--namespace", "america", "--set", values],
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


def run_job(job, cluster, hosts=()):
    """`hosts` stand for the pods of shard-1, shard-2, ..."""
    script = job["spec"]["template"]["spec"]["containers"][0]["command"]
    script[-1] = re.sub(r"lockstep-shard-(\d+)-0\.\S+", lambda m: "%s:%d" % (HOST, hosts[int(m[1]) - 1].port), script[-1])
    env = {"PATH": os.path.dirname(lockstep_path()) + ":" + os.environ["PATH"],
           "LOCKSTEP_ADDR": "%s:%d" % (HOST, cluster.first.nodes[0].port)}
    return subprocess.run(script, env=env, capture_output=True, text=True, timeout=PATIENCE, check=False)


@test
def chart_keeps_shards_apart():
    """Each StatefulSet, budget and Service of a shard selects only its own pods. The nodes of all reach each other."""
    objects = upgrade(3, 3)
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
    expect(("Job", "lockstep-guard") not in objects, "a hook although no shard is deleted")
    expect("shard" not in json.dumps(list(upgrade(1, 1).values())), "one shard shows in the objects")


@test
def an_upgrade_founds_only_what_the_installation_has_not():
    def founds(name, status):
        return ("Job", "lockstep-init-1") in upgrade(1, 1, [{"metadata": {"name": name}, "status": status}])

    expect(not founds("lockstep-init-1", {"succeeded": 1}), "an upgrade would found a cluster")
    expect(not founds("other-init-1", {"active": 1}), "the Job of another release counts")
    expect(founds("lockstep-init-1", {"active": 1}), "an installation that has failed can't be mended")


@test
def chart_starts_no_node_with_an_empty_password():
    text = subprocess.check_output([HELM, "template", "lockstep", CHART, "--set", "password.secretName=s"])
    pod = next(d for d in yaml.safe_load_all(text) if d and d["kind"] == "StatefulSet")["spec"]["template"]["spec"]
    for password in ("", "\n", " \r\n"):
        ended = subprocess.run(pod["containers"][0]["command"], env={"LOCKSTEPD_REQUIREPASS": password}, text=True,
                               capture_output=True, check=False)
        expect(ended.returncode == 78 and "of the secret s is empty" in ended.stderr, "%r", ended)


@test
def chart_admits_shards_and_deletes_only_retired_ones():
    with ShardedCluster([1]) as cluster:
        hosts = [cluster.new_shard("shard-1").nodes[0],
                 cluster.empty_shard("shard-2").nodes[0].start(["--wait-for-init", "yes"])]
        expect_equal(run_job(upgrade(1, 3)["Job", "lockstep-admit-1"], cluster, hosts).returncode, 0, "the admission")
        expect(all(row["slots"] > 5400 for row in cluster.wait_idle()["shards"]), "the slots are not divided")
        cluster.move("0-16383", cluster.shard("shard-2"))
        expect_equal(run_job(upgrade(3, 3)["Job", "lockstep-admit-1"], cluster, hosts).returncode, 0, "another upgrade")
        expect_equal([row["slots"] for row in cluster.wait_idle()["shards"]], [0, 0, 16384], "the slots after it")

        refused = run_job(upgrade(3, 1)["Job", "lockstep-guard"], cluster)
        expect(refused.returncode == 1 and "lockstep shard remove shard-1 shard-2" in refused.stderr, "%r", refused)
        cluster.admin("REMOVE", "shard-2")
        cluster.wait_idle()
        expect_equal(run_job(upgrade(3, 2)["Job", "lockstep-guard"], cluster).returncode, 0, "the hook after the removal")
        expect_equal(run_job(upgrade(3, 1)["Job", "lockstep-guard"], cluster).returncode, 1, "the hook with shard-1 left")


@test
def chart_rebalances_after_an_interrupted_admission():
    with ShardedCluster([1]) as cluster:
        hosts = [cluster.add_shard("shard-1").nodes[0]]
        expect_equal(run_job(upgrade(1, 2)["Job", "lockstep-admit-1"], cluster, hosts).returncode, 0, "the second pod")
        expect_equal([row["slots"] for row in cluster.wait_idle()["shards"]], [8192, 8192], "the slots")


@test
def chart_deletes_no_shard_by_an_unconfirmed_status():
    with ShardedCluster([2]) as cluster:
        cluster.add_shard("shard-1")
        cluster.first.nodes[1].kill()
        wait_for(lambda: cluster.first.nodes[0].shard_status()["state"] == "unknown", what="the quorum to be lost")
        refused = run_job(upgrade(3, 2)["Job", "lockstep-guard"], cluster)
        expect(refused.returncode == 1 and "no leader" in refused.stderr, "%r", refused)
