import { CONFIGMAPS, SECRETS } from "@trireme/api";
import type { ConfigMap, Secret } from "@trireme/api";
import { ignoring } from "@trireme/base";
import type { ApiClient } from "@trireme/client";
import type { KeyValues } from "../model/spec/environment.ts";

/** Reads ConfigMaps and Secrets. */
export interface ConfigSource {
  /** Returns undefined if the object does not exist. */
  get(kind: "ConfigMap" | "Secret", namespace: string, name: string): Promise<KeyValues | undefined>;
}

/** Cache TTL. Lets replicas that start together share a read, but is short enough that later pods see updates. */
const CACHE_MS = 1000;
const MAX_CACHED = 256;

/** Reads objects from the API with a short-lived cache. */
export class ApiConfigSource implements ConfigSource {
  private readonly client: ApiClient;
  private readonly cache = new Map<string, { readonly at: number; readonly value: Promise<KeyValues | undefined> }>();

  constructor(client: ApiClient) {
    this.client = client;
  }

  get(kind: "ConfigMap" | "Secret", namespace: string, name: string): Promise<KeyValues | undefined> {
    const key = `${kind}/${namespace}/${name}`;
    const now = performance.now();
    const cached = this.cache.get(key);
    if (cached !== undefined && now - cached.at < CACHE_MS) return cached.value;
    const value = this.read(kind, namespace, name);
    value.catch(() => this.cache.delete(key));
    this.cache.delete(key);
    this.cache.set(key, { at: now, value });
    for (const oldest of this.cache.keys()) {
      if (this.cache.size <= MAX_CACHED) break;
      this.cache.delete(oldest);
    }
    return value;
  }

  private async read(kind: "ConfigMap" | "Secret", namespace: string, name: string): Promise<KeyValues | undefined> {
    const read =
      kind === "Secret"
        ? this.client.resource<Secret>(SECRETS, namespace).get(name).then(secretData)
        : this.client.resource<ConfigMap>(CONFIGMAPS, namespace).get(name).then(configMapData);
    return ignoring("NotFound", read);
  }
}

/** Decodes the data of a Secret. */
export function secretData(secret: Secret): KeyValues {
  return new Map(Object.entries(secret.data ?? {}).map(([key, value]) => [key, Buffer.from(value, "base64")]));
}

/** Decodes the data and binaryData of a ConfigMap. */
export function configMapData(map: ConfigMap): KeyValues {
  return new Map([
    ...Object.entries(map.data ?? {}).map(([key, value]) => [key, Buffer.from(value)] as const),
    ...Object.entries(map.binaryData ?? {}).map(([key, value]) => [key, Buffer.from(value, "base64")] as const),
  ]);
}
