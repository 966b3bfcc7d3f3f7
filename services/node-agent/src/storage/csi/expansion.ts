/** The node's part of a volume expansion, which follows that of the external resizer. */
import { status as grpc } from "@grpc/grpc-js";
import { type PersistentVolumeClaim, RESIZE_CONDITIONS, findCondition, formatTime, parseQuantity } from "@trireme/api";
import { errorFrom } from "@trireme/base";
import type { ResourceClient } from "@trireme/client";
import { isFinal, driverErrorCode } from "./rpc.ts";

const INFEASIBLE = new Set([grpc.INVALID_ARGUMENT, grpc.OUT_OF_RANGE, grpc.NOT_FOUND]);

export const bytesOf = (size = "0"): bigint => BigInt(parseQuantity(size).value);

/** Returns which component must act for a claim to reach `size`, the capacity of its volume. */
export function expansionTurn({ status }: PersistentVolumeClaim, size: string): "node" | "resizer" | "none" {
  const state = status?.allocatedResourceStatuses?.["storage"];
  if (state !== undefined)
    return state === "NodeResizePending" || state === "NodeResizeInProgress" ? "node" : "resizer";
  if (bytesOf(status?.capacity?.["storage"]) >= bytesOf(size)) return "none";
  // Older resizers set only this condition.
  return findCondition(status, "FileSystemResizePending") ? "node" : "resizer";
}

/** Runs `expand`, and records its progress and result in the claim's status. */
export async function expandClaim(
  claims: Pick<ResourceClient<PersistentVolumeClaim>, "patch">,
  claim: PersistentVolumeClaim,
  { size, now, expand }: { readonly size: string; readonly now: number; readonly expand: () => Promise<unknown> },
): Promise<void> {
  let { resourceVersion } = claim.metadata;
  const { allocatedResourceStatuses: states, conditions = [] } = claim.status ?? {};
  const write = async (storage: string | null, fields: object = {}): Promise<void> => {
    const status = { ...fields, ...(states && { allocatedResourceStatuses: { storage } }) };
    const body = { metadata: { resourceVersion }, status };
    ({ resourceVersion } = (
      await claims.patch(claim.metadata.name, { type: "merge", subresource: "status", body })
    ).metadata);
  };
  await write("NodeResizeInProgress");
  try {
    await expand();
  } catch (error) {
    if (!isFinal(error)) throw error;
    // The resizer accepts a changed request only after the last one has become infeasible.
    const isOver =
      INFEASIBLE.has(driverErrorCode(error)!) || bytesOf(claim.spec.resources?.requests?.["storage"]) !== bytesOf(size);
    const type = "NodeResizeError";
    const lastTransitionTime = findCondition(claim.status, type)?.lastTransitionTime ?? formatTime(now);
    const failure = { type, status: "True", lastTransitionTime, message: errorFrom(error).message };
    const others = conditions.filter((one) => one.type !== type);
    await write(isOver ? "NodeResizeInfeasible" : "NodeResizeInProgress", { conditions: [...others, failure] });
    throw error;
  }
  await write(null, {
    capacity: { storage: size },
    conditions: conditions.filter(({ type }) => !RESIZE_CONDITIONS.has(type)),
  });
}
