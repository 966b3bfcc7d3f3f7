import { CONFIGMAPS, type ConfigMap, NAMESPACES, type Resource } from "@trireme/api";
import { TriremeError, hasCode } from "@trireme/base";
import { pushedImageKey } from "@trireme/client";
import { PUSHED_IMAGES_CONFIGMAP, projectOfImage, pushedImages } from "@trireme/extensions";
import type { Logger } from "@trireme/telemetry";
import type { RequestPipeline } from "../../pipeline/pipeline.ts";
import type { ObjectStore } from "../../registry/object-store.ts";
import { APISERVER } from "../../request/user.ts";
import type { WatchCache } from "../../storage/watch-cache.ts";

/** Maximum number of names per namespace: ten revisions of 25 services, and their tags. */
const MAX_NAMES = 300;

/** Namespaces may fill the list to this size. The rest of a ConfigMap's MiB is left to administrators. */
const MAX_LIST_BYTES = 768 * 1024;

/** The runtime's limit for the name of an image. */
const MAX_NAME_LENGTH = 255;

const LIST = { resource: CONFIGMAPS as Resource, ...PUSHED_IMAGES_CONFIGMAP };
const CALLER = { user: APISERVER };

export interface PushedListParts {
  readonly objects: Pick<ObjectStore, "fresh">;
  readonly pipeline: Pick<RequestPipeline, "create" | "patch">;
  readonly cache: Pick<WatchCache, "subscribe">;
}

/** Reads and writes the namespaces' entries in the list of pushed images, which their users may not access. */
export class PushedList {
  private readonly parts: PushedListParts;

  constructor(parts: PushedListParts) {
    this.parts = parts;
  }

  /** Returns the manifest digests of all pushed images, by full name. */
  async read(): Promise<ReadonlyMap<string, string>> {
    return pushedImages(((await this.parts.objects.fresh(LIST))?.object as ConfigMap | undefined)?.data);
  }

  async of(namespace: string): Promise<{ readonly name: string; readonly digest: string }[]> {
    const own = [...(await this.read())].filter(([name]) => projectOfImage(name) === namespace);
    return own.map(([name, digest]) => ({ name, digest }));
  }

  /** Throws Forbidden if the namespace has reached its limit. */
  async add(name: string, digest: string): Promise<void> {
    checkRoomFor(name, await this.read());
    const data = { [pushedImageKey(name)]: `${name}@${digest}` };
    try {
      await this.patch(data);
    } catch (thrown) {
      if (!hasCode(thrown, "NotFound")) throw thrown;
      const body = { metadata: PUSHED_IMAGES_CONFIGMAP, data };
      // A concurrent push may have just created the ConfigMap.
      await this.parts.pipeline.create(CALLER, { ...LIST, name: undefined }, body, {}).catch(() => this.patch(data));
    }
  }

  async remove(names: readonly string[]): Promise<void> {
    if (names.length > 0) await this.patch(Object.fromEntries(names.map((name) => [pushedImageKey(name), null])));
  }

  /** Removes the images of each namespace that is deleted. Runs on every server. Returns a function that stops it. */
  removeWithNamespaces(log: Logger): () => void {
    return this.parts.cache.subscribe(NAMESPACES, {
      onEvent: ({ current, path: namespace }) => {
        if (current !== undefined) return;
        this.of(namespace)
          .then((images) => this.remove(images.map(({ name }) => name)))
          .catch((err: unknown) => log.warn("failed to remove the images of a deleted namespace", { namespace, err }));
      },
      onReset: () => undefined,
    });
  }

  private async patch(data: Readonly<Record<string, string | null>>): Promise<void> {
    await this.parts.pipeline.patch(CALLER, LIST, { type: "merge", body: { data } });
  }
}

/** Throws Forbidden if a new name would exceed a limit. */
export function checkRoomFor(name: string, list: ReadonlyMap<string, string>): void {
  if (name.length > MAX_NAME_LENGTH) {
    throw new TriremeError("BadRequest", `the image name "${name}" exceeds ${MAX_NAME_LENGTH} characters`);
  }
  if (list.has(name)) return;
  const namespace = projectOfImage(name);
  const fix = "remove some with `tri image rm`";
  if ([...list.keys()].filter((one) => projectOfImage(one) === namespace).length >= MAX_NAMES) {
    throw new TriremeError("Forbidden", `exceeded quota: namespace "${namespace}" has ${MAX_NAMES} images; ${fix}`);
  }
  const bytesPerEntry = pushedImageKey(name).length + "@sha256:".length + 64;
  if ([...list.keys()].reduce((sum, one) => sum + one.length + bytesPerEntry, 0) > MAX_LIST_BYTES) {
    throw new TriremeError("Forbidden", `exceeded quota: the cluster's list of pushed images is full; ${fix}`);
  }
}
