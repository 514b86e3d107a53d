"""What deploy/ has for lockstep-sync. The command of the chart's pod runs against real servers, but not in the image."""

import contextlib
import json
import os
import shlex
import subprocess
import tempfile

import yaml
from cluster import ROOT, wait_for
from harness import expect, expect_equal, test
from machines import Machines
from rendering import render

HELM = os.environ.get("HELM", "helm")
CHART = os.path.join(ROOT, "deploy", "helm", "lockstep")
CONFIG = "direction to-postgres\ntable carts\nprefix cart:\n"
CONNECTORS = "connectors=" + json.dumps([
    {"name": "my-carts", "replicas": 2, "config": CONFIG, "secretName": "carts",
     "env": [{"name": "PGPASSWORD", "valueFrom": {"secretKeyRef": {"name": "shop", "key": "password"}}}]},
    {"name": "plain", "config": CONFIG, "replicas": 0, "podAnnotations": {"a": "b"}}])
SECRETS = {"password": "of-lockstep", "shop": "of-postgres"}
SERVERS = """
cd; PATH=%s/build/pgo:$PATH; mkdir config secret
echo 127.0.0.1 lockstep.default.svc >>/etc/hosts
lockstep cert init tls; lockstep cert add tls 1 lockstep.default.svc
cp tls/node-1.crt tls/tls.crt; cp tls/node-1.key tls/tls.key
lockstepd --dir data --tls-port 7379 --tls-cert-file tls/tls.crt --tls-key-file tls/tls.key --tls-ca-cert-file tls/ca.crt \\
    --requirepass of-lockstep --feed yes --id 1 --member '1 lockstep.default.svc:7379' >node.log 2>&1 &
mount -t tmpfs none /run
pg_createcluster $(ls /usr/lib/postgresql | tail -n 1) chart --port 6432 --start -- --no-sync
sql() { su postgres -c 'cd; psql -XqAt -p 6432' <<<"$1"; }
sql "CREATE USER sync PASSWORD 'of-postgres'; CREATE DATABASE sync OWNER sync;"
echo postgres host=127.0.0.1 port=6432 user=sync >secret/sync.conf
"""


def of_kind(documents, kind):
    return [document for document in documents if document["kind"] == kind]


def with_connectors(*settings):
    return render(HELM, CHART, *settings, values=[CONNECTORS])[1]


@test
def connectors_are_no_nodes():
    """They change no other object, nothing takes their pods for nodes, and the network policy lets them in."""
    for settings in ([], ["shards=2"]):
        documents, without = with_connectors(*settings), render(HELM, CHART, *settings)[1]
        expect_equal([d for d in documents if "-sync-" not in d["metadata"]["name"]], without, "the other objects")
        deployments = of_kind(documents, "Deployment")
        expect_equal([d["spec"]["replicas"] for d in deployments], [2, 0], "the replicas")
        labels = deployments[0]["spec"]["template"]["metadata"]["labels"]
        selectors = [d["spec"]["selector"] for d in of_kind(documents, "Service")]
        selectors += [d["spec"]["selector"]["matchLabels"]
                      for d in of_kind(documents, "PodDisruptionBudget") + deployments[1:]]
        expect(not any(selector.items() <= labels.items() for selector in selectors), "%s are selected", labels)
        rule = of_kind(documents, "NetworkPolicy")[0]["spec"]["ingress"][0]
        expect("from" not in rule and {"port": "redis"} in rule["ports"], "the policy's first rule: %s", rule)
    for wrong, advice in (("name=My_Carts", "needs a name"), ("config=x", "needs a name"), ("name=a", "needs a config")):
        run = subprocess.run([HELM, "template", CHART, "--set", "connectors[0]." + wrong], capture_output=True, text=True)
        expect(run.returncode != 0 and advice in run.stderr, "%s: %s", wrong, run.stderr)


@test
def connector_pod_runs():
    """With the cluster's certificate and password, and options from both kinds of secret. Its probes succeed."""
    documents = with_connectors("tls.enabled=true", "password.secretName=password")
    container = of_kind(documents, "Deployment")[0]["spec"]["template"]["spec"]["containers"][0]
    config = next(d for d in of_kind(documents, "ConfigMap") if d["metadata"]["name"] == "lockstep-sync-my-carts")
    variables = ["%s=%s" % (entry["name"], entry.get("value") or SECRETS[entry["valueFrom"]["secretKeyRef"]["name"]])
                 for entry in container["env"] if entry["name"] != "POD_IP"] + ["POD_IP=10.0.0.1"]
    with Machines(1) as (machine,), contextlib.ExitStack() as end:
        end.callback(machine.run, "systemctl stop postgresql\n")  # killed, it would leave its shared memory

        def in_pod(*words):
            line = shlex.join(["env", *variables, *words])
            for mount in container["volumeMounts"]:
                line = line.replace(mount["mountPath"] + "/", machine.home + mount["mountPath"] + "/")
            return line

        file = shlex.quote(config["data"]["sync.conf"])
        printed, status = machine.run(SERVERS % ROOT + "echo %s >config/sync.conf\n" % file)
        expect(status == 0, "the servers: %s", printed)
        machine.run(in_pod(*container["command"]) + " >pod.log 2>&1 &\n")
        ports = {port["name"]: port["containerPort"] for port in container["ports"]}
        probes = "".join("curl -sf http://10.0.0.1:%d%s\n" % (ports[probe["port"]], probe["path"])
                         for probe in (container[name]["httpGet"] for name in ("livenessProbe", "readinessProbe")))
        try:
            wait_for(lambda: machine.run(probes)[1] == 0, what="the probes to succeed")
            expect('name="my_carts"' in machine.run(probes)[0], "the connector has another name")
            expect_equal(machine.run(in_pod("lockstep", "cli", "SET", "cart:1", "tea") + "\n"), ("OK\n", 0), "a write")
            wait_for(lambda: machine.run("sql '\\c sync \\\\ SELECT value FROM carts'\n")[0] == "tea\n", what="the row")
        except AssertionError as error:
            raise AssertionError("%s\n%s" % (error, machine.run("tail pod.log node.log\n")[0])) from error


@test
def collector_is_configured():
    """Prometheus accepts what its receiver is given, the jobs are those of the alerts, and the pipeline has all parts."""
    with open(os.path.join(ROOT, "deploy/otel/collector.yaml"), encoding="utf-8") as file:
        collector = yaml.safe_load(file)
    scrapes = collector["receivers"]["prometheus"]["config"]
    with tempfile.NamedTemporaryFile("w") as file:
        yaml.safe_dump(scrapes, file)
        file.flush()
        subprocess.run(["promtool", "check", "config", file.name], check=True, stdout=subprocess.DEVNULL)
    expect_equal([job["job_name"] for job in scrapes["scrape_configs"]], ["lockstep", "lockstep-sync"], "the jobs")
    pipeline = collector["service"]["pipelines"]["metrics"]
    expect_equal(pipeline, {kind: list(collector[kind]) for kind in ("receivers", "processors", "exporters")}, "the parts")
