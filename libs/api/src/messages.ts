import { Binding, ComponentStatus, DeleteOptions, Eviction, Scale, Status, TokenRequest } from "./kinds.ts";
import { REVIEW_RESOURCES, apiVersionOf, resourceForKind } from "./resources.ts";
import type { Message } from "./schema/message.ts";

/** Kinds that are never stored. */
const OTHERS: readonly Message[] = [
  Binding,
  ComponentStatus,
  Eviction,
  Scale,
  Status,
  TokenRequest,
  ...REVIEW_RESOURCES.map((resource) => resource.schema),
];

/** Returns the schema of an apiVersion and kind, including those of subresources and options. */
export function messageForKind(apiVersion: string, kind: string): Message | undefined {
  const resource = resourceForKind(apiVersion, kind);
  if (resource !== undefined) return resource.schema;
  // Clients send options with the group-version of the resource in the path.
  if (kind === "DeleteOptions") return DeleteOptions;
  return OTHERS.find((message) => message.name === kind && apiVersionOf(message.kind!) === apiVersion);
}
