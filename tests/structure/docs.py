#!/usr/bin/env python3
"""The links, linked headings, paths and "file: function" pairs in Markdown files exist, and prose is wrapped.

So do the pages and headings that any other file mentions, as in a message, an alert or a comment."""
import os, re
import tree

LINK = re.compile(r"(?<!\$\d)\]\((?!https?:|#)([^)#]+)")  # Kerberos's RULE:[1:$1](.*) is no link
ANCHOR = re.compile(r"\]\(((?!https?:)[^)#]*\.md|)#([^)]+)\)")
PATH = re.compile(r"`((?:src|tests|spec|docs|scripts|cmake|tools)/[\w./-]*\w)`")
PAIR = re.compile(r"`([\w/]+\.[ch]): (\w+)`")
TEST = re.compile(r"\[`(test_\w+)`\]\(([^)]+)\)")
COLUMNS_MAX = 120
# Matches a fenced block, an indented block, a table row or a generator's mark, or else captures a line of prose.
BLOCK = re.compile(r"^ *```(?s:.*?)^ *```|(?<=\n\n)(?: {4}.*\n)+|^ *(?:\||<!--).*|^(.+)", re.M)
MENTION = re.compile(r"(docs/[\w/-]+\.md)(?:#([\w-]+))?")
SKIPPED = {".git", "build", "data", "node_modules", "__pycache__"}
SOURCES = (".ci", "cmake", "console", "packaging", "scripts", "spec", "src", "tests", "tools")


def documents(top=tree.TOP, suffix=".md"):
    for folder, names, files in os.walk(top):
        names[:] = [n for n in names if n not in SKIPPED]
        for name in sorted(files):
            if name.endswith(suffix):
                yield tree.pathlib.Path(folder, name)


def anchors(page):
    """The fragments by which links can name the headings of a page."""
    headings = re.findall(r"^#+ (.*)", re.sub(r"^ *```(?s:.*?)^ *```", "", page.read_text(), flags=re.M), re.M)
    return {re.sub(r"[^\w -]", "", heading.lower()).replace(" ", "-") for heading in headings}


def wrong(document, content):
    for match in ANCHOR.finditer(content):
        page = document.parent / match.group(1) if match.group(1) else document
        if page.exists() and match.group(2) not in anchors(page):
            yield match, f"no such heading: {match.group(1)}#{match.group(2)}"
    for match in LINK.finditer(content):
        if not (document.parent / match.group(1)).exists():
            yield match, f"no such file: {match.group(1)}"
    for match in (m for m in PATH.finditer(content) if "NNNN" not in m.group()):
        if not (tree.TOP / match.group(1)).exists():
            yield match, f"no such path: {match.group(1)}"
    for match in PAIR.finditer(content):
        path = tree.SRC / match.group(1)
        if not path.exists() or not re.search(rf"\b{match.group(2)}\(", path.read_text()):
            yield match, f"no {match.group(2)}() in src/{match.group(1)}"
    for match in TEST.finditer(content):
        path = document.parent / match.group(2)
        if path.exists() and f" {match.group(1)}(" not in path.read_text():
            yield match, f"no {match.group(1)}() in {match.group(2)}"
    for match in BLOCK.finditer(content):
        if len(match.group(1) or "") > COLUMNS_MAX:
            yield match, f"{len(match.group(1))} columns of prose"


def wrong_mentions(path):
    content = path.read_text(errors="replace")
    for match in (m for m in MENTION.finditer(content) if "NNNN" not in m.group()):
        page, heading = tree.TOP / match.group(1), match.group(2)
        if not page.exists() or (heading and heading not in anchors(page)):
            line = tree.line_of(content, match.start())
            yield f"{path.relative_to(tree.TOP)}:{line}: no such page or heading: {match.group()}"


def main():
    sources = {path for folder in SOURCES for path in documents(tree.TOP / folder, "")}
    sources |= {tree.TOP / "Makefile", tree.TOP / "CMakeLists.txt", *documents()}
    findings = [finding for path in sorted(sources) for finding in wrong_mentions(path)]
    for document in documents():
        content = document.read_text()
        findings += [f"{document.relative_to(tree.TOP)}:{tree.line_of(content, m.start())}: {why}" for m, why in wrong(document, content)]
    tree.report(findings, f"documents refer only to what exists, and their prose wraps at {COLUMNS_MAX} columns")


main()
