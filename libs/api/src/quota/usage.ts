/** Usage of objects under ResourceQuotas, as in Kubernetes' quota evaluators. The apiserver and the controller use it. */
import { isPodTerminal } from "../pod-phase.ts";
import type { PersistentVolumeClaim, Pod, Service } from "../kinds.ts";
import { Quantity } from "../quantity.ts";
import type { KubeObject, Resource } from "../resource.ts";
import { groupResource } from "../resources.ts";
import { parseTime } from "../time.ts";
import { type Amounts, addAmounts, parseAmounts, podAmounts } from "./amounts.ts";

const ONE = Quantity.of(1);

/** Resources whose limits have a quota. */
const LIMITED = new Set(["cpu", "memory", "ephemeral-storage"]);

/** Kinds that quotas may also name without `count/`. Pods, Services and claims have more names. */
const PLAIN_NAMES = new Set(["configmaps", "secrets", "replicationcontrollers", "resourcequotas"]);

/** Returns the usage of an object by the names of a quota's `hard`. */
export function quotaUsage(resource: Pick<Resource, "group" | "resource">, object: KubeObject): Amounts {
  const name = groupResource(resource);
  const usage = new Map([[`count/${name}`, ONE]]);
  if (PLAIN_NAMES.has(name)) usage.set(name, ONE);
  if (name === "pods") return isPodTerminal(object as Pod) ? usage : addAmounts(usage, podUsage(object as Pod));
  if (name === "services") return addAmounts(usage, serviceUsage(object as Service));
  if (name === "persistentvolumeclaims") return addAmounts(usage, claimUsage(object as PersistentVolumeClaim));
  return usage;
}

/**
 * Returns the time at which a terminating pod stops counting against quotas, in milliseconds. Its node has then not
 * reported its end for another grace period.
 */
export function endOfQuotaUsage({ metadata }: Pod): number | undefined {
  const end = metadata.deletionTimestamp === undefined ? undefined : parseTime(metadata.deletionTimestamp);
  return end === undefined ? undefined : end + (metadata.deletionGracePeriodSeconds ?? 0) * 1000;
}

function podUsage(pod: Pod): Amounts {
  const usage = new Map([["pods", ONE]]);
  for (const [name, amount] of podAmounts(pod, "requests")) {
    usage.set(`requests.${name}`, amount);
    if (!name.includes("/")) usage.set(name, amount);
  }
  for (const [name, amount] of podAmounts(pod, "limits")) {
    if (LIMITED.has(name)) usage.set(`limits.${name}`, amount);
  }
  return usage;
}

function serviceUsage({ spec }: Service): Amounts {
  const ports = spec.ports ?? [];
  const balanced = spec.type === "LoadBalancer";
  const allocates = spec.type === "NodePort" || (balanced && spec.allocateLoadBalancerNodePorts !== false);
  const nodePorts = allocates ? ports : balanced ? ports.filter(({ nodePort }) => (nodePort ?? 0) !== 0) : [];
  return new Map([
    ["services", ONE],
    ["services.nodeports", Quantity.of(nodePorts.length)],
    ["services.loadbalancers", Quantity.of(balanced ? 1 : 0)],
  ]);
}

function claimUsage({ spec }: PersistentVolumeClaim): Amounts {
  const usage = new Map([["persistentvolumeclaims", ONE]]);
  const storage = parseAmounts(spec?.resources?.requests).get("storage");
  if (storage !== undefined) usage.set("requests.storage", storage);
  if (!spec?.storageClassName) return usage;
  const ofClass = [...usage].map(
    ([name, amount]) => [`${spec.storageClassName}.storageclass.storage.k8s.io/${name}`, amount] as const,
  );
  return new Map([...usage, ...ofClass]);
}

/** Names that each container of a pod must specify if a quota limits them. */
const MANDATORY = ["cpu", "limits.cpu", "limits.memory", "memory", "requests.cpu", "requests.memory"];

/** Returns Kubernetes' error if containers lack a request or limit that a quota with these names requires. */
export function missingQuotaAmounts(pod: Pod, hard: Amounts): string | undefined {
  const missing = MANDATORY.filter((name) => hard.has(name)).flatMap((name) => {
    const [part, key] = name.startsWith("limits.")
      ? (["limits", name.slice("limits.".length)] as const)
      : (["requests", name.replace("requests.", "")] as const);
    const containers = [...pod.spec.containers, ...(pod.spec.initContainers ?? [])]
      .filter(({ resources }) => !Object.hasOwn(resources?.[part] ?? {}, key))
      .map((container) => container.name);
    return containers.length === 0 ? [] : [`${name} for: ${containers.toSorted().join(",")}`];
  });
  return missing.length === 0 ? undefined : `must specify ${missing.join("; ")}`;
}
