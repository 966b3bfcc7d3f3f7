import {
  type KubeObject,
  type LevelVersion,
  NAMESPACES,
  type Pod,
  type PodLike,
  type PodSecurityPolicy,
  type Resource,
  ULIMITS,
  describeViolations,
  formatLevel,
  podSecurityPolicy,
  podSecurityViolations,
} from "@trireme/api";
import { type ClusterSettings, defaultPodSecurity } from "@trireme/contracts";
import type { AdmissionRequest } from "../../registry/admission.ts";
import { deepEqual } from "../../registry/equality.ts";
import { forbidden } from "../../registry/errors.ts";
import { type AdmissionPlugin, isCore } from "../plugin.ts";
import { hasTemplate, templateOf } from "../pod-templates.ts";
import { settingsOf } from "../settings.ts";

/** Subresources that do not change the pod's spec. */
const SUBRESOURCES_WITHOUT_SPEC = new Set([
  "status",
  "binding",
  "eviction",
  "exec",
  "attach",
  "log",
  "portforward",
  "proxy",
]);

/**
 * Namespaces whose system components need privileged pods. They ignore the cluster default level, but explicit Pod
 * Security labels still apply.
 */
const SYSTEM_NAMESPACES = new Set(["kube-system", "kube-public", "kube-node-lease"]);
const PRIVILEGED: LevelVersion = { level: "privileged", version: "latest" };
const UNRESTRICTED: PodSecurityPolicy = { enforce: PRIVILEGED, audit: PRIVILEGED, warn: PRIVILEGED };

export interface AuditedViolation {
  readonly user: string;
  readonly namespace: string;
  readonly resource: string;
  readonly name: string;
  readonly violation: string;
}

/** Returns the Pod Security policy that applies to a namespace. */
export function policyOf(
  settings: ClusterSettings,
  name: string,
  labels: KubeObject["metadata"]["labels"],
): ReturnType<typeof podSecurityPolicy> {
  return podSecurityPolicy(labels, SYSTEM_NAMESPACES.has(name) ? UNRESTRICTED : defaultPodSecurity(settings));
}

/**
 * Checks pods against their namespace's Pod Security level. `audit` is called for violations of the audit level, and
 * again if the write is retried after a conflict.
 */
export function podSecurity(audit: (violation: AuditedViolation) => void): AdmissionPlugin {
  return {
    name: "PodSecurity",
    appliesTo({ resource, subresource }) {
      if (isCore(resource, "pods")) return subresource === undefined || !SUBRESOURCES_WITHOUT_SPEC.has(subresource);
      return subresource === undefined && hasTemplate(resource);
    },
    validate(request) {
      const { resource, object, user, cluster } = request;
      const subject = subjectOf(request);
      if (subject === undefined) return [];
      const { name, namespace = "" } = object.metadata;
      const settings = settingsOf(cluster);
      if (settings["pod-security.exempt-namespaces"].includes(namespace)) return [];
      if (!request.isUndo && settings["pod-security.exempt-usernames"].includes(user.name)) return [];
      const runtimeClass = subject.spec.runtimeClassName ?? "";
      if (settings["pod-security.exempt-runtime-classes"].includes(runtimeClass)) return [];
      const { labels } = cluster.get(NAMESPACES as Resource, undefined, namespace)?.metadata ?? {};
      const { policy } = policyOf(settings, namespace, labels);
      const violationOf = (level: LevelVersion): string | undefined => {
        const found = podSecurityViolations(level, subject);
        return found.length === 0 ? undefined : `PodSecurity "${formatLevel(level)}": ${describeViolations(found)}`;
      };
      const audited = violationOf(policy.audit);
      if (audited !== undefined) {
        const violation = `would violate ${audited}`;
        audit({ user: user.name, namespace, resource: resource.resource, name: name!, violation });
      }
      // Enforce only on pods. A workload is admitted, and the rejection of its pods shows up in its events.
      const refused = isCore(resource, "pods") ? violationOf(policy.enforce) : undefined;
      if (refused !== undefined)
        throw forbidden(resource, name!, `violates ${refused}`, { reason: "ViolatesPodSecurity" });
      const warning = violationOf(policy.warn);
      return warning === undefined ? [] : [`would violate ${warning}`];
    },
  };
}

/** Returns the pod spec to check, or undefined if an update does not change it. */
function subjectOf({ resource, object, old }: AdmissionRequest): PodLike | undefined {
  if (isCore(resource, "pods")) {
    const { metadata, spec } = object as Pod;
    const isSame = old !== undefined && deepEqual(checkedFieldsOf(object as Pod), checkedFieldsOf(old as Pod));
    return isSame ? undefined : { annotations: metadata.annotations ?? {}, spec };
  }
  const template = templateOf(resource, object);
  if (template === undefined) return undefined;
  if (old !== undefined && deepEqual(template, templateOf(resource, old))) return undefined;
  return { annotations: template.metadata?.annotations ?? {}, spec: template.spec };
}

/** Omits mutable fields that no check reads, so that pods created before a level was enforced remain updatable. */
function checkedFieldsOf({ metadata, spec }: Pod): object {
  const { tolerations: _t, activeDeadlineSeconds: _a, terminationGracePeriodSeconds: _g, ...checked } = spec;
  // A container that restarts gets the ulimits of the current annotation.
  const ulimits = Object.entries(metadata.annotations ?? {}).filter(([key]) => key.startsWith(ULIMITS));
  return { ...checked, ulimits: Object.fromEntries(ulimits) };
}
