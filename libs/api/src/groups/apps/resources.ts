import { type Resource, SCALE, define } from "../../schema/resource.ts";
import { ControllerRevision, DaemonSet, Deployment, ReplicaSet, StatefulSet } from "./schema.ts";

export const DEPLOYMENTS = define<Deployment>(Deployment, "deployments", {
  shortNames: ["deploy"],
  categories: ["all"],
  status: true,
  subresources: [SCALE],
});
export const REPLICASETS = define<ReplicaSet>(ReplicaSet, "replicasets", {
  shortNames: ["rs"],
  categories: ["all"],
  status: true,
  subresources: [SCALE],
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
  subresources: [SCALE],
});
/** Revisions of StatefulSets and DaemonSets. */
export const CONTROLLERREVISIONS = define<ControllerRevision>(ControllerRevision, "controllerrevisions");

export const APPS_RESOURCES: readonly Resource[] = [
  DEPLOYMENTS,
  REPLICASETS,
  DAEMONSETS,
  STATEFULSETS,
  CONTROLLERREVISIONS,
];
