"""The list of intended differences from a release, and the verdict on the results of its tests. Runs nothing."""

import tomllib
from collections.abc import Collection, Iterable
from dataclasses import dataclass
from typing import NamedTuple

SUITES = ("server", "cli", "files")


class Result(NamedTuple):
    test: str
    verdict: str  # "ok", "skip" or "FAIL"
    note: str  # the failure's message


@dataclass(frozen=True)
class Difference:
    test: str
    suite: str
    failure: str  # a part of the message with which the test fails
    corrects: str  # the release's wrong result


def parse(text: str) -> list[Difference]:
    """Raises ValueError if an entry is incomplete, or a test is listed twice."""
    document, differences = tomllib.loads(text), []
    if set(document) - {"difference"}:
        raise ValueError("each entry must begin with [[difference]]")
    for entry in document.get("difference", []):
        if set(entry) != {"tests", "suites", "failure", "corrects"} or not all(entry.values()):
            raise ValueError(f"an entry needs tests, suites, failure and corrects, and nothing else: {entry}")
        if not isinstance(entry["tests"], list) or not set(entry["suites"]) <= set(SUITES):
            raise ValueError(f"tests must be a list, and suites a list out of {', '.join(SUITES)}: {entry}")
        differences += [Difference(test, suite, entry["failure"], entry["corrects"])
                        for test in entry["tests"] for suite in entry["suites"]]
    if len({(each.test, each.suite) for each in differences}) < len(differences):
        raise ValueError("a test is listed twice for one suite")
    return differences


def objection(result: Result, listed: Difference | None) -> str:
    """Empty if the result is as the list says."""
    if listed is None:
        return f"differs, and is not listed: {result.note}" if result.verdict == "FAIL" else ""
    if result.verdict == "ok":
        return "is listed, but no longer differs: remove it from the list"
    if result.verdict == "FAIL" and listed.failure not in result.note:
        return f"is listed with {listed.failure!r}, but differs in another way: {result.note}"
    return ""


def objections(suite: str, names: Collection[str], results: Iterable[Result],
               differences: Iterable[Difference]) -> dict[str, str]:
    """By test. `names` are all tests of the suite, and `results` are of those that have run."""
    listed = {each.test: each for each in differences if each.suite == suite}
    found = {test: "is listed, but there is no such test" for test in listed if test not in names}
    return found | {result.test: text for result in results if (text := objection(result, listed.get(result.test)))}
