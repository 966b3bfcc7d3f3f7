import { HAND_OVER, type Pod, WARM_UP_SECONDS } from "@trireme/api";
import { errorFrom } from "@trireme/base";
import type { ApiClient } from "@trireme/client";
import { COPY_TOOLS, PORTS_CLOSED } from "@trireme/contracts";
import { expect, it } from "vitest";
import { type DrainEvent, type DrainOptions, handOver, podsToDrain, waitUntilServing } from "./drain.ts";

const SERVICE = { [WARM_UP_SECONDS]: "6" };

function podOf(name: string, annotations = {}, volumeMounts: object[] = []) {
  const ownerReferences = [{ kind: "ReplicaSet", name: "web", controller: true }];
  const spec = {
    initContainers: [{ name: "copy-busybox", volumeMounts: [{ name: "compose-tools", mountPath: COPY_TOOLS }] }],
    containers: [{ name: "web", volumeMounts }],
    volumes: ["compose-tools", "data"].map((volume) => ({ name: volume, emptyDir: {} })),
  };
  return { metadata: { name, namespace: "shop", annotations, ownerReferences }, spec };
}

async function refusalsFor(items: object[], options: DrainOptions = {}): Promise<string[]> {
  const client = { resource: () => ({ list: () => Promise.resolve({ items }) }) } as unknown as ApiClient;
  return (await podsToDrain(client, "node1", options)).refusals;
}

it("needs a flag for the emptyDirs of a manifest, but not for the helpers of a compose service", async () => {
  expect(await refusalsFor([podOf("manifest"), podOf("service", SERVICE)])).toEqual([
    "cannot delete Pods with local storage (use --delete-emptydir-data to override): shop/manifest",
  ]);
});

it("names the files that the replicas of a compose service would lose, unless the flag permits it", async () => {
  const pods = ["a", "b"].map((name) => podOf(name, SERVICE, [{ name: "data", mountPath: "/data" }]));
  expect(await refusalsFor(pods)).toEqual([expect.stringContaining("web of shop would lose its files in /data")]);
  expect(await refusalsFor(pods, { deleteEmptydirData: true })).toEqual([]);
});

it.each([
  ["until it has finished", (ms: number) => (ms < 60_000 ? "Moving" : "Finished"), 60_000, true],
  ["for 20 s if no controller takes it up", () => "Requested", 20_000, false],
  ["for 20 s after the servers have gone", (ms: number) => (ms <= 5000 ? "Moving" : undefined), 25_000, false],
])("waits for a hand-over %s", async (_, phaseAt, expectedMs, isFinished) => {
  let now = 0;
  const get = async () => {
    if (phaseAt(now) === undefined) throw new Error("connection refused");
    return { metadata: { annotations: { [HAND_OVER]: phaseAt(now) } } };
  };
  const client = { resource: () => ({ get, patch: get }) } as unknown as ApiClient;
  const sleep = async (ms: number): Promise<void> => {
    now += ms;
  };
  expect(await handOver({ client, now: () => now, sleep, deadline: Infinity }, "node1")).toBe(isFinished);
  expect(now).toBe(expectedMs);
});

it.each([
  ["until its replacement listens", SERVICE, ["Ready"], 40_000, "40000 starting"],
  ["for five minutes at most", SERVICE, ["Ready"], Infinity, "300000 starting Timeout"],
  ["only if it has served", SERVICE, [], Infinity, "0"],
  ["only if it is a compose service", {}, ["Ready"], Infinity, "0"],
])("waits for a pod that has moved %s", async (_, annotations, conditions, listensAt, expected) => {
  let now = 0;
  const ownerReferences = [{ apiVersion: "apps/v1", kind: "StatefulSet", name: "db", uid: "u", controller: true }];
  const metadata = { name: "db-0", namespace: "shop", annotations, ownerReferences };
  const pod = (types: string[]) =>
    ({ metadata, spec: {}, status: { conditions: types.map((type) => ({ type, status: "True" })) } }) as Pod;
  const list = async () => ({ items: [pod(now < listensAt ? ["Ready", PORTS_CLOSED] : ["Ready"])] });
  const client = { resource: () => ({ get: async () => ({ spec: { selector: {} } }), list }) } as unknown as ApiClient;
  const sleep = async (ms: number): Promise<void> => {
    now += ms;
  };
  const seen: string[] = [];
  const context = {
    client,
    now: () => now,
    sleep,
    deadline: Infinity,
    report: ({ type }: DrainEvent) => seen.push(type),
  };
  await waitUntilServing(context, [pod(conditions)]).catch((error: unknown) => seen.push(errorFrom(error).code));
  expect([now, ...seen].join(" ")).toBe(expected);
});
