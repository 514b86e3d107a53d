"""What the tests of the chart and of the operator expect of a backup pod."""

from harness import expect
from operator_driver import put_secret

BACKUPS = {"apiVersion": "v1", "kind": "PersistentVolumeClaim", "metadata": {"name": "backups"},
           "spec": {"accessModes": ["ReadWriteMany"], "resources": {"requests": {"storage": "1Gi"}}}}


def put_client_secret(kube, authority):
    """Returns its name."""
    put_secret(kube, "client", {"tls." + kind: (authority.dir / ("app." + kind)).read_text() for kind in ("crt", "key")})
    return "client"


def has(pod, secret):
    """In a variable, or in a file that Kubernetes has given it."""
    files = [content.decode() for volume in pod.files.values() for content, _ in volume.values()]
    return any(secret in text for text in (pod.run("env")[0], *files))


def has_node_key(pod, authority):
    return has(pod, (authority.dir / "node-1.key").read_text())


def expect_only_backs_up(pod, authority, *passwords):
    expect(not has_node_key(pod, authority), "%s has the key of the nodes", pod.name)
    expect(not any(has(pod, password) for password in passwords), "%s has the password of an administrator", pod.name)
    for command in ("SET k v", "FLUSHALL", "ACL SETUSER u", "CONFIG SET maxmemory 1", "LOCKSTEP MEMBER REMOVE 1"):
        printed, _ = pod.run("lockstep", "cli", *command.split())
        expect("NOPERM" in printed, "%s: %s", command, printed)
