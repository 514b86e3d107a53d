"""The verdict of `./dev releases behaviour` on the results of a release's tests."""

import importlib
import sys
import unittest

from checks import table

sys.path.append(str(table.ROOT / "tests" / "releases"))
differences = importlib.import_module("differences")

ENTRY = '[[difference]]\ntests = ["old"]\nsuites = ["server"]\nfailure = "got 4"\ncorrects = "It exited with 1."\n'


def objections(suite: str, *results: tuple[str, str, str], names: tuple[str, ...] = ("old", "other")) -> dict[str, str]:
    return differences.objections(suite, names, [differences.Result(*row) for row in results], differences.parse(ENTRY))


class Differences(unittest.TestCase):
    def test_a_listed_failure_is_accepted(self) -> None:
        self.assertEqual(objections("server", ("old", "FAIL", "expected 1, got 4"), ("other", "ok", "")), {})

    def test_an_unlisted_failure_is_not(self) -> None:
        self.assertIn("not listed", objections("server", ("other", "FAIL", "got 4"))["other"])
        self.assertIn("not listed", objections("cli", ("old", "FAIL", "got 4"))["old"])

    def test_an_entry_excuses_only_its_own_failure(self) -> None:
        self.assertIn("in another way", objections("server", ("old", "FAIL", "the node crashed"))["old"])

    def test_a_stale_entry_fails(self) -> None:
        self.assertIn("no longer differs", objections("server", ("old", "ok", ""))["old"])
        self.assertIn("no such test", objections("server", names=("other",))["old"])

    def test_a_test_that_has_not_run_is_not_judged(self) -> None:
        self.assertEqual(objections("server", ("old", "skip", "")), {})
        self.assertEqual(objections("server"), {})

    def test_an_incomplete_entry_is_refused(self) -> None:
        for old, new in (("It exited with 1.", ""), ("got 4", ""), ("server", "servers"), ('["old"]', '"old"'),
                         ("corrects", "reason"), ("[[difference]]", "[[differences]]"), (ENTRY, 2 * ENTRY)):
            with self.assertRaises(ValueError, msg=new):
                differences.parse(ENTRY.replace(old, new))

    def test_the_lists_of_all_releases_are_complete(self) -> None:
        files = list(table.ROOT.glob("tests/releases/*/differences.toml"))
        self.assertTrue(files)
        for file in files:
            differences.parse(file.read_text(encoding="utf-8"))
