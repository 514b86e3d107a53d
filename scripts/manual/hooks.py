"""MkDocs hooks that make a site of the Markdown files, which are written for GitHub and stay where they are.

The site has README.md and all that its links lead to, under the paths of the repository. A source file or a directory that
a page links to gets a generated page.
"""

import itertools
import re
import sys
from pathlib import Path
from typing import Any

from mkdocs.structure.files import File, InclusionLevel  # type: ignore

sys.path.insert(0, str(Path(__file__).resolve().parent.parent))
from copy_manual import LINK, ROOT, reachable_files  # noqa: E402

INDEX = ROOT / "docs/README.md"
AS_THEY_ARE = {".md", ".png", ".svg"}
NAMED_LINK = re.compile(r"\[([^]]+)\]\(([^)#:]+\.md)\)")
FENCE = re.compile(r"(^```.*\n(?:.*\n)*?```$)", re.M)
FOUND_FIRST = "docs/guides/"
FOUND_LAST = ("docs/internals/", "jepsen/", "CHANGELOG.md", "base/", "cmd/", "consensus/", "net/", "store/", "tests/")
NOT_SEARCHED = "---\nsearch: {exclude: true}\n---\n"
# The marks of tests/integration/pages.py that tell a reader something, and their captions.
CAPTIONS = {
    r"(on hosts? .*|in the repository|in another terminal|with (shards|regions))": r"\1",
    r"with one group or regions": "without shards",
    r"typed into the cluster": "in the terminal of the cluster",
    r"fails with (\d+)": r"exits with \1",
    r"Ctrl-C after: (.*)": r"press Ctrl-C after “\1”",
    r"UUID and DATA are the last ones printed": r"\g<0>",
    r"eventually": "after a moment",
}


def in_site(path: Path) -> str:
    return str(path.resolve().relative_to(ROOT))


def navigation() -> list[Any]:
    """The pages under the index's first heading, then a section for each other heading. A table row that begins without
    a link is a subsection."""
    sections: list[Any] = []
    listed: set[str] = set()

    def entries(text: str) -> list[Any]:
        links = [(name.replace("`", "") if "`" in name else name[0].upper() + name[1:], in_site(INDEX.parent / link))
                 for name, link in NAMED_LINK.findall(text)]
        new = [{name: path} for name, path in links if path not in listed]
        listed.update(path for _, path in links)
        return new

    for section in INDEX.read_text(encoding="utf-8").split("\n## ")[1:]:
        title, *lines = section.splitlines()
        pages: list[object] = []
        for line in lines:
            topic = re.match(r"\| (\w[^|]*) \|", line)
            found = entries(line)
            pages += [{topic[1][0].upper() + topic[1][1:]: found}] if topic and found else found
        sections.append({title: pages})
    (first_pages,) = sections[0].values()
    return [*first_pages, {"All pages": in_site(INDEX)}, *sections[1:]]


def github_anchor(heading: str, _separator: str) -> str:
    return re.sub(r"[^\w\- ]", "", heading.lower()).replace(" ", "-")


def on_config(config: Any) -> None:
    config.nav = navigation()
    config.mdx_configs["toc"]["slugify"] = github_anchor


def generated_page(path: Path) -> str:
    """The text of a source file, or the list of the files in a directory."""
    if path.is_dir():
        names = [file.relative_to(path) for file in reachable_files([path]) if file.is_relative_to(path)]
        body = "".join(f"- [`{name}`]({path.name}/{name})\n" for name in names)
    else:
        body = f"````{path.suffix[1:]}\n{path.read_text(encoding='utf-8').rstrip()}\n````\n"
    return f"{NOT_SEARCHED}# {in_site(path)}\n\n{body}"


def on_files(files: Any, config: Any) -> None:
    paths = reachable_files([ROOT / "README.md"])
    targets = {(page.parent / link).resolve() for page in paths if page.suffix == ".md"
               for link in LINK.findall(page.read_text(encoding="utf-8"))}
    for path in paths + sorted(target for target in targets if target.is_dir()):
        if path.suffix in AS_THEY_ARE:
            files.append(File(in_site(path), str(ROOT), config.site_dir, config.use_directory_urls))
        else:
            files.append(File.generated(config, in_site(path) + ".md", content=generated_page(path),
                                        inclusion=InclusionLevel.NOT_IN_NAV))


def captioned(block: str) -> str:
    """A code block with a caption in place of its test marks."""
    opening, _, rest = block.partition("\n")
    language, _, marks = opening[3:].partition(" ")
    words = ["output"] if language == "text" else []
    for mark in marks.split(", "):
        words += [match.expand(caption) for pattern, caption in CAPTIONS.items() if (match := re.fullmatch(pattern, mark))]
    title = f' title="{", ".join(words)}"' if words else ""
    return f"```{language}{title}\n{rest}"


def with_strict_lists(text: str) -> str:
    """Python-Markdown wants four spaces before what an item contains, and a blank line between paragraph and item."""
    lines = [""]
    in_list = in_paragraph = False
    for line in text.split("\n"):
        if re.match(r"- |\d+\. ", line):
            if in_paragraph:
                lines.append("")
            in_list, in_paragraph = True, False
        elif line and not lines[-1]:
            in_list, in_paragraph = in_list and line[0] == " ", True
        lines.append(re.sub(r"^ {1,3}(?! )", "    " if in_list else "", line))
    return "\n".join(lines[1:])


def translated(text: str) -> str:
    """Prose for Python-Markdown, which differs from GitHub's dialect, and with links to the generated pages."""
    def link(match: re.Match[str]) -> str:
        return match[0] if Path(match[1]).suffix in AS_THEY_ARE else match[0].rstrip("/") + ".md"

    def table_row(match: re.Match[str]) -> str:
        return re.sub(r"(`+).+?\1", lambda code: code[0].replace("\\|", "|"), match[0])

    return LINK.sub(link, re.sub(r"(?m)^\|.*", table_row, with_strict_lists(text)))


def on_page_markdown(markdown: str, page: Any, **_: Any) -> str:
    if "\n````" in markdown:  # a source file
        return markdown
    if page.file.src_uri.startswith(FOUND_FIRST):
        page.meta["search"] = {"boost": 2}
    elif page.file.src_uri.startswith(FOUND_LAST):
        page.meta["search"] = {"boost": 0.3}
    return "".join(captioned(part) if number % 2 else translated(part) for number, part in enumerate(FENCE.split(markdown)))


def on_page_content(html: str, **_: Any) -> str:
    """Gives each cell of a table the heading of its column, which site.css shows on a narrow screen."""
    def labelled(table: re.Match[str]) -> str:
        headings = re.findall(r"<th\b[^>]*>(.*?)</th>", table[0])
        labels = itertools.cycle(re.sub(r"<[^>]*>", "", heading).replace('"', "&quot;") for heading in headings)
        return re.sub(r"<td\b", lambda _: f'<td data-label="{next(labels)}"', table[0])

    return re.sub(r"(?s)<table>.*?</table>", labelled, html)
