import { type KubeObject, fromBase64 } from "@trireme/api";
import { isRecord, parseJson } from "@trireme/base";
import { desiredState } from "@trireme/history";

const LAST_APPLIED = "kubectl.kubernetes.io/last-applied-configuration";

/** Returns the part of an object that people write: no status, and no metadata that the server sets. */
export function desiredOf(object: KubeObject): KubeObject {
  const { apiVersion, kind, metadata, ...rest } = desiredState(object);
  const { name, namespace, labels, finalizers, ownerReferences } = metadata;
  const { [LAST_APPLIED]: _, ...others } = metadata.annotations ?? {};
  const annotations = Object.keys(others).length > 0 ? others : undefined;
  const kept = { name, namespace, labels, annotations, finalizers, ownerReferences };
  return parseJson(JSON.stringify({ apiVersion, kind, metadata: kept, ...rest })) as KubeObject;
}

/** Returns the JSON merge patch (RFC 7386) from `before` to `after`, or undefined if they are equal. */
export function mergePatch(before: unknown, after: unknown): unknown {
  if (Array.isArray(before) && Array.isArray(after)) {
    const isEqual =
      before.length === after.length && before.every((item, i) => mergePatch(item, after[i]) === undefined);
    return isEqual ? undefined : after;
  }
  if (!isRecord(before) || !isRecord(after)) return before === after ? undefined : after;
  const own = (map: Record<string, unknown>, key: string): unknown => (Object.hasOwn(map, key) ? map[key] : undefined);
  const entries = Object.keys({ ...before, ...after })
    .map((key) => [key, Object.hasOwn(after, key) ? mergePatch(own(before, key), after[key]) : null] as const)
    .filter(([, patch]) => patch !== undefined);
  return entries.length === 0 ? undefined : Object.fromEntries(entries);
}

type WithData = KubeObject & { data?: Record<string, string> };

/** Replaces the values of a Secret. Values that differ from those of `other` get another placeholder. */
export function masked(object: KubeObject, other: KubeObject | undefined = object): KubeObject {
  if (object.kind !== "Secret") return object;
  const data = Object.entries((object as WithData).data ?? {}).map(([key, value]) => {
    return [key, (other as WithData).data?.[key] === value ? "(hidden)" : "(hidden, changed)"];
  });
  return { ...object, data: Object.fromEntries(data) } as WithData;
}

/** Returns the values of a Secret as text. */
export function secretValues(secret: KubeObject): [key: string, text: string][] {
  return Object.entries((secret as WithData).data ?? {}).map(([key, value]) => [
    key,
    new TextDecoder().decode(fromBase64(value)),
  ]);
}
