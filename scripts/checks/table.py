"""All checks. ./dev check runs every row, and .ci/run those with gate=True. A row should take ten minutes at most."""

import re
from pathlib import Path

from .row import Check, Need

ROOT = Path(__file__).resolve().parents[2]
RELEASES = sorted((path.parent.name for path in ROOT.glob("tests/releases/*/commit")),
                  key=lambda version: [int(number) for number in version.split(".")])
CHART_TESTS = sorted(ROOT.glob("tests/package/chart_*.py"))

NAMESPACES = Need("root that may mount and make namespaces", '[ "$(id -u)" = 0 ] && unshare --mount --net true')
TUN = Need("/dev/net/tun", "[ -c /dev/net/tun ] && : </dev/net/tun")
KUBERNETES = Need("Kubernetes and Helm, or micromamba to install them", '[ -n "$KUBERNETES" ] || command -v micromamba')
TOFU = Need("OpenTofu, or micromamba to install it", '[ -n "$TOFU" ] || command -v micromamba')
DEBIAN = Need("Debian on x86-64", '[ "$(uname -m)" = x86_64 ] && grep -qx ID=debian /etc/os-release')
MICROMAMBA = Need("micromamba", "command -v micromamba")
HISTORY = Need("the releases' commits (git fetch --unshallow)", "git rev-list --no-walk $(cat tests/releases/*/commit) --")
BASE = '"${LOCKSTEP_BASE:-$(cat .ci/linted)}"'  # what a change is compared with: see .ci/run
BUILD_FILES = ("'*CMakeLists.txt' CMakePresets.json cmake dev scripts/packages.txt scripts/bare scripts/debian.sh "
               "scripts/dev_{bare,build,demo,deps}.sh")

# Inputs begin with all files and leave out what is known not to matter, so that a new folder counts.
ALL = ("*",)
TESTS = (*ALL, "!.github/*", "!.ci/linted")
CLUSTERS = (*TESTS, "!tests/sim/*", "!tests/unit/*", "!tests/fuzz/*.c", "!tests/model/*", "!tests/checks/*",
            "!scripts/checks/*")
PROGRAMS = (*ALL, "!*.md", "!docs/*", "!deploy/*", "!tests/*", "!jepsen/*", "!.ci/*", "!.github/*", "!scripts/*",
            "scripts/dev_build.sh")
CODE = (*PROGRAMS, "tests/*", "jepsen/faults/*", "jepsen/CMakeLists.txt", "!*.py", "!*.md")
SIMULATOR = (*PROGRAMS, "!cmd/lockstep/*", "!cmd/sync/*", "tests/CMakeLists.txt", "tests/sim/*", "!*.md",
             "scripts/dev_sim.sh")
FAULTS = (*PROGRAMS, "!cmd/sync/*", "jepsen/*", "!*.md", "!*.svg", "scripts/dev_jepsen.sh")
UPGRADES = (*PROGRAMS, "tests/releases/*", "tests/integration/*", "jepsen/faults/*", "jepsen/CMakeLists.txt",
            "scripts/dev_releases.sh")
SOAK = (*PROGRAMS, "tests/soak/*", "tests/integration/*", "tests/fuzz/corpus/*", "jepsen/faults/*", "jepsen/CMakeLists.txt",
        "scripts/dev_soak.sh")
FUZZERS = (*CODE, "!tests/sim/*", "!tests/integration/*", "scripts/dev_fuzz.sh")
MODELS = ("dev", "scripts/dev_model.sh", "tests/model/*")
CTEST = ("scripts/dev_test.sh", "scripts/steps.sh", "scripts/count_ctest.py")

FAULT_RUN_S = 60
WITHOUT_CCACHE = "CCACHE_DISABLE=1"  # the packages are built as users build them
SPILL_ALL = 'LOCKSTEP_TEST_FLAGS="--tier-dir $PWD/build/tier --tier-size 1gb --tier-spill-all yes"'
DRAWN_WRITES = "python3 tests/integration/run.py -k drawn_writes_end"
MEMCACHED_STREAMS = "python3 tests/conformance/memcached.py --requests 30000"
# With a sanitizer, the gate builds only the server and the command line. These tests need no other program.
SANITIZED_PART = ("LOCKSTEPD=$PWD/build/asan/lockstepd python3 tests/integration/run.py --quick --jobs 4 -k kill_leader "
                  "-k restart_goes_on -k removed_node -k scripts_run -k tls_nodes -k plain_clients -k plain_writes")
# The threads of tiering, of the disk and of the sockets at once.
THREADED_PART = (f'{SPILL_ALL}" --io-threads 3 --io-threads-always-active yes" LOCKSTEPD=$PWD/build/tsan/lockstepd '
                 "TSAN_OPTIONS=suppressions=$PWD/tests/tsan.supp python3 tests/integration/run.py --quick --jobs 2 "
                 "-k kill_leader -k restart_goes_on -k removed_node -k scripts_run -k tls_nodes -k plain_clients")


def change_of(what: str, paths: str) -> tuple[Need]:
    return (Need(f"a change of {what}", f"! git diff --quiet --merge-base {BASE} -- {paths}"),)


def names_in(pattern: str, files: str) -> list[str]:
    text = "".join(path.read_text(encoding="utf-8") for path in sorted(ROOT.glob(files)))
    return list(dict.fromkeys(re.findall(pattern, text, re.M)))


def seeds(name: str, options: str, numbers: range, in_gate: int, per_row: int) -> list[Check]:
    """The simulator: the gate runs the first seeds, and further rows the others."""
    rows = [numbers[:in_gate], *(numbers[at:at + per_row] for at in range(in_gate, len(numbers), per_row))]
    return [Check(f"sim/{name}/{row[0]}-{row[-1]}", " ".join(["./dev sim --built", *options.split(),
                                                             f"--seed {row[0]} --seeds {len(row)}"]),
                  SIMULATOR, gate=row is rows[0], after="build/release", computes=True) for row in rows]


def clusters(name: str, options: str, preset: str, parts: int, in_gate: int = 0) -> list[Check]:
    """The integration tests, cut into parts. The gate runs the part with the number in_gate."""
    return [Check(f"{name}/{part}", f"./dev test {options} --part {part}/{parts} integration", CLUSTERS,
                  gate=part == in_gate, after=f"build/{preset}") for part in range(1, parts + 1)]


def fault_run(name: str, arguments: str, gate: bool = False) -> Check:
    return Check(f"faults/{name}", f"./dev jepsen {arguments}", FAULTS, gate=gate, needs=(NAMESPACES, TUN))


def fault_matrix(name: str, options: str, workloads: list[str]) -> list[Check]:
    """A row for each workload. The last one also names all others: the matrix ignores those that it does not have."""
    others = [other for other in names_in(r'&Workload\{Name: "(.*?)"', "jepsen/workload/*.go") if other not in workloads]
    rows = [[workload] for workload in workloads[:-1]] + [workloads[-1:] + others]
    return [fault_run(f"{name}/{row[0]}", f"matrix {options}--time {FAULT_RUN_S} --only {','.join(row)}") for row in rows]


def fault_rows() -> list[Check]:
    plain = names_in(r'&Workload\{Name: "([^"]*)"(?!.*Prefixes:)', "jepsen/workload/*.go")
    sharded = names_in(r'&Workload\{Name: "([^"]*)".*Shards: true', "jepsen/workload/*.go")
    regional = "register append modes bank relay ledger idempotent fencing stock merge".split()
    plants = names_in(r'^\t\{"([\w-]+)", "', "jepsen/matrix.go")
    return [*(fault_run(f"planted/{part + 1}", f"planted --only {','.join(plants[part::3])}") for part in range(3)),
            *fault_matrix("plain", "", plain),
            *fault_matrix("regions", "--regions eu:3,us:2,asia:2 ", regional),
            *fault_matrix("shards", "--shards 3 ", sharded)]


def kubernetes_run(name: str, file_prefix: str, *needs: Need) -> Check:
    return Check(f"kubernetes/{name}", f"./dev kubernetes -k /{file_prefix}", CLUSTERS,
                 after="build/release", needs=(NAMESPACES, KUBERNETES, HISTORY, *needs))


def machine_run(name: str, *needs: Need) -> Check:
    return Check(f"machine/{name}", f"./dev machine {name}", CLUSTERS, after="build/release",
                 needs=(NAMESPACES, DEBIAN, *needs))


def release_run(name: str, arguments: str, gate: bool = False) -> Check:
    return Check(f"releases/{name}", f"./dev releases {arguments}", UPGRADES, gate=gate, needs=(HISTORY,),
                 after="build/last-release" if gate else "")


def behaviour_run(name: str, options: str, gate: bool = False) -> Check:
    """The release's guides install today's build, with the files of deploy/."""
    return Check(f"releases/behaviour/{name}", f"./dev releases behaviour {options}", (*UPGRADES, "deploy/*"), gate=gate,
                 after="build/last-release" if gate else "build/release", needs=(HISTORY,))


def bare_run(name: str, arguments: str) -> Check:
    return Check(f"bare/{name}", f"./dev bare {arguments}", TESTS, needs=(NAMESPACES,))


CHECKS = [
    Check("build/release", "./dev build", TESTS, gate=True),
    Check("lint/go", "python3 scripts/lint_tools.py", ALL, gate=True),  # at idle priority, its downloads can time out
    Check("lint/operator", "cd deploy/operator && CGO_ENABLED=0 go vet ./...", ("deploy/operator/*",), gate=True,
          gate_needs=change_of("the operator", "deploy/operator")),  # it compiles Kubernetes's libraries
    Check("lint/site", "./dev site", ALL, gate=True),
    Check("test", "./dev test", TESTS, gate=True, after="build/release"),
    *clusters("slow", "--slow", "release", parts=4, in_gate=3),  # that part has the drawn writes
    Check("slow/sim", "./dev test --slow sim", (*SIMULATOR, *CTEST), after="build/release"),

    # Other checks wait for these two builds, so they are the first to get the time that tests leave.
    Check("build/last-release", "python3 tests/releases/release.py build", UPGRADES, gate=True, needs=(HISTORY,),
          computes=True),
    Check("build/asan-server", "./dev build asan lockstepd lockstep", PROGRAMS, gate=True, computes=True),
    *seeds("random", "", range(1, 301), in_gate=40, per_row=300),
    *seeds("shards", "--shards 3 --time 5", range(1, 61), in_gate=10, per_row=60),
    *seeds("transactions", "--transactions", range(21, 121), in_gate=10, per_row=100),
    *seeds("mixed", "--mixed", range(1001, 1041), in_gate=10, per_row=40),
    *seeds("merge", "--merge", range(21, 221), in_gate=20, per_row=200),
    *seeds("tiering", "--mixed --tiering", range(2001, 2041), in_gate=4, per_row=40),
    *seeds("damage", "--scenario damage-random", range(21, 421), in_gate=20, per_row=400),
    *seeds("damage-five", "--scenario damage-random-five", range(21, 221), in_gate=5, per_row=200),
    *seeds("half-broken", "--scenario half-broken", range(21, 421), in_gate=30, per_row=400),
    *seeds("half-broken-five", "--scenario half-broken-five", range(21, 221), in_gate=5, per_row=200),
    *seeds("all-slow", "--scenario all-slow", range(21, 221), in_gate=8, per_row=200),
    *seeds("merged-moves", "--merge --shards 2", range(1460, 1480), in_gate=4, per_row=20),
    # slow/sim has the seeds before these.
    *seeds("scenarios", "--scenario all", range(3, 16), in_gate=1, per_row=4),
    *seeds("planted", "--planted all", range(5, 21), in_gate=1, per_row=5),
    Check("lint/changed", f"./dev lint --built {BASE}", ALL, gate=True, after="build/release", computes=True),
    Check("lint/all", "./dev lint --built", ALL, after="build/release", computes=True),  # continues from its own cache

    Check("model/quick", "./dev model", MODELS, gate=True),
    Check("faults/checkers", "./dev jepsen test", FAULTS, gate=True),
    fault_run("one-group", "--workload register --nemesis kill,partition --time 30 --seed 1", gate=True),
    fault_run("two-shards", "--shards 2 --workload append --time 20 --rate 300 --seed 1", gate=True),
    fault_run("damage", "--workload ledger --nemesis damage --nodes 3 --time 40 --rate 300 --seed 1", gate=True),
    fault_run("tiering", "--shards 2 --workload append --time 20 --rate 300 --seed 1 "
                         "--node-flags '--tier-dir /var/tmp --tier-size 64mb --tier-spill-all yes'"),
    fault_run("memcached", "--shards 2 --workload memcached --time 20 --rate 300 --seed 1", gate=True),
    release_run("last", f"upgrade --from {RELEASES[-1]} --topology plain", gate=True),
    behaviour_run("quick", "--suite server --suite cli --quick --part 1/6", gate=True),
    release_run("habits", "habits", gate=True),
    Check("asan/server", SANITIZED_PART, CLUSTERS, gate=True, after="build/asan-server"),
    Check("bare/13-demo", "./dev bare demo", TESTS, gate=True, needs=(NAMESPACES,),
          gate_needs=change_of("the build or its packages", BUILD_FILES)),

    *(Check(f"build/{preset}", f"./dev build {preset}", CODE) for preset in ("clang", "debug", "asan", "tsan")),
    Check("build/fuzz", "./dev build fuzz $(basename -s .c tests/fuzz/fuzz_*.c)", CODE),
    Check("asan/unit", "./dev test --preset asan unit fuzz conformance", TESTS, after="build/asan"),
    *clusters("asan/quick", "--preset asan", "asan", parts=2),
    *clusters("asan/slow", "--preset asan --slow", "asan", parts=4),
    *(release_run(version, f"upgrade --from {version}") for version in RELEASES),
    release_run("walk", "walk"),
    release_run("secured", "secured"),
    release_run("repository", "repository"),
    release_run("ledger", "ledger"),
    release_run("topology", "topology"),
    release_run("log", "log"),
    release_run("damage", "damage"),
    behaviour_run("files", "--suite files"),
    *(behaviour_run(f"{suite}/{part}", f"--suite {suite} --part {part}/8") for suite in ("server", "cli")
      for part in range(1, 9)),
    Check("model/deep", "./dev model --deep", MODELS),
    Check("fuzz", "./dev fuzz 15", FUZZERS, after="build/fuzz"),
    Check("soak", "./dev soak --seed 1", SOAK),
    *(Check(f"memory-limit/{seed}", f"LOCKSTEP_TEST_SEEDS={seed} {DRAWN_WRITES}", CLUSTERS, after="build/release")
      for seed in range(2, 8)),
    Check("compressed", "python3 tests/conformance/run.py --compress --seed 2", CLUSTERS, after="build/release"),
    Check("tiering/conformance", f"{SPILL_ALL} python3 tests/conformance/run.py", CLUSTERS, after="build/release"),
    Check("memcached/one-group", f"{MEMCACHED_STREAMS} --seed 3", CLUSTERS, after="build/release"),
    Check("memcached/shards", f"{SPILL_ALL} {MEMCACHED_STREAMS} --shards 2 --compress --seed 4", CLUSTERS,
          after="build/release"),
    Check("clients", "python3 tests/conformance/run.py --clients", CLUSTERS, after="build/release"),
    Check("memcached/clients", "python3 tests/conformance/memcached_clients.py", CLUSTERS, after="build/release",
          needs=(DEBIAN, MICROMAMBA)),

    *(kubernetes_run(path.stem.replace("_", "/", 1), path.stem + ".") for path in CHART_TESTS),
    kubernetes_run("operator", "operator_"),
    kubernetes_run("terraform", "terraform_", TOFU),

    *(machine_run(name) for name in ("install", "tarball", "hosts", "service", "memory", "sockets", "power")),
    machine_run("upgrade", HISTORY),
    machine_run("compose", MICROMAMBA),

    bare_run("13-test", "test unprivileged container"),  # in one row, they share a root and a build
    bare_run("12", "--debian 12 --user demo test"),
    bare_run("dockerfile", "dockerfile"),
    Check("tarball", "./dev package test-tarball", CLUSTERS, after="build/release", needs=(NAMESPACES,)),
    Check("build/pgo", f"{WITHOUT_CCACHE} ./dev build --programs pgo lockstepd lockstep manual manual_sync", CLUSTERS),
    Check("pgo", f"{WITHOUT_CCACHE} ./dev test --preset pgo", CLUSTERS, after="build/pgo"),
    Check("package", f"{WITHOUT_CCACHE} ./dev package test", CLUSTERS, after="build/pgo", needs=(NAMESPACES, KUBERNETES)),

    Check("tsan/threads", THREADED_PART, CLUSTERS, after="build/tsan"),
    Check("tsan/unit", "./dev test --preset tsan unit conformance", TESTS, after="build/tsan"),
    *clusters("tsan/quick", "--preset tsan", "tsan", parts=4),
    *clusters("tsan/slow", "--preset tsan --slow", "tsan", parts=9),
    *fault_rows(),
]
