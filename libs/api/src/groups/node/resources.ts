import { type Resource, define } from "../../schema/resource.ts";
import { RuntimeClass } from "./schema.ts";

export const RUNTIMECLASSES = define<RuntimeClass>(RuntimeClass, "runtimeclasses", { namespaced: false });

export const NODE_RESOURCES: readonly Resource[] = [RUNTIMECLASSES];
