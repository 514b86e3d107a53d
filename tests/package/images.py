"""Stands in for a registry. An image has .config, as in the OCI specification, and mount(), which makes a container's root.

Environment: LOCKSTEP_IMAGE names the OCI archive to test instead of the programs beside LOCKSTEPD, and LOCKSTEP_OLD_PROGRAMS
the directory with the programs of OLD_VERSION."""

import functools
import json
import os
import shutil
import subprocess
from pathlib import Path

from cluster import ROOT, lockstepd_path
from isolation import shell

OLD_VERSION = "0.4.0"
OPERATOR = Path(ROOT, "build/operator/lockstep-operator")
OVERLAY = 'mkdir "$2" "$2.new" "$2.work"; mount -t overlay -o "lowerdir=$1,upperdir=$2.new,workdir=$2.work" none "$2"'


@functools.cache
def build_operator():
    subprocess.run(["go", "build", "-o", OPERATOR, "."], cwd=Path(ROOT, "deploy/operator"), check=True,
                   env=dict(os.environ, CGO_ENABLED="0"))


class ArchiveImage:
    """The container image, unpacked. Each digest is checked."""

    def __init__(self, directory, archive):
        blobs, self.root = directory / "blobs", directory / "root"
        self.root.mkdir(parents=True)
        subprocess.run(["skopeo", "copy", "--quiet", "--insecure-policy", f"oci-archive:{archive}", f"dir:{blobs}"],
                       check=True)
        manifest = json.loads((blobs / "manifest.json").read_text())
        self.config = json.loads((blobs / manifest["config"]["digest"].partition(":")[2]).read_text())["config"]
        for layer in manifest["layers"]:
            subprocess.run(["tar", "-xf", blobs / layer["digest"].partition(":")[2], "-C", self.root], check=True)

    def mount(self, root):
        shell(OVERLAY, self.root, root)


class ProgramImage:
    """This machine's /usr with further programs, and the settings of the Dockerfile in the folder `recipe`."""

    def __init__(self, directory, programs, recipe, entrypoint="lockstep-start"):
        self.root = directory
        lines = dict(line.partition(" ")[::2] for line in (recipe / "Dockerfile").read_text().splitlines())
        self.config = {"Env": ["PATH=/usr/bin:/bin", *lines["ENV"].split()], "User": lines["USER"],
                       "WorkingDir": lines["WORKDIR"], "Entrypoint": [entrypoint],
                       "Healthcheck": {"Test": ["CMD", *json.loads(lines["HEALTHCHECK"].partition("CMD")[2])]}}
        shell('mkdir -p "$1"; cd "$1"; mkdir -p usr/bin etc data; mkdir -m 1777 tmp\n'
              "for name in bin sbin lib lib64; do ln -s usr/$name; done; cp -a /etc/alternatives /etc/ld.so.cache etc",
              directory)
        for program in (*programs, *recipe.glob("lockstep-*")):
            os.chmod(shutil.copy(program, directory / "usr/bin"), 0o755)

    def mount(self, root):
        shell(OVERLAY + '; mount -t overlay -o "lowerdir=$1/usr:/usr" none "$2/usr"', self.root, root)


def programs_in(directory):
    return [path for name in ("lockstepd", "lockstep", "lockstep-sync") if (path := Path(directory, name)).exists()]


class Registry:
    def __init__(self, directory, has_operator):
        today, recipe = programs_in(Path(lockstepd_path()).parent), Path(ROOT, "deploy/image")
        archive, old = os.environ.get("LOCKSTEP_IMAGE"), os.environ.get("LOCKSTEP_OLD_PROGRAMS")
        self.new = ArchiveImage(directory / "new", archive) if archive else ProgramImage(directory / "new", today, recipe)
        self.old_deploy, self.old, self.operator = directory / "deploy", None, None
        if old:
            commit = Path(ROOT, "tests/releases", OLD_VERSION, "commit").read_text().strip()
            shell('git -C "$1" archive "$2" deploy | tar -x -C "$3"', ROOT, commit, directory)
            self.old = ProgramImage(directory / "old", programs_in(old), self.old_deploy / "image")
        if has_operator:
            self.operator = ProgramImage(directory / "operator", [*today, OPERATOR], recipe, OPERATOR.name)

    def pull(self, reference):
        """None if there is no such image, as for the tag `missing`."""
        name, _, tag = reference.rpartition("/")[2].partition(":")
        if name == OPERATOR.name:
            return self.operator
        return {"missing": None, OLD_VERSION: self.old}.get(tag, self.new)
