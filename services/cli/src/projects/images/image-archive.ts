import { createHash } from "node:crypto";
import { type FileHandle, open } from "node:fs/promises";
import { TriremeError } from "@trireme/base";
import { cliError } from "../../shared/errors/problem.ts";
import { type TarFile, indexTar, readAt } from "./tar-index.ts";

const OCI = "application/vnd.oci.image";
const MANIFEST = `${OCI}.manifest.v1+json`;

/** Maximum size of a manifest or configuration, as in containerd. */
const MAX_JSON = 8 * 1024 * 1024;
const HASH_CHUNK = 1024 * 1024;

/** An image blob: a layer, config or manifest. */
export interface Blob {
  readonly digest: string;
  readonly size: number;
  read(offset: number, size: number): Promise<Buffer>;
}

export interface ArchivedImage {
  /** The image's references (name and tag) as recorded in the archive. */
  readonly names: readonly string[];
  readonly architecture: string;
  readonly manifest: Blob;
  readonly config: Blob;
  readonly layers: readonly Blob[];
}

export interface Descriptor {
  readonly mediaType?: string;
  readonly digest: string;
  readonly size: number;
  readonly platform?: { readonly architecture?: string; readonly os?: string };
  readonly annotations?: Readonly<Record<string, string>>;
}

interface Index {
  readonly manifests: readonly Descriptor[];
}

/** Only an index has `manifests`, and only a manifest has the other fields. */
export interface IndexOrManifest extends Partial<Index> {
  readonly config: Descriptor;
  readonly layers: readonly Descriptor[];
}

/** An entry of Docker's `manifest.json`. */
interface DockerImage {
  readonly Config: string;
  readonly RepoTags: readonly string[] | null;
  readonly Layers: readonly string[];
}

/** An uncompressed image archive in OCI or Docker format. */
export class ImageArchive {
  private readonly file: FileHandle;
  private readonly entries: ReadonlyMap<string, TarFile>;

  private constructor(file: FileHandle, entries: ReadonlyMap<string, TarFile>) {
    this.file = file;
    this.entries = entries;
  }

  static async open(path: string): Promise<ImageArchive> {
    const file = await open(path);
    try {
      return new ImageArchive(file, await indexTar(file));
    } catch (thrown) {
      await file.close();
      throw thrown;
    }
  }

  close(): Promise<void> {
    return this.file.close();
  }

  /** Returns the images in the archive. The nodes' `architectures` select the variant of a multi-platform image. */
  async images(architectures: readonly string[]): Promise<readonly ArchivedImage[]> {
    if (this.entries.has("index.json")) {
      const { manifests } = (await this.json("index.json")) as Index;
      const found = new Map<string, ArchivedImage>();
      for (const one of manifests) {
        if (await this.isAttestation(one)) continue;
        const image = await this.ociImage(one, architectures);
        const names = [...(found.get(image.manifest.digest)?.names ?? []), ...namesOf(one)];
        found.set(image.manifest.digest, { ...image, names });
      }
      return [...found.values()];
    }
    if (!this.entries.has("manifest.json")) {
      throw cliError("invalid-archive", "the archive has neither index.json (OCI) nor manifest.json (docker save)");
    }
    const images = (await this.json("manifest.json")) as readonly DockerImage[];
    return Promise.all(images.map((image) => this.dockerImage(image, architectures)));
  }

  /** Docker 29 lists the attestations and signatures of a pulled image beside it. */
  private async isAttestation({ annotations = {}, digest, platform }: Descriptor): Promise<boolean> {
    if ("io.containerd.manifest.subject" in annotations || platform?.os === "unknown") return true;
    const { layers = [] } = (await this.json(pathOf(digest))) as { readonly layers?: readonly Descriptor[] };
    return layers.some(({ mediaType }) => mediaType === "application/vnd.in-toto+json");
  }

  private async ociImage(target: Descriptor, architectures: readonly string[]): Promise<ArchivedImage> {
    const manifest = this.blobAt(pathOf(target.digest), target.digest);
    const content = (await this.json(pathOf(target.digest))) as IndexOrManifest;
    if (content.manifests !== undefined) {
      const usable = content.manifests.filter(({ digest }) => this.entries.has(pathOf(digest)));
      return this.ociImage(chooseManifest(usable, architectures), architectures);
    }
    const blobOf = ({ digest }: Descriptor): Blob => this.blobAt(pathOf(digest), digest);
    const architecture = await this.architectureOf(pathOf(content.config.digest), architectures);
    return { names: [], architecture, manifest, config: blobOf(content.config), layers: content.layers.map(blobOf) };
  }

  /** Reads a `docker save` image. That format has no OCI manifest, so one is generated deterministically. */
  private async dockerImage(
    { Config, Layers, RepoTags }: DockerImage,
    architectures: readonly string[],
  ): Promise<ArchivedImage> {
    const architecture = await this.architectureOf(Config, architectures);
    const config = await this.hashed(Config);
    const layers: Blob[] = [];
    const compressed: Blob[] = [];
    for (const path of Layers) {
      const layer = await this.hashed(path);
      layers.push(layer);
      if ((await layer.read(0, 2)).equals(GZIP_MAGIC)) compressed.push(layer);
    }
    const manifest = manifestOf(config, layers, compressed);
    return { names: RepoTags ?? [], architecture, manifest, config, layers };
  }

  /** Reads the architecture from an image config. Throws if it matches no node, since the image could not run. */
  private async architectureOf(config: string, architectures: readonly string[]): Promise<string> {
    const { architecture = "" } = (await this.json(config)) as { architecture?: string };
    checkArchitecture(architecture, architectures);
    return architecture;
  }

  private async json(path: string): Promise<unknown> {
    const { size, offset } = this.entry(path);
    if (size > MAX_JSON) throw cliError("invalid-archive", `${path} in the archive exceeds ${MAX_JSON} bytes`);
    return JSON.parse((await readAt(this.file, offset, size)).toString());
  }

  private async hashed(path: string): Promise<Blob> {
    const { size, offset } = this.entry(path);
    const hash = createHash("sha256");
    for (let at = 0; at < size; at += HASH_CHUNK) {
      hash.update(await readAt(this.file, offset + at, Math.min(HASH_CHUNK, size - at)));
    }
    return this.blobAt(path, `sha256:${hash.digest("hex")}`);
  }

  private blobAt(path: string, digest: string): Blob {
    const { size, offset } = this.entry(path);
    const read = (at: number, length: number): Promise<Buffer> =>
      readAt(this.file, offset + at, Math.min(length, size - at));
    return { digest, size, read };
  }

  private entry(path: string): TarFile {
    const entry = this.entries.get(path);
    if (entry === undefined) throw cliError("invalid-archive", `the archive is incomplete: it has no ${path}`);
    return entry;
  }
}

export const GZIP_MAGIC = Buffer.from([0x1f, 0x8b]);

/** Returns the manifest that `docker save` writes since Docker 25, so that an image has one digest however it is read. */
export function manifestOf(config: Blob, layers: readonly Blob[], compressed: readonly Blob[] = []): Blob {
  const manifest = {
    schemaVersion: 2,
    mediaType: MANIFEST,
    config: describe(config, `${OCI}.config.v1+json`),
    layers: layers.map((layer) => describe(layer, `${OCI}.layer.v1.tar${compressed.includes(layer) ? "+gzip" : ""}`)),
  };
  return blobOf(Buffer.from(JSON.stringify(manifest)));
}

export function blobOf(content: Buffer): Blob {
  const digest = `sha256:${createHash("sha256").update(content).digest("hex")}`;
  return { digest, size: content.length, read: async (at, size) => content.subarray(at, at + size) };
}

/** Returns a blob that was not exported, because the cluster has it. */
export function omittedBlob(digest: string, size: number): Blob {
  const message = `${digest} was removed from the cluster during the push; run the command again`;
  return { digest, size, read: () => Promise.reject(new TriremeError("Conflict", message)) };
}

export const hexOf = (digest: string): string => digest.slice("sha256:".length);

/** Returns the entry of an index for nodes of these architectures. Throws if it has none. */
export function chooseManifest(manifests: readonly Descriptor[], architectures: readonly string[]): Descriptor {
  const isMeant = ({ platform }: Descriptor): boolean => architectures.includes(platform?.architecture ?? "");
  const chosen = manifests.find(isMeant) ?? manifests.find(({ platform }) => platform === undefined);
  if (chosen !== undefined) return chosen;
  const found = manifests.map(({ platform }) => platform?.architecture);
  throw otherPlatform(found, architectures);
}

export function checkArchitecture(architecture: string, nodes: readonly string[]): void {
  if (architecture !== "" && !nodes.includes(architecture)) throw otherPlatform([architecture], nodes);
}

function otherPlatform(found: readonly (string | undefined)[], wanted: readonly string[]): Error {
  const names = found.join(", ") || "no platform";
  return cliError("wrong-architecture", `the image is for ${names}, but the nodes are ${wanted.join(", ")}`, {
    fix: `build or pull the image with --platform linux/${wanted[0]}, and push it again`,
  });
}

function describe({ digest, size }: Blob, mediaType: string): Descriptor {
  return { mediaType, digest, size };
}

function pathOf(digest: string): string {
  return `blobs/${digest.replace(":", "/")}`;
}

/** Returns an image's names. Docker and containerd record the full name; bare tags from other tools are ignored. */
function namesOf({ annotations }: Descriptor): readonly string[] {
  const full = annotations?.["io.containerd.image.name"];
  const reference = annotations?.["org.opencontainers.image.ref.name"] ?? "";
  return full !== undefined ? [full] : /[:/]/.test(reference) ? [reference] : [];
}
