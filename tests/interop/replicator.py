"""Plays the replicator of a Pulsar cluster frame by frame."""

from rawpulsar import Connection

POSITION = "__MSG_PROP_REPL_SOURCE_POSITION"


class Replicator(Connection):
    def __init__(self, broker, topic="t", source="east", by_position=True, target="west", name=None):
        super().__init__("127.0.0.1", broker.port)
        self.source = source
        self.features = self.connect(feature_flags={"supports_repl_dedup_by_lid_and_eid": by_position})["feature_flags"]
        name = name or f"pulsar.repl.{source}-->{target}"  # Oxbow does not depend on the source's name for it
        opened = self.ask("producer", topic=topic, producer_id=1, request_id=1, producer_name=name)
        assert opened.name == "producer_success"

    def push(self, *positions, sequence_id=0, payload=None, crc=None, **metadata):
        """Sends a message of the producer "p". By default its payload is its position."""
        usual = {"producer_name": "p", "replicated_from": self.source, "publish_time": 1000}
        usual["properties"] = [{"key": POSITION, "value": position} for position in positions]
        self.send_message(1, sequence_id, payload or positions[-1].encode(), crc=crc, metadata=usual | metadata)

    def copy(self, *positions, **options):
        self.push(*positions, **options)
        return self.expect("send_receipt")
