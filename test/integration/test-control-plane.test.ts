/**
 * Goal: `startControlPlane()` serves the tests of operators, and leaves nothing behind. Method: the operator of
 * deploy/examples and a webhook run against it. It needs no privileges and no programs.
 */
import { spawn } from "node:child_process";
import { once } from "node:events";
import { existsSync, mkdtempSync, readFileSync, readdirSync, rmSync } from "node:fs";
import { createServer } from "node:https";
import type { AddressInfo } from "node:net";
import { tmpdir } from "node:os";
import { dirname, join } from "node:path";
import { json } from "node:stream/consumers";
import { CONFIGMAPS, DEPLOYMENTS, NAMESPACES, PODS, REPLICASETS, type Resource, connect } from "@trireme/grpc-client";
import { createCa, issue } from "@trireme/pki";
import { type ControlPlane, startControlPlane } from "@trireme/testcontainers";
import { afterAll, beforeAll, expect, it, onTestFinished, vi } from "vitest";
import { type Any, ROOT } from "../e2e/cluster.ts";
import { eventually } from "../e2e/process.ts";

const OPERATOR = join(ROOT, "deploy/examples/operator");
const WEBSITES: Resource<Any> = { group: "example.com", version: "v1", resource: "websites", namespaced: true };
const namespace = (name: string) => ({ apiVersion: "v1", kind: "Namespace", metadata: { name } });
const configMap = (name: string) => ({ apiVersion: "v1", kind: "ConfigMap", metadata: { name } });

let plane: ControlPlane, other: ControlPlane;

beforeAll(async () => {
  [plane, other] = await Promise.all([startControlPlane(), startControlPlane()]);
});
afterAll(() => Promise.all([plane?.stop(), other?.stop()]));

it("sends a bigint as an exact number, although the application writes its own as strings", async () => {
  const toJSON = vi.spyOn(BigInt.prototype as Any, "toJSON").mockReturnValue("an ID");
  onTestFinished(() => toJSON.mockRestore());
  const client = plane.getClient();
  const resource: Resource<Any> = { group: "apps", version: "v1", resource: "controllerrevisions", namespaced: true };
  const revision = 2n ** 63n - 1n;
  const object = { apiVersion: "apps/v1", kind: "ControllerRevision", metadata: { name: "a" }, data: { revision } };
  await client.apply(object, { namespace: "default" });
  const patched = await client.resource(resource, "default").patch("a", { type: "merge", patch: { revision } });
  expect(patched).toMatchObject({ revision, data: { revision } });
});

it("runs an operator, creates the pods of its Deployment, and deletes them with their owner", async () => {
  const client = plane.getClient();
  await client.apply([namespace("websites"), namespace("sites")]);
  await client.apply(readFileSync(`${OPERATOR}/00-definition.yaml`));
  const env = { KUBECONFIG: plane.getKubeconfig() };
  const operator = spawn(process.execPath, [`${OPERATOR}/app/main.ts`], {
    env,
    stdio: ["ignore", "ignore", "inherit"],
  });
  onTestFinished(() => void operator.kill("SIGKILL"));
  const spec = { path: "hello", pages: { index: "hello" }, replicas: 2 };
  const website = { apiVersion: "example.com/v1", kind: "Website", metadata: { name: "hello" }, spec };
  const owned: Resource<Any>[] = [WEBSITES, DEPLOYMENTS, REPLICASETS, PODS];
  const counts = () => Promise.all(owned.map(async (one) => (await client.resource(one, "sites").list()).items.length));

  await client.apply(website, { namespace: "sites" });
  await expect.poll(counts).toEqual([1, 1, 1, 2]);
  await client.resource(WEBSITES, "sites").delete("hello");
  await expect.poll(counts).toEqual([0, 0, 0, 0]);

  await client.apply(website, { namespace: "sites" });
  await expect.poll(counts).toEqual([1, 1, 1, 2]);
  await client.resource(NAMESPACES).delete("sites");
  await expect
    .poll(async () => (await client.resource(NAMESPACES).list()).items.map((one) => one.metadata.name))
    .not.toContain("sites");
});

it("calls admission and conversion webhooks on this machine", async () => {
  const ca = await createCa("webhook CA");
  const pair = await issue({ ca, cn: "hook", sans: ["127.0.0.1", "localhost"], server: true });
  await using server = createServer(pair, async (incoming, outgoing) => {
    const { request, ...review } = (await json(incoming)) as Any;
    const convertedObjects = request.objects?.map((one: Any) => ({
      ...one,
      apiVersion: request.desiredAPIVersion,
      converted: true,
    }));
    const response = convertedObjects
      ? { result: { status: "Success" }, convertedObjects }
      : { allowed: false, status: { message: "denied by the test" } };
    outgoing.end(JSON.stringify({ ...review, response: { uid: request.uid, ...response } }));
  }).listen(0, "127.0.0.1");
  await once(server, "listening");
  const at = (host: string) => ({
    url: `https://${host}:${(server.address() as AddressInfo).port}/`,
    caBundle: Buffer.from(ca.cert).toString("base64"),
  });
  const client = other.getClient();

  await client.apply({
    apiVersion: "admissionregistration.k8s.io/v1",
    kind: "ValidatingWebhookConfiguration",
    metadata: { name: "deny" },
    webhooks: [
      {
        name: "deny.example.com",
        clientConfig: at("127.0.0.1"),
        rules: [{ apiGroups: [""], apiVersions: ["v1"], resources: ["secrets"], operations: ["CREATE"] }],
        sideEffects: "None",
        admissionReviewVersions: ["v1"],
      },
    ],
  });
  await expect(client.apply({ ...configMap("a"), kind: "Secret" })).rejects.toThrow("denied by the test");

  const schema = { openAPIV3Schema: { type: "object", "x-kubernetes-preserve-unknown-fields": true } };
  await client.apply({
    apiVersion: "apiextensions.k8s.io/v1",
    kind: "CustomResourceDefinition",
    metadata: { name: "websites.example.com" },
    spec: {
      group: "example.com",
      scope: "Namespaced",
      names: { kind: "Website", plural: "websites" },
      versions: ["v1", "v2"].map((name) => ({ name, served: true, storage: name === "v1", schema })),
      conversion: { strategy: "Webhook", webhook: { clientConfig: at("localhost"), conversionReviewVersions: ["v1"] } },
    },
  });
  await client.apply({ apiVersion: "example.com/v1", kind: "Website", metadata: { name: "a" } });
  expect(await client.resource({ ...WEBSITES, version: "v2" }, "default").get("a")).toMatchObject({ converted: true });
});

it("shares nothing with another one, and deletes its files when it stops", async () => {
  await other.getClient().apply(configMap("own"));
  await expect(plane.getClient().resource(CONFIGMAPS, "default").get("own")).rejects.toThrow("not found");
  await other.stop();
  expect(existsSync(dirname(other.getKubeconfig()))).toBe(false);
});

it("ends and deletes its files when the process group of the test is killed", async () => {
  const script = `const { startControlPlane } = await import("@trireme/testcontainers");
    console.log((await startControlPlane()).getKubeconfig());
    setInterval(() => undefined, 1000);`;
  const test = spawn(process.execPath, ["-e", script], {
    cwd: ROOT,
    detached: true,
    stdio: ["ignore", "pipe", "inherit"],
  });
  const kubeconfig = String(await once(test.stdout, "data")).trim();
  await using client = connect({ kubeconfig });
  expect(await client.health()).toMatchObject([{ serving: true }]);
  process.kill(-test.pid!, "SIGKILL");
  await eventually("it has ended", async () => {
    expect(existsSync(dirname(kubeconfig))).toBe(false);
    expect(await client.health()).toMatchObject([{ serving: false }]);
  });
});

it("reports a failed start with its cause, and leaves no files", async () => {
  const dir = mkdtempSync(join(tmpdir(), "plane-"));
  const { execPath } = process;
  vi.stubEnv("TMPDIR", dir);
  onTestFinished(() => {
    process.execPath = execPath;
    vi.unstubAllEnvs();
    rmSync(dir, { recursive: true });
  });
  await expect(startControlPlane({ startupTimeoutMs: 1 })).rejects.toThrow("not ready within 1 ms");
  process.execPath = "/bin/sh";
  await expect(startControlPlane()).rejects.toThrow(/exited with 2\n\/bin\/sh: /);
  expect(readdirSync(dir)).toEqual([]);
});
