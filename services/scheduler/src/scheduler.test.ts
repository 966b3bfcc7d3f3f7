import type {
  KubeObject,
  Node,
  PersistentVolume,
  PersistentVolumeClaim,
  Pod,
  PodDisruptionBudget,
  Resource,
  StorageClass,
} from "@trireme/api";
import { ManualClock, TriremeError, createPrng } from "@trireme/base";
import type { ApiClient } from "@trireme/client";
import type { Change, Informer } from "@trireme/controller";
import { createRegistry, silentLogger } from "@trireme/telemetry";
import { describe, expect, it } from "vitest";
import { createSchedulerMetrics } from "./metrics.ts";
import { Scheduler } from "./scheduler.ts";

type Responder = () => Promise<unknown>;

interface Patch {
  readonly metadata: { readonly annotations?: Record<string, string> };
  readonly status?: { readonly conditions: readonly { readonly message: string }[] };
}

/** A scheduler with fake caches and a fake API, both controlled by the test. */
class Fixture {
  readonly clock = new ManualClock();
  readonly bindings: string[] = [];
  readonly conditions: string[] = [];
  readonly events: string[] = [];
  readonly deletions: string[] = [];
  fenced = 0;
  inFlight = 0;
  mostInFlight = 0;
  respond: Responder = async () => ({});
  readonly scheduler: Scheduler;
  private readonly nodeListeners: ((change: Change<Node>) => void)[] = [];
  private readonly podListeners: ((change: Change<Pod>) => void)[] = [];
  private readonly pods = new Map<string, Pod>();
  private readonly claimListeners: ((change: Change<PersistentVolumeClaim>) => void)[] = [];
  private readonly claims = new Map<string, PersistentVolumeClaim>();
  private readonly volumes = new Map<string, PersistentVolume>();

  constructor() {
    const resource = ({ resource: plural }: Resource, namespace: string) => ({
      subresource: async (_method: string, name: string, _sub: string, body: { target: { name: string } }) => {
        this.inFlight += 1;
        this.mostInFlight = Math.max(this.mostInFlight, this.inFlight);
        try {
          this.bindings.push(`${namespace}/${name} -> ${body.target.name}`);
          return await this.respond();
        } finally {
          this.inFlight -= 1;
        }
      },
      patch: async (name: string, { body }: { body: Patch }) => {
        if (plural === "pods") this.conditions.push(`${name}: ${body.status!.conditions[0]!.message}`);
        else this.claim(name, { annotations: body.metadata.annotations! });
        return {};
      },
      delete: async (name: string) => {
        this.deletions.push(name);
        return {};
      },
    });
    const record = (object: KubeObject, reason: string, message: string): void =>
      void this.events.push(`${object.metadata.name} ${reason}: ${message}`);
    this.scheduler = new Scheduler({
      client: { resource } as unknown as ApiClient,
      pods: {
        list: () => [...this.pods.values()],
        onChange: (listener: (change: Change<Pod>) => void) => this.podListeners.push(listener),
      } as unknown as Informer<Pod>,
      nodes: {
        onChange: (listener: (change: Change<Node>) => void) => this.nodeListeners.push(listener),
      } as unknown as Informer<Node>,
      claims: {
        get: (_: string, name: string) => this.claims.get(name),
        onChange: (listener: (change: Change<PersistentVolumeClaim>) => void) => this.claimListeners.push(listener),
      } as unknown as Informer<PersistentVolumeClaim>,
      volumes: {
        get: (_: string, name: string) => this.volumes.get(name),
        list: () => [...this.volumes.values()],
        onChange: () => {},
      } as unknown as Informer<PersistentVolume>,
      classes: {
        get: (_: string, name: string): StorageClass => ({
          metadata: { name },
          provisioner: "example.com/any",
          volumeBindingMode: "WaitForFirstConsumer",
        }),
        onChange: () => {},
      } as unknown as Informer<StorageClass>,
      budgets: { list: () => [] } as unknown as Informer<PodDisruptionBudget>,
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
    this.scheduler.start();
  }

  node(name: string, cpu = "1"): void {
    const object: Node = { metadata: { name }, status: { allocatable: { cpu, memory: "1Gi", pods: "100" } } };
    for (const listener of this.nodeListeners) listener({ type: "added", key: `/${name}`, object });
  }

  pod(name: string, change: Partial<Pod["spec"]> = {}): Pod {
    const containers = [{ name: "c", resources: { requests: { cpu: "100m" } } }];
    const object: Pod = { metadata: { name, namespace: "ns", uid: name }, spec: { containers, ...change } };
    const old = this.pods.get(name);
    this.pods.set(name, object);
    const known = { key: `ns/${name}`, object };
    for (const listener of this.podListeners) {
      listener(old === undefined ? { type: "added", ...known } : { type: "modified", ...known, old });
    }
    return object;
  }

  /** Creates or updates a claim with StorageClass `late`. If `volume` is set, binds it to that volume on `node`. */
  claim(name: string, change: { annotations?: Record<string, string>; volume?: string; node?: string } = {}): void {
    const { annotations = {}, volume, node = "" } = change;
    const object: PersistentVolumeClaim = {
      metadata: { name, namespace: "ns", annotations },
      spec: { storageClassName: "late", ...(volume === undefined ? {} : { volumeName: volume }) },
      status: { phase: volume === undefined ? "Pending" : "Bound" },
    };
    if (volume !== undefined) {
      const terms = [{ matchFields: [{ key: "metadata.name", operator: "In", values: [node] }] }];
      const nodeAffinity = { required: { nodeSelectorTerms: terms } };
      this.volumes.set(volume, { metadata: { name: volume }, spec: { nodeAffinity } });
    }
    const type = this.claims.has(name) ? "modified" : "added";
    this.claims.set(name, object);
    for (const listener of this.claimListeners) listener({ type, key: `ns/${name}`, object });
  }

  selectedNode(name: string): string | undefined {
    return this.claims.get(name)?.metadata.annotations?.["volume.kubernetes.io/selected-node"];
  }

  remove(name: string): void {
    const object = this.pods.get(name)!;
    this.pods.delete(name);
    for (const listener of this.podListeners) listener({ type: "deleted", key: `ns/${name}`, object });
  }

  async settle(ms = 0): Promise<void> {
    this.clock.advance(ms);
    // Flush microtasks and zero-delay timers for enough rounds that the scheduler settles.
    for (let i = 0; i < 20; i++) {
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
    expect(fixture.events).toEqual(["a FailedScheduling: 0/0 nodes are available: no nodes are registered."]);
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

  it("limits concurrent bindings and binds all pods of a burst", async () => {
    const fixture = new Fixture();
    for (const name of ["n1", "n2", "n3"]) fixture.node(name, "100");
    fixture.scheduler.startLeading();
    for (let i = 0; i < 100; i++) fixture.pod(`p${i}`);
    await fixture.settle();
    for (let i = 0; i < 20; i++) await fixture.settle();
    expect(fixture.bindings).toHaveLength(100);
    expect(fixture.mostInFlight).toBe(16);
  });
});
