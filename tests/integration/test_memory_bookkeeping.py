"""What a full node keeps for each key, channel or subrequest is far larger than the bytes that name them. The limits are
real, so the system ends a node that passes its own."""

import contextlib
import socket

from cluster import HOST, Client, Cluster, RespError, free_ports, wait_for
from harness import cluster_test, expect, expect_equal, test
from test_memory import MIB
from test_memory_account import TIMEOUT_S, account
from test_memory_queues import flood, many_files, takes_write
from test_memory_replies import HERE, THERE, full_nodes, two_shards

NO_SWAP = "ulimit -f 200000; "


def names(n: int, prefix: str = "") -> list[str]:
    return [f"{prefix}{i:x}" for i in range(n)]


@test
def the_subrequests_of_reads_across_shards_do_not_add_up() -> None:
    """No client is charged for them."""
    with many_files(), two_shards([96], [2048]) as cluster:
        near = cluster.nodes[0]
        for tag in HERE, THERE:
            near.call("MSET", *[word for name in names(500, tag + "name:" + "n" * 200) for word in (name, 1)])
        flood(near, 5000, Client.encode("KEYS", "*name:*"))


@test
def the_writes_across_shards_of_evicted_clients_do_not_add_up() -> None:
    """Their sockets stay until the loop iteration ends. Afterwards the node keeps little for later requests."""
    with many_files(), two_shards([96], [2048]) as cluster:
        near = cluster.nodes[0]
        before = account(near, "used")
        for request in ("DBSIZE",), ("MSET", HERE + "key", 1, THERE + "key", 1):
            flood(near, 6000, Client.encode(*request) * 5)
        wait_for(lambda: account(near, "used") < before + 14 * MIB, what="the memory to be given back")


@test
def idle_connections_that_fill_a_node_leave_room_for_a_busy_one() -> None:
    with many_files(), full_nodes([96]) as (node,), node.client(TIMEOUT_S) as busy, contextlib.ExitStack() as stack:
        for _ in range(90):
            for _ in range(100):
                with contextlib.suppress(ConnectionError, EOFError):
                    stack.enter_context(node.client(TIMEOUT_S)).once("PING")
            expect_equal(busy.once("SET", "key", b"v" * 200000), "OK", "the reply to the busy client")
        expect(int(node.info("stats")["evicted_clients"]) > 0, "the idle connections have not filled the node")


@test
def the_input_of_blocked_clients_that_have_gone_makes_room_for_a_larger_write() -> None:
    """The node has stopped reading from them, so it can't see that they have closed."""
    requests = Client.encode("BLPOP", "nothing", 0) + Client.encode("SET", "key", b"v" * 100000) * 20
    with many_files(), full_nodes([128]) as (node,), node.client(TIMEOUT_S) as quiet:
        node.call("SET", "large", b"v" * MIB)
        quiet.send("BLPOP", "queue", 0)
        while node.info("stats")["evicted_clients"] == "0":
            with socket.create_connection((HOST, node.port), TIMEOUT_S) as link, contextlib.suppress(ConnectionError):
                link.send(requests, socket.MSG_DONTWAIT)
        expect_equal(len(node.once("GET", "large")), MIB, "the length of the reply")
        expect_equal(node.once("SET", "key", b"v" * 4 * MIB), "OK", "the reply")
        node.call("RPUSH", "queue", "job")
        expect_equal(quiet.read(), [b"queue", b"job"], "the reply to a blocked client without further input")


@test
def a_subscriber_that_does_not_read_displaces_no_blocked_clients() -> None:
    with many_files(), full_nodes([256]) as (node,), node.client(TIMEOUT_S) as deaf, contextlib.ExitStack() as stack:
        for _ in range(600):
            worker = stack.enter_context(socket.create_connection((HOST, node.port), TIMEOUT_S))
            worker.sendall(Client.encode("BLPOP", "queue", 0) + Client.encode("SET", "key", b"v" * 40000))
        wait_for(lambda: node.info("clients")["blocked_clients"] == "600", what="the workers to block")
        deaf.call("SUBSCRIBE", "news")
        while node.info("stats")["evicted_clients"] == "0":
            node.call("PUBLISH", "news", b"v" * 10000)
        expect_equal(node.info("clients")["blocked_clients"], "600", "the workers that are left")


@test
def one_read_of_very_many_tracked_keys_leaves_a_node_alive() -> None:
    with full_nodes([128]) as (node,):
        flood(node, 1, Client.encode("HELLO", 3) + Client.encode("CLIENT", "TRACKING", "ON")
              + Client.encode("MGET", *names(400000)))


@test
def a_few_clients_with_very_many_channels_leave_a_node_alive() -> None:
    with full_nodes([96]) as (node,):
        for command in "SUBSCRIBE", "PSUBSCRIBE", "SSUBSCRIBE":
            flood(node, 40, Client.encode(command, *names(65000, HERE)))


@test
def the_channels_of_a_larger_node_leave_a_small_one_alive() -> None:
    """The small node can't know them all, and so sends every message."""
    with two_shards([96], [2048]) as cluster, cluster.nodes[1].client(TIMEOUT_S) as subscriber:
        small = cluster.nodes[0]
        for batch in range(8):
            channels = names(50000, f"{batch}:")
            subscriber.send("SUBSCRIBE", *channels)
            for _ in channels:
                subscriber.read()
        small.check_alive()
        small.call("PUBLISH", "7:0", "news")
        expect_equal(subscriber.read(), [b"message", b"7:0", b"news"], "the message")
        expect(takes_write(small), "the small node takes no write")


def expect_wide_requests_are_survived(near_mib: int, far_mib: int, n_keys: int, wrapper: str = "") -> None:
    keys = names(n_keys)
    with two_shards([near_mib], [far_mib], wrapper) as cluster:
        near = cluster.nodes[0]
        for command in ("MGET",), ("DEL",), ("IDMP", "p", 1, "UNLINK"):
            with contextlib.suppress(RespError, ConnectionError, EOFError), near.client(TIMEOUT_S) as client:
                client.once(*command, *keys)
            for node in cluster.nodes:
                node.check_alive()
        expect_equal(near.call("EXISTS", *names(20000, "absent")), 0, "the reply to a request that fits")


@test
def requests_with_very_many_keys_leave_their_coordinator_alive() -> None:
    for wrapper in "", NO_SWAP:
        expect_wide_requests_are_survived(128, 128, 400000, wrapper)


@test
def requests_with_very_many_keys_leave_a_small_participant_alive() -> None:
    for wrapper in "", NO_SWAP:
        expect_wide_requests_are_survived(2048, 96, 1000000, wrapper)


@test
def a_script_that_is_large_once_compiled_leaves_a_node_alive() -> None:
    functions = "local t = {" + "function() end, " * 200000 + "}"
    with full_nodes([96]) as (node,):
        for request in (("SCRIPT", "LOAD", functions), ("EVAL", functions, 0),
                        ("FUNCTION", "LOAD", "#!lua name=large\n" + functions),
                        ("EVAL", "return #cjson.decode(ARGV[1])", 0, "[" + "[]," * 1000000 + "1]")):
            flood(node, 1, Client.encode(*request))
        expect_equal(node.call("EVAL", "return 1", 0), 1, "the reply to a small script")


@test
def the_clients_of_the_sentinel_port_do_not_add_up() -> None:
    (port,) = free_ports(1)
    with many_files(), full_nodes([96], ["--sentinel-port", str(port)]) as (node,), contextlib.ExitStack() as stack:
        for _ in range(49):
            for _ in range(100):
                each = stack.enter_context(socket.create_connection((HOST, port)))
                with contextlib.suppress(ConnectionError):
                    each.sendall(Client.encode("PING", "x" * 8000)[:7000])
            expect(takes_write(node), "the node takes no write")


@cluster_test(1)
def a_script_that_runs_out_of_memory_in_a_resume_gets_an_error(cluster: Cluster) -> None:
    script = """collectgarbage('stop') local args, kept = {}, {} for i = 1, 7000 do args[i] = i end
        for i = 1, 4000 do
            kept[i] = coroutine.create(function() coroutine.yield() end) coroutine.resume(kept[i], unpack(args))
        end"""
    with cluster.leader().client(TIMEOUT_S) as client:
        refused, small = client.pipeline([("EVAL", script, 0), ("EVAL", "return 1", 0)])
        expect(isinstance(refused, RespError) and "memory" in str(refused), "the reply is %r", refused)
        expect_equal(small, 1, "the reply to the next script")


# Overflows a coroutine's stack twice, the second time at the memory limit if ARGV[2] says so. ARGV[1] is a depth.
OVERFLOW_TWICE = """
    local kept, large, limit = {}, string.rep('x', 1000000), 256 * 1024 * 1024
    for i = 1, 20000 do kept[i] = false end
    local function free() return limit - collectgarbage('count') * 1024 end
    local function fill()
        local i = 0
        while free() > 3000000 do i = i + 1 kept[i] = large .. i end
        while free() > 30000 do i = i + 1 kept[i] = large:sub(1, 10000 + i) end
        while free() >= 64 do i = i + 1 kept[i] = {} end
        while free() >= 40 do i = i + 1 kept[i] = function() end end
    end
    local depth, fills = tonumber(ARGV[1]), ARGV[2] == 'fill'
    local function endless() return 1 + endless() end
    local function last(n) if n == 39000 and fills then fill() end return 1 + last(n + 1) end
    local function down(n) if n > 0 then return 1 + down(n - 1) end pcall(endless) return 1 + last(depth) end
    return select(2, coroutine.resume(coroutine.create(function()
        coroutine.resume(coroutine.create(function() end))
        collectgarbage('stop') unpack(kept, 1, 7000) pcall(endless) down(depth)
    end)))"""


@cluster_test(1)
def an_error_in_error_handling_at_the_memory_limit_ends_no_node(cluster: Cluster) -> None:
    with cluster.leader().client(TIMEOUT_S) as client:
        depths = [n for n in range(19990, 20000) if b"error handling" in client.call("EVAL", OVERFLOW_TWICE, 0, n, "")]
        expect_equal(client.pipeline([("EVAL", OVERFLOW_TWICE, 0, depths[0], "fill"), ("EVAL", "return 1", 0)])[1], 1,
                     "the reply to the next script")
