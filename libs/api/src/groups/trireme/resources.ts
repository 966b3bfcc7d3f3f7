import { type Resource, define } from "../../schema/resource.ts";
import { DAEMONSETS, DEPLOYMENTS, STATEFULSETS } from "../apps/resources.ts";
import { HORIZONTALPODAUTOSCALERS } from "../autoscaling/resources.ts";
import { CRONJOBS, JOBS } from "../batch/resources.ts";
import { CONFIGMAPS, PERSISTENTVOLUMECLAIMS, SECRETS, SERVICES } from "../core/resources.ts";
import { INGRESSES, NETWORKPOLICIES } from "../networking/resources.ts";
import { Project } from "./schema.ts";

export const PROJECTS = define<Project>(Project, "projects", { status: true });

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

export const TRIREME_RESOURCES: readonly Resource[] = [PROJECTS];
