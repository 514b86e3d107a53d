"""The checks of `./dev lint --quick`: layers, sizes, white space, words, format, syntax. Prints file:line: message.

Looks at the files that git knows (tracked, or new and not ignored). Standard library only; clang-format and the tools of
lint_tools.py are called.
"""

import glob
import os
import re
import subprocess
import sys
from concurrent.futures import ThreadPoolExecutor

import advised_options
import layers
import lint_tools
import retired_words

ROOT = os.path.dirname(os.path.dirname(os.path.abspath(__file__)))
FUNCTION_LINES_MAX = 70
FILE_LINES_MAX = 900
COLUMNS_MAX = 125  # 120 is the aim; in C, clang-format decides

# --- who may include what: docs/internals/ARCHITECTURE.md ---

LIBC = set("""assert ctype errno fcntl fenv float inttypes limits locale math signal stdalign stdarg stdatomic stdbool
stddef stdint stdio stdlib string strings time unistd pthread poll dirent getopt netdb syslog termios execinfo sched malloc
fnmatch ftw glob pwd wchar wctype endian libgen sysexits semaphore search spawn""".split())
LIBC_DIRECTORIES = ("sys/", "linux/", "netinet/", "arpa/", "sanitizer/")
# What decides an answer must not come from outside: the core is a pure function.
IMPURE = {"time", "sys/time", "sys/random", "sys/socket", "sys/epoll", "sys/timerfd", "netdb", "netinet/in", "netinet/tcp",
          "arpa/inet", "poll", "signal", "unistd", "fcntl"}

# directory -> (our directories, libraries, libc headers that are refused)
LAYERS = {
    "base": ({"base"}, set(), IMPURE),
    "store": ({"store"}, {"xxhash", "xxh_x86dispatch", "lz4", "immintrin", "yyjson", "utf8proc", "libstemmer", "cbor"},
              IMPURE),
    "consensus": ({"consensus"}, {"xxhash", "xxh_x86dispatch", "lz4frame"}, IMPURE),
    "net/tls": ({"net/tls"}, {"openssl/*"}, set()),
    "net/scan": ({"net/scan"}, {"xxhash", "xxh_x86dispatch"}, set()),
    "net": ({"net", "net/tls", "net/scan"}, {"uv", "xxhash", "xxh_x86dispatch"}, set()),
    "cmd/common": ({"cmd/common"}, set(), IMPURE),
    "cmd/files": ({"cmd/files", "consensus", "store"}, {"xxhash"}, set()),
    "cmd/topology": ({"cmd/topology", "cmd/files", "consensus", "store"}, {"jansson", "xxhash"}, IMPURE),
    "cmd/lockstepd": ({"cmd/lockstepd", "cmd/common", "cmd/topology", "cmd/files", "net", "net/tls", "net/scan",
                       "consensus", "store"},
                      {"uv", "xxhash", "xxh_x86dispatch"}, set()),
    "cmd/lockstep": ({"cmd/lockstep", "cmd/common", "cmd/topology", "cmd/files", "net/tls", "net/scan", "consensus",
                      "store"},
                     {"uv", "hiredis/*", "editline/*", "histedit", "jansson", "xxhash"}, set()),
    "cmd/sync": ({"cmd/sync", "cmd/lockstep", "net", "net/tls", "net/scan"}, {"uv", "jansson", "xxhash"}, set()),
}
# (file pattern, additional libraries, is libc unrestricted)
EXCEPTIONS = [
    (r"consensus/env/[a-z_]+\.[ch]$", {"uv"}, True),
    (r"store/coroutine\.c$", {"setjmp", "ucontext", "valgrind/valgrind"}, False),
    (r"net/http/[a-z_]+\.[ch]$", {"microhttpd", "gnutls/*"}, False),
    (r"cmd/lockstep/storage/(cipher|keys)\.c$", {"sodium"}, False),
    (r"store/value/ledger/ledger_hash\.c$", {"sodium"}, False),
    (r"cmd/lockstep/(cert/authority|host/bundle)\.c$", {"openssl/*"}, False),
    (r"cmd/lockstep/ledger/(record\.c|trailer\.h)$", {"openssl/*"}, False),
    (r"cmd/lockstep/s3/(client\.c|signature\.[ch])$", {"curl/*", "openssl/*"}, False),
    (r"cmd/lockstep/s3/credentials/issuer\.c$", {"curl/*"}, False),
    (r"cmd/lockstep/s3/credentials/process\.c$", {"spawn"}, False),
    (r"cmd/lockstep/s3/xml\.c$", {"expat"}, False),
    (r"cmd/sync/postgres/[a-z_]+\.[ch]$", {"libpq-fe"}, False),
    (r"cmd/sync/kafka/[a-z_]+\.[ch]$", {"librdkafka/*"}, False),
    (r"cmd/lockstepd/config/password\.c$", {"sha2"}, False),
    (r"store/script/[a-z_]+\.[ch]$", {"lua", "lauxlib", "lualib", "lua-cjson", "lua-bitop", "sha1"}, False),
    (r"store/value/zset\.c$", {"sha1"}, False),
    (r"consensus/replica/core_step\.h$", {"raft"}, False),
]
INCLUDE = re.compile(r'^\s*#\s*include\s*([<"])([^">]+)[">]')

# --- words that must not be in the tree ---

WORDS = [
    (re.compile(r"(?<![\w.$}])/(?:work|root|home/\w+)(?=[/\s\"'`,;:)]|$)"), "a path of one machine"),
    (re.compile(r"\b(?:TODO|FIXME|XXX)\b"), "an unfinished mark: finish it, or open an issue"),
]
WORDS_EXEMPT = {"scripts/lint.py", "LICENSE"}
# Codes of errors whose texts all stand in one table, from which docs/reference/errors.md is made.
ERROR_CODES = re.compile(r'"(UNKNOWN|CLUSTERDOWN|TRYAGAIN|MOVED|LOADING|NOSPACE|NOTLEADER|LOGGONE|PASSED|NOSNAPSHOT) \w')
# Code that must not search replies for words: cmd/topology/answer.c gives them types.
DECIDERS = ("cmd/topology/planners/", "cmd/lockstep/cluster/", "cmd/lockstepd/control/", "cmd/lockstepd/session/",
            "cmd/lockstepd/commands/")
REPLY_WORDS = re.compile(r'(strstr|memmem)\((reply|answer|asker|error|why)|(cmp|begins_with)\(.*"[-+]?(ERR|OK) \w')
# A new name is lost in a power cut unless the directory is synced. These files see to that.
RENAMERS = ("cmd/files/durable.c", "cmd/files/file_env.c", "consensus/env/")
RENAME = re.compile(r"(?<![\w.>])(rename|renameat2?|uv_fs_rename)\(")

findings = []


def report(path, line, message):
    findings.append((path, line, message))


def tracked_files():
    out = subprocess.run(["git", "ls-files", "-z", "--cached", "--others", "--exclude-standard"], cwd=ROOT,
                         capture_output=True, check=True).stdout
    paths = sorted(set(out.decode().split("\0")) - {""})
    return [path for path in paths if os.path.isfile(os.path.join(ROOT, path))]


def read_text(path):
    """The file's lines, or None for a binary one."""
    with open(os.path.join(ROOT, path), "rb") as file:
        data = file.read()
    if b"\0" in data:
        return None
    try:
        return data.decode("utf-8").split("\n")
    except UnicodeDecodeError:
        return None


def layer_of(path):
    for directory, rules in LAYERS.items():
        if path.startswith(directory + "/"):
            return directory, rules
    return None, None


def library_allowed(name, libraries):
    return name in libraries or any(lib.endswith("/*") and name.startswith(lib[:-1]) for lib in libraries)


def include_allowed(directory, name, ours):
    """A layer's headers are for those above it, but for the folders of the store and every internal.h."""
    for layer in sorted(LAYERS, key=len, reverse=True):
        if name.startswith(layer + "/"):
            inside = name[len(layer) + 1:]
            private = layer == "store" and "/" in inside or inside.endswith("internal.h")
            return layer in (directory, "base") or layer in ours and not private
    return False


def check_includes(path, lines):
    directory, rules = layer_of(path)
    if rules is None:
        check_raft_alone(path, lines)
        return
    ours, libraries, refused = rules
    for pattern, more, libc_free in EXCEPTIONS:
        if re.match(pattern, path):
            libraries = libraries | more
            refused = set() if libc_free else refused
    for number, line in enumerate(lines, 1):
        match = INCLUDE.match(line)
        if match is None:
            continue
        quote, name = match.groups()
        if quote == '"':
            if not include_allowed(directory, name, ours):
                report(path, number, "%s/ must not include \"%s\" (docs/internals/ARCHITECTURE.md)" % (directory, name))
            continue
        stem = name[:-2] if name.endswith(".h") else name
        if stem in LIBC or stem.startswith(LIBC_DIRECTORIES):
            if stem in refused:
                report(path, number, "%s/ must not include <%s>: time, randomness, disk and network come in through "
                                     "consensus/env.h" % (directory, name))
        elif not library_allowed(stem, libraries):
            report(path, number, "%s/ must not include <%s> (docs/internals/ARCHITECTURE.md)" % (directory, name))


def check_guard(path, lines):
    """An include guard is named after the file's path, so no two headers share one."""
    name = "LOCKSTEP_" + re.sub(r"[^a-z0-9]", "_", re.sub(r"^cmd/", "", path)).upper()
    if "#ifndef " + name not in lines:
        report(path, 1, "the include guard must be " + name)


def private_fields():
    """Of each part of a replica, what its header declares behind a comment `private`."""
    fields = {}
    for path in tracked_files():
        part = os.path.basename(path)[:-2]
        if not path.startswith("consensus/") or not path.endswith(".h"):
            continue
        text = "\n".join(read_text(path))
        for match in re.finditer(r"^struct (?:replica|peer)_%s \{\n(.*?)^\};" % part, text, re.M | re.S):
            private = match.group(1).partition("/* private")[2]
            private = re.sub(r"/\*.*?\*/|\{.*?\}", "", private, flags=re.S)
            fields.setdefault(part, set()).update(re.findall(r"(\w+)(?:\[[^\]]*\])?\s*[,;]", private))
    return fields


def check_parts(path, lines, fields):
    """What a part of a replica (consensus/replica/internal.h) keeps private is named in its own files alone."""
    stem = os.path.basename(path)[:-2]
    for number, line in enumerate(lines, 1):
        for part, names in fields.items():
            if stem == part or stem.startswith(part + "_"):
                continue
            for name in re.findall(r"->%s\.(\w+)" % part, line):
                if name in names:
                    report(path, number, "%s.%s is private to %s.c: call a function of %s.h" % (part, name, part, part))


def check_raft_alone(path, lines):
    if re.match(r"tests/(sim/|unit/test_replica)", path):
        return
    for number, line in enumerate(lines, 1):
        if re.match(r"\s*#\s*include\s*[<\"]raft", line):
            report(path, number, "raft.h is for consensus/replica/core_step.h and the simulator alone")


def check_functions(path, lines):
    """A function is what begins at column 0, has a parameter list, and whose body ends with `}` at column 0."""
    start = None
    for number, line in enumerate(lines, 1):
        if start is None:
            opens = line == "{" or (line.endswith("{") and re.match(r"[A-Za-z_].*\)\s*\{$", line))
            if opens or (re.match(r"[a-z_].*[({,]$|[a-z_].*\)$", line) and not line.startswith(("#", "typedef"))):
                start = number
        elif line == "}":
            if number - start + 1 > FUNCTION_LINES_MAX:
                report(path, start, "function of %d lines, at most %d" % (number - start + 1, FUNCTION_LINES_MAX))
            start = None
        elif line.startswith("}") or line.endswith(";") and not line.startswith((" ", "\t")):
            start = None


def check_text(path, lines):
    is_code = path.endswith((".c", ".h", ".py", ".sh", ".cmake", "CMakeLists.txt")) or path in ("dev", ".ci/run")
    for number, line in enumerate(lines, 1):
        if line != line.rstrip():
            report(path, number, "trailing white space")
        if "\t" in line and not path.endswith((".go", "go.mod", "go.sum", ".patch")):
            report(path, number, "a tab")
        if is_code and not path.endswith((".c", ".h")) and len(line) > COLUMNS_MAX: # C: clang-format decides
            report(path, number, "%d columns, at most %d" % (len(line), COLUMNS_MAX))
        if path.startswith("cmd/lockstepd/") and path.endswith(".c") and ERROR_CODES.search(line):
            report(path, number, "errors for clients belong into cmd/lockstepd/errors/errors.def")
        if path.startswith(DECIDERS) and REPLY_WORDS.search(line):
            report(path, number, "the words of replies belong into cmd/topology/answer.c")
        if path.endswith((".c", ".h")) and layer_of(path)[0] and not path.startswith(RENAMERS) and RENAME.search(line):
            report(path, number, "rename files with cmd/files/staged_file.h or cmd/files/durable.h")
        if path not in WORDS_EXEMPT:
            for pattern, what in WORDS:
                if pattern.search(line):
                    report(path, number, what)
    if lines[-1] != "" or len(lines) > 1 and lines[-2] == "":
        report(path, len(lines), "must end with one line feed")
    if is_code and len(lines) - 1 > FILE_LINES_MAX:
        report(path, 1, "%d lines, at most %d" % (len(lines) - 1, FILE_LINES_MAX))


def check_format(paths):
    if not paths:
        return
    run = subprocess.run(["clang-format", "--dry-run", "--ferror-limit=1"] + paths, cwd=ROOT, capture_output=True,
                         text=True, check=False)
    seen = set()
    for match in re.finditer(r"^(\S+?):(\d+):\d+: (?:warning|error): code should be clang-formatted", run.stderr, re.M):
        if match.group(1) not in seen:
            seen.add(match.group(1))
            report(match.group(1), int(match.group(2)), "not formatted: ./dev fmt")
    if run.returncode != 0 and not seen:
        report(".clang-format", 1, run.stderr.strip() or "clang-format failed")


def check_syntax(path, lines):
    if path.endswith(".py"):
        try:
            compile("\n".join(lines), path, "exec")
        except SyntaxError as error:
            report(path, error.lineno or 1, error.msg)
    elif path.endswith(".sh") or path in ("dev", ".ci/run"):
        run = subprocess.run(["bash", "-n", path], cwd=ROOT, capture_output=True, text=True, check=False)
        if run.returncode != 0:
            report(path, 1, run.stderr.strip())


def check_packages():
    """Every package that ./dev installs has its reason in docs/internals/DEPENDENCIES.md."""
    lines = read_text("docs/internals/DEPENDENCIES.md")
    for number, line in enumerate(read_text("scripts/packages.txt"), 1):
        if line and not line.startswith("#"):
            package = line.split("|")[1].strip()
            if not any("`%s`" % package in text for text in lines):
                report("scripts/packages.txt", number, "`%s` has no reason in docs/internals/DEPENDENCIES.md" % package)


def check_docker_context():
    """.dockerignore hides no tracked file from the image's build."""
    for number, line in enumerate(read_text(".dockerignore"), 1):
        hidden = subprocess.run(["git", "ls-files", "--cached", "--ignored", "--exclude=/" + line], cwd=ROOT,
                                capture_output=True, text=True, check=True).stdout.split()
        if hidden:
            report(".dockerignore", number, "this hides %s from the image's build" % hidden[0])


def check_slow_tests():
    """The list of slow tests names only tests that exist."""
    path = "tests/integration/slow.txt"
    tests = "\n".join(line for file in glob.glob("tests/integration/test_*.py", root_dir=ROOT) for line in read_text(file))
    names = set(re.findall(r"^def (\w+)", tests, re.M))
    for number, line in enumerate(read_text(path), 1):
        if line and not line.startswith("#") and line.split()[0] not in names:
            report(path, number, "there is no test %s: rename or remove this line" % line.split()[0])


def check_checkers() -> None:
    """The table of checkers names only files and planted bugs that exist."""
    path = "docs/internals/CHECKERS.md"
    folders = {".c": "tests/sim", ".go": "jepsen/check", ".py": "tests/integration"}
    tables = ["tests/sim/sim_plants.c", "jepsen/faults/planted.c", *glob.glob("tests/sim/*/plants.def", root_dir=ROOT)]
    plants = set(re.findall(r'\{"([\w-]+)"', "\n".join(line for table in tables for line in read_text(table))))
    for number, line in enumerate(read_text(path), 1):
        for name in re.findall(r"`([\w/-]*\w(?:\.\w+)?)`", "".join(line.split("|")[2:])):
            folder = folders.get(os.path.splitext(name)[1])
            exists = os.path.exists(os.path.join(ROOT, folder, name)) if folder else name in plants
            if not exists and not name.startswith("--"):
                report(path, number, "there is no checker or planted bug %s" % name)


def anchors_of(lines):
    """The anchors of a page's headings, as GitHub makes them."""
    prose = re.sub(r"(?ms)^```.*?^```", "", "\n".join(lines))  # a comment in a code block is no heading
    heads = [head.strip().lower() for head in re.findall(r"(?m)^#+ (.*)", prose)]
    return {re.sub(r"[^\w\- ]", "", head).replace(" ", "-") for head in heads}


PATHS = re.compile(r"`((?:base|cmd|consensus|store|net|tests|scripts|docs|deploy)/[\w./*-]+)`")


def check_links(path, lines):
    """Links between pages lead to a file, and to a heading of it. Paths in the text exist."""
    for number, line in enumerate(lines, 1):
        for name in PATHS.findall(line):
            if not glob.glob(os.path.join(ROOT, name)):
                report(path, number, "there is no %s" % name)
        for target in re.findall(r"\]\(([^)\s]+)\)", line):
            if re.match(r"[a-z]+:", target):
                continue
            name, _, anchor = target.partition("#")
            file = os.path.normpath(os.path.join(os.path.dirname(path), name)) if name else path
            if not os.path.exists(os.path.join(ROOT, file)):
                report(path, number, "the link leads nowhere: %s" % target)
            elif anchor and anchor not in anchors_of(read_text(file) or []):
                report(path, number, "%s has no heading #%s" % (file, anchor))


def main():
    c_paths = []
    parts = private_fields()
    for path in tracked_files():
        lines = read_text(path)
        if lines is None or path.startswith(("tests/fuzz/corpus/", "tests/golden/")):
            continue
        check_text(path, lines)
        check_syntax(path, lines)
        if path.endswith(".md"):
            check_links(path, lines)
        if path.endswith((".c", ".h")):
            c_paths.append(path)
            check_includes(path, lines)
            if path.endswith(".h"):
                check_guard(path, lines)
            if path.startswith("consensus/"):
                check_parts(path, lines, parts)
            check_functions(path, lines)
    findings.extend(layers.check({path: read_text(path) for path in tracked_files()
                                  if path.startswith(layers.SERVER) and path.endswith((".c", ".h", ".def"))}))
    sources = {path: read_text(path) for path in tracked_files()
               if path.startswith(retired_words.SOURCES) and path.endswith((".c", ".h", ".def"))}
    findings.extend(retired_words.check(sources, "scripts/retired_names.txt", read_text("scripts/retired_names.txt")))
    findings.extend(advised_options.check({path: lines for path, lines in sources.items() if path.startswith("cmd/")}))
    cores = len(os.sched_getaffinity(0))
    with ThreadPoolExecutor(cores) as pool:
        list(pool.map(check_format, (c_paths[first::cores] for first in range(cores))))
    check_packages()
    check_docker_context()
    check_slow_tests()
    check_checkers()
    for path, line, message in sorted(findings):
        print("%s:%d: %s" % (path, line, message))
    tools_clean = lint_tools.quick_checks()
    return 0 if tools_clean and not findings else 1


if __name__ == "__main__":
    sys.exit(main())
