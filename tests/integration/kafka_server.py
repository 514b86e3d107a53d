"""A real Kafka broker for tests and benchmarks: one KRaft process with a small heap. kcat moves the records; the few
requests for administration are written here. ./dev deps kafka installs what is needed.

    with KafkaServer() as kafka:
        kafka.create("users", 3, {"cleanup.policy": "compact"})
        kafka.produce("users", [("7", '{"id":7}'), ("8", None)])
        kafka.consume("users")
"""

import base64
import collections
import os
import re
import shutil
import socket
import struct
import subprocess
import tempfile

from cluster import HOST, PATIENCE, ROOT, Process, free_ports, release_ports, wait_for

Record = collections.namedtuple("Record", "key value partition offset")  # key and value: bytes or None

METADATA, CREATE_TOPICS, DELETE_TOPICS, DELETE_RECORDS, CREATE_PARTITIONS = 3, 19, 20, 21, 37
VERSIONS = {CREATE_TOPICS: 2, DELETE_TOPICS: 1}  # the oldest that the broker accepts, where that is not 0
USER, PASSWORD = "sync", "open-sesame"

SETTINGS = """
process.roles=broker,controller
node.id=1
controller.listener.names=CONTROLLER
inter.broker.listener.name=PLAINTEXT
listener.security.protocol.map=CONTROLLER:PLAINTEXT,PLAINTEXT:PLAINTEXT,SASL_SSL:SASL_SSL
auto.create.topics.enable=false
offsets.topic.replication.factor=1
offsets.topic.num.partitions=1
transaction.state.log.replication.factor=1
transaction.state.log.min.isr=1
transaction.state.log.num.partitions=1
log.cleaner.dedupe.buffer.size=8000000
log.cleaner.backoff.ms=200
log.initial.task.delay.ms=0
log.index.size.max.bytes=1000000
broker.heartbeat.interval.ms=500
broker.session.timeout.ms=4000
num.io.threads=2
num.network.threads=1
"""


def broker_folder():
    with open(os.path.join(ROOT, "scripts", "kafka.pom.xml"), encoding="utf-8") as pom:
        version = re.search(r"<kafka>(.*)</kafka>", pom.read()).group(1)
    return os.path.join(os.environ.get("LOCKSTEP_DEPS") or os.path.expanduser("~/.cache/lockstep"), "kafka-" + version)


def _bytes(text):
    return text.encode() if isinstance(text, str) else text or b""


def _string(text):
    return struct.pack(">h", len(text)) + text.encode()


class KafkaServer:
    """With `pem`, a file with a key and its certificate, `secure_address` wants TLS, USER and PASSWORD."""

    def __init__(self, pem=None, heap_mb=384):
        if not (os.path.isdir(broker_folder()) and shutil.which("java") and shutil.which("kcat")):
            raise RuntimeError("no Kafka broker: run ./dev deps kafka")
        base = os.environ.get("LOCKSTEP_TEST_DIR") or os.path.join(ROOT, "build", "test-data")
        os.makedirs(base, exist_ok=True)
        self.dir = tempfile.mkdtemp(prefix="kafka-", dir=base)
        self.ports = free_ports(3)
        self.address, controller, self.secure_address = ("%s:%d" % (HOST, port) for port in self.ports)
        self.heap_mb, self.process = heap_mb, None
        listeners = "PLAINTEXT://" + self.address + (",SASL_SSL://" + self.secure_address if pem else "")
        lines = ["log.dirs=%s/data" % self.dir, "controller.quorum.voters=1@" + controller,
                 "listeners=%s,CONTROLLER://%s" % (listeners, controller), "advertised.listeners=" + listeners]
        if pem:
            lines += ["ssl.keystore.type=PEM", "ssl.keystore.location=" + pem, "sasl.enabled.mechanisms=PLAIN",
                      "listener.name.sasl_ssl.plain.sasl.jaas.config=org.apache.kafka.common.security.plain."
                      'PlainLoginModule required user_%s="%s";' % (USER, PASSWORD)]
        with open(os.path.join(self.dir, "server.properties"), "w", encoding="utf-8") as file:
            file.write(SETTINGS + "\n".join(lines) + "\n")
        os.mkdir(os.path.join(self.dir, "data"))
        self.cluster_id = "A" + base64.urlsafe_b64encode(os.urandom(16)).decode()[1:22]
        with open(os.path.join(self.dir, "data", "meta.properties"), "w", encoding="utf-8") as file:
            file.write("version=1\nnode.id=1\ncluster.id=%s\n" % self.cluster_id)

    def __enter__(self):
        try:
            self.start()
        except BaseException:
            self.close(remove=False)
            raise
        return self

    def __exit__(self, kind, value, traceback):
        self.close(remove=kind is None)

    def start(self):
        self.process = Process(["java", "-Xmx%dm" % self.heap_mb, "-XX:+UseSerialGC", "-XX:TieredStopAtLevel=1",
                                "-XX:-UsePerfData", "-cp", os.path.join(broker_folder(), "*"), "kafka.Kafka",
                                os.path.join(self.dir, "server.properties")], os.path.join(self.dir, "log"))

        def check():
            assert self.process.alive(), "Kafka has ended:\n" + self.process.log_text()[-3000:]

        wait_for(lambda: "Kafka Server started" in self.process.log_text(), 3 * PATIENCE, "Kafka to start", 0.1, check)

    def kill(self):
        self.process.kill()

    def close(self, remove=True):
        if self.process is not None:
            self.kill()
        release_ports(self.ports)
        if remove:
            shutil.rmtree(self.dir, ignore_errors=True)
        else:
            print("Kafka's data and log kept in %s" % self.dir)

    def _request(self, api, body):
        """Gives the body of the response."""
        request = struct.pack(">hhih", api, VERSIONS.get(api, 0), 1, -1) + body
        with socket.create_connection((HOST, self.ports[0]), PATIENCE) as connection, connection.makefile("rb") as reader:
            connection.sendall(struct.pack(">i", len(request)) + request)
            return reader.read(struct.unpack(">i", reader.read(4))[0])[4:]

    def _change(self, api, topic, body, error_at=-2, tail=b""):
        reply = self._request(api, struct.pack(">i", 1) + _string(topic) + body + struct.pack(">i", 30000) + tail)
        assert reply[error_at:][:2] == b"\0\0", "Kafka has refused request %d: %r" % (api, reply)

    def partitions(self, topic):
        """How many the broker knows; 0: there is no such topic."""
        reply = self._request(METADATA, struct.pack(">i", 1) + _string(topic))
        return struct.unpack_from(">i", reply.rpartition(_string(topic))[2])[0]

    def _wait_partitions(self, topic, count):
        wait_for(lambda: self.partitions(topic) == count, what="%d partitions of %s" % (count, topic))

    def create(self, topic, partitions=1, config=None):
        pairs = [_string(name) + _string(str(value)) for name, value in (config or {}).items()]
        self._change(CREATE_TOPICS, topic, struct.pack(">ihii", partitions, 1, 0, len(pairs)) + b"".join(pairs),
                     error_at=10 + len(topic), tail=b"\0")
        self._wait_partitions(topic, partitions)

    def delete(self, topic):
        self._change(DELETE_TOPICS, topic, b"")
        self._wait_partitions(topic, 0)

    def grow(self, topic, partitions):
        self._change(CREATE_PARTITIONS, topic, struct.pack(">ii", partitions, -1), error_at=10 + len(topic), tail=b"\0")
        self._wait_partitions(topic, partitions)

    def expire(self, topic, partition, offset):
        """Removes the records before that offset, as retention does."""
        self._change(DELETE_RECORDS, topic, struct.pack(">iiq", 1, partition, offset))

    def kcat(self, *words, data=None):
        done = subprocess.run(["kcat", "-q", "-b", self.address, *map(str, words)], input=data, capture_output=True,
                              timeout=10 * PATIENCE, check=False)
        assert done.returncode == 0, "kcat: " + done.stderr.decode()
        return done.stdout

    def produce(self, topic, records, partition=-1, options=()):
        """records: (key, value), each of them text, bytes or None. options: of librdkafka, as NAME=VALUE."""
        flags = [word for option in ("enable.idempotence=true", *options) for word in ("-X", option)]
        self.kcat("-P", "-t", topic, "-p", partition, "-Z", "-K", "\x1f", "-D", "\x1e", *flags,
                  data=b"".join(_bytes(key) + b"\x1f" + _bytes(value) + b"\x1e" for key, value in records))

    def consume(self, topic, isolation="read_committed"):
        """The Records, in the order of each partition. A transaction that is open hides all that come after it."""
        data = self.kcat("-C", "-t", topic, "-e", "-X", "isolation.level=" + isolation, "-X", "fetch.wait.max.ms=10",
                         "-f", "%p %o %K %S\n%k%s")
        records, at = [], 0
        while at < len(data):
            key_at = data.index(b"\n", at) + 1
            partition, offset, key_len, value_len = map(int, data[at:key_at].split())
            value_at = key_at + max(key_len, 0)
            at = value_at + max(value_len, 0)
            records.append(Record(data[key_at:value_at] if key_len >= 0 else None,
                                  data[value_at:at] if value_len >= 0 else None, partition, offset))
        return records
