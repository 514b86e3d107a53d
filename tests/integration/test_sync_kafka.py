"""lockstep-sync with a real Kafka broker, in both directions. A broker is expensive, so each test has many parts."""

import hashlib
import json
import os
import subprocess
import threading
import uuid

from cluster import HOST, Cluster, lockstep_path, wait_for
from harness import expect, expect_equal, test
from kafka_server import PASSWORD, USER, KafkaServer
from shards import ShardedCluster, insist
from sync import Connector, run_once
from test_ledger_operate import consumers
from test_sync_loop import health

UNAVAILABLE = "__debezium_unavailable_value"


def expect_done(done):
    expect_equal(done.returncode, 0, "exit status, after %s" % done.stderr)
    return done


def expect_stop(done, *texts):
    expect(done.returncode > 0, "exit status %d, after %s", done.returncode, done.stderr)
    for text in texts:
        expect(text in done.stderr + done.stdout, "%r is not in: %s", text, done.stderr + done.stdout)


def reading(kafka, topic, form="json", template="{id}"):
    return ("from-kafka", "--kafka", kafka.address, "--name", topic, "--topic", "%s=%s:%s" % (topic, topic, template),
            "--as", form)


def writing(kafka, topic, *what):
    return ("to-kafka", "--kafka", kafka.address, "--name", topic, "--topic", topic, *(what or ("--prefix", topic + ":")))


def rows(numbers, **more):
    return [(str(number), json.dumps({"id": number, **more})) for number in numbers]


def envelope(op, before=None, after=None, has_schema=False):
    payload = {"before": before, "after": after, "source": {"table": "t"}, "op": op}
    return json.dumps({"schema": {"type": "struct", "fields": []}, "payload": payload} if has_schema else payload)


def ids(cluster, topic):
    return sorted(key.decode().partition(":")[2] for key in cluster.nodes[0].call("KEYS", topic + ":*"))


def fields(cluster, key):
    words = [word.decode() for word in cluster.nodes[0].call("HGETALL", key)]
    return dict(zip(words[::2], words[1::2]))


def plain_records(cluster, kafka):
    kafka.create("plain", 3)
    value = '{"id":1,"big":123456789012345678901234567890,"cents":1.10,"e":-1E+400,"in":{"a":[0.10,{},[]]},"ok":true}'
    kafka.produce("plain", [("1", value), ("2", ' { "id" : "\\u00e4\\n" , "no" : null } ')] + rows(range(3, 9)), 0)
    kafka.produce("plain", [("3", None), ('{"id":4}', None), ('{"schema":{},"payload":{"id":5}}', None), ('"6"', "null"),
                            ('{"schema":{},"payload":7}', '{"schema":null,"payload":null}')], 0)
    expect("3 partitions" in expect_done(run_once(cluster, *reading(kafka, "plain"), "--check")).stdout, "--check")
    expect_done(run_once(cluster, *reading(kafka, "plain")))
    expect_equal(ids(cluster, "plain"), ["1", "8", "ä\n"], "keys after the tombstones")
    expect_equal(cluster.nodes[0].call("GET", "plain:1").decode(), value, "numbers keep their digits")
    expect_stop(run_once(cluster, *reading(kafka, "absent")), "no topic absent", "--create")
    expect_stop(run_once(cluster, *reading(kafka, "plain"), "--kafka-option", "isolation.level=read_uncommitted"), "remove")
    expect_stop(run_once(cluster, *reading(kafka, "plain"), "--kafka-option", "no.such=1"), "no.such")


def debezium_records(cluster, kafka):
    words = reading(kafka, "dbz", "hash")
    kafka.create("dbz")
    kafka.produce("dbz", [(None, value) for value in (
        envelope("r", after={"id": 9, "n": 0}), '{"source":{"table":"t"},"op":"t"}',
        envelope("r", after={"id": 1, "n": 0, "doc": "long", "raw": "AAAA", "gone": "x"}, has_schema=True),
        envelope("u", {"id": 1, "n": None, "doc": None},
                 {"id": 1, "n": 1, "doc": UNAVAILABLE, "raw": "X19kZWJleml1bV91bmF2YWlsYWJsZV92YWx1ZQ==", "gone": None}),
        envelope("c", after={"id": 2, "doc": "old"}), envelope("u", {"id": 2, "doc": "old"}, {"id": 3, "doc": UNAVAILABLE}),
        envelope("c", after={"id": 4}), envelope("d", {"id": 4, "doc": None}, has_schema=True),
        envelope("c", after={"id": 5}))] + [('{"id":5}', envelope("d"))])
    expect_done(run_once(cluster, *words))
    expect_equal(ids(cluster, "dbz"), ["1", "3"], "keys")
    expect_equal(fields(cluster, "dbz:1"), {"id": "1", "n": "1", "doc": "long", "raw": "AAAA"}, "unchanged values stay")
    expect_equal(fields(cluster, "dbz:3"), {"id": "3", "doc": "old"}, "a changed key")
    kafka.grow("dbz", 2)
    kafka.produce("dbz", [(None, envelope("t"))], 1)
    expect_stop(run_once(cluster, *words), "no order", "--skip dbz:1:0")


def debezium_deletes_and_placeholders(cluster, kafka):
    """The template's column is not in the primary key."""
    words = reading(kafka, "mail", "hash", "{mail}")
    old = {"id": 3, "mail": "cy", "uuids": "u", "floats": "f", "hex": "h"}
    new = {**old, "uuids": [str(uuid.UUID(bytes=hashlib.md5(UNAVAILABLE.encode()).digest(), version=3))],
           "floats": [float(byte) for byte in UNAVAILABLE.encode()], "hex": UNAVAILABLE.encode().hex()}
    ann, bob = {"id": 1, "mail": "ann"}, {"id": 2, "mail": "bob"}
    kafka.create("mail")
    kafka.produce("mail", [('{"id":%d}' % number, value) for number, value in (
        (1, envelope("c", after=ann)), (1, envelope("d", ann)), (1, None), (2, json.dumps(bob)),
        (2, json.dumps({**bob, "__deleted": "true"})), (3, envelope("c", after=old)),
        (3, envelope("u", {"id": 3, "mail": "cy", "hex": ""}, new)), (4, envelope("c", after={"id": 4, "mail": None})))])
    expect("warning" not in expect_done(run_once(cluster, *words)).stderr, "a warning, although all old keys are known")
    expect_equal((ids(cluster, "mail"), fields(cluster, "mail:cy")), (["cy"], {**old, "id": "3"}), "the cache")
    kafka.produce("mail", [('{"id":3}', value) for value in (
        None, envelope("u", None, old), envelope("d", {"id": 3, "mail": ""}))])
    expect_equal(expect_done(run_once(cluster, *words)).stderr.count("REPLICA IDENTITY FULL"), 3, "warnings")


def unusable_records(cluster, kafka):
    bad = [("k", "text"), ("k", "[1]"), ("k", '{"id":01}'), ("k", '{"id":1,}'), ("k", '{"id":1,"a":[1,]}'), (None, None),
           ("k", b'{"id":"\xff"}'), ("k", '{"id":1,"a":' + "[" * 300 + "]" * 300 + "}"), ("k", '{"id":1}x'), (b"\0\1", None),
           ("k", '{"other":1}'), ("k", envelope("x", after={"id": 1})), ("k", envelope("c"))]
    words = reading(kafka, "bad")
    kafka.create("bad")
    kafka.produce("bad", rows([100]) + bad + rows([101]))
    skip = ()
    for offset in range(1, len(bad) + 1):
        expect_stop(run_once(cluster, *words, *skip), "offset %d of partition 0 of the topic bad" % offset,
                    "--skip bad:0:%d" % offset)
        skip = ("--skip", "bad:0:%d" % offset)
    expect_equal(ids(cluster, "bad"), ["100"], "what came before is stored")
    expect("skipping the record" in expect_done(run_once(cluster, *words, *skip)).stderr, "the log names it")
    expect_equal(ids(cluster, "bad"), ["100", "101"], "what came after")


def unusable_record_beside_another_topic(cluster, kafka):
    words = (*reading(kafka, "halts"), "--topic", "goes=goes:{id}")
    for topic in ("halts", "goes"):
        kafka.create(topic)
    kafka.produce("halts", rows([1]) + [("k", "text")] + rows([2]))
    with Connector(cluster, *words) as connector:
        connector.wait_log("--skip halts:0:1")
        kafka.produce("goes", rows([1]))
        wait_for(lambda: ids(cluster, "goes"), what="the other topic", check=connector.check_alive)
        wait_for(lambda: health(connector, "/fresh") == (503, "stale"), what="lag")
        connector.stop()
    kafka.produce("goes", rows([2]))
    expect_stop(run_once(cluster, *words), "--skip halts:0:1")
    expect_equal((ids(cluster, "halts"), ids(cluster, "goes")), (["1"], ["1", "2"]), "the keys")
    expect_done(run_once(cluster, *words, "--skip", "halts:0:1"))
    expect_equal(ids(cluster, "halts"), ["1", "2"], "after --skip")


def lost_records(cluster, kafka):
    words = reading(kafka, "lost")
    kafka.create("lost")
    kafka.produce("lost", rows(range(3)))
    expect_done(run_once(cluster, *words))
    kafka.produce("lost", rows(range(3, 6)))
    kafka.expire("lost", 0, 5)
    expect_stop(run_once(cluster, *words), "offsets 3 to 4", "expired", "--reset")
    expect_done(run_once(cluster, *words, "--reset"))
    expect_equal(ids(cluster, "lost"), ["0", "1", "2", "5"], "after --reset")
    with Connector(cluster, *words) as connector:
        connector.wait_active()
        kafka.delete("lost")
        kafka.create("lost")
        expect(connector.wait_exit() > 0, "exit status")
    expect_stop(run_once(cluster, *words), "created again")
    kafka.produce("lost", rows(range(10, 30)))  # now the stored offset exists again
    expect_stop(run_once(cluster, *words), "created again")
    node, key = cluster.nodes[0], "lockstep-sync:{lost}:position"
    node.call("SET", key, node.call("GET", key).replace(b"kafka:A", b"kafka:B"))
    for flag in ("--once", "--check"):
        expect_stop(run_once(cluster, *words, flag), "another cluster")
    expect_equal(ids(cluster, "lost"), ["0", "1", "2", "5"], "nothing of the other log")


def gaps_and_new_partitions(cluster, kafka):
    kafka.create("gaps", 1, {"cleanup.policy": "compact", "segment.ms": 1, "min.cleanable.dirty.ratio": 0})
    kafka.produce("gaps", rows([1, 2], v=0))
    expect_done(run_once(cluster, *reading(kafka, "gaps")))
    wait_for(lambda: kafka.produce("gaps", rows([1, 2], v=1)) or kafka.consume("gaps")[0].offset > 2, what="compaction")
    node, key = cluster.nodes[0], "lockstep-sync:{gaps}:position"
    position = node.call("GET", key)
    head, _, read_ms = position.rpartition(b"/")
    node.call("SET", key, b"%s/%d" % (head, int(read_ms) - 25 * 3600 * 1000))  # tombstones are kept for a day
    expect_stop(run_once(cluster, *reading(kafka, "gaps")), "offsets 2 to", "delete.retention.ms", "--reset")
    node.call("SET", key, position.replace(b";gaps=", b";gaps=later:"))
    expect_stop(run_once(cluster, *reading(kafka, "gaps")), "newer version")
    node.call("SET", key, position)
    with Connector(cluster, *reading(kafka, "gaps"), "--max-lag-ms", 3000) as connector:
        wait_for(lambda: health(connector, "/fresh") == (200, "active"), what="a current cache")
        with subprocess.Popen(["kcat", "-P", "-b", kafka.address, "-t", "gaps", "-k", "99", "-X", "transactional.id=t"],
                              stdin=subprocess.PIPE, stderr=subprocess.DEVNULL) as aborted:
            aborted.stdin.write(b'{"id":99}\n' * 2000)  # more than kcat buffers
            aborted.stdin.flush()
            wait_for(lambda: kafka.consume("gaps", "read_uncommitted")[-1].key == b"99", what="an open transaction")
            wait_for(lambda: health(connector, "/fresh") == (503, "stale") and connector.metrics()["lockstep_sync_backlog"],
                     what="lag behind the open transaction")
            aborted.kill()
        kafka.produce("gaps", rows([3]), options=["transactional.id=t"])
        wait_for(lambda: "3" in ids(cluster, "gaps") and connector.metrics()["lockstep_sync_backlog"] == 0,
                 what="no backlog after the marker", check=connector.check_alive)
        wait_for(lambda: health(connector, "/fresh") == (200, "active"), what="the end of the lag")
        kafka.grow("gaps", 2)
        kafka.produce("gaps", rows([4]), 1)
        wait_for(lambda: "4" in ids(cluster, "gaps"), what="the new partition", check=connector.check_alive)
    expect_equal(ids(cluster, "gaps"), ["1", "2", "3", "4"], "nothing of the aborted transaction")
    expect_equal(json.loads(cluster.nodes[0].call("GET", "gaps:2"))["v"], 1, "the value after compaction")


def disturb(cluster, kafka, words, load):
    """Calls load(round) all the time, and meanwhile kills a connector, lets a paused one wake after the takeover, and
    kills the broker. Then finishes with --once. Gives the number of rounds."""
    rounds, ended, broker = [], threading.Event(), threading.Lock()

    def run():
        while not ended.wait(0.01):
            with broker:
                rounds.append(load(len(rounds)))

    def wait_writes(connector):
        def batches():
            return connector.metrics()["lockstep_sync_batches_total"]

        goal = wait_for(lambda: batches() + 2, check=connector.check_alive)
        wait_for(lambda: batches() >= goal, what="two more batches", check=connector.check_alive)

    thread = threading.Thread(target=run, daemon=True)
    thread.start()
    with Connector(cluster, *words, "--lease-ms", 1000) as first:
        for _ in range(4):
            wait_writes(first)
            first.kill()
            first.start()
        wait_writes(first)
        first.pause()
        with Connector(cluster, *words, "--lease-ms", 1000) as second:
            wait_writes(second)
            first.resume()
            first.wait_log("retrying")
        wait_writes(first)
        with broker:
            kafka.kill()
            kafka.start()
        wait_writes(first)
        ended.set()
        thread.join()
    expect_done(run_once(cluster, *words))
    return len(rounds)


def reading_under_faults(cluster, kafka):
    """The feed shows how often each key was written."""
    kafka.create("faults", 3)
    feed(cluster, "faults:")
    count = 20 * disturb(cluster, kafka, reading(kafka, "faults"),
                         lambda n: kafka.produce("faults", rows(range(20 * n, 20 * n + 20))))
    written = [int(entry["key"][7:]) for entry in feed(cluster, "faults:")]
    expect_equal(sorted(written), list(range(count)), "each record is written once")


def feed(cluster, prefix):
    """The changes since the last call."""
    done = subprocess.run([lockstep_path(), "feed", "--addr", "%s:%d" % (HOST, cluster.nodes[0].port), "--prefix", prefix,
                           "--json", "--once", "--position", os.path.join(cluster.dir, prefix)],
                          capture_output=True, text=True, check=False)
    return [json.loads(line) for line in expect_done(done).stdout.splitlines()]


@test
def sync_from_kafka():
    """Rows, envelopes and tombstones reach their keys once; what can't be used or is lost stops with advice."""
    with KafkaServer() as kafka, Cluster(1) as cluster:
        cluster.nodes[0].call("CONFIG", "SET", "feed", "yes")
        for part in (plain_records, debezium_records, debezium_deletes_and_placeholders, unusable_records, lost_records,
                     unusable_record_beside_another_topic, gaps_and_new_partitions, reading_under_faults):
            part(cluster, kafka)


def feed_records(cluster, kafka):
    words, node = writing(kafka, "cart"), cluster.nodes[0]
    expect_stop(run_once(cluster, *words, "--check"), "no topic cart")
    kafka.create("cart", 5, {"max.message.bytes": 5000})
    expect("yet to be created" in expect_done(run_once(cluster, *words, "--check")).stdout, "--check")
    expect_equal(kafka.partitions("lockstep-sync-cart"), 0, "--check creates nothing")
    feed(cluster, "cart:")
    expect_done(run_once(cluster, *words))
    with node.client() as client:
        client.pipeline([("SET", "cart:%d" % (n % 20), n) for n in range(500)] +
                         [("SET", b"cart:\xff", b"\0\xfe"), ("HSET", "cart:h", "a", 'ä"\\\n\0', "", b"\x80"),
                          ("DEL", "cart:1")])
    expect_done(run_once(cluster, *words))
    records = kafka.consume("cart")
    expected = feed(cluster, "cart:")
    expect_equal(len(records), 503, "records")
    for key in {record.key for record in records}:
        expect_equal([json.loads(record.value) for record in records if record.key == key],
                     [entry for entry in expected if entry["key"].encode("latin-1") == key], "the records of %r" % key)
    expect_done(run_once(cluster, *words, "--check"))
    expect_stop(run_once(cluster, *writing(kafka, "cart", "--prefix", "other:"), "--check"), "was stored with another")
    kafka.create("java", 5)
    kafka.produce("java", [(record.key, "x") for record in records], options=["partitioner=murmur2_random"])
    expect_equal({record.key: record.partition for record in records},
                 {record.key: record.partition for record in kafka.consume("java")}, "partitions")
    node.call("SET", "cart:large", "x" * 6000)
    expect_stop(run_once(cluster, *words), "too large", "max.message.bytes=")
    expect_stop(run_once(cluster, *words, "--kafka-option", "message.max.bytes=100000"), "too large")  # says the broker
    expect_equal(len(kafka.consume("cart")), 503, "records after that")
    kafka.create("lockstep-sync-java")
    expect_stop(run_once(cluster, *writing(kafka, "java")), "cleanup.policy=compact")


def writing_under_faults(cluster, kafka):
    words, node = writing(kafka, "books", "--ledger", "books"), cluster.nodes[0]
    kafka.create("books", 2)
    node.call("LEDGER.OPEN", "books", "bank", "UNIT", "EUR", "NOFLOOR")
    node.call("LEDGER.OPEN", "books", "ann", "UNIT", "EUR")
    with node.client() as client:
        count = 20 * disturb(cluster, kafka, words, lambda n: client.pipeline(
            [("LEDGER.TRANSFER", "books", "t%d" % i, "bank", "ann", 1) for i in range(20 * n, 20 * n + 20)]))
    entries = [json.loads(record.value) for record in kafka.consume("books")]
    expect_equal([(int(entry["n"]), entry["id"]) for entry in entries], [(i + 1, "t%d" % i) for i in range(count)],
                 "each transfer once, in order")
    expect_equal(entries[0]["entry"].encode(), node.call("XRANGE", "books", "-", "+", "COUNT", 1)[0][0], "the entry's id")
    # The position is found before many other records.
    kafka.produce("lockstep-sync-books", [("other", "x")] * 2000)
    expect_done(run_once(cluster, *words))
    expect_equal(len(kafka.consume("books")), count, "records after one more start")


def archiving(cluster, kafka):
    """A ledger with KEEP is acknowledged, unless the topic is compacted. Wide amounts keep their digits."""
    node = cluster.nodes[0]
    for command in ("CONFIG wide KEEP 3600 WIDE", "OPEN wide bank NOFLOOR", "OPEN wide ann",
                    "TRANSFER wide t bank ann %d" % (2**126 + 1)):
        node.call(*("LEDGER." + command).split())
    kafka.create("wide")
    kafka.create("compacted", config={"cleanup.policy": "compact"})
    log = expect_done(run_once(cluster, *writing(kafka, "wide", "--ledger", "wide"))).stderr
    expect("retention.ms=-1" in log and "min.insync.replicas=1" in log, "no warnings of the topic: %s", log)
    expect_stop(run_once(cluster, *writing(kafka, "compacted", "--ledger", "wide")), "is compacted")
    expect_equal(consumers(node, "wide"), {"lockstep-sync:wide": 3, "lockstep-sync:compacted": 0}, "acknowledged")
    entries = [json.loads(record.value) for record in kafka.consume("wide")]
    expect_equal([(entry["kind"], entry["amount"], entry["from-balance"]) for entry in entries],
                 [("open", "0", "0")] * 2 + [("transfer", str(2**126 + 1), str(-2**126 - 1))], "the records")
    node.call("LEDGER.TRANSFER", "wide", "refund", "ann", "bank", 1, "REVERSES", "t")
    expect_done(run_once(cluster, *writing(kafka, "wide", "--ledger", "wide")))
    expect_equal(json.loads(kafka.consume("wide")[-1].value)["reverses"], "t", "the link of a refund")


def fenced_by_kafka(cluster, kafka):
    """A copy that still has its lease loses the transactional.id: its batch is refused, and is sent again."""
    kafka.create("fence")
    with Connector(cluster, *writing(kafka, "fence"), "--lease-ms", 600000, "--timeout-ms", 60000) as connector:
        connector.wait_active()
        wait_for(lambda: b"position" in (record.key for record in kafka.consume("lockstep-sync-fence")), what="a position")
        cluster.nodes[0].call("SET", "fence:ready", 1)
        wait_for(lambda: kafka.consume("fence"), what="the first record", check=connector.check_alive)
        connector.pause()  # or it might take the id back from kcat
        kafka.produce("java", [("k", "v")], options=["transactional.id=lockstep-sync-fence"])
        connector.resume()
        cluster.nodes[0].call("SET", "fence:next", 1)
        connector.wait_log("fenced")
        wait_for(lambda: len(kafka.consume("fence")) > 1, what="the second record", check=connector.check_alive)
    expect_equal([record.key for record in kafka.consume("fence")], [b"fence:ready", b"fence:next"], "records")


def shards_that_come_and_go(kafka):
    """Each change once, and in the order of its key, also if slots have moved there and back since the position."""
    words = writing(kafka, "moved")
    kafka.create("moved", 2)
    with ShardedCluster(sizes=(1,), flags=("--feed", "yes")) as cluster, cluster.nodes[0].client() as client:
        def change(value):
            for i in range(10):
                insist(lambda i=i: client.call("SET", "moved:%d" % i, value, "IFNE", value))

        first = cluster.shards[0]
        expect_done(run_once(first, *words))
        change(0)
        second = cluster.add_shard()
        for value, target in enumerate((second, first, second), 1):
            cluster.move("8192-16383", target)
            change(value)
        expect_done(run_once(first, *words))
        with Connector(first, *words) as connector:
            cluster.move("8192-16383", first)
            change(4)
            wait_for(lambda: len(kafka.consume("moved")) >= 50, what="the records", check=connector.check_alive)
            cluster.remove_shard(second)
            change(5)
            wait_for(lambda: len(kafka.consume("moved")) >= 60, what="the last records", check=connector.check_alive)
    values = {}
    for record in kafka.consume("moved"):
        values.setdefault(record.key, []).append(json.loads(record.value)["value"])
    expect_equal(list(values.values()), [list("012345")] * 10, "the values of each key")


def tls_and_password(cluster, kafka, authority):
    def once(words, password=PASSWORD, ca=authority):
        options = ("security.protocol=sasl_ssl", "sasl.mechanism=PLAIN", "sasl.username=" + USER,
                   "sasl.password=" + password, *(["ssl.ca.location=" + ca] if ca else []))
        return run_once(cluster, *(kafka.secure_address if word == kafka.address else word for word in words),
                        *(word for option in options for word in ("--kafka-option", option)))

    kafka.create("safe")
    expect_done(once(writing(kafka, "safe")))
    cluster.nodes[0].call("SET", "safe:1", "secret")
    expect_done(once(writing(kafka, "safe")))
    back = ("from-kafka", "--kafka", kafka.address, "--topic", "safe=back:{key}", "--as", "hash")
    expect_done(once(back))
    expect_equal(fields(cluster, "back:safe:1")["value"], "secret", "there and back")
    refused = once((*back, "--timeout-ms", 3000), password="not-this-one")
    expect_stop(refused, "Invalid username or password", "sasl.*")
    expect("not-this-one" not in refused.stderr, "the log has the password")
    expect_stop(once((*back, "--timeout-ms", 3000), ca=None), "certificate verify failed", "ssl.*")


@test
def sync_to_kafka():
    """The feed and a journal reach their topics once and in order, under faults; TLS and a password."""
    with Cluster(1) as cluster:
        cluster.nodes[0].call("CONFIG", "SET", "feed", "yes")
        folder = os.path.join(cluster.dir, "certificates")
        for words in (("init", folder), ("add", folder, "1", HOST)):
            subprocess.run([lockstep_path(), "cert", *words], check=True, capture_output=True)
        with open(os.path.join(folder, "broker.pem"), "wb") as pem:
            for name in ("node-1.key", "node-1.crt"):
                with open(os.path.join(folder, name), "rb") as part:
                    pem.write(part.read())
        with KafkaServer(pem=pem.name) as kafka:
            for part in (feed_records, writing_under_faults, archiving, fenced_by_kafka):
                part(cluster, kafka)
            shards_that_come_and_go(kafka)
            tls_and_password(cluster, kafka, os.path.join(folder, "ca.crt"))
