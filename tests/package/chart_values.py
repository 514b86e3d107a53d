"""What the chart makes of its values, without a cluster."""

import os
import re
import subprocess
import tempfile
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
                            ("serviceAccount.annotations.a=b", "create"), ("options.tier_dir=/data/t", "tiering.size"),
                            ("options.tier-size=1gb", "tiering.size"), ("tiering.size=100GB", "such as 100Gi"),
                            ("tiering.size=100", "such as 100Gi"),
                            ("options.memcached_port=11211", "set memcached.port"), ("memcached.port=yes", "such as 11211"),
                            ("memcached.port=65536", "such as 11211"), ("memcached.port=26379", "another memcached.port"),
                            ("memcached.port=9379,shards=2", "another memcached.port"),
                            ("tiering.size=2Gi,resources.limits.ephemeral-storage=1Gi", "raise that limit")):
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
    rows = re.findall(r"^\| `(\S+)` \| (.*?) \| .*? \| \w+ \| (.*?) \|",
                      Path(ROOT, "docs/reference/options.md").read_text(), re.M)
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


def variables_of(pod):
    return {variable["name"]: variable.get("value") for variable in pod["spec"]["containers"][0]["env"]}


@test
def chart_gives_each_node_a_scratch_volume():
    claim = {"accessModes": ["ReadWriteOnce"], "storageClassName": "ssd", "resources": {"requests": {"storage": "10G"}}}
    empty_dir, ephemeral = {"emptyDir": {"sizeLimit": "10G"}}, {"ephemeral": {"volumeClaimTemplate": {"spec": claim}}}
    for setting, volume, request in (("shards=2", empty_dir, "10G"), ("resources=null", empty_dir, "10G"),
                                     ("resources.requests.ephemeral-storage=12G", empty_dir, "12G"),
                                     ("tiering.className=ssd", ephemeral, None)):
        pods = pods_of(render(HELM, CHART, "tiering.size=10G", "shards=2", setting)[1])
        for name in "lockstep", "lockstep-shard-1", "lockstep-guard":
            expect_equal(variables_of(pods[name])["LOCKSTEPD_TIER_SIZE"], "9000000000", f"tier-size in {name}")
        pod = pods["lockstep-shard-1"]
        (node,) = pod["spec"]["containers"]
        directory = variables_of(pod)["LOCKSTEPD_TIER_DIR"]
        (mount,) = [each for each in node["volumeMounts"] if directory.startswith(each["mountPath"])]
        expect(volume | {"name": mount["name"]} in pod["spec"]["volumes"], "%s: %s", setting, pod["spec"]["volumes"])
        expect_equal(node["resources"]["requests"].get("ephemeral-storage"), request, f"the request with {setting}")


@test
def chart_gives_backups_and_restores_twice_the_scratch_volume():
    pods = pods_of(render(HELM, CHART, *ALL_PODS, "tiering.size=10G,tiering.className=ssd")[1])
    sizes = {}
    for name, pod in pods.items():
        paths = {mount["name"]: mount["mountPath"] for mount in pod["spec"]["containers"][0].get("volumeMounts") or []}
        for volume in pod["spec"].get("volumes") or []:
            if "ephemeral" in volume and paths[volume["name"]] == variables_of(pod).get("TMPDIR"):
                sizes[name] = volume["ephemeral"]["volumeClaimTemplate"]["spec"]["resources"]["requests"]["storage"]
    expect_equal(sizes, {"lockstep-backup": "20000000000", "lockstep-restore-1": "20000000000"}, "the volumes for $TMPDIR")


@test
def chart_renders_nothing_of_tiering_unless_it_has_a_size():
    without = render(HELM, CHART, *ALL_PODS, "tiering=null")[1]  # as with --reuse-values from an older chart
    text, with_class = render(HELM, CHART, *ALL_PODS, "tiering.className=ssd")
    expect_equal(with_class, without, "the objects")
    expect("tier" not in str(without).lower(), "the objects mention tiering")
    expect("no tiering without tiering.size" in text, "there is no warning")


@test
def chart_starts_no_node_whose_image_lacks_tiering():
    command = pods_of(render(HELM, CHART, "tiering.size=10Gi")[1])["lockstep"]["spec"]["containers"][0]["command"]
    check = command[-1].partition("# The id with which")[0]  # the rest writes to /data
    with tempfile.TemporaryDirectory() as directory:
        for flags, status in ("--dir", 78), ("--dir --tier-dir", 0):
            Path(directory, "lockstepd").write_text(f"#!/bin/sh\necho {flags}\n")
            Path(directory, "lockstepd").chmod(0o755)
            done = subprocess.run([*command[:-1], check], env={"PATH": directory + os.pathsep + os.defpath},
                                  capture_output=True, text=True, check=False)
            expect_equal((done.returncode, "0.6.0" in done.stderr), (status, status != 0), f"the start with {flags}")


@test
def chart_opens_the_memcached_port_in_all_shards():
    documents = render(HELM, CHART, "shards=2",
                       values=['memcached={"port": 11211, "database": 2, "user": "web", "maxItemSize": 2000000}'])[1]
    options = {"PORT": "11211", "DATABASE": "2", "USER": "web", "MAX_ITEM_SIZE": "2000000"}
    pods = pods_of(documents)
    for name in "lockstep", "lockstep-shard-1", "lockstep-guard":
        expect_equal({key: variables_of(pods[name]).get("LOCKSTEPD_MEMCACHED_" + key) for key in options}, options, name)
    for name in "lockstep", "lockstep-shard-1":
        ports = pods[name]["spec"]["containers"][0]["ports"]
        expect({"name": "memcached", "containerPort": 11211} in ports, "%s: %s", name, ports)
    port = {"name": "memcached", "port": 11211, "targetPort": "memcached"}
    expect_equal({d["metadata"]["name"] for d in documents if d["kind"] == "Service" and port in d["spec"]["ports"]},
                 {"lockstep", "lockstep-nodes", "lockstep-shard-1", "lockstep-shard-1-nodes", "lockstep-shards"}, "services")
    ((clients, _),) = [d["spec"]["ingress"] for d in documents if d["kind"] == "NetworkPolicy"]
    expect({"port": "memcached"} in clients["ports"] and "from" not in clients, "the policy: %s", clients)


@test
def chart_renders_nothing_of_memcached_unless_it_has_a_port():
    without = render(HELM, CHART, *ALL_PODS, "shards=2", "memcached=null")[1]  # as with --reuse-values from an older chart
    text, with_user = render(HELM, CHART, *ALL_PODS, "shards=2", "memcached.user=web")
    expect_equal(with_user, without, "the objects")
    expect("memcached" not in str(without).lower(), "the objects mention Memcached")
    expect("no Memcached port without memcached.port" in text, "there is no warning")
