"""What the server does for the further groups of shards with regions. Each shard has one node in eu, and one in us."""

from cluster import CALM, RespError, wait_for
from faults import FaultyDisks
from harness import expect, expect_equal
from shards import Shard, insist, key_slot, sharded_test
from storage import FakeStorage, environment, once
from test_backup import run
from test_object_storage import run as run_with
from test_shard_backup import address
from test_shard_plain import scan

REGIONS = ("eu", "us")
LIBRARY = "#!lua name=%s\nredis.register_function('%s', function(keys) return redis.call('GET', keys[1]) end)"


def tool(cluster, *words):
    return run(*words, "--addr", address(cluster.first.live()[0]))


def refusal(attempt):
    try:
        return "it succeeds: %r" % attempt()
    except RespError as error:
        return str(error)


@sharded_test((2,), regions=REGIONS, flags=CALM)
def a_new_shard_gets_added_groups_prefixes_and_functions(cluster):
    node = cluster.first.nodes[0]
    tool(cluster, "group", "add", "orders", "us")
    tool(cluster, "prefix", "give", "order:", "orders")
    node.call("FUNCTION", "LOAD", LIBRARY % ("early", "early"))
    keys = ["{a}", "us:{a}", "order:{a}"]
    for key in keys:
        node.call("SET", key, key)

    other = Shard("other", 2, seed=node, flags=CALM, regions=("eu", "asia"), directory=cluster.dir + "/other")
    cluster.started.append(other)
    other.start()
    words = insist(lambda: other.leader().once("LOCKSTEP", "SHARD", "SELF"))
    error = refusal(lambda: cluster.admin("ADD", "other", *words))
    expect("eu,orders,us/eu,us" in error, "a shard with other regions: %s", error)
    other.kill_all()

    cluster.move("0-16383", cluster.add_shard(size=2))
    node.call("FUNCTION", "LOAD", LIBRARY % ("late", "late"))
    sha = node.call("SCRIPT", "LOAD", "return redis.call('GET', KEYS[1])")
    for key in keys:
        for words in (("FCALL", "early"), ("FCALL", "late"), ("EVALSHA", sha)):
            expect_equal(node.once(*words, 1, key), key.encode(), "%s %s for %s" % (*words, key))
    expect_equal([[group["keys"] for group in shard["groups"]] for shard in cluster.status()["shards"]],
                 [[0, 0, 0], [1, 1, 1]], "the keys of each group")
    error = refusal(lambda: node.call("EVAL", "return redis.call('GET', 'us:{a}')", 1, "{a}"))
    expect("different groups" in error, "a script with a key of another group: %s", error)


@sharded_test((2, 2), regions=REGIONS, flags=CALM, divide=False)
def clients_wait_for_keys_of_a_further_group_in_another_shard(cluster):
    near, far = cluster.first.nodes[0], cluster.shards[1].nodes[1]
    near.call("CONFIG", "SET", "notify-keyspace-events", "K$")
    with near.client() as blocked, near.client() as subscriber, near.client() as cache, near.client() as watcher:
        blocked.send("BLPOP", "us:jobs", 0)
        wait_for(lambda: int(near.info("clients")["blocked_clients"]) > 0, what="the client to block")
        cluster.move("0-16383", cluster.shards[1])
        far.call("RPUSH", "us:jobs", "job")
        expect_equal(blocked.read(), [b"us:jobs", b"job"], "the blocked client's reply")

        subscriber.call("SUBSCRIBE", "__keyspace@0__:us:k")
        cache.hello(3)
        cache.call("CLIENT", "TRACKING", "ON")
        cache.call("GET", "us:k")
        watcher.call("WATCH", "us:k")
        far.call("SET", "us:k", 1)
        expect_equal(subscriber.read(), [b"message", b"__keyspace@0__:us:k", b"set"], "the notification")
        expect_equal(list(cache.read()), [b"invalidate", [b"us:k"]], "the invalidation")
        expect_equal(watcher.pipeline([("MULTI",), ("SET", "us:k", 2), ("EXEC",)])[-1], None, "EXEC after a change")
        expect_equal(watcher.pipeline([("MULTI",), ("SET", "us:new", 1), ("EXEC", "NX", "us:new")])[-1], ["OK"],
                     "EXEC with a condition")
        watcher.pipeline([("WATCH", "us:{k}"), ("MULTI",)])
        error = refusal(lambda: watcher.call("SET", "{k}", 1))
        expect("different groups" in error, "a write in another group than the watched key: %s", error)
    expect_equal(len(near.call("CLUSTER", "SHARDS")), 1, "the shards that cluster clients are told of")


@sharded_test((2, 2), regions=REGIONS, flags=CALM)
def shards_keep_their_identity_when_their_first_region_is_lost(cluster):
    values = {"%s%d" % (prefix, i): b"%d" % i for prefix in ("", "us:") for i in range(20)}

    def expect_values():
        for node in cluster.live():
            expect_equal({key: node.call("GET", key) for key in values}, values, "the values at %r" % node)

    def give_and_use(prefix):
        tool(cluster, "prefix", "give", prefix, "us")
        values.update(("%s%d" % (prefix, i), b"%d" % i) for i in range(20))
        for key, value in values.items():
            cluster.first.live()[0].call("SET", key, value)

    give_and_use("early:")
    expect_values()  # so the copies in us are complete
    for shard in cluster.shards:
        shard.nodes[0].kill()
    tool(cluster, "region", "recover", "--yes")
    cluster.wait_up()
    expect_values()
    for node in cluster.live():
        node.restart()
    cluster.wait_up()
    give_and_use("late:")
    tool(cluster, "shard", "move", "0-12000", "s1")
    expect_values()


@sharded_test((2, 2), regions=REGIONS, flags=CALM)
def the_first_shard_is_recovered_by_a_node_that_has_restarted(cluster):
    """Without a leader of its first group, the node has not applied the list of shards."""
    lost, heir = cluster.first.nodes
    keys = [cluster.key_in(shard) for shard in cluster.shards]
    for key in keys:
        heir.call("SET", key, key)
    expect_equal(heir.call("DBSIZE"), 2, "the keys")  # so its copy is complete
    uuid = lost.status()["cluster"]
    lost.kill()
    heir.restart()
    wait_for(heir.status, what="the node to answer")
    tool(cluster, "region", "recover", "--yes")
    status = wait_for(heir.status, what="the node to answer")
    expect_equal(status["cluster"][:16], uuid[:16], "the part of the uuid that names the cluster")
    cluster.wait_up()
    for node in cluster.live():
        expect_equal([node.call("GET", key).decode() for key in keys], keys, "the values at %r" % node)


def race_additions(cluster, order):
    """The leader gets the requests for a group and for a shard while its disk stalls, so it has committed neither. It
    must not accept both. Returns the replies when both are repeated afterwards."""
    node, disks = cluster.first.nodes[0], FaultyDisks(cluster.first)
    disks.restart(node)
    cluster.first.wait_serving()
    second = cluster.new_shard(size=2)
    own = insist(lambda: second.leader().once("LOCKSTEP", "SHARD", "SELF"))
    commands = {"group": ("LOCKSTEP", "RECOVER", "ADD", "orders", "%032x" % 1, "us", 2),
                "shard": ("LOCKSTEP", "SHARD", "ADD", second.name, *own)}
    wait_for(lambda: "has this name" in refusal(lambda: cluster.admin("ADD", "first", *own)),
             what="nothing but its name to speak against the shard")
    disks[node].set("STALL", 1)
    early = [refusal(lambda name=name: node.once(*commands[name])) for name in order]
    disks[node].heal()
    node.call("SET", "behind", "both")
    late = {name: refusal(lambda name=name: insist(lambda: node.once(*commands[name]))) for name in order}
    expect(not early[1].startswith("it succeeds"), "both were accepted at once: %r", early)
    return late


@sharded_test((2,), regions=REGIONS)
def a_shard_is_refused_while_a_group_is_being_recorded(cluster):
    late = race_additions(cluster, ("group", "shard"))
    expect(late["group"].startswith("it succeeds") and "is being added" in late["shard"], "the replies: %r", late)


@sharded_test((2,), regions=REGIONS)
def a_group_is_refused_while_a_shard_is_being_recorded(cluster):
    late = race_additions(cluster, ("shard", "group"))
    expect(all(reply.startswith("it succeeds") for reply in late.values()), "the replies: %r", late)


@sharded_test((2, 2), regions=REGIONS, flags=CALM)
def a_group_is_added_to_all_shards(cluster):
    """Its name comes before `us`, whose position among the groups changes."""
    near, far = cluster.first.nodes[0], cluster.shards[1].nodes[1]
    old, new = (["%s%d" % (prefix, i) for i in range(20)] for prefix in ("us:", "order:"))
    near.call("FUNCTION", "LOAD", LIBRARY % ("early", "early"))
    for key in old:
        near.call("SET", key, key)
    for _ in range(2):
        run("group", "add", "orders", "us", "--addr", address(far))
    cluster.wait_up()
    tool(cluster, "prefix", "give", "order:", "orders")
    for key in new:
        far.call("SET", key, key)
    cluster.move("8192-16383", cluster.shards[1])
    for node in cluster.nodes:
        expect_equal([node.call("FCALL", "early", 1, key).decode() for key in old + new], old + new, "values at %r" % node)
    with far.client() as client:
        expect_equal(sorted(key.decode() for key in scan(client, "COUNT", 3)), sorted(old + new), "SCAN")
    with far.redirect_client() as direct:
        expect_equal(len(direct.call("KEYS", "order:*")), sum(key_slot(key) >= 8192 for key in new), "the moved keys")


def expect_no_second_attempt(cluster, last_object):
    """Of a backup in object storage whose first attempt fails at its last file."""
    words = ["backup", "s3://backups/all", "--addr", address(cluster.first.nodes[0])]
    with FakeStorage(once(lambda request: request.command == "PUT" and request.name.endswith(last_object),
                          lambda request: request.refuse(403, "AccessDenied"))) as storage:
        env = environment(storage.port, TMPDIR=cluster.dir)
        expect("AccessDenied" in run_with(words, env, code=1), "the first attempt to fail at %s", last_object)
        text = run_with(words, env, code=1)
        expect("s3://backups/all: it has a part of an earlier backup" in text, "the refusal: %s", text)
        storage.objects.clear()
        run_with(words, env)
        run_with(["verify", "s3://backups/all/"], env)
        expect("it exists" in run_with(words, env, code=1), "a complete backup to be called so")


@sharded_test((2,), regions=REGIONS, flags=CALM)
def an_incomplete_backup_of_groups_in_object_storage_is_explained(cluster):
    expect_no_second_attempt(cluster, "/us.snap")
    cluster.add_shard(size=2)
    expect_no_second_attempt(cluster, "/us/shard-1.snap")


@sharded_test((1, 1))
def an_incomplete_backup_of_shards_in_object_storage_is_explained(cluster):
    expect_no_second_attempt(cluster, "/shard-1.snap")
