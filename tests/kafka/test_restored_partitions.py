"""After a restore of the metadata, a subscription skips nothing on the partitions where it has left no position."""

import shutil

import pytest
from backups import restore_without_loss
from rest import topic_path


def back_up(broker, folder):
    broker.stop()
    shutil.copytree(broker.data / "metadata", folder / "backup")
    broker.start()
    return folder / "backup"


def produce(broker, *partitions):
    for partition in partitions:
        broker.ctl("produce", f"t-partition-{partition}", stdin=f"{partition}\n")


def consume(broker, topic="t"):
    return sorted(map(int, broker.ctl("consume", topic, "-s", "s", "--from", "latest").stdout.split()))


@pytest.mark.parametrize("verb", ["create", "create-partitioned-topic"])
def test_added_partitions_get_the_subscriptions_of_the_backup(broker, tmp_path, verb):
    broker.ctl("topics", verb, "t", "-p", "1")
    broker.ctl("topics", "create-subscription", "t", "-s", "s")
    backup = back_up(broker, tmp_path)
    broker.ctl("topics", "update-partitioned-topic", "t", "-p", "4")
    produce(broker, 0, 2)
    plan = restore_without_loss(broker, backup)
    produce(broker, 1, 3)
    assert consume(broker) == [0, 1, 2, 3]
    assert "subscribe: persistent://public/default/t-partition-2: s " in plan


def test_a_newer_subscription_returns_on_every_partition(broker, tmp_path):
    broker.ctl("topics", "create", "t", "-p", "3")
    broker.ctl("topics", "create-subscription", "t-partition-0", "-s", "single")
    produce(broker, 1)
    backup = back_up(broker, tmp_path)
    broker.ctl("topics", "create-subscription", "t", "-s", "s", "--messageId", "earliest")
    produce(broker, 0, 2)
    assert consume(broker, "t-partition-0") == [0]
    restore_without_loss(broker, backup)
    assert consume(broker) == [1, 2]
    assert "single" not in broker.must("GET", f"{topic_path('t-partition-1')}/subscriptions").json()


@pytest.mark.parametrize("verb", ["create", "create-partitioned-topic"])
def test_the_plan_names_a_new_topic_that_former_partitions_hide(broker, tmp_path, verb):
    broker.ctl("topics", verb, "t", "-p", "2")
    backup = back_up(broker, tmp_path)
    broker.ctl("topics", "delete-partitioned-topic", "t", "--force")
    for topic in ("t", "other"):
        broker.ctl("topics", "create", topic)
        broker.ctl("produce", topic, stdin="new\n")
    plan = restore_without_loss(broker, backup)
    assert plan.count("hidden: ") == 1 and "hidden: persistent://public/default/t: " in plan
    broker.ctl("topics", "delete-partitioned-topic", "t", "--force")
    assert broker.ctl("consume", "t", "--from", "earliest").stdout == "new\n"
