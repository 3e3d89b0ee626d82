"""Group members for members.py, which describes the commands and events."""

import contextlib
import itertools
import os
import sys
import threading

from confluent_kafka import Consumer, KafkaError, KafkaException, Producer, TopicPartition


class Member(threading.Thread):
    def __init__(self, name, kind, bootstrap, group, topic, output):
        super().__init__(name=name, daemon=True)
        self.kind, self.group, self.topic, self.output = kind, group, topic, output
        self.settings = {"bootstrap.servers": bootstrap, "client.id": name, "log_level": 3}
        # After a new bootstrap, librdkafka 2.16 can wait for a retired connection instead of sending TxnOffsetCommit.
        self.settings["metadata.recovery.strategy"] = "none"
        self.running, self.polled = True, []

    def report(self, *words):
        os.write(1, " ".join(map(str, (self.name, *words))).encode() + b"\n")

    def listener(self, event):
        def changed(_, partitions):
            self.polled.clear()
            self.report(event, *(p.partition for p in partitions))

        return changed

    def committed(self, error, partitions):
        error = error or next((p.error for p in partitions if p.error), None)
        if error and error.code() not in (KafkaError._NO_OFFSET, KafkaError.STALE_MEMBER_EPOCH):  # the next one follows
            self.report("uncommitted", error)

    def consumer(self):
        classic = {"heartbeat.interval.ms": 100, "partition.assignment.strategy": "range"}
        kinds = {
            "eager": classic,
            "cooperative": classic | {"partition.assignment.strategy": "cooperative-sticky"},
            "static": classic | {"group.instance.id": self.name},
            "consumer": {"group.protocol": "consumer", "auto.commit.interval.ms": 0},  # see `commit`
            "copier": classic | {"enable.auto.commit": False},
        }
        usual = {"group.id": self.group, "auto.offset.reset": "earliest", "fetch.wait.max.ms": 50}
        usual |= {"auto.commit.interval.ms": 50, "on_commit": self.committed}
        consumer = Consumer(self.settings | usual | kinds[self.kind])
        consumer.subscribe([self.topic], *map(self.listener, ("assigned", "revoked", "lost")))
        return contextlib.closing(consumer)

    def poll(self, consumer, seconds):
        if (record := consumer.poll(seconds)) is not None and record.error():
            raise KafkaException(record.error())
        return record

    def commit(self, consumer):
        """Replaces the timer's commits, which overlap. With KIP-848, librdkafka retries them after a late heartbeat or
        a stale epoch, and an older offset then overwrites a newer one. It still commits revoked partitions itself."""
        try:
            self.committed(None, consumer.commit(asynchronous=False))
        except KafkaException as failure:
            self.committed(failure.args[0], [])

    def read(self, consumer):
        while self.running:
            seconds = 0.05
            while (record := self.poll(consumer, seconds)) is not None:
                self.report("record", record.partition(), record.offset())
                seconds = 0
            if self.kind == "consumer":
                self.commit(consumer)

    def copy(self, consumer):
        producer = Producer(self.settings | {"transactional.id": self.name, "retry.backoff.ms": 10})
        producer.init_transactions()
        producer.list_topics(self.output)
        commits = itertools.count(1)
        while self.running:
            self.polled.clear()
            while (record := self.poll(consumer, 0 if self.polled else 0.05)) is not None:
                self.polled.append(record)
            if not self.polled:
                continue
            producer.begin_transaction()
            try:
                for record in self.polled:
                    producer.produce(self.output, record.value(), partition=record.partition())
                producer.flush()
                ends = {record.partition(): record.offset() + 1 for record in self.polled}
                offsets = [TopicPartition(self.topic, *end) for end in ends.items()]
                producer.send_offsets_to_transaction(offsets, consumer.consumer_group_metadata())
                producer.commit_transaction()
            except KafkaException as failure:
                producer.abort_transaction()
                self.report("aborted", failure)
                return
            if next(commits) % 3 == 0:
                producer.begin_transaction()
                producer.produce(self.output, "aborted", partition=0)
                producer.flush()
                producer.abort_transaction()

    def run(self):
        try:
            with self.consumer() as consumer:
                (self.copy if self.kind == "copier" else self.read)(consumer)
        except KafkaException as failure:
            self.report("error", failure)
        finally:
            self.report("stopped")


if __name__ == "__main__":
    members = {}
    for name, *words in map(str.split, sys.stdin):
        if words:
            members[name] = Member(name, *words)
            members[name].start()
        else:
            members.pop(name).running = False
