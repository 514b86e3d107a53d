"""Makes a report of ThreadSanitizer fail its test. A program goes on after a race, and tests kill it and remove its log."""

import contextlib
import os
import pathlib
import tempfile

from cluster import sanitizer


@contextlib.contextmanager
def no_races():
    """Covers all programs that are started inside. A report also takes the place of any other outcome."""
    if sanitizer() != "tsan":
        yield
        return
    before = os.environ.get("TSAN_OPTIONS", "")
    with tempfile.TemporaryDirectory(prefix="lockstep-races-") as directory:
        os.chmod(directory, 0o1777)  # some tests run programs as another user
        os.environ["TSAN_OPTIONS"] = f"{before} log_path={directory}/report"
        try:
            yield
        finally:
            os.environ["TSAN_OPTIONS"] = before
            reports = [path.read_text(errors="replace") for path in sorted(pathlib.Path(directory).iterdir())]
            if any(reports):
                raise AssertionError("ThreadSanitizer reports:\n" + max(reports, key=len)[:8000])
