"""Small requests whose replies, or whose working memory, would take a full node past its limit. The limits are real, so
the system ends a node that passes its own."""

import concurrent.futures
import contextlib
import json
from collections.abc import Iterator, Sequence

from cgroups import memory_cgroups
from cluster import Client, Cluster, Node, RespError, wait_for
from harness import expect, expect_equal, expect_same_content, test
from shards import ShardedCluster
from test_memory import MIB
from test_memory_account import TIMEOUT_S, Command, account, encode, limited, need_real_sizes, send, skip_reply, transaction
from test_memory_traffic import FLAGS, await_catching_up, fill, filled

# The first shard has the slot of the tag {b}, and the second that of {t}.
HERE, THERE = "{b}", "{t}"
INDENTED = ("JSON.GET", THERE + "document", "INDENT", " " * 15000, "$")  # 150 MB


def load(node: Node) -> None:
    node.call("SETRANGE", THERE + "string", 4 * MIB, "x")
    node.call("JSON.SET", THERE + "document", "$", json.dumps(["j" * 200] * 10000))
    node.call("XADD", THERE + "stream", "*", "field", b"v" * MIB)
    node.call("XADD", HERE + "stream", "*", "field", "v")
    node.call("RPUSH", THERE + "list", *range(100000))


@contextlib.contextmanager
def two_shards(first: list[int], second: list[int], wrapper: str = "") -> Iterator[ShardedCluster]:
    """The arguments are the limits of their nodes in MiB. A shard with a small node is full."""
    need_real_sizes()
    with memory_cgroups(first) as first_wrapper, memory_cgroups(second, "second") as second_wrapper:
        cluster = ShardedCluster([len(first)], flags=FLAGS)
        limited(cluster.first, wrapper + first_wrapper)
        with cluster:
            shard = limited(cluster.empty_shard(size=len(second)), wrapper + second_wrapper)
            shard.start()
            cluster.move("8192-16383", cluster.admit(shard))
            for node, mib, tag in (cluster.first.nodes[0], min(first), HERE), (shard.nodes[0], min(second), THERE):
                wait_for(lambda node=node, mib=mib: int(node.info("memory")["maxmemory"]) < mib * MIB, what="the bound")
                if mib < 1024:
                    fill(node, [tag])
            load(cluster.first.nodes[0])
            yield cluster


def expect_survived(nodes: list[Node], at: Node, commands: list[Command]) -> str:
    """Returns the code of the last reply's error, "ok", or "closed"."""
    outcome = send(at, *encode(commands))
    for node in nodes:
        node.check_alive()
        expect(node.call("INCR", HERE + "count") > 0, "%r takes no write", node)
    return outcome


@test
def replies_of_a_larger_shard_do_not_end_a_full_node() -> None:
    with two_shards([192], [2048]) as cluster:
        small = cluster.first.nodes[0]
        for mib in 8, 32, 44, 64, 100:
            mget = ("MGET", HERE + "stream", *[THERE + "string"] * (mib // 4))
            xread = ("XREAD", "STREAMS", HERE + "stream", *[THERE + "stream"] * mib, *["0"] * (mib + 1))
            for read in mget, xread:
                outcomes = {expect_survived(cluster.nodes, small, commands) for commands in (
                    [read],
                    transaction(("INCR", HERE + "count"), read),
                    [("EVAL", "return redis.call(unpack(ARGV))", 0, *read)])}
                expect(mib > 8 or outcomes == {"ok"}, "%s of %d MiB gave %r", read[0], mib, outcomes)
        expect(account(small, "refusals") > 0, "no reply was refused")


@test
def the_keys_of_a_larger_shard_do_not_end_a_full_node() -> None:
    with two_shards([192], [2048]) as cluster, cluster.nodes[1].client(TIMEOUT_S) as client:
        for step in range(10):
            client.pipeline([("SET", f"{THERE}name:{step}:{i:020000}", 1) for i in range(400)])
            expect_survived(cluster.nodes, cluster.first.nodes[0], [("KEYS", "*name:*")])


@test
def followers_give_up_the_reads_of_a_transaction_from_another_shard() -> None:
    """All replicas execute them, to keep the reply in case the tunnel is lost."""
    with two_shards([2048], [192] * 3) as cluster:
        outcome = expect_survived(cluster.nodes, cluster.first.nodes[0], transaction(("INCR", THERE + "count"), INDENTED))
        expect_equal(outcome, "UNKNOWN", "the reply")
        expect_equal(cluster.nodes[0].call("GET", THERE + "count"), b"1", "the executed increments")
        expect_same_content(cluster.shards[1])


@contextlib.contextmanager
def full_nodes(mib: list[int], flags: Sequence[str] = (), wrapper: str = "") -> Iterator[list[Node]]:
    need_real_sizes()
    with memory_cgroups(mib) as in_cgroup:
        cluster = limited(Cluster(len(mib), regions=["eu"], flags=[*FLAGS, *flags]), wrapper + in_cgroup)
        with filled(cluster, min(mib), "z") as nodes:
            yield nodes


def expect_reads_under_idmp_are_measured(mib: list[int]) -> None:
    with full_nodes(mib) as nodes:
        leader = nodes[0]
        load(leader)
        expect_equal(expect_survived(nodes, leader, [("IDMP", "p", 1, *INDENTED)]), "OOM", "the reply")
        outcome = expect_survived(nodes, leader, transaction(("IDMP", "p", 2), ("INCR", "once"), INDENTED))
        expect_equal((outcome, leader.call("GET", "once")), ("EXECABORT", None), "the transaction's reply and effect")
        for _ in range(2):
            expect_equal(leader.call("IDMP", "p", 3, "LRANGE", THERE + "list", 0, 1), [b"0", b"1"], "a short reply")
            leader.call("LPUSH", THERE + "list", "new")
        with leader.client() as client:
            too_long = client.pipeline(transaction(("IDMP", "p", 4), ("INCR", "once"), ("MGET", *[THERE + "string"] * 99)))
        expect(too_long[-1][-2] == 1 and isinstance(too_long[-1][-1], RespError), "a long reply gave %.200r", too_long)
        expect_same_content(leader.cluster)


@test
def a_read_under_idmp_is_refused_if_no_replica_has_its_working_memory() -> None:
    expect_reads_under_idmp_are_measured([192] * 3)


@test
def a_read_under_idmp_is_refused_if_a_follower_lacks_its_working_memory() -> None:
    expect_reads_under_idmp_are_measured([2048, 2048, 192])


@test
def a_read_in_a_checked_transaction_is_given_up() -> None:
    with full_nodes([192]) as nodes:
        load(nodes[0])
        commands = transaction(("CHECK", "NX", "absent"), ("INCR", "once"), INDENTED)
        expect_equal(expect_survived(nodes, nodes[0], commands), "UNKNOWN", "the reply")
        expect_equal(nodes[0].call("GET", "once"), b"1", "the executed increments")


@test
def the_waiting_writes_of_many_connections_do_not_add_up() -> None:
    """Each is too small to count as large. They wait, since the other nodes hang."""
    request = Client.encode("SET", "key", b"v" * 200000)
    with full_nodes([128] * 3) as nodes:
        for node in nodes[:2]:
            others = [other for other in nodes if other is not node]
            with contextlib.ExitStack() as stack:
                clients = [stack.enter_context(node.client(TIMEOUT_S)) for _ in range(400)]
                refusals = account(node, "refusals")
                for other in others:
                    other.pause()
                    stack.callback(other.resume)
                for client in clients:
                    client.socket.sendall(request)
                wait_for(lambda node=node, before=refusals: account(node, "refusals") > before, what="a refusal",
                         check=node.check_alive)
            wait_for(lambda node=node: account(node, "requests") == 0, timeout=TIMEOUT_S, what="the writes to end")
            await_catching_up(node, nodes[0].cluster.wait_leader())
        expect_same_content(nodes[0].cluster)


def expect_evicted_clients_are_freed(flags: list[str]) -> None:
    """All requests arrive while the node hangs, and no client reads its reply."""
    with full_nodes([128], flags) as (node,):
        node.call("SET", "value", b"v" * 1000000)
        for request in Client.encode("GET", "value") * 6, Client.encode("SET", "key", b"v" * 200000)[:120000]:
            with contextlib.ExitStack() as stack:
                clients = [stack.enter_context(node.client(TIMEOUT_S)) for _ in range(600)]
                evicted = node.info("stats")["evicted_clients"]
                node.pause()
                for client in clients:
                    client.socket.sendall(request)
                node.resume()
                wait_for(lambda before=evicted: node.info("stats")["evicted_clients"] != before, what="evictions",
                         check=node.check_alive)


@test
def the_clients_that_one_loop_iteration_evicts_do_not_add_up() -> None:
    expect_evicted_clients_are_freed([])


@test
def the_clients_that_one_loop_iteration_evicts_do_not_add_up_with_threads() -> None:
    expect_evicted_clients_are_freed(["--io-threads", "2", "--io-threads-always-active", "yes"])


@test
def pipelines_of_medium_writes_wait_instead_of_being_refused() -> None:
    commands = [("SET", f"key:{i}", b"v" * 50000) for i in range(300)]
    no_swap = f"ulimit -v {506 * 1024};"
    with full_nodes([128] * 3, wrapper=no_swap) as nodes, concurrent.futures.ThreadPoolExecutor(4) as pool:
        for node in nodes[:2]:
            def load_all(_: int, node: Node = node) -> set[str]:
                with node.client(TIMEOUT_S) as client:
                    return set(map(str, client.pipeline(commands)))

            expect_equal(set().union(*pool.map(load_all, range(4))), {"OK"}, f"the replies at {node}")


@test
def a_batch_across_shards_is_split_if_its_replies_exceed_a_frame() -> None:
    request, n_replies = encode(transaction(("INCR", THERE + "count"), ("MGET", HERE + "none", *[THERE + "string"] * 3)))
    with two_shards([2048], [2048]) as cluster, contextlib.ExitStack() as stack:
        node = cluster.first.nodes[0]
        clients = [stack.enter_context(node.client(TIMEOUT_S)) for _ in range(10)]
        node.pause()  # so that they share a batch
        for client in clients:
            client.socket.sendall(request)
        node.resume()
        expect_equal({skip_reply(client) for client in clients for _ in range(n_replies)}, {"ok"}, "the replies")
        expect_equal(node.call("GET", THERE + "count"), b"10", "the executed increments")


@test
def the_events_of_the_change_feed_do_not_add_up() -> None:
    """Each copy is small in the log, and its event has the whole value."""
    with full_nodes([96], ["--feed", "yes"]) as nodes:
        nodes[0].call("SET", "value", b"v" * 65000)
        for _ in range(3):
            copies = transaction(*[("COPY", "value", "copy", "REPLACE")] * 4000)
            expect_equal(expect_survived(nodes, nodes[0], copies), "ok", "the reply")
