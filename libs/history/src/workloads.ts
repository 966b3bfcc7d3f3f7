import { POD_TEMPLATE_HASH, cronJobOfRun } from "@trireme/api";
import type { PostMortem } from "./node-records.ts";

/** Returns a pod's controller, and the Deployment or CronJob above it. Derived from names, since both may be deleted. */
export function workloadsOf({ labels, owner }: Pick<PostMortem, "labels" | "owner">): { kind: string; name: string }[] {
  if (owner === undefined) return [];
  const suffix = `-${labels[POD_TEMPLATE_HASH]}`;
  if (owner.kind === "ReplicaSet" && owner.name.endsWith(suffix)) {
    return [owner, { kind: "Deployment", name: owner.name.slice(0, -suffix.length) }];
  }
  const cronJob = owner.kind === "Job" ? cronJobOfRun(owner.name) : undefined;
  return cronJob === undefined ? [owner] : [owner, { kind: "CronJob", name: cronJob }];
}
