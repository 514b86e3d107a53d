"""What INFO, the metrics, lockstep trace, lockstep status and the console show of tiering."""

import json
import os
import subprocess
import time

import browser
from cluster import HOST, sanitizer, wait_for
from harness import Skip, expect, expect_equal, test, undisturbed
from shards import ShardedCluster
from test_backup import LOCKSTEP, addr, run
from test_health import HealthCluster, metrics
from test_hung_disk import LIBRARY, Disk
from test_trace import NAMES, PHASES, STEADY

VALUE = b"v" * 4000
HANG_S = 0.3


def tier_flags(directory):
    return ["--tier-dir", os.path.join(directory, "tier"), "--tier-size", "128mb", "--tier-spill-all", "yes"]


def start_tiered(node, *flags):
    """Restarts the node. Its scratch disk can hang."""
    if not os.path.exists(LIBRARY) or sanitizer():
        raise Skip("needs %s, which can't be preloaded in front of a sanitizer" % LIBRARY)
    disk = Disk(node)
    node.stop()
    node.start(tier_flags(node.cluster.dir) + list(flags),
               dict(os.environ, LD_PRELOAD=LIBRARY, HUNG_DISK_CONTROL=disk.path,
                    HUNG_DISK_DIR=os.path.realpath(os.path.join(node.cluster.dir, "tier"))))
    node.cluster.wait_serving()
    return disk


def make_cold(node, *keys):
    for key in keys:
        node.call("SET", key, VALUE)
    node.wait_applied(node.cluster.leader().status()["applied"])
    wait_for(lambda: int(node.info("tiering")["tier_cold_keys"]) == node.status()["keys"], what="all values to be cold")


def phases_while_hung(disk, node, command, key, *arguments):
    """The disk hangs from before the command is sent to `node` until HANG_S later."""
    make_cold(disk.node, key)
    with node.client() as client:
        disk.hang()
        try:
            client.send(command, key, *arguments)
            time.sleep(HANG_S)  # the delay that is to be measured
        finally:
            disk.hang(False)
        client.read()
    return wait_for(lambda: [each["phases_us"] for each in json.loads(node.call("LOCKSTEP", "TRACE"))
                             if each["key"] == key and each["command"] == command.lower()], what="the sample")[0]


def warnings(cluster):
    done = subprocess.run([LOCKSTEP, "status", "--addr", addr(cluster), "--json"], capture_output=True, check=False)
    return {each["code"]: each for each in json.loads(done.stdout)["warnings"]}


@test
def info_metrics_and_the_console_show_cold_values():
    with HealthCluster(1) as cluster:
        node, port = cluster.nodes[0], cluster.health_ports[1]
        expect(not [name for name in [*node.info(), *metrics(port)] if "tier_" in name], "figures without tiering")
        cluster.flags += tier_flags(cluster.dir)
        node.stop()
        cluster.start()
        make_cold(node, *("k%d" % i for i in range(1000)))
        for i in range(100):
            expect_equal(node.call("GET", "k%d" % i), VALUE, "a value")

        def settled():
            info, values = node.info(), metrics(port)
            return info["tier_cold_keys"] == "1000" and values["lockstep_tier_cold_keys"] == 1000 and (info, values)

        info, values = wait_for(settled, what="all values to be cold")
        for name, value in (("cold_bytes", 1000 * len(VALUE)), ("capacity_bytes", 64 << 20)):
            expect_equal((int(info["tier_" + name]), values["lockstep_tier_" + name]), (value, value), name)
        expect_equal((info["tier_cold_lookups"], info["tier_disk_state"]), ("100", "ok"), "lookups and the state")
        expect_equal(float(info["tier_cold_lookup_percent"]), round(1e4 / int(info["tier_lookups"]), 2), "their share")
        wait_for(lambda: int(node.info()["tier_reads"]) >= 100 and metrics(port)["lockstep_tier_read_seconds_total"] > 0
                 and min(int(node.info()["tier_%s_bytes" % name]) for name in ("written", "disk_used")) >= 4000000,
                 what="the counters of the disk")
        expect(int(info["used_memory_dataset"]) < 4000000 < int(info["mem_logical"]) < int(info["maxmemory"]), "%r", info)

        def reads_from_disk():
            node.call("GET", "k%d" % next(numbers))
            now = json.loads(node.call("LOCKSTEP", "OVERVIEW"))["nodes"][0].get("now")
            return now and 0 < now["cold_lookups"] <= now["lookups"] and now["cold_bytes"] > 3000000

        numbers = (i % 1000 for i in range(100, 1 << 30))
        wait_for(reads_from_disk, what="the console's figures")
        if not browser.missing():
            with browser.Browser() as window:
                window.open("http://%s:%d/" % (HOST, port))
                wait_for(lambda: "3.8 MiB of 64.0 MiB" in window.text() and "scratch" in window.text(), what="the table")
                expect_equal(window.complaints(), [], "errors in the browser")


@test
def trace_shows_the_scratch_disk():
    """Of the node itself, of the leader, and of another shard."""
    with ShardedCluster([1, 3], flags=STEADY) as cluster:
        shard = cluster.shards[1]
        tiered = shard.nodes[0]
        disk = start_tiered(tiered)

        def expect_scratch(node, command, *arguments):
            """On a busy machine, a command may arrive only after the disk is back."""
            def delayed():
                phases = phases_while_hung(disk, node, command, cluster.key_in(shard, next(NAMES)), *arguments)
                return phases.get("scratch", 0) > HANG_S * 1e6 / 2 and phases

            phases = wait_for(delayed, what="%s at %r to wait for the scratch disk" % (command, node))
            expect_equal(list(phases), PHASES + ["scratch"], "the phases")

        def attempt():
            expect_scratch(tiered, "GET")
            for node in (tiered, shard.followers()[0], cluster.first.nodes[0]):
                expect_scratch(node, "APPEND", "x")

        wait_for(lambda: shard.leader() is tiered or not shard.leader().once("LOCKSTEP", "TRANSFER", tiered.id),
                 what="the node with tiering to lead")
        shard.wait_leader(everywhere=True)
        cluster.wait_up()
        undisturbed(shard, attempt)
        expect("execution scratch  request" in run("trace", "--addr", addr(shard)), "no column")


@test
def status_names_a_scratch_disk_that_hangs():
    with HealthCluster(3) as cluster:
        node = cluster.nodes[0]
        disk = start_tiered(node, "--health-port", str(cluster.health_ports[1]))
        make_cold(node, "a")
        disk.hang()
        try:
            found = wait_for(lambda: (each := warnings(cluster)).get("scratch-disk", {}).get("severity") == "critical"
                             and each, what="the warning", interval=0.5)
            expect_equal(found["scratch-disk"]["title"], "The scratch disk of node 1 hangs.", "the title")
            expect("hung-disk" not in found, "the data disk is blamed: %r", found)
            expect_equal(node.info("tiering")["tier_disk_state"], "stalled", "the state")
            wait_for(lambda: metrics(cluster.health_ports[2])['lockstep_warnings_by_code{code="scratch-disk"}'] == 1,
                     what="the metric of the alert")
        finally:
            disk.hang(False)
        wait_for(lambda: "scratch-disk" not in warnings(cluster), what="the warning to end", interval=0.5)
