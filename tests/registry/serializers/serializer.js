// Confluent's serializers for Node. ../applications.py describes the requests.
const { createInterface } = require("node:readline");
const { create, createFileRegistry } = require("@bufbuild/protobuf");
const { FileDescriptorProtoSchema, FieldDescriptorProto_Type: Type } = require("@bufbuild/protobuf/wkt");
const confluent = require("@confluentinc/schemaregistry");

const { VALUE } = confluent.SerdeType;
const PREFIXES = { AVRO: "Avro", JSON: "Json", PROTOBUF: "Protobuf" };
let client;

function describe(name, value) {
  const field = [{ name, number: 1, label: 1, type: typeof value === "number" ? Type.INT32 : Type.STRING }];
  const messageType = [{ name: "Order", field }];
  const file = create(FileDescriptorProtoSchema, { name: "shop.proto", package: "shop", syntax: "proto3", messageType });
  return createFileRegistry(file, () => undefined).getMessage("shop.Order");
}

// This client registers nothing by default.
async function encode(schemaType, topic, name, text) {
  const value = /^\d+$/.test(text) ? Number(text) : text;
  const Serializer = confluent[`${PREFIXES[schemaType]}Serializer`];
  const serializer = new Serializer(client, VALUE, { autoRegisterSchemas: true });
  let message = { [name]: value };
  if (schemaType === "PROTOBUF") {
    const descriptor = describe(name, value);
    serializer.registry.add(descriptor);
    message = create(descriptor, message);
  }
  return (await serializer.serialize(topic, message)).toString("hex");
}

async function decode(schemaType, topic, name, hex) {
  const deserializer = new confluent[`${PREFIXES[schemaType]}Deserializer`](client, VALUE, {});
  return (await deserializer.deserialize(topic, Buffer.from(hex, "hex")))[name];
}

function connect(url) {
  client = new confluent.SchemaRegistryClient({ baseURLs: [url] });
  return "ok";
}

async function level(_, topic, wanted) {
  await client.updateConfig(`${topic}-value`, { compatibility: wanted });
  return (await client.getConfig(`${topic}-value`)).compatibilityLevel;
}

async function remove(_, topic, how) {
  return (await client.deleteSubject(`${topic}-value`, how === "permanent")).length;
}

async function main() {
  for await (const line of createInterface({ input: process.stdin })) {
    const [verb, ...words] = line.split("\t");
    try {
      console.log(String(await { connect, encode, decode, level, delete: remove }[verb](...words)));
    } catch (error) {
      if (!(error instanceof confluent.RestError)) throw error;
      console.error(error.message);
      console.log(`refused ${error.status}`);
    }
  }
}

main();
