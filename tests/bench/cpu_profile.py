"""The part "profile" of the comparison: where the CPU time of a command goes, by the samples of perf."""

import collections
import contextlib
import copy
import os
import shutil
import signal
import subprocess
from collections.abc import Iterator
from functools import partial
from typing import Any

import loads
import report
import systems
from cluster import ROOT
from meters import say

SAMPLES_PER_S = 2000
SECONDS_FACTOR = 5  # each load runs once, and so much longer than in a round
# A sample in the kernel counts for the first part that has a function in its call chain.
KERNEL_PARTS = {"sockets": ("sock_sendmsg", "sock_write_iter", "sock_recvmsg", "sock_read_iter", "tcp_"),
                "disk": ("ext4_", "xfs_", "btrfs_", "iomap_", "vfs_fsync", "blk_", "virtblk_", "nvme_")}
LIBRARIES = ("store", "consensus")


def functions_by_library() -> dict[str, str]:
    """Inlined functions count for their callers, and those of libc for nobody."""
    library_of = {}
    for name in LIBRARIES:
        listing = subprocess.check_output(["nm", "--defined-only", f"{ROOT}/build/{name}/liblockstep_{name}.a"], text=True)
        library_of |= {words[2].partition(".")[0]: name for words in map(str.split, listing.splitlines())
                       if len(words) == 3}
    return library_of


def part_of(chain: list[tuple[str, str]], library_of: dict[str, str]) -> str:
    """`chain` has the function and the file of each frame, the innermost first."""
    function, file = chain[0]
    if "kernel" not in file:
        return library_of.get(function.partition(".")[0], "user") if "lockstepd" in file else "user"
    return next((part for part, marks in KERNEL_PARTS.items() if any(name.startswith(marks) for name, _ in chain)), "kernel")


def call_chains(path: str) -> Iterator[list[tuple[str, str]]]:
    text = subprocess.check_output(["perf", "script", "-i", path, "-F", "ip,sym,dso", "--no-inline"], text=True)
    for sample in text.split("\n\n"):
        if chain := [(words[1], words[-1]) for words in map(str.split, sample.splitlines()) if len(words) >= 3]:
            yield chain


@contextlib.contextmanager
def recording(path: str, target: list[str]) -> Iterator[None]:
    """Samples are taken from the start of the block to its end."""
    (commands, ask), (answers, answer) = os.pipe(), os.pipe()
    argv = ["perf", "record", "-q", "-o", path, "-e", "cpu-clock", "-F", str(SAMPLES_PER_S), "-g", "--delay", "-1",
            "--no-buildid", "--control", f"fd:{commands},{answer}", *target]
    with (subprocess.Popen(argv, pass_fds=(commands, answer)) as perf, open(ask, "wb", 0) as asking,
          open(answers, "rb", 0) as answered):
        try:
            os.close(commands)
            os.close(answer)
            asking.write(b"enable\n")
            if not answered.read(16):
                raise RuntimeError("perf could not record the server")
            yield
        finally:
            perf.send_signal(signal.SIGINT)
            perf.wait()  # it needs the pipes to the end


def profile(args: Any, system: Any, each: loads.Load, main_only: bool, library_of: dict[str, str]) -> dict[str, float]:
    """part -> us per command"""
    path, (port, process) = os.path.join(args.dir, "perf.data"), system.server()
    if main_only:
        loads.send(args, system, port, each, 0, lambda: None)  # so that the I/O threads have taken over
    with recording(path, ["--tid" if main_only else "--pid", str(process.pid)]):
        figures = loads.run_load(args, system, each, follower=False)
    samples = collections.Counter(part_of(chain, library_of) for chain in call_chains(path))
    os.remove(path)
    if not samples["sockets"]:
        raise RuntimeError("perf does not show the kernel: run as root, or set kernel.perf_event_paranoid to 1")
    total = figures["cpu_main" if main_only else "cpu"]
    return {part: float(f"{total * count / samples.total():.3g}") for part, count in sorted(samples.items())}


def measure(args: Any) -> dict[str, dict[str, dict[str, float]]]:
    """load -> system -> part -> us per command. Of lockstep-threads, only the executing thread counts."""
    if shutil.which("perf") is None:
        raise RuntimeError("the part profile needs perf: ./dev deps bench")
    threaded = partial(systems.Lockstep, flags=[*args.flag, "--io-threads", report.IO_THREADS])
    contenders = {"lockstep": loads.Contender(partial(systems.Lockstep, flags=args.flag), loads.STRINGS),
                  "lockstep-threads": loads.Contender(threaded, [loads.PLAIN_GET, loads.PLAIN_SET])}
    if args.valkey:
        contenders["valkey"] = loads.Contender(partial(systems.Redis, binary=args.valkey, durable=True), loads.STRINGS)
    library_of, args = functions_by_library(), copy.copy(args)
    args.time *= SECONDS_FACTOR
    result: dict[str, dict[str, dict[str, float]]] = {}
    with contextlib.ExitStack() as stack:
        started = {name: stack.enter_context(each.make(os.path.join(args.dir, name))) for name, each in contenders.items()}
        for system in started.values():
            loads.fill(args, system, loads.PLAIN_GET)
        for each in loads.STRINGS:
            for name in (name for name, contender in contenders.items() if each in contender.loads):
                parts = profile(args, started[name], each, name.endswith("-threads"), library_of)
                result.setdefault(each.name, {})[name] = parts
                say(f"profile  {each.name:<20} {name:<20} {parts}")
    return result
