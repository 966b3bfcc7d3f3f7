import type { KubeObject } from "@trireme/api";
import { NAME_LABEL } from "@trireme/contracts";
import type { Conversion, SavedFile } from "../conversion.ts";
import type { Place } from "../error.ts";
import type { Pin } from "./images.ts";

/** A compose project, converted to objects. */
export interface ProjectVersion {
  /** The name of the project and of its Namespace. */
  readonly name: string;
  readonly objects: readonly KubeObject[];
  /** Services whose profiles are not active. They are neither applied nor removed. */
  readonly inactive: readonly string[];
  /** All services that the files name, including those without objects of their own. */
  readonly declared?: readonly string[] | undefined;
  /** A random key that each version inherits. It conceals the checksums in the objects, and salts the digest. */
  readonly checksumKey?: string | undefined;
  /** The digest of the report of its keys. */
  readonly report?: string | undefined;
  /** The inspected images, by service. */
  readonly pins?: Readonly<Record<string, Pin>>;
  readonly savedFiles?: readonly SavedFile[] | undefined;
}

/** Returns the adapted and ignored keys without their places. A revision has the first 16 digits of its SHA-256. */
export function canonicalReport({ report }: Conversion): string {
  const lines = report.flatMap(({ section, key, outcome, reason }) =>
    outcome === "honoured" ? [] : JSON.stringify([section, key, outcome, reason]),
  );
  return lines.toSorted().join("\n");
}

/** Returns a remark for each key that is ignored, or adapted in a way that is particular to the file. */
export function remarksOf({ report }: Pick<Conversion, "report">) {
  const remarks = report.filter(({ outcome, isRoutine }) => outcome !== "honoured" && !isRoutine);
  return [...Map.groupBy(remarks, ({ key, outcome, reason }) => `${outcome} ${key} ${reason}`).values()].map((same) => {
    const { key, outcome, place, reason } = same[0]!;
    const owners = new Set(same.map(({ section }) => section.replace(/^(\w+)s\./, "$1 ").replace(/^service /, "")));
    return { outcome, place, text: `${key}${owners.has("") ? "" : ` of ${[...owners].join(", ")}`}: ${reason}` };
  });
}

/** Returns the function that finds a field of an object in the files. Undefined unless the object is of one service. */
export function locatorOf(
  { report, services }: Conversion,
  { metadata }: KubeObject,
): ((field: string) => Place) | undefined {
  const service = services.find(({ name }) => name === metadata.labels?.[NAME_LABEL]);
  if (service === undefined) return undefined;
  return (field) => {
    const key = /\b(?:image|ports)\b/.exec(field)?.[0];
    return report.find((one) => one.section === `services.${service.key}` && one.key === key)?.place ?? service.place;
  };
}
