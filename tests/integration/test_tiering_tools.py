"""The tools load datasets that are larger than their memory."""

import contextlib
import json
import os
import random
import shutil
import subprocess
import tempfile
from pathlib import Path

from cluster import Cluster, sanitizer, wait_for
from harness import Skip, expect, expect_equal, test
from test_autobackup import EAGER, points_of
from test_backup import LOCKSTEP, addr, run, run_json

MIB = 1 << 20
SMALL = ["--data=%d" % (40 * MIB)]
KEYS, VALUE_BYTES = 16000, 4096


def fill(node, generation):
    """63 MiB, which compress well in files."""
    draw = random.Random(generation)
    with node.client() as client:
        for first in range(0, KEYS, 500):
            client.write_all([["SET", "k%d" % i, draw.randbytes(16) * (VALUE_BYTES // 16)]
                              for i in range(first, first + 500)])


class Tools:
    """Runs lockstep under limits, with a directory for its scratch file."""

    def __init__(self, directory):
        self.dir = Path(directory)
        self.scratch = self.dir / "scratch"
        self.scratch.mkdir()

    def start(self, *args, limits=SMALL, scratch=None):
        """SIGXFSZ stays ignored, so that --fsize acts as a full disk."""
        return subprocess.Popen(["prlimit", *limits, LOCKSTEP, *map(str, args)], stdout=subprocess.PIPE, text=True,
                                stderr=subprocess.STDOUT, env=dict(os.environ, TMPDIR=str(scratch or self.scratch)),
                                restore_signals=False)

    def run(self, *args, code=0, **options):
        process = self.start(*args, **options)
        said = process.communicate(timeout=300)[0]
        expect_equal(process.returncode, code, "the status of %s, which said %r" % (args, said))
        expect_equal(list(self.scratch.rglob("lockstep-tier-*")), [], "files left")
        return said

    def restore(self, source, *options, limits=SMALL):
        """The digest of what was restored."""
        to = self.dir / "restored"
        said = self.run("restore", source, "--to", to, "--json", *options, limits=limits)
        result = json.loads(said[said.index("{"):said.rindex("}") + 1])
        run("verify", to)
        shutil.rmtree(to)
        return result["data"], result["keys"]


@contextlib.contextmanager
def tools_on_disk():
    """The directory of a cluster may be in memory."""
    if sanitizer():
        raise Skip("a sanitizer needs more than any limit of memory")
    with tempfile.TemporaryDirectory(prefix="tools-", dir="/var/tmp") as directory:
        yield Tools(directory)


ONE = ["--id", 1, "--nodes", "1=127.0.0.1:21399"]
OF_TWO = ["--id", 1, "--nodes", "1=127.0.0.1:21399,2.b=127.0.0.1:21398"]
PLENTY = ["--data=unlimited"]


@test
def tools_load_a_backup_that_is_larger_than_their_memory():
    with Cluster(1) as cluster, tools_on_disk() as tools:
        backup = tools.dir / "backup"
        fill(cluster.nodes[0], 1)
        tools.run("backup", backup, "--addr", addr(cluster))
        tools.run("verify", backup)
        for nodes in (ONE, OF_TWO):
            expect_equal(tools.restore(backup, *nodes), tools.restore(backup, *nodes, limits=PLENTY), "the restored data")
        tools.run("export", tools.dir / "small.rdb", "--backup", backup)
        run("export", tools.dir / "plenty.rdb", "--backup", backup)
        expect((tools.dir / "small.rdb").read_bytes() == (tools.dir / "plenty.rdb").read_bytes(), "the exports differ")


@test
def tools_replay_a_log_that_is_larger_than_their_memory():
    with Cluster(1) as cluster, tools_on_disk() as tools:
        repository = tools.dir / "repository"
        once = ["autobackup", repository, "--once", "--addr", addr(cluster), *EAGER]
        tools.run(*once, "--every", "365d")
        fill(cluster.nodes[0], 1)
        tools.run(*once, "--every", "365d")
        point = ["--to-time", points_of(repository)[-1], *ONE]
        fill(cluster.nodes[0], 2)
        tools.run(*once, "--every", "1s", "--rehearse-every", "1d")
        expect(run_json("autobackup", repository, "--status")["rehearsal_ms"], "no rehearsal")
        expect_equal(tools.restore(repository, *point), tools.restore(repository, *point, limits=PLENTY), "the point")
        tools.run("verify", repository)
        said = tools.run("verify", repository, scratch=tools.dir / "no" / "dir", code=4)
        expect("TMPDIR" in said and "damaged" not in said, "%s", said)


@test
def tools_need_a_scratch_file_only_if_the_data_does_not_fit():
    with Cluster(1) as cluster, tools_on_disk() as tools:
        backup, absent = tools.dir / "backup", tools.dir / "no" / "dir"
        fill(cluster.nodes[0], 1)
        run("backup", backup, "--addr", addr(cluster))
        tools.run("verify", backup, limits=["--data=%d" % (160 * MIB)], scratch=tools.dir / "unused")
        expect(not (tools.dir / "unused").exists(), "data that fits has made a scratch file")
        tight = ["--data=%d" % (110 * MIB)]  # the data takes more than three quarters, but fits
        tools.run("verify", backup, limits=tight, scratch=tools.dir / "used")
        expect((tools.dir / "used").exists(), "the limit is not tight")
        tools.run("verify", backup, limits=tight, scratch=absent)

        with tempfile.TemporaryDirectory(dir="/dev/shm") as in_memory:
            for options, why in (({"scratch": absent}, "No such file"), ({"scratch": in_memory}, "tmpfs"),
                                 ({"limits": SMALL + ["--fsize=%d" % (9 * MIB)]}, "No space left")):
                said = tools.run("verify", backup, code=4, **options)
                expect(all(words in said for words in ("unreadable", why, "TMPDIR")), "%s", said)
        said = tools.run("restore", backup, "--to", tools.dir / "restored", *ONE, scratch=absent, code=1)
        expect(str(absent) in said, "%s", said)

        # Nobody reads the output, so the process stays.
        with tools.start("dump", backup, "--keys") as process:
            def has_unnamed_file():
                try:
                    names = [os.readlink(path) for path in Path("/proc/%d/fd" % process.pid).iterdir()]
                except FileNotFoundError:
                    return False
                return any(name.startswith(str(tools.scratch.resolve())) and name.endswith("(deleted)") for name in names)

            try:
                wait_for(has_unnamed_file, what="a scratch file")
            finally:
                process.kill()
        expect_equal(list(tools.scratch.iterdir()), [], "files left by a kill")
