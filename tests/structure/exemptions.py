"""Each exemption of the simulator and the soak quotes its rows of guarantees.md, or forgives no loss or repeat."""

import re
import runpy
from collections.abc import Iterator

import tree

PAGE = "docs/start/guarantees.md"
SIM = tree.TOP / "tests/sim"
ENTRY = re.compile(r'^X\(\w+, (\w+), "[^"]+"(.*?)\)$', re.M | re.S)
QUOTATION = re.compile(r'"([^"]+)"')


def simulator_exemptions() -> Iterator[tuple[str, list[str] | None]]:
    """Each name with its quotations, or with None if it has neither those nor NO_LOSS."""
    for name, rest in ENTRY.findall((SIM / "exemptions.def").read_text()):
        yield f"EXEMPT_{name}", [] if rest.strip(", \n") == "NO_LOSS" else QUOTATION.findall(rest) or None


def soak_exemptions() -> Iterator[tuple[str, list[str] | None]]:
    soak = runpy.run_path(str(tree.TOP / "tests/soak/exemptions.py"))
    return ((name, soak["GUARANTEES"].get(name)) for name in soak["CAUSES"])


def findings() -> Iterator[str]:
    rows = [line for line in (tree.TOP / PAGE).read_text().splitlines() if line.startswith("|")]
    listed = dict(simulator_exemptions())
    used = {name for path in SIM.rglob("*.c") for name in re.findall(r"\bEXEMPT_\w+", path.read_text())}
    for name in sorted(used ^ listed.keys()):
        yield f"{name}: " + ("tests/sim/exemptions.def has no readable entry" if name in used else "no oracle uses it")
    for name, quotations in [*listed.items(), *soak_exemptions()]:
        if quotations is None:
            yield f"{name}: it neither quotes a row nor says that it forgives no lost or repeated record"
        for quotation in quotations or []:
            if (count := sum(quotation in row for row in rows)) != 1:
                yield f'{name}: {count} rows of {PAGE} have "{quotation}"'


tree.report(list(findings()), f"if a test forgives a lost or repeated record, one row of {PAGE} tells users of it")
