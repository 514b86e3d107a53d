"""Machines for the tests of the documentation. Each has a network address, a host name, processes, and an /etc, /var and
/usr of its own, so that the commands of a page run as they stand. They are Linux namespaces on this machine; where the
system forbids those, the test is skipped. They end with the test, however it ends."""

import os
import pty
import select
import shutil
import subprocess
import tempfile
import termios
import time

import privileges
from cluster import ROOT, lockstepd_path

SHIMS = os.path.join(os.path.dirname(os.path.abspath(__file__)), "shims")

# /etc, /var and /usr begin as copies of the real ones. What is written to them stays in memory, and goes away with the
# machine.
# /mnt/backup is one directory that all machines share.
PREPARE = """
set -e
mount --make-rprivate /
mount -t tmpfs none /mnt
for dir in etc var usr; do
    mkdir -p /mnt/$dir/new /mnt/$dir/work
    mount -t overlay none -o lowerdir=/$dir,upperdir=/mnt/$dir/new,workdir=/mnt/$dir/work /$dir
done
# The machine below may install packages meanwhile. dpkg's notes of what it is doing would get in each other's way.
mkdir /mnt/updates
mount --bind /mnt/updates /var/lib/dpkg/updates
rm -f /var/lib/man-db/auto-update # or each installation would index all manual pages
mkdir /mnt/backup
mount --bind "%(shared)s" /mnt/backup
mount -t tmpfs none /usr/local
mkdir -p /usr/local/bin
# Another preset's programs appear in build/. The directories of presets and packages stay where they are.
if [ "%(build)s" != "%(root)s/build" ]; then
    mkdir /mnt/build /mnt/builds
    mount --bind "%(root)s/build" /mnt/builds
    mount --bind "%(build)s" /mnt/build
    mount -t tmpfs none "%(root)s/build"
    ln -s /mnt/build/* "%(root)s/build"
    for dir in /mnt/builds/*/; do
        [ -e "%(root)s/build/$(basename "$dir")" ] || ln -s "$dir" "%(root)s/build"
    done
fi
hostname host%(number)d
ip link set lo up
ip link set eth0 up
ip addr add 10.0.0.%(number)d/24 dev eth0
"""
# A copy of the repository, in which ./dev runs as it is, except that it compiles, installs and packs nothing. It has the
# programs under test, and a test puts the package there.
REPOSITORY = """
mkdir -p ~/lockstep/build/package && cd ~/lockstep
if [ ! -e dev ]; then
    ln -s "%(root)s/dev" .
    ln -s "%(build)s"/{lockstep,lockstepd,cmake_install.cmake} build
    cp -r "%(root)s/scripts" .
    for step in build deps; do echo "dev_$step() { :; }" >scripts/dev_$step.sh; done
    ln -sf /bin/true scripts/deb.sh
fi
"""


class Machine:
    """A terminal on a machine of its own: commands run in one shell, as somebody would type them."""

    def __init__(self, number, home):
        self.number = number
        self.home = home
        self.block = os.path.join(home, ".block")
        self.blocks = 0
        self.output = b""
        self.terminal, end = pty.openpty()
        attributes = termios.tcgetattr(end)
        attributes[1] &= ~termios.OPOST  # lines end as the programs end them
        termios.tcsetattr(end, termios.TCSANOW, attributes)
        path = ":".join([SHIMS, "/usr/local/bin", "/usr/sbin", "/usr/bin", "/sbin", "/bin"])
        self.process = subprocess.Popen(
            ["unshare", "--net", "--mount", "--uts", "--pid", "--fork", "--kill-child", "--mount-proc", "bash", "--norc"],
            stdin=subprocess.PIPE, stdout=end, stderr=end, cwd=ROOT, start_new_session=True,
            env={"PATH": path, "HOME": home, "LANG": "C.UTF-8", "TERM": "dumb", "USER": "root",
                 "LOCKSTEP_DISPOSABLE_DATA": "yes", "TSAN_OPTIONS": os.environ.get("TSAN_OPTIONS", "")})
        os.close(end)

    def run(self, text, timeout=120):
        """Runs a block of commands. Returns what they print, and the exit status of the first one that fails, or 0."""
        self.blocks += 1
        end = "--- end of block %d: " % self.blocks
        with open(self.block, "w", encoding="utf-8") as file:
            file.write(text)
        line = ("status=0; trap 'code=$?; [ $status != 0 ] || status=$code' ERR; . %s </dev/null; trap - ERR;"
                " echo \"%s$status\"\n")
        self.process.stdin.write((line % (self.block, end)).encode())
        self.process.stdin.flush()
        return self._read(end.encode(), time.monotonic() + timeout)

    def enter_repository(self):
        """Changes to the machine's own copy of the repository."""
        printed, status = self.run(REPOSITORY % {"root": ROOT, "build": os.path.dirname(lockstepd_path())})
        if status != 0 or printed:
            raise AssertionError("the repository of machine %d: %s" % (self.number, printed))

    def _read(self, end, deadline):
        while b"\n" not in self.output[self.output.find(end):] or end not in self.output:
            ready = select.select([self.terminal], [], [], max(0, deadline - time.monotonic()))[0]
            if not ready:
                raise AssertionError("no end in time; printed so far:\n" + self.output.decode("utf-8", "replace"))
            try:
                self.output += os.read(self.terminal, 65536)
            except OSError as error:
                raise AssertionError("the shell ended:\n" + self.output.decode("utf-8", "replace")) from error
        printed, _, rest = self.output.partition(end)
        status, _, self.output = rest.partition(b"\n")
        return printed.decode("utf-8", "replace"), int(status)

    def close(self):
        self.process.kill()
        self.process.wait()
        self.process.stdin.close()
        os.close(self.terminal)


class Machines:
    """Several machines on one network, 10.0.0.1 to 10.0.0.N, as a context manager."""

    def __init__(self, count):
        privileges.require(privileges.MACHINES)
        base = os.environ.get("LOCKSTEP_TEST_DIR") or tempfile.gettempdir()  # not in build/, which PREPARE covers
        os.makedirs(base, exist_ok=True)
        self.dir = tempfile.mkdtemp(prefix="machines-", dir=base)
        os.mkdir(os.path.join(self.dir, "shared"))
        bridge = "ip link add lan type bridge && ip link set lan up && echo ready && exec sleep infinity"
        self.switch = subprocess.Popen(["unshare", "--net", "sh", "-c", bridge], stdout=subprocess.PIPE, text=True)
        self.machines = []
        try:
            if self.switch.stdout.readline() != "ready\n":
                raise AssertionError("the bridge between the machines could not be made")
            for number in range(1, count + 1):
                self._add(number)
        except BaseException:
            self.close()
            raise

    def _add(self, number):
        home = os.path.join(self.dir, "host%d" % number)
        os.mkdir(home)
        machine = Machine(number, home)
        self.machines.append(machine)
        machine.run("true")  # from now on its namespaces exist
        name = "port%d" % number
        for words in (["link", "add", name, "type", "veth", "peer", "name", "eth0", "netns", str(machine.process.pid)],
                      ["link", "set", name, "master", "lan", "up"]):
            subprocess.run(["nsenter", "--net", "--target", str(self.switch.pid), "ip"] + words, check=True)
        places = {"build": os.path.dirname(lockstepd_path()), "root": ROOT,
                  "shared": os.path.join(self.dir, "shared")}
        printed, status = machine.run(PREPARE % dict(places, number=number) + "set +e\n")
        if status != 0 or printed:
            raise AssertionError("machine %d: %s" % (number, printed))

    def __enter__(self):
        return self.machines

    def __exit__(self, *unused):
        self.close()

    def close(self):
        for machine in self.machines:
            machine.close()
        self.switch.kill()
        self.switch.wait()
        self.switch.stdout.close()
        shutil.rmtree(self.dir, ignore_errors=True)
