/** Checks the ports and routes of planned changes against the cluster. */
import {
  type Api,
  type Deployment,
  INGRESSCLASSES,
  INGRESSES,
  type Ingress,
  type IngressClass,
  type KubeObject,
  NODES,
  type Node,
  SERVICES,
  type Service,
  findCondition,
  isNodeReady,
  keyOf,
} from "@trireme/api";
import { ignoring } from "@trireme/base";
import {
  ANNOUNCED,
  HOST_IP,
  INGRESS_SERVICE,
  type Listener,
  PORT_CONFLICT,
  addressesOfNode,
  boundPortsOf,
  hostSocketsOf,
  managedIngresses,
} from "@trireme/contracts";
import type { Change } from "../plan.ts";
import { readSettings } from "../planner.ts";
import { type Machine, type PortConflict, portConflicts, routeConflicts } from "./port-conflicts.ts";

export interface PortOptions {
  /** Whether the programs of the nodes and the routes of other projects count too. */
  readonly isCompose: boolean;
  /** Returns the sockets that the node with these addresses may have opened since its report. */
  readonly recentListeners?: (published: readonly string[]) => Promise<readonly Listener[]>;
  /** For a local cluster: returns the sockets of the machine that would publish these Services. */
  readonly ownListeners?: ((services: readonly Service[]) => Promise<readonly Listener[]>) | undefined;
}

/**
 * Finds the ports that another Service, an Ingress or a program holds. The API accepts them, but the Service would stay
 * pending or take the program's traffic. A caller who cannot list all namespaces gets those of the dry runs.
 */
export async function findPortConflicts(
  api: Api,
  changes: readonly Change[],
  options: PortOptions,
): Promise<PortConflict[]> {
  const own = changes.filter(({ object }) => object.kind === "Service" || object.kind === "Ingress");
  const requests = ({ after }: Change): boolean =>
    after !== undefined && (after.kind === "Ingress" || boundPortsOf(after as Service).length > 0);
  if (!own.some(requests)) return [];
  return (await conflictsInCluster(api, changes, options)) ?? own.flatMap(conflictsOfDryRun);
}

function conflictsOfDryRun({ object, warnings = [] }: Change): PortConflict[] {
  const advice = object.kind === "Ingress" ? "a host name needs ports 80 and 443" : "publish another port";
  const fix = `${advice}; an administrator can see what holds it`;
  return warnings
    .filter((text) => text.startsWith(PORT_CONFLICT))
    .map((text) => ({ object, index: undefined, message: text.slice(PORT_CONFLICT.length), fix, isHidden: true }));
}

/** Returns undefined if the caller cannot list all namespaces. */
async function conflictsInCluster(
  api: Api,
  changes: readonly Change[],
  options: PortOptions,
): Promise<PortConflict[] | undefined> {
  const { isCompose, ownListeners } = options;
  const [services, ingresses, classes, settings] = await Promise.all([
    ignoring("Forbidden", api.resource<Service>(SERVICES).list()),
    ignoring("Forbidden", api.resource<Ingress>(INGRESSES).list()),
    ignoring("Forbidden", api.resource<IngressClass>(INGRESSCLASSES).list()),
    readSettings(api),
  ]);
  if (services === undefined || ingresses === undefined || classes === undefined) return undefined;
  const hasNodeAddresses = (settings?.["services.load-balancer"] ?? "nodes") === "nodes";
  const onNodes = (all: readonly KubeObject[]): KubeObject[] => [
    ...(all.filter(({ kind }) => kind === "Service") as Service[]).filter(
      ({ spec }) => hasNodeAddresses || spec.type !== "LoadBalancer",
    ),
    ...managedIngresses(all.filter(({ kind }) => kind === "Ingress" && hasNodeAddresses) as Ingress[], classes.items),
  ];
  const idOf = (object: KubeObject): string => `${object.kind} ${keyOf(object)}`;
  const replaced = new Set(changes.map(({ object }) => idOf(object)));
  const active = services.items.filter(isActive);
  const hasProxy = active.some(isIngressService);
  const live = [
    ...active.filter((one) => !isIngressService(one)).map((one) => ({ ...one, kind: "Service" })),
    ...(hasProxy ? ingresses.items : []).map((one) => ({ ...one, kind: "Ingress" })),
  ];
  const wanted = onNodes(changes.flatMap(({ object, result }) => (result === "deleted" ? [] : object)));
  const others = onNodes(live.filter((one) => !replaced.has(idOf(one))));
  const current = active.flatMap(boundPortsOf);
  // The project's own pods may hold a port while it leaves the host network.
  const wasOnHost = changes.some(({ before }) => (before as Partial<Deployment>)?.spec?.template?.spec?.hostNetwork);
  const nodes = (isCompose ? await readMachines(api, options) : []).map((one) =>
    wasOnHost ? { ...one, listeners: one.listeners.filter(({ port }) => port === 22) } : one,
  );
  const conflicts = [
    ...portConflicts({ wanted, others, current, machines: nodes }),
    ...(isCompose ? routeConflicts(wanted, managedIngresses(ingresses.items, classes.items)) : []),
  ];
  if (!isCompose || conflicts.length > 0 || ownListeners === undefined) return conflicts;
  // The local cluster's balancer moves an Ingress to a free port, because the file does not name one.
  const fixed = wanted.filter(({ metadata }) => metadata.annotations?.[HOST_IP] === "0.0.0.0");
  const listeners = await ownListeners(fixed as Service[]);
  const machine = { name: "this machine", published: [], addresses: [], listeners };
  return portConflicts({ wanted: fixed, others: [], current, machines: [machine] });
}

const isIngressService = (service: Service): boolean => keyOf(service) === keyOf({ metadata: INGRESS_SERVICE });

/** Whether a Service has the ports on the nodes that it requests. */
function isActive({ spec, status }: Service): boolean {
  if (spec.type !== "LoadBalancer") return true;
  return Boolean(status?.loadBalancer?.ingress?.length) && findCondition(status, ANNOUNCED) === undefined;
}

async function readMachines(api: Api, { recentListeners }: PortOptions): Promise<Machine[]> {
  const nodes = (await ignoring("Forbidden", api.resource<Node>(NODES).list()))?.items ?? [];
  return Promise.all(
    nodes.filter(isNodeReady).map(async (node) => {
      const published = addressesOfNode(node);
      const { addresses, listeners = [] } = hostSocketsOf(node) ?? {};
      const recent = (await recentListeners?.(published)) ?? [];
      return { name: `node ${node.metadata.name}`, published, addresses, listeners: [...listeners, ...recent] };
    }),
  );
}
