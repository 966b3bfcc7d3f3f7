import type * as api from "@trireme/api";
import { apiGroupOf } from "@trireme/api";

/** What a client needs to address a resource. The definitions in `@trireme/api` would add all schemas to the bundle. */
export interface Kind<T = api.KubeObject> {
  readonly apiVersion: string;
  readonly kind: string;
  readonly resource: string;
  readonly namespaced: boolean;
  readonly phantom?: T;
}

function define<T = api.KubeObject>(apiVersion: string, kind: string, resource: string, namespaced = true): Kind<T> {
  return { apiVersion, kind, resource, namespaced };
}

export const PODS = define<api.Pod>("v1", "Pod", "pods");
export const NODES = define<api.Node>("v1", "Node", "nodes", false);
export const SERVICES = define<api.Service>("v1", "Service", "services");
export const CONFIGMAPS = define("v1", "ConfigMap", "configmaps");
export const SECRETS = define("v1", "Secret", "secrets");
export const ACCOUNTS = define("v1", "ServiceAccount", "serviceaccounts");
export const CLAIMS = define<api.PersistentVolumeClaim>("v1", "PersistentVolumeClaim", "persistentvolumeclaims");
export const VOLUMES = define<api.PersistentVolume>("v1", "PersistentVolume", "persistentvolumes", false);
export const NAMESPACES = define<api.Namespace>("v1", "Namespace", "namespaces", false);
export const DEPLOYMENTS = define<api.Deployment>("apps/v1", "Deployment", "deployments");
export const STATEFULSETS = define<api.StatefulSet>("apps/v1", "StatefulSet", "statefulsets");
export const DAEMONSETS = define<api.DaemonSet>("apps/v1", "DaemonSet", "daemonsets");
export const REPLICASETS = define<api.ReplicaSet>("apps/v1", "ReplicaSet", "replicasets");
export const REVISIONS = define("apps/v1", "ControllerRevision", "controllerrevisions");
export const JOBS = define<api.Job>("batch/v1", "Job", "jobs");
export const CRONJOBS = define<api.CronJob>("batch/v1", "CronJob", "cronjobs");
export const AUTOSCALERS = define<api.HorizontalPodAutoscaler>(
  "autoscaling/v2",
  "HorizontalPodAutoscaler",
  "horizontalpodautoscalers",
);
export const INGRESSES = define<api.Ingress>("networking.k8s.io/v1", "Ingress", "ingresses");
export const CLASSES = define<api.StorageClass>("storage.k8s.io/v1", "StorageClass", "storageclasses", false);
export const POLICIES = define<api.NetworkPolicy>("networking.k8s.io/v1", "NetworkPolicy", "networkpolicies");
export const PROJECTS = define<api.Project>("trireme.dev/v1", "Project", "projects");
export const BACKUPS = define<api.ProjectBackup>("trireme.dev/v1", "ProjectBackup", "projectbackups");
export const RESTORES = define<api.ProjectRestore>("trireme.dev/v1", "ProjectRestore", "projectrestores");
export const REPORTS = define<api.HealthReport>("trireme.dev/v1", "HealthReport", "healthreports");
export const CHANNELS = define<api.NotificationChannel>(
  "trireme.dev/v1",
  "NotificationChannel",
  "notificationchannels",
);
export const LEASES = define<api.Lease>("coordination.k8s.io/v1", "Lease", "leases");

/** A kind, or a reference to an object, which has the same fields. */
export type Addressable = Pick<Kind, "apiVersion" | "resource">;

/** Returns the API path of a list or of an object. */
export function pathOf(kind: Addressable, namespace?: string, name?: string): string {
  const root = apiGroupOf(kind.apiVersion) === "" ? "/api" : "/apis";
  const parts = [...(namespace ? ["namespaces", namespace] : []), kind.resource, ...(name ? [name] : [])];
  return `${root}/${kind.apiVersion}/${parts.map(encodeURIComponent).join("/")}`;
}
