"""No request ends a node. Nodes under a hard memory limit get requests that are drawn from all writing commands.

A *round* takes one family of write_templates.py. It builds two large values, many small ones that can be spilled, and
*ballast*: bitmaps that, with tiering, take more than a node's memory. It fills the memory until a drawn amount is left.
Then it sends each template of the family in a drawn form: alone or many times, as a pipeline, transaction or script, with
or without IDMP.

By default the tests run a short form: seed 1, with the families divided among them.

    LOCKSTEP_TEST_SEEDS=2-9       runs all families with each of these seeds; `--rounds 1` lifts run.py's time limit
    LOCKSTEP_TEST_FAMILIES=a,b    runs only these rounds, with the same draws as in a whole run

`requests.log` in the directory of a failed cluster lists what was sent.
"""

import collections
import contextlib
import os
import random
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path
from typing import Any, NamedTuple

from cluster import Client, Cluster, Node, RespError, sanitizer, wait_for
from harness import Skip, cluster_test, expect, expect_equal, test
from write_templates import (ANY_TYPE, BALLAST, FAMILIES, KEY, NEW, OTHER, SPILLABLE, Arguments, Command, Family,
                             covered_commands)

MB = 1 << 20
SMALL, LARGE = 160 * MB, 1024 * MB  # hard limits of a process
BALLAST_BYTES = 1000000  # of one key
FILLER_BYTES = 2 * MB  # too large to be spilled
REQUEST_BYTES_MAX = 12 * MB
OVERRUN = "more memory than was admitted"
FORMS = ("pipeline", "transaction", "script", "IDMP pipeline", "IDMP transaction", "IDMP script")
GUARDS = ("IDMP", "CHECK")  # they take a command only outside of transactions and scripts
NOT_WITH_IDMP = ("FT.", "FUNCTION", "FLUSH", "SWAPDB", "CANCELFILLS")
NOT_IN_SCRIPTS = ("FT.", "FUNCTION", "FCALL", "CANCELFILLS")
SCRIPT_ARGUMENTS_MAX = 7000  # of one command, for Lua's unpack
# ARGV has each command after its length. A script's error undoes nothing, so only the first command's refusal is returned.
SCRIPT = """local at = 1
while at <= #ARGV do
    local reply = redis.pcall(unpack(ARGV, at + 1, at + ARGV[at]))
    if at == 1 and type(reply) == 'table' and reply.err and reply.err:find('^OOM') then return reply end
    at = at + ARGV[at] + 1
end"""


class Setup(NamedTuple):
    limits: tuple[int, ...]  # of each node; the first one leads
    has_tiering: bool  # on the small nodes
    n_ballast: int
    families: tuple[str, ...]  # of the short form


TIERED = Setup((SMALL, SMALL), has_tiering=True, n_ballast=180, families=("string", "bitmap", "hash", "set", "json"))


def is_refusal(reply: Any) -> bool:
    return isinstance(reply, RespError) and "OOM " in str(reply)


def exchange(node: Node, commands: list[Command]) -> list[Any]:
    """A pipeline that reads while it sends, since a node stops reading from a client with unread replies."""
    with node.client() as client, ThreadPoolExecutor(1) as sender:
        sender.submit(client.socket.sendall, b"".join(Client.encode(*command) for command in commands))
        return [client.read() for _ in commands]


def read(node: Node, *command: Any) -> Any:
    (reply,) = exchange(node, [list(command)])
    return None if isinstance(reply, RespError) else reply


def delete(client: Client, pattern: str) -> None:
    """That must work however full the nodes are."""
    keys = client.call("KEYS", pattern)
    for at in range(0, len(keys), 1000):
        try:
            client.call("DEL", *keys[at:at + 1000])
        except RespError as error:
            expect(error.code == "INUSE", "DEL gets -%s", error)
            client.pipeline([("LEDGER.DROP", key, "FORCE") for key in keys[at:at + 1000]])
            client.call("DEL", *keys[at:at + 1000])


def clear(node: Node) -> None:
    """Removes all but the ballast."""
    with node.client() as client:
        client.call("FUNCTION", "FLUSH")
        client.call("CANCELFILLS")
        for index in client.call("FT._LIST"):
            client.call("FT.DROPINDEX", index)
        delete(client, "drawn:*")
        client.call("SELECT", 1)
        delete(client, "*")


def writing_commands(rows: list[Any]) -> Iterator[str]:
    for row in rows:
        if "write" in row[2]:
            yield row[0].decode()
        yield from writing_commands(row[9])


@cluster_test(1)
def drawn_writes_cover_all_writing_commands(cluster: Cluster) -> str:
    """Each has a template, which succeeds and changes the dataset."""
    node = cluster.nodes[0]
    names = set(writing_commands(node.call("COMMAND")))
    expect({"set", "xgroup|create"} <= names, "the writing commands: %s", names)
    expect_equal(names - covered_commands(), set(), "commands that need a template in write_templates.py")
    arguments, failures = Arguments(random.Random(1), node.call, width=1, offset_max=1000), []
    for family in (*FAMILIES.values(), ANY_TYPE):
        for template in filter(None, [family.grow, *family.templates]):
            clear(node)
            seeds = [command for key in (KEY, OTHER, SPILLABLE + "0") for command in arguments.fill_in(family.seed, 1, key)]
            replies = exchange(node, [["SET", BALLAST + "0", "m"], *seeds])
            *first, last = arguments.fill_in(template, 100)
            replies += exchange(node, first)
            before = node.status()["revision"]
            replies += exchange(node, [last])
            if any(isinstance(reply, RespError) for reply in replies) or node.status()["revision"] == before:
                failures.append(f"{template}: {replies[1 + len(seeds):]}")
    expect(not failures, "templates that fail or change nothing:\n%s", "\n".join(failures))
    return f"{len(names)} commands"


class Run:
    """Sends requests to one cluster, and checks its nodes after each."""

    def __init__(self, cluster: Cluster) -> None:
        self.cluster, self.leader = cluster, cluster.nodes[0]
        self.processes = [node.status()["process"] for node in cluster.nodes]
        self.outcomes: collections.Counter[str] = collections.Counter()
        self.step = "the start"
        self.evicts = False
        self.leader.call("SCRIPT", "LOAD", SCRIPT)  # otherwise the first EVAL stores it, even if it is refused

    def note(self, text: str) -> None:
        with Path(self.cluster.dir, "requests.log").open("a", encoding="utf-8") as log:
            print(text, file=log)

    def check_alive(self) -> None:
        for node in self.cluster.nodes:
            node.check_alive()

    def settle(self) -> dict[str, Any]:
        """Waits until all nodes have applied their logs, and returns the leader's status.

        Comparing their digests finds what a refused write has left behind on the leader."""
        def all_have_applied() -> Any:
            statuses = [node.status() for node in self.cluster.nodes]
            return len({status[field] for status in statuses for field in ("last", "applied")}) == 1 and statuses

        statuses = wait_for(all_have_applied, interval=0.002, check=self.check_alive)
        expect_equal([status["process"] for status in statuses], self.processes, "the processes, which a restart changes")
        expect_equal(len({status["digest"] for status in statuses}), 1, "different digests")
        for node in self.cluster.nodes:
            expect_equal([line for line in node.log_text().splitlines() if OVERRUN in line], [], f"overruns at {node}")
        return statuses[0]

    def expect_unchanged(self, before: dict[str, Any], after: dict[str, Any]) -> None:
        """Each mutation raises the revision, also the setting in which a node records its capacity at any moment. The
        digest can't serve here, since it covers the time of the last entry."""
        expect_equal(after["keys"], before["keys"], "the number of keys")
        if mutations := after["revision"] - before["revision"]:
            settings = sum(self.leader.call("LOCKSTEP", "LOG", "READ", index + 1, 1).count(b"-of-node-")
                           for index in range(before["applied"], after["applied"]))
            expect(0 < mutations <= settings, "%d mutations, of which at most %d are capacities", mutations, settings)

    def send(self, step: str, commands: list[Command], form: str = "pipeline", node: Node | None = None) -> None:
        before = self.settle()
        self.step = f"{step} ({form} of {len(commands)} at node {(node or self.leader).id})"
        self.note(self.step)
        try:
            replies = exchange(node or self.leader, wrap(commands, form, self.outcomes.total()))
        except (ConnectionError, EOFError):  # a node may disconnect a client that holds too much memory
            replies = [RespError("DISCONNECTED")]
        after = self.settle()
        if "transaction" in form:
            if isinstance(replies[-1], list):
                replies = replies[-1][-len(commands):]
            else:  # a command may have been refused when it was queued
                replies = [next((reply for reply in replies if isinstance(reply, RespError)), replies[-1])]
        outcomes = ["OOM" if is_refusal(each) else each.code if isinstance(each, RespError) else "done" for each in replies]
        self.outcomes.update(set(outcomes))
        self.note(f"    {dict(collections.Counter(outcomes))} {next((r for r in replies if isinstance(r, RespError)), '')}")
        if set(outcomes) == {"OOM"} and not self.evicts:
            self.expect_unchanged(before, after)
        elif "OOM" in outcomes and len(outcomes) == len(commands):
            self.expect_no_new_keys(commands, outcomes)

    def expect_no_new_keys(self, commands: list[Command], outcomes: list[str]) -> None:
        """Where some commands were executed, a new key that only refused ones name must be absent."""
        refused, others = set(), set()
        for command, outcome in zip(commands, outcomes):
            (refused if outcome == "OOM" else others).update(
                word for word in command if isinstance(word, str) and word.startswith(NEW))
        if refused - others:
            expect_equal(self.leader.call("EXISTS", *refused - others), 0, "keys of refused commands")

    def expect_writes_after_deleting(self) -> None:
        self.step = "deleting the round's keys"
        clear(self.leader)
        with self.leader.client() as client:
            client.call("DEL", KEY, *(key for key in client.call("KEYS", BALLAST + "*")
                                      if (client.call("STRLEN", key), client.call("TTL", key)) != (BALLAST_BYTES, -1)))
        wait_for(lambda: self.leader.once("SET", KEY, "x" * 10000), what="a write to work again", check=self.check_alive)
        self.leader.call("DEL", KEY)

    def expect_no_overruns(self) -> None:
        self.settle()
        for node in self.cluster.nodes:
            expect_equal(node.info().get("admission_overruns"), "0", f"admission_overruns of {node}")

    def restart(self) -> None:
        """The nodes load their snapshots and apply their logs again, under the same limits."""
        self.step = "the restart"
        before = self.settle()
        self.cluster.kill_all()
        self.cluster.start()
        self.processes = [node.status()["process"] for node in self.cluster.nodes]
        self.expect_unchanged(before, self.settle())


def wrap(commands: list[Command], form: str, number: int) -> list[Command]:
    """`number` makes the ids of IDMP unique."""
    def guard(i: int) -> Command:
        return ["IDMP", "test", f"{number}-{i}", "EX", 86400] if "IDMP" in form else []

    if "transaction" in form:
        return [["MULTI"], *filter(None, [guard(0)]), *commands, ["EXEC"]]
    if "script" in form:
        commands = [["EVAL", SCRIPT, 1, KEY, *(word for command in commands for word in (len(command), *command))]]
    return [guard(i) + command for i, command in enumerate(commands)]


class Round:
    def __init__(self, run: Run, setup: Setup, family: Family, rng: random.Random) -> None:
        self.run, self.family, self.rng = run, family, rng
        self.arguments = Arguments(random.Random(rng.random()), lambda *command: read(run.leader, *command),
                                   width=rng.choice((1, 1, 40, 900)), offset_max=64 * MB)
        self.arguments.n_ballast = setup.n_ballast
        self.arguments.n_spillable = 1 if family is FAMILIES["search"] else 1000
        # What limits the time is the number of elements, so a value with tiny ones has fewer bytes.
        self.value_bytes = 4 * MB if "<text>" in family.grow else min(4 * MB, 40000 * (self.arguments.width + 24))

    def draw(self, template: str, times: int, size: int, key: str = KEY) -> list[Command]:
        """Fewer times, if the payloads that the server gives are large."""
        commands = self.arguments.fill_in(template, size, key)
        payload = sum(len(word) for word in commands[-1] if isinstance(word, bytes))
        for _ in range(1, min(times, REQUEST_BYTES_MAX // (1 + payload))):
            commands += self.arguments.fill_in(template, size, key)
        return commands

    def build(self, key: str, times: int, size: int) -> list[Command]:
        return self.draw(self.family.seed, 1, 1, key) + self.draw(self.family.grow, times, size // times, key)

    def fill(self, free_bytes: int) -> None:
        self.run.step = f"filling all memory but {free_bytes} bytes"
        self.run.note(self.run.step)
        keys: list[str] = []
        while read(self.run.leader, "SETRANGE", key := f"drawn:filler:{len(keys)}", FILLER_BYTES - 1, "x"):
            keys.append(key)
            self.run.settle()
        self.run.leader.call("DEL", key, *keys[:free_bytes // FILLER_BYTES])

    def prepare(self) -> None:
        run, arguments = self.run, self.arguments
        run.leader.call("CONFIG", "SET", "database-limits", "", "maxmemory-policy", "noeviction")
        run.evicts = False
        for key in (KEY, OTHER):
            run.send("a large value", self.build(key, self.family.steps, self.value_bytes))
        copies = [["COPY", SPILLABLE + "0", f"{SPILLABLE}{i}"] for i in range(1, arguments.n_spillable)]
        run.send("spillable values", self.build(SPILLABLE + "0", 1, 2800) + copies + [["COPY", KEY, "drawn:original"]])
        present = run.leader.call("KEYS", BALLAST + "*")
        missing = [key for key in arguments.all_ballast() if key.encode() not in present]
        run.send("ballast", [["SETRANGE", key, BALLAST_BYTES - 1, "x"] for key in missing])
        self.fill(free_bytes=self.rng.choice((2, 8, 16, 32)) * MB)
        rule, space = self.rng.choice(("none", "none", "none", "limits", "eviction")), self.rng.choice((2, 8)) * MB
        run.note(f"width {arguments.width}, rule {rule}")
        if rule == "limits":
            used = int(run.leader.info("memory")["mem_logical"])
            run.leader.call("CONFIG", "SET", "database-limits", f"0={used + space},1={space}")
        elif rule == "eviction":
            run.evicts = True
            run.leader.call("CONFIG", "SET", "maxmemory-policy", self.rng.choice(("volatile-lru", "allkeys-lru")))

    def send(self, step: str, commands: list[Command], forms: tuple[str, ...] = FORMS) -> None:
        form = self.rng.choice(forms)
        if any(len(command) > SCRIPT_ARGUMENTS_MAX or command[0].startswith(NOT_IN_SCRIPTS) for command in commands):
            form = form.replace("script", "transaction")
        if commands[0][0] in GUARDS:
            form = "pipeline"
        if any(command[0].startswith(NOT_WITH_IDMP) for command in commands):
            form = form.removeprefix("IDMP ")
        self.run.send(step, commands, form, self.rng.choice(self.run.cluster.nodes))

    def send_template(self, template: str) -> None:
        """A template that takes another key or name each time may be repeated until it would pass the hard limit."""
        multiplies = any(word in template for word in ("<new>", "<name>", "<ballast>", "<spillable>", "<document>"))
        times = self.rng.choice((1, 12, 200) if multiplies and "FT." not in template else (1, 1, 4))
        largest = REQUEST_BYTES_MAX if "<text>" in template else self.value_bytes
        size = self.rng.choice((1000, largest // 8, largest))
        self.send(f"{template}, {size} bytes", self.draw(template, times, max(1, size // times)))

    def send_small_writes_and_copies(self) -> None:
        """No single command is large, and the source of the copies does not exist before the request."""
        copiers = [each for each in self.family.templates if "<key>" in each and "<new>" in each and "STORE" in each]
        template, source = self.rng.choice([*copiers, "COPY <key> <new>"]), NEW + "source"
        width, self.arguments.width = self.arguments.width, 900
        commands = self.build(source, 3000, 3000 * 900) + self.draw(template.replace("<other>", "<key>"), 100, 1, source)
        self.arguments.width = width
        self.send(f"small writes, then {template}", [each for each in commands if each[0] not in ("FT.CREATE", "FUNCTION")],
                  ("transaction",) * 4 + FORMS)

    def make_space(self) -> None:
        """Otherwise most requests would meet a full node, or an empty value."""
        with self.run.leader.client() as client:
            delete(client, NEW + "*")
            client.call("SELECT", 1)
            delete(client, NEW + "*")
        self.run.send("the original value", [["COPY", "drawn:original", KEY, "REPLACE"]])

    def play(self, general: list[str]) -> None:
        self.prepare()
        self.send_small_writes_and_copies()
        self.make_space()
        templates = self.family.templates + general
        self.rng.shuffle(templates)
        for template in templates:
            self.send_template(template)
            if self.rng.random() < 0.6:
                self.make_space()
        templates = [template for template in templates if not template.startswith(GUARDS)]
        mixture = [command for template in self.rng.choices(templates, k=12) for command in self.draw(template, 1, 20000)]
        self.send("a mixture of " + " ".join(command[0] for command in mixture), mixture)


@contextlib.contextmanager
def limited_cluster(setup: Setup) -> Iterator[Cluster]:
    if sanitizer():
        raise Skip("a sanitizer needs all address space")
    # Followers learn of a commit by a heartbeat, and the test waits for that after each request.
    flags = ["--election-timeout-ms", 2000, "--heartbeat-ms", 10, "--hand-over-when-slow", "no"]
    cluster = Cluster(len(setup.limits), flags=flags)
    for node, limit in zip(cluster.nodes, setup.limits):
        own = ["--tier-dir", node.dir + "-tier", "--tier-size", "600mb"] if setup.has_tiering and limit == SMALL else []
        node.argv = lambda flags=(), argv=node.argv, limit=limit, own=own: [
            "prlimit", f"--data={limit}", "--core=0", *argv([*own, *flags])]
    with cluster:
        if cluster.leader() is not cluster.nodes[0]:
            cluster.leader().call("LOCKSTEP", "TRANSFER", 1)
        yield cluster


def run_seed(setup: Setup, seed: int, names: list[str]) -> collections.Counter[str]:
    general = random.Random(seed).sample(ANY_TYPE.templates, len(ANY_TYPE.templates))
    with limited_cluster(setup) as cluster:
        run = Run(cluster)
        try:
            for name in names:
                run.note(f"round {name}")
                share = general[list(FAMILIES).index(name) % 4::4]
                Round(run, setup, FAMILIES[name], random.Random(f"{seed} {name}")).play(share)
                if name == names[-1]:
                    run.leader.call("CONFIG", "SET", "maxmemory-policy", "noeviction")
                    run.expect_no_overruns()
                    run.restart()
                run.expect_writes_after_deleting()
            run.expect_no_overruns()
        except Exception:
            print(f"LOCKSTEP_TEST_SEEDS={seed} LOCKSTEP_TEST_FAMILIES={name} failed at or after: {run.step}")
            run.check_alive()
            raise
        return run.outcomes


def run_seeds(setup: Setup) -> str:
    seeds, chosen = os.environ.get("LOCKSTEP_TEST_SEEDS"), os.environ.get("LOCKSTEP_TEST_FAMILIES")
    first, _, last = (seeds or "1").partition("-")
    outcomes: collections.Counter[str] = collections.Counter()
    for seed in range(int(first), int(last or first) + 1):
        names = list(FAMILIES if seeds else setup.families)
        random.Random(seed).shuffle(names)  # the restart meets the data of the last round
        outcomes += run_seed(setup, seed, chosen.split(",") if chosen else names)
    expect(chosen or outcomes["OOM"] > 0, "no request has reached the limit: %s", outcomes)
    return ", ".join(f"{count} {outcome}" for outcome, count in outcomes.most_common())


@test
def drawn_writes_end_no_node_without_tiering() -> str:
    others = tuple(name for name in FAMILIES if name not in TIERED.families)
    return run_seeds(Setup((SMALL, SMALL), has_tiering=False, n_ballast=8, families=others))


@test
def drawn_writes_end_no_node_with_tiering() -> str:
    return run_seeds(TIERED)


@test
def drawn_writes_end_no_small_follower() -> str:
    """Only the follower has tiering, so values that are in the leader's memory are cold there."""
    return run_seeds(Setup((LARGE, LARGE, SMALL), has_tiering=True, n_ballast=180, families=("bitmap", "list")))
