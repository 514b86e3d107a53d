"""Frames that nobody in the cluster has sent: hellos in other nodes' names, messages with impossible terms, refusals.
docs/internals/FORMATS.md, sections Links, Hello and Peer messages. Needs libxxhash, as the server does."""

import ctypes
import socket
import struct
import threading

HELLO, DATA, REFUSAL = 1, 2, 5
HELLO_BYTES = 208

_XXH = ctypes.CDLL("libxxhash.so.0")
_XXH.XXH3_64bits_withSeed.restype = ctypes.c_uint64
_XXH.XXH3_64bits_withSeed.argtypes = [ctypes.c_char_p, ctypes.c_size_t, ctypes.c_uint64]


def frame(kind, payload):
    """A frame with a right checksum."""
    head = struct.pack("<I2sBB", len(payload), b"LK", 1, kind)
    padded = payload + b"\0" * (-len(payload) % 8)
    return head + struct.pack("<Q", _XXH.XXH3_64bits_withSeed(padded, len(padded), struct.unpack("<Q", head)[0])) + padded


def read_frame(connection):
    """(kind, payload) of the next frame; raises EOFError if the connection ends before."""
    head = _read(connection, 16)
    length, _, _, kind = struct.unpack("<I2sBB", head[:8])
    return kind, _read(connection, length + -length % 8)[:length]


def _read(connection, count):
    data = b""
    while len(data) < count:
        piece = connection.recv(count - len(data))
        if not piece:
            raise EOFError("the connection ended inside a frame")
        data += piece
    return data


def hello(uuid, node_id, incarnation, port, election_timeout_ms=300, heartbeat_ms=30, level=1000):
    """What a node says first. Any node that is asked tells the uuid and its own incarnation: see learn()."""
    return (struct.pack("<8sII16sQQQ", b"LOCKSTEP", 2, 1, uuid, node_id, incarnation, 0)
            + struct.pack("<4I", election_timeout_ms, heartbeat_ms, 10000, level)
            + b"127.0.0.1".ljust(128, b"\0") + struct.pack("<II", port, 0))


def learn(node, uuid):
    """The hello of a real node, as it answers to anybody who knows the cluster's uuid; None if it refuses."""
    with socket.create_connection(("127.0.0.1", node.peer_port), timeout=5) as connection:
        connection.sendall(frame(HELLO, hello(uuid, 1000003, 1, 9)))
        try:
            kind, payload = read_frame(connection)
        except (OSError, EOFError):
            return None
    return payload if kind == HELLO and len(payload) == HELLO_BYTES else None


def message(kind, term, body, flags=0, count=0):
    """A message of the consensus channel."""
    return struct.pack("<BBBBIQ", 1, 1, kind, flags, count, term) + body


class Impostor:
    """Sits on the port of a node that is down, and tells everybody who dials: you were removed."""

    def __init__(self, port, text=b"removed: this node was removed from the cluster"):
        self.text = text
        self.listener = socket.socket()
        self.listener.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEADDR, 1)
        self.listener.bind(("127.0.0.1", port))
        self.listener.listen()
        self.victims = 0
        self.thread = threading.Thread(target=self._serve, daemon=True)
        self.thread.start()

    def _serve(self):
        while True:
            try:
                connection, _ = self.listener.accept()
            except OSError:
                return
            with connection:
                try:
                    connection.settimeout(1)
                    read_frame(connection)
                    connection.sendall(frame(REFUSAL, self.text))
                    self.victims += 1
                except (OSError, EOFError):
                    pass

    def close(self):
        self.listener.shutdown(socket.SHUT_RDWR)
        self.listener.close()
        self.thread.join()
