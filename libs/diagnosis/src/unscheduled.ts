import { POD_TEMPLATE_HASH, type Pod, findCondition } from "@trireme/api";
import { isComposeService } from "@trireme/contracts";
import {
  type NodeExplanation,
  type Remedy,
  claimNamesOf,
  conditionOfTaint,
  explainScheduling,
  isEphemeralClaim,
} from "@trireme/scheduling";
import { diagnoseClaim } from "./claim.ts";
import { type Diagnosis, type Fix, problem } from "./diagnosis.ts";
import { type Facts, named } from "./facts.ts";
import { lostWritersOf } from "./failover.ts";
import { fixIn, sh, workloadOf } from "./fixes.ts";
import { schedulingCause } from "./foreign-text.ts";
import { diagnoseNode } from "./node.ts";
import { ADD_FIRST_NODE, fixOf, isSetByNode, obstacleOf } from "./remedies.ts";
import { diagnoseLackOfRoom, lackOfRoom } from "./room.ts";

/** Maximum number of nodes listed for a pod, beginning with those that need the smallest change. */
const MAX_NODES = 20;

/** Explains why a pod without scheduling gates has no node. */
export function diagnoseUnscheduled(facts: Facts, pod: Pod): Diagnosis {
  const causes = [...claimProblems(facts, pod), ...lostWritersOf(facts, pod)];
  if (causes.length > 0) return problem(pod, "is waiting for a volume", { causes });
  const lack = lackOfRoom(facts, pod);
  if (lack !== undefined) return diagnoseLackOfRoom(pod, lack);
  const { nodes, cluster } = facts;
  if (cluster === undefined) {
    const command = sh`tri why pod/${pod.metadata.name}`;
    const fixes = [fixIn(pod, "For the details of each node, run this as an administrator", command)];
    const message = findCondition(pod.status, "PodScheduled")?.message ?? "the scheduler has not reported a reason";
    return problem(pod, "is not scheduled", { reason: "NotScheduled", details: [schedulingCause(message)], fixes });
  }
  const explanations = explainScheduling(cluster, pod).nodes.toSorted(
    (a, b) => Number(isUnwanted(a)) - Number(isUnwanted(b)) || Number(isExcluded(a)) - Number(isExcluded(b)),
  );
  const [best] = explanations;
  if (best === undefined)
    return problem(pod, "does not fit on any node: the cluster has none", { fixes: ADD_FIRST_NODE });
  if (best.failures.length === 0) return problem(pod, `fits on ${best.node} and is about to be scheduled`);
  if (pod.status?.nominatedNodeName) {
    return problem(pod, `is waiting for pods of lower priority to leave ${pod.status.nominatedNodeName}`);
  }
  const fixesOn = (one: NodeExplanation): Fix[] =>
    remediesOf(one).flatMap((remedy) => (hasFix(remedy) ? fixOf(facts, pod, one.node, remedy) : []));
  const details = explanations.slice(0, MAX_NODES).map((one) => {
    const original = one.failures[0]?.reasons.join(", ") ?? "";
    const reasons = (isComposeService(pod) ? schedulingCause(original) : original)
      .replaceAll("node(s) ", "")
      .replace(/^were /, "");
    return [
      `${one.node}: ${reasons}`,
      ...fixesOn(one).map(({ description }) => description.replace(/ \(.*\)$/, "")),
    ].join(". ");
  });
  if (explanations.length > MAX_NODES) details.push(`and ${explanations.length - MAX_NODES} more nodes`);
  const obstacles = new Set(remediesOf(best).map((remedy) => obstacleOf(best.node, remedy)));
  const isTied = explanations.length > 1 && explanations.every((one) => isExcluded(one) === (one !== best));
  const summary = [...(isTied ? [`it can only run on ${best.node}`] : []), ...obstacles].join("; ");
  return problem(pod, `does not fit on any node: ${summary}`, {
    details,
    causes: remediesOf(best).some(isNodeFault) ? [diagnoseNode(named(nodes, best.node)!)] : [],
    fixes: tooManyReplicas(facts, pod, best) ?? fixesOn(best),
  });
}

function claimProblems(facts: Facts, pod: Pod): Diagnosis[] {
  if (facts.claims === undefined) return [];
  return claimNamesOf(pod).flatMap((name) => {
    const claim = named(facts.claims, name);
    if (claim !== undefined) return [diagnoseClaim(facts, claim) ?? []].flat().filter(({ healthy }) => !healthy);
    // A claim that the user creates would not belong to the pod.
    if (isEphemeralClaim(pod, name)) return [];
    const spec = { accessModes: ["ReadWriteOnce"], resources: { requests: { storage: "1Gi" } } };
    const missing = { apiVersion: "v1", kind: "PersistentVolumeClaim", metadata: { name }, spec };
    const fixes = [
      fixIn(pod, "Create an empty claim, with the size that you need", sh`echo ${missing} | kubectl create -f -`),
    ];
    return [problem(missing, "does not exist", { fixes })];
  });
}

/**
 * Returns the fixes for replicas that exclude each other. A changed template would not help, because the anti-affinity
 * of the running replicas also excludes the new ones.
 */
function tooManyReplicas(facts: Facts, pod: Pod, best: NodeExplanation): Fix[] | undefined {
  const workload = workloadOf(facts, pod);
  const running = (facts.pods ?? []).filter((other) => other.spec.nodeName && workloadOf(facts, other) === workload);
  const keys = new Set(running.map(({ metadata }) => `${metadata.namespace}/${metadata.name}`));
  const isSibling = (remedy: Remedy): boolean =>
    remedy.type === "separate" && remedy.pods.every((key) => keys.has(key));
  if (!remediesOf(best).every(isSibling)) return undefined;
  const hashOf = ({ metadata }: Pod): string | undefined => metadata.labels?.[POD_TEMPLATE_HASH];
  if (running.some((other) => hashOf(other) !== hashOf(pod))) {
    const patch = { spec: { strategy: { rollingUpdate: { maxUnavailable: 1 } } } };
    const description = "The replicas exclude each other, so let the rollout stop an old pod first";
    return [fixIn(pod, description, sh`kubectl patch ${workload} -p ${patch}`)];
  }
  const description = `The replicas exclude each other, and only ${running.length} fit. Add a node, or run fewer`;
  const target = isComposeService(pod) ? workload.split("/")[1] : workload;
  return [fixIn(pod, description, sh`tri scale ${target} --replicas ${running.length}`)];
}

/** No other change lets a member of a database run on the node of another. */
function remediesOf({ failures }: NodeExplanation): Remedy[] {
  const all = failures.flatMap(({ remedies }) => remedies);
  const decisive = all.filter(({ type }) => type === "useOwnNode");
  return decisive.length > 0 ? decisive : all;
}

const hasFix = (remedy: Remedy): boolean => (remedy.type === "useOwnNode" ? !remedy.own : !isNodeFault(remedy));

/** Whether the node is ruled out because the pod is tied to other nodes by name, architecture or local volume. */
function isExcluded(explanation: NodeExplanation): boolean {
  return (
    isUnwanted(explanation) ||
    remediesOf(explanation).some(({ type }) => type === "moveVolume" || type === "useOwnNode")
  );
}

/** Whether the pod's own spec rules out the node. A volume follows the spec, not the reverse. */
function isUnwanted(explanation: NodeExplanation): boolean {
  return remediesOf(explanation).some((remedy) =>
    remedy.type === "labelNode" ? isSetByNode(remedy.requirement) : remedy.type === "unpin",
  );
}

/** Whether a remedy would tolerate the taint of an unhealthy node. Such a node needs repair instead. */
function isNodeFault(remedy: Remedy): boolean {
  return remedy.type === "tolerate" && conditionOfTaint(remedy.taint) !== undefined;
}
