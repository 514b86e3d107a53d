"""What operators see of transactions across shards."""

import contextlib
import json

import browser
from cluster import HOST, free_ports, release_ports, wait_for
from harness import expect, expect_equal, expect_error
from shards import key_slot, sharded_test
from test_backup import run
from test_cluster_health import wait_warning
from test_health import metrics
from test_shard_backup import address


@sharded_test([1, 1])
def status_shows_crossing_requests_and_locked_slots(cluster):
    ports = free_ports(1)
    cluster.move("0-99", cluster.add_shard("blue", flags=["--health-port", str(ports[0])]))
    first, silent, blue = cluster.nodes
    a, b, c = (cluster.key_in(shard) for shard in cluster.shards)
    for command in (["MSET", a, 1, c, 1], ["MGET", a, c], ["GET", a], ["GET", c]):
        blue.call(*command)
    expect_equal(metrics(ports[0])["lockstep_cross_shard_requests_total"], 2, "requests across shards")
    expect(int(first.info()["coordinator_batches"]) > 0, "the coordinator has counted no batch")

    def locks(name):
        return blue.status()["cross_shard"][name]

    def is_locked_for_good():
        """The coordinator waits for the silent shard's vote, and is paused before it gives up."""
        first.resume()
        clients.enter_context(first.client()).send("MSET", a, 2, b, 2, c, 2)
        wait_for(lambda: locks("locked_slots"), what="a prepared batch")
        first.pause()
        wait_for(lambda: locks("locked_s") or not locks("locked_slots"), what="the lock to age or end")
        return locks("locked_s")

    silent.pause()
    with contextlib.ExitStack() as clients:
        wait_for(is_locked_for_good, what="a lock to last")
    first.kill()
    silent.resume()
    wait_warning(blue, "slots-locked", "1 slot of shard blue")
    with blue.client() as client:
        client.once("READMODE", "stale", 200)
        expect_error(client, "TRYAGAIN", "CLUSTER", "COUNTKEYSINSLOT", key_slot(c))
    text = run("status", "--addr", address(blue), code=3)
    expect(all(part in text for part in ("crossed shards", "Locked slots in shard blue: 1, waiting")), "%s", text)
    told = json.loads(run("status", "--json", "--addr", address(blue), code=3))["sharding"]
    expect_equal((told["crossing"], told["shards"][2]["locked_slots"]), (2, 1), "the JSON")
    expect(metrics(ports[0])["lockstep_shard_locked_seconds"] >= 3, "the age of the lock")
    if not browser.missing():
        with browser.Browser() as window:
            window.open("http://%s:%d/" % (HOST, ports[0]))
            wait_for(lambda: all(part in window.text() for part in ("1 locked for", "crossed shards")), what="the console")
    first.start()
    wait_for(lambda: int(blue.info()["shard_slots_locked"]) == 0, what="the lock to end")
    release_ports(ports)
