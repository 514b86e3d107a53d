"""The part "sync" of the comparison: the latency, throughput and memory of lockstep-sync. Everything is observed from
outside of it, and every run checks what has arrived.

Latency runs from sending COMMIT until a client that tracks the key is notified, while pgbench aims at 5,000 changes per
second. A backlog of 64-byte values builds up while the destination is down (killed; the broker is frozen), and its time
runs from the connector's start until the last change has arrived. Rows (10 per commit) and records become hashes. The
large transaction invalidates keys, of which one in 1,000 exists. PostgreSQL has fsync on, and Kafka one broker.
"""

import contextlib
import functools
import json
import re
import time
from collections.abc import Callable
from concurrent.futures import ThreadPoolExecutor
from statistics import median
from typing import Any, NamedTuple

from cluster import HOST, Client, Cluster
from kafka_server import KafkaServer
from meters import load, say
from postgres_server import PostgresServer
from regions import p99
from sync import Connector
from sync_rig import DURABLE, Roaming, Sql, last_values, ports_of, start_pgbench, wait_until

CHANGES_PER_S, PROBES_PER_S, HOT_ROWS = 5000, 100, 100000
ROWS_PER_COMMIT = 10  # of a backlog
DOWN_S, DRAIN_S = 3, 900
VALUE = "x" * 64


class Rig(NamedTuple):
    args: Any
    cluster: Cluster
    cache: Roaming
    pg: PostgresServer
    sql: Sql

    def from_postgres(self, table: str, form: str) -> Connector:
        return Connector(self.cluster, "from-postgres", "--name", table, "--postgres", self.pg.conninfo,
                         "--table", f"{table}={table}:{{id}}", "--as", form)

    def count(self, keys: list[str]) -> int:
        return sum(self.cache.insist(("EXISTS", *keys[first:first + 1000]))[0] for first in range(0, len(keys), 1000))

    def fill(self, keys: list[str]) -> None:
        for first in range(0, len(keys), 1000):
            self.cache.insist(("MSET", *(word for key in keys[first:first + 1000] for word in (key, VALUE))))

    def wait_streaming(self, connector: Connector) -> None:
        wait_until(lambda: self.sql.number("SELECT count(*) FROM pg_stat_replication WHERE state = 'streaming'"),
                   "replication to begin", connector)

    def clean(self) -> None:
        """After a connector from PostgreSQL has been stopped."""
        wait_until(lambda: not self.sql.rows("SELECT pg_drop_replication_slot(slot_name) FROM pg_replication_slots"),
                   "the slots to be dropped")
        self.cluster.leader().call("FLUSHALL")


def peak_mb(connector: Connector) -> float:
    with open(f"/proc/{connector.process.pid}/status") as status:
        return round(int(re.findall(r"VmHWM:\s*(\d+)", status.read())[0]) / 1024, 1)


# --- Latency ----------------------------------------------------------------------------------------------------------


def probe_ms(rig: Rig, table: str, probes: int) -> list[float]:
    """From sending COMMIT until a client that tracks the key is told. No probe waits for an earlier invalidation."""
    keys, sent = [f"{table}:{-1 - number}" for number in range(probes)], {}
    rig.fill(keys)

    def listen(client: Client) -> dict[str, float]:
        seen: dict[str, float] = {}
        while len(seen) < probes:
            _, names = client.read()
            seen |= dict.fromkeys((name.decode() for name in names), time.perf_counter())
        return seen

    with rig.cluster.leader().client(timeout=60) as client, ThreadPoolExecutor(1) as pool:
        client.hello(3)
        client.call("CLIENT", "TRACKING", "ON", "BCAST", "PREFIX", f"{table}:-")
        listening, began = pool.submit(listen, client), time.perf_counter()
        for number, key in enumerate(keys):
            time.sleep(max(0, began + number / PROBES_PER_S - time.perf_counter()))
            rig.sql.rows(f"BEGIN; UPDATE {table} SET version = version + 1 WHERE id = {-1 - number}")
            sent[key] = time.perf_counter()
            rig.sql.rows("COMMIT")
        seen = listening.result()
    assert rig.count(keys) == 0, "a key is still there after its invalidation"
    return [1000 * (seen[key] - sent[key]) for key in keys]


def measure_latency(rig: Rig, rows: int) -> dict[str, float]:
    """pgbench updates that many rows in each transaction."""
    table, probes = f"hot{rows}", PROBES_PER_S * 3 * rig.args.rounds
    rig.sql.rows(f"CREATE TABLE {table} (id int PRIMARY KEY, version int) WITH (fillfactor = 70);"
                 f"INSERT INTO {table} SELECT id, 0 FROM generate_series({-probes}, {HOT_ROWS + rows}) AS id;"
                 f"ANALYZE {table}")
    script = (f"\\set id random(0, {HOT_ROWS})\n"
              f"UPDATE {table} SET version = version + 1 WHERE id IN ({', '.join(f':id + {i}' for i in range(rows))});\n")

    def changes() -> tuple[int, float]:
        return rig.sql.number(f"SELECT sum(version) FROM {table}"), time.monotonic()

    with rig.from_postgres(table, "invalidate") as connector:
        rig.wait_streaming(connector)
        rig.fill([f"{table}:{row}" for row in range(HOT_ROWS)])
        pgbench = start_pgbench(rig.pg, rig.cluster.dir, script, "-c", 16, "-R", CHANGES_PER_S / rows, "-T", DRAIN_S)
        wait_until(lambda: changes()[0] > CHANGES_PER_S, "pgbench to begin", connector, interval=0.5)
        before, took, after = changes(), probe_ms(rig, table, probes), changes()
        pgbench.kill()
    rig.clean()
    return {"rows": rows, "rate": round((after[0] - before[0]) / (after[1] - before[1])), "probes": probes,
            "median_ms": round(median(took), 2), "p99_ms": round(p99(took), 2)}


# --- Throughput and memory --------------------------------------------------------------------------------------------


def drain(rig: Rig, connector: Connector, destination: tuple[Callable[[], Any], Callable[[], Any]], count: int,
          write: Callable[[int, int], Any], has_arrived: Callable[[int], Any]) -> dict[str, float]:
    """Change 0 shows that the connector runs. `count` more pile up while the destination is down. Then a new process of
    the connector is timed from its start until the last of them has arrived."""
    kill, start = destination
    connector.wait_active()
    write(0, 1)
    wait_until(lambda: has_arrived(0), "the first change", connector, interval=0.1)
    kill()
    write(1, count + 1)
    time.sleep(DOWN_S)
    connector.check_alive()
    down_mb = peak_mb(connector)
    connector.kill()
    start()
    wait_until(lambda: not has_arrived(count), "the destination to answer")
    wait_until(lambda: not rig.cache.insist(("KEYS", "lockstep-sync:*:lease"))[0], "the old lease to end", interval=0.2)
    began = time.monotonic()
    connector.start()
    wait_until(lambda: has_arrived(count), "the last change", connector, timeout=DRAIN_S, interval=0.1)
    return {"rate": round(count / (time.monotonic() - began)), "down_mb": down_mb, "peak_mb": peak_mb(connector),
            "cpu_us": round(connector.process.cpu_seconds() * 1e6 / count, 2)}


def drain_into_lockstep(rig: Rig, connector: Connector, prefix: str, count: int, write: Any) -> dict[str, float]:
    figures = drain(rig, connector, (rig.cluster.kill_all, rig.cluster.start), count, write,
                    lambda number: rig.count([f"{prefix}:{number}"]))
    assert rig.count([f"{prefix}:{number}" for number in range(count + 1)]) == count + 1, "keys are missing"
    assert rig.cache.insist(("HGET", f"{prefix}:{count}", "value")) == [VALUE.encode()], "a hash is wrong"
    return figures


def from_postgres(rig: Rig, _: KafkaServer, count: int) -> dict[str, float]:
    def write(first: int, end: int) -> None:
        rig.pg.sql(f"""SET synchronous_commit = off; DO $$ BEGIN FOR i IN {first}..{end - 1} BY {ROWS_PER_COMMIT} LOOP
            INSERT INTO items SELECT id, '{VALUE}' FROM generate_series(i, least(i + {ROWS_PER_COMMIT}, {end}) - 1) AS id;
            COMMIT; END LOOP; END $$; CHECKPOINT""")

    rig.sql.rows("CREATE TABLE items (id int PRIMARY KEY, value text)")
    with rig.from_postgres("items", "hash") as connector:
        return drain_into_lockstep(rig, connector, "items", count, write)


def from_kafka(rig: Rig, kafka: KafkaServer, count: int) -> dict[str, float]:
    def write(first: int, end: int) -> None:
        kafka.produce("records", ((str(number), f'{{"id":{number},"value":"{VALUE}"}}') for number in range(first, end)))

    kafka.create("records")
    with Connector(rig.cluster, "from-kafka", "--name", "records", "--kafka", kafka.address,
                   "--topic", "records=records:{id}", "--as", "hash") as connector:
        return drain_into_lockstep(rig, connector, "records", count, write)


def write_keys(rig: Rig, prefix: str, first: int, end: int) -> None:
    """The last one is named by its number."""
    if end - first > 1:
        result = load(rig.args, f"{HOST}:{rig.cluster.leader().port}", "--command", f"SET {prefix}{{key}} {{value}}",
                      "-c", 4, "-P", 128, "--dist", "sequential", "--keys", end - first - 1, "--requests", end - first - 1)
        assert not result["errors"], result["first_error"]
    rig.cache.insist(("SET", f"{prefix}{end - 1}", VALUE))


def to_postgres(rig: Rig, _: KafkaServer, count: int) -> dict[str, float]:
    with Connector(rig.cluster, "to-postgres", "--name", "copies", "--postgres", rig.pg.conninfo, "--table", "copies",
                   "--prefix", "copy:") as connector:
        figures = drain(rig, connector, (rig.pg.kill, rig.pg.start), count, functools.partial(write_keys, rig, "copy:"),
                        lambda number: rig.sql.rows(f"SELECT 1 FROM copies WHERE key = 'copy:{number}'"))
    assert rig.sql.number("SELECT count(*) FROM copies WHERE length(value) = 64") == count + 1, "rows are missing"
    return figures


def to_kafka(rig: Rig, kafka: KafkaServer, count: int) -> dict[str, float]:
    def has_arrived(number: int) -> bool:
        return any(json.loads(value)["key"] == f"event:{number}" for value in last_values(kafka, "events"))

    kafka.create("events")
    with Connector(rig.cluster, "to-kafka", "--name", "events", "--kafka", kafka.address, "--topic", "events",
                   "--prefix", "event:") as connector:
        frozen = (kafka.process.pause, kafka.process.resume)  # a new JVM would be slow for many seconds
        figures = drain(rig, connector, frozen, count, functools.partial(write_keys, rig, "event:"), has_arrived)
    keys = kafka.kcat("-C", "-t", "events", "-e", "-X", "isolation.level=read_committed", "-f", "%k\n").splitlines()
    assert len(keys) == len(set(keys)) == count + 1, f"the topic has {len(keys)} records of {len(set(keys))} keys"
    return figures


def measure_transaction(rig: Rig, rows: int) -> dict[str, float]:
    """One INSERT invalidates that many keys, of which every 1000th exists."""
    rig.sql.rows("CREATE TABLE large (id int); ALTER TABLE large REPLICA IDENTITY FULL")
    keys = [f"large:{row}" for row in range(rows, 0, -1000)]
    with rig.from_postgres("large", "invalidate") as connector:
        rig.wait_streaming(connector)
        rig.fill([*keys, "large:0"])
        rig.sql.rows(f"INSERT INTO large SELECT generate_series(1, {rows})")
        began = time.monotonic()
        wait_until(lambda: not rig.count(keys[:1]), "the last row", connector, timeout=DRAIN_S, interval=0.1)
        figures = {"rows": rows, "rate": round(rows / (time.monotonic() - began)), "peak_mb": peak_mb(connector)}
    assert (rig.count(keys), rig.count(["large:0"])) == (0, 1), "the transaction has not deleted exactly its keys"
    rig.clean()
    return figures


DIRECTIONS = {"from-postgres": from_postgres, "from-kafka": from_kafka, "to-postgres": to_postgres, "to-kafka": to_kafka}


def measure(args: Any) -> dict[str, Any]:
    def said(title: str, figures: dict[str, float]) -> dict[str, float]:
        say(f"sync  {title}: {figures}")
        return figures

    count, directions = max(args.elements // 2, 1), {}
    with Cluster(3, flags=args.flag) as cluster, PostgresServer(**DURABLE) as pg, \
            contextlib.closing(Sql(pg.conninfo)) as sql, contextlib.closing(Roaming(ports_of(cluster))) as cache:
        rig = Rig(args, cluster, cache, pg, sql)
        latency = [said("latency", measure_latency(rig, rows)) for rows in (10, 1)]
        with KafkaServer() as kafka:
            for name, direction in DIRECTIONS.items():
                cluster.leader().call("CONFIG", "SET", "feed", "yes" if name.startswith("to-") else "no")
                directions[name] = said(name, direction(rig, kafka, count))
                rig.clean()
        cluster.leader().call("CONFIG", "SET", "feed", "no")
        transaction = said("one transaction", measure_transaction(rig, 10 * args.elements))
    return {"latency": latency, "backlog": count, "directions": directions, "transaction": transaction}
