"""Shell completion: the words that `lockstep` offers, and what the Tab key does in real shells."""

import os
import pty
import shutil
import subprocess
import tempfile
from pathlib import Path

from cluster import ROOT, wait_for
from harness import Skip, expect_equal, test
from test_backup import LOCKSTEP
from test_cli import lockstep
from test_fake_cluster import LEADER, fake_cluster, in_groups
from test_hostile_server import bulk
from test_one_view import PATIENT, fake_shards

DEPLOY = os.path.join(ROOT, "deploy")


def expect_offers(addr, cases):
    for line, wanted in cases.items():
        command, *words = line.split(" ")
        env = {**os.environ, "LOCKSTEP_ADDR": addr}
        done = lockstep("__complete", command, *(PATIENT if words else ()), *words, env=env)
        expect_equal("FILES" if done.returncode == 3 else " ".join(done.stdout.split()), wanted, repr(line))


@test
def completion_offers_real_words():
    with fake_shards((LEADER, {}, None)) as (_, addr, *_):
        expect_offers(addr, {
            "su": "support", "status r": "", "status --ca": "--cacert", "status --may-stop 3": "3.first 3.blue",
            "member pro": "promote", "member --wait 5 remove 3.b": "3.blue", "member add ": "", "transfer 1.f": "1.first",
            "shard st": "status stop", "shard remove first ": "first blue", "shard move 1-5 b": "blue",
            "shard rebalance --by ": "memory load", "top --sort=c": "--sort=cpu", "region t": "thaw",
            "region recover --without 1.blue,2.b": "1.blue,2.blue", "cert ": "init add client revoke", "cert init ": "FILES",
            "verify a ": "FILES", "status --cacert ": "FILES", "ledger find books ": "", "feed --exec ": "",
            "prefix merge p: ": "delete-wins bounded", "member --add=x remove ": ""})
    commands = {"COMMAND LIST": b"*3\r\n" + bulk("get") + bulk("getex") + bulk("get;x")}
    with fake_cluster((commands, {**LEADER, **in_groups(eu="leader", orders="leader")})) as addr:
        expect_offers(addr, {"region move ": "eu orders", "region move orders ": "eu", "backup --group o": "orders",
                             "group set eu ": "survives reads election-timeout", "group set eu survives ": "node region",
                             "group repair eu ": "1", "cli GE": "GET GETEX", "cli get ": ""})


def press_tab(shell, setup):
    """Types lines with a Tab. Then Ctrl-A and `echo` make the shell write down what they have become."""
    if not shutil.which(shell[0]):
        raise Skip("no " + shell[0])
    with fake_shards((LEADER,)) as options, tempfile.TemporaryDirectory() as home:
        addr = " ".join(map(str, options))
        lines = {"mem\trem\t%s 1.b\t" % addr: "member remove %s 1.blue" % addr, "top --sort=c\t": "top --sort=cpu",
                 "verify mon\t": "verify monday.snap", "upgrade mon\t": "upgrade mon"}
        Path(home, "monday.snap").touch()
        Path(home, ".local/share/fish/generated_completions").mkdir(parents=True)  # or fish reads all man pages
        shutil.copy(os.path.join(DEPLOY, "lockstep.zsh-completion"), os.path.join(home, "_lockstep"))
        ours, theirs = pty.openpty()
        os.set_blocking(ours, False)
        env = {"HOME": home, "TERM": "xterm", "PATH": os.path.dirname(LOCKSTEP) + ":" + os.environ["PATH"]}
        with open(ours, "r+b", buffering=0) as terminal, open(theirs, "r+b", buffering=0) as tty, \
                subprocess.Popen(["setsid", "--ctty", *shell], stdin=tty, stdout=tty, stderr=tty,
                                 cwd=home, env=env) as process:
            def enter(keys):
                out = Path(home, "out")
                out.write_bytes(b"")
                terminal.write(keys.encode() + b" >>out\n")
                return wait_for(out.read_text, what="%s to run %r" % (shell[0], keys), check=terminal.read).strip()

            try:
                enter(setup + "; echo ready")
                for typed, wanted in lines.items():
                    expect_equal(enter("lockstep %s\x01echo \x05" % typed), "lockstep " + wanted, repr(typed))
            finally:
                process.kill()


@test
def completion_works_in_bash():
    press_tab(["bash", "--norc"], ". '%s/lockstep.bash-completion'" % DEPLOY)


@test
def completion_works_in_zsh():
    press_tab(["zsh", "-f"], "bindkey -e; fpath=(~ $fpath); autoload compinit; compinit -u -D")


@test
def completion_works_in_fish():
    press_tab(["fish"], "source '%s/lockstep.fish-completion'" % DEPLOY)
