"""Scenario "repository-requests": those of `lockstep autobackup` to object storage, with some restore points and with ten
times as many. Each page of a listing has one name here and 1,000 in Amazon S3, so the repositories cost as much to list
as those of 7 and 70 days with the default options."""

import time
from typing import Any

from cluster import Cluster, wait_for
from places import Bucket

UPLOADS = (60, 600)
PAGE = 1


def write_until(place: Bucket, condition: Any) -> None:
    wait_for(lambda: place.cluster.leader().call("INCR", "n") and condition(), 3600, "the service's progress", 0.05)


def requests_per_hour(place: Bucket) -> float:
    """From the beginning of one periodic audit to that of the next, with an upload each second."""
    def begins_audit(handler: Any) -> None:
        prefix = handler.query.get("prefix", [""])[0]
        handler.server.page = PAGE if prefix.count("/") > 1 else 1000  # leases
        if prefix.endswith("points/") and "continuation-token" not in handler.query:
            audits.append((time.monotonic(), len(place.storage.requests)))

    audits: list[tuple[float, int]] = []
    place.storage.faults.append(begins_audit)
    service = place.service("--upload-every", "1s", "--point-every", "100ms")
    write_until(place, lambda: len(audits) >= 4)  # the start lists the points three times
    service.stop()
    place.storage.faults.clear()
    place.storage.page = 1000
    return 3600 * (audits[3][1] - audits[2][1]) / (audits[3][0] - audits[2][0])


def run(args: Any, say: Any) -> int:
    rates = []
    with Cluster(1, flags=args.flag) as cluster, Bucket(cluster) as place:
        for uploads in UPLOADS:
            say(f"filling the repository with {uploads} uploads")
            service = place.service("--upload-every", "100ms")
            write_until(place, lambda uploads=uploads: len(place.files("points/")) >= uploads)
            service.stop()
            files = len(place.files())
            rates.append(requests_per_hour(place))
            print(f"{uploads} uploads, {files} files: {rates[-1]:,.0f} requests per hour", flush=True)
    print(f"ratio: {rates[1] / rates[0]:.2f}")
    return 0
