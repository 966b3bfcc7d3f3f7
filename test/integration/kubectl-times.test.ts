/** Goal: no time that a client sends makes kubectl fail. */
import type { KubeObject } from "@trireme/api";
import { afterEach, beforeEach, expect, it } from "vitest";
import { podNamed } from "../../services/apiserver/testing/fixture.ts";
import { type ServerFixture, sendTo, startServer } from "../../services/apiserver/testing/server-fixture.ts";
import { kubectlPath } from "../e2e/cluster.ts";
import { must } from "../e2e/process.ts";

let server: ServerFixture;
beforeEach(async () => {
  server = await startServer();
  await send("nodes", { metadata: { name: "node1" } });
});
afterEach(() => server.stop());

const metadata = { name: "a", namespace: "default" };
const involvedObject = { kind: "Pod", ...metadata };
const reporter = { reportingComponent: "example.com/c", reportingInstance: "c", action: "Test", reason: "Tested" };
const event = (eventTime: string) => ({
  apiVersion: "v1",
  kind: "Event",
  metadata,
  involvedObject,
  ...reporter,
  eventTime,
});

function pod(time: string): KubeObject {
  const entry = { manager: "m", operation: "Apply", apiVersion: "v1", fieldsType: "FieldsV1", time };
  const managedFields = [{ ...entry, fieldsV1: { "f:spec": { "f:priority": {} } } }];
  return { ...podNamed("a", { nodeName: "node1" }), metadata: { ...metadata, managedFields } };
}

async function send(path: string, body: unknown, method = "POST"): Promise<number> {
  return (await sendTo(server.dir, server.ports.rest, `/api/v1/${path}`, { method, body })).status;
}

async function kubectl(...args: string[]): Promise<string> {
  const flags = ["--certificate-authority=ca.crt", "--client-certificate=admin.crt", "--client-key=admin.key"];
  flags.push(`--server=https://127.0.0.1:${server.ports.rest}`, "--kubeconfig=/dev/null", "--cache-dir=cache");
  return must(await kubectlPath(), [...args, ...flags], { cwd: server.dir });
}

/** Unlike `get`, these commands decode into Go's types. */
async function expectReadable(): Promise<void> {
  expect(await kubectl("events", "-A")).toContain("Tested");
  expect(await kubectl("drain", "node1", "--force", "--dry-run=client")).toContain("drained");
}

it("rejects times that Go cannot parse, and computes none", async () => {
  expect(await send("namespaces/default/events", event("2026-01-01T00:00:00.123Z"))).toBe(400);
  expect(await send("namespaces/default/pods", pod("2026-01-01t00:00:00z"))).toBe(400);
  expect(await send("namespaces/default/events", event("2026-01-01T00:00:00.123456+02:00"))).toBe(201);
  expect(await send("namespaces/default/pods", pod("2026-01-01T00:00:00.123Z"))).toBe(201);
  expect(await send("namespaces/default/pods/a?gracePeriodSeconds=1000000000000", undefined, "DELETE")).toBe(200);
  await expectReadable();
});
