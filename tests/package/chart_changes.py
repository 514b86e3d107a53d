"""A running release follows a changed value, or the chart refuses before it changes anything."""

import re

from harness import expect, expect_equal
from helm_release import SINGLE, Release
from on_kubernetes import CHART, kubernetes_test

STOP_S_MAX = 90  # a pod that hangs waits for an hour


@kubernetes_test()
def chart_scales_voters(kube):
    """All pods vote, so hosts can be drained. No upgrade, rollback, stop or new installation drops a member's pod."""
    release = Release(kube, "replicas=4")
    with release.writes() as writer:
        release.change("replicas=5")
        expect_equal(len(release.voters()), 5, "voters")
        kube.wait(lambda: all(release.evict(number, dry_run=True) for number in range(5)), "each pod to be evictable")
        release.follow(release.expect_refused("member remove 5", rollback=1), only="delete secret")
        release.follow(release.expect_refused("member remove 4", "replicas=3"))
        release.change("replicas=3")
        release.follow(release.expect_refused("data-lockstep-3", "replicas=4"))
        release.change("replicas=4")
        expect_equal(release.voters()["lockstep-3"], 6, "the new node's id")
    release.change("replicas=0")
    release.expect_refused("replicas=4", "replicas=1")
    kube.helm("uninstall", "lockstep")
    expect("claim data-lockstep-3" in kube.helm("install", "lockstep", CHART, check=False).stdout, "a member gets no pod")
    return str(writer)


@kubernetes_test()
def chart_shrinks_below_its_founders_and_rolls_back(kube):
    """The new pods begin with the ids of removed founders."""
    release = Release(kube)
    with release.writes():
        release.follow(release.expect_refused("member remove 2", "replicas=1"))
        release.change("replicas=1")
        release.expect_refused("initialNodes", "shards=2")
        kube.kubectl("delete", "pvc", "data-lockstep-1", "data-lockstep-2")
        kube.helm("rollback", "lockstep", 1)
        release.settle()
    expect_equal(sorted(release.voters().values()), [1, 4, 5], "voters")


@kubernetes_test()
def chart_applies_options(kube):
    """Cluster-wide options follow upgrades and rollbacks, in all shards. Wrong and fixed ones are refused."""
    release = Release(kube, *SINGLE, "shards=2")

    def expect_option(name, value):
        for suffix in ("", "-shard-1"):
            kube.wait(lambda: release.client(suffix).call("CONFIG", "GET", name)[1] == value, f"{name} {value}", timeout=30)

    release.lockstep("cli", "CONFIG", "SET", "databases", 4)
    release.change("options.maxmemory-policy=allkeys-lru", "options.list-max-listpack-size=-3", "options.feed=true",
                   "options.notify-keyspace-events=K$", "options.election-timeout-ms=700")
    expect_option("maxmemory-policy", b"allkeys-lru")
    expect_option("feed", b"yes")
    expect('"election_timeout_ms":700' in release.lockstep("cli", "LOCKSTEP", "STATUS"), "the election timeout is the old")
    release.change("options.feed=")
    expect_option("feed", b"no")
    kube.helm("rollback", "lockstep", 1)
    release.settle()
    expect_option("maxmemory-policy", b"noeviction")
    expect_option("notify-keyspace-events", b"")
    expect_option("databases", b"4")

    kube.kubectl("create", "secret", "generic", "other", "--from-literal=password=other")
    for advice, setting in (("maxmemory-policy", "options.maxmemory-policy=lru"), ("maxclient", "options.maxclient=5"),
                            ("keep lockstep", "options.cluster-name=other"), ("keep /data/node", "options.dir=/data/new"),
                            ("initialNodes", "initialNodes=3"), ("replicas=0", "tls.enabled=true"),
                            ("together was fixed", "together={a:}"), ("feature level 12", "image.tag=0.4.0"),
                            ("CONFIG SET requirepass", "password.secretName=other"),
                            ("CONFIG SET requirepass", "password.secretName=")):
        release.expect_refused(advice, setting, "options.databases=2")
    expect_option("databases", b"4")
    release.change("replicas=0")
    release.change("replicas=1", "options.databases=3")
    expect_option("databases", b"3")
    release.lockstep("cli", "CONFIG", "SET", "requirepass", "other")
    release.expect_refused("password is outdated", "options.databases=5")


@kubernetes_test()
def chart_gets_a_password_while_stopped(kube):
    release = Release(kube, password=None)
    kube.kubectl("create", "secret", "generic", "first", "--from-literal=password=first")
    release.expect_refused("replicas=0", "password.secretName=first")
    release.change("replicas=0")
    release.change("replicas=3", "password.secretName=first")
    expect_equal(release.pod(0).run("env", "-u", "LOCKSTEP_PASSWORD", "lockstep", "cli", "GET", "k")[1], 3, "no password")


@kubernetes_test()
def chart_grows_volumes(kube):
    """The commands of the refusal enlarge all claims, and restart no pod."""
    release = Release(kube, *SINGLE, "shards=2")
    pod = release.pod(0)
    release.expect_refused("storage.size can't shrink", "storage.size=5Gi")
    release.expect_refused("storage.className", "storage.className=fixed")
    release.change("storage.size=10240Mi")
    release.follow(release.expect_refused("storage.size", "storage.size=20Gi"), only="delete statefulset")
    release.follow(release.expect_refused("patch pvc", "storage.size=20Gi"))
    release.change("storage.size=20Gi", "replicas=2")
    expect_equal([claim["status"]["capacity"]["storage"] for claim in kube.get("pvc")["items"]], ["20Gi"] * 4, "the sizes")
    expect(release.pod(0) is pod and pod.restarts == 0, "a pod has restarted")
    release.expect_refused("storage.size", rollback=1)


@kubernetes_test()
def chart_stops_with_a_pod_down(kube):
    release = Release(kube)
    for stop, start in ((lambda: release.upgrade("replicas=0"), lambda: release.upgrade("replicas=3")),
                        (lambda: kube.kubectl("scale", "statefulset/lockstep", "--replicas=0"),
                         lambda: kube.kubectl("scale", "statefulset/lockstep", "--replicas=3")),
                        (lambda: kube.helm("uninstall", "lockstep"), lambda: Release(kube))):
        with release.writes():
            kube.hold("lockstep-0")
            stop()
            kube.wait(lambda: not any(map(release.pod, range(3))), "all pods to be gone", timeout=STOP_S_MAX)
            kube.resume("lockstep-0")
            start()
            release.settle()


@kubernetes_test()
def chart_upgrades_the_last_release(kube):
    """With its values, a spare pod, and at first its image. The old chart has recorded nothing for the guard."""
    release = Release(kube, "image.tag=0.4.0", "options.maxmemory-policy=volatile-lru", chart=kube.old_chart())
    with release.writes() as writer:
        kube.helm("upgrade", "lockstep", kube.old_chart(), "--reuse-values", "--set=replicas=4")
        release.expect_refused("member remove 3", "replicas=2")
        expect("WARNING" not in release.upgrade("options.maxmemory-policy=volatile-ttl").stdout, "an old value is unknown")
        release.settle()
        release.change("image.tag=new")
        release.lockstep("upgrade")
    expect_equal(len(release.voters()), 4, "voters")
    expect("volatile-ttl" in release.lockstep("cli", "CONFIG", "GET", "maxmemory-policy"), "the option is the old one")
    return str(writer)


@kubernetes_test()
def chart_spreads_over_zones(kube):
    """While the third zone takes no pods, the third pod goes elsewhere, or waits if the spread is required."""
    third_zone = "--selector=topology.kubernetes.io/zone=zone2"
    kube.kubectl("cordon", third_zone)
    Release(kube, name="lockstep-preferred")
    release = Release(kube, "zoneSpread=required", "auth.password=misplaced", wait=False)
    kube.wait(lambda: "topology spread constraints" in str(kube.get("pods")), "a pod to wait", timeout=60)
    kube.kubectl("uncordon", third_zone)
    release.settle()
    hosts = [kube.get("node", release.pod(number).host) for number in range(3)]
    expect_equal(len({host["metadata"]["labels"]["topology.kubernetes.io/zone"] for host in hosts}), 3, "zones")
    expect(re.search("WARNING.*auth.password", release.notes) and "misplaced" not in release.notes, "%s", release.notes)


@kubernetes_test()
def chart_adds_a_region(kube):
    """As docs/guides/grow.md says. Then the second region scales, under the same guard."""
    release = Release(kube, "antiAffinity=preferred", password=None)
    us = ("lockstep", CHART, "--namespace=us")

    def wait_for_us(count):
        kube.wait(lambda: all((pod := kube.pod(f"lockstep-{i}", "us")) and pod.ready for i in range(count)), "the region")

    with release.writes():
        release.lockstep("region", "name", "eu")
        release.change("region=eu", "otherRegions={us}")
        kube.helm("install", *us, "--create-namespace", "--set=region=us,joinNamespace=default,otherRegions={default}")
        kube.wait(lambda: release.pod(0).run("lockstep", "status")[0].count(".us.svc") >= 3, "three spares")
        release.lockstep("region", "add", "us", 3)
        wait_for_us(3)
        kube.helm("upgrade", *us, "--reuse-values", "--set=replicas=4")
        wait_for_us(4)
        refused = kube.helm("upgrade", *us, "--reuse-values", "--set=replicas=3", check=False)
        expect(refused.returncode and "member remove 7" in kube.pods("lockstep-guard", "us")[0].log(), "%s", refused.stdout)
    release.expect_refused("keep eu", "region=asia")
