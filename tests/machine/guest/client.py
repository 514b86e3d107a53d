"""The client in the guest. The value of a key follows from its name.

client.py fill PORT COUNT          sets that many keys to 100 kB each, and prints the different replies
client.py write ROUND PORT...      writes at each port for ever, and prints PORT:ROUND:N when N keys are acknowledged
client.py lost PORT:ROUND:N...     prints PORT and the number of those keys that it lacks
"""

import os
import random
import socket
import sys
import threading

BATCH = 8


class Client:
    def __init__(self, port: str) -> None:
        self.link = socket.create_connection(("127.0.0.1", int(port)))
        self.reader = self.link.makefile("rb")

    def call(self, commands: list[list[bytes]]) -> list[bytes]:
        self.link.sendall(b"".join(b"*%d\r\n" % len(words) + b"".join(b"$%d\r\n%s\r\n" % (len(w), w) for w in words)
                                   for words in commands))
        lines = (self.reader.readline() for _ in commands)
        return [self.reader.read(int(line[1:]) + 2)[:-2] if line[:1] == b"$" and line[1:2] != b"-" else line.strip()
                for line in lines]


def entry(round_name: str, n: int) -> list[bytes]:
    key = f"{round_name}:{n}".encode()
    return [key, key * (1 + n % 7 * 100)]


def fill(port: str, count: str) -> None:
    client, value = Client(port), random.randbytes(100_000)
    replies = {client.call([[b"SET", b"%d" % n, value]])[0].partition(b" ")[0].decode() for n in range(int(count))}
    print(*sorted(replies))


def write_at(round_name: str, port: str) -> None:
    client, done = Client(port), 0
    while True:
        if client.call([[b"SET", *entry(round_name, done + i)] for i in range(BATCH)]) == [b"+OK"] * BATCH:
            done += BATCH
            os.write(1, f"{port}:{round_name}:{done}\n".encode())


def write(round_name: str, *ports: str) -> None:
    for port in ports:
        threading.Thread(target=write_at, args=(round_name, port)).start()


def lost(*acknowledged: str) -> None:
    for port, round_name, count in (word.split(":") for word in acknowledged):
        entries = [entry(round_name, n) for n in range(int(count))]
        values = Client(port).call([[b"GET", key] for key, _ in entries])
        print(port, sum(found != value for found, (_, value) in zip(values, entries)))


if __name__ == "__main__":
    {"fill": fill, "write": write, "lost": lost}[sys.argv[1]](*sys.argv[2:])
