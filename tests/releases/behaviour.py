"""Finds behaviour that has changed since the last release. `./dev help releases` describes the three suites.

The version number and the highest feature level differ by design, and no test is excused for them:

- Where today's programs run alone, the release's tests get today's numbers in place of their own (`renumber`).
- Where programs of both versions meet, today's server stays at the release's level, as a node does until
  `lockstep upgrade`. Once the level is raised, the release's command line may refuse files, but only as newer ones.
"""

import json
import os
import re
import shutil
import subprocess
import sys
import tempfile
from collections.abc import Callable, Iterator
from dataclasses import dataclass
from pathlib import Path

import differences
import offers
import stored
from cluster import HOST, ROOT, lockstepd_path
from differences import Result

TODAY = Path(lockstepd_path()).parent
LEVEL = "consensus/members/feature_level.c"
RELEASED_LEVEL = "tests/integration/released_level.c"
NEXT_SERVER = "tests/integration/lockstepd_next_level"
LEVEL_10_SERVER = "tests/integration/lockstepd_level_10"
ALL_TESTS = ""
# The guides install a package, whose server and command line are of one version. The server with planted bugs founds
# its clusters at today's level.
MIXED_TESTS = r"(?!test_docs\.|test_backup_guide\.|test_plants\.)"
# The others of this module compare offers, which the stored data lacks.
STORED_DATA_TESTS = r"test_releases\.(?!\w+_are_kept$)"
RAISED_TESTS = {f"raised_{command}_{form}": (command, form)
                for command in ("verify", "dump", "restore") for form in ("data", "backup", "archive")
                if (command, form) != ("restore", "data")}

Outcome = tuple[list[str], list[Result]]  # the names of all tests, and the results of the selected ones


@dataclass(frozen=True)
class Release:
    folder: Path  # in tests/releases
    extract: Callable[[Path], None]  # writes its source tree
    programs: Callable[[], str]  # builds them, and returns their directory
    store: Callable[[str, Path], object]  # lets any programs write stored.tar.xz, as they would at a release


def level_in(source: Path) -> int:
    return int(re.findall(r"feature_level_max = (\d+);", source.read_text(encoding="utf-8"))[0])


def replace_in(file: Path, pattern: str, old: int, new: int) -> None:
    """`pattern` has {0} for the highest level, and {1} for the one above it."""
    text, before = file.read_text(encoding="utf-8"), pattern.format(old, old + 1)
    if before not in text:
        sys.exit(f"{file} lacks {before!r}: adapt renumber in {__file__}")
    file.write_text(text.replace(before, pattern.format(new, new + 1)), encoding="utf-8")


def replace_in_tests(tree: Path, old: str, new: str) -> None:
    for file in tree.glob("tests/integration/test_*.py"):
        file.write_text(file.read_text(encoding="utf-8").replace(old, new), encoding="utf-8")


def renumber(tree: Path, version: str) -> None:
    """Puts today's version and highest level where the release's tests, and the pages that they run, expect its own."""
    today = offers.run(TODAY, "lockstepd", "--version").stdout.split()[1]
    for page in (tree / "README.md", *tree.glob("docs/**/*.md")):
        page.write_text(re.sub(r"(?ms)^ *```.*?^ *```", lambda block: block[0].replace(version, today),
                               page.read_text(encoding="utf-8")), encoding="utf-8")
    levels = level_in(tree / LEVEL), level_in(Path(ROOT, LEVEL))
    replace_in(tree / "tests/integration/test_upgrade.py", "OLD_LEVEL, NEW_LEVEL = {0}, {1}", *levels)
    replace_in(tree / "docs/guides/upgrade.md", "feature level {0} already, the highest that the leader knows is {0}",
               *levels)
    replace_in_tests(tree, f"feature level {levels[0]} needs {version}", f"feature level {levels[1]} needs {today}")


def mirror(to: Path) -> Path:
    """Links to today's build, so that the packages that the release's tests make don't replace today's."""
    to.mkdir()
    for path in TODAY.iterdir():
        if "package" not in path.name and path.name != "releases":
            (to / path.name).symlink_to(path)
    return to


def gather(to: Path, tree: Path, tools: Path) -> Path:
    """A directory of programs: today's server at the level of `tree`, and the command line and connector of `tools`.
    They are copies, because `lockstep dev` starts the server beside its own file."""
    if level_in(Path(ROOT, RELEASED_LEVEL)) != (level := level_in(tree / LEVEL)):
        sys.exit(f"the last release has feature level {level}: put that into {RELEASED_LEVEL}")
    is_raised = level_in(Path(ROOT, LEVEL)) > level
    (to / NEXT_SERVER).parent.mkdir(parents=True)
    shutil.copy(TODAY / "tests/integration/lockstepd_released_level", to / "lockstepd")
    shutil.copy(TODAY / ("lockstepd" if is_raised else NEXT_SERVER), to / NEXT_SERVER)
    shutil.copy(TODAY / LEVEL_10_SERVER, to / LEVEL_10_SERVER)
    for program in (tools / "lockstep", tools / "lockstep-sync", TODAY / "lockstep_faults.so",
                    TODAY / "lockstep_hung_disk.so", TODAY / "lockstepd_planted"):
        shutil.copy(program, to)
    return to


def run_tests(tree: Path, programs: Path, pattern: str, options: list[str], **variables: str) -> Outcome:
    inherited = {name: value for name, value in os.environ.items() if name not in ("LOCKSTEP", "LOCKSTEP_SYNC")}
    inherited["LOCKSTEP_DISPOSABLE_DATA"] = "yes"  # a release's tests keep their data on tmpfs, and expect no warning
    with tempfile.NamedTemporaryFile() as results:
        subprocess.run([sys.executable, Path(__file__).with_name("run_tree.py"), tree, results.name, pattern, *options],
                       cwd=tree, env=inherited | variables | {"LOCKSTEPD": str(programs / "lockstepd")}, check=True)
        saved = json.load(results)
    return saved["names"], [Result(*row) for row in saved["results"]]


def read_raised(programs: str, work: Path) -> Iterator[Result]:
    """The release's command line on files of today's level: it succeeds, or says that they are newer."""
    stored.make(str(TODAY), str(work), has_groups=False)
    for test, (command, form) in RAISED_TESTS.items():
        options = ["--to", work / test, "--id", 1, "--nodes", f"1={HOST}:1"] if command == "restore" else []
        done = offers.run(programs, "lockstep", command, work / "plain" / form, *options, check=False)
        said = done.stdout + done.stderr
        is_good = done.returncode == 0 or (done.returncode > 0 and "newer version" in said and "damaged" not in said)
        result = Result(test, "ok", "") if is_good else Result(test, "FAIL", f"exit code {done.returncode}: {said[-600:]}")
        print(f"{result.verdict:4} {test}", flush=True)
        yield result


def run_suite(suite: str, release: Release, work: Path, options: list[str]) -> Outcome:
    tree = work / "tree"
    release.extract(tree)
    (tree / "build").mkdir()
    replace_in_tests(tree, "lockstepd_released_level", Path(LEVEL_10_SERVER).name)  # what that name meant in 0.6.0
    if suite == "server":
        renumber(tree, release.folder.name)
        return run_tests(tree, mirror(work / "programs"), ALL_TESTS, options)
    old = release.programs()
    if suite == "cli":
        return run_tests(tree, gather(work / "programs", tree, Path(old)), MIXED_TESTS, options)
    folder = work / "releases" / "today"
    release.store(str(gather(work / "programs", tree, TODAY)), folder)
    (folder / "commit").touch()
    names, results = run_tests(Path(ROOT), Path(old), STORED_DATA_TESTS, options, LOCKSTEP_TEST_RELEASES=str(folder.parent))
    return [*names, *RAISED_TESTS], [*results, *read_raised(old, work)]


def compare(release: Release, suites: list[str], options: list[str]) -> int:
    """`options` are those of run.py. Returns the exit status. scripts/steps.sh reads the last lines."""
    list_file = release.folder / "differences.toml"
    try:
        listed = differences.parse(list_file.read_text(encoding="utf-8") if list_file.exists() else "")
    except ValueError as error:
        sys.exit(f"{list_file}: {error}")
    Path(ROOT, "build", "releases").mkdir(parents=True, exist_ok=True)
    lines, passed, failed = [], 0, 0
    for suite in suites:
        print(f"==> {suite}, against {release.folder.name}", flush=True)
        work = Path(tempfile.mkdtemp(prefix=suite + "-", dir=Path(ROOT, "build", "releases")))
        names, results = run_suite(suite, release, work, options)
        objections = differences.objections(suite, names, results, listed)
        accepted = [result for result in results if result.test not in objections]
        lines += [f"skipped: {suite}: {each.test}: {each.note}" for each in accepted if each.verdict == "skip"]
        lines += [f"as listed: {suite}: {each.test}" for each in accepted if each.verdict == "FAIL"]
        lines += [f"FAIL {suite}: {test} {text}" for test, text in objections.items()]
        passed += sum(result.verdict != "skip" for result in accepted)
        failed += len(objections)
        if objections:
            lines.append(f"The tests of {suite} are kept in {work}. Mend each difference, or list it in {list_file}.")
        else:
            shutil.rmtree(work)
    print(*lines, f"{passed} passed, {failed} failed", sep="\n")
    return 1 if failed or not passed else 0
