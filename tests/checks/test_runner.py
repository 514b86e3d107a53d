"""The runner, with small fake checks in a repository of their own."""

import os
import select
import shutil
import signal
import subprocess
import sys
import tempfile
import unittest
from pathlib import Path

SCRIPTS = Path(__file__).resolve().parents[2] / "scripts"
PROGRAM = """
import pathlib, sys
from checks.row import Check, Need
from checks.runner import main
sys.exit(main([%s], pathlib.Path.cwd()))
"""
TIMEOUT_S = 60


def row(name: str, command: str = "true", more: str = "") -> str:
    """A check of the files in src/, which notes that it has run."""
    return f"Check({name!r}, {f'echo {name} >>../ran; {command}'!r}, ('src/*', '!*.md'), {more})"


class Runner(unittest.TestCase):
    def setUp(self) -> None:
        self.base = Path(self.enterContext(tempfile.TemporaryDirectory()))
        self.tree = self.base / "tree"
        (self.tree / "src").mkdir(parents=True)
        (self.tree / "src/a.c").write_text("a")
        (self.base / "bin").mkdir()
        for tool in ("cc", "gcc", "clang-22", "go", "unshare"):
            self.install(tool, "1")
        self.environment = {"PATH": f"{self.base}/bin:{os.environ['PATH']}", "PYTHONPATH": str(SCRIPTS),
                            "DEPS_ROOT": str(self.base)}
        for command in (["init", "--quiet"], ["add", "."]):
            subprocess.run(["git", *command], cwd=self.tree, env=self.environment, check=True)
        self.table = [row("a")]
        self.output = ""

    def install(self, tool: str, version: str) -> None:
        (self.base / "bin" / tool).write_text(f"#!/bin/sh\necho {version}\n")
        (self.base / "bin" / tool).chmod(0o755)

    def start(self, *arguments: str) -> subprocess.Popen[str]:
        (self.base / "ran").write_text("")
        runner = subprocess.Popen([sys.executable, "-c", PROGRAM % ", ".join(self.table), *arguments], cwd=self.tree,
                                  env=self.environment, stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True)
        self.addCleanup(runner.kill)
        return runner

    def expect_run(self, names: str, *arguments: str, status: int = 0) -> None:
        runner = self.start(*arguments)
        self.output = runner.communicate(timeout=TIMEOUT_S)[0]
        self.assertEqual(((self.base / "ran").read_text().split(), runner.returncode), (names.split(), status), self.output)

    def test_a_pass_holds_for_the_same_content_in_any_tree(self) -> None:
        self.expect_run("a")
        self.tree = Path(shutil.copytree(self.tree, self.base / "clone"))
        (self.tree / "src/notes.md").write_text("no input")
        self.expect_run("")
        self.assertTrue(self.output.endswith("\n1 passed, 0 failed\n"), self.output)
        self.expect_run("", "--list")
        self.assertRegex(self.output, r"^a +passed")
        self.expect_run("a", "--again")

    def test_any_change_of_inputs_command_or_tools_repeats_a_check(self) -> None:
        source = self.tree / "src/a.c"
        self.expect_run("a")
        for change in (lambda: source.write_text("b"), lambda: source.chmod(0o755),
                       lambda: source.rename(self.tree / "src/untracked.c"), lambda: self.install("gcc", "2"),
                       lambda: self.environment.update(LOCKSTEP_WERROR="OFF"),
                       lambda: self.table.__setitem__(0, row("a", ": another command"))):
            change()
            self.expect_run("a")

    def test_no_pass_is_recorded_if_an_input_was_written_during_the_run(self) -> None:
        self.table = [row("build", "[ -e ../once ] || { touch ../once; echo b >src/a.c; printf a >src/a.c; }"),
                      row("a", more="after='build'")]
        self.expect_run("build a", "a")
        self.assertIn("not recorded: src/a.c", self.output)
        self.expect_run("build a", "a")
        self.expect_run("", "a")

    def test_a_failure_stops_only_what_depends_on_it_and_is_repeated_at_the_end(self) -> None:
        self.table = [row("build", "echo error: broken; echo warning: x; false"), row("user", more="after='build'"),
                      row("counts", "echo 3 passed, 2 failed"), row("empty", "echo 0 passed, 0 failed"), row("a")]
        self.expect_run("build counts empty a", status=1)
        self.assertIn("what failed:\n--- build\nerror: broken\nlog: build/check-logs/build.failed.log\n", self.output)
        self.assertTrue(self.output.endswith("\n4 passed, 5 failed\n"), self.output)
        self.expect_run("build counts empty", status=1)

    def test_a_failure_cancels_a_pass_and_the_next_pass_is_a_retry(self) -> None:
        self.table = [row("a", "! rm ../flake")]
        self.expect_run("a")
        (self.base / "flake").touch()
        self.expect_run("a", "--again", status=1)
        self.expect_run("a")
        self.assertIn("0 skipped, 1 retries", self.output)

    def test_a_skipped_check_has_not_passed(self) -> None:
        self.table = [row("a", more="needs=(Need('a device', 'test -e ../device'),)")]
        self.expect_run("")
        self.assertIn("skipped: needs a device [a]", self.output)
        self.assertTrue(self.output.endswith("\n0 passed, 0 failed\n"), self.output)
        (self.base / "device").touch()
        self.expect_run("a")

    def test_skipped_tests_are_named_again_and_run_when_the_machine_can(self) -> None:
        self.table = [row("a"), row("b", "echo skipped: x: may not mount")]
        self.expect_run("a b")
        self.expect_run("")
        self.assertIn("skipped: x: may not mount [b]", self.output)
        self.install("unshare", "allowed")
        self.expect_run("b")

    def test_the_gate_ignores_earlier_passes(self) -> None:
        self.table = [row("a", more="gate=True"), row("b")]
        self.expect_run("a b")
        self.expect_run("a", "--gate")

    def test_only_the_gate_skips_a_check_without_its_gate_needs(self) -> None:
        self.table = [row("a", more="gate=True"), row("b", more="gate=True, gate_needs=(Need('a change', 'false'),)")]
        self.expect_run("a", "--gate")
        self.expect_run("b")

    def test_names_and_prefixes_select_checks_with_their_build(self) -> None:
        self.table = [row("build"), row("x/1", more="after='build', computes=True"), row("x/10"), row("y")]
        self.expect_run("build", "build")
        self.expect_run("build x/1", "x/1")
        self.expect_run("x/10", "x")
        self.expect_run("", "z", status=1)

    def test_a_check_that_computes_runs_beside_the_others(self) -> None:
        os.mkfifo(self.base / "meeting")
        self.table = [row("a", "cat ../meeting"), row("b", "echo >../meeting", "computes=True")]
        runner = self.start()
        self.assertTrue(runner.communicate(timeout=TIMEOUT_S)[0].endswith("\n2 passed, 0 failed\n"))

    def test_two_checks_that_compute_run_together_at_the_end(self) -> None:
        os.mkfifo(self.base / "meeting")
        self.table = [row("a", "cat ../meeting", "computes=True"), row("b", "echo >../meeting", "computes=True")]
        self.assertTrue(self.start().communicate(timeout=TIMEOUT_S)[0].endswith("\n2 passed, 0 failed\n"))

    def read_soon(self, descriptor: int) -> bytes:
        self.assertTrue(select.select([descriptor], [], [], TIMEOUT_S)[0])
        return os.read(descriptor, 100)

    def interrupt(self, number: int, status: int) -> None:
        """The second check has a child that holds a pipe open, and answers SIGTERM with the exit status 0."""
        os.mkfifo(self.base / "alive")
        alive = os.open(self.base / "alive", os.O_RDONLY | os.O_NONBLOCK)
        self.addCleanup(os.close, alive)
        waits = "trap 'exit 0' TERM; sh -c 'echo; exec sleep 100' >../alive & wait"
        self.table = [row("a"), row("b", f"[ -e ../quick ] || {{ {waits}; }}"), row("c")]
        runner = self.start()
        self.assertEqual(self.read_soon(alive), b"\n")
        runner.send_signal(number)
        runner.communicate(timeout=TIMEOUT_S)
        self.assertEqual(runner.returncode, status)
        self.assertEqual(self.read_soon(alive), b"")
        (self.base / "quick").touch()
        self.expect_run("b c")

    def test_a_run_continues_after_ctrl_c(self) -> None:
        self.interrupt(signal.SIGINT, 130)

    def test_a_run_continues_after_sigterm(self) -> None:
        self.interrupt(signal.SIGTERM, 143)

    def test_a_run_continues_after_sigkill(self) -> None:
        self.interrupt(signal.SIGKILL, -9)
