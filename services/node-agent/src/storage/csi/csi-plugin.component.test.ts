import { globSync, mkdirSync, readFileSync, rmSync, statSync, symlinkSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { status } from "@grpc/grpc-js";
import type { PersistentVolumeClaim } from "@trireme/api";
import { mapKubeletPath, unmountBelow } from "@trireme/machine";
import { afterEach, beforeEach, describe, expect, it, vi } from "vitest";
import { CsiNode, type TestAgent } from "../../../testing/csi-node.ts";
import { WAIT_MS } from "../mounted/mounted-plugin.ts";

const CLEAN = { mounts: 0, inUse: 0, data: "precious" };
const MOUNTED = { mounts: 2, inUse: 1, data: "precious" };
const INLINE = { volumes: [{ name: "data", csi: { driver: "test", nodePublishSecretRef: { name: "s" } } }] };

let node: CsiNode;
let agent: TestAgent;
beforeEach(async () => {
  node = await new CsiNode().start();
  agent = await node.startAgent();
});
afterEach(() => {
  node.close();
  expect(node.violations).toEqual([]);
});

const setUp = (...args: Parameters<CsiNode["addPod"]>) => agent.csi.setUp(node.addPod(...args));
const calls = (): string => node.calls.flatMap(({ name }) => /^node(\w+)Volume$/.exec(name)?.[1] ?? []).join(" ");
const lastRequest = (name: string) => node.calls.findLast((call) => call.name === name)?.request;
const fail = (code: status) => () => Promise.reject(Object.assign(new Error("injected"), { code }));
const until = (check: () => unknown) => vi.waitFor(check, { interval: 5, timeout: 20_000 });
const leftovers = (): string[] =>
  globSync(["records/*/*", "kubelet/pods/*", "kubelet/plugins/*/csi/test/*"], { cwd: node.dir });

/** Deletes all pods, and waits until the agent has removed every trace of them. */
async function expectCleanup(context?: string): Promise<void> {
  node.pods.clear();
  await agent.sync();
  await until(() => expect([node.state, leftovers()], context).toEqual([CLEAN, []]));
}

describe("an agent that is killed at any call or write", () => {
  it.each(["is deleted meanwhile", "still exists"])(
    "leaks nothing if the pod %s",
    { timeout: 600_000 },
    async (fate) => {
      const points = new Set<string>();
      for (let count = 1, isOver = false; !isOver; count++) {
        const { csi } = (agent = await node.startAgent());
        const killed = agent.killAt(count);
        const life = setUp("a").then(() => csi.tearDown("a"));
        const point = await Promise.race([killed, life.then(() => killed)]);
        points.add(point);
        isOver = point === "after Node write" && node.state.inUse === 0;
        agent = await node.startAgent();
        if (fate === "still exists") {
          const { path } = (await agent.csi.find("a", "data")) ?? (await setUp("a"));
          expect([node.state, readFileSync(join(path, "file"), "utf8")], point).toEqual([MOUNTED, "precious"]);
        }
        await expectCleanup(`${count}: ${point}`);
      }
      const methods = ["GetCapabilities", "StageVolume", "PublishVolume", "UnpublishVolume", "UnstageVolume"];
      const steps = ["record write", "record removal", "Node write", ...methods.map((name) => `node${name}`)];
      expect(points).toEqual(new Set(steps.flatMap((step) => [`before ${step}`, `after ${step}`])));
    },
  );
});

describe("registration", () => {
  it("announces a driver while its socket exists", async () => {
    const drivers = [{ name: "test", nodeID: "id", topologyKeys: ["zone"], allocatable: { count: 3 } }];
    expect(node.objects.get("CSINode/n1")).toMatchObject({ spec: { drivers } });
    expect(node.node.metadata).toMatchObject({
      labels: { zone: "a" },
      annotations: { "csi.volume.kubernetes.io/nodeid": '{"test":"id"}' },
    });
    expect(lastRequest("notifyRegistrationStatus")).toEqual({ pluginRegistered: true, error: "" });
    rmSync(join(node.kubeletDir, "plugins_registry/test.sock"));
    await agent.sync();
    expect(node.objects.get("CSINode/n1")).toMatchObject({ spec: { drivers: [] } });
    expect(node.node.metadata.annotations).toEqual({});
  });

  it("rejects a driver whose topology contradicts a label", async () => {
    node.patch("Node/n1", { metadata: { labels: { zone: "b" } } });
    await node.startAgent();
    expect(lastRequest("notifyRegistrationStatus")).toMatchObject({ pluginRegistered: false });
  });
});

describe("calls", () => {
  it("stages once, and unstages after the last pod", async () => {
    await Promise.all([setUp("a"), setUp("b")]);
    await agent.csi.tearDown("a");
    await agent.sync();
    expect(node.state).toEqual(MOUNTED);
    await expectCleanup();
    expect(calls()).toBe("Stage Publish Publish Unpublish Unpublish Unstage");
  });

  it.each([
    ["nodeStageVolume", status.INVALID_ARGUMENT, "Stage"],
    ["nodeStageVolume", status.DEADLINE_EXCEEDED, "Stage Unstage"],
    ["nodePublishVolume", status.INVALID_ARGUMENT, "Stage Publish Unstage"],
    ["nodePublishVolume", status.ABORTED, "Stage Publish Unpublish Unstage"],
  ])("after %s fails with %i: %s", async (method, code, expected) => {
    node.overrides = { [method]: fail(code) };
    await expect(setUp("a")).rejects.toThrow(/CSI driver test: .*injected/);
    await expectCleanup();
    expect(calls()).toBe(expected);
  });

  it.each(["nodeStageVolume", "nodePublishVolume"] as const)("undoes a failed %s that has mounted", async (method) => {
    node.overrides[method] = (request) => {
      node.handlers[method](request);
      return fail(status.INTERNAL)();
    };
    await expect(setUp("a")).rejects.toThrow("injected");
    await expectCleanup();
  });

  it("passes secrets, tokens, options, the group and the pod, and republishes", async () => {
    node.capabilities = [1, 5, 6];
    node.setDriver({
      podInfoOnMount: true,
      requiresRepublish: true,
      fsGroupPolicy: "File",
      tokenRequests: [{ audience: "x" }],
    });
    const csi = {
      nodeStageSecretRef: { namespace: "a", name: "b" },
      nodePublishSecretRef: { namespace: "c", name: "d" },
    };
    node.patch("PersistentVolume/pv", { spec: { csi, mountOptions: ["noatime"] } });
    await setUp("a", { securityContext: { fsGroup: 7 } });
    await agent.sync();
    expect(calls()).toBe("Stage Publish Publish");
    expect(lastRequest("nodeStageVolume")).toMatchObject({
      secrets: { key: "a/b" },
      publishContext: { device: "first" },
    });
    expect(lastRequest("nodePublishVolume")).toMatchObject({
      targetPath: "/var/lib/kubelet/pods/a/volumes/kubernetes.io~csi/pv/mount",
      secrets: { key: "c/d" },
      volumeCapability: {
        accessMode: { mode: 7 },
        accessType: { value: { mountFlags: ["noatime"], volumeMountGroup: "7" } },
      },
      volumeContext: {
        "csi.storage.k8s.io/pod.uid": "a",
        "csi.storage.k8s.io/serviceAccount.tokens":
          '{"x":{"token":"for x","expirationTimestamp":"1970-01-01T00:00:00Z"}}',
      },
    });
    expect(statSync(node.data).gid).toBe(0);
  });

  it("publishes an inline volume only if the driver permits them", async () => {
    await expect(setUp("a", INLINE)).rejects.toThrow("volumeLifecycleModes");
    node.setDriver({ volumeLifecycleModes: ["Ephemeral"] });
    await setUp("a", INLINE);
    expect(lastRequest("nodePublishVolume")).toMatchObject({ secrets: { key: "ns/s" } });
    await expectCleanup();
    expect(calls()).toBe("Publish Unpublish");
  });

  it("publishes a block volume as a file, and removes that", async () => {
    node.patch("PersistentVolume/pv", { spec: { volumeMode: "Block" } });
    node.overrides = {
      nodePublishVolume: ({ targetPath }) => writeFileSync(mapKubeletPath(targetPath, node.kubeletDir), ""),
    };
    const devices = join(node.kubeletDir, "plugins/kubernetes.io/csi/volumeDevices");
    expect(await setUp("a")).toMatchObject({ isBlock: true, path: join(devices, "publish/pv/a") });
    expect(lastRequest("nodeStageVolume")).toMatchObject({ volumeCapability: { accessType: { $case: "block" } } });
    await expectCleanup();
    expect(globSync("*/*", { cwd: devices })).toEqual([]);
  });

  it("gives a ReadWriteOncePod volume to one pod", async () => {
    node.patch("PersistentVolume/pv", { spec: { accessModes: ["ReadWriteOncePod"] } });
    await setUp("a");
    await expect(setUp("b")).rejects.toThrow("already in use by another pod");
  });

  it("applies fsGroup, and binds only subPaths inside of the volume", { timeout: 60_000 }, async () => {
    node.setDriver({ fsGroupPolicy: "File" });
    symlinkSync("/etc", join(node.data, "link"));
    const { remote } = await setUp("a", { securityContext: { fsGroup: 7 } });
    expect(statSync(await remote!.bindSubPath("file", "c", 0))).toMatchObject({ gid: 7, size: 8 });
    await expect(remote!.bindSubPath("link", "c", 1)).rejects.toThrow("escapes its volume");
    await expectCleanup();
  });

  it.each([
    [undefined, "2Gi", {}, []],
    [status.OUT_OF_RANGE, "1Gi", { storage: "NodeResizeInfeasible" }, ["FileSystemResizePending", "NodeResizeError"]],
  ])("expands a mounted volume once the resizer is done (error %s)", async (code, size, states, types) => {
    node.capabilities = [1, 3];
    if (code) node.overrides = { nodeExpandVolume: fail(code) };
    await setUp("a");
    node.patch("PersistentVolume/pv", { spec: { capacity: { storage: "2Gi" } } });
    await agent.sync();
    expect(calls()).toBe("Stage Publish");
    const pending = {
      allocatedResourceStatuses: { storage: "NodeResizePending" },
      conditions: [{ type: "FileSystemResizePending" }],
    };
    node.patch("PersistentVolumeClaim/claim", { status: pending });
    node.clock.advance(WAIT_MS);
    await agent.sync();
    expect(lastRequest("nodeExpandVolume")).toMatchObject({ capacityRange: { requiredBytes: 2n ** 31n } });
    const claim = node.objects.get("PersistentVolumeClaim/claim") as PersistentVolumeClaim;
    expect(claim.status).toMatchObject({ capacity: { storage: size }, conditions: types.map((type) => ({ type })) });
    expect(claim.status?.allocatedResourceStatuses).toEqual(states);
  });

  it("reports the statistics of the driver, or else of the file system", async () => {
    await setUp("a");
    await agent.sync();
    expect(await agent.csi.stats("a", "data")).toMatchObject({ capacityBytes: 2 ** 20 });
    node.capabilities = [2];
    node.overrides = { nodeGetVolumeStats: () => ({ usage: [{ unit: 1, total: 3n, used: 2n, available: 1n }] }) };
    node.clock.advance(60_000);
    await agent.sync();
    expect(await agent.csi.stats("a", "data")).toEqual({ capacityBytes: 3, usedBytes: 2, availableBytes: 1 });
  });
});

describe("faults", () => {
  it("names a hung driver, serves other volumes, and undoes the late result", async () => {
    const hung = Promise.withResolvers<void>();
    node.overrides = { nodeStageVolume: (request) => hung.promise.then(() => node.handlers.nodeStageVolume(request)) };
    node.setDriver({ volumeLifecycleModes: ["Ephemeral", "Persistent"] });
    for (let attempt = 0; attempt < 2; attempt++) {
      const waiting = setUp("a");
      await until(() => expect(calls()).toBe("Stage"));
      node.clock.advance(WAIT_MS);
      await expect(waiting).rejects.toThrow("timed out waiting for CSI driver test");
    }
    await setUp("b", INLINE);
    hung.resolve();
    await expectCleanup();
  });

  it("keeps a volume in use that the driver has left mounted", async () => {
    await setUp("a");
    node.overrides = { nodeUnpublishVolume: () => undefined };
    await expect(agent.csi.tearDown("a")).rejects.toThrow("is still mounted");
    await agent.sync();
    expect(node.state).toEqual(MOUNTED);
  });

  it("keeps files that a driver has written without a mount", async () => {
    const create = (path: string): void => mkdirSync(mapKubeletPath(path, node.kubeletDir));
    node.overrides = { nodePublishVolume: ({ targetPath }) => create(targetPath) };
    const file = join((await setUp("a")).path, "file");
    writeFileSync(file, "kept");
    await agent.csi.tearDown("a");
    await until(() => expect(node.state).toEqual(CLEAN));
    expect(readFileSync(file, "utf8")).toBe("kept");
  });

  it("delays the end of a pod until a volume without attachment is unstaged", async () => {
    node.setDriver({ attachRequired: false });
    await setUp("a");
    node.overrides = { nodeUnstageVolume: fail(status.INTERNAL) };
    await expect(agent.csi.tearDown("a")).rejects.toThrow("injected");
  });

  it("adopts a mount without an apiserver, and mounts again after a reboot", async () => {
    await setUp("a");
    node.isApiDown = true;
    const { remote } = (await (await node.startAgent()).csi.find("a", "data"))!;
    await remote!.check();
    await unmountBelow(node.kubeletDir);
    await expect(remote!.check()).rejects.toThrow("is gone");
    node.isApiDown = false;
    agent = await node.startAgent();
    expect(await agent.csi.find("a", "data")).toBeUndefined();
    await setUp("a");
    expect(calls()).toBe("Stage Publish Stage Publish");
  });

  it("stages again if the staged mount is lost", async () => {
    await setUp("a");
    await unmountBelow(node.kubeletDir);
    expect(readFileSync(join((await setUp("b")).path, "file"), "utf8")).toBe("precious");
  });

  it("does not stage a volume whose detach began before it was reported in use", async () => {
    const patch = node.patch.bind(node);
    node.patch = (key, body) => patch(key, body) && patch(key, { status: { volumesAttached: [] } });
    await expect(setUp("a")).rejects.toThrow("to attach");
    expect(calls()).toBe("");
  });

  it("never reuses a mount after a forced detach", async () => {
    const { remote } = await setUp("a");
    node.attach(undefined);
    await expect(remote!.check()).rejects.toThrow("has detached the volume");
    await agent.sync();
    expect(node.events).toEqual([expect.stringContaining("VolumeConditionAbnormal: Volume data: CSI driver test")]);
    node.attach("second");
    await expect(setUp("b")).rejects.toThrow("has detached the volume");
    await agent.csi.tearDown("a");
    await setUp("b");
    expect(calls()).toBe("Stage Publish Unpublish Unstage Stage Publish");
  });

  it("releases a revoked volume after a reboot, although its pod waits for it", async () => {
    await setUp("a");
    await unmountBelow(node.kubeletDir);
    node.attach(undefined);
    agent = await node.startAgent();
    await expect(setUp("a")).rejects.toThrow("waiting for CSI driver test to attach");
    expect(node.state).toEqual(CLEAN);
  });

  it("keeps a volume in use if a record is damaged", async () => {
    await setUp("a");
    writeFileSync(join(node.dir, "records/mounts/a.data.json"), "{");
    agent = await node.startAgent();
    await agent.sync();
    expect(node.state).toEqual(MOUNTED);
    await expect(agent.csi.find("a", "data")).rejects.toThrow("a.data.json");
  });
});
