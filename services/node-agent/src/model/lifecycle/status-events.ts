import { type Container, type Pod, type PodStatus, RESIZE_PENDING, findCondition } from "@trireme/api";
import { podNameOf } from "./pod-status.ts";

/** An event about a status change. */
export interface StatusEvent {
  readonly type: "normal" | "warning";
  readonly reason: string;
  readonly message: string;
}

/** Returns kubelet's events for CrashLoopBackOff, ImagePullBackOff and a pending resize. Pure. */
export function statusEvents(pod: Pod, before: PodStatus | undefined, after: PodStatus): StatusEvent[] {
  const out: StatusEvent[] = [];
  for (const container of [...(pod.spec.initContainers ?? []), ...pod.spec.containers]) {
    const reason = waitingReason(after, container);
    if (reason === undefined || reason === waitingReason(before, container)) continue;
    if (reason === "CrashLoopBackOff") {
      const message = `Back-off restarting failed container ${container.name} in pod ${podNameOf(pod)}`;
      out.push({ type: "warning", reason: "BackOff", message });
    }
    if (reason === "ImagePullBackOff") {
      out.push(
        { type: "normal", reason: "BackOff", message: `Back-off pulling image "${container.image}"` },
        { type: "warning", reason: "Failed", message: "Error: ImagePullBackOff" },
      );
    }
  }
  const [was, pending] = [before, after].map((one) => findCondition(one, RESIZE_PENDING));
  if (pending !== undefined && pending.reason !== was?.reason) {
    out.push({ type: "warning", reason: `Resize${pending.reason}`, message: pending.message ?? "" });
  }
  return out;
}

function waitingReason(status: PodStatus | undefined, { name }: Container): string | undefined {
  const all = [...(status?.initContainerStatuses ?? []), ...(status?.containerStatuses ?? [])];
  return all.find((one) => one.name === name)?.state?.waiting?.reason;
}
