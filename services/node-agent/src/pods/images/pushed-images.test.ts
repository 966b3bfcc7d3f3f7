import { createHash } from "node:crypto";
import { mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import type { Node } from "@trireme/api";
import { ManualClock } from "@trireme/base";
import { projectImageName } from "@trireme/extensions";
import { silentLogger as log } from "@trireme/telemetry";
import { expect, it, onTestFinished, vi } from "vitest";
import { PushedImages, type PushedImagesOptions } from "./pushed-images.ts";

const MIB = 1024 * 1024;
const digestOf = (content: Buffer): string => `sha256:${createHash("sha256").update(content).digest("hex")}`;
const config = Buffer.from("{}");
const manifest = Buffer.from(JSON.stringify({ config: { digest: digestOf(config), size: config.length }, layers: [] }));
const blobOf = (digest: string): Buffer => (digest === digestOf(config) ? config : manifest);

function setUp(names = ["docker.io/library/shop:1"]) {
  const dir = mkdtempSync(join(tmpdir(), "trireme-pushed-"));
  onTestFinished(() => rmSync(dir, { recursive: true }));
  const file = join(dir, "pushed.json");
  const list = Object.fromEntries(names.map((name, i) => [i, `${name}@${digestOf(manifest)}`]));
  writeFileSync(file, JSON.stringify(list));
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
  const store = { ...unused, openWriter, read: (digest: string) => [blobOf(digest)] };
  const peers = {
    list: () => ["hostile", "correct"].map((name) => ({ metadata: { name } })),
    read: ({ metadata }: Node, digest: string) =>
      metadata.name === "correct" ? [blobOf(digest)] : Array.from({ length: 16 }, () => Buffer.alloc(MIB)),
  };
  const cri = { imageStatus: () => ({ id: digestOf(config) }) };
  const clock = new ManualClock();
  const watcher = { watch: vi.fn() };
  const options = {
    cri,
    store,
    peers,
    file,
    clock,
    log,
    watcher,
    syncBlobs: async () => {},
    hasDiskPressure: () => false,
  };
  return { images: new PushedImages(options as unknown as PushedImagesOptions), clock, store, written };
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

it("copies the image of another namespace before the backlog of one", async () => {
  const names = ["flood", "flood", "flood", "other"].map((project, i) => projectImageName(project, `app:${i}`));
  const { images, store } = setUp(names);
  await Promise.all(names.map((name) => images.provide(name)));
  expect(store.tag.mock.calls.map(([name]) => names.indexOf(name))).toEqual([0, 1, 3, 2]);
});
