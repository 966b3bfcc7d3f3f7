import { tmpdir } from "node:os";
import type { Pod } from "@trireme/api";
import { ManualClock } from "@trireme/base";
import { silentLogger } from "@trireme/telemetry";
import { expect, it } from "vitest";
import { DiskOwner } from "../../runtime/disk-owner.ts";
import { ImageCollector, type ImageCollectorOptions } from "./image-collector.ts";

const SPARE = "shop.trireme.local/web:1-sha256.111111111111";
const STALLED = "stalled.test/app";
const spare = { id: "old", repoTags: [SPARE], repoDigests: [], size: 50n };
const nameless = { id: "nameless", repoTags: [], repoDigests: [], size: 1n };
const pulled = { id: "pulled", repoTags: [], repoDigests: [`${STALLED}@sha256:1`], size: 1n };

/** Returns a node whose disk has 200 usable bytes, and 100 more without the spare image. */
function nodeWith(images: { id: string }[]) {
  const state = { images, pods: [] as Pod[], pulls: 0, onPull(): void {} };
  const pushed = { hasSynced: true, names: () => [SPARE], spare: () => [SPARE] };
  const clock = new ManualClock();
  const record = { usedAt: -Infinity, access: new Map([[STALLED, []]]) };
  const disk: DiskOwner = new DiskOwner({
    stocks: () => [collector.stock],
    readDisk: async () => ({ total: 1000, free: state.images.includes(spare) ? 300 : 400, reserve: 100 }),
    log: silentLogger,
  });
  const collector = new ImageCollector({
    cri: {
      listImages: async () => state.images,
      async pullImage(_name: string, _auth: unknown, signal?: AbortSignal) {
        state.pulls += 1;
        state.onPull();
        clock.advance(60_000);
        signal?.throwIfAborted();
        await new Promise(() => {});
      },
      listContainers: async () => [],
      imageFsInfo: async () => [{ fsId: { mountpoint: tmpdir() } }],
      removeImage: async (id: string) => (state.images = state.images.filter((one) => one.id !== id)),
    },
    records: {
      prune: async () => undefined,
      get: () => record,
      use() {
        record.usedAt = clock.now();
      },
    },
    pushed: Object.assign(pushed, { ids: async () => new Map(), wasListed: async () => true }),
    disk,
    pods: () => state.pods,
    node: () => undefined,
    clock,
    log: silentLogger,
  } as unknown as ImageCollectorOptions);
  // The tests run each check themselves.
  const start = (): void => {
    collector.start();
    collector.stop();
  };
  const check = async (): Promise<string[]> => {
    clock.advance(300_000);
    await collector.collect();
    return state.images.map(({ id }) => id);
  };
  return { check, collector, pushed, start, state };
}

async function makeRoom(bytes: number, node = nodeWith([spare])): Promise<{ fits: boolean; isKept: boolean }> {
  node.start();
  const [{ status }] = await Promise.allSettled([node.collector.makeRoom(bytes)]);
  return { fits: status === "fulfilled", isKept: node.state.images.includes(spare) };
}

it("removes a spare image only for an image that needs its room, and then fits", async () => {
  expect(await makeRoom(100)).toEqual({ fits: true, isKept: true });
  expect(await makeRoom(300)).toEqual({ fits: true, isKept: false });
  expect(await makeRoom(301)).toEqual({ fits: false, isKept: true });
});

it("refuses a part of an upload that would put the node under disk pressure", async () => {
  const { collector } = nodeWith([spare]);
  await collector.checkRoom(200);
  await expect(collector.checkRoom(201)).rejects.toThrow("does not fit");
});

it("makes room although the registry of an unused image never responds", async () => {
  expect(await makeRoom(300, nodeWith([pulled, spare]))).toMatchObject({ fits: true });
});

it("keeps an image that a pod has requested since the images were listed", async () => {
  const node = nodeWith([pulled, spare]);
  const pod = { metadata: { name: "p" }, spec: { containers: [{ name: "c", image: SPARE }] } };
  node.state.onPull = () => void node.state.pods.push(pod);
  expect(await makeRoom(300, node)).toEqual({ fits: false, isKept: true });
});

it("removes no image before the node has listed its pods", async () => {
  const { collector, state } = nodeWith([spare]);
  await expect(collector.makeRoom(300)).rejects.toThrow("does not fit");
  expect(state.images).toEqual([spare]);
});

it("removes the image of no revision from a disk that has room, but not before the list has synced", async () => {
  const { check, pushed, start } = nodeWith([nameless, spare]);
  start();
  pushed.hasSynced = false;
  await check();
  expect(await check()).toEqual(["nameless", "old"]);
  pushed.hasSynced = true;
  expect([await check(), await check()]).toEqual([["nameless", "old"], ["old"]]);
});

it("keeps the image of no revision while its registry is down, and does not try again at each check", async () => {
  const { check, start, state } = nodeWith([pulled]);
  start();
  for (let round = 0; round < 10; round++) expect(await check()).toEqual(["pulled"]);
  expect(state.pulls).toBe(1);
});
