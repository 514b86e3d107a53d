"""A repository that a release has written is continued by today's service, before and after the cluster's upgrade."""

import json
import os
from unittest import mock

import places
from cluster import Cluster, lockstepd_path
from harness import expect_equal
from test_releases import history_of
from test_releases import upgrade as raise_level


def continue_in(place: places.Place, old: str) -> int:
    node, points = place.cluster.nodes[0], {}

    def record(program: str, *options: object) -> None:
        with mock.patch.object(places, "LOCKSTEP", program):
            value = node.call("INCR", "n")
            place.once(*options)
            points[place.status()["newest_point_ms"]] = {"n": str(value)}
        expect_equal(place.status()["restorable"], [{"from_ms": min(points), "to_ms": max(points)}], "the offered points")

    released = os.path.join(old, "lockstep")
    for program in (released, released, places.LOCKSTEP, released, places.LOCKSTEP):  # with a way back
        record(program)
    record(places.LOCKSTEP, "--rehearse-every", "1d")  # a release that gives no digests only postpones the rehearsal
    expect_equal(len(place.files("snapshot-")), 1, "base backups")
    node.stop()
    place.cluster.binary = lockstepd_path()
    raise_level(place.cluster.start())
    history = history_of(node)
    record(places.LOCKSTEP, "--every", "10ms", "--rehearse-every", "10ms")
    expect_equal(place.status()["rehearsal_ms"], max(points), "the rehearsed point")
    expect_equal([row["history"] for row in place.status()["histories"]], [history], "the histories")
    expect_equal({time_ms: place.restore("--to-time", time_ms) for time_ms in points}, points, "the restored keys")
    pruned = json.loads(place.run("autobackup", "--prune", "--keep", 1, "--json").stdout)
    expect_equal(pruned["oldest_point_ms"], max(points), "the oldest point after pruning")
    place.run("verify")
    return len(points)


def upgrade(old: str) -> str:
    restored = 0
    for kind in (places.Directory, places.Bucket):
        with Cluster(1, binary=os.path.join(old, "lockstepd")) as cluster, kind(cluster) as place:
            if kind is places.Bucket:
                place.storage.must_be_signed = "x-amz-"  # releases before 0.6.0 don't sign the Content-Type
            restored += continue_in(place, old)
    return f"{restored} points restored"
