import {
  Binding,
  ComponentStatus,
  DeleteOptions,
  Eviction,
  type Message,
  NodeMetrics,
  PodMetrics,
  REVIEW_RESOURCES,
  Scale,
  Status,
  TokenRequest,
  apiVersionOf,
  resourceForKind,
} from "@trireme/api";

/** Kinds that are never stored. */
const OTHERS: readonly Message[] = [
  Binding,
  ComponentStatus,
  Eviction,
  NodeMetrics,
  PodMetrics,
  Scale,
  Status,
  TokenRequest,
  ...REVIEW_RESOURCES.map((resource) => resource.schema),
];

/** Looks up a schema by apiVersion and kind. Includes subresource and request option kinds. */
export function messageForKind(apiVersion: string, kind: string): Message | undefined {
  const resource = resourceForKind(apiVersion, kind);
  if (resource !== undefined) return resource.schema;
  // Ignore apiVersion here: clients send DeleteOptions with the target resource's apiVersion.
  if (kind === "DeleteOptions") return DeleteOptions;
  return OTHERS.find((message) => message.name === kind && apiVersionOf(message.kind!) === apiVersion);
}
