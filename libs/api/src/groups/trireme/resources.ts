import { type Resource, define } from "../../schema/resource.ts";
import { DAEMONSETS, DEPLOYMENTS, STATEFULSETS } from "../apps/resources.ts";
import { HORIZONTALPODAUTOSCALERS } from "../autoscaling/resources.ts";
import { CRONJOBS, JOBS } from "../batch/resources.ts";
import { CONFIGMAPS, PERSISTENTVOLUMECLAIMS, SECRETS, SERVICES } from "../core/resources.ts";
import { INGRESSES, NETWORKPOLICIES } from "../networking/resources.ts";
import { ProjectBackup } from "./backup.ts";
import { ProjectClone } from "./clone.ts";
import { HealthReport } from "./health.ts";
import { PushedImage } from "./image.ts";
import { NotificationChannel } from "./notification.ts";
import { NodeRecovery } from "./recovery.ts";
import { ProjectRestore } from "./restore.ts";
import { Project } from "./schema.ts";

export const PROJECTS = define<Project>(Project, "projects", { status: true });
export const HEALTHREPORTS = define<HealthReport>(HealthReport, "healthreports", { shortNames: ["health"] });
export const NODERECOVERIES = define<NodeRecovery>(NodeRecovery, "noderecoveries", { namespaced: false, status: true });
export const NOTIFICATIONCHANNELS = define<NotificationChannel>(NotificationChannel, "notificationchannels", {
  status: true,
});
export const PROJECTBACKUPS = define<ProjectBackup>(ProjectBackup, "projectbackups", { status: true });
export const PROJECTRESTORES = define<ProjectRestore>(ProjectRestore, "projectrestores", { status: true });
export const PROJECTCLONES = define<ProjectClone>(ProjectClone, "projectclones", { status: true });
/** Not namespaced: an image precedes and outlasts its namespace, and no role within a namespace may write it. */
export const PUSHEDIMAGES = define<PushedImage>(PushedImage, "pushedimages", { namespaced: false });

/** The kinds that a project consists of, in the order of deletion. */
export const MEMBER_KINDS = [
  INGRESSES,
  HORIZONTALPODAUTOSCALERS,
  DEPLOYMENTS,
  STATEFULSETS,
  DAEMONSETS,
  CRONJOBS,
  JOBS,
  SERVICES,
  NETWORKPOLICIES,
  CONFIGMAPS,
  SECRETS,
  PERSISTENTVOLUMECLAIMS,
];

export const TRIREME_RESOURCES: readonly Resource[] = [
  HEALTHREPORTS,
  NODERECOVERIES,
  NOTIFICATIONCHANNELS,
  PROJECTBACKUPS,
  PROJECTCLONES,
  PROJECTRESTORES,
  PROJECTS,
  PUSHEDIMAGES,
];
