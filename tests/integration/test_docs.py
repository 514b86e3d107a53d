"""The commands of README.md and docs/guides/ run, in order, and print what the pages show. See pages.py."""

import contextlib
import fcntl
import glob
import os
import re
import shutil
import subprocess
import sys
import tempfile
import uuid
from pathlib import Path

from cluster import ROOT, lockstepd_path
from harness import expect, expect_equal, test
from kafka_server import broker_folder
from machines import Machines
from pages import blocks_of, matches, run_page, start_cluster
from topologies import set_up, succeed

KILL = "kill -9 $(cat /var/log/lockstepd.pid)"
RUN = uuid.uuid4().hex  # the processes of all tests of a run inherit it
CLIENTS = os.path.join(ROOT, "tests", "conformance", "clients")
MEMCACHED_CLIENTS = {"django", "gomemcache", "php-memcached", "pymemcache", "rails"}  # they have a guide of their own
# What the guide shows of a client's program: a title, and the lines below it up to a gap, `return` or the block's end.
EXCERPT = re.compile(r"^( *)(?:#|//) (?:All modes|Sentinel|Cluster mode|Load balancer|Retry)\n"
                     r"(?:\1(?!return\b).+\n)+", re.M)
# The sections of the installation guide that take the place of its steps 1 to 3.
OTHER_WAY = ("Install from source", "With certificates and a password from the start")
TARBALL = "1. Install the tarball"  # ./dev package test-tarball runs this section
OLD_SERVER = """
echo 127.0.0.1 OLD-HOST NEW-HOST >>/etc/hosts
PATH=$PWD/build:$PATH
redis-server --port 6379 --dir $HOME --daemonize yes >/dev/null
until redis-cli -p 6379 SET old value 2>/dev/null | grep -q OK; do sleep 0.05; done
"""
START_KILLED_LEADER = """
echo $((${leader#*:} - 7378)) >$HOME/keyboard
until build/lockstep status >/dev/null 2>&1; do sleep 0.05; done
"""
# An object storage that takes the guide's credentials.
STORAGE = """
TMPDIR=$HOME PYTHONPATH=%(here)s %(python)s -u -c '
import signal, storage
storage.SECRET = "..."
with storage.FakeStorage() as server:
    print("http://127.0.0.1:%%d" %% server.port)
    signal.pause()' >$HOME/storage &
while kill -0 $! && [ ! -s $HOME/storage ]; do sleep 0.05; done
export AWS_ENDPOINT_URL=$(cat $HOME/storage)
[ -n "$AWS_ENDPOINT_URL" ]
"""
EXAMPLE = "/usr/share/doc/lockstep-sync/examples/users.conf"
# What the guide of lockstep-sync begins with: a cluster, a PostgreSQL with Debian's settings and a table, and a broker.
SHOP = """
build/lockstep dev --nodes 3 --dir $HOME/data >$HOME/demo 2>&1 &
LOCKSTEP_DEPS=%(deps)s LOCKSTEP_TEST_DIR=$HOME PYTHONPATH=tests/integration %(python)s -u -c '
import signal, kafka_server
with kafka_server.KafkaServer() as kafka:
    for topic in ("prices", "carts"):
        kafka.create(topic)
    print("ready", kafka.address)
    signal.pause()' >$HOME/kafka 2>&1 & broker=$!
rm -rf /etc/postgresql/* /var/lib/postgresql/*
mount -t tmpfs none /run
pg_createcluster $(ls /usr/lib/postgresql | tail -n 1) main --start -o fsync=off -- --no-sync
su postgres -c 'cd; createuser --superuser root; createuser --superuser lockstep-sync; createdb shop'
psql shop -c "CREATE TABLE users (id int PRIMARY KEY, name text); INSERT INTO users VALUES (7, 'Ann')"
until grep -q ready $HOME/demo; do sleep 0.05; done
while kill -0 $broker && ! grep -q ready $HOME/kafka; do sleep 0.05; done
KAFKA=$(sed -n 's/^ready //p' $HOME/kafka)
[ -n "$KAFKA" ] || { cat $HOME/kafka; false; }
"""


def read(name):
    with open(os.path.join(ROOT, name), encoding="utf-8") as file:
        return file.read()


def package(name="lockstep"):
    """The path of a Debian package, made from the programs under test by the first test of a run that needs it."""
    build = os.path.dirname(lockstepd_path())
    with open(os.path.join(build, name + "-package-of-tests"), "a+", encoding="utf-8") as note:
        fcntl.flock(note, fcntl.LOCK_EX)
        note.seek(0)
        run, _, path = note.read().partition(" ")
        if run != RUN:
            command = [os.path.join(ROOT, "scripts", "deb.sh"), build, name]
            env = dict(os.environ, DPKG_DEB_COMPRESSOR_LEVEL="1")  # other tests wait, and sanitizers make large programs
            path = subprocess.run(command, env=env, stdout=subprocess.PIPE, check=True, text=True).stdout.strip()
            note.truncate(0)
            note.write(RUN + " " + path)
        return path


def install(machines, topology="one group"):
    """Runs docs/guides/install.md on three machines. Further ones get the package in their home directory."""
    machines[0].enter_repository()
    succeed(machines[0], "cp '%s' build/package" % package())
    for machine in machines[3:]:
        shutil.copy(package(), machine.home)
    if topology != "one group":
        return set_up(topology, machines, package())
    skipped = (*OTHER_WAY, TARBALL, "Three commands", "Uninstall")  # test_hosts.py runs the three commands
    return run_page(read("docs/guides/install.md"), machines, lambda block: block.section not in skipped)


def run_guide(name, count=3, killed=(), before="", after="", topology="one group"):
    """A guide, after the installation on three machines and the death of some of their nodes. The first machine runs
    further commands before and after it. The topologies "shards" and "regions" take one more machine."""
    with Machines(count + (topology != "one group")) as machines:
        install(machines, topology)
        for number in killed:
            expect_equal(machines[number - 1].run(KILL), ("", 0), "killing a node")
        succeed(machines[0], before)
        counts = run_page(read("docs/guides/%s.md" % name), machines, topology=topology)
        succeed(machines[0], after)
        return "%d blocks run, %d left out" % counts


@test
def readme():
    """README.md, with the cluster of ./dev demo, and the examples of docs/reference/reads.md."""
    with Machines(1) as machines:
        page = read("README.md")
        start_cluster(machines[0], blocks_of(page)[0].text.splitlines()[0])
        succeed(machines[0], OLD_SERVER)
        counts = [run_page(page, machines, lambda block: block.section == "")]
        expect_equal(machines[0].run("build/lockstep status\n")[1], 3, "the status without the killed leader")
        succeed(machines[0], START_KILLED_LEADER)
        counts.append(run_page(read("docs/reference/reads.md"), machines))
        succeed(machines[0], "lockstep cli FLUSHALL\n")
        counts.append(run_page(page, machines, lambda block: block.section != ""))
        expect_equal(succeed(machines[0], "lockstep cli GET old"), '"value"\n', "the imported key")
        return "%d blocks run, %d left out" % tuple(map(sum, zip(*counts)))


@test
def reference_of_own_commands():
    """Each section of docs/reference/own-commands.md has an example, which prints what it shows."""
    page = read("docs/reference/own-commands.md")
    with Machines(1) as machines:
        start_cluster(machines[0], "./dev demo")
        counts = run_page(page, machines)
    expect_equal({block.section for block in blocks_of(page) if block.is_output}, set(re.findall(r"(?m)^## (.*)", page)),
                 "sections with an example")
    return "%d blocks run, %d left out" % counts


@test
def guide_install():
    """Three machines with an address each become a cluster. The package has the pages that its messages name."""
    listing = subprocess.run(["dpkg-deb", "--contents", package()], stdout=subprocess.PIPE, check=True, text=True).stdout
    shipped = set(re.findall(r"\./usr/share/doc/lockstep/(\S+)$", listing, re.M))
    pages = {"README.md", *glob.glob("docs/*.md", root_dir=ROOT), *glob.glob("docs/*/*.md", root_dir=ROOT)}
    expect_equal(pages - shipped, set(), "pages that the package lacks")
    with Machines(3) as machines:
        return "%d blocks run, %d left out" % install(machines)


@test
def packaged_manuals_have_no_dead_links():
    """Each package has all that the links of its pages lead to."""
    for name in ("lockstep", "lockstep-sync"):
        with tempfile.TemporaryDirectory() as tree:
            subprocess.run(["dpkg-deb", "--extract", package(name), tree], check=True)
            links = [page.parent / link for page in Path(tree).rglob("*.md")
                     for link in re.findall(r"\]\(([^)\s#]+)", page.read_text(encoding="utf-8")) if ":" not in link]
            expect(links, "%s has no links", name)
            expect_equal([link for link in links if not link.exists()], [], "dead links in " + name)


@test
def install_from_source_with_certificates():
    """The other way through the installation guide: no package, and TLS and a password from the start."""
    with Machines(3) as machines:
        for machine in machines[1:]:
            succeed(machine, "export ID=%d LOCKSTEP_PASSWORD=choose-a-password" % machine.number)
        counts = [run_page(read("docs/guides/install.md"), machines, lambda block, name=name: block.section == name)[0]
                  for name in OTHER_WAY]
        expect(all(counts), "blocks run of %s: %s", OTHER_WAY, counts)
        for variable, error in (("LOCKSTEP_CACERT", "TLS"), ("LOCKSTEP_PASSWORD", "NOAUTH")):
            printed, _ = machines[0].run("env -u %s lockstep cli --addr 10.0.0.1 GET k\n" % variable)
            expect(error in printed, "without %s: %s", variable, printed)
        run_page(read("docs/guides/install.md"), machines, lambda block: block.section == "Uninstall")
        expect_equal(succeed(machines[0], "find /usr/local/{bin,lib/systemd,share} -name '*lockstep*'"), "", "files left")
        return "%d blocks run" % sum(counts)


@test
def guide_operate():
    """A key survives a backup, a restore and the replacement of a dead node."""
    page, last = read("docs/guides/operate.md"), "Replace a lost host"
    with Machines(4) as machines:
        install(machines)
        run_page(page, machines, lambda block: block.section != last)
        succeed(machines[0], "until lockstep status --addr 10.0.0.1; do sleep 0.05; done")
        succeed(machines[2], KILL)
        succeed(machines[3], "apt-get install -y ~/lockstep_*.deb")
        run_page(page, machines, lambda block: block.section == last)
        expect_equal(succeed(machines[0], "lockstep cli --addr 10.0.0.4 GET greeting"), '"hello"\n', "the key")


@test
def guide_kubernetes():
    """Run on Kubernetes: what needs none. `./dev package test` runs the chart and the image."""
    return run_guide("kubernetes", after="ls ~/secrets/lockstep-tls/{ca.crt,tls.crt,tls.key}")


@test
def guide_terraform():
    """Run with Terraform: its table has the module's variables and defaults. `./dev kubernetes` applies its example."""
    variables = re.findall(r'(?ms)^variable "(\w+)" \{(.*?)^\}', read("deploy/terraform/variables.tf"))
    defaults = {name: "".join(re.findall(r'default += "?([^"\n]*)', body)) for name, body in variables}
    shown = re.findall(r"(?m)^\| `(\w+)` \| ?`?([^|`]*?)`? \|", read("docs/guides/terraform.md"))
    expect(defaults, "the module has no variables")
    expect_equal(dict(shown), defaults, "the variables")


@test
def guide_operator():
    """Run with the operator: what needs no Kubernetes. `./dev kubernetes` runs the operator."""
    with Machines(1) as machines:
        succeed(machines[0], "export PATH=$PWD/build:$PATH; cd")
        counts = run_page(read("docs/guides/operator.md"), machines)
        succeed(machines[0], "ls ~/secrets/lockstep-tls/{ca.crt,tls.crt,tls.key}")
        return "%d blocks run, %d left out" % counts


@test
def guide_console():
    """See the cluster in a browser: all but the browser."""
    return run_guide("console")


@test
def guide_monitor():
    """Monitor."""
    return run_guide("monitor")


@test
def guide_feed():
    """Follow all changes of keys."""
    return run_guide("feed")


@test
def sync_has_a_package_of_its_own():
    """The package lockstep has neither its files nor its libraries, and both can be installed on one host."""
    def shown(name, *words):
        return subprocess.run(["dpkg-deb", words[0], package(name), *words[1:]], stdout=subprocess.PIPE, check=True,
                              text=True).stdout

    for name, has in (("lockstep", False), ("lockstep-sync", True)):
        depends = shown(name, "--field", "Depends", "Pre-Depends", "Recommends")
        expect_equal(["libpq" in depends, "librdkafka" in depends], [has, has], "%s needs %s" % (name, depends))
    server, sync = (set(re.findall(r" \./(\S*[^/\s])$", shown(name, "--contents"), re.M))
                    for name in ("lockstep", "lockstep-sync"))
    expect_equal(server & sync, set(), "files of both packages")
    expect_equal({"usr/bin/lockstep-sync", "lib/systemd/system/lockstep-sync@.service", EXAMPLE[1:],
                  "usr/share/man/man8/lockstep-sync.8.gz"} - sync, set(), "files that the package lacks")


@test
def guide_sync():
    """Sync with PostgreSQL and Kafka: five commands cache a table. Also the example file and the metrics."""
    guide = read("docs/guides/sync.md")
    first = "".join(block.text for block in blocks_of(guide.partition("\n### ")[0]) if not block.is_output)
    commands = re.split(r"\n|&&|\|", first.replace("\\\n", "").strip())
    expect(len(commands) <= 5, "%d commands", len(commands))
    with Machines(1) as machines, contextlib.ExitStack() as end:
        end.callback(machines[0].run, "systemctl stop postgresql\n")  # killed, it would leave its shared memory
        shutil.copy(package("lockstep-sync"), machines[0].home)
        printed, status = machines[0].run(SHOP % {"deps": os.path.dirname(broker_folder()), "python": sys.executable})
        expect(status == 0, "the servers: %s", printed)
        counts = run_page(guide, machines)
        printed, status = machines[0].run("lockstep-sync --config %s --addr 127.0.0.1 --postgres dbname=shop --check\n"
                                          % EXAMPLE)
        expect(status == 0, "the example: %s", printed)
        served, alerts, listed = (set(re.findall(r"lockstep_sync_\w+", text)) for text in (
            machines[0].run("curl -s 127.0.0.1:8479/metrics\n")[0], read("deploy/prometheus/alerts.yml"),
            read("docs/reference/sync.md").partition("## Metrics")[2]))
        expect_equal(alerts - served, set(), "unknown metrics in the alerts")
        expect_equal(listed, served, "the metrics of the reference")
        return "%d blocks run, %d left out" % counts


@test
def guide_sentinel():
    """Set up Sentinel."""
    return run_guide("sentinel")


@test
def guide_balance():
    """Put a load balancer in front: HAProxy on the first host."""
    return run_guide("balance")


def run_on_one_machine(name, after=""):
    with Machines(1) as machines:
        counts = run_page(read("docs/guides/%s.md" % name), machines)
        succeed(machines[0], after)
        return "%d blocks run, %d left out" % counts


@test
def guide_regions():
    """Serve several regions, on one machine: one is killed and comes back, and a home moves. What is left in the end
    can be restored into other regions."""
    return run_on_one_machine("regions", after="""build/lockstep backup $HOME/monday &&
        build/lockstep restore $HOME/monday --to $HOME/new-1 --id 1 --nodes 1=127.0.0.1:7400/eu,2=127.0.0.1:7401/us""")


@test
def guide_active_active():
    """Active-active keys: through a cut."""
    return run_on_one_machine("active-active")


@test
def guide_shards():
    """Grow with shards: `lockstep dev` on machine 1, and machines 4 to 6 as a second shard of the installed cluster."""
    with Machines(6) as machines:
        install(machines)
        for node, machine in enumerate(machines[3:], 1):
            machine.run("ID=%d\n" % node)
        return "%d blocks run, %d left out" % run_page(read("docs/guides/shards.md"), machines)


@test
def guide_grow():
    """Add regions: machines 4 to 6 as a second region of the installed cluster."""
    with Machines(6) as machines:
        install(machines)
        for machine in machines[3:]:
            machine.run("ADDRESS=10.0.0.%d\n" % machine.number)
        return "%d blocks run, %d left out" % run_page(read("docs/guides/grow.md"), machines)


def run_with_demo(*names):
    """These guides, one after the other, with the cluster of ./dev demo."""
    with Machines(1) as machines:
        start_cluster(machines[0], "./dev demo")
        machines[0].run("PATH=$PWD/build:$PATH\n")
        return "%d blocks run, %d left out" % run_page("".join(read("docs/guides/%s.md" % name) for name in names), machines)


@test
def guide_ledger():
    return run_with_demo("ledger")


@test
def guide_ledger_retention():
    """It goes on with the ledger of the guide before it."""
    return run_with_demo("ledger", "ledger-retention")


@test
def guide_ledger_archive():
    return run_with_demo("ledger-archive")


@test
def guide_tenants():
    return run_with_demo("tenants")


@test
def guide_bloom():
    return run_with_demo("bloom")


@test
def guide_json():
    return run_with_demo("json")


@test
def guide_locks():
    return run_with_demo("locks")


@test
def guide_search():
    return run_with_demo("search")


@test
def guide_aggregate():
    return run_with_demo("aggregate")


@test
def guide_replace():
    """The node of machine 3 is dead, and machine 4 takes its place."""
    return run_guide("replace", count=4, killed=[3])


@test
def guide_replace_with_shards():
    return run_guide("replace", count=4, killed=[3], topology="shards")


@test
def guide_replace_with_regions():
    return run_guide("replace", count=4, killed=[3], topology="regions")


@test
def guide_backup():
    """Back up and restore: a backup, a new cluster from it, and a moment of the past."""
    return run_guide("backup")


@test
def guide_object_storage():
    storage = STORAGE % {"here": os.path.dirname(os.path.abspath(__file__)), "python": sys.executable}
    return run_guide("object-storage", before=storage, after="lockstep verify s3://my-backups/monday.snap")


@test
def guide_ledger_service():
    return run_guide("ledger-service", after="until [ -e /mnt/backup/books/000000/000000001.jsonl ]; do sleep 0.05; done")


@test
def guide_encrypt_backups():
    return run_guide("encrypt-backups")


@test
def guide_upgrade():
    """Upgrade, one node after the other."""
    return run_guide("upgrade")


@test
def guide_upgrade_with_shards():
    return run_guide("upgrade", topology="shards")


@test
def guide_upgrade_with_regions():
    return run_guide("upgrade", topology="regions")


@test
def guide_recover():
    return run_guide("recover", killed=(2, 3), topology="shards",
                     after="lockstep cli --addr 10.0.0.3 GET greeting | grep hello")


@test
def guide_migrate():
    """Move from Redis or Valkey: the old server runs on the first machine."""
    return run_guide("migrate")


@test
def guide_tune():
    """Tune memory, disk and CPU."""
    return run_guide("tune")


@test
def guide_tiering():
    """Tiering: more data than fits into memory."""
    return run_guide("tiering")


@test
def guide_memcached():
    """Move from Memcached."""
    return run_guide("memcached")


@test
def guide_cache():
    """Run a cache."""
    return run_guide("cache")


@test
def guide_secure():
    """Secure: a fourth machine can't reach the nodes' port."""
    return run_guide("secure", count=4)


@test
def guide_admission():
    """Node admission: machine 4 is a spare with a join token."""
    return run_guide("admission", count=4)


@test
def guide_users():
    """ACL users and permissions."""
    return run_guide("users")


@test
def guide_troubleshoot():
    """Troubleshoot: two of three nodes are lost for good."""
    return run_guide("troubleshoot", killed=[2, 3])


def excerpts(path):
    found = EXCERPT.finditer(read(os.path.join(CLIENTS, path)).expandtabs(4))
    return "".join(re.sub("(?m)^" + match[1], "", match[0]) for match in found)


@test
def guide_clients():
    """Connect a client: it shows exactly the settings that `./dev bench --scenario clients` runs, of all clients."""
    shown = {}
    for block in blocks_of(read("docs/guides/clients.md")):
        path = block.excerpt_of
        expect(path, "line %d: the block does not name its program", block.line)
        shown[path] = shown.get(path, "") + block.text.replace("\n\n", "\n")
    for path, text in shown.items():
        expect(text, "the guide shows nothing of %s", path)
        expect_equal(text, excerpts(path), "the lines of " + path)
    folders = {entry.name for entry in os.scandir(CLIENTS) if entry.is_dir()} - MEMCACHED_CLIENTS
    expect_equal({path.split("/")[0] for path in shown}, folders, "the clients of the guide")


@test
def every_guide_is_run():
    """A new guide with commands needs a test above."""
    tested = {name[len("guide_"):].partition("_with_")[0].replace("_", "-")
              for name in globals() if name.startswith("guide_")}
    pages = {Path(path).stem for path in glob.glob("docs/guides/*.md", root_dir=ROOT) if blocks_of(read(path))}
    expect_equal(pages, tested, "guides")


@test
def pages_that_are_wrong_are_noticed():
    """Another output, an unknown mark, and a block that is neither run nor marked fail."""
    expect(matches("a 1\n...\nb ... d\n", "a  1\r\nx\ny\nb c d\n"), "the same text does not match")
    expect(matches("a 1\nb", "10 of 20 MiB \r\033[Ka 2\nb\n", {"numbers"}), "numbers vary")
    for shown, printed in (("a 1\n", "a 2\n"), ("a\n", "a\nb\n"), ("a\n...\n", "b\n"), ("...\nb\n", "b c\n")):
        expect(not matches(shown, printed), "%r is taken for %r", printed, shown)
    for info in ("sh on host", "text roles may vary", "", "json", "python on host 1", "sh not run: why"):
        try:
            blocks_of("```%s\nx\n```\n" % info)
        except AssertionError:
            continue
        raise AssertionError("a block marked \"%s\" is accepted" % info)
    expect(not blocks_of("```json left out\n{}\n```\n")[0].is_run, "a block that is left out is run")
