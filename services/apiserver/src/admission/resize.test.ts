/** Goal: `pods/resize` changes only resources, within quota and limits. Method: a pipeline on an in-memory store. */
import {
  BACKLOG_COMMAND,
  BACKUP_HOOKS,
  type KubeObject,
  PODS,
  type Pod,
  RESOURCEQUOTAS,
  type Resource,
} from "@trireme/api";
import { afterEach, beforeEach, describe, expect, it } from "vitest";
import { ADMIN, type Fixture, startPipeline } from "../../testing/fixture.ts";

let fixture: Fixture;
const cpu = (amount: string | null) => ({ requests: { cpu: amount }, limits: { cpu: amount } });
const create = (kind: string, spec: object) =>
  fixture.create({ apiVersion: "v1", kind, metadata: { name: "a", namespace: "default" }, spec } as KubeObject);
const patch = async (resource: unknown, subresource: string | undefined, body: object) => {
  const target = { resource: resource as Resource, namespace: "default", name: "a", subresource };
  return (await fixture.pipeline.patch(ADMIN, target, { type: "strategic", body })).object;
};
const resize = (container: object, list = "containers") =>
  patch(PODS, "resize", { spec: { [list]: [{ name: "c", ...container }] } }) as Promise<Pod>;
const report = (container: object, conditions: object[] = []) => {
  const running = { name: "c", image: "x", imageID: "", ready: true, restartCount: 0, state: { running: {} } };
  return patch(PODS, "status", { status: { conditions, containerStatuses: [{ ...running, ...container }] } });
};

beforeEach(async () => {
  fixture = await startPipeline();
  const [init, main] = ["i", "c"].map((name) => [{ name, image: "x:1", resources: cpu("1") }]);
  await create("Pod", { initContainers: init, containers: main });
});
afterEach(() => fixture.stop());

describe("pods/resize", () => {
  it("is the only way to change resources, and changes nothing else", async () => {
    const { metadata, spec } = await resize({ image: "y:1", resources: cpu("2") });
    expect([metadata.generation, spec.containers[0]]).toMatchObject([2, { image: "x:1", resources: cpu("2") }]);
    const body = { spec: { containers: [{ name: "c", resources: cpu("3") }] } };
    await expect(patch(PODS, undefined, body)).rejects.toThrow("pod updates may not change");
  });

  it.each([
    [{ resources: { limits: { cpu: null } } }, "containers", "resource limits cannot be removed"],
    [{ resources: { limits: { "ephemeral-storage": "1Gi" } } }, "containers", "only cpu and memory resources are"],
    [{ name: "d", image: "x:1" }, "containers", "containers may not be added or removed on resize"],
    [{ name: "i", resources: cpu("2") }, "initContainers", "non-sidecar init containers are immutable"],
    [{ resizePolicy: [{ resourceName: "cpu", restartPolicy: "No" }] }, "containers", 'Unsupported value: "No"'],
  ])("rejects %j", async (container, list, message) => {
    await expect(resize(container, list)).rejects.toThrow(message);
  });

  it("rejects a pod whose node reports no resources", async () => {
    await report({});
    await expect(resize({ resources: cpu("2") })).rejects.toThrow("without support for resize");
    await report({ resources: {} });
    await resize({ resources: cpu("2") });
  });

  it("enforces LimitRanges", async () => {
    await create("LimitRange", { limits: [{ type: "Container", max: { cpu: "2" } }] });
    await expect(resize({ resources: cpu("3") })).rejects.toThrow("maximum cpu usage per Container is 2");
  });

  it("charges quota for growth, and releases none until the node has applied a decrease", async () => {
    await create("ResourceQuota", { hard: { cpu: "3" } });
    await patch(RESOURCEQUOTAS, "status", { status: { hard: { cpu: "3" }, used: { cpu: "1" } } });
    await expect(resize({ resources: cpu("4") })).rejects.toThrow("requested: cpu=3, used: cpu=1");
    await resize({ resources: cpu("3") });
    await report({ resources: cpu("3") });
    await resize({ resources: cpu("2") });
    expect(await patch(RESOURCEQUOTAS, undefined, {})).toMatchObject({ status: { used: { cpu: "3" } } });
    const infeasible = { type: "PodResizePending", status: "True", reason: "Infeasible", observedGeneration: 3 };
    await report({ resources: cpu("3") }, [infeasible]);
    await expect(resize({ resources: cpu("4") })).rejects.toThrow("exceeded quota");
  });
});

describe.each([BACKLOG_COMMAND, ...Object.values(BACKUP_HOOKS)])("the annotation %s", (key) => {
  it.each([undefined, "status", "resize", "ephemeralcontainers"])("cannot be added to a pod: %s", async (part) => {
    const body = { metadata: { annotations: { [key]: "cat /run/secrets/pin" } } };
    const outcome = await patch(PODS, part, body).then(
      ({ metadata }) => metadata.annotations?.[key] ?? "dropped",
      (error: Error) => error.message,
    );
    expect(outcome).toMatch(part === undefined ? /may not be added/ : /^dropped$|may not be added/);
  });
});
