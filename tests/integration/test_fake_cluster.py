"""What the operator's tools say of clusters in states that are hard to bring about. The nodes are not real: each answers
LOCKSTEP STATUS, and what a test adds."""

import contextlib
import itertools
import json
import os
import tempfile

from cluster import HOST
from harness import expect, expect_equal, test
from test_cli import lockstep
from test_hostile_server import HostileServer, bulk

CONFIRM = "LOCKSTEP STATUS LINEARIZABLE"  # in `replies`: an iterator over the errors that precede the status


class FakeNode:
    """A member. `fields` replace those of its status, `replies` maps the begin of a command to its reply, to an iterator
    over its replies, or to a function of the command's words. A field may be an iterator, too."""

    def __init__(self, nodes, number, replies, **fields):
        self.nodes = nodes
        self.id = number
        self.replies = replies
        self.fields = fields
        self.server = HostileServer(self._answer)
        self.address = "%s:%d" % (HOST, self.server.port)

    def _answer(self, words):
        if words[:2] == ["LOCKSTEP", "STATUS"]:
            if words[2:] == ["LINEARIZABLE"] and (refusal := next(self.replies.get(CONFIRM, iter(())), None)):
                return refusal
            members = [{"id": node.id, "voter": True, "address": node.address,
                        "connected": node.id in self.fields.get("linked", ())} for node in self.nodes]
            fields = {name: next(value) if hasattr(value, "__next__") else value for name, value in self.fields.items()}
            return bulk(json.dumps({"id": self.id, "role": "follower", "cluster": "0" * 32, "term": 2, "leader": 1,
                                    "commit": 9, "applied": 9, "last": 9, "pid": 1, "uptime_ms": 1,
                                    "local_reads": "yes", "peer_port": 1, "feature_level": 1, "feature_level_max": 1,
                                    "refused_by": 0, "refused_why": "", "members": members, **fields}))
        command = " ".join(words)
        reply = next((reply for begin, reply in self.replies.items() if command.startswith(begin)), b"-ERR unknown\r\n")
        return reply if isinstance(reply, bytes) else reply(words) if callable(reply) else next(reply)


@contextlib.contextmanager
def fake_cluster(*nodes):
    """Members 1, 2, ... with these (replies, fields); None: it is down. Gives the value of --addr."""
    made = []
    for number, node in enumerate(nodes, 1):
        replies, fields = node or ({}, {})
        made.append(FakeNode(made, number, replies, **fields))
    for node, given in zip(made, nodes):
        if given is None:
            node.server.__exit__()
    try:
        yield ",".join(node.address for node in made)
    finally:
        for node in made:
            node.server.__exit__()


def digest(text, formula=1):
    """The reply to LOCKSTEP DIGEST."""
    return {"LOCKSTEP DIGEST": b"*3\r\n:9\r\n" + bulk(text) + b":%d\r\n" % formula}


LEADER = {"role": "leader"}


@test
def without_a_majority_no_node_is_called_wrong():
    """`check` finds two nodes with different data, and the third one is down: it tells to remove none."""
    with fake_cluster((digest("a" * 16), LEADER), (digest("b" * 16), {}), None) as addr:
        done = lockstep("check", "--addr", addr)
        expect_equal(done.returncode, 1, "exit code: %s%s" % (done.stdout, done.stderr))
        expect_equal(done.stdout.count("differs from others"), 2, "both differ: %s" % done.stdout)
        expect("Remove none." in done.stdout and "member remove" not in done.stdout, "the advice: %s", done.stdout)
    with fake_cluster((digest("a" * 16), LEADER), (digest("b" * 16), {}), (digest("b" * 16), {})) as addr:
        done = lockstep("check", "--addr", addr)
        expect_equal([line.split()[-1] for line in done.stdout.splitlines()[2:5]], ["DIFFERS", "most", "most"], "verdicts")
        expect("member remove" in done.stdout, "the advice: %s", done.stdout)
    with fake_cluster((digest("a" * 16), LEADER), (digest("b" * 16, formula=2), {}), (digest("a" * 16), {})) as addr:
        done = lockstep("check", "--addr", addr)
        expect_equal(done.returncode, 3, "exit code with two versions: %s" % done.stdout)


@test
def check_does_not_wait_for_writes_that_never_come():
    """The log grows whenever `check` watches it, and never as far as `check` then expects."""
    late = b"-TRYAGAIN the entry was not applied\r\n"
    last = [9]

    def growing():
        while True:
            last[0] += 1
            yield last[0]

    reached = {"LOCKSTEP DIGEST": lambda words: digest("a" * 16)["LOCKSTEP DIGEST"] if int(words[2]) <= last[0] else late}
    for follower, code in ((reached, 0), ({"LOCKSTEP DIGEST": late}, 3)):
        with fake_cluster((reached, {**LEADER, "last": growing()}), (follower, {})) as addr:
            done = lockstep("check", "--addr", addr)
            expect_equal(done.returncode, code, "exit code: %s%s" % (done.stdout, done.stderr))


def in_groups(**roles):
    """The fields of a node that has these groups."""
    each = {"home": "eu", "survives": "node", "reads": "home", "leader": 1, "term": 2, "commit": 9, "applied": 9, "last": 9,
            "members": [{"id": number, "region": "eu", "voter": True} for number in (1, 2, 3)]}
    return {"groups": [{"name": name, "role": role, **each} for name, role in roles.items()]}


def expect_status(code, *fields):
    with fake_cluster(*(({}, each) for each in fields)) as addr:
        done = lockstep("status", "--addr", addr)
        expect_equal(done.returncode, code, "exit code of status: %s%s" % (done.stdout, done.stderr))


@test
def status_waits_for_a_node_that_loads():
    """Its exit code says whether the next host may restart: each node leads or follows, in each group."""
    expect_status(0, LEADER, {}, {"role": "learner"})
    for role in ("loading", "candidate", "removed", "down"):
        expect_status(3, LEADER, {}, {"role": role})
    well = {"eu": "follower", "us": "leader"}
    first = {**LEADER, **in_groups(eu="leader", us="follower")}
    expect_status(0, first, in_groups(**well), in_groups(eu="follower", us="learner"))
    expect_status(3, first, in_groups(**well), in_groups(eu="follower", us="loading"))
    expect_status(3, first, in_groups(**well), in_groups(eu="follower"))
    expect_status(3, first, in_groups(eu="follower", us="follower"), in_groups(eu="follower", us="learner"))


@test
def a_group_that_the_first_node_lacks_is_not_forgotten():
    """Node 1 was down when the group us was added. `check` compares that group, too, and `upgrade` raises its level."""
    without, has = in_groups(eu="leader"), in_groups(eu="follower", us="leader")
    for group in has["groups"]:
        group["feature_level"] = 1
    without["groups"][0]["feature_level"] = 1
    replies = {**digest("a" * 16), "LOCKSTEP UPGRADE": b"-ERR not now\r\n"}
    with fake_cluster((replies, {**LEADER, **without}), (replies, has), (replies, has)) as addr:
        done = lockstep("check", "--addr", addr)
        expect_equal(done.returncode, 3, "exit code of check: %s%s" % (done.stdout, done.stderr))
        expect("us at entry 9" in done.stdout, "the group us: %s", done.stdout)
        expect("it does not have this group" in done.stdout, "what is missing: %s", done.stdout)
        done = lockstep("upgrade", "--addr", addr)
        expect("us: feature level 1" in done.stdout, "the group us: %s%s", done.stdout, done.stderr)


@test
def a_leader_that_replays_its_log_removes_no_shard() -> None:
    """It names no shard yet, and can't confirm its status."""
    replays = b"-CLUSTERDOWN the log is being replayed\r\n"
    with tempfile.TemporaryDirectory() as directory:
        with open(directory + "/position", "w") as file:
            file.write("shards\n0 5 0 1 0 0\n1 5 16384 1 0 0\n")
        refusals = iter([replays] * 2)
        with fake_cluster(({CONFIRM: refusals}, LEADER)) as addr:
            done = lockstep("feed", "--position", file.name, "--addr", addr)
        expect_equal(list(refusals), [], "refusals that the feed has not waited for")
        expect("was removed" in done.stderr, "once the leader confirms it: %s", done.stderr)
        replies = {CONFIRM: itertools.repeat(replays), "LOCKSTEP SNAPSHOT REPOSITORIES": b"*0\r\n"}
        with fake_cluster((replies, LEADER)) as addr:
            done = lockstep("autobackup", directory + "/repository", "--once", "--timeout-ms", "500", "--addr", addr)
        said = done.stdout + done.stderr
        expect("being replayed" in said, "autobackup takes the first shard for the whole cluster: %s", said)


@test
def a_backup_asks_further_seeds_if_the_first_knows_no_shards() -> None:
    """The first one may be cut off, with a copy from before the second shard."""
    ask, shards = "LOCKSTEP SNAPSHOT SHARDS", b"*1\r\n*4\r\n:0\r\n" + bulk("first") + bulk("") + b":0\r\n"
    with tempfile.TemporaryDirectory() as place, fake_cluster(({ask: b"*0\r\n"}, {}), ({ask: shards}, {})) as addr:
        done = lockstep("backup", place + "/to", "--exactly", "--addr", addr)
    expect("of a sharded cluster" in done.stderr, "the backup says: %s", done.stderr)


@test
def a_backup_waits_for_a_node_that_has_just_joined():
    """Such a node has the data a moment before it knows the users, and refuses until then."""
    loading = b"-LOADING Redis is loading the dataset in memory\r\n"
    for command in ("backup", "archive"):
        replies = {"LOCKSTEP SNAPSHOT TAKE": iter([loading, loading, b"-ERR the third answer\r\n"])}
        with tempfile.TemporaryDirectory() as place, fake_cluster((replies, LEADER)) as addr:
            done = lockstep(command, os.path.join(place, "to"), "--addr", addr)
            expect("the third answer" in done.stderr, "%s says: %s", command, done.stderr)


@test
def upgrade_fails_while_the_leader_is_old():
    """The followers know a level that the leader does not: the upgrade is not finished."""
    newer = {"feature_level_max": 2}
    with fake_cluster(({}, LEADER), ({}, newer), ({}, newer)) as addr:
        done = lockstep("upgrade", "--addr", addr)
        expect_equal(done.returncode, 1, "exit code: %s%s" % (done.stdout, done.stderr))
        expect("node 1, the leader, runs an older version" in done.stderr, "it says: %s", done.stderr)


@test
def repair_asks_who_leads_after_a_refused_transfer():
    """Whatever the words of the refusal: after an election the repair goes on, and without one it ends."""
    def refusals(group):
        group["term"] += 1
        yield b"-ERR after an election\r\n"
        yield from itertools.repeat(b"-ERR for good\r\n")

    leader, follower = in_groups(eu="leader"), in_groups(eu="follower")
    replies = {"LOCKSTEP TRANSFER": refusals(leader["groups"][0])}
    with fake_cluster((replies, {**LEADER, **leader}), ({}, follower), ({}, follower)) as addr:
        done = lockstep("group", "repair", "eu", 1, "--addr", addr)
        expect("not done yet: for good" in done.stderr, "it says: %s", done.stderr)


@test
def a_node_may_stop_unless_that_takes_the_majority():
    """`status --may-stop`, which the chart asks before a pod ends."""
    leader, well, loading = ({}, {**LEADER, "commit": 5000, "last": 5000}), ({}, {"last": 5000}), ({}, {"role": "loading"})
    lagging = ({}, {"last": 4999})
    catching_up = ({}, {"last": itertools.count(4999)})
    eu = ({}, {**LEADER, **in_groups(eu="leader", us="follower")})
    us = ({}, in_groups(eu="follower", us="leader"))
    for code, node, nodes in ((0, 2, (leader, well, well)), (3, 2, (leader, well, None)), (3, 1, (leader, well, loading)),
                              (3, 2, (leader, well, lagging)), (0, 3, (leader, well, lagging)),
                              (0, 2, (leader, well, catching_up)),
                              (0, 2, (leader, well, well, well, None)), (0, 1, (well, None, None)), (0, 2, (leader, well)),
                              (3, 1, (eu, us, ({}, in_groups(eu="follower", us="loading"))))):
        with fake_cluster(*nodes) as addr:
            done = lockstep("status", "--may-stop", node, "--addr", addr)
            expect_equal(done.returncode, code, "exit code for node %d:\n%s%s" % (node, done.stdout, done.stderr))


@test
def no_node_may_stop_while_that_cannot_be_told():
    leader, well, alone = ({}, LEADER), ({}, {}), ({}, {"role": "candidate", "leader": 0})
    mute = ({}, {"role": None})  # it runs, and gives no status
    starting = ({}, {"role": "loading", "members": []})
    for code, node, nodes in ((3, 1, (leader, mute, mute)), (3, 1, (well, mute, mute)), (3, 1, (alone, mute, None)),
                              (3, 2, (leader, mute, None)), (0, 3, (leader, well, mute)),
                              (3, 1, (leader, None, None)), (3, 1, (({}, {"linked": (2, 3)}), None, None)),
                              (3, 1, (alone, ({}, {"role": "loading"}), None)), (3, 2, (leader, well, alone)),
                              (3, 2, (leader, alone, None)), (3, 2, (({}, {**LEADER, "change_pending": True}), well, well)),
                              (3, 2, (starting, None, None)), (0, 1, (starting, None, None)),
                              (3, 4, (alone, alone, None)), (0, 4, (leader, well, None))):
        with fake_cluster(*nodes) as addr:
            done = lockstep("status", "--may-stop", node, "--addr", addr)
            expect_equal(done.returncode, code, "exit code for node %d:\n%s%s" % (node, done.stdout, done.stderr))


@test
def two_leaders_are_a_fault_only_if_each_has_a_quorum():
    """They have no history ids, as before feature level 10."""
    later = ({}, {**LEADER, "term": 3, "leader": 2})
    deposed = {CONFIRM: itertools.repeat(b"-CLUSTERDOWN no quorum\r\n")}
    for replies, code in ((deposed, 0), ({}, 3)):
        with fake_cluster((replies, LEADER), later, ({}, {})) as addr:
            done = lockstep("status", "--addr", addr)
            expect_equal((done.returncode, "both lead" in " ".join(done.stdout.split())), (code, code == 3), done.stdout)
            expect_equal(lockstep("status", "--may-stop", 3, "--addr", addr).returncode, code, "exit code of --may-stop")
