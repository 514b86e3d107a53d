"""Random requests in Memcached's three protocols. Knows nothing of sockets or replies.

A request that is left out, or sent only to a newer Memcached, has its reason in memcached_differences.py.
"""

import base64
import random
import struct
import time
from dataclasses import dataclass

LARGE = b"large"
VALUE_BYTES_MAX = (1 << 20) - 59 - len(LARGE)  # an item counts 59 bytes and its key, and 4 more if it has flags

ITEMS = [b"a", b"b", b"c", b"{a}b", b"caf\xc3\xa9:\xff", b"k" * 250]  # their values are never numbers
COUNTERS = [b"n", b"m", b"7"]
HUGE_COUNTER = b"huge"
LEASED = {b"page": b"", b"page2": b"R5500", b"page3": b"R7000"}
UNPRINTABLE = b"\x00 \r\n\x80"
TOO_LONG = b"k" * 251

U32, U64 = 1 << 32, 1 << 64
MONTH_S = 30 * 86400  # a greater expiry time is a Unix time
NUMBERS = [0, 1, 2, 9, 10, 99, 1000, U32 - 1, U32]
HUGE_NUMBERS = [U64 // 2 - 1, U64 // 2, U64 - 2, U64 - 1]
ODD_NUMBERS = [b"007", b"-1", b"1x", b"x", b"1.5", b"0x10", b"%d" % U64, b"9" * 30]
ODD_COUNTERS = ODD_NUMBERS + [b"", b"+5", b" 5", b"  +12", b"\t3", b"12 apples", b"4\r\n", b"5\x00x", b"+", b"0" * 30 + b"1"]
CAS = b"<the CAS>"  # each server gets its own value in this place
HEADER = struct.Struct(">BBHBBHIIQ")  # magic, opcode, key length, extras length, type, status, body length, opaque, CAS


@dataclass
class Request:
    data: bytes
    key: bytes = b""
    cas_age: int = 1  # CAS stands for the key's last (1) or last but one (2) value that the server has sent
    skipped: bytes = b""  # the data block after a bad line
    any_wording: bool = False  # of its error


class Stream:
    """`newer` adds the requests that only a Memcached from 1.6.45 on answers as Lockstep does."""

    def __init__(self, seed, newer):
        self.random = random.Random(seed)
        self.newer = newer
        self.now = int(time.time())
        self.past = (-1, -MONTH_S - 1, MONTH_S + 1, self.now - 5000)  # expiry times
        self.keys = [b""]  # by the opaque value of their request
        self.any_wording = False  # this burst may have errors whose wording depends on Memcached's version

    def burst(self):
        """Requests to be sent without waiting for replies."""
        if self.chance(0.04):  # Short replies only: a server that closes with unread input may drop its output.
            return [self.write() for _ in range(self.pick(0, 3))] + [self.closing()]
        self.any_wording = self.chance(0.2)
        return [self.request() for _ in range(self.pick(1, 2, 5, 20, 60))]

    def pick(self, *choices):
        return self.random.choice(choices)

    def chance(self, probability):
        return self.random.random() < probability

    def make(self, data, key=b"", **fields):
        return Request(data, key, self.pick(1, 1, 1, 2), **fields)

    def opaque(self, key, expires):
        """The CAS value of an item that `expires` at once is compared with no other."""
        self.keys.append(b"expired %d" % len(self.keys) if expires else key)
        return len(self.keys) - 1

    def key(self, counters=0.3):
        return LARGE if self.chance(0.015) else self.pick(*(COUNTERS if self.chance(counters) else ITEMS))

    def key_to_store(self, appends):
        return self.key(counters=0 if appends else 0.3)

    def number(self, key):
        return self.pick(*NUMBERS, *HUGE_NUMBERS * (self.newer + 2 * (key == HUGE_COUNTER)))

    def count(self):
        if self.chance(0.7):
            return self.arithmetic(self.pick(*COUNTERS * 12, *ITEMS))
        request = self.arithmetic(HUGE_COUNTER)
        request.data = self.set(HUGE_COUNTER, b"%d \0" % self.number(HUGE_COUNTER)) + request.data
        return request

    def flags(self, key, appends=False):
        if key == LARGE and appends:  # Memcached counts them for the limit, although it ignores them.
            return 0
        return self.pick(0, 0, 1, 65536, U32 // 2, U32 - 1, self.random.randrange(U32))

    def lifetime(self):
        """Lifetimes that differ at all differ by 1,000 s or more."""
        return self.pick(0, 0, 5000, 6000, MONTH_S, self.now + 8000, self.now + 2 * MONTH_S, U32 // 2 - 1)

    def expiry(self):
        return self.pick(*self.past) if self.chance(0.08) else self.lifetime()

    def value(self, key):
        if key in COUNTERS:
            return self.pick(*ODD_COUNTERS) if self.chance(0.25) else b"%d" % self.number(key)
        if key == LARGE:
            return b"x" * self.pick(1, 1, 4, *(VALUE_BYTES_MAX + more for more in (-4, -3, 0, 1, 9000)))
        if self.chance(0.2):
            return self.pick(b"", b"x\r\n", b"x\r\nEND\r\n", b"get a\r\n", b"x\x00", b"compressible." * self.pick(9, 400))
        return b"<%s>" % self.random.randbytes(self.pick(0, 3, 20, 60, 300, self.random.randrange(5000)))


class Text(Stream):
    FIRST, LAST = b"flush_all\r\n", b"version\r\n"

    def request(self):
        return self.pick(*[self.write] * 7, *[self.get] * 6, *[self.count] * 3, self.touch, self.delete, self.other)()

    def line(self, *words):
        words = [b"%d" % word if isinstance(word, int) else word for word in words if word != b""]
        if self.chance(0.95):
            return b" ".join(words) + b"\r\n"
        return self.pick(b" ", b"   ").join(words) + self.pick(b"\n", b" \r\n", b"\r\n")

    def noreply(self):
        return b"noreply" if self.chance(0.25) else b""

    def write(self):
        name = self.pick(b"set", b"set", b"add", b"replace", b"append", b"prepend", b"cas", b"cas")
        appends = name in (b"append", b"prepend")
        key = self.key_to_store(appends)
        value = self.value(key)
        cas = self.pick(*[CAS] * 8, 0, U64 - 1) if name == b"cas" else b""
        line = self.line(name, key, self.flags(key, appends), self.expiry(), len(value), cas, self.noreply())
        return self.make(line + value + b"\r\n", key)

    def get(self):
        if self.chance(0.2):
            keys = [self.key() for _ in range(self.pick(1, 1, 3))]
            return self.make(self.line(self.pick(b"gat", b"gats"), self.expiry(), *keys))
        keys = [self.key() for _ in range(self.pick(1, 1, 1, 2, 5))]
        if self.chance(0.03):
            keys += [self.pick(b"missing", *ITEMS, *COUNTERS) for _ in range(self.pick(25, 300))]
        return self.make(self.pick(b"get ", b"gets ", b"gets ") + self.line(*keys))

    def set(self, key, value):
        return self.line(b"set", key, 0, 0, len(value)) + value + b"\r\n"

    def arithmetic(self, key):
        delta = self.pick(*ODD_NUMBERS) if self.chance(0.1) else self.number(key)
        return self.make(self.line(self.pick(b"incr", b"decr"), key, delta, self.noreply()))

    def touch(self):
        return self.make(self.line(b"touch", self.key(), self.expiry(), self.noreply()))

    def delete(self):
        return self.make(self.line(b"delete", self.key(), self.pick(b"", b"", b"0"), self.noreply()))

    def other(self):
        if self.chance(0.1):
            return self.make(self.line(*self.pick([b"flush_all"], [b"flush_all", 0], [b"verbosity", 0]), self.noreply()))
        return self.incomplete() if self.any_wording else self.pick(self.bad_line, self.bad_write)()

    def bad_line(self):
        if self.chance(0.1):  # Memcached drops the replies that it has not sent yet, and mn makes it send them.
            return self.make(b"mn\r\n" + self.line(*self.pick([b"get"], [b"gets", b"a"], [b"gat", 0]), TOO_LONG))
        return self.make(self.line(*self.pick(
            [b"bogus"], [b"GET", b"a"], [b"gett", b"a"], [b"\xff\x01", b"a"], [b"gat", b"x", b"a"], [b"flush_all", b"x"],
            [b"set", b"a", 0, 0, -1], [b"set", b"a", 0, 0, b"x"], [b"set", b"a", 0, 0, U32 // 2],
            [b"touch", b"a", b"x", self.noreply()], [b"touch", TOO_LONG, 0, self.noreply()],
            [b"delete", TOO_LONG, self.noreply()], [b"incr", TOO_LONG, 1, self.noreply()])))

    def incomplete(self):
        if self.chance(0.2):  # What remains of the data block is read as a line.
            block = self.pick(b"xyz\r\n", b"xyzzy\r\n")
            return self.make(self.line(b"set", b"a", 0, 0, 2, self.noreply()) + block, any_wording=True)
        words = self.pick([], [b"g"], [b"get"], [b"gets"], [b"gat"], [b"delete"], [b"incr", b"n"], [b"touch", b"a"],
                          [b"set"], [b"set", b"a", 0, 0], [b"verbosity"], [b"mg"], [b"ms"], [b"ms", b"a"], [b"md"], [b"ma"])
        return self.make(self.line(*words), any_wording=True)

    def bad_write(self):
        name = self.pick(b"set", b"add", b"append")
        if self.chance(0.2):
            return self.make(self.line(name, b"a", 0, 0, 2, self.noreply()) + self.pick(b"xy\n\r", b"xyz\n"))
        words = self.pick([name, TOO_LONG, 0, 0, 2], [name, b"a", b"x", 0, 2], [name, b"a", -1, 0, 2],
                          [name, b"a", 0, b"1x", 2], [name, b"a", 0, b"9" * 30, 2], [b"cas", b"a", 0, 0, 2, b"x"],
                          [b"cas", b"a", 0, 0, 2, U64])
        return self.make(self.line(*words, self.noreply()), skipped=b"xy\r\n")

    def closing(self):
        return self.make(self.pick(b"quit\r\n", b"mn\r\nGET / HTTP/1.1\r\n"))  # as in bad_line


class Meta(Text):
    """With some classic commands in between."""

    def request(self):
        return self.pick(*[self.write] * 6, *[self.mg] * 6, *[self.count] * 4, *[self.lease] * 2, self.md, self.bad_meta,
                         self.mn, super().request)()

    def mn(self):
        return self.make(b"mn\r\n")

    def command(self, name, key, optional, fixed=(), value=None):
        """Takes the `fixed` flags and some of the `optional` ones, in a random order."""
        share = self.pick(0.1, 0.4, 0.8)
        optional = [flag for flag in [*optional, b"k", b"q", b"Pproxy", b"Lpath"] if flag not in fixed]
        flags = [*fixed, *(flag for flag in optional if self.chance(share))]
        if b"c" in flags or self.chance(0.3):  # The opaque value says to which key a CAS value belongs.
            flags.append(b"O%d" % self.opaque(key, any(b"T%d" % past in flags for past in self.past)))
        if name == b"ma" and b"q" in flags and not self.newer and any(flag.startswith(b"N") for flag in flags):
            flags.remove(b"q")
        if key == UNPRINTABLE:
            flags.append(b"b")
        self.random.shuffle(flags)
        flags.sort(key=lambda flag: {b"N": 0, b"T": 1}.get(flag[:1], 2))
        line = self.line(name, base64.b64encode(key) if b"b" in flags else key, b"" if value is None else len(value), *flags)
        return self.make(line if value is None else line + value + b"\r\n", key)

    def meta_key(self, key):
        return UNPRINTABLE if self.chance(0.05) else key

    def compare(self):
        return [b"C" + self.pick(*[CAS] * 8, b"0", b"%d" % (U64 - 1))] if self.chance(0.25) else []

    def ttl_flags(self):
        """Memcached's t is meaningless for an item that the same request expires."""
        if self.chance(0.7):
            return [b"t"]
        return self.pick([b"t", b"T%d" % self.lifetime()], [b"T%d" % self.expiry()])

    def write(self):
        mode = self.pick(b"", b"", b"MS", b"ME", b"MR", b"MA", b"MP")
        appends = mode in (b"MA", b"MP")
        key = self.key_to_store(appends) if appends else self.meta_key(self.key())
        optional = [b"c", b"F%d" % self.flags(key, appends), b"T%d" % self.expiry()]
        if self.newer:
            optional += [b"N%d" % self.lifetime()] + [b"s"] * (key not in COUNTERS)
        conditions, value = [mode, *self.compare()], self.value(key)
        return self.command(b"ms", key, optional, conditions if len(value) <= VALUE_BYTES_MAX - 4 else [], value)

    def mg(self):
        key = self.meta_key(self.key())
        optional = [b"c", b"f", b"u", *self.ttl_flags()] + [b"s"] * (key not in COUNTERS)
        return self.command(b"mg", key, optional, [b"v"] * self.chance(0.7) + (self.compare() if self.newer else []))

    def md(self):
        return self.command(b"md", self.meta_key(self.key()), [], self.compare())

    def arithmetic(self, key):
        if self.chance(0.1):
            return super().arithmetic(key)
        optional = [b"c", b"v", b"J%d" % self.number(key), b"D%d" % self.number(key),
                    self.pick(b"MI", b"M+", b"MD", b"M-"), *(self.ttl_flags() if key == HUGE_COUNTER else [b"t"])]
        creates = [b"N%d" % self.lifetime()] if key in COUNTERS and self.chance(0.4) else []
        return self.command(b"ma", key, optional, creates + self.compare())

    def lease(self):
        key = self.pick(*LEASED)
        if self.chance(0.6):
            return self.command(b"mg", key, [b"v", b"c", b"f", b"s", b"t"], [b"N2000", LEASED[key]])
        if self.chance(0.3):
            return self.make(self.line(b"md", key, b"Oleased"))
        return self.command(b"ms", key, [b"c", b"T%d" % self.lifetime()], [b"k", *self.compare()], self.value(key))

    def bad_meta(self):
        if self.chance(0.2):
            return self.make(self.pick(b"mz a\r\n", b"ms a x\r\n", b"ms a -1\r\n", b"ma n MX\r\n", b"ms a 2 MX\r\nxy\r\n",
                                       b"ms a 2 q\r\nxyz\n"))
        name = self.pick(b"mg", b"ms", b"md", b"ma")
        key, *flags = self.pick([b"a", b"k", b"k"], [b"a", b"Tx"], [b"a", b"T"], [b"a", b"Nx"], [b"a", b"Cx"], [b"!", b"b"],
                                [b"a", b"C%d" % U64], [b"a", b"Fx"], [b"n", b"D-1"], [b"n", b"Jx"],
                                [b"a", b"z"], [b"missing", b"O" + b"o" * 32])
        if self.any_wording:
            key, *flags = self.pick([key, *flags], [TOO_LONG], [b"a", b"z" if name == b"ms" else self.pick(b"!", b"\xff")])
        elif name == b"md":
            name = b"mg"
        block = b"xy\r\n" if name == b"ms" else b""
        line = self.line(name, key, 2 if block else b"", *flags, self.pick(b"", b"q"))
        if key == TOO_LONG:
            return self.make(line, skipped=block, any_wording=True)
        return self.make(line + block, any_wording=self.any_wording)


# Opcodes, each with its quiet form.
GET, GETK, GAT, GATK = (0x00, 0x09), (0x0C, 0x0D), (0x1D, 0x1E), (0x23, 0x24)
SET, ADD, REPLACE, APPEND, PREPEND = (0x01, 0x11), (0x02, 0x12), (0x03, 0x13), (0x0E, 0x19), (0x0F, 0x1A)
DELETE, INCREMENT, DECREMENT, QUIT, FLUSH = (0x04, 0x14), (0x05, 0x15), (0x06, 0x16), (0x07, 0x17), (0x08, 0x18)
NOOP, VERSION, TOUCH, UNKNOWN = (0x0A,), (0x0B,), (0x1C,), (0x1B, 0x30, 0xFF)


def packet(opcode, key=b"", extras=b"", value=b"", opaque=0):
    body = extras + key + value
    return HEADER.pack(0x80, opcode, len(key), len(extras), 0, 0, len(body), opaque, 0) + body


class Binary(Stream):
    FIRST, LAST = packet(FLUSH[0]), packet(*VERSION)

    def request(self):
        return self.pick(*[self.write] * 7, *[self.get] * 6, *[self.count] * 3, self.touch, self.delete, self.other)()

    def command(self, opcodes, key=b"", extras=b"", value=b"", compares=False):
        opaque = self.opaque(key, int.from_bytes(extras[-4:], "big") in self.past)
        data = packet(self.pick(opcodes[0], *opcodes), key, extras, value, opaque)
        if compares and self.chance(0.25):
            data = data[:16] + CAS + data[HEADER.size:]
        return self.make(data, key)

    def key(self, counters=0.3):
        return UNPRINTABLE if self.chance(0.05) else super().key(counters)

    def expiry(self):
        """Here it has no sign."""
        return super().expiry() % U32

    def write(self):
        opcodes = self.pick(SET, SET, SET, ADD, REPLACE, APPEND, PREPEND)
        key = self.key_to_store(opcodes in (APPEND, PREPEND))
        extras = b"" if opcodes in (APPEND, PREPEND) else struct.pack(">II", self.flags(key), self.expiry())
        value = self.value(key)
        return self.command(opcodes, key, extras, value, compares=len(value) <= VALUE_BYTES_MAX - 4)

    def get(self):
        return self.command(self.pick(GET, GETK), self.key())

    def touch(self):
        return self.command(self.pick(TOUCH, GAT, GATK), self.key(), struct.pack(">I", self.expiry()))

    def set(self, key, value):
        return self.command(SET, key, bytes(8), value).data

    def arithmetic(self, key):
        expiry = self.expiry() if key in COUNTERS and self.chance(0.7) else U32 - 1  # which creates no counter
        extras = struct.pack(">QQI", self.number(key), self.number(key), expiry)
        return self.command(self.pick(INCREMENT, DECREMENT), key, extras, compares=True)

    def delete(self):
        return self.command(DELETE, self.key(), compares=True)

    def other(self):
        if self.chance(0.1):
            return self.command(FLUSH, extras=self.pick(b"", bytes(4)))
        return self.command(self.pick(NOOP, UNKNOWN))

    def closing(self):
        return self.pick(
            self.command(QUIT), self.command(QUIT), self.command(GET), self.command(GET, b"a", bytes(4)),
            self.command(GET, b"a", value=b"x"), self.command(INCREMENT, b"n", bytes(8)), self.command(NOOP, b"a"),
            self.command(DELETE, b"a", bytes(4)), self.command(APPEND, b"a", bytes(8)), self.command(TOUCH, b"a"),
            self.command(SET, b"a"), self.make(HEADER.pack(0x80, 0, 2, 0, 0, 0, 1, 0, 0) + b"ab"),
            self.make(packet(*NOOP) + b"\x81" + packet(*NOOP)[1:]))


PROTOCOLS = {"text": Text, "meta": Meta, "binary": Binary}
