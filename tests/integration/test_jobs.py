"""Changes of topology that the cluster finishes without the command line."""

import json
import os
import signal
import subprocess
from pathlib import Path

import browser
from cluster import HOST, Process, lockstep_path, wait_for
from faults import ONLY_SNAPSHOTS, FaultyDisks
from growing import Growing
from harness import Skip, expect, expect_equal, expect_error, test
from merge import Merged
from shards import ShardedCluster
from test_cli import lockstep
from test_console import photograph
from test_health import HealthCluster


def jobs(cluster):
    return json.loads(cluster.run("job", "list", "--json"))["jobs"]


def records(node):
    with node.client() as client:
        return sorted(map(json.loads, client.once("LOCKSTEP", "JOB", "LIST")), key=lambda job: job["id"])


def begin(cluster, *words):
    """Starts a command, and waits for its job."""
    node = cluster.live()[0]
    before = len(records(node))
    command = Process([lockstep_path(), *words, "--addr", f"{HOST}:{node.port}"], os.path.join(cluster.dir, "command.log"))
    wait_for(lambda: len(records(node)) > before, what=f"the job of {words}")
    return command


def abandon(cluster, *words):
    """Kills the command as soon as it has a job, and the job's runner in each phase that is seen. The cluster has one node
    per region, so the first live one is the runner."""
    begin(cluster, *words).kill()
    runner, phases = cluster.live()[0], set()

    def has_ended():
        job = next(reversed(records(runner)), {})
        if job.get("kind") != " ".join(words[:2]):
            return None  # it replays its log
        if job["state"] == "running" and job.get("phase", 0) not in phases:
            phases.add(job.get("phase", 0))
            runner.kill()
            runner.start()
        return job if job["state"] != "running" else None

    job = wait_for(has_ended, what=f"the end of {words}")
    expect_equal(job["state"], "done", str(job))
    expect("done: " in cluster.run("job", "wait", job["id"]), "job wait does not confirm it")


def groups_of(node):
    return sorted(group["name"] for group in node.status()["groups"])


@test
def jobs_outlive_their_commands_and_their_runners():
    with Growing(("eu", "us"), 1) as cluster:
        eu, us = cluster.nodes
        eu.call("MSET", "cart:1", 1, "order:1", 2)
        cluster.run("region", "name", "eu")
        us.start()
        abandon(cluster, "region", "add", "us", "1")
        abandon(cluster, "group", "add", "orders", "eu")
        abandon(cluster, "prefix", "give", "order:", "orders", "--with-keys")
        abandon(cluster, "prefix", "merge", "cart:")
        abandon(cluster, "group", "repair", "orders", "2")
        expect_equal(groups_of(us), ["eu", "eu+", "orders", "us", "us+"], "groups")
        us.call("INCR", "cart:1")
        cluster.run("region", "move", "us", "eu")
        abandon(cluster, "region", "remove", "us")
        expect_equal(groups_of(eu), ["eu", "eu+", "orders", "us"], "groups after the removal")
        expect_equal([eu.call("GET", key) for key in ("cart:1", "order:1")], [b"2", b"2"], "values")


@test
def a_recovery_of_the_first_group_outlives_its_command():
    with Merged() as cluster:
        eu, us, asia = cluster.nodes
        eu.call("SET", "key", 1)
        cluster.wait_value(b"1", "GET", "key")
        cluster.wait_converged()
        eu.kill()
        abandon(cluster, "region", "recover", "--yes")
        expect_equal([node.call("INCR", "key") for node in (us, asia)], [2, 3], "the recovered key")


@test
def a_recovery_whose_runner_is_lost_moves_on_only_when_the_operator_says_so():
    """Its first restart hangs while the node opens its log file, a FIFO."""
    with Merged() as cluster:
        eu, us, asia = cluster.nodes
        log = Path(cluster.dir, "log")
        eu.restart(["--logfile", log]).wait_up()
        for key in "key", "us:key":
            eu.call("SET", key, 1)
        wait_for(lambda: all(len({node.group(name)["last"] for node in cluster.nodes}) == 1 for name in ("eu", "us")),
                 what="equal copies")
        log.unlink()
        os.mkfifo(log)
        us.kill()
        first = begin(cluster, "region", "recover", "--yes")
        wait_for(lambda: "node 1 does not answer" in first.log_text(), what="the restart")
        first.kill()
        eu.kill()
        expect("--without 1" in cluster.run("region", "recover", "--yes", "--wait", 1, code=1), "no advice")
        expect("successor" not in asia.group("eu"), "the recovery has given up a node by itself")
        cluster.run("region", "recover", "--yes", "--without", 1)
        expect_equal([asia.call("INCR", key) for key in ("key", "us:key")], [2, 2], "the recovered keys")
        expect_equal([job["state"] for job in jobs(cluster)], ["done"], "jobs")


@test
def a_recovery_spares_a_region_that_returns_before_the_confirmation():
    with Merged() as cluster:
        eu, us, asia = cluster.nodes
        uuid = eu.group("asia")["cluster"]
        us.kill()
        asia.kill()
        command = Process([lockstep_path(), "region", "recover", "--addr", f"{HOST}:{eu.port}"],
                          os.path.join(cluster.dir, "command.log"), stdin=subprocess.PIPE)
        wait_for(lambda: "Type yes" in command.log_text(), what="the question")
        asia.start()
        wait_for(lambda: eu.group("asia")["leader"] == asia.id, what="the return")
        command.popen.communicate(b"yes\n")
        expect_equal(command.wait(), 0, command.log_text())
        expect_equal([lost["group"] for lost in records(eu)[0]["lost"]], ["us"], "recovered groups")
        expect_equal(wait_for(lambda: eu.group("asia"))["cluster"], uuid, "the group asia")


@test
def a_recovery_begins_in_no_shard_before_all_are_confirmed():
    with ShardedCluster([2, 2], regions=("eu", "us")) as cluster:
        left = [shard.nodes[0] for shard in cluster.shards]
        keys = [cluster.key_in(shard, "us:") for shard in cluster.shards]
        for shard in cluster.shards:
            shard.nodes[1].kill()
        command = Process([lockstep_path(), "region", "recover", "--addr", f"{HOST}:{left[0].port}"],
                          os.path.join(cluster.dir, "command.log"), stdin=subprocess.PIPE)
        for n in 1, 2:
            wait_for(lambda n=n: command.log_text().count("Type yes") == n, what="the question")
            expect_equal([records(node) for node in left], [[], []], "jobs")
            command.popen.stdin.write(b"yes\n")
            command.popen.stdin.flush()
        wait_for(lambda: all(map(records, left)), what="both jobs")
        command.kill()
        wait_for(lambda: [job["state"] for node in left for job in records(node)] == ["done"] * 2, what="their end")
        expect_equal([left[0].call("INCR", key) for key in keys], [1, 1], "writes")


@test
def a_region_is_added_without_a_lost_node():
    with Growing(("eu", "eu", "eu", "us"), 3) as cluster:
        cluster.run("region", "name", "eu")
        cluster.nodes[2].kill()
        cluster.nodes[3].start()
        cluster.run("region", "add", "us", 1, "--without", 3)
        expect_equal(groups_of(cluster.nodes[3]), ["eu", "us"], "groups")
        for action in "wait", "cancel":
            expect("has no job" in cluster.run("job", action, "balancer", code=1), "%s has found a job", action)


@test
def a_job_waits_for_a_voter_and_others_queue_behind_it():
    with Merged(regions=("eu",), nodes=3) as cluster:
        away = cluster.followers()[0]
        away.kill()
        first = begin(cluster, "group", "add", "orders", "eu")
        wait_for(lambda: "needs its vote" in first.log_text(), what="the reason")
        first.signal(signal.SIGINT)
        expect_equal(first.wait(), -signal.SIGINT, "exit status")
        expect("continues the job" in first.log_text(), "%s", first.log_text())
        expect("lockstep job wait 1" in cluster.run("group", "add", "orders", "eu", "--wait", 0, code=1), "no attach")
        expect("job 1 (group add) comes first" in cluster.run("group", "add", "late", "eu", "--wait", 0, code=1), "queue")
        expect("running already" in cluster.run("group", "add", "orders", "ue", code=1), "a typo has changed the job")
        begin(cluster, "group", "add", "unwanted", "eu").kill()
        begin(cluster, "group", "add", "carts", "eu").kill()
        cluster.run("job", "cancel", 3)
        expect("--force" in cluster.run("job", "cancel", 1, code=1), "a job was cancelled after its commit point")
        wait_for(lambda: "Job 1 (group add) has been waiting" in cluster.run("status", code=3), what="a warning")
        expect_equal([job["reason"] for job in jobs(cluster)], ["quorum", "", "", "job"], "reasons")
        expect_equal([node.log_text().count("serving clients on") for node in cluster.live()], [1, 1], "starts")
        away.start()
        cluster.run("job", "wait", 4)
        expect_equal([job["state"] for job in jobs(cluster)], ["done", "cancelled", "cancelled", "done"], "states")
        expect_equal([groups_of(node) for node in cluster.nodes], [["carts", "eu", "orders"]] * 3, "groups")


@test
def a_job_restarts_no_node_after_a_yes_from_may_stop():
    """The user has only the permission that the question needs."""
    with Merged(regions=("eu",), nodes=3) as cluster:
        first, second, third = cluster.nodes
        first.call("ACL", "SETUSER", "hook", "on", ">secret", "+lockstep|status")

        def may_stop(node):
            return lockstep("status", "--may-stop", node.id, "--addr", f"{HOST}:{first.port}",
                            env={"LOCKSTEP_USER": "hook", "LOCKSTEP_PASSWORD": "secret"}).returncode

        wait_for(lambda: may_stop(third) == 0, what="a yes")
        command = begin(cluster, "group", "add", "orders", "eu")
        wait_for(lambda: "has just let another node stop" in command.log_text(), what="the job to wait")
        expect_equal(may_stop(second), 3, "the answer while the job is next")
        expect_equal([node.log_text().count("serving clients on") for node in cluster.nodes], [1] * 3, "starts")
        expect_equal(command.wait(timeout=120), 0, command.log_text())


@test
def the_console_shows_a_waiting_job():
    if browser.missing():
        raise Skip(f"{browser.missing()} is not installed: ./dev deps browser")
    with HealthCluster(3, regions=("eu",)) as cluster, browser.Browser() as window:
        away = cluster.followers()[0]
        away.kill()
        begin(cluster, "group", "add", "orders", "eu").kill()
        window.open(f"http://{HOST}:{cluster.health_ports[cluster.live()[0].id]}/")
        wait_for(lambda: "Job 1 (group add) has been waiting" in window.text(), what="the warning")
        expect(f"node {away.id} does not answer, and eu needs its vote" in window.text(), "no reason in: %s", window.text())
        photograph(window, "job")


@test
def a_job_that_was_cancelled_by_force_is_finished_by_its_command():
    """The restart hangs while the node opens its log file, a FIFO."""
    with Merged() as cluster:
        eu, _, asia = cluster.nodes
        log = Path(cluster.dir, "log")
        asia.restart(["--logfile", log]).wait_up()
        log.unlink()
        os.mkfifo(log)
        begin(cluster, "group", "add", "orders", "asia").kill()
        wait_for(lambda: "since its restart" in records(eu)[0].get("text", ""), what="the job to wait")
        expect("--without 3" in cluster.run("group", "add", "orders", "asia", "--wait", 0, code=1), "a repeat gave it up")
        cluster.run("job", "cancel", 1, "--force")
        expect("half done" in cluster.run("job", "wait", 1, code=1), "no word of what is left")
        with open(log, "rb"):
            asia.wait_up()
        cluster.run("group", "add", "orders", "asia")
        expect(all("orders" in groups_of(node) for node in cluster.nodes), "a node lacks the group")


@test
def a_job_stops_restarting_a_node_that_comes_back_unchanged():
    with Merged(regions=("eu", "us")) as cluster:
        us, disks = cluster.nodes[1], FaultyDisks(cluster)
        disks.restart(us)
        disks[us].set("ONLY", ONLY_SNAPSHOTS)
        disks[us].set("FAIL_WRITES", 1000000)
        expect("3 times in vain" in cluster.run("group", "add", "orders", "us", code=1), "no word of the restarts")
        expect_equal(us.log_text().count("serving clients on"), 4, "starts")
        disks[us].set("FAIL_WRITES", 0)
        cluster.run("group", "add", "orders", "us")
        expect_equal([job["state"] for job in jobs(cluster)], ["done"], "jobs")


@test
def jobs_need_the_permissions_of_their_commands():
    """A user from before there were jobs still adds groups. The cluster's own commands need no default user."""
    with Merged() as cluster, cluster.nodes[0].client() as client:
        record = {"kind": "group add", "group": "x", "region": "eu", "token": "0" * 32, "timeout_ms": 1000}
        for wrong in ("", "[]", *(json.dumps(record | field) for field in ({"kind": "x"}, {"phase": 9}, {"token": "1"}))):
            expect_error(client, "ERR", "LOCKSTEP", "JOB", "SUBMIT", wrong)
        for name, denied in ("old", "-lockstep|job"), ("weak", "-lockstep|recover"), ("admin", "-get"):
            client.call("ACL", "SETUSER", name, "on", ">secret", "~*", "+@all", denied)
        client.call("AUTH", "weak", "secret")
        expect_error(client, "NOPERM", "LOCKSTEP", "JOB", "SUBMIT", json.dumps(record))
        client.call("ACL", "SETUSER", "default", "off", "-@all")
        for user, words in ("old", "group add one us"), ("admin", "group add two us"), ("admin", "job list --json"):
            done = lockstep(*words.split(), "--addr", f"{HOST}:{cluster.nodes[0].port}",
                            env={"LOCKSTEP_USER": user, "LOCKSTEP_PASSWORD": "secret"})
            expect_equal(done.returncode, 0, done.stderr)
        expect_equal([job["command"] for job in json.loads(done.stdout)["jobs"]], ["group add two us"], "jobs")
