import { createHash } from "node:crypto";
import { buffer } from "node:stream/consumers";
import { type TarEntry, packTar, tarChunks } from "./tar.ts";

/** Default settings for containers started from an image. */
export interface ImageConfig {
  readonly entrypoint: readonly string[];
  /** The default arguments. */
  readonly cmd?: readonly string[];
  /** `NAME=VALUE`. PATH has Docker's default. */
  readonly env?: readonly string[];
  readonly workingDir?: string;
  readonly exposedPorts?: readonly string[];
  /** The `uid:gid` to run as. Defaults to root. */
  readonly user?: string;
  /** Signal that stops the process. Default: SIGTERM. */
  readonly stopSignal?: string;
  /** Mount points declared as volumes. */
  readonly volumes?: readonly string[];
  readonly healthcheck?: Healthcheck;
}

/** A Docker HEALTHCHECK configuration. */
export interface Healthcheck {
  /** `CMD` and a command that exits with 0 if the container is healthy. */
  readonly test: readonly string[];
  readonly intervalNs: number;
  readonly timeoutNs: number;
  /** Startup grace period, during which failed checks are not counted. */
  readonly startPeriodNs: number;
  readonly retries: number;
}

/** An uncompressed tar archive. Images share layers by digest. */
export interface Layer {
  readonly digest: string;
  readonly size: number;
  read(): Uint8Array;
}

export interface Image {
  /** Repository and tag, e.g. `trireme.local/pause:1`. */
  readonly name: string;
  /** Layers in order, starting with the base layer. */
  readonly layers: readonly Layer[];
  readonly config: ImageConfig;
}

/** Builds a layer in memory. Only suitable for small layers. */
export async function layerOf(files: Iterable<TarEntry>): Promise<Layer> {
  const tar = await packTar(files);
  return { digest: digestOf(tar), size: tar.length, read: () => tar };
}

/** The names that OCI and Debian use for Node's architectures. */
export const ARCHITECTURES: Readonly<Record<string, string>> = { x64: "amd64", arm64: "arm64" };

/** Returns the digest of an image's OCI manifest, which identifies it once it is loaded. */
export function imageDigest(image: Image, arch: string): string {
  return digestOf(manifestOf(image, configOf(image, arch)));
}

/** Returns the archive as one buffer; see {@link archiveChunks}. */
export function packImages(images: readonly Image[], arch: string): Promise<Buffer> {
  return buffer(archiveChunks(images, arch));
}

/**
 * Streams the images as one archive that `ctr`, `docker load` and skopeo can read. The archive is valid in both Docker
 * (`manifest.json`) and OCI (`index.json`) format, with shared blobs. Holds one layer in memory at a time.
 */
export function archiveChunks(images: readonly Image[], arch: string): AsyncIterable<Uint8Array> {
  const blobs = new Map<string, () => Uint8Array>();
  const docker: unknown[] = [];
  const manifests: unknown[] = [];
  for (const image of images) {
    const config = configOf(image, arch);
    const manifest = manifestOf(image, config);
    for (const blob of [config, manifest]) blobs.set(blobPath(digestOf(blob)), () => blob);
    for (const layer of image.layers) blobs.set(blobPath(layer.digest), () => layer.read());
    docker.push({
      Config: blobPath(digestOf(config)),
      RepoTags: [image.name],
      Layers: image.layers.map((layer) => blobPath(layer.digest)),
    });
    const annotations = {
      "io.containerd.image.name": image.name,
      "org.opencontainers.image.ref.name": tagOf(image.name),
    };
    manifests.push({ ...descriptor("application/vnd.oci.image.manifest.v1+json", manifest), annotations });
  }
  return tarChunks(archiveEntries(docker, manifests, blobs));
}

function* archiveEntries(
  docker: readonly unknown[],
  manifests: readonly unknown[],
  blobs: ReadonlyMap<string, () => Uint8Array>,
): Generator<TarEntry> {
  yield jsonFile("oci-layout", { imageLayoutVersion: "1.0.0" });
  yield jsonFile("index.json", { schemaVersion: 2, manifests });
  yield jsonFile("manifest.json", docker);
  yield { type: "directory", path: "blobs" };
  yield { type: "directory", path: "blobs/sha256" };
  for (const [path, read] of blobs) yield { type: "file", path, content: read() };
}

function manifestOf(image: Image, config: Uint8Array): Buffer {
  return Buffer.from(
    JSON.stringify({
      schemaVersion: 2,
      mediaType: "application/vnd.oci.image.manifest.v1+json",
      config: descriptor("application/vnd.oci.image.config.v1+json", config),
      layers: image.layers.map(({ digest, size }) => ({
        mediaType: "application/vnd.oci.image.layer.v1.tar",
        digest,
        size,
      })),
    }),
  );
}

const DEFAULT_PATH = "PATH=/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin";

function configOf(image: Image, arch: string): Buffer {
  const { entrypoint, cmd, env = [], workingDir, exposedPorts, user, stopSignal, volumes, healthcheck } = image.config;
  return Buffer.from(
    JSON.stringify({
      architecture: ARCHITECTURES[arch] ?? arch,
      os: "linux",
      config: {
        Entrypoint: entrypoint,
        Cmd: cmd,
        Env: env.some((variable) => variable.startsWith("PATH=")) ? env : [DEFAULT_PATH, ...env],
        WorkingDir: workingDir ?? "/",
        ExposedPorts: Object.fromEntries((exposedPorts ?? []).map((port) => [port, {}])),
        ...(user === undefined ? {} : { User: user }),
        ...(stopSignal === undefined ? {} : { StopSignal: stopSignal }),
        ...(volumes === undefined ? {} : { Volumes: Object.fromEntries(volumes.map((path) => [path, {}])) }),
        ...(healthcheck === undefined ? {} : { Healthcheck: healthcheckOf(healthcheck) }),
      },
      rootfs: { type: "layers", diff_ids: image.layers.map((layer) => layer.digest) },
      history: image.layers.map(() => ({ created_by: "trireme deploy/images" })),
    }),
  );
}

function healthcheckOf({ test, intervalNs, timeoutNs, startPeriodNs, retries }: Healthcheck) {
  return { Test: test, Interval: intervalNs, Timeout: timeoutNs, StartPeriod: startPeriodNs, Retries: retries };
}

function jsonFile(path: string, value: unknown): TarEntry {
  return { type: "file", path, content: Buffer.from(JSON.stringify(value)) };
}

function tagOf(name: string): string {
  return name.slice(name.lastIndexOf(":") + 1);
}

/** Returns the content's SHA-256 digest with the prefix `sha256:`. */
export function digestOf(content: Uint8Array): string {
  return `sha256:${createHash("sha256").update(content).digest("hex")}`;
}

function blobPath(digest: string): string {
  return `blobs/sha256/${digest.slice("sha256:".length)}`;
}

function descriptor(mediaType: string, content: Uint8Array): { mediaType: string; digest: string; size: number } {
  return { mediaType, digest: digestOf(content), size: content.length };
}
