/** The history of a project: one Secret per revision, with gzipped JSON. The caller compresses and inflates. */
import {
  type KubeObject,
  type Secret,
  apiVersionOf,
  decodeStrict,
  jsonEqual,
  resourceForKind,
  toBase64,
} from "@trireme/api";
import { errorFrom } from "@trireme/base";
import type { Conversion } from "../conversion.ts";
import type { Pin } from "./images.ts";
import { MEMBER_KINDS } from "./members.ts";

/** A compose project, converted to objects. */
export interface ProjectVersion {
  /** The name of the project and of its Namespace. */
  readonly name: string;
  readonly objects: readonly KubeObject[];
  /** Services whose profiles are not active. They are neither applied nor removed. */
  readonly inactive: readonly string[];
  /** All services that the files name, including those without objects of their own. */
  readonly declared?: readonly string[] | undefined;
  /** The images that were built for a cluster of release 0.2.0, by service. */
  readonly images: Readonly<Record<string, string>>;
  /** The digest of the report of its keys. */
  readonly report?: string | undefined;
  /** The inspected images, by service. Undefined if the cluster could not inspect images. */
  readonly pins?: Readonly<Record<string, Pin>>;
}

export interface Revision {
  readonly revision: number;
  readonly time: string;
  readonly cause: string;
  readonly application: ProjectVersion;
  /** Undefined until a command has seen its services start or fail. */
  readonly outcome?: "good" | "failed" | undefined;
}

/** A revision is a Secret because it contains the application's Secrets. The type carries the version of the format. */
const TYPE = "trireme.dev/revision.v1";
export const REVISION_LABEL = "trireme.dev/revision";
export const OUTCOME_LABEL = "trireme.dev/outcome";
/** The default `revisionHistoryLimit` of Kubernetes. */
const MAX_REVISIONS = 10;
/** The capacity of a Secret. */
export const MAX_REVISION_BYTES = 1024 * 1024;
/** Bounds the JSON of a revision, since a forged one can inflate without limit. */
export const MAX_INFLATED_BYTES = 64 * 1024 * 1024;
const SECRET_NAME = /^tri\.revision\.([1-9]\d{0,14})$/;

export const revisionName = ({ revision }: Revision): string => `tri.revision.${revision}`;

/** Returns the Secrets of the newest revisions by number, oldest first. */
export function revisionSecrets(items: readonly Secret[]): [number, Secret][] {
  return items
    .map((secret): [number, Secret] => [Number(SECRET_NAME.exec(secret.metadata.name)?.[1]), secret])
    .filter(([number, { type }]) => number > 0 && type === TYPE)
    .toSorted(([a], [b]) => a - b)
    .slice(-2 * MAX_REVISIONS);
}

/**
 * Returns the revision in a Secret, or why it must not be used: the permission to write the project's Secrets suffices
 * to forge one. `inflate` returns the JSON in its key `revision`, and may throw.
 */
export function decodeRevision(
  project: string,
  number: number,
  { metadata }: Secret,
  inflate: () => string,
): Revision | string {
  try {
    const stored = JSON.parse(inflate());
    const { name, objects, inactive, images } = stored.application;
    if (stored.revision !== number || name !== project) return "it belongs to another revision or project";
    const isWellFormed =
      Array.isArray(inactive) &&
      [stored.time, stored.cause, ...inactive, ...Object.values(images)].every((text) => typeof text === "string");
    if (!isWellFormed) return "it is malformed";
    const outcome = (["good", "failed"] as const).find((one) => one === metadata.labels?.[OUTCOME_LABEL]);
    return (
      (objects as KubeObject[]).map((object) => problemOf(project, object)).find(Boolean) ?? { ...stored, outcome }
    );
  } catch (thrown) {
    return `it is malformed (${errorFrom(thrown).message})`;
  }
}

/** Returns why no compose file can have produced an object. Throws if it does not match the schema of its kind. */
function problemOf(project: string, object: KubeObject): string | undefined {
  const { apiVersion, kind, metadata } = object;
  const schema = MEMBER_KINDS.some((one) => one.kind === kind && apiVersionOf(one) === apiVersion)
    ? resourceForKind(apiVersion ?? "", kind ?? "")
    : undefined;
  const subject = `${kind} ${metadata.name}`;
  if (schema === undefined || metadata.namespace !== project || !/^[a-z\d][a-z\d.-]*$/.test(metadata.name ?? "")) {
    return `${subject} is not part of ${project}`;
  }
  decodeStrict(schema, object, "Ignore");
  if (kind === "Secret" && ((object as Secret).type ?? "Opaque") !== "Opaque") return `${subject} has a special type`;
  return undefined;
}

function storedForm(application: ProjectVersion): ProjectVersion {
  const objects = application.objects.filter(({ kind }) => kind !== "Namespace");
  return JSON.parse(JSON.stringify({ ...application, objects })) as ProjectVersion;
}

export function isSameVersion(a: ProjectVersion, b: ProjectVersion): boolean {
  return jsonEqual(storedForm(a), storedForm(b));
}

/** Returns the revision to store, or undefined if it equals the latest. `history` is the valid part of `stored`. */
export function nextRevision(
  stored: readonly [number, Secret][],
  history: readonly Revision[],
  { time, cause, application }: Omit<Revision, "revision">,
): Revision | undefined {
  const latest = history.at(-1);
  if (latest !== undefined && isSameVersion(latest.application, application)) return undefined;
  return { revision: (stored.at(-1)?.[0] ?? 0) + 1, time, cause, application: storedForm(application) };
}

/** `content` is the gzipped JSON of the revision. */
export function revisionSecret(revision: Revision, content: Uint8Array): Secret {
  return {
    metadata: { name: revisionName(revision), labels: { [REVISION_LABEL]: String(revision.revision) } },
    type: TYPE,
    data: { revision: toBase64(content) },
  };
}

/** Returns the revisions beyond the limit, except for the last good one. */
export function expiredRevisions(history: readonly Revision[]): Revision[] {
  const good = history.findLast(({ outcome }) => outcome === "good");
  return history.slice(0, -MAX_REVISIONS).filter((one) => one !== good);
}

/** Returns the adapted and ignored keys without their places. A revision has the first 16 digits of its SHA-256. */
export function canonicalReport({ report }: Conversion): string {
  const lines = report.flatMap(({ section, key, outcome, reason }) =>
    outcome === "honoured" ? [] : JSON.stringify([section, key, outcome, reason]),
  );
  return lines.toSorted().join("\n");
}
