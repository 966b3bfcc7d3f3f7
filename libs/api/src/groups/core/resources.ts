import { type Resource, SCALE, STATUS_VERBS, type Subresource, define } from "../../schema/resource.ts";
import { Node } from "./nodes/schema.ts";
import { Pod } from "./pods/schema.ts";
import { LimitRange, ResourceQuota } from "./quota/schema.ts";
import {
  Binding,
  ComponentStatus,
  ConfigMap,
  Event,
  Namespace,
  PodTemplate,
  ReplicationController,
  Secret,
  ServiceAccount,
} from "./schema.ts";
import { Endpoints, Service } from "./services/schema.ts";
import { PersistentVolume, PersistentVolumeClaim } from "./volumes/schema.ts";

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
export const SECRETS = define<Secret>(Secret, "secrets");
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

export const PERSISTENTVOLUMES = define<PersistentVolume>(PersistentVolume, "persistentvolumes", {
  namespaced: false,
  shortNames: ["pv"],
  status: true,
});
export const PERSISTENTVOLUMECLAIMS = define<PersistentVolumeClaim>(PersistentVolumeClaim, "persistentvolumeclaims", {
  shortNames: ["pvc"],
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
  subresources: [SCALE],
});
export const PODTEMPLATES = define<PodTemplate>(PodTemplate, "podtemplates");
export const ENDPOINTS = define<Endpoints>(Endpoints, "endpoints", { shortNames: ["ep"] });

/** Creating a Binding assigns a pod to a node. The Binding itself is not stored. */
export const BINDINGS = define(Binding, "bindings", { verbs: ["create"] });

export const COMPONENTSTATUSES = define<ComponentStatus>(ComponentStatus, "componentstatuses", {
  namespaced: false,
  shortNames: ["cs"],
  verbs: ["get", "list"],
});

export const CORE_RESOURCES: readonly Resource[] = [
  NAMESPACES,
  PODS,
  SERVICES,
  CONFIGMAPS,
  SECRETS,
  SERVICEACCOUNTS,
  NODES,
  EVENTS,
  PERSISTENTVOLUMES,
  PERSISTENTVOLUMECLAIMS,
  LIMITRANGES,
  RESOURCEQUOTAS,
  REPLICATIONCONTROLLERS,
  PODTEMPLATES,
  ENDPOINTS,
];
