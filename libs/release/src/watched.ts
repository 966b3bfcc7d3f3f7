/** Describes the services that a wait follows, for the status of a Project and for the terminal. */
import { type KubeObject, type ProjectProblem, type ProjectService, podSpecOf } from "@trireme/api";
import { isFromManifest } from "@trireme/compose";
import { isReleased } from "@trireme/contracts";
import { runtimeFailure } from "@trireme/diagnosis";
import { isProbing } from "./states/table.ts";
import { type Watched, missedCrash } from "./verdict.ts";

/** How much of a log to request. The cause of a crash often precedes a stack trace. */
export const LOG_QUERY = "tailLines=40&limitBytes=65536";
const SHOWN_LINES = 6;
const MAX_LINE_LENGTH = 300;
const MAX_MESSAGE_LENGTH = 2000;
/** Interval between reads of a container's log. No log line is shown for a container that starts faster. */
const LOG_INTERVAL_MS = 3_000;

/** Returns the path of the log of a service that is not ready, if it is due. */
export function dueLogPath(service: Watched, now: number): string | undefined {
  const { workload, state, memory: { logDueAt = Infinity } = {} } = service;
  const crash = missedCrash(service);
  const { container, phase } = crash ?? state;
  // The log of a failing service is always read, because a rollback deletes the pod.
  if (container?.hasLog !== true || (now < logDueAt && phase !== "failing")) return undefined;
  const pod = `/api/v1/namespaces/${workload.metadata.namespace}/pods/${container.pod}`;
  return `${pod}/log?container=${container.name}&${LOG_QUERY}${crash ? "&previous=true" : ""}`;
}

/** Records a read of the log. `text` is undefined if none was due, or if it has failed. */
export function withLog<T extends Watched>(service: T, text: string | undefined, now: number): T {
  if ((missedCrash(service) ?? service.state).container?.hasLog !== true) return service;
  const { logDueAt = 0 } = service.memory ?? {};
  const memory = { ...service.memory, logDueAt: now < logDueAt ? logDueAt : now + LOG_INTERVAL_MS };
  const lines = (text ?? "").split("\n").flatMap((one) => (one.trim() ? shownLine(one) : []));
  if (lines.length === 0) return { ...service, memory };
  const firstError = lines.slice(0, -SHOWN_LINES).find((line) => /error|exception|fatal|panic/i.test(line));
  const log = [...(firstError === undefined ? [] : [firstError, "..."]), ...lines.slice(-SHOWN_LINES)];
  const isNew = service.log !== undefined && service.log.join("\n") !== log.join("\n");
  return { ...service, log, memory: isNew ? { ...memory, loggedAt: now } : memory };
}

/** Removes colours, and the characters with which a container's output could control a terminal. */
function shownLine(text: string, maxLength = MAX_LINE_LENGTH): string {
  const plain = text.replaceAll(/\p{Cc}\[[\d;?]*[A-Za-z]/gu, "").replaceAll(/\p{Cc}/gu, " ");
  return plain.slice(0, maxLength).toWellFormed();
}

export function serviceStatus({ workload, state, log }: Watched): ProjectService {
  const { phase, ready, desired, status } = state;
  const line = state.container && log?.at(-1);
  const identity = { name: workload.metadata.name, kind: workload.kind ?? "" };
  return { ...identity, phase, ready, desired, status: shownLine(status), ...(line && { log: line }) };
}

/** `isLate` is set after the timeout, and `isUndone` if a rollback deletes the failed pods. */
export function serviceProblem(
  { workload, state, log = [] }: Watched,
  isLate: boolean,
  isUndone: boolean,
): ProjectProblem {
  const { container, failure, status } = state;
  const { kind = "", metadata } = workload;
  const { name, namespace } = metadata;
  const id = runtimeFailure(log.at(-1)) === "WrongArchitecture" ? "wrong-architecture" : (failure?.id ?? "not-ready");
  const tail =
    log.length > 1
      ? ["last log lines:", ...log.map((line) => `  ${line}`)]
      : log.map((line) => `last log line: ${line}`);
  const goal = kind === "Job" ? "complete" : "start";
  const message = [`${name} did not ${goal}: ${shownLine(status, MAX_MESSAGE_LENGTH)}`, ...tail].join("\n");
  if (id !== "not-ready") return { id, message, kind, name, field: imageField(workload, container?.name) };
  const why = isUndone ? "" : `see \`tri why ${name} -p ${namespace}\`; then `;
  if (isFromManifest(workload) || (!isReleased(workload) && state.startMs === undefined)) {
    const fix = state.fix ?? `${why}correct the manifest${isLate ? " or raise the timeout," : ""} and deploy it again`;
    return { id, message, kind, name, field: "metadata.name", fix };
  }
  const usual = `${why}correct the service and run \`tri up\` again`;
  const isSlow = isProbing(state) && state.startMs !== undefined;
  const fix = state.composeFix ?? state.fix ?? (isSlow ? slowStartFix(isLate) : usual);
  return { id, message, kind, name, field: "metadata.name", fix };
}

function imageField(workload: KubeObject, container: string | undefined): string {
  const [field = "metadata.name"] = (["containers", "initContainers"] as const).flatMap((list) =>
    (podSpecOf(workload)?.[list] ?? []).flatMap(({ name }, i) =>
      name === container ? [`spec.template.spec.${list}[${i}].image`] : [],
    ),
  );
  return field;
}

function slowStartFix(isLate: boolean): string {
  return `correct the service, or raise ${isLate ? "--timeout" : "healthcheck.start_period"} if it only needs more time`;
}
