import { type Clock, TriremeError, errorFrom, hasCode, within } from "@trireme/base";
import type { ContentStore, Cri } from "@trireme/cri";
import { type NodeInspectRequest, type NodeInspection, referenceOf, repositoryOf } from "@trireme/contracts";
import type { ImagePuller } from "./image-puller.ts";
import { MAX_INDEXES, isDigest, readJsonBlob, readSmallBlob } from "./manifest.ts";
import { describeDownloads } from "./pull-progress.ts";
import type { PushedImages } from "./pushed-images.ts";

/** How long a request waits for a pull. The client then repeats it, so that no request times out. */
const WAIT_MS = 5_000;

/** How long a result waits for the next request. Without this, a pull that ends between two requests would repeat. */
const KEEP_MS = 15_000;

/** Maximum number of inspections of one namespace that pull or copy an image. */
const MAX_RUNNING = 4;

/** Limit on the entries of an index, which bounds the search for a manifest. */
const MAX_MANIFESTS = 100;

export interface ImageInspectorOptions {
  readonly cri: Pick<Cri, "imageStatus" | "listDownloads">;
  readonly store: Pick<ContentStore, "info" | "manifestOf" | "read">;
  readonly images: Pick<PushedImages, "expect">;
  readonly resolve: ImagePuller["resolve"];
  /** Unpacks the layers of the image with this manifest digest for a namespace. */
  readonly unpack: (namespace: string, id: string, manifest: string) => Promise<void>;
  readonly clock: Clock;
}

/** An index or a manifest. */
interface Document {
  readonly manifests?: readonly { readonly digest: string }[];
  readonly config?: { readonly digest?: string };
}

/** Resolves an image as for a pod of a namespace, and returns the blobs that describe it. */
export class ImageInspector {
  private readonly options: ImageInspectorOptions;
  private readonly running = new Map<string, Promise<NodeInspection>>();

  constructor(options: ImageInspectorOptions) {
    this.options = options;
  }

  async inspect(namespace: string, request: NodeInspectRequest): Promise<NodeInspection> {
    const { clock, cri } = this.options;
    const work = this.start(namespace, request);
    const release = (): void => this.release(keyOf(namespace, request), work);
    const result = await within(clock, WAIT_MS, work ?? new Promise<never>(() => {})).catch((thrown: unknown) => {
      release();
      throw thrown;
    });
    if (result !== undefined) {
      release();
      return result;
    }
    if (work === undefined) return { status: "pending", message: "waiting for other pulls" };
    if (request.unpack === true) return { status: "pending", message: "copying and unpacking it" };
    if (request.pushed !== undefined) return { status: "pending", message: "copying it from other nodes" };
    return { status: "pending", message: describeDownloads(await cri.listDownloads()) };
  }

  /** Starts an inspection, or joins an equal one. Returns undefined if the namespace has reached its limit. */
  private start(namespace: string, request: NodeInspectRequest): Promise<NodeInspection> | undefined {
    const isLookup = request.policy === "Never" && request.pushed === undefined && request.unpack !== true;
    if (isLookup) return this.find(namespace, request);
    const key = keyOf(namespace, request);
    const own = [...this.running.keys()].filter((one) => one.startsWith(`${namespace} `));
    if (!own.includes(key) && own.length < MAX_RUNNING) {
      const work = this.find(namespace, request);
      const expire = (): void => void this.options.clock.after(KEEP_MS, () => this.release(key, work));
      work.then(expire, expire);
      this.running.set(key, work);
    }
    return this.running.get(key);
  }

  private release(key: string, work: Promise<NodeInspection> | undefined): void {
    if (this.running.get(key) === work) this.running.delete(key);
  }

  private async find(namespace: string, request: NodeInspectRequest): Promise<NodeInspection> {
    const { images, resolve } = this.options;
    const { image, policy, pushed, secrets } = request;
    if (pushed !== undefined) {
      try {
        return await this.describe(namespace, request, (await images.expect(image, pushed)).id);
      } catch (thrown) {
        if (!hasCode(thrown, "NotFound")) throw thrown;
        return {
          status: "missing",
          message: `${errorFrom(thrown).message}: push it again with \`tri image push NAME\``,
        };
      }
    }
    const found = await resolve(namespace, image, policy, secrets);
    if (typeof found === "string") return this.describe(namespace, request, found);
    // The runtime is restarting, which says nothing about the image.
    if (found.reason === "ImageInspectError") throw new TriremeError("ServiceUnavailable", found.message);
    return { status: "missing", message: found.message, action: found.action };
  }

  private async describe(namespace: string, request: NodeInspectRequest, id: string): Promise<NodeInspection> {
    const { cri, store, unpack } = this.options;
    const { image } = request;
    // A node that has copied a pulled image does not have the registry's name for it.
    const target = image.split("@")[1] ?? (await store.manifestOf(referenceOf(image)))?.digest;
    if (target === undefined) return { status: "missing", message: `"${image}" is not the name of an image` };
    // The ID of an image is the digest of its configuration.
    const path = await this.pathTo(id, target, MAX_INDEXES);
    // The name has moved since it was resolved.
    if (path === undefined) throw new TriremeError("ServiceUnavailable", `"${image}" has just changed`);
    const blobs = await Promise.all(path.map((digest) => readSmallBlob(store, digest)));
    // Only a pull creates a name with a digest.
    const isPulled = (await cri.imageStatus(id))?.repoDigests.includes(`${repositoryOf(image)}@${target}`) ?? false;
    // A pull unpacks the layers itself.
    if (request.unpack === true && !isPulled) await unpack(namespace, id, path.at(-2)!);
    return { status: "found", blobs: blobs.map((blob) => blob.toString("base64")), isPulled };
  }

  /** Returns the digests from the index or manifest `from` to the configuration `id`. */
  private async pathTo(id: string, from: string, depth: number): Promise<string[] | undefined> {
    const { store } = this.options;
    const { config, manifests = [] } = await readJsonBlob<Document>(store, from);
    if (config?.digest === id) return [from, id];
    for (const { digest } of depth > 0 ? manifests.slice(0, MAX_MANIFESTS) : []) {
      // A pull stores only the manifests of the node's platform.
      if (!isDigest(digest) || (await store.info(digest)) === undefined) continue;
      const rest = await this.pathTo(id, digest, depth - 1);
      if (rest !== undefined) return [from, ...rest];
    }
    return undefined;
  }
}

function keyOf(namespace: string, { image, policy, pushed, unpack }: NodeInspectRequest): string {
  return [namespace, image, policy, pushed, unpack].join(" ");
}
