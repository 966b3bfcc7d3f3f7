import { RESTORED_FROM } from "@trireme/extensions";
import type { Authorizer } from "../../auth/authorizer.ts";
import { forbidden } from "../../registry/errors.ts";
import { type AdmissionPlugin, isCore } from "../plugin.ts";

/** A namespace with the identity of a deleted one gets its volumes and backups, so only their administrator may set it. */
export function namespaceIdentityAccess(authorizer: Authorizer): AdmissionPlugin {
  return {
    name: "NamespaceIdentity",
    appliesTo: ({ resource }) => isCore(resource, "namespaces"),
    validate({ object: { metadata }, old, resource, user }) {
      if (metadata.annotations?.[RESTORED_FROM] === old?.metadata.annotations?.[RESTORED_FROM]) return [];
      if (authorizer.authorize(user, { verb: "patch", group: "", resource: "persistentvolumes" }).allowed) return [];
      throw forbidden(
        resource,
        metadata.name,
        `changing ${RESTORED_FROM} requires permission to patch PersistentVolumes`,
      );
    },
  };
}
