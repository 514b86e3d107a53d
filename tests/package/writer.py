"""A client that writes 50 new keys a second while a test changes the cluster, and then checks that none is lost."""

import contextlib
import itertools
import secrets
import threading
import time

from cluster import RespError, wait_for
from harness import expect


class Writer(threading.Thread):
    """connect() gives a Client, and is called again after each failed write. A key's value is its name."""

    def __init__(self, connect):
        super().__init__(daemon=True)
        self.connect, self.ended = connect, threading.Event()
        self.acknowledged, self.failures, self.longest_pause_s = [], 0, 0.0

    def run(self):
        prefix, last = secrets.token_hex(4), None
        keys = (f"written:{prefix}:{number}" for number in itertools.count())
        while not self.ended.wait(0.02):
            try:
                with self.connect() as client:
                    while not self.ended.wait(0.02):
                        key = next(keys)
                        client.once("SET", key, key)
                        now = time.monotonic()
                        self.longest_pause_s, last = max(self.longest_pause_s, now - (last or now)), now
                        self.acknowledged.append(key)
            except (OSError, EOFError, RespError):
                self.failures += 1

    def wait_for_more(self, count=10):
        goal = len(self.acknowledged) + count
        wait_for(lambda: len(self.acknowledged) >= goal, what=f"{count} more acknowledged writes")

    def verify(self, client):
        keys = list(self.acknowledged)
        lost = [key for key in keys if client.call("GET", key) != key.encode()]
        expect(not lost, "%d of %d acknowledged writes are lost: %.200r", len(lost), len(keys), lost)

    def __str__(self):
        return f"{len(self.acknowledged)} writes, {self.failures} failed, longest pause {self.longest_pause_s:.2f} s"


@contextlib.contextmanager
def checked_writes(connect):
    """Gives the Writer. Writes must succeed before and after the block."""
    writer = Writer(connect)
    writer.start()
    try:
        writer.wait_for_more()
        yield writer
        writer.wait_for_more()
    finally:
        writer.ended.set()
        writer.join()
    with connect() as client:
        writer.verify(client)
