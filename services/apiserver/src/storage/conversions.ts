import type { ConversionWebhook, KubeObject } from "@trireme/api";
import { TriremeError } from "@trireme/base";

/** Maximum number of objects per conversion webhook request. */
const BATCH = 500;

/** Sends objects to a webhook and returns them in `apiVersion`, in the same order. */
export type Convert = (
  webhook: ConversionWebhook,
  objects: readonly KubeObject[],
  apiVersion: string,
) => Promise<readonly KubeObject[]>;

type Batch = readonly KubeObject[];

/** Wraps the webhook call for a batch. */
type Intercept = (batch: Batch, call: () => Promise<Batch>) => Promise<Batch>;

/**
 * Cache of webhook conversion results. The conversions of libs/api are synchronous and only read this cache, so callers
 * must await `prepare` first.
 */
export class Conversions {
  private readonly convert: Convert;
  /**
   * Results by the webhook's configuration, the source object and the apiVersion. The keys are compared by identity, so
   * the definition of a dry run shares no result with a stored one.
   */
  private readonly known = new WeakMap<object, WeakMap<KubeObject, Map<string, KubeObject>>>();

  constructor(convert: Convert) {
    this.convert = convert;
  }

  /** Returns the cached conversion. Throws ServiceUnavailable if the object was not prepared. */
  readonly lookup = (webhook: ConversionWebhook, object: KubeObject, apiVersion: string): KubeObject => {
    const found = this.find(webhook, object, apiVersion);
    if (found !== undefined) return found;
    const message = `${object.kind} "${object.metadata.name}" is not converted to ${apiVersion} yet`;
    throw new TriremeError("ServiceUnavailable", message);
  };

  /** Converts and caches the objects that have no cached conversion. Returns undefined if there are none. */
  prepare(
    webhook: ConversionWebhook,
    objects: Batch,
    apiVersion: string,
    intercept: Intercept = (_, call) => call(),
  ): Promise<void> | undefined {
    const missing = objects.filter((object) => this.find(webhook, object, apiVersion) === undefined);
    return missing.length === 0 ? undefined : this.fetch(webhook, missing, apiVersion, intercept);
  }

  private async fetch(
    webhook: ConversionWebhook,
    objects: Batch,
    apiVersion: string,
    intercept: Intercept,
  ): Promise<void> {
    const known = this.known.get(webhook.config) ?? new WeakMap<KubeObject, Map<string, KubeObject>>();
    this.known.set(webhook.config, known);
    for (let at = 0; at < objects.length; at += BATCH) {
      const batch = objects.slice(at, at + BATCH);
      const converted = await intercept(batch, () => this.convert(webhook, batch, apiVersion));
      for (const [i, object] of batch.entries()) {
        const versions = known.get(object) ?? new Map<string, KubeObject>();
        known.set(object, versions.set(apiVersion, converted[i]!));
      }
    }
  }

  private find(webhook: ConversionWebhook, object: KubeObject, apiVersion: string): KubeObject | undefined {
    return object.apiVersion === apiVersion ? object : this.known.get(webhook.config)?.get(object)?.get(apiVersion);
  }
}
