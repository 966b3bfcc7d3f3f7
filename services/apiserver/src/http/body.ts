import type { Readable } from "node:stream";
import type { RepeatedKeys } from "@trireme/api";
import { decodeProtobuf } from "@trireme/api-machinery";
import { TriremeError, parseJson, systemClock, tryParseJson } from "@trireme/base";
import { TimeSlice } from "@trireme/overload";
import { type User, flowOf } from "../request/user.ts";
import { repeatedJsonKeys } from "../yaml/json-keys.ts";
import type { YamlDocument } from "../yaml/read-documents.ts";
import { readJson } from "../yaml/read-json.ts";
import { parseYaml } from "../yaml/yaml-process.ts";

/** Bodies above this size are parsed in one time slice and decoded in another. */
const LARGE_BODY_BYTES = 32 * 1024;

/** Maximum request body size, as in Kubernetes. */
export const MAX_BODY_BYTES = 3 * 1024 * 1024;

/** Maximum body size of a request that needs no role. A join request with its CSRs is about 4 KiB. */
export const MAX_UNPRIVILEGED_BODY_BYTES = 64 * 1024;

/** A larger JSON manifest is parsed in the child process, which limits the number of its values. */
const MAX_INLINE_MANIFEST_BYTES = 1024 * 1024;

/** Timeout for reading a body: enough for 3 MiB over a slow link. */
const BODY_TIMEOUT_MS = 30_000;

export interface BodyLimits {
  readonly maxBytes?: number;
  readonly timeoutMs?: number;
  /** Reserves memory before it is allocated. Throws if the user has reached its limit. */
  readonly reserve?: (bytes: number) => void;
}

/** Maximum initial buffer size. The buffer grows as data arrives, however long the declared length is. */
const FIRST_BYTES = 16 * 1024;
/** A full buffer grows by this factor, up to the declared length. Each step copies it. */
const GROWTH = 5;

/**
 * Reads a request body. Copies the data out of its chunks, since a 1-byte chunk can retain a buffer a hundred times its
 * size. Throws RequestEntityTooLarge, Timeout, or Cancelled if the client disconnects.
 */
export async function readBody(
  stream: Readable,
  declaredLength: string | undefined,
  { maxBytes = MAX_BODY_BYTES, timeoutMs = BODY_TIMEOUT_MS, reserve = () => {} }: BodyLimits = {},
): Promise<Buffer> {
  if (Number(declaredLength ?? 0) > maxBytes) throw tooLarge(maxBytes);
  const expectedBytes = Number(declaredLength) || maxBytes;
  let body = Buffer.alloc(0);
  let size = 0;
  const append = (chunk: Buffer): void => {
    if (size + chunk.length > maxBytes) throw tooLarge(maxBytes);
    if (size + chunk.length > body.length) {
      const capacity = Math.max(size + chunk.length, Math.min(expectedBytes, size * GROWTH || FIRST_BYTES));
      reserve(capacity - body.length);
      const grown = Buffer.allocUnsafeSlow(capacity);
      body.copy(grown, 0, 0, size);
      body = grown;
    }
    chunk.copy(body, size);
    size += chunk.length;
  };
  return new Promise((resolve, reject) => {
    const settle = (error: Error | undefined): void => {
      clearTimeout(timer);
      stream.off("data", onData);
      stream.off("end", onEnd);
      stream.off("close", onClose);
      if (error === undefined) {
        resolve(body.subarray(0, size));
        return;
      }
      stream.pause();
      reject(error);
    };
    const onData = (chunk: Buffer): void => {
      try {
        append(chunk);
      } catch (thrown) {
        settle(thrown as Error);
      }
    };
    const onEnd = (): void => settle(undefined);
    const onClose = (): void => settle(new TriremeError("Cancelled", "the client disconnected"));
    const timer = setTimeout(() => settle(tooSlow(timeoutMs)), timeoutMs);
    stream.on("data", onData);
    stream.on("end", onEnd);
    stream.on("close", onClose);
    // This listener is never removed: the stream may still fail after its body was rejected.
    stream.on("error", onClose);
  });
}

/** A parsed request body. `value` is undefined if the body is empty. */
export interface ParsedBody {
  readonly value: unknown;
  readonly repeated?: RepeatedKeys;
}

const JSON_TYPE = "application/json";
const YAML_TYPE = "application/yaml";
const PROTOBUF_TYPE = "application/vnd.kubernetes.protobuf";

/** Parses a body by its media type. YAML is parsed in a child process. */
export async function parseAnyBody(body: Buffer, contentType: string | undefined, user: User): Promise<ParsedBody> {
  if (body.length === 0) return { value: undefined };
  if (body.length > MAX_BODY_BYTES) throw tooLarge(MAX_BODY_BYTES);
  const type = mediaTypeOf(contentType);
  const slice = body.length > LARGE_BODY_BYTES ? new TimeSlice(systemClock, flowOf(user)) : undefined;
  await slice?.next();
  const parsed =
    type === PROTOBUF_TYPE ? { value: decodeProtobuf(body) } : await parseText(body.toString(), type, user);
  await slice?.next();
  return parsed;
}

async function parseText(text: string, type: string, user: User): Promise<ParsedBody> {
  if (type !== YAML_TYPE) return parseJsonBody(text);
  // Try JSON first, since kubectl sends JSON with the YAML media type. Fall back to YAML for flow mappings.
  const parsed = text.trimStart().startsWith("{") ? jsonIn(text) : undefined;
  if (parsed !== undefined) return parsed;
  const documents = await parseYaml(text, user);
  if (documents.length > 1) throw new TriremeError("BadRequest", "the body has more than one YAML document");
  const [{ value, repeated } = { value: undefined, repeated: [] }] = documents;
  return { value, repeated: { lines: repeated } };
}

/** Parses all documents of a YAML or JSON text. */
export async function parseDocuments(body: Buffer, user: User): Promise<YamlDocument[]> {
  const slice = body.length > LARGE_BODY_BYTES ? new TimeSlice(systemClock, flowOf(user)) : undefined;
  await slice?.next();
  const text = body.toString();
  const documents = body.length > MAX_INLINE_MANIFEST_BYTES ? undefined : readJson(text);
  if (documents === undefined) return parseYaml(text, user);
  await slice?.next();
  return documents;
}

/** Throws UnsupportedMediaType unless a body is declared as JSON or YAML, for which browsers need a preflight. */
export function requireManifestType(contentType = ""): void {
  const type = contentType.split(";")[0]!.trim().toLowerCase();
  if (type !== JSON_TYPE && type !== YAML_TYPE) throw unsupported(type, [JSON_TYPE, YAML_TYPE]);
}

/** Parses a JSON or protobuf body. Returns undefined if the body is empty. */
export function parseBody(body: Buffer, contentType: string | undefined): unknown {
  if (body.length === 0) return undefined;
  const type = mediaTypeOf(contentType);
  if (type === YAML_TYPE) throw unsupported(type, [JSON_TYPE, PROTOBUF_TYPE]);
  return type === PROTOBUF_TYPE ? decodeProtobuf(body) : parseJsonBody(body.toString()).value;
}

/** Returns the media type of a body, which is JSON by default. Throws UnsupportedMediaType. */
function mediaTypeOf(contentType = ""): string {
  const type = (contentType.trim() || JSON_TYPE).split(";")[0]!.trim().toLowerCase();
  const supported = [JSON_TYPE, YAML_TYPE, PROTOBUF_TYPE];
  if (supported.includes(type)) return type;
  throw unsupported(type, supported);
}

function unsupported(type: string, supported: readonly string[]): TriremeError {
  return new TriremeError(
    "UnsupportedMediaType",
    `the body of the request was in an unknown format - accepted media types include: ${supported.join(", ")} (was: ${type})`,
  );
}

function parseJsonBody(text: string): ParsedBody {
  try {
    return { value: parseJson(text), repeated: { fields: repeatedJsonKeys(text) } };
  } catch (thrown) {
    if (!(thrown instanceof SyntaxError)) throw thrown;
    throw new TriremeError("BadRequest", `the body is not valid JSON: ${thrown.message}`, { cause: thrown });
  }
}

/** Returns undefined if the text is not JSON. */
function jsonIn(text: string): ParsedBody | undefined {
  const value = tryParseJson(text, parseJson);
  return value === undefined ? undefined : { value, repeated: { fields: repeatedJsonKeys(text) } };
}

function tooLarge(maxBytes: number): TriremeError {
  return new TriremeError(
    "RequestEntityTooLarge",
    `Request entity too large: limit is ${maxBytes} bytes; split the object or keep large data elsewhere`,
  );
}

function tooSlow(timeoutMs: number): TriremeError {
  return new TriremeError("Timeout", `timed out reading the request body after ${timeoutMs / 1000} s`);
}
