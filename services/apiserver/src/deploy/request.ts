import { createHash, randomUUID } from "node:crypto";
import { MAX_TIMEOUT_SECONDS, dnsLabelProblems, shorten } from "@trireme/api";
import { TriremeError } from "@trireme/base";
import type { Compose, DeployRequest } from "@trireme/proto/trireme/api/v1/deploy";
import { DEFAULT_TIMEOUT_MS, type Outcome, isRolledOut } from "@trireme/release";
import { readManifest } from "../apply/manifest.ts";
import { type ComposeCall, declaredName } from "../compose/plan.ts";
import type { RequestHashes } from "../registry/kinds/projects.ts";

const MAX_ID_LENGTH = 128;

export interface Manifest {
  /** A request lasts as long as its stream, and parsed objects can be far larger than their text. */
  readonly text: string;
  /** The namespace of the objects that have none. */
  readonly namespace: string;
}

type Action =
  | { readonly $case: "rollback"; readonly value: { readonly rollbackTo: number } }
  | { readonly $case: "remove"; readonly value: { readonly removal: { readonly deleteVolumes: boolean } } };

export type Source =
  | Action
  | { readonly $case: "compose"; readonly value: Compose }
  | { readonly $case: "manifest"; readonly value: Manifest };

/** The message of Deploy, Rollback or Remove. */
export interface Message extends Omit<DeployRequest, "source" | "defaultNamespace"> {
  readonly source?: DeployRequest["source"] | Action;
  readonly defaultNamespace?: string;
}

/** A valid request. Its namespace is the name of its project. */
export interface Request extends RequestHashes, Pick<DeployRequest, "namespace" | "dryRun"> {
  readonly source: Source | undefined;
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

/** Applies the defaults, and finds the project. Throws BadRequest. */
export async function readRequest(call: ComposeCall, message: Message): Promise<Request> {
  const { requestId, source, timeoutSeconds, dryRun } = message;
  if (source === undefined && (requestId === "" || dryRun)) throw invalid("source", "Required value");
  if (requestId.length > MAX_ID_LENGTH) throw invalid("request_id", `may not be longer than ${MAX_ID_LENGTH}`);
  const { namespace, source: parsed } = await readSource(call, message);
  const [problem] = dnsLabelProblems(namespace);
  if (problem !== undefined) throw invalid("namespace", `Invalid value: "${shorten(namespace)}": ${problem}`);
  const id = requestId || randomUUID();
  // A source contains secrets. The ID salts their digest, and is not stored itself.
  const hashes = { key: hashOf(id), digest: hashOf([id, contentOf(source)]) };
  return { ...hashes, id, namespace, source: parsed, dryRun, timeoutMs: timeoutMsOf(timeoutSeconds) };
}

async function readSource(call: ComposeCall, message: Message): Promise<Pick<Request, "namespace" | "source">> {
  const { namespace: given, defaultNamespace, source } = message;
  const fallback = given || defaultNamespace || "default";
  if (source === undefined) return { namespace: fallback, source };
  if (source.$case === "manifest") {
    const objects = given ? [] : await readManifest(Buffer.from(source.value), call.caller.user);
    const first = objects.find(isRolledOut) ?? objects.find(({ metadata }) => metadata.namespace);
    const value = { text: source.value, namespace: fallback };
    return { namespace: given || first?.metadata.namespace || fallback, source: { $case: "manifest", value } };
  }
  const named = given || (source.$case === "compose" && (await declaredName(call, source.value)));
  // Applications without a name would replace each other in the namespace `default`.
  if (!named && fallback === "default")
    throw invalid("namespace", "Required value: the project's name, unless a valid compose file has `name`");
  return { namespace: named || fallback, source };
}

/** Throws BadRequest. */
export function timeoutMsOf(seconds: number | undefined): number {
  if (seconds === undefined) return DEFAULT_TIMEOUT_MS;
  if (seconds >= 1 && seconds <= MAX_TIMEOUT_SECONDS) return seconds * 1000;
  throw invalid("timeout_seconds", `Invalid value: ${seconds}: must be between 1 and ${MAX_TIMEOUT_SECONDS}`);
}

const hashOf = (value: unknown): string =>
  createHash("sha256").update(JSON.stringify(value)).digest("hex").slice(0, 32);

/** Clients send the entries of a map in any order. */
function contentOf(source: Message["source"]): unknown {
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
