import {
  IPADDRESSES,
  type IPAddress,
  type KubeObject,
  type Resource,
  SERVICECIDRS,
  SERVICES,
  type ServiceCIDR,
  type Service,
} from "@trireme/api";
import { ignoring } from "@trireme/base";
import type { RequestPipeline } from "../pipeline/pipeline.ts";
import { rfc3339 } from "../registry/metadata.ts";
import { addressOf } from "../registry/kinds/services.ts";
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
    await createOnce(pipeline, caller, resource, object);
  }
  if (present?.status?.conditions !== undefined) return;
  const ready = { type: "Ready", status: "True", reason: "", message: "Kubernetes Service CIDR is ready" };
  const body = { status: { conditions: [{ ...ready, lastTransitionTime: rfc3339(nowMs) }] } };
  await pipeline.patch(caller, { resource, name: NAME, subresource: "status" }, { type: "merge", body });
}

/**
 * Creates missing IPAddresses and deletes orphaned ones. Service writes normally keep them in sync, but servers running
 * an older release do not.
 */
export async function ensureIpAddresses(pipeline: RequestPipeline, cache: WatchCache, caller: Caller): Promise<void> {
  const resource = IPADDRESSES as Resource;
  const wanted = new Map<string, IPAddress>();
  for (const { object } of cache.of(SERVICES).range("")) {
    const address = addressOf(object as Service);
    if (address !== undefined) wanted.set(address.metadata.name, address);
  }
  const present = new Set<string>();
  for (const { object } of [...cache.of(resource).range("")]) {
    const { name, labels, uid } = object.metadata;
    present.add(name);
    const isOwn = labels?.["ipaddress.kubernetes.io/managed-by"] !== undefined;
    if (wanted.has(name) || !isOwn) continue;
    await ignoring(["NotFound", "Conflict"], pipeline.delete(caller, { resource, name }, { uid }));
  }
  for (const [name, address] of wanted) if (!present.has(name)) await createOnce(pipeline, caller, resource, address);
}

async function createOnce(
  pipeline: RequestPipeline,
  caller: Caller,
  resource: Resource,
  object: KubeObject,
): Promise<void> {
  // Another server may have created it concurrently.
  await ignoring("AlreadyExists", pipeline.create(caller, { resource }, object, {}));
}
