import type { Container, Pod, Probe } from "@trireme/api";
import { type Clock, sleepOn } from "@trireme/base";
import type { Cri } from "@trireme/cri";
import type { PostMortem } from "@trireme/history";
import type { ContainerFact } from "../../model/facts.ts";
import {
  LISTEN_TIMEOUT_MS,
  OTHER_PORTS_TIMEOUT_MS,
  awaitedPorts,
  probedPorts,
} from "../../model/lifecycle/listening.ts";
import type { PodActor, PodEvents } from "../../model/lifecycle/messages.ts";
import type { PodPauses } from "../../runtime/pod-pauses.ts";
import { check } from "./checks.ts";
import { openPorts } from "./open-ports.ts";
import {
  type ProbeKind,
  type ProbeState,
  afterCheck,
  beginProbe,
  probeFact,
  probeOf,
  startupProvesReadiness,
} from "../../model/lifecycle/probe-state.ts";

/** Number of failed probes that are kept for a container's post-mortem. */
const KEPT_FAILURES = 5;
/** Interval of an exec probe while the runtime is down. */
const RUNTIME_RETRY_MS = 1000;
/** Interval of the search for an open port. */
const LISTEN_POLL_MS = 500;

/** Success and failure counts for one container probe. */
export interface ProbeTally {
  readonly namespace: string;
  readonly pod: string;
  readonly uid: string;
  readonly container: string;
  readonly kind: ProbeKind;
  successful: number;
  failed: number;
}

export interface ProbeDependencies {
  readonly cri: Cri;
  readonly events: PodEvents;
  readonly pauses: Pick<PodPauses, "probe">;
  readonly clock: Clock;
}

/** The running container that is probed. */
export interface ProbeTarget {
  readonly pod: Pod;
  readonly container: Container;
  readonly running: ContainerFact;
  readonly ip: string;
}

/** Runs the probes of one running container and reports changed results to the pod's actor. */
export class ContainerProbes {
  private readonly dependencies: ProbeDependencies;
  private readonly target: ProbeTarget;
  private readonly states = new Map<ProbeKind, ProbeState>();
  private readonly timers = new Map<ProbeKind, () => void>();
  private readonly counts = new Map<ProbeKind, ProbeTally>();
  private recentFailures: PostMortem["probeFailures"] = [];
  private actor: PodActor;
  private reported = "";
  private readonly stopping = new AbortController();
  private isTerminating = false;
  private listens = false;

  constructor(dependencies: ProbeDependencies, target: ProbeTarget, actor: PodActor) {
    this.dependencies = dependencies;
    this.target = target;
    this.actor = actor;
  }

  get uid(): string {
    return this.target.pod.metadata.uid ?? "";
  }

  get tallies(): ProbeTally[] {
    return [...this.counts.values()];
  }

  /** The latest failed probes, oldest first. */
  get failures(): PostMortem["probeFailures"] {
    return this.recentFailures;
  }

  start(): void {
    if (this.target.container.startupProbe === undefined) {
      this.begin("readiness");
      this.begin("liveness");
    } else {
      this.begin("startup");
    }
    void this.awaitListening();
    this.report();
  }

  stop(): void {
    this.stopping.abort();
    for (const cancel of this.timers.values()) cancel();
  }

  /** Stops all but the readiness probe, which decides whether a terminating pod still serves. */
  terminate(): void {
    this.isTerminating = true;
    for (const [kind, cancel] of this.timers) if (kind !== "readiness") cancel();
  }

  /** Switches reporting to `actor` and resends the current results, since a restarted actor has lost them. */
  reportTo(actor: PodActor): void {
    this.actor = actor;
    this.reported = "";
    this.report();
  }

  private async awaitListening(): Promise<void> {
    const { clock, cri } = this.dependencies;
    const { container, pod, running } = this.target;
    const { signal } = this.stopping;
    const ports = awaitedPorts(pod, container);
    if (ports.length === 0) return;
    const countOpen = async (): Promise<number> => {
      const { pid } = await cri.podSandboxProcess(running.sandboxId);
      const open = await openPorts(pid);
      return ports.filter((port) => open.includes(port)).length;
    };
    const awaitOpen = async (count: number, deadline: number): Promise<void> => {
      const isOver = (): boolean => signal.aborted || clock.now() >= deadline;
      while (!isOver() && (await countOpen().catch(() => 0)) < count) await sleepOn(clock, LISTEN_POLL_MS);
    };
    const deadline = running.startedAt + LISTEN_TIMEOUT_MS;
    await awaitOpen(1, deadline);
    await awaitOpen(ports.length, Math.min(deadline, clock.now() + OTHER_PORTS_TIMEOUT_MS));
    this.listens = true;
    if (!signal.aborted) this.report();
  }

  private begin(kind: ProbeKind): void {
    const { clock } = this.dependencies;
    const probe = probeOf(this.target.container, kind);
    if (probe === undefined || this.states.has(kind)) return;
    // Convert the runtime's wall-clock start time to monotonic time.
    const startedAt = clock.monotonic() - Math.max(0, clock.now() - this.target.running.startedAt);
    const state = beginProbe(kind, probe, startedAt, clock.monotonic());
    const hasPassed = kind === "readiness" && startupProvesReadiness(this.target.container);
    this.schedule(kind, probe, hasPassed ? afterCheck(state, probe, true, clock.monotonic()) : state);
  }

  private schedule(kind: ProbeKind, probe: Probe, state: ProbeState): void {
    const { clock } = this.dependencies;
    this.states.set(kind, state);
    const delay = Math.max(0, state.nextAt - clock.monotonic());
    this.timers.set(
      kind,
      clock.after(delay, () => void this.check(kind, probe, state)),
    );
  }

  private async check(kind: ProbeKind, probe: Probe, state: ProbeState): Promise<void> {
    const { clock, cri, events, pauses } = this.dependencies;
    const { pod, container, running, ip } = this.target;
    const { signal } = this.stopping;
    const ports = probedPorts(pod, container);
    const result = await pauses.probe(this.uid, () =>
      check(probe, { cri, container, containerId: running.id, ip, ports, signal }),
    );
    if (signal.aborted || (this.isTerminating && kind !== "readiness")) return;
    if (result.isUnknown) return this.schedule(kind, probe, { ...state, nextAt: clock.monotonic() + RUNTIME_RETRY_MS });
    this.count(kind, result.ok);
    const name = `${kind[0]!.toUpperCase()}${kind.slice(1)} probe`;
    // A terminating container is expected to fail its probe.
    if (!result.ok && !this.isTerminating) {
      events.warning(pod, "Unhealthy", `${name} failed: ${result.message}`);
      const failure = { time: clock.now(), probe: kind, message: result.message };
      this.recentFailures = [...this.recentFailures, failure].slice(-KEPT_FAILURES);
    }
    if (result.warning !== undefined) events.warning(pod, "ProbeWarning", `${name} warning: ${result.warning}`);
    const next = afterCheck(state, probe, result.ok, clock.monotonic());
    if (kind !== "startup" || next.result === "unknown") {
      this.schedule(kind, probe, next);
    } else {
      this.states.set(kind, next);
      if (next.result === "success") {
        this.begin("readiness");
        this.begin("liveness");
      }
    }
    this.report();
  }

  private count(kind: ProbeKind, ok: boolean): void {
    const { pod, container } = this.target;
    const { namespace = "default", name } = pod.metadata;
    const tally = this.counts.get(kind) ?? {
      namespace,
      pod: name,
      uid: this.uid,
      container: container.name,
      kind,
      successful: 0,
      failed: 0,
    };
    tally[ok ? "successful" : "failed"] += 1;
    this.counts.set(kind, tally);
  }

  private report(): void {
    const { container, running } = this.target;
    const fact = { ...probeFact(container, [...this.states.values()]), ...(this.listens && { listens: true }) };
    const text = JSON.stringify(fact);
    if (text === this.reported) return;
    this.reported = text;
    this.actor.send({ type: "probe", containerId: running.id, fact, at: this.dependencies.clock.now() });
  }
}
