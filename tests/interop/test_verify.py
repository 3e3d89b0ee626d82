"""test_verify.py - load with the real client, checked message by message by verify.py: nothing acknowledged is lost, altered, out of order or twice."""
import pytest

from moving import Operator
from oxbowd import CRASH_STATUS
from tiers import soak_except
from verify import AFTER, RATE, Runner, has_moved
from waiting import wait_for



SHORT = [("--topics", "1", "--ack", "single"), ("--topics", "10", "--ack", "holes"), ("--topics", "1", "--ack", "cumulative", "--no-batching"),
         ("--topics", "10", "--ack", "single", "--no-batching")]


@pytest.fixture
def verify(new_broker):
    new_broker.start("storeSegmentSizeMB=64")
    return Runner(new_broker)


@pytest.mark.parametrize("options", soak_except(SHORT, *SHORT[1:3]), ids=" ".join)
def test_nothing_is_lost_or_twice(verify, options):
    report = verify(*options)
    assert report["acked"] == report["sent"] == report["consumed"] == report["reread"]


@pytest.mark.essential
@pytest.mark.parametrize("options", [("--ack", "single"), ("--ack", "holes", "--topics", "10", "--no-batching")], ids=" ".join)
def test_nothing_is_lost_by_a_kill(verify, options):
    verify(*options, seconds=5, during=lambda: verify.broker.restart("kill"))


def test_nothing_is_lost_by_a_clean_restart(verify):
    verify("--ack", "cumulative", seconds=4, during=lambda: verify.broker.restart("stop"))


def test_nothing_is_lost_while_ledgers_and_segments_roll(new_broker):
    new_broker.start("storeSegmentSizeMB=8", "maxMessageSize=1048576", "managedLedgerMaxEntriesPerLedger=50", "managedLedgerMinLedgerRolloverTimeMinutes=0",
                     "managedLedgerCursorMaxEntriesPerLedger=20", "managedLedgerDefaultMarkDeleteRateLimit=20")
    Runner(new_broker)("--topics", "3", "--size", "2000", seconds=6, rate=RATE // 2, at=3, during=lambda: new_broker.restart("kill"))
    page = new_broker.metrics()
    assert page['oxbow_store_segments_sealed_total{place="default"}'] > 0 and page["oxbow_ml_rollovers_total"] > 0


# ---- the storage moves meanwhile: not even a redelivery

def switch(operator):
    operator.switch("two")


def switch_and_back(operator):
    operator.switch("two")
    operator.rollback()
    assert operator.active() == "default"


def switch_and_move_data(operator):
    operator.switch("two")
    operator.move_data("two")
    assert operator.place("default")["dataLedgers"] == 0 and operator.place("default")["cursorLedgers"] == 0


def move(broker, what):
    """A second bookie cluster, and a move to be made while messages flow."""
    operator = Operator(broker)
    operator.register("two", broker.folder / "two")
    return lambda: what(operator)


MOVES = [switch, switch_and_back, switch_and_move_data]


@pytest.mark.parametrize("topics", soak_except(["1", "50"], "50"))
@pytest.mark.parametrize("what", MOVES, ids=lambda f: f.__name__)
def test_nothing_is_lost_or_twice_by_a(verify, what, topics):
    report = verify("--topics", topics, seconds=5, during=move(verify.broker, what), again=False)
    assert report["acked"] == report["sent"] == report["consumed"] == report["reread"]


@pytest.mark.soak
@pytest.mark.parametrize("options", [("--ack", "single"), ("--ack", "holes"), ("--ack", "cumulative"), ("--no-batching",)], ids=" ".join)
@pytest.mark.parametrize("topics", ["1", "50"])
@pytest.mark.parametrize("what", MOVES, ids=lambda f: f.__name__)
def test_long_move(verify, what, topics, options):
    def moves():
        for _ in range(3):
            what(operator)
            operator.switch("default")
    operator = Operator(verify.broker)
    operator.register("two", verify.broker.folder / "two")
    report = verify("--topics", topics, *options, *AFTER, seconds=25, during=moves, again=False)
    assert report["acked"] == report["sent"] == report["consumed"] == report["reread"]


# Where it dies while messages flow: the move is given again after the restart, and goes to its end.
DEATHS = ["relocate.after_record"]
DEATHS_LONG = ["switch.after_directive", "switch.after_activate", "switch.after_follow", "switch.after_writes", "switch.after_metadata", "follow.after_log",
               "follow.after_cursor_create", "follow.after_cursor_entry", "follow.after_cursor_move", "copy.after_create", "copy.after_range",
               "copy.after_entries", "copy.after_close", "copy.after_verify", "relocate.after_record", "data.after_relocate"]


def die_in_a_move(broker, what):
    """The order runs into the crash point; then a new process, and the order again."""
    operator = Operator(broker)
    operator.register("two", broker.folder / "two")

    def dies():
        try:
            what(operator)
        except OSError:
            pass
        assert broker.process.wait(timeout=30) == CRASH_STATUS
        broker.start()
        what(operator)
    return dies


@pytest.mark.parametrize("point", DEATHS)
# fault: E3 H2
def test_nothing_is_lost_by_a_kill_in_a_move(new_broker, point):
    new_broker.start("storeSegmentSizeMB=64", crash_point=point)
    Runner(new_broker)("--topics", "10", seconds=6, during=die_in_a_move(new_broker, switch_and_move_data))


@pytest.mark.soak
@pytest.mark.parametrize("topics", ["1", "50"])
@pytest.mark.parametrize("point", DEATHS_LONG)
def test_long_kill_in_a_move(new_broker, point, topics):
    new_broker.start("storeSegmentSizeMB=64", crash_point=point)
    Runner(new_broker)("--topics", topics, *AFTER, seconds=12, during=die_in_a_move(new_broker, switch_and_move_data))


@pytest.mark.soak
@pytest.mark.parametrize("batching", [(), ("--no-batching",)], ids=["batches", "singles"])
@pytest.mark.parametrize("ack", ["single", "cumulative", "holes"])
@pytest.mark.parametrize("topics", ["1", "10"])
def test_long(verify, topics, ack, batching):
    verify("--topics", topics, "--ack", ack, *batching, seconds=10)


@pytest.mark.soak
@pytest.mark.parametrize("batching", [(), ("--no-batching",)], ids=["batches", "singles"])
@pytest.mark.parametrize("ack", ["single", "cumulative", "holes"])
@pytest.mark.parametrize("topics", ["1", "10"])
def test_long_with_kills(verify, topics, ack, batching):
    def kills():
        for _ in range(5):
            verify.broker.restart("kill")
            wait_for(lambda: has_moved(verify.broker), "messages after the restart", 30)
    verify("--topics", topics, "--ack", ack, *batching, *AFTER, seconds=30, during=kills)
