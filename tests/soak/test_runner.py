"""The runner of `make soak` must run all suites, name each one that did not pass in full, and then fail."""

import re
import signal
import subprocess
import sys
from pathlib import Path

import pytest


@pytest.fixture
def start(tmp_path):
    def start_runner(suites, jobs=1, resume=False):
        program = f"""
import pathlib, sys
sys.path.insert(0, {str(Path(__file__).parent)!r})
from runner import Suite, run_all
def sh(name, script, **more):
    return Suite(name, ["sh", "-c", script], **more)
sys.exit(not run_all([{suites}], pathlib.Path("logs"), {jobs}, {resume}))
"""
        return subprocess.Popen([sys.executable, "-Bc", program], cwd=tmp_path, stdout=subprocess.PIPE, text=True)

    return start_runner


def finish(runner):
    """Returns the exit status and the lines of the report."""
    output = runner.communicate(timeout=120)[0]
    return runner.returncode, [re.sub(" +", " ", line) for line in output.rpartition("\n\n")[2].splitlines()]


def test_a_run_passes_if_all_suites_pass(start):
    suites = "sh('a', 'test $X = y', environment={'X': 'y'}), sh('b', 'test -f a.log', folder='logs', needs=['a'])"
    assert finish(start(suites)) == (0, ["2 suites: 2 passed, 0 failed, 0 skipped, 0 cut off, 0 not run"])


@pytest.mark.parametrize(
    ("suite", "line"),
    [
        ("sh('a', 'exit 3')", "failed a: exit status 3; see logs/a.log"),
        ("sh('a', 'echo a: skipped: no Java; exit 77')", "skipped a: no Java"),
        ("sh('a', 'exec sleep 600', seconds=0.05)", "cut off a: still running after 0.05 s; see logs/a.log"),
        ("Suite('a', ['./absent'])", "not run a: [Errno 2] No such file or directory: './absent'"),
        ("Suite('a', [sys.executable, '-m', 'pytest', 'test_a.py'])", "skipped a: 1 of its cases: no Go"),
    ],
)
def test_a_suite_that_does_not_pass_is_named_and_fails_the_run_but_does_not_end_it(start, tmp_path, suite, line):
    (tmp_path / "test_a.py").write_text("import pytest\ndef test_1(): pass\ndef test_2(): pytest.skip('no Go')\n")
    status, report = finish(start(f"{suite}, sh('b', 'touch ran')"))
    assert (status, report[:-1]) == (1, [line])
    assert report[-1].startswith("2 suites: 1 passed") and (tmp_path / "ran").exists()


def test_a_suite_does_not_run_without_one_that_it_needs(start, tmp_path):
    status, report = finish(start("sh('a', 'false'), sh('b', 'touch ran', needs=['a'])"))
    assert (status, report[1]) == (1, "not run b: it needs a")
    assert not (tmp_path / "ran").exists()


@pytest.mark.parametrize(("jobs", "second"), [(2, ""), (1, "background=True")])
def test_suites_run_at_the_same_time(start, tmp_path, jobs, second):
    subprocess.run(["mkfifo", tmp_path / "pipe"], check=True)  # each end waits for the other
    assert finish(start(f"sh('a', 'echo >pipe'), sh('b', 'cat pipe', {second})", jobs))[0] == 0


@pytest.mark.parametrize(
    ("jobs", "first", "second"),
    [
        (1, "", ""),
        (2, "", "needs=['a']"),
        (2, "locks=['x']", "locks=['y', 'x']"),
        (2, "alone=True", "background=True"),
        (2, "background=True", "alone=True"),
        (2, "background=True", "background=True"),
    ],
)
def test_a_suite_waits_for_another(start, jobs, first, second):
    suites = f"sh('a', 'sleep 0.2; touch ended', {first}), sh('b', 'test -f ended', {second})"
    assert finish(start(suites, jobs))[0] == 0


@pytest.mark.parametrize("number", [signal.SIGINT, signal.SIGTERM])
def test_an_interrupted_run_ends_its_suite_and_lists_the_rest(start, tmp_path, number):
    subprocess.run(["mkfifo", tmp_path / "pipe"], check=True)
    runner = start("sh('a', 'exec >pipe; sleep 600 & sleep 0.1; echo started; wait'), sh('b', 'true')")
    with (tmp_path / "pipe").open() as pipe:
        assert pipe.readline() == "started\n"
        runner.send_signal(number)
        status, report = finish(runner)
        assert pipe.read() == ""  # the suite's child has ended too
    assert (status, report[:-1]) == (1, ["cut off a: the run was interrupted", "not run b: the run was interrupted"])


COMMIT = "git -c user.name=test -c user.email=test@example.org commit -q --allow-empty -m test"


@pytest.fixture
def checkout(tmp_path):
    subprocess.run(["sh", "-c", f"git init -q && echo logs >.git/info/exclude && {COMMIT}"], cwd=tmp_path, check=True)
    return tmp_path


@pytest.mark.parametrize(("status", "counts"), [(0, "3 passed, 0 failed"), (1, "2 passed, 1 failed")])
def test_a_resumed_run_keeps_the_outcomes_of_finished_suites_and_runs_the_rest(start, checkout, status, counts):
    suites = (
        f"sh('a', 'echo a >>logs/ran; exit {status}'),"
        "sh('b', 'echo b >>logs/ran; ! mkdir logs/once || kill -9 $PPID'), sh('c', 'echo c >>logs/ran')"
    )
    assert finish(start(suites))[0] == -signal.SIGKILL
    assert finish(start("sh('other', 'true')"))[0] == 0
    resumed, report = finish(start(suites, resume=True))
    assert resumed == status and report[-1].startswith(f"3 suites: {counts}")
    assert (checkout / "logs/ran").read_text().split() == ["a", "b", "b", "c"]


@pytest.mark.parametrize(
    ("during", "after", "name", "cause"),
    [
        ("true", COMMIT, "a", "on one commit"),
        ("true", "touch change", "a", "on one commit"),
        ("touch change", "rm change", "a", "on one commit"),
        ("true", "true", "b", "no run of these suites"),
        ("true", "rm -r logs", "a", "no run of these suites"),
    ],
)
def test_only_the_same_run_is_resumed(start, checkout, capfd, during, after, name, cause):
    assert finish(start(f"sh('a', '{during}')"))[0] == 0
    subprocess.run(["sh", "-c", after], cwd=checkout, check=True)
    assert finish(start(f"sh('{name}', 'true')", resume=True)) == (1, [])
    assert cause in capfd.readouterr().err


def test_a_case_that_failed_before_an_interruption_gets_no_second_try(start, checkout):
    (checkout / "logs").mkdir()
    cases = "import os, time\ndef test_1(): assert 0\ndef test_2(): os.kill(os.getppid(), 2), time.sleep(600)\n"
    (checkout / "logs/test_a.py").write_text(cases)
    suite = "Suite('a', [sys.executable, '-m', 'pytest'], folder='logs')"
    status, report = finish(start(suite))
    assert status == 1 and report[0].startswith("failed a: a case failed")
    (checkout / "logs/test_a.py").write_text("def test_1(): pass\n")
    assert finish(start(suite, resume=True)) == (status, report)
