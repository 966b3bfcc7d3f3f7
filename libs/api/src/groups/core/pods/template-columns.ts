import { AGE, type ColumnOf, NAME, count, orNone, text, wide } from "../../../behavior/column.ts";
import { formatLabelSelector } from "../../../objects/selectors.ts";
import type { LabelSelector } from "../../../schema/meta.ts";
import type { KubeObject } from "../../../schema/resource.ts";
import type { PodTemplateSpec } from "./schema.ts";

interface Workload {
  spec: { selector?: LabelSelector; template: PodTemplateSpec };
}

/** Pod template and selector columns, shown with `-o wide`. */
export const TEMPLATE: readonly ColumnOf<Workload>[] = [
  text<Workload>("Containers", "Names of the containers.", ({ spec }) => containersOf(spec.template, "name")),
  text<Workload>("Images", "Images of the containers.", ({ spec }) => containersOf(spec.template, "image")),
  text<Workload>("Selector", "Selector of the workload's Pods.", ({ spec }) => selectorText(spec.selector)),
].map(wide);

export function containersOf(template: PodTemplateSpec | undefined, field: "name" | "image"): string {
  return (template?.spec?.containers ?? []).map((container) => container[field] ?? "").join(",");
}

function selectorText(selector: LabelSelector | undefined): string {
  return orNone(formatLabelSelector(selector));
}

interface Replicated extends KubeObject {
  spec: { replicas?: number };
  status?: { replicas?: number; readyReplicas?: number };
}

/** Columns of ReplicaSets and ReplicationControllers. */
export const REPLICAS: readonly ColumnOf<Replicated>[] = [
  NAME,
  count("Desired", "Desired number of replicas.", ({ spec }) => spec.replicas ?? 1),
  count("Current", "Current number of replicas.", ({ status }) => status?.replicas ?? 0),
  count("Ready", "Number of ready replicas.", ({ status }) => status?.readyReplicas ?? 0),
  AGE,
];
