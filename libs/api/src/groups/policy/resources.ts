import { type Resource, define } from "../../schema/resource.ts";
import { PodDisruptionBudget } from "./schema.ts";

export const PODDISRUPTIONBUDGETS = define<PodDisruptionBudget>(PodDisruptionBudget, "poddisruptionbudgets", {
  shortNames: ["pdb"],
  status: true,
});

export const POLICY_RESOURCES: readonly Resource[] = [PODDISRUPTIONBUDGETS];
