/**
 * Goal: a real drain yields the placements that `tri simulate drain` predicts. Method: three workloads and a budget;
 * the fullest node is drained, and each replacement's node is compared with the forecast.
 */
import type { Forecast } from "@trireme/controller";
import { afterAll, beforeAll, expect, it } from "vitest";
import {
  type Any,
  applyText,
  ensureCluster,
  freshNamespace,
  getJson,
  kubectl,
  leaveNamespace,
  livePods,
  triOk,
} from "../cluster.ts";
import { within } from "../process.ts";

const NS = "simulate";
const SELECTOR = "test=simulate";
const WORKLOADS = [
  ["Deployment", "web", 4, "20m"],
  ["Deployment", "api", 2, "60m"],
  ["StatefulSet", "db", 3, "10m"],
] as const;
const MANIFEST = WORKLOADS.map(
  ([kind, name, replicas, cpu]) => `
apiVersion: apps/v1
kind: ${kind}
metadata: { name: ${name}, namespace: ${NS} }
spec:
  replicas: ${replicas}
  selector: { matchLabels: { app: ${name} } }
  template:
    metadata: { labels: { app: ${name}, test: simulate } }
    spec:
      terminationGracePeriodSeconds: 1
      containers: [{ name: main, image: "trireme.local/hello:1", resources: { requests: { cpu: ${cpu} } } }]
`,
).join("---");

let node = "";

beforeAll(async () => {
  await ensureCluster();
  await freshNamespace(NS);
  await applyText(MANIFEST);
  await kubectl("create", "pdb", "web", "-n", NS, "--selector=app=web", "--max-unavailable=1");
  for (const [kind, name] of WORKLOADS)
    await kubectl("rollout", "status", `${kind}/${name}`, "-n", NS, "--timeout=120s");
});

afterAll(async () => {
  if (node !== "") await triOk("uncordon", node);
  await leaveNamespace(NS);
});

it("drains a node to the predicted placements", async () => {
  // Wait for the pods of earlier tests to terminate, because their removal would change node scores.
  await within(90_000, "no pod is terminating", async () => {
    const { items } = await getJson("pods", "-A");
    expect(
      items
        .filter(({ metadata }: Any) => metadata.deletionGracePeriodSeconds > 0)
        .map(({ metadata }: Any) => metadata.name),
    ).toEqual([]);
  });
  const byNode = Map.groupBy(await livePods(SELECTOR, NS), (pod: Any): string => pod.spec.nodeName);
  const [fullest, pods] = [...byNode].sort((a, b) => b[1].length - a[1].length)[0]!;
  node = fullest;
  const args = ["drain", node, `--pod-selector=${SELECTOR}`];
  const forecast = JSON.parse(await triOk("simulate", ...args, "-o", "json")) as Forecast;
  const moves = forecast.moves.filter(({ namespace }) => namespace === NS);
  expect(moves).toHaveLength(pods.length);
  expect(forecast.failures).toEqual([]);
  expect((await getJson("node", node)).spec.unschedulable).toBeUndefined();

  const output = await triOk(...args, "--timeout=120s");
  expect(output).toMatch(/^Pods:\n[^]*cordoned\n[^]*drained/);
  const nodeOf = new Map((await livePods(SELECTOR, NS)).map((pod) => [pod.metadata.name, pod.spec.nodeName]));
  const actual = [...output.matchAll(/^pod\/(\S+) replaced by (\S+)/gm)].map(([, pod, by]) => [pod, nodeOf.get(by)]);
  expect(Object.fromEntries(actual)).toEqual(Object.fromEntries(moves.map(({ pod, to }) => [pod, to])));
  expect([...nodeOf.values()]).not.toContain(node);
});
