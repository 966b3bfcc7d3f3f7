import { type Pod, controllerOf, findCondition, isNodeReady } from "@trireme/api";
import { DEPENDS_ON, NAME_LABEL, SERVES_GATE, parseDependencies } from "@trireme/contracts";
import { claimNamesOf } from "@trireme/scheduling";
import { type Subject, diagnoseContainer, diagnoseExit } from "./container.ts";
import { type Diagnosis, healthy, problem } from "./diagnosis.ts";
import { type Facts, lastWarning, named } from "./facts.ts";
import { diagnoseFailover } from "./failover.ts";
import { changePod, complete, fixIn, sh } from "./fixes.ts";
import { lostVolumesOf } from "./lost-volume.ts";
import { diagnoseMounts } from "./mount.ts";
import { diagnoseNode } from "./node.ts";
import { classifyPod, deadlinesAt } from "./pod-state.ts";
import { diagnoseUnscheduled } from "./unscheduled.ts";

/** Maximum number of pods examined per object, and in total. Each may need a scheduling pass over all nodes. */
const MAX_PODS = 3;
const MAX_VISITED = 10;

/** Diagnoses the pods that do not work, reporting replicas in the same state once. `visited` breaks dependency cycles. */
export function diagnosePods(facts: Facts, pods: readonly Pod[], visited = new Set<Pod>()): Diagnosis[] {
  const failing = pods.filter((pod) => {
    const { state } = classifyPod(pod, deadlinesAt(facts.now));
    return state !== "completed" && (state !== "serving" || diagnoseMounts(facts, pod));
  });
  const current = failing.filter(({ metadata }) => metadata.deletionTimestamp === undefined);
  const groups = Map.groupBy(current.length > 0 ? current : failing, (pod) =>
    [controllerOf(pod)?.uid ?? pod.metadata.uid, pod.status?.phase, !pod.spec.nodeName].join(),
  );
  return [...groups.values()].slice(0, MAX_PODS).flatMap(([pod, ...others]) => {
    if (visited.has(pod!) || visited.size >= MAX_VISITED) return [];
    const diagnosis = diagnosePod(facts, pod!, visited.add(pod!));
    if (others.length === 0) return diagnosis;
    return { ...diagnosis, details: [...diagnosis.details, `other replicas in this phase: ${others.length}`] };
  });
}

export function diagnosePod(facts: Facts, pod: Pod, visited = new Set([pod])): Diagnosis {
  const { spec, status, metadata } = pod;
  const { state, reason, container } = classifyPod(pod, deadlinesAt(facts.now));
  if (state === "completed") return healthy(pod, "has completed");
  if (status?.phase === "Failed" && status.reason) {
    const fixes = [complete(fixIn(pod, "Delete it; a new pod replaces it", sh`tri delete pod ${metadata.name}`))];
    return problem(pod, `has failed (${status.reason}): ${status.message}`, { fixes });
  }
  if (!spec.nodeName) return diagnoseUnbound(facts, pod, visited);
  const node = named(facts.nodes, spec.nodeName);
  const lost = lostVolumesOf(facts, pod);
  const failover = lost.length > 0 ? undefined : diagnoseFailover(facts, pod);
  if (failover !== undefined) return failover;
  if (facts.nodes !== undefined && node === undefined) {
    if (lost.length > 0) return problem(pod, "is on a node that has been removed", { causes: lost });
    const fixes = [changePod(facts, pod, { description: "Let the scheduler choose", patch: { nodeName: null } })];
    return problem(pod, `is assigned to node ${spec.nodeName}, which does not exist`, { fixes });
  }
  if (node !== undefined && !isNodeReady(node)) {
    return problem(pod, "is on a node that is not ready", { causes: lost.length > 0 ? lost : [diagnoseNode(node)] });
  }
  const claims = claimNamesOf(pod).join(", ");
  if (node === undefined && claims !== "" && facts.now > Date.parse(metadata.deletionTimestamp ?? "")) {
    const fixes = [fixIn(pod, "For their backups, run this as an administrator", sh`tri why pod/${metadata.name}`)];
    return problem(pod, `does not terminate: ${spec.nodeName} may be down, with the volumes ${claims}`, { fixes });
  }
  if (metadata.deletionTimestamp !== undefined) {
    const details = [lastWarning(facts, pod, /^(?:VolumeConditionAbnormal|FailedUnmount)/i) ?? []].flat();
    return problem(pod, `is terminating; its grace period ends at ${metadata.deletionTimestamp}`, { details });
  }
  const unmounted = diagnoseMounts(facts, pod);
  if (unmounted !== undefined) return unmounted;
  if (state === "serving") return healthy(pod, `is ready on ${spec.nodeName}`);
  // Before the first report of its node, no container has a status.
  const subject = subjectsOf(facts, pod).find((one) => one.status === container);
  const exit = reason === "CrashLoop" && container?.ready ? container.lastState?.terminated : undefined;
  if (subject !== undefined) return exit ? diagnoseExit(subject, exit) : diagnoseContainer(subject);
  const gate = spec.readinessGates?.find((one) => findCondition(status, one.conditionType)?.status !== "True");
  if (gate === undefined) return problem(pod, "is about to become ready");
  if (gate.conditionType === SERVES_GATE)
    return problem(pod, "is not ready: the release has not verified its response");
  const description = "Install the controller that sets this condition, or remove the gate";
  return problem(pod, `is not ready: its readiness gate ${gate.conditionType} is not True`, {
    fixes: [changePod(facts, pod, { description, patch: { readinessGates: null } })],
  });
}

function diagnoseUnbound(facts: Facts, pod: Pod, visited: Set<Pod>): Diagnosis {
  const { schedulingGates: [gate] = [], schedulerName = "default-scheduler" } = pod.spec;
  if (gate?.name === DEPENDS_ON) return diagnoseDependencies(facts, pod, visited);
  if (gate !== undefined) {
    const command = sh`kubectl patch pod/${pod.metadata.name} -p ${{ spec: { schedulingGates: null } }}`;
    const fixes = [fixIn(pod, "Release this pod", command)];
    const forAll = { description: "Or remove the gate from all future pods", patch: { schedulingGates: null } };
    if (controllerOf(pod) !== undefined) fixes.push(changePod(facts, pod, forAll));
    return problem(pod, `is held by the scheduling gate ${gate.name}`, { fixes });
  }
  if (schedulerName === "default-scheduler") return diagnoseUnscheduled(facts, pod);
  const fixes = [changePod(facts, pod, { description: "Use the default scheduler", patch: { schedulerName: null } })];
  return problem(pod, `is waiting for the scheduler "${schedulerName}", which has not assigned it a node`, { fixes });
}

function diagnoseDependencies(facts: Facts, pod: Pod, visited: Set<Pod>): Diagnosis {
  const services = new Set(parseDependencies(pod.metadata.annotations?.[DEPENDS_ON] ?? "")?.map((one) => one.service));
  const pods = facts.pods?.filter(({ metadata }) => services.has(metadata.labels?.[NAME_LABEL] ?? "")) ?? [];
  const causes = diagnosePods(facts, pods, visited);
  const fixes = causes.length > 0 ? [] : [fixIn(pod, "Check these services", "tri why")];
  return problem(pod, `is waiting for the services that it depends on: ${[...services].join(", ")}`, { causes, fixes });
}

/** Returns the containers in the order in which they start. */
function subjectsOf(facts: Facts, pod: Pod): Subject[] {
  const { initContainers = [], containers } = pod.spec;
  const statuses = [...(pod.status?.initContainerStatuses ?? []), ...(pod.status?.containerStatuses ?? [])];
  const byName = new Map(statuses.map((status) => [status.name, status]));
  return [...initContainers, ...containers].map((container, i) => {
    return { facts, pod, container, status: byName.get(container.name), isInit: i < initContainers.length };
  });
}
