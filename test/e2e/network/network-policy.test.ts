/**
 * Goal: NetworkPolicies written through the API are enforced between pods, and a policy can select the cluster DNS as
 * if it were a pod.
 */
import { afterAll, beforeAll, expect, it } from "vitest";
import {
  type Any,
  applyText,
  containerTask,
  ensureCluster,
  freshNamespace,
  getJson,
  kubectl,
  leaveNamespace,
} from "../cluster.ts";
import { must } from "../process.ts";

const NS = "policy69";
const pod = (name: string): string => `
apiVersion: v1
kind: Pod
metadata: { name: ${name}, namespace: ${NS}, labels: { app: ${name} } }
spec:
  terminationGracePeriodSeconds: 0
  containers:
    - name: c
      image: trireme.local/hello:1
      readinessProbe: { httpGet: { path: /readyz, port: 8080 }, periodSeconds: 1, timeoutSeconds: 10 }
`;
const PODS = ["web", "friend", "other"].map(pod).join("---");
const POLICIES = `
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata: { name: default-deny, namespace: ${NS} }
spec: { podSelector: {}, policyTypes: [Ingress, Egress] }
---
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata: { name: web, namespace: ${NS} }
spec: { podSelector: { matchLabels: { app: web } }, ingress: [{ from: [{ podSelector: { matchLabels: { app: friend } } }] }] }
---
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata: { name: friend, namespace: ${NS} }
spec:
  podSelector: { matchLabels: { app: friend } }
  policyTypes: [Egress]
  egress:
    - to: [{ podSelector: { matchLabels: { app: web } } }]
    - to: [{ namespaceSelector: {}, podSelector: { matchLabels: { k8s-app: kube-dns } } }]
      ports: [{ port: 53, protocol: UDP }, { port: 53 }]
`;

beforeAll(async () => {
  await ensureCluster();
  await freshNamespace(NS);
});
afterAll(() => leaveNamespace(NS));

/** Runs busybox in a pod. Returns whether it succeeded. */
async function succeeds(name: string, ...command: string[]): Promise<boolean> {
  const { pid } = await containerTask(await getJson("pod", name, "-n", NS));
  const args = ["-t", String(pid), "-n", "-m", "-u", "--", "busybox", ...command];
  return must("nsenter", args, { timeoutMs: 20_000 }).then(
    () => true,
    () => false,
  );
}

it("enforces policies for new pods, and their removal", async () => {
  await applyText(POLICIES);
  await applyText(PODS);
  // Readiness probes are never blocked.
  await kubectl("wait", "--for=condition=Ready", "pod", "--all", "-n", NS, "--timeout=60s");
  const web: Any = await getJson("pod", "web", "-n", NS);
  const get = ["timeout", "3", "wget", "-qO-", `http://${web.status.podIP}:8080/`];
  const lookup = ["timeout", "3", "nslookup", "kubernetes.default.svc.cluster.local"];
  await expect.poll(() => succeeds("friend", ...get), { timeout: 90_000 }).toBe(true);
  await expect.poll(() => succeeds("friend", ...lookup), { timeout: 90_000 }).toBe(true);
  expect(await Promise.all([succeeds("other", ...get), succeeds("other", ...lookup)])).toEqual([false, false]);
  await kubectl("delete", "networkpolicy", "--all", "-n", NS);
  await expect.poll(() => succeeds("other", ...get), { timeout: 90_000 }).toBe(true);
  await expect.poll(() => succeeds("other", ...lookup), { timeout: 90_000 }).toBe(true);
});
