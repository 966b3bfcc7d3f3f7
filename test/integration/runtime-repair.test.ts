// Goal: after a power cut, a node runs no damaged layer and keeps no address. Method: a real containerd, whose files
// the test damages as a power cut does.
import { globSync, mkdirSync, readFileSync, readdirSync, rmSync, truncateSync, writeFileSync } from "node:fs";
import { ManualClock } from "@trireme/base";
import { type Cri, createCri } from "@trireme/cri";
import { blobFolderOf } from "@trireme/machine";
import { RuntimeRepair } from "@trireme/node-agent";
import { silentLogger } from "@trireme/telemetry";
import { afterAll, beforeAll, expect, it } from "vitest";
import { type NodeHost, createNodeHost, smallImage } from "./node-host.ts";

let host: NodeHost;
let cri: Cri;
let repair: RuntimeRepair;

beforeAll(async () => {
  host = await createNodeHost(211, "10.211.0.0/24");
  cri = createCri({ socket: host.socket });
  const log = { ...silentLogger, error: (...entry: unknown[]) => expect.soft(entry).toBeUndefined() };
  const clock = new ManualClock();
  repair = new RuntimeRepair({ dir: host.dir, criSocket: host.socket, cri, kills: () => 0, clock, log });
});
afterAll(() => {
  repair?.stop();
  cri?.close();
  host?.destroy();
});

async function load(name: string): Promise<void> {
  writeFileSync(`${host.dir}/small.tar`, await smallImage(name));
  host.ctr("images", "import", `${host.dir}/small.tar`);
  // CRI has the image only after it has processed the event of the import.
  await expect.poll(() => cri.imageStatus(name)).toBeDefined();
}

/** Returns the unpacked copies of the one file of each small image. */
const unpacked = (): string[] => globSync(`${host.dir}/containerd/root/*overlayfs/snapshots/*/fs/name`);
const contents = (): string[] => unpacked().map((path) => readFileSync(path, "utf8"));
/** A first layer is named after its blob, if that is not compressed. */
const layers = (): string[] => host.ctr("snapshots", "ls").match(/(?<=^sha256:)\w+/gm) ?? [];
const addresses = (): string[] => readdirSync(`${host.dir}/ipam/pods`).filter((name) => name.startsWith("10."));

it("removes an image whose blob has lost its file, so that it can be loaded again", async () => {
  await repair.confirm();
  const before = layers();
  await load("local.test/lost:1");
  const folder = blobFolderOf(host);
  const layer = layers().find((one) => !before.includes(one));
  rmSync(`${folder}/${layer}`);
  await repair.start();
  await expect.poll(() => cri.imageStatus("local.test/lost:1"), { timeout: 30_000 }).toBeUndefined();
  expect(await cri.imageStatus("local.test/busybox:1")).toBeDefined();
  await load("local.test/lost:1");
  expect(readdirSync(folder)).toContain(layer);
  await repair.confirm();
});

it("unpacks an unconfirmed layer again and frees addresses, unless a sandbox runs", async () => {
  const [confirmed] = unpacked();
  await load("local.test/torn:1");
  truncateSync(unpacked().find((path) => path !== confirmed)!);
  mkdirSync(`${host.dir}/ipam/pods`, { recursive: true });
  writeFileSync(`${host.dir}/ipam/pods/10.211.0.77`, "");
  host.ctr("snapshots", "prepare", "extract-interrupted");
  await repair.start();
  expect([addresses(), unpacked()]).toEqual([[], [confirmed]]);
  expect(host.ctr("snapshots", "ls")).not.toContain("extract-");

  const pod = { metadata: { name: "p", namespace: "n", uid: "u" }, linux: { cgroupParent: host.cgroupParent } };
  const sandbox = await cri.runPodSandbox(pod, "");
  const container = { metadata: { name: "c" }, image: { image: "local.test/torn:1" }, command: ["/name"] };
  await cri.createContainer(sandbox, container, pod);
  await repair.start();
  expect(unpacked()).toContain(confirmed);
  expect(contents().toSorted()).toEqual(["local.test/lost:1", "local.test/torn:1"]);
  expect(addresses()).toHaveLength(1);

  // The snapshots above a layer go first, and their containers can still be removed.
  await cri.stopPodSandbox(sandbox);
  await repair.start();
  await cri.removePodSandbox(sandbox);
});
