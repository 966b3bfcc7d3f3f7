import { ActorSystem } from "@trireme/actor";
import type {
  Binding,
  KubeObject,
  Node,
  PersistentVolume,
  PersistentVolumeClaim,
  Pod,
  Resource,
  StorageClass,
} from "@trireme/api";
import { ManualClock, TriremeError, createPrng } from "@trireme/base";
import type { ApiClient } from "@trireme/client";
import type { Change } from "@trireme/controller";
import { createRegistry, silentLogger } from "@trireme/telemetry";
import { describe, expect, it } from "vitest";
import type { SchedulerInformers } from "./informers.ts";
import { createSchedulerMetrics } from "./metrics.ts";
import { Scheduler } from "./scheduler.ts";

type Responder = () => Promise<unknown>;

interface Patch {
  readonly metadata: { readonly annotations?: Record<string, string> };
  readonly status?: { readonly conditions: readonly { readonly message: string }[] };
}

/** An informer whose contents the test sets. */
class Cache<T extends KubeObject> {
  private readonly objects = new Map<string, T>();
  private readonly listeners = new Set<(change: Change<T>) => void>();
  readonly get = (_namespace: string, name: string): T | undefined => this.objects.get(name);
  readonly list = (): T[] => [...this.objects.values()];
  readonly byIndex = this.list;
  addIndex(): void {}

  onChange(listener: (change: Change<T>) => void): () => void {
    this.listeners.add(listener);
    return () => void this.listeners.delete(listener);
  }

  apply(object: T, type: Change<T>["type"] = "modified"): void {
    const { namespace = "", name } = object.metadata;
    if (type === "deleted") this.objects.delete(name);
    else this.objects.set(name, object);
    for (const listener of this.listeners) listener({ type, key: `${namespace}/${name}`, object });
  }
}

/** A scheduler with fake caches and a fake API, both controlled by the test. */
class Fixture {
  readonly clock = new ManualClock();
  readonly bindings: string[] = [];
  readonly conditions: string[] = [];
  readonly events: string[] = [];
  readonly deletions: string[] = [];
  fenced = 0;
  readonly batches: number[] = [];
  respond: Responder = async () => ({});
  /** Delays the writes of claims. */
  claimsChanged: Promise<void> = Promise.resolve();
  readonly scheduler: Scheduler;
  private readonly nodes = new Cache<Node>();
  private readonly pods = new Cache<Pod>();
  private readonly claims = new Cache<PersistentVolumeClaim>();
  private readonly volumes = new Cache<PersistentVolume>();

  constructor() {
    const bind = (items: Binding[]): Promise<unknown> => {
      this.batches.push(items.length);
      this.bindings.push(...items.map(({ metadata, target }) => `ns/${metadata.name} -> ${target.name}`));
      return this.respond();
    };
    const resource = ({ resource: plural }: Resource) => ({
      create: ({ items }: { items: Binding[] }) => bind(items),
      patch: async (name: string, { body }: { body: Patch }) => {
        if (plural === "pods")
          this.conditions.push(`${name}: ${body.status!.conditions[0]!.message.split(" preemption: ")[0]}`);
        else await this.claimsChanged.then(() => this.claim(name, { annotations: body.metadata.annotations! }));
        return {};
      },
      delete: async (name: string) => {
        this.deletions.push(name);
        return {};
      },
    });
    const record = (object: KubeObject, reason: string, message: string): void =>
      void this.events.push(`${object.metadata.name} ${reason}: ${message}`);
    const { clock, nodes, pods, claims, volumes } = this;
    const classes = new Cache<StorageClass>();
    classes.apply({ metadata: { name: "late" }, provisioner: "any", volumeBindingMode: "WaitForFirstConsumer" });
    const none = new Cache();
    const caches = {
      nodes,
      pods,
      claims,
      volumes,
      classes,
      csiNodes: none,
      drivers: none,
      capacities: none,
      namespaces: none,
      services: none,
      budgets: none,
      replicaSets: none,
      autoscalers: none,
    };
    this.scheduler = new Scheduler({
      client: { resource } as unknown as ApiClient,
      ...(caches as unknown as SchedulerInformers),
      system: new ActorSystem({ component: "scheduler", clock, schedule: (turn) => void clock.after(0, turn) }),
      events: { normal: record, warning: record, stop() {} },
      clock: this.clock,
      prng: createPrng(1),
      log: silentLogger,
      metrics: createSchedulerMetrics(createRegistry({ processMetrics: false })),
      onFenced: () => {
        this.fenced += 1;
        this.scheduler.stopLeading();
      },
    });
  }

  node(name: string, cpu = "1"): void {
    const object: Node = {
      metadata: { name, labels: { host: name } },
      status: { allocatable: { cpu, memory: "1Gi", pods: "100" } },
    };
    this.nodes.apply(object);
  }

  pod(name: string, change: Partial<Pod["spec"]> = {}): Pod {
    const containers = [{ name: "c", resources: { requests: { cpu: "100m" } } }];
    const object: Pod = {
      metadata: { name, namespace: "ns", uid: name, labels: { name } },
      spec: { containers, ...change },
    };
    this.pods.apply(object);
    return object;
  }

  /** Creates or updates a claim with StorageClass `late`. It is bound to `volume`, which `node` creates. */
  claim(name: string, change: { annotations?: Record<string, string>; volume?: string; node?: string } = {}): void {
    const { annotations = {}, volume, node } = change;
    const object: PersistentVolumeClaim = {
      metadata: { name, namespace: "ns", annotations },
      spec: { storageClassName: "late", ...(volume === undefined ? {} : { volumeName: volume }) },
      status: { phase: volume === undefined ? "Pending" : "Bound" },
    };
    if (volume !== undefined && node !== undefined) this.volume(volume, node);
    this.claims.apply(object);
  }

  volume(name: string, node: string): void {
    const terms = [{ matchFields: [{ key: "metadata.name", operator: "In", values: [node] }] }];
    this.volumes.apply({ metadata: { name }, spec: { nodeAffinity: { required: { nodeSelectorTerms: terms } } } });
  }

  selectedNode(name: string): string | undefined {
    return this.claims.get("ns", name)?.metadata.annotations?.["volume.kubernetes.io/selected-node"];
  }

  remove(name: string): void {
    this.pods.apply(this.pods.get("ns", name)!, "deleted");
  }

  async settle(ms = 0): Promise<void> {
    if (ms > 0) await this.settle();
    this.clock.advance(ms);
    // Flush microtasks and zero-delay timers for enough rounds that the scheduler settles.
    for (let i = 0; i < 50; i++) {
      await Promise.resolve();
      this.clock.advance(0);
    }
  }
}

describe("the scheduler", () => {
  it("schedules only while it leads, then all pending pods", async () => {
    const fixture = new Fixture();
    fixture.node("n1");
    fixture.pod("a");
    await fixture.settle();
    expect(fixture.bindings).toEqual([]);
    fixture.scheduler.startLeading();
    await fixture.settle();
    expect(fixture.bindings).toEqual(["ns/a -> n1"]);
    expect(fixture.events).toEqual(["a Scheduled: Successfully assigned ns/a to n1"]);
    fixture.scheduler.stopLeading();
    fixture.pod("b");
    await fixture.settle();
    expect(fixture.bindings).toHaveLength(1);
  });

  it("rejects a pod on which a filter fails, and schedules the others", async () => {
    const fixture = new Fixture();
    fixture.node("n1");
    fixture.pod("a", { volumes: [null as never] });
    fixture.pod("b");
    fixture.scheduler.startLeading();
    await fixture.settle();
    expect(fixture.conditions).toEqual([expect.stringContaining("a: internal error of the scheduler: ")]);
    expect(fixture.bindings).toEqual(["ns/b -> n1"]);
  });

  it("selects a node for an unbound claim, keeps the pod's place, and binds once the volume exists", async () => {
    const fixture = new Fixture();
    fixture.scheduler.startLeading();
    fixture.node("n1", "150m");
    const volumes = [{ name: "v", persistentVolumeClaim: { claimName: "data" } }];
    fixture.pod("a", { volumes });
    await fixture.settle(100);
    expect(fixture.conditions).toEqual(['a: 0/1 nodes are available: persistentvolumeclaim "data" not found.']);
    fixture.claim("data");
    await fixture.settle();
    expect(fixture.selectedNode("data")).toBe("n1");
    expect(fixture.bindings).toEqual([]);
    fixture.pod("b");
    await fixture.settle();
    expect(fixture.conditions.at(-1)).toBe("b: 0/1 nodes are available: 1 Insufficient cpu.");
    fixture.claim("data", { volume: "pv", node: "n1" });
    await fixture.settle();
    expect(fixture.bindings).toEqual(["ns/a -> n1"]);
  });

  it("keeps the pod's place while the cache has the bound claim, but not its volume", async () => {
    const fixture = new Fixture();
    fixture.scheduler.startLeading();
    fixture.node("n1", "150m");
    fixture.claim("data");
    fixture.pod("a", { volumes: [{ name: "v", persistentVolumeClaim: { claimName: "data" } }] });
    await fixture.settle();
    fixture.claim("data", { volume: "pv" });
    await fixture.settle(100);
    fixture.pod("b");
    await fixture.settle(100);
    fixture.volume("pv", "n1");
    await fixture.settle(10_000);
    expect(fixture.bindings).toEqual(["ns/a -> n1"]);
  });

  it("selects one node for pods that share a new claim, before the informer shows the first choice", async () => {
    const fixture = new Fixture();
    const mounting = (...claims: string[]) => ({
      volumes: claims.map((claimName) => ({ name: claimName, persistentVolumeClaim: { claimName } })),
    });
    const claims = ["a", "b", "shared"];
    for (const name of ["n1", "n2"]) fixture.node(name);
    for (const name of claims) fixture.claim(name);
    for (const name of ["a", "b"]) fixture.pod(name, mounting(name, "shared"));
    const { promise, resolve } = Promise.withResolvers<void>();
    fixture.claimsChanged = promise;
    fixture.scheduler.startLeading();
    await fixture.settle();
    resolve();
    await fixture.settle();
    const node = fixture.selectedNode("a")!;
    expect(claims.map((name) => fixture.selectedNode(name))).toEqual([node, node, node]);
    expect(fixture.conditions).toEqual([]);
  });

  it("evicts pods of lower priority, and keeps their place for the pod that needs it", async () => {
    const fixture = new Fixture();
    fixture.scheduler.startLeading();
    fixture.node("n1", "200m");
    for (const name of ["a", "b"]) fixture.pod(name, { nodeName: "n1", priority: name === "a" ? 1 : 2 });
    fixture.pod("important", { priority: 10 });
    await fixture.settle();
    expect([fixture.deletions, fixture.bindings]).toEqual([["a"], []]);
    expect(fixture.events).toContain("a Preempted: Preempted by pod important on node n1");
    // The victim's replacement must not take the capacity freed for the preemptor.
    fixture.pod("a2", { priority: 1 });
    fixture.remove("a");
    await fixture.settle(200);
    expect(fixture.bindings).toEqual(["ns/important -> n1"]);
    expect(fixture.deletions).toEqual(["a"]);
  });

  it("counts its placements before the informer shows them", async () => {
    const fixture = new Fixture();
    fixture.node("n1", "250m");
    fixture.scheduler.startLeading();
    for (const name of ["a", "b", "c"]) fixture.pod(name);
    await fixture.settle();
    expect(fixture.bindings).toEqual(["ns/a -> n1", "ns/b -> n1"]);
    expect(fixture.conditions).toEqual(["c: 0/1 nodes are available: 1 Insufficient cpu."]);
    fixture.pod("a", { nodeName: "n1" });
    fixture.remove("a");
    await fixture.settle(200);
    expect(fixture.bindings).toEqual(["ns/a -> n1", "ns/b -> n1", "ns/c -> n1"]);
  });

  it("retries an unschedulable pod when a node is added", async () => {
    const fixture = new Fixture();
    fixture.scheduler.startLeading();
    fixture.pod("a");
    await fixture.settle();
    expect(fixture.events).toEqual(["a FailedScheduling: no nodes available to schedule pods"]);
    fixture.node("n1");
    await fixture.settle(100);
    expect(fixture.bindings).toEqual(["ns/a -> n1"]);
  });

  it("releases the resources and retries when a binding fails", async () => {
    const fixture = new Fixture();
    fixture.node("n1", "100m");
    fixture.scheduler.startLeading();
    let refuse = true;
    fixture.respond = async () => {
      if (refuse) throw new TriremeError("Conflict", "changed");
      return {};
    };
    fixture.pod("a");
    await fixture.settle();
    refuse = false;
    await fixture.settle(100);
    expect(fixture.bindings).toEqual(["ns/a -> n1", "ns/a -> n1"]);
    expect(fixture.events).toEqual(["a Scheduled: Successfully assigned ns/a to n1"]);
  });

  it("keeps a pod assumed after a binding without a response, until the informer has the result", async () => {
    const fixture = new Fixture();
    fixture.node("n1", "100m");
    fixture.scheduler.startLeading();
    fixture.respond = async () => {
      throw new TriremeError("Unknown", "no response");
    };
    fixture.pod("a");
    fixture.pod("b");
    await fixture.settle(1000);
    expect(fixture.bindings).toEqual(["ns/a -> n1"]);
    fixture.pod("a", { nodeName: "n1" });
    await fixture.settle(10_000);
    expect(fixture.bindings).toEqual(["ns/a -> n1"]);
    fixture.remove("a");
    fixture.respond = async () => ({});
    await fixture.settle(10_000);
    expect(fixture.bindings).toEqual(["ns/a -> n1", "ns/b -> n1"]);
  });

  it("stops at the first fenced write", async () => {
    const fixture = new Fixture();
    fixture.node("n1");
    fixture.respond = async () => {
      throw new TriremeError("Fenced", "another leads");
    };
    fixture.scheduler.startLeading();
    fixture.pod("a");
    await fixture.settle();
    fixture.pod("b");
    await fixture.settle(60_000);
    expect([fixture.fenced, fixture.bindings.length]).toEqual([1, 1]);
    fixture.respond = async () => ({});
    fixture.scheduler.startLeading();
    await fixture.settle(1000);
    expect(fixture.bindings.slice(1).toSorted()).toEqual(["ns/a -> n1", "ns/b -> n1"]);
  });

  it("ignores pods that are bound, gated, terminating or of another scheduler", async () => {
    const fixture = new Fixture();
    fixture.node("n1");
    fixture.scheduler.startLeading();
    fixture.pod("bound", { nodeName: "n1" });
    fixture.pod("gated", { schedulingGates: [{ name: "wait" }] });
    fixture.pod("other", { schedulerName: "mine" });
    await fixture.settle(1000);
    expect(fixture.bindings).toEqual([]);
    fixture.pod("gated");
    await fixture.settle();
    expect(fixture.bindings).toEqual(["ns/gated -> n1"]);
  });

  it("binds a burst in batches, with a limited number in flight", async () => {
    const fixture = new Fixture();
    for (let i = 0; i < 11; i++) fixture.node(`n${i}`, "100");
    const response = Promise.withResolvers<object>();
    fixture.respond = () => response.promise;
    fixture.scheduler.startLeading();
    for (let i = 0; i < 1100; i++) fixture.pod(`p${i}`);
    await fixture.settle();
    expect(fixture.batches).toEqual(Array.from({ length: 16 }, () => 64));
    response.resolve({});
    await fixture.settle();
    expect(fixture.bindings).toHaveLength(1100);
  });

  it("retries only the pods of a batch that failed", async () => {
    const fixture = new Fixture();
    fixture.node("n1");
    fixture.respond = async () => ({
      details: { causes: [{ field: "items[1]", reason: "Forbidden", message: "no" }] },
    });
    for (const name of ["a", "b"]) fixture.pod(name);
    fixture.scheduler.startLeading();
    await fixture.settle(100);
    expect(fixture.bindings).toEqual(["ns/a -> n1", "ns/b -> n1", "ns/b -> n1"]);
    expect(fixture.events).toContain("b FailedScheduling: Binding rejected: no");
  });

  it("retries a pod with affinity when the pod that it selects is placed, and not for others", async () => {
    const fixture = new Fixture();
    fixture.node("n1");
    fixture.scheduler.startLeading();
    const terms = [{ topologyKey: "host", labelSelector: { matchLabels: { name: "db" } } }];
    fixture.pod("web", { affinity: { podAffinity: { requiredDuringSchedulingIgnoredDuringExecution: terms } } });
    for (const name of ["other", "db"]) {
      fixture.pod(name);
      await fixture.settle(1000);
    }
    expect(fixture.conditions).toHaveLength(1);
    expect(fixture.bindings.at(-1)).toBe("ns/web -> n1");
  });

  it("rebuilds its state from the caches after a failure", async () => {
    const fixture = new Fixture();
    fixture.node("n1", "200m");
    fixture.pod("a", { nodeName: "n1" });
    fixture.scheduler.startLeading();
    await fixture.settle();
    fixture.node("broken", "not a quantity");
    for (const name of ["b", "c"]) fixture.pod(name);
    await fixture.settle();
    expect(fixture.bindings).toEqual([]);
    fixture.node("broken", "0");
    await fixture.settle(5000);
    expect(fixture.bindings).toEqual(["ns/b -> n1"]);
  });
});
