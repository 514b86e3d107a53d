"""Every option that a message names must exist. Part of scripts/lint.py.

- In "lockstep COMMAND ... --option", in any program, COMMAND must have the option.
- Any other option in a text of `lockstep` must belong to each command whose calls lead to that text. Code that several
  commands share asks options_has("option") first.
"""

import re
from collections import defaultdict
from collections.abc import Iterator, Mapping
from dataclasses import dataclass, field

CLI = ("cmd/lockstep/", "cmd/files/", "cmd/topology/")
TLS = {"tls", "cacert", "cert", "key"}  # come with --addr
# The calls of other commands lead to these texts, too, but a condition or an argument keeps them from being printed.
GUARDED = {
    "cmd/files/datadir.c": "group",
    "cmd/files/point.c": "to-time",
    "cmd/lockstep/client/connection.c": "cert key",
    "cmd/lockstep/files/restore/data_end.c": "data",
    "cmd/lockstep/files/sources/group_data.c": "backup",
    "cmd/lockstep/files/restore/new_shards.c": "shard",
    "cmd/lockstep/files/restore/restore.c": "accept-data-loss election-timeout-ms group suspend-ledgers to-revision to-time",
    "cmd/lockstep/files/restore/restore_groups.c": "accept-data-loss election-timeout-ms suspend-ledgers to-time",
    "cmd/lockstep/files/restore/restore_ledgers.c": "suspend-ledgers",
    "cmd/lockstep/files/restore/restore_point.c": "to-time",
    "cmd/lockstep/repository/points.c": "to-time",
}
# These texts name an option of lockstepd, of another program, or of the command that has made the data or the job.
FOREIGN = {
    "cmd/lockstep/cluster/member.c": "join",
    "cmd/lockstep/cluster/shard.c": "shard-of",
    "cmd/lockstep/files/restore/new_cluster.c": "bind peer-port port",
    "cmd/lockstep/files/restore/new_shards.c": "together",
    "cmd/lockstep/redis/export.c": "appendonly dir",
    "cmd/lockstep/redis/files/aof.c": "fix",
    "cmd/lockstep/s3/credentials/source.c": "profile",
    "cmd/topology/planners/losses.c": "without",
    "cmd/topology/planners/recovery.c": "without",
    "cmd/topology/planners/restart.c": "without",
}
TOKEN = re.compile(r"""/\*.*?\*/|//[^\n]*|'(?:\\.|[^'\\\n])*'|((?:"(?:\\.|[^"\\\n])*"\s*)+)""", re.DOTALL)
START = re.compile(r"^(?:#define (\w+)|[a-z][^\n=(\[{;]*?(\w+)(?:\(|\[| = )|\} (\w+)\[)", re.MULTILINE)
PRINTF_MACRO = re.compile(r'" PRI\w+ "')
OPTION = re.compile(r"(?<![\w-])--([a-z][a-z0-9-]*[a-z0-9])")
# A command line ends with its sentence, quotation or line.
ADVICE = re.compile(r"\b(lockstep(?:d|-sync)?)\b(?: ([a-z]+))?(?:(?![.,:] |[`);]|\\n).)*")


@dataclass
class Definition:
    """A function, table or macro."""

    path: str
    is_static: bool
    names: set[str] = field(default_factory=set)  # the identifiers in it
    texts: list[tuple[int, str]] = field(default_factory=list)  # with their lines
    rules: set[str] = field(default_factory=set)  # the options that it declares
    asks: set[str] = field(default_factory=set)  # the options that it passes to options_has


def texts_in(code: str, line: int) -> list[tuple[int, str]]:
    """The strings with options. Adjacent ones are joined, and a lone option is an argument for another program."""
    code = PRINTF_MACRO.sub("u", code)
    found = [(line + code.count("\n", 0, token.start()), re.sub(r'"\s*"', "", token[1].strip())[1:-1])
             for token in (TOKEN.finditer(code) if "--" in code else ()) if token[1] and "--" in token[1]]
    return [(at, text) for at, text in found if not OPTION.fullmatch(text)]


def parse(path: str, source: str) -> Iterator[tuple[str, Definition]]:
    starts = list(START.finditer(source))
    for start, end in zip(starts, [*(later.start() for later in starts[1:]), len(source)], strict=False):
        body = source[start.start():end]
        rules = re.findall(r'(?:\{\s*\.name =|#define \w+_OPTION) "([a-z0-9-]+)"', body)
        yield start[start.lastindex or 0], Definition(
            path, start[0].startswith(("static", "#", "}")) and path.endswith(".c"),
            set(re.findall(r"\w+", TOKEN.sub(" ", body))), texts_in(body, source.count("\n", 0, start.start()) + 1),
            set(rules), set(re.findall(r'options_has\("([a-z-]+)"', body)))


def reachable(root: Definition, by_name: Mapping[str, list[Definition]],
              cache: dict[int, list[Definition]]) -> list[Definition]:
    found, seen = [root], {id(root)}
    for caller in found:
        if id(caller) not in cache:
            cache[id(caller)] = [d for name in caller.names & by_name.keys() for d in by_name[name]
                                 if d.path == caller.path or not d.is_static]
        found += [callee for callee in cache[id(caller)] if id(callee) not in seen]
        seen.update(map(id, cache[id(caller)]))
    return found


def check(files: Mapping[str, list[str]]) -> Iterator[tuple[str, int, str]]:
    sources = {path: "\n".join(lines) for path, lines in files.items()}
    by_name: dict[str, list[Definition]] = defaultdict(list)
    for path, source in sources.items():
        for name, definition in parse(path, source) if path.startswith(CLI) else ():
            by_name[name].append(definition)
    callees: dict[int, list[Definition]] = {}
    code = {command: reachable(next(d for d in by_name[function] if d.path.endswith(".c")), by_name, callees)
            for command, function in re.findall(r'\{"(\w+)", (command_\w+),', sources["cmd/lockstep/main.c"])}
    options = {command: {"help"}.union(*(d.rules for d in used)) for command, used in code.items()}
    for known in options.values():
        known.update(TLS if "addr" in known else ())
    for path, source in sources.items():
        for line, text in texts_in(source, 1) if "lockstep " in source else ():
            for advice in ADVICE.finditer(text):
                if advice[1] == "lockstep" and advice[2] in options:
                    for option in set(OPTION.findall(advice[0])) - options[advice[2]]:
                        yield path, line, f"lockstep {advice[2]} has no option --{option}"
    for command, used in code.items():
        for d in used:
            for line, text in d.texts:
                exempt = {*GUARDED.get(d.path, "").split(), *FOREIGN.get(d.path, "").split(), *d.asks}
                for option in set(OPTION.findall(ADVICE.sub("", text))) - options[command] - exempt:
                    yield d.path, line, f"lockstep {command} may print this, but has no option --{option}"
