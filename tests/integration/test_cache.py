"""A cluster as a cache: eviction knows the reads of all nodes, and the forecast for other sizes is shown."""

import browser
from cluster import HOST, Cluster, wait_for
from harness import Skip, expect, expect_equal, test
from test_console import photograph
from test_health import HealthCluster

FLAGS = ["--maxmemory", "1mb", "--maxmemory-policy", "allkeys-lfu"]
ROOM = 4000
VALUE = "v" * 230


def request(node, keys):
    """Reads the keys, and writes those that are absent."""
    with node.client() as client:
        for at in range(0, len(keys), 200):
            some = keys[at:at + 200]
            found = client.pipeline([("EXISTS", key) for key in some])
            client.write_all([("SET", key, VALUE) for key, n in zip(some, found) if n == 0])


@test
def keys_that_any_node_has_read_survive_a_failover_and_a_scan():
    with Cluster(3, flags=FLAGS) as cluster:
        request(cluster.leader(), ["old%d" % i for i in range(ROOM * 3 // 4)])
        popular = {node: ["%d:%d" % (node.id, i) for i in range(100)] for node in cluster.nodes}

        def is_known_everywhere():
            for node, keys in popular.items():
                request(node, keys * 2)
            counts = []
            for node in cluster.nodes:
                with node.client() as client:
                    counts += client.pipeline([("OBJECT", "FREQ", key) for keys in popular.values() for key in keys])
            return all(isinstance(count, int) and count >= 15 for count in counts)

        wait_for(is_known_everywhere, what="each node to know the reads of the others")
        old = cluster.wait_leader()
        old.kill()
        leader = cluster.wait_leader(other_than=old)
        request(leader, ["scan%d" % i for i in range(2 * ROOM)])
        expect(int(leader.info("stats")["evicted_keys"]) >= ROOM, "the scan has not filled the cache twice")
        for node, keys in popular.items():
            left = leader.call("EXISTS", *keys)
            expect(left >= 90, "%d keys are left of those that %r has read", left, node)


def loop_beyond_the_limit(node):
    """LRU misses nearly every key, and would miss none with twice the memory."""
    keys = ["key%d" % i for i in range(ROOM * 5 // 4)]
    node.call("CONFIG", "SET", "maxmemory-policy", "allkeys-lru")
    request(node, keys * 2)
    node.call("CONFIG", "RESETSTAT")
    request(node, keys)


@test
def info_says_what_more_memory_would_gain():
    with Cluster(1, flags=FLAGS) as cluster:
        node = cluster.nodes[0]
        expect_equal(node.info("stats")["expected_hit_percent"], "-1.00", "the forecast without reads")
        loop_beyond_the_limit(node)
        stats = node.info("stats")
        half, same, double = (float(stats["expected_hit_percent" + size]) for size in ("_half_memory", "", "_double_memory"))
        expect(0 <= half <= same < 40 and double > 60, "the forecast is %s", [half, same, double])


@test
def the_console_plots_the_hit_ratio_of_other_nodes_too():
    if missing := browser.missing():
        raise Skip("%s is not installed: ./dev deps browser" % missing)
    with HealthCluster(3, flags=FLAGS) as cluster, browser.Browser() as window:
        loop_beyond_the_limit(cluster.nodes[0])
        wait_for(lambda: float(cluster.nodes[1].info("stats")["expected_hit_percent_double_memory"]) > 60,
                 what="the forecast in another node's INFO")
        window.open("http://%s:%d/" % (HOST, cluster.health_ports[2]))
        wait_for(lambda: window.run("return parseFloat(document.querySelector('.sizing li b')?.textContent) > 60"),
                 what="the hit ratio with four times the memory")
        photograph(window, "sizing")
        expect_equal(window.complaints(), [], "errors in the browser")


@test
def reads_of_few_volatile_keys_count_among_many_persistent_ones():
    with Cluster(1, flags=["--maxmemory-policy", "volatile-lru"]) as cluster, cluster.leader().client() as client:
        for part in range(30):
            client.call("EVAL", "for i = 1, 5000 do redis.call('SET', 'p' .. (5000 * ARGV[1] + i), 1) end", 0, part)
        client.write_all([("SET", i, "v" * 8000, "EX", 9999) for i in range(1000)])
        client.call("CONFIG", "SET", "maxmemory", int(cluster.leader().info()["mem_logical"]) + 300000)
        read = range(0, 1000, 5)
        client.pipeline([("STRLEN", i) for i in read])
        for i in range(1000, 1400):
            client.call("SET", i, "v" * 8000, "EX", 9999)
        expect(int(cluster.leader().info()["evicted_keys"]) > 300, "too few keys were evicted")
        expect(client.call("EXISTS", *read) >= 190, "keys that were read have been evicted")
