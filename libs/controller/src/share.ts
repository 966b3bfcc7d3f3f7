type JsonObject = Record<string, unknown>;

/**
 * Replaces the parts of the JSON value `fresh` that equal those of `like` by references to them, in place. Returns
 * whether the values are equal, including the order of their keys. Replicas of a pod, and versions of an object, are
 * mostly equal, so a cache needs their common parts only once.
 */
export function shareEqualParts(fresh: unknown, like: unknown): boolean {
  if (fresh === like) return true;
  if (typeof fresh !== "object" || typeof like !== "object" || fresh === null || like === null) return false;
  if (Array.isArray(fresh) || Array.isArray(like)) {
    return Array.isArray(fresh) && Array.isArray(like) && shareItems(fresh, like);
  }
  const keys = Object.keys(fresh);
  const others = Object.keys(like);
  let isEqual = keys.length === others.length;
  for (let i = 0; i < keys.length; i++) {
    const key = keys[i]!;
    if (key !== others[i]) isEqual = false;
    if (!isEqual && !Object.hasOwn(like, key)) continue;
    const other = (like as JsonObject)[key];
    if (shareEqualParts((fresh as JsonObject)[key], other)) (fresh as JsonObject)[key] = other;
    else isEqual = false;
  }
  return isEqual;
}

function shareItems(fresh: unknown[], like: readonly unknown[]): boolean {
  let isEqual = fresh.length === like.length;
  for (let i = 0; i < fresh.length; i++) {
    if (shareEqualParts(fresh[i], like[i])) fresh[i] = like[i];
    else isEqual = false;
  }
  return isEqual;
}
