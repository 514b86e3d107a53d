"""Full nodes of 1 GiB under the largest requests of all kinds. A file in a mount namespace stands in for the cgroup, so
nothing kills a node: it fails the test if its peak resident memory exceeds the limit. Under `ulimit` the limit is real."""

import collections
import concurrent.futures
import contextlib
import json
import os
import random
import re
import select
import statistics
import subprocess
import threading
from collections.abc import Iterator
from pathlib import Path
from typing import Any

import privileges
from cluster import HOST, Client, Cluster, Node, RespError, lockstep_path, lockstepd_path, sanitizer, wait_for
from harness import Skip, cluster_test, expect, expect_equal, expect_error, expect_same_content, test
from merge import Merged
from shards import ShardedCluster, sharded_test
from test_backup import addr
from test_backup import run as run_tool
from test_cli import lockstep
from test_grow import Growing
from test_memory import MIB, peak_bytes
from test_refusal_warnings import follow
from test_snapshots import take
from test_spares import Spare, wait_log

LIMIT = 1024 * MIB
CLIENTS = 200
REQUESTS = 2  # of each client
TIMEOUT_S = 300
VALUE_BYTES = 16 * MIB - 4096  # nearly max-entry-size
SEED = int(os.environ.get("LOCKSTEP_TEST_SEED", "1"))
CGROUP = """exec unshare --mount sh -ec '
    mount -t tmpfs none /sys; mkdir -p /sys/fs/cgroup; ln -s . /sys/fs/cgroup/memory
    echo {} >/sys/fs/cgroup/memory.max; exec "$@"' sh"""
IN_CGROUP = CGROUP.format(LIMIT)
UNDER_ULIMIT = f"ulimit -d {LIMIT // 1024}; exec"
CALM = ["--election-timeout-ms", "5000"]
HUGE_JSON = ("JSON.GET", "document", "INDENT", " " * 8000, "$")
HUGE_SCRIPT = "local t = {} for i = 1, 2400 do t[i] = ARGV[1] .. i end return t"

Command = tuple[Any, ...]
SMALL: list[Command] = [("INFO", "memory"), ("GET", "small"), ("DEL", "nothing")]


def need_real_sizes() -> None:
    if sanitizer():
        raise Skip("a sanitizer multiplies the resident memory")


def limited(cluster: Cluster, wrapper: str) -> Cluster:
    cluster.binary = os.path.join(cluster.dir, "lockstepd-limited")
    with open(cluster.binary, "w") as script:
        script.write(f'#!/bin/sh\n{wrapper} "{os.path.abspath(lockstepd_path())}" "$@"\n')
    os.chmod(cluster.binary, 0o700)
    return cluster


@contextlib.contextmanager
def full_cluster(size: int, policy: str = "volatile-lru", wrapper: str = IN_CGROUP) -> Iterator[Cluster]:
    need_real_sizes()
    if wrapper == IN_CGROUP:
        privileges.require(privileges.PRIVATE_MOUNT)
    with limited(Cluster(size, flags=CALM), wrapper) as cluster:
        with cluster.leader().client(TIMEOUT_S) as client:
            fill(client, int(cluster.leader().info("memory")["maxmemory"]))
            client.call("CONFIG", "SET", "maxmemory-policy", policy)
        yield cluster


def fill(client: Client, maxmemory: int) -> None:
    """The keys that the requests read, then evictable ones until -OOM."""
    expect(LIMIT // 2 < maxmemory < LIMIT, "the node has not found its limit: maxmemory is %d", maxmemory)
    client.call("SETRANGE", "string", VALUE_BYTES - 1, "x")
    client.call("SETRANGE", "huge", 100 * MIB, "x")
    client.call("MSET", "left", "ab" * 2000, "right", "ba" * 2000, "small", "1")
    client.call("JSON.SET", "document", "$", json.dumps(["j" * 500] * 15000))
    client.call("FT.CREATE", "index", "PREFIX", 1, "row:", "SCHEMA", "n", "NUMERIC")
    for i in range(60):
        client.call("HSET", f"row:{i}", "n", i, "text", b"t" * MIB)
    members = [b"%01000d" % i for i in range(15000)]
    client.call("SADD", "set", *members)
    client.call("RPUSH", "list", *members)
    client.call("ZADD", "sorted", *[word for member in members for word in (1, member)])
    replies = client.pipeline([command for i in range(LIMIT // (2 * MIB)) for command in add_filler(f"filler:{i}")])
    expect_equal(getattr(replies[-2], "code", None), "OOM", "the error at maxmemory")


def add_filler(name: str) -> list[Command]:
    return [("SETRANGE", name, 2 * MIB - 4096, "x"), ("EXPIRE", name, 10000)]


def transaction(*commands: Command) -> list[Command]:
    return [("MULTI",), *commands, ("EXEC",)]


def largest_requests() -> dict[str, list[Command]]:
    """Writes add no more than their entries hold: the evictions for larger ones would leave the node half empty."""
    value = b"v" * VALUE_BYTES
    return {
        "SET": [("SET", "written", value, "EX", 10000)],
        "SET GET": [("SET", "string", value, "GET")],
        "SETRANGE": transaction(("SETRANGE", "padded", VALUE_BYTES, "x"), ("EXPIRE", "padded", 10000)),
        "APPEND": [("APPEND", "huge", b"a" * 100000)],
        "COPY": [("COPY", "string", "copy", "REPLACE")],
        "BITOP": [("BITOP", "NOT", "copy", "string")],
        "HSET": [("HSET", "hash", *[b"%0500d" % i for i in range(30000)])],
        "XADD": [("XADD", "stream", "MAXLEN", 1, "*", "field", value)],
        "JSON.SET": [("JSON.SET", "tree", "$", json.dumps([{"a": "j" * 100}] * 140000))],
        "ZUNIONSTORE": [("ZUNIONSTORE", "union", 2, "sorted", "set")],
        "PUBLISH": [("PUBLISH", "channel", value)],
        "ECHO": [("ECHO", value * 3)],
        "too large": [("SET", "never", value * 16)],
        "EXISTS": [("EXISTS", *[b"key"] * 1000000)],
        "GET": [("GET", "string")],
        "GET huge": [("GET", "huge")],
        "MGET": [("MGET", *["string"] * 15)],
        "pipeline": [("GET", "string"), ("DEL", "nothing")] * 6,
        "DUMP": [("DUMP", "huge")],
        "LCS": [("LCS", "left", "right")],
        "SORT": [("SORT", "list", "ALPHA", *["GET", "#"] * 15)],
        "SRANDMEMBER": [("SRANDMEMBER", "set", -250000)],
        "ZUNION": [("ZUNION", 2, "sorted", "set")],
        "JSON.GET": [HUGE_JSON],
        "FT.SEARCH": [("FT.SEARCH", "index", "*", "LIMIT", 0, 100)],
        "MULTI writes": transaction(*[("SET", f"part:{i}", value[:MIB], "EX", 10000) for i in range(15)]),
        "MULTI reads": transaction(("DEL", "nothing"), *[("GET", "string")] * 15),
        "MULTI JSON": transaction(("DEL", "nothing"), HUGE_JSON),
        "script memory": [("EVAL", HUGE_SCRIPT, 0, "s" * 100000)],
        "script reads": [("EVAL", "return redis.call('MGET', KEYS[1], KEYS[1])", 1, "huge")],
        "script writes": [("EVAL", "for i = 1, 3 do redis.call('SET', 'made:' .. i, ARGV[1], 'EX', 10000) end", 0, value)],
    }


def skip_reply(client: Client) -> str:
    """Reads a reply without keeping it. Returns the code of its error, or "ok"."""
    left, outcome = 1, "ok"
    while left > 0:
        line = client.reader.readline()
        if not line.endswith(b"\r\n"):
            raise EOFError
        left += max(int(line[1:]), 0) - 1 if line[:1] == b"*" else -1
        if line[:1] == b"-":
            outcome = line[1:].split()[0].decode()
        elif line[:1] == b"$" and line != b"$-1\r\n":
            for rest in range(int(line[1:]) + 2, 0, -MIB):
                if len(client.reader.read(min(rest, MIB))) < min(rest, MIB):
                    raise EOFError
    return outcome


def encode(commands: list[Command]) -> tuple[bytes, int]:
    return b"".join(Client.encode(*command) for command in commands), len(commands)


def send(node: Node, request: bytes, n_replies: int) -> str:
    """The node may disconnect a large client. It may not leave one waiting."""
    with node.client(TIMEOUT_S) as client:
        try:
            client.socket.sendall(request)
            return [skip_reply(client) for _ in range(n_replies)][-1]
        except (ConnectionError, EOFError):
            return "closed"


def stand_by(node: Node, command: Command, done: threading.Event) -> list[Any]:
    """A small request never lacks memory, and its connection stays. On a slow machine, a forwarded one may time out in the
    leader's queue. Returns the replies."""
    replies = []
    with node.client(TIMEOUT_S) as client:
        while not done.wait(0.2):
            try:
                replies.append(client.once(*command))
            except RespError as error:
                expect("overloaded" in str(error), "%s at %r gave %s", command[0], node, error)
            expect_within_limit(node)
    return replies


def expect_within_limit(node: Node) -> None:
    node.check_alive()
    expect(peak_bytes(node) <= LIMIT, "%r has used %d MiB (seed %d)", node, peak_bytes(node) // MIB, SEED)


def survive_mix(cluster: Cluster) -> str:
    requests = {kind: encode(commands) for kind, commands in largest_requests().items()}
    rng, done = random.Random(SEED), threading.Event()
    plan = [(rng.choice(cluster.nodes), rng.choice(list(requests))) for _ in range(CLIENTS * REQUESTS)]

    def run(number: int) -> str:
        node, kind = plan[number]
        if done.is_set():
            return "skipped"
        try:
            outcome = send(node, *requests[kind])
        except TimeoutError:
            raise AssertionError(f"{node} has left the request {kind!r} waiting (seed {SEED})") from None
        send(node, *encode(add_filler(f"refill:{number}")))  # keeps the nodes full
        return outcome

    with concurrent.futures.ThreadPoolExecutor(CLIENTS + len(SMALL) * len(cluster.nodes)) as pool:
        bystanders = [pool.submit(stand_by, node, command, done) for node in cluster.nodes for command in SMALL]
        for bystander in bystanders:
            bystander.add_done_callback(lambda _: done.set())
        try:
            outcomes = list(pool.map(run, range(len(plan))))
        finally:
            done.set()
    for node in cluster.nodes:
        expect_within_limit(node)
    small = [bystander.result() for bystander in bystanders]
    expect(all(small), "a bystander was never answered")
    data = statistics.median(int(re.findall(rb"mem_logical:(\d+)", info)[0]) for info in small[0])
    expect_same_content(cluster)
    wait_for(lambda: all(send(node, *requests["GET"]) == "ok" for node in cluster.nodes), what="large reads to work again")
    return (f"peaks {[peak_bytes(node) // MIB for node in cluster.nodes]} MiB, median data {data / MIB:.0f} MiB, "
            f"{dict(collections.Counter(outcomes))}, small requests {[len(replies) for replies in small]}")


@test
def errors_for_lack_of_memory_say_what_was_executed() -> None:
    """A read and a script are refused. A transaction is applied, and loses its reply. The connection stays in step."""
    with full_cluster(3) as cluster:
        for count, node in enumerate(cluster.nodes, 1):
            with node.client(TIMEOUT_S) as client:
                for commands, code in (
                    ([HUGE_JSON], "TRYAGAIN"),
                    ([("DEL", "nothing"), HUGE_JSON, ("DEL", "nothing")], "TRYAGAIN"),
                    ([("EVAL", "redis.call('INCR', 'count') " + HUGE_SCRIPT, 0, "s" * 100000)], "TRYAGAIN"),
                    ([("EVAL", "redis.call('INCR', 'count') return redis.call('GET', 'huge')", 0)], "TRYAGAIN"),
                    (transaction(("GET", "string"), HUGE_JSON, ("INCR", "count")), "UNKNOWN"),
                ):
                    codes = [reply.code for reply in client.pipeline(commands) if isinstance(reply, RespError)]
                    expect_equal(codes, [code], f"errors of {commands[0][0]} at {node}")
                expect_equal(int(client.call("GET", "count")), count, "executed increments")
            expect_within_limit(node)
        expect(int(cluster.leader().info("memory")["mem_account_refusals"]) > 0, "INFO counts no refusal")
        expect_same_content(cluster)


def account(node: Node, field: str) -> int:
    return int(node.info("memory")["mem_account_" + field])


def fill_up(node: Node, prefix: str = "") -> int:
    """Returns the number of keys at the first -OOM."""
    with node.client(TIMEOUT_S) as client:
        for batch in range(10000):
            pairs = (word for i in range(50) for word in (f"{prefix}{batch}.{i}", "v" * 1000))
            reply, = client.pipeline([("MSET", *pairs)])
            if reply != "OK":
                expect(str(reply).startswith("OOM"), "the node answers %s" % reply)
                break
        return client.call("DBSIZE")


@test
def writes_that_wait_do_not_raise_the_limit() -> None:
    """Writes that can't be committed take all that the account grants, and hardly anything of their connections."""
    need_real_sizes()
    privileges.require(privileges.PRIVATE_MOUNT)
    flags = [*CALM, "--maxmemory", "176mb"]
    with limited(Cluster(3, flags=flags), CGROUP.format(256 * MIB)) as cluster, contextlib.ExitStack() as stack:
        leader = cluster.leader()
        subprocess.run([lockstep_path(), "group", "set", "election-timeout", "60000", "--addr", f"{HOST}:{leader.port}"],
                       check=True, capture_output=True)  # so long it leads without followers
        with leader.client(TIMEOUT_S) as client:
            for i in range(86):
                client.call("SET", f"filler:{i}", b"x" * (2 * MIB - 4096))
        for node in cluster.followers():
            node.pause()
            stack.callback(node.resume)
        request = Client.encode("DEL", b"k" * 3 * MIB)
        for _ in range(16):
            stack.enter_context(leader.client()).socket.sendall(request)
        wait_for(lambda: account(leader, "clients") < MIB, what="the requests to be read")
        uptime = int(leader.info("server")["uptime_in_seconds"])
        wait_for(lambda: int(leader.info("server")["uptime_in_seconds"]) > uptime + 1, what="the next measurements")
        expect(account(leader, "requests") + account(leader, "log") > 16 * MIB, "the writes don't wait")
        expect_equal(account(leader, "limit") // MIB, 224, "the limit in MiB")


@test
def large_requests_leave_no_buffers_behind() -> None:
    """Under ulimit, a node gives freed buffers back at once."""
    need_real_sizes()
    keys = [b"key"] * 1000000
    with limited(Cluster(3, flags=CALM), UNDER_ULIMIT) as cluster:
        def ask_all(commands: list[Command]) -> None:
            for node in cluster.nodes:
                with node.client(TIMEOUT_S) as client:
                    expect_equal(client.pipeline(commands), [0] * len(commands), "replies")

        ask_all([("DEL", "key"), ("EXISTS", "key")])
        before = [account(node, "other") for node in cluster.nodes]
        late = cluster.followers()[0]
        late.stop()
        for _ in range(2):  # the leader must read these from its log, and so must the follower after a restart
            cluster.leader().call("DEL", b"k" * VALUE_BYTES)
        cluster.start()
        expect_same_content(cluster)
        late.stop()
        cluster.start()
        ask_all([("DEL", *keys), ("EXISTS", *keys)])
        ask_all([("EVAL", "local t = {ARGV[1] .. 1} return 0", 0, b"v" * VALUE_BYTES)])
        for node, other in zip(cluster.nodes, before):
            wait_for(lambda node=node, other=other: account(node, "other") < other + 14 * MIB,
                     what=f"{node} to free its buffers")


@test
def compiled_scripts_take_little_of_a_small_node() -> None:
    need_real_sizes()
    with limited(Cluster(1, flags=CALM), "ulimit -d 262144; exec") as cluster, cluster.nodes[0].client(TIMEOUT_S) as client:
        text = "local t = {" + "function() end, " * 1500 + "} return collectgarbage('count') -- %d"  # 290 KiB once compiled
        client.call("EVAL", "return 0", 0)
        before = account(cluster.nodes[0], "other")
        most_kib = max(client.call("EVAL", text % i, 0) for i in range(150))
        # A collection is due at twice the 8 MiB of scripts, 2 MiB of garbage, and 1/32 of the free memory (loans.c).
        expect(most_kib * 1024 <= 18 * MIB + account(cluster.nodes[0], "limit") // 32, "Lua kept %d KiB" % most_kib)
        expect(account(cluster.nodes[0], "other") < before + 36 * MIB, "the process grew by more than 36 MiB")


@test
def a_small_node_keeps_its_libraries_until_they_are_deleted() -> None:
    """A library that is loaded again loses its variables. This one holds more than compiled scripts may take."""
    library = """#!lua name=counter
        local count, names = 0, {}
        redis.register_function('count', function()
            for i = #names + 1, 100000 do names[i] = 'entry-of-a-table-' .. i end
            count = count + 1
            return count
        end)"""
    need_real_sizes()
    with limited(Cluster(1, flags=CALM), "ulimit -d 262144; exec") as cluster, cluster.nodes[0].client(TIMEOUT_S) as client:
        client.call("FUNCTION", "LOAD", library)
        for count in range(1, 4):
            expect_equal(client.call("FCALL", "count", 0), count, "calls so far")
            client.call("EVAL", "local s = string.rep('x', 2^22) return #(s .. s .. s .. %d)" % count, 0)
        client.call("FUNCTION", "FLUSH")
        expect(client.call("EVAL", "return collectgarbage('count')", 0) < 1024, "Lua still holds the library's KiB")


# Each call adds 80 KB, which is too little to ask for memory.
GROWING_LIBRARY = """#!lua name=chain
    local chain
    local function grow() for i = 1, 1000 do chain = {chain} end return 1 end
    redis.register_function{function_name = 'grow', callback = grow, flags = {'allow-oom'}}"""


@test
def the_interpreters_of_all_groups_share_one_limit() -> None:
    need_real_sizes()
    with limited(Cluster(1, regions=["eu"]), "ulimit -d 262144; exec") as cluster:
        node = cluster.nodes[0]
        for group in "abc":
            run_tool("group", "add", group, "eu", "--addr", addr(cluster))
            run_tool("prefix", "give", group + ":", group, "--addr", addr(cluster))
        node.call("FUNCTION", "LOAD", GROWING_LIBRARY)
        with node.client(TIMEOUT_S) as client:
            for group in "abcd":
                for _ in range(600):
                    expect_equal(client.call("FCALL", "grow", 1, group + ":key"), 1, "reply")
            kept = sum(client.call("EVAL", "return collectgarbage('count')", 1, group + ":key") for group in "abcd")
        expect(kept * 1024 < account(node, "limit") // 2, "the interpreters keep %d KiB" % kept)
        expect(fill_up(node) > 20000, "the node did not fill up to its usual limit")


@test
def a_small_library_keeps_its_variables_beside_a_group_that_holds_all() -> None:
    counter = """#!lua name=counter
        local count = 0
        redis.register_function('count', function() count = count + 1 return count end)"""
    need_real_sizes()
    with limited(Cluster(1, flags=CALM, regions=["eu"]), "ulimit -d 262144; exec") as cluster:
        run_tool("group", "add", "a", "eu", "--addr", addr(cluster))
        run_tool("prefix", "give", "a:", "a", "--addr", addr(cluster))
        with cluster.nodes[0].client(TIMEOUT_S) as client:
            for library in (GROWING_LIBRARY, counter):
                client.call("FUNCTION", "LOAD", library)
            for count in range(1, 501):
                client.call("FCALL", "grow", 1, "key")
                garbage = "x" * (3 * MIB if count > 300 else 0)
                expect_equal(client.call("FCALL", "count", 1, "a:key", garbage), count, "calls so far")


@test
def the_variables_of_a_library_leave_room_for_the_data() -> None:
    need_real_sizes()
    with limited(Cluster(1, flags=CALM), "ulimit -d 131072; exec") as cluster, cluster.nodes[0].client(TIMEOUT_S) as client:
        client.call("FUNCTION", "LOAD", GROWING_LIBRARY)
        for _ in range(740):
            expect_equal(client.call("FCALL", "grow", 0), 1, "reply")
        expect(20000 < fill_up(cluster.nodes[0]) < 150000, "the node did not fill up to its usual limit")
        for _ in range(740):
            expect_equal(client.call("FCALL", "grow", 0), 1, "reply of a full node")


def large_library(n_entries: int) -> str:
    """Each entry takes about 150 bytes, and each call leaves 160 KB of garbage."""
    return """#!lua name=large
        local count, entries = 0, {}
        local function call()
            for i = #entries + 1, %d do entries[i] = {i, 'e' .. i} end
            for i = 1, 2000 do local garbage = {i} end
            count = count + 1
            return count
        end
        redis.register_function{function_name = 'count', callback = call, flags = {'no-writes'}}""" % n_entries


@test
def a_large_library_borrows_the_memory_that_the_data_does_not_use() -> None:
    need_real_sizes()
    with limited(Cluster(1, flags=CALM), "ulimit -d 200000; exec") as cluster, cluster.nodes[0].client(TIMEOUT_S) as client:
        node = cluster.nodes[0]
        usual = fill_up(node)
        client.call("FLUSHALL", "SYNC")
        wait_for(lambda: account(node, "used") < 50 * MIB, what="the memory of the data to be free")
        client.call("FUNCTION", "LOAD", large_library(300000))
        for count in range(1, 401):
            expect_equal(client.call("FCALL", "count", 0), count, "calls so far")
        kib = client.call("EVAL", "collectgarbage() return collectgarbage('count')", 0)
        expect(kib * 1024 > 40 * MIB, "the library has only %d KiB", kib)
        expect(fill_up(node) > usual * 0.95, "the node holds less data than before")
        expect(client.call("EVAL", "return collectgarbage('count')", 0) < 1024, "Lua still holds the library")


@test
def a_large_request_gets_the_memory_that_a_library_has_borrowed() -> None:
    need_real_sizes()
    with limited(Cluster(1, flags=CALM), "ulimit -d 262144; exec") as cluster, cluster.nodes[0].client(TIMEOUT_S) as client:
        client.call("FUNCTION", "LOAD", large_library(370000))
        expect_equal([client.call("FCALL", "count", 0) for _ in range(2)], [1, 2], "calls so far")
        expect_equal(client.call("SETRANGE", "huge", 64 * MIB, "x"), 64 * MIB + 1, "the length")


@test
def scripts_leave_no_address_space_behind() -> None:
    """Clients that connect while a script runs leave blocks in the C library's heap, which then can't shrink."""
    need_real_sizes()
    script = "local chain for i = 1, ARGV[1] do chain = {chain} end for i = 1, 1e7 do end return 1"
    with limited(Cluster(2, flags=CALM), "ulimit -d 262144; exec") as cluster, contextlib.ExitStack() as stack:
        first = cluster.leader()
        second, = (node for node in cluster.nodes if node is not first)
        with first.client(TIMEOUT_S) as client:
            for n_tables in range(700000, 2500000, 250000):
                client.send("EVAL", script, 0, n_tables)
                while not select.select([client.socket], [], [], 0.02)[0]:
                    stack.enter_context(first.client()).call("PING")
                reply = client.read()
                expect(reply == 1 or "out of memory" in str(reply), "the script answers %s", reply)
        run_tool("transfer", second.id, "--addr", addr(cluster))
        n_keys = fill_up(second)
        expect(n_keys > 50000, "the cluster holds only %d keys", n_keys)
        expect_equal(first.call("DBSIZE"), n_keys, "the keys at the former leader")


@test
def a_huge_string_is_not_held_twice_while_it_grows() -> None:
    need_real_sizes()
    with Cluster(1) as cluster, cluster.nodes[0].client() as client:
        offsets = range(100 * MIB, 0, -7 * MIB - 1)
        for offset in offsets:
            client.call("SETRANGE", "huge", offset, "x")
        client.call("SETRANGE", "huge", 120 * MIB, "y")
        client.call("RENAME", "huge", "new")
        client.call("EVAL", "return redis.call('SETRANGE', 'new', ARGV[1], 'z')", 0, 128 * MIB)
        expect_equal({client.call("GETRANGE", "new", offset, offset) for offset in offsets}, {b"x"}, "the moved bytes")
        expect(peak_bytes(cluster.nodes[0]) < 180 * MIB, "the peak is %d MiB", peak_bytes(cluster.nodes[0]) // MIB)


@test
def a_huge_string_is_not_mapped_twice() -> None:
    """Only a script needs a second mapping. It is refused, and never sees the key as missing."""
    need_real_sizes()
    cluster = limited(Cluster(1, flags=[*CALM, "--maxmemory", "300mb"]), "ulimit -d 540000; exec")
    with cluster, cluster.nodes[0].client() as client:
        client.call("SETRANGE", "huge", 250 * MIB, "x")
        client.call("BGSAVE")
        client.call("SETRANGE", "huge", 270 * MIB, "y")
        client.call("RENAME", "huge", "new")
        look = ("EVAL", "redis.call('SET', 'ran', 1) return redis.call('EXISTS', 'new')", 0)
        replies = client.pipeline([("APPEND", "new", "z"), look, look, ("EVAL", "return redis.call('EXISTS', 'ran')", 0)])
        expect_equal([getattr(reply, "code", reply) for reply in replies],
                     [270 * MIB + 2, "TRYAGAIN", "TRYAGAIN", 0], "replies")
        expect_error(client, "TRYAGAIN", "EVAL", "return redis.call('SETRANGE', 'new', ARGV[1], 'x')", 0, 269 * MIB)


@cluster_test(1, flags=["--maxmemory", "8mb"])
def writes_behind_a_script_stay_within_maxmemory(cluster: Cluster) -> None:
    string = "redis.call('SETRANGE', '0', 1000000, 'x')"
    members = "for i = 1, 1000 do redis.call('SADD', '0', string.rep('m', 900) .. i) end"
    documents = "for i = 0, 29 do redis.call('JSON.SET', i, '$', '[' .. string.rep('1,', 2000) .. '1]') end"
    stream = ("for i = 1, 5000 do redis.call('XADD', 's', '*', 'a', 'b') end "
              "for i = 0, 29 do redis.call('XGROUP', 'CREATE', 's', i, 0) end redis.call('SETRANGE', 'pad', 6000000, 'x')")
    with cluster.leader().client() as client:
        for script, lines in (
            (string, "COPY {old} {new}"), (string, "BITOP NOT {new} 0"), (string, "COPY 0 {new}; SETRANGE {new} 1000000 y"),
            (string, "MULTI; FT._LIST; COPY 0 {new}; EXEC"), (members, "SUNIONSTORE {new} 0"),
            (members, "ZUNIONSTORE {new} 1 {old}"), (members, "SORT 0 ALPHA STORE {new}"),
            (documents, f'JSON.SET {{old}} $[*] "{"x" * 300}"'), (stream, "XREADGROUP GROUP {old} c STREAMS s >"),
        ):
            client.call("FLUSHALL")
            commands = [line.split() for i in range(30) for line in lines.format(old=i, new=i + 1).split(";")]
            replies = client.pipeline([["EVAL", script, 0], *commands])
            errors = [str(reply) for reply in replies if isinstance(reply, RespError)]
            expect(0 < len(errors) < len(commands) and "OOM" in errors[0], "errors of %.40s: %.200s", lines, errors)
            limit = (10 if script == stream else 8) * MIB  # XREADGROUP may use the grace
            expect(int(cluster.leader().info("memory")["mem_logical"]) <= limit, "%.40s has passed maxmemory", lines)


@sharded_test([1, 2], flags=["--election-timeout-ms", "2000"])
def scripts_do_not_starve_a_copy(cluster: ShardedCluster) -> None:
    """The scripts run in either shard, or in both."""
    done, keys = threading.Event(), ["{%s}" % cluster.key_in(shard) for shard in cluster.shards]
    count = "for _, key in ipairs(KEYS) do redis.call('INCR', key) end"

    def run_scripts(node: Node, named: list[str]) -> None:
        with node.client() as client:
            while not done.is_set():
                client.pipeline([("EVAL", count, len(named), *named)] * 50)

    with concurrent.futures.ThreadPoolExecutor(9) as pool:
        loads = [pool.submit(run_scripts, node, named) for node in cluster.nodes for named in (keys, keys[:1], keys[1:])]
        try:
            wait_for(lambda: cluster.nodes[0].call("EXISTS", *keys) == 2, what="the first scripts")
            replies = [node.call("COPY", key, key + "copy", "REPLACE") for node in cluster.nodes * 5 for key in keys]
            expect_equal(replies, [1] * 30, "replies")
        finally:
            done.set()
    for load in loads:
        load.result()


@test
def a_full_node_under_ulimit_survives_the_largest_requests() -> str:
    with full_cluster(1, "noeviction", UNDER_ULIMIT) as cluster:
        return survive_mix(cluster)


@test
def a_full_node_survives_the_largest_requests() -> str:
    """Without eviction the data stays at maxmemory throughout."""
    with full_cluster(1, "noeviction") as cluster:
        return survive_mix(cluster)


@test
def three_full_nodes_survive_the_largest_requests() -> str:
    with full_cluster(3) as cluster:
        return survive_mix(cluster)


@test
def merge_groups_stay_within_a_small_address_space() -> None:
    """The stacks of four groups take more than half of this limit, and each region's writes are stored twice."""
    need_real_sizes()
    with limited(Merged("m:", regions=("eu", "us"), flags=CALM), "ulimit -d 160000; exec") as cluster:
        with cluster.nodes[0].client() as client:
            replies = [client.pipeline([("SADD", "m:s%d" % n, *range(5000)), ("HSET", "m:h%d" % n, *range(4000)),
                                        ("SET", "m:k%d" % n, "x" * (3 * MIB if n % 4 == 3 else 300000))])
                       for n in range(40)]
        errors = {str(reply) for three in replies for reply in three if isinstance(reply, RespError)}
        expect(errors and all(re.match("OOM |TRYAGAIN out of memory", error) for error in errors), "errors: %r", errors)
        stored = [n for n, three in enumerate(replies) if three[2] == "OK"]
        expect(len(stored) >= 4, "only the values %r were stored", stored)
        with cluster.nodes[1].client() as client:
            wait_for(lambda: client.call("EXISTS", *("m:k%d" % n for n in stored)) == len(stored), what="the merge")


@test
def the_account_counts_what_ulimit_d_counts() -> None:
    """That leaves out the stacks on which scripts and long commands run, 8 MiB each."""
    def surplus() -> int:
        node.call("EVAL", "return redis.call('SET', 'key', 1)", 0)
        status = Path(f"/proc/{node.process.pid}/status").read_text()
        return account(node, "used") - int(status.split("VmData:")[1].split()[0]) * 1024

    need_real_sizes()
    with limited(Cluster(1), "ulimit -d 160000; exec") as cluster:
        node = cluster.nodes[0]
        surplus()
        wait_for(lambda: account(node, "data") > 0, what="a measurement")
        expect(surplus() < MIB, "the account counts %d bytes more", surplus())


@test
def a_group_is_refused_if_it_would_leave_no_room() -> None:
    """This maxmemory is safe with one group, but not with two."""
    need_real_sizes()
    with limited(Cluster(1, regions=["eu"], flags=["--maxmemory", "20mb"]), "ulimit -d 98304; exec") as cluster:
        outcomes = [lockstep("group", "add", group, "eu", "--addr", addr(cluster)) for group in "abcd"]
        expect_equal((outcomes[0].returncode, outcomes[-1].returncode), (0, 1), "exit codes for the first and last group")
        expect("no room for data" in outcomes[-1].stderr, outcomes[-1].stderr)
        expect_equal(cluster.nodes[0].call("SET", "key", "value"), "OK", "reply")


@test
def a_group_is_refused_if_it_would_leave_a_follower_no_room() -> None:
    need_real_sizes()
    with limited(Cluster(3, regions=["eu"]), 'case " $* " in *"/node-3 "*) ulimit -d 110000;; esac; exec') as cluster:
        first, _, small = cluster.nodes
        wait_for(lambda: any(b"most-groups-of-node-3" in path.read_bytes() for path in Path(first.files).glob("wal-*")),
                 what="node 3 to store its bound")
        if cluster.leader() is small:
            run_tool("transfer", first.id, "--addr", addr(cluster))
        outcomes = [lockstep("group", "add", group, "eu", "--addr", addr(cluster)) for group in "abcd"]
        expect_equal((outcomes[0].returncode, outcomes[-1].returncode), (0, 1), "exit codes for the first and last group")
        expect("leave node 3 no room" in outcomes[-1].stderr, outcomes[-1].stderr)
        small.stop()
        expect_equal(lockstep("group", "add", "d", "eu", "--addr", addr(cluster)).stderr, outcomes[-1].stderr, "the error")
        expect("leaves no room" not in small.log_text(), "node 3 had no room for data")
        limited(cluster, "exec")
        small.start()
        wait_for(lambda: lockstep("group", "add", "d", "eu", "--addr", addr(cluster)).returncode == 0, what="the new bound")


def overbook(cluster: Cluster, groups: str) -> None:
    """Sets a maxmemory that is safe with the one group that there is, and adds `groups`."""
    node = cluster.nodes[0]
    node.call("CONFIG", "SET", "maxmemory", int(node.info("memory")["maxmemory"]) * 95 // 100)
    for group in groups:
        run_tool("group", "add", group, "eu", "--addr", addr(cluster))
        run_tool("prefix", "give", group + ":", group, "--addr", addr(cluster))


def overbooking(node: Node) -> Any:
    return next((w for w in json.loads(node.call("LOCKSTEP", "WARNINGS")) if w["code"] == "memory-overbooked"), None)


def fill_added_groups(cluster: Cluster, groups: str) -> int:
    overbook(cluster, groups)
    follow(wait_for(lambda: overbooking(cluster.nodes[0]), what="the warning"), "maxmemory")
    wait_for(lambda: not overbooking(cluster.nodes[0]), what="the warning's end")
    n_keys = [fill_up(cluster.nodes[0], f"{group}:{turn}:") for turn in range(2) for group in "z" + groups]
    expect(n_keys[-1] > 10000, "the node holds only %d keys", n_keys[-1])
    return n_keys[-1]


@test
def added_groups_after_the_advice_of_status_stay_within_a_ulimit() -> str:
    need_real_sizes()
    with limited(Cluster(1, regions=["eu"]), "ulimit -d 524288; exec") as cluster:
        return "%d keys" % fill_added_groups(cluster, "abcdefg")


@test
def added_groups_after_the_advice_of_status_stay_within_a_cgroup() -> str:
    """The logs of eight groups must not take their usual 4 MB each either."""
    need_real_sizes()
    privileges.require(privileges.PRIVATE_MOUNT)
    with limited(Cluster(1, regions=["eu"]), CGROUP.format(128 * MIB)) as cluster:
        fill_added_groups(cluster, "abcdefg")
        peak = peak_bytes(cluster.nodes[0]) // MIB
        expect(peak < 128, "the peak is %d MiB", peak)
        return f"peak {peak} MiB"


@test
def without_overcommit_maxmemory_only_lowers_the_default() -> None:
    privileges.require(privileges.PRIVATE_MOUNT)
    need_real_sizes()
    with limited(Cluster(1, regions=["eu"], flags=["--maxmemory-overcommit", "no"]), CGROUP.format(256 * MIB)) as cluster:
        node = cluster.nodes[0]
        run_tool("group", "add", "a", "eu", "--addr", addr(cluster))
        default = int(node.info("memory")["maxmemory"])
        for maxmemory, least, most in (default * 3 // 4, 0.7, 0.75), (default * 4, 0.85, 1):
            node.call("CONFIG", "SET", "maxmemory", maxmemory)
            with node.client(TIMEOUT_S) as client:
                client.pipeline([("SETRANGE", key, MIB // 2, "x") for key in range(512)])
            part = int(node.info("memory")["mem_logical"]) / default
            expect(least < part <= most, "it holds %f of the default", part)
        expect_equal(overbooking(node), None, "the warning")


@test
def without_overcommit_maxmemory_clients_only_lowers_the_default() -> None:
    privileges.require(privileges.PRIVATE_MOUNT)
    need_real_sizes()
    flags = ["--maxmemory-clients", "200mb", "--client-output-limit", "200mb"]
    with limited(Cluster(1, flags=flags), CGROUP.format(256 * MIB)) as cluster, cluster.nodes[0].client() as subscriber:
        node = cluster.nodes[0]
        subscriber.call("SUBSCRIBE", "unread")
        for _ in range(85):
            expect_equal(node.call("PUBLISH", "unread", b"m" * MIB), 1, "the subscribers with overcommit")
        node.call("CONFIG", "SET", "maxmemory-overcommit", "no")
        wait_for(lambda: node.call("PUBLISH", "unread", "m") == 0, what="the subscriber to be disconnected")


@test
def one_group_reaches_its_maxmemory_beside_added_groups() -> None:
    """It also takes a write that is larger than its equal part of the memory."""
    privileges.require(privileges.PRIVATE_MOUNT)
    need_real_sizes()
    with limited(Cluster(1, regions=["eu"]), IN_CGROUP) as cluster:
        overbook(cluster, "abc")
        with cluster.nodes[0].client(TIMEOUT_S) as client:
            expect_equal(client.call("SETRANGE", "large", 400 * MIB, "x"), 400 * MIB + 1, "the reply to a large write")
            for key in range(1024):
                client.pipeline([("SETRANGE", key, MIB, "x")])
        memory = cluster.nodes[0].info("memory")
        expect(int(memory["mem_logical"]) > int(memory["maxmemory"]) * 0.99, "it holds %s bytes", memory["mem_logical"])


@test
def a_shard_is_refused_if_its_ulimit_leaves_no_room() -> None:
    """This limit leaves room with one group, but not with the cluster's three."""
    need_real_sizes()
    with ShardedCluster([1], regions=["eu"]) as cluster:
        for group in "ab":
            run_tool("group", "add", group, "eu", "--addr", addr(cluster.first))
        second = limited(cluster.empty_shard(), "ulimit -d 72000; exec")
        second.start()
        add = ("shard", "add", second.name, addr(second), "--yes", "--addr", addr(cluster.first))
        outcome = lockstep(*add)
        expect(outcome.returncode == 1 and "no room for data" in outcome.stderr, outcome.stderr)
        second.nodes[0].stop()
        limited(second, "exec")
        second.nodes[0].start()
        run_tool(*add)


@test
def a_region_is_refused_if_its_group_would_leave_no_room() -> None:
    need_real_sizes()
    with limited(Growing(("eu", "us"), 1), "ulimit -d 98304; exec") as cluster:
        run_tool("region", "name", "eu", "--addr", addr(cluster))
        for group in "abcd":
            lockstep("group", "add", group, "eu", "--addr", addr(cluster))
        outcome = lockstep("region", "add", "us", 1, "--wait", 0, "--addr", addr(cluster))
        expect(outcome.returncode == 1 and "no room for data" in outcome.stderr, outcome.stderr)


@test
def no_shard_gets_a_group_for_which_another_has_no_room() -> None:
    need_real_sizes()
    with ShardedCluster([1], regions=["eu"]) as cluster:
        second = limited(cluster.empty_shard(), "ulimit -d 110000; exec")
        second.start()
        cluster.admit(second)
        address = addr(cluster.first)
        outcomes = [lockstep("group", "add", group, "eu", "--addr", address) for group in "abcd"]
        outcomes.append(lockstep("prefix", "merge", "m:", "--yes", "--addr", address))
        expect_equal(outcomes[0].returncode, 0, "the exit code for the first group")
        for outcome in outcomes[-2:]:
            expect(outcome.returncode == 1 and f"node 1.{second.name} no room" in outcome.stderr, outcome.stderr)
        n_groups = 1 + sum(outcome.returncode == 0 for outcome in outcomes)
        for node in cluster.nodes:
            expect_equal(len(json.loads(node.call("LOCKSTEP", "STATUS"))["groups"]), n_groups, "the groups of a shard")


@test
def no_merge_group_is_added_unless_all_leave_room() -> None:
    need_real_sizes()
    with limited(Cluster(3, regions=["eu", "us", "ap"]), "ulimit -d 131072; exec") as cluster:
        outcome = lockstep("prefix", "merge", "m:", "--yes", "--addr", addr(cluster))
        expect(outcome.returncode == 1 and "no room for data" in outcome.stderr, outcome.stderr)
        expect(not any("eu+" in node.log_text() for node in cluster.nodes), "a merge group was added")


@test
def merge_groups_leave_room_for_a_group_that_has_not_begun() -> None:
    need_real_sizes()
    with limited(Cluster(4, regions=["eu", "eu", "eu", "us"]), "ulimit -d 115000; exec") as cluster:
        cluster.nodes[2].stop()
        cluster.wait_leader()
        lockstep("group", "add", "a", "eu", "--wait", 1, "--addr", addr(cluster))
        with cluster.leader().client() as client:
            wait_for(lambda: "group a yet" in str(client.pipeline([("LOCKSTEP", "STATUS", "GROUP", "a")])),
                     what="the record of the group")
        run_tool("job", "cancel", 1, "--force", "--addr", addr(cluster))
        cluster.nodes[2].start()
        outcome = lockstep("prefix", "merge", "m:", "--yes", "--addr", addr(cluster))
        expect(outcome.returncode == 1 and "no room for data" in outcome.stderr, outcome.stderr)


@test
def a_cache_keeps_its_keys_under_a_ulimit_that_leaves_no_room() -> None:
    need_real_sizes()
    with Cluster(1, flags=["--maxmemory-policy", "allkeys-lru"]) as cluster:
        node = cluster.nodes[0]
        with node.client() as client:
            client.pipeline([("SET", n, "x" * 100) for n in range(1500)])
            client.pipeline([("HSET", f"doc:{n}", "text", f"word{n}") for n in range(500)])
            client.call("FT.CREATE", "docs", "PREFIX", 1, "doc:", "SCHEMA", "text", "TEXT")
        node.stop()
        limited(cluster, "ulimit -d 60000; exec")
        node.start()
        wait_for(lambda: "leaves no room" in node.log_text(), what="the node to report the limit")
        cluster.wait_leader()
        with node.client() as client:
            wait_for(lambda: client.call("DBSIZE") == 2000, what="all keys")
            replies = [client.pipeline([("SET", f"new:{n}", "x" * 20000)])[0] for n in range(500)]
            expect_equal({str(reply)[:3] for reply in replies}, {"OOM"}, "the replies")
            expect_equal(client.call("DBSIZE"), 2000, "the keys")


def has_room_under(kb: int) -> bool:
    with limited(Cluster(1), f"ulimit -d {kb}; exec") as cluster:
        return "leaves no room" not in cluster.nodes[0].log_text()


@test
def a_spare_is_refused_just_below_the_lowest_ulimit_with_room() -> None:
    """It must count the stacks of threads that it will start only as a member."""
    need_real_sizes()
    kb = next(kb for kb in range(61000, 120000, 1000) if has_room_under(kb)) - 1000
    with Cluster(2) as cluster, Spare(limited(cluster, f"ulimit -d {kb}; exec"), 3, cluster.leader()) as spare:
        wait_log(spare, "its ulimit -d or -v leaves no room")


@test
def a_cache_under_the_lowest_ulimit_with_room_goes_on_evicting() -> None:
    need_real_sizes()
    kb = 8000 + next(kb for kb in range(65000, 120000, 4000) if has_room_under(kb))  # newer libuv has larger stacks
    with limited(Cluster(1, flags=["--maxmemory-policy", "allkeys-lru"]), f"ulimit -d {kb}; exec") as cluster:
        node = cluster.nodes[0]
        for second in 1, 2, 1:  # the node measures its stacks again while it is idle
            with node.client() as client:
                for n in range(6000):
                    expect_equal(client.call("SET", f"{second}:{n}", "x" * int(8 * 1.1 ** (n % 100))), "OK", f"write {n}")
            wait_for(lambda s=second: int(node.info()["uptime_in_seconds"]) >= s, what="the next second")
            if second == 2:
                take(node)
                node.stop()
                node.start()
                cluster.wait_leader()


@test
def a_node_outlives_each_ulimit_around_the_least_address_space() -> None:
    need_real_sizes()
    for kb, rng in ((kb, random.Random(1)) for kb in range(96000, 112001, 4000)):
        with limited(Cluster(1, flags=["--maxmemory-policy", "allkeys-lru"]), f"ulimit -v {kb}; exec") as cluster:
            has_room = "leaves no room" not in cluster.nodes[0].log_text()
            with cluster.nodes[0].client() as client:
                replies = [client.pipeline([("SET", n, "x" * int(2 ** rng.uniform(3, 17)))])[0] for n in range(6000)]
            expect_equal({str(reply)[:3] for reply in replies} - {"OK"}, set() if has_room else {"OOM"}, f"{kb} KB")
