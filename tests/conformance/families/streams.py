"""Random commands on streams. Ids are given, since two servers have two clocks.

Lockstep behaves as Redis 8.8. An older reference gets no command that it lacks, and what later versions have corrected is
not compared with it: see `shown`."""
import reference

KEYS = [b"stream:1", b"stream:2", b"stream:large"]
SCAN = None
UNORDERED = [b"XINFO", b"XPENDING"]  # they tell how long ago something was
# Its ids are far ahead of the clocks. So "*" gives the same one on both servers, and no record of IDMP expires.
FUTURE_KEY, FUTURE_MS = b"stream:future", 9 * 10**12
CREATED = b"dave"  # a consumer that never reads: Redis 7.0 creates none that gets nothing
GROUPS = [b"group", b"group", b"other"]
CONSUMERS = [b"alice", b"bob", b"carol"]
LONG_AGO = b"1000000000"
WRONG_IDS = [b"0-0", b"x", b"1-x", b"-1", b"", b"18446744073709551616"]


def has_corrections():
    """Consumers that get nothing are created, and XSETID respects deleted entries."""
    return reference.since(redis=(7, 2), valkey=(7, 2))


def has_all():
    return reference.since(redis=(8, 8))


def table(stream):
    def now():
        return getattr(stream, "stream_time", 0)

    def key():
        return stream.pick(KEYS) if stream.chance(0.95) else stream.key()

    def number(most=30):
        return stream.random.randint(0, most)

    def given():
        if stream.chance(0.04):
            return stream.pick(WRONG_IDS)
        if stream.chance(0.5):  # one of the latest entries, perhaps
            return b"%d-%d" % (max(now() - number(12), 0), stream.pick([0, 0, 0, number(5)]))
        return b"%d" % number() if stream.chance(0.3) else b"%d-%d" % (number(), number(5))

    def new():
        if stream.chance(0.15):
            return given()
        stream.stream_time = now() + stream.pick([0, 1, 1, 2])
        return b"%d-%s" % (stream.stream_time, stream.pick([b"*", b"*", b"%d" % number(5)]))

    def references():
        if not has_all():
            return []
        return stream.pick([[], [b"KEEPREF"], [b"DELREF"], [b"delref"], [b"ACKED"], [b"ACKED"]]) + \
            ([b"ACKED"] if stream.chance(0.02) else [])

    def trim():
        parts = [threshold(), references()]
        if b"ACKED" in parts[1] and parts[0][0] == b"MAXLEN" and parts[0][-1].isdigit():
            parts[0][-1] = b"0"  # otherwise Redis may stop early, at the end of one of its nodes
        stream.random.shuffle(parts)
        return parts[0] + parts[1]

    def threshold():
        return stream.pick([[b"MAXLEN", b"%d" % number()], [b"MAXLEN", b"=", b"%d" % number(9)], [b"maxlen", b"-1"],
                            [b"MINID", given()], [b"MINID", b"=", given()], [b"MAXLEN", b"x"], [b"MAXLEN"],
                            [b"MAXLEN", b"5", b"LIMIT", b"1"], [b"MAXLEN", b"1", b"MINID", b"1"], [b"LIMIT", b"1"]])

    def added():
        args = [key()]
        if stream.chance(0.1):
            args.append(b"NOMKSTREAM")
        if stream.chance(0.2):
            args += trim()
        args.append(new())
        for _ in range(stream.random.randint(1, 3)):
            args += [stream.value(), stream.value()]
        return args

    def border():
        return stream.pick([b"-", b"+", given(), given(), b"(" + given()])

    def some():
        return stream.pick([[], [], [b"COUNT", b"2"], [b"COUNT", b"0"], [b"COUNT", b"-1"], [b"COUNT"], [b"x", b"1"]])

    def read():
        options = stream.pick([[], [], [b"COUNT", b"%d" % number(4)], [b"count", b"x"], [b"BLOCK", b"-1"], [b"COUNT"],
                               [b"NOACK"]]) if stream.chance(0.5) else []
        n = stream.random.randint(1, 3)
        ids = [stream.pick([b"0", given(), given(), given(), b"$"] + [b"+"] * has_all()) for _ in range(n)]
        if has_all() and stream.chance(0.02):
            options = [b"CLAIM", b"0"]
        if has_all() and stream.chance(0.03):
            ids.pop()
        return options + [b"STREAMS"] + [key() for _ in range(n)] + ids

    def read_group():
        options = stream.pick([[], [], [], [b"COUNT", b"%d" % number(4)], [b"NOACK"], [b"COUNT", b"1", b"noack"],
                               [b"BLOCK", b"x"]])
        n = stream.pick([1, 1, 1, 2])
        ids = [stream.pick([b">", b">", b">", b">", b"0", given(), b"$"]) for _ in range(n)]
        if has_all() and stream.chance(0.4):
            options = options + [b"CLAIM", stream.pick([b"0", b"0", LONG_AGO, LONG_AGO, LONG_AGO, b"-1", b"x"])]
        if has_all() and stream.chance(0.03):
            ids[0:1] = stream.pick([[b"+"], [b">", b">"]])
        named = [b"GROUP", stream.pick(GROUPS), stream.pick(CONSUMERS)] if stream.chance(0.98) else []
        return named + options + [b"STREAMS"] + [key() for _ in range(n)] + ids

    def ids():
        return [given() for _ in range(stream.random.randint(1, 4))]

    def group():
        name = [key(), stream.pick(GROUPS)]
        position = [stream.pick([b"0", b"0", b"0", b"$", b"$", given(), given(), b"-", b"+"])]
        read = stream.pick([[], [], [b"ENTRIESREAD", stream.pick([b"0", b"3", b"-1", b"-2", b"x"])], [b"x"]])
        return stream.pick([
            [b"CREATE"] + name + position + stream.pick([[], [b"MKSTREAM"]]) + read,
            [b"CREATE"] + name + position + [b"MKSTREAM"], [b"SETID"] + name + position + read,
            [b"CREATECONSUMER"] + name + [stream.pick(CONSUMERS + [CREATED]) if has_corrections() else CREATED]] +
            ([[b"DELCONSUMER"] + name + [stream.pick(CONSUMERS + [CREATED])], [b"DESTROY"] + name,
              [b"HELP"], [b"bogus"]]
             if stream.chance(0.3) else []))

    def pending():
        idle = stream.pick([[], [], [b"IDLE", b"0"], [b"IDLE", LONG_AGO], [b"idle", b"x"]])
        wide = idle + [border(), border(), b"%d" % number(9)] + stream.pick([[], [], [stream.pick(CONSUMERS)]])
        return [key(), stream.pick(GROUPS)] + stream.pick([[], wide, idle + [b"-", b"+", b"10"], idle])

    def claim():
        options = []
        while stream.chance(0.4):
            options += stream.pick([[b"FORCE"], [b"JUSTID"], [b"RETRYCOUNT", b"%d" % number()], [b"LASTID", given()],
                                    # What CLAIM takes first must not depend on how long commands take.
                                    [b"IDLE", b"0" if has_all() else b"5"], [b"TIME", b"%d" % number(2)],
                                    [b"idle", b"x"], [b"IDLE", b"-1"], [b"TIME"]])
        return [key(), stream.pick(GROUPS), stream.pick(CONSUMERS), stream.pick([b"0", b"0", b"-1", LONG_AGO, b"x"])] + \
            ids() + options

    def autoclaim():
        options = stream.pick([[], [], [b"COUNT", b"%d" % number(4)], [b"JUSTID"], [b"COUNT"], [b"count", b"1", b"justid"]])
        return [key(), stream.pick(GROUPS), stream.pick(CONSUMERS), stream.pick([b"0", b"0", LONG_AGO, b"x"]),
                stream.pick([b"0", b"-", border()])] + options

    def set_id():
        options = stream.pick([[], [], [b"ENTRIESADDED", b"%d" % number(200)], [b"MAXDELETEDID", given()], [b"x", b"1"]])
        if has_corrections():
            return [key(), stream.pick([given(), b"%d" % now()])] + options
        return [key(), stream.pick([b"x", b"%d" % (max(now(), 30) + 1)])] + options  # above all that were deleted

    def counted_ids():
        some_ids = ids()
        count = stream.pick([b"0", b"x", b"1", b"9"]) if stream.chance(0.05) else b"%d" % len(some_ids)
        return [b"IDS", count] + some_ids if stream.chance(0.98) else some_ids

    def deletion():
        return references() + counted_ids() if stream.chance(0.8) else counted_ids() + references()

    def release():
        options = stream.pick([[], [], [], [b"FORCE"], [b"force", b"RETRYCOUNT", b"%d" % number()], [b"RETRYCOUNT", b"3"]])
        if stream.chance(0.05):
            options = stream.pick([[b"RETRYCOUNT", b"-1"], [b"RETRYCOUNT", b"x"], [b"RETRYCOUNT"], [b"x"]])
        mode = stream.pick([b"SILENT", b"FAIL", b"fail", b"FATAL"]) if stream.chance(0.97) else b"x"
        return [key(), stream.pick(GROUPS), mode] + (counted_ids() + options if stream.chance(0.8) else
                                                     options + counted_ids())

    def name(prefix, most):
        return prefix + b"%d" % number(most) if stream.chance(0.98) else b""

    def future_id():
        return b"%d-%d" % (FUTURE_MS, number(200))

    def produced():
        if stream.chance(0.1):
            return [FUTURE_KEY, b"%d-*" % FUTURE_MS, b"f", b"v"]
        producer = []
        while not producer or stream.chance(0.03):
            producer += stream.pick([[b"IDMP", name(b"p", 3), name(b"i", 8)], [b"idmpauto", name(b"p", 3)]])
        fields = [word for _ in range(stream.random.randint(1, 2)) for word in (name(b"f", 1), name(b"f", 1))]
        # NOMKSTREAM comes twice, since one argument may be left out at random.
        return [FUTURE_KEY] + producer + [b"NOMKSTREAM", b"NOMKSTREAM"] + (trim() if stream.chance(0.1) else []) + \
            [b"*" if stream.chance(0.97) else future_id()] + fields

    def configuration():
        options = []
        while stream.chance(0.6):
            options += stream.pick([[b"IDMP-MAXSIZE", b"%d" % number(6)], [b"idmp-maxsize", b"4"], [b"IDMP-MAXSIZE"],
                                    [b"IDMP-DURATION", stream.pick([b"1", b"100", b"86400", b"86401", b"x"])], [b"x", b"1"]])
        return [stream.pick([FUTURE_KEY, FUTURE_KEY, key()])] + options

    def info():
        full = stream.pick([[], [], [b"FULL"], [b"full", b"COUNT", b"%d" % number(12)], [b"FULL", b"COUNT"], [b"x"]])
        return stream.pick([[stream.pick([b"STREAM", b"stream"]), key()] + full, [b"GROUPS", key()],
                            [b"CONSUMERS", key(), stream.pick(GROUPS)]])

    newer = [
        (15, b"XACKDEL", lambda: [key(), stream.pick(GROUPS)] + deletion()), (10, b"XDELEX", lambda: [key()] + deletion()),
        (20, b"XNACK", release), (30, b"XADD", produced), (2, b"XCFGSET", configuration),
        (5, b"XIDMPRECORD", lambda: [FUTURE_KEY, name(b"p", 3), name(b"i", 8),
                                     stream.pick([future_id(), future_id(), b"x"])]),
        (5, b"XINFO", lambda: [b"STREAM", FUTURE_KEY]),
    ]
    return (newer if has_all() else []) + [
        (80, b"XADD", added), (10, b"XLEN", lambda: [key()]),
        (15, b"XDEL", lambda: [key()] + [given() for _ in range(stream.random.randint(1, 3))]),
        (10, b"XTRIM", lambda: [key()] + trim()), (20, b"XRANGE", lambda: [key(), border(), border()] + some()),
        (20, b"XREVRANGE", lambda: [key(), border(), border()] + some()),
        (20, b"XREAD", read), (20, b"XINFO", info),
        (20, b"XGROUP", group), (40, b"XREADGROUP", read_group), (10, b"XPENDING", pending), (10, b"XCLAIM", claim),
        (8, b"XAUTOCLAIM", autoclaim), (10, b"XACK", lambda: [key(), stream.pick(GROUPS)] + ids()), (3, b"XSETID", set_id),
    ]


def hidden_fields():
    """Of XINFO: those that are left out, with their values."""
    names = [b"radix-tree-keys", b"radix-tree-nodes", b"idle"]
    if not has_all():  # Redis has corrected the last two in several versions
        names += [b"idmp-duration", b"idmp-maxsize", b"pids-tracked", b"iids-tracked", b"iids-added", b"iids-duplicates",
                  b"nacked-count", b"entries-read", b"lag"]
    return names + ([] if has_corrections() else [b"inactive", b"active-time"])


def has_got_nothing(item):
    """Is it a consumer that Redis 7.0 may lack?"""
    fields = dict(item[1]) if item[0] == "fields" else {}
    pending = fields.get(b"pel-count", fields.get(b"pending"))
    return pending == (":", 0) and b"last-delivered-id" not in fields and fields[b"name"] != ("$", CREATED)


def shown(reply):
    """What XINFO says, without times and without the size of Redis's own tree."""
    kind, value = reply
    if kind == ":" and value > 10**11 and value != 2**63 - 1:
        return kind, "time"
    if kind == "%":
        value = [item for pair in value for item in pair]
    if kind not in "%*" or value is None:
        return reply
    if value[:1] not in ([("$", b"length")], [("$", b"name")]) or len(value) < 6:
        items = [shown(item) for item in value]
        return "*", [item for item in items if has_corrections() or not has_got_nothing(item)]
    fields = {name[1]: item for name, item in zip(value[::2], value[1::2]) if name[1] not in hidden_fields()}
    if b"inactive" in fields:
        fields[b"inactive"] = ":", min(fields[b"inactive"][1], 0)  # -1: never
    if not has_corrections() and fields.get(b"consumers", "*")[0] == ":":
        del fields[b"consumers"]
    return "fields", [(name, item if name.endswith(b"-entry") or name == b"entries" else shown(item))
                      for name, item in fields.items()]


def without_idle_times(reply):
    """The rows of XPENDING, and the entries of XREADGROUP CLAIM. What is left tells: released, lately, or long ago."""
    kind, value = reply
    if kind == "%":
        return kind, [(name, without_idle_times(item)) for name, item in value]
    if kind != "*" or value is None:
        return reply
    if len(value) == 4 and value[2][0] == value[3][0] == ":":
        return kind, value[:2] + [(value[2][1] < 0, value[2][1] > int(LONG_AGO)), value[3]]
    return kind, [without_idle_times(item) for item in value]


def equal(name, args, redis, lockstep):
    if name == b"XGROUP" and args[1:] == [b"HELP"] and redis[0] == lockstep[0] == "*":
        return redis[1][:-1] == lockstep[1][:-1]  # versions differ in how HELP describes itself
    if name in (b"XPENDING", b"XREADGROUP"):
        return without_idle_times(redis) == without_idle_times(lockstep)
    return name == b"XINFO" and shown(redis) == shown(lockstep)
