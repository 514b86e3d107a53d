"""Backups, restores, archivers and connectors get no more credentials than they need."""

import json
import re

from chart_restore import wait_for_restore_point
from chart_values import ALL_PODS, pods_of
from credentials import BACKUPS, expect_only_backs_up, put_client_secret
from harness import expect, expect_equal, test
from helm_release import SINGLE, Release
from on_kubernetes import CHART, HELM, kubernetes_test
from operator_driver import Authority
from rendering import render

CLIENTS = ("lockstep-backup", "lockstep-ledger-archive-l", "lockstep-sync-c")
USERS = [f"{entry}.user=u,{entry}.secretName=own" for entry in ("backup", "connectors[0]", "ledgerArchives[0]")]


def secrets_of(pod):
    """SECRET/KEY for each key that the pod gets by name, and SECRET/* for a volume with all keys."""
    found = {"{name}/{key}".format(**variable["valueFrom"]["secretKeyRef"]) for variable in pod["containers"][0]["env"]
             if "secretKeyRef" in variable.get("valueFrom", {})}
    for volume in pod["volumes"]:
        found |= {volume["secret"]["secretName"] + "/*"} if "secret" in volume else set()
        found |= {source["secret"]["name"] + "/" + item["key"] for source in volume.get("projected", {}).get("sources", [])
                  for item in source["secret"]["items"]}
    return found


@test
def chart_warns_of_each_credential_that_a_client_need_not_have():
    ca, login = {"lockstep-tls/ca.crt"}, {"own/LOCKSTEP_PASSWORD"}
    node_key = {"lockstep-tls/*"}
    for settings, asks, wanted, advice in (
            ([], "yes", {"admin/password"} | node_key,
             ["backup.user", "connectors[0].user", "ledgerArchives[0].user", "tls.clientSecretName"]),
            (USERS, "no", login | node_key, ["tls.clientSecretName"]),  # the release may exist, and need any file of it
            ([*USERS, "tls.clientSecretName=client"], "yes", ca | login | {"client/tls.crt", "client/tls.key"}, [])):
        text, documents = render(HELM, CHART, *ALL_PODS, "tls.enabled=true,password.secretName=admin", *settings,
                                 options={"tls-auth-clients": asks})
        pods = {name: pod["spec"] for name, pod in pods_of(documents).items()}
        expect_equal(re.findall(r"WARNING: .* Set (\S+)\.\s", text), advice, "the advice")
        expect_equal(secrets_of(pods["lockstep-restore-1"]), set(), "the secrets of the restore")
        for name in CLIENTS:
            expect_equal(secrets_of(pods[name]) - {"own/*"}, wanted, "the secrets of " + name)
            expect("LOCKSTEP_KEY" in json.dumps(pods[name]), "%s lacks the variable for the key", name)


@kubernetes_test()
def chart_backs_up_with_a_login_of_its_own(kube):
    """A release of the chart 0.5.0 keeps its credentials until values ask for others. A new one gets the least."""
    def backup_pod_spec(name="lockstep"):
        return kube.get("deployment", name + "-backup")["spec"]["template"]["spec"]

    def new_backup_pod(*settings):
        old = kube.pods("lockstep-backup")
        notes = release.upgrade(*settings).stdout
        release.settle()
        kube.wait(lambda: not any(pod.exists for pod in old), "the old backup pod to end")
        wait_for_restore_point(kube)
        return kube.pods("lockstep-backup")[0], notes

    authority = Authority(kube, "ca")
    authority.issue("lockstep-tls", {"lockstep": 1, "lockstep-shard-1": 1})
    kube.apply(BACKUPS)
    values = (*SINGLE, "tls.enabled=true", "options.tls-auth-clients=optional", "backup.claimName=backups",
              "backup.options.upload-every=1s")
    release = Release(kube, *values, "image.tag=0.4.0", chart=kube.chart_of("0.5.0"))
    wait_for_restore_point(kube)
    before = backup_pod_spec()
    notes = release.upgrade().stdout
    release.settle()
    expect_equal(backup_pod_spec(), before, "the backup pod")
    expect("Set tls.clientSecretName" in notes and "backup.createUser" in notes, "a warning is missing: %s", notes)

    pod, notes = new_backup_pod("image.tag=0.7.0", "backup.createUser=true",
                                "tls.clientSecretName=" + put_client_secret(kube, authority))
    expect("WARNING" not in notes, "%s", notes)
    expect_only_backs_up(pod, authority, release.password)

    login, before = kube.get("secret", "lockstep-backup-login")["data"], backup_pod_spec()
    release.change("backup.createUser=false")
    expect_equal((kube.get("secret", "lockstep-backup-login")["data"], backup_pod_spec()), (login, before), "the login")

    Release(kube, *values, name="new", wait=False)
    expect_equal(secrets_of(backup_pod_spec("new-lockstep")),
                 {"lockstep-tls/ca.crt", "new-lockstep-backup-login/LOCKSTEP_PASSWORD"}, "the secrets of a new release")
