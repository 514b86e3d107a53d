"""Scenario "merge-outage": each of three regions is killed in turn, and session stores, rate limiters and pub/sub clients
start in the others, as plain, Sentinel and cluster clients. One of those regions restarts first. Nothing may fail."""

import os
import subprocess
import time
from typing import Any

import jobs
from cluster import PATIENCE, wait_for
from outage import Outage
from regions import REGIONS

PARTS = {"one-shard": 1, "two-shards": 2}
PREFIXES = ("sess: delete-wins", "LIMITS:", "rlflx: regional")
PROGRAMS = {"outage_clients.js": ["express-session@1.19.0", "connect-redis@10.0.0", "redis@6.4.0", "ioredis@5.11.1",
                                  "rate-limiter-flexible@11.7.1"],
            "outage_clients.py": ["limits==5.8.0", "redis==8.2.1"]}


def start_clients(args: Any, node: Any) -> None:
    wait_for(lambda: node.once("KEYS", "sess:*") is not None, what=f"{node} to serve", check=node.check_alive)
    for program, packages in PROGRAMS.items():
        place = os.path.join(args.dir, "libraries", program)
        interpreter = jobs.install_packages(place, packages, program.endswith(".py"))
        for mode in ("plain", "sentinel", "cluster"):
            began = time.monotonic()
            done = subprocess.run([interpreter, program, mode, str(node.port), str(node.sentinel_port)], cwd=jobs.HERE,
                                  env=dict(os.environ, NODE_PATH=os.path.join(place, "node_modules")), timeout=PATIENCE)
            if done.returncode != 0:
                raise AssertionError(f"{program} has failed as a {mode} client of {node}")
            print(f"    {program}, {mode}: {time.monotonic() - began:.1f} s", flush=True)


def run(args: Any, say: Any) -> int:
    parts = args.parts.split(",") if args.parts else list(PARTS)
    if set(parts) - set(PARTS):
        raise RuntimeError("the parts of this scenario are: " + " ".join(PARTS))
    for part in parts:
        with Outage(REGIONS, PARTS[part], flags=args.flag) as cluster:
            say(f"{part}: the logs are in {cluster.dir}")
            cluster.nodes[0].call("ACL", "SETUSER", "shop", "on", ">secret", "~*", "&*", "+@all")
            cluster.merge(*PREFIXES)
            for i, dead in enumerate(REGIONS):
                running, restarted = REGIONS[i - 1], REGIONS[i - 2]
                for node in cluster.of(dead, restarted):
                    node.kill()
                cluster.revive(cluster.of(restarted))
                for region in (running, restarted):
                    start_clients(args, cluster.of(region)[-1])
                print(f"  ok: {dead} is dead: all clients work in {running} and in the restarted {restarted}", flush=True)
                cluster.revive(cluster.of(dead))
                cluster.wait_whole()
    return 0
