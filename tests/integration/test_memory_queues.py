"""Many small things that wait in a full node: requests, the backlogs of moves, and messages for other nodes. The limits
are real, so the system ends a node that passes its own."""

import contextlib
import resource
import selectors
import socket
from collections.abc import Iterator

from cluster import Client, Node, wait_for
from harness import expect, expect_equal, test
from test_memory_account import TIMEOUT_S, account
from test_memory_replies import HERE, THERE, full_nodes, two_shards

PUBLISH_OFTEN = ("EVAL", "for i = 1, 1000 do redis.call('PUBLISH', 'news', ARGV[1]) end", 0, "m" * 900)


def flood(node: Node, n_clients: int, requests: bytes) -> None:
    """Each client sends the requests, and reads until the node closes its connection. The node hangs while they begin."""
    with selectors.DefaultSelector() as selector, contextlib.ExitStack() as stack:
        sockets = [stack.enter_context(node.client(TIMEOUT_S)).socket for _ in range(n_clients)]
        node.pause()
        for each in sockets:
            each.setblocking(False)
            unsent = [memoryview(requests)[each.send(requests):]]
            selector.register(each, selectors.EVENT_READ | selectors.EVENT_WRITE, unsent)
        node.resume()
        while selector.get_map():
            ready = selector.select(TIMEOUT_S)
            expect(len(ready) > 0, "the node makes no progress")
            for key, events in ready:
                if not advance(selector, key, events):
                    selector.unregister(key.fileobj)
    node.check_alive()
    wait_for(lambda: takes_write(node), timeout=TIMEOUT_S, what="a write", check=node.check_alive)


def advance(selector: selectors.BaseSelector, key: selectors.SelectorKey, events: int) -> bool:
    """Returns False once the connection has ended."""
    each, unsent = key.fileobj, key.data
    try:
        if events & selectors.EVENT_READ:
            return each.recv(1 << 20) != b""
        unsent[0] = unsent[0][each.send(unsent[0]):]
        if not unsent[0]:
            each.shutdown(socket.SHUT_WR)
            selector.modify(each, selectors.EVENT_READ, unsent)
    except OSError:
        return False
    return True


@contextlib.contextmanager
def many_files() -> Iterator[None]:
    limits = resource.getrlimit(resource.RLIMIT_NOFILE)
    resource.setrlimit(resource.RLIMIT_NOFILE, (limits[1], limits[1]))
    try:
        yield
    finally:
        resource.setrlimit(resource.RLIMIT_NOFILE, limits)


def takes_write(node: Node) -> bool:
    with node.client(TIMEOUT_S) as client:
        return client.pipeline([("SET", HERE + "last", 1)]) == ["OK"]


def writes(tag: str, *sizes: int) -> bytes:
    return b"".join(Client.encode("SET", tag + "key", b"v" * size) for size in sizes)


@test
def the_writes_that_a_node_passes_to_another_shard_do_not_add_up() -> None:
    with two_shards([128], [2048]) as cluster:
        flood(cluster.first.nodes[0], 300, writes(THERE, 250000, 1) * 8)
        flood(cluster.first.nodes[0], 200, writes(THERE, 1) * 2000)


@test
def the_medium_writes_in_flight_do_not_add_up() -> None:
    with full_nodes([96] * 3) as nodes:
        for size in 3500, 60000:
            flood(nodes[0], 800, writes(HERE, size, 1) * (600000 // size))


@test
def the_tiny_writes_in_flight_do_not_add_up() -> None:
    """A request takes twenty times the memory of its arguments."""
    with full_nodes([96] * 3) as nodes:
        for node in nodes[:2]:
            flood(node, 200, writes(HERE, 1) * 2000)


@test
def the_replies_to_pipelined_writes_do_not_add_up() -> None:
    with full_nodes([96] * 3) as nodes:
        nodes[0].call("SET", "value", b"v" * 60000)
        flood(nodes[0], 600, Client.encode("SET", "value", 1, "NX", "GET") * 100)
        flood(nodes[1], 600, (Client.encode("INCR", "count") + Client.encode("GET", "value")) * 50)


def expect_reads_across_shards_are_survived(near_mib: int, far_mib: int) -> None:
    with two_shards([near_mib], [far_mib]) as cluster:
        near = cluster.first.nodes[0]
        near.call("MSET", HERE + "value", b"v" * 50000, THERE + "value", b"v" * 50000)
        flood(near, 600, Client.encode("MGET", HERE + "value", THERE + "value") * 30)
        cluster.shards[1].nodes[0].check_alive()


@test
def the_parts_of_reads_across_shards_do_not_add_up() -> None:
    expect_reads_across_shards_are_survived(96, 2048)


@test
def the_replies_for_another_shard_do_not_add_up() -> None:
    expect_reads_across_shards_are_survived(2048, 96)


@test
def the_names_that_another_shard_lists_do_not_add_up() -> None:
    with many_files(), two_shards([96], [2048]) as cluster:
        near = cluster.first.nodes[0]
        for batch in range(10):
            near.call("MSET", *[word for i in range(500) for word in (f"{THERE}name:{batch}:{i:0200}", 1)])
        flood(near, 2000, Client.encode("KEYS", "*name:*"))


@test
def the_writes_of_clients_that_close_at_once_do_not_add_up() -> None:
    """The writes wait, since the other nodes hang."""
    with full_nodes([96] * 3) as (leader, node, other), contextlib.ExitStack() as resumptions:
        for hung in leader, other:
            hung.pause()
            resumptions.callback(hung.resume)
        for _ in range(3):
            with contextlib.ExitStack() as stack:
                clients = [stack.enter_context(node.client(TIMEOUT_S)) for _ in range(800)]
                node.pause()
                for client in clients:
                    client.socket.sendall(writes(HERE, 3000) * 16)
            node.resume()
            expect_equal(node.call("PING"), "PONG", "the reply after the clients")
        resumptions.close()
        wait_for(lambda: takes_write(node), timeout=TIMEOUT_S, what="a write", check=node.check_alive)


@test
def the_reads_that_evicted_clients_have_tracked_do_not_add_up() -> None:
    with full_nodes([96] * 3) as nodes:
        flood(nodes[1], 400, Client.encode("HELLO", 3) + Client.encode("CLIENT", "TRACKING", "ON")
              + Client.encode("MGET", *range(5000)))


@test
def the_replies_of_transactions_that_the_node_answers_do_not_add_up() -> None:
    with full_nodes([96]) as (node,):
        flood(node, 800, Client.encode("MULTI") + Client.encode("CLIENT", "LIST") * 20 + Client.encode("EXEC"))


@test
def the_small_messages_of_one_script_do_not_add_up() -> None:
    with full_nodes([96]) as (node,), contextlib.ExitStack() as stack:
        for _ in range(800):
            stack.enter_context(node.client(TIMEOUT_S)).call("SUBSCRIBE", "news")
        flood(node, 1, Client.encode(*PUBLISH_OFTEN))


@test
def the_messages_that_wait_for_a_reply_do_not_add_up() -> None:
    with full_nodes([96]) as (node,), contextlib.ExitStack() as stack:
        publisher, *subscribers = (stack.enter_context(node.client(TIMEOUT_S)) for _ in range(501))
        for client in subscribers:
            client.pipeline([("HELLO", 3), ("SUBSCRIBE", "news")])
        node.pause()
        publisher.send(*PUBLISH_OFTEN)
        for client in subscribers:
            client.send("SET", "key", 1)
        node.resume()
        expect_equal(publisher.read(), None, "the script's reply")


@test
def the_invalidations_that_noloop_holds_back_do_not_add_up() -> None:
    with full_nodes([96]) as (node,):
        flood(node, 400, Client.encode("HELLO", 3) + Client.encode("CLIENT", "TRACKING", "ON", "BCAST", "NOLOOP")
              + writes(HERE, 1) * 10)


@test
def watched_keys_and_queued_commands_count_with_their_structs() -> None:
    for requests in Client.encode("WATCH", *range(1000)), Client.encode("MULTI") + Client.encode("PING") * 1000:
        with full_nodes([96]) as (node,), node.client(TIMEOUT_S) as client:
            before = account(node, "clients")
            client.socket.sendall(requests)
            wait_for(lambda node=node, before=before: account(node, "clients") > before + 60 * 1000, what="the count")


@test
def the_names_that_change_during_a_move_do_not_add_up() -> None:
    """The source tracks the names that its scan has passed."""
    names = (f"{HERE}{i:020000}" for i in range(4000))
    requests = b"".join(Client.encode("SET", name, 1) + Client.encode("DEL", name) for name in names)
    with two_shards([96], [2048]) as cluster:
        source, target = cluster.first.nodes[0], cluster.shards[1].nodes[0]
        source.call("CONFIG", "SET", "shard-move-rate", "16mb")
        most = int(source.info()["shard_move_bytes_sent"]) + int(source.info()["maxmemory"]) // 3 * 2
        cluster.move("0-8191", cluster.shards[1], wait=False)
        wait_for(lambda: int(source.info()["shard_move_bytes_sent"]) > most, what="most keys to be sent")
        target.pause()
        try:
            flood(source, 1, requests)
        finally:
            target.resume()


@test
def the_messages_for_a_shard_that_hangs_do_not_add_up() -> None:
    with two_shards([96], [2048]) as cluster, cluster.shards[1].nodes[0].client(TIMEOUT_S) as subscriber:
        small, other = cluster.first.nodes[0], cluster.shards[1].nodes[0]
        subscriber.call("SUBSCRIBE", "news")
        wait_for(lambda: small.call("PUBLISH", "news", "first") == 1, what="the subscription to be known")
        other.pause()
        try:
            flood(small, 4, Client.encode("PUBLISH", "news", b"m" * 100000) * 150)
        finally:
            other.resume()


@test
def clients_that_may_not_be_evicted_leave_a_node_alive() -> None:
    with full_nodes([96]) as (node,), contextlib.ExitStack() as stack:
        modest, *greedy = (stack.enter_context(node.client(TIMEOUT_S)) for _ in range(60))
        modest.call("CLIENT", "NO-EVICT", "ON")
        for client in greedy:
            with contextlib.suppress(ConnectionError, EOFError):
                client.pipeline([("CLIENT", "NO-EVICT", "ON"), ("MULTI",), *[("SET", "queued", b"v" * 100000)] * 10])
        node.check_alive()
        expect_equal(modest.call("SET", "key", 1), "OK", "the reply to the smallest client")
