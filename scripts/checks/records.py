"""Results of earlier runs, one file for each check and content of its inputs. All working trees of a user share them."""

import dataclasses
import hashlib
import json
import os
import re
import shutil
import subprocess
from pathlib import Path

from .inputs import Snapshot
from .results import Result
from .row import Check

VERSIONS = "uname -m; cat /etc/os-release; cc --version; gcc --version; clang-22 --version; go version; python3 --version"
# The variables that change how the programs are built or tested.
SETTINGS = re.compile(r"LOCKSTEP_(?!DEPS$|BASE$|TEST_DIR$).*|CK_.*|CC|CFLAGS|LDFLAGS|GOFLAGS|.*SAN_OPTIONS|POSTGRES_BIN")
# Tests skip themselves without these programs, which ./dev check may be unable to install, or without privileges.
OPTIONAL_PROGRAMS = ("cargo", "chromedriver", "groff", "java", "kube-apiserver", "man", "micromamba", "npm")
PRIVILEGES = ("id -u; unshare --mount --net true; echo $? ${MINIO:+minio}; "
              'ls "${LOCKSTEP_DEPS:-$HOME/.cache/lockstep}/minio/bin" "${LOCKSTEP_DEPS:-$HOME/.cache/lockstep}/peers"')


def output_of(script: str) -> str:
    return subprocess.run(["sh", "-c", script], capture_output=True, text=True, check=False).stdout


class Records:
    def __init__(self, directory: Path, snapshot: Snapshot) -> None:
        self.directory = directory
        self.snapshot = snapshot
        self.tools = [output_of(VERSIONS), sorted(item for item in os.environ.items() if SETTINGS.fullmatch(item[0]))]
        self.abilities = output_of(PRIVILEGES).split() + [name for name in OPTIONAL_PROGRAMS if shutil.which(name)]

    def _path(self, check: Check) -> Path:
        facts = [check.name, check.command, self.snapshot.digest(check.inputs), self.tools]
        return self.directory / hashlib.sha256(json.dumps(facts).encode()).hexdigest()

    def find(self, check: Check) -> Result | None:
        """The last result on the same inputs. If it has skipped tests, it holds only where they would be skipped again."""
        try:
            record = json.loads(self._path(check).read_text(encoding="utf-8"))
            result, abilities = Result(**record["result"]), record["abilities"]
        except (OSError, ValueError, KeyError, TypeError):
            return None
        has_skips = any(note.startswith("skipped: ") for note in result.notes)
        return None if has_skips and abilities != self.abilities else result

    def save(self, check: Check, result: Result) -> None:
        path = self._path(check)
        self.directory.mkdir(parents=True, exist_ok=True)
        partial = path.with_suffix(f".{os.getpid()}")
        partial.write_text(json.dumps({"result": dataclasses.asdict(result), "abilities": self.abilities}), encoding="utf-8")
        partial.replace(path)
