"""The Kafka workload with librdkafka. Usage: kafka_workload.py BOOTSTRAP TOPIC FIRST [PROPERTY=VALUE]...

Until a line arrives on its input, an idempotent producer writes FIRST, FIRST + 1 ... to the three partitions of TOPIC
in turn. A transactional producer does the same in TOPIC-txn, three records to a transaction, and aborts every fourth. A
group reads both topics until the input ends. The program prints "EVENT NUMBER" lines:

- receipt, failed and group for the records of TOPIC, and total for their count once both producers have stopped;
- committed, uncertain and isolated (read by the group) for those of TOPIC-txn;
- assigned, revoked and lost for the group's partitions.

All clients get the properties. With enable.auto.commit=false, the group commits asynchronously after each record, and
prints saved or unsaved with the offset of each answer.
"""

import itertools
import os
import sys
import threading

from confluent_kafka import Consumer, KafkaException, Producer

PARTITIONS = 3
PAUSE_SECONDS = int(os.environ["WORKLOAD_PAUSE_MS"]) / 1000
PATIENCE_SECONDS = 600
stopped, closed = threading.Event(), threading.Event()


def report(event, number):
    os.write(1, f"{event} {number}\n".encode())


def transact(config, topic, first):
    producer = None
    for start in itertools.count(first, PARTITIONS):
        if stopped.wait(PAUSE_SECONDS * 10) and producer is not None:
            return
        numbers, commit = range(start, start + PARTITIONS), start // PARTITIONS % 4 != 3
        try:
            if producer is None:
                producer = Producer(config | {"transactional.id": topic})
                producer.init_transactions(PATIENCE_SECONDS)
            producer.begin_transaction()
            for number in numbers:
                producer.produce(topic, str(number), partition=number % PARTITIONS)
            producer.flush(PATIENCE_SECONDS)
            (producer.commit_transaction if commit else producer.abort_transaction)(PATIENCE_SECONDS)
        except KafkaException as error:
            print(f"transaction {start}: {error}", file=sys.stderr, flush=True)
            producer = None
        for number in numbers if commit else ():
            report("uncertain" if producer is None else "committed", number)


def produce(config, topic, first):
    def answered(error, message):
        report("failed" if error else "receipt", int(message.value()))

    transactions = threading.Thread(target=transact, args=(config, f"{topic}-txn", first))
    transactions.start()
    producer = Producer(config | {"enable.idempotence": True, "message.timeout.ms": 0, "on_delivery": answered})
    number = first
    while not stopped.wait(PAUSE_SECONDS):
        producer.produce(topic, str(number), partition=number % PARTITIONS)
        producer.poll(0)
        number += 1
    producer.flush()
    transactions.join()
    report("total", number - first)


def rebalanced(event):
    return lambda _, partitions: [report(event, each.partition) for each in partitions]


def commit_answered(error, partitions):
    for each in partitions:
        report("unsaved" if error or each.error else "saved", each.offset)


def consume(config, topic):
    commits_each = config.get("enable.auto.commit") == "false"
    defaults = {"group.id": topic, "group.protocol": "consumer", "auto.offset.reset": "earliest"}
    consumer = Consumer(defaults | config | ({"on_commit": commit_answered} if commits_each else {}))
    listeners = {"on_assign": rebalanced("assigned"), "on_revoke": rebalanced("revoked"), "on_lost": rebalanced("lost")}
    consumer.subscribe([topic, f"{topic}-txn"], **listeners)
    while not closed.is_set():
        for message in consumer.consume(1 if commits_each else 100, 0.2):
            if message.error():
                print(message.error(), file=sys.stderr, flush=True)
                continue
            report("group" if message.topic() == topic else "isolated", int(message.value()))
            if commits_each:
                consumer.commit(message, asynchronous=True)
    consumer.close()


def main(bootstrap, topic, first, *properties):
    config = {"bootstrap.servers": bootstrap, "reconnect.backoff.max.ms": 1000}
    config |= dict(each.split("=", 1) for each in properties)
    threading.excepthook = lambda failure: (threading.__excepthook__(failure), os._exit(1))
    threading.Thread(target=produce, args=(config, topic, int(first))).start()
    threading.Thread(target=consume, args=(config, topic)).start()
    sys.stdin.readline()
    stopped.set()
    sys.stdin.read()
    closed.set()


if __name__ == "__main__":
    main(*sys.argv[1:])
