import { type ErrorCode, type ErrorDetails, TriremeError, parseJson } from "@trireme/base";
import { type ClientCommand, commandHeaders } from "@trireme/contracts";
import type { Send } from "@trireme/history";
import { logOut, token } from "./session.ts";

const TIMEOUT_MS = 30_000;

/** The name under which the interface appears in `managedFields`. */
export const FIELD_MANAGER = "tri-ui";

type Query = Readonly<Record<string, string | number | boolean | readonly string[] | undefined>>;

export interface RequestOptions {
  readonly method?: string;
  readonly query?: Query;
  readonly body?: unknown;
  readonly contentType?: string;
  readonly accept?: string | undefined;
  readonly signal?: AbortSignal;
  /** Defaults to the one of {@link asCommand}. */
  readonly command?: ClientCommand | undefined;
  readonly timeoutMs?: number;
  /** For the login: the token to send instead of the session's, or "" for none. */
  readonly token?: string;
  /** Receives the `Warning` headers of the response, joined with commas. */
  readonly onWarnings?: (headers: string) => void;
}

export function withQuery(path: string, query: Query = {}): string {
  const pairs = Object.entries(query).flatMap(([key, value]) => [value ?? []].flat().map((one) => [key, String(one)]));
  return pairs.length === 0 ? path : `${path}?${new URLSearchParams(pairs)}`;
}

let running: ClientCommand | undefined;

/** Runs an action, whose writes become one entry of the history. */
export function asCommand<T>(name: string, run: () => Promise<T>): Promise<T> {
  running = { id: crypto.randomUUID(), name: `web ${name.toLowerCase()}` };
  return run().finally(() => (running = undefined));
}

/** Sends a request to the API as the user. Throws the Status as a TriremeError, and `Unknown` without a response. */
export async function request<T>(path: string, options: RequestOptions = {}): Promise<T> {
  const { method = "GET", body, contentType = "application/json", timeoutMs = TIMEOUT_MS, command = running } = options;
  const bearer = options.token ?? token();
  const response = await fetch(withQuery(path, options.query), {
    method,
    headers: {
      accept: options.accept ?? "application/json",
      ...(command && commandHeaders(command)),
      ...(bearer && { authorization: `Bearer ${bearer}` }),
      ...(body !== undefined && { "content-type": contentType }),
    },
    body: body === undefined ? null : JSON.stringify(body),
    cache: "no-store",
    signal: AbortSignal.any([AbortSignal.timeout(timeoutMs), ...(options.signal ? [options.signal] : [])]),
  }).catch((cause: unknown) => {
    throw new TriremeError("Unknown", "the server did not respond", { cause });
  });
  options.onWarnings?.(response.headers.get("warning") ?? "");
  if (response.ok) return parseJson(await response.text()) as T;
  if (response.status === 401 && options.token === undefined) logOut("expired");
  const isJson = response.headers.get("content-type")?.includes("json");
  throw statusError(
    isJson ? await response.json() : { message: `the server responded with status ${response.status}` },
  );
}

export function statusError(status: unknown): TriremeError {
  const {
    reason = "InternalError",
    message = reason,
    details = {},
  } = status as { reason?: ErrorCode; message?: string; details?: ErrorDetails };
  return new TriremeError(reason, message, { details });
}

export const send: Send = (method, path, body) => request(path, { method, body });

/** Sends a JSON patch if `body` is an array, and otherwise a merge patch. */
export function patch<T>(path: string, body: unknown, query: Query = {}): Promise<T> {
  const contentType = `application/${Array.isArray(body) ? "json" : "merge"}-patch+json`;
  return request(path, { method: "PATCH", body, contentType, query: { fieldManager: FIELD_MANAGER, ...query } });
}
