"""Stands in for the kubelets of all hosts: registers the hosts, and runs each pod that the scheduler has placed."""

import time

from control_plane import Mirror
from pods import PERIOD_S, Pod
from volumes import Volumes

ZONES = 3


class Kubelet:
    def __init__(self, api, network, registry, directory):
        directory.mkdir()
        self.api, self.network, self.registry, self.dir = api, network, registry, directory
        self.volumes = Volumes(api, directory / "volumes")
        self.sources = {"secret": Mirror(api, "/api/v1/secrets"), "configMap": Mirror(api, "/api/v1/configmaps")}
        self.pods = {}  # by uid, also those that are gone
        self.held = set()  # (namespace, name) of pods whose containers must not run
        self.dead_hosts = set()
        api.in_background(network.serve_names)
        api.in_background(self._follow)

    def add_host(self, number):
        name, room = f"host{number}", {"cpu": "32", "memory": "128Gi", "pods": "110"}
        self.api.call("POST", "/api/v1/nodes", {
            "metadata": {"name": name, "labels": {"kubernetes.io/hostname": name, "kubernetes.io/os": "linux",
                                                  "topology.kubernetes.io/zone": f"zone{number % ZONES}"}},
            "status": {"capacity": room, "conditions": [{"type": "Ready", "status": "True"}]}})
        self.api.call("PATCH", "/api/v1/nodes/" + name, {"spec": {"taints": None}})  # as the controller for nodes would

    def lose_host(self, name):
        """Its pods die, and nobody confirms their deletion. The host gets the status that the controller for nodes gives."""
        self.dead_hosts.add(name)
        self.api.call("PATCH", f"/api/v1/nodes/{name}/status",
                      {"status": {"conditions": [{"type": "Ready", "status": "Unknown"}]}})

    def _follow(self):
        pods, services = Mirror(self.api, "/api/v1/pods"), Mirror(self.api, "/api/v1/services")
        slices = Mirror(self.api, "/apis/discovery.k8s.io/v1/endpointslices")
        while True:
            self.volumes.update()
            self.network.update(services.all(), slices.all())
            placed = {pod["metadata"]["uid"]: pod for pod in pods.all() if pod["spec"].get("nodeName")}
            for uid, pod in self.pods.items():
                pod.object, pod.exists = placed.get(uid, pod.object), uid in placed
            for uid in placed.keys() - self.pods.keys():
                self.pods[uid] = Pod(self, placed[uid])
                self.api.in_background(self.pods[uid].live)
            time.sleep(PERIOD_S)
