// Has the broker decode the keys and values that begin with an id of the schema registry.
import { useEffect, useState } from "preact/hooks";
import { decodeRecords, isRegistryOff, typeName } from "../../api/registry";
import type { Field } from "../../api/topics";
import { bytes } from "../../lib/format";
import { bytesOf } from "../../lib/payload";
import { ON_REFRESH, usePoll } from "../../lib/poll";

/** In base64, this fits into one request. So do 50 values that the broker has shortened to 16 KiB. */
export const DECODED_BYTES_MAX = 1 << 20;
const FIELDS_A_REQUEST = 50;

/** It has `json` or `error`, and `type` if the schema was found. The JSON stays text, so that no number is rounded. */
export type Decoded = { id: number; type?: string; json?: string; error?: string };

/** The id follows a zero byte. The result is 0 if there is none. */
function schemaId(field: Field): number {
  const start = bytesOf({ ...field, base64: field.base64.slice(0, 8) });
  return start.length >= 5 && start[0] === 0 ? Math.max(new DataView(start.buffer).getInt32(1), 0) : 0;
}

export const isCut = (field: Field) => atob(field.base64).length < field.size;

/** Decodes the first field, and some of the others that have its schema. */
async function decodeSome(first: Field, fields: Field[]): Promise<[Field, Decoded][]> {
  const id = schemaId(first);
  if (isCut(first)) return [[first, { id, error: `only the first ${bytes(bytesOf(first).length)} were read` }]];
  const batch = fields.filter((field) => schemaId(field) === id && !isCut(field)).slice(0, FIELDS_A_REQUEST);
  try {
    const answer = await decodeRecords(
      id,
      batch.map((field) => field.base64),
    );
    const answered = batch.slice(0, answer.records.length);
    return answered.map((field, index) => [field, { id, type: typeName(answer), ...answer.records[index] }]);
  } catch (error) {
    const failed = isRegistryOff(error) ? fields : batch;
    return failed.map((field) => [field, { id: schemaId(field), error: (error as Error).message }]);
  }
}

/** Sends one request at a time, for the fields that are shown then. A refresh tries the failed ones again. */
export function useDecoded(fields: (Field | null | undefined)[]) {
  const [results] = useState(new WeakMap<Field, Decoded>());
  const [state, setState] = useState({ busy: false });
  const framed = fields.flatMap((field) => (field && schemaId(field) ? [field] : []));
  usePoll(async () => framed.map((field) => results.get(field)?.error && results.delete(field)), ON_REFRESH);
  useEffect(() => {
    const waiting = framed.filter((field) => !results.has(field));
    if (state.busy || !waiting[0]) return;
    setState({ busy: true });
    void decodeSome(waiting[0], waiting).then((pairs) => {
      for (const pair of pairs) results.set(...pair);
      setState({ busy: false });
    });
  });
  return (field?: Field | null) => (field && framed.includes(field) ? results.get(field) : undefined);
}
