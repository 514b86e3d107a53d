"""Tests what ./dev package makes, and what is in deploy/. Run by `./dev package test`, which installs what this needs.

usage: run.py NAME [WORD]    NAME.deb and NAME.oci.tar are tested; only tests with WORD in the name

Environment: HELM names the program helm."""

import json
import os
import re
import subprocess
import sys
import tempfile
import time

HERE = os.path.dirname(os.path.abspath(__file__))
sys.path.insert(0, os.path.join(os.path.dirname(HERE), "integration"))
sys.path.append(HERE)

import backups  # noqa: E402
import chart_shards  # noqa: E402, F401
import chart_updates  # noqa: E402
import connectors  # noqa: E402
import ledger_archives  # noqa: E402
import yaml  # noqa: E402
from clean_debian import install_and_upgrade  # noqa: E402
from cluster import ROOT, Process, wait_for  # noqa: E402
from harness import TESTS, Options, expect, expect_equal, test  # noqa: E402
from helm_release import Release  # noqa: E402
from machines import Machines  # noqa: E402
from on_kubernetes import CHART, HELM, NODES, kubernetes_test  # noqa: E402
from rendering import render  # noqa: E402
from roots import ROOT_OF_POD, prepare  # noqa: E402
from run import print_summary, run_one  # noqa: E402

NAME = os.path.abspath(sys.argv[1])
SYNC = "lockstep-sync_".join(NAME.rsplit("lockstep_", 1)) + ".deb"
PROMETHEUS = "http://127.0.0.1:9090"
OPTIONAL = ["password.secretName=password", "tls.enabled=true", "antiAffinity=preferred", "networkPolicy=false",
            "storage.className=fast", "zoneSpread=required", "podLabels.team=a", "serviceAccount.create=true"]


def scratch():
    return tempfile.TemporaryDirectory(dir=os.path.dirname(NAME), prefix="test-")


def succeed(machine, commands):
    printed, status = machine.run(commands)
    expect(status == 0, "%s: exit status %d\n%s", commands, status, printed)
    return printed


def has_nodes(run, count):
    """True if `lockstep status`, called by run(), shows so many nodes, and all are up."""
    printed, status = run()
    return status == 0 and len(re.findall(r"^\d+ ", printed, re.M)) == count


# --- the Debian package -----------------------------------------------------------------------------------------------


def install(machine, base):
    """Installs the package in a Debian that has nothing but its dependencies, and configures node N of three."""
    prepare(machine, base)
    succeed(machine, "cp %s.deb %s/lockstep.deb" % (NAME, ROOT_OF_POD))
    machine.run("in_root() { chroot %s env -i PATH=/usr/sbin:/usr/bin:/sbin:/bin \"$@\"; }\n" % ROOT_OF_POD)
    succeed(machine, "in_root dpkg --install /lockstep.deb >/dev/null")
    expect_equal(succeed(machine, "in_root stat -c '%U %G %a' /etc/lockstep.conf"), "root lockstep 660\n", "the owner")
    for option in ("standalone", "wait-for-init"):
        succeed(machine, "grep -q '^%s yes' %s/etc/lockstep.conf" % (option, ROOT_OF_POD))
    members = "".join("member %d 10.0.0.%d:7379\n" % (i, i) for i in (1, 2, 3))
    succeed(machine, "cat >%s/etc/lockstep.conf <<END\nid %d\nbind 10.0.0.%d\ndir /var/lib/lockstep\n%sEND\n"
            % (ROOT_OF_POD, machine.number, machine.number, members))


def start_service(machine):
    """What systemd would do."""
    succeed(machine, "in_root install -d -o lockstep -m 700 /var/lib/lockstep")
    succeed(machine, "start=$(sed -n 's/^ExecStart=//p' %s/lib/systemd/system/lockstepd.service)" % ROOT_OF_POD)
    machine.run("setsid chroot --userspec=lockstep %s $start >/var/log/lockstepd.log 2>&1 &\n" % ROOT_OF_POD)


@test
def package_in_a_clean_debian():
    """Three hosts install the package, and become a cluster. The configuration survives an upgrade, and the data a purge."""
    with scratch() as base, Machines(3) as machines:
        subprocess.run(["tar", "-xf", os.path.join(os.path.dirname(NAME), "base.tar"), "-C", base], check=True)
        for machine in machines:
            install(machine, base)
            start_service(machine)
        first = machines[0]
        status = "in_root lockstep status --addr 10.0.0.1\n"
        wait_for(lambda: has_nodes(lambda: first.run(status), 3), what="three nodes")
        expect_equal(first.run("in_root lockstep cli --addr 10.0.0.2 SET k v\n"), ("OK\n", 0), "a write")
        again, upgrade = "dpkg --install /lockstep.deb >/dev/null", "/var/lib/dpkg/info/lockstep.postinst configure 0.1.0"
        # Version 0.1.0 set 640, and CONFIG REWRITE could not write. Since then 640 is what somebody has chosen.
        for command, old, new in ((upgrade, 640, 660), (upgrade, 600, 600), (again, 640, 640)):
            succeed(first, "in_root chmod %d /etc/lockstep.conf" % old)
            succeed(first, "in_root " + command)
            expect_equal(succeed(first, "in_root stat -c %a /etc/lockstep.conf"), "%d\n" % new, "the mode after " + command)
        succeed(first, "! grep -q standalone %s/etc/lockstep.conf" % ROOT_OF_POD)  # an upgrade adds nothing
        succeed(first, "grep -q 'member 3' %s/etc/lockstep.conf" % ROOT_OF_POD)
        succeed(first, "in_root dpkg --purge lockstep >/dev/null")
        succeed(first, "test -e %s/var/lib/lockstep/state" % ROOT_OF_POD)


@test
def guide_in_a_clean_debian():
    """The guides lead to a cluster with certificates and a password, and upgrade it while a client writes."""
    with scratch() as base:
        subprocess.run(["tar", "-xf", os.path.join(os.path.dirname(NAME), "base.tar"), "-C", base], check=True)
        return install_and_upgrade(NAME + ".deb", base)


@test
def unit_is_good():
    """systemd knows all settings of the units, and finds little that it could still forbid."""
    levels = []
    for package, name in ((NAME + ".deb", "lockstepd.service"), (NAME + ".deb", "lockstep-backup.service"),
                          (NAME + ".deb", "lockstepd@.service"),
                          (NAME + ".deb", "lockstep-ledger-archive@.service"), (SYNC, "lockstep-sync@.service")):
        with scratch() as tree:
            subprocess.run(["dpkg-deb", "--extract", package, tree], check=True)
            unit = os.path.join(tree, "lib/systemd/system", name)
            run = subprocess.run(["systemd-analyze", "security", "--offline=true", "--threshold=30", unit], text=True,
                                 stdout=subprocess.PIPE, stderr=subprocess.STDOUT, check=False)
            expect(run.returncode == 0 and "Unknown" not in run.stdout, "%s", run.stdout)
            levels.append(re.search(r"exposure level .*: [\d.]+", run.stdout).group())
    return "; ".join(levels)


def completed(*words):
    """What the shell offers for the last of these words."""
    script = ('. "%s/deploy/lockstep.bash-completion"; PATH="%s/build/pgo:$PATH"; COMP_WORDS=("$@"); COMP_CWORD=$(($# - 1));'
              ' _lockstep; echo "${COMPREPLY[*]}"' % (ROOT, ROOT))
    return subprocess.run(["bash", "-c", script, "bash"] + list(words), stdout=subprocess.PIPE, check=True,
                          text=True).stdout.split()


@test
def shell_completes_words():
    """Commands, their actions and their options, and those of the server."""
    expect_equal(completed("lockstep", "ba"), ["backup"], "a command")
    expect_equal(completed("lockstep", "member", "pro"), ["promote"], "an action")
    expect_equal(completed("lockstep", "member", "--ad"), ["--addr"], "an option")
    expect_equal(completed("lockstep", "help", "arch"), ["archive"], "help")
    expect_equal(completed("lockstepd", "--health-p"), ["--health-port"], "an option of the server")


# --- the chart, the image, the alerts and the dashboard -----------------------------------------------------------------


@test
def chart_is_valid():
    """helm accepts the chart, and Kubernetes' schemas what it makes, with and without all that is optional."""
    subprocess.run([HELM, "lint", "--strict", "--quiet", CHART], check=True)
    validate = os.path.join(os.path.dirname(sys.executable), "kubernetes-validate")
    for settings in ([], OPTIONAL, ["shards=3", "tiering.size=10Gi"], ["replicas=0", "restore.from=s3://a/b/"],
                     OPTIONAL + ["shards=2", "tiering.size=10Gi", "tiering.className=ssd", "memcached.port=11211"]):
        for version in ("1.25", "1.37"):
            text, _ = render(HELM, CHART, *settings,
                             values=[connectors.CONNECTORS, backups.BACKUP, ledger_archives.ARCHIVES])
            run = subprocess.run([validate, "--quiet", "--strict", "-k", version, "-"], input=text, text=True,
                                 stdout=subprocess.PIPE, stderr=subprocess.STDOUT, check=False)
            expect(run.returncode == 0, "Kubernetes %s: %s", version, run.stdout)


@test
def chart_passes_options_on():
    """As lockstepd reads them, whatever YAML takes them for."""
    _, documents = render(HELM, CHART, options={"leases": False, "maxclients": 1000000, "maxmemory": "1gb"})
    stateful_set = next(d for d in documents if d["kind"] == "StatefulSet")
    variables = stateful_set["spec"]["template"]["spec"]["containers"][0]["env"]
    values = {entry["name"]: entry.get("value") for entry in variables}
    expect_equal([values["LOCKSTEPD_" + name] for name in ("LEASES", "MAXCLIENTS", "MAXMEMORY")], ["no", "1000000", "1gb"],
                 "the options")


def queries():
    """All expressions of the alerts, without their limits, and of the dashboard. Not those of merge prefixes, which need
    regions: tests/integration/test_merge_operate.py looks for their metrics. Nor those of connectors: guide_sync does."""
    with open(os.path.join(ROOT, "deploy/prometheus/alerts.yml"), encoding="utf-8") as file:
        alerts = [rule["expr"] for group in yaml.safe_load(file)["groups"] for rule in group["rules"]
                  if "lockstep_merge_" not in rule["expr"] and group["name"] != "lockstep-sync"
                  and not rule["alert"].endswith("Gone")]  # these have data only while they fire: alerts_test.yml
    with open(os.path.join(ROOT, "deploy/grafana/lockstep.json"), encoding="utf-8") as file:
        panels = json.load(file)["panels"]
    shown = [target["expr"] for panel in panels if panel["type"] != "row" for target in panel["targets"]]
    return ([re.sub(r" [<>=]=? [\d.]+$", "", expression) for expression in alerts]
            + [expression.replace("$job", "lockstep").replace("$__rate_interval", "1m") for expression in shown])


def start_prometheus(directory):
    targets = ", ".join("'lockstep-%d.%s:8379'" % (i, NODES) for i in range(4))
    with open(os.path.join(directory, "prometheus.yml"), "w", encoding="utf-8") as file:
        file.write("global: {scrape_interval: 1s}\nrule_files: ['%s/deploy/prometheus/alerts.yml']\nscrape_configs:\n"
                   "  - job_name: lockstep\n    static_configs: [{targets: [%s]}]\n" % (ROOT, targets))
    Process(["prometheus", "--config.file=prometheus.yml", "--storage.tsdb.path=metrics",
             "--web.listen-address=127.0.0.1:9090"], directory + "/prometheus.log", cwd=directory)


def expect_data(kube):
    """Each query finds something. Returns how many there are."""
    kube.run("promtool", "check", "rules", os.path.join(ROOT, "deploy/prometheus/alerts.yml"))
    kube.run("promtool", "test", "rules", os.path.join(ROOT, "tests/package/alerts_test.yml"))
    for query in queries():
        wait_for(lambda: "=>" in kube.run("promtool", "query", "instant", PROMETHEUS, query, check=False).stdout,
                 what="data for " + query, interval=1)
    return len(queries())


@kubernetes_test()
def chart_and_image_run(kube):
    """The chart's pods become a cluster, a fourth one joins, two lose volumes, and all alerts and graphs have data."""
    release = Release(kube)
    pod = release.pod(0)
    expect_equal(pod.run(*kube.registry.new.config["Healthcheck"]["Test"][1:]), ("", 0), "the image's health check")
    expect_equal(pod.run("lockstep-sync", "--version")[1], 0, "the image's connector")
    expect_equal(pod.run("env", "-u", "LOCKSTEP_PASSWORD", "lockstep", "cli", "GET", "k")[1], 3, "no password")
    start_prometheus(kube.dir)
    chart_updates.grow(release)
    release.expect_rejoin(1)
    release.expect_rejoin(3)
    expect_equal(release.lockstep("cli", "SET", "k", "v", pod=3), "OK\n", "a write on the new node")
    return "%d queries" % expect_data(kube)


def main():
    words = sys.argv[2:]
    os.environ["LOCKSTEP_IMAGE"] = NAME + ".oci.tar"
    start = time.monotonic()
    results = [run_one(name, function, Options()) for name, function in TESTS
               if not words or any(word in name for word in words)]
    return print_summary(results, time.monotonic() - start)


if __name__ == "__main__":
    sys.exit(main())
