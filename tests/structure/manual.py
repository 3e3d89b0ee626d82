#!/usr/bin/env python3
"""Sentences and guides stay short enough to read, and only the pages on upgrades speak of earlier releases.

The index lists every page, and every alert links to the entry of troubleshooting.md that names it.

manual.py [--counts]     --counts also prints the words of each page
"""

import re
import sys

import tree

GUIDE_WORDS_MAX = 2_000
SENTENCE_WORDS_MAX = 50
# These pages consist mostly of tables that tools/ generates from spec/.
GENERATED = {"admin.md", "configuration.md", "metrics.md", "oxbowctl.md"}
# Readers look things up in these pages and in those named *-reference.md. Every other page counts as a guide.
REFERENCES = {
    "changelog.md",
    "guarantees.md",
    "limits.md",
    "performance.md",
    "troubleshooting.md",
}
ABOUT_RELEASES = {"upgrading.md", "old-data-reference.md", "changelog.md"}

EARLIER_RELEASE = re.compile(r"(?<![\d.])0\.[123]\.0(?!\.?\d)|\b(earlier|older|previous)\s+releases?\b", re.I)
RELEASE_ROW = re.compile(r"^\| .*\d\.\d+\.\d+ \| ([0-9a-f]{7,40}) \|$", re.M)
NOT_PROSE = re.compile(r"^ *```(?s:.*?)^ *```|<!--.*?-->|^#.*|(?<=\])\([^)]*\)", re.M)
# A sentence ends at its punctuation, or with its paragraph, list item or table cell.
SENTENCE_END = re.compile(r"(?<!e\.g)(?<!i\.e)[.?!][*\")]*(?:\s|$)|\n\s*\n|\n *(?:[-*]|\d+\.) |(?<!\\)\|")


def long_sentences(content):
    prose = re.sub(r"`[^`]*`", lambda code: re.sub(r"[.?!|]", "_", code[0]), NOT_PROSE.sub("", content))
    for words in map(str.split, SENTENCE_END.split(prose)):
        if len(words) > SENTENCE_WORDS_MAX:
            yield f'a sentence of {len(words)} words: "{" ".join(words[:8])} ..."'


def findings(name, content):
    if name not in ABOUT_RELEASES:
        for match in EARLIER_RELEASE.finditer(content):
            yield f'line {tree.line_of(content, match.start())}: "{match[0]}" belongs in the changelog'
    if name in GENERATED:
        return
    yield from long_sentences(content)
    words = len(content.split())
    if words > GUIDE_WORDS_MAX and name not in REFERENCES and not name.endswith("-reference.md"):
        yield f"{words} words; move the exceptions to a reference"


def alerts_without_entry():
    page = "docs/operate/troubleshooting.md"
    sections = (section.partition("\n") for section in (tree.TOP / page).read_text().split("\n## "))
    entries = {f"{page}#{heading.lower().replace(' ', '-')}": text for heading, _, text in sections}
    for rule in (tree.TOP / "packaging/monitoring/alerts.yml").read_text().split("- alert: ")[1:]:
        name, link = rule.split()[0], re.search(r"runbook: (\S+)", rule)
        if not link or f"`{name}`" not in entries.get(link[1], ""):
            yield f"{name}: its annotation runbook must link to the section of {page} that names it"


def repeated_commits(pages):
    commits = RELEASE_ROW.findall((tree.TOP / "docs/operate/upgrading.md").read_text())
    assert commits, "upgrading.md has lost its table of releases"
    for commit in commits:
        naming = [str(path) for path, content in pages.items() for _ in range(content.count(commit))]
        if len(naming) > 1:
            yield f"{commit} is named in {', '.join(naming)}"


def pages_without_link(paths):
    index = tree.TOP / "docs/README.md"
    for path in paths:
        if path != index and f"]({path.relative_to(index.parent)})" not in index.read_text():
            yield f"docs/README.md does not list {path.name}"


def main():
    paths = [path for path in sorted((tree.TOP / "docs").rglob("*.md")) if path.parent.name != "design"]
    pages = {path.relative_to(tree.TOP): path.read_text() for path in paths}
    counts = {path: len(content.split()) for path, content in pages.items() if path.name not in GENERATED}
    if "--counts" in sys.argv:
        total = sum(counts.values())
        print(*(f"{words:6} {name}" for name, words in counts.items()), f"{total:6} in total", sep="\n")
    found = [f"{path}: {finding}" for path, content in pages.items() for finding in findings(path.name, content)]
    found += [f"README.md: {finding}" for finding in findings("README.md", (tree.TOP / "README.md").read_text())]
    tree.report([*alerts_without_entry(), *pages_without_link(paths)], "readers can find every page and every remedy")
    tree.report(list(repeated_commits(pages)), "only the table in upgrading.md names the commit of a release")
    tree.report(
        found,
        f"a sentence has at most {SENTENCE_WORDS_MAX} words and a guide {GUIDE_WORDS_MAX}, "
        "and only upgrading.md, old-data-reference.md, changelog.md and SECURITY.md speak of earlier releases",
    )


main()
