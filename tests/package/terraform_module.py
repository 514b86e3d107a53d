"""The example of docs/guides/terraform.md, with OpenTofu. Its providers come from a mirror in the file system."""

import os
import shutil
from pathlib import Path

from cluster import ROOT
from harness import expect, expect_equal
from isolation import shell
from on_kubernetes import kubernetes_test

PASSWORD = "s3cret, ${x}"


def use_local_providers(kube):
    """conda-forge files them under Terraform's registry. The example reads ~/.kube/config."""
    home = Path(kube.dir, "home")
    (home / ".kube").mkdir(parents=True)
    (home / ".kube/config").symlink_to(kube.api.kubeconfig)
    shell('mkdir -p "$2"; mount --bind "$1" "$2"',  # a mirror follows no links
          Path(os.environ["TOFU"], "plugins/registry.terraform.io"), home / "mirror/registry.opentofu.org")
    (home / ".tofurc").write_text('provider_installation {\n filesystem_mirror { path = "%s/mirror" }\n}\n' % home)
    os.environ.update(HOME=str(home), TF_CLI_CONFIG_FILE=str(home / ".tofurc"), TF_VAR_password=PASSWORD)


class Example:
    def __init__(self, kube, namespace):
        self.kube, self.dir = kube, Path(kube.dir, "terraform-" + namespace)
        for part in ("terraform", "operator/config"):
            shutil.copytree(Path(ROOT, "deploy", part), self.dir / "lockstep/deploy" / part, symlinks=True)
        self.file = self.dir / "main.tf"
        self.file.write_text(Path(ROOT, "docs/guides/terraform.md").read_text().split("```")[1].partition("\n")[2])
        self.edit('"cache"', f'"{namespace}"')
        self.tofu("init")

    def edit(self, old, new):
        expect(old in self.file.read_text(), "the example lacks %s", old)
        self.file.write_text(self.file.read_text().replace(old, new))

    def tofu(self, command, *words, check=True):
        return self.kube.run(Path(os.environ["TOFU"], "bin/tofu"), f"-chdir={self.dir}", command, "-no-color", *words,
                             check=check).stdout

    def apply(self):
        self.tofu("apply", "-auto-approve")

    def call(self, *words):
        """It does not wait for the cluster: that is the job of apply."""
        host, port = self.tofu("output", "-raw", "address").split(":")
        expect_equal(port, "7379", "the port")
        with self.kube.client(host, PASSWORD) as client:
            return client.call(*words)


@kubernetes_test(operator=True)
def terraform_runs_the_guide(kube):
    use_local_providers(kube)
    cache, other = Example(kube, "cache"), Example(kube, "other")
    cache.tofu("fmt", "-check", "-diff", "-recursive")
    cache.apply()
    cache.call("SET", "k", "v")

    cache.edit('"allkeys-lru" }', '"allkeys-lfu" }\n votres = 5\n storage = { sise = "1Gi" }')
    expect("votres, storage.sise" in cache.tofu("plan", check=False), "misspelled fields are not named")
    cache.edit('votres = 5\n storage = { sise = "1Gi" }', "")
    cache.apply()
    expect_equal(cache.call("CONFIG", "GET", "maxmemory-policy")[1], b"allkeys-lfu", "the changed option")
    cache.tofu("plan", "-detailed-exitcode")

    other.apply()
    others = kube.pods(namespace="other")
    cache.tofu("destroy", "-auto-approve")  # that which has created the CRD
    kube.wait(lambda: not kube.pods(namespace="cache"), "the pods to stop")
    expect(all(not pod.is_deleted() for pod in others if "wait" not in pod.name), "pods of the other cluster are deleted")
    expect(kube.get("lockstepcluster", "lockstep", "--namespace=other"), "the other resource is gone")
    expect_equal(other.call("SET", "k", "w"), "OK", "a write to the other cluster")
    other.tofu("destroy", "-auto-approve")

    cache.apply()
    expect_equal(cache.call("GET", "k"), b"v", "the data after destroy and apply")


@kubernetes_test(operator=True)
def terraform_applies_again_after_a_timeout(kube):
    use_local_providers(kube)
    cache = Example(kube, "cache")
    cache.edit("  spec = {", "  timeout_seconds = 15\n  spec = {")
    for right, wrong, release in (("lockstep-operator:0.7.0", "missing-operator:1", "operator"),
                                  ("/lockstep:0.7.0", "/missing:1", "cluster")):
        cache.edit(right, wrong)
        printed = cache.tofu("apply", "-auto-approve", check=False)
        expect(f"with module.lockstep.helm_release.{release}," in printed and "re-use" not in printed, "%s", printed)
        cache.edit(wrong, right)
    cache.edit("timeout_seconds = 15", "")
    cache.apply()
    expect_equal(cache.call("SET", "k", "v"), "OK", "a write")
    cache.edit("  spec = {", "  timeout_seconds = 60\n  spec = {\n paused = true")
    cache.apply()
