"""A cluster with four times a node's memory in values of 1 KB, under kills, a node's replacement, a move of slots and a
restore. A file in a mount namespace stands in for the cgroup, so the test compares the peak memory with the limit."""

import contextlib
import hashlib
import os
import random
import shlex
import threading

import privileges
from cluster import PATIENCE, UNSETTLED, RespError, sanitizer, wait_for
from harness import Skip, expect, expect_equal, expect_same_content, test
from shards import SLOTS, ShardedCluster, ShardNode
from test_backup import RestoredCluster, addr, run
from test_spares import Spare, wait_replaced

MEMORY = 64 << 20
VALUE_BYTES = 1024
KEYS = 4 * MEMORY // VALUE_BYTES
BATCH = 256
MARK = b"changed"
FLAGS = ["--election-timeout-ms", 2000, "--max-entry-size", "1mb", "--snapshot-log-size", "64mb"]
IN_CGROUP = shlex.split(f"""unshare --mount sh -ec '
    mount -t tmpfs none /sys; mkdir -p /sys/fs/cgroup; ln -s . /sys/fs/cgroup/memory
    echo {MEMORY} >/sys/fs/cgroup/memory.max; exec "$@"' sh""")


class ShardSpare(Spare, ShardNode):
    pass


def value(n, is_changed=False):
    whole = hashlib.shake_128(b"%d" % n).digest(VALUE_BYTES)
    return MARK + whole[len(MARK):] if is_changed else whole


def make_small(nodes):
    for node in nodes:
        own = ["--tier-dir", node.dir + ".tier", "--tier-size", "1gb"]
        node.argv = lambda flags=(), argv=node.argv, own=own: [*IN_CGROUP, *argv([*own, *flags])]


def expect_within_memory(nodes):
    for node in nodes:
        node.check_alive()
        with open("/proc/%d/status" % node.process.pid) as file:
            kib = {line.split(":")[0]: int(line.split()[1]) for line in file if line.endswith("kB\n")}
        peak = (kib["VmHWM"] - kib["RssFile"]) << 10
        print("%r has used at most %d MB" % (node, peak >> 20))
        expect(peak <= MEMORY, "%r has used %d MB", node, peak >> 20)
        expect("fail-stop" not in node.log_text(), "%r has failed: %s", node, node.log_text()[-2000:])


def expect_all_values(nodes, changed):
    with contextlib.ExitStack() as stack:
        clients = [stack.enter_context(node.client()) for node in nodes]
        expect_equal(clients[0].call("DBSIZE"), KEYS, "the number of keys")
        for at in range(0, KEYS, BATCH):
            client = clients[at // BATCH % len(clients)]
            for n, reply in enumerate(client.pipeline([("GET", "v:%d" % n) for n in range(at, at + BATCH)]), at):
                if isinstance(reply, RespError) and reply.code in UNSETTLED:
                    reply = client.call("GET", "v:%d" % n)
                expect(reply == value(n, n in changed), "v:%d is %.60r", n, reply)


class Changer(threading.Thread):
    """Changes the start of one value after the other, each at a random node, and reads it before and afterwards. No
    value changes twice, so a write with an unknown outcome can be repeated."""

    def __init__(self, cluster):
        super().__init__(daemon=True)
        self.cluster, self.random = cluster, random.Random(1)
        self.changed = set()
        self.stops = threading.Event()

    def call(self, *words):
        def attempt():
            try:
                with self.random.choice(self.cluster.live() or self.cluster.nodes).client(timeout=10) as client:
                    return [client.once(*words)]
            except RespError as error:
                expect(error.code in UNSETTLED, "%.50r: %s", words, error)
                raise

        return wait_for(attempt, 3 * PATIENCE, "an answer to %.50r" % (words,))[0]

    def run(self):
        for n in self.random.sample(range(KEYS), KEYS):
            if self.stops.is_set():
                return
            expect(self.call("GET", "v:%d" % n) == value(n), "v:%d is wrong before its change", n)
            expect_equal(self.call("SETRANGE", "v:%d" % n, 0, MARK), VALUE_BYTES, "the length of v:%d" % n)
            self.changed.add(n)
            expect(self.call("GET", "v:%d" % n) == value(n, True), "v:%d is wrong after its change", n)

    def wait_progress(self):
        goal = len(self.changed) + 50
        wait_for(lambda: len(self.changed) >= goal, 3 * PATIENCE, "writes to go on",
                 check=lambda: expect(self.is_alive(), "the client has failed"))


def kill_leader_and_then_all(shard, changer):
    leader = shard.leader()
    leader.kill()
    changer.wait_progress()
    shard.start()
    expect_within_memory(shard.nodes)
    shard.kill_all()
    shard.start()
    changer.wait_progress()


def replace_follower(shard, changer):
    old, founders = shard.followers()[0], shard.members()
    shard.members = lambda: founders
    old.kill()
    spare = ShardSpare(shard, 4, shard.leader(), after=1, flags=FLAGS)
    make_small([spare])
    spare.start()
    shard.nodes[shard.nodes.index(old)] = spare
    wait_for(spare.serves_reads, 3 * PATIENCE, "the spare to get the data", check=spare.check_alive)
    wait_replaced(spare, old.id, spare.id)
    changer.wait_progress()


def move_slots_with_a_kill(cluster, changer):
    target = cluster.empty_shard()
    make_small(target.nodes)
    target.start()
    cluster.admit(target)
    cluster.move("0-%d" % (SLOTS // 4 - 1), target, wait=False)
    wait_for(lambda: target.nodes[0].status()["applied"] > 50, what="keys to arrive")
    cluster.first.leader().kill()
    cluster.first.start()
    cluster.wait_idle(3 * PATIENCE)
    expect_equal(len(cluster.slots_of(target)), SLOTS // 4, "the slots that have moved")
    changer.wait_progress()


@test
def four_times_the_memory_outlives_kills_a_replacement_a_move_and_a_restore():
    if sanitizer():
        raise Skip("a sanitizer needs memory of its own")
    privileges.require(privileges.PRIVATE_MOUNT)
    with ShardedCluster([3], flags=FLAGS, starts=False) as cluster:
        make_small(cluster.first.nodes)
        cluster.start()
        with cluster.first.leader().client() as client:
            for at in range(0, KEYS, BATCH):
                client.write_all([("SET", "v:%d" % n, value(n)) for n in range(at, at + BATCH)])
        expect_within_memory(cluster.nodes)
        changer = Changer(cluster)
        changer.start()
        kill_leader_and_then_all(cluster.first, changer)
        replace_follower(cluster.first, changer)
        expect_within_memory(cluster.nodes)
        move_slots_with_a_kill(cluster, changer)
        changer.stops.set()
        changer.join()
        expect_same_content(cluster.first)
        expect_all_values(cluster.nodes, changer.changed)
        backup = os.path.join(cluster.dir, "backup")
        run("backup", backup, "--addr", addr(cluster))
        expect_within_memory(cluster.nodes)
        for shard in cluster.shards:
            shard.kill_all()
        restored = RestoredCluster(1, backup)
        make_small(restored.nodes)
        with restored:
            expect_all_values(restored.nodes, changer.changed)
            expect_within_memory(restored.nodes)
