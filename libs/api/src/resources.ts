import { STATUS_VERBS, define } from "./define-resource.ts";
import { type KubeObject, type Resource, type Subresource, apiVersionOf } from "./resource.ts";
import { Deployment, ReplicaSet } from "./schema/apps.ts";
import { ControllerRevision, DaemonSet, StatefulSet } from "./schema/apps-sets.ts";
import { CronJob, Job } from "./schema/batch.ts";
import { autoscalerToV1, autoscalerToV2 } from "./conversion/autoscaling.ts";
import { eventToCore, eventToEventsV1, validateNewEventsV1Event } from "./conversion/events.ts";
import { HorizontalPodAutoscaler } from "./schema/autoscaling-v2.ts";
import { HorizontalPodAutoscalerV1 } from "./schema/autoscaling.ts";
import { Lease } from "./schema/coordination.ts";
import { ComponentStatus } from "./schema/core-component.ts";
import { Binding, ConfigMap, Namespace, Secret, ServiceAccount } from "./schema/core-config.ts";
import { Endpoints } from "./schema/core-endpoints.ts";
import { Event } from "./schema/core-event.ts";
import { LimitRange } from "./schema/core-limits.ts";
import { EventsV1Event } from "./schema/events.ts";
import { Node } from "./schema/core-node.ts";
import { Pod } from "./schema/core-pod.ts";
import { ResourceQuota } from "./schema/core-quota.ts";
import { ReplicationController } from "./schema/core-replication.ts";
import { PodTemplate } from "./schema/core-template.ts";
import { Service } from "./schema/core-service.ts";
import { PersistentVolume, PersistentVolumeClaim } from "./schema/core-storage.ts";
import { PodDisruptionBudget } from "./schema/policy.ts";
import { EndpointSlice } from "./schema/discovery.ts";
import { PriorityClass } from "./schema/scheduling.ts";
import { StorageClass } from "./schema/storage.ts";
import { SelfSubjectReview, TokenReview } from "./schema/authentication.ts";
import {
  LocalSubjectAccessReview,
  SelfSubjectAccessReview,
  SelfSubjectRulesReview,
  SubjectAccessReview,
} from "./schema/authorization.ts";
import { NodeMetrics, PodMetrics } from "./schema/metrics.ts";
import { ClusterRole, ClusterRoleBinding, Role, RoleBinding } from "./schema/rbac.ts";

import { CUSTOMRESOURCEDEFINITIONS } from "./resources/apiextensions.ts";
import { CERTIFICATE_RESOURCES } from "./resources/certificates.ts";
import { DEVICE_RESOURCES } from "./resources/devices.ts";
import { NETWORKING_RESOURCES } from "./resources/networking.ts";
import { NODE_RESOURCES } from "./resources/node.ts";
import { POLICY_RESOURCES } from "./resources/policies.ts";
import { DRIVER_RESOURCES } from "./resources/storage.ts";

export * from "./resources/apiextensions.ts";
export { CSINODES } from "./resources/storage.ts";
export * from "./resources/certificates.ts";
export * from "./resources/networking.ts";
export * from "./resources/node.ts";
export {
  APISERVICES,
  MUTATINGWEBHOOKCONFIGURATIONS,
  VALIDATINGADMISSIONPOLICIES,
  VALIDATINGADMISSIONPOLICYBINDINGS,
  VALIDATINGWEBHOOKCONFIGURATIONS,
} from "./resources/policies.ts";
export {
  type Conversion,
  type ConversionWebhook,
  type KubeObject,
  type Resource,
  type ScalePaths,
  type Subresource,
  apiVersionOf,
} from "./resource.ts";

const scale: Subresource = {
  name: "scale",
  group: "autoscaling",
  version: "v1",
  kind: "Scale",
  verbs: STATUS_VERBS,
};
/** Returns a `proxy` subresource, which accepts all HTTP methods. */
const proxy = (kind: string): Subresource => ({
  name: "proxy",
  group: "",
  version: "v1",
  kind,
  verbs: ["create", "delete", "get", "patch", "update"],
});
const podSubresources: Subresource[] = [
  { name: "binding", group: "", version: "v1", kind: "Binding", verbs: ["create"] },
  { name: "eviction", group: "policy", version: "v1", kind: "Eviction", verbs: ["create"] },
  { name: "ephemeralcontainers", group: "", version: "v1", kind: "Pod", verbs: STATUS_VERBS },
  { name: "resize", group: "", version: "v1", kind: "Pod", verbs: STATUS_VERBS },
  { name: "log", group: "", version: "v1", kind: "Pod", verbs: ["get"] },
  { name: "exec", group: "", version: "v1", kind: "PodExecOptions", verbs: ["create", "get"] },
  { name: "attach", group: "", version: "v1", kind: "PodAttachOptions", verbs: ["create", "get"] },
  { name: "portforward", group: "", version: "v1", kind: "PodPortForwardOptions", verbs: ["create", "get"] },
  proxy("PodProxyOptions"),
];

export const NAMESPACES = define<Namespace>(Namespace, "namespaces", {
  verbs: ["create", "delete", "get", "list", "patch", "update", "watch"],
  namespaced: false,
  shortNames: ["ns"],
  status: true,
  subresources: [{ name: "finalize", group: "", version: "v1", kind: "Namespace", verbs: ["update"] }],
});
export const PODS = define<Pod>(Pod, "pods", {
  shortNames: ["po"],
  categories: ["all"],
  status: true,
  subresources: podSubresources,
});
export const SERVICES = define<Service>(Service, "services", {
  shortNames: ["svc"],
  categories: ["all"],
  status: true,
  subresources: [proxy("ServiceProxyOptions")],
});
export const CONFIGMAPS = define<ConfigMap>(ConfigMap, "configmaps", { shortNames: ["cm"] });
export const SECRETS = define<Secret>(Secret, "secrets", {});
export const SERVICEACCOUNTS = define<ServiceAccount>(ServiceAccount, "serviceaccounts", {
  shortNames: ["sa"],
  subresources: [
    { name: "token", group: "authentication.k8s.io", version: "v1", kind: "TokenRequest", verbs: ["create"] },
  ],
});
export const NODES = define<Node>(Node, "nodes", {
  namespaced: false,
  shortNames: ["no"],
  status: true,
  subresources: [proxy("NodeProxyOptions")],
});
export const EVENTS = define<Event>(Event, "events", { shortNames: ["ev"] });
export const EVENTS_V1_EVENTS: Resource<EventsV1Event> = {
  ...define<EventsV1Event>(EventsV1Event, "events", { shortNames: ["ev"] }),
  conversion: {
    stored: EVENTS as Resource,
    toStored: (served) => eventToCore(served as EventsV1Event),
    fromStored: (stored) => eventToEventsV1(stored as Event),
    validateNew: (stored) => validateNewEventsV1Event(stored as Event),
  },
};
export const DEPLOYMENTS = define<Deployment>(Deployment, "deployments", {
  shortNames: ["deploy"],
  categories: ["all"],
  status: true,
  subresources: [scale],
});
export const REPLICASETS = define<ReplicaSet>(ReplicaSet, "replicasets", {
  shortNames: ["rs"],
  categories: ["all"],
  status: true,
  subresources: [scale],
});
export const DAEMONSETS = define<DaemonSet>(DaemonSet, "daemonsets", {
  shortNames: ["ds"],
  categories: ["all"],
  status: true,
});
export const STATEFULSETS = define<StatefulSet>(StatefulSet, "statefulsets", {
  shortNames: ["sts"],
  categories: ["all"],
  status: true,
  subresources: [scale],
});
/** Revisions of StatefulSets and DaemonSets. */
export const CONTROLLERREVISIONS = define<ControllerRevision>(ControllerRevision, "controllerrevisions", {});
export const JOBS = define<Job>(Job, "jobs", { categories: ["all"], status: true });
export const CRONJOBS = define<CronJob>(CronJob, "cronjobs", {
  shortNames: ["cj"],
  categories: ["all"],
  status: true,
});
export const ENDPOINTSLICES = define<EndpointSlice>(EndpointSlice, "endpointslices", {});
export const LEASES = define<Lease>(Lease, "leases", {});

export const HORIZONTALPODAUTOSCALERS = define<HorizontalPodAutoscaler>(
  HorizontalPodAutoscaler,
  "horizontalpodautoscalers",
  { shortNames: ["hpa"], categories: ["all"], status: true },
);
export const HORIZONTALPODAUTOSCALERS_V1: Resource<HorizontalPodAutoscalerV1> = {
  ...define<HorizontalPodAutoscalerV1>(HorizontalPodAutoscalerV1, "horizontalpodautoscalers", {
    shortNames: ["hpa"],
    categories: ["all"],
    status: true,
  }),
  conversion: {
    stored: HORIZONTALPODAUTOSCALERS as Resource,
    toStored: (served) => autoscalerToV2(served as HorizontalPodAutoscalerV1),
    fromStored: (stored) => autoscalerToV1(stored as HorizontalPodAutoscaler),
  },
};

export const PERSISTENTVOLUMES = define<PersistentVolume>(PersistentVolume, "persistentvolumes", {
  namespaced: false,
  shortNames: ["pv"],
  status: true,
});
export const PERSISTENTVOLUMECLAIMS = define<PersistentVolumeClaim>(PersistentVolumeClaim, "persistentvolumeclaims", {
  shortNames: ["pvc"],
  status: true,
});
export const STORAGECLASSES = define<StorageClass>(StorageClass, "storageclasses", {
  namespaced: false,
  shortNames: ["sc"],
});

export const PODDISRUPTIONBUDGETS = define<PodDisruptionBudget>(PodDisruptionBudget, "poddisruptionbudgets", {
  shortNames: ["pdb"],
  status: true,
});

export const LIMITRANGES = define<LimitRange>(LimitRange, "limitranges", { shortNames: ["limits"] });
export const RESOURCEQUOTAS = define<ResourceQuota>(ResourceQuota, "resourcequotas", {
  shortNames: ["quota"],
  status: true,
});
export const REPLICATIONCONTROLLERS = define<ReplicationController>(ReplicationController, "replicationcontrollers", {
  shortNames: ["rc"],
  categories: ["all"],
  status: true,
  subresources: [scale],
});
export const PODTEMPLATES = define<PodTemplate>(PodTemplate, "podtemplates", {});
export const ENDPOINTS = define<Endpoints>(Endpoints, "endpoints", { shortNames: ["ep"] });
export const PRIORITYCLASSES = define<PriorityClass>(PriorityClass, "priorityclasses", {
  namespaced: false,
  shortNames: ["pc"],
});

export const ROLES = define<Role>(Role, "roles", {});
export const ROLEBINDINGS = define<RoleBinding>(RoleBinding, "rolebindings", {});
export const CLUSTERROLES = define<ClusterRole>(ClusterRole, "clusterroles", { namespaced: false });
export const CLUSTERROLEBINDINGS = define<ClusterRoleBinding>(ClusterRoleBinding, "clusterrolebindings", {
  namespaced: false,
});

const REVIEW = { namespaced: false, verbs: ["create"] };
export const SELFSUBJECTACCESSREVIEWS = define(SelfSubjectAccessReview, "selfsubjectaccessreviews", REVIEW);
export const SUBJECTACCESSREVIEWS = define(SubjectAccessReview, "subjectaccessreviews", REVIEW);
export const LOCALSUBJECTACCESSREVIEWS = define(LocalSubjectAccessReview, "localsubjectaccessreviews", {
  verbs: ["create"],
});
export const SELFSUBJECTRULESREVIEWS = define(SelfSubjectRulesReview, "selfsubjectrulesreviews", REVIEW);
export const SELFSUBJECTREVIEWS = define(SelfSubjectReview, "selfsubjectreviews", REVIEW);
export const TOKENREVIEWS = define(TokenReview, "tokenreviews", REVIEW);

/** Access and authentication reviews. They are never stored; the result is returned in the create response. */
export const REVIEW_RESOURCES: readonly Resource[] = [
  SELFSUBJECTACCESSREVIEWS,
  SUBJECTACCESSREVIEWS,
  LOCALSUBJECTACCESSREVIEWS,
  SELFSUBJECTRULESREVIEWS,
  SELFSUBJECTREVIEWS,
  TOKENREVIEWS,
];

/** Creating a Binding assigns a pod to a node. The Binding itself is not stored. */
export const BINDINGS = define(Binding, "bindings", { verbs: ["create"] });

const READ_ONLY = ["get", "list"];
export const NODE_METRICS = define<NodeMetrics>(NodeMetrics, "nodes", { namespaced: false, verbs: READ_ONLY });
export const POD_METRICS = define<PodMetrics>(PodMetrics, "pods", { verbs: READ_ONLY });
export const COMPONENTSTATUSES = define<ComponentStatus>(ComponentStatus, "componentstatuses", {
  namespaced: false,
  shortNames: ["cs"],
  verbs: READ_ONLY,
});

/** Resources that are computed per request. They cannot be stored, watched or cached. */
export const COMPUTED_RESOURCES: readonly Resource[] = [NODE_METRICS, POD_METRICS, COMPONENTSTATUSES];

/** Built-in resources that are persisted in the store. */
export const RESOURCES: readonly Resource[] = [
  NAMESPACES,
  PODS,
  SERVICES,
  CONFIGMAPS,
  SECRETS,
  SERVICEACCOUNTS,
  NODES,
  EVENTS,
  DEPLOYMENTS,
  REPLICASETS,
  DAEMONSETS,
  STATEFULSETS,
  CONTROLLERREVISIONS,
  JOBS,
  CRONJOBS,
  ENDPOINTSLICES,
  LEASES,
  HORIZONTALPODAUTOSCALERS,
  PERSISTENTVOLUMES,
  PERSISTENTVOLUMECLAIMS,
  STORAGECLASSES,
  PODDISRUPTIONBUDGETS,
  LIMITRANGES,
  RESOURCEQUOTAS,
  REPLICATIONCONTROLLERS,
  PODTEMPLATES,
  ENDPOINTS,
  PRIORITYCLASSES,
  ROLES,
  ROLEBINDINGS,
  CLUSTERROLES,
  CLUSTERROLEBINDINGS,
  CUSTOMRESOURCEDEFINITIONS,
  ...NETWORKING_RESOURCES,
  ...NODE_RESOURCES,
  ...CERTIFICATE_RESOURCES,
  ...DRIVER_RESOURCES,
  ...POLICY_RESOURCES,
  ...DEVICE_RESOURCES,
];

/**
 * Versions that are served by conversion from the storage version. A group's preferred version is the first that
 * appears in {@link RESOURCES}, then in this list.
 */
export const CONVERTED_RESOURCES: readonly Resource[] = [
  HORIZONTALPODAUTOSCALERS_V1 as Resource,
  EVENTS_V1_EVENTS as Resource,
];

export const SERVED_RESOURCES: readonly Resource[] = [
  ...RESOURCES,
  ...CONVERTED_RESOURCES,
  ...REVIEW_RESOURCES,
  BINDINGS,
  ...COMPUTED_RESOURCES,
];

const byPlural = new Map(SERVED_RESOURCES.map((r) => [`${r.group}/${r.version}/${r.resource}`, r]));
const byKind = new Map([...RESOURCES, ...CONVERTED_RESOURCES].map((r) => [`${apiVersionOf(r)}/${r.kind}`, r]));

/** Returns the resource at `/apis/<group>/<version>/<plural>`. The core group is "". */
export function resourceFor(group: string, version: string, plural: string): Resource | undefined {
  return byPlural.get(`${group}/${version}/${plural}`);
}

/** Looks up a resource by apiVersion and kind. Excludes kinds that are never stored, such as metrics. */
export function resourceForKind(apiVersion: string, kind: string): Resource | undefined {
  return byKind.get(`${apiVersion}/${kind}`);
}

/** Returns the storage version of a served resource. */
export function storedResource(served: Resource): Resource {
  return served.conversion?.stored ?? served;
}

/** Converts a stored object to the served version of a resource. */
export function servedForm(served: Resource, stored: KubeObject): KubeObject {
  const { conversion } = served;
  // Subresource responses such as Scale need no conversion.
  return conversion === undefined || stored.kind !== served.kind ? stored : conversion.fromStored(stored);
}

/** Returns the group-qualified resource name, such as `deployments.apps`, or just `pods` for the core group. */
export function groupResource(resource: Pick<Resource, "group" | "resource">): string {
  return resource.group === "" ? resource.resource : `${resource.resource}.${resource.group}`;
}

/** Returns `<namespace>/<name>`. The namespace of cluster-scoped objects is "". */
export function keyOf(object: { metadata: { namespace?: string; name: string } }): string {
  return `${object.metadata.namespace ?? ""}/${object.metadata.name}`;
}

/** Splits a key returned by {@link keyOf} into namespace and name. */
export function splitKey(key: string): { namespace: string; name: string } {
  const slash = key.indexOf("/");
  return { namespace: key.slice(0, slash), name: key.slice(slash + 1) };
}
