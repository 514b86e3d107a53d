"""Runs a function in network, mount and process namespaces of its own. It has no route out, its ports collide with nobody's,
and its mounts and processes end with it."""

import ctypes
import json
import os
import signal
import subprocess
import tempfile
import traceback

import cluster
import privileges
from harness import call_with_threads, expect

CLONE_NEWNS, CLONE_NEWPID, CLONE_NEWNET, PR_SET_PDEATHSIG = 0x20000, 0x20000000, 0x40000000, 1
LIBC = ctypes.CDLL(None, use_errno=True)


def shell(script, *arguments):
    """The script gets the arguments as $1, $2, ..., and must succeed."""
    done = subprocess.run(["sh", "-ec", script, "sh", *map(str, arguments)], capture_output=True, text=True, check=False)
    expect(done.returncode == 0, "%s %s: %s", script, arguments, done.stderr)


def in_child(function):
    """Calls the function in a child that dies with this process, and waits for it."""
    pid = os.fork()
    if pid == 0:
        try:
            LIBC.prctl(PR_SET_PDEATHSIG, signal.SIGKILL)
            function()
        except BaseException:
            traceback.print_exc()
        finally:
            os._exit(0)
    try:
        os.waitpid(pid, 0)
    except BaseException:
        os.kill(pid, signal.SIGKILL)
        os.waitpid(pid, 0)
        raise


def isolated(function):
    """Returns function(directory), which must fit into JSON. The directory is an empty file system in memory."""
    privileges.require(privileges.MACHINES)
    with tempfile.TemporaryDirectory(prefix="kubernetes-") as directory, tempfile.TemporaryFile("w+") as report:

        def enter():
            if LIBC.unshare(CLONE_NEWNS | CLONE_NEWPID | CLONE_NEWNET) != 0:
                raise OSError(ctypes.get_errno(), "unshare")
            in_child(run)  # only children are in the new process namespace

        def run():
            try:
                shell('mount --make-rprivate /; mount -t proc none /proc; mount -t tmpfs -o size=6g,mode=755 none "$1"',
                      directory)
                outcome = {"result": call_with_threads(function, directory)}
            except Exception:
                outcome = {"failure": traceback.format_exc()}
            json.dump(outcome | {"retries": cluster.retries}, report)
            report.flush()

        in_child(enter)
        report.seek(0)
        text = report.read()
    expect(text, "the test's process ended without a result")
    outcome = json.loads(text)
    cluster.retries[:] = outcome["retries"]
    expect("result" in outcome, "%s", outcome.get("failure"))
    return outcome["result"]
