import { humanDuration } from "@trireme/api";
import type { ApiClient } from "@trireme/client";
import { PART_OF_LABEL } from "@trireme/contracts";
import {
  type Change,
  HISTORY_PATH,
  type HistoryPage,
  POST_MORTEMS_PATH,
  type PodQuery,
  type PostMortem,
  type PostMortemList,
  describeEntry,
  needsRollback,
  suspectsOf,
} from "@trireme/history";
import { type Paint, plainLine } from "../../shared/colour.ts";
import { getIfServed } from "../objects/get-if-served.ts";

/** Number of a namespace's changes before a failure that are searched. */
const SEARCHED_CHANGES = 1000;
const SHOWN_CHANGES = 5;
const SHOWN_LINES = 5;
const SHOWN_FIELDS = 3;
const MIB = 1024 * 1024;

/** The latest abnormal end of a container, and the changes that may have caused it, newest first. */
export interface Failure {
  readonly postMortem: PostMortem;
  readonly suspects: readonly Change[];
}

/** Returns the latest failure of the selected pods. */
export async function latestFailure(
  client: Pick<ApiClient, "raw">,
  queries: readonly PodQuery[],
): Promise<{ failure: Failure | undefined; problems: string[] }> {
  const lists = await Promise.all(
    queries.map((query) => getIfServed<PostMortemList>(client, POST_MORTEMS_PATH, { ...query, limit: 1 })),
  );
  const problems = lists.flatMap((list) => list?.problems ?? []);
  const [postMortem] = lists.flatMap((list) => list?.items ?? []).toSorted((a, b) => b.finishedAt - a.finishedAt);
  if (postMortem === undefined) return { failure: undefined, problems };
  const { finishedAt: until, namespace } = postMortem;
  const query = { type: "change", namespace, system: false, until, limit: SEARCHED_CHANGES };
  const history = await getIfServed<HistoryPage>(client, HISTORY_PATH, query);
  const changes = history?.entries.filter((entry) => entry.type === "change") ?? [];
  return { failure: { postMortem, suspects: suspectsOf(postMortem, changes) }, problems };
}

/** Formats a failure as the indented lines of `tri why`. `withLog` includes the container's last lines. */
export function formatFailure(
  { postMortem, suspects }: Failure,
  paint: Paint,
  now: number,
  withLog: boolean,
): string[] {
  const { container, exitCode, finishedAt, message, node, outOfMemory, pod, reason, signal, startedAt } = postMortem;
  const ago = (time: number): string => `${humanDuration(Math.max(0, now - time))} ago`;
  const isOfProject = postMortem.labels[PART_OF_LABEL] === postMortem.namespace;
  const limit = outOfMemory?.limitBytes;
  const ran = humanDuration(Math.max(0, finishedAt - startedAt));
  const details = [
    `${reason}: exit code ${exitCode}${signal === undefined ? "" : ` (${signal})`} after ${ran}`,
    ...(limit === undefined ? [] : [`memory limit: ${Math.round(limit / MIB)}Mi`]),
    ...(message === undefined ? [] : [message]),
    ...postMortem.probeFailures
      .slice(-1)
      .map(({ message: output, probe }) => `${isOfProject ? "check" : `${probe} probe`}: ${output || "failed"}`),
    ...(withLog ? postMortem.lastLines.slice(-SHOWN_LINES).map((line) => `log: ${line}`) : []),
  ];
  const heading = `Last failure: container ${container} of pod ${pod} on ${node}, ${ago(finishedAt)}`;
  const lines = ["", `  ${plainLine(heading)}`, ...details.map((line) => `    ${plainLine(line)}`)];
  if (suspects[0] === undefined) return lines;
  const changes = suspects.slice(0, SHOWN_CHANGES).map((change) => {
    const { id, time, user } = change;
    const text = isOfProject ? ` ${describeEntry({ changes: [change] }, []).text}` : describeFields(change);
    return `${id}  ${ago(time)}  ${user || "an unknown user"} ${text}`;
  });
  const fix = needsRollback(suspects[0]) ? `tri rollback ${postMortem.namespace}` : `tri undo ${suspects[0].id}`;
  return [
    ...lines,
    "",
    "  What changed before it:",
    ...changes.map((line) => `    ${plainLine(line)}`),
    "",
    "  If the newest change is the cause, revert the whole command that made it:",
    `    ${paint("cyan", plainLine(fix))}`,
  ];
}

function describeFields({ fields, object, verb }: Change): string {
  const changed = fields.length === 0 ? "" : `: ${fields.slice(0, SHOWN_FIELDS).join(", ")}`;
  return `${verb}d ${object.kind.toLowerCase()}/${object.name}${changed}`;
}
