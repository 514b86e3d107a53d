"""Changes of topology between today's programs and the last release whose command line ran them itself."""

import contextlib
import os
from pathlib import Path

from cluster import HOST, Process, lockstepd_path, wait_for
from growing import Growing
from harness import expect, expect_equal
from merge import Merged
from offers import run

RELEASE = "0.4.0"
KEYS = ["cart:1", "cart:2", "order:1", "order:2", "key"]
LIFE = ["region name eu", "region add us 1", "group add orders eu", "prefix give order: orders --with-keys",
        "prefix merge cart: --yes", "group repair orders 2.blue", "region move us eu", "region remove us"]
# Each restarts node 2. What comes before it, the command, and the groups of that node afterwards.
INTERRUPTED = [([], "group add orders eu", "asia eu orders us"),
               ([], "group repair eu 2", "asia eu us"),
               ([], "prefix merge cart: --yes", "asia asia+ eu eu+ us us+"),
               (["prefix merge cart: --yes", "region move asia eu"], "region remove asia", "asia eu eu+ us us+"),
               ([], "region recover --yes", "asia eu us")]


def lockstep(programs, cluster, line):
    return run(programs, "lockstep", *line.split(), "--addr", f"{HOST}:{cluster.nodes[0].port}").stdout


def write_keys(node):
    for key in KEYS:
        node.call("SET", key, 1)


def expect_keys(node):
    expect_equal([node.call("INCR", key) for key in KEYS], [2] * len(KEYS), "the keys")


def live(client, server):
    """Takes two shards through LIFE; returns what each command has printed."""
    binary = os.path.join(server, "lockstepd")
    with contextlib.ExitStack() as stack:
        first = stack.enter_context(Growing(("eu", "us"), 1, binary=binary))
        blue = stack.enter_context(Growing(("eu", "us"), 1, seed=first.nodes[0], binary=binary))
        write_keys(first.nodes[0])
        lockstep(client, first, f"shard add blue {HOST}:{blue.nodes[0].port} --yes")
        lockstep(client, first, "shard move 8192-16383 blue")
        printed = [lockstep(client, first, LIFE[0])]
        for shard in first, blue:
            shard.nodes[1].start()
        printed += [lockstep(client, first, line) for line in LIFE[1:]]
        expect_keys(first.nodes[0])
        return printed


def finish_after_upgrade(old, new, before, line, groups):
    """The restart of a node hangs while it opens its log file, a FIFO."""
    with Merged(binary=os.path.join(old, "lockstepd")) as cluster:
        eu, us, asia = cluster.nodes
        write_keys(eu)
        for earlier in before:
            lockstep(old, cluster, earlier)
        log = Path(cluster.dir, "log")
        held = eu if line.startswith("region remove") else us  # after the restart of us, nothing would be left
        held.restart(["--logfile", log]).wait_up()
        log.unlink()
        os.mkfifo(log)
        if line.startswith("region recover"):
            asia.kill()
        with held.client() as client:
            command = Process([os.path.join(old, "lockstep"), *line.split(), "--addr", f"{HOST}:{eu.port}"],
                              os.path.join(cluster.dir, "command.log"))
            wait_for(lambda: is_closed(client), what="the restart")
        command.kill()
        expect("done:" not in command.log_text(), "%s was not interrupted", line)
        if line.startswith("region remove"):
            asia.kill()
        cluster.binary = lockstepd_path()
        for node in cluster.live():
            node.kill()
            node.start().wait_up()
        if line.startswith(("group add", "prefix merge")):
            refusal = run(new, "lockstep", "upgrade", "--addr", f"{HOST}:{eu.port}", check=False).stderr
            expect("first repeat the command" in refusal, "upgrade gives no advice: %s", refusal)
        lockstep(new, cluster, line)
        expect_equal(sorted(group["name"] for group in wait_for(us.status)["groups"]), groups.split(), line)
        if not line.startswith("region recover"):
            lockstep(new, cluster, "upgrade")
        expect_keys(us)
        us.call("SET", "asia:key", 1)


def is_closed(client):
    try:
        client.pipeline([("PING",)])
    except (OSError, EOFError):
        return True
    return False


def operate(old):
    new = os.path.dirname(lockstepd_path())
    released = live(old, new)
    for server in old, new:
        for line, was, printed in zip(LIFE, released, live(new, server), strict=True):
            expect_equal(printed, was, f"the output of {line}")
    for row in INTERRUPTED:
        finish_after_upgrade(old, new, *row)
    return f"{len(LIFE)} commands print the same with either command line, and {len(INTERRUPTED)} end after an upgrade"
