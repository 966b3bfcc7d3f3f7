import { type Clock, TriremeError, errorFrom, hasCode } from "@trireme/base";
import type { ContentStore, Cri } from "@trireme/cri";
import { type NodeInspectRequest, type NodeInspection, referenceOf, repositoryOf } from "@trireme/extensions";
import type { ImagePuller } from "./image-puller.ts";
import { isDigest, readJsonBlob } from "./manifest.ts";
import { describeDownloads } from "./pull-progress.ts";
import type { PushedImages } from "./pushed-images.ts";

/** How long a request waits for a pull. The client then repeats it, so that no request times out. */
const WAIT_MS = 5_000;

/** How long a result waits for the next request. Without this, a pull that ends between two requests would repeat. */
const KEEP_MS = 15_000;

/** Maximum number of inspections of one namespace that pull or copy an image. */
const MAX_RUNNING = 4;

/** Maximum size of the returned configuration, which each revision of a project stores. */
const MAX_CONFIG_BYTES = 32 * 1024;

export interface ImageInspectorOptions {
  readonly cri: Pick<Cri, "imageStatus" | "listDownloads">;
  readonly store: Pick<ContentStore, "manifestOf" | "read">;
  readonly images: Pick<PushedImages, "expect">;
  readonly resolve: ImagePuller["resolve"];
  readonly clock: Clock;
}

interface Index {
  readonly manifests?: readonly {
    readonly digest: string;
    readonly platform?: { readonly os?: string; readonly architecture?: string };
  }[];
}

interface Configuration {
  readonly architecture?: string;
  readonly config?: Readonly<Record<string, unknown>> | null;
}

/** Resolves an image as for a pod of a namespace, and returns its digest and configuration. */
export class ImageInspector {
  private readonly options: ImageInspectorOptions;
  private readonly running = new Map<string, Promise<NodeInspection>>();

  constructor(options: ImageInspectorOptions) {
    this.options = options;
  }

  async inspect(namespace: string, request: NodeInspectRequest): Promise<NodeInspection> {
    const { clock, cri } = this.options;
    const work = this.start(namespace, request);
    const timeout = Promise.withResolvers<undefined>();
    const cancel = clock.after(WAIT_MS, () => timeout.resolve(undefined));
    const release = (): void => this.release(keyOf(namespace, request), work);
    const result = await Promise.race([work ?? timeout.promise, timeout.promise])
      .catch((thrown: unknown) => {
        release();
        throw thrown;
      })
      .finally(cancel);
    if (result !== undefined) {
      release();
      return result;
    }
    if (work === undefined) return { status: "pending", message: "waiting for other pulls" };
    if (request.pushed !== undefined) return { status: "pending", message: "copying it from other nodes" };
    return { status: "pending", message: describeDownloads(await cri.listDownloads()) };
  }

  /** Starts an inspection, or joins an equal one. Returns undefined if the namespace has reached its limit. */
  private start(namespace: string, request: NodeInspectRequest): Promise<NodeInspection> | undefined {
    if (request.policy === "Never" && request.pushed === undefined) return this.find(namespace, request);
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
        return await this.describe(image, (await images.expect(image, pushed)).id);
      } catch (thrown) {
        if (!hasCode(thrown, "NotFound")) throw thrown;
        return { status: "missing", message: `${errorFrom(thrown).message}: push it again with \`tri image push\`` };
      }
    }
    const found = await resolve(namespace, image, policy, secrets);
    if (typeof found === "string") return this.describe(image, found);
    // The runtime is restarting, which says nothing about the image.
    if (found.reason === "ImageInspectError") throw new TriremeError("ServiceUnavailable", found.message);
    return { status: "missing", message: found.message };
  }

  private async describe(image: string, id: string): Promise<NodeInspection> {
    const { cri, store } = this.options;
    const target = (await store.manifestOf(referenceOf(image)))?.digest;
    if (target === undefined) return { status: "missing", message: `"${image}" is not the name of an image` };
    // The ID of an image is the digest of its configuration.
    const { architecture = "", config: all } = await readJsonBlob<Configuration>(store, id);
    const { Volumes, ExposedPorts, User, Healthcheck } = all ?? {};
    const config = { Volumes, ExposedPorts, User, Healthcheck };
    if (JSON.stringify(config).length > MAX_CONFIG_BYTES) {
      throw new TriremeError("Invalid", `the volumes, ports and health check exceed ${MAX_CONFIG_BYTES} bytes`);
    }
    const { manifests } = await readJsonBlob<Index>(store, target);
    const variants = manifests?.filter(({ digest, platform }) => isDigest(digest) && platform?.os !== "unknown");
    const platforms = variants?.flatMap(({ platform }) => (platform?.os === "linux" && platform.architecture) || []);
    const architectures = [...new Set([architecture, ...(platforms ?? [])])].filter((one) => one !== "").toSorted();
    const own = variants?.find(({ platform }) => (platform?.architecture ?? architecture) === architecture);
    // Only a pull creates a name with a digest.
    const isPulled = (await cri.imageStatus(id))?.repoDigests.includes(`${repositoryOf(image)}@${target}`) ?? false;
    const reference = isPulled && !image.includes("@") ? `${image}@${target}` : image;
    return { status: "found", image: { reference, architectures, config }, manifest: own?.digest ?? target };
  }
}

function keyOf(namespace: string, { image, policy, pushed }: NodeInspectRequest): string {
  return [namespace, image, policy, pushed].join(" ");
}
