"""The command line sees one cluster, from any node: node names, `status`, `upgrade` and `top` with shards."""

import contextlib
import json
import os
import pty
import subprocess

from cluster import PATIENCE, Cluster, wait_for
from harness import Skip, expect, expect_equal, test, undisturbed
from shards import ShardedCluster, sharded_test
from test_backup import LOCKSTEP, run
from test_cli import lockstep
from test_fake_cluster import LEADER, fake_cluster
from test_hostile_server import bulk
from test_shard_tools import address
from test_tenants_isolated import OLDER
from test_upgrade import NEW_LEVEL, NEXT, OLD_LEVEL

PATIENT = ("--timeout-ms", 30000)


def run_json(*words, code=0):
    """Progress goes to standard error."""
    done = lockstep(*words, "--json")
    expect_equal(done.returncode, code, "exit code of %s: %s%s" % (words, done.stdout, done.stderr))
    return json.loads(done.stdout)


def at_terminal(*words, typed=""):
    """The exit code of `lockstep`, and what the terminal shows."""
    ours, theirs = pty.openpty()
    with open(ours, "r+b", buffering=0) as terminal:
        terminal.write(typed.encode())
        with subprocess.Popen([LOCKSTEP, *map(str, words)], stdin=theirs, stdout=theirs, stderr=theirs) as process:
            os.close(theirs)
            shown = b""
            try:
                while more := terminal.read(4096):
                    shown += more
            except OSError:  # the other end is closed
                pass
            return process.wait(PATIENCE), shown.decode()


@sharded_test((3, 3), divide=False)
def a_name_reaches_its_shard_and_a_bare_id_asks(cluster):
    first, second = (("--addr", address(shard)) for shard in cluster.shards)

    def members():
        shards = run_json("member", "list", "--all", *second)["shards"]
        return " ".join(member["name"] for shard in shards for member in shard["members"])

    def transfer():
        name = "%d.s1" % cluster.shards[1].followers()[0].id
        expect_equal(run_json("transfer", name, *first, *PATIENT)["name"], name, "the new leader")

    undisturbed(cluster.shards[1], transfer)
    cluster.shards[1].nodes[2].kill()
    for answer in ("y\n", "\n", "3\n", "2.s1\n", "\x04"):
        code, shown = at_terminal("member", "remove", 3, *first, typed=answer)
        expect(code == 1 and "3.first" in shown and "3.s1" in shown and "down" in shown, "after %r: %s", answer, shown)
    expect("The shards are: first s1" in run("member", "remove", "3.blue", *first, code=1), "an unknown shard")
    for bad in ("3.", ".s1", "0.s1", "3.S1", "3.s1.x", "1k.s1", "3." + "s" * 33):
        run("member", "remove", bad, *first, code=2)
    expect_equal(members(), "1.first 2.first 3.first 1.s1 2.s1 3.s1", "members")

    code, shown = at_terminal("member", "remove", 3, *first, typed="3.s1\n")
    expect(code == 0 and "done: remove 3.s1" in shown, "after the full name: %s", shown)
    expect_equal(run_json("member", "remove", "3.first", *second)["name"], "3.first", "the removed node")
    expect("done: remove 2\n" in run("member", "remove", 2, *first), "a script is not asked")
    expect_equal(members(), "1.first 1.s1 2.s1", "members")
    expect("2.s1 " in at_terminal("member", "list", *first)[1], "a terminal gets all shards")


def wait_healthy(*addr):
    wait_for(lambda: lockstep("status", *addr, *PATIENT).returncode == 0, what="a healthy cluster")


@sharded_test((1, 1), divide=False)
def upgrade_changes_no_shard_until_all_are_ready(cluster):
    if not os.path.exists(NEXT):
        raise Skip("no %s" % NEXT)
    old, addr = cluster.first.binary, ("--addr", address(cluster.first), *PATIENT)

    def install(*binaries):
        for shard, binary in zip(cluster.shards, binaries):
            shard.binary = binary
            shard.nodes[0].restart()
        wait_healthy(*addr)

    def warns():
        report = json.loads(lockstep("status", "--json", *addr).stdout)
        return "upgrade" in [warning["code"] for warning in report["warnings"]]

    for binaries, late in (((old, NEXT), "1.first"), ((NEXT, old), "1.s1")):
        install(*binaries)
        expect("node %s runs version" % late in run("upgrade", *addr, code=1), "the old node is not named")
        expect_equal([node.status()["feature_level"] for node in cluster.nodes], [OLD_LEVEL] * 2, "levels")
    install(NEXT, NEXT)
    cluster.first.nodes[0].call("LOCKSTEP", "UPGRADE", NEW_LEVEL)  # as after an interruption
    expect(warns(), "no warning of the unfinished upgrade")
    expect_equal(run_json("upgrade", *addr)["groups"][1], {"shard": "s1", "group": "", "was": OLD_LEVEL}, "the rest")
    wait_for(lambda: not warns(), what="the end of the warning")


@test
def ledgers_do_not_move_to_a_shard_that_is_not_upgraded():
    """An older version may still start there, and would take the ledger for damage."""
    if not os.path.exists(OLDER):
        raise Skip("no %s" % OLDER)
    with ShardedCluster((1,), starts=False) as cluster:
        behind, today = cluster.first, cluster.first.binary
        behind.binary = OLDER
        cluster.start()
        behind.binary = today
        behind.nodes[0].restart()
        behind.wait_serving()
        ahead = cluster.add_shard()
        cluster.move("0-8191", ahead)
        cluster.move("0-99", behind)
        ledger = cluster.key_in(ahead)
        ahead.nodes[0].call("LEDGER.OPEN", ledger, "bank", "NOFLOOR")
        cluster.move("100-8191", behind, wait=False)
        wait_for(lambda: "lower feature level" in ahead.nodes[0].log_text() or cluster.status()["state"] == "idle",
                 what="the move to end")
        expect("run `lockstep upgrade`" in ahead.nodes[0].log_text(), "the move was not aborted")
        run("upgrade", "--addr", address(behind), *PATIENT)
        wait_for(lambda: cluster.status()["state"] == "idle", what="the balancer to end its work")
        cluster.move("100-8191", behind)
        expect_equal(behind.nodes[0].call("EXISTS", ledger), 1, "ledgers")


@test
def ledgers_are_not_given_to_a_group_that_is_not_upgraded():
    if not os.path.exists(OLDER):
        raise Skip("no %s" % OLDER)
    for n_shards in (1, 2):
        with ShardedCluster((1,), starts=False, regions=["eu"]) as cluster:
            first, today = cluster.first, cluster.first.binary
            first.binary = OLDER
            first.start()
            run("group", "add", "orders", "eu", "--addr", address(first), *PATIENT)
            first.binary = today
            first.nodes[0].restart()
            first.wait_serving()
            if n_shards == 2:
                cluster.add_shard()
            node = first.nodes[0]
            node.call("LOCKSTEP", "UPGRADE", 12, "GROUP", "eu")
            wait_for(lambda node=node: node.status()["feature_level"] == 12, what="the upgrade of one group")
            node.call("LEDGER.OPEN", "o:books", "bank", "NOFLOOR")
            give = ("prefix", "give", "o:", "orders", "--with-keys", "--addr", address(first))
            refused = lockstep(*give, "--wait", 2)
            expect(refused.returncode != 0 and "run `lockstep upgrade`" in refused.stderr, "not refused: %s" % refused)
            expect_equal(node.call("EXISTS", "o:books"), 1, "ledgers after the refusal")
            run("upgrade", "--addr", address(first), *PATIENT)
            run(*give)
            expect_equal(node.call("EXISTS", "o:books"), 1, "ledgers")


@contextlib.contextmanager
def fake_shards(blue, state="up", warnings=(), of_first=()):
    """A healthy first shard, and one with nodes of these fields (None: down). Gives --addr of the first."""
    listed, own = ({"LOCKSTEP WARNINGS": bulk(json.dumps(each))} for each in (of_first, warnings))
    with fake_cluster(*((listed, {"shard": "first", **fields}) for fields in (LEADER, {}, {}))) as first, \
            fake_cluster(*(None if fields is None else (own, {"shard": "blue", **fields}) for fields in blue)) as second:
        rows = [{"name": name, "state": how, "ranges": "0-16383" if name == "first" else "",
                 "nodes": [{"id": i, "address": at} for i, at in enumerate(nodes.split(","), 1)]}
                for name, how, nodes in (("first", "up", first), ("blue", state, second))]
        listed["LOCKSTEP SHARD STATUS"] = bulk(json.dumps({"state": "idle", "shards": rows}))
        yield "--addr", first, *PATIENT


@test
def status_judges_the_other_shard():
    for blue, state, problem in (((LEADER, {}, {}), "up", ""),
                                 ((LEADER, {}, None), "up", "node 3.blue: cannot connect"),
                                 ((None, None, None), "up", "no leader in shard blue"),
                                 ((LEADER, {}, {"role": "loading"}), "up", "node 3.blue does not follow"),
                                 ((LEADER, {}, {"shard": "green"}), "up", "node 3.green answers there"),
                                 ((LEADER, {}, {"shard": ""}), "up", "node 3.blue does not answer as a part"),
                                 ((LEADER, {}, {}), "down", "the cluster lists it as down")):
        with fake_shards(blue, state) as addr:
            report = run_json("status", *addr, code=3 if problem else 0)
            expect(problem in " ".join(report["problems"]), "problems: %s", report["problems"])
            expect_equal([node["name"] for node in report["all_nodes"][2:]], ["3.first", "1.blue", "2.blue", "3.blue"],
                         "nodes")
            expect_equal([node["id"] for node in report["nodes"]], [1, 2, 3], "the nodes of the shard that was asked")
    of_old_node = {"severity": "critical", "code": "disk", "node": 2, "title": "The disk of node 2 is full."}
    with fake_shards(({**LEADER, "spares": [{"address": "h:1"}]}, {}, {}), warnings=[of_old_node]) as addr:
        shown = run("status", *addr)
        expect("critical in shard blue: The disk" in shown and "spare of shard blue: h:1" in shown, "status: %s", shown)


@test
def status_prefers_a_shards_own_warnings_to_its_last_report():
    """The first shard repeats a warning from the start of blue, and has no link to one of its nodes."""
    of_first = [{"severity": "critical", "code": "refused", "shard": "blue", "node": 1},
                {"severity": "warning", "code": "node-down", "shard": "blue", "node": 2}]
    for blue, codes in (((LEADER, {}, {}), ["node-down"]), (({}, None, None), ["refused", "node-down"]),
                        ((None, None, None), ["refused", "node-down"])):
        with fake_shards(blue, of_first=of_first) as addr:
            report = run_json("status", *addr, code=0 if LEADER in blue else 3)
            expect_equal([warning["code"] for warning in report["warnings"]], codes, "the warnings")


@test
def may_stop_asks_the_shard_of_the_name():
    """The chart's hook gives a bare id, and must not wait for another shard."""
    with fake_shards((LEADER, {}, None)) as addr:
        for name, code in (("2.blue", 3), ("3.blue", 0), ("2.first", 0), (2, 0), ("2.green", 1)):
            run("status", "--may-stop", name, *addr, code=code)


@sharded_test((1, 1))
def top_counts_the_requests_of_all_shards(cluster):
    key, calls = cluster.key_in(cluster.shards[1]), 0
    argv = [LOCKSTEP, "top", "--json", "--count", 0, "--interval", 0.1, "--sort", "requests", *PATIENT]
    with subprocess.Popen([*map(str, argv), "--addr", address(cluster.first)], stdout=subprocess.PIPE) as top:
        def counted():
            nonlocal calls
            sample = json.loads(top.stdout.readline())
            calls += sum(row["calls"] for row in sample["commands"] if row["command"] == "strlen")
            return calls >= 50 and sample

        try:
            expect_equal(json.loads(top.stdout.readline())["requests_per_s"], 0, "the load of an idle cluster")
            with cluster.shards[1].nodes[0].client() as client:
                client.pipeline([("STRLEN", key)] * 50)
            expect_equal((wait_for(counted, what="the requests")["nodes"][0]["name"], calls), ("1.s1", 50), "the busiest")
            cluster.first.nodes[0].kill()
            wait_for(lambda: "no leader in shard first" in counted()["problems"], what="a sample without the seed")
        finally:
            top.kill()
    expect("NOT HEALTHY" in run("top", "--interval", 0.1, "--addr", address(cluster.shards[1]), *PATIENT, code=3), "text")


@test
def changes_print_the_new_state_as_json():
    with Cluster(2, regions=("eu", "us")) as cluster:
        addr = ("--addr", address(cluster))
        expect("orders:" in json.dumps(run_json("prefix", "give", "orders:", "us", *addr)), "the list of prefixes")
        groups = run_json("group", "set", "us", "reads", "everywhere", *addr, *PATIENT)["groups"]
        expect_equal([group["reads"] for group in groups], ["home", "everywhere"], "the groups")
    with ShardedCluster(divide=False) as cluster:
        moved = run_json("shard", "move", "0-9", "s1", "--addr", address(cluster.first))
        expect_equal(moved["shards"][1]["ranges"], "0-9", "the slots")


@sharded_test((2, 2), regions=("eu", "us"), divide=False)
def region_recover_takes_and_prints_names(cluster):
    """Its advice to run it again --without a bare id would give up a node of the shard of --addr."""
    cluster.shards[1].nodes[1].kill()
    recover = ("region", "recover", "--addr", address(cluster.first), *PATIENT)
    run(*recover, "--without", "2.s1,2.first", code=2)
    wait_for(lambda: "(node 2.s1)" in " ".join(at_terminal(*recover, "--without", "2.s1", typed="no\n")[1].split()),
             what="the question about the lost group")
