"""Stands in for a container runtime. A container has its own root directory, user and process namespace, in which its
command is process 1. Resource limits and seccomp profiles are not applied."""

import contextlib
import http.client
import os
import signal
import socket
import subprocess
import time
from pathlib import Path

from cluster import wait_for
from isolation import shell
from pod_inputs import Missing, expand

BACKOFF_S_MAX = 10
DEVICES = """cd "$1"; mkdir -p proc dev etc; mount -t tmpfs -o mode=755 none dev
cp -a /dev/null /dev/zero /dev/random /dev/urandom /dev/fd /dev/stdin /dev/stdout /dev/stderr dev"""


def timestamp():
    return time.strftime("%Y-%m-%dT%H:%M:%SZ", time.gmtime())


class Probe:
    """A container that has no such probe passes it."""

    def __init__(self, container, kind, passes):
        self.container, self.spec = container, container.spec.get(kind, {})
        self.passes, self.failures = passes or not self.spec, 0
        self.due = time.monotonic() + self.spec.get("initialDelaySeconds", 0)

    def has_failed(self):
        return self.failures >= self.spec.get("failureThreshold", 1)

    def update(self):
        if self.spec and time.monotonic() >= self.due:
            self.due = time.monotonic() + self.spec["periodSeconds"]
            try:
                self.failures = 0 if self._succeeds(self.spec["timeoutSeconds"]) else self.failures + 1
            except (OSError, http.client.HTTPException, subprocess.TimeoutExpired):
                self.failures += 1
            self.passes = self.failures == 0 or (self.passes and not self.has_failed())

    def _succeeds(self, timeout):
        if "exec" in self.spec:
            return self.container.run(*self.spec["exec"]["command"], timeout=timeout)[1] == 0
        action = self.spec.get("httpGet") or self.spec["tcpSocket"]
        named = {port.get("name"): port["containerPort"] for port in self.container.spec.get("ports", [])}
        target = self.container.pod.address, named.get(action["port"], action["port"])
        if "tcpSocket" in self.spec:
            socket.create_connection(target, timeout).close()
            return True
        with contextlib.closing(http.client.HTTPConnection(*target, timeout=timeout)) as connection:
            connection.request("GET", action["path"])
            return 200 <= connection.getresponse().status < 400


class Container:
    def __init__(self, pod, spec):
        self.pod, self.spec, self.root = pod, spec, pod.dir / ("root-" + spec["name"])
        self.security = pod.object["spec"].get("securityContext", {}) | spec.get("securityContext", {})
        self.process = self.pid = self.hook = self.exit_code = None
        self.running = self.ready = self.is_signaled = False
        self.starts, self.restart_at, self.state = 0, 0, {"waiting": {"reason": "ContainerCreating"}}

    def _bind(self, source, place, is_read_only=False):
        shell('if [ -d "$1" ]; then mkdir -p "$2"; else mkdir -p "${2%/*}"; touch "$2"; fi; mount --bind -o "$3" "$1" "$2"',
              source, self._inside(place), "ro" if is_read_only else "rw")

    def _inside(self, place):
        """In Debian, /var/run is an absolute link, which would lead out of the root."""
        if place.startswith("/var/run/") and (self.root / "var/run").is_symlink():
            place = place.removeprefix("/var")
        path = (self.root / place.lstrip("/")).resolve()
        assert path.is_relative_to(self.root.resolve()), place
        return path

    def _make_root(self, image):
        image.mount(self.root)
        shell(DEVICES, self.root)
        self._inside("/etc/resolv.conf").write_text(self.pod.kubelet.network.resolv_conf(self.pod.namespace))
        self._inside("/etc/hosts").write_text(self.pod.hosts_file())
        self._inside("/etc/nsswitch.conf").write_text("hosts: files dns\n")
        for mount in sorted(self.spec.get("volumeMounts", []), key=lambda mount: mount["mountPath"]):
            source = self.pod.volumes[mount["name"]] / mount.get("subPath", "")
            self._bind(source, mount["mountPath"], mount.get("readOnly"))
        self.message = self.root.with_suffix(".message")
        self.message.touch()
        self.message.chmod(0o666)
        self._bind(self.message, self.spec["terminationMessagePath"])
        if self.security.get("readOnlyRootFilesystem"):
            shell('mount -o remount,bind,ro "$1"', self.root)

    def start(self):
        image = self.pod.kubelet.registry.pull(self.spec["image"])
        if image is None:
            self.state = {"waiting": {"reason": "ImagePullBackOff"}}
            return
        try:
            variables = self.pod.inputs.variables(self.spec)
        except Missing as missing:
            self.state = {"waiting": {"reason": "CreateContainerConfigError", "message": f"not found: {missing}"}}
            return
        if not self.starts:
            self._make_root(image)
        user, group = image.config["User"].split(":")
        user, group = self.security.get("runAsUser", user), self.security.get("runAsGroup", group)
        self.entry = ["chroot", f"--userspec=+{user}:+{group}", f"--groups=+{self.security.get('fsGroup', group)}",
                      self.root, "/usr/bin/env", "-i", "-C", self.spec.get("workingDir", image.config["WorkingDir"]),
                      *image.config["Env"], *map("=".join, variables.items())]
        words = self.spec.get("command", image.config["Entrypoint"]) + self.spec.get("args", [])
        self.process = self._spawn(["nsenter", "--net", "--uts", f"--target={self.pod.sandbox.pid}", "unshare", "--pid",
                                    "--kill-child", f"--mount-proc={self.root}/proc", *self.entry,
                                    *(expand(word, variables) for word in words)])
        wait_for(lambda: self.process.poll() is not None or self._has_entered(), what="the container's first process")
        self.startup, self.readiness = Probe(self, "startupProbe", False), Probe(self, "readinessProbe", False)
        self.liveness = Probe(self, "livenessProbe", True)
        self.starts, self.exit_code, self.state = self.starts + 1, None, {"running": {"startedAt": timestamp()}}
        self.running = True

    def _has_entered(self):
        children = Path(f"/proc/{self.process.pid}/task/{self.process.pid}/children").read_text()
        self.pid = int(children) if children else None
        return self.pid and os.path.samefile(f"/proc/{self.pid}/root", self.root)

    def _spawn(self, command):
        with open(self.pod.log_path, "ab") as log:
            return subprocess.Popen(command, stdin=subprocess.DEVNULL, stdout=log, stderr=log, start_new_session=True)

    def _exec(self, words):
        return ["nsenter", "--net", "--uts", "--mount", "--pid", f"--target={self.pid}", *self.entry, *map(str, words)]

    def run(self, *words, timeout=120):
        done = subprocess.run(self._exec(words), stdin=subprocess.DEVNULL, stdout=subprocess.PIPE, stderr=subprocess.STDOUT,
                              text=True, timeout=timeout, check=False)
        return done.stdout, done.returncode

    def send(self, number):
        if self.running and self.pid:
            with contextlib.suppress(ProcessLookupError):
                os.kill(self.pid, number)

    def stop(self, left_s):
        """A step of the preStop hook, SIGTERM and SIGKILL. `left_s` is the rest of the grace period."""
        action = self.spec.get("lifecycle", {}).get("preStop")
        if action and not self.hook:
            self.hook = self._spawn(self._exec(action["exec"]["command"]))
        if not self.is_signaled and (not action or self.hook.poll() is not None or left_s < 0):
            self.is_signaled = True
            self.send(signal.SIGTERM)
        if left_s < -2:  # Kubernetes adds these seconds, too
            self.send(signal.SIGKILL)

    def observe(self):
        """Runs the probes that are due, and notices the end."""
        code = self.process.poll()
        if code is None:
            for probe in (self.readiness, self.liveness) if self.startup.passes else (self.startup,):
                probe.update()
            self.ready = self.startup.passes and self.readiness.passes
            if self.startup.has_failed() or (self.liveness.has_failed() and not self.pod.is_deleted()):
                self.send(signal.SIGKILL)
            return
        message = self.message.read_text()
        if code and not message and self.spec["terminationMessagePolicy"] == "FallbackToLogsOnError":
            message = self.pod.log()[-2048:]
        self.exit_code, self.running, self.ready = code if code >= 0 else 128 - code, False, False
        self.restart_at = time.monotonic() + min(self.starts, BACKOFF_S_MAX)
        self.state = {"terminated": self.state["running"] | {"exitCode": self.exit_code, "finishedAt": timestamp(),
                                                             "reason": "Error" if code else "Completed", "message": message}}

    def status(self):
        return {"name": self.spec["name"], "image": self.spec["image"], "imageID": "", "ready": self.ready,
                "started": self.running and self.startup.passes, "restartCount": max(self.starts - 1, 0),
                "state": self.state}
