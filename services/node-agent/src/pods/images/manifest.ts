import { TriremeError, readAtMost } from "@trireme/base";
import type { ContentStore } from "@trireme/cri";

/** Maximum size of a manifest or configuration, as in containerd. */
export const MAX_JSON_BYTES = 8 * 1024 * 1024;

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
  return { mediaType, config: config!, layers: layers! };
}

/** Returns the labels that stop containerd from garbage collecting the blobs that a manifest references. */
export function referenceLabels({ config, layers }: Manifest): Readonly<Record<string, string>> {
  const entries = layers.map(({ digest }, index) => [`containerd.io/gc.ref.content.l.${index}`, digest]);
  return { "containerd.io/gc.ref.content.config": config.digest, ...Object.fromEntries(entries) };
}

export async function readManifest(
  store: Pick<ContentStore, "read">,
  digest: string,
): Promise<{ readonly manifest: Manifest; readonly size: number }> {
  const content = await readSmallBlob(store, digest);
  return { manifest: parseManifest(content), size: content.length };
}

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
