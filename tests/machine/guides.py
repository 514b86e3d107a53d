"""The commands of docs/guides/install.md and upgrade.md, under a real systemd and a real Docker."""

import argparse
import re
import subprocess
from pathlib import Path

import pages
import release
from cluster import ROOT
from harness import expect_equal
from qemu import OUTPUT, Guest, Terminal, running
from service import expect_pings, unit

INSTALL, UPGRADE = (Path(ROOT, "docs/guides", name).read_text() for name in ("install.md", "upgrade.md"))
ADDRESSES = "for n in 1 2 3; do ip address add 10.0.0.$n/32 dev lo; done"
COPY_UNIT = r"""for n in 2 3; do
    systemctl cat lockstepd | sed -E "s,(/etc/|Directory=)lockstep,&$n," >/etc/systemd/system/lockstepd$n.service
done"""
HAS_GREETING = "lockstep cli --addr 10.0.0.2 GET greeting | grep hello"


def on_host(number: int, text: str) -> str:
    """The guest is host 1. Hosts 2 and 3 share its programs, and have their own terminal, files and copy of the unit."""
    return text if number == 1 else re.sub(r"(/etc/|/var/lib/)lockstep|systemctl .*lockstepd", rf"\g<0>{number}", text)


def follow_install_guide(guest: Guest) -> None:
    """Each command of steps 2 to 4 must succeed. The integration tests compare what they print."""
    blocks = pages.blocks_of(INSTALL)
    for block, after in zip(blocks, [*blocks[1:], blocks[-1]]):
        if block.section.startswith(("2.", "3.", "4.")) and block.is_run:
            for number in block.hosts:
                shell = guest.terminals[number - 1]
                (shell.wait_until if after.eventually else shell.succeed)(on_host(number, block.text))


def commands(page: str, word: str) -> str:
    """The first block of commands that has this word."""
    return str(next(block.text for block in pages.blocks_of(page) if word in block.text and not block.is_output))


def set_up(guest: Guest, installation: str) -> Terminal:
    shell = guest.terminals[0]
    shell.succeed(f"{installation}\n{ADDRESSES}\n{COPY_UNIT}")
    follow_install_guide(guest)
    shell.succeed(HAS_GREETING)
    return shell


def install_and_reboot(guest: Guest, installation: str) -> Terminal:
    expect_pings(set_up(guest, commands(INSTALL, installation)))
    shell = guest.reboot()
    shell.succeed(ADDRESSES)
    shell.wait_until("lockstep status --addr 10.0.0.1")
    shell.succeed(HAS_GREETING)
    shell.succeed("journalctl --boot -1 -u lockstepd | grep ' stopped$'")
    return shell


def install(options: argparse.Namespace) -> str:
    """the install guide gives a cluster, which comes back after a reboot with late addresses"""
    with running("install", {"lockstep_new.deb": options.package}) as guest:
        shell = install_and_reboot(guest, "apt-get install -y ~/lockstep_")
        shell.succeed("apt-get remove -y lockstep")
        expect_equal(unit(shell, "MainPID"), "0", "the node's process after the package is removed")
    return ""


def tarball(options: argparse.Namespace) -> str:
    """the same with the tarball, and the static programs restart into those that install.sh installs again"""
    with running("tarball", {path.name: path for path in (options.tarball, Path(f"{options.tarball}.sha256"))}) as guest:
        shell = install_and_reboot(guest, "install.sh")
        shell.succeed(commands(INSTALL, "install.sh"))
        shell.succeed(commands(UPGRADE, "lockstep restart"))
        program = shell.succeed(f"readlink /proc/{unit(shell, 'MainPID')}/exe")
        expect_equal(program, "/usr/local/bin/lockstepd", "the running program")
        expect_pings(shell)
    return ""


def old_package() -> Path:
    build = Path(release.programs_of({}, "0.5.0", "manual"))
    return Path(subprocess.check_output([build.parent / "scripts/deb.sh", build, "lockstep", OUTPUT], text=True).strip())


def upgrade(options: argparse.Namespace) -> str:
    """the upgrade guide from 0.5.0, and back: no package stops a running node, or lets its watchdog kill it"""
    files = {"lockstep_old.deb": options.old_package or old_package(), "lockstep-new.deb": options.package}
    with running("upgrade", files) as guest:
        shell = set_up(guest, commands(INSTALL, "apt-get install -y ~/lockstep_"))
        pid = unit(shell, "MainPID")
        shell.succeed(commands(UPGRADE, "--force-confold"))
        expect_equal((unit(shell, "MainPID"), unit(shell, "WatchdogUSec")), (pid, "0"), "the old node and its watchdog")
        for number in (1, 2, 3):
            shell.succeed(on_host(number, commands(UPGRADE, "--may-stop 1").replace("stop 1", f"stop {number}")))
        pid = unit(shell, "MainPID")
        shell.succeed(commands(UPGRADE, "lockstep restart"))
        shell.succeed("cp /usr/bin/lockstep new-lockstep; dpkg --force-confold --install lockstep_old.deb")
        expect_pings(shell)
        shell.succeed("./new-lockstep restart --addr 10.0.0.1; redis-cli -h 10.0.0.1 -p 7379 INFO | grep :0.5.0")
        expect_equal((unit(shell, "MainPID"), unit(shell, "WatchdogUSec")), (pid, "0"), "the old program and its watchdog")
        shell.succeed(HAS_GREETING)
    return ""


def compose(options: argparse.Namespace) -> str:
    """Docker Compose starts deploy/compose.yaml from a ready image: its nodes get healthy, and keep their data"""
    files = {"image.tar": options.image, "deploy/compose.yaml": Path(ROOT, "deploy/compose.yaml"),
             ".docker/cli-plugins/docker-compose": options.compose}
    up, status = commands(INSTALL, "docker compose").replace("--build", "--no-build").splitlines()
    with running("compose", files) as guest:
        shell = guest.terminals[0]
        image = shell.succeed("systemctl start docker; docker load --quiet --input image.tar").split()[-1]
        shell.succeed(f"for name in node1 node2 node3 init; do docker tag {image} lockstep-$name; done")
        for command, reply in (("SET greeting hello", "OK"), ("GET greeting", "hello")):
            shell.succeed(up)
            expect_equal(shell.succeed("docker wait lockstep-init-1"), "0", "the exit code of init")
            shell.wait_until("[ $(docker ps --quiet --filter health=healthy | wc -l) = 3 ]")
            shell.wait_until(status)
            expect_equal(shell.succeed(f"redis-cli -p 7380 {command}"), reply, "the reply at a published port")
            limit = int(shell.succeed("redis-cli -p 7381 INFO memory | sed -n 's/^maxmemory://p'"))
            expect_equal(round(limit / 2**30, 1), 0.7, "maxmemory as a share of mem_limit")
            shell.succeed(up.replace("up --no-build --detach", "down"))
        return shell.succeed("docker --version; docker compose version").replace("\n", "; ")
