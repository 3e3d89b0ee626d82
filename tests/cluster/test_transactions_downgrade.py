"""Release 0.3.0 does not look for transactions, so it must not load a topic that has them."""

import pytest
from oxbowd import SMALL, Broker
from pulsar_transactions import OXBOW_SETTINGS
from rawpulsar import Connection
from release_build import release_build

TOPIC = "persistent://public/default/t"


def ask(raw, name, **values):
    answer = raw.ask(name, request_id=1, **values)
    assert answer.error() is None, answer
    return answer


@pytest.mark.soak
def test_release_0_3_0_refuses_only_the_topic_with_transactions_and_leaves_it_whole(tmp_path):
    with Broker(tmp_path) as broker:
        broker.start(*SMALL, *OXBOW_SETTINGS)
        for topic in ("t", "plain"):
            broker.must("PUT", f"persistent/public/default/{topic}/subscription/s")
            broker.ctl("produce", topic, stdin="before\n")
        with Connection("127.0.0.1", broker.port) as raw:
            raw.connect()
            ask(raw, "tc_connect", tc_id=0)
            least = ask(raw, "new_txn", tc_id=0, txn_ttl_seconds=600000)["txnid_least_bits"]
            transaction = {"txnid_most_bits": 0, "txnid_least_bits": least}
            ask(raw, "add_partition_to_txn", partitions=[TOPIC], **transaction)
            ask(raw, "producer", topic=TOPIC, producer_id=1)
            raw.send_message(1, 0, b"aborted", **transaction)
            raw.expect("send_receipt")
            ask(raw, "end_txn", txn_action=1, **transaction)
        broker.ctl("produce", "t", stdin="after\n")
        broker.kill()

        broker.build = release_build("0.3.0")
        broker.start(*SMALL)
        with Connection("127.0.0.1", broker.port) as raw:
            raw.connect()
            assert raw.ask("producer", request_id=1, topic=TOPIC, producer_id=1).name == "error"
        assert broker.ctl("consume", "plain").stdout == "before\n"
        broker.stop()

        broker.build = Broker.build
        broker.start(*SMALL)
        assert broker.ctl("consume", "t").stdout == "before\nafter\n"


@pytest.mark.soak
def test_a_topic_of_release_0_3_0_with_the_name_of_a_pending_ack_log_still_opens(tmp_path):
    name = "x__transaction_pending_ack"
    with Broker(tmp_path) as broker:
        broker.build = release_build("0.3.0")
        broker.start(*SMALL)
        broker.must("PUT", f"persistent/public/default/{name}/subscription/s")
        broker.ctl("produce", name, stdin="before\n")
        broker.stop()

        broker.build = Broker.build
        broker.start(*SMALL)
        broker.ctl("produce", name, stdin="after\n")
        assert broker.ctl("consume", name).stdout == "before\nafter\n"
