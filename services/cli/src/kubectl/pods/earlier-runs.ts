/** The output of a container before its last restart, which the log of Kubernetes' API lacks. */
import type { ApiClient } from "@trireme/client";
import { plainLine } from "../../shared/colour.ts";
import { printNote } from "../objects/output.ts";
import { statusOfContainer } from "./containers.ts";
import { searchLogs } from "./log-search.ts";
import type { LogRequest } from "./logs.ts";

/** A container can crash thousands of times, and these lines are held in memory until the oldest is known. */
const MAX_EARLIER_LINES = 10_000;

/** Returns the reader of earlier runs. `since` is in milliseconds since the epoch. */
export function runReader(client: Pick<ApiClient, "raw">, since = 0): NonNullable<LogRequest["readRuns"]> {
  const reported = new Set<string>();
  return async (ref, { from, tail: count }) => {
    const tail = from === undefined ? count : undefined;
    const { creationTimestamp, name, namespace } = ref.pod.metadata;
    // The time of the last exit has whole seconds.
    const endedAt = Date.parse(statusOfContainer(ref)?.lastState?.terminated?.finishedAt ?? "") + 1000;
    if (tail === 0 || (from === undefined && endedAt <= since)) return [];
    const query = {
      namespace,
      pod: name,
      container: ref.container,
      // An earlier pod may have had the same name.
      since: from ?? Math.max(since, Date.parse(creationTimestamp ?? "") || 0),
      // `--tail` also counts the lines of the present run.
      until: (from ?? tail) === undefined ? endedAt || undefined : undefined,
      limit: tail ?? MAX_EARLIER_LINES,
    };
    const { lines = [], problems = [] } = (await searchLogs(client, query, () => true)) ?? {};
    for (const problem of problems.filter((one) => !reported.has(one))) {
      reported.add(problem);
      printNote(`Lines may be missing: ${plainLine(problem)}`);
    }
    if (tail === undefined && lines.length === MAX_EARLIER_LINES)
      printNote(`Lines of ${name} before ${lines[0]!.time} are left out; --since without --follow prints them.`);
    return lines;
  };
}
