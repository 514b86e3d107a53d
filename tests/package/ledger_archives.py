"""The chart's Deployments and the unit of `lockstep ledger archive`. Their commands run against a real node, but neither in
the image nor under systemd."""

import json
import os
import re
import subprocess
from pathlib import Path

from cluster import HOST, ROOT, Cluster, Process, lockstep_path, wait_for
from connectors import CHART, HELM, of_kind
from harness import expect, expect_equal, test
from rendering import render

KEY = "-my books:{eu} $$ $(TMPDIR)"
ON_VOLUME = {"name": "books", "key": KEY, "db": 2, "claimName": "nfs",
             "options": {"interval": 1, "timeout-ms": 1000000, "quiet": True}}
IN_BUCKET = {"name": "wallet", "key": "7", "place": "s3://ledgers/a b", "user": "archiver", "secretName": "aws",
             "encryptionSecretName": "keys", "resources": {"limits": {"memory": "1Gi"}}}
ARCHIVES = "ledgerArchives=" + json.dumps([IN_BUCKET, ON_VOLUME])


def archiver_pods(*settings):
    return [d["spec"]["template"]["spec"]
            for d in of_kind(render(HELM, CHART, *settings, values=[ARCHIVES])[1], "Deployment")]


@test
def archivers_are_no_nodes():
    """They change no other object, nothing else selects their pods, and the network policy lets them in."""
    for settings in ([], ["shards=2", "backup.claimName=nfs", "password.secretName=password"]):
        documents = render(HELM, CHART, *settings, values=[ARCHIVES])[1]
        own = [d for d in documents if "-ledger-archive-" in d["metadata"]["name"]]
        expect_equal(len(own), 2, "the Deployments")
        expect_equal([d for d in documents if d not in own], render(HELM, CHART, *settings)[1], "the other objects")
        labels = own[0]["spec"]["template"]["metadata"]["labels"]
        selectors = [d["spec"]["selector"] for d in documents if d is not own[0] and "selector" in d.get("spec", {})]
        expect(not any(s.get("matchLabels", s).items() <= labels.items() for s in selectors), "%s are selected", labels)
        rule = of_kind(documents, "NetworkPolicy")[0]["spec"]["ingress"][0]
        expect("from" not in rule and {"port": "redis"} in rule["ports"], "the policy's first rule: %s", rule)


@test
def archiver_pods_get_their_own_settings():
    pods = archiver_pods("password.secretName=password", "tls.enabled=true")
    bucket, volume = (pod["containers"][0] for pod in pods)
    expect_equal(bucket["command"][3:], ["--db=0", "--", "7", "s3://ledgers/a b"], "the arguments")
    expect_equal(bucket["envFrom"], [{"secretRef": {"name": "aws"}}], "the storage's credentials")
    for container, users, secret, memory in ((bucket, ["archiver"], "aws", "1Gi"), (volume, [], "password", "512Mi")):
        variables = container["env"]
        expect_equal([v["value"] for v in variables if v["name"] == "LOCKSTEP_USER"], users, "the user")
        expect_equal([v["valueFrom"]["secretKeyRef"]["name"] for v in variables if "valueFrom" in v], [secret],
                     "the password")
        expect_equal(container["resources"]["limits"], {"memory": memory}, "the limits")
    for pod, name in zip(pods, ("encryption", "ledger-archive")):
        expect_equal([v["name"] for v in pod["volumes"]], ["scratch", name, "tls"], "the volumes")
        expect({"name": name, "mountPath": "/" + name}.items() <= pod["containers"][0]["volumeMounts"][1].items(),
               "the mount")


@test
def archiver_values_are_checked():
    changes = [({"name": "My_Books"}, "needs a name"), ({"name": None}, "needs a name"), ({"key": ""}, "needs a key"),
               ({"key": 7}, "needs a key"), ({"db": -1}, "number of a database"),
               ({"database": 1}, "unknown field database"),
               ({"claimName": ""}, "either place"), ({"place": "s3://a/b"}, "either place"),
               ({"claimName": "", "place": "/mnt"}, "either place"), ({"user": "a"}, "needs secretName"),
               ({"options": "--quiet"}, "needs a map"), ({"options": {"db": 1}}, "beside key"),
               ({"options": {"once": True}}, "single run"), ({"options": {"adopt": True}}, "single run")]
    cases = [([ON_VOLUME | change], advice) for change, advice in changes]
    for wrong, advice in [*cases, ([ON_VOLUME] * 2, "listed twice"), (["books"], "list of entries")]:
        run = subprocess.run([HELM, "template", CHART, "--set-json", "ledgerArchives=" + json.dumps(wrong)],
                             capture_output=True, text=True)
        expect(run.returncode != 0 and advice in run.stderr, "%s: %s", wrong, run.stderr)


def expect_archive(command):
    """The command archives KEY of database 2 to /ledger-archive/books, with only the permissions that the guide grants."""
    permissions = re.findall(r"[ '](\+[a-z.|-]+)", Path(ROOT, "docs/guides/ledger-service.md").read_text(encoding="utf-8"))
    with Cluster(1) as cluster:
        env = dict(os.environ, LOCKSTEP_ADDR="%s:%d" % (HOST, cluster.leader().port))

        def cli(*words):
            return subprocess.run([lockstep_path(), "cli", "-n", "2", "--raw", *words], env=env, check=True,
                                  stdout=subprocess.PIPE).stdout

        cli("ACL", "SETUSER", "archiver", "on", ">secret", "~" + KEY.replace(" ", "?"), *permissions)
        cli("LEDGER.CONFIG", KEY, "KEEP", "3600")
        cli("LEDGER.OPEN", KEY, "bank", "UNIT", "EUR")
        service = Process([lockstep_path(), *(word.replace("/ledger-archive/", cluster.dir + "/") for word in command[1:])],
                          cluster.dir + "/archiver.log", env=dict(env, LOCKSTEP_USER="archiver", LOCKSTEP_PASSWORD="secret"))
        wait_for(Path(cluster.dir, "books/000000/000000001.jsonl").exists, what="the first file")
        expect_equal(service.stop(), 0, "the exit code")
        expect_equal(cli("ACL", "LOG").strip(), b"", "the refused commands")


@test
def archiver_pod_runs():
    expanded = {"$$": "$", "$(TMPDIR)": "/scratch"}  # by Kubernetes
    expect_archive([re.sub("|".join(map(re.escape, expanded)), lambda match: expanded[match[0]], word)
                    for word in archiver_pods()[1]["containers"][0]["command"]])


@test
def archiver_unit_runs():
    """systemd splits $NAME at blanks, and keeps ${NAME} as one word."""
    expanded = {"$OPTIONS": ["--db", "2", "--interval", "1"], "${KEY}": [KEY], "${PLACE}": ["/ledger-archive/books"]}
    unit = Path(ROOT, "cmd/lockstep/lockstep-ledger-archive@.service.in").read_text(encoding="utf-8")
    words = re.search(r"^ExecStart=(.*)", unit, re.M)[1].split()
    expect_archive([part for word in words for part in expanded.get(word, [word])])
