import { type Resource, groupResource } from "@trireme/api";
import { certificateRequests } from "./certificate-requests.ts";
import { events } from "./events.ts";
import { apiServices, definitions, validatingPolicies } from "./extensions.ts";
import { cronJobs, jobs } from "./jobs.ts";
import { leases } from "./leases.ts";
import { namespaces } from "./namespaces.ts";
import { nodes } from "./nodes.ts";
import { pods } from "./pods.ts";
import { projects } from "./projects.ts";
import { services } from "./services.ts";
import { type Strategy, fieldsAt } from "./strategy.ts";
import { persistentVolumeClaims, persistentVolumes, storageClasses } from "./volumes.ts";
import { daemonSets, replicaSets, replicationControllers, workload } from "./workloads.ts";

/** Strategies by group-qualified resource name. A kind without special rules needs no entry. */
export const STRATEGIES: ReadonlyMap<string, Strategy> = new Map(
  Object.entries<Strategy>({
    endpoints: { createsOnUpdate: true, isWrittenOften: true },
    events,
    limitranges: { createsOnUpdate: true },
    namespaces,
    nodes,
    persistentvolumeclaims: persistentVolumeClaims,
    persistentvolumes: persistentVolumes,
    pods,
    podtemplates: workload(["template"]),
    replicationcontrollers: replicationControllers,
    secrets: { fields: fieldsAt("type") },
    services,

    "daemonsets.apps": daemonSets,
    "deployments.apps": { ...workload(), statusResets: "labels" },
    "replicasets.apps": replicaSets,
    "statefulsets.apps": workload(),
    "cronjobs.batch": cronJobs,
    "jobs.batch": jobs,
    "poddisruptionbudgets.policy": { hasGeneration: true },

    "endpointslices.discovery.k8s.io": { hasGeneration: true, isWrittenOften: true },
    "ingressclasses.networking.k8s.io": { hasGeneration: true },
    "ingresses.networking.k8s.io": { hasGeneration: true },
    "networkpolicies.networking.k8s.io": { hasGeneration: true },
    "servicecidrs.networking.k8s.io": { statusResets: "metadata" },

    "certificatesigningrequests.certificates.k8s.io": certificateRequests,
    "clusterrolebindings.rbac.authorization.k8s.io": { createsOnUpdate: true },
    "clusterroles.rbac.authorization.k8s.io": { createsOnUpdate: true },
    "rolebindings.rbac.authorization.k8s.io": { createsOnUpdate: true },
    "roles.rbac.authorization.k8s.io": { createsOnUpdate: true },

    "apiservices.apiregistration.k8s.io": apiServices,
    "customresourcedefinitions.apiextensions.k8s.io": definitions,
    "mutatingadmissionpolicies.admissionregistration.k8s.io": { hasGeneration: true },
    "mutatingadmissionpolicybindings.admissionregistration.k8s.io": { hasGeneration: true },
    "mutatingwebhookconfigurations.admissionregistration.k8s.io": { hasGeneration: true },
    "validatingadmissionpolicies.admissionregistration.k8s.io": validatingPolicies,
    "validatingadmissionpolicybindings.admissionregistration.k8s.io": { hasGeneration: true },
    "validatingwebhookconfigurations.admissionregistration.k8s.io": { hasGeneration: true },

    "deviceclasses.resource.k8s.io": { hasGeneration: true },
    "flowschemas.flowcontrol.apiserver.k8s.io": { hasGeneration: true, statusResets: "metadata" },
    "leases.coordination.k8s.io": leases,
    "noderecoveries.trireme.dev": { hasGeneration: true, statusResets: "metadata" },
    "notificationchannels.trireme.dev": { statusResets: "metadata" },
    "prioritylevelconfigurations.flowcontrol.apiserver.k8s.io": { hasGeneration: true, statusResets: "metadata" },
    "projectbackups.trireme.dev": { hasGeneration: true, statusResets: "metadata", fields: fieldsAt("status.phase") },
    "projectrestores.trireme.dev": { hasGeneration: true, statusResets: "metadata" },
    "projectclones.trireme.dev": { hasGeneration: true, statusResets: "metadata" },
    "projects.trireme.dev": projects,
    "resourceslices.resource.k8s.io": { hasGeneration: true, fields: fieldsAt("spec.nodeName", "spec.driver") },
    "runtimeclasses.node.k8s.io": { createsOnUpdate: true },
    "storageclasses.storage.k8s.io": storageClasses,
    "volumeattachments.storage.k8s.io": { statusResets: "metadata" },
  }),
);

const CUSTOM: Strategy = { hasGeneration: true, statusResets: "metadata" };
const DEFAULT: Strategy = {};

export function strategyFor(resource: Resource): Strategy {
  return resource.custom === undefined ? (STRATEGIES.get(groupResource(resource)) ?? DEFAULT) : CUSTOM;
}
