"""The cursors of FT.AGGREGATE, on real nodes."""

from cluster import Cluster, RespError, wait_for
from harness import expect, expect_equal, expect_error, test
from shards import sharded_test

DOCUMENTS = 25
KEYS = [b"doc:%02d" % i for i in range(DOCUMENTS)]
OPEN = ("FT.AGGREGATE", "i", "*", "LOAD", 1, "@__key", "WITHCURSOR")


def fill(client):
    client.call("FT.CREATE", "i", "PREFIX", 1, "doc:", "SCHEMA", "n", "NUMERIC")
    client.write_all([("HMSET", key, "n", 1) for key in KEYS])


def expect_refusal(client, text, *command):
    reply = client.pipeline([command])[0]
    expect(isinstance(reply, RespError) and text in str(reply), "%s: %r lacks %r", command, reply, text)


def check_pages(node):
    """The rows are of one moment, although the client deletes documents while it pages, on another connection."""
    with node.client() as client:
        fill(client)
        expect_equal(client.call(*OPEN), [[DOCUMENTS] + [[b"__key", key] for key in KEYS], 0], "a single page")
        page, cursor = client.call(*OPEN, "COUNT", 10, "MAXIDLE", 300000, "DIALECT", 2)
        expect_equal(page, [DOCUMENTS] + [[b"__key", key] for key in KEYS[:10]], "the first page")
        expect(0 < cursor < 2**53, "the id %d does not fit a double", cursor)
        client.call("DEL", KEYS[12])
    with node.client() as client:
        expect_equal(client.call("FT.CURSOR", "READ", "i", cursor, "COUNT", 7),
                     [[DOCUMENTS] + [[b"__key", key] for key in KEYS[10:17]], cursor], "the second page")
        client.hello(3)
        rows = [{"extra_attributes": {b"__key": key}, "values": []} for key in KEYS[17:24]]
        expect_equal(client.call("FT.CURSOR", "READ", "i", cursor),
                     [{"attributes": [], "format": "STRING", "results": rows, "total_results": DOCUMENTS, "warning": []},
                      cursor], "a page in RESP3, with the last COUNT")
        expect_equal(client.call("FT.CURSOR", "READ", "i", cursor)[1], 0, "the cursor after the last row")
        expect_refusal(client, "Cursor not found: it has expired", "FT.CURSOR", "READ", "i", cursor)
        cursor = client.call(*OPEN, "COUNT", 1)[1]
        expect_equal(client.call("FT.CURSOR", "DEL", "i", cursor), "OK", "FT.CURSOR DEL")
        expect_refusal(client, "Cursor does not exist", "FT.CURSOR", "DEL", "i", cursor)
        cursor = client.call(*OPEN, "COUNT", 1)[1]
        client.call("FT.DROPINDEX", "i")
        client.call("FT.CREATE", "i", "PREFIX", 1, "other:", "SCHEMA", "n", "NUMERIC")
        expect_refusal(client, "Cursor not found: its index was dropped", "FT.CURSOR", "READ", "i", cursor)
        client.call("FT.DROPINDEX", "i")


@test
def the_cursors_of_a_user_stay_within_half_of_maxmemory_clients():
    wide = (*OPEN, "COUNT", 1, "APPLY", "'%s'" % ("a" * 30000), "AS", "text")  # 0.75 MB
    with Cluster(1, flags=["--maxmemory-clients", "16mb"]) as cluster, cluster.leader().client() as client:
        fill(client)
        cursors = [client.call(*wide)[1] for _ in range(11)]
        expect_refusal(client, "maxmemory-clients", *wide)
        client.call("FT.CURSOR", "DEL", "i", cursors[0])
        expect(client.call(*wide)[1] != 0, "no cursor after one was deleted")


@sharded_test((1, 1))
def cursors_page_across_shards(cluster):
    check_pages(cluster.nodes[1])


@test
def cursors_page_and_say_why_they_are_lost():
    with Cluster(3) as cluster:
        node, other = cluster.followers()
        check_pages(node)
        with node.client() as client:
            fill(client)
            brief = client.call(*OPEN, "COUNT", 1, "MAXIDLE", 1)[1]
            cursor = client.call(*OPEN, "COUNT", 1)[1]
            client.call("BLPOP", "absent", 0.01)  # its timeout fires after the cursor's
            expect_refusal(client, "it has expired", "FT.CURSOR", "READ", "i", brief)
            expect_refusal(client, "Bad cursor ID", "FT.CURSOR", "READ", "i", "x")
            expect_refusal(client, "Bad value for COUNT", "FT.CURSOR", "READ", "i", cursor, "COUNT", -1)
            expect_refusal(client, "Unknown subcommand", "FT.CURSOR", "GC", "i", 0)
            for command in OPEN, ("FT.CURSOR", "READ", "i", cursor):
                reply = client.pipeline([("MULTI",), command, ("EXEC",)])[-1]
                expect("in a transaction" in str(reply), "EXEC replied %r", reply)
            expect_equal(client.call("FT.AGGREGATE", "i", "*", "LIMIT", 0, 0, "PARAMS", 2, "p", "WITHCURSOR"), [DOCUMENTS],
                         "the reply if the word is a parameter")
        with other.client() as client:
            expect_refusal(client, "another node", "FT.CURSOR", "READ", "i", cursor)
        node.restart()
        cluster.wait_serving()
        with node.client() as client:
            expect_refusal(client, "before this node restarted", "FT.CURSOR", "READ", "i", cursor)


@test
def cursors_belong_to_a_user_and_follow_its_permissions():
    with Cluster(3) as cluster, cluster.leader().client() as admin, cluster.followers()[0].client() as client:
        fill(admin)
        admin.call("ACL", "SETUSER", "reader", "on", ">secret", "%R~doc:*", "+@search")
        foreign = client.call(*OPEN, "COUNT", 1)[1]
        wait_for(lambda: client.pipeline([("AUTH", "reader", "secret")]) == ["OK"], what="the user")
        expect_refusal(client, "Cursor not found", "FT.CURSOR", "READ", "i", foreign)
        expect_refusal(client, "Cursor does not exist", "FT.CURSOR", "DEL", "i", foreign)
        cursors = [client.call(*OPEN, "COUNT", 1)[1] for _ in range(128)]
        expect_refusal(client, "128 open cursors", *OPEN, "COUNT", 1)
        expect(cluster.followers()[0].call(*OPEN, "COUNT", 1)[1] != 0, "another user has no cursor")
        client.call("FT.CURSOR", "DEL", "i", cursors.pop())
        client.call(*OPEN, "COUNT", 1)
        for cursor in cursors[:10]:
            admin.call("ACL", "SETUSER", "reader", "resetkeys", "%R~doc:0*")
            expect_error(client, "NOPERM", "FT.CURSOR", "READ", "i", cursor)
            admin.call("ACL", "SETUSER", "reader", "%R~doc:*")
            expect_equal(client.call("FT.CURSOR", "READ", "i", cursor)[0][1], [b"__key", KEYS[1]], "the next row")
