import { PODS, type Pod, isPodTerminal } from "@trireme/api";
import { errorFrom, hasCode, ignoring, sleep } from "@trireme/base";
import { type LogLine, LogLines, objectPath, queryString } from "@trireme/client";
import { isOnLostNode } from "@trireme/contracts";
import type { Access } from "../../shared/access/access.ts";
import { cliError } from "../../shared/errors/problem.ts";
import { MAX_FAILURES, RETRY_MS, isTransient } from "../objects/follow.ts";
import { printNote } from "../objects/output.ts";
import { type ContainerRef, statusOfContainer } from "./containers.ts";

/** How long a node that counts as lost may take to respond. */
const LOST_NODE_TIMEOUT_MS = 8000;

/** Selects the lines from a time in milliseconds since the epoch, or the last ones. */
export interface RunRange {
  readonly from: number | undefined;
  readonly tail: number | undefined;
}

export interface LogRequest {
  readonly client: Pick<Access["client"], "stream">;
  readonly query: Parameters<typeof queryString>[0];
  /** Maximum number of logs that are read at the same time. */
  readonly maxStreams: number;
  /** Returns the lines of a container that include those of its earlier runs. Without it, only one run is printed. */
  readonly readRuns?: ((ref: ContainerRef, range: RunRange) => Promise<readonly LogLine[]>) | undefined;
  /** Returns the function that prints the lines of a container. */
  printerFor(ref: ContainerRef): (line: LogLine) => Promise<void>;
}

function logPath({ pod: { metadata }, container }: ContainerRef, query: LogRequest["query"]): string {
  return objectPath(PODS, metadata.namespace, metadata.name, "log") + queryString({ container, ...query });
}

/** Returns the id of the container's latest instance; undefined if it has never started. */
export function instanceOf(ref: ContainerRef): string | undefined {
  const { state, lastState, containerID } = statusOfContainer(ref) ?? {};
  return state?.running || state?.terminated ? containerID : lastState?.terminated?.containerID;
}

/**
 * Yields the log lines that `lines` has not returned yet. The stream has only the latest run of a container, and resumes
 * after the lines of the earlier runs.
 */
async function* readLog(
  { client, query, readRuns }: LogRequest,
  ref: ContainerRef,
  lines: LogLines,
): AsyncGenerator<LogLine, undefined> {
  if (readRuns !== undefined && (statusOfContainer(ref)?.restartCount ?? 0) > 0) {
    const range = { from: lines.resumeFromMs(), tail: query["tailLines"] as number | undefined };
    lines.restart();
    for (const { text, time } of await readRuns(ref, range)) yield* lines.push(Buffer.from(`${time} ${text}\n`));
  }
  lines.restart();
  const from = lines.resumeFromMs();
  const resume =
    from === undefined
      ? {}
      : { sinceTime: new Date(from).toISOString(), sinceSeconds: undefined, tailLines: undefined };
  for await (const data of client.stream(logPath(ref, { ...query, ...resume, timestamps: true })))
    yield* lines.push(data);
  yield* lines.end();
}

/**
 * Omits the containers on nodes that are down, and prints a note for each pod. Throws if there are no others. An
 * overloaded node also counts as lost, so each such node gets one request first.
 */
export async function omitUnreachable(
  client: Pick<Access["client"], "raw">,
  refs: readonly ContainerRef[],
): Promise<ContainerRef[]> {
  const suspects = Map.groupBy(
    refs.filter(({ pod }) => isOnLostNode(pod)),
    ({ pod }) => pod.spec.nodeName,
  );
  const attempts = [...suspects.values()].map(async (own) => {
    const request = client.raw("GET", logPath(own[0]!, { tailLines: 0 }), { timeoutMs: LOST_NODE_TIMEOUT_MS });
    const response = await ignoring("Timeout", request);
    return response === undefined || response.status >= 500 ? own : [];
  });
  const missing = (await Promise.all(attempts)).flat();
  const reachable = refs.filter((ref) => !missing.includes(ref));
  if (reachable.length === 0) {
    const { metadata, spec } = refs[0]!.pod;
    throw cliError("node-down", `the log of ${metadata.name} is on node ${spec.nodeName}, which is down`, {
      fix: `start ${spec.nodeName}`,
    });
  }
  for (const { metadata, spec } of new Set(missing.map(({ pod }) => pod)))
    printNote(`The log of ${metadata.name} is missing: node ${spec.nodeName} is down.`);
  return reachable;
}

/** Prints logs, merged by time in groups of `maxStreams`. If one fails, prints the others before it throws. */
export async function printLogs(request: LogRequest, refs: readonly ContainerRef[]): Promise<void> {
  const failures: unknown[] = [];
  const logs = refs.map((ref) => ({ print: request.printerFor(ref), lines: readLog(request, ref, new LogLines()) }));
  const heads = new Map<(typeof logs)[number], LogLine>();
  const advance = async (log: (typeof logs)[number]): Promise<void> => {
    heads.delete(log);
    try {
      const { value } = await log.lines.next();
      if (value !== undefined) heads.set(log, value);
    } catch (thrown) {
      // With several pods, ignore those that were deleted after they were listed.
      if (refs.length === 1 || !hasCode(thrown, "NotFound")) failures.push(thrown);
    }
  };
  while (logs.length > 0) {
    await Promise.all(logs.splice(0, request.maxStreams).map(advance));
    while (heads.size > 0) {
      const [log, line] = [...heads].reduce((a, b) => (b[1].time < a[1].time ? b : a));
      await log.print(line);
      await advance(log);
    }
  }
  if (failures.length > 0) throw failures[0];
}

/** The log of one container, across its restarts. */
interface Tail {
  ref: ContainerRef;
  readonly lines: LogLines;
  readonly print: (line: LogLine) => Promise<void>;
  /** The instance that existed when the command started. `--tail` applies only to it. */
  readonly initial: string | undefined;
  /** The last instance whose log was read to its end. */
  finished?: string | undefined;
  isDeleted?: boolean;
}

/** Follows the logs of a changing set of containers. */
export class LogFollower {
  private readonly request: LogRequest;
  private readonly isFinite: boolean;
  private readonly tails = new Map<string, Tail>();
  private readonly active = new Set<Tail>();
  private readonly outcome = Promise.withResolvers<void>();
  /** Resolves if the set is finite, all of its pods have ended and their logs are printed. */
  readonly done = this.outcome.promise;

  constructor(request: LogRequest, isFinite: boolean) {
    this.request = request;
    this.isFinite = isFinite;
  }

  /** Records the current state of containers, and starts to read those that have new output. */
  update(refs: readonly ContainerRef[], isInitial = false): void {
    for (const ref of refs) {
      const key = `${ref.pod.metadata.uid}/${ref.container}`;
      const initial = isInitial ? instanceOf(ref) : undefined;
      const tail = this.tails.get(key) ?? { ref, initial, lines: new LogLines(), print: this.request.printerFor(ref) };
      tail.ref = ref;
      this.tails.set(key, tail);
      if (!this.active.has(tail) && hasOutput(tail)) this.read(tail).catch(this.outcome.reject);
    }
    if (refs.length > 0) this.checkDone();
  }

  remove(pod: Pod): void {
    for (const [key, tail] of this.tails) {
      if (tail.ref.pod.metadata.uid !== pod.metadata.uid) continue;
      tail.isDeleted = true;
      this.tails.delete(key);
      this.checkDone();
    }
  }

  private async read(tail: Tail): Promise<void> {
    const { query, maxStreams } = this.request;
    if (this.active.add(tail).size > maxStreams) {
      throw cliError("usage", `cannot follow more than ${maxStreams} containers`, {
        fix: "select fewer pods, or raise --max-log-requests",
      });
    }
    for (let failures = 0; hasOutput(tail);) {
      const instance = instanceOf(tail.ref);
      const tailLines = instance === tail.initial ? query["tailLines"] : undefined;
      // Several runs may have ended between two updates. With `--tail 0`, only a printed line shows where they begin.
      const lacksRuns = query["tailLines"] !== 0 || tail.lines.resumeFromMs() !== undefined;
      const readRuns = lacksRuns && instance !== tail.finished ? this.request.readRuns : undefined;
      try {
        for await (const line of readLog(
          { ...this.request, readRuns, query: { ...query, tailLines, follow: true } },
          tail.ref,
          tail.lines,
        )) {
          failures = 0;
          await tail.print(line);
        }
        tail.finished = instance;
      } catch (thrown) {
        // The node may have removed the container before the API reflects that.
        if (hasCode(thrown, "NotFound") || hasCode(thrown, "BadRequest")) tail.finished = instance;
        else if (!isTransient(thrown) || (this.isFinite && failures === MAX_FAILURES)) throw thrown;
        const { name, deletionTimestamp } = tail.ref.pod.metadata;
        if (failures++ === 0 && deletionTimestamp === undefined)
          printNote(`log of ${name} interrupted: ${errorFrom(thrown).message}`);
        if (failures > MAX_FAILURES) break;
      }
      if (hasOutput(tail)) await sleep(RETRY_MS);
    }
    this.active.delete(tail);
    this.checkDone();
  }

  private checkDone(): void {
    if (!this.isFinite || this.active.size > 0) return;
    if ([...this.tails.values()].every(({ ref }) => isPodTerminal(ref.pod))) this.outcome.resolve();
  }
}

/** Whether a container may have unread output. True while it runs, since a server shutdown also ends the stream. */
function hasOutput({ ref, finished, isDeleted }: Tail): boolean {
  const instance = instanceOf(ref);
  return (
    !isDeleted &&
    instance !== undefined &&
    (instance !== finished || statusOfContainer(ref)?.state?.running !== undefined)
  );
}
