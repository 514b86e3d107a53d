"""The place of a backup repository, as a test changes it: a directory or a bucket, with the same methods."""

import contextlib
import errno
import json
import os
import shutil
import subprocess
import tempfile
from pathlib import Path

import privileges
from cluster import wait_for
from harness import expect
from storage import FakeStorage, environment
from test_autobackup import EAGER, Service
from test_backup import LOCKSTEP, addr, keys_of


class Place(contextlib.ExitStack):
    def __init__(self, cluster, name, env):
        super().__init__()
        self.cluster, self.name, self.env = cluster, name, dict(env, TMPDIR=cluster.dir)

    def other_host(self):
        return dict(self.env, TMPDIR=tempfile.mkdtemp(dir=self.cluster.dir))

    def run(self, command, *words, code=0, env=None):
        """code=None takes any exit code."""
        done = subprocess.run([LOCKSTEP, command, self.name, *map(str, words)], env=env or self.env, capture_output=True,
                              text=True, errors="replace", timeout=300, check=False)
        expect(done.returncode >= 0 and code in (None, done.returncode), "not exit code %s: %r", code, done)
        return done

    def once(self, *options, **expected):
        return self.run("autobackup", "--once", "--addr", addr(self.cluster), "--every", "365d", *EAGER, *options,
                        **expected)

    def service(self, *options, env=None):
        service = Service(self.cluster, "--every", "365d", *options, repository=self.name, env=env or self.env)
        self.callback(lambda: service.process.kill())
        return service

    def status(self, *options, code=0):
        return json.loads(self.run("autobackup", "--status", "--json", *options, code=code).stdout or "null")

    def restore(self, *options):
        """The keys and their values, or else the error's text."""
        with tempfile.TemporaryDirectory(dir=self.cluster.dir) as to:
            done = self.run("restore", "--to", to, "--id", 1, "--nodes", "1=127.0.0.1:1", *options, code=None)
            return done.stderr if done.returncode else keys_of(to)

    def files(self, part=""):
        return sorted(name for name in self.names() if part in name and not name.startswith("lockstep-scratch"))

    def flip(self, name, offset):
        content = bytearray(self.read(name))
        content[offset % len(content)] ^= 1
        self.write(name, bytes(content))


class Directory(Place):
    """With `is_small` it is on a file system of its own, and can be filled."""

    def __init__(self, cluster, is_small=False):
        self.volume = Path(tempfile.mkdtemp(dir=cluster.dir))
        self.path = self.volume / "repository"
        super().__init__(cluster, str(self.path), os.environ)
        if is_small:
            privileges.require(privileges.MOUNT)
            subprocess.run(["mount", "-t", "tmpfs", "-o", "size=32m", "lockstep-test", self.volume], check=True)
            self.callback(subprocess.run, ["umount", "--lazy", self.volume], check=True)

    def names(self):
        return [os.path.relpath(Path(folder, name), self.path) for folder, _, names in os.walk(self.path) for name in names]

    def read(self, name):
        return (self.path / name).read_bytes()

    def write(self, name, content):
        (self.path / name).write_bytes(content)

    def remove(self, name):
        (self.path / name).unlink(missing_ok=True)

    def empty(self):
        """As if its volume were unmounted."""
        gone = self.path.rename(self.volume / "gone")
        self.path.mkdir()
        wait_for(lambda: not shutil.rmtree(gone), what="the last write to end")

    def fill(self):
        with open(self.volume / "filler", "ab", buffering=0) as file:
            try:
                while True:
                    file.write(bytes(1 << 20))
            except OSError as error:
                expect(error.errno == errno.ENOSPC, "filling the volume: %r", error)

    def enlarge(self):
        (self.volume / "filler").unlink()


class Bucket(Place):
    PREFIX = "/backups/r/"

    def __init__(self, cluster, is_small=True):
        self.storage = FakeStorage()
        super().__init__(cluster, "s3:/" + self.PREFIX, environment(self.storage.port))
        self.enter_context(self.storage).page = 1000
        self.denied = {}  # by name: the code with which a GET is refused, though the listing has the object unchanged
        self.storage.faults.append(self.deny)

    def deny(self, handler):
        code = self.denied.get(handler.name.removeprefix(self.PREFIX)) if handler.command == "GET" else None
        return code and not handler.refuse(403, code)

    def names(self):
        return [key.removeprefix(self.PREFIX) for key in self.storage.objects.copy()]

    def read(self, name):
        return self.storage.objects[self.PREFIX + name]

    def write(self, name, content):
        self.storage.objects[self.PREFIX + name] = content

    def remove(self, name):
        self.storage.objects.pop(self.PREFIX + name, None)

    def empty(self):
        self.storage.objects.clear()

    def fill(self):
        self.storage.quota = self.storage.used() - 2000  # a status that shrinks makes no room

    def enlarge(self):
        self.storage.quota = None


def signal_all(process, number):
    """Also its children, as when the host fails. It is stopped first, so that it starts no new one."""
    process.pause()
    children = []
    for stat in Path("/proc").glob("[0-9]*/stat"):
        with contextlib.suppress(OSError, IndexError):
            if int(stat.read_text().rpartition(")")[2].split()[1]) == process.pid:
                children.append(int(stat.parent.name))
    for pid in [*children, process.pid]:
        os.kill(pid, number)
