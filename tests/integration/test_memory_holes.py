"""The memory of deleted values is free for the next write, also if that comes at once: in the same transaction, in a
pipeline, or in a replay. The limits are real, so the system ends a node that passes its own."""

import contextlib
from collections.abc import Callable, Iterator

from cgroups import memory_cgroups
from cluster import Cluster, RespError, wait_for
from harness import expect_equal, test
from test_memory import MIB
from test_memory_account import Command, limited
from test_memory_limit import exchange
from test_memory_outgrown import need_killing_limits

Commands = Callable[[int], list[Command]]


@contextlib.contextmanager
def limited_nodes(n: int, ulimit: str = "") -> Iterator[Cluster]:
    need_killing_limits()
    with memory_cgroups([512 if ulimit else 256] * n) as wrapper, limited(Cluster(n), ulimit + wrapper) as cluster:
        yield cluster


def expect_executed(commands_of: Commands, n_nodes: int = 1, ulimit: str = "") -> None:
    """`commands_of` gets maxmemory. The nodes must execute the commands, and do so again at a start."""
    with limited_nodes(n_nodes, ulimit) as cluster:
        def has_keys() -> bool:
            return all(node.once("DBSIZE") == n_keys for node in cluster.nodes)

        def check_alive() -> None:
            for node in cluster.nodes:
                node.check_alive()

        leader = cluster.leader()
        leader.call("CONFIG", "SET", "snapshot-log-size", 0)
        replies = exchange(leader, [list(command) for command in commands_of(int(leader.info("memory")["maxmemory"]))])
        expect_equal([reply for reply in replies if isinstance(reply, RespError)][:1], [], "the first error")
        n_keys = leader.call("DBSIZE")
        wait_for(has_keys, what="all keys", check=check_alive)
        cluster.kill_all()
        cluster.start()
        wait_for(has_keys, what="all keys after the start", check=check_alive)


def holes(total: float, size: int, kept: int = 15) -> list[Command]:
    """Writes strings of this size, and deletes all but one in `kept`."""
    keys = [f"{size}:{i}" for i in range(int(total) // (size + 100))]
    return [*(("SETRANGE", key, size, "x") for key in keys), ("DEL", *(key for i, key in enumerate(keys) if i % kept))]


def transaction(commands: list[Command]) -> list[Command]:
    return [("MULTI",), *commands, ("EXEC",)]


@test
def a_measured_transaction_gets_the_memory_of_the_keys_that_its_measurement_has_deleted() -> None:
    expect_executed(lambda limit: transaction([("SETRANGE", "large", limit - MIB, "x"), ("DEL", "large")]))


@test
def a_large_write_gets_the_memory_of_the_holes_that_a_pipeline_has_just_left() -> None:
    expect_executed(lambda limit: [*holes(.88 * limit, 3900), *holes(.88 * limit, 3700),
                                   ("SETRANGE", "large", limit * 5 // 6, "x")])


@test
def a_transaction_gets_the_memory_of_its_own_holes_on_all_nodes() -> None:
    expect_executed(lambda limit: transaction([*holes(.7 * limit, 3900), *holes(.7 * limit, 3500),
                                               ("SETRANGE", "large", limit * 2 // 3, "x")]), n_nodes=3)


@test
def a_transaction_gets_the_address_space_of_its_own_holes() -> None:
    expect_executed(lambda limit: transaction([command for size in (9000, 12000, 16000, 20000, 30000)
                                               for command in holes(.75 * limit, size, 20)]), ulimit="ulimit -v 409600; ")


@test
def a_replay_does_not_add_up_the_holes_of_its_entries() -> None:
    expect_executed(lambda limit: [command for size in range(3900, 2600, -200)
                                   for command in transaction(holes(.48 * limit, size))])
