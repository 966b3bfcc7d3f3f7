import { SERVICES, type Service, formatTime, keyOf } from "@trireme/api";
import { errorFrom, ignoring } from "@trireme/base";
import { ANNOUNCED, SETTINGS_CONFIGMAP, announcedBy } from "@trireme/extensions";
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

/** Assigns the nodes' addresses to Services of type LoadBalancer. */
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
    const { updates, waiting } = decideLoadBalancers({
      services: caches.services.list(),
      nodes: caches.nodes.list(),
      setting: settingsIn(caches)["services.load-balancer"],
      endpointNodes: (service) => this.endpointNodes(service),
      hostPortOwner: (service) => this.hostPortOwner(service),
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
      const loadBalancer = { ingress: addresses.map((ip) => ({ ip, ipMode: "VIP" })) };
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

  /** Finds a pod in another namespace with a conflicting hostPort. The Service must not hijack that pod's traffic. */
  private hostPortOwner({ metadata, spec }: Service): string | undefined {
    const ports = new Set((spec.ports ?? []).map(({ port, protocol = "TCP" }) => `${port}/${protocol}`));
    const owner = this.context.caches.pods.list().find(({ metadata: { namespace }, spec: { containers }, status }) => {
      if (namespace === metadata.namespace || status?.phase === "Succeeded" || status?.phase === "Failed") return false;
      return containers.some((container) =>
        container.ports?.some(({ hostPort, protocol = "TCP" }) => hostPort && ports.has(`${hostPort}/${protocol}`)),
      );
    });
    return owner === undefined ? undefined : keyOf(owner);
  }
}
