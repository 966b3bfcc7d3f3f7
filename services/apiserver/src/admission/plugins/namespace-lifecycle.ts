import { type KubeObject, NAMESPACES, type Resource, groupResource } from "@trireme/api";
import { TriremeError } from "@trireme/base";
import type { AdmissionRequest } from "../../registry/admission.ts";
import { forbidden } from "../../registry/errors.ts";
import { type AdmissionPlugin, isCore } from "../plugin.ts";

/** Namespaces that cannot be deleted. Unlike in Kubernetes, this includes `kube-node-lease`. */
const SYSTEM_NAMESPACES = new Set(["default", "kube-system", "kube-public", "kube-node-lease"]);

/** Rejects creates in missing and terminating namespaces, and the deletion of system namespaces. */
export const namespaceLifecycle: AdmissionPlugin = {
  name: "NamespaceLifecycle",
  appliesTo: ({ resource, old }) => resource.namespaced && old === undefined,
  reads: ({ object }) => [{ resource: NAMESPACES as Resource, namespace: undefined, name: object.metadata.namespace! }],
  // Runs before the object is validated: a missing namespace is the first error that a client should see.
  mutate(request) {
    checkNamespace(request);
    return request.object;
  },
  // Check again here, so that the Namespace's revision becomes a precondition of the transaction.
  validate(request) {
    checkNamespace(request);
    return [];
  },
  validateDeletion({ resource, object }) {
    const { name } = object.metadata;
    if (!isCore(resource, "namespaces") || !SYSTEM_NAMESPACES.has(name)) return;
    throw forbidden(resource, name, "this namespace may not be deleted");
  },
};

function checkNamespace({ resource, object, cluster }: AdmissionRequest): void {
  const { name, namespace = "" } = object.metadata;
  const found: KubeObject | undefined = cluster.get(NAMESPACES as Resource, undefined, namespace);
  if (found === undefined) {
    throw new TriremeError("NotFound", `namespaces "${namespace}" not found`, {
      details: { name: namespace, group: "", kind: "namespaces" },
    });
  }
  if (found.metadata.deletionTimestamp === undefined) return;
  throw new TriremeError(
    "Forbidden",
    `${groupResource(resource)} "${name}" is forbidden: unable to create new content in namespace ${namespace} because it is being terminated`,
    {
      details: {
        name,
        group: resource.group,
        kind: resource.resource,
        causes: [
          {
            reason: "NamespaceTerminating",
            message: `namespace ${namespace} is being terminated`,
            field: "metadata.namespace",
          },
        ],
      },
    },
  );
}
