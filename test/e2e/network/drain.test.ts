/**
 * Goal: a planned pod termination causes no failed requests. Method: a constant rate of requests on new connections
 * through the proxies of all nodes in turn, during two rolling updates and a `kubectl drain`; the agents' metrics show
 * how the pods ended.
 */
import { afterAll, beforeAll, describe, expect, it } from "vitest";
import { apiRequest, towardsNodes } from "../api-request.ts";
import {
  CLUSTER,
  adminCredentials,
  type Any,
  applyText,
  cachedStatus,
  ensureCluster,
  freshNamespace,
  getJson,
  isReady,
  kubectl,
  leaveNamespace,
  livePods,
  tryKubectl,
} from "../cluster.ts";
import { fetchText, openLoop } from "../http.ts";
import { expectThat, eventually } from "../process.ts";

const NS = "drain";
const NODE_PORT = 30182;
const RATE = 100;
const MANIFEST = `
apiVersion: apps/v1
kind: Deployment
metadata: { name: web, namespace: ${NS} }
spec:
  replicas: 3
  selector: { matchLabels: { app: drained } }
  template:
    metadata: { labels: { app: drained } }
    spec:
      terminationGracePeriodSeconds: 1
      containers:
        - name: web
          image: trireme.local/hello:1
          ports: [{ name: http, containerPort: 8080 }]
          readinessProbe: { httpGet: { path: /readyz, port: http }, periodSeconds: 1, timeoutSeconds: 10 }
          resources: { requests: { cpu: 10m, memory: 16Mi } }
---
apiVersion: v1
kind: Service
metadata: { name: web, namespace: ${NS} }
spec:
  type: NodePort
  selector: { app: drained }
  ports: [{ name: http, port: 80, targetPort: http, nodePort: ${NODE_PORT} }]
`;

/** Returns how many terminating pods waited for the proxies to drain them, by outcome. */
async function drains(): Promise<Record<string, number>> {
  const out: Record<string, number> = {};
  const { nodes } = await cachedStatus();
  const identity = towardsNodes(await adminCredentials(), CLUSTER);
  for (const { address } of nodes) {
    const { body } = await apiRequest(`${address}:10250`, identity, { method: "GET", path: "/metrics" });
    for (const [, why, count] of String(body).matchAll(
      /^tri_pod_drain_seconds_count\{.*?outcome="(\w+)".*?\} (\d+)/gm,
    )) {
      out[why!] = (out[why!] ?? 0) + Number(count);
    }
  }
  return out;
}

describe("an acknowledged drain", () => {
  let victim = "";
  beforeAll(async () => {
    await ensureCluster();
    await freshNamespace(NS);
    await applyText(MANIFEST);
    await kubectl("rollout", "status", "deployment/web", "-n", NS, "--timeout=60s");
  });
  afterAll(async () => {
    if (victim !== "") await tryKubectl(["uncordon", victim]);
    await leaveNamespace(NS);
  });

  it("causes no failed requests during two rolling updates and a node drain", async () => {
    const urls = (await cachedStatus()).nodes.map(({ address }) => `http://${address}:${NODE_PORT}/`);
    for (const url of urls) await eventually(`${url} responds`, () => fetchText(url));
    const before = await drains();
    let turn = 0;
    const load = openLoop(RATE, () => fetchText(urls[turn++ % urls.length]!));
    const first = (await livePods("app=drained", NS)).map((pod) => pod.metadata.name);
    for (let i = 0; i < 2; i++) {
      await kubectl("rollout", "restart", "deployment/web", "-n", NS);
      await kubectl("rollout", "status", "deployment/web", "-n", NS, "--timeout=60s");
    }
    const pods = await livePods("app=drained", NS);
    expect(pods.filter((pod) => first.includes(pod.metadata.name))).toEqual([]);

    victim = pods[0].spec.nodeName;
    const output = await kubectl("drain", victim, "--ignore-daemonsets", "--pod-selector=app=drained", "--timeout=60s");
    expect(output).toContain(`node/${victim} cordoned`);
    expect(output).toMatch(/pod\/web-\S+ evicted/);
    expect(output).toContain(`node/${victim} drained`);
    expect((await getJson("node", victim)).spec.unschedulable).toBe(true);
    await kubectl("rollout", "status", "deployment/web", "-n", NS, "--timeout=60s");
    const after = await livePods("app=drained", NS);
    expect(after.filter((pod: Any) => pod.spec.nodeName === victim)).toEqual([]);
    await kubectl("uncordon", victim);
    expect((await getJson("node", victim)).spec.unschedulable).toBeUndefined();

    const report = await load.stop();
    expect(report.errors).toEqual([]);
    expect(report).toMatchObject({ failed: 0, ok: report.sent });
    expect(report.sent).toBeGreaterThan(RATE);
    const ended = (await drains())["acknowledged"] ?? 0;
    expect(ended - (before["acknowledged"] ?? 0)).toBeGreaterThanOrEqual(4);
  });

  it("waits until a PodDisruptionBudget allows the eviction", async () => {
    await kubectl("create", "pdb", "web", "-n", NS, "--selector=app=drained", "--min-available=3");
    await eventually("the budget is counted", async () => {
      const { status: output } = await getJson("pdb", "web", "-n", NS);
      expectThat(output?.currentHealthy === 3 && output.disruptionsAllowed === 0, JSON.stringify(output));
    });
    const [pod] = await livePods("app=drained", NS);
    const eviction = {
      apiVersion: "policy/v1",
      kind: "Eviction",
      metadata: { name: pod.metadata.name, namespace: NS },
    };
    const path = `/api/v1/namespaces/${NS}/pods/${pod.metadata.name}/eviction`;
    const rejected = await tryKubectl(["create", "--raw", path, "-f", "-"], { input: JSON.stringify(eviction) });
    expect(rejected.stderr).toContain("Cannot evict pod as it would violate the pod's disruption budget.");
    victim = pod.spec.nodeName;
    const drained = tryKubectl(["drain", victim, "--ignore-daemonsets", "--pod-selector=app=drained", "--timeout=90s"]);
    await kubectl("scale", "deployment/web", "-n", NS, "--replicas=4");
    expect(await drained).toMatchObject({ code: 0, stdout: expect.stringContaining(`node/${victim} drained`) });
    await kubectl("uncordon", victim);
    expect((await livePods("app=drained", NS)).filter(isReady).length).toBeGreaterThanOrEqual(3);
    expect(await kubectl("get", "pdb", "-n", NS)).toMatch(
      /NAME +MIN AVAILABLE +MAX UNAVAILABLE +ALLOWED DISRUPTIONS +AGE\nweb +3 +N\/A +\d/,
    );
    await kubectl("delete", "pdb", "web", "-n", NS);
  });

  it("does not delay the end of a pod that left its Service earlier", async () => {
    // The replacement of the evicted pod may not have started yet.
    const pod = (await livePods("app=drained", NS)).find(isReady);
    const name = pod.metadata.name;
    await kubectl("label", "pod", name, "app-", "-n", NS);
    await eventually("its replacement is ready", async () => {
      expect((await livePods("app=drained", NS)).filter(isReady)).toHaveLength(3);
      expect(await kubectl("get", "endpointslices", "-n", NS, "-o", "json")).not.toContain(pod.metadata.uid);
    });
    const before = await drains();
    await kubectl("delete", "pod", name, "-n", NS, "--timeout=90s");
    const after = await drains();
    expect(after["unlisted"]).toBeGreaterThan(before["unlisted"] ?? 0);
  });
});
