import type {
  CSIDriver,
  CSINode,
  CSIStorageCapacity,
  HorizontalPodAutoscaler,
  KubeObject,
  Namespace,
  Node,
  PersistentVolume,
  PersistentVolumeClaim,
  Pod,
  PodDisruptionBudget,
  ReplicaSet,
  Service,
  StorageClass,
} from "@trireme/api";

/** Read access to the objects other than nodes and pods. Nothing derived from them is cached between decisions. */
export interface ClusterView {
  claim(namespace: string, name: string): PersistentVolumeClaim | undefined;
  volume(name: string): PersistentVolume | undefined;
  volumes(): readonly PersistentVolume[];
  storageClass(name: string): StorageClass | undefined;
  csiNode(name: string): CSINode | undefined;
  driver(name: string): CSIDriver | undefined;
  capacities(): readonly CSIStorageCapacity[];
  namespace(name: string): Namespace | undefined;
  namespaces(): readonly Namespace[];
  services(namespace: string): readonly Service[];
  budgets(namespace: string): readonly PodDisruptionBudget[];
  replicaSet(namespace: string, name: string): ReplicaSet | undefined;
  autoscalers(namespace: string): readonly HorizontalPodAutoscaler[];
}

/** The objects of all namespaces that scheduling depends on. An omitted list is empty. */
export interface ClusterObjects {
  readonly nodes?: readonly Node[];
  readonly pods?: readonly Pod[];
  readonly claims?: readonly PersistentVolumeClaim[];
  readonly volumes?: readonly PersistentVolume[];
  readonly classes?: readonly StorageClass[];
  readonly csiNodes?: readonly CSINode[];
  readonly drivers?: readonly CSIDriver[];
  readonly capacities?: readonly CSIStorageCapacity[];
  readonly namespaces?: readonly Namespace[];
  readonly services?: readonly Service[];
  readonly budgets?: readonly PodDisruptionBudget[];
  readonly replicaSets?: readonly ReplicaSet[];
  readonly autoscalers?: readonly HorizontalPodAutoscaler[];
}

/** Returns a view of plain lists. */
export function viewOf(objects: ClusterObjects): ClusterView {
  const claims = byNamespace(objects.claims);
  const replicaSets = byNamespace(objects.replicaSets);
  return {
    claim: (namespace, name) => claims(namespace).find(({ metadata }) => metadata.name === name),
    volume: byName(objects.volumes),
    volumes: () => objects.volumes ?? [],
    storageClass: byName(objects.classes),
    csiNode: byName(objects.csiNodes),
    driver: byName(objects.drivers),
    capacities: () => objects.capacities ?? [],
    namespace: byName(objects.namespaces),
    namespaces: () => objects.namespaces ?? [],
    services: byNamespace(objects.services),
    budgets: byNamespace(objects.budgets),
    replicaSet: (namespace, name) => replicaSets(namespace).find(({ metadata }) => metadata.name === name),
    autoscalers: byNamespace(objects.autoscalers),
  };
}

function byName<T extends KubeObject>(objects: readonly T[] = []): (name: string) => T | undefined {
  const index = new Map(objects.map((one) => [one.metadata.name, one]));
  return (name) => index.get(name);
}

function byNamespace<T extends KubeObject>(objects: readonly T[] = []): (namespace: string) => readonly T[] {
  const index = Map.groupBy(objects, ({ metadata }) => metadata.namespace);
  return (namespace) => index.get(namespace) ?? [];
}
