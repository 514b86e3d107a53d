"""Why was it slow? Each cause shows in its own phase, wherever the client is. A busy machine adds time to any phase, so
the tests set only lower bounds."""

import collections
import contextlib
import itertools
import json
import queue
import re
import threading
import time

import browser
from cluster import HOST, PATIENCE, Cluster, free_ports, release_ports, wait_for
from faults import ONLY_LOG, FaultyDisks
from harness import cluster_test, expect, expect_equal, expect_error, test, undisturbed
from shards import ShardedCluster, sharded_test
from test_backup import addr, run, run_json
from test_health import HealthCluster, metrics, page
from test_install import Proxied, Proxy

PHASES = ["queue", "forwarding", "disk", "quorum", "locks", "execution"]
DELAY_US = 300_000
STEADY = ["--election-timeout-ms", "2000"]
PATIENT = ["--timeout-ms", "30000"]
LONG_SCRIPT = "local n = 0 for i = 1, 1e7 do n = n + i end return redis.call('SET', KEYS[1], n)"
NAMES = ("key%d:" % i for i in itertools.count())


def traced(node, key):
    """The phases of the request with this key."""
    found = wait_for(lambda: [each for each in json.loads(node.call("LOCKSTEP", "TRACE")) if each["key"] == key],
                     what="%r to show the request for %s" % (node, key))[0]
    expect_equal(list(found["phases_us"]), PHASES, "the phases")
    expect_equal(sum(found["phases_us"].values()), found["total_us"], "the sum of the phases")
    return found["phases_us"]


def phases_of(node, key, *commands):
    with node.client() as client:
        began = time.monotonic()
        replies = client.pipeline(commands or [["SET", key, 1]])
        client.once("PING")  # the node has stopped its clock by now
        took_us = (time.monotonic() - began) * 1e6
        expect(not any(isinstance(reply, Exception) for reply in replies), "%r", replies)
        phases = traced(node, key)
    expect(sum(phases.values()) <= took_us, "%r is more than the %d us that the client has waited", phases, took_us)
    return phases


def expect_phase(phases, name, least_us, where):
    expect(phases[name] >= least_us, "%s: %s should have %d us or more: %r", where, name, least_us, phases)


def leader_and_follower(cluster):
    return cluster.leader(), cluster.followers()[0]


@contextlib.contextmanager
def slow_disks(cluster):
    disks = FaultyDisks(cluster)
    cluster.kill_all()
    for node in cluster.nodes:
        disks.start(node)
    cluster.wait_serving()
    for node in cluster.nodes:
        disks[node].set("ONLY", ONLY_LOG)
        disks[node].set("WRITE_DELAY_US", DELAY_US)
    yield
    for node in cluster.nodes:
        disks[node].heal()


@cluster_test(3, flags=STEADY)
def trace_shows_a_slow_disk(cluster):
    def attempt():
        for node in leader_and_follower(cluster):
            expect_phase(phases_of(node, next(NAMES)), "disk", DELAY_US * 0.9, node)
            key = next(NAMES)
            expect_phase(phases_of(node, key, ["MULTI"], ["SET", key, 1], ["EXEC"]), "disk", DELAY_US * 0.9, node)

    with slow_disks(cluster):
        undisturbed(cluster, attempt)


@test
def trace_shows_the_slow_disk_of_another_shard():
    """A tunnel prefers a follower, so the phases come back over two hops."""
    with ShardedCluster([1, 3], flags=STEADY) as cluster, slow_disks(cluster.shards[1]):
        cluster.wait_up()
        node, other = cluster.first.nodes[0], cluster.shards[1]
        undisturbed(other, lambda: expect_phase(phases_of(node, cluster.key_in(other, next(NAMES))), "disk",
                                                DELAY_US * 0.9, node))
        found = run_json("trace", "--addr", addr(other), *PATIENT)
        expect_equal((found["nodes_asked"], {each["node"] for each in found["requests"] if each["command"] == "set"}),
                     (4, {"1.first"}), "a request counts only at its client's node")


@test
def trace_shows_the_slow_disk_of_a_batched_pipeline():
    with ShardedCluster([1, 1], flags=STEADY + ["--pipeline-order", "batch"]) as cluster, slow_disks(cluster.first):
        cluster.wait_up()
        node = cluster.shards[1].nodes[0]
        keys = [cluster.key_in(shard, next(NAMES)) for shard in cluster.shards * 5]
        expect_phase(phases_of(node, keys[-1], *(["SET", key, 1] for key in keys)), "disk", DELAY_US * 0.9, node)


class DelayingProxy(Proxy):
    delay_s = 0

    def _copy(self, source, to):
        pieces = queue.SimpleQueue()
        threading.Thread(target=self._deliver, args=(pieces, source, to), daemon=True).start()
        with contextlib.suppress(OSError):
            while data := source.recv(65536):
                pieces.put((time.monotonic() + self.delay_s, data))
        pieces.put(None)

    def _deliver(self, pieces, source, to):
        with contextlib.suppress(OSError):
            for due, data in iter(pieces.get, None):
                time.sleep(max(0, due - time.monotonic()))
                to.sendall(data)
        self._end((source, to))


@test
def trace_shows_a_slow_link():
    """The leader's disk works during the round trip, and may take half of it."""
    def attempt():
        leader, follower = leader_and_follower(cluster)
        expect_phase(phases_of(leader, next(NAMES)), "quorum", DELAY_US * 1.5, leader)
        phases = phases_of(follower, next(NAMES))
        expect_phase(phases, "quorum", DELAY_US * 1.5, follower)
        expect_phase(phases, "forwarding", DELAY_US * 1.5, follower)

    cluster, ports = Cluster(3, flags=["--election-timeout-ms", "3000"], regions=["eu", "eu", "us"]), free_ports(3)
    with contextlib.ExitStack() as stack:
        stack.callback(release_ports, ports)
        proxies = [stack.enter_context(contextlib.closing(DelayingProxy(node.peer_port, port)))
                   for node, port in zip(cluster.nodes, ports)]
        cluster.nodes = [Proxied(node, port) for node, port in zip(cluster.nodes, ports)]
        stack.enter_context(cluster)
        for proxy in proxies:
            proxy.delay_s = DELAY_US * 1.5 / 1e6
        undisturbed(cluster, attempt)


@cluster_test(3, flags=["--slowlog-log-slower-than", "1000"])
def trace_shows_a_long_script(cluster):
    """As execution, and as time in the queue for the write after it."""
    def attempt():
        for node in leader_and_follower(cluster):
            key, after = next(NAMES), next(NAMES)
            phases = phases_of(node, key, ["EVAL", LONG_SCRIPT, 1, key], ["SET", after, 1])
            ran_us = next(entry[2] for entry in cluster.leader().call("SLOWLOG", "GET", -1) if key.encode() in entry[3])
            expect_phase(phases, "execution", ran_us / 2, node)
            expect_phase(traced(node, after), "queue", ran_us / 2, node)

    undisturbed(cluster, attempt)


def advice(cluster):
    """`status` must exit with 0."""
    return [each["code"] for each in run_json("status", "--addr", addr(cluster), *PATIENT)["advice"]]


@sharded_test([1, 3], flags=STEADY)
def trace_shows_locks_and_status_advises_on_the_script(cluster):
    first, other = cluster.first.nodes[0], cluster.shards[1]
    bystanders = [(node, cluster.key_in(shard, next(NAMES)))
                  for node, shard in [(first, cluster.first), *((node, other) for node in leader_and_follower(other))]]

    def stalled_us():
        return int(first.info()["coordinator_long_script_us"])

    expect_equal(advice(cluster), [], "advice at first")
    with contextlib.ExitStack() as stack:
        script, *clients = (stack.enter_context(node.client()) for node in [first] + [node for node, _ in bystanders])
        script.send("EVAL", "while true do redis.call('INCR', KEYS[2]) for i = 1, 1e5 do end end", 2,
                    *(cluster.key_in(shard) for shard in cluster.shards))
        wait_for(lambda: int(first.info()["coordinator_round_trips"]) > 2 and stalled_us(), what="the script to run")
        for client, (_, key) in zip(clients, bystanders):
            client.send("SET", key, 1)
        before = stalled_us()
        wait_for(lambda: stalled_us() > before + 5 * DELAY_US, what="the script to stall others")
        first.call("SCRIPT", "KILL")
        for client, (node, key) in zip(clients, bystanders):
            expect_equal(client.read(), "OK", "the bystander's reply")
            expect_phase(traced(node, key), "locks", DELAY_US, node)
    wait_for(lambda: advice(cluster) == ["cross-shard-script"], what="the advice")
    text = " ".join(run("status", "--addr", addr(cluster), *PATIENT).split())
    expect("hash tag" in text and "CONFIG SET cross-shard-script-timeout-ms" in text, "%s", text)


@sharded_test([1, 1], flags=STEADY)
def status_advises_on_pipelines_until_they_stop_waiting(cluster):
    node = cluster.first.nodes[0]
    pipeline = [["SET", cluster.key_in(shard), 1] for shard in cluster.shards] * 200
    with node.client() as client:
        wait_for(lambda: client.pipeline(pipeline) and advice(cluster) == ["pipeline-order"], what="the advice")
        text = run("status", "--addr", addr(cluster), *PATIENT)
        run(*re.search(r"lockstep (cli .* pipeline-order slot)", text)[1].split())
        waited = node.info()["shard_pipeline_wait_us"]
        wait_for(lambda: client.pipeline(pipeline) and not advice(cluster), 60 + PATIENCE, "the advice to go", interval=2)
        expect_equal(node.info()["shard_pipeline_wait_us"], waited, "the time that pipelines have waited")


@cluster_test(3)
def trace_merges_all_nodes_and_names_those_that_it_could_not_ask(cluster):
    words = ["trace", "--addr", addr(cluster), *PATIENT]
    for node in cluster.nodes:
        node.call("EVAL", LONG_SCRIPT, 1, b'"\\\n\x1b[2J\xff\xe2\x80\xae' + b"k" * 200, "s3cret")

    def scripts():
        found = run_json(*words, "--count", "1000")["requests"]
        expect_equal(found, sorted(found, key=lambda each: -each["total_us"]), "the order")
        return {each["node"]: each for each in found if each["command"] == "eval"}

    wait_for(lambda: sorted(scripts()) == ["1", "2", "3"], what="the requests of all nodes")
    one = scripts()["1"]
    expect(one["key"].startswith('"\\\\x0a\\x1b[2J\\xff\u202ek') and one["key_truncated"], "%r", one)
    text = run(*words, "--count", "1000")
    expect("\\x1b[2J" in text and all(line.isprintable() for line in text.split("\n")), "%r", text)
    expect("s3cret" not in text + json.dumps(one), "an argument is shown")
    expect_equal(len(run(*words, "--count", "2").splitlines()), 3, "lines")
    wait_for(lambda: "No request of the last 1 s" in run(*words, "--seconds", "1"), what="the requests to age", interval=0.2)
    cluster.node(3).kill()
    expect("could not ask node 3" in run(*words, code=3), "the dead node is not named")
    expect_equal([each["node"] for each in run_json(*words, code=3)["not_asked"]], ["3"], "nodes that were not asked")


@cluster_test(1)
def trace_needs_the_permission_for_slowlog(cluster):
    node = cluster.nodes[0]
    node.call("EVAL", LONG_SCRIPT, 1, "private")

    def login(*rules):
        node.call("ACL", "SETUSER", "u", "reset", "on", ">p", *rules)
        client = node.client()
        client.call("AUTH", "u", "p")
        return client

    for rule in ("-@admin", "-@dangerous", "-slowlog"):
        with login("~*", "+@all", rule) as client:
            expect_error(client, "NOPERM", "LOCKSTEP", "TRACE")
    for keys in ("~*", "~own:*"):
        with login(keys, "+@all") as client:
            expect_equal(b"private" in client.call("LOCKSTEP", "TRACE"), keys == "~*", "the key is shown with " + keys)
    expect(b"private" not in node.call("LOCKSTEP", "OVERVIEW"), "the console's document names the key")


def series_of(values, family):
    """{labels: {suffix: [(bound, value)]}}"""
    series = collections.defaultdict(lambda: collections.defaultdict(list))
    for name, value in values.items():
        if found := re.fullmatch(family + r"(|_bucket|_sum|_count)(\{.*)?", name):
            labels = dict(re.findall(r'(\w+)="([^"]*)"', name))
            bound = float(labels.pop("le", None) or labels.pop("quantile", 0))
            series[tuple(labels.items())][found[1]].append((bound, value))
    return series


@test
def every_summary_and_histogram_is_complete():
    """The OpenTelemetry Collector drops those that are not."""
    with HealthCluster(1) as cluster, cluster.nodes[0].client() as client:
        client.pipeline([["SET", "a", 1], ["GET", "a"]] * 20)
        values, text = metrics(cluster.health_ports[1]), page(cluster.health_ports[1], "/metrics")[1]
    families = re.findall(r"^# TYPE (\S+) (summary|histogram)$", text, re.M)
    expect_equal({kind for _, kind in families}, {"summary", "histogram"}, "types")
    for family, kind in families:
        expect(series_of(values, family), "%s has no series", family)
        for labels, parts in series_of(values, family).items():
            main = "_bucket" if kind == "histogram" else ""
            expect_equal(set(parts), {main, "_sum", "_count"}, "the series of %s%r" % (family, labels))
            expect(all(list(column) == sorted(column) for column in zip(*parts[main])), "%s falls: %r", family, parts)
            if kind == "histogram":
                expect_equal(parts[main][-1], (float("inf"), parts["_count"][0][1]), "the last bucket of " + family)
    expect_equal(values['lockstep_request_duration_seconds_count{kind="write"}'], 20, "writes")
    phases = sum(values['lockstep_request_phase_seconds_sum{kind="write",phase="%s"}' % phase] for phase in PHASES)
    expect(phases > 0 and abs(phases - values['lockstep_request_duration_seconds_sum{kind="write"}']) < 1e-6, "the sums")


@test
def the_console_stacks_the_phases():
    with HealthCluster(1) as cluster:
        node = cluster.nodes[0]
        node.call("EVAL", LONG_SCRIPT, 1, "a")
        ran_us = traced(node, "a")["execution"]

        def charted_us():
            history = json.loads(node.call("LOCKSTEP", "OVERVIEW"))["nodes"][0].get("history", {})
            return sum(us or 0 for us in history.get("execution_us", []))

        wait_for(lambda: charted_us() >= ran_us - 1, what="a point of the chart", interval=0.5)
        if not browser.missing():
            with browser.Browser() as window:
                window.open("http://%s:%d/" % (HOST, cluster.health_ports[1]))
                wait_for(lambda: window.run("return document.querySelector('path.execution')?.getBBox().height"),
                         what="a bar")
                expect(all(phase in window.text() for phase in PHASES), "the legend: %s", window.text())
                expect_equal(window.complaints(), [], "errors in the browser")
