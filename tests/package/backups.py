"""The chart's Deployment of `lockstep autobackup`. Its commands run against a real node, but not in the image."""

import json
import os
import shutil
import subprocess
import tempfile
from pathlib import Path

from cluster import HOST, Cluster, Process, lockstep_path, wait_for
from connectors import CHART, HELM, of_kind
from harness import expect, expect_equal, test
from rendering import render

BACKUP = "backup=" + json.dumps({"repository": "s3://backups/a b/", "secretName": "aws", "options": {"keep": 30}})


@test
def backup_pod_is_ready_while_it_backs_up():
    documents = render(HELM, CHART, "backup.claimName=nfs", values=['backup.options={"every":"6h","timeout-ms":1000000}'])[1]
    (deployment,) = of_kind(documents, "Deployment")
    expect_equal([d for d in documents if d is not deployment], render(HELM, CHART)[1], "the other objects")
    pod = deployment["spec"]["template"]
    for service in of_kind(documents, "Service"):
        expect(not service["spec"]["selector"].items() <= pod["metadata"]["labels"].items(), "the pod is taken for a node")
    (container,) = pod["spec"]["containers"]
    with Cluster(1) as cluster:
        command, probe = ([lockstep_path(), *(word.replace("/backup/", cluster.dir + "/") for word in words[1:])]
                          for words in (container["command"], container["readinessProbe"]["exec"]["command"]))
        service = Process(command, cluster.dir + "/backup.log",
                          env=dict(os.environ, LOCKSTEP_ADDR="%s:%d" % (HOST, cluster.leader().port)))
        wait_for(lambda: subprocess.run(probe, capture_output=True).returncode == 0, what="the pod to be ready")
        cluster.kill_all()
        wait_for(lambda: subprocess.run(probe, capture_output=True).returncode == 3, what="the probe to fail")
        expect_equal(service.stop(), 0, "the exit code")
    run = subprocess.run([HELM, "template", CHART, "--set", "backup.repository=/mnt"], capture_output=True, text=True)
    expect(run.returncode != 0 and "claimName" in run.stderr, "a path without a volume: %s", run.stderr)


@test
def only_a_new_backup_pod_rehearses_by_default():
    """A value stands in for what `lookup` finds."""
    def rehearses(*deployments, is_connected=True):
        found = {"items": list(deployments)} if is_connected else {}
        template.write_text(text.replace(lookup, "fromJson " + json.dumps(json.dumps(found))))
        (deployment,) = of_kind(render(HELM, str(chart), "backup.claimName=nfs")[1], "Deployment")
        (container,) = deployment["spec"]["template"]["spec"]["containers"]
        return {"name": "LOCKSTEP_REHEARSE_EVERY", "value": "1d"} in container["env"], deployment

    with tempfile.TemporaryDirectory() as folder:
        chart = Path(shutil.copytree(CHART, folder + "/chart"))
        lookup = 'lookup "apps/v1" "Deployment" $.Release.Namespace ""'
        template = chart / "templates/backup.yaml"
        text = template.read_text()
        (when_unknown, old), (when_new, new) = rehearses(is_connected=False), rehearses()
        expect_equal([when_unknown, when_new, rehearses(old)[0], rehearses(new)[0]], [False, True, False, True],
                     "without a cluster, on installation, and on the upgrade of either")


@test
def backup_pod_gets_its_key_file():
    (deployment,) = of_kind(render(HELM, CHART, "backup.claimName=nfs", "backup.encryptionSecretName=keys")[1], "Deployment")
    pod = deployment["spec"]["template"]["spec"]
    (container,) = pod["containers"]
    (volume,) = [volume["name"] for volume in pod["volumes"] if volume.get("secret", {}).get("secretName") == "keys"]
    (folder,) = [mount["mountPath"] for mount in container["volumeMounts"] if mount["name"] == volume]
    expect({"name": "LOCKSTEP_ENCRYPTION_KEY_FILE", "value": folder + "/backup.keys"} in container["env"], "the variable")
