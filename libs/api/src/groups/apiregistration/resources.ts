import { type Resource, define } from "../../schema/resource.ts";
import { APIService } from "./schema.ts";

export const APISERVICES = define<APIService>(APIService, "apiservices", {
  namespaced: false,
  categories: ["api-extensions"],
  status: true,
});

export const APIREGISTRATION_RESOURCES: readonly Resource[] = [APISERVICES];
