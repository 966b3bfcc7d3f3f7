/** The descriptions that `kubectl explain` shows. `./tri` extracts those of Kubernetes into `gen/`. */
import type { Message } from "@trireme/api";
import { descriptions } from "./gen/descriptions.ts";
import { TRIREME_DESCRIPTIONS } from "./own-descriptions.ts";
import { VOLUME_DESCRIPTIONS } from "./volume-descriptions.ts";

/** Descriptions of the types and fields that the published package lacks. */
const OWN: Readonly<Record<string, string>> = {
  ...TRIREME_DESCRIPTIONS,
  ...VOLUME_DESCRIPTIONS,
  ContainerMetrics: "Current resource usage of a container.",
  "ContainerMetrics.name": "Name of the container.",
  "ContainerMetrics.usage": "CPU and memory usage.",
  NodeMetrics: "Current resource usage of a node.",
  "NodeMetrics.timestamp": "Time of the sample.",
  "NodeMetrics.window": "Period over which CPU usage is averaged.",
  "NodeMetrics.usage": "CPU and memory usage.",
  PodMetrics: "Current resource usage of a Pod.",
  "PodMetrics.timestamp": "Time of the sample.",
  "PodMetrics.window": "Period over which CPU usage is averaged.",
  "PodMetrics.containers": "Usage of each container.",
  "CustomResourceValidation.openAPIV3Schema": "OpenAPI v3 schema for validation and pruning.",
  "HTTPGetAction.port": "Port: a number or the name of a container port.",
  "TCPSocketAction.port": "Port: a number or the name of a container port.",
  "NetworkPolicyPort.port": "Number or name of the port. Default: all ports.",
  "ServicePort.targetPort": "Port of the Pods: a number or the name of a container port. Default: the value of port.",
  "PodDisruptionBudgetSpec.minAvailable": "Minimum number or percentage of healthy Pods.",
  "PodDisruptionBudgetSpec.maxUnavailable": "Maximum number or percentage of unavailable Pods. Excludes minAvailable.",
  "RollingUpdateDaemonSet.maxUnavailable":
    "Maximum number or percentage of nodes without an available Pod. Default: 1.",
  "RollingUpdateDaemonSet.maxSurge": "Maximum number or percentage of nodes with an old and a new Pod. Default: 0.",
  "RollingUpdateDeployment.maxUnavailable":
    "Maximum number or percentage of unavailable Pods, rounded down. Default: 25%.",
  "RollingUpdateDeployment.maxSurge": "Maximum number or percentage of Pods above replicas, rounded up. Default: 25%.",
  "RollingUpdateStatefulSetStrategy.maxUnavailable": "Maximum number or percentage of unavailable Pods. Default: 1.",
};

/** Kinds that are stored but have no effect, contrary to Kubernetes' description. */
const STORED_ONLY: ReadonlySet<string> = new Set([
  "CSIDriver",
  "CSIStorageCapacity",
  "VolumeAttachment",
  "VolumeAttributesClass",
  "DeviceClass",
  "ResourceClaim",
  "ResourceClaimTemplate",
  "ResourceSlice",
  "FlowSchema",
  "PriorityLevelConfiguration",
]);

/** Created on first use, since most servers never send an OpenAPI document. */
let published: ReturnType<typeof descriptions> | undefined;

/** Returns the name that a message has among `models`, such as `V1Pod` or `CoreV1Event`. */
export function modelName(message: Message, models: object): string | undefined {
  const [group, version] = message.package
    .split(".")
    .slice(-2)
    .map((part) => part.charAt(0).toUpperCase() + part.slice(1));
  return [`${group}${version}${message.name}`, `${version}${message.name}`].find((name) => Object.hasOwn(models, name));
}

function publishedFor(message: Message): ReturnType<typeof descriptions>[string] | undefined {
  published ??= descriptions();
  return published[modelName(message, published) ?? ""];
}

/** Returns the description of a type. */
export function describeMessage(message: Message): string | undefined {
  const about = OWN[message.name] ?? (publishedFor(message)?.about || undefined);
  const isStoredOnly = message.kind !== undefined && STORED_ONLY.has(message.name);
  return isStoredOnly ? `${about}\n\nTrireme stores these objects, but they have no effect.` : about;
}

/** Returns the description of a field. The package has none for fields whose type is a message: these get the type's. */
export function describeField(message: Message, field: string): string | undefined {
  const own = OWN[`${message.name}.${field}`] ?? publishedFor(message)?.fields[field];
  if (own !== undefined) return own;
  const { of } = message.fields[field]!.definition;
  if (typeof of !== "string") return describeMessage(of);
  // The kinds of the metrics API have the same `apiVersion` and `kind` as all others.
  return field === "apiVersion" || field === "kind" ? published!["V1Pod"]!.fields[field] : undefined;
}
