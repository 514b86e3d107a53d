"""Power cuts under writes."""

import argparse
import collections
import random

from disk import Disk
from harness import expect, expect_equal
from qemu import PATIENCE_S, Terminal, running

# Which share of the unflushed sectors each cut loses, and their size.
CUTS = [(1, 4096), (0.5, 512), (0.5, 4096), (0.1, 512)]
NODES = {1: "ext4", 2: "xfs", 3: "ext4", 4: "xfs", 5: "ext4", 6: "nobarrier"}  # 3 to 5 are one cluster
CLUSTERS = {"7001": "ext4", "7002": "XFS", "7003": "three nodes on both", "7006": "ext4 without flushes"}
CONTROL = "7006"
PREPARE = """
dpkg-deb --fsys-tarfile lockstep.deb | tar -x -C / ./usr/bin/lockstep ./usr/bin/lockstepd
mkdir /mnt/{ext4,xfs,nobarrier}
mkfs.ext4 -q -J size=8 /dev/vdb; mkfs.xfs -q /dev/vdc; mkfs.ext4 -q -J size=8 /dev/vdd
sync
"""
MOUNT = "mount /dev/vdb /mnt/ext4; mount -t xfs /dev/vdc /mnt/xfs; mount -o nobarrier /dev/vdd /mnt/nobarrier"
# So small that the cuts also hit snapshots and new segments.
SIZES = "--wal-segment-size 1mb --max-entry-size 256kb --snapshot-log-size 300kb --log-keep 1mb --maxmemory 200mb"


def start_nodes(shell: Terminal) -> None:
    shell.succeed(MOUNT)
    for node, place in NODES.items():
        members = [f"--member '{n} 127.0.0.1:700{n}'" for n in ((3, 4, 5) if 3 <= node <= 5 else (node,))]
        shell.succeed(f"lockstepd --id {node} --dir /mnt/{place}/{node} {SIZES} {' '.join(members)} 2>{node}.log &")
    for node in NODES:
        shell.wait_until(f"redis-cli -p 700{node} SET probe 1 | grep OK")


def write_some(shell: Terminal, cut: int, wanted: int) -> dict[str, int]:
    """Returns how many keys each port has acknowledged, while the writes go on."""
    acknowledged = dict.fromkeys(CLUSTERS, 0)
    shell.start(f"python3 client.py write {cut} {' '.join(CLUSTERS)}")
    while min(acknowledged.values()) < wanted:
        port, _, count = shell.read_line().split(":")
        acknowledged[port] = int(count)
    return acknowledged


def power(options: argparse.Namespace) -> str:
    """power cuts lose no acknowledged write on ext4 and XFS, but they do on a file system that does not flush"""
    rng, disks = random.Random(), [Disk(1000), Disk(1000), Disk(500)]
    written: list[str] = []
    totals: collections.Counter[str] = collections.Counter()
    dropped_bytes = 0
    with running("power", {"lockstep.deb": options.package}, disks, has_systemd=False) as guest:
        guest.terminals[0].succeed(PREPARE)
        start_nodes(guest.terminals[0])
        for cut, (share, sector_bytes) in enumerate(CUTS):
            acknowledged = write_some(guest.terminals[1], cut, rng.randrange(100, 300))
            for disk in rng.sample(disks[:2], 2):  # so each cut comes in the middle of a write
                disk.freeze(PATIENCE_S)
            guest.kill()
            for line in guest.terminals[1].reader:  # the last acknowledgements are the likeliest to be lost
                if line.endswith("\n"):
                    acknowledged[line.split(":")[0]] = int(line.split(":")[2])
            dropped_bytes += sum(disk.lose_cache(share, sector_bytes, rng) for disk in disks[:2])
            disks[2].lose_cache(1, sector_bytes, rng)
            totals.update(acknowledged)
            written += [f"{port}:{cut}:{count}" for port, count in acknowledged.items() if port != CONTROL]
            shell = guest.boot()
            start_nodes(shell)
            control = shell.succeed(f"python3 client.py lost {CONTROL}:{cut}:{acknowledged[CONTROL]}")
            expect_equal(control, f"{CONTROL} {acknowledged[CONTROL]}", "the port of the control, and its lost writes")
            lost = shell.succeed(f"python3 client.py lost {' '.join(written)}").splitlines()
            expect_equal(lost, [f"{word.split(':')[0]} 0" for word in written], f"ports and lost writes after cut {cut + 1}")
            shell.wait_until("lockstep check --addr 127.0.0.1:7003")
        expect(shell.succeed("find /mnt/xfs -name '*snap*'"), "the nodes have taken no snapshot")
    expect(dropped_bytes > 0, "the cuts have dropped nothing")
    counts = ", ".join(f"{totals[port]} on {name}" for port, name in CLUSTERS.items() if port != CONTROL)
    return (f"{len(CUTS)} cuts dropped {dropped_bytes} unflushed bytes, and none of the acknowledged writes: {counts}. "
            f"{CLUSTERS[CONTROL]} lost all of its {totals[CONTROL]}")
