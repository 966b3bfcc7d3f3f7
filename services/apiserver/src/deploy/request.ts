import { createHash, randomUUID } from "node:crypto";
import { MAX_TIMEOUT_SECONDS, dnsLabelProblems, shorten } from "@trireme/api";
import { TriremeError } from "@trireme/base";
import type { DeployRequest } from "@trireme/proto/trireme/api/v1/deploy";
import { DEFAULT_TIMEOUT_MS, type Outcome } from "@trireme/release";
import type { RequestHashes } from "../registry/kinds/projects.ts";

const MAX_ID_LENGTH = 128;

/** A valid request of Deploy. */
export interface Request extends RequestHashes, Pick<DeployRequest, "namespace" | "source" | "dryRun"> {
  readonly id: string;
  readonly timeoutMs: number;
}

/** A request that has been written, or the plan of a dry run. */
export interface Execution {
  readonly changes: readonly string[];
  readonly warnings: readonly string[];
  /** Reports progress until the request has ended. Writes none of its objects. */
  follow(): Promise<Outcome>;
}

/** Applies the defaults. Throws BadRequest. */
export function readRequest({ requestId, namespace: given, source, timeoutSeconds, dryRun }: DeployRequest): Request {
  if (source === undefined && (requestId === "" || dryRun)) throw invalid("source", "Required value");
  if (requestId.length > MAX_ID_LENGTH) throw invalid("request_id", `may not be longer than ${MAX_ID_LENGTH}`);
  if (given === "" && source?.$case === "compose") throw invalid("namespace", "Required value: the project's name");
  const namespace = given || "default";
  const [problem] = dnsLabelProblems(namespace);
  if (problem !== undefined) throw invalid("namespace", `Invalid value: "${shorten(namespace)}": ${problem}`);
  const id = requestId || randomUUID();
  // A source contains secrets. The ID salts their digest, and is not stored itself.
  const hashes = { key: hashOf(id), digest: hashOf([id, contentOf(source)]) };
  return { ...hashes, id, namespace, source, dryRun, timeoutMs: timeoutMsOf(timeoutSeconds) };
}

/** Throws BadRequest. */
export function timeoutMsOf(seconds: number | undefined): number {
  if (seconds === undefined) return DEFAULT_TIMEOUT_MS;
  if (seconds >= 1 && seconds <= MAX_TIMEOUT_SECONDS) return seconds * 1000;
  throw invalid("timeout_seconds", `Invalid value: ${seconds}: must be between 1 and ${MAX_TIMEOUT_SECONDS}`);
}

export const hashOf = (value: unknown): string =>
  createHash("sha256").update(JSON.stringify(value)).digest("hex").slice(0, 32);

/** Clients send the entries of a map in any order. */
function contentOf(source: DeployRequest["source"]): unknown {
  if (source?.$case !== "compose") return source?.value;
  const { file, variables, files, profiles } = source.value;
  const sorted = (map: Record<string, string | Buffer>): string[][] =>
    Object.keys(map)
      .toSorted()
      .map((key) => [key, Buffer.from(map[key]!).toString("base64")]);
  return [file, sorted(variables), sorted(files), profiles];
}

function invalid(field: string, message: string): TriremeError {
  const causes = [{ reason: "FieldValueInvalid", message, field }];
  return new TriremeError("BadRequest", `${field}: ${message}`, { details: { causes } });
}
