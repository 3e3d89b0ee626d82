"""`oxbowctl consume` ends at a position, and says why when it cannot get there."""

from concurrent.futures import ThreadPoolExecutor

import pytest
from damage import flip
from oxbowd import SMALL
from records import DEADLINE
from terminal import consuming

KINDS = {"kafka": ("-p", 1), "pulsar": ()}


def consume_all(broker, reads, status):
    with ThreadPoolExecutor(len(reads)) as pool:
        done = pool.map(lambda words: broker.ctl("consume", *words, status=status, timeout=30), reads)
        return dict(zip(reads, done, strict=True))


@pytest.mark.soak
def test_a_dispatch_rate_does_not_end_the_read(broker):
    broker.ctl("namespaces", "set-subscription-dispatch-rate", "public/default", "-md", 1, "-dt", 5)
    for topic, options in KINDS.items():
        broker.ctl("topics", "create", topic, *options)
        broker.ctl("topics", "create-subscription", topic, "-s", "s")
        broker.ctl("produce", topic, stdin="a\nb\n")
    for words, done in consume_all(broker, [(topic, "-s", "s") for topic in KINDS], 0).items():
        assert done.stdout == "a\nb\n", words


def test_no_read_waits_silently_at_damage(new_broker):
    broker = new_broker.start(*SMALL, "defaultRetentionTimeInMinutes=-1", "defaultRetentionSizeInMB=-1")
    for topic, options in KINDS.items():
        broker.ctl("topics", "create", topic, *options)
        broker.ctl("produce", topic, stdin="".join(f"record-{number}\n" for number in range(5)))
    broker.stop()
    flip(broker.data / "store", b"record-3")
    broker.start()
    forms = ((), ("-n", 5), ("-s", "s", "-n", 5), ("-p", 0), ("-p", 0, "-n", 5))
    with consuming(broker, "kafka", "--follow") as follower:
        for words, done in consume_all(broker, [(topic, *form) for topic in KINDS for form in forms], 1).items():
            assert done.stdout.split() == ["record-0", "record-1", "record-2"], words
            assert "stored data is damaged" in done.stderr, words
        assert b"stored data is damaged; still waiting" in follower.stderr.readline()
        follower.terminate()
        assert follower.wait(DEADLINE) == 0
