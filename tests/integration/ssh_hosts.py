"""Machines of machines.py with a real sshd, for `lockstep host`. The last machine is the operator's: it has the programs
under test, and a key for the others. Keys, configuration and root's home exist only inside the machines."""

import contextlib
import os
import shutil
from collections.abc import Iterator

from cluster import lockstepd_path
from machines import Machine, Machines
from topologies import succeed

COMMON = """
mount -t tmpfs none /run && mkdir /run/sshd
sed -i "s,^root:.*,root:x:0:0::$HOME:/bin/sh," /etc/passwd
cd || exit
"""
OPERATOR = """
mkdir .ssh && ssh-keygen -q -t ed25519 -N '' -f .ssh/id_ed25519 && cp .ssh/id_ed25519.pub /mnt/backup/operator.pub
: >/etc/ssh/ssh_config
strip -o /usr/local/bin/lockstepd %(build)s/lockstepd && strip -o /usr/local/bin/lockstep %(build)s/lockstep
"""
HOST = """
ssh-keygen -q -t ed25519 -N '' -f host_key
echo "10.0.0.%(number)d $(cat host_key.pub)" >>%(operator)s/.ssh/known_hosts
cp /mnt/backup/operator.pub /run/authorized_keys
cat >sshd_config <<END
HostKey $HOME/host_key
AuthorizedKeysFile /run/authorized_keys
StrictModes no
PasswordAuthentication no
KexAlgorithms curve25519-sha256
SetEnv PATH=$PATH LOCKSTEP_DISPOSABLE_DATA=yes
END
/usr/sbin/sshd -f $HOME/sshd_config
until ss -Hltn sport 22 | grep -q .; do sleep 0.05; done
"""


@contextlib.contextmanager
def ssh_hosts(count: int) -> Iterator[tuple[Machine, list[Machine]]]:
    """Gives the operator's machine, and the hosts 10.0.0.1 to 10.0.0.COUNT."""
    if not shutil.which("sshd", path="/usr/sbin"):
        raise AssertionError("sshd is missing, run ./dev deps test")
    with Machines(count + 1) as machines:
        *hosts, operator = machines
        succeed(operator, COMMON + OPERATOR % {"build": os.path.dirname(lockstepd_path())})
        for host in hosts:
            succeed(host, COMMON + HOST % {"number": host.number, "operator": operator.home})
        yield operator, hosts
