#!/usr/bin/env python3
"""Runs the integration tests: real lockstepd processes on this machine, killed, stopped, corrupted and filled.

usage: run.py [--list] [--quick | --slow] [-k WORD] [--part K/N] [--rounds N] [--repeat N] [--jobs N] [--hiccups SEED]

The server is build/lockstepd (LOCKSTEPD names another). Prints one verdict per test, then every test that was skipped or
has retried something, and ends with "N passed, N failed". slow.txt names the tests that --quick leaves out.
"""

import argparse
import collections
import glob
import importlib
import multiprocessing
import multiprocessing.connection
import os
import signal
import sys
import time
import traceback
import zlib

HERE = os.path.dirname(os.path.abspath(__file__))
sys.path.insert(0, HERE)

import cluster  # noqa: E402
import harness  # noqa: E402
import races  # noqa: E402


TIMEOUT_S = 240  # of a quick test
TIMEOUT_FACTOR = 4  # a slow test also gets this multiple of its time in slow.txt
HEAVY_CPU_S = 6  # a test with this much CPU time computes more than it waits
# These run beside no other test. Forty nodes with TLS keep their default timeouts only if they get the cores.
ALONE = {"hosts_die_come_go_and_are_upgraded_under_writes"}

# The tests of these files are about the disk. The others keep their data in memory, where a sync never waits for the
# writes of another test.
ON_DISK = {"test_disk", "test_disk_faults", "test_docs", "test_failover", "test_memory_account", "test_memory_bookkeeping",
           "test_memory_holes", "test_memory_notices", "test_memory_outgrown", "test_memory_overcommit", "test_memory_peaks",
           "test_memory_queues", "test_memory_replies", "test_memory_start", "test_memory_swap", "test_snapshots",
           "test_tiering_faults"}
MEMORY, MEMORY_BYTES_MIN = "/dev/shm", 6 << 30

Result = collections.namedtuple("Result", "name verdict note retries")
Cost = collections.namedtuple("Cost", "seconds cpu_seconds", defaults=(0, 0))


class Overdue(BaseException):
    """The test takes too long. No Exception, since tests that try again catch these."""


def limit_time(seconds):
    def end_test(*_):
        raise Overdue("the test did not end within %d s" % seconds)

    signal.signal(signal.SIGALRM, end_test)
    signal.alarm(int(seconds))


def load_tests():
    for path in sorted(glob.glob(os.path.join(HERE, "test_*.py"))):
        importlib.import_module(os.path.basename(path)[:-3])
    return harness.TESTS


def load_slow():
    """The costs of the slow tests, by their names."""
    with open(os.path.join(HERE, "slow.txt"), encoding="utf-8") as file:
        rows = [line.split() for line in file if line.strip() and not line.startswith("#")]
    return {name: Cost(float(seconds), float(cpu_seconds)) for name, seconds, cpu_seconds in rows}


def parse_part(text: str) -> tuple[int, int]:
    part, parts = map(int, text.split("/"))
    if not 1 <= part <= parts:
        raise argparse.ArgumentTypeError("K must be between 1 and N")
    return part, parts


def keep_data_in_memory():
    """Unless the user has named a directory, or the machine has too little memory for it."""
    if os.access(MEMORY, os.W_OK):
        room = os.statvfs(MEMORY)
        if room.f_bavail * room.f_frsize >= MEMORY_BYTES_MIN and not room.f_flag & os.ST_NOEXEC:
            os.environ.setdefault("LOCKSTEP_TEST_DIR", os.path.join(MEMORY, "lockstep-test-data.%d" % os.getuid()))
            os.makedirs(os.environ["LOCKSTEP_TEST_DIR"], exist_ok=True)


def run_one(name, function, options, timeout_s=1500):
    """Runs a test in this process, prints its verdict, and returns the Result."""
    start, cpu_before = time.monotonic(), sum(os.times()[:4])
    verdict, note, detail = "ok", "", ""
    cluster.retries.clear()
    limit_time(timeout_s if options.rounds is None else 0)
    try:
        with races.no_races():
            note = harness.call_test(function, options) or ""
    except harness.Skip as skip:
        verdict, note = "skip", str(skip)
    except KeyboardInterrupt:
        raise
    except BaseException as error:
        verdict, note = "FAIL", "%s: %s" % (type(error).__name__, error)
        detail = traceback.format_exc()
    finally:
        signal.alarm(0)
    text = "%-4s %s (%.1f s, CPU %.1f s)%s\n" % (verdict, name, time.monotonic() - start,
                                                 sum(os.times()[:4]) - cpu_before, ": " + note if note else "")
    if detail:
        text += "".join("     | %s\n" % line for line in detail.rstrip().split("\n"))
    sys.stdout.write(text)  # in one piece, as other tests write, too
    sys.stdout.flush()
    return Result(name, verdict, note, collections.Counter(cluster.retries))


def run_child(name, function, options, hiccups, pipe):
    """Each test has a process of its own, so what it leaves behind ends with it."""
    if function.__module__ not in ON_DISK:
        keep_data_in_memory()
    if hiccups is not None:
        cluster.start_hiccups(hiccups)
    timeout_s = cluster.SLOWDOWN * (TIMEOUT_S + TIMEOUT_FACTOR * load_slow().get(name, Cost()).seconds)
    pipe.send(run_one(name, function, options, timeout_s))


def collect(name, process, pipe):
    try:
        result = pipe.recv()
    except EOFError:
        process.join()
        result = Result(name, "FAIL", "its process ended with status %s" % process.exitcode, {})
        print("FAIL %s: %s" % (name, result.note), flush=True)
    process.kill()  # the test may have left threads
    process.join()
    pipe.close()
    return result


def run_all(tests, slow, args):
    """Runs up to args.jobs tests at once, the longest first, and at most one heavy test per core. Returns the Results."""
    context = multiprocessing.get_context("fork")
    heavy = {name for name, cost in slow.items() if cost.cpu_seconds >= HEAVY_CPU_S}
    waiting = sorted(tests, key=lambda test: (test[0] in ALONE, slow.get(test[0], Cost())), reverse=True)
    running, results = {}, []  # pipe -> (name, process)
    while waiting or running:
        cores_free = sum(name in heavy for name, _ in running.values()) < len(os.sched_getaffinity(0))
        test = next((test for test in waiting if cores_free or test[0] not in heavy), None)
        if test is not None and len(running) < args.jobs and ALONE.isdisjoint(name for name, _ in running.values()):
            waiting.remove(test)
            pipe, its_end = context.Pipe(duplex=False)
            hiccups = None if args.hiccups is None else args.hiccups + len(waiting)
            process = context.Process(target=run_child, args=(*test, harness.Options(args.rounds), hiccups, its_end),
                                      daemon=True)
            process.start()
            its_end.close()
            running[pipe] = (test[0], process)
        else:
            results += [collect(*running.pop(pipe), pipe) for pipe in multiprocessing.connection.wait(running)]
    return results


def print_summary(results, seconds):
    """Returns the exit status. scripts/steps.sh reads these lines."""
    for result in results:
        if result.verdict == "skip":
            print("skipped: %s: %s" % (result.name, result.note))
    for result in results:
        for reason, count in result.retries.items():
            print("retried: %d x in %s: %s" % (count, result.name, reason))
    verdicts = collections.Counter(result.verdict for result in results)
    print("%d tests in %.0f s, %d skipped, %d retries" % (len(results), seconds, verdicts["skip"],
                                                         sum(sum(result.retries.values()) for result in results)))
    print("%d passed, %d failed" % (verdicts["ok"], verdicts["FAIL"]))
    return 1 if verdicts["FAIL"] or not verdicts["ok"] else 0


def main():
    parser = argparse.ArgumentParser(description=__doc__.split("\n", maxsplit=1)[0])
    parser.add_argument("--list", action="store_true", help="name the tests and what they show, run none")
    suite = parser.add_mutually_exclusive_group()
    suite.add_argument("--quick", action="store_true", help="leave out the tests of slow.txt")
    suite.add_argument("--slow", action="store_true", help="only the tests of slow.txt")
    parser.add_argument("-k", metavar="WORD", action="append", help="only tests with this word in the name (repeatable)")
    parser.add_argument("--part", type=parse_part, default=(1, 1), metavar="K/N", help="only the Kth of N parts")
    parser.add_argument("--rounds", type=int, metavar="N", help="how often tests with rounds do what they do")
    parser.add_argument("--repeat", type=int, default=1, metavar="N", help="run the selection this often")
    parser.add_argument("--jobs", type=int, default=1, metavar="N", help="run so many tests at once")
    parser.add_argument("--hiccups", type=int, metavar="SEED", help="processes stand still for up to 300 ms at random, as "
                        "on a busy machine: tests take longer, and pass")
    args = parser.parse_args()
    tests = [(name, function) for name, function in load_tests() if not args.k or any(word in name for word in args.k)]
    part, parts = args.part
    tests = [test for test in tests if zlib.crc32(test[0].encode()) % parts == part - 1]  # a new test moves no other
    slow = load_slow()
    if args.quick or args.slow:
        tests = [test for test in tests if (test[0] in slow) == args.slow]
    if args.jobs < 1:
        parser.error("--jobs must be at least 1")
    if args.list:
        for name, function in tests:
            print("%-40s %s" % (name, (function.__doc__ or "").split("\n")[0]))
        return 0
    if not os.access(cluster.lockstepd_path(), os.X_OK):
        print("no server at %s: run ./dev build" % cluster.lockstepd_path(), file=sys.stderr)
        return 2
    start = time.monotonic()
    results = run_all(tests * args.repeat, slow, args)
    return print_summary(results, time.monotonic() - start)


if __name__ == "__main__":
    sys.exit(main())
