"""A release of the chart on the test bed, handled as docs/guides/kubernetes.md says."""

import json
import re
import shlex
from pathlib import Path

from cluster import ROOT
from control_plane import ApiError
from harness import expect, expect_equal
from on_kubernetes import CHART
from writer import checked_writes

PASSWORD = "s3cret \"\\ #"
SINGLE = ("replicas=1", "initialNodes=1")


def flags(settings):
    return [word if word.startswith("--") else "--set=" + word for word in settings]


class Release:
    """Installs it. A setting is NAME=VALUE, or a flag of helm."""

    def __init__(self, kube, *settings, name="lockstep", chart=CHART, password=PASSWORD, wait=True):
        self.kube, self.name, self.password = kube, name, password
        if password:
            kube.apply({"apiVersion": "v1", "kind": "Secret", "metadata": {"name": name},
                        "stringData": {"password": password}})
            settings += ("password.secretName=" + name,)
        self.notes = kube.helm("install", name, chart, *flags(settings)).stdout
        if wait:
            self.settle()

    def upgrade(self, *settings, check=True):
        return self.kube.helm("upgrade", self.name, CHART, "--reuse-values", *flags(settings), check=check)

    def change(self, *settings):
        self.upgrade(*settings)
        self.settle()

    def _own(self, group, plural):
        return self.kube.api.call("GET", f"/apis/{group}/v1/namespaces/default/{plural}?labelSelector="
                                  f"app.kubernetes.io/instance%3D{self.name}")["items"]

    def settle(self):
        """Waits until all pods are current and ready, and all Jobs but the hooks have succeeded."""

        def is_current(item):
            counts = {item["status"].get(name, 0) for name in ("replicas", "updatedReplicas", "readyReplicas")}
            return (item["status"].get("observedGeneration") == item["metadata"]["generation"]
                    and counts == {item["spec"]["replicas"]})

        def is_done(job):
            return job["status"].get("succeeded") or "helm.sh/hook" in job["metadata"].get("annotations", {})

        self.kube.wait(lambda: all(map(is_current, self._own("apps", "statefulsets")))
                       and all(map(is_done, self._own("batch", "jobs"))), self.name + " to settle")

    def expect_refused(self, advice, *settings, rollback=None):
        """The upgrade or rollback fails, Helm or the guard gives this advice, and no StatefulSet changes."""

        def specs():
            return [item["spec"] for item in self._own("apps", "statefulsets")]

        before, guards = specs(), self.kube.pods(self.name + "-guard")
        done = (self.kube.helm("rollback", self.name, rollback, check=False) if rollback
                else self.upgrade(*settings, check=False))
        said = done.stdout + "".join(pod.log() for pod in self.kube.pods(self.name + "-guard") if pod not in guards)
        expect(done.returncode != 0 and advice in said, "%s: no refusal with %r: %s", settings or rollback, advice, said)
        expect_equal(specs(), before, "the StatefulSets after a refusal")
        return said

    def type(self, command):
        """Runs a line for the shell, which may be a `kubectl exec`."""
        if inside := re.fullmatch(r"kubectl exec (?:-n default )?(\S+) -- (.*)", command):
            printed, status = self.kube.pod(inside[1]).run(*shlex.split(inside[2]))
            expect(status == 0, "%s: %s", command, printed)
        else:
            self.kube.run("sh", "-ec", command)

    def type_block(self, page, heading, **names):
        """Runs the first block after that heading of the manual. `names` replace its placeholders."""
        section = Path(ROOT, page).read_text().partition("# " + heading)[2]
        block = section.split("```")[1].partition("\n")[2].replace("\\\n", "")
        for old, new in ({"NAMESPACE": "default", "deploy/helm/lockstep": shlex.quote(CHART)} | names).items():
            block = block.replace(old, new)
        for command in re.findall(r".*<<END\n(?:.*\n)*?END|.+", block):
            self.type(command)

    def follow(self, refusal, only=""):
        """Runs the commands that it advises."""
        commands = re.findall(f"kubectl {only}.*", refusal)
        expect(commands, "no advice: %s", refusal)
        for command in commands:
            self.type(command)

    def pod(self, number):
        return self.kube.pod(f"{self.name}-{number}")

    def lockstep(self, *words, pod=0):
        printed, status = self.pod(pod).run("lockstep", *words)
        expect(status == 0, "lockstep %s: %s", words, printed)
        return printed

    def voters(self, pod=0):
        """{name of the pod: id}, of that pod's shard."""
        members = json.loads(self.lockstep("cli", "--raw", "LOCKSTEP", "STATUS", "LINEARIZABLE", pod=pod))["members"]
        return {member["address"].partition(".")[0]: member["id"] for member in members if member["voter"]}

    def expect_rejoin(self, number):
        """After the loss of its volume."""
        name = f"{self.name}-{number}"
        old_id = self.voters()[name]
        self.kube.lose_volume(name)
        other = self.pod(0 if number else 1)
        self.kube.wait(lambda: f"has replaced node {old_id}" in other.run("lockstep", "status")[0], "the rejoin")
        self.settle()

    def evict(self, number, dry_run=False):
        """As `kubectl drain` does it. False if the disruption budget forbids it."""
        name, query = f"{self.name}-{number}", "?dryRun=All" if dry_run else ""
        try:
            self.kube.api.call("POST", f"/api/v1/namespaces/default/pods/{name}/eviction{query}",
                               {"apiVersion": "policy/v1", "kind": "Eviction", "metadata": {"name": name}})
        except ApiError as error:
            expect_equal(error.code, 429, str(error))
            return False
        return True

    def client(self, suffix=""):
        """Of the Service with that suffix, once it has an endpoint."""
        return self.kube.wait(lambda: self.kube.client(self.name + suffix, self.password), "the Service")

    def writes(self):
        return checked_writes(lambda: self.kube.client(self.name, self.password, timeout=1))
