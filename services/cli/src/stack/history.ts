import { isDeepStrictEqual } from "node:util";
import { gzipSync } from "node:zlib";
import { type InspectedImage, type KubeObject, NAME_LABEL, SECRETS, type Secret, formatTime } from "@trireme/api";
import type { ApiClient } from "@trireme/client";
import { ignoreNotFound } from "../access/access.ts";
import { plainLine } from "../colour.ts";
import { printNote } from "../objects/output.ts";
import type { Progress } from "../progress.ts";
import { parseRevision } from "./revision.ts";

/** A compose project, converted to objects. */
export interface Application {
  /** The name of the project and of its Namespace. */
  readonly name: string;
  readonly objects: readonly KubeObject[];
  /** Services whose profiles are not active. They are neither applied nor removed. */
  readonly inactive: readonly string[];
  /** The images that were built for a cluster of release 0.2.0, by service. */
  readonly images: Readonly<Record<string, string>>;
  /** The digest of the report of its keys. */
  readonly report?: string | undefined;
  /** The inspected images, by service. Undefined if the cluster could not inspect images. */
  readonly pins?: Readonly<Record<string, Pin>>;
}

/** The version of an image that a project uses. */
export interface Pin extends InspectedImage {
  /** The name in the compose file. */
  readonly image: string;
}

export interface Revision {
  readonly revision: number;
  readonly time: string;
  readonly cause: string;
  readonly application: Application;
  /** Undefined until a command has seen its services start or fail. */
  readonly outcome?: "good" | "failed" | undefined;
}

/** A revision is a Secret because it contains the application's Secrets. The type carries the version of the format. */
const TYPE = "trireme.dev/revision.v1";
const LABEL = "trireme.dev/revision";
const OUTCOME_LABEL = "trireme.dev/outcome";
/** The default `revisionHistoryLimit` of Kubernetes. */
const MAX_REVISIONS = 10;
const MAX_SECRET_BYTES = 1024 * 1024;
const SECRET_NAME = /^tri\.revision\.([1-9]\d{0,14})$/;

/** Returns the revisions of an application, oldest first. Skips malformed and forged ones, with a warning. */
export async function readHistory(client: ApiClient, name: string): Promise<Revision[]> {
  return decodeHistory(name, await listRevisions(client, name));
}

/** Returns the Secrets of the newest revisions by number, oldest first. */
async function listRevisions(client: ApiClient, name: string): Promise<[number, Secret][]> {
  const { items } = await client.resource<Secret>(SECRETS, name).list({ labelSelector: LABEL });
  return items
    .map((secret): [number, Secret] => [Number(SECRET_NAME.exec(secret.metadata.name)?.[1]), secret])
    .filter(([number, { type }]) => number > 0 && type === TYPE)
    .toSorted(([a], [b]) => a - b)
    .slice(-2 * MAX_REVISIONS);
}

const warned = new Set<string>();

function decodeHistory(name: string, secrets: readonly [number, Secret][]): Revision[] {
  return secrets.flatMap(([number, secret]) => {
    const parsed = parseRevision(name, number, secret);
    const outcome = (["good", "failed"] as const).find((one) => one === secret.metadata.labels?.[OUTCOME_LABEL]);
    if (typeof parsed !== "string") return [{ ...(parsed as Revision), outcome }];
    const warning = `warning: revision ${number} of ${name} is skipped: ${plainLine(parsed)}`;
    if (!warned.has(warning))
      printNote(`${warning}; \`tri delete secret ${secret.metadata.name} -n ${name}\` deletes it`);
    warned.add(warning);
    return [];
  });
}

/** Returns the names of the services and other objects that differ between two versions. */
export function changedNames(a: Application, b: Application): string[] {
  const onlyIn = (one: Application, other: Application): KubeObject[] =>
    one.objects.filter((object) => !other.objects.some((it) => isDeepStrictEqual(it, object)));
  const names = [...onlyIn(a, b), ...onlyIn(b, a)].map(
    ({ metadata }) => metadata.labels?.[NAME_LABEL] ?? metadata.name,
  );
  return [...new Set(names)].toSorted();
}

/** Stores a revision unless it equals the latest. Returns the images that only expired revisions used. */
export async function recordRevision(
  client: ApiClient,
  applied: Application,
  cause: string,
  progress: Progress,
): Promise<string[]> {
  const application = storedForm(applied);
  const stored = await listRevisions(client, application.name);
  const history = decodeHistory(application.name, stored);
  const latest = history.at(-1);
  if (latest !== undefined && isSameVersion(latest.application, application)) return [];
  const next: Revision = { revision: (stored.at(-1)?.[0] ?? 0) + 1, time: formatTime(Date.now()), cause, application };
  const content = gzipSync(JSON.stringify(next));
  if (content.length > MAX_SECRET_BYTES) {
    progress.note(`warning: ${application.name} is too large for its history, so tri rollback is not available`);
    // Delete the whole history: with a gap in it, a rollback would skip a version.
    await deleteRevisions(client, application.name, history);
    return imagesOnlyIn(history, [next]);
  }
  await client.resource<Secret>(SECRETS, application.name).create({
    metadata: { name: secretName(next), labels: { [LABEL]: String(next.revision) } },
    type: TYPE,
    data: { revision: content.toString("base64") },
  });
  const all = [...history, next];
  const good = history.findLast(({ outcome }) => outcome === "good");
  const expired = all.slice(0, -MAX_REVISIONS).filter((one) => one !== good);
  await deleteRevisions(client, application.name, expired);
  return imagesOnlyIn(
    expired,
    all.filter((one) => !expired.includes(one)),
  );
}

function storedForm(application: Application): Application {
  const objects = application.objects.filter(({ kind }) => kind !== "Namespace");
  return JSON.parse(JSON.stringify({ ...application, objects })) as Application;
}

export function isSameVersion(a: Application, b: Application): boolean {
  return isDeepStrictEqual(storedForm(a), storedForm(b));
}

/** Returns the newest revision that has not failed and differs from the latest. */
export function previousRevision(history: readonly Revision[]): Revision | undefined {
  return history.findLast(
    ({ application, outcome }) => outcome !== "failed" && !isSameVersion(application, history.at(-1)!.application),
  );
}

export async function markRevision(client: ApiClient, revision: Revision, outcome: "good" | "failed"): Promise<void> {
  if (revision.outcome === outcome) return;
  const body = { metadata: { labels: { [OUTCOME_LABEL]: outcome } } };
  const secrets = client.resource<Secret>(SECRETS, revision.application.name);
  await ignoreNotFound(secrets.patch(secretName(revision), { type: "merge", body }));
}

export async function deleteRevisions(client: ApiClient, name: string, revisions: readonly Revision[]): Promise<void> {
  const secrets = client.resource<Secret>(SECRETS, name);
  for (const revision of revisions) await ignoreNotFound(secrets.delete(secretName(revision)));
}

export function imagesOnlyIn(revisions: readonly Revision[], others: readonly Revision[]): string[] {
  const imagesOf = ({ application }: Revision): string[] => Object.values(application.images);
  const used = new Set(others.flatMap(imagesOf));
  return [...new Set(revisions.flatMap(imagesOf))].filter((image) => !used.has(image));
}

function secretName({ revision }: Revision): string {
  return `tri.revision.${revision}`;
}
