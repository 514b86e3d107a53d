"""`lockstep restore` names the archived ledgers, and suspends them with --suspend-ledgers."""

import json
import os
from collections.abc import Sequence

from cluster import CALM, Client, Cluster, wait_for
from harness import expect, expect_equal, test
from shards import ShardedCluster, sharded_test
from test_backup import addr, run, run_json
from test_ledger_operate import as_map, wait_warnings
from test_releases import each_stored
from test_restore_shards import ALONE, both_backups
from test_shard_backup import restored
from test_shard_regions import REGIONS, tool

FLAG = "--suspend-ledgers"


def open_archived(client: Client, keys: Sequence[str]) -> None:
    for key in keys:
        client.call("LEDGER.OPEN", key, "bank", "NOFLOOR")
        client.call("LEDGER.OPEN", key, "ann")
        client.call("LEDGER.CONSUMER", "CREATE", key, "archive")


def suspended(client: Client, key: str) -> int:
    return as_map(client.call("LEDGER.INFO", key))["suspended"]


@test
def a_restored_ledger_is_suspended_until_it_is_resumed() -> None:
    with Cluster(1, flags=CALM) as cluster, cluster.leader().client() as old:
        backup = os.path.join(cluster.dir, "backup")
        open_archived(old, ["books"])
        old.call("LEDGER.OPEN", "plain", "ann")
        old.call("LEDGER.TRANSFER", "books", "hold", "bank", "ann", 5, "PENDING", 3)
        length = old.call("XLEN", "books")
        run("backup", backup, "--addr", addr(cluster))
        wait_for(lambda: old.call("XLEN", "books") > length, what="the hold to time out in the old cluster")
        with restored(backup, [3], options=[FLAG]) as (new,), new.leader().client() as client:
            expect_equal([suspended(client, "books"), suspended(client, "plain")], [1, 0], "suspensions")
            refusal, = client.pipeline([("LEDGER.TRANSFER", "books", "early", "bank", "ann", 1)])
            expect(isinstance(refusal, Exception), "a client has changed the ledger")
            warning = wait_warnings(client, {"ledger-suspended"})["ledger-suspended"]
            expect("LEDGER.CONFIG books RESUME" in json.dumps(warning), "%r", warning)
            expect_equal(client.call("XLEN", "books"), length, "entries while it is suspended")
            client.call("LEDGER.CONFIG", "books", "RESUME")
            wait_for(lambda: client.call("XLEN", "books") > length, what="the hold to time out")
            wait_warnings(client, absent={"ledger-suspended"})


@test
def a_restore_names_archived_ledgers_and_all_nodes_agree() -> None:
    with Cluster(1) as cluster, cluster.leader().client() as client:
        backup = os.path.join(cluster.dir, "backup")
        client.call("SELECT", 3)
        open_archived(client, ["a\x1b[2J\n", "b" * 500, *(f"c{i}" for i in range(10))])
        run("backup", backup, "--addr", addr(cluster))
        words = ["restore", backup, "--nodes", "1=127.0.0.1:1,2=127.0.0.1:2", "--to"]
        text = run(*words, backup + "-text", "--id", 1)
        for part in ("  database 3: a\\x1b[2J\\x0a\n", "bbb...\n", "and 2 more", "ledger replay", "clients stopped"):
            expect(part in text, "%r is not in %s", part, text)
        expect(FLAG + " --id 2" in run(*words, backup + "-again", "--id", 1, FLAG), "the next command lacks the flag")
        plain, closed = run_json(*words, backup + "-1", "--id", 1), run_json(*words, backup + "-2", "--id", 1, FLAG)
        expect_equal((closed["revision"], closed["digest"]), (plain["revision"], plain["digest"]), "the old data")
        expect_equal((closed["archived_ledgers"]["count"], closed["archived_ledgers"]["suspended"]), (12, True), "ledgers")
        second = [*words, backup + "-never", "--id", 2, "--uuid", plain["uuid"]]
        expect("restored without" in run(*second, "--data", plain["data"], FLAG, code=2), "a suspended node is made")
        expect("restored with " in run(*second, "--data", closed["data"], code=2), "an open node is made")
        expect("needs --data" in run(*second, FLAG, code=2), "an unchecked node is made")
        expect(not os.path.exists(backup + "-never"), "a refused restore has written something")


@sharded_test((2, 2), regions=REGIONS, flags=CALM)
def ledgers_are_suspended_in_all_shards_and_groups(cluster: ShardedCluster) -> None:
    keys = [f"{prefix}{i}" for prefix in ("books", "us:books") for i in range(20)]
    tool(cluster, "prefix", "give", "us:", "us")
    with cluster.first.nodes[0].client() as client:
        open_archived(client, keys)
    for source in both_backups(cluster):
        with restored(source, (2, 2), REGIONS, [FLAG]) as shards, shards[0].nodes[0].client() as client:
            wait_for(lambda client=client: all(suspended(client, key) for key in keys), what="suspended ledgers")
            wait_warnings(client, {"ledger-suspended"})


@test
def the_ledgers_of_an_old_backup_can_not_be_suspended() -> None:
    for folder, _ in each_stored("shards", "0.6.0"):
        text = run("restore", folder / "backup", "--to", folder / "never", *ALONE, FLAG, code=1)
        expect("Restore without it" in text, "%s", text)
        expect(not (folder / "never").exists(), "a refused restore has written something")
