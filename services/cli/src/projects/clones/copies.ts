/** What other commands do if their project is a copy. */
import { PROJECTCLONES, type ProjectClone } from "@trireme/api";
import { ignoring, pollUntil } from "@trireme/base";
import type { ApiClient } from "@trireme/client";
import type { CopyMark } from "@trireme/contracts";
import { readCopyMark } from "@trireme/release";
import { cliError } from "../../shared/errors/problem.ts";
import { printLine } from "../../kubectl/objects/output.ts";

const POLL_MS = 250;
const REMOVAL_MS = 300_000;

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
  throw cliError("not-ready", `${name} is still being removed`, { fix: `see \`tri ps -a -p ${name}\`` });
}
