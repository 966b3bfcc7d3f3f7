const STAGES = ["alpha", "beta", undefined];

/** Orders versions as Kubernetes does: `v10, v2, v1, v11beta2, v3beta1, v1alpha1, foo`. The first one is preferred. */
export function compareVersions(a: string, b: string): number {
  const [left, right] = [a, b].map((name) => /^v(\d+)(?:(alpha|beta)(\d+))?$/.exec(name));
  if (!left || !right) return left ? -1 : right ? 1 : a < b ? -1 : a > b ? 1 : 0;
  const stage = STAGES.indexOf(right[2]) - STAGES.indexOf(left[2]);
  return stage || Number(right[1]) - Number(left[1]) || Number(right[3] ?? 0) - Number(left[3] ?? 0);
}
