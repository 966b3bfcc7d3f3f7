import type { KubeObject } from "@trireme/api";
import type { Conversion } from "../conversion.ts";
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
  /** Always empty. Release 0.3.0 rejects a version without it. */
  readonly images: Readonly<Record<string, string>>;
  /** A random key that each version inherits. It conceals the checksums in the objects, and salts the digest. */
  readonly checksumKey?: string | undefined;
  /** The digest of the report of its keys. */
  readonly report?: string | undefined;
  /** The inspected images, by service. */
  readonly pins?: Readonly<Record<string, Pin>>;
}

/** Returns the adapted and ignored keys without their places. A revision has the first 16 digits of its SHA-256. */
export function canonicalReport({ report }: Conversion): string {
  const lines = report.flatMap(({ section, key, outcome, reason }) =>
    outcome === "honoured" ? [] : JSON.stringify([section, key, outcome, reason]),
  );
  return lines.toSorted().join("\n");
}
