import { HEALTHREPORTS, type KubeObject, type Resource, groupResource } from "@trireme/api";
import type { Authorizer } from "../auth/authorizer.ts";
import { forbidden } from "../registry/errors.ts";
import type { User } from "../request/user.ts";
import type { AdmissionPlugin } from "./plugin.ts";

const isReport = (resource: Resource): boolean => groupResource(resource) === groupResource(HEALTHREPORTS);

/**
 * Administrators receive the texts of a HealthReport and run its commands, so no permission within its namespace
 * suffices to write it. Nor to delete it, which would repeat its messages.
 */
export function healthReportWriter(authorizer: Authorizer): AdmissionPlugin {
  const check = (user: User, verb: string, { metadata }: KubeObject): readonly string[] => {
    const { group, resource } = HEALTHREPORTS;
    if (authorizer.authorize(user, { verb, group, resource }).allowed) return [];
    throw forbidden(HEALTHREPORTS as Resource, metadata.name, "only the health controller writes it");
  };
  return {
    name: "HealthReportWriter",
    appliesTo: ({ resource }) => isReport(resource),
    validate: ({ object, user }) => check(user, "update", object),
    validateDeletion: ({ object, resource, user }) => (isReport(resource) ? check(user, "delete", object) : undefined),
  };
}
