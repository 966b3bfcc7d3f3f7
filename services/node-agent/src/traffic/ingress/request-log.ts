import type { Pod, Service } from "@trireme/api";
import type { Clock } from "@trireme/base";
import { commonestPaths } from "@trireme/bus";
import type { IngressPlan, IngressTarget } from "@trireme/contracts";
import { REQUEST_LOG } from "@trireme/history";
import { type LoggedRequest, patternOf } from "./request-lines.ts";

/** Maximum number of lines for a Service in one reading, which is 10 per second. */
const MAX_LINES = 20;
/** How long a path counts as failing. */
const FAILING_MS = 20_000;

export interface RequestLogOptions {
  /** Stores entries in the format of CRI as the log of a container. Never rejects. */
  readonly archive: { appendLogs(container: string, entries: ReadonlyMap<Pod, string>): Promise<void> };
  readonly clock: Clock;
}

/** Stores the failed and slow requests of each Service in the node's logs. */
export class RequestLog {
  private readonly options: RequestLogOptions;
  private targets: ReadonlyMap<string, IngressTarget> = new Map();
  /** The failed paths of the recent readings, by `<namespace>/<service>`. */
  private failures: readonly { readonly at: number; readonly paths: ReadonlyMap<string, string[]> }[] = [];
  private isWriting = false;

  constructor(options: RequestLogOptions) {
    this.options = options;
  }

  follow(targets: IngressPlan["targets"]): void {
    this.targets = new Map(targets.map((one) => [one.name, one]));
  }

  /** Returns the paths of `<namespace>/<service>` that have recently failed most often. */
  failingPaths(service: string): string[] {
    return commonestPaths(this.failures.flatMap(({ paths }) => paths.get(service) ?? []));
  }

  /** Stores the requests of one reading. Drops their lines while a stalled disk blocks those of an earlier one. */
  add(requests: readonly LoggedRequest[]): void {
    const { archive, clock } = this.options;
    const entries = new Map<Pod, string>();
    const paths = new Map<string, string[]>();
    const serviceOf = ({ backend }: LoggedRequest) => this.targets.get(backend)?.backend?.service;
    for (const [uid, own] of Map.groupBy(requests, (one) => serviceOf(one)?.metadata.uid)) {
      if (uid === undefined) continue;
      const service = serviceOf(own[0]!)!;
      const kept = own.toSorted((a, b) => Number(b.hasFailed) - Number(a.hasFailed)).slice(0, MAX_LINES);
      const failed = kept.flatMap(({ hasFailed, path }) => (hasFailed ? patternOf(path) : []));
      paths.set(`${service.metadata.namespace}/${service.metadata.name}`, failed);
      entries.set(sourceOf(service), formatEntries(kept, own.length - kept.length));
    }
    const at = clock.monotonic();
    this.failures = [...this.failures.filter((one) => one.at > at - FAILING_MS), { at, paths }];
    if (entries.size === 0 || this.isWriting) return;
    this.isWriting = true;
    void archive.appendLogs(REQUEST_LOG.container, entries).finally(() => (this.isWriting = false));
  }
}

/** Returns the pod under which the requests are stored. A search for the pods of the Service also selects it. */
function sourceOf({ metadata, spec }: Service): Pod {
  const labels = { ...metadata.labels, ...spec.selector };
  return { metadata: { ...metadata, name: metadata.name + REQUEST_LOG.podSuffix, labels }, spec: { containers: [] } };
}

function formatEntries(requests: readonly LoggedRequest[], omitted: number): string {
  const lines = requests.toSorted((a, b) => a.micros - b.micros);
  if (omitted > 0)
    lines.push({ ...lines.at(-1)!, hasFailed: false, text: `${omitted} more failed or slow requests are omitted` });
  const entries = lines.map(({ hasFailed, micros, text }, index) => {
    // Clients merge equal lines with equal times, so each line gets its own nanosecond.
    const nanoseconds = String((micros % 1000) * 1000 + index).padStart(6, "0");
    const time = new Date(Math.floor(micros / 1000)).toISOString().replace("Z", `${nanoseconds}Z`);
    return `${time} ${hasFailed ? "stderr" : "stdout"} F ${text}\n`;
  });
  return entries.join("");
}
