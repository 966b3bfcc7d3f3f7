/**
 * Goal: pod anti-affinity and topology spread constraints are enforced, and pending pods are scheduled once they fit.
 * Method: pods as users write them, checked by their nodes and conditions.
 */
import { afterAll, beforeAll, expect, it } from "vitest";
import {
  type Any,
  ensureCluster,
  freshNamespace,
  getJson,
  kubectl,
  leaveNamespace,
  livePods,
  tryKubectl,
} from "../cluster.ts";
import { eventually } from "../process.ts";

const NS = "scheduling";
const IMAGE = "trireme.local/hello:1";

/** Creates four pods and expects that the three nodes get one each. Returns these three and the pending one. */
async function createFour(app: string, spec: object, reason: string): Promise<{ bound: Any[]; pending: Any }> {
  const items = [1, 2, 3, 4].map((i) => ({
    apiVersion: "v1",
    kind: "Pod",
    metadata: { name: `${app}-${i}`, namespace: NS, labels: { app } },
    spec: { terminationGracePeriodSeconds: 1, containers: [{ name: "c", image: IMAGE }], ...spec },
  }));
  const input = JSON.stringify({ apiVersion: "v1", kind: "List", items });
  const { code, stderr } = await tryKubectl(["create", "-f", "-"], { input });
  expect(code, stderr).toBe(0);
  expect(stderr).not.toContain("not enforced");
  return eventually("three pods are on different nodes and one is pending", async () => {
    const pods = await livePods(`app=${app}`, NS);
    expect(new Set(pods.map((pod) => pod.spec.nodeName)).size).toBe(4);
    const pending = pods.find((pod) => !pod.spec.nodeName);
    expect(pending.status.conditions[0].message).toBe(
      `0/3 nodes are available: 3 node(s) didn't match ${reason}. ` +
        "preemption: 0/3 nodes are available: 3 No preemption victims found for incoming pod.",
    );
    return { bound: pods.filter((pod) => pod !== pending), pending };
  });
}

beforeAll(async () => {
  await ensureCluster();
  await freshNamespace(NS);
});
afterAll(() => leaveNamespace(NS));

const sameApp = { topologyKey: "kubernetes.io/hostname", labelSelector: {}, matchLabelKeys: ["app"] };

it.each([
  [
    "pod anti-affinity rules",
    "apart",
    { affinity: { podAntiAffinity: { requiredDuringSchedulingIgnoredDuringExecution: [sameApp] } } },
  ],
  [
    "pod topology spread constraints",
    "spread",
    { topologySpreadConstraints: [{ ...sameApp, maxSkew: 1, minDomains: 4, whenUnsatisfiable: "DoNotSchedule" }] },
  ],
])("%s keep a fourth pod pending until another is deleted", async (reason, app, spec) => {
  const { bound, pending } = await createFour(app, spec, reason);
  await kubectl("delete", "pod", bound[0].metadata.name, "-n", NS, "--wait=false");
  await eventually("the pending pod takes its place", async () => {
    expect((await getJson("pod", pending.metadata.name, "-n", NS)).spec.nodeName).toBe(bound[0].spec.nodeName);
  });
});

it("nodes report their images", async () => {
  await eventually("each node lists the image", async () => {
    for (const { status } of (await getJson("nodes")).items) {
      expect(status.images).toContainEqual({ names: expect.arrayContaining([IMAGE]), sizeBytes: expect.any(Number) });
    }
  });
});
