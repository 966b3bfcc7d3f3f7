import { isDeepStrictEqual } from "node:util";
import { gzipSync } from "node:zlib";
import { type KubeObject, SECRETS, type Secret, formatTime } from "@trireme/api";
import type { ApiClient } from "@trireme/client";
import {
  type ProjectVersion,
  MAX_REVISION_BYTES,
  OUTCOME_LABEL,
  type Pin,
  REVISION_LABEL,
  type Revision,
  expiredRevisions,
  isSameVersion,
  nextRevision,
  revisionName,
  revisionSecret,
  revisionSecrets,
} from "@trireme/compose";
import { NAME_LABEL } from "@trireme/extensions";
import { ignoreNotFound } from "../../access/access.ts";
import { plainLine } from "../../colour.ts";
import { printNote } from "../../objects/output.ts";
import type { Progress } from "../../progress.ts";
import { parseRevision } from "./revision.ts";

export type { ProjectVersion, Pin, Revision };

/** Returns the revisions of an application, oldest first. Skips malformed and forged ones, with a warning. */
export async function readRevisions(client: ApiClient, name: string): Promise<Revision[]> {
  return decodeHistory(name, await listRevisions(client, name));
}

async function listRevisions(client: ApiClient, name: string): Promise<[number, Secret][]> {
  const { items } = await client.resource<Secret>(SECRETS, name).list({ labelSelector: REVISION_LABEL });
  return revisionSecrets(items);
}

const warned = new Set<string>();

function decodeHistory(name: string, secrets: readonly [number, Secret][]): Revision[] {
  return secrets.flatMap(([number, secret]) => {
    const parsed = parseRevision(name, number, secret);
    if (typeof parsed !== "string") return [parsed];
    const warning = `warning: revision ${number} of ${name} is skipped: ${plainLine(parsed)}`;
    if (!warned.has(warning))
      printNote(`${warning}; \`tri delete secret ${secret.metadata.name} -n ${name}\` deletes it`);
    warned.add(warning);
    return [];
  });
}

/** Returns the names of the services and other objects that differ between two versions. */
export function changedNames(a: ProjectVersion, b: ProjectVersion): string[] {
  const onlyIn = (one: ProjectVersion, other: ProjectVersion): KubeObject[] =>
    one.objects.filter((object) => !other.objects.some((it) => isDeepStrictEqual(it, object)));
  const names = [...onlyIn(a, b), ...onlyIn(b, a)].map(
    ({ metadata }) => metadata.labels?.[NAME_LABEL] ?? metadata.name,
  );
  return [...new Set(names)].toSorted();
}

/** Stores a revision unless it equals the latest. Returns the images that only expired revisions used. */
export async function recordRevision(
  client: ApiClient,
  application: ProjectVersion,
  cause: string,
  progress: Progress,
): Promise<string[]> {
  const stored = await listRevisions(client, application.name);
  const history = decodeHistory(application.name, stored);
  const next = nextRevision(stored, history, { time: formatTime(Date.now()), cause, application });
  if (next === undefined) return [];
  const content = gzipSync(JSON.stringify(next));
  if (content.length > MAX_REVISION_BYTES) {
    progress.note(`warning: ${application.name} is too large for its history, so tri rollback is not available`);
    // Delete the whole history: with a gap in it, a rollback would skip a version.
    await deleteRevisions(client, application.name, history);
    return imagesOnlyIn(history, [next]);
  }
  await client.resource<Secret>(SECRETS, application.name).create(revisionSecret(next, content));
  const all = [...history, next];
  const expired = expiredRevisions(all);
  await deleteRevisions(client, application.name, expired);
  return imagesOnlyIn(
    expired,
    all.filter((one) => !expired.includes(one)),
  );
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
  await ignoreNotFound(secrets.patch(revisionName(revision), { type: "merge", body }));
}

export async function deleteRevisions(client: ApiClient, name: string, revisions: readonly Revision[]): Promise<void> {
  const secrets = client.resource<Secret>(SECRETS, name);
  for (const revision of revisions) await ignoreNotFound(secrets.delete(revisionName(revision)));
}

export function imagesOnlyIn(revisions: readonly Revision[], others: readonly Revision[]): string[] {
  const imagesOf = ({ application }: Revision): string[] => Object.values(application.images);
  const used = new Set(others.flatMap(imagesOf));
  return [...new Set(revisions.flatMap(imagesOf))].filter((image) => !used.has(image));
}
