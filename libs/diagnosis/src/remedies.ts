import { type Container, HOSTNAME_LABEL, type NodeSelectorRequirement, type Pod, type Taint } from "@trireme/api";
import { budgetCommand, formatBudget } from "@trireme/contracts";
import { type Remedy, amountsOf, conditionOfTaint } from "@trireme/scheduling";
import { type Fix, formatAmount } from "./diagnosis.ts";
import type { Facts } from "./facts.ts";
import { changePod, complete, containerPatch, fixIn, sh } from "./fixes.ts";
import { uncordon } from "./node.ts";

export const ADD_NODE: Fix = {
  description: "Add a node (this creates its join token)",
  command: "tri cluster token create",
};

/** The fixes for a cluster without nodes, such as a server that was installed without `--with-node`. */
export const ADD_FIRST_NODE: readonly Fix[] = [
  { description: "To run pods on a server, run there as root", command: "tri server --with-node --install" },
  { ...ADD_NODE, description: "Or join another machine as a node (this creates its join token)" },
];

/** Returns the fix that applies one of the scheduler's remedies for a pod on a node. */
export function fixOf(facts: Facts, pod: Pod, node: string, remedy: Remedy): Fix {
  const change = (description: string, patch: object): Fix => changePod(facts, pod, { description, patch });
  switch (remedy.type) {
    case "uncordon":
      return uncordon(node);
    case "tolerate": {
      const { key, value, effect } = remedy.taint;
      const tolerations = [...ownTolerations(pod), { key, value, effect }];
      return change(`Tolerate the taint ${formatTaint(remedy.taint)}`, { tolerations });
    }
    case "labelNode":
      if (!isSetByNode(remedy.requirement)) return labelNode(node, remedy.requirement);
      return changePod(facts, pod, {
        description: `Remove the constraint on ${remedy.requirement.key}`,
        patch: withoutNodeConstraint(pod, remedy.requirement),
        ...(remedy.requirement.key === HOSTNAME_LABEL && { composeKey: "deploy.placement" }),
      });
    case "unpin":
      return change("Remove the node affinity", { affinity: { nodeAffinity: null } });
    case "freePort": {
      const isTaken = ({ hostPort }: { hostPort?: number | undefined }): boolean => hostPort === remedy.port;
      const container = containersOf(pod).find(({ ports }) => ports?.some(isTaken)) ?? pod.spec.containers[0]!;
      const ports = container.ports?.filter(isTaken).map(({ containerPort }) => ({ containerPort, hostPort: null }));
      const description = `Remove host port ${remedy.port}`;
      return change(description, containerPatch(pod, container, { ports }));
    }
    case "reduceRequest":
      return reduceRequest(facts, pod, remedy);
    case "raiseBudget":
      return {
        description: `Request less ${remedy.resource}, or have an administrator raise the budget`,
        command: budgetCommand(remedy.project, remedy.resource),
      };
    case "releaseClaim":
      return deletePod(pod, `Stop ${listOf(remedy.pods)}`, remedy.pods);
    case "reduceVolumes":
    case "useOwnNode":
      return ADD_NODE;
    case "provideVolume":
      return { description: `Create the volume ${remedy.claim}`, command: "tri apply -f FILE" };
    case "moveVolume":
      return fixIn(pod, `Move the volume ${remedy.claim}`, sh`tri volume move ${remedy.claim} --to ${node}`);
    case "raiseMaxSkew":
      return change(`Raise maxSkew for ${remedy.topologyKey} from ${remedy.from} to ${remedy.to}`, {
        topologySpreadConstraints: [{ topologyKey: remedy.topologyKey, maxSkew: remedy.to }],
      });
    case "colocate":
      return change("Start such a pod, or make the affinity a preference", preferred(pod, "podAffinity"));
    case "separate":
      if (remedy.declaredBy === "existingPods") return ADD_NODE;
      return change("Make the anti-affinity a preference", preferred(pod, "podAntiAffinity"));
  }
}

/** Returns a plain-language reason why a pod cannot run on a node. */
export function obstacleOf(node: string, remedy: Remedy): string {
  switch (remedy.type) {
    case "uncordon":
      return `${node} is cordoned`;
    case "tolerate": {
      const condition = conditionOfTaint(remedy.taint);
      if (condition !== undefined) return `${node} takes no new pods (${condition})`;
      return `${node} has the taint ${formatTaint(remedy.taint)}`;
    }
    case "labelNode": {
      const { key, operator, values = [] } = remedy.requirement;
      const condition = operator === "In" ? `=${values.join(" or ")}` : ` (${[operator, ...values].join(" ")})`;
      return `it requires the node label ${key}${condition}`;
    }
    case "unpin":
      return `its node affinity excludes ${node}`;
    case "freePort":
      return `${listOf(remedy.pods)} uses host port ${remedy.port} on ${node}`;
    case "reduceRequest": {
      const [requested, free] = [remedy.requested, remedy.free].map((n) =>
        formatAmount(remedy.resource, Math.max(0, n)),
      );
      return `it requests ${requested} of ${remedy.resource}, and ${node} has ${free} free`;
    }
    case "raiseBudget": {
      const [requested, free] = [remedy.requested, remedy.free].map((n) => formatBudget(remedy.resource, n));
      return `it requests ${requested} of ${remedy.resource}, and its project's budget has ${free} left on ${node}`;
    }
    case "releaseClaim":
      return `${listOf(remedy.pods)} uses the volume ${remedy.claim}, which allows only one pod or node`;
    case "reduceVolumes":
      return `${node} is at its limit of ${remedy.limit} volumes of ${remedy.driver}`;
    case "provideVolume":
      return `the volume ${remedy.claim} is not available on ${node}`;
    case "moveVolume":
      return `the volume ${remedy.claim} is on another node`;
    case "useOwnNode":
      return remedy.own ? `its data is on ${remedy.own}` : "each member of its database needs a node of its own";
    case "raiseMaxSkew":
      return `its replicas would be spread too unevenly over ${remedy.topologyKey}`;
    case "colocate":
      return `it must run next to a pod with ${remedy.selector}, and there is none`;
    case "separate":
      return `it must run apart from ${listOf(remedy.pods)}`;
  }
}

/** Whether a label describes the machine itself, such as its architecture, and must not be changed. */
export function isSetByNode({ key }: NodeSelectorRequirement): boolean {
  return key.startsWith("kubernetes.io/");
}

function labelNode(node: string, { key, operator, values = [] }: NodeSelectorRequirement): Fix {
  const isExcluded = operator === "NotIn" || operator === "DoesNotExist";
  const label = isExcluded ? `${key}-` : `${key}=${operator === "In" ? values[0] : "VALUE"}`;
  const description = isExcluded
    ? `Remove the label ${key} from ${node}`
    : `If ${node} qualifies, label it with ${label}`;
  return { description, command: sh`kubectl label node ${node} ${label} --overwrite` };
}

function withoutNodeConstraint({ spec }: Pod, { key }: NodeSelectorRequirement): object {
  const isSelector = spec.nodeSelector?.[key] !== undefined;
  return isSelector ? { nodeSelector: { [key]: null } } : { affinity: { nodeAffinity: null } };
}

function reduceRequest(facts: Facts, pod: Pod, remedy: Remedy & { type: "reduceRequest" }): Fix {
  const { resource, by } = remedy;
  const requestOf = ({ resources }: Container): number => amountsOf(resources?.requests)[resource] ?? 0;
  const largest = containersOf(pod).toSorted((a, b) => requestOf(b) - requestOf(a))[0]!;
  if (requestOf(largest) <= by) return ADD_NODE;
  const amount = { [resource]: formatAmount(resource, requestOf(largest) - by) };
  // The limit of an extended resource must equal its request.
  const resources = { requests: amount, ...(resource.includes("/") && { limits: amount }) };
  return changePod(facts, pod, {
    description: `Request at least ${formatAmount(resource, by, Math.ceil)} less ${resource}`,
    patch: containerPatch(pod, largest, { resources }),
    composeKey: "deploy.resources",
  });
}

/** Returns the patch that turns required terms into preferred ones. */
function preferred(pod: Pod, field: "podAffinity" | "podAntiAffinity"): object {
  const {
    requiredDuringSchedulingIgnoredDuringExecution: required = [],
    preferredDuringSchedulingIgnoredDuringExecution: others = [],
  } = pod.spec.affinity?.[field] ?? {};
  const terms = {
    requiredDuringSchedulingIgnoredDuringExecution: null,
    preferredDuringSchedulingIgnoredDuringExecution: [
      ...others,
      ...required.map((podAffinityTerm) => ({ weight: 100, podAffinityTerm })),
    ],
  };
  return { affinity: { [field]: terms } };
}

/** Pods that share a claim are in one namespace. */
function deletePod(waiting: Pod, description: string, [first = ""]: readonly string[]): Fix {
  return complete(fixIn(waiting, description, sh`tri delete pod ${first.split("/")[1]}`));
}

/** Omits the tolerations that admission adds. */
function ownTolerations({ spec }: Pod): object[] {
  return (
    spec.tolerations?.filter(({ key }) => !/^node\.kubernetes\.io\/(not-ready|unreachable)$/.test(key ?? "")) ?? []
  );
}

const containersOf = ({ spec }: Pod): Container[] => [...spec.containers, ...(spec.initContainers ?? [])];
const formatTaint = ({ key, value, effect }: Taint): string => `${key}${value ? `=${value}` : ""}:${effect}`;
const listOf = (pods: readonly string[]): string =>
  `pod ${pods[0]}${pods.length > 1 ? ` (and ${pods.length - 1} more)` : ""}`;
