import { NOTIFICATIONCHANNELS, type NotificationChannel, groupResource } from "@trireme/api";
import { MAX_NAMESPACE_CHANNELS } from "@trireme/contracts";
import type { Authorizer } from "../auth/authorizer.ts";
import { deepEqual } from "../registry/equality.ts";
import { forbidden } from "../registry/errors.ts";
import type { AdmissionPlugin } from "./plugin.ts";

/** The controller sends with a channel's Secret, and perhaps the alerts of all namespaces. The author must read both. */
export function notificationChannels(authorizer: Authorizer): AdmissionPlugin {
  return {
    name: "NotificationChannels",
    appliesTo: ({ resource, subresource }) =>
      groupResource(resource) === groupResource(NOTIFICATIONCHANNELS) && subresource === undefined,
    validate({ cluster, object, old, resource, user }) {
      const { metadata, spec } = object as NotificationChannel;
      const { name, namespace } = metadata;
      if (deepEqual(spec, (old as NotificationChannel | undefined)?.spec)) return [];
      const secret = { verb: "get", group: "", resource: "secrets", namespace, name: spec.secretName };
      if (!authorizer.authorize(user, secret).allowed) {
        throw forbidden(resource, name, `user "${user.name}" may not read its Secret "${spec.secretName}"`);
      }
      const reports = { verb: "list", group: resource.group, resource: "healthreports" };
      if (!authorizer.authorize(user, spec.allNamespaces ? reports : { ...reports, namespace }).allowed) {
        throw forbidden(resource, name, `user "${user.name}" may not list the HealthReports that it would send`);
      }
      if (old === undefined && [...cluster.list(resource, namespace)].length >= MAX_NAMESPACE_CHANNELS) {
        const fix = "remove one first";
        throw forbidden(resource, name, `a namespace may have ${MAX_NAMESPACE_CHANNELS} channels`, { fix });
      }
      return [];
    },
  };
}
