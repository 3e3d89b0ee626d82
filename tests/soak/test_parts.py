"""The counts must notice each kind of damage, exemptions need a cause, and any seed's schedule covers all faults."""

import contextlib
import itertools
import time

import run  # noqa: F401 (first: it extends the module path)

# isort: split
import pytest
import schedule
import testbed
from exemptions import FAILED_STARTS, FAULT, RECOVERY_SECONDS, REDELIVERIES, STORE_FAULT, Disturbance, Exemptions
from layouts import ZooKeeperBed
from network import Host
from tally import Tally, tally, tally_compacted, tally_counts
from testbed import Oxbow


@pytest.mark.parametrize(
    ("seen", "counts"),
    [
        ([0, 1, 2, 3], (0, 0, 0, 0)),
        ([1, 3, 0, 2], (0, 0, 0, 0)),  # the even and the odd numbers are in order
        ([0, 1, 2, 3, 4], (0, 0, 0, 0)),  # 4 is uncertain
        ([0, 1, 3], (1, 0, 0, 0)),
        ([0, 1, 2, 0, 3], (0, 1, 0, 0)),
        ([2, 1, 0, 3], (0, 0, 1, 0)),
        ([0, 1, 2, 3, 5], (0, 0, 0, 1)),
    ],
)
def test_tally_counts_lost_duplicated_reordered_and_forbidden_records(seen, counts):
    found = tally(range(4), seen, lambda number: number % 2, uncertain=[4])
    assert found == Tally(4, *counts)
    assert found.is_clean() == (not any(counts))


@pytest.mark.parametrize(
    ("seen", "counts"),
    [([1, 3], (0, 0, 0, 0)), ([1, 2], (1, 0, 0, 0)), ([3, 4], (0, 1, 0, 0)), ([2, 2, 3], (0, 0, 1, 0))],
)
def test_the_counts_of_a_key_must_rise_to_its_total(seen, counts):
    assert tally_counts("aaa", [("a", count) for count in seen]) == Tally(3, *counts)


def test_a_stream_without_records_is_not_clean():
    assert not tally([], [], lambda _: 0).is_clean()


@pytest.mark.parametrize(
    ("seen", "has_tail", "lost", "forbidden"),
    [
        ([2, 5, 8], False, 0, 0),
        ([2, 4, 5, 6, 7, 8], True, 0, 0),  # compaction has come as far as 4
        ([2, 4, 5, 6, 7, 8], False, 0, 3),
        (range(9), True, 0, 6),  # it never ran
        ([1, 2, 5, 8], True, 0, 1),  # it left 1 behind
        ([2, 8], True, 1, 0),
    ],
)
def test_a_compacted_log_must_lack_the_superseded_records(seen, has_tail, lost, forbidden):
    assert tally_compacted(range(9), seen, lambda number: number // 3, has_tail) == Tally(3, lost, 0, 0, forbidden)


def test_a_redelivery_needs_a_disturbance_since_the_previous_delivery():
    exemptions = Exemptions()
    exemptions.disturbances.append(Disturbance(FAULT, began=100, ended=110))
    late = 111 + RECOVERY_SECONDS
    numbers, times = zip((0, 1), (0, 2), (1, 99), (1, late), (1, late + 1), strict=True)
    assert exemptions.without_redeliveries(numbers, times) == [0, 0, 1, 1]
    assert exemptions.used[REDELIVERIES] == 1


class Stub(Oxbow):
    script = ""

    def command(self, settings_file):
        return ["sh", "-c", self.script]


@pytest.mark.parametrize(
    ("script", "kind", "seconds_ago", "excused"),
    [
        ("exit 1", STORE_FAULT, 0, True),
        ("exit 1", STORE_FAULT, RECOVERY_SECONDS + 1, False),
        ("exit 1", FAULT, 0, False),
        ("exit 0", STORE_FAULT, 0, False),
        ("echo now INFO oxbowd.ready pulsar=a:1 web=a:2; exit 1", STORE_FAULT, 0, False),
    ],
)
def test_a_broker_may_only_fail_to_start_while_a_store_is_struck(
    tmp_path, monkeypatch, script, kind, seconds_ago, excused
):
    monkeypatch.setattr(testbed, "RESTART_PAUSE", 0)
    with ZooKeeperBed(tmp_path, Host, zookeepers=1, bookies=1) as bed:
        bed.struck.update(bed.servers.values())  # none of them is started
        bed.brokers.append(broker := bed.add(Stub(tmp_path / "stub")))
        broker.script = script
        bed.exemptions.disturbances.append(Disturbance(kind, began=0, ended=time.monotonic() - seconds_ago))
        bed.relaunch(broker)
        broker.process.wait()
        with contextlib.nullcontext() if excused else pytest.raises(AssertionError, match="no fault of the run"):
            bed.supervise()
        assert bed.exemptions.used[FAILED_STARTS] == excused


@pytest.mark.parametrize("layout", schedule.LAYOUTS.values(), ids=schedule.LAYOUTS)
def test_the_first_round_of_any_seed_has_every_fault_move_and_role(layout):
    for seed in range(200):
        first, again = (list(itertools.islice(schedule.episodes(seed, layout), layout.round)) for _ in range(2))
        assert first == again
        assert {(e.faults[0].kind, e.move) for e in first} >= set(itertools.product(schedule.KINDS, schedule.MOVES))
        assert sorted(e.faults[0].kind for e in first) == sorted(
            schedule.KINDS * len(schedule.MOVES) + layout.failovers
        )
        assert {e.faults[0].role for e in first} == set(layout.roles)
        struck = {(fault.kind, fault.role) for e in first for fault in e.faults}
        assert struck >= set(itertools.product(schedule.KINDS, layout.thorough))
        assert {e.steps[e.faults[0].step] for e in first if e.move == "cutover"} == {"drain", "promote", "demote"}
        assert {"rollback", "cleanup", "failover"} <= {step for e in first for step in e.steps}
