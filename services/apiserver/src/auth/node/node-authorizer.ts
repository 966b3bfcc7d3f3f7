/**
 * Kubernetes' node authorizer: an agent may access its own Node and Lease, its pods, and the configuration and secrets
 * that they reference.
 */
import type { PolicyRule } from "@trireme/api";
import { BACKUP_SECRET, PODS_WITH_ADDRESS, SETTINGS_CONFIGMAP } from "@trireme/contracts";
import { READ_VERBS, ruleAllows, ruleFor } from "../rbac/rules.ts";
import type { Attributes, Decision } from "../../request/policy.ts";
import type { NodeReferences } from "./node-graph.ts";

const NODE_LEASES = "kube-node-lease";

/** Lets components that serve metrics delegate authentication and authorization to the apiserver. */
export const DELEGATED_AUTH_RULES: readonly PolicyRule[] = [
  ruleFor("create", "authentication.k8s.io", "tokenreviews"),
  ruleFor("create", "authorization.k8s.io", "subjectaccessreviews"),
];

/** The maximum permissions of an agent. {@link authorizeNode} restricts them to the node's own objects. */
export const NODE_RULES: readonly PolicyRule[] = [
  // The service proxy, DNS and node drains need cluster-wide read access.
  ruleFor(READ_VERBS, "", "services", "nodes", "namespaces"),
  ruleFor(READ_VERBS, "discovery.k8s.io", "endpointslices"),
  ruleFor(READ_VERBS, "networking.k8s.io", "ingressclasses", "ingresses", "networkpolicies"),
  ruleFor(READ_VERBS, "", "pods"),
  ruleFor("patch update", "", "pods/status"),
  ruleFor("delete", "", "pods"),
  ruleFor("create patch update", "", "nodes"),
  ruleFor("patch update", "", "nodes/status"),
  ruleFor("create patch update", "", "events"),
  // A backup of a volume with standbys reads the lock. Kubernetes' nodes have this permission too.
  ruleFor("get", "", "endpoints"),
  ruleFor("get", "", "persistentvolumeclaims"),
  ruleFor("get patch update", "", "persistentvolumeclaims/status"),
  // A node also works on volumes without a pod. The NodeRestriction plugin checks the content of a patch.
  ruleFor(`${READ_VERBS} patch`, "", "persistentvolumes"),
  ruleFor("patch", "", "persistentvolumes/status"),
  ruleFor(READ_VERBS, "trireme.dev", "projectbackups"),
  ruleFor("update", "trireme.dev", "projectbackups/status"),
  ruleFor(READ_VERBS, "storage.k8s.io", "csidrivers"),
  ruleFor("create delete get patch update", "storage.k8s.io", "csinodes"),
  ruleFor("get", "storage.k8s.io", "volumeattachments"),
  ruleFor(READ_VERBS, "", "configmaps", "secrets"),
  ruleFor("create", "", "serviceaccounts/token"),
  ruleFor(READ_VERBS, "node.k8s.io", "runtimeclasses"),
  ruleFor(READ_VERBS, "trireme.dev", "pushedimages"),
  ruleFor(`${READ_VERBS} create delete patch update`, "coordination.k8s.io", "leases"),
  ruleFor("create get", "certificates.k8s.io", "certificatesigningrequests"),
  ...DELEGATED_AUTH_RULES,
];

export function authorizeNode(references: NodeReferences, node: string, attributes: Attributes): Decision {
  if (!NODE_RULES.some((rule) => ruleAllows(rule, attributes))) return { allowed: false, reason: "" };
  const refusal = refusalOf(references, node, attributes);
  return refusal === undefined ? { allowed: true } : { allowed: false, reason: refusal };
}

/** Returns the reason for denying the node's request, or undefined if it is allowed. */
function refusalOf(references: NodeReferences, node: string, attributes: Attributes): string | undefined {
  const { verb, name = "", namespace = "" } = attributes;
  switch (`${attributes.group}/${attributes.resource}`) {
    case "/configmaps":
    case "/secrets":
    case "/persistentvolumeclaims": {
      if (name === "") return "No Object name found";
      const kind = attributes.resource as "configmaps" | "secrets" | "persistentvolumeclaims";
      const is = (object: { namespace: string; name: string }): boolean =>
        namespace === object.namespace && name === object.name;
      if (kind === "configmaps" && is(SETTINGS_CONFIGMAP)) return undefined;
      if (kind === "secrets" && is(BACKUP_SECRET)) return "only servers read it";
      return references.isReferenced(node, kind, namespace, name) ? undefined : unrelated(node);
    }
    case "/serviceaccounts":
      return references.isReferenced(node, "serviceaccounts", namespace, name) ? undefined : unrelated(node);
    case "/nodes":
      // Create requests carry no name in the URL. The NodeRestriction plugin checks the object.
      if (["get", "list", "watch"].includes(verb) || name === node || (verb === "create" && name === ""))
        return undefined;
      return `node "${node}" is not allowed to modify node "${name}"`;
    case "/pods":
      if (verb !== "list" && verb !== "watch") return undefined;
      // Allowed because `viewFor` strips these pods down to their addresses, labels and named ports.
      if (attributes.fieldSelector === PODS_WITH_ADDRESS) return undefined;
      return attributes.nodeName === node ? undefined : "can only list/watch pods with spec.nodeName field selector";
    case "coordination.k8s.io/leases":
      if (namespace !== NODE_LEASES) return `can only access leases in the "${NODE_LEASES}" system namespace`;
      if (["get", "list", "watch"].includes(verb) || name === node || (verb === "create" && name === ""))
        return undefined;
      return "can only access node lease with the same name as the requesting node";
    case "storage.k8s.io/csinodes":
      if (name === node || (verb === "create" && name === "")) return undefined;
      return "can only access CSINode with the same name as the requesting node";
    case "storage.k8s.io/volumeattachments":
      // NotFound, unlike Forbidden, proves to a node that its volume was detached.
      return (references.nodeOfAttachment(name) ?? node) === node ? undefined : unrelated(node);
    default:
      return undefined;
  }
}

function unrelated(node: string): string {
  return `no relationship found between node '${node}' and this object`;
}
