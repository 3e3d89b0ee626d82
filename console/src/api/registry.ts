// The schema registry, which has Confluent's API. Pulsar's schemas are in topics.ts.
import { get, hasStatus, ifMissing, path, type Query } from "./client";
import { DEFAULT_NAMESPACE, type DecodedRecord, kafkaName, type Topic } from "./topics";

export const SCHEMA_TYPES = { AVRO: "Avro", JSON: "JSON Schema", PROTOBUF: "Protobuf" };
export type SchemaType = keyof typeof SCHEMA_TYPES;

export type VersionName = { subject: string; version: number };
/** Without a type, it is Avro. */
export type Definition = { schema: string; schemaType?: SchemaType; references?: (VersionName & { name: string })[] };
export type Version = Definition & VersionName & { id: number; deleted?: boolean; ruleSet?: object };
/** A subject with its latest version. */
export type Subject = Omit<Version, "schema"> & { versions: number; compatibilityLevel: string };
export type Verdict = { is_compatible: boolean; messages?: string[] };
/** It has a reason only if the registry takes no writes. */
type RegistryStatus = { reason?: string; unreadableRecords: number };

const read = <T>(target: string, query?: Query, body?: object) => get<T>(`schema-registry/${target}`, query, body);
const WITH_DELETED = { deleted: "true" };

export const typeName = ({ schemaType = "AVRO" }: { schemaType?: SchemaType }) =>
  SCHEMA_TYPES[schemaType] ?? schemaType;
export const isRegistryOff = (error: unknown) => hasStatus(error, 501);
export const getRegistryStatus = () => read<RegistryStatus>("oxbow/status");

export const searchSubjects = (query: Query) =>
  read<{ total: number; offset: number; subjects: Subject[] }>("oxbow/subjects", query);

/** The level and mode in force for a subject, or else the registry's own. */
export async function getRules(subject?: string) {
  const [end, query] = [subject ? path`/${subject}` : "", { defaultToGlobal: "true" }];
  const { compatibilityLevel } = await read<{ compatibilityLevel: string }>(`config${end}`, query);
  const { mode } = await read<{ mode: string }>(`mode${end}`, query);
  return { level: compatibilityLevel, mode };
}

/** Newest first. `live` leaves out the soft-deleted ones. */
export async function getVersionNumbers(subject: string) {
  const all = await read<number[]>(path`subjects/${subject}/versions`, WITH_DELETED);
  const live = await read<number[]>(path`subjects/${subject}/versions`).catch(ifMissing);
  return { all: all.reverse(), live: live?.reverse() ?? [] };
}

export const getVersion = (subject: string, version: number | string) =>
  read<Version>(path`subjects/${subject}/versions/${version}`, WITH_DELETED);

export const getReferrers = ({ subject, version }: VersionName) =>
  read<number[]>(path`subjects/${subject}/versions/${version}/referencedby`).catch(ifMissing);

/** Each context has its own ids. */
export async function getSchemaById(id: string, context?: string) {
  const query = { subject: context, ...WITH_DELETED };
  const definition = await read<Definition>(path`schemas/ids/${id}`, query);
  return { ...definition, versions: await read<VersionName[]>(path`schemas/ids/${id}/versions`, query) };
}

/** Checks a schema as a registration would, or else against one version at the given level. It stores nothing. */
export async function checkSchema(
  subject: string,
  definition: Definition,
  against?: { version: number; level: string },
) {
  const { schema, schemaType, references } = definition;
  const target = path`compatibility/subjects/${subject}/versions` + (against ? `/${against.version}` : "");
  const query = { verbose: "true", ...(against && { level: against.level, ...WITH_DELETED }) };
  const verdict = await read<Verdict>(target, query, { schema, schemaType, references });
  if (verdict.messages?.[0]?.startsWith("Invalid schema")) throw new Error(verdict.messages.join(" "));
  return verdict;
}

/** The records are in base64. The answer may cover only the first ones. */
export const decodeRecords = (id: number, records: string[]) =>
  read<{ schemaType: SchemaType; records: DecodedRecord[] }>(`oxbow/decode/${id}`, {}, { records, readable: true });

/** The result is in base64. An empty `messageType` is the first message of a Protobuf schema. */
export async function encodeRecord({ id, subject }: Version, json: string, messageType: string) {
  const body = { json, messageType: messageType || undefined };
  return (await read<{ base64: string }>(`oxbow/encode/${id}`, { subject }, body)).base64;
}

/** The latest versions of TOPIC-key and TOPIC-value. */
export async function getTopicSubjects(topic: Topic): Promise<{ key?: Version; value?: Version; isOff?: boolean }> {
  if (topic.namespace !== DEFAULT_NAMESPACE) return {};
  const name = kafkaName({ ...topic, name: topic.name.replace(/-partition-\d+$/, "") });
  const latest = (part: string) => read<Version>(path`subjects/${name}-${part}/versions/latest`).catch(ifMissing);
  try {
    return { key: await latest("key"), value: await latest("value") };
  } catch (error) {
    if (isRegistryOff(error)) return { isOff: true };
    throw error;
  }
}
