"""What the system lets a test do. The user's id does not tell: root in a container may be unable to mount. So each
privilege is tried, in a process that leaves nothing behind."""

import subprocess
import tempfile

from harness import Skip

# What a test wants to do, and a script that does it in the empty directory $0.
MOUNT = "mount a file system", 'mount -t tmpfs none "$0"; umount "$0"'
PRIVATE_MOUNT = "mount a file system in a namespace", 'unshare --mount mount -t tmpfs none "$0"'
MOUNT_IMAGE = 'truncate -s 2G "$0/image"; /sbin/mkfs.ext4 -q "$0/image" || exit 1; mount -o loop "$0/image" "$0"'
FREEZE = "freeze a file system", MOUNT_IMAGE + '; trap "umount $0" EXIT; fsfreeze -f "$0"; fsfreeze -u "$0"'
OTHER_USER = "act for another user", 'chown 54321:54322 "$0"; setpriv --reuid=54321 --regid=54321 --clear-groups true'
MACHINES = "make machines out of namespaces", """
    unshare --net --mount --uts --pid --fork --mount-proc sh -ec '
        mount -t tmpfs none "$0"
        mkdir "$0/new" "$0/work"
        mount -t overlay none -o "lowerdir=/etc,upperdir=$0/new,workdir=$0/work" /etc
        ip link add lan type bridge
        ip link add one type veth peer name two' "$0"
"""
NOT_FOUND = 127  # the shell's exit status


def require(privilege: tuple[str, str]) -> None:
    """Skips the test if the system refuses. A missing program is a failure, since ./dev test installs them all."""
    what, script = privilege
    with tempfile.TemporaryDirectory(prefix="lockstep-privilege-") as directory:
        tried = subprocess.run(["sh", "-ec", script, directory], capture_output=True, text=True, check=False)
    reason = tried.stderr.strip().partition("\n")[0].replace(directory + ": ", "")
    if tried.returncode == NOT_FOUND:
        raise AssertionError(f"a program is missing, run ./dev deps test: {reason}")
    if tried.returncode != 0:
        raise Skip(f"the system does not let this user {what} ({reason})")
