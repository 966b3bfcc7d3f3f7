// Applies generated changes to one ClusterState. After each, the decisions for the same pending pods are compared with
// those of a state built from scratch, and with a direct transcription of the documented rules.
import {
  type KeyedSelector,
  type Namespace,
  type Node,
  type Pod,
  type PodAffinityTerm,
  keyOf,
  labelSelectorMatches,
} from "@trireme/api";
import { type Prng, createPrng } from "@trireme/base";
import * as fc from "fast-check";
import { expect, it } from "vitest";
import {
  type ClusterEvent,
  type ClusterObjects,
  type ScheduleResult,
  clusterOf,
  eventsBetween,
  explainScheduling,
  mayBecomeSchedulable,
  schedule,
} from "./index.ts";

const REQUIRED = "requiredDuringSchedulingIgnoredDuringExecution";
const NODES = ["n1", "n2", "n3", "n4"];

/** A cluster as plain objects and as an incrementally maintained state. */
class World {
  readonly nodes = new Map<string, Node>();
  readonly pods = new Map<string, Pod>();
  readonly namespaces: Namespace[] = [{ metadata: { name: "x" } }, { metadata: { name: "y" } }];
  readonly cluster = clusterOf({ namespaces: this.namespaces });
  private readonly prng: Prng;

  constructor(seed: number) {
    this.prng = createPrng(seed);
    for (const name of NODES) this.setNode(name);
  }

  get objects(): Required<Pick<ClusterObjects, "nodes" | "pods" | "namespaces">> {
    return {
      nodes: [...this.nodes.values()].toReversed(),
      pods: [...this.pods.values()].toReversed(),
      namespaces: this.namespaces,
    };
  }

  change(): ClusterEvent[] {
    const choice = this.prng.int(0, 11);
    const node = this.pick(...NODES);
    if (choice === 0) {
      this.pick(...this.namespaces).metadata.labels = { team: this.pick("a", "b") };
      return [{ type: "namespaceChanged" }];
    }
    if (choice <= 2) return this.setNode(node) ? [{ type: "nodeChanged" }] : [];
    if (choice === 3) {
      this.nodes.delete(node);
      this.cluster.removeNode(node);
      return [{ type: "nodeChanged" }];
    }
    let pod = this.pod(`p${this.prng.int(0, 6)}`);
    const key = keyOf(pod);
    const before = this.cluster.placementOf(key);
    const old = this.pods.get(key);
    if (choice === 4) pod.status = { phase: "Succeeded" };
    else if (choice === 5) pod.status = { nominatedNodeName: node };
    else if (choice <= 7 && old !== undefined) {
      const change = choice === 6 ? { labels: pod.metadata.labels! } : { deletionTimestamp: "2026-01-01T00:00:00Z" };
      pod = { ...old, metadata: { ...old.metadata, ...change } };
    } else pod.spec.nodeName = node;
    this.pods.set(key, pod);
    this.cluster.setPod(pod);
    return eventsBetween(before, this.cluster.placementOf(key));
  }

  pod(name: string): Pod {
    const selection = () => ({
      topologyKey: this.pick("host", "zone"),
      labelSelector: { matchLabels: { app: this.pick("a", "a", "b") } },
      matchLabelKeys: this.pick([], [], ["version"]),
    });
    const term = (): PodAffinityTerm => ({
      ...selection(),
      ...this.pick<Partial<PodAffinityTerm>>(
        {},
        {},
        { namespaces: ["y"] },
        { namespaceSelector: {} },
        { namespaceSelector: { matchLabels: { team: "a" } } },
        { matchLabelKeys: [], mismatchLabelKeys: ["version"] },
      ),
    });
    const rules = () => ({
      [REQUIRED]: this.some(term),
      preferredDuringSchedulingIgnoredDuringExecution: this.some(() => ({
        weight: this.pick(1, 50),
        podAffinityTerm: term(),
      })),
    });
    const owner = { apiVersion: "v1", kind: "Owner", name: "o", uid: this.pick("o1", "o2"), controller: true };
    return {
      metadata: {
        name,
        namespace: this.pick("x", "x", "x", "y"),
        uid: String(this.prng.int(0, 2 ** 30)),
        labels: { app: this.pick("a", "a", "b"), version: this.pick("1", "2") },
        ownerReferences: [owner],
      },
      spec: {
        containers: [
          { name: "c", image: this.pick("big", "other"), resources: { requests: { cpu: this.pick("1", "2") } } },
        ],
        priority: this.pick(0, 1, 2),
        nodeSelector: this.pick<Record<string, string>>({}, {}, {}, { disk: "ssd" }),
        tolerations: this.pick([], [{ operator: "Exists" }]),
        affinity: { podAffinity: rules(), podAntiAffinity: rules() },
        topologySpreadConstraints: Array.from({ length: this.pick(0, 1, 2) }, () => ({
          ...selection(),
          maxSkew: this.pick(1, 1, 2),
          minDomains: this.pick(1, 3),
          whenUnsatisfiable: this.pick("DoNotSchedule", "DoNotSchedule", "ScheduleAnyway"),
          nodeAffinityPolicy: this.pick("Honor", "Ignore"),
          nodeTaintsPolicy: this.pick("Honor", "Ignore"),
        })),
      },
    };
  }

  private setNode(name: string): boolean {
    const zone = this.pick("1", "1", "2", "2", "");
    const node: Node = {
      metadata: { name, labels: { host: name, disk: this.pick("ssd", "hdd"), ...(zone && { zone }) } },
      spec: { taints: this.some(() => ({ key: "k", effect: this.pick("NoSchedule", "PreferNoSchedule") })) },
      status: {
        allocatable: { cpu: this.pick("3", "8"), memory: "1Gi", pods: "110" },
        images: this.pick([], [{ names: ["big"], sizeBytes: 1e9 }]),
      },
    };
    this.nodes.set(name, node);
    return this.cluster.setNode(node);
  }

  private pick<T>(...values: T[]): T {
    return values[this.prng.int(0, values.length - 1)]!;
  }

  private some<T>(create: () => T): T[] {
    return Array.from({ length: this.pick(0, 0, 0, 0, 0, 1, 2) }, create);
  }
}

function matches(term: KeyedSelector, own: Pod, other: Pod): boolean {
  const isEqual = (key: string): boolean => own.metadata.labels![key] === other.metadata.labels![key];
  const { labelSelector, matchLabelKeys = [], mismatchLabelKeys = [] } = term;
  return (
    labelSelectorMatches(labelSelector, other.metadata.labels) &&
    matchLabelKeys.every(isEqual) &&
    !mismatchLabelKeys.some(isEqual)
  );
}

/** Whether the pod fits on the node beside `placed`, computed without any index. */
function fitsBeside(world: World, placed: readonly Pod[], pod: Pod, node: Node): boolean {
  const label = (of: Node | undefined, key: string): string | undefined => of?.metadata.labels![key];
  const nodeOf = ({ spec }: Pod): Node | undefined => world.nodes.get(spec.nodeName!);
  const isNear = (other: Pod, key: string): boolean =>
    label(node, key) !== undefined && label(nodeOf(other), key) === label(node, key);
  const selects = (term: PodAffinityTerm, own: Pod, other: Pod): boolean => {
    const { name, labels } = world.namespaces.find(
      ({ metadata }) => metadata.name === other.metadata.namespace,
    )!.metadata;
    const isCovered = term.namespaceSelector
      ? labelSelectorMatches(term.namespaceSelector, labels)
      : (term.namespaces ?? [own.metadata.namespace]).includes(name);
    return isCovered && matches(term, own, other);
  };
  const isSelected = (one: Node): boolean =>
    labelSelectorMatches({ matchLabels: pod.spec.nodeSelector }, one.metadata.labels);
  const isTolerated = (one: Node): boolean =>
    pod.spec.tolerations!.length > 0 || one.spec!.taints!.every(({ effect }) => effect !== "NoSchedule");
  const cpu = [pod, ...placed.filter((one) => nodeOf(one) === node)].reduce(
    (sum, { spec }) => sum + Number(spec.containers[0]!.resources!.requests!["cpu"]),
    0,
  );
  if (!isSelected(node) || !isTolerated(node) || cpu > Number(node.status!.allocatable!["cpu"])) return false;

  const repels = (own: Pod, target: Pod, other: Pod): boolean =>
    own.spec.affinity!.podAntiAffinity![REQUIRED]!.some(
      (term) => selects(term, own, target) && isNear(other, term.topologyKey),
    );
  if (placed.some((other) => repels(pod, other, other) || repels(other, pod, other))) return false;

  const affinity = pod.spec.affinity!.podAffinity![REQUIRED]!;
  const isWanted = (other: Pod): boolean => affinity.every((term) => selects(term, pod, other));
  const wanted = placed.filter(
    (other) => isWanted(other) && affinity.some(({ topologyKey }) => label(nodeOf(other), topologyKey)),
  );
  const isFirst = wanted.length === 0 && isWanted(pod);
  if (
    !affinity.every(
      ({ topologyKey: key }) => label(node, key) && (isFirst || wanted.some((other) => isNear(other, key))),
    )
  )
    return false;

  const constraints = pod.spec.topologySpreadConstraints!.filter((one) => one.whenUnsatisfiable === "DoNotSchedule");
  const peers = placed.filter(
    ({ metadata }) => metadata.namespace === pod.metadata.namespace && !metadata.deletionTimestamp,
  );
  return constraints.every((constraint) => {
    const { topologyKey: key, nodeAffinityPolicy, nodeTaintsPolicy, minDomains, maxSkew } = constraint;
    const eligible = [...world.nodes.values()].filter(
      (one) =>
        constraints.every(({ topologyKey }) => label(one, topologyKey)) &&
        (nodeAffinityPolicy === "Ignore" || isSelected(one)) &&
        (nodeTaintsPolicy === "Ignore" || isTolerated(one)),
    );
    const counted = peers.filter((other) => eligible.includes(nodeOf(other)!) && matches(constraint, pod, other));
    const count = (domain: string | undefined): number =>
      counted.filter((other) => label(nodeOf(other), key) === domain).length;
    const domains = [...new Set(eligible.map((one) => label(one, key)))];
    const min = domains.length < minDomains! ? 0 : Math.min(...domains.map(count));
    return eligible.includes(node) && count(label(node, key)) + Number(matches(constraint, pod, pod)) - min <= maxSkew;
  });
}

function fits(world: World, pod: Pod, nodeName: string, removed: readonly Pod[] = []): boolean {
  const { pods } = world.objects;
  const placed = pods.filter((one) => one.spec.nodeName && !removed.includes(one));
  const nominated = pods
    .filter(
      ({ metadata, spec, status }) =>
        status?.nominatedNodeName === nodeName && spec.priority! >= pod.spec.priority! && !metadata.deletionTimestamp,
    )
    .map((one) => ({ ...one, spec: { ...one.spec, nodeName } }));
  return [placed, [...placed, ...nominated]].every((all) => fitsBeside(world, all, pod, world.nodes.get(nodeName)!));
}

function check(world: World, pod: Pod, result: ScheduleResult): void {
  const fresh = explainScheduling(clusterOf(world.objects), pod);
  expect(result).toEqual(fresh.result);
  const feasible = [...world.nodes.keys()].filter((node) => fits(world, pod, node)).toSorted();
  expect(fresh.nodes.filter(({ failures }) => failures.length === 0).map(({ node }) => node)).toEqual(feasible);
  expect(result.kind === "placement" ? feasible.includes(result.node) : feasible.length === 0).toBe(true);
  if (result.kind === "placement" || result.preemption === undefined) return;
  const { node, victims } = result.preemption;
  const lower = world.objects.pods.filter(({ spec }) => spec.nodeName === node && spec.priority! < pod.spec.priority!);
  expect(victims.filter((one) => !lower.includes(one))).toEqual([]);
  expect(fits(world, pod, node, [...victims, ...lower.filter(({ metadata }) => metadata.deletionTimestamp)])).toBe(
    true,
  );
}

it("decides as a computation from scratch does, and requeues every pod that a change makes schedulable", async () => {
  await fc.assert(
    fc.property(fc.noShrink(fc.nat()), (seed) => {
      const world = new World(seed);
      const pending = [world.pod("first"), world.pod("second")];
      const last = new Map<Pod, ScheduleResult>();
      for (let step = 0; step < 25; step++) {
        const events = world.change();
        for (const pod of pending) {
          const result = schedule(world.cluster, pod, createPrng(0));
          check(world, pod, result);
          const before = last.get(pod);
          if (before?.kind === "unschedulable") {
            // A pod that was not requeued keeps the rejecting filters of its last attempt.
            const isRequeued = events.some((event) => mayBecomeSchedulable(pod, before.filters, event));
            expect(isRequeued || result.kind === "unschedulable").toBe(true);
            if (!isRequeued) continue;
          }
          last.set(pod, result);
        }
      }
    }),
    { numRuns: 50 },
  );
});
