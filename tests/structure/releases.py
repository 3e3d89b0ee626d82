#!/usr/bin/env python3
"""A comment under src/ names a release below OX_OLDEST_RELEASE only after the words "Stored by".

After that constant has been raised, the findings show the code that served the former oldest release.

releases.py BUILD-FOLDER
"""

import re

import tree

COMMENT = re.compile(r"(?://|-- ).*(?:\n *(?://|-- ).*)*")
RELEASE = re.compile(r"(?<![\d.])(\d+)\.(\d+)\.0(?!\.?\d)|\b(?:[Rr]eleases?|Oxbow) (\d+)\.(\d+)\b")


def number(found):
    return tuple(int(part) for part in found.groups() if part is not None)


def findings(path, oldest):
    content = tree.text(path)
    for comment in COMMENT.finditer(content):
        text = comment[0].partition("Stored by")[0]
        for found in RELEASE.finditer(text):
            if number(found) < oldest:
                yield f"src/{path}:{tree.line_of(content, comment.start() + found.start())}: {found[0]}"


def main():
    oldest = number(RELEASE.search(tree.text("base/version.h").partition("#define OX_OLDEST_RELEASE")[2]))
    tree.report(
        [finding for path in tree.files(".c", ".cc", ".h", ".sql") for finding in findings(path, oldest)],
        'delete what only serves an unsupported release, and begin a comment on its data with "Stored by"',
    )


main()
