"""The package's unit with a single node: its failures, and its memory limit."""

import argparse

from disk import Disk
from harness import expect, expect_equal
from qemu import Terminal, running

INSTALL = "dpkg --force-unsafe-io --path-exclude='/usr/share/doc/*' --install lockstep.deb"
SERVES = "redis-cli -p 7379 SET probe 1 | grep OK"
OOM_KILLS = "sed -n 's/^oom_kill //p' /sys/fs/cgroup/system.slice/lockstepd.service/memory.events"
SLOW_RDB = "redis-cli -p 7379 --rdb - 2>/dev/null | while [ $(head -c 300000 | wc -c) != 0 ]; do sleep 2; done &"


def unit(shell: Terminal, name: str) -> str:
    return shell.succeed(f"systemctl show --value --property {name} lockstepd")


def configure(shell: Terminal, *lines: str) -> None:
    shell.succeed("cat >/etc/lockstep.conf <<END\nid 1\ndir /var/lib/lockstep\n%s\nEND\n" % "\n".join(lines))


def expect_pings(shell: Terminal) -> None:
    """systemd takes a ping of the node as a sign of life."""
    pid, last = unit(shell, "MainPID"), unit(shell, "WatchdogTimestampMonotonic")
    shell.wait_until(f"[ $(systemctl show --value --property WatchdogTimestampMonotonic lockstepd) != {last} ]")
    expect_equal((unit(shell, "MainPID"), unit(shell, "WatchdogUSec")), (pid, "1min"), "the process and its watchdog")


def name_comes_late(shell: Terminal) -> None:
    configure(shell, "bind 127.0.0.1 node8")
    expect(shell.run("systemctl start lockstepd")[1] != 0, "systemctl start has succeeded without the name")
    shell.succeed("echo 10.0.0.8 node8 >>/etc/hosts")
    shell.wait_until("journalctl -u lockstepd | grep 'bind node8: no interface'")
    shell.succeed("ip address add 10.0.0.8/32 dev lo")
    shell.wait_until(SERVES.replace("-p", "-h node8 -p"))


def node_hangs(shell: Terminal) -> None:
    shell.succeed("systemctl restart lockstepd; : </dev/tcp/127.0.0.1/7379; systemctl reload lockstepd")
    expect_pings(shell)
    shell.succeed(f"kill -STOP {unit(shell, 'MainPID')}")
    shell.wait_until("journalctl -u lockstepd | grep 'Watchdog timeout'")
    shell.wait_until(SERVES)


def restore_to_a_new_volume(shell: Terminal) -> None:
    """The volume is root's, and has a lost+found. The second restore finds a node there."""
    shell.succeed("lockstep cli SET greeting hello; lockstep backup one.snap; systemctl stop lockstepd\n"
                  "mkfs.ext4 -q -J size=8 /dev/vdb; mount /dev/vdb /var/lib/lockstep")
    for flag in ("", "--set-aside"):
        shell.succeed(f"lockstep restore one.snap --to /var/lib/lockstep {flag} --id 1 --nodes 1=127.0.0.1:7379\n"
                      "systemctl start lockstepd")
        shell.wait_until("lockstep cli GET greeting | grep hello")
        shell.succeed("lockstep cli DEL greeting; systemctl stop lockstepd")


def service(options: argparse.Namespace) -> str:
    """systemd brings a node up when its address is late, when it hangs, and after a restore to a volume"""
    with running("service", {"lockstep.deb": options.package}, [Disk(1000)]) as guest:
        guest.terminals[0].succeed(INSTALL)
        for part in (name_comes_late, node_hangs, restore_to_a_new_volume):
            part(guest.terminals[0])
    return ""


def memory(options: argparse.Namespace) -> str:
    """a node stays within its cgroup's limit and follows it, and survives when the kernel kills the child of --rdb"""
    with running("memory", {"lockstep.deb": options.package}) as guest:
        shell = guest.terminals[0]
        shell.succeed(INSTALL)
        configure(shell)
        shell.succeed("systemctl set-property lockstepd MemoryMax=128M; systemctl start lockstepd")
        shell.wait_until(SERVES)
        pid = unit(shell, "MainPID")
        expect_equal(shell.succeed("python3 client.py fill 7379 1500"), "+OK -OOM", "the replies to 150 MB of writes")
        expect_equal(shell.succeed(OOM_KILLS), "0", "processes that the kernel has killed")
        keys = int(shell.succeed("redis-cli -p 7379 DBSIZE"))

        guest.terminals[1].succeed(SLOW_RDB)
        shell.wait_until(f"pgrep --parent {pid}")
        shell.succeed(f"redis-cli -p 7379 FLUSHALL; python3 client.py fill 7379 {keys}")  # the child keeps the old values
        expect_equal(shell.succeed(OOM_KILLS), "1", "processes that the kernel has killed")

        shell.succeed("systemctl set-property lockstepd MemoryMax=256M")
        shell.wait_until(f"python3 client.py fill 7379 {keys + 100} | grep -x +OK")
        expect_equal((unit(shell, "MainPID"), unit(shell, "ActiveState")), (pid, "active"), "the node")
    return f"{keys} values of 100 kB fit into 128 MiB"
