import { TriremeError } from "@trireme/base";
import { type Container, ContainerState, type Cri, type PodSandbox, PodSandboxState } from "@trireme/cri";
import { expect, it } from "vitest";
import { RuntimeIndex } from "./runtime-index.ts";

const labels = {
  "io.kubernetes.pod.uid": "u",
  "io.kubernetes.pod.name": "web",
  "io.kubernetes.pod.namespace": "default",
};
const sandbox = { id: "s", labels, createdAt: 0n, state: PodSandboxState.SANDBOX_READY } as unknown as PodSandbox;

it("lists pods, and reads addresses, users and exited containers only once", async () => {
  const calls: string[] = [];
  let containers = [
    { id: "c1", podSandboxId: "s", state: ContainerState.CONTAINER_RUNNING, metadata: { name: "c", attempt: 1 } },
    { id: "c0", podSandboxId: "s", state: ContainerState.CONTAINER_EXITED, metadata: { name: "c", attempt: 0 } },
  ] as unknown as Container[];
  const cri = {
    listPodSandbox: async () => [sandbox],
    listContainers: async () => containers,
    podSandboxStatus: async () => {
      calls.push("s");
      return { network: { ip: "10.0.0.1" } };
    },
    containerStatus: async (id: string) => {
      calls.push(id);
      const found = containers.find((container) => container.id === id);
      if (found === undefined) throw new TriremeError("NotFound", "no such container");
      return { ...found, labels, annotations: {}, createdAt: 0n, startedAt: 0n, finishedAt: 0n, exitCode: 0 };
    },
    containerInfo: async (id: string) => {
      calls.push(`${id} info`);
      return JSON.stringify({ runtimeSpec: { process: { user: { uid: 1, gid: 2, additionalGids: [60, 5, 2] } } } });
    },
  } as unknown as Cri;
  const index = new RuntimeIndex(cri, { readFile: async () => "bye" });
  for (let i = 0; i < 2; i++) await index.relist();
  expect(calls).toEqual(["s", "c1", "c1 info", "c0", "c0 info", "c1"]);
  expect(index.get("u")).toMatchObject({
    namespace: "default",
    name: "web",
    sandboxes: [{ id: "s", ip: "10.0.0.1", ready: true }],
    containers: [
      { id: "c1", user: { linux: { uid: 1, gid: 2, supplementalGroups: [2, 5, 60] } } },
      { id: "c0", state: "exited", message: "bye" },
    ],
  });
  expect(index.running().map(({ container }) => container.id)).toEqual(["c1"]);
  expect(index.counts()).toMatchObject({ pods: 1, containers: { running: 1, exited: 1 } });
  expect(index.ownerOf("c0")).toEqual({ uid: "u", sandboxId: "s" });
  containers = [];
  expect(await index.readContainer("c1", "s")).toBeUndefined();
  index.delete("u");
  expect([index.get("u"), index.ownerOf("c0")]).toEqual([undefined, undefined]);
});

it("reads a pod that has started since the last relist, until its sandbox has stopped", async () => {
  let sandboxes: PodSandbox[] = [];
  const cri = {
    listPodSandbox: async () => sandboxes,
    listContainers: async () => [],
    podSandboxStatus: async () => ({ network: { ip: "10.0.0.1" } }),
  } as unknown as Cri;
  const index = new RuntimeIndex(cri, { readFile: async () => "" });
  await index.relist();
  sandboxes = [sandbox];
  expect(await index.readLivePods("default", "web")).toMatchObject([{ uid: "u" }]);
  sandboxes = [{ ...sandbox, state: PodSandboxState.SANDBOX_NOTREADY }];
  expect(await index.readLivePods("default", "web")).toEqual([]);
});
