"""What operators do with shards and see of them: `lockstep shard`, the balancer, metrics and the console."""

import json
import signal
import subprocess

import browser
from cluster import CALM, HOST, PATIENCE, RespError, free_ports, lockstep_path, release_ports, wait_for
from harness import Skip, expect, expect_equal, expect_error, test
from shards import SLOTS, ShardedCluster, key_slot, parse_slots, sharded_test
from test_cli import lockstep
from test_console import document, photograph
from test_health import metrics, page

VALUE = "v" * 20000


def address(node):
    return "%s:%d" % (HOST, node.port)


def shard(node, code, *words, saying="", stdin=""):
    """Runs `lockstep shard`, which must end with that code and print that text. Returns its standard output."""
    run = lockstep("shard", "--addr", address(node), *words, stdin=stdin)
    said = " ".join((run.stdout + run.stderr).split())
    expect(run.returncode == code and saying in said, "lockstep shard %r: exit code %d: %s", words, run.returncode, said)
    return run.stdout


def rows(cluster):
    return {row["name"]: row for row in cluster.status()["shards"]}


def column(cluster, name):
    return [row[name] for row in cluster.status()["shards"]]


def fill(node, count):
    with node.client() as client:
        for first in range(0, count, 100):
            client.write_all([("SET", "k%d" % i, VALUE) for i in range(first, first + 100)])


def expect_filled(cluster, count):
    for each in cluster.shards:
        slots = cluster.slots_of(each)
        with each.leader().client() as client:
            for key in ("k%d" % i for i in range(count) if key_slot("k%d" % i) in slots):
                expect_equal(client.call("STRLEN", key), len(VALUE), "the length of " + key)


def wait_state(cluster, state):
    return wait_for(lambda: (status := cluster.status())["state"] == state and status, what="the balancer to be " + state)


@sharded_test([2], flags=CALM)  # a new leader would plan again
def shards_are_added_balanced_and_removed_from_the_command_line(cluster):
    node, second, third = cluster.first.followers()[0], cluster.new_shard("b"), cluster.new_shard("c")
    new = address(second.nodes[0])
    fill(node, 1500)
    shard(node, 0, "status", saying="has one shard")
    shard(node, 1, "rebalance", saying="only one shard")
    shard(node, 1, "add", "b", new, stdin="n\n", saying="No node has counted")
    for name in "b", "first":
        shard(node, 2, "add", name, saying="has no pool")
    shard(node, 1, "add", "B!", new, "--yes", saying="lower-case letters")
    shard(node, 1, "add", "first", new, "--yes", saying="another shard has this name")
    shard(node, 1, "add", "b", address(node), "--yes", saying="--shard-of")
    expect_equal(cluster.status()["shards"], [], "the shards after all refusals")

    shard(node, 0, "check", "--seconds", 1, saying="2 of 2 nodes")
    for each in cluster.first.nodes:
        each.call("LOCKSTEP", "SHARD", "CHECK", "START", 600)
        each.call("MGET", "a", "b")
        each.call("MGET", "{a}1", "{a}2")
    counted = json.loads(shard(node, 0, "check", "--seconds", 0, "--json"))
    expect_equal([(row["command"], row["count"]) for row in counted["slow_commands"]], [("mget", 2)], "the slow requests")
    shard(node, 0, "add", "b", new, stdin="y\n", saying="2 mget: keys of several slots")
    shard(node, 0, "add", "b", new, saying="is part of the cluster")
    shard(node, 1, "add", "c", new, saying="already, as shard b")
    shard(second.nodes[0], 0, "add", "c", address(third.nodes[0]))

    plan = json.loads(shard(node, 0, "rebalance", "--dry-run", "--json"))
    expect_equal((plan["by"], [move["target"] for move in plan["moves"]]), ("memory", ["b", "c"]), "the plan")
    expect_equal(column(cluster, "slots"), [SLOTS, 0, 0], "the slots after a dry run")
    shard(node, 0, "rebalance")
    expect_equal(column(cluster, "ranges")[1:], [move["ranges"] for move in plan["moves"]], "the slots")
    expect(all(480 <= keys <= 520 for keys in column(cluster, "keys")), "uneven keys: %r", column(cluster, "keys"))
    shard(node, 0, "rebalance", "--dry-run", saying="nothing would move")
    shard(node, 0, "move", "0-9,100", "c")
    expect(parse_slots("0-9,100") < cluster.slots_of(third), "the slots were not moved")
    expect("\n1.b " in lockstep("status", "--addr", new).stdout, "lockstep status shows no shards")
    told = json.loads(lockstep("status", "--json", "--addr", new).stdout)["sharding"]
    expect_equal((told["own"], len(told["shards"])), ("b", 3), "the shards in lockstep status")

    shard(node, 1, "move", "16384", "c", saying="slots are numbers")
    shard(node, 1, "move", "1", "d", saying="no shard of this name")
    shard(node, 1, "remove", "first", saying="can't be removed")
    for words in (["remove", "b", "--dry-run"], ["remove"], ["rebalance", "--by", "luck"], ["add", "d"], ["shuffle"], []):
        shard(node, 2, *words)
    with node.client() as client:
        for words in (["ADD", "d", "0" * 32, 1, HOST, 0, 1], ["ADD", "d", "x"], ["REBALANCE", "LOAD", "MEMORY"], ["STOP", 1],
                      ["CHECK", "START", 0], ["REMOVE"] + ["b"] * 100):
            expect_error(client, "ERR", "LOCKSTEP", "SHARD", *words)

    said = shard(second.nodes[0], 0, "remove", "b", "c")
    expect(said.endswith("Shard c is retired: stop its nodes, and delete their data.\n"), "without a pool: %s", said)
    wait_for(lambda: "shard" not in node.status(), what="the cluster to be unsharded")
    expect_equal(node.call("EXISTS", *["k%d" % i for i in range(1500)]), 1500, "the keys in the only shard")


@sharded_test([3, 1], divide=False)
def a_plan_waits_for_a_shard_and_outlives_its_command_and_its_leader(cluster):
    second, leader = cluster.shards[1], cluster.first.leader()
    fill(leader, 500)
    second.nodes[0].kill()
    shard(leader, 3, "status", saying="Shard s1 has no leader that answers")
    shard(leader, 1, "rebalance", "--wait", 0, saying="shard s1 has no leader that answers")
    shard(leader, 1, "move", "1", "s1", saying="for another command")
    shard(leader, 0, "stop")
    expect_equal(cluster.status()["outcome"], "stopped", "the outcome")

    with subprocess.Popen([lockstep_path(), "shard", "--addr", address(leader), "rebalance"], stderr=subprocess.PIPE,
                          text=True) as command:
        expect_equal(command.stderr.readline(), "waiting: shard s1 has no leader that answers\n", "the first line")
        command.send_signal(signal.SIGINT)
        expect("The cluster goes on" in command.stderr.read(), "no message after Ctrl-C")
        expect_equal(command.wait(PATIENCE), 1, "the exit code")
    leader.kill()
    cluster.first.wait_leader(other_than=leader)
    wait_state(cluster, "paused")
    second.nodes[0].start()
    cluster.wait_idle()
    expect(all(240 <= keys <= 260 for keys in column(cluster, "keys")), "uneven keys: %r", column(cluster, "keys"))
    expect_filled(cluster, 500)

    lost = cluster.add_shard("lost")
    lost.nodes[0].kill()
    shard(cluster.first.leader(), 0, "remove", "lost", saying="Shard lost is retired")
    cluster.first.leader().kill()
    wait_for(lambda: second.nodes[0].shard_status()["state"] == "unknown", what="the first shard to be missed")
    shard(second.nodes[0], 3, "status", saying="Shard first has no leader")
    shard(second.nodes[0], 1, "rebalance", "--wait", 0, saying="the first shard has no leader")


@sharded_test([1, 1], divide=False)
def a_plan_without_room_fails_and_leaves_the_shard_in_service(cluster):
    node = cluster.first.nodes[0]
    fill(node, 500)
    cluster.move("8192-16383", cluster.shards[1])
    node.call("CONFIG", "SET", "maxmemory", "8mb")
    wait_for(lambda: column(cluster, "maxmemory") == [8 << 20] * 2, what="the new limit")
    shard(node, 1, "move", "0-8191", "s1", saying="shard s1 has no room")
    shard(node, 1, "remove", "s1", saying="the other shards have no room")
    wait_for(lambda: not rows(cluster)["s1"]["draining"], what="the shard to be in service")
    shard(node, 0, "status", saying="The last plan has failed: the other shards have no room")

    # The plan counts on eviction, but no key has a time to live.
    node.call("CONFIG", "SET", "maxmemory-policy", "volatile-lru")
    shard(node, 1, "remove", "s1", saying="a move from shard s1 to shard first has failed 6 times")
    expect("memory" in cluster.status()["message"], "no reason: %r", cluster.status()["message"])
    expect_equal(column(cluster, "slots"), [SLOTS // 2] * 2, "the slots")
    expect_filled(cluster, 500)


@sharded_test([2, 1], flags=CALM)
def a_slot_that_is_hot_at_a_follower_is_isolated(cluster):
    key, follower = cluster.key_in(cluster.first), cluster.first.followers()[0]
    others = [("GET", "n%d" % i) for i in range(1000) if key_slot("n%d" % i) < SLOTS // 2]
    with follower.redirect_client() as client:
        client.call("READONLY")
        client.call("READMODE", "STALE", 600000)

        def is_hot():
            replies = client.pipeline(others + [("GET", key)] * 2000)
            expect(not isinstance(replies[-1], RespError), "%r", replies[-1])
            return rows(cluster)["first"]["load"] > 500

        wait_for(is_hot, what="the load of a follower to be reported")
    cluster.first.leader().call("LOCKSTEP", "TRANSFER", follower.id)
    wait_for(lambda: cluster.first.leader() is follower, what="the follower to lead")
    shard(follower, 0, "rebalance", "--by", "load")
    expect_equal(cluster.slots_of(cluster.first), {key_slot(key)}, "the slots of the first shard")


@test
def metrics_health_and_the_console_show_shards():
    ports = free_ports(2)
    with ShardedCluster([1]) as cluster:
        node = cluster.first.nodes[0].restart(["--health-port", str(ports[0])])
        cluster.first.wait_serving()
        second = cluster.new_shard("b", flags=["--health-port", str(ports[1])])
        expect("shard" not in node.call("INFO").decode().replace("pubsubshard", ""), "INFO names shards")
        expect("sharding" not in document(ports[0]), "the console shows shards")
        wait_for(lambda: "not part of the cluster" in page(ports[1], "/ready")[1], what="the new node to be outside")
        expect_equal(document(ports[1])["warnings"][0]["code"], "shard-outside", "the warning")
        cluster.admit(second)
        wait_for(lambda: page(ports[1], "/ready")[0] == 200, what="the new node to be ready")
        fill(node, 100)
        cluster.move("0-4095", second)

        info = node.info("cluster")
        expect_equal([str(info[name]) for name in ("shards", "shard_name", "shard_slots", "shard_slots_moving")],
                     ["2", "first", "12288", "0"], "INFO")
        values = metrics(ports[0])
        expect_equal([values["lockstep_" + name] for name in ("shard_moves_total", "shards_without_leader")], [1, 0],
                     "the metrics")
        expect(values["lockstep_shard_move_sent_bytes_total"] > 10 * len(VALUE), "too few bytes were sent")
        shown = wait_for(lambda: (told := document(ports[1]).get("sharding")) and told["shards"][1]["slots"] and told,
                         what="the console to show the shards")
        expect_equal([row["ranges"] for row in shown["shards"]], ["4096-16383", "0-4095"], "the slots in the console")

        second.nodes[0].kill()
        wait_for(lambda: metrics(ports[0])["lockstep_shards_without_leader"] == 1, what="the shard to be missed")
        wait_for(lambda: document(ports[0])["warnings"][:1] and document(ports[0])["warnings"][0]["code"] == "shard-down",
                 what="a warning")
    release_ports(ports)


@test
def the_page_shows_shards():
    if browser.missing():
        raise Skip("%s is not installed: ./dev deps browser" % browser.missing())
    ports = free_ports(1)
    with ShardedCluster([1, 1], divide=False) as cluster, browser.Browser() as window:
        fill(cluster.first.nodes[0], 100)
        cluster.rebalance()
        cluster.add_shard("third", flags=["--health-port", str(ports[0])])
        cluster.move("100-2099,9000-9999", cluster.shard("third"))
        cluster.shard("s1").nodes[0].kill()
        cluster.rebalance(wait=False)
        window.open("http://%s:%d/" % (HOST, ports[0]))
        texts = ("Clients get errors. Shard s1", "Paused: shard s1", "3,000")
        wait_for(lambda: all(text in window.text() for text in texts), what="the shards on the page")
        photograph(window, "shards")
        expect_equal(window.complaints(), [], "errors in the browser")
    release_ports(ports)
