"""One history and one leader per group, one owner per slot, the same protection on all nodes: a violation shows in
`lockstep status` and its exit code, in the console and in the metrics."""

import contextlib
import itertools
import json
import os
import shutil
import subprocess

from cluster import HOST, Cluster, Process, free_ports, release_ports, wait_for
from harness import expect, expect_equal, test
from shards import ShardedCluster, sharded_test
from sites import Site, configure_founders, down, found, grow, wait_met
from test_backup import LOCKSTEP, RestoredCluster, run
from test_cli import lockstep
from test_cluster_health import cluster_info, wait_health, wait_warning
from test_console import document
from test_continuity import histories
from test_founding import WAITS
from test_health import metrics, page
from test_shard_backup import restored
from test_shard_recover import recover
from test_shard_tools import address
from test_tls import Authority, cert

PATIENT = ("--timeout-ms", 30000)


@contextlib.contextmanager
def health_port():
    ports = free_ports(1)
    try:
        yield ports[0]
    finally:
        release_ports(ports)


def wait_shown(port, code):
    """Gives the warning of the console."""
    wait_for(lambda: page(port, "/metrics")[0] == 200 and metrics(port)['lockstep_warnings_by_code{code="%s"}' % code],
             what="the metric of %s" % code)
    return next(warning for warning in document(port)["warnings"] if warning["code"] == code)


def status(*hosts, code):
    return " ".join(run("status", "--addr", ",".join(host.address for host in hosts), *PATIENT, code=code).split())


def wait_status(addr, code, warning, *options):
    """Until the node that `status` asks has the warning. Gives the report."""
    def warns():
        done = lockstep("status", "--json", "--addr", addr, *PATIENT, *options)
        return done.stdout and warning in [each["code"] for each in json.loads(done.stdout)["warnings"]] and done

    done = wait_for(warns, what="status to warn of %s" % warning)
    expect_equal(done.returncode, code, "the exit code of %s" % done.stdout)
    return json.loads(done.stdout)


def empty(shard):
    shard.kill_all()
    for node in shard.nodes:
        shutil.rmtree(node.dir)
        node.start()


@test
def a_second_history_at_the_address_of_a_member():
    """An operator has run `lockstep init` while the other nodes were down, so neither cluster stops."""
    with Site(5) as site, health_port() as port:
        *founders, fourth, fifth = site.nodes
        history = found(founders, *WAITS)
        grow(founders[0], fourth, 4, "--health-port", port), grow(founders[0], fifth, 5)
        wait_met(site.nodes)
        with down([fourth, fifth]):
            for host in founders:
                host.wipe()
            twin = found(founders, *WAITS)
        expect(wait_shown(port, "two-histories")["violation"], "it is no violation")
        wait_for(fifth.history)
        for hosts in ([fifth], [founders[0], fifth]):
            shown = status(*hosts, code=3)
            expect(history in shown and twin in shown and "two clusters" in shown, "status: %s", shown)


@test
def twins_that_never_meet_are_found_through_their_addresses():
    """The founder was replaced. First it starts from a copy of its disk, with the same history; then empty."""
    with Site(2) as site:
        old, new = site.nodes
        found([old])
        copy = old.keep_disk("copy")
        old.start().wait_value("balance", b"100")
        grow(old, new, 2)
        run("transfer", 2, "--addr", old.address)
        run("member", "remove", 1, "--addr", new.address)
        old.halt()
        new.wait_value("balance", b"100")
        status(new, old, code=0)
        new.restart().wait_value("balance", b"100")  # it has dialled the removed node for a moment
        old.put_disk(copy).start().wait_value("balance", b"100")
        expect("both lead" in status(old, new, code=3), "two leaders are not named")
        old.wipe().start()
        wait_for(old.history)
        for hosts in ([old, new], [new, old]):
            expect("different histories" in status(*hosts, code=3), "two histories are not named")


def expect_two_clusters(*nodes):
    for node in nodes:
        histories(node)
    for pair in (nodes, nodes[::-1]):
        said = run("status", "--addr", ",".join(f"{HOST}:{node.port}" for node in pair), *PATIENT, code=3)
        expect("different histories" in " ".join(said.split()), "status: %s", said)


@test
def a_restored_or_recovered_cluster_is_found_beside_its_old_nodes():
    """Also beside another one from the same data. An unrelated cluster is no violation."""
    with Cluster(1) as cluster, Cluster(1) as unrelated:
        old, path = cluster.leader(), os.path.join(cluster.dir, "backup")
        histories(old)
        run("backup", path, "--addr", address(cluster))
        old.kill()
        with RestoredCluster(1, old.dir, "--accept-data-loss", command="recover") as recovered, \
                RestoredCluster(1, path) as new:
            old.start()
            for pair in itertools.combinations([cluster.leader(), recovered.leader(), new.leader()], 2):
                expect_two_clusters(*pair)
            run("status", "--addr", address(new) + "," + address(unrelated), *PATIENT)


@test
def a_restored_cluster_with_regions_and_shards_is_found_beside_its_old_nodes():
    """So is one that was made of a single group."""
    with Cluster(2, regions=("eu", "us")) as cluster:
        old, path = cluster.nodes[0], os.path.join(cluster.dir, "backup")
        histories(old)
        run("backup", path, "--addr", f"{HOST}:{old.port}")
        with restored(path, [1, 1], ("eu",)) as shards:
            expect_two_clusters(old, shards[1].nodes[0])
            both = ",".join(map(address, shards))
            wait_for(lambda: lockstep("status", "--addr", both).returncode == 0, what="one healthy cluster")
        with RestoredCluster(1, os.path.join(path, "us.snap")) as new:
            expect_two_clusters(old, new.leader())


@sharded_test((1, 1))
def a_recovered_shard_is_found_beside_its_old_nodes(cluster):
    """Without data it has no parent: it is known by its name, and gets the feature level of the first shard. An old node
    that has heard of its successor has no name, and is known as the parent."""
    def recover_to(host, *how):
        run("shard", "recover", shard.name, *how, "--to", host.dir, "--id", 1, "--nodes", "1=" + host.full_address, "--yes",
            "--addr", address(cluster.first))
        histories(host.start().wait_up())
        wait_for(lambda: lockstep("status", "--addr", address(cluster.first)).returncode == 0, what="the recovery")

    shard, first = cluster.shards[1], cluster.first.nodes[0]
    old, = shard.nodes
    histories(old)
    old.pause()
    first.kill()  # so that no link holds news for the old node
    first.start().wait_up()
    with Site(2) as site:
        second, third = site.nodes
        recover_to(second, "--empty")
        first.kill()
        old.resume()
        expect_two_clusters(second, old)
        shard.kill_all(), second.kill(), first.start().wait_up()
        recover_to(third, "--from", second.dir)
        second.start()
        wait_for(lambda: second.seen().get("shard") == "", what="the old node to hear of its successor")
        expect_two_clusters(third, second)


@test
def nodes_that_wait_for_init_or_are_refused_say_so():
    with Site(2) as site, health_port() as port:
        first, second = site.nodes
        configure_founders(site.nodes, *WAITS)
        first.options += ("--health-port", port)
        first.start()
        expect("no link to node 2" in wait_shown(port, "waiting-for-init")["text"], "the reason is missing")
        expect_equal([warning["code"] for warning in document(port)["warnings"] if warning["hurts"]], ["waiting-for-init"],
                     "what hurts")
        expect("lockstep init" in page(port)[1], "/ready does not say why")
        second.start()
        run("init", "--addr", first.address, "--wait", 120)
        wait_health(first, "degraded")  # two voters
        wait_met(site.nodes)
        first.wipe().start()
        wait_shown(port, "refused")


@test
def a_shard_that_has_lost_its_data_is_not_healthy():
    with ShardedCluster([1, 2]) as cluster, health_port() as port:
        watcher, lost = cluster.first.nodes[0].restart(["--health-port", port]), cluster.shards[1]
        cluster.wait_up()
        empty(lost)
        warning = wait_shown(port, "slots-unowned")
        expect_equal(warning["title"], "The data of shard s1 is lost: 8192 of its slots have no owner.", "the title")
        for shard in cluster.shards:
            expect(warning["title"] in wait_status(address(shard), 3, "slots-unowned")["problems"], "it is no problem")
        expect_equal(cluster_info(watcher, "state", "slots_fail"), ["fail", "8192"], "CLUSTER INFO")
        expect("lost data" in run("shard", "status", "--addr", address(cluster.first)), "shard status hides the loss")
        lost.kill_all()
        recover(cluster, lost, "--empty")
        wait_for(lambda: lockstep("status", "--addr", address(cluster.first)).returncode == 0, what="the recovery to help")


@sharded_test((2, 1))
def a_first_shard_that_has_lost_its_data_is_not_healthy(cluster):
    empty(cluster.first)
    wait_status(address(cluster.first), 3, "shard-outdated")
    run("status", "--addr", address(cluster.shards[1]), code=3)


@test
def an_unconfirmed_shard_says_so():
    with ShardedCluster([1, 1]) as cluster, health_port() as port:
        cluster.first.kill_all()
        cluster.shards[1].nodes[0].restart(["--health-port", port])
        expect("shard confirm" in wait_shown(port, "shard-unconfirmed")["steps"][-1]["command"], "the advice")


@test
def moves_break_no_invariant():
    with ShardedCluster([1, 3], divide=False) as cluster:
        lagging = cluster.shards[1].followers()[0]
        lagging.pause()
        for slots in ("0-99", "100-199", "200"):
            cluster.move(slots, cluster.shards[1])
        cluster.move("50-149", cluster.first)
        lagging.resume()

        def is_well():
            overviews = [json.loads(node.call("LOCKSTEP", "OVERVIEW")) for node in cluster.nodes]
            violations = [warning for each in overviews for warning in each["warnings"] if warning["violation"]]
            expect_equal(violations, [], "violations")
            return all(each["health"] == "ok" for each in overviews)

        wait_for(is_well, what="all nodes to be well")
        run("status", "--addr", address(cluster.first), *PATIENT)


@test
def a_node_of_another_shard_lacks_the_password():
    with ShardedCluster([1, 1]) as cluster, health_port() as port:
        first, other = cluster.nodes
        first.call("CONFIG", "SET", "requirepass", "secret")
        other.restart(["--own-default-user", "yes", "--health-port", port])
        expect_equal(wait_shown(port, "protection-differs")["title"], "Node 1.s1 asks for no password, unlike other nodes.",
                     "the title")
        done = subprocess.run([LOCKSTEP, "status", "--addr", address(cluster.first)], capture_output=True, check=False,
                              env={**os.environ, "LOCKSTEP_PASSWORD": "secret"})
        expect_equal(done.returncode, 3, "the exit code")


@test
def tls_may_differ_only_while_it_is_introduced():
    """A script that waits for `status` between two restarts must get through the rollout. A tls-port beside the plain port
    protects nothing, so it is no difference."""
    with Site(2) as site, health_port() as tls_port:
        first, second = site.nodes
        authority = Authority(os.path.join(site.dir, "certificates"), 2)
        found(site.nodes)

        def restart(host, *flags):
            host.restart([*authority.flags("node-%d" % host.id), *flags])
            for each in site.nodes:
                each.wait_value("balance", b"100")

        restart(first, "--peer-auth", "optional"), restart(second, "--peer-auth", "optional")
        restart(first, "--tls-port", tls_port)
        warnings = wait_status(first.address, 0, "tls-rollout")["warnings"]
        expect_equal([each["title"] for each in warnings if each["code"] == "tls-rollout"],
                     ["Node 2 accepts nodes without a certificate, unlike other nodes."], "the differences")
        restart(second)
        wait_for(lambda: [each["code"] for each in json.loads(first.call("LOCKSTEP", "WARNINGS"))] == ["no-spare"])

        for host, demands in ((first, "yes"), (second, "no")):
            host.halt()
            argv = host.argv([*authority.flags("node-%d" % host.id), "--tls-auth-clients", demands])
            argv[argv.index("--port")] = "--tls-port"
            host.process = Process([*argv, "--port", 0], host.log_path)
        certificate, key = authority.pair("app")
        report = wait_status(first.address, 3, "protection-differs", "--tls", "--cacert", authority.ca,
                             "--cert", certificate, "--key", key)
        expect_equal(report["problems"], ["Node 2 asks clients for no certificate, unlike other nodes."], "the problems")


@test
def an_open_port_and_an_expiring_certificate_are_warnings():
    with Site(1) as site, health_port() as port:
        host, = site.nodes
        authority = Authority(os.path.join(site.dir, "certificates"))
        cert("add", authority.dir, 1, HOST, days=5)
        configure_founders([host], "--health-port", port, "--health-tls", "no", *authority.flags("node-1"))
        host.process = Process(["0.0.0.0" if word == HOST else word for word in host.argv()], host.log_path)
        host.wait_up()
        for code in ("open-port", "certificate"):
            expect(not wait_shown(port, code)["violation"], "%s is a violation", code)
            wait_status(host.address, 0, code)
        expect(metrics(port)["lockstep_certificate_expiry_timestamp_seconds"] > document(port)["time_s"], "the expiry")
        for option, closed, opened in (("protected-mode", "yes", "no"), ("requirepass", "secret", "")):
            with host.client() as client:
                client.call("CONFIG", "SET", option, closed)
                wait_for(lambda: metrics(port)['lockstep_warnings_by_code{code="open-port"}'] == 0, what=option + " to help")
                client.call("CONFIG", "SET", option, opened)
            wait_warning(host, "open-port", "without a password")
