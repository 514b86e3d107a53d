"""`lockstep host` and the template unit, under a real systemd."""

import argparse

from harness import expect, expect_equal
from qemu import Terminal, running

ADDRESSES = "for n in 1 2 3; do ip address add 10.0.0.$n/32 dev lo; done; PATH=~/package/usr/bin:$PATH"
SSHD = """mkdir -p /run/sshd ~/.ssh; cd
for key in host_key .ssh/id_ed25519; do ssh-keygen -q -t ed25519 -N '' -f $key; done
cp .ssh/id_ed25519.pub .ssh/authorized_keys
echo "10.0.0.1 $(cat host_key.pub)" >.ssh/known_hosts
/usr/sbin/sshd -f /dev/null -h ~/host_key -o KexAlgorithms=curve25519-sha256"""
# The guest is host 1. Hosts 2 and 3 share its programs, and have their own files and copy of the unit.
OTHER_HOSTS = """lockstep host add 10.0.0.2 10.0.0.3 --output out
for n in 2 3; do
    cp -r out/10.0.0.$n/etc/lockstep /etc/lockstep$n; chown -R lockstep /etc/lockstep$n
    unit=/etc/systemd/system/lockstepd$n@.service
    cp out/10.0.0.$n/usr/local/lib/systemd/system/lockstepd@.service $unit
    sed -i -E "s,(/etc/|/var/lib/|Directory=)lockstep,&$n," /etc/lockstep$n/pool.conf $unit
done
systemctl enable --now lockstepd{2,3}@{1,2}"""
HAS_GREETING = "lockstep cli GET greeting | grep hello"


def pids(shell: Terminal) -> set[str]:
    return set(shell.succeed("systemctl show --value --property MainPID lockstepd@1 lockstepd@2").split())


def hosts(options: argparse.Namespace) -> str:
    """lockstep host add starts template units, which found a cluster, are upgraded, and come back after a reboot"""
    with running("hosts", {"lockstep.deb": options.package}) as guest:
        shell = guest.terminals[0]
        shell.succeed(f"dpkg-deb --extract lockstep.deb package\n{ADDRESSES}\n{SSHD}")
        shell.succeed("lockstep host add root@10.0.0.1 --nodes 2 --yes")
        shell.succeed(OTHER_HOSTS)
        waiting = pids(shell)
        shell.succeed("lockstep init --shards 1 --timeout-ms 20000; lockstep cli SET greeting hello")
        expect_equal(pids(shell), waiting, "the processes after init")
        shell.succeed("echo >>package/usr/bin/lockstepd; lockstep host add 10.0.0.1 --yes")
        expect(not pids(shell) & (waiting | {"0"}), "both nodes must have restarted")
        shell.succeed("cmp package/usr/bin/lockstepd /usr/local/bin/lockstepd")
        shell = guest.reboot()
        shell.succeed(ADDRESSES)
        shell.wait_until(HAS_GREETING)
        shell.wait_until("systemctl is-active lockstepd@1 && systemctl is-active lockstepd@2")
    return ""
