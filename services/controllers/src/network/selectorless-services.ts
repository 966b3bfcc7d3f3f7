import {
  ENDPOINTSLICES,
  type Endpoint,
  type EndpointSlice,
  type Node,
  SERVICES,
  type Service,
  internalIpv4,
  isNodeReady,
} from "@trireme/api";
import { type Clock, ignoring } from "@trireme/base";
import { canonical } from "../shared/canonical.ts";
import type { ControllerContext, Outcome } from "../shared/context.ts";
import { Expectations, STALE_CACHE_REQUEUE_MS } from "../shared/expectations.ts";
import { controllerReference } from "../shared/ownership.ts";

/** Maintains selectorless Services, each with a single EndpointSlice that the caller computes. */
export class SelectorlessServices {
  private readonly context: ControllerContext;
  private readonly expectations = new Expectations();

  constructor(context: ControllerContext) {
    this.context = context;
  }

  /**
   * Ensures that the Service exists, then syncs its EndpointSlice. `update` returns undefined if the slice is up to
   * date.
   */
  async reconcile(
    key: string,
    desired: Service,
    sliceName: string,
    update: (service: Service, present: EndpointSlice | undefined) => EndpointSlice | undefined,
  ): Promise<Outcome | void> {
    if (!this.expectations.met(key)) return { requeueAfterMs: STALE_CACHE_REQUEUE_MS };
    const { client, caches } = this.context;
    const { name, namespace = "" } = desired.metadata;
    const service = caches.services.get(namespace, name);
    if (service === undefined) {
      const created = await ignoring("AlreadyExists", client.resource<Service>(SERVICES, namespace).create(desired));
      if (created !== undefined) this.expectations.wrote(key, caches.services, created);
      return { requeueAfterMs: STALE_CACHE_REQUEUE_MS };
    }
    const present = caches.endpointSlices.get(namespace, sliceName);
    const slice = update(service, present);
    if (slice === undefined) return;
    const slices = client.resource<EndpointSlice>(ENDPOINTSLICES, namespace);
    const written = await (present === undefined ? slices.create(slice) : slices.update(slice));
    this.expectations.wrote(key, caches.endpointSlices, written);
  }
}

interface SliceContent extends Required<Pick<EndpointSlice, "ports" | "endpoints">> {
  readonly name: string;
  /** Value of the `managed-by` label. */
  readonly manager: string;
  readonly labels?: Readonly<Record<string, string>>;
}

/** Returns the slice to write for a Service, or undefined if `present` has the same endpoints, ports and owner. */
export function sliceUpdate(
  service: Service,
  { name, manager, labels, ...content }: SliceContent,
  present: EndpointSlice | undefined,
): EndpointSlice | undefined {
  const slice: EndpointSlice = {
    apiVersion: "discovery.k8s.io/v1",
    kind: "EndpointSlice",
    metadata: {
      name,
      namespace: service.metadata.namespace ?? "",
      labels: {
        "kubernetes.io/service-name": service.metadata.name,
        "endpointslice.kubernetes.io/managed-by": manager,
        ...labels,
      },
      ownerReferences: [controllerReference(SERVICES, service)],
    },
    addressType: "IPv4",
    ...content,
  };
  if (present === undefined) return slice;
  const relevant = ({ endpoints, ports, metadata }: EndpointSlice): string =>
    canonical([endpoints ?? [], ports ?? [], metadata.ownerReferences?.[0]?.uid]);
  if (relevant(present) === relevant(slice)) return undefined;
  return { ...slice, metadata: { ...present.metadata, ...slice.metadata } };
}

/**
 * Maximum endpoints per slice, as in Kubernetes. Nodes beyond the limit are omitted. Their pods are unaffected, because
 * pods use the node-local instance.
 */
const MAX_ENDPOINTS = 100;

/** Changes that are not urgent are collected for this long, since each update of a slice is sent to all nodes. */
const BATCH_MS = 2000;

/** Calls `update` once for all requests that arrive within {@link BATCH_MS} of the first. */
export function batched(
  clock: Clock,
  update: () => void,
): { readonly request: () => void; readonly cancel: () => void } {
  let cancel: (() => void) | undefined;
  const run = (): void => {
    cancel = undefined;
    update();
  };
  return {
    request: () => {
      cancel ??= clock.after(BATCH_MS, run);
    },
    cancel: () => cancel?.(),
  };
}

/** Returns one endpoint per node, for Services backed by a per-node process. */
export function nodeEndpoints(nodes: readonly Node[]): Endpoint[] {
  return nodes
    .toSorted((a, b) => (a.metadata.name < b.metadata.name ? -1 : 1))
    .flatMap(endpointOf)
    .slice(0, MAX_ENDPOINTS);
}

function endpointOf(node: Node): Endpoint[] {
  const address = internalIpv4(node);
  if (address === undefined) return [];
  const ready = isNodeReady(node);
  const { name, uid } = node.metadata;
  return [
    {
      addresses: [address],
      conditions: { ready, serving: ready, terminating: false },
      nodeName: name,
      targetRef: { kind: "Node", name, ...(uid === undefined ? {} : { uid }) },
    },
  ];
}
