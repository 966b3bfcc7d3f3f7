import { behavior } from "../../behavior/behavior.ts";
import { AGE, NAME, count, formatLabels, printer, text } from "../../behavior/column.ts";
import { REPLICAS, TEMPLATE } from "../core/pods/template-columns.ts";
import { workloadWarnings } from "../core/pods/warnings.ts";
import { defaultDaemonSet, defaultDeployment, defaultReplicaSet, defaultStatefulSet } from "./defaults.ts";
import { CONTROLLERREVISIONS, DAEMONSETS, DEPLOYMENTS, REPLICASETS, STATEFULSETS } from "./resources.ts";
import type { ControllerRevision, DaemonSet, Deployment, ReplicaSet, StatefulSet } from "./schema.ts";
import {
  validateControllerRevision,
  validateControllerRevisionUpdate,
  validateDaemonSet,
  validateDeployment,
  validateReplicaSet,
  validateStatefulSet,
  validateStatefulSetUpdate,
  validateWorkloadUpdate,
} from "./validation.ts";

const deploymentPrinter = printer<Deployment>([
  NAME,
  text("Ready", "Ready and desired replicas.", ({ spec, status }: Deployment) => {
    return `${status?.readyReplicas ?? 0}/${spec.replicas ?? 1}`;
  }),
  text(
    "Up-to-date",
    "Number of replicas with the current template.",
    ({ status }: Deployment) => status?.updatedReplicas ?? 0,
  ),
  text(
    "Available",
    "Number of replicas that are ready for at least minReadySeconds.",
    ({ status }: Deployment) => status?.availableReplicas ?? 0,
  ),
  AGE,
  ...TEMPLATE,
]);

const replicaSetPrinter = printer<ReplicaSet>([...REPLICAS, ...TEMPLATE]);

const daemonSetPrinter = printer<DaemonSet>([
  NAME,
  count(
    "Desired",
    "Number of nodes that should run the Pod.",
    ({ status }: DaemonSet) => status?.desiredNumberScheduled ?? 0,
  ),
  count("Current", "Number of nodes that run the Pod.", ({ status }: DaemonSet) => status?.currentNumberScheduled ?? 0),
  count("Ready", "Number of ready Pods.", ({ status }: DaemonSet) => status?.numberReady ?? 0),
  count("Up-to-date", "Number of Pods with the current template.", ({ status }: DaemonSet) => {
    return status?.updatedNumberScheduled ?? 0;
  }),
  count("Available", "Number of available Pods.", ({ status }: DaemonSet) => status?.numberAvailable ?? 0),
  text("Node Selector", "Node selector of the Pods.", ({ spec }: DaemonSet) =>
    formatLabels(spec.template.spec.nodeSelector),
  ),
  AGE,
  ...TEMPLATE,
]);

const statefulSetPrinter = printer<StatefulSet>([
  NAME,
  text("Ready", "Ready and desired replicas.", ({ spec, status }: StatefulSet) => {
    return `${status?.readyReplicas ?? 0}/${spec.replicas ?? 1}`;
  }),
  AGE,
  ...TEMPLATE.slice(0, 2),
]);

const controllerRevisionPrinter = printer<ControllerRevision>([
  NAME,
  text("Controller", "Controller of the revision.", ({ metadata }: ControllerRevision) => {
    const owner = metadata.ownerReferences?.find((one) => one.controller === true);
    return owner === undefined
      ? "<none>"
      : `${owner.kind.toLowerCase()}.${owner.apiVersion.split("/")[0]}/${owner.name}`;
  }),
  text("Revision", "Revision number.", ({ revision }: ControllerRevision) => revision),
  AGE,
]);

export const APPS_BEHAVIORS = [
  behavior(DEPLOYMENTS, {
    defaults: defaultDeployment,
    validate: validateDeployment,
    validateUpdate: validateWorkloadUpdate,
    warnings: workloadWarnings,
    printer: deploymentPrinter,
  }),
  behavior(REPLICASETS, {
    defaults: defaultReplicaSet,
    validate: validateReplicaSet,
    validateUpdate: validateWorkloadUpdate,
    warnings: workloadWarnings,
    printer: replicaSetPrinter,
  }),
  behavior(DAEMONSETS, {
    defaults: defaultDaemonSet,
    validate: validateDaemonSet,
    validateUpdate: validateWorkloadUpdate,
    warnings: workloadWarnings,
    printer: daemonSetPrinter,
  }),
  behavior(STATEFULSETS, {
    defaults: defaultStatefulSet,
    validate: validateStatefulSet,
    validateUpdate: validateStatefulSetUpdate,
    warnings: workloadWarnings,
    printer: statefulSetPrinter,
  }),
  behavior(CONTROLLERREVISIONS, {
    validate: validateControllerRevision,
    validateUpdate: validateControllerRevisionUpdate,
    printer: controllerRevisionPrinter,
  }),
];
