/** Follows a ProjectClone. */
import { CLONE_TIMEOUT_SECONDS, PROJECTCLONES, type ProjectClone } from "@trireme/api";
import type { ApiClient } from "@trireme/client";
import { Option } from "commander";
import { parseDuration } from "../../shared/access/duration.ts";
import { printable } from "../../shared/colour.ts";
import { type CliError, cliError } from "../../shared/errors/problem.ts";
import { waitFor } from "../../kubectl/objects/follow.ts";
import type { Progress } from "../../shared/progress.ts";

/** How long a request may wait for the controller. Enough for an election. */
const ACCEPT_MS = 90_000;

/** Returns the option for `spec.timeoutSeconds`. Its value is in milliseconds. */
export function timeoutOption(): Option {
  const option = new Option("--timeout <duration>", "maximum time to wait for the services of the copy");
  return option.argParser(parseDuration).default(CLONE_TIMEOUT_SECONDS * 1000, "1h");
}

/** Prints the steps of a copy, and returns it once it has an outcome. */
export async function awaitClone(client: ApiClient, clone: ProjectClone, progress: Progress): Promise<ProjectClone> {
  const { name, namespace } = clone.metadata;
  const ignored = new AbortController();
  const timer = setTimeout(() => ignored.abort(), ACCEPT_MS);
  let shown = clone.status?.phase;
  let isPlanShown = false;
  const check = (current: ProjectClone | undefined): ProjectClone | CliError | undefined => {
    if (current === undefined) return cliError("conflict", `the copy ${name} was removed`, { fix: "run this again" });
    const { completionTime, message, notes = [], phase, revision, volumes = [] } = current.status ?? {};
    if (phase !== undefined) clearTimeout(timer);
    if (phase === "Pending" && shown !== phase) progress.note(message ?? "");
    if (revision !== undefined && !isPlanShown) {
      isPlanShown = true;
      for (const note of notes) progress.note(printable(note));
      for (const { name: claim, snapshot, time } of phase === "Restoring" ? volumes : [])
        if (snapshot) progress.note(`volume ${claim}: restoring backup ${snapshot} of ${time}`);
    }
    if (phase === "Starting" && shown !== phase) progress.note(`starting revision ${revision} of ${namespace}`);
    shown = phase;
    return completionTime === undefined ? undefined : current;
  };
  const target = { resource: PROJECTCLONES, object: clone };
  const result = await waitFor(client, target, check, ignored.signal).finally(() => clearTimeout(timer));
  if (result instanceof Error) throw result;
  return result;
}

/** Returns the message of a ProjectClone as an error. `fix` applies unless the status has its own. */
export function cloneError({ metadata, status }: ProjectClone, fix: string): CliError {
  const place = `project ${metadata.namespace}`;
  return cliError("clone-failed", printable(status?.message ?? ""), { place, fix: printable(status?.fix ?? fix) });
}
