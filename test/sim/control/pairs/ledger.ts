/** Records what visitors got, and which container ran when. Times are milliseconds since 1970. */
import { type Pod, isPodReady } from "@trireme/api";

export interface Visit {
  readonly at: number;
  /** The body of a response with status 200: the service, its version, and the identifier of its volume. */
  readonly page?: string;
  readonly error?: string;
}

/** One start of a container. */
export interface Run {
  readonly service: string;
  readonly image: string;
  readonly version: number;
  readonly flaw: string | undefined;
  readonly startedAt: number;
  /** Infinity while it runs. */
  endedAt: number;
}

export const variableOf = ({ spec }: Pod, name: string): string | undefined =>
  spec.containers[0]!.env?.find((one) => one.name === name)?.value;

export class Ledger {
  private readonly visits = new Map<string, Visit[]>();
  /** By the uid of the pod, in the order of its restarts. */
  private readonly runs = new Map<string, Run[]>();
  /** The services of the ready pods, by uid. */
  private readonly ready = new Map<string, string>();
  private readonly counts: { readonly at: number; readonly service: string; readonly ready: number }[] = [];

  addVisit(address: string, visit: Visit): void {
    if (!this.visits.has(address)) this.visits.set(address, []);
    this.visits.get(address)!.push(visit);
  }

  /** Records a change of a pod. */
  addPod(pod: Pod, isRemoved: boolean, at: number): void {
    const service = variableOf(pod, "NAME");
    if (service === undefined) return;
    const uid = pod.metadata.uid!;
    if (isPodReady(pod) && !isRemoved && pod.metadata.deletionTimestamp === undefined) this.ready.set(uid, service);
    else this.ready.delete(uid);
    this.counts.push({ at, service, ready: [...this.ready.values()].filter((one) => one === service).length });

    const { lastState, restartCount = 0, state } = pod.status?.containerStatuses?.[0] ?? {};
    const hasStarted = Boolean(state?.running ?? state?.terminated?.startedAt ?? lastState?.terminated);
    const runs = this.runs.get(uid) ?? [];
    this.runs.set(uid, runs);
    const program = {
      service,
      image: pod.spec.containers[0]!.image!,
      version: Number(variableOf(pod, "VERSION")),
      flaw: variableOf(pod, "FLAW"),
    };
    while (hasStarted && runs.length <= restartCount) runs.push({ ...program, startedAt: at, endedAt: Infinity });
    const running = state?.running && !isRemoved ? runs.at(-1) : undefined;
    for (const run of runs) if (run !== running) run.endedAt = Math.min(run.endedAt, at);
  }

  visitsOf(address: string): readonly Visit[] {
    return this.visits.get(address) ?? [];
  }

  /** Returns the runs of a service, or of all services. */
  runsOf(service?: string): Run[] {
    return [...this.runs.values()].flat().filter((run) => run.service === (service ?? run.service));
  }

  /** Returns the number of ready pods of a service at a time, and after each later change. */
  readySince(service: string, since: number): number[] {
    const own = this.counts.filter((one) => one.service === service);
    const later = own.filter(({ at }) => at >= since).map(({ ready }) => ready);
    return [own.findLast(({ at }) => at < since)?.ready ?? 0, ...later];
  }
}
