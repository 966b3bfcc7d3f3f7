import type { Admission } from "../registry/admission.ts";
import { appArmorAnnotations } from "./app-armor.ts";
import { customResources, schemaFields } from "./custom-resources.ts";
import { certificateApproval, certificateSigning } from "./certificates.ts";
import { defaultTolerationSeconds } from "./default-tolerations.ts";
import { convertedProjects } from "./converted.ts";
import { dependsOn } from "./depends-on.ts";
import { deprecations } from "./deprecations.ts";
import { deviceAdminAccess } from "./device-admin-access.ts";
import { hostPorts } from "./host-ports.ts";
import { limitRanger } from "./limit-ranger.ts";
import { defaultIngressClass } from "./ingress-class.ts";
import { ingressHosts } from "./ingress-hosts.ts";
import { namespaceLifecycle } from "./namespace-lifecycle.ts";
import { nodeRestriction } from "./node-restriction.ts";
import { admissionChain } from "./plugin.ts";
import { paramPermissions } from "./policies/param-permissions.ts";
import { type PolicyParts, validatingPolicies } from "./policies/validating-policies.ts";
import { podSecurityLabels } from "./pod-security-labels.ts";
import { type AuditedViolation, podSecurity } from "./pod-security.ts";
import { portConflicts } from "./port-conflicts.ts";
import { priority } from "./priority.ts";
import { rbacEscalation } from "./rbac-escalation.ts";
import { resourceQuota } from "./resource-quota.ts";
import { runtimeClass } from "./runtime-class.ts";
import { serviceAccount } from "./service-account.ts";
import { settings } from "./settings.ts";
import { defaultStorageClass, persistentVolumeClaimResize, storageObjectInUseProtection } from "./storage.ts";
import { unenforced } from "./unenforced.ts";

export interface AdmissionParts extends PolicyParts {
  /** Called when an object violates its namespace's Pod Security `audit` level. */
  readonly auditPodSecurity: (violation: AuditedViolation) => void;
}

/** Builds the admission chain. Plugins run in the order listed. */
export function createAdmission(parts: AdmissionParts): Admission {
  const { authorizer, auditPodSecurity } = parts;
  return admissionChain([
    namespaceLifecycle,
    limitRanger,
    customResources,
    schemaFields,
    nodeRestriction,
    rbacEscalation(authorizer),
    paramPermissions(authorizer, parts.catalog),
    certificateApproval(authorizer),
    certificateSigning(authorizer),
    serviceAccount,
    defaultTolerationSeconds,
    dependsOn,
    convertedProjects,
    storageObjectInUseProtection,
    defaultStorageClass,
    persistentVolumeClaimResize,
    defaultIngressClass,
    ingressHosts(authorizer),
    hostPorts,
    portConflicts,
    priority,
    appArmorAnnotations,
    settings,
    podSecurityLabels,
    runtimeClass,
    deviceAdminAccess,
    podSecurity(auditPodSecurity),
    unenforced,
    deprecations,
    validatingPolicies(parts),
    // Runs last, so that quota is charged only for objects that all other plugins admit.
    resourceQuota,
  ]);
}
