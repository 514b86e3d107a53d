#!/usr/bin/env python3
"""Searches the models of leases, slot moves, recovery, coordinators and repair, and breaks their rules one by one.

usage: run.py [--deep] [--trace] [--jobs N] [--list] [NAME...]

Three kinds of searches. The protocol as it is must have no counter-example within the bounds of each search, which
visits every state. Each broken rule must have one. And what the protocol is for (local reads, writes under grants, ...)
must be found possible, since a model in which nothing happens holds too. --trace prints the steps of each example (a
shortest one); --deep adds searches with wider bounds, minutes and up to 2 GiB each. NAME selects the searches whose name
or flags contain it. Ends with "N passed, N failed". Needs spin and a C compiler.

The model of moves of merged keys is searched at random instead, with fixed seeds.
"""
import argparse
import concurrent.futures
import dataclasses
import os
import pathlib
import re
import shutil
import subprocess
import sys
import tempfile
import time

import merge_move

MODELS = pathlib.Path(__file__).resolve().parent
MEMORY_MIB = 4000
DEPTH = 200000  # more steps than any path has, or the search is not whole and fails
TIMEOUT_S = 600
TIMEOUT_DEEP_S = 3600
HOLDS, BROKEN, POSSIBLE = "the protocol holds", "a broken rule is found", "it is possible"


@dataclasses.dataclass
class Case:
    """One search. `flags` are the model's -D options; CRASHES, TRANSFERS and DELAYS are 0 unless given."""
    kind: str
    name: str
    flags: str
    deep: bool = False
    model: str = "lease.pml"


CASES = [
    Case(HOLDS, "two terms, delay", "TERMS=2 LEN=2 DELAYS=1"),
    Case(HOLDS, "two terms, delay, heartbeats", "TERMS=2 LEN=2 DELAYS=1 HEARTBEATS P=1 G=1"),
    Case(HOLDS, "three terms", "TERMS=3 LEN=3"),
    Case(HOLDS, "promises longer than grants", "TERMS=2 LEN=2 HEARTBEATS P=3 G=2"),
    Case(HOLDS, "a restart", "TERMS=2 LEN=2 CRASHES=1 HEARTBEATS"),
    Case(HOLDS, "a restart, delay", "TERMS=2 LEN=2 DELAYS=1 CRASHES=1 P=1 G=1"),
    Case(HOLDS, "a restart that loses entries", "TERMS=2 LEN=2 CRASHES=1 LOSSY P=1 G=1"),
    Case(HOLDS, "a transfer, delay", "TERMS=2 LEN=2 DELAYS=1 TRANSFERS=1 P=1 G=1"),
    Case(HOLDS, "a transfer and a restart", "TERMS=2 LEN=2 CRASHES=1 TRANSFERS=1"),
    Case(HOLDS, "a learner with a grant", "TERMS=2 LEN=2 LEARNER"),
    Case(HOLDS, "holders in other regions", "TERMS=2 LEN=2 FAR HEARTBEATS"),
    Case(HOLDS, "holders in other regions, delay", "TERMS=2 LEN=2 DELAYS=1 FAR P=1 G=1"),
    # Two rules cover a grant's first moments, and either would do in one region: the code has both.
    Case(HOLDS, "granted when ready, no needs",
         "TERMS=2 LEN=2 DELAYS=1 HEARTBEATS P=1 G=1 GRANT_WHEN_READY GRANT_WITHOUT_NEEDS"),
    Case(HOLDS, "... with a restart", "TERMS=1 LEN=1 CRASHES=1 LOSSY HEARTBEATS GRANT_WHEN_READY GRANT_WITHOUT_NEEDS"),

    Case(BROKEN, "a restarted node votes at once", "TERMS=2 LEN=2 CRASHES=1 NO_VOTE_GUARD"),
    Case(BROKEN, "a grant outlives its lease", "TERMS=2 LEN=2 LEARNER GRANT_OUTLIVES_LEASE"),
    Case(BROKEN, "exposure ignores a grantee", "TERMS=1 LEN=1 EXPOSE_IGNORES_GRANTEE"),
    Case(BROKEN, "a follower shows the unexposed", "TERMS=1 LEN=1 DELAYS=1 SHOW_UNEXPOSED"),
    Case(BROKEN, "a lease after a transfer", "TERMS=2 LEN=2 TRANSFERS=1 LEASE_AFTER_TRANSFER"),
    Case(BROKEN, "a transfer while a grant is out", "TERMS=2 LEN=2 TRANSFERS=1 TRANSFER_WITH_GRANTS"),
    Case(BROKEN, "a deposed leader votes", "TERMS=2 LEN=2 DEPOSED_LEADER_VOTES"),
    Case(BROKEN, "a new leader reads at once", "TERMS=2 LEN=2 HEARTBEATS NO_BARRIER"),
    Case(BROKEN, "a grant before the log is there", "TERMS=2 LEN=2 HEARTBEATS GRANT_WITHOUT_NEEDS"),
    Case(BROKEN, "... by a holder in another region", "TERMS=1 LEN=2 HEARTBEATS FAR GRANT_WHEN_READY GRANT_WITHOUT_NEEDS"),
    Case(BROKEN, "a grant runs from its arrival", "TERMS=1 LEN=1 DELAYS=1 GRANT_FROM_ARRIVAL"),
    Case(BROKEN, "a grant survives a restart", "TERMS=1 LEN=1 DELAYS=1 CRASHES=1 LOSSY P=1 G=1 GRANT_ACROSS_RESTART"),
    Case(BROKEN, "received: an old term's tail",
         "TERMS=2 LEN=2 HEARTBEATS GRANT_WHEN_READY GRANT_WITHOUT_NEEDS OLD_RECEIVED"),
    Case(BROKEN, "received: before a restart",
         "TERMS=1 LEN=1 CRASHES=1 LOSSY HEARTBEATS GRANT_WHEN_READY GRANT_WITHOUT_NEEDS RECEIVED_ACROSS_RESTART"),

    Case(POSSIBLE, "the leader reads", "TERMS=1 LEN=1 REACH_LEADER_READ"),
    Case(POSSIBLE, "a grantee reads", "TERMS=1 LEN=1 REACH_GRANTEE_READ"),
    Case(POSSIBLE, "a write is acknowledged under a grant", "TERMS=1 LEN=1 REACH_WRITE_UNDER_GRANT"),
    Case(POSSIBLE, "a committed write waits for a grantee", "TERMS=1 LEN=1 REACH_WRITE_WAITS"),
    Case(POSSIBLE, "a second leader reads", "TERMS=2 LEN=2 REACH_LATER_LEADER_READ"),
    Case(POSSIBLE, "its grantee reads an old write", "TERMS=2 LEN=2 REACH_LATER_GRANTEE_READ"),
    Case(POSSIBLE, "leadership is handed over", "TERMS=2 LEN=2 TRANSFERS=1 REACH_TRANSFER"),
    Case(POSSIBLE, "a restarted node reads", "TERMS=1 LEN=1 CRASHES=1 LOSSY REACH_RETURN"),

    Case(HOLDS, "two terms, longer delay", "TERMS=2 LEN=2 DELAYS=1 HEARTBEATS", deep=True),
    Case(HOLDS, "a restart, longer delay", "TERMS=2 LEN=2 DELAYS=1 CRASHES=1", deep=True),
    Case(HOLDS, "a transfer, longer delay", "TERMS=2 LEN=2 DELAYS=1 TRANSFERS=1", deep=True),
    Case(HOLDS, "a learner, delay", "TERMS=2 LEN=2 DELAYS=1 LEARNER P=1 G=1", deep=True),
    Case(HOLDS, "longer promises, delay", "TERMS=2 LEN=2 DELAYS=1 P=3 G=2", deep=True),
]
CASES += [dataclasses.replace(case, model="move.pml") for case in (
    Case(HOLDS, "move: there and back, and once more", "MOVES=3 WRITES=1"),
    Case(HOLDS, "move: changes are overlooked", "MOVES=2 WRITES=2 LOSSY"),
    Case(BROKEN, "move: writes go on while frozen", "WRITE_WHILE_FROZEN"),
    Case(BROKEN, "move: batches repeat or come late", "ANY_BATCH"),
    Case(BROKEN, "move: no checksum", "LOSSY NO_CHECKSUM"),
    Case(BROKEN, "move: leftover keys return", "EXPECT_LEFTOVERS NO_CHECKSUM"),
    Case(BROKEN, "move: give before ready", "GIVE_UNREADY"),
    Case(BROKEN, "move: give after an abort", "LATE_GIVE"),
    Case(BROKEN, "move: expect after a cancel", "LATE_EXPECT"),
    Case(BROKEN, "move: the target gives up alone", "TARGET_GIVES_UP"),
    Case(BROKEN, "move: the target opens alone", "TARGET_OPENS"),
    Case(BROKEN, "move: the outcome is forgotten", "FINISH_UNCONFIRMED"),
    Case(POSSIBLE, "move: a slot returns with a write", "REACH_RETURN"),
)]
CASES += [dataclasses.replace(case, model="recovery.pml") for case in (
    Case(HOLDS, "recovery: one of three shards", "SHARDS=3"),
    Case(HOLDS, "recovery: two losses", "LOSSES=2"),
    Case(HOLDS, "recovery: current copies lose nothing", "LOSSES=2 CURRENT"),
    Case(HOLDS, "recovery: two losses, three shards", "SHARDS=3 LOSSES=2 MOVES=1", deep=True),
    Case(BROKEN, "recovery: the copy is trusted", "TRUST_COPY"),
    Case(BROKEN, "recovery: the copy is gossiped", "COPY_GOSSIPS SHARDS=3 MOVES=1 ROUNDS=1"),
    Case(BROKEN, "recovery: undecided moves go on", "NO_FENCE"),
    Case(BROKEN, "recovery: decided moves go on", "NO_SETTLE"),
    Case(BROKEN, "recovery: a later move is settled", "ANY_MOVE SHARDS=3"),
    Case(BROKEN, "recovery: rounds overlap", "NO_BALLOT LOSSES=3 MOVES=1"),
    Case(BROKEN, "recovery: half a slot is opened", "KEEP_PART"),
    Case(BROKEN, "recovery: an aborted move wins", "CURRENT ABORT_UNSEEN"),
    Case(POSSIBLE, "recovery: a source takes a slot back", "REACH_TAKE_BACK"),
)]
CASES += [dataclasses.replace(case, model="coordinators.pml") for case in (
    Case(HOLDS, "coordinators: three crashes and a move", "CRASHES=3"),
    Case(BROKEN, "coordinators: claims in any order", "CLAIMS_UNORDERED"),
    Case(BROKEN, "coordinators: locks are ignored", "CRASHES=1 NO_LOCKS"),
    Case(BROKEN, "coordinators: one horizon for all", "CRASHES=1 HORIZON_SHARED"),
    Case(BROKEN, "coordinators: an early horizon", "HORIZON_EARLY"),
    Case(BROKEN, "coordinators: a locked slot moves", "MOVE_IGNORES_LOCK"),
    Case(BROKEN, "coordinators: a cut without marks", "CUT_IGNORES_MARKS"),
    Case(POSSIBLE, "coordinators: both commit", "CRASHES=1 REACH_END"),
)]
CASES += [dataclasses.replace(case, model="repair.pml") for case in (
    Case(HOLDS, "repair: two damages", "DAMAGES=2"),
    Case(HOLDS, "repair: fetching in three terms", "TERMS=3 DAMAGES=0"),
    Case(HOLDS, "repair: three damages", "DAMAGES=3", deep=True),
    Case(HOLDS, "repair: damage in three terms", "TERMS=3 DAMAGES=1", deep=True),
    Case(BROKEN, "repair: no floor", "NO_FLOOR"),
    Case(BROKEN, "repair: a node with a floor stands", "FLOOR_STANDS"),
    Case(BROKEN, "repair: the remains give the floor", "FLOOR_FROM_REMAINS"),
    Case(BROKEN, "repair: a floor ends within its term", "FLOOR_ENDS_EARLY"),
    Case(BROKEN, "repair: new damage lowers the floor", "FLOOR_REPLACED"),
    Case(BROKEN, "repair: the old leader is trusted", "TRUST_LEADER"),
    Case(BROKEN, "repair: any entry is fetched", "TERMS=3 DAMAGES=0 FETCH_ANY"),
    Case(POSSIBLE, "repair: a damaged majority elects", "REACH_MAJORITY"),
)]
CASES += [dataclasses.replace(case, model="merge_move.py") for case in (
    Case(HOLDS, "merged: regions move by themselves", ""),
    Case(BROKEN, "merged: a peer lacks slots", "ANY_SLOTS"),
    Case(BROKEN, "merged: the target keeps its vector", "VECTOR_STAYS"),
    Case(BROKEN, "merged: contexts are left behind", "CONTEXTS_STAY"),
    Case(BROKEN, "merged: a frozen source merges", "FROZEN_MERGES"),
    Case(BROKEN, "merged: a ready target merges", "READY_MERGES"),
    Case(BROKEN, "merged: the target repeats stamps", "STAMPS_REPEAT"),
)]


@dataclasses.dataclass
class Outcome:
    ok: bool
    states: str = "?"
    seconds: float = 0.0
    text: str = ""
    trail: tuple = ()


def defines(case):
    given = {"CRASHES": "0", "TRANSFERS": "0", "DELAYS": "0"}
    for word in case.flags.split():
        name, _, value = word.partition("=")
        given[name] = value or "1"
    return [f"-D{name}={value}" for name, value in given.items()]


def command(words, where, timeout=TIMEOUT_S):
    return subprocess.run(words, cwd=where, stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True, errors="replace",
                          timeout=timeout, check=False)


def build(case, where):
    """Makes `pan`, the program that searches; returns what went wrong, "" if nothing."""
    shutil.copy(MODELS / case.model, where)
    made = command(["spin", "-a", *defines(case), case.model], where)
    if made.returncode != 0 or not (where / "pan.c").exists():
        return "spin failed:\n" + made.stdout
    # An example is searched for in breadth, so that it is a shortest one. It is soon found: there, optimising the
    # program takes longer than running it.
    kind = ["-O1", "-DCOLLAPSE"] if case.kind == HOLDS else ["-O0", "-DBFS"]
    made = command(["cc", "-w", "-DSAFETY", "-DNOREDUCE", "-DVECTORSZ=1024", f"-DMEMLIM={MEMORY_MIB}", *kind, "-o", "pan",
                    "pan.c"], where)
    return "" if made.returncode == 0 else "the compiler failed:\n" + made.stdout


def trail_of(case, where):
    """The steps of the example, as the model words them."""
    out = command(["spin", "-t", *defines(case), case.model], where).stdout
    out = out.replace("told by its leader, ", "told by its leader,\n")
    lines = [line.strip() for line in out.splitlines()]
    return tuple(line for line in lines if re.match(r"node \d|shard \d|the leader|the delayed|told|it is|a tick", line))


def judge(case, said, where):
    """What the search's output means."""
    states = re.search(r"([0-9.e+]+) states, stored", said)
    errors = re.search(r"errors: (\d+)", said)
    number = f"{int(float(states.group(1))):,}" if states else "?"
    if errors is None:
        return Outcome(False, number, text="the search broke off:\n" + said[-2000:])
    found = errors.group(1) != "0"
    if found and "assertion violated" not in said:
        return Outcome(False, number, text="not what is looked for:\n" + said[-2000:])
    if not found and re.search(r"max search depth too small|out of memory|Search not completed", said):
        return Outcome(False, number, text="the search is not whole:\n" + said[-2000:])
    trail = trail_of(case, where) if found else ()
    return Outcome(found == (case.kind != HOLDS), number, trail=trail)


def search(case):
    if case.model == "merge_move.py":
        began = time.monotonic()
        states, trail = merge_move.search(case.flags)
        return Outcome(bool(trail) == (case.kind == BROKEN), f"{states:,}", time.monotonic() - began, trail=trail)
    with tempfile.TemporaryDirectory(prefix="lockstep-model-") as name:
        where = pathlib.Path(name)
        timeout = TIMEOUT_DEEP_S if case.deep else TIMEOUT_S
        began = time.monotonic()
        try:
            wrong = build(case, where)
            if wrong:
                return Outcome(False, text=wrong)
            outcome = judge(case, command(["./pan", f"-m{DEPTH}", "-w22"], where, timeout).stdout, where)
        except subprocess.TimeoutExpired:
            outcome = Outcome(False, text=f"not finished in {timeout} s")
        outcome.seconds = time.monotonic() - began
        return outcome


def show(case, outcome, trace):
    found = f"example of {len(outcome.trail)} lines" if outcome.trail else "none"
    word = "ok" if outcome.ok else "FAILED"
    print(f"  {word:6}  {case.name:38} {outcome.states:>11} states {outcome.seconds:6.1f} s  {found}", flush=True)
    for line in outcome.text.splitlines():
        print("          " + line)
    if trace or not outcome.ok:
        print(f"          {case.flags}")
        for step in outcome.trail:
            print("          | " + step)


def select(names, deep):
    if names:
        wanted = [name.lower() for name in names]
        return [case for case in CASES if any(w in (case.name + " " + case.flags).lower() for w in wanted)]
    return [case for case in CASES if deep or not case.deep]


def main():
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("names", nargs="*", metavar="NAME")
    parser.add_argument("--deep", action="store_true")
    parser.add_argument("--trace", action="store_true")
    parser.add_argument("--jobs", type=int, default=os.cpu_count() or 1)
    parser.add_argument("--list", action="store_true")
    arguments = parser.parse_args()
    if arguments.list:
        for case in CASES:
            print(f"{case.kind:24} {case.name:38} {case.flags}{'  (--deep)' if case.deep else ''}")
        return 0
    cases = select(arguments.names, arguments.deep)
    if not cases:
        print(f"no search is called {' or '.join(arguments.names)}; --list names them all", file=sys.stderr)
        return 2
    failed, kind = 0, ""
    with concurrent.futures.ThreadPoolExecutor(max(1, arguments.jobs)) as pool:
        for case, outcome in zip(cases, pool.map(search, cases)):
            if case.kind != kind:
                kind = case.kind
                print(f"{kind}:")
            show(case, outcome, arguments.trace)
            failed += not outcome.ok
    print(f"{len(cases) - failed} passed, {failed} failed")
    return 1 if failed else 0


if __name__ == "__main__":
    sys.exit(main())
