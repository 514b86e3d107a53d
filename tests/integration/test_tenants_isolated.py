"""A tenant, a user limited to databases, can neither use up what it shares with others nor reach their connections."""

import contextlib
import itertools
import os

from cluster import Cluster, RespError, lockstepd_path, wait_for
from harness import Skip, cluster_test, expect, expect_equal, expect_error, expect_same_content, test
from shards import sharded_test
from test_backup import addr, run
from test_refusal_warnings import follow, refusal_warning
from test_snapshots import take
from test_users import is_closed, login, wait_for_user

OLDER = os.path.join(os.path.dirname(lockstepd_path()), "tests", "integration", "lockstepd_level_10")
RULES = "~* +@all -@dangerous +info -function -script|flush".split()
DATABASES = {"cache": 1, "jobs": 2}
REGIONS = ("eu", "us", "asia")
FULL = "ERR the scripts of the cluster take too much room"
BUSY_SOON = ["--busy-reply-threshold", "10"]
ENDLESS = "while true do end"
INCREMENT = "return redis.call('INCR', KEYS[1])"
numbers = itertools.count()


def add_users(cluster, *rules, are_tenants=True):
    for name, database in DATABASES.items():
        databases = "db=%d" % database if are_tenants else "alldbs"
        cluster.live()[0].call("ACL", "SETUSER", name, "on", ">secret", databases, *RULES, *rules)
        wait_for_user(cluster, name, "secret")


def connect(node, name):
    client = login(node, name, "secret")
    client.call("SELECT", DATABASES[name])
    return client


@contextlib.contextmanager
def both(node):
    with connect(node, "cache") as cache, connect(node, "jobs") as jobs:
        yield cache, jobs


def reply_to(client, *command):
    """An error is returned as its text."""
    try:
        return client.call(*command)
    except RespError as error:
        return str(error)


# --- The script cache


def new_script(size):
    return "return %d --%s" % (next(numbers), "x" * size)


def fill_scripts(client):
    """Returns the last error, and the bytes that were loaded."""
    loaded = 0
    for size in 500000, 20000, 1000, 10:
        while isinstance(reply := reply_to(client, "SCRIPT", "LOAD", new_script(size)), bytes):
            loaded += size
    return reply, loaded


def expect_only_cache_is_refused(node, keys=("k",)):
    with both(node) as (cache, jobs):
        error, loaded = fill_scripts(cache)
        expect(error.startswith(FULL) and loaded == 0, "after %d more bytes, the filler got %r", loaded, error)
        sha = jobs.call("SCRIPT", "LOAD", new_script(30000))
        for key in keys:
            jobs.call("EVALSHA", sha, 1, key)


def restart_from_snapshot(cluster):
    cluster.wait_converged()
    for node in cluster.nodes:
        take(node)
    cluster.kill_all()
    cluster.start()


@cluster_test(3)
def tenant_that_fills_the_script_cache_is_refused_alone(cluster):
    add_users(cluster)
    with connect(cluster.followers()[0], "cache") as cache:
        first = new_script(10)
        sha = cache.call("SCRIPT", "LOAD", first)
        expect(fill_scripts(cache)[1] > 16000000, "a tenant can't use the whole cache")
        expect_equal(cache.call("SCRIPT", "LOAD", first), sha, "loading a known script")
        expect_equal(cache.call("EVAL", "return 7", 0), 7, "EVAL")
    cluster.leader().call("SCRIPT", "LOAD", new_script(30000))
    expect_only_cache_is_refused(cluster.leader())
    old = cluster.leader()
    old.kill()
    expect_only_cache_is_refused(cluster.wait_leader(other_than=old))
    old.start()
    cluster.wait_serving()
    restart_from_snapshot(cluster)
    expect_only_cache_is_refused(cluster.leader())
    expect_same_content(cluster)
    follow(wait_for(lambda: refusal_warning(cluster.followers()[0], "script-cache"), what="the warning"), "SCRIPT FLUSH")
    with connect(cluster.leader(), "cache") as cache:
        cache.call("SCRIPT", "LOAD", new_script(500000))


@cluster_test(1)
def tenant_shares_of_scripts_bind_no_other_users(cluster):
    add_users(cluster, are_tenants=False)
    with connect(cluster.leader(), "cache") as cache:
        error, loaded = fill_scripts(cache)
        expect(error.startswith(FULL) and loaded > 16000000, "%r after %d bytes", error, loaded)
    wait_for(lambda: refusal_warning(cluster.leader(), "script-cache"), what="the warning")


@sharded_test([1, 1])
def tenant_scripts_are_charged_in_all_shards(cluster):
    add_users(cluster)
    with connect(cluster.first.leader(), "cache") as cache:
        cache.pipeline([("MULTI",), ("SCRIPT", "LOAD", new_script(2000000)), ("EXEC",)])
        fill_scripts(cache)
    cluster.add_shard()
    cluster.move("100-199", cluster.shards[2])
    wait_for_user(cluster, "jobs", "secret")
    keys = [cluster.key_in(shard) for shard in cluster.shards]
    expect_only_cache_is_refused(cluster.shards[1].leader(), keys)
    counts = [shard.leader().info()["number_of_cached_scripts"] for shard in cluster.shards]
    expect(len(set(counts)) == 1, "some shards took scripts that others refused: %r", counts)


@sharded_test([1])
def a_new_shard_gets_the_scripts_in_the_reserve(cluster):
    add_users(cluster)
    with both(cluster.first.leader()) as clients:
        for client in clients:
            fill_scripts(client)
    new = cluster.add_shard()
    cluster.move("100-199", new)
    expect_equal(*(shard.leader().info()["number_of_cached_scripts"] for shard in cluster.shards), "the scripts")


@cluster_test(3, regions=REGIONS)
def tenant_scripts_are_charged_in_all_regions(cluster):
    add_users(cluster)
    with connect(cluster.nodes[1], "cache") as cache:
        fill_scripts(cache)
    expect_only_cache_is_refused(cluster.nodes[2], [region + ":k" for region in REGIONS])


# --- Running scripts


def wait_until_busy(client):
    wait_for(lambda: "BUSY" in str(client.pipeline([("PING",)])), what="the script to run")


def expect_only_owner_kills(node, key, leader):
    """`leader` runs the script."""
    with both(node) as (cache, jobs), connect(node, "jobs") as owner, node.client() as admin, leader.client() as probe:
        for killer in owner, admin:
            jobs.send("EVAL", ENDLESS, 1, key)
            wait_until_busy(probe)
            expect_error(cache, "NOTBUSY", "SCRIPT", "KILL")
            killer.call("SCRIPT", "KILL")
            expect("killed" in str(jobs.read()), "the script was not killed")


@cluster_test(3, flags=BUSY_SOON)
def tenant_kills_only_its_own_scripts(cluster):
    add_users(cluster)
    for node in cluster.leader(), cluster.followers()[0]:
        expect_only_owner_kills(node, "k", cluster.leader())


@sharded_test([1, 1], flags=BUSY_SOON)
def tenant_kills_only_its_own_scripts_in_all_shards(cluster):
    add_users(cluster)
    for shard in cluster.shards:
        expect_only_owner_kills(cluster.first.leader(), cluster.key_in(shard), shard.leader())


@cluster_test(1, flags=BUSY_SOON)
def tenant_neither_sees_nor_kills_the_function_of_another(cluster):
    node = cluster.leader()
    add_users(cluster, "+function|stats", "+function|kill")
    node.call("FUNCTION", "LOAD", "#!lua name=lib\nredis.register_function('spin', function() %s end)" % ENDLESS)
    with both(node) as (cache, jobs), connect(node, "jobs") as owner, connect(node, "cache") as killer:
        jobs.send("FCALL", "spin", 1, "private-key")
        wait_until_busy(owner)
        cache.send("FUNCTION", "STATS")
        expect("private-key" in str(owner.call("FUNCTION", "STATS")), "FUNCTION STATS lacks the user's own call")
        expect_error(killer, "NOTBUSY", "FUNCTION", "KILL")
        owner.call("FUNCTION", "KILL")
        expect("private-key" not in str(cache.read()), "FUNCTION STATS shows the call of another user")


# --- Connections


@cluster_test(1)
def tenant_redirects_invalidations_only_to_its_own_user(cluster):
    node = cluster.leader()
    add_users(cluster)
    with both(node) as (cache, jobs), connect(node, "cache") as target, node.client() as admin:
        other = jobs.call("CLIENT", "ID")
        expect_error(cache, "ERR", "CLIENT", "TRACKING", "ON", "REDIRECT", other)
        for command in ("UNBLOCK", other), ("KILL", "ID", other), ("LIST",), ("PAUSE", 1):
            expect_error(cache, "NOPERM", "CLIENT", *command)
        target.hello(3)
        cache.call("CLIENT", "TRACKING", "ON", "REDIRECT", target.call("CLIENT", "ID"))
        target.call("AUTH", "cache", "secret")
        cache.call("GET", "k")
        cache.call("SET", "k", 1)
        expect("invalidate" in str(target.read()), "the target got no invalidation")
        target.call("AUTH", "jobs", "secret")
        expect(is_closed(cache), "the redirect to another user has stayed")
        admin.call("CLIENT", "TRACKING", "ON", "REDIRECT", other)
        admin.send("AUTH", "cache", "secret")
        expect(is_closed(admin), "a tenant has kept the redirect of an earlier login")


@cluster_test(1)
def tenant_may_listen_to_invalidations_without_publishing_them(cluster):
    add_users(cluster, "(+subscribe &__redis__:invalidate)")
    with both(cluster.leader()) as (cache, jobs), connect(cluster.leader(), "jobs") as target:
        jobs.call("CLIENT", "TRACKING", "ON", "REDIRECT", target.call("CLIENT", "ID"))
        target.call("SUBSCRIBE", "__redis__:invalidate")
        expect_error(cache, "NOPERM", "PUBLISH", "__redis__:invalidate", "forged")
        jobs.call("GET", "k")
        jobs.call("SET", "k", 1)
        expect_equal(target.read(), [b"message", b"__redis__:invalidate", [b"k"]], "the invalidation")


# --- IDMP


def ids_collide(node, key):
    with node.client() as admin:
        write = ("IDMP", "probe", next(numbers), "EX", 30, "GET", key)
        admin.call("SELECT", 1)
        admin.call(*write)
        admin.call("SELECT", 2)
        return str(reply_to(admin, *write)).startswith("IDREUSED")


def wait_for_scopes(node, keys=("k",)):
    wait_for(lambda: not any(ids_collide(node, key) for key in keys), what="ids to count in each database")


def increment(client, producer, keys):
    """Increments each key in each way, always with the same ids. Returns the replies."""
    replies = []
    for key in keys:
        replies += [reply_to(client, "IDMP", producer, key + "plain", "INCR", key),
                    reply_to(client, "IDMP", producer, key + "script", "EVAL", INCREMENT, 1, key)]
    for name, commands in (("multi", [("INCR", keys[0])]), ("mixed", [("EVAL", INCREMENT, 1, keys[0])]),
                           ("last", [("INCR", keys[-1])])):
        replies.append(client.pipeline([("MULTI",), ("IDMP", producer, name), *commands, ("EXEC",)])[-1])
    expect("IDREUSED" not in str(replies) and "OOM" not in str(replies), "the replies are %r", replies)
    return replies


def expect_separate_ids(node, keys):
    """Returns a function that retries all writes at a node."""
    with both(node) as (cache, jobs):
        for key in keys:
            jobs.call("SET", key, 100)
        first = [increment(client, "shop", keys) for client in (cache, jobs)]
        expect_equal([replies[0] for replies in first], [1, 101], "the first replies")
        expect_error(cache, "IDREUSED", "IDMP", "shop", keys[0] + "plain", "DECR", keys[0])

    def retry(at):
        with both(at) as clients:
            expect_equal([increment(client, "shop", keys) for client in clients], first, "the replies to retries")

    retry(node)
    return retry


@cluster_test(3)
def tenant_ids_count_in_their_database(cluster):
    node = cluster.followers()[0]
    expect(ids_collide(node, "k"), "without tenants, an id counts in all databases")
    add_users(cluster)
    wait_for_scopes(node)
    retry = expect_separate_ids(node, ["k"])
    old = cluster.leader()
    old.kill()
    retry(cluster.wait_leader(other_than=old))
    old.start()
    cluster.wait_serving()
    node.call("FLUSHALL")
    restart_from_snapshot(cluster)
    retry(node)
    add_users(cluster, are_tenants=False)
    wait_for(lambda: ids_collide(node, "k"), what="ids to count in all databases again")
    retry(node)
    expect_same_content(cluster)


@cluster_test(3, regions=REGIONS)
def tenant_ids_count_in_their_database_in_all_regions(cluster):
    keys = [region + ":k" for region in REGIONS]
    add_users(cluster)
    wait_for_scopes(cluster.nodes[0], keys)
    expect_separate_ids(cluster.nodes[0], keys)(cluster.nodes[1])


@sharded_test([1, 1])
def tenant_ids_count_in_their_database_in_all_shards(cluster):
    node, keys = cluster.first.leader(), [cluster.key_in(shard) for shard in cluster.shards]
    across = [("MULTI",), ("IDMP", "shop", "across"), *(("INCR", key) for key in reversed(keys)), ("EXEC",)]
    add_users(cluster)
    wait_for_scopes(node, keys)
    retry = expect_separate_ids(node, keys)
    with both(node) as clients:
        first = [client.pipeline(across)[-1] for client in clients]
        expect_equal(first, [["OK", 4, 5], ["OK", 104, 105]], "transactions across shards")
        expect_equal([client.pipeline(across)[-1] for client in clients], first, "their retries")
        cluster.move("0-16383", cluster.first)
        expect_equal([client.pipeline(across)[-1] for client in clients], first, "their retries in one shard")
    retry(node)


@test
def tenant_retries_find_the_records_from_before_an_upgrade():
    if not os.path.exists(OLDER):
        raise Skip("no %s" % OLDER)
    with Cluster(1, binary=OLDER) as cluster:
        node = cluster.nodes[0]
        add_users(cluster, are_tenants=False)
        with connect(node, "jobs") as jobs:
            first = increment(jobs, "shop", ["k"])
        cluster.binary = lockstepd_path()
        node.restart()
        cluster.wait_serving()
        run("upgrade", "--addr", addr(cluster))
        add_users(cluster)
        wait_for_scopes(node)
        with connect(node, "jobs") as jobs:
            expect_equal(increment(jobs, "shop", ["k"]), first, "the replies to retries")


def fill_records(client, key):
    client.call("SET", key, "x" * 10000)
    while not isinstance(client.pipeline([("IDMP", "filler", next(numbers), "GET", key) for _ in range(50)])[-1], RespError):
        pass


def expect_only_filler_is_refused(node, keys, first, producer):
    with both(node) as (cache, jobs):
        expect_error(cache, "OOM", "IDMP", "filler", "more", "INCR", keys[0])
        refused = cache.pipeline([("MULTI",), ("IDMP", "filler", "more"), *(("INCR", key) for key in keys), ("EXEC",)])[-1]
        expect("IDMP keeps" in str(refused), "a transaction of the filler got %r", refused)
        expect_equal(increment(cache, "shop", keys), first, "the replies to the filler's retries")
        increment(jobs, producer, keys)
        done = jobs.pipeline([("MULTI",), ("IDMP", producer, "all"), *(("INCR", key) for key in keys), ("EXEC",)])[-1]
        expect(isinstance(done, list), "a transaction of the other tenant got %r", done)


def fill_after_writes(cluster, node, keys):
    add_users(cluster)
    wait_for_scopes(node, keys)
    with connect(node, "cache") as cache:
        first = increment(cache, "shop", keys)
        fill_records(cache, "{%s}large" % keys[0])
    return first


@cluster_test(3, flags=["--maxmemory", "16mb"])
def tenant_that_fills_the_idmp_records_is_refused_alone(cluster):
    node = cluster.followers()[0]
    first = fill_after_writes(cluster, node, ["k"])
    expect_only_filler_is_refused(node, ["k"], first, "before")
    restart_from_snapshot(cluster)
    expect_only_filler_is_refused(node, ["k"], first, "after")
    with connect(node, "jobs") as jobs:
        fill_records(jobs, "large")
        jobs.call("SET", "there-is-room", "x" * 1000000)


@sharded_test([1, 1], flags=["--maxmemory", "16mb"])
def tenant_that_fills_the_idmp_records_of_a_shard_is_refused_alone(cluster):
    node, keys = cluster.first.leader(), [cluster.key_in(shard) for shard in reversed(cluster.shards)]
    expect_only_filler_is_refused(node, keys, fill_after_writes(cluster, node, keys), "other")


@cluster_test(1, flags=["--maxmemory", "16mb"])
def tenant_retry_is_answered_when_its_transaction_is_refused_at_the_node(cluster):
    """The transaction ends in another database than that of its record."""
    node = cluster.leader()
    add_users(cluster)
    wait_for_scopes(node)
    transaction = [("SELECT", 1), ("MULTI",), ("IDMP", "shop", 1), ("INCR", "k"), ("SELECT", 2), ("INCR", "k"), ("EXEC",)]
    with node.client() as admin:
        first = admin.pipeline(transaction)[-1]
        admin.call("SET", "large", "x" * 3000000)
        admin.call("CONFIG", "SET", "maxmemory", "2mb")
        wait_for(lambda: "OOM" in str(reply_to(admin, "SET", "more", 1)), what="the limit")
        expect_equal(admin.pipeline(transaction)[-1], first, "the reply to the retry")
