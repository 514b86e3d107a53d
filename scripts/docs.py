"""Writes the generated parts of the pages in docs/, which come from the programs' own tables and help texts.

usage: docs.py [--check] REFERENCE LOCKSTEP      the programs that the build makes; lockstep-sync is beside LOCKSTEP

A page holds its generated parts between two comments, which name the part:

    <!-- generated: options -->
    ...
    <!-- end -->

A name with a dot is that of a file beside the page, which is shown as it is.

--check changes nothing. It exits with 1 and names the pages that are out of date.
"""

import glob
import os
import re
import subprocess
import sys

ROOT = os.path.dirname(os.path.dirname(os.path.abspath(__file__)))
PART = re.compile(r"(<!-- generated: ([\w./-]+) -->\n).*?(<!-- end -->\n)", re.S)


def output(*argv):
    return subprocess.run(argv, check=True, stdout=subprocess.PIPE, text=True).stdout


def command_helps(lockstep):
    """The help of every subcommand of `lockstep`, each under a heading of its own."""
    listed = output(lockstep, "help").split("\nCommands:\n")[1].split("\n\n")[0]
    names = re.findall(r"^  (\w+)", listed, re.M)
    return "\n".join("## lockstep %s\n\n```\n%s```\n" % (name, output(lockstep, "help", name))
                     for name in names if name != "help")


def listing(path):
    with open(path, encoding="utf-8") as file:
        return "```%s\n%s```\n" % (path.rpartition(".")[2], file.read().expandtabs(4))


def rewrite(text, directory, reference, lockstep):
    def part(match):
        name = match.group(2)
        if "." in name:
            made = listing(os.path.join(directory, name))
        elif name == "lockstep-sync":
            made = "```\n%s```\n" % output(os.path.join(os.path.dirname(lockstep), name), "--help")
        else:
            made = command_helps(lockstep) if name == "commands" else output(reference, name)
        return match.group(1) + made + match.group(3)

    return PART.sub(part, text)


def main():
    check = sys.argv[1] == "--check"
    reference, lockstep = sys.argv[2 if check else 1:]
    stale = []
    for path in sorted(glob.glob(os.path.join(ROOT, "docs", "**", "*.md"), recursive=True)):
        with open(path, encoding="utf-8") as file:
            old = file.read()
        new = rewrite(old, os.path.dirname(path), reference, lockstep)
        if new != old:
            stale.append(os.path.relpath(path, ROOT))
            if not check:
                with open(path, "w", encoding="utf-8") as file:
                    file.write(new)
    for path in stale:
        print("%s %s" % (path, "is out of date: run ./dev docs and commit what it changes" if check else "written"))
    return 1 if check and stale else 0


if __name__ == "__main__":
    sys.exit(main())
