import type { DeviceResourceClaim, ResourceSlice } from "../kinds.ts";
import { AGE, NAME, printer, text } from "./column.ts";

export const nameAndAgePrinter = printer([NAME, AGE]);

export const resourceClaimPrinter = printer<DeviceResourceClaim>([
  NAME,
  text("State", "Whether the claim is pending, allocated, reserved or deleted.", stateOf),
  AGE,
]);

function stateOf({ metadata, status }: DeviceResourceClaim): string {
  const states = metadata.deletionTimestamp === undefined ? [] : ["deleted"];
  if (status?.allocation !== undefined) states.push("allocated", ...(status.reservedFor?.length ? ["reserved"] : []));
  return states.join(",") || "pending";
}

export const resourceSlicePrinter = printer<ResourceSlice>([
  NAME,
  text("Node", "Node that has the devices.", ({ spec }: ResourceSlice) => spec.nodeName ?? ""),
  text("Driver", "Driver of the devices.", ({ spec }: ResourceSlice) => spec.driver),
  text("Pool", "Pool of the devices.", ({ spec }: ResourceSlice) => spec.pool.name),
  AGE,
]);
