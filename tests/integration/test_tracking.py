"""CLIENT TRACKING: clients that keep copies of keys are told when the keys change."""

import random
import threading

from cluster import Cluster, RespError, wait_for
from harness import cluster_test, expect, expect_equal, expect_error, test
from test_feed import FEED, begin
from test_import import Redis


class Copies:
    """A client that keeps what it has read until it is told of a change."""

    def __init__(self, node, *options):
        self.client = node.client(timeout=20)
        self.client.hello(3)
        self.client.once("CLIENT", "TRACKING", "ON", *options)
        self.kept = {}
        self.told = self.flushes = 0

    def take(self):
        """The next reply; None for a message."""
        reply = self.client.read()
        if not isinstance(reply, list) or reply[0] != b"invalidate":
            return [reply]
        self.told += 1
        if reply[1] is None:
            self.kept.clear()
            self.flushes += 1
        for key in reply[1] or []:
            self.kept.pop(key, None)
        return None

    def get(self, key):
        if key not in self.kept:
            self.client.send("GET", key)
            reply = None
            while reply is None:
                reply = self.take()
            self.kept[key] = reply[0]
        return self.kept[key]

    def put(self, key, value):
        """With NOLOOP, the client keeps what it has written."""
        self.client.send("SET", key, value)
        while self.take() is None:
            pass
        self.kept[key] = value

    def hear(self, key):
        """Wait for the message that this key has changed."""
        while key in self.kept:
            expect(self.take() is None, "a reply without a request")


@cluster_test(3)
def no_copy_stays_old(cluster):
    """Clients of all nodes read while others write, with several requests on their way. Once all is told, every copy is
    what the node has."""
    keys = [b"k%d" % i for i in range(30)]
    owners = [Copies(node, "BCAST", "NOLOOP") for node in cluster.nodes]
    readers = [Copies(node) for node in cluster.nodes for _ in range(2)] + owners
    for reader in readers:
        reader.get(b"end")
    stop = threading.Event()

    def write(seed):
        chance = random.Random(seed)
        with cluster.nodes[seed % 3].client() as client:
            while not stop.is_set():
                key = chance.choice(keys)
                client.pipeline([("SET", key, chance.random()), ("MSET", chance.choice(keys), 1, key, 2),
                                 ("DEL", chance.choice(keys)), ("SET", chance.choice(keys), "x", "PX", 1)])

    writers = [threading.Thread(target=write, args=(seed,)) for seed in range(3)]
    for writer in writers:
        writer.start()
    chance = random.Random(1)
    try:
        while min(reader.told for reader in readers) < 100:
            for reader in readers:
                reader.get(chance.choice(keys))
            for owner in owners:
                owner.put(chance.choice(keys), b"%d" % chance.randrange(1000))
    finally:
        stop.set()
        for writer in writers:
            writer.join()
    wait_for(lambda: cluster.nodes[0].call("PTTL", "k0") < 0 and all(
        cluster.nodes[0].call("PTTL", key) < 0 for key in keys), what="the last deadlines")
    cluster.nodes[0].call("SET", "end", "now")
    for reader in readers:
        reader.hear(b"end")
        with cluster.nodes[0].client() as client:
            now = dict(zip(keys, client.pipeline([("GET", key) for key in keys])))
        expect_equal(reader.kept, {key: now[key] for key in reader.kept}, "the copies")


# --- Copies that are continued after a reconnect ------------------------------------------------------------------------

RECONNECTS = 1000
COPIES_OPTIONS = ((), ("BCAST", "PREFIX", "k"), ("OPTOUT", "NOLOOP"), ("BCAST",))


class Continued(Copies):
    """Continues its copies at any node after its connection has closed."""

    def __init__(self, node, *options):
        super().__init__(node, *options)
        self.options, self.position = options, None
        self.note()

    def get_all(self, keys):
        """What makes a copy old comes behind the replies to all requests."""
        missing = [key for key in keys if key not in self.kept]
        for key in missing:
            self.client.send("GET", key)
        for key in missing:
            reply = None
            while reply is None:
                reply = self.take()
            self.kept[key] = reply[0]

    def ask(self, position):
        self.client.send("CLIENT", "TRACKING", "ON", *self.options, "SINCE", position)

    def answer(self):
        reply = None
        while reply is None:
            reply = self.take()
        expect(isinstance(reply[0], bytes), "CLIENT TRACKING: %r", reply[0])
        self.position = reply[0].decode()

    def note(self):
        """All changes up to this position have been told."""
        self.ask("$")
        self.answer()

    def come_back(self, node):
        self.client = node.client(timeout=20)
        self.client.hello(3)
        self.ask(self.position)


@cluster_test(3, flags=FEED)
def copies_are_continued_after_a_reconnect(cluster):
    """Many clients come back to any node, again and again, while keys change. With the reply, each copy is what the nodes
    have. No client has to throw away all copies."""
    begin(cluster)
    chance = random.Random(1)
    keys = [b"k%d" % i for i in range(200)]
    clients = [Continued(chance.choice(cluster.nodes), *COPIES_OPTIONS[i % 4]) for i in range(20)]
    writers = [node.client() for node in cluster.nodes]

    def write(n):
        for _ in range(n):
            chance.choice(writers).call("SET", chance.choice(keys), chance.random())

    kept = 0
    for _ in range(RECONNECTS // len(clients)):
        for client in clients:
            client.get_all(chance.sample(keys, 20))
        write(5)  # some clients are told of these, others come back too early
        for client in clients:
            client.note()
            client.client.close()
        write(5)
        for client in clients:
            client.come_back(chance.choice(cluster.nodes))
        for client in clients:
            client.answer()
        now = dict(zip(keys, writers[0].pipeline([("GET", key) for key in keys])))
        for client in clients:
            expect_equal(client.kept, {key: now[key] for key in client.kept}, "the copies")
            kept += len(client.kept)
    expect_equal([client.flushes for client in clients], [0] * len(clients), "flushes")
    expect(kept > 50 * RECONNECTS, "only %d copies were kept", kept)


@test
def copies_are_thrown_away_if_changes_are_missing():
    """The node has no feed, or the position is too old or from another cluster, or somebody has removed all keys."""
    with Cluster(1) as cluster:
        node = cluster.nodes[0]
        client = Continued(node)

        def flushes_after(position, *command):
            client.kept[b"a"] = b"1"
            client.position = position
            client.client.close()
            if command:
                node.call(*command)
            before = client.flushes
            client.come_back(node)
            client.answer()
            return client.flushes - before

        expect_equal(flushes_after(client.position), 1, "flushes without a feed")
        for i in range(5):
            node.call("SET", "a", i)
        node.call("CONFIG", "SET", "feed", "yes")
        begin(cluster)
        client.note()
        expect_equal(flushes_after(client.position), 0, "flushes with a feed")
        expect_equal(flushes_after(client.position.split("@")[0]), 0, "flushes with a revision")
        expect_equal(flushes_after("1"), 1, "flushes with an old position")
        revision = client.position.split("@")[0]
        expect_equal(flushes_after(revision + "@1234"), 1, "flushes with the position of another cluster")
        node.call("SET", "a", 1)
        expect_equal(flushes_after(client.position, "FLUSHALL"), 1, "flushes after FLUSHALL")
        expect_equal(flushes_after(client.position, "SET", "a", 2), 0, "flushes after SET")
        expect_equal(client.kept, {}, "the copies")
        client.kept[b"b"] = client.kept[b"c"] = b"1"
        node.call("SET", "b", 2)
        client.hear(b"b")  # read on an earlier connection
        expect_equal(client.kept, {b"c": b"1"}, "the copies")
        client.client.close()
        with node.client() as old:
            expect("HELLO 3" in expect_error(old, "ERR", "CLIENT", "TRACKING", "ON", "SINCE", "$"), "RESP2 is not refused")
            old.hello(3)
            for position in ("", "-1", "1@", "@1", "x", "1@x", "99999999999999999999999"):
                expect_error(old, "ERR", "CLIENT", "TRACKING", "ON", "SINCE", position)


@test
def copies_end_with_the_link_to_the_leader():
    """Others may change the keys, and a node that is cut off does not hear of it."""
    with Cluster(3) as cluster:
        leader = cluster.wait_leader(everywhere=True)
        node = next(node for node in cluster.nodes if node is not leader)
        copies = Copies(node)
        copies.get(b"k")
        others = [other for other in cluster.nodes if other is not node]
        for other in others:
            other.pause()
        copies.hear(b"k")
        expect(copies.flushes > 0, "the client was not told to throw all copies away")
        for other in others:
            other.resume()


# Who sends what. "r": RESP3, "p": RESP2, listens to the channel; "w": writes. What "r" and "p" get is compared.
STEPS = """
r CLIENT TRACKING ON
r GET a
w SET a 1
w SET a 2
r GET a
w FLUSHDB
r MGET a b c
w MSET c 1 d 2 b 3
r CLIENT TRACKINGINFO
r CLIENT TRACKING ON BCAST
r CLIENT TRACKING OFF
r GET a
w SET a 3
r CLIENT TRACKING ON BCAST PREFIX x: PREFIX y:
r CLIENT TRACKINGINFO
r CLIENT TRACKING ON BCAST PREFIX x:1
r CLIENT TRACKING ON BCAST PREFIX z PREFIX z1
w SET x:1 1
w SET z 1
w HSET y:2 f v
w MSET x:1 1 x:2 2 y:3 3 z 2
w DEL x:1
w MULTI
w SET x:3 1
w SET y:1 1
w INCR z
w SET x:4 1
w EXEC
r CLIENT TRACKING OFF
r CLIENT TRACKING ON OPTIN
r GET a
r CLIENT CACHING NO
r CLIENT CACHING YES
r CLIENT TRACKINGINFO
r GET b
r GET c
w MSET a 1 b 1 c 1
r CLIENT CACHING YES
r MULTI
r GET a
r GET b
r EXEC
w MSET a 1 b 1 c 1
r CLIENT TRACKING ON OPTOUT
r CLIENT TRACKING OFF
r CLIENT TRACKING ON OPTOUT
r CLIENT CACHING NO
r GET a
r GET b
w MSET a 1 b 1
r CLIENT TRACKING OFF
r CLIENT CACHING YES
r CLIENT GETREDIR
r CLIENT TRACKING ON OPTIN OPTOUT
r CLIENT TRACKING ON PREFIX x
r CLIENT TRACKING ON REDIRECT 999999
r CLIENT TRACKING maybe
r CLIENT TRACKING ON NONSENSE
r CLIENT TRACKING ON
r EVAL return(redis.call('get',KEYS[1])) 1 a
w SET a 5
r GET b
r EVAL return(redis.call('set','c',1)) 2 a b
w MSET a 4 b 4
r GET a
r RESET
w SET a 6
p SUBSCRIBE __redis__:invalidate
"""


def replay(client_of):
    """What "r" and "p" get. A PING behind each step ends what is told of it."""
    clients = {name: client_of() for name in "rpw"}
    clients["r"].hello(3)
    got = []
    for step in STEPS.strip().splitlines():
        name, *words = step.split()
        if words == ["RESET"]:
            got.append((step, clients["r"].once(*words)))
            clients["r"].hello(3)
            continue
        clients[name].send(*words)
        got.append((step, text(clients[name].read())))
        if name == "w":
            clients["r"].send("PING", "end")
            while (message := clients["r"].read()) != b"end":
                got.append((step, "told", text(message)))
    return got


def text(reply):
    if isinstance(reply, dict):
        return {key: text(value) for key, value in reply.items()}
    return str(reply) if isinstance(reply, RespError) else sorted(reply, key=repr) if isinstance(reply, list) else reply


@test
def clients_are_told_as_by_redis():
    """The same steps, the same replies and messages."""
    with Cluster(1) as cluster, Redis(cluster) as redis:
        expected = replay(redis.client)
        got = replay(cluster.nodes[0].client)
        for ours, theirs in zip(got, expected):
            expect_equal(ours, theirs, "step %r" % theirs[0])
        expect_equal(len(got), len(expected), "messages")


# "r" tracks with NOLOOP.
NOLOOP_STEPS = """
r CLIENT TRACKING ON NOLOOP
r GET a
r SET a 1
w SET a 2
r GET a
w SET a 3
r EVAL return(1) 1 a
w SET a 4
r MGET a b
r MSET a 1 b 2
r GET a
r EVAL return(redis.call('incr',KEYS[1])) 1 a
r GET a
w EVAL return(redis.call('incr',KEYS[1])) 1 a
r MGET a b
r MULTI
r INCR a
r INCR b
r EXEC
r GET a
r SETNX a 1
r GET a
w FLUSHDB
r GET a
r FLUSHDB
r CLIENT TRACKING OFF
r CLIENT TRACKING ON BCAST NOLOOP
r SET a 1
w MSET a 1 b 2
r DEL a
r RPUSH q 1 2
r BLPOP q 1
w BLPOP q 1
r SETNX b 1
r CLIENT TRACKINGINFO
r CLIENT TRACKING OFF
r CLIENT TRACKING ON BCAST
r SET a 1
"""


def replay_noloop(client_of, settle=lambda: None):
    """What "r" gets. Behind each step, a change of another key ends what is told of it. `settle` waits until the node has
    applied the step: a read that it forwards is answered before that."""
    clients = {name: client_of() for name in "rw"}
    reader = clients["r"]
    reader.hello(3)
    got = []

    def read(is_last):
        while not is_last(reply := reader.read()):
            got.append(text(reply))

    for step in NOLOOP_STEPS.strip().splitlines():
        name, *words = step.split()
        got.append(step)
        clients[name].send(*words)
        if name == "w":
            clients["w"].read()
        else:
            read(lambda reply: not isinstance(reply, list) or reply[0] != b"invalidate")
        if "MULTI" in words or words[0] == "INCR" or "OFF" in words:
            continue
        settle()
        reader.send("GET", "end")
        read(lambda reply: reply in (b"x", None))
        clients["w"].once("SET", "end", "x")
        read(lambda reply: reply == [b"invalidate", [b"end"]])
    return got


@test
def clients_with_noloop_are_told_as_by_redis():
    """A client is not told of its own changes, whether or not its node leads."""
    with Cluster(3) as cluster, Redis(cluster) as redis:
        expected = replay_noloop(redis.client)
        for node in cluster.nodes:
            expect_equal(replay_noloop(node.client, cluster.wait_converged), expected, "what node %d says" % node.id)
            cluster.nodes[0].call("FLUSHALL")
            cluster.wait_converged()


@cluster_test(3, flags=["--election-timeout-ms", "3000", "--heartbeat-ms", "50"])
def a_blocked_client_hears_of_earlier_changes_before_its_reply(cluster):
    keys = [b"k%d" % i for i in range(500)]
    for node in (cluster.followers()[0], cluster.leader()):
        copies = Copies(node)
        with copies.client, cluster.leader().client() as writer:
            for key in keys:
                copies.get(key)
            copies.client.send("BLPOP", "signal", 0)
            wait_for(lambda node=node: node.info("clients")["blocked_clients"] == "1", what="the client to block")
            writer.pipeline([("SET", key, "new") for key in keys] + [("RPUSH", "signal", "go")])
            expect_equal(wait_for(copies.take, interval=0), [[b"signal", b"go"]], "the reply")
            expect_equal(len(copies.kept), 0, "stale copies at %r when the reply came" % node)


@test
def messages_can_go_to_another_connection():
    """For clients that speak RESP2. If that connection has gone, one that speaks RESP3 is told so."""
    with Cluster(1) as cluster:
        node = cluster.nodes[0]
        listener, client = node.client(timeout=20), node.client(timeout=20)
        number = listener.once("CLIENT", "ID")
        listener.once("SUBSCRIBE", "__redis__:invalidate")
        expect_equal(client.once("CLIENT", "TRACKING", "ON", "REDIRECT", number), "OK", "CLIENT TRACKING")
        expect_equal(client.once("CLIENT", "GETREDIR"), number, "CLIENT GETREDIR")
        client.once("GET", "k")
        node.call("SET", "k", 1)
        expect_equal(listener.read(), [b"message", b"__redis__:invalidate", [b"k"]], "the message")
        node.call("FLUSHALL")
        expect_equal(listener.read(), [b"message", b"__redis__:invalidate", None], "all keys")
        client.hello(3)
        client.once("GET", "k")
        listener.close()
        wait_for(lambda: b"broken_redirect" in client.once("CLIENT", "TRACKINGINFO")[b"flags"], what="the end")
        node.call("SET", "k", 2)
        expect_equal(client.read(), [b"tracking-redir-broken", number], "the message")


@test
def keys_that_expire_together_flush_no_cache():
    """More keys have one deadline than an entry reclaims. The last of them is invalidated by name."""
    with Cluster(1) as cluster:
        node = cluster.nodes[0]
        copies = Copies(node)
        node.call("SET", "stays", 1)
        copies.get(b"stays")
        node.call("EVAL", "for i = 1000, 9999 do redis.call('SET', 'k' .. i, 1, 'PX', 1000) end", 0)
        if copies.get(b"k9999") is not None:
            copies.hear(b"k9999")
        expect_equal((copies.flushes, copies.kept.get(b"stays")), (0, b"1"), "flushes, and the other copy")
        copies.client.close()


@test
def the_oldest_keys_are_forgotten():
    """tracking-table-max-keys: their readers are told that they have changed."""
    with Cluster(1) as cluster:
        node = cluster.nodes[0]
        copies = Copies(node)
        for i in range(10):
            copies.get(b"k%d" % i)
        node.call("CONFIG", "SET", "tracking-table-max-keys", 3)
        copies.hear(b"k6")
        expect_equal(sorted(copies.kept), [b"k7", b"k8", b"k9"], "the copies")
        copies.get(b"k1")
        copies.hear(b"k7")
        info = node.info("stats")
        expect_equal([int(info["tracking_total_" + name]) for name in ("keys", "items", "prefixes")], [3, 3, 0], "INFO")
        copies.client.close()
        expect_equal(node.call("CONFIG", "SET", "tracking-table-max-keys", 2), "OK", "CONFIG SET")
        copies = Copies(node)
        copies.get(b"a")
        copies.get(b"b")
        copies.client.send("MGET", "a", "c", "d")
        expect_equal(copies.client.read(), [None, None, None], "the reply comes before what makes it old")
        copies.kept.update({b"c": None, b"d": None})
        copies.hear(b"b")
        copies.hear(b"a")
        copies.client.close()
        with node.client(timeout=20) as client: # many messages among the replies of a long pipeline
            client.hello(3)
            client.once("CLIENT", "TRACKING", "ON")
            for i in range(8):
                client.send("SET", "k", i)
                for j in range(300):
                    client.send("GET", "%d:%d:%s" % (i, j, "x" * 1000))
                replies = 0
                while replies < 301:
                    replies += not isinstance(client.read(), list)
        wait_for(lambda: node.info("stats")["tracking_total_keys"] == "0", what="the keys of a closed connection to go")


@test
def a_stream_is_read_again_and_again():
    """XREAD with BLOCK: the client is told of the entry behind the one that it got."""
    with Cluster(1) as cluster:
        node = cluster.nodes[0]
        with node.client(timeout=20) as client:
            client.hello(3)
            client.once("CLIENT", "TRACKING", "ON")
            client.send("XREAD", "BLOCK", 0, "STREAMS", "s", 0)
            wait_for(lambda: node.info("clients")["blocked_clients"] == "1", what="the client to wait")
            node.call("XADD", "s", "1-0", "f", "v")
            while not isinstance(reply := client.read(), dict):
                expect_equal(reply, [b"invalidate", [b"s"]], "before the reply")
            node.call("XADD", "s", "2-0", "f", "v")
            expect_equal(client.read(), [b"invalidate", [b"s"]], "the second entry")
            error = client.pipeline([["CLIENT", "TRACKING", "OFF"], ["CLIENT", "TRACKING", "ON", "BCAST"] +
                                     [word for i in range(501) for word in ("PREFIX", "%04d" % i)]])[1]
            expect("at most 500 prefixes" in str(error), "%s", error)
