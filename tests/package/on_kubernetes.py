"""The test bed for the chart and the operator: each test gets a new Kubernetes, in namespaces of its own.

control_plane.py runs the real programs. kubelet.py, containers.py, pod_network.py, volumes.py and images.py stand in for the
hosts. The test resolves the cluster's names, and reaches its pods and Services. Logs stay in build/kubernetes/TEST/."""

import json
import os
import shutil
import subprocess
from pathlib import Path

from cluster import ROOT, Client
from control_plane import ControlPlane
from harness import expect, register_as
from images import Registry, build_operator
from isolation import isolated, shell
from kubelet import Kubelet
from pod_network import IPV4, Network

CHART = os.path.join(ROOT, "deploy", "helm", "lockstep")
HELM = os.environ.get("HELM", "helm")
NODES = "lockstep-nodes.default.svc"


class Kubernetes:
    def __init__(self, directory, logs, hosts, has_operator, family=IPV4):
        self.dir, self.registry = directory, Registry(Path(directory, "images"), has_operator)
        network = Network(Path(directory), family)
        self.api = ControlPlane(Path(directory, "control-plane"), logs, family)
        self.wait = self.api.wait
        os.environ.update(KUBECONFIG=str(self.api.kubeconfig), KUBECACHEDIR=directory + "/cache", NO_PROXY="*", no_proxy="*")
        self.kubelet = Kubelet(self.api, network, self.registry, Path(directory, "kubelet"))
        for number in range(hosts):
            self.kubelet.add_host(number)

    def run(self, *words, input=None, check=True):
        """The finished process. Its .stdout includes the error output."""
        done = subprocess.run(list(map(str, words)), input=input or "", stdout=subprocess.PIPE, stderr=subprocess.STDOUT,
                              text=True, check=False)
        self.api.check()
        expect(done.returncode == 0 or not check, "%s: %s", " ".join(done.args), done.stdout)
        return done

    def kubectl(self, *words, **options):
        return self.run("kubectl", *words, **options)

    def helm(self, *words, **options):
        return self.run(HELM, *words, **options)

    def apply(self, *objects):
        self.kubectl("apply", "--filename=-", input=json.dumps({"apiVersion": "v1", "kind": "List", "items": objects}))

    def get(self, *words):
        """What `kubectl get` finds, or None."""
        done = subprocess.run(["kubectl", "get", "--output=json", *words], capture_output=True, text=True, check=False)
        expect(done.returncode == 0 or "(NotFound)" in done.stderr, "kubectl get %s: %s", words, done.stderr)
        return json.loads(done.stdout) if done.returncode == 0 else None

    def old_chart(self):
        return str(self.registry.old_deploy / "helm/lockstep")

    def chart_of(self, version):
        commit = Path(ROOT, "tests/releases", version, "commit").read_text().strip()
        shell('git -C "$1" archive --prefix="$2/" "$3" deploy/helm | tar -x -C "$4"', ROOT, version, commit, self.dir)
        return f"{self.dir}/{version}/deploy/helm/lockstep"

    def pods(self, prefix="", namespace="default"):
        """Those that exist and have a host, by name."""
        return sorted((pod for pod in list(self.kubelet.pods.values())
                       if pod.exists and pod.namespace == namespace and pod.name.startswith(prefix)), key=lambda p: p.name)

    def pod(self, name, namespace="default"):
        return next((pod for pod in self.pods(name, namespace) if pod.name == name), None)

    def hold(self, name, namespace="default"):
        """Kills the pod's containers. Neither they nor those of a successor start until resume()."""
        self.kubelet.held.add((namespace, name))
        if pod := self.pod(name, namespace):
            self.wait(lambda: not pod.running and not pod.ready, name + " to be down")

    def resume(self, name, namespace="default"):
        self.kubelet.held.remove((namespace, name))

    def volume(self, claim, namespace="default"):
        """Its directory."""
        return self.kubelet.volumes.directory(self.get("pvc", claim, "--namespace", namespace))

    def lose_volume(self, name, namespace="default"):
        """The pod of a StatefulSet crashes, and its successor gets an empty volume."""
        self.hold(name, namespace)
        self.kubectl("delete", "pvc", "data-" + name, "--wait=false", "--namespace", namespace)
        self.kubectl("delete", "pod", name, "--namespace", namespace)
        self.resume(name, namespace)

    @staticmethod
    def client(host="lockstep", password=None, timeout=10):
        client = Client(7379, host=host, timeout=timeout)
        if password is not None:
            client.once("AUTH", password)
        return client


def kubernetes_test(hosts=6, operator=False, family=IPV4):
    """Registers a test that takes a Kubernetes. With `operator`, the image lockstep-operator exists, which needs Go."""

    def register(function):
        logs = Path(ROOT, "build/kubernetes", function.__name__)

        def inside(directory):
            os.umask(0o022)
            kube = Kubernetes(directory, logs, hosts, operator, family)
            try:
                result = function(kube)
                kube.api.check()
                return result
            except Exception as error:
                (logs / "events.log").write_text(kube.kubectl("events", "--all-namespaces", check=False).stdout)
                error.add_note(kube.kubectl("get", "pods", "--all-namespaces", check=False).stdout + f"Logs: {logs}")
                raise

        def run():
            if operator:
                build_operator()
            shutil.rmtree(logs, ignore_errors=True)
            logs.mkdir(parents=True, exist_ok=True)
            return isolated(inside)

        return register_as(function, run)

    return register
