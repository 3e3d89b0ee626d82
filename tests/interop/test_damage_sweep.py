"""Removes, truncates and bit-flips every kind of file and record, after a clean stop and after killing an idle broker.

Each outcome must be the full data, or an error that names the damaged file. The broker never crashes, and a message is
lost only if its own bytes were hit. It runs with autoSkipNonRecoverableData, so that readers get past what is lost.
"""

import collections
import json
import os
import pathlib
import random
import re
import shutil

import pytest

import damage
from damage import BLOCK, Damage
from oxbowd import Broker
from rawpulsar import Closed, Connection
from seeds import first_seed
from waiting import wait_for

SETTINGS = ("storeSegmentSizeMB=8", "maxMessageSize=1000000", "autoSkipNonRecoverableData=true")
NO_COMPACTION = "storeCompactionRateMBPerSecond=0"
TOPICS = ("persistent://public/default/alpha", "persistent://public/default/beta")
RETENTION_PATH = "namespaces/public/default/retention"
RETENTION = {"retentionTimeInMinutes": -1, "retentionSizeInMB": -1}


class RefusedError(Exception):
    """The broker answered with an error."""


def ask(raw, name, **values):
    answer = raw.ask(name, request_id=1, **values)
    if answer.error():
        raise RefusedError(answer)


def subscribe(raw, topic, consumer, durable):
    name = "sub" if durable else "reader"
    values = {"subscription": name, "sub_type": 0, "durable": durable, "initial_position": 1}
    ask(raw, "subscribe", topic=topic, consumer_id=consumer, **values)


class Image:
    """A data directory written by three runs of the broker, and what it must yield."""

    def __init__(self, folder, how):
        self.messages, self.acknowledged = [], set()
        with Broker(folder) as broker:
            broker.start(*SETTINGS)
            assert broker.rest("POST", RETENTION_PATH, json.dumps(RETENTION)).status == 204
            self.publish(broker)
            broker.restart()
            wait_for(lambda: broker.metrics()['oxbow_store_compaction_bytes_total{place="default"}'], "compaction", 60)
            self.publish(broker)
            broker.stop()
            broker.start(*SETTINGS, NO_COMPACTION, "logLevel=debug")
            assert broker.rest("PUT", "persistent/public/default/gone").status == 204
            assert broker.rest("DELETE", "persistent/public/default/gone").status == 204
            self.publish(broker)
            wait_for(lambda: self.is_idle(broker), "an idle journal", 60, 0.1)
            getattr(broker, how)()
        paths = sorted(path for path in broker.data.rglob("*") if path.is_file())
        self.files = {str(path.relative_to(broker.data)): path.read_bytes() for path in paths}
        self.used = {name: len(content.rstrip(b"\0")) for name, content in self.files.items()}

    @staticmethod
    def is_idle(broker):
        newest = max((broker.data / "store").glob("seg-*"))
        end = sum(max(damage.batches(newest.read_bytes())))
        return any(line.endswith(f"offset={end}") for line in broker.events("store.checkpoint"))

    def publish(self, broker):
        for topic in TOPICS:
            with Connection("127.0.0.1", broker.port, 60) as raw:
                raw.connect()
                subscribe(raw, topic, 1, durable=True)
                ask(raw, "producer", topic=topic, producer_id=1)
                for i in range(4):
                    self.messages.append(b"<message %s %03d>" % (topic.encode(), len(self.messages)))
                    raw.send_message(1, i, self.messages[-1])
                    stored = raw.expect("send_receipt")["message_id"]
                    if i % 2 == 0:
                        ask(raw, "ack", consumer_id=1, ack_type=0, message_id=[stored])
                        self.acknowledged.add(self.messages[-1])

    def write(self, data):
        for name, content in self.files.items():
            (data / name).parent.mkdir(parents=True, exist_ok=True)
            (data / name).write_bytes(content[: self.used[name]])
            os.truncate(data / name, len(content))

    def messages_hit(self, case):
        content = self.files[case.file]
        hit = b"".join(content[at : at + size] for _, at, size in damage.records(content) if case.hits(at, size))
        return {message for message in self.messages if message in hit}

    def cases(self, draw, everything):
        """The last part of each kind is always among them: nothing written later vouches for it."""
        for name, content in self.files.items():
            yield Damage(name, "remove")
            for size in sorted({0, 100, 2 * BLOCK, self.used[name] // 2, self.used[name] - 1} if content else ()):
                yield Damage(name, "truncate", offset=size)
            kinds = collections.defaultdict(list)
            for kind, at, length in damage.parts(name, content):
                kinds[kind].append((at, length))
            for kind, spans in kinds.items():
                for at, length in spans if everything else spans[-1:]:
                    yield Damage(name, "flip", kind, at + draw.randrange(length), draw.randrange(8))
                    if kind.startswith("record") and (everything or draw.random() < 0.3):
                        yield Damage(name, "garble", kind, at + draw.randrange(length - 1), draw.randrange(8))
                    if kind.endswith("header") and (everything or "/seg-" in name):
                        yield Damage(name, "zero", kind, at // BLOCK * BLOCK)


def read_topic(broker, topic):
    """What a reader gets and what the subscription gets, each up to a message that is published now."""
    got = ([], [])
    with Connection("127.0.0.1", broker.port, 30) as raw:
        raw.connect()
        ask(raw, "producer", topic=topic, producer_id=1)
        raw.send_message(1, 0, b"end")
        raw.expect("send_receipt")
        for consumer, payloads in enumerate(got):
            subscribe(raw, topic, consumer, durable=bool(consumer))
            raw.send("flow", consumer_id=consumer, message_permits=1000)
            payloads.extend(iter(lambda: raw.expect("message").payload, b"end"))
    return got


def check_data(image, broker, case):
    """Returns whether everything was there."""
    whole = True
    for topic in TOPICS:
        wanted = [message for message in image.messages if topic.encode() in message]
        read, backlog = read_topic(broker, topic)
        assert read == [message for message in wanted if message in read], "wrong or reordered messages"
        assert set(wanted) - set(read) <= image.messages_hit(case), "intact messages are unreachable"
        assert set(read) - image.acknowledged <= set(backlog), "the subscription skips messages"
        whole = whole and read == wanted and not image.acknowledged & set(backlog)
    answer = broker.rest("GET", RETENTION_PATH)
    return whole and answer.status == 200 and answer.json() == RETENTION


def check_outcome(image, broker, case):
    image.write(broker.data)
    case.apply(broker.data)
    if broker.launch(*SETTINGS).wait_ready():
        try:
            result = "whole" if check_data(image, broker, case) else "partial"
        except RefusedError:
            result = "refused"
        assert broker.stop() == 0, "no clean stop"
    else:
        assert broker.process.returncode == 1, "crashed"
        result = "refused"
    assert broker.trouble() is None, "crashed"
    if result != "whole":
        name = re.escape(pathlib.Path(case.file).name)
        assert re.search(rf"( ERROR | WARN |^oxbowd: ).*{name}", broker.log(), re.M), f"{result}, but nothing names it"
    if result == "refused":
        assert case.file.endswith(".mdb"), "only a damaged database may make topics unavailable"
    if case.action == "flip" and case.kind.startswith("record"):
        assert result == "whole", "a flipped bit in a database record was not repaired"


def sweep(image, folder, cases):
    assert cases
    failures = []
    for number, case in enumerate(cases):
        with Broker(folder / str(number)) as broker:
            try:
                check_outcome(image, broker, case)
                shutil.rmtree(broker.folder)
            except (AssertionError, OSError, Closed) as error:
                failures.append(f"{case}: {repr(error)[:80]}; see {broker.log_file}")
    assert not failures, "\n".join(failures)


@pytest.fixture(scope="module", params=[pytest.param("stop", marks=pytest.mark.soak), "kill"])
def image(request, tmp_path_factory):
    return Image(tmp_path_factory.mktemp("image"), request.param)


# The cases are dealt out to several tests, so that each stays far below the time limit of a test.
@pytest.mark.parametrize("share", range(8))
def test_each_kind_of_damage(image, tmp_path, share):
    sweep(image, tmp_path, list(image.cases(random.Random(1), everything=False))[share::8])


@pytest.mark.soak
@pytest.mark.explore
@pytest.mark.parametrize("share", range(40))
def test_damage_to_every_record(image, tmp_path, share):
    sweep(image, tmp_path, list(image.cases(random.Random(first_seed(2)), everything=True))[share::40])
