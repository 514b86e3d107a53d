"""The cluster knows its newest restore point, and warns when the next one is overdue."""

import shutil
import time
from pathlib import Path

import browser
import test_audit
from cluster import HOST, Cluster, RespError, wait_for
from harness import Skip, cluster_test, expect, expect_equal, expect_error, test
from shards import insist, sharded_test
from test_backup import RestoredCluster, addr, run
from test_console import document, photograph
from test_health import metrics, page
from test_invariants import PATIENT, health_port, wait_shown, wait_status
from test_releases import history_of
from test_shard_backup import address

HOUR_S = 3600
PLACE = '/mnt/secret "<b>é\r\nplace'


def snapshot(node, *words):
    return insist(lambda: node.once("LOCKSTEP", "SNAPSHOT", *words))


def refusal(node, *words):
    try:
        snapshot(node, *words)
    except RespError as error:
        return str(error)
    return ""


def note(node, age_s, place=PLACE):
    """The next point is due after an hour. Gives the time of this one."""
    point_s = int(time.time()) - age_s
    snapshot(node, "NOTE", place, history_of(node), point_s * 1000, HOUR_S * 1000)
    return point_s


def wait_point(nodes, point_s):
    for node in nodes:
        wait_for(lambda node=node: int(node.info()["restore_point_time"]) == point_s, what=f"{node} to know {point_s}")


def warns(node):
    return b"restore-point" in node.call("LOCKSTEP", "WARNINGS")


@test
def a_notice_shows_everywhere_and_changes_no_data():
    """Without the slow log: the console shows its arguments to a user who may read it."""
    with health_port() as port, Cluster(1, flags=["--health-port", port, "--slowlog-log-slower-than", -1]) as cluster:
        node = cluster.nodes[0]
        expect_equal((metrics(port)["lockstep_restore_point_age_seconds"], warns(node)), (-1, False), "without a service")
        expect("restore point" not in run("status", "--addr", addr(cluster), *PATIENT), "status names a point")
        before = node.status()["last"]
        for _ in range(50):
            note(node, 0)
        expect(node.status()["last"] < before + 10, "the log has more entries than those of the start")
        expect(not warns(node), "a new point is overdue")
        point_s = note(node, 3 * HOUR_S)
        expect("3 h old" in wait_shown(port, "restore-point")["title"], "the title has no age")
        report = wait_status(addr(cluster), 0, "restore-point")["restore_point"]
        expect_equal({report["time_s"], document(port)["restore_point_s"]}, {point_s}, "the time")
        expect_equal({report["age_s"] // HOUR_S, metrics(port)["lockstep_restore_point_age_seconds"] // HOUR_S}, {3},
                     "the age")
        expect("newest restore point: 3h0" in run("status", "--addr", addr(cluster), *PATIENT), "status has no age")
        expect("secret" not in str([page(port, "/metrics"), document(port), node.info()]), "the place is public")
        expect_equal(snapshot(node, "REPOSITORIES"), [[PLACE.encode(), point_s * 1000, HOUR_S * 1000]], "the list")
        note(node, -HOUR_S, "s3://other")
        expect(not warns(node) and node.status()["restore_point_s"] <= time.time(), "a second place, with a fast clock")
        snapshot(node, "FORGET", "s3://other")
        snapshot(node, "NOTE", PLACE, history_of(node), 0, 0)
        expect_equal(wait_shown(port, "restore-point")["title"], "No restore point is left.", "the title")
        snapshot(node, "FORGET", PLACE)
        expect(not warns(node), "a forgotten repository is overdue")


@test
def a_rehearsal_shows_everywhere():
    def report(rehearsal_s, deadline_ms):
        snapshot(node, "NOTE", PLACE, history_of(node), now_s * 1000, HOUR_S * 1000, rehearsal_s * 1000, deadline_ms)

    with health_port() as port, Cluster(1, flags=["--health-port", port]) as cluster:
        node, now_s = cluster.nodes[0], int(time.time())
        report(0, (now_s + HOUR_S) * 1000)
        expect_equal(metrics(port)["lockstep_rehearsal_age_seconds"], -1, "before the first one")
        expect(b"rehearsal" not in node.call("LOCKSTEP", "WARNINGS"), "the first one is overdue")
        report(now_s - 3 * HOUR_S, (now_s - HOUR_S) * 1000)
        node.stop()
        cluster.start()
        expect("overdue" in wait_shown(port, "rehearsal")["title"], "the title")
        shown = wait_status(addr(cluster), 0, "rehearsal")["rehearsal"]
        expect_equal({shown["time_s"], document(port)["rehearsal_s"]}, {now_s - 3 * HOUR_S}, "the time")
        expect_equal({shown["age_s"] // HOUR_S, metrics(port)["lockstep_rehearsal_age_seconds"] // HOUR_S}, {3}, "the age")
        expect("rehearsal of a restore: 3h0" in run("status", "--addr", addr(cluster), *PATIENT), "status has no age")
        report(now_s, 1)
        wait_for(lambda: "has failed" in wait_shown(port, "rehearsal")["title"], what="the failure")


@cluster_test(1)
def a_notice_of_a_daily_backup_does_not_hide_a_dead_service(cluster):
    node = cluster.nodes[0]
    point_s = note(node, 3 * HOUR_S)
    snapshot(node, "NOTE", "/daily", history_of(node), (point_s + HOUR_S) * 1000, 48 * HOUR_S * 1000)
    expect(warns(node), "the service is not missed")
    snapshot(node, "FORGET", PLACE)
    expect(not warns(node), "the daily backup is overdue")


@test
def a_notice_shows_in_a_browser():
    if browser.missing():
        raise Skip("%s is not installed: ./dev deps browser" % browser.missing())
    with health_port() as port, Cluster(1, flags=["--health-port", port]) as cluster, browser.Browser() as window:
        note(cluster.nodes[0], 3 * HOUR_S)
        window.open(f"http://{HOST}:{port}/")
        wait_for(lambda: "restore point is 3 h old, from" in window.text(), what="the section on backups")
        expect("SNAPSHOT FORGET" in window.text(), "the page has no remedy")
        photograph(window, "restore-point")


@cluster_test(3)
def a_notice_outlives_all_processes_and_reaches_nodes_that_were_down(cluster):
    absent, asked = cluster.followers()
    absent.kill()
    point_s = note(asked, 2 * HOUR_S)
    cluster.kill_all()
    run("verify", asked.dir)
    Path(absent.dir, "repositories").write_text("damaged")
    cluster.start()
    wait_point(cluster.nodes, point_s)
    absent = cluster.leader()
    absent.stop()
    wait_for(lambda: warns(cluster.wait_leader()), what="the next leader to warn")
    snapshot(cluster.leader(), "FORGET", PLACE)
    absent.start().wait_up()
    wait_point(cluster.nodes, 0)


@cluster_test(1)
def a_notice_is_not_for_another_history(cluster):
    def expect_ignorant(new):
        history_of(new)
        for history in (old, 0):
            expect("another history" in refusal(new, "NOTE", PLACE, history, point_s * 1000, 1), "a late notice is taken")
        expect_equal(snapshot(new, "REPOSITORIES"), [], "the repositories")

    node, path = cluster.nodes[0], Path(cluster.dir, "backup")
    old, point_s = history_of(node), note(node, 0)
    run("backup", path, "--addr", addr(cluster))
    with RestoredCluster(1, path) as restored:
        expect_ignorant(restored.nodes[0])
    node.kill()
    file = Path(node.dir, "repositories").rename(Path(cluster.dir, "repositories"))
    shutil.rmtree(node.dir)
    Path(node.dir).mkdir()
    shutil.move(file, node.dir)
    cluster.start()
    expect_ignorant(node)


@sharded_test((2, 2), regions=("eu", "us"))
def a_notice_reaches_all_shards_and_regions(cluster):
    further = cluster.shard("s1").nodes[0]
    wait_point(cluster.nodes, note(cluster.first.nodes[1], 2 * HOUR_S))
    wait_for(lambda: warns(further), what="the other shard to warn")
    codes = [warning["code"] for warning in wait_status(address(further), 0, "restore-point")["warnings"]]
    expect_equal(codes.count("restore-point"), 1, "the warnings")
    with further.client() as client:
        expect_error(client, "NOTLEADER", "LOCKSTEP", "SNAPSHOT", "FORGET", PLACE)
    snapshot(cluster.first.nodes[0], "FORGET", PLACE)
    wait_point(cluster.nodes, 0)


@cluster_test(1)
def a_notice_is_checked_and_does_not_fill_the_audit_log(cluster):
    test_audit.start(cluster)
    node = cluster.nodes[0]
    history = history_of(node)
    for words in (("", history, 1, 1), ("a\0b", history, 1, 1), ("x" * 4096, history, 1, 1), ("a", "x", 1, 1),
                  ("a", history, -1, 1), ("a", history, 1, "x")):
        expect(refusal(node, "NOTE", *words).startswith("ERR"), "%r is taken", words)
    with node.client() as client:
        for _ in range(3):
            client.call("LOCKSTEP", "SNAPSHOT", "MARK")
            note(node, 0, "/a")
            snapshot(node, "REPOSITORIES")
    snapshot(node, "FORGET", "/a")
    test_audit.wait_line(node, "backup", arguments=["FORGET", "/a"])
    expect_equal([line["details"]["arguments"][0] for line in test_audit.lines_of(test_audit.path_of(node), "backup")],
                 ["MARK", "FORGET"], "the audit log")
    expect("no repository is known" in refusal(node, "FORGET", "/a"), "a wrong place is forgotten")
