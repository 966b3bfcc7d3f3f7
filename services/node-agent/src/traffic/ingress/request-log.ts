import type { Pod, Service } from "@trireme/api";
import type { Clock } from "@trireme/base";
import { commonestPaths } from "@trireme/bus";
import type { IngressPlan, IngressTarget } from "@trireme/contracts";
import { REQUEST_LOG } from "@trireme/history";
import type { Logger } from "@trireme/telemetry";
import type { Haproxy } from "./haproxy.ts";
import { type LoggedRequest, parseRequests, patternOf } from "./request-lines.ts";

/** Maximum number of lines for a Service in one reading, which is 10 per second. */
const MAX_LINES = 20;
/** How long a path counts as failing. */
const FAILING_MS = 20_000;
/** Minimum interval between warnings. */
const WARN_MS = 60_000;

export interface RequestLogOptions {
  /** Stores entries in the format of CRI as the log of a container. Never rejects. */
  readonly archive: { appendLogs(container: string, entries: ReadonlyMap<Pod, string>): Promise<void> };
  readonly clock: Clock;
  readonly log: Logger;
}

/** Moves the failed and slow requests of each Service from haproxy to the node's logs. */
export class RequestLog {
  private readonly haproxy: Pick<Haproxy, "requests">;
  private readonly options: RequestLogOptions;
  private targets: ReadonlyMap<string, IngressTarget> = new Map();
  /** The time of the last stored request. An earlier agent has stored those before the start. */
  private lastMicros: number;
  /** The failed paths of the recent readings, by `<namespace>/<service>`. */
  private failures: readonly { readonly at: number; readonly paths: ReadonlyMap<string, string[]> }[] = [];
  private warnedAt = Number.NEGATIVE_INFINITY;
  private reading: Promise<void> | undefined;

  constructor(haproxy: Pick<Haproxy, "requests">, options: RequestLogOptions) {
    this.haproxy = haproxy;
    this.options = options;
    this.lastMicros = options.clock.now() * 1000;
  }

  follow(targets: IngressPlan["targets"]): void {
    this.targets = new Map(targets.map((one) => [one.name, one]));
  }

  /** Returns the paths of `<namespace>/<service>` that have recently failed most often. */
  failingPaths(service: string): string[] {
    return commonestPaths(this.failures.flatMap(({ paths }) => paths.get(service) ?? []));
  }

  /** Stores the new requests, or joins the reading in progress. Never rejects. */
  read(): Promise<void> {
    this.reading ??= this.store()
      .catch((err: unknown) => this.warn(err))
      .finally(() => (this.reading = undefined));
    return this.reading;
  }

  private warn(err: unknown): void {
    const { clock, log } = this.options;
    if (clock.monotonic() < this.warnedAt + WARN_MS) return;
    this.warnedAt = clock.monotonic();
    log.warn("failed to read request log", { err });
  }

  private async store(): Promise<void> {
    const { archive, clock } = this.options;
    const output = await this.haproxy.requests();
    // After the clock was set back, neither the ring's old lines nor the last time may hide new requests.
    const nowMicros = (clock.now() + 1) * 1000;
    const requests = parseRequests(output, this.lastMicros).filter(({ micros }) => micros <= nowMicros);
    this.lastMicros = requests.at(-1)?.micros ?? Math.min(this.lastMicros, nowMicros);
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
    if (entries.size > 0) await archive.appendLogs(REQUEST_LOG.container, entries);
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
