import { ENDPOINTSLICES, type EndpointSlice, type Service, splitKey } from "@trireme/api";
import { ignoring } from "@trireme/base";
import {
  BY_SERVICE,
  type ControllerContext,
  type Outcome,
  type ReconcilerSpec,
  combineSubscriptions,
} from "../../shared/context.ts";
import { Expectations, STALE_CACHE_REQUEUE_MS } from "../../shared/expectations.ts";
import { inParallel } from "../../shared/parallel.ts";
import { type ServiceEndpoints, endpointGroups, sourcesOf } from "../pod-endpoints.ts";
import { hasSelector, watchServices } from "../service-pods.ts";
import {
  type EndpointSliceAction,
  type EndpointSliceObserved,
  decideEndpointSlices,
  inWriteOrder,
  serviceOwner,
} from "./decide.ts";
import { isMirrored, mirrorOwner, mirroredGroups } from "./mirror.ts";
import { decideWait } from "./waiting.ts";

/**
 * Every node receives every write of a slice, so in large clusters the writes for a Service are at least a batch period
 * apart. The maximum is a quarter of the 2 s that an agent waits for the removal of a terminating pod.
 */
const BATCH = { fromNodes: 50, msPerNode: 1, maxMs: 500 };

/** No event of a Service's pods follows the limit of its wait, and none need follow a change of its workload. */
const WAIT_CHECK_MS = 1000;

type Desired = Omit<EndpointSliceObserved, "slices"> & ServiceEndpoints;

/** Maintains the EndpointSlices of Services with a selector, and those that mirror user-managed Endpoints. */
export class EndpointSliceController implements ReconcilerSpec {
  readonly name = "endpointslice";
  readonly workers = 8;
  private readonly context: ControllerContext;
  private readonly expectations = new Expectations();
  /** When each Service's slices were last written, during its batch period. */
  private readonly writtenAt = new Map<string, number>();

  constructor(context: ControllerContext) {
    this.context = context;
  }

  watch(enqueue: (key: string) => void): () => void {
    return combineSubscriptions(
      watchServices(this.context.caches, enqueue),
      this.context.caches.endpointSlices.onChange(({ object }) => {
        const service = object.metadata.labels?.["kubernetes.io/service-name"];
        if (service !== undefined) enqueue(`${object.metadata.namespace ?? ""}/${service}`);
      }),
      this.context.caches.endpoints.onChange(({ key, object }) => {
        if (isMirrored(object)) enqueue(key);
      }),
    );
  }

  async reconcile(key: string): Promise<Outcome | void> {
    const { namespace, name } = splitKey(key);
    const service = this.context.caches.services.get(namespace, name);
    if (service === undefined || service.metadata.deletionTimestamp !== undefined) {
      // The garbage collector deletes the slices with their owner.
      this.expectations.forget(key);
      this.writtenAt.delete(key);
      return;
    }
    const waitMs = this.batchWaitMs(key);
    if (waitMs > 0) return { requeueAfterMs: waitMs };
    this.writtenAt.delete(key);
    const slices = this.context.caches.endpointSlices.byIndex(BY_SERVICE, key);
    const desired = hasSelector(service) ? this.fromPods(service, slices) : this.fromEndpoints(service);
    if (desired === undefined) return;
    if (!this.expectations.met(key)) {
      return { requeueAfterMs: STALE_CACHE_REQUEUE_MS };
    }
    const actions = decideEndpointSlices({ ...desired, slices });
    const write = async ({ type, slice }: EndpointSliceAction): Promise<void> => {
      const api = this.context.client.resource<EndpointSlice>(ENDPOINTSLICES, namespace);
      if (type === "delete") {
        const { uid } = slice.metadata;
        await ignoring(
          "NotFound",
          api.delete(slice.metadata.name, uid === undefined ? {} : { preconditions: { uid } }),
        );
        return;
      }
      const written = await (type === "create" ? api.create(slice) : api.update(slice));
      this.expectations.wrote(key, this.context.caches.endpointSlices, written);
    };
    for (const batch of inWriteOrder(actions)) {
      const [failure] = await inParallel(batch, write);
      if (failure !== undefined) throw failure;
    }
    if (actions.length > 0) this.writtenAt.set(key, this.context.clock.monotonic());
    if (desired.wait?.since !== undefined) return { requeueAfterMs: WAIT_CHECK_MS };
    if (desired.changesInMs !== undefined) return { requeueAfterMs: desired.changesInMs };
  }

  /** Returns the rest of a Service's batch period. The first change after a quiet period does not wait. */
  private batchWaitMs(key: string): number {
    const { caches, clock } = this.context;
    const writtenAt = this.writtenAt.get(key);
    if (writtenAt === undefined) return 0;
    const nodes = caches.nodes.list().length;
    return nodes < BATCH.fromNodes ? 0 : writtenAt + Math.min(nodes * BATCH.msPerNode, BATCH.maxMs) - clock.monotonic();
  }

  private fromPods(service: Service, slices: readonly EndpointSlice[]): Desired {
    const { caches, clock } = this.context;
    const sources = sourcesOf(caches, service, clock.now());
    const endpoints = endpointGroups(sources);
    const { namespace } = service.metadata;
    const workloads = () => [
      ...caches.deployments.list(namespace),
      ...caches.statefulSets.list(namespace),
      ...caches.daemonSets.list(namespace),
    ];
    const wait = decideWait({ ...sources, groups: endpoints.groups, slices, workloads });
    return { owner: serviceOwner(service), ...endpoints, wait };
  }

  /** Returns the desired state mirrored from user-managed Endpoints, or undefined if there are none. */
  private fromEndpoints(service: Service): Desired | undefined {
    const endpoints = this.context.caches.endpoints.get(service.metadata.namespace ?? "", service.metadata.name);
    if (endpoints === undefined || !isMirrored(endpoints)) return undefined;
    return { owner: mirrorOwner(service, endpoints), groups: mirroredGroups(endpoints) };
  }
}
