import { type ApiClient, projectStore } from "@trireme/client";
import { type ProjectRecord, readRecord } from "@trireme/release";
import { plainLine } from "../colour.ts";
import { printNote } from "../objects/output.ts";

const warned = new Set<string>();

/** Returns a Project with its revisions. Skips malformed and forged ones, with a warning. */
export function readHistory(client: ApiClient, name: string): Promise<ProjectRecord> {
  return readRecord(projectStore(client, name), (secret, reason) => {
    const warning = plainLine(`warning: ${secret} of ${name} is skipped: ${reason}`);
    if (!warned.has(warning)) printNote(warning);
    warned.add(warning);
  });
}
