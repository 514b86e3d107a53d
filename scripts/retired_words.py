"""Words that had a private meaning in the C sources, and the standard terms for them. Part of scripts/lint.py."""

import re
from collections.abc import Iterator, Mapping

SOURCES = ("base/", "cmd/", "consensus/", "net/", "store/")
INSTEAD = {
    "bell": "wakeup", "books": "ledger_client", "census": "cluster_status, subscriber_counts", "content": "dataset",
    "crowd": "client_memory", "distrust": "auth_error", "figure": "metric", "greet": "handshake", "greeting": "handshake",
    "heard": "last_contact", "heir": "recipient", "ignorant": "unknown", "interview": "join_probe", "judge": "check",
    "judged": "checked", "newcomer": "joining_node", "obstacle": "blocked", "pace": "latency_sampler", "patience": "timeout",
    "piece": "chunk", "pursuit": "job_client", "recall": "idmp_lookup", "receipt": "idmp_record", "rider": "piggybacked",
    "rights": "permissions", "room": "capacity, free_memory, space", "settle": "advance, expire", "settled": "decided",
    "settlement": "in_doubt", "shelf": "table", "stamp": "request_id, send_time, timestamp", "stray": "misrouted",
    "survey": "poll", "tell": "notify, report", "told": "notified, reported", "trial": "speculation", "verdict": "result",
}
FOREIGN = ("CURL", "MHD_")  # prefixes of libraries' names
NOT_CODE = re.compile(r"""/\*.*?\*/|//[^\n]*|"(?:\\.|[^"\\\n])*"|'(?:\\.|[^'\\\n])*'""", re.DOTALL)


def retired_word(name: str) -> str | None:
    parts = re.split(r"[\W_]+", name.lower())
    return next((word for part in parts for word in (part, part.removesuffix("s")) if word in INSTEAD), None)


def uses(path: str, lines: list[str]) -> Iterator[tuple[int, str, str]]:
    """The line, the name and its retired word, for the file's own name and for the identifiers in it."""
    code = NOT_CODE.sub(lambda found: "\n" * found[0].count("\n"), "\n".join(lines))
    for number, line in enumerate([path, *code.split("\n")]):
        for name in re.findall(r"[A-Za-z_]\w*", line):
            word = retired_word(name)
            if word is not None and not name.startswith(FOREIGN):
                yield max(number, 1), name, word


def check(files: Mapping[str, list[str]], old_names_path: str, old_names: list[str]) -> Iterator[tuple[str, int, str]]:
    """`old_names` has a line for each folder whose variables or fields still have such words: the folder, and the names."""
    rows = [line.split() for line in old_names if line and not line.startswith("#")]
    allowed = {(row[0], name) for row in rows for name in row[1:]}
    unused = set(allowed)
    for path, lines in files.items():
        folder = path.rpartition("/")[0]
        for number, name, word in uses(path, lines):
            unused.discard((folder, name))
            if (folder, name) not in allowed:
                yield path, number, f'{name}: "{word}" is a retired word; use {INSTEAD[word]}'
    for folder, name in sorted(unused):
        yield old_names_path, 1, f"{folder} no longer has {name}: remove it from this list"
