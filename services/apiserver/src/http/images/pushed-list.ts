import { CONFIGMAPS, type ConfigMap, type KubeObject, NAMESPACES, type Resource } from "@trireme/api";
import { type Clock, type Cutoff, Semaphore, TriremeError, hasCode } from "@trireme/base";
import { pushedImageKey } from "@trireme/client";
import {
  PUSHED_IMAGES_CONFIGMAP,
  copyMarkOf,
  namespaceIdentity,
  projectOfImage,
  pushedImages,
} from "@trireme/extensions";
import type { Logger } from "@trireme/telemetry";
import { settingsOf } from "../../admission/settings.ts";
import type { RequestPipeline } from "../../pipeline/pipeline.ts";
import type { ObjectStore } from "../../registry/object-store.ts";
import { APISERVER } from "../../request/user.ts";
import type { WatchCache } from "../../storage/watch-cache.ts";
import { markOf, sweepKept, withoutKept } from "./kept-images.ts";

/** Maximum number of names per namespace: ten revisions of 25 services, and their tags. */
const MAX_NAMES = 300;

/** Namespaces may fill the list to this size. The rest of a ConfigMap's MiB is left to administrators. */
const MAX_LIST_BYTES = 768 * 1024;

/** The runtime's limit for the name of an image. */
const MAX_NAME_LENGTH = 255;

const SWEEP_MS = 60_000;
const MAX_ATTEMPTS = 8;

const LIST = { resource: CONFIGMAPS as Resource, ...PUSHED_IMAGES_CONFIGMAP };
const CALLER = { user: APISERVER };

export interface PushedListParts {
  readonly objects: Pick<ObjectStore, "fresh">;
  readonly pipeline: Pick<RequestPipeline, "create" | "patch">;
  readonly cache: Pick<WatchCache, "of" | "subscribe">;
}

/** Reads and writes the namespaces' entries in the list of pushed images, which their users may not access. */
export class PushedList {
  private readonly parts: PushedListParts;

  constructor(parts: PushedListParts) {
    this.parts = parts;
  }

  /** Returns the manifest digests of all pushed images, by full name. */
  async read(): Promise<ReadonlyMap<string, string>> {
    return pushedImages(withoutKept((await this.stored())?.data ?? {}));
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
      await this.patch({ ...data, [markOf(pushedImageKey(name))]: null });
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

  /**
   * Keeps the images of a deleted namespace as long as its volumes, and then removes them. Runs on every server. Returns
   * a function that stops it.
   */
  removeWithNamespaces(clock: Clock, cutoff: Cutoff, log: Logger): () => void {
    const turns = new Semaphore(1);
    const sweep = (deleted?: KubeObject): void => {
      turns
        .run(() => this.sweep(Math.floor(clock.now()), cutoff, deleted))
        .catch((err: unknown) => log.warn("failed to remove the images of deleted namespaces", { err }));
    };
    let cancel = clock.after(SWEEP_MS, function tick() {
      cancel = clock.after(SWEEP_MS, tick);
      sweep();
    });
    const unsubscribe = this.parts.cache.subscribe(NAMESPACES, {
      onEvent: ({ current, previous }) => {
        if (current === undefined || previous === undefined) sweep(previous?.object);
      },
      onReset: () => undefined,
    });
    return () => {
      cancel();
      unsubscribe();
    };
  }

  private async sweep(now: number, cutoff: Cutoff, deleted: KubeObject | undefined): Promise<void> {
    const { cache, pipeline } = this.parts;
    const images = deleted === undefined ? [] : await this.of(deleted.metadata.name);
    // Those of a copy expire at once. They would displace the images of deleted projects.
    const time = copyMarkOf(deleted) ? 0 : now;
    const marks = images.map(({ name }) => [markOf(pushedImageKey(name)), `${time} ${namespaceIdentity(deleted!)}`]);
    if (marks.length > 0) await this.patch(Object.fromEntries(marks));
    const identityOf = (name: string): string | undefined => {
      const found = cache.of(NAMESPACES).get(name);
      return found && namespaceIdentity(found.object);
    };
    const settings = settingsOf({ get: (kind, namespace, name) => cache.of(kind).get(`${namespace}/${name}`)?.object });
    for (let attempt = 1; ; attempt++) {
      const list = await this.stored();
      const data = sweepKept(list?.data ?? {}, identityOf, cutoff(1000 * settings["volumes.keep-deleted-seconds"]));
      if (Object.keys(data).length === 0) return;
      // The precondition protects an image that has just been pushed again.
      const body = { metadata: { resourceVersion: list!.metadata.resourceVersion }, data };
      try {
        return void (await pipeline.patch(CALLER, LIST, { type: "merge", body }));
      } catch (thrown) {
        if (!hasCode(thrown, "Conflict") || attempt === MAX_ATTEMPTS) throw thrown;
      }
    }
  }

  private async stored(): Promise<ConfigMap | undefined> {
    return (await this.parts.objects.fresh(LIST))?.object as ConfigMap | undefined;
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
    throw new TriremeError("Forbidden", `exceeded quota: namespace "${namespace}" has ${MAX_NAMES} images`, { fix });
  }
  const bytesPerEntry = pushedImageKey(name).length + "@sha256:".length + 64;
  if ([...list.keys()].reduce((sum, one) => sum + one.length + bytesPerEntry, 0) > MAX_LIST_BYTES) {
    throw new TriremeError("Forbidden", "exceeded quota: the cluster's list of pushed images is full", { fix });
  }
}
