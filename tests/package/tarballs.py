"""What ./dev package tarball makes: its files, its programs in roots of all kinds, and both processors in one cluster."""

import contextlib
import hashlib
import json
import os
import platform
import random
import re
import shutil
import subprocess
import sys
import tempfile
from pathlib import Path

from clean_debian import ENTER, SETTINGS, on_the_hosts, read, section_of
from cluster import ROOT, Cluster, RespError, Timeout, lockstep_path, lockstepd_path, wait_for
from command_stream import Stream
from harness import expect, expect_equal, expect_same_content, test
from machines import SHIMS, Machines
from pages import run_page
from roots import ROOT_OF_POD, prepare
from test_cli_terminal import type_line
from test_script_numbers import RESULTS, results_of
from topologies import succeed

HERE = Path(__file__).resolve().parent
NATIVE = platform.machine()
FOREIGN = {"x86_64": "aarch64", "aarch64": "x86_64"}[NATIVE]
VERSION = subprocess.run([lockstep_path(), "--version"], check=True, capture_output=True, text=True).stdout.split()[1]


def tarball(processor):
    return Path(os.environ["LOCKSTEP_TARBALLS"], f"lockstep-{VERSION}-linux-{processor}.tar.gz")


@contextlib.contextmanager
def unpacked(processor):
    with tempfile.TemporaryDirectory(dir=tarball(processor).parent, prefix="test-") as directory:
        subprocess.run(["tar", "-xf", tarball(processor), "-C", directory], check=True)
        (tree,) = Path(directory).iterdir()
        yield tree


def eventually(machine, commands):
    with contextlib.suppress(Timeout):
        return wait_for(lambda: machine.run(commands + "\n")[1] == 0, interval=0.2)
    raise AssertionError("%s: still fails\n%s" % (commands, machine.run(commands + "; tail ~/log*\n")[0]))


@test
def tarballs_say_what_they_contain():
    """The checksums cover all files, and each library is in the bill of materials and has its licence."""
    for processor in (NATIVE, FOREIGN):
        subprocess.run(["sha256sum", "--quiet", "-c", f"{tarball(processor)}.sha256"], cwd=tarball(processor).parent,
                       check=True)
        with unpacked(processor) as tree:
            sums = {line[66:]: line[:64] for line in (tree / "SHA256SUMS").read_text().splitlines()}
            files = {str(path.relative_to(tree)): hashlib.sha256(path.read_bytes()).hexdigest() for path in tree.rglob("*")
                     if path.is_file() and path.name != "SHA256SUMS"}
            expect_equal(sums, files, "the checksums")
            units = {f"lib/systemd/system/{name}.service"
                     for name in ("lockstepd", "lockstepd@", "lockstep-backup", "lockstep-ledger-archive@")}
            expect_equal((units | {"share/man/man1/lockstep.1", "LICENSE"}) - set(files), set(), "missing files")
            bill = json.loads((tree / "sbom.cdx.json").read_text())
            programs = bill["metadata"]["component"]["components"]
            expect_equal({each["name"]: each["hashes"][0]["content"] for each in programs},
                         {name: files[name] for name in ("bin/lockstep", "bin/lockstepd")}, "the programs in the bill")
            names = {each["name"] for each in bill["components"]}
            expect_equal({"glibc", "openssl", "gnutls28", "curl", "libcbor", "hnswlib", "raft", "lua"} - names, set(),
                         "libraries that are not listed")
            expect_equal([name for name in names if "opyright" not in (tree / f"licenses/{name}.txt").read_text()], [],
                         "libraries without a licence")
    return f"{len(names)} libraries"


# --- a root with nothing else -------------------------------------------------------------------------------------------

START_IN_EMPTY_ROOT = """
cd; mkdir empty; cp %(tree)s/bin/* empty
%(python)s -u %(here)s/name_server.py >names &
until grep -q ready names; do sleep 0.05; done
cp /mnt/backup/ca/{ca.crt,node-%(id)d.*} empty
in_root() { env -i LOCKSTEP_PASSWORD=secret LOCKSTEP_CACERT=/ca.crt $more $(command -v chroot) ~/empty "$@"; }
in_root /lockstepd --id %(id)d --dir /data --bind node%(id)d.test --requirepass secret --health-port 8379 \\
    --member '1 node1.test:7379' --member '2 node2.test:7379' --member '3 node3.test:7379' \\
    --tls-port 7379 --tls-auth-clients no --tls-ca-cert-file /ca.crt \\
    --tls-cert-file /node-%(id)d.crt --tls-key-file /node-%(id)d.key >log 2>&1 &
"""
HTTPS_STORAGE = """
TMPDIR=$HOME PYTHONPATH=%(tests)s %(python)s -u -c '
import signal, ssl, storage
storage.HOST, storage.KEY, storage.SECRET = "10.0.0.1", "key", "secret"
context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
context.load_cert_chain("empty/node-1.crt", "empty/node-1.key")
server = storage.FakeStorage()
server.socket = context.wrap_socket(server.socket, server_side=True)
with server:
    print(server.port)
    signal.pause()' >storage 2>storage.log &
while kill -0 $! && [ ! -s storage ]; do sleep 0.05; done
more="TMPDIR=/ AWS_ACCESS_KEY_ID=key AWS_SECRET_ACCESS_KEY=secret AWS_REGION=eu-central-1"
more+=" AWS_ENDPOINT_URL=https://node1.test:$(cat storage)"
"""
# The plug-ins of another distribution, and its place for certificates. Loading such a plug-in could crash the program.
FOREIGN_SETTINGS = """
mkdir -p empty/etc/pki/ca-trust/extracted/pem empty/usr/lib/ssl
cp empty/ca.crt empty/etc/pki/ca-trust/extracted/pem/tls-ca-bundle.pem
echo 'hosts: resolve [!SUCCESS=return] files' >empty/etc/nsswitch.conf
echo '10.0.0.2 node2.test' >empty/etc/hosts
printf '%s\\n' 'openssl_conf = a' '[a]' 'alg_section = b' '[b]' 'default_properties = fips=yes' \\
    >empty/usr/lib/ssl/openssl.cnf
"""


@test
def programs_run_in_an_empty_root():
    """Without /etc, /proc and /dev: a cluster with host names and TLS, HTTPS on the health port, backups and a restore."""
    with unpacked(NATIVE) as tree, Machines(3) as machines:
        places = {"tree": tree, "python": sys.executable, "here": HERE, "tests": HERE.parent / "integration"}
        first, lockstep = machines[0], "in_root /lockstep "
        succeed(first, f"cd /mnt/backup; {tree}/bin/lockstep cert init ca\n"
                       f"for id in 1 2 3; do {tree}/bin/lockstep cert add ca $id node$id.test; done")
        for machine in machines:
            succeed(machine, START_IN_EMPTY_ROOT % dict(places, id=machine.number))
        eventually(first, lockstep + "status --addr node1.test")
        eventually(first, lockstep + "cli --addr node2.test SET k v")
        eventually(first, "curl -sf --noproxy '*' --cacert empty/ca.crt --resolve node3.test:8379:10.0.0.3 "
                          "https://node3.test:8379/ready")
        succeed(first, lockstep + "backup /backup --addr node3.test")
        succeed(first, lockstep + "verify /backup")
        succeed(first, HTTPS_STORAGE % places)
        to_storage = lockstep + "backup s3://bucket/backup --addr node2.test\n"
        printed, status = first.run(to_storage)
        expect(status != 0 and "certificate" in printed, "a storage that no authority vouches for: %s", printed)
        succeed(first, FOREIGN_SETTINGS)
        succeed(first, to_storage)
        succeed(first, lockstep + "restore s3://bucket/backup --to /restored --id 1 --nodes 1=127.0.0.1:7400")
        succeed(first, "in_root /lockstepd --id 1 --dir /restored --port 7400 >log2 2>&1 &")
        eventually(first, "REDISCLI_AUTH=secret redis-cli -p 7400 GET k | grep -x v")


@test
def typed_text_is_kept_without_a_locale():
    """The line editor would drop all but ASCII."""
    with unpacked(NATIVE) as tree, Cluster(1) as cluster:
        node = cluster.nodes[0]
        value = type_line([shutil.which("chroot"), tree, "/bin/lockstep", "cli", "-p", str(node.port)], "SET k héllo世",
                          lambda: node.call("GET", "k"))
        expect_equal(value.decode(), "héllo世", "the value")


# --- Debian -------------------------------------------------------------------------------------------------------------


def minimal_debian(suite, directory):
    script = 'die() { echo "$*" >&2; exit 1; }; . "$0/scripts/debian.sh"; debian_bootstrap "$@"'
    subprocess.run(["bash", "-c", script, ROOT, suite, directory, "--variant=essential", "--include=passwd"], check=True)


def follow_the_guide(suite):
    guide = read("install.md")
    with tempfile.TemporaryDirectory(dir=tarball(NATIVE).parent, prefix="test-") as base, Machines(3) as machines:
        minimal_debian(suite, base)
        for machine in machines:
            prepare(machine, base)
            for processor in (NATIVE, FOREIGN):
                for suffix in ("", ".sha256"):
                    shutil.copy(f"{tarball(processor)}{suffix}", machine.home)
            places = {"root": ROOT_OF_POD, "shims": SHIMS, "machines": os.path.dirname(machine.home)}
            machine.process.stdin.write((ENTER % places).encode())
            machine.run("umask 077; " + SETTINGS % (machine.number, "/etc/lockstep"))  # the installed files must be readable
        sections = ("1. Install the tarball", "With certificates and a password from the start")
        run_page("\n".join(section_of(guide, section) for section in sections), machines, on_the_hosts)
        first = machines[0]
        eventually(first, "lockstep cli --addr 10.0.0.2 SET k v")
        succeed(first, "lockstep backup backup --addr 10.0.0.3 && lockstep verify backup")
        for machine in machines:  # an upgrade keeps the configuration, and the running node
            succeed(machine, "$name/install.sh && grep -q 'tls-port' /etc/lockstep.conf")
        succeed(first, "lockstep restart --addr 10.0.0.1")
        expect_equal(succeed(first, "lockstep cli --addr 10.0.0.1 GET k"), '"v"\n', "the key after an upgrade")
        expect_refusals(first)


def expect_refusals(machine):
    foreign = tarball(FOREIGN).name
    succeed(machine, f"tar -xzf {foreign}")
    for commands, words in ((foreign.replace(".tar.gz", "/install.sh"), f"tarball for linux-{NATIVE}"),
                            ("echo >>$name/bin/lockstepd; $name/install.sh", "unpack the tarball again")):
        printed, status = machine.run(commands + "\n")
        expect(status == 1 and words in printed, "%s: %s", commands, printed)
    expect_equal(succeed(machine, "ls -1 /usr/local/bin; lockstepd --version"),
                 f"lockstep\nlockstepd\nlockstepd {VERSION}\n", "the installed programs")


@test
def guide_on_debian_12():
    """The installation guide leads to a cluster with TLS, which takes a backup and is upgraded."""
    follow_the_guide("bookworm")


@test
def guide_on_debian_13():
    """The same."""
    follow_the_guide("trixie")


# --- both processors ----------------------------------------------------------------------------------------------------

# Commands that would make the connection wait, or change its state.
NOT_PIPELINED = re.compile(rb"BL|BR|BZ|WAIT|MULTI|EXEC|DISCARD|WATCH|HELLO|CLIENT|QUIT|RESET|XREAD|"
                           rb"[PS]?(UN)?SUBS|MONITOR|CONFIG", re.I)


def random_commands(seed):
    stream = Stream(seed, newer=seed % 2 == 0, scripted_share=0.05)
    stream.epoch()
    steps = [step for _ in range(30) for step in stream.burst(200)]
    return [step[2] for step in steps if step[0] == "command" and step[2] and not NOT_PIPELINED.match(step[2][0])]


def computing_commands(seed):
    chance = random.Random(seed)

    def real():
        return repr(chance.uniform(-1, 1) * 10.0 ** chance.choice((0, 1, chance.randint(-30, 30))))

    for i in range(100):
        key = f"{seed}:{i % 12}"
        yield from (["INCRBYFLOAT", "f" + key, real()], ["HINCRBYFLOAT", "floats", key, real()],
                    ["ZINCRBY", "z", real(), key], ["ZUNIONSTORE", "u" + key, 2, "z", "z", "WEIGHTS", real(), real()],
                    ["GEOADD", "places", repr(chance.uniform(-180, 180)), repr(chance.uniform(-85, 85)), key],
                    ["GEOSEARCHSTORE", "near" + key, "places", "FROMMEMBER", key, "BYRADIUS", 9000, "km", "STOREDIST"],
                    ["JSON.SET", "j" + key, "$", '{"é":%s}' % real()], ["JSON.NUMMULTBY", "j" + key, "$..*", real()],
                    ["BF.RESERVE", f"b{seed}:{i}", repr(chance.uniform(1e-9, 0.5)), chance.randint(1, 300)],
                    ["BF.ADD", "b" + key, chance.randbytes(9)], ["PFADD", "distinct", chance.randbytes(9)],
                    ["PFCOUNT", "distinct"],
                    ["EVAL", "return redis.call('SET', KEYS[1], ARGV[1] % 0.3)", 1, "l" + key, real()])


def send(node, commands):
    """Returns how many of them succeeded."""
    with node.client() as client:
        replies = [reply for at in range(0, len(commands), 200) for reply in client.pipeline(commands[at:at + 200])]
    return sum(not isinstance(reply, RespError) for reply in replies)


@test
def processors_keep_equal_digests():
    """Both tarballs and the everyday build make one cluster, and each of them leads it once. qemu emulates one node."""
    with unpacked(NATIVE) as native, unpacked(FOREIGN) as foreign:
        emulated = foreign / "emulated"
        emulated.write_text(f'#!/bin/sh\nexec qemu-{FOREIGN}-static {foreign}/bin/lockstepd "$@"\n')
        emulated.chmod(0o755)
        cluster = Cluster(3, flags=["--election-timeout-ms", "5000", "--maxmemory", "300mb", "--rebuild", "no",
                                    "--standalone", "yes", "--hand-over-when-slow", "no"])
        for node, program in zip(cluster.nodes, (lockstepd_path(), native / "bin/lockstepd", emulated)):
            node.argv = lambda flags=(), argv=node.argv, program=program: [program, *argv(flags)[1:]]
        with cluster:
            return f"{sum(lead_and_compare(cluster, node) for node in cluster.nodes)} commands succeeded"


def lead_and_compare(cluster, leader):
    transfer = [lockstep_path(), "transfer", str(leader.id), "--addr", f"127.0.0.1:{leader.port}"]
    wait_for(lambda: subprocess.run(transfer, check=False, capture_output=True) and leader.status()["leader"] == leader.id,
             what=f"{leader} to lead")
    expect_equal(results_of(leader), RESULTS, f"the scripts' results at {leader}")
    computing = list(computing_commands(leader.id))
    expect_equal(send(leader, [["FLUSHALL"], *computing]), 1 + len(computing), "computations that succeeded")
    expect_same_content(cluster)
    succeeded = send(leader, random_commands(leader.id))
    expect(succeeded > 1000, "only %d random commands succeeded", succeeded)
    expect_same_content(cluster)
    return len(computing) + succeeded
