"""Options of the whole cluster: set at any node, valid on all, kept whatever happens. Options of one node: kept by CONFIG
REWRITE."""

import os

from cluster import Cluster, Node, wait_for
from harness import expect, expect_equal, expect_error, expect_same_content, settled, test
from test_backup import RestoredCluster, addr, run
from test_transfer import transfer


def value_of(node, name):
    return node.call("CONFIG", "GET", name)[1].decode()


def wait_everywhere(cluster, name, value):
    wait_for(lambda: all(value_of(node, name) == value for node in cluster.live()),
             what="%s %s on all nodes" % (name, value))


@test
def maxmemory_is_set_at_any_node():
    """CONFIG SET maxmemory on a follower limits the cluster, whoever leads."""
    with Cluster(3) as cluster:
        follower = cluster.followers()[0]
        follower.call("SET", "k", "v" * 1000)
        follower.call("CONFIG", "SET", "maxmemory", "500")
        expect_equal(value_of(follower, "maxmemory"), "500", "the value right after OK")
        wait_everywhere(cluster, "maxmemory", "500")
        for node in cluster.nodes:
            expect_error(node.client(), "OOM", "SET", "more", "v")
        transfer(cluster)
        expect_error(follower.client(), "OOM", "SET", "more", "v")
        cluster.nodes[0].call("CONFIG", "SET", "maxmemory", "1mb")
        for node in cluster.nodes:
            expect_equal(node.call("SET", "more", "v"), "OK", "a write after the limit was raised")
        transfer(cluster)
        expect_equal(follower.call("SET", "more", "v"), "OK", "a write to the next leader")


@test
def cluster_options_are_kept():
    """Over a restart of all nodes, in snapshots, in a backup, and in what `recover` makes of one node."""
    with Cluster(3, flags=["--maxmemory", "5mb"]) as cluster:
        wait_everywhere(cluster, "maxmemory", "5242880")  # the first value
        cluster.nodes[1].call("CONFIG", "SET", "maxmemory", "7mb")
        cluster.stop()
        cluster.start()
        wait_everywhere(cluster, "maxmemory", "7340032")
        wait_for(lambda: all("maxmemory is 5mb in this node's configuration, but 7mb in the cluster" in node.log_text()
                             for node in cluster.nodes), what="a word on the value that is not used")
        for node in cluster.nodes:
            node.call("LOCKSTEP", "SNAPSHOT", "TAKE")
        cluster.kill_all()
        cluster.start()
        wait_everywhere(cluster, "maxmemory", "7340032")
        path = cluster.dir + "/backup"
        run("backup", path, "--addr", addr(cluster))
        with RestoredCluster(1, path) as restored:
            expect_equal(value_of(restored.nodes[0], "maxmemory"), "7340032", "the value in a restored cluster")
        cluster.kill_all()
        with RestoredCluster(1, cluster.nodes[0].dir, "--accept-data-loss", command="recover") as recovered:
            expect_equal(value_of(recovered.nodes[0], "maxmemory"), "7340032", "the value in a recovered cluster")


@test
def leases_are_turned_off_everywhere():
    """CONFIG SET leases no, on a follower, while the cluster runs: no node answers linearizable reads from memory, and no
    later leader does."""
    with Cluster(3) as cluster:
        wait_for(lambda: all(node.info("lockstep")["local_reads"] == "1" for node in cluster.nodes),
                 what="reads from memory on all nodes")
        cluster.followers()[0].call("CONFIG", "SET", "leases", "no")
        transfer(cluster)
        wait_for(lambda: all(node.info("lockstep")["local_reads"] == "0" for node in cluster.nodes),
                 what="no reads from memory")
        cluster.wait_leader().call("SET", "k", 1)  # until its first commit, the reason is the new term
        expect_equal(cluster.wait_leader().info("lockstep")["local_reads_off"], "config", "the reason")
        cluster.nodes[0].call("CONFIG", "SET", "leases", "yes")
        wait_for(lambda: all(node.info("lockstep")["local_reads"] == "1" for node in cluster.nodes),
                 what="reads from memory again")


@test
def nodes_take_larger_entries_than_they_propose():
    """max-entry-size differs: a leader with a large one commits entries that are larger than the others' own limit, and
    than the files of their log. All nodes take them, also after a restart."""
    cluster = Cluster(3, flags=["--election-timeout-ms", "1000"])
    for node, size in zip(cluster.nodes, ("1mb", "1mb", "64mb")):
        node.start(["--max-entry-size", size])
    with cluster:
        # A busy machine takes seconds for 60 MB, in which followers hear nothing else of the leader.
        run("group", "set", "election-timeout", "5000", "--addr", addr(cluster))
        large = cluster.nodes[2]

        def write(size):
            if cluster.wait_leader() is not large:
                cluster.wait_leader().client().once("LOCKSTEP", "TRANSFER", "3")
            return large.client().once("SET", "k%d" % size, b"v" * size)

        sizes = [size << 20 for size in (2, 60, 15, 17)]
        for size in sizes:
            expect_equal(wait_for(lambda size=size: write(size), what="a value of %d bytes" % size), "OK", "the reply")
            expect_equal(cluster.nodes[0].call("STRLEN", "k%d" % size), size, "the length on node 1")
        expect_same_content(cluster)
        expect_error(cluster.nodes[0].client(), "ERR", "SET", "k", b"v" * (2 << 20))
        for node in cluster.nodes[:2]:
            node.restart(["--max-entry-size", "1mb"])
            cluster.wait_serving()
        expect_same_content(cluster)
        expect_equal([cluster.nodes[1].call("STRLEN", "k%d" % size) for size in sizes], sizes, "lengths after a restart")


class FileNode(Node):
    """Takes all its options from a file."""

    @property
    def file(self):
        return self.dir + ".conf"

    def write_file(self, text=""):
        with open(self.file, "w", encoding="ascii") as file:
            file.write("id %d\ndir %s\nport %d\npeer-port %d\n%s" % (self.id, self.dir, self.port, self.peer_port, text))

    def argv(self, flags=()):
        return [self.cluster.binary, self.file] + list(flags)


@test
def config_rewrite_keeps_options_of_a_node():
    """CONFIG SET and CONFIG REWRITE, a restart: the value is there, and the file has its comments and permissions."""
    with Cluster(1) as cluster:
        node = cluster.nodes[0]
        expect("without a config file" in expect_error(node.client(), "ERR", "CONFIG", "REWRITE"), "a node without a file")
        node.stop()
        cluster.nodes[0] = node = FileNode(cluster, node.id, node.port, node.peer_port)
        node.write_file("# how long\ntimeout 100  # seconds\n")
        os.chmod(node.file, 0o640)
        cluster.start()
        node.call("CONFIG", "SET", "timeout", "200", "snapshot-rate", "5mb")
        expect_equal(node.call("CONFIG", "REWRITE"), "OK", "the reply")
        expect_equal(os.stat(node.file).st_mode & 0o777, 0o640, "permissions of the file")
        with open(node.file, encoding="ascii") as file:
            text = file.read()
        expect(text.endswith("# how long\ntimeout 200  # seconds\n# Generated by CONFIG REWRITE\nsnapshot-rate 5mb\n"),
               "the file: %s", text)
        node.kill()
        cluster.start()
        expect_equal([value_of(node, name) for name in ("timeout", "snapshot-rate")], ["200", "5242880"], "after a restart")
        os.remove(node.file)
        expect("No such file" in expect_error(node.client(), "ERR", "CONFIG", "REWRITE"), "the file is gone")


@test
def a_policy_makes_room():
    """With maxmemory-policy, writes at the limit succeed through every node: the leader removes old keys, and all nodes
    have the same ones. A key that is used stays."""
    with Cluster(3) as cluster:
        cluster.leader().call("CONFIG", "SET", "maxmemory", "2mb", "maxmemory-policy", "allkeys-lru")
        wait_everywhere(cluster, "maxmemory-policy", "allkeys-lru")
        with cluster.leader().client() as reader:
            reader.call("SET", "used", "x")
            for i in range(60):
                commands = [("SET", "k:%d:%d" % (i, j), "x" * 1000) for j in range(100)]
                replies = settled(lambda _, node=cluster.nodes[i % 3], commands=commands: node_pipeline(node, commands))
                expect_equal(set(replies), {"OK"}, "SET with a policy")
                expect_equal(reader.call("GET", "used"), b"x", "a key that is used")
        info = cluster.leader().info("everything")
        expect(int(info["mem_logical"]) <= 2 << 20, "%s bytes of data, 2 MiB are allowed", info["mem_logical"])
        expect(int(info["evicted_keys"]) > 3000, "only %s evicted keys", info["evicted_keys"])
        cluster.leader().call("CONFIG", "SET", "maxmemory", "1mb")
        wait_for(lambda: int(cluster.leader().info("everything")["mem_logical"]) <= 1 << 20, what="a lower limit to hold")
        expect_same_content(cluster)
        error = expect_error(cluster.leader().client(), "ERR", "CONFIG", "SET", "maxmemory-policy", "nonsense")
        expect("allkeys-lru" in error, "the error names no policy: %s", error)


def node_pipeline(node, commands):
    with node.client() as client:
        return client.pipeline(commands)
