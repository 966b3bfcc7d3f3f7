import { ManualClock } from "@trireme/base";
import { silentLogger } from "@trireme/telemetry";
import { expect, it } from "vitest";
import { ImageCollector, type ImageCollectorOptions } from "./image-collector.ts";

const SPARE = "shop.trireme.local/web:1-sha256.111111111111";
const STALLED = "stalled.test/app";

/** Returns whether `bytes` fit on a disk with 200 usable bytes and a spare image of 100, and whether that is left. */
async function makeRoom(bytes: number, others: object[] = []): Promise<{ fits: boolean; isKept: boolean }> {
  let images = [{ id: "old", repoTags: [SPARE], repoDigests: [], size: 50n }];
  const clock = new ManualClock();
  const collector = new ImageCollector({
    cri: {
      listImages: async () => [...others, ...images],
      async pullImage(_name: string, _auth: unknown, signal?: AbortSignal) {
        clock.advance(60_000);
        signal?.throwIfAborted();
        await new Promise(() => {});
      },
      listContainers: async () => [],
      imageFsInfo: async () => [{ fsId: { mountpoint: "/" } }],
      removeImage: async () => (images = []),
    },
    records: { prune: async () => undefined, get: () => ({ usedAt: -Infinity, access: new Map([[STALLED, []]]) }) },
    pushed: { names: () => [SPARE], spare: () => [SPARE] },
    settings: { current: { "nodes.eviction-hard": "nodefs.available<10%" } },
    pods: () => [],
    node: () => undefined,
    readDisk: async () => ({ total: 1000, free: 400 - 100 * images.length }),
    clock,
    log: silentLogger,
  } as unknown as ImageCollectorOptions);
  const [{ status }] = await Promise.allSettled([collector.makeRoom(bytes)]);
  return { fits: status === "fulfilled", isKept: images.length > 0 };
}

it("removes a spare image only for an image that needs its room, and then fits", async () => {
  expect(await makeRoom(100)).toEqual({ fits: true, isKept: true });
  expect(await makeRoom(300)).toEqual({ fits: true, isKept: false });
  expect(await makeRoom(301)).toEqual({ fits: false, isKept: true });
});

it("makes room although the registry of an unused image never responds", async () => {
  const unused = { id: "unused", repoTags: [], repoDigests: [`${STALLED}@sha256:1`], size: 1n };
  expect(await makeRoom(300, [unused])).toMatchObject({ fits: true });
});
