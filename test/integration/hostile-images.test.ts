// Goal: an image that inflates containerd stops at a limit, disturbs no other pod, and causes no crash loop. Method:
// the kubelet on a real containerd with a low limit, which is restarted as by a supervisor.
import { hash } from "node:crypto";
import { readFileSync, writeFileSync } from "node:fs";
import { dirname } from "node:path";
import { sleep } from "@trireme/base";
import { ContentStore } from "@trireme/cri";
import { memoryRoot, runtimeCgroupOf } from "@trireme/machine";
import { afterAll, beforeAll, expect, it, onTestFinished, vi } from "vitest";
import { Agent, podOf } from "./agent-process.ts";
import { type NodeHost, busyboxImage, createNodeHost } from "./node-host.ts";

const POD_CIDR = "10.244.213.0/24";
const MIB = 1024 ** 2;
const LIMIT_MIB = 128;

let host: NodeHost;
let agent: Agent;
let kills = 0;

function supervise(): void {
  host.containerd.once("exit", () => {
    kills += 1;
    host.restartContainerd();
    supervise();
  });
}

beforeAll(async () => {
  vi.stubEnv("TRIREME_CONTAINERD_MEMORY", `${LIMIT_MIB}M`);
  host = await createNodeHost(213, POD_CIDR);
  supervise();
  agent = new Agent(host, POD_CIDR);
  agent.send({ op: "listed" });
  await agent.ready();
  const livenessProbe = { exec: { command: ["true"] }, periodSeconds: 1, timeoutSeconds: 60, failureThreshold: 1 };
  agent.send({ op: "put", pod: podOf("victim", { command: ["sleep", "600"], livenessProbe }) });
  await agent.podReady("victim");
});
afterAll(async () => {
  await agent?.kill();
  host?.containerd.removeAllListeners("exit");
  host?.destroy();
});

async function load(name: string, options: Parameters<typeof busyboxImage>[1]): Promise<void> {
  writeFileSync(`${host.dir}/image.tar`, await busyboxImage(name, options));
  host.ctr("images", "import", `${host.dir}/image.tar`);
}

const stateOf = (name: string) => agent.statuses.get(name)?.containerStatuses?.[0];

async function expectHealthy(name: string): Promise<void> {
  agent.send({ op: "put", pod: podOf(name, { command: ["true"] }, { restartPolicy: "OnFailure" }) });
  await agent.until(`the end of ${name}`, () => agent.statuses.get(name)?.phase === "Succeeded");
  expect(stateOf("victim")).toMatchObject({ restartCount: 0, ready: true });
}

it("keeps shims and containers outside of containerd's limit", () => {
  const programs = (name: string): string[] =>
    readFileSync(`${memoryRoot()}${runtimeCgroupOf(dirname(host.cgroupParent))}/${name}/cgroup.procs`, "utf8")
      .match(/\d+/g)!
      .map(Number)
      .map((pid) => (pid === host.containerd.pid ? "containerd" : "other"));
  expect(programs("containerd")).toEqual(["containerd"]);
  expect(programs("shims")).toContain("other");
});

it("unpacks a layer that is larger than the limit", async () => {
  await load("local.test/large:1", {
    files: [{ type: "file", path: "large", content: Buffer.alloc(2 * LIMIT_MIB * MIB) }],
  });
  expect(kills).toBe(0);
});

it("stops at the limit for a huge /etc/group, and does not retry it at once", async () => {
  const image = "local.test/groups:1";
  // containerd 2.1 reads at most 10 MiB, and older ones all.
  await load(image, {
    files: [{ type: "file", path: "etc/group", content: Buffer.from(`g:x:1:root${",".repeat(60_000)}\n`.repeat(170)) }],
  });
  const pod = podOf("groups", { image, command: ["true"] });
  const before = kills;
  agent.send({ op: "put", pod });
  await expect.poll(() => stateOf("groups")?.state?.waiting?.message, { timeout: 60_000 }).toContain("memory limit");
  await sleep(5000);
  // The third attempt is after 50 s at the earliest.
  expect([1, 2]).toContain(kills - before);
  agent.send({ op: "remove", pod });
  await expectHealthy("after-groups");
});

it("is not killed again by the output of probes", async () => {
  const script = "head -c 17000000 /dev/zero; head -c 17000000 /dev/zero >&2; sleep 2";
  const probe = { exec: { command: ["sh", "-c", script] }, periodSeconds: 1, timeoutSeconds: 60 };
  const container = { command: ["sleep", "600"], readinessProbe: probe, livenessProbe: probe };
  const pod = podOf("loud", container);
  const before = kills;
  agent.send({ op: "put", pod });
  await agent.podReady("loud");
  expect(kills).toBe(before);
  agent.send({ op: "remove", pod });
});

it("removes an image whose configuration kills each start", async () => {
  const before = kills;
  const history = Array.from({ length: 3 * MIB }, () => ({}));
  // The import may lose its connection.
  await load("local.test/history:1", { more: { history } }).catch(() => undefined);
  await expect.poll(() => kills, { timeout: 60_000 }).toBeGreaterThan(before);
  await expectHealthy("after-history");
  await expect.poll(() => host.ctr("images", "ls", "-q")).not.toContain("history");
});

it("does not restore a checkpoint, nor let its name block an image with the same configuration", async () => {
  const image = "a.test/checkpoint:1";
  const store = new ContentStore(host.socket);
  onTestFinished(() => store.close());
  const { digest: original, mediaType } = (await store.manifestOf("local.test/busybox:1"))!;
  const annotations = String.raw`"annotations":{"org.criu.checkpoint.container.n\u0061me":"c"},"annotations":{}`;
  const manifest = Buffer.from(host.ctr("content", "get", original).replace("{", `{${annotations},`));
  const digest = `sha256:${hash("sha256", manifest)}`;
  await store.createLease(digest);
  const writer = (await store.openWriter(digest, digest))!;
  await writer.write(manifest);
  await writer.commit().finally(() => writer.close());
  await store.tag(image, { mediaType, digest, size: BigInt(manifest.length) }, {});
  await expect.poll(() => host.ctr("images", "ls", "-q", 'labels."io.cri-containerd.image"')).toContain(image);
  await expectHealthy("after-checkpoint");
  expect(JSON.stringify(agent.messages)).not.toContain("is a checkpoint");
  expect(host.ctr("images", "ls", "-q")).not.toContain(image);
});
