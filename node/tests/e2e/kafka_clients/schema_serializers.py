"""Confluent's serializers in all three formats, each with a reference.

produce REGISTRY KAFKA FORMAT   registers the schemas, and sends one record with an id and one with a GUID
consume REGISTRY KAFKA FORMAT   prints both records
"""

import json
import sys
from typing import Any

from confluent_kafka import Consumer, Producer, TopicPartition
from confluent_kafka.schema_registry import Schema, SchemaReference, SchemaRegistryClient, header_schema_id_serializer
from confluent_kafka.schema_registry.avro import AvroDeserializer, AvroSerializer
from confluent_kafka.schema_registry.json_schema import JSONDeserializer, JSONSerializer
from confluent_kafka.schema_registry.protobuf import ProtobufDeserializer, ProtobufSerializer
from confluent_kafka.serialization import MessageField, SerializationContext
from google.protobuf import descriptor_pb2, descriptor_pool, json_format, message_factory, text_format
from google.protobuf.message import Message

ORDER = {"id": 7, "address": {"city": "Oslo"}}
AVRO = (
    {"type": "record", "name": "shop.Address", "fields": [{"name": "city", "type": "string"}]},
    {
        "type": "record",
        "name": "shop.Order",
        "fields": [{"name": "id", "type": "int"}, {"name": "address", "type": "shop.Address"}],
    },
)
JSON_SCHEMA = (
    {"type": "object", "properties": {"city": {"type": "string"}}},
    {
        "title": "Order",
        "type": "object",
        "properties": {"id": {"type": "integer"}, "address": {"$ref": "address.json"}},
    },
)
PROTOBUF = (
    """name: "shop/address.proto" package: "shop" syntax: "proto3"
    message_type { name: "Address" field { name: "city" number: 1 type: TYPE_STRING label: LABEL_OPTIONAL } }""",
    """name: "shop/order.proto" package: "shop" syntax: "proto3" dependency: "shop/address.proto"
    message_type { name: "Unused" }
    message_type { name: "Order" field { name: "id" number: 1 type: TYPE_INT32 label: LABEL_OPTIONAL }
        field { name: "address" number: 2 type: TYPE_MESSAGE type_name: ".shop.Address" label: LABEL_OPTIONAL } }""",
)


def order_class() -> type[Message]:
    pool = descriptor_pool.DescriptorPool()
    for text in PROTOBUF:
        pool.AddSerializedFile(text_format.Parse(text, descriptor_pb2.FileDescriptorProto()).SerializeToString())
    return message_factory.GetMessageClass(pool.FindMessageTypeByName("shop.Order"))


def with_reference(registry: SchemaRegistryClient, kind: str, name: str, schemas: tuple[Any, Any]) -> Schema:
    subject = f"address/{kind}"
    registry.register_schema(subject, Schema(json.dumps(schemas[0]), kind))
    return Schema(json.dumps(schemas[1]), kind, [SchemaReference(name, subject, 1)])


def serialize(registry: SchemaRegistryClient, kind: str, conf: dict[str, Any], context: SerializationContext) -> bytes:
    if kind == "avro":
        schema = with_reference(registry, "AVRO", "shop.Address", AVRO)
        return bytes(AvroSerializer(registry, schema, conf=conf)(ORDER, context))
    if kind == "json":
        schema = with_reference(registry, "JSON", "address.json", JSON_SCHEMA)
        return bytes(JSONSerializer(schema, registry, conf=conf)(ORDER, context))
    order = order_class()
    return bytes(ProtobufSerializer(order, registry, conf)(json_format.ParseDict(ORDER, order()), context))


def deserialize(
    registry: SchemaRegistryClient, kind: str, value: bytes | None, context: SerializationContext
) -> object:
    if kind == "avro":
        return AvroDeserializer(registry)(value, context)
    if kind == "json":
        return JSONDeserializer(None, schema_registry_client=registry)(value, context)
    message: Any = ProtobufDeserializer(order_class(), {}, registry)(value, context)
    return json_format.MessageToDict(message)


def produce(registry: SchemaRegistryClient, kafka: str, kind: str) -> None:
    producer = Producer({"bootstrap.servers": kafka, "enable.idempotence": True})
    failures: list[Any] = []
    choices: list[dict[str, Any]] = [
        {},
        {"auto.register.schemas": False, "schema.id.serializer": header_schema_id_serializer},
    ]
    for settings in choices:
        headers: Any = []
        value = serialize(registry, kind, settings, SerializationContext(kind, MessageField.VALUE, headers))
        producer.produce(kind, value, headers=headers, on_delivery=lambda error, _: failures.append(error))
    if producer.flush(60) or any(failures):
        sys.exit(f"not delivered: {failures}")


def consume(registry: SchemaRegistryClient, kafka: str, kind: str) -> None:
    consumer = Consumer({"bootstrap.servers": kafka, "group.id": "unused", "enable.auto.commit": False})
    consumer.assign([TopicPartition(kind, 0, 0)])
    for record in consumer.consume(2, 60):
        context = SerializationContext(kind, MessageField.VALUE, record.headers())
        print(json.dumps(deserialize(registry, kind, record.value(), context), sort_keys=True))
    consumer.close()


if __name__ == "__main__":
    {"produce": produce, "consume": consume}[sys.argv[1]](
        SchemaRegistryClient({"url": sys.argv[2]}), sys.argv[3], sys.argv[4]
    )
