import { said, t } from "../language";
import type { Base } from "./base";
import { Conflict } from "./merge";
import { once } from "./repetition";
import type { components, paths } from "./schema";

export type Schemas = components["schemas"];

/** What the server says when something was not done. */
export class Problem extends Error {
  readonly status: number;
  readonly code: string;
  readonly remedy: string;
  readonly field?: string;
  /** The accounts that have the addresses for which the request was refused. */
  owners: Schemas["AddressOwnerView"][] = [];

  constructor(status: number, code: string, message: string, remedy = "", field?: string) {
    super(message);
    this.status = status;
    this.code = code;
    this.remedy = remedy;
    this.field = field;
  }
}

type Method = "get" | "post" | "put" | "patch" | "delete";
type Json<R> = R extends { content: { "application/json": infer T } } ? T : undefined;
type Answer<O> = O extends { responses: infer R }
  ? R extends { 200: infer A }
    ? Json<A>
    : R extends { 201: infer A } | { 202: infer A }
      ? Json<A>
      : undefined
  : never;
type Body<O> = O extends { requestBody: { content: { "application/json": infer T } } } ? T : never;
type Query<O> = O extends { parameters: { query?: infer T } } ? T : never;

interface Options<O> {
  /** Values of `{parameters}` in the path. */
  at?: Record<string, string | number>;
  query?: Query<O>;
  body?: Body<O>;
  /** What the form started from. */
  base?: Base;
}

/** One call of the admin API, typed by its OpenAPI document. */
export async function api<P extends keyof paths, M extends Method & keyof paths[P]>(
  method: M,
  path: P,
  options: Options<paths[P][M]> = {},
): Promise<Answer<paths[P][M]>> {
  const filled = path.replace(/\{(\w+)\}/g, (_, name: string) => encodeURIComponent(String(options.at?.[name] ?? "")));
  const query = new URLSearchParams();
  for (const [name, value] of Object.entries(options.query ?? {})) {
    if (value !== undefined && value !== null && value !== "") query.set(name, String(value));
  }
  const search = query.size > 0 ? `?${query}` : "";
  return request(method, `${filled}${search}`, options.body, options.base);
}

/** A call outside the OpenAPI document, or with a body that is not JSON. */
export async function request<T>(method: string, path: string, body?: unknown, base?: Base): Promise<T> {
  if (base?.fields) return saveMerged(path, body as Record<string, unknown>, base);
  const send = async (headers?: Record<string, string>) => contentOf<T>(await raw(method, path, body, headers));
  return method === "post" && body !== undefined && !(body instanceof Blob) ? once(path + JSON.stringify(body), send) : send();
}

const contentOf = async <T>(response: Response): Promise<T> => (response.status === 204 ? (undefined as T) : response.json());

/** The error for a save that would undo a change made elsewhere. */
export const staleSave = (): Problem =>
  new Problem(409, "conflict", t("This has been changed elsewhere since you opened it. Nothing was saved."), t("Reload the page and repeat your change."));

/** How often a save reads and merges again because another one came between. */
const MAX_MERGES = 3;

async function saveMerged<T>(path: string, mine: Record<string, unknown>, base: Base): Promise<T> {
  let sent = mine;
  const saved = await saveStored<T>("put", path, (read: never) => {
    const theirs = base.find(read);
    if (!theirs) throw new Conflict();
    return (sent = base.merge(mine, theirs));
  }, base.readPath(path));
  if (saved) base.saved(mine, sent, saved as Record<string, unknown>);
  return saved;
}

/** Sends the body that `bodyFor` derives from the stored object, under that object's version. A [Conflict] refuses the save. */
export async function saveStored<T>(method: Method, path: string, bodyFor: (stored: never) => unknown, readPath = path): Promise<T> {
  for (let attempt = 1; ; attempt++) {
    try {
      const read = await raw("get", readPath);
      const [body, version] = [bodyFor((await read.json()) as never), read.headers.get("ETag")];
      return await contentOf<T>(await raw(method, path, body, version ? { "If-Match": version } : {}));
    } catch (error) {
      const isOvertaken = error instanceof Problem && error.status === 412;
      if (isOvertaken && attempt < MAX_MERGES) continue;
      if (!isOvertaken && !(error instanceof Conflict)) throw error;
      throw staleSave();
    }
  }
}

/** The response itself, for streams. Fails with a [Problem] unless it is a success. */
export async function raw(method: string, path: string, body?: unknown, more: Record<string, string> = {}): Promise<Response> {
  const headers: Record<string, string> = { "X-Posthouse-Request": "1", ...more };
  const binary = body instanceof Blob;
  if (body !== undefined) headers["Content-Type"] = binary ? "application/octet-stream" : "application/json";
  const content = body === undefined ? undefined : binary ? body : JSON.stringify(body);
  let response: Response;
  try {
    response = await fetch(`/api/v1${path}`, { method: method.toUpperCase(), headers, body: content });
  } catch {
    throw new Problem(0, "unreachable", t("The server is not responding."), t("Check the connection and try again."));
  }
  if (!response.ok) throw await problem(response);
  return response;
}

async function problem(response: Response): Promise<Problem> {
  try {
    const it = (await response.json()) as Schemas["Problem"];
    const refusal = new Problem(it.status, it.code, said(sentence(it.message)), said(sentence(it.remedy ?? "")), it.field ?? undefined);
    refusal.owners = it.owners ?? [];
    return refusal;
  } catch {
    return new Problem(response.status, "unknown", t("The server returned status {status}.", { status: response.status }));
  }
}

/** A text of the server as a sentence. */
export function sentence(text: string): string {
  if (text === "") return text;
  // Names of hosts and settings stay as they are.
  const upper = /^[a-z-]+(\s|$)/.test(text) ? text.charAt(0).toUpperCase() + text.slice(1) : text;
  return /[.!?]$/.test(upper) ? upper : `${upper}.`;
}
