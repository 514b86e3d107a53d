"""What load balancers are told over HTTP while nodes die and come back."""

import http.client
import os
import re
import threading
import time

from cluster import HOST, SLOWDOWN, Cluster, free_ports, release_ports, sanitizer, wait_for
from faults import ONLY_LOG, FaultyDisks
from harness import Load, expect, expect_equal, expect_refuses_start, test, undisturbed

DOWN_S, UP_S = 3.0, 5.0  # docs/guides/balance.md


def page(port, path="/ready"):
    """(status, text)"""
    connection = http.client.HTTPConnection(HOST, port, timeout=30)
    try:
        connection.request("GET", path)
        response = connection.getresponse()
        return response.status, response.read().decode()
    finally:
        connection.close()


class HealthCluster(Cluster):
    """Each node has a health port."""

    def __init__(self, size, **options):
        self.health_ports = dict(zip(range(1, size + 1), free_ports(size)))
        super().__init__(size, **options)

    def start(self, timeout=60.0, flags=()):
        for node in self.nodes:
            if not node.alive():
                self.start_node(node)
        return super().start(timeout, flags)

    def start_node(self, node, env=None):
        node.start(["--health-port", str(self.health_ports[node.id])], env=env)

    def close(self, remove=True):
        super().close(remove)
        release_ports(self.health_ports.values())


class Watch(threading.Thread):
    """Asks for /ready all the time, as a load balancer does, and keeps every answer."""

    def __init__(self, port):
        super().__init__(daemon=True)
        self.port = port
        self.ended = threading.Event()
        self.answers = []  # (instant, status, text)

    def run(self):
        while not self.ended.wait(0.02):
            status, text = page(self.port)
            self.answers.append((time.monotonic(), status, text))

    def wait(self, status, after=0.0):
        """Until it gets an answer with this status after that instant; returns when that was."""
        return wait_for(lambda: next((at for at, got, _ in self.answers if got == status and at > after), None),
                        what="/ready to answer %d" % status)

    def stop(self):
        self.ended.set()
        self.join()
        return self.answers


@test
def ready_through_elections():
    """The leader is killed under load, three times: the pages of the others stay at 200."""
    with HealthCluster(3) as cluster, Load(cluster) as load:
        for _ in range(3):
            load.wait_acks(100)
            for port in cluster.health_ports.values():
                wait_for(lambda port=port: page(port)[0] == 200, what="every node to be ready")
            leader = cluster.leader()
            watches = [Watch(cluster.health_ports[node.id]) for node in cluster.nodes if node is not leader]
            for watch in watches:
                watch.start()
            leader.kill()
            load.resumed_after(time.monotonic())
            load.wait_acks(100)
            for watch in watches:
                bad = [answer for answer in watch.stop() if answer[1] != 200]
                expect(not bad, "not ready during an election: %r", bad[:1])
            cluster.start_node(leader)
            leader.wait_up()
        return load.verify(cluster.leader())


@test
def not_ready_without_a_majority():
    """Two of three nodes stop: the third is not ready after 3 seconds, and ready 5 seconds after they are back."""
    with HealthCluster(3) as cluster:
        survivor, *others = cluster.nodes
        port = cluster.health_ports[survivor.id]
        wait_for(lambda: page(port) == (200, "ready\n"), what="the first /ready")
        watch = Watch(port)
        watch.start()
        killed = time.monotonic()
        for node in others:
            node.kill()
        down = watch.wait(503)
        status, text = page(port)
        expect(status == 503 and "reaches no leader" in text, "the text does not say why: %r", text)
        expect_equal(page(port, "/live"), (200, "alive\n"), "/live without a majority")
        expect_equal(page(port, "/ready?prefix=a:&write")[0], 503, "/ready for writes without a majority")
        wait_for(lambda: "copy is old" in page(port, "/ready?prefix=a:")[1], what="an old copy to be noticed")
        back = time.monotonic()
        for node in others:
            cluster.start_node(node)
        up = watch.wait(200, after=down)
        watch.stop()
        expect(down - killed >= DOWN_S, "503 after %.1f s already", down - killed)
        expect(up - back >= UP_S, "200 after %.1f s already", up - back)
        return "503 after %.1f s, 200 again after %.1f s" % (down - killed, up - back)


@test
def a_lost_region_leaves_the_others_ready():
    """Pages about a region's keys turn 503 everywhere when it is gone, and /ready stays 200 in the other regions."""
    with HealthCluster(2, regions=("eu", "us")) as cluster:
        eu, us = cluster.nodes
        port = cluster.health_ports[us.id]
        for path in ("/ready", "/ready?prefix=eu:&write", "/ready?prefix=eu:", "/ready?prefix=us:&write"):
            wait_for(lambda path=path: page(port, path) == (200, "ready\n"), what="%s to answer 200" % path)
        eu.kill()
        wait_for(lambda: page(port, "/ready?prefix=eu:&write")[0] == 503, what="eu to be gone for writes")
        wait_for(lambda: page(port, "/ready?prefix=eu:")[0] == 503, what="the copy of eu to be old")
        expect("of the group eu" in page(port, "/ready?prefix=eu:")[1], "it says: %s", page(port, "/ready?prefix=eu:")[1])
        for path in ("/ready", "/ready?prefix=us:&write"):
            expect_equal(page(port, path), (200, "ready\n"), path)


SMALL_SEGMENTS = ["--wal-segment-size", "1mb", "--max-entry-size", "512kb"]


def write_megabytes(node, prefix, megabytes):
    with node.client() as client:
        for i in range(4 * megabytes):
            client.call("SET", "%s%d" % (prefix, i), os.urandom(250000))


def expect_ready_only_when_caught_up(cluster, leader, away, prefix, *group):
    """`away` misses so much that it needs a snapshot, and that is held back by its transfer rate."""
    port = cluster.health_ports[away.id]
    away.kill()
    write_megabytes(leader, prefix, 4)
    leader.call("SET", prefix + "last", "missed")
    for node in cluster.live():
        wait_for(lambda node=node: read_stale(node, prefix + "last"), what="the writes")
        node.call("CONFIG", "SET", "snapshot-transfer-rate", "256kb")
        node.call("LOCKSTEP", "SNAPSHOT", "TAKE", *group)
    cluster.start_node(away)
    away.wait_up()

    def verdict():
        status, text = page(port)
        return (status == 200 or re.search(r"for [1-9]\d* s this node lags", text)) and (status, text)
    status, text = wait_for(verdict, what="/ready to notice the leader")
    expect_equal(status, 503, "/ready of a node that lacks the writes")
    for node in cluster.live():
        node.call("CONFIG", "SET", "snapshot-transfer-rate", "0")
    wait_for(lambda: page(port)[0] == 200, what="the node to catch up")
    expect_equal(read_stale(away, prefix + "last"), b"missed", "the last write in the copy of a ready node")
    return text


def read_stale(node, key):
    with node.client() as client:
        client.call("READMODE", "stale")
        return client.call("GET", key)


@test
def ready_means_caught_up():
    """Otherwise a rolling restart stops the next node while this one can't acknowledge writes."""
    with HealthCluster(3, flags=SMALL_SEGMENTS + ["--log-keep", "0", "--log-tail", "1mb"]) as cluster:
        expect_ready_only_when_caught_up(cluster, cluster.leader(), cluster.followers()[0], "")


@test
def ready_waits_for_other_regions_that_need_the_vote():
    """The node's own group lacks nothing. But it also votes in a group that survives the loss of a region."""
    flags = SMALL_SEGMENTS + ["--log-keep", "0", "--log-tail", "1mb"]
    with HealthCluster(3, regions=("eu", "us", "ap"), flags=flags) as cluster:
        eu, us, _ = cluster.nodes
        eu.call("LOCKSTEP", "GROUP", "eu", "SURVIVES", "REGION")

        def votes():
            group = next(group for group in us.status()["groups"] if group["name"] == "eu")
            return all(member["voter"] for member in group["members"]) and not group["change_pending"]
        wait_for(votes, what="all nodes to vote in eu")
        text = expect_ready_only_when_caught_up(cluster, eu, us, "eu:", "GROUP", "eu")
        expect("of the group eu" in text, "the text does not name the group: %r", text)


@test
def alive_while_the_log_is_read():
    """Otherwise a liveness probe kills a node with a large log again and again."""
    with HealthCluster(1, flags=SMALL_SEGMENTS) as cluster:
        node, port = cluster.nodes[0], cluster.health_ports[1]
        disk = FaultyDisks(cluster)[node]
        write_megabytes(node, "k", 16)
        node.stop()
        disk.set("ONLY", ONLY_LOG)
        disk.set("READ_DELAY_US", 1000000)  # for each of the segments
        cluster.start_node(node, disk.environment())
        wait_for(lambda: page(port, "/live") == (200, "alive\n"), what="/live")
        expect_equal(page(port), (503, "not ready: this node is starting\n"), "/ready while the log is read")
        disk.heal()
        wait_for(lambda: page(port)[0] == 200, what="the node to be ready")


def metrics(port):
    """{name with labels: value} of a page in the text format of Prometheus. Each metric has a HELP and a TYPE first."""
    status, text = page(port, "/metrics")
    expect_equal(status, 200, "the status of /metrics")
    values, described = {}, set()
    compound = re.findall(r"^# TYPE (\w+) (?:summary|histogram)$", text, re.M)
    for line in text.splitlines():
        comment = re.fullmatch(r"# (HELP|TYPE) (\w+) .+", line)
        sample = re.fullmatch(r'(\w+)(\{\w+="[^"\\\\]*"(?:,\w+="[^"\\\\]*")*\})? (-?[0-9.]+)', line)
        expect(comment or sample, "not a line of the format: %s", line)
        if comment:
            described.add((comment[1], comment[2]))
            continue
        family = re.sub(r"_(bucket|sum|count)$", "", sample[1])
        family = family if family in compound else sample[1]
        expect({("HELP", family), ("TYPE", family)} <= described, "%s is not described", sample[1])
        expect(sample[1] + (sample[2] or "") not in values, "twice: %s", line)
        values[sample[1] + (sample[2] or "")] = float(sample[3])
    return values


@test
def prometheus_gets_the_figures():
    """On each node. Some have the names that dashboards for Redis use."""
    with HealthCluster(3) as cluster:
        undisturbed(cluster, lambda: figures_are_true(cluster))


def figures_are_true(cluster):
    leader, _ = cluster.reign()
    leader.call("SET", "k", "v", "EX", 100)
    cluster.wait_converged()
    for node in cluster.nodes:
        values = metrics(cluster.health_ports[node.id])
        expect_equal([values["redis_up"], values['redis_db_keys{db="db0"}'], values['redis_db_keys_expiring{db="db0"}'],
                      values['lockstep_has_leader{group=""}'], values['lockstep_is_leader{group=""}']],
                     [1, 1, 1, 1, node is leader], "the figures of %r" % node)
        expect_equal(values["lockstep_memory_logical_bytes"], int(node.info()["mem_logical"]), "what maxmemory limits")
    values = metrics(cluster.health_ports[leader.id])
    expect(values['redis_commands_total{cmd="set"}'] >= 1, "calls of SET")
    expect(values['redis_commands_duration_seconds_total{cmd="set"}'] > 0, "the time of SET")
    expect(values['redis_latency_percentiles_usec{cmd="set",quantile="99"}'] > 0, "a percentile of SET")


@test
def a_scrape_holds_up_no_client():
    """With a million keys, one page of /metrics takes at most 2 ms of processor time."""
    with HealthCluster(1) as cluster:
        node = cluster.nodes[0]
        with node.client() as client:
            for first in range(0, 1000000, 10000):
                client.call("MSET", *[word for i in range(first, first + 10000) for word in ("key:%d" % i, "v")])
        expect_equal(metrics(cluster.health_ports[1])['redis_db_keys{db="db0"}'], 1000000, "keys")
        costs = []
        for _ in range(3):  # what the node does besides, such as a snapshot, does not count: so the least
            before = node.process.cpu_seconds()
            for _ in range(100):
                page(cluster.health_ports[1], "/metrics")
            costs.append((node.process.cpu_seconds() - before) * 1000 / 100)
        slowdown = 4 if sanitizer() == "asan" else SLOWDOWN
        expect(min(costs) <= 2 * slowdown, "one scrape takes %.2f ms of processor time", min(costs))
        return "%.2f ms" % min(costs)


@test
def health_port_says_what_is_wrong():
    """Unknown pages, a port in use, and the port of another service."""
    with HealthCluster(1) as cluster:
        node = cluster.nodes[0]
        port = cluster.health_ports[node.id]
        expect_equal(page(port, "/nosuch")[0], 404, "an unknown page")
        expect_equal(page(port, "/ready?wirte"), (400, "unknown parameter: wirte\n"), "a misspelt parameter")
        node.stop()
        node.start(["--health-port", str(node.port)])
        expect_refuses_start(node, "health-port %d is the port for clients" % node.port)
        with Cluster(1) as other:
            node.start(["--health-port", str(other.nodes[0].port)])
            expect_refuses_start(node, "health port %d" % other.nodes[0].port, "in use")
