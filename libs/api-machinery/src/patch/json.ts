import { checkPatch, isObject } from "@trireme/api";

/** Applies a JSON merge patch (RFC 7396). Does not modify its inputs. */
export function jsonMergePatch(target: unknown, patch: unknown): unknown {
  checkPatch(patch);
  return merge(target, patch);
}

function merge(target: unknown, patch: unknown): unknown {
  if (!isObject(patch)) return patch;
  const result = new Map(isObject(target) ? Object.entries(target) : []);
  for (const [key, value] of Object.entries(patch)) {
    if (value === null) result.delete(key);
    else result.set(key, merge(result.get(key), value));
  }
  return Object.fromEntries(result);
}
