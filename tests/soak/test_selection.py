"""The shards divide the real suites evenly, and a change selects the suites and mutants that can find its faults."""

import fnmatch
import json
import subprocess
from argparse import Namespace
from pathlib import PurePosixPath

import changes
import command
import pytest
import shards
import short_tests
from long_suites import BUILD, TOP, soak_suites

pytestmark = pytest.mark.skipif(BUILD != TOP / "build", reason="only build/ registers the mutants")


@pytest.fixture(scope="module")
def suites():
    return soak_suites()


@pytest.fixture(scope="module")
def short():
    if not (BUILD / "dev/build.ninja").exists():
        subprocess.run(["cmake", "--preset", "dev"], cwd=TOP, check=True)
    return short_tests.extended_tests()


def selected(suites, *paths):
    return changes.belonging({suite.name for suite in suites}, set(map(PurePosixPath, paths)))


@pytest.mark.parametrize("count", [1, 2, 3, 8])
def test_the_shards_hold_every_suite_once_and_take_about_equal_time(suites, count):
    seconds = shards.expected_seconds(suites)
    parts = shards.divide(suites, seconds, count)
    assert sorted(suite.name for part in parts for suite in part) == sorted(seconds)
    assert parts == shards.divide(suites[::-1], seconds, count)
    for kind in (False, True):
        loads = [sum(seconds[suite.name] for suite in part if suite.background == kind) for part in parts]
        assert max(loads) <= 1.2 * min(loads)


def test_each_recorded_duration_is_of_a_suite_and_within_the_limit(suites):
    recorded = json.loads(shards.RECORDED.read_text())
    assert recorded and not recorded.keys() - {suite.name for suite in suites}
    assert not [name for name, seconds in recorded.items() if seconds > shards.SUITE_SECONDS_MAX], "split these files"


def test_the_table_has_every_module_and_nothing_that_is_gone(suites, short):
    names = [*(suite.name for suite in suites), *(part for test in short for part in test.parts)]
    table = changes.SUITES_BY_FOLDER
    assert not {f"src/{path.name}" for path in TOP.glob("src/*") if path.is_dir()} - table.keys()
    assert not [folder for folder in table if not list(TOP.glob(f"{folder}*"))]
    assert not [each for patterns in table.values() for each in patterns.split() if not fnmatch.filter(names, each)]


def test_a_source_file_selects_the_suites_and_the_mutants_of_its_folder(suites):
    found = selected(suites, "src/ledger/bucket/write/flush.c")
    assert {"buckets.faults.soak", "sim.disasters.buckets.soak", "mutants.bucket-writer-ignores-the-seal"} <= found
    assert not {"sim.bookies.long", "kafka.acls.soak", "mutants.bucket-chunk-not-read-back"} & found


def test_a_test_selects_itself_and_the_mutants_that_it_catches(suites):
    assert selected(suites, "tests/guest/test_races.py") == {"guest.races.soak"}
    assert selected(suites, "tests/kafka/test_cache.py") == {
        "kafka.cache.soak",
        "mutants.mirror-verify-reads-the-cache",
    }
    assert selected(suites, "tests/guest/test_crashes.py") == {f"guest.crashes.{part}.soak" for part in (1, 2, 3)}
    assert selected(suites, "tests/packaging/test_image.py") == {"packaging.image"}
    assert selected(suites, "tests/mutants/stranger-orphan.patch") == {"mutants.stranger-orphan"}
    assert {"guest.races.soak", "guest.moves.1.soak"} <= selected(suites, "tests/guest/conftest.py")
    assert {"cluster.released.soak", "rolling_upgrade.zookeeper"} <= selected(suites, "tests/interop/release_sites.py")
    assert "postgres.release.soak" in selected(suites, "tests/interop/released/0.5.0/history.tar.xz")
    assert "sim.disasters.soak" in selected(suites, "tests/sim/disaster/coverage_test.c")
    assert selected(suites, "tests/soak/test_runner.py") == {"soak_runner"}
    assert {"sim.seeds.long", "mutants.cursor-ledger-deleted-first"} <= selected(suites, "tests/sim/world.c")


def test_the_changes_include_moved_uncommitted_and_new_files_but_no_documents(tmp_path, monkeypatch):
    commit = "git -c user.name=test -c user.email=test@example.org commit -qm test"
    script = f"git init -q && touch same edited && echo 1 >old && git add . && {commit} && git mv old moved && {commit}"
    subprocess.run(["sh", "-c", f"{script} && echo 1 >edited && touch 'new é' README.md"], cwd=tmp_path, check=True)
    monkeypatch.chdir(tmp_path)
    assert set(map(str, changes.changed_files("HEAD~"))) == {"old", "moved", "edited", "new é"}
    with pytest.raises(SystemExit, match="since 'absent'"):
        changes.changed_files("absent")


def test_changes_that_select_nothing_are_named(suites, monkeypatch, capsys):
    paths = set(map(PurePosixPath, ["tests/lib/ports.py", "tests/guest/test_races.py"]))
    monkeypatch.setattr(changes, "changed_files", lambda commit: paths if commit == "before" else set())
    assert [suite.name for suite in changes.select(suites, "before")] == ["guest.races.soak"]
    assert capsys.readouterr().err == "No long suite belongs to the changes in: tests/lib\n"
    with pytest.raises(SystemExit, match="name the commit before your change"):
        changes.select(suites, "HEAD")


def test_mutants_judge_a_change_but_no_release(suites, monkeypatch):
    def has_mutants(**options):
        options = Namespace(**{"patterns": [], "since": None, "shard": None, "verdict": False, **options})
        return any(suite.name.startswith("mutants.") for suite in command.select(suites, options))

    monkeypatch.setattr(changes, "changed_files", lambda commit: {PurePosixPath("src/ledger/bucket/write/flush.c")})
    assert has_mutants(since="before") and has_mutants(patterns=["mutants.*"])
    assert not has_mutants() and not has_mutants(verdict=True) and not has_mutants(verdict=True, since="before")


def test_a_change_adds_its_short_tests_in_one_process_for_each_folder_and_names_the_others(short):
    added, rest = short_tests.select(short, set(map(PurePosixPath, ["src/kafka/quotas/quotas.h", "tests/lib/rest.py"])))
    commands = {name: command for name, command, _ in added}
    files = [word.rpartition("/")[2] for word in commands["kafka"] if word.startswith(str(TOP / "tests"))]
    assert files == ["test_every_quota.py", "test_quotas.py"]
    assert "unit.kafka.throttle.sanitized" in commands and "unit.kafka.log.cleaner.sanitized" not in commands
    assert "\nkafka.acls.extended\n" in rest and "\nkafka.quotas.extended\n" not in rest
    assert "for the changes in: tests/lib." in rest
