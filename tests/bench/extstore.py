"""Memcached with extstore, which keeps cold values in a file: how it is started, filled and kept from the page cache."""

import contextlib
import os
import re
import shutil
import socket
import threading
from collections.abc import Iterator

from cluster import HOST, Process, free_ports, wait_for
from systems import System

DROP_INTERVAL_S = 0.02


class Memcached(System):
    """It has one worker thread, as the other servers have. It refuses a write for which it would have to evict."""

    def __init__(self, directory: str, memory_mb: int, file_mb: int) -> None:
        super().__init__(directory)
        self.path = os.path.join(self.dir, "extstore")
        self.flags = ["-m", memory_mb, "-M", "-t", 1,
                      "-o", f"ext_path={self.path}:{file_mb}M,ext_threads=4,ext_max_sleep=10000"]
        self.sizes: dict[bytes, int] = {}  # of all values

    def start(self) -> None:
        if shutil.which("memcached") is None:
            raise RuntimeError("memcached is missing: ./dev deps bench")
        self.ports = free_ports(1)
        argv = ["memcached", "-u", "root", "-l", HOST, "-p", self.ports[0], *self.flags]  # only root heeds -u
        self.processes.append(Process(argv, os.path.join(self.dir, "log")))
        wait_for(self.stats, 20, "memcached to answer", check=self.check)

    @contextlib.contextmanager
    def _send(self, request: bytes) -> Iterator[Iterator[bytes]]:
        with socket.create_connection((HOST, self.ports[0]), 60) as connection, connection.makefile("rb") as lines:
            connection.sendall(request + b"quit\r\n")
            yield lines

    def stats(self, group: str = "") -> dict[str, int]:
        with self._send(f"stats {group}\r\n".encode()) as lines:
            return {name: int(value) for name, value in re.findall(r"STAT (\S+) (\d+)\r", b"".join(lines).decode())}

    def store(self, values: dict[bytes, bytes]) -> None:
        """Repeats the writes that are refused while extstore makes room."""
        left = dict(values)
        self.sizes |= {key: len(value) for key, value in values.items()}

        def all_are_stored() -> bool:
            commands = [b"set %s 0 0 %d\r\n%s\r\n" % (key, len(value), value) for key, value in left.items()]
            with self._send(b"".join(commands)) as lines:
                for key, line in zip(list(left), lines):
                    if line == b"STORED\r\n":
                        del left[key]
            return not left

        wait_for(all_are_stored, 60, "memcached to make room", check=self.check)

    def settle(self) -> None:
        """Writes the keys again that it has evicted all the same, when it moved memory between sizes of chunks."""
        def is_complete() -> bool:
            if self.stats()["curr_items"] == len(self.sizes):
                return True
            keys = list(self.sizes)
            for batch in (keys[first:first + 1000] for first in range(0, len(keys), 1000)):
                with self._send(b"".join(b"mg %s u\r\n" % key for key in batch)) as lines:
                    missing = [key for key, line in zip(batch, lines) if line == b"EN\r\n"]
                self.store({key: os.urandom(self.sizes[key]) for key in missing})
            return False

        wait_for(is_complete, 120, "memcached to have all keys", check=self.check)

    def bytes_per_cold_key(self) -> float:
        """Such a key takes a chunk of the smallest size in use, and its share of the hash table."""
        stats, slabs = self.stats(), self.stats("slabs")
        smallest = min(int(name.split(":")[0]) for name, count in slabs.items() if name.endswith(":used_chunks") and count)
        return slabs[f"{smallest}:chunk_size"] + stats["hash_bytes"] / stats["curr_items"]

    @contextlib.contextmanager
    def uncached(self) -> Iterator[None]:
        """Extstore reads through the page cache, so this drops the file's pages again and again."""
        done = threading.Event()

        def drop() -> None:
            while not done.wait(DROP_INTERVAL_S):
                os.posix_fadvise(file.fileno(), 0, 0, os.POSIX_FADV_DONTNEED)

        with open(self.path, "rb") as file:
            os.fdatasync(file)  # dirty pages would stay
            os.posix_fadvise(file.fileno(), 0, 0, os.POSIX_FADV_DONTNEED)
            thread = threading.Thread(target=drop)
            thread.start()
            try:
                yield
            finally:
                done.set()
                thread.join()
