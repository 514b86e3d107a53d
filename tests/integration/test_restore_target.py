"""`lockstep restore`, `recover` and `shard recover` leave a node that starts: on a volume, beside its old files, with
the right owner, and with its old configuration. tests/unit/test_target_dir.c interrupts them at every step."""

import contextlib
import os
import pwd
import shutil
import stat
import subprocess
import tempfile
from pathlib import Path

import privileges
from cluster import CALM, HOST, Cluster, Node, Process, lockstep_path, lockstepd_path, wait_for
from harness import cluster_test, expect, expect_equal, expect_refuses_start, register_as
from shards import sharded_test
from test_backup import run, run_json
from test_shard_backup import address
from test_shard_recover import expect_whole, fill

USER = 54321  # no such user exists
STALE = "ignoring the member lines with the ids "


def listed(*nodes):
    return ",".join("%d=%s:%d:%d" % (node.id, HOST, node.port, node.peer_port) for node in nodes)


def in_place(node):
    """The options that make a new cluster of this node alone, in its own directory."""
    return ["--to", node.dir, "--id", node.id, "--nodes", listed(node)]


def back_up(cluster):
    path = os.path.join(cluster.dir, "backup")
    cluster.nodes[0].call("SET", "k", "v")
    run("backup", path, "--addr", address(cluster.nodes[0]))
    return path


def contents(folder):
    return {str(path.relative_to(folder)): path.read_bytes() for path in Path(folder).rglob("*")
            if path.is_file() and path.name != "lock"}


def owners(folder):
    return {(path.lstat().st_uid, path.lstat().st_gid) for path in [Path(folder), *Path(folder).rglob("*")]}


@cluster_test(1)
def old_files_are_set_aside_whole_and_other_files_stay(cluster):
    node = cluster.nodes[0]
    backup = back_up(cluster)
    node.call("ACL", "SETUSER", "late", "on")
    node.call("SET", "k", "late")
    for command in (["restore", backup], ["recover", node.dir, "--accept-data-loss"]):
        text = run(*command, *in_place(node), "--set-aside", code=1)
        expect("running node" in text and "pid %d" % node.process.pid in text, "a running node: %s", text)
    node.stop()
    before = contents(node.dir)
    expect("--set-aside" in run("restore", backup, *in_place(node), code=1), "the refusal does not name the option")
    run("recover", node.dir, *in_place(node), "--set-aside", code=1)
    expect_equal(contents(node.dir), before, "the files after refusals and a dry run")

    shutil.move(backup, node.dir)
    Path(node.dir, "users.acl").touch()
    text = run("restore", os.path.join(node.dir, "backup"), *in_place(node), "--set-aside")
    expect(os.path.join(node.dir, "old-1") in text, "it does not say where the old files are: %s", text)
    expect_equal(contents(os.path.join(node.dir, "old-1")), before, "the old files")
    expect_equal(set(os.listdir(node.dir)), {"backup", "users.acl", "old-1", "lock", "state", "restored", "group-1"},
                 "the directory")
    expect_equal(node.start().wait_up().call("GET", "k"), b"v", "the restored value")
    expect(STALE not in node.log_text(), "a member line that is right is ignored")

    node.stop()  # the restore was a mistake
    run("recover", os.path.join(node.dir, "old-1"), *in_place(node), "--set-aside", "--accept-data-loss")
    expect_equal(node.start().wait_up().call("GET", "k"), b"late", "the value of the old node")
    run("verify", os.path.join(node.dir, "old-1"), os.path.join(node.dir, "old-2"))


@cluster_test(1)
def an_interrupted_recovery_in_place_is_refused_and_can_be_repeated(cluster):
    node = cluster.nodes[0]
    node.call("SET", "k", "v")
    node.stop()
    Path(node.dir, "setting-aside").write_text("old-1", encoding="ascii")
    Path(node.dir, "old-1").mkdir()
    Path(node.files).rename(Path(node.dir, "old-1", "group-1"))
    expect_refuses_start(node.start(), "did not finish")
    expect("did not finish" in run("verify", node.dir, code=1), "verify does not tell")
    words = ["recover", node.dir, "--to", node.dir, "--id", 1, "--set-aside", "--nodes"]
    expect("did not finish" in run(*words, listed(node), code=1), "a dry run does not tell")
    text = run(*words, listed(node) + ",2=127.0.0.1:1", "--accept-data-loss")
    expect("First copy %s/old-1 to" % node.dir in text and "--to DATADIR --set-aside" in text, "the advice: %s", text)
    run(*words, listed(node), "--accept-data-loss")  # also after a run that has finished
    expect_equal(node.start().wait_up().call("GET", "k"), b"v", "the recovered value")


@cluster_test(1)
def no_empty_cluster_starts_where_the_files_that_were_set_aside_are_gone(cluster):
    node = cluster.nodes[0]
    backup = back_up(cluster)
    node.stop()
    home, old = Path(node.dir), Path(node.dir, "old-1")
    (home / "setting-aside").write_text("old-1", encoding="ascii")
    shutil.copytree(node.files, old / "group-1")
    expect("move old-1 elsewhere" in run("restore", backup, *in_place(node), code=1), "no advice for files in both places")
    shutil.rmtree(home)
    home.mkdir()
    (home / "setting-aside").write_text("old-1", encoding="ascii")
    expect("Put them back" in run("restore", backup, *in_place(node), code=1), "no advice for files that are gone")
    expect_refuses_start(node.start(), "did not finish")


def run_under(prefix, *words):
    done = subprocess.run([*prefix, lockstep_path(), *map(str, words)], capture_output=True, text=True, check=False)
    return done.returncode, done.stderr


KILLED = ["sh", "-c", 'ulimit -c 0; ulimit -f 200; exec "$@"', "-"]  # while it writes a large snapshot
DISK_FULL = ["sh", "-c", 'trap "" XFSZ; ulimit -f 200; exec "$@"', "-"]


@cluster_test(1)
def undoing_deletes_only_what_the_interrupted_run_wrote(cluster):
    node = cluster.nodes[0]
    node.call("SET", "large", os.urandom(900000))
    backup = back_up(cluster)
    node.stop()
    home, old = Path(node.dir), Path(node.dir, "old-1")
    recover = ["recover", home, *in_place(node), "--set-aside", "--accept-data-loss"]
    expect(run_under(KILLED, *recover)[0] < 0, "the command was not killed")

    def expect_refused(cause):
        before = contents(home)
        expect(cause in run(*recover, code=1), "the refusal does not name %s", cause)
        expect_equal(contents(home), before, "the files")

    for name in ("password", "group-1/monday.snap", "group-1/wal-00000001"):
        (home / name).write_text("text", encoding="ascii")
        expect_refused("did not write")
        (home / name).unlink()
    (old / "group-1/state").rename(home / "group-1/state")  # a name that the run writes, too
    expect_refused("did not write")
    (home / "group-1/state").rename(old / "group-1/state")
    shutil.copytree(old, home, dirs_exist_ok=True)
    expect_refused("did not write")
    shutil.rmtree(old)
    expect_refused("old-1, which is gone")
    (home / "group-1/unfinished").unlink()
    run(*recover)
    expect_equal(node.start().wait_up().call("GET", "k"), b"v", "the recovered value")
    node.stop()

    expect(run_under(KILLED, *recover)[0] < 0, "the command was not killed")
    source = shutil.copy(backup, home / "snapshot-monday.snap")
    expect("old-2 are in" in run("restore", source, *in_place(node), "--set-aside"), "it does not tell of the undoing")
    expect(os.path.exists(source), "the backup is gone")


@cluster_test(1)
def backups_with_names_like_those_of_a_node_stay(cluster):
    node = cluster.nodes[0]
    backup = back_up(cluster)
    node.stop()
    archive = Path(node.dir, "wal-archive")
    archive.mkdir()
    shutil.copy(backup, archive / ("snapshot-%016x-%016x" % (1, 1)))
    names = {"snapshot-monday.snap", "group-eu.snap", "mirror-1.snap", "checkpoint-2027", "damaged-copy", "refused-x"}
    for name in names:
        shutil.copy(backup, Path(node.dir, name))
    run("restore", backup, *in_place(node), "--set-aside")
    expect_equal((names | {archive.name}) - set(os.listdir(node.dir)), set(), "what was moved")
    expect_equal(node.start().wait_up().call("GET", "k"), b"v", "the restored value")
    node.stop()
    text = run("restore", backup, "--to", archive, *in_place(node)[2:], "--set-aside", code=1)
    expect("an archive" in text and len(os.listdir(archive)) == 1, text)
    run("recover", node.dir, "--to", node.dir + "/.", *in_place(node)[2:], "--set-aside", "--accept-data-loss")


@cluster_test(1)
def no_empty_cluster_starts_after_a_failed_restore(cluster):
    node = cluster.nodes[0]
    node.call("SET", "large", os.urandom(900000))
    backup = back_up(cluster)
    node.stop()
    shutil.rmtree(node.dir)
    for source in (backup, backup + "-mistyped"):
        expect_equal(run_under(DISK_FULL, "restore", source, *in_place(node))[0], 1, "the exit code")
        expect_refuses_start(node.start(), "did not finish")
    run("restore", backup, *in_place(node))
    expect_equal(node.start().wait_up().call("GET", "k"), b"v", "the restored value")


def privileged_test(*needed):
    """Registers a test that takes a running cluster of one node, and is skipped without these privileges."""

    def register(function):
        def run_if_allowed():
            for privilege in needed:
                privileges.require(privilege)
            with Cluster(1) as cluster:
                return function(cluster)

        return register_as(function, run_if_allowed)

    return register


@contextlib.contextmanager
def volume(size):
    """A file system as after mkfs and chown. Other users can reach it, and the copy of the server beside it."""
    with tempfile.TemporaryDirectory() as folder:
        os.chmod(folder, 0o755)
        path = Path(folder, "volume")
        path.mkdir()
        subprocess.run(["mount", "-t", "tmpfs", "-o", "mode=700,size=" + size, "none", path], check=True)
        try:
            (path / "lost+found").mkdir(0o700)
            os.chown(path, USER, USER + 1)
            yield path
        finally:
            subprocess.run(["umount", "--lazy", path], check=True)


def start_as_user(node):
    program = Path(node.dir).parent / "lockstepd"
    if not program.exists():
        shutil.copy(lockstepd_path(), program)
    node.process = Process(["setpriv", "--reuid=%d" % USER, "--regid=%d" % USER, "--clear-groups", "--pdeathsig=KILL",
                            program, *node.argv(["--wal-segment-size", "1mb", "--max-entry-size", "1mb"])[1:]],
                           node.log_path)
    return node.wait_up()


@privileged_test(privileges.MOUNT, privileges.OTHER_USER)
def root_restores_and_recovers_a_volume_for_its_owner(cluster):
    node = cluster.nodes[0]
    backup = back_up(cluster)
    node.stop()
    with volume("256m") as path:
        node.dir = str(path)
        for command in (["restore", backup], ["recover", path, "--set-aside", "--accept-data-loss"]):
            run(*command, *in_place(node))
            expect_equal(owners(node.files), {(USER, USER + 1)}, "the owners")
            expect_equal(stat.S_IMODE(os.stat(node.files).st_mode), 0o700, "the mode of the folder")
            expect_equal(start_as_user(node).call("GET", "k"), b"v", "the value")
            node.stop()
        expect_equal(owners(path / "lost+found"), {(0, 0)}, "the owner of lost+found")
        expect_equal({uid for uid, _ in owners(path / "old-1")}, {USER}, "the owner of the old files")

        for name in ("", "lock", "group-1", "group-1/state"):  # as an earlier version has left them
            os.chown(path / name, 0 if name else USER, 0)
        run("restore", backup, *in_place(node), "--set-aside")
        expect_equal(start_as_user(node).call("GET", "k"), b"v", "the value")
        node.stop()


@privileged_test(privileges.MOUNT, privileges.OTHER_USER)
def a_volume_that_is_too_small_keeps_its_old_files(cluster):
    node = cluster.nodes[0]
    small = os.path.join(cluster.dir, "small")
    os.rename(back_up(cluster), small)
    node.call("SET", "large", os.urandom(900000))
    large = back_up(cluster)
    node.stop()
    with volume("512k") as path:
        node.dir = str(path)
        run("restore", small, *in_place(node))
        before = contents(path)
        run("restore", large, *in_place(node), "--set-aside", code=1)
        expect_equal(contents(path), before, "the files")


@privileged_test(privileges.OTHER_USER)
def root_gives_away_only_what_it_has_made(cluster):
    backup = back_up(cluster)
    words = ["restore", backup, "--id", 1, "--nodes", listed(cluster.nodes[0]), "--set-aside", "--to"]
    home, outside = Path(cluster.dir, "home"), Path(cluster.dir, "outside")
    home.mkdir()
    os.chown(home, USER, USER)
    run(*words, home / "a" / "b")
    expect_equal(owners(home), {(USER, USER)}, "the owners of new directories")

    os.chown(cluster.dir, 0, 0)
    run(*words, Path(cluster.dir, "service"))
    service = next(((user.pw_uid, user.pw_gid) for user in pwd.getpwall() if user.pw_name == "lockstep"), (0, 0))
    expect_equal(owners(Path(cluster.dir, "service")), {service}, "the owners below a directory of root")

    outside.mkdir()
    (outside / "file").write_text("text", encoding="ascii")
    for name, target in (("group-1", outside), ("users", outside / "file"), ("other", outside)):
        (home / name).symlink_to(target)
    run(*words, home)
    expect(stat.S_ISLNK((home / "old-1" / "group-1").lstat().st_mode), "the link was not set aside")
    (home / "lock").unlink()
    (home / "lock").symlink_to(outside / "file")
    run(*words, home, code=1)
    expect_equal((owners(outside), contents(outside)), ({(0, 0)}, {"file": b"text"}), "what the links lead to")


@privileged_test(privileges.OTHER_USER)
def root_that_cannot_give_files_away_warns(cluster):
    home = Path(cluster.dir, "home")
    home.mkdir()
    os.chown(home, USER, USER)
    code, text = run_under(["setpriv", "--bounding-set=-chown", "--inh-caps=-chown"], "restore", back_up(cluster),
                           "--to", home, *in_place(cluster.nodes[0])[2:])
    expect(code == 0 and "chown -R" in text, "%d: %s", code, text)


@privileged_test(privileges.OTHER_USER)
def on_a_volume_of_root_the_old_node_shows_the_owner(cluster):
    backup = back_up(cluster)
    for mode, owner in ((0o2770, USER), (0o1777, 0)):
        home = Path(cluster.dir, "%o" % mode)
        (home / "group-1").mkdir(parents=True)
        os.chown(home / "group-1", USER, USER)
        os.chown(home, 0, USER)
        home.chmod(mode)
        text = run("restore", backup, "--to", home, *in_place(cluster.nodes[0])[2:], "--set-aside")
        expect_equal({uid for uid, _ in owners(home / "group-1")}, {owner}, "the owners")
        expect_equal("chown -R" in text, owner == 0, "the warning")


@cluster_test(1)
def a_directory_that_cannot_be_made_is_explained(cluster):
    backup = back_up(cluster)
    text = run("restore", backup, "--id", 1, "--nodes", listed(cluster.nodes[0]), "--to", backup + "/new", code=1)
    expect("backup/new: Not a directory" in text, text)


def own_address(node):
    return "%s:%d:%d" % (HOST, node.port, node.peer_port)


class Configured(Node):
    """Has the member lines that the test gives it."""

    def __init__(self, node, lines):
        super().__init__(node.cluster, node.id, node.port, node.peer_port)
        self.lines = lines

    def argv(self, flags=()):
        return [self.cluster.binary, "--id", self.id, "--dir", self.dir, "--bind", HOST, "--port", self.port,
                "--peer-port", self.peer_port, *(word for line in self.lines for word in ("--member", line)), *flags]


@cluster_test(3)
def a_spare_starts_on_a_restored_directory_with_and_without_its_member_lines(cluster):
    backup = back_up(cluster)
    cluster.stop()
    options = ["--wait-for-init", "yes", "--spare", own_address(cluster.nodes[0])]
    for lines in (cluster.members(), []):
        node = cluster.nodes[0] = Configured(cluster.nodes[0], lines)
        run("restore", backup, *in_place(node), "--set-aside")
        for _ in range(2):
            expect_equal(node.start(options).wait_up().call("GET", "k"), b"v", "the value")
            expect_equal(STALE + "2, 3:" in node.log_text(), bool(lines), "the warning")
            node.stop()
    shutil.rmtree(node.dir)
    expect_refuses_start(node.start(options), "spare needs join")


@cluster_test(3)
def stale_member_lines_misdirect_no_node_but_edited_ones_move_it(cluster):
    """Node 2 is restored to the ports of node 3, and later moves to those of the old node 2, under another name."""
    backup = back_up(cluster)
    cluster.stop()
    one, two, three = cluster.nodes
    moved = Configured(Node(cluster, 2, three.port, three.peer_port), cluster.members())
    cluster.nodes, same = [Configured(one, cluster.members()), moved], []
    for node in cluster.nodes:
        made = run_json("restore", backup, "--to", node.dir, "--id", node.id, "--nodes", listed(one, moved),
                        "--set-aside", *same)
        same = ["--uuid", made["uuid"], "--data", made["data"]]
    wrong = Configured(two, cluster.members()[1:2])
    wrong.dir = one.dir
    expect_refuses_start(wrong.start(), "belongs to node 1")
    for _ in range(2):
        cluster.start()
        cluster.nodes[0].call("SET", "k", "new")
        expect(STALE + "2, 3:" in cluster.nodes[0].log_text(), "no warning")
        cluster.stop()

    lines = [moved.lines[0], "2 localhost:%d:%d" % (two.port, two.peer_port), moved.lines[2]]
    cluster.nodes = [Configured(one, lines), Configured(two, lines)]
    cluster.start()
    expect_equal(cluster.nodes[1].call("GET", "k"), b"new", "the value after the move")
    expect(STALE + "3:" in cluster.nodes[0].log_text(), "the edited line is ignored, or the other one is not")


@sharded_test((1, 2))
def shards_are_restored_in_another_layout_with_their_old_configuration(cluster):
    """The nodes of the second shard become two shards."""
    values = fill(cluster.first.nodes[0], b"v")
    backup = back_up(cluster)
    nodes = cluster.shards[1].nodes
    for shard in cluster.shards:
        shard.kill_all()
    layout, same = "1=%s,2.blue=%s" % tuple(own_address(node) for node in nodes), []
    for node, name in zip(nodes, ("1", "2.blue")):
        made = run_json("restore", backup, "--to", node.dir, "--id", name, "--nodes", layout, "--set-aside", *same)
        same = ["--uuid", made["uuid"], "--data", made["data"]]
        node.start()
    for node in nodes:
        wait_for(lambda node=node: {key: node.call("GET", key) for key in values} == values, check=node.check_alive,
                 what="all keys through %r" % node)


def recover_in_place(cluster, shard, prefixes=("k",)):
    other = next(other for other in cluster.shards if other is not shard).nodes[0]
    values = fill(other, b"v", prefixes)
    survivor, *lost = shard.nodes
    wait_for(lambda: {key: survivor.call("GET", key) for key in values} == values, what="the survivor to have all")
    shard.wait_converged()
    shard.kill_all()
    shutil.rmtree(lost[0].dir)
    words = ["shard", "recover", shard.name, "--set-aside"]
    text = run(*words, "--from", survivor.dir, "--to", survivor.dir, "--id", survivor.id, "--yes", "--addr", address(other))
    survivor.start()
    for node, member, refusal in ((other, 2, "must name the recovered node"), (survivor, 9, "is not a member"),
                                  (survivor, survivor.id, "is a voter")):
        said = run(*words, "--join", address(node), "--id", member, "--to", lost[0].dir, code=1)
        expect(refusal in said and not os.path.exists(lost[0].dir), said)
    run(*words, "--join", address(survivor), "--empty", "--id", 2, "--to", lost[0].dir, code=2)
    advised = [line.split()[1:] for line in text.splitlines() if line.startswith("  lockstep shard recover")]
    expect_equal(len(advised), len(lost), "the number of advised commands")
    for node, command in zip(lost, advised):
        run(*[node.dir if word == "DATADIR" else word for word in command])
        node.start(["--wait-for-init", "yes", "--spare", " ".join([own_address(node), *shard.region_of(node)])])
    expect_whole(cluster, values)
    expect_equal({node.status()["cluster"] for node in lost}, {survivor.status()["cluster"]}, "the uuids")
    expect_equal([node.status()["id"] for node in lost], [node.id for node in lost], "the ids")

    def voters():
        status = survivor.status()
        return {member["id"] for group in [status, *status.get("groups", [])] for member in group.get("members", [])
                if member["voter"]}

    wait_for(lambda: {node.id for node in lost} <= voters(), what="the nodes that have joined to become voters")
    for node in lost:  # with regions, it votes only in the group of its own
        said = run(*words, "--join", address(survivor), "--id", node.id, "--to", node.dir + "-again", code=1)
        expect("is a voter" in said, said)
    return words


@sharded_test((1, 3))
def a_shard_is_recovered_in_place_with_its_old_configuration(cluster):
    shard = cluster.shards[1]
    words = recover_in_place(cluster, shard)
    learner = shard.followers()[0]
    run("member", "demote", learner.id, "--addr", address(shard.leader()))
    said = run(*words, "--join", address(shard.leader()), "--id", learner.id, "--to", learner.dir + "-again", code=1)
    expect("has joined already" in said and not os.path.exists(learner.dir + "-again"), said)


@sharded_test((2, 2), regions=("eu", "us"), flags=CALM)
def a_first_shard_with_regions_is_recovered_in_place(cluster):
    recover_in_place(cluster, cluster.first, ("", "us:"))


@cluster_test(1)
def a_damaged_backup_gets_no_advice_for_nodes(cluster):
    cluster.nodes[0].call("SET", "large", os.urandom(200000))
    backup = Path(back_up(cluster))
    whole = backup.read_bytes()
    restore = ["restore", "--id", 1, "--nodes", listed(cluster.nodes[0]), "--to", backup.with_name("new")]
    flipped = [whole[:at] + bytes([whole[at] ^ 1]) + whole[at + 1:] for at in (40, len(whole) // 2, len(whole) - 20)]
    for damaged in (*flipped, whole[:len(whole) // 2], whole[:100]):
        backup.write_bytes(damaged)
        for command in (["verify"], ["dump", "--keys"], restore):
            text = run(*command, backup, code=1).replace(cluster.dir, "")
            expect("backup" in text and "node" not in text and "peers" not in text, "%s: %s", command[0], text)
