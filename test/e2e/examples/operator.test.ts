/**
 * Goal: operators written with a public client library run unchanged. Method: the example operator, with its custom
 * resource, serves a website while its leader is killed and its objects are changed. Its image also runs a metrics adapter.
 */
import { beforeAll, afterAll, describe, expect, it, onTestFinished } from "vitest";
import {
  type Any,
  applyText,
  ensureCluster,
  freshNamespace,
  getJson,
  kubectl,
  leaveNamespace,
  livePods,
  tri,
  tryKubectl,
} from "../cluster.ts";
import { startAdapter, unregisterAdapter } from "./metrics-adapter.ts";
import { expectThat, eventually } from "../process.ts";

const NS = "sites";
const OPERATOR = "websites";

function website(spec: object, version = "v1"): string {
  const metadata = { name: "hello", namespace: NS };
  return JSON.stringify({ apiVersion: `example.com/${version}`, kind: "Website", metadata, spec });
}

const SPEC = { path: "hello", pages: { index: "Three banks of oars." } };

async function getWebsite(resource: string): Promise<Any> {
  return JSON.parse(await kubectl("get", resource, "hello", "-n", NS, "-o", "json"));
}

function page(): Promise<string> {
  return kubectl("get", "--raw", `/api/v1/namespaces/${NS}/services/website-hello:http/proxy/`);
}

async function untilReady(replicas: number): Promise<Any> {
  return eventually(`the website has ${replicas} replicas`, async () => {
    const { metadata, status } = await getWebsite("websites");
    expectThat(status?.observedGeneration === metadata.generation, JSON.stringify(status));
    expectThat(status.replicas === replicas, JSON.stringify(status));
    return status;
  });
}

describe("the example operator", () => {
  beforeAll(async () => {
    await ensureCluster();
    const started = await tri(["up", "-f", "deploy/examples/operator", "--run-images-ts"], { timeoutMs: 280_000 });
    if (started.code !== 0) throw new Error(`tri up: exit ${started.code}\n${started.stdout}\n${started.stderr}`);
    await freshNamespace(NS);
  }, 400_000);

  afterAll(async () => {
    await leaveNamespace(NS);
    await leaveNamespace(OPERATOR);
    await tryKubectl(["delete", "crd", "websites.example.com", "--ignore-not-found", "--timeout=60s"]);
  });

  it("serves a website", async () => {
    await applyText(website(SPEC));
    const { conditions, address } = await untilReady(1);
    expect(conditions).toMatchObject([{ type: "Ready", status: "True", message: "1 of 1 replicas are available" }]);
    expect(address).toBe(`http://website-hello.${NS}.svc`);
    expect(await eventually("the Service has an endpoint", page)).toContain("Three banks of oars.");
    expect(await kubectl("get", "websites", "-n", NS)).toMatch(/NAME +READY +REPLICAS +ADDRESS +AGE\nhello +True +1 /);
  });

  it.each([
    ["path is immutable", { ...SPEC, path: "other" }],
    ["pages must contain `index`", { ...SPEC, pages: { about: "x" } }],
    ["theme `custom` requires a style", { ...SPEC, theme: "custom" }],
    ['Unsupported value: "blue"', { ...SPEC, theme: "blue" }],
    ["should be less than or equal to 5", { ...SPEC, replicas: 9 }],
  ])("reports: %s", async (message, spec) => {
    const result = await tryKubectl(["apply", "-f", "-"], { input: website(spec) });
    expect(result.code).toBe(1);
    expect(result.stderr).toContain(message);
  });

  it("is served in both versions and can be scaled", async () => {
    const old = await getWebsite("websites.v1beta1.example.com");
    expect(old.spec).toEqual(SPEC);
    await kubectl("scale", "website/hello", "-n", NS, "--replicas=2");
    await untilReady(2);
  });

  it("continues after the leader is killed", async () => {
    const holder = async () => (await getJson("lease", "operator", "-n", OPERATOR)).spec.holderIdentity;
    const leader = await holder();
    await kubectl("delete", "pod", leader, "-n", OPERATOR, "--grace-period=0", "--force");
    // The process keeps running briefly after its pod is deleted.
    await eventually("the leader loses the Lease", async () => expect(await holder()).not.toBe(leader));
    await applyText(website({ ...SPEC, pages: { index: "A new page." } }));
    await eventually("another pod updates the page", async () => {
      const { data } = await getJson("configmap", "website-hello", "-n", NS);
      expectThat(data["index.html"].includes("A new page."), "old page");
    });
  });

  it("removes everything of a deleted website", async () => {
    const catalog = async () => (await getJson("configmap", "catalog", "-n", OPERATOR)).data ?? {};
    expect(await catalog()).toHaveProperty("hello");
    await kubectl("delete", "website", "hello", "-n", NS, "--timeout=60s");
    expect(await catalog()).not.toHaveProperty("hello");
    await eventually("its pods are deleted", async () => {
      expectThat((await livePods("example.com/website=hello", NS)).length === 0, "pods exist");
    });
  });

  it("has an image in which an adapter serves custom and external metrics to an autoscaler", async () => {
    const namespace = "adapter";
    await freshNamespace(namespace);
    onTestFinished(async () => {
      await unregisterAdapter();
      await leaveNamespace(namespace);
    });
    await startAdapter(namespace, "trireme.local/website-operator:1");
    const scaleTargetRef = { apiVersion: "apps/v1", kind: "Deployment", name: "adapter" };
    const target = { type: "AverageValue", averageValue: "10" };
    const metrics = [
      { type: "Pods", pods: { metric: { name: "load-3" }, target } },
      {
        type: "Object",
        object: { metric: { name: "load-4" }, describedObject: scaleTargetRef, target: { type: "Value", value: "10" } },
      },
      { type: "External", external: { metric: { name: "load-20" }, target } },
    ];
    const autoscaler = { metadata: { name: "adapter", namespace }, spec: { scaleTargetRef, maxReplicas: 5, metrics } };
    await applyText(JSON.stringify({ apiVersion: "autoscaling/v2", kind: "HorizontalPodAutoscaler", ...autoscaler }));
    await eventually("all metrics are read, and the external one scales the Deployment", async () => {
      expect(await kubectl("get", "hpa", "-n", namespace)).toContain("3/10, 4/10 + 1 more...");
      expect((await getJson("deployment", "adapter", "-n", namespace)).spec.replicas).toBe(2);
    });
  });
});
