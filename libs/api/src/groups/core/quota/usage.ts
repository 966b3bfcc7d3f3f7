/** Computes ResourceQuota usage like Kubernetes' quota evaluators. Shared by the apiserver and the controller. */
import { type KubeObject, type Resource, groupResource } from "../../../schema/resource.ts";
import { Quantity } from "../../../values/quantity.ts";
import { parseTime } from "../../../values/time.ts";
import { isPodTerminal } from "../pods/phase.ts";
import { withAccountedResources } from "../pods/resize.ts";
import type { Pod } from "../pods/schema.ts";
import type { Service } from "../services/schema.ts";
import type { PersistentVolumeClaim } from "../volumes/schema.ts";
import { type Amounts, addAmounts, parseAmounts, podAmounts } from "./amounts.ts";

const ONE = Quantity.of(1);

/** Resources that support a `limits.<name>` quota. */
const LIMITED = new Set(["cpu", "memory", "ephemeral-storage"]);

/** Resources whose object count quota may omit the `count/` prefix. Pods, Services and PVCs are handled separately. */
const PLAIN_NAMES = new Set(["configmaps", "secrets", "replicationcontrollers", "resourcequotas"]);

/** Returns an object's quota usage, keyed by the resource names used in `spec.hard`. */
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
 * Returns when a pod stuck in termination stops counting against quota, in epoch milliseconds: one grace period after
 * its deletionTimestamp.
 */
export function endOfQuotaUsage({ metadata }: Pod): number | undefined {
  const end = metadata.deletionTimestamp === undefined ? undefined : parseTime(metadata.deletionTimestamp);
  return end === undefined ? undefined : end + (metadata.deletionGracePeriodSeconds ?? 0) * 1000;
}

function podUsage(stored: Pod): Amounts {
  const pod = withAccountedResources(stored);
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

/** Resources that every container must specify if a quota constrains them. */
const MANDATORY = ["cpu", "limits.cpu", "limits.memory", "memory", "requests.cpu", "requests.memory"];

/** Returns an error message if a container omits a request or limit that `hard` constrains. */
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
