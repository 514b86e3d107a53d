"""What a node reports to systemd, which these tests play, and the failures after which its unit starts it again.
`./dev machine` has the real systemd."""

import contextlib
import os
import re
import signal
import socket
import uuid
from pathlib import Path

from cleanup import cleaned_up
from cluster import HOST, PATIENCE, ROOT, Cluster, Process, free_ports, lockstepd_path
from harness import cluster_test, expect, expect_equal, test
from test_configuration import ABSENT, run, scratch
from test_restart import run as lockstep
from test_spares import Spare

WATCHDOG_US = "500000"
UNIT = dict(re.findall(r"^(\w+)=(.*)", Path(ROOT, "cmd/lockstepd/lockstepd.service.in").read_text(), re.M))


class Systemd(contextlib.AbstractContextManager):
    """Receives notifications, by default on an abstract socket."""

    def __init__(self, path=None, **variables):
        path = str(path or f"@{uuid.uuid4().hex}")
        self.socket = socket.socket(socket.AF_UNIX, socket.SOCK_DGRAM)
        self.socket.bind(re.sub("^@", "\0", path))
        self.socket.settimeout(PATIENCE)
        self.env = {**os.environ, "NOTIFY_SOCKET": path, "WATCHDOG_USEC": WATCHDOG_US, **variables}

    def __exit__(self, *unused):
        self.socket.close()

    def receive(self):
        return dict(line.split("=", 1) for line in self.socket.recv(4096).decode().split("\n"))

    def expect(self, **wanted):
        """The next message, apart from pings."""
        while (message := self.receive()) == {"WATCHDOG": "1"}:
            pass
        message.pop("MONOTONIC_USEC", None)
        expect_equal(message, wanted, "the notification")

    def expect_start(self):
        self.expect(STATUS="starting")
        self.expect(READY="1", WATCHDOG_USEC=WATCHDOG_US, STATUS="running")


@test
def systemd_learns_of_start_reload_and_stop():
    """The node is ready when its ports are open, although it has no peers and waits for `lockstep init`."""
    expect_equal((UNIT["Type"], UNIT["TimeoutStartSec"], "WatchdogSec" in UNIT), ("notify", "infinity", True), "the unit")
    cluster, (health,) = Cluster(3), free_ports(1)
    with cleaned_up(cluster), scratch() as folder, Systemd(folder / "notify") as systemd:
        node = cluster.nodes[0].start(["--wait-for-init", "yes", "--health-port", health], env=systemd.env)
        systemd.expect_start()
        for port in (node.port, node.peer_port, health):
            socket.create_connection((HOST, port), PATIENCE).close()
        for _ in range(3):
            expect_equal(systemd.receive(), {"WATCHDOG": "1"}, "a ping")
        node.process.signal(signal.SIGHUP)
        systemd.expect(RELOADING="1")
        systemd.expect(READY="1")
        node.process.signal(signal.SIGTERM)
        systemd.expect(STOPPING="1", WATCHDOG_USEC="0", STATUS="stopping")
        expect_equal(node.process.wait(), 0, "the exit code")


@test
def systemd_sees_no_stop_in_a_restart():
    """After STOPPING it would kill the node. The children that check the program report nothing."""
    cluster = Cluster(1)
    with cleaned_up(cluster), Systemd(WATCHDOG_USEC="600000000") as systemd:  # so slow that no pings fill the socket
        running = {"READY": "1", "WATCHDOG_USEC": "600000000", "STATUS": "running"}
        cluster.nodes[0].start(env=systemd.env)
        systemd.expect(STATUS="starting")
        systemd.expect(**running)
        cluster.start()
        lockstep(cluster, "restart")
        systemd.expect(WATCHDOG_USEC="0", STATUS="restarting")
        systemd.expect(STATUS="starting")
        systemd.expect(**running)


@cluster_test(1)
def systemd_does_not_wait_for_other_nodes(cluster):
    """A spare, and a node whose cluster does not answer, have no event loop that could feed the watchdog."""
    spare = Spare(cluster, 2, cluster.nodes[0])
    with Systemd() as systemd, contextlib.ExitStack() as end:
        end.callback(spare.start(env=systemd.env).kill)
        systemd.expect(STATUS="starting")
        systemd.expect(READY="1", WATCHDOG_USEC="0", STATUS="waiting as a spare")
    with Systemd() as systemd, scratch() as folder, contextlib.ExitStack() as end:
        argv = [lockstepd_path(), "--id", 2, "--dir", folder / "data", "--join", f"{HOST}:{free_ports(1)[0]}"]
        end.callback(Process(argv, folder / "log", env=systemd.env).kill)
        systemd.expect(STATUS="starting")
        systemd.expect(READY="1", WATCHDOG_USEC="0", STATUS="waiting for an answer from the cluster")


@test
def systemd_watchdog_of_another_process_is_left_alone():
    cluster = Cluster(1)
    with cleaned_up(cluster), Systemd(WATCHDOG_PID=str(os.getpid())) as systemd:
        node = cluster.nodes[0].start(env=systemd.env)
        systemd.expect(STATUS="starting")
        systemd.expect(READY="1", STATUS="running")
        node.process.signal(signal.SIGTERM)
        expect_equal(systemd.receive(), {"STOPPING": "1", "STATUS": "stopping"}, "the next message")


@test
def systemd_keeps_a_node_whose_child_ran_out_of_memory():
    expect_equal(UNIT.get("OOMPolicy"), "continue", "OOMPolicy")


@test
def systemd_retries_while_an_address_is_missing():
    """But not if `bind` is wrong on every machine. The name is a form of ABSENT that needs no name server."""
    name, ports = "0xc0000201", free_ports(2)
    spare = ["--spare", f"{HOST}:{ports[0]}:{ports[1]}", "--join", f"{HOST}:{ports[0]}"]
    expect("69" not in UNIT["RestartPreventExitStatus"].split(), "the unit gives up after 69")
    with scratch() as folder:
        argv = [lockstepd_path(), "--dir", folder, "--port", ports[0], "--peer-port", ports[1]]
        for bind, wanted in ((name, 69), (f"{HOST} {name}", 69), (ABSENT, 69), (f"-{ABSENT}", 69),
                             (" ".join(f"127.0.0.{n}" for n in range(1, 18)), 78)):
            for flags in ([], spare):
                code, _, text = run(*argv, "--bind", bind, *flags)
                expect(code == wanted and "bind " in text and bind.split()[-1] in text, "%s: %d, %s", bind, code, text)
        for launcher, wanted in (("systemd", 69), ("", 78)):  # no name server is asked for so long a label
            code, _, text = run("env", f"LOCKSTEP_LAUNCHER={launcher}", *argv, "--bind", "a" * 64 + ".invalid")
            expect(code == wanted and "bind aaa" in text, "a name that does not resolve: %d, %s", code, text)
        with socket.create_server((HOST, ports[1])):
            code, _, text = run(*argv, *spare)
            expect(code == 69 and "address in use" in text, "a spare whose port is in use: %d, %s", code, text)
