"""Gives a machine of tests/integration/machines.py a second root directory, in which packages can be installed."""

ROOT_OF_POD = "/mnt/pod"
PREPARE = """
mkdir -p /mnt/new /mnt/work %(root)s
mount -t overlay none -o "lowerdir=%(lower)s,upperdir=/mnt/new,workdir=/mnt/work" %(root)s
mount --bind /dev %(root)s/dev
mount -t proc none %(root)s/proc
mkdir -p %(root)s/etc
cat >%(root)s/etc/hosts <<'END'
127.0.0.1 localhost
%(hosts)s
END
"""


def prepare(machine, lower, hosts=""):
    """A root directory of its own for the machine, which begins with the files of `lower`."""
    machine.run("umask 022\n")
    printed, status = machine.run(PREPARE % {"root": ROOT_OF_POD, "lower": lower, "hosts": hosts})
    assert (printed, status) == ("", 0), printed
