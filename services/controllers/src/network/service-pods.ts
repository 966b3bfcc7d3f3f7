import {
  type Endpoint,
  type EndpointPort,
  type Node,
  type Pod,
  type Service,
  findCondition,
  keyOf,
} from "@trireme/api";
import { PORTS_CLOSED, holderOf, scopeLabelOf } from "@trireme/contracts";
import { BY_NODE, combineSubscriptions } from "../shared/context.ts";
import type { Informers } from "../shared/informers.ts";
import { isLost } from "../shared/ownership.ts";

/** Endpoints with the same port numbers. */
export interface EndpointGroup {
  readonly ports: readonly EndpointPort[];
  readonly endpoints: readonly Endpoint[];
}

/** Whether a Service selects pods, in which case the controllers manage its endpoints. */
export function hasSelector(service: Service): boolean {
  return service.spec.type !== "ExternalName" && Object.keys(service.spec.selector ?? {}).length > 0;
}

/** Returns the pods that a Service selects. */
export function podsOf(caches: Informers, service: Service): Pod[] {
  return caches.pods.list(service.metadata.namespace).filter((pod) => selects(service, pod));
}

/** Enqueues a Service when it or a pod it selects changes, or the readiness of such a pod's node, or its lock. */
export function watchServices(caches: Informers, enqueue: (key: string) => void): () => void {
  const enqueueServicesOf = (pod: Pod): void => {
    for (const service of caches.services.list(pod.metadata.namespace)) {
      if (selects(service, pod)) enqueue(keyOf(service));
    }
  };
  return combineSubscriptions(
    caches.services.onChange(({ key }) => enqueue(key)),
    caches.pods.onChange(({ type, object, old }) => {
      if (type === "modified" && endpointFields(old!) === endpointFields(object)) return;
      enqueueServicesOf(object);
      if (old !== undefined) enqueueServicesOf(old);
    }),
    caches.nodes.onChange(({ type, object, old }) => {
      if (type === "modified" && readiness(old!) === readiness(object)) return;
      for (const pod of caches.pods.byIndex(BY_NODE, object.metadata.name)) enqueueServicesOf(pod);
    }),
    caches.endpoints.onChange(({ type, object: lock, old }) => {
      const { name, namespace = "" } = lock.metadata;
      if (scopeLabelOf(lock) !== name) return;
      const node = caches.pods.get(namespace, holderOf(lock) ?? "")?.spec.nodeName ?? "";
      // A renewal matters only as a sign of life from a lost node.
      if (type === "modified" && holderOf(old) === holderOf(lock) && !isLost(caches.nodes.get("", node))) return;
      for (const pod of caches.pods.list(namespace)) if (scopeLabelOf(pod) === name) enqueueServicesOf(pod);
    }),
  );
}

const selects = (service: Service, pod: Pod): boolean => selectsLabels(service, pod.metadata.labels ?? {});

export function selectsLabels(service: Service, labels: Readonly<Record<string, string>>): boolean {
  if (!hasSelector(service)) return false;
  return Object.entries(service.spec.selector ?? {}).every(([key, value]) => labels[key] === value);
}

/** Serializes the pod fields that affect its endpoint, for change detection. */
function endpointFields({ metadata, spec, status }: Pod): string {
  const ready = findCondition(status, "Ready");
  return JSON.stringify([
    metadata.labels,
    metadata.deletionTimestamp !== undefined,
    spec.nodeName,
    spec.hostname,
    status?.podIP,
    status?.phase,
    ready?.status,
    ready?.reason,
    ...["ContainersReady", "DisruptionTarget", PORTS_CLOSED].map((type) => findCondition(status, type)?.status),
    status?.containerStatuses?.map(({ state }) => state?.running?.startedAt),
  ]);
}

function readiness(node: Node): string | undefined {
  return findCondition(node.status, "Ready")?.status;
}
