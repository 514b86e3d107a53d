"""Random commands on strings as bitmaps."""
import reference

KEYS = [b"bits:1", b"bits:2", b"bits:3"]
SCAN = None
UNORDERED = []


def table(stream):
    def key():
        return stream.pick(KEYS) if stream.chance(0.95) else stream.key()

    def offset():
        r = stream.random.random()
        if r < 0.9:
            return b"%d" % stream.random.randint(0, 70)
        return b"%d" % stream.random.randint(0, 20000) if r < 0.97 else stream.pick([b"-1", b"x", b"4294967296", b"#1"])

    def bit():
        return stream.pick([b"0", b"1"]) if stream.chance(0.95) else stream.pick([b"2", b"-1", b"x"])

    def index():
        return b"%d" % stream.random.randint(-12, 12) if stream.chance(0.95) else stream.integer()

    def unit():
        return stream.pick([b"BIT", b"byte", b"BYTE"]) if stream.chance(0.95) else b"bogus"

    def counted():
        return [key()] + stream.pick([[], [index()], [index(), index()], [index(), index(), unit()],
                                      [index(), index(), unit(), b"x"]])

    def found():
        return [key(), bit()] + stream.pick([[], [index()], [index(), index()], [index(), index(), unit()]])

    def combined():
        newer = [b"DIFF", b"diff1", b"ANDOR", b"ONE"] * 2 if reference.since(redis=(8, 2)) else []
        return [stream.pick([b"AND", b"or", b"XOR", b"NOT", b"bogus"] + newer), key()] + \
            [key() for _ in range(stream.pick([1, 1, 2, 3] + [2, 4] * bool(newer)))]

    def kind():
        if stream.chance(0.03):
            return stream.pick([b"u64", b"i65", b"i0", b"u", b"x8", b"8"])
        return stream.pick([b"u%d" % stream.random.randint(1, 63), b"i%d" % stream.random.randint(1, 64)])

    def place():
        return b"#%d" % stream.random.randint(0, 5) if stream.chance(0.3) else offset()

    def value():
        """Redis takes numbers near the lowest one for an overflow upwards, since a difference wraps."""
        text = stream.integer()
        return b"-12345" if text[:1] == b"-" and text[1:].isdigit() and int(text) < -2**62 else text

    def fields(read_only=False):
        args = [key()]
        for _ in range(stream.random.randint(0, 4)):
            r = 0.0 if read_only and stream.chance(0.95) else stream.random.random()
            if r < 0.3:
                args += [b"GET", kind(), place()]
            elif r < 0.6:
                args += [b"SET", kind(), place(), value()]
            elif r < 0.85:
                args += [b"INCRBY", kind(), place(), value()]
            elif r < 0.98:
                args += [b"OVERFLOW", stream.pick([b"WRAP", b"SAT", b"FAIL", b"sat", b"fail"])]
            else:
                args += stream.pick([[b"OVERFLOW", b"x"], [b"GET", b"u8"], [b"bogus"]])
        return args

    return [
        (30, b"SETBIT", lambda: [key(), offset(), bit()]), (15, b"GETBIT", lambda: [key(), offset()]),
        (20, b"BITCOUNT", counted), (20, b"BITPOS", found), (15, b"BITOP", combined),
        (40, b"BITFIELD", fields), (10, b"BITFIELD_RO", lambda: fields(True)),
    ]


def equal(name, args, redis, lockstep):
    """Only Valkey counts from a start without an end."""
    return name == b"BITCOUNT" and len(args) == 3 and not reference.since(valkey=(8, 0)) and \
        redis == ("-", b"ERR syntax error")
