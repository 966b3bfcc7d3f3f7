import { createHash } from "node:crypto";
import { mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import type { Node } from "@trireme/api";
import { ManualClock, TriremeError } from "@trireme/base";
import type { ApiClient } from "@trireme/client";
import { heldImageName, projectImageName } from "@trireme/contracts";
import { silentLogger as log } from "@trireme/telemetry";
import { expect, it, onTestFinished, vi } from "vitest";
import { ImageQuarantine } from "../../runtime/image-quarantine.ts";
import { ImageList } from "./image-list.ts";
import { PushedImages, type PushedImagesOptions } from "./pushed-images.ts";

const MIB = 1024 * 1024;
const digestOf = (content: Buffer): string => `sha256:${createHash("sha256").update(content).digest("hex")}`;
const config = Buffer.from("{}");
const manifest = Buffer.from(JSON.stringify({ config: { digest: digestOf(config), size: config.length }, layers: [] }));
const blobOf = (digest: string): Buffer => (digest === digestOf(config) ? config : manifest);

function setUp(names = ["docker.io/library/shop:1"]) {
  const dir = mkdtempSync(join(tmpdir(), "trireme-pushed-"));
  onTestFinished(() => rmSync(dir, { recursive: true, maxRetries: 3 }));
  const file = join(dir, "pushed.json");
  const data = Object.fromEntries(names.map((name) => [name, digestOf(manifest)]));
  writeFileSync(file, JSON.stringify(data));
  const written: number[] = [];
  const openWriter = (digest: string) => ({
    offset: 0,
    hash: createHash("sha256"),
    write(data: Buffer) {
      this.hash.update(data);
      this.offset += data.length;
    },
    commit() {
      written.push(this.offset);
      if (`sha256:${this.hash.digest("hex")}` !== digest) throw new Error("unexpected digest");
    },
    close: vi.fn(),
  });
  const unused = { manifestOf: vi.fn(), createLease: vi.fn(), deleteLease: vi.fn(), label: vi.fn(), tag: vi.fn() };
  const store = {
    ...unused,
    openWriter,
    namesWith: async () => names,
    untag: vi.fn(),
    info: vi.fn(async (_digest: string): Promise<{ size: number } | undefined> => undefined),
    listImages: async () => names.slice(1).map((name) => ({ name, digest: digestOf(manifest) })),
    read: (digest: string) => [blobOf(digest)],
  };
  const peers = {
    names: () => ["hostile", "correct"],
    list: () => ["hostile", "correct"].map((name) => ({ metadata: { name } })),
    read: ({ metadata }: Node, digest: string) =>
      metadata.name === "correct" ? [blobOf(digest)] : Array.from({ length: 16 }, () => Buffer.alloc(MIB)),
  };
  const cri = { imageStatus: () => ({ id: digestOf(config) }), listContainers: () => [] };
  const clock = new ManualClock();
  // The watch is empty, as if it lagged.
  const watch = vi.fn((_options: object, _onEvent: (event: object) => void) => new Promise(() => {}));
  /** Reports the first image in the watch. */
  const relist = async (): Promise<void> => {
    await vi.waitFor(() => expect(watch).toHaveBeenCalled());
    const spec = { image: names[0], digest: digestOf(manifest) };
    watch.mock.lastCall![1]({ type: "ADDED", object: { metadata: { name: "a", resourceVersion: "2" }, spec } });
  };
  const get = vi.fn(async (_name: string): Promise<object> => ({}));
  const api = { get, list: async () => ({ items: [], resourceVersion: "1" }), watch };
  const list = new ImageList({ client: { resource: () => api } as unknown as ApiClient, file, clock, log });
  const room = { makeRoom: vi.fn(async (_bytes: number) => {}) };
  const options = {
    cri,
    store,
    peers,
    clock,
    log,
    list,
    quarantine: new ImageQuarantine({ kills: () => 0, clock }),
    syncBlobs: async () => {},
    room,
    projectOf: (namespace: string) => namespace,
  };
  const images = new PushedImages(options as unknown as PushedImagesOptions);
  return { images, clock, get, list, peers, relist, room, store, written };
}

it("limits the bytes that a peer can send for a blob, and continues with the next peer", async () => {
  const { images, written } = setUp();
  await images.provide("shop:1");
  expect(written).toEqual([8 * MIB, manifest.length, config.length, config.length]);
});

it("copies a listed image although no pod needs it", async () => {
  const { images, clock, store } = setUp();
  images.start();
  clock.advance(10_000);
  await vi.waitFor(() => expect(store.tag).toHaveBeenCalledOnce(), 10_000);
});

it("reports a failed copy until a later one succeeds", async () => {
  const { images, clock, room } = setUp();
  room.makeRoom.mockRejectedValueOnce(new TriremeError("Forbidden", "no room"));
  images.start();
  clock.advance(10_000);
  await vi.waitFor(() => expect(images.problem).toBe("docker.io/library/shop:1: no room"), 10_000);
  clock.advance(60_000);
  await vi.waitFor(() => expect(images.problem).toBeUndefined(), 10_000);
});

it("copies the image of another namespace before the backlog of one", async () => {
  const names = ["flood", "flood", "flood", "other"].map((project, i) => projectImageName(project, `app:${i}`));
  const { images, store } = setUp(names);
  await Promise.all(names.map((name) => images.provide(name)));
  expect(store.tag.mock.calls.map(([name]) => names.indexOf(name))).toEqual([0, 3, 1, 2]);
});

it("removes an image only once the API confirms that it is not listed", async () => {
  const { images, clock, get, store } = setUp();
  const rejection = (code: "NotFound" | "Forbidden") => async () => Promise.reject(new TriremeError(code, code));
  images.start();
  await vi.waitFor(() => expect(get).toHaveBeenCalledOnce(), 10_000);
  for (const [code, isKept] of [
    ["Forbidden", true],
    ["NotFound", false],
  ] as const) {
    await new Promise(setImmediate);
    expect([images.includes("shop:1"), store.untag.mock.calls]).toEqual([true, []]);
    get.mockImplementation(rejection(code));
    clock.advance(60_000);
    await new Promise(setImmediate);
    expect([images.includes("shop:1"), store.untag.mock.calls.length]).toEqual([isKept, isKept ? 0 : 1]);
  }
});

it("keeps an image that is pushed again while the API confirms its removal", async () => {
  const { get, list, relist } = setUp();
  await new Promise<void>((resolve) => list.start(resolve));
  get.mockImplementation(async () => {
    await relist();
    throw new TriremeError("NotFound", "");
  });
  expect([await list.confirmRemoval("docker.io/library/shop:1"), list.current.size]).toEqual([false, 1]);
});

it.each([
  ["NotFound", ["hostile", "correct"]],
  ["ServiceUnavailable", ["hostile", "correct", "unready"]],
])("an image that the ready nodes lack is %s among %j", async (code, names) => {
  const { images, peers } = setUp();
  peers.names = () => names;
  peers.read = () => {
    throw new TriremeError("NotFound", "status 404");
  };
  await expect(images.provide("shop:1")).rejects.toMatchObject({ code });
});

it("follows no index of a pushed image, since its entries were not verified", async () => {
  const { images, store } = setUp();
  const foreign = `sha256:${"f".repeat(64)}`;
  const ambiguous = { ...(JSON.parse(String(manifest)) as object), manifests: [{ digest: foreign }] };
  store.read = (digest) => [digest === digestOf(manifest) ? Buffer.from(JSON.stringify(ambiguous)) : manifest];
  store.info.mockResolvedValue({ size: 1 });
  await images.provide("shop:1");
  expect(store.tag.mock.lastCall![1]).toMatchObject({ digest: digestOf(manifest) });
});

it("copies no blob of an image that does not fit", async () => {
  const { images, room, written } = setUp();
  room.makeRoom.mockRejectedValue(new TriremeError("Forbidden", "no room"));
  await expect(images.provide("shop:1")).rejects.toThrow("no room");
  expect([room.makeRoom.mock.lastCall![0], written.at(-1)]).toEqual([2 * config.length, manifest.length]);
});

it("does not copy a spare image in the background", async () => {
  const names = ["old", "new"].map((tag) => projectImageName("shop", `app:${tag}`));
  const { images, clock, list, store } = setUp(names);
  images.start();
  await new Promise(setImmediate);
  list.spare = [names[0]!];
  clock.advance(10_000);
  await vi.waitFor(() => expect(store.tag).toHaveBeenCalled(), 10_000);
  expect(store.tag.mock.calls.map(([name]) => name)).toEqual([names[1]]);
});

it.each([
  ["shop", "at most 20 GiB"],
  ["other", "the image is invalid"],
])(
  "counts the pulled images of %s against the limit of shop, and then verifies the image: %s",
  async (project, refusal) => {
    const names = [
      heldImageName("shop", `new@${digestOf(manifest)}`),
      heldImageName(project, `old@${digestOf(manifest)}`),
    ];
    const { images, store } = setUp(names);
    store.info.mockResolvedValue({ size: 21 * 1024 * MIB });
    await expect(images.provide(names[0]!)).rejects.toThrow(refusal);
    expect(store.tag).not.toHaveBeenCalled();
  },
);

it("installs the image of another project while the verification of a pulled one does not end", async () => {
  const names = [heldImageName("hostile", `bomb@${digestOf(manifest)}`), projectImageName("shop", "app:1")];
  const { images, store } = setUp(names);
  store.info.mockResolvedValue({ size: config.length });
  const verifying = Promise.withResolvers<void>();
  // Only a verification reads the configuration.
  store.read = (digest) => {
    if (digest !== digestOf(config)) return [manifest];
    verifying.resolve();
    return [new Promise(() => {}) as never];
  };
  void images.provide(names[0]!);
  await verifying.promise;
  void images.provide(names[1]!, "pod");
  await vi.waitFor(() => expect(store.tag.mock.calls.map(([name]) => name)).toEqual([names[1]]), 3000);
});
