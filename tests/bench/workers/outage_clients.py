"""New clients of one region: `outage_clients.py plain|sentinel|cluster PORT SENTINEL_PORT`. Any failure ends it with 1."""

import sys
import uuid
from typing import Any

import limits
import redis

HOST = "127.0.0.1"
MODE, PORT, SENTINEL_PORT = sys.argv[1], int(sys.argv[2]), int(sys.argv[3])
OPTIONS = {"username": "shop", "password": "secret", "socket_timeout": 2}


def connect() -> Any:
    if MODE == "sentinel":
        return redis.Sentinel([(HOST, SENTINEL_PORT)]).master_for("mymaster", **OPTIONS)
    return (redis.RedisCluster if MODE == "cluster" else redis.Redis)(HOST, PORT, **OPTIONS)


def rate_limit() -> None:
    url = {"plain": f"redis://{HOST}:{PORT}", "cluster": f"redis+cluster://{HOST}:{PORT}",
           "sentinel": f"redis+sentinel://{HOST}:{SENTINEL_PORT}/mymaster"}[MODE]
    limiter = limits.strategies.FixedWindowRateLimiter(limits.storage.storage_from_string(url, **OPTIONS))
    user = str(uuid.uuid4())
    assert [limiter.hit(limits.parse("3/hour"), user) for _ in range(4)] == [True, True, True, False]
    assert any(connect().scan_iter(f"LIMITS:*{user}*"))


def messages() -> None:
    channel, client = str(uuid.uuid4()), connect()
    subscriber = client.pubsub()
    subscriber.subscribe(channel)
    assert subscriber.get_message(timeout=2)["type"] == "subscribe"
    connect().publish(channel, "hello")
    assert subscriber.get_message(timeout=2)["data"] == b"hello"


if __name__ == "__main__":
    rate_limit()
    messages()
