"""What a topic inherits from the source's brokers stays its default after the move."""

import pytest
from admin_requests import DELETE, SET, alter, describe
from mirroring import Log, Mirror, until
from protocol import Connection, Error
from records import write

from oxbowd import SMALL, checked_broker

DAY, MONTH = "86400000", "2592000000"
OVERRIDE = 1


@pytest.fixture(scope="module", params=["oxbow", pytest.param("real_kafka", marks=pytest.mark.soak)])
def old(request, tmp_path_factory):
    """A cluster that keeps 30 days and accepts batches of 3 MB by default."""
    if request.param == "real_kafka":  # in hours, as in its stock settings; a topic's synonyms do not show them
        yield request.getfixturevalue("peers").kafka({"log.retention.hours": 720, "message.max.bytes": 3000000})
        return
    with checked_broker(tmp_path_factory.mktemp("old")) as broker:
        yield broker.start(*SMALL, f"kafkaLogRetentionMs={MONTH}", "kafkaMessageMaxBytes=3000000")


@pytest.fixture(scope="module")
def new(tmp_path_factory):
    """Its own default would keep less."""
    with checked_broker(tmp_path_factory.mktemp("new")) as broker:
        yield broker.start(*SMALL, "kafkaLogRetentionMs=3600000")


@pytest.fixture
def mirror(old, new, topic):
    return Mirror(new, topic).create(old)


def shown(log, config="retention.ms"):
    """The value, and whether it is an override."""
    with Connection(log.bootstrap) as connection:
        (found,) = describe(connection, log.name, keys=[config]).configs
    return found.value, found.config_source == OVERRIDE


def edit(log, *edits):
    with Connection(log.bootstrap) as connection:
        assert alter(connection, log.name, *edits).error_code == Error.NONE


REMOVALS = {
    "IncrementalAlterConfigs": lambda _, log: edit(log, (DELETE, "retention.ms", None)),
    "AlterConfigs": lambda _, log: log.configure({}),
    "oxbowctl and REST": lambda broker, log: broker.ctl("topics", "alter", log.name, "--delete-config", "retention.ms"),
}


@pytest.mark.parametrize("configs", [{}, {"retention.ms": DAY}], ids=["inherited", "overridden"])
def test_no_removal_loses_the_default_of_the_source(old, new, mirror, topic, configs):
    copy = mirror.add(Log(old, topic).create(1, configs))
    mirror.fail_over()
    assert copy.configs() == configs
    for way, remove in REMOVALS.items():
        for _ in range(2):  # first with the override, if there is one
            remove(new, copy)
            assert shown(copy) == (MONTH, False), way
        edit(copy, (SET, "retention.ms", DAY))
        assert shown(copy) == (DAY, True)
    assert MONTH in new.ctl("topics", "alter", topic, "--delete-config", "retention.ms", "--dry-run").output


def test_an_operator_that_deletes_unlisted_configs_changes_nothing(old, mirror, topic):
    """Strimzi deletes each override that its resource does not list."""
    listed = {"segment.ms": DAY}
    copy = mirror.add(Log(old, topic).create(1, listed))
    mirror.fail_over()
    edit(copy, *((DELETE, name, None) for name in copy.configs().keys() - listed.keys()))
    assert (shown(copy), shown(copy, "max.message.bytes")) == ((MONTH, False), ("3000000", False))
    write(copy.bootstrap, topic, [{"value": b"v" * 2000000}], message_max_bytes=3000000)


def test_a_copy_follows_whether_a_value_is_an_override(old, mirror, topic):
    source = Log(old, topic).create()
    copy = mirror.add(source)
    for configs, expected in (({"retention.ms": MONTH}, (MONTH, True)), ({}, (MONTH, False))):
        source.configure(configs)
        until(lambda expected=expected: shown(copy) == expected, str(expected))
