import type { KubeObject, Secret } from "@trireme/api";
import { desiredState } from "@trireme/release";
import { structuredPatch } from "diff";
import { stringify } from "yaml";
import { type Paint, printable } from "../../shared/colour.ts";
import { nameOf } from "../objects/resolve.ts";
import { type Change } from "./apply.ts";
import { namespaceOf } from "./resolve.ts";

const RESULTS = ["created", "configured", "replaced", "deleted"] as const;
const VERBS = { created: "create", configured: "change", replaced: "replace", deleted: "delete" } as const;
/** Holds a copy of the whole object, including the values of a Secret. */
const LAST_APPLIED = "kubectl.kubernetes.io/last-applied-configuration";

/** Formats planned changes as differences of YAML, followed by a summary. */
export function formatPlan(changes: readonly Change[], paint: Paint): string {
  const sections = changes.flatMap((change) => {
    const { manifest, result } = change;
    if (result === "unchanged") return [];
    const scope = manifest.resource.namespaced ? ` (${namespaceOf(manifest.object)})` : "";
    const lines = plannedLines(change, paint);
    return [paint("bold", `${VERBS[result]} ${nameOf(manifest)}${scope}`), ...lines, ""];
  });
  if (sections.length === 0) return "No changes.\n";
  const count = (result: Change["result"]): number => changes.filter((one) => one.result === result).length;
  const counts = RESULTS.filter(count).map((result) => `${count(result)} to ${VERBS[result]}`);
  return `${sections.join("\n")}\nPlan: ${counts.join(", ")}, ${count("unchanged")} unchanged.\n`;
}

function plannedLines({ manifest, before, after }: Change, paint: Paint): string[] {
  // A new object is shown as written, because its defaults would triple the length.
  return after === undefined ? [] : differenceLines(before, before === undefined ? manifest.object : after, paint);
}

/** Returns the difference of two objects as lines of YAML. */
export function differenceLines(
  before: KubeObject | undefined,
  after: KubeObject | undefined,
  paint: Paint,
  showSecrets = false,
): string[] {
  const old = before === undefined ? "" : toYaml(before, after, showSecrets ? undefined : "before");
  const next = after === undefined ? "" : toYaml(after, before, showSecrets ? undefined : "after");
  const { hunks } = structuredPatch("", "", old, next, "", "", { context: 3 });
  return hunks
    .flatMap(({ lines }, i) => [...(i > 0 ? ["  ..."] : []), ...lines.map((one) => `${one[0]} ${one.slice(1)}`)])
    .map((line) => (/^[+-]/.test(line) ? paint(line.startsWith("+") ? "green" : "red", line) : printable(line)));
}

/** Formats an object as YAML. With `side` it masks Secret values like `kubectl diff`, and labels those that differ from `other`. */
function toYaml(object: KubeObject, other: KubeObject | undefined, side: string | undefined): string {
  const shown = desiredState(object);
  Reflect.deleteProperty(shown.metadata.annotations ?? {}, LAST_APPLIED);
  if (Object.keys(shown.metadata.annotations ?? {}).length === 0) Reflect.deleteProperty(shown.metadata, "annotations");
  for (const field of object.kind === "Secret" && side !== undefined ? (["data", "stringData"] as const) : []) {
    const values = (shown as Secret)[field] ?? {};
    for (const [key, value] of Object.entries(values)) {
      const isSame = ((other as Secret | undefined)?.[field]?.[key] ?? value) === value;
      Reflect.set(values, key, isSame ? "***" : `*** (${side})`);
    }
  }
  return stringify(shown, { sortMapEntries: true, lineWidth: 0, aliasDuplicateObjects: false });
}
