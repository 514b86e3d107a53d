"""A log entry that ends the nodes that apply it: docs/guides/troubleshoot.md, section "A request ends the nodes"."""

import itertools
import json
import os
import pathlib
import re
import shutil
import subprocess
import tempfile
import threading

import privileges
from cluster import HOST, Cluster, Process, RespError, lockstep_path, lockstepd_path, sanitizer, wait_for
from harness import Load, Skip, cluster_test, expect, expect_equal, expect_error, expect_same_content, test
from shards import ShardedCluster

DEBUG = ["--enable-debug-command", "yes"]
MENDED = os.path.join(os.path.dirname(lockstepd_path()), "tests", "integration", "lockstepd_next_level")
LOST = (OSError, EOFError, RespError)


def lockstep(*args, code=0):
    done = subprocess.run([lockstep_path(), *map(str, args)], capture_output=True, text=True, timeout=300, check=False)
    expect(code in (None, done.returncode), "lockstep %s: status %d: %s", args, done.returncode, done.stdout + done.stderr)
    return done.stdout


def address(node):
    return "%s:%d" % (HOST, node.port)


def launch(node, wrapper=()):
    """Starts or restarts the node, also after a crash."""
    node.kill()
    node.process = Process(list(wrapper) + node.argv(), node.log_path)


def mend(node):
    """Restarts the node with a version in which DEBUG POISON is an INCR."""
    if not os.path.exists(MENDED):
        raise Skip("no %s" % MENDED)
    node.kill()
    node.process = Process([MENDED] + node.argv()[1:], node.log_path)


def supervise(nodes, condition, what):
    """Restarts the nodes that die, until the condition holds. Returns how often each has died."""
    deaths = dict.fromkeys(nodes, 0)

    def holds():
        for node in nodes:
            if not node.alive():
                deaths[node] += 1
                launch(node)
        return condition()

    wait_for(holds, what=what)
    return list(deaths.values())


def stall(nodes):
    return supervise(nodes, lambda: all("STALLED" in node.log_text() for node in nodes), "the nodes to stall")


def poison(node, key):
    """Returns the connection, since the requests of a client that has hung up may be given up."""
    client = node.client()
    client.send("DEBUG", "POISON", key)
    return client


def advice(node, words):
    """What `lockstep status` prints, in one line, once it has these words."""
    return wait_for(lambda: words in (text := " ".join(lockstep("status", "--addr", address(node), code=None).split()))
                    and text, what="status to say: " + words)


def drop_as_advised(node):
    def is_dropped():  # the advice names the leader, which may change
        text = " ".join(lockstep("status", "--addr", address(node), code=None).split())
        command = re.search(r"lockstep (cli \S+ \S+ LOCKSTEP DROP \d+( GROUP \S+)?)", text)
        return command and lockstep(*command[1].split(), code=None).startswith(("OK", "(error) UNKNOWN"))

    wait_for(is_dropped, what="the advised drop")


def stalled_index(node):
    return re.search(r"STALLED: entry (\d+)", node.log_text())[1]


class Payer(threading.Thread):
    """Pays one unit after the other in its own ledger."""

    def __init__(self, nodes, ledger):
        super().__init__(daemon=True)
        self.nodes, self.ledger, self.acked, self.stopping = nodes, ledger, 0, threading.Event()
        nodes[0].call("LEDGER.OPEN", ledger, "bank", "UNIT", "EUR", "NOFLOOR")
        nodes[0].call("LEDGER.OPEN", ledger, "shop", "UNIT", "EUR")

    def transfer(self, ledger):
        return "LEDGER.TRANSFER", ledger, "%s-%d" % (self.ledger, self.acked), "bank", "shop", 1

    def pay(self, client):
        client.once(*self.transfer(self.ledger))

    def run(self):
        """A payment without a reply is sent again, under the same id. One with a reply never is."""
        for node in itertools.cycle(self.nodes):
            try:
                with node.client(timeout=5) as client:
                    while True:
                        self.pay(client)
                        self.acked += 1
                        if self.stopping.is_set():
                            return
            except LOST:
                threading.Event().wait(0.05)

    def balances(self, node):
        return {node.call("LEDGER.BALANCE", self.ledger, "shop")[0][0]}


class CrossPayer(Payer):
    """Pays in two ledgers of different shards at once."""

    def __init__(self, nodes, ledger, other):
        super().__init__(nodes, ledger)
        self.other = Payer(nodes, other)

    def pay(self, client):
        reply = client.pipeline([["MULTI"], self.transfer(self.ledger), self.transfer(self.other.ledger), ["EXEC"]])[-1]
        if isinstance(reply, RespError):
            raise reply

    def balances(self, node):
        return super().balances(node) | self.other.balances(node)


def wait_payments(payers):
    goals = [payer.acked + 20 for payer in payers]
    wait_for(lambda: all(payer.acked >= goal for payer, goal in zip(payers, goals)), what="payments")


def expect_paid(node, payers):
    for payer in payers:
        expect_equal(wait_for(lambda payer=payer: payer.balances(node)), {payer.acked}, "the balances of " + payer.ledger)


def poison_until_logged(shard, key):
    """In a batch across shards, the request ends only the leader that runs it ahead, and is not logged. It goes to the
    leader, since a node that outlives it would retry it after the drop."""
    def is_logged():
        if any("STALLED" in node.log_text() for node in shard.nodes):
            return True
        for node in shard.nodes:
            if node.status()["role"] == "leader":
                with node.client(timeout=1) as client:
                    client.once("DEL", key)
                    client.send("DEBUG", "POISON", key)
                    node.process.wait()
        return False

    supervise(shard.nodes, is_logged, "the request to be logged")


@test
def stall_drop_loses_no_payment_and_backups_restore():
    """Each of two shards is poisoned under payments within and across them."""
    with ShardedCluster([3, 3], flags=DEBUG) as cluster:
        seed, archive, backup = cluster.nodes[0], cluster.dir + "/archive", cluster.dir + "/backup"
        payers = [Payer(cluster.nodes[i:] + cluster.nodes[:i], cluster.key_in(cluster.shards[i % 2], "books%d-" % i))
                  for i in range(6)]
        payers.append(CrossPayer(cluster.nodes, *(cluster.key_in(shard, "cross") for shard in cluster.shards)))
        lockstep("autobackup", archive, "--addr", address(seed), "--once")
        for payer in payers:
            payer.start()
        for shard, other in itertools.permutations(cluster.shards):
            wait_payments(payers)
            key = cluster.key_in(shard, "bad")
            poison_until_logged(shard, key)
            stall(shard.nodes)
            expect(key in advice(other.nodes[0], "LOCKSTEP DROP"), "status names the key")
            drop_as_advised(other.nodes[0])
        wait_payments(payers)
        for payer in payers:
            payer.stopping.set()
        wait_for(lambda: not any(payer.is_alive() for payer in payers), what="the last payments")
        expect_paid(seed, payers)
        for shard in cluster.shards:
            expect_same_content(shard)
        lockstep("autobackup", archive, "--addr", address(seed), "--once")
        lockstep("backup", backup, "--addr", address(seed))
        for node in cluster.nodes:
            node.stop()
            lockstep("verify", node.dir)
        for source in archive, backup:
            lockstep("verify", source)
            restored = Cluster(1)
            lockstep("restore", source, "--to", restored.nodes[0].dir, "--id", 1, "--nodes",
                     "1=%s:%d" % (address(restored.nodes[0]), restored.nodes[0].peer_port))
            with restored:
                expect_paid(restored.nodes[0], payers)


@cluster_test(3, flags=DEBUG)
def stall_status_names_the_request_and_a_drop_needs_all_members(cluster):
    first = cluster.nodes[0]
    first.call("ACL", "SETUSER", "billing", "on", ">secret", "~*", "+@all")
    first.call("ACL", "SETUSER", "watcher", "on", ">secret", "+@all")
    wait_for(lambda: all(b"watcher" in pathlib.Path(node.dir, "users").read_bytes() for node in cluster.nodes),
             what="the file from which a node without a current dataset knows the users")
    with cluster.leader().client() as client:
        client.call("AUTH", "billing", "secret")
        client.send("DEBUG", "POISON", "bad:key")
        expect_equal(stall(cluster.nodes), [2, 2, 2], "deaths")
    text = advice(first, "LOCKSTEP DROP")
    expect("lockstep.poison bad:key, of user billing. Node 1: Aborted. Node 2: Aborted." in text, "status: %s", text)
    lockstep("status", "--addr", address(first), code=3)
    for node in cluster.nodes:
        with node.client() as client:
            client.once("AUTH", "watcher", "secret")
            warnings = client.once("LOCKSTEP", "WARNINGS")
            expect(b'"stalled"' in warnings and b"bad:key" not in warnings, "warnings without keys: %s", warnings)
        with node.client() as client:
            expect_equal([reply.code for reply in client.pipeline([["SET", "k", 1], ["GET", "k"]])], ["CLUSTERDOWN"] * 2,
                         "the replies of a stalled group")
    absent, present = cluster.followers()
    absent.stop()
    advice(present, "node %d has not confirmed" % absent.id)
    with cluster.leader().client() as client:
        expect_error(client, "ERR", "LOCKSTEP", "DROP", stalled_index(present))
        expect_error(client, "ERR", "LOCKSTEP", "DROP", 1, "ACCEPT-DATA-LOSS")
    launch(absent)
    expect_equal(stall([absent]), [1], "deaths after a restart")
    drop_as_advised(first)
    cluster.kill_all()
    cluster.start()
    expect_equal(first.call("EXISTS", "bad:key", "k"), 0, "the keys after a replay")


@cluster_test(1, flags=DEBUG)
def stall_drop_keeps_the_earlier_requests_of_the_entry(cluster):
    """Their replies may have left. An archive and a recovery get the same part of the entry."""
    node, archive = cluster.nodes[0], cluster.dir + "/archive"
    lockstep("archive", archive, "--addr", address(node), "--once")
    with node.client() as busy, node.client() as bad:
        bad.call("PING")
        busy.call("PING")
        node.pause()
        busy.socket.sendall(busy.encode("INCR", "n") * 50)
        bad.send("DEBUG", "POISON", "bad")
        node.resume()
        stall([node])
    drop_as_advised(node)
    expect_equal(node.call("MGET", "n", "bad"), [b"50", None], "the keys")
    lockstep("archive", archive, "--addr", address(node), "--once")
    node.kill()
    for command in ["restore", archive], ["recover", node.dir, "--accept-data-loss"]:
        copy = Cluster(1)
        lockstep(*command, "--to", copy.nodes[0].dir, "--id", 1, "--nodes",
                 "1=%s:%d" % (address(copy.nodes[0]), copy.nodes[0].peer_port))
        with copy:
            expect_equal(copy.nodes[0].call("MGET", "n", "bad"), [b"50", None], "the keys after " + command[0])
    return re.search(r"dropping the requests.*", node.log_text())[0]


@cluster_test(3, flags=DEBUG)
def stall_ends_with_the_snapshot_of_a_peer(cluster):
    """One follower gets a mended program. The stalled leader hands over to it."""
    with poison(cluster.leader(), "n"):
        stall(cluster.nodes)
    mend(cluster.followers()[0])
    for node in cluster.nodes:
        expect_equal(wait_for(lambda node=node: node.once("GET", "n")), b"1", "the key")
    expect_same_content(cluster)
    wait_for(lambda: json.loads(lockstep("status", "--json", "--addr", address(cluster.nodes[0]), code=None))["healthy"])


@cluster_test(3, flags=DEBUG)
def stall_of_one_node_needs_no_operator(cluster):
    victim, *others = cluster.nodes
    for node in others:
        mend(node)
    cluster.wait_serving()
    with Load(cluster) as load, poison(others[0], "n"):
        supervise([victim], lambda: victim.once("GET", "n") == b"1" and "STALLED" in victim.log_text(), "a stall")
        load.wait_acks(100)
    expect_same_content(cluster)
    return load.verify(victim)


@cluster_test(1, flags=DEBUG)
def stall_is_put_off_by_more_memory_or_another_program(cluster):
    node = cluster.nodes[0]

    def dies_again(*wrapper):
        launch(node, wrapper)
        expect(node.process.wait() < 0, "the node tries the entry")

    with poison(node, "n"):
        node.process.wait()
    if not sanitizer():  # which needs terabytes of address space
        dies_again("prlimit", "--as=%d" % (1 << 30))
    dies_again()
    cluster.binary = shutil.copy(cluster.binary, cluster.dir)
    dies_again()
    expect_equal(stall([node]), [1], "restarts until the node stalls")
    mend(node)
    expect_equal(wait_for(lambda: node.call("GET", "n")), b"1", "the key")


@cluster_test(1, flags=DEBUG)
def stall_in_a_replay_drops_nothing_that_was_acknowledged(cluster):
    """The entry was applied once. That is also assumed if a power cut has left an old mark."""
    node = cluster.nodes[0]
    mend(node)
    cluster.wait_serving()
    node.call("CONFIG", "SET", "feed", "yes")
    node.call("SET", "before", 1)
    position = node.call("OBJECT", "REVISION", "before")
    path = os.path.join(node.files, "failures")
    with open(path, "rb") as file:
        old = file.read()
    expect_equal(node.call("DEBUG", "POISON", "n"), 1, "the reply")
    node.call("SET", "dropped", "x" * 100000)  # fills a block of the change feed
    node.stop()
    for has_lost_power in False, True:
        node.kill()
        if has_lost_power:
            with open(path, "wb") as file:
                file.write(old[:32] + b"an earlier boot " + old[48:])
        launch(node)
        expect_equal(stall([node]), [2], "deaths")
        expect("LOCKSTEP DROP" not in advice(node, "may have applied the entry"), "status advises no drop")
        with node.client() as client:
            expect_error(client, "ERR", "LOCKSTEP", "DROP", stalled_index(node))
    expect_equal(node.call("LOCKSTEP", "DROP", stalled_index(node), "ACCEPT-DATA-LOSS"), "OK", "the forced drop")
    expect_equal(node.call("GET", "n"), None, "the key")
    node.call("SET", "after", 1)
    events = repr(node.call("XREAD", "STREAMS", "__feed__:", position))
    expect("after" in events and "dropped" not in events, "the change feed: %.300s", events)


@cluster_test(2, flags=DEBUG, regions=["eu", "us"])
def stall_of_one_group_leaves_the_others_running(cluster):
    first = cluster.nodes[0]
    lockstep("prefix", "give", "us:", "us", "--addr", address(first))
    with poison(cluster.nodes[1], "us:bad"):
        expect_equal(stall(cluster.nodes), [2, 2], "deaths")
    expect_equal(first.call("INCR", "n"), 1, "a write to the other group")
    drop_as_advised(first)
    expect_equal(first.call("INCR", "us:bad"), 1, "a write after the drop")


@test
def stall_during_a_move_of_slots():
    """The request comes from another shard, to the one that is receiving slots."""
    with ShardedCluster([1, 1], flags=DEBUG) as cluster:
        source, target = cluster.nodes
        key, count = cluster.key_in(cluster.shards[1]), 20000
        with source.client() as client:
            client.write_all([["SET", "key:%d" % i, "v" * 500] for i in range(count)])
        move = "shard", "move", "0-4095", "s1", "--addr", address(source)
        applied = target.status()["applied"]
        mover = Process([lockstep_path(), *move], cluster.dir + "/move.log")
        target.wait_applied(applied + 3)
        with poison(source, key) as client:
            stall([target])
            expect(isinstance(client.read(), RespError), "the request fails")
        drop_as_advised(source)
        mover.wait()
        wait_for(lambda: cluster.slots_of(cluster.first) == set(range(4096, 8192)), what="the move")
        expect_equal(source.call("DBSIZE"), count, "the keys")


@cluster_test(1)
def stall_mark_may_be_truncated_while_the_node_runs(cluster):
    if sanitizer():
        raise Skip("the sanitizer handles SIGBUS itself")
    os.truncate(os.path.join(cluster.nodes[0].files, "failures"), 0)
    expect_equal(cluster.nodes[0].call("INCR", "n"), 1, "a write")


@test
def stall_drop_is_not_undone_by_another_shard():
    """The node that has forwarded the request still waits for its outcome, and must not send it again."""
    with ShardedCluster([1, 1], flags=DEBUG + ["--repeat-writes", "yes", "--election-timeout-ms", "1000"]) as cluster:
        target, source = cluster.nodes
        key = cluster.key_in(cluster.first)
        with poison(source, key) as client:
            stall([target])
            drop_as_advised(source)
            expect_equal(client.read().code, "UNKNOWN", "the reply")
        target.check_alive()
        expect_equal(source.call("INCR", key), 1, "a write after the drop")


@test
def stall_mark_holds_up_no_node_on_a_frozen_file_system():
    privileges.require(privileges.FREEZE)
    with tempfile.TemporaryDirectory() as mount:
        def sh(script):
            subprocess.run(["sh", "-ec", script, mount], check=True)

        sh(privileges.MOUNT_IMAGE)
        try:
            cluster = Cluster(3)
            frozen, other = cluster.nodes[:2]
            frozen.dir = mount + "/node"
            with cluster, frozen.client(timeout=30) as client:
                if cluster.leader() is frozen:
                    frozen.call("LOCKSTEP", "TRANSFER", other.id)
                wait_for(lambda: cluster.leader() is not frozen, what="another leader")
                sh('fsfreeze --freeze "$0"')
                try:
                    expect_equal([client.call("INCR", "n") for _ in range(100)][-1], 100, "writes at the frozen node")
                    expect_equal(client.call("GET", "n"), b"100", "a read there")
                finally:
                    sh('fsfreeze --unfreeze "$0"')
        finally:
            sh('umount "$0"')


def pages(node):
    with open("/proc/%d/maps" % node.process.pid, encoding="utf-8") as maps:
        return re.findall(r"/dev/shm/lockstep-[0-9a-f]{16}-\S+", maps.read())


@cluster_test(1, flags=DEBUG)
def stall_needs_no_page_that_outlives_the_process(cluster):
    """As in a container that gets a new /dev/shm at each start."""
    node = cluster.nodes[0]
    page, = pages(node)
    node.restart()
    cluster.wait_serving()
    expect(not os.path.exists(page), "the page of a stopped node is still there")
    page, = pages(node)
    node.kill()
    os.remove(page)
    node.start()
    cluster.wait_serving()
    expect_equal(pages(node), [], "the pages after one was lost")
    with poison(node, "n"):
        expect_equal(stall([node]), [2], "deaths")
    drop_as_advised(node)
    expect_equal(node.call("INCR", "n"), 1, "a write after the drop")
