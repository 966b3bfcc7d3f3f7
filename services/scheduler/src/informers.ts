import {
  CSIDRIVERS,
  type CSIDriver,
  CSINODES,
  type CSINode,
  CSISTORAGECAPACITIES,
  type CSIStorageCapacity,
  HORIZONTALPODAUTOSCALERS,
  type HorizontalPodAutoscaler,
  type KubeObject,
  NAMESPACES,
  NODES,
  type Namespace,
  type Node,
  PERSISTENTVOLUMECLAIMS,
  PERSISTENTVOLUMES,
  PODDISRUPTIONBUDGETS,
  PODS,
  type PersistentVolume,
  type PersistentVolumeClaim,
  type Pod,
  type PodDisruptionBudget,
  REPLICASETS,
  type ReplicaSet,
  SERVICES,
  STORAGECLASSES,
  type Service,
  type StorageClass,
  revisionNumberOf,
} from "@trireme/api";
import type { Informer, InformerFactory } from "@trireme/controller";
import type { ClusterView } from "@trireme/scheduling";
import type { Message } from "./core.ts";

/** The caches that the scheduler reads. */
export interface SchedulerInformers {
  readonly pods: Informer<Pod>;
  readonly nodes: Informer<Node>;
  readonly claims: Informer<PersistentVolumeClaim>;
  readonly volumes: Informer<PersistentVolume>;
  readonly classes: Informer<StorageClass>;
  readonly csiNodes: Informer<CSINode>;
  readonly drivers: Informer<CSIDriver>;
  readonly capacities: Informer<CSIStorageCapacity>;
  readonly namespaces: Informer<Namespace>;
  readonly services: Informer<Service>;
  readonly budgets: Informer<PodDisruptionBudget>;
  readonly replicaSets: Informer<ReplicaSet>;
  readonly autoscalers: Informer<HorizontalPodAutoscaler>;
}

export function createInformers(factory: Pick<InformerFactory, "informer">): SchedulerInformers {
  return {
    pods: factory.informer(PODS),
    nodes: factory.informer(NODES),
    claims: factory.informer(PERSISTENTVOLUMECLAIMS),
    volumes: factory.informer(PERSISTENTVOLUMES),
    classes: factory.informer(STORAGECLASSES),
    csiNodes: factory.informer(CSINODES),
    // The scheduler has no permission for these streams of the bus.
    drivers: factory.informer(CSIDRIVERS, { subject: null }),
    capacities: factory.informer(CSISTORAGECAPACITIES, { subject: null }),
    replicaSets: factory.informer(REPLICASETS, { subject: null }),
    autoscalers: factory.informer(HORIZONTALPODAUTOSCALERS, { subject: null }),
    namespaces: factory.informer(NAMESPACES),
    services: factory.informer(SERVICES),
    budgets: factory.informer(PODDISRUPTIONBUDGETS),
  };
}

export function viewOf(informers: SchedulerInformers): ClusterView {
  const { claims, volumes, classes, csiNodes, drivers, capacities, namespaces, services, budgets } = informers;
  return {
    claim: (namespace, name) => claims.get(namespace, name),
    volume: (name) => volumes.get("", name),
    volumes: () => volumes.list(),
    storageClass: (name) => classes.get("", name),
    csiNode: (name) => csiNodes.get("", name),
    driver: (name) => drivers.get("", name),
    capacities: () => capacities.list(),
    namespace: (name) => namespaces.get("", name),
    namespaces: () => namespaces.list(),
    services: byNamespace(services),
    budgets: byNamespace(budgets),
    replicaSet: (namespace, name) => informers.replicaSets.get(namespace, name),
    autoscalers: byNamespace(informers.autoscalers),
  };
}

/** Sends a message for each later change that affects pending pods. Returns a function that unsubscribes. */
export function subscribe(informers: SchedulerInformers, deliver: (message: Message) => void): () => void {
  const { pods, nodes, claims, volumes, classes, csiNodes, drivers, capacities, namespaces, replicaSets } = informers;
  // An informer first replays its cache, which the `started` message already contains.
  let send: typeof deliver | undefined;
  const stops = [
    nodes.onChange(({ type, object }) =>
      send?.({ type: "node", key: object.metadata.name, object: type === "deleted" ? undefined : object }),
    ),
    pods.onChange(({ type, key, object }) =>
      send?.({ type: "pod", key, object: type === "deleted" ? undefined : object }),
    ),
    claims.onChange(({ key }) => send?.({ type: "claim", key })),
    replicaSets.onChange(({ object, old }) => {
      if (old === undefined || progressOf(old) !== progressOf(object))
        send?.({ type: "replicas", key: object.metadata.namespace ?? "" });
    }),
    namespaces.onChange(() => send?.({ type: "event", key: "namespaceChanged" })),
    ...[volumes, classes, csiNodes, drivers, capacities].map((one) =>
      one.onChange(() => send?.({ type: "event", key: "storageChanged" })),
    ),
  ];
  send = deliver;
  return () => {
    for (const stop of stops) stop();
  };
}

const progressOf = (set: ReplicaSet): string => `${revisionNumberOf(set)} ${set.status?.availableReplicas ?? 0}`;

function byNamespace<T extends KubeObject>(informer: Informer<T>): (namespace: string) => readonly T[] {
  informer.addIndex("namespace", ({ metadata }) => [metadata.namespace ?? ""]);
  return (namespace) => informer.byIndex("namespace", namespace);
}
