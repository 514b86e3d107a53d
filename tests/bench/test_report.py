"""Each table of report.py names the versions of the run that measured it, also when runs of several versions are mixed."""

import copy
import json
import shutil
import sys
import tempfile
import unittest
from contextlib import redirect_stderr
from io import StringIO
from pathlib import Path
from unittest import mock

sys.path.insert(0, str(Path(__file__).resolve().parents[1] / "integration"))

import compare  # noqa: E402
import report  # noqa: E402

OLD = {"lockstep": "1.1.0", "valkey": "11.1.0", "redis": "21.1.0", "etcd": "31.1.0"}
NEW = {"lockstep": "2.2.0", "valkey": "12.2.0", "redis": "22.2.0", "etcd": "32.2.0"}
TABLES = {  # part -> the tables that show its figures
    "loads": {"headline", "throughput", "durability", "cpu", "cpu_paths", "latency"},
    "sizes": {"value_sizes"}, "threads": {"threads"}, "tail": {"latency"}, "memory": {"headline", "memory"},
    "failover": {"headline", "failover"}, "profile": {"profile"}, "memory-limit": {"memory_limit"}, "expiry": {"expiry"},
    "shards": {"shards", "shard_totals", "shard_capacity"}, "move": {"move"},
    "merge": {"merge_latency", "merge_cpu", "merge_memory"}, "sync": {"sync"}, "cloud": {"cloud"},
    "misses": {"misses", "expected_misses"}, "transactions": {"transactions"}, "json": {"json_cpu", "json_memory"},
    "search": {"search"}, "neighbours": {"neighbours"},
}
RUN = {"p50": 1, "p99": 2, "syncs_per_s": 3, "delay_us": 4}
NEIGHBOURS = {flood: dict.fromkeys(("lockstep", "baseline", "valkey"),
                                   [{"p50_ms": 1, "p99_ms": p99_ms, "command_ms": 3, "rate": 100}])
              for flood, p99_ms in ((report.ALONE, 2), ("scripts", 9.9), ("SETs", 10.1))}


def published(part, versions):
    """The tables by name, after all parts were measured with OLD and then one again with these versions."""
    data = json.loads(report.RESULTS.read_text(encoding="utf-8"))
    data.setdefault("cloud", {"1": {"lockstep": [RUN], "valkey": [RUN], "etcd": [RUN]}})
    data["neighbours"] = NEIGHBOURS
    for added in ("cloud", "neighbours"):
        data["conditions"].setdefault(added, data["conditions"]["loads"])
    for conditions in data["conditions"].values():
        conditions["versions"] = OLD
    again = {part: data[part], "conditions": {part: copy.deepcopy(data["conditions"][part]) | {"versions": versions}}}
    with tempfile.TemporaryDirectory() as folder:
        root = Path(folder)
        results = root / report.RESULTS.relative_to(report.ROOT)
        shutil.copytree(report.RESULTS.parent, results.parent)
        for page in report.PAGES:
            (root / page).parent.mkdir(parents=True, exist_ok=True)
            shutil.copy(report.ROOT / page, root / page)
        report.save(data, results)
        with mock.patch.multiple(report, ROOT=root, RESULTS=results), redirect_stderr(StringIO()):
            report.publish(again)
        pages = "".join((root / page).read_text(encoding="utf-8") for page in report.PAGES)
    return {match[2]: match[0] for match in report.PART.finditer(pages) if match[2] != "conditions"}


class Labels(unittest.TestCase):
    def test_every_part_has_its_tables_listed(self):
        self.assertEqual(set(TABLES), set(compare.PARTS))

    def test_a_new_run_relabels_only_its_own_tables(self):
        for part, own in TABLES.items():
            for name, table in published(part, NEW).items():
                with self.subTest(part=part, table=name):
                    has_old = any(name in tables for other, tables in TABLES.items() if other != part)
                    self.assertEqual("Lockstep 2.2" in table, name in own)
                    self.assertEqual("Lockstep 1.1" in table, has_old)
                    if name not in own:
                        self.assertNotRegex(table, r"Valkey 12\.2|Redis 22\.2|etcd 32\.2")
                    elif not has_old:
                        self.assertNotRegex(table, r"Valkey 11\.1|Redis 21\.1|etcd 31\.1")

    def test_a_table_of_two_runs_names_both_versions_of_a_peer(self):
        self.assertIn("Valkey 11.1 or 12.2", published("memory", NEW)["headline"])

    def test_the_headline_is_left_out_until_all_its_parts_are_measured(self):
        data = json.loads(report.RESULTS.read_text(encoding="utf-8"))
        self.assertIn("writes pause", report.headline(report.only(data, ("loads", "memory", "failover"))))
        self.assertEqual(report.headline(report.only(data, ("loads", "memory"))), "")

    def test_the_connector_is_labelled_with_its_own_version(self):
        self.assertIn("lockstep-sync 3.3.0", published("sync", NEW | {"lockstep-sync": "3.3.0"})["sync"])


class Neighbours(unittest.TestCase):
    def test_the_bound_is_twice_the_p99_alone_plus_twice_the_command(self):
        table = report.neighbours({"neighbours": NEIGHBOURS, "conditions": {}})
        self.assertRegex(table, r"Lockstep +\| scripts .*\| 10\.0 +\| yes ")
        self.assertRegex(table, r"Lockstep +\| SETs .*\| 10\.0 +\| \*\*no\*\* ")

    def test_the_baseline_is_printed_but_not_published(self):
        self.assertIn("Baseline", report.neighbours({"neighbours": NEIGHBOURS, "conditions": {}}))
        self.assertNotIn("Baseline", "".join(published("neighbours", NEW).values()))


if __name__ == "__main__":
    unittest.main()
