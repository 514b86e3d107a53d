"""The whole life of a cluster under checked writes, without a stop: three nodes of a release, today's programs, three
regions, merge prefixes that have keys, two shards, a cut, a heal, and a backup that restores."""

import contextlib
import os
import time
from collections.abc import Callable
from typing import Any

from cluster import HOST, Node, RespError, lockstepd_path, wait_for
from growing import Growing, Shop, counting, expect_counted, expect_filled, fill
from harness import expect, expect_equal
from merge import REGIONS
from offers import run
from shards import key_in_slots
from test_shard_backup import restored

PLENTY, FEW = 1000000, 60  # units of stock:plenty, and of each key in RARE
TAGS = ["{" + key_in_slots(slots) + "}" for slots in (range(100), range(16284, 16384))]  # one for each shard
COUNTERS = ["home:" + TAGS[1], *("cart:" + tag for tag in TAGS)]
RARE = ["stock:" + tag for tag in TAGS]
SALES = "stock:plenty"


def sell_out(node: Node, key: str) -> int:
    """Sells until the node refuses; returns the number of sales."""
    with node.client() as client:
        for sold in range(FEW + 1):
            try:
                client.once("DECR", key)
            except RespError as error:
                expect(error.code in ("NOFUNDS", "TRYAGAIN"), "a sale at %r: %s", node, error)
                return sold
    raise AssertionError(f"{node} has oversold {key}")


class Walk:
    def __init__(self, stack: contextlib.ExitStack, old: str) -> None:
        self.stack = stack
        self.first = stack.enter_context(Growing(("eu", "eu", *REGIONS), 3, binary=os.path.join(old, "lockstepd")))
        self.shards = [self.first]
        self.writing = contextlib.ExitStack()
        self.shops: dict[str, list[Shop]] = {key: [] for key in (*COUNTERS, SALES)}
        self.sold = dict.fromkeys(RARE, 0)

    def open_shops(self, region: str) -> None:
        for key, shops in self.shops.items():
            write: Any = counting(key) if key != SALES else lambda _: [("DECR", SALES)]
            shops.append(self.writing.enter_context(Shop(f"{key} in {region}", self.first.region(region), write)))

    def wait_writes(self, *keys: str) -> None:
        for key in keys or self.shops:
            for shop in self.shops[key]:
                shop.wait_writes()

    def write_old_data(self) -> None:
        fill(self.first.nodes[0])
        self.first.nodes[0].call("MSET", SALES, PLENTY, *(word for key in RARE for word in (key, FEW)))
        self.open_shops("eu")

    def upgrade(self) -> None:
        self.first.binary = lockstepd_path()
        for node in self.first.founders:
            node.restart().wait_up()
            wait_for(lambda node=node: run(os.path.dirname(lockstepd_path()), "lockstep", "status", "--addr",
                                           f"{HOST}:{node.port}", check=False).returncode == 0, what="all nodes to follow")
        self.first.run("upgrade")

    def add_regions(self) -> None:
        self.first.run("region", "name", "eu")
        for region in REGIONS[1:]:
            self.first.region(region)[0].start()
            self.first.run("region", "add", region, 1)
            self.open_shops(region)

    def merge_prefixes(self) -> None:
        self.first.run("prefix", "merge", "cart:", "--yes")
        self.first.run("prefix", "merge", "stock:", "bounded", "--yes")

    def add_shard(self) -> None:
        blue = self.stack.enter_context(Growing(REGIONS, len(REGIONS), seed=self.first.nodes[0]))
        self.shards.append(blue)
        self.first.run("shard", "add", "blue", f"{HOST}:{blue.nodes[0].port}", "--yes")
        self.first.run("shard", "move", "8192-16383", "blue")

    def cut_and_heal(self) -> None:
        for shard in self.shards:
            shard.cut("asia")
        self.wait_writes(*COUNTERS[1:], SALES)
        self.first.at("eu").call("SET", "cart:cut", 1)
        for key in RARE:
            sales = [sell_out(self.first.at(region), key) for region in reversed(REGIONS)]
            expect(sales[0] > 0 and sales[0] < sum(sales) <= FEW, "sales of %d units in asia, us and eu: %r", FEW, sales)
            self.sold[key] = sum(sales)
        expect_equal(self.first.at("asia").call("GET", "cart:cut"), None, "a write from beyond the cut")
        for shard in self.shards:
            shard.heal()

    def expect_data(self, node: Node) -> None:
        expect_filled(node)
        for prefix in COUNTERS:
            expect_counted(node, prefix, self.shops[prefix])
        for key in RARE:
            expect_equal(int(node.call("GET", key)), FEW - self.sold[key], f"{key} at {node}")
        unexplained = PLENTY - int(node.call("GET", SALES)) - sum(len(shop.acked) for shop in self.shops[SALES])
        expect(0 <= unexplained <= sum(len(shop.unknown) for shop in self.shops[SALES]),
               "%s at %r is off by %d", SALES, node, unexplained)

    def converge(self) -> None:
        self.writing.close()
        expect("regions are equal" in self.first.run("check", "--wait", 60), "the regions were not compared")
        for shard in self.shards:
            for node in shard.nodes:
                self.expect_data(node)

    def restore(self) -> None:
        backup = os.path.join(self.first.dir, "backup")
        self.first.run("backup", backup)
        for shard in self.shards:
            shard.kill_all()
        with restored(backup, [len(REGIONS)] * 2, regions=REGIONS) as shards:
            for node in shards[0].nodes:
                self.expect_data(node)


def walk(old: str, report: Callable[[str], None]) -> str:
    """`old` is the directory with the programs that the cluster begins with."""
    with contextlib.ExitStack() as stack:
        w = Walk(stack, old)
        busy = [w.write_old_data, w.upgrade, w.add_regions, w.merge_prefixes, w.add_shard, w.cut_and_heal]
        with w.writing:
            for step in (*busy, w.converge, w.restore):
                began = time.monotonic()
                step()
                if step in busy:
                    w.wait_writes()
                report(f"{step.__name__.replace('_', ' ')}: {time.monotonic() - began:.1f} s")
        shops = [shop for each in w.shops.values() for shop in each]
        return f"{sum(len(shop.acked) for shop in shops)} acknowledged, {sum(len(shop.unknown) for shop in shops)} unknown"
