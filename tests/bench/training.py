"""The load from which `./dev build pgo` takes its profile, for the server that LOCKSTEPD names.

The compiler optimises for size what runs rarely here. So this has every command on keys, and each path that a request can
take. The amounts are fixed, so the profile hardly depends on the machine's speed."""

import contextlib
import random
import sys
import tempfile
from pathlib import Path
from typing import Any

sys.path.insert(0, str(Path(__file__).resolve().parents[1] / "integration"))

import cost  # noqa: E402
import instructions  # noqa: E402
import sweep  # noqa: E402
from cluster import Client, Cluster  # noqa: E402
from shards import ShardedCluster  # noqa: E402

FLAGS = ["--election-timeout-ms", 2000, "--maxmemory", "32mb", "--maxmemory-policy", "allkeys-lru"]
WORDS = {word: random.Random(0).randbytes(size) for word, size in
         {"SMALL": 64, "PAGE": 1000, "LARGE": 16000, "HUGE": 100000}.items()} | {
             "LIMITER": instructions.WORDS["LIMITER"].encode()}
# Commands, in which # is a random number; connections; pipeline depth; rounds.
Load = tuple[str, int, int, int]
STRINGS: list[Load] = [(command, *shape) for command in ("SET key:# SMALL", "GET key:#")
                       for shape in ((10, 16, 400), (20, 1, 400), (1, 1, 1500))]
OTHERS: list[Load] = [
    ("SET ttl:# SMALL PX 500; SET page:# PAGE EX 600; GET page:#", 10, 4, 400), ("INCR n:#; MGET key:# n:#", 10, 4, 100),
    ("HSET fields # SMALL; HGET fields #; HSET h:# a 1 b SMALL; HGETALL h:#", 10, 4, 300),
    ("ZINCRBY board 1 #; SADD members #; PFADD visitors #", 10, 4, 300),
    ("RPUSH queue SMALL; LPOP queue; XADD events MAXLEN ~ 1000 * f SMALL", 10, 4, 200),
    ("MULTI; INCR n:#; SET key:# SMALL; EXEC", 10, 1, 100), ("EVAL LIMITER 1 limit:#", 20, 1, 200),
    ("PUBLISH news SMALL", 20, 1, 100), ("SET large:# LARGE; GET large:#", 10, 1, 200),
    ("SET huge:# HUGE; GET huge:#", 10, 1, 40)]


def send(node: Any, loads: list[Load], share: float = 1) -> None:
    choose = random.Random(1)
    for text, connections, depth, rounds in loads:
        commands = cost.commands_of(text)
        with contextlib.ExitStack() as stack:
            clients = [stack.enter_context(node.client()) for _ in range(connections)]
            for _ in range(int(rounds * share)):
                for client in clients:
                    numbers = (f"{choose.randrange(30000):012}" for _ in range(depth))
                    client.socket.sendall(b"".join(Client.encode(*(WORDS.get(w) or w.replace("#", number) for w in command))
                                                   for number in numbers for command in commands))
                for client in clients:
                    for _ in range(depth * len(commands)):
                        client.read()


def send_every_command(node: Any) -> None:
    with contextlib.closing(sweep.meter_of(node.port, node.process, 200)) as meter:
        for row in sweep.rows():
            meter.spend(sweep.prepare(meter, row), 300)


def main() -> None:
    """A node writes its profile as it exits, so all are stopped, not killed."""
    with tempfile.TemporaryDirectory() as directory, Cluster(3, directory, FLAGS) as cluster:
        send_every_command(cluster.leader())
        send(cluster.leader(), STRINGS + OTHERS)
        send(cluster.followers()[0], STRINGS + OTHERS, 0.2)
        cluster.stop()
    with tempfile.TemporaryDirectory() as directory, ShardedCluster([1, 1], FLAGS, directory=directory) as sharded:
        send(sharded.nodes[0], STRINGS + OTHERS, 0.1)
        sharded.move("0-4095", sharded.shards[1])
        for node in sharded.nodes:
            node.stop()


if __name__ == "__main__":
    main()
