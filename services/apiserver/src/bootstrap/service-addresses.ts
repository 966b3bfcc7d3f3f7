import { type Resource, SERVICECIDRS, type ServiceCIDR } from "@trireme/api";
import { ignoring } from "@trireme/base";
import type { RequestPipeline } from "../pipeline/pipeline.ts";
import { rfc3339 } from "../registry/metadata.ts";
import type { Caller } from "../request/request.ts";
import type { WatchCache } from "../storage/watch-cache.ts";

const NAME = "kubernetes";
const FINALIZER = "networking.k8s.io/service-cidr-finalizer";

/** Creates the ServiceCIDR of the cluster's Service range. Idempotent. */
export async function ensureServiceCidr(
  pipeline: RequestPipeline,
  cache: WatchCache,
  caller: Caller,
  cidr: string,
  nowMs: number,
): Promise<void> {
  const resource = SERVICECIDRS as Resource;
  const present = cache.of(resource).get(NAME)?.object as ServiceCIDR | undefined;
  if (present === undefined) {
    const object = { metadata: { name: NAME, finalizers: [FINALIZER] }, spec: { cidrs: [cidr] } };
    // Another server may have created it concurrently.
    await ignoring("AlreadyExists", pipeline.create(caller, { resource }, object, {}));
  }
  if (present?.status?.conditions !== undefined) return;
  const ready = { type: "Ready", status: "True", reason: "", message: "Kubernetes Service CIDR is ready" };
  const body = { status: { conditions: [{ ...ready, lastTransitionTime: rfc3339(nowMs) }] } };
  await pipeline.patch(caller, { resource, name: NAME, subresource: "status" }, { type: "merge", body });
}
