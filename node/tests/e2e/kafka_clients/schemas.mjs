// Registers a schema at one registry with the client of KafkaJS, and decodes its record with another: schemas.mjs URL URL

import { SchemaRegistry, SchemaType } from "@kafkajs/confluent-schema-registry";

const [writer, reader] = process.argv.slice(2).map((host) => new SchemaRegistry({ host }));
const avro = { type: "record", namespace: "npm", name: "Order", fields: [{ name: "id", type: "int" }] };

/** @type {import("@kafkajs/confluent-schema-registry/dist/@types.js").ConfluentSchema[]} */
const schemas = [
  { type: SchemaType.AVRO, schema: JSON.stringify(avro) },
  { type: SchemaType.JSON, schema: JSON.stringify({ type: "object", properties: { id: { type: "integer" } } }) },
  { type: SchemaType.PROTOBUF, schema: 'syntax = "proto3"; package npm; message Order { int32 id = 1; }' },
];
for (const schema of schemas) {
  const subject = `npm-${schema.type}`;
  const { id } = await writer.register(schema, { subject });
  const record = await writer.encode(id, { id: 7 });
  console.log(schema.type, (await reader.getLatestSchemaId(subject)) === id, JSON.stringify(await reader.decode(record)));
}
