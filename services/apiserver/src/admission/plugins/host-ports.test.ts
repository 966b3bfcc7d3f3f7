import { type KubeObject, type Resource, SERVICES } from "@trireme/api";
import { HOST_IP, PORT_CONFLICT } from "@trireme/contracts";
import { afterAll, beforeAll, expect, it } from "vitest";
import { ADMIN, type Fixture, startPipeline } from "../../../testing/fixture.ts";

const portsOf = (...numbers: number[]) => numbers.map((port) => ({ name: `p${port}`, port }));

function create(namespace: string, name: string, hostIp: string | undefined, ports: number[], type = "ClusterIP") {
  const metadata = { namespace, name, annotations: hostIp === undefined ? {} : { [HOST_IP]: hostIp } };
  const spec = { type, ports: portsOf(...ports) };
  return fixture.create({ apiVersion: "v1", kind: "Service", metadata, spec } as KubeObject);
}

function patch(name: string, body: object, dryRun = false) {
  const target = { resource: SERVICES as Resource, namespace: "tenant", name };
  return fixture.pipeline.patch(ADMIN, target, { type: "merge", body, dryRun });
}

let fixture: Fixture;
beforeAll(async () => {
  fixture = await startPipeline();
  const labels = { "pod-security.kubernetes.io/enforce": "baseline" };
  await fixture.create({ apiVersion: "v1", kind: "Namespace", metadata: { name: "tenant", labels } });
});
afterAll(() => fixture.stop());

it("keeps an older Service from taking a loopback port of another namespace", async () => {
  await create("tenant", "older", "127.0.0.1", [8001]);
  await create("tenant", "balanced", undefined, [8000], "LoadBalancer");
  await create("default", "holder", "127.0.0.1", [8000]);
  const refusal = "port 127.0.0.1:8000/TCP is already published by another project";
  const moved = { spec: { ports: portsOf(8000) } };
  await expect(patch("older", moved)).rejects.toThrow(refusal);
  await expect(patch("balanced", { metadata: { annotations: { [HOST_IP]: "0.0.0.0" } } })).rejects.toThrow(refusal);
  expect((await patch("older", moved, true)).warnings).toContain(PORT_CONFLICT + refusal);
  await patch("older", { spec: { ports: portsOf(8002) } });
});

it("leaves port 53 of the nodes to namespaces without Pod Security", async () => {
  await expect(create("tenant", "dns", "127.0.0.53", [53])).rejects.toThrow("may not publish port 53");
  await expect(create("tenant", "dns", "0.0.0.0", [53], "LoadBalancer")).rejects.toThrow("may not publish port 53");
  await create("tenant", "dns", undefined, [53]);
  await create("default", "dns", "127.0.0.1", [53]);
});

it("limits the loopback ports of a namespace", async () => {
  const ports = Array.from({ length: 100 }, (_, i) => 20_000 + i);
  for (let i = 2; i < 11; i++) await create("tenant", `many-${i}`, `127.0.0.${i}`, ports);
  await expect(create("tenant", "more", "127.0.0.11", ports)).rejects.toThrow("at most 1000 ports");
});
