"""Clients that fill the kernel's buffers of a node's sockets. Prints how many of them the node has disconnected.

crowd.py PID KIND CLIENTS

The kinds of clients:
    get        ask for large values, and read nothing
    quit       ask for a smaller value, then QUIT, and read nothing
    unix       as `get`, at the Unix socket
    subscribe  get many messages, and read nothing
    send       send large values as fast as they can
    block      send large values after a command that blocks
    mixed      as `block`, after a few hundred of the kind `quit`
    grown      as `block`, after a large request of each has made its buffer grow
The node, whose process is PID, hangs while they begin. Afterwards it must still serve a client that was there first.
"""

import contextlib
import os
import resource
import select
import signal
import socket
import sys

PORT = 7379
ROUNDS = 40
VALUE = b"v" * 100_000


def encode(*words: bytes) -> bytes:
    return b"*%d\r\n" % len(words) + b"".join(b"$%d\r\n%s\r\n" % (len(word), word) for word in words)


STREAM = encode(b"SET", b"0", VALUE) * 10
# What a client sends first, and what it then repeats.
KINDS = {"get": (encode(b"GET", b"0") * 100, b""),
         "quit": (encode(b"GETRANGE", b"0", b"0", b"24000") + encode(b"QUIT"), b""),
         "unix": (encode(b"GET", b"0") * 100, b""),
         "subscribe": (encode(b"SUBSCRIBE", b"news"), b""),
         "send": (b"", STREAM),
         "block": (encode(b"BLPOP", b"nothing", b"0"), STREAM)}
KINDS["grown"] = KINDS["mixed"] = KINDS["block"]


def connect(is_unix: bool) -> socket.socket:
    link = socket.socket(socket.AF_UNIX if is_unix else socket.AF_INET)
    link.setsockopt(socket.SOL_SOCKET, socket.SO_RCVBUF, 4096)  # so that the unread bytes stay at the node
    link.setsockopt(socket.SOL_SOCKET, socket.SO_SNDBUF, 100_000)
    with contextlib.suppress(ConnectionResetError):
        link.connect("socket" if is_unix else ("127.0.0.1", PORT))
    return link


def call(link: socket.socket, *words: bytes) -> bytes:
    link.sendall(encode(*words))
    return link.recv(1000)


def is_connected(link: socket.socket) -> bool:
    ended = select.poll()
    ended.register(link, select.POLLRDHUP)
    return not ended.poll(0)


def send_more(sent: dict[socket.socket, int], first: bytes, repeated: bytes) -> None:
    for link, at in sent.items():
        rest = first[at:] or memoryview(repeated)[(at - len(first)) % max(len(repeated), 1):]
        with contextlib.suppress(OSError):
            sent[link] += link.send(rest, socket.MSG_DONTWAIT) if rest else 0


def main(pid: int, kind: str, n_clients: int) -> None:
    resource.setrlimit(resource.RLIMIT_NOFILE, (20000, 20000))
    with contextlib.ExitStack() as stack:
        modest = stack.enter_context(socket.create_connection(("127.0.0.1", PORT), timeout=120))
        for _ in range(560 if kind == "mixed" else 0):
            stack.enter_context(connect(False)).sendall(KINDS["quit"][0])
            call(modest, b"PING")
        sent = {stack.enter_context(connect(kind == "unix")): 0 for _ in range(n_clients)}
        for link in sent if kind == "grown" else ():
            with contextlib.suppress(OSError):
                call(link, b"EXISTS", VALUE * 4)
        call(modest, b"PING")
        os.kill(pid, signal.SIGSTOP)
        for _ in range(4):
            send_more(sent, *KINDS[kind])
        os.kill(pid, signal.SIGCONT)
        for _ in range(ROUNDS):
            send_more(sent, *KINDS[kind])
            reply = call(modest, b"PUBLISH", b"news", VALUE) if kind == "subscribe" else call(modest, b"PING")
            if not reply:
                sys.exit("the modest client was disconnected")
        print(sum(not is_connected(link) for link in sent))


if __name__ == "__main__":
    main(int(sys.argv[1]), sys.argv[2], int(sys.argv[3]))
