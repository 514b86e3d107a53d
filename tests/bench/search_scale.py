"""The CPU time of searches on one node with default options, beside libraries in this process.

The part "search" of the comparison measures texts. As a program, this measures vectors, and needs numpy and hnswlib."""

import argparse
import concurrent.futures
import importlib.metadata
import sqlite3
import sys
import time
from pathlib import Path

sys.path.insert(0, str(Path(__file__).resolve().parents[1] / "integration"))

import numpy  # noqa: E402
from cluster import Cluster, wait_for  # noqa: E402

RANDOM = numpy.random.default_rng(1)
RUNS, STEP = 20, 2000
# Lockstep, and Tantivy and FTS5. {0} to {7} are among the 30 commonest words, and {8} is rare.
QUERIES = {"a common word": ("{0}", "{0}"),
           "two common words": ("{0} {1}", "{0} AND {1}"),
           "a rare and a common word": ("{8} {0}", "{8} AND {0}"),
           "any of eight common words": ("|".join(f"{{{i}}}" for i in range(8)), " OR ".join(f"{{{i}}}" for i in range(8))),
           "a phrase of common words": ('"{0} {1}"', '"{0} {1}"'),
           "a fuzzy word": ("%{8}%", None),
           "a tag and a price range": ("@colour:{{c1}} @price:[{9} 600]", None)}


def loop_s(node):
    """The CPU time of the node's event loop."""
    return int(Path(f"/proc/{node.process.pid}/schedstat").read_text().split()[0]) / 1e9


def timed(clock, run, inputs):
    began = clock()
    results = [run(one) for one in inputs]
    return round((clock() - began) / len(inputs) * 1000, 3), results


def longest_write_ms(node, work):
    """The most CPU time that the node spends between an unrelated SET and its reply."""
    worst = 0
    with node.client() as client, concurrent.futures.ThreadPoolExecutor(1) as pool:
        running = pool.submit(work)
        while not running.done():
            before = loop_s(node)
            client.once("SET", "other", 1)
            worst = max(worst, loop_s(node) - before)
    running.result()
    return round(worst * 1000, 2)


def tantivy_of(texts):
    import tantivy
    builder = tantivy.SchemaBuilder()
    builder.add_text_field("body")
    schema = builder.build()
    index = tantivy.Index(schema)
    writer = index.writer(1 << 30, 1)
    for text in texts:
        writer.add_document(tantivy.Document(body=text))
    writer.commit()
    index.reload()
    searcher = index.searcher()
    return lambda query: searcher.search(tantivy.Query.fuzzy_term_query(schema, "body", query.strip("%"), 1, False)
                                         if query[0] == "%" else index.parse_query(query, ["body"]), 10).count


def fts5_of(texts):
    database = sqlite3.connect(":memory:")
    database.execute("CREATE VIRTUAL TABLE t USING fts5(body, content='')")
    database.executemany("INSERT INTO t VALUES (?)", ((text,) for text in texts))
    return lambda query: database.execute("SELECT rowid FROM t(?) ORDER BY rank LIMIT 10", (query,)).fetchall()


def measure_texts(node, client, n):
    syllables = [a + b for a in "bcdfgklmnprstv" for b in "aou"]
    words = list(dict.fromkeys("".join(RANDOM.choice(syllables, RANDOM.integers(2, 5))) for _ in range(80000)))
    weights = 1 / numpy.arange(10, 10 + len(words))
    drawn = RANDOM.choice(len(words), (n, 18), p=weights / weights.sum())
    texts = [" ".join(words[word] for word in row[:6 + i % 13].tolist()) for i, row in enumerate(drawn)]
    client.call("FT.CREATE", *"i PREFIX 1 k SCHEMA body TEXT colour TAG price NUMERIC".split())
    for first in range(0, n, STEP):
        client.write_all([("HMSET", f"k{i}", "body", texts[i], "colour", f"c{i % 4}", "price", i * 7919 % 997)
                          for i in range(first, min(first + STEP, n))])
    result = {"documents": n, "write_us": round(loop_s(node) / n * 1e6), "rss_mib": node.process.rss_bytes() >> 20,
              "tantivy": importlib.metadata.version("tantivy"), "sqlite": sqlite3.sqlite_version, "queries": {}}
    tantivy, fts5 = tantivy_of(texts), fts5_of(texts)
    values = [[*words[i:i + 8], words[5000 + i], i] for i in range(RUNS)]

    def search(query):
        return client.once("FT.SEARCH", "i", query, "NOCONTENT", "DIALECT", 2)[0]

    def group(i):
        rows = client.once("FT.AGGREGATE", "i", "*", *f"GROUPBY 1 @colour REDUCE COUNT 0 REDUCE AVG 1 price AS a{i}".split())
        assert sum(int(row[3]) for row in rows[1:]) == n, rows

    for name, (own, other) in QUERIES.items():
        ms, totals = timed(lambda: loop_s(node), search, [own.format(*row) for row in values])
        queries = [(other or own).format(*row) for row in values]
        tantivy_ms, counts = timed(time.process_time, tantivy, queries) if own[0] != "@" else (None, totals)
        assert counts == totals, (name, counts, totals)
        fts5_ms = timed(time.process_time, fts5, queries)[0] if other else None
        result["queries"][name] = {"matches": sum(totals) // RUNS, "lockstep": ms, "tantivy": tantivy_ms, "fts5": fts5_ms}
    result["queries"]["`GROUPBY` with an average"] = {"matches": n,
                                                      "lockstep": timed(lambda: loop_s(node), group, range(3))[0]}
    result["query_wait_ms"] = longest_write_ms(node, lambda: [search("|".join(words[i:i + 100])) for i in range(RUNS)])
    result["aggregation_wait_ms"] = longest_write_ms(node, lambda: [group(i) for i in range(3, 6)])
    return result


def measure_vectors(node, client, n, dimensions):
    """As with embeddings, the vectors lie near a space of few dimensions. The library keeps its first graph: replacing half
    of its vectors would take five times as long as building it."""
    import hnswlib
    basis = RANDOM.standard_normal((24, dimensions), dtype=numpy.float32)

    def draw(count):
        drawn = RANDOM.standard_normal((count, len(basis)), dtype=numpy.float32) @ basis
        drawn += RANDOM.standard_normal(drawn.shape, dtype=numpy.float32)
        return drawn / numpy.linalg.norm(drawn, axis=1, keepdims=True)

    def search(vector):
        return [int(key) for key in client.once("FT.SEARCH", "i", "*=>[KNN 10 @v $v]", "PARAMS", 2, "v", vector.tobytes(),
                                                "NOCONTENT", "DIALECT", 2)[1:]]

    def has_stopped_building():
        builder_s.append(node.process.cpu_seconds() - loop_s(node))
        return builder_s[-1] - builder_s[-2] < 0.05

    client.call("FT.CREATE", *f"i SCHEMA v VECTOR HNSW 6 TYPE FLOAT32 DIM {dimensions} DISTANCE_METRIC COSINE".split())
    loaded, library = draw(n), hnswlib.Index("ip", dimensions)
    replaced = loaded.copy()
    replaced[::2] = draw(len(replaced[::2]))
    library.init_index(n)
    library.set_ef(128)
    began = time.thread_time()
    library.add_items(loaded, num_threads=1)
    print(f"hnswlib: built in {time.thread_time() - began:.0f} s", flush=True)
    for name, vectors, ids in ("loaded", loaded, range(n)), ("half replaced", replaced, range(0, n, 2)):
        builder_s, began = [-1], node.process.cpu_seconds() - loop_s(node)
        for first in range(0, len(ids), STEP):
            client.write_all([("HMSET", i, "v", vectors[i].tobytes()) for i in ids[first:first + STEP]])
        wait_for(has_stopped_building, timeout=7200, interval=10, what="the graph")
        print(f"{name}, Lockstep: built in {builder_s[-1] - began:.0f} s")
        queries = draw(50 * RUNS)
        own = timed(lambda: loop_s(node), search, queries)
        other = timed(time.thread_time, lambda vector: library.knn_query(vector, 10, num_threads=1)[0][0], queries)
        for who, held, (ms, found) in ("Lockstep", vectors, own), ("hnswlib as loaded", loaded, other):
            nearest = [numpy.argpartition(row, -10)[-10:].tolist() for row in queries @ held.T]
            recall = numpy.mean([len(set(a) & set(b)) / 10 for a, b in zip(found, nearest, strict=True)])
            print(f"{name}, {who}: {ms} ms, recall {recall:.3f}", flush=True)


def main():
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("count", type=int)
    parser.add_argument("--dimensions", type=int, default=768)
    args = parser.parse_args()
    with Cluster(1) as cluster, cluster.nodes[0].client() as client:
        measure_vectors(cluster.nodes[0], client, args.count, args.dimensions)


if __name__ == "__main__":
    main()
