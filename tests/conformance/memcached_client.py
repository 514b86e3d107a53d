"""Sends bursts of requests to a Memcached port, and gives the replies in a form that does not depend on the server."""

import contextlib
import re
import socket
import struct
import threading
import time
from dataclasses import dataclass

from cluster import HOST, PATIENCE
from memcached_streams import CAS, HEADER, U64, VERSION, Binary

TTL_TOLERANCE_S = 300
CLOSED = b"(the connection is closed)"


@dataclass(eq=False)
class Reply:
    """A CAS value is replaced with its rank among the values seen for its key. So two servers agree if their CAS values
    change at the same requests."""
    head: bytes
    value: bytes = b""
    ttl_s: int = 0

    def __eq__(self, other):
        return (self.head, self.value) == (other.head, other.value) and abs(self.ttl_s - other.ttl_s) <= TTL_TOLERANCE_S


@dataclass
class Server:
    port: int
    is_memcached: bool = False
    is_newer: bool = True  # Lockstep, or Memcached from 1.6.45 on


class Client:
    def __init__(self, server, stream):
        self.server = server
        self.stream = stream
        self.is_binary = isinstance(stream, Binary)
        self.cas_values = {}  # by key, in the order of their first appearance
        self.socket = self.reader = None

    def close(self):
        if self.socket:
            self.reader.close()
            self.socket.close()
        self.socket = None

    def reset(self):
        self.close()
        self.cas_values.clear()

    def encode(self, request):
        seen = self.cas_values.get(request.key, [])
        cas = seen[-request.cas_age] if len(seen) >= request.cas_age else U64 - 2
        data = request.data.replace(CAS, struct.pack(">Q", cas) if self.is_binary else b"%d" % cas)
        return data + request.skipped * self.server.is_newer

    def exchange(self, burst, cuts):
        """`cuts` are the places, from 0 to 1, at which the bytes are cut into chunks."""
        if not self.socket:
            self.socket = socket.create_connection((HOST, self.server.port), PATIENCE)
            self.socket.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
            self.reader = self.socket.makefile("rb")
        data = b"".join(map(self.encode, burst)) + self.stream.LAST
        sender = threading.Thread(target=self.send, args=(data, cuts))
        sender.start()
        replies = []
        try:
            while reply := self.read_packet() if self.is_binary else self.read_text():
                replies.append(reply)
        except (EOFError, ConnectionResetError):
            replies.append(Reply(CLOSED))
        except TimeoutError:
            raise AssertionError(f"port {self.server.port} is silent after {replies[-3:]!r:.500}; "
                                 f"it was sent {data!r:.5000}") from None
        sender.join()
        if replies and replies[-1].head == CLOSED:
            self.close()
        return replies

    def send(self, data, cuts):
        ends = sorted({int(cut * len(data)) for cut in cuts} | {len(data)})
        with contextlib.suppress(OSError):  # the reader reports it
            for start, end in zip([0] + ends, ends):
                time.sleep(0.0002 if start else 0)  # so that the server is likely to read the chunks one by one
                self.socket.sendall(data[start:end])

    def read(self, count):
        data = self.reader.read(count)
        if len(data) < count:
            raise EOFError
        return data

    def rank(self, key, cas):
        seen = self.cas_values.setdefault(key, [])
        if cas and cas not in seen:
            seen.append(cas)
        return b"#%d" % seen.index(cas) if cas else b"0"

    def unpadded(self, value):
        """No value of a stream ends with a blank."""
        return value.rstrip(b" ") if self.server.is_memcached else value

    def read_text(self):
        """The next reply, or None at the end of the burst. Each item of a `get` is a reply."""
        line = self.reader.readline()
        if not line:
            raise EOFError
        if line.startswith(b"VERSION "):
            return None
        reply = Reply(line)
        if found := re.fullmatch(rb"(VALUE \S+ \d+ |VA )(\d+)(.*)", line, re.DOTALL):
            block = self.read(int(found[2]) + 2)
            reply.value = self.unpadded(block[:-2]) + block[-2:]
            reply.head = found[1] + b"%d" % (len(reply.value) - 2) + found[3]
        if found := re.fullmatch(rb"(VALUE (\S+) \d+ \d+ )(\d+)\r\n", reply.head):
            reply.head = found[1] + self.rank(found[2], int(found[3])) + b"\r\n"
        elif (found := re.search(rb" c(\d+)", line)) and (opaque := re.search(rb" O(\d+)", line)):
            reply.head = reply.head.replace(found[0], b" c" + self.rank(self.stream.keys[int(opaque[1])], int(found[1])))
        if found := re.search(rb" t(\d+)", line):
            reply.head, reply.ttl_s = reply.head.replace(found[0], b" t#"), int(found[1])
        return reply

    def read_packet(self):
        magic, opcode, key_bytes, extras_bytes, kind, status, body_bytes, opaque, cas = HEADER.unpack(self.read(HEADER.size))
        body = self.read(body_bytes)
        if opcode in VERSION:
            return None
        value_start = extras_bytes + key_bytes
        head = b"magic %#x opcode %#x type %d status %#x opaque %d cas %s extras %s key %s" % (
            magic, opcode, kind, status, opaque, self.rank(self.stream.keys[opaque], cas) if cas else b"0",
            body[:extras_bytes].hex().encode(), body[extras_bytes:value_start])
        is_item = extras_bytes > 0
        return Reply(head, self.unpadded(body[value_start:]) if is_item else body[value_start:])
