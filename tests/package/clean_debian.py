"""docs/guides/install.md and upgrade.md on three hosts that have nothing but a minimal Debian and the package."""

import os
import re
import shutil
import threading
import time

from cluster import ROOT, wait_for
from harness import expect, expect_equal
from machines import SHIMS, Machines
from pages import run_page
from roots import ROOT_OF_POD, prepare

COMMANDS_MAX = 10
SETTINGS = "export ID=%d LOCKSTEP_CACERT=%s/ca.crt LOCKSTEP_PASSWORD=choose-a-password\n"
# From now on the machine's terminal is in that Debian. systemd can't run there: a script does what the unit says.
ENTER = """
for dir in '%(machines)s' '%(shims)s'; do mkdir -p "%(root)s$dir"; mount --bind "$dir" "%(root)s$dir"; done
exec chroot %(root)s bash --norc
"""


def section_of(page, heading):
    """Its text, from the heading to the next one of the same level."""
    return re.search(r"^## %s\n(.*?)(?=^## |\Z)" % re.escape(heading), page, re.M | re.S).group(1)


def read(name):
    with open(os.path.join(ROOT, "docs", "guides", name), encoding="utf-8") as file:
        return file.read()


def on_the_hosts(block):
    """They have the package already, and no repository."""
    return not block.in_repository


def count_commands(text):
    """How many commands somebody types on host 1, who types most."""
    blocks = re.findall(r"^```sh(?! in the repository| on hosts? [23])[^\n]*\n(.*?)^```$", text, re.M | re.S)
    commands = re.sub(r"<<END\n.*?^END$", "", "".join(blocks), flags=re.M | re.S)
    return len([line for line in commands.splitlines() if line])


class Writer(threading.Thread):
    """Writes one key after the other from a host of its own, at whichever node answers."""

    def __init__(self, machine, environment):
        super().__init__(daemon=True)
        self.machine, self.environment = machine, environment
        self.written, self.longest_s, self.stopped, self.error = 0, 0.0, False, None

    def run(self):
        try:
            self.machine.run(self.environment)
            last = time.monotonic()
            while not self.stopped:
                node = self.written % 3 + 1
                while self.machine.run("lockstep cli --addr 10.0.0.%d SET key:%d v\n" % (node, self.written)) != ("OK\n", 0):
                    node = node % 3 + 1
                now = time.monotonic()
                self.longest_s, last = max(self.longest_s, now - last), now
                self.written += 1
        except AssertionError as error:
            self.error = error

    def finish(self):
        self.stopped = True
        self.join()
        if self.error is not None:
            raise self.error


def install_and_upgrade(package, base):
    """Returns what was seen, for the test's verdict."""
    install, upgrade = read("install.md"), read("upgrade.md")
    first = section_of(install, "Or install the Debian package")
    secure = section_of(install, "With certificates and a password from the start")
    commands = count_commands(first + "\n" + secure)
    expect(commands < COMMANDS_MAX, "%d commands on one host", commands)
    with Machines(4) as machines:
        for machine in machines:
            prepare(machine, base)
            shutil.copy(package, machine.home)
            shutil.copy(package, os.path.join(machine.home, "lockstep-new.deb"))
            machine.process.stdin.write((ENTER % {"root": ROOT_OF_POD, "shims": SHIMS, "machines": os.path.dirname(
                machine.home)}).encode())
            machine.run("cd; " + SETTINGS % (machine.number, "/etc/lockstep"))
        run_page(first + "\n" + secure, machines, on_the_hosts)
        machines[3].run("dpkg --install ~/lockstep_*.deb >/dev/null; cp ~/../host1/ca.crt ~; unset LOCKSTEP_CACERT\n")
        printed, status = machines[3].run("lockstep cli --addr 10.0.0.1 PING\n")
        expect(status != 0 and "TLS" in printed, "a client without TLS gets: %s", printed)
        writer = Writer(machines[3], SETTINGS % (4, "~"))
        writer.start()
        wait_for(lambda: writer.written > 0 or writer.error, what="the first write")
        run_page(upgrade, machines, on_the_hosts)
        writer.finish()
        printed, _ = machines[0].run("lockstep cli --addr 10.0.0.3 DBSIZE\n")
        expect_equal(printed, "(integer) %d\n" % writer.written, "keys after the upgrade")
    return "%d commands on one host; %d writes during the upgrade, the longest took %.1f s" % (
        commands, writer.written, writer.longest_s)
