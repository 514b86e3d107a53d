"""The check of the host at the start of a node."""

import os
import re
import shutil
import subprocess
import tempfile

from cleanup import cleaned_up
from cluster import HOST, Cluster, free_ports, lockstep_path, lockstepd_path, release_ports, sanitizer, wait_for
from harness import Skip, cluster_test, expect, expect_equal, test


@test
def the_first_log_line_has_the_version_and_all_ports():
    ports = free_ports(3)
    named = dict(zip(("health-port", "sentinel-port", "memcached-port"), ports))
    with Cluster(1, flags=[word for name, port in named.items() for word in ("--" + name, port)]) as cluster:
        node = cluster.nodes[0]
        line = node.log_text().splitlines()[0]
        expect("lockstepd %s starts" % node.info()["lockstep_version"] in line, "the version: %s", line)
        for name, port in (named | {"port": node.port, "peer-port": node.peer_port}).items():
            expect(" %s %d" % (name, port) in line, "%s: %s", name, line)
    release_ports(ports)


@cluster_test(3)
def a_data_directory_in_memory_is_a_warning(cluster):
    def status():
        return subprocess.run([lockstep_path(), "status", "--addr", "%s:%d" % (HOST, cluster.leader().port)],
                              capture_output=True, text=True)

    node = cluster.followers()[0]
    node.stop()
    with tempfile.TemporaryDirectory(dir="/dev/shm") as memory:
        os.symlink(shutil.move(node.dir, memory), node.dir)
        node.start(env=dict(os.environ, LOCKSTEP_DISPOSABLE_DATA=""))
        wait_for(lambda: "node %d is in memory" % node.id in status().stdout, what="the warning in status")
        wait_for(lambda: status().returncode == 0, what="the exit code of a healthy cluster")
        expect_equal(node.log_text().count("is in memory"), 1, "warnings in the log")
        node.restart()
        wait_for(lambda: "is in memory" not in status().stdout, what="no warning for disposable data")
        node.stop()
        os.unlink(node.dir)


@test
def a_thread_that_cannot_start_is_reported_as_that():
    """The limit on threads rises until the node starts. It holds for no root, and counts all processes of a user."""
    if os.getuid() != 0 or sanitizer():
        raise Skip("needs root, to run as a user of its own, and no sanitizer's threads")
    user, cluster = 1_000_000 + os.getpid(), Cluster(1)
    node = cluster.nodes[0]
    with cleaned_up(cluster), tempfile.TemporaryDirectory() as home:
        os.chown(home, user, user)
        program = shutil.copy(lockstepd_path(), home)
        for limit in range(1, 40):
            argv = ["prlimit", "--nproc=%d" % limit, program, "--dir", "%s/%d" % (home, limit), "--io-threads", "2",
                    "--tier-dir", home, "--tier-size", "64mb", "--port", str(node.port), "--peer-port", str(node.peer_port)]
            log = ""
            with subprocess.Popen(argv, user=user, stderr=subprocess.PIPE, text=True) as process:
                for line in process.stderr:
                    log += line
                    if line.endswith(" ready\n"):
                        process.kill()
                        expect(limit > 1, "the limit has no effect")
                        return
            expect(process.returncode > 0 and re.search("threads? .*can't be started", log) and "data directory" not in log,
                   "with %d threads, exit code %d: %s", limit, process.returncode, log)
        raise AssertionError("the node never starts")
