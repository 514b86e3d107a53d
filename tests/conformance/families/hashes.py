"""Random commands on hashes, small and large."""
import families
import reference

KEYS = [b"hash:1", b"hash:2", b"hash:3", b"hash:large"]
SCAN = b"HSCAN"
UNORDERED = [b"HGETALL", b"HKEYS", b"HVALS", b"HRANDFIELD", b"HSCAN"]


def table(stream):
    def key():
        return stream.pick(KEYS) if stream.chance(0.9) else stream.key()

    def field():
        r = stream.random.random()
        if r < 0.8:
            return b"f%d" % stream.random.randint(0, 12)
        return stream.pick([b"", b"with space", b"x" * 64, b"x" * 65, b"F1"]) if r < 0.9 else stream.value()

    def fields(most=4):
        return [field() for _ in range(stream.random.randint(1, most))]

    def pairs():
        if stream.chance(0.1):  # one that is large, and sometimes grows small again
            return [b"hash:large"] + [x for i in many() for x in (b"n%d" % i, b"%d" % (i * 7))]
        return [key()] + [x for name in fields() for x in (name, stream.value())]

    def removed():
        if stream.chance(0.1):
            return [b"hash:large"] + [b"n%d" % i for i in many()]
        return [key()] + fields()

    def many():
        first = stream.random.randint(0, 800)
        return range(first, first + stream.random.choice([20, 100, 300]))

    def random_field():
        args = [key()]
        if stream.chance(0.7):
            args.append(stream.integer() if stream.chance(0.2) else b"%d" % stream.random.randint(-30, 30))
            args += stream.pick([[], [], [b"WITHVALUES"], [b"withvalues"], [b"bogus"], [b"WITHVALUES", b"1"]])
        # Redis makes a reply of whatever length is asked for.
        return [b"-30" if len(a) > 6 and a.startswith(b"-") and a[1:].isdigit() else a for a in args]

    def scan():
        args = [key(), b"0" if stream.chance(0.9) else stream.pick([b"x", b"-", b"1x"]), b"COUNT", b"100000"]
        while stream.chance(0.3):
            args += stream.pick([[b"MATCH", stream.pick([b"*", b"f*", b"f[1-3]", b"n1*", b"?", b""])], [b"TYPE", b"hash"],
                                 [b"bogus"], [b"MATCH"]])
        if reference.since(redis=(7, 4), valkey=(8, 0)) and stream.chance(0.5):
            args.insert(stream.pick([2, 4]), stream.cased(b"NOVALUES"))
        return args

    one = lambda: [key(), field()]
    return [
        (60, b"HSET", pairs), (10, b"HMSET", pairs), (15, b"HSETNX", lambda: [key(), field(), stream.value()]),
        (40, b"HGET", one), (15, b"HMGET", lambda: [key()] + fields(6)), (20, b"HGETALL", lambda: [key()]),
        (10, b"HKEYS", lambda: [key()]), (10, b"HVALS", lambda: [key()]), (15, b"HLEN", lambda: [key()]),
        (15, b"HEXISTS", one), (10, b"HSTRLEN", one), (40, b"HDEL", removed),
        (30, b"HINCRBY", lambda: [key(), field(), stream.integer()]),
        (30, b"HINCRBYFLOAT", lambda: [key(), field(), stream.real()]),
        (10, b"HRANDFIELD", random_field), (10, b"HSCAN", scan),
    ]


def equal(name, args, redis, lockstep):
    if name in (b"HKEYS", b"HVALS"):
        return families.same_elements(redis, lockstep)
    if name == b"HGETALL":
        return families.same_elements(redis, lockstep, pairs=True)
    if name == b"HSCAN":
        return families.same_scan(redis, lockstep, pairs=b"NOVALUES" not in map(bytes.upper, args))
    if name == b"HRANDFIELD":
        if len(args) == 2:
            return redis[0] == lockstep[0] == "$" and (redis[1] is None) == (lockstep[1] is None)
        return families.same_length(redis, lockstep)
    return False
