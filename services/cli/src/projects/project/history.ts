import { type ApiClient, projectStore } from "@trireme/client";
import { type ProjectRecord, readDeployed, readRecord } from "@trireme/release";
import { plainLine } from "../../shared/colour.ts";
import { printNote } from "../../kubectl/objects/output.ts";

const warned = new Set<string>();

export function warnOfHistory(text: string): void {
  if (!warned.has(text)) printNote(plainLine(`warning: ${text}`));
  warned.add(text);
}

/** Returns a Project with its revisions. Skips malformed and forged ones, with a warning. */
export function readHistory(client: ApiClient, name: string): Promise<ProjectRecord> {
  return readRecord(projectStore(client, name), (secret, reason) =>
    warnOfHistory(`${secret} of ${name} is skipped: ${reason}`),
  );
}

/** Like {@link readHistory}, with the members of the project. */
export async function readProjectState(client: ApiClient, name: string) {
  const deployed = await readDeployed(client, name, projectStore(client, name));
  for (const text of deployed.warnings) warnOfHistory(text);
  return deployed;
}
