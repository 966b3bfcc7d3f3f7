/** Authorization attributes and decisions. */
import { TriremeError } from "@trireme/base";
import type { User } from "./user.ts";

/** The request attributes used for authorization. */
export interface Attributes {
  readonly verb: string;
  readonly group: string;
  readonly resource: string;
  readonly subresource?: string | undefined;
  readonly namespace?: string | undefined;
  /** Undefined for lists, and for creates, whose path has no name. */
  readonly name?: string | undefined;
  /** The node name in a list's field selector. */
  readonly nodeName?: string | undefined;
  /** The selectors of a list or watch. */
  readonly fieldSelector?: string | undefined;
  readonly labelSelector?: string | undefined;
}

/** An authorization decision. A denial's `reason` may be empty. */
export type Decision = { readonly allowed: true } | { readonly allowed: false; readonly reason: string };

/** Returns Kubernetes' message for a forbidden request. */
export function forbiddenMessage(user: User, attributes: Attributes, reason = ""): string {
  const groupResource = attributes.group === "" ? attributes.resource : `${attributes.resource}.${attributes.group}`;
  const subject = (attributes.name ?? "") === "" ? groupResource : `${groupResource} "${attributes.name}"`;
  const resource =
    (attributes.subresource ?? "") === "" ? attributes.resource : `${attributes.resource}/${attributes.subresource}`;
  const scope =
    attributes.namespace === undefined || attributes.namespace === ""
      ? "at the cluster scope"
      : `in the namespace "${attributes.namespace}"`;
  const problem = reason === "" ? "" : `: ${reason}`;
  return `${subject} is forbidden: User "${user.name}" cannot ${attributes.verb} resource "${resource}" in API group "${attributes.group}" ${scope}${problem}`;
}

/** Returns Kubernetes' error for a forbidden path. */
export function forbiddenPath(user: User, verb: string, path: string): TriremeError {
  return new TriremeError("Forbidden", `forbidden: User "${user.name}" cannot ${verb} path "${path}"`);
}

/** Returns the error for requests without credentials. */
export function unauthenticated(): TriremeError {
  const message = "Unauthorized: use a client certificate of the cluster's CA or a ServiceAccount token";
  return new TriremeError("Unauthorized", message);
}

/** Maps each leader election to the user that may hold its Lease and use its fencing token. */
const ELECTED: Readonly<Record<string, string>> = {
  scheduler: "system:kube-scheduler",
  controllers: "system:kube-controller-manager",
  relay: "system:trireme-relay",
};

export function mayUseFence(user: User, election: string): boolean {
  return ELECTED[election] === user.name;
}
