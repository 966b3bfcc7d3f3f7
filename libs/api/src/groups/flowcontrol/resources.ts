import { type Resource, define } from "../../schema/resource.ts";
import { FlowSchema, PriorityLevelConfiguration } from "./schema.ts";

export const FLOWSCHEMAS = define<FlowSchema>(FlowSchema, "flowschemas", { namespaced: false, status: true });
export const PRIORITYLEVELCONFIGURATIONS = define<PriorityLevelConfiguration>(
  PriorityLevelConfiguration,
  "prioritylevelconfigurations",
  { namespaced: false, status: true },
);

export const FLOWCONTROL_RESOURCES: readonly Resource[] = [FLOWSCHEMAS, PRIORITYLEVELCONFIGURATIONS];
