"""Scenario "half-broken": what the clients of sound nodes notice when one node or link is half broken, for good. Lockstep
and etcd have three nodes each, default options, and the same faults. Each fault gets a new cluster."""

import argparse
import contextlib
import http.client
import json
import os
import queue
import socket
import statistics
import struct
import sys
import threading
import time
from collections.abc import Callable
from pathlib import Path
from typing import Any

import systems
from cloud import tool
from cluster import HOST, Client, Process, RespError, free_ports, release_ports, wait_for

PAUSE_S, TIMEOUT_S = 0.01, 1.0  # of a client: between its writes, and for a reply
BEFORE_S, NORMAL_S, LEAST_S, MOST_S, WINDOW_S = 2.0, 5.0, 10.0, 35.0, 0.5
SLOW_DISK_US, HUNG_DISK_US, SLOW_LINK_S, HOGS = 100_000, 3600_000_000, 0.1, 4
BROKEN = float("inf")


class Faults(systems.Hardware):
    """The disks of one system's nodes, and relays for their links. Nodes are numbered from 0."""

    def __init__(self, stack: contextlib.ExitStack, directory: str) -> None:
        self.stack, self.dir = stack, directory
        self.disks: list[Path] = []
        self.n_relays = 0
        self.delays: dict[frozenset[int], float] = {}  # seconds in each direction, by pair of nodes
        self.pids: Callable[[], list[int]] = list

    def disk(self, has_dsync: bool = False) -> list[Any]:
        self.disks.append(Path(self.dir, f"syncs-{len(self.disks)}"))
        return [tool("slow_disk"), 0, 1_000_000, self.disks[-1], "dsync" if has_dsync else "fsync"]

    def delay_disk(self, node: int, us: int) -> None:
        with open(self.disks[node], "r+b") as file:
            file.seek(struct.calcsize("QQ"))
            file.write(struct.pack("Q", us))

    def link(self, port: int) -> int:
        ports = free_ports(1)
        self.stack.callback(release_ports, ports)
        listener = self.stack.enter_context(socket.create_server((HOST, ports[0])))
        self.stack.callback(listener.shutdown, socket.SHUT_RDWR)
        background(self._accept, listener, self.n_relays, port)
        self.n_relays += 1
        return ports[0]

    def _accept(self, listener: socket.socket, node: int, port: int) -> None:
        with contextlib.suppress(OSError):
            while True:
                background(self._relay, listener.accept()[0], node, port)

    def _caller(self, connection: socket.socket) -> int | None:
        """etcd has one address for all its peers, so a relay has to find out whose connection it has got."""
        ends = [f"0100007F:{address[1]:04X}" for address in (connection.getpeername(), connection.getsockname())]
        rows = (line.split() for line in Path("/proc/net/tcp").read_text(encoding="ascii").splitlines())
        sockets = {f"socket:[{row[9]}]" for row in rows if row[1:3] == ends}
        for node, pid in enumerate(self.pids()):
            for fd in Path(f"/proc/{pid}/fd").glob("*"):
                with contextlib.suppress(OSError):
                    if os.readlink(fd) in sockets:
                        return node
        return None

    def _relay(self, near: socket.socket, node: int, port: int) -> None:
        with contextlib.suppress(OSError), near, socket.create_connection((HOST, port)) as far:
            caller = self._caller(near)
            if caller is not None:
                back = background(self._carry, far, near, frozenset((node, caller)))
                self._carry(near, far, frozenset((node, caller)))
                back.join()

    def _carry(self, source: socket.socket, sink: socket.socket, pair: frozenset[int]) -> None:
        pieces: queue.SimpleQueue[tuple[float, bytes]] = queue.SimpleQueue()

        def deliver() -> None:
            with contextlib.suppress(OSError):
                for due, data in iter(pieces.get, (0, b"")):
                    time.sleep(max(0, due - time.monotonic()))
                    sink.sendall(data)
                sink.shutdown(socket.SHUT_RDWR)

        delayed = background(deliver)
        with contextlib.suppress(OSError):
            sink.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
            while data := source.recv(1 << 16):
                if pair not in self.delays:
                    sink.sendall(data)
                elif self.delays[pair] != BROKEN:
                    pieces.put((time.monotonic() + self.delays[pair], data))
        pieces.put((0, b""))
        delayed.join()


def background(function: Callable[..., None], *args: Any) -> threading.Thread:
    thread = threading.Thread(target=function, args=args, daemon=True)
    thread.start()
    return thread


class Lockstep(systems.Lockstep):
    def nodes(self) -> list[Process]:
        return [node.process for node in self.cluster.nodes if node.process]

    def leader(self) -> int:
        return self.cluster.leader().id - 1

    def connect(self, node: int) -> Client:
        return Client(self.cluster.nodes[node].port, timeout=TIMEOUT_S)

    def write(self, connection: Client) -> bool:
        return connection.once("SET", "key", "value") == "OK"


class Etcd(systems.Etcd):
    def nodes(self) -> list[Process]:
        return self.processes

    def leader(self) -> int:
        def leads(node: int) -> bool:
            with contextlib.closing(self.connect(node)) as connection:
                connection.request("POST", "/v3/maintenance/status", "{}")
                status = json.load(connection.getresponse())
            return status.get("leader") == status["header"]["member_id"]

        return wait_for(lambda: [node for node in range(3) if leads(node)], what="a leader of etcd")[0]

    def connect(self, node: int) -> http.client.HTTPConnection:
        return http.client.HTTPConnection(HOST, self.ports[node], timeout=TIMEOUT_S)

    def write(self, connection: http.client.HTTPConnection) -> bool:
        connection.request("POST", "/v3/kv/put", b'{"key": "a2V5", "value": "dmFsdWU="}')
        response = connection.getresponse()
        return bool(response.read()) and response.status == http.client.OK


class Writer:
    """A client of one node. It connects anew after a timeout."""

    def __init__(self, system: Lockstep | Etcd, node: int, stop: threading.Event) -> None:
        self.writes: list[tuple[float, float, bool]] = []  # when each ended, how long it took, and its success
        self.thread = background(self._run, system, node, stop)

    def _run(self, system: Any, node: int, stop: threading.Event) -> None:
        connection = None
        while not stop.wait(PAUSE_S):
            began, is_done = time.monotonic(), False
            try:
                connection = connection or system.connect(node)
                is_done = system.write(connection)
            except RespError:
                pass
            except (OSError, EOFError, http.client.HTTPException):
                connection = connection and connection.close()
            self.writes.append((time.monotonic(), time.monotonic() - began, is_done))

    def between(self, begin: float, end: float) -> list[tuple[float, float, bool]]:
        return [write for write in self.writes if begin <= write[0] < end]

    def rate(self, begin: float, end: float) -> float:
        return sum(is_done for _, _, is_done in self.between(begin, end)) / (end - begin)


def starve(faults: Faults, process: Process) -> None:
    """Its threads get the lowest priority, on a core that busy processes share."""
    core = {max(os.sched_getaffinity(0))}
    for _ in range(HOGS):
        hog = Process([sys.executable, "-c", "while True: pass"], os.devnull)
        faults.stack.callback(hog.kill)
        os.sched_setaffinity(hog.pid, core)
    for thread in map(int, os.listdir(f"/proc/{process.pid}/task")):
        with contextlib.suppress(ProcessLookupError):
            os.sched_setaffinity(thread, core)
            os.setpriority(os.PRIO_PROCESS, thread, 19)


def delay_links(faults: Faults, node: int, others: list[int], seconds: float) -> None:
    faults.delays.update({frozenset((node, other)): seconds for other in others})


# name -> title, the faulty node (0: the leader; 1: a follower; None: only a link is), and how the fault begins.
# `n` has the nodes' numbers and `p` their processes, the leader's first.
FAULTS: dict[str, tuple[str, int | None, Callable[[Faults, list[int], list[Process]], None]]] = {
    "stopped": ("the leader is killed (the control)", 0, lambda f, n, p: p[0].kill()),
    "follower-disk": ("a follower's disk hangs", 1, lambda f, n, p: f.delay_disk(n[1], HUNG_DISK_US)),
    "leader-disk": ("the leader's disk hangs", 0, lambda f, n, p: f.delay_disk(n[0], HUNG_DISK_US)),
    "slow-disk": ("the leader's disk is slow", 0, lambda f, n, p: f.delay_disk(n[0], SLOW_DISK_US)),
    "slow-links": ("the leader's links are slow", 0, lambda f, n, p: delay_links(f, n[0], n[1:], SLOW_LINK_S)),
    "cpu": ("the leader lacks CPU time", 0, lambda f, n, p: starve(f, p[0])),
    "broken-link": ("a link of the leader is broken", None, lambda f, n, p: delay_links(f, n[0], n[1:2], BROKEN)),
}


def wait_normal(writers: list[Writer], began: float, most_s: float) -> float | None:
    """Seconds from the fault until each client gets half of its earlier rate again, for good. None: that does not happen."""
    rates = [writer.rate(began - BEFORE_S, began) for writer in writers]
    if min(rates) == 0:
        raise RuntimeError("a client has no writes before the fault")
    at = normal_from = began
    while at - began < most_s and (at - began < LEAST_S or at - normal_from < NORMAL_S):
        at += WINDOW_S
        time.sleep(max(0, at - time.monotonic()))
        if any(writer.rate(at - WINDOW_S, at) < rate / 2 for writer, rate in zip(writers, rates)):
            normal_from = at
    return normal_from - began if at - normal_from >= NORMAL_S else None


def median_ms(writers: list[Writer], begin: float, end: float) -> float:
    """Of the client that waits longest."""
    return 1000 * max(statistics.median([took for _, took, _ in w.between(begin, end)] or [end - begin]) for w in writers)


def measure(system: Lockstep | Etcd, fault: str, most_s: float) -> dict[str, Any]:
    _, faulty, begin = FAULTS[fault]
    with contextlib.ExitStack() as stack:
        system.hardware = faults = Faults(stack, system.dir)
        faults.pids = lambda: [process.pid for process in system.nodes()]
        stack.enter_context(system)
        leader, stop = system.leader(), threading.Event()
        order = [(leader + i) % 3 for i in range(3)]
        writers = [Writer(system, node, stop) for i, node in enumerate(order) if i != faulty]
        stack.callback(stop.set)
        time.sleep(BEFORE_S + WINDOW_S)
        if system.leader() != leader:
            raise RuntimeError("the leader has changed before the fault: is this machine busy?")
        began = time.monotonic()
        begin(faults, order, [system.nodes()[node] for node in order])
        normal_s, end = wait_normal(writers, began, most_s), time.monotonic()
        writes = [write for writer in writers for write in writer.between(began, end)]
        return {"before_ms": median_ms(writers, began - BEFORE_S, began),
                "after_ms": median_ms(writers, end - NORMAL_S, end),
                "longest_ms": 1000 * max(took for _, took, _ in writes), "failed": sum(not write[2] for write in writes),
                "normal_s": normal_s}


def run(args: argparse.Namespace, say: Callable[[str], None]) -> int:
    kinds = {"Lockstep": lambda at: Lockstep(at, flags=args.flag), "etcd": Etcd}
    chosen = args.parts.split(",") if args.parts else list(FAULTS)
    names = [name for name in kinds if not args.systems or name.lower() in args.systems.split(",")]
    if not set(chosen) <= set(FAULTS) or not names:
        raise RuntimeError(f"half-broken has the --parts {' '.join(FAULTS)}, and the --systems lockstep etcd")
    results = []
    for fault in chosen:
        for name in names:
            say(f"{name}: {FAULTS[fault][0]}")
            system = kinds[name](os.path.join(args.dir, "half-broken"))
            results.append({"fault": fault, "system": name} | measure(system, fault, LEAST_S if args.quick else MOST_S))
    print("| fault | system | median before, ms | median at the end, ms | longest, ms | failed writes | normal after, s |")
    print("|---|---|---|---|---|---|---|")
    for r in results:
        normal = "never" if r["normal_s"] is None else f"{r['normal_s']:.1f}"
        print(f"| {FAULTS[r['fault']][0]} | {r['system']} | {r['before_ms']:.1f} | {r['after_ms']:.1f} "
              f"| {r['longest_ms']:.0f} | {r['failed']} | {normal} |")
    if args.json:
        Path(args.json).write_text(json.dumps(results, indent=1), encoding="utf-8")
    return 0
