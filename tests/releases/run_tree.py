"""Runs the integration tests of a source tree with that tree's own run.py, and saves their results as JSON.

usage: run_tree.py TREE RESULTS PATTERN [OPTION OF run.py]...

Only tests whose MODULE.NAME matches the regular expression PATTERN run. This is a process of its own, because the modules
of all trees have the same names.
"""

import importlib
import json
import re
import sys
from pathlib import Path
from typing import Any


def main() -> None:
    tree, results, pattern, *options = sys.argv[1:]
    sys.path[0] = str(Path(tree, "tests", "integration"))
    runner: Any = importlib.import_module("run")
    tests = runner.load_tests()
    saved = {"names": [name for name, _ in tests], "results": []}

    def save(outcomes: list[Any], _seconds: float) -> int:
        saved["results"] = [(outcome.name, outcome.verdict, outcome.note) for outcome in outcomes]
        Path(results).write_text(json.dumps(saved), encoding="utf-8")
        return 0

    runner.load_tests = lambda: [(name, test) for name, test in tests if re.match(pattern, f"{test.__module__}.{name}")]
    runner.print_summary = save
    sys.argv[1:] = options
    sys.exit(runner.main())


if __name__ == "__main__":
    main()
