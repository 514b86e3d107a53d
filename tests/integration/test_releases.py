"""The promises to users of each release in tests/releases: what it offered is still there, and what it stored opens."""

import functools
import itertools
import json
import os
import re
import shutil
import sys
import tarfile
import tempfile
from pathlib import Path

from cleanup import cleaned_up
from cluster import HOST, ROOT, Cluster, free_ports, lockstepd_path, wait_for
from harness import expect, expect_equal, expect_error, expect_same_content, test
from postgres_server import PostgresServer
from test_backup import addr, run
from test_shard_backup import restored

RELEASES = Path(ROOT, "tests", "releases")
sys.path.insert(0, str(RELEASES))

import damage_formats  # noqa: E402
import offers  # noqa: E402
import stored  # noqa: E402
import stored_clusters  # noqa: E402
import stored_features  # noqa: E402
import stored_histories  # noqa: E402
import stored_repairs  # noqa: E402
import stored_tenants  # noqa: E402

PROGRAMS = os.path.dirname(lockstepd_path())
LEVEL_OF_HISTORIES = 10


def releases():
    """tests/releases/behaviour.py names another place, with data that today's programs have stored."""
    place = Path(os.environ.get("LOCKSTEP_TEST_RELEASES", RELEASES))
    folders = sorted(path.parent for path in place.glob("*/commit"))
    expect(folders, "no release is recorded in %s", place)
    return folders


@test
def releases_offers_are_kept():
    """Commands, options, ranges, defaults, flags, fields, routes and metrics."""
    today = offers.offers(PROGRAMS)
    promised = [(folder.name, line) for folder in releases()
                for line in (folder / "offers.txt").read_text(encoding="utf-8").splitlines()
                if not line.startswith("sync-flag ")]
    broken = [f"{version}: {line}" for version, line in promised if not offers.is_kept(line, today)]
    expect(not broken, "no longer offered:\n%s", "\n".join(broken))
    return f"{len(promised)} promises"


def abbreviations(release, today):
    """(subcommand, abbreviation, long option) for prefixes that only one of the release's long options had: the shortest,
    and those that are a whole option today. No other one can lose its meaning without them."""
    lines = (release / "offers.txt").read_text(encoding="utf-8").splitlines()
    flags = [line.split()[1:] for line in lines if line.startswith("flag ") and " --" in line]
    for command, flag in flags:
        others = [other for of, other in flags if of == command and other != flag]
        unique = [flag[:n] for n in range(len("--x"), len(flag)) if not any(other.startswith(flag[:n]) for other in others)]
        yield from ((command, prefix, flag) for prefix in unique
                    if prefix == unique[0] or f"flag {command} {prefix}" in today)


def meaning(command, prefix):
    """The option that the abbreviation stands for, or else the error. Nothing runs: an option with a value too many, or
    without its value, is an error that has the option's full name."""
    for words in ([prefix + "=1", prefix], [prefix]):  # the second: it takes a value, but not that one
        error = offers.run(PROGRAMS, "lockstep", command, *words, check=False).stderr
        if found := re.search(r"option '(\S+)' (doesn't allow|requires) an argument", error):
            return found[1]
    return error.strip()


@test
def releases_abbreviations_are_kept():
    """If a new option makes this fail, append it to later_options in cmd/lockstep/options.c."""
    today = set(offers.flags(PROGRAMS))
    promised = sorted({each for release in releases() for each in abbreviations(release, today)})
    expect(("archive", "--o", "--once") in promised, "the releases' options are not recorded")
    broken = [f"lockstep {command} {prefix} was {flag}: {now}" for command, prefix, flag in promised
              if (now := meaning(command, prefix)) != flag]
    expect(not broken, "abbreviations have lost their meaning:\n%s", "\n".join(broken))
    return f"{len(promised)} abbreviations"


def expect_answers_at(nodes, answers, what):
    """At the release's feature level, and at today's."""
    for level in ("as it was stored", "after the upgrade"):
        for node in nodes:
            for database, command, reply in answers:
                expect_equal(stored.ask(node, database, command), reply, f"{what}, {level}, at {node}: {command:.100}")
        offers.run(PROGRAMS, "lockstep", "upgrade", "--addr", f"{HOST}:{nodes[0].port}")


def history_of(node):
    return wait_for(lambda: node.status().get("history", {}).get("id"), what="the history id")


def upgrade(node):
    run("upgrade", "--addr", f"{HOST}:{node.port}")
    history_of(node)


def expect_answers(cluster, answers, what):
    node = cluster.start(flags=stored.SMALL_FILES)
    expect_answers_at([node], answers, what)
    node.kill()
    shutil.rmtree(node.dir)


def open_stored(release, kind, groups):
    """False: the release has no data of this kind."""
    cluster = Cluster(1, regions=groups[:1])
    node, folder = cluster.nodes[0], Path(cluster.dir, kind)
    with cleaned_up(cluster):
        with tarfile.open(release / "stored.tar.xz") as tar:
            tar.extractall(cluster.dir)
        if not folder.exists():
            return False
        answers = json.loads((folder / "answers.json").read_text(encoding="utf-8"))
        shutil.move(folder / "data", node.dir)
        expect_answers(cluster, answers["end"], f"{release.name} {kind}/data")
        for form, moment in (("backup", "backup"), ("archive", "end")):
            sources = [f"{group}={folder}/{group}.{form}" for group in groups] or [folder / form]
            address = "/".join([f"1={HOST}:{node.port}:{node.peer_port}", *groups[:1]])
            offers.run(PROGRAMS, "lockstep", "restore", *sources, "--to", node.dir, "--id", 1, "--nodes", address)
            expect_answers(cluster, answers[moment], f"{release.name} {kind}/{form}")
        return True


@test
def releases_stored_data_opens():
    """Data directories, backups and archives give the answers that the release gave."""
    for release in releases():
        expect(open_stored(release, "plain", ()), "%s has no stored data", release.name)


@test
def releases_stored_groups_open():
    """The same with two groups."""
    opened = [release for release in releases() if open_stored(release, "groups", stored.GROUPS)]
    expect(opened, "no release has stored groups")


def each_stored(kind, version=None):
    """The folder and the answers of each release that has this kind of data, or of that one."""
    found = False
    for release in (release for release in releases() if version in (None, release.name)):
        with (tempfile.TemporaryDirectory(prefix=release.name + "-") as scratch,
              tarfile.open(release / "stored.tar.xz") as tar):
            tar.extractall(scratch, [member for member in tar if member.name.startswith(f"./{kind}/")])
            folder = Path(scratch, kind)
            if folder.exists():
                found = True
                yield folder, json.loads((folder / "answers.json").read_text(encoding="utf-8"))
    expect(found, "no release has stored %s", kind)


@test
def releases_stored_shards_open():
    """Two shards serve all keys, and finish the move that was under way. Their backup restores into three."""
    for folder, answers in each_stored("shards"):
        with stored_clusters.shard_nodes(PROGRAMS) as nodes:
            for name, node in nodes.items():
                shutil.move(folder / name, node.dir)
                node.start()
            first, blue = nodes.values()
            for node in (first, blue):
                node.cluster.wait_serving()
            wait_for(lambda first=first: stored_clusters.shard_status(first)["moves"], what="the move to go on")
            expect_answers_at([first], answers["end"], f"{folder} during the move")
            first.call("CONFIG", "SET", "shard-move-rate", 0)
            wait_for(lambda first=first: stored_clusters.shard_status(first)["outcome"] == "done", what="the move to end")
            expect_equal([row["ranges"] for row in stored_clusters.shard_status(first)["shards"]], ["0-4095", "4096-16383"],
                         "the slots")
            expect_answers_at([blue], answers["end"], f"{folder} after the move")
        with restored(folder / "backup", [1, 1, 1]) as shards:
            expect_answers_at(shards[0].nodes, answers["backup"], f"{folder}/backup")


@test
def releases_stored_merge_prefixes_open():
    """Regions merge the writes that they had not exchanged, with the result that the release had."""
    for folder, answers in each_stored("merge"):
        with stored_clusters.regions(PROGRAMS) as cluster:
            for node in cluster.nodes:
                shutil.move(folder / node.region, node.dir)
            cluster.start()
            cluster.marks = 1000  # above the stored ones
            cluster.wait_merged("cart:")
            expect_answers_at(cluster.nodes, answers["end"], folder)
            stock = int(cluster.nodes[0].call("GET", "stock:tea"))
            expect_equal(cluster.nodes[0].call("DECRBY", "stock:tea", stock), 0, "the counter when all shares are spent")
            cluster.run("check", "--wait", 30)
        with restored(folder / "backup", [2], stored_clusters.REGIONS) as (cluster,):
            expect_answers_at(cluster.nodes, answers["backup"], f"{folder}/backup")


@test
def releases_prepared_transactions_finish() -> None:
    """Slots stay locked until the first shard is up. Then the transaction ends as it did in the release."""
    for folder, answers in itertools.chain(each_stored("committed"), each_stored("aborted")):
        with stored_clusters.shard_nodes(PROGRAMS) as nodes:
            for name, node in nodes.items():
                shutil.move(folder / name, node.dir)
            first, blue = nodes.values()
            blue.start()
            wait_for(lambda blue=blue: stored_histories.locked_slots(blue), what="locked slots")
            first.start().wait_up()
            expect_answers_at([first, blue], answers["end"], folder)
            expect_equal(first.call("DEL", *stored_histories.COUNTERS), 2, "a new transaction")


@test
def releases_repositories_restore() -> None:
    """To each of their points."""
    for folder, answers in each_stored("repository"):
        offers.run(PROGRAMS, "lockstep", "verify", folder / "repository")
        for time_ms, expected in answers.items():
            with restored(folder / "repository", [1], options=["--to-time", time_ms]) as (cluster,):
                expect_answers_at(cluster.nodes, expected, f"{folder} at {time_ms}")


@test
def releases_archives_continue() -> None:
    """Those without a history id by their last entry. After the upgrade they get the id, once."""
    for folder, answers in each_stored("plain"):
        cluster = Cluster(1, flags=stored.SMALL_FILES)
        with cleaned_up(cluster):
            shutil.move(folder / "data", cluster.nodes[0].dir)
            node = cluster.start()
            archive = functools.partial(run, "archive", folder / "archive", "--once", "--addr", addr(cluster))
            lacks_id = node.status()["feature_level"] < LEVEL_OF_HISTORIES
            expect_equal("has no history id that could prove it" in archive(), lacks_id, f"{folder}: a word of the id")
            upgrade(node)
            node.call("SET", "new", "v")
            expect_equal(history_of(node) in archive(), lacks_id, f"{folder}: a word of the adoption")
            expect("history" not in archive(), "%s is adopted twice", folder)
            with restored(folder / "archive", [1]) as (new,):
                expect_answers_at(new.nodes, [*answers["end"][1:], (0, "GET new", "b'v'")], folder)


@test
def releases_ledger_archives_continue() -> None:
    """They also give the same statement, and pass the audit. An export is imported."""
    for folder, answers in each_stored("ledger"):
        cluster = Cluster(1, flags=stored.SMALL_FILES)
        with cleaned_up(cluster):
            shutil.move(folder / "data", cluster.nodes[0].dir)
            node = cluster.start()
            ledger, archive = functools.partial(stored_histories.ledger, PROGRAMS, node), ("--archive", folder / "archive")
            expect_answers_at([node], answers["end"], folder)
            statement, memos = json.loads(answers["statement"]), {}
            for row in statement["entries"]:  # 0.4.0 showed DATA only for the first entry of an id
                row["data"] = memos.setdefault(row["id"], row["data"])
            expect_equal(json.loads(ledger(*stored_histories.STATEMENT, *archive)), statement, "the statement")
            ledger("archive", "books", folder / "archive", "--once")
            for transfer in ("trimmed", "unarchived"):
                ledger("find", "books", transfer, "--offline", *archive)
            ledger("audit", "books", *archive)
            node.call("LEDGER.DROP", "books", "FORCE")
            ledger("import", "books", folder / "export.jsonl")
            expect_answers_at([node], answers["end"], f"{folder}/export.jsonl")


@test
def releases_expiry_replays_to_the_same_digests() -> None:
    """Scripts met hash fields and ledger holds that were overdue behind a backlog."""
    for folder, answers in each_stored("expiry"):
        for time_ms, expected in answers["digests"].items():
            expect_equal(stored_histories.replay(PROGRAMS, folder / "archive", time_ms), expected, f"{folder} at {time_ms}")
        cluster = Cluster(1)
        with cleaned_up(cluster):
            shutil.move(folder / "data", cluster.nodes[0].dir)
            expect_answers(cluster, answers["end"], folder)


@test
def releases_compressed_strings_open() -> None:
    """From the data directory, the backup and the archive. They stay compressed."""
    for folder, answers in each_stored("compressed"):
        cluster = Cluster(1, flags=stored.SMALL_FILES)
        with cleaned_up(cluster):
            shutil.move(folder / "data", cluster.nodes[0].dir)
            node = cluster.start()
            expect_answers_at([node], answers["end"], folder)
            expect_equal(stored_features.compressed_strings(node), answers["compressed"]["end"], "compressed strings")
        for form, moment in (("backup", "backup"), ("archive", "end")):
            with restored(folder / form, [1]) as (new,):
                expect_answers_at(new.nodes, answers[moment], folder / form)
                expect_equal(stored_features.compressed_strings(new.nodes[0]), answers["compressed"][moment],
                             f"compressed strings of the {form}")


@test
def releases_jobs_finish() -> None:
    """A job that was past its commit point, and one in the queue. No command is repeated."""
    for folder, answers in each_stored("job"):
        expect_equal([(job["state"], job["committed"]) for job in answers["jobs"]], [("running", True), ("running", False)],
                     "the stored jobs")
        with stored_features.job_cluster(PROGRAMS) as cluster:
            for node in cluster.nodes:
                shutil.move(folder / str(node.id), node.dir)
                node.start()
            for node in cluster.nodes:
                wait_for(lambda node=node: {group["name"] for group in node.status()["groups"]} ==
                         {stored_features.JOB_REGION, *stored_features.JOB_GROUPS}, what=f"the new groups at {node}")
            for job in answers["jobs"]:
                run("job", "wait", job["job"], "--addr", addr(cluster))
            cluster.wait_serving()
            expect_equal([(job["command"], job["state"]) for job in stored_features.jobs(PROGRAMS, cluster.leader())],
                         [(job["command"], "done") for job in answers["jobs"]], "the jobs")
            expect_answers_at(cluster.nodes, answers["end"], folder)


@test
def releases_encrypted_repositories_restore() -> None:
    """To each of their points, and only with their keys."""
    for folder, answers in each_stored("encrypted"):
        keys = ["--encryption-key-file", folder / "keys"]
        expect("it is encrypted with the key" in run("verify", folder / "repository", code=4), "%s is plain", folder)
        run("verify", folder / "repository", *keys)
        expect_equal(len(answers), 2, "restore points")
        for time_ms, expected in answers.items():
            with restored(folder / "repository", [1], options=["--to-time", time_ms, *keys]) as (cluster,):
                expect_answers_at(cluster.nodes, expected, f"{folder} at {time_ms}")


@test
def releases_ledger_chains_continue() -> None:
    """The audit finds the head that the release showed, also after the archive has grown."""
    for folder, answers in each_stored("chain"):
        cluster = Cluster(1, flags=stored.SMALL_FILES)
        with cleaned_up(cluster):
            shutil.move(folder / "data", cluster.nodes[0].dir)
            node = cluster.start()
            ledger, archive = functools.partial(stored_histories.ledger, PROGRAMS, node), ("--archive", folder / "archive")
            expect_answers_at([node], answers["end"], folder)
            expect_equal(stored_features.audited_head(PROGRAMS, node, *archive), answers["head"], "the head")
            expect_equal(json.loads(ledger(*stored_histories.STATEMENT, *archive)), json.loads(answers["statement"]),
                         "the statement")
            node.call("LEDGER.TRANSFER", "books", "new", "bank", "ann", 1)
            ledger("archive", "books", folder / "archive", "--once")
            for transfer in ("t0-0", "unarchived", "new"):
                ledger("find", "books", transfer, "--offline", *archive)
            expect(stored_features.audited_head(PROGRAMS, node, *archive, "--head", answers["head"]) != answers["head"],
                   "the chain has not grown")


def each_form(kind, flags=()):
    """A node for the data directory, the backup and the archive of each release; with the form, and its answers."""
    for folder, answers in each_stored(kind):
        for form, moment in (("data", "end"), ("backup", "backup"), ("archive", "end")):
            cluster = Cluster(1, flags=[*stored.SMALL_FILES, *flags])
            node = cluster.nodes[0]
            with cleaned_up(cluster):
                if form == "data":
                    shutil.move(folder / form, node.dir)
                else:
                    run("restore", folder / form, "--to", node.dir, "--id", 1, "--nodes",
                        f"1={HOST}:{node.port}:{node.peer_port}")
                yield cluster.start(), folder / form, answers[moment]


@test
def releases_memcached_items_keep_their_flags() -> None:
    """And their CAS values."""
    (port,) = free_ports(1)
    for node, source, items in each_form("items", ["--memcached-port", port]):
        for level in ("as it was stored", "after the upgrade"):
            for key, item in stored_tenants.read_items(port, items).items():
                expect_equal(item, items[key], f"{key} of {source}, {level}")
            upgrade(node)


@test
def releases_tenants_keep_their_limits() -> None:
    """Users stay in their databases, and the settings are in force."""
    for node, source, answers in each_form("tenants"):
        expect_answers_at([node], answers, source)
        for user in ("backup",) if source.name == "backup" else ("backup", "end"):
            with node.client() as client:
                client.call("AUTH", user, "secret")
                expect_error(client, "NOPERM", "GET", "key")
                expect_error(client, "NOPERM", "SELECT", 3)
                client.call("SELECT", 5)  # by its selector, which only reads
                client.call("GET", "key")
                expect_error(client, "NOPERM", "SET", "key", "v")
                client.call("SELECT", stored_tenants.DATABASE_OF_USER[user])
                client.call("SET", "key", "v")
                if user in (source.name, "end"):  # the newest user's database has the limit
                    expect("database-limits" in expect_error(client, "OOM", "SETRANGE", "key", 2 << 20, "v"), "the limit")


@test
def releases_archived_refusals_are_replayed() -> None:
    """The replay fails if it can't read them. The refused transfer does not pay, although the money is there now."""
    for folder, answers in each_stored("refusals"):
        with restored(folder / "backup", [1]) as (cluster,), cluster.nodes[0].client() as client:
            stored_histories.ledger(PROGRAMS, cluster.nodes[0], "replay", "books", folder / "archive")
            reply = client.pipeline([answers["refused"].split()])[0]
            expect(str(reply).startswith(("NOFUNDS", "IDEXPIRED")), "%s: the retry gets %r", folder, reply)
            expect_answers_at(cluster.nodes, answers["end"], folder)


@test
def releases_mirrors_restore_small_files() -> None:
    """Each file that has a mirror is damaged before today's program first sees it."""
    for folder, answers in each_stored("mirrors"):
        cluster = Cluster(1, flags=stored.SMALL_FILES)
        node = cluster.nodes[0]
        with cleaned_up(cluster):
            shutil.move(folder / "data", node.dir)
            files = stored_repairs.mirrored_files(PROGRAMS, Path(node.dir))
            expect(len(files) >= len(stored_repairs.MIRRORED), "%s has only the mirrors of %s", folder, files)
            for path in files:
                path.write_bytes(b"damaged")
            cluster.start()
            expect_equal([path for path in files if path.read_bytes() == b"damaged"], [], "files that are still damaged")
            expect_equal(int(node.info()["damaged_files"]), len(files), "the damage that the node has found")
            expect_equal(int(node.info()["rehearsal_time"]), answers["rehearsal_ms"] // 1000, "the node's last rehearsal")
            expect_answers_at([node], answers["end"], folder)
        expect_equal(stored_repairs.rehearsal_ms(PROGRAMS, folder / "repository"), answers["rehearsal_ms"],
                     "the repository's last rehearsal")


@test
def releases_reused_segments_are_no_damage() -> None:
    """Old records follow the end of the log."""
    for folder, answers in each_stored("reused"):
        cluster = Cluster(1, flags=damage_formats.FLAGS)
        with cleaned_up(cluster):
            shutil.move(folder / "data", cluster.nodes[0].dir)
            expect_answers_at([cluster.start()], answers["end"], folder)
            expect_equal(cluster.nodes[0].info()["damaged_files"], "0", "damaged files")


@test
def releases_vote_floors_hold() -> None:
    """A majority without the acknowledged writes elects no leader. The third node ends the repair."""
    for folder, answers in each_stored("floor"):
        with stored_repairs.floor_cluster(PROGRAMS) as cluster:
            for node in cluster.nodes:
                shutil.move(folder / str(node.id), node.dir)
            damaged, _, lagging = cluster.nodes
            damaged.start()
            lagging.start()
            wait_for(lambda node=damaged: node.info()["repair"] == "waiting", what="the repair to wait for the third node")
            wait_for(lambda node=lagging: node.status()["role"] != "follower", what="an election")
            with lagging.client() as client:
                expect_error(client, "CLUSTERDOWN", "SET", "too early", "v")
            expect(stored_repairs.has_floor(damaged), "%s: the vote floor is gone", folder)
            cluster.start()
            wait_for(lambda node=damaged: not stored_repairs.has_floor(node), what="the repair to end")
            expect_answers_at(cluster.nodes, answers["end"], folder)
            expect_same_content(cluster)


@test
def releases_sync_flags_are_kept():
    """The options of lockstep-sync."""
    promised = {line for folder in releases() for line in (folder / "offers.txt").read_text(encoding="utf-8").splitlines()
                if line.startswith("sync-flag ")}
    expect(promised, "no release has recorded them")
    expect_equal(promised - set(offers.sync_flags(PROGRAMS)), set(), "no longer offered")


@test
def releases_sync_resumes_at_stored_positions():
    """Connectors to PostgreSQL send what came after their positions, and nothing again."""
    for folder, answers in each_stored("connector"):
        cluster = Cluster(1, flags=stored_clusters.FEED)
        with cleaned_up(cluster), PostgresServer() as pg:
            shutil.move(folder / "data", cluster.nodes[0].dir)
            node = cluster.start()
            expect_answers_at([node], answers["end"], folder)
            pg.sql((folder / "database.sql").read_text(encoding="utf-8"))
            pg.sql("UPDATE carts SET value = 'not sent again' WHERE key = 'cart:sent'")
            for words in stored_clusters.CONNECTORS:
                stored_clusters.connect(PROGRAMS, node, pg, words)
            expect_equal(pg.sql("SELECT key, value FROM carts ORDER BY key"),
                         [("cart:changed", "2"), ("cart:new", "2"), ("cart:sent", "not sent again")], "the keys")
            expect_equal(pg.sql("SELECT transfer_id, amount FROM journal WHERE amount > 0 ORDER BY n"),
                         [("sent", "10"), ("new", "20")], "the journal")
