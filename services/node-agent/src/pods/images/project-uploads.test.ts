import { createHash, randomBytes } from "node:crypto";
import { Readable } from "node:stream";
import { gzipSync, zstdCompressSync } from "node:zlib";
import { ManualClock, TriremeError } from "@trireme/base";
import { projectImageName } from "@trireme/contracts";
import { beforeEach, expect, it } from "vitest";
import { appendStream } from "./blob-uploads.ts";
import { ProjectUploads, type ProjectUploadsOptions } from "./project-uploads.ts";

const digestOf = (content: Buffer): string => `sha256:${createHash("sha256").update(content).digest("hex")}`;
const blobOf = (content: Buffer) => ({ digest: digestOf(content), size: content.length });
const layer = Buffer.from("private");
const rootfs = { diff_ids: [digestOf(layer)] };
const config = Buffer.from(JSON.stringify({ rootfs }));
const manifestOf = (fields = {}): Buffer =>
  Buffer.from(JSON.stringify({ config: blobOf(config), layers: [blobOf(layer)], ...fields }));

let clock: ManualClock;
let listed: [name: string, digest: string][];
let uploads: ProjectUploads;
let freeBytes: number;

beforeEach(() => {
  const blobs = new Map<string, { content: Buffer; size: number; labels: object }>();
  const openWriter = async (digest: string) => {
    const parts: Buffer[] = [];
    const writer = {
      offset: 0,
      write: (data: Buffer) => {
        writer.offset += parts[parts.push(Buffer.from(data)) - 1]!.length;
      },
      commit: () => void blobs.set(digest, { content: Buffer.concat(parts), size: writer.offset, labels: {} }),
      close: () => undefined,
    };
    return blobs.has(digest) ? undefined : writer;
  };
  const store = {
    openWriter,
    createLease: () => undefined,
    deleteLease: () => undefined,
    info: (digest: string) => blobs.get(digest),
    label: (digest: string, labels: object) => Object.assign(blobs.get(digest)!.labels, labels),
    read: (digest: string) => [blobs.get(digest)!.content],
  };
  listed = [];
  clock = new ManualClock();
  const projectOf = (namespace: string): string => namespace.replace(/-copy$/, "");
  freeBytes = Infinity;
  const checkRoom = async (bytes: number): Promise<void> => {
    if (bytes > freeBytes) throw new TriremeError("Forbidden", "no room");
  };
  uploads = new ProjectUploads({
    store,
    room: { checkRoom, makeRoom: checkRoom },
    images: { entries: () => listed },
    projectOf,
    clock,
  } as unknown as ProjectUploadsOptions);
});

async function send(uid: string, ...contents: Buffer[]): Promise<void> {
  await uploads.begin("shop", uid, "lease", contents.map(blobOf));
  for (const content of contents) await uploads.append(uid, digestOf(content), 0, content);
}

it("accepts a manifest only once the namespace has sent each of its blobs", async () => {
  const manifest = manifestOf();
  await send("owner", config, layer, manifest);
  await uploads.commit("owner", digestOf(manifest));
  await send("other", config, manifest);
  await expect(uploads.commit("other", digestOf(manifest))).rejects.toThrow(`has not received ${digestOf(layer)}`);
  await send("other", layer);
  await uploads.commit("other", digestOf(manifest));
});

it("requires the blobs again from the next namespace of the same name", async () => {
  await send("old", layer);
  expect(await uploads.begin("shop", "old", "lease", [blobOf(layer)])).toEqual({});
  expect(await uploads.begin("shop", "new", "lease", [blobOf(layer)])).toEqual({ [digestOf(layer)]: 0 });
});

it("requires no blob of an image that the namespace has", async () => {
  await send("earlier", config, layer, manifestOf());
  listed = [[projectImageName("shop", "app:1"), digestOf(manifestOf())]];
  expect(await uploads.begin("shop", "uid", "lease", [blobOf(layer)])).toEqual({});
});

it("returns the sizes of only the namespace's own blobs", async () => {
  await send("shop", config, layer, manifestOf());
  listed = [[projectImageName("shop", "app:1"), digestOf(manifestOf())]];
  expect(await uploads.sizes("shop", [digestOf(layer)])).toEqual({ [digestOf(layer)]: layer.length });
  expect(await uploads.sizes("other", [digestOf(layer)])).toEqual({});
});

it("checks each part of a stream, and resumes a stream that has failed", async () => {
  const large = randomBytes(3_500_000);
  const append = (offset: number, data: Buffer) => uploads.append("shop", digestOf(large), offset, data);
  const stream = (offset: number, chunks: Iterable<Buffer>) => appendStream(Readable.from(chunks), offset, append);
  function* broken(): Generator<Buffer> {
    yield large.subarray(0, 1000);
    yield large.subarray(1000, 1_500_000);
    throw new Error("reset");
  }
  await uploads.begin("shop", "shop", "lease", [blobOf(large)]);
  await expect(stream(0, broken())).rejects.toThrow("reset");
  const kept = await stream(0, []);
  expect(await stream(kept + 1, [large])).toBe(kept);
  await expect(stream(kept, [large.subarray(kept), layer])).rejects.toThrow("exceeds its announced size");
  const offset = await stream(0, []);
  expect(await stream(offset, [large.subarray(offset)])).toBe(large.length);
  expect(await uploads.begin("shop", "shop", "lease", [blobOf(large)])).toEqual({});
});

it("rejects an index, which could refer to any image", async () => {
  const index = manifestOf({ mediaType: "application/vnd.oci.image.index.v1+json" });
  await send("shop", config, layer, index);
  await expect(uploads.commit("shop", digestOf(index))).rejects.toThrow("one image for one platform");
});

it.each([
  ["gzip", gzipSync],
  ["zstd", zstdCompressSync],
])("accepts a %s layer only if it has the content that the configuration names", async (type, compress) => {
  const commit = async (content: Buffer): Promise<void> => {
    const blob = compress(content);
    const manifest = manifestOf({ layers: [{ ...blobOf(blob), mediaType: `tar+${type}` }] });
    await send("shop", config, blob, manifest);
    await uploads.commit("shop", digestOf(manifest));
  };
  await commit(layer);
  await expect(commit(Buffer.from("anything"))).rejects.toThrow("does not match its configuration");
});

it("rejects a zstd layer that demands a large window", async () => {
  // RFC 8878, 3.1.1: the magic number, a header with a window of 128 MiB, and one raw block.
  const blob = Buffer.concat([Buffer.from("28b52ffd0088390000", "hex"), layer]);
  const manifest = manifestOf({ layers: [{ ...blobOf(blob), mediaType: "tar+zstd" }] });
  await send("shop", config, blob, manifest);
  await expect(uploads.commit("shop", digestOf(manifest))).rejects.toThrow("window above 32 MiB");
});

it.each([
  [{ rootfs }, { layers: [] }, "must list each layer"],
  [{ rootfs: { diff_ids: [] }, "rootf\u017F": rootfs }, { layers: [] }, "ambiguous"],
  [{ rootfs }, { Config: { digest: "another" } }, "ambiguous"],
])("rejects the configuration %j with the manifest %j", async (fields, others, message) => {
  const own = Buffer.from(JSON.stringify(fields));
  const manifest = manifestOf({ config: blobOf(own), ...others });
  await send("shop", own, layer, manifest);
  await expect(uploads.commit("shop", digestOf(manifest))).rejects.toThrow(message);
});

it("resumes an upload, and accepts only announced bytes", async () => {
  const digest = digestOf(layer);
  await expect(uploads.append("shop", digest, 0, layer)).rejects.toThrow("has not received");
  await uploads.begin("shop", "shop", "lease", [blobOf(layer)]);
  await uploads.append("shop", digest, 0, layer.subarray(0, 3));
  expect(await uploads.begin("shop", "shop", "lease", [blobOf(layer)])).toEqual({ [digest]: 3 });
  await expect(uploads.append("shop", digest, 3, layer)).rejects.toThrow("exceeds its announced size");
  await uploads.append("shop", digest, 3, layer.subarray(3));
  expect(await uploads.begin("shop", "shop", "lease", [blobOf(layer)])).toEqual({});
});

it("counts unfinished pushes against the quota of their project for a day", async () => {
  const begin = (uid: string, content: Buffer) =>
    uploads.begin(uid, uid, "lease", [{ digest: digestOf(content), size: 15 * 2 ** 30 }]);
  await begin("shop", config);
  await expect(begin("shop", layer)).rejects.toThrow("exceeded quota");
  await expect(begin("shop-copy", layer)).rejects.toThrow("exceeded quota");
  await begin("other", layer);
  clock.advance(25 * 60 * 60 * 1000);
  await begin("shop", layer);
});

it("limits the leases of a namespace", async () => {
  for (let i = 0; i < 1000; i++) await uploads.begin("shop", "shop", `lease-${i}`, []);
  await expect(uploads.begin("shop", "shop", "another", [])).rejects.toThrow("1000 pushes unfinished");
  await uploads.begin("shop", "shop", "lease-0", []);
  clock.advance(25 * 60 * 60 * 1000);
  await uploads.begin("shop", "shop", "another", []);
});

it("refuses a push that does not fit together with its unpacked files, or once the disk has filled", async () => {
  freeBytes = 2 * layer.length - 1;
  await expect(uploads.begin("shop", "owner", "lease", [blobOf(layer)])).rejects.toThrow("no room");
  freeBytes += 1;
  await uploads.begin("shop", "owner", "lease", [blobOf(layer)]);
  freeBytes = 0;
  await expect(uploads.append("owner", digestOf(layer), 0, layer)).rejects.toThrow("no room");
});

it("refuses a small layer whose unpacked files do not fit", async () => {
  freeBytes = 50_000;
  const files = Buffer.alloc(100_000);
  const own = Buffer.from(JSON.stringify({ rootfs: { diff_ids: [digestOf(files)] } }));
  const manifest = manifestOf({ config: blobOf(own), layers: [blobOf(gzipSync(files))] });
  await send("owner", own, gzipSync(files), manifest);
  await expect(uploads.commit("owner", digestOf(manifest))).rejects.toThrow("no room");
});

it("makes no room for a push above the quota", async () => {
  freeBytes = 0;
  const huge = { ...blobOf(layer), size: 1e15 };
  await expect(uploads.begin("shop", "owner", "lease", [huge])).rejects.toThrow("exceeded quota");
});

it("rejects a manifest that overstates the size of a layer", async () => {
  const manifest = manifestOf({ layers: [{ ...blobOf(layer), size: 1e15 }] });
  await send("owner", config, layer, manifest);
  await expect(uploads.commit("owner", digestOf(manifest))).rejects.toThrow("the size of");
});
