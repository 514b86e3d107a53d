"""Damaged, full, foreign and unusable data directories; ports in use."""

import contextlib
import os
import shutil
import signal
import socket
import subprocess

import privileges
from cleanup import cleaned_up
from cluster import HOST, Client, Cluster, Process, RespError, wait_for
from harness import attempts, expect, expect_equal, expect_refuses_start, test


def data_files(node):
    """Every regular file below the node's data directory."""
    return [os.path.join(base, name) for base, _, names in os.walk(node.dir) for name in sorted(names)]


def find_bytes(node, needle):
    """(path, offset) of the first place where the node's files hold these bytes."""
    for path in data_files(node):
        with open(path, "rb") as file:
            offset = file.read().find(needle)
        if offset >= 0:
            return path, offset
    raise AssertionError("no file of %r holds %r" % (node, needle))


def flip_byte(path, offset):
    with open(path, "r+b") as file:
        file.seek(offset)
        byte = file.read(1)[0]
        file.seek(offset)
        file.write(bytes([byte ^ 0x40]))


def start_in(node, directory):
    """Starts the node on another directory than its own, which need not exist."""
    node.dir = directory
    node.process = Process(node.argv(), node.log_path)


def write_values(node, count, prefix="value"):
    with node.client() as client:
        for i in range(count):
            client.call("SET", "k%d" % i, "%s-%06d-%s" % (prefix, i, "x" * 200))


def check_values(node, count, prefix="value"):
    with node.client() as client:
        for i in range(count):
            expect_equal(client.call("GET", "k%d" % i), b"%s-%06d-%s" % (prefix.encode(), i, b"x" * 200),
                         "k%d at %r" % (i, node))


def wait_repaired(node):
    """Until the node has found damage, and has repaired it under its own id. Returns its log."""

    def is_repaired():
        status = node.status()
        return status["damage"]["files"] > 0 and status["damage"]["repair"] == "none" and status["leader"]

    wait_for(is_repaired, what="%r to repair its files" % node, check=node.check_alive)
    return node.log_text()


@test
def corrupt_wal_middle_is_repaired():
    """One flipped bit in the middle of a log: that node names the file, and gets what it lacks from the others."""
    with Cluster(3) as cluster:
        write_values(cluster.nodes[0], 500)
        cluster.wait_converged()
        victim = cluster.followers()[0]
        victim.kill()
        path, offset = find_bytes(victim, b"value-000100-")
        flip_byte(path, offset)
        survivors = [node for node in cluster.nodes if node is not victim]
        log = wait_repaired(victim.start())
        check_values(victim, 500)
        survivors[0].kill()  # now the repaired node is needed for a majority
        write_values(victim, 50, "later")
        check_values(survivors[1], 50, "later")
        victim.stop()
        expect_equal([name for name in os.listdir(victim.files) if name.startswith("damaged-")], [], "files set aside")
        return [line for line in log.split("\n") if os.path.basename(path) in line][-1][:200]


def end_of_log(node, needle):
    """(path, offset) behind the last record, which is the newest that holds the needle; None if others follow."""
    path, _ = find_bytes(node, needle)
    with open(path, "rb") as file:
        data = file.read().rstrip(b"\0")
    stamps = (32).to_bytes(4, "little")  # an entry with one write ends with its stamp, and the length of that
    data += stamps[1:]
    is_last = data.endswith(stamps) and data[:-36].endswith(b"x" * 100) and len(data) - data.rindex(needle) < 300
    return (path, len(data)) if is_last else None


@test
def torn_tail_recovers():
    """A write that was cut off behind the last record (kill -9, power loss): all nodes recover, nothing is lost."""
    with Cluster(3) as cluster:
        for _ in range(10):
            write_values(cluster.nodes[0], 300)
            cluster.wait_converged()
            cluster.kill_all()
            ends = {node: end_of_log(node, b"value-000299-") for node in cluster.nodes}
            if None not in ends.values():
                break
            cluster.start()  # an entry of a new leader is the last, which may end with zeros
        expect(None not in ends.values(), "each log ends with the last write: %r", ends)
        for path, end in ends.values():
            with open(path, "r+b") as file:
                end = (end + 7) // 8 * 8
                # At the edge of a sector, such bytes may be a record that was damaged. Then that sector stays old.
                file.seek(end if 0 < end % 512 <= 496 else (end // 512 + 2) * 512)
                file.write(os.urandom(3000))
        cluster.start()
        expect_equal([node.status()["damage"]["files"] for node in cluster.nodes], [0, 0, 0], "damaged files")
        for node in cluster.nodes:
            check_values(node, 300)
        write_values(cluster.nodes[1], 10, "after")
        cluster.wait_converged()
        cluster.kill_all()
        cluster.start()
        check_values(cluster.nodes[2], 10, "after")


@test
def corrupt_state_refuses_start():
    """A damaged file with term and vote: the node refuses to start (it might vote twice) and says what to do."""
    with Cluster(3) as cluster:
        victim = cluster.followers()[0]
        victim.kill()
        path = os.path.join(victim.files, "state")
        size = os.path.getsize(path)
        with open(path, "r+b") as file:
            for offset in range(0, size, 16):
                file.seek(offset)
                file.write(b"\xa5")
        victim.start()
        expect_refuses_start(victim, "state", "do not delete", "fresh id")


@contextlib.contextmanager
def small_disks(nodes, mib):
    """A tmpfs of that size in the place of each node's directory. Gives a function that changes the size of one."""
    privileges.require(privileges.MOUNT)
    mounted = []

    def resize(node, new_mib):
        subprocess.run(["mount", "-o", "remount,size=%dm" % new_mib, node.dir], check=True, capture_output=True)

    try:
        for node in nodes:
            os.makedirs(node.dir, exist_ok=True)
            subprocess.run(["mount", "-t", "tmpfs", "-o", "size=%dm" % mib, "lockstep-test", node.dir], check=True)
            mounted.append(node.dir)
        yield resize
    finally:
        for node in nodes:
            if node.alive():
                node.kill()
        for directory in mounted:
            subprocess.run(["umount", directory], check=False)


DISK_FLAGS = ["--wal-segment-size", "2mb", "--max-entry-size", "1mb", "--disk-reserve", "12mb"]


def fill(client, limit):
    """Writes 100 KB values until refused; returns (how many were acknowledged, the error). The values don't compress:
    otherwise snapshots make room for a slow client again and again."""
    for i in range(limit):
        try:
            client.call("SET", "fill:%d" % i, b"%06d" % i + os.urandom(100000))
        except RespError as error:
            return i, error
    raise AssertionError("%d writes of 100 KB were acknowledged on a smaller disk" % limit)


@test
def full_disk_refuses_writes_serves_reads():
    """All disks full: writes get -NOSPACE, reads go on everywhere, and writes resume when there is space again."""
    cluster = Cluster(3, flags=DISK_FLAGS)
    with small_disks(cluster.nodes, 64) as resize, cluster:
        with cluster.nodes[0].client() as client:
            count, error = fill(client, 1000)
            expect_equal(error.code, "NOSPACE", "the error of a write on a full disk")
            expect(count > 100, "only %d writes of 100 KB fitted on 64 MiB", count)
            for _ in range(50):
                try:
                    client.call("SET", "small", "x")
                except RespError as again:
                    expect_equal(again.code, "NOSPACE", "the error of a small write on a full disk")
            expect_equal(client.call("GET", "fill:%d" % count), None, "what was refused with -NOSPACE")
        for node in cluster.nodes:
            expect(node.alive(), "%r did not survive a full disk:\n%s", node, node.log_text()[-2000:])
            expect_equal(node.call("GET", "fill:%d" % (count - 1))[:6], b"%06d" % (count - 1), "a read on a full disk")
        for node in cluster.nodes:
            resize(node, 256)
        wait_for(lambda: cluster.nodes[1].call("SET", "after", "x") == "OK", what="writes to resume")
        cluster.stop()
        cluster.start()
        expect_equal(cluster.nodes[2].call("GET", "fill:0")[:6], b"000000", "a value after the restart")
        expect_equal(cluster.nodes[2].call("GET", "after"), b"x", "a value after the restart")
    return "refused after %d writes of 100 KB on 64 MiB" % count


@test
def full_disk_is_emptied_by_commands():
    """Full of data: DEL and FLUSHALL are still accepted, and then there is room for writes again."""
    cluster = Cluster(3, flags=DISK_FLAGS)
    with small_disks(cluster.nodes, 64), cluster:
        with cluster.nodes[0].client() as client:
            count = 0
            with contextlib.suppress(RespError):
                while client.call("SET", "fill:%d" % count, os.urandom(100000)) == "OK":
                    count += 1
            expect(100 < count < 640, "%d values of 100 KB were acknowledged on 64 MiB", count)
            expect_equal(client.call("DEL", "fill:0"), 1, "DEL on a full disk")
            expect_equal(client.call("FLUSHALL"), "OK", "FLUSHALL on a full disk")
            wait_for(lambda: client.call("SET", "after", "x") == "OK", what="writes to resume")
    return "refused after %d values of 100 KB on 64 MiB" % count


@test
def log_alone_fills_no_disk():
    """Ten keys are overwritten again and again: snapshots make room, whatever was configured. A client may be faster than
    they are on a busy machine, but each write is taken in the end."""
    cluster = Cluster(3, flags=DISK_FLAGS + ["--snapshot-log-size", "1gb"])
    with small_disks(cluster.nodes, 64), cluster:
        with cluster.nodes[0].client() as client:
            for i in range(2500):
                wait_for(lambda i=i: client.call("SET", "k%d" % (i % 10), os.urandom(100000)) == "OK",
                         what="write %d of 100 KB to be taken" % i)
        taken = sum(int(node.info("lockstep")["snapshots_taken"]) for node in cluster.nodes)
    return "250 MB written on 64 MiB, %d snapshots" % taken


def fill_disk(node):
    """All but 4 MB; returns the file that takes the space."""
    ballast = os.path.join(node.dir, "ballast")
    with open(ballast, "wb") as file:
        file.write(b"\0" * (shutil.disk_usage(node.dir).free - (4 << 20)))
    return ballast


@test
def full_disk_of_the_leader():
    """The leader's disk alone is full: a node with room takes over, and the log says why. No write is refused for it."""
    cluster = Cluster(3, flags=DISK_FLAGS)
    with contextlib.ExitStack() as stack:
        for node in cluster.nodes:
            stack.enter_context(small_disks([node], 256))
        stack.enter_context(cluster)
        for _ in attempts("the leader changed before its disk was full"):
            full = cluster.wait_leader()
            ballast = fill_disk(full)
            # It measures every 5 ms. What is written until then needs the reserve, which is gone here, too.
            wait_for(lambda: full.status()["disk_full"], what="the full disk to be noticed")
            if "has disk space" in full.log_text() or cluster.leader() is full:
                break
            os.unlink(ballast)  # a busy machine had changed the leader before the disk was full
        with cluster.followers()[0].client() as client:
            for i in range(300):
                expect_equal(client.call("SET", "fill:%d" % (i % 20), os.urandom(100000)), "OK", "write %d" % i)
        expect(cluster.leader() is not full, "%r still leads", full)
        expect("has disk space" in full.log_text(), "the log does not say why:\n%s", full.log_text()[-2000:])
        expect_equal(full.status()["disk_full"], True, "disk_full")
        return next(line for line in full.log_text().splitlines() if "has disk space" in line).split(' ', 4)[-1]


@test
def full_disk_of_one_follower():
    """One follower's disk full: the others go on acknowledging; with space again the follower catches up."""
    cluster = Cluster(3, flags=DISK_FLAGS)
    with contextlib.ExitStack() as stack:
        resizes = [stack.enter_context(small_disks([node], 256)) for node in cluster.nodes]
        stack.enter_context(cluster)
        victim = cluster.followers()[0]
        resize = resizes[victim.id - 1]
        ballast = fill_disk(victim)
        with cluster.nodes[victim.id % 3].client() as client:
            for i in range(300):
                expect_equal(client.call("SET", "fill:%d" % i, b"%06d" % i + b"f" * 100000), "OK", "write %d" % i)
        os.unlink(ballast)
        resize(victim, 300)
        stopped = not victim.alive()
        if stopped:
            expect("space" in victim.log_text().lower(), "the follower stopped without naming the full disk:\n%s",
                   victim.log_text()[-2000:])
            victim.start()
        cluster.wait_converged()
        expect_equal(victim.call("GET", "fill:299")[:6], b"000299", "a value at the follower")
    return "the follower %s" % ("stopped with a message, and was started again" if stopped else "stayed")


@test
def port_in_use():
    """The client or the peer port is taken: the server refuses to start and names the port."""
    with Cluster(3) as cluster:
        node = cluster.nodes[0]
        node.kill()
        for port in (node.port, node.peer_port):
            with socket.socket(socket.AF_INET, socket.SOCK_STREAM) as taken:
                taken.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEADDR, 1)
                taken.bind((HOST, port))
                taken.listen()
                node.start()
                expect_refuses_start(node, str(port), "in use")
        node.start()
        node.wait_up()


@test
def unusable_directory():
    """A file in the place of the directory, and a directory that cannot be written: refused, naming it."""
    cluster = Cluster(1)
    with cleaned_up(cluster):
        node = cluster.nodes[0]
        path = os.path.join(cluster.dir, "a-file")
        with open(path, "w", encoding="ascii") as file:
            file.write("not a directory\n")
        for directory in (path, os.path.join(path, "below")):
            start_in(node, directory)
            expect_refuses_start(node, "a-file")
        unwritable = os.path.join(cluster.dir, "unwritable")
        os.makedirs(unwritable)
        os.chmod(unwritable, 0o500)
        if os.access(unwritable, os.W_OK):  # the mode does not stop root
            privileges.require(privileges.MOUNT)
            subprocess.run(["mount", "-t", "tmpfs", "-o", "ro,size=1m", "lockstep-test", unwritable], check=True)
        try:
            start_in(node, unwritable)
            expect_refuses_start(node, "unwritable")
        finally:
            if os.path.ismount(unwritable):
                subprocess.run(["umount", unwritable], check=False)


@test
def wrong_id():
    """The data directory of node 1 started as node 2: refused."""
    with Cluster(3) as cluster:
        one, two = cluster.nodes[:2]
        one.kill()
        two.kill()
        os.rename(two.dir, two.dir + ".own")
        shutil.copytree(one.dir, two.dir)
        two.start()
        expect_refuses_start(two, two.dir, "id")
        shutil.rmtree(two.dir)
        os.rename(two.dir + ".own", two.dir)
        cluster.start()


@test
def foreign_directory():
    """A data directory of another cluster: refused, and unharmed."""
    with Cluster(1, flags=["--cluster-name", "one"]) as cluster:
        node = cluster.nodes[0]
        node.call("SET", "k", "v")
        node.stop()
        cluster.flags = ["--cluster-name", "two"]
        node.start()
        expect_refuses_start(node, node.dir, "cluster")
        cluster.flags = ["--cluster-name", "one"]
        cluster.start()
        expect_equal(node.call("GET", "k"), b"v", "the value after the refused start")


@test
def strangers_are_not_let_in():
    """A node of a cluster with another name at a member's address: it is not counted, and its data changes nothing."""
    with Cluster(3) as cluster:
        cluster.nodes[0].call("SET", "k", "v")
        stranger = cluster.followers()[0]
        stranger.kill()
        shutil.rmtree(stranger.dir)
        os.makedirs(stranger.dir)
        stranger.start(flags=["--cluster-name", "other"])
        with cluster.leader().client() as client:
            for i in range(100):
                client.call("SET", "k", i)
        with contextlib.suppress(OSError, EOFError, RespError):
            with Client(stranger.port, timeout=3.0) as client:
                reply = client.once("GET", "k")
                raise AssertionError("a stranger among the cluster's addresses answered GET with %r" % reply)
        others = [node for node in cluster.nodes if node is not stranger]
        others[0].kill()
        with others[1].client() as client:
            client.send("SET", "k", "with a stranger's help")
            reply = client.read()
        expect(isinstance(reply, RespError), "a node and a stranger together acknowledged a write: %r", reply)


@test
def directory_in_use():
    """A second server on a directory in use: refused, and the first one goes on."""
    with Cluster(1) as cluster:
        node = cluster.nodes[0]
        second = Cluster(1)
        try:
            intruder = second.nodes[0]
            start_in(intruder, node.dir)
            expect_refuses_start(intruder, node.dir, "in use")
        finally:
            second.close()
        expect_equal(node.call("SET", "k", "v"), "OK", "SET at the first server")


@test
def sigterm_during_start():
    """SIGTERM right after the start ends the process, whatever it has reached, and leaves a directory that is good."""
    with Cluster(1) as cluster:
        node = cluster.nodes[0]
        node.call("SET", "k", "v")
        for _ in range(5):
            node.kill()
            node.start()
            node.process.signal(signal.SIGTERM)
            node.process.wait()
        cluster.start()
        expect_equal(node.call("GET", "k"), b"v", "the value after the interrupted starts")
