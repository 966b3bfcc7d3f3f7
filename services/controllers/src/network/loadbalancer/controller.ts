import { SERVICES, type Pod, type Service, containersOf, formatTime, isPodTerminal, keyOf } from "@trireme/api";
import { errorFrom, ignoring } from "@trireme/base";
import { ANNOUNCED, SETTINGS_CONFIGMAP, announcedBy, grantsOf } from "@trireme/contracts";
import {
  BY_SERVICE,
  type ControllerContext,
  type Outcome,
  type ReconcilerSpec,
  combineSubscriptions,
} from "../../shared/context.ts";
import { withKind } from "../../shared/ownership.ts";
import { settingsIn } from "../../shared/settings.ts";
import { decideLoadBalancers } from "./decide.ts";

/** All Services are reconciled together, since they share the nodes' ports. */
const KEY = "all";
/** Retry interval for pending Services: not every change that frees a port is watched. */
const RETRY_MS = 30_000;

/** Allocates ports of the nodes, or addresses of a pool, to Services of type LoadBalancer. */
export class LoadBalancerController implements ReconcilerSpec {
  readonly name = "loadbalancer";
  readonly workers = 1;
  private readonly context: ControllerContext;
  /** The last reported reason why each Service is pending, keyed by UID. */
  private reported = new Map<string, string>();

  constructor(context: ControllerContext) {
    this.context = context;
  }

  watch(enqueue: (key: string) => void): () => void {
    const { endpointSlices, nodes, services } = this.context.caches;
    const balanced = new Set<string>();
    return combineSubscriptions(
      services.onChange(({ key, object, type }) => {
        const wasBalanced = balanced.delete(key);
        if (type !== "deleted" && object.spec.type === "LoadBalancer") balanced.add(key);
        if (wasBalanced || balanced.has(key)) enqueue(KEY);
      }),
      nodes.onChange(() => balanced.size > 0 && enqueue(KEY)),
      endpointSlices.onChange(({ object }) => {
        const name = object.metadata.labels?.["kubernetes.io/service-name"];
        if (balanced.has(`${object.metadata.namespace}/${name}`)) enqueue(KEY);
      }),
      this.context.caches.configMaps.onChange(({ object }) => {
        const { name, namespace } = object.metadata;
        if (name === SETTINGS_CONFIGMAP.name && namespace === SETTINGS_CONFIGMAP.namespace) enqueue(KEY);
      }),
    );
  }

  async reconcile(): Promise<Outcome | void> {
    const { caches, client, clock } = this.context;
    let hostPorts: ReadonlyMap<string, readonly Pod[]> | undefined;
    const { updates, waiting } = decideLoadBalancers({
      services: caches.services.list(),
      nodes: caches.nodes.list(),
      setting: settingsIn(caches)["services.load-balancer"],
      virtualIp: settingsIn(caches)["network.virtual-ip"],
      endpointNodes: (service) => this.endpointNodes(service),
      hostPortOwner: ({ metadata }, port) => {
        hostPorts ??= podsByHostPort(caches.pods.list());
        const pod = hostPorts.get(port)?.find((one) => one.metadata.namespace !== metadata.namespace);
        return pod && keyOf(pod);
      },
      grants: ({ metadata }) => grantsOf(caches.namespaces.get("", metadata.namespace ?? "")),
    });
    const reasons = new Map(waiting.map(({ reason, service }) => [service, reason]));
    let conflict: unknown;
    for (const { addresses, node, service } of updates) {
      const conditions = (service.status?.conditions ?? []).filter(({ type }) => type !== ANNOUNCED);
      if (node !== undefined) {
        const lastTransitionTime = formatTime(clock.now());
        const message = announcedBy(node);
        conditions.push({ type: ANNOUNCED, status: "True", reason: "NodeSelected", message, lastTransitionTime });
      }
      const ports = (service.spec.ports ?? []).map(({ port, protocol = "TCP" }) => ({ port, protocol }));
      const loadBalancer = {
        ingress: addresses.map((ip) => ({ ip, ipMode: "VIP", ...(node === undefined && { ports }) })),
      };
      const status = { ...service.status, conditions, loadBalancer };
      const api = client.resource<Service>(SERVICES, service.metadata.namespace);
      try {
        await ignoring("NotFound", api.updateStatus({ ...withKind(SERVICES, service), status }));
      } catch (thrown) {
        const error = errorFrom(thrown);
        // The apiserver rejects ports that are already used by cluster components or other external addresses.
        if (error.code === "Invalid") reasons.set(service, error.message);
        else conflict = thrown;
      }
    }
    this.report(reasons);
    if (conflict !== undefined) throw conflict;
    return reasons.size > 0 ? { requeueAfterMs: RETRY_MS } : undefined;
  }

  /** Whether a Service lacks its address or one of its ports. */
  isPending(service: Service): boolean {
    return this.reported.has(service.metadata.uid ?? keyOf(service));
  }

  private report(reasons: ReadonlyMap<Service, string>): void {
    const reported = new Map<string, string>();
    for (const [service, reason] of reasons) {
      const uid = service.metadata.uid ?? keyOf(service);
      reported.set(uid, reason);
      if (this.reported.get(uid) === reason) continue;
      const message = `Error syncing load balancer: ${reason}`;
      this.context.events.warning(withKind(SERVICES, service), "SyncLoadBalancerFailed", message);
    }
    this.reported = reported;
  }

  private endpointNodes(service: Service): ReadonlySet<string> {
    const slices = this.context.caches.endpointSlices.byIndex(BY_SERVICE, keyOf(service));
    const ready = slices.flatMap(({ endpoints = [] }) =>
      endpoints.filter(({ conditions }) => conditions?.ready ?? true),
    );
    return new Set(ready.flatMap(({ nodeName }) => nodeName ?? []));
  }
}

/** Groups the pods that are not terminal by their host ports, such as `80/TCP`. */
function podsByHostPort(pods: readonly Pod[]): Map<string, Pod[]> {
  const groups = new Map<string, Pod[]>();
  for (const pod of pods.filter((one) => !isPodTerminal(one))) {
    for (const { hostPort, protocol = "TCP" } of containersOf(pod).flatMap(({ ports = [] }) => ports)) {
      const port = `${hostPort}/${protocol}`;
      if (hostPort) groups.set(port, [...(groups.get(port) ?? []), pod]);
    }
  }
  return groups;
}
