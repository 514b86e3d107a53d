"""Learners that the data outgrows, and voters whose memory is lowered. The limits are real, so the system ends a node
that passes its own."""

import concurrent.futures
import contextlib
import itertools
import os
import random
from collections.abc import Iterator, Sequence
from pathlib import Path

import privileges
from cgroups import cgroup_of, memory_cgroups, resize
from cluster import Cluster, Node, RespError, wait_for
from harness import Skip, expect, expect_equal, expect_same_content, test
from test_backup import addr, run
from test_disk import DISK_FLAGS, small_disks
from test_memory import MIB
from test_memory_account import CGROUP, TIMEOUT_S, account, limited, need_real_sizes
from test_memory_swap import LARGEST, warnings
from test_memory_traffic import FLAGS
from test_spares import wait_log
from test_tiering import fill, tier_dir

NO_EVICTION = ["--election-timeout-ms", "1500"]


@contextlib.contextmanager
def small_learner(ulimit: str = ":", flags: Sequence[str] = ()) -> Iterator[tuple[Node, Node]]:
    """Gives the leader and a learner of 96 MB."""
    need_real_sizes()
    with memory_cgroups([2048, 2048, 96]) as wrapper:
        cluster = Cluster(3, flags=[*FLAGS, *flags])
        with limited(cluster, f'case " $* " in *"/node-3 "*) {ulimit};; esac; {wrapper}'):
            small = cluster.nodes[2]
            if cluster.leader() is small:
                run("transfer", 1, "--addr", addr(cluster))
            run("member", "demote", 3, "--addr", addr(cluster))
            leader = cluster.leader()
            wait_for(lambda: int(leader.info("memory")["maxmemory"]) > 96 * MIB, what="the learner's bound to go")
            yield leader, small


@test
def a_learner_without_memory_for_a_frame_skips_it_and_gets_a_snapshot() -> None:
    with small_learner(f"ulimit -v {430 * 1024}", ["--max-entry-size", "48mb"]) as (leader, small):
        keys = itertools.count()
        while account(small, "used") < 52 * MIB:
            for _ in range(4):
                leader.call("SETRANGE", next(keys), 500000, "x")
            leader.cluster.wait_converged()
        expect_equal(leader.call("DEL", LARGEST * 3), 0, "the reply")
        leader.cluster.wait_converged()
        wait_log(small, "loading the snapshot")
        expect("out of memory" not in small.log_text(), "a link has ended")


def write_small_keys(leader: Node) -> None:
    """They are too many for a node of 96 MB, although their snapshot is smaller than that."""
    with leader.client(TIMEOUT_S) as client:
        for batch in range(1300):
            client.call("MSET", *[word for i in range(1000) for word in (f"key:{batch}:{i}", f"{i:040}")])


@test
def a_learner_that_the_data_outgrows_stays_up_until_it_fits_again() -> None:
    with small_learner() as (leader, small):
        write_small_keys(leader)
        wait_for(lambda: "too little memory for the data" in small.log_text(), timeout=TIMEOUT_S,
                 what="a snapshot to be given up", check=small.check_alive)
        wait_for(lambda: "node-memory" in warnings(leader), what="the warning")
        expect_equal(small.call("GET", "key:1299:7"), b"%040d" % 7, "a read at the learner")
        for _ in range(2):
            small.stop()
            small.start().wait_up()
            wait_for(lambda: "too little memory for the data" in small.log_text(), timeout=TIMEOUT_S,
                     what="a snapshot to be given up again", check=small.check_alive)
            expect_equal(small.call("GET", "key:1299:7"), b"%040d" % 7, "a read after a restart")
        leader.call("FLUSHALL")
        expect_same_content(leader.cluster)
        wait_for(lambda: "node-memory" not in warnings(leader), what="the warning to end")


@test
def a_learner_whose_log_has_filled_its_disk_recovers_when_the_data_fits_again() -> None:
    """It takes no snapshot while it applies nothing, so its log only grows."""
    def fills_disk() -> bool:
        leader.call("SET", "hot", os.urandom(1000000))
        return "no space left" in small.log_text()

    need_real_sizes()
    cluster = Cluster(3, flags=[*NO_EVICTION, *DISK_FLAGS])
    small = cluster.nodes[2]
    with small_disks([small], 80), limited(cluster, 'case " $* " in *"/node-3 "*) ulimit -d 130000;; esac; exec'):
        if cluster.leader() is small:
            run("transfer", 1, "--addr", addr(cluster))
        run("member", "demote", 3, "--addr", addr(cluster))
        leader = cluster.leader()
        wait_for(lambda: int(leader.info("memory")["maxmemory"]) > 200 * MIB, what="the learner's bound to go")
        for key in range(300):
            leader.call("SETRANGE", key, 500000, "x")
        wait_for(fills_disk, what="a full disk", check=small.check_alive)
        leader.call("FLUSHALL")
        leader.call("LOCKSTEP", "SNAPSHOT", "TAKE")
        expect_same_content(cluster)


def need_killing_limits() -> None:
    need_real_sizes()
    if len(Path("/proc/swaps").read_text().splitlines()) > 1:
        raise Skip("the system has swap space, so a voter may pass its limit")


@contextlib.contextmanager
def voter_to_be_lowered() -> Iterator[tuple[Node, Node]]:
    """Gives the leader and another voter."""
    need_killing_limits()
    with memory_cgroups([2048] * 3) as wrapper, limited(Cluster(3, flags=NO_EVICTION), wrapper) as cluster:
        if cluster.leader() is cluster.nodes[2]:
            run("transfer", 1, "--addr", addr(cluster))
        yield cluster.leader(), cluster.nodes[2]


@test
def a_voter_gives_up_a_snapshot_that_would_end_it_until_the_advice_is_followed() -> None:
    def delete_keys() -> None:
        for batch in range(800):
            leader.call("DEL", *[f"key:{batch}:{i}" for i in range(1000)])

    with voter_to_be_lowered() as (leader, small):
        for follow_advice in lambda: resize(small.id, 2048), delete_keys:
            small.stop()
            resize(small.id, 96)
            write_small_keys(leader)
            leader.call("LOCKSTEP", "SNAPSHOT", "TAKE")
            small.start().wait_up()
            wait_for(lambda: "can't be loaded" in small.log_text(), what="the snapshot to be given up",
                     check=small.check_alive)
            wait_for(lambda: "node-memory" in warnings(leader), what="the warning")
            expect_equal(small.call("GET", "key:1299:7"), b"%040d" % 7, "a read at the small voter")
            follow_advice()
            wait_for(lambda: small.log_text().count("fetching the snapshot") > 1, timeout=50, what="an early retry")
            wait_for(lambda: "node-memory" not in warnings(leader), timeout=TIMEOUT_S, what="the warning to end")
            expect_same_content(leader.cluster)
            leader.call("FLUSHALL")
            leader.cluster.wait_converged()
            small.call("LOCKSTEP", "SNAPSHOT", "TAKE")


def write_large_keys(leader: Node) -> None:
    """They are too many for a node of 96 MB, but their entries are so small that no snapshot is taken."""
    for key in range(260):
        leader.call("SETRANGE", key, 500000, "x")
    leader.cluster.wait_converged()


@test
def a_voter_that_is_nearly_full_warns_and_keeps_its_data() -> None:
    with voter_to_be_lowered() as (leader, small):
        write_large_keys(leader)
        resize(small.id, account(small, "used") // MIB + 8)
        wait_for(lambda: "node-memory" in warnings(leader), what="the warning", check=small.check_alive)
        expect_equal(leader.call("DEL", LARGEST[:3 * MIB]), 0, "the reply to a large request that adds nothing")
        for key in range(100):
            leader.call("DEL", key)
        wait_for(lambda: "node-memory" not in warnings(leader), what="the warning to end", check=small.check_alive)
        expect_same_content(leader.cluster)
        expect("fetching the snapshot" not in small.log_text(), "the voter has fetched a snapshot")


def restart_smaller(nodes: list[Node]) -> None:
    for node in nodes:
        node.stop()
    for node in nodes:
        resize(node.id, 96)
        node.start()
    for node in nodes:
        node.wait_up()


def expect_to_stay_up_until_keys_are_deleted(ulimit: str | None) -> None:
    with voter_to_be_lowered() as (leader, small):
        write_large_keys(leader)
        if ulimit is not None:
            limited(leader.cluster, f"ulimit {ulimit}; exec")
        for _ in range(2):
            restart_smaller([small])
            wait_for(lambda: "can't be loaded" in small.log_text(), what="the snapshot to be given up",
                     check=small.check_alive)
            expect("has dropped its data" in small.log_text(), "it has fetched the snapshot beside its data")
            wait_for(lambda: "node-memory" in warnings(leader), what="the warning")
            expect_equal(small.call("STRLEN", 259), 500001, "a read at the small voter")
        leader.call("DEL", *range(180))
        wait_for(lambda: "node-memory" not in warnings(leader), timeout=TIMEOUT_S, what="the warning to end",
                 check=small.check_alive)
        expect_same_content(leader.cluster)


@test
def a_voter_that_is_too_small_for_its_log_stays_up_until_keys_are_deleted() -> None:
    expect_to_stay_up_until_keys_are_deleted(None)


@test
def a_voter_whose_ulimit_is_too_low_for_its_log_stays_up_until_keys_are_deleted() -> None:
    expect_to_stay_up_until_keys_are_deleted(f"-d {128 * 1024}")


@test
def a_small_voter_that_cannot_swap_reads_no_large_entry_beside_its_data() -> None:
    with voter_to_be_lowered() as (leader, small):
        for key in range(160):
            leader.call("SETRANGE", key, 500000, "x")
        leader.cluster.wait_converged()
        small.call("LOCKSTEP", "SNAPSHOT", "TAKE")
        leader.call("SET", "large", LARGEST)
        leader.cluster.wait_converged()
        limited(leader.cluster, f'ulimit -v {192 * 1024}; echo $$ >"{cgroup_of(small.id, "first")}/cgroup.procs"; exec')
        restart_smaller([small])
        wait_for(lambda: "node-memory" in warnings(leader), what="the warning", check=small.check_alive)
        leader.call("DEL", "large", *range(100))
        expect_same_content(leader.cluster)
        wait_log(small, "can't swap large entries")


@test
def reads_of_cold_values_leave_a_nearly_full_voter_alive() -> None:
    def read(seed: int) -> None:
        keys = random.Random(seed)
        for _ in range(40):
            with contextlib.suppress(ConnectionError, EOFError), small.client(TIMEOUT_S) as client:  # it may be evicted
                client.pipeline([("READMODE", "stale"), *[("GET", f"v:{i}") for i in keys.sample(range(8000), 300)]])

    with voter_to_be_lowered() as (leader, small), concurrent.futures.ThreadPoolExecutor(4) as pool:
        fill(leader, range(8000))
        for batch in range(500):
            leader.call("RPUSH", f"list:{batch % 10}", *[os.urandom(200) for _ in range(500)])
        leader.cluster.wait_converged()
        small.stop()
        resize(small.id, 68)
        small.start(["--tier-dir", tier_dir(small), "--tier-size", "400mb"]).wait_up()
        leader.cluster.wait_converged()
        list(pool.map(read, range(4)))
        small.check_alive()
        expect("fetching the snapshot" not in small.log_text(), "the voter has given up its data")


def expect_refusals_until_memory_returns(n_voters: int) -> None:
    def is_refused() -> bool:
        with cluster.nodes[0].client() as client:
            return "no node can apply" in str(client.pipeline([("DEL", 0)])[0])

    need_killing_limits()
    with memory_cgroups([2048] * n_voters) as wrapper, limited(Cluster(n_voters, flags=NO_EVICTION), wrapper) as cluster:
        write_large_keys(cluster.leader())
        restart_smaller(cluster.nodes)
        wait_for(is_refused, what="a refusal", check=cluster.check_crashes)
        with cluster.nodes[0].client() as client:  # with tiering, a local read would take memory
            replies = client.pipeline([("READMODE", "stale"), ("STRLEN", 0)])
            expect(isinstance(replies[1], RespError), "a stale read was answered: %r", replies)
        wait_for(lambda: {"node-memory", "stalled"} <= warnings(cluster.leader()).keys(), what="the warnings")
        for node in cluster.nodes:
            resize(node.id, 2048)
        cluster.wait_converged(TIMEOUT_S)
        expect_equal((cluster.leader().call("DEL", 259), cluster.leader().call("DBSIZE")), (1, 259), "the data")
        wait_for(lambda: "node-memory" not in warnings(cluster.nodes[0]), what="the warning to end")


@test
def a_single_node_that_is_too_small_for_its_log_goes_on_when_it_gets_memory() -> None:
    expect_refusals_until_memory_returns(1)


@test
def voters_that_are_all_too_small_for_their_logs_go_on_when_they_get_memory() -> None:
    expect_refusals_until_memory_returns(3)


@test
def a_single_node_uses_its_last_memory_to_finish_its_log() -> None:
    """A file stands in for the cgroup, so that the kernel's memory does not blur the margin."""
    def deletes() -> bool:
        with node.client() as client:
            return client.pipeline([("DEL", 0)]) == [1]

    need_killing_limits()
    privileges.require(privileges.PRIVATE_MOUNT)
    with limited(Cluster(1), CGROUP.format(2048 * MIB)) as cluster:
        node = cluster.nodes[0]
        write_large_keys(node)
        node.stop()
        node.start().wait_up()
        wait_for(lambda: node.call("DBSIZE") == 260 and account(node, "data") > 260 * 500000, what="the replay")
        limited(cluster, CGROUP.format(account(node, "used") + 3 * MIB))
        node.stop()
        node.start().wait_up()
        wait_for(deletes, what="a deletion", check=node.check_alive)


@test
def a_node_that_is_too_small_for_its_snapshot_exits_and_says_so() -> None:
    with voter_to_be_lowered() as (leader, small):
        write_small_keys(leader)
        leader.cluster.wait_converged()
        small.call("LOCKSTEP", "SNAPSHOT", "TAKE")
        small.stop()
        resize(small.id, 96)
        expect_equal(small.start().process.wait(), 70, "the exit status")
        expect("too little memory for the data" in small.log_text(), "the log gives no reason")
        small.process = None
