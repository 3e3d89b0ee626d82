"""Runs each long suite once, lists those that failed, were skipped or did not run to their end, and then fails.

The suites of `make soak` have fixed seeds. Those of `make explore` begin at EXPLORE_SEED (default: the time), and the
fault runs, the fuzzers and the simulator each get a third of EXPLORE_MINUTES (default 60). SOAK_JOBS (default: the
number of cores) is the number of suites with servers that run at once.
"""

import argparse
import fnmatch
import json
import os
import re
import subprocess
import sys
import tempfile
import time
from pathlib import Path

from rolling_upgrade import RELEASES
from runner import Suite, run_all
from schedule import LAYOUTS

TOP = Path(__file__).resolve().parents[2]
BUILD = Path(os.environ.get("OX_BUILD", TOP / "build")).resolve()
PYTHON = [sys.executable, "-Bu"]
CORES = len(os.sched_getaffinity(0))
SPARE_SECONDS = 4 * 3600  # after its share of the time, an open-ended suite finishes what it began
# No suite is held back if this download fails: those that use the servers fail or are skipped by themselves.
SERVERS = Suite("setup.servers", [*PYTHON, "tests/peers/downloads.py", "test-all"], alone=True)

# The options of each of oxsim's modes, and the number of seeds in a batch.
SIMULATOR_MODES = {
    "broker": ([], 200),
    "bookies": (["--bookies"], 200),
    "cluster": (["--cluster"], 50),
    "disasters": (["--disasters"], 20),
    "mirror": (["--mirror"], 50),
    "cutover": (["--cutover"], 50),
    "guest": (["--guest"], 50),
    "metadata": (["--metadata"], 50),
    "replication": (["--replication"], 50),
}
NEW_SEEDS = """
first=$1 batch=$2 end=$(($(date +%s) + $3))
shift 3
while "$@" --seeds "$first-$((first + batch - 1))" || exit 1; [ "$(date +%s)" -lt "$end" ]; do
    first=$((first + batch))
done
"""
BACKGROUND_PREFIXES = ("mutants.", "sim.")  # of the CTest tests that start no server
# The properties of a CTest test that this runner honours, or that do not matter to it.
KNOWN_PROPERTIES = {
    *("ENVIRONMENT", "FIXTURES_REQUIRED", "FIXTURES_SETUP", "SKIP_RETURN_CODE", "TIMEOUT", "WORKING_DIRECTORY"),
    *("COST", "DEPENDS", "LABELS", "RESOURCE_LOCK", "RUN_SERIAL"),
}


def ctest_tests(*options, build=BUILD):
    """Yields the name, the command and the properties of each test of a build that the options select."""
    with tempfile.TemporaryDirectory() as folder:  # in the build itself, even a listing replaces CTest's last log
        Path(folder, "CTestTestfile.cmake").write_text(f'subdirs("{build}")\n')
        listing = subprocess.check_output(["ctest", "--show-only=json-v1", *options], cwd=folder)
    for test in json.loads(listing)["tests"]:
        properties = {each["name"]: each["value"] for each in test["properties"]}
        yield test["name"], test.get("command", [f"the program of {test['name']}"]), properties


def labelled_suites():
    """The tests that `make test-all` leaves out because of their label."""
    for name, command, properties in ctest_tests("-L", "soak"):
        if unknown := properties.keys() - KNOWN_PROPERTIES:
            sys.exit(f"{name}: {__file__} does not support the CTest properties {', '.join(sorted(unknown))}")
        environment = dict(each.split("=", 1) for each in properties["ENVIRONMENT"] if each)
        needs = tuple(properties.get("DEPENDS", ()))  # CTest lists the tests that set up its fixtures here
        yield Suite(
            name,
            command,
            properties["TIMEOUT"],
            needs,
            properties["WORKING_DIRECTORY"],
            environment,
            locks=tuple(properties.get("RESOURCE_LOCK", ())),
            alone=properties.get("RUN_SERIAL", False),
            background=name.startswith(BACKGROUND_PREFIXES),
            cost=properties.get("COST", 0),
        )


def fuzz_suites(seconds):
    yield Suite("setup.fuzz", ["sh", "-c", "cmake --preset fuzz && cmake --build --preset fuzz"], background=True)
    corpora = sorted((TOP / "tests/fuzz/corpus").iterdir())
    each = max(1, seconds // len(corpora))  # to libFuzzer, 0 means no limit
    for corpus in corpora:
        name = corpus.name
        command = [f"build/fuzz/tests/fuzz_{name}", f"-max_total_time={each}", "-timeout=20", "-rss_limit_mb=1024"]
        command += ["-max_len=65536", "-verbosity=0", f"-artifact_prefix=build/fuzz/findings/{name}-"]
        command += [f"build/fuzz/corpus/{name}", corpus]
        yield Suite(f"fuzz.{name}", command, each + 600, ("setup.fuzz",), background=True)


def simulator_suites(seconds, seed):
    each = seconds // len(SIMULATOR_MODES)
    for mode, (options, batch) in SIMULATOR_MODES.items():
        words = [seed, batch, each, BUILD / "oxsim", *options, "--jobs", CORES]
        command = ["sh", "-c", NEW_SEEDS, "sh", *map(str, words)]
        yield Suite(f"seeds.{mode}", command, each + SPARE_SECONDS, background=True)


def fault_runs(seed, seconds):
    command = [*PYTHON, "tests/soak/fault_run.py", f"--seed={seed}", f"--minutes={seconds / 60}"]
    for layout in LAYOUTS:
        yield Suite(f"fault_run.{layout}", [*command, f"--layout={layout}"], seconds + SPARE_SECONDS)


def soak_suites():
    setup = [SERVERS, Suite("setup.clients", [*PYTHON, "tests/clients/programs.py"], alone=True)]
    suites = [
        *fault_runs(seed=1, seconds=0),  # only the episodes that always run
        *(Suite(f"rolling_upgrade.{old}", [*PYTHON, "tests/soak/rolling_upgrade.py", old]) for old in RELEASES),
        Suite("clients", [*PYTHON, "-m", "pytest", TOP / "tests/clients"]),
        *labelled_suites(),
    ]
    return setup + sorted(suites, key=lambda suite: -suite.cost)


def generating_suites(seed):
    """The pytest cases with the mark `explore`."""
    for path in sorted(TOP.glob("tests/*/test_*.py")):
        if re.search(r"^@pytest\.mark\.explore$", path.read_text(), re.M):
            name = f"{path.parent.name}.{path.stem.removeprefix('test_')}"
            yield Suite(name, [*PYTHON, "-m", "pytest", path, "-m", "explore"], environment={"OX_SEED": str(seed)})


def explore_suites(minutes, seed):
    share = minutes * 20
    return [
        SERVERS,
        *fault_runs(seed, share // len(LAYOUTS)),
        *generating_suites(seed),
        *fuzz_suites(share),
        *simulator_suites(share, seed),
    ]


def select(suites, patterns):
    """The suites that match a pattern, and those that they need."""
    names = set()
    for pattern in patterns:
        found = fnmatch.filter((suite.name for suite in suites), pattern)
        names.update(found or sys.exit(f"soak: no suite matches '{pattern}'; --list prints the names"))
    for suite in reversed(suites):
        if suite.name in names:
            names.update(suite.needs)
    return [suite for suite in suites if suite.name in names]


def setting(name, default):
    text = os.environ.get(name) or str(default)
    if not text.isdecimal() or int(text) == 0:
        sys.exit(f"soak: {name} must be a whole number above 0, not '{text}'")
    return int(text)


def main():
    parser = argparse.ArgumentParser("scripts/soak", description=__doc__)
    parser.add_argument("patterns", nargs="*", metavar="NAME", help="run only these suites; * matches any text")
    mode = parser.add_mutually_exclusive_group()
    mode.add_argument("--explore", action="store_true", help="the suites of make explore")
    mode.add_argument("--resume", action="store_true", help="run the suites that the last run did not finish")
    parser.add_argument("--list", action="store_true", help="only print the names of the suites")
    options = parser.parse_args()
    os.chdir(TOP)
    minutes, seed = setting("EXPLORE_MINUTES", 60), setting("EXPLORE_SEED", int(time.time()))
    for name in ("OX_SEED", "OX_RELEASE_BUILD"):  # these are for running one suite directly
        os.environ.pop(name, None)
    suites = explore_suites(minutes, seed) if options.explore else soak_suites()
    chosen = select(suites, options.patterns or ["*"])
    if options.list:
        print(*(suite.name for suite in chosen), sep="\n")
        return
    jobs = setting("SOAK_JOBS", CORES)
    if options.explore:
        print(f"EXPLORE_MINUTES={minutes} EXPLORE_SEED={seed}")
    passed = run_all(chosen, TOP / "build/log" / ("explore" if options.explore else "soak"), jobs, options.resume)
    if len(chosen) < len(suites):
        print(f"This was a partial run: {len(suites) - len(chosen)} other suites were not selected.")
    sys.exit(not passed)


if __name__ == "__main__":
    main()
