"""The life of one pod, as a kubelet leads it: volumes, init containers, restarts, status and graceful deletion."""

import os
import signal
import subprocess
import time

from containers import Container, timestamp
from control_plane import path_of
from pod_inputs import Inputs, Missing, publish
from pod_network import DOMAIN

PERIOD_S = 0.2


class Pod:
    """.object is what the API server last said. run(), .running and .restarts are about the first container."""

    def __init__(self, kubelet, wanted):
        self.kubelet, self.object, self.host = kubelet, wanted, wanted["spec"]["nodeName"]
        self.name, self.namespace, self.uid = (wanted["metadata"][field] for field in ("name", "namespace", "uid"))
        self.address, self.dir = kubelet.network.new_address(), kubelet.dir / self.uid
        self.log_path = kubelet.api.logs / f"{self.namespace}.{self.name}.{self.address}.log"
        self.log_path.touch()
        self.inputs, self.volumes, self.files = Inputs(kubelet, self), {}, {}
        self.initializers = [Container(self, spec) for spec in wanted["spec"].get("initContainers", [])]
        self.containers = [Container(self, spec) for spec in wanted["spec"]["containers"]]
        self.exists, self.ready, self.deleted_at, self.reported, self.conditions = True, False, None, None, {}

    @property
    def running(self):
        return self.containers[0].running

    @property
    def restarts(self):
        return self.containers[0].status()["restartCount"]

    def run(self, *words, timeout=120):
        """As `kubectl exec POD -- WORDS`. Returns what it prints, and the exit status."""
        return self.containers[0].run(*words, timeout=timeout) if self.running else (self.name + " is not running", 1)

    def log(self):
        return self.log_path.read_text(errors="replace")

    def kill(self):
        for container in self.initializers + self.containers:
            container.send(signal.SIGKILL)

    def is_deleted(self):
        return not self.exists or "deletionTimestamp" in self.object["metadata"]

    def hosts_file(self):
        subdomain = self.object["spec"].get("subdomain")
        full_name = f"{self.name}.{subdomain}.{self.namespace}.{DOMAIN}" if subdomain else ""
        return f"127.0.0.1 localhost\n{self.address} {full_name} {self.name}\n"

    def live(self):
        """Returns when the pod is gone."""
        self.dir.mkdir()
        # This process holds the pod's namespaces until its input is closed.
        holder = ["unshare", "--net", "--uts", "sh", "-c", 'hostname "$0"; echo; read -r _', self.name[:63].rstrip("-")]
        with subprocess.Popen(holder, stdin=subprocess.PIPE, stdout=subprocess.PIPE) as self.sandbox:
            self.sandbox.stdout.readline()
            self.kubelet.network.connect(self.sandbox.pid, self.address)
            while (phase := self._step()) in ("Pending", "Running"):
                self._report(phase)
                time.sleep(PERIOD_S)
        self._report(phase)
        while not self.is_deleted():
            time.sleep(PERIOD_S)
        self.kubelet.api.call_unless_gone("DELETE", path_of("pods", self.object),
                                          {"gracePeriodSeconds": 0, "preconditions": {"uid": self.uid}})

    def _update_volume(self, volume):
        name, group = volume["name"], self.object["spec"].get("securityContext", {}).get("fsGroup", 0)
        (kind,) = set(volume) - {"name"}
        if name not in self.volumes:
            directory = self.dir / ("volume-" + name)
            if kind == "persistentVolumeClaim":
                claim = self.kubelet.volumes.claims.get(self.namespace, volume[kind]["claimName"])
                if not claim:
                    raise Missing(name)
                directory = self.kubelet.volumes.mount(claim)
            directory.mkdir(exist_ok=True)
            if group:
                os.chown(directory, 0, group)
            directory.chmod({"emptyDir": 0o2777, "persistentVolumeClaim": 0o2775}.get(kind, 0o755))
            self.volumes[name] = directory
        if kind not in ("emptyDir", "persistentVolumeClaim"):
            files = self.inputs.files(kind, volume[kind])
            if files != self.files.get(name):
                publish(self.volumes[name], files, group)
                self.files[name] = files

    def _has_volumes(self):
        """Updates them. One whose source was deleted keeps its files."""
        for volume in self.object["spec"].get("volumes", []):
            try:
                self._update_volume(volume)
            except Missing:
                if volume["name"] not in self.files:
                    return False
        return True

    def _has_finished(self, container):
        policy = self.object["spec"]["restartPolicy"]
        if container.exit_code == 0:
            return policy != "Always" or container in self.initializers
        return container.exit_code is not None and policy == "Never"

    def _step(self):
        """Returns the phase."""
        is_dead = self.host in self.kubelet.dead_hosts
        is_held = is_dead or (self.namespace, self.name) in self.kubelet.held
        if is_held or not self.exists:
            self.kill()
        for container in self.initializers + self.containers:
            if container.running:
                container.observe()
        due = [container for container in self.initializers if container.exit_code != 0][:1] or self.containers
        may_start = self._has_volumes() and not is_held
        if self.is_deleted():
            self.deleted_at = self.deleted_at or time.monotonic()
            left = [container for container in due if container.running]
            for container in left:
                grace_s = self.object["metadata"].get("deletionGracePeriodSeconds", 0)
                container.stop(self.deleted_at + grace_s - time.monotonic())
        else:
            left = [container for container in due if not self._has_finished(container)]
            for container in left:
                if may_start and not container.running and time.monotonic() >= container.restart_at:
                    container.start()
        if not left and not (is_dead and self.exists):
            return "Succeeded" if all(container.exit_code == 0 for container in self.containers) else "Failed"
        return "Running" if all(container.starts for container in self.containers) else "Pending"

    def _report(self, phase):
        ready = all(container.ready for container in self.containers)
        for kind, value in (("PodScheduled", True), ("Initialized", all(c.exit_code == 0 for c in self.initializers)),
                            ("ContainersReady", ready), ("Ready", ready)):
            if self.conditions.get(kind, {}).get("status") != str(value):
                self.conditions[kind] = {"type": kind, "status": str(value), "lastTransitionTime": timestamp()}
        status = {"phase": phase, "podIP": self.address, "podIPs": [{"ip": self.address}],
                  "conditions": list(self.conditions.values()),
                  "initContainerStatuses": [container.status() for container in self.initializers],
                  "containerStatuses": [container.status() for container in self.containers]}
        if status != self.reported:
            self.kubelet.api.call_unless_gone("PATCH", path_of("pods", self.object) + "/status",
                                              {"metadata": {"uid": self.uid}, "status": status})
        self.reported, self.ready = status, ready
