"""The chart on a real Kubernetes: control_plane.py, with kubelet.py instead of container runtimes."""

import contextlib
import json
import os
import re
import shlex
import subprocess
import sys
import time

from cluster import ROOT, wait_for
from control_plane import MERGE, PATIENCE, ApiError, ControlPlane
from harness import expect, expect_equal
from kubelet import PODS, Kubelet
from machines import Machines
from pods import ROOT_OF_POD, Image

STATEFUL_SET = "/apis/apps/v1/namespaces/default/statefulsets/lockstep"
BUDGET = "/apis/policy/v1/namespaces/default/poddisruptionbudgets/lockstep"
NODES = "lockstep-nodes.default.svc"
PASSWORD = "s3cret \"\\ #"
DOWN_S = 15  # a pod stays down, or lags, for so long
PAUSE_S_MAX = 2  # an election takes less, also on a busy machine


class Release:
    """The chart, installed as docs/guides/kubernetes.md says."""

    def __init__(self, helm, api, kubelet, client):
        """`client` is a machine without pods."""
        self.helm, self.api, self.kubelet, self.client = helm, api, kubelet, client
        self.writes = self.ready_least = 0

    def run_helm(self, *words):
        command = [self.helm, *words, "lockstep"] + ([] if words[0] == "uninstall" else [os.path.join(
            ROOT, "deploy", "helm", "lockstep")])
        run = subprocess.run(command, env=dict(os.environ, KUBECONFIG=self.api.kubeconfig), stdout=subprocess.PIPE,
                             stderr=subprocess.STDOUT, text=True, check=False)
        expect(run.returncode == 0, "%s: %s", " ".join(command), run.stdout)

    def upgrade(self, setting):
        self.run_helm("upgrade", "--reuse-values", "--set", setting)

    def status(self):
        return self.api.call("GET", STATEFUL_SET)["status"]

    def budget(self, allowed):
        """The state of the disruption budget, if so many pods may go now."""
        status = self.api.call("GET", BUDGET)["status"]
        return status if status.get("disruptionsAllowed") == allowed else None

    def pod(self, number):
        """The running one."""
        return self.host(number).pod

    def host(self, number):
        return next(host for host in self.kubelet.hosts if host.pod and host.pod.name == "lockstep-%d" % number)

    def succeed(self, number, *words):
        printed, status = self.pod(number).run("lockstep", *map(str, words))
        expect(status == 0, "%s: %s", words, printed)

    def is_updated(self, count):
        whole = self.api.call("GET", STATEFUL_SET)
        status = whole["status"]
        return (status["observedGeneration"] == whole["metadata"]["generation"]
                and status.get("updatedReplicas") == status.get("readyReplicas") == count
                and status["currentRevision"] == status["updateRevision"])

    @contextlib.contextmanager
    def steady_writes(self):
        """A client of the service writes during the block. No acknowledged write is lost, and no pause is long."""
        script = os.path.join(os.path.dirname(os.path.abspath(__file__)), "writer.py")
        self.client.run("%s >$HOME/writer.json & writer=$!\n" % shlex.join(
            [sys.executable, script, self.kubelet.served, PASSWORD]))
        yield
        printed, status = self.client.run("kill $writer; wait $writer; cat $HOME/writer.json\n")
        expect(status == 0, "the writer: %s", printed)
        print("     " + printed.strip(), file=sys.stderr, flush=True)
        result = json.loads(printed)
        expect(result["writes"] > 0 and result["longest_pause_s"] < PAUSE_S_MAX, "the writer: %s", printed)

    def write(self):
        """A client of the service gets an answer from each pod that is ready."""
        for _, address in self.kubelet.endpoints("lockstep"):
            host = next(host for host in self.kubelet.hosts if host.pod and host.address == address)
            printed, status = host.pod.run("lockstep", "cli", "INCR", "writes")
            self.writes += 1
            expect_equal((printed, status), ("(integer) %d\n" % self.writes, 0), "a write at " + host.pod.name)

    def wait(self, condition, what, serving=False):
        def step():
            self.kubelet.step()
            if serving:
                self.write()
            return condition()

        try:
            return wait_for(step, timeout=PATIENCE, what=what, interval=0.2)
        except AssertionError as error:
            logs = ["%s:\n%s" % (host.pod.name, host.pod.log()[-2000:]) for host in self.kubelet.hosts if host.pod]
            raise AssertionError("%s\n%s" % (error, "\n".join(logs))) from error

    def wait_ready(self, count, serving=False):
        self.wait(lambda: self.status().get("readyReplicas") == count, "%d pods to be ready" % count, serving)

    def members(self, *actions):
        for action in actions:
            printed, status = self.pod(0).run("lockstep", "member", *action.split())
            expect(status == 0, "member %s: %s", action, printed)


def form(release):
    """Three pods on three hosts become a cluster. Two may not be taken away at the same time."""
    release.run_helm("install", "--set", "password.secretName=lockstep")
    release.wait(lambda: len(release.kubelet.names_known - {None}) == 3, "the names of all pods")
    job = release.api.call("GET", "/apis/batch/v1/namespaces/default/jobs/lockstep-init-1")
    printed, status = release.pod(0).run(*job["spec"]["template"]["spec"]["containers"][0]["command"])  # no controller does
    expect(status == 0 and "Founded" in printed, "the Job: %s", printed)
    release.wait_ready(3)
    pods = release.api.call("GET", PODS)["items"]
    expect_equal(len({pod["spec"]["nodeName"] for pod in pods}), 3, "hosts")
    budget = release.wait(lambda: release.budget(1), "the disruption budget")
    numbers = [budget[name] for name in ("expectedPods", "currentHealthy", "disruptionsAllowed")]
    expect_equal(numbers, [3, 3, 1], "the budget")
    release.write()


def update_with_a_pod_down(release):
    """Kubernetes deletes a healthy pod although another one is down. The deleted pod serves on until it can be spared."""
    down = release.host(0)
    down.fail()
    release.wait_ready(2)
    with release.steady_writes():
        release.upgrade("image.tag=with-a-pod-down")
        until = time.monotonic() + DOWN_S
        release.wait(lambda: time.monotonic() > until, "the end of the outage")
        down.come_back()
        release.wait(lambda: release.is_updated(3), "the new image everywhere")


def update_with_a_pod_behind(release):
    """The same with a pod that runs, but is still receiving a snapshot."""
    behind = release.host(0)
    behind.fail()
    release.wait_ready(2)
    for i in range(4 * DOWN_S):  # few log entries, and a snapshot that takes twice DOWN_S at the rate below
        command = 'lockstep cli SET big%d "$(head -c 90000 /dev/urandom | base64 -w0)"' % i
        printed, status = release.pod(1).run("sh", "-c", command)
        expect(status == 0, "a large write: %s", printed)
    for number in (1, 2):
        release.succeed(number, "cli", "CONFIG", "SET", "log-keep", 0, "snapshot-transfer-rate", "240kb")
        release.succeed(number, "cli", "LOCKSTEP", "SNAPSHOT", "TAKE")
    with release.steady_writes():
        behind.come_back()
        release.wait(lambda: re.search("snapshot_fetch_bytes:[1-9]", behind.pod.run("lockstep", "cli", "INFO")[0]),
                     "the snapshot to be on its way")
        release.upgrade("image.tag=with-a-pod-behind")
        release.wait(lambda: release.is_updated(3), "the new image everywhere")


def change_the_password(release):
    """Pods that can't ask whether they may stop wait, until their copy of the secret has the new password."""
    release.succeed(0, "cli", "CONFIG", "SET", "requirepass", "changed")
    pod = release.pod(2)
    release.wait(lambda: pod.run("lockstep", "status")[1] != 0, "the old password to be refused")
    pod.begin_pre_stop()
    until = time.monotonic() + DOWN_S
    release.wait(lambda: time.monotonic() > until or not pod.pre_stop_runs(), "the hook to have tried")
    expect(pod.pre_stop_runs(), "the hook has ended without an answer")
    pod.machine.run("echo changed >%s/password/password\n" % ROOT_OF_POD)
    release.wait(lambda: not pod.pre_stop_runs(), "the hook to end")


def grow(release):
    """A fourth pod waits until it is added."""
    release.upgrade("replicas=4")
    release.wait(lambda: "lockstep-3" in release.kubelet.names_known and "not a member yet" in release.pod(3).log(),
                 "the new node to wait")
    expect_equal(release.status().get("readyReplicas"), 3, "ready pods before the new node is added")
    release.members("add 4 lockstep-3.%s:7379" % NODES, "promote 4")
    release.wait_ready(4)


def evict(release):
    """As `kubectl drain` does it. While one pod is away, no other one may go."""
    def ask(number):
        name = "lockstep-%d" % number
        release.api.call("POST", "%s/%s/eviction" % (PODS, name), {
            "apiVersion": "policy/v1", "kind": "Eviction", "metadata": {"name": name, "namespace": "default"}})

    release.wait(lambda: release.budget(1), "the budget to allow one")
    ask(0)
    try:
        ask(1)
        raise AssertionError("two pods were evicted at the same time")
    except ApiError as error:
        expect_equal(error.code, 429, str(error))
    release.wait(lambda: release.status().get("readyReplicas", 0) < 4, "the pod to go")
    release.wait_ready(4, serving=True)


def replace_all(release):
    """A new image: one pod after the other begins again, at a new address, and clients are served all the time."""
    before = {pod["metadata"]["uid"] for pod in release.api.call("GET", PODS)["items"]}
    release.upgrade("image.tag=next")
    release.wait(lambda: release.is_updated(4), "the new image everywhere", serving=True)
    pods = release.api.call("GET", PODS)["items"]
    expect(not before & {pod["metadata"]["uid"] for pod in pods}, "an old pod is left")
    expect_equal({pod["spec"]["containers"][0]["image"] for pod in pods}, {"lockstep:next"}, "the images")


def chart_on_kubernetes(helm, archive, directory):
    """Returns what was done, for the test's verdict."""
    os.mkdir(os.path.join(directory, "kubernetes"))
    with ControlPlane(os.path.join(directory, "kubernetes")) as api, Machines(5) as machines:
        # Pods that ask for more than they need are refused.
        api.call("PATCH", "/api/v1/namespaces/default", {"metadata": {"labels": {
            "pod-security.kubernetes.io/enforce": "restricted"}}}, MERGE)
        api.create("/api/v1/namespaces/default/secrets", "Secret", "lockstep", stringData={"password": PASSWORD})
        release = Release(helm, api, Kubelet(api, machines[:4], Image(archive, directory), directory), machines[4])
        for step in (form, update_with_a_pod_down, update_with_a_pod_behind, grow, evict, replace_all,
                     change_the_password):
            step(release)
            print("     %s: %s" % (step.__name__, step.__doc__.split("\n", maxsplit=1)[0]), file=sys.stderr, flush=True)
        return "%d writes while pods went and came" % release.writes
