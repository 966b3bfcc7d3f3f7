/** Memoizes `compute` by object identity, which is safe because cached objects are immutable. */
export function oncePerObject<T extends object, R>(compute: (object: T) => R): (object: T) => R {
  const known = new WeakMap<T, R>();
  return (object) => {
    const before = known.get(object);
    if (before !== undefined) return before;
    const result = compute(object);
    known.set(object, result);
    return result;
  };
}
