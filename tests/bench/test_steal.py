"""steal.py, on a fake /proc/stat."""

import sys

import pytest
import steal


@pytest.fixture
def spend(tmp_path, monkeypatch):
    """Lets 1,000 ticks pass, of which the host takes the given number."""
    monkeypatch.setattr(steal, "STAT", tmp_path / "stat")
    columns = [5000, 0, 0, 0, 0, 0, 0, 4000, 0, 0]  # much was stolen before the benchmark

    def spend(stolen):
        for column, ticks in ((0, 400), (3, 600 - stolen), (7, stolen), (8, 400)):
            columns[column] += ticks
        steal.STAT.write_text(f"cpu  {' '.join(map(str, columns))}\ncpu0 1 2 3 4 5 6 7 8 9 10\n")

    spend(0)
    return spend


def run(spend, count, stolen):
    stolen, kept, numbers = iter(stolen), ["earlier"], []
    for number in steal.rounds(count, kept):
        spend(ticks := next(stolen))
        kept += [ticks, ticks]
        numbers.append(number)
    return numbers, kept


def test_a_round_is_repeated_only_above_a_tenth(spend, capsys):
    assert run(spend, 3, [100, 101, 7, 0]) == ([0, 1, 1, 2], ["earlier", 100, 100, 7, 7, 0, 0])
    assert capsys.readouterr().err == "In this round the host took 1.0 s of CPU time (10.1%), so it is repeated.\n"


def test_the_last_try_counts_and_says_so(spend, capsys):
    assert run(spend, 2, [300, 400, 500, 200, 1]) == ([0, 0, 0, 1, 1], ["earlier", 500, 500, 1, 1])
    assert "(50.0%), so it COUNTS ALL THE SAME after 3 tries" in capsys.readouterr().err


def test_each_returns_the_results_that_count(spend):
    assert steal.each(2, lambda stolen: spend(ticks := next(stolen)) or ticks, iter([1, 200, 2])) == [1, 2]


def test_a_round_shorter_than_a_tick_counts(spend):
    assert list(steal.rounds(2)) == [0, 1]


@pytest.mark.parametrize("stolen, end", [(50, "0.5 s of CPU time (5.0%).\n"), (250, "run the benchmark again.\n")])
def test_the_summary_covers_the_time_since_the_start(spend, capsys, stolen, end):
    line = steal.STAT.read_text().splitlines()[0]
    spend(stolen)
    steal.main(["--since", line])
    assert capsys.readouterr().out.endswith(end)


@pytest.mark.parametrize("status, output", [(0, "second\n"), (3, "first\n")])
def test_a_command_is_repeated_unless_it_fails(spend, capsys, status, output):
    spoiled = "cpu 9000 0 0 0 0 0 0 9000"
    program = f"""
stat = __import__("pathlib").Path({str(steal.STAT)!r})
print("second" if stat.read_text() == {spoiled!r} else "first")
stat.write_text({spoiled!r})
raise SystemExit({status})"""
    with pytest.raises(SystemExit) as ended:
        steal.main([sys.executable, "-c", program])
    assert (ended.value.code, capsys.readouterr().out) == (status, output)
