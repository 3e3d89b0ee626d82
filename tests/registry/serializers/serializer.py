"""Confluent's serializers for Python. ../applications.py describes the requests."""

import json
import sys

from confluent_kafka.schema_registry import SchemaRegistryClient, SchemaRegistryError
from confluent_kafka.schema_registry.avro import AvroDeserializer, AvroSerializer
from confluent_kafka.schema_registry.json_schema import JSONDeserializer, JSONSerializer
from confluent_kafka.schema_registry.protobuf import ProtobufDeserializer, ProtobufSerializer
from confluent_kafka.serialization import SerializationContext
from google.protobuf import descriptor_pb2, descriptor_pool, message_factory


def message_class(field, number):
    fields = [{"name": field, "number": 1, "label": 1, "type": "TYPE_INT32" if number else "TYPE_STRING"}]
    file = descriptor_pb2.FileDescriptorProto(name="shop.proto", package="shop", syntax="proto3")
    file.message_type.add(name="Order", field=fields)
    return message_factory.GetMessageClass(descriptor_pool.DescriptorPool().Add(file).message_types_by_name["Order"])


class Requests:
    def connect(self, url):
        self.client = SchemaRegistryClient({"url": url})
        return "ok"

    def encode(self, kind, topic, field, text):
        number = text.isdigit()
        message = {field: int(text) if number else text}
        if kind == "AVRO":
            fields = [{"name": field, "type": "int" if number else "string"}]
            schema = {"type": "record", "name": "shop.Order", "fields": fields}
            serializer = AvroSerializer(self.client, json.dumps(schema, indent=2))
        elif kind == "JSON":
            properties = {field: {"type": "integer" if number else "string"}}
            schema = {"title": "Order", "type": "object", "properties": properties}
            serializer = JSONSerializer(json.dumps(schema, indent=2), self.client)
        else:
            order = message_class(field, number)
            serializer, message = ProtobufSerializer(order, self.client), order(**message)
        return serializer(message, SerializationContext(topic, "value")).hex()

    def decode(self, kind, topic, field, data):
        record = bytes.fromhex(data), SerializationContext(topic, "value")
        if kind == "PROTOBUF":
            return getattr(ProtobufDeserializer(message_class(field, False), None, self.client)(*record), field)
        deserializer = AvroDeserializer(self.client) if kind == "AVRO" else JSONDeserializer(None, None, self.client)
        return deserializer(*record)[field]

    def level(self, _, topic, wanted):
        self.client.set_compatibility(f"{topic}-value", wanted)
        return self.client.get_compatibility(f"{topic}-value")

    def delete(self, _, topic, how):
        return len(self.client.delete_subject(f"{topic}-value", permanent=how == "permanent"))


if __name__ == "__main__":
    requests = Requests()
    for line in sys.stdin:
        verb, *words = line.rstrip("\n").split("\t")
        try:
            print(getattr(requests, verb)(*words), flush=True)
        except SchemaRegistryError as error:
            print(error, file=sys.stderr)
            print("refused", error.http_status_code, flush=True)
