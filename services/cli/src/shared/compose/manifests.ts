import { type KubeObject, YAML_OPTIONS } from "@trireme/api";
import { stringify } from "yaml";

/** Formats objects as input for `kubectl apply`. */
export function formatManifests(items: readonly KubeObject[], format: "yaml" | "json"): string {
  if (format === "json") return `${JSON.stringify({ apiVersion: "v1", kind: "List", items }, null, 2)}\n`;
  return items.map(formatDocument).join("---\n");
}

/** Quotes strings such as `yes` and `1_000`, which kubectl and `tri apply` would read as other types. */
export function formatDocument(value: unknown): string {
  return stringify(value, { compat: YAML_OPTIONS.customTags, lineWidth: 0 });
}
