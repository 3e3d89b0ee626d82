"""Small chunks are merged once every broker is upgraded, and a failover may lose such a merge."""

import time

import pytest
from records import write
from release_build import release_build
from stores import DEADLINE, wait_until_repacked
from test_recovery import Site, await_restart
from test_restoring import ledgers, reload, values
from waiting import wait_for

VALUES = [b"0", b"1", b"2"]
WINDOW = "bucketRepackIntervalSeconds=1"


def write_chunks(broker, bucket):
    """Gives the open ledger of the topic "slow" a chunk for each value, and returns the prefix of their keys."""
    for count, value in enumerate(VALUES, 1):
        write(broker.bootstrap, "slow", [{"value": value}])
        (ledger,) = ledgers(broker, "slow")
        prefix = f"oxbow/c/{ledger}-"
        await_chunks(bucket, prefix, count)  # a fast write is acknowledged before it has a journal object
    wait_until_repacked(bucket)
    return prefix


def await_chunks(bucket, prefix, count):
    wait_for(lambda: len(bucket.keys(prefix)) == count, f"{count} chunks", DEADLINE, 0.1)


def test_a_quick_recovery_finds_a_lost_merge(brokers, new_pair, bucket):
    site = Site(brokers, new_pair(synchronous=False), 1, WINDOW)
    prefix = write_chunks(site.first, bucket)
    site.fall_behind()
    reload(site.first, "slow")
    await_chunks(bucket, prefix, 1)
    site.fail_over()
    await_restart(site.first)
    assert "scope=quick" in site.first.log() and not site.first.events("oxbowd.recovery.widened", whole=True)
    assert values(site.first, "slow") == VALUES
    site.check()


@pytest.mark.soak
def test_chunks_of_release_040_are_merged_after_the_upgrade_and_it_reads_them(brokers, bucket):
    old = brokers.add()
    old.build = release_build("0.4.0")
    prefix = write_chunks(old.start(*brokers.settings, WINDOW), bucket)
    (new,) = brokers.start(1, WINDOW)
    brokers.move("slow-partition-0", new)
    assert values(new, "slow") == VALUES
    time.sleep(3)  # six times the delay of a merge
    assert len(bucket.keys(prefix)) == len(VALUES)
    assert old.stop() == 0
    await_chunks(bucket, prefix, 1)
    old.start()
    assert new.stop() == 0
    assert values(old, "slow") == VALUES


@pytest.mark.soak
def test_a_recovery_examines_everything_after_release_040(brokers, new_pair, bucket):
    current = brokers.new_member
    brokers.new_member = type("Released", (current,), {"build": release_build("0.4.0")})
    site = Site(brokers, new_pair(synchronous=False), 1, WINDOW)
    site.fall_behind()
    write_chunks(site.first, bucket)
    assert site.first.stop() == 0
    site.fail_over()
    site.first.build = current.build
    assert values(site.first.start(), "slow") == VALUES
    assert "scope=full" in site.first.log()
    site.check()
