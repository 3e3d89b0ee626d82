"""A topic whose older ledgers are in a bucket."""

import records
from moving import Operator
from stores import DEADLINE, storage
from waiting import wait_for

OLD, NEW = [b"old %d" % number for number in range(100)], [b"new"]


def write(broker, values):
    records.write(broker.bootstrap, "orders", ({"value": value} for value in values), message_timeout_ms=20000)


def read(broker):
    return [message.value() for message in records.read(broker.bootstrap, "orders")]


def wait_for_tiers(broker, words):
    wait_for(lambda: words in storage(broker, "tiers"), words, DEADLINE, 0.2)


def tier(broker, uri, keep):
    """Returns once all of OLD is in the bucket."""
    storage(broker, "register", "cloud", "--uri", uri)
    records.create(broker.bootstrap, "orders", 1)
    write(broker, OLD)
    broker.ctl("produce", "events", "-m", "old")
    storage(broker, "tier", "cloud", "--namespace", "public/default", "--after", "0s", "--keep", keep)
    wait_for(lambda: Operator(broker).place("cloud")["topics"] == 2, "cold ledgers", DEADLINE, 0.2)
