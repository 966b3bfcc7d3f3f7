/** Reduces the diagnosis of a service to one clause and one command. */
import { type Deployment, type KubeObject, PODS, isConditionTrue, resourceForKind } from "@trireme/api";
import { type Diagnosis, argumentFor, classifyPod, diagnose, inScopeOf, sh } from "@trireme/diagnosis";
import { faultOf } from "./evidence.ts";
import type { Context, Explanation } from "./facts.ts";
import { pinnedNodeOf, podState, volumesOf } from "./pod.ts";
import { type Service, isDatabase } from "./service.ts";
import { quoted } from "./text.ts";

/** Returns the words for a service in a sentence about its application. */
export function subjectOf(service: Service, services: readonly Service[]): string {
  if (services.length === 1) return "it";
  return isDatabase(service) && services.filter(isDatabase).length === 1 ? "its database" : service.name;
}

export function whyCommand(object: KubeObject): string {
  return inScopeOf(object, sh`tri why ${argumentFor(object)}`);
}

export function explain(context: Context, service: Service, subject: string): Explanation {
  const { culprit, shortfall, workload } = service;
  if (shortfall === undefined) return explainPods(context, service, subject);
  const reason = `${subject} ${shortfall.message}`;
  if (culprit === undefined) return { reason, fix: whyCommand(workload.object) };
  if (service.lostNode === undefined && classifyPod(culprit).reason === "Unschedulable")
    return { reason: `${reason}: a member has no node`, fix: whyCommand(workload.object) };
  const member = explainPods(context, service, "a member");
  return { ...member, reason: `${reason}: ${member.reason}` };
}

function explainPods(context: Context, service: Service, subject: string): Explanation {
  const { culprit, lostNode, shortfall, workload } = service;
  const why = whyCommand(workload.object);
  if (lostNode !== undefined) {
    const cause = `node/${lostNode}`;
    if (podState(context, culprit!) !== "unknown")
      return {
        reason: `${subject} ${service.state === "Down" || shortfall ? "was" : "had a replica"} on ${lostNode}`,
        fix: why,
        cause,
      };
    const fix = context.clusterAlerts.find(({ id }) => id === cause)?.fix ?? why;
    return { reason: `${subject} is on ${lostNode}, which has stopped reporting`, fix, cause };
  }
  const object = culprit ?? workload.object;
  const resource = culprit ? PODS : resourceForKind(object.apiVersion ?? "", object.kind!)!;
  const { claims, events, now, pods, replicaSets, volumes } = context;
  const facts = { claims, events, now, pods, replicaSets, volumes, nodes: [...context.nodes.values()] };
  const root = rootOf(diagnose(facts, resource, object));
  // Other details change over time, or name the objects of other tenants.
  const detail =
    root.reason === "NotScheduled" || root.reason === "CannotCreatePods" ? `: ${quoted(root.details[0])}` : "";
  const isOwn = !/^(?:persistentvolumeclaim|node)\//.test(root.object);
  const isUpdate = service.ready >= service.desired && isUpdating(workload.object as Deployment);
  const who = isUpdate ? `the new version of ${service.name}` : subject;
  const [fix] = root.fixes;
  return {
    reason: `${isOwn ? who : (root.subject ?? root.object)} ${root.message}${detail}`,
    fix: fix?.isComplete ? fix.command : why,
    cause: fullDiskOf(context, service),
  };
}

/** Returns the first service, preferably a database, with a pod or volume on a failing disk or a broken path. */
export function explainByMachine(context: Context, services: readonly Service[]) {
  const types = ["DiskFailing", "NetworkBroken"];
  const faults = context.clusterAlerts.filter(({ type }) => types.includes(type));
  if (faults.length === 0) return undefined;
  for (const service of services.toSorted((a, b) => Number(isDatabase(b)) - Number(isDatabase(a)))) {
    for (const pod of service.workload.pods) {
      const node = pod.spec.nodeName ?? volumesOf(context, pod).map(pinnedNodeOf).find(Boolean) ?? "";
      const fault = faultOf(faults, node, types);
      if (fault === undefined || ["completed", "ended"].includes(podState(context, pod))) continue;
      const reason = `${subjectOf(service, services)} runs on ${node}, and ${fault.summary}`;
      return { node, service, reason, fix: fault.fix, cause: fault.id };
    }
  }
  return undefined;
}

const rootOf = (diagnosis: Diagnosis): Diagnosis => (diagnosis.causes[0] ? rootOf(diagnosis.causes[0]) : diagnosis);

const isUpdating = ({ status }: Deployment): boolean => (status?.updatedReplicas ?? 0) < (status?.replicas ?? 0);

function fullDiskOf(context: Context, { culprit, workload }: Service): string | undefined {
  const homes = culprit ? volumesOf(context, culprit).map(pinnedNodeOf) : [];
  const name = [...homes, ...workload.pods.map(({ spec }) => spec.nodeName)].find((one) =>
    isConditionTrue(context.nodes.get(one ?? "")?.status, "DiskPressure"),
  );
  return name && `disk/${name}`;
}
