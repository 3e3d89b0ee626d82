"""Whether fast writes are active, and settings under which rows acknowledge the writes."""

from deviations import fixed_owners
from records import write
from stores import DEADLINE
from waiting import wait_for

# No ledger rolls over, and a row has time to overtake its object.
CALM = (
    "managedLedgerMaxEntriesPerLedger=1000000",
    "bucketFlushIntervalMs=250",
    "bucketRepackIntervalSeconds=600",
)
WATCHED = fixed_owners("the test reads the counters of a partition's owner")
BY_ROWS = 'oxbow_fast_writes_entries_total{by="row"}'


def status(broker):
    return broker.must("GET", "fast-writes").json()


def wait_status(broker, **wanted):
    wait_for(lambda: wanted.items() <= status(broker).items(), f"the status {wanted}", DEADLINE, 0.05)


def one_record(broker):
    return lambda: write(broker.bootstrap, "probe", [{"value": b"probe"}])


def assert_fast(broker, advance=None):
    wait_status(broker, state="active")
    before, advance = broker.metrics()[BY_ROWS], advance or one_record(broker)
    wait_for(lambda: advance() or broker.metrics()[BY_ROWS] > before, "a row acknowledges an entry", DEADLINE)
