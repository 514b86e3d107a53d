"""What a pair of programs offers, as lines of text, found by asking them. Later programs must offer all that a release did.

    command NAME ARITY         as COMMAND lists it, with subcommands
    option NAME default VALUE
    option NAME range MIN MAX  of a number or size, or of the length of a text
    option NAME word WORD
    option NAME settable       by CONFIG SET
    flag SUBCOMMAND --FLAG     of lockstep
    sync-flag --FLAG           of lockstep-sync
    info FIELD
    json SOURCE PATH TYPE
    route PATH
    metric NAME TYPE [LABEL]
"""

import json
import os
import re
import subprocess
import urllib.request

from cluster import HOST, PATIENCE, Cluster, RespError, free_ports, wait_for

# These depend on which commands and errors the node has seen.
PASSING_INFO = ("cmdstat_", "errorstat_", "latency_percentiles_")


def run(programs, name, *words, check=True, timeout=2 * PATIENCE):
    """Runs a program of the directory `programs`."""
    done = subprocess.run([os.path.join(programs, name), *map(str, words)], stdin=subprocess.DEVNULL,
                          capture_output=True, text=True, timeout=timeout, check=False)
    if check and done.returncode != 0:
        raise AssertionError(f"{name} {words}: exit code {done.returncode}: {done.stdout}{done.stderr}")
    return done


def defaults(programs):
    return dict(re.findall(r"^  --([a-z-]+) \[(.*)\]$", run(programs, "lockstepd", "--help").stdout, re.MULTILINE))


def options(programs):
    for name, default in defaults(programs).items():
        yield f"option {name} default {default}"
        for wrong in ("?", "?" * 5000):  # the error says what the option takes
            error = run(programs, "lockstepd", "--check-config", "--" + name, wrong, check=False).stderr
            if found := re.search(r"allowed is .*?(-?\d+) to (\d+)", error):
                yield f"option {name} range {found[1]} {found[2]}"
                break
            if found := re.search(r"allowed are (.*)", error):
                yield from (f"option {name} word {word}" for word in re.split(", | and ", found[1]) if " " not in word)
                break


def flags(programs):
    listed = run(programs, "lockstep", "--help").stdout.split("Commands:\n")[1].split("\n\n")[0]
    for command in re.findall(r"^  ([a-z]+) ", listed, re.MULTILINE):
        if command != "help":
            text = run(programs, "lockstep", command, "--help").stdout
            for line in re.findall(r"^  (-\S+(?: [A-Z]+)?(?:, -\S+)*)", text, re.MULTILINE):
                yield from (f"flag {command} {flag}" for flag in re.findall(r"(?<!\S)--?[A-Za-z0-9][a-z-]*", line))
            every = run(programs, "lockstep", command, "--=", check=False).stderr  # an abbreviation of all long options
            yield from (f"flag {command} {flag}" for flag in re.findall(r"'(--[a-z-]+)'", every))


def sync_flags(programs):
    if os.path.exists(os.path.join(programs, "lockstep-sync")):
        text = run(programs, "lockstep-sync", "--help").stdout
        yield from (f"sync-flag {flag}" for flag in re.findall(r"^  (--[a-z-]+)", text, re.MULTILINE))


def commands(rows):
    for row in rows:
        yield f"command {row[0].decode()} {row[1]}"
        yield from commands(row[9])


def settable(node, names):
    with node.client() as client:
        for name in names:
            for value in client.call("CONFIG", "GET", name)[1:]:
                try:
                    client.call("CONFIG", "SET", name, value)
                    yield f"option {name} settable"
                except RespError:
                    pass


def fields(source, value, path=""):
    if isinstance(value, dict):
        for name, item in value.items():
            yield from fields(source, item, f"{path}.{name}")
    elif isinstance(value, list):
        for item in value:
            yield from fields(source, item, path + "[]")
    elif value is not None:
        kind = "boolean" if isinstance(value, bool) else "string" if isinstance(value, str) else "number"
        yield f"json {source} {path} {kind}"


def documents(programs, node):
    backup, new = os.path.join(node.cluster.dir, "backup"), os.path.join(node.cluster.dir, "restored")
    addr = ["--addr", f"{HOST}:{node.port}"]
    patient = [*addr, "--timeout-ms", 60000]
    yield from fields("LOCKSTEP-STATUS", node.status())
    for words in (["status", *patient], ["member", "list", *addr], ["backup", backup, *patient],
                  ["check", *addr, "--timeout-ms", 10000], ["verify", backup],
                  ["restore", backup, "--to", new, "--id", 1, "--nodes", f"1={HOST}:{node.port}:{node.peer_port}"]):
        yield from fields(words[0], json.loads(run(programs, "lockstep", *words, "--json").stdout))
    for line in run(programs, "lockstep", "dump", backup, "--json").stdout.splitlines():
        yield from fields("dump", json.loads(line))


def routes(port):
    opener = urllib.request.build_opener(urllib.request.ProxyHandler({}))

    def get(path):
        with opener.open(f"http://{HOST}:{port}{path}", timeout=PATIENCE) as reply:
            return reply.read().decode()

    for path in ("/", "/live", "/ready", "/metrics"):
        text = wait_for(lambda path=path: get(path), what=path)
        yield f"route {path}"
    for name, kind in re.findall(r"^# TYPE (\S+) (\S+)", text, re.MULTILINE):
        yield f"metric {name} {kind}"
        for labels in re.findall(rf"^{name}(?:_bucket)?{{(.*)}}", text, re.MULTILINE):
            yield from (f"metric {name} {kind} {label}" for label in re.findall(r'(\w+)="', labels))


def offers(programs):
    """The set of lines for the programs in that directory."""
    names = defaults(programs)
    health = free_ports(1) if "health-port" in names else []
    lines = {*options(programs), *flags(programs), *sync_flags(programs)}
    server = os.path.join(programs, "lockstepd")
    with Cluster(1, binary=server, flags=["--health-port", *health] if health else []) as cluster:
        node = cluster.nodes[0]
        node.call("SET", "key", "value", "EX", 100000)
        lines.update(commands(node.call("COMMAND")))
        lines.update(f"info {name}" for name in node.info() if not name.startswith(PASSING_INFO))
        lines.update(documents(programs, node))
        for port in health:
            lines.update(routes(port))
        lines.update(settable(node, names))
    return lines


def takes_as_many(arity, old):
    """A negative arity is a minimum."""
    return arity == old or (arity < 0 and -arity <= abs(old))


def is_kept(line, today):
    """Ranges and arities may have become wider."""
    if line in today:
        return True
    words = line.split()
    if words[0] == "command":
        return any(takes_as_many(int(other.split()[2]), int(words[2]))
                   for other in today if other.startswith(f"command {words[1]} "))
    if words[0] == "option" and words[2] == "range":
        ranges = [other.split()[3:] for other in today if other.startswith(f"option {words[1]} range ")]
        return any(int(low) <= int(words[3]) and int(words[4]) <= int(high) for low, high in ranges)
    return False
