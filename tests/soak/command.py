"""Runs the long suites, lists those that failed, were skipped or did not run to their end, and then fails.

The suites of `make soak` have fixed seeds, and their results are kept for each commit in SOAK_RESULTS (default
build/soak). Those of `make explore` begin at EXPLORE_SEED (default: the time), and the fault runs, the fuzzers and the
simulator each get a third of EXPLORE_MINUTES (default 60). SOAK_JOBS (default: the number of cores) is the number of
suites with servers that run at once.
"""

import argparse
import fnmatch
import os
import re
import sys
import time
from pathlib import Path

import changes
import results
import shards
from long_suites import CORES, SETUP, TOP, explore_suites, soak_suites
from runner import run_all


def shard(text):
    match = re.fullmatch(r"(\d+)/(\d+)", text)
    if not match or not 1 <= int(match[1]) <= int(match[2]):
        raise argparse.ArgumentTypeError(f"'{text}' is not K/N with K from 1 to N, such as 2/8")
    return int(match[1]), int(match[2])


def parse_options():
    parser = argparse.ArgumentParser("scripts/soak", description=__doc__)
    parser.add_argument("patterns", nargs="*", metavar="NAME", help="select only these suites; * matches any text")
    parser.add_argument("--since", metavar="COMMIT", help="select those that belong to the folders changed since then")
    parser.add_argument("--shard", type=shard, metavar="K/N", help="select the Kth of N shares of about equal time")
    mode = parser.add_mutually_exclusive_group()
    mode.add_argument("--resume", action="store_true", help="leave out what has passed or failed on this commit")
    mode.add_argument("--verdict", action="store_true", help="run no suite, and merge the results of this commit")
    mode.add_argument("--save-times", action="store_true", help="store this commit's durations for dividing shards")
    mode.add_argument("--explore", action="store_true", help="the suites of make explore")
    parser.add_argument("--list", action="store_true", help="only print the names of the selected suites")
    options = parser.parse_args()
    if options.explore and (options.since or options.shard):
        parser.error("--since and --shard select among the suites of make soak, not those of --explore")
    return options


def setting(name, default):
    text = os.environ.get(name) or str(default)
    if not text.isdecimal() or int(text) == 0:
        sys.exit(f"soak: {name} must be a whole number above 0, not '{text}'")
    return int(text)


def named(suites, patterns):
    """The suites that match a pattern, and those that they need. Without patterns, all of them."""
    names = set()
    for pattern in patterns or ["*"]:
        found = fnmatch.filter((suite.name for suite in suites), pattern)
        names.update(found or sys.exit(f"soak: no suite matches '{pattern}'; --list prints the names"))
    for suite in reversed(suites):
        if suite.name in names:
            names.update(suite.needs)
    return [suite for suite in suites if suite.name in names]


def select(suites, options):
    """Each option narrows the selection. The longest suites come first."""
    suites = named(suites, options.patterns)
    if not options.patterns and (options.verdict or not options.since):  # mutants judge tests, not a release
        suites = [suite for suite in suites if not suite.name.startswith("mutants.")]
    if options.since:
        suites = changes.select(suites, options.since)
    number, count = options.shard or (1, 1)
    return shards.divide(suites, shards.expected_seconds(suites), count)[number - 1]


def print_names(suites):
    print("".join(f"{suite.name}\n" for suite in suites), end="")
    return True


def explore(options):
    minutes, seed = setting("EXPLORE_MINUTES", 60), setting("EXPLORE_SEED", int(time.time()))
    chosen = named(explore_suites(minutes, seed), options.patterns)
    if options.list:
        return print_names(chosen)
    print(f"EXPLORE_MINUTES={minutes} EXPLORE_SEED={seed}")
    return results.report(run_all(chosen, results.Record(TOP / "build/explore"), setting("SOAK_JOBS", CORES)))


def soak(options):
    root, suites = Path(os.environ.get("SOAK_RESULTS") or "build/soak"), soak_suites()
    chosen = select(suites, options)
    if options.list:
        return print_names(chosen)
    kept = results.merged(root) if options.resume or options.verdict or options.save_times else {}
    if options.save_times:
        shards.record_seconds(suites, kept)
        return True
    absent = results.Result(results.Outcome.NOT_RUN, "no run on this commit has started these")
    found = {suite.name: kept.get(suite.name, absent) for suite in chosen}
    left = [suite for suite in chosen if not found[suite.name].is_final()]
    if left and not options.verdict:
        setup = [] if options.patterns or all(suite.background for suite in left) else SETUP
        found |= run_all([*setup, *left], results.Record(root), setting("SOAK_JOBS", CORES))
    shards.warn_of_long_suites(found)
    passed = results.report(found)
    if others := [suite for suite in suites if suite not in chosen and not suite.name.startswith("mutants.")]:
        print(f"{len(others)} other suites were not selected. `scripts/soak --verdict` covers all.")
    return passed


def main():
    options = parse_options()
    os.chdir(TOP)
    for name in ("OX_SEED", "OX_RELEASE_BUILD"):  # these are for running one suite directly
        os.environ.pop(name, None)
    sys.exit(not (explore if options.explore else soak)(options))


if __name__ == "__main__":
    main()
