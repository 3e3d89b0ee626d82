"""ListOffsets tells which offsets are in the cold tier."""

from mirroring import Log, until
from oxbowd import SMALL
from protocol import Error

EARLIEST_LOCAL, LATEST_TIERED, EARLIEST_PENDING_UPLOAD = -4, -5, -6


def tiers(log):
    def offset(timestamp):
        topics = [{"name": log.name, "partitions": [{"timestamp": timestamp}]}]
        return log.ask_leader(0, lambda c: c.call("ListOffsets", 11, topics=topics).topics[0].partitions[0]).offset

    return tuple(map(offset, (EARLIEST_LOCAL, LATEST_TIERED, EARLIEST_PENDING_UPLOAD)))


def test_a_topic_without_tiers_is_all_local(server, topic):
    log = Log(server, topic).create().write(range(10))
    assert tiers(log) == (0, -1, -1)
    assert log.trim(4) == Error.NONE
    assert tiers(log) == (4, -1, -1)


def test_the_offsets_follow_the_records_to_the_cold_tier_and_back(new_broker, tmp_path):
    broker = new_broker.start(*SMALL, "managedLedgerMinLedgerRolloverTimeMinutes=0")
    log = Log(broker, "t").create().write(range(10))
    broker.ctl("storage", "register", "cloud", "--uri", f"embedded:{tmp_path}/cloud")
    broker.ctl("storage", "tier", "cloud", "--all", "--keep", "0")
    assert tiers(log) == (0, -1, 0)
    broker.ctl("topics", "unload", "t")  # this closes its ledger
    broker.ctl("topics", "offload", "t-partition-0", "--size-threshold", "0")
    broker.ctl("topics", "offload-status", "t-partition-0", "--wait-complete")
    assert tiers(log) == (10, 9, 10)
    log.write(range(5))
    broker.restart()
    assert tiers(log) == (10, 9, 10)
    assert log.trim(4) == Error.NONE
    assert tiers(log) == (10, 9, 10)
    broker.ctl("storage", "untier", "--all")
    until(lambda: tiers(log) == (4, -1, -1), "the end of the tier")


def test_a_segment_moves_to_the_cold_tier_when_its_time_ends(new_broker, tmp_path):
    broker = new_broker.start()
    broker.ctl("storage", "register", "cloud", "--uri", f"embedded:{tmp_path}/cloud")
    broker.ctl("storage", "tier", "cloud", "--all", "--keep", "0")
    configs = {"remote.storage.enable": "true", "local.retention.ms": 0, "segment.ms": 1000}
    log = Log(broker, "t").create(configs=configs).write(range(10))
    until(lambda: broker.metrics()["oxbow_ml_rollovers_total"], "the end of the segment")
    broker.ctl("storage", "tier", "cloud", "--all", "--keep", "1s")  # a change starts the next pass at once
    until(lambda: tiers(log) == (10, 9, 10), "the move")
