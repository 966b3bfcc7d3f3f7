import { ENDPOINTS, type Endpoints, type Service, keyOf, splitKey } from "@trireme/api";
import { ignoring } from "@trireme/base";
import { scopeLabelOf } from "@trireme/contracts";
import {
  BY_SERVICE,
  type ControllerContext,
  type Outcome,
  type ReconcilerSpec,
  combineSubscriptions,
} from "../../shared/context.ts";
import { Expectations, STALE_CACHE_REQUEUE_MS } from "../../shared/expectations.ts";
import { type ServiceEndpoints, endpointGroups, sourcesOf } from "../pod-endpoints.ts";
import { hasSelector, watchServices } from "../service-pods.ts";
import { MANAGED_ENDPOINTS, decideEndpoints } from "./decide.ts";

/** Keys of the built-in Services whose EndpointSlices the control plane maintains. */
const OWN_SERVICES = new Set(["default/kubernetes", "kube-system/kube-dns"]);

/** Maintains the Endpoints of Services, for clients that do not read EndpointSlices. */
export class EndpointsController implements ReconcilerSpec {
  readonly name = "endpoints";
  readonly workers = 4;
  private readonly context: ControllerContext;
  private readonly expectations = new Expectations();
  /** Keys of deleted Services whose Endpoints may still exist. */
  private readonly removed = new Set<string>();

  constructor(context: ControllerContext) {
    this.context = context;
  }

  watch(enqueue: (key: string) => void): () => void {
    const { caches } = this.context;
    return combineSubscriptions(
      caches.services.onChange(({ key, type }) => {
        if (type === "deleted") this.removed.add(key);
      }),
      watchServices(caches, enqueue),
      caches.endpoints.onChange(({ key, object }) => scopeLabelOf(object) === undefined && enqueue(key)),
      caches.endpointSlices.onChange(({ object }) => {
        const service = `${object.metadata.namespace}/${object.metadata.labels?.["kubernetes.io/service-name"]}`;
        if (OWN_SERVICES.has(service)) enqueue(service);
      }),
    );
  }

  async reconcile(key: string): Promise<Outcome | void> {
    const { namespace, name } = splitKey(key);
    const { client, caches } = this.context;
    if (!this.expectations.met(key)) return { requeueAfterMs: STALE_CACHE_REQUEUE_MS };
    const service = caches.services.get(namespace, name);
    const present = this.context.caches.endpoints.get(namespace, name);
    // A Service with the name of Patroni's lock must neither overwrite nor delete it.
    if (scopeLabelOf(present) !== undefined) return void this.removed.delete(key);
    if (service === undefined) return this.remove(key, present);
    this.removed.delete(key);
    const { groups, changesInMs } = this.groupsOf(service) ?? {};
    const next = groups === undefined ? released(present) : decideEndpoints(service, groups, present);
    const outcome = changesInMs === undefined ? undefined : { requeueAfterMs: changesInMs };
    if (next === undefined) return outcome;
    const api = client.resource<Endpoints>(ENDPOINTS, namespace);
    const written = await (present === undefined ? api.create(next) : api.update(next));
    this.expectations.wrote(key, this.context.caches.endpoints, written);
    return outcome;
  }

  /** Returns the Service's endpoints grouped by ports, or undefined if they are user-managed. */
  private groupsOf(service: Service): ServiceEndpoints | undefined {
    const { caches, clock } = this.context;
    if (hasSelector(service)) return endpointGroups(sourcesOf(caches, service, clock.now()));
    if (!OWN_SERVICES.has(keyOf(service))) return undefined;
    const groups = caches.endpointSlices
      .byIndex(BY_SERVICE, keyOf(service))
      .map(({ ports = [], endpoints = [] }) => ({ ports, endpoints }));
    return { groups };
  }

  /** Deletes the Endpoints of a deleted Service. User-created Endpoints that never had a Service are kept. */
  private async remove(key: string, present: Endpoints | undefined): Promise<void> {
    const isManaged = present?.metadata.labels?.[MANAGED_ENDPOINTS] !== undefined;
    if (present !== undefined && (isManaged || this.removed.has(key))) {
      const { namespace, name, uid } = present.metadata;
      const api = this.context.client.resource<Endpoints>(ENDPOINTS, namespace);
      await ignoring("NotFound", api.delete(name, uid === undefined ? {} : { preconditions: { uid } }));
    }
    this.removed.delete(key);
  }
}

/** Removes the managed-by label. Once a Service has no selector, its Endpoints are user-managed. */
function released(present: Endpoints | undefined): Endpoints | undefined {
  const { [MANAGED_ENDPOINTS]: label, ...labels } = present?.metadata.labels ?? {};
  if (present === undefined || label === undefined) return undefined;
  return { ...present, apiVersion: "v1", kind: "Endpoints", metadata: { ...present.metadata, labels } };
}
