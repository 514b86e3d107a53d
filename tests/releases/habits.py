"""Habits of clients that no reply shows, before, during and after a rolling upgrade.

A habit that the release serves must be served at every step. After the upgrade, all habits must be served."""

import contextlib
import os
import select
import socket
import threading
from collections.abc import Callable, Iterator

import offers
from cluster import CALM, HOST, PATIENCE, Client, Cluster, Node, RespError, lockstepd_path, wait_for
from harness import expect

CONNECTIONS = 200
BUSY_SCRIPT = "local sum = 0 for i = 1, 5000 do sum = sum + i end return redis.call('INCR', KEYS[1])"
SAVE_SCRIPT = "redis.call('SET', KEYS[1], 'saved') return redis.call('INCR', KEYS[2])"
SILENCE_S = 2  # ten times as long as a node waits before it doubts a client that has shut down its sending side


def log_in(node: Node, user: str) -> Client:
    client = node.client()
    client.call("AUTH", user, "password")
    return client


def save_and_close(node: Node, clients: list[Client], then: Callable[[list[str]], object]) -> int:
    """Each client sends a write, and closes without a reply. Returns how many of the keys exist once all are executed."""
    keys = [f"session:{n}" for n in range(len(clients))]
    node.call("DEL", "saves", *keys)
    for client, key in zip(clients, keys, strict=True):
        client.socket.sendall(client.encode("CLIENT", "REPLY", "OFF") + client.encode("EVAL", SAVE_SCRIPT, 2, key, "saves"))
        client.close()
    then(keys)
    wait_for(lambda: node.call("GET", "saves") == b"%d" % len(keys), what="the writes of closed connections")
    return int(node.call("EXISTS", *keys))


def writes_of_closed_connections_are_executed(cluster: Cluster) -> bool:
    return all(save_and_close(node, [log_in(node, "web") for _ in range(CONNECTIONS // 10)], len) == CONNECTIONS // 10
               for node in cluster.nodes)


@contextlib.contextmanager
def busy_neighbour(node: Node) -> Iterator[None]:
    stopping = threading.Event()
    script = ("EVAL", BUSY_SCRIPT, 1, "jobs")

    def work() -> None:
        with log_in(node, "jobs") as client:
            for _ in range(200):
                client.send(*script)
            while not stopping.is_set():
                client.send(*script)
                client.read()

    node.call("DEL", "jobs")
    thread = threading.Thread(target=work, daemon=True)
    thread.start()
    try:
        wait_for(lambda: int(node.call("GET", "jobs") or 0) > 200, what="the neighbour's scripts")
        yield
    finally:
        stopping.set()
        thread.join()


def a_later_delete_overtakes_no_write_of_a_closed_connection(cluster: Cluster) -> bool:
    leader = cluster.leader()
    clients = [log_in(leader, "web") for _ in range(CONNECTIONS)]

    def delete(keys: list[str]) -> None:
        with log_in(leader, "web") as client:
            for _ in range(10):  # each takes a loop iteration, in which the node reads all connections that have input
                client.call("INCR", "visits")
            client.call("DEL", *keys)

    with busy_neighbour(leader):
        return save_and_close(leader, clients, delete) == 0


def relay(source: socket.socket, target: socket.socket) -> None:
    """Copies with splice(2), as proxies written in Go do, and passes the end of the input on. Closes both sockets: if
    another thread did, this one could read from the next socket that gets the same descriptor."""
    out_of_pipe, into_pipe = os.pipe()
    with source, target, contextlib.suppress(OSError):
        while count := os.splice(source.fileno(), into_pipe, 1 << 16):
            target.sendall(os.read(out_of_pipe, count))
        target.shutdown(socket.SHUT_WR)
    os.close(out_of_pipe)
    os.close(into_pipe)


@contextlib.contextmanager
def behind_proxy(node: Node) -> Iterator[Client]:
    with socket.create_server((HOST, 0)) as proxy, Client(proxy.getsockname()[1], timeout=PATIENCE / 3) as client, \
            proxy.accept()[0] as near, socket.create_connection((HOST, node.port)) as far:
        for ends in (near.dup(), far.dup()), (far.dup(), near.dup()):
            threading.Thread(target=relay, args=ends, daemon=True).start()
        yield client


def send_and_half_close(client: Client, commands: list[tuple]) -> None:
    """As `nc -N` does."""
    client.socket.sendall(b"".join(client.encode(*command) for command in commands))
    client.socket.shutdown(socket.SHUT_WR)


def gets_replies(client: Client, count: int) -> bool:
    try:
        failure: object = next((r for r in (client.read() for _ in range(count)) if isinstance(r, RespError)), None)
    except (EOFError, OSError) as error:
        failure = error
    if failure is not None:
        print(f"in place of a reply: {failure!r}")
    return failure is None


def a_half_closed_client_gets_all_replies(cluster: Cluster) -> bool:
    commands = [("SET", "k", "v" * 100000), ("GET", "k"), ("EVAL", "return 1", 0), *[("INCR", "n")] * 1000]

    def is_served(node: Node) -> bool:
        with behind_proxy(node) as client:
            client.call("PING")
            send_and_half_close(client, commands)
            return gets_replies(client, len(commands))

    return all(map(is_served, cluster.nodes))


def a_half_closed_client_gets_the_reply_to_a_slow_query(cluster: Cluster) -> bool:
    """The query is slow because it waits for a leader."""
    node, *others = cluster.nodes
    with behind_proxy(node) as client:
        client.call("PING")
        for other in others:
            other.pause()
        wait_for(lambda: not node.status()["leader"], what="the node to be without a leader")
        send_and_half_close(client, [("FT.SEARCH", "index", "*")])
        select.select([client.socket], [], [], SILENCE_S)
        for other in others:
            other.resume()
        is_answered = gets_replies(client, 1)
    cluster.wait_serving()
    return is_answered


HABITS = (writes_of_closed_connections_are_executed, a_later_delete_overtakes_no_write_of_a_closed_connection,
          a_half_closed_client_gets_all_replies, a_half_closed_client_gets_the_reply_to_a_slow_query)
FAILED_BY = {"0.6.0": {a_later_delete_overtakes_no_write_of_a_closed_connection,
                       a_half_closed_client_gets_the_reply_to_a_slow_query}}


def upgrade(old: str, version: str) -> str:
    def check(step: str, excused: set) -> None:
        failed = [habit.__name__ for habit in HABITS if habit not in excused and not habit(cluster)]
        expect(not failed, "not served %s: %s", step, ", ".join(failed))

    excused = FAILED_BY.get(version, set())
    with Cluster(3, flags=CALM, binary=os.path.join(old, "lockstepd")) as cluster:
        for user in "web", "jobs":
            cluster.leader().call("ACL", "SETUSER", user, "on", ">password", "~*", "+@all")
        cluster.leader().call("FT.CREATE", "index", "PREFIX", 1, "document:", "SCHEMA", "text", "TEXT")
        cluster.wait_converged()
        check("by the release itself", excused)
        cluster.binary = lockstepd_path()
        for node in cluster.nodes:
            node.restart()
            cluster.wait_serving()
            check(f"with {node.id} upgraded nodes", excused)
        offers.run(os.path.dirname(cluster.binary), "lockstep", "upgrade", "--addr", f"{HOST}:{cluster.nodes[0].port}")
        check("at the new feature level", set())
    return f"{len(HABITS)} habits are served"
