"""What the chart makes of its values, without a cluster."""

import re
import subprocess
from pathlib import Path

import yaml
from cluster import ROOT, lockstepd_path
from harness import expect, expect_equal, test
from on_kubernetes import CHART, HELM
from rendering import render

ALL_PODS = ("backup.repository=s3://a/b/", "restore.from=s3://a/c/,replicas=0",
            "connectors[0].name=c,connectors[0].config=x",
            "ledgerArchives[0].name=l,ledgerArchives[0].key=k,ledgerArchives[0].place=s3://a/l")


def pods_of(documents):
    return {d["metadata"]["name"]: d["spec"]["template"] for d in documents if "template" in d.get("spec", {})}


@test
def chart_warns_of_unknown_values():
    def unknown(*settings):
        return re.findall(r"WARNING: the value (\S+)", render(HELM, CHART, *settings)[0])

    expect_equal(unknown(*ALL_PODS, "global.a=1", "podLabels.a=b", "nodeSelector.a=b"), [], "warnings")
    names = ["auth.password", "connectors.replica", "replicaCount", "storage.class"]
    expect_equal(unknown(*ALL_PODS, "auth.password=x,connectors[0].replica=2,replicaCount=5,storage.class=a"), names,
                 "the unknown values")


@test
def chart_refuses_values_that_cannot_work():
    for setting, advice in (("replicas=1", "initialNodes"), ("replicas=three", "0 to 15"), ("replicas=16", "0 to 15"),
                            ("initialNodes=0", "1 to 15"), ("storage.size=10GB", "quantity"), ("zoneSpread=yes", "none"),
                            ("options.port=6379", "7379"), ("options.id=4", "each pod"),
                            (r"podLabels.app\.kubernetes\.io/name=x", "selects"), ("restore.claimName=a", "restore.from"),
                            ("restore.from=s3://a/", "replicas=0"), ("restore.from=a,replicas=0", "claimName"),
                            ("serviceAccount.annotations.a=b", "create")):
        done = subprocess.run([HELM, "template", CHART, "--set", setting], capture_output=True, text=True, check=False)
        expect(done.returncode != 0 and advice in done.stderr, "%s: %s", setting, done.stderr)


@test
def chart_refuses_just_the_host_names_that_lockstepd_refuses():
    name = "lockstep-" + "x" * 21
    for settings, pod, region, limit in (("shards=1", name + "-2", "", 119), ("replicas=11", name + "-10", "", 119),
                                         ("shards=2", name + "-shard-1-2", "", 119), ("region=eu", name + "-2", " eu", 110)):
        for length in (limit, limit + 1):
            stem = f"{pod}.{pod.rpartition('-')[0]}-nodes."
            namespace = "n" * (length - len(stem + ".svc"))
            chart, node = (subprocess.run(words, capture_output=True, text=True, check=False) for words in (
                [HELM, "template", name, CHART, "--namespace", namespace, "--set", settings],
                [lockstepd_path(), "--check-config", "--bind", "192.0.2.1", "--id", "1",
                 "--member", f"1 {stem}{namespace}.svc:7379{region}"]))
            expect_equal([node.returncode != 0, chart.returncode != 0, "shorter name" in chart.stderr], [length > limit] * 3,
                         f"refusals of {length} bytes with {settings}: {node.stderr} {chart.stderr}")


@test
def chart_knows_the_options_that_a_cluster_stores():
    rows = re.findall(r"^\| `(\S+)` \| (.*?) \| .*? \| (.*?) \|", Path(ROOT, "docs/reference/options.md").read_text(), re.M)
    stored = {name: default for name, default, scope in rows if scope == "all nodes" or name == "election-timeout-ms"}
    listed = yaml.safe_load(Path(CHART, "files/cluster-options.yaml").read_text())
    expect_equal(listed.items() ^ stored.items(), set(), "differences from the reference")


@test
def chart_labels_all_pods_and_gives_an_account_to_those_that_use_storage():
    documents = render(HELM, CHART, *ALL_PODS, "podLabels.team=7", "serviceAccount.create=true",
                       "serviceAccount.annotations.role=r")[1]
    pods = pods_of(documents)
    expect_equal({pod["metadata"]["labels"].get("team") for pod in pods.values()}, {"7"}, "the label")
    (account,) = [d["metadata"] for d in documents if d["kind"] == "ServiceAccount"]
    expect_equal(account["annotations"], {"role": "r"}, "the annotations")
    expect_equal({name for name, pod in pods.items() if pod["spec"].get("serviceAccountName") == account["name"]},
                 {"lockstep-backup", "lockstep-ledger-archive-l", "lockstep-restore-1"}, "its pods")


@test
def chart_monitors_nodes_and_connectors():
    documents = render(HELM, CHART, *ALL_PODS, "shards=2", "podMonitor.enabled=true")[1]
    (monitor,) = [d["spec"] for d in documents if d["kind"] == "PodMonitor"]
    jobs = {endpoint["port"]: endpoint["relabelings"][0]["replacement"] for endpoint in monitor["podMetricsEndpoints"]}
    (rule,) = monitor["selector"]["matchExpressions"]
    scraped = {name: jobs[port["name"]] for name, pod in pods_of(documents).items()
               if pod["metadata"]["labels"][rule["key"]] in rule["values"]
               for port in pod["spec"]["containers"][0]["ports"] if port["name"] in jobs}
    expect_equal(scraped, {"lockstep": "lockstep", "lockstep-shard-1": "lockstep", "lockstep-sync-c": "lockstep-sync"},
                 "the jobs of the scraped pods")
