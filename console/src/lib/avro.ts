// Decodes Avro's binary encoding for display. It interprets the schema, because the page may not compile code.

type Type = string | Type[] | Definition;

interface Definition {
  type: Type;
  name?: string;
  namespace?: string;
  fields?: { name: string; type: Type }[];
  symbols?: string[];
  items?: Type;
  values?: Type;
  size?: number;
}

/** A few bytes can describe billions of nulls, or endless nesting. */
const VALUES_MAX = 50_000;
const NAME_CHARACTERS_PER_VALUE = 20;
const DEPTH_MAX = 100;

const qualify = (name: string, scope: string) => (name.includes(".") || !scope ? name : `${scope}.${name}`);

class Decoder {
  at = 0;
  private values = 0;
  private named = new Map<string, Definition>();

  constructor(private bytes: Uint8Array) {}

  /** Registers the named types, and returns the type with full names in all references. */
  resolve(type: Type, scope: string): Type {
    if (typeof type === "string") return this.named.has(qualify(type, scope)) ? qualify(type, scope) : type;
    if (Array.isArray(type)) return type.map((branch) => this.resolve(branch, scope));
    const name = type.name && qualify(type.name, type.namespace ?? scope);
    const inner = name ? name.replace(/\.?[^.]*$/, "") : scope;
    if (name) this.named.set(name, type);
    for (const field of type.fields ?? []) field.type = this.resolve(field.type, inner);
    type.items &&= this.resolve(type.items, inner);
    type.values &&= this.resolve(type.values, inner);
    return type;
  }

  read(type: Type | undefined, depth: number): unknown {
    if (++this.values > VALUES_MAX || depth > DEPTH_MAX) throw new Error("it has too many values or levels");
    if (type === undefined) throw new Error("it does not match the schema");
    const next = (inner?: Type) => this.read(inner, depth + 1);
    if (Array.isArray(type)) return next(type[this.int()]);
    if (typeof type === "string") return this.named.has(type) ? next(this.named.get(type)) : this.primitive(type);
    switch (type.type) {
      case "record":
      case "error":
        return Object.fromEntries((type.fields ?? []).map((field) => [this.counted(field.name), next(field.type)]));
      case "enum":
        return this.counted(type.symbols?.[this.int()]) ?? next(undefined);
      case "array":
        return this.blocks(() => next(type.items));
      case "map":
        return Object.fromEntries(this.blocks(() => [next("string"), next(type.values)]));
      case "fixed":
        return `0x${hex(this.take(type.size ?? 0))}`;
      default:
        return next(type.type);
    }
  }

  /** The schema's names are repeated in the result, so long ones count against its limit. */
  private counted(name?: string) {
    this.values += (name?.length ?? 0) / NAME_CHARACTERS_PER_VALUE;
    return name;
  }

  private primitive(name: string): unknown {
    switch (name) {
      case "null":
        return null;
      case "boolean":
        return this.take(1)[0] !== 0;
      case "int":
      case "long": {
        const value = this.long();
        return Number.isSafeInteger(Number(value)) ? Number(value) : String(value);
      }
      case "float":
      case "double": {
        const view = new DataView(this.take(name === "float" ? 4 : 8).buffer);
        const value = name === "float" ? view.getFloat32(0, true) : view.getFloat64(0, true);
        return Number.isFinite(value) ? value : String(value);
      }
      case "bytes":
        return `0x${hex(this.take(this.int()))}`;
      case "string":
        return new TextDecoder().decode(this.take(this.int()));
      default:
        throw new Error(`the type ${name} is unknown`);
    }
  }

  private blocks<T>(item: () => T): T[] {
    const items = [];
    for (let count = this.int(); count !== 0; count = this.int()) {
      if (count < 0) this.long(); // the block's size in bytes
      for (let i = 0; i < Math.abs(count); i++) items.push(item());
    }
    return items;
  }

  private take(length: number): Uint8Array {
    if (length < 0 || this.at + length > this.bytes.length) throw new Error("it ends too early");
    this.at += length;
    return this.bytes.slice(this.at - length, this.at);
  }

  private long(): bigint {
    let zigzag = 0n;
    for (let shift = 0n; shift < 70n; shift += 7n) {
      const [byte = 0] = this.take(1);
      zigzag |= BigInt(byte & 0x7f) << shift;
      if (byte < 0x80) return (zigzag >> 1n) ^ -(zigzag & 1n);
    }
    throw new Error("a number is too long");
  }

  private int(): number {
    return Number(this.long());
  }
}

export function hex(bytes: Uint8Array, separator = ""): string {
  return Array.from(bytes, (byte) => byte.toString(16).padStart(2, "0")).join(separator);
}

/** Throws if the bytes are not exactly one value of the schema. A long beyond 2^53 becomes a string. */
export function decodeAvro(schema: string, bytes: Uint8Array): unknown {
  const decoder = new Decoder(bytes);
  const value = decoder.read(decoder.resolve(JSON.parse(schema), ""), 0);
  if (decoder.at < bytes.length) throw new Error("bytes are left over");
  return value;
}
