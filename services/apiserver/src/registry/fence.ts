import { TriremeError } from "@trireme/base";
import type { Compare } from "@trireme/store-client";
import type { Fence } from "../request/request.ts";
import { fenceKey } from "../storage/keys.ts";
import { mayUseFence } from "../request/policy.ts";
import type { User } from "../request/user.ts";

/** Matches the names of leader election Leases in {@link ELECTION_NAMESPACE}. */
const ELECTION_LEASE = /^trireme-([a-z][a-z0-9-]*)$/;

export const ELECTION_NAMESPACE = "kube-system";

/** Parses the header `Trireme-Fence: <election>=<revision>`. */
export function parseFence(header: string | undefined): Fence | undefined {
  if (header === undefined || header === "") return undefined;
  const match = /^([a-z][a-z0-9-]*)=([1-9][0-9]{0,15})$/.exec(header);
  if (match === null) {
    throw new TriremeError("BadRequest", `Trireme-Fence: "${header}" is not of the form <election>=<revision>`);
  }
  return { election: match[1]!, revision: Number(match[2]) };
}

/** Throws Forbidden unless the user may hold the election's Lease. */
export function checkFenceIdentity(user: User, fence: Fence | undefined): void {
  if (fence === undefined || fence.key !== undefined || mayUseFence(user, fence.election)) return;
  throw new TriremeError("Forbidden", `User "${user.name}" may not use the fence of the election "${fence.election}"`);
}

export const keyOfFence = ({ election, key }: Fence): string => key ?? fenceKey(election);

/** Returns the precondition of a fenced write. */
export function fenceCompare(fence: Fence): Compare {
  return { key: keyOfFence(fence), target: "mod", result: "=", value: fence.revision };
}

/** The error for a write whose fence is stale. */
export function fencedError(fence: Fence, present: number): TriremeError {
  const now = present === 0 ? "the election has no leader" : `the current fence is ${present}`;
  return new TriremeError(
    "Fenced",
    `stale fence ${fence.revision} of the election "${fence.election}": ${now}; stop leading`,
  );
}

/** Returns the name of the election that a Lease belongs to; undefined for other Leases. */
export function electionOfLease(namespace: string | undefined, name: string): string | undefined {
  if (namespace !== ELECTION_NAMESPACE) return undefined;
  return ELECTION_LEASE.exec(name)?.[1];
}
