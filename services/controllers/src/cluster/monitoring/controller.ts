import { internalIpv4 } from "@trireme/api";
import {
  type ControllerContext,
  type Outcome,
  type ReconcilerSpec,
  combineSubscriptions,
} from "../../shared/context.ts";
import { SelectorlessServices, batched } from "../../network/selectorless-services.ts";
import { COMPONENTS, MONITORING_NAMESPACE, serviceOf, sliceName, sliceOf } from "./decide.ts";

/** The EndpointSlice that lists the servers. The apiservers maintain it. */
const SERVERS = { namespace: "default", name: "kubernetes" };

/** Maintains the Services through which Prometheus discovers the control plane. Queue keys are component names. */
export class MonitoringController implements ReconcilerSpec {
  readonly name = "monitoring";
  readonly workers = 1;
  private readonly context: ControllerContext;
  private readonly endpoints: SelectorlessServices;

  constructor(context: ControllerContext) {
    this.context = context;
    this.endpoints = new SelectorlessServices(context);
  }

  watch(enqueue: (key: string) => void): () => void {
    const all = (): void => COMPONENTS.forEach(({ name }) => enqueue(name));
    const batch = batched(this.context.clock, all);
    all();
    return combineSubscriptions(
      batch.cancel,
      this.context.caches.nodes.onChange(({ type, object, old }) => {
        if (type !== "modified" || old === undefined || internalIpv4(old) !== internalIpv4(object)) batch.request();
      }),
      this.context.caches.services.onChange(({ object }) => {
        if (object.metadata.namespace === MONITORING_NAMESPACE) enqueueIfOurs(object.metadata.name, enqueue);
      }),
      this.context.caches.endpointSlices.onChange(({ object: { metadata } }) => {
        if (metadata.namespace === SERVERS.namespace && metadata.name === SERVERS.name) all();
        const service = metadata.labels?.["kubernetes.io/service-name"] ?? "";
        if (metadata.namespace === MONITORING_NAMESPACE) enqueueIfOurs(service, enqueue);
      }),
    );
  }

  async reconcile(key: string): Promise<Outcome | void> {
    const component = COMPONENTS.find(({ name }) => name === key);
    if (component === undefined) return;
    return await this.endpoints.reconcile(key, serviceOf(component), sliceName(component), (service, present) => {
      const { endpointSlices, nodes } = this.context.caches;
      const servers = endpointSlices.get(SERVERS.namespace, SERVERS.name);
      return sliceOf(component, service, servers, nodes.list(), present);
    });
  }
}

function enqueueIfOurs(name: string, enqueue: (key: string) => void): void {
  if (COMPONENTS.some((component) => component.name === name)) enqueue(name);
}
