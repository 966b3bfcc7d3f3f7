import {
  type KubeObject,
  NAMESPACES,
  PUSHEDIMAGES,
  type PushedImage,
  type PushedImageSpec,
  type Resource,
  formatTime,
  jsonEqual,
} from "@trireme/api";
import { type Clock, type Cutoff, Semaphore, TriremeError, ignoring } from "@trireme/base";
import {
  type ImageListClient,
  addPushedImage,
  listPushedImages,
  pushedImageKey,
  removePushedImage,
} from "@trireme/client";
import {
  type ClusterSettings,
  type ProjectImageList,
  copyMarkOf,
  namespaceIdentity,
  projectOfImage,
} from "@trireme/contracts";
import type { Logger } from "@trireme/telemetry";
import type { RequestPipeline } from "../../pipeline/pipeline.ts";
import { APISERVER } from "../../request/user.ts";
import type { WatchCache } from "../../storage/watch-cache.ts";

/** Maximum number of names per namespace: ten revisions of 25 services, and their tags. */
const MAX_NAMES = 300;

/** The runtime's limit for the name of an image. */
const MAX_NAME_LENGTH = 255;

const SWEEP_MS = 60_000;

const IMAGES = { resource: PUSHEDIMAGES as Resource };
const CALLER = { user: APISERVER };
/** The errors of a write that another server or a push has preceded. */
const LOST_RACE = ["Conflict", "NotFound"] as const;

interface PushedListParts {
  readonly cache: WatchCache;
  readonly pipeline: RequestPipeline;
  readonly settings: () => ClusterSettings;
}

interface Sweep {
  readonly now: number;
  /** The images of a namespace that was deleted at this time or earlier have expired. */
  readonly expiredUntil: number;
  readonly namespaceNamed: (name: string) => KubeObject | undefined;
  /** The namespace whose deletion has started the sweep, and the revision of the deletion. */
  readonly deleted?: { readonly namespace: KubeObject; readonly revision: number } | undefined;
}

/**
 * Returns an image after a sweep, or undefined to remove it. The images of a deleted namespace are kept for the undo of
 * the deletion, unless it was a copy. A later namespace of the same name may belong to another user. Pure.
 */
function swept(spec: PushedImageSpec, writtenAt: number, sweep: Sweep): PushedImageSpec | undefined {
  const { deleted, expiredUntil, namespaceNamed, now } = sweep;
  const { kept: earlier, ...image } = spec;
  const project = projectOfImage(spec.image) ?? "";
  let kept = earlier;
  if (kept === undefined && deleted?.namespace.metadata.name === project && writtenAt < deleted.revision) {
    if (copyMarkOf(deleted.namespace)) return undefined;
    kept = { since: formatTime(now), namespaceUID: namespaceIdentity(deleted.namespace) };
  }
  if (kept === undefined) return spec;
  const live = namespaceNamed(project);
  if (live !== undefined) return namespaceIdentity(live) === kept.namespaceUID ? image : undefined;
  return Date.parse(kept.since) > expiredUntil ? { ...image, kept } : undefined;
}

/** Reads and writes the PushedImages of namespaces, which their users may not access. */
export class PushedList {
  private readonly parts: PushedListParts;
  private readonly client: ImageListClient;

  constructor(parts: PushedListParts) {
    this.parts = parts;
    const { pipeline } = parts;
    this.client = {
      resource(kind) {
        const at = { resource: kind as Resource };
        return {
          get: async (name) => (await pipeline.get(CALLER, { ...at, name })).object,
          list: async () => ({ items: (await pipeline.list(CALLER, at, {})).items.map(({ object }) => object) }),
          create: (object) => pipeline.create(CALLER, at, object, {}),
          patch: (name, options) => pipeline.patch(CALLER, { ...at, name }, options),
          delete: (name) => pipeline.delete(CALLER, { ...at, name }, {}),
        };
      },
    };
  }

  /** Returns the manifest digests of all pushed images that are not merely kept, by full name. */
  async read(): Promise<ReadonlyMap<string, string>> {
    const usable = (await listPushedImages(this.client)).filter(({ kept }) => kept === undefined);
    return new Map(usable.map(({ image, digest }) => [image, digest]));
  }

  async of(namespace: string): Promise<ProjectImageList["images"]> {
    const all = await listPushedImages(this.client);
    const own = all.filter(({ image, kept }) => kept === undefined && projectOfImage(image) === namespace);
    return own.map(({ image, digest, spare }) => ({ name: image, digest, ...(spare && { spare }) }));
  }

  /** Throws BadRequest if the name is too long, and Forbidden if the namespace has reached its limit. */
  async add(name: string, digest: string): Promise<void> {
    if (name.length > MAX_NAME_LENGTH) {
      throw new TriremeError("BadRequest", `the image name "${name}" exceeds ${MAX_NAME_LENGTH} characters`);
    }
    const namespace = projectOfImage(name) ?? "";
    const own = await this.of(namespace);
    if (own.length >= MAX_NAMES && own.every((one) => one.name !== name)) {
      const fix = "remove some with `tri image rm`";
      throw new TriremeError("Forbidden", `exceeded quota: namespace "${namespace}" has ${MAX_NAMES} images`, { fix });
    }
    await addPushedImage(this.client, name, digest);
  }

  /** Throws NotFound. */
  async mark(name: string, spare: boolean): Promise<void> {
    await this.client.resource(PUSHEDIMAGES).patch(pushedImageKey(name), { type: "merge", body: { spec: { spare } } });
  }

  remove(name: string): Promise<void> {
    return removePushedImage(this.client, name);
  }

  /** Keeps the images of a deleted namespace as long as its volumes. Runs on every server. Returns a stop function. */
  maintain(clock: Clock, cutoff: Cutoff, log: Logger): () => void {
    const { cache, settings } = this.parts;
    const turns = new Semaphore(1);
    const namespaceNamed = (name: string) => cache.of(NAMESPACES).get(name)?.object;
    const run = async (deleted: Sweep["deleted"]): Promise<void> => {
      const expiredUntil = cutoff(1000 * settings()["volumes.keep-deleted-seconds"]);
      await this.sweep({ now: clock.now(), expiredUntil, namespaceNamed, deleted });
    };
    const request = (deleted?: Sweep["deleted"]): void =>
      void turns.run(() => run(deleted)).catch((err: unknown) => log.warn("failed to sweep pushed images", { err }));
    let cancel = clock.after(SWEEP_MS, function tick() {
      cancel = clock.after(SWEEP_MS, tick);
      request();
    });
    const unsubscribe = cache.subscribe(NAMESPACES, {
      onEvent: ({ current, previous, revision }) => {
        if (current === undefined || previous === undefined)
          request(previous && { namespace: previous.object, revision });
      },
      onReset: () => undefined,
    });
    return () => {
      cancel();
      unsubscribe();
    };
  }

  /** Each write has a precondition, which protects an image that is pushed again. */
  private async sweep(sweep: Sweep): Promise<void> {
    const { pipeline } = this.parts;
    const stored = (await this.client.resource(PUSHEDIMAGES).list()).items as PushedImage[];
    for (const object of stored) {
      const { name, resourceVersion } = object.metadata;
      const spec = swept(object.spec, Number(resourceVersion), sweep);
      if (jsonEqual(spec, object.spec)) continue;
      const target = { ...IMAGES, name };
      if (spec === undefined) await ignoring(LOST_RACE, pipeline.delete(CALLER, target, { resourceVersion }));
      else await ignoring(LOST_RACE, pipeline.update(CALLER, target, { ...object, spec }, {}));
    }
  }
}
