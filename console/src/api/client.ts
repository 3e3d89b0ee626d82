// Requests to the REST API of the broker that served the page.

const TOKEN_KEY = "oxbow.token";
const READ_TIMEOUT_MS = 60_000;
const PING_TIMEOUT_MS = 8_000;
const READS_MAX = 3;

/** The status is 0 if the broker did not answer. */
export class ApiError extends Error {
  constructor(
    readonly status: number,
    message: string,
  ) {
    super(message);
  }
}

/** The token is kept for this tab only. */
export const token = {
  get: () => sessionStorage.getItem(TOKEN_KEY),
  set: (value: string) => sessionStorage.setItem(TOKEN_KEY, value),
};

export type Query = Record<string, string | number | null | undefined>;

/** A template tag that percent-encodes its values. */
export function path(parts: TemplateStringsArray, ...values: (string | number)[]): string {
  return String.raw(parts, ...values.map(encodeURIComponent));
}

/** Appends the parameters that have a value. */
export function withQuery(base: string, query: Query): string {
  const pairs = Object.entries(query).flatMap(([name, value]) => (value || value === 0 ? path`${name}=${value}` : []));
  return pairs.length ? `${base}?${pairs.join("&")}` : base;
}

/** Repeats a parameter for each value. Each part is for one request, since URLs must be short. */
export function queryParts(name: string, values: string[]): string[] {
  const parts: string[] = [];
  for (const value of values) {
    const start = (parts.at(-1)?.length ?? Infinity) < 3000 ? parts.pop() : "";
    parts.push(start + path`&${name}=${value}`);
  }
  return parts;
}

/** These hear the warning of each change that the broker accepted, but that does not have its full effect. */
export const warningListeners = new Set<(warning: string) => void>();

async function request<T>(target: string, init: RequestInit, isChange = false): Promise<T> {
  if (/\/\.\.?([/?]|$)/.test(target)) throw new Error("A browser cannot send the names “.” and “..” in a path.");
  // The page may talk to one broker only, so that broker relays what it would otherwise redirect.
  const headers = new Headers({ Prefer: "no-redirect", "Content-Type": "application/json" });
  if (token.get()) headers.set("Authorization", `Bearer ${token.get()}`);
  const response = await fetch(`/admin/v2/${target}`, { ...init, headers, cache: "no-store" }).catch(() => {
    const advice = isChange ? " Check whether the action took effect before you repeat it." : "";
    throw new ApiError(0, `The broker at ${location.host} does not answer.${advice}`);
  });
  const warning = response.ok && isChange && response.headers.get("X-Oxbow-Warning");
  if (warning) for (const listener of warningListeners) listener(warning);
  if (response.ok) return JSON.parse((await response.text()) || "null");
  const refusal = await response.json().catch(() => null);
  const reason = refusal?.reason ?? refusal?.message; // the schema registry uses the latter
  throw new ApiError(response.status, reason ?? `The broker answered with status ${response.status}.`);
}

const reads = new Set<Promise<unknown>>();

/**
 * A browser opens six connections to a host. Reads that wait for a hung broker must leave some for pings and actions.
 * A read with a body is sent as a POST.
 */
export async function get<T>(target: string, query: Query = {}, body?: object): Promise<T> {
  while (reads.size >= READS_MAX) await Promise.race(reads).catch(() => {});
  const post = body && { method: "POST", body: JSON.stringify(body) };
  const read = request<T>(withQuery(target, query), { ...post, signal: AbortSignal.timeout(READ_TIMEOUT_MS) });
  reads.add(read);
  return read.finally(() => reads.delete(read));
}

/** A read that takes as long as the broker needs to go through its stored data. */
export function getSlow<T>(target: string): Promise<T> {
  return request(target, {});
}

/** A read that a healthy broker answers at once. */
export function ping<T>(target: string, query: Query = {}): Promise<T> {
  return request(withQuery(target, query), { signal: AbortSignal.timeout(PING_TIMEOUT_MS) });
}

export function send<T>(
  method: "POST" | "PUT" | "DELETE",
  target: string,
  body?: object | number | boolean,
): Promise<T> {
  return request(target, { method, body: JSON.stringify(body) }, true);
}

export function hasStatus(error: unknown, status: number): boolean {
  return error instanceof ApiError && error.status === status;
}

/** For `catch`: turns "not found" into undefined. */
export function ifMissing(error: unknown): undefined {
  if (!hasStatus(error, 404)) throw error;
}
