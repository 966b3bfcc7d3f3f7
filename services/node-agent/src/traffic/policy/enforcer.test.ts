/** Goal: while no apiserver is available, a pod starts without rules only if no policy can apply to it. */
import { mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import type { Pod } from "@trireme/api";
import { ManualClock, systemClock } from "@trireme/base";
import { ENFORCE_LABEL, clusterSettings } from "@trireme/contracts";
import { silentLogger } from "@trireme/telemetry";
import { expect, it, onTestFinished, vi } from "vitest";
import { PolicyEnforcer } from "./enforcer.ts";

/** The input of each call of nft. */
const scripts = vi.hoisted((): string[] => []);
vi.mock("@trireme/machine", async (original) => ({
  ...(await original<object>()),
  runTool: async (_tool: string, _args: string[], input = "") => void scripts.push(input),
  tryTool: async () => false,
  setSysctls: () => ({ problems: [] }),
}));

const others = { settings: () => clusterSettings(undefined), publish: () => undefined, log: silentLogger };
const unavailable = {
  hasSynced: false,
  synced: new Promise<void>(() => undefined),
  list: () => [],
  onChange: () => () => undefined,
};

it.each([
  ["whose namespace had no policies", '{"policies":[{"metadata":{"namespace":"x"}}]}', "y", true],
  ["of a new node", undefined, "y", false],
  ["with hostNetwork", undefined, "x", true],
])("a pod %s", async (title, saved, namespace, starts) => {
  const dir = mkdtempSync(join(tmpdir(), "enforcer-"));
  if (saved !== undefined) writeFileSync(join(dir, "policies.json"), saved);
  const clock = new ManualClock(0);
  const [pods, policies, namespaces, nodes] = Array.from({ length: 4 }, () => unavailable) as never[];
  const informers = {
    pods: pods!,
    policies: policies!,
    namespaces: namespaces!,
    nodes: nodes!,
    services: nodes!,
    peers: () => pods!,
  };
  const onAssigned = vi.fn<() => void>();
  const enforcer = new PolicyEnforcer({ dir, informers, clock, ...others, onAssigned });
  enforcer.start();
  const pod = { metadata: { name: "p", namespace }, spec: { hostNetwork: title === "with hostNetwork" } } as Pod;
  let result: boolean | undefined;
  // Use a documentation address (RFC 5737), which cannot appear in this machine's real rules.
  void enforcer.enforced(pod, "192.0.2.99").then(
    () => (result = true),
    () => (result = false),
  );
  await expect
    .poll(
      () => {
        clock.advance(1000);
        return result;
      },
      { timeout: 20_000 },
    )
    .toBe(starts);
  expect(onAssigned.mock.calls).toEqual(pod.spec.hostNetwork ? [] : [["192.0.2.99", namespace]]);
  enforcer.stop();
  rmSync(dir, { recursive: true });
});

it("the deletion of a running pod schedules an update", () => {
  const clock = new ManualClock(0);
  const after = vi.spyOn(clock, "after");
  const pod = { metadata: { name: "p" }, spec: {}, status: { podIP: "192.0.2.99" } };
  const onChange = (listener: (change: object) => void): void => listener({ type: "deleted", object: pod, old: pod });
  const informers = {
    pods: { ...unavailable, onChange },
    policies: unavailable,
    namespaces: unavailable,
    nodes: unavailable,
    services: unavailable,
  };
  new PolicyEnforcer({ dir: "/nonexistent", informers: informers as never, clock, ...others }).start();
  expect(after).toHaveBeenCalledOnce();
});

it.each([
  ["privileged", true],
  ["baseline", false],
])("a namespace without a label has the cluster's Pod Security level %s", async (level, isAdmitted) => {
  const dir = mkdtempSync(join(tmpdir(), "enforcer-"));
  onTestFinished(() => rmSync(dir, { recursive: true }));
  const synced = (...items: object[]) =>
    ({ ...unavailable, hasSynced: true, synced: Promise.resolve(), list: () => items }) as never;
  const podIn = (namespace: string, podIP: string) => ({
    metadata: { name: "p", namespace, uid: namespace },
    spec: { containers: [] },
    status: { podIP },
  });
  const namespaceSelector = { matchExpressions: [{ key: ENFORCE_LABEL, operator: "NotIn", values: ["baseline"] }] };
  const spec = { podSelector: {}, policyTypes: ["Ingress"], ingress: [{ from: [{ namespaceSelector }] }] };
  const informers = {
    pods: synced(podIn("shop", "192.0.2.1")),
    peers: () => synced(podIn("tenant", "192.0.2.99")),
    policies: synced({ metadata: { name: "db", namespace: "shop" }, spec }),
    namespaces: synced({ metadata: { name: "tenant" } }),
    nodes: synced(),
    services: synced(),
  };
  const settings = () => clusterSettings({ "pod-security.enforce": level });
  const enforcer = new PolicyEnforcer({ dir, informers, clock: systemClock, ...others, settings });
  scripts.length = 0;
  enforcer.start();
  await enforcer.enforced(podIn("shop", "192.0.2.1"), "192.0.2.1");
  enforcer.stop();
  expect(scripts.join().includes("192.0.2.99")).toBe(isAdmitted);
});

it("replaces no table before the Services are known, since that would reset the proxied connections", async () => {
  const synced = { ...unavailable, hasSynced: true };
  const informers = { pods: synced, policies: synced, namespaces: synced, nodes: synced, services: unavailable };
  const clock = new ManualClock(0);
  const enforcer = new PolicyEnforcer({ dir: "/nonexistent", informers: informers as never, clock, ...others });
  expect(await Promise.race([enforcer.repair(), new Promise((resolve) => setImmediate(resolve))])).toBe(false);
});
