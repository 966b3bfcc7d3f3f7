import { appArmorAnnotations } from "./plugins/app-armor.ts";
import { customResources, schemaFields } from "./plugins/custom-resources.ts";
import { certificateApproval, certificateSigning } from "./plugins/certificates.ts";
import { defaultTolerationSeconds } from "./plugins/default-tolerations.ts";
import { convertedProjects } from "./plugins/converted.ts";
import { dependsOn } from "./plugins/depends-on.ts";
import { deprecations } from "./plugins/deprecations.ts";
import { deviceAdminAccess } from "./plugins/device-admin-access.ts";
import { cloneAuthor, copies, copyMarks, unconfirmedCopies } from "./copies.ts";
import { folderOwners } from "./folder-owners.ts";
import { tenantGrants } from "./grants.ts";
import { hostPorts } from "./plugins/host-ports.ts";
import { limitRanger } from "./plugins/limit-ranger.ts";
import { defaultIngressClass } from "./plugins/ingress-class.ts";
import { ingressHosts, projectHosts } from "./plugins/ingress-hosts.ts";
import { memberKeys, memberWrites } from "./members.ts";
import { namespaceLifecycle } from "./plugins/namespace-lifecycle.ts";
import { nodeRestriction } from "./plugins/node-restriction.ts";
import { notificationChannels } from "./notifications.ts";
import { type AdmissionChain, admissionChain } from "./plugin.ts";
import type { PolicyParts } from "./policies/applications.ts";
import { paramPermissions } from "./policies/param-permissions.ts";
import { validatingPolicies } from "./policies/validating-policies.ts";
import { podSecurityLabels } from "./plugins/pod-security-labels.ts";
import { type AuditedViolation, podSecurity } from "./plugins/pod-security.ts";
import { portConflicts } from "./plugins/port-conflicts.ts";
import { priority } from "./plugins/priority.ts";
import { healthReportWriter } from "./health-reports.ts";
import { projectAuthor, projectRequests, projectStatus, servesGate } from "./projects.ts";
import { pushedImages } from "./pushed-images.ts";
import { rbacEscalation } from "./plugins/rbac-escalation.ts";
import { resourceQuota } from "./plugins/resource-quota.ts";
import { runtimeClass } from "./plugins/runtime-class.ts";
import { serviceAccount } from "./plugins/service-account.ts";
import { singleWriter } from "./plugins/single-writer.ts";
import { settings } from "./settings.ts";
import {
  defaultStorageClass,
  deletedVolumeQuota,
  handOverFormat,
  maxLoss,
  namespaceIdentityAccess,
  persistentVolumeClaimResize,
  storageObjectInUseProtection,
} from "./plugins/storage.ts";
import { unenforced } from "./plugins/unenforced.ts";
import { virtualIp } from "./virtual-ip.ts";
import type { Block } from "../registry/allocation/ipv4.ts";

export interface AdmissionParts extends PolicyParts {
  /** Called when an object violates its namespace's Pod Security `audit` level. */
  readonly auditPodSecurity: (violation: AuditedViolation) => void;
  /** The ranges of pods and Services. */
  readonly ranges: readonly Block[];
}

/** Builds the admission chain. Plugins run in the order listed. */
export function createAdmission(parts: AdmissionParts): AdmissionChain {
  const { authorizer, auditPodSecurity } = parts;
  return admissionChain([
    namespaceLifecycle,
    namespaceIdentityAccess(authorizer),
    limitRanger,
    customResources,
    schemaFields,
    nodeRestriction,
    memberWrites,
    memberKeys,
    rbacEscalation(authorizer),
    cloneAuthor(authorizer),
    copyMarks,
    unconfirmedCopies(authorizer),
    copies,
    projectHosts(authorizer),
    projectAuthor(authorizer),
    projectStatus(authorizer),
    projectRequests,
    healthReportWriter(authorizer),
    pushedImages,
    paramPermissions(authorizer, parts.catalog),
    notificationChannels(authorizer),
    certificateApproval(authorizer),
    certificateSigning(authorizer),
    serviceAccount,
    defaultTolerationSeconds,
    dependsOn,
    servesGate,
    convertedProjects,
    storageObjectInUseProtection,
    defaultStorageClass,
    persistentVolumeClaimResize,
    deletedVolumeQuota,
    maxLoss,
    handOverFormat,
    singleWriter,
    folderOwners,
    defaultIngressClass,
    ingressHosts(authorizer),
    tenantGrants,
    hostPorts,
    portConflicts,
    priority,
    appArmorAnnotations,
    settings,
    virtualIp(parts.ranges),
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
