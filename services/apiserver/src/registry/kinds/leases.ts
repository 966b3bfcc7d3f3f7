import type { Lease } from "@trireme/api";
import { TriremeError } from "@trireme/base";
import { mayUseFence } from "../../request/policy.ts";
import { fenceKey } from "../../storage/keys.ts";
import { electionOfLease } from "../fence.ts";
import type { Effects } from "../object-store.ts";
import type { Strategy, StrategyContext } from "./strategy.ts";

export const leases: Strategy<Lease> = {
  createsOnUpdate: true,
  isWrittenOften: true,
  effects: fenceEffects,
};

/**
 * When an election Lease changes holder, writes the fence key in the same transaction. The Lease's resourceVersion
 * becomes the new fencing token, so all later writes by the previous holder fail.
 */
function fenceEffects(next: Lease | undefined, current: Lease | undefined, { at, user }: StrategyContext): Effects {
  const election = electionOfLease(at.namespace, at.name);
  if (election === undefined) return { next, preconditions: [], also: [] };
  if (!mayUseFence(user, election) && !user.groups.includes("system:masters")) {
    throw new TriremeError("Forbidden", `User "${user.name}" is not a candidate in the election "${election}"`);
  }
  const key = fenceKey(election);
  if (next === undefined) return { next, preconditions: [], also: [{ deleteRange: { key } }] };
  const holder = next.spec?.holderIdentity ?? "";
  if (current !== undefined && termOf(next) === termOf(current)) return { next, preconditions: [], also: [] };
  return { next, preconditions: [], also: [{ put: { key, value: Buffer.from(holder) } }] };
}

/** Identifies a leadership term. Includes acquireTime, so that a restarted holder starts a new term. */
function termOf(lease: Lease): string {
  return `${lease.spec?.holderIdentity ?? ""} ${lease.spec?.acquireTime ?? ""}`;
}
