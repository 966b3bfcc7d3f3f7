import type { PodTemplateSpec } from "./kinds.ts";

/** Label that holds the pod template hash. */
export const POD_TEMPLATE_HASH = "pod-template-hash";

/** Whether two templates define the same pods. Ignores the hash label, which the controller adds. */
export function templatesEqual(a: PodTemplateSpec, b: PodTemplateSpec): boolean {
  return canonicalTemplate(a) === canonicalTemplate(b);
}

/** Serializes a template for comparison and hashing, without the hash label. */
export function canonicalTemplate(template: PodTemplateSpec): string {
  const { [POD_TEMPLATE_HASH]: _ignored, ...labels } = template.metadata?.labels ?? {};
  return JSON.stringify(sorted({ ...template, metadata: { ...template.metadata, labels } }));
}

/** Returns the value with sorted keys and without null, undefined and empty maps and lists. */
function sorted(value: unknown): unknown {
  if (Array.isArray(value)) return value.length === 0 ? undefined : value.map((item) => sorted(item) ?? {});
  if (typeof value !== "object" || value === null) return value ?? undefined;
  const out: Record<string, unknown> = {};
  for (const [key, item] of Object.entries(value).toSorted(([a], [b]) => (a < b ? -1 : 1))) {
    const kept = sorted(item);
    if (kept !== undefined) out[key] = kept;
  }
  return Object.keys(out).length === 0 ? undefined : out;
}
