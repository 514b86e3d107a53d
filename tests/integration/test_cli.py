"""The operator's command line against real nodes: dev, status, cli, bench."""

import json
import os
import re
import shutil
import signal
import socket
import subprocess
import tempfile
import time

from cluster import (HOST, PATIENCE, ROOT, Client, Cluster, Process, RespError, free_ports, free_ports_in_a_row,
                     lockstep_path, lockstepd_path, release_ports, wait_for)
from harness import TRIES, attempts, expect, expect_equal, expect_error, settled, test, undisturbed

LOCKSTEP = lockstep_path()
NODES = 3
PATIENT_MS = 30000  # for answers of nodes that are there


def lockstep(*args, stdin=None, timeout=120, env=None):
    return subprocess.run([LOCKSTEP] + [str(arg) for arg in args], input=stdin, stdout=subprocess.PIPE,
                          stderr=subprocess.PIPE, text=True, timeout=timeout, env=env and {**os.environ, **env})


class Dev:
    """A `lockstep dev` in a directory of its own."""

    def __init__(self, *flags, ports=NODES):
        base = os.environ.get("LOCKSTEP_TEST_DIR") or os.path.join(ROOT, "build", "test-data")
        os.makedirs(base, exist_ok=True)
        self.base = tempfile.mkdtemp(prefix="dev-", dir=base)
        self.ports = free_ports_in_a_row(ports, offsets=(5000, 10000))  # cmd/lockstep/dev/internal.h
        self.flags = flags
        self.process = None

    def __enter__(self):
        return self

    def __exit__(self, *unused):
        if self.process is not None:
            self.process.kill()
            wait_for(lambda: not any(os.path.exists("/proc/%d" % pid) for pid in self.pids()), what="the nodes to be gone")
        release_ports(self.ports)
        shutil.rmtree(self.base, ignore_errors=True)

    def start(self):
        argv = [LOCKSTEP, "dev", "--nodes", NODES, "--dir", os.path.join(self.base, "data"), "--port", self.ports[0],
                "--console", 0, "--lockstepd", lockstepd_path(), *self.flags]
        self.process = Process(argv, os.path.join(self.base, "output"), stdin=subprocess.PIPE)
        return self.process

    def start_ready(self):
        self.start()
        wait_for(lambda: "ready" in self.lines(), what="`ready`", check=self._check)

    def _check(self):
        expect(self.process.alive(), "lockstep dev ended with %s:\n%s", self.process.exit_status(), self.process.log_text())

    def lines(self):
        return self.process.log_text().split("\n")

    def pids(self):
        return [int(pid) for pid in re.findall(r"^node \d+ .* pid (\d+)", self.process.log_text(), re.M)]

    def address(self, number=0):
        return "%s:%d" % (HOST, self.ports[number])


@test
def dev_keeps_its_data_between_runs():
    """`ready` means that every node answers; SIGINT and SIGTERM end it with 0; the next start finds the data."""
    with Dev() as dev:
        for i, number in enumerate((signal.SIGINT, signal.SIGTERM)):
            dev.start_ready()
            for port in dev.ports:
                with Client(port) as client:
                    expect_equal(client.call("SET", "k:%d:%d" % (i, port), "x"), "OK", "SET")
                    expect_equal(client.call("DBSIZE"), i * NODES + dev.ports.index(port) + 1, "DBSIZE")
            pids = dev.pids()
            expect_equal(len(pids), NODES, "number of pids shown")
            dev.process.signal(number)
            expect_equal(dev.process.wait(), 0, "exit status after signal %d" % number)
            expect(not any(os.path.exists("/proc/%d" % pid) for pid in pids), "nodes linger after the end")


@test
def dev_gives_each_node_a_memcached_port():
    ports = free_ports_in_a_row(4)
    try:
        with Dev("--shards", 2, "--nodes", 2, "--memcached", ports[0], ports=4) as dev:
            with socket.create_server((HOST, ports[3])):
                expect_equal(dev.start().wait(), 1, "exit status while a port is in use")
            expect(re.search(r"port %d: .* with --memcached" % ports[3], dev.process.log_text()), "%s", dev.lines())
            dev.start_ready()
            expect("Memcached clients use the ports %d to %d" % (ports[0], ports[3]) in dev.lines(), "%s", dev.lines())
            for port, node in zip(ports, dev.ports):
                with socket.create_connection((HOST, port), 10) as connection, Client(node) as client:
                    connection.sendall(b"set k 0 0 %d\r\n%d\r\n" % (len(str(port)), port))
                    expect_equal(connection.makefile("rb").readline(), b"STORED\r\n", "the reply to set")
                    expect_equal(int(client.call("GET", "k")), port, "the item, as a Redis client sees it")
                    expect_equal(int(client.call("CONFIG", "GET", "memcached-port")[1]), port, "the node's option")
    finally:
        release_ports(ports)


@test
def dev_dies_with_its_nodes():
    """kill -9 of `lockstep dev` leaves no node behind."""
    with Dev() as dev:
        dev.start_ready()
        pids = dev.pids()
        dev.process.kill()
        wait_for(lambda: not any(os.path.exists("/proc/%d" % pid) for pid in pids), what="the nodes to be gone")


@test
def dev_reports_a_death_and_goes_on():
    """A node killed is reported with its signal and not restarted; the others serve; status shows it as down."""
    with Dev() as dev:
        dev.start_ready()
        os.kill(dev.pids()[1], signal.SIGKILL)
        wait_for(lambda: any(line.startswith("node 2 was killed by signal 9") for line in dev.lines()), what="the report")
        with Client(dev.ports[0]) as client:
            expect_equal(client.call("SET", "k", "v"), "OK", "a write of the others")

        def roles():
            run = lockstep("status", "--addr", dev.address(), "--json", "--timeout-ms", PATIENT_MS)
            expect_equal(run.returncode, 3, "exit code of status with a node down")
            nodes = {node["id"]: node for node in json.loads(run.stdout)["nodes"]}
            expect_equal(nodes[2]["role"], "down", "role of the dead node")
            return sorted(nodes[i]["role"] for i in (1, 3)) == ["follower", "leader"]

        wait_for(roles, what="a leader and a follower")


@test
def dev_starts_a_node_again():
    """After a kill it says what to type, and that brings the node back with its data."""
    with Dev() as dev:
        dev.start_ready()
        with Client(dev.ports[0]) as client:
            client.call("SET", "k", "v")
        os.kill(dev.pids()[1], signal.SIGKILL)
        wait_for(lambda: "to start node 2 again, type 2 and Enter" in dev.lines(), what="the offer")
        dev.process.popen.stdin.write(b"nonsense\n3\n2\n")
        dev.process.popen.stdin.flush()

        def answers():
            with Client(dev.ports[1]) as client:
                return client.once("GET", "k") == b"v"

        wait_for(answers, what="node 2 to serve again")
        expect("node 3 runs already" in dev.lines(), "it says: %s", dev.process.log_text())
        expect(any(line.startswith("type the number") for line in dev.lines()), "it says: %s", dev.process.log_text())


@test
def dev_refuses_a_port_in_use():
    """The message names the port, and nothing has been started or written."""
    with Dev() as dev, socket.socket() as taken:
        taken.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEADDR, 1)
        taken.bind((HOST, dev.ports[1]))
        taken.listen()
        expect_equal(dev.start().wait(), 1, "exit status")
        expect(str(dev.ports[1]) in dev.process.log_text(), "the message does not name the port: %s", dev.process.log_text())
        expect(not os.path.exists(os.path.join(dev.base, "data")), "the data directory was made")


@test
def dev_shows_why_a_node_did_not_start():
    """A flag that lockstepd refuses: its own message is shown, the other nodes are ended, exit status 1."""
    with Dev("--", "--no-such-flag") as dev:
        expect_equal(dev.start().wait(), 1, "exit status")
        expect("no-such-flag" in dev.process.log_text(), "the message is missing: %s", dev.process.log_text())


@test
def status_shows_every_node():
    """Asked at any node: all members with address, pid, role, term, commit, applied; table and JSON agree; exit code 0."""
    with Cluster(3) as cluster:
        for i in range(50):
            cluster.nodes[i % 3].call("SET", "k%d" % i, "v")
        cluster.wait_converged()
        for asked in cluster.nodes:
            undisturbed(cluster, lambda node=asked: status_is_true(cluster, node))


STATUS_FIELDS = ("role", "applied", "commit", "term")


def standing_still(cluster, look):
    """What look() gives, and the nodes' own figures, which were the same before and after it: the cluster writes entries of
    its own, such as settings, also without clients."""
    figures = [[node.status()[field] for field in STATUS_FIELDS] for node in cluster.nodes]
    for _ in attempts("the cluster did not stand still"):
        before, seen = figures, look()
        figures = [[node.status()[field] for field in STATUS_FIELDS] for node in cluster.nodes]
        if figures == before:
            return seen, figures
    raise AssertionError("the cluster never stood still: %s" % figures)


def status_is_true(cluster, asked):
    address = "%s:%d" % (HOST, asked.port)
    run, figures = standing_still(
        cluster, lambda: lockstep("status", "--addr", address, "--json", "--timeout-ms", PATIENT_MS))
    expect_equal(run.returncode, 0, "exit code")
    nodes = json.loads(run.stdout)["nodes"]
    expect_equal([node["id"] for node in nodes], [1, 2, 3], "ids")
    for shown, node, own in zip(nodes, cluster.nodes, figures):
        expect_equal(shown["address"], "%s:%d" % (HOST, node.port), "address")
        expect_equal(shown["pid"], node.process.pid, "pid")
        expect_equal([shown[field] for field in STATUS_FIELDS], own, "figures of %s" % (STATUS_FIELDS,))
    table = lockstep("status", "--addr", address, "--timeout-ms", PATIENT_MS).stdout.split("\n")
    expect_equal(table[0].split(), ["node", "address", "role", "term", "applied", "lag", "reads", "up-time", "version"],
                 "heading")
    expect_equal([line.split()[2] for line in table[1:4]], [node["role"] for node in nodes], "roles in the table")


@test
def status_is_quick_with_a_stopped_node():
    """A node that hangs costs one time-out and is shown as down."""
    with Cluster(3) as cluster:
        asked, _ = cluster.reign()
        follower = next(node for node in cluster.nodes if node is not asked)
        follower.pause()
        run = lockstep("status", "--addr", "%s:%d" % (HOST, asked.port), "--json", "--timeout-ms", "1000", timeout=PATIENCE)
        follower.resume()
        roles = {node["id"]: node["role"] for node in json.loads(run.stdout)["nodes"]}
        expect_equal(roles[follower.id], "down", "role of the stopped node")
        expect_equal(run.returncode, 3, "exit code")


@test
def cli_runs_commands_from_arguments_and_stdin():
    """Replies rendered as redis-cli does, RESP3 maps included; error replies give exit code 3, no connection 1."""
    with Cluster(1) as cluster:
        address = "%s:%d" % (HOST, cluster.nodes[0].port)
        expect_equal(lockstep("cli", "--addr", address, "SET", "k", "a b").stdout, "OK\n", "SET")
        expect_equal(lockstep("cli", "--addr", address, "GET", "k").stdout, "a b\n", "GET, raw")
        expect_equal(lockstep("cli", "--addr", address, "--no-raw", "GET", "k").stdout, '"a b"\n', "GET")
        expect_equal(lockstep("cli", "--addr", address, "--no-raw", "GET", "none").stdout, "(nil)\n", "GET of none")
        run = lockstep("cli", "--addr", address, "--no-raw",
                       stdin='MULTI\nINCR n\nMGET k none\nEXEC\nCONFIG GET bind\nSET k "\\x00"\nGET k\n')
        expect_equal(run.stdout, 'OK\nQUEUED\nQUEUED\n1) (integer) 1\n2) 1) "a b"\n   2) (nil)\n'
                                 '1# "bind" => "127.0.0.1"\nOK\n"\\x00"\n', "a script from stdin")
        expect_equal(run.returncode, 0, "exit code")
        run = lockstep("cli", "--addr", address, stdin="ECHO a\n exit\nECHO b\n")
        expect_equal((run.returncode, run.stdout), (0, "a\n"), "`exit` in standard input")
        run = lockstep("cli", "--addr", address, "INCR", "k")
        expect_equal((run.returncode, run.stdout), (3, "ERR value is not an integer or out of range\n"), "an error reply")
        port = cluster.nodes[0].port
        expect_equal(lockstep("cli", "-h", HOST, "-p", port, "PING").stdout, "PONG\n", "options of redis-cli")
        expect_equal(lockstep("cli", "PING", env={"LOCKSTEP_ADDR": address}).stdout, "PONG\n", "LOCKSTEP_ADDR")
    expect_equal(lockstep("cli", "--addr", address, "PING").returncode, 1, "exit code without a server")


@test
def cli_takes_password_database_and_url():
    """As redis-cli does. A database that can't be selected ends the command."""
    with Cluster(1) as cluster:
        node = cluster.nodes[0]
        address = "%s:%d" % (HOST, node.port)
        node.call("ACL", "SETUSER", "ann", "on", ">p@ss", "~*", "+@all")
        expect_equal(lockstep("cli", "--addr", address, "-n", 2, "SET", "k", "two").stdout, "OK\n", "SET")
        expect_equal(lockstep("cli", "--addr", address, "-n", 99, "SET", "k", "lost").returncode, 1, "exit code")
        expect_equal(node.call("GET", "k"), None, "the key in database 0")
        node.call("CONFIG", "SET", "requirepass", "secret")
        for words, user in ((["--addr", address, "-a", "secret", "-n", 2], "default"),
                            (["--addr", address, "--user", "ann", "-a", "p@ss", "-n", 2], "ann"),
                            (["-u", "redis://ann:p%%40ss@%s/2" % address], "ann"),
                            (["-u", "redis://:secret@%s/2" % address], "default"),
                            (["-u", "redis://secret@" + address, "-n", 2], "default")):
            done = lockstep("cli", *words, stdin="GET k\nACL WHOAMI\n")
            expect_equal(done.stdout + done.stderr, "two\n%s\n" % user, "with %s" % words)
        for url in ("http://" + address, address, "redis://%s/x" % address):
            expect_equal(lockstep("cli", "-u", url, "PING").returncode, 2, "exit code with " + url)


@test
def cli_waits_for_a_reply_no_longer_than_it_is_told():
    """A node that does not answer ends `lockstep cli` with exit code 1 and the option that waits longer."""
    with Cluster(1, flags=["--enable-debug-command", "yes"]) as cluster:
        address = "%s:%d" % (HOST, cluster.nodes[0].port)
        for arguments, stdin in ((["DEBUG", "SLEEP", "2"], None), ([], "DEBUG SLEEP 2\nPING\n")):
            run = lockstep("cli", "--addr", address, "--timeout-ms", 200, *arguments, stdin=stdin)
            expect_equal((run.returncode, run.stdout), (1, ""), "exit code and output")
            expect("no answer within 200 ms (--timeout-ms); the command may have been executed" in run.stderr,
                   "the message: %s", run.stderr)
        for limit in ([], ["--timeout-ms", 0]):
            expect_equal(lockstep("cli", "--addr", address, *limit, "DEBUG", "SLEEP", "1").stdout, "OK\n", "a slow command")


@test
def bench_counts_what_the_server_executed():
    """Requests reported equal commands executed, in closed and open loop, through leader and followers, without errors."""
    with Cluster(3) as cluster:
        addresses = ",".join("%s:%d" % (HOST, node.port) for node in cluster.nodes)
        runs = (["--requests", 3000, "-c", 7, "-P", 5, "--threads", 2], ["--requests", 1000, "-c", 3, "--rate", 2000])
        for i, options in enumerate(runs):
            def bench(number, i=i, options=options):
                key = "total:%d:%d" % (i, number)
                run = lockstep("bench", "--addr", addresses, "--command", "INCR " + key, "--json", *options)
                figures = json.loads(run.stdout)
                if figures["errors"] > 0:
                    raise RespError(figures["first_error"])
                expect_equal(run.returncode, 0, "exit code: " + run.stderr)
                expect_equal(figures["requests"], options[1], "requests reported")
                expect_equal(figures["latency_us"]["count"], options[1], "latencies recorded")
                expect_equal(cluster.leader().call("GET", key), b"%d" % options[1], "increments executed")
            settled(bench)


@test
def bench_sees_a_stall_that_a_closed_loop_hides():
    """Open loop: a server stopped for a second shows in the percentiles: latency counts from when a request was due."""
    with Cluster(1) as cluster:
        for _ in attempts("the server was not stopped in time"):
            figures = bench_with_a_stall(cluster.nodes[0])
            if figures is not None:
                break
        else:
            raise AssertionError("in %d tries the server was not stopped in time" % TRIES)
        expect_equal(figures["errors"], 0, "errors")
        # A quarter of all requests were due while it stood still, evenly: 12 % waited half a second or longer.
        expect(figures["latency_us"]["p90"] > 300000, "p90 is %.0f us", figures["latency_us"]["p90"])
        expect(figures["latency_us"]["max"] > 900000, "max is %.0f us", figures["latency_us"]["max"])


def bench_with_a_stall(node):
    """What a bench of four seconds reports; None if the second without a server did not lie within it."""
    argv = [LOCKSTEP, "bench", "--addr", "%s:%d" % (HOST, node.port), "--rate", "500", "--time", "4", "--json", "--mix",
            "ping"]
    served = int(node.info()["total_commands_processed"])
    ends = time.monotonic() + 4  # at the earliest
    bench = subprocess.Popen(argv, stdout=subprocess.PIPE, text=True)
    try:
        wait_for(lambda: int(node.info()["total_commands_processed"]) > served + 300, what="load",
                 check=lambda: expect(bench.poll() is None, "the bench ended early"))
        node.pause()
        try:
            bench.wait(1)
        except subprocess.TimeoutExpired:
            pass  # that second was the point
        node.resume()
        resumed = time.monotonic()
        output = bench.communicate(timeout=2 * PATIENCE)[0]
    finally:
        bench.kill()
    return json.loads(output) if resumed < ends else None


@test
def bench_goes_on_at_a_spare():
    """Its server stops: its connections go to the next server that runs, and what was refused is executed once, there."""
    ports = free_ports(1)
    with Cluster(3) as cluster:
        first, second = cluster.followers()
        spares = "%s:%d,%s:%d" % (HOST, ports[0], HOST, second.port)  # nobody listens at the first one
        argv = [LOCKSTEP, "bench", "--addr", "%s:%d" % (HOST, first.port), "--spare", spares, "-c", "4", "--rate", "400",
                "--time", "600", "--command", "INCR counted", "--json"]
        bench = subprocess.Popen(argv, stdout=subprocess.PIPE, text=True)

        def goes_on_at(node):
            before = int(node.info()["total_commands_processed"])
            wait_for(lambda: int(node.info()["total_commands_processed"]) > before + 200, what="load at %r" % node,
                     check=lambda: expect(bench.poll() is None, "the bench ended early"))

        try:
            goes_on_at(first)
            first.stop()
            goes_on_at(second)
            bench.send_signal(signal.SIGINT)
            figures = json.loads(bench.communicate(timeout=PATIENCE)[0])
        finally:
            bench.kill()
            release_ports(ports)
        expect(figures["disconnects"] >= 4, "connections that moved: %d", figures["disconnects"])
        executed = int(cluster.leader().call("GET", "counted"))
        open_ends = figures["errors"] + figures["unanswered"]
        expect(figures["requests"] <= executed <= figures["requests"] + open_ends,
               "%d executed, but %d acknowledged and %d of unknown outcome", executed, figures["requests"], open_ends)
        return "%d sent again, %d errors" % (figures["retries"], figures["errors"])


@test
def bench_reports_errors_and_goes_on():
    """Error replies are counted, the first is quoted, and the exit code is 3."""
    with Cluster(1) as cluster:
        node = cluster.nodes[0]
        node.call("SET", "text", "x")
        run = lockstep("bench", "--addr", "%s:%d" % (HOST, node.port), "--command", "INCR text", "--requests", 100, "--json")
        figures = json.loads(run.stdout)
        expect_equal(run.returncode, 3, "exit code")
        expect_equal((figures["requests"], figures["errors"]), (0, 100), "requests and errors")
        expect("not an integer" in figures["first_error"], "first error: %s", figures["first_error"])


@test
def help_groups_the_commands():
    listed = lockstep("--help").stdout.split("\nCommands:\n")[1].split("\n\n")[0]
    groups = {heading: re.findall(r"^  (\w+)", lines, re.M)
              for heading, lines in re.findall(r"^ (\w+)\n((?:  .*\n?)+)", listed, re.M)}
    expect_equal(list(groups), ["Everyday", "Topology", "Backup", "Migration", "Tools"], "the headings")
    for heading, command in zip(groups, ("status", "shard", "restore", "import", "bench"), strict=True):
        expect(command in groups[heading], "%s is not under %s:\n%s", command, heading, listed)


@test
def mistyped_commands_and_options_get_a_suggestion():
    for arguments, meant in ((["stauts"], "status"), (["help", "bakcup"], "backup"), (["status", "--adr", "x"], "--addr"),
                             (["job", "list", "--tiemout-ms=5"], "--timeout-ms"), (["status", "--cacret", "x"], "--cacert"),
                             (["--verison"], "--version"), (["nosuch"], None), (["x" * 300], None), ([""], None),
                             (["status", "--nosuch"], None), (["status", "--" + "x" * 300], None),
                             (["status", "--addr"], None), (["status", "--json=1"], None), (["status", "-x"], None)):
        run = lockstep(*arguments)
        expect_equal((run.returncode, run.stdout), (2, ""), "exit code and output of %s" % arguments)
        expect_equal(re.findall(r"Did you mean `(.*)`\?", run.stderr), [meant] if meant else [], run.stderr)


@test
def mistyped_actions_get_a_suggestion():
    for line, meant in (("member ad", "add"), ("member --json remvoe 3", "remove"), ("member revoke-token", "revoke-tokens"),
                        ("shard rebalnace", "rebalance"), ("region stauts", "status"), ("group repiar", "repair"),
                        ("group ad a b", "add"), ("prefix lsit", "list"), ("job cancle 1", "cancel"), ("key nwe f", "new"),
                        ("cert inti d", "init"), ("ledger acounts k", "accounts"), ("member nosuch", None),
                        ("member " + "x" * 300, None), ("member", None), ("member add", None), ("member remove x", None),
                        ("status ad", None)):
        run = lockstep(*line.split())
        expect_equal((run.returncode, run.stdout), (2, ""), "exit code and output of " + line)
        expect_equal(re.findall(r"Did you mean `(.*)`\?", run.stderr), [meant] if meant else [], run.stderr)


@test
def another_port_of_a_node_is_not_taken_for_a_lost_connection():
    health, = free_ports(1)
    try:
        with Cluster(1, flags=["--health-port", health]) as cluster:
            cluster.leader()
            for words in (["status"], ["cli", "PING"], ["top"]):
                run = lockstep(words[0], "--addr", "%s:%d" % (HOST, health), *words[1:])
                expect(run.returncode == 1 and "Is this the port for clients" in run.stderr, "%s: %r", words, run)
    finally:
        release_ports([health])


@test
def missing_commands_of_redis_say_what_to_use():
    """The reply begins as Redis's does, which is what clients look for."""
    with Cluster(1) as cluster, cluster.leader().client() as client:
        for words, text in (
                (["REPLICAOF", "NO", "ONE"], "ERR unknown command 'REPLICAOF', with args beginning with: 'NO' 'ONE' "
                                             "(Use `lockstep member` and `lockstep transfer`.)"),
                (["module", "load", "x"], "ERR unknown subcommand 'load'. Try MODULE HELP. (Modules can't be loaded.)"),
                (["REPLICA"], "ERR unknown command 'REPLICA', with args beginning with: "),
                (["module|load"], "ERR unknown command 'module|load', with args beginning with: "),
                (["MODULE", "loa"], "ERR unknown subcommand 'loa'. Try MODULE HELP.")):
            expect_equal(expect_error(client, "ERR", *words), text, "the reply")


@test
def lockstep_help_lists_internal_subcommands_last():
    with Cluster(1) as cluster, cluster.leader().client() as client:
        lines = client.call("LOCKSTEP", "HELP")[1:-2]
    names = [line.split()[0] for line in lines[::2]]
    internal = [name for name, summary in zip(names, lines[1::2], strict=True) if summary.startswith("    Internal: ")]
    expect_equal(internal, ["INIT", "JOIN", "RECOVER", "DIGEST", "VECTOR", "LOG"], "the internal subcommands")
    expect_equal(names[-len(internal):], internal, "the end of the list")


@test
def a_new_dev_cluster_has_no_requests_to_trace():
    with Dev() as dev:
        dev.start_ready()
        for port in dev.ports:
            with Client(port) as client:
                expect_equal(json.loads(client.call("LOCKSTEP", "TRACE")), [], "the samples of a node")


@test
def bad_command_lines_are_refused():
    """Exit code 2 and a message that names what is wrong, for every subcommand; help goes to stdout with 0."""
    bad = [["nosuch"], ["dev", "--nodes", "0"], ["dev", "extra"], ["dev", "--port", "99999"], ["status", "--addr", "h:x"],
           ["status", "extra"], ["cli", "--addr", ""], ["cli", "--nosuch"], ["bench", "-c", "0"], ["bench", "--mix", "x"],
           ["bench", "--dist", "x"], ["bench", "--keys", "10m", "--key-size", "8"], ["bench", "extra"]]
    for arguments in bad:
        run = lockstep(*arguments)
        expect_equal(run.returncode, 2, "exit code of %s" % arguments)
        expect(run.stderr != "" and run.stdout == "", "%s: stderr %r, stdout %r", arguments, run.stderr, run.stdout)
    for arguments in (["--help"], ["help", "help"], ["help", "bench"], ["dev", "--help"], ["status", "--help"],
                      ["cli", "--help"], ["bench", "--help"], ["--version"]):
        run = lockstep(*arguments)
        expect_equal((run.returncode, run.stderr), (0, ""), "%s" % arguments)
        expect(run.stdout != "", "%s prints nothing", arguments)
