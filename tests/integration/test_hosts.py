"""`lockstep host`: the files that it makes, its checks, and the life of a cluster whose hosts it reaches over ssh."""

import hashlib
import json
import re
import subprocess
import tempfile
from pathlib import Path

from cluster import ROOT, lockstep_path, lockstepd_path, wait_for
from harness import expect, expect_equal, test
from pages import run_page
from ssh_hosts import ssh_hosts
from topologies import succeed

FILES = "find /etc/lockstep* /usr/local /var/lib/lockstep* 2>/dev/null | sort; grep lockstep /etc/passwd; true"
PIDS = "cat /var/log/lockstepd@*.pid"
# Another build of the server, as far as its hash can tell.
NEW_PROGRAM = "echo >>/usr/local/bin/lockstepd"
NEW_HASH = "sha256sum </usr/local/bin/lockstepd"
RUNNING = "for pid in $(cat /var/log/lockstepd@*.pid); do sha256sum </proc/$pid/exe; done | uniq"
# A user, and a stand-in for sudo. Only this machine sees its /usr/local.
SUDO = """useradd --password '*' --home-dir / admin
install -m 4755 /usr/bin/setpriv /usr/local/bin
printf '#!/bin/sh\\nshift; exec setpriv --reuid=0 --regid=0 --clear-groups "$@"\\n' >/usr/local/bin/sudo
chmod +x /usr/local/bin/sudo"""
WRITER = """
(n=0; until [ -e stop ]; do
    n=$((n + 1)); [ "$(lockstep cli --timeout-ms 3000 SET key$n $n 2>&1)" != OK ] || echo $n >>acknowledged; done) &
"""
LOST = "sed 's/.*/GET key&/' acknowledged | lockstep cli | diff - acknowledged"


def lockstep(directory, *words, **variables):
    environment = {"PATH": "/nowhere", "LOCKSTEP_OPERATOR_DIR": f"{directory}/operator", **variables}
    return subprocess.run([lockstep_path(), *words], env=environment, text=True, stdin=subprocess.DEVNULL,
                          stdout=subprocess.PIPE, stderr=subprocess.STDOUT, check=False)


def write_files(directory, *words):
    result = lockstep(directory, "host", "add", "--output", f"{directory}/out", *words)
    expect_equal(result.returncode, 0, result.stdout)


def expect_failure(machine, command, *words):
    printed, status = machine.run(command + "\n")
    expect(status != 0 and all(word in printed for word in words), "%s: status %d, %s", command, status, printed)


def hosts_of(operator):
    printed, status = operator.run("lockstep host list --json\n")
    return {host["name"]: host for host in json.loads(printed)["hosts"]} if status == 0 else {}


@test
def host_add_writes_files_that_the_server_accepts():
    """--output needs no ssh. A host gets the password's hash, and neither the password nor the CA's key."""
    with tempfile.TemporaryDirectory() as directory:
        write_files(directory, "root@127.0.0.1", "localhost", "--nodes", "3", "--zone", "a", "--region", "eu",
                    "--port", "7800")
        operator = Path(directory, "operator")
        expect_equal(operator.stat().st_mode & 0o777, 0o700, "the mode of the operator's directory")
        password = (operator / "password").read_text().strip()
        for host in ("127.0.0.1", "localhost"):
            root = Path(directory, "out", host)
            everything = "".join(path.read_text() for path in root.rglob("*") if path.is_file())
            expect(password not in everything and (operator / "ca.key").read_text() not in everything, "a secret")
            config = (root / "etc/lockstep/pool.conf").read_text()
            for line in (f"pool {host}:7800 eu", "pool-nodes 3", "availability-zone a", "health-port 8800",
                         "pool-seeds 127.0.0.1:7800,localhost:7800",
                         f'requirepass "#{hashlib.sha256(password.encode()).hexdigest()}"'):
                expect(line in config.splitlines(), "%s in %s", line, config)
            expect("ExecStart=/usr/local/bin/lockstepd /etc/lockstep/pool.conf --pool-index %i\n" in everything, "the unit")
            (root / "conf").write_text(re.sub(r" /(etc|var/lib)", lambda m: f" {root}/etc" if m[1] == "etc" else f" {root}",
                                              config))
            subprocess.run([lockstepd_path(), root / "conf", "--pool-index", "3", "--check-config"], check=True,
                           stdout=subprocess.DEVNULL)
        before = {path: path.read_bytes() for path in Path(directory).rglob("*") if path.is_file()}
        write_files(directory)
        expect_equal({path: path.read_bytes() for path in before}, before, "the files after a repetition")


@test
def host_add_refuses_bad_names_and_changes():
    """Nothing but plain words reaches ssh or a configuration file."""
    with tempfile.TemporaryDirectory() as directory:
        write_files(directory, "127.0.0.1", "--nodes", "2")
        known = Path(directory, "operator/hosts.json").read_text()
        for words, message in ((["a b"], "bad host"), (["--", "-oX=y"], "bad host"), (["a;b@c"], "bad user"),
                               (["../a"], "bad host"), (["010.0.0.1"], "bad host"),
                               (["a", "--zone", "z\nport 1"], "bad zone"),
                               (["a", "--region", "$(b)"], "bad region"), (["a", "root@a"], "twice"),
                               (["--nodes", "1"], "remove the host first"), (["--port", "7800"], "remove the host first"),
                               (["--region", "us"], "remove the host first"), (["--cancel"], "only for `drain`")):
            result = lockstep(directory, "host", "add", "--output", f"{directory}/out", *words)
            expect(result.returncode == 2 and message in result.stdout, "%s: %s", words, result.stdout)
        expect_equal(Path(directory, "operator/hosts.json").read_text(), known, "the hosts")


@test
def host_add_joins_only_with_the_clusters_secrets():
    """The nodes of --join become the first seeds."""
    with tempfile.TemporaryDirectory() as directory:
        words = ("127.0.0.1", "--join", "127.0.0.2:7900")
        result = lockstep(directory, "host", "add", "--output", f"{directory}/out", *words)
        expect(result.returncode != 0 and "ca.key" in result.stdout, "%s", result.stdout)
        lockstep(directory, "cert", "init", f"{directory}/operator")
        Path(directory, "operator/password").write_text("old\n")
        write_files(directory, *words)
        files = Path(directory, "out/127.0.0.1/etc/lockstep")
        config = (files / "pool.conf").read_text()
        expect("pool-seeds 127.0.0.2:7900," in config and hashlib.sha256(b"old").hexdigest() in config, "%s", config)
        expect_equal((files / "pool-ca.crt").read_text(), Path(directory, "operator/ca.crt").read_text(), "the CA")


@test
def host_add_changes_nothing_if_one_host_fails_its_check():
    """Each obstacle is on the second host, and the first one stays as it was, too."""
    stand_in = "printf '#!/bin/sh\\n%s\\n' >/usr/local/bin/%s; chmod +x /usr/local/bin/*"
    add = "lockstep host add root@10.0.0.1 root@10.0.0.2 --nodes 2"
    with ssh_hosts(2) as (operator, hosts):
        before = [succeed(host, FILES) for host in hosts]
        for obstacle, removal, message in (
                ("redis-server --port 17380 --daemonize yes >/dev/null; until redis-cli -p 17380 PING; do sleep 0.05; done",
                 "redis-cli -p 17380 SHUTDOWN NOSAVE", "port 17380 is taken"),
                ("redis-server --port 9380 --daemonize yes >/dev/null; until redis-cli -p 9380 PING; do sleep 0.05; done",
                 "redis-cli -p 9380 SHUTDOWN NOSAVE", "port 9380 is taken"),
                (stand_in % ("echo Linux riscv64", "uname"), "rm /usr/local/bin/uname", "it is Linux riscv64"),
                (stand_in % ("", "lockstepd"), "rm /usr/local/bin/lockstepd", "/usr/local/bin/lockstepd exists"),
                ("install -D /dev/null /var/lib/lockstep/identity", "rm -r /var/lib/lockstep", "has a node"),
                ("install -D /dev/null /etc/lockstep/pool.conf", "rm -r /etc/lockstep", "pool.conf exists"),
                ("install -D /dev/null /etc/lockstep/pool-ca.crt", "rm -r /etc/lockstep", "another cluster"),
                ("mount -o remount,noexec /usr/local", "mount -o remount,exec /usr/local", "does not run there"),
                ("mv /run/authorized_keys /run/away", "mv /run/away /run/authorized_keys", "Permission denied")):
            succeed(hosts[1], obstacle)
            expect_failure(operator, add, "10.0.0.2: ", message, "Nothing was changed")
            succeed(hosts[1], removal)
        succeed(hosts[1], "useradd --password '*' --home-dir / guest")
        expect_failure(operator, add.replace("root@10.0.0.2", "guest@10.0.0.2"), "guest has no permission")
        expect_failure(operator, add + " root@10.0.0.3", "10.0.0.3: can't run commands")  # the operator's has no sshd
        expect_failure(operator, "echo no-such-option 1 >.lockstep/options.conf; " + add, "no-such-option")
        expect_equal([succeed(host, FILES) for host in hosts], before, "the hosts' files")
        expect_equal(succeed(operator, "ls .lockstep"), "options.conf\n", "the operator's files")


@test
def host_add_can_be_repeated():
    """It finishes after a failure, restarts only what has changed, and a host can leave before there is a cluster."""
    add = "lockstep host add admin@10.0.0.1 root@10.0.0.2 --nodes 2"
    with ssh_hosts(2) as (operator, hosts):
        succeed(hosts[0], SUDO)
        succeed(hosts[1], "printf '#!/bin/sh\\nexit 1\\n' >/usr/local/bin/useradd; chmod +x /usr/local/bin/useradd")
        expect_failure(operator, add, "run the command again")
        succeed(hosts[1], "rm /usr/local/bin/useradd")
        first = succeed(hosts[0], PIDS)
        expect("keep running" in succeed(operator, add), "the plan")
        for host in hosts:
            wait_for(lambda host=host: host.run("ss -Hltn sport 17380 | grep -q .\n")[1] == 0, what="the second node")
        expect_equal(succeed(hosts[0], PIDS), first, "the first host's processes")
        succeed(operator, "echo maxclients 500 >.lockstep/options.conf; lockstep host add")
        expect(not set(first.split()) & set(succeed(hosts[0], PIDS).split()), "no restart for a new option")
        succeed(operator, "lockstep host remove 10.0.0.2; ! grep 10.0.0.2 .lockstep/hosts.json")
        expect_failure(hosts[1], "systemctl is-active --quiet lockstepd@2")


@test
def the_operators_directory_is_only_a_default():
    """Options and variables win, and other servers than the listed hosts get neither TLS nor the password."""
    with ssh_hosts(0) as (operator, _):
        succeed(operator, "lockstep dev --nodes 1 --dir data >log 2>&1 &\nuntil grep -q ready log; do sleep 0.05; done")
        expect_equal(succeed(operator, "lockstep cli PING; [ ! -e .lockstep ]"), "PONG\n", "without it")
        succeed(operator, "lockstep host add 10.0.0.1 --output out")
        expect("PONG" in succeed(operator, "lockstep cli PING"), "a local node is passed over")
        for command in ("lockstep cli -p 7379", "lockstep cli -h 127.0.0.1", "lockstep cli --addr 127.0.0.1",
                        "lockstep cli -u redis://127.0.0.1", "LOCKSTEP_ADDR=127.0.0.1 lockstep cli",
                        "LOCKSTEP_OPERATOR_DIR=none lockstep cli"):
            expect_equal(succeed(operator, command + " PING"), "PONG\n", command)
        expect_failure(operator, "kill $!; wait; lockstep cli PING", "10.0.0.1:7379")
        expect_failure(operator, "echo { >.lockstep/hosts.json; lockstep status", "hosts.json can't be read")


@test
def guide_install_with_three_commands():
    """The beginning of the installation guide. Its cluster can't do without a host, for a drain or for an upgrade."""
    page = Path(ROOT, "docs/guides/install.md").read_text(encoding="utf-8")
    with ssh_hosts(3) as (operator, hosts):
        counts = run_page(page, [operator], lambda block: block.section == "Three commands")
        expect_failure(operator, "LOCKSTEP_PASSWORD=wrong lockstep cli GET greeting", "refused")
        expect_failure(operator, "LOCKSTEP_TLS=no lockstep cli GET greeting")
        expect_equal(succeed(operator, "lockstep cli -h 10.0.0.2 GET greeting"), '"hello"\n', "a listed host, by name")
        expect_equal(succeed(operator, "lockstep cli -h 10.0.0.2 -p 9380 PING"), "PONG\n", "its port for cluster mode")
        expect_failure(operator, "lockstep cli -p 9379 PING", "127.0.0.1:9379", "add -h HOST")
        expect_failure(operator, "lockstep host drain 10.0.0.9", "no host 10.0.0.9")
        expect_failure(operator, "lockstep host drain 10.0.0.3 --wait 1", "not empty yet")
        expect("draining" in succeed(operator, "lockstep host list"), "the mark")
        expect("draining" not in succeed(operator, "lockstep host drain 10.0.0.3 --cancel; lockstep host list"), "the mark")
        succeed(hosts[2], "systemctl stop lockstepd@1 lockstepd@2")
        before = succeed(hosts[0], PIDS)
        expect_failure(operator, NEW_PROGRAM + "; lockstep host add 10.0.0.1 --wait 1", "can't do without it")
        expect_equal(succeed(hosts[0], PIDS), before, "the processes without a permit")
        succeed(operator, "lockstep host add 10.0.0.3 10.0.0.1")
        expect_equal(succeed(hosts[0], RUNNING), succeed(operator, NEW_HASH), "the programs after the repetition")
        return "%d blocks run, %d left out" % counts


@test
def guide_operate_with_a_pool():
    """The cluster of the three commands goes back to its backup, and then replaces a dead host."""
    install, page = (Path(ROOT, "docs/guides", name).read_text(encoding="utf-8") for name in ("install.md", "operate.md"))

    def follow(*sections):
        run_page(page, [operator], lambda block: block.section in sections, topology="shards")

    def await_health():
        wait_for(lambda: operator.run("lockstep status && lockstep host list\n")[1] == 0, timeout=60, what="all nodes")

    with ssh_hosts(4) as (operator, hosts):
        run_page(install, [operator], lambda block: block.section == "Three commands")
        succeed(operator, "lockstep cli MSET a old b old")  # one key in each shard
        await_health()
        follow("Check its health", "Back up")
        succeed(operator, "lockstep cli MSET a new b new")
        follow("Restore")
        await_health()
        hosts[2].process.kill()
        follow("Replace a lost host")
        await_health()
        expect_equal({name: host["members"] for name, host in hosts_of(operator).items() if host["members"] > 0},
                     {"10.0.0.1": 2, "10.0.0.2": 2, "10.0.0.4": 2}, "the members")
        expect_equal(succeed(operator, "lockstep cli -h 10.0.0.4 MGET a b"), '1) "old"\n2) "old"\n', "the keys")


@test
def hosts_die_come_go_and_are_upgraded_under_writes():
    """Eight shards on four hosts. One is killed, one is added, one is drained, and all are upgraded."""
    def run(command):
        printed, status = operator.run(command + "\n", timeout=600)
        expect_equal(status, 0, f"the status of {command}, which printed {printed}")
        return printed

    def members():
        return {int(name[-1]): host["members"] - host["down"] for name, host in hosts_of(operator).items()
                if host["members"] > 0}

    def await_writes():
        count = len(acknowledged.read_text())
        wait_for(lambda: len(acknowledged.read_text()) > count + 50, timeout=60, what="further writes")

    with ssh_hosts(5) as (operator, hosts):
        acknowledged = Path(operator.home, "acknowledged")
        acknowledged.touch()
        run("mkdir .lockstep; echo spare-after 5 >.lockstep/options.conf")
        run("lockstep host add root@10.0.0.{1,2,3,4} --nodes 8")
        url = re.search(r"rediss://\S+", run("lockstep init --shards 8"))[0]
        run("lockstep status")
        expect_equal(members(), {1: 6, 2: 6, 3: 6, 4: 6}, "the members")
        client = f"redis-cli --no-auth-warning --cacert {operator.home}/.lockstep/ca.crt -u"
        expect_equal(succeed(hosts[4], f"{client} {url} PING"), "PONG\n", "a client with the URL")
        expect("NOAUTH" in hosts[4].run(f"{client} {re.sub('//.*@', '//', url)} GET k\n")[0], "a client without password")
        run(WRITER)
        await_writes()

        hosts[0].process.kill()
        wait_for(lambda: members() == {2: 8, 3: 8, 4: 8}, timeout=300, what="the replicas' return")
        await_writes()
        expect("10.0.0.1" in run("lockstep host list"), "the dead host is not shown")
        run("lockstep host remove 10.0.0.1")

        run("lockstep host add root@10.0.0.5")
        run("lockstep host drain 10.0.0.2")
        expect_equal(members(), {3: 8, 4: 8, 5: 8}, "the members after the drain")
        run("lockstep host remove 10.0.0.2")
        expect_failure(hosts[1], "systemctl is-active --quiet lockstepd@1")
        wait_for(lambda: set(hosts_of(operator)) == {"10.0.0.3", "10.0.0.4", "10.0.0.5"}, what="the hosts to be forgotten")
        await_writes()

        printed = run(NEW_PROGRAM + "; lockstep host add")
        for host in hosts[2:]:
            expect_equal(succeed(host, RUNNING), run(NEW_HASH), "the running programs")
        await_writes()
        run("touch stop; wait")
        expect_equal(run(LOST), "", "lost writes")
        run("lockstep status")
        return "%d writes, %d rounds of restarts" % (acknowledged.read_text().count("\n"), printed.count("restarting"))


@test
def hosts_with_members_refuse_what_would_stop_them():
    """The operator's directory is outdated or edited, or the cluster that answers is another one."""
    with ssh_hosts(3) as (operator, hosts):
        succeed(operator, "lockstep host add 10.0.0.{1,2,3} --nodes 2 && lockstep init --shards 1 && cp -a .lockstep good")
        before = [succeed(host, PIDS + " /etc/lockstep/pool*.conf") for host in hosts]
        for change, message in (("""sed -i 's/"nodes": 2/"nodes": 1/' .lockstep/hosts.json""", "it has 2 nodes"),
                                ("sed -i s/7379/7500/ .lockstep/hosts.json", "it was added as 10.0.0.1:7379"),
                                ("echo other >.lockstep/password", "refuses the password"),
                                ("printf '\\357\\273\\277DIR /other\\r\\n' >.lockstep/options.conf", "sets DIR itself")):
            expect_failure(operator, change + "; lockstep host add", message)
            succeed(operator, "rm -r .lockstep; cp -a good .lockstep")
        expect_failure(operator, "echo other >.lockstep/password; LOCKSTEP_PASSWORD=$(cat good/password) lockstep host add",
                       "refuses the password")
        succeed(operator, "cp good/password .lockstep")
        succeed(operator, "lockstep dev --nodes 1 --dir data >log 2>&1 &\nuntil grep -q ready log; do sleep 0.05; done")
        expect_failure(operator, "lockstep host remove 10.0.0.2 --addr 127.0.0.1", "still run as members")
        expect_equal([succeed(host, PIDS + " /etc/lockstep/pool*.conf") for host in hosts], before, "processes and files")


@test
def an_option_that_ends_nodes_stays_on_one_host():
    """Then all hosts start with other options. At last, a member leaves its shard while the hosts are restarted."""
    with ssh_hosts(4) as (operator, hosts):
        succeed(operator, "lockstep host add 10.0.0.{1,2,3,4} && lockstep init --shards 1")
        succeed(operator, "echo logfile /proc/none/log >.lockstep/options.conf")
        for _ in range(2):
            expect_failure(operator, "lockstep host add --wait 1", "10.0.0.1")
        expect_equal(succeed(hosts[1], "cat /etc/lockstep/pool-options.conf"), "", "the second host's options")
        for host in hosts:
            succeed(host, "systemctl stop lockstepd@1")
        succeed(operator, "rm .lockstep/options.conf; echo maxclients 600 >.lockstep/options.conf")
        succeed(operator, "lockstep host add")
        for host in hosts[1:]:  # as after an interruption: the first host runs, and is not known to be current
            succeed(host, "systemctl stop lockstepd@1")
        succeed(hosts[0], "echo mixed >/etc/lockstep/pool.digest")
        succeed(operator, "lockstep host add --wait 20 && lockstep host drain 10.0.0.1")
        printed, status = operator.run("echo maxclients 500 >.lockstep/options.conf; lockstep host add\n", timeout=200)
        expect_equal(status, 0, printed)
