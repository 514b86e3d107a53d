"""Scenario "instructions": instructions per command of this build, beside those of the last release or of --baseline.

Callgrind counts all threads of one node, without the kernel and timers, so other load hardly changes the figures.
The node is a cluster of its own, and then the first of two shards, which a cluster client uses. The exit code is 1 if a
load takes over 2 % more than before. Only this build gets --flag, so that the cost of an option can be measured."""

import os
import re
import shlex
import shutil
import subprocess
import sys
from collections.abc import Callable
from pathlib import Path
from typing import Any

from cluster import ROOT, RespError, lockstepd_path
from shards import ShardedCluster

ALLOWED = 1.02
PIPELINE = 100
ROUNDS = 20
# Work that grows with time, not with commands: timers, and the samples of hot keys.
TIMED_CALL = re.compile(r"^cfn=(?:cron_cb|hotkeys_add)\b.*\ncalls=.*\n\S+ (\d+)", re.MULTILINE)
TAG = "{b}"  # of a slot in the first half
WORDS = {"SMALL": "x" * 64, "LARGE": "x" * 16000,
         "LIMITER": "local n = redis.call('INCR', KEYS[1]) if n == 1 then redis.call('EXPIRE', KEYS[1], 600) end return n"}
# @ stands for the tag, and # for the place in the pipeline. Loads read what earlier ones wrote.
LOADS = ["SET @s# SMALL", "GET @s#", "SET @t# SMALL EX 3600", "INCR @n#", "MGET @s# @t# @n#", "HSET @h# a 1 b 2 c SMALL",
         "HGETALL @h#", "ZINCRBY @z 1 m#", "LPUSH @l SMALL; RPOP @l", "XADD @x MAXLEN 100 * f SMALL",
         "MULTI; INCR @n#; SET @s# SMALL; EXEC", "EVAL LIMITER 1 @r#",
         "XREADGROUP GROUP g c COUNT 1 STREAMS @q >", "XREADGROUP GROUP g c STREAMS @q >", "LMOVE @m @m LEFT RIGHT",
         "SETBIT @i# 100# 1", "SETBIT @i 800000# 1", "PFADD @p e#",
         "COPY @s# @c# REPLACE", "ZUNIONSTORE @u 2 @z @z", "SET @b# LARGE", "GET @b#"]


def last_release() -> str:
    releases = Path(ROOT, "tests", "releases")
    sys.path.insert(0, str(releases))
    import release
    newest = max(releases.glob("*/commit"), key=lambda path: [int(part) for part in path.parent.name.split(".")])
    return os.path.join(release.build(newest.read_text(encoding="utf-8").strip()), "lockstepd")


def take_count(folder: Path, pid: int) -> int:
    """Instructions since the last call."""
    subprocess.run(["vgdb", f"--pid={pid}", "dump"], check=True, capture_output=True)
    newest = max(folder.glob(f"callgrind.{pid}.*"), key=lambda path: int(path.suffix[1:]))
    profile = newest.read_text(encoding="utf-8")
    timed = sum(map(int, TIMED_CALL.findall(profile)))
    return int(re.findall(r"^totals: (\d+)", profile, re.MULTILINE)[0]) - timed


def send(client: Any, load: str, rounds: int) -> None:
    commands = [[WORDS.get(word, word.replace("@", TAG).replace("#", str(i))) for word in command.split()]
                for i in range(PIPELINE) for command in load.split(";")]
    for _ in range(rounds):
        for reply in client.pipeline(commands):
            if isinstance(reply, RespError):
                raise reply


def measure(server: str, flags: list[str], shards: int, folder: Path) -> list[float]:
    """The profiles stay in the folder, for callgrind_annotate: number 2 is that of the first load, 4 of the next."""
    shutil.rmtree(folder, ignore_errors=True)
    folder.mkdir()
    launcher = folder / "lockstepd"
    words = ["valgrind", "-q", "--tool=callgrind", "--compress-strings=no",
             f"--callgrind-out-file={folder}/callgrind.%p", server]
    launcher.write_text(f'#!/bin/sh\nexec {shlex.join(words)} "$@"\n', encoding="utf-8")
    launcher.chmod(0o755)
    os.environ["LOCKSTEPD"] = str(launcher)
    counts = []
    options = ["--election-timeout-ms", 10000, *flags]
    with ShardedCluster([1] * shards, flags=options, directory=str(folder / "data")) as cluster:
        node = cluster.first.nodes[0]
        with node.redirect_client() if shards > 1 else node.client() as client:
            send(client, "XADD @q * f SMALL; RPUSH @m SMALL", ROUNDS + 2)
            client.call("XGROUP", "CREATE", TAG + "q", "g", 0)
            for load in LOADS:
                rounds = 2 if "@b" in load else ROUNDS
                send(client, load, 2)
                take_count(folder, node.process.pid)
                send(client, load, rounds)
                counts.append(take_count(folder, node.process.pid) / (rounds * PIPELINE))
    return counts


def run(args: Any, say: Callable[[str], None]) -> int:
    if shutil.which("valgrind") is None:
        raise RuntimeError("valgrind is missing: ./dev deps bench")
    servers = {"before": os.path.abspath(args.baseline or last_release()), "now": os.path.abspath(lockstepd_path())}
    worse = 0
    for shards, title in (1, "one shard"), (2, "a cluster client of two shards"):
        counts = [measure(server, args.flag if name == "now" else [], shards,
                          Path(args.dir, f"instructions-{name}-{shards}"))
                  for name, server in servers.items()]
        say(f"{title:<44}{'before':>9}{'now':>9}{'ratio':>7}")
        for load, before, now in zip(LOADS, *counts):
            worse += now > ALLOWED * before
            say(f"  {re.sub('[@#]', '', load):<42}{before:9.0f}{now:9.0f}{now / before:7.3f}")
    say(f"{worse} of {2 * len(LOADS)} loads above {ALLOWED}. The profiles are in {args.dir}")
    return 1 if worse else 0
