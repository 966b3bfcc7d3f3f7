import { TriremeError, ignoring, readAtMost } from "@trireme/base";
import type { ContentStore } from "@trireme/cri";

/** Maximum size of a manifest or configuration, as in containerd. */
export const MAX_JSON_BYTES = 8 * 1024 * 1024;

/** Each layer takes calls to containerd, during which the images of other namespaces wait. */
const MAX_LAYERS = 2000;

/** Limit on nested indexes. */
export const MAX_INDEXES = 2;

/** Maximum size of the pushed images of a project and its copies, in GiB. Their pulled images may have as much. */
export const MAX_PROJECT_GIB = 20;

export interface Blob {
  readonly mediaType?: string;
  readonly digest: string;
  readonly size: number;
}

/** The fields that the agent uses from an OCI or Docker image manifest. */
export interface Manifest {
  readonly mediaType: string;
  readonly config: Blob;
  readonly layers: readonly Blob[];
}

export function isDigest(text: string | null): text is string {
  return text !== null && /^sha256:[0-9a-f]{64}$/.test(text);
}

/** Parses an image manifest. Throws Invalid if it is malformed. */
export function parseManifest(content: Buffer): Manifest {
  let parsed: Partial<Manifest> | null;
  try {
    parsed = JSON.parse(content.toString()) as Partial<Manifest> | null;
  } catch (cause) {
    throw new TriremeError("Invalid", "the image manifest is not valid JSON", { cause });
  }
  const { config, layers, mediaType = "application/vnd.oci.image.manifest.v1+json" } = parsed ?? {};
  const blobs = [config, ...(Array.isArray(layers) ? layers : [undefined])];
  if (
    typeof mediaType !== "string" ||
    !blobs.every((blob) => isDigest(blob?.digest ?? null) && Number.isSafeInteger(blob?.size))
  ) {
    throw new TriremeError("Invalid", "the image manifest must refer to a config and layers by sha256 digest and size");
  }
  if (layers!.length > MAX_LAYERS) throw new TriremeError("Invalid", "the image has too many layers");
  return { mediaType, config: config!, layers: layers! };
}

/** Returns the labels that stop containerd from garbage collecting the blobs of a manifest, and the `others`. */
export function referenceLabels(
  { config, layers }: Manifest,
  others: readonly string[] = [],
): Readonly<Record<string, string>> {
  const entries = [
    ...layers.map(({ digest }, index) => [`containerd.io/gc.ref.content.l.${index}`, digest]),
    ...others.map((digest) => [`containerd.io/gc.ref.content.${digest.replace(":", ".")}`, digest]),
  ];
  return { "containerd.io/gc.ref.content.config": config.digest, ...Object.fromEntries(entries) };
}

export async function readManifest(
  store: Pick<ContentStore, "read">,
  digest: string,
): Promise<{ readonly manifest: Manifest; readonly size: number }> {
  const content = await readSmallBlob(store, digest);
  return { manifest: parseManifest(content), size: content.length };
}

interface IndexEntry {
  readonly digest: string;
  readonly platform?: { readonly os?: string; readonly architecture?: string; readonly variant?: string };
}

/** Returns the entry of an index for this node, or undefined for a manifest. Throws NotFound if the index has none. */
export async function platformEntry(store: Pick<ContentStore, "read">, digest: string): Promise<string | undefined> {
  const { manifests } = await readJsonBlob<{ readonly manifests?: readonly IndexEntry[] }>(store, digest);
  if (manifests === undefined) return undefined;
  const own = process.arch === "x64" ? "amd64" : process.arch;
  // Later variants need newer processors.
  const isOwn = ({ platform }: IndexEntry): boolean =>
    platform?.os === "linux" && platform.architecture === own && ["v1", "v8"].includes(platform.variant || "v1");
  const entry = manifests.find(isOwn) ?? manifests.find(({ platform }) => platform === undefined);
  if (entry !== undefined && isDigest(entry.digest)) return entry.digest;
  throw new TriremeError("NotFound", `the image has no manifest for linux/${own}`);
}

/**
 * Returns the ID of the image with the manifest `root`, or with up to `indexes` indexes before it. Undefined if the
 * node lacks one of those blobs, or it is invalid.
 */
export async function imageIdOf(
  store: Pick<ContentStore, "read">,
  root: string,
  indexes: number,
): Promise<string | undefined> {
  const follow = async (digest: string, left: number): Promise<string> => {
    const entry = left > 0 ? await platformEntry(store, digest) : undefined;
    return entry === undefined ? (await readManifest(store, digest)).manifest.config.digest : follow(entry, left - 1);
  };
  return ignoring(["NotFound", "Invalid"], follow(root, indexes));
}

/** Returns the sizes of the blobs of those images that this node has, by digest. */
export async function blobSizes(
  store: Pick<ContentStore, "info" | "read">,
  manifests: readonly string[],
): Promise<Map<string, number>> {
  const sizes = new Map<string, number>();
  for (const digest of manifests) {
    if (sizes.has(digest) || !(await store.info(digest))) continue;
    const { manifest, size } = await readManifest(store, digest);
    sizes.set(digest, size);
    for (const blob of [manifest.config, ...manifest.layers]) {
      // The size in a manifest is not trusted.
      if (!sizes.has(blob.digest)) sizes.set(blob.digest, (await store.info(blob.digest))?.size ?? 0);
    }
  }
  return sizes;
}

export const totalSize = (blobs: readonly Pick<Blob, "size">[]): number =>
  blobs.reduce((sum, { size }) => sum + Math.max(0, size), 0);

/** Returns the least disk space that new blobs take: a node stores each layer, and its unpacked files. */
export const spaceFor = (blobs: readonly Pick<Blob, "size">[]): number => 2 * totalSize(blobs);

/** Throws Invalid if the blob is not JSON. */
export async function readJsonBlob<T>(store: Pick<ContentStore, "read">, digest: string): Promise<T> {
  const content = await readSmallBlob(store, digest);
  try {
    return JSON.parse(content.toString()) as T;
  } catch (cause) {
    throw new TriremeError("Invalid", `${digest} is not valid JSON`, { cause });
  }
}

/** Throws Invalid if the blob exceeds `MAX_JSON_BYTES`. */
export async function readSmallBlob(store: Pick<ContentStore, "read">, digest: string): Promise<Buffer> {
  const tooLarge = (): Error => new TriremeError("Invalid", `${digest} exceeds ${MAX_JSON_BYTES} bytes`);
  return readAtMost(store.read(digest), MAX_JSON_BYTES, tooLarge);
}
