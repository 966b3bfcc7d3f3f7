import { type Resource, define } from "../../schema/resource.ts";
import { EndpointSlice } from "./schema.ts";

export const ENDPOINTSLICES = define<EndpointSlice>(EndpointSlice, "endpointslices");

export const DISCOVERY_RESOURCES: readonly Resource[] = [ENDPOINTSLICES];
