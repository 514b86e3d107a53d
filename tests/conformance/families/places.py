"""Random geographic commands. Members at one place would come in any order. So distances are stored elsewhere, and
nothing is moved to the keys that are searched."""
import reference

SEARCHED = [b"geo:1", b"geo:2"]
KEYS = [b"geo:distances", b"geo:copy"]
SCAN = None
UNORDERED = []


def table(stream):
    draw = stream.random.randint

    def key():
        return stream.pick(SEARCHED) if stream.chance(0.95) else stream.key()

    def member():
        return b"p%d" % draw(0, 60)

    def point():
        r = stream.random.random()
        if r < 0.5:  # near each other
            return [b"%.6f" % stream.random.uniform(10, 12), b"%.6f" % stream.random.uniform(50, 51)]
        if r < 0.95:
            return [b"%.4f" % stream.random.uniform(-180, 180), b"%.4f" % stream.random.uniform(-85, 85)]
        return stream.pick([[b"181", b"0"], [b"0", b"-86"], [b"x", b"1"]])

    def unit():
        return stream.pick([b"m", b"km", b"KM", b"mi", b"ft"]) if stream.chance(0.97) else b"parsec"

    def length():
        return stream.pick([b"0", b"1", b"10", b"50", b"200", b"3000", b"20000", b"100000", b"1e7"]) \
            if stream.chance(0.97) else stream.pick([b"-1", b"x"])

    def add():
        if stream.chance(0.05):
            return [key()] + stream.pick([[b"180", b"85.05112878", b"north"], [b"-180", b"-85.05112878", b"south"]])
        options = [x for x in (b"NX", b"XX", b"CH") if stream.chance(0.1)]
        return [key()] + options + [x for _ in range(draw(1, 6)) for x in point() + [member()]]

    def options(shows=True):
        args = [x for x in (b"WITHDIST", b"WITHHASH", b"WITHCOORD") if shows and stream.chance(0.3)]
        if stream.chance(0.5):
            args.append(stream.pick([b"ASC", b"DESC", b"asc"]))
        if stream.chance(0.3):
            args += [b"COUNT", b"%d" % draw(0, 20)] + ([b"ANY"] if stream.chance(0.4) else [])
        return args + ([b"bogus"] if stream.chance(0.02) else [])

    def store():
        if stream.chance(0.8):
            return options()
        return options(stream.chance(0.05)) + [stream.pick([b"STORE", b"STOREDIST"]), stream.pick(KEYS)]

    def polygon():
        """Sorted by distance, since the cells that are searched, and so the order of the members, are not Valkey's."""
        west, south, east, north = stream.pick([(9.5, 49.5, 12.5, 51.5), (10.5, 50.2, 11.5, 50.8), (-40, -30, 50, 55)])
        n = draw(3, 8) if stream.chance(0.95) else draw(0, 2)
        vertices = [b"%.5f" % stream.random.uniform(*ends) for _ in range(n) for ends in ((west, east), (south, north))]
        count = b"%d" % n if stream.chance(0.95) else stream.integer()
        other = stream.pick([[b"FROMLONLAT", b"1", b"1"], [b"BYRADIUS", b"1", b"m"]]) if stream.chance(0.05) else []
        parts = [[stream.cased(b"BYPOLYGON"), count] + vertices, other]
        stream.random.shuffle(parts)
        return parts[0] + parts[1] + [stream.pick([b"ASC", b"DESC"])]

    def search(shows=True):
        if reference.since(valkey=(9, 0)):
            return polygon() + [word for word in options(shows) if word != b"ANY"]
        return shape() + options(shows)

    def shape():
        center = [b"FROMMEMBER", member()] if stream.chance(0.5) else [b"FROMLONLAT"] + point()
        area = [b"BYRADIUS", length()] if stream.chance(0.5) else [b"BYBOX", length(), length()]
        return center + area + [unit()]

    members = lambda: [key()] + [member() for _ in range(draw(1, 4))]
    rows = [
        (30, b"GEOADD", add), (8, b"GEOPOS", members), (8, b"GEOHASH", members),
        (10, b"GEODIST", lambda: [key(), member(), member()] + ([unit()] if stream.chance(0.6) else [])),
        (10, b"GEORADIUS", lambda: [key()] + point() + [length(), unit()] + store()),
        (10, b"GEORADIUSBYMEMBER", lambda: [key(), member(), length(), unit()] + store()),
        (5, b"GEORADIUS_RO", lambda: [key()] + point() + [length(), unit()] + options()),
        (5, b"GEORADIUSBYMEMBER_RO", lambda: [key(), member(), length(), unit()] + options()),
        (20, b"GEOSEARCH", lambda: [key()] + search()),
        (5, b"GEOSEARCHSTORE", lambda: [stream.pick(KEYS), key()] + search(False) +
         ([b"STOREDIST"] if stream.chance(0.4) else [])),
    ]
    # Valkey's circles are not quite those of Redis: it is the reference for polygons alone.
    return [row for row in rows if reference.kind == "redis" or not row[1].startswith(b"GEORADIUS")]


def plain(reply, parse):
    """Lockstep replies coordinates as bulk strings in RESP3, too."""
    kind, value = reply
    if kind in ",$" and value is not None:
        return "$", parse(value)
    return (kind, [plain(item, parse) for item in value]) if kind == "*" and value is not None else reply


def shortest(value):
    """A script turns a double of RESP3 into a number of Lua. That loses digits which say nothing."""
    try:
        return float(value)
    except ValueError:
        return value


def equal(name, args, redis, lockstep):
    if name.startswith(b"GEO"):
        return plain(redis, bytes) == lockstep
    in_script = name.startswith(b"EVAL") and any(arg.upper().startswith(b"GEO") for arg in args)
    return in_script and plain(redis, shortest) == plain(lockstep, shortest)
