"""Records a release, and upgrades from the recorded ones. `./dev help releases` describes the commands."""

import argparse
import io
import os
import subprocess
import sys
import tarfile
import tempfile
from pathlib import Path

HERE = Path(__file__).resolve().parent
sys.path.insert(0, str(HERE.parent / "integration"))

import behaviour  # noqa: E402
import damage_formats  # noqa: E402
import differences  # noqa: E402
import habits  # noqa: E402
import ledger_upgrade  # noqa: E402
import offers  # noqa: E402
import padded_log  # noqa: E402
import repository_upgrade  # noqa: E402
import rolling  # noqa: E402
import secured_upgrade  # noqa: E402
import stored  # noqa: E402
import stored_clusters  # noqa: E402
import stored_features  # noqa: E402
import stored_histories  # noqa: E402
import stored_repairs  # noqa: E402
import stored_tenants  # noqa: E402
import topology  # noqa: E402
import walk  # noqa: E402
from cluster import ROOT  # noqa: E402

# Lines of offers.txt. Merge prefixes and the connector came with shards.
HAS_GROUPS, HAS_SHARDS = "flag backup --group", "flag restore --shard"
HAS_HISTORIES = "flag autobackup --once"  # came with transactions across shards, and archives of ledgers
HAS_ENCRYPTION = "flag backup --encryption-key-file"  # came with compression, jobs and hash chains
HAS_TENANTS = "option database-limits settable"  # came with Memcached's port, repairs and `lockstep restart`
WITHOUT_ADMISSION = "0.4.0"  # the one release whose spares answer no challenge
NEEDS = {"regions": HAS_GROUPS, "shards": HAS_SHARDS, "merge": HAS_SHARDS}


def extract(commit: str, to: Path) -> None:
    files = subprocess.run(["git", "archive", commit], cwd=ROOT, stdout=subprocess.PIPE, check=True).stdout
    with tarfile.open(fileobj=io.BytesIO(files)) as tar:
        tar.extractall(to)


def build(commit, *more):
    """Builds the programs of a commit; returns their directory."""
    source = Path(ROOT, "build", "releases", commit)
    if not source.exists():
        extract(commit, source.with_suffix(".part"))  # an interrupted run must not leave half a tree
        source.with_suffix(".part").rename(source)
    quiet = os.environ | {"CFLAGS": "-w"}  # newer compilers have new warnings, which the release takes for errors
    subprocess.run([source / "dev", "build", "release", "lockstepd", "lockstep", *more], env=quiet, check=True)
    return str(source / "build")


def anonymous(member):
    member.uid, member.gid, member.uname, member.gname = 0, 0, "", ""
    return member


def store(programs: str, folder: Path) -> set[str]:
    """Writes stored.tar.xz into the folder; returns the offers of the programs."""
    lines = offers.offers(programs)
    with tempfile.TemporaryDirectory() as made:
        stored.make(programs, made, HAS_GROUPS in lines)
        if HAS_SHARDS in lines:
            stored_clusters.make(programs, made)
        if HAS_HISTORIES in lines:
            stored_histories.make(programs, made)
        if HAS_ENCRYPTION in lines:
            stored_features.make(programs, made)
        if HAS_TENANTS in lines:
            stored_tenants.make(programs, made)
            stored_repairs.make(programs, made)
        folder.mkdir(parents=True)
        with tarfile.open(folder / "stored.tar.xz", "w:xz") as tar:
            tar.add(made, ".", filter=anonymous)
    return lines


def record(commit, prebuilt):
    commit = subprocess.run(["git", "rev-parse", "--verify", commit + "^{commit}"], cwd=ROOT, stdout=subprocess.PIPE,
                            text=True, check=True).stdout.strip()
    programs = next(iter(prebuilt.values()), None) or build(commit, "lockstep-sync")
    folder = HERE / version_of(programs)
    if folder.exists():
        sys.exit(f"{folder} exists: what a release has promised does not change")
    lines = store(programs, folder)
    (folder / "commit").write_text(commit + "\n", encoding="utf-8")
    (folder / "offers.txt").write_text("".join(line + "\n" for line in sorted(lines)), encoding="utf-8")
    print(f"recorded {folder}")


def version_of(programs):
    return offers.run(programs, "lockstepd", "--version").stdout.split()[1]


def can_go_back(old):
    """0.1.0 needs its files moved back by hand: docs/reference/older-versions.md."""
    return version_of(old) != "0.1.0"


def recorded():
    return sorted(path.parent.name for path in HERE.glob("*/commit"))


def offers_line(version: str, line: str) -> bool:
    return line in (HERE / version / "offers.txt").read_text(encoding="utf-8").splitlines()


def commit_of(version: str) -> str:
    return (HERE / version / "commit").read_text(encoding="utf-8").strip()


def programs_of(prebuilt: dict[str, str], version: str, *more: str) -> str:
    return prebuilt.get(version) or build(commit_of(version), *more)


def compare(prebuilt: dict[str, str], args: argparse.Namespace) -> int:
    version = recorded()[-1]
    release = behaviour.Release(HERE / version, lambda to: extract(commit_of(version), to),
                                lambda: programs_of(prebuilt, version, "lockstep-sync"), store)
    options = ["--jobs", args.jobs, "--part", args.part, *["--quick"] * args.quick, *(f"-k{word}" for word in args.k)]
    return behaviour.compare(release, args.suite or list(differences.SUITES), options)


def upgrade(prebuilt, versions, topologies):
    runs = [(version, name) for version in versions for name in topologies
            if name not in NEEDS or offers_line(version, NEEDS[name])]
    if not runs:
        sys.exit("these releases have none of these topologies")
    for version, name in runs:
        old = programs_of(prebuilt, version)
        print(f"ok   from {version}, {name}: {rolling.upgrade(old, name, can_go_back(old))}", flush=True)


def main():
    parser = argparse.ArgumentParser(prog="./dev releases")
    actions = parser.add_subparsers(dest="action", required=True)
    recording = actions.add_parser("record")
    recording.add_argument("commit")
    upgrading = actions.add_parser("upgrade")
    upgrading.add_argument("--from", action="append", dest="versions", choices=recorded())
    upgrading.add_argument("--topology", action="append", choices=list(rolling.TOPOLOGIES))
    comparing = actions.add_parser("behaviour")
    comparing.add_argument("--suite", action="append", choices=differences.SUITES)
    comparing.add_argument("--quick", action="store_true")
    comparing.add_argument("--part", default="1/1", metavar="K/N")
    comparing.add_argument("--jobs", default=str(min(3 * len(os.sched_getaffinity(0)), 12)), metavar="N")
    comparing.add_argument("-k", action="append", default=[], metavar="WORD")
    trying = actions.add_parser("habits")
    trying.add_argument("--from", dest="version", choices=recorded()[-2:], default=recorded()[-1])
    others = ("build", "walk", "secured", "repository", "ledger", "log", "damage", "topology")
    for action in (recording, upgrading, comparing, trying, *map(actions.add_parser, others)):
        action.add_argument("--programs", action="append", default=[], metavar="DIR")
    args = parser.parse_args()
    prebuilt = {version_of(path): os.path.abspath(path) for path in args.programs}
    if args.action == "record":
        record(args.commit, prebuilt)
    elif args.action == "behaviour":
        sys.exit(compare(prebuilt, args))
    elif args.action == "build":
        programs_of(prebuilt, recorded()[-1], "lockstep-sync")
    elif args.action == "habits":
        print(f"ok   from {args.version}: {habits.upgrade(programs_of(prebuilt, args.version), args.version)}")
    elif args.action == "walk":
        version = recorded()[-1]
        print(f"ok   from {version}: {walk.walk(programs_of(prebuilt, version), lambda line: print(line, flush=True))}")
    elif args.action == "repository":
        for version in (version for version in recorded() if offers_line(version, HAS_HISTORIES)):
            print(f"ok   from {version}: {repository_upgrade.upgrade(programs_of(prebuilt, version))}", flush=True)
    elif args.action == "ledger":
        print(f"ok   from {ledger_upgrade.RELEASE}: {ledger_upgrade.upgrade(programs_of(prebuilt, ledger_upgrade.RELEASE))}")
    elif args.action == "log":
        print(f"ok   back to {padded_log.RELEASE}: {padded_log.downgrade(programs_of(prebuilt, padded_log.RELEASE))}")
    elif args.action == "damage":
        print(f"ok   with {damage_formats.RELEASE}: {damage_formats.run(programs_of(prebuilt, damage_formats.RELEASE))}")
    elif args.action == "topology":
        print(f"ok   with {topology.RELEASE}: {topology.operate(programs_of(prebuilt, topology.RELEASE))}")
    elif args.action == "secured":
        print(f"ok   from {WITHOUT_ADMISSION}: {secured_upgrade.upgrade(programs_of(prebuilt, WITHOUT_ADMISSION))}")
    else:
        upgrade(prebuilt, args.versions or recorded(), args.topology or list(rolling.TOPOLOGIES))


if __name__ == "__main__":
    main()
