import {
  type KubeObject,
  PODDISRUPTIONBUDGETS,
  PODS,
  type Pod,
  type PodDisruptionBudget,
  type PodDisruptionBudgetStatus,
  type Resource,
} from "@trireme/api";
import { afterEach, beforeEach, describe, expect, it } from "vitest";
import { ADMIN, type Fixture, podNamed, startPipeline } from "../../testing/fixture.ts";
import type { NamedTarget, PatchOptions } from "../request/request.ts";

let fixture: Fixture;
beforeEach(async () => {
  fixture = await startPipeline();
});
afterEach(() => fixture.stop());

function at(resource: { group: string; resource: string }, name: string, namespace = "default"): NamedTarget {
  return { resource: resource as Resource, namespace, name };
}

const patch = (target: NamedTarget, body: unknown, type: PatchOptions["type"] = "merge") =>
  fixture.pipeline.patch(ADMIN, target, { type, body, fieldValidation: "Strict", fieldManager: "t" });

describe("evictions", () => {
  const evict = (name: string, deleteOptions: object = {}) =>
    fixture.pipeline.create(
      ADMIN,
      { ...at(PODS, name), subresource: "eviction" },
      { apiVersion: "policy/v1", kind: "Eviction", metadata: { name, namespace: "default" }, deleteOptions },
      {},
    );

  it("delete a pod with its grace period and preconditions", async () => {
    const pod = podNamed("p") as Pod;
    await fixture.create({ ...pod, spec: { ...pod.spec, nodeName: "node1" } } as KubeObject);
    await expect(evict("p", { preconditions: { uid: "other" } })).rejects.toThrow("Precondition failed: UID");
    await expect(evict("p", { dryRun: ["All"] })).resolves.toMatchObject({ created: true });
    expect((await fixture.pipeline.get(ADMIN, at(PODS, "p"))).object.metadata.deletionTimestamp).toBeUndefined();
    const { object, created } = await evict("p", { gracePeriodSeconds: 7 });
    expect([created, object]).toMatchObject([true, { kind: "Status", status: "Success", code: 201 }]);
    const ending = (await fixture.pipeline.get(ADMIN, at(PODS, "p"))).object;
    expect(ending.metadata).toMatchObject({ deletionGracePeriodSeconds: 7 });
    await expect(evict("nobody")).rejects.toThrow('pods "nobody" not found');
  });

  /** Creates a running pod. */
  async function running(name: string, ready = "True"): Promise<void> {
    await fixture.create(podNamed(name, { nodeName: "node1", labels: { app: "web" } }));
    const status = { phase: "Running", conditions: [{ type: "Ready", status: ready }] };
    await patch({ ...at(PODS, name), subresource: "status" }, { status });
  }

  async function budget(spec: object, status?: object, name = "web"): Promise<void> {
    const selector = { matchLabels: { app: "web" } };
    const object = {
      apiVersion: "policy/v1",
      kind: "PodDisruptionBudget",
      metadata: { name },
      spec: { selector, ...spec },
    };
    await fixture.create(object as KubeObject);
    if (status === undefined) return;
    const said = { observedGeneration: 1, currentHealthy: 2, desiredHealthy: 1, expectedPods: 2, ...status };
    await patch({ ...at(PODDISRUPTIONBUDGETS, name), subresource: "status" }, { status: said });
  }

  const budgetStatus = async (): Promise<PodDisruptionBudgetStatus> =>
    ((await fixture.pipeline.get(ADMIN, at(PODDISRUPTIONBUDGETS, "web"))).object as PodDisruptionBudget).status!;
  const REFUSED = "Cannot evict pod as it would violate the pod's disruption budget.";

  it("of a pod without labels respect a budget with an empty selector", async () => {
    await running("a");
    await patch(at(PODS, "a"), { metadata: { labels: null } });
    await budget({ selector: {}, minAvailable: 1 }, { disruptionsAllowed: 0 });
    await expect(evict("a")).rejects.toThrow(REFUSED);
  });

  it("decrement the budget, and are rejected at zero", async () => {
    for (const name of ["a", "b"]) await running(name);
    await budget({ minAvailable: 1 }, { disruptionsAllowed: 1 });
    await expect(evict("a", { dryRun: ["All"] })).resolves.toMatchObject({ created: true });
    expect(await budgetStatus()).toMatchObject({ disruptionsAllowed: 1 });
    await evict("a");
    expect(await budgetStatus()).toMatchObject({ disruptionsAllowed: 0, disruptedPods: { a: expect.any(String) } });
    expect(((await fixture.pipeline.get(ADMIN, at(PODS, "a"))).object as Pod).status!.conditions).toContainEqual(
      expect.objectContaining({ type: "DisruptionTarget", reason: "EvictionByEvictionAPI" }),
    );
    await expect(evict("b")).rejects.toMatchObject({
      code: "TooManyRequests",
      message: REFUSED,
      details: {
        causes: [
          { reason: "DisruptionBudget", message: "The disruption budget web needs 1 healthy pods and has 2 currently" },
        ],
      },
    });
    // Evicting a pod that is already terminating uses no disruption budget.
    await expect(evict("a")).resolves.toMatchObject({ created: true });
  });

  it("never exceed the budget under concurrency", async () => {
    const names = ["a", "b", "c", "d", "e", "f"];
    for (const name of names) await running(name);
    await budget({ minAvailable: 4 }, { disruptionsAllowed: 2, currentHealthy: 6, desiredHealthy: 4 });
    const outcomes = await Promise.allSettled(names.map((name) => evict(name)));
    expect(outcomes.filter(({ status }) => status === "fulfilled")).toHaveLength(2);
    const { disruptedPods, disruptionsAllowed } = await budgetStatus();
    expect([Object.keys(disruptedPods!).length, disruptionsAllowed]).toEqual([2, 0]);
    const ending = await Promise.all(names.map((name) => fixture.pipeline.get(ADMIN, at(PODS, name))));
    const marked = ending.filter(({ object }) => object.metadata.deletionTimestamp !== undefined);
    expect(marked.map(({ object }) => object.metadata.name)).toEqual(Object.keys(disruptedPods!).toSorted());
  });

  it("wait until the controller has processed the budget", async () => {
    await running("a");
    await budget({ maxUnavailable: 1 });
    await expect(evict("a")).rejects.toMatchObject({
      code: "TooManyRequests",
      details: { retryAfterSeconds: 10, causes: [{ message: expect.stringContaining("still being processed") }] },
    });
  });

  it("allow unhealthy pods by policy", async () => {
    for (const name of ["a", "b"]) await running(name, "False");
    await fixture.create(podNamed("waiting", { labels: { app: "web" } }));
    await budget({ minAvailable: 3 }, { disruptionsAllowed: 0, currentHealthy: 2, desiredHealthy: 3 });
    await expect(evict("waiting")).resolves.toMatchObject({ created: true });
    await expect(evict("a")).rejects.toThrow(REFUSED);
    const status = { subresource: "status" };
    await patch({ ...at(PODDISRUPTIONBUDGETS, "web"), ...status }, { status: { currentHealthy: 3 } });
    await evict("a");
    await patch(at(PODDISRUPTIONBUDGETS, "web"), { spec: { unhealthyPodEvictionPolicy: "AlwaysAllow" } });
    await patch({ ...at(PODDISRUPTIONBUDGETS, "web"), ...status }, { status: { currentHealthy: 0 } });
    await evict("b");
  });

  it("reject pods with two budgets", async () => {
    await running("a");
    await budget({ maxUnavailable: 1 }, { disruptionsAllowed: 1 });
    await budget({ maxUnavailable: 1 }, { disruptionsAllowed: 1 }, "other");
    await expect(evict("a")).rejects.toThrow("This pod has more than one PodDisruptionBudget");
  });
});
