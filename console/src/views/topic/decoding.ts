// Has the broker decode keys and values, by the id of the schema registry that they begin with or by the topic's schema.
import { useEffect, useState } from "preact/hooks";
import { decodeRecords, isRegistryOff, type SchemaType, typeName } from "../../api/registry";
import { type DecodedRecord, decodeAvro, type Field, type Message, type Schema, type Topic } from "../../api/topics";
import { bytes } from "../../lib/format";
import { bytesOf } from "../../lib/payload";
import { ON_REFRESH, usePoll } from "../../lib/poll";

/** In base64, this fits into one request to the registry. */
export const DECODED_BYTES_MAX = 1 << 20;
/** A request takes further fields up to this size. */
const BASE64_A_REQUEST = 800_000;

/** `id` is the registry's id or the topic's version. It has `type` if the schema was found. */
export type Decoded = DecodedRecord & { id: number; type?: string };
type Decoder = (id: number, records: string[]) => Promise<{ schemaType?: SchemaType; records: DecodedRecord[] }>;
type Wanted = { field: Field; id: number };

/** The id follows a zero byte. The result is 0 if there is none. */
function schemaId(field: Field): number {
  const start = bytesOf({ base64: field.base64.slice(0, 8) });
  return start.length >= 5 && start[0] === 0 ? Math.max(new DataView(start.buffer).getInt32(1), 0) : 0;
}

export const isCut = (field: Field) => atob(field.base64).length < field.size;

/** Decodes the first field, and some of the others that have its schema. */
async function decodeSome(decode: Decoder, { field: first, id }: Wanted, all: Wanted[]): Promise<[Field, Decoded][]> {
  if (isCut(first)) return [[first, { id, error: `only the first ${bytes(bytesOf(first).length)} were read` }]];
  if (first.size > DECODED_BYTES_MAX) return [[first, { id, error: `it has more than ${bytes(DECODED_BYTES_MAX)}` }]];
  let room = BASE64_A_REQUEST;
  const batch = all.filter((each) => {
    if (each.id !== id || isCut(each.field)) return false;
    room -= each.field.base64.length + 3;
    return room >= 0 || each.field === first;
  });
  try {
    const records = batch.map(({ field }) => field.base64);
    const answer = await decode(id, records);
    const answered = batch.slice(0, answer.records.length);
    return answered.map(({ field }, index) => [field, { id, type: typeName(answer), ...answer.records[index] }]);
  } catch (error) {
    const failed = isRegistryOff(error) ? all : batch;
    return failed.map((each) => [each.field, { id: each.id, error: (error as Error).message }]);
  }
}

/** Sends one request at a time, for the fields that are shown then. A refresh tries the failed ones again. */
function useDecoder(decode: Decoder, wanted: Wanted[], pending?: Decoded) {
  const [results] = useState(new WeakMap<Field, Decoded>());
  const [state, setState] = useState({ busy: false });
  usePoll(async () => wanted.map(({ field }) => results.get(field)?.error && results.delete(field)), ON_REFRESH);
  useEffect(() => {
    const waiting = wanted.filter(({ field }) => !results.has(field));
    if (state.busy || !waiting[0]) return;
    setState({ busy: true });
    void decodeSome(decode, waiting[0], waiting).then((pairs) => {
      for (const pair of pairs) results.set(...pair);
      setState({ busy: false });
    });
  });
  const fields = new Set(wanted.map(({ field }) => field));
  return (field?: Field | null) => (field && fields.has(field) ? (results.get(field) ?? pending) : undefined);
}

export const isRaw = (format: string) => format === "Text" || format === "Hex";

const framed = (fields: (Field | null | undefined)[]) =>
  fields.flatMap((field) => (field && schemaId(field) ? [{ field, id: schemaId(field) }] : []));

export const useDecoded = (fields: (Field | null | undefined)[]) => useDecoder(decodeRecords, framed(fields));

async function decodeAll(decode: Decoder, wanted: Wanted[]): Promise<Map<Field, Decoded>> {
  const results = new Map<Field, Decoded>();
  for (let rest = wanted; rest[0]; rest = rest.filter(({ field }) => !results.has(field))) {
    for (const pair of await decodeSome(decode, rest[0], rest)) results.set(...pair);
  }
  return results;
}

/** Decodes what the hooks of this file would, for messages that are not shown. */
export async function decodeMessages(
  topic: Topic,
  messages: Message[],
  schemaOf: (version?: number) => Promise<Schema | undefined>,
): Promise<Map<Field, Decoded>> {
  const fields = messages.flatMap(({ key, value, schemaVersion }) => (schemaVersion === undefined ? [value, key] : []));
  const byId = await decodeAll(decodeRecords, framed(fields));
  const values: Wanted[] = [];
  for (const { value, schemaVersion } of messages) {
    const schema = await schemaOf(schemaVersion);
    if (value && schema?.type === "AVRO" && !byId.get(value)?.json) values.push({ field: value, id: schema.version });
  }
  return new Map([...byId, ...(await decodeAll((version, records) => decodeAvro(topic, version, records), values))]);
}

/** A result has neither `json` nor `error` until the broker has answered. */
export const useAvro = (topic: Topic, values: Wanted[]) =>
  useDecoder((version, records) => decodeAvro(topic, version, records), values, { id: 0 });
