"""A broker whose metadata is on a server, and messages that show that it still finds its topic."""

import pulsar
from oxbowd import SMALL, Broker
from ports import free_port
from security import connect

BROKERS = "/loadbalance/brokers"


class LocalBroker(Broker):
    """Keeps its ledgers in its directory by default. Its ports are fixed, so they survive a restart from within."""

    def __init__(self, folder):
        super().__init__(folder)
        self.port, self.web_port = free_port(), free_port()

    def command(self, *settings):
        return super().command(*SMALL, f"bookkeeperMetadataServiceUri=embedded:{self.data}/store", *settings)

    def __exit__(self, *error):
        try:
            assert not self.alive() or self.stop() == 0, self.log()[-4000:]
        finally:
            super().__exit__(*error)


def send(broker, payload):
    with connect(broker) as client:
        client.subscribe("t", "s").close()
        client.create_producer("t").send(payload)


def backlog(broker):
    with connect(broker) as client:
        reader, payloads = client.create_reader("t", pulsar.MessageId.earliest), []
        while reader.has_message_available():
            payloads.append(reader.read_next(30000).data())
        return payloads


def send_order(broker, payload):
    """Returns the generated producer name and the number of messages that the subscription has waiting."""
    client = pulsar.Client(broker.url)
    client.subscribe("orders", "billing").close()
    producer = client.create_producer("orders")
    producer.send(payload)
    name = producer.producer_name()
    client.close()
    return name, broker.stats("orders")["subscriptions"]["billing"]["msgBacklog"]
