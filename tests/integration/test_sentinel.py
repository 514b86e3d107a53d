"""The Sentinel port: whom it names, what it announces, and who may use it."""

import contextlib
import socket
import subprocess
import time

from cleanup import cleaned_up
from cluster import HOST, Client, Cluster, RespError, free_ports, free_ports_in_a_row, release_ports, wait_for
from harness import expect, expect_equal, expect_error, expect_refuses_start, test
from test_cli import Dev
from test_tls import TlsClient, TlsCluster

NAME = "mymaster"
WAIT_S = 0.85  # a question waits longer for an election before it gives up: cmd/lockstepd/node/primary.h


class Sentinels:
    """Mixed into a cluster: each node has a Sentinel port."""

    def __init__(self, size, **options):
        super().__init__(size, **options)
        self.sentinel_ports = dict(zip(range(1, size + 1), free_ports(size)))

    def start(self, timeout=60.0, flags=()):
        for node in self.nodes:
            if not node.alive():
                node.start(["--sentinel-port", self.sentinel_ports[node.id]])
        return super().start(timeout, flags)

    def close(self, remove=True):
        super().close(remove)
        release_ports(self.sentinel_ports.values())

    def sentinel(self, node):
        return Client(self.sentinel_ports[node.id])


class SentinelCluster(Sentinels, Cluster):
    pass


class TlsSentinelCluster(Sentinels, TlsCluster):
    pass


def named(sentinel):
    """The port of the master."""
    host, port = sentinel.once("SENTINEL", "GET-MASTER-ADDR-BY-NAME", NAME)
    expect_equal(host, HOST.encode(), "the master's host")
    return int(port)


def fields(flat):
    return {name.decode(): value.decode() for name, value in zip(flat[::2], flat[1::2])}


def instances(sentinel, kind):
    """port -> flags"""
    return {int(one["port"]): one["flags"] for one in map(fields, sentinel.once("SENTINEL", kind, NAME))}


def next_event(subscriber, channel):
    """Its text; other events are skipped."""
    while True:
        message = subscriber.read()
        if message[-2] == channel.encode():
            return message[-1].decode()


def wait_agreed(cluster):
    """Until all Sentinels name the leader, and know all nodes to be up. Returns the leader."""

    def agreed():
        leader, _ = cluster.reign()
        for node in cluster.live():
            with cluster.sentinel(node) as sentinel:
                if (
                    named(sentinel) != leader.port
                    or instances(sentinel, "REPLICAS") != {n.port: "slave" for n in cluster.nodes if n is not leader}
                    or instances(sentinel, "SENTINELS")
                    != {cluster.sentinel_ports[n.id]: "sentinel" for n in cluster.nodes if n is not node}
                ):
                    return None
        return leader

    return wait_for(agreed, what="all Sentinels to describe the whole cluster")


@test
def sentinel_describes_the_cluster_in_the_words_of_redis():
    with SentinelCluster(3, flags=["--election-timeout-ms", "2000"]) as cluster:
        leader = wait_agreed(cluster)
        with cluster.sentinel(cluster.followers()[0]) as sentinel:
            master = fields(sentinel.once("SENTINEL", "MASTER", NAME))
            wanted = ("name", "port", "flags", "num-slaves", "num-other-sentinels", "quorum")
            expect_equal(
                [master[field] for field in wanted], [NAME, str(leader.port), "master", "2", "2", "2"], "SENTINEL MASTER"
            )
            expect_equal(list(map(fields, sentinel.once("sentinel", "masters"))), [master], "SENTINEL MASTERS")
            expect_equal(sentinel.once("ROLE"), [b"sentinel", [NAME.encode()]], "ROLE")
            expect(
                "master0:name=%s,status=ok,address=%s:%d,slaves=2,sentinels=3\r\n" % (NAME, HOST, leader.port)
                in sentinel.once("INFO", "sentinel").decode(),
                "INFO",
            )
            expect(sentinel.once("SENTINEL", "CKQUORUM", NAME).startswith("OK 3 usable"), "CKQUORUM")
            expect_equal(sentinel.once("SENTINEL", "GET-MASTER-ADDR-BY-NAME", "other"), None, "another name")
            for refused in (
                ("SENTINEL", "REPLICAS", "other"),
                ("SENTINEL",),
                ("SENTINEL", "MASTER"),
                ("SENTINEL", "NOSUCH"),
                ("SENTINEL", "SET", NAME, "quorum", 1),
                ("GET", "k"),
                ("PUBLISH", "+switch-master", "x"),
                ("sentinel|myid", "x"),
                ("SUBSCRIBE", "x" * 65),
                ("CLIENT", "SETNAME", "a b"),
            ):
                expect_error(sentinel, "ERR", *refused)
            expect_equal(sentinel.once("HELLO", 3, "SETNAME", "me")[b"mode"], b"sentinel", "HELLO")
            expect_equal(sentinel.once("CLIENT", "GETNAME"), b"me", "CLIENT GETNAME")
            for setting in (("TRACKING", "ON", "OPTIN"), ("NO-EVICT", "ON")):  # rueidis sends them
                expect_equal(sentinel.once("CLIENT", *setting), "OK", "CLIENT " + setting[0])
            expect_equal(sentinel.once("SENTINEL", "MASTER", NAME)[b"port"], b"%d" % leader.port, "a map in RESP3")
            expect_equal(
                sentinel.pipeline([("UNSUBSCRIBE",), ("SUBSCRIBE", "a"), ("PSUBSCRIBE", "a"), ("PING",), ("UNSUBSCRIBE",)]),
                [
                    [b"unsubscribe", None, 0],
                    [b"subscribe", b"a", 1],
                    [b"psubscribe", b"a", 2],
                    "PONG",
                    [b"unsubscribe", b"a", 1],
                ],
                "subscriptions",
            )
        cli = subprocess.run(
            ["redis-cli", "-p", str(cluster.sentinel_ports[1]), "SENTINEL", "get-master-addr-by-name", NAME],
            capture_output=True,
            text=True,
            check=True,
        )
        expect_equal(cli.stdout.split(), [HOST, str(leader.port)], "redis-cli")


@test
def sentinel_announces_a_new_leader_and_never_names_a_dead_one():
    with SentinelCluster(3) as cluster:
        old = wait_agreed(cluster)
        survivors = [node for node in cluster.nodes if node is not old]
        subscribers = [cluster.sentinel(node) for node in survivors]
        for subscriber in subscribers:
            subscriber.once("PSUBSCRIBE", "*")
        old.kill()
        with cluster.sentinel(survivors[0]) as sentinel:
            wait_for(
                lambda: instances(sentinel, "SENTINELS")[cluster.sentinel_ports[old.id]] != "sentinel",
                what="the broken link",
            )
            began = time.monotonic()
            first, pong = sentinel.pipeline([("SENTINEL", "GET-MASTER-ADDR-BY-NAME", NAME), ("PING",)])
            expect(
                time.monotonic() - began > WAIT_S if isinstance(first, RespError) else int(first[1]) != old.port,
                "the question did not wait for the election: %r",
                first,
            )
            expect_equal(pong, "PONG", "the request behind a question that waited")
            wait_for(lambda: named(sentinel) != old.port, what="another master")
            expect_equal(instances(sentinel, "REPLICAS")[old.port], "s_down,slave,disconnected", "the old leader")
        for subscriber in subscribers:
            words = next_event(subscriber, "+switch-master").split()
            expect(words[0] == NAME and int(words[4]) in [node.port for node in survivors], "+switch-master %s", words)
        cluster.start()
        for subscriber in subscribers:
            wait_for(lambda s=subscriber: next_event(s, "-sdown").startswith("slave %s:%d " % (HOST, old.port)))
            subscriber.close()


@test
def sentinel_failover_transfers_leadership_from_any_node():
    with SentinelCluster(3, flags=["--election-timeout-ms", "2000"]) as cluster:
        for asks_leader in (True, False):
            old = wait_agreed(cluster)
            node = old if asks_leader else cluster.followers()[0]
            with cluster.sentinel(node) as subscriber, cluster.sentinel(node) as sentinel:
                subscriber.once("SUBSCRIBE", "+switch-master")
                expect_equal(subscriber.once("PING"), [b"pong", b""], "PING of a subscriber")
                expect_error(subscriber, "ERR", "ROLE")
                expect_equal(sentinel.once("SENTINEL", "FAILOVER", NAME), "OK", "SENTINEL FAILOVER")
                words = next_event(subscriber, "+switch-master").split()
            expect_equal(words, [NAME, HOST, str(old.port), HOST, str(wait_agreed(cluster).port)], "+switch-master")
        for node in cluster.followers():
            node.kill()
        with cluster.sentinel(cluster.live()[0]) as sentinel:
            wait_for(lambda: isinstance(sentinel.pipeline([("SENTINEL", "CKQUORUM", NAME)])[0], RespError), what="no quorum")
            expect(
                sentinel.pipeline([("SENTINEL", "FAILOVER", NAME)])[0].code in ("NOGOODSLAVE", "INPROG"), "nobody is left"
            )


@test
def sentinel_of_a_node_that_is_cut_off_sends_clients_elsewhere():
    with SentinelCluster(3, flags=["--election-timeout-ms", "150"]) as cluster:
        alone = wait_agreed(cluster)
        with alone.client() as client, alone.client() as stale, cluster.sentinel(alone) as sentinel:
            client.call("SET", "k", "v")
            stale.once("READMODE", "STALE", 3600000)
            expect_equal(stale.call("GET", "k"), b"v", "a stale read")
            for node in cluster.nodes:
                if node is not alone:
                    node.pause()
            expect_equal(client.reader.read(), b"", "the connection ends")
            expect_equal(stale.once("GET", "k"), b"v", "a client that takes old data stays")
            expect_error(sentinel, "CLUSTERDOWN", "SENTINEL", "GET-MASTER-ADDR-BY-NAME", NAME)
            expect("s_down" in fields(sentinel.once("SENTINEL", "MASTER", NAME))["flags"], "the master counts as down")
            expect(all("s_down" in flags for flags in instances(sentinel, "REPLICAS").values()), "no replica counts as up")
            expect_equal(alone.once("CONFIG", "SET", "sentinel-steps-aside", "yes"), "OK", "the option")
            expect_equal(sentinel.reader.read(), b"", "Sentinel's connection ends")
            with cluster.sentinel(alone) as refused:
                expect_equal(refused.reader.read(), b"", "a new connection ends")
            for node in cluster.nodes:
                node.resume()

        def answers():
            with contextlib.suppress(OSError, EOFError), cluster.sentinel(alone) as again:
                return named(again)
        wait_for(answers, what="Sentinel to answer again")


@test
def sentinel_names_a_node_of_its_own_region():
    with SentinelCluster(4, regions=("eu", "us")) as cluster:
        for node in cluster.nodes:
            region = {other.port: other for other in cluster.nodes if cluster.region_of(other) == cluster.region_of(node)}
            with cluster.sentinel(node) as sentinel:
                port = wait_for(lambda sentinel=sentinel: named(sentinel))
                expect(port in region, "%r names port %d", node, port)
                wait_for(lambda s=sentinel, region=region: region[named(s)].once("ROLE")[0] == b"master", what="its role")
                wait_for(lambda s=sentinel: len(instances(s, "SENTINELS")) == 1, what="the other Sentinel of the region")
                expect(set(instances(sentinel, "REPLICAS")) < set(region), "replicas of other regions")


@test
def sentinel_has_its_own_password_and_takes_the_users_of_the_cluster():
    with SentinelCluster(1, flags=["--sentinel-requirepass", "watch", "--sentinel-master-name", NAME]) as cluster:
        node = cluster.nodes[0]
        node.call("ACL", "SETUSER", "app", "on", ">secret", "+get")
        with cluster.sentinel(node) as sentinel:
            expect_error(sentinel, "NOAUTH", "SENTINEL", "MASTERS")
            expect_error(sentinel, "NOAUTH", "HELLO", 3)
            expect_error(sentinel, "WRONGPASS", "AUTH", "any")  # though the user default needs no password
            expect_error(sentinel, "WRONGPASS", "AUTH", "app", "watch")
            sentinel.once("AUTH", "app", "secret")
            expect_equal(named(sentinel), node.port, "the master")
            expect_error(sentinel, "NOPERM", "SENTINEL", "FAILOVER", NAME)
            sentinel.once("HELLO", 2, "AUTH", "default", "watch")
            expect_error(sentinel, "NOGOODSLAVE", "SENTINEL", "FAILOVER", NAME)


@test
def sentinel_without_a_password_answers_questions_only():
    with SentinelCluster(1) as cluster:
        node = cluster.nodes[0]
        with node.client() as operator, cluster.sentinel(node) as sentinel:
            operator.call("CONFIG", "SET", "requirepass", "data")
            operator.call("ACL", "SETUSER", "admin", "on", ">secret", "+lockstep")
            expect_equal(named(sentinel), node.port, "the master")
            expect_error(sentinel, "NOPERM", "SENTINEL", "FAILOVER", NAME)
            for login in (("data",), ("admin", "secret")):
                sentinel.once("AUTH", *login)
                expect_error(sentinel, "NOGOODSLAVE", "SENTINEL", "FAILOVER", NAME)
            operator.call("ACL", "DELUSER", "admin")
            expect_error(sentinel, "NOPERM", "SENTINEL", "FAILOVER", NAME)


@test
def sentinel_speaks_tls_if_the_port_that_it_names_does():
    with TlsSentinelCluster(1) as cluster:
        port = cluster.sentinel_ports[1]
        with TlsClient(port, cluster.authority.context()) as sentinel:
            expect_equal(named(sentinel), cluster.nodes[0].port, "the master")
        try:
            with TlsClient(port, cluster.authority.context(None)) as stranger:
                expect(False, "a client without a certificate got %r", stranger.once("PING"))
        except (OSError, EOFError):
            pass


@test
def role_agrees_with_sentinel_on_standalone_nodes():
    """Predis checks ROLE, Lettuce needs a list of replicas, and GLIDE needs a master in INFO behind a load balancer."""
    with SentinelCluster(3, flags=["--standalone", "yes"]) as cluster:

        def role_if_told(node, leader):
            with cluster.sentinel(leader) as sentinel:
                instances(sentinel, "REPLICAS")
            role = node.call("ROLE")
            return role if node is leader or role[0] == b"slave" else None

        def agrees(leader):
            followers = sorted(node.port for node in cluster.nodes if node is not leader)
            for node in cluster.nodes:
                with cluster.sentinel(leader) as sentinel:
                    expect_equal(sorted(instances(sentinel, "REPLICAS")), followers, "the replicas")
                role = wait_for(lambda node=node: role_if_told(node, leader), what="ROLE to agree")
                if node is leader:
                    expect_equal((role[0], sorted(int(one[1]) for one in role[2])), (b"master", followers), "ROLE")
                else:
                    expect_equal(role[:3], [b"slave", HOST.encode(), leader.port], "ROLE")
                expect_equal(node.info()["role"], "master", "the role in INFO")

        expect_equal({node.call("ROLE")[0] for node in cluster.nodes}, {b"master"}, "ROLE before anybody has asked")
        old = wait_agreed(cluster)
        agrees(old)
        for node in cluster.nodes:
            with socket.create_connection((HOST, node.port), 10, ("127.0.0.2", 0)) as other:
                other.sendall(b"ROLE\r\n")
                expect(b"master" in other.recv(100), "ROLE has changed for another host")
        old.kill()
        cluster.wait_leader(other_than=old)
        cluster.start()
        agrees(wait_agreed(cluster))


@test
def sentinel_options_that_cannot_work_are_refused():
    cluster = Cluster(1)
    node = cluster.nodes[0]
    with cleaned_up(cluster):
        for flags, words in (
            (["--sentinel-port", node.port], "another port"),
            (["--sentinel-master-name", "my master"], "without blanks"),
            (["--sentinel-port", 1, "--sentinel-tls", "yes"], "needs tls-port"),
            (["--standalone", "yes", "--redirect", "yes"], "choose one"),
        ):
            cluster.flags = flags
            expect_refuses_start(node.start(), words)


@test
def dev_offers_sentinel_and_gets_ready_with_redirect():
    ports = free_ports_in_a_row(3)
    with Dev("--sentinel", ports[0], "--", "--redirect", "yes") as dev:
        dev.start_ready()
        with Client(ports[2]) as sentinel:
            wait_for(lambda: named(sentinel) in dev.ports, what="a master")
    release_ports(ports)
