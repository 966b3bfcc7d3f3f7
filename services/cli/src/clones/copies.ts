/** What other commands do if their project is a copy. */
import {
  NAMESPACES,
  type Namespace,
  PROJECTCLONES,
  type ProjectClone,
  SELFSUBJECTACCESSREVIEWS,
  type SelfSubjectAccessReview,
} from "@trireme/api";
import { ignoring, pollUntil } from "@trireme/base";
import type { ApiClient } from "@trireme/client";
import type { Storage } from "@trireme/compose";
import { type CopyMark, VOLUME_ANNOTATIONS, copyMarkOf, unconfirmedCopy } from "@trireme/extensions";
import { cliError } from "../errors/problem.ts";
import { printLine } from "../objects/output.ts";

const POLL_MS = 250;
const REMOVAL_MS = 300_000;

/** Returns undefined unless the project is a copy. A user loses the right to read it while it is removed. */
export async function readCopyMark(client: ApiClient, project: string): Promise<CopyMark | undefined> {
  return copyMarkOf(await ignoring(["Forbidden", "NotFound"], client.resource<Namespace>(NAMESPACES).get(project)));
}

/** Throws if admission would reject an administrator's release. By then, the copy would have got its images. */
export async function requireConfirmed(client: ApiClient, mark: CopyMark): Promise<void> {
  const clone = client.resource<ProjectClone>(PROJECTCLONES, mark.source).get(mark.name);
  const problem = unconfirmedCopy(mark, await ignoring(["Forbidden", "NotFound"], clone));
  if (problem === undefined) return;
  const spec = { resourceAttributes: { verb: "create", resource: NAMESPACES.resource } };
  const reviews = client.resource<SelfSubjectAccessReview>(SELFSUBJECTACCESSREVIEWS);
  const { status } = await reviews.create({ metadata: { name: "" }, spec });
  if (status?.allowed) throw cliError("conflict", problem.message, { fix: problem.fix });
}

/** Removes a copy with its data. Returns false if the project is none. */
export async function removeCopy(client: ApiClient, project: string, isDryRun = false): Promise<boolean> {
  const mark = await readCopyMark(client, project);
  if (mark === undefined) return false;
  if (!isDryRun) await deleteClone(client, mark);
  printLine(`${project}, a copy of ${mark.source}, is removed with its data${isDryRun ? " (dry run)" : ""}`);
  return true;
}

/** Deletes a ProjectClone, and waits until its copy is gone. */
export async function deleteClone(client: ApiClient, { name, source, uid }: CopyMark): Promise<void> {
  const clones = client.resource<ProjectClone>(PROJECTCLONES, source);
  await ignoring(["Conflict", "NotFound"], clones.delete(name, { preconditions: { uid } }));
  const isGone = async (): Promise<boolean> => (await readCopyMark(client, name))?.uid !== uid;
  if (await pollUntil(isGone, { intervalMs: POLL_MS, timeoutMs: REMOVAL_MS })) return;
  throw cliError("not-ready", `${name} is still being removed`, { fix: `see \`tri describe namespace ${name}\`` });
}

/** A copy gets the files of its own checkout instead of folders, and its volumes have one class whatever the file names. */
export function storageOfCopy(storage: Storage): Storage {
  const { folder, mounts } = VOLUME_ANNOTATIONS;
  const claims = storage.claims
    .filter(({ metadata: { annotations = {} } }) => annotations[folder] === undefined || mounts in annotations)
    .map((claim) => structuredClone(claim));
  for (const { spec } of claims) delete spec.storageClassName;
  return { ...storage, claims, machine: undefined, shared: [], folders: [], canMountNfs: false };
}
