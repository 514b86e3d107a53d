"""Memcached with extstore, which keeps cold values in a file: how it is filled and kept from the page cache."""

import contextlib
import os
import threading
from collections.abc import Iterator

from cluster import wait_for
from systems import Memcached

DROP_INTERVAL_S = 0.02


class Extstore(Memcached):
    def __init__(self, directory: str, memory_mb: int, file_mb: int) -> None:
        super().__init__(directory, memory_mb)
        self.path = os.path.join(self.dir, "extstore")
        self.flags += ["-o", f"ext_path={self.path}:{file_mb}M,ext_threads=4,ext_max_sleep=10000"]
        self.sizes: dict[bytes, int] = {}  # of all values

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
