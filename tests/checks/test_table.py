"""The table of checks is consistent, and its inputs fit the code."""

import json
import re
import subprocess
import sys
import unittest

from checks import inputs, table


def repeated_by(path: str) -> set[str]:
    """The kinds of checks that have the file among their inputs."""
    return {check.name.split("/")[0] for check in table.CHECKS if inputs.select(check.inputs, [path])}


class Table(unittest.TestCase):
    def test_names_are_unique_and_builds_come_first(self) -> None:
        seen: dict[str, bool] = {"": True}
        for check in table.CHECKS:
            self.assertNotIn(check.name, seen)
            self.assertIn(check.after, seen, check.name)
            self.assertTrue(seen[check.after] or not check.gate, check.name)
            seen[check.name] = check.gate

    def test_the_gate_runs_the_test_command_of_the_readme(self) -> None:
        self.assertIn("./dev test", (table.ROOT / "README.md").read_text(encoding="utf-8"))
        self.assertIn("./dev test", [check.command for check in table.CHECKS if check.gate])

    def test_every_slow_test_has_a_row_and_the_gate_draws_writes(self) -> None:
        rows = [check for check in table.CHECKS if re.fullmatch(r"slow/\d+", check.name) and not check.needs]
        parts = [f"{part}/{len(rows)}" for part in range(1, len(rows) + 1)]
        self.assertEqual([row.command for row in rows], [f"./dev test --slow --part {part} integration" for part in parts])
        (in_gate,) = [part for part, row in zip(parts, rows, strict=True) if row.gate]
        listed = subprocess.check_output([sys.executable, "tests/integration/run.py", "--list", "--slow", "--part", in_gate],
                                         cwd=table.ROOT, text=True)
        self.assertLessEqual(set(table.names_in(r"^def (drawn_writes_end\w+)", "tests/integration/test_*.py")),
                             {line.split()[0] for line in listed.splitlines()})

    def test_every_preset_is_built(self) -> None:
        presets = json.loads((table.ROOT / "CMakePresets.json").read_text(encoding="utf-8"))["configurePresets"]
        wanted = {f"build/{preset['name']}" for preset in presets if not preset.get("hidden")}
        self.assertEqual(wanted - {check.name for check in table.CHECKS}, {"build/training"})  # a stage of pgo

    def test_each_matrix_names_all_workloads(self) -> None:
        (listed,) = table.names_in(r"return \[\]\*Workload\{([^}]*)\}", "jepsen/workload/workload.go")
        for name in ("plain", "regions", "shards"):
            rows = [check.command.split()[-1] for check in table.CHECKS if check.name.startswith(f"faults/{name}/")]
            self.assertEqual(len(",".join(rows).split(",")), len(re.findall(r"\w+", listed)), name)

    def test_inputs_hold_the_headers_that_their_sources_include(self) -> None:
        includes = {str(path.relative_to(table.ROOT)): re.findall(r'^#include "(\w+/.*)"', path.read_text("utf-8"), re.M)
                    for folder in ("base", "cmd", "consensus", "jepsen", "net", "store", "tests")
                    for path in (table.ROOT / folder).rglob("*.[ch]")}
        for patterns in {check.inputs for check in table.CHECKS}:
            sources = set(inputs.select(patterns, includes))
            if patterns == table.FUZZERS:  # they use headers of the unit tests, but none of their programs
                sources = {source for source in sources if not source.startswith("tests/unit/")}
            headers = {header for source in sources for header in includes[source]}
            self.assertEqual(headers - set(inputs.select(patterns, headers)), set(), patterns)

    def test_a_change_repeats_only_the_checks_that_it_can_affect(self) -> None:
        kinds = {check.name.split("/")[0] for check in table.CHECKS}
        self.assertEqual(kinds - repeated_by("store/store.c"), {"model"})
        self.assertEqual(repeated_by("docs/guides/install.md") & {"slow", "sim", "faults", "releases"}, {"slow"})
        self.assertEqual(repeated_by("tests/sim/main.c") & {"sim", "faults", "releases", "pgo"}, {"sim"})
