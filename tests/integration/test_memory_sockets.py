"""Under version 2 of cgroups, the kernel's buffers of sockets count towards a node's limit. These tests write that
cgroup's files themselves. `./dev machine sockets` has a real one."""

import contextlib
import re
import socket
import subprocess
import sys
import tempfile
from collections.abc import Iterator
from pathlib import Path

from cluster import HOST, Client, Cluster, Node, RespError, free_ports, wait_for
from harness import expect, expect_equal, test
from test_memory import MIB
from test_memory_account import CGROUP, account, limited, need_real_sizes
from test_memory_queues import many_files
from test_memory_traffic import fill
from test_tls import TlsClient, TlsCluster

LIMIT = 128 * MIB
STAT = 'printf "anon 0\\nfile 0\\nslab_reclaimable 0\\n" >/sys/fs/cgroup/memory.stat; echo 1 >/sys/fs/cgroup/memory.current'
IN_VERSION_2 = CGROUP.format(f"{LIMIT} >/sys/fs/cgroup/memory.max; {STAT}; echo {LIMIT}")
OLD_KERNEL = Path(__file__).resolve().parent / "without_buffer_lock.py"


@contextlib.contextmanager
def small_node(*flags: str) -> Iterator[Node]:
    need_real_sizes()
    with many_files(), limited(Cluster(1, flags=flags), IN_VERSION_2) as cluster:
        yield cluster.nodes[0]


def charge(node: Node, kernel_bytes: int) -> None:
    Path(f"/proc/{node.process.pid}/root/sys/fs/cgroup/memory.current").write_text(f"{kernel_bytes}\n")


def charge_until_short(node: Node, beyond_bytes: int) -> None:
    charge(node, account(node, "limit") - account(node, "used") + beyond_bytes)


def window(link: socket.socket) -> int:
    """Returns how many bytes the node's kernel has offered to take (tcpi_snd_wnd)."""
    return int.from_bytes(link.getsockopt(socket.IPPROTO_TCP, socket.TCP_INFO, 232)[228:], "little")


def receive_buffers(node: Node) -> list[int]:
    """Returns the sizes of the buffers of the node's clients."""
    sockets = subprocess.check_output(["ss", "-tmnH", "sport", "=", f":{node.port}"], text=True)
    return [int(size) for size in re.findall(r",rb(\d+)", sockets)]


def is_connected(link: socket.socket) -> bool:
    return link.getsockopt(socket.IPPROTO_TCP, socket.TCP_INFO, 1) == b"\1"


def greet(path: str) -> bytes:
    """Returns the reply of the Unix socket to a new client."""
    with socket.socket(socket.AF_UNIX) as link:
        link.connect(path)
        with contextlib.suppress(BrokenPipeError):
            link.sendall(Client.encode("PING"))
        return link.recv(100)


def stall(stack: contextlib.ExitStack, port: int, requests: bytes) -> socket.socket:
    """Returns a connection that reads none of its replies."""
    link = stack.enter_context(socket.socket())
    link.setsockopt(socket.SOL_SOCKET, socket.SO_RCVBUF, 2048)
    link.connect((HOST, port))
    link.sendall(requests)
    return link


@test
def later_connections_get_smaller_buffers_from_the_kernel() -> None:
    with small_node() as node, contextlib.ExitStack() as stack:
        windows = []
        for _ in range(3):
            clients = [stack.enter_context(node.client()) for _ in range(200)]
            clients[-1].call("PING")
            windows.append(window(clients[-1].socket))
        expect(0 < windows[2] < windows[0] < 32768, "the windows are %r", windows)
        clients[-1].call("SET", "key", b"v" * MIB)
        expect(window(clients[-1].socket) > 32768, "after an upload the window is %d", window(clients[-1].socket))


def connect_until_evicted(kernel_bytes: int) -> tuple[int, int]:
    """Returns how many idle connections a full node has kept, and how many were made."""
    with small_node("--maxmemory-policy", "allkeys-random") as node, contextlib.ExitStack() as stack:
        fill(node, [""])
        charge(node, kernel_bytes)
        first = stack.enter_context(node.client())
        links: list[socket.socket] = []
        while b"evicted_clients:0" in first.call("INFO", "stats"):
            links += [stack.enter_context(socket.create_connection((HOST, node.port))) for _ in range(50)]
            for _ in range(128):  # after this much traffic the node measures, so it is at most one batch behind
                first.call("ECHO", bytes(8192))
        return sum(map(is_connected, links)), len(links)


@test
def few_idle_clients_go_when_their_buffers_no_longer_fit() -> None:
    n_kept, n_made = connect_until_evicted(1)
    expect(n_kept > n_made * 0.9 > 2400, "%d of %d are connected", n_kept, n_made)


@test
def output_in_the_kernel_leaves_room_for_fewer_connections() -> None:
    """Closed connections may have left it there, and the input of the open ones comes on top."""
    n_alone, n_beside = (connect_until_evicted(kernel_bytes)[0] for kernel_bytes in (1, LIMIT // 6))
    expect(n_beside < n_alone * 0.85, "the node keeps %d connections, and %d beside the output", n_alone, n_beside)


@test
def a_stream_of_small_segments_makes_its_buffer_grow() -> None:
    with small_node() as node, node.client() as client:
        client.call("PING")
        first = window(client.socket)
        wait_for(lambda: [client.call("EXISTS", b"k" * 1000) for _ in range(100)] and window(client.socket) > 4 * first,
                 what="a larger window")


def expect_bounded_growth(node: Node) -> None:
    fill(node, [""])
    with contextlib.ExitStack() as stack:
        for _ in range(1000):
            stack.enter_context(node.client()).once("EXISTS", b"k" * 150_000)
        expect(sum(receive_buffers(node)) < LIMIT // 5, "the buffers take %d bytes", sum(receive_buffers(node)))
        expect_equal(node.info("stats")["evicted_clients"], "0", "the clients that were evicted")


@test
def buffers_that_grow_share_a_bounded_amount() -> None:
    with small_node("--maxmemory-policy", "allkeys-random") as node:
        expect_bounded_growth(node)


@test
def a_small_buffer_is_never_cut_back() -> None:
    """Its sender would then wait 200 ms for each window."""
    with small_node("--io-threads", "3", "--io-threads-always-active", "yes") as node, contextlib.ExitStack() as stack:
        for _ in range(3000):
            stack.enter_context(node.client())
        for _ in range(12):
            with node.client() as client:
                windows = []
                for _ in range(20):
                    client.pipeline([("EXISTS", b"k" * 20)] * 1000)
                    windows.append(window(client.socket))
                expect(2 * windows[-1] >= max(windows), "the windows are %r", windows)


@test
def a_closed_connection_has_time_to_send_its_output_and_is_then_reset() -> None:
    with small_node() as node, contextlib.ExitStack() as stack:
        def lingering(link: socket.socket) -> re.Match[bytes] | None:
            return re.search(rb":%d .* idle=(\d+) flags=c" % link.getsockname()[1], node.call("CLIENT", "LIST"))

        def quit_unread() -> socket.socket | None:
            """The first ones may close before the node has measured."""
            link = stall(stack, node.port, Client.encode("GET", "value") + Client.encode("QUIT"))
            link.recv(1, socket.MSG_PEEK)
            return link if lingering(link) else None

        node.call("SET", "value", b"v" * 12000)
        charge(node, LIMIT // 6)
        slow, stalled, gone = (wait_for(quit_unread, what="a connection to linger") for _ in range(3))
        gone.shutdown(socket.SHUT_WR)
        wait_for(lambda: not (line := lingering(slow)) or int(line[1]) >= 3, what="the client to be idle")
        with slow.makefile("rb") as replies:
            expect(replies.read().endswith(b"v\r\n+OK\r\n"), "a client that reads late has lost replies")
        address = b"addr=%s:%d " % (HOST.encode(), gone.getsockname()[1])
        gone.close()
        wait_for(lambda: address not in node.call("CLIENT", "LIST"), what="the client that has gone to be closed")
        expect(is_connected(stalled), "a client that had gone was kept until its time was up")
        wait_for(lambda: not is_connected(stalled), what="a reset")


@test
def a_kernel_that_cannot_unfix_buffers_bounds_them_too() -> None:
    need_real_sizes()
    cluster = Cluster(1, flags=("--maxmemory-policy", "allkeys-random"))
    with many_files(), limited(cluster, f"{IN_VERSION_2} {sys.executable} {OLD_KERNEL}"):
        expect_bounded_growth(cluster.nodes[0])


@contextlib.contextmanager
def unlimited_node() -> Iterator[Node]:
    need_real_sizes()
    with many_files(), limited(Cluster(1), CGROUP.format(f"max >/sys/fs/cgroup/memory.max; {STAT}; echo max")) as cluster:
        yield cluster.nodes[0]


def set_first_limit(node: Node) -> None:
    Path(f"/proc/{node.process.pid}/root/sys/fs/cgroup/memory.max").write_text(f"{LIMIT}\n")


@test
def connections_that_are_older_than_the_limit_count() -> None:
    with unlimited_node() as node, contextlib.ExitStack() as stack:
        for _ in range(1500):
            stack.enter_context(node.client()).once("PING")
        expect(sum(receive_buffers(node)) > LIMIT, "the buffers take only %d bytes", sum(receive_buffers(node)))
        set_first_limit(node)
        wait_for(lambda: sum(receive_buffers(node)) < LIMIT - account(node, "used"), what="the buffers to fit")
        expect(len(receive_buffers(node)) > 500, "only %d connections are left", len(receive_buffers(node)))


@test
def large_buffers_that_are_older_than_the_limit_shrink_and_still_work() -> None:
    with unlimited_node() as node, contextlib.ExitStack() as stack:
        def upload() -> int:
            for client in pool:
                expect_equal(client.once("SET", "key", b"v" * MIB), "OK", "the reply")
            return sum(receive_buffers(node))

        pool = [stack.enter_context(node.client()) for _ in range(30)]
        wait_for(lambda: upload() > LIMIT // 4, what="the kernel to enlarge the buffers")
        set_first_limit(node)
        wait_for(lambda: sum(receive_buffers(node)) < LIMIT // 8, what="the buffers to shrink")
        expect(upload() < LIMIT // 8, "the buffers have grown again")


@test
def unread_answers_of_the_health_port_do_not_pile_up_in_the_kernel() -> None:
    (port,) = free_ports(1)
    request = b"GET /metrics HTTP/1.1\r\nHost: localhost\r\n"
    with small_node("--health-port", str(port)), contextlib.ExitStack() as stack:
        for requests in [(request + b"\r\n") * 200] * 10 + [b"GET /console.css HTTP/1.0\r\n\r\n"] * 600:
            last = stall(stack, port, requests)
            last.recv(1, socket.MSG_PEEK)
        sockets = subprocess.check_output(["ss", "-tnH", "sport", "=", f":{port}"], text=True)
        unsent = [int(line.split()[2]) for line in sockets.splitlines()]
        expect(0 < sum(unsent) < 2 * MIB, "%d sockets hold %d bytes", len(unsent), sum(unsent))
        with last.makefile("rb") as answer:
            head, _, body = answer.read().partition(b"\r\n\r\n")
        expect(b"Content-Length: %d" % len(body) in head.splitlines(), "a late reader got %d bytes of %r", len(body), head)


@test
def the_unix_socket_refuses_clients_while_the_kernel_holds_too_much() -> None:
    with tempfile.TemporaryDirectory() as folder, small_node("--unixsocket", folder + "/socket") as node:
        charge(node, LIMIT // 3)
        wait_for(lambda: b"max number of clients" in greet(folder + "/socket"), what="a refusal")
        charge(node, 1)
        wait_for(lambda: greet(folder + "/socket") == b"+PONG\r\n", what="a reply")


@test
def the_unix_socket_takes_no_more_clients_than_could_all_stall() -> None:
    with (tempfile.TemporaryDirectory() as folder, small_node("--unixsocket", folder + "/socket") as node,
          contextlib.ExitStack() as stack):
        replies: list[bytes] = []
        while len(replies) < 6000 and replies[-1:] in ([], [b"+PONG\r\n"]):
            link = stack.enter_context(socket.socket(socket.AF_UNIX))
            link.connect(folder + "/socket")
            with contextlib.suppress(BrokenPipeError):
                link.sendall(Client.encode("PING"))
            replies.append(link.recv(100))
        expect(b"max number of clients" in replies[-1] and len(replies) > 2500, "reply %d is %r", len(replies), replies[-1])
        expect_equal(node.call("PING"), "PONG", "the reply at the TCP port")
        Path(f"/proc/{node.process.pid}/root/sys/fs/cgroup/memory.max").write_text("max\n")
        wait_for(lambda: greet(folder + "/socket") == b"+PONG\r\n", what="a reply once the limit is lifted")


@test
def idle_sentinel_clients_leave_room_for_the_input_of_others() -> None:
    (port,) = free_ports(1)
    with (small_node("--sentinel-port", str(port), "--maxmemory-policy", "allkeys-random") as node,
          contextlib.ExitStack() as stack):
        watchers = [stack.enter_context(Client(port)) for _ in range(3500)]
        expect_equal({watcher.call("PING") for watcher in watchers}, {"PONG"}, "the replies of an empty node")
        fill(node, [""])
        clients = [stack.enter_context(node.client()) for _ in range(500)]
        wait_for(lambda: sum(is_connected(watcher.socket) for watcher in watchers) < 3300, what="the newest to go")
        expect_equal({client.call("PING") for client in [*clients, watchers[0]]}, {"PONG"}, "the replies to the others")


@test
def clients_whose_replies_fill_the_kernel_go_before_idle_ones() -> None:
    with small_node() as node, contextlib.ExitStack() as stack:
        node.call("SET", "value", b"v" * 12000)
        stalled = [stall(stack, node.port, Client.encode("GET", "value")) for _ in range(30)]
        for _ in range(400):
            stack.enter_context(node.client())
        wait_for(lambda: all(link.recv(1, socket.MSG_PEEK) for link in stalled), what="the replies")
        charge_until_short(node, LIMIT // 8)
        wait_for(lambda: sum(map(is_connected, stalled)) < 15, what="most stalled clients to be reset")
        first = wait_for(lambda: re.search(r"disconnecting [\d.]+:(\d+)", node.log_text()), what="the log")
        expect(int(first[1]) in [link.getsockname()[1] for link in stalled], "an idle client was disconnected first")


@test
def the_sentinel_port_gives_way_when_the_kernel_fills_the_memory() -> None:
    (port,) = free_ports(1)
    with small_node("--sentinel-port", str(port)) as node, contextlib.ExitStack() as stack:
        idle = stack.enter_context(Client(port))
        stalled = stall(stack, port, Client.encode("SENTINEL", "MASTERS") * 100)
        charge_until_short(node, MIB)
        wait_for(lambda: not is_connected(stalled), what="the stalled client to be reset")
        expect_equal(idle.call("PING"), "PONG", "the reply to an idle client")


@test
def the_sentinel_port_refuses_clients_only_while_memory_is_short() -> None:
    """An idle connection takes ten times as much with TLS."""
    need_real_sizes()
    (port,) = free_ports(1)
    cluster = TlsCluster(1, flags=["--sentinel-port", str(port), "--sentinel-tls", "yes"])
    with many_files(), limited(cluster, IN_VERSION_2), contextlib.ExitStack() as stack:
        node, context = cluster.nodes[0], cluster.authority.context()

        def greet() -> object:
            return stack.enter_context(TlsClient(port, context)).pipeline([("PING",)])[0]

        subscriber = stack.enter_context(TlsClient(port, context))
        subscriber.call("SUBSCRIBE", "+switch-master")
        expect_equal({greet() for _ in range(1700)}, {"PONG"}, "the replies while there is memory")
        charge_until_short(node, MIB)
        wait_for(lambda: isinstance(greet(), RespError), what="a refusal")
        expect_equal(subscriber.call("PING"), [b"pong", b""], "the reply to the subscriber")
