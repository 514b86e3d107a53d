"""The programs of docs/guides/ledger/ run as their page says, and print what it shows. Some of their replies are lost."""

import os
import re
import shutil
import subprocess

from cluster import HOST, ROOT, Cluster
from harness import Skip, expect, expect_equal, test
from pages import blocks_of, matches
from test_once import LossyProxy

PLACE = os.path.join("docs", "guides", "ledger")
COPY = os.path.join(ROOT, "build", "examples")  # what the languages' tools install and build stays here
# Go and Maven keep compiled libraries across checkouts by themselves.
CARGO_TARGET = os.path.join(os.environ.get("LOCKSTEP_DEPS") or os.path.expanduser("~/.cache/lockstep"), "cargo")
LOST = {  # a word of a command -> the error that the client gets instead of the reply, or nothing
    b"IDMP": b"",
    b"order-7": b"-UNKNOWN the outcome is not known\r\n",
    b"order-8": b"-LOADING Redis is loading the dataset in memory\r\n",
    b"room-9": b"-TRYAGAIN the leader is changing\r\n",
    b"LEDGER.POST": b"-CLUSTERDOWN no leader is known\r\n",
    b"LEDGER.OPEN": b"-SKIPPED not executed\r\n",
    b"FENCE": b"",
}
CONNECT = "import sys, threading, redis\nr = redis.Redis(sys.argv[1], int(sys.argv[2]), decode_responses=True)\n"
# A consumer of the feed begins with the present, so the key changes until it has seen that.
FOLLOW = """
def write():
    while True:
        r.set("acct:1", "new")
def handle(change):
    print(change["key"], change["value"])
    sys.exit()
r.config_set("feed", "yes")
threading.Thread(target=write, daemon=True).start()
"""
FRAGMENTS = {  # guide -> a program around its block of Python, and what that prints
    "ledger.md": ("%(block)s%(block)sprint(r.mget('acct:7', 'acct:9'))", "['-5', '5']\n"),
    "feed.md": (FOLLOW + "%(block)s", "acct:1 new\n"),
}


def page_of(language):
    """The commands of a language, and what its program prints."""
    with open(os.path.join(ROOT, PLACE, "README.md"), encoding="utf-8") as file:
        text = file.read()
    output = next(block.text for block in blocks_of(text.partition("\n## ")[0]))
    section = re.search(r"^## %s\n(.*?)```sh\n(.*?)```" % re.escape(language), text, re.S | re.M)
    return section.group(2), output


def run_example(language, folder):
    """Runs the program twice. The second time it finds everything paid."""
    commands, output = page_of(language)
    again = commands.strip().rpartition("\n")[2]
    shutil.copytree(os.path.join(ROOT, PLACE, folder), os.path.join(COPY, PLACE, folder), dirs_exist_ok=True,
                    copy_function=shutil.copy,  # with new times, so that no program of another checkout counts as current
                    ignore=shutil.ignore_patterns(".venv", "node_modules", "target"))
    with Cluster(3) as cluster, LossyProxy(cluster.nodes[1].port, LOST) as proxy:
        url = "redis://%s:%d" % (HOST, proxy.own_port)
        env = dict(os.environ, REDIS_URL=url, CARGO_TARGET_DIR=CARGO_TARGET)
        run = subprocess.run(["bash", "-ec", commands + again], cwd=COPY, env=env, check=False,
                             stdin=subprocess.DEVNULL, capture_output=True, text=True, timeout=1200)
        expect(run.returncode == 0, "exit status %d; it printed:\n%s%s", run.returncode, run.stdout, run.stderr)
        expect(matches(output + output, run.stdout), "the page shows another output; printed:\n%s", run.stdout)
        expect_equal(proxy.words, {}, "what no reply was lost to")
        with cluster.nodes[0].client() as client:
            expect_equal(client.call("GET", "acct:7"), b"95", "what is left after one payment")


def run_fragments():
    """With the library that the program in Python has installed."""
    python = os.path.join(COPY, PLACE, "python", ".venv", "bin", "python")
    with Cluster(1) as cluster:
        cluster.wait_serving()
        for guide, (program, output) in FRAGMENTS.items():
            with open(os.path.join(ROOT, "docs", "guides", guide), encoding="utf-8") as file:
                (block,) = (block.text for block in blocks_of(file.read()) if block.is_left_out)
            run = subprocess.run([python, "-c", CONNECT + program % {"block": block}, HOST, str(cluster.nodes[0].port)],
                                 capture_output=True, text=True, timeout=120, check=False)
            expect_equal((run.stdout, run.returncode), (output, 0), "the Python of %s\n%s" % (guide, run.stderr))


def needs(tool):
    if shutil.which(tool) is None:
        raise Skip("LEFT OUT: this machine has no %s" % tool)


@test
def example_in_python():
    """redis-py, also the lines of it that the guides show."""
    run_example("Python", "python")
    run_fragments()


@test
def example_in_go():
    """go-redis."""
    run_example("Go", "go")


@test
def example_in_javascript():
    """ioredis."""
    needs("npm")
    run_example("Node.js", "node")


@test
def example_in_java():
    """jedis."""
    needs("mvn")
    run_example("Java", "java")


@test
def example_in_rust():
    """redis-rs."""
    needs("cargo")
    run_example("Rust", "rust")
