import { type Resource, define } from "../../schema/resource.ts";
import { Lease } from "./schema.ts";

export const LEASES = define<Lease>(Lease, "leases");

export const COORDINATION_RESOURCES: readonly Resource[] = [LEASES];
