"""The credentials of the operator's backup pod."""

import base64

from credentials import BACKUPS, expect_only_backs_up, has_node_key, put_client_secret
from harness import expect, expect_equal
from on_kubernetes import kubernetes_test
from operator_driver import Authority
from operator_surroundings import start
from operator_walk import await_restore_point


@kubernetes_test(operator=True)
def the_backup_pod_can_only_back_up(kube):
    def warnings():
        return [one["status"] for one in c.status()["conditions"] if one["type"] == "BackupHasNodeKey"]

    authority = Authority(kube, "ca")
    authority.issue("tls", {"cache": 3})
    kube.apply(BACKUPS)
    c = start(kube, authority.context(), tls={"secretName": "tls"},
              backup={"claimName": "backups", "options": {"upload-every": "1s"}})
    (old,), nodes = kube.pods("cache-backup"), c.pod_uids()
    expect(has_node_key(old, authority) and warnings() == ["True"], "no warning of the nodes' key")

    c.edit(tls={"clientSecretName": put_client_secret(kube, authority)})
    c.wait(lambda: not old.exists, "the old backup pod to end")
    await_restore_point(c)
    c.settle()
    expect_equal((warnings(), c.pod_uids()), ([], nodes), "warnings and nodes")
    own_password = base64.b64decode(kube.get("secret", "cache-record")["data"]["operator-password"]).decode()
    expect_only_backs_up(kube.pods("cache-backup")[0], authority, c.password, own_password)
