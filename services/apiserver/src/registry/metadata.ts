import { randomBytes, randomUUID } from "node:crypto";
import { TriremeError } from "@trireme/base";
import { type KubeObject, type Resource, apiVersionOf } from "@trireme/api";

/** Alphabet for generated names, as in Kubernetes. It has no vowels, to avoid spelling words. */
const SUFFIX_LETTERS = "bcdfghjklmnpqrstvwxz2456789";
const SUFFIX_LENGTH = 5;

/** Kubernetes' limit for `generateName`. */
const MAX_GENERATED_PREFIX = 63 - SUFFIX_LENGTH;

/** Formats a time as RFC 3339 with second precision. */
export function rfc3339(nowMs: number): string {
  return `${new Date(nowMs).toISOString().slice(0, 19)}Z`;
}

export function generateName(prefix: string): string {
  return prefix.slice(0, MAX_GENERATED_PREFIX) + nameSuffix();
}

/** Returns a 5-character suffix for a generated name, derived from `random`. */
export function nameSuffix(random: Uint8Array = randomBytes(SUFFIX_LENGTH)): string {
  let suffix = "";
  for (const byte of random.subarray(0, SUFFIX_LENGTH)) suffix += SUFFIX_LETTERS[byte % SUFFIX_LETTERS.length];
  return suffix;
}

/** Checks a body's type, namespace and name against the request path, and fills in any that are missing. */
export function adoptPath<T extends KubeObject>(
  resource: Pick<Resource, "group" | "version" | "kind" | "namespaced">,
  object: T,
  namespace: string | undefined,
  name?: string,
): T {
  const apiVersion = apiVersionOf(resource);
  if ((object.kind ?? resource.kind) !== resource.kind || (object.apiVersion ?? apiVersion) !== apiVersion) {
    throw new TriremeError(
      "BadRequest",
      `the object provided is of type ${object.apiVersion}, Kind=${object.kind}, but this path expects ${apiVersion}, Kind=${resource.kind}`,
    );
  }
  const { namespace: given = "", ...metadata } = (object.metadata as T["metadata"] | undefined) ?? {};
  if (resource.namespaced && given !== "" && given !== namespace) {
    throw new TriremeError(
      "BadRequest",
      `the namespace of the provided object does not match the namespace sent on the request: "${given}" is not "${namespace}"`,
    );
  }
  const own = (metadata as { name?: string }).name ?? "";
  if (name !== undefined && own !== "" && own !== name) {
    throw new TriremeError(
      "BadRequest",
      `the name of the object (${own}) does not match the name on the URL (${name})`,
    );
  }
  const placed = resource.namespaced ? { ...metadata, namespace: namespace! } : metadata;
  return {
    ...object,
    apiVersion,
    kind: resource.kind,
    metadata: { ...placed, name: name ?? own },
  };
}

/** Sets the uid and the creation time, and removes the other metadata that only the server sets. */
export function stampNew<T extends KubeObject>(object: T, nowMs: number, uid: string = randomUUID()): T {
  const {
    resourceVersion,
    selfLink: _s,
    generation: _g,
    deletionTimestamp: _d,
    deletionGracePeriodSeconds: _p,
    ...metadata
  } = object.metadata;
  return {
    ...object,
    metadata: { ...metadata, ...(resourceVersion && { resourceVersion }), uid, creationTimestamp: rfc3339(nowMs) },
  };
}

export function pickDefined<T extends object, K extends keyof T>(from: T, keys: readonly K[]): Partial<T> {
  return Object.fromEntries(
    keys.filter((key) => from[key] !== undefined).map((key) => [key, from[key]]),
  ) as unknown as Partial<T>;
}
