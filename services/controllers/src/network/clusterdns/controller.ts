import { isNodeReady } from "@trireme/api";
import { DNS_NAMESPACE, DNS_SERVICE, DNS_SLICE } from "@trireme/contracts";
import {
  type ControllerContext,
  type Outcome,
  type ReconcilerSpec,
  combineSubscriptions,
} from "../../shared/context.ts";
import { SelectorlessServices, batched } from "../selectorless-services.ts";
import { dnsService, dnsSlice } from "./decide.ts";

const KEY = `${DNS_NAMESPACE}/${DNS_SERVICE}`;

/** Maintains the kube-dns Service, which clients use to discover cluster DNS. Its endpoints are the nodes. */
export class ClusterDnsController implements ReconcilerSpec {
  readonly name = "clusterdns";
  readonly workers = 1;
  private readonly context: ControllerContext;
  private readonly serviceCidr: string;
  private readonly endpoints: SelectorlessServices;

  constructor(context: ControllerContext, serviceCidr: string) {
    this.context = context;
    this.serviceCidr = serviceCidr;
    this.endpoints = new SelectorlessServices(context);
  }

  watch(enqueue: (key: string) => void): () => void {
    enqueue(KEY);
    const batch = batched(this.context.clock, () => enqueue(KEY));
    return combineSubscriptions(
      batch.cancel,
      this.context.caches.nodes.onChange(({ object, old = object }) => {
        // A node that is not Ready receives no queries, so its endpoint can wait.
        if (isNodeReady(object) || isNodeReady(old)) enqueue(KEY);
        else batch.request();
      }),
      this.context.caches.services.onChange(({ key }) => key === KEY && enqueue(KEY)),
      this.context.caches.endpointSlices.onChange(({ object }) => {
        if (object.metadata.namespace === DNS_NAMESPACE && object.metadata.name.startsWith(DNS_SERVICE)) enqueue(KEY);
      }),
    );
  }

  reconcile(key: string): Promise<Outcome | void> {
    return this.endpoints.reconcile(key, dnsService(this.serviceCidr), DNS_SLICE, (service, present) =>
      dnsSlice(service, this.context.caches.nodes.list(), present),
    );
  }
}
