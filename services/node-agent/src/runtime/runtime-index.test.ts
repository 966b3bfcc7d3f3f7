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

it.each([
  ["a ready sandbox without a container", PodSandboxState.SANDBOX_READY, undefined, true],
  ["a stopped sandbox", PodSandboxState.SANDBOX_NOTREADY, undefined, false],
  ["an exited container in a stopped sandbox", PodSandboxState.SANDBOX_NOTREADY, "CONTAINER_EXITED", false],
  ["a running container in a stopped sandbox", PodSandboxState.SANDBOX_NOTREADY, "CONTAINER_RUNNING", true],
  ["a container whose start may be in flight", PodSandboxState.SANDBOX_NOTREADY, "CONTAINER_CREATED", true],
  ["a container that the runtime has lost sight of", PodSandboxState.SANDBOX_NOTREADY, "CONTAINER_UNKNOWN", true],
] as const)("tells from the runtime's lists alone whether a pod is live: %s", async (_, state, container, isLive) => {
  const cri = {
    listPodSandbox: async () => [{ ...sandbox, state }],
    listContainers: async () => (container ? [{ id: "c", podSandboxId: "s", state: ContainerState[container] }] : []),
    podSandboxStatus: () => Promise.reject(new TriremeError("Timeout", "the runtime is busy")),
  } as unknown as Cri;
  const index = new RuntimeIndex(cri, { readFile: async () => "" });
  expect(await index.readLivePods("default", "web")).toMatchObject(isLive ? [{ uid: "u" }] : []);
});
