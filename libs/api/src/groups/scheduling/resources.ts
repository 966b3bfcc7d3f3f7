import { type Resource, define } from "../../schema/resource.ts";
import { PriorityClass } from "./schema.ts";

export const PRIORITYCLASSES = define<PriorityClass>(PriorityClass, "priorityclasses", {
  namespaced: false,
  shortNames: ["pc"],
});

export const SCHEDULING_RESOURCES: readonly Resource[] = [PRIORITYCLASSES];
