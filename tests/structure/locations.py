#!/usr/bin/env python3
"""No code outside src/ledger chooses the bookie cluster of a ledger by itself."""

import re

import tree

INITIALIZER = r"(?:\(struct ox_location\)|struct ox_location \w+ = |\.(?:where|primary|location) = )\{\s*"
RULES = {
    "builds a location with a constant place, or without one": re.compile(INITIALIZER + r"[\dA-Z.]"),
    "ignores the stamp of a record": re.compile(r"ox_router_locate\([^,]+, NULL,"),
    "opens or deletes a ledger past the router": re.compile(r"\box_ledger_(?:open|delete)\("),
}
EXEMPT = {
    "mledger/nodes/refs.c": "Pulsar's delayed-delivery buckets have no stamp and never move",
    "inspect/ledgers.c": "it opens what a store lists",
    "move/storage/switch/precheck.c": "it has created the test ledger itself",
    "move/storage/loss/deletes.c": "it asks a place whether it answers",
    "move/storage/loss/exam.c": "it reads a location that the read mode may block",
    "move/storage/loss/recheck.c": "it repeats a request of exam.c",
    "move/storage/copy/proof.c": "it reads a location that the read mode may block",
}


def findings():
    for path in tree.files(".c", ".h"):
        if tree.is_test(path) or path.parts[0] == "ledger" or str(path) in EXEMPT:
            continue
        code = tree.code(path)
        for what, pattern in RULES.items():
            yield from (f"src/{path}:{tree.line_of(code, found.start())} {what}" for found in pattern.finditer(code))


tree.report(list(findings()), "a location comes from ox_router_locate with the record's stamp, a create or a listing")
