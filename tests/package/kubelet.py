"""What a kubelet, a network and a name service do for the pods of control_plane.py. Each host of Kubernetes is a machine of
tests/integration/machines.py, and runs the pods that the scheduler gives it.

Every start gives a pod a new address, as Kubernetes does. The names in a pod's /etc/hosts are those that the endpoints of
headless services have at that moment. The root directory can't be written to if the pod says so."""

import base64
import os

from control_plane import MERGE
from pods import ROOT_OF_POD, Pod, prepare

PODS = "/api/v1/namespaces/default/pods"
MOUNTS = """
mkdir -p %(root)s/data %(root)s/password
mount -t tmpfs -o mode=755,size=1m none %(root)s/password
mount --bind '%(volume)s' %(root)s/data
chown root:%(group)d %(root)s/data
chmod 2775 %(root)s/data
mount -t tmpfs -o mode=1777,size=1m none %(root)s/tmp
mount --bind '%(names)s' %(root)s/etc/hosts
ip addr flush dev eth0
ip addr add %(address)s/24 dev eth0
"""
END = "umount -R %s && rm -rf /mnt/new /mnt/work\n" % ROOT_OF_POD


def condition(kind, true):
    return {"type": kind, "status": "True" if true else "False", "lastTransitionTime": None}


class Host:
    """One host, and the pod that it runs, if any."""

    def __init__(self, kubelet, machine):
        self.kubelet, self.machine = kubelet, machine
        self.name = "host%d" % machine.number
        self.pod = self.uid = self.ready = None
        self.is_down = self.is_stopping = False

    def start(self, wanted):
        """`wanted` is the pod as the API server has it."""
        kubelet, spec, name = self.kubelet, wanted["spec"], wanted["metadata"]["name"]
        prepare(self.machine, kubelet.image.root)
        self.pod = Pod(self.machine, kubelet.image, name, spec, kubelet.look_up)
        self.uid, self.ready, self.address = wanted["metadata"]["uid"], None, kubelet.new_address()
        claim = next(volume["persistentVolumeClaim"]["claimName"] for volume in spec["volumes"] if volume["name"] == "data")
        commands = MOUNTS % {"root": ROOT_OF_POD, "volume": kubelet.directory_of(claim), "names": kubelet.names,
                             "group": spec["securityContext"]["fsGroup"], "address": self.address}
        if self.pod.container["securityContext"]["readOnlyRootFilesystem"]:
            commands += "mount -o remount,ro,bind %s\n" % ROOT_OF_POD
        printed, status = self.machine.run(commands)
        assert (printed, status) == ("", 0), printed
        self.pod.start()

    def report(self):
        """Tells the API server whether the pod is ready, when that changes."""
        alive, ready = (status == "200" for status in self.pod.probes())
        if ready == self.ready:
            return
        self.ready = ready
        self.kubelet.api.call("PATCH", "%s/%s/status" % (PODS, self.pod.name), {"status": {
            "phase": "Running", "podIP": self.address, "podIPs": [{"ip": self.address}],
            "conditions": [condition("PodScheduled", True), condition("Initialized", True),
                           condition("ContainersReady", ready), condition("Ready", ready)],
            "containerStatuses": [{"name": "lockstep", "image": self.pod.container["image"], "imageID": "", "ready": ready,
                                   "started": alive, "restartCount": 0, "state": {"running": {"startedAt": None}}}]}}, MERGE)

    def fail(self):
        """Its pod is killed, and nothing happens here until come_back()."""
        self.machine.run("kill -9 $pod; wait $pod\n")
        self.report()
        self.is_down = True

    def come_back(self):
        self.is_down = False
        self.pod.start()

    def stop(self):
        """As a deleted pod ends: the preStop hook, then SIGTERM, and time for the rest. Call it until the pod is gone."""
        if not self.is_stopping:
            self.is_stopping = True
            self.pod.begin_pre_stop()
        if self.pod.pre_stop_runs():
            return
        self.is_stopping = False
        printed, status = self.machine.run("kill $pod; wait $pod\n", timeout=60)
        assert status in (0, 143), "%s ended with status %d: %s\n%s" % (self.pod.name, status, printed, self.pod.log())
        printed, status = self.machine.run(END)
        assert status == 0, printed
        self.kubelet.api.call("DELETE", "%s/%s" % (PODS, self.pod.name), {
            "apiVersion": "v1", "kind": "DeleteOptions", "gracePeriodSeconds": 0, "preconditions": {"uid": self.uid}})
        self.pod = self.uid = None


class Kubelet:
    """All hosts. step() does what is to do now."""

    def __init__(self, api, machines, image, directory):
        self.api, self.image, self.dir = api, image, directory
        self.addresses = 10  # the machines themselves have the first ones
        self.names = os.path.join(directory, "hosts")
        self.served = os.path.join(directory, "served")  # a file with the addresses behind the service for clients
        self.write_names([])
        self.hosts = [Host(self, machine) for machine in machines]
        for host in self.hosts:
            self._register(host)

    def _register(self, host):
        self.api.create("/api/v1/nodes", "Node", host.name, metadata={"labels": {"kubernetes.io/hostname": host.name}})
        room = {"cpu": "4", "memory": "8Gi", "pods": "10"}
        self.api.call("PATCH", "/api/v1/nodes/" + host.name, {"spec": {"taints": None}}, MERGE)
        self.api.call("PATCH", "/api/v1/nodes/%s/status" % host.name, {"status": {
            "capacity": room, "allocatable": room, "conditions": [condition("Ready", True)]}}, MERGE)
        volume = os.path.join(self.dir, "volume-" + host.name)
        os.mkdir(volume)
        self.api.create("/api/v1/persistentvolumes", "PersistentVolume", "volume-" + host.name, spec={
            "capacity": {"storage": "10Gi"}, "accessModes": ["ReadWriteOnce"], "hostPath": {"path": volume}})

    def new_address(self):
        self.addresses += 1
        return "10.0.0.%d" % self.addresses

    def directory_of(self, claim):
        claimed = self.api.call("GET", "/api/v1/namespaces/default/persistentvolumeclaims/" + claim)
        return self.api.call("GET", "/api/v1/persistentvolumes/" + claimed["spec"]["volumeName"])["spec"]["hostPath"]["path"]

    def look_up(self, kind, name, key):
        """What a pod's specification refers to."""
        if kind == "field":
            assert key == "metadata.name", key
            return name
        found = self.api.call("GET", "/api/v1/namespaces/default/%ss/%s" % (kind.lower(), name))["data"][key]
        return base64.b64decode(found).decode() if kind == "secret" else found

    def endpoints(self, service):
        """Those that are ready: [(name of the pod, address)]"""
        slices = self.api.call("GET", "/apis/discovery.k8s.io/v1/namespaces/default/endpointslices?labelSelector="
                               "kubernetes.io/service-name%3D" + service)["items"]
        return [(endpoint.get("hostname"), endpoint["addresses"][0]) for piece in slices
                for endpoint in piece["endpoints"] or [] if endpoint["conditions"]["ready"]]

    def write_names(self, names):
        """`names`: [(address, pod or None, service)]"""
        self.names_known = {pod for _, pod, _ in names}
        lines = ["%s %s%s.default.svc" % (address, pod + "." if pod else "", service) for address, pod, service in names]
        with open(self.names, "w", encoding="utf-8") as file:  # the same file, because pods have mounted it
            file.write("".join(line + "\n" for line in ["127.0.0.1 localhost"] + lines))

    def step(self):
        pods = self.api.call("GET", PODS)["items"]
        for host in self.hosts:
            wanted = next((pod for pod in pods if pod["spec"].get("nodeName") == host.name), None)
            if host.is_down:
                continue
            if host.pod is None and wanted is not None:
                host.start(wanted)
            elif host.pod is not None and "deletionTimestamp" in wanted["metadata"]:
                host.stop()
            elif host.pod is not None:
                host.report()
        services = self.api.call("GET", "/api/v1/namespaces/default/services")["items"]
        names = []
        for service in (service["metadata"]["name"] for service in services):
            found = self.endpoints(service)
            names += [(address, pod, service) for pod, address in found if pod]
            names += [(address, None, service) for _, address in found[:1]]
        self.write_names(names)
        with open(self.served + ".new", "w", encoding="utf-8") as file:
            file.write(" ".join(address for _, address in self.endpoints("lockstep")))
        os.replace(self.served + ".new", self.served)
