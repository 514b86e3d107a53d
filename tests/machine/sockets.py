"""Version 2 of cgroups charges the kernel's buffers of sockets to a node's memory limit."""

import argparse

from harness import expect_equal
from qemu import HERE, Terminal, running
from service import SERVES

CGROUP = "/sys/fs/cgroup/node"
SETUP = f"""dpkg-deb --extract lockstep.deb package
    mount -t cgroup2 none /sys/fs/cgroup; echo +memory >/sys/fs/cgroup/cgroup.subtree_control; mkdir {CGROUP}"""
START = (f"(ulimit -n 20000; echo $BASHPID >{CGROUP}/cgroup.procs;"
         " exec package/usr/bin/lockstepd --id 1 --dir data --unixsocket $PWD/socket"
         " --election-timeout-ms 5000 >>node.log 2>&1) & echo $!")
CROWDS = [("mixed", 2600)] + [(kind, n) for n in (30, 300, 2000) for kind in ("get", "subscribe", "send", "block")]
CROWDS += [("grown", 500), ("unix", 600), ("quit", 3000), ("block", 6000)]


def start_full(shell: Terminal, mib: int) -> str:
    """Returns the node's process id."""
    pid = shell.succeed(f"echo {mib}M >{CGROUP}/memory.max; {START}")
    shell.wait_until(SERVES)
    expect_equal(shell.succeed(f"python3 client.py fill 7379 {mib * 8}"), "+OK -OOM", "the replies to the first writes")
    shell.succeed("redis-cli -p 7379 DEL 1 2 3")
    return pid


def sockets(options: argparse.Namespace) -> str:
    """a full node survives clients that don't read, or send too fast, although their sockets count towards its limit"""
    files = {"lockstep.deb": options.package, "crowd.py": HERE / "guest/crowd.py"}
    with running("sockets", files, has_systemd=False) as guest:
        shell = guest.terminals[0]
        shell.succeed(SETUP)
        pid = start_full(shell, 128)
        disconnected = []
        for kind, n_clients in CROWDS:
            disconnected.append(f"{kind} {shell.succeed(f'python3 crowd.py {pid} {kind} {n_clients}')}/{n_clients}")
            shell.wait_until(f"{SERVES} || ! kill -0 {pid}")
            expect_equal(shell.succeed(f"grep 'oom_kill ' {CGROUP}/memory.events"), "oom_kill 0", "the cgroup's events")
    return "disconnected: " + ", ".join(disconnected)
