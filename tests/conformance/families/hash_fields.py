"""Random commands on fields of hashes with deadlines, which redis-server 7.0 does not have: Valkey does."""
import families
from families import hashes

KEYS = hashes.KEYS
SCAN = None
UNORDERED = []
NAMES = b"""HEXPIRE HPEXPIRE HEXPIREAT HPEXPIREAT HTTL HPTTL HEXPIRETIME HPEXPIRETIME HPERSIST HGETDEL HGETEX
HSETEX""".split()


def table(stream):
    def key():
        return stream.pick(KEYS) if stream.chance(0.95) else stream.key()

    def fields(width=1):
        n = stream.random.randint(1, 4)
        args = [x for _ in range(n) for x in [b"f%d" % stream.random.randint(0, 12), stream.value()][:width]]
        if stream.chance(0.05):
            n = stream.pick([b"0", b"-1", b"x", b"7", b"99999999999999999999"])
        return [stream.pick([b"FIELDS", b"fields"]), b"%d" % n if isinstance(n, int) else n] + args

    def expire(unit, at):
        def arguments():
            time = stream.absolute(unit == "ms") if at else stream.relative(unit == "ms")
            return [key(), time] + stream.options([b"NX", b"XX", b"GT", b"LT"], 2) + fields()
        return arguments

    def get():
        return [key()] + stream.options([b"PERSIST"], 1, times=True) + fields()

    def put():
        return [key()] + stream.options([b"KEEPTTL", b"NX", b"XX", b"FNX", b"FXX"], 2, times=True) + fields(2)

    read = lambda: [key()] + fields()
    return [
        (20, b"HEXPIRE", expire("s", False)), (20, b"HPEXPIRE", expire("ms", False)),
        (20, b"HEXPIREAT", expire("s", True)), (20, b"HPEXPIREAT", expire("ms", True)),
        (15, b"HTTL", read), (15, b"HPTTL", read), (15, b"HEXPIRETIME", read), (15, b"HPEXPIRETIME", read),
        (15, b"HPERSIST", read), (20, b"HGETDEL", read), (30, b"HGETEX", get), (40, b"HSETEX", put),
    ]


def equal(name, args, redis, lockstep):
    if name in (b"HGETEX", b"HSETEX") and args[1].upper() == b"FIELDS":
        return True  # Valkey takes a key of this name for the word
    if name in NAMES and redis[0] == lockstep[0] == "-" and b"FIELDS" not in [arg.upper() for arg in args[2:]]:
        return True  # Valkey does not look at the word
    tolerance = {b"HTTL": 60, b"HEXPIRETIME": 60, b"HPTTL": 60_000, b"HPEXPIRETIME": 60_000}.get(name)
    return tolerance is not None and families.same_length(redis, lockstep) and \
        all(a[0] == b[0] == ":" and min(a[1], b[1]) >= 0 and abs(a[1] - b[1]) <= tolerance or a == b
            for a, b in zip(redis[1], lockstep[1]))
