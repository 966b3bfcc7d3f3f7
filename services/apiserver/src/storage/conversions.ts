import { createHash } from "node:crypto";
import type { ConversionWebhook, KubeObject } from "@trireme/api";
import { TriremeError } from "@trireme/base";

/** Maximum number of objects per conversion webhook request. */
const BATCH = 500;

/** Size limit, in JSON bytes, for cached conversions of objects outside the watch cache, such as request bodies. */
const RECENT_BYTES = 8 * 1024 * 1024;

/** Maximum number of conversions per request. A write converts the body, the current object and the result. */
const MAX_ROUNDS = 12;

/** Sends objects to a webhook and returns them in `apiVersion`, in the same order. */
export type Convert = (
  webhook: ConversionWebhook,
  objects: readonly KubeObject[],
  apiVersion: string,
) => Promise<readonly KubeObject[]>;

/** Thrown by synchronous code that needs a webhook conversion that is not cached yet. */
class ConversionNeeded extends TriremeError {
  readonly webhook: ConversionWebhook;
  readonly object: KubeObject;
  readonly apiVersion: string;

  constructor(webhook: ConversionWebhook, object: KubeObject, apiVersion: string) {
    super("ServiceUnavailable", `${object.kind} "${object.metadata.name}" is not converted to ${apiVersion} yet`);
    this.webhook = webhook;
    this.object = object;
    this.apiVersion = apiVersion;
  }
}

/**
 * Cache of webhook conversion results. Writes are computed and responses are rendered synchronously, so objects must be
 * converted ahead of time: by `prepare`, or by `run`, which retries a function after each cache miss.
 */
export class Conversions {
  private readonly convert: Convert;
  /** Results keyed by source object, then by webhook and apiVersion. Entries live as long as the source object. */
  private known = new WeakMap<KubeObject, Map<string, KubeObject>>();
  /** Recent results keyed by content, since re-reading an object from the store creates a new instance. */
  private readonly recent = new Map<string, { readonly object: KubeObject; readonly bytes: number }>();
  private recentBytes = 0;

  constructor(convert: Convert) {
    this.convert = convert;
  }

  /** Returns the cached conversion. On a miss, throws {@link ConversionNeeded}, which `run` handles. */
  readonly lookup = (webhook: ConversionWebhook, object: KubeObject, apiVersion: string): KubeObject => {
    if (object.apiVersion === apiVersion) return object;
    const found = this.find(webhook, object, apiVersion);
    if (found === undefined) throw new ConversionNeeded(webhook, object, apiVersion);
    return found;
  };

  /** Converts and caches any objects that have no cached conversion. */
  async prepare(webhook: ConversionWebhook, objects: readonly KubeObject[], apiVersion: string): Promise<void> {
    const missing = objects.filter(
      (object) => object.apiVersion !== apiVersion && this.find(webhook, object, apiVersion) === undefined,
    );
    for (let at = 0; at < missing.length; at += BATCH) {
      const batch = missing.slice(at, at + BATCH);
      const converted = await this.convert(webhook, batch, apiVersion);
      for (const [i, object] of batch.entries()) this.remember(webhook, object, apiVersion, converted[i]!);
    }
  }

  /** Runs `work`, retrying after each missing conversion. `work` must have no side effects before it throws. */
  async run<T>(work: () => Promise<T>): Promise<T> {
    for (let left = MAX_ROUNDS; ; left--) {
      try {
        return await work();
      } catch (thrown) {
        if (!(thrown instanceof ConversionNeeded) || left === 0) throw thrown;
        const { webhook, object, apiVersion } = thrown;
        await this.prepare(webhook, [object], apiVersion);
        const converted = this.find(webhook, object, apiVersion)!;
        this.addRecent(contentKey(webhook, object, apiVersion), converted);
      }
    }
  }

  private find(webhook: ConversionWebhook, object: KubeObject, apiVersion: string): KubeObject | undefined {
    const found = this.known.get(object)?.get(`${webhook.id} ${apiVersion}`);
    if (found !== undefined || this.recent.size === 0) return found;
    return this.recent.get(contentKey(webhook, object, apiVersion))?.object;
  }

  private remember(webhook: ConversionWebhook, object: KubeObject, apiVersion: string, converted: KubeObject): void {
    const versions = this.known.get(object) ?? new Map<string, KubeObject>();
    this.known.set(object, versions.set(`${webhook.id} ${apiVersion}`, converted));
  }

  private addRecent(key: string, object: KubeObject): void {
    const bytes = JSON.stringify(object).length;
    this.recentBytes += bytes - (this.recent.get(key)?.bytes ?? 0);
    this.recent.set(key, { object, bytes });
    for (const [oldest, entry] of this.recent) {
      if (this.recentBytes <= RECENT_BYTES || oldest === key) break;
      this.recent.delete(oldest);
      this.recentBytes -= entry.bytes;
    }
  }
}

function contentKey({ id }: ConversionWebhook, object: KubeObject, apiVersion: string): string {
  return createHash("sha256")
    .update(`${id} ${apiVersion} ${JSON.stringify(object)}`)
    .digest("base64");
}
