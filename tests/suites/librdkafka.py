"""librdkafka's own suite, for suite.py. Its tests come from Debian's source package, and the library from the binaries.

A process runs all tests of one number, such as 0045, because the suite's runner selects no finer. A test that the plan
lists under "subtests" is divided instead, into TEST/SUBTEST.
"""

import os
import re
import shlex
import subprocess
import tempfile
from argparse import Namespace
from collections.abc import Iterator, Sequence
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path
from typing import Any, NamedTuple

import kafka_brokers  # first: it extends the module path
import jvm
import kafka_server

Outcome = tuple[str, str, str, float]
VERDICTS = {"PASSED": "PASS", "SKIPPED": "SKIP"}
HELPERS = (
    "test.c rusage.c testcpp.cpp sockem.c sockem_ctrl.c ../src/tinycthread.c ../src/tinycthread_extra.c ../src/rdlist.c"
)
# What `configure` would find. These decide only which tests are compiled, and how.
FEATURES = (
    "WITH_SOCKEM WITH_SNAPPY WITH_ZLIB WITH_ZSTD WITH_SSL WITH_SASL_OAUTHBEARER WITH_C11THREADS "
    "HAVE_ATOMICS_32 HAVE_ATOMICS_64 HAVE_STRCASESTR HAVE_STRNDUP HAVE_RAND_R"
)
ATOMIC = "(OP1,OP2,PTR,VAL) __atomic_##OP1##_##OP2(PTR, VAL, __ATOMIC_SEQ_CST)"


class Process(NamedTuple):
    number: str
    scenario: str
    subtest: str


def download(version: str, folder: Path) -> None:
    """Uses the machine's Debian mirror and keys, but a source list and package lists of its own."""
    query = ["--format", "$(REPO_URI)", "Identifier: Packages", "Label: Debian"]
    mirrors = jvm.run(["apt-get", "indextargets", *query], "apt-get").split()
    if not mirrors:
        raise jvm.PeerError("apt knows no mirror of Debian (try apt-get update)")
    with tempfile.TemporaryDirectory(dir=folder) as scratch:
        keys = "[signed-by=/usr/share/keyrings/debian-archive-keyring.gpg]"
        Path(scratch, "list").write_text(
            "".join(f"{kind} {keys} {mirrors[0]} bookworm main\n" for kind in ("deb", "deb-src"))
        )
        Path(scratch, "lists/partial").mkdir(parents=True)
        own = (
            f"Etc::SourceList={scratch}/list",
            "Etc::SourceParts=-",
            f"State::Lists={scratch}/lists",
            f"Cache={scratch}",
        )
        apt = ["env", "-C", scratch, "apt-get", *(f"-oDir::{each}" for each in own)]
        jvm.run([*apt, "update"], "apt-get update")
        jvm.run([*apt, "source", "--download-only", f"librdkafka={version}"], "apt-get source")
        jvm.run([*apt, "download", f"librdkafka1={version}", f"librdkafka++1={version}"], "apt-get download")
        for package in Path(scratch).glob("*.deb"):
            jvm.run(["dpkg-deb", "--extract", str(package), str(folder)], "dpkg-deb")
        source = next(Path(scratch).glob("*.orig.tar.gz"))
        jvm.run(["tar", "-xf", str(source), "-C", str(folder), "--strip-components=1"], "tar")


def outcome(name: str, output: str) -> Outcome:
    """Reads the runner's summary, which also shows a pass if no subtest has the given name."""
    test, _, subtest = name.partition("/")
    row = re.search(rf"^\|\S* {test} +\| +(\w+) \| +([\d.]+)s", output, re.M)
    if not row or (subtest and f"[ {subtest}:" not in output):
        return name, "FAIL", output, 0.0
    return name, VERDICTS.get(row[1], "FAIL"), output, float(row[2])


class Librdkafka:
    def __init__(self, plan: dict[str, Any], args: Namespace) -> None:
        self.plan, self.work = plan, args.work.resolve() / f"librdkafka-{plan['version']}"
        self.runner = self.work / "tests/test-runner"
        self.scenarios: dict[str, str] = {}

    def prepare(self) -> list[str]:
        """Returns the tests that use a broker."""
        if not self.runner.exists():
            self.work.mkdir(parents=True, exist_ok=True)
            download(self.plan["version"], self.work)
            self.compile()
        self.write_tools()
        table = (self.work / "tests/test.c").read_text().partition("struct test tests[] = {")[2].partition("{NULL}")[0]
        for entry in table.split("_TEST(")[1:]:
            if not re.search("TEST_F_(LOCAL|MANUAL)", entry):
                self.scenarios[entry.split(",")[0].strip()] = "noautocreate" if "noautocreate" in entry else "default"
        parts = {name: [f"{name}/{each}" for each in text.split()] for name, text in self.plan["subtests"].items()}
        return [part for name in self.scenarios for part in parts.get(name, [name])]

    def write_tools(self) -> None:
        """Some tests call Kafka's scripts."""
        (self.work / "bin").mkdir(exist_ok=True)
        for name in ("topics", "acls"):
            script = self.work / f"bin/kafka-{name}.sh"
            script.write_text(f'#!/bin/sh\nexec {shlex.join(kafka_server.tool_command(name))} "$@"\n')
            script.chmod(0o755)

    def compile(self) -> None:
        defines = [*(f"{name} 1" for name in FEATURES.split()), f"ATOMIC_OP32{ATOMIC}", f"ATOMIC_OP64{ATOMIC}"]
        (self.work / "config.h").write_text("".join(f"#define {each}\n" for each in defines))
        tests = self.runner.parent
        for edit in self.plan["edits"]:
            text = (tests / edit["file"]).read_text()
            assert edit["old"] in text, f"{edit['file']} lacks the text to edit"
            (tests / edit["file"]).write_text(text.replace(edit["old"], edit["new"]))
        sources = [*tests.glob("[08]*-*.c"), *tests.glob("[08]*-*.cpp"), *(tests / name for name in HELPERS.split())]
        objects = [str(tests / f"{source.stem}.o") for source in sources]
        # Some tests name their topics after __FILE__.
        flags = ["-w", f"-I{self.work}/src", f"-I{self.work}/src-cpp", f"-fmacro-prefix-map={tests}/="]
        for source, target in zip(sources, objects, strict=True):
            jvm.run(["gcc", *flags, "-c", str(source), "-o", target], f"compiling {source.name}")
        libraries = list(self.work.glob("usr/lib/*/librdkafka*.so.1"))
        search = f"-Wl,--disable-new-dtags,-rpath,{libraries[0].parent}"
        jvm.run(["g++", "-rdynamic", search, *objects, *map(str, libraries), "-o", str(self.runner)], "linking")

    def broker(self, build: Path) -> kafka_brokers.Scenarios:
        self.brokers = kafka_brokers.Scenarios(build, self.plan["settings"])
        return self.brokers

    def run(self, tests: Sequence[str]) -> Iterator[Outcome]:
        groups: dict[Process, list[str]] = {}
        for name in tests:
            test, _, subtest = name.partition("/")
            groups.setdefault(Process(test[:4], self.scenarios[test], subtest), []).append(name)
        with ThreadPoolExecutor(self.plan["jobs"]) as pool:
            for names, output in zip(groups.values(), pool.map(self.once, groups), strict=True):
                for name in names:
                    yield outcome(name, output)

    def once(self, process: Process) -> str:
        number, scenario, subtest = process
        bootstrap = self.brokers.bootstraps[scenario]
        log, config = (self.work / f"{number}-{subtest or scenario}.{suffix}" for suffix in ("log", "conf"))
        config.write_text(f"bootstrap.servers={bootstrap}\ntest.timeout.multiplier={self.plan['patience']}\n")
        own = {"TESTS": number, "RDKAFKA_TEST_CONF": str(config), "BROKERS": bootstrap, "KAFKA_PATH": str(self.work)}
        if subtest:
            own["SUBTESTS"] = f"{subtest}:"
        command = [str(self.runner), "-L", "-p1", "-V", self.plan["kafka"], "-s", scenario]
        with log.open("w") as output:
            environment = {name: value for name, value in os.environ.items() if name != "CI"} | own
            limit = ["timeout", str(self.plan["test_seconds"])]
            ended = subprocess.run(
                [*limit, *command], cwd=self.runner.parent, env=environment, stdout=output, stderr=output, check=False
            )
            print(f"exit status {ended.returncode}", file=output)  # a crash of the client leaves no other trace
        return log.read_text(errors="replace")
