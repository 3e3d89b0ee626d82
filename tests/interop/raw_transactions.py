"""Pulsar's transactions on one topic. They use raw commands, because the Python client has none."""

import itertools

from rawpulsar import Connection

COMMIT, ABORT = 0, 1
SECONDS = 90


class TransactionalClient(Connection):
    """A transaction is the two fields of its id."""

    def __init__(self, broker, topic):
        super().__init__("127.0.0.1", broker.port, SECONDS)
        self.topic, self.numbers = topic, itertools.count(1)
        self.connect()
        self.must("tc_connect", tc_id=0)

    def must(self, command, **values):
        answer = self.ask(command, request_id=next(self.numbers), **values)
        assert not answer.error(), answer
        return answer

    def begin_with(self, key, value, timeout_ms=600_000):
        """Starts a transaction, and sends a message in it."""
        number = next(self.numbers)
        name = self.must("producer", topic=self.topic, producer_id=number)["producer_name"]
        answer = self.must("new_txn", tc_id=0, txn_ttl_seconds=timeout_ms)
        transaction = {half: answer[half] for half in ("txnid_most_bits", "txnid_least_bits")}
        self.must("add_partition_to_txn", partitions=[self.topic], **transaction)
        metadata = {"producer_name": name, "partition_key": key, "uncompressed_size": len(value)}
        self.send_message(number, 0, value, metadata=metadata | transaction, **transaction)
        self.expect("send_receipt")
        return transaction

    def end(self, transaction, action):
        self.must("end_txn", txn_action=action, **transaction)
