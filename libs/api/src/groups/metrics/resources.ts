import { define } from "../../schema/resource.ts";
import { NodeMetrics, PodMetrics } from "./schema.ts";

export const NODE_METRICS = define<NodeMetrics>(NodeMetrics, "nodes", { namespaced: false, verbs: ["get", "list"] });
export const POD_METRICS = define<PodMetrics>(PodMetrics, "pods", { verbs: ["get", "list"] });
