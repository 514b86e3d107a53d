"""Installs the operator as its guide does, and drives one LockstepCluster as a user would."""

import json
import re
import ssl
from pathlib import Path

from cluster import ROOT, Client, lockstepd_path, wait_for
from harness import expect, expect_equal

SOURCE = Path(ROOT, "deploy/operator")
RESOURCES = "/apis/lockstep.internal/v1alpha1/namespaces/default/lockstepclusters"
IMAGE = "lockstep:0.7.0"


def install_crd(kube):
    kube.kubectl("apply", "--filename", SOURCE / "config/lockstep.internal_lockstepclusters.yaml")
    kube.wait(lambda: kube.api.call("GET", RESOURCES), "the resource's definition")


def install(kube):
    install_crd(kube)
    kube.kubectl("apply", "--kustomize", SOURCE / "config")
    kube.wait(lambda: kube.pods("lockstep-operator"), "the operator")


def manifest(name, **spec):
    return {"apiVersion": "lockstep.internal/v1alpha1", "kind": "LockstepCluster", "metadata": {"name": name},
            "spec": {"image": IMAGE} | spec}


def put_secret(kube, name, data):
    kube.apply({"apiVersion": "v1", "kind": "Secret", "metadata": {"name": name}, "stringData": data})


class Authority:
    """A CA from `lockstep cert`."""

    def __init__(self, kube, name):
        self.kube, self.dir, self.program = kube, Path(kube.dir, name), Path(lockstepd_path()).with_name("lockstep")
        kube.run(self.program, "cert", "init", self.dir)
        kube.run(self.program, "cert", "client", self.dir, "app")

    def issue(self, secret, pods_by_set):
        """Stores a new certificate for the pods of these StatefulSets in a Secret, and returns it as DER."""
        hosts = [f"{name}-{i}.{name}-nodes.default.svc" for name, pods in pods_by_set.items() for i in range(pods)]
        self.kube.run(self.program, "cert", "add", self.dir, 1, *hosts, next(iter(pods_by_set)) + ".default.svc")
        files = {"ca.crt": "ca.crt", "tls.crt": "node-1.crt", "tls.key": "node-1.key"}
        put_secret(self.kube, secret, {key: (self.dir / file).read_text() for key, file in files.items()})
        return ssl.PEM_cert_to_DER_cert((self.dir / "node-1.crt").read_text())

    def context(self, *also_trusted):
        context = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
        for authority in (self, *also_trusted):
            context.load_verify_locations(authority.dir / "ca.crt")
        context.load_cert_chain(self.dir / "app.crt", self.dir / "app.key")
        return context


class Resource:
    """`password` and `context` are what its clients use now."""

    def __init__(self, kube, name, password=None, context=None):
        self.kube, self.name, self.password, self.context = kube, name, password, context

    def connect(self, pod=None, password=None, context=None):
        service = self.name + ".default.svc"
        client = Client(7379, host=pod.address if pod else service, timeout=10)
        if context := context or self.context:
            client.reader.close()
            client.socket = context.wrap_socket(client.socket, server_hostname=service)
            client.reader = client.socket.makefile("rb")
        if password := password or self.password:
            client.once("AUTH", password)
        return client

    def call(self, *words, **how):
        with self.connect(**how) as client:
            return client.call(*words)

    def pods(self):
        return [pod for pod in self.kube.pods() if re.fullmatch(self.name + r"(-shard-\d+)?-\d", pod.name)]

    def pod_uids(self):
        return {pod.name: pod.uid for pod in self.pods()}

    def claims(self):
        return {claim["metadata"]["name"]: claim for claim in self.kube.get("pvc")["items"]
                if claim["metadata"]["name"].startswith(f"data-{self.name}-")}

    def status(self):
        """Empty until the operator has seen the last edit."""
        resource = self.kube.api.call("GET", f"{RESOURCES}/{self.name}")
        status = resource.get("status", {})
        return status if status.get("observedGeneration") == resource["metadata"]["generation"] else {}

    def is_ready(self):
        return any(c["type"] == "Ready" and c["status"] == "True" for c in self.status().get("conditions", []))

    def wait(self, condition, what):
        try:
            return self.kube.wait(condition, what, timeout=240)
        except Exception as error:
            error.add_note(self.kube.kubectl("get", "lockstepclusters").stdout)
            raise

    def await_step(self, pattern):
        self.wait(lambda: re.search(pattern, self.status().get("step", "")), "the step " + pattern)

    def operator(self):
        return self.kube.pods("lockstep-operator")[0]

    def mark_log(self):
        self.log_start = len(self.operator().log())

    def create(self, **spec):
        self.mark_log()
        self.kube.api.call("POST", RESOURCES, manifest(self.name, **spec))

    def edit(self, **spec):
        self.mark_log()
        self.kube.api.call("PATCH", f"{RESOURCES}/{self.name}", {"spec": spec})

    def replace_volume(self, name):
        """Returns when the pod has rejoined. The operator's status may never show that it was away."""
        def has_rejoined():
            if not (pod := self.kube.pod(name)) or pod is old or not pod.ready:
                return False
            members = json.loads(self.call("LOCKSTEP", "STATUS", "LINEARIZABLE", pod=pod))["members"]
            return old_id not in [m["id"] for m in members] and all(m["voter"] for m in members)

        old = self.kube.pod(name)
        old_id = json.loads(self.call("LOCKSTEP", "STATUS", pod=old))["id"]
        self.kube.lose_volume(name)
        self.wait(has_rejoined, name + " to rejoin")

    def kill_operator_at(self, *steps):
        """SIGKILL as soon as the operator has logged each of these steps since the last edit."""
        for step in steps:
            self._kill_operator_at(step, self.operator())

    def _kill_operator_at(self, step, pod):
        wait_for(lambda: f'msg="{step}' in pod.log()[self.log_start:], timeout=240, what="the step " + step, interval=0.02)
        restarts = pod.restarts
        pod.kill()
        self.wait(lambda: pod.restarts > restarts and pod.running, "the operator's restart")

    def settle(self, shards=1, voters=3):
        """Waits for Ready. Then pods, claims and voters must match, and the pods of each shard must have the same data."""
        self.wait(self.is_ready, self.name + " to be ready")
        sets = [self.name] + [f"{self.name}-shard-{i}" for i in range(1, shards)]
        names = [f"{name}-{i}" for name in sets for i in range(voters)]
        expect_equal([pod.name for pod in self.pods()], names, "pods")
        expect_equal(sorted(self.claims()), ["data-" + name for name in names], "claims")
        for name, shard in zip(sets, self.status()["shards"], strict=True):
            members = [(f"{name}-{i}.{name}-nodes.default.svc:7379", True) for i in range(voters)]
            for i in range(voters):
                node = json.loads(self.call("LOCKSTEP", "STATUS", "LINEARIZABLE", pod=self.kube.pod(f"{name}-{i}")))
                expect_equal(sorted((m["address"], m["voter"]) for m in node["members"]), members, "members")
                expect_equal(node["cluster"], shard["uuid"], "the shard's uuid")
        printed, code = self.pods()[0].run("lockstep", "check", "--timeout-ms", 20000)
        expect(code == 0, "lockstep check: %s", printed)
