import { type Resource, define } from "../../schema/resource.ts";
import { CustomResourceDefinition } from "./schema.ts";

export const CUSTOMRESOURCEDEFINITIONS = define<CustomResourceDefinition>(
  CustomResourceDefinition,
  "customresourcedefinitions",
  { namespaced: false, shortNames: ["crd", "crds"], categories: ["api-extensions"], status: true },
);

export const APIEXTENSIONS_RESOURCES: readonly Resource[] = [CUSTOMRESOURCEDEFINITIONS];
