/** The step that gives the routes to pods that have passed. Pure. */
import type { KubeObject, Service } from "@trireme/api";
import { inSwitchOrder, isPublishing } from "@trireme/compose";
import { idOf } from "@trireme/release";
import { type Attempted, RETRY_MS, UNAVAILABLE_MS, appliedObjects, isRetried, rejections } from "./apply.ts";
import { fail } from "./failure.ts";
import { notDeleted, removedMembers } from "./prune.ts";
import { type Decision, type InRelease, RECHECK_MS, REFUSED_MS, advance, pending } from "./release.ts";

/** How long the old ports and pods outlast a change of hosts. A proxy may delay its reload by 3.5 s. */
const PROXY_RELOAD_MS = 6_000;

/** The API rejects a node port that another Service holds, so such Services are left to the steps Clear and Apply. */
const isSwitched = (object: KubeObject): boolean =>
  object.kind === "Ingress" || (isPublishing(object) && (object as Service).spec.type !== "NodePort");

/** Returns the routes that the step applies, in order. */
export function dueRoutes(state: InRelease, members: readonly KubeObject[]): KubeObject[] {
  const deferred = appliedObjects(state).filter((one) => state.release.deferred?.includes(idOf(one)));
  return inSwitchOrder(deferred.filter(isSwitched), members);
}

export interface Switching extends Attempted {
  readonly members: readonly KubeObject[];
  /** The `stepMs` since which no route has changed. A new leader starts without it, which only prolongs the wait. */
  readonly unchangedSince?: number | undefined;
}

/** Of two holders of an address, the older one serves it. So the deletion of that one moves the address in one write. */
export function decideSwitch(switched: Switching): Decision & Pick<Switching, "unchangedSince"> {
  const { attempts, members, release, stepMs, unchangedSince = stepMs } = switched;
  const { deferred = [] } = release;
  if (isRetried(switched)) return { recheckMs: RETRY_MS };
  if (rejections(switched).length > 0) return fail(switched, rejections(switched));
  const leaving = removedMembers(switched, members).filter((one) => isSwitched(one) && deferred.includes(idOf(one)));
  // A restricted path goes last, since the open route of its host would otherwise serve it for a moment.
  const deletions = pending(inSwitchOrder(leaving, []).toReversed());
  if (deletions.length > 0)
    return stepMs > UNAVAILABLE_MS + REFUSED_MS
      ? fail(switched, deletions.map(notDeleted))
      : { deletions, recheckMs: RECHECK_MS };
  const complete = { status: advance(switched, { ...release, step: "Replan" }) };
  if (!deferred.some((id) => id.startsWith("Ingress/"))) return complete;
  // `stepMs` precedes the writes, so only the next observation has a time at which they are done. A webhook may change
  // the object at each write.
  const hasWritten = attempts.some(({ result }) => result === "changed");
  if (hasWritten && stepMs < UNAVAILABLE_MS) return { recheckMs: RETRY_MS };
  const remainingMs = unchangedSince + PROXY_RELOAD_MS - stepMs;
  return remainingMs > 0 ? { recheckMs: remainingMs, unchangedSince } : complete;
}
