#!/usr/bin/env python3
"""Every file that deletes stored data is in the design page on deletes, and every mutant that the page names exists."""

import re

import tree

PAGE = tree.TOP / "docs" / "design" / "0050-deleting-data.md"
DELETES = re.compile(
    r"^ +.*\b(ox_router_delete|ox_ledger_delete|ml_discard(?:_copy|_copies)?|ox_ml_compacted_discard|ox_ml_drop_copy"
    r"|ox_record_drop(?:_all)?|ox_mledger_(?:delete|truncate)|ox_locator_remove|ox_fs_unlink|ox_file_truncate"
    r"|OX_OPEN_REWRITE|ox_bucket_delete(?:_many)?|bp_delete_objects|BP_REMOVE)\b",
    re.MULTILINE,
)
# Files that only pass a call on, or that delete no data of users.
EXEMPT = (
    "bench/",
    "bucket/",
    "ledger/bucket/core/edit.c",
    "ledger/conformance.c",
    "ledger/router.c",
    "ledger/store/ledgers.c",
    "schema/store/locator.c",
)


def unlisted(page):
    for path in tree.files(".c"):
        call = DELETES.search(tree.code(path))
        if call and not tree.is_test(path) and not str(path).startswith(EXEMPT) and f"`{path}: " not in page:
            yield f"src/{path} uses {call.group(1)}, but has no row"


def unproven(page):
    for row in re.findall(r"^\| (?!what is )(.*) \|$", page, re.MULTILINE):
        what, *_, proof = row.split(" | ")
        mutants = re.findall(r"`([\w-]+)`", proof)
        if not mutants and not proof.startswith("None: "):
            yield f"no mutant, and no reason for having none: {what}"
        yield from (f"no such mutant: {m}" for m in mutants if not (tree.TOP / f"tests/mutants/{m}.patch").exists())


def main():
    page = PAGE.read_text()
    tree.report([*unlisted(page), *unproven(page)], f"{PAGE.name} lists each delete with its evidence and its mutant")


main()
