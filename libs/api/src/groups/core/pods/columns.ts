import { type Printer, headerOf, orNone, text, wide } from "../../../behavior/column.ts";
import { findCondition, isConditionTrue } from "../../../objects/conditions.ts";
import { ageCell, humanDuration } from "../../../values/age.ts";
import { parseTime } from "../../../values/time.ts";
import type { Pod } from "./schema.ts";
import type { ContainerStatus } from "./status-schema.ts";

/** The values behind a Pod's READY, STATUS and RESTARTS columns. Also used outside table output. */
export interface PodSummary {
  readonly ready: number;
  readonly total: number;
  /** The STATUS column: the phase, or a more specific reason. */
  readonly status: string;
  /** As `status`, but the cause of a failed pod precedes the exits of its containers. For Trireme's own views. */
  readonly outcome: string;
  readonly restarts: number;
  /** Time of the most recent container termination that led to a restart, in milliseconds since the epoch. */
  readonly lastRestart: number | undefined;
}

interface Restarts {
  count: number;
  last: number | undefined;
}

/** Summarizes a Pod like kubectl (kubernetes `printers.go` printPod). */
export function summarizePod(pod: Pod): PodSummary {
  const status = pod.status ?? {};
  let reason = status.reason || status.phase || "Unknown";
  if (findCondition(status, "PodScheduled")?.reason === "SchedulingGated") reason = "SchedulingGated";

  const sidecars = new Set(
    (pod.spec.initContainers ?? []).filter((c) => c.restartPolicy === "Always").map((c) => c.name),
  );
  const init = summarizeInit(pod, sidecars);
  if (init.reason !== undefined) reason = init.reason;
  let { ready } = init;
  let restarts = init.restarts;

  const initialized = isConditionTrue(status, "Initialized");
  if (init.reason === undefined || initialized) {
    restarts = init.sidecarRestarts;
    let running = false;
    let failure: string | undefined;
    // Iterate in reverse so that the first container's reason takes precedence.
    for (const container of (status.containerStatuses ?? []).toReversed()) {
      addRestarts(restarts, container);
      const { waiting, terminated } = container.state ?? {};
      if (waiting?.reason) reason = waiting.reason;
      else if (terminated) {
        reason = terminationReason(terminated);
        if (terminated.exitCode !== 0) failure = reason;
      } else if (container.ready && container.state?.running) {
        running = true;
        ready += 1;
      }
    }
    if (reason === "Completed")
      reason = running && isConditionTrue(status, "Ready") ? "Running" : (failure ?? (running ? "NotReady" : reason));
  }
  if (pod.metadata.deletionTimestamp !== undefined) {
    const terminal = status.phase === "Succeeded" || status.phase === "Failed";
    if (status.reason === "NodeLost") reason = "Unknown";
    else if (!terminal) reason = "Terminating";
  }
  const total = pod.spec.containers.length + sidecars.size;
  const outcome = status.phase === "Failed" ? status.reason || (reason === "Completed" ? "Failed" : reason) : reason;
  return { ready, total, status: reason, outcome, restarts: restarts.count, lastRestart: restarts.last };
}

function summarizeInit(pod: Pod, sidecars: ReadonlySet<string>) {
  const restarts: Restarts = { count: 0, last: undefined };
  const sidecarRestarts: Restarts = { count: 0, last: undefined };
  let ready = 0;
  for (const [index, container] of (pod.status?.initContainerStatuses ?? []).entries()) {
    addRestarts(restarts, container);
    const isSidecar = sidecars.has(container.name);
    if (isSidecar) addRestarts(sidecarRestarts, container);
    const { waiting, terminated } = container.state ?? {};
    if (terminated?.exitCode === 0) continue;
    if (isSidecar && container.started) {
      if (container.ready) ready += 1;
      continue;
    }
    let reason = `Init:${index}/${pod.spec.initContainers?.length ?? 0}`;
    if (terminated) reason = `Init:${terminationReason(terminated)}`;
    else if (waiting?.reason && waiting.reason !== "PodInitializing") reason = `Init:${waiting.reason}`;
    return { reason, ready, restarts, sidecarRestarts };
  }
  return { reason: undefined, ready, restarts, sidecarRestarts };
}

function terminationReason(terminated: { reason?: string; signal?: number; exitCode: number }): string {
  if (terminated.reason) return terminated.reason;
  return terminated.signal ? `Signal:${terminated.signal}` : `ExitCode:${terminated.exitCode}`;
}

function addRestarts(into: Restarts, container: ContainerStatus): void {
  into.count += container.restartCount;
  const finished = container.lastState?.terminated?.finishedAt;
  const at = finished === undefined ? undefined : parseTime(finished);
  if (at !== undefined && (into.last === undefined || at > into.last)) into.last = at;
}

function restartsCell({ restarts, lastRestart }: PodSummary) {
  if (restarts === 0 || lastRestart === undefined) return String(restarts);
  return (now: number) => `${restarts} (${humanDuration(now - lastRestart)} ago)`;
}

function readinessGates(pod: Pod): string {
  const gates = pod.spec.readinessGates ?? [];
  if (gates.length === 0) return "<none>";
  return `${gates.filter((gate) => isConditionTrue(pod.status, gate.conditionType)).length}/${gates.length}`;
}

interface PodView {
  readonly pod: Pod;
  readonly summary: PodSummary;
}

const COLUMNS = [
  { ...text<PodView>("Name", "Name of the Pod.", ({ pod }) => pod.metadata.name), format: "name" },
  text<PodView>("Ready", "Ready and total containers.", ({ summary: s }) => `${s.ready}/${s.total}`),
  text<PodView>("Status", "Status of the Pod.", ({ summary }) => summary.status),
  text<PodView>("Restarts", "Container restarts and the time since the last one.", ({ summary }) =>
    restartsCell(summary),
  ),
  text<PodView>("Age", "Time since creation.", ({ pod }) => ageCell(pod.metadata.creationTimestamp)),
  wide(
    text<PodView>("IP", "IP address of the Pod.", ({ pod }) =>
      orNone(pod.status?.podIPs?.[0]?.ip ?? pod.status?.podIP),
    ),
  ),
  wide(text<PodView>("Node", "Node of the Pod.", ({ pod }) => orNone(pod.spec.nodeName))),
  wide(
    text<PodView>("Nominated Node", "Node on which the Pod will run after preemption.", ({ pod }) =>
      orNone(pod.status?.nominatedNodeName),
    ),
  ),
  wide(text<PodView>("Readiness Gates", "True and total readiness gates.", ({ pod }) => readinessGates(pod))),
];

export const podPrinter: Printer = {
  columns: COLUMNS.map(headerOf),
  cells: (object) => {
    const view = { pod: object as Pod, summary: summarizePod(object as Pod) };
    return COLUMNS.map((column) => column.cell(view));
  },
};
