"""Scenario "cost": how the cost of each command on keys grows with the data, directly and in a script, beside Valkey.

Each server is measured with 1,000 and with --elements keys, beside one value of each type with as many elements. The cost
is the CPU time of the server's main thread; Lockstep runs as one node, without snapshots.
Commands whose cost grows more than three times as fast as the peer's are listed; the exit code is 1 if one has no reason."""

import os
import socket
import time
from collections.abc import Callable
from typing import Any

from cluster import HOST, Client
from values import Own, Peer, find_peer

SMALL = 1000
FACTOR = 3
NOISE_US = 3.0  # smaller costs count as this one
CHUNK = 5000  # elements that one script adds
FILL = """for i = tonumber(ARGV[1]), tonumber(ARGV[2]) do
    local m = string.format('%07d', i)
    redis.call('SET', 'k' .. m, m)
    redis.call('HSET', 'hash', m, i)
    redis.call('RPUSH', 'list', m)
    redis.call('SADD', 'set', m)
    redis.call('ZADD', 'zset', i, m)
    redis.call('GEOADD', 'geo', i % 1000 / 10, math.floor(i / 1000) % 800 / 10, m)
    redis.call('XADD', 'stream', i .. '-1', 'f', m)
    redis.call('PFADD', 'hll', m)
end
redis.call('SETRANGE', 'str', ARGV[2], 'x')"""
PREPARE = ("XGROUP CREATE stream g 0; XREADGROUP GROUP g c COUNT 100 STREAMS stream >; SADD few 0000500 x; "
           "ZADD zfew 1 0000500; SET n 1; SET word abc")
# A command. What follows ";" takes its change back, and is measured with it. What precedes "=>" is not measured.
ROWS = """
GET str|SET n 1|SETNX str x|SETEX e 999 x|PSETEX e 999000 x|GETSET n 1|GETDEL t; SET t x|GETEX n PERSIST|MGET n word
MSET n 1|MSETNX str x|MSETEX 1 e x EX 999|APPEND str x|STRLEN str|SETRANGE str 500 y|GETRANGE str 500 510|SUBSTR str 5 9
LCS word word|INCR n|DECR n|INCRBY n 2|DECRBY n 2|INCRBYFLOAT f 1.5|DELIFEQ str x
BITCOUNT str|BITCOUNT str 5 9|BITFIELD str INCRBY u8 80 1|BITFIELD_RO str GET u8 80|BITOP NOT tmp str|BITPOS str 1
GETBIT str 99|SETBIT str 99 1; SETBIT str 99 0|PFADD hll x|PFCOUNT hll|PFMERGE tmp hll
COPY hash tmp => DEL tmp|COPY hash tmp => UNLINK tmp|COPY hash tmp => SET tmp x|EXISTS hash|TYPE hash|TOUCH hash
EXPIRE hash 999; PERSIST hash|PEXPIRE str 999000; PERSIST str|EXPIREAT list 9999999999; PERSIST list
PEXPIREAT zset 9999999999000; PERSIST zset|PERSIST hash|TTL hash|PTTL hash|EXPIRETIME hash|PEXPIRETIME hash
RENAME hash tmp; RENAME tmp hash|RENAME str tmp; RENAME tmp str|RENAMENX hash list|COPY hash tmp REPLACE|COPY str tmp REPLACE
MOVE hash 1; SELECT 1; MOVE hash 0; SELECT 0|DUMP list|SORT list LIMIT 0 5|SORT_RO list BY nosort LIMIT 0 5
RANDOMKEY|KEYS nothing*|SCAN 0|DBSIZE|SWAPDB 0 1; SWAPDB 0 1|OBJECT ENCODING hash|OBJECT ENCODING set|MEMORY USAGE hash
HDEL hash 0000500; HSET hash 0000500 1|HSET hash 0000500 2|HEXISTS hash x|HGET hash 0000500|HGETALL hash|HKEYS hash
HVALS hash
HINCRBY hash 0000501 1|HINCRBYFLOAT hash 0000502 1.5|HLEN hash|HMGET hash 0000500 x|HMSET hash 0000500 1|HRANDFIELD hash
HRANDFIELD hash 5|HSCAN hash 0|HSETNX hash 0000500 1|HSTRLEN hash 0000500|HGETDEL hash FIELDS 1 x; HSET hash x 1
HEXPIRE hash 999 FIELDS 1 0000500|HPEXPIRE hash 999000 FIELDS 1 0000500|HEXPIREAT hash 9999999999 FIELDS 1 0000500
HPEXPIREAT hash 9999999999000 FIELDS 1 0000500|HTTL hash FIELDS 1 0000500|HPTTL hash FIELDS 1 0000500
HEXPIRETIME hash FIELDS 1 0000500|HPEXPIRETIME hash FIELDS 1 0000500|HGETEX hash EX 999 FIELDS 1 0000500
HSETEX hash EX 999 FIELDS 1 0000500 1|HPERSIST hash FIELDS 1 0000500
LINDEX list 500|LINSERT list AFTER 0000005 x; LREM list 1 x|LREM list 0 x|LLEN list|LMOVE list list LEFT RIGHT
RPOPLPUSH list list|BLMOVE list list LEFT RIGHT 0|BRPOPLPUSH list list 0|LPUSH list 1; LPOP list|RPUSH list 1; RPOP list
LPOP list; LPUSH list 1|RPOP list; RPUSH list 1|LPUSHX list 1; LPOP list|RPUSHX list 1; RPOP list
LMPOP 1 list LEFT; LPUSH list 1
BLPOP list 0; LPUSH list 1|BRPOP list 0; RPUSH list 1|BLMPOP 0 1 list LEFT; LPUSH list 1|LPOS list 0000500
LRANGE list 500 505
LSET list 600 1|LTRIM list 1 -1; LPUSH list 1
SADD set x; SREM set x|SREM set x|SCARD set|SDIFF few set|SDIFFSTORE tmp few set|SINTER set few|SINTERCARD 2 set few
SINTERSTORE tmp set few|SISMEMBER set x|SMEMBERS set|SMISMEMBER set x y|SMOVE few set x; SMOVE set few x|SRANDMEMBER set
SRANDMEMBER set 5|SSCAN set 0|SUNION set few|SUNIONSTORE tmp set few|COPY set tmp => SPOP tmp|COPY set tmp => SPOP tmp 5
ZADD zset 5.5 x; ZREM zset x|ZREM zset x|ZCARD zset|ZCOUNT zset -inf +inf|ZDIFF 2 zfew zset|ZDIFFSTORE tmp 2 zfew zset
ZINCRBY zset 1 0000500; ZINCRBY zset -1 0000500|ZINTER 2 zset zfew|ZINTERCARD 2 zset zfew|ZINTERSTORE tmp 2 zset zfew
ZLEXCOUNT zset - +|ZMSCORE zset 0000500|ZSCORE zset 0000500|ZRANDMEMBER zset|ZRANDMEMBER zset 5|ZRANGE zset 500 505
ZRANGEBYLEX zset [0000500 [0000505|ZRANGEBYSCORE zset 500 +inf LIMIT 0 5|ZRANGESTORE tmp zset 500 505|ZRANK zset 0000500
ZREVRANGE zset 500 505|ZREVRANGEBYLEX zset [0000505 [0000500|ZREVRANGEBYSCORE zset 505 500|ZREVRANK zset 0000500|ZSCAN zset 0
ZREMRANGEBYLEX zset [0000500 [0000500; ZADD zset 500 0000500|ZREMRANGEBYSCORE zset 500 500; ZADD zset 500 0000500
ZREMRANGEBYRANK zset 0 0; ZADD zset 1 0000001|ZPOPMIN zset; ZADD zset 1 0000001|BZPOPMIN zset 0; ZADD zset 1 0000001
ZMPOP 1 zset MIN; ZADD zset 1 0000001|BZMPOP 0 1 zset MIN; ZADD zset 1 0000001|ZPOPMAX zset; ZADD zset 1e9 z
BZPOPMAX zset 0; ZADD zset 1e9 z|ZUNION 2 zset zfew|ZUNIONSTORE tmp 2 zset zfew
GEOADD geo 5 5 x; ZREM geo x|GEODIST geo 0000500 0000501|GEOHASH geo 0000500|GEOPOS geo 0000500|GEORADIUS geo 50 0 1 km
GEORADIUS_RO geo 50 0 1 km|GEORADIUSBYMEMBER geo 0000500 1 km|GEORADIUSBYMEMBER_RO geo 0000500 1 km
GEOSEARCH geo FROMLONLAT 50 0 BYBOX 1 1 km|GEOSEARCHSTORE tmp geo FROMLONLAT 50 0 BYRADIUS 1 km
XLEN stream|XRANGE stream 500 505|XREVRANGE stream 505 500|XREAD COUNT 5 STREAMS stream 500|XPENDING stream g
XCLAIM stream g c 0 50-1|XAUTOCLAIM stream g c 0 50 COUNT 5|XINFO STREAM stream|XINFO GROUPS stream|XINFO CONSUMERS stream g
XGROUP CREATE stream h 500; XGROUP DESTROY stream h|XREADGROUP GROUP g c COUNT 1 STREAMS stream >; XGROUP SETID stream g 500
XACK stream g 999-9|XDEL stream 999-9|XADD stream * f v; XTRIM stream MAXLEN 99999999|XTRIM stream MINID 1
XSETID stream 99999999999999-0|PUBLISH channel x|SPUBLISH channel x
"""
# Why the cost of the rows that begin so may grow faster.
REASONS = {
    ("RENAME str",): "a string lies behind its name in one block, so RENAME copies it, and hashes it for the digest",
    ("COPY str", "BITOP"): "linear in both servers; the result gets new pages from the kernel, and is hashed for the digest",
    ("BITPOS str 1 (script)", "BITCOUNT str (script)"): "a script first copies the range that the command may read",
    ("HGETALL hash (script)", "HKEYS hash (script)", "HVALS hash (script)", "SMEMBERS set (script)",
     "SUNION set few (script)", "ZUNION 2 zset zfew (script)"):
        "linear in both servers; Lockstep is the faster one with few elements",
}
# Executes the commands in ARGV, each after the number of its words.
SCRIPT = """local at = 1
while at < #ARGV do
    redis.call(unpack(ARGV, at + 1, at + ARGV[at]))
    at = at + ARGV[at] + 1
end"""
END = b"the end of the replies"

Costs = dict[tuple[str, bool], float | None]


def rows() -> list[str]:
    return ROWS.strip().replace("\n", "|").split("|")


def commands_of(text: str) -> list[list[str]]:
    return [command.split() for command in text.split(";") if command.strip()]


class Meter:
    """Sends commands to a server, and reads its CPU time."""

    def __init__(self, server: Any) -> None:
        self.pid = server.process.pid
        self.client = Client(server.port, timeout=600)
        self.raw = socket.create_connection((HOST, server.port), 600)
        self.sha = self.client.call("SCRIPT", "LOAD", SCRIPT)

    def close(self) -> None:
        self.client.close()
        self.raw.close()

    def fill(self, elements: int) -> None:
        for first in range(1, elements + 1, CHUNK):
            self.client.call("EVAL", FILL, 0, first, min(elements, first + CHUNK - 1))
        for command in commands_of(PREPARE):
            self.client.call(*command)

    def cpu_us(self) -> float:
        with open(f"/proc/{self.pid}/schedstat") as file:
            return int(file.read().split()[0]) / 1000

    def wait_until_idle(self) -> None:
        """What earlier commands have deleted is freed in the background."""
        for _ in range(1000):
            before = self.cpu_us()
            time.sleep(0.01)
            if self.cpu_us() - before < 300:
                return

    def spend(self, request: bytes, times: int) -> float | None:
        """CPU time of one request in a pipeline. None: it is refused. The replies are not parsed."""
        before, head, tail = self.cpu_us(), b"", b""
        self.raw.sendall(request * times + Client.encode("ECHO", END))
        while not tail.endswith(END + b"\r\n"):
            data = self.raw.recv(1 << 20)
            if not data:
                raise ConnectionError("the server has closed the connection")
            head, tail = head or data, (tail + data)[-64:]
        return None if head.startswith(b"-") else (self.cpu_us() - before) / times

    def cost(self, row: str, scripted: bool) -> float | None:
        setup, _, measured = row.rpartition("=>")
        commands = commands_of(measured)
        if scripted:
            request = Client.encode("EVALSHA", self.sha, 0, *(word for c in commands for word in [len(c), *c]))
        else:
            request = b"".join(Client.encode(*command) for command in commands)
        for command in [["DEL", "tmp"], *commands_of(setup), ["SET", "n", "1"]]:
            self.client.call(*command)
        self.wait_until_idle()
        first = self.spend(request, 1)
        if first is None or setup or first > 50000:
            return first
        times = max(1, min(200, int(20000 / max(first, 1))))
        return min(self.spend(request, times) or first for _ in range(3))


def measure(server: Any, elements: int) -> Costs:
    with server:
        meter = Meter(server)
        if isinstance(server, Own):
            meter.client.call("CONFIG", "SET", "snapshot-log-size", 0)
        meter.fill(elements)
        costs = {(row, scripted): meter.cost(row, scripted) for row in rows() for scripted in (False, True)}
        meter.close()
    return costs


def run(args: Any, say: Callable[[str], None]) -> int:
    path, directory = find_peer(args), os.path.join(args.dir, "cost")
    own = [measure(Own(directory, 1), n) for n in (SMALL, args.elements)]
    peer = [measure(Peer(path, directory), n) for n in (SMALL, args.elements)]
    say(f"CPU time in us with {SMALL} and {args.elements} elements: Lockstep, {os.path.basename(path)}; ratio of growth")
    listed: list[tuple[str, str | None]] = []
    refused = []
    for key in own[0]:
        name = key[0] + (" (script)" if key[1] else "")
        costs = [cost for each in own + peer if (cost := each[key]) is not None]
        if len(costs) < 4:
            refused.append(name)
            continue
        small, large, peer_small, peer_large = (max(cost, NOISE_US) for cost in costs)
        ratio = large / small / max(1.0, peer_large / peer_small)  # a peer that gets faster is taken as constant
        line = f"{name:<72}" + "".join(f"{cost:11.1f}" for cost in costs) + f"{ratio:8.1f}"
        say(line)
        if ratio > FACTOR and large > peer_large:
            listed.append((line, next((why for names, why in REASONS.items() if name.startswith(names)), None)))
    say(f"\nRefused by one of the servers: {', '.join(refused) or 'none'}")
    say(f"\nGrows more than {FACTOR} times as fast, and ends up slower: {len(listed)} of {len(own[0]) - len(refused)}")
    for line, reason in listed:
        say(f"{line}\n    {reason or 'NO REASON'}")
    return 0 if all(reason for _, reason in listed) else 1
