import { type KubeObject, YAML_OPTIONS } from "@trireme/api";
import { stringify } from "yaml";

/** Formats objects as input for `kubectl apply`. */
export function formatManifests(items: readonly KubeObject[], format: "yaml" | "json"): string {
  if (format === "json") return `${JSON.stringify({ apiVersion: "v1", kind: "List", items }, null, 2)}\n`;
  // kubectl reads YAML 1.1, in which strings such as `yes` and `1_000` need quotes.
  return items.map((object) => stringify(object, { compat: YAML_OPTIONS.customTags, lineWidth: 0 })).join("---\n");
}
