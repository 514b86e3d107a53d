"""Which folder of the server may use which, as docs/internals/ARCHITECTURE.md explains. Part of scripts/lint.py."""

import re
from collections.abc import Iterator, Mapping

SERVER = "cmd/lockstepd/"
# From the top. A folder may use those of the rows below its own. "" stands for the files beside main.c.
ORDER = [
    [""],
    ["health", "memcached", "sentinel"],
    ["commands"],
    ["console"],
    ["metrics"],
    ["pool"],
    ["join", "control"],
    ["session"],
    ["router"],
    ["node", "acl"],
    ["feed"],
    ["config"],
    ["executor"],
    ["audit", "calls", "observe"],
    ["errors", "util"],
]
DEPTHS = {folder: depth for depth, row in enumerate(ORDER) for folder in row}

INCLUDE = re.compile(r'\s*#\s*include\s*"(%s[^"]+)"' % SERVER)
FUNCTION = re.compile(r"(?!static\b|typedef\b)[a-z][\w *]*[ *](\w+)\(")

Finding = tuple[str, int, str]  # path, line, message


def folder_of(path: str) -> str:
    inside = path.removeprefix(SERVER)
    return inside.split("/")[0] if "/" in inside else ""


def may_use(user: str, used: str) -> bool:
    """Both are paths. A folder without a place is reported once, by check()."""
    a, b = folder_of(user), folder_of(used)
    return a == b or a not in DEPTHS or b not in DEPTHS or DEPTHS[a] < DEPTHS[b]


def functions(lines: list[str]) -> Iterator[tuple[int, str]]:
    """The functions with external linkage that a file declares or defines, with their lines."""
    for number, line in enumerate(lines, 1):
        if match := FUNCTION.match(line):
            yield number, match.group(1)


def check(files: Mapping[str, list[str]]) -> Iterator[Finding]:
    """`files` has the lines of the server's C files, by path."""
    advice = "call upwards through a callback (docs/internals/ARCHITECTURE.md)"
    defined = {name: path for path, lines in files.items() if path.endswith(".c") for _, name in functions(lines)}
    for path, lines in files.items():
        if folder_of(path) not in DEPTHS:
            yield path, 1, "give %s/ a place in scripts/layers.py" % folder_of(path)
        for number, line in enumerate(lines, 1):
            match = INCLUDE.match(line)
            if match and not may_use(path, match.group(1)):
                yield path, number, "%s is not in a lower layer: %s" % (match.group(1), advice)
        for number, name in functions(lines) if path.endswith(".h") else ():
            if not may_use(path, defined.get(name, path)):
                yield path, number, "%s is defined in %s, which is not in a lower layer: %s" % (name, defined[name], advice)
