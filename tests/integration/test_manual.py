"""What test_docs.py can't run: the one list of such blocks, and checks that hold them, and the commands in the pages' text,
to the product. Starts no node."""

import functools
import glob
import os
import re
import shlex
import subprocess

from cluster import ROOT, lockstep_path
from harness import expect, expect_equal, test
from machines import Machines
from pages import blocks_of
from test_docs import read
from test_examples import FRAGMENTS

CHART = "deploy/helm/lockstep"
KUBERNETES = "docs/guides/kubernetes.md"
OPERATOR = "docs/guides/operator.md"
RESOURCE = "apiVersion: lockstep.internal/v1alpha1\nkind: LockstepCluster\nmetadata: {name: %s}"
HELM = "helm upgrade lockstep %s --reuse-values --set " % CHART
EXEC = "kubectl exec lockstep-0 -- lockstep "
LIKE_IT = "needs Kubernetes; ./dev kubernetes does the like in one, in %s()"
LEFT_OUT = [  # the page, how the block begins, and why test_docs.py does not run it
    ("README.md", "./dev demo", "readme() runs it"),
    ("README.md", "./dev test", "it runs these tests"),
    ("docs/guides/balance.md", "livenessProbe:", "no command; these are the probes of the chart"),
    ("docs/guides/feed.md", 'position = "$"', "needs redis-py; example_in_python() runs it"),
    ("docs/guides/install.md", "docker compose", "needs a container engine; ./dev machine runs it without --build"),
    ("docs/guides/install.md", "docker load", "needs a container engine; only its options are tried"),
    ("docs/guides/install.md", "cmake -B", "takes minutes; ./dev bare demo builds with the same option"),
    ("docs/guides/ledger.md", "p = r.pipeline()", "needs redis-py; example_in_python() runs it"),
    ("docs/guides/ledger-service.md", "ledgerArchives:", "no command; archiver_pod_runs() runs such an entry's command"),
    ("docs/guides/ledger-service.md", "systemctl stop", "needs systemd; nothing runs it"),
    ("docs/guides/ledger-service.md", "archiver=", "needs Kubernetes; nothing runs it"),
    ("docs/guides/monitor.md", "rule_files:", "no command; ./dev package test gives Prometheus such a job"),
    (KUBERNETES, "./dev package image", "needs a registry; ./dev package test makes the image, and unpacks it with skopeo"),
    (KUBERNETES, "kubectl create secret", LIKE_IT % "form"),
    (KUBERNETES, HELM + "replicas=5", LIKE_IT % "grow"),
    (KUBERNETES, EXEC + "member remove 5", LIKE_IT % "chart_scales_voters"),
    (KUBERNETES, "kubectl delete pvc data-lockstep-1", LIKE_IT % "expect_rejoin"),
    (KUBERNETES, "kubectl taint", "needs Kubernetes; manual_replaces_a_dead_host() runs it"),
    (KUBERNETES, HELM + "image.tag=", LIKE_IT % "replace_all"),
    (KUBERNETES, HELM + "shards=3", LIKE_IT % "chart_admits_shards_and_deletes_only_retired_ones"),
    (KUBERNETES, HELM + "tiering.size=", "needs Kubernetes; chart_gives_each_node_a_scratch_volume() renders it"),
    (KUBERNETES, "helm install", LIKE_IT % "chart_restores_to_a_point_in_time"),
    (OPERATOR, "docker build", "needs a container engine; nothing runs it"),
    (OPERATOR, "kubectl apply", LIKE_IT % "install"),
    (OPERATOR, RESOURCE % "lockstep", "no command; invalid_resources_are_refused_with_the_reason() validates it"),
    (OPERATOR, RESOURCE % "restored", "no command; invalid_resources_are_refused_with_the_reason() validates it"),
    (OPERATOR, "kubectl create secret", LIKE_IT % "volumes_outlive_a_dead_pod_and_the_resource"),
    (OPERATOR, "kubectl annotate", LIKE_IT % "request_recovery"),
    (OPERATOR, "kubectl delete", LIKE_IT % "volumes_outlive_a_dead_pod_and_the_resource"),
    ("docs/guides/terraform.md", "provider", "no command; terraform_runs_the_guide() applies it"),
    ("docs/guides/terraform.md", "tofu init", LIKE_IT % "terraform_runs_the_guide"),
    ("docs/reference/failures.md", HELM + "replicas=0", "needs Kubernetes; manual_rescues_the_last_volume() runs it"),
    ("docs/reference/failures.md", "kubectl delete statefulset", "needs Kubernetes; manual_recovers_a_shard() runs it"),
]


def pages(*patterns):
    return sorted(path for pattern in patterns for path in glob.glob(pattern, root_dir=ROOT))


def left_out(page, begin):
    found = [block.text for block in blocks_of(read(page)) if block.is_left_out and block.text.startswith(begin)]
    expect_equal(len(found), 1, "blocks of %s that are left out, and begin with %s" % (page, begin))
    return found[0]


@functools.cache
def output(*words):
    return subprocess.run([lockstep_path(), *words], capture_output=True, text=True, check=False).stdout


@test
def every_block_is_run_or_listed():
    """A block of a guide that no test runs needs a line in LEFT_OUT."""
    listed = {(page, left_out(page, begin)) for page, begin, _ in LEFT_OUT}
    for page in pages("README.md", "docs/guides/*.md", "docs/reference/reads.md", "docs/reference/own-commands.md",
                      "docs/reference/failures.md"):
        for block in blocks_of(read(page)):
            where = "%s, line %d" % (page, block.line)
            expect(not block.is_left_out or (page, block.text) in listed, "%s: run it, or add it to LEFT_OUT", where)
            expect(not block.excerpt_of or page == "docs/guides/clients.md", "%s: nothing compares these lines", where)
            expect(not block.is_run or page != "docs/reference/failures.md", "%s: no test runs this page", where)
    expect_equal({os.path.basename(page) for page, _, why in LEFT_OUT if "example_in_python" in why}, set(FRAGMENTS),
                 "the guides whose Python is run")
    examples = read("docs/guides/ledger/README.md")
    expect_equal(examples.count("```sh"), len(re.findall(r' run_example\("', read("tests/integration/test_examples.py"))),
                 "blocks of commands on the page of the examples")
    tests = "".join(read(path) for path in pages("tests/package/*.py", "tests/integration/test_*.py"))
    for name in {name for _, _, why in LEFT_OUT for name in re.findall(r"(\w+)\(\)", why)}:
        expect("def %s(" % name in tests, "LEFT_OUT names %s(), which does not exist", name)
    return "%d blocks are listed" % len(listed)


@test
def index_lists_every_page():
    """docs/README.md links to each page of the manual, and the README to it."""
    linked = {os.path.normpath("docs/" + link) for link in re.findall(r"\]\(([^)#]+)", read("docs/README.md"))}
    manual = set(pages("docs/*.md", "docs/*/*.md", "docs/*/*/README.md")) - {"docs/README.md"}
    expect_equal(manual - linked, set(), "pages that the index lacks")
    expect("(docs/README.md)" in read("README.md"), "the README does not link to the index")


def faults_of(command):
    """What the help of `lockstep` lacks of these words, which follow its name."""
    name, *words = command.partition(" -- ")[0].split()
    text = output("help", name)
    if not text.startswith("Usage: lockstep " + name):
        return [name]
    options = [word.partition("=")[0] for word in words if re.match(r"--\w", word)]
    faults = [option for option in options if not re.search(re.escape(option) + r"(?![\w-])", text)]
    if "\nActions:\n" in text and words and words[0].isalpha() and not re.search(r"^  %s\b" % words[0], text, re.M):
        faults.append(words[0])
    return faults


@test
def commands_in_the_text_exist():
    """Each command, action and option of `lockstep` that a page names, in a sentence or a block, is in its help."""
    expect_equal([faults_of(command) for command in ("stauts", "status --js", "member drop 2", "member remove 2 --addr A")],
                 [["stauts"], ["--js"], ["drop"], []], "faults")
    count = 0
    for page in pages("README.md", "SECURITY.md", "docs/*.md", "docs/*/*.md"):
        text = read(page).replace("\\\n", " ")
        commands = re.findall(r"`(?:build/)?lockstep ([a-z][^`]*)`", text)
        for block in re.findall(r"^```sh.*\n((?:.*\n)*?)```", text, re.M):
            commands += re.findall(r"(?:^|build/|-- )lockstep ([a-z][^|;&\n]*)", block, re.M)
        for command in commands:
            expect_equal(faults_of(command), [], "%s: what `lockstep %s` lacks" % (page, command))
        count += len(commands)
    expect(count > 0, "no command was found")
    return "%d commands" % count


def settings_of_chart():
    """The names in values.yaml, as --set takes them."""
    names, parent = set(), ""
    for indent, name in re.findall(r"^((?:  )?)(\w+):", read(CHART + "/values.yaml"), re.M):
        parent = parent if indent else name
        names.add(parent + "." + name if indent else name)
    return names


@test
def blocks_that_are_left_out_fit_the_product():
    """Their files, settings of the chart, names of nodes and versions exist."""
    version = output("--version").split()[-1]
    service = re.search(r'^NODES = "(.*)"', read("tests/package/on_kubernetes.py"), re.M)[1].replace("default", "NAMESPACE")
    for page, begin, _ in LEFT_OUT:
        text, where = left_out(page, begin), "%s, %s: " % (page, begin)
        paths = re.findall(r'\bdeploy/[^\s"]+', text)
        paths += ["scripts/dev_%s.sh" % name for name in re.findall(r"\./dev (\w+)", text)]
        expect_equal([path for path in paths if not os.path.exists(os.path.join(ROOT, path))], [], where + "missing files")
        settings = set(re.findall(r"--set ([\w.]+?)(?:\.shard-\d+)?=", text))
        expect_equal(settings - settings_of_chart(), set(), where + "unknown settings")
        expect_equal(set(re.findall(r"lockstep-\d\.(\S+):", text)) - {service}, set(), where + "unknown services")
        expect_equal(set(re.findall(r"(?:lockstep[:_]|tag=)(\d[\d.]+)", text)) - {version}, set(), where + "other versions")
    node = re.search(r" exec (\w+)", left_out("docs/guides/install.md", "docker compose"))[1]
    expect("\n  %s:\n" % node in read("deploy/compose.yaml"), "the Compose file has no service %s", node)


@test
def fragments_are_those_of_chart_and_alerts():
    """The probes are the chart's. The job of Prometheus is the one that the alerts expect, on the chart's port."""
    chart = read(CHART + "/templates/statefulset.yaml")
    port = re.search(r"name: health, containerPort: (\d+)", chart)[1]
    probes = " ".join(left_out("docs/guides/balance.md", "livenessProbe:").replace(port, "health").split())
    expect(probes + " " in " ".join(chart.split()), "the chart lacks %s", probes)
    job = left_out("docs/guides/monitor.md", "rule_files:")
    name = re.search(r"job_name: (\S+)", job)[1]
    expect('up{job="%s"}' % name in read("deploy/prometheus/alerts.yml"), "the alerts know no job %s", name)
    expect_equal(set(re.findall(r'\d:(\d+)"', job)), {port}, "the ports of the targets")


@test
def options_of_docker_run_are_accepted():
    """The image's entry point makes a good configuration of the guide's variables."""
    words = shlex.split(left_out("docs/guides/install.md", "docker load"), comments=True)
    variables = [word for option, word in zip(words, words[1:]) if option == "--env"]
    with Machines(1) as machines:
        run = machines[0].run("env %s LOCKSTEPD_DIR=$HOME TMPDIR=$HOME PATH=$PWD/build:$PATH sh deploy/image/lockstep-start"
                              " --check-config\n" % shlex.join(variables))
    expect_equal(run, ("configuration is good\n", 0), "the check")
