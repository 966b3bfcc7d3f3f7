import { createHash } from "node:crypto";
import { Readable } from "node:stream";
import { pipeline } from "node:stream/promises";
import { constants, createGunzip, createZstdDecompress } from "node:zlib";
import { TriremeError, errorFrom } from "@trireme/base";
import type { ContentStore } from "@trireme/cri";
import { type Blob, type Manifest, readJsonBlob } from "./manifest.ts";

/** An index is not accepted, since it could refer to the manifest of another namespace. */
const MANIFEST_TYPES = [
  "application/vnd.oci.image.manifest.v1+json",
  "application/vnd.docker.distribution.manifest.v2+json",
];

/** Caches the digest of a layer's uncompressed content. */
const DIFF_ID = "trireme.io/diff-id";

/** Maximum size of an uncompressed layer. Bounds the work for a small blob that inflates without end. */
const MAX_LAYER_BYTES = 64 * 2 ** 30;

/** The layer chooses the decoder's memory. 32 MiB suffice up to zstd's level 20; the default limit is 128 MiB. */
const ZSTD = { params: { [constants.ZSTD_d_windowLogMax]: 25 } };

type Store = Pick<ContentStore, "info" | "label" | "read">;

/**
 * Throws Invalid unless an image consists of the blobs in its manifest. containerd finds unpacked layers by the digests
 * in the configuration, and reads the blobs only if it has none. A configuration could thus name another image's layers.
 * Returns the unpacked size of the compressed layers that it has read for the first time.
 */
export async function verifyImage(store: Store, digest: string, manifest: Manifest): Promise<number> {
  const { config, layers, mediaType } = manifest;
  if (!MANIFEST_TYPES.includes(mediaType)) throw invalid("the manifest must describe one image for one platform");
  checkKeys(await readJsonBlob(store, digest), ["config", "layers"]);
  for (const blob of [config, ...layers]) {
    checkKeys(blob, ["digest"]);
    // Other nodes make room for the stated size.
    if ((await store.info(blob.digest))?.size !== blob.size) throw invalid(`the size of ${blob.digest} is wrong`);
  }
  const content = await readJsonBlob<{ rootfs?: { diff_ids?: unknown } } | null>(store, config.digest);
  checkKeys(content, ["rootfs"]);
  checkKeys(content?.rootfs, ["diff_ids"]);
  const ids = content?.rootfs?.diff_ids;
  if (!Array.isArray(ids) || ids.length !== layers.length) throw invalid("its configuration must list each layer");
  let unpacked = 0;
  for (const [i, layer] of layers.entries()) {
    if (ids[i] === layer.digest) continue;
    const { id, bytesRead } = await diffIdOf(store, layer);
    if (ids[i] !== id) throw invalid(`the layer ${layer.digest} does not match its configuration`);
    unpacked += bytesRead;
  }
  return unpacked;
}

/** Go matches JSON keys regardless of case, so containerd could read another value than the verified one. */
function checkKeys(value: unknown, names: readonly string[]): void {
  const folded = names.map((name) => name.toUpperCase());
  const other = Object.keys(value ?? {}).find((key) => !names.includes(key) && folded.includes(key.toUpperCase()));
  if (other !== undefined) throw invalid(`the key "${other}" is ambiguous`);
}

async function diffIdOf(store: Store, layer: Blob): Promise<{ readonly id: string; readonly bytesRead: number }> {
  const { digest, mediaType } = layer;
  const cached = (await store.info(digest))?.labels[DIFF_ID];
  if (cached !== undefined) return { id: cached, bytesRead: 0 };
  const hash = createHash("sha256");
  const decompress = String(mediaType).endsWith("zstd") ? createZstdDecompress(ZSTD) : createGunzip();
  let size = 0;
  try {
    await pipeline(Readable.from(store.read(digest)), decompress, async (chunks: AsyncIterable<Buffer>) => {
      for await (const chunk of chunks) {
        size += chunk.length;
        if (size > MAX_LAYER_BYTES) throw invalid(`the layer ${digest} exceeds ${MAX_LAYER_BYTES} bytes`);
        hash.update(chunk);
      }
    });
  } catch (thrown) {
    if (thrown instanceof TriremeError) throw thrown;
    if ((thrown as NodeJS.ErrnoException).code === "ZSTD_error_frameParameter_windowTooLarge") {
      throw invalid(`the layer ${digest} needs a zstd window above 32 MiB`, "use a lower compression level");
    }
    throw invalid(`the layer ${digest} does not match its configuration (${errorFrom(thrown).message})`);
  }
  const id = `sha256:${hash.digest("hex")}`;
  await store.label(digest, { [DIFF_ID]: id });
  return { id, bytesRead: size };
}

function invalid(reason: string, fix?: string): TriremeError {
  return new TriremeError("Invalid", `the image is invalid: ${reason}`, { fix });
}
