"""ACL permissions per database: Valkey 9.1's rules, and no way from one database to another."""

import os

from cluster import Cluster, RespError, lockstepd_path, wait_for
from harness import Skip, cluster_test, expect, expect_equal, test
from shards import sharded_test
from test_backup import addr, run
from test_feed import FEED, begin, fields
from test_users import is_closed, login, wait_for_user

OLDER = os.path.join(os.path.dirname(lockstepd_path()), "tests", "integration", "lockstepd_level_10")
DENIED = "NOPERM No permissions to access database"
DENIED_IN_SCRIPT = "ERR ACL failure in script: No permissions to access database"
OPTIONS = (*FEED, "--notify-keyspace-events", "KEA")


def set_user(cluster, *rules):
    """The user ann, who may do everything but for these rules. Returns when all nodes have them."""
    cluster.live()[0].call("ACL", "SETUSER", "ann", "reset", "on", ">secret", "~*", "&*", "+@all", *rules)
    for node in cluster.live():
        wait_for(lambda node=node: node.call("ACL", "LIST") == cluster.live()[0].call("ACL", "LIST"), what="the rules")
    wait_for_user(cluster, "ann", "secret")


def connect(node, database=None, user="ann"):
    client = login(node, user, "secret")
    if database is not None:
        client.call("SELECT", database)
    return client


def expect_denied(client, *command, error=DENIED):
    reply = client.pipeline([command])[0]
    expect(isinstance(reply, RespError) and str(reply).startswith(error), "%s gave %r", command, reply)


def as_dict(reply):
    return dict(zip(reply[::2], reply[1::2]))


@cluster_test(1)
def database_rules_are_shown_and_checked(cluster):
    node = cluster.nodes[0]
    with node.client() as admin:
        admin.call("ACL", "SETUSER", "bob", "db=3,1,99,1", "(resetdbs)", "(+get)")
        shown = b"user bob off resetchannels db=1,3,99 -@all (resetchannels resetdbs -@all) (resetchannels -@all +get)"
        expect_equal(admin.call("ACL", "LIST")[0], shown, "ACL LIST")
        bob = as_dict(admin.call("ACL", "GETUSER", "bob"))
        expect_equal([part[b"databases"] for part in [bob, *map(as_dict, bob[b"selectors"])]],
                     [b"db=1,3,99", b"", b"alldbs"], "ACL GETUSER")
        expect_equal(len(admin.call("ACL", "GETUSER", "default")), 12, "the fields of a user without such rules")
        for rules, reason in ((("db=", "db=a", "db=1,", "db=,1", "db=1,,2", "db=1-3", "(db=*)"), "Syntax error"),
                              (("db=-1", "db=2147483648", "db=" + "9" * 30), "The provided database ID is out of range")):
            for rule in rules:
                expect_denied(admin, "ACL", "SETUSER", "bob", "on", "alldbs", rule,
                              error="ERR Error in ACL SETUSER modifier '%s': %s" % (rule, reason))
        expect_denied(admin, "ACL", "SETUSER", "bob", "db=" + "1," * 1024 + "1", error="ERR")
        node.restart()
        cluster.wait_serving()
    expect_equal(node.call("ACL", "LIST")[0], shown, "ACL LIST after invalid rules and a restart")

    set_user(cluster, "db=1")
    with node.client() as admin, connect(node) as ann:
        refusal = b"User ann has no permissions to access database "
        expect_equal(admin.pipeline([("ACL", "DRYRUN", "ann", "GET", "k"), ("ACL", "DRYRUN", "ann", "SELECT", 2),
                                     ("SELECT", 1), ("ACL", "DRYRUN", "ann", "GET", "k")]),
                     [refusal + b"GET", refusal + b"2", "OK", "OK"], "ACL DRYRUN")
        expect_denied(ann, "GET", "k")
        expect_denied(ann, "SELECT", 2)
        expect_equal([(entry[b"reason"], entry[b"object"]) for entry in map(as_dict, admin.call("ACL", "LOG"))],
                     [(b"database", b"2"), (b"database", b"get")], "ACL LOG")
        expect_equal(node.info("stats")["acl_access_denied_db"], "2", "INFO")


def check_commands(node, key, other):
    with connect(node) as ann:
        expect_equal(ann.pipeline([("PING",), ("PUBLISH", "news", "x")]), ["PONG", 0], "commands without a database")
        for command in (("GET", key), ("MGET", key, other), ("DBSIZE",), ("SCAN", 0), ("FLUSHDB",), ("WATCH", key),
                        ("MOVE", key, 1), ("COPY", key, other, "DB", 1), ("BLPOP", key, 0), ("EVAL", "return 1", 0),
                        ("GETFILL", key, "PX", 1000), ("LEDGER.OPEN", key, "bank"), ("IDMP", "p", 1, "INCR", key),
                        ("CHECK", "IFEQ", key, "zero", "PING"), ("CLUSTER", "GETKEYSINSLOT", 1, 1), ("FT._LIST",)):
            expect_denied(ann, *command)
        ann.call("SELECT", 1)
        for command in (("SELECT", 0), ("MOVE", key, 0), ("COPY", key, other, "REPLACE", "DB", 0), ("SWAPDB", 1, 0),
                        ("COPY", key, other, "DB", 2, "DB", 0), ("IDMP", "p", 1, "MOVE", key, 0), ("FLUSHALL",),
                        ("CHECK", "NX", other, "FLUSHALL"), ("CANCELFILLS",), ("MONITOR",), ("SYNC",), ("SLOWLOG", "GET"),
                        ("HOTKEYS", "GET"), ("LOCKSTEP", "SNAPSHOT", "LIST"), ("LOCKSTEP", "LOG", "READ", 1, 1000),
                        ("CLIENT", "TRACKING", "on", "BCAST"), ("CLIENT", "TRACKING", "on", "SINCE", "$")):
            expect_denied(ann, *command)
        commands = [("MSET", key, "one", other, "one"), ("MGET", key, other), ("MOVE", key, 2), ("DBSIZE",), ("KEYS", "*"),
                    ("FLUSHDB",), ("SELECT", 2), ("GETDEL", key)]
        expect_equal([ann.call(*command) for command in commands],
                     ["OK", [b"one"] * 2, 1, 1, [other.encode()], "OK", "OK", b"one"], "the user's own databases")


def check_transactions(node, key, other):
    with connect(node) as ann:
        replies = ann.pipeline([("MULTI",), ("SELECT", 1), ("SET", key, "one"), ("SELECT", 2), ("EXISTS", other), ("EXEC",)])
        expect_equal(replies[-1], ["OK", "OK", "OK", 0], "a transaction that leaves database 0")
        expect_equal(ann.pipeline([("WATCH", key), ("MULTI",), ("GET", key), ("EXEC",)])[-1], [None], "after WATCH")
        replies = ann.pipeline([("MULTI",), ("SELECT", 0), ("DEL", key), ("EXEC",)])
        expect_equal([replies[1].code, replies[3].code], ["NOPERM", "EXECABORT"], "a transaction that enters database 0")
    with connect(node) as ann:  # the conditions of EXEC are about the connection's database
        replies = ann.pipeline([("MULTI",), ("SELECT", 1), ("DEL", key), ("EXEC", "IFEQ", key, "zero")])
        expect("No permissions to access database" in str(replies[-1]), "EXEC with a condition gave %r", replies[-1])


def check_scripts(node, key, other):
    script = "redis.call('SELECT', ARGV[1]) return redis.call('GET', ARGV[2])"
    with connect(node, 2) as ann:
        for name in key, other:
            expect_denied(ann, "EVAL", script, 1, key, 0, name, error=DENIED_IN_SCRIPT)
        expect_denied(ann, "EVAL", "return redis.call('FLUSHALL')", 0, error=DENIED_IN_SCRIPT)
        expect_equal(ann.call("EVAL", script, 1, other, 1, key), b"one", "a script that selects the user's database")
    with connect(node, 1, "bob") as bob:  # bob may select database 0, and use only database 1
        expect_denied(bob, "EVAL", script, 1, key, 0, key, error="ERR The user executing the script can't run")
        expect_equal(bob.call("EVAL", "redis.call('SELECT', 0) return redis.acl_check_cmd('GET', 'k')", 0), None, "a check")


def check_search(node):
    """Only database 0 has indexes, and no command reaches them from another one."""
    for user in "ann", "bob":
        with connect(node, 1, user) as client:
            expect_equal(client.call("FT._LIST"), [], "FT._LIST")
            for command in (("FT.SEARCH", "idx", "*"), ("FT.AGGREGATE", "idx", "*"), ("FT.INFO", "idx"),
                            ("FT.TAGVALS", "idx", "t"), ("FT.ALTER", "idx", "SCHEMA", "ADD", "u", "TAG"),
                            ("FT.ALIASADD", "new", "idx"), ("FT.ALIASUPDATE", "new", "idx"), ("FT.ALIASDEL", "alias"),
                            ("FT.CREATE", "all", "SCHEMA", "t", "TAG"), ("FT.DROPINDEX", "idx", "DD")):
                expect_denied(client, *command, error="")
    expect_equal([node.call("FT._LIST"), node.call("FT.SEARCH", "alias", "*")[0]], [[b"idx"], 1], "the index")


def check_notifications(node, key):
    with connect(node) as ann, node.client() as admin:
        ann.once("PSUBSCRIBE", "__key*")
        admin.write_all([("SELECT", 0), ("SET", key, "zero"), ("SELECT", 1), ("SET", key, "one")])
        expect_equal([ann.read()[2], ann.read()[2]], [b"__keyspace@1__:" + key.encode(), b"__keyevent@1__:set"],
                     "the first notifications")


def check_isolation(cluster, nodes, key, other):
    admin = nodes[0]
    admin.call("ACL", "SETUSER", "bob", "on", ">secret", "+select", "(db=1 ~* +@all)")
    set_user(cluster, "db=1,2")
    for command in (("MSET", key, "zero", other, "zero"), ("HSET", "doc:1", "t", "x"),
                    ("FT.CREATE", "idx", "PREFIX", 1, "doc:", "SCHEMA", "t", "TAG"), ("FT.ALIASADD", "alias", "idx")):
        admin.call(*command)
    for node in nodes:
        check_commands(node, key, other)
        check_transactions(node, key, other)
        check_scripts(node, key, other)
        check_search(node)
    expect_equal(admin.call("MGET", key, other), [b"zero"] * 2, "database 0")
    for node in nodes:
        wait_for(lambda node=node: node.call("GET", key) == b"zero", what="the node to have applied all writes")
        check_notifications(node, key)


@cluster_test(3, flags=OPTIONS)
def a_user_stays_in_its_databases(cluster):
    check_isolation(cluster, [cluster.leader(), cluster.followers()[0]], "key", "other")


@sharded_test((1, 1), flags=OPTIONS)
def a_user_stays_in_its_databases_with_shards(cluster):
    first, second = cluster.shards
    check_isolation(cluster, [first.leader(), second.leader()], cluster.key_in(second), cluster.key_in(first))


@cluster_test(1, flags=FEED)
def the_feed_shows_only_the_databases_of_its_user(cluster):
    node = cluster.nodes[0]
    set_user(cluster, "db=1", "(db=2 ~* +xread)", "(db=3 ~* +get)")
    position = begin(cluster)
    with node.client() as admin, connect(node) as ann:
        admin.pipeline([("MULTI",), *[c for db in range(4) for c in (("SELECT", db), ("SET", "k", db))], ("EXEC",)])
        events = [fields(entry) for entry in ann.call("XREAD", "STREAMS", "__feed__:", position)[0][1]]
        expect_equal([(event.get(b"db"), event.get(b"value"), event[b"left"]) for event in events],
                     [(b"1", b"1", b"1"), (b"2", b"2", b"0")], "the events")
        # Inside CHECK, the name of a feed is a key of database 0.
        expect_denied(ann, "CHECK", "NX", "k", "XREAD", "STREAMS", "__feed__:", 0, error="NOPERM")


def check_revocation(cluster, node, key):
    set_user(cluster, "db=1,2")
    with connect(node, 1) as idle, connect(node, 1) as blocked, connect(node, 2) as queued, node.client() as admin:
        blocked.send("BLPOP", key, 0)
        wait_for(lambda: sum(int(each.info("clients")["blocked_clients"]) for each in cluster.live()), what="BLPOP")
        queued.pipeline([("MULTI",), ("INCR", key), ("SELECT", 1), ("DEL", key)])
        set_user(cluster, "db=2")
        admin.call("SELECT", 1)
        admin.call("RPUSH", key, "job")
        expect_equal(blocked.read().code, "NOPERM", "BLPOP")
        expect_denied(idle, "LPOP", key)
        expect_equal([getattr(reply, "code", reply) for reply in queued.once("EXEC")], [1, "NOPERM", "NOPERM"], "EXEC")
        expect_equal(admin.call("LRANGE", key, 0, -1), [b"job"], "the list")
    set_user(cluster)
    with connect(node) as monitor, connect(node) as tracking:
        monitor.once("MONITOR")
        tracking.once("CLIENT", "TRACKING", "on", "BCAST")
        set_user(cluster, "db=0")
        wait_for(lambda: b" user=ann " not in node.call("CLIENT", "LIST"), what="the observers to be disconnected")
        expect(is_closed(monitor) and is_closed(tracking), "the connections")


@cluster_test(3)
def a_database_is_revoked_from_waiting_clients(cluster):
    check_revocation(cluster, cluster.followers()[0], "key")


@sharded_test((1, 1))
def a_database_is_revoked_from_waiting_clients_with_shards(cluster):
    check_revocation(cluster, cluster.first.leader(), cluster.key_in(cluster.shards[1]))


@test
def database_rules_need_their_feature_level():
    if not os.path.exists(OLDER):
        raise Skip("no %s" % OLDER)
    with Cluster(1, binary=OLDER) as cluster:
        node = cluster.nodes[0]
        cluster.binary = lockstepd_path()
        node.restart()
        cluster.wait_serving()
        with node.client() as admin:
            for rule in "db=1", "resetdbs", "(db=1)":
                expect_denied(admin, "ACL", "SETUSER", "ann", rule, error="ERR database permissions need feature level 11")
            expect_equal(admin.call("ACL", "USERS"), [b"default"], "the users")
            admin.call("ACL", "SETUSER", "ann", "alldbs")
            run("upgrade", "--addr", addr(cluster))
            admin.call("ACL", "SETUSER", "ann", "db=1")
