"""Templates for all writing commands, and the drawing of their arguments. For test_memory_limit.py.

A template is one or more commands, separated by semicolons. It counts for its last command, which the others prepare.
A word `<name>` is replaced by what the method of Arguments with that name returns. On the seed of its family, a template
must succeed. All deadlines lie far ahead, so the dataset changes only by requests.
"""

import itertools
import json
import random
from collections.abc import Callable
from typing import Any, NamedTuple

Command = list[Any]

KEY, OTHER = "drawn:key", "drawn:other"  # the two large values of a round
NEW, SPILLABLE, BALLAST = "drawn:new:", "drawn:spillable:", "ballast:"  # prefixes of keys
LIBRARY = """#!lua name=drawn
redis.register_function('put', function(k, a) return redis.call('SETRANGE', k[1], a[1], 'x') end)"""
CONSTANTS = {"<key>": KEY, "<other>": OTHER, "<seconds>": 10 ** 6, "<ms>": 10 ** 9, "<at>": 7258118400,
             "<at_ms>": 7258118400000, "<library>": LIBRARY, "<last_id>": "99999999999999-0"}


class Family(NamedTuple):
    seed: str  # makes a small value
    grow: str  # adds to it
    lines: str  # a template on each
    steps: int = 10  # how often `grow` runs for a large value

    @property
    def templates(self) -> list[str]:
        return [line.strip() for line in self.lines.strip().splitlines()]


FAMILIES = {
    "string": Family("SET <key> m", "APPEND <key> <text>", """
        APPEND <key> <text>
        APPEND <ballast> <text>
        SET <new> <text> EX <seconds>
        SET <key> <text> GET
        SETNX <new> <text>
        SETEX <new> <seconds> <text>
        PSETEX <new> <ms> <text>
        GETSET <key> <text>
        GETDEL <key>
        GETEX <ballast> EX <seconds>
        MSET <new_pairs>
        MSETNX <new_pairs>
        MSETEX <count> <new_pairs> EX <seconds>
        INCR <new>
        DECR <new>
        INCRBY <new> <unique>
        DECRBY <new> <unique>
        INCRBYFLOAT <new> 1e300
        INCREX <new> BYINT 5 EX <seconds>
        DELEX <key> IFNE absent
        DELIFEQ <key> m
        LOCK <new> PX <ms>
        GETFILL <new> PX 3600000"""),
    "bitmap": Family("SETBIT <key> 7 1", "APPEND <key> <text>", """
        SETBIT <new> <bit> 1
        SETBIT <ballast> 9000000 1
        SETRANGE <new> <offset> <element>
        SETRANGE <key> <offset> <text>
        BITFIELD <new> SET u8 <bit> 1 INCRBY i64 <bit> 5
        BITOP NOT <new> <key>
        BITOP XOR <new> <key> <other> <sources>
        BITOP OR <key> <all_ballast>"""),
    "hash": Family("HSET <key> m 1", "HSET <key> <pairs>", """
        HSET <key> <pairs>
        HSET <spillable> <pairs>
        HMSET <new> <pairs>
        HSETNX <key> <element> <text>
        HSETEX <key> EX <seconds> FIELDS <count> <pairs>
        HINCRBY <key> <element> 1
        HINCRBYFLOAT <key> <element> 1e300
        HDEL <key> <members>
        HGETDEL <key> FIELDS <count> <members>
        HGETEX <key> EX <seconds> FIELDS <count> <members>
        HEXPIRE <spillable> <seconds> FIELDS 1 m
        HPEXPIRE <key> <ms> FIELDS <count> <members>
        HEXPIREAT <key> <at> FIELDS 1 m
        HPEXPIREAT <key> <at_ms> FIELDS <count> <members>
        HEXPIRE <key> <seconds> FIELDS 1 m; HPERSIST <key> FIELDS <count> <members>"""),
    "list": Family("RPUSH <key> m n o", "RPUSH <key> <elements>", """
        RPUSH <key> <elements>
        LPUSH <new> <elements>
        RPUSHX <spillable> <elements>
        LPUSHX <key> <text>
        LINSERT <key> AFTER m <text>
        LSET <key> -1 <text>
        LPOP <spillable> <count>
        RPOP <key> <count>
        BLPOP <key> 0.001
        BRPOP <sources> 0.001
        LMPOP 1 <key> LEFT COUNT <count>
        BLMPOP 0.001 <counted_sources> RIGHT COUNT <count>
        LMOVE <key> <new> RIGHT LEFT
        BLMOVE <key> <other> LEFT RIGHT 0.001
        RPOPLPUSH <key> <spillable>
        BRPOPLPUSH <key> <new> 0.001
        LREM <key> 0 m
        LTRIM <key> 1 -2
        SORT <key> BY nosort STORE <new>
        SORT <key> ALPHA GET # GET # STORE <new>
        RPUSH <new> <indexes>; SORT <new> GET ballast:* STORE <new>"""),
    "set": Family("SADD <key> m <element>", "SADD <key> <elements>", """
        SADD <key> <elements>
        SADD <spillable> <elements>
        SREM <key> <members>
        SPOP <key> <count>
        SMOVE <key> <new> m
        SUNIONSTORE <new> <key> <other> <sources>
        SINTERSTORE <new> <key> <key>
        SDIFFSTORE <new> <key> <other>
        ZUNIONSTORE <new> 2 <key> <other>"""),
    "sorted-set": Family("ZADD <key> 0 m 0 <element>", "ZADD <key> <scored>", """
        ZADD <key> <scored>
        ZADD <spillable> <scored>
        ZINCRBY <key> 0.1 <text>
        ZREM <key> <members>
        ZPOPMIN <key> <count>
        ZPOPMAX <spillable> <count>
        BZPOPMIN <key> 0.001
        BZPOPMAX <sources> 0.001
        ZMPOP 1 <key> MIN COUNT <count>
        BZMPOP 0.001 <counted_sources> MAX COUNT <count>
        ZREMRANGEBYLEX <key> [m +
        ZREMRANGEBYRANK <key> 0 <count>
        ZREMRANGEBYSCORE <key> 0 <count>
        ZRANGESTORE <new> <key> 0 -1
        ZUNIONSTORE <new> 2 <key> <other> WEIGHTS 0.1 0.3
        ZUNIONSTORE <new> <counted_sources>
        ZINTERSTORE <new> 2 <key> <key>
        ZDIFFSTORE <new> 2 <key> <other>"""),
    "geo": Family("GEOADD <key> 0 0 m", "GEOADD <key> <places>", """
        GEOADD <key> <places>
        GEORADIUS <key> 0 0 9000 km STORE <new>
        GEORADIUSBYMEMBER <key> m 9000 km STOREDIST <new>
        GEOSEARCHSTORE <new> <key> FROMLONLAT 0 0 BYBOX 9000 9000 km ASC"""),
    "hyperloglog": Family("PFADD <key> m", "PFADD <key> <elements>", """
        PFADD <new> <elements>
        PFMERGE <new> <key> <sources>
        PFDEBUG TODENSE <spillable>"""),
    "stream": Family("XADD <key> 0-1 f v; XGROUP CREATE <key> g 0; XREADGROUP GROUP g c STREAMS <key> >; XADD <key> 0-2 f v",
                     "XADD <key> 0-* f <element>", """
        XADD <key> 0-* <pairs>
        XADD <new> IDMP <unique> <unique> * f <text>
        XREADGROUP GROUP g <element> STREAMS <key> >
        XGROUP CREATE <key> <name> 0; XREADGROUP GROUP <name> c STREAMS <key> >
        XGROUP CREATE <new> <text> $ MKSTREAM
        XGROUP CREATECONSUMER <key> g <text>
        XGROUP DELCONSUMER <key> g c
        XGROUP SETID <key> g 0
        XGROUP DESTROY <other> g
        XCLAIM <key> g <element> 0 <ids> FORCE JUSTID
        XAUTOCLAIM <key> g <element> 0 0 COUNT <count> JUSTID
        XNACK <key> g FAIL IDS <count> <ids> FORCE
        XACK <key> g <ids>
        XACKDEL <key> g IDS <count> <ids>
        XDEL <other> <ids>
        XDELEX <key> DELREF IDS <count> <ids>
        XTRIM <other> MAXLEN 1
        XSETID <other> <last_id>
        XCFGSET <key> IDMP-DURATION 86400 IDMP-MAXSIZE 10000
        XIDMPRECORD <key> <unique> <element> 0-2""", steps=5000),
    "json": Family('JSON.SET <key> $ [{"n":2,"s":"","b":true,"a":[0,1]}]', "JSON.ARRAPPEND <key> $ <objects>", """
        JSON.SET <new> $ <array>
        JSON.SET <key> $[*].s <quoted>
        JSON.MSET <key> $..s <quoted> <other> $[*].a <array>
        JSON.MERGE <key> $[*] <patch>
        JSON.STRAPPEND <key> $..s <quoted>
        JSON.ARRAPPEND <key> $[*].a <quoted>
        JSON.ARRAPPEND <spillable> $ <objects>
        JSON.ARRINSERT <key> $..a 0 <array>
        JSON.NUMINCRBY <key> $..n 0.1
        JSON.NUMMULTBY <key> $[*].n 1.1
        JSON.NUMPOWBY <key> $[*].n 2
        JSON.TOGGLE <key> $..b
        JSON.ARRPOP <key> $[*].a
        JSON.ARRTRIM <key> $..a 0 0
        JSON.CLEAR <key> $[*].*
        JSON.DEL <other> $..a
        JSON.FORGET <key> $[0]"""),
    "bloom": Family("BF.RESERVE <key> 0.000000001 100 EXPANSION 8", "BF.MADD <key> <elements>", """
        BF.RESERVE <new> 0.01 <offset>
        BF.ADD <new> <text>
        BF.MADD <key> <elements>
        BF.INSERT <new> CAPACITY <offset> ITEMS <elements>
        BF.RESERVE <new> 0.000000001 <count> EXPANSION 32768; BF.MADD <new> m n <elements>
        BF.LOADCHUNK <new> <bloom_header>"""),
    "ledger": Family("LEDGER.OPEN <key> bank NOFLOOR; LEDGER.OPEN <key> ann; LEDGER.TRANSFER <key> first bank ann 1",
                     "LEDGER.TRANSFER <key> <name> bank ann 1 DATA <memo>", """
        LEDGER.OPEN <key> <name> META <memo>
        LEDGER.TRANSFER <key> <name> <legs> DATA <memo>
        LEDGER.TRANSFER <key> <name> <legs> PENDING <seconds>; LEDGER.POST <key> <name>
        LEDGER.TRANSFER <key> <name> <legs> PENDING <seconds>; LEDGER.VOID <key> <name>
        LEDGER.SEND <key> <other> <name> bank ann 1 DATA <memo>
        LEDGER.REPLAY 1 0 0 TRANSFER <key> <name> <legs>
        LEDGER.REFUSE <key> 0 <refusals>
        LEDGER.LIMIT <key> ann 86400 COUNT <unique>
        LEDGER.STATE <key> ann NODEBIT
        LEDGER.CONFIG <key> WIDE
        LEDGER.CONSUMER CREATE <key> <name>
        LEDGER.CONSUMER CREATE <key> c; LEDGER.ACK <key> c 1 <first_entry>
        LEDGER.IMPORT <new> BEGIN; LEDGER.IMPORT <new> ADD 1 1 type ledger <accounts>; LEDGER.IMPORT <new> COMMIT
        LEDGER.DROP <other> FORCE""", steps=5000),
    "search": Family("HSET <key> t m; FT.CREATE <key> PREFIX 1 <key> SCHEMA t TEXT",
                     "HSET <document> t <words> u <words> n <unique> v <vector>", """
        HSET <document> t <words> u <words> n <unique> v <vector>
        COPY <key> <document>
        FT.CREATE <name> PREFIX 1 drawn: SCHEMA t TEXT SORTABLE u TAG n NUMERIC
        FT.CREATE <name> PREFIX 1 <key> SCHEMA v VECTOR HNSW 8 TYPE FLOAT32 DIM 4 DISTANCE_METRIC L2 M 64
        FT.CREATE <name> ON JSON SCHEMA $[*].s AS s TAG; JSON.SET <new> $ []; JSON.ARRAPPEND <new> $ <objects>
        FT.ALTER <key> SCHEMA ADD u AS <name> TEXT
        FT.ALIASADD <name> <key>
        FT.ALIASUPDATE <name> <key>
        FT.ALIASADD <name> <key>; FT.ALIASDEL <name>
        FT.DROPINDEX <other>""", steps=1000),
    "server": Family("SET <key> m; FUNCTION LOAD REPLACE <library>", "APPEND <key> <text>", """
        FUNCTION LOAD <new_library>
        FUNCTION RESTORE <libraries> REPLACE
        FUNCTION LOAD REPLACE <library>; FCALL put 1 <new> <offset>
        FUNCTION DELETE drawn
        FUNCTION FLUSH
        GETFILL <new> PX 3600000; CANCELFILLS
        SWAPDB 0 1; SWAPDB 1 0
        FLUSHDB
        FLUSHALL"""),
}
# Each round also draws some of these, for the values of its family.
ANY_TYPE = Family("SET <key> m", "", """
    COPY <key> <new>
    COPY <key> <new> DB 1
    RESTORE <new> 0 <dump>
    CHECK XX <key> COPY <key> <new>
    IDMP drawn <name> EX <seconds> COPY <key> <new>
    RENAME <key> <new>
    RENAMENX <spillable> <new>
    MOVE <key> 1
    EXPIRE <key> <seconds>
    PEXPIRE <spillable> <ms>
    EXPIREAT <ballast> <at>
    PEXPIREAT <key> <at_ms>
    EXPIRE <key> <seconds>; PERSIST <key>
    DEL <key>
    UNLINK <spillable>""")


def covered_commands() -> set[str]:
    """Named as by COMMAND, where a subcommand is `xgroup|create`."""
    last = [template.split(";")[-1].lower().split() for family in (*FAMILIES.values(), ANY_TYPE)
            for template in family.templates]
    return {"|".join(words[:n]) for words in last for n in (1, 2)}


class Arguments:
    """Fills in templates. A method that returns a list gives several arguments."""

    def __init__(self, rng: random.Random, read: Callable[..., Any], width: int, offset_max: int) -> None:
        """`read` gives the reply to a command, or None for an error. An element has at least `width` bytes."""
        self.rng, self.read, self.width, self.offset_max = rng, read, width, offset_max
        self.n_spillable = self.n_ballast = 1
        self.size = self.number = 0  # of the template that is being filled in
        self.key = KEY
        self.numbers = itertools.count(1)

    def fill_in(self, template: str, size: int, key: str = KEY) -> list[Command]:
        """Each argument or list of arguments of variable length gets about `size` bytes."""
        self.size, self.number, self.key = size, self.unique(), key
        return [[argument for word in command.split() for argument in self.replace(word)]
                for command in template.split(";")]

    def replace(self, word: str) -> list[Any]:
        if word in CONSTANTS or not word.startswith("<"):
            return [self.key if word == "<key>" else CONSTANTS.get(word, word)]
        value = getattr(self, word[1:-1])()
        return value if isinstance(value, list) else [value]

    def repeat(self, make: Callable[[], list[Any]], most: int = 10 ** 6) -> list[Any]:
        return [argument for _ in range(min(self.count(), most)) for argument in make()]

    def unique(self) -> int:
        return next(self.numbers)

    def count(self) -> int:
        return max(1, self.size // (self.width + 24))

    def name(self) -> str:
        """The same throughout a template, like `new`."""
        return f"name{self.number}"

    def new(self) -> str:
        return f"{NEW}{self.number}"

    def document(self) -> str:
        return f"{self.key}:{self.number}"

    def spillable(self) -> str:
        return f"{SPILLABLE}{self.number % self.n_spillable}"

    def ballast(self) -> str:
        return f"{BALLAST}{self.number % self.n_ballast}"

    def all_ballast(self) -> list[str]:
        return [f"{BALLAST}{i}" for i in range(self.n_ballast)]

    def indexes(self) -> list[int]:
        return [i % self.n_ballast for i in range(self.count())]

    def sources(self) -> list[str]:
        return [f"{SPILLABLE}{i}" for i in range(min(self.n_spillable, 1 + self.size // 24))]

    def counted_sources(self) -> list[Any]:
        return [len(self.sources()), *self.sources()]

    def offset(self) -> int:
        return max(1, int(self.offset_max * 2 ** -self.rng.uniform(0, 7)))

    def bit(self) -> int:
        return 8 * self.offset()

    def text(self) -> str:
        return str(self.unique()).ljust(self.size, "x")

    def element(self) -> str:
        return str(self.unique()).ljust(self.width, "x")

    def memo(self) -> str:
        return self.element()[:200]

    def elements(self) -> list[str]:
        return self.repeat(lambda: [self.element()])

    def members(self) -> list[str]:
        """The first elements that were drawn, most of which KEY has."""
        return ["m", *(str(i).ljust(self.width, "x") for i in range(1, self.count()))]

    def pairs(self) -> list[Any]:
        return self.repeat(lambda: [self.element(), 1])

    def new_pairs(self) -> list[str]:
        return self.repeat(lambda: [f"{NEW}{self.unique()}", self.element()])

    def scored(self) -> list[Any]:
        return self.repeat(lambda: [self.rng.getrandbits(20), self.element()])

    def places(self) -> list[Any]:
        return self.repeat(lambda: [self.rng.getrandbits(5), self.rng.getrandbits(5), self.element()])

    def ids(self) -> list[str]:
        return [f"0-{i + 1}" for i in range(self.count())]

    def quoted(self) -> str:
        """Wildcards multiply it, so its size is spread widely."""
        return json.dumps("x" * int(self.size ** self.rng.random()))

    def array(self) -> str:
        return json.dumps([[]] * int(self.count() ** self.rng.random()))

    def patch(self) -> str:
        return f'{{"{self.name()}":{self.quoted()}}}'

    def objects(self) -> list[str]:
        return self.repeat(lambda: [f'{{"n":2,"s":"{self.element()}","b":true,"a":[0]}}'])

    def words(self) -> str:
        return ",".join(f"w{self.unique()}" for _ in range(1 + self.size // 16))

    def vector(self) -> bytes:
        return bytes(self.rng.choices(range(60, 68), k=16))

    def legs(self) -> list[Any]:
        return self.repeat(lambda: ["AND", "bank", "ann", 1], most=16)[1:]

    def refusals(self) -> list[Any]:
        return self.repeat(lambda: [self.unique(), 1, CONSTANTS["<at_ms>"], 3, 0])

    def accounts(self) -> list[Any]:
        return self.repeat(lambda: [3, "type", "account", "name", self.unique(), "balance", 0])

    def new_library(self) -> str:
        return f"#!lua name={self.name()}\nredis.register_function('{self.name()}', function() return '{self.text()}' end)"

    def dump(self) -> bytes:
        return self.read("DUMP", KEY) or b""

    def libraries(self) -> bytes:
        return self.read("FUNCTION", "DUMP") or b""

    def bloom_header(self) -> list[Any]:
        return self.read("BF.SCANDUMP", KEY, 0) or [1, b""]

    def first_entry(self) -> bytes:
        return (self.read("XRANGE", KEY, "-", "+", "COUNT", 1) or [[b"0-0"]])[0][0]
