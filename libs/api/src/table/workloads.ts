import type {
  ControllerRevision,
  DaemonSet,
  Deployment,
  LabelSelector,
  PodTemplate,
  PodTemplateSpec,
  ReplicaSet,
  ReplicationController,
  StatefulSet,
} from "../kinds.ts";
import { formatLabelSelector } from "../selectors.ts";
import { AGE, type ColumnOf, NAME, count, formatLabels, orNone, printer, text, wide } from "./column.ts";

interface Workload {
  spec: { selector?: LabelSelector; template: PodTemplateSpec };
}

/** Pod template and selector columns, shown with `-o wide`. */
export const TEMPLATE: readonly ColumnOf<Workload>[] = [
  text<Workload>("Containers", "Names of the containers.", ({ spec }) => containersOf(spec.template, "name")),
  text<Workload>("Images", "Images of the containers.", ({ spec }) => containersOf(spec.template, "image")),
  text<Workload>("Selector", "Selector of the workload's Pods.", ({ spec }) => selectorText(spec.selector)),
].map(wide);

function containersOf(template: PodTemplateSpec | undefined, field: "name" | "image"): string {
  return (template?.spec?.containers ?? []).map((container) => container[field] ?? "").join(",");
}

function selectorText(selector: LabelSelector | undefined): string {
  return orNone(formatLabelSelector(selector));
}

export const deploymentPrinter = printer<Deployment>([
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

const REPLICAS: readonly ColumnOf<Pick<ReplicaSet, "metadata" | "status"> & { spec: { replicas?: number } }>[] = [
  NAME,
  count("Desired", "Desired number of replicas.", ({ spec }) => spec.replicas ?? 1),
  count("Current", "Current number of replicas.", ({ status }) => status?.replicas ?? 0),
  count("Ready", "Number of ready replicas.", ({ status }) => status?.readyReplicas ?? 0),
  AGE,
];

export const replicaSetPrinter = printer<ReplicaSet>([...REPLICAS, ...TEMPLATE]);

export const replicationControllerPrinter = printer<ReplicationController>([
  ...REPLICAS,
  ...TEMPLATE.slice(0, 2),
  wide(text("Selector", "Selector of the Pods.", ({ spec }: ReplicationController) => formatLabels(spec.selector))),
]);

export const podTemplatePrinter = printer<PodTemplate>([
  NAME,
  text("Containers", "Names of the containers.", ({ template }: PodTemplate) => containersOf(template, "name")),
  text("Images", "Images of the containers.", ({ template }: PodTemplate) => containersOf(template, "image")),
  text("Pod Labels", "Labels of the Pods.", ({ template }: PodTemplate) => formatLabels(template?.metadata?.labels)),
]);

export const daemonSetPrinter = printer<DaemonSet>([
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

export const statefulSetPrinter = printer<StatefulSet>([
  NAME,
  text("Ready", "Ready and desired replicas.", ({ spec, status }: StatefulSet) => {
    return `${status?.readyReplicas ?? 0}/${spec.replicas ?? 1}`;
  }),
  AGE,
  ...TEMPLATE.slice(0, 2),
]);

export const controllerRevisionPrinter = printer<ControllerRevision>([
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
