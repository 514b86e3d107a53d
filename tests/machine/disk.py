"""A disk with a volatile write cache, served to QEMU by NBD: https://github.com/NetworkBlockDevice/nbd, doc/proto.md.

Killing QEMU is no power cut by itself, since the host's page cache keeps what the guest has not flushed."""

import os
import random
import socket
import struct
import tempfile
import threading
from typing import BinaryIO

OPTION_GO, OPTION_REPLY_MAGIC, REPLY_MAGIC = 7, 0x3E889045565A9, 0x67446698
ACK, INFO, UNSUPPORTED = 1, 3, 2**31 + 1
HAS_FLAGS_AND_FLUSH = 5
READ, WRITE, DISCONNECT, FLUSH = range(4)


class Disk:
    def __init__(self, megabytes: int) -> None:
        self.size = megabytes << 20
        self.file = tempfile.TemporaryFile()
        self.file.truncate(self.size)
        self.replaced: list[tuple[int, bytes]] = []  # by the writes since the last flush: offset, and old content

    def connect(self) -> socket.socket:
        """Returns QEMU's end of a new connection."""
        ours, theirs = socket.socketpair()
        self.replaced = []
        self.freezes, self.frozen = False, threading.Event()
        self.thread = threading.Thread(target=self._serve, args=(ours,), daemon=True)
        self.thread.start()
        return theirs

    def freeze(self, timeout_s: float) -> None:
        """Returns when the guest flushes new writes. The disk does not do that, and answers nothing from then on."""
        self.freezes = True
        if not self.frozen.wait(timeout_s):
            raise AssertionError("the guest flushes no writes")

    def lose_cache(self, share: float, sector_bytes: int, rng: random.Random) -> int:
        """After QEMU has ended: undoes this share of the unflushed sectors. Returns their bytes."""
        self.thread.join()
        return sum(os.pwrite(self.file.fileno(), old[at:at + sector_bytes], offset + at)
                   for offset, old in reversed(self.replaced) for at in range(0, len(old), sector_bytes)
                   if rng.random() < share)

    def _serve(self, link: socket.socket) -> None:
        with link, link.makefile("rb") as reader:
            try:
                self._negotiate(link, reader)
                while self._answer(link, reader):
                    pass
            except (struct.error, ConnectionError):
                pass  # QEMU has ended

    def _negotiate(self, link: socket.socket, reader: BinaryIO) -> None:
        link.sendall(b"NBDMAGICIHAVEOPT\0\3")
        reader.read(4)
        option = None
        while option != OPTION_GO:
            _, option, length = struct.unpack(">QII", reader.read(16))
            reader.read(length)
            export = [(INFO, struct.pack(">HQH", 0, self.size, HAS_FLAGS_AND_FLUSH)), (ACK, b"")]
            for kind, data in export if option == OPTION_GO else [(UNSUPPORTED, b"")]:
                link.sendall(struct.pack(">QIII", OPTION_REPLY_MAGIC, option, kind, len(data)) + data)

    def _answer(self, link: socket.socket, reader: BinaryIO) -> bool:
        _, _, kind, cookie, offset, length = struct.unpack(">IHHQQI", reader.read(28))
        content = os.pread(self.file.fileno(), length, offset)
        if kind == WRITE:
            self.replaced.append((offset, content))
            os.pwrite(self.file.fileno(), reader.read(length), offset)
        elif kind == FLUSH and self.freezes and self.replaced:
            self.frozen.set()
            reader.read()
            return False
        elif kind == FLUSH:
            self.replaced = []
        link.sendall(struct.pack(">IIQ", REPLY_MAGIC, 0, cookie) + (content if kind == READ else b""))
        return bool(kind != DISCONNECT)
