"""A real Kubernetes without machines: etcd, the API server, the scheduler and the controllers. RBAC is on, and all
namespaces enforce the restricted Pod Security Standard. It needs the network of pod_network.py, and its programs in PATH."""

import http.client
import json
import secrets
import ssl
import threading

from cluster import Process, wait_for
from harness import expect
from isolation import shell

PATIENCE = 300  # these programs take their time on a busy machine
PORT = 6443
# No controller for nodes: nobody renews their leases, and it would take the pods away.
CONTROLLERS = ("statefulset deployment replicaset job cronjob ttl-after-finished disruption endpointslice namespace "
               "persistentvolume-binder persistentvolumeclaim-protection serviceaccount garbage-collector "
               "root-ca-certificate-publisher clusterrole-aggregation taint-eviction pod-garbage-collector").split()
ADMISSION = {"apiVersion": "apiserver.config.k8s.io/v1", "kind": "AdmissionConfiguration", "plugins": [{
    "name": "PodSecurity", "configuration": {"apiVersion": "pod-security.admission.config.k8s.io/v1",
                                             "kind": "PodSecurityConfiguration", "defaults": {"enforce": "restricted"}}}]}


class ApiError(Exception):
    """An answer that is no success. .code is its HTTP status."""

    def __init__(self, code, text):
        super().__init__("%d: %s" % (code, text))
        self.code = code


def path_of(plural, item):
    """Of an object of the core API that has a namespace."""
    return "/api/v1/namespaces/%s/%s/%s" % (item["metadata"]["namespace"], plural, item["metadata"]["name"])


class ControlPlane:
    """call() talks to the API server, as its administrator."""

    def __init__(self, directory, logs, family):
        self.family, self.host = family, family.gateway
        self.dir, self.logs, self.processes, self.failures = directory, logs, [], []
        self.token, self.kubeconfig = secrets.token_hex(16), directory / "kubeconfig"
        directory.mkdir(mode=0o700)
        self._configure()
        self.context = ssl.create_default_context(cafile=directory / "server.crt")
        self._start()

    def _configure(self):
        shell('cd "$1"; openssl ecparam -name prime256v1 -genkey -noout -out server.key\n'
              'openssl req -x509 -key server.key -out server.crt -subj /CN=kubernetes -addext "subjectAltName=$2"',
              self.dir, f"IP:{self.host},IP:{self.family.api_service},DNS:kubernetes.default.svc")
        (self.dir / "tokens.csv").write_text(f'{self.token},test,1,"system:masters"\n')
        (self.dir / "admission.json").write_text(json.dumps(ADMISSION))
        server = f"https://[{self.host}]:{PORT}" if ":" in self.host else f"https://{self.host}:{PORT}"
        self.kubeconfig.touch(mode=0o600)
        self.kubeconfig.write_text(json.dumps({
            "apiVersion": "v1", "kind": "Config", "current-context": "test",
            "users": [{"name": "test", "user": {"token": self.token}}],
            "contexts": [{"name": "test", "context": {"cluster": "test", "user": "test"}}],
            "clusters": [{"name": "test", "cluster": {"server": server,
                                                      "certificate-authority": str(self.dir / "server.crt")}}]}))

    def _run(self, program, *flags):
        self.processes.append(Process([program, *flags], self.logs / (program + ".log"), cwd=self.dir))

    def _start(self):
        self._run("etcd", "--data-dir=etcd")
        self._run("kube-apiserver", "--etcd-servers=http://127.0.0.1:2379", "--bind-address=" + self.host,
                  "--advertise-address=" + self.host, f"--secure-port={PORT}", "--tls-cert-file=server.crt",
                  "--tls-private-key-file=server.key", "--token-auth-file=tokens.csv", "--authorization-mode=RBAC",
                  "--admission-control-config-file=admission.json", "--service-cluster-ip-range=" + self.family.services,
                  "--service-account-issuer=https://kubernetes.default.svc", "--service-account-key-file=server.key",
                  "--service-account-signing-key-file=server.key")
        self.wait(lambda: self.call("GET", "/readyz", parse=False) == b"ok", "the API server")
        common = [f"--kubeconfig={self.kubeconfig}", "--leader-elect=false", "--secure-port=0"]
        self._run("kube-controller-manager", "--root-ca-file=server.crt", "--pvclaimbinder-sync-period=2s", *common,
                  "--controllers=" + ",".join(name + "-controller" for name in CONTROLLERS))
        # The scheduler can miss a claim that is bound within milliseconds, and would then try its pod only after 5 minutes.
        self._run("kube-scheduler", "--pod-max-in-unschedulable-pods-duration=5s", *common)
        self.wait(lambda: self.call("GET", "/api/v1/namespaces/default/serviceaccounts/default"), "the controllers")

    def in_background(self, function):
        """Runs a part of the test bed in a thread. If that fails, so does check()."""

        def run():
            try:
                function()
            except Exception as error:
                self.failures.append(error)

        threading.Thread(target=run, daemon=True).start()

    def check(self):
        for process in self.processes:
            expect(process.alive(), "%s has ended: see %s", process.argv[0], process.log_path)
        if self.failures:
            raise AssertionError("the test bed has failed") from self.failures[0]

    def wait(self, condition, what, timeout=PATIENCE):
        """Until it is true. As long as the API refuses a call, it is not."""

        def true_now():
            try:
                return condition()
            except (ApiError, http.client.HTTPException) as error:
                raise OSError(error) from error

        return wait_for(true_now, timeout=timeout, what=what, interval=0.3, check=self.check)

    def request(self, method, path, body=None, timeout=60):
        """The open response. A PATCH replaces the given fields."""
        connection = http.client.HTTPSConnection(self.host, PORT, context=self.context, timeout=timeout)
        connection.request(method, path, None if body is None else json.dumps(body), {
            "Authorization": "Bearer " + self.token, "Connection": "close",
            "Content-Type": "application/merge-patch+json" if method == "PATCH" else "application/json"})
        response = connection.getresponse()
        if response.status >= 300:
            raise ApiError(response.status, response.read().decode("utf-8", "replace"))
        return response

    def call(self, method, path, body=None, parse=True):
        with self.request(method, path, body) as response:
            return json.load(response) if parse else response.read()

    def call_unless_gone(self, method, path, body):
        """For an object that may be deleted, or replaced by one with another uid, at any moment. Then it returns None."""
        try:
            return self.call(method, path, body)
        except ApiError as error:
            if error.code in (404, 409) or "metadata.uid" in str(error):
                return None
            raise


class Mirror:
    """A copy of a collection of the API, which a watch keeps current."""

    def __init__(self, api, path):
        self.api, self.path, self.objects = api, path, {}
        api.in_background(self._follow)

    def _follow(self):
        def key(item):
            return item["metadata"].get("namespace"), item["metadata"]["name"]

        while True:  # the server may end a watch at any time
            listed = self.api.call("GET", self.path)
            self.objects = {key(item): item for item in listed["items"]}
            query = "?watch=true&resourceVersion=" + listed["metadata"]["resourceVersion"]
            with self.api.request("GET", self.path + query, timeout=None) as events:
                for event in map(json.loads, events):
                    if event["type"] == "DELETED":
                        del self.objects[key(event["object"])]
                    elif event["type"] != "ERROR":
                        self.objects[key(event["object"])] = event["object"]

    def get(self, namespace, name):
        return self.objects.get((namespace, name))

    def all(self):
        return list(self.objects.values())
