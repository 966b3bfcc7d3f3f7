import { COMPONENTSTATUSES, type ComponentStatus, LEASES, type Lease } from "@trireme/api";
import type { ListOptions } from "../request/request.ts";
import type { Lists } from "./lists.ts";
import { selectionOf } from "./selection.ts";

/** Returns the health of the control plane. An elected component is healthy while its Lease has not expired. */
export async function componentStatuses(lists: Lists, options: ListOptions, nowMs: number): Promise<ComponentStatus[]> {
  const selection = selectionOf(COMPONENTSTATUSES, options.labelSelector, options.fieldSelector);
  const { items } = await lists.list(LEASES, "kube-system", {});
  const hasLeader = (name: string): boolean => {
    const lease = items.find(({ object }) => object.metadata.name === name)?.object as Lease | undefined;
    const { holderIdentity = "", renewTime = "", leaseDurationSeconds = 0 } = lease?.spec ?? {};
    return holderIdentity !== "" && Date.parse(renewTime) + leaseDurationSeconds * 1000 > nowMs;
  };
  return [
    statusOf("controller-manager", hasLeader("trireme-controllers")),
    // The list is linearizable, so it fails unless the store has a quorum.
    statusOf("etcd-0", true),
    statusOf("scheduler", hasLeader("trireme-scheduler")),
  ].filter((status) => selection.matches(status));
}

function statusOf(name: string, isHealthy: boolean): ComponentStatus {
  const health = isHealthy ? { status: "True", message: "ok" } : { status: "False", error: "no leader" };
  return {
    apiVersion: "v1",
    kind: "ComponentStatus",
    metadata: { name },
    conditions: [{ type: "Healthy", ...health }],
  };
}
