"""`lockstep cli` with its line editor."""

import os
import pty
import select
import subprocess

from cluster import PATIENCE, lockstep_path, wait_for
from harness import cluster_test, expect, expect_equal


def type_line(argv, line, is_done, **variables):
    terminal, end = pty.openpty()
    environment = {"TERM": "xterm", "LOCKSTEP_HISTORY": "", **variables}
    with subprocess.Popen(argv, stdin=end, stdout=end, stderr=end, env=environment) as cli:
        try:
            printed = b""
            while b"> " not in printed:
                expect(select.select([terminal], [], [], PATIENCE)[0], "no prompt: %s", printed)
                printed += os.read(terminal, 4096)
            os.write(terminal, line.encode() + b"\n")
            return wait_for(is_done, what="the typed command")
        finally:
            cli.kill()
            os.close(end)
            os.close(terminal)


@cluster_test(1)
def typed_text_keeps_all_characters(cluster):
    """In any locale, also one that is not installed."""
    node = cluster.nodes[0]
    for locale in ("C.UTF-8", "C", "xx_XX.UTF-8"):
        value = type_line([lockstep_path(), "cli", "-p", str(node.port)], f"SET {locale} héllo世",
                          lambda locale=locale: node.call("GET", locale), LANG=locale)
        expect_equal(value.decode(), "héllo世", "the value under " + locale)
