"""stalls.py, on made-up results of oxbow-bench."""

from stalls import Stall, beside, joined


def result(*stalls):
    return {"stalls": [{"fromMs": start, "toMs": end, "longestMs": longest} for start, end, longest in stalls]}


def test_the_stalls_of_two_publishers_are_joined():
    first, second = result((1000, 4000, 2000), (9000, 9500, 500)), result((2000, 3000, 1000), (3500, 6000, 2500))
    assert joined([first, {}, second]) == [Stall(1, 6, 2.5), Stall(9, 9.5, 0.5)]


def test_only_stalls_at_the_same_time_are_set_beside_one():
    disk = [Stall(0, 9, 9), Stall(9.5, 11, 1.5), Stall(13, 14, 1), Stall(20, 30, 10)]
    assert beside(Stall(10, 14, 4), disk) == (0.5, 1.5)
    assert beside(Stall(15, 20, 5), disk) == (0, 0)
